//! Starts the production control plane on a simulated node: its controller, its link and its service.
//!
//! This file supplies only what a process would: a disk, a report for heartbeats, and the outcome of the greetings by
//! which the first three nodes found the cluster. Greetings and certificates are not simulated.

use super::config::{CONTROLLERS, cluster_id, node_name};
use super::peer_port::{Caller, SimDialer};
use super::{ClusterConfig, Node, World};
use futures::FutureExt;
use parking_lot::Mutex;
use phoenixmldb_controller::link::{
    ClientConfig, ControlClient, Link, LinkConfig, NodeReport, OwnController, Registration, Reporter, votes,
};
use phoenixmldb_controller::membership::{Member, Membership};
use phoenixmldb_controller::service::{CertificateAuthority, ControlRpc, Identities};
use phoenixmldb_controller::state_file::StateFile;
use phoenixmldb_controller::{Controller, ControllerConfig};
use phoenixmldb_node::metrics::export::NodeMetrics;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::{Greeting, HeartbeatRequest, NodeDescription, RecallRequest, RecallResponse};
use phoenixmldb_raft::testing::SimLog;
use phoenixmldb_raft::{Addresses, Groups, StateFault};
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{CallId, ClusterMap, Code, GroupId, RaftId};
use prost::Message;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, io};
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

const NO_ROOM: &str = "the disk has no room or no power";

/// Time between two looks at a disk that hangs, in milliseconds.
const HUNG_DISK_POLL_MS: u64 = 50;

/// The state of a controller, on the same disk as the log.
pub(super) struct SimStateFile {
    pub(super) content: Mutex<Option<Vec<u8>>>,
    pub(super) disk: SimLog,
}

impl fmt::Display for SimStateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the state of the control plane")
    }
}

impl StateFile for SimStateFile {
    fn read(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.content.lock().clone())
    }

    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        if !self.disk.is_writable() {
            return Err(io::Error::other(NO_ROOM));
        }
        *self.content.lock() = Some(bytes.to_vec());
        Ok(())
    }

    fn remove(&self) -> io::Result<()> {
        *self.content.lock() = None;
        Ok(())
    }
}

fn membership(config: ClusterConfig, own: u64) -> Membership {
    let voter = |id: u64| Member {
        name: node_name(id),
        raft_id: RaftId(id),
        peer_address: format!("{}:5433", node_name(id)),
        data: config.has_data(id),
    };
    Membership {
        cluster_id: cluster_id(),
        incarnation: config.site.to_owned(),
        voters: (1..=CONTROLLERS.min(config.nodes)).map(voter).collect(),
        founder: own == 1,
        // A dedicated controller with a new disk.
        wants_vote: own > config.nodes && !config.has_data(own),
        settings: None,
    }
}

/// A client that knows the addresses of all first nodes. The operator, whose `own` is 0, also knows the spare ones. `number`
/// sets its call ids apart from those of other clients.
pub(super) fn client(dialer: SimDialer, config: ClusterConfig, own: u64, number: u64) -> ControlClient {
    let calls = AtomicU64::new(0);
    let next = move || u128::from(u64::MAX - number) << 64 | u128::from(calls.fetch_add(1, Ordering::Relaxed));
    ControlClient::new(ClientConfig {
        membership: &membership(config, own),
        own: RaftId(own),
        given: (1..=config.nodes + if own == 0 { config.spare_nodes } else { 0 })
            .map(|id| format!("{}:5433", node_name(id)))
            .collect(),
        dialer: Arc::new(dialer),
        new_call_id: Box::new(move || CallId(next())),
    })
}

/// There is one cluster, and every node can be reached at its address.
struct SimIdentities {
    disk: u64,
}

#[phoenixmldb_types::boxed]
impl Identities for SimIdentities {
    fn check_cluster(&self, _: &str, _: &str) -> Result<(), Status> {
        Ok(())
    }

    fn hello(&self, _: Greeting) -> Result<Greeting, Status> {
        Err(Status::unimplemented("greetings are not simulated"))
    }

    fn recall(&self, request: RecallRequest) -> RecallResponse {
        RecallResponse { has_lost_identity: request.raft_id != self.disk, ..RecallResponse::default() }
    }

    async fn check_registration(&self, _: &Controller, _: &NodeDescription) -> Result<(), Status> {
        Ok(())
    }

    fn authority(&self) -> Result<&dyn CertificateAuthority, PublicError> {
        Err(PublicError::new(Code::Unsupported, "certificates are not simulated"))
    }
}

pub(super) struct SimReporter {
    pub(super) world: Weak<World>,
    pub(super) at: usize,
    pub(super) metrics: Arc<NodeMetrics>,
    pub(super) started: Instant,
}

