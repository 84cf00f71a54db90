//! An item: a node, an atomic value or a function (XDM 3.1 §2.1).

use crate::Str;
use crate::atomic::Atomic;
use crate::error::{Error, Result, fail};
use crate::flattened::Flattened;
use crate::function::Function;
use crate::json_values::JsonValue;
use crate::node::Node;
use crate::sequence::Sequence;
use crate::tree::NodeKind;

/// One member of a sequence.
#[allow(missing_docs, reason = "each variant is named like what it holds")]
#[derive(Clone, Debug)]
pub enum Item {
    Node(Node),
    Atomic(Atomic),
    /// Any function, which includes maps and arrays.
    Function(Function),
}

impl Item {
    /// An item of type `xs:string`.
    pub fn string(text: impl Into<Str>) -> Self {
        Self::Atomic(Atomic::string(text))
    }

    /// An item of type `xs:integer`.
    #[must_use]
    pub fn integer(value: i64) -> Self {
        Self::Atomic(Atomic::integer(value))
    }

    /// `fn:string`: the string value. Error: FOTY0014 for functions.
    pub fn string_value(&self) -> Result<Str> {
        match self {
            Self::Node(node) => Ok(Str::from(node.string_value())),
            Self::Atomic(atomic) => Ok(atomic.to_str()),
            Self::Function(_) => Err(fail("FOTY0014", "a function item has no string value")),
        }
    }

    /// `fn:data`: appends the typed value. Nodes are untyped: elements, attributes, texts and documents give
    /// `xs:untypedAtomic`, comments and processing instructions `xs:string`. Arrays give the values of their members.
    /// Errors: FOTY0013 for other functions, and those of [`atomize_node`].
    pub fn atomize(&self, into: &mut Vec<Atomic>) -> Result<()> {
        match self {
            Self::Node(node) => return atomize_node(node, into),
            Self::Atomic(atomic) => into.push(atomic.clone()),
            Self::Function(Function::Array(_)) => {
                // `Flattened` opens nested arrays, so that this recursion is one level deep.
                return Flattened::new(Sequence::One(self.clone())).try_for_each(|item| item.atomize(into));
            }
            Self::Function(Function::Map(_)) => return Err(fail("FOTY0013", "a map cannot be atomized")),
            Self::Function(Function::Callable(_)) => {
                return Err(fail("FOTY0013", "a function item cannot be atomized"));
            }
        }
        Ok(())
    }

    /// The node; `None` for other items.
    #[must_use]
    #[inline]
    pub fn as_node(&self) -> Option<&Node> {
        match self {
            Self::Node(node) => Some(node),
            Self::Atomic(_) | Self::Function(_) => None,
        }
    }

    /// The atomic value; `None` for other items.
    #[must_use]
    #[inline]
    pub fn as_atomic(&self) -> Option<&Atomic> {
        match self {
            Self::Atomic(atomic) => Some(atomic),
            Self::Node(_) | Self::Function(_) => None,
        }
    }
}

/// Appends the typed value of a node. That is one atomic value, except that a JSON `null` has none and a JSON array has
/// those of its items. Error: FOTY0012 for a JSON object.
pub fn atomize_node(node: &Node, into: &mut Vec<Atomic>) -> Result<()> {
    let Some(value) = node.tree.json_value(node.pre) else {
        let text = Str::from(node.string_value());
        into.push(match node.kind() {
            NodeKind::Comment | NodeKind::ProcessingInstruction => Atomic::string(text),
            NodeKind::Attribute if node.is_namespace() => Atomic::string(text),
            NodeKind::Document | NodeKind::Element | NodeKind::Attribute | NodeKind::Text => Atomic::Untyped(text),
        });
        return Ok(());
    };
    let tree = &node.tree;
    // Until an object is met, all elements below an array are its items or those of nested arrays.
    let below = if value == JsonValue::Array { tree.size(node.pre) } else { 0 };
    let items = (node.pre + 1..=node.pre + below).filter(|row| tree.kind(*row) == NodeKind::Element);
    for (row, value) in std::iter::once((node.pre, Some(value))).chain(items.map(|row| (row, tree.json_value(row)))) {
        match value {
            None => into.push(Atomic::Untyped(tree.string_value(row).into())),
            Some(JsonValue::Number) => into.push(Atomic::JsonNumber(tree.string_value(row).into())),
            Some(JsonValue::Boolean(value)) => into.push(Atomic::JsonBoolean(value)),
            Some(JsonValue::Null | JsonValue::Array) => {}
            Some(JsonValue::Object) => return Err(object_without_value(node, row)),
        }
    }
    Ok(())
}

fn object_without_value(node: &Node, object: u32) -> Box<Error> {
    let subject = node.name().map_or("the document", |name| name.local.as_str());
    let verb = if object == node.pre { "is" } else { "contains" };
    let message = format!(
        "{subject} {verb} a JSON object, which has no atomic value; select one of its members, compare it with \
         deep-equal(), or search its text with string()"
    );
    fail("FOTY0012", message).about(&Item::Node(node.clone()))
}

impl From<Node> for Item {
    fn from(node: Node) -> Self {
        Self::Node(node)
    }
}
impl From<Atomic> for Item {
    fn from(atomic: Atomic) -> Self {
        Self::Atomic(atomic)
    }
}
impl From<Function> for Item {
    fn from(function: Function) -> Self {
        Self::Function(function)
    }
}
impl From<bool> for Item {
    fn from(value: bool) -> Self {
        Self::Atomic(Atomic::Boolean(value))
    }
}
