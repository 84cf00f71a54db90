//! Sends one heartbeat to each other node, for all groups that this node leads, from a thread that does nothing else.
//!
//! ```text
//!  node 1 ─► "I lead group 3 in term 2, and group 7 in term 5" ─► node 2 notes it in the groups that follow node 1
//!         ◄─ "group 7 does not follow you" ◄─────────────────────┘
//!         └► an empty append in group 7, by which openraft finds out why
//! ```
//!
//! One heartbeat per group and follower would cost a busy machine more than its share of the cores, and late heartbeats
//! cause elections. The same thread checks whether leaders are silent: `election.rs`.
//!
//! A heartbeat also carries watermarks, and is answered with the promises of `lease.rs`.
//! One that would say the same as the last is replaced by its digest: `repetitions.rs`.
//! A node that leads nothing pings its leaders with empty heartbeats: `reachability.rs`.

use crate::disk_health::DiskState;
use crate::encoding::{decode, decode_more, encode};
use crate::group::RaftGroup;
use crate::groups::Groups;
use crate::last_contact::Leadership;
use crate::leadership_transfer::{end_failed_transfer, step_down};
use crate::lease::Promise;
use crate::limits::{HEARTBEAT_ANSWER_MS_MAX, RUNTIME_STALL_MS_MAX};
use crate::meter::count;
use crate::peer::Peer;
use crate::priority::raise_priority;
use crate::quorum::is_majority;
use crate::renewal::Renewals;
use crate::repetitions::{Confirmed, Repetition};
use crate::timing::Timing;
use crate::transport::{Kind, Lane, Transport, TransportError};
use crate::watermark::Watermark;
use bytes::Bytes;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{GroupId, boxed};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::{Builder, RuntimeFlavor};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The answer lists the groups that do not follow.
#[derive(Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    pub(crate) leader: u64,
    /// The groups that the sender leads and the receiver has a replica of, each with its term.
    pub(crate) led: Vec<(u32, u64)>,
}

/// The second part of the answer to a heartbeat.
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

/// The second part of a [`Kind::LeaseHeartbeat`].
#[derive(Default, Serialize, Deserialize)]
struct Announcements(Vec<(u32, Watermark)>);

/// The answer to a [`Kind::LeaseHeartbeat`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Answer {
    not_following: BTreeSet<u32>,
    disk: DiskReport,
    /// The groups that follow without a promise; `None` if the node gives no promises at all.
    not_promised: Option<BTreeSet<u32>>,
    /// Always true. The previous release reads it as "this node pings its leaders and accepts repetitions".
    pings: bool,
    promise: Promise,
}

impl Answer {
    pub(crate) fn decode(body: &[u8]) -> std::io::Result<Self> {
        let answer: Self = decode("heartbeat response", body)?;
        let not_promised = answer.not_promised.or_else(|| planted::on(Bug::LeaseFromOldAnswer).then(BTreeSet::new));
        Ok(Self { not_promised, ..answer })
    }

    /// Records the answer of `member` in a group that was led in `term`. Returns whether the member follows.
    pub(crate) fn record(
        &self,
        group: &RaftGroup,
        term: u64,
        member: u64,
        sent: Sent,
        renewals: Option<&Renewals>,
    ) -> bool {
        let id = group.id().0;
        group.contact().disk_reported(member, self.disk.state());
        if self.not_following.contains(&id) {
            return false;
        }
        group.contact().answered(member, sent.runtime_time, renewals.map(|renewals| &renewals.contact));
        if self.not_promised.as_ref().is_some_and(|groups| !groups.contains(&id)) {
            group.lease().receive(
                term,
                member,
                self.promise.lease_end(sent.lease_time),
                renewals.map(|renewals| &renewals.lease),
            );
        }
        true
    }

    fn allows_repetition(&self) -> bool {
        self.not_following.is_empty()
            && self.not_promised.as_ref().is_none_or(BTreeSet::is_empty)
            && self.disk.state().is_none()
    }
}

/// When a heartbeat was sent, by both clocks.
#[derive(Clone, Copy)]
pub(crate) struct Sent {
    pub(crate) runtime_time: Duration,
    pub(crate) lease_time: Duration,
}

