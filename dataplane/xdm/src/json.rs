//! JSON documents as trees, and back.
//!
//! ```text
//!  {"id": 7, "tags": ["new", "red"], "seen": null}  ⇄
//!  <map><id type="number">7</id><tags><_>new</_><_>red</_></tags><seen type="null"/></map>
//! ```
//!
//! The root element is `map` for an object and `array` for an array. Members are elements named by their keys, items
//! are elements named `_`. The attribute `type` gives the JSON type where the content does not show it: `number`,
//! `boolean`, `null`, and `map` or `array` of empty ones. Only white space is lost: numbers keep their digits and
//! members their order, even with equal keys.
//!
//! Keys that are not XML names are escaped: `_x0020_` is a space, `_x_` an empty key, `_x005F_` an underscore that
//! would look like an escape or an item. Text with characters that XML does not allow keeps its JSON escapes, in an
//! element with `escaped="true"`, except [in trees](crate::json_escapes).
//!
//! `json-event-parser` reads and writes the JSON itself, because it works with events instead of recursion and keeps
//! numbers as they are written.

pub use crate::input::is_json;
pub use crate::json_values::ITEM;

use crate::cursor::{Cursor, ParseError};
use crate::error::{bounded, quoted};
use crate::events::{EventSink, SinkError};
use crate::json_escapes::{ESCAPED, escaped, unescaped};
use crate::json_values::TYPE;
use crate::names::{QName, is_name_char, is_name_start, is_ncname};
use crate::node::Node;
use crate::parse::{ParseOptions, parse_xml};
use crate::tree::{NodeKind, Tree};
use crate::window::Window;
use crate::{Str, TreeBuilder, limits};
use hashbrown::HashMap;
use json_event_parser::{JsonEvent, LowLevelJsonParser, LowLevelJsonSerializer, SliceJsonParser};
use std::borrow::Cow;
use std::sync::Arc;

/// Parses a document into a tree: as JSON if [`is_json`] says so, otherwise as XML.
pub fn parse_document(bytes: &[u8], options: &ParseOptions) -> Result<Arc<Tree>, ParseError> {
    if is_json(bytes) { parse_json(bytes, options.document_uri.clone()) } else { parse_xml(bytes, options) }
}

/// Parses a JSON document into a tree.
pub fn parse_json(bytes: &[u8], document_uri: Option<Str>) -> Result<Arc<Tree>, ParseError> {
    let mut builder = TreeBuilder::new(document_uri).with_json(true);
    parse_json_into(bytes, &mut builder)?;
    Ok(builder.finish())
}

/// Parses a JSON document, which is an object or an array, into the events of its tree. After an error the sink has
/// received a part of them.
pub fn parse_json_into(bytes: &[u8], sink: &mut dyn EventSink) -> Result<(), ParseError> {
    let text = crate::input::decode(bytes)?;
    let mut reader = Reader::begin(sink)?;
    let mut parser = LowLevelJsonParser::new();
    let mut parsed_bytes = 0;
    loop {
        let parsed = parser.parse_next(&text.as_bytes()[parsed_bytes..], true);
        parsed_bytes += parsed.consumed_bytes;
        match parsed.event {
            Some(Ok(event)) => reader.send(event).map_err(|message| at_last_token(&text[..parsed_bytes], message))?,
            Some(Err(error)) => return Err(at(&text, error.location().start.offset, error.message())),
            None => return reader.end(),
        }
    }
}

/// The same as [`parse_json_into`], for a text that comes in pieces.
pub(crate) fn parse_window(window: &mut Window<'_>, sink: &mut dyn EventSink) -> Result<(), ParseError> {
    let (mut reader, mut parser) = (Reader::begin(sink)?, LowLevelJsonParser::new());
    loop {
        let parsed = parser.parse_next(&window.text.as_bytes()[window.at..], window.is_last);
        window.at += parsed.consumed_bytes;
        match parsed.event {
            Some(Ok(event)) => reader
                .send(event)
                .map_err(|message| window.in_document(at_last_token(&window.text[..window.at], message)))?,
            Some(Err(error)) => {
                window.look_ahead();
                let offset = error.location().start.offset.saturating_sub(window.dropped_bytes as u64);
                return Err(window.in_document(at(&window.text, offset, error.message())));
            }
            None if window.is_last => return reader.end(),
            None => window.read_more()?,
        }
    }
}

