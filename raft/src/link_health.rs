//! Decides from probes which links are faulty, and whether this node is to blame. Pure: callers pass the time.
//!
//! Nodes exchange what they have measured. One rule covers every cause: **a node is at fault if it has a bad link to a peer
//! that a third node reaches well,** and the peer does not have more bad links than the node. Nothing follows from that unless
//! some other node is not at fault. Slow links count only if they outnumber the doubtful links between all other nodes.
//!
//! | fault | at fault |
//! |---|---|
//! | one node loses packets, is slow, or accepts no connections | that node |
//! | one link is broken | both of its ends, so that leaders move to nodes that all can reach |
//! | a node is down, the cluster is partitioned, or all nodes are slow | nobody: no third node does better |
//! | the path between two sites is bad | every node, which is reported but changes nothing |
//! | the replicas that a node receives fill its link | nobody, unless the link breaks |

use crate::exclusion::Exclusion;
use crate::limits::{
    BROKEN_PROBES_MIN, DOUBTFUL_PROBES_MIN, EXCLUSION_MS_MIN, JITTERY_PROBES_MIN, PROBE_JITTER_MS_MAX, PROBES_KEPT_MAX,
    SLOW_PROBES_MIN, VERDICT_ROUNDS_MIN, VIEW_ROUNDS_MAX,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// What is wrong with a link, from the mildest fault to the worst. Probes carry the position of a variant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum LinkFault {
    Slow,
    LosesLargePackets,
    Unreachable,
}

impl LinkFault {
    /// Whether documents cannot cross the link at all.
    #[must_use]
    pub fn is_broken(self) -> bool {
        self != Self::Slow
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Answered(Duration),
    /// Only a small probe was answered.
    OnlySmall,
    TimedOut,
    /// The connection was refused or broke.
    Failed,
}

/// What a node tells its peers with each probe. It lists only exceptions, so it is nearly empty in a sound cluster.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct View {
    faults: BTreeMap<u64, LinkFault>,
    /// The peers for which the sender does not vouch. They include those with a fault.
    doubts: BTreeSet<u64>,
    is_at_fault: bool,
    /// A hash of the nodes that the sender knows. It has no doubts about the others, but cannot vouch for them.
    members: u64,
    /// The sender leads a shard.
    leads: bool,
    /// The peers that say that they are at fault, each with whether it still leads a shard. A broken link hides that from
    /// the node at its other end.
    peers_at_fault: BTreeMap<u64, bool>,
}

#[derive(Default, Debug)]
struct Link {
    /// The newest come first.
    outcomes: VecDeque<Outcome>,
    view: Option<View>,
    /// Rounds since the view arrived.
    view_rounds: u32,
    /// Rounds until the probes that a transfer has delayed are forgotten by both ends.
    busy_rounds: u32,
}

impl Link {
    fn broken(&self) -> Option<LinkFault> {
        let last = || self.outcomes.iter().take(BROKEN_PROBES_MIN);
        let failures = last().filter(|outcome| !matches!(outcome, Outcome::Answered(_))).count();
        let only_small = last().filter(|outcome| **outcome == Outcome::OnlySmall).count();
        let fault = if 2 * only_small > failures { LinkFault::LosesLargePackets } else { LinkFault::Unreachable };
        (failures == BROKEN_PROBES_MIN).then_some(fault)
    }

    /// Refused connections do not count, or a restart would make a link look slow.
    fn slower_than(&self, limit: Duration) -> usize {
        let is_slower = |outcome: &&Outcome| match outcome {
            Outcome::Answered(round_trip) => *round_trip > limit,
            Outcome::OnlySmall | Outcome::TimedOut => true,
            Outcome::Failed => false,
        };
        self.outcomes.iter().filter(is_slower).count()
    }

    fn fastest(&self) -> Duration {
        let round_trips = self.outcomes.iter().filter_map(|outcome| match outcome {
            Outcome::Answered(round_trip) => Some(*round_trip),
            Outcome::OnlySmall | Outcome::TimedOut | Outcome::Failed => None,
        });
        round_trips.min().unwrap_or_default()
    }

