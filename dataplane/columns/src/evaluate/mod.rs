//! Runs a [`ColumnPlan`] over the documents of a segment, in batches of bounded time and memory.

mod batch;
mod cells;
mod groups;
mod machine;
mod ranking;
mod searches;
mod specialize;
mod steps;

pub use batch::{Batch, ResultRow};
pub use searches::{DocumentSource, SearchedPath, TextMatch, TextMatches};

use crate::limits::{BATCH_MEMO_BYTES_MAX, BATCH_WORK_MAX};
use crate::segment::Segment;
use batch::{Collector, Matches, Results};
use cells::Cells;
use groups::Groups;
use machine::Machine;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::DynamicContext;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, Goal};
use phoenixmldb_xquery::distribute::{Reduction, Runner};
use ranking::Ranking;
use searches::Searches;
use specialize::SpecializedPlan;
use steps::Steps;

/// The evaluation of a fragment over any number of segments.
pub struct Evaluation<'p> {
    plan: &'p ColumnPlan,
    reduction: &'p Reduction,
    runner: Runner,
    current: Moment,
}

impl<'p> Evaluation<'p> {
    #[must_use]
    pub fn new(plan: &'p ColumnPlan, reduction: &'p Reduction, context: &DynamicContext, current: Moment) -> Self {
        Self { plan, reduction, runner: plan.calls.runner(context), current }
    }

    pub fn of_segment<'s>(
        &'s mut self,
        segment: &'s Segment<'s>,
        texts: &'s dyn DocumentSource,
    ) -> SegmentEvaluation<'s> {
        let mut steps = Steps::new(segment, &self.plan.moves);
        SegmentEvaluation {
            goal: &self.plan.goal,
            tuple_keys: self.plan.tuple_keys,
            reduction: self.reduction,
            runner: &mut self.runner,
            current: self.current,
            segment,
            plan: SpecializedPlan::new(self.plan, &mut steps),
            steps,
            searches: Searches::new(segment, texts),
        }
    }
}

/// What the batches of one segment share.
pub struct SegmentEvaluation<'s> {
    goal: &'s Goal,
    tuple_keys: usize,
    reduction: &'s Reduction,
    runner: &'s mut Runner,
    current: Moment,
    segment: &'s Segment<'s>,
    plan: SpecializedPlan,
    steps: Steps<'s>,
    searches: Searches<'s>,
}

impl SegmentEvaluation<'_> {
    /// Takes at least one of the documents, whose numbers ascend. Those that cannot matter any more are taken as well.
    pub fn next_batch(&mut self, documents: &mut &[u32]) -> Batch {
        match (self.goal, self.reduction) {
            (Goal::Group { keys, guards, aggregates, is_ordered }, _) => {
                self.collect(documents, Groups::new(*keys, *guards, aggregates, *is_ordered))
            }
            (Goal::Rank, Reduction::First(items, sorting)) => {
                self.collect(documents, Ranking::new(sorting, *items, self.current))
            }
            (Goal::Select | Goal::Rank, reduction) => {
                let missing = if let Reduction::Stop(items) = reduction { *items } else { u64::MAX };
                let batch = self.collect(documents, Matches { rows: Vec::new(), missing });
                if batch.rows.iter().map(|row| row.items).sum::<u64>() >= missing {
                    *documents = &[];
                }
                batch
            }
        }
    }

    /// What a fragment with [`Goal::Select`] gives for some documents, whose numbers ascend. Those that are undecided or give
    /// nodes are left out.
    pub fn values(&mut self, mut documents: &[u32]) -> Vec<(u32, Sequence)> {
        let mut found = Vec::new();
        while !documents.is_empty() {
            self.collect(&mut documents, Results { tuple_keys: self.tuple_keys, found: &mut found });
        }
        found
    }

    fn collect(&mut self, documents: &mut &[u32], mut collector: impl Collector) -> Batch {
        let segment = self.segment;
        let all = *documents;
        let is_dense = all.len() >= segment.documents() / 2;
        let cells = Cells::new(segment, self.runner, is_dense);
        let mut machine = Machine::new(&self.plan, &mut self.steps, &mut self.searches, cells);
        let mut undecided = Vec::new();
        let mut lacking = None;
        while let Some(&document) = documents.split_off_first() {
            let is_decided = !segment.irregular().contains(document as usize)
                && machine.run(document).and_then(|(items, cells)| collector.add(document, items, cells)).is_some();
            let missed = machine.cells.lacking.take();
            if !is_decided {
                lacking = lacking.or(missed);
                undecided.push(document);
            }
            if machine.work >= BATCH_WORK_MAX || machine.cells.bytes >= BATCH_MEMO_BYTES_MAX || collector.is_full() {
                break;
            }
        }
        if machine.work >= BATCH_WORK_MAX && machine.work > (all.len() - documents.len()) * segment.document_work_max()
        {
            undecided.extend(std::mem::take(documents));
        }
        match collector.finish(&mut machine.cells) {
            Some(batch) => Batch { undecided, lacking: lacking.map(|path| segment.paths.shown(path)), ..batch },
            None => Batch { undecided: all[..all.len() - documents.len()].to_vec(), ..Batch::default() },
        }
    }
}
