//! Reads JSON into the values that the library validates, with the tokenizer that reads stored documents.

use crate::findings::Finding;
use crate::limits::{COPY_BYTES_MAX, JSON_DEPTH_MAX};
use crate::report::Violation;
use json_event_parser::{JsonEvent, SliceJsonParser};
use serde_json::{Map, Value};

const DUPLICATE_KEY: &str = "duplicate-key";

/// Reads a well-formed text. A stored document keeps all members with the same key, and a schema would see only one of them, so
/// they are an error.
pub(super) fn parse(text: &str) -> Result<Value, Finding> {
    // Each open object or array, with the key of the member that is being read.
    let mut open: Vec<(Value, String)> = Vec::new();
    for (events, event) in SliceJsonParser::new(text.as_bytes()).enumerate() {
        if text.len() + events * size_of::<Value>() > COPY_BYTES_MAX {
            let reason = format!("the document needs more than {} MiB of memory", COPY_BYTES_MAX >> 20);
            return Err(finding(&[], Violation::LIMIT, reason));
        }
        phoenixmldb_memory::check().map_err(|shortage| finding(&[], Violation::LIMIT, shortage.to_string()))?;
        let value = match event.map_err(|error| finding(&open, Violation::FORMAT, error.to_string()))? {
            JsonEvent::StartObject | JsonEvent::StartArray if open.len() == JSON_DEPTH_MAX => {
                return Err(finding(
                    &[],
                    Violation::LIMIT,
                    format!("values are nested more than {JSON_DEPTH_MAX} levels deep"),
                ));
            }
            JsonEvent::StartObject => {
                open.push((Value::Object(Map::new()), String::new()));
                continue;
            }
            JsonEvent::StartArray => {
                open.push((Value::Array(Vec::new()), String::new()));
                continue;
            }
            JsonEvent::ObjectKey(key) => {
                let (object, member) = open.last_mut().expect("a key is in an object");
                *member = key.into_owned();
                if object.get(&*member).is_some() {
                    return Err(finding(&open, DUPLICATE_KEY, "the key occurs more than once".to_owned()));
                }
                continue;
            }
            JsonEvent::EndObject | JsonEvent::EndArray => open.pop().expect("events are balanced").0,
            JsonEvent::String(text) => Value::String(text.into_owned()),
            JsonEvent::Number(digits) => Value::Number(digits.parse().map_err(|_| {
                finding(
                    &open,
                    Violation::LIMIT,
                    format!("{digits} is outside the range of a 64-bit floating-point number"),
                )
            })?),
            JsonEvent::Boolean(value) => Value::Bool(value),
            JsonEvent::Null => Value::Null,
        };
        match open.last_mut() {
            Some((Value::Object(members), key)) => drop(members.insert(std::mem::take(key), value)),
            Some((Value::Array(items), _)) => items.push(value),
            _ => return Ok(value),
        }
    }
    Err(finding(&[], Violation::FORMAT, "the document is empty".to_owned()))
}

fn finding(open: &[(Value, String)], code: &str, reason: String) -> Finding {
    let token = |(parent, key): &(Value, String)| {
        parent.as_array().map_or_else(|| key.replace('~', "~0").replace('/', "~1"), |items| items.len().to_string())
    };
    let path = format!("/{}", open.iter().map(token).collect::<Vec<_>>().join("/"));
    Finding { path, element: None, code: code.to_owned(), reason }
}

/// A value and all values in it, in document order.
pub(super) fn all(root: &Value) -> impl Iterator<Item = &Value> {
    let mut waiting = vec![root];
    std::iter::from_fn(move || {
        let value = waiting.pop()?;
        match value {
            Value::Object(members) => waiting.extend(members.values().rev()),
            Value::Array(items) => waiting.extend(items.iter().rev()),
            _ => {}
        }
        Some(value)
    })
}

/// The position of a value in [`all`].
pub(super) fn number_of(root: &Value, value: &Value) -> Option<usize> {
    all(root).position(|each| std::ptr::eq(each, value))
}
