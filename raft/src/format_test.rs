//! The bytes of every Raft value, as all releases write them. Data on disk and rolling upgrades depend on
//! them, so a failure here is never fixed by changing the bytes.

#![allow(clippy::unwrap_used)]

use crate::format::{AppendReply, Format, Position, VoteRequest};
use crate::peer::Peer;
use crate::type_config::{C, Command, Entry, LogId, Members, Membership, SnapshotMeta, Vote};
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteResponse,
};
use std::collections::{BTreeMap, BTreeSet};

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

/// Also checks that every truncation is an error, and that a later release may append fields.
#[track_caller]
fn assert_bytes<T: Format>(value: &T, hex: &str) {
    let golden = bytes(hex);
    assert_eq!(value.encode(), golden);
    assert_eq!(T::decode("value", &golden).unwrap().encode(), golden);
    assert_eq!(T::decode("value", &[&golden[..], &[1, 7]].concat()).unwrap().encode(), golden);
    for length in 0..golden.len() {
        assert!(T::decode("value", &golden[..length]).is_err(), "{length} bytes");
    }
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

/// Node 2 is becoming a voter, and node 3 is a learner.
fn members() -> Members {
    let peer = |id: u64| (id, Peer { raft_id: id, name: format!("n{id}"), address: format!("h:{id}") });
    Members::new(vec![BTreeSet::from([1]), BTreeSet::from([1, 2])], BTreeMap::from([1, 2, 3].map(peer))).unwrap()
}

fn entry(payload: EntryPayload<Command, Members>) -> Entry {
    Entry { log_id: log_id(3, 300), payload }
}

fn put() -> Entry {
    entry(EntryPayload::Normal(Command("put".into())))
}

#[test]
fn votes_and_log_positions_keep_their_bytes() {
    assert_bytes(&Vote::new(3, u64::MAX), "010301ffffffffffffffffff0100");
    assert_bytes(&Vote::new_committed(3, 2), "0103010201");
    assert_bytes(&log_id(3, 300), "0103ac02");
    assert_bytes(&None::<LogId>, "0100");
}

#[test]
fn entries_keep_their_bytes() {
    assert_bytes(&entry(EntryPayload::Blank), "0103ac0200");
    assert_bytes(&put(), "0103ac020103707574");
    assert_bytes(
        &entry(EntryPayload::Membership(members())),
        "0103ac0202020101020102030101026e3103683a310202026e3203683a320303026e3303683a33",
    );
}

#[test]
fn the_positions_of_states_and_snapshots_keep_their_bytes() {
    let applied = Some(log_id(3, 300));
    let membership = Membership::new(Some(log_id(2, 5)), members());
    assert_bytes(&Position::default(), "0100000000");
    assert_bytes(
        &Position { applied, membership: membership.clone() },
        "010103ac02010205020101020102030101026e3103683a310202026e3203683a320303026e3303683a33",
    );
    assert_bytes(
        &SnapshotMeta { last_log_id: applied, last_membership: membership },
        "010103ac02010205020101020102030101026e3103683a310202026e3203683a320303026e3303683a3300",
    );
}

#[test]
fn appends_keep_their_bytes() {
    let request = AppendEntriesRequest::<C> {
        vote: Vote::new_committed(3, 2),
        prev_log_id: Some(log_id(2, 299)),
        entries: vec![put()],
        leader_commit: Some(log_id(2, 298)),
    };
    assert_bytes(&request, "01030102010102ab020103ac0201037075740102aa02");
    assert_bytes(&AppendReply::Success, "0100");
    assert_bytes(&AppendReply::Conflict, "0102");
    assert_bytes(&AppendReply::HigherVote(Vote::new(4, 2)), "010304010200");
}

#[test]
fn elections_keep_their_bytes() {
    let request = VoteRequest::new(Vote::new(4, 2), Some(log_id(3, 300)));
    assert_bytes(&request, "01040102000103ac0200");
    assert_bytes(&VoteRequest { is_transfer: true, ..request }, "01040102000103ac0201");
    assert_bytes(&VoteResponse::<C>::new(request.vote, request.last_log_id, true), "0104010200010103ac02");
}

#[test]
fn leadership_transfers_keep_their_bytes() {
    let leader = Vote::new_committed(3, 2);
    let last = Some(log_id(3, 300));
    assert_bytes(&TransferLeaderRequest::<C>::new(leader, 7, last), "0103010201070103ac02");
    let assert_reply = assert_bytes::<TransferLeaderResponse<C>>;
    assert_reply(&Ok(()), "0100");
    assert_reply(
        &Err(TransferLeaderError::VoteChanged { expected: leader, actual: Vote::new(4, 2) }),
        "0101000301020104010200",
    );
    assert_reply(&Err(TransferLeaderError::LogNotFlushed { expected: last, actual: None }), "0101010103ac0200");
}

#[test]
fn impossible_values_are_errors_that_name_the_value() {
    let error = Vote::decode("vote", &bytes("01030000")).unwrap_err();
    assert_eq!(error.to_string(), "vote: the vote names no candidate");
    // Node 1 votes, but has no address.
    let error = Entry::decode("log entry", &bytes("0103ac020201010100")).unwrap_err();
    assert!(error.to_string().starts_with("log entry: "), "{error}");
}
