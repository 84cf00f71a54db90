//! Identifiers. Each has a type of its own, so that nobody passes a shard's number where a group's is needed.
//!
//! Their text forms appear in commands, logs and metrics, and never change. People type [`NodeName`] and [`ClusterId`].
//! Raft counts votes by [`RaftId`], which belongs to a disk and not to a name.

use crate::name::NameError;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Identity of a node in Raft: 64 random bits, made when a node starts with an empty data folder.
///
/// A node whose disk was wiped gets a new identity. So it cannot vote a second time as the node that it was before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RaftId(pub u64);

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "raft:{:016x}", self.0)
    }
}

/// Number of a shard, from 0 on. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct ShardId(pub u32);

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Number of a Raft group: the control group, the oracle, or the group of a shard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct GroupId(pub u32);

impl GroupId {
    /// The control group, which holds nodes, containers, settings and the shard map.
    pub const CONTROL: Self = Self(0);
    /// The oracle, which gives out timestamps.
    pub const ORACLE: Self = Self(1);
    /// Has no members. The log engine stores a fact about the whole node in place of its vote.
    pub const NODE: Self = Self(2);
    /// The group of shard 0. Smaller numbers are for groups of the cluster itself.
    const FIRST_SHARD: u32 = 16;

    /// The group of a shard.
    #[must_use]
    pub const fn shard(shard: ShardId) -> Self {
        Self(Self::FIRST_SHARD + shard.0)
    }

    /// The shard of this group. `None` for a group of the cluster itself.
    #[must_use]
    pub const fn as_shard(self) -> Option<ShardId> {
        if self.0 >= Self::FIRST_SHARD { Some(ShardId(self.0 - Self::FIRST_SHARD)) } else { None }
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (*self, self.as_shard()) {
            (_, Some(shard)) => write!(f, "shard-{shard}"),
            (Self::CONTROL, None) => f.write_str("control"),
            (Self::ORACLE, None) => f.write_str("clock"),
            (Self(other), None) => write!(f, "group-{other}"),
        }
    }
}

/// Number of a container. It is never reused: a container that is deleted and created again gets a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct ContainerId(pub u64);

impl fmt::Display for ContainerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "c{}", self.0)
    }
}

impl ContainerId {
    /// The bit by which the number of a directory differs from that of its container. It is part of keys on disk, so it
    /// never changes.
    const DIRECTORY: u64 = 1 << 63;

    /// As [`Self::DIRECTORY`], for the schema store.
    const SCHEMA_STORE: u64 = 1 << 62;

    /// Together with [`Self::DIRECTORY`], for the value directories.
    const VALUES: u64 = 1 << 61;

    /// Holds the entries of all [value directories](crate::value_directory) of this container.
    #[must_use]
    pub const fn value_directories(self) -> Self {
        Self(self.0 | Self::DIRECTORY | Self::VALUES)
    }

    /// True if this is the result of [`Self::value_directories`].
    #[must_use]
    pub const fn holds_values(self) -> bool {
        self.0 & Self::VALUES != 0
    }

    /// Holds the frozen schemas of this container. It is stored like a container, and is deleted with this one.
    #[must_use]
    pub const fn schema_store(self) -> Self {
        Self(self.0 | Self::SCHEMA_STORE)
    }

    /// The name directory of this container. It is stored like a container, with an entry for each document name.
    #[must_use]
    pub const fn directory(self) -> Self {
        Self(self.0 | Self::DIRECTORY)
    }

    /// True for the number of a name directory, or of value directories.
    #[must_use]
    pub const fn is_directory(self) -> bool {
        self.0 & Self::DIRECTORY != 0
    }

    /// The container to which a directory or schema store belongs; a container's own number stays as it is.
    #[must_use]
    pub const fn base(self) -> Self {
        Self(self.0 & !(Self::DIRECTORY | Self::SCHEMA_STORE | Self::VALUES))
    }
}

/// Identity of a transaction: its start timestamp, and the shard that holds its record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct TxnId {
    /// The shard that holds the transaction record.
    pub anchor: ShardId,
    /// No other transaction has it, because the oracle gives out each timestamp once.
    pub start_ts: Timestamp,
}

impl TxnId {
    /// The id that users see.
    #[must_use]
    pub const fn handle(self) -> TxnHandle {
        TxnHandle(self.start_ts)
    }
}

impl fmt::Display for TxnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle().fmt(f)
    }
}

/// The id of a transaction that users see: its start timestamp as hexadecimal digits. It is known from the beginning,
/// while the anchor is chosen at the commit.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
pub struct TxnHandle(pub Timestamp);

