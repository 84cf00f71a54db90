//! Probes the links to all other nodes, and gives up leadership while `link_health.rs` blames this node.
//!
//! Heartbeats are small, and prove only that a leader reaches its followers. A probe is larger than any packet, and has a
//! connection of its own, so that neither a backlog of entries nor a lost probe is mistaken for the other.

use crate::encoding::{decode, decode_more, encode};
use crate::fitness::{Fitness, Symptoms};
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::incidents::Incident;
use crate::limits::{
    PROBE_BYTES, PROBE_INTERVAL_MS_MIN, PROBE_INTERVAL_PER_PEER_MS, PROBE_REPEATS_MAX, PROBE_SHIFT_MS_MAX,
    SNAPSHOTS_ARRIVING_MAX, TRANSFER_TIMEOUT_MS, UNREADY_DISK_STALL_MS,
};
use crate::link_health::{LinkFault, Outcome, Placement, View};
use crate::peer::Peer;
use crate::quorum::is_majority;
use crate::transport::{Kind, Lane, TransportError};
use bytes::Bytes;
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, GroupId, boxed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

/// The response is the receiver's view, and whether its disk has stalled.
#[derive(Serialize, Deserialize)]
struct Probe {
    from: u64,
    view: Option<View>,
    padding: Bytes,
}

static PADDING: [u8; PROBE_BYTES] = [0; PROBE_BYTES];

/// What a node tells the control plane about its disk and its links.
#[derive(Clone, Default, Debug)]
pub struct Progress {
    /// For how long the oldest unfinished operation has been waiting for the disk.
    pub disk_stalled_for: Duration,
    /// For how long no document has been able to reach the node, although the other nodes reach each other.
    pub isolated_for: Duration,
    /// By the Raft identity of the peer.
    pub link_faults: BTreeMap<u64, LinkFault>,
    /// The peers that another node reaches, but this one has just failed to.
    pub missed_peers: BTreeMap<u64, LinkFault>,
}

/// Runs until the groups are dropped.
#[boxed]
pub async fn watch_links(groups: Weak<Groups>, maps: watch::Receiver<Option<Arc<ClusterMap>>>) {
    let mut handing_over = JoinSet::new();
    for round in 0_u64.. {
        let Some(open) = groups.upgrade() else { return };
        let map = maps.borrow().clone().filter(|map| map.shards.is_formed());
        let nodes = map.iter().flat_map(|map| &map.nodes);
        let own = open.config().own.raft_id;
        let peers: Vec<Peer> = nodes.filter(|node| node.raft_id.0 != own).map(Peer::from).collect();
        let timing = open.tuning().timing;
        let interval_ms =
            PROBE_INTERVAL_MS_MIN.max(4 * timing.heartbeat_ms).max(peers.len() as u64 * PROBE_INTERVAL_PER_PEER_MS);
        // A fixed interval could always hit the same phase of a periodic stall.
        let end = Instant::now() + Duration::from_millis(interval_ms + round * 97 % PROBE_SHIFT_MS_MAX);
        let election_timeout = Duration::from_millis(timing.election_timeout_min_ms);
        open.links().begin_round(&peers.iter().map(|peer| peer.raft_id).collect(), election_timeout);
        let leads = open.all().iter().any(|group| group.id().as_shard().is_some() && group.leadership().is_some());
        let other_holders = map.as_deref().map(|map| other_holders(map, own)).unwrap_or_default();
        open.links().set_placement(Placement { leads, other_holders });
        open.receivers_of_replicas().into_iter().for_each(|receiver| open.links().note_transfer(receiver));
        drop(open);
        join_all(peers.iter().map(|peer| probe(&groups, peer, Duration::from_millis(interval_ms)))).await;
        sleep_until(end).await;

        let Some(open) = groups.upgrade() else { return };
        while handing_over.try_join_next().is_some() {}
        if open.judge_links(&peers) && handing_over.is_empty() && !planted::on(Bug::LeadByHeartbeats) {
            for group in open.all().into_iter().filter(|group| group.leadership().is_some()) {
                let must_abdicate = open.is_stuck(&group);
                handing_over.spawn(async move {
                    if must_abdicate {
                        return group.abdicate().await;
                    }
                    Groups::step_down_from(&[group], Duration::from_millis(TRANSFER_TIMEOUT_MS)).await;
                });
            }
        }
    }
}

