//! How many more replicas may move to and from each node. Transfers load their two ends, so a larger cluster runs more of them.

use crate::limits::REPLICAS_ARRIVING_MAX;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::NodeName;
use phoenixmldb_types::limits::{BALANCING_ARRIVALS_PER_NODE_MAX, DEPARTURES_PER_NODE_MAX};
use std::collections::BTreeMap;

#[derive(Clone)]
pub(crate) struct MoveSlots {
    /// In the whole cluster.
    pub(crate) free: usize,
    arrivals_max: usize,
    departures_max: usize,
    arrivals: BTreeMap<NodeName, usize>,
    departures: BTreeMap<NodeName, usize>,
}

impl MoveSlots {
    fn new(free: usize, arrivals_max: usize, departures_max: usize) -> Self {
        Self { free, arrivals_max, departures_max, arrivals: BTreeMap::new(), departures: BTreeMap::new() }
    }

    /// `moves_max` is that of [`phoenixmldb_state::Balancing::Running`].
    pub(crate) fn for_balancing(state: &ClusterState, moves_max: u32) -> Self {
        let mut slots = match moves_max {
            0 => Self::new(
                state.data_nodes().count() * DEPARTURES_PER_NODE_MAX,
                BALANCING_ARRIVALS_PER_NODE_MAX,
                DEPARTURES_PER_NODE_MAX,
            ),
            most => Self::new(most as usize, usize::MAX, usize::MAX),
        };
        for running in state.moves.values() {
            slots.occupy(Some(&running.from.node), running.to.as_ref().map(|to| &to.node));
        }
        slots
    }

    /// For replicas that are missing. Their data comes from the leaders, which are spread over all nodes. `arriving` has the node of
    /// each replica that is being built.
    pub(crate) fn for_repairs<'a>(state: &ClusterState, arriving: impl Iterator<Item = &'a NodeName>) -> Self {
        let free = REPLICAS_ARRIVING_MAX.max(state.data_nodes().count() * DEPARTURES_PER_NODE_MAX);
        let mut slots = Self::new(free, REPLICAS_ARRIVING_MAX, usize::MAX);
        arriving.for_each(|node| slots.occupy(None, Some(node)));
        slots
    }

    fn occupy(&mut self, from: Option<&NodeName>, to: Option<&NodeName>) {
        self.free = self.free.saturating_sub(1);
        for (counts, node) in [(&mut self.departures, from), (&mut self.arrivals, to)] {
            node.into_iter().for_each(|node| *counts.entry(node.clone()).or_default() += 1);
        }
    }

    /// Returns whether the move may begin.
    pub(crate) fn take(&mut self, from: Option<&NodeName>, to: &NodeName) -> bool {
        let count = |counts: &BTreeMap<NodeName, usize>, node| counts.get(node).copied().unwrap_or(0);
        let is_free = self.free > 0
            && count(&self.arrivals, to) < self.arrivals_max
            && from.is_none_or(|from| count(&self.departures, from) < self.departures_max);
        if is_free {
            self.occupy(from, Some(to));
        }
        is_free
    }
}
