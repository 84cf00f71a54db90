//! Runs a fragment over the columns of a container. Each stage takes the documents that the one before has left.
//!
//! ```text
//!  conditions, as bitmaps ─► evaluation on the columns ─► projections rebuilt from the columns ─► blocks
//! ```
//!
//! A fragment that returns nodes only has its documents selected. If too many have to be read, another access path is faster.

use super::column_values::{PlainDocuments, ValueSender};
use super::join::JoinedContainers;
use super::projected::{Outcome, Reducer};
use crate::access::candidates::Candidates;
use crate::access::column_searches::{ColumnSearches, SegmentSearches};
use crate::access::stored_segment::StoredSegment;
use crate::access::text_matches::StoredMatches;
use crate::access::{columns, index_lookup, projection, tail};
use crate::error::Result;
use crate::fragment::IndexCondition;
use crate::limits::{
    NAMED_PART_MAX, POSTINGS_READ_MAX, PROJECTED_PART_MIN, SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX,
    UNDECIDED_BYTES_MIN,
};
use crate::replica::reader::{Selection, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use fixedbitset::FixedBitSet;
use phoenixmldb_columns::{Batch, ColumnCondition, Evaluation, Reassembly, Segment};
use phoenixmldb_protocol::transport::{Output, TransportError};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xquery::distribute::Reduction;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, Goal};
use std::collections::BTreeSet;

/// Whether the results are values and keys, rather than items or documents.
pub(crate) fn is_reduced(run: &ShardRun<'_>) -> bool {
    let fragment = run.fragment;
    let reduces = match fragment.plan.reduction {
        Reduction::None => fragment.plan.combine.is_some() && (run.request().aggregate || run.is_estimate()),
        Reduction::Stop(_) => false,
        Reduction::Merge | Reduction::Distinct | Reduction::First(..) => true,
    };
    reduces && !fragment.selects_documents && (run.request().joined.is_empty() || fragment.projected().is_some())
}

/// Whether the items that the plan computes for a document are what the request asks for.
fn sends_values(run: &ShardRun<'_>, plan: &ColumnPlan) -> bool {
    let request = run.request();
    matches!((&plan.goal, &run.fragment.plan.reduction), (Goal::Select, Reduction::None))
        && request.output == Output::Items
        && !request.aggregate
        && request.sort_keys == plan.tuple_keys
}

/// The documents of the current segment that give values.
#[derive(Default)]
struct Plain {
    documents: FixedBitSet,
    /// The most items of a document, in any segment.
    items_max: usize,
}

/// How many more documents may take the slower stages before another access path wins.
struct Allowance {
    undecided: usize,
    rebuilt: usize,
    read: usize,
}

impl Allowance {
    fn new(run: &ShardRun<'_>, documents: usize, checks_all_conditions: bool) -> Result<Self> {
        let few = scaled(SELECTED_DOCUMENTS_MIN);
        let part = |divisor: u64| (documents / divisor as usize).clamp(few, POSTINGS_READ_MAX);
        // An index or cached values may know words, IDs and metadata.
        let undecided = if checks_all_conditions { usize::MAX } else { few };
        Ok(if run.fragment.projected().is_some() && run.may_cache() && !run.is_large()? {
            // The whole projection would stay cached.
            Self { undecided, rebuilt: part(SELECTED_PART_MAX), read: part(PROJECTED_PART_MIN) }
        } else {
            Self { undecided, rebuilt: usize::MAX, read: part(SELECTED_PART_MAX) }
        })
    }
}

fn spend(left: &mut usize, documents: usize) -> bool {
    left.checked_sub(documents).map(|rest| *left = rest).is_some()
}

struct ColumnScan<'s, 'a> {
    run: &'a ShardRun<'a>,
    conditions: Vec<ColumnCondition<'a>>,
    /// What indexes name for the conditions that columns cannot check.
    named: Candidates,
    searches: &'s ColumnSearches<'a>,
    /// `None` for a selection and for an estimate.
    reducer: Option<Reducer<'a>>,
    /// `None` unless values are sent.
    plain: Option<Plain>,
    allowance: Allowance,
    /// The documents whose blocks are needed, in any order.
    unread: Vec<DocumentName>,
}

