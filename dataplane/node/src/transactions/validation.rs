//! Checks that what a serializable transaction has read on the shards led here is unchanged at its commit timestamp.

use super::locks::LockScope;
use crate::error::failed;
use crate::limits::DECISION_WAIT_MS_MAX;
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use phoenixmldb_executor::{ShardReader, first_phantom, may_select};
use phoenixmldb_protocol::transport::{RefreshRequest, TransportError, Validation};
use phoenixmldb_raft::{RaftGroup, blocking};
use phoenixmldb_shard::Refusal;
use phoenixmldb_shard::txn::lock::Locked;
use phoenixmldb_shard::txn::{Intent, ReadSet, validation};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, ShardId, TxnId};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

fn selected_containers(request: RefreshRequest<'_>) -> BTreeSet<ContainerId> {
    request.selections.iter().map(|selection| selection.container).collect()
}

impl Replicas {
    /// Validates reads on a shard, and on those of the `others` that are led here.
    pub(crate) async fn refresh_all(
        &self,
        shard: ShardId,
        request: RefreshRequest<'_>,
        others: &[(ShardId, &ReadSet)],
        timestamps: &Timestamps,
    ) -> Result<Validation, TransportError> {
        let mut running = FuturesUnordered::new();
        for &(one, reads) in std::iter::once(&(shard, request.reads)).chain(others) {
            running
                .push(async move { (one, self.refresh(one, RefreshRequest { reads, ..request }, timestamps).await) });
        }
        let mut passed = Vec::with_capacity(others.len());
        while let Some((one, checked)) = running.next().await {
            match checked {
                Ok(Some(refusal)) => return Ok(Validation::Refused(refusal)),
                Ok(None) => passed.extend((one != shard).then_some(one)),
                Err(error) if one == shard => return Err(error),
                // The coordinator asks for this shard separately, and then learns of the error.
                Err(_) => {}
            }
        }
        Ok(Validation::Passed(passed))
    }

    fn selection_reader(&self, shard: ShardId, container: ContainerId, request: RefreshRequest<'_>) -> ShardReader {
        // Each selection has the labels of its own caller.
        let replica = self.replica_at(shard, request.since, self.state_changes(shard).guard());
        self.executor().reader(replica, container, &phoenixmldb_types::Visibility::ALL)
    }

    /// Whether a held commit of another transaction may change what was read.
    fn may_change_reads(&self, shard: ShardId, request: RefreshRequest<'_>, intents: &[Intent]) -> bool {
        let is_selected = |container: ContainerId| {
            intents.iter().any(|intent| intent.container == container)
                && may_select(&self.selection_reader(shard, container, request), request, intents).unwrap_or(true)
        };
        intents.iter().any(|intent| request.reads.covers(intent.container, &intent.name))
            || selected_containers(request).into_iter().any(is_selected)
    }

    /// Waits for the writes in flight that may commit at or below the commit timestamp and change what was read. Waiting for every
    /// held commit would make all of them validate and replicate one after the other.
    async fn wait_relevant_decided(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        request: RefreshRequest<'_>,
    ) -> Result<(), TransportError> {
        let in_flight = self.in_flight(shard);
        self.while_committing(shard, group, in_flight.wait_unheld_decided(request.commit_ts)).await?;
        let mut others = in_flight.held_until(request.commit_ts);
        others.retain(|held| held.start_ts != request.txn.start_ts);
        if !others.is_empty() {
            // A new leader may not have applied the versions that the transaction has read. They were all committed before this
            // call, so one barrier serves every comparison.
            group.read_barrier().await.map_err(|error| self.group_error(group, &error))?;
        }
        for held in others {
            if self.may_change_reads(shard, request, &held.intents) {
                self.while_committing(shard, group, in_flight.wait_commit_decided(held.start_ts)).await?;
            }
        }
        Ok(())
    }

    /// Resolves the locks of decided and expired transactions on everything that was read. Returns the first lock that
    /// stays.
    pub(super) async fn resolve_locks_on_reads(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        txn: TxnId,
        reads: &ReadSet,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let found = self.resolve_locks_for_writer(shard, group, &reads.documents, Some(txn), timestamps).await?;
        if found.is_some() {
            return Ok(found);
        }
        for range in reads.ranges() {
            let found = self.resolve_locks_in_range(shard, group, &range, txn, timestamps).await?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// The first change, or lock of a live transaction, that may affect what a query has selected.
    async fn validate_selections(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        for container in selected_containers(request) {
            let reader = self.selection_reader(shard, container, request);
            while let Some(refusal) = first_phantom(&reader, request)? {
                let Refusal::Locked { name, .. } = refusal else { return Ok(Some(refusal)) };
                let remaining = self
                    .resolve_locks_for_writer(shard, group, &[(container, name)], Some(request.txn), timestamps)
                    .await?;
                if remaining.is_some() {
                    return Ok(remaining);
                }
            }
        }
        Ok(None)
    }

    /// Checks that a transaction would read the same at `commit_ts` as it has read on this shard. Returns why not, or
    /// `None`.
    pub async fn refresh(
        &self,
        shard: ShardId,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let deadline = Instant::now() + Duration::from_millis(DECISION_WAIT_MS_MAX);
        loop {
            match self.validate_reads(shard, request, timestamps).await? {
                // Two commits may each have locked what the other has read. The older one waits, so that only one fails.
                Some(Refusal::Locked { holder, container, name })
                    if holder.start_ts > request.txn.start_ts && !request.is_held && Instant::now() < deadline =>
                {
                    let is_held = |locks: Vec<Locked>| locks.iter().any(|(.., lock)| lock.txn == holder);
                    let is_locked = || Ok(is_held(self.locks_in(shard, LockScope::Document(container, &name))?));
                    self.wait_resolved(shard, deadline, is_locked).await?;
                }
                refusal => return Ok(refusal),
            }
        }
    }

    async fn validate_reads(
        &self,
        shard: ShardId,
        request: RefreshRequest<'_>,
        timestamps: &Timestamps,
    ) -> Result<Option<Refusal>, TransportError> {
        let RefreshRequest { txn, reads, commit_ts, .. } = request;
        let group = self.group(shard)?;
        // Waits for writes that may commit below. A transaction that prepares later commits above. Leadership is
        // confirmed afterwards, as for any read.
        self.wait_relevant_decided(shard, &group, request).await?;
        group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
        if !planted::on(Bug::RefreshAfterSeal) {
            self.check_serving(shard)?;
        }
        if let Some(refusal) = self.resolve_locks_on_reads(shard, &group, txn, reads, timestamps).await? {
            return Ok(Some(refusal));
        }
        if let Some(refusal) = Box::pin(self.validate_selections(shard, &group, request, timestamps)).await? {
            return Ok(Some(refusal));
        }
        if reads.is_empty() {
            return Ok(None);
        }
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        let check = || validation::refresh(&*view, shard, txn, reads, commit_ts);
        // The check reads whole containers and folders.
        let refused = if reads.has_ranges() { blocking(check) } else { check() };
        refused.map_err(|error| failed(&error))
    }
}
