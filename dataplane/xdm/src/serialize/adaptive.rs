//! The adaptive output method (Serialization 3.1 §10), for people: it has a form for every value.

use super::encoding::Repertoire;
use super::{Method, Parameters, Part, xml};
use crate::QueryBudget;
use crate::atomic::{Atomic, AtomicType, format_double};
use crate::error::Result;
use crate::function::Function;
use crate::item::Item;
use crate::sequence::Sequence;
use crate::tree::NodeKind;

pub(super) fn write(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    let separator = parameters.item_separator.clone().unwrap_or_else(|| "\n".into());
    let of_nodes = Parameters { method: Method::Xml, item_separator: None, ..parameters.clone() };
    let writer = Writer { parameters, of_nodes, repertoire: parameters.repertoire(), budget };
    let mut out = String::new();
    for (at, item) in sequence.iter().enumerate() {
        if at > 0 {
            out.push_str(&separator);
        }
        budget.charge(1)?;
        writer.one(&mut out, item)?;
    }
    Ok(out)
}

/// Parts of a nested value that still have to be written. A stack of them replaces recursion.
enum Todo {
    Item(Item),
    Text(String),
}

struct Writer<'a> {
    parameters: &'a Parameters,
    /// Parameters for writing nodes.
    of_nodes: Parameters,
    repertoire: Repertoire,
    budget: &'a QueryBudget,
}

impl Writer<'_> {
    fn one(&self, out: &mut String, item: Item) -> Result<()> {
        let mut todo = vec![Todo::Item(item)];
        let mut held = out.len();
        while let Some(next) = todo.pop() {
            self.budget.hold((out.len() - held) as u64)?;
            held = out.len();
            let item = match next {
                Todo::Text(text) => {
                    out.push_str(&text);
                    continue;
                }
                Todo::Item(item) => item,
            };
            match item {
                Item::Atomic(value) => self.atomic(out, &value)?,
                Item::Node(node) if node.kind() == NodeKind::Attribute => {
                    let name = node.name().map(crate::QName::lexical).unwrap_or_default();
                    // The name of a namespace node is its prefix.
                    let name = match (node.is_namespace(), name.as_str()) {
                        (false, _) => name,
                        (true, "") => "xmlns".to_owned(),
                        (true, prefix) => format!("xmlns:{prefix}"),
                    };
                    out.push_str(&name);
                    out.push_str("=\"");
                    xml::escape(out, node.string_value(), true);
                    out.push('"');
                }
                Item::Node(node) => {
                    out.push_str(&super::sequence_within(&Sequence::from(node), &self.of_nodes, self.budget)?);
                }
                Item::Function(Function::Array(array)) => {
                    let mut parts = vec![Todo::Text("[".to_owned())];
                    for (at, member) in array.iter().enumerate() {
                        if at > 0 {
                            parts.push(Todo::Text(",".to_owned()));
                        }
                        value(&mut parts, member);
                    }
                    parts.push(Todo::Text("]".to_owned()));
                    todo.extend(parts.into_iter().rev());
                }
                Item::Function(Function::Map(map)) => {
                    let mut parts = vec![Todo::Text("map{".to_owned())];
                    for (at, (key, member)) in map.iter().enumerate() {
                        if at > 0 {
                            parts.push(Todo::Text(",".to_owned()));
                        }
                        parts.push(Todo::Item(Item::Atomic(key.clone())));
                        parts.push(Todo::Text(":".to_owned()));
                        value(&mut parts, member);
                    }
                    parts.push(Todo::Text("}".to_owned()));
                    todo.extend(parts.into_iter().rev());
                }
                Item::Function(Function::Callable(callable)) => {
                    let name = callable.name().map(|name| match &*name.uri {
                        "http://www.w3.org/2005/xpath-functions" => format!("fn:{}", name.local),
                        "http://www.w3.org/2005/xpath-functions/math" => format!("math:{}", name.local),
                        "http://www.w3.org/2005/xpath-functions/map" => format!("map:{}", name.local),
                        "http://www.w3.org/2005/xpath-functions/array" => format!("array:{}", name.local),
                        "http://www.w3.org/2001/XMLSchema" => format!("xs:{}", name.local),
                        uri => format!("Q{{{uri}}}{}", name.local),
                    });
                    let name = name.unwrap_or_else(|| "(anonymous-function)".to_owned());
                    out.push_str(&format!("{name}#{}", callable.arity()));
                }
            }
        }
        self.budget.hold((out.len() - held) as u64)
    }

    fn atomic(&self, out: &mut String, value: &Atomic) -> Result<()> {
        match value {
            Atomic::Boolean(value) | Atomic::JsonBoolean(value) => {
                out.push_str(if *value { "true()" } else { "false()" })
            }
            Atomic::Untyped(text) | Atomic::JsonNumber(text) | Atomic::String(text, _) | Atomic::AnyUri(text) => {
                self.quoted(out, text)?
            }
            Atomic::Integer(..) | Atomic::Decimal(_) => self.budget.write_text(value, out)?,
            Atomic::Double(value) => out.push_str(&double(*value)),
            Atomic::QName(name) | Atomic::Notation(name) => {
                out.push_str(&format!("Q{{{}}}{}", name.uri, name.local));
            }
            other => {
                let shown = match other.type_of() {
                    AtomicType::DateTimeStamp => AtomicType::DateTime,
                    AtomicType::YearMonthDuration | AtomicType::DayTimeDuration => AtomicType::Duration,
                    shown => shown,
                };
                out.push_str(&format!("{shown}(\"{}\")", other.to_str()));
            }
        }
        Ok(())
    }

    /// Writes a text in quotes, with quotes in it doubled, otherwise as the text method does.
    fn quoted(&self, out: &mut String, text: &str) -> Result<()> {
        out.push('"');
        let held = self.budget.held_bytes();
        for part in self.parameters.parts(text) {
            let text = match part {
                Part::Mapped(by) => by.to_owned(),
                Part::Plain(text) => text.replace('"', "\"\""),
            };
            self.parameters.encodable(&text, self.repertoire)?;
            self.budget.hold(text.len() as u64)?;
            out.push_str(&text);
        }
        // The caller takes bytes for the whole text.
        self.budget.shrink_to(held);
        out.push('"');
        Ok(())
    }
}

/// Adds a member: in parentheses unless it is a single item.
fn value(parts: &mut Vec<Todo>, member: &Sequence) {
    let in_parentheses = member.len() != 1;
    if in_parentheses {
        parts.push(Todo::Text("(".to_owned()));
    }
    for (at, item) in member.iter().enumerate() {
        if at > 0 {
            parts.push(Todo::Text(",".to_owned()));
        }
        parts.push(Todo::Item(item));
    }
    if in_parentheses {
        parts.push(Todo::Text(")".to_owned()));
    }
}

/// Writes a double with an exponent, as in `1.0e0`.
fn double(value: f64) -> String {
    if !value.is_finite() {
        return format_double(value);
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((mantissa, exponent)) if !mantissa.contains('.') => format!("{mantissa}.0e{exponent}"),
        _ => text,
    }
}