/// A heartbeat that is being put together for one peer.
struct Outgoing {
    peer: Peer,
    heartbeat: Heartbeat,
    announcements: Announcements,
    /// The metrics of its groups.
    counters: Vec<Arc<AtomicU64>>,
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

/// Wakes for each heartbeat, and in between only while a leader is overdue.
async fn run(groups: Weak<Groups>) {
    let mut heartbeats_due = Instant::now();
    let mut checks_due = Duration::ZERO;
    let mut handing_over = None::<JoinHandle<()>>;
    let mut pause = Duration::ZERO;
    loop {
        tokio::time::sleep(pause).await;
        let Some(groups) = groups.upgrade() else { return };
        let timing = groups.tuning().timing;
        let now = groups.runtime_clock().now();
        let period = Duration::from_millis(timing.heartbeat_ms);
        if Instant::now() >= heartbeats_due {
            heartbeats_due = groups.ticker().next(timing.heartbeat_ms);
            groups.send_heartbeats(timing);
        }
        // Checking early, together with a heartbeat, saves a wakeup.
        if now + period > checks_due || groups.take_new_groups() {
            checks_due = groups.check_leaders(now, timing);
        }
        let is_stalled = groups.disk().observe(groups.engine().blocked_for());
        if handing_over.as_ref().is_none_or(JoinHandle::is_finished) {
            let unfit =
                if is_stalled || groups.disk().is_full() { groups.all() } else { groups.uncallable(now, timing) };
            handing_over = (!unfit.is_empty()).then(|| tokio::spawn(step_down(unfit, is_stalled)));
        }
        let until_check = checks_due.saturating_sub(now).max(Duration::from_millis(timing.tick_ms()));
        pause = until_check.min(heartbeats_due.saturating_duration_since(Instant::now())).max(Duration::from_millis(1));
    }
}

impl RaftGroup {
    /// Adds this group to the heartbeats for its members, if this replica leads.
    fn add_to(&self, heartbeats: &mut BTreeMap<u64, Outgoing>, now: Duration, timing: Timing) {
        let metrics = self.server_metrics().borrow_watched();
        let (own, term, members) = (self.own().raft_id, metrics.vote.leader_id.term, &metrics.membership_config);
        let is_removed =
            || members.nodes().all(|(id, _)| *id != own) && metrics.committed_membership_config == *members;
        if metrics.state != ServerState::Leader || self.has_ended() || self.is_transferring(term) || is_removed() {
            return;
        }
        let quorum_age_ms = self.contact().quorum_age_at(now, own, members.get_joint_config()).unwrap_or_default();
        if !may_send(quorum_age_ms, 2 * timing.election_timeout_max_ms) {
            return;
        }
        let announcement = self.take_announcement().map(|watermark| (self.id().0, watermark));
        for (id, peer) in members.nodes().filter(|(id, _)| **id != own) {
            let outgoing = heartbeats.entry(*id).or_insert_with(|| Outgoing {
                peer: Peer { raft_id: *id, ..peer.clone() },
                heartbeat: Heartbeat { leader: own, led: Vec::new() },
                announcements: Announcements::default(),
                counters: Vec::new(),
            });
            outgoing.counters.push(self.meter().heartbeats_to(*id));
            outgoing.heartbeat.led.push((self.id().0, term));
            outgoing.announcements.0.extend(announcement);
        }
    }

    /// Whether this replica has voted in no term after `term`. Otherwise that term's leader may already have been replaced.
    fn may_confirm(&self, term: u64) -> bool {
        self.log().vote().leader_id.term <= term
    }

    /// Gives a promise to the leader of `term`, and returns whether the leader may count it. That requires a stored vote
    /// of its term: a later one may have elected a successor, and without one a restart could forget the promise.
    fn promise(&self, until: Duration, term: u64, renewals: Option<&Renewals>) -> bool {
        self.lease().promise(until, term, renewals.map(|renewals| &renewals.lease))
            && self.log().vote().leader_id.term == term
    }
}

impl Groups {
    /// Starts the elections that are due, and returns the time until which none can become due.
    fn check_leaders(self: &Arc<Self>, now: Duration, timing: Timing) -> Duration {
        let mut due = now + Duration::from_millis(timing.election_timeout_min_ms);
        self.with_open(|open| {
            for group in open.values() {
                due = due.min(self.check_leader(group, now, timing));
                group.log().save_commit_index();
                for member in group.contact().take_lost_logs() {
                    tokio::spawn(group.clone().readmit(member));
                }
                if group.contact().take_due_notice() {
                    let raft = group.raft().clone();
                    // An error means that the group has ended, and `supervisor.rs` notices that.
                    tokio::spawn(async move { drop(raft.trigger().heartbeat().await) });
                }
                if group.has_transfer_failed(now) {
                    tokio::spawn(end_failed_transfer(group.clone()));
                }
            }
        });
        due
    }

