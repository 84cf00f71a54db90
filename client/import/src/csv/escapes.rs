//! The text format of database dumps, such as PostgreSQL's `COPY`: nothing is quoted, `\N` is null, and a backslash
//! escapes tabs, line ends and itself.

use crate::csv::options::Escapes;

pub(super) const NULL: &[u8] = b"\\N";

/// The line with which `psql` ends the data.
pub(super) const END: &[u8] = b"\\.";

pub(super) const AMBIGUOUS: &str = "a backslash may be an escape, as in a dump of PostgreSQL, or an ordinary character; \
    add --escapes backslash or --escapes none";

/// The character that a backslash and this one stand for in what databases write.
const fn escaped(letter: u8) -> Option<u8> {
    match letter {
        b'\\' => Some(b'\\'),
        b'n' => Some(b'\n'),
        b'r' => Some(b'\r'),
        b't' => Some(b'\t'),
        b'b' => Some(0x08),
        b'f' => Some(0x0C),
        b'v' => Some(0x0B),
        b'0' => Some(0),
        _ => None,
    }
}

/// What the backslashes of tab-separated text show.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Evidence {
    pub(super) has_null: bool,
    has_escape: bool,
    /// Some backslash begins no escape.
    has_literal: bool,
}

impl Evidence {
    pub(super) fn add(&mut self, cell: &[u8]) {
        self.has_null |= cell == NULL;
        let mut rest = if cell == NULL || cell == END { &[][..] } else { cell };
        while let Some(at) = memchr::memchr(b'\\', rest) {
            let is_escape = rest.get(at + 1).copied().and_then(escaped).is_some();
            self.has_escape |= is_escape;
            self.has_literal |= !is_escape;
            rest = rest.get(at + 2..).unwrap_or_default();
        }
    }

    /// `None` while nothing depends on it. Error: both readings are possible, as for `C:\temp`.
    pub(super) const fn escapes(self) -> Result<Option<Escapes>, &'static str> {
        match self {
            Self { has_literal: true, .. } => Ok(Some(Escapes::None)),
            Self { has_null: true, .. } => Ok(Some(Escapes::Backslash)),
            Self { has_escape: true, .. } => Err(AMBIGUOUS),
            Self { .. } => Ok(None),
        }
    }
}

/// A cell without its escapes. Any other character stands for itself behind a backslash.
pub(super) fn unescaped(cell: &[u8]) -> Vec<u8> {
    let (mut bytes, mut text) = (cell.iter().copied(), Vec::with_capacity(cell.len()));
    while let Some(byte) = bytes.next() {
        let next = (byte == b'\\').then(|| bytes.next()).flatten();
        text.push(next.map_or(byte, |next| escaped(next).unwrap_or(next)));
    }
    text
}
