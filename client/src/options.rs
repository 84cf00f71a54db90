//! The options of a client, under the names of the product's documentation.

use crate::sign_in::Credentials;
use std::path::PathBuf;
use std::time::Duration;

/// Which of the healthy nodes gets the next call. Writes go to the leader of the document's shard in any case, if the
/// client knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LoadBalancing {
    /// Each node in turn.
    #[default]
    RoundRobin,
    /// A random node.
    Random,
    /// The node with the shortest time to answer, averaged over its last calls.
    Nearest,
    /// The leader of the document's shard, also for reads. Calls that are not about one document go to the first node
    /// of the list.
    Leader,
}

impl std::str::FromStr for LoadBalancing {
    type Err = OptionsError;

    fn from_str(text: &str) -> Result<Self, OptionsError> {
        match text.to_ascii_lowercase().as_str() {
            "roundrobin" | "round-robin" => Ok(Self::RoundRobin),
            "random" => Ok(Self::Random),
            "nearest" => Ok(Self::Nearest),
            "leader" => Ok(Self::Leader),
            _ => Err(OptionsError::Strategy { given: text.to_owned() }),
        }
    }
}

/// How often a failed attempt is repeated, and after how long. By default: three times, after 100, 200 and 400 ms.
///
/// An election, or a cluster that is busy, is no failure. Unless [`RetryPolicy::max_retries`] is 0, the client waits
/// until it is over, or until [`ClusterClientOptions::request_timeout`]. Nor is it counted when the node that the client
/// remembers as a shard's leader has gone: the next attempt follows at once.
#[derive(Clone, PartialEq, Debug)]
pub struct RetryPolicy {
    /// Attempts after the first one. 0: a call is one attempt.
    pub max_retries: u32,
    /// Wait before the second attempt. Every wait varies by up to 20 %, so that clients that fail together do not
    /// return together.
    pub retry_delay: Duration,
    /// Whether the wait doubles after each attempt.
    pub exponential_backoff: bool,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self { max_retries: 3, retry_delay: Duration::from_millis(100), exponential_backoff: true }
    }
}

/// How connections are encrypted. By default the certificate of a node has to be one that this machine trusts, for the host
/// name that was called.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tls {
    /// File with the certificates of the authorities to trust, in PEM form, such as `ca.crt` of the cluster. With that one,
    /// host names do not matter: any node of the cluster is accepted, and nothing else. `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// File with the certificate by which the client proves who it is. It needs [`Tls::key`].
    pub certificate: Option<PathBuf>,
    /// File with the key of that certificate. Other users of the machine must not be able to read it.
    pub key: Option<PathBuf>,
    /// Accept every certificate. Whoever stands between client and node can then read and change everything: for tests only.
    pub skip_verify: bool,
}

/// How a client reaches its cluster. By default: the node on this machine. A connection string can be parsed into it:
/// `"Host=node1,node2;UseTls=true".parse()`.
#[derive(Clone, PartialEq, Debug)]
pub struct ClusterClientOptions {
    /// Addresses of client ports, `host:port`. The client learns the other nodes from the first that answers.
    pub nodes: Vec<String>,
    /// Which node gets the next call.
    pub load_balancing: LoadBalancing,
    /// How often a failed attempt is repeated.
    pub retry_policy: RetryPolicy,
    /// Call only [`ClusterClientOptions::nodes`]. For port mappings and tunnels, behind which the nodes' own addresses
    /// do not work.
    pub no_discovery: bool,
    /// Longest time to connect to one node; 500 ms by default.
    pub connect_timeout: Duration,
    /// Longest time of a call with all its attempts, and of a query with all its items; 30 s by default.
    pub request_timeout: Duration,
    /// How connections are encrypted. `None`: they are not.
    pub tls: Option<Tls>,
    /// Who the client is. `None`: it does not say.
    pub credentials: Option<Credentials>,
    /// Send the credentials also where others on the way can read them. Nodes take them so only with `--allow-plain-passwords`.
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

/// The rule that options break. [`ClusterClientOptions::check`] and [`crate::Client::new`] find it.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OptionsError {
    /// [`ClusterClientOptions::nodes`] is empty.
    #[error("no node given: `nodes` needs at least one host:port")]
    NoNodes,
    /// An address is not `host:port`.
    #[error("node {given:?} is not host:port: {rule}")]
    Node {
        /// The address as it was given.
        given: String,
        /// What is wrong with it, in words.
        rule: &'static str,
    },
    /// A text does not name a [`LoadBalancing`].
    #[error("unknown load balancing strategy {given:?}: one of RoundRobin, Random, Nearest, Leader")]
    Strategy {
        /// The text as it was given.
        given: String,
    },
    /// A file of [`Tls`] cannot be used.
    #[error("{rule}")]
    Tls {
        /// The file, and what is wrong with it.
        rule: String,
        /// What to type next; may be empty.
        help: String,
    },
    /// A connection string cannot be read.
    #[error("connection string: {rule}")]
    ConnectionString {
        /// What is wrong with it, in words.
        rule: String,
    },
    /// A time limit is zero.
    #[error("{field} must be longer than zero")]
    ZeroTime {
        /// The field of [`ClusterClientOptions`].
        field: &'static str,
    },
}

impl ClusterClientOptions {
    /// Returns the first rule that the options break.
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
            return refuse("the port is a number from 1 to 65535");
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
