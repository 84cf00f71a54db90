//! Finds the JSON value that an argument means, and explains why any other target is wrong.

use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Item, Node, NodeKind, Sequence, Tree};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Object,
    Array,
    String,
    Number,
    Boolean,
    Null,
}

impl Kind {
    const fn described(self) -> &'static str {
        match self {
            Self::Object => "an object",
            Self::Array => "an array",
            Self::String => "a string",
            Self::Number => "a number",
            Self::Boolean => "a Boolean",
            Self::Null => "null",
        }
    }
}

pub(super) fn name_of(tree: &Tree, row: u32) -> &str {
    tree.names().get(tree.name_id(row)).map_or("", |name| name.local.as_str())
}

/// A path such as `/map/maker/country`.
pub(super) fn path_of(element: &Node) -> String {
    let rows = walk(&element.tree, element.pre, Axis::AncestorOrSelf);
    let mut names: Vec<&str> = rows.map(|row| name_of(&element.tree, row)).collect();
    names.reverse();
    names.join("/")
}

pub(super) fn kind_of(element: &Node) -> Kind {
    match element.tree.json_value(element.pre) {
        Some(JsonValue::Object) => Kind::Object,
        Some(JsonValue::Array) => Kind::Array,
        Some(JsonValue::Number) => Kind::Number,
        Some(JsonValue::Boolean(_)) => Kind::Boolean,
        Some(JsonValue::Null) => Kind::Null,
        None => Kind::String,
    }
}

pub(super) fn wrong_target(target: &Node, problem: &str, advice: &str) -> Box<Error> {
    fail("XUTY0008", format!("the target {} {problem}; {advice}", path_of(target))).about(&Item::Node(target.clone()))
}

/// The element of a JSON value. A document node stands for its root. Error: XUTY0008.
pub(super) fn element_of(item: &Item) -> Result<Node> {
    let wrong = |problem: &str| fail("XUTY0008", format!("the target is {problem}")).about(item);
    match item {
        Item::Node(node) if node.tree.is_json() => match node.kind() {
            NodeKind::Element => Ok(node.clone()),
            NodeKind::Document => {
                let root = node.tree.child_elements(node.pre).next().map(|row| node.at(row));
                root.ok_or_else(|| wrong("a document without a root; copy the original document again"))
            }
            NodeKind::Attribute | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {
                Err(wrong("only a part of a JSON value; select the element that contains it"))
            }
        },
        Item::Node(_) => Err(wrong("XML, not JSON; change XML with insert node, replace node or delete node")),
        Item::Atomic(_) => Err(wrong("an atomic value; pass a node of a JSON document, such as doc($uri)")),
        Item::Function(_) => Err(wrong(
            "a map, an array or a function, which cannot be updated; pass a node of a JSON document, from doc() \
             rather than json-doc()",
        )),
    }
}

/// The only target of a call. Errors: XUDY0027 for none, with the advice `if_missing`; XUTY0008.
pub(super) fn single(targets: &Sequence, if_missing: &str) -> Result<Node> {
    match targets.single() {
        Some(item) => element_of(&item),
        None if targets.is_empty() => Err(fail("XUDY0027", format!("the target is an empty sequence; {if_missing}"))),
        None => {
            let count = targets.len();
            Err(fail("XUTY0008", format!("expected one target, found {count}; update each in a for expression")))
        }
    }
}

/// Error: XUTY0008 unless the target is of the wanted kind.
pub(super) fn require(target: &Node, wanted: Kind, advice: &str) -> Result<()> {
    match kind_of(target) {
        found if found == wanted => Ok(()),
        found => Err(wrong_target(target, &format!("is {}, not {}", found.described(), wanted.described()), advice)),
    }
}
