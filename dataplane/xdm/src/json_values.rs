//! The nodes of JSON documents whose typed value is not just their text: numbers and `null`.

use crate::atomic::json_number;
use crate::names::QName;
use crate::tree::{NodeKind, Tree};
use std::sync::LazyLock;

/// Name of the attribute that gives the JSON type.
pub(crate) static TYPE: LazyLock<QName> = LazyLock::new(|| QName::local("type"));

/// A JSON value that is atomized differently from XML.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum JsonValue {
    /// Atomizes to [`Atomic::JsonNumber`](crate::Atomic::JsonNumber).
    Number,
    /// Atomizes to the empty sequence.
    Null,
}

impl Tree {
    /// What an element, or its text node, stands for in JSON. `None` for all other values, and for XML.
    #[inline]
    #[must_use]
    pub fn json_value(&self, pre: u32) -> Option<JsonValue> {
        if self.is_json_row(pre) { self.declared_json_value(pre) } else { None }
    }

    fn declared_json_value(&self, pre: u32) -> Option<JsonValue> {
        let element = if self.kind(pre) == NodeKind::Text { self.parent(pre)? } else { pre };
        if self.kind(element) != NodeKind::Element {
            return None;
        }
        let below = element + 1..=element + self.size(element);
        let mut attributes = below.take_while(|row| self.kind(*row) == NodeKind::Attribute);
        let declared = attributes.find(|row| self.names().get(self.name_id(*row)) == Some(&*TYPE))?;
        // A modified copy can have any content.
        match self.string_value(declared) {
            "number" if json_number::is_valid(self.string_value(pre)) => Some(JsonValue::Number),
            "null" if self.string_value(pre).is_empty() => Some(JsonValue::Null),
            _ => None,
        }
    }

    /// Whether nodes like this one are equal exactly if their texts are, so that a table of texts can find them.
    #[must_use]
    pub fn is_identified_by_text(&self, pre: u32) -> bool {
        match self.json_value(pre) {
            None => true,
            Some(JsonValue::Number) => json_number::is_canonical(self.string_value(pre)),
            Some(JsonValue::Null) => false,
        }
    }
}