/// Turns the events of JSON into those of its tree.
struct Reader<'a> {
    sink: &'a mut dyn EventSink,
    names: HashMap<String, QName>,
    /// Name of the element for the member whose value comes next.
    member: Option<QName>,
    depth: usize,
    /// The type of the object or array that the last event has begun, which an empty one has to say.
    begun: Option<&'static str>,
}

fn refused(error: SinkError) -> String {
    error.to_string()
}

impl<'a> Reader<'a> {
    fn begin(sink: &'a mut dyn EventSink) -> Result<Self, ParseError> {
        sink.start_json().map_err(refused).map_err(ParseError::of_the_whole)?;
        Ok(Self { sink, names: HashMap::new(), member: None, depth: 0, begun: None })
    }

    fn end(self) -> Result<(), ParseError> {
        self.sink.end_document().map_err(refused).map_err(ParseError::of_the_whole)
    }

    /// The error is only a message, because events have no position.
    fn send(&mut self, event: JsonEvent<'_>) -> Result<(), String> {
        let sink = &mut *self.sink;
        let begun = self.begun.take();
        let of_root = match &event {
            JsonEvent::StartObject => "map",
            JsonEvent::StartArray => "array",
            _ => ITEM,
        };
        match event {
            JsonEvent::ObjectKey(key) => {
                if self.names.len() > limits::REMEMBERED_NAMES_MAX {
                    self.names.clear();
                }
                let known = self.names.entry_ref(&*key).or_insert_with(|| QName::local(&*element_name(&key)));
                if known.local.len() > limits::XML_NAME_BYTES_MAX {
                    return Err(format!("a key is longer than {} bytes", limits::XML_NAME_BYTES_MAX));
                }
                self.member = Some(known.clone());
                return Ok(());
            }
            JsonEvent::EndObject | JsonEvent::EndArray => {
                self.depth -= 1;
                if let Some(of_empty) = begun.filter(|_| self.depth > 0) {
                    sink.attribute(&TYPE, of_empty, false).map_err(refused)?;
                }
                return sink.end_element().map_err(refused);
            }
            _ if self.depth == 0 && of_root == ITEM => {
                return Err("a JSON document must be an object or an array".to_owned());
            }
            _ if self.depth == limits::XML_DEPTH_MAX => {
                return Err(format!("objects and arrays are nested more than {} levels deep", limits::XML_DEPTH_MAX));
            }
            _ => {}
        }
        let name = self.member.take().unwrap_or_else(|| QName::local(if self.depth == 0 { of_root } else { ITEM }));
        sink.start_element(&name).map_err(refused)?;
        let (typed, content) = match event {
            JsonEvent::StartObject | JsonEvent::StartArray => {
                (self.begun, self.depth) = (Some(of_root), self.depth + 1);
                return Ok(());
            }
            JsonEvent::Number(digits) => ("number", digits),
            JsonEvent::Boolean(value) => ("boolean", Cow::Borrowed(if value { "true" } else { "false" })),
            JsonEvent::Null => ("null", Cow::Borrowed("")),
            JsonEvent::String(text) => ("", text),
            JsonEvent::ObjectKey(_) | JsonEvent::EndObject | JsonEvent::EndArray => return Ok(()),
        };
        let content = match escaped(&content) {
            Some(escaped) => {
                sink.attribute(&QName::local(ESCAPED), "true", false).map_err(refused)?;
                Cow::Owned(escaped)
            }
            None => content,
        };
        if !typed.is_empty() {
            sink.attribute(&TYPE, typed, false).map_err(refused)?;
        }
        if !content.is_empty() {
            sink.text(&content).map_err(refused)?;
        }
        sink.end_element().map_err(refused)
    }
}

