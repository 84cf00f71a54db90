//! The shard map: which shard holds a document, and which nodes hold a shard.
//!
//! ```text
//!  container and name ── xxh3 ──► 64-bit hash ── ranges ──► shard ── replicas ──► nodes
//! ```
//!
//! The hash of a document never changes, because it decides where the document is looked for.
//! `golden/document_hash.tsv` has examples, which a test compares.
//!
//! A shard holds a range of hashes, and not every n-th hash. So one shard can be [split](crate::shard_split) without
//! touching the others.

use crate::ids::{GroupId, NodeName, RaftId, ShardId};
use crate::name::{ContainerName, DocumentName};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Version of the shard map. It only grows. A request says by which version it was routed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, Debug)]
pub struct Epoch(pub u64);

impl Epoch {
    /// True for 0, which is before the first shard map.
    #[must_use]
    pub const fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A range of hashes. It includes both ends, so that the last range can end at `u64::MAX`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct HashRange {
    /// Smallest hash in the range.
    pub first: u64,
    /// Largest hash in the range.
    pub last: u64,
}

impl HashRange {
    /// Every hash.
    pub const ALL: Self = Self { first: 0, last: u64::MAX };

    /// One hash.
    #[must_use]
    pub const fn only(hash: u64) -> Self {
        Self { first: hash, last: hash }
    }

    /// The hashes that are in both ranges, if there are any.
    #[must_use]
    pub fn intersection(self, other: Self) -> Option<Self> {
        self.overlaps(other).then(|| Self { first: self.first.max(other.first), last: self.last.min(other.last) })
    }

    /// True when the hash is in the range.
    #[must_use]
    pub const fn contains(self, hash: u64) -> bool {
        self.first <= hash && hash <= self.last
    }

    /// Divides all hashes into `count` ranges, whose sizes differ by at most 1. `count` is at least 1.
    #[must_use]
    pub fn even(count: u32) -> Vec<Self> {
        assert!(count > 0, "a cluster has at least one shard");
        Self::ALL.divide(count)
    }

    /// The number of hashes in the range.
    #[must_use]
    pub const fn width(self) -> u128 {
        self.last.saturating_sub(self.first) as u128 + 1
    }

    /// True when a hash is in both ranges.
    #[must_use]
    pub const fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    /// Divides the range into `count` ranges, whose sizes differ by at most 1. `count` is at most its width.
    #[must_use]
    pub fn divide(self, count: u32) -> Vec<Self> {
        let bound = |i: u32| self.first + (u128::from(i) * self.width() / u128::from(count)) as u64;
        let last = |i: u32| if i + 1 == count { self.last } else { bound(i + 1) - 1 };
        (0..count).map(|i| Self { first: bound(i), last: last(i) }).collect()
    }
}

/// One replica of a shard.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct Replica {
    /// The node that has the replica.
    pub node: NodeName,
    /// Identity of the disk that has the replica. After that disk was lost, the node has no replica, although its name is the
    /// same.
    pub raft_id: RaftId,
}

/// One shard, and where its replicas are.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct Shard {
    /// The shard's number.
    pub id: ShardId,
    /// The hashes of the documents that belong to the shard.
    pub range: HashRange,
    /// The replicas that vote. The first one should lead.
    pub replicas: Vec<Replica>,
    /// The epoch in which this shard's range or replicas last changed.
    pub epoch: Epoch,
}

/// A shard that is being replaced by several smaller ones.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct Split {
    /// The shard that is split. It stays in [`ShardMap::shards`] until all children are open.
    pub parent: ShardId,
    /// The new shards, in the order of their ranges.
    pub children: Vec<Shard>,
    /// The epoch in which the split began.
    pub epoch: Epoch,
    /// The parent has been asked to stop. If it is already sealed, the split completes all the same.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_canceled: bool,
}

/// The timestamp oracle has lost its majority for good, and was restarted from one replica.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct OracleRestart {
    /// The epoch in which that was decided.
    pub epoch: Epoch,
    /// The lost replicas may have issued any smaller timestamp.
    pub floor: Timestamp,
}

