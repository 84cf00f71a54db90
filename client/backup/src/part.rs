//! Reads the lines of one file of documents. Nothing of it is used before its SHA-256 checksum has been verified.

use crate::content::{Content, Entry, LargeContent, Lines, begins_json, from_base64, lines};
use crate::error::BackupError;
use crate::files::Section;
use crate::limits::LINE_BYTES_MAX;
use crate::long_line::{CONTENT_BEGIN, Unescaped, find_content};
use crate::manifest::{MANIFEST, Part};
use crate::sha256_of;
use phoenixmldb_types::Metadata;
use std::io::{self, BufRead, Read, Seek, Take};

pub(crate) struct PartReader<R> {
    pub(crate) part: Part,
    file: Section<R>,
    /// Limited to one byte more than the manifest lists, so that a longer file is noticed but not read to its end.
    lines: Take<Lines<R>>,
    documents: u64,
}

impl<R: Read + Seek> PartReader<R> {
    pub(crate) fn open(part: Part, file: Section<R>) -> Result<Self, BackupError> {
        if sha256_of(file.clone())? != part.sha256 {
            return Err(BackupError::damaged(&part.file, format!("its SHA-256 checksum does not match {MANIFEST}")));
        }
        let lines = lines(file.clone())?.take(part.line_bytes + 1);
        Ok(Self { part, file, lines, documents: 0 })
    }

    /// How many decompressed bytes have been read.
    fn position(&self) -> u64 {
        self.part.line_bytes + 1 - self.lines.limit()
    }

    fn foreign(&self, why: String) -> BackupError {
        BackupError::foreign(&self.part.file, why)
    }

    fn invalid(&self, why: &str, error: io::Error) -> BackupError {
        BackupError::unless_unreadable(error, |error| self.foreign(format!("{why}: {error}")))
    }

    /// The next line. `None`: the file has ended where the manifest says.
    pub(crate) fn next_entry(&mut self) -> Result<Option<Entry<R>>, BackupError> {
        let begin = self.position();
        let mut line = Vec::new();
        let read = self.lines.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
        let read = read.map_err(|error| self.invalid("it cannot be decompressed", error))? as u64;
        if read == 0 && begin == self.part.line_bytes && self.documents == self.part.documents {
            return Ok(None);
        }
        let entry = if read == LINE_BYTES_MAX && !line.ends_with(b"\n") {
            self.long_entry(&line, begin)
        } else {
            serde_json::from_slice(&line).map_err(io::Error::from).and_then(Entry::new)
        };
        let entry = entry.map_err(|error| self.invalid("a line is not a valid document", error));
        let entry = match entry {
            Err(unreadable @ (BackupError::Io(_) | BackupError::Damaged { .. })) => return Err(unreadable),
            entry => entry,
        };
        self.documents += 1;
        if read == 0 || self.position() > self.part.line_bytes || self.documents > self.part.documents {
            return Err(self.foreign(format!("its line and byte counts do not match {MANIFEST}")));
        }
        let entry = entry?;
        if let Err(error) = Metadata::new(entry.metadata.clone()) {
            return Err(self.foreign(format!("document {}: {error}", entry.name)));
        }
        Ok(Some(entry))
    }

    /// Validates the rest of a line that begins with `head`, at position `begin`.
    fn long_entry(&mut self, head: &[u8], begin: u64) -> io::Result<Entry<R>> {
        let missing = || io::Error::other(format!("its content does not begin within {LINE_BYTES_MAX} bytes"));
        let fields_end = find_content(head).ok_or_else(missing)?;
        let entry = Entry::<R>::new(serde_json::from_slice(&[&head[..fields_end], b"}".as_slice()].concat())?)?;
        let (before, content) = head.split_at(fields_end + CONTENT_BEGIN.len());
        let is_binary = entry.media_type.is_some();
        let mut text = Unescaped::new(content.chain(&mut self.lines));
        let bytes = match is_binary {
            true => io::copy(&mut from_base64(&mut text), &mut io::sink())?,
            false => io::copy(&mut text, &mut io::sink())?,
        };
        let at = begin + before.len() as u64;
        let large = LargeContent { file: self.file.clone(), at, bytes, is_json: begins_json(content), is_binary };
        Ok(Entry { content: Content::Large(large), ..entry })
    }
}
