//! `join`: records how another node joins a cluster, and announces it there. Without `--wait` the cluster need not run
//! yet.

mod earlier;
mod running;
mod wait;

use crate::bootstrap::{Ports, clients_of, folder, record, refuse_used, server_line, use_context, warn_if_even};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::{read_text, save};
use crate::global::Global;
use crate::output::Out;
use crate::values::duration;
use earlier::Earlier;
use phoenixmldb_client::Code;
use phoenixmldb_client::admin_v1::NodeView;
use phoenixmldb_client::peer::{Peer, PeerError, announce, greet, look};
use phoenixmldb_client::states::ControlRole;
use phoenixmldb_types::intent::{
    BootstrapIntent, INTENT_FILE, INTENT_FORMAT, JOIN_TOKEN_FILE, PEER_PORT_DEFAULT, peer_address, token_steps,
};
use phoenixmldb_types::{ClusterId, NodeName};
use running::{Server, has_server};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;
use wait::{POLL, wait};

/// Prepare a node to join a cluster
///
/// Records the bootstrap peer in the data directory and prints the command that starts the server. A server that is
/// already waiting in that directory joins immediately; with --token-file, restart it.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster join --node-id node2 --cluster-id my-cluster --bootstrap-peer node1:5433
  phoenixmldb-cluster join --node-id node4 --bootstrap-peer node1:5433
  phoenixmldb-cluster join --node-id node4 --bootstrap-peer node1:5433 --wait 1m
  phoenixmldb-cluster join --node-id node4 --bootstrap-peer node1:5433 --token-file node4.token")]
