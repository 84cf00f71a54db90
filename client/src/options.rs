//! Client configuration.

use crate::sign_in::Credentials;
use std::path::PathBuf;
use std::time::Duration;

/// The strategy for choosing a healthy node for each request. Writes always go to the leader of the document's shard,
/// if the client knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LoadBalancing {
    /// Each node in turn.
    RoundRobin,
    /// A random node.
    Random,
    /// The node with the lowest average latency over recent requests.
    Nearest,
    /// The leader of the shard that has the documents of a request, for reads as well as writes. Requests that may need several
    /// shards go to the first node in the list.
    Leader,
    /// That leader for strong reads and for transactions, and each node in turn for everything else.
    #[default]
    Auto,
}

impl std::str::FromStr for LoadBalancing {
    type Err = OptionsError;

    fn from_str(text: &str) -> Result<Self, OptionsError> {
        match text.to_ascii_lowercase().as_str() {
            "roundrobin" | "round-robin" => Ok(Self::RoundRobin),
            "auto" => Ok(Self::Auto),
            "random" => Ok(Self::Random),
            "nearest" => Ok(Self::Nearest),
            "leader" => Ok(Self::Leader),
            _ => Err(OptionsError::Strategy { given: text.to_owned() }),
        }
    }
}

/// The number and timing of retries. The default is three retries, after 100, 200 and 400 ms.
///
/// Leader elections, a starting node and a busy cluster do not count as failures: unless [`RetryPolicy::max_retries`] is 0, the client
/// waits for them until [`ClusterClientOptions::request_timeout`] elapses. An attempt on a cached shard leader that is
/// no longer available does not count either, and is retried immediately.
#[derive(Clone, PartialEq, Debug)]
pub struct RetryPolicy {
    /// Maximum number of retries after the first attempt. 0 disables retries.
    pub max_retries: u32,
    /// Delay before the first retry. Every delay has up to 20% jitter, so that clients that fail together do not retry
    /// together.
    pub retry_delay: Duration,
    /// Whether the delay doubles after each attempt.
    pub exponential_backoff: bool,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self { max_retries: 3, retry_delay: Duration::from_millis(100), exponential_backoff: true }
    }
}

/// TLS settings. By default, a node's certificate must be trusted by the system and match the requested host name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tls {
    /// A PEM file of trusted CA certificates, such as the cluster's `ca.crt`. With the cluster CA, host names are not
    /// checked: the client accepts any node of that cluster and no other server. `None` uses the system trust store.
    pub ca: Option<PathBuf>,
    /// The client certificate file, for certificate authentication. Requires [`Tls::key`].
    pub certificate: Option<PathBuf>,
    /// The private key file for the client certificate. It must not be readable by other users.
    pub key: Option<PathBuf>,
    /// Disables certificate verification. This allows man-in-the-middle attacks, so use it only for testing.
    pub skip_verify: bool,
}

/// Connection options. The default connects to the node on this machine. Options can also be parsed from a connection
/// string: `"Host=node1,node2;UseTls=true".parse()`.
#[derive(Clone, PartialEq, Debug)]
pub struct ClusterClientOptions {
    /// Client addresses of the seed nodes, as `host:port`. The client discovers the other nodes from the first that
    /// responds, and calls only nodes of that node's cluster.
    pub nodes: Vec<String>,
    /// The strategy for choosing a node for each request.
    pub load_balancing: LoadBalancing,
    /// The number and timing of retries.
    pub retry_policy: RetryPolicy,
    /// Connect only to [`ClusterClientOptions::nodes`]. Use this with port mappings and tunnels, where the addresses
    /// that nodes advertise are unreachable.
    pub no_discovery: bool,
    /// Timeout for the TCP connection to one node, and again for the TLS handshake. It excludes the name lookup, and doubles up to
    /// three times for a node that exceeds it. The default is 500 ms.
    pub connect_timeout: Duration,
    /// Timeout for a request, including all retries and, for a query, all result items. The default is 30 s.
    pub request_timeout: Duration,
    /// TLS settings. `None` disables encryption.
    pub tls: Option<Tls>,
    /// Credentials for authentication. `None` connects anonymously.
    pub credentials: Option<Credentials>,
    /// Send credentials even over unencrypted connections. Nodes accept them only with `--allow-plain-passwords`.
    pub allow_plain_passwords: bool,
}

