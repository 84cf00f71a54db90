//! Finds the next update of a text index: a merge, the next documents of its first build, or those in its journal.
//!
//! All three put the newest versions of some documents into a new segment, and remove these documents from the others. A
//! commit that comes in between is in the journal, so the update needs no lock and no timestamp.

use super::segment_plan::{Effort, FULL_PPM, to_merge};
use super::stored_postings::{IndexingError, postings_of, undecodable};
use crate::limits::SEGMENT_DOCUMENTS_MAX;
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::indexing::texts::add_texts;
use phoenixmldb_shard::meta;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::cursor::ReadAhead;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::words::manifest::{Manifest, Segment, Window};
use phoenixmldb_store::words::reader::SegmentReader;
use phoenixmldb_store::words::update::SegmentUpdate;
use phoenixmldb_store::words::writer::{ANY_TERM, SegmentWriter};
use phoenixmldb_store::words::{IndexKeys, journal};
use phoenixmldb_store::{Cf, KvError, Snapshot, index_state};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DeclaredIndex, DocumentName, ShardId, Timestamp};
use phoenixmldb_xquery::fulltext::WORDS_VERSION;
use std::collections::BTreeSet;

/// A text index on one shard.
#[derive(Clone, Copy)]
pub struct SegmentSource<'a> {
    pub view: &'a dyn Snapshot,
    pub shard: ShardId,
    pub container: ContainerId,
    pub index: &'a DeclaredIndex,
}

pub struct SegmentStep {
    pub update: SegmentUpdate,
    /// The next step should follow at once. Otherwise it may wait for more writes.
    pub has_sequel: bool,
}

/// A segment that is being filled.
struct Draft<'a> {
    source: SegmentSource<'a>,
    versions: VisibleVersions<'a>,
    blocks: ReadAhead<'a>,
    writer: SegmentWriter,
    effort: Effort,
    /// The documents that it stands for, including those without indexed nodes and those that are deleted.
    names: Vec<DocumentName>,
}

