//! The addresses under which a node tells others to reach it. The first of these that it has:
//!
//! 1. `--advertise`
//! 2. the address that it listens on, if that is one address
//! 3. its own name, if other machines are likely to know it
//! 4. its address in the network of its peers, or else of the internet
//! 5. the loopback address
//!
//! A name that leads to this machine need not be known to others: Debian writes `127.0.1.1 node1` into `/etc/hosts`. A
//! node whose peers are given by address therefore tells them an address too.

use super::port::is_any;
use crate::error::StartError;
use phoenixmldb_config::ProcessConfig;
use phoenixmldb_types::intent::peer_address;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

/// Addresses that are reserved for documentation (RFC 5737, RFC 3849). Nothing is sent there, but the system has a
/// route to them.
const OUTSIDE: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// Under which `host:port` others reach the two ports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Advertised {
    pub(crate) client: String,
    pub(crate) peer: String,
}

/// Finds the addresses of the open ports `client` and `peer`. Error: `--advertise` cannot be resolved.
pub(crate) fn advertised(config: &ProcessConfig, client: u16, peer: u16) -> Result<Advertised, StartError> {
    let host = |bind: &str| host(bind, config.node_id.as_str(), config.peers.iter().chain(&config.bootstrap));
    let client = match &config.advertise {
        Some(given) => checked(given, client)?,
        None => host_port(&host(&config.bind), client),
    };
    // A Raft port that listens everywhere is also reachable at the advertised host.
    let has_own_host = config.raft_bind != config.bind && !(is_any(&config.raft_bind) && config.advertise.is_some());
    let peer = match &config.advertise_raft {
        Some(given) => checked(given, peer)?,
        None if has_own_host => host_port(&host(&config.raft_bind), peer),
        // Both ports have the same host unless they are configured separately.
        None => host_port(client.rsplit_once(':').map_or(client.as_str(), |(host, _)| host), peer),
    };
    Ok(Advertised { client, peer })
}

/// Joins host and port. An IPv6 address gets brackets.
fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn resolved(address: &str) -> Vec<SocketAddr> {
    address.to_socket_addrs().map(Iterator::collect).unwrap_or_default()
}

fn checked(given: &str, port: u16) -> Result<String, StartError> {
    match peer_address(given, port) {
        Ok((address, _)) if !resolved(&address).is_empty() => Ok(address),
        _ => Err(StartError::Advertise(given.to_owned())),
    }
}

/// Whether an address belongs to this machine: only then can a socket bind to it.
fn is_here(address: &SocketAddr) -> bool {
    UdpSocket::bind((address.ip(), 0)).is_ok()
}

/// The address that this machine has in the network of another one. Nothing is sent.
fn local_address_towards(other: &SocketAddr) -> Option<IpAddr> {
    let any = if other.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(other).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn host<'a>(bind: &str, name: &str, others: impl Iterator<Item = &'a String>) -> String {
    if !is_any(bind) {
        return bind.to_owned();
    }
    let others: Vec<&String> = others.collect();
    let named: Vec<IpAddr> =
        resolved(&host_port(name, 0)).iter().filter(|address| is_here(address)).map(SocketAddr::ip).collect();
    let has_address = |peer: &&String| peer.parse::<SocketAddr>().is_ok();
    let routes: Vec<IpAddr> =
        others.iter().flat_map(|peer| resolved(peer)).filter_map(|peer| local_address_towards(&peer)).collect();
    let out = || OUTSIDE.iter().find_map(|address| local_address_towards(&SocketAddr::new(*address, 1)));
    let route = routes.iter().find(|route| !route.is_loopback()).or(routes.first()).copied().or_else(out);
    choose_host(name, &named, !others.iter().any(has_address), route)
}

/// The host that others are told when the node listens on all addresses. `named` are the addresses of this machine that
/// the name leads to, `route` is its address in the network of its peers.
fn choose_host(name: &str, named: &[IpAddr], peers_have_names: bool, route: Option<IpAddr>) -> String {
    let is_outside = |address: &IpAddr| !address.is_loopback();
    if peers_have_names && named.iter().any(is_outside) {
        return name.to_owned();
    }
    match route {
        Some(route) if is_outside(&route) || named.is_empty() => route.to_string(),
        None if named.is_empty() => Ipv4Addr::LOCALHOST.to_string(),
        // This machine has no other network than itself.
        _ => name.to_owned(),
    }
}

/// Whether an address can be reached from this machine only.
pub(crate) fn is_loopback(address: &str) -> bool {
    let found = resolved(address);
    !found.is_empty() && found.iter().all(|address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advertised_address_leads_to_this_machine() {
        let host = |bind: &str, name: &str, peer: &str| host(bind, name, [peer.to_owned()].iter());
        assert_eq!(host("10.0.0.5", "node1", "node2:5433"), "10.0.0.5", "the node listens on one address");
        assert_eq!(host("::", "localhost", "127.0.0.1:5433"), "localhost", "all nodes are on this machine");
        assert_eq!(host("::", "nobody.invalid", "127.0.0.1:5433"), "127.0.0.1", "the route to its peer begins there");
        assert_eq!(host_port("::1", 5433), "[::1]:5433");
        assert_eq!(host_port("[::1]", 5433), "[::1]:5433");
    }

    #[test]
    fn a_name_is_advertised_if_others_can_know_it() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        let (here, debian, route) = ([address("10.0.0.1")], [address("127.0.1.1")], Some(address("10.0.0.1")));
        for (named, peers_have_names, route, told) in [
            (&here[..], true, route, "node1"),
            (&here, false, route, "10.0.0.1"),
            (&debian, true, route, "10.0.0.1"),
            (&debian, false, route, "10.0.0.1"),
            (&debian, true, None, "node1"),
            (&debian, true, Some(address("127.0.0.1")), "node1"),
            (&[], true, route, "10.0.0.1"),
            (&[], true, None, "127.0.0.1"),
        ] {
            assert_eq!(
                choose_host("node1", named, peers_have_names, route),
                told,
                "{named:?} {peers_have_names} {route:?}"
            );
        }
    }

    #[test]
    fn a_given_address_has_to_resolve_and_may_lack_the_port() {
        assert_eq!(checked("127.0.0.1", 5433).unwrap(), "127.0.0.1:5433");
        assert_eq!(checked("[::1]", 5433).unwrap(), "[::1]:5433");
        assert_eq!(checked("localhost:6000", 5433).unwrap(), "localhost:6000");
        assert!(checked("nobody.invalid", 5433).is_err());
        assert!(is_loopback("127.0.0.1:5433") && !is_loopback("192.0.2.1:5433") && !is_loopback("nobody.invalid:1"));
    }
}
