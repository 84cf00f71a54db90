//! Lines and columns in a file, and where a record was cut out of it.

use phoenixmldb_xdm::ParseError;

/// A place in a text. Lines end with LF, CR or CRLF.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Position {
    pub(crate) line: u64,
    /// In characters, from 1.
    pub(crate) column: u64,
    /// The number of bytes before it.
    pub(crate) offset: u64,
    follows_return: bool,
}

impl Position {
    pub(crate) const START: Self = Self::of_line(1);

    pub(crate) const fn of_line(line: u64) -> Self {
        Self { line, column: 1, offset: 0, follows_return: false }
    }

    /// Moves behind a text.
    pub(crate) fn advance(&mut self, text: &[u8]) {
        let mut last_line = text;
        for at in memchr::memchr2_iter(b'\n', b'\r', text) {
            let follows_return = at.checked_sub(1).map_or(self.follows_return, |before| text[before] == b'\r');
            self.line += u64::from(text[at] == b'\r' || !follows_return);
            (self.column, last_line) = (1, &text[at + 1..]);
        }
        self.column += last_line.iter().filter(|byte| !matches!(byte, 0x80..=0xBF)).count() as u64;
        self.offset += text.len() as u64;
        self.follows_return = text.last().map_or(self.follows_return, |last| *last == b'\r');
    }
}

/// Where the text of a record is in its file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    pub(crate) start: Position,
    /// What was added at the beginning to make it a document, such as an XML declaration.
    pub(crate) added_bytes: usize,
}

impl Origin {
    pub(crate) const fn at(start: Position) -> Self {
        Self { start, added_bytes: 0 }
    }

    /// Describes an error in the text of the record, with its position in the file.
    pub(crate) fn describe(&self, text: &[u8], error: &ParseError) -> String {
        let mut first = Position::START;
        first.advance(&text[..self.added_bytes.min(text.len())]);
        let (line, column) = match u64::from(error.line).saturating_sub(first.line) {
            0 => (self.start.line, self.start.column + u64::from(error.column).saturating_sub(first.column)),
            later => (self.start.line + later, u64::from(error.column)),
        };
        format!("{} (line {line}, column {column})", error.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_does_not_depend_on_how_its_text_is_divided() {
        let text = "a\r\n\rb\n\nçà".as_bytes();
        for cut in 0..=text.len() {
            let mut position = Position::START;
            position.advance(&text[..cut]);
            position.advance(&text[cut..]);
            assert_eq!((position.line, position.column, position.offset), (5, 3, 11), "{cut}");
        }
    }
}
