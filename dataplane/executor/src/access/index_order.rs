//! Chooses the documents of a fragment that wants the smallest, the largest, the first or the different values, by going through the values in
//! order.
//!
//! ```text
//!  max(…//total)    990 o7.xml    looked at: it has 12 now
//!                   985 o3.xml    looked at: it has 985
//!                   970 o9.xml    cannot be the result: the fragment runs over o3.xml and o7.xml
//! ```
//!
//! The order comes from an index, which never decides a result: only what the fragment itself finds in a document
//! counts. Documents in which the key may fail, or come first without a value, are always chosen.

use super::json_order::{escaped_before, is_one_value, is_ranked, may_have_numbers, ranked};
use super::projection;
use crate::cache::dead_ranges::KeySpace;
use crate::cache::projection::Projection;
use crate::error::{Result, failed};
use crate::limits::{ORDERED_BATCH_DOCUMENTS_MIN, ORDERED_DOCUMENTS_MAX};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::{run_over, tuple};
use phoenixmldb_protocol::indexing::order::exceptional_marks;
use phoenixmldb_store::dead_ranges::CurrentPostings;
use phoenixmldb_store::kv::Scan;
use phoenixmldb_store::posting::{self, Posting, Rank};
use phoenixmldb_store::{index_state, keyspace};
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::{Tree, ValueRange};
use phoenixmldb_xquery::distribute::Runner;
use phoenixmldb_xquery::distribute::projection::{Projected, Run};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder, WantedValues};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::slice::from_ref;
use std::sync::Arc;

/// The ranks of the keys that a fragment finds in a document, each with the number of its items.
type Keys = Vec<(Rank, u64)>;

/// The documents that are chosen so far.
struct Chosen {
    names: BTreeSet<DocumentName>,
    /// How many more may be taken before another way is faster.
    left: usize,
}

impl Chosen {
    /// `None`: it is too much.
    fn add(&mut self, name: &DocumentName) -> Option<()> {
        if self.names.insert(name.clone()) {
            self.left = self.left.checked_sub(1)?;
        }
        Some(())
    }

