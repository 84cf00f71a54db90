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
//! counts. Documents in which the key may fail, or come first without a value, are always chosen. The postings of several shards
//! are merged, so that a page reads no more documents than it would on one. In a compound index, the walk stays in one group.

use super::json_order::{is_one_value, is_ranked, may_have_numbers, ranked};
use super::{columns, projection};
use crate::cache::dead_ranges::KeySpace;
use crate::cache::projection::Projection;
use crate::error::{Result, failed};
use crate::fragment::IndexCondition;
use crate::limits::{
    FILTERED_WALK_DOCUMENTS_MIN, OPENED_TREES_BYTES_MAX, ORDERED_BATCH_DOCUMENTS_MIN, ORDERED_DOCUMENTS_MAX,
};
use crate::replica::reader::{OpenedDocument, ShardReader, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::{run_over, tuple};
use itertools::Itertools;
use phoenixmldb_protocol::indexing::order::exceptional_marks;
use phoenixmldb_store::dead_ranges::CurrentPostings;
use phoenixmldb_store::posting::{self, Mark, Posting, Rank};
use phoenixmldb_store::{Cf, index_state, keyspace};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::{Sequence, ValueRange, size};
use phoenixmldb_xquery::DynamicContext;
use phoenixmldb_xquery::distribute::Runner;
use phoenixmldb_xquery::distribute::projection::{Projected, Run};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder, WantedValues};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The ranks of the keys that a fragment finds in a document, each with the number of its items.
type Keys = Vec<(Rank, u64)>;

/// The number of items that walks have found with each rank.
pub(crate) type RankedItems = BTreeMap<Rank, u64>;

/// How long a walk goes on while a filter rejects its documents.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Patience {
    /// The alternative is to read all documents.
    Full,
    /// Until columns would be faster.
    BesideColumns,
}

/// The documents of one shard over which the fragment has to run.
#[derive(Default)]
pub(crate) struct Chosen {
    pub(crate) names: BTreeSet<DocumentName>,
    pub(crate) opened: BTreeMap<DocumentName, OpenedDocument>,
    /// What the walk has read, for the summary of the shard.
    pub(crate) documents: u64,
    pub(crate) bytes: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// The position of its shard in the walk.
    shard: usize,
    name: DocumentName,
}

/// One shard's part of the ordering index.
struct ShardIndex<'a> {
    run: &'a ShardRun<'a>,
    view: &'a View<'a>,
    postings: CurrentPostings<'a>,
    /// The beginning of its keys.
    container: Vec<u8>,
}

impl ShardIndex<'_> {
    fn in_container(&self, range: &Range<Vec<u8>>) -> Range<Vec<u8>> {
        [&self.container[..], &range.start].concat()..[&self.container[..], &range.end].concat()
    }

    fn keys(&self, range: &Range<Vec<u8>>) -> Range<Vec<u8>> {
        match self.run.fragment.ordered_group {
            Some(group) => self.in_container(&group.range(range)),
            None => self.in_container(range),
        }
    }

    fn documents(&self, range: &Range<Vec<u8>>) -> impl Iterator<Item = Result<DocumentName>> + use<'_> {
        // The exceptions of the whole index are in memory, unlike those of a group.
        let is_empty = self.run.fragment.ordered_group.is_some()
            && posting::kind_of_values(range).is_none()
            && self.postings.snapshot.scan(Cf::Index, self.in_container(range)).next().is_none();
        let postings = (!is_empty).then(|| self.postings.scan(self.keys(range), false)).into_iter().flatten();
        postings.map(|pair| pair.and_then(|(key, _)| posting::document_of(&key)).map_err(failed))
    }
}

// The methods that return false or `None` give up: another access path is faster, or the order does not tell enough.
struct Walk<'a> {
    order: &'a ValueOrder,
    shards: &'a [ShardIndex<'a>],
    context: &'a DynamicContext,
    runner: Runner,
    chosen: Vec<Chosen>,
    /// Includes those of other shards, which displace documents as well.
    ranked_items: &'a mut RankedItems,
    /// How many more documents it may take.
    left: usize,
    /// How many documents it may expect to need.
    expected_max: u64,
    opened_bytes: usize,
}

