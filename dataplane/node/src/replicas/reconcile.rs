//! Opens replicas as the cluster map says, and keeps the shards that are led here in step with the map.
//!
//! ```text
//!  the map changed, or some time passed ─► remove moved replicas ─► open placed ones ─► initialise new groups
//!  every shard led here ─► its range and containers ─► failback ─► maintenance ─► resolved timestamp
//! ```
//!
//! Each shard has a task of its own, so that a shard without a quorum delays no other. A shard that has not changed
//! since a round found nothing to do is skipped.

use super::{Leading, Replicas, index_builds, serving};
use crate::limits::{
    FIRST_ENTRY_WAIT_MS, IDLE_ROUND_INTERVAL_MS, INITIALISE_AFTER_MS, RECONCILE_MS, RESOLVED_INTERVAL_MS,
};
use crate::machine::{OracleMachine, ShardMachine};
use crate::standby::in_era;
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::status::DiskState;
use phoenixmldb_raft::{GroupError, LeaderToken, Peer, RaftGroup, StateFault};
use phoenixmldb_shard::retention::{self, ContainerRetention};
use phoenixmldb_shard::split::SplitCommand;
use phoenixmldb_shard::standby::Role;
use phoenixmldb_shard::{ShardCommand, containers, meta, schema_fence};
use phoenixmldb_store::{Snapshot, tally};
use phoenixmldb_types::shard_map::{Replica, Shard};
use phoenixmldb_types::{ClusterMap, Epoch, GroupId, ShardId};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// The epoch in which shards are placed for the first time.
const FIRST_PLACEMENT: Epoch = Epoch(1);

/// A group with a replica on this node, by the map.
struct PlacedGroup<'a> {
    id: GroupId,
    replicas: &'a [Replica],
    /// Whether the group still has the replicas that it began with.
    has_first_replicas: bool,
}

/// What a round of a leader's regular work depends on, apart from the time.
#[derive(Clone, Copy, PartialEq, Eq)]
struct RoundInputs {
    token: LeaderToken,
    applied: u64,
    map_version: u64,
}

struct LastRound {
    begun: Instant,
    inputs: RoundInputs,
    /// Set when the round has ended and left nothing to do.
    is_idle: Arc<AtomicBool>,
}

impl LastRound {
    fn is_outdated(&self, inputs: RoundInputs, now: Instant) -> bool {
        let is_idle = self.inputs == inputs && self.is_idle.load(Ordering::Relaxed);
        let interval_ms = if is_idle { IDLE_ROUND_INTERVAL_MS } else { RESOLVED_INTERVAL_MS };
        // Rounds begin on ticks, and the last one may have been later than this one.
        now >= self.begun + Duration::from_millis(interval_ms - RECONCILE_MS / 2)
    }
}

/// The commands that tell a shard which containers exist, and with which settings, schemas and indexes.
fn definitions(view: &dyn Snapshot, placed: &Shard, map: &ClusterMap) -> Vec<ShardCommand> {
    let (shard, mut commands) = (placed.id, Vec::new());
    let list = containers::ContainerList::of(map);
    if list.is_applied(view, shard) == Ok(false) {
        commands.push(ShardCommand::of_containers(list));
    }
    let changed = map.containers.iter().filter(|one| {
        retention::is_outdated(view, shard, one) == Ok(true)
            || retention::is_needed_by_indexes(view, shard, one) == Ok(true)
    });
    commands.extend(changed.map(|one| ShardCommand::SetRetention(ContainerRetention::of(one))));
    let fenced = map.containers.iter().filter(|one| one.rules.schema_revision > 0);
    let fenced = fenced.filter(|one| one.partitioner().range().overlaps(placed.range));
    for (container, revision) in fenced.map(|one| (one.id, one.rules.schema_revision)) {
        if schema_fence::is_below(view, shard, container, revision) == Ok(true) {
            commands.push(ShardCommand::FenceSchemas { container, revision, drain_below: Default::default() });
        }
    }
    commands.extend(index_builds::news(view, shard, &map.containers).unwrap_or_default());
    commands
}