    /// The round trip that distance alone cannot explain.
    fn jitter_limit(&self) -> Duration {
        2 * self.fastest() + Duration::from_millis(PROBE_JITTER_MS_MAX)
    }

    fn late_probes(&self, election_timeout: Duration) -> usize {
        self.slower_than(self.prompt_limit(election_timeout))
    }

    /// It is stricter than the limits of a slow link, so that of two equally bad links, neither counts as good.
    fn prompt_limit(&self, election_timeout: Duration) -> Duration {
        election_timeout.min(self.fastest() + Duration::from_millis(PROBE_JITTER_MS_MAX))
    }

    /// Random loss spares some probes, so this takes the last one and nearly all others.
    fn has_recovered(&self, election_timeout: Duration) -> bool {
        let limit = self.prompt_limit(election_timeout);
        matches!(self.outcomes.front(), Some(Outcome::Answered(round_trip)) if *round_trip <= limit)
            && !self.is_doubtful(election_timeout)
    }

    fn record(&mut self, outcome: Outcome) {
        // An outage says nothing about the link afterwards, but the probes before it still do.
        if self.broken().is_some() && matches!(outcome, Outcome::Answered(_)) {
            let outage = self.outcomes.iter().take_while(|outcome| !matches!(outcome, Outcome::Answered(_))).count();
            self.outcomes.drain(..outage);
        }
        self.outcomes.push_front(outcome);
        self.outcomes.truncate(PROBES_KEPT_MAX);
    }

    fn fault(&self, election_timeout: Duration) -> Option<LinkFault> {
        let is_slow = self.slower_than(election_timeout) >= SLOW_PROBES_MIN
            || self.slower_than(self.jitter_limit()) >= JITTERY_PROBES_MIN;
        self.broken().or(is_slow.then_some(LinkFault::Slow))
    }

    fn is_doubtful(&self, election_timeout: Duration) -> bool {
        !matches!(self.outcomes.front(), Some(Outcome::Answered(_)))
            || self.late_probes(election_timeout) >= DOUBTFUL_PROBES_MIN
    }
}

/// Where the shards are, as far as it decides whether a node can serve.
#[derive(Default, Debug)]
pub(crate) struct Placement {
    /// This node leads a shard.
    pub(crate) leads: bool,
    /// The peers with a replica of a shard that this node does not have.
    pub(crate) other_holders: BTreeSet<u64>,
}

/// The links of one node, by the Raft identity of the peer.
#[derive(Debug)]
pub(crate) struct LinkHealth {
    own: u64,
    members: u64,
    election_timeout: Duration,
    links: BTreeMap<u64, Link>,
    /// The faults for which this node was last blamed. Empty: it is not at fault.
    blamed: BTreeMap<u64, LinkFault>,
    /// The number of links for which the last round has blamed this node, whatever the verdict.
    suspected_links: usize,
    placement: Placement,
    /// Rounds in a row that have contradicted the verdict.
    dissenting_rounds: u32,
    exclusion: Exclusion,
    isolated_since: Option<Duration>,
}

impl LinkHealth {
    pub(crate) fn new(own: u64) -> Self {
        Self {
            own,
            members: 0,
            election_timeout: Duration::MAX,
            links: BTreeMap::new(),
            blamed: BTreeMap::new(),
            suspected_links: 0,
            placement: Placement::default(),
            dissenting_rounds: 0,
            exclusion: Exclusion::default(),
            isolated_since: None,
        }
    }

