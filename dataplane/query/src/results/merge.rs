//! Brings the results of the shards to the reader.
//!
//! ```text
//!  shard A ─┐
//!  shard B ─┼─► Merge: least document name first ─┬─► ResultSender: counts, bounds ─► the reader
//!  shard C ─┘                                     └─► all tuples, sorted by their keys ─► ResultSender
//! ```
//!
//! Merging keeps one part of each shard in memory, and a slow reader makes the shards wait. A sort or a grouping that
//! exceeds its share of memory spills to disk.

use crate::coordinator::QueryCoordinator;
use crate::limits::{
    QUERY_MEMORY_PER_GROUP_BYTES, SORT_MEMORY_BYTES_MAX, SPILL_RECORD_BYTES, SPILL_RUN_BYTES_MIN, TASK_SORTED_ROWS_MAX,
};
use crate::monitoring::running_queries::Sent;
use crate::request::{ResultPart, Summary};
use crate::results::batch::ItemBatch;
use crate::results::csv::{CsvRows, has_rows};
use crate::results::group_spill::SpilledGroups;
pub(crate) use crate::results::partial_groups::PartialColumn;
use crate::results::partial_groups::{FoldedGroups, Partial, size_of_tuple, sort_by_document};
use crate::results::spill::{Order, Row, SpilledRows};
use crate::results::spill_space::SpillSpace;
use futures::{FutureExt, StreamExt};
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_memory::ledger;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::item_size;
use phoenixmldb_protocol::items::{OutputForm, ResultItem};
use phoenixmldb_protocol::transport::{FragmentPart, FragmentStream, TransportError, Tuple};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_runtime::limits::BLOCKING_BYTES_MIN;
use phoenixmldb_types::ShardId;
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xdm::atomic::{Identity, Moment};
use phoenixmldb_xquery::distribute::{SortKeys, Sorting};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Turns the failure of a shard's stream into the error of the query.
pub(crate) type ErrorMapper = Arc<dyn Fn(ShardId, TransportError) -> CoordinatorError + Send + Sync>;

/// Sends a result to its reader, counts the items, and enforces the bound.
pub(crate) struct ResultSender {
    pub(crate) sender: mpsc::Sender<Result<ResultPart, CoordinatorError>>,
    pub(crate) items_max: u64,
    /// Cut a longer result off, instead of failing.
    pub(crate) truncate: bool,
    /// What the first piece says about the whole result.
    pub(crate) form: Option<Box<OutputForm>>,
    /// The rows of a CSV result that have been counted but not sent.
    pub(crate) csv: Option<Box<CsvRows>>,
    pub(crate) summary: Summary,
    /// The only item so far is 0.
    pub(crate) is_zero: bool,
    /// What operators see of the result.
    pub(crate) sent: Arc<Sent>,
}

/// The reader has gone, or the result has been cut off.
pub(crate) struct ReaderDone;

impl ResultSender {
    /// Prepares for running the query again. Only allowed before the first item has been sent.
    pub(crate) fn reset(&mut self) {
        let Summary { shards_total, kind, .. } = self.summary;
        self.summary = Summary { shards_total, kind, ..Summary::default() };
    }

    fn is_exceeded_by(&self, batch: &ItemBatch) -> bool {
        batch.lengths.len() as u64 > self.items_max - self.summary.items
    }

    /// Sends one piece. Error: the result is too long.
    pub(crate) async fn send(&mut self, mut batch: ItemBatch) -> Result<Result<(), ReaderDone>, CoordinatorError> {
        let room = self.items_max - self.summary.items;
        let full = self.is_exceeded_by(&batch);
        if full && !self.truncate {
            return Err(CoordinatorError::TooManyResults { max: self.items_max });
        }
        if full {
            batch.truncate(usize::try_from(room).unwrap_or(usize::MAX));
        }
        let (count, bytes) = (batch.lengths.len() as u64, batch.text.len() as u64);
        if let Some(message) = batch.lengths.iter().copied().find_map(item_size::refusal) {
            return Err(CoordinatorError::Query {
                code: item_size::ERROR_CODE.to_owned(),
                message,
                place: None,
                module: None,
                cause: None,
            });
        }
        self.summary.items += count;
        if let Some((text, _)) = batch.items().next() {
            self.is_zero = self.summary.items == 1 && text == "0";
        }
        self.summary.truncated |= full;
        let gone = if has_rows(&batch) {
            self.csv.get_or_insert_with(|| CsvRows::new(self.form.as_deref())).add(&batch)?;
            self.send_lines().await?.is_err()
        } else {
            batch.form = self.form.take_if(|_| count > 0);
            batch.served = Some(Box::new(self.summary.served.clone()));
            count > 0 && self.sender.send(Ok(ResultPart::Items(batch))).await.is_err()
        };
        self.sent.add(count, bytes);
        Ok(if gone || full { Err(ReaderDone) } else { Ok(()) })
    }

