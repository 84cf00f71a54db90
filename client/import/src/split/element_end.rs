//! Where an XML element ends, even if it is not well-formed. Parsers give up at the first fault, so this reads only tags.

use crate::limits::{MISNESTED_LEVELS_MAX, OPEN_ELEMENTS_MAX, RECORD_NAMES_MAX};
use crate::position::Position;
use crate::scanner::Scanner;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::limits::XML_NAME_BYTES_MAX;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

/// What begins with `<`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Markup {
    StartTag,
    EmptyTag,
    EndTag,
    /// An XML declaration, with which another document begins.
    Declaration,
    /// A comment, a CDATA section, a processing instruction, or a `<` that begins nothing.
    Other,
    /// One of the first three without its end. The cursor is behind its opening delimiter.
    Unclosed,
    /// The same, but the text that it has enclosed cannot be read again.
    Endless,
}

/// Skips to the end of a comment, section or instruction. A comment in which another one begins was not closed.
fn skip_delimited(scanner: &mut Scanner<'_>, end: &[u8]) -> Markup {
    let content = scanner.offset();
    while scanner.find(|bytes| memchr::memchr2(end[0], b'<', bytes)).is_some() {
        if scanner.eat(end) {
            return Markup::Other;
        }
        if end == b"-->" && scanner.eat(b"<!--") {
            break;
        }
        scanner.advance();
    }
    if scanner.rewind(content) { Markup::Unclosed } else { Markup::Endless }
}

