//! What a document needs in the [value directories](phoenixmldb_types::value_directory) of its container. Only the coordinator of a
//! write knows its claims: they are neither sent nor stored.

use crate::posting::Group;

/// What a claim adds to the memory of a transaction, with its entry, in bytes.
pub const CLAIM_BYTES: usize = 256;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Claim {
    /// The number of the directory.
    pub directory: u64,
    pub value: ClaimedValue,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ClaimedValue {
    Known(ValueKey),
    /// A value that is not of the index's type.
    Unfit,
    /// More values than an index keeps.
    TooMany,
}

/// One value, or one value of each path of a compound index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ValueKey {
    /// What a query looks up. Long texts and large numbers can share it, as they share a posting.
    pub bucket: Group,
    /// A cryptographic hash of the whole value.
    pub digest: [u8; 32],
}
