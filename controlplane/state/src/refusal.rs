//! Every reason why a command changes nothing, with its public code and what to type next.

use crate::access_change::AccessRefusal;
use phoenixmldb_types::{Code, RaftId};
use serde::{Deserialize, Serialize};

/// The next step while a cluster has no certificate authority.
pub const AWAIT_AUTHORITY: &str =
    "wait until the cluster has formed; after an upgrade, run: phoenixmldb-cluster finalize";

/// Why a command changed nothing. Every replica comes to the same refusal; only the proposer gets it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("the cluster has not been bootstrapped")]
    NotFormed,
    /// The cluster was formed before, with this id.
    #[error("the cluster was already bootstrapped as {0}")]
    Formed(String),
    /// The rule that a setting breaks.
    #[error("{0}")]
    BadSettings(String),
    /// The description of a node breaks a rule.
    #[error("node {name:?}: {rule}")]
    BadNode { name: String, rule: String },
    /// The member of this name has another disk.
    #[error(
        "node id {name:?} is already a member at {address} with a different disk (identity {known}; this disk is \
         {given})"
    )]
    IdentityMismatch { name: String, address: String, known: RaftId, given: RaftId },
    /// The disk belongs to a node of another name.
    #[error("this disk belongs to node {known:?}, not {given:?}")]
    NameMismatch { known: String, given: String },
    /// A member has the name, so that no other node can join with it.
    #[error("node id {name:?} is already a member at {address}")]
    NameTaken { name: String, address: String },
    #[error(
        "node {name:?} does not exist{}",
        if known.is_empty() { String::new() } else { format!("; known nodes: {}", known.join(", ")) }
    )]
    NodeNotFound { name: String, known: Vec<String> },
    #[error("node {name:?} holds {copies} {}", if *copies == 1 { "replica" } else { "replicas" })]
    NodeInUse {
        name: String,
        /// Of shards and of the oracle.
        copies: usize,
    },
    /// Too few other nodes could take the replicas of the node.
    #[error(
        "node {name:?} holds shard replicas, and the replication factor of {copies} requires that many other data \
         nodes (available: {others})"
    )]
    NowhereToGo { name: String, copies: usize, others: usize },
    #[error("node {0:?} is a voter in the control group")]
    NodeVotes(String),
    #[error("node {0:?} is the only possible voter in the control group")]
    LastController(String),
    /// Without these nodes nobody could lead a group.
    #[error("only {nodes} can lead {group}")]
    NobodyElseLeads {
        /// Their names, in words.
        nodes: String,
        /// `shard 7`, `the oracle`.
        group: String,
    },
    /// A node has the name that a lost disk was to get.
    #[error("node id {0:?} is already in use")]
    FormerNameTaken(String),
    /// The disk belongs to a node that was removed.
    #[error("node {0:?} was removed from the cluster with this disk")]
    NodeRemoved(String),
    #[error("container {0:?} already exists")]
    ContainerExists(String),
    #[error("container {0:?} does not exist")]
    ContainerNotFound(String),
    /// With the definition that the index of this name has.
    #[error("container {container:?} already has an index {definition:?}")]
    IndexExists { container: String, definition: String },
    #[error(
        "container {container:?} has no index {name:?}{}",
        if known.is_empty() { String::new() } else { format!("; its indexes: {}", known.join(", ")) }
    )]
    IndexNotFound { container: String, name: String, known: Vec<String> },
    #[error("the limit of {max} {what} has been reached")]
    TooMany { what: String, max: usize },
    #[error("the shards have already been placed")]
    Placed,
    #[error("the cluster has no certificate authority yet")]
    NoAuthority,
    #[error("nodes always use mutual TLS, which cannot be turned off")]
    MutualTlsStays,
    /// The rule that a plan for replicas breaks.
    #[error("invalid placement plan: {0}")]
    BadPlan(String),
    #[error("{0}")]
    Access(AccessRefusal),
    #[error("the name {0:?} is reserved until every data node has learned that its container was renamed")]
    NameReserved(String),
    #[error("the restore of container {0:?} is unfinished")]
    RestoreUnfinished(String),
    /// The rule that the numbers of a split break.
    #[error("{0}")]
    BadSplit(String),
    #[error("another split is running")]
    SplitRunning,
    /// With the address of the primary.
    #[error("this cluster is a standby, and takes its containers, indexes and users from its primary at {0}")]
    Standby(String),
    #[error("the cluster is handing the role of the primary to its standby")]
    Fenced,
    #[error("this cluster has containers or a standby of its own, and only an empty cluster can become a standby")]
    NotEmpty,
    /// A rule about the roles of two clusters.
    #[error("{why}")]
    Site { why: String, help: String },
}

