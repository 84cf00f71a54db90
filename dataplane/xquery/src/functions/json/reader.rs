//! Reads JSON (RFC 7159) event by event, without recursion (F&O 3.1 §17.5).

use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::names::is_xml_char;
use std::fmt::Write as _;

/// An event of the reader.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event<'a> {
    StartObject,
    EndObject,
    StartArray,
    EndArray,
    /// The name of a member. Its value follows.
    Key(Text<'a>),
    String(Text<'a>),
    Number(&'a str),
    Boolean(bool),
    Null,
}

/// The text between the quotes of a string. Its escapes have been checked, but not replaced.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Text<'a>(&'a str);

/// A character that XML has, or a UTF-16 code unit that stands for none.
type Unit = std::result::Result<char, u16>;

/// The next part that the grammar allows.
#[derive(Clone, Copy, Debug)]
enum Expected {
    Value,
    /// The first member of an object or array, or its end.
    Member,
    /// A comma, or the end of the innermost object or array.
    Next,
}

/// Iterates over the events of a JSON text.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// For each open object or array whether it is an object.
    open: Vec<bool>,
    expected: Expected,
}

fn wrong(at: usize, reason: &str) -> Box<phoenixmldb_xdm::Error> {
    fail("FOJS0001", format!("JSON: {reason} at byte {at}"))
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let text = text.strip_prefix('\u{FEFF}').unwrap_or(text);
        Self { text, at: 0, open: Vec::new(), expected: Expected::Value }
    }

    /// The next event; `None` at the end of the text. Error: FOJS0001.
    pub(super) fn next(&mut self) -> Result<Option<Event<'a>>> {
        self.space();
        if self.open.is_empty() && matches!(self.expected, Expected::Value) && self.at == self.text.len() {
            return Err(fail("FOJS0001", "JSON: the input is empty"));
        }
        let is_object = self.open.last().copied();
        let end = if is_object == Some(true) { '}' } else { ']' };
        match (self.expected, is_object) {
            (Expected::Next, None) if self.at == self.text.len() => return Ok(None),
            (Expected::Next, None) => return Err(wrong(self.at, "more than one value")),
            (Expected::Next | Expected::Member, Some(is_object)) if self.eat(end) => {
                self.open.pop();
                self.expected = Expected::Next;
                return Ok(Some(if is_object { Event::EndObject } else { Event::EndArray }));
            }
            (Expected::Next, Some(_)) => {
                if !self.eat(',') {
                    return Err(wrong(self.at, "expected a comma or the end of the object or array"));
                }
                self.space();
            }
            // The value of a member, whose key has been read.
            (Expected::Value, Some(true)) => return self.value().map(Some),
            (Expected::Member | Expected::Value, _) => {}
        }
        if is_object == Some(true) { self.key().map(Some) } else { self.value().map(Some) }
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn space(&mut self) {
        self.at += self.rest().bytes().take_while(|b| matches!(b, b' ' | b'\t' | b'\n' | b'\r')).count();
    }

    fn eat(&mut self, token: char) -> bool {
        let found = self.rest().starts_with(token);
        self.at += if found { token.len_utf8() } else { 0 };
        found
    }

    fn key(&mut self) -> Result<Event<'a>> {
        if !self.eat('"') {
            return Err(wrong(self.at, "expected a quoted key"));
        }
        let key = self.string()?;
        self.space();
        if !self.eat(':') {
            return Err(wrong(self.at, "expected a colon"));
        }
        self.expected = Expected::Value;
        Ok(Event::Key(key))
    }

    /// Reads a value, or the beginning of an object or array.
    fn value(&mut self) -> Result<Event<'a>> {
        for (token, is_object, event) in [('{', true, Event::StartObject), ('[', false, Event::StartArray)] {
            if self.eat(token) {
                self.open.push(is_object);
                self.expected = Expected::Member;
                return Ok(event);
            }
        }
        self.expected = Expected::Next;
        if self.eat('"') {
            return Ok(Event::String(self.string()?));
        }
        for (word, event) in [("true", Event::Boolean(true)), ("false", Event::Boolean(false)), ("null", Event::Null)] {
            if self.rest().starts_with(word) {
                self.at += word.len();
                return Ok(event);
            }
        }
        Ok(Event::Number(self.number()?))
    }

    fn digits(&mut self) -> usize {
        let count = self.rest().bytes().take_while(u8::is_ascii_digit).count();
        self.at += count;
        count
    }

    fn number(&mut self) -> Result<&'a str> {
        let start = self.at;
        self.eat('-');
        let zero = self.rest().starts_with('0');
        let whole = self.digits();
        if whole == 0 || zero && whole > 1 {
            return Err(wrong(start, "expected a value"));
        }
        if self.eat('.') && self.digits() == 0 {
            return Err(wrong(self.at, "expected a digit"));
        }
        if self.eat('e') || self.eat('E') {
            if !self.eat('+') {
                self.eat('-');
            }
            if self.digits() == 0 {
                return Err(wrong(self.at, "expected a digit"));
            }
        }
        Ok(&self.text[start..self.at])
    }

    /// Reads a string behind its opening quote.
    fn string(&mut self) -> Result<Text<'a>> {
        let start = self.at;
        loop {
            let special = self.rest().find(|c| c < ' ' || matches!(c, '"' | '\\'));
            self.at += special.unwrap_or(self.rest().len());
            if self.eat('"') {
                return Ok(Text(&self.text[start..self.at - 1]));
            }
            if self.at == self.text.len() {
                return Err(wrong(self.at, "unterminated string"));
            }
            if !self.eat('\\') {
                return Err(wrong(self.at, "unescaped control character in a string"));
            }
            let escape = self.rest().chars().next().ok_or_else(|| wrong(self.at, "unterminated string"))?;
            if !r#""\/bfnrtu"#.contains(escape) {
                return Err(wrong(self.at, "invalid escape sequence"));
            }
            self.at += 1;
            if escape == 'u' {
                let digits = self.rest().get(..4).filter(|d| d.bytes().all(|b| b.is_ascii_hexdigit()));
                digits.ok_or_else(|| wrong(self.at, "\\u must be followed by four hexadecimal digits"))?;
                self.at += 4;
            }
        }
    }
}

