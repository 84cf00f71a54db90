//! Keeps this release from running beside another in a cluster that has not reached [`BASELINE_GENERATION`].
//!
//! A peer that precedes the baseline would stop at the log entries that this node writes. A peer of the baseline's release
//! is refused too while its own upgrade is held, because it could still be rolled back.

use crate::error::StartError;
use crate::forming::greeting::hello_to_wire;
use crate::greet::hello_each;
use crate::limits::HELLO_INTERVAL_MS;
use crate::process::Process;
use crate::verify::MAP_FILE;
use futures::future::join_all;
use phoenixmldb_controller::membership::Membership;
use phoenixmldb_types::generation::BASELINE_GENERATION;
use phoenixmldb_types::{ClusterMap, GENERATION};
use std::collections::BTreeSet;
use std::time::Duration;

impl Process {
    /// Fails if a peer is too old, and otherwise closes the data directory to such releases. Call it before the databases
    /// are opened, so that a node that is refused can return to its previous release.
    pub(crate) async fn check_upgrade_window(&self, membership: &Membership) -> Result<(), StartError> {
        match self.saved_map.get() {
            Some(map) if !map.precedes_baseline() => Ok(()),
            Some(_) => {
                self.check_peer_releases(membership).await?;
                self.dir.mark_generation(BASELINE_GENERATION)
            }
            None => self.check_peer_releases(membership).await,
        }
    }

    /// Returns if a peer that is too old starts before the cluster has reached the baseline. After that, the control
    /// leader refuses the peer instead.
    pub(crate) async fn until_outdated_peer(&self, membership: &Membership) -> StartError {
        let mut map = self.saved_map.get().cloned();
        while map.as_ref().is_some_and(ClusterMap::precedes_baseline) {
            if let Err(error) = self.check_peer_releases(membership).await {
                return error;
            }
            tokio::time::sleep(Duration::from_millis(HELLO_INTERVAL_MS)).await;
            map = self.dir.read(MAP_FILE).unwrap_or(map);
        }
        std::future::pending().await
    }

    async fn check_peer_releases(&self, membership: &Membership) -> Result<(), StartError> {
        let client = self.control_client(membership, false);
        let saved = self.saved_map.get();
        let mut addresses = BTreeSet::from_iter(client.addresses());
        addresses.extend(saved.iter().flat_map(|map| &map.nodes).map(|node| node.peer_address.clone()));
        let greeting = hello_to_wire(&self.greeting_state.lock());
        let answers = hello_each(&addresses, &greeting).await;
        let members = answers.into_iter().flatten().filter(|answer| answer.incarnation == membership.incarnation);
        let Some(peer) = members.filter_map(|answer| answer.sender).find(|peer| peer.generation < GENERATION) else {
            return Ok(());
        };
        // This node may have been down while the others were upgraded.
        let maps = join_all(addresses.iter().map(|address| client.map_at(address))).await;
        if maps.iter().flatten().chain(saved).max_by_key(|map| map.version).is_some_and(ClusterMap::precedes_baseline) {
            return Err(StartError::OutdatedPeer { name: peer.name });
        }
        Ok(())
    }
}