/// What programs and people write that is no JSON, and what to write instead.
const NO_JSON: [(&[&str], &str); 4] = [
    (&["NaN", "Infinity", "-Infinity"], "JSON does not allow NaN or Infinity: use null or a string"),
    (&["None", "True", "False", "undefined"], "the JSON literals null, true and false must be lowercase"),
    (&["'", "‘", "“"], "JSON strings and keys must be enclosed in straight double quotes"),
    (&["//", "/*", "#"], "JSON does not allow comments"),
];

/// Makes an error for a byte offset in the text.
fn at(text: &str, offset: u64, message: &str) -> ParseError {
    let offset = usize::try_from(offset).unwrap_or(usize::MAX).min(text.len());
    let mut cursor = Cursor::new(text);
    cursor.advance(text.floor_char_boundary(offset));
    let known = NO_JSON.iter().find(|(written, _)| written.iter().any(|text| cursor.rest().starts_with(text)));
    cursor.error(known.map_or(message, |(_, instead)| *instead))
}

/// Makes an error at the last character of the parsed text, where the offending token ends.
fn at_last_token(parsed: &str, message: String) -> ParseError {
    Cursor { text: parsed, at: parsed.floor_char_boundary(parsed.len().saturating_sub(1)) }.error(message)
}

/// The name of the element for the member with this key.
fn element_name(key: &str) -> Cow<'_, str> {
    if is_ncname(key) && key != ITEM && !key.contains("_x") {
        return Cow::Borrowed(key);
    }
    if key.is_empty() {
        return Cow::Borrowed("_x_");
    }
    let mut name = String::with_capacity(key.len() + 8);
    for (at, c) in key.char_indices() {
        let allowed = if at == 0 { is_name_start(c) } else { is_name_char(c) };
        let is_taken = c == '_' && (key == ITEM || key[at + 1..].starts_with('x'));
        if allowed && !is_taken {
            name.push(c);
        } else {
            name.push_str(&format!("_x{:04X}_", u32::from(c)));
        }
    }
    Cow::Owned(name)
}

/// The key of the member that an element with this name stands for.
#[must_use]
pub fn key_of(name: &str) -> Cow<'_, str> {
    if !name.contains("_x") {
        return Cow::Borrowed(name);
    }
    let mut key = String::with_capacity(name.len());
    let mut rest = name;
    while let Some(at) = rest.find("_x") {
        key.push_str(&rest[..at]);
        let digits = rest[at + 2..].split_once('_').map(|(digits, _)| digits);
        let escape = match digits {
            Some("") => Some(None),
            Some(digits) if (4..=6).contains(&digits.len()) => {
                u32::from_str_radix(digits, 16).ok().and_then(char::from_u32).map(Some)
            }
            Some(_) | None => None,
        };
        match escape {
            Some(c) => {
                key.extend(c);
                rest = &rest[at + 3 + digits.map_or(0, str::len)..];
            }
            // An underscore that begins no escape is part of the key.
            None => {
                key.push_str("_x");
                rest = &rest[at + 2..];
            }
        }
    }
    key.push_str(rest);
    Cow::Owned(key)
}

/// The JSON value that an element stands for, as far as it is known.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// Not known before the first child element. Without any it is a string.
    Open,
    Object,
    Array,
    Number,
    Boolean,
    Null,
}

struct Element {
    name: Str,
    shape: Shape,
    escaped: bool,
    text: String,
}

/// Writes the events of a document as the JSON that the document stands for. Refuses documents that stand for no JSON,
/// with the path of the element: other attributes, text beside elements, comments.
pub struct JsonWriter {
    serializer: LowLevelJsonSerializer,
    out: Vec<u8>,
    open: Vec<Element>,
    /// The outermost element is a member or an item, and not the root of a document.
    is_part: bool,
}

