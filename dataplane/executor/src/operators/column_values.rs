//! Sends results that columns have computed, in the order of their documents.
//!
//! Segments overlap in names, and a scan can decline only before it has sent anything. A first pass has therefore only noted which
//! documents give values. This one merges their names, and evaluates them again, a window at a time.

use super::writer::Writer;
use crate::access::column_searches::{ColumnSearches, SegmentSearches};
use crate::access::scan::{Scan, Scanned};
use crate::access::stored_segment::StoredSegment;
use crate::error::Result;
use crate::limits::{COLUMN_NAMES_AHEAD_MAX, COLUMN_VALUES_HELD_MAX};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use fixedbitset::{FixedBitSet, IntoOnes};
use phoenixmldb_columns::{Evaluation, Segment};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xquery::distribute::Runner;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap, VecDeque};

/// The documents of one segment that give values.
struct Cursor<'a> {
    stored: &'a StoredSegment<'a>,
    ahead: VecDeque<(DocumentName, u32)>,
    rest: IntoOnes,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    name: DocumentName,
    cursor: usize,
    number: u32,
}

/// The documents of all segments that give values.
#[derive(Default)]
pub(super) struct PlainDocuments<'a> {
    cursors: Vec<Cursor<'a>>,
    /// The next document of each cursor.
    heads: BinaryHeap<Reverse<Place>>,
}

impl<'a> PlainDocuments<'a> {
    pub(super) fn add(&mut self, stored: &'a StoredSegment<'a>, documents: FixedBitSet) {
        if !documents.is_clear() {
            self.cursors.push(Cursor { stored, ahead: VecDeque::new(), rest: documents.into_ones() });
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cursors.is_empty()
    }

    fn advance(&mut self, cursor: usize, ahead_max: usize) -> Result<()> {
        let Cursor { stored, ahead, rest } = &mut self.cursors[cursor];
        if ahead.is_empty() {
            let numbers: Vec<u32> = rest.take(ahead_max).map(|number| number as u32).collect();
            ahead.extend(stored.names(&numbers)?.into_iter().zip(numbers));
        }
        self.heads.extend(ahead.pop_front().map(|(name, number)| Reverse(Place { name, cursor, number })));
        Ok(())
    }

    /// The next documents, by their cursors.
    fn next_window(&mut self, documents_max: usize) -> Result<BTreeMap<usize, Vec<Place>>> {
        let mut window: BTreeMap<usize, Vec<Place>> = BTreeMap::new();
        for _ in 0..documents_max {
            let Some(Reverse(place)) = self.heads.pop() else { break };
            self.advance(place.cursor, scaled(COLUMN_NAMES_AHEAD_MAX).max(1))?;
            window.entry(place.cursor).or_default().push(place);
        }
        Ok(window)
    }
}

pub(super) struct ValueSender<'a, 'p> {
    pub(super) run: &'a ShardRun<'a>,
    pub(super) evaluation: Evaluation<'p>,
    pub(super) searches: &'p ColumnSearches<'a>,
    /// The most items that a document has given in the first pass.
    pub(super) items_max: usize,
}

impl ValueSender<'_, '_> {
    /// `unread` has the other documents of the result, in name order. The fragment runs over them in their turn.
    pub(super) fn send(mut self, mut plain: PlainDocuments<'_>, unread: Vec<DocumentName>) -> Result<()> {
        let mut unread = unread.into_iter().peekable();
        let mut writer = Writer::new(self.run);
        let mut runner = None;
        (0..plain.cursors.len()).try_for_each(|cursor| plain.advance(cursor, 1))?;
        let documents_max = (scaled(COLUMN_VALUES_HELD_MAX) / self.items_max.max(1)).max(1);
        while !plain.heads.is_empty() {
            let mut known = BTreeMap::new();
            let mut others = Vec::new();
            for (cursor, places) in plain.next_window(documents_max)? {
                self.run.task.checkpoint()?;
                let mut found = self.values(plain.cursors[cursor].stored, &places).into_iter().peekable();
                for Place { name, number, .. } in places {
                    match found.next_if(|(document, _)| *document == number) {
                        Some((_, results)) => drop(known.insert(name, results)),
                        None => others.push(name),
                    }
                }
            }
            let next = plain.heads.peek().map(|Reverse(place)| &place.name);
            others.extend(std::iter::from_fn(|| unread.next_if(|name| next.is_none_or(|next| name < next))));
            others.sort_unstable();
            self.send_window(&mut writer, &mut runner, known, others)?;
        }
        Ok(())
    }

    fn values(&mut self, stored: &StoredSegment<'_>, places: &[Place]) -> Vec<(u32, Sequence)> {
        let Ok(segment) = Segment::open(stored, stored.listed.documents) else { return Vec::new() };
        let numbers: Vec<u32> = places.iter().map(|place| place.number).collect();
        let texts = SegmentSearches::new(self.searches, stored, &numbers);
        self.evaluation.of_segment(&segment, &texts).values(&numbers)
    }

    fn send_window(
        &self,
        writer: &mut Writer<'_>,
        runner: &mut Option<Runner>,
        known: BTreeMap<DocumentName, Sequence>,
        others: Vec<DocumentName>,
    ) -> Result<()> {
        let run = self.run;
        let mut known = known.into_iter().peekable();
        if !others.is_empty() {
            let runner = runner.get_or_insert_with(|| run.fragment.plan.query.runner(&run.context(&[])));
            let scan = Scan { run, documents: Scanned::named(others), joined_trees: HashMap::new() };
            scan.each_document(|document, tree| {
                while let Some((name, results)) = known.next_if(|(name, _)| name.as_str() < document.name.as_str()) {
                    writer.add_named_results(name.as_str(), &results)?;
                }
                writer.add_results(&tree, &run_over(runner, &tree)?).map(|()| true)
            })?;
        }
        known.try_for_each(|(name, results)| writer.add_named_results(name.as_str(), &results))
    }
}
