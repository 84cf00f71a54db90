//! Keeps the tuples that may be among the first of a sorted result. Most cost one comparison, with the last one kept.

use super::batch::{Batch, Collector, ResultRow};
use super::cells::{Cell, Cells, take_member};
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::distribute::{Sorting, kind_of};
use std::cmp::Ordering;

struct Tuple {
    /// Rises in document order.
    number: usize,
    document: u32,
    keys: Vec<Option<Cell>>,
    items: u64,
}

pub(super) struct Ranking<'p> {
    sorting: &'p Sorting,
    current: Moment,
    /// Each tuple that is kept has an item, so this many are enough.
    wanted: usize,
    tuples: Vec<Tuple>,
    added: usize,
    /// A later tuple has to sort before these keys.
    threshold: Option<Vec<Option<Cell>>>,
    /// The first value of each key.
    samples: Vec<Option<Cell>>,
    keys: Vec<Option<Cell>>,
    /// How keys of several kinds compare depends on all of them.
    is_unordered: bool,
}

impl<'p> Ranking<'p> {
    pub(super) fn new(sorting: &'p Sorting, items: u64, current: Moment) -> Self {
        Self {
            sorting,
            current,
            wanted: usize::try_from(items).unwrap_or(usize::MAX).max(1),
            tuples: Vec::new(),
            added: 0,
            threshold: None,
            samples: vec![None; sorting.keys()],
            keys: vec![None; sorting.keys()],
            is_unordered: false,
        }
    }

    /// The order by the engine. `None`: the values have none.
    fn order_of_values(
        &self,
        key: usize,
        one: Option<Cell>,
        other: Option<Cell>,
        cells: &Cells<'_>,
    ) -> Option<Ordering> {
        let value = |cell: Option<Cell>| cell.and_then(|cell| cells.value(cell));
        self.sorting.compare(key, &value(one), &value(other), self.current).ok()
    }

    #[inline]
    fn order(&self, one: &[Option<Cell>], other: &[Option<Cell>], cells: &Cells<'_>) -> Ordering {
        for (key, (one, other)) in one.iter().zip(other).enumerate() {
            let quick = match one.zip(*other) {
                Some((Cell::Double(one), Cell::Double(other))) => {
                    f64::from_bits(one).partial_cmp(&f64::from_bits(other))
                }
                _ if one == other => Some(Ordering::Equal),
                Some((Cell::Integer(one), Cell::Integer(other))) => Some(one.cmp(&other)),
                Some((Cell::String(one), Cell::String(other))) if !self.sorting.is_collated(key) => {
                    Some(cells.text(one).cmp(&cells.text(other)))
                }
                Some((Cell::JsonNumber(one), Cell::JsonNumber(other))) => {
                    cells.number(one).partial_cmp(&cells.number(other)).filter(|order| order.is_ne())
                }
                _ => None,
            };
            if let Some(order) =
                quick.or_else(|| self.order_of_values(key, *one, *other, cells)).filter(|order| order.is_ne())
            {
                return if self.sorting.is_descending(key) { order.reverse() } else { order };
            }
        }
        Ordering::Equal
    }

    /// Whether a value can be ordered among the earlier ones of its key, so that [`Self::order`] is total.
    #[inline]
    fn admits(&mut self, key: usize, value: Cell, cells: &Cells<'_>) -> bool {
        let sample = *self.samples[key].get_or_insert(value);
        if std::mem::discriminant(&sample) == std::mem::discriminant(&value) && !matches!(value, Cell::Pooled(_)) {
            return true;
        }
        let kind = |cell: Cell| match cell {
            Cell::String(_) => Some(AtomicType::String),
            Cell::Pooled(index) => Some(kind_of(cells.pooled(index))),
            cell => cells.value(cell).map(|value| kind_of(&value)),
        };
        let own = kind(value);
        own == kind(sample)
            && (matches!(own, Some(AtomicType::String | AtomicType::Decimal))
                || self.order_of_values(key, Some(sample), Some(value), cells).is_some())
    }

    fn drop_losers(&mut self, cells: &Cells<'_>) {
        if self.tuples.len() > self.wanted {
            let mut tuples = std::mem::take(&mut self.tuples);
            let order = |one: &Tuple, other: &Tuple| {
                self.order(&one.keys, &other.keys, cells).then(one.number.cmp(&other.number))
            };
            self.threshold = Some(tuples.select_nth_unstable_by(self.wanted - 1, order).1.keys.clone());
            tuples.truncate(self.wanted);
            self.tuples = tuples;
        }
    }
}

impl Collector for Ranking<'_> {
    fn add(&mut self, document: u32, mut rows: &[Cell], cells: &Cells<'_>) -> Option<()> {
        while !rows.is_empty() {
            for key in 0..self.keys.len() {
                self.keys[key] = take_member(&mut rows).first().copied();
                if self.keys[key].is_some_and(|value| !self.admits(key, value, cells)) {
                    self.is_unordered = true;
                    return None;
                }
            }
            if let [Cell::Integer(items @ 1..)] = take_member(&mut rows)
                && self.threshold.as_ref().is_none_or(|last| self.order(&self.keys, last, cells).is_lt())
            {
                self.added += 1;
                self.tuples.push(Tuple { number: self.added, document, keys: self.keys.clone(), items: *items as u64 });
                if self.tuples.len() / 2 >= self.wanted {
                    self.drop_losers(cells);
                }
            }
        }
        Some(())
    }

    fn is_full(&self) -> bool {
        false
    }

    fn finish(mut self, cells: &mut Cells<'_>) -> Option<Batch> {
        if self.is_unordered {
            return None;
        }
        self.drop_losers(cells);
        self.tuples.sort_unstable_by_key(|tuple| tuple.number);
        let values = |keys: &[Option<Cell>]| keys.iter().map(|key| cells.values(key.as_slice())).collect::<Option<_>>();
        let row = |tuple: &Tuple| {
            Some(ResultRow {
                document: tuple.document,
                keys: values(&tuple.keys)?,
                items: tuple.items,
                is_plain: false,
            })
        };
        Some(Batch {
            rows: self.tuples.iter().map(row).collect::<Option<_>>()?,
            kinds: values(&self.samples)?,
            ..Batch::default()
        })
    }
}