    /// Sends the lines of a CSV result as soon as its header is known.
    async fn send_lines(&mut self) -> Result<Result<(), ReaderDone>, CoordinatorError> {
        while let Some(rows) = &mut self.csv
            && let Some(mut lines) = rows.lines()?
        {
            lines.form = self.form.take();
            lines.served = Some(Box::new(self.summary.served.clone()));
            if let Some(header) = rows.take_header() {
                lines.form.get_or_insert_default().header = Some(header);
            }
            if self.sender.send(Ok(ResultPart::Items(lines))).await.is_err() {
                return Ok(Err(ReaderDone));
            }
        }
        Ok(Ok(()))
    }

    /// Sends what has been held back. Must be called after the last piece.
    pub(crate) async fn end(&mut self) -> Result<(), CoordinatorError> {
        if let Some(rows) = &mut self.csv {
            rows.end();
        }
        self.send_lines().await.map(drop)
    }

    /// Sends a result that is whole in memory, in several pieces.
    pub(crate) async fn send_all(
        &mut self,
        items: impl Iterator<Item = ResultItem> + Send,
    ) -> Result<(), CoordinatorError> {
        let mut batch = ItemBatch::default();
        for item in items {
            batch.push(item);
            if batch.is_full() && self.send(std::mem::take(&mut batch)).await?.is_err() {
                return Ok(());
            }
        }
        self.send(batch).await.map(drop)
    }
}

/// The error for a shard whose result ended without its last part. A connection can end without an error when the node
/// at its other end stops, and an incomplete result must not look complete.
pub(crate) fn cut_off(shard: ShardId) -> CoordinatorError {
    CoordinatorError::ReadInterrupted { shard, reason: "its result ended prematurely".to_owned() }
}

/// The result of one shard.
struct ShardResult {
    shard: ShardId,
    stream: FragmentStream,
    /// The next part with results; `None` before it has arrived, and after the last part.
    next: Option<FragmentPart>,
    /// The last part has arrived.
    complete: bool,
}

impl ShardResult {
    fn document(&self) -> Option<&str> {
        self.next.as_ref().map(|part| part.document.as_str())
    }
}

/// Merges the results of the shards in the order of document names.
pub(crate) struct Merge {
    shards: Vec<ShardResult>,
    errors: ErrorMapper,
}

impl Merge {
    pub(crate) fn new(streams: Vec<(ShardId, FragmentStream)>, errors: ErrorMapper) -> Self {
        let result = |(shard, stream)| ShardResult { shard, stream, next: None, complete: false };
        Self { shards: streams.into_iter().map(result).collect(), errors }
    }

    /// The next part; `None` after the last one. Adds the summaries of the shards to `summary`. Also fails if the
    /// request lacks memory.
    pub(crate) async fn next(&mut self, summary: &mut Summary) -> Result<Option<FragmentPart>, CoordinatorError> {
        phoenixmldb_memory::check()?;
        let mut index = 0;
        while let Some(result) = self.shards.get_mut(index) {
            while result.next.is_none() {
                let Some(part) = result.stream.next().await else { break };
                let mut part = part.map_err(|error| (self.errors)(result.shard, error))?;
                result.complete |= part.summary.is_some();
                summary.shards.extend(part.summary.take().map(|done| (result.shard, done)));
                let is_empty = part.items.is_empty() && part.tuples.is_empty() && part.documents.is_empty();
                result.next = (!is_empty).then_some(part);
            }
            if result.next.is_some() {
                index += 1;
            } else if result.complete {
                self.shards.swap_remove(index);
            } else {
                return Err(cut_off(result.shard));
            }
        }
        let least = self.shards.iter_mut().min_by(|a, b| a.document().cmp(&b.document()));
        Ok(least.and_then(|result| result.next.take()))
    }