impl Replicas {
    /// Opens the replicas that the map places here, and keeps the shards led here in step with the map, until the node
    /// stops. Error: a replica cannot be opened or removed.
    pub async fn run(self: Arc<Self>, timestamps: Timestamps) -> Result<(), StateFault> {
        let mut map = self.map.clone();
        let mut rounds = HashMap::new();
        let mut next_second = Instant::now();
        let mut opened_version = None;
        self.serve_grants();
        let Ok(Some(first_map)) = map.wait_for(Option::is_some).await.map(|first| first.clone()) else { return Ok(()) };
        // A map is stored before it is used, so no earlier process has opened a shard that this one does not know.
        self.groups.declare_unused_from(GroupId::shard(ShardId(first_map.shards.numbers_used()))).await?;
        // Dropping the set ends the task.
        let mut background = JoinSet::new();
        let incidents = self.groups.incidents();
        self.hold_lost_logs(&first_map);
        background.spawn(incidents.supervise("log loss report", self.clone(), Self::report_lost_logs));
        loop {
            let known = map.borrow_and_update().clone();
            if let Some(known) = known {
                let placement = self.placement.lock().await;
                self.seeds.discard_if_idle();
                // A removal must not overlap the installation of a seed.
                if !self.seeds.is_transferring() {
                    self.remove_moved_replicas(&known).await?;
                }
                let is_new_second = Instant::now() >= next_second;
                if is_new_second || opened_version != Some(known.version) {
                    opened_version = self.open_replicas(&known).await?.then_some(known.version);
                }
                drop(placement);
                // A replica that is preferred again later starts without the delay of its earlier transfers.
                self.failbacks.lock().retain(|shard, failback| {
                    known
                        .shards
                        .replicas_of(GroupId::shard(*shard))
                        .first()
                        .is_some_and(|first| failback.is_for(first.raft_id))
                });
                let led = self.start_rounds(&known, &mut rounds, &timestamps);
                let has_new_shard = led.iter().any(|(shard, group)| group.watermark() == 0 && self.is_listed(*shard));
                if is_new_second {
                    next_second = self.ticker().next(RESOLVED_INTERVAL_MS);
                    self.feed_windows.evict_idle();
                    self.route_around_demoted_nodes(&known);
                }
                let announces = !led.is_empty() && known.site.standby.is_none() && self.is_distributed(&known);
                if announces && (is_new_second || has_new_shard) {
                    let (this, timestamps) = (self.clone(), timestamps.clone());
                    tokio::spawn(async move { this.announce_resolved(led, &timestamps).await });
                }
            }
            // Reacts to a changed map at once, and to everything else after a pause.
            drop(tokio::time::timeout_at(self.ticker().next(RECONCILE_MS), map.changed()).await);
        }
    }

    /// Starts the regular work of the shards that are due for it. Returns all shards that are led here and can commit.
    fn start_rounds(
        self: &Arc<Self>,
        map: &Arc<ClusterMap>,
        rounds: &mut HashMap<ShardId, LastRound>,
        timestamps: &Timestamps,
    ) -> Vec<(ShardId, RaftGroup)> {
        let now = Instant::now();
        let mut led = Vec::new();
        for group in self.groups.all() {
            let Some((shard, token)) = group.id().as_shard().zip(group.leadership()) else { continue };
            // Without a quorum proposals would only pile up.
            if group.is_cut_off() || !group.blocking_disks(DiskState::Rejecting).is_empty() {
                continue;
            }
            let inputs = RoundInputs { token, applied: group.applied(), map_version: map.version };
            if rounds.get(&shard).is_none_or(|last| last.is_outdated(inputs, now)) {
                let is_idle = Arc::new(AtomicBool::new(false));
                rounds.insert(shard, LastRound { begun: now, inputs, is_idle: is_idle.clone() });
                let (this, group, map, timestamps) = (self.clone(), group.clone(), map.clone(), timestamps.clone());
                tokio::spawn(async move {
                    is_idle.store(this.lead_shard(shard, &group, &map, &timestamps).await, Ordering::Relaxed);
                });
            }
            led.push((shard, group));
        }
        led
    }

