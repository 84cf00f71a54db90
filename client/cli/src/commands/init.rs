//! `init`: records how the first node of a cluster starts. Peers that run already are asked at once, so that a mistake
//! shows here and not in a server's log.

use crate::bootstrap::{Ports, clients_of, folder, record, refuse_used, server_line, use_context, warn_if_even};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::Code;
use phoenixmldb_client::peer::{PeerError, greet};
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FORMAT, PEER_PORT_DEFAULT, join_command, peer_address};
use phoenixmldb_types::limits::{REPLICATION_FACTOR_MAX, SHARDS_MAX};
use phoenixmldb_types::{ClusterId, NodeName};
use std::path::PathBuf;

/// Prepare the first node of a new cluster
///
/// Records the bootstrap configuration in the data directory and prints the command that starts the server.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster init --node-id node1 --cluster-id my-cluster --peers node2:5433,node3:5433
  phoenixmldb-cluster init --node-id node1 --cluster-id test --data ./node1 --shards 4 --replicas 1")]
pub(crate) struct Init {
    /// Name of this node: [a-z0-9][a-z0-9._-]{0,62}
    #[arg(long)]
    node_id: NodeName,
    /// Cluster name
    #[arg(long)]
    cluster_id: ClusterId,
    /// Raft addresses of the other initial members, as host:port
    #[arg(long, value_delimiter = ',')]
    peers: Vec<String>,
    /// Data directory [default: $PHOENIXMLDB_DATA, or /data/<node-id>]
    #[arg(long)]
    data: Option<PathBuf>,
    /// Initial number of shards; split-shard adds more [default: 16]
    #[arg(long)]
    shards: Option<u32>,
    /// Replication factor: the number of replicas of each shard [default: 3]
    #[arg(long)]
    replicas: Option<u32>,
    /// Availability zone of this node; replicas are spread across zones
    #[arg(long, default_value = "")]
    zone: String,
    #[command(flatten)]
    ports: Ports,
}

impl Command for Init {
    fn aim(&self) -> String {
        format!("initialize {}", self.node_id)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let (addresses, notes) = self.addresses()?;
        let usage = |why: String| CliError::usage(why).next("phoenixmldb-cluster init --help");
        if let Some(count) = self.shards.filter(|count| *count == 0 || *count > SHARDS_MAX) {
            return Err(usage(format!("--shards: {count} is not between 1 and {SHARDS_MAX}")));
        }
        if let Some(copies) = self.replicas.filter(|copies| *copies == 0 || *copies > REPLICATION_FACTOR_MAX) {
            return Err(usage(format!("--replicas: {copies} is not between 1 and {REPLICATION_FACTOR_MAX}")));
        }
        let folder = folder(self.data.clone(), &self.node_id);
        refuse_used(&folder, &self.node_id)?;
        self.ask_peers(&addresses).await?;
        let intent = BootstrapIntent {
            format: INTENT_FORMAT,
            node_id: self.node_id.clone(),
            cluster_id: Some(self.cluster_id.clone()),
            peers: addresses,
            bootstrap_peer: None,
            as_controller: false,
            zone: self.zone,
            shard_count: self.shards,
            replication_factor: self.replicas,
        };
        record(&folder, &intent)?;
        notes.iter().for_each(|note| out.note(note));
        warn_if_even(&out, intent.peers.len() + 1, "members");
        warn_if_even(&out, self.replicas.map_or(1, |copies| copies as usize), "replicas");
        use_context(&out, &self.cluster_id, self.ports, clients_of(&intent.peers, self.ports));
        if out.json() {
            out.value("BootstrapIntent", &intent)?;
            return Ok(Exit::Ok);
        }
        let mut voters = vec![self.node_id.to_string()];
        voters.extend(intent.peers.iter().cloned());
        out.line(&format!("Cluster: {}", self.cluster_id))?;
        out.line(&format!("Node: {}", self.node_id))?;
        out.line(&format!("Initial members: {}", voters.join(", ")))?;
        out.line("Next:")?;
        out.line(&server_line(&self.node_id, &folder, self.ports))?;
        Ok(Exit::Ok)
    }
}

impl Init {
    /// The addresses of `--peers` with their ports, and notes for the operator.
    fn addresses(&self) -> Result<(Vec<String>, Vec<String>), CliError> {
        let (mut addresses, mut notes) = (Vec::new(), Vec::new());
        for text in &self.peers {
            let (address, added) = peer_address(text.trim(), PEER_PORT_DEFAULT)
                .map_err(|rule| CliError::usage(format!("--peers: {rule}")).next("phoenixmldb-cluster init --help"))?;
            if added {
                notes.push(format!("note: {text}: no port given, using {PEER_PORT_DEFAULT}"));
            }
            let twice = addresses.contains(&address);
            if twice || address == format!("{}:{}", self.node_id, self.ports.raft()) {
                let rule = if twice { "is listed twice" } else { "is this node; list only the other members" };
                let error = CliError::usage(format!("--peers: {address} {rule}"));
                return Err(error.next("phoenixmldb-cluster init --help"));
            }
            addresses.push(address);
        }
        Ok((addresses, notes))
    }

    /// Asks the peers that run whether they can form a cluster with this node. A peer that does not answer may start
    /// later.
    ///
    /// Errors: a peer is a member of a cluster already, is meant for another cluster, has this node's name, or does not
    /// listen on its raft port there.
    async fn ask_peers(&self, addresses: &[String]) -> Result<(), CliError> {
        let asked = addresses.iter().map(|address| greet(address, Some(&self.cluster_id)));
        let join = |address: &str| join_command(self.node_id.as_str(), address);
        for (address, answer) in addresses.iter().zip(futures::future::join_all(asked).await) {
            let failed = |why: String| CliError::new(Exit::Failed, why);
            match answer {
                Ok(peer) if peer.formed => {
                    let cluster = self.cluster_id.as_str();
                    let why = format!("{} ({address}) is already a member of cluster {cluster:?}", peer.node);
                    return Err(failed(why).next(join(address)));
                }
                Ok(peer) if peer.node == self.node_id.as_str() => {
                    let why = format!("node id {:?} is used by the node at {address}", self.node_id.as_str());
                    return Err(failed(why).next("give each node a unique name: --node-id"));
                }
                Ok(_) | Err(PeerError::Unreachable { .. }) => {}
                Err(PeerError::Refused(refusal)) if refusal.code == Code::WrongCluster => {
                    let next = format!("list only peers of this cluster, or join the other cluster: {}", join(address));
                    return Err(failed(format!("{address}: {}", refusal.message)).next(next));
                }
                Err(PeerError::Refused(refusal)) => {
                    return Err(failed(format!("{address}: {}", refusal.message)).next(refusal.help));
                }
                Err(error @ (PeerError::ClientPort { .. } | PeerError::Stranger { .. })) => {
                    return Err(failed(error.to_string()).next("use the Raft ports of the peers: --peers host:5433"));
                }
            }
        }
        Ok(())
    }
}