    /// The first of each value, in the order of the documents.
    pub(crate) async fn distinct_values(mut self, summary: &mut Summary) -> Result<Vec<SortKeys>, CoordinatorError> {
        let mut found: Vec<Partial> = Vec::new();
        // Only identical values are merged. The query finds the other duplicates.
        let mut places: HashMap<Vec<Identity>, usize> = HashMap::new();
        let mut number: u64 = 0;
        while let Some(part) = self.next(summary).await? {
            for partial in partials_of(part, &mut number) {
                let values = partial.columns.iter().flatten().map(Atomic::identity).collect();
                match places.entry(values) {
                    Entry::Vacant(place) => {
                        place.insert(found.len());
                        found.push(partial);
                    }
                    Entry::Occupied(place) if partial.document < found[*place.get()].document => {
                        found[*place.get()] = partial;
                    }
                    Entry::Occupied(_) => {}
                }
            }
        }
        Ok(in_document_order(found))
    }

    /// The values in the keys of all tuples, from shards that send them in the order of their documents.
    pub(crate) async fn values(mut self, summary: &mut Summary) -> Result<Vec<Atomic>, CoordinatorError> {
        let mut found = Vec::new();
        while let Some(part) = self.next(summary).await? {
            found.extend(part.tuples.into_iter().flat_map(|tuple| tuple.keys).flatten());
        }
        Ok(found)
    }

    /// The keys of all tuples, in the order of the documents.
    pub(crate) async fn rows(mut self, summary: &mut Summary) -> Result<Vec<SortKeys>, CoordinatorError> {
        let mut found = Vec::new();
        let mut number: u64 = 0;
        while let Some(part) = self.next(summary).await? {
            found.extend(partials_of(part, &mut number));
        }
        Ok(run_blocking(size_of_val(&found[..]), || in_document_order(found)))
    }

    /// Partial groups, which the caller still has to group. Those with identical keys are folded. When they outgrow their share of
    /// memory, they are partitioned on disk.
    pub(crate) async fn partial_groups(
        mut self,
        grouping: Grouping<'_>,
        summary: &mut Summary,
    ) -> Result<Partials, CoordinatorError> {
        let Grouping { columns, current, space } = grouping;
        let space = space.filter(|_| columns.contains(&PartialColumn::Key));
        let mut found = FoldedGroups::new(columns, current);
        let mut spilled: Option<SpilledGroups> = None;
        let mut number: u64 = 0;
        while let Some(part) = self.next(summary).await? {
            partials_of(part, &mut number).for_each(|partial| found.add(partial));
            if let Some(space) = space.filter(|_| found.bytes > kept_bytes_max()) {
                let groups = match spilled {
                    Some(groups) => groups,
                    None => SpilledGroups::new(space.create_file()?, columns.to_vec(), current),
                };
                spilled = Some(spill_groups(groups, found).await?);
                found = FoldedGroups::new(columns, current);
            }
        }
        Ok(match spilled {
            Some(groups) => Partials::Spilled(Box::new(spill_groups(groups, found).await?)),
            None => {
                let groups = run_blocking(found.bytes as usize, || found.finish());
                Partials::InMemory(groups.into_iter().map(|group| group.columns).collect())
            }
        })
    }

    /// Sends the result in the order of the documents. Parts that have arrived together share a piece.
    pub(crate) async fn send_merged(mut self, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let mut batch = ItemBatch::default();
        loop {
            let next = match batch.lengths.is_empty() {
                true => Some(self.next(&mut output.summary).await),
                false if batch.is_full() || output.is_exceeded_by(&batch) => None,
                false => self.next(&mut output.summary).now_or_never(),
            };
            if let Some(Ok(Some(part))) = next {
                part.items.into_iter().for_each(|item| batch.push(item));
                continue;
            }
            if !batch.lengths.is_empty() && output.send(std::mem::take(&mut batch)).await?.is_err() {
                return Ok(());
            }
            if let Some(ended) = next {
                return ended.map(drop);
            }
        }
    }

