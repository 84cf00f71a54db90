//! Opens replicas as the cluster map says, and keeps the shards that are led here in step with the map.
//!
//! ```text
//!  the map changed, or some time passed ─► remove moved copies ─► open placed ones ─► initialise new groups
//!  every shard led here ─► its range and containers ─► failback ─► maintenance ─► resolved timestamp
//! ```
//!
//! Each shard has a task of its own, so that a shard without a quorum delays no other.

use super::{Replicas, index_builds};
use crate::limits::{INITIALISE_AFTER_MS, RECONCILE_MS, RESOLVED_INTERVAL_MS};
use crate::machine::{ClockMachine, ShardMachine};
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_raft::status::DiskState;
use phoenixmldb_raft::{GroupError, Peer, RaftGroup, StateFault};
use phoenixmldb_shard::{ShardCommand, containers, meta};
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_types::shard_map::{Replica, Shard};
use phoenixmldb_types::{ClusterMap, Epoch, GroupId, ShardId};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// The epoch in which shards are placed for the first time.
const FIRST_PLACEMENT: Epoch = Epoch(1);

/// A group with a replica on this node, by the map.
struct PlacedGroup<'a> {
    id: GroupId,
    replicas: &'a [Replica],
    /// Whether the group still has the replicas that it began with.
    has_first_replicas: bool,
}

impl Replicas {
    /// Opens the replicas that the map places here, and keeps the shards led here in step with the map, until the node
    /// stops. Error: a replica cannot be opened or removed.
    pub async fn run(self: Arc<Self>, timestamps: Timestamps) -> Result<(), StateFault> {
        let mut map = self.map.clone();
        let mut last_round: HashMap<ShardId, tokio::time::Instant> = HashMap::new();
        loop {
            let known = map.borrow_and_update().clone();
            if let Some(known) = known {
                self.seeds.discard_if_idle();
                // A removal must not overlap the installation of a seed.
                if !self.seeds.is_transferring() {
                    self.remove_moved_copies(&known).await?;
                }
                self.open_replicas(&known).await?;
                for group in self.groups.all() {
                    if let Some(shard) = group.id().as_shard()
                        && group.leadership().is_some()
                        // Without a quorum proposals would only pile up.
                        && !group.is_cut_off()
                        && group.blocking_disks(DiskState::Rejecting).is_empty()
                    {
                        let due = last_round
                            .get(&shard)
                            .is_none_or(|at| at.elapsed().as_millis() as u64 >= RESOLVED_INTERVAL_MS);
                        if due {
                            last_round.insert(shard, tokio::time::Instant::now());
                            let (this, known, timestamps) = (self.clone(), known.clone(), timestamps.clone());
                            tokio::spawn(async move { this.lead_shard(shard, &group, &known, &timestamps).await });
                        }
                    }
                }
            }
            // Reacts to a changed map at once, and to everything else after a pause.
            drop(tokio::time::timeout(Duration::from_millis(RECONCILE_MS), map.changed()).await);
        }
    }

    async fn open_replicas(self: &Arc<Self>, map: &ClusterMap) -> Result<(), StateFault> {
        let members = |replicas: &[Replica]| -> BTreeMap<u64, Peer> {
            let peer = |replica: &Replica| {
                let node = map.node(&replica.node)?;
                let (raft_id, name) = (replica.raft_id.0, replica.node.to_string());
                Some((raft_id, Peer { raft_id, name, address: node.peer_address.clone() }))
            };
            replicas.iter().filter_map(peer).collect()
        };
        let here = map.shards.groups().filter(|(_, replicas)| replicas.iter().any(|copy| self.is_own(copy)));
        let placed = |(id, replicas)| {
            let has_first_replicas = map.shards.epoch_of(id) <= FIRST_PLACEMENT;
            PlacedGroup { id, replicas, has_first_replicas }
        };
        let wanted: Vec<PlacedGroup<'_>> = here.map(placed).collect();
        for (id, has_others) in wanted.iter().map(|placed| (placed.id, placed.replicas.len() > 1)) {
            let goes_on_alone = self.is_to_go_on_alone(map, id);
            match self.groups.get(id) {
                Some(group) if goes_on_alone && !self.is_only_voter(&group) => self.groups.stop(id).await,
                Some(_) => continue,
                None => {}
            }
            let group = match id.as_shard() {
                Some(shard) if self.waits_for_seed(map, shard) => continue,
                Some(shard) => {
                    let changes = self.state_changes(shard);
                    let mut machine = ShardMachine::open(shard, self.kv.clone(), changes, &self.spool)?;
                    if goes_on_alone {
                        self.groups.make_only_member(id, &mut machine).await?;
                    }
                    self.groups.open_copy(id, Box::new(machine), has_others).await?
                }
                None => self.groups.open_copy(id, Box::new(ClockMachine::new(self.kv.clone())), has_others).await?,
            };
            self.opened_at.lock().insert(id, tokio::time::Instant::now());
            drop(group);
        }
        self.initialise_groups(&members, &wanted).await
    }

    /// Whether the map leaves a shard with the copy of this node alone, and the shard has not gone on like that yet. The shard
    /// notes the epoch as soon as it does: the map on the disk may be older, and the shard may have got other copies since.
    pub(super) fn is_to_go_on_alone(&self, map: &ClusterMap, id: GroupId) -> bool {
        let (Some(since), Some(shard)) = (map.shards.alone_since(id), id.as_shard()) else { return false };
        let noted = meta::configuration(&*self.kv.snapshot(), shard).ok().flatten();
        noted.is_none_or(|(epoch, _)| epoch < since)
    }

