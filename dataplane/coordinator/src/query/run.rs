//! Runs a query: on the shards, or on this node over fetched documents. All shards are read at one timestamp, strong or
//! stale.

use crate::documents::read_point::{ReadPoint, falls_back_to_stale};
use crate::error::{CoordinatorError, engine_error};
use crate::limits::FAN_OUT_MAX;
use crate::memory_pool::EvaluationMemory;
use crate::query::evaluate::{CancelOnDrop, combine_partial_results, finish_partial_results, run_engine};
use crate::query::query_run::QueryRun;
use crate::query::results::{Merge, ResultSender, cut_off};
use crate::shards::transport::{FragmentRequest, FragmentStream, ReadConsistency};
use crate::time::utc;
use futures::StreamExt;
use phoenixmldb_types::{ContainerName, ShardId};
use phoenixmldb_xquery::distribute::{Fragment, Kinds, Plan, Slice};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

impl QueryRun<'_> {
    /// Runs the query. If its container turns out to be deleted, runs it once more, because another container may have
    /// the name by now. Not at a given timestamp, as in a transaction: a deleted container took its old versions with
    /// it.
    pub(crate) async fn run(&self, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        match self.run_once(output).await {
            Err(CoordinatorError::ContainerDropped { .. })
                if self.request.at.is_none() && output.summary.items == 0 =>
            {
                self.coordinator.control().refresh().await;
                output.reset();
                self.run_once(output).await
            }
            ended => ended,
        }
    }

    /// Runs the query at a strong timestamp. If the request allows it, and no quorum is within reach, runs at a stale
    /// timestamp.
    async fn run_once(&self, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let (consistency, at) = (self.request.consistency, self.request.at);
        if consistency != ReadConsistency::Stale {
            let left = self.deadline.saturating_duration_since(Instant::now());
            let ended = match self.coordinator.strong_point(at, left).await {
                Ok(point) => self.run_at(point, output).await,
                Err(error) => Err(error),
            };
            match ended {
                Err(error) if falls_back_to_stale(&error, consistency) && output.summary.items == 0 => output.reset(),
                ended => return ended,
            }
        }
        let mut shards = BTreeSet::new();
        for fragment in self.compiled.plan.fragments() {
            shards.extend(self.shards_of(&fragment.container).await?);
        }
        let shards = if shards.is_empty() { self.coordinator.router().shards()? } else { Vec::from_iter(shards) };
        // A query that runs on this node may not need all shards. One that is out of reach is an error only when the
        // query reads it.
        let allow_partial = self.request.allow_partial || self.compiled.plan.fragment().is_none();
        let (point, _) = self.coordinator.stale_point(&shards, at, self.deadline, allow_partial).await?;
        self.run_at(point, output).await
    }

    async fn run_at(&self, point: ReadPoint, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        output.summary.served = point.served.clone();
        match self.run_plan(&point, output).await {
            // On this node the query may succeed, because it does not compute what it does not need. If it fails, the
            // error is that of the query as it was written.
            Err(CoordinatorError::Query { .. }) if self.compiled.plan.is_rearranged() && output.summary.items == 0 => {
                output.reset();
                output.summary.served = point.served.clone();
                output.summary.kind = "here";
                Box::pin(self.run_here(&point, output)).await
            }
            ended => ended,
        }
    }

    async fn run_plan(&self, point: &ReadPoint, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let text = &self.request.text;
        match &self.compiled.plan {
            Plan::PerDocument(fragment) => {
                let mut merge = Merge::new(self.start_fragments(fragment, point, output).await?, fragment, text);
                while let Some(part) = merge.next(&mut output.summary).await? {
                    if output.send(part.items.into_iter().collect()).await?.is_err() {
                        break;
                    }
                }
                Ok(())
            }
            Plan::Part(fragment, Slice { skip, take }) => {
                let mut merge = Merge::new(self.start_fragments(fragment, point, output).await?, fragment, text);
                let (mut skip, mut left) = (*skip, *take);
                while left > 0
                    && let Some(part) = merge.next(&mut output.summary).await?
                {
                    let items = part.items.len() as u64;
                    let from = skip.min(items);
                    let count = left.min(items - from);
                    (skip, left) = (skip - from, left - count);
                    let wanted = part.items.into_iter().skip(from as usize).take(count as usize).collect();
                    if output.send(wanted).await?.is_err() {
                        break;
                    }
                }
                Ok(())
            }
            Plan::Sorted(fragment, sorting) => {
                let merge = Merge::new(self.start_fragments(fragment, point, output).await?, fragment, text);
                let slice = sorting.slice();
                let items_max = if output.truncate || slice.is_some() { u64::MAX } else { output.items_max };
                let memory = self.coordinator.queries().reservation();
                let (keys, mut results) = merge.tuples(items_max, &memory, &mut output.summary).await?;
                let mut kinds = Kinds::default();
                for keys in &keys {
                    kinds.add(keys);
                }
                // How keys of several kinds compare can depend on tuples that the shards have left out.
                if slice.is_some() && !kinds.are_uniform() {
                    let message = "the sort keys have mixed types".to_owned();
                    return Err(CoordinatorError::Query { code: "XPTY0004".to_owned(), message, place: None });
                }
                let (sorting, current) = (sorting.clone(), utc(self.request.now_ms));
                let order = run_engine(move || sorting.order(keys, current)).await?;
                let order = order.map_err(|error| engine_error(&error, text, None))?;
                let sorted = order.into_iter().flat_map(|index| std::mem::take(&mut results[index]));
                let Slice { skip, take } = slice.unwrap_or(Slice { skip: 0, take: u64::MAX });
                let items = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
                output.send_all(sorted.skip(items(skip)).take(items(take))).await
            }
            Plan::Partial(fragment, finish) => {
                let (mut partial, mut held) = (Vec::new(), Vec::new());
                let further = finish.further.iter().map(|(fragment, is_distinct)| (fragment, *is_distinct));
                let all: Vec<_> = [(fragment, finish.is_distinct)].into_iter().chain(further).collect();
                for (number, (fragment, is_distinct)) in all.into_iter().enumerate() {
                    let merge = Merge::new(self.start_fragments(fragment, point, output).await?, fragment, text);
                    let memory = self.coordinator.queries().reservation();
                    let found = merge.partial_results(is_distinct, &memory, &mut output.summary).await?;
                    partial.extend(found.into_iter().map(|columns| finish.in_its_column(number, columns)));
                    held.push(memory);
                }
                let (compiled, request, deadline) = (self.compiled.clone(), self.request.clone(), self.deadline);
                let reservation = self.coordinator.queries().reservation();
                let (budget, memory) = EvaluationMemory::budget(reservation, move || Instant::now() >= deadline);
                let _cancel = CancelOnDrop(budget.clone());
                let items = run_engine(move || finish_partial_results(&compiled, partial, &request, budget)).await?;
                if let Some(error) = memory.refusal() {
                    return Err(error);
                }
                output.send_all(items?.into_iter()).await
            }
            Plan::Aggregate { fragment, .. } => {
                let streams = self.start_fragments(fragment, point, output).await?;
                let mut partial = Vec::new();
                for (shard, mut stream) in streams {
                    let mut complete = false;
                    while let Some(part) = stream.next().await {
                        let part = part.map_err(|error| error.for_query(shard, text, Some(fragment)))?;
                        partial.extend(part.values);
                        complete |= part.summary.is_some();
                        output.summary.shards.extend(part.summary.map(|summary| (shard, summary)));
                    }
                    if !complete {
                        return Err(cut_off(shard));
                    }
                }
                let (compiled, request, deadline) = (self.compiled.clone(), self.request.clone(), self.deadline);
                let items =
                    run_engine(move || combine_partial_results(&compiled, partial, &request, deadline)).await??;
                output.send_all(items.into_iter()).await
            }
            Plan::Here(_) => Box::pin(self.run_here(point, output)).await,
        }
    }

    /// The shards that the query reads of a container.
    async fn shards_of(&self, container: &str) -> Result<Vec<ShardId>, CoordinatorError> {
        if self.restriction.is_none() {
            return self.coordinator.router().shards();
        }
        let container = ContainerName::parse(container)?;
        match self.coordinator.restricted_shard(&container, self.restriction.as_ref()).await? {
            Some(shard) => Ok(vec![shard]),
            None => self.coordinator.router().shards(),
        }
    }

    /// Starts the fragment on every shard. Returns the results as they arrive.
    async fn start_fragments(
        &self,
        fragment: &Fragment,
        point: &ReadPoint,
        output: &mut ResultSender,
    ) -> Result<Vec<(ShardId, FragmentStream)>, CoordinatorError> {
        let (coordinator, deadline, read) = (self.coordinator, self.deadline, point.read);
        let shards = self.shards_of(&fragment.container).await?;
        let container = coordinator.find_collection(self.transaction.as_deref(), &fragment.container).await?;
        let request = Arc::new(FragmentRequest {
            container: container.id,
            container_name: fragment.container.clone(),
            read,
            query: fragment.text.clone(),
            aggregate: matches!(self.compiled.plan, Plan::Aggregate { .. }),
            sort_keys: match &self.compiled.plan {
                Plan::Sorted(_, sorting) => sorting.keys(),
                Plan::Partial(_, finish) => finish.columns,
                Plan::PerDocument(_) | Plan::Part(..) | Plan::Aggregate { .. } | Plan::Here(_) => 0,
            },
            names_in_tuples: matches!(self.compiled.plan, Plan::Partial(..)),
            joined: fragment.joined.clone(),
            variables: self.request.variables.clone(),
            style: self.compiled.style.clone(),
            current: utc(self.request.now_ms),
        });
        let transport = coordinator.transport();
        let started = futures::stream::iter(shards).map(|shard| {
            let request = request.clone();
            async move {
                let stream = coordinator.ask_reader(shard, deadline, read, |node, left| {
                    let request = request.clone();
                    async move { transport.fragment(&node, shard, request, left).await }
                });
                (shard, stream.await)
            }
        });
        let started: Vec<_> = started.buffer_unordered(FAN_OUT_MAX).collect().await;
        let (mut streams, mut failure) = (Vec::new(), None);
        for (shard, stream) in started {
            match stream {
                Ok(stream) => streams.push((shard, stream)),
                Err(error) if self.request.allow_partial && error.lacks_quorum() => {
                    output.summary.missing.push(shard);
                    failure.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }
        if let (Some(error), true) = (failure, streams.is_empty()) {
            return Err(error);
        }
        output.summary.missing.sort();
        output.summary.missing.dedup();
        output.summary.shards_queried = streams.len() as u32;
        Ok(streams)
    }
}