    /// Sorts the whole result and sends it. Errors: those of the sort keys, without a position; the result has too many
    /// items; there is no room for its temporary file.
    pub(crate) async fn send_sorted(
        self,
        coordinator: &QueryCoordinator,
        sorting: &Sorting,
        current: Moment,
        output: &mut ResultSender,
    ) -> Result<(), CoordinatorError> {
        let sorting = sorting.clone();
        let order: Order = Arc::new(move |keys| {
            sorting.order(keys, current).map_err(|error| phoenixmldb_protocol::error::engine_error(&error, ""))
        });
        self.sort(order, coordinator.spill_space(), output).await
    }

    async fn sort(
        mut self,
        order: Order,
        space: Option<&Arc<SpillSpace>>,
        output: &mut ResultSender,
    ) -> Result<(), CoordinatorError> {
        let mut pending = PendingRows::default();
        let mut spilled: Option<SpilledRows> = None;
        let mut items: u64 = 0;
        while let Some(part) = self.next(&mut output.summary).await? {
            items += part.items.len() as u64;
            if !output.truncate && items > output.items_max {
                return Err(CoordinatorError::TooManyResults { max: output.items_max });
            }
            pending.add(part)?;
            let share = kept_bytes_max().max(SPILL_RUN_BYTES_MIN);
            let Some(space) = space.filter(|_| pending.bytes >= share).cloned() else { continue };
            let rows = pending.take();
            let order = order.clone();
            let spill = move || -> Result<SpilledRows, CoordinatorError> {
                let mut spilled = match spilled {
                    Some(spilled) => spilled,
                    None => SpilledRows::new(space.create_file()?, order),
                };
                spilled.add_run(rows)?;
                Ok(spilled)
            };
            spilled = Some(run_engine(spill).await??);
        }
        match spilled {
            Some(spilled) => send_spilled(spilled, pending.rows, output).await,
            None => {
                let (keys, mut results): (Vec<SortKeys>, Vec<Vec<ResultItem>>) =
                    pending.rows.into_iter().map(|row| (row.keys, row.items)).unzip();
                let is_short = keys.len() <= TASK_SORTED_ROWS_MAX && pending.bytes < BLOCKING_BYTES_MIN as u64;
                let positions = if is_short { order(keys)? } else { run_engine(move || order(keys)).await?? };
                output.send_all(positions.into_iter().flat_map(|at| std::mem::take(&mut results[at]))).await
            }
        }
    }
}

/// The size of partial groups or sorted rows from which a query spills them.
fn kept_bytes_max() -> u64 {
    let bytes_max = SORT_MEMORY_BYTES_MAX.min(phoenixmldb_memory::request_bytes_max() / QUERY_MEMORY_PER_GROUP_BYTES);
    if ledger::is_short() { bytes_max.min(SPILL_RUN_BYTES_MIN) } else { bytes_max }
}

/// How partial groups are folded, and where they can spill.
#[derive(Clone, Copy)]
pub(crate) struct Grouping<'a> {
    pub(crate) columns: &'a [PartialColumn],
    pub(crate) current: Moment,
    pub(crate) space: Option<&'a Arc<SpillSpace>>,
}

/// The partial results of all shards.
pub(crate) enum Partials {
    InMemory(Vec<SortKeys>),
    Spilled(Box<SpilledGroups>),
}

/// The tuples of a part. `number` counts the tuples of all parts.
fn partials_of(part: FragmentPart, number: &mut u64) -> impl Iterator<Item = Partial> {
    let FragmentPart { tuples, document: first_document, .. } = part;
    tuples.into_iter().map(move |Tuple { keys, document, .. }| {
        *number += 1;
        let document = if document.is_empty() { first_document.clone() } else { document };
        Partial { document, number: *number, columns: keys }
    })
}

fn in_document_order(mut partials: Vec<Partial>) -> Vec<SortKeys> {
    // Those of one document come from one shard, in their order.
    sort_by_document(&mut partials);
    partials.into_iter().map(|partial| partial.columns).collect()
}

async fn spill_groups(mut groups: SpilledGroups, found: FoldedGroups) -> Result<SpilledGroups, CoordinatorError> {
    run_engine(move || groups.add(found.finish()).map(|()| groups)).await?
}