pub(crate) struct Join {
    /// Name of this node: [a-z0-9][a-z0-9._-]{0,62}
    #[arg(long)]
    node_id: NodeName,
    /// Cluster name [default: obtained from the bootstrap peer]
    #[arg(long)]
    cluster_id: Option<ClusterId>,
    /// Raft address of any member, as host:port
    #[arg(long)]
    bootstrap_peer: String,
    /// Data directory [default: $PHOENIXMLDB_DATA, or /data/<node-id>]
    #[arg(long)]
    data: Option<PathBuf>,
    /// Availability zone of this node; replicas are spread across zones
    #[arg(long, default_value = "")]
    zone: String,
    #[command(flatten)]
    ports: Ports,
    /// Also make the node a voting member of the control group; run 1, 3 or 5 controllers
    #[arg(long)]
    as_controller: bool,
    /// Wait up to this long for the node to start and receive its share of the replicas [default: --timeout].
    /// Exits with status 6 if the peer is unreachable, or 7 on timeout. Without --wait, the join is recorded even if
    /// the peer is unreachable
    #[arg(long, value_name = "TIME", value_parser = duration, num_args = 0..=1, conflicts_with = "token_file")]
    wait: Option<Option<Duration>>,
    /// File containing a join token, or - for standard input; required unless the node is named like the
    /// members, such as node4 beside node1, and the cluster has no users
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl Command for Join {
    fn aim(&self) -> String {
        format!("join {}", self.node_id)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let deadline = self.wait.map(|own| Instant::now() + own.unwrap_or(global.timeout));
        let usage = |why: String| CliError::usage(why).next("phoenixmldb-cluster join --help");
        let (address, added) = peer_address(self.bootstrap_peer.trim(), PEER_PORT_DEFAULT)
            .map_err(|rule| usage(format!("--bootstrap-peer: {rule}")))?;
        if address == format!("{}:{}", self.node_id, self.ports.raft()) {
            return Err(usage(format!("--bootstrap-peer: {address} is this node; specify an existing member")));
        }
        let (folder, ports) = (folder(self.data, &self.node_id), self.ports);
        let wanted = BootstrapIntent {
            format: INTENT_FORMAT,
            node_id: self.node_id,
            cluster_id: self.cluster_id,
            peers: Vec::new(),
            bootstrap_peer: Some(address.clone()),
            as_controller: self.as_controller,
            zone: self.zone,
            shard_count: None,
            replication_factor: None,
        };
        let server = Server { is_running: has_server(&folder), command: server_line(&wanted.node_id, &folder, ports) };
        if let Some(file) = &self.token_file {
            return with_token(&out, &wanted, (&folder, file), &server);
        }
        if let Some(earlier) = earlier::find(&folder, &wanted, &address).await.map_err(|error| refused(&error))? {
            return repeated(&out, &earlier, &server, &address, deadline).await;
        }
        refuse_used(&folder, &wanted.node_id)?;
        let peer = reach(&address, &wanted, deadline).await?;
        let learned = peer.as_ref().and_then(|peer| ClusterId::parse(peer.cluster_id.as_ref()?).ok());
        let intent = BootstrapIntent { cluster_id: wanted.cluster_id.clone().or(learned), ..wanted };
        let announced = announce_to(&address, peer.as_ref(), &intent, &server).await?;
        record(&folder, &intent)?;
        if added {
            out.note(&format!("note: {}: no port given, using {PEER_PORT_DEFAULT}", self.bootstrap_peer));
        }
        if let Some(cluster) = &intent.cluster_id {
            let is_formed = peer.as_ref().is_some_and(|peer| peer.formed);
            let seen = if is_formed { look(&address, cluster.as_str(), &intent.node_id).await.ok() } else { None };
            let nodes = seen.map(|seen| seen.nodes).unwrap_or_default();
            let mut others = clients_of(std::slice::from_ref(&address), ports);
            if !nodes.is_empty() {
                // The members know where clients reach them. Controllers alone serve no documents.
                others = nodes.iter().filter(|node| node.data).map(|node| node.client_address.clone()).collect();
                others.retain(|address| !address.is_empty());
            }
            use_context(&out, cluster, ports, others);
            let votes = |node: &&NodeView| matches!(node.control_role(), ControlRole::Leader | ControlRole::Follower);
            if intent.as_controller && !nodes.is_empty() {
                warn_if_even(&out, nodes.iter().filter(votes).count() + 1, "controllers");
            }
        }
        if out.json() {
            out.value("BootstrapIntent", &intent)?;
        } else {
            out.line(&announced)?;
            server.print_next(&out)?;
        }
        if let Some(deadline) = deadline {
            wait(&out, &intent.node_id, &address, intent.cluster_id, deadline).await?;
        }
        Ok(Exit::Ok)
    }
}

/// Leaves a token for the first start of the node. Only the server can call a closed cluster with it. An earlier token is
/// replaced, because it may have ended.
fn with_token(
    out: &Out,
    intent: &BootstrapIntent,
    (folder, file): (&Path, &Path),
    server: &Server,
) -> Result<Exit, CliError> {
    if file.to_string_lossy().contains("-----BEGIN") {
        let why = "--token-file expects a file name; a token passed as an argument is visible to other local users";
        return Err(
            CliError::usage(why).next("create a new token and pass it in a file, or on standard input: --token-file -")
        );
    }
    let token = read_text(file, "--token-file")?;
    if !token.contains("-----BEGIN CERTIFICATE-----") {
        let why = format!("--token-file: {} does not contain a join token", file.display());
        return Err(
            CliError::usage(why).next(format!("on a member: phoenixmldb-cluster token --for {}", intent.node_id))
        );
    }
    if !folder.join("membership.json").exists() {
        let is_repeated = fs_err::read_to_string(folder.join(INTENT_FILE))
            .is_ok_and(|text| serde_json::from_str::<BootstrapIntent>(&text).is_ok_and(|known| known == *intent));
        if !is_repeated {
            refuse_used(folder, &intent.node_id)?;
            record(folder, intent)?;
        }
    }
    let left = folder.join(JOIN_TOKEN_FILE);
    save(&left, token.as_bytes(), true)?;
    if out.json() {
        out.value("BootstrapIntent", intent)?;
    } else {
        let through = intent.bootstrap_peer.as_deref().unwrap_or_default();
        let how = if server.is_running {
            format!("its server is running and reads the token only at startup. Restart it to join through {through}.")
        } else {
            server.joins_through(through)
        };
        out.line(&format!("{} is recorded with its token; {how}", intent.node_id))?;
        server.print_next(out)?;
    }
    Ok(Exit::Ok)
}

fn refused(error: &PeerError) -> CliError {
    match error {
        PeerError::Unreachable { .. } => CliError::new(Exit::Unreachable, error.to_string())
            .next("start that node, or omit --wait to record the join for later"),
        PeerError::ClientPort { .. } | PeerError::Stranger { .. } => CliError::new(Exit::Failed, error.to_string())
            .next("use the Raft port of a member: --bootstrap-peer host:5433"),
        PeerError::Refused(refusal) => {
            let help = if refusal.help.is_empty() && refusal.code == Code::WrongCluster {
                "omit --cluster-id to obtain it from the peer, or use another peer"
            } else {
                refusal.help.as_str()
            };
            CliError::new(Exit::Failed, error.to_string()).next(help)
        }
    }
}

/// Asks the bootstrap peer who it is. With a deadline a peer that does not answer is asked again until then, and is an
/// error at the end; without one it is `None`.
async fn reach(address: &str, intent: &BootstrapIntent, deadline: Option<Instant>) -> Result<Option<Peer>, CliError> {
    loop {
        match greet(address, intent.cluster_id.as_ref()).await {
            Ok(peer) => return Ok(Some(peer)),
            Err(PeerError::Unreachable { .. }) if deadline.is_none() => return Ok(None),
            Err(PeerError::Unreachable { .. }) if deadline.is_some_and(|end| Instant::now() + POLL < end) => {
                tokio::time::sleep(POLL).await;
            }
            Err(PeerError::Refused(error)) if error.code == Code::TlsRequired => {
                let node = intent.node_id.as_str();
                return Err(CliError::new(
                    Exit::Failed,
                    format!("{node} needs a join token, because {}", error.message),
                )
                .next(format!("on a member, {}", token_steps(node, address))));
            }
            Err(error) => return Err(refused(&error)),
        }
    }
}

/// Announces the node to a cluster that is formed. Returns the first line of output: how the node will join.
async fn announce_to(
    address: &str,
    peer: Option<&Peer>,
    intent: &BootstrapIntent,
    server: &Server,
) -> Result<String, CliError> {
    let node = &intent.node_id;
    let how = server.joins_through(address);
    let recorded = format!("{node} is recorded; {how}");
    let Some(peer) = peer else { return Ok(recorded) };
    let Some(cluster) = intent.cluster_id.as_ref().filter(|_| peer.formed) else {
        return Ok(format!("{node} is recorded; {} is up and still bootstrapping the cluster.", peer.node));
    };
    match announce(address, cluster.as_str(), node).await {
        Ok(()) => Ok(format!("{node} is known to cluster {cluster}; {how}")),
        // The node announces itself again when it starts.
        Err(PeerError::Unreachable { .. }) => Ok(recorded),
        Err(PeerError::Refused(error)) if matches!(error.code, Code::NotLeader | Code::ControlUnavailable) => {
            Ok(recorded)
        }
        Err(error) => Err(refused(&error)),
    }
}

/// The answer to a `join` that an earlier one has already carried out.
async fn repeated(
    out: &Out,
    Earlier { intent, is_member }: &Earlier,
    server: &Server,
    address: &str,
    deadline: Option<Instant>,
) -> Result<Exit, CliError> {
    let (node, cluster) = (&intent.node_id, &intent.cluster_id);
    if out.json() {
        out.value("BootstrapIntent", intent)?;
    } else if let Some(cluster) = cluster.as_ref().filter(|_| *is_member) {
        out.line(&format!("{node} belongs to cluster {cluster}."))?;
    } else {
        out.line(&format!("{node} is already recorded; {}", server.joins_through(address)))?;
        server.print_next(out)?;
    }
    if let Some(deadline) = deadline {
        wait(out, node, address, cluster.clone(), deadline).await?;
    }
    Ok(Exit::Ok)
}
