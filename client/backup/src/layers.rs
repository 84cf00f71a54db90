//! Reads the documents of a container from all of its layers, in the order of their names. Nothing of a file is used
//! before its SHA-256 is found to be right.

use crate::document::Document;
use crate::error::BackupError;
use crate::manifest::{MANIFEST, Part};
use crate::sha256;
use phoenixmldb_types::{DocumentName, Metadata};
use std::io::{BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use zstd::stream::read::Decoder;

/// Where a file of documents is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    pub(crate) part: Part,
    /// Which archive has it: its place in the list of open archives.
    pub(crate) archive: usize,
    /// Where its content begins.
    pub(crate) at: u64,
}

/// The layers of a container, the oldest one first.
pub type Layers = Vec<Vec<Stored>>;

/// Reads a part of an archive that has to be there in full.
pub(crate) fn content<R: Read + Seek>(file: &mut R, name: &str, at: u64, size: u64) -> Result<Vec<u8>, BackupError> {
    file.seek(SeekFrom::Start(at))?;
    let mut bytes = Vec::new();
    file.take(size).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == size {
        return Ok(bytes);
    }
    Err(BackupError::CutShort(format!("{name} should have {size} bytes, but has {}", bytes.len())))
}

/// The documents of one container. The iterator ends after the first error.
pub struct Documents<'a, R> {
    archives: &'a mut [R],
    layers: Vec<Layer>,
    /// How many there have to be, if that is known.
    expected: Option<u64>,
    read: u64,
    is_over: bool,
}

struct Layer {
    files: std::vec::IntoIter<Stored>,
    open: Option<OpenFile>,
    next: Option<Document>,
    last: Option<DocumentName>,
}

struct OpenFile {
    part: Part,
    lines: BufReader<Decoder<'static, Cursor<Vec<u8>>>>,
    bytes_left: u64,
    documents_left: u64,
}

impl OpenFile {
    fn new<R: Read + Seek>(archives: &mut [R], file: Stored) -> Result<Self, BackupError> {
        let Stored { part, archive, at } = file;
        let bytes = content(&mut archives[archive], &part.file, at, part.bytes)?;
        if sha256(&bytes) != part.sha256 {
            return Err(BackupError::damaged(&part.file, format!("its SHA-256 checksum does not match {MANIFEST}")));
        }
        let lines = BufReader::new(Decoder::with_buffer(Cursor::new(bytes))?);
        Ok(Self { bytes_left: part.line_bytes, documents_left: part.documents, part, lines })
    }

    /// The next line. `None`: the file has ended where the manifest says.
    fn next(&mut self) -> Result<Option<Document>, BackupError> {
        let strange = |why: String| BackupError::foreign(&self.part.file, why);
        let mut line = Vec::new();
        // One byte more than there may be: a file that goes on is noticed, and not read to its end.
        let read = (&mut self.lines).take(self.bytes_left + 1).read_until(b'\n', &mut line);
        let read = read.map_err(|error| strange(format!("it cannot be decompressed: {error}")))? as u64;
        if read == 0 && (self.bytes_left, self.documents_left) == (0, 0) {
            return Ok(None);
        }
        let (Some(bytes_left), Some(documents_left)) =
            (self.bytes_left.checked_sub(read), self.documents_left.checked_sub(1).filter(|_| read > 0))
        else {
            return Err(strange(format!("its line and byte counts do not match {MANIFEST}")));
        };
        let document: Document = serde_json::from_slice(&line)
            .map_err(|error| strange(format!("a line is not a valid document: {error}")))?;
        if let Err(error) = Metadata::new(document.metadata.clone()) {
            return Err(strange(format!("document {}: {error}", document.name)));
        }
        (self.bytes_left, self.documents_left) = (bytes_left, documents_left);
        Ok(Some(document))
    }
}

impl Layer {
    /// Makes `next` the next document of the layer, unless it is set, or the layer is over.
    fn fill<R: Read + Seek>(&mut self, archives: &mut [R]) -> Result<(), BackupError> {
        while self.next.is_none() {
            let Some(open) = &mut self.open else {
                let Some(file) = self.files.next() else { return Ok(()) };
                self.open = Some(OpenFile::new(archives, file)?);
                continue;
            };
            let Some(document) = open.next()? else {
                self.open = None;
                continue;
            };
            if self.last.as_ref().is_some_and(|last| *last >= document.name) {
                let why = format!("document {} is duplicated or out of order", document.name);
                return Err(BackupError::foreign(&open.part.file, why));
            }
            self.last = Some(document.name.clone());
            self.next = Some(document);
        }
        Ok(())
    }
}

impl<'a, R: Read + Seek> Documents<'a, R> {
    pub(crate) fn new(archives: &'a mut [R], layers: Layers, expected: Option<u64>) -> Self {
        let layer = |files: Vec<Stored>| Layer { files: files.into_iter(), open: None, next: None, last: None };
        Self { archives, layers: layers.into_iter().map(layer).collect(), expected, read: 0, is_over: false }
    }

    fn read(&mut self) -> Result<Option<Document>, BackupError> {
        loop {
            for layer in &mut self.layers {
                layer.fill(self.archives)?;
            }
            let waiting = self.layers.iter().filter_map(|layer| layer.next.as_ref());
            let Some(name) = waiting.map(|document| &document.name).min().cloned() else { break };
            // All layers go past the name, and the last one of them has what holds.
            let same = self.layers.iter_mut().filter_map(|layer| layer.next.take_if(|next| next.name == name));
            if let Some(document) = same.last().filter(|document| !document.deleted) {
                self.read += 1;
                return Ok(Some(document));
            }
        }
        match self.expected.filter(|expected| *expected != self.read) {
            Some(expected) => {
                let why = format!("a container has a document count of {}, expected {expected}", self.read);
                Err(BackupError::foreign(MANIFEST, why))
            }
            None => Ok(None),
        }
    }
}

impl<R: Read + Seek> Iterator for Documents<'_, R> {
    type Item = Result<Document, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let read = self.read().transpose();
        self.is_over = !matches!(read, Some(Ok(_)));
        read
    }
}
