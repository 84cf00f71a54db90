//! The json output method — Serialization 3.1 §9.

use super::encoding::Repertoire;
use super::{Growth, Method, Parameters, Part, value_types};
use crate::QueryBudget;
use crate::atomic::Atomic;
use crate::error::{Result, fail, quoted};
use crate::function::Function;
use crate::item::Item;
use crate::json::to_json;
use crate::limits::INDENTED_LEVELS_MAX;
use crate::sequence::Sequence;
use crate::tree::NodeKind;
use hashbrown::HashSet;
use json_event_parser::{JsonEvent, SliceJsonParser};

/// Doubles of these magnitudes have an exponent in their string value. JSON output omits it, as JavaScript does, because
/// many readers reject an exponent where they expect an integer.
const PLAIN_MAGNITUDES: std::ops::Range<f64> = 1e6..1e21;

/// Parts of a nested value that still have to be written. A stack of them replaces recursion.
enum Todo {
    /// A value, and the number of arrays and maps around it.
    Value(Sequence, usize),
    /// The remaining items of a sequence that is written as an array. One at a time, because a range can be very long.
    Items { all: Sequence, next: usize, depth: usize },
    /// The beginning of a member: a comma unless it is the first, and a new line.
    Member { is_first: bool, depth: usize },
    /// The name of a member, with its colon.
    Name(String),
    /// The end of an array or map.
    End { bracket: char, is_empty: bool, depth: usize },
}

struct Writer<'a> {
    out: String,
    /// Empty unless [`Parameters::value_types`] is set.
    types: String,
    growth: Growth<'a>,
    parameters: &'a Parameters,
    repertoire: Repertoire,
    budget: &'a QueryBudget,
    todo: Vec<Todo>,
}

pub(super) fn write(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    write_with_types(sequence, parameters, budget).map(|(text, _)| text)
}

/// Also returns the [letters](value_types) of the values, in the order of the text.
pub(super) fn write_with_types(
    sequence: &Sequence,
    parameters: &Parameters,
    budget: &QueryBudget,
) -> Result<(String, String)> {
    let todo = vec![Todo::Value(sequence.clone(), 0)];
    let (out, types, growth) = (String::new(), String::new(), Growth::new(budget));
    let mut writer = Writer { out, types, growth, parameters, repertoire: parameters.repertoire(), budget, todo };
    while let Some(next) = writer.todo.pop() {
        writer.growth.note(&writer.out)?;
        match next {
            Todo::Value(value, depth) => match value.len() {
                0 => {
                    writer.note_type(value_types::NULL);
                    writer.out.push_str("null");
                }
                1 => writer.item(&value.first().unwrap_or(Item::integer(0)), depth)?,
                _ if parameters.is_auto => {
                    writer.note_type(value_types::ARRAY);
                    writer.out.push('[');
                    writer.todo.push(Todo::End { bracket: ']', is_empty: false, depth });
                    writer.todo.push(Todo::Items { all: value, next: 0, depth: depth + 1 });
                }
                _ => {
                    return Err(fail(
                        "SERE0023",
                        "a sequence of more than one item cannot be serialized as a JSON value",
                    ));
                }
            },
            Todo::Items { all, next, depth } => {
                if let Some(item) = all.get(next) {
                    writer.todo.push(Todo::Items { all, next: next + 1, depth });
                    writer.todo.push(Todo::Value(Sequence::One(item), depth));
                    writer.todo.push(Todo::Member { is_first: next == 0, depth });
                }
            }
            Todo::Member { is_first, depth } => {
                if !is_first {
                    writer.out.push(',');
                }
                writer.line(depth);
            }
            Todo::Name(name) => {
                writer.string(&name)?;
                writer.out.push(':');
            }
            Todo::End { bracket, is_empty, depth } => {
                if !is_empty {
                    writer.line(depth);
                }
                writer.out.push(bracket);
            }
        }
    }
    Ok((writer.out, writer.types))
}

