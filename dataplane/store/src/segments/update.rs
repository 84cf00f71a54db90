//! One change of a text index, as the leader puts it into the log. Replicas store its bytes, and tokenize nothing.

use super::journal::Journal;
use super::keys::{IndexKeys, Part};
use super::manifest::Manifest;
use super::texts::DocumentSet;
use super::writer::EncodedPart;
use crate::block;
use crate::codec::{Reader, Writer};
use crate::kv::{Cf, KvError, Overlay, Snapshot};
use phoenixmldb_types::{ContainerId, IndexKey};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentUpdate {
    pub container: ContainerId,
    pub index: IndexKey,
    /// Replaces the one with the revision before. Segments that it no longer lists are deleted.
    pub manifest: Manifest,
    /// The new segment, if there is one.
    pub parts: Vec<EncodedPart>,
    /// The segments that have lost documents, each with all that it has lost so far.
    pub removed: Vec<(u64, DocumentSet)>,
    /// The entries of the journal below this sequence number are done.
    pub journal_start: u64,
    /// With this update, the index has all documents that are older than it.
    pub completes_build: bool,
}

impl SegmentUpdate {
    #[must_use]
    pub fn write(&self, writer: Writer) -> Writer {
        let writer = writer.u64(self.container.0).u32(self.index.0).bytes(&self.manifest.encode());
        let writer = writer.varint(self.journal_start).u8(self.completes_build.into()).varint(self.parts.len() as u64);
        let writer = self.parts.iter().fold(writer, |writer, (key, value)| writer.bytes(key).bytes(value));
        let writer = writer.varint(self.removed.len() as u64);
        self.removed.iter().fold(writer, |writer, (segment, documents)| writer.varint(*segment).bytes(&documents.0))
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, KvError> {
        let mut update = Self {
            container: ContainerId(reader.u64()?),
            index: IndexKey(reader.u32()?),
            manifest: Manifest::decode(reader.bytes()?)?,
            journal_start: reader.varint()?,
            completes_build: reader.u8()? != 0,
            parts: Vec::new(),
            removed: Vec::new(),
        };
        for _ in 0..reader.length()? {
            update.parts.push((reader.bytes()?.to_vec(), reader.bytes()?.to_vec()));
        }
        for _ in 0..reader.length()? {
            update.removed.push((reader.varint()?, DocumentSet(reader.bytes()?.to_vec())));
        }
        Ok(update)
    }

    /// Returns false, and changes nothing, if another update has come first.
    pub fn apply(&self, overlay: &mut Overlay<'_>, keys: &IndexKeys, journal: &mut Journal) -> Result<bool, KvError> {
        let before = Manifest::get(overlay, keys)?;
        if before.revision.checked_add(1) != Some(self.manifest.revision) {
            return Ok(false);
        }
        for gone in before.segments.iter().filter(|old| self.manifest.segments.iter().all(|kept| kept.id != old.id)) {
            // Range tombstones would slow down every reader, and small segments are replaced all the time.
            let parts = overlay.scan(Cf::Index, keys.segment(gone.id)).map(|pair| Ok(pair?.0.to_vec()));
            parts.collect::<Result<Vec<_>, KvError>>()?.into_iter().for_each(|key| overlay.delete(Cf::Index, key));
        }
        for (key, value) in &self.parts {
            overlay.put(Cf::Index, keys.part(self.manifest.revision, key), value.clone());
        }
        for (segment, documents) in &self.removed {
            overlay.put(Cf::Index, keys.part(*segment, &Part::Removed.key(&[])), block::encode(&documents.0));
        }
        overlay.put(Cf::Index, keys.manifest(), self.manifest.encode());
        journal.truncate(overlay, keys, self.journal_start);
        Ok(true)
    }
}
