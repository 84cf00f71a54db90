//! The hosts from which a cluster serves requests that carry no credentials.

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The most trusted hosts and networks of a cluster. They travel with the cluster map, and one network covers any number
/// of hosts.
pub const TRUSTED_HOSTS_MAX: usize = 2_048;

/// An IP address, or a network in CIDR notation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Network(IpNet);

impl Network {
    /// Whether the address belongs to this network.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// Whether every address of the other network belongs to this one.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    /// Whether this is `0.0.0.0/0` or `::/0`.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.0.prefix_len() == 0
    }

    /// The lowest address of the network.
    #[must_use]
    pub fn first(&self) -> IpAddr {
        self.0.addr()
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        Self(address.to_canonical().into())
    }
}

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let address = text.trim_matches(['[', ']']).parse::<IpAddr>().map(Self::from);
        let network = address.or_else(|_| text.parse::<IpNet>().map(|network| Self(network.trunc())));
        network.map_err(|_| format!("{text:?} is not an IP address or a network such as 10.0.0.0/24"))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() { self.0.addr().fmt(f) } else { self.0.fmt(f) }
    }
}

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Network> for String {
    fn from(network: Network) -> Self {
        network.to_string()
    }
}

/// The hosts that are trusted in addition to loopback addresses and members.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TrustedHosts {
    /// The hosts and networks that an operator has allowed, or that the cluster has adopted.
    pub networks: BTreeSet<Network>,
    /// The cluster is new and empty. Any host on a private network may connect, and is added to the list when it writes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_adopting: bool,
}

impl TrustedHosts {
    /// Whether the list covers this address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.networks.contains(&address.into()) || self.networks.iter().any(|network| network.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_normalized_or_rejected() {
        for (text, shown) in [
            (" 10.0.0.5", "10.0.0.5"),
            ("10.0.0.5/32", "10.0.0.5"),
            ("::ffff:10.0.0.5", "10.0.0.5"),
            ("10.0.0.5/24", "10.0.0.0/24"),
            ("[FD00::1]", "fd00::1"),
            ("fd00::1/64", "fd00::/64"),
        ] {
            let network: Network = text.parse().unwrap();
            assert_eq!(serde_json::to_value(network).unwrap(), shown);
            assert_eq!(serde_json::from_value::<Network>(shown.into()).unwrap(), network);
        }
        for invalid in ["", "app.example.com", "10.0.0.5:80", "10.0.0.0/33", "10.0.0.*", "10.0.0"] {
            assert!(invalid.parse::<Network>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_host_is_trusted_by_its_address_or_its_network() {
        let networks = ["10.0.0.7", "192.168.1.0/24"].map(|text| text.parse().unwrap()).into();
        let hosts = TrustedHosts { networks, is_adopting: false };
        for (address, is_trusted) in
            [("10.0.0.7", true), ("::ffff:192.168.1.200", true), ("10.0.0.8", false), ("192.168.2.1", false)]
        {
            assert_eq!(hosts.contains(address.parse().unwrap()), is_trusted, "{address}");
        }
    }
}
