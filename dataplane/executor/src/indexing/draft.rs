//! Fills one segment of an index or of columns, from documents or from other segments.

use super::segment_plan::{Effort, FULL_PPM};
use super::stored_postings::{IndexingError, postings_of, undecodable};
use super::vectors::add_vectors;
use crate::limits::{SEGMENT_FILL_PPM_MIN, SWEPT_CACHED_DOCUMENTS_MAX};
use crate::vectors::row_bytes;
use phoenixmldb_columns::limits::{SHREDDED_BYTES_MAX, SHREDDED_NODES_MAX};
use phoenixmldb_columns::{self as columns, ColumnWriter, Decode, DecodedPart, PartKey, PartSource};
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::indexing::texts::add_texts;
use phoenixmldb_runtime::threads::checkpoint;
use phoenixmldb_shard::meta;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::cursor::ReadAhead;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::segments::manifest::Segment;
use phoenixmldb_store::segments::merge::MergeSource;
use phoenixmldb_store::segments::reader::SegmentReader;
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_store::segments::writer::{ANY_TERM, SegmentWriter};
use phoenixmldb_store::segments::{IndexKeys, column_parts, labels};
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::{Cf, KvError, Snapshot, label_tallies};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{ClusterMap, ContainerId, DeclaredIndex, DocumentName, Label, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy)]
pub enum SegmentContents<'a> {
    /// A text index or a vector index.
    Index(&'a DeclaredIndex),
    /// In this format if they are written. Until the upgrade is finalized it is outdated, and a new segment only lists its documents
    /// as irregular: nodes of the previous release then read the documents, and the journal stays short.
    Columns(ColumnFormat),
}

impl SegmentContents<'_> {
    #[must_use]
    pub const fn columns_for(map: &ClusterMap) -> Self {
        Self::Columns(ColumnFormat::written_in(map.generation))
    }

    pub(super) fn format(self) -> ColumnFormat {
        match self {
            Self::Index(_) => ColumnFormat::default(),
            Self::Columns(format) => format,
        }
    }
}

/// An index, or the columns of a container, on one shard.
#[derive(Clone, Copy)]
pub struct SegmentSource<'a> {
    pub view: &'a dyn Snapshot,
    pub shard: ShardId,
    pub container: ContainerId,
    pub contents: SegmentContents<'a>,
}

/// The columns of a segment, read past the cache of decoded parts.
pub(super) struct StoredParts<'a> {
    pub(super) view: &'a dyn Snapshot,
    pub(super) keys: &'a IndexKeys,
    pub(super) segment: u64,
}

impl PartSource for StoredParts<'_> {
    fn part(&self, key: PartKey, decode: Decode<'_>) -> Result<DecodedPart, KvError> {
        decode(&column_parts::get(self.view, self.keys, self.segment, key)?)
    }
}

#[allow(clippy::large_enum_variant, reason = "there is one at a time")]
enum Writer<'a> {
    Index(&'a DeclaredIndex, SegmentWriter),
    /// With the documents that have been added.
    Columns(ColumnWriter, Vec<DocumentName>),
}

fn add_to_index(
    writer: &mut SegmentWriter,
    index: &DeclaredIndex,
    view: &dyn Snapshot,
    document: &[u8],
    name: &DocumentName,
    info: &VersionInfo,
) -> Result<(), DamagedBlock> {
    let mut tree = None;
    if info.text_bytes <= DOCUMENT_BYTES_MAX as u64 && index.is_current() {
        let content = content::load(view, document, info, usize::MAX)?;
        tree = Some(content.to_tree(None).map_err(|error| undecodable(0, &error))?);
    }
    if let Some(dimensions) = index.definition.dimensions() {
        add_vectors(writer, index, dimensions, name, tree.as_ref());
        return Ok(());
    }
    if tree.is_some_and(|tree| add_texts(writer, index, name, &tree)) {
        return Ok(());
    }
    let (postings, _) = postings_of(view, document, info, &mut Indexer::of_one(index))?;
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
pub(super) struct Draft<'a> {
    source: SegmentSource<'a>,
    versions: VisibleVersions<'a>,
    blocks: ReadAhead<'a>,
    writer: Writer<'a>,
    effort: Effort,
    /// The documents that it stands for, including those without indexed nodes and those that are deleted.
    pub(super) names: Vec<DocumentName>,
}

impl<'a> Draft<'a> {
    /// `documents` is about how many will be added.
    pub(super) fn new(source: SegmentSource<'a>, after: Option<&DocumentName>, documents: usize) -> Self {
        // Many documents would displace what queries have cached.
        let are_many = documents > SWEPT_CACHED_DOCUMENTS_MAX;
        let caching = if are_many { Caching::Bypass } else { Caching::Keep };
        // A few are far apart and mostly still in the write buffer. A cursor would load a page of every level for each.
        let families: &[Cf] = if are_many { &[Cf::Block] } else { &[] };
        let range = keyspace::name_range(source.shard, source.container, "", after.map(DocumentName::as_str));
        Self {
            source,
            versions: VisibleVersions::new(source.view, range.clone(), Timestamp::MAX, caching),
            blocks: ReadAhead::new(source.view, families, range, caching),
            writer: match source.contents {
                SegmentContents::Index(index) => Writer::Index(index, SegmentWriter::default()),
                SegmentContents::Columns(_) => Writer::Columns(ColumnWriter::default(), Vec::new()),
            },
            effort: Effort::default(),
            names: Vec::new(),
        }
    }

    fn fill_ppm(&self) -> u32 {
        let fill_ppm = self.effort.fill_ppm();
        let is_out_of_paths = matches!(&self.writer, Writer::Columns(writer, _) if writer.is_out_of_paths());
        if is_out_of_paths && fill_ppm >= SEGMENT_FILL_PPM_MIN { FULL_PPM } else { fill_ppm }
    }

