//! `fn:deep-equal` (F&O 3.1 §14.2.3). Compares trees row by row, without recursion.

use phoenixmldb_xdm::atomic::compare::{self, Comparison};
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::json::key_of;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Array, Atomic, Function, Item, Map, Node, NodeKind, Sequence, Tree};

/// Two sequences that are being compared, with the index of the next items.
struct Pair {
    a: Sequence,
    b: Sequence,
    next: usize,
}

/// Whether two sequences are deep-equal. Iterative, so that values may nest to any depth. Error: FOTY0015 for functions
/// other than maps and arrays, unless a difference comes first.
pub fn sequences(a: &Sequence, b: &Sequence, how: &Comparison) -> Result<bool> {
    let mut pending = vec![Pair { a: a.clone(), b: b.clone(), next: 0 }];
    while let Some(pair) = pending.last_mut() {
        let (Some(a), Some(b)) = (pair.a.get(pair.next), pair.b.get(pair.next)) else {
            if pair.a.len() != pair.b.len() {
                return Ok(false);
            }
            pending.pop();
            continue;
        };
        pair.next += 1;
        let same = match (&a, &b) {
            (Item::Function(Function::Callable(_)), _) | (_, Item::Function(Function::Callable(_))) => {
                return Err(fail("FOTY0015", "function items cannot be compared"));
            }
            (Item::Atomic(a), Item::Atomic(b)) => compare::deep_equal(a, b, how),
            (Item::Node(a), Item::Node(b)) => nodes(a, b, how),
            (Item::Function(Function::Map(a)), Item::Function(Function::Map(b))) => maps(a, b, &mut pending),
            (Item::Function(Function::Array(a)), Item::Function(Function::Array(b))) => arrays(a, b, &mut pending),
            (Item::Node(node), Item::Function(_)) | (Item::Function(_), Item::Node(node))
                if node.tree.has_structured(&[node.pre]) =>
            {
                let other = if a.as_node().is_some() { &b } else { &a };
                pending.push(Pair { a: opened(node), b: Sequence::One(other.clone()), next: 0 });
                true
            }
            _ => false,
        };
        if !same {
            return Ok(false);
        }
    }
    Ok(true)
}

/// A JSON object or array as a map or an array. The objects and arrays in it remain nodes.
fn opened(node: &Node) -> Sequence {
    let tree = &node.tree;
    let value = |pre: u32| match tree.json_value(pre) {
        None => Sequence::string(tree.string_value(pre)),
        Some(JsonValue::Number) => json_number::value(tree.string_value(pre)).into(),
        Some(JsonValue::Boolean(value)) => Atomic::Boolean(value).into(),
        Some(JsonValue::Null) => Sequence::Null,
        Some(JsonValue::Array | JsonValue::Object) => Sequence::One(Item::Node(Node { tree: tree.clone(), pre })),
    };
    let key = |pre: u32| Atomic::string(&*key_of(tree.names().get(tree.name_id(pre)).map_or("", |name| &name.local)));
    let mut children = tree.child_elements(node.pre);
    let function: Function = match (node.kind(), tree.json_value(node.pre)) {
        (NodeKind::Document, _) => return children.next().map_or(Sequence::Empty, value),
        (_, Some(JsonValue::Array)) => Array::new(children.map(value).collect()).into(),
        _ => children.map(|pre| (key(pre), value(pre))).collect::<Map>().into(),
    };
    Sequence::One(Item::Function(function))
}

/// Whether two maps have the same keys. Their values are added to `pending`.
fn maps(a: &Map, b: &Map, pending: &mut Vec<Pair>) -> bool {
    let first = pending.len();
    for (key, value) in a.iter() {
        let Some(other) = b.get(key) else { return false };
        pending.push(Pair { a: value.clone(), b: other.clone(), next: 0 });
    }
    pending[first..].reverse();
    a.len() == b.len()
}

/// Whether two arrays have the same length. Their members are added to `pending`.
fn arrays(a: &Array, b: &Array, pending: &mut Vec<Pair>) -> bool {
    let pairs = a.iter().zip(b.iter()).rev();
    pending.extend(pairs.map(|(a, b)| Pair { a: a.clone(), b: b.clone(), next: 0 }));
    a.len() == b.len()
}

