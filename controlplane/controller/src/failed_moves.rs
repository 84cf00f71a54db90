//! Remembers the moves that have failed, so that balancing stops trying them and operators learn why. Pure.

use crate::capacity::LACKS_SPACE;
use crate::limits::{FAILED_MOVE_KEPT_MS, FAILED_MOVES_MAX};
use crate::problems::{problem, subject};
use phoenixmldb_proto::admin::Problem;
use phoenixmldb_state::Relocation;
use phoenixmldb_types::{GroupId, NodeName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Why a new replica will not get a vote soon.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MoveFailure {
    TargetLeaves,
    TargetDown,
    TargetFull,
    NotCatchingUp,
}

impl MoveFailure {
    pub(crate) fn describe(self, target: &NodeName) -> String {
        match self {
            Self::TargetLeaves => format!("{target} is being removed"),
            Self::TargetDown => format!("{target} is down"),
            Self::TargetFull => format!("{target} {LACKS_SPACE}"),
            Self::NotCatchingUp => "the new replica is not catching up".to_owned(),
        }
    }
}

/// Moves that have failed lately, in the memory of the control leader: a new one tries them again.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailedMoves(BTreeMap<(NodeName, GroupId), Failures>);

/// Why a group could not get a replica on a node, and when.
#[derive(Clone, Debug)]
struct Failures {
    reason: MoveFailure,
    at: BTreeSet<Duration>,
}

impl FailedMoves {
    pub(crate) fn record(&mut self, group: GroupId, to: &NodeName, reason: MoveFailure, now: Duration) {
        let oldest = now.saturating_sub(Duration::from_millis(FAILED_MOVE_KEPT_MS));
        self.0.values_mut().for_each(|failures| failures.at.retain(|at| *at >= oldest));
        self.0.retain(|_, failures| !failures.at.is_empty());
        let failures = self.0.entry((to.clone(), group)).or_insert(Failures { reason, at: BTreeSet::new() });
        failures.reason = reason;
        failures.at.insert(now);
    }

    /// Lets everything be tried again.
    pub(crate) fn forget(&mut self) {
        self.0.clear();
    }

    /// Whether a group is not to get a replica on a node: that has failed too often, or moves of other groups to this node
    /// have. A node that was away for a while lets several moves fail at once, which counts once.
    pub(crate) fn is_stuck(&self, group: GroupId, to: &NodeName) -> bool {
        let is_often = |times: usize| times >= FAILED_MOVES_MAX;
        let here = || self.0.iter().filter(|((node, _), _)| node == to).map(|(_, failures)| &failures.at);
        let times: BTreeSet<&Duration> = here().flatten().collect();
        let own = self.0.get(&(to.clone(), group)).map_or(0, |failures| failures.at.len());
        is_often(own) || (is_often(here().count()) && is_often(times.len()))
    }

    pub(crate) fn stuck(&self) -> impl Iterator<Item = (&NodeName, GroupId, MoveFailure)> {
        let all = self.0.iter().map(|((to, group), failures)| (to, *group, failures.reason));
        all.filter(|(to, group, _)| self.is_stuck(*group, to))
    }

    /// The moves that are not tried any more, for operators: one problem for each node that gets no replicas.
    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut found: BTreeMap<&NodeName, (Vec<String>, String)> = BTreeMap::new();
        for (to, group, reason) in self.stuck() {
            let (groups, why) = found.entry(to).or_default();
            groups.push(subject(group));
            *why = reason.describe(to);
        }
        let stuck = found.into_iter().map(|(to, (groups, why))| {
            let text = format!(
                "copies stuck moving to this node after {FAILED_MOVES_MAX} attempts: {}: {why}",
                groups.join(", ")
            );
            let next = "fix the cause, then run: phoenixmldb-cluster rebalance".to_owned();
            problem("copies", "notice", to, text, next)
        });
        stuck.collect()
    }
}

/// A move that has failed, with the plan that turns it back.
pub(crate) struct FailedMove {
    pub(crate) to: NodeName,
    pub(crate) reason: MoveFailure,
    pub(crate) back: Relocation,
}
