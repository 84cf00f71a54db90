//! Lookups and handshakes of the simulated network. Each process opens its connections with the real [`Dialer`].

use crate::dialer::{DialError, Dialer, Network, Security};
use crate::transport::Lane;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Each of these has a connection of its own between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Purpose {
    Raft(Lane),
    Shards,
    Control,
}

/// What opening a connection costs on one node. By default, it takes no time.
#[derive(Clone, Copy, Default, Debug)]
pub struct Setup {
    /// For the lookups that the node makes.
    pub lookup_ms: u64,
    pub lookups_fail: bool,
    /// For connections to and from the node.
    pub connect_ms: u64,
    pub handshake_ms: u64,
}

type Setups = Arc<Mutex<BTreeMap<u64, Setup>>>;

/// The network as one process sees it. The other faults of [`super::SimNetwork`] apply to messages.
struct Interface {
    own: u64,
    setups: Setups,
}

fn address(node: u64) -> String {
    format!("node-{node}:0")
}

async fn take(ms: u64) {
    if ms > 0 {
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }
}

impl Interface {
    fn setup(&self, node: u64) -> Setup {
        self.setups.lock().get(&node).copied().unwrap_or_default()
    }
}

#[phoenixmldb_types::boxed]
impl Network for Interface {
    type Socket = u64;
    type Connection = ();

    async fn look_up(&self, _: &str) -> io::Result<Vec<SocketAddr>> {
        let Setup { lookup_ms, lookups_fail, .. } = self.setup(self.own);
        take(lookup_ms).await;
        if lookups_fail {
            return Err(io::Error::other("the name server is down"));
        }
        // Nodes never move, so the name alone identifies the peer.
        Ok(vec![SocketAddr::from((Ipv6Addr::LOCALHOST, 0))])
    }

    async fn connect(&self, address: &str, _: SocketAddr) -> io::Result<u64> {
        let peer = address.trim_start_matches("node-").trim_end_matches(":0").parse().map_err(io::Error::other)?;
        take(self.setup(self.own).connect_ms.max(self.setup(peer).connect_ms)).await;
        Ok(peer)
    }

    async fn handshake(&self, _: &str, peer: u64, _: Security) -> Result<(), DialError> {
        take(self.setup(self.own).handshake_ms.max(self.setup(peer).handshake_ms)).await;
        Ok(())
    }
}

/// The connections between all nodes.
#[derive(Default)]
pub struct Connections {
    setups: Setups,
    dialers: Mutex<BTreeMap<u64, Arc<Dialer<Interface>>>>,
    open: Mutex<BTreeSet<(u64, u64, Purpose)>>,
}

impl Connections {
    /// Applies to new connections, until [`super::SimNetwork::heal`].
    pub fn set_setup(&self, node: u64, setup: Setup) {
        self.setups.lock().insert(node, setup);
    }

    pub(super) fn heal(&self) {
        self.setups.lock().clear();
    }

    /// Closes the connections to and from a node.
    pub fn close(&self, node: u64) {
        self.open.lock().retain(|(from, to, _)| *from != node && *to != node);
    }

    /// A new process has no connections, and knows no addresses.
    pub(super) fn forget(&self, node: u64) {
        self.close(node);
        self.dialers.lock().remove(&node);
    }

    fn dialer(&self, own: u64) -> Arc<Dialer<Interface>> {
        let new = || Arc::new(Dialer::new(Interface { own, setups: self.setups.clone() }));
        self.dialers.lock().entry(own).or_insert_with(new).clone()
    }

    /// Opens a connection unless it is open.
    pub async fn open(&self, from: u64, to: u64, purpose: Purpose) -> Result<(), DialError> {
        if !self.open.lock().contains(&(from, to, purpose)) {
            Box::pin(self.dialer(from).dial(&address(to), Security::ByRule)).await?;
            self.open.lock().insert((from, to, purpose));
        }
        Ok(())
    }

    #[must_use]
    pub fn round_trip(&self, from: u64, to: u64) -> Duration {
        self.dialer(from).round_trip(&address(to))
    }

    #[must_use]
    pub fn failure(&self, from: u64, to: u64) -> Option<DialError> {
        self.dialer(from).failure(&address(to))
    }
}