/// One accepted loss of commits.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct DataLoss {
    /// Identifies the timeline that follows: when the loss was accepted, in milliseconds since 1970.
    pub accepted_ms: u64,
    /// The affected shards. They may have been split since.
    pub shards: Vec<ShardId>,
    /// The hashes of those shards.
    pub ranges: Vec<HashRange>,
    /// Every commit up to this timestamp has survived.
    pub intact_until: Timestamp,
    /// Every lost commit is below this timestamp.
    pub resumed_at: Timestamp,
    /// What spans shards, such as name directories, has been made consistent again.
    pub is_repaired: bool,
    /// A standby has taken over at `intact_until`, so it has lost exactly the commits above that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_promotion: bool,
}

/// Where all shards are, at one epoch. Only the control plane changes the map; all other nodes have replicas of it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, Debug, Default)]
pub struct ShardMap {
    /// Version of this map.
    pub epoch: Epoch,
    /// The shards, in the order of their numbers. Every hash is in exactly one of them. Empty while the cluster is
    /// forming.
    pub shards: Vec<Shard>,
    /// The replicas of the oracle that vote.
    pub clock: Vec<Replica>,
    /// The epoch in which the replicas of the oracle last changed; 0 if they never did.
    #[serde(default, skip_serializing_if = "Epoch::is_zero")]
    pub clock_epoch: Epoch,
    /// Shards that go on from a single replica, because all others are lost for good, and the epoch in which that was decided.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub alone: BTreeMap<ShardId, Epoch>,
    /// The splits in progress, oldest first.
    #[serde(default, rename = "split", with = "crate::migrations::one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub splits: Vec<Split>,
    /// Shards that have been split, with the hashes that they had.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retired: BTreeMap<ShardId, HashRange>,
    /// The number of the next new shard; `None` before the first split. Numbers are never reused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_shard: Option<ShardId>,
    /// When an operator last accepted the loss of commits, in milliseconds since 1970. It identifies the [timeline](crate::timeline).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_lost_ms: Option<u64>,
    /// The accepted losses, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<DataLoss>,
    /// The last restart of the timestamp oracle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_restart: Option<OracleRestart>,
    /// Disks that were given up together with the quorum of the control group or the oracle. No Raft group listens to them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub abandoned: BTreeSet<RaftId>,
    /// The version of the cluster map from which the control group was last recovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovered_from: Option<u64>,
}

impl ShardMap {
    /// Restarts the timestamp oracle from one replica, at `floor` or above.
    pub fn restart_oracle(&mut self, replica: Replica, floor: Timestamp) {
        let floor = floor.max(self.timestamp_floor());
        self.place(GroupId::ORACLE, vec![replica]);
        self.clock_restart = Some(OracleRestart { epoch: self.epoch, floor });
    }

    /// The shard that holds `hash`; `None` while the cluster is forming.
    #[must_use]
    pub fn locate(&self, hash: u64) -> Option<&Shard> {
        let has_hash = |shard: &&Shard| shard.range.contains(hash);
        // The guess is right as long as all shards have the same width and are in order.
        let guess = ((u128::from(hash) * self.shards.len() as u128) >> u64::BITS) as usize;
        self.shards.get(guess).filter(has_hash).or_else(|| self.shards.iter().find(has_hash))
    }

    /// The shards that have some hashes of a range, in the order of their numbers.
    pub fn overlapping(&self, range: HashRange) -> impl Iterator<Item = &Shard> {
        self.shards.iter().filter(move |shard| shard.range.overlaps(range))
    }

    /// `None` when there is no such shard.
    #[must_use]
    pub fn shard(&self, id: ShardId) -> Option<&Shard> {
        self.shards.binary_search_by_key(&id, |shard| shard.id).ok().map(|position| &self.shards[position])
    }

    /// The shards, and the children of running splits.
    pub fn all_placed(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().chain(self.splits.iter().flat_map(|split| &split.children))
    }

    /// As [`Self::shard`], but also finds a child of a running split.
    #[must_use]
    pub fn placed(&self, id: ShardId) -> Option<&Shard> {
        self.shard(id).or_else(|| self.split_of(id)?.children.iter().find(|child| child.id == id))
    }

    /// The groups of all placed shards and the oracle, with their replicas. Empty while the cluster is forming.
    pub fn groups(&self) -> impl Iterator<Item = (GroupId, &[Replica])> {
        let clock = (!self.clock.is_empty()).then_some((GroupId::ORACLE, &self.clock[..]));
        self.all_placed().map(|shard| (GroupId::shard(shard.id), &shard.replicas[..])).chain(clock)
    }

