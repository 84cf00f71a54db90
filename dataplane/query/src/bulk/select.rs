//! Finds the names of the documents that a bulk update may change, with one request to each shard.
//!
//! The shards run the filter of the query as they would for an ordinary update, with its indexes. It may select too many
//! documents: each batch evaluates the whole query.

use crate::bulk::candidates::{Candidate, Candidates};
use crate::bulk::job::Job;
use crate::coordinator::QueryCoordinator;
use crate::fragments::requests::Target;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::resolver::uris::ClusterResolver;
use crate::results::merge::cut_off;
use futures::StreamExt;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{FragmentStream, Output};
use phoenixmldb_types::{DocumentName, ShardId};
use phoenixmldb_xquery::distribute::documents_variable;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The names that one shard sends.
struct ShardNames {
    shard: ShardId,
    /// `None` after the last part.
    stream: Option<FragmentStream>,
    arrived: VecDeque<DocumentName>,
}

impl ShardNames {
    async fn next(&mut self) -> Fetched<Option<Candidate>> {
        let shard = self.shard;
        while let (true, Some(stream)) = (self.arrived.is_empty(), &mut self.stream) {
            let part = stream.next().await.ok_or_else(|| cut_off(shard))?.map_err(|error| error.for_query(shard))?;
            for tuple in &part.tuples {
                self.arrived.push_back(DocumentName::parse(&tuple.document)?);
            }
            self.arrived.extend(part.documents.into_iter().map(|document| document.stored.name));
            if part.summary.is_some() {
                self.stream = None;
            }
        }
        Ok(self.arrived.pop_front().map(|name| Candidate { name, shard }))
    }
}

pub(super) struct NameSelection<'a> {
    pub(super) coordinator: &'a QueryCoordinator,
    pub(super) job: &'a Job,
    /// The names up to this one are left out.
    pub(super) after: &'a str,
    /// Is told the number of candidates as it grows.
    pub(super) report: &'a (dyn Fn(u64) + Sync),
}

impl NameSelection<'_> {
    pub(super) async fn run(&self, limit: Duration) -> Fetched<Candidates> {
        let Job { update, container, .. } = self.job;
        let deadline = Instant::now() + limit;
        let at = self.coordinator.strong_point(None, limit).await?.served.read_ts;
        let resolver = Arc::new(ClusterResolver::new(self.coordinator.clone(), update.scope(at, deadline)));
        let request = update.evaluate(&resolver, |query, context, _| query.selection(&context)).await?;
        let reader = resolver.reader();
        let mut target = reader.target(container.name.as_str(), &request).await?;
        if target.container.id != container.id {
            return Err(CoordinatorError::ContainerDropped { container: container.id });
        }
        let mut output = Output::Keys;
        loop {
            match self.merge(reader, &target, output).await {
                // The query may never reach the error of its filter. With this output, such a document is selected.
                Err(CoordinatorError::Query { .. }) if target.request.fragment.is_some() && output == Output::Keys => {
                    output = Output::Documents { for_update: false };
                }
                // A shard cannot run the filter at all.
                Err(CoordinatorError::Query { .. }) if target.request.fragment.take().is_some() => {
                    target.request.variables.clear();
                    output = Output::Keys;
                }
                merged => return merged,
            }
        }
    }

    async fn merge(&self, reader: &ClusterReader, target: &Target, output: Output) -> Fetched<Candidates> {
        let mut request = reader.fragment_request(target, output, None);
        if target.request.fragment.is_none() {
            // The shards read no document for this.
            request.query = format!("${} ! 1", documents_variable());
        }
        let mut shards = Vec::new();
        let mut firsts = BinaryHeap::new();
        for (index, (shard, stream)) in reader.start(target, request).await?.into_iter().enumerate() {
            let mut names = ShardNames { shard, stream: Some(stream), arrived: VecDeque::new() };
            firsts.extend(names.next().await?.map(|first| Reverse((first, index))));
            shards.push(names);
        }
        let mut candidates = Candidates::new(self.coordinator.spill_space().cloned());
        while let Some(Reverse((candidate, index))) = firsts.pop() {
            if let Some(next) = shards[index].next().await? {
                // The position of an update is a name, so another order would skip documents or repeat them.
                if next.name <= candidate.name {
                    let reason = format!("shard {} sent {} after {}", next.shard, next.name, candidate.name);
                    return Err(CoordinatorError::Internal {
                        what: "selecting the documents of a bulk update",
                        reason,
                    });
                }
                firsts.push(Reverse((next, index)));
            }
            if candidate.name.as_str() > self.after {
                candidates.push(&candidate)?;
                (self.report)(candidates.count());
            }
        }
        Ok(candidates)
    }
}
