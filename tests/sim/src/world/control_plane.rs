//! Connects the coordinators with the control plane, or with the simulation's own map if there is none.

use super::World;
use phoenixmldb_controller::link::Link;
use phoenixmldb_coordinator::{ControlPlane, CoordinatorError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{
    CallId, ClusterMap, ContainerId, ContainerName, ContainerOptions, ControlRequest, IndexChange, MapContainer,
    RetentionChange, RulesUpdate,
};
use std::sync::{Arc, Weak};

pub(super) struct Linked(pub(super) Link);

fn refused(error: PublicError) -> CoordinatorError {
    CoordinatorError::Control { code: error.code, message: error.message, help: error.help }
}

#[phoenixmldb_types::boxed]
impl ControlPlane for Linked {
    async fn create_container(
        &self,
        name: &ContainerName,
        options: &ContainerOptions,
        if_not_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let created = self.0.client().create_container(name, options, if_not_exists, call_id);
        self.0.then_fetch_map(created).await.map_err(refused)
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

/// Without a control plane all calls succeed, and the other nodes learn of each change after a random delay.
pub(super) struct Scripted {
    pub(super) world: Weak<World>,
    pub(super) at: usize,
}

fn not_simulated(what: &'static str) -> CoordinatorError {
    CoordinatorError::Internal { what, reason: "that needs a simulation with a control plane".to_owned() }
}

impl Scripted {
    /// Returns the map that this node has afterwards.
    fn change(&self, change: impl FnOnce(&Arc<World>)) -> Result<Arc<ClusterMap>, CoordinatorError> {
        let (what, reason) = ("asking the control plane", "the simulation is over".to_owned());
        let world = self.world.upgrade().ok_or(CoordinatorError::Internal { what, reason })?;
        change(&world);
        world.nodes[self.at].offer_map(&world.map());
        Ok(world.map())
    }
}

#[phoenixmldb_types::boxed]
impl ControlPlane for Scripted {
    async fn create_container(
        &self,
        name: &ContainerName,
        _: &ContainerOptions,
        _: bool,
        _: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let there = self.change(|world| world.change_container(name, true))?.container(name).cloned();
        Ok((there.ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })?, true))
    }

    async fn delete_container(
        &self,
        name: &ContainerName,
        _: bool,
        _: Option<CallId>,
    ) -> Result<Option<ContainerId>, CoordinatorError> {
        let mut deleted = None;
        self.change(|world| {
            deleted = world.map().container(name).map(|known| known.id);
            world.change_container(name, false);
        })?;
        Ok(deleted)
    }

    async fn rename_container(
        &self,
        _: &ContainerName,
        _: &ContainerName,
        _: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError> {
        Err(not_simulated("renaming a container"))
    }

    async fn set_rules(
        &self,
        _: &ContainerName,
        _: &RulesUpdate,
        _: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        Err(not_simulated("setting the rules of a container"))
    }

    async fn update_container(
        &self,
        name: &ContainerName,
        change: RetentionChange,
        _: Option<CallId>,
    ) -> Result<MapContainer, CoordinatorError> {
        let there = self.change(|world| world.change_retention(name, change))?.container(name).cloned();
        there.ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })
    }

    async fn change_indexes(
        &self,
        _: &ContainerName,
        _: &IndexChange,
        _: Option<CallId>,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        Err(not_simulated("changing indexes through a coordinator"))
    }

    async fn call(&self, _: &ControlRequest) -> Result<(), CoordinatorError> {
        Err(not_simulated("calling the control leader"))
    }

    async fn refresh(&self) -> Result<(), CoordinatorError> {
        self.change(|_| {}).map(drop)
    }
}
