//! Brings the results of the shards to the reader.
//!
//! ```text
//!  shard A ─┐
//!  shard B ─┼─► Merge: least document name first ─┬─► ResultSender: counts, bounds ─► the reader
//!  shard C ─┘                                     └─► all tuples, sorted by their keys ─► ResultSender
//! ```
//!
//! Merging keeps one part of each shard in memory, and a slow reader makes the shards wait. Sorting keeps the whole
//! result in memory.

use crate::error::CoordinatorError;
use crate::item_size;
use crate::limits::FETCHED_BYTES_MAX;
use crate::memory_pool::MemoryReservation;
use crate::query::batch::ItemBatch;
use crate::query::request::{ResultPart, Summary};
use crate::running_queries::Sent;
use crate::shards::items::{OutputForm, ResultItem};
use crate::shards::transport::{FragmentPart, FragmentStream, Tuple};
use futures::StreamExt;
use phoenixmldb_types::ShardId;
use phoenixmldb_xdm::{AtomicType, Str, size};
use phoenixmldb_xquery::distribute::{Fragment, SortKeys};
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Sends a result to its reader, counts the items, and enforces the bound.
pub(crate) struct ResultSender {
    pub(crate) sender: mpsc::Sender<Result<ResultPart, CoordinatorError>>,
    pub(crate) items_max: u64,
    /// Cut a longer result off, instead of failing.
    pub(crate) truncate: bool,
    /// What the first piece says about the whole result.
    pub(crate) form: Option<Box<OutputForm>>,
    pub(crate) summary: Summary,
    /// What operators see of the result.
    pub(crate) sent: Arc<Sent>,
}

/// The reader has gone, or the result has been cut off.
pub(crate) struct ReaderDone;

impl ResultSender {
    /// Prepares for running the query again. Only allowed before the first item has been sent.
    pub(crate) fn reset(&mut self) {
        let Summary { shards_total, restricted_by, kind, .. } = self.summary;
        self.summary = Summary { shards_total, restricted_by, kind, ..Summary::default() };
    }

    /// Sends one piece. Error: the result is too long.
    pub(crate) async fn send(&mut self, mut batch: ItemBatch) -> Result<Result<(), ReaderDone>, CoordinatorError> {
        let room = self.items_max - self.summary.items;
        let full = batch.lengths.len() as u64 > room;
        if full && !self.truncate {
            return Err(CoordinatorError::TooManyResults { max: self.items_max });
        }
        if full {
            batch.truncate(usize::try_from(room).unwrap_or(usize::MAX));
        }
        let (count, bytes) = (batch.lengths.len() as u64, batch.text.len() as u64);
        if let Some(message) = batch.lengths.iter().copied().find_map(item_size::refusal) {
            return Err(CoordinatorError::Query { code: item_size::ERROR_CODE.to_owned(), message, place: None });
        }
        batch.form = self.form.take_if(|_| count > 0);
        self.summary.items += count;
        self.summary.truncated |= full;
        let gone = count > 0 && self.sender.send(Ok(ResultPart::Items(batch))).await.is_err();
        self.sent.add(count, bytes);
        Ok(if gone || full { Err(ReaderDone) } else { Ok(()) })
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
    CoordinatorError::ShardUnavailable { shard, tried: "the shard's result stream was interrupted".to_owned() }
}

/// Estimate of the memory that a tuple without items takes, in bytes.
fn size_of_tuple(keys: &SortKeys) -> u64 {
    let size = |value| size::ITEM_BYTES + size::of_atomic(value);
    size::places(2) + keys.iter().flatten().map(size).sum::<u64>()
}

fn check_size(bytes: u64) -> Result<(), CoordinatorError> {
    if bytes <= FETCHED_BYTES_MAX {
        return Ok(());
    }
    let what = format!("the result exceeds the sort limit of {FETCHED_BYTES_MAX} bytes");
    Err(CoordinatorError::QueryLimit { what })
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
pub(crate) struct Merge<'a> {
    shards: Vec<ShardResult>,
    fragment: &'a Fragment,
    query: &'a str,
}

impl<'a> Merge<'a> {
    /// `fragment` is what runs on the shards, `query` the text of the whole query.
    pub(crate) fn new(streams: Vec<(ShardId, FragmentStream)>, fragment: &'a Fragment, query: &'a str) -> Self {
        let result = |(shard, stream)| ShardResult { shard, stream, next: None, complete: false };
        Self { shards: streams.into_iter().map(result).collect(), fragment, query }
    }

