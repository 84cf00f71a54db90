//! The drills, the mildest first: that is the order in which they run one after the other.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Drill {
    Leadership,
    Rebalance,
    Restore,
    Pause,
    Failover,
    ControllersDown,
    ZoneLoss,
    AddNode,
    RemoveNode,
    Partition,
    SlowDisk,
    Split,
    Overload,
    BrokenLink,
    SiteFailover,
}

/// A drill as `drill ls` lists it.
pub struct Row {
    pub drill: Drill,
    pub name: &'static str,
    /// What happens to the cluster, in words.
    pub breaks: &'static str,
}

const fn row(drill: Drill, name: &'static str, breaks: &'static str) -> Row {
    Row { drill, name, breaks }
}

pub const DRILLS: &[Row] = &[
    row(Drill::Leadership, "leadership", "each node in turn takes over as leader of all its shards"),
    row(Drill::Rebalance, "rebalance", "one node takes over as leader of all its shards, then leaders are rebalanced"),
    row(Drill::Restore, "restore", "nothing; a container is backed up, restored and compared"),
    row(Drill::Pause, "pause", "the node leading the most shards is paused (SIGSTOP)"),
    row(Drill::Failover, "failover", "the node leading the most shards is killed (SIGKILL)"),
    row(Drill::ControllersDown, "controllers-down", "all controllers are killed (SIGKILL)"),
    row(Drill::ZoneLoss, "zone-loss", "all nodes in a zone are killed (SIGKILL)"),
    row(Drill::AddNode, "add-node", "a new node joins and receives replicas"),
    row(Drill::RemoveNode, "remove-node", "a node that was added for the drill is removed"),
    row(Drill::Partition, "partition", "the node leading the most shards is partitioned from the others"),
    row(Drill::SlowDisk, "slow-disk", "the node leading the most shards gets 2 s of extra disk latency"),
    row(Drill::Split, "split", "the smallest shard is split in two, permanently; not included in all"),
    row(Drill::Overload, "overload", "a crowd of queries saturates every node for 15 s; not included in all"),
    row(
        Drill::BrokenLink,
        "broken-link",
        "the node leading the most shards cannot reach one other; not included in all",
    ),
    row(Drill::SiteFailover, "site-failover", "the standby cluster takes over, and hands back; not included in all"),
];

impl Drill {
    #[must_use]
    pub fn row(self) -> &'static Row {
        DRILLS.iter().find(|row| row.drill == self).expect("a test finds every drill in the table")
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        self.row().name
    }

    /// False for a drill whose effect stays.
    #[must_use]
    pub fn is_reversible(self) -> bool {
        self != Self::Split
    }

    /// False for a drill that runs only when it is named: a split is permanent, and overload, a broken link and a switchover delay the
    /// cluster's own clients, which a schedule of `drill run all` does not expect.
    #[must_use]
    pub fn is_part_of_all(self) -> bool {
        self.is_reversible() && !matches!(self, Self::Overload | Self::BrokenLink | Self::SiteFailover)
    }

    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        DRILLS.iter().find(|row| row.name == name).map(|row| row.drill)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_drill_has_a_row_with_the_name_that_reports_have() {
        let last = Drill::SiteFailover as usize;
        assert_eq!(DRILLS.iter().map(|row| row.drill as usize).collect::<Vec<_>>(), (0..=last).collect::<Vec<_>>());
        for row in DRILLS {
            assert_eq!(serde_json::to_value(row.drill).unwrap(), row.name);
            assert_eq!(Drill::named(row.name), Some(row.drill));
        }
        assert_eq!(Drill::named("all"), None);
    }
}
