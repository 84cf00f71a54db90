//! Writes an archive from its beginning to its end, also to a pipe.
//!
//! A tar header states the size of its file, so each file of documents is assembled first: in memory, or in a temporary
//! file if it holds a large document.

use crate::document::Document;
use crate::error::BackupError;
use crate::files::Scratch;
use crate::limits::PART_BYTES;
use crate::long_line::{CONTENT_BEGIN, CONTENT_END};
use crate::manifest::{
    Configuration, Container, FORMAT, FORMAT_WITHOUT_BINARY, FORMAT_WITHOUT_HISTORY, FORMAT_WITHOUT_LABELS,
    FORMAT_WITHOUT_VOLUMES, MANIFEST, MANIFEST_SUM, Manifest, PART, Part, Since, Source,
};
use crate::secrets::Secrets;
use crate::volume::Volume;
use crate::{sha256, sha256_of};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use phoenixmldb_types::{DocumentName, HashRange};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use zstd::stream::write::Encoder;

/// How hard documents are compressed: the level at which `zstd` is still faster than a cluster can be read.
const LEVEL: i32 = 3;

/// Writes layers of containers one after the other, each with its documents in the order of their names.
pub struct Writer<W: Write> {
    tar: tar::Builder<W>,
    /// The time of the files, in seconds since 1970.
    time_s: u64,
    scratch_folder: PathBuf,
    files: usize,
    /// The layers of each container, and those of its history.
    containers: Vec<(Owner, Vec<Vec<Part>>)>,
    /// The layer that is being written: its place in `containers`, and its last line.
    layer: Option<(usize, Option<(DocumentName, u64)>)>,
    /// The file of documents that is being filled.
    open: Option<OpenFile>,
    configuration: Option<Configuration>,
    secrets: Option<Secrets>,
    has_binary: bool,
    volumes: Vec<Volume>,
    range: Option<HashRange>,
}

/// What a layer belongs to, by the number of its container.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Documents(u64),
    History(u64),
}

struct OpenFile {
    encoder: Encoder<'static, Scratch>,
    line_bytes: u64,
    documents: u64,
}

impl OpenFile {
    fn new(scratch_folder: &Path) -> io::Result<Self> {
        Ok(Self { encoder: Encoder::new(Scratch::new(scratch_folder), LEVEL)?, line_bytes: 0, documents: 0 })
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.line_bytes += bytes.len() as u64;
        self.encoder.write_all(bytes)
    }

    fn end_line(&mut self) -> io::Result<()> {
        self.documents += 1;
        self.append(b"\n")
    }
}

/// A document whose content arrives in chunks. If it is dropped before [`Self::finish`], the archive has nothing of it.
pub struct StreamedDocument<'a, W: Write> {
    writer: &'a mut Writer<W>,
    name: DocumentName,
    version: u64,
    file: OpenFile,
    /// Bytes of a binary document that do not fill a group of Base64 yet.
    unencoded: Vec<u8>,
}

impl<W: Write> StreamedDocument<'_, W> {
    /// Appends to the content.
    pub fn append(&mut self, text: &str) -> Result<(), BackupError> {
        let quoted = serde_json::to_vec(text).map_err(io::Error::from)?;
        Ok(self.file.append(&quoted[1..quoted.len() - 1])?)
    }

    /// Appends to the content of a binary document.
    pub fn append_binary(&mut self, bytes: &[u8]) -> Result<(), BackupError> {
        self.unencoded.extend_from_slice(bytes);
        let rest = self.unencoded.split_off(self.unencoded.len() / 3 * 3);
        let groups = std::mem::replace(&mut self.unencoded, rest);
        Ok(self.file.append(STANDARD.encode(groups).as_bytes())?)
    }

    /// Adds the document to the layer. Errors: as for [`Writer::add`].
    pub fn finish(self) -> Result<(), BackupError> {
        let Self { writer, name, version, mut file, unencoded } = self;
        writer.advance_to(&name, version)?;
        file.append(STANDARD.encode(unencoded).as_bytes())?;
        file.append(CONTENT_END)?;
        file.end_line()?;
        writer.open = Some(file);
        writer.end_file()
    }
}

