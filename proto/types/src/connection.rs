//! What a node knows about the connection that a request came by. Both ports put a [`Connection`] into the extensions
//! of each request, HTTP and gRPC alike, before anything else looks at it.

use crate::ids::{NodeName, RaftId};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

/// The connection that a request came by.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Connection {
    /// The other end. An IPv4 address is one here, also on a socket for IPv6. Behind a proxy it is that of the proxy.
    pub remote: SocketAddr,
    /// Whether the connection is encrypted.
    pub is_tls: bool,
    /// Who the other end is, as its certificate proves. `None`: it showed none.
    pub identity: Option<Identity>,
    /// Set if the other end is a trusted proxy that sends this request for a client.
    pub forwarded: Option<Forwarded>,
    /// The request shows signs of a proxy that is not trusted, so its client could be anywhere.
    pub has_unlisted_proxy: bool,
    /// The certificate of a user identifies only a user who was added in this period, in milliseconds since 1970. This
    /// excludes a later user with the same name.
    pub user_since_ms: RangeInclusive<u64>,
}

/// What a trusted proxy reports about the client of a request. It can take privileges away from the connection, but
/// never adds any.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Forwarded {
    /// `None` if the proxy has sent something other than an address.
    pub client: Option<IpAddr>,
    /// Whether the client has reached the proxy over TLS.
    pub is_tls: bool,
}

/// The name in a certificate that an authority of this cluster has signed, and that is valid now.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Identity {
    /// A node of this cluster. Whether it is still a member is for the receiver of the request to look up.
    Node {
        /// The name of the node.
        name: NodeName,
        /// The identity of its disk, or [`NEWCOMER`].
        raft_id: RaftId,
    },
    /// A user, by name. Whether the user still exists is for the receiver of the request to look up.
    User(String),
}

/// Stands in a join token for the identity of a disk that nobody knows yet: the token lets a node of this name join.
pub const NEWCOMER: RaftId = RaftId(0);

impl Identity {
    /// The disk of a node. `None`: this is a user, or a node that is only about to join.
    #[must_use]
    pub fn disk(&self) -> Option<RaftId> {
        match self {
            Self::Node { raft_id, .. } => Some(*raft_id).filter(|disk| *disk != NEWCOMER),
            Self::User(_) => None,
        }
    }

    /// The name under which a node may join. `None`: this is no join token.
    #[must_use]
    pub fn newcomer(&self) -> Option<&NodeName> {
        match self {
            Self::Node { name, raft_id } if *raft_id == NEWCOMER => Some(name),
            Self::Node { .. } | Self::User(_) => None,
        }
    }
}

impl Connection {
    /// A connection without encryption.
    #[must_use]
    pub fn plain(remote: SocketAddr) -> Self {
        let remote = SocketAddr::new(remote.ip().to_canonical(), remote.port());
        Self { remote, is_tls: false, identity: None, forwarded: None, has_unlisted_proxy: false, user_since_ms: 0..=0 }
    }

    /// An encrypted connection.
    #[must_use]
    pub fn tls(remote: SocketAddr, identity: Option<Identity>) -> Self {
        Self { is_tls: true, identity, ..Self::plain(remote) }
    }

    /// Whether nobody on the way can read what passes over the connection.
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.is_tls || (self.remote.ip().is_loopback() && self.forwarded.is_none_or(|forwarded| forwarded.is_tls))
    }

    /// Whether the client runs on this machine. A forwarded request never counts as local.
    #[must_use]
    pub fn is_local(&self) -> bool {
        self.remote.ip().is_loopback() && self.forwarded.is_none() && !self.has_unlisted_proxy
    }

    /// The host that the client runs on. `None` if a proxy hides it.
    #[must_use]
    pub fn origin(&self) -> Option<IpAddr> {
        let remote = self.remote.ip();
        match self.forwarded {
            _ if self.has_unlisted_proxy => None,
            None => Some(remote),
            // To a proxy, a loopback address means its own host.
            Some(forwarded) => forwarded.client.map(|client| if client.is_loopback() { remote } else { client }),
        }
    }

    /// Whether the other end, and the client behind it, are in private networks.
    #[must_use]
    pub fn is_near(&self) -> bool {
        is_near(self.remote.ip()) && self.forwarded.is_none_or(|forwarded| forwarded.client.is_some_and(is_near))
    }

    /// The address to log and to throttle. Proxies do not report the port of a client, so that is 0.
    #[must_use]
    pub fn client(&self) -> SocketAddr {
        self.forwarded.and_then(|forwarded| forwarded.client).map_or(self.remote, |client| SocketAddr::new(client, 0))
    }
}

/// A web origin as browsers write it: in lower case, and without a default port or a final slash. `None` if the text is
/// neither an origin nor `*`.
#[must_use]
pub fn normalize_origin(text: &str) -> Option<String> {
    let origin = text.trim().trim_end_matches('/').to_ascii_lowercase();
    let is_authority = |text: &str| !text.is_empty() && !text.contains(['/', '*', '@', '?', '#', ' ']);
    let default_port = match origin.split_once("://") {
        None if origin == "*" => return Some(origin),
        Some(("http", authority)) if is_authority(authority) => ":80",
        Some(("https", authority)) if is_authority(authority) => ":443",
        _ => return None,
    };
    Some(origin.strip_suffix(default_port).unwrap_or(&origin).to_owned())
}

/// Whether an address belongs to a private network, or to this machine. Others reach a port from anywhere in the world.
#[must_use]
pub fn is_near(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            // 100.64.0.0/10 is for the customers of one provider, and for private networks that span several places.
            let [first, second, ..] = address.octets();
            let is_shared = first == 100 && second & 0b1100_0000 == 64;
            address.is_loopback() || address.is_private() || address.is_link_local() || is_shared
        }
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_networks_are_near() {
        for near in [
            "127.0.0.1",
            "10.1.2.3",
            "172.31.0.1",
            "192.168.0.1",
            "100.127.0.1",
            "169.254.1.1",
            "::1",
            "fd00::1",
            "fe80::1",
            "::ffff:10.0.0.1",
        ] {
            assert!(is_near(near.parse().unwrap()), "{near}");
        }
        for far in ["8.8.8.8", "172.32.0.1", "100.128.0.1", "192.169.0.1", "2001:db8::1", "::ffff:8.8.8.8"] {
            assert!(!is_near(far.parse().unwrap()), "{far}");
        }
    }

    #[test]
    fn an_ipv4_address_is_the_same_on_every_socket() {
        for (text, remote, local) in [
            ("[::ffff:127.0.0.1]:7", "127.0.0.1:7", true),
            ("127.8.8.8:7", "127.8.8.8:7", true),
            ("[::1]:7", "[::1]:7", true),
            ("[::ffff:10.0.0.1]:7", "10.0.0.1:7", false),
            ("[fd00::1]:7", "[fd00::1]:7", false),
        ] {
            let connection = Connection::plain(text.parse().unwrap());
            assert_eq!((connection.remote.to_string().as_str(), connection.is_local()), (remote, local), "{text}");
        }
    }
}
