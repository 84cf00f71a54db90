//! What the commands `init` and `join` write down for the first start of a node, and how addresses are written. Both
//! the command line and the server use this.

use crate::ids::{ClusterId, NodeName};
use crate::shell;
use serde::{Deserialize, Serialize};

/// Name of the file in the node's data folder.
pub const INTENT_FILE: &str = "bootstrap.json";

/// Name of the file with the join token of a node that has not started yet, in its data folder.
pub const JOIN_TOKEN_FILE: &str = "join-token.pem";

/// The port for other nodes, if an address has no port.
pub const PEER_PORT_DEFAULT: u16 = 5433;

/// The port for clients, if an address has no port.
pub const CLIENT_PORT_DEFAULT: u16 = 5432;

/// Version of the file.
pub const INTENT_FORMAT: u32 = 1;

/// The name of a server that was started without `--cluster`.
pub const STANDALONE_NODE: &str = "local";

/// Why a member is down whose server is running with an empty data directory. Shown by the node and by `status`.
pub const IDENTITY_LOST: &str = "identity lost: run rebuild-node";

/// Why a node is still joining after `rebuild-node`, when it will join without further help.
pub const STARTED_EMPTY: &str = "started with an empty data directory";

/// Why a node is still joining after `rebuild-node`, when an operator has to run `join` for it.
pub const AWAITS_JOIN: &str = "started with an empty data directory: run join on its host";

/// The command that joins a node through the member whose Raft address is `peer`.
#[must_use]
pub fn join_command(node: &str, peer: &str) -> String {
    format!("phoenixmldb-cluster join {} {}", shell::option("--node-id", node), shell::option("--bootstrap-peer", peer))
}

/// How a node without a certificate joins a cluster that requires one.
#[must_use]
pub fn token_steps(node: &str, peer: &str) -> String {
    format!(
        "create a join token: phoenixmldb-cluster token --for {node} > {node}.token; on the host of {node}: {} \
         --token-file {node}.token; then start or restart its server",
        join_command(node, peer)
    )
}

/// What a node does at its first start: form a new cluster, or join one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapIntent {
    /// [`INTENT_FORMAT`].
    pub format: u32,
    /// Name of the node.
    pub node_id: NodeName,
    /// Name of the cluster. `None` for a node that joins and learns the name from the cluster.
    pub cluster_id: Option<ClusterId>,
    /// `init`: the other nodes that form the cluster, as `host:port`. If this is empty and there is no
    /// `bootstrap_peer`, the node forms a cluster by itself.
    #[serde(default)]
    pub peers: Vec<String>,
    /// `join`: any node of the cluster, as `host:port`.
    #[serde(default)]
    pub bootstrap_peer: Option<String>,
    /// `join --as-controller`: the node will vote in the control group.
    #[serde(default)]
    pub as_controller: bool,
    /// Where the node stands; copies of a shard are spread over zones. Empty when unknown.
    #[serde(default)]
    pub zone: String,
    /// `init --shards`: number of shards. `None`: the default.
    #[serde(default)]
    pub shard_count: Option<u32>,
    /// `init --replicas`: number of copies of each shard. `None`: the default.
    #[serde(default)]
    pub replication_factor: Option<u32>,
}

/// Checks an address, and adds `default_port` if it has no port. The second value is true if the port was added.
///
/// Error: the text to show to the user, with the address and the broken rule.
pub fn peer_address(given: &str, default_port: u16) -> Result<(String, bool), String> {
    let rule = |rule: &str| Err(format!("{given:?} is not host:port: {rule}"));
    if given.is_empty() || given.contains(char::is_whitespace) || given.contains('/') {
        return rule("expected a host name or address, a colon and a port");
    }
    let (host, port) = match given.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || (host.starts_with('[') && host.ends_with(']')) => {
            (host, Some(port))
        }
        Some(_) if given.starts_with('[') && given.ends_with(']') => (given, None),
        Some(_) => return rule("an IPv6 address needs brackets, as in [::1]:5433"),
        None => (given, None),
    };
    if host.is_empty() {
        return rule("the host is missing");
    }
    match port {
        None => Ok((format!("{host}:{default_port}"), true)),
        Some(port) => match port.parse::<u16>() {
            Ok(port) if port > 0 => Ok((format!("{host}:{port}"), false)),
            _ => rule("the port must be a number from 1 to 65535"),
        },
    }
}

/// The cause of a node that is down, and whose disk a recovery has given up.
pub const DISK_ABANDONED: &str = "its disk was abandoned in a recovery";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_host_and_port() {
        for (given, whole) in [
            ("node2:5433", ("node2:5433", false)),
            ("node2", ("node2:5433", true)),
            ("[::1]:5433", ("[::1]:5433", false)),
            ("[::1]", ("[::1]:5433", true)),
            ("10.0.0.2:6000", ("10.0.0.2:6000", false)),
        ] {
            assert_eq!(peer_address(given, 5433), Ok((whole.0.to_owned(), whole.1)));
        }
        for bad in ["", "node2:99999", "node2:0", "node2:x", ":5433", "::1", "::1:5433", "a b:1", "http://node2:5433"] {
            assert!(peer_address(bad, 5433).unwrap_err().contains("host:port"), "{bad}");
        }
    }

    #[test]
    fn an_intent_is_read_back_from_json() {
        let json = r#"{"format":1,"nodeId":"node2","clusterId":null,"bootstrapPeer":"node1:5433"}"#;
        let intent: BootstrapIntent = serde_json::from_str(json).unwrap();
        assert_eq!(intent.bootstrap_peer.as_deref(), Some("node1:5433"));
        assert_eq!(serde_json::from_str::<BootstrapIntent>(&serde_json::to_string(&intent).unwrap()).unwrap(), intent);
    }
}
