//! What the coordinator needs of the control plane.

use async_trait::async_trait;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{CallId, ContainerChange, ContainerName, ControlRequest, ControlResponse, MapContainer};

/// Reaches the control leader.
#[async_trait]
pub trait ControlPlane: Send + Sync + 'static {
    /// Has the control leader carry out a request, and fetches the map with its effect.
    async fn call(&self, request: ControlRequest) -> Result<ControlResponse, CoordinatorError>;

    /// Fetches the newest map, because a container may just have been created through another node. Error: this node's
    /// map may still be outdated.
    async fn refresh(&self) -> Result<(), CoordinatorError>;
}

impl dyn ControlPlane {
    /// Requests any change but a deletion. Returns the container, and whether the request changed it.
    pub async fn change_container(
        &self,
        name: &ContainerName,
        change: ContainerChange,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        match self.call(ControlRequest::container(name, change, call_id)).await? {
            ControlResponse::Container(container, is_changed) => Ok((*container, is_changed)),
            other @ (ControlResponse::Done | ControlResponse::Deleted(_) | ControlResponse::Checkpoint(_)) => {
                Err(CoordinatorError::Internal {
                    what: "changing a container",
                    reason: format!("unexpected response {other:?}"),
                })
            }
        }
    }
}
