//! Writes an archive from its beginning to its end, also to a pipe. At most one file of documents is in memory.

use crate::document::Document;
use crate::error::BackupError;
use crate::layers::{Layers, Stored};
use crate::limits::PART_BYTES;
use crate::manifest::{Container, FORMAT, MANIFEST, MANIFEST_SUM, Manifest, PART, Part, Since, Source};
use crate::secrets::Secrets;
use crate::sha256;
use phoenixmldb_types::DocumentName;
use std::io::Write;
use zstd::stream::write::Encoder;

/// How hard documents are compressed: the level at which `zstd` is still faster than a cluster can be read.
const LEVEL: i32 = 3;

/// A block of a tar archive, in bytes: the header of a file has one, and its content is filled up to whole ones.
const BLOCK: u64 = 512;

/// Writes layers of containers one after the other, each with its documents in the order of their names.
pub struct Writer<W: Write> {
    tar: tar::Builder<W>,
    /// The time of the files, in seconds since 1970.
    time_s: u64,
    position: u64,
    files: usize,
    /// Without their counts and files.
    containers: Vec<(Container, Layers)>,
    /// The layer that is being written: its container, and the last name in it.
    layer: Option<(usize, Option<DocumentName>)>,
    /// The file of documents that is being filled.
    open: Option<OpenFile>,
    secrets: Option<Secrets>,
}

struct OpenFile {
    encoder: Encoder<'static, Vec<u8>>,
    line_bytes: u64,
    documents: u64,
}

impl<W: Write> Writer<W> {
    pub fn new(out: W, time_s: u64) -> Self {
        let (containers, tar) = (Vec::new(), tar::Builder::new(out));
        Self { tar, time_s, position: 0, files: 0, containers, layer: None, open: None, secrets: None }
    }

    /// The archive is to have these users, roles and keys.
    pub fn keep(&mut self, secrets: Secrets) {
        self.secrets = Some(secrets);
    }

    /// Begins a container, or its next layer. Returns the layers that it has.
    pub fn begin(&mut self, container: Container) -> Result<Layers, BackupError> {
        self.end_file()?;
        let place = self.containers.iter().position(|(known, _)| known.id == container.id);
        let place = place.unwrap_or_else(|| {
            self.containers.push((container, Layers::new()));
            self.containers.len() - 1
        });
        let layers = &mut self.containers[place].1;
        layers.retain(|files| !files.is_empty());
        let earlier = layers.clone();
        layers.push(Vec::new());
        self.layer = Some((place, None));
        Ok(earlier)
    }

    /// Adds a document to the layer that was begun last. Error: its name does not come after that of the one before.
    pub fn add(&mut self, document: &Document) -> Result<(), BackupError> {
        let (_, last) = self.layer.as_mut().expect("a layer was begun");
        if let Some(last) = last.as_ref().filter(|last| **last >= document.name) {
            return Err(BackupError::Order { name: document.name.to_string(), last: last.to_string() });
        }
        *last = Some(document.name.clone());
        let file = match &mut self.open {
            Some(file) => file,
            None => {
                let encoder = Encoder::new(Vec::new(), LEVEL)?;
                self.open.insert(OpenFile { encoder, line_bytes: 0, documents: 0 })
            }
        };
        let mut line = serde_json::to_vec(document).map_err(std::io::Error::from)?;
        line.push(b'\n');
        file.encoder.write_all(&line)?;
        file.line_bytes += line.len() as u64;
        file.documents += 1;
        if file.line_bytes >= PART_BYTES { self.end_file() } else { Ok(()) }
    }

    fn end_file(&mut self) -> Result<(), BackupError> {
        let Some(OpenFile { encoder, line_bytes, documents }) = self.open.take() else { return Ok(()) };
        let (place, _) = self.layer.as_ref().expect("a layer was begun");
        let (place, content) = (*place, encoder.finish()?);
        self.files += 1;
        let (file, bytes) = (format!("{PART}{:08}.ndjson.zst", self.files), content.len() as u64);
        let at = self.file(&file, &content)?;
        let part = Part { file, bytes, sha256: sha256(&content), line_bytes, documents };
        let layer = self.containers[place].1.last_mut().expect("a layer was begun");
        layer.push(Stored { part, archive: 0, at });
        Ok(())
    }

    /// Writes a file. Returns where its content begins.
    fn file(&mut self, name: &str, content: &[u8]) -> Result<u64, BackupError> {
        let mut header = tar::Header::new_ustar();
        header.set_path(name)?;
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.time_s);
        header.set_cksum();
        self.tar.append(&header, content)?;
        let at = self.position + BLOCK;
        self.position = at + (content.len() as u64).next_multiple_of(BLOCK);
        Ok(at)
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
        let mut manifest =
            Manifest { format: FORMAT, source, since, containers, unused: Vec::new(), secrets: self.secrets.take() };
        for (written, layers) in std::mem::take(&mut self.containers) {
            let parts = |files: Vec<Stored>| files.into_iter().map(|file| file.part).collect::<Vec<_>>();
            let layers = layers.into_iter().filter(|files| !files.is_empty()).map(parts);
            match manifest.containers.iter_mut().find(|container| container.id == written.id) {
                Some(container) => container.layers = layers.collect(),
                None => manifest.unused.extend(layers.flatten()),
            }
        }
        let text = serde_json::to_vec_pretty(&manifest).map_err(std::io::Error::from)?;
        self.file(MANIFEST, &text)?;
        self.file(MANIFEST_SUM, format!("{}  {MANIFEST}\n", sha256(&text)).as_bytes())?;
        Ok((self.tar.into_inner()?, manifest))
    }
}
