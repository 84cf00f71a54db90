//! What a node is started with.

use crate::callers::CallerRules;
use crate::sources::{Given, Row};
use crate::tls::TlsConfig;
use crate::users::GivenAccess;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{ClusterId, NodeName, Settings};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// What a node is started with. All values are checked.
#[derive(Clone)]
pub struct ProcessConfig {
    pub node_id: NodeName,
    /// The folder of the node.
    pub data: PathBuf,
    /// The address that the client port listens on; `::` for all.
    pub bind: String,
    /// The address that the peer port listens on.
    pub raft_bind: String,
    /// The client port; 0 for a free one.
    pub port: u16,
    /// The peer port; 0 for a free one.
    pub raft_port: u16,
    /// Host or `host:port` under which others reach the client port.
    pub advertise: Option<String>,
    /// Host or `host:port` under which others reach the peer port.
    pub advertise_raft: Option<String>,
    /// The certificate of the client port.
    pub tls: TlsConfig,
    pub callers: CallerRules,
    /// Users and roles for a cluster that has no users. With them the node lets nobody in before that.
    pub access: Option<GivenAccess>,
    /// The node has the controller role.
    pub controller: bool,
    /// The node has the data role.
    pub data_role: bool,
    pub zone: String,
    pub cluster_id: Option<ClusterId>,
    /// The other first voters.
    pub peers: Vec<String>,
    /// Names that peers have to answer with, by address.
    pub peer_ids: BTreeMap<String, NodeName>,
    /// Members of a cluster to join.
    pub bootstrap: Vec<String>,
    /// The node forms a cluster of one at once, without peers or `init`.
    pub alone: bool,
    /// The settings of the cluster if this node forms it.
    pub settings: Settings,
    /// The settings that were given explicitly.
    pub given: Vec<Given>,
    /// Whether the node gives lease promises, and serves strong reads under a lease.
    pub uses_leases: bool,
    /// What `config show` printed at startup, for support bundles. Secrets appear only as the paths of their files.
    pub shown: Vec<Row>,
    /// How long the node keeps serving after the first signal.
    pub drain_delay: Duration,
    /// Whether an upgrade stays reversible until an operator finalizes it.
    pub holds_generation: bool,
    /// The maximum time from the end of the drain delay to the exit.
    pub shutdown_timeout: Duration,
    pub clock: Arc<dyn Clock>,
    /// The runtime of Raft and of the peer port.
    pub raft_runtime: tokio::runtime::Handle,
}
