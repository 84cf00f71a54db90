//! Checks the cluster while it runs. These rules have to hold at every moment.
//!
//! | what | every | rule |
//! |---|---|---|
//! | leaders, leases, logs, commits | 10 ms | [`leader`](crate::invariants::leader), [`lease`], [`log`](crate::invariants::log) |
//! | maps and epochs, votes, broken disks | 100 ms | [`epochs`](crate::invariants::epochs), [`voters`], [`votes`], and that a process ends after a failed write |
//! | parents and children of splits | 10 ms, contents 1 s | [`splits`](crate::invariants::splits) |
//! | contents of copies | 1 s | [`replicas`](crate::invariants::replicas), [`postings`] |

use crate::invariants::Broken;
use crate::invariants::epochs::Epochs;
use crate::invariants::leader::Leaders;
use crate::invariants::log::{Logs, Written};
use crate::invariants::replicas::Copies;
use crate::invariants::splits::Splits;
use crate::invariants::{lease, postings, voters, votes};
use crate::world::CONTROLLERS;
use crate::world::World;
use phoenixmldb_executor::check_columns;
use phoenixmldb_raft::testing::{Glance, SimWrite, glance, is_bound_to, unchallenged_term, voter_sets};
use phoenixmldb_raft::{RaftGroup, position_index};
use phoenixmldb_shard::{meta, snapshot};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::manifest::Manifest;
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::GroupId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use xxhash_rust::xxh3::Xxh3;

/// Time between two checks, in milliseconds.
const CHECK_MS: u64 = 10;

/// Longest time that a process may run after a failed write of its log, in milliseconds.
const BROKEN_MS_MAX: u64 = 300;

/// Time since a majority answered within which no other leader can have been elected, in milliseconds.
const CURRENT_LEADER_MS_MAX: u64 = 100;

/// What earlier checks have seen.
#[derive(Default)]
struct Monitor {
    leaders: Leaders,
    logs: Logs,
    epochs: Epochs,
    copies: Copies,
    splits: Splits,
}

/// Checks the cluster until `stop` is set or a rule is broken. Returns the number of leaderships.
pub async fn monitor(world: Arc<World>, stop: Arc<AtomicBool>) -> usize {
    let mut monitor = Monitor::default();
    for round in 0_u64.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        if let Err((rule, how)) = monitor.check(&world, round) {
            world.history.violation(rule, how);
            break;
        }
        tokio::time::sleep(Duration::from_millis(CHECK_MS)).await;
    }
    monitor.leaders.count()
}

impl Monitor {
    fn check(&mut self, world: &World, round: u64) -> Result<(), Broken> {
        self.check_logs(world).map_err(|how| ("log", how))?;
        self.check_groups(world)?;
        self.splits.check(world, round.is_multiple_of(100)).map_err(|how| ("split", how))?;
        if round.is_multiple_of(10) {
            self.check_epochs(world).map_err(|how| ("epochs", how))?;
            if world.config.controllers {
                check_control_plane(world)?;
            }
            for (at, node) in world.nodes.iter().enumerate() {
                let broken_ms = node.log.broken_for().map_or(0, |time| time.as_millis());
                if world.is_up(at) && broken_ms > u128::from(BROKEN_MS_MAX) {
                    return Err(("fail-stop", format!("{} runs {broken_ms} ms after a failed write", node.name)));
                }
            }
        }
        if round.is_multiple_of(100) {
            self.check_replicas(world).map_err(|how| ("copies", how))?;
            check_postings(world).map_err(|how| ("postings", how))?;
        }
        Ok(())
    }

    fn check_logs(&mut self, world: &World) -> Result<(), String> {
        for node in &world.nodes {
            for write in node.log.journal() {
                match write {
                    SimWrite::Entry { group, index, term, content, before } => {
                        self.logs.written(group, node.id, Written { index, term, content, before })?;
                    }
                    SimWrite::Cut { group, from } => self.logs.cut(group, node.id, from),
                    SimWrite::Removed(group) => self.logs.forgotten(group, node.id),
                    SimWrite::Recalled(group) => self.logs.recalled(group, node.id)?,
                    SimWrite::WentBack(group) => self.logs.went_back(group, node.id),
                }
            }
        }
        Ok(())
    }

    fn check_groups(&mut self, world: &World) -> Result<(), Broken> {
        for (at, node) in world.nodes.iter().enumerate() {
            let Some(running) = world.running(at) else { continue };
            for group in running.groups.all() {
                let (id, Glance { kept_term, committed, purged, leads }) = (group.id(), glance(&group));
                // The term is 0 until the Raft core has run for the first time.
                if kept_term > 0 {
                    self.logs.keeps(id, node.id, kept_term).map_err(|how| ("log", how))?;
                }
                // After a failed write the Raft core has ended, and its last metrics may name entries that were never
                // written.
                if node.log.broken_for().is_none() {
                    self.logs.committed(id, node.id, committed, purged).map_err(|how| ("log", how))?;
                }
                if let Some(term) = leads {
                    self.leaders.record(id, term, node.id).map_err(|how| ("leader", how))?;
                    self.logs.leads(id, node.id, term, purged).map_err(|how| ("log", how))?;
                    check_lease(world, node.id, &group).map_err(|how| ("lease", format!("group {id}: {how}")))?;
                }
            }
        }
        Ok(())
    }