    /// As [`Self::add`] for each of them. False: it is too much.
    fn add_all(&mut self, names: impl Iterator<Item = Result<DocumentName>>) -> Result<bool> {
        for name in names {
            if self.add(&name?).is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Takes documents in the order of `ranked` until those that are left cannot have one of the first items. `look` gives the keys of
    /// documents with sorted names, or `None` if it cannot tell. False: it is too much, or there are not enough items.
    /// `found` has the keys of other shards, which compete for the same places.
    fn add_first(
        &mut self,
        order: &ValueOrder,
        mut found: BTreeMap<Rank, u64>,
        ranked: impl Iterator<Item = Result<(Rank, DocumentName)>>,
        mut look: impl FnMut(&[DocumentName]) -> Result<Option<Keys>>,
    ) -> Result<bool> {
        let items = if let WantedValues::First(items) = order.wanted { items } else { 1 };
        // Of equal values, only `min` and `max` may take any, and only if nothing tells them apart.
        let takes_any =
            order.wanted == WantedValues::Extreme && matches!(order.key_type, KeyType::Text | KeyType::Double);
        let is_before = |one: &Rank, other: &Rank| match one == other {
            true => takes_any && one.is_exact(),
            false => (one > other) == order.descending,
        };
        let (mut ranked, mut seen) = (ranked.peekable(), BTreeSet::new());
        let mut certain = 0;
        let mut batch: Vec<DocumentName> = Vec::new();
        let mut looked_items = 0;
        while let Some((next, name)) = ranked.next().transpose()? {
            while let Some(first) = if order.descending { found.last_entry() } else { found.first_entry() }
                && is_before(first.key(), &next)
            {
                certain += first.remove();
            }
            if certain >= items {
                return Ok(true);
            }
            // All documents with this rank are needed, so it is known before any is read whether they are too many.
            let is_needed =
                |other: &Result<(Rank, _)>| matches!(other, Ok((rank, _)) if *rank == next && !is_before(rank, &next));
            let alike = std::iter::from_fn(|| ranked.next_if(is_needed)?.ok()).map(|(_, name)| name);
            for name in std::iter::once(name).chain(alike).filter(|name| seen.insert(name.clone())) {
                if self.add(&name).is_none() {
                    return Ok(false);
                }
                batch.push(name);
            }
            // A deep page is evaluated in batches. Most documents give one item or two, so these are rarely too many.
            let wanted = items.saturating_sub(looked_items) / 2;
            if wanted >= scaled(ORDERED_BATCH_DOCUMENTS_MIN) as u64
                && (batch.len() as u64) < wanted
                && ranked.peek().is_some()
            {
                continue;
            }
            batch.sort_unstable();
            let Some(keys) = look(&std::mem::take(&mut batch))? else { return Ok(false) };
            for (rank, items) in keys {
                *found.entry(rank).or_default() += items;
                looked_items += items;
            }
        }
        // `string()` of a missing node is empty too, and such nodes have no rank.
        found.remove(&Rank::text(""));
        Ok(certain + found.values().sum::<u64>() >= items)
    }

    /// Takes the first document of each text in a range of postings. `look` is as for [`Self::add_first`]. False: it is too much.
    fn add_distinct<'s>(
        &mut self,
        scan: impl Fn(Range<Vec<u8>>) -> Scan<'s>,
        mut texts: Range<Vec<u8>>,
        mut look: impl FnMut(&[DocumentName]) -> Result<Option<Keys>>,
    ) -> Result<bool> {
        let mut seen = BTreeMap::<DocumentName, BTreeSet<Rank>>::new();
        let mut postings = scan(texts.clone());
        while let Some(pair) = postings.next() {
            let key = pair.map_err(failed)?.0;
            let (value, name) = ranked(&key)?;
            if !seen.contains_key(&name) {
                let Some(keys) = self.add(&name).map(|()| look(from_ref(&name))).transpose()?.flatten() else {
                    return Ok(false);
                };
                seen.insert(name.clone(), keys.into_iter().map(|(rank, _)| rank).collect());
            }
            if is_one_value(&value) && seen[&name].contains(&value) {
                texts.start = posting::behind_value(&key).map_err(failed)?;
                postings = scan(texts.clone());
            }
        }
        Ok(true)
    }
}

/// The place of a value among those of its type. `None`: it is NaN, or no value of the type.
fn rank(key_type: KeyType, text: &str) -> Option<Rank> {
    match key_type {
        KeyType::Text => Some(Rank::text(text)),
        _ => key_type.number(text).filter(|number| !number.is_nan()).map(Rank::number),
    }
}

/// The texts that may be NaN: it may have white space around it.
fn nan_texts() -> [ValueRange; 2] {
    [("\t", "!"), ("NaN", "NaN!")].map(|(from, to)| ValueRange::Texts(Some(from.to_owned()), Some(to.to_owned())))
}

/// The keys that a query finds in a tree. One that fails finds none here, and fails again when it runs over the chosen documents.
/// `None`: the rank of a key does not tell what it contributes to the result.
fn keys(run: &ShardRun<'_>, order: &ValueOrder, runner: &mut Runner, tree: &Arc<Tree>) -> Result<Option<Keys>> {
    let found = run_over(runner, tree).unwrap_or_default();
    run.task.checkpoint()?;
    let mut keys = Vec::new();
    for result in found.iter() {
        let (value, items) = match (run.request().aggregate, order.wanted) {
            (true, _) => (result.as_atomic().cloned(), 1),
            (false, wanted) => {
                let (values, items) = tuple(&result, run.request().sort_keys)?;
                let items = if matches!(wanted, WantedValues::First(_)) { items.len() as u64 } else { 1 };
                (values.into_iter().next().and_then(|values| values.into_iter().next()), items)
            }
        };
        if value.as_ref().is_some_and(|value| !is_ranked(order, value)) {
            return Ok(None);
        }
        keys.extend(value.and_then(|value| rank(order.key_type, &value.to_str())).map(|rank| (rank, items)));
    }
    Ok(Some(keys))
}

/// As [`keys`], for all segments of a projection.
fn projected_keys(
    run: &ShardRun<'_>,
    order: &ValueOrder,
    runner: &mut Runner,
    projection: &Projection,
) -> Result<Option<Keys>> {
    let each = projection.segments.iter().map(|segment| keys(run, order, runner, &segment.tree));
    Ok(each.collect::<Result<Option<Vec<Keys>>>>()?.map(|all| all.concat()))
}

/// The documents that the fragment's ordering index leaves, in name order. `None` if it does not help.
pub(crate) fn by_index_order(run: &ShardRun<'_>) -> Result<Option<Vec<DocumentName>>> {
    let (Some(order), Some(index)) = (run.fragment.value_order(), &run.fragment.ordering_index) else {
        return Ok(None);
    };
    let (shard, container) = run.reader.place();
    let view = run.reader.view()?;
    let snapshot = &*view.snapshot;
    let state = index_state::get(snapshot, shard, container).map_err(failed)?;
    if !index_state::is_usable(state.as_ref(), index.key, index.since, run.reader.replica.read_ts) {
        return Ok(None);
    }
    let dead = run.reader.dead_keys(&view, KeySpace::of(index));
    let current = CurrentPostings { snapshot, at: run.reader.replica.read_ts, dead: &dead.ranges };
    let scan = |range| current.scan(range, false);
    let ranges = |values: &ValueRange| posting::ranges(values, &keyspace::container(shard, container), index.key);
    let mut exceptions: Vec<_> = order.nodes.values.iter().flat_map(ranges).collect();
    let Some(values) = exceptions.pop() else { return Ok(None) };
    let marked = |mark| Posting::mark(index.key, mark).range(&keyspace::container(shard, container));
    exceptions.extend(exceptional_marks(index, order).into_iter().map(marked));
    exceptions.extend(nan_texts().iter().filter(|_| order.nan_is_first).flat_map(ranges));
    if order.key_type == KeyType::Text && matches!(order.wanted, WantedValues::First(_)) {
        if order.descending {
            // A JSON `null` is indexed as the empty string, but comes first with `empty greatest`.
            exceptions.extend(ranges(&ValueRange::Texts(Some(String::new()), Some(String::new()))));
        } else if !order.is_converted && may_have_numbers(snapshot, &ranges)? {
            return Ok(None);
        }
    }
    let items = if let WantedValues::First(items) = order.wanted { items as usize } else { 0 };
    let left = ORDERED_DOCUMENTS_MAX.saturating_add(items.saturating_mul(2));
    let mut chosen = Chosen { names: BTreeSet::new(), left };
    let exceptions = exceptions.into_iter().flat_map(scan);
    if !chosen.add_all(exceptions.map(|pair| posting::document_of(&pair?.0)).map(|name| name.map_err(failed)))? {
        return Ok(None);
    }
    let context = run.context(&[]);
    let mut runner = run.fragment.plan.query.runner(&context);
    let mut look_at = |name: &DocumentName| {
        let Some(version) = view.version(name)? else { return Ok(Some(Keys::new())) };
        // Its parts may fit into the memory where its tree does not.
        if version.info.text_bytes > DOCUMENT_BYTES_MAX as u64 {
            return Ok(None);
        }
        let document = view.document(&version);
        let tree = document.tree(&run.request().container_name, document.open()?)?;
        keys(run, order, &mut runner, &tree)
    };
    let mut look = |names: &[DocumentName]| {
        let mut all = Some(Keys::new());
        let mut add = |found: Option<Keys>| {
            all = all.take().zip(found).map(|(mut all, found)| {
                all.extend(found);
                all
            });
            all.is_some()
        };
        match run.fragment.projected().filter(|_| names.len() >= scaled(ORDERED_BATCH_DOCUMENTS_MIN)) {
            Some(Projected { parts, run: Run::Tuples(query) }) => {
                let mut runner = query.runner(&context);
                let mut visit = |piece: &Projection| projected_keys(run, order, &mut runner, piece).map(&mut add);
                projection::of_named(run, parts, names, &mut visit)?;
            }
            Some(_) | None => {
                for name in names {
                    if !add(look_at(name)?) {
                        break;
                    }
                }
            }
        }
        Ok(all)
    };
    let is_enough = if order.wanted == WantedValues::Distinct {
        chosen.add_distinct(scan, values, look)?
    } else {
        let mut last = None;
        let postings = current.scan(values, order.descending).map(|pair| ranked(&pair.map_err(failed)?.0));
        let postings = postings.inspect(|found| last = found.as_ref().ok().map(|(rank, _)| rank.clone()));
        // A shard that is asked again has to find the same keys, so the timestamp must be fixed.
        let is_shared = run.request().limit_spans_shards && run.request().read.timestamp().is_some();
        let others = run.fragment.ranked_keys.lock().clone();
        let look_and_share = |names: &[DocumentName]| {
            let keys = look(names)?;
            for (rank, items) in keys.iter().flatten().filter(|_| is_shared) {
                *run.fragment.ranked_keys.lock().entry(rank.clone()).or_default() += items;
            }
            Ok(keys)
        };
        if !chosen.add_first(order, others, postings, look_and_share)? {
            return Ok(None);
        }
        let Some(escaped) = escaped_before(order, last) else { return Ok(None) };
        let escaped = escaped.iter().flat_map(ranges).flat_map(scan);
        chosen.add_all(escaped.map(|pair| posting::document_of(&pair?.0)).map(|name| name.map_err(failed)))?
    };
    Ok(is_enough.then(|| chosen.names.into_iter().collect()))
}