impl Writer<'_> {
    fn note_type(&mut self, letter: char) {
        if self.parameters.value_types {
            self.types.push(letter);
        }
    }

    /// Begins a line with the indentation for `depth`, if indentation is requested.
    fn line(&mut self, depth: usize) {
        if self.parameters.indent {
            self.out.push('\n');
            self.out.extend(std::iter::repeat_n("  ", depth.min(INDENTED_LEVELS_MAX)));
        }
    }

    fn item(&mut self, item: &Item, depth: usize) -> Result<()> {
        if self.parameters.json_node_output_method.is_none()
            && let Some(json) = item.as_node().and_then(to_json)
        {
            self.note_type(value_types::STORED);
            return self.stored(&json, depth);
        }
        self.note_type(value_types::letter(item));
        match item {
            Item::Function(Function::Array(array)) => {
                self.out.push('[');
                self.todo.push(Todo::End { bracket: ']', is_empty: array.is_empty(), depth });
                for (at, member) in array.iter().enumerate().rev() {
                    self.todo.push(Todo::Value(member.clone(), depth + 1));
                    self.todo.push(Todo::Member { is_first: at == 0, depth: depth + 1 });
                }
            }
            Item::Function(Function::Map(map)) => {
                self.out.push('{');
                let mut names = HashSet::new();
                let entries: Vec<_> = map.iter().collect();
                self.todo.push(Todo::End { bracket: '}', is_empty: entries.is_empty(), depth });
                for (at, (key, value)) in entries.into_iter().enumerate().rev() {
                    let name = self.budget.text_of(key)?;
                    if !names.insert(name.clone()) && !self.parameters.allow_duplicate_names {
                        return Err(fail("SERE0022", format!("duplicate key {}", quoted(&name))));
                    }
                    self.todo.push(Todo::Value(value.clone(), depth + 1));
                    self.todo.push(Todo::Name(name.to_string()));
                    self.todo.push(Todo::Member { is_first: at == 0, depth: depth + 1 });
                }
            }
            Item::Function(Function::Callable(_)) => {
                return Err(fail("SERE0021", "a function item cannot be serialized as JSON"));
            }
            Item::Atomic(Atomic::Boolean(value) | Atomic::JsonBoolean(value)) => {
                self.out.push_str(if *value { "true" } else { "false" })
            }
            Item::Atomic(Atomic::JsonNumber(digits)) => self.out.push_str(digits),
            Item::Atomic(value) if value.type_of().is_numeric() => self.number(value)?,
            Item::Atomic(value) => self.string(&value.to_str())?,
            Item::Node(node)
                if self.parameters.is_auto && matches!(node.kind(), NodeKind::Attribute | NodeKind::Text) =>
            {
                self.string(node.string_value())?;
            }
            Item::Node(node) => {
                let method = self.parameters.json_node_output_method.unwrap_or(Method::Xml);
                let method = if matches!(method, Method::Json | Method::Adaptive) { Method::Xml } else { method };
                let inner = Parameters { method, omit_declaration: true, ..Parameters::default() };
                self.string(&super::sequence_within(&Sequence::from(node.clone()), &inner, self.budget)?)?;
            }
        }
        Ok(())
    }

    fn number(&mut self, value: &Atomic) -> Result<()> {
        let is_floating = matches!(value, Atomic::Double(_) | Atomic::Float(_));
        if is_floating && !value.to_double().is_some_and(f64::is_finite) {
            return Err(fail("SERE0020", format!("{} cannot be serialized as JSON", value.to_str())));
        }
        let start = self.out.len();
        match value {
            Atomic::Double(value) if PLAIN_MAGNITUDES.contains(&value.abs()) => self.out.push_str(&value.to_string()),
            Atomic::Float(value) if PLAIN_MAGNITUDES.contains(&f64::from(value.abs())) => {
                self.out.push_str(&value.to_string());
            }
            _ => self.budget.write_text(value, &mut self.out)?,
        }
        if let Atomic::Decimal(value) = value
            && let Some(zeros @ 1..) = value.json_zeros()
        {
            if !self.out[start..].contains('.') {
                self.out.push('.');
            }
            self.out.extend(std::iter::repeat_n('0', usize::from(zeros)));
        }
        Ok(())
    }

    /// Writes the JSON of a stored value with the indentation and the escapes that the parameters ask for.
    fn stored(&mut self, json: &str, mut depth: usize) -> Result<()> {
        let mut is_first = true;
        // Neither the outermost value nor that of a member begins a line.
        let mut continues_line = true;
        for event in SliceJsonParser::new(json.as_bytes()) {
            let event = event.map_err(|error| fail("SERE0021", error.to_string()))?;
            if matches!(event, JsonEvent::EndObject | JsonEvent::EndArray) {
                depth -= 1;
                if !is_first {
                    self.line(depth);
                }
            } else if !continues_line {
                if !is_first {
                    self.out.push(',');
                }
                self.line(depth);
            }
            is_first = matches!(event, JsonEvent::StartObject | JsonEvent::StartArray);
            continues_line = matches!(event, JsonEvent::ObjectKey(_));
            depth += usize::from(is_first);
            match event {
                JsonEvent::StartObject => self.out.push('{'),
                JsonEvent::StartArray => self.out.push('['),
                JsonEvent::EndObject => self.out.push('}'),
                JsonEvent::EndArray => self.out.push(']'),
                JsonEvent::ObjectKey(key) => {
                    self.string(&key)?;
                    self.out.push(':');
                }
                JsonEvent::String(text) => self.string(&text)?,
                JsonEvent::Number(digits) => self.out.push_str(&digits),
                JsonEvent::Boolean(value) => self.out.push_str(if value { "true" } else { "false" }),
                JsonEvent::Null => self.out.push_str("null"),
            }
            self.growth.note(&self.out)?;
        }
        Ok(())
    }

    fn string(&mut self, text: &str) -> Result<()> {
        self.out.push('"');
        let parameters = self.parameters;
        for part in parameters.parts(text) {
            match part {
                Part::Mapped(by) => {
                    parameters.encodable(by, self.repertoire)?;
                    self.out.push_str(by);
                }
                Part::Plain(text) => escape(&mut self.out, &text, self.repertoire),
            }
            self.growth.note(&self.out)?;
        }
        self.out.push('"');
        Ok(())
    }
}

fn escape(out: &mut String, text: &str, repertoire: Repertoire) {
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '/' => out.push_str("\\/"),
            '\u{8}' => out.push_str("\\b"),
            '\u{C}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            c if c < ' ' || ('\u{7F}'..='\u{9F}').contains(&c) || !repertoire.has(c) => {
                let mut units = [0; 2];
                for unit in c.encode_utf16(&mut units) {
                    out.push_str(&format!("\\u{unit:04X}"));
                }
            }
            c => out.push(c),
        }
    }
}