/// The JSON value that a document, element or text node of a JSON tree stands for. `None` for other nodes, and for
/// copies that were modified into something that is not JSON.
#[must_use]
pub fn to_json(node: &Node) -> Option<String> {
    let node = if node.kind() == NodeKind::Text { node.parent()? } else { node.clone() };
    if !node.tree.is_json_row(node.pre) || !matches!(node.kind(), NodeKind::Document | NodeKind::Element) {
        return None;
    }
    let is_root = match (node.parent(), node.name()) {
        (Some(parent), _) => parent.kind() == NodeKind::Document,
        // Of a copied root element without content, only the name shows the type.
        (None, Some(name)) => node.tree.len() == 1 && matches!(name.local.as_str(), "map" | "array"),
        (None, None) => true,
    };
    let mut writer = JsonWriter { is_part: !is_root, ..JsonWriter::default() };
    node.send(&mut writer).and_then(|()| writer.into_text()).ok()
}

impl Default for JsonWriter {
    fn default() -> Self {
        Self { serializer: LowLevelJsonSerializer::new(), out: Vec::new(), open: Vec::new(), is_part: false }
    }
}

impl JsonWriter {
    /// Returns the JSON. Error: the document is missing or incomplete.
    pub fn into_text(mut self) -> Result<String, SinkError> {
        let text = self.take_text();
        self.serializer.finish().map_err(|error| SinkError::Other(error.to_string()))?;
        text
    }

    /// Returns what was written since the last call, so that a long document is never in memory as a whole.
    pub fn take_text(&mut self) -> Result<String, SinkError> {
        String::from_utf8(std::mem::take(&mut self.out)).map_err(|error| SinkError::Other(error.to_string()))
    }

    fn write(&mut self, event: JsonEvent<'_>) -> Result<(), SinkError> {
        self.serializer.serialize_event(event, &mut self.out).map_err(|error| SinkError::Other(error.to_string()))
    }

    fn refuse(&self, reason: &str) -> SinkError {
        let path: String = self.open.iter().map(|element| format!("/{}", element.name)).collect();
        SinkError::Other(bounded(format!("{path} {reason}")))
    }

    /// Begins the object or array that the innermost element stands for.
    fn begin(&mut self, shape: Shape) -> Result<(), SinkError> {
        if let Some(element) = self.open.last_mut() {
            element.shape = shape;
        }
        self.write(if shape == Shape::Array { JsonEvent::StartArray } else { JsonEvent::StartObject })
    }

    /// Prepares for a child element of the innermost one.
    fn child(&mut self, name: &str) -> Result<(), SinkError> {
        let Some(parent) = self.open.last_mut() else { return Ok(()) };
        let text = std::mem::take(&mut parent.text);
        if !text.trim().is_empty() {
            return Err(self.refuse("mixes text with child elements"));
        }
        if parent.shape == Shape::Open {
            self.begin(if name == ITEM { Shape::Array } else { Shape::Object })?;
        }
        match (self.open.last().map(|parent| parent.shape), name == ITEM) {
            (Some(Shape::Object), false) => self.write(JsonEvent::ObjectKey(key_of(name))),
            (Some(Shape::Array), true) => Ok(()),
            (Some(Shape::Object), true) => Err(self.refuse("is an object but contains an array item (_)")),
            (Some(Shape::Array), false) => {
                Err(self.refuse(&format!("is an array but contains an object member ({name})")))
            }
            (Some(Shape::Open | Shape::Number | Shape::Boolean | Shape::Null) | None, _) => {
                Err(self.refuse("is a scalar value but contains elements"))
            }
        }
    }
}

impl EventSink for JsonWriter {
    fn start_document(&mut self) -> Result<(), SinkError> {
        Ok(())
    }