    fn check_epochs(&mut self, world: &World) -> Result<(), String> {
        for (at, node) in world.nodes.iter().enumerate() {
            let map =
                world.running(at).map_or_else(|| node.map.borrow().clone(), |running| running.map.borrow().clone());
            let Some(map) = map else { continue };
            let on = format!("{} on disk {}", node.name, node.id);
            self.epochs.record(format!("the map of {on}"), map.version)?;
            self.epochs.record(format!("the shard map of {on}"), map.shards.epoch.0)?;
            for shard in &map.shards.shards {
                self.epochs.record(format!("shard {} in the map of {on}", shard.id), shard.epoch.0)?;
            }
        }
        Ok(())
    }

    fn check_replicas(&mut self, world: &World) -> Result<(), String> {
        for (at, node) in world.nodes.iter().enumerate() {
            let Some(running) = world.running(at) else { continue };
            for shard in running.replicas.hosted() {
                let view = running.replicas.kv().snapshot();
                let look = |error: KvError| format!("shard {shard} on {}: {error}", node.name);
                let position = view.get(Cf::Meta, &keyspace::meta(shard, MetaTag::Position)).map_err(look)?;
                let Some(position) = position else { continue };
                let index = position_index(&position).map_err(|error| error.to_string())?;
                let mut hasher = Xxh3::new();
                snapshot::content_hash(&*view, shard, &mut hasher).map_err(look)?;
                self.copies.record(shard, index, &node.name, hasher.digest())?;
                let known = meta::configuration(&*view, shard).map_err(look)?.map_or(0, |(epoch, _)| epoch.0);
                let agreed = world.map().shards.epoch.0;
                if known > agreed {
                    return Err(format!("shard {shard} on {} is at epoch {known} of {agreed}", node.name));
                }
            }
        }
        Ok(())
    }
}

fn check_control_plane(world: &World) -> Result<(), Broken> {
    if let Some(control) = world.leader_of(GroupId::CONTROL) {
        let first = CONTROLLERS.min(world.config.nodes) as usize;
        votes::check(control.status().voters.len(), first).map_err(|how| ("votes", how))?;
    }
    if let Some(state) = world.control_state() {
        state.check().map_err(|rule| ("control", rule.to_string()))?;
    }
    for (group, placed) in world.map().shards.groups() {
        let Some(status) = world.leader_of(group).map(|leader| leader.status()) else { continue };
        if status.quorum_age_ms.is_some_and(|age_ms| age_ms < CURRENT_LEADER_MS_MAX) {
            voters::check(status.voters.into_keys(), placed).map_err(|how| ("voters", format!("{group}: {how}")))?;
        }
    }
    Ok(())
}

pub(crate) fn check_lease(world: &World, leader: u64, group: &RaftGroup) -> Result<(), String> {
    let Some(term) = unchallenged_term(group) else { return Ok(()) };
    // A replica that is not open cannot vote.
    let is_bound = |id: u64| {
        let places = (0..world.nodes.len()).filter(|at| world.nodes[*at].id == id);
        let mut replicas = places.filter_map(|at| world.running(at)?.groups.get(group.id()));
        replicas.all(|replica| is_bound_to(&replica, term))
    };
    lease::check(leader, &voter_sets(group), is_bound)
}

/// Checks postings and columns. Looks at the leaders only: the other replicas have the same.
pub fn check_postings(world: &World) -> Result<(), String> {
    let map = world.map();
    for shard in map.shards.shards.iter().map(|shard| shard.id) {
        let Some(leading) = world.leading(GroupId::shard(shard)) else { continue };
        let view = leading.replicas.kv().snapshot();
        for container in &map.containers {
            check_columns(&*view, shard, container.id, 0)
                .map_err(|error| format!("{} in shard {shard}: {error}", container.name))?;
            let found =
                postings::unposted(&*view, shard, container).map_err(|error| format!("shard {shard}: {error}"))?;
            if let Some(name) = found {
                return Err(format!("an index of {} in shard {shard} lacks a value of {name}", container.name));
            }
        }
    }
    Ok(())
}

/// How often the columns of all shards have been updated.
pub fn column_updates(world: &World) -> u64 {
    let map = world.map();
    let revision = |shard, container| {
        let leading = world.leading(GroupId::shard(shard))?;
        let manifest = Manifest::get(&*leading.replicas.kv().snapshot(), &IndexKeys::of_columns(shard, container));
        manifest.ok().map(|manifest| manifest.revision)
    };
    map.shards
        .shards
        .iter()
        .flat_map(|shard| map.containers.iter().filter_map(|container| revision(shard.id, container.id)))
        .sum()
}