impl Default for ClusterClientOptions {
    fn default() -> Self {
        Self {
            nodes: vec!["127.0.0.1:5432".to_owned()],
            load_balancing: LoadBalancing::default(),
            retry_policy: RetryPolicy::default(),
            no_discovery: false,
            connect_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_secs(30),
            tls: None,
            credentials: None,
            allow_plain_passwords: false,
        }
    }
}

/// A validation error from [`ClusterClientOptions::check`] or [`crate::Client::new`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OptionsError {
    /// [`ClusterClientOptions::nodes`] is empty.
    #[error("no nodes specified: `nodes` needs at least one host:port")]
    NoNodes,
    /// An address is not `host:port`.
    #[error("node {given:?} is not host:port: {rule}")]
    Node {
        /// The invalid address.
        given: String,
        /// Why the address is invalid.
        rule: &'static str,
    },
    /// A string does not name a [`LoadBalancing`] strategy.
    #[error("unknown load balancing strategy {given:?}: expected one of Auto, RoundRobin, Random, Nearest, Leader")]
    Strategy {
        /// The invalid string.
        given: String,
    },
    /// A file named in [`Tls`] cannot be used.
    #[error("{rule}")]
    Tls {
        /// The file and why it cannot be used.
        rule: String,
        /// A suggested next step. May be empty.
        help: String,
    },
    /// A connection string is invalid.
    #[error("connection string: {rule}")]
    ConnectionString {
        /// Why the connection string is invalid.
        rule: String,
    },
    /// A timeout is zero.
    #[error("{field} must be greater than zero")]
    ZeroTime {
        /// The field of [`ClusterClientOptions`].
        field: &'static str,
    },
}

impl ClusterClientOptions {
    /// Validates the options and returns the first error.
    pub fn check(&self) -> Result<(), OptionsError> {
        if self.nodes.is_empty() {
            return Err(OptionsError::NoNodes);
        }
        for node in &self.nodes {
            let refuse = |rule| Err(OptionsError::Node { given: node.clone(), rule });
            let Some((host, port)) = node.rsplit_once(':') else {
                return refuse("the port is missing (client ports are 5432 by default)");
            };
            if host.is_empty() || (host.contains(':') && !host.starts_with('[')) {
                return refuse("an IPv6 address needs brackets, as in [::1]:5432");
            }
            if port.parse::<u16>().is_ok_and(|port| port != 0) {
                continue;
            }
            return refuse("the port must be a number from 1 to 65535");
        }
        for (field, time) in [("connect_timeout", self.connect_timeout), ("request_timeout", self.request_timeout)] {
            if time.is_zero() {
                return Err(OptionsError::ZeroTime { field });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(nodes: &[&str]) -> ClusterClientOptions {
        ClusterClientOptions { nodes: nodes.iter().map(|&n| n.to_owned()).collect(), ..Default::default() }
    }

    #[test]
    fn addresses_are_host_and_port() {
        for good in ["node1:5432", "10.0.0.1:1", "[::1]:5432", "a.example.com:65535"] {
            assert_eq!(with(&[good]).check(), Ok(()), "{good}");
        }
        for bad in ["node1", "node1:", "node1:0", "node1:99999", ":5432", "::1:5432", "node1:x"] {
            let message = with(&[bad]).check().unwrap_err().to_string();
            assert!(message.contains(bad), "{message}");
        }
        assert_eq!(with(&[]).check(), Err(OptionsError::NoNodes));
    }

    #[test]
    fn an_unknown_strategy_lists_the_known_ones() {
        assert_eq!("roundrobin".parse(), Ok(LoadBalancing::RoundRobin));
        let message = "fastest".parse::<LoadBalancing>().unwrap_err().to_string();
        assert!(message.contains("RoundRobin, Random, Nearest, Leader"), "{message}");
    }
}
