//! The role of a cluster towards a second site: a *primary* accepts writes, and a *standby* copies them.
//!
//! ```text
//!  empty ── follow ─► standby: copying ─► following ── switchover, or promote ─► primary
//!                        ▲                                                          │
//!                        ├── switchover: fenced ─► drained ─► yields ◄──────────────┤
//!                        └── failback: diverged ◄─ drained ◄─ fenced ◄── deposed ◄──┘
//! ```
//!
//! Every change that the shards have to follow begins a new *era*. `docs/decisions/standby.md` has the reasons.

use crate::access::Hidden;
use crate::{ContainerId, HashRange, MapContainer, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// How long a primary retains versions for its standby by default, in milliseconds: a day, in which most outages end.
pub const RETAIN_MS_DEFAULT: u64 = 86_400_000;

/// What a standby may ask for instead, in milliseconds: from several rounds of replication to a week.
pub const RETAIN_MS: RangeInclusive<u64> = 10_000..=7 * RETAIN_MS_DEFAULT;

/// Most addresses that are kept of another cluster, in addresses: they travel to every node with the map.
pub const REMOTE_ADDRESSES_MAX: usize = 32;

/// Longest text about another cluster, in bytes: a bundle of a few dozen CA certificates.
pub const REMOTE_BYTES_MAX: usize = 64 << 10;

/// The next step for a standby that can no longer follow.
pub const START_AGAIN: &str = "on the standby, run: phoenixmldb-cluster standby follow PRIMARY --start-again";

/// The other cluster, and how to reach it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Remote {
    /// What people call it.
    pub cluster_id: String,
    /// Identifies it. Empty until it has answered.
    pub incarnation: String,
    /// The client addresses that an operator has given. They are tried first.
    pub addresses: Vec<String>,
    /// The client addresses that its nodes advertise.
    pub advertised: Vec<String>,
    /// The CA certificates that an operator has given, in PEM format. Empty: the trust store of the system.
    pub ca: String,
    /// The certificates of its own CAs, which it reports, so that a rotation needs no operator.
    pub authorities: Vec<String>,
    /// An API key with the permission `replicate`. Empty for a cluster without users.
    pub key: Hidden,
}

impl Remote {
    /// The address to tell people and clients.
    #[must_use]
    pub fn address(&self) -> &str {
        self.addresses.iter().chain(&self.advertised).next().map_or("", String::as_str)
    }

    /// What the cluster now says of itself, with what only an operator has told of it, and without a key.
    #[must_use]
    pub fn updated(&self, said: &Self) -> Self {
        let addresses = if said.addresses.is_empty() { &self.addresses } else { &said.addresses }.clone();
        let ca = if self.ca.is_empty() { &said.ca } else { &self.ca }.clone();
        Self { addresses, ca, ..said.clone() }
    }

    /// Whether it is small enough to be stored in the cluster map.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        let lists = [&self.addresses, &self.advertised, &self.authorities];
        let texts = lists.into_iter().flatten().chain([&self.cluster_id, &self.incarnation, &self.ca, &self.key.0]);
        lists.iter().all(|list| list.len() <= REMOTE_ADDRESSES_MAX)
            && texts.map(String::len).sum::<usize>() <= REMOTE_BYTES_MAX
    }
}

/// The numbers by which a shard orders the definitions of a container: the index version, and the schema revision.
pub type Revisions = BTreeMap<ContainerId, (u64, u64)>;

/// What a promoted cluster remembers so that the former primary can follow without a full copy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Takeover {
    /// The two clusters have the same versions up to this timestamp.
    pub at: Timestamp,
    /// The timeline that they were on then.
    pub timeline: u64,
    /// The containers that they had then.
    pub revisions: Revisions,
    /// The former primary has been told, and accepts no writes any more.
    pub is_known: bool,
}

/// What a primary retains for its standby.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hold {
    /// The standby.
    pub standby: Remote,
    /// Garbage collection stays below this timestamp.
    pub from: Timestamp,
    /// How old `from` may become.
    pub retain_ms: u64,
    /// The last purge that has left the files of the standby, for the hashes from each of these on.
    pub erased: Vec<(u64, Timestamp)>,
    /// Why nothing is retained any more.
    pub lapse: Option<String>,
    /// When an operator asked for a switchover, in milliseconds since 1970.
    pub switchover_ms: Option<u64>,
    /// Present while the standby is a former primary that does not follow yet.
    pub takeover: Option<Takeover>,
}

