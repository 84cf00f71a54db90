//! What `scaling_advice` has to know about a query.

use phoenixmldb_types::ContainerId;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xquery::shards::ShardRequest;

/// A request that has gone to all shards of its container.
#[derive(Clone, Debug)]
pub struct SpreadRead {
    pub(crate) container: ContainerId,
    pub(crate) request: ShardRequest,
    pub(crate) current: Moment,
}

/// Compares only what tells two reads of one query apart.
impl PartialEq for SpreadRead {
    fn eq(&self, other: &Self) -> bool {
        self.container == other.container && self.request.operator == other.request.operator
    }
}