/// Skips the markup at the cursor, and puts the name of a tag into `name`. No tag contains `<`, so one ends there at the
/// latest.
pub(crate) fn markup(scanner: &mut Scanner<'_>, name: &mut Vec<u8>) -> Markup {
    scanner.advance();
    let is_end = match scanner.peek() {
        Some(b'!') if scanner.eat(b"!--") => return skip_delimited(scanner, b"-->"),
        Some(b'!') if scanner.eat(b"![CDATA[") => return skip_delimited(scanner, b"]]>"),
        Some(b'?') if scanner.eat(b"?xml ") => return Markup::Declaration,
        Some(b'?') => return skip_delimited(scanner, b"?>"),
        Some(b'/') => scanner.eat(b"/"),
        Some(b'A'..=b'Z' | b'a'..=b'z' | b'_' | b':' | 0x80..) => false,
        _ => return Markup::Other,
    };
    name.clear();
    while let Some(byte) = scanner.peek().filter(|byte| !matches!(byte, b'>' | b'/' | b'<') && *byte > b' ') {
        if name.len() <= XML_NAME_BYTES_MAX {
            name.push(byte);
        }
        scanner.advance();
    }
    let mut is_empty = false;
    while let Some(byte) = scanner.peek().filter(|byte| *byte != b'<') {
        scanner.advance();
        match byte {
            b'>' => break,
            b'"' | b'\'' if scanner.find(|bytes| memchr::memchr2(byte, b'<', bytes)) == Some(byte) => scanner.advance(),
            _ => {}
        }
        is_empty = byte == b'/';
    }
    match (is_end, is_empty) {
        (true, _) => Markup::EndTag,
        (false, true) => Markup::EmptyTag,
        (false, false) => Markup::StartTag,
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Ending {
    /// With its end tag. What it contains may still be malformed.
    Closed,
    /// It has no end tag, and the cursor is where the next record probably begins.
    Unclosed,
    /// Its end was not found.
    Open,
}

/// An element whose end tag is awaited.
struct Open {
    name_hash: u64,
    offset: u64,
}

/// Finds the ends of the elements of one file.
///
/// An element without an end tag seems to contain those after it. That shows at the end tag of an ancestor, at the end of
/// the file, or when it becomes too long. It then ends before the first tag within it that has the name of a record.
pub(crate) struct ElementEnds {
    record_names: Vec<Vec<u8>>,
    /// The offsets of later elements that have turned out to be unclosed too, so that the proof is not read again for each.
    unclosed: BTreeSet<u64>,
    /// Whether a record has been closed, and whether one of those had an element with the name of a record.
    has_closed: bool,
    is_recursive: bool,
    open: Vec<Open>,
    name: Vec<u8>,
    hasher: RandomState,
}

impl ElementEnds {
    pub(crate) fn new(expected_name: &str) -> Self {
        Self {
            record_names: vec![expected_name.into()],
            unclosed: BTreeSet::new(),
            has_closed: false,
            is_recursive: false,
            open: Vec::new(),
            name: Vec::new(),
            hasher: RandomState::new(),
        }
    }

    pub(crate) fn is_record_name(&self, name: &[u8]) -> bool {
        self.record_names.iter().any(|known| known == name)
    }

    /// Ends the element at `offset`, and remembers which of the elements that it has enclosed are unclosed too.
    fn cut(&mut self, scanner: &mut Scanner<'_>, offset: u64) -> Ending {
        self.unclosed.extend(self.open.iter().skip(1).map(|open| open.offset));
        if scanner.rewind(offset) { Ending::Unclosed } else { Ending::Open }
    }

    /// Skips the content and the end tag of the element that begins at `start`.
    pub(crate) fn skip(
        &mut self,
        scanner: &mut Scanner<'_>,
        name: &[u8],
        start: Position,
        ancestors: &[Vec<u8>],
        is_record: bool,
    ) -> Ending {
        if is_record && self.record_names.len() < RECORD_NAMES_MAX && !self.is_record_name(name) {
            self.record_names.push(name.to_vec());
        }
        while self.unclosed.first().is_some_and(|offset| *offset < start.offset) {
            self.unclosed.pop_first();
        }
        let is_unclosed = self.unclosed.first() == Some(&start.offset);
        // Length alone proves nothing where records may contain elements with their own names.
        let is_length_proof = is_record && self.has_closed && !self.is_recursive;
        self.open.clear();
        self.open.push(Open { name_hash: self.hasher.hash_one(name), offset: start.offset });
        let (mut restart, mut is_misnested): (Option<u64>, bool) = (None, false);
        while scanner.find(|bytes| memchr::memchr(b'<', bytes)).is_some() {
            let offset = scanner.offset();
            match markup(scanner, &mut self.name) {
                tag @ (Markup::StartTag | Markup::EmptyTag) => {
                    restart = restart.or_else(|| self.is_record_name(&self.name).then_some(offset));
                    let is_too_long = is_length_proof && offset - start.offset > DOCUMENT_BYTES_MAX as u64;
                    if let Some(restart) = restart.filter(|_| is_unclosed || is_too_long) {
                        return self.cut(scanner, restart);
                    }
                    if self.open.len() == OPEN_ELEMENTS_MAX {
                        return Ending::Open;
                    }
                    if tag == Markup::StartTag {
                        self.open.push(Open { name_hash: self.hasher.hash_one(&self.name[..]), offset });
                    }
                }
                Markup::EndTag => {
                    let name_hash = self.hasher.hash_one(&self.name[..]);
                    let mut innermost = self.open.iter().rev().take(MISNESTED_LEVELS_MAX);
                    let inner = innermost.position(|open| open.name_hash == name_hash);
                    is_misnested |= inner != Some(0);
                    match inner {
                        Some(inner) => self.open.truncate(self.open.len() - inner - 1),
                        None if self.name == name => self.open.clear(),
                        None if ancestors.contains(&self.name) => return self.cut(scanner, restart.unwrap_or(offset)),
                        None => {}
                    }
                    if self.open.is_empty() {
                        // The extra end tag of a later record can close one that lacks its own.
                        let is_aligned =
                            |offset: &u64| scanner.position_of(*offset).is_some_and(|at| at.column == start.column);
                        if let Some(restart) = restart.filter(|offset| is_misnested && is_aligned(offset)) {
                            return self.cut(scanner, restart);
                        }
                        self.has_closed |= is_record;
                        self.is_recursive |= is_record && restart.is_some() && !is_misnested;
                        return Ending::Closed;
                    }
                }
                Markup::Declaration if ancestors.is_empty() => return self.cut(scanner, restart.unwrap_or(offset)),
                Markup::Endless => return Ending::Open,
                Markup::Declaration | Markup::Other | Markup::Unclosed => {}
            }
        }
        restart.map_or(Ending::Open, |restart| self.cut(scanner, restart))
    }
}