    fn send_heartbeats(self: &Arc<Self>, timing: Timing) {
        // A stalled Raft runtime applies and replicates nothing, so others should take over its groups.
        if self.runtime_clock().stalled_for() > Duration::from_millis(RUNTIME_STALL_MS_MAX) {
            return;
        }
        let sent = Sent { runtime_time: self.runtime_clock().now(), lease_time: self.lease_policy().now() };
        let silence_max = Duration::from_millis(timing.election_timeout_min_ms);
        let has_changes = self.leader_changes().take();
        match self.sent_heartbeats().all_repeatable(sent.runtime_time, silence_max).filter(|_| !has_changes) {
            Some(all) => all.into_iter().for_each(|confirmed| self.repeat_heartbeat(confirmed, sent)),
            None => self.compose_heartbeats(timing, sent),
        }
        for leader in self.reachability().pings_due(sent.runtime_time, timing) {
            self.reachability().sent_to(leader, sent.runtime_time);
            self.ping_leader(leader);
        }
    }

    /// Sends each peer a heartbeat for the groups as they are now.
    fn compose_heartbeats(self: &Arc<Self>, timing: Timing, sent: Sent) {
        let mut heartbeats = BTreeMap::new();
        self.with_open(|open| open.values().for_each(|group| group.add_to(&mut heartbeats, sent.runtime_time, timing)));
        self.sent_heartbeats().retain(|peer| heartbeats.contains_key(&peer));
        for (peer, outgoing) in heartbeats {
            let plain = outgoing.announcements.0.is_empty().then(|| encode(&outgoing.heartbeat));
            if let Some(confirmed) = self.sent_heartbeats().repeatable(peer, plain.as_deref(), sent.runtime_time) {
                self.repeat_heartbeat(confirmed, sent);
                continue;
            }
            outgoing.counters.iter().for_each(|counter| count(counter));
            self.reachability().sent_to(peer, sent.runtime_time);
            tokio::spawn(send_heartbeat(Arc::downgrade(self), self.transport(), outgoing, sent));
        }
    }

    fn repeat_heartbeat(self: &Arc<Self>, confirmed: Arc<Confirmed>, sent: Sent) {
        confirmed.counters.iter().for_each(|counter| count(counter));
        self.reachability().sent_to(confirmed.peer.raft_id, sent.runtime_time);
        tokio::spawn(send_repetition(Arc::downgrade(self), self.transport(), confirmed, sent));
    }

    /// Shows a leader that this node can call it. The answer does not matter.
    fn ping_leader(&self, leader: u64) {
        let Some(peer) = self.with_open(|open| open.values().find_map(|group| group.member(leader))) else { return };
        tokio::spawn(self.ping_on(Lane::Heartbeat, peer, Duration::from_millis(HEARTBEAT_ANSWER_MS_MAX)));
    }

    /// The groups that are led here although a majority of their voters cannot call this node.
    fn uncallable(&self, now: Duration, timing: Timing) -> Vec<RaftGroup> {
        let unable = self.reachability().unable_to_call(now, timing);
        if unable.is_empty() {
            return Vec::new();
        }
        let mut groups = self.all();
        groups.retain(|group| {
            let metrics = group.server_metrics().borrow_watched();
            let is_callable = is_majority(metrics.membership_config.get_joint_config(), |id| !unable.contains(id));
            metrics.state == ServerState::Leader && !is_callable
        });
        if !groups.is_empty() {
            tracing::warn!(
                groups = groups.len(),
                "the other voters cannot connect to this node's Raft port: transferring leadership; check the firewall \
                 and --advertise"
            );
        }
        groups
    }

