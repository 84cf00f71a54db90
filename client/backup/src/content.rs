//! A document that is read from an archive. Small content is in memory; large content is read on demand, as a stream.

use crate::document::Document;
use crate::files::Section;
use crate::long_line::Unescaped;
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, STANDARD};
use base64::read::DecoderReader;
use phoenixmldb_types::{DocumentName, MediaType};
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
    pub replaced_by: u64,
    pub expired: bool,
    pub author: Option<crate::document::Author>,
    pub metadata: BTreeMap<String, String>,
    pub media_type: Option<String>,
    pub content: Content<R>,
    pub(crate) deleted: bool,
}

impl<R: Read + Seek> Entry<R> {
    /// Error: the media type or the Base64 of a binary document is not valid.
    pub(crate) fn new(document: Document) -> io::Result<Self> {
        let Document {
            name,
            version,
            created_ms,
            modified_ms,
            replaced_by,
            expired,
            author,
            metadata,
            media_type,
            content,
            deleted,
        } = document;
        let content = match &media_type {
            Some(media_type) => {
                MediaType::parse(media_type).map_err(io::Error::other)?;
                Content::Binary(STANDARD.decode(content).map_err(|error| io::Error::other(error.to_string()))?)
            }
            None => Content::Text(content),
        };
        Ok(Self {
            name,
            version,
            created_ms,
            modified_ms,
            replaced_by,
            expired,
            author,
            metadata,
            media_type,
            content,
            deleted,
        })
    }

    /// Reads the whole document into memory, whatever its size.
    pub fn load(self) -> io::Result<Document> {
        let Self {
            name,
            version,
            created_ms,
            modified_ms,
            replaced_by,
            expired,
            author,
            metadata,
            media_type,
            content,
            deleted,
        } = self;
        let head = Document {
            name,
            version,
            created_ms,
            modified_ms,
            replaced_by,
            expired,
            author,
            metadata,
            media_type,
            content: String::new(),
            deleted,
        };
        head.with_content(content.into_bytes()?).ok_or_else(|| io::Error::other("the content is not valid UTF-8"))
    }
}

/// The content of a document, as a read returned it.
#[derive(Debug)]
pub enum Content<R> {
    Text(String),
    Binary(Vec<u8>),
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
    pub(crate) is_binary: bool,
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
            Self::Binary(bytes) => bytes.len() as u64,
            Self::Large(large) => large.bytes,
        }
    }

    #[must_use]
    pub fn is_json(&self) -> bool {
        match self {
            Self::Text(text) => begins_json(text.as_bytes()),
            Self::Binary(_) => false,
            Self::Large(large) => large.is_json,
        }
    }

    /// Reads the content from its beginning. Readers are independent of each other and of the archive's iterators.
    pub fn reader(&self) -> io::Result<ContentReader<'_, R>> {
        Ok(ContentReader(match self {
            Self::Text(text) => Source::InMemory(text.as_bytes()),
            Self::Binary(bytes) => Source::InMemory(bytes),
            Self::Large(large) => {
                let mut lines = lines(large.file.clone())?;
                io::copy(&mut lines.by_ref().take(large.at), &mut io::sink())?;
                let text = Unescaped::new(lines);
                if large.is_binary {
                    Source::LargeBinary(Box::new(from_base64(text)))
                } else {
                    Source::Large(Box::new(text))
                }
            }
        }))
    }

    /// Reads the whole content into memory, whatever its size.
    pub fn into_bytes(self) -> io::Result<Vec<u8>> {
        match self {
            Self::Text(text) => Ok(text.into_bytes()),
            Self::Binary(bytes) => Ok(bytes),
            large @ Self::Large(_) => {
                let mut bytes = Vec::with_capacity(usize::try_from(large.bytes()).unwrap_or_default());
                large.reader()?.read_to_end(&mut bytes)?;
                Ok(bytes)
            }
        }
    }
}

/// Decodes the content of a binary document.
pub(crate) fn from_base64<T: Read>(text: T) -> DecoderReader<'static, GeneralPurpose, T> {
    static ENGINE: GeneralPurpose = STANDARD;
    DecoderReader::new(text, &ENGINE)
}

/// Returns the bytes of a [`Content`].
pub struct ContentReader<'a, R: Read + Seek>(Source<'a, R>);

enum Source<'a, R: Read + Seek> {
    InMemory(&'a [u8]),
    Large(Box<Unescaped<Lines<R>>>),
    LargeBinary(Box<DecoderReader<'static, GeneralPurpose, Unescaped<Lines<R>>>>),
}

impl<R: Read + Seek> Read for ContentReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.0 {
            Source::InMemory(bytes) => bytes.read(buffer),
            Source::LargeBinary(content) => content.read(buffer),
            Source::Large(content) => content.read(buffer),
        }
    }
}
