//! The `auto` method, which is not part of the standard. It writes each item in the form from which a client can most
//! easily build a native value.
//!
//! | item | text |
//! |---|---|
//! | atomic value, attribute, text node | its string value, unescaped |
//! | any other node | XML |
//! | map, array | JSON, in which attributes and text nodes are strings, and longer sequences are arrays |
//! | any other function | its name and arity |

use super::{Method, Parameters, sequence};
use crate::error::Result;
use crate::function::Function;
use crate::item::Item;
use crate::sequence::Sequence;
use crate::tree::NodeKind;

/// The parameters of the method.
#[must_use]
pub fn parameters(indent: bool) -> Parameters {
    Parameters { is_auto: true, indent, ..Parameters::default() }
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
