//! What `init` and `join` leave in a node's folder for its first start: the bootstrap intent. No server needs to run
//! yet.

use crate::contexts::{Contexts, client_port};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Out;
use phoenixmldb_import::make_private;
use phoenixmldb_types::files::replace;
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FILE, PEER_PORT_DEFAULT};
use phoenixmldb_types::{ClusterId, NodeName, shell};
use std::path::{Path, PathBuf};

/// The ports that the node will have. They are not recorded: the server's command line has them.
#[derive(clap::Args, Clone, Copy)]
pub(crate) struct Ports {
    /// Client port of the node [default: $PHOENIXMLDB_PORT, or 5432]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Raft port, for traffic between nodes [default: $PHOENIXMLDB_RAFT_PORT, or 5433]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    raft_port: Option<u16>,
}

impl Ports {
    pub(crate) fn client(self) -> u16 {
        self.port.unwrap_or_else(client_port)
    }

    pub(crate) fn raft(self) -> u16 {
        let set = || std::env::var("PHOENIXMLDB_RAFT_PORT").ok()?.parse().ok();
        self.raft_port.or_else(set).unwrap_or(PEER_PORT_DEFAULT)
    }
}

/// The node's folder: the given one, `$PHOENIXMLDB_DATA`, or `/data/<node>`.
pub(crate) fn folder(given: Option<PathBuf>, node: &NodeName) -> PathBuf {
    let set = || std::env::var_os("PHOENIXMLDB_DATA").filter(|value| !value.is_empty()).map(PathBuf::from);
    given.or_else(set).unwrap_or_else(|| PathBuf::from(format!("/data/{node}")))
}

/// When a file was written, as RFC 3339 in UTC.
fn written(path: &Path) -> Option<String> {
    let at = fs_err::metadata(path).ok()?.modified().ok()?;
    Some(format!("{:.0}", jiff::Timestamp::try_from(at).ok()?))
}

/// Errors: the folder belongs to another node, or `init` or `join` has run on it before.
pub(crate) fn refuse_used(folder: &Path, node: &NodeName) -> Result<(), CliError> {
    let read = |name: &str| fs_err::read_to_string(folder.join(name)).ok();
    let field = |text: &str, key: &str| {
        serde_json::from_str::<serde_json::Value>(text).ok().and_then(|json| Some(json.get(key)?.as_str()?.to_owned()))
    };
    let (member, recorded) = (read("membership.json"), read(INTENT_FILE));
    let owner = read("node.json").or_else(|| recorded.clone()).and_then(|text| field(&text, "nodeId"));
    if let Some(owner) = owner.filter(|owner| owner != node.as_str()) {
        let why = format!("{}: this data directory belongs to {owner}", folder.display());
        return Err(CliError::new(Exit::Failed, why).next("choose another directory with --data"));
    }
    let start = format!("start it: phoenixmldb-server --cluster --node-id {node} --data {}", shell::path(folder));
    let since = |name: &str| written(&folder.join(name)).map(|at| format!(", since {at}")).unwrap_or_default();
    if let Some(cluster) = member.and_then(|text| field(&text, "clusterId")) {
        let why =
            format!("already initialized (cluster {cluster}{}, in {})", since("membership.json"), folder.display());
        return Err(CliError::new(Exit::Failed, why).next(start));
    }
    let Some(recorded) = recorded else { return Ok(()) };
    let cluster = field(&recorded, "clusterId").or_else(|| Some(format!("of {}", field(&recorded, "bootstrapPeer")?)));
    let cluster = cluster.unwrap_or_else(|| "unknown".to_owned());
    let why = format!("already initialized (cluster {cluster}{}, in {})", since(INTENT_FILE), folder.display());
    Err(CliError::new(Exit::Failed, why).next(start))
}

/// Writes the intent. A new folder is private, as the server would make it, because documents will lie there.
pub(crate) fn record(folder: &Path, intent: &BootstrapIntent) -> Result<(), CliError> {
    make_private(folder).map_err(|error| CliError::io(&error))?;
    let text = serde_json::to_string_pretty(intent).map_err(|error| CliError::new(Exit::Failed, error.to_string()))?;
    let (file, partial) = (folder.join(INTENT_FILE), folder.join("bootstrap.partial"));
    replace(&file, &partial, text.as_bytes(), true).map_err(|error| CliError::io(&error))
}

/// The command line that starts the node's server, indented.
pub(crate) fn server_line(node: &NodeName, folder: &Path, ports: Ports) -> String {
    let (client, raft, folder) = (ports.client(), ports.raft(), shell::path(folder));
    format!("  phoenixmldb-server --cluster --node-id {node} --data {folder} --port {client} --raft-port {raft}")
}

/// The client addresses of `peers`, if they have the same port as this node.
pub(crate) fn clients_of(peers: &[String], ports: Ports) -> Vec<String> {
    peers.iter().filter_map(|peer| Some(format!("{}:{}", peer.rsplit_once(':')?.0, ports.client()))).collect()
}

/// Makes the cluster the current context, with the client addresses of this node and of others.
pub(crate) fn use_context(out: &Out, cluster: &ClusterId, ports: Ports, others: Vec<String>) {
    let mut endpoints = vec![format!("127.0.0.1:{}", ports.client())];
    for other in others {
        if !endpoints.contains(&other) {
            endpoints.push(other);
        }
    }
    let written = Contexts::load().and_then(|mut contexts| {
        contexts.add(cluster.as_str(), endpoints);
        contexts.save()
    });
    match written {
        Ok(_) => out.note(&format!("note: the current context is now {cluster}; see: phoenixmldb-cluster context ls")),
        // No reason to fail: the node is recorded, and commands reach it with --endpoint.
        Err(error) => out.note(&format!("note: the context was not saved: {}", error.why)),
    }
}

/// Warns of an even number of votes, which is allowed.
pub(crate) fn warn_if_even(out: &Out, count: usize, what: &str) {
    if count.is_multiple_of(2) {
        out.note(&format!("warning: {count} {what} tolerate no more failures than {}; use 1, 3 or 5", count - 1));
    }
}
