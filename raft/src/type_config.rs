//! openraft's type parameters under short names.

use crate::peer::Peer;
use bytes::Bytes;
use std::fmt;

/// openraft does not look into commands.
#[derive(Clone, PartialEq, Eq)]
#[allow(unreachable_pub)] // openraft's type parameters have to be public
pub struct Command(pub Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}
impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(
    /// The type parameters of every group.
    pub(crate) Config:
        D = Command,
        R = Bytes,
        NodeId = u64,
        Node = Peer,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = crate::runtime::Runtime,
);

pub(crate) type C = Config;
pub(crate) type CommittedLeader = openraft::type_config::alias::CommittedLeaderIdOf<C>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<C>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<C>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<C>;
pub(crate) type Members = openraft::Membership<u64, Peer>;
pub(crate) type Membership = openraft::type_config::alias::StoredMembershipOf<C>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<C>;
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<C, crate::snapshot::SnapshotData>;

/// The size of an entry's command. Blank and membership entries count as empty.
pub(crate) fn command_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        openraft::EntryPayload::Normal(Command(command)) => command.len(),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => 0,
    }
}
