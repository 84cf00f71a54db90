//! Sends frames to a follower in orders that a network can produce.

#![allow(clippy::unwrap_used)]

use crate::addresses::Addresses;
use crate::encoding::{decode, encode};
use crate::error::StateFault;
use crate::format::{AppendReply, Format, VoteRequest};
use crate::group::RaftGroup;
use crate::groups::{Groups, GroupsConfig};
use crate::heartbeat::Heartbeat;
use crate::last_contact::Leadership;
use crate::limits::{PROMISE_MS, SNAPSHOTS_ARRIVING_MAX};
use crate::log_engine::{Done, LogEngine, LogHead, LogOp};
use crate::machine::{CommittedEntry, ReplicatedState};
use crate::memory_log::MemoryLog;
use crate::peer::Peer;
use crate::rejection::Rejection;
use crate::rpc::{GrpcTransport, raft_service};
use crate::snapshot::SnapshotReader;
use crate::testing::{Dice, SimLog, SimNetwork};
use crate::transport::{Kind, Transport};
use crate::tuning::Tuning;
use crate::type_config::{C, Command, CommittedLeader, Entry, LogId, Membership, SnapshotMeta, Vote};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use parking_lot::Mutex;
use phoenixmldb_types::{GroupId, RaftId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const GROUP: GroupId = GroupId(16);

/// A state that counts what it applies.
#[derive(Clone, Default)]
struct Counter(Arc<Mutex<u64>>);

impl ReplicatedState for Counter {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        Ok(None)
    }
    fn apply(&mut self, entries: &[CommittedEntry], _: Bytes) -> Result<Vec<Bytes>, StateFault> {
        *self.0.lock() += entries.len() as u64;
        Ok(vec![Bytes::new(); entries.len()])
    }
    fn flush(&mut self) -> Result<(), StateFault> {
        Ok(())
    }
    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(Vec::new().into_iter()))
    }
    fn install(&mut self, mut chunks: Box<dyn SnapshotReader>, _: Bytes) -> Result<(), StateFault> {
        let mut counted = 0;
        while chunks.next_chunk()?.is_some() {
            counted += 1;
        }
        *self.0.lock() = counted;
        Ok(())
    }
}

/// Opens a replica. The test plays its leader.
async fn follower(log: Arc<dyn LogEngine>) -> (Arc<Groups>, RaftGroup, Counter, Arc<Mutex<Vec<String>>>) {
    let fatal: Arc<Mutex<Vec<String>>> = Arc::default();
    let heard = fatal.clone();
    let config = GroupsConfig {
        allows_leases: true,
        lease_clock: crate::testing::runtime_lease_clock(),
        ticker: crate::Ticker::start(),
        own: Peer { raft_id: 1, name: "node1".to_owned(), address: String::new() },
        cluster_id: "test".to_owned(),
        tuning: Tuning { max_log_entries: 20_000, ..Tuning::default() },
        purge_margin_entries: crate::limits::PURGE_MARGIN_ENTRIES,
        log_bytes_max: crate::limits::LOG_BYTES_MAX,
        runtime: tokio::runtime::Handle::current(),
        on_fatal: Arc::new(move |_, reason| heard.lock().push(reason.to_string())),
    };
    let groups = Groups::new(config, log, SimNetwork::new(0).transport("test", 1));
    let counter = Counter::default();
    let group = groups.open(GROUP, Box::new(counter.clone())).await.unwrap();
    (groups, group, counter, fatal)
}

fn log_id(term: u64, index: u64) -> LogId {
    openraft::LogId::<CommittedLeader>::new_term_index(term, index)
}

/// An append of the leader of `term`, with entries of term 1.
fn append(term: u64, indexes: RangeInclusive<u64>, committed: u64) -> Bytes {
    let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(Command(Bytes::from("x"))) };
    AppendEntriesRequest::<C> {
        vote: Vote::new_committed(term, term + 1),
        prev_log_id: indexes.start().checked_sub(1).map(|index| log_id(1, index)),
        leader_commit: Some(log_id(1, committed)),
        entries: indexes.map(entry).collect(),
    }
    .encode()
}

fn snapshot_at(term: u64, index: u64) -> (SnapshotMeta, Box<dyn SnapshotReader>) {
    let meta = SnapshotMeta { last_log_id: Some(log_id(term, index)), last_membership: Membership::default() };
    let chunks = vec![Bytes::from("x"); usize::try_from(index).unwrap() + 1];
    (meta, Box::new(chunks.into_iter()))
}

fn is_success(answer: &Result<Bytes, String>) -> bool {
    let answer = answer.as_ref().map(|body| AppendReply::decode("answer", body).unwrap());
    matches!(answer, Ok(AppendReply::Success))
}

