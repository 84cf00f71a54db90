//! What stored events mean, and how operators read them. Pure.
//!
//! The stored text of an event is part of the replicated state, so every release must produce the same bytes. This file
//! alone knows those texts: it classifies them, and shows them in today's terms.

use phoenixmldb_state::{ClusterState, NodeRecord, Removal};

/// The events that the control leader looks back on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum EventKind<'a> {
    RemovalStarted {
        replicas: usize,
    },
    /// `former` is the name of the lost disk until its replicas are rebuilt.
    DiskReplaced {
        replicas: usize,
        former: &'a str,
    },
    ReplicaMoved,
    RebalancingStarted,
    RebalancingPaused,
    ReplicationFactorChanged,
    Joined,
    /// The control leader has made the subject a voter. A node that joins as a voter has no such event.
    VoterAdded,
    VoterRemoved,
    Other,
}

const REMOVAL_STARTED: &str = "is to go: {} copies move to other nodes first";
const DISK_REPLACED: &str = "its disk is lost: {} copies are made again, and {} is removed";
const REPLICA_MOVED: &str = "copy moved {}";
const REBALANCING_STARTED: &str = "rebalancing begins: {}";
const REBALANCING_PAUSED: &str = "rebalancing is paused";
const VOTER_ADDED: &str = "gets a vote in the control group: {}";
const VOTER_REMOVED: &str = "has no vote any more in the control group: {}";
const JOINED: &str = "joined at {}";

/// Stored texts, and how they are shown. `{}` stands for the next value, and `{noun}` for a count with that noun.
const SHOWN: &[(&str, &str)] = &[
    (REMOVAL_STARTED, "removal started: moving {replica} to other nodes"),
    ("is to stay", "removal canceled"),
    (DISK_REPLACED, "disk lost: rebuilding {replica}, then removing {}"),
    (REPLICA_MOVED, "replica moved {}"),
    (REBALANCING_STARTED, "rebalancing started: {}"),
    ("rebalancing ends", "rebalancing finished"),
    ("{} copies leave {}: {}", "moving {replica} off {}: {}"),
    ("copy on {} is gone", "replica on {} removed"),
    ("{} shards placed with {} copies each", "{shard} placed with {replica} each"),
    ("{} more copies begun", "adding {replica}"),
    ("{} leaders chosen anew", "preferred leader changed for {shard}"),
    ("all copies are equal again", "all replicas are identical again"),
    ("copies differ: {}", "replicas differ: {}"),
    ("begins again on {} without documents: no copy is left", "restarted empty on {}: no replica survived"),
    (
        "goes on with the copy on {} alone: what only {} had is lost",
        "recovered from the replica on {} alone: data held only by {} is lost",
    ),
    (VOTER_ADDED, "becomes a voter in the control group: {}"),
    (VOTER_REMOVED, "is no longer a voter in the control group: {}"),
    (
        "maintenance begins: another node is to lead 1 shard",
        "maintenance started: transferring the leadership of 1 shard",
    ),
    ("maintenance begins: others are to lead {} shards", "maintenance started: transferring the leadership of {shard}"),
    ("maintenance ends", "maintenance ended"),
    ("index {} of {} is to be built", "building index {} of {}"),
    ("index {} of {} is to be built again", "rebuilding index {} of {}"),
    ("the indexes of {} are to be built again", "rebuilding the indexes of {}"),
    ("the building of indexes of {} is cancelled", "index build of {} canceled"),
    ("{} documents backed up", "{document} backed up"),
    ("the cluster has new authorities for certificates", "certificate authorities created"),
    ("nodes show that another authority has signed that of the cluster", "external certificate chain installed"),
    ("nodes show no other authority's certificates any more", "external certificate chain removed"),
];

/// The values at the `{}` of a pattern. `None` if the text is of another kind.
fn values<'a>(pattern: &str, text: &'a str) -> Option<Vec<&'a str>> {
    let Some((first, others)) = pattern.split_once("{}") else { return (pattern == text).then(Vec::new) };
    let (middle, last) = others.rsplit_once("{}").map_or((None, others), |(middle, last)| (Some(middle), last));
    let mut rest = text.strip_prefix(first)?.strip_suffix(last)?;
    let mut found = Vec::new();
    for separator in middle.into_iter().flat_map(|middle| middle.split("{}")) {
        let (value, after) = rest.split_once(separator)?;
        found.push(value);
        rest = after;
    }
    found.push(rest);
    // Otherwise the pattern would match the end of any text, such as one that quotes an operator.
    (!first.is_empty() || found[0].parse::<u64>().is_ok()).then_some(found)
}

