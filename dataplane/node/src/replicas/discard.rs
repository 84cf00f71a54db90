//! Discards damaged replicas and opens them again empty, so that their leaders rebuild them.
//!
//! The members of the group do not change. A discarded replica keeps its vote and the position at which its log ended,
//! and takes no part in elections until it is there again: see `Groups::remove`. As with a replica that has moved away,
//! a crash at any point leaves either its old state or none.

use super::Replicas;
use crate::error::storage_fault;
use crate::limits::DISCARD_HAND_OVER_MS_MAX;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{Groups, RaftGroup, StateFault, blocking};
use phoenixmldb_store::KvError;
use phoenixmldb_types::{ClusterMap, GroupId, NodeName, ShardId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Empties the whole database.
type Erase<'a> = &'a (dyn Fn() -> Result<(), KvError> + Sync);

impl Replicas {
    pub(crate) fn own(&self) -> &NodeName {
        &self.own
    }

    /// The groups that a map places on this node.
    #[must_use]
    pub fn placed_groups(&self, map: &ClusterMap) -> Vec<GroupId> {
        let here = map.shards.groups().filter(|(_, replicas)| replicas.iter().any(|replica| self.is_own(replica)));
        here.map(|(group, _)| group).collect()
    }

    pub(crate) fn hosts_split(&self, map: &ClusterMap) -> bool {
        map.shards.splits.iter().any(|split| self.placed_groups(map).contains(&GroupId::shard(split.parent)))
    }

    /// Makes the replicas that may be damaged give up leadership and decline it, and lets the others lead again.
    pub(crate) async fn quarantine(&self) {
        let mut groups = self.groups.all();
        groups.retain(|group| group.id() != GroupId::CONTROL);
        groups.iter().for_each(|group| group.set_declines_leadership(self.scrub.may_be_damaged(group.id())));
        groups.retain(RaftGroup::declines_leadership);
        Groups::step_down_from(&groups, Duration::from_millis(DISCARD_HAND_OVER_MS_MAX)).await;
    }

    /// Turns a stale read away from a replica that may be damaged, unless it knows of no other that could serve it.
    pub(super) fn check_trusted(&self, shard: ShardId) -> Result<(), TransportError> {
        match self.group(shard) {
            Ok(group) if group.declines_leadership() && group.leadership().is_none() && !group.is_cut_off() => {
                Err(TransportError::Unreachable("the replica may be corrupt".to_owned()))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Whether the replica here has all entries that it has ever acknowledged, has a vote, and is in touch with its group.
    #[must_use]
    pub fn is_voting(&self, id: GroupId) -> bool {
        let own = self.groups.config().own.raft_id;
        let votes = |group: RaftGroup| {
            group.status().voters.contains_key(&own) && !group.is_abstaining() && !group.is_cut_off()
        };
        self.groups.get(id).is_some_and(votes)
    }

    /// The last entry that the replica here knows to be committed. Error: the voters of the group are not those in the
    /// map, so the map does not say what a majority is.
    pub(crate) fn settled_commit_index(&self, map: &ClusterMap, id: GroupId) -> Result<u64, String> {
        let status = self.groups.get(id).ok_or("its replica here is not open")?.status();
        let placed: BTreeSet<u64> = map.shards.replicas_of(id).iter().map(|replica| replica.raft_id.0).collect();
        match !status.is_changing_voters() && status.agreed_voters == placed {
            true => Ok(status.committed),
            false => Err("its replicas are being moved or rebuilt".to_owned()),
        }
    }

    /// Discards replicas whose peers the caller has checked by the map `checked`. `erase` runs while no replica is open,
    /// so `groups` then has to list all of them.
    ///
    /// Returns false, and changes nothing, if the placement has changed or is changing. After an error the process has
    /// to end.
    pub async fn discard(
        self: &Arc<Self>,
        checked: &ClusterMap,
        groups: &[GroupId],
        erase: Option<Erase<'_>>,
    ) -> Result<bool, StateFault> {
        let _placement = self.placement.lock().await;
        let Some(map) = self.map().filter(|map| map.shards.epoch == checked.shards.epoch) else { return Ok(false) };
        let is_listed = |group: &RaftGroup| group.id() == GroupId::CONTROL || groups.contains(&group.id());
        let would_erase_others = erase.is_some() && !self.groups.all().iter().all(is_listed);
        if would_erase_others || self.hosts_split(&map) || self.seeds.is_transferring() {
            return Ok(false);
        }
        let open: Vec<RaftGroup> = groups.iter().filter_map(|id| self.groups.get(*id)).collect();
        Groups::resign_from(&open, Duration::from_millis(DISCARD_HAND_OVER_MS_MAX)).await;
        for group in groups {
            self.remove_replica(*group, "it may be corrupt, and will be rebuilt from the other replicas").await?;
        }
        if let Some(erase) = erase {
            blocking(erase).map_err(storage_fault("erasing the corrupt database"))?;
        }
        self.open_replicas(&map).await?;
        Ok(true)
    }
}