/// The rows of a sorted result that are in memory.
#[derive(Default)]
struct PendingRows {
    rows: Vec<Row>,
    bytes: u64,
    /// The keys of the last row that was taken. Its items may continue in the next part.
    open_keys: Option<SortKeys>,
}

impl PendingRows {
    fn begin_row(&mut self, keys: SortKeys) {
        self.bytes += size_of_tuple(&keys);
        self.rows.push(Row { keys, items: Vec::with_capacity(1) });
    }

    fn add(&mut self, part: FragmentPart) -> Result<(), CoordinatorError> {
        let mut tuples = part.tuples.into_iter().peekable();
        for (position, item) in part.items.into_iter().enumerate() {
            while let Some(tuple) = tuples.next_if(|tuple| tuple.first <= position) {
                self.begin_row(tuple.keys);
            }
            if let Some(keys) = self.open_keys.take().filter(|_| self.rows.is_empty()) {
                self.begin_row(keys);
            }
            let Some(row) = self.rows.last_mut() else {
                let reason = "a shard returned results without sort keys".to_owned();
                return Err(CoordinatorError::Internal { what: "sorting results", reason });
            };
            self.bytes += (size_of::<ResultItem>() + item.text.len() + item.kind.len() + item.document.len()) as u64;
            row.items.push(item);
        }
        tuples.for_each(|tuple| self.begin_row(tuple.keys));
        Ok(())
    }

    fn take(&mut self) -> Vec<Row> {
        self.open_keys = self.rows.last().map(|row| row.keys.clone());
        self.bytes = 0;
        std::mem::take(&mut self.rows)
    }
}

/// Runs one blocking step of a spilled sort. A query that is canceled stops between two steps.
async fn step<T: Send + 'static>(
    mut spilled: SpilledRows,
    work: impl FnOnce(&mut SpilledRows) -> Result<T, CoordinatorError> + Send + 'static,
) -> Result<(SpilledRows, T), CoordinatorError> {
    run_engine(move || work(&mut spilled).map(|result| (spilled, result))).await?
}

