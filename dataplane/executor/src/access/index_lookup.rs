//! Finds candidate documents in the indexes of a container.

use super::candidates::Candidates;
use super::segments::SegmentSet;
use crate::cache::dead_ranges::KeySpace;
use crate::error::{Result, failed};
use crate::fragment::IndexCondition;
use crate::key_ranges::KeyRanges;
use crate::limits::{
    FOLDER_POSTINGS_MIN, POSTINGS_PER_FOLDER_DOCUMENT_MAX, POSTINGS_SKIPPED_MAX, RETIRED_POSTINGS_PER_HIT_MAX,
    SELECTED_DOCUMENTS_MIN,
};
use crate::replica::reader::View;
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use phoenixmldb_store::dead_ranges::DeadRanges;
use phoenixmldb_store::kv::{Caching, Cursor};
use phoenixmldb_store::posting::{Mark, Posting};
use phoenixmldb_store::{Cf, KvError, Snapshot as _, index_state, keyspace, posting, posting_values};
use phoenixmldb_types::{DocumentName, Timestamp};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Narrows the candidates by each index condition that has at most `postings_max` postings.
///
/// Postings are ordered by value, so those of a folder are mixed with all others. The effort is therefore also bounded by
/// the size of the folder, which is counted only if no condition is selective.
pub(crate) fn narrow(
    run: &ShardRun<'_>,
    view: &View<'_>,
    conditions: &[&IndexCondition],
    postings_max: usize,
    candidates: &mut Candidates,
) -> Result<()> {
    if !run.reader.has_folder() || conditions.is_empty() {
        return narrow_by(run, view, conditions, postings_max, candidates);
    }
    narrow_by(run, view, conditions, postings_max.min(FOLDER_POSTINGS_MIN), candidates)?;
    if candidates.names.is_some() {
        return Ok(());
    }
    let affordable = (run.size()?.0 as usize).saturating_mul(POSTINGS_PER_FOLDER_DOCUMENT_MAX);
    if affordable <= FOLDER_POSTINGS_MIN {
        return Ok(());
    }
    narrow_by(run, view, conditions, postings_max.min(affordable), candidates)
}

/// Narrows the candidates by those of the conditions that have at most `postings_max` postings.
fn narrow_by(
    run: &ShardRun<'_>,
    view: &View<'_>,
    conditions: &[&IndexCondition],
    postings_max: usize,
    candidates: &mut Candidates,
) -> Result<()> {
    let mut open: Vec<&IndexCondition> = conditions.to_vec();
    if open.is_empty() {
        return Ok(());
    }
    let (shard, container) = run.reader.place();
    let state = index_state::get(&*view.snapshot, shard, container).map_err(failed)?;
    let read_ts = run.reader.replica.read_ts;
    open.retain(|IndexCondition { index, .. }| index_state::is_usable(state.as_ref(), index.key, index.since, read_ts));
    let prefix = keyspace::container(shard, container);
    for merged in open.clone().into_iter().filter(|condition| !condition.bounds.is_empty()) {
        // The separate bounds rule out nothing more, unless some documents have several values.
        if view.snapshot.scan(Cf::Index, Posting::mark(merged.index.key, Mark::Several).range(&prefix)).next().is_some()
        {
            open.extend(&merged.bounds);
        }
    }
    let mut text_indexes = BTreeMap::new();
    for IndexCondition { index, .. } in open.iter().filter(|condition| condition.index.definition.has_word_positions())
    {
        if let Entry::Vacant(entry) = text_indexes.entry(index.key) {
            entry.insert(SegmentSet::of_index(run, view, index)?);
        }
    }
    // A short first round finds a selective condition wherever it stands, which then limits the reading of the others.
    let first_round = (open.len() > 1).then_some(scaled(SELECTED_DOCUMENTS_MIN));
    for round_max in first_round.into_iter().chain([postings_max]) {
        for condition in std::mem::take(&mut open) {
            if candidates.are_final() {
                return Ok(());
            }
            let most = round_max.min(candidates.entries_max());
            let IndexCondition { index, terms, .. } = condition;
            let found = match text_indexes.get(&index.key) {
                Some(Some(text)) => text.documents(terms, most),
                Some(None) => Ok(None),
                None => {
                    let mut dead = run.reader.dead_keys(view, KeySpace::of(index));
                    documents(view, &prefix, condition.stored_postings(), dead.ranges.get_mut(), read_ts, most)
                }
            };
            match found.map_err(failed)? {
                Some(mut names) => {
                    names.retain(|name| run.reader.sees(name));
                    candidates.intersect(names, format!("the index {}", index.definition.name()), Some(index.key))
                }
                None => open.push(condition),
            }
        }
    }
    Ok(())
}