impl Refusal {
    #[must_use]
    pub const fn code(&self) -> Code {
        match self {
            Self::NotFormed => Code::Forming,
            Self::BadSettings(_) | Self::BadNode { .. } | Self::BadSplit(_) => Code::InvalidArgument,
            Self::IdentityMismatch { .. } | Self::NameMismatch { .. } | Self::NameTaken { .. } => {
                Code::IdentityMismatch
            }
            Self::NodeNotFound { .. } => Code::NodeNotFound,
            Self::ContainerExists(_) => Code::ContainerExists,
            Self::ContainerNotFound(_) => Code::ContainerNotFound,
            Self::IndexExists { .. } => Code::IndexExists,
            Self::IndexNotFound { .. } => Code::IndexNotFound,
            Self::TooMany { .. } => Code::TooLarge,
            Self::Standby(_) => Code::Standby,
            Self::Fenced => Code::Overloaded,
            Self::NotEmpty | Self::Site { .. } => Code::Refused,
            Self::Access(refusal) => refusal.code(),
            Self::Formed(_)
            | Self::NodeInUse { .. }
            | Self::NowhereToGo { .. }
            | Self::NodeVotes(_)
            | Self::LastController(_)
            | Self::NobodyElseLeads { .. }
            | Self::FormerNameTaken(_)
            | Self::NodeRemoved(_)
            | Self::NoAuthority
            | Self::MutualTlsStays
            | Self::NameReserved(_)
            | Self::RestoreUnfinished(_)
            | Self::SplitRunning
            | Self::Placed
            | Self::BadPlan(_) => Code::Refused,
        }
    }

    /// What to type next; empty if no command helps.
    #[must_use]
    pub fn help(&self) -> String {
        match self {
            Self::NotFormed => "phoenixmldb-cluster status".to_owned(),
            Self::NodeNotFound { .. } => "phoenixmldb-cluster members".to_owned(),
            Self::NameTaken { name, .. } => {
                format!(
                    "if that node has lost its disk: phoenixmldb-cluster rebuild-node {name}; otherwise choose \
                     another --node-id"
                )
            }
            Self::IdentityMismatch { name, .. } => {
                format!(
                    "if that disk is lost: phoenixmldb-cluster rebuild-node {name}; otherwise choose another --node-id"
                )
            }
            Self::NameMismatch { known, .. } => format!("start it with --node-id {known}"),
            Self::ContainerExists(name) => format!("phoenixmldb-cluster container info {name}"),
            Self::ContainerNotFound(_) => "phoenixmldb-cluster container ls".to_owned(),
            Self::IndexExists { container, .. } | Self::IndexNotFound { container, .. } => {
                format!("phoenixmldb-cluster index ls {container}")
            }
            Self::NodeInUse { .. } | Self::NodeVotes(_) => {
                "keep the node in the cluster; see: phoenixmldb-cluster members".to_owned()
            }
            Self::NowhereToGo { .. } => "add a data node first: phoenixmldb-cluster join".to_owned(),
            Self::NobodyElseLeads { .. } => {
                "end maintenance on another node first, or add a node: phoenixmldb-cluster members".to_owned()
            }
            Self::LastController(_) => "add a node first: phoenixmldb-cluster join --as-controller".to_owned(),
            Self::NameReserved(_) => {
                "start or remove the nodes that are down, then retry; see: phoenixmldb-cluster members".to_owned()
            }
            Self::RestoreUnfinished(_) => "finish the restore first: repeat its command".to_owned(),
            Self::BadSplit(_) => "phoenixmldb-cluster shards".to_owned(),
            Self::SplitRunning => "wait for it with: phoenixmldb-cluster ops wait split".to_owned(),
            Self::Standby(primary) => format!("send the request to the primary: --endpoint {primary}"),
            Self::Fenced => "retry shortly".to_owned(),
            Self::NotEmpty => {
                "check --endpoint, which must name the standby; start a new cluster, or delete and purge its containers"
                    .to_owned()
            }
            Self::Site { help, .. } => help.clone(),
            Self::NoAuthority => AWAIT_AUTHORITY.to_owned(),
            Self::MutualTlsStays => {
                "to readmit a node that has lost its certificate: phoenixmldb-cluster token --for NODE".to_owned()
            }
            Self::Access(refusal) => refusal.help(),
            Self::NodeRemoved(_) => "empty its data directory and join again: phoenixmldb-cluster join".to_owned(),
            Self::Formed(_)
            | Self::BadSettings(_)
            | Self::BadNode { .. }
            | Self::TooMany { .. }
            | Self::FormerNameTaken(_)
            | Self::Placed
            | Self::BadPlan(_) => String::new(),
        }
    }
}