async fn send_spilled(
    mut spilled: SpilledRows,
    last_run: Vec<Row>,
    output: &mut ResultSender,
) -> Result<(), CoordinatorError> {
    (spilled, ()) = step(spilled, |spilled| spilled.add_run(last_run)).await?;
    let mut has_more = true;
    while has_more {
        (spilled, has_more) = step(spilled, SpilledRows::sort_next_run).await?;
    }
    let mut batch = ItemBatch::default();
    loop {
        phoenixmldb_memory::check()?;
        let items;
        (spilled, items) = step(spilled, |spilled| spilled.next_items(16 * SPILL_RECORD_BYTES)).await?;
        let Some(items) = items else { return output.send(batch).await.map(drop) };
        for item in items {
            batch.push(item);
            if batch.is_full() && output.send(std::mem::take(&mut batch)).await?.is_err() {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_memory::Account;
    use phoenixmldb_protocol::time::utc;
    use phoenixmldb_xquery::distribute::Combine;

    fn merge(mut parts: Vec<FragmentPart>) -> Merge {
        parts.push(FragmentPart { summary: Some(Default::default()), ..FragmentPart::default() });
        let stream: FragmentStream = Box::pin(futures::stream::iter(parts.into_iter().map(Ok)));
        Merge::new(vec![(ShardId(0), stream)], Arc::new(|shard, _| cut_off(shard)))
    }

    #[tokio::test]
    async fn a_result_larger_than_its_share_of_memory_is_sorted_on_disk() {
        // Each tuple spans three parts, so runs end in the middle of tuples.
        let part =
            |number: usize| FragmentPart {
                items: vec![ResultItem { text: "x".repeat((1 << 20) + number), ..ResultItem::default() }],
                tuples: Vec::from_iter(number.is_multiple_of(3).then(|| Tuple {
                    keys: vec![vec![Atomic::string((9 - number / 3).to_string())]],
                    ..Tuple::default()
                })),
                ..FragmentPart::default()
            };
        let order: Order = Arc::new(|keys| {
            let mut positions: Vec<usize> = (0..keys.len()).collect();
            positions.sort_by_key(|at| keys[*at][0][0].to_str().to_string());
            Ok(positions)
        });
        let (sender, mut receiver) = mpsc::channel(100);
        let summary = Summary::default();
        let mut output = ResultSender {
            sender,
            items_max: 99,
            truncate: false,
            form: None,
            csv: None,
            summary,
            is_zero: false,
            sent: Arc::default(),
        };
        let space = Arc::new(SpillSpace::new(std::env::temp_dir(), u64::MAX));
        let sort = |space, output| merge((0..15).map(part).collect()).sort(order.clone(), Some(space), output);
        let full = Arc::new(SpillSpace::new(std::env::temp_dir(), 1));
        let mut unused = ResultSender {
            sender: output.sender.clone(),
            form: None,
            csv: None,
            summary: Summary::default(),
            sent: Arc::default(),
            ..output
        };
        assert!(Account::with_limit(64 << 20).scope(sort(&full, &mut unused)).await.is_err(), "it needs the disk");
        Account::with_limit(64 << 20).scope(sort(&space, &mut output)).await.unwrap();
        let mut numbers: Vec<usize> = Vec::new();
        while let Ok(Ok(ResultPart::Items(batch))) = receiver.try_recv() {
            numbers.extend(batch.lengths.iter().map(|length| length - (1 << 20)));
        }
        assert_eq!(numbers, [12, 13, 14, 9, 10, 11, 6, 7, 8, 3, 4, 5, 0, 1, 2]);
    }

    #[tokio::test]
    async fn a_json_number_and_a_string_with_its_text_are_distinct_values() {
        let values = [Atomic::Untyped("1.0".into()), Atomic::JsonNumber("1.0".into()), Atomic::Untyped("1.0".into())];
        let tuples = values.map(|value| Tuple { keys: vec![vec![value]], ..Tuple::default() }).into();
        let merge = merge(vec![FragmentPart { tuples, ..FragmentPart::default() }]);
        assert_eq!(merge.distinct_values(&mut Summary::default()).await.unwrap().len(), 2);
    }

    const COUNTED: [PartialColumn; 2] = [PartialColumn::Key, PartialColumn::Combined(Combine::Sum)];

    /// 50,000 partial groups with a count of 1, whose keys repeat after `keys`.
    async fn groups(keys: i64, space: Option<&Arc<SpillSpace>>) -> Result<Partials, CoordinatorError> {
        let group = |number: i64| Tuple {
            keys: vec![vec![Atomic::integer(number % keys)], vec![Atomic::integer(1)]],
            ..Tuple::default()
        };
        let part =
            |at: i64| FragmentPart { tuples: (10 * at..10 * at + 10).map(group).collect(), ..Default::default() };
        let grouping = Grouping { columns: &COUNTED, current: utc(0), space };
        let mut summary = Summary::default();
        // Allocations are sampled, so a limit of only a few samples would be exceeded by chance.
        Account::with_limit(2 << 20)
            .scope(merge((0..5_000).map(part).collect()).partial_groups(grouping, &mut summary))
            .await
    }

    #[tokio::test]
    async fn repeated_groups_need_only_the_memory_of_distinct_ones() {
        let Ok(Partials::InMemory(groups)) = groups(10, None).await else { panic!("ten groups fit into memory") };
        let total: f64 = groups.iter().flat_map(|columns| &columns[1]).filter_map(Atomic::to_double).sum();
        assert_eq!(total, 50_000.0);
    }

    #[tokio::test]
    async fn groups_that_exceed_the_query_memory_are_partitioned_on_disk() {
        let full = Arc::new(SpillSpace::new(std::env::temp_dir(), 1));
        assert!(matches!(groups(25_000, Some(&full)).await, Err(CoordinatorError::QueryLimit { .. })));
        let space = Arc::new(SpillSpace::new(std::env::temp_dir(), u64::MAX));
        let Ok(Partials::Spilled(spilled)) = groups(25_000, Some(&space)).await else { panic!("nothing was spilled") };
        let groups = (0..crate::limits::GROUP_PARTITIONS_MAX).flat_map(|partition| spilled.load(partition).unwrap());
        let counts: Vec<String> = groups.map(|columns| columns[1][0].to_str().to_string()).collect();
        assert_eq!(counts, vec!["2"; 25_000]);
    }
}
