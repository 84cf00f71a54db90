//! Runs a [`ColumnPlan`] over the documents of a segment, in batches of bounded time and memory.
//!
//! | file | what |
//! |---|---|
//! | `cells` | items, and calls of the engine |
//! | `steps` | from the rows of one path to those of others |
//! | `specialize` | drops the steps whose result the segment determines |
//! | `machine` | expressions |
//! | `batch`, `groups`, `ranking` | what becomes of the items |

mod batch;
mod cells;
mod groups;
mod machine;
mod ranking;
mod specialize;
mod steps;

pub use batch::{Batch, ResultRow};

use crate::limits::{BATCH_MEMO_BYTES_MAX, BATCH_WORK_MAX};
use crate::segment::Segment;
use batch::{Collector, Matches};
use cells::Cells;
use groups::Groups;
use machine::Machine;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::DynamicContext;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, Goal};
use phoenixmldb_xquery::distribute::{Reduction, Runner};
use ranking::Ranking;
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

    /// Takes at least one of the documents, whose numbers ascend. Those that cannot matter any more are taken as well.
    pub fn next_batch(&mut self, segment: &Segment<'_>, documents: &mut &[u32]) -> Batch {
        match (&self.plan.goal, self.reduction) {
            (Goal::Group { keys, guards, aggregates }, _) => {
                self.collect(segment, documents, Groups::new(*keys, *guards, aggregates))
            }
            (Goal::Rank, Reduction::First(items, sorting)) => {
                self.collect(segment, documents, Ranking::new(sorting, *items, self.current))
            }
            (Goal::Select | Goal::Rank, reduction) => {
                let missing = if let Reduction::Stop(items) = reduction { *items } else { u64::MAX };
                let batch = self.collect(segment, documents, Matches { rows: Vec::new(), missing });
                if batch.rows.iter().map(|row| row.items).sum::<u64>() >= missing {
                    *documents = &[];
                }
                batch
            }
        }
    }

    fn collect(&mut self, segment: &Segment<'_>, documents: &mut &[u32], mut collector: impl Collector) -> Batch {
        let all = *documents;
        let is_dense = all.len() >= segment.documents() / 2;
        let mut steps = Steps::new(segment, &self.plan.moves);
        let plan = SpecializedPlan::new(self.plan, &mut steps);
        let mut machine = Machine::new(&plan, steps, Cells::new(segment, &mut self.runner, is_dense));
        let mut undecided = Vec::new();
        while let Some(&document) = documents.split_off_first() {
            let is_decided = !segment.irregular().contains(document as usize)
                && machine.run(document).and_then(|(items, cells)| collector.add(document, items, cells)).is_some();
            if !is_decided {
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
            Some(batch) => Batch { undecided, ..batch },
            None => Batch { undecided: all[..all.len() - documents.len()].to_vec(), ..Batch::default() },
        }
    }
}