    /// Notes a heartbeat in the groups that follow its sender, and answers with the others. The error says why it
    /// cannot be read.
    pub(crate) fn receive_heartbeat(&self, kind: Kind, body: &[u8]) -> Result<Bytes, String> {
        let decoded = decode_more::<Heartbeat, Announcements>("heartbeat", body).map_err(|error| error.to_string())?;
        let (heartbeat, announcements) = decoded;
        let Heartbeat { leader, ref led } = heartbeat;
        self.fence().admit(leader)?;
        // Only the regular heartbeats of a leader have this part. Others ask about a single group.
        let renewals = announcements.is_some().then(Renewals::default);
        let promise =
            self.lease_policy().promise(self.tuning().timing, self.engine()).filter(|_| kind == Kind::LeaseHeartbeat);
        let now = self.runtime_clock().now();
        self.reachability().called_by(leader, !led.is_empty(), now);
        let lease_time = self.lease_policy().now();
        let mut not_following = BTreeSet::new();
        let mut not_promised = BTreeSet::new();
        self.with_open(|open| {
            let contact_renewal = renewals.as_ref().map(|renewals| &renewals.contact);
            for &(id, term) in led {
                let follows = |group: &&RaftGroup| {
                    group.may_confirm(term)
                        && group.contact().heartbeat_from(Leadership { term, leader }, now, contact_renewal)
                };
                match open.get(&GroupId(id)).filter(follows) {
                    None => drop(not_following.insert(id)),
                    Some(group)
                        if promise
                            .is_none_or(|promise| group.promise(promise.end(lease_time), term, renewals.as_ref())) => {}
                    Some(_) => drop(not_promised.insert(id)),
                }
            }
            for (id, watermark) in announcements.unwrap_or_default().0 {
                if let Some(group) = open.get(&GroupId(id)).filter(|_| !not_following.contains(&id)) {
                    group.offer_watermark(watermark, now);
                }
            }
        });
        if let Some(renewals) = renewals.filter(|_| not_following.is_empty() && not_promised.is_empty()) {
            self.received_heartbeats().accept(leader, &encode(&heartbeat), promise, renewals);
        }
        let disk = DiskReport { is_full: self.disk().is_full(), is_exhausted: self.disk().takes_nothing() };
        Ok(match kind {
            Kind::LeaseHeartbeat => {
                let (not_promised, promise) = (promise.map(|_| not_promised), promise.unwrap_or(Promise::SHORTEST));
                encode(&Answer { not_following, disk, not_promised, pings: true, promise })
            }
            _ => encode(&(not_following, disk)),
        })
    }

    /// Answers whether a repeated heartbeat counts for all of its groups. The error says why it cannot be read.
    pub(crate) fn receive_repetition(&self, body: &[u8]) -> Result<Bytes, String> {
        let repetition: Repetition = decode("repeated heartbeat", body).map_err(|error| error.to_string())?;
        self.fence().admit(repetition.leader)?;
        let now = self.runtime_clock().now();
        self.reachability().called_by(repetition.leader, true, now);
        let has_space = !self.disk().is_full() && !self.disk().takes_nothing();
        Ok(encode(&(has_space && self.received_heartbeats().renew(repetition, now, self.lease_policy().now()))))
    }

    /// Whether a node responds within `limit`. The request is a heartbeat for no groups. It has no effect, does not share a
    /// connection with log entries or client requests, and is answered by the Raft runtime, so a busy node responds too.
    #[boxed]
    pub async fn ping(&self, peer: &Peer, limit: Duration) -> bool {
        self.ping_on(Lane::Urgent, peer.clone(), limit).await
    }

