//! `fn:xml-to-json`: converts elements of the namespace `fn` to the JSON that they stand for (F&O 3.1 §17.4.3).

use super::flag;
use super::reader::{Event, Reader};
use crate::context::FN_NAMESPACE;
use crate::eval::CallContext;
use crate::functions::args::Args;
use hashbrown::HashSet;
use phoenixmldb_xdm::axes::{Axis, NodeTest, step};
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::limits::INDENTED_LEVELS_MAX;
use phoenixmldb_xdm::{Atomic, AtomicType, Node, NodeKind, Sequence, Str};

fn not_json(reason: impl Into<String>) -> Box<Error> {
    fail("FOJS0006", reason)
}

pub(super) fn xml_to_json(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let indented = args.count() > 1 && flag(&*args.map(1)?, "indent")?.unwrap_or(false);
    let Some(node) = args.node(0)? else { return Ok(Sequence::Empty) };
    let element = match node.kind() {
        NodeKind::Element => node,
        NodeKind::Document => match &children(&node)?[..] {
            [only] => only.clone(),
            _ => return Err(not_json("the XML representation of JSON must have a single root element")),
        },
        _ => return Err(not_json("expected a document or element node")),
    };
    let mut out = String::new();
    write_element(&mut out, &element)?;
    Ok(Sequence::string(if indented { indent(&out) } else { out }))
}

/// Adds line breaks and indentation.
fn indent(json: &str) -> String {
    let mut out = String::with_capacity(json.len() * 2);
    let (mut depth, mut in_string, mut escaped) = (0_usize, false, false);
    let mut previous = ' ';
    for c in json.chars() {
        let is_mark = !in_string && matches!(c, '{' | '[' | '}' | ']' | ',');
        if !in_string && matches!(previous, '{' | '[') && !matches!(c, '}' | ']') {
            depth += 1;
            line(&mut out, depth);
        }
        if is_mark && matches!(c, '}' | ']') && !matches!(previous, '{' | '[') {
            depth = depth.saturating_sub(1);
            line(&mut out, depth);
        }
        out.push(c);
        if is_mark && c == ',' {
            line(&mut out, depth);
        }
        in_string = if c == '"' && !escaped { !in_string } else { in_string };
        escaped = in_string && c == '\\' && !escaped;
        previous = if in_string { ' ' } else { c };
    }
    out
}

fn line(out: &mut String, depth: usize) {
    out.push('\n');
    out.extend(std::iter::repeat_n("  ", depth.min(INDENTED_LEVELS_MAX)));
}

/// The child elements. Error: FOJS0006 for text between them.
fn children(node: &Node) -> Result<Vec<Node>> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, Axis::Child, NodeTest::Any, &mut rows);
    let mut found = Vec::new();
    for pre in rows {
        let child = Node { tree: node.tree.clone(), pre };
        match child.kind() {
            NodeKind::Element => found.push(child),
            NodeKind::Text if !child.string_value().trim().is_empty() => {
                return Err(not_json("text is not allowed between elements"));
            }
            _ => {}
        }
    }
    Ok(found)
}

/// The attributes in no namespace. Error: FOJS0006 for unknown ones, and for those in the namespace `fn`.
fn attributes(node: &Node, known: &[&str]) -> Result<Vec<(Str, Str)>> {
    let mut rows = Vec::new();
    step(&node.tree, node.pre, Axis::Attribute, NodeTest::Any, &mut rows);
    let mut found = Vec::new();
    for pre in rows {
        let attribute = Node { tree: node.tree.clone(), pre };
        let Some(name) = attribute.name() else { continue };
        if name.uri == FN_NAMESPACE || name.uri.is_empty() && !known.contains(&name.local.as_str()) {
            return Err(not_json(format!("attribute {name} is not allowed")));
        }
        if name.uri.is_empty() {
            found.push((name.local.clone(), Str::from(attribute.string_value())));
        }
    }
    Ok(found)
}

fn is_true(attributes: &[(Str, Str)], name: &str) -> Result<bool> {
    match attributes.iter().find(|(known, _)| known == name).map(|(_, value)| value.trim()) {
        None | Some("false" | "0") => Ok(false),
        Some("true" | "1") => Ok(true),
        Some(other) => Err(not_json(format!("{name} must be a boolean, not {}", quoted(other)))),
    }
}

/// Parts that still have to be written. A stack of them replaces recursion.
enum Todo {
    Element(Node, bool),
    Text(String),
}

fn write_element(out: &mut String, element: &Node) -> Result<()> {
    let mut todo = vec![Todo::Element(element.clone(), false)];
    while let Some(next) = todo.pop() {
        match next {
            Todo::Text(text) => out.push_str(&text),
            Todo::Element(element, in_map) => write_one(out, &element, in_map, &mut todo)?,
        }
    }
    Ok(())
}

