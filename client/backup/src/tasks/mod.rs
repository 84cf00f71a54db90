//! Runs one task for each volume of a backup: on the nodes in parallel, or in this process.

mod assignments;
mod nodes;
pub(crate) mod outcome;
mod tallies;
mod task;

use crate::job::{JobError, Stage};
use tallies::Tallies;

pub use task::Context;
pub(crate) use task::{Attempt, VolumeTask};

/// Who reads and writes volumes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Workers {
    /// This process, one volume after the other.
    #[default]
    Here,
    /// The data nodes, in parallel.
    Nodes,
}

/// The tasks of one stage of a backup or restore.
pub(crate) struct Tasks<F> {
    pub(crate) stage: Stage,
    /// The documents of all tasks; 0 if that is unknown.
    pub(crate) documents: u64,
    /// The numbers of the volumes.
    pub(crate) volumes: Vec<usize>,
    pub(crate) task: F,
}

impl Workers {
    /// Returns the results in any order. Some are missing only after one that [ends the job](VolumeTask::ends_job).
    pub(crate) async fn run<T: VolumeTask>(
        self,
        context: Context<'_>,
        tasks: Tasks<impl Fn(Attempt) -> T + Send + Sync>,
    ) -> Result<Vec<T::Output>, JobError> {
        let tallies = Tallies::new(context.observer, tasks.stage, tasks.documents);
        if self == Self::Nodes {
            return nodes::run(context, &tallies, tasks.volumes, &tasks.task).await;
        }
        let mut outputs = Vec::new();
        for volume in tasks.volumes {
            let task = (tasks.task)(Attempt { volume, number: 1 });
            outputs.push(task.run(Context { observer: &tallies.of(volume), ..context }).await?);
        }
        Ok(outputs)
    }
}
