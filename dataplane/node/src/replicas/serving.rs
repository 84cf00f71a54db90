//! Turns requests away from a shard that a split has sealed, or has not opened yet.

use super::Replicas;
use crate::error::failed;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::{Outcome, Refusal};
use phoenixmldb_store::Snapshot;
use phoenixmldb_types::ShardId;

pub(crate) fn check(view: &dyn Snapshot, shard: ShardId) -> Result<(), TransportError> {
    let state = SplitState::load(view, shard).map_err(|error| failed(&error))?;
    state.and_then(|state| state.refusal()).map_or(Ok(()), |refusal| check_refusal(&refusal))
}

/// Fails if a split caused the refusal, so that the caller retries instead of reporting it.
fn check_refusal(refusal: &Refusal) -> Result<(), TransportError> {
    match refusal {
        Refusal::Sealed(epoch) => Err(TransportError::Sealed { epoch: *epoch }),
        Refusal::Closed => Err(TransportError::Opening),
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