impl<W: Write> Writer<W> {
    pub fn new(out: W, time_s: u64) -> Self {
        Self {
            tar: tar::Builder::new(out),
            time_s,
            scratch_folder: std::env::temp_dir(),
            files: 0,
            containers: Vec::new(),
            layer: None,
            open: None,
            configuration: None,
            secrets: None,
            has_binary: false,
            volumes: Vec::new(),
            range: None,
        }
    }

    /// Puts temporary files into this directory instead of the system's.
    #[must_use]
    pub fn with_scratch_folder(self, folder: &Path) -> Self {
        Self { scratch_folder: folder.to_owned(), ..self }
    }

    /// The archive only lists these volumes, which hold its documents.
    #[must_use]
    pub fn with_volumes(self, volumes: Vec<Volume>) -> Self {
        Self { volumes, ..self }
    }

    /// The archive is the volume of this range.
    #[must_use]
    pub fn for_range(self, range: HashRange) -> Self {
        Self { range: Some(range), ..self }
    }

    #[must_use]
    pub fn with_configuration(self, configuration: Option<Configuration>) -> Self {
        Self { configuration, ..self }
    }

    #[must_use]
    pub(crate) fn with_secrets(self, secrets: Option<Secrets>) -> Self {
        Self { secrets, ..self }
    }

    /// Begins a container, or its next layer.
    pub fn begin(&mut self, container: Container) -> Result<(), BackupError> {
        self.begin_layer(Owner::Documents(container.id))
    }

    /// Begins a layer of a container's history, in which a name has a line for each version, oldest first.
    pub fn begin_history(&mut self, container: &Container) -> Result<(), BackupError> {
        self.begin_layer(Owner::History(container.id))
    }

    fn begin_layer(&mut self, owner: Owner) -> Result<(), BackupError> {
        self.end_file()?;
        let place = self.containers.iter().position(|(known, _)| *known == owner);
        let place = place.unwrap_or_else(|| {
            self.containers.push((owner, Vec::new()));
            self.containers.len() - 1
        });
        self.containers[place].1.push(Vec::new());
        self.layer = Some((place, None));
        Ok(())
    }

    /// Adds a document to the layer that was begun last. Error: its name does not come after that of the one before.
    pub fn add(&mut self, document: &Document) -> Result<(), BackupError> {
        self.advance_to(&document.name, document.version)?;
        self.has_binary |= document.media_type.is_some();
        let file = match &mut self.open {
            Some(file) => file,
            None => self.open.insert(OpenFile::new(&self.scratch_folder)?),
        };
        file.append(&serde_json::to_vec(document).map_err(io::Error::from)?)?;
        file.end_line()?;
        if file.line_bytes >= PART_BYTES { self.end_file() } else { Ok(()) }
    }

    /// Whether adding this document is likely to write to the output, which may block for long if that is a pipe.
    #[must_use]
    pub fn is_about_to_write(&self, document: &Document) -> bool {
        let line_bytes = self.open.as_ref().map_or(0, |open| open.line_bytes);
        line_bytes + 2 * document.content.len() as u64 >= PART_BYTES - PART_BYTES / 64
    }