/// Sends a hundred entries, half of them committed. Returns appends of the next leader, which sends the same entries
/// again.
async fn prepare(group: &RaftGroup) -> (Bytes, Bytes) {
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=100, 50)).await));
    (append(2, 50..=80, 50), append(2, 81..=100, 50))
}

#[tokio::test]
async fn a_replica_that_voted_later_confirms_no_older_leader() {
    let (groups, group, ..) = follower(Arc::new(MemoryLog::default())).await;
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=100, 50)).await));
    let heartbeat = encode(&Heartbeat { leader: 2, led: vec![(GROUP.0, 1)] });
    let not_followed =
        || decode::<Vec<u32>>("answer", &groups.receive_heartbeat(Kind::Heartbeat, &heartbeat).unwrap()).unwrap();
    assert!(not_followed().is_empty());
    let mut request = VoteRequest::new(Vote::new(5, 3), Some(log_id(1, 100)));
    request.is_transfer = true;
    let answer = group.receive(Kind::Vote, &request.encode()).await.unwrap();
    assert!(VoteResponse::<C>::decode("answer", &answer).unwrap().vote_granted);
    // An append that was answered before the vote may be noted after it.
    group.contact().follow_leader(Leadership { term: 1, leader: 2 });
    assert_eq!(not_followed(), [GROUP.0]);
}

/// A log whose syncs take 100 ms.
fn slow_log() -> Arc<dyn LogEngine> {
    Arc::new(SimLog::new(0, (100, 100)))
}

/// An append of the leader of `term`, with the entry that makes the nodes 1 to 3 voters.
fn append_voters(term: u64) -> Bytes {
    let peer = |raft_id: u64| (raft_id, Peer { raft_id, name: format!("node{raft_id}"), address: String::new() });
    let nodes: BTreeMap<u64, Peer> = (1..=3).map(peer).collect();
    let voters = openraft::Membership::new(vec![BTreeSet::from([1, 2, 3])], nodes).unwrap();
    AppendEntriesRequest::<C> {
        vote: Vote::new_committed(term, term + 1),
        prev_log_id: None,
        leader_commit: None,
        entries: vec![Entry { log_id: log_id(1, 0), payload: EntryPayload::Membership(voters) }],
    }
    .encode()
}

/// Whether a heartbeat of the leader of `term` is answered with a promise.
fn gives_promise(groups: &Groups, term: u64) -> bool {
    type Answer = (BTreeSet<u32>, (bool, bool), Option<BTreeSet<u32>>);
    let heartbeat = encode(&Heartbeat { leader: term + 1, led: vec![(GROUP.0, term)] });
    let answer = groups.receive_heartbeat(Kind::LeaseHeartbeat, &heartbeat).unwrap();
    let (not_following, _, not_promised) = decode::<Answer>("answer", &answer).unwrap();
    not_following.is_empty() && not_promised.unwrap().is_empty()
}

async fn wait_stored_term(group: &RaftGroup, term: u64) {
    let stored = async {
        while group.log().vote().leader_id.term != term {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(Duration::from_secs(5), stored).await.unwrap();
}

/// A replica without a stored vote is not bound after a restart.
#[tokio::test(start_paused = true)]
async fn a_new_replica_gives_no_promise_until_its_vote_is_stored() {
    let (groups, group, ..) = follower(slow_log()).await;
    let first = append_voters(1);
    let heartbeat = async {
        sleep(Duration::from_millis(10)).await;
        gives_promise(&groups, 1)
    };
    let (appended, has_promised) = tokio::join!(group.receive(Kind::Append, &first), heartbeat);
    assert!(is_success(&appended) && !has_promised);
    assert!(gives_promise(&groups, 1));
}

#[tokio::test(start_paused = true)]
async fn a_candidate_gives_no_promise_to_a_leader_that_it_is_about_to_depose() {
    let (groups, group, ..) = follower(slow_log()).await;
    assert!(is_success(&group.receive(Kind::Append, &append_voters(1)).await));
    // The election is meant for term 2, but is queued behind the first append of that term's leader.
    let next = append_voters(2);
    let heartbeat = async {
        wait_stored_term(&group, 2).await;
        // The leader repeats its append, while the replica's vote for itself waits for the disk.
        drop(timeout(Duration::from_millis(10), group.receive(Kind::Append, &next)).await);
        gives_promise(&groups, 2)
    };
    let (_, (), has_promised) =
        tokio::join!(biased; group.receive(Kind::Append, &next), group.start_election(), heartbeat);
    wait_stored_term(&group, 3).await;
    assert!(!has_promised);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_has_given_a_promise_does_not_campaign() {
    let (groups, group, ..) = follower(Arc::new(MemoryLog::default())).await;
    assert!(is_success(&group.receive(Kind::Append, &append_voters(1)).await));
    assert!(gives_promise(&groups, 1));
    group.start_election().await;
    sleep(Duration::from_millis(PROMISE_MS)).await;
    assert_eq!(group.log().vote().leader_id.term, 1);
    group.start_election().await;
    wait_stored_term(&group, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_vote_whose_request_was_cancelled_still_prevents_promises() {
    let (groups, group, ..) = follower(slow_log()).await;
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=10, 5)).await));
    sleep(Duration::from_secs(1)).await;
    let request = VoteRequest::new(Vote::new(5, 3), Some(log_id(1, 10))).encode();
    assert!(timeout(Duration::from_millis(10), group.receive(Kind::Vote, &request)).await.is_err());
    assert!(!gives_promise(&groups, 1));
    wait_stored_term(&group, 5).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_vote_does_not_prevent_promises() {
    let (groups, group, ..) = follower(Arc::new(MemoryLog::default())).await;
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=10, 5)).await));
    sleep(Duration::from_secs(1)).await;
    let lagging = VoteRequest::new(Vote::new(5, 3), Some(log_id(1, 9))).encode();
    let answer = group.receive(Kind::Vote, &lagging).await.unwrap();
    assert!(!VoteResponse::<C>::decode("answer", &answer).unwrap().vote_granted);
    assert!(gives_promise(&groups, 1));
}