    fn is_full(&self) -> bool {
        self.fill_ppm() >= FULL_PPM
    }

    fn add_content(&mut self, name: &DocumentName, info: &VersionInfo) -> Result<(), DamagedBlock> {
        let document = keyspace::document(self.source.shard, self.source.container, name);
        match &mut self.writer {
            Writer::Index(index, writer) => {
                add_to_index(writer, index, &self.blocks, &document, name, info)?;
                self.effort.written_bytes = writer.bytes() as u64;
            }
            Writer::Columns(writer, names) => {
                let before = writer.bytes();
                if self.source.contents.format().is_current() {
                    add_columns(writer, &self.blocks, &document, info)?;
                } else {
                    writer.add();
                }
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

    fn add_newest(&mut self, name: DocumentName) -> Result<(), IndexingError> {
        let info = self.versions.find(&keyspace::document(self.source.shard, self.source.container, &name))?;
        self.add(name, info)
    }

    /// Returns whether all have fitted.
    pub(super) fn add_named(&mut self, names: BTreeSet<DocumentName>) -> Result<bool, IndexingError> {
        for name in names {
            if self.is_full() {
                return Ok(false);
            }
            self.add_newest(name)?;
        }
        Ok(true)
    }

    /// Adds as many documents of the merged segments as fit. Those that cannot be copied are read again, for they may be intact
    /// although a segment is not. So are those of outdated columns, and of columns below `compact_below`, whose versions may have
    /// been purged.
    pub(super) fn add_merged(
        &mut self,
        keys: &IndexKeys,
        merged: &[Segment],
        compact_below: u64,
    ) -> Result<(), IndexingError> {
        let view = self.source.view;
        let mut reader = SegmentReader::new(view, keys);
        let row_bytes = match &self.writer {
            Writer::Index(index, _) => Some(index.definition.dimensions().map_or(0, row_bytes)),
            Writer::Columns(..) => None,
        };
        let mut words =
            Vec::from_iter(merged.iter().map(|listed| MergeSource::read(&mut reader, listed, row_bytes?).ok()));
        let parts = Vec::from_iter(merged.iter().map(|listed| StoredParts { view, keys, segment: listed.id }));
        let segments = Vec::from_iter(merged.iter().zip(&parts).map(|(listed, parts)| {
            let is_current = listed.format.is_current() && self.source.contents.format().is_current();
            (is_current && listed.id >= compact_below).then(|| columns::Segment::open(parts, listed.documents).ok())?
        }));
        let mut columns = Vec::from_iter(segments.iter().map(|segment| columns::MergeSource::new(segment.as_ref()?)));
        for (name, Location { segment, document }) in current_documents(&mut reader, merged)? {
            if self.is_full() {
                break;
            }
            checkpoint();
            match (&mut self.writer, &mut words[segment], &mut columns[segment]) {
                (Writer::Index(_, writer), Some(source), _) => {
                    source.copy(document, &name, writer);
                    self.effort.written_bytes = writer.bytes() as u64;
                }
                (Writer::Columns(writer, names), _, Some(source)) => {
                    let before = writer.bytes();
                    if !source.copy(document, writer) {
                        self.add_newest(name)?;
                        continue;
                    }
                    names.push(name.clone());
                    self.effort.written_bytes += (writer.bytes() - before + name.as_str().len()) as u64;
                }
                _ => {
                    self.add_newest(name)?;
                    continue;
                }
            }
            self.effort.documents += 1;
            self.names.push(name);
        }
        Ok(())
    }

    /// Returns whether it has reached the end of the container.
    pub(super) fn add_following(&mut self) -> Result<bool, IndexingError> {
        while !self.is_full() {
            let Some((name, info)) = self.versions.next_document()? else { return Ok(true) };
            self.add(name, Some(info))?;
        }
        Ok(false)
    }

    /// Completes an update, whose manifest still lists the earlier segments.
    pub(super) fn finish(self, mut update: SegmentUpdate, keys: &IndexKeys) -> Result<SegmentUpdate, KvError> {
        let fill_ppm = self.fill_ppm();
        let mut reader = SegmentReader::new(self.source.view, keys);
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
        let labels = match &self.writer {
            Writer::Index(_, writer) => labels_of(self.source, writer.names())?,
            Writer::Columns(_, names) => labels_of(self.source, names.iter())?,
        };
        let (documents, inexact, mut parts) = match self.writer {
            Writer::Index(_, writer) => (writer.documents(), writer.inexact(), writer.finish()),
            Writer::Columns(writer, names) => {
                (names.len() as u32, writer.irregular(), column_parts::encode(names, writer.finish().0))
            }
        };
        if documents > 0 {
            let format = self.source.contents.format();
            manifest.segments.push(Segment { id: manifest.revision, documents, removed: 0, inexact, fill_ppm, format });
            parts.extend(labels::encode(&labels));
            update.parts = parts;
        }
        Ok(update)
    }
}

/// The newest labels of some sorted documents; empty if the container has none. A document that a merge has copied in an earlier
/// version is in the journal, so no reader relies on its label.
fn labels_of<'n>(
    source: SegmentSource<'_>,
    names: impl Iterator<Item = &'n DocumentName>,
) -> Result<Vec<Label>, KvError> {
    let SegmentSource { view, shard, container, .. } = source;
    if label_tallies::labels(view, shard, container)?.is_empty() {
        return Ok(Vec::new());
    }
    let mut versions =
        VisibleVersions::new(view, keyspace::container_range(shard, container), Timestamp::MAX, Caching::Keep);
    let label = |name| Ok(versions.find(&keyspace::document(shard, container, name))?.unwrap_or_default().label);
    names.map(label).collect()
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
