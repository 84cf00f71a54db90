//! Computes the statistics for a ranking in a container whose word positions do not fit into memory.
//!
//! The number of texts and their total length do not depend on the search, so they are cached, and corrected by the
//! documents that have changed. Only the documents that a text index names are read for the frequencies of the phrases.

use super::candidates::Candidates;
use super::{index_lookup, projection};
use crate::cache::projection::Projection;
use crate::cache::text_totals::TextTotals;
use crate::error::{Result, failed};
use crate::fragment::{IndexCondition, index_conditions};
use crate::limits::POSTINGS_READ_MAX;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use phoenixmldb_shard::safe_point;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Atomic, Tree};
use phoenixmldb_xquery::distribute::Runner;
use phoenixmldb_xquery::distribute::projection::Parts;
use phoenixmldb_xquery::distribute::text_search::{Goal, TextSearch};
use phoenixmldb_xquery::fulltext::ranking::Statistics;
use phoenixmldb_xquery::fulltext::searched_text;
use phoenixmldb_xquery::fulltext::words::word_ranges;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Adds what `fields` yields for a tree.
fn count_words(totals: &mut TextTotals, fields: &mut Runner, tree: &Arc<Tree>) -> Result<()> {
    for field in run_over(fields, tree)?.iter() {
        let node = field.as_node().ok_or_else(|| failed("a searched field is not a node"))?;
        totals.texts += 1;
        totals.words += word_ranges(&searched_text(node)).count() as u64;
    }
    Ok(())
}

/// A request for statistics that a text index can serve.
pub(crate) struct IndexedStatistics<'a> {
    search: &'a TextSearch,
    parts: &'a Parts,
    /// For each phrase that counts for the score, what a document needs to contain it.
    phrases: Vec<Vec<IndexCondition>>,
}

pub(crate) fn look_up<'a>(run: &ShardRun<'a>) -> Result<Option<IndexedStatistics<'a>>> {
    let found = || {
        let fragment = run.fragment;
        let search = fragment.plan.text_search.as_ref().filter(|search| matches!(search.goal, Goal::Statistics))?;
        let parts = &fragment.projected().filter(|_| run.may_cache() && run.request().joined.is_empty())?.parts;
        let bound = fragment.bound_search.get_or_init(|| search.bind(&run.context(&[]))).as_ref()?;
        let indexed =
            |words: Vec<_>| Some(index_conditions(&run.invocation.indexes, &words)).filter(|all| !all.is_empty());
        let phrases = search.phrase_conditions(bound)?.into_iter().map(indexed).collect::<Option<_>>()?;
        Some(IndexedStatistics { search, parts, phrases })
    };
    Ok(match found() {
        Some(found) if run.is_large()? => Some(found),
        Some(_) | None => None,
    })
}

impl IndexedStatistics<'_> {
    /// The documents that may contain any phrase. `None` if they are too many, or an index cannot be used yet.
    pub(crate) fn candidates(&self, run: &ShardRun<'_>, view: &View<'_>) -> Result<Option<Candidates>> {
        let mut all = Candidates::default();
        all.names = Some(BTreeSet::new());
        for words in &self.phrases {
            let mut candidates = Candidates::default();
            index_lookup::narrow_by(run, view, words, POSTINGS_READ_MAX, &mut candidates)?;
            if candidates.names.is_none() {
                return Ok(None);
            }
            all.unite(candidates);
        }
        Ok(Some(all))
    }

    /// The statistics of the shard, given the fragment's result for the candidates.
    pub(crate) fn complete(&self, run: &ShardRun<'_>, of_candidates: &[Atomic]) -> Result<Vec<Atomic>> {
        let parse = |value: &Atomic| Statistics::parse(&value.to_str()).ok_or_else(|| failed("malformed statistics"));
        let frequencies = of_candidates.first().map(parse).transpose()?.unwrap_or_default().frequencies;
        let TextTotals { texts, words } = self.totals(run)?;
        Ok(vec![Atomic::string(Statistics { texts, words, frequencies }.to_string())])
    }

    fn totals(&self, run: &ShardRun<'_>) -> Result<TextTotals> {
        let mut fields = self.search.fields.runner(&run.context(&[]));
        let totals = match self.updated_totals(run, &mut fields)? {
            Some(totals) => totals,
            None => {
                let mut totals = TextTotals::default();
                let mut add = |piece: &Projection| {
                    piece
                        .segments
                        .iter()
                        .try_for_each(|segment| count_words(&mut totals, &mut fields, &segment.tree))
                        .map(|()| true)
                };
                projection::of_uncached(run, self.parts, &mut add)?;
                totals
            }
        };
        run.reader.store(&run.reader.caches.text_totals, &self.search.path, totals);
        Ok(totals)
    }

    /// `None` if no totals are cached, or the versions that they count are gone.
    fn updated_totals(&self, run: &ShardRun<'_>, fields: &mut Runner) -> Result<Option<TextTotals>> {
        let cache = &run.reader.caches.text_totals;
        let Some(entry) = run.reader.cached(cache, &self.search.path) else { return Ok(None) };
        let view = run.reader.view()?;
        let Some(changed) = view.changes_since(cache, &self.search.path, &entry)? else { return Ok(None) };
        let has_old_versions = || safe_point::is_readable(&*view.snapshot, run.reader.replica.shard, entry.at);
        if !changed.is_empty() && !has_old_versions().map_err(failed)? {
            return Ok(None);
        }
        let mut totals = *entry.value;
        let mut removed = TextTotals::default();
        let mut add = |totals: &mut TextTotals, name: &DocumentName, at| {
            let Some(version) = view.version_at(name, at)? else { return Ok(()) };
            let document = view.document(&version);
            run.examine(&document)?;
            count_words(totals, fields, &document.uncached_tree(&run.request().container_name, document.open()?)?)
        };
        for name in &changed {
            add(&mut removed, name, entry.at)?;
            add(&mut totals, name, run.reader.replica.read_ts)?;
        }
        totals.texts = totals.texts.saturating_sub(removed.texts);
        totals.words = totals.words.saturating_sub(removed.words);
        Ok(Some(totals))
    }
}
