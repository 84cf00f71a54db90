//! External merge sort of a result that is too large for memory. Everything here blocks.
//!
//! ```text
//!  rows ─► runs, in arrival order ─► each run sorted in place ─► merged
//! ```
//!
//! Runs are sorted only after the last row has arrived, because `order by` converts the numbers of a key to the widest
//! type among all rows, which can make different numbers equal.

use crate::limits::SPILL_RECORD_BYTES;
use crate::results::spill_space::SpillFile;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::items::{ResultItem, value_from_wire, value_to_wire};
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xdm::atomic::compare::to_float;
use phoenixmldb_xquery::distribute::SortKeys;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// Size of the length that precedes each record, in bytes.
const HEADER_BYTES: usize = 8;

/// Returns the positions of tuples in their stable sort order.
pub(crate) type Order = Arc<dyn Fn(Vec<SortKeys>) -> Result<Vec<usize>, CoordinatorError> + Send + Sync>;

/// A tuple of the result.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) keys: SortKeys,
    pub(crate) items: Vec<ResultItem>,
}

pub(crate) fn damaged(error: impl ToString) -> CoordinatorError {
    CoordinatorError::Internal { what: "reading the temporary file of a query", reason: error.to_string() }
}

pub(crate) fn write_keys(mut writer: Writer, keys: &SortKeys) -> Writer {
    writer = writer.varint(keys.len() as u64);
    for key in keys {
        writer = writer.varint(key.len() as u64);
        for value in key {
            let (type_name, lexical) = value_to_wire(value);
            // A prefix could not be resolved again, and names have no order.
            let lexical = if type_name == "QName" { "name" } else { &lexical };
            writer = writer.bytes(type_name.as_bytes()).bytes(lexical.as_bytes());
        }
    }
    writer
}

fn write_record(out: &mut Vec<u8>, keys: &SortKeys, items: &[ResultItem]) {
    let mut writer = write_keys(Writer::new(), keys);
    for ResultItem { text, kind, document } in items {
        writer = writer.bytes(text.as_bytes()).bytes(kind.as_bytes()).bytes(document.as_bytes());
    }
    out.extend((writer.len() as u64).to_be_bytes());
    out.extend(writer.finish());
}

/// A row with many items becomes several records with the same keys, which a stable sort keeps together.
fn write_row(out: &mut Vec<u8>, row: &Row) {
    let mut from = 0;
    let mut bytes = 0;
    for (at, item) in row.items.iter().enumerate() {
        if bytes >= SPILL_RECORD_BYTES {
            write_record(out, &row.keys, &row.items[from..at]);
            (from, bytes) = (at, 0);
        }
        bytes += size_of::<ResultItem>() + item.text.len();
    }
    write_record(out, &row.keys, &row.items[from..]);
}

/// Size of the record at the start of `bytes`, with its header; `None` if the header is incomplete.
fn record_bytes(bytes: &[u8]) -> Option<usize> {
    usize::try_from(u64::from_be_bytes(*bytes.first_chunk()?)).ok()?.checked_add(HEADER_BYTES)
}

fn read_value(reader: &mut Reader<'_>) -> Result<Atomic, KvError> {
    value_from_wire(reader.text()?, reader.text()?).map_err(|error| KvError::damaged("sort key", error.to_string()))
}

pub(crate) fn read_keys(reader: &mut Reader<'_>) -> Result<SortKeys, KvError> {
    (0..reader.length()?).map(|_| (0..reader.length()?).map(|_| read_value(reader)).collect()).collect()
}

fn read_row(record: &[u8]) -> Result<Row, KvError> {
    let mut reader = Reader::new("sorted row", &record[HEADER_BYTES..]);
    let mut row = Row { keys: read_keys(&mut reader)?, items: Vec::new() };
    while !reader.is_empty() {
        let text = reader.text()?.to_owned();
        let kind = reader.text()?.to_owned();
        row.items.push(ResultItem { text, kind, document: reader.text()?.to_owned() });
    }
    Ok(row)
}

/// The widest floating-point type among the values of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Width {
    Exact,
    Float,
    Double,
}

impl Width {
    fn of(value: &Atomic) -> Self {
        match value {
            Atomic::Double(_) => Self::Double,
            Atomic::Float(_) => Self::Float,
            _ => Self::Exact,
        }
    }

    fn promote(self, value: &mut Atomic) {
        let promoted = match self {
            Self::Exact => None,
            Self::Float => to_float(value).map(Atomic::Float),
            Self::Double => value.to_double().map(Atomic::Double),
        };
        if let Some(promoted) = promoted {
            *value = promoted;
        }
    }
}

/// The part of a run that has not been merged yet.
struct Run {
    unread: Range<u64>,
    buffer: Vec<u8>,
    /// Bytes at the start of `buffer` that have been consumed.
    consumed: usize,
}

