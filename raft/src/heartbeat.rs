//! Sends one heartbeat to each other node, for all groups that this node leads, from a thread that does nothing else.
//!
//! ```text
//!  node 1 ─► "I lead group 3 in term 2, and group 7 in term 5" ─► node 2 notes it in the groups that follow node 1
//!         ◄─ "group 7 does not follow you" ◄─────────────────────┘
//!         └► an empty append in group 7, by which openraft finds out why
//! ```
//!
//! One heartbeat per group and follower would cost a busy machine more than its share of the cores, and late heartbeats
//! cause elections. The same thread checks in each tick whether leaders are silent: `election.rs`.

use crate::disk_health::DiskState;
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::last_contact::Leadership;
use crate::leadership_transfer::{end_failed_transfer, step_down};
use crate::limits::{HEARTBEAT_ANSWER_MS_MAX, RUNTIME_STALL_MS_MAX};
use crate::meter::count;
use crate::peer::Peer;
use crate::priority::raise_priority;
use crate::transport::{Kind, Lane, Transport, TransportError};
use crate::type_config::{decode, decode_more, encode};
use bytes::Bytes;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use phoenixmldb_types::{GroupId, boxed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::{Builder, RuntimeFlavor};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The answer lists the groups that do not follow.
#[derive(Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub(crate) leader: u64,
    /// The groups that the sender leads and the receiver has a copy of, each with its term.
    pub(crate) led: Vec<(u32, u64)>,
}

/// The second part of the answer to a heartbeat. Earlier releases neither send nor read it.
#[derive(Serialize, Deserialize)]
struct DiskReport {
    is_full: bool,
    is_exhausted: bool,
}

impl DiskReport {
    fn state(&self) -> Option<DiskState> {
        if self.is_exhausted { Some(DiskState::Exhausted) } else { self.is_full.then_some(DiskState::Full) }
    }
}

/// Reads the answer to a heartbeat.
pub(crate) fn groups_not_following(answer: &[u8]) -> std::io::Result<Vec<u32>> {
    decode("heartbeat response", answer)
}

/// Whether a leader sends heartbeats although no majority has answered for `quorum_age_ms`. Heartbeats keep followers
/// from electing another leader, so it pauses for the time of an election, and then tries again.
fn may_send(quorum_age_ms: u64, limit_ms: u64) -> bool {
    quorum_age_ms < limit_ms || (quorum_age_ms - limit_ms) / limit_ms % 2 == 1
}

/// Starts the thread. It ends when the groups are dropped. A simulation has one thread for everything, and gets a task
/// instead.
pub(crate) fn start(groups: &Arc<Groups>) {
    let (shared, groups) = (groups.config().runtime.clone(), Arc::downgrade(groups));
    if shared.runtime_flavor() == RuntimeFlavor::CurrentThread {
        shared.spawn(run(groups));
        return;
    }
    let own = Builder::new_current_thread().enable_all().build().and_then(|own| {
        let groups = groups.clone();
        std::thread::Builder::new().name("heartbeat".to_owned()).spawn(move || {
            raise_priority();
            own.block_on(run(groups));
        })
    });
    if let Err(error) = own {
        tracing::warn!(%error, "heartbeats share a thread with other work");
        shared.spawn(run(groups));
    }
}

async fn run(groups: Weak<Groups>) {
    let (mut due, mut handing_over) = (Instant::now(), None::<JoinHandle<()>>);
    loop {
        let Some(tick_ms) = groups.upgrade().map(|groups| groups.tuning().timing.tick_ms()) else { return };
        tokio::time::sleep(Duration::from_millis(tick_ms)).await;
        let Some(groups) = groups.upgrade() else { return };
        let open = groups.all();
        open.iter().for_each(|group| groups.check_leader(group));
        for group in open.iter().filter(|group| group.has_transfer_failed()) {
            tokio::spawn(end_failed_transfer(group.clone()));
        }
        let is_stalled = groups.disk().is_stalled(groups.engine().writing_for());
        if (is_stalled || groups.disk().is_full()) && handing_over.as_ref().is_none_or(JoinHandle::is_finished) {
            handing_over = Some(tokio::spawn(step_down(open.clone())));
        }
        if Instant::now() >= due {
            due =
                Instant::now() + Duration::from_millis(groups.tuning().timing.heartbeat_ms.saturating_sub(tick_ms / 2));
            groups.send_heartbeats(&open);
            open.iter().for_each(|group| group.log().save_commit_index());
        }
    }
}

impl RaftGroup {
    /// The term in which this replica leads, and the members that get a heartbeat now.
    fn heartbeat_targets(&self) -> Option<(u64, Vec<Peer>)> {
        let metrics = self.raft().server_metrics();
        let metrics = metrics.borrow_watched();
        let (own, term, members) = (self.own().raft_id, metrics.vote.leader_id.term, &metrics.membership_config);
        let is_removed =
            || members.nodes().all(|(id, _)| *id != own) && metrics.committed_membership_config == *members;
        if metrics.state != ServerState::Leader || self.has_ended() || self.is_transferring(term) || is_removed() {
            return None;
        }
        let quorum_age_ms = self.contact().quorum_age_ms(own, members.get_joint_config()).unwrap_or_default();
        let others = members.nodes().filter(|(id, _)| **id != own);
        may_send(quorum_age_ms, 2 * self.timing().election_timeout_max_ms)
            .then(|| (term, others.map(|(id, peer)| Peer { raft_id: *id, ..peer.clone() }).collect()))
    }
}