/// For an estimate, the outcome is the documents that would be read, and the summary counts known matches as items.
/// `hits` are those of a search without which the fragment finds nothing.
pub(crate) fn over_columns(
    run: &ShardRun<'_>,
    hits: Option<&StoredMatches<'_>>,
    joined: &JoinedContainers,
) -> Result<Outcome> {
    let view = run.reader.view()?;
    let fragment = run.fragment;
    let Some((set, plan)) = columns::open(run, &view)?.zip(fragment.plan.columnar.as_ref()) else {
        return Ok(Outcome::Declined);
    };
    let segments = Vec::from_iter(set.all(run.reader));
    let in_folder: Vec<FixedBitSet> = segments.iter().map(StoredSegment::in_folder).collect::<Result<_>>()?;
    let documents: usize = in_folder.iter().map(|documents| documents.count_ones(..)).sum();
    let few = scaled(SELECTED_DOCUMENTS_MIN);
    if !set.stale.is_empty() {
        run.note_reason("recent changes are not in the columns yet");
    }
    if set.stale.len() > few.max(documents / SELECTED_PART_MAX as usize) || run.reader.has_folder() && documents <= few
    {
        return Ok(Outcome::Declined);
    }
    let conditions: Vec<_> = fragment.conditions.iter().filter_map(ColumnCondition::new).collect();
    let has_own_goal = is_reduced(run) || matches!(plan.goal, Goal::Select);
    let reduction = if fragment.selects_documents { &Reduction::None } else { &fragment.plan.reduction };
    let mut evaluation = (has_own_goal && run.request().joined.is_empty())
        .then(|| Evaluation::new(plan, reduction, &run.context(&[]), run.request().current));
    let mut named = Candidates::default();
    // The evaluation runs the searches anyway, so listing their candidates pays only if nothing else narrows the scan.
    let is_needed = |condition: &&IndexCondition| {
        !condition.is_in_columns
            && (conditions.is_empty() && hits.is_none() || !condition.index.definition.has_word_positions())
    };
    let unchecked = Vec::from_iter(fragment.index_conditions.iter().filter(is_needed));
    index_lookup::narrow(run, &view, &unchecked, POSTINGS_READ_MAX.min(documents / NAMED_PART_MAX), &mut named)?;
    let searches = ColumnSearches::new(run, &view, plan, &fragment.column_searches);
    let mut scan = ColumnScan {
        run,
        allowance: Allowance::new(run, documents, hits.is_some() || conditions.len() == fragment.conditions.len())?,
        conditions,
        named,
        searches: &searches,
        reducer: if is_reduced(run) && !run.is_estimate() {
            Some(Reducer::new(run, &joined.sides(run)?.containers))
        } else {
            None
        },
        plain: sends_values(run, plan).then(Plain::default),
        unread: match hits {
            Some(hits) => hits.documents_among(&set.stale)?,
            None => Vec::from_iter(set.stale.iter().cloned()),
        },
    };
    let mut plain = PlainDocuments::default();
    for (stored, documents) in segments.iter().zip(in_folder).filter(|(_, documents)| !documents.is_clear()) {
        match scan.add_segment(stored, documents, hits, evaluation.as_mut()) {
            Ok(true) => {}
            Ok(false) => return Ok(Outcome::Declined),
            // The documents may be intact although a segment is not.
            Err(TransportError::Failed(_)) if !scan.has_sent() => return Ok(Outcome::Declined),
            Err(error) => return Err(error),
        }
        if let Some(found) = &mut scan.plain {
            plain.add(stored, std::mem::take(&mut found.documents));
        }
    }
    scan.narrow_unread(&view)?;
    let has_irregular = set.segments.iter().any(|listed| listed.inexact > 0);
    if !scan.has_sent() && scan.has_too_much_unread(has_irregular)? {
        return Ok(Outcome::Declined);
    }
    let used = searches.used.take();
    let names = run
        .invocation
        .indexes
        .iter()
        .filter(|index| used.contains(&index.key) || scan.named.indexes.contains(&index.key));
    run.summary.borrow_mut().found_by =
        names.fold("columns".to_owned(), |all, index| format!("{all} and the index {}", index.definition.name()));
    let items_max = scan.plain.as_ref().map_or(0, |plain| plain.items_max);
    match (scan.finish(&set.stale)?, evaluation) {
        (Outcome::Selected(unread), Some(evaluation)) if !plain.is_empty() => {
            ValueSender { run, evaluation, searches: &searches, items_max }.send(plain, unread)?;
            Ok(Outcome::Answered(Vec::new()))
        }
        (outcome, _) => Ok(outcome),
    }
}

