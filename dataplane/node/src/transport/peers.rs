//! Connections to the peer ports of other nodes. Each node has one connection for calls that carry documents (writes and
//! reads), one for calls that must not queue behind them (timestamps, transaction records and leader probes), and several
//! for fragments and scans.
//!
//! A connection takes a limited number of calls at the same time, and it breaks, with all its calls, if too many are
//! cancelled at once. Fragments and scans stay open as long as their readers want, and are cancelled with them. On
//! connections of their own they can disturb only each other.

use crate::limits::{
    CONNECT_TIMEOUT_MS, CONNECTION_WINDOW_BYTES, KEEP_ALIVE_MS, KEEP_ALIVE_TIMEOUT_MS, MESSAGE_BYTES_MAX,
    QUERY_CONNECTIONS_MAX, STREAM_WINDOW_BYTES,
};
use parking_lot::Mutex;
use phoenixmldb_proto::internal::forward_service_client::ForwardServiceClient;
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::encryption;
use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_raft::peer_connection::connect_lazily;
use std::collections::HashMap;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tonic::Status;
use tonic::transport::Endpoint;

type Dial = Box<dyn Fn(&str) -> PeerChannel + Send + Sync>;

/// Opens a connection when it is first used, and again after it has broken.
#[derive(Default)]
pub struct Peers {
    /// With the generation of encryption that they were opened in, by address and number. Number 0 is for writes and
    /// reads, number 1 for urgent calls, and the others are for fragments and scans.
    channels: Mutex<HashMap<(String, usize), (PeerChannel, u64)>>,
    next_query: AtomicUsize,
    /// Takes the place of TCP.
    dial: Option<Dial>,
}

impl Peers {
    /// Reaches addresses over another network than TCP, such as that of the simulation.
    #[must_use]
    pub fn over(dial: impl Fn(&str) -> PeerChannel + Send + Sync + 'static) -> Self {
        Self { dial: Some(Box::new(dial)), ..Self::default() }
    }

    pub(super) fn client(&self, address: &str) -> Result<ShardServiceClient<PeerChannel>, TransportError> {
        self.connection(address, 0)
    }

    /// For small calls with short time limits.
    pub(super) fn urgent_client(&self, address: &str) -> Result<ShardServiceClient<PeerChannel>, TransportError> {
        self.connection(address, 1)
    }

    /// For fragments and scans, which are spread over their connections in turn.
    pub(super) fn query_client(&self, address: &str) -> Result<ShardServiceClient<PeerChannel>, TransportError> {
        self.connection(address, self.next_query_connection())
    }

    /// For forwarded calls of clients. Like fragments, they are cancelled whenever their clients go away.
    pub(super) fn forward_client(&self, address: &str) -> Result<ForwardServiceClient<PeerChannel>, TransportError> {
        Ok(ForwardServiceClient::new(self.channel(address, self.next_query_connection())?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// For pings, which must not queue behind the calls that they watch.
    pub(super) fn ping_client(&self, address: &str) -> Result<ForwardServiceClient<PeerChannel>, TransportError> {
        self.channel(address, 1).map(ForwardServiceClient::new)
    }

    fn next_query_connection(&self) -> usize {
        2 + self.next_query.fetch_add(1, Ordering::Relaxed) % QUERY_CONNECTIONS_MAX
    }

    fn connection(&self, address: &str, number: usize) -> Result<ShardServiceClient<PeerChannel>, TransportError> {
        Ok(ShardServiceClient::new(self.channel(address, number)?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    fn channel(&self, address: &str, number: usize) -> Result<PeerChannel, TransportError> {
        if let Some(dial) = &self.dial {
            return Ok(dial(address));
        }
        let mut channels = self.channels.lock();
        let key = (address.to_owned(), number);
        let encryption = *encryption::generation().borrow();
        let channel = match channels.get(&key) {
            // An older connection ends with the calls that are under way on it.
            Some((channel, made_at)) if *made_at == encryption => channel.clone(),
            _ => {
                let endpoint = Endpoint::from_shared(format!("http://{address}"))
                    .map_err(|error| TransportError::Unreachable(format!("{address}: {error}")))?;
                let endpoint = endpoint
                    .connect_timeout(Duration::from_millis(CONNECT_TIMEOUT_MS))
                    .tcp_nodelay(true)
                    .http2_keep_alive_interval(Duration::from_millis(KEEP_ALIVE_MS))
                    .keep_alive_timeout(Duration::from_millis(KEEP_ALIVE_TIMEOUT_MS))
                    .initial_stream_window_size(STREAM_WINDOW_BYTES)
                    .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
                let channel = PeerChannel::from(connect_lazily(&endpoint));
                channels.insert(key, (channel.clone(), encryption));
                channel
            }
        };
        Ok(channel)
    }
}

/// Limits the time of one call.
pub(super) async fn with_limit<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, TransportError>>,
) -> Result<T, TransportError> {
    match tokio::time::timeout(limit, call).await {
        Ok(answer) => answer,
        Err(_) => Err(TransportError::Lost(format!("no response within {} ms", limit.as_millis()))),
    }
}

/// Opens a stream of answers in a task of its own. A caller that gives up before the stream is open does not cancel the
/// call: the other node would count the cancellation against the connection, which has calls of others. The stream ends
/// as soon as it has begun.
pub(super) async fn open_stream<T: Send + 'static>(
    call: impl Future<Output = Result<T, Status>> + Send + 'static,
) -> Result<T, Status> {
    tokio::spawn(call).await.unwrap_or_else(|error| Err(Status::internal(error.to_string())))
}
