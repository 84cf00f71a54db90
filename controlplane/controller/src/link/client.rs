//! Calls to the control plane: finds the leader among the controllers, and repeats calls until it answers.

use crate::json;
use crate::limits::{CALL_TIMEOUT_MS, LEADER_SEARCH_MS, MESSAGE_BYTES_MAX, RECOVERY_MS_MAX};
use crate::membership::Membership;
use crate::peers::{Dialer, PeerChannel, failure_to_wire, travel_time, within};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::{
    ControlCallRequest, DialFailure, HeartbeatRequest, HeartbeatResponse, NodeDescription, RegisterRequest,
    WatchMapRequest, WatchMapResponse,
};
use phoenixmldb_types::{CallId, ClusterMap, Code, ContainerChange, ControlRequest, ControlResponse, RaftId, boxed};
use std::error::Error as _;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Response, Status, Streaming};

type AnyAnswer = Box<dyn std::any::Any + Send>;
type AnyCall<'a> = dyn Fn(ControlServiceClient<PeerChannel>) -> BoxFuture<'a, Result<AnyAnswer, Status>> + Sync + 'a;

/// How long a call may take between nodes that are close to each other.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// Including the search for the leader.
    total: Duration,
    /// For the response of one controller.
    attempt: Duration,
}

impl Timeouts {
    pub(crate) const USUAL: Self = Self::within(Duration::from_millis(LEADER_SEARCH_MS));
    /// The leader waits until every node has the new map.
    pub(super) const PUBLICATION: Self =
        Self { total: Duration::from_millis(2 * LEADER_SEARCH_MS), attempt: Duration::from_millis(LEADER_SEARCH_MS) };
    /// The leader has to ask other nodes.
    pub(super) const RECOVERY: Self =
        Self { total: Duration::from_millis(RECOVERY_MS_MAX), attempt: Duration::from_millis(RECOVERY_MS_MAX) };

    pub(super) const fn within(total: Duration) -> Self {
        Self { total, attempt: Duration::from_millis(CALL_TIMEOUT_MS) }
    }
}

/// Sends a request to the control leader and awaits the response. Fills in the fields that name the cluster.
macro_rules! ask {
    ($client:expr, $rpc:ident($request:ident { $($fields:tt)* })) => {
        ask!($client, $rpc($request { $($fields)* }), $crate::link::client::Timeouts::USUAL)
    };
    ($client:expr, $rpc:ident($request:ident { $($fields:tt)* }), $timeouts:expr) => {{
        let (cluster_id, incarnation) = $client.cluster();
        let request = &$request { cluster_id, incarnation, $($fields)* };
        $client.ask($timeouts, |mut stub| async move { stub.$rpc(request.clone()).await }).await
    }};
}
pub(crate) use ask;

#[must_use]
pub fn unavailable(message: String) -> PublicError {
    PublicError::new(Code::ControlUnavailable, message).help("phoenixmldb-cluster status")
}

/// Whether to ask another controller after this error. A server that does not know the call at all gives no help text.
fn another_may_know(error: &PublicError) -> bool {
    matches!(
        error.code,
        Code::NotLeader
            | Code::NoQuorum
            | Code::ControlUnavailable
            | Code::ShardUnavailable
            | Code::DeadlineExceeded
            | Code::ShuttingDown
            | Code::NotInitialised
            | Code::Cancelled
            // A node of another cluster has this address now.
            | Code::WrongCluster
    ) || (error.code == Code::Unsupported && error.help.is_empty())
}

pub struct ClientConfig<'a> {
    pub membership: &'a Membership,
    pub own: RaftId,
    /// Addresses that are asked whatever the cluster map says, because the controllers may have moved since.
    pub given: Vec<String>,
    pub dialer: Arc<dyn Dialer>,
    /// Returns an id that no call has had.
    pub new_call_id: Box<dyn Fn() -> CallId + Send + Sync>,
}

pub struct ControlClient {
    cluster_id: String,
    incarnation: String,
    /// Addresses from the configuration.
    given: Vec<String>,
    /// Addresses of the controllers in the latest cluster map.
    addresses: Mutex<Vec<String>>,
    leader: Mutex<Option<String>>,
    last_answer: Mutex<Instant>,
    dialer: Arc<dyn Dialer>,
    new_call_id: Box<dyn Fn() -> CallId + Send + Sync>,
}

