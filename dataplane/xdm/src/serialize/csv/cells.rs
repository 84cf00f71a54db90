//! Divides an item into the cells of a row. A nested value becomes one cell of JSON or XML, so nothing is lost.

use crate::QueryBudget;
use crate::axes::{Axis, NodeTest, step};
use crate::error::{Result, fail};
use crate::function::Function;
use crate::item::Item;
use crate::json::{ITEM, key_of, to_json};
use crate::node::Node;
use crate::sequence::Sequence;
use crate::serialize::{Method, Parameters, auto, no_text, sequence_within};
use crate::tree::NodeKind;

/// Receives the column name of a cell, if it has one, and its text.
type Take<'a> = dyn FnMut(Option<&str>, &str) -> Result<()> + 'a;

fn along(node: &Node, axis: Axis, kind: NodeKind) -> Vec<Node> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, axis, NodeTest::Kind(kind), &mut rows);
    rows.into_iter().map(|pre| Node { tree: node.tree.clone(), pre }).collect()
}

fn children(node: &Node) -> Vec<Node> {
    along(node, Axis::Child, NodeKind::Element)
}

fn attributes(node: &Node) -> Vec<Node> {
    along(node, Axis::Attribute, NodeKind::Attribute)
}

fn name_of(node: &Node) -> &str {
    node.name().map_or("", |name| name.local.as_str())
}

/// The root element in place of a document.
fn content(node: &Node) -> Node {
    let roots = if node.kind() == NodeKind::Document { children(node) } else { Vec::new() };
    if let [root] = &roots[..] { root.clone() } else { node.clone() }
}

fn is_json(node: &Node) -> bool {
    node.tree.is_json_row(node.pre) && node.kind() == NodeKind::Element
}

/// Whether a JSON element is a whole document, which is an object or an array even if it is empty.
fn is_root(node: &Node) -> bool {
    node.parent().is_some_and(|parent| parent.kind() == NodeKind::Document)
}

/// The text of an element that stands for a JSON value. That of `null` is empty.
fn json_text(node: &Node) -> Result<String> {
    let is_container = |attribute: &Node| matches!(attribute.string_value(), "map" | "array");
    if children(node).is_empty() && !is_root(node) && !attributes(node).iter().any(is_container) {
        return Ok(node.string_value().to_owned());
    }
    to_json(node).ok_or_else(|| fail("SENR0001", format!("the modified element {} is not valid JSON", name_of(node))))
}

fn node_text(node: &Node, budget: &QueryBudget) -> Result<String> {
    let node = content(node);
    if is_json(&node) {
        json_text(&node)
    } else if children(&node).is_empty() {
        Ok(node.string_value().to_owned())
    } else {
        sequence_within(&Sequence::from(node), &Parameters::default(), budget)
    }
}

fn value_text(value: &Sequence, budget: &QueryBudget) -> Result<String> {
    budget.charge(1)?;
    match value.single() {
        Some(Item::Atomic(atomic)) => Ok(budget.text_of(&atomic)?.to_string()),
        Some(Item::Node(node)) => node_text(&node, budget),
        None if value.first().is_none() => Ok(String::new()),
        Some(Item::Function(_)) | None => {
            sequence_within(value, &Parameters { method: Method::Json, ..auto::parameters(false) }, budget)
        }
    }
}

fn json_cells(node: &Node, take: &mut Take<'_>) -> Result<()> {
    let mut members = children(node);
    if members.is_empty() && !is_root(node) {
        members.push(node.clone());
    }
    for member in &members {
        let name = name_of(member);
        take((name != ITEM).then(|| key_of(name)).as_deref(), &json_text(member)?)?;
    }
    Ok(())
}

fn record_cells(node: &Node, budget: &QueryBudget, take: &mut Take<'_>) -> Result<()> {
    let own_attributes = attributes(node);
    for attribute in &own_attributes {
        take(Some(name_of(attribute)), attribute.string_value())?;
    }
    let fields = children(node);
    let has_text = along(node, Axis::Child, NodeKind::Text).iter().any(|text| !text.string_value().trim().is_empty());
    if has_text || (fields.is_empty() && own_attributes.is_empty()) {
        return take(Some(name_of(node)), &node_text(node, budget)?);
    }
    for field in &fields {
        budget.charge(1)?;
        take(Some(name_of(field)), &node_text(field, budget)?)?;
        for attribute in attributes(field) {
            take(Some(&format!("{}/@{}", name_of(field), name_of(&attribute))), attribute.string_value())?;
        }
    }
    Ok(())
}

/// Gives the cells of an item to `take`. Errors: SENR0001 for a function, and those of nested values.
pub(super) fn each(item: &Item, budget: &QueryBudget, take: &mut Take<'_>) -> Result<()> {
    match item {
        Item::Atomic(value) => take(None, &budget.text_of(value)?),
        Item::Function(Function::Map(map)) => {
            for (key, value) in map.iter() {
                take(Some(budget.text_of(key)?.as_str()), &value_text(value, budget)?)?;
            }
            Ok(())
        }
        Item::Function(Function::Array(array)) => {
            array.iter().try_for_each(|member| take(None, &value_text(member, budget)?))
        }
        Item::Function(function @ Function::Callable(_)) => Err(no_text(function)),
        Item::Node(node) => match content(node) {
            node if is_json(&node) => json_cells(&node, take),
            node if node.kind() == NodeKind::Element => record_cells(&node, budget, take),
            node => take(None, &node_text(&node, budget)?),
        },
    }
}