/// The first unit of a text, and the rest. The escapes of the text are valid.
fn first_unit(text: &str) -> Option<(Unit, &str)> {
    let mut chars = text.chars();
    let mut unit = chars.next()?;
    if unit == '\\' {
        unit = match chars.next()? {
            'b' => '\u{8}',
            'f' => '\u{C}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let (digits, behind) = chars.as_str().split_at_checked(4)?;
                let code = u16::from_str_radix(digits, 16).ok()?;
                return Some((char::from_u32(code.into()).filter(|c| is_xml_char(*c)).ok_or(code), behind));
            }
            itself => itself,
        };
    }
    // All characters above U+FFFF are allowed in XML.
    let code = u16::try_from(u32::from(unit)).ok().filter(|_| !is_xml_char(unit));
    Some((code.map_or(Ok(unit), Err), chars.as_str()))
}

impl Text<'_> {
    /// The units of the text. Two escapes that form a surrogate pair give one character.
    pub(super) fn units(&self) -> impl Iterator<Item = Unit> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let (unit, behind) = first_unit(rest)?;
            rest = behind;
            if let Err(high @ 0xD800..=0xDBFF) = unit
                && let Some((Err(low), behind)) = first_unit(rest)
                && let Some(Ok(joined)) = char::decode_utf16([high, low]).next()
            {
                rest = behind;
                return Some(Ok(joined));
            }
            Some(unit)
        })
    }

    /// The text without escapes. `replace` decides about units that XML does not have.
    pub(super) fn plain(&self, replace: &mut dyn FnMut(u16) -> Result<String>) -> Result<String> {
        let mut text = String::with_capacity(self.0.len());
        for unit in self.units() {
            match unit {
                Ok(c) => text.push(c),
                Err(unit) => text.push_str(&replace(unit)?),
            }
        }
        Ok(text)
    }

    /// The text with escapes for all special characters, for the option `escape`.
    pub(super) fn with_escapes(&self) -> String {
        let mut text = String::with_capacity(self.0.len());
        for unit in self.units() {
            match unit {
                Ok('\\') => text.push_str("\\\\"),
                Ok('\n') => text.push_str("\\n"),
                Ok('\r') => text.push_str("\\r"),
                Ok('\t') => text.push_str("\\t"),
                Err(8) => text.push_str("\\b"),
                Err(0xC) => text.push_str("\\f"),
                Ok(c @ '\u{7F}'..='\u{9F}') => write!(text, "\\u{:04X}", u32::from(c)).expect("memory takes it"),
                Ok(c) => text.push(c),
                Err(unit) => write!(text, "\\u{unit:04X}").expect("memory takes it"),
            }
        }
        text
    }
}
