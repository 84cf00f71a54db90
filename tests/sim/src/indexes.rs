//! Adds indexes to the lists and rebuilds them, over and over, while clients write lists and find them by these.
//! Nodes learn of a new index at different times, and write without knowing it.

use crate::clients::Clients;
use crate::world::LISTS_CONTAINER;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::migrations::LAST_WORDS_VERSION;
use phoenixmldb_types::{ClusterMap, ContainerName, IndexChange, IndexDefinition};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause between two rebuilds, in milliseconds. Queries use the index meanwhile.
const PAUSE_MS: (u64, u64) = (1_000, 6_000);

/// Longest time for which a rebuild is followed, in milliseconds. It may wait for shards without a quorum.
const FOLLOWED_MS: u64 = 10_000;

/// Time between two looks, in milliseconds.
const POLL_MS: u64 = 100;

/// The indexes that the lists get, in this order.
const ADDED: [&str; 3] = ["(@kind, v)", "words: @kind as text", "@direction as vector(2)"];

fn is_building(map: &ClusterMap, name: &ContainerName) -> bool {
    map.container(name).is_some_and(|container| container.index_changes.is_building())
}

impl Clients {
    /// Rebuilds the index until the run ends.
    pub(crate) async fn indexer(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ 0x1D_EC5);
        let name = ContainerName::parse(LISTS_CONTAINER).expect("a checked name");
        while !self.stopped() {
            sleep(Duration::from_millis(dice.between(PAUSE_MS.0, PAUSE_MS.1))).await;
            self.history.note("the index of lists is to be built again");
            let added =
                self.world.map().container(&name).map_or(0, |lists| lists.all_indexes().len().saturating_sub(1));
            let change = match ADDED.get(added) {
                Some(text) => {
                    let definition = IndexDefinition::parse(text).expect("a checked definition");
                    IndexChange::Create { definition, if_not_exists: true, words_version: LAST_WORDS_VERSION }
                }
                None => IndexChange::Rebuild { name: None, words_version: LAST_WORDS_VERSION, converts: None },
            };
            self.world.change_indexes(&name, &change).await;
            let deadline = Instant::now() + Duration::from_millis(FOLLOWED_MS);
            while is_building(&self.world.map(), &name) && Instant::now() < deadline && !self.stopped() {
                sleep(Duration::from_millis(POLL_MS)).await;
                self.world.note_complete_indexes();
            }
            self.history.note("the index of lists is complete, or late");
        }
    }
}