pub(crate) fn kind(stored: &str) -> EventKind<'_> {
    let count = |value: &str| value.parse().unwrap_or(0);
    if let Some(&[replicas]) = values(REMOVAL_STARTED, stored).as_deref() {
        EventKind::RemovalStarted { replicas: count(replicas) }
    } else if let Some(&[replicas, former]) = values(DISK_REPLACED, stored).as_deref() {
        EventKind::DiskReplaced { replicas: count(replicas), former }
    } else if values(REPLICA_MOVED, stored).is_some() {
        EventKind::ReplicaMoved
    } else if values(REBALANCING_STARTED, stored).is_some() {
        EventKind::RebalancingStarted
    } else if stored == REBALANCING_PAUSED {
        EventKind::RebalancingPaused
    } else if values("settings changed: {}replication_factor{}", stored).is_some() {
        EventKind::ReplicationFactorChanged
    } else if values(JOINED, stored).is_some() {
        EventKind::Joined
    } else if values(VOTER_ADDED, stored).is_some() {
        EventKind::VoterAdded
    } else if values(VOTER_REMOVED, stored).is_some() {
        EventKind::VoterRemoved
    } else {
        EventKind::Other
    }
}

/// How the removal of a draining node began. One that an earlier release began is known only until its event expires.
pub(crate) fn removal(state: &ClusterState, record: &NodeRecord) -> Option<Removal> {
    let name = record.node.name.as_str();
    record.removal.or_else(|| {
        state.events.iter().rev().find_map(|event| {
            let begun = |replicas, is_lost_disk| Some(Removal { since_ms: event.time_ms, replicas, is_lost_disk });
            match kind(&event.text) {
                EventKind::RemovalStarted { replicas } if event.subject == name => begun(replicas, false),
                EventKind::DiskReplaced { replicas, former } if former == name => begun(replicas, true),
                _ => None,
            }
        })
    })
}

fn filled(template: &str, values: &[&str]) -> String {
    let mut parts = template.split('{');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for ((noun, after), value) in parts.filter_map(|part| part.split_once('}')).zip(values) {
        text.push_str(value);
        if !noun.is_empty() {
            text.extend([" ", noun, if *value == "1" { "" } else { "s" }]);
        }
        text.push_str(after);
    }
    text
}

pub(crate) fn shown(stored: &str) -> String {
    let known = SHOWN.iter().find_map(|(pattern, template)| Some(filled(template, &values(pattern, stored)?)));
    known.unwrap_or_else(|| format!(" {stored}").replace(" 1 users", " 1 user").split_off(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_events_are_shown_in_standard_terms() {
        for (stored, expected) in [
            ("1 copies leave node3: no heartbeat: 5 s", "moving 1 replica off node3: no heartbeat: 5 s"),
            ("11 copies leave node1, node2: why", "moving 11 replicas off node1, node2: why"),
            ("1 shards placed with 3 copies each", "1 shard placed with 3 replicas each"),
            ("index a of b is to be built again", "rebuilding index a of b"),
            ("anna asked for: 3 copies leave x: y", "anna asked for: 3 copies leave x: y"),
            ("", ""),
        ] {
            assert_eq!(shown(stored), expected);
        }
    }

    #[test]
    fn every_value_of_a_stored_event_is_shown() {
        for (pattern, template) in SHOWN {
            assert_eq!(pattern.matches("{}").count(), template.matches('{').count(), "{pattern}");
        }
    }

    #[test]
    fn events_are_classified_with_their_values() {
        let lost = "its disk is lost: 4 copies are made again, and node3-old is removed";
        assert_eq!(kind(lost), EventKind::DiskReplaced { replicas: 4, former: "node3-old" });
        assert_eq!(kind("settings changed: replication_factor 3→5"), EventKind::ReplicationFactorChanged);
        assert_eq!(kind("settings changed: heartbeat_ms 50→60"), EventKind::Other);
    }
}