    /// The replicas of a shard's group or of the oracle. Empty for other groups, and for a shard that does not
    /// exist.
    #[must_use]
    pub fn replicas_of(&self, group: GroupId) -> &[Replica] {
        match group.as_shard() {
            Some(shard) => self.placed(shard).map_or(&[], |placed| &placed.replicas),
            None if group == GroupId::ORACLE => &self.clock,
            None => &[],
        }
    }

    /// The epoch in which the replicas of a group last changed.
    #[must_use]
    pub fn epoch_of(&self, group: GroupId) -> Epoch {
        match group.as_shard() {
            Some(shard) => self.placed(shard).map_or(Epoch(0), |placed| placed.epoch),
            None => self.clock_epoch,
        }
    }

    /// Gives a group new replicas and starts a new epoch. Does nothing for a group that is not in the map.
    pub fn place(&mut self, group: GroupId, replicas: Vec<Replica>) {
        let epoch = Epoch(self.epoch.0 + 1);
        let (placed, since) = match group.as_shard() {
            Some(id) => match self.shards.iter_mut().find(|shard| shard.id == id) {
                Some(shard) => (&mut shard.replicas, &mut shard.epoch),
                None => return,
            },
            None if group == GroupId::ORACLE => (&mut self.clock, &mut self.clock_epoch),
            None => return,
        };
        (*placed, *since, self.epoch) = (replicas, epoch, epoch);
    }

    /// Places a shard on this replica alone: the other replicas are lost for good. Does nothing for a shard that is not in the map.
    pub fn leave_alone(&mut self, shard: ShardId, replica: Replica) {
        if self.shard(shard).is_some() {
            self.place(GroupId::shard(shard), vec![replica]);
            self.alone.insert(shard, self.epoch);
        }
    }

    /// The epoch in which a group was left with a single replica. `None`: it was not, or has been placed anew since.
    #[must_use]
    pub fn alone_since(&self, group: GroupId) -> Option<Epoch> {
        if group == GroupId::ORACLE {
            return self.clock_restart.map(|restart| restart.epoch).filter(|since| *since == self.clock_epoch);
        }
        let shard = self.shard(group.as_shard()?)?;
        self.alone.get(&shard.id).copied().filter(|since| *since == shard.epoch)
    }

    /// True when shards have been placed. Until then the cluster is forming.
    #[must_use]
    pub fn is_formed(&self) -> bool {
        !self.shards.is_empty()
    }

    /// Checks that every hash is in exactly one shard, and that no shard has two replicas on one node.
    ///
    /// Error: the broken rule in words.
    pub fn check(&self) -> Result<(), String> {
        let mut ranges: Vec<HashRange> = self.shards.iter().map(|shard| shard.range).collect();
        ranges.sort_by_key(|range| range.first);
        let mut next = Some(0u64);
        for range in &ranges {
            if Some(range.first) != next || range.last < range.first {
                return Err(format!("hash range {range:?} does not begin where the one before it ends"));
            }
            next = range.last.checked_add(1);
        }
        if !ranges.is_empty() && next.is_some() {
            return Err("hash ranges do not reach the end of the hash space".to_owned());
        }
        if !self.shards.is_sorted_by(|one, next| one.id < next.id) {
            return Err("the shards are not in the order of their numbers".to_owned());
        }
        for shard in &self.shards {
            let mut nodes: Vec<_> = shard.replicas.iter().map(|replica| &replica.node).collect();
            nodes.sort();
            nodes.dedup();
            if nodes.len() != shard.replicas.len() {
                return Err(format!("shard {} has two replicas on one node", shard.id));
            }
            if shard.epoch > self.epoch {
                return Err(format!("shard {} is newer than the map", shard.id));
            }
        }
        Ok(())
    }
}

/// The hash that decides which shard records the commit of a transaction with a write id. Every release must compute
/// the same value, or a retry would miss the first commit.
#[must_use]
pub fn session_hash(session: crate::ids::SessionId, sequence: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(&session.0.to_be_bytes(), sequence)
}

