//! Reads a text from its beginning: names, quoted values, references, comments. Shared by documents and document types.

use crate::error::bounded;
use crate::limits;
use crate::names::{is_name_char, is_name_start, is_xml_char};
use std::borrow::Cow;

/// The reason why a text is not a well-formed document, with the place of the error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message} (line {line}, column {column})")]
pub struct ParseError {
    /// What is wrong, in words.
    pub message: String,
    /// Line of the error, from 1.
    pub line: u32,
    /// Column of the error in characters, from 1.
    pub column: u32,
    /// Whether something is not declared that a part of the document type may declare which is not read. The document
    /// may then be well-formed, but cannot be understood by itself.
    pub needs_other_files: bool,
    /// Whether the text is neither XML nor JSON: it is empty, or begins with something else.
    pub is_no_document: bool,
}

/// Most characters of a text that an error shows to say what it is.
const BEGINNING_CHARS_MAX: usize = 20;

/// A position in a text.
pub(crate) struct Cursor<'a> {
    pub(crate) text: &'a str,
    pub(crate) at: usize,
}

impl ParseError {
    /// The error of a text that cannot be XML; `None` if it begins so.
    pub(crate) fn of_no_document(text: &str) -> Option<Self> {
        let message = match text.trim_ascii() {
            _ if text.is_empty() => "the input is empty".to_owned(),
            "" => "the input contains only whitespace".to_owned(),
            begun if begun.starts_with('<') => return None,
            begun => {
                let first: String =
                    begun.lines().next().unwrap_or_default().chars().take(BEGINNING_CHARS_MAX).collect();
                format!("the input begins with {first:?}")
            }
        };
        Some(Self { is_no_document: true, ..Self::of_the_whole(message) })
    }

    /// An error of the document as a whole.
    pub(crate) fn of_the_whole(message: String) -> Self {
        Self { message, line: 1, column: 1, needs_other_files: false, is_no_document: false }
    }
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    pub(crate) fn error(&self, message: impl Into<String>) -> ParseError {
        let before = &self.text[..self.at];
        let line_start = before.rfind('\n').map_or(0, |at| at + 1);
        let count = |n: usize| u32::try_from(n + 1).unwrap_or(u32::MAX);
        let line = memchr::memchr_iter(b'\n', before.as_bytes()).count();
        let message = bounded(message.into());
        let column = count(before[line_start..].chars().count());
        ParseError { message, line: count(line), column, needs_other_files: false, is_no_document: false }
    }

    pub(crate) fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    pub(crate) fn at_end(&self) -> bool {
        self.at == self.text.len()
    }

    pub(crate) fn advance(&mut self, bytes: usize) {
        self.at += bytes;
    }

    pub(crate) fn next_char(&mut self) -> Option<char> {
        let c = self.rest().chars().next()?;
        self.at += c.len_utf8();
        Some(c)
    }

    pub(crate) fn eat(&mut self, token: &str) -> bool {
        let found = self.rest().starts_with(token);
        if found {
            self.at += token.len();
        }
        found
    }

    pub(crate) fn require(&mut self, token: &str) -> Result<(), ParseError> {
        if self.eat(token) { Ok(()) } else { Err(self.error(format!("expected {token:?}"))) }
    }

    /// Skips white space. Returns whether there was any.
    pub(crate) fn skip_space(&mut self) -> bool {
        let space = self.rest().bytes().take_while(|b| matches!(b, b' ' | b'\t' | b'\r' | b'\n')).count();
        self.at += space;
        space > 0
    }

    pub(crate) fn require_space(&mut self) -> Result<(), ParseError> {
        if self.skip_space() { Ok(()) } else { Err(self.error("expected whitespace")) }
    }