    fn ping_on(&self, lane: Lane, peer: Peer, limit: Duration) -> impl Future<Output = bool> + use<> {
        let body = encode(&Heartbeat { leader: self.config().own.raft_id, led: Vec::new() });
        let transport = self.transport();
        async move {
            let answer = transport.call(&peer, lane, GroupId::ORACLE, Kind::Heartbeat, body);
            matches!(tokio::time::timeout(limit, answer).await, Ok(Ok(_) | Err(TransportError::Refused { .. })))
        }
    }
}

/// Sends a heartbeat and notes who follows. Holds no group while it waits, so that a process that stops can close its
/// groups at once.
async fn send_heartbeat(groups: Weak<Groups>, transport: Arc<dyn Transport>, outgoing: Outgoing, sent: Sent) {
    let Outgoing { peer, heartbeat, announcements, counters } = outgoing;
    let Some(first) = heartbeat.led.first().map(|(id, _)| GroupId(*id)) else { return };
    let body = encode(&(&heartbeat, announcements));
    let answer = transport.call(&peer, Lane::Heartbeat, first, Kind::LeaseHeartbeat, body);
    let answer = tokio::time::timeout(Duration::from_millis(HEARTBEAT_ANSWER_MS_MAX), answer).await;
    if let Ok(Err(error)) = &answer
        && let Some(groups) = groups.upgrade()
    {
        groups.fence().note_failure(first, error);
    }
    let answer = match answer {
        Ok(Ok(body)) => match Answer::decode(&body) {
            Ok(answer) => Some(answer),
            Err(_) => return,
        },
        // A node that refuses the heartbeat follows none of its groups.
        Ok(Err(TransportError::Refused { .. })) => None,
        // The next heartbeat follows soon.
        Ok(Err(TransportError::Unreachable { .. })) | Err(_) => return,
    };
    let Some(groups) = groups.upgrade() else { return };
    if answer.is_some() {
        groups.reachability().answered_by(peer.raft_id, groups.runtime_clock().now(), groups.tuning().timing);
    }
    let renewals = answer.as_ref().is_some_and(Answer::allows_repetition).then(Renewals::default);
    let not_followed: Vec<_> = groups.with_open(|open| {
        let led = heartbeat.led.iter().filter_map(|(id, term)| Some((open.get(&GroupId(*id))?, *term)));
        let not_followed = led.filter(|(group, term)| {
            answer.as_ref().is_none_or(|answer| !answer.record(group, *term, peer.raft_id, sent, renewals.as_ref()))
        });
        not_followed.map(|(group, _)| group.raft().clone()).collect()
    });
    if let Some((answer, renewals)) = answer.zip(renewals) {
        let promise = answer.not_promised.is_some().then_some(answer.promise);
        let repetition = Repetition::new(heartbeat.leader, &encode(&heartbeat), promise);
        groups.sent_heartbeats().confirm(Confirmed {
            peer,
            repetition,
            promise,
            renewals,
            sent_at: sent.runtime_time,
            counters,
        });
        // The groups may have changed since this heartbeat was composed.
        groups.leader_changes().note();
    }
    drop(groups);
    for raft in not_followed {
        // An error means that the group has ended, and `supervisor.rs` notices that.
        drop(raft.trigger().heartbeat().await);
    }
}

/// Repeats a heartbeat. If the peer rejects that, a full one follows at once, so that its groups miss none.
async fn send_repetition(groups: Weak<Groups>, transport: Arc<dyn Transport>, confirmed: Arc<Confirmed>, sent: Sent) {
    let body = encode(&confirmed.repetition);
    let answer = transport.call(&confirmed.peer, Lane::Heartbeat, GroupId::ORACLE, Kind::RepeatedHeartbeat, body);
    let is_accepted = match tokio::time::timeout(Duration::from_millis(HEARTBEAT_ANSWER_MS_MAX), answer).await {
        Ok(Ok(body)) => decode("heartbeat response", &body).unwrap_or(false),
        Ok(Err(TransportError::Refused { .. })) => false,
        Ok(Err(TransportError::Unreachable { .. })) | Err(_) => return,
    };
    let Some(groups) = groups.upgrade() else { return };
    let timing = groups.tuning().timing;
    if is_accepted {
        confirmed.renew(sent.runtime_time, sent.lease_time);
        groups.reachability().answered_by(confirmed.peer.raft_id, groups.runtime_clock().now(), timing);
    } else if groups.sent_heartbeats().reject(&confirmed) {
        groups.send_heartbeats(timing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_keeps_the_bytes_that_the_previous_release_exchanges() {
        let bytes = [1, 1, 7, 1, 0, 1, 1, 9, 1, 100];
        let answer = Answer::decode(&bytes).unwrap();
        assert_eq!(encode(&answer), bytes[..]);
        assert_eq!((answer.not_following, answer.not_promised), ([7].into(), Some([9].into())));
        assert!(answer.disk.is_full && !answer.disk.is_exhausted && answer.pings && answer.promise.length_ms == 100);
    }

    #[test]
    fn an_unanswered_leader_pauses_its_heartbeats_for_an_election() {
        let spoken: Vec<bool> = [0, 599, 600, 1_199, 1_200, 1_799, 1_800].map(|age_ms| may_send(age_ms, 600)).into();
        assert_eq!(spoken, [true, true, false, false, true, true, false]);
    }
}
