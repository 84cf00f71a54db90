//! Scans the segments of a vector index on all cores, and yields their documents from the highest bound down.

use super::filter::{Filtering, ShardVectors};
use crate::access::stored_segment::StoredSegment;
use crate::cache::Caches;
use crate::cache::segments::{SegmentKey, TextTable, cached};
use crate::error::{Result, failed};
use crate::fragment::IndexedNearest;
use crate::limits::SCANNED_BYTES_PER_THREAD_MIN;
use crate::replica::shared_snapshot::OwnedSnapshot;
use crate::scale::scaled;
use crate::vectors::{Probe, Rows, row_bytes};
use fixedbitset::FixedBitSet;
use phoenixmldb_runtime::threads::parallel;
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::manifest::Segment;
use phoenixmldb_store::segments::reader::SegmentReader;
use phoenixmldb_store::segments::texts::Texts;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xquery::distribute::nearest::Nearest;
use std::collections::BinaryHeap;
use std::sync::Arc;

/// A bound in millionths, rounded up, which sorts faster than a float.
type Bound = i32;

const MILLIONTHS: f32 = 1e6;

/// About as many vectors exceed the highest bound in such a sample.
const VECTORS_PER_SAMPLE: usize = 64;

/// A vector of a segment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Scanned {
    bound: Bound,
    text: u32,
}

/// The scan of one segment, which another thread can run.
struct Scan {
    snapshot: Arc<OwnedSnapshot>,
    keys: IndexKeys,
    listed: Segment,
    key: SegmentKey,
    caches: Arc<Caches>,
    table: Arc<TextTable>,
    /// For each path, whether it leads to a field.
    selected: Vec<bool>,
    documents: FixedBitSet,
    may_combine_fields: bool,
    probe: Arc<Probe>,
    candidates: Option<usize>,
}

/// What a scan has found.
#[derive(Default)]
struct Found {
    /// The highest bounds. Most searches end before they need more of a segment, which spares ordering the others.
    best: BinaryHeap<Scanned>,
    others: Vec<Scanned>,
    /// For an approximate search: the distance and the text of each candidate.
    candidates: Vec<(u16, u32)>,
}

impl Found {
    fn new(mut others: Vec<Scanned>, candidates: Vec<(u16, u32)>) -> Self {
        let sampled = others.iter().step_by(VECTORS_PER_SAMPLE).map(|vector| vector.bound);
        let least = sampled.max().unwrap_or(Bound::MIN);
        let mut best = Vec::new();
        let mut at = 0;
        while let Some(skipped) = others[at..].iter().position(|vector| vector.bound >= least) {
            at += skipped;
            best.push(others.swap_remove(at));
        }
        Self { best: best.into(), others, candidates }
    }

    fn pop(&mut self) -> Option<Scanned> {
        if self.best.is_empty() {
            self.best = std::mem::take(&mut self.others).into();
        }
        self.best.pop()
    }
}

impl Scan {
    fn rows(&self) -> Result<Arc<Rows>> {
        cached(&self.caches.segments.vectors, self.key, || {
            let (dimensions, reader) = (self.probe.dimensions(), SegmentReader::new(&*self.snapshot, &self.keys));
            let bytes =
                reader.vectors(&self.listed, self.table.texts.paths.len() * row_bytes(dimensions)).map_err(failed)?;
            let rows = Rows::new(bytes, dimensions);
            let heap_bytes = rows.heap_bytes();
            Ok((Arc::new(rows), heap_bytes))
        })
    }

    fn run(self) -> Result<Found> {
        let mut texts = Vec::with_capacity(self.documents.count_ones(..));
        let mut unbounded = Vec::new();
        let Texts { paths, first_texts, .. } = &self.table.texts;
        // Every document has a text, so equal counts mean that their numbers agree.
        let is_plain = paths.len() == first_texts.len();
        for document in self.documents.ones() {
            if is_plain {
                if self.selected[paths[document] as usize] {
                    texts.push(document as u32);
                }
                continue;
            }
            let before = texts.len();
            texts.extend(self.table.texts_of(document as u32).filter(|text| self.selected[self.table.path_of(*text)]));
            if self.may_combine_fields && texts.len() > before + 1 {
                unbounded.push(Scanned { bound: Bound::MAX, text: texts[before] });
                texts.truncate(before);
            }
        }
        let rows = self.rows()?;
        let mut candidates = Vec::new();
        if let Some(count) = self.candidates {
            candidates.extend(rows.distances(&self.probe, &texts).into_iter().zip(texts));
            keep_lowest(&mut candidates, count);
            texts = candidates.iter().map(|(_, text)| *text).collect();
        }
        let scanned = |(text, bound): (u32, f32)| Scanned { bound: (bound * MILLIONTHS) as Bound + 2, text };
        let mut vectors = Vec::from_iter(rows.bounds(&self.probe, &texts).into_iter().map(scanned));
        vectors.extend(unbounded);
        Ok(Found::new(vectors, candidates))
    }
}

