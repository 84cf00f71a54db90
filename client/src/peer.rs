//! Requests to a node's Raft port, used to prepare a new node for joining before it starts.

use crate::error::is_transport;
use crate::limits::MESSAGE_BYTES_MAX;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::ClusterSnapshot;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::{AnnounceRequest, GetSnapshotRequest, Greeting};
use phoenixmldb_types::{ClusterId, Code, NodeName};
use prost::Message;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// Longest wait for a host to accept a connection: a distant one may need a second request.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// Longest wait for the name lookup before that: a resolver waits five seconds for each name server that is down.
const LOOKUP_LIMIT: Duration = Duration::from_secs(15);

/// Longest wait for an answer after the connection was made.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// The same for the control leader, which may have to look up the name of the joining node.
const LEADER_LIMIT: Duration = ANSWER_LIMIT.saturating_add(LOOKUP_LIMIT);

/// Largest number of nodes that are asked, one after another, to find the control leader.
const HOPS_MAX: usize = 6;

/// An error from a request to a Raft port.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PeerError {
    /// The connection was refused, the host name did not resolve, or the request timed out. A retry may succeed.
    #[error("{address}: {reason}")]
    Unreachable {
        /// The target address.
        address: String,
        /// The root cause, such as "Connection refused".
        reason: String,
    },
    /// The address is a node's client port. Use its Raft port, 5433 by default.
    #[error("{address}: that is the client port; use the raft port (5433)")]
    ClientPort {
        /// The target address.
        address: String,
    },
    /// The server on that port is not a PhoenixmlDb node.
    #[error("{address}: the server is not a PhoenixmlDb node: {reason}")]
    Stranger {
        /// The target address.
        address: String,
        /// Why the response is invalid.
        reason: String,
    },
    /// The node rejected the request.
    #[error("{}", .0.message)]
    Refused(Box<PublicError>),
}

/// The node listening on a Raft port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Peer {
    /// The name of the node.
    pub node: String,
    /// The cluster that the node belongs to or is bootstrapping, or `None` if it is not known yet.
    pub cluster_id: Option<String>,
    /// Whether bootstrapping is complete. Other nodes can join only after that.
    pub formed: bool,
}

async fn connect(address: &str) -> Result<ControlServiceClient<Channel>, PeerError> {
    let unreachable = |reason: String| PeerError::Unreachable { address: address.to_owned(), reason };
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|error| unreachable(error.to_string()))?;
    let endpoint = endpoint.connect_timeout(CONNECT_LIMIT);
    let channel = tokio::time::timeout(LOOKUP_LIMIT + CONNECT_LIMIT, endpoint.connect()).await;
    let late = |_| unreachable(format!("name lookup failed: no response within {} s", LOOKUP_LIMIT.as_secs()));
    let channel = channel.map_err(late)?;
    let channel = channel.map_err(|error| unreachable(deepest(&error)))?;
    Ok(ControlServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
}

/// The text of the innermost cause. That of the error itself is only "transport error".
fn deepest(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

fn refused(address: &str, status: &tonic::Status) -> PeerError {
    let (address, error) = (address.to_owned(), PublicError::from(status));
    // The client port does not know this service. Before the node belongs to a cluster, the port refuses every call
    // with the other codes.
    if matches!(error.code, Code::Unsupported | Code::Forming | Code::NotInitialised) {
        PeerError::ClientPort { address }
    } else if is_transport(status) {
        PeerError::Stranger { address, reason: deepest(status) }
    } else if error.code == Code::Internal {
        PeerError::Stranger { address, reason: error.message }
    } else {
        PeerError::Refused(Box::new(error))
    }
}

async fn within<T>(
    address: &str,
    limit: Duration,
    answer: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Result<T, PeerError> {
    match tokio::time::timeout(limit, answer).await {
        Ok(answer) => answer.map(tonic::Response::into_inner).map_err(|status| refused(address, &status)),
        Err(_) => {
            let reason = format!("no response within {} s", limit.as_secs());
            Err(PeerError::Unreachable { address: address.to_owned(), reason })
        }
    }
}

/// Returns a node's name and cluster. If `cluster_id` is given, a node of another cluster fails with `WRONG_CLUSTER`.
pub async fn greet(address: &str, cluster_id: Option<&ClusterId>) -> Result<Peer, PeerError> {
    let mut client = connect(address).await?;
    // The server only looks at the cluster id, because the caller is no node yet.
    let greeting =
        Greeting { cluster_id: cluster_id.map(ToString::to_string).unwrap_or_default(), ..Greeting::default() };
    let answer = within(address, ANSWER_LIMIT, client.hello(greeting)).await?;
    Ok(Peer {
        node: answer.sender.map(|sender| sender.name).unwrap_or_default(),
        cluster_id: Some(answer.cluster_id).filter(|id| !id.is_empty()),
        formed: !answer.incarnation.is_empty(),
    })
}

/// Calls the control leader. A node that does not lead names the leader.
async fn ask_leader<T, Fut>(address: &str, call: impl Fn(ControlServiceClient<Channel>) -> Fut) -> Result<T, PeerError>
where
    Fut: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
{
    let mut address = address.to_owned();
    let mut hop = 1;
    loop {
        let client = connect(&address).await?;
        match within(&address, LEADER_LIMIT, call(client)).await {
            Err(PeerError::Refused(error)) if error.get("leader_address").is_some() && hop < HOPS_MAX => {
                error.get("leader_address").unwrap_or_default().clone_into(&mut address);
                hop += 1;
            }
            answer => return answer,
        }
    }
}

/// Announces a joining node through the Raft port of any member.
///
/// Errors: `IDENTITY_MISMATCH` if a member already has this name.
pub async fn announce(address: &str, cluster_id: &str, node: &NodeName) -> Result<(), PeerError> {
    let request =
        || AnnounceRequest { cluster_id: cluster_id.to_owned(), node: node.to_string(), ..AnnounceRequest::default() };
    ask_leader(address, |mut client| async move { client.announce(request()).await }).await?;
    Ok(())
}

/// Returns the control leader's view of the cluster, through the Raft port of any member.
///
/// Errors: `TLS_REQUIRED` unless this host may join as `node` without a token.
pub async fn look(address: &str, cluster_id: &str, node: &NodeName) -> Result<ClusterSnapshot, PeerError> {
    let request = || GetSnapshotRequest {
        cluster_id: cluster_id.to_owned(),
        joining_node: node.to_string(),
        ..GetSnapshotRequest::default()
    };
    let answer = ask_leader(address, |mut client| async move { client.get_snapshot(request()).await }).await?;
    ClusterSnapshot::decode(answer.snapshot)
        .map_err(|error| PeerError::Stranger { address: address.to_owned(), reason: error.to_string() })
}
