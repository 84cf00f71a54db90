//! The controller of this process. It starts when the cluster map gives the node a vote in the control group, and stops when
//! the group has agreed to do without the node.

use super::recall::recall_absentees;
use phoenixmldb_controller::Controller;
use phoenixmldb_controller::machine::STATE_FILE;
use phoenixmldb_controller::membership::Membership;
use phoenixmldb_raft::{Groups, StateFault};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{ClusterMap, GroupId, NodeName, RaftId, Settings};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// What a controller is started with.
pub struct ControllerConfig {
    pub own: NodeName,
    pub disk: RaftId,
    pub data: PathBuf,
    pub groups: Arc<Groups>,
    pub membership: Membership,
    pub settings: Settings,
    pub clock: Arc<dyn Clock>,
}

/// The controller, while the node has one. Cheap to clone.
#[derive(Clone)]
pub struct OwnController {
    config: Arc<ControllerConfig>,
    running: Arc<watch::Sender<Option<Arc<Controller>>>>,
}

impl OwnController {
    #[must_use]
    pub fn new(config: ControllerConfig) -> Self {
        Self { config: Arc::new(config), running: Arc::default() }
    }

    #[must_use]
    pub fn get(&self) -> Option<Arc<Controller>> {
        self.running.borrow().clone()
    }

    /// Starts the controller. Error: its state or its log cannot be read.
    pub async fn start(&self) -> Result<(), StateFault> {
        let ControllerConfig { own, data, groups, membership, settings, clock, .. } = &*self.config;
        let (own, membership, settings) = (own.clone(), membership.clone(), settings.clone());
        let controller = Controller::start(own, data, groups, membership, settings, clock.clone()).await?;
        self.running.send_replace(Some(controller));
        Ok(())
    }

    /// Stops the controller, and deletes its copy of the control group.
    async fn remove(&self) -> Result<(), StateFault> {
        self.running.send_replace(None);
        self.config.groups.remove(GroupId::CONTROL).await?;
        match fs_err::remove_file(self.config.data.join(STATE_FILE)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(StateFault::new("deleting the control group replica", error))
            }
            _ => Ok(()),
        }
    }

    /// Does the work of the control leader whenever this node leads, and follows the map. Never returns, unless the copy of
    /// the control group cannot be opened or deleted: then the process should end.
    pub async fn run(self, mut map: watch::Receiver<Option<Arc<ClusterMap>>>) {
        let mut work: Option<JoinHandle<()>> = None;
        loop {
            let is_to_vote = map.borrow_and_update().as_ref().and_then(|map| votes(map, self.config.disk));
            let changed = match (is_to_vote, self.get()) {
                (Some(true), None) => {
                    tracing::info!("this node is becoming a voter in the control group");
                    self.start().await
                }
                (Some(false), Some(_)) => {
                    tracing::info!("this node is no longer a voter in the control group");
                    work.take().iter().for_each(JoinHandle::abort);
                    self.remove().await
                }
                _ => Ok(()),
            };
            if let Err(fault) = changed {
                (self.config.groups.config().on_fatal)(GroupId::CONTROL, fault.to_string());
                return;
            }
            if let Some(controller) = self.get()
                && work.is_none()
            {
                work = Some(tokio::spawn(async move {
                    tokio::join!(controller.clone().run(), recall_absentees(controller.clone()));
                }));
            }
            if map.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Whether the node with this disk is to vote in the control group. `None`: the map does not have the node yet.
#[must_use]
pub fn votes(map: &ClusterMap, disk: RaftId) -> Option<bool> {
    map.nodes.iter().find(|node| node.raft_id == disk).map(|node| node.controller)
}