impl Groups {
    fn send_heartbeats(self: &Arc<Self>, open: &[RaftGroup]) {
        // A stalled Raft runtime applies and replicates nothing, so others should take over its groups.
        if self.runtime_clock().stalled_for() > Duration::from_millis(RUNTIME_STALL_MS_MAX) {
            return;
        }
        let mut heartbeats: BTreeMap<u64, (Peer, Vec<(u32, u64)>)> = BTreeMap::new();
        for group in open {
            let Some((term, followers)) = group.heartbeat_targets() else { continue };
            for peer in followers {
                count(&group.meter().heartbeats_to(peer.raft_id));
                heartbeats.entry(peer.raft_id).or_insert_with(|| (peer, Vec::new())).1.push((group.id().0, term));
            }
        }
        for (peer, led) in heartbeats.into_values() {
            let heartbeat = Heartbeat { leader: self.config().own.raft_id, led };
            tokio::spawn(send_heartbeat(
                Arc::downgrade(self),
                self.transport(),
                peer,
                heartbeat,
                self.runtime_clock().now(),
            ));
        }
    }

    /// Notes a heartbeat in the groups that follow its sender, and answers with the others. The error says why it
    /// cannot be read.
    pub(crate) fn receive_heartbeat(&self, body: &[u8]) -> Result<Bytes, String> {
        let Heartbeat { leader, led } = decode("heartbeat", body).map_err(|error| error.to_string())?;
        let follows = |(id, term): &(u32, u64)| {
            self.get(GroupId(*id)).is_some_and(|group| {
                // Who has voted in a later term must not confirm this one. Its leader may already have been replaced.
                let may_confirm = group.log().vote().leader_id.term <= *term;
                may_confirm && group.contact().heartbeat_from(Leadership { term: *term, leader })
            })
        };
        let not_following: Vec<u32> = led.iter().filter(|led| !follows(led)).map(|(id, _)| *id).collect();
        let disk = DiskReport { is_full: self.disk().is_full(), is_exhausted: self.disk().takes_nothing() };
        Ok(encode(&(not_following, disk)))
    }

    /// Whether a node responds within `limit`. The request is a heartbeat for no groups. It has no effect, does not share a
    /// connection with log entries or client requests, and is answered by the Raft runtime, so a busy node responds too.
    #[boxed]
    pub async fn ping(&self, peer: &Peer, limit: Duration) -> bool {
        let body = encode(&Heartbeat { leader: self.config().own.raft_id, led: Vec::new() });
        let transport = self.transport();
        let answer = transport.call(peer, Lane::Urgent, GroupId::CLOCK, Kind::Heartbeat, body);
        matches!(tokio::time::timeout(limit, answer).await, Ok(Ok(_) | Err(TransportError::Refused { .. })))
    }
}

/// Sends a heartbeat and notes who follows. Holds no group while it waits, so that a process that stops can close its
/// groups at once.
async fn send_heartbeat(
    groups: Weak<Groups>,
    transport: Arc<dyn Transport>,
    peer: Peer,
    heartbeat: Heartbeat,
    sent: Duration,
) {
    let Some(first) = heartbeat.led.first().map(|(id, _)| GroupId(*id)) else { return };
    let answer = transport.call(&peer, Lane::Heartbeat, first, Kind::Heartbeat, encode(&heartbeat));
    let answer = tokio::time::timeout(Duration::from_millis(HEARTBEAT_ANSWER_MS_MAX), answer).await;
    let (not_following, disk) = match answer {
        Ok(Ok(body)) => match decode_more::<Vec<u32>, DiskReport>("heartbeat response", &body) {
            Ok(decoded) => decoded,
            Err(_) => return,
        },
        // The node runs an older release, which knows only openraft's heartbeats.
        Ok(Err(TransportError::Refused { .. })) => (heartbeat.led.iter().map(|(id, _)| *id).collect(), None),
        // The next heartbeat follows soon.
        Ok(Err(TransportError::Unreachable { .. })) | Err(_) => return,
    };
    for (id, _) in &heartbeat.led {
        let Some(group) = groups.upgrade().and_then(|groups| groups.get(GroupId(*id))) else { continue };
        if let Some(disk) = &disk {
            group.contact().disk_reported(peer.raft_id, disk.state());
        }
        if !not_following.contains(id) {
            group.contact().answered(peer.raft_id, sent);
            continue;
        }
        let raft = group.raft().clone();
        drop(group);
        // An error means that the group has ended, and `supervisor.rs` notices that.
        drop(raft.trigger().heartbeat().await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unanswered_leader_pauses_its_heartbeats_for_an_election() {
        let spoken: Vec<bool> = [0, 599, 600, 1_199, 1_200, 1_799, 1_800].map(|age_ms| may_send(age_ms, 600)).into();
        assert_eq!(spoken, [true, true, false, false, true, true, false]);
    }
}