/// The rows of a subtree that are compared: no attributes, and no comments or processing instructions below the top.
fn rows(node: &Node) -> impl Iterator<Item = u32> + '_ {
    let tree = &node.tree;
    (node.pre..=node.pre + tree.size(node.pre)).filter(move |row| match tree.kind(*row) {
        NodeKind::Document | NodeKind::Element | NodeKind::Text => true,
        NodeKind::Attribute | NodeKind::Comment | NodeKind::ProcessingInstruction => *row == node.pre,
    })
}

/// Compares two JSON values with their keys. The order of members does not count, except among duplicates, nor does the
/// spelling of numbers.
fn json_values(a: &Node, b: &Node, how: &Comparison) -> bool {
    let (left, right) = (&*a.tree, &*b.tree);
    let children = |tree: &Tree, row: u32| {
        let mut rows = Vec::from_iter(tree.child_elements(row));
        rows.sort_by_key(|row| tree.names().get(tree.name_id(*row)).map(|name| &name.local));
        rows
    };
    let mut pending = vec![(a.pre, b.pre)];
    while let Some((x, y)) = pending.pop() {
        let value = left.json_value(x);
        let number = |tree: &Tree, row: u32| json_number::canonical(&tree.string_value(row).into());
        let is_equal = left.names().get(left.name_id(x)) == right.names().get(right.name_id(y))
            && value == right.json_value(y)
            && match value {
                None => text(left.string_value(x), right.string_value(y), how),
                Some(JsonValue::Number) => number(left, x) == number(right, y),
                Some(JsonValue::Boolean(_) | JsonValue::Null) => true,
                Some(JsonValue::Array | JsonValue::Object) => {
                    let (ones, others) = (children(left, x), children(right, y));
                    pending.extend(ones.iter().copied().zip(others.iter().copied()));
                    ones.len() == others.len()
                }
            };
        if !is_equal {
            return false;
        }
    }
    true
}

fn nodes(a: &Node, b: &Node, how: &Comparison) -> bool {
    let is_json = |node: &Node| node.tree.is_json_row(node.pre) && node.kind() != NodeKind::Attribute;
    if is_json(a) && is_json(b) && a.kind() == b.kind() {
        return json_values(a, b, how);
    }
    let (mut left, mut right) = (rows(a), rows(b));
    loop {
        match (left.next(), right.next()) {
            (None, None) => return true,
            (Some(x), Some(y)) => {
                let depth = a.tree.level(x) - a.tree.level(a.pre) == b.tree.level(y) - b.tree.level(b.pre);
                if !depth || !row(&a.tree, x, &b.tree, y, how) {
                    return false;
                }
            }
            _ => return false,
        }
    }
}

fn row(a: &Tree, x: u32, b: &Tree, y: u32, how: &Comparison) -> bool {
    let names = || a.names().get(a.name_id(x)) == b.names().get(b.name_id(y));
    let texts = || text(a.string_value(x), b.string_value(y), how);
    a.kind(x) == b.kind(y)
        && match a.kind(x) {
            NodeKind::Document => true,
            NodeKind::Element => names() && attributes(a, x, b, y, how),
            NodeKind::Attribute | NodeKind::ProcessingInstruction => names() && texts(),
            NodeKind::Text | NodeKind::Comment => texts(),
        }
}

fn text(a: &str, b: &str, how: &Comparison) -> bool {
    match &how.collation {
        Some(collation) => collation.compare(a, b).is_eq(),
        None => a == b,
    }
}

fn attributes(a: &Tree, x: u32, b: &Tree, y: u32, how: &Comparison) -> bool {
    let of = |tree: &Tree, row: u32| -> Vec<u32> {
        let end = row + tree.size(row);
        (row + 1..=end).take_while(|row| tree.kind(*row) == NodeKind::Attribute).collect()
    };
    let (left, right) = (of(a, x), of(b, y));
    let matched = |x: &u32| {
        let name = a.names().get(a.name_id(*x));
        let other = right.iter().find(|y| b.names().get(b.name_id(**y)) == name);
        other.is_some_and(|y| text(a.string_value(*x), b.string_value(*y), how))
    };
    left.len() == right.len() && left.iter().all(matched)
}
