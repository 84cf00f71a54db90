//! Finds candidate documents in the values that earlier queries have cached.
//!
//! ```text
//!  the first query with [customerId = …]   collects customerId from all documents, and decodes those that match
//!  later ones                              read the documents that have changed since, and those with the value
//! ```
//!
//! If the values of all documents do not fit, those of the first ones are cached, and only the others are read again.

use super::candidates::Candidates;
use crate::cache::value_keys::{KeyCollector, ValueSource};
use crate::cache::values::{CachedValues, SortedRun};
use crate::error::Result;
use crate::fragment::ValueCondition;
use crate::limits::{SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX};
use crate::replica::reader::View;
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::sync::Arc;

struct Available<'a> {
    condition: &'a ValueCondition,
    values: Arc<CachedValues>,
    /// Documents whose values are outdated. Only an estimate leaves any.
    changed: BTreeSet<DocumentName>,
    /// How many entries the condition accepts.
    entries: usize,
}

/// The documents up to `last` that may satisfy a condition, sorted.
pub(crate) struct KnownPrefix {
    pub(crate) names: Vec<DocumentName>,
    pub(crate) last: DocumentName,
}

/// What cached values could not check.
#[derive(Default)]
pub(crate) struct Unchecked<'a> {
    pub(crate) conditions: Vec<&'a ValueCondition>,
    /// The cache has had its fill of some of them, so they are not learned again.
    pub(crate) is_cache_full: bool,
    pub(crate) prefix: Option<KnownPrefix>,
}

impl<'a> Unchecked<'a> {
    fn add_partial(
        &mut self,
        Available { condition, values, mut changed, entries }: Available<'a>,
        last: DocumentName,
    ) {
        self.conditions.push(condition);
        self.is_cache_full = true;
        let most = scaled(SELECTED_DOCUMENTS_MIN).max(values.documents / SELECTED_PART_MAX as usize);
        if entries <= most && self.prefix.as_ref().is_none_or(|known| known.last < last) {
            changed.extend(values.find(&condition.accepted).cloned());
            self.prefix = Some(KnownPrefix { names: changed.into_iter().collect(), last });
        }
    }
}

/// Narrows the candidates by the conditions whose values are cached, unless even the most selective one has more than
/// `entries_max` entries.
pub(crate) fn narrow<'a>(
    run: &ShardRun<'a>,
    view: &View<'_>,
    entries_max: usize,
    candidates: &mut Candidates,
) -> Result<Unchecked<'a>> {
    let mut missing = Unchecked::default();
    if candidates.are_final() {
        return Ok(missing);
    }
    if !run.may_cache() {
        // The trees of a small container are cached, and evaluating them is faster than filtering its blocks.
        if candidates.names.is_none() && !run.fragment.conditions.is_empty() && run.is_large()? {
            missing.conditions.extend(run.fragment.value_conditions());
        }
        return Ok(missing);
    }
    let mut available = Vec::new();
    for condition in run.fragment.value_conditions() {
        match find(run, view, condition)? {
            Some(found) => match found.values.last.clone() {
                Some(last) => missing.add_partial(found, last),
                None => available.push(found),
            },
            None => missing.conditions.push(condition),
        }
    }
    available.sort_by_key(|found| found.entries);
    let documents = available.first().map_or(0, |found| found.values.documents);
    // Unselective candidates must not stand in the way of a projection, or of learning the values of other conditions.
    let has_alternative = run.fragment.projected().is_some() || !missing.conditions.is_empty();
    let most = if has_alternative { documents / SELECTED_PART_MAX as usize } else { documents.saturating_sub(1) };
    let most = most.max(scaled(SELECTED_DOCUMENTS_MIN));
    let may_intersect = available.len() > 1 || candidates.names.is_some();
    for Available { condition, values, mut changed, entries } in available {
        if candidates.are_final() || entries > entries_max.min(candidates.entries_max()) {
            break;
        }
        let names: Vec<&DocumentName> = values.find(&condition.accepted).collect();
        if names.len() <= most || may_intersect && names.len() < documents {
            changed.extend(names.into_iter().cloned());
            candidates.intersect(changed, format!("cached values of {}", condition.source), None);
        }
    }
    if candidates.indexes.is_empty() && candidates.count() > Some(most) {
        *candidates = Candidates::default();
    }
    Ok(missing)
}

fn find<'a>(run: &ShardRun<'_>, view: &View<'_>, condition: &'a ValueCondition) -> Result<Option<Available<'a>>> {
    let cache = &run.reader.caches.values;
    let Some(entry) = run.reader.cached(cache, &condition.source) else { return Ok(None) };
    let mut changed = view.changes_since(cache, &condition.source, &entry)?;
    if let Some((changed, last)) = changed.as_mut().zip(entry.value.last.as_ref()) {
        changed.retain(|name| name <= last);
    }
    // After more changes than that, a scan that also evaluates the fragment is cheaper.
    let is_few =
        |changed: &BTreeSet<DocumentName>| changed.len() <= scaled(SELECTED_DOCUMENTS_MIN).max(entry.value.documents);
    let Some(mut changed) = changed.filter(is_few) else { return Ok(None) };
    let mut values = entry.value;
    if !changed.is_empty() && !run.is_estimate() {
        let updated = updated(run, view, &condition.source, &values, &std::mem::take(&mut changed))?;
        values = run.reader.store(cache, &condition.source, updated);
    }
    Ok(Some(Available { condition, entries: values.count(&condition.accepted), values, changed }))
}

fn updated(
    run: &ShardRun<'_>,
    view: &View<'_>,
    source: &ValueSource,
    values: &CachedValues,
    changed: &BTreeSet<DocumentName>,
) -> Result<CachedValues> {
    let mut collector = KeyCollector::new(source);
    let mut new = SortedRun::default();
    let mut documents = values.documents;
    for name in changed {
        let Some(version) = view.version(name)? else {
            documents = documents.saturating_sub(1);
            continue;
        };
        let document = view.document(&version);
        run.examine(&document)?;
        document.send(&mut collector)?;
        new.add(name, &collector.take());
        documents += usize::from(version.info.created_ts == version.info.commit_ts);
    }
    Ok(values.updated(changed, new, documents))
}
