//! The format of Raft's own values on disk and between nodes: votes, log positions, entries, memberships and messages.
//!
//! The structs of [`layout`] define the bytes, and openraft's types are converted to and from them. A new version of
//! openraft therefore cannot change what a release writes. postcard stores neither names nor lengths of structs, so the
//! order of fields and variants is the format; `format_test.rs` has the bytes of every value.

use crate::encoding;
use crate::type_config::{C, Command, Entry, LogId, Members, Membership, SnapshotMeta, Vote};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;

pub(crate) mod layout {
    use crate::peer::Peer;
    use bytes::Bytes;
    use serde::{Deserialize, Serialize};
    use std::collections::{BTreeMap, BTreeSet};

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Vote {
        pub(super) term: u64,
        /// The format has room for a vote without a candidate, which is never written.
        pub(super) voted_for: Option<u64>,
        /// A majority has granted the vote.
        pub(super) is_committed: bool,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct LogId {
        pub(super) term: u64,
        pub(super) index: u64,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Members {
        /// One set, or two during a change of voters.
        pub(super) voters: Vec<BTreeSet<u64>>,
        /// A node that is in no set of voters is a learner.
        pub(super) nodes: BTreeMap<u64, Peer>,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Membership {
        pub(super) log_id: Option<LogId>,
        pub(super) members: Members,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Entry {
        pub(super) log_id: LogId,
        pub(super) payload: Payload,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) enum Payload {
        Blank,
        Command(Bytes),
        Members(Members),
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct Position {
        pub(super) applied: Option<LogId>,
        pub(super) membership: Membership,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct SnapshotMeta {
        pub(super) position: Position,
        /// Always empty, but part of the format.
        pub(super) snapshot_id: String,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct AppendRequest {
        pub(super) vote: Vote,
        pub(super) previous: Option<LogId>,
        pub(super) entries: Vec<Entry>,
        pub(super) leader_commit: Option<LogId>,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) enum AppendReply {
        Success,
        /// Never sent. It keeps the numbers of the following variants on the wire.
        Reserved(Option<LogId>),
        Conflict,
        HigherVote(Vote),
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct VoteRequest {
        pub(super) vote: Vote,
        pub(super) last_log_id: Option<LogId>,
        pub(super) is_transfer: bool,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct VoteReply {
        pub(super) vote: Vote,
        pub(super) is_granted: bool,
        pub(super) last_log_id: Option<LogId>,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct TransferRequest {
        pub(super) from: Vote,
        pub(super) to: u64,
        pub(super) last_log_id: Option<LogId>,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) enum TransferRefusal {
        VoteChanged { expected: Vote, actual: Vote },
        LogNotFlushed { expected: Option<LogId>, actual: Option<LogId> },
    }
}

/// A value that is stored or sent in the form of a struct of [`layout`].
pub(crate) trait Format: Sized {
    type Layout: Serialize + DeserializeOwned;

    fn to_layout(&self) -> Self::Layout;

    /// The error says why no such value exists.
    fn from_layout(layout: Self::Layout) -> Result<Self, String>;

    fn encode(&self) -> Bytes {
        encoding::encode(&self.to_layout())
    }

    /// `what` names the value in the error.
    fn decode(what: &str, bytes: &[u8]) -> io::Result<Self> {
        Self::decode_more::<()>(what, bytes).map(|(value, _)| value)
    }

    /// Also decodes the optional field that follows the value.
    fn decode_more<M: DeserializeOwned>(what: &str, bytes: &[u8]) -> io::Result<(Self, Option<M>)> {
        let (layout, more) = encoding::decode_more(what, bytes)?;
        let value = Self::from_layout(layout).map_err(|reason| encoding::invalid(what, &reason))?;
        Ok((value, more))
    }
}

/// The last entry that a state has applied, and the members at that entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Position {
    pub(crate) applied: Option<LogId>,
    pub(crate) membership: Membership,
}

/// A request for a vote or a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct VoteRequest {
    pub(crate) vote: Vote,
    pub(crate) last_log_id: Option<LogId>,
    /// The leader has told the candidate to take over, so voters need not wait for the leader to fall silent.
    pub(crate) is_transfer: bool,
}

impl VoteRequest {
    pub(crate) fn new(vote: Vote, last_log_id: Option<LogId>) -> Self {
        Self { vote, last_log_id, is_transfer: false }
    }
}

/// A follower's answer to an append. The log positions that it refers to are those of the request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum AppendReply {
    Success,
    /// The follower lacks the entry before those of the request.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<C>> for AppendReply {
    fn from(result: AppendResult<C>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl<T: Format> Format for Option<T> {
    type Layout = Option<T::Layout>;

    fn to_layout(&self) -> Self::Layout {
        self.as_ref().map(T::to_layout)
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        layout.map(T::from_layout).transpose()
    }
}

impl Format for Vote {
    type Layout = layout::Vote;

    fn to_layout(&self) -> Self::Layout {
        let leader = self.leader_id;
        layout::Vote { term: leader.term, voted_for: Some(leader.voted_for), is_committed: self.committed }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        let voted_for = layout.voted_for.ok_or("the vote names no candidate")?;
        Ok(Self { committed: layout.is_committed, ..Self::new(layout.term, voted_for) })
    }
}

impl Format for LogId {
    type Layout = layout::LogId;

    fn to_layout(&self) -> Self::Layout {
        layout::LogId { term: self.leader_id.term, index: self.index }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self::new_term_index(layout.term, layout.index))
    }
}

impl Format for Members {
    type Layout = layout::Members;

    fn to_layout(&self) -> Self::Layout {
        let nodes = self.nodes().map(|(id, peer)| (*id, peer.clone())).collect();
        layout::Members { voters: self.get_joint_config().clone(), nodes }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Self::new(layout.voters, layout.nodes).map_err(|error| error.to_string())
    }
}

impl Format for Membership {
    type Layout = layout::Membership;

    fn to_layout(&self) -> Self::Layout {
        layout::Membership { log_id: self.log_id().to_layout(), members: self.membership().to_layout() }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self::new(Format::from_layout(layout.log_id)?, Members::from_layout(layout.members)?))
    }
}

impl Format for Entry {
    type Layout = layout::Entry;

    fn to_layout(&self) -> Self::Layout {
        let payload = match &self.payload {
            EntryPayload::Blank => layout::Payload::Blank,
            EntryPayload::Normal(Command(command)) => layout::Payload::Command(command.clone()),
            EntryPayload::Membership(members) => layout::Payload::Members(members.to_layout()),
        };
        layout::Entry { log_id: self.log_id.to_layout(), payload }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        let payload = match layout.payload {
            layout::Payload::Blank => EntryPayload::Blank,
            layout::Payload::Command(command) => EntryPayload::Normal(Command(command)),
            layout::Payload::Members(members) => EntryPayload::Membership(Members::from_layout(members)?),
        };
        Ok(Self { log_id: LogId::from_layout(layout.log_id)?, payload })
    }
}

impl Format for Position {
    type Layout = layout::Position;

    fn to_layout(&self) -> Self::Layout {
        layout::Position { applied: self.applied.to_layout(), membership: self.membership.to_layout() }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self {
            applied: Format::from_layout(layout.applied)?,
            membership: Membership::from_layout(layout.membership)?,
        })
    }
}

impl Format for SnapshotMeta {
    type Layout = layout::SnapshotMeta;

    fn to_layout(&self) -> Self::Layout {
        let position =
            layout::Position { applied: self.last_log_id.to_layout(), membership: self.last_membership.to_layout() };
        layout::SnapshotMeta { position, snapshot_id: String::new() }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        let position = Position::from_layout(layout.position)?;
        Ok(Self { last_log_id: position.applied, last_membership: position.membership })
    }
}

impl Format for AppendEntriesRequest<C> {
    type Layout = layout::AppendRequest;

    fn to_layout(&self) -> Self::Layout {
        layout::AppendRequest {
            vote: self.vote.to_layout(),
            previous: self.prev_log_id.to_layout(),
            entries: self.entries.iter().map(Entry::to_layout).collect(),
            leader_commit: self.leader_commit.to_layout(),
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self {
            vote: Vote::from_layout(layout.vote)?,
            prev_log_id: Format::from_layout(layout.previous)?,
            entries: layout.entries.into_iter().map(Entry::from_layout).collect::<Result<_, _>>()?,
            leader_commit: Format::from_layout(layout.leader_commit)?,
        })
    }
}

impl Format for AppendReply {
    type Layout = layout::AppendReply;

    fn to_layout(&self) -> Self::Layout {
        match self {
            Self::Success => layout::AppendReply::Success,
            Self::Conflict => layout::AppendReply::Conflict,
            Self::HigherVote(vote) => layout::AppendReply::HigherVote(vote.to_layout()),
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        match layout {
            layout::AppendReply::Success => Ok(Self::Success),
            layout::AppendReply::Reserved(_) => Err("unknown kind of response".to_owned()),
            layout::AppendReply::Conflict => Ok(Self::Conflict),
            layout::AppendReply::HigherVote(vote) => Vote::from_layout(vote).map(Self::HigherVote),
        }
    }
}

impl Format for VoteRequest {
    type Layout = layout::VoteRequest;

    fn to_layout(&self) -> Self::Layout {
        layout::VoteRequest {
            vote: self.vote.to_layout(),
            last_log_id: self.last_log_id.to_layout(),
            is_transfer: self.is_transfer,
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self {
            vote: Vote::from_layout(layout.vote)?,
            last_log_id: Format::from_layout(layout.last_log_id)?,
            is_transfer: layout.is_transfer,
        })
    }
}

impl Format for VoteResponse<C> {
    type Layout = layout::VoteReply;

    fn to_layout(&self) -> Self::Layout {
        layout::VoteReply {
            vote: self.vote.to_layout(),
            is_granted: self.vote_granted,
            last_log_id: self.last_log_id.to_layout(),
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self::new(Vote::from_layout(layout.vote)?, Format::from_layout(layout.last_log_id)?, layout.is_granted))
    }
}

impl Format for TransferLeaderRequest<C> {
    type Layout = layout::TransferRequest;

    fn to_layout(&self) -> Self::Layout {
        layout::TransferRequest {
            from: self.from_leader().to_layout(),
            to: *self.to_node_id(),
            last_log_id: self.last_log_id().map(LogId::to_layout),
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(Self::new(Vote::from_layout(layout.from)?, layout.to, Format::from_layout(layout.last_log_id)?))
    }
}

impl Format for TransferLeaderResponse<C> {
    type Layout = Result<(), layout::TransferRefusal>;

    fn to_layout(&self) -> Self::Layout {
        match self {
            Ok(()) => Ok(()),
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Err(layout::TransferRefusal::VoteChanged { expected: expected.to_layout(), actual: actual.to_layout() })
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Err(layout::TransferRefusal::LogNotFlushed {
                    expected: expected.to_layout(),
                    actual: actual.to_layout(),
                })
            }
        }
    }

    fn from_layout(layout: Self::Layout) -> Result<Self, String> {
        Ok(match layout {
            Ok(()) => Ok(()),
            Err(layout::TransferRefusal::VoteChanged { expected, actual }) => Err(TransferLeaderError::VoteChanged {
                expected: Vote::from_layout(expected)?,
                actual: Vote::from_layout(actual)?,
            }),
            Err(layout::TransferRefusal::LogNotFlushed { expected, actual }) => {
                Err(TransferLeaderError::LogNotFlushed {
                    expected: Format::from_layout(expected)?,
                    actual: Format::from_layout(actual)?,
                })
            }
        })
    }
}
