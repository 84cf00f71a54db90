//! Ids of transactions: `65a1c0de4200001@node1`, and in a cluster with users `65a1c0de4200001.5f0c9a7b21d4e836@node1`.
//!
//! The part behind the dot proves who has begun the transaction. It is made of a secret that all nodes share, so that any
//! node can settle a transaction whose own node is lost for the caller who has begun it, and for no stranger who guesses
//! its id.

use super::wire::invalid;
use phoenixmldb_types::{Access, NodeName, TxnHandle};
use sha2::{Digest, Sha256};
use tonic::Status;

/// An id as a client has sent it.
pub(super) struct TransactionId<'a> {
    pub(super) handle: TxnHandle,
    proof: Option<&'a str>,
    /// The node that keeps the transaction.
    pub(super) node: Option<NodeName>,
}

/// The proof that a caller has begun a transaction; `None` in an open cluster. All callers without a login are one.
fn proof(access: &Access, handle: TxnHandle, user: Option<&str>) -> Option<String> {
    if access.is_open() {
        return None;
    }
    let mut hash = Sha256::new();
    hash.update(access.transaction_key.0.as_bytes());
    hash.update([0, u8::from(user.is_some())]);
    hash.update(handle.0.0.to_be_bytes());
    hash.update(user.unwrap_or_default().as_bytes());
    Some(hex::encode(&hash.finalize()[..8]))
}

/// The id that the caller who has begun a transaction gets for all its other calls.
pub(super) fn id_for(access: &Access, handle: TxnHandle, node: &NodeName, user: Option<&str>) -> String {
    match proof(access, handle, user) {
        Some(proof) => format!("{handle}.{proof}@{node}"),
        None => format!("{handle}@{node}"),
    }
}

impl<'a> TransactionId<'a> {
    /// Reads an id, with or without proof and node.
    pub(super) fn parse(text: &'a str) -> Result<Self, Status> {
        let (id, node) = text.split_once('@').map_or((text, None), |(id, node)| (id, Some(node)));
        let (handle, proof) = id.split_once('.').map_or((id, None), |(handle, proof)| (handle, Some(proof)));
        let handle = handle.parse().map_err(|error| invalid("transaction_id", error))?;
        let node = node.map(NodeName::parse).transpose().map_err(|error| invalid("transaction_id", error))?;
        Ok(Self { handle, proof, node })
    }

    /// Whether the id proves that this user has begun the transaction.
    pub(super) fn proves(&self, access: &Access, user: Option<&str>) -> bool {
        self.proof.is_some() && self.proof.map(str::to_owned) == proof(access, self.handle, user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::Timestamp;
    use phoenixmldb_types::access::{Hidden, User};

    #[test]
    fn an_id_proves_who_has_begun_the_transaction() {
        let users = [("anna".to_owned(), User::default())].into();
        let access = Access { users, transaction_key: Hidden("secret".into()), ..Access::default() };
        let (handle, node) = (TxnHandle(Timestamp(0x2a)), NodeName::parse("node1").unwrap());
        let id = id_for(&access, handle, &node, Some("anna"));
        let read = TransactionId::parse(&id).unwrap();
        assert_eq!((read.handle, read.node.as_ref()), (handle, Some(&node)));
        assert!(read.proves(&access, Some("anna")));
        assert!(!read.proves(&access, Some("bob")) && !read.proves(&access, None));
        let other = Access { transaction_key: Hidden("another".into()), ..access.clone() };
        assert!(!read.proves(&other, Some("anna")), "in another cluster");
        let guessed = TransactionId::parse("2b.0000000000000000").unwrap();
        assert!(!guessed.proves(&access, Some("anna")));
    }

    #[test]
    fn ids_of_an_open_cluster_have_no_proof() {
        let (handle, node) = (TxnHandle(Timestamp(0x2a)), NodeName::parse("node1").unwrap());
        assert_eq!(id_for(&Access::default(), handle, &node, None), "2a@node1");
        assert!(!TransactionId::parse("2a@node1").unwrap().proves(&Access::default(), None));
        assert!(TransactionId::parse("x").is_err() && TransactionId::parse("2a@no de").is_err());
    }
}
