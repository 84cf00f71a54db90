//! A cursor in a text of any length. It keeps the current record in memory, so that a reader can go back after it has
//! found that a broken record ran into the following ones.

use crate::limits::{REREAD_BYTES_MIN, REREAD_FACTOR, SCANNED_BYTES_MAX};
use crate::position::{Origin, Position};
use crate::record::{Halt, Record};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use std::io::{BufRead, ErrorKind};

/// What stays in memory behind the cursor when a record has become too long, in bytes: a reader's short look ahead.
const LOOKBEHIND_BYTES: usize = 64 << 10;

pub(crate) struct Scanner<'a> {
    from: &'a mut dyn BufRead,
    buffer: Vec<u8>,
    /// The index of the first byte that is still needed, and its position.
    kept: usize,
    position: Position,
    /// The index of the cursor.
    at: usize,
    /// Where the current record begins.
    start: Position,
    reread_bytes: u64,
    has_ended: bool,
    /// The error that ended the input.
    failure: Option<String>,
}

pub(crate) fn too_long() -> String {
    format!("it is longer than {DOCUMENT_BYTES_MAX} bytes")
}

impl<'a> Scanner<'a> {
    /// `start` is the position of the text in its file.
    pub(crate) fn new(from: &'a mut dyn BufRead, start: Position) -> Self {
        let buffer = Vec::new();
        Self { from, buffer, kept: 0, position: start, at: 0, start, reread_bytes: 0, has_ended: false, failure: None }
    }

    fn release(&mut self, until: usize) {
        self.position.advance(&self.buffer[self.kept..until]);
        self.kept = until;
    }

    /// Reads what is available, and returns whether there was anything.
    #[cold]
    fn fill(&mut self) -> bool {
        if self.at - self.kept > SCANNED_BYTES_MAX {
            self.release(self.at - LOOKBEHIND_BYTES);
        }
        if self.kept > self.buffer.len() / 2 {
            self.buffer.drain(..self.kept);
            (self.at, self.kept) = (self.at - self.kept, 0);
        }
        while !self.has_ended {
            match self.from.fill_buf() {
                Ok([]) => self.has_ended = true,
                Ok(bytes) => {
                    let count = bytes.len();
                    self.buffer.extend_from_slice(bytes);
                    self.from.consume(count);
                    return true;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => (self.has_ended, self.failure) = (true, Some(error.to_string())),
            }
        }
        false
    }

    #[inline]
    pub(crate) fn peek(&mut self) -> Option<u8> {
        (self.at < self.buffer.len() || self.fill()).then(|| self.buffer[self.at])
    }

    /// Moves behind the byte that [`Self::peek`] has returned.
    #[inline]
    pub(crate) const fn advance(&mut self) {
        self.at += 1;
    }

    /// Moves behind `text` if that follows. Waits for no more input than it takes to tell.
    pub(crate) fn eat(&mut self, text: &[u8]) -> bool {
        while self.buffer.len() - self.at < text.len() && text.starts_with(&self.buffer[self.at..]) && self.fill() {}
        let follows = self.buffer[self.at..].starts_with(text);
        self.at += if follows { text.len() } else { 0 };
        follows
    }

    /// Moves to the first byte that `search` finds, and returns it. `None`: the cursor is at the end.
    #[inline]
    pub(crate) fn find(&mut self, search: impl Fn(&[u8]) -> Option<usize>) -> Option<u8> {
        loop {
            if let Some(found) = search(&self.buffer[self.at..]) {
                self.at += found;
                return Some(self.buffer[self.at]);
            }
            self.at = self.buffer.len();
            if !self.fill() {
                return None;
            }
        }
    }

    /// Moves to the first byte that is not skipped, and returns it.
    #[inline]
    pub(crate) fn skip(&mut self, is_skipped: impl Fn(u8) -> bool) -> Option<u8> {
        self.find(|bytes| bytes.iter().position(|byte| !is_skipped(*byte)))
    }

    /// Begins a record at the cursor.
    pub(crate) fn begin(&mut self) -> Position {
        self.release(self.at);
        self.start = self.position;
        self.start
    }

    /// The number of bytes before the cursor.
    pub(crate) const fn offset(&self) -> u64 {
        self.position.offset + (self.at - self.kept) as u64
    }

    /// Moves back to an offset in the current record. Fails if that part is no longer in memory, or if so much has been
    /// read again that the work would not be linear.
    pub(crate) fn rewind(&mut self, offset: u64) -> bool {
        let reread_bytes = self.reread_bytes + (self.offset() - offset);
        let Some(index) = offset.checked_sub(self.position.offset) else { return false };
        if reread_bytes > REREAD_BYTES_MIN as u64 + REREAD_FACTOR as u64 * self.offset() {
            return false;
        }
        (self.at, self.reread_bytes) = (self.kept + index as usize, reread_bytes);
        true
    }

    /// The position of an offset in the current record. `None`: that part is no longer in memory.
    pub(crate) fn position_of(&self, offset: u64) -> Option<Position> {
        let mut position = self.position;
        position.advance(&self.buffer[self.kept..][..offset.checked_sub(self.position.offset)? as usize]);
        Some(position)
    }

    /// The current record up to the cursor. `None`: it is too long to be a document.
    pub(crate) fn text(&self) -> Option<&[u8]> {
        let fits = self.offset() - self.start.offset <= DOCUMENT_BYTES_MAX as u64;
        fits.then(|| &self.buffer[self.kept..self.at])
    }

    pub(crate) fn record(&self) -> Record {
        Record { origin: Origin::at(self.start), text: self.text().map(<[u8]>::to_vec).ok_or_else(too_long) }
    }

    /// Rejects the text from the beginning of the record to the cursor, and says how far that goes.
    pub(crate) fn rejection(&self, why: &str) -> Record {
        let mut end = self.position;
        end.advance(self.buffer[self.kept..self.at].trim_ascii_end());
        let extent = match end.line > self.start.line {
            true => format!("lines {} to {} were not stored", self.start.line, end.line),
            false => format!("columns {} to {} were not stored", self.start.column, end.column.saturating_sub(1)),
        };
        Record { origin: Origin::at(self.start), text: Err(format!("{why}; {extent}")) }
    }

    /// Gives up at the beginning of the current record. An error of the input is the better reason.
    pub(crate) fn stop(&self, why: &str) -> Halt {
        Halt::Stopped(self.start, self.failure.as_deref().unwrap_or(why).to_owned())
    }

    /// Error: the input has ended because it could not be read.
    pub(crate) fn check(&self) -> Result<(), Halt> {
        self.failure.as_ref().map_or(Ok(()), |failure| Err(self.stop(failure)))
    }

    /// Reads to the end, and returns the length of the whole text. `None`: it cannot be read.
    pub(crate) fn length(mut self) -> Option<u64> {
        while self.peek().is_some() {
            self.at = self.buffer.len();
            self.begin();
        }
        self.failure.is_none().then(|| self.offset())
    }
}
