//! How the control plane reaches other nodes. All of its calls pass through a [`Dialer`], so the simulation can run the
//! real clients and services over its own network.

use crate::limits::{CALL_TIMEOUT_MS, CONNECT_TIMEOUT_MS};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::encryption;
pub use phoenixmldb_raft::peer_channel::PeerChannel;
use phoenixmldb_raft::peer_connection::connect_lazily;
use phoenixmldb_types::Code;
use std::collections::HashMap;
use std::time::Duration;
use tonic::transport::Endpoint;

/// Opens channels to the peer ports of other nodes. A channel connects when it is first used, so the only error is a
/// malformed address.
pub trait Dialer: Send + Sync {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError>;

    /// A channel without TLS, even if the cluster requires it.
    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError>;
}

/// Dials over TCP, and keeps one connection per address until the rule for encryption changes.
#[derive(Default)]
pub struct TcpDialer(Mutex<HashMap<String, KeptChannel>>);

struct KeptChannel {
    channel: PeerChannel,
    encryption_generation: u64,
}

fn endpoint(address: &str) -> Result<Endpoint, PublicError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| PublicError::new(Code::InvalidArgument, format!("{address}: {error}")))?;
    // Keep-alive pings soon reveal a node that hangs, while one that is working may take its time to answer.
    Ok(endpoint
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_millis(CALL_TIMEOUT_MS))
        .keep_alive_timeout(Duration::from_millis(CALL_TIMEOUT_MS)))
}

impl Dialer for TcpDialer {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        let mut channels = self.0.lock();
        let encryption_generation = *encryption::generation().borrow();
        if let Some(kept) = channels.get(address).filter(|kept| kept.encryption_generation == encryption_generation) {
            return Ok(kept.channel.clone());
        }
        let channel = PeerChannel::from(connect_lazily(&endpoint(address)?));
        channels.insert(address.to_owned(), KeptChannel { channel: channel.clone(), encryption_generation });
        Ok(channel)
    }

    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        PlainDialer.plain_channel(address)
    }
}

/// Never uses TLS. A node whose certificate has expired cannot complete a handshake, and requests a new one this way.
pub struct PlainDialer;

impl Dialer for PlainDialer {
    fn channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        self.plain_channel(address)
    }

    fn plain_channel(&self, address: &str) -> Result<PeerChannel, PublicError> {
        Ok(endpoint(address)?.connect_timeout(Duration::from_millis(CONNECT_TIMEOUT_MS)).connect_lazy().into())
    }
}