/// The hash that decides the shard of a document: xxh3-64 of the container's name, a zero byte, and the document's
/// name.
///
/// `container` is the [placement name](crate::MapContainer::placement_name), which a rename does not change.
///
/// A compact container uses only [a part of it](crate::placement).
///
/// It never changes. Names have no zero bytes, so two different pairs of names always give different input.
#[must_use]
pub fn document_hash(container: &ContainerName, document: &DocumentName) -> u64 {
    key_hash(container, document.as_str())
}

/// As [`document_hash`], for a document with a shard key: the shard key takes the place of the document's name.
#[must_use]
pub fn key_hash(container: &ContainerName, key: &str) -> u64 {
    let mut bytes = Vec::with_capacity(container.as_str().len() + 1 + key.len());
    bytes.extend_from_slice(container.as_str().as_bytes());
    bytes.push(0);
    bytes.extend_from_slice(key.as_bytes());
    xxhash_rust::xxh3::xxh3_64(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn hash(container: &str, document: &str) -> u64 {
        document_hash(&ContainerName::parse(container).unwrap(), &DocumentName::parse(document).unwrap())
    }

    proptest! {
        #[test]
        fn even_ranges_cover_every_hash_once(count in 1u32..200, probe in any::<u64>()) {
            let ranges = HashRange::even(count);
            prop_assert_eq!(ranges.iter().filter(|range| range.contains(probe)).count(), 1);
            let map = ShardMap {
                epoch: Epoch(1),
                shards: (0..count)
                    .map(|i| Shard { id: ShardId(i), range: ranges[i as usize], replicas: vec![], epoch: Epoch(1) })
                    .collect(),
                ..ShardMap::default()
            };
            prop_assert_eq!(map.check(), Ok(()));
        }
    }

    #[test]
    fn placing_a_group_starts_a_new_epoch() {
        let replica = |id: u64| Replica { node: NodeName::parse(&format!("node{id}")).unwrap(), raft_id: RaftId(id) };
        let shard = |id: u32| Shard {
            id: ShardId(id),
            range: HashRange::even(2)[id as usize],
            replicas: vec![replica(1)],
            epoch: Epoch(1),
        };
        let (shards, clock) = (vec![shard(0), shard(1)], vec![replica(1)]);
        let mut map = ShardMap { epoch: Epoch(4), shards, clock, ..ShardMap::default() };
        let [second, stranger] = [1, 7].map(|id| GroupId::shard(ShardId(id)));
        map.place(second, vec![replica(2)]);
        map.place(GroupId::ORACLE, vec![replica(3)]);
        let before = map.clone();
        map.place(stranger, vec![replica(4)]);
        map.place(GroupId::CONTROL, vec![replica(4)]);
        assert_eq!(map, before, "these groups are not in the map");
        assert_eq!((map.epoch, map.shards[0].epoch, map.shards[1].epoch), (Epoch(6), Epoch(1), Epoch(5)));
        assert_eq!(
            (map.clock_epoch, map.replicas_of(second), map.replicas_of(stranger)),
            (Epoch(6), &[replica(2)][..], &[][..])
        );
        let placed: Vec<(GroupId, &[Replica])> = map.groups().collect();
        assert_eq!(placed[1..], [(second, &[replica(2)][..]), (GroupId::ORACLE, &[replica(3)][..])]);
        assert_eq!(ShardMap::default().groups().count(), 0);
        map.leave_alone(ShardId(1), replica(2));
        assert_eq!((map.alone_since(second), map.alone_since(GroupId::ORACLE)), (Some(Epoch(7)), None));
        map.place(second, vec![replica(2), replica(3)]);
        assert_eq!(map.alone_since(second), None, "it has other copies since");
    }

    #[test]
    fn sixteen_shards_are_the_top_four_bits() {
        let ranges = HashRange::even(16);
        assert_eq!(ranges[7].first, 0x7000_0000_0000_0000);
        assert_eq!(ranges[15].last, u64::MAX);
    }

    #[test]
    fn golden_hashes_never_change() {
        let golden = include_str!("../golden/document_hash.tsv");
        let mut lines = 0;
        for line in golden.lines().filter(|line| !line.starts_with('#')) {
            let fields: Vec<_> = line.split('\t').collect();
            let expected = u64::from_str_radix(fields[2], 16).unwrap();
            assert_eq!(hash(fields[0], fields[1]), expected, "{line}");
            lines += 1;
        }
        assert!(lines >= 10);
    }
}
