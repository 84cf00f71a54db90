//! The JSON values that the nodes of a JSON document stand for.

use crate::atomic::json_number;

use crate::names::QName;
use crate::tree::{NodeKind, Tree};
use std::sync::LazyLock;

/// Name of the elements for items of an array.
pub const ITEM: &str = "_";

/// Name of the attribute that gives the JSON type.
pub(crate) static TYPE: LazyLock<QName> = LazyLock::new(|| QName::local("type"));

/// A JSON value other than a string. Strings are atomized like XML.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum JsonValue {
    /// Atomizes to [`Atomic::JsonNumber`](crate::Atomic::JsonNumber).
    Number,
    /// Atomizes to [`Atomic::JsonBoolean`](crate::Atomic::JsonBoolean).
    Boolean(bool),
    /// Atomizes to the empty sequence.
    Null,
    /// Atomizes to the values of its items.
    Array,
    /// Cannot be atomized.
    Object,
}

impl JsonValue {
    /// The value of an element whose first child element has this name.
    #[must_use]
    pub fn of_parent(child: &QName) -> Self {
        if child.local == ITEM { Self::Array } else { Self::Object }
    }

    /// The value of an element without child elements, given its attribute `type` or, for a root element, its name. A
    /// modified copy can have any text, and is a string unless the text fits the type.
    #[must_use]
    pub fn of_leaf(declared: &str, text: &str) -> Option<Self> {
        match (declared, text) {
            ("number", _) if json_number::is_valid(text) => Some(Self::Number),
            ("boolean", "true" | "false") => Some(Self::Boolean(text == "true")),
            ("null", "") => Some(Self::Null),
            ("array", "") => Some(Self::Array),
            ("map", "") => Some(Self::Object),
            _ => None,
        }
    }

    /// Whether it is an array or an object.
    #[must_use]
    pub const fn is_structured(self) -> bool {
        matches!(self, Self::Array | Self::Object)
    }
}

impl Tree {
    /// What a node stands for in JSON. A text node has the value of its element, and a document node that of its root.
    /// `None` for strings, and for XML.
    #[inline]
    #[must_use]
    pub fn json_value(&self, pre: u32) -> Option<JsonValue> {
        if self.is_json_row(pre) { self.value_of_json_row(pre) } else { None }
    }

    fn value_of_json_row(&self, pre: u32) -> Option<JsonValue> {
        match self.kind(pre) {
            NodeKind::Element => self.value_of_element(pre),
            NodeKind::Text => self.value_of_element(self.parent(pre)?).filter(|value| !value.is_structured()),
            NodeKind::Document => self.value_of_element(self.child_elements(pre).next()?),
            NodeKind::Attribute | NodeKind::Comment | NodeKind::ProcessingInstruction => None,
        }
    }

    fn value_of_element(&self, element: u32) -> Option<JsonValue> {
        let name = |row: u32| self.names().get(self.name_id(row));
        let mut declared = None;
        for row in element + 1..=element + self.size(element) {
            match self.kind(row) {
                NodeKind::Element => return name(row).map(JsonValue::of_parent),
                NodeKind::Attribute if name(row) == Some(&*TYPE) => declared = Some(self.string_value(row)),
                NodeKind::Attribute
                | NodeKind::Text
                | NodeKind::Document
                | NodeKind::Comment
                | NodeKind::ProcessingInstruction => {}
            }
        }
        let name_of_root = || {
            let is_root = self.parent(element).is_none_or(|parent| self.kind(parent) == NodeKind::Document);
            let local = name(element).filter(|_| is_root)?.local.as_str();
            matches!(local, "map" | "array").then_some(local)
        };
        JsonValue::of_leaf(declared.or_else(name_of_root)?, self.string_value(element))
    }

    /// The rows of the elements directly below a node: the members of an object, or the items of an array.
    pub fn child_elements(&self, pre: u32) -> impl Iterator<Item = u32> {
        let within = move |row: u32| Some(row).filter(|row| *row <= pre + self.size(pre));
        let children = std::iter::successors(within(pre + 1), move |row| within(row + self.size(*row) + 1));
        children.filter(|row| self.kind(*row) == NodeKind::Element)
    }

    /// Whether any of these nodes is a JSON array or object, whose text is not its value.
    #[inline]
    #[must_use]
    pub fn has_structured(&self, rows: &[u32]) -> bool {
        self.has_json() && rows.iter().any(|row| self.json_value(*row).is_some_and(JsonValue::is_structured))
    }

    /// The effective boolean value of some nodes: whether there is any other than a JSON `false` or `null`.
    #[inline]
    #[must_use]
    pub fn has_true(&self, rows: &[u32]) -> bool {
        rows.iter().any(|row| !matches!(self.json_value(*row), Some(JsonValue::Boolean(false) | JsonValue::Null)))
    }

    /// Whether nodes like this one are equal exactly if their texts are, even beside JSON numbers, so that a table of texts
    /// can find them.
    #[must_use]
    pub fn is_identified_by_text(&self, pre: u32) -> bool {
        match self.json_value(pre) {
            None | Some(JsonValue::Number) => !json_number::is_respelled(self.string_value(pre)),
            Some(JsonValue::Boolean(_)) => true,
            Some(JsonValue::Null | JsonValue::Array | JsonValue::Object) => false,
        }
    }
}

/// Tells the values of the elements of a stored document from its events. The default is for XML, which has none.
#[derive(Default, Debug)]
pub struct JsonValues {
    is_json: bool,
    /// For each open element, what its attribute or its first child has shown.
    open: Vec<Shown>,
}

#[derive(Clone, Copy, Debug)]
enum Shown {
    Type(&'static str),
    Children(JsonValue),
}

impl Shown {
    fn of_type(declared: &str) -> Self {
        let known = ["number", "boolean", "null", "array", "map"].into_iter().find(|known| *known == declared);
        Self::Type(known.unwrap_or_default())
    }
}

impl JsonValues {
    /// For the events that follow [`start_json`](crate::EventSink::start_json).
    #[must_use]
    pub const fn for_json() -> Self {
        Self { is_json: true, open: Vec::new() }
    }

    /// Returns whether the element is an item of an array.
    #[inline]
    pub fn start_element(&mut self, name: &QName) -> bool {
        if !self.is_json {
            return false;
        }
        let shown = match self.open.last_mut() {
            Some(parent) => {
                *parent = Shown::Children(JsonValue::of_parent(name));
                Shown::Type("")
            }
            None => Shown::of_type(&name.local),
        };
        self.open.push(shown);
        name.local == ITEM
    }

    /// To be called for each attribute.
    #[inline]
    pub fn attribute(&mut self, name: &QName, value: &str) {
        if let Some(shown) = self.open.last_mut().filter(|_| *name == *TYPE) {
            *shown = Shown::of_type(value);
        }
    }

    /// Returns the value of the element that ends, which has this text.
    #[inline]
    pub fn end_element(&mut self, text: &str) -> Option<JsonValue> {
        match self.open.pop()? {
            Shown::Type(declared) => JsonValue::of_leaf(declared, text),
            Shown::Children(value) => Some(value),
        }
    }
}