    /// The next part; `None` after the last one. Adds the summaries of the shards to `summary`.
    pub(crate) async fn next(&mut self, summary: &mut Summary) -> Result<Option<FragmentPart>, CoordinatorError> {
        let mut index = 0;
        while let Some(result) = self.shards.get_mut(index) {
            while result.next.is_none() {
                let Some(part) = result.stream.next().await else { break };
                let mut part = part.map_err(|error| error.for_query(result.shard, self.query, Some(self.fragment)))?;
                result.complete |= part.summary.is_some();
                summary.shards.extend(part.summary.take().map(|done| (result.shard, done)));
                result.next = Some(part).filter(|part| !part.items.is_empty() || !part.tuples.is_empty());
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

    /// Partial results in the order of their documents. With `is_distinct`, only the first of equal ones is kept. Errors:
    /// those of [`Self::tuples`] about memory.
    pub(crate) async fn partial_results(
        mut self,
        is_distinct: bool,
        memory: &MemoryReservation,
        summary: &mut Summary,
    ) -> Result<Vec<SortKeys>, CoordinatorError> {
        // With the document, and a number that rises within it.
        let mut found: Vec<((String, u64), SortKeys)> = Vec::new();
        // Values that look the same are the same. The query finds out about the others.
        let mut places: HashMap<Vec<(AtomicType, Str)>, usize> = HashMap::new();
        let (mut bytes, mut number) = (0, 0);
        while let Some(part) = self.next(summary).await? {
            for Tuple { keys, document, .. } in part.tuples {
                number += 1;
                let document = if document.is_empty() { part.document.clone() } else { document };
                if is_distinct {
                    let values = keys.iter().flatten().map(|value| (value.type_of(), value.to_str())).collect();
                    match places.entry(values) {
                        Entry::Vacant(place) => {
                            place.insert(found.len());
                        }
                        Entry::Occupied(place) => {
                            let first = &mut found[*place.get()].0;
                            if document < first.0 {
                                *first = (document, number);
                            }
                            continue;
                        }
                    }
                }
                bytes += size_of_tuple(&keys) + document.len() as u64;
                found.push(((document, number), keys));
            }
            check_size(bytes)?;
            memory.resize(bytes)?;
        }
        // Those of one document come from one shard, in their order.
        found.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(found.into_iter().map(|(_, keys)| keys).collect())
    }

    /// The whole result, as the sort keys and the items of each tuple. Errors: there are more than `items_max` items;
    /// the result exceeds the memory of one query, or what is left of the memory of all queries.
    pub(crate) async fn tuples(
        mut self,
        items_max: u64,
        memory: &MemoryReservation,
        summary: &mut Summary,
    ) -> Result<(Vec<SortKeys>, Vec<Vec<ResultItem>>), CoordinatorError> {
        let (mut keys, mut results): (Vec<SortKeys>, Vec<Vec<ResultItem>>) = (Vec::new(), Vec::new());
        let (mut items, mut bytes) = (0, 0);
        while let Some(part) = self.next(summary).await? {
            let mut tuples = part.tuples.into_iter().peekable();
            // The position after the last item counts too, because a tuple without items can begin there.
            for (position, item) in part.items.into_iter().map(Some).chain([None]).enumerate() {
                while let Some(tuple) = tuples.next_if(|tuple| tuple.first <= position) {
                    bytes += size_of_tuple(&tuple.keys);
                    keys.push(tuple.keys);
                    results.push(Vec::new());
                }
                let Some(item) = item else { break };
                (items, bytes) = (items + 1, bytes + size::places(2) + item.text.len() as u64);
                let Some(tuple) = results.last_mut() else {
                    let reason = "a shard gave results without keys: its node may run an older release".to_owned();
                    return Err(CoordinatorError::Internal { what: "sorting results", reason });
                };
                tuple.push(item);
            }
            if items > items_max {
                return Err(CoordinatorError::TooManyResults { max: items_max });
            }
            check_size(bytes)?;
            memory.resize(bytes)?;
        }
        Ok((keys, results))
    }
}
