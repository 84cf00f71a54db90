//! Connects the coordinators with the control plane, or with the simulation's own map if there is none.

use super::World;
use crate::history::History;
use phoenixmldb_controller::link::Link;
use phoenixmldb_coordinator::{ControlPlane, CoordinatorError};
use phoenixmldb_node::ComparisonLog;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{ClusterMap, ContainerChange, ContainerRequest, ControlRequest, ControlResponse, ShardId};
use std::sync::{Arc, Weak};

pub(super) struct Linked(pub(super) Link);

fn refused(error: PublicError) -> CoordinatorError {
    CoordinatorError::Control { code: error.code, message: error.message, help: error.help }
}

#[phoenixmldb_types::boxed]
impl ControlPlane for Linked {
    async fn call(&self, request: ControlRequest) -> Result<ControlResponse, CoordinatorError> {
        self.0.call(request).await.map_err(refused)
    }

    async fn refresh(&self) -> Result<(), CoordinatorError> {
        self.0.fetch_map().await.map_err(refused)
    }
}

/// Takes the results of the scrub's comparisons.
pub(super) struct ExpectsEqualReplicas(pub(super) Arc<History>);

#[phoenixmldb_types::boxed]
impl ComparisonLog for ExpectsEqualReplicas {
    async fn record(&self, shard: ShardId, difference: String) -> Result<(), String> {
        if difference.is_empty() {
            self.0.note(&format!("the scrub finds the replicas of shard {shard} equal"));
        } else {
            self.0.violation("copies", format!("the scrub finds a difference in shard {shard}: {difference}"));
        }
        Ok(())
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
    async fn call(&self, request: ControlRequest) -> Result<ControlResponse, CoordinatorError> {
        let ControlRequest::Container(ContainerRequest { name, change, .. }) = &request else {
            return Err(not_simulated("calling the control leader"));
        };
        let map = match change {
            ContainerChange::Create { .. } => self.change(|world| world.change_container(name, true))?,
            ContainerChange::Retention(change) => self.change(|world| world.change_retention(name, *change))?,
            ContainerChange::Labels(labels) => self.change(|world| world.add_labels(name, labels))?,
            ContainerChange::Delete { .. } => {
                let mut deleted = None;
                self.change(|world| {
                    deleted = world.map().container(name).map(|known| known.id);
                    world.change_container(name, false);
                })?;
                return Ok(deleted.map_or(ControlResponse::Done, ControlResponse::Deleted));
            }
            ContainerChange::Rename(_) | ContainerChange::Rules(_) | ContainerChange::Indexes(_) => {
                return Err(not_simulated("changing a container"));
            }
        };
        let container =
            map.container(name).ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })?;
        Ok(ControlResponse::Container(container.clone().into(), true))
    }

    async fn refresh(&self) -> Result<(), CoordinatorError> {
        self.change(|_| {}).map(drop)
    }
}
