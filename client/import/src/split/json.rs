//! Splits JSON, with events instead of a tree.

use crate::lines::values;
use crate::split::path::{SplitPath, Walk};
use crate::split::{Take, too_long};
use json_event_parser::{JsonEvent, LowLevelJsonSerializer, ReaderJsonParser};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use std::io::{BufRead, Read};
use std::ops::ControlFlow;

/// What surrounds the next value: the name of its member, or an array.
enum Around {
    Object(String),
    Array,
}

/// A document that is being copied.
#[derive(Default)]
struct Copy {
    writer: LowLevelJsonSerializer,
    text: Vec<u8>,
    depth: usize,
}

/// Applies the path to each value of a text with one value after the other. A broken value does not spoil the next.
pub(crate) fn in_each_value(from: &mut dyn BufRead, path: &SplitPath, take: &mut Take<'_>) -> ControlFlow<()> {
    values(from, &mut |line: usize, value: Result<Vec<u8>, String>| {
        let mut with_line = |document: Result<Vec<u8>, String>| {
            take(document.map_err(|why| format!("in the value on line {line}: {why}")))
        };
        match value {
            Ok(text) => documents(&mut text.as_slice(), path, &mut with_line),
            Err(why) => with_line(Err(why)),
        }
    })
}

/// Gives the objects and arrays at the path to `take`.
pub(crate) fn documents(from: &mut dyn Read, path: &SplitPath, take: &mut Take<'_>) -> ControlFlow<()> {
    let mut parser = ReaderJsonParser::new(from).with_max_buffer_size(DOCUMENT_BYTES_MAX);
    let (mut walk, mut around) = (Walk::new(path), Vec::<Around>::new());
    let mut copy: Option<Copy> = None;
    while let Some(event) = parser.parse_next() {
        let event = match event {
            Ok(event) => event,
            Err(error) => return take(Err(error.to_string())),
        };
        let (begins, ends) = match &event {
            JsonEvent::StartObject | JsonEvent::StartArray => (true, false),
            JsonEvent::EndObject | JsonEvent::EndArray => (false, true),
            JsonEvent::ObjectKey(key) => {
                if let Some(Around::Object(name)) = around.last_mut() {
                    name.clear();
                    // Every open object keeps its key, and no path has a step this long.
                    if key.len() <= phoenixmldb_xdm::limits::XML_NAME_BYTES_MAX {
                        name.push_str(key);
                    }
                }
                (false, false)
            }
            JsonEvent::String(_) | JsonEvent::Number(_) | JsonEvent::Boolean(_) | JsonEvent::Null => (false, false),
        };
        let is_key = matches!(event, JsonEvent::ObjectKey(_));
        if copy.is_none() && !ends && !is_key {
            let name = match (around.last(), &event) {
                (Some(Around::Object(name)), _) => name.as_str(),
                (Some(Around::Array), _) => "_",
                (None, JsonEvent::StartArray) => "array",
                (None, _) => "map",
            };
            let is_document = walk.open_json(name);
            if !begins {
                walk.close();
            }
            if is_document && begins {
                copy = Some(Copy::default());
            } else if is_document {
                take(Err("it is a scalar value; a document must be an object or an array".to_owned()))?;
            }
        }
        if let Some(copied) = &mut copy {
            copied.depth = copied.depth + usize::from(begins) - usize::from(ends);
            let is_whole = copied.depth == 0;
            // What is too long is not kept, but read to its end.
            if copied.text.len() <= DOCUMENT_BYTES_MAX
                && let Err(error) = copied.writer.serialize_event(event, &mut copied.text)
            {
                return take(Err(error.to_string()));
            }
            if is_whole {
                let text = copy.take().map(|copied| copied.text).unwrap_or_default();
                let is_short = text.len() <= DOCUMENT_BYTES_MAX;
                take(if is_short { Ok(text) } else { Err(too_long()) })?;
                walk.close();
            }
            continue;
        }
        match event {
            JsonEvent::StartObject => around.push(Around::Object(String::new())),
            JsonEvent::StartArray => around.push(Around::Array),
            JsonEvent::EndObject | JsonEvent::EndArray => {
                around.pop();
                walk.close();
            }
            JsonEvent::ObjectKey(_)
            | JsonEvent::String(_)
            | JsonEvent::Number(_)
            | JsonEvent::Boolean(_)
            | JsonEvent::Null => {}
        }
    }
    ControlFlow::Continue(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(path: &str, text: &str) -> Vec<String> {
        let mut all = Vec::new();
        let ended = documents(&mut text.as_bytes(), &path.parse().unwrap(), &mut |document| {
            all.push(document.map_or_else(|why| why, |text| String::from_utf8(text).unwrap()));
            ControlFlow::Continue(())
        });
        assert!(ended.is_continue());
        all
    }

    #[test]
    fn the_items_of_an_array_become_documents() {
        let text = r#" [ {"a": 1.50, "a": [{"b": "\u0000é"}]}, [], {} ] "#;
        assert_eq!(split("/array/_", text), [r#"{"a":1.50,"a":[{"b":"\u0000é"}]}"#, "[]", "{}"]);
        assert_eq!(split("/*/*", text).len(), 3);
        let nested = r#"{"next": null, "orders": [{"n": 1}, 7, {"n": 2}], "others": [{"n": 3}]}"#;
        let orders = split("/map/orders/_", nested);
        assert_eq!((orders[0].as_str(), orders[2].as_str(), orders.len()), (r#"{"n":1}"#, r#"{"n":2}"#, 3));
        assert!(orders[1].contains("scalar value"));
        assert_eq!(split("/map/orders", nested), [r#"[{"n":1},7,{"n":2}]"#]);
        assert_eq!(split("/map", r#"{"a":1}"#), [r#"{"a":1}"#]);
        assert_eq!(split("/array/_", "{}"), [""; 0]);
    }

    #[test]
    fn keys_are_named_as_in_queries() {
        let text = r#"{"@graph": [1], "_x0040_graph": [2], "a b": [3], "": [4], "2026": [5], "dc:n": [6], "n": [7]}"#;
        for (step, found) in [
            ("_x0040_graph", "[1]"),
            ("_x005F_x0040_graph", "[2]"),
            ("a_x0020_b", "[3]"),
            ("_x_", "[4]"),
            ("_x0032_026", "[5]"),
            ("2026", "[5]"),
            ("dc:n", "[6]"),
            ("n", "[7]"),
        ] {
            assert_eq!(split(&format!("/map/{step}"), text), [found], "{step}");
        }
    }

    #[test]
    fn a_fault_ends_the_file_after_the_documents_before_it() {
        let all = split("/array/_", r#"[{"a":1},{"a" 2},{"a":3}]"#);
        assert_eq!(all[0], r#"{"a":1}"#);
        assert!(all.len() == 2 && all[1].contains("line 1"), "{all:?}");
    }
}
