//! Takes a request from a shard that has been split to its children.
//!
//! [`CoordinatorError::ShardSplit`] is returned only for a shard that the router no longer lists. So an attempt that asks the
//! router for its shards gets further each time.

use crate::coordinator::Coordinator;
use crate::shards::router::Router;
use futures::StreamExt;
use futures::future::join_all;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::{ContainerId, ShardId, boxed};
use std::time::Duration;
use tokio::time::Instant;

/// Repeats an attempt for as long as it meets shards that have been split.
pub async fn follow_splits<T, Fut>(attempt: impl Fn() -> Fut) -> Result<T, CoordinatorError>
where
    Fut: Future<Output = Result<T, CoordinatorError>>,
{
    let mut doubt = Doubt::default();
    loop {
        match attempt().await {
            Err(CoordinatorError::ShardSplit { shard, is_in_doubt }) => doubt.record(shard, is_in_doubt),
            result => return result.map_err(|error| doubt.qualify(error)),
        }
    }
}

/// Asks a shard or, if it has been split, each of its children.
pub async fn ask_successors<T, Fut>(
    router: &Router,
    shard: ShardId,
    ask: impl Fn(ShardId) -> Fut,
) -> Vec<(ShardId, Result<T, CoordinatorError>)>
where
    Fut: Future<Output = Result<T, CoordinatorError>>,
{
    let mut pending = vec![shard];
    let mut answers = Vec::new();
    while !pending.is_empty() {
        let asked = std::mem::take(&mut pending);
        let round = join_all(asked.iter().copied().map(&ask).collect::<Vec<_>>()).await;
        for (shard, answer) in asked.into_iter().zip(round) {
            match answer {
                Err(CoordinatorError::ShardSplit { .. }) => pending.extend(router.successors(shard)),
                answer => answers.push((shard, answer)),
            }
        }
    }
    answers
}

/// The shard that may have carried out a write before it was split. No later error may then claim that nothing happened.
#[derive(Clone, Copy, Default)]
pub(crate) struct Doubt(Option<ShardId>);

impl Doubt {
    pub(crate) fn record(&mut self, shard: ShardId, is_in_doubt: bool) {
        self.0 = self.0.or(is_in_doubt.then_some(shard));
    }

    pub(crate) fn qualify(self, error: CoordinatorError) -> CoordinatorError {
        match (self.0, error) {
            (Some(_), CoordinatorError::ShardSplit { shard, .. }) => {
                CoordinatorError::ShardSplit { shard, is_in_doubt: true }
            }
            (None, error)
            | (_, error @ (CoordinatorError::WriteInDoubt { .. } | CoordinatorError::ContainerDropped { .. })) => error,
            (Some(shard), error) => {
                CoordinatorError::WriteInDoubt { shard, tried: format!("it was split; then: {error}") }
            }
        }
    }
}

impl Coordinator {
    /// Has the child of a split apply an import from its parent.
    #[boxed]
    pub async fn send_import(
        &self,
        child: ShardId,
        import: &ShardCommand,
        limit: Duration,
    ) -> Result<Outcome, CoordinatorError> {
        self.send_idempotent(child, import, Instant::now() + limit).await
    }

    /// The answers of all shards in the order of their numbers, or the first error. Asks `at_once_max` at a time.
    pub(crate) async fn ask_every_shard<T, Fut>(
        &self,
        at_once_max: usize,
        ask: impl Fn(ShardId) -> Fut,
    ) -> Result<Vec<(ShardId, T)>, CoordinatorError>
    where
        Fut: Future<Output = Result<T, CoordinatorError>>,
    {
        self.ask_shards(self.router().shards()?, at_once_max, ask).await
    }

    /// As [`Self::ask_every_shard`], for the shards that can have documents of a container.
    pub(crate) async fn ask_shards_of<T, Fut>(
        &self,
        container: ContainerId,
        at_once_max: usize,
        ask: impl Fn(ShardId) -> Fut,
    ) -> Result<Vec<(ShardId, T)>, CoordinatorError>
    where
        Fut: Future<Output = Result<T, CoordinatorError>>,
    {
        self.ask_shards(self.router().shards_of(container)?, at_once_max, ask).await
    }

    /// As [`Self::ask_every_shard`], for these shards or their successors.
    pub(crate) async fn ask_shards<T, Fut>(
        &self,
        shards: Vec<ShardId>,
        at_once_max: usize,
        ask: impl Fn(ShardId) -> Fut,
    ) -> Result<Vec<(ShardId, T)>, CoordinatorError>
    where
        Fut: Future<Output = Result<T, CoordinatorError>>,
    {
        let asked: Vec<_> = shards.into_iter().map(|shard| ask_successors(self.router(), shard, &ask)).collect();
        let mut asked = futures::stream::iter(asked).buffer_unordered(at_once_max);
        let mut all = Vec::new();
        while let Some(answers) = asked.next().await {
            for (shard, answer) in answers {
                all.push((shard, answer?));
            }
        }
        all.sort_by_key(|(shard, _)| *shard);
        Ok(all)
    }

    /// As [`Coordinator::send_idempotent`], to whichever shard has a hash.
    pub(crate) async fn send_to_hash(
        &self,
        hash: u64,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        follow_splits(|| async { self.send_idempotent(self.router().locate_hash(hash)?.id, command, deadline).await })
            .await
    }
}