#[tokio::test]
async fn a_snapshot_waits_for_the_appends_before_it() {
    let (groups, group, counter, fatal) = follower(Arc::new(MemoryLog::default())).await;
    let (first, second) = prepare(&group).await;
    let (meta, chunks) = snapshot_at(2, 200);
    let (vote, meta) = (Vote::new_committed(2, 3).encode(), meta.encode());
    let (first, second, installed) = tokio::join!(
        group.receive(Kind::Append, &first),
        group.receive(Kind::Append, &second),
        groups.receive_snapshot("test", 1, GROUP, &vote, &meta, chunks),
    );
    assert!(is_success(&first) && is_success(&second) && installed.is_ok(), "{first:?} {second:?} {installed:?}");
    group.wait_applied(200, Duration::from_secs(5)).await.unwrap();
    assert_eq!(*counter.0.lock(), 201);
    assert_eq!(group.fault(), None);
    assert!(fatal.lock().is_empty(), "{:?}", fatal.lock());
}

/// Leaders send the entries of their predecessor again, commits lag, and snapshots come in
/// between.
async fn hammer(seed: u64) -> Option<String> {
    let mut dice = Dice::new(seed);
    let log = SimLog::new(seed, (0, dice.between(0, 5)));
    let (groups, group, _, fatal) = follower(Arc::new(log)).await;
    // All entries are of term 1 and committed, and the follower has a part of them. Each leader sends pieces.
    let log_end = 400;
    let has = dice.between(60, log_end);
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=has, 50)).await));
    let mut frames = Vec::new();
    let (mut sent, mut term) = (50, 2);
    for _ in 0..30 {
        term += u64::from(dice.chance(100));
        if dice.chance(200) {
            sent = (sent + dice.between(1, 60)).min(log_end);
            frames.push(Err((Vote::new_committed(term, term + 1), snapshot_at(1, sent))));
        } else {
            let first = sent.saturating_sub(dice.between(0, 20));
            sent = (sent + dice.between(0, 20)).min(log_end);
            frames.push(Ok(append(term, first..=sent.max(first), first)));
        }
    }
    let mut tasks = Vec::new();
    for frame in frames {
        let groups = groups.clone();
        let group = group.clone();
        tasks.push(tokio::spawn(async move {
            match frame {
                Ok(body) => drop(group.receive(Kind::Append, &body).await),
                Err((vote, (meta, chunks))) => {
                    drop(groups.receive_snapshot("test", 1, GROUP, &vote.encode(), &meta.encode(), chunks).await);
                }
            }
        }));
        for _ in 0..dice.between(0, 4) {
            tokio::task::yield_now().await;
        }
    }
    for task in tasks {
        task.await.unwrap();
    }
    sleep(Duration::from_millis(100)).await;
    let heard = fatal.lock().first().cloned();
    heard.or(group.fault())
}

#[test]
fn snapshots_between_appends_never_stop_a_follower() {
    for seed in 0..phoenixmldb_scale::drill_size(300, 20_000) as u64 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
        assert_eq!(runtime.block_on(hammer(seed)), None, "seed {seed}");
    }
}

/// Panics when it gets entry 100.
#[derive(Default)]
struct Bomb(MemoryLog);

impl LogEngine for Bomb {
    fn head(&self, group: GroupId) -> io::Result<LogHead> {
        self.0.head(group)
    }
    fn read(&self, group: GroupId, from: u64, to: u64) -> io::Result<Vec<(u64, Bytes)>> {
        self.0.read(group, from, to)
    }
    fn submit(&self, group: GroupId, op: LogOp, done: Done) {
        assert!(!matches!(&op, LogOp::Append(entries) if entries.iter().any(|(index, _)| *index == 100)), "a bug");
        self.0.submit(group, op, done);
    }
}

