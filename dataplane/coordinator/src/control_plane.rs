//! What the coordinator needs of the control plane.

use async_trait::async_trait;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{
    CallId, ContainerId, ContainerName, ContainerOptions, ControlRequest, IndexChange, MapContainer, RetentionChange,
    RulesUpdate,
};

/// Changes containers in the control plane. Attempts with the same `call_id` change it once and get the same answer.
#[async_trait]
pub trait ControlPlane: Send + Sync + 'static {
    /// Creates a container. The second value is false if a container with the same options existed and `if_not_exists`
    /// is set.
    async fn create_container(
        &self,
        name: &ContainerName,
        options: &ContainerOptions,
        if_not_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError>;

    /// Removes a container from the map and returns its number; the shards remove its documents later. `None` if there
    /// was no such container and `if_exists` is set.
    async fn delete_container(
        &self,
        name: &ContainerName,
        if_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<Option<ContainerId>, CoordinatorError>;

    /// Gives a container another name, and returns it.
    async fn rename_container(
        &self,
        name: &ContainerName,
        new_name: &ContainerName,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError>;

    /// Changes the settings of a container, and returns it.
    async fn update_container(
        &self,
        name: &ContainerName,
        change: RetentionChange,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError>;

    /// Replaces the rules of a container. The second value is false if another change came first.
    async fn set_rules(
        &self,
        name: &ContainerName,
        update: &RulesUpdate,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError>;

    /// Changes the indexes of a container. The second value is false if nothing was left to change.
    async fn change_indexes(
        &self,
        name: &ContainerName,
        change: &IndexChange,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError>;

    /// Has the control leader carry out a request, and fetches the map with its effect.
    async fn call(&self, request: &ControlRequest) -> Result<(), CoordinatorError>;

    /// Fetches the newest map, because a container may just have been created through another node. Error: this node's
    /// map may still be outdated.
    async fn refresh(&self) -> Result<(), CoordinatorError>;
}