impl Run {
    fn next_record(&mut self, file: &SpillFile) -> Result<Option<&[u8]>, CoordinatorError> {
        loop {
            let buffered = self.buffer.len() - self.consumed;
            let needed = record_bytes(&self.buffer[self.consumed..]).unwrap_or(HEADER_BYTES);
            if needed <= buffered {
                self.consumed += needed;
                return Ok(Some(&self.buffer[self.consumed - needed..self.consumed]));
            }
            if self.unread.is_empty() {
                return if buffered == 0 { Ok(None) } else { Err(damaged("a record is incomplete")) };
            }
            let more = ((needed - buffered).max(SPILL_RECORD_BYTES) as u64).min(self.unread.end - self.unread.start);
            self.buffer = self.buffer.split_off(std::mem::take(&mut self.consumed));
            self.buffer.resize(buffered + more as usize, 0);
            file.read(self.unread.start, &mut self.buffer[buffered..])?;
            self.unread.start += more;
        }
    }
}

/// Rows on disk. Add all of them, call [`Self::sort_next_run`] until it returns false, then read them in order.
pub(crate) struct SpilledRows {
    file: SpillFile,
    order: Order,
    widths: Vec<Width>,
    runs: Vec<Run>,
    sorted_runs: usize,
    /// The next row of each sorted run that has one, with the run's position, in sort order.
    heads: VecDeque<(usize, Row)>,
}

impl SpilledRows {
    pub(crate) fn new(file: SpillFile, order: Order) -> Self {
        Self { file, order, widths: Vec::new(), runs: Vec::new(), sorted_runs: 0, heads: VecDeque::new() }
    }

    /// Appends rows as one run.
    pub(crate) fn add_run(&mut self, rows: Vec<Row>) -> Result<(), CoordinatorError> {
        let mut bytes = Vec::new();
        for row in rows {
            self.widths.resize(self.widths.len().max(row.keys.len()), Width::Exact);
            for (width, key) in self.widths.iter_mut().zip(&row.keys) {
                *width = key.iter().map(Width::of).fold(*width, Width::max);
            }
            write_row(&mut bytes, &row);
        }
        let start = self.file.append(&bytes)?;
        self.runs.push(Run { unread: start..start + bytes.len() as u64, buffer: Vec::new(), consumed: 0 });
        Ok(())
    }

    fn promoted(&self, mut keys: SortKeys) -> SortKeys {
        for (width, key) in self.widths.iter().zip(&mut keys) {
            key.iter_mut().for_each(|value| width.promote(value));
        }
        keys
    }