impl Hold {
    /// The last purge that the standby has erased for all hashes of a range.
    #[must_use]
    pub fn erased_in(&self, range: HashRange) -> Timestamp {
        let first = self.erased.partition_point(|(from, _)| *from <= range.first).saturating_sub(1);
        let within = self.erased[first..].iter().take_while(|(from, _)| *from <= range.last);
        within.map(|(_, erased)| *erased).min().unwrap_or_default()
    }
}

/// A primary has stopped accepting writes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Fence {
    /// In milliseconds since 1970.
    pub since_ms: u64,
    /// A timestamp above its last commit, once all transactions have ended.
    pub drained_at: Option<Timestamp>,
    /// The cluster that was promoted in its place. `None` in a switchover.
    pub successor: Option<Successor>,
}

/// A standby that was promoted while its primary could not be reached.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Successor {
    /// The new primary.
    pub remote: Remote,
    /// Its [`Site::takeovers`].
    pub takeovers: u64,
    /// It lacks the commits above this timestamp.
    pub common: Timestamp,
}

/// The state from which the shards of a standby begin an era.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Origin {
    /// Later versions are removed.
    pub at: Timestamp,
    /// The containers that stay, with their index versions. The others are removed.
    pub kept: BTreeMap<ContainerId, u64>,
    /// A container whose state at `at` has been collected or purged is removed too, and copied again.
    pub may_discard: bool,
    /// No commit is removed, so the stored outcomes of writes still hold.
    pub keeps_outcomes: bool,
}

/// What a standby is doing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// It pulls from its primary.
    #[default]
    Following,
    /// It is a former primary, and shows its own last state until the commits above this timestamp have been saved.
    Diverged(Timestamp),
    /// It cannot follow any more, for this reason.
    Stopped(String),
    /// It removes the versions above its safe time, and becomes a primary.
    Promoting,
}

/// The state of a standby.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Standby {
    /// The cluster that it follows.
    pub primary: Remote,
    /// The addresses at which the primary reaches it after a switchover, if an operator has given any.
    pub own_addresses: Vec<String>,
    /// As in [`Hold`].
    pub retain_ms: u64,
    /// What it is doing.
    pub phase: Phase,
    /// Where its shards began this era.
    pub origin: Origin,
    /// The version of the cluster map in which the era began.
    pub since_version: u64,
    /// The same moment in milliseconds since 1970.
    pub since_ms: u64,
    /// The timestamp at which it is read. `None` until its first copy is complete.
    pub safe_time: Option<Timestamp>,
    /// The timeline of the primary that it follows.
    pub timeline: u64,
    /// Containers that are being copied, and are not listed yet.
    pub expected: Vec<MapContainer>,
    /// The first hashes of the primary's shards. Each has to begin a shard here too.
    pub cuts: Vec<u64>,
    /// On a former primary that has diverged: the other cluster has its own commits above this timestamp.
    pub diverged_at: Option<Timestamp>,
    /// Why the safe time does not advance; empty if it does.
    pub trouble: String,
}

/// A cluster's role. The default is a cluster that has never had a standby.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Site {
    /// Orders the roles that the shards are given.
    pub era: u64,
    /// The incarnation of the cluster in which the documents began, if that is another one.
    pub lineage: Option<String>,
    /// How often the role of the primary has moved within the lineage.
    pub takeovers: u64,
    /// Transactions that began below this timestamp may have committed on the other cluster.
    pub took_over_at: Timestamp,
    /// On a primary that has a standby.
    pub hold: Option<Hold>,
    /// On a primary that is giving up its role.
    pub fence: Option<Fence>,
    /// On a standby.
    pub standby: Option<Standby>,
}

impl Site {
    /// Whether the cluster has never had a standby, nor been one.
    #[must_use]
    pub fn is_unset(&self) -> bool {
        *self == Self::default()
    }

    /// Whether documents and definitions may be changed.
    #[must_use]
    pub const fn is_writable(&self) -> bool {
        self.standby.is_none() && self.fence.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_erased_as_far_as_its_slowest_part() {
        let hold =
            Hold { erased: vec![(0, Timestamp(7)), (100, Timestamp(5)), (200, Timestamp(9))], ..Hold::default() };
        let erased = |first, last| hold.erased_in(HashRange { first, last }).0;
        assert_eq!([erased(0, 99), erased(50, 100), erased(150, 250), erased(200, u64::MAX)], [7, 5, 5, 9]);
        assert_eq!(Hold::default().erased_in(HashRange::ALL), Timestamp::ZERO);
    }
}