    pub(crate) fn begin_round(&mut self, peers: &BTreeSet<u64>, election_timeout: Duration) {
        self.election_timeout = election_timeout;
        let hash = |id: &u64| xxh3_64(&id.to_be_bytes());
        self.members = peers.iter().map(hash).fold(hash(&self.own), u64::wrapping_add);
        self.links.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            let link = self.links.entry(*peer).or_default();
            link.view_rounds = link.view_rounds.saturating_add(1);
            link.busy_rounds = link.busy_rounds.saturating_sub(1);
            link.view.take_if(|_| link.view_rounds > VIEW_ROUNDS_MAX);
        }
    }

    /// Notes that a replica is being copied to `receiver`, which may be this node. Probes queue behind the replica.
    pub(crate) fn note_transfer(&mut self, receiver: u64) {
        for (_, link) in self.links.iter_mut().filter(|(peer, _)| receiver == self.own || receiver == **peer) {
            link.busy_rounds = PROBES_KEPT_MAX as u32 + VIEW_ROUNDS_MAX;
        }
    }

    pub(crate) fn set_placement(&mut self, placement: Placement) {
        self.placement = placement;
    }

    pub(crate) fn record(&mut self, peer: u64, outcome: Outcome) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.record(outcome);
        }
    }

    /// The round trip above which a probe is late, if more probes of this link could change the verdict on this node. They cannot
    /// while the peer is slow for everyone, and would only add to an overload.
    pub(crate) fn suspicion(&self, peer: u64) -> Option<Duration> {
        let link = self.links.get(&peer)?;
        let is_late = |link: &&Link| link.late_probes(self.election_timeout) > 0;
        let is_suspect = is_late(&link)
            && self.is_reached_by_another(peer)
            && self.links.values().filter(is_late).count() > self.other_doubts();
        (is_suspect || self.blamed.contains_key(&peer)).then(|| link.prompt_limit(self.election_timeout))
    }

    pub(crate) fn receive(&mut self, peer: u64, view: View) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.view = Some(view);
            link.view_rounds = 0;
        }
    }

    /// `None`: this node knows no peers yet, and so vouches for none.
    pub(crate) fn view(&self) -> Option<View> {
        let faults = self.links.iter().filter_map(|(peer, link)| Some((*peer, link.fault(self.election_timeout)?)));
        let doubtful = self.links.iter().filter(|(_, link)| link.is_doubtful(self.election_timeout));
        let views = self.links.iter().filter_map(|(peer, link)| Some((*peer, link.view.as_ref()?)));
        (!self.links.is_empty()).then(|| View {
            faults: faults.collect(),
            doubts: doubtful.map(|(peer, _)| *peer).collect(),
            is_at_fault: self.is_at_fault(),
            members: self.members,
            leads: self.placement.leads,
            peers_at_fault: views.filter(|(_, view)| view.is_at_fault).map(|(peer, view)| (peer, view.leads)).collect(),
        })
    }

    /// The worse of the two directions.
    fn fault(&self, peer: u64) -> Option<LinkFault> {
        let link = self.links.get(&peer)?;
        let incoming = link.view.as_ref().and_then(|view| view.faults.get(&self.own).copied());
        let lingers = self.blamed.contains_key(&peer) && !link.has_recovered(self.election_timeout);
        link.fault(self.election_timeout).max(incoming).or(lingers.then_some(LinkFault::Slow))
    }

    /// The nodes that vouch for a peer.
    fn witnesses(&self, peer: u64) -> impl Iterator<Item = u64> {
        let vouches = move |view: &View| view.members == self.members && !view.doubts.contains(&peer);
        let others = self.links.iter().filter(move |(witness, _)| **witness != peer);
        others.filter(move |(_, link)| link.view.as_ref().is_some_and(vouches)).map(|(witness, _)| *witness)
    }

    fn is_reached_by_another(&self, peer: u64) -> bool {
        let its_view = self.links.get(&peer).and_then(|link| link.view.as_ref());
        self.witnesses(peer).any(|witness| its_view.is_none_or(|view| !view.doubts.contains(&witness)))
    }

    /// How many links between other nodes are late without being faulty. Overload makes some links slow and leaves others prompt
    /// by chance, so in a large cluster a witness alone proves little.
    fn other_doubts(&self) -> usize {
        let unexplained = |view: &View| {
            view.doubts.iter().filter(|doubted| **doubted != self.own && !view.faults.contains_key(doubted)).count()
        };
        self.links.values().flat_map(|link| &link.view).map(unexplained).sum()
    }

    /// How many nodes other than this one report a fault on their link to the peer.
    fn other_complaints(&self, peer: u64) -> usize {
        self.links.values().flat_map(|link| &link.view).filter(|view| view.faults.contains_key(&peer)).count()
    }

    /// The verdict changes only after several rounds, because views arrive at different times.
    pub(crate) fn end_round(&mut self, now: Duration) {
        let mut blamed: BTreeMap<u64, LinkFault> =
            self.links.keys().filter_map(|peer| Some((*peer, self.fault(*peer)?))).collect();
        let is_busy = |peer: &u64| self.links.get(peer).is_some_and(|link| link.busy_rounds > 0);
        blamed.retain(|peer, fault| fault.is_broken() || !is_busy(peer) || self.blamed.contains_key(peer));
        let own_faults = blamed.len();
        // The fault itself can keep the views of the witnesses away.
        let is_undisputed = |peer: &u64| {
            let mut views = self.links.values().flat_map(|link| &link.view);
            self.blamed.contains_key(peer) && views.all(|view| view.doubts.iter().all(|doubted| *doubted == self.own))
        };
        let exceeds_chance = own_faults > self.other_doubts();
        blamed.retain(|peer, fault| {
            let stands_out = (fault.is_broken() || exceeds_chance) && self.is_reached_by_another(*peer);
            is_undisputed(peer) || stands_out && self.other_complaints(*peer) < own_faults
        });
        self.suspected_links = blamed.len();
        let agrees = blamed.is_empty() == self.blamed.is_empty();
        self.dissenting_rounds = if agrees { 0 } else { self.dissenting_rounds + 1 };
        if agrees || self.dissenting_rounds >= VERDICT_ROUNDS_MIN {
            if !agrees && blamed.is_empty() {
                self.exclusion.begin(now, Duration::from_millis(EXCLUSION_MS_MIN));
            }
            self.blamed = blamed;
            self.dissenting_rounds = 0;
        }
        let is_broken = |peer: &u64| self.fault(*peer).is_some_and(LinkFault::is_broken);
        let is_isolated = self.should_yield() && self.links.keys().all(is_broken);
        self.isolated_since = is_isolated.then(|| self.isolated_since.unwrap_or(now));
    }

    pub(crate) fn is_at_fault(&self) -> bool {
        !self.blamed.is_empty()
    }

    fn has_sound_peer(&self) -> bool {
        self.links.keys().any(|peer| self.is_sound(*peer))
    }

    /// Whether this node is at fault, and another one is not.
    pub(crate) fn should_yield(&self) -> bool {
        self.is_at_fault() && self.has_sound_peer()
    }

    /// Whether this node is blamed for most of its links, so that the fault is its own, and not that of one link. This does
    /// not wait for the verdict: a peer that restarts affects only one link.
    pub(crate) fn is_culprit(&self) -> bool {
        self.has_sound_peer() && 2 * self.blamed.len().max(self.suspected_links) > self.links.len()
    }

    /// Whether a shard without a replica on this node may be led from behind a broken link.
    pub(crate) fn misses_other_shard(&self) -> bool {
        self.placement.other_holders.iter().any(|peer| self.hides_leader(*peer))
    }

    /// Whether a peer that other nodes reach, but this one does not, may lead a shard.
    fn hides_leader(&self, peer: u64) -> bool {
        if !self.fault(peer).is_some_and(LinkFault::is_broken) || !self.is_reached_by_another(peer) {
            return false;
        }
        let views = self.links.values().flat_map(|link| &link.view);
        let leads = views.filter_map(|view| view.peers_at_fault.get(&peer).copied()).max();
        // A peer that is not at fault keeps its shards. If neither end is at fault, it has probably just restarted.
        self.has_sound_peer() && leads.unwrap_or_else(|| self.blamed.contains_key(&peer))
    }

    /// Whether other nodes should lead instead.
    pub(crate) fn is_unfit(&self, now: Duration) -> bool {
        (self.is_at_fault() || self.exclusion.lasts(now)) && self.has_sound_peer()
    }

    /// Whether a link is broken right now, and either of its ends is blamed. That excludes a peer that is merely down.
    pub(crate) fn is_broken(&self, peer: u64) -> bool {
        let is_peer_at_fault =
            self.links.get(&peer).and_then(|link| link.view.as_ref()).is_some_and(|view| view.is_at_fault);
        (is_peer_at_fault || self.blamed.contains_key(&peer)) && self.fault(peer).is_some_and(LinkFault::is_broken)
    }

    pub(crate) fn answers(&self, peer: u64) -> bool {
        self.links.get(&peer).is_none_or(|link| link.broken().is_none())
    }

    pub(crate) fn demoted_peers(&self) -> BTreeSet<u64> {
        let is_demoted = |link: &Link| link.view.as_ref().is_some_and(|view| view.is_at_fault && !view.leads);
        self.links.iter().filter(|(_, link)| is_demoted(link)).map(|(peer, _)| *peer).collect()
    }

    /// Whether a peer has lately said that it is not at fault.
    pub(crate) fn is_sound(&self, peer: u64) -> bool {
        self.links.get(&peer).and_then(|link| link.view.as_ref()).is_some_and(|view| !view.is_at_fault)
    }

    /// For how long this node has been at fault, with every link broken.
    pub(crate) fn isolated_for(&self, now: Duration) -> Duration {
        self.isolated_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// The peers that have failed this node's last probe, but not that of another node. This is known long before a verdict.
    pub(crate) fn missed_peers(&self) -> BTreeMap<u64, LinkFault> {
        let fault = |link: &Link| match link.outcomes.front()? {
            Outcome::Answered(_) => link.fault(self.election_timeout),
            Outcome::OnlySmall => Some(LinkFault::LosesLargePackets),
            Outcome::TimedOut | Outcome::Failed => Some(LinkFault::Unreachable),
        };
        let failed = self.links.iter().filter_map(|(peer, link)| Some((*peer, fault(link)?)));
        failed.filter(|(peer, _)| self.witnesses(*peer).next().is_some()).collect()
    }

    /// The faults that operators should know. A peer that loses large packets may be unable to report that itself.
    pub(crate) fn reported(&self) -> BTreeMap<u64, LinkFault> {
        let lossy = self.links.iter().filter(|(_, link)| link.broken() == Some(LinkFault::LosesLargePackets));
        lossy.map(|(peer, _)| (*peer, LinkFault::LosesLargePackets)).chain(self.blamed.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROMPT: Outcome = Outcome::Answered(Duration::from_millis(1));
    const LATE: Outcome = Outcome::Answered(Duration::from_millis(400));

    struct Cluster {
        nodes: Vec<LinkHealth>,
        now: Duration,
    }

    impl Cluster {
        fn new(size: u64) -> Self {
            let mut cluster = Self { nodes: (0..size).map(LinkHealth::new).collect(), now: Duration::ZERO };
            cluster.run(PROBES_KEPT_MAX, |_, _| PROMPT);
            cluster
        }

        /// Runs rounds of a second. Returns the nodes that were at fault after any of them.
        fn run(&mut self, rounds: usize, probe: impl Fn(usize, usize) -> Outcome) -> Vec<usize> {
            let all = 0..self.nodes.len();
            let mut at_fault = BTreeSet::new();
            for _ in 0..rounds {
                self.now += Duration::from_secs(1);
                for from in all.clone() {
                    let peers = all.clone().filter(|to| *to != from);
                    self.nodes[from]
                        .begin_round(&peers.clone().map(|to| to as u64).collect(), Duration::from_millis(150));
                    for to in peers {
                        let outcome = probe(from, to);
                        if matches!(outcome, Outcome::Answered(_) | Outcome::OnlySmall) {
                            self.tell(from, to);
                            self.tell(to, from);
                        }
                        self.nodes[from].record(to as u64, outcome);
                    }
                    self.nodes[from].end_round(self.now);
                }
                at_fault.extend(all.clone().filter(|node| self.nodes[*node].is_at_fault()));
            }
            Vec::from_iter(at_fault)
        }

        fn tell(&mut self, from: usize, to: usize) {
            if let Some(view) = self.nodes[from].view() {
                self.nodes[to].receive(from as u64, view);
            }
        }
    }

    #[test]
    fn a_link_that_a_transfer_fills_is_not_faulty() {
        let slow = |from, to| if from == 3 || to == 3 { LATE } else { PROMPT };
        let mut cluster = Cluster::new(4);
        for _ in 0..2 * PROBES_KEPT_MAX {
            cluster.nodes[3].note_transfer(3);
            assert_eq!(cluster.run(1, slow), [0; 0]);
        }
        assert_eq!(cluster.run(2 * PROBES_KEPT_MAX, |_, _| PROMPT), [0; 0], "after the transfer");
        assert_eq!(cluster.run(PROBES_KEPT_MAX, slow), [3], "without a transfer");
    }

    #[test]
    fn only_a_node_that_does_worse_than_a_third_one_is_at_fault() {
        type IsAffected = fn(usize, usize) -> bool;
        let cases: [(&str, IsAffected, Outcome, &[usize]); 9] = [
            ("large packets vanish", |from, to| from == 1 || to == 1, Outcome::OnlySmall, &[1]),
            ("a node is slow", |from, to| from == 1 || to == 1, LATE, &[1]),
            ("a node accepts no connections", |_, to| to == 1, Outcome::Failed, &[1]),
            ("a node opens no connections", |from, _| from == 1, Outcome::Failed, &[1]),
            ("a link is down", |from, to| from + to == 1, Outcome::TimedOut, &[0, 1]),
            ("one direction is blocked", |from, to| (from, to) == (0, 1), Outcome::Failed, &[0, 1]),
            ("a node is down", |from, to| from == 1 || to == 1, Outcome::TimedOut, &[]),
            ("a partition", |from, to| (from < 2) != (to < 2), Outcome::TimedOut, &[]),
            ("all nodes are slow", |_, _| true, LATE, &[]),
        ];
        for (name, is_affected, outcome, expected) in cases {
            for size in [3, 5] {
                let mut cluster = Cluster::new(size);
                let at_fault = cluster.run(7, |from, to| if is_affected(from, to) { outcome } else { PROMPT });
                assert_eq!(at_fault, expected, "{name}, with {size} nodes");
                cluster.run(PROBES_KEPT_MAX + 4, |_, _| PROMPT);
                assert_eq!(cluster.run(1, |_, _| PROMPT), [0; 0], "after {name}, with {size} nodes");
            }
        }
    }

    #[test]
    fn a_node_that_loses_packets_at_random_stays_at_fault() {
        let mut cluster = Cluster::new(3);
        let mut run = |rounds: usize, outcome: Outcome| {
            cluster.run(rounds, |from, to| if from == 1 || to == 1 { outcome } else { PROMPT });
            cluster.nodes[1].is_at_fault()
        };
        assert!(run(8, LATE));
        let lost = [(3, Outcome::OnlySmall), (5, PROMPT), (2, LATE), (9, PROMPT), (12, Outcome::TimedOut), (3, LATE)];
        for (rounds, outcome) in lost {
            assert!(run(rounds, outcome), "after {rounds} times {outcome:?}");
        }
        assert!(!run(PROBES_KEPT_MAX + 4, PROMPT));
    }

    #[test]
    fn random_delays_everywhere_demote_nobody_and_rare_ones_hide_no_slow_node() {
        let draws = std::cell::Cell::new(0_u64);
        let late_in = |percent: u64| {
            draws.set(draws.get() + 1);
            if xxh3_64(&draws.get().to_be_bytes()) % 100 < percent { LATE } else { PROMPT }
        };
        for percent in [2, 5, 15, 40, 90] {
            assert_eq!(Cluster::new(18).run(40, |_, _| late_in(percent)), [0; 0], "{percent}% are late");
        }
        let is_slow = |from: usize, to: usize| from == 1 || to == 1;
        assert_eq!(Cluster::new(18).run(9, |from, to| if is_slow(from, to) { LATE } else { late_in(2) }), [1]);
    }

    #[test]
    fn a_bad_path_between_sites_demotes_nobody() {
        for outcome in [LATE, Outcome::OnlySmall] {
            let mut cluster = Cluster::new(6);
            cluster.run(12, |from, to| if (from < 3) == (to < 3) { PROMPT } else { outcome });
            assert!(cluster.nodes.iter().all(|node| !node.is_unfit(cluster.now) && !node.is_culprit()), "{outcome:?}");
        }
    }

    #[test]
    fn a_node_that_reaches_only_its_neighbor_is_the_one_at_fault() {
        let is_blocked = |from: usize, to: usize| from.min(to) == 0 && from.max(to) > 1;
        assert_eq!(
            Cluster::new(5).run(12, |from, to| if is_blocked(from, to) { Outcome::TimedOut } else { PROMPT }),
            [0]
        );
    }

    #[test]
    fn a_broken_link_hides_a_leader_until_that_has_handed_over() {
        let is_cut = |from: usize, to: usize| if from + to == 1 { Outcome::TimedOut } else { PROMPT };
        let mut cluster = Cluster::new(5);
        cluster.nodes[1].set_placement(Placement { leads: true, ..Placement::default() });
        cluster.run(8, is_cut);
        assert!(cluster.nodes[0].hides_leader(1) && !cluster.nodes[1].hides_leader(0));
        cluster.nodes[1].set_placement(Placement::default());
        cluster.run(2, is_cut);
        assert!(!cluster.nodes[0].hides_leader(1));
    }

    #[test]
    fn a_node_vouches_only_for_peers_that_it_knows() {
        let mut cluster = Cluster::new(3);
        let outdated = &mut cluster.nodes[0];
        for _ in 0..PROBES_KEPT_MAX {
            outdated.begin_round(&[1, 2, 9].into(), Duration::from_millis(150));
            outdated.record(9, Outcome::Failed);
            for peer in [1, 2] {
                let view = outdated.links[&peer].view.clone().unwrap();
                outdated.receive(peer, view);
            }
            outdated.end_round(cluster.now);
        }
        assert!(!outdated.is_at_fault());
    }

    #[test]
    fn a_node_that_returns_from_an_outage_is_not_at_fault() {
        for rounds in 1..10 {
            let mut cluster = Cluster::new(3);
            cluster.run(rounds, |from, to| if from == 1 || to == 1 { Outcome::TimedOut } else { PROMPT });
            assert_eq!(cluster.run(20, |_, _| PROMPT), [0; 0], "after {rounds} rounds");
        }
    }

    #[test]
    fn a_fault_that_returns_excludes_a_node_for_longer() {
        let mut cluster = Cluster::new(3);
        let mut exclusion_s = |quiet_rounds: usize| {
            cluster.run(quiet_rounds, |_, _| PROMPT);
            cluster.run(10, |from, to| if from == 1 || to == 1 { Outcome::OnlySmall } else { PROMPT });
            while !cluster.run(1, |_, _| PROMPT).is_empty() {}
            (0..).find(|seconds| !cluster.nodes[1].is_unfit(cluster.now + Duration::from_secs(*seconds))).unwrap()
        };
        assert_eq!([0, 0, 0, 0, 0, 0, 700].map(&mut exclusion_s), [5, 10, 20, 40, 40, 40, 5]);
    }
}
