//! Connects the coordinators with the control plane.

use super::{World, controllers};
use phoenixmldb_coordinator::{ControlPlane, CoordinatorError};
use phoenixmldb_types::{CallId, ContainerId, ContainerName, ContainerOptions, IndexChange, MapContainer};
use std::sync::{Arc, Weak};

/// A coordinator's access to the control plane. With a control plane, the newest map comes over the network. All other
/// calls always succeed: maps that arrive late test what happens to a node that is cut off.
pub(super) struct ControlPlaneLink {
    world: Weak<World>,
    at: usize,
}

impl ControlPlaneLink {
    pub(super) fn new(world: &Arc<World>, at: usize) -> Self {
        Self { world: Arc::downgrade(world), at }
    }

    fn world(&self) -> Result<Arc<World>, CoordinatorError> {
        let (what, reason) = ("asking the control plane", "the simulation is over".to_owned());
        self.world.upgrade().ok_or(CoordinatorError::Internal { what, reason })
    }
}

#[async_trait::async_trait]
impl ControlPlane for ControlPlaneLink {
    async fn create_container(
        &self,
        name: &ContainerName,
        _: &ContainerOptions,
        _: bool,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let map = self.world()?.change_container(name, true, call_id).await;
        self.refresh().await;
        let there = map.container(name).cloned();
        Ok((there.ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })?, true))
    }

    async fn delete_container(
        &self,
        name: &ContainerName,
        _: bool,
        call_id: Option<CallId>,
    ) -> Result<Option<ContainerId>, CoordinatorError> {
        let world = self.world()?;
        let deleted = world.map().container(name).map(|known| known.id);
        world.change_container(name, false, call_id).await;
        self.refresh().await;
        Ok(deleted)
    }

    async fn rename_container(
        &self,
        _: &ContainerName,
        _: &ContainerName,
        _: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError> {
        Err(CoordinatorError::Internal { what: "renaming a container", reason: "no workload does that".to_owned() })
    }

    async fn change_indexes(
        &self,
        name: &ContainerName,
        change: &IndexChange,
        _: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let map = self.world()?.change_indexes(name, change).await;
        self.refresh().await;
        let there = map.container(name).cloned();
        Ok((there.ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })?, true))
    }

    async fn refresh(&self) {
        let Ok(world) = self.world() else { return };
        if world.config.controllers {
            return controllers::refresh(&world, self.at).await;
        }
        world.nodes[self.at].offer_map(&world.map());
    }
}
