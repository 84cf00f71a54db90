//! Every reason why a node does not start or has to end, with what to type next.

use phoenixmldb_config::Origin;
use phoenixmldb_tls::TlsError;
use phoenixmldb_types::{NodeName, shell};
use std::path::PathBuf;

/// What to do about a data directory that is corrupt or incomplete.
pub(crate) const REPLACE_DATA: &str = "check the disk and move the data directory aside; then, in a cluster, start the \
    server and run: phoenixmldb-cluster rebuild-node NODE; without other replicas, restore a backup: phoenixmldb-admin \
    restore NEW-DIRECTORY --from backup.tar";

/// Parts of the messages of storage errors that do not call for [`REPLACE_DATA`], each with its remedy. RocksDB reports them as text.
const NOT_DAMAGE: [(&str, &str); 8] = [
    (
        "missing from the write-ahead log",
        "restore a backup: phoenixmldb-admin restore NEW-DIRECTORY --from backup.tar; or continue without those writes: \
         phoenixmldb-admin accept-log-loss DATA-DIRECTORY",
    ),
    ("Permission denied", "check the ownership and permissions of the files in --data"),
    ("Read-only file system", "mount the disk that holds --data for writing"),
    ("No space left", "free up space on the disk that holds --data"),
    ("Disk quota exceeded", "free up space on the disk that holds --data"),
    ("Too many open files", "raise the limit on open files"),
    ("While lock file", "stop the other process that uses --data"),
    ("use the version that wrote it", "install the version that this node ran before"),
];

/// What to do about a state or a log that cannot be read or written.
pub(crate) fn storage_help(reason: &str) -> &'static str {
    NOT_DAMAGE.iter().find(|(sign, _)| reason.contains(sign)).map_or(REPLACE_DATA, |(_, help)| help)
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum StartError {
    /// A file or folder cannot be used.
    #[error("{}: {reason}", path.display())]
    DataDir { path: PathBuf, reason: String },
    /// A file of the data directory is corrupt or missing.
    #[error("{}: {reason}", path.display())]
    Corrupt { path: PathBuf, reason: String },
    /// A state or a log cannot be read or written.
    #[error("{0}")]
    Storage(String),
    /// Another process uses the folder.
    #[error("{} is in use by pid {pid}", path.display())]
    InUse { path: PathBuf, pid: String },
    /// The folder belongs to a node of another name.
    #[error("{}: this data directory belongs to {owner}, not {given}", path.display())]
    OtherNode { path: PathBuf, owner: NodeName, given: NodeName },
    /// Another process has the identity of this disk.
    #[error(
        "{name} is already running at {address}: another process has the identity of this data directory, so one \
         of the two directories is a copy"
    )]
    Duplicate { name: String, address: String },
    /// The control group was recovered without this disk.
    #[error("{name} was declared lost with recover-quorum, and the cluster has continued without this data directory")]
    Abandoned { name: NodeName },
    #[error("port {port} {reason}")]
    Port { port: u16, reason: String },
    /// The machine does not have the listen address, or cannot resolve its name.
    #[error("port {port} {reason}")]
    Bind { port: u16, reason: String },
    /// The certificate of the client port cannot be used.
    #[error("{0}")]
    Tls(TlsError),
    #[error("--secure-with {}: {reason}", path.display())]
    AdminPassword { path: PathBuf, reason: String },
    /// `--advertise` cannot be resolved.
    #[error("--advertise {0}: cannot resolve the host name")]
    Advertise(String),
    /// A flag or a variable has another number of shards than the cluster, where it is fixed.
    #[error(
        "sharding.shardCount was fixed at {known} when the cluster was bootstrapped, but {origin} specifies {given}"
    )]
    ShardCount { known: u32, given: String, origin: Origin },
    /// The node joined in order to vote in the control group, and is started without the controller role.
    #[error("this node joined with --as-controller, but --roles omits the controller role")]
    NoController,
    /// A peer runs a release that this one cannot run beside.
    #[error("{name} runs an earlier release, and rolling upgrades require a cluster that has reached 0.6.0")]
    OutdatedPeer { name: String },
    /// The peers belong to another cluster, or to another incarnation of it.
    #[error("{0}")]
    WrongCluster(String),
    #[error("{0}")]
    Fault(String),
}

impl StartError {
    /// What to do next.
    #[must_use]
    pub fn help(&self) -> String {
        match self {
            Self::DataDir { .. } => "check the path, its ownership and the free disk space".to_owned(),
            Self::Corrupt { .. } => REPLACE_DATA.to_owned(),
            Self::Storage(reason) => storage_help(reason).to_owned(),
            Self::InUse { pid, .. } => format!("stop process {pid}, or choose another --data"),
            Self::OtherNode { owner, .. } => format!("start it with --node-id {owner}, or choose another --data"),
            Self::Duplicate { address, .. } => format!(
                "stop the other process; or empty this data directory and run: phoenixmldb-cluster join \
                 {} --node-id ANOTHER-NAME",
                shell::option("--bootstrap-peer", address)
            ),
            Self::Abandoned { name } => format!(
                "move the data directory aside, and run: phoenixmldb-cluster rebuild-node {name} --no-wait; then start \
                 the server"
            ),
            Self::Port { .. } => "choose another --port or --raft-port".to_owned(),
            Self::Bind { .. } => "set --bind and --raft-bind to addresses of this machine, or start the node once its \
                 network is up"
                .to_owned(),
            Self::Tls(error) => error.help(),
            Self::AdminPassword { .. } => {
                "specify a readable file that contains only the password for the user admin".to_owned()
            }
            Self::Advertise(_) => {
                "specify a host name or address that the other nodes can reach: --advertise host:port".to_owned()
            }
            Self::ShardCount { origin, known, .. } => format!("remove the {origin}, or set it to {known}"),
            Self::OutdatedPeer { .. } => {
                "stop all nodes and start them with this version; or, to avoid downtime, first \
                 upgrade every node to 0.6.0, and run: phoenixmldb-cluster finalize"
                    .to_owned()
            }
            Self::NoController => "add controller to --roles, or omit --roles".to_owned(),
            Self::WrongCluster(_) => {
                "check --cluster-id and --peers; a data directory belongs to only one cluster".to_owned()
            }
            Self::Fault(_) => "check the disk that holds --data, and the earlier log messages".to_owned(),
        }
    }
}
