//! Lets the coordinator of this node create, change and delete containers through the control leader, and its scrub
//! report to it.

use phoenixmldb_node::{ComparisonLog, ControlPlane, CoordinatorError};
use phoenixmldb_process::Link;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::ShardFinding;
use phoenixmldb_types::{ControlRequest, ControlResponse, ShardId};

pub(crate) struct Control(pub(crate) Link);

fn refused(error: PublicError) -> CoordinatorError {
    CoordinatorError::Control { code: error.code, message: error.message, help: error.help }
}

#[phoenixmldb_types::boxed]
impl ControlPlane for Control {
    async fn call(&self, request: ControlRequest) -> Result<ControlResponse, CoordinatorError> {
        self.0.call(request).await.map_err(refused)
    }

    async fn refresh(&self) -> Result<(), CoordinatorError> {
        self.0.fetch_map().await.map_err(refused)
    }
}

#[phoenixmldb_types::boxed]
impl ComparisonLog for Control {
    async fn record(&self, shard: ShardId, difference: String) -> Result<(), String> {
        self.0
            .client()
            .record_check(&[ShardFinding { shard: shard.0, difference }])
            .await
            .map(drop)
            .map_err(|error| error.message)
    }
}
