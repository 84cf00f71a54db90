//! Lets the coordinator of this node create, change and delete containers through the control leader, and its scrub
//! report to it.

use phoenixmldb_node::{ComparisonLog, ControlPlane, CoordinatorError};
use phoenixmldb_process::Link;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::ShardFinding;
use phoenixmldb_types::{
    CallId, ContainerId, ContainerName, ContainerOptions, ControlRequest, IndexChange, MapContainer, RetentionChange,
    RulesUpdate, ShardId,
};

pub(crate) struct Control(pub(crate) Link);

fn refused(error: PublicError) -> CoordinatorError {
    CoordinatorError::Control { code: error.code, message: error.message, help: error.help }
}

#[phoenixmldb_types::boxed]
impl ControlPlane for Control {
    async fn create_container(
        &self,
        name: &ContainerName,
        options: &ContainerOptions,
        if_not_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        self.0
            .then_fetch_map(self.0.client().create_container(name, options, if_not_exists, call_id))
            .await
            .map_err(refused)
    }

    async fn delete_container(
        &self,
        name: &ContainerName,
        if_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<Option<ContainerId>, CoordinatorError> {
        self.0.then_fetch_map(self.0.client().delete_container(name, if_exists, call_id)).await.map_err(refused)
    }

    async fn rename_container(
        &self,
        name: &ContainerName,
        new_name: &ContainerName,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError> {
        self.0.then_fetch_map(self.0.client().rename_container(name, new_name, call_id)).await.map_err(refused)
    }

    async fn set_rules(
        &self,
        name: &ContainerName,
        update: &RulesUpdate,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        self.0.then_fetch_map(self.0.client().set_rules(name, update, call_id)).await.map_err(refused)
    }

    async fn update_container(
        &self,
        name: &ContainerName,
        change: RetentionChange,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError> {
        self.0.then_fetch_map(self.0.client().update_container(name, change, call_id)).await.map_err(refused)
    }

    async fn change_indexes(
        &self,
        name: &ContainerName,
        change: &IndexChange,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        self.0.then_fetch_map(self.0.client().change_indexes(name, change, call_id)).await.map_err(refused)
    }

    async fn call(&self, request: &ControlRequest) -> Result<(), CoordinatorError> {
        self.0.client().call(request).await.map_err(refused)?;
        self.refresh().await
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
            .map_err(|error| error.message)
    }
}
