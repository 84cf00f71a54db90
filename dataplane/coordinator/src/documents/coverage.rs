//! The shards that one attempt of a stale read may use; see `stale_attempts`.

use parking_lot::Mutex;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::ShardId;
use std::collections::BTreeSet;

pub struct Coverage {
    pub(super) read: Read,
    /// The shards whose resolved timestamps have gone into `read`.
    pub(super) covered: BTreeSet<ShardId>,
    pub(super) wanted: Mutex<BTreeSet<ShardId>>,
}
