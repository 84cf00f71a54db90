//! The addresses of the hosts that the members run on. Anonymous requests from them are trusted, and they may use the Raft
//! port before it requires certificates.

use super::signer::host;
use crate::limits::{
    CALLER_LOOKUP_MS_MAX, MEMBER_ADDRESS_KEPT_MS, MEMBER_LOOKUP_INTERVAL_MS, MEMBER_LOOKUP_INTERVAL_MS_MIN,
    MEMBER_LOOKUP_MS_MAX,
};
use parking_lot::RwLock;
use phoenixmldb_types::ClusterMap;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The addresses of a host name or an IP address. It is empty if the name is unknown.
pub(super) async fn look_up(host: &str) -> Vec<IpAddr> {
    let found = tokio::net::lookup_host((host, 0)).await;
    found.into_iter().flatten().map(|address| address.ip().to_canonical()).collect()
}

#[derive(Default)]
struct Resolved {
    addresses: Vec<IpAddr>,
    /// Since when the name has not resolved.
    failing_since: Option<Instant>,
}

impl Resolved {
    /// An outage of the name server must not lock the members out, and it cannot be told from a name that is gone.
    fn update(&mut self, found: Vec<IpAddr>, now: Instant) {
        if !found.is_empty() {
            *self = Self { addresses: found, failing_since: None };
        } else if now - *self.failing_since.get_or_insert(now) >= Duration::from_millis(MEMBER_ADDRESS_KEPT_MS) {
            self.addresses.clear();
        }
    }
}

#[derive(Default)]
pub struct MemberHosts {
    hosts: RwLock<BTreeMap<String, Resolved>>,
    /// When the last lookup ended. `None` if hosts have been added since.
    looked_up: watch::Sender<Option<Instant>>,
    needs_lookup: Notify,
}

impl MemberHosts {
    /// Adds the hosts of these `host:port` addresses, which the operator has given as peers.
    pub(crate) fn add<'a>(&self, addresses: impl IntoIterator<Item = &'a String>) {
        let mut known = self.hosts.write();
        for host in addresses.into_iter().map(|address| host(address)) {
            known.entry(host).or_insert_with_key(|host| {
                self.looked_up.send_replace(None);
                self.needs_lookup.notify_one();
                Resolved { addresses: Vec::from_iter(host.parse()), failing_since: None }
            });
        }
    }

    /// Takes the members from a map. Once the cluster has formed, the peers that a node was started with no longer count.
    pub(crate) fn follow(&self, map: &ClusterMap) {
        let addresses = || map.nodes.iter().flat_map(|node| [&node.peer_address, &node.client_address]);
        self.add(addresses());
        if map.shards.is_formed() {
            let members: BTreeSet<String> = addresses().map(|address| host(address)).collect();
            self.hosts.write().retain(|host, _| members.contains(host));
        }
    }

    /// Whether a member had this address at the last lookup.
    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        self.hosts.read().values().any(|host| host.addresses.contains(&address))
    }

    /// Like [`Self::contains`], but waits briefly for a recent lookup, because a member may have a new address.
    pub(crate) async fn contains_after_lookup(&self, address: IpAddr) -> bool {
        let is_recent = |at: &Option<Instant>| {
            at.is_some_and(|at| at.elapsed() < Duration::from_millis(MEMBER_LOOKUP_INTERVAL_MS_MIN))
        };
        let mut looked_up = self.looked_up.subscribe();
        if !self.contains(address) && !is_recent(&looked_up.borrow()) {
            self.needs_lookup.notify_one();
            drop(
                tokio::time::timeout(Duration::from_millis(CALLER_LOOKUP_MS_MAX), looked_up.wait_for(is_recent)).await,
            );
        }
        self.contains(address)
    }

    async fn update(&self, host: &str) {
        let found = tokio::time::timeout(Duration::from_millis(MEMBER_LOOKUP_MS_MAX), look_up(host)).await;
        if let Some(resolved) = self.hosts.write().get_mut(host) {
            resolved.update(found.unwrap_or_default(), Instant::now());
        }
    }

    /// Makes all lookups, so that their number does not depend on the callers. Never returns.
    pub(crate) async fn keep_fresh(self: Arc<Self>) {
        loop {
            let hosts: Vec<String> = self.hosts.read().keys().cloned().collect();
            futures::future::join_all(hosts.iter().map(|host| self.update(host))).await;
            if self.hosts.read().keys().all(|host| hosts.contains(host)) {
                self.looked_up.send_replace(Some(Instant::now()));
            }
            let is_complete = self.hosts.read().values().all(|host| host.failing_since.is_none());
            let pause_ms = if is_complete { MEMBER_LOOKUP_INTERVAL_MS } else { MEMBER_LOOKUP_INTERVAL_MS_MIN };
            drop(tokio::time::timeout(Duration::from_millis(pause_ms), self.needs_lookup.notified()).await);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_is_known_at_once_and_a_name_after_a_lookup() {
        let hosts = Arc::new(MemberHosts::default());
        hosts.add(&["localhost:5433", "[2001:db8::2]:5433"].map(str::to_owned));
        let known = || ["2001:db8::2", "127.0.0.1", "10.0.0.9"].map(|address| hosts.contains(address.parse().unwrap()));
        assert_eq!(known(), [true, false, false]);
        tokio::spawn(hosts.clone().keep_fresh());
        hosts.looked_up.subscribe().wait_for(Option::is_some).await.unwrap();
        assert_eq!(known(), [true, true, false]);
    }

    #[test]
    fn an_address_outlasts_only_a_short_outage_of_the_name_server() {
        let (mut host, start) = (Resolved::default(), Instant::now());
        host.update(vec![[10, 0, 0, 2].into()], start);
        for (after_ms, kept) in [(0, 1), (MEMBER_ADDRESS_KEPT_MS - 1, 1), (MEMBER_ADDRESS_KEPT_MS, 0)] {
            host.update(Vec::new(), start + Duration::from_millis(after_ms));
            assert_eq!(host.addresses.len(), kept, "{after_ms}");
        }
    }
}
