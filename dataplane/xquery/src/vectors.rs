//! Vectors of numbers, such as the embeddings of texts: the forms in which documents and queries have them, and their similarity.
//!
//! ```text
//!  [0.5, -1]     (0.5, -1)     <e>0.5 -1</e>     <e><v>0.5</v><v>-1</v></e>     <e>AAAAPwAAgL8=</e>
//! ```
//!
//! Indexes read documents with the same function as queries, so both accept and reject the same values.

use crate::limits::VECTOR_DIMENSIONS_MAX;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use phoenixmldb_xdm::atomic::parse_double;
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::{Atomic, Function, Item, Node, NodeKind, Sequence};

const FORMS: &str = "expected an array of numbers, a list of numbers, or Base64 of little-endian 32-bit floats";

fn invalid(why: impl std::fmt::Display) -> Box<Error> {
    fail("FORG0001", format!("invalid vector: {why}"))
}

fn number_in(text: &str) -> Result<f64> {
    parse_double(text).ok_or_else(|| match text.trim() {
        "" => invalid(format!("one of its numbers is empty or null; {FORMS}")),
        text => invalid(format!("{} is not a number; {FORMS}", quoted(text))),
    })
}

fn number_of(item: &Item) -> Result<f64> {
    match item {
        Item::Node(node) if node.tree.child_elements(node.pre).next().is_none() => number_in(node.string_value()),
        Item::Atomic(value) if value.type_of().is_numeric() => value.to_double().ok_or_else(|| invalid(FORMS)),
        Item::Atomic(value) => number_in(&value.to_str()),
        Item::Node(_) | Item::Function(_) => {
            Err(invalid("it is nested, like a matrix; pass a single flat list of numbers"))
        }
    }
}

/// Reads one number more than a vector may have, which is enough to reject it.
fn rounded(numbers: impl Iterator<Item = Result<f64>>) -> Result<Vec<f32>> {
    numbers.take(VECTOR_DIMENSIONS_MAX + 1).map(|number| Ok(number? as f32)).collect()
}

fn of_bytes(bytes: &[u8]) -> Result<Vec<f32>> {
    let (floats, []) = bytes.as_chunks() else {
        return Err(invalid(format!("its {} bytes are not a multiple of 4; {FORMS}", bytes.len())));
    };
    Ok(floats.iter().take(VECTOR_DIMENSIONS_MAX + 1).map(|float| f32::from_le_bytes(*float)).collect())
}

fn of_text(text: &str) -> Result<Vec<f32>> {
    let text = text.trim_ascii();
    let list = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text).trim_ascii();
    // With only one kind of separator, `0,5 0,25` is an error rather than four numbers.
    let listed = || match list.contains(',') {
        true => rounded(list.split(',').map(number_in)),
        false => rounded(list.split_ascii_whitespace().map(number_in)),
    };
    // Base64 of whole floats is never this short. It may have line breaks, but no other spaces, with which many sentences are valid.
    let decoded = || {
        let unbroken = || BASE64_STANDARD.decode(String::from_iter(text.lines().map(str::trim_ascii)));
        BASE64_STANDARD.decode(text).or_else(|_| unbroken()).ok()
    };
    let is_digits = || text.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_whitespace() || byte == b'e');
    match (text.len() >= 8 && !text.contains('.') && !is_digits()).then(decoded).flatten() {
        Some(bytes) => of_bytes(&bytes).or_else(|error| listed().or(Err(error))),
        None => listed(),
    }
}

fn of_node(node: &Node) -> Result<Vec<f32>> {
    let mut children = node.tree.child_elements(node.pre).map(|row| node.at(row)).peekable();
    match children.peek() {
        None => of_text(node.string_value()),
        Some(root) if node.kind() == NodeKind::Document => of_node(root),
        Some(_) => rounded(children.map(|child| number_of(&Item::Node(child)))),
    }
}

fn numbers(value: &Sequence) -> Result<Vec<f32>> {
    match value.single() {
        Some(Item::Node(node)) => of_node(&node),
        Some(Item::Atomic(Atomic::Base64Binary(bytes))) => of_bytes(&bytes),
        Some(Item::Atomic(Atomic::String(text, _) | Atomic::Untyped(text))) => of_text(&text),
        Some(Item::Function(Function::Array(array))) => rounded(array.iter().map(|member| {
            number_of(&member.single().ok_or_else(|| invalid("each member of its array must be one number"))?)
        })),
        Some(_) | None => rounded(value.iter().map(|item| number_of(&item))),
    }
}

fn checked(vector: Vec<f32>) -> Result<Option<Vec<f32>>> {
    if vector.len() > VECTOR_DIMENSIONS_MAX {
        return Err(invalid(format!("it has more than {VECTOR_DIMENSIONS_MAX} numbers; use a smaller embedding")));
    }
    if let Some(place) = vector.iter().position(|number| !number.is_finite()) {
        let what = if vector[place].is_nan() { "NaN" } else { "infinite, or too large for a 32-bit float" };
        return Err(invalid(format!("its number {} is {what}; compute the embedding again", place + 1)));
    }
    match vector.iter().any(|number| *number != 0.0) {
        true => Ok(Some(vector)),
        false if vector.is_empty() => Ok(None),
        false => Err(invalid("all its numbers are zero, so it has no direction; leave a missing vector out instead")),
    }
}

/// The finite numbers of a vector, of which at least one is not zero. `None` for the empty sequence, and for a node without numbers.
/// Error: FORG0001.
pub fn read(value: &Sequence) -> Result<Option<Vec<f32>>> {
    let vector = numbers(value).and_then(checked);
    match (value.first(), vector) {
        (None | Some(Item::Node(_)), vector) => vector,
        // A search by an empty question would return arbitrary documents.
        (Some(_), Ok(None)) => Err(invalid("it has no numbers; compute the embedding again").about_no_document()),
        (Some(_), vector) => vector.map_err(Error::about_no_document),
    }
}

/// The cosine of the angle between two results of [`read`]. The sums have a fixed order, so all processors give the same bits.
/// Error: FORG0001 if their lengths differ.
pub fn cosine(one: &[f32], other: &[f32]) -> Result<f64> {
    if one.len() != other.len() {
        let (one, other) = (one.len(), other.len());
        let message =
            format!("vectors of {one} and {other} numbers cannot be compared; embed both with the same model");
        return Err(fail("FORG0001", message));
    }
    let (mut product, mut one_squared, mut other_squared) = (0.0, 0.0, 0.0);
    for (a, b) in one.iter().zip(other).map(|(a, b)| (f64::from(*a), f64::from(*b))) {
        product += a * b;
        one_squared += a * a;
        other_squared += b * b;
    }
    Ok((product / f64::sqrt(one_squared * other_squared)).clamp(-1.0, 1.0))
}
