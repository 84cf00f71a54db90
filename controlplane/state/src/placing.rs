//! Commands that place replicas: the first plan for all shards, and more replicas or other preferred leaders later.

use crate::cluster::ClusterState;
use crate::command::Arrangement;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::shard_map::{HashRange, Replica, Shard};
use phoenixmldb_types::{Epoch, GroupId, NodeName, ShardId, ShardMap};
use std::collections::BTreeSet;

/// Checks that each replica is on a data node with that identity. Error: the first that is not.
pub(crate) fn check_replicas<'a>(
    state: &ClusterState,
    mut replicas: impl Iterator<Item = &'a Replica>,
) -> Result<(), String> {
    let is_unknown = |replica: &&Replica| {
        state.nodes.get(&replica.node).is_none_or(|known| known.node.raft_id != replica.raft_id || !known.node.data)
    };
    match replicas.find(is_unknown) {
        Some(replica) => Err(format!("{} is not a data node with identity {}", replica.node, replica.raft_id)),
        None => Ok(()),
    }
}

/// How many replicas `new` has that `old` has not. `None`: `new` lacks one of the old replicas, or has two on one node.
pub(crate) fn added(old: &[Replica], new: &[Replica]) -> Option<usize> {
    let distinct: BTreeSet<&NodeName> = new.iter().map(|replica| &replica.node).collect();
    let keeps_all = old.iter().all(|replica| new.contains(replica));
    (keeps_all && distinct.len() == new.len()).then(|| new.len() - old.len())
}

pub(crate) fn arrange(
    state: &mut ClusterState,
    shards: &[Arrangement],
    clock: &[Replica],
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let all = shards.iter().flat_map(|arranged| &arranged.replicas).chain(clock);
    check_replicas(state, all).map_err(Refusal::BadPlan)?;
    let mut map = state.shards.clone();
    let (epoch, most) = (Epoch(map.epoch.0 + 1), state.settings.replication_factor as usize);
    let mut more = 0;
    for Arrangement { shard, replicas } in shards {
        let placed = map.shards.iter_mut().find(|placed| placed.id == *shard);
        let placed = placed.ok_or_else(|| Refusal::BadPlan(format!("shard {shard} does not exist")))?;
        let new = added(&placed.replicas, replicas)
            .ok_or_else(|| Refusal::BadPlan(format!("shard {shard} would lose a replica or have two on one node")))?;
        let goes = state.moves.get(&GroupId::shard(*shard)).map(|known| &known.from);
        if goes.is_some() && replicas.first() == goes {
            return Err(Refusal::BadPlan(format!("shard {shard} would be led by the replica being removed")));
        }
        if new > 0 {
            if state.is_splitting(GroupId::shard(*shard)) {
                return Err(Refusal::BadPlan(format!("shard {shard} is being split")));
            }
            if replicas.len() > most {
                return Err(Refusal::BadPlan(format!(
                    "shard {shard} would have {} replicas; the limit is {most}",
                    replicas.len()
                )));
            }
            placed.epoch = epoch;
        }
        placed.replicas.clone_from(replicas);
        more += new;
    }
    if !clock.is_empty() {
        let new = added(&map.clock, clock).filter(|_| !clock.len().is_multiple_of(2));
        let new = new.ok_or_else(|| {
            Refusal::BadPlan("the timestamp oracle must keep its replicas and have an odd number of them".to_owned())
        })?;
        if new > 0 {
            (map.clock, map.clock_epoch) = (clock.to_vec(), epoch);
            more += new;
        }
    }
    if map == state.shards {
        return Ok(Outcome::Done);
    }
    if more > 0 {
        map.epoch = epoch;
    }
    map.check().map_err(Refusal::BadPlan)?;
    state.shards = map;
    state.version += 1;
    let text =
        if more > 0 { format!("{more} more copies begun") } else { format!("{} leaders chosen anew", shards.len()) };
    state.record(now_ms, Level::Info, "control", &text, "control");
    Ok(Outcome::Done)
}

/// Checks a plan against the present state: the planner may have seen an older one.
fn check_plan(state: &ClusterState, shards: &[Vec<Replica>], clock: &[Replica]) -> Result<(), String> {
    check_replicas(state, shards.iter().flatten().chain(clock))?;
    let (wanted, most) = (state.settings.shard_count as usize, state.settings.replication_factor as usize);
    if shards.len() != wanted {
        return Err(format!("its shard count is {}; expected {wanted}", shards.len()));
    }
    if let Some((shard, replicas)) =
        (0..).zip(shards).find(|(_, replicas)| replicas.is_empty() || replicas.len() > most)
    {
        return Err(format!("shard {} has {} replicas; expected 1 to {most}", ShardId(shard), replicas.len()));
    }
    let voters: BTreeSet<&NodeName> = clock.iter().map(|replica| &replica.node).collect();
    if voters.len() != clock.len() || clock.len().is_multiple_of(2) {
        return Err(format!(
            "the timestamp oracle needs an odd number of replicas on distinct nodes (replicas: {}, nodes: {})",
            clock.len(),
            voters.len()
        ));
    }
    Ok(())
}

pub(crate) fn place(
    state: &mut ClusterState,
    shards: &[Vec<Replica>],
    clock: &[Replica],
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    if state.shards.is_formed() {
        return Err(Refusal::Placed);
    }
    check_plan(state, shards, clock).map_err(Refusal::BadPlan)?;
    let epoch = Epoch(state.shards.epoch.0 + 1);
    let ranges = HashRange::even(state.settings.shard_count);
    let placed = (0u32..).zip(shards.iter().zip(ranges));
    let placed =
        placed.map(|(id, (replicas, range))| Shard { id: ShardId(id), range, replicas: replicas.clone(), epoch });
    let map = ShardMap { epoch, shards: placed.collect(), clock: clock.to_vec(), ..ShardMap::default() };
    map.check().map_err(Refusal::BadPlan)?;
    state.shards = map;
    state.version += 1;
    let copies = shards.iter().map(Vec::len).min().unwrap_or(0);
    let text = format!("{} shards placed with {copies} copies each", shards.len());
    state.record(now_ms, Level::Info, "control", &text, "control");
    Ok(Outcome::Done)
}