impl<'a> Draft<'a> {
    fn new(source: SegmentSource<'a>, after: Option<&DocumentName>, caching: Caching) -> Self {
        let range = keyspace::name_range(source.shard, source.container, "", after.map(DocumentName::as_str));
        Self {
            source,
            versions: VisibleVersions::new(source.view, range.clone(), Timestamp::MAX, caching),
            blocks: ReadAhead::new(source.view, &[Cf::Block], range, caching),
            writer: SegmentWriter::default(),
            effort: Effort::default(),
            names: Vec::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.effort.fill_ppm() >= FULL_PPM
    }

    fn add_words(&mut self, name: &DocumentName, info: &VersionInfo) -> Result<(), DamagedBlock> {
        let SegmentSource { shard, container, index, .. } = self.source;
        let document = keyspace::document(shard, container, name);
        if info.text_bytes <= DOCUMENT_BYTES_MAX as u64 && index.words_version == WORDS_VERSION {
            let content = content::load(&self.blocks, &document, info, usize::MAX)?;
            let tree = content.to_tree(None).map_err(|error| undecodable(0, &error))?;
            if add_texts(&mut self.writer, index, name, &tree) {
                return Ok(());
            }
        }
        let (postings, _) = postings_of(&self.blocks, &document, info, &mut Indexer::of_terms(index))?;
        let terms = postings.entries.iter().map(|posting| posting.to_text().unwrap_or_else(|| ANY_TERM.to_owned()));
        if !postings.entries.is_empty() {
            self.writer.add_inexact(name, terms);
        }
        Ok(())
    }

    fn add(&mut self, name: DocumentName, info: Option<VersionInfo>) -> Result<(), IndexingError> {
        if let Some(info) = info.filter(|info| info.media_type.is_none()) {
            if let Err(damaged) = self.add_words(&name, &info) {
                return Err(IndexingError::Damaged(Box::new((name, info, damaged))));
            }
            self.effort.read_bytes += info.text_bytes;
            self.effort.written_bytes = self.writer.bytes() as u64;
        }
        self.effort.documents += 1;
        self.names.push(name);
        Ok(())
    }

    /// Returns whether all have fitted.
    fn add_named(&mut self, names: BTreeSet<DocumentName>) -> Result<bool, IndexingError> {
        for name in names {
            if self.is_full() {
                return Ok(false);
            }
            let info = self.versions.find(&keyspace::document(self.source.shard, self.source.container, &name))?;
            self.add(name, info)?;
        }
        Ok(true)
    }

    /// Returns whether it has reached the end of the container.
    fn add_following(&mut self) -> Result<bool, IndexingError> {
        while !self.is_full() {
            let Some((name, info)) = self.versions.next_document()? else { return Ok(true) };
            self.add(name, Some(info))?;
        }
        Ok(false)
    }

    /// Completes an update, whose manifest still lists the earlier segments.
    fn finish(self, mut update: SegmentUpdate, reader: &mut SegmentReader<'_>) -> Result<SegmentUpdate, KvError> {
        let manifest = &mut update.manifest;
        manifest.revision += 1;
        manifest.newest = meta::timestamp(self.source.view, self.source.shard, MetaTag::LastCommit)?;
        let names = BTreeSet::from_iter(self.names);
        for segment in &mut manifest.segments {
            let removed = reader.removed(segment, &names)?;
            let before = std::mem::replace(&mut segment.removed, removed.count());
            if before < segment.removed && segment.removed < segment.documents {
                update.removed.push((segment.id, removed));
            }
        }
        manifest.segments.retain(|segment| segment.removed < segment.documents);
        if self.writer.documents() > 0 {
            manifest.segments.push(Segment {
                id: manifest.revision,
                documents: self.writer.documents(),
                removed: 0,
                inexact: self.writer.inexact(),
                fill_ppm: self.effort.fill_ppm(),
            });
            update.parts = self.writer.finish();
        }
        Ok(update)
    }
}

fn current_names(reader: &mut SegmentReader<'_>, segments: &[Segment]) -> Result<BTreeSet<DocumentName>, KvError> {
    let mut names = BTreeSet::new();
    for segment in segments {
        let removed = reader.removed(segment, &BTreeSet::new())?;
        let current: Vec<u32> = (0..segment.documents).filter(|document| !removed.contains(*document)).collect();
        names.extend(reader.names(segment, &current)?);
    }
    Ok(names)
}

impl SegmentSource<'_> {
    /// `None`: nothing is left to do, or the shard does not know the index yet. Without `may_build`, the first build does
    /// not go on.
    pub fn next_step(self, may_build: bool) -> Result<Option<SegmentStep>, IndexingError> {
        let state = index_state::get(self.view, self.shard, self.container)?;
        let Some(known) = state.as_ref().and_then(|state| state.index(self.index.key)) else { return Ok(None) };
        let Some(journal) = known.journal else { return Ok(None) };
        let keys = IndexKeys::new(self.shard, self.container, self.index.key);
        let mut reader = SegmentReader::new(self.view, &keys);
        let mut update = SegmentUpdate {
            container: self.container,
            index: self.index.key,
            manifest: Manifest::get(self.view, &keys)?,
            parts: Vec::new(),
            removed: Vec::new(),
            journal_start: journal.start,
            completes_build: false,
        };
        let manifest = &mut update.manifest;
        let is_building = may_build && known.usable_from.is_none();
        let merged = to_merge(&manifest.segments);
        let mut draft;
        if !merged.is_empty() {
            draft = Draft::new(self, None, Caching::Keep);
            draft.add_named(current_names(&mut reader, &merged)?)?;
        } else if is_building {
            draft = Draft::new(self, manifest.built_until.as_ref(), Caching::Bypass);
            update.completes_build = draft.add_following()?;
            manifest.built_until = draft.names.last().filter(|_| !update.completes_build).cloned();
            manifest.built_documents += draft.effort.documents;
        } else if journal.entries() > 0 {
            let window = manifest.window.take();
            let end = window.as_ref().map_or(journal.end.min(journal.start + SEGMENT_DOCUMENTS_MAX), |open| open.end);
            let mut names = journal::names(self.view, &keys, journal.start..end)?;
            names.retain(|name| window.as_ref().is_none_or(|open| *name > open.after));
            draft = Draft::new(self, None, Caching::Keep);
            if draft.add_named(names)? {
                update.journal_start = end;
            } else {
                manifest.window = draft.names.last().map(|last| Window { end, after: last.clone() });
            }
        } else {
            return Ok(None);
        }
        let update = draft.finish(update, &mut reader)?;
        let has_sequel = !merged.is_empty() || is_building || !to_merge(&update.manifest.segments).is_empty();
        Ok(Some(SegmentStep { update, has_sequel }))
    }
}