impl ControlClient {
    #[must_use]
    pub fn new(config: ClientConfig<'_>) -> Self {
        let ClientConfig { membership, own, mut given, dialer, new_call_id } = config;
        let others = membership.voters.iter().filter(|voter| voter.raft_id != own);
        let mut addresses: Vec<String> = others.map(|voter| voter.peer_address.clone()).collect();
        // A voter that was greeted while it opened its ports did not know its address yet. The cluster map has it later.
        [&mut given, &mut addresses].into_iter().for_each(|list| list.retain(|address| !address.is_empty()));
        Self {
            cluster_id: membership.cluster_id.to_string(),
            incarnation: membership.incarnation.clone(),
            given,
            addresses: Mutex::new(addresses),
            leader: Mutex::new(None),
            last_answer: Mutex::new(Instant::now()),
            dialer,
            new_call_id,
        }
    }

    pub(super) fn stub(&self, address: &str) -> Result<ControlServiceClient<PeerChannel>, PublicError> {
        Ok(ControlServiceClient::new(self.dialer.channel(address)?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// Limits a call to the node at `address` to the usual time.
    pub(super) async fn limited<T>(&self, address: &str, call: impl Future<Output = T>) -> Result<T, Duration> {
        within(&*self.dialer, address, Duration::from_millis(CALL_TIMEOUT_MS), call).await
    }

    /// The members to which no connection opens, by their Raft identity.
    pub fn dial_failures<'a>(&'a self, map: Option<&'a ClusterMap>) -> impl Iterator<Item = (u64, DialFailure)> {
        let nodes = map.into_iter().flat_map(|map| &map.nodes);
        nodes.filter_map(|node| Some((node.raft_id.0, failure_to_wire(self.dialer.failure(&node.peer_address)?))))
    }

    /// Takes the addresses of the controllers from a new map.
    pub fn update(&self, map: &ClusterMap) {
        let known: Vec<String> =
            map.nodes.iter().filter(|node| node.controller).map(|node| node.peer_address.clone()).collect();
        if !known.is_empty() {
            *self.addresses.lock() = known;
        }
    }

    /// Time since the leader last answered, in milliseconds. Heartbeats ask it twice a second.
    #[must_use]
    pub fn silent_ms(&self) -> u64 {
        u64::try_from(self.last_answer.lock().elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The addresses of the controllers, the leader first if it is known.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        let leader = self.leader.lock().clone();
        let mut addresses = self.addresses.lock().clone();
        for given in &self.given {
            if !addresses.contains(given) {
                addresses.push(given.clone());
            }
        }
        addresses.sort_by_key(|address| Some(address) != leader.as_ref());
        addresses
    }

    /// Finds and calls the leader. The call may be sent more than once, so it has to be
    /// idempotent. Gives up at once if no controller accepts connections and the outage has already outlasted a search.
    pub(crate) async fn ask<T, F, Fut>(&self, timeouts: Timeouts, call: F) -> Result<T, PublicError>
    where
        T: Send + 'static,
        F: Fn(ControlServiceClient<PeerChannel>) -> Fut + Sync,
        Fut: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let erased = |stub| call(stub).map_ok(|answer| Box::new(answer.into_inner()) as AnyAnswer).boxed();
        let answer = self.ask_erased(timeouts, &erased).await?;
        Ok(*answer.downcast().expect("the answer is the one that `call` returned"))
    }

    /// The types of the call are erased, so that this loop is compiled once.
    #[boxed]
    async fn ask_erased(&self, timeouts: Timeouts, call: &AnyCall<'_>) -> Result<AnyAnswer, PublicError> {
        let begun = Instant::now();
        loop {
            let mut tried: Vec<String> = Vec::new();
            let mut is_unreachable = true;
            let mut todo = self.addresses();
            todo.reverse();
            // Even a leader that is close has to reach the other controllers. It may also have to be found first.
            let travel = todo.iter().map(|address| travel_time(&*self.dialer, address)).max().unwrap_or_default();
            let deadline = begun + timeouts.total + 2 * travel;
            while let Some(address) = todo.pop() {
                let left = deadline.saturating_duration_since(Instant::now());
                let attempt = left.min(timeouts.attempt + travel);
                let answer = tokio::time::timeout(attempt, call(self.stub(&address)?)).await;
                is_unreachable &= matches!(&answer, Ok(Err(status)) if never_sent(status));
                let error = match answer {
                    Ok(Ok(answer)) => {
                        *self.leader.lock() = Some(address);
                        *self.last_answer.lock() = Instant::now();
                        return Ok(answer);
                    }
                    Ok(Err(status)) => {
                        let error = PublicError::from(&status);
                        // A broken connection has various codes, and always a source.
                        if status.source().is_none() && !another_may_know(&error) {
                            return Err(error);
                        }
                        error
                    }
                    Err(_) => unavailable(format!("no response within {} ms", attempt.as_millis())),
                };
                if let Some(leader) = error.get("leader_address")
                    && tried.len() < 16
                {
                    todo.retain(|other| other != leader);
                    todo.push(leader.to_owned());
                }
                tried.push(format!("{address}: {}", error.message));
            }
            *self.leader.lock() = None;
            if Instant::now() + Duration::from_millis(50) >= deadline {
                return Err(unavailable(format!("the control group has no leader: {}", tried.join("; "))));
            }
            // The pause comes first, so that callers that retry in a loop do not spin.
            tokio::time::sleep(Duration::from_millis(50)).await;
            if is_unreachable && self.silent_ms() >= LEADER_SEARCH_MS {
                return Err(unavailable(format!("the control group has no leader: {}", tried.join("; "))));
            }
        }
    }

    /// The id and the incarnation of the cluster.
    pub(crate) fn cluster(&self) -> (String, String) {
        (self.cluster_id.clone(), self.incarnation.clone())
    }

    /// Registers a node with the leader. Returns the latest cluster map, because a registration goes through the log.
    pub(super) async fn register(&self, node: &NodeDescription) -> Result<ClusterMap, PublicError> {
        decode_map(&ask!(self, register(RegisterRequest { node: Some(node.clone()) }))?.map)
    }

    /// Sends a heartbeat. Returns the version of the latest cluster map, and which nodes are in maintenance.
    pub(super) async fn heartbeat(&self, request: HeartbeatRequest) -> Result<HeartbeatResponse, PublicError> {
        ask!(self, heartbeat(HeartbeatRequest { ..request }), Timeouts::within(Duration::from_millis(CALL_TIMEOUT_MS)))
    }

    /// Has the leader carry out a request.
    #[boxed]
    pub async fn call(&self, mut request: ControlRequest) -> Result<ControlResponse, PublicError> {
        let mut timeouts = Timeouts::RECOVERY;
        if let ControlRequest::Container(container) = &mut request {
            // The search for the leader may send the request more than once.
            container.call_id.get_or_insert_with(&self.new_call_id);
            let sets_rules = matches!(container.change, ContainerChange::Rules(_));
            timeouts = if sets_rules { Timeouts::PUBLICATION } else { Timeouts::USUAL };
        }
        if matches!(
            request,
            ControlRequest::ChangeSite(..) | ControlRequest::Peer(_) | ControlRequest::ConfirmErasure(_)
        ) {
            timeouts = Timeouts::PUBLICATION;
        }
        let request = json::encode("a request", &request)?;
        json::decode("a response", &ask!(self, call(ControlCallRequest { request }), timeouts)?.response)
    }

    /// The map of the controller at an address, which need not have a quorum. `None`: no controller responds there.
    #[boxed]
    pub async fn map_at(&self, address: &str) -> Option<ClusterMap> {
        let fetch = async {
            // With the known version, a controller that has nothing newer would not respond.
            let mut stream = self.watch(address, 0).await.ok()?;
            decode_map(&stream.message().await.ok()??.map).ok()
        };
        self.limited(address, Box::pin(fetch)).await.ok().flatten()
    }

    /// Watches the cluster map through the controller at one address.
    pub(super) async fn watch(
        &self,
        address: &str,
        known_version: u64,
    ) -> Result<Streaming<WatchMapResponse>, PublicError> {
        let mut client = self.stub(address)?;
        let request = WatchMapRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            known_version,
        };
        match self.limited(address, Box::pin(client.watch_map(request))).await {
            Ok(answer) => Ok(answer.map_err(|status| PublicError::from(&status))?.into_inner()),
            Err(limit) => Err(unavailable(format!("{address}: no response within {} ms", limit.as_millis()))),
        }
    }
}

pub(super) fn decode_map(bytes: &[u8]) -> Result<ClusterMap, PublicError> {
    json::decode("a cluster map", bytes)
}

#[cfg(test)]
#[path = "client_test.rs"]
pub(super) mod tests;