    /// Reads the text up to a token and skips the token.
    pub(crate) fn until(&mut self, token: &str) -> Result<&'a str, ParseError> {
        let rest = self.rest();
        let Some(at) = memchr::memmem::find(rest.as_bytes(), token.as_bytes()) else {
            return Err(self.error(format!("{token:?} is missing")));
        };
        self.at += at + token.len();
        Ok(&rest[..at])
    }

    pub(crate) fn quoted(&mut self) -> Result<&'a str, ParseError> {
        match self.rest().as_bytes().first() {
            Some(b'"') => {
                self.at += 1;
                self.until("\"")
            }
            Some(b'\'') => {
                self.at += 1;
                self.until("'")
            }
            _ => Err(self.error("expected a quoted value")),
        }
    }

    /// Reads a name, which may contain colons.
    pub(crate) fn name(&mut self) -> Result<&'a str, ParseError> {
        let rest = self.rest();
        let ascii = |b: &u8| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'-' | b'.' | b':');
        let mut end = rest.bytes().take_while(|b| ascii(b)).count();
        if rest[end..].chars().next().is_some_and(|c| !c.is_ascii()) {
            end = rest.find(|c| !(c == ':' || is_name_char(c))).unwrap_or(rest.len());
        }
        let name = &rest[..end];
        if !name.chars().next().is_some_and(|c| c == ':' || is_name_start(c)) {
            return Err(self.error("expected a name"));
        }
        if end > limits::XML_NAME_BYTES_MAX {
            return Err(self.error(format!("a name is longer than {} bytes", limits::XML_NAME_BYTES_MAX)));
        }
        self.at += end;
        Ok(name)
    }

    /// Reads a name without colons.
    pub(crate) fn ncname(&mut self, what: &str) -> Result<&'a str, ParseError> {
        let name = self.name()?;
        if name.contains(':') { Err(self.error(format!("{what} must not contain a colon"))) } else { Ok(name) }
    }

    /// Reads an entity reference behind its `&`, with the semicolon. Returns the name of the entity.
    pub(crate) fn entity_name(&mut self) -> Result<&'a str, ParseError> {
        let start = self.at;
        match self.name() {
            Ok(name) if self.eat(";") => Ok(name),
            _ => {
                self.at = start;
                Err(self
                    .error("\"&\" must begin a reference that ends with \";\": write a literal ampersand as \"&amp;\""))
            }
        }
    }

    /// Reads a character reference behind its `&#`, with the semicolon.
    pub(crate) fn character_reference(&mut self) -> Result<char, ParseError> {
        let rest = self.rest();
        let body = &rest[..rest.bytes().take_while(u8::is_ascii_alphanumeric).count()];
        if !rest[body.len()..].starts_with(';') {
            return Err(self.error(
                "\"&#\" must begin a character reference that ends with \";\", such as \"&#233;\": write a literal \
                 ampersand as \"&amp;\"",
            ));
        }
        self.at += body.len() + 1;
        let number = match body.strip_prefix('x') {
            Some(hex) if hex.bytes().all(|b| b.is_ascii_hexdigit()) => u32::from_str_radix(hex, 16).ok(),
            None if body.bytes().all(|b| b.is_ascii_digit()) => body.parse().ok(),
            _ => None,
        };
        let c = number.and_then(char::from_u32).filter(|&c| is_xml_char(c));
        c.ok_or_else(|| self.error(format!("&#{body}; is not a valid XML character")))
    }

    /// Reads a comment behind its `<!--`.
    pub(crate) fn comment(&mut self) -> Result<&'a str, ParseError> {
        let text = self.until("--")?;
        if !self.eat(">") {
            return Err(self.error("\"--\" is not allowed in a comment"));
        }
        self.check_chars(text)?;
        Ok(text)
    }

    /// Reads a processing instruction behind its `<?`. Returns target and data.
    pub(crate) fn processing_instruction(&mut self) -> Result<(&'a str, &'a str), ParseError> {
        let target = self.ncname("a processing instruction target")?;
        if target.eq_ignore_ascii_case("xml") {
            return Err(self.error("an XML declaration is allowed only at the start of the document"));
        }
        if self.eat("?>") {
            return Ok((target, ""));
        }
        self.require_space()?;
        let data = self.until("?>")?;
        self.check_chars(data)?;
        Ok((target, data))
    }

    /// Checks that a text contains only XML characters.
    pub(crate) fn check_chars(&self, text: &str) -> Result<(), ParseError> {
        let suspicious = |b: u8| (b < 0x20 && !matches!(b, b'\t' | b'\n' | b'\r')) || b == 0xEF;
        if !text.bytes().any(suspicious) {
            return Ok(());
        }
        match text.chars().find(|&c| !is_xml_char(c)) {
            None => Ok(()),
            Some(c) => Err(self.error(format!("U+{:04X} is not a valid XML character", u32::from(c)))),
        }
    }
}

/// Normalises line ends (XML 1.0 §2.11): `\r\n` and `\r` become `\n`.
pub(crate) fn line_ends(text: &str) -> Cow<'_, str> {
    if memchr::memchr(b'\r', text.as_bytes()).is_none() {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n"))
    }
}

/// The character of an entity that needs no declaration (XML 1.0 §4.6).
pub(crate) fn predefined(name: &str) -> Option<char> {
    Some(match name {
        "lt" => '<',
        "gt" => '>',
        "amp" => '&',
        "apos" => '\'',
        "quot" => '"',
        _ => return None,
    })
}
