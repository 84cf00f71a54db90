//! Which node has sent a message, as far as its connection proves it, and the error for a malformed one.

use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Code, Connection, RaftId};

pub(super) fn invalid(error: impl std::fmt::Display) -> tonic::Status {
    PublicError::new(Code::InvalidArgument, error.to_string()).into()
}

/// The node that a caller is, as its certificate proves.
#[must_use]
pub fn proven(by: Option<&Connection>) -> Option<RaftId> {
    by?.identity.as_ref()?.disk()
}

/// Checks that a message about a node comes from that node, as far as its connection proves anything.
pub(super) fn check_sender(by: Option<&Connection>, raft_id: u64) -> Result<(), PublicError> {
    match proven(by) {
        Some(caller) if caller.0 != raft_id => {
            let message =
                format!("the caller's certificate belongs to {caller}, but the message is from {}", RaftId(raft_id));
            Err(PublicError::new(Code::IdentityMismatch, message))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{Identity, NodeName};

    #[test]
    fn a_node_speaks_for_itself_only() {
        let remote = "10.0.0.1:7".parse().unwrap();
        let node = Identity::Node { name: NodeName::parse("node2").unwrap(), raft_id: RaftId(2) };
        let (plain, node2) = (Connection::plain(remote), Connection::tls(remote, Some(node)));
        assert!(check_sender(None, 3).is_ok() && check_sender(Some(&plain), 3).is_ok());
        assert!(check_sender(Some(&node2), 2).is_ok());
        assert_eq!(check_sender(Some(&node2), 3).unwrap_err().code, Code::IdentityMismatch);
    }
}
