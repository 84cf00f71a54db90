//! The results of some documents, and what collects them.

use super::cells::{Cell, Cells, take_member};
use phoenixmldb_xdm::{Array, Function, Item, Sequence};
use phoenixmldb_xquery::distribute::SortKeys;

/// A partial group with its first document, a tuple of a page, or a document in which the fragment finds something.
#[derive(Debug)]
pub struct ResultRow {
    pub document: u32,
    pub keys: SortKeys,
    pub items: u64,
    /// The fragment finds no nodes in the document, so [`values`](super::SegmentEvaluation::values) has its result.
    pub is_plain: bool,
}

#[derive(Debug, Default)]
pub struct Batch {
    /// Their documents never descend, so that their names can be read in one pass.
    pub rows: Vec<ResultRow>,
    /// The documents that the fragment itself has to run over, in ascending order. They have no part in the rows.
    pub undecided: Vec<u32>,
    /// For a page, a value of each sort key that had any. All others were of the same kind.
    pub kinds: SortKeys,
    /// A path whose value an undecided document has lacked.
    pub lacking: Option<String>,
}

/// Turns the items of each document into the rows of a batch.
pub(super) trait Collector {
    /// `None` leaves the document undecided, and must have added nothing.
    fn add(&mut self, document: u32, items: &[Cell], cells: &Cells<'_>) -> Option<()>;

    fn is_full(&self) -> bool;

    /// `None` leaves all documents undecided.
    fn finish(self, cells: &mut Cells<'_>) -> Option<Batch>;
}

/// Finds the documents with any item, until there are enough items.
pub(super) struct Matches {
    pub(super) rows: Vec<ResultRow>,
    pub(super) missing: u64,
}

impl Collector for Matches {
    fn add(&mut self, document: u32, items: &[Cell], _: &Cells<'_>) -> Option<()> {
        let is_plain = !items.iter().any(|item| matches!(item, Cell::Node(_) | Cell::Text(_)));
        let items = items.len() as u64;
        self.missing = self.missing.saturating_sub(items);
        self.rows.extend((items > 0).then(|| ResultRow { document, keys: SortKeys::new(), items, is_plain }));
        Some(())
    }

    fn is_full(&self) -> bool {
        self.missing == 0
    }

    fn finish(self, _: &mut Cells<'_>) -> Option<Batch> {
        Some(Batch { rows: self.rows, ..Batch::default() })
    }
}

/// Collects what the fragment gives for each document.
pub(super) struct Results<'r> {
    /// The number of keys that precede the items of each tuple; 0 if the fragment gives no tuples.
    pub(super) tuple_keys: usize,
    pub(super) found: &'r mut Vec<(u32, Sequence)>,
}

impl Collector for Results<'_> {
    fn add(&mut self, document: u32, mut items: &[Cell], cells: &Cells<'_>) -> Option<()> {
        let results = if self.tuple_keys == 0 {
            cells.sequence(items)?
        } else {
            let mut tuples = Vec::new();
            while !items.is_empty() {
                let members = (0..=self.tuple_keys).map(|_| cells.sequence(take_member(&mut items)));
                tuples.push(Item::Function(Function::Array(Array::new(members.collect::<Option<_>>()?).into())));
            }
            Sequence::from(tuples)
        };
        self.found.push((document, results));
        Some(())
    }

    fn is_full(&self) -> bool {
        false
    }

    fn finish(self, _: &mut Cells<'_>) -> Option<Batch> {
        Some(Batch::default())
    }
}
