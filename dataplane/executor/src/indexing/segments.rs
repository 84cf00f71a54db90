//! Finds the next update of a text index or of columns: a merge, the next documents of its first build, or those in its journal.
//!
//! All three put some documents into a new segment, and remove these documents from the others. A
//! commit that comes in between is in the journal, so the update needs no lock and no timestamp.

use super::segment_plan::{Effort, FULL_PPM, to_merge};
use super::stored_postings::{IndexingError, postings_of, undecodable};
use crate::limits::{COMPACTION_JOURNAL_ENTRIES_MAX, SEGMENT_DOCUMENTS_MAX, SWEPT_CACHED_DOCUMENTS_MAX};
use phoenixmldb_columns::ColumnWriter;
use phoenixmldb_columns::limits::{SHREDDED_BYTES_MAX, SHREDDED_NODES_MAX};
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::indexing::texts::add_texts;
use phoenixmldb_protocol::threads::checkpoint;
use phoenixmldb_shard::meta;
use phoenixmldb_store::columns::{self, SegmentState};
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::cursor::ReadAhead;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::words::manifest::{Manifest, Segment, Window};
use phoenixmldb_store::words::merge::MergeSource;
use phoenixmldb_store::words::reader::SegmentReader;
use phoenixmldb_store::words::update::SegmentUpdate;
use phoenixmldb_store::words::writer::{ANY_TERM, SegmentWriter, column_parts};
use phoenixmldb_store::words::{IndexKeys, journal};
use phoenixmldb_store::{Cf, KvError, Snapshot, index_state};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DeclaredIndex, DocumentName, IndexKey, ShardId, Timestamp};
use phoenixmldb_xquery::fulltext::WORDS_VERSION;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy)]
pub enum SegmentContents<'a> {
    Words(&'a DeclaredIndex),
    Columns,
}

/// A text index, or the columns of a container, on one shard.
#[derive(Clone, Copy)]
pub struct SegmentSource<'a> {
    pub view: &'a dyn Snapshot,
    pub shard: ShardId,
    pub container: ContainerId,
    pub contents: SegmentContents<'a>,
}

pub struct SegmentStep {
    pub update: SegmentUpdate,
    /// The next step should follow at once. Otherwise it may wait for more writes.
    pub has_sequel: bool,
}

#[allow(clippy::large_enum_variant, reason = "there is one at a time")]
enum Writer<'a> {
    Words(&'a DeclaredIndex, SegmentWriter),
    /// With the documents that have been added.
    Columns(ColumnWriter, Vec<DocumentName>),
}

fn add_words(
    writer: &mut SegmentWriter,
    index: &DeclaredIndex,
    view: &dyn Snapshot,
    document: &[u8],
    name: &DocumentName,
    info: &VersionInfo,
) -> Result<(), DamagedBlock> {
    if info.text_bytes <= DOCUMENT_BYTES_MAX as u64 && index.words_version == WORDS_VERSION {
        let content = content::load(view, document, info, usize::MAX)?;
        let tree = content.to_tree(None).map_err(|error| undecodable(0, &error))?;
        if add_texts(writer, index, name, &tree) {
            return Ok(());
        }
    }
    let (postings, _) = postings_of(view, document, info, &mut Indexer::of_terms(index))?;
    let terms = postings.entries.iter().map(|posting| posting.to_text().unwrap_or_else(|| ANY_TERM.to_owned()));
    if !postings.entries.is_empty() {
        writer.add_inexact(name, terms);
    }
    Ok(())
}

/// Adds a document to columns. A damaged one is left to its readers, who have it repaired.
pub(super) fn add_columns(
    writer: &mut ColumnWriter,
    view: &dyn Snapshot,
    document: &[u8],
    info: &VersionInfo,
) -> Result<(), DamagedBlock> {
    let count = if info.text_bytes <= SHREDDED_BYTES_MAX && info.nodes <= SHREDDED_NODES_MAX {
        info.content_blocks()
    } else {
        0
    };
    let blocks: Result<Vec<_>, _> = (0..count).map(|place| content::block(view, document, info, place)).collect();
    for (place, block) in blocks.unwrap_or_default().iter().enumerate() {
        decode_block(block, writer).map_err(|error| undecodable(place, &error))?;
    }
    writer.add();
    Ok(())
}