/// The nodes with a replica of a shard that the node `own` does not have.
fn other_holders(map: &ClusterMap, own: u64) -> BTreeSet<u64> {
    let replicas = map.shards.shards.iter().map(|shard| shard.replicas.iter().map(|replica| replica.raft_id.0));
    replicas.filter(|holders| holders.clone().all(|holder| holder != own)).flatten().collect()
}

/// Holds no group while it waits, so that a process that stops can close its groups at once.
async fn probe(groups: &Weak<Groups>, peer: &Peer, limit: Duration) {
    let sent = Instant::now();
    let mut large = pin!(exchange(groups, peer, Lane::Probe, &PADDING));
    let outcome = match timeout(limit / 2, &mut large).await {
        Ok(true) => Outcome::Answered(slowest_round_trip(groups, peer, sent, limit).await),
        Ok(false) => Outcome::Failed,
        Err(_) => {
            let large = timeout(limit / 2, async { large.await.then(|| sent.elapsed()) });
            match tokio::join!(large, timeout(limit / 2, exchange(groups, peer, Lane::Urgent, &[]))) {
                (Ok(Some(round_trip)), _) => Outcome::Answered(round_trip),
                (_, Ok(true)) => Outcome::OnlySmall,
                _ => Outcome::TimedOut,
            }
        }
    };
    // A slow name server says nothing about the link.
    if let Some(groups) = groups.upgrade().filter(|groups| !groups.transport().is_resolving(peer)) {
        groups.links().record(peer.raft_id, outcome);
    }
}

/// Follows an answered probe with small ones if the link is under suspicion, because one packet rarely meets random loss.
async fn slowest_round_trip(groups: &Weak<Groups>, peer: &Peer, sent: Instant, limit: Duration) -> Duration {
    let mut slowest = sent.elapsed();
    let Some(prompt) = groups.upgrade().and_then(|groups| groups.links().suspicion(peer.raft_id)) else {
        return slowest;
    };
    for _ in 0..PROBE_REPEATS_MAX {
        if slowest > prompt || sent.elapsed() > limit / 4 {
            break;
        }
        let repeated = Instant::now();
        drop(timeout(limit / 2, exchange(groups, peer, Lane::Probe, &[])).await);
        slowest = slowest.max(repeated.elapsed());
    }
    slowest
}

/// Returns whether the peer has responded.
async fn exchange(groups: &Weak<Groups>, peer: &Peer, lane: Lane, padding: &'static [u8]) -> bool {
    let Some(open) = groups.upgrade() else { return false };
    let view = open.links().view();
    let body = encode(&Probe { from: open.config().own.raft_id, view, padding: Bytes::from_static(padding) });
    let transport = open.transport();
    drop(open);
    match transport.call(peer, lane, GroupId::CONTROL, Kind::Probe, body).await {
        Ok(body) => {
            // The previous release sends only its view.
            let response = decode_more::<Option<View>, bool>("probe response", &body);
            if let (Ok((view, is_stalled)), Some(groups)) = (response, groups.upgrade()) {
                groups.disk().set_peer_stalled(peer.raft_id, is_stalled.unwrap_or(false));
                if let Some(view) = view {
                    groups.links().receive(peer.raft_id, view);
                }
            }
            true
        }
        Err(TransportError::Refused { .. } | TransportError::Unreachable { .. }) => false,
    }
}

impl Groups {
    pub(crate) fn receive_probe(&self, body: &[u8]) -> Result<Bytes, String> {
        let probe: Probe = decode("probe", body).map_err(|error| error.to_string())?;
        let mut links = self.links();
        if let Some(view) = probe.view {
            links.receive(probe.from, view);
        }
        Ok(encode(&(links.view(), self.disk().is_stalled())))
    }

    /// The nodes to which a replica of one of this node's shards is being copied, which may include this node.
    fn receivers_of_replicas(&self) -> BTreeSet<u64> {
        let own = self.config().own.raft_id;
        let receives_snapshot = self.incoming_snapshots.available_permits() < SNAPSHOTS_ARRIVING_MAX;
        let mut receivers = BTreeSet::from_iter(receives_snapshot.then_some(own));
        for group in self.all().iter().filter(|group| group.id().as_shard().is_some()) {
            let members = group.server_metrics().borrow_watched().membership_config.clone();
            let voters: BTreeSet<u64> = members.voter_ids().collect();
            // A replica that replays the log does not yet know that it is a member.
            let known = members.nodes().map(|(id, _)| *id).chain([own]);
            receivers.extend(known.filter(|id| !voters.is_empty() && !voters.contains(id)));
        }
        receivers
    }