    fn end_document(&mut self) -> Result<(), SinkError> {
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        let is_root = self.open.is_empty() && !self.is_part;
        self.child(&name.local)?;
        let (shape, text) = (Shape::Open, String::new());
        self.open.push(Element { name: name.local.clone(), shape, escaped: false, text });
        match &*name.local {
            _ if !name.uri.is_empty() => Err(self.refuse("must not be in a namespace")),
            "map" if is_root => self.begin(Shape::Object),
            "array" if is_root => self.begin(Shape::Array),
            _ if is_root => Err(self.refuse("must be a map or an array")),
            _ => Ok(()),
        }
    }

    fn namespace(&mut self, _: &str, _: &str) -> Result<(), SinkError> {
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        let Some(element) = self.open.last_mut().filter(|_| name.uri.is_empty()) else {
            return Err(self.refuse(&format!("has an unexpected attribute {name}")));
        };
        match (&*name.local, value, element.shape) {
            ("type", "map", Shape::Open) => return self.begin(Shape::Object),
            ("type", "array", Shape::Open) => return self.begin(Shape::Array),
            ("type", "number", Shape::Open) => element.shape = Shape::Number,
            ("type", "boolean", Shape::Open) => element.shape = Shape::Boolean,
            ("type", "null", Shape::Open) => element.shape = Shape::Null,
            ("type", "string", Shape::Open) | ("type", "map", Shape::Object) | ("type", "array", Shape::Array) => {}
            (ESCAPED, "true" | "false", _) => element.escaped = value == "true",
            _ => return Err(self.refuse(&format!("has an unexpected attribute {name}={}", quoted(value)))),
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        let Some(element) = self.open.last_mut() else { return Ok(()) };
        let (shape, escaped) = (element.shape, element.escaped);
        let text = std::mem::take(&mut element.text);
        let single = |wrong: &str| format!("is not a valid JSON {wrong}: {}", quoted(&text));
        match shape {
            Shape::Object | Shape::Array if !text.trim().is_empty() => {
                return Err(self.refuse("mixes text with child elements"));
            }
            Shape::Object => self.write(JsonEvent::EndObject)?,
            Shape::Array => self.write(JsonEvent::EndArray)?,
            Shape::Open if escaped => {
                let plain = unescaped(&text).ok_or_else(|| self.refuse("contains an invalid escape sequence"))?;
                self.write(JsonEvent::String(plain.into()))?;
            }
            Shape::Open => self.write(JsonEvent::String(text.into()))?,
            Shape::Number => {
                let mut parts = SliceJsonParser::new(text.as_bytes());
                match (parts.next(), parts.next()) {
                    (Some(Ok(number @ JsonEvent::Number(_))), None) => self.write(number)?,
                    _ => return Err(self.refuse(&single("number"))),
                }
            }
            Shape::Boolean => match text.trim() {
                "true" => self.write(JsonEvent::Boolean(true))?,
                "false" => self.write(JsonEvent::Boolean(false))?,
                _ => return Err(self.refuse(&single("boolean"))),
            },
            Shape::Null if text.is_empty() => self.write(JsonEvent::Null)?,
            Shape::Null => return Err(self.refuse(&single("null"))),
        }
        self.open.pop();
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if let Some(element) = self.open.last_mut() {
            element.text.push_str(text);
        }
        Ok(())
    }

    fn comment(&mut self, _: &str) -> Result<(), SinkError> {
        Err(self.refuse("contains a comment, which JSON cannot represent"))
    }

    fn processing_instruction(&mut self, target: &str, _: &str) -> Result<(), SinkError> {
        Err(self.refuse(&format!("contains a processing instruction {target}, which JSON cannot represent")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serialize::xml::{XmlWriter, to_xml};
    use proptest::prelude::*;

    fn xml(json: &str) -> String {
        let mut writer = XmlWriter::default();
        parse_json_into(json.as_bytes(), &mut writer).unwrap();
        writer.into_text()
    }

    fn json(xml: &str) -> Result<String, String> {
        let tree = parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        let mut writer = JsonWriter::default();
        Node::root_of(&tree).send(&mut writer).map_err(|error| error.to_string())?;
        writer.into_text().map_err(|error| error.to_string())
    }

    #[test]
    fn json_becomes_elements_and_back() {
        for (text, expected) in [
            (
                r#"{"name":"Widget","price":29.990,"tags":["sale","new"],"inStock":true,"metadata":null}"#,
                "<map><name>Widget</name><price type=\"number\">29.990</price><tags><_>sale</_><_>new</_></tags>\
                 <inStock type=\"boolean\">true</inStock><metadata type=\"null\"/></map>",
            ),
            (
                r#"[{"price":1e3},[1,[]],{},""]"#,
                "<array><_><price type=\"number\">1e3</price></_><_><_ type=\"number\">1</_><_ type=\"array\"/></_><_ type=\"map\"/><_/></array>",
            ),
            (
                r#"{"a b":{"_":1,"":2,"x_x0020_":3,"1":4,"a:b":5},"a b":6}"#,
                "<map><a_x0020_b><_x005F_ type=\"number\">1</_x005F_><_x_ type=\"number\">2</_x_><x_x005F_x0020_ type=\"number\">3</x_x005F_x0020_><_x0031_ type=\"number\">4</_x0031_><a_x003A_b type=\"number\">5</a_x003A_b></a_x0020_b><a_x0020_b type=\"number\">6</a_x0020_b></map>",
            ),
            ("{}", "<map/>"),
            ("[]", "<array/>"),
            (
                r#"{"bell":"\u0007 \\ é","line":"a\nb"}"#,
                "<map><bell escaped=\"true\">\\u0007 \\\\ é</bell><line>a\nb</line></map>",
            ),
        ] {
            assert_eq!(xml(text), expected);
            assert_eq!(json(expected).unwrap(), text);
        }
    }

    #[test]
    fn white_space_byte_order_marks_and_utf_16_are_read() {
        let text = "\u{FEFF} {\r\n  \"a\" : [ 1 , 2 ]\r\n}\n";
        let expected = "<map><a><_ type=\"number\">1</_><_ type=\"number\">2</_></a></map>";
        assert_eq!(xml(text), expected);
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(to_xml(&Node::root_of(&parse_json(&wide, None).unwrap())), expected);
        assert!(is_json(text.as_bytes()) && is_json(&wide) && is_json(b"[1]"));
        assert!(!is_json(b"\xEF\xBB\xBF <a/>") && !is_json(b"") && !is_json(b"5"));
    }

    #[test]
    fn errors_have_their_place() {
        let wrong = |text: &str| parse_json(text.as_bytes(), None).unwrap_err().to_string();
        assert!(wrong("{\"a\": 1,\n \"é\": }").ends_with("(line 2, column 7)"), "{}", wrong("{\"a\": 1,\n \"é\": }"));
        assert!(wrong("{\"a\": 1").ends_with("(line 1, column 8)"), "{}", wrong("{\"a\": 1"));
        assert!(wrong("{\"a\": 1} x").contains("line 1, column 10"), "{}", wrong("{\"a\": 1} x"));
        assert!(wrong("{'a': 1}").contains("line 1, column 2"), "{}", wrong("{'a': 1}"));
        assert!(wrong("5").contains("an object or an array"));
        let deep = limits::XML_DEPTH_MAX + 1;
        assert!(wrong(&("[".repeat(deep) + &"]".repeat(deep))).contains("nested more than"));
        for bad in ["", "{\"a\"}", "[1,]", "[\"\\ud800\"]", "[\"\\x\"]", "[\"\\u00é0\"]", "[01]", "[NaN]", "{\"a\":1,}"]
        {
            assert!(parse_json(bad.as_bytes(), None).is_err(), "{bad}");
        }
    }

    #[test]
    fn what_other_programs_take_for_json_is_refused_with_what_to_write() {
        for (text, why) in [
            ("{\"a\": NaN}", "does not allow NaN"),
            ("[1, -Infinity]", "does not allow NaN or Infinity"),
            ("{\"a\": None, \"b\": 1}", "null, true and false must be lowercase"),
            ("{'a': 1}", "double quotes"),
            ("{\"a\": ‘x’}", "straight double quotes"),
            ("{\"a\": 1, // one\n \"b\": 2}", "does not allow comments"),
            ("{\"a\": 1 /* one */}", "does not allow comments"),
        ] {
            let error = parse_json(text.as_bytes(), None).unwrap_err();
            assert!(error.message.contains(why), "{text}: {error}");
        }
    }

    #[test]
    fn xml_that_is_no_json_is_refused_with_its_path() {
        for (text, reason) in [
            ("<order/>", "/order must be a map or an array"),
            ("<map><a>1<b/></a></map>", "/map/a mixes text with child elements"),
            ("<map><a><b/>1</a></map>", "/map/a mixes text with child elements"),
            ("<map><a><_/><b/></a></map>", "/map/a is an array but contains an object member (b)"),
            ("<map><_/></map>", "/map is an object but contains an array item (_)"),
            ("<map><a type=\"number\">x</a></map>", "/map/a is not a valid JSON number: \"x\""),
            ("<map><a type=\"number\">1 2</a></map>", "/map/a is not a valid JSON number: \"1 2\""),
            ("<map><a type=\"boolean\">1</a></map>", "/map/a is not a valid JSON boolean: \"1\""),
            ("<map><a type=\"null\">1</a></map>", "/map/a is not a valid JSON null: \"1\""),
            ("<map><a type=\"number\"><b/></a></map>", "/map/a is a scalar value but contains elements"),
            ("<map><a id=\"1\"/></map>", "/map/a has an unexpected attribute id=\"1\""),
            ("<map><a xmlns=\"u\"/></map>", "/map/a must not be in a namespace"),
            ("<map><!--c--></map>", "/map contains a comment, which JSON cannot represent"),
        ] {
            assert_eq!(json(text).unwrap_err(), reason, "{text}");
        }
        // Indented, and with types that are not necessary.
        assert_eq!(json("<map type=\"map\">\n <a type=\"string\">1</a>\n</map>").unwrap(), r#"{"a":"1"}"#);
    }

    /// Generates JSON texts without white space, as [`JsonWriter`] would write them.
    fn any_json() -> impl Strategy<Value = String> {
        let text = prop_oneof![any::<String>(), "[_x0-9a-f ]{0,12}", "[\\\\u0-9\u{0}-\u{1F}\u{FFFE}]{0,8}"];
        let quoted = text.prop_map(|text| {
            let mut out = json_event_parser::WriterJsonSerializer::new(Vec::new());
            out.serialize_event(JsonEvent::String(text.into())).unwrap();
            String::from_utf8(out.finish().unwrap()).unwrap()
        });
        let number = "-?(0|[1-9][0-9]{0,20})(\\.[0-9]{1,20})?([eE][-+]?[0-9]{1,3})?";
        let single = prop_oneof![quoted.clone(), number, "true|false|null"];
        let array = |items: Vec<String>| format!("[{}]", items.join(","));
        let object = |members: Vec<(String, String)>| {
            format!(
                "{{{}}}",
                members.into_iter().map(|(key, value)| format!("{key}:{value}")).collect::<Vec<_>>().join(",")
            )
        };
        let value = single.prop_recursive(4, 64, 6, move |value| {
            let members = prop::collection::vec((quoted.clone(), value.clone()), 0..6).prop_map(object);
            prop_oneof![prop::collection::vec(value, 0..6).prop_map(array), members]
        });
        prop::collection::vec(value, 0..4).prop_map(array)
    }

    proptest! {
        #[test]
        fn json_survives_a_round_trip(text in any_json()) {
            let tree = parse_json(text.as_bytes(), None).unwrap();
            let mut writer = JsonWriter::default();
            Node::root_of(&tree).send(&mut writer).unwrap();
            prop_assert_eq!(&writer.into_text().unwrap(), &text);
            // The same over XML text.
            prop_assert_eq!(json(&to_xml(&Node::root_of(&tree))).unwrap(), text);
        }
    }
}