/// Those documents of the tail in which the fragment may find something, or fails.
fn with_results(run: &ShardRun<'_>, tail: Vec<DocumentName>) -> Result<Vec<DocumentName>> {
    let mut runner = None;
    let mut found = Vec::new();
    let unread = tail::each_tree(run, tail, |document, tree| {
        let runner = runner.get_or_insert_with(|| run.fragment.plan.query.runner(&run.context(&[])));
        if !run_over(runner, tree).is_ok_and(|results| results.is_empty()) {
            // It is counted when the fragment runs over it.
            found.push(document.name.clone());
        } else {
            run.examine(document)?;
        }
        Ok(true)
    })?;
    found.extend(unread);
    Ok(found)
}

// The methods that add something return false if the scan declines.
impl ColumnScan<'_, '_> {
    fn add_segment(
        &mut self,
        stored: &StoredSegment<'_>,
        mut documents: FixedBitSet,
        hits: Option<&StoredMatches<'_>>,
        evaluation: Option<&mut Evaluation<'_>>,
    ) -> Result<bool> {
        self.run.task.checkpoint()?;
        if let Some(hits) = hits {
            documents.intersect_with(&hits.documents_in(stored)?);
        }
        if let Some(names) = &self.named.names {
            documents.intersect_with(&stored.numbers(names)?.into_iter().map(|number| number as usize).collect());
        }
        if documents.is_clear() {
            return Ok(true);
        }
        let opened = Segment::open(stored, stored.listed.documents);
        let segment = opened.as_ref().ok();
        let candidates = stored.candidates(segment, documents, &self.conditions)?;
        let texts = SegmentSearches::new(self.searches, stored, &candidates);
        let mut evaluation = evaluation
            .zip(segment)
            .filter(|_| !candidates.is_empty())
            .map(|(all, segment)| all.of_segment(segment, &texts));
        let mut rest = &candidates[..];
        let mut goes_on = true;
        while goes_on && !rest.is_empty() {
            let batch = match &mut evaluation {
                Some(evaluation) => evaluation.next_batch(&mut rest),
                None => Batch { undecided: std::mem::take(&mut rest).to_vec(), ..Batch::default() },
            };
            self.run.task.checkpoint()?;
            self.explain(segment, &batch);
            goes_on = self.add_undecided(stored, segment, &batch.undecided)? && self.add_rows(stored, batch)?;
        }
        if let Some(error) = opened.as_ref().map_or_else(Some, Segment::damage) {
            let shard = self.run.reader.replica.shard;
            tracing::warn!(%shard, %error, "a column is unreadable; queries read its documents until the scrub has repaired it");
        }
        Ok(goes_on)
    }

    /// Records why a batch has undecided documents.
    fn explain(&self, segment: Option<&Segment<'_>>, batch: &Batch) {
        let run = self.run;
        let is_irregular =
            |number: &&u32| segment.is_some_and(|segment| segment.irregular().contains(**number as usize));
        let irregular = batch.undecided.iter().filter(is_irregular).count();
        if irregular > 0 {
            run.note_reason("documents exceed the limits of columns");
        }
        if irregular == batch.undecided.len() {
            return;
        }
        match (&batch.lacking, run.fragment.plan.columnar.as_ref().and_then(|plan| plan.obstacle.as_ref())) {
            _ if segment.is_none_or(|segment| segment.damage().is_some()) => run.note_reason("a column is unreadable"),
            (Some(path), _) => run.note_reason(&format!("columns lack long or structured values of {path}")),
            (None, Some(obstacle)) => run.note_reason(&format!("columns cannot evaluate {obstacle}")),
            (None, None) => run.note_reason("columns cannot evaluate the query for some documents"),
        }
    }

    fn has_sent(&self) -> bool {
        self.reducer.as_ref().is_some_and(Reducer::has_sent)
    }

    fn add_rows(&mut self, stored: &StoredSegment<'_>, mut batch: Batch) -> Result<bool> {
        if let Some(plain) = &mut self.plain {
            for row in batch.rows.extract_if(.., |row| row.is_plain) {
                plain.documents.grow_and_insert(row.document as usize);
                plain.items_max = plain.items_max.max(row.items as usize);
            }
        }
        let numbers: Vec<u32> = batch.rows.iter().map(|row| row.document).collect();
        match &mut self.reducer {
            Some(reducer) if self.run.request().aggregate => reducer.add_partial_results(batch.rows),
            Some(reducer) => reducer.add_rows(batch, stored.names(&numbers)?),
            None if is_reduced(self.run) => Ok(true),
            None => {
                if self.run.is_estimate() {
                    self.run.count_items(numbers.len() as u64);
                }
                self.add_unread(stored, &numbers)
            }
        }
    }