impl Walk<'_> {
    fn add(&mut self, candidate: &Candidate) -> Option<()> {
        if self.chosen[candidate.shard].names.insert(candidate.name.clone()) {
            self.left = self.left.checked_sub(1)?;
        }
        Some(())
    }

    /// Takes all documents in some ranges of postings.
    fn add_all(&mut self, shard: usize, ranges: &[Range<Vec<u8>>]) -> Result<bool> {
        let index = &self.shards[shard];
        for name in ranges.iter().flat_map(|range| index.documents(range)) {
            if self.add(&Candidate { shard, name: name? }).is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The keys of one document. It is no longer chosen if the fragment finds nothing in it.
    fn look_at(&mut self, Candidate { shard, name }: &Candidate) -> Result<Option<Keys>> {
        let ShardIndex { run, view, .. } = self.shards[*shard];
        let chosen = &mut self.chosen[*shard];
        let Some(version) = view.version(name)? else {
            chosen.names.remove(name);
            return Ok(Some(Keys::new()));
        };
        // Its parts may fit into the memory where its tree does not.
        if version.info.text_bytes > DOCUMENT_BYTES_MAX as u64 {
            return Ok(None);
        }
        let document = view.document(&version);
        let tree = document.tree(&run.request().container_name, document.open()?)?;
        let found = run_over(&mut self.runner, &tree);
        let held_bytes = tree.bytes() + found.iter().flatten().map(|item| size::of_item(&item) as usize).sum::<usize>();
        run.task.checkpoint()?;
        if found.as_ref().is_ok_and(Sequence::is_empty) {
            run.examine(&document)?;
            chosen.names.remove(name);
        } else if self.opened_bytes + held_bytes <= OPENED_TREES_BYTES_MAX {
            run.examine(&document)?;
            self.opened_bytes += held_bytes;
            chosen.opened.insert(name.clone(), OpenedDocument { version, tree, results: found.as_ref().ok().cloned() });
        }
        // A document that fails has no keys, and fails again when the fragment runs over the chosen ones.
        keys(run, self.order, &found.unwrap_or_default())
    }

    /// The keys of sorted documents.
    fn look(&mut self, candidates: &[Candidate]) -> Result<Option<Keys>> {
        let mut all = Some(Keys::new());
        let mut add = |found: Option<Keys>| {
            all = all.take().zip(found).map(|(mut all, found)| {
                all.extend(found);
                all
            });
            all.is_some()
        };
        for of_shard in candidates.chunk_by(|one, other| one.shard == other.shard) {
            let run = self.shards[of_shard[0].shard].run;
            match run.fragment.projected().filter(|_| of_shard.len() >= scaled(ORDERED_BATCH_DOCUMENTS_MIN)) {
                Some(Projected { parts, run: Run::Tuples(query) }) => {
                    let mut runner = query.runner(self.context);
                    let names = Vec::from_iter(of_shard.iter().map(|candidate| candidate.name.clone()));
                    let mut visit =
                        |piece: &Projection| projected_keys(run, self.order, &mut runner, piece).map(&mut add);
                    projection::of_named(run, parts, &names, &mut visit)?;
                }
                Some(_) | None => {
                    for candidate in of_shard {
                        if !add(self.look_at(candidate)?) {
                            return Ok(None);
                        }
                    }
                }
            }
        }
        Ok(all)
    }

    /// Takes documents in the order of `ranked` until those that are left cannot have one of the first items. With `is_exhaustive`,
    /// it has every document that can give an item.
    fn add_first(
        &mut self,
        ranked: impl Iterator<Item = Result<(Rank, Candidate)>>,
        is_exhaustive: bool,
    ) -> Result<bool> {
        let order = self.order;
        let items = if let WantedValues::First(items) = order.wanted { items } else { 1 };
        // Of equal values, only `min` and `max` may take any, and only if nothing tells them apart.
        let takes_any =
            order.wanted == WantedValues::Extreme && matches!(order.key_type, KeyType::Text | KeyType::Double);
        let is_before = |one: &Rank, other: &Rank| match one == other {
            true => takes_any && one.is_exact(),
            false => (one > other) == order.descending,
        };
        let mut ranked = ranked.peekable();
        let mut seen = BTreeSet::new();
        let mut found = self.ranked_items.clone();
        let mut certain = 0;
        let mut batch: Vec<Candidate> = Vec::new();
        let mut looked_items = 0;
        while let Some((next, candidate)) = ranked.next().transpose()? {
            while let Some(first) = if order.descending { found.last_entry() } else { found.first_entry() }
                && is_before(first.key(), &next)
            {
                certain += first.remove();
            }
            if certain >= items {
                return Ok(true);
            }
            // The two items in the divisor keep a few rejected documents from deciding.
            if ((seen.len() - batch.len()) as u64).saturating_mul(items) / (looked_items + 2) > self.expected_max {
                return Ok(false);
            }
            // All documents with this rank are needed, so it is known before any is read whether they are too many.
            let is_needed =
                |other: &Result<(Rank, _)>| matches!(other, Ok((rank, _)) if *rank == next && !is_before(rank, &next));
            let alike = std::iter::from_fn(|| ranked.next_if(is_needed)?.ok()).map(|(_, candidate)| candidate);
            for candidate in std::iter::once(candidate).chain(alike).filter(|candidate| seen.insert(candidate.clone()))
            {
                if self.add(&candidate).is_none() {
                    return Ok(false);
                }
                batch.push(candidate);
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
            let Some(keys) = self.look(&std::mem::take(&mut batch))? else { return Ok(false) };
            for (rank, items) in keys {
                *self.ranked_items.entry(rank.clone()).or_default() += items;
                *found.entry(rank).or_default() += items;
                looked_items += items;
            }
        }
        // `string()` of a missing node is empty too, and such nodes have no rank.
        found.remove(&Rank::text(""));
        Ok(is_exhaustive || certain + found.values().sum::<u64>() >= items)
    }

    /// Takes the first document of each text in a range of postings.
    fn add_distinct(&mut self, shard: usize, values: &Range<Vec<u8>>) -> Result<bool> {
        let index = &self.shards[shard];
        let mut texts = index.keys(values);
        let mut seen = BTreeMap::<DocumentName, BTreeSet<Rank>>::new();
        let mut postings = index.postings.scan(texts.clone(), false);
        while let Some(pair) = postings.next() {
            let key = pair.map_err(failed)?.0;
            let (value, name) = ranked(&key)?;
            if !seen.contains_key(&name) {
                let candidate = Candidate { shard, name: name.clone() };
                let Some(keys) = self.add(&candidate).map(|()| self.look_at(&candidate)).transpose()?.flatten() else {
                    return Ok(false);
                };
                seen.insert(name.clone(), keys.into_iter().map(|(rank, _)| rank).collect());
            }
            if is_one_value(self.order, &value) && seen[&name].contains(&value) {
                texts.start = posting::behind_value(&key).map_err(failed)?;
                postings = index.postings.scan(texts.clone(), false);
            }
        }
        Ok(true)
    }

    /// Narrows `values` to what the conditions on the same index allow, and adds the postings of documents that may satisfy these
    /// regardless. Returns whether there are such conditions.
    fn narrow(&self, index: &DeclaredIndex, values: &mut Range<Vec<u8>>, exceptions: &mut Vec<Range<Vec<u8>>>) -> bool {
        let conditions = &self.shards[0].run.fragment.index_conditions;
        let several = Posting::mark(index.key, Mark::Several).range(&[]);
        // One value of such a document may satisfy a condition, while another is its key.
        let has_several = || self.shards.iter().any(|shard| shard.documents(&several).next().is_some());
        if conditions.is_empty() || !exceptions.contains(&several) && has_several() {
            return false;
        }
        let mut is_narrowed = false;
        for condition in conditions {
            let Some(bounds) = condition.bounds_in(index, values) else { continue };
            let without_value =
                condition.postings.all().iter().filter(|range| posting::kind_of_values(range).is_none());
            exceptions.extend(without_value.cloned());
            *values = bounds;
            is_narrowed = true;
        }
        is_narrowed
    }

    fn add_from_all_shards(&mut self, ranges: &[Range<Vec<u8>>]) -> Result<bool> {
        for shard in 0..self.shards.len() {
            if !self.add_all(shard, ranges)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn run(&mut self, index: &DeclaredIndex) -> Result<bool> {
        let (order, shards) = (self.order, self.shards);
        let ranges = |values: &ValueRange| posting::ranges(values, &[], index.key);
        let mut exceptions: Vec<_> = order.nodes.values.iter().flat_map(ranges).collect();
        let Some(mut values) = exceptions.pop() else { return Ok(false) };
        let marked = |mark| Posting::mark(index.key, mark).range(&[]);
        exceptions.extend(exceptional_marks(index, order).into_iter().map(marked));
        exceptions.extend(nan_texts().iter().filter(|_| order.nan_is_first).flat_map(ranges));
        if order.key_type == KeyType::Text && matches!(order.wanted, WantedValues::First(_)) {
            if order.descending {
                // A JSON `null` is indexed as the empty string, but comes first with `empty greatest`.
                exceptions.extend(ranges(&ValueRange::Texts(Some(String::new()), Some(String::new()))));
            } else if !order.is_converted {
                for shard in shards {
                    let keys = |values: &ValueRange| ranges(values).iter().map(|range| shard.keys(range)).collect();
                    if may_have_numbers(shard.postings.snapshot, &keys)? {
                        return Ok(false);
                    }
                }
            }
        }
        let is_distinct = order.wanted == WantedValues::Distinct;
        let is_narrowed = !is_distinct && self.narrow(index, &mut values, &mut exceptions);
        for shard in 0..shards.len() {
            if !self.add_all(shard, &exceptions)? || is_distinct && !self.add_distinct(shard, &values)? {
                return Ok(false);
            }
        }
        if is_distinct {
            return Ok(true);
        }
        let of_shards = shards.iter().enumerate().map(|(shard, index)| {
            index
                .postings
                .scan(index.keys(&values), order.descending)
                .map(move |pair| ranked(&pair.map_err(failed)?.0).map(|(rank, name)| (rank, Candidate { shard, name })))
        });
        let merged = of_shards.kmerge_by(|one, other| match (one, other) {
            (Ok((one, _)), Ok((other, _))) => one != other && (one > other) == order.descending,
            (one, _) => one.is_err(),
        });
        self.add_first(merged, is_narrowed)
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

/// The keys among the results of a query. `None`: the rank of a key does not tell what it contributes to the result.
fn keys(run: &ShardRun<'_>, order: &ValueOrder, found: &Sequence) -> Result<Option<Keys>> {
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
    let each = projection.segments.iter().map(|segment| {
        let found = run_over(runner, &segment.tree).unwrap_or_default();
        run.task.checkpoint()?;
        keys(run, order, &found)
    });
    Ok(each.collect::<Result<Option<Vec<Keys>>>>()?.map(|all| all.concat()))
}

/// Whether a walk along the ordering index reads only what a condition allows, so that listing its documents would gain nothing.
pub(crate) fn follows_bounds(run: &ShardRun<'_>, condition: &IndexCondition) -> bool {
    run.fragment.value_order().zip(run.fragment.ordering_index.as_ref()).is_some_and(|(order, index)| {
        let values = order.nodes.values.last().and_then(|values| posting::ranges(values, &[], index.key).pop());
        order.wanted != WantedValues::Distinct && values.is_some_and(|all| condition.bounds_in(index, &all).is_some())
    })
}

/// For each reader, the documents that the fragment's ordering index leaves. `None` if it does not help.
pub(crate) fn walk(
    run: &ShardRun<'_>,
    readers: &[&ShardReader],
    patience: Patience,
    ranked_items: &mut RankedItems,
) -> Result<Option<Vec<Chosen>>> {
    let Some((order, index)) = run.fragment.value_order().zip(run.fragment.ordering_index.as_ref()) else {
        return Ok(None);
    };
    let runs = Vec::from_iter(readers.iter().map(|reader| run.on(reader)));
    let views: Vec<View<'_>> = readers.iter().map(|reader| reader.view()).collect::<Result<_>>()?;
    let dead =
        Vec::from_iter(readers.iter().zip(&views).map(|(reader, view)| reader.dead_keys(view, KeySpace::of(index))));
    let mut shards = Vec::with_capacity(readers.len());
    for ((run, view), dead) in runs.iter().zip(&views).zip(&dead) {
        let (shard, container) = run.reader.place();
        let at = run.reader.replica.read_ts;
        let state = index_state::get(&*view.snapshot, shard, container).map_err(failed)?;
        if !index_state::is_usable(state.as_ref(), index.key, index.since, at) {
            return Ok(None);
        }
        let postings = CurrentPostings { snapshot: &*view.snapshot, at, dead: &dead.ranges };
        shards.push(ShardIndex { run, view, postings, container: keyspace::container(shard, container) });
    }
    let items = if let WantedValues::First(items) = order.wanted { items as usize } else { 0 };
    let mut left = (ORDERED_DOCUMENTS_MAX * readers.len()).saturating_add(items.saturating_mul(2));
    let mut expected_max = u64::MAX;
    if order.is_filtered && patience == Patience::BesideColumns {
        let costs = runs.iter().map(|run| columns::cost_in_documents(run, FILTERED_WALK_DOCUMENTS_MIN));
        left = costs.sum::<Result<usize>>()?.saturating_add(items.saturating_mul(4));
        expected_max = 2 * left as u64;
    }
    let context = run.context(&[]);
    let mut walk = Walk {
        order,
        shards: &shards,
        context: &context,
        runner: run.fragment.plan.query.runner(&context),
        chosen: Vec::from_iter(readers.iter().map(|_| Chosen::default())),
        ranked_items,
        left,
        expected_max,
        opened_bytes: 0,
    };
    // The group of a compound index usually has fewer documents than the page wants, and is then taken whole.
    let is_grouped = run.fragment.ordered_group.is_some();
    if !(walk.run(index)? || is_grouped && walk.add_from_all_shards(&posting::members(index.key))?) {
        return Ok(None);
    }
    let counted = walk.chosen.into_iter().zip(&runs).map(|(chosen, run)| {
        let summary = run.summary.borrow();
        Chosen { documents: summary.documents, bytes: summary.bytes, ..chosen }
    });
    Ok(Some(counted.collect()))
}