    /// As [`Self::add`], for a document whose content is not in memory. `head` has all other fields.
    pub fn add_streamed(&mut self, head: Document) -> Result<StreamedDocument<'_, W>, BackupError> {
        // In a file of its own, the document can be discarded if its stream fails.
        self.end_file()?;
        self.has_binary |= head.media_type.is_some();
        let head = Document { content: String::new(), ..head };
        let mut fields = serde_json::to_vec(&head).map_err(io::Error::from)?;
        fields.pop();
        fields.extend_from_slice(CONTENT_BEGIN);
        let mut file = OpenFile::new(&self.scratch_folder)?;
        file.append(&fields)?;
        Ok(StreamedDocument { writer: self, name: head.name, version: head.version, file, unencoded: Vec::new() })
    }

    fn advance_to(&mut self, name: &DocumentName, version: u64) -> Result<(), BackupError> {
        let (place, last) = self.layer.as_mut().expect("a layer was begun");
        let line = (name.clone(), if matches!(self.containers[*place].0, Owner::History(_)) { version } else { 0 });
        if let Some((last, _)) = last.as_ref().filter(|last| **last >= line) {
            return Err(BackupError::Order { name: name.to_string(), last: last.to_string() });
        }
        *last = Some(line);
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), BackupError> {
        let Some(OpenFile { encoder, line_bytes, documents }) = self.open.take() else { return Ok(()) };
        let mut content = encoder.finish()?;
        let bytes = content.stream_position()?;
        content.rewind()?;
        let sha256 = sha256_of(&mut content)?;
        content.rewind()?;
        self.files += 1;
        let file = format!("{PART}{:08}.ndjson.zst", self.files);
        self.file(&file, bytes, content)?;
        let (place, _) = self.layer.as_ref().expect("a layer was begun");
        let layer = self.containers[*place].1.last_mut().expect("a layer was begun");
        layer.push(Part { file, bytes, sha256, line_bytes, documents });
        Ok(())
    }

    fn file(&mut self, name: &str, bytes: u64, content: impl Read) -> io::Result<()> {
        let mut header = tar::Header::new_ustar();
        header.set_path(name)?;
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(bytes);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.time_s);
        header.set_cksum();
        self.tar.append(&header, content)
    }

    /// Writes the manifest. Without it an archive is no backup. Of `containers` the archive shows the documents that
    /// were written, under these settings and with these counts; other containers that were begun do not exist any
    /// more.
    pub fn finish(
        mut self,
        source: Source,
        since: Option<Since>,
        containers: Vec<Container>,
    ) -> Result<(W, Manifest), BackupError> {
        self.end_file()?;
        let volumes = std::mem::take(&mut self.volumes);
        let format = match (self.range.is_some() || !volumes.is_empty(), self.has_binary) {
            _ if containers.iter().any(|container| !container.labels.is_empty()) => FORMAT,
            _ if containers.iter().any(|container| container.history.is_some()) => FORMAT_WITHOUT_LABELS,
            (true, _) => FORMAT_WITHOUT_HISTORY,
            (false, true) => FORMAT_WITHOUT_VOLUMES,
            (false, false) => FORMAT_WITHOUT_BINARY,
        };
        let mut manifest = Manifest {
            format,
            source,
            since,
            containers,
            unused: Vec::new(),
            configuration: self.configuration.take(),
            secrets: self.secrets.take(),
            volumes,
            range: self.range,
        };
        for (owner, layers) in std::mem::take(&mut self.containers) {
            let layers = layers.into_iter().filter(|files| !files.is_empty());
            let listed = manifest.containers.iter_mut().find_map(|container| match owner {
                Owner::Documents(id) if id == container.id => Some(&mut container.layers),
                Owner::History(id) if id == container.id => {
                    container.history.as_mut().map(|history| &mut history.layers)
                }
                Owner::Documents(_) | Owner::History(_) => None,
            });
            match listed {
                Some(listed) => *listed = layers.collect(),
                None => manifest.unused.extend(layers.flatten()),
            }
        }
        let text = manifest.text();
        self.file(MANIFEST, text.len() as u64, text.as_slice())?;
        let sum = format!("{}  {MANIFEST}\n", sha256(&text));
        self.file(MANIFEST_SUM, sum.len() as u64, sum.as_bytes())?;
        Ok((self.tar.into_inner()?, manifest))
    }
}