    fn is_only_voter(&self, group: &RaftGroup) -> bool {
        group.status().voters.keys().eq([&self.groups.config().own.raft_id])
    }

    /// Initialises groups that have never had a leader. The preferred leader does it at once, so that it wins the first
    /// election; the other replicas wait a while, in case the preferred leader is down. All use the same set of
    /// members, so it does not matter which replica is first. A group whose replicas have changed is never initialised
    /// again: a new replica waits for the leader.
    async fn initialise_groups(
        &self,
        members: &(dyn Fn(&[Replica]) -> BTreeMap<u64, Peer> + Sync),
        wanted: &[PlacedGroup<'_>],
    ) -> Result<(), StateFault> {
        for PlacedGroup { id, replicas, .. } in wanted.iter().filter(|placed| placed.has_first_replicas) {
            let Some(group) = self.groups.get(*id).filter(|group| group.status().voters.is_empty()) else { continue };
            let preferred = replicas.first().is_some_and(|first| first.node == self.own);
            let waited = self.opened_at.lock().get(id).map_or(Duration::ZERO, tokio::time::Instant::elapsed);
            if !preferred && waited < Duration::from_millis(INITIALISE_AFTER_MS) {
                continue;
            }
            if let Err(error) = group.initialize(members(replicas)).await {
                return Err(StateFault::new(format!("initializing group {id}"), error));
            }
        }
        Ok(())
    }

    /// The regular work of a shard's leader: tells the shard its range, and the containers and indexes that exist, hands the
    /// shard back to its preferred copy, maintains it, resolves a timestamp, and builds indexes.
    async fn lead_shard(&self, shard: ShardId, group: &RaftGroup, map: &ClusterMap, timestamps: &Timestamps) {
        let Some(placed) = map.shards.shard(shard) else { return };
        let Some(token) = group.leadership() else { return };
        let commands = {
            let view = self.kv.snapshot();
            let mut commands = Vec::new();
            let known = meta::configuration(&*view, shard).ok().flatten();
            if known.is_none_or(|(epoch, _)| epoch < placed.epoch) {
                commands.push(ShardCommand::Configure { epoch: placed.epoch, range: placed.range });
            }
            let (below, live) = map.live_containers();
            if containers::serves_dropped(&*view, shard, below, &live).unwrap_or_default() {
                commands.push(ShardCommand::RetainContainers { below, live });
            }
            commands.extend(index_builds::news(&*view, shard, map).unwrap_or_default());
            commands
        };
        for command in commands {
            if let Err(error) = group.propose_as(token, Bytes::from(command.to_bytes())).await {
                tracing::debug!(%shard, %error, "failed to update the shard's range, containers or indexes");
                return;
            }
        }
        self.fail_back(group, placed, token.term).await;
        self.maintain(shard, group, token, timestamps).await;
        // A shard without writes resolves timestamps as well: a stale read of several shards is as old as the oldest of
        // them. A node with all replicas reads the current state instead, so one resolved timestamp after the last
        // commit is enough.
        let is_distributed =
            map.shards.groups().flat_map(|(_, replicas)| replicas).any(|replica| replica.node != self.own);
        let unresolved = {
            let view = self.kv.snapshot();
            let at = |tag| meta::timestamp(&*view, shard, tag).unwrap_or_default();
            // Followers with exhausted disks need their allowance for entries that cannot be omitted.
            let has_space = group.blocking_disks(DiskState::Exhausted).is_empty();
            (is_distributed && has_space) || at(MetaTag::LastCommit) > at(MetaTag::Resolved)
        };
        // Waits for registered writes that may commit at or below `ts`. Writes that register later get larger timestamps.
        if unresolved
            && let Ok(ts) = timestamps.next().await
            && self.wait_decided(shard, group, ts).await.is_ok()
        {
            let command = ShardCommand::AdvanceResolved { ts };
            drop(group.propose_as(token, Bytes::from(command.to_bytes())).await);
        }
        self.build_indexes(shard, group, token).await;
    }

    /// Gives leadership to the preferred copy, once that copy has the whole log and `failback.rs` says that it is time.
    async fn fail_back(&self, group: &RaftGroup, placed: &Shard, term: u64) {
        let Some(preferred) = placed.replicas.first().filter(|first| first.node != self.own) else { return };
        let status = group.status();
        let is_due = self.failbacks.lock().entry(placed.id).or_default().is_due(term, preferred.raft_id);
        let caught_up = status.matched.get(&preferred.raft_id.0).is_some_and(|index| *index == status.last_index);
        if !is_due || !caught_up || !status.voters.contains_key(&preferred.raft_id.0) {
            return;
        }
        // Recorded first: if the preferred copy fails to take over, this node may lead again before the attempt has ended.
        let before = {
            let mut failbacks = self.failbacks.lock();
            let failback = failbacks.entry(placed.id).or_default();
            let before = failback.clone();
            failback.record_attempt();
            before
        };
        let result = group.transfer_leader(preferred.raft_id.0).await;
        // A refused transfer has not delayed any write.
        if matches!(result, Err(GroupError::Refused { .. })) {
            self.failbacks.lock().insert(placed.id, before);
        }
        if let Err(error) = result {
            tracing::debug!(group = %group.id(), %error, "failed to transfer leadership back to the preferred replica");
        }
    }
}