/// The documents with a posting in the ranges; `None` if there are more than `most` postings.
///
/// It seeks only to a range that is not close to the last posting, so thousands of ranges cost no more than reading the
/// shard's part of the index.
fn documents(
    view: &View<'_>,
    prefix: &[u8],
    ranges: &KeyRanges,
    dead: &mut DeadRanges,
    read_ts: Timestamp,
    most: usize,
) -> std::result::Result<Option<BTreeSet<DocumentName>>, KvError> {
    let mut names = Vec::new();
    // The database has these few in memory, which saves the cursor a seek for each.
    for range in ranges.all().iter().filter(|range| posting::kind_of_values(range).is_none()) {
        for pair in view.snapshot.scan(Cf::Index, [prefix, &range.start].concat()..[prefix, &range.end].concat()) {
            let (key, value) = pair?;
            if !posting_values::is_retired(&value, read_ts) {
                names.push(posting::document_of(&key)?);
            }
            if names.len() > most {
                return Ok(None);
            }
        }
    }
    let mut of_values = ranges.all().iter().filter(|range| posting::kind_of_values(range).is_some());
    let Some(first) = of_values.next() else { return Ok(Some(names.into_iter().collect())) };
    let last = of_values.next_back().unwrap_or(first);
    let keys = [prefix, &first.start].concat()..[prefix, &last.end].concat();
    let most = most - names.len();
    let mut read = |postings: &mut dyn Cursor| {
        dead.end_run();
        postings.seek(&keys.start);
        with_values(postings, &keys.end, (prefix, ranges), dead, read_ts, most)
    };
    let found = match view.with_cursor(Cf::Index, &mut read) {
        Some(found) => found,
        None => read(&mut *view.snapshot.cursor(Cf::Index, keys.clone(), Caching::Keep))?,
    };
    Ok(found.map(|found| names.into_iter().chain(found).collect()))
}

/// As [`documents`], for the postings from the position of a cursor up to `end`.
fn with_values(
    postings: &mut dyn Cursor,
    end: &[u8],
    (prefix, ranges): (&[u8], &KeyRanges),
    dead: &mut DeadRanges,
    read_ts: Timestamp,
    most: usize,
) -> std::result::Result<Option<Vec<DocumentName>>, KvError> {
    let mut names = Vec::new();
    let skipped_max = if ranges.all().len() > POSTINGS_SKIPPED_MAX { POSTINGS_SKIPPED_MAX } else { 0 };
    let mut skipped = 0;
    let mut retired = 0;
    while let Some((key, value)) = postings.entry()?.filter(|(key, _)| *key < end) {
        let posting = &key[prefix.len()..];
        let Some(range) = ranges.at_or_after(posting) else { break };
        let is_wanted = *range.start <= *posting;
        let is_retired = posting_values::is_retired(value, read_ts);
        if !(is_wanted && is_retired) {
            dead.end_run();
        } else if let Some(known) = dead.pass(key) {
            postings.seek(&known.end);
            continue;
        }
        if is_wanted {
            if is_retired {
                retired += 1;
            } else {
                names.push(posting::document_of(key)?);
            }
            if names.len() + retired / RETIRED_POSTINGS_PER_HIT_MAX > most {
                return Ok(None);
            }
            skipped = 0;
            postings.advance();
        } else if skipped < skipped_max {
            skipped += 1;
            postings.advance();
        } else {
            postings.seek(&[prefix, &range.start].concat());
            skipped = 0;
        }
    }
    Ok(Some(names))
}
