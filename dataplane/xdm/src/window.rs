//! The part of a text that is in memory while a document is parsed piece by piece.
//!
//! ```text
//!  parsed and dropped │ text: parsed │ at │ not yet parsed │ undecoded: the beginning of a character │ pieces to come
//! ```

use crate::charset::Charset;
use crate::cursor::{Cursor, ParseError};
use crate::input::{Detected, detect};

/// Most bytes of one character, in any encoding.
const CHAR_BYTES_MAX: usize = 4;

/// Most bytes of a word that an error message names, in any encoding.
const WORD_BYTES_MAX: usize = 64;

/// How much of a text is read at a time, and in all. All in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Sizes {
    pub(crate) first: usize,
    pub(crate) step: usize,
    /// Most text that a parser may need at once.
    pub(crate) window_max: usize,
    pub(crate) document_max: usize,
}

/// The message for a value that a parser would have to hold in memory as a whole.
pub(crate) fn too_long(bytes_max: usize) -> String {
    format!(
        "a single text node, comment or tag exceeds the limit of {bytes_max} bytes: split it across several elements"
    )
}

pub(crate) struct Window<'a> {
    pieces: &'a mut dyn FnMut() -> Option<Vec<u8>>,
    sizes: Sizes,
    undecoded: Vec<u8>,
    /// `None` until the first bytes are there.
    encoding: Option<Detected>,
    pub(crate) text: String,
    /// Bytes of `text` that have been parsed.
    pub(crate) at: usize,
    /// No more text will come.
    pub(crate) is_last: bool,
    /// Bytes of all pieces so far.
    pub(crate) read_bytes: usize,
    /// Of the text before `text`: its bytes, its line ends, and the characters behind the last one.
    pub(crate) dropped_bytes: usize,
    dropped_lines: u32,
    dropped_columns: u32,
}

impl<'a> Window<'a> {
    /// Reads the beginning of a text. Errors: those of its encoding.
    pub(crate) fn open(pieces: &'a mut dyn FnMut() -> Option<Vec<u8>>, sizes: Sizes) -> Result<Self, ParseError> {
        let mut window = Self {
            pieces,
            sizes,
            undecoded: Vec::new(),
            encoding: None,
            text: String::new(),
            at: 0,
            is_last: false,
            read_bytes: 0,
            dropped_bytes: 0,
            dropped_lines: 0,
            dropped_columns: 0,
        };
        window.read(sizes.first)?;
        Ok(window)
    }

    /// Drops what has been parsed, and reads more. Errors: an invalid byte; what is left is too long.
    pub(crate) fn read_more(&mut self) -> Result<(), ParseError> {
        let place = self.error_at(self.at, String::new());
        (self.dropped_lines, self.dropped_columns) = (place.line - 1, place.column - 1);
        self.dropped_bytes += self.at;
        self.text.drain(..self.at);
        self.at = 0;
        let (left, max) = (self.text.len(), self.sizes.window_max);
        if left > max {
            return Err(self.error_at(0, too_long(max)));
        }
        // The parser begins anew with what is left. Doubling it keeps the time linear.
        self.read(left.min(max - left).max(self.sizes.step))
    }

    /// Most text that a parser may need at once, in bytes.
    pub(crate) fn bytes_max(&self) -> usize {
        self.sizes.window_max
    }

    /// Whether so much text is waiting that the parser should take what it can instead of waiting for the next tag.
    pub(crate) fn has_long_rest(&self) -> bool {
        self.text.len() - self.at > self.sizes.first / 4
    }

    /// Reads a little further and drops nothing, so that an error can tell the word at which it is. A later error does not count.
    pub(crate) fn look_ahead(&mut self) {
        drop(self.read(WORD_BYTES_MAX));
    }

    fn read(&mut self, bytes: usize) -> Result<(), ParseError> {
        let until = self.undecoded.len() + bytes;
        while self.undecoded.len() < until && !self.is_last {
            match (self.pieces)() {
                Some(piece) => {
                    self.read_bytes += piece.len();
                    self.undecoded.extend_from_slice(&piece);
                }
                None => self.is_last = true,
            }
            let max = self.sizes.document_max;
            if self.read_bytes > max {
                return Err(ParseError::of_the_whole(format!("the document exceeds the limit of {max} bytes")));
            }
        }
        let encoding = match self.encoding.take() {
            Some(known) => known,
            None => self.first_encoding()?,
        };
        let decoded = self.decode(&encoding);
        self.encoding = Some(encoding);
        decoded
    }

    fn first_encoding(&mut self) -> Result<Detected, ParseError> {
        let encoding = detect(&self.undecoded)?;
        // The only encoding in which the meaning of a byte depends on bytes far before it.
        if encoding.charset == Charset::Other(encoding_rs::ISO_2022_JP) && !self.is_last {
            let message = "ISO-2022-JP is not supported for documents of this size: save it in UTF-8";
            return Err(ParseError::of_the_whole(message.to_owned()));
        }
        self.undecoded.drain(..encoding.skip);
        Ok(encoding)
    }

    /// Decodes all but an incomplete character at the end.
    fn decode(&mut self, encoding: &Detected) -> Result<(), ParseError> {
        let right = match encoding.charset.decode(&self.undecoded) {
            Ok(text) => {
                self.text.push_str(&text);
                self.undecoded.len()
            }
            Err(right) => {
                self.text.push_str(&encoding.charset.decode(&self.undecoded[..right]).unwrap_or_default());
                right
            }
        };
        self.undecoded = self.undecoded.split_off(right);
        match self.undecoded.first() {
            Some(byte) if self.is_last || self.undecoded.len() >= CHAR_BYTES_MAX => {
                let message = encoding.invalid(*byte, self.read_bytes - self.undecoded.len());
                Err(encoding.classify(self.error_at(self.text.len(), message)))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn error_at(&self, at: usize, message: String) -> ParseError {
        self.in_document(Cursor { text: &self.text, at }.error(message))
    }

    /// Turns the place of an error in `text` into its place in the document.
    pub(crate) fn in_document(&self, error: ParseError) -> ParseError {
        let column = if error.line == 1 { error.column.saturating_add(self.dropped_columns) } else { error.column };
        ParseError { line: error.line.saturating_add(self.dropped_lines), column, ..error }
    }
}
