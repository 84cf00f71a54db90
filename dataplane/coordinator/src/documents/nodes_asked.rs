//! Remembers which nodes have said that they understand something which those of older releases do not.

use crate::limits::SILENT_NODE_REMEMBERED_MS;
use crate::shards::transport::{OLDER_RELEASE, TransportError};
use parking_lot::Mutex;
use phoenixmldb_types::RaftId;
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

/// The answers of the other nodes to one question.
#[derive(Default)]
pub(crate) struct NodesAsked(Mutex<HashMap<RaftId, Answer>>);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Answer {
    Understands,
    /// The node was silent at this time.
    Silent(Instant),
}

impl NodesAsked {
    /// Whether a node has to be asked.
    pub(crate) fn is_open(&self, node: RaftId) -> bool {
        match self.0.lock().get(&node) {
            Some(Answer::Understands) => false,
            Some(Answer::Silent(at)) => at.elapsed() >= Duration::from_millis(SILENT_NODE_REMEMBERED_MS),
            None => true,
        }
    }

    pub(crate) fn has_answered(&self, node: RaftId) -> bool {
        self.0.lock().get(&node) == Some(&Answer::Understands)
    }

    /// Remembers what a node has answered. Returns false if it is an older node, which does not understand the request.
    pub(crate) fn record<T>(&self, node: RaftId, answer: &Result<T, TransportError>) -> bool {
        let judged = judge(answer);
        if let Some(answer) = judged {
            self.0.lock().insert(node, answer);
        }
        judged.is_some()
    }
}

/// What an answer says about the release of the node; `None`: it is an older one.
fn judge<T>(answer: &Result<T, TransportError>) -> Option<Answer> {
    match answer {
        // What `NameError` says, in all releases.
        Err(TransportError::Failed(reason)) if reason.starts_with("document name ") => None,
        Err(TransportError::Failed(reason)) if reason == OLDER_RELEASE => None,
        Err(TransportError::Unreachable(_) | TransportError::Lost(_)) => Some(Answer::Silent(Instant::now())),
        Ok(_)
        | Err(
            TransportError::Failed(_)
            | TransportError::NotLeader { .. }
            | TransportError::NoQuorum { .. }
            | TransportError::NoReplica
            | TransportError::Clock(_)
            | TransportError::ContainerDropped(_)
            | TransportError::TooOld { .. }
            | TransportError::Overloaded(_)
            | TransportError::ReadOnly(_)
            | TransportError::Query { .. },
        ) => Some(Answer::Understands),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::DocumentName;

    #[test]
    fn a_node_that_refuses_the_name_is_an_older_one() {
        let refused = DocumentName::parse("a?b").unwrap_err().to_string();
        assert_eq!(judge::<()>(&Err(TransportError::Failed(refused))), None);
        for error in [TransportError::NoReplica, TransportError::Failed("disk".to_owned())] {
            assert_eq!(judge::<()>(&Err(error)), Some(Answer::Understands));
        }
        let silent = judge::<()>(&Err(TransportError::Lost(String::new())));
        assert!(matches!(silent, Some(Answer::Silent(_))));
    }
}
