//! The `auto` method, which is not part of the standard. It writes each item in the form from which a client can most
//! easily build a native value.
//!
//! | item | text |
//! |---|---|
//! | atomic value, attribute, text node | its string value, unescaped |
//! | any other node | XML |
//! | map, array | JSON, in which attributes and text nodes are strings, and longer sequences are arrays |
//! | any other function | its name and arity |

use super::{Method, Parameters, json, sequence};
use crate::QueryBudget;
use crate::error::Result;
use crate::function::Function;
use crate::item::Item;
use crate::json::to_json;
use crate::sequence::Sequence;
use crate::tree::NodeKind;

/// The parameters of the method.
#[must_use]
pub fn parameters(indent: bool) -> Parameters {
    Parameters { is_auto: true, indent, ..Parameters::default() }
}

fn wants_json(parameters: &Parameters) -> bool {
    parameters.json_nodes && !matches!(parameters.method, Method::Text | Method::Csv)
}

/// Whether [`json_node`] gives the text that a [`crate::json::JsonWriter`] writes.
#[must_use]
pub fn wants_compact_json(parameters: &Parameters) -> bool {
    wants_json(parameters) && !parameters.indent && parameters.encoding.eq_ignore_ascii_case("UTF-8")
}

/// The JSON text of a node of a JSON document, if [`Parameters::json_nodes`] asks for it. `None` for all other items, and
/// with the methods that write no markup.
pub fn json_node(item: &Item, parameters: &Parameters) -> Result<Option<String>> {
    let Some(json) = item.as_node().filter(|_| wants_json(parameters)).and_then(to_json) else { return Ok(None) };
    if wants_compact_json(parameters) {
        return Ok(Some(json));
    }
    let encoding = parameters.encoding.clone();
    let as_json = Parameters { method: Method::Json, indent: parameters.indent, encoding, ..Parameters::default() };
    sequence(&Sequence::One(item.clone()), &as_json).map(Some)
}

/// The JSON text of a map or array, and one letter for the type of each value in it, if [`Parameters::value_types`] asks
/// for them. `None` for all other items. Errors: those of [`item`].
pub fn with_value_types(item: &Item, wanted: &Parameters) -> Result<Option<(String, String)>> {
    if !wanted.value_types || !matches!(item, Item::Function(Function::Map(_) | Function::Array(_))) {
        return Ok(None);
    }
    let as_json = Parameters { method: Method::Json, value_types: true, ..parameters(wanted.indent) };
    json::write_with_types(&Sequence::One(item.clone()), &as_json, &QueryBudget::default()).map(Some)
}

/// Serializes one item. Errors: those of the json method, for a map or array that contains a function, NaN or infinity.
pub fn item(item: &Item, indent: bool) -> Result<String> {
    let method = match item {
        Item::Atomic(value) => return Ok(value.to_str().to_string()),
        Item::Node(node) if matches!(node.kind(), NodeKind::Attribute | NodeKind::Text) => {
            return Ok(node.string_value().to_owned());
        }
        Item::Node(_) => Method::Xml,
        Item::Function(Function::Map(_) | Function::Array(_)) => Method::Json,
        Item::Function(Function::Callable(_)) => Method::Adaptive,
    };
    sequence(&Sequence::One(item.clone()), &Parameters { method, ..parameters(indent) })
}