/// A segment that is being filled.
struct Draft<'a> {
    source: SegmentSource<'a>,
    versions: VisibleVersions<'a>,
    blocks: ReadAhead<'a>,
    writer: Writer<'a>,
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
            writer: match source.contents {
                SegmentContents::Words(index) => Writer::Words(index, SegmentWriter::default()),
                SegmentContents::Columns => Writer::Columns(ColumnWriter::default(), Vec::new()),
            },
            effort: Effort::default(),
            names: Vec::new(),
        }
    }

    fn is_full(&self) -> bool {
        self.effort.fill_ppm() >= FULL_PPM
    }

    fn add_content(&mut self, name: &DocumentName, info: &VersionInfo) -> Result<(), DamagedBlock> {
        let document = keyspace::document(self.source.shard, self.source.container, name);
        match &mut self.writer {
            Writer::Words(index, writer) => {
                add_words(writer, index, &self.blocks, &document, name, info)?;
                self.effort.written_bytes = writer.bytes() as u64;
            }
            Writer::Columns(writer, names) => {
                let before = writer.bytes();
                add_columns(writer, &self.blocks, &document, info)?;
                names.push(name.clone());
                self.effort.written_bytes += (writer.bytes() - before + name.as_str().len()) as u64;
            }
        }
        Ok(())
    }

    fn add(&mut self, name: DocumentName, info: Option<VersionInfo>) -> Result<(), IndexingError> {
        checkpoint();
        if let Some(info) = info.filter(|info| info.media_type.is_none()) {
            if let Err(damaged) = self.add_content(&name, &info) {
                return Err(IndexingError::Damaged(Box::new((name, info, damaged))));
            }
            self.effort.read_bytes += info.text_bytes;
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

    /// Adds as many documents of the merged segments as fit. Columns are made from the documents again.
    fn add_merged(
        &mut self,
        reader: &mut SegmentReader<'_>,
        merged: &[Segment],
        documents: BTreeMap<DocumentName, Location>,
    ) -> Result<(), IndexingError> {
        let Writer::Words(_, writer) = &mut self.writer else {
            return self.add_named(documents.into_keys().collect()).map(drop);
        };
        let Ok(mut sources) =
            merged.iter().map(|segment| MergeSource::read(reader, segment)).collect::<Result<Vec<_>, _>>()
        else {
            // The documents may be intact although a segment is not.
            return self.add_named(documents.into_keys().collect()).map(drop);
        };
        for (name, Location { segment, document }) in documents {
            if self.effort.fill_ppm() >= FULL_PPM {
                break;
            }
            checkpoint();
            sources[segment].copy(document, &name, writer);
            self.effort.written_bytes = writer.bytes() as u64;
            self.effort.documents += 1;
            self.names.push(name);
        }
        Ok(())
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
        let (documents, inexact, parts) = match self.writer {
            Writer::Words(_, writer) => (writer.documents(), writer.inexact(), writer.finish()),
            Writer::Columns(writer, names) => {
                let irregular = writer.irregular();
                let columns = writer.finish().0.into_iter().map(|(key, content)| (key.to_vec(), content)).collect();
                (names.len() as u32, irregular, column_parts(names, columns))
            }
        };
        if documents > 0 {
            manifest.segments.push(Segment {
                id: manifest.revision,
                documents,
                removed: 0,
                inexact,
                fill_ppm: self.effort.fill_ppm(),
            });
            update.parts = parts;
        }
        Ok(update)
    }
}

/// Many documents would displace what queries have cached.
fn caching(documents: usize) -> Caching {
    if documents > SWEPT_CACHED_DOCUMENTS_MAX { Caching::Bypass } else { Caching::Keep }
}

/// Where a document is among the segments of a merge.
struct Location {
    segment: usize,
    document: u32,
}

fn current_documents(
    reader: &mut SegmentReader<'_>,
    segments: &[Segment],
) -> Result<BTreeMap<DocumentName, Location>, KvError> {
    let mut documents = BTreeMap::new();
    for (place, segment) in segments.iter().enumerate() {
        let removed = reader.removed(segment, &BTreeSet::new())?;
        let current: Vec<u32> = (0..segment.documents).filter(|document| !removed.contains(*document)).collect();
        let locations = current.iter().map(|&document| Location { segment: place, document });
        documents.extend(reader.names(segment, &current)?.into_iter().zip(locations));
    }
    Ok(documents)
}

impl SegmentSource<'_> {
    /// `None`: nothing is left to do, or the shard does not know the index yet. Without `may_build`, the first build does
    /// not go on.
    pub fn next_step(self, may_build: bool) -> Result<Option<SegmentStep>, IndexingError> {
        let Self { view, shard, container, contents } = self;
        let (index, keys, state) = match contents {
            SegmentContents::Columns => {
                (IndexKey(0), IndexKeys::of_columns(shard, container), columns::get(view, shard, container)?)
            }
            SegmentContents::Words(index) => {
                let known = index_state::get(view, shard, container)?.and_then(|state| state.index(index.key).copied());
                let state = known.and_then(|known| {
                    Some(SegmentState {
                        journal: known.journal?,
                        is_complete: known.usable_from.is_some(),
                        compact_below: 0,
                    })
                });
                (index.key, IndexKeys::new(shard, container, index.key), state)
            }
        };
        let Some(state @ SegmentState { journal, .. }) = state else { return Ok(None) };
        // A long journal slows down every query, and comes first.
        let may_compact = journal.entries() <= COMPACTION_JOURNAL_ENTRIES_MAX;
        let to_rewrite = |segments: &[Segment]| {
            state.to_compact(segments).filter(|_| may_compact).map_or_else(|| to_merge(segments), |one| vec![one])
        };
        let mut reader = SegmentReader::new(self.view, &keys);
        let mut update = SegmentUpdate {
            container: self.container,
            index,
            manifest: Manifest::get(self.view, &keys)?,
            parts: Vec::new(),
            removed: Vec::new(),
            journal_start: journal.start,
            completes_build: false,
        };
        let manifest = &mut update.manifest;
        let is_building = may_build && !state.is_complete;
        let merged = to_rewrite(&manifest.segments);
        let mut draft;
        if !merged.is_empty() {
            let documents = current_documents(&mut reader, &merged)?;
            draft = Draft::new(self, None, caching(documents.len()));
            draft.add_merged(&mut reader, &merged, documents)?;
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
            draft = Draft::new(self, None, caching(names.len()));
            if draft.add_named(names)? {
                update.journal_start = end;
            } else {
                manifest.window = draft.names.last().map(|last| Window { end, after: last.clone() });
            }
        } else {
            return Ok(None);
        }
        let update = draft.finish(update, &mut reader)?;
        let has_sequel = !merged.is_empty() || is_building || !to_rewrite(&update.manifest.segments).is_empty();
        Ok(Some(SegmentStep { update, has_sequel }))
    }
}