    /// Returns whether every replica that the map places here is open and has members.
    pub(super) async fn open_replicas(self: &Arc<Self>, map: &ClusterMap) -> Result<bool, StateFault> {
        let members = |replicas: &[Replica]| -> BTreeMap<u64, Peer> {
            let peer = |replica: &Replica| {
                let node = map.node(&replica.node)?;
                let (raft_id, name) = (replica.raft_id.0, replica.node.to_string());
                Some((raft_id, Peer { raft_id, name, address: node.peer_address.clone() }))
            };
            replicas.iter().filter_map(peer).collect()
        };
        let here = map.shards.groups().filter(|(_, replicas)| replicas.iter().any(|copy| self.is_own(copy)));
        let running_split = |shard| map.shards.split_of(shard).filter(|split| !split.is_canceled);
        let placed = |(id, replicas): (GroupId, _)| {
            let is_child =
                id.as_shard().is_some_and(|shard| running_split(shard).is_some_and(|split| split.has_child(shard)));
            let has_first_replicas = is_child || map.shards.epoch_of(id) <= FIRST_PLACEMENT;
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
                Some(shard) if self.unreported_losses.lock().contains(&shard) => continue,
                Some(shard) if map.shards.shard(shard).is_some() && self.waits_for_seed(map, shard) => continue,
                Some(shard) => {
                    let changes = self.state_changes(shard);
                    let machine = ShardMachine::open(shard, self.kv.clone(), changes, &self.spool)?;
                    let mut machine = machine.with_views(self.scrub.views.clone());
                    if goes_on_alone {
                        self.groups.make_only_member(id, &mut machine).await?;
                    }
                    self.groups.open_replica(id, Box::new(machine), has_others).await?
                }
                None => {
                    let mut machine = OracleMachine::new(self.kv.clone());
                    if goes_on_alone {
                        self.groups.make_only_member(id, &mut machine).await?;
                    }
                    self.groups.open_replica(id, Box::new(machine), has_others).await?
                }
            };
            self.opened_at.lock().insert(id, tokio::time::Instant::now());
            drop(group);
        }
        self.initialise_groups(&members, &wanted).await?;
        Ok(wanted.iter().all(|placed| self.groups.get(placed.id).is_some_and(|group| group.has_members())))
    }

    /// Whether the map leaves a shard with the replica of this node alone, and the shard has not gone on like that yet. The shard
    /// notes the epoch as soon as it does: the map on the disk may be older, and the shard may have got other replicas since.
    pub(super) fn is_to_go_on_alone(&self, map: &ClusterMap, id: GroupId) -> bool {
        if id == GroupId::ORACLE {
            // The oracle notes no epoch. Instead it accepts no new members until a later map is on the disk.
            let is_alone = |map: &ClusterMap| map.shards.alone_since(id).is_some();
            return is_alone(map) && self.map().is_some_and(|newest| is_alone(&newest));
        }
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
            let Some(group) = self.groups.get(*id).filter(|group| !group.has_members()) else { continue };
            let preferred = replicas.first().is_some_and(|first| first.node == self.own);
            let waited = self.opened_at.lock().get(id).map_or(Duration::ZERO, tokio::time::Instant::elapsed);
            if !preferred && waited < Duration::from_millis(INITIALISE_AFTER_MS) {
                continue;
            }
            if let Err(error) = group.initialize(members(replicas)).await {
                return Err(StateFault::new(format!("initializing group {id}"), error));
            }
            let status = group.status();
            let has_only_voted = status.term > 0 && !group.has_members() && !group.is_abstaining();
            if has_only_voted && waited >= Duration::from_millis(FIRST_ENTRY_WAIT_MS) {
                self.groups.initialize_after_vote(*id, members(replicas)).await?;
            }
        }
        Ok(())
    }

    /// The regular work of a shard's leader: tells the shard its range, and the containers and indexes that exist, hands the
    /// shard back to its preferred replica, maintains it, resolves a timestamp, and builds indexes. Returns whether nothing is
    /// left to do until the shard or the map changes.
    async fn lead_shard(&self, shard: ShardId, group: &RaftGroup, map: &ClusterMap, timestamps: &Timestamps) -> bool {
        let Some(placed) = map.shards.placed(shard) else { return false };
        let Some(token) = group.leadership() else { return false };
        let leading = Leading { shard, group, token, timestamps };
        if !self.is_open(shard, map) {
            self.lead_in_transition(leading, map).await;
            return false;
        }
        // The map or the shard may still have an earlier role. The containers of one then mean nothing to the other.
        let is_in_step = Role::load(&*self.kv.latest(), shard).is_ok_and(|role| role.agrees_with(&map.site));
        let commands = {
            let view = self.kv.snapshot();
            let mut commands = Vec::new();
            let known = meta::configuration(&*view, shard).ok().flatten();
            if known.is_none_or(|(epoch, _)| epoch < placed.epoch) {
                commands.push(ShardCommand::Configure { epoch: placed.epoch, range: placed.range });
            }
            if is_in_step {
                commands.extend(definitions(&*view, placed, map).into_iter().map(|command| in_era(map, command)));
            }
            if known.is_none() && tally::are_kept(&*view, shard) == Ok(false) {
                commands.push(ShardCommand::StartTallies);
            }
            commands
        };
        for command in commands {
            if let Err(error) = group.propose_as(token, Bytes::from(command.to_bytes())).await {
                tracing::debug!(%shard, %error, "failed to update the shard's range, containers or indexes");
                return false;
            }
        }
        // A new leader would have to scan the parent of a split again.
        if map.shards.split_of(shard).is_none_or(|split| split.parent != shard) {
            self.fail_back(group, placed, token.term).await;
        }
        if !is_in_step {
            return false;
        }
        let is_maintained = self.maintain(shard, group, token, timestamps).await;
        let was_unresolved = self.log_resolved(shard, group, token, timestamps).await;
        if let Some(split) = map.shards.split_of(shard).filter(|split| split.parent == shard && !split.is_canceled) {
            // Later rounds return from here at once, so they keep the shard maintained meanwhile.
            futures::join!(self.drive_split(leading, split), self.build_derived_data(shard, group, token));
            return false;
        }
        let is_maintained = self.mirror_removals(leading, map).await && is_maintained;
        let was_indexed = self.build_derived_data(shard, group, token).await;
        let is_preferred = placed.replicas.first().is_some_and(|first| first.node == self.own);
        let is_building = map.containers.iter().any(|container| container.index_changes.is_building());
        is_maintained && !was_unresolved && is_preferred && was_indexed && !is_building
    }

    pub(crate) fn spare_disk_bytes(&self) -> u64 {
        self.groups.spare_disk_bytes()
    }

    /// Returns whether there was nothing to do.
    async fn build_derived_data(&self, shard: ShardId, group: &RaftGroup, token: LeaderToken) -> bool {
        let has_columns = self.build_columns(shard, group, token).await;
        let has_indexes = self.build_indexes(shard, group, token).await;
        self.settle_erasure(shard, group, token).await && has_indexes && has_columns
    }

    /// False for a sealed parent, and for a child that its parent has not opened. Only the parent may configure a child.
    fn is_open(&self, shard: ShardId, map: &ClusterMap) -> bool {
        let view = self.kv.snapshot();
        let is_configured = || matches!(meta::configuration(&*view, shard), Ok(Some(_)));
        serving::check(&*view, shard).is_ok() && (map.shards.shard(shard).is_some() || is_configured())
    }

    /// The work of a leader whose shard is not open.
    async fn lead_in_transition(&self, leading: Leading<'_>, map: &ClusterMap) {
        let Leading { shard, group, token, .. } = leading;
        match map.shards.split_of(shard) {
            Some(split) if split.parent == shard => self.drive_split(leading, split).await,
            // A child must not settle an erasure yet, because later pages can still bring copies of the purged data.
            Some(_) => {
                self.build_columns(shard, group, token).await;
                self.build_indexes(shard, group, token).await;
            }
            // The operator has accepted the loss of the other replicas, so nobody will complete the split. The seal may
            // also belong to a split that this node's map does not have yet.
            None => {
                let Some(since) = map.shards.alone_since(group.id()) else { return };
                let is_newer =
                    matches!(self.check_serving(shard), Err(TransportError::Sealed { epoch }) if epoch > since);
                if !is_newer {
                    drop(self.propose(group, token, &ShardCommand::Split(SplitCommand::Abandon)).await);
                }
            }
        }
    }

    /// Gives leadership to the preferred replica, once that replica has applied the log and `failback.rs` says that it is time.
    async fn fail_back(&self, group: &RaftGroup, placed: &Shard, term: u64) {
        let Some(preferred) = placed.replicas.first().filter(|first| first.node != self.own) else { return };
        let status = group.status();
        let is_due = self.failbacks.lock().entry(placed.id).or_default().is_due(term, preferred.raft_id);
        if !is_due || !status.keeps_up(preferred.raft_id.0) || !status.voters.contains_key(&preferred.raft_id.0) {
            return;
        }
        // Recorded first: if the preferred replica fails to take over, this node may lead again before the attempt has ended.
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
