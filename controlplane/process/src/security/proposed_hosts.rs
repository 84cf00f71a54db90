//! What a node proposes for the first list of trusted hosts: those in its configuration, and during an upgrade, those that
//! it has served without credentials. They are kept in a file, because an upgrade can be held across restarts.

use crate::data_dir::{DataDir, Identity};
use crate::limits::SEEN_HOSTS_MAX;
use parking_lot::Mutex;
use phoenixmldb_types::{ClusterMap, Connection, Network};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

const SEEN_FILE: &str = "anonymous-hosts.json";

#[derive(Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Seen {
    /// The previous release served any address from an old data directory, or once the cluster had users. A
    /// first user during the upgrade does not count.
    serves_public_hosts: bool,
    hosts: BTreeSet<IpAddr>,
}

pub(crate) struct ProposedHosts {
    dir: Arc<DataDir>,
    configured: Vec<Network>,
    seen: Mutex<Seen>,
    /// The content of the file, if there is one.
    stored: Mutex<Option<Seen>>,
}

impl ProposedHosts {
    pub(crate) fn open(
        dir: Arc<DataDir>,
        identity: &Identity,
        configured: Vec<Network>,
        saved: Option<&ClusterMap>,
    ) -> Self {
        let stored: Option<Seen> = dir.read(SEEN_FILE).inspect_err(|error| tracing::warn!("{error}")).ok().flatten();
        let serves_public_hosts = !identity.answers_near_only || saved.is_some_and(|map| !map.access.is_open());
        let seen = stored.clone().unwrap_or_else(|| Seen { serves_public_hosts, hosts: BTreeSet::new() });
        if let Some(hosts) = saved.and_then(|map| map.access.hosts.as_ref()) {
            for network in configured.iter().filter(|given| !hosts.networks.iter().any(|entry| entry.covers(given))) {
                tracing::warn!(
                    "--trusted-hosts {network} is ignored, because the cluster already has its list; to add it, run: \
                     phoenixmldb-cluster allow {network}"
                );
            }
        }
        Self { dir, configured, seen: Mutex::new(seen), stored: Mutex::new(stored) }
    }

    pub(crate) fn is_configured(&self, address: IpAddr) -> bool {
        self.configured.iter().any(|network| network.contains(address))
    }

    /// Whether the previous release would have served this caller without credentials.
    pub(crate) fn was_served(&self, by: &Connection) -> bool {
        by.is_near() || self.seen.lock().serves_public_hosts
    }

    pub(crate) fn note(&self, address: IpAddr) {
        let mut seen = self.seen.lock();
        if seen.hosts.len() < SEEN_HOSTS_MAX && seen.hosts.insert(address) {
            tracing::info!("{address} connects without credentials, and will stay trusted after the upgrade");
            if seen.hosts.len() == SEEN_HOSTS_MAX {
                tracing::warn!(
                    "more than {SEEN_HOSTS_MAX} hosts cannot be recorded; before you finalize the upgrade, restart a node \
                     with their networks in --trusted-hosts"
                );
            }
        }
    }

    /// The entries for a heartbeat. Also brings the file up to date, so that no request waits for the disk.
    pub(crate) fn report(&self, map: Option<&ClusterMap>) -> Vec<String> {
        let mut stored = self.stored.lock();
        if map.is_some_and(|map| map.access.hosts.is_some()) {
            if stored.take().is_some() {
                drop(std::fs::remove_file(self.dir.path().join(SEEN_FILE)));
            }
            return Vec::new();
        }
        let seen = self.seen.lock().clone();
        let is_upgrading = map.is_some_and(|map| map.shards.is_formed());
        // After a failure, the next heartbeat tries again.
        if is_upgrading && stored.as_ref() != Some(&seen) && self.dir.write(SEEN_FILE, &seen).is_ok() {
            *stored = Some(seen.clone());
        }
        let configured = self.configured.iter().map(ToString::to_string);
        configured.chain(seen.hosts.iter().map(ToString::to_string)).collect()
    }
}
