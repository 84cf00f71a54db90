//! Turns requests away from a shard that a split has sealed or has not opened yet, and those that its role rules out.

use super::Replicas;
use crate::error::failed;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::standby::{Duty, Role};
use phoenixmldb_shard::{Outcome, Refusal};
use phoenixmldb_store::Snapshot;
use phoenixmldb_types::{ShardId, Timestamp};

pub(crate) fn check(view: &dyn Snapshot, shard: ShardId) -> Result<(), TransportError> {
    let state = SplitState::load(view, shard).map_err(|error| failed(&error))?;
    state.and_then(|state| state.refusal()).map_or(Ok(()), |refusal| check_refusal(&refusal))
}

/// Fails unless the shard has all commits of its hashes, which a strong read needs.
pub(crate) fn check_open(view: &dyn Snapshot, shard: ShardId) -> Result<(), TransportError> {
    match Role::load(view, shard).map_err(|error| failed(&error))?.duty {
        Duty::Open => Ok(()),
        Duty::Fenced | Duty::Reverting | Duty::Following => check_refusal(&Refusal::Role),
    }
}

/// Fails if a split or the role of the shard caused the refusal, so that the caller retries instead of reporting it.
fn check_refusal(refusal: &Refusal) -> Result<(), TransportError> {
    match refusal {
        Refusal::Sealed(epoch) => Err(TransportError::Sealed { epoch: *epoch }),
        Refusal::Closed => Err(TransportError::Opening),
        // A coordinator that knows that the cluster is a standby says so itself.
        Refusal::Role => {
            Err(TransportError::Overloaded("the role of the primary is moving between two clusters".to_owned()))
        }
        _ => Ok(()),
    }
}

/// Decodes the reply to a log entry. An entry can follow the seal in the log although it was admitted before.
pub(crate) fn served_outcome(reply: &[u8]) -> Result<Outcome, TransportError> {
    let outcome = Outcome::from_bytes(reply).map_err(|error| failed(&error))?;
    if let Outcome::Refused(refusal) = &outcome {
        check_refusal(refusal)?;
    }
    Ok(outcome)
}

impl Replicas {
    /// A strong read calls this after its barrier. It may then finish on a shard that is sealed meanwhile: the children
    /// commit only above every timestamp that was issued before.
    pub(crate) fn check_serving(&self, shard: ShardId) -> Result<(), TransportError> {
        check(&*self.kv.latest(), shard)
    }

    /// The safe time, if the cluster is a standby. Error: the replica has another role than the map of this node says.
    pub(crate) fn safe_time(&self, shard: ShardId) -> Result<Option<Timestamp>, TransportError> {
        let role = Role::load(&*self.kv.latest(), shard).map_err(|error| failed(&error))?;
        let map = self.map.borrow();
        let site = &map.as_ref().ok_or(TransportError::NoReplica)?.site;
        if !role.agrees_with(site) {
            return Err(TransportError::Unreachable("the replica is changing its role".to_owned()));
        }
        Ok(site.standby.as_ref().map(|standby| standby.safe_time.unwrap_or_default()))
    }

    /// Whether the map says that the shard is the parent or a child of a running split, or that it is retired.
    pub(crate) fn is_in_transition(&self, shard: ShardId) -> bool {
        self.map.borrow().as_ref().is_some_and(|map| {
            let shards = &map.shards;
            shards.split_of(shard).is_some() || shards.retired.contains_key(&shard)
        })
    }

    /// Whether the map lists the shard as one that holds documents, and neither as planned nor as retired.
    pub(crate) fn is_listed(&self, shard: ShardId) -> bool {
        self.map.borrow().as_ref().is_some_and(|map| map.shards.shard(shard).is_some())
    }
}