#[phoenixmldb_types::boxed]
impl Reporter for SimReporter {
    async fn report(&mut self, map: Option<Arc<ClusterMap>>) -> NodeReport {
        let Some(world) = self.world.upgrade() else { return NodeReport::default() };
        let (load, groups) = self.metrics.load();
        let load = NodeLoad { wall_ms: world.nodes[self.at].clock.wall_ms(), ..load };
        let heartbeat = HeartbeatRequest {
            uptime_s: self.started.elapsed().as_secs(),
            command_generation: world.generation_of_nodes(),
            load: load.encode_to_vec().into(),
            ..HeartbeatRequest::default()
        };
        NodeReport { heartbeat, groups: groups.into_iter().collect(), map }
    }

    fn delivered(&mut self) {}

    fn registered(&mut self, outcome: Registration<'_>) {
        let Some(world) = self.world.upgrade() else { return };
        match outcome {
            Registration::Accepted => *world.nodes[self.at].refusal.lock() = None,
            Registration::Refused(error) => *world.nodes[self.at].refusal.lock() = Some(error.clone()),
            Registration::Pending(_) | Registration::Replaced { .. } => {}
        }
    }

    fn map_checked(&mut self) {}
}

/// The control plane's part of a process.
pub(super) struct ControlRole {
    pub(super) controller: OwnController,
    pub(super) link: Link,
}

impl ControlRole {
    /// Error: the replica of the control group cannot be opened.
    pub(super) async fn start(
        world: &Arc<World>,
        at: usize,
        groups: &Arc<Groups>,
        clock: Arc<dyn Clock>,
        has_ended: watch::Receiver<bool>,
    ) -> Result<Self, StateFault> {
        let node = &world.nodes[at];
        let caller = Caller::Process { id: node.id, has_ended: has_ended.clone() };
        let dialer = SimDialer { world: Arc::downgrade(world), caller };
        let stored_map = node.map.borrow().as_deref().cloned();
        let config = ControllerConfig {
            own: node.name.clone(),
            disk: RaftId(node.id),
            file: node.controller.clone(),
            groups: groups.clone(),
            membership: membership(world.config, node.id),
            settings: world.settings(),
            clock,
            dialer: Arc::new(dialer.clone()),
            first_authorities: None,
        };
        let is_voter = stored_map.as_ref().and_then(|map| votes(map, RaftId(node.id)));
        let controller = OwnController::open(config, is_voter).await?;
        let boot_id = world.boots.fetch_add(1, Ordering::Relaxed) + 1;
        let weak = Arc::downgrade(world);
        let store = move |map| store_map(weak.clone(), at, has_ended.clone(), map).boxed();
        let link = Link::new(LinkConfig {
            client: client(dialer, world.config, node.id, boot_id),
            node: NodeDescription {
                data: world.config.has_data(node.id),
                zone: super::config::zone_of(node.id, world.config.zones),
                ..description(node, boot_id, controller.get().is_some())
            },
            can_vote: !world.config.dedicated || !world.config.has_data(node.id),
            stored_map,
            has_lost_map: false,
            store: Arc::new(store),
            addresses: Addresses::default(),
        });
        Ok(Self { controller, link })
    }

    pub(super) fn service(&self, disk: u64) -> ControlRpc {
        ControlRpc::new(Arc::new(SimIdentities { disk }), self.controller.clone(), self.link.clone())
    }
}

async fn store_map(
    world: Weak<World>,
    at: usize,
    has_ended: watch::Receiver<bool>,
    map: Arc<ClusterMap>,
) -> Result<(), String> {
    while world.upgrade().is_some_and(|world| world.nodes[at].log.is_hanging()) {
        tokio::time::sleep(Duration::from_millis(HUNG_DISK_POLL_MS)).await;
    }
    let world = world.upgrade().filter(|world| world.nodes[at].log.is_writable() && !*has_ended.borrow());
    let world = world.filter(|world| !world.nodes[at].keeps_its_map.load(Ordering::Relaxed)).ok_or(NO_ROOM)?;
    world.adopt_map(ClusterMap::clone(&map));
    world.nodes[at].map.send_replace(Some(map));
    Ok(())
}

fn description(node: &Node, boot_id: u64, controller: bool) -> NodeDescription {
    NodeDescription {
        name: node.name.to_string(),
        raft_id: node.id,
        client_address: format!("{}:5432", node.name),
        peer_address: node.peer().address,
        controller,
        boot_id,
        ..NodeDescription::default()
    }
}

impl World {
    /// The state of the control leader. `None`: there is no leader.
    #[must_use]
    pub fn control_state(&self) -> Option<Arc<ClusterState>> {
        Some(self.leading(GroupId::CONTROL)?.controller()?.state().borrow().clone())
    }
}