fn keep_lowest<T: Ord>(all: &mut Vec<T>, count: usize) {
    if all.len() > count {
        all.select_nth_unstable(count);
        all.truncate(count);
    }
}

/// Leaves the scans of one shard only so many candidates in all.
fn limit_candidates(found: &mut [Found], count: usize) {
    let mut distances = Vec::from_iter(found.iter().flat_map(|found| &found.candidates).map(|(distance, _)| *distance));
    keep_lowest(&mut distances, count);
    let farthest = distances.into_iter().max().unwrap_or(0);
    for Found { best, others, candidates } in found {
        candidates.retain(|(distance, _)| *distance > farthest);
        candidates.sort_unstable_by_key(|(_, text)| *text);
        let is_kept = |vector: &Scanned| candidates.binary_search_by_key(&vector.text, |(_, text)| *text).is_err();
        best.retain(is_kept);
        others.retain(is_kept);
    }
}

pub(super) struct Next {
    /// The most that the similarity of any remaining vector can be.
    pub(super) bound: f64,
    pub(super) shard: usize,
    segment: usize,
    text: u32,
}

struct ScannedSegment<'a> {
    shard: usize,
    stored: StoredSegment<'a>,
    table: Arc<TextTable>,
}

pub(super) struct Bounds<'a> {
    segments: Vec<ScannedSegment<'a>>,
    found: Vec<Found>,
    /// The highest remaining vector of each segment.
    heads: BinaryHeap<(Scanned, usize)>,
}

impl<'a> Bounds<'a> {
    pub(super) fn scan(
        shards: &'a [ShardVectors<'a>],
        nearest: &Nearest,
        wanted: &IndexedNearest,
        filtering: Filtering,
        candidates: Option<usize>,
    ) -> Result<Self> {
        let (mut segments, mut scans, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (place, shard) in shards.iter().enumerate() {
            let allowed = shard.set.all(shard.run.reader).zip(shard.allowed(nearest, wanted, filtering)?);
            for (stored, documents) in allowed.filter(|(_, documents)| !documents.is_clear()) {
                shard.run.task.checkpoint()?;
                let table = stored.table()?;
                bytes += documents.count_ones(..) * row_bytes(wanted.probe.dimensions());
                scans.push(Scan {
                    snapshot: shard.view.snapshot.clone(),
                    keys: shard.set.keys.clone(),
                    listed: *stored.listed,
                    key: stored.key(),
                    caches: stored.reader.caches.clone(),
                    selected: table.selected_paths(&nearest.field_path),
                    table: table.clone(),
                    documents,
                    may_combine_fields: nearest.may_combine_fields,
                    probe: wanted.probe.clone(),
                    candidates,
                });
                segments.push(ScannedSegment { shard: place, stored, table });
            }
        }
        let task = shards[0].run.task;
        let results =
            parallel::map(scans, bytes / scaled(SCANNED_BYTES_PER_THREAD_MIN), Scan::run, || task.checkpoint())?;
        let mut found: Vec<Found> = results.into_iter().map(|result| result.map_err(failed)?).collect::<Result<_>>()?;
        if let Some(count) = candidates {
            let mut rest = &mut found[..];
            for of_shard in segments.chunk_by(|one, other| one.shard == other.shard) {
                limit_candidates(rest.split_off_mut(..of_shard.len()).unwrap_or_default(), count);
            }
        }
        let heads = found.iter_mut().enumerate().filter_map(|(segment, found)| Some((found.pop()?, segment))).collect();
        Ok(Self { segments, found, heads })
    }

    pub(super) fn next(&mut self) -> Option<Next> {
        let (Scanned { bound, text }, segment) = self.heads.pop()?;
        self.heads.extend(self.found[segment].pop().map(|next| (next, segment)));
        Some(Next {
            bound: f64::from(bound) / f64::from(MILLIONTHS),
            shard: self.segments[segment].shard,
            segment,
            text,
        })
    }

    pub(super) fn name(&self, next: &Next) -> Result<Vec<DocumentName>> {
        let ScannedSegment { stored, table, .. } = &self.segments[next.segment];
        stored.names(&[table.texts.document_of(next.text as usize)])
    }
}
