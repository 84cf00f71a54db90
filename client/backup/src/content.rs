//! A document that is read from an archive. Small content is in memory; large content is read on demand, as a stream.

use crate::document::Document;
use crate::files::Section;
use crate::long_line::Unescaped;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Seek};
use zstd::stream::read::Decoder;

/// The decompressed lines of a file of documents.
pub(crate) type Lines<R> = BufReader<Decoder<'static, BufReader<Section<R>>>>;

pub(crate) fn lines<R: Read + Seek>(file: Section<R>) -> io::Result<Lines<R>> {
    Ok(BufReader::new(Decoder::new(file)?))
}

/// The fields mean the same as in [`Document`].
#[derive(Debug)]
pub struct Entry<R> {
    pub name: DocumentName,
    pub version: u64,
    pub created_ms: u64,
    pub modified_ms: u64,
    pub metadata: BTreeMap<String, String>,
    pub content: Content<R>,
    pub(crate) deleted: bool,
}

impl<R: Read + Seek> Entry<R> {
    pub(crate) fn new(document: Document) -> Self {
        let Document { name, version, created_ms, modified_ms, metadata, content, deleted } = document;
        Self { name, version, created_ms, modified_ms, metadata, content: Content::Text(content), deleted }
    }

    /// Reads the whole document into memory, whatever its size.
    pub fn load(self) -> io::Result<Document> {
        let Self { name, version, created_ms, modified_ms, metadata, content, deleted } = self;
        Ok(Document { name, version, created_ms, modified_ms, metadata, content: content.into_text()?, deleted })
    }
}

/// XML or JSON, as a read returned it.
#[derive(Debug)]
pub enum Content<R> {
    Text(String),
    Large(LargeContent<R>),
}

/// Where the archive has content that was validated but not kept.
#[derive(Debug)]
pub struct LargeContent<R> {
    pub(crate) file: Section<R>,
    /// Where the content begins in the decompressed file.
    pub(crate) at: u64,
    pub(crate) bytes: u64,
    pub(crate) is_json: bool,
}

/// Whether content as a read returns it is JSON. Such content never begins with whitespace.
pub(crate) fn begins_json(content: &[u8]) -> bool {
    matches!(content.first(), Some(b'{' | b'['))
}

impl<R: Read + Seek> Content<R> {
    #[must_use]
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Text(text) => text.len() as u64,
            Self::Large(large) => large.bytes,
        }
    }

    #[must_use]
    pub fn is_json(&self) -> bool {
        match self {
            Self::Text(text) => begins_json(text.as_bytes()),
            Self::Large(large) => large.is_json,
        }
    }

    /// Reads the content from its beginning. Readers are independent of each other and of the archive's iterators.
    pub fn reader(&self) -> io::Result<ContentReader<'_, R>> {
        Ok(ContentReader(match self {
            Self::Text(text) => Source::Text(text.as_bytes()),
            Self::Large(large) => {
                let mut lines = lines(large.file.clone())?;
                io::copy(&mut lines.by_ref().take(large.at), &mut io::sink())?;
                Source::Large(Box::new(Unescaped::new(lines)))
            }
        }))
    }

    /// Reads the whole content into memory, whatever its size.
    pub fn into_text(self) -> io::Result<String> {
        if let Self::Text(text) = self {
            return Ok(text);
        }
        let mut text = String::with_capacity(usize::try_from(self.bytes()).unwrap_or_default());
        self.reader()?.read_to_string(&mut text)?;
        Ok(text)
    }
}

/// Returns the UTF-8 text of a [`Content`].
pub struct ContentReader<'a, R>(Source<'a, R>);

enum Source<'a, R> {
    Text(&'a [u8]),
    Large(Box<Unescaped<Lines<R>>>),
}

impl<R: Read + Seek> Read for ContentReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            Source::Text(text) => text.read(buffer),
            Source::Large(content) => content.read(buffer),
        }
    }
}