    /// Ends a round, and returns whether this node should give up its leaderships.
    fn judge_links(&self, peers: &[Peer]) -> bool {
        let now = self.runtime_clock().now();
        let mut links = self.links();
        let was_at_fault = links.is_at_fault();
        links.end_round(now);
        let is_at_fault = links.is_at_fault();
        let should_yield = links.should_yield();
        let faults = links.reported();
        drop(links);
        if is_at_fault && !was_at_fault {
            let faulty = peers.iter().filter(|peer| faults.contains_key(&peer.raft_id));
            let names = faulty.map(|peer| peer.name.as_str()).collect::<Vec<_>>().join(", ");
            tracing::warn!("the network to {names} is faulty, but not for all other nodes");
        } else if was_at_fault && !is_at_fault {
            tracing::info!("the network to the other nodes has recovered");
        }
        should_yield
    }

    /// Whether no entry of this leader can reach a majority, while the other voters could form one without it.
    fn is_stuck(&self, group: &RaftGroup) -> bool {
        let own = self.config().own.raft_id;
        let voters = group.server_metrics().borrow_watched().membership_config.get_joint_config().clone();
        let links = self.links();
        !is_majority(&voters, |id| !links.is_broken(*id))
            && is_majority(&voters, |id| *id != own && links.is_sound(*id))
    }

    pub(crate) fn symptoms(&self) -> Symptoms {
        let now = self.runtime_clock().now();
        let was_network_faulty = self.links().is_unfit(now) && !planted::on(Bug::FailBackBehindBrokenLink);
        let is_network_faulty = was_network_faulty && self.links().is_at_fault();
        Symptoms {
            disk_blocked_for: self.engine().blocked_for(),
            was_disk_slow: self.disk().was_slow(),
            is_disk_full: self.disk().is_full(),
            is_network_faulty,
            was_network_faulty,
        }
    }

    /// Tells operators why a node that works again does not get its leaderships back yet.
    #[must_use]
    pub fn exclusion_notice(&self) -> Option<Incident> {
        let symptoms = self.symptoms();
        let cause = if symptoms.was_disk_slow { "its disk stalled" } else { "its network was faulty" };
        (symptoms.fitness() == Fitness::Recovered).then(|| Incident {
            what: format!("takes over leadership only if no other node can, because {cause} recently"),
            next: "wait; this ends within minutes unless the fault returns".to_owned(),
        })
    }

    /// Whether documents cannot travel between this node and a peer that is running.
    #[must_use]
    pub fn is_link_broken(&self, peer: u64) -> bool {
        self.links().is_broken(peer)
    }

    /// Whether a peer has answered one of the last probes. So has this node itself.
    #[must_use]
    pub fn answers_probes(&self, peer: u64) -> bool {
        self.links().answers(peer)
    }

    /// Those of the peers that would keep a request waiting: they ignore probes, their disks have stalled, or they blame their
    /// own links and have handed over all their shards.
    #[must_use]
    pub fn peers_to_avoid(&self, peers: impl Iterator<Item = u64>) -> BTreeSet<u64> {
        let links = self.links();
        let mut avoided = links.demoted_peers();
        avoided.extend(peers.filter(|peer| !links.answers(*peer) || self.disk().is_peer_stalled(*peer)));
        avoided
    }

    /// Why clients should use another node, although this one has a quorum in some of its groups.
    #[must_use]
    pub fn reason_not_to_serve(&self) -> Option<&'static str> {
        if self.engine().blocked_for() >= Duration::from_millis(UNREADY_DISK_STALL_MS) {
            return Some("the disk is not responding");
        }
        if self.links().is_culprit() {
            return Some("the network to most other nodes is slow or broken");
        }
        let is_out_of_reach = |group: &RaftGroup| {
            group.id() != GroupId::CONTROL
                && (group.is_cut_off() || group.leader().is_some_and(|leader| self.is_link_broken(leader.raft_id)))
        };
        let should_yield = self.links().should_yield();
        let misses_own_shard = should_yield && self.all().iter().any(is_out_of_reach);
        (misses_own_shard || self.links().misses_other_shard())
            .then_some("the network to the leaders of some shards is broken")
    }

    #[must_use]
    pub fn progress(&self) -> Progress {
        let now = self.runtime_clock().now();
        let disk_stalled_for = self.engine().blocked_for();
        let links = self.links();
        Progress {
            disk_stalled_for,
            isolated_for: links.isolated_for(now),
            link_faults: links.reported(),
            missed_peers: links.missed_peers(),
        }
    }
}
