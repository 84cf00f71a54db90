//! Watches the timestamps that the production search for the oracle returns.

use super::World;
use phoenixmldb_node::timestamps::ClockSource;
use phoenixmldb_types::Timestamp;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Checks every timestamp that a node receives against those of all nodes.
pub(super) struct CheckedClock {
    pub(super) world: Weak<World>,
    pub(super) search: Arc<dyn ClockSource>,
}

#[phoenixmldb_types::boxed]
impl ClockSource for CheckedClock {
    async fn grant(&self, count: u32) -> Result<Timestamp, String> {
        let Some(world) = self.world.upgrade() else { return Err("the simulation is over".to_owned()) };
        let begun = world.grants.newest();
        let first = self.search.grant(count).await?;
        if let Err(how) = world.grants.record(begun, first.0, count) {
            world.history.violation("clock", how);
        }
        Ok(first)
    }

    fn distance(&self) -> Duration {
        self.search.distance()
    }

    fn wait_limit(&self) -> Duration {
        self.search.wait_limit()
    }
}
