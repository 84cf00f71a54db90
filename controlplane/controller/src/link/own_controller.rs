//! The controller of this process. It starts when the cluster map gives the node a vote in the control group, and stops when
//! the group has agreed to do without the node.

use super::recall::recall_absentees;
use crate::controller::{Controller, ControllerConfig};
use crate::machine::ControlMachine;
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_raft::StateFault;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::{ClusterMap, GroupId, RaftId, boxed};
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};

/// A request to continue alone from this state.
struct Restart {
    state: Box<ClusterState>,
    done: oneshot::Sender<Result<(), StateFault>>,
}

/// The controller, while the node has one. Cheap to clone.
#[derive(Clone)]
pub struct OwnController {
    config: Arc<ControllerConfig>,
    running: Arc<Mutex<Option<Arc<Controller>>>>,
    /// [`Self::run`] carries out restarts, so that a caller who gives up cannot leave one half done.
    restarts: mpsc::Sender<Restart>,
    pending_restarts: Arc<tokio::sync::Mutex<mpsc::Receiver<Restart>>>,
}

impl OwnController {
    /// Starts the controller if the node votes or is to vote. `is_voter` is what its disk says about that, because votes
    /// may have moved since it became a member. Error: the controller's state or log cannot be read.
    #[boxed]
    pub async fn open(config: ControllerConfig, is_voter: Option<bool>) -> Result<Self, StateFault> {
        let membership = &config.membership;
        let is_voter = is_voter.unwrap_or(membership.is_first_voter(config.disk) || membership.wants_vote);
        let (restarts, pending) = mpsc::channel(1);
        let pending_restarts = Arc::new(tokio::sync::Mutex::new(pending));
        let own = Self { config: Arc::new(config), running: Arc::default(), restarts, pending_restarts };
        if is_voter {
            own.start().await?;
        }
        Ok(own)
    }

    #[must_use]
    pub fn get(&self) -> Option<Arc<Controller>> {
        self.running.lock().clone()
    }

    pub(super) fn disk(&self) -> RaftId {
        self.config.disk
    }

    /// Makes this node the only voter of the control group, with this state.
    pub(super) async fn restart_from(&self, state: ClusterState) -> Result<(), StateFault> {
        let stopped = || StateFault::new("waiting for the controller", "it has stopped");
        let (done, result) = oneshot::channel();
        self.restarts.send(Restart { state: Box::new(state), done }).await.map_err(|_| stopped())?;
        result.await.map_err(|_| stopped())?
    }

    /// The controller runs again afterwards, with its earlier state if the new one could not be stored.
    async fn restart(&self, Restart { state, done }: Restart) -> Result<(), StateFault> {
        // Another request may have come first, or the node may have lost its vote.
        if self.get().is_none_or(|controller| controller.state.borrow().version >= state.version) {
            drop(done.send(Err(StateFault::new("replacing the state", "it has changed; repeat the command"))));
            return Ok(());
        }
        let groups = &self.config.groups;
        *self.running.lock() = None;
        groups.stop(GroupId::CONTROL).await;
        let (mut machine, _) = ControlMachine::open(self.config.file.clone())?;
        let snapshot = Box::new(vec![Bytes::from(state.to_bytes())].into_iter());
        let replaced = groups.restart_alone(GroupId::CONTROL, &mut machine, snapshot).await;
        self.start().await?;
        drop(done.send(replaced));
        Ok(())
    }

    async fn start(&self) -> Result<(), StateFault> {
        let controller = Controller::start(&self.config).await?;
        *self.running.lock() = Some(controller);
        Ok(())
    }

    /// Stops the controller, and deletes its replica of the control group.
    async fn remove(&self) -> Result<(), StateFault> {
        *self.running.lock() = None;
        self.config.groups.remove(GroupId::CONTROL).await?;
        self.config.file.remove().map_err(|error| StateFault::new("deleting the control group replica", error))
    }

    /// Does the work of the control leader whenever this node leads, and follows the map. Returns only if the replica of
    /// the control group cannot be opened or deleted, which ends the process.
    #[boxed]
    pub async fn run(self, mut map: watch::Receiver<Option<Arc<ClusterMap>>>) {
        let mut restarts = self.pending_restarts.lock().await;
        loop {
            let controller = self.get();
            let is_running = controller.is_some();
            let differs = |map: &Option<Arc<ClusterMap>>| {
                map.as_ref().and_then(|map| votes(map, self.config.disk)) == Some(!is_running)
            };
            let work = async {
                let Some(controller) = controller else { return std::future::pending().await };
                tokio::join!(controller.run(), recall_absentees(&controller));
            };
            let restart = tokio::select! {
                has_changed = async { map.wait_for(differs).await.is_ok() } => match has_changed {
                    true => None,
                    false => return,
                },
                Some(restart) = restarts.recv() => Some(restart),
                () = work => return,
            };
            let changed = if let Some(restart) = restart {
                tracing::warn!("the control group continues from this node alone");
                self.restart(restart).await
            } else if is_running {
                tracing::info!("this node is no longer a voter in the control group");
                self.remove().await
            } else {
                tracing::info!("this node is becoming a voter in the control group");
                self.start().await
            };
            if let Err(fault) = changed {
                return (self.config.groups.config().on_fatal)(GroupId::CONTROL, fault.into());
            }
        }
    }
}

/// Whether the node with this disk is to vote in the control group. `None`: the map does not have the node yet.
#[must_use]
pub fn votes(map: &ClusterMap, disk: RaftId) -> Option<bool> {
    map.nodes.iter().find(|node| node.raft_id == disk).map(|node| node.controller)
}