fn write_one(out: &mut String, element: &Node, in_map: bool, todo: &mut Vec<Todo>) -> Result<()> {
    let name = element.name().filter(|name| name.uri == FN_NAMESPACE);
    let local = name.map(|name| name.local.clone()).ok_or_else(|| not_json("an element is in the wrong namespace"))?;
    let known: &[&str] = match local.as_str() {
        "string" => &["key", "escaped-key", "escaped"],
        _ if in_map => &["key", "escaped-key"],
        _ => &["key", "escaped-key", "escaped"],
    };
    let attributes = attributes(element, known)?;
    is_true(&attributes, "escaped-key")?;
    is_true(&attributes, "escaped")?;
    let only_text = || -> Result<&str> {
        if children(element).is_ok_and(|children| children.is_empty()) || !element_children(element) {
            Ok(element.string_value())
        } else {
            Err(not_json(format!("{local} must not have child elements")))
        }
    };
    match local.as_str() {
        "null" => {
            if !only_text()?.is_empty() {
                return Err(not_json("a null element must be empty"));
            }
            out.push_str("null");
        }
        "boolean" => match only_text()?.trim() {
            "true" | "1" => out.push_str("true"),
            "false" | "0" => out.push_str("false"),
            other => return Err(not_json(format!("{} is not a valid boolean", quoted(other)))),
        },
        "number" => {
            let text = Atomic::string(only_text()?);
            let number = text.cast_as(AtomicType::Double, &|_| None).map_err(|_| not_json("not a number"))?;
            if !number.to_double().is_some_and(f64::is_finite) {
                return Err(not_json("the number cannot be represented in JSON"));
            }
            out.push_str(&number.to_str());
        }
        "string" => write_string(out, only_text()?, is_true(&attributes, "escaped")?)?,
        "array" => {
            out.push('[');
            todo.push(Todo::Text("]".to_owned()));
            for (at, child) in children(element)?.into_iter().enumerate().rev() {
                todo.push(Todo::Element(child, false));
                if at > 0 {
                    todo.push(Todo::Text(",".to_owned()));
                }
            }
        }
        "map" => {
            out.push('{');
            todo.push(Todo::Text("}".to_owned()));
            let mut keys = HashSet::new();
            for (at, child) in children(element)?.into_iter().enumerate().rev() {
                let of_child = self::attributes(&child, &["key", "escaped-key", "escaped"])?;
                let key = of_child.iter().find(|(name, _)| name == "key").map(|(_, value)| value.clone());
                let key = key.ok_or_else(|| not_json("a map entry has no key"))?;
                let mut text = String::from(if at > 0 { "," } else { "" });
                let mut written = String::new();
                write_string(&mut written, &key, is_true(&of_child, "escaped-key")?)?;
                let meaning: Vec<_> = match Reader::new(&written).next()? {
                    Some(Event::String(text)) => text.units().collect(),
                    _ => Vec::new(),
                };
                if !keys.insert(meaning) {
                    return Err(not_json(format!("duplicate key {} in a map", quoted(&key))));
                }
                text.push_str(&written);
                text.push(':');
                todo.push(Todo::Element(child, true));
                todo.push(Todo::Text(text));
            }
        }
        other => return Err(not_json(format!("{other} is not an element of the XML representation of JSON"))),
    }
    Ok(())
}

fn element_children(element: &Node) -> bool {
    let mut rows = Vec::new();
    step(&element.tree, element.pre, Axis::Child, NodeTest::Kind(NodeKind::Element), &mut rows);
    !rows.is_empty()
}

/// Writes a string in quotes. With `escaped`, the text contains JSON escapes already. Error: FOJS0007.
fn write_string(out: &mut String, text: &str, escaped: bool) -> Result<()> {
    out.push('"');
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' if escaped => {
                let wrong = || fail("FOJS0007", format!("{} contains an invalid JSON escape sequence", quoted(text)));
                out.push('\\');
                let c = chars.next().ok_or_else(wrong)?;
                out.push(c);
                match c {
                    '"' | '\\' | '/' | 'b' | 'f' | 'n' | 'r' | 't' => {}
                    'u' => {
                        for _ in 0..4 {
                            out.push(chars.next().filter(char::is_ascii_hexdigit).ok_or_else(wrong)?);
                        }
                    }
                    _ => return Err(wrong()),
                }
            }
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '/' => out.push_str("\\/"),
            '\u{8}' => out.push_str("\\b"),
            '\u{C}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c < ' ' || ('\u{7F}'..='\u{9F}').contains(&c) => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    Ok(())
}