#[tokio::test]
async fn a_log_engine_that_panics_stops_the_group() {
    let (_groups, group, ..) = follower(Arc::new(Bomb::default())).await;
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=99, 50)).await));
    let request = append(1, 100..=100, 50);
    let answer = tokio::time::timeout(Duration::from_secs(60), group.receive(Kind::Append, &request)).await;
    assert!(answer.expect("the append does not hang").is_err());
}

#[tokio::test]
async fn a_core_that_panics_is_noticed_and_the_process_is_told_once() {
    let (_groups, group, _, fatal) = follower(Arc::new(MemoryLog::default())).await;
    assert!(is_success(&group.receive(Kind::Append, &append(1, 0..=99, 50)).await));
    assert_eq!(group.fault(), None);
    assert!(group.raft().with_raft_state::<_, ()>(|_| panic!("a bug")).await.is_err());
    for _ in 0..1000 {
        if !fatal.lock().is_empty() {
            break;
        }
        sleep(Duration::from_millis(1)).await;
    }
    assert_eq!(fatal.lock().len(), 1, "told once: {:?}", fatal.lock());
    assert!(group.propose(Bytes::from("late")).await.is_err());
}

#[tokio::test]
async fn a_message_for_another_group_cluster_or_identity_is_refused() {
    let (groups, _, _, _) = follower(Arc::new(MemoryLog::default())).await;
    let body = append(1, 0..=1, 0);
    let receive = async |cluster: &str, to, group| groups.receive(cluster, to, group, Kind::Append, &body).await;
    assert!(is_success(&receive("test", 1, GROUP).await));
    assert!(receive("other", 1, GROUP).await.unwrap_err().contains("cluster id mismatch"));
    assert!(receive("test", 2, GROUP).await.unwrap_err().contains("is addressed to identity"));
    assert!(receive("test", 1, GroupId(99)).await.unwrap_err().contains("not open"));
    assert_eq!(groups.rejected_total(), 2);
    assert_eq!(groups.incoming_snapshots.available_permits(), SNAPSHOTS_ARRIVING_MAX);
}

#[tokio::test]
async fn the_port_admits_no_snapshot_of_a_lost_leader_or_to_a_full_disk() {
    let (groups, _, shard, _) = follower(Arc::new(MemoryLog::default())).await;
    let control = Counter::default();
    groups.open(GroupId::CONTROL, Box::new(control.clone())).await.unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let peer = Peer { address: listener.local_addr().unwrap().to_string(), ..groups.config().own.clone() };
    let server = tonic::transport::Server::builder().add_service(raft_service(groups.clone()));
    tokio::spawn(server.serve_with_incoming(tonic::transport::server::TcpIncoming::from(listener)));
    let send = async |leader: u64, group: GroupId| {
        let runtime = tokio::runtime::Handle::current();
        let transport = GrpcTransport::new("test".to_owned(), leader, Addresses::default(), runtime);
        let (meta, chunks) = snapshot_at(2, 9);
        let vote = Vote::new_committed(2, leader).encode();
        transport.send_snapshot(&peer, group, vote, meta.encode(), chunks).await.map_err(|error| error.to_string())
    };

    groups.shut_out(&[RaftId(4)].into());
    assert!(send(4, GROUP).await.unwrap_err().ends_with(&Rejection::Abandoned.to_string()));
    groups.set_disk_full(true, false);
    assert!(send(3, GROUP).await.unwrap_err().ends_with(&Rejection::DiskFull.to_string()));
    assert_eq!(*shard.0.lock(), 0);

    send(3, GroupId::CONTROL).await.unwrap();
    assert_eq!(*control.0.lock(), 10, "the control group is small, and catches up on a full disk");
    groups.set_disk_full(false, false);
    send(3, GROUP).await.unwrap();
    assert_eq!(*shard.0.lock(), 10);
}

#[tokio::test]
async fn a_lagging_replica_knows_the_commit_index_of_its_leader() {
    let (_groups, group, ..) = follower(Arc::new(MemoryLog::default())).await;
    assert_eq!(group.leader_commit(), None);
    for (term, expected) in [(1, Some(900)), (2, None)] {
        assert!(is_success(&group.receive(Kind::Append, &append(term, 0..=10, 900)).await));
        let wait = group.raft().wait(Some(Duration::from_secs(60)));
        wait.metrics(|metrics| metrics.current_term == term && metrics.cluster_committed.is_some(), "heard")
            .await
            .unwrap();
        group.contact().follow_leader(Leadership { term, leader: term + 1 });
        // The leader of term 2 has not committed an entry of its own yet.
        assert_eq!(group.leader_commit(), expected, "term {term}");
    }
}