impl fmt::Display for TxnHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0.0)
    }
}

impl std::str::FromStr for TxnHandle {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let start_ts = u64::from_str_radix(text, 16).ok().filter(|start_ts| *start_ts > 0);
        start_ts
            .map(|start_ts| Self(Timestamp(start_ts)))
            .ok_or_else(|| NameError::TransactionId { text: text.to_owned() })
    }
}

/// Identity of a client's session: 128 random bits, made by the client. The client numbers its writes within the
/// session, so that a repeated write is applied once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(pub u128);

impl SessionId {
    /// The upper half of the sessions of bulk updates. A random session practically never has it.
    const BULK_UPDATE: u64 = u64::from_be_bytes(*b"bulk-job");

    /// The session under which the batches of a bulk update commit.
    #[must_use]
    pub const fn of_bulk_update(number: u64) -> Self {
        Self(((Self::BULK_UPDATE as u128) << 64) | number as u128)
    }

    /// Whether [`Self::of_bulk_update`] has made this session.
    #[must_use]
    pub const fn is_bulk_update(self) -> bool {
        self.0 >> 64 == Self::BULK_UPDATE as u128
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session:{:032x}", self.0)
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Identity of a call that creates or deletes a container: 128 random bits, made by the client. They are the same in
/// every attempt, so that the call is carried out once.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Debug)]
pub struct CallId(pub u128);

impl CallId {
    /// Reads the id from a request. `None` unless it has 16 bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(u128::from_be_bytes(bytes.try_into().ok()?)))
    }
}

macro_rules! checked_name {
    ($(#[$doc:meta])* $name:ident, $rule:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Debug)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// Checks a name. Error: [`NameError::Identifier`], with the rule. The same text is never valid, so there
            /// is no point in trying again.
            pub fn parse(text: &str) -> Result<Self, NameError> {
                if is_identifier(text) {
                    Ok(Self(text.to_owned()))
                } else {
                    Err(NameError::Identifier { what: $rule, text: text.to_owned() })
                }
            }

            /// The name as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::str::FromStr for $name {
            type Err = NameError;
            fn from_str(text: &str) -> Result<Self, NameError> {
                Self::parse(text)
            }
        }

        impl TryFrom<String> for $name {
            type Error = NameError;
            fn try_from(text: String) -> Result<Self, NameError> {
                Self::parse(&text)
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.0
            }
        }
    };
}

checked_name!(
    /// Name of a node, as people type it: 1 to 63 characters, `[a-z0-9][a-z0-9._-]{0,62}`.
    NodeName,
    "node id"
);
checked_name!(
    /// Name of a cluster, as people type it: 1 to 63 characters, `[a-z0-9][a-z0-9._-]{0,62}`. Every message between
    /// nodes has it, so that nodes of different clusters do not mix.
    ClusterId,
    "cluster id"
);

/// The rule for names of nodes and clusters.
fn is_identifier(text: &str) -> bool {
    let first = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    let rest = |b: &u8| first(*b) || matches!(b, b'.' | b'_' | b'-');
    text.len() <= crate::limits::IDENTIFIER_BYTES_MAX
        && text.bytes().next().is_some_and(first)
        && text.as_bytes().iter().all(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_names_follow_the_rule() {
        for good in ["node1", "0", "a.b_c-d", &"n".repeat(63)] {
            assert_eq!(NodeName::parse(good).unwrap().as_str(), good);
        }
        for bad in ["", "a b", "-a", ".a", "Node1", "ä", &"n".repeat(64)] {
            let message = NodeName::parse(bad).unwrap_err().to_string();
            assert!(message.contains("[a-z0-9][a-z0-9._-]{0,62}"), "{bad:?}: {message}");
        }
    }

    #[test]
    fn groups_know_their_shard() {
        assert_eq!(GroupId::shard(ShardId(7)).as_shard(), Some(ShardId(7)));
        assert_eq!(GroupId::CONTROL.as_shard(), None);
        assert_eq!(GroupId::ORACLE.to_string(), "clock");
        assert_eq!(GroupId::shard(ShardId(7)).to_string(), "shard-7");
    }

    #[test]
    fn transaction_ids_are_read_back_from_text() {
        let id = TxnId { anchor: ShardId(3), start_ts: Timestamp(0x1f_00ab) };
        assert_eq!(id.to_string().parse::<TxnHandle>().unwrap(), id.handle());
        for bad in ["", "0", "3-1", "x"] {
            assert!(bad.parse::<TxnHandle>().is_err(), "{bad:?}");
        }
    }
}