    /// Sorts one more run. Returns false if none was left.
    pub(crate) fn sort_next_run(&mut self) -> Result<bool, CoordinatorError> {
        let Some(Range { start, end }) = self.runs.get(self.sorted_runs).map(|run| run.unread.clone()) else {
            return Ok(false);
        };
        let mut bytes = vec![0; (end - start) as usize];
        self.file.read(start, &mut bytes)?;
        let mut records: Vec<&[u8]> = Vec::new();
        let mut keys: Vec<SortKeys> = Vec::new();
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            let split = record_bytes(rest).and_then(|length| rest.split_at_checked(length));
            let (record, after) = split.ok_or_else(|| damaged("a record is incomplete"))?;
            let read = read_keys(&mut Reader::new("sorted row", &record[HEADER_BYTES..]));
            keys.push(self.promoted(read.map_err(damaged)?));
            records.push(record);
            rest = after;
        }
        let mut offset = start;
        let mut pending: Vec<u8> = Vec::new();
        for position in (self.order)(keys)? {
            pending.extend_from_slice(records[position]);
            if pending.len() >= SPILL_RECORD_BYTES {
                self.file.overwrite(offset, &pending)?;
                offset += pending.len() as u64;
                pending.clear();
            }
        }
        self.file.overwrite(offset, &pending)?;
        self.advance(self.sorted_runs)?;
        self.sorted_runs += 1;
        Ok(true)
    }

    /// Puts the next row of a run in its place among the heads.
    fn advance(&mut self, run: usize) -> Result<(), CoordinatorError> {
        let Some(record) = self.runs[run].next_record(&self.file)? else { return Ok(()) };
        let Row { keys, items } = read_row(record).map_err(damaged)?;
        let keys = self.promoted(keys);
        let mut places = 0..self.heads.len();
        while !places.is_empty() {
            let middle = places.start.midpoint(places.end);
            let (other_run, other) = &self.heads[middle];
            // The earlier run goes first, so that it wins a tie.
            let own = usize::from(run > *other_run);
            let mut pair = vec![keys.clone(), other.keys.clone()];
            pair.swap(0, own);
            let is_before = (self.order)(pair)?.first() == Some(&own);
            places = if is_before { places.start..middle } else { middle + 1..places.end };
        }
        self.heads.insert(places.start, (run, Row { keys, items }));
        Ok(())
    }

    /// The next items in sort order, about `bytes_max` of them; `None` after the last.
    pub(crate) fn next_items(&mut self, bytes_max: usize) -> Result<Option<Vec<ResultItem>>, CoordinatorError> {
        if self.heads.is_empty() {
            return Ok(None);
        }
        let mut items: Vec<ResultItem> = Vec::new();
        let mut bytes = 0;
        while bytes < bytes_max
            && let Some((run, row)) = self.heads.pop_front()
        {
            bytes += size_of::<Row>() + row.items.iter().map(|item| item.text.len()).sum::<usize>();
            items.extend(row.items);
            self.advance(run)?;
        }
        Ok(Some(items))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::spill_space::SpillSpace;
    use phoenixmldb_protocol::time::utc;
    use phoenixmldb_xquery::distribute::{FragmentPlan, Reduction};
    use proptest::prelude::*;

    /// The order of an `order by` clause over the keys `$a` and `$b`.
    fn order_by(clause: &str) -> Order {
        let fragment = format!(
            "(# Q{{urn:phoenixmldb:fragment}}first 1 #) {{ for $d in $Q{{urn:phoenixmldb:fragment}}documents \
             let $a := $d/a, $b := $d/b order by {clause} return [($a), ($b), (1)] }}"
        );
        let Reduction::First(_, sorting) = FragmentPlan::analyze(&fragment).unwrap().reduction else {
            panic!("the fragment is not sorted");
        };
        Arc::new(move |keys| {
            let order = sorting.order(keys, utc(0));
            order.map_err(|error| CoordinatorError::QueryLimit { what: error.code.local.to_string() })
        })
    }

    fn spilled(rows: &[Row], run_rows: usize, order: &Order) -> Result<Vec<ResultItem>, CoordinatorError> {
        let space = Arc::new(SpillSpace::new(std::env::temp_dir(), u64::MAX));
        let mut spilled = SpilledRows::new(space.create_file()?, order.clone());
        rows.chunks(run_rows).try_for_each(|run| spilled.add_run(run.to_vec()))?;
        while spilled.sort_next_run()? {}
        let mut all = Vec::new();
        while let Some(items) = spilled.next_items(100)? {
            all.extend(items);
        }
        Ok(all)
    }

    fn in_memory(rows: &[Row], order: &Order) -> Result<Vec<ResultItem>, CoordinatorError> {
        let order = order(rows.iter().map(|row| row.keys.clone()).collect())?;
        Ok(order.into_iter().flat_map(|position| rows[position].items.clone()).collect())
    }

    fn key(values: &'static [(&str, &str)]) -> impl Strategy<Value = Vec<Atomic>> {
        let value = prop::sample::select(values).prop_map(|(name, lexical)| value_from_wire(name, lexical).unwrap());
        prop::option::weighted(0.9, value).prop_map(Vec::from_iter)
    }

    /// Neighbours differ as integers, and are equal as floats or doubles.
    const NUMBERS: &[(&str, &str)] = &[
        ("integer", "16777216"),
        ("integer", "16777217"),
        ("integer", "9007199254740992"),
        ("integer", "9007199254740993"),
        ("decimal", "0.1"),
        ("float", "0.1"),
        ("double", "NaN"),
    ];
    const TEXTS: &[(&str, &str)] = &[("string", "a"), ("string", "A"), ("untypedAtomic", "b"), ("anyURI", "B")];
    const MIXED: &[(&str, &str)] = &[("string", "a"), ("string", "b"), ("untypedAtomic", "c"), ("date", "2026-01-01")];

    proptest! {
        #[test]
        fn a_spilled_sort_has_the_order_and_errors_of_one_in_memory(
            keys in prop::collection::vec((key(NUMBERS), key(TEXTS), key(MIXED), 0usize..3), 0..14),
            run_rows in 1usize..6,
            is_mixed: bool,
            clause in prop::sample::select(&[
                "$a, $b",
                "$a descending empty greatest, $b descending",
                "$a, $b collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'",
            ][..]),
        ) {
            let row = |(number, (first, text, mixed, items)): (usize, (_, _, _, usize))| {
                let item = |at: usize| ResultItem { text: format!("{number}.{at}"), kind: "k".into(), document: "d".into() };
                Row { keys: vec![first, if is_mixed { mixed } else { text }], items: (0..items).map(item).collect() }
            };
            let rows: Vec<Row> = keys.into_iter().enumerate().map(row).collect();
            let order = order_by(clause);
            let found = spilled(&rows, run_rows, &order).map_err(|error| error.to_string());
            prop_assert_eq!(found, in_memory(&rows, &order).map_err(|error| error.to_string()));
        }
    }

    #[test]
    fn rows_larger_than_a_record_stay_together() {
        let row = |number: i64| {
            let text = |at: usize| format!("{number}.{at}{}", "x".repeat(SPILL_RECORD_BYTES / 2 * at));
            let items = (0..5).map(|at| ResultItem { text: text(at), ..ResultItem::default() }).collect();
            Row { keys: vec![vec![Atomic::integer(number % 2)], Vec::new()], items }
        };
        let rows: Vec<Row> = (0..5).map(row).collect();
        let order = order_by("$a, $b");
        assert!(spilled(&rows, 2, &order).unwrap() == in_memory(&rows, &order).unwrap());
    }
}
