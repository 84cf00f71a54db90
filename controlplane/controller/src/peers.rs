//! The channels of the control plane. All of its calls pass through a [`Dialer`], so the simulation can run the real clients and
//! services over its own network. `phoenixmldb_raft::dialer` opens the connections.

use crate::limits::{CALL_ROUND_TRIPS_MAX, CALL_TIMEOUT_MS};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{DialFailure, DialStep};
use phoenixmldb_raft::dialer::{DialError, Security, Stamp, Step};
pub use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_raft::peer_connection::{connect_lazily, dialer};
use phoenixmldb_types::Code;
use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::timeout;
use tonic::transport::Endpoint;

/// Provides channels to the peer ports of other nodes. A channel connects when it is first used, so the only error is a
/// malformed address.
pub trait Dialer: Send + Sync {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError>;

    /// A channel without TLS, even if the cluster requires it.
    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError>;

    /// Zero until a connection to the address has been opened.
    fn round_trip(&self, address: &str) -> Duration {
        dialer().round_trip(address)
    }

    /// Why no connection to the address opens.
    fn failure(&self, address: &str) -> Option<DialError> {
        dialer().failure(address)
    }
}

/// What the distance to an address adds to the time limit of a call.
pub(crate) fn travel_time(dialer: &dyn Dialer, address: &str) -> Duration {
    CALL_ROUND_TRIPS_MAX * dialer.round_trip(address)
}

/// Limits a call to `limit` plus its travel time, which the call's own connection may be the first to measure. The error is the
/// time that was allowed.
pub async fn within<T>(
    dialer: &dyn Dialer,
    address: &str,
    limit: Duration,
    call: impl Future<Output = T>,
) -> Result<T, Duration> {
    let mut call = pin!(call);
    if let Ok(answer) = timeout(limit, &mut call).await {
        return Ok(answer);
    }
    let more = travel_time(dialer, address);
    timeout(more, call).await.map_err(|_| limit + more)
}

#[must_use]
pub fn failure_to_wire(error: DialError) -> DialFailure {
    let step = match error.step {
        Step::Lookup => DialStep::Lookup,
        Step::Connect => DialStep::Connect,
        Step::Handshake => DialStep::Handshake,
    };
    DialFailure { step: step.into(), reason: error.reason }
}

/// Keeps one channel per address, until it is outdated.
#[derive(Default)]
pub struct TcpDialer(Mutex<HashMap<String, (PeerChannel, Stamp)>>);

fn open(address: &str, security: Security) -> Result<PeerChannel, PublicError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| PublicError::new(Code::InvalidArgument, format!("{address}: {error}")))?
        // Keep-alive pings soon reveal a node that hangs, while one that is working may take its time to answer.
        .http2_keep_alive_interval(Duration::from_millis(CALL_TIMEOUT_MS))
        .keep_alive_timeout(Duration::from_millis(CALL_TIMEOUT_MS));
    Ok(connect_lazily(&endpoint, security).into())
}

impl Dialer for TcpDialer {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        let mut channels = self.0.lock();
        if let Some((channel, _)) = channels.get(address).filter(|(_, stamp)| dialer().is_current(stamp)) {
            return Ok(channel.clone());
        }
        let stamp = dialer().stamp(address);
        let channel = open(address, Security::ByRule)?;
        channels.insert(address.to_owned(), (channel.clone(), stamp));
        Ok(channel)
    }

    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        open(address, Security::Plain)
    }
}

/// Never uses TLS. A node whose certificate has expired cannot complete a handshake, and requests a new one this way.
pub struct PlainDialer;

impl Dialer for PlainDialer {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        self.plain_channel(address)
    }

    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        open(address, Security::Plain)
    }
}