    fn add_undecided(
        &mut self,
        stored: &StoredSegment<'_>,
        segment: Option<&Segment<'_>>,
        numbers: &[u32],
    ) -> Result<bool> {
        let run = self.run;
        if !spend(&mut self.allowance.undecided, numbers.len()) && !self.has_sent() {
            return Ok(false);
        }
        let projected = run.fragment.projected().filter(|_| is_reduced(run) && !numbers.is_empty());
        let reassembly =
            projected.zip(segment).and_then(|(projected, segment)| Reassembly::new(segment, &projected.parts));
        let Some((projected, reassembly)) = projected.zip(reassembly) else {
            return self.add_unread(stored, numbers);
        };
        if !spend(&mut self.allowance.rebuilt, numbers.len()) && !self.has_sent() {
            return Ok(false);
        }
        let (complete, lacking): (Vec<u32>, Vec<u32>) =
            numbers.iter().partition(|number| reassembly.is_complete(**number));
        if !self.add_unread(stored, &lacking)? {
            return Ok(false);
        }
        let Some(reducer) = &mut self.reducer else { return Ok(true) };
        reducer.rewind();
        projection::of_columns(
            run,
            &projected.parts,
            reassembly,
            &complete,
            &stored.names(&complete)?,
            &mut |piece| reducer.add(piece),
        )?;
        Ok(!reducer.has_declined())
    }

    fn add_unread(&mut self, stored: &StoredSegment<'_>, numbers: &[u32]) -> Result<bool> {
        let is_allowed = spend(&mut self.allowance.read, numbers.len());
        if !is_allowed && !self.has_sent() {
            return Ok(false);
        }
        self.unread.extend(stored.names(numbers)?);
        // It is too late to decline, and the names must not pile up.
        if let Some(reducer) = self.reducer.as_mut().filter(|_| !is_allowed) {
            reducer.add_documents(std::mem::take(&mut self.unread))?;
        }
        Ok(true)
    }

    /// Indexes also know the documents that are new or irregular, and long values.
    fn narrow_unread(&mut self, view: &View<'_>) -> Result<()> {
        let conditions = Vec::from_iter(&self.run.fragment.index_conditions);
        if self.unread.len() > scaled(SELECTED_DOCUMENTS_MIN) && !conditions.is_empty() {
            let mut candidates = Candidates::default();
            index_lookup::narrow(self.run, view, &conditions, self.unread.len(), &mut candidates)?;
            candidates.names.inspect(|named| self.unread.retain(|name| named.contains(name)));
        }
        Ok(())
    }

    /// A few documents can be most of a container. Other access paths would cache what they read of them.
    fn has_too_much_unread(&mut self, has_irregular: bool) -> Result<bool> {
        self.unread.sort_unstable();
        if self.unread.is_empty() {
            return Ok(false);
        }
        let Some((documents, bytes)) = self.run.reader.approximate_count()? else { return Ok(false) };
        let mut left = UNDECIDED_BYTES_MIN.max(bytes / SELECTED_PART_MAX) as usize;
        if !has_irregular {
            return Ok(self.unread.len() * (bytes / documents.max(1)) as usize > left);
        }
        let fit = self.run.reader.for_each(Selection::Named(&self.unread), |document| {
            Ok(spend(&mut left, document.info.text_bytes as usize))
        })?;
        Ok(!fit)
    }

    fn finish(mut self, stale: &BTreeSet<DocumentName>) -> Result<Outcome> {
        self.unread.sort_unstable();
        if self.run.is_estimate() {
            return Ok(Outcome::Selected(self.unread));
        }
        let (tail, mut others): (Vec<_>, Vec<_>) = self.unread.into_iter().partition(|name| stale.contains(name));
        let Some(mut reducer) = self.reducer else {
            others.extend(with_results(self.run, tail)?);
            others.sort_unstable();
            return Ok(Outcome::Selected(others));
        };
        others.extend(reducer.add_tail(tail)?);
        if !reducer.has_declined() {
            reducer.add_documents(others)?;
        }
        reducer.finish()
    }
}
