//! openraft's type parameters under short names, and the encoding of values on disk and between nodes.

use crate::peer::Peer;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;

/// openraft does not look into commands.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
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
pub(crate) type Membership = openraft::type_config::alias::StoredMembershipOf<C>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<C>;
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<C, crate::snapshot::SnapshotData>;
pub(crate) type Raft = openraft::Raft<C, crate::machine::Machine>;

/// The size of an entry's command. Blank and membership entries count as empty.
pub(crate) fn command_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        openraft::EntryPayload::Normal(Command(command)) => command.len(),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => 0,
    }
}

/// Version of the encoding. It is the first byte of every value.
const ENCODING: u8 = 1;

pub(crate) fn encode<T: Serialize>(value: &T) -> Bytes {
    // Measuring does not read commands, whereas a growing buffer would copy them again and again.
    let size = postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default());
    let mut bytes = vec![ENCODING; 1 + size.expect("plain data always encodes")];
    postcard::to_slice(value, &mut bytes[1..]).expect("plain data always encodes");
    Bytes::from(bytes)
}

/// Decodes a value of [`encode`]. The error says that the version is unknown or the bytes are damaged.
pub(crate) fn decode<T: for<'a> Deserialize<'a>>(what: &str, bytes: &[u8]) -> std::io::Result<T> {
    // Later releases may add something behind the value.
    decode_more::<T, ()>(what, bytes).map(|(value, _)| value)
}

/// Decodes a pair. Older releases send only its first half.
pub(crate) fn decode_more<T, M>(what: &str, bytes: &[u8]) -> std::io::Result<(T, Option<M>)>
where
    T: for<'a> Deserialize<'a>,
    M: for<'a> Deserialize<'a>,
{
    let bad = |why: String| std::io::Error::new(std::io::ErrorKind::InvalidData, format!("{what}: {why}"));
    let wrong = |error: postcard::Error| bad(error.to_string());
    match bytes.split_first() {
        Some((&ENCODING, rest)) => {
            let (value, more) = postcard::take_from_bytes(rest).map_err(wrong)?;
            let more = (!more.is_empty()).then(|| postcard::from_bytes(more)).transpose().map_err(wrong)?;
            Ok((value, more))
        }
        Some((version, _)) => Err(bad(format!("unknown encoding version {version}"))),
        None => Err(bad("empty".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_can_be_read_by_older_and_newer_releases() {
        let whole = encode(&("append", Some(7_u64)));
        assert_eq!(decode::<String>("message", &whole).unwrap(), "append");
        assert_eq!(decode_more("message", &whole).unwrap(), ("append".to_owned(), Some(Some(7_u64))));
        assert_eq!(
            decode_more::<String, Option<u64>>("message", &encode(&"append")).unwrap(),
            ("append".to_owned(), None)
        );
    }
}
