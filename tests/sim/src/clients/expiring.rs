//! A client whose documents expire. None may be gone before its time, whatever the clocks do, and in the end all have to be.

use super::Clients;
use crate::api::put_request;
use phoenixmldb_proto::v1::ContainerSettings;
use phoenixmldb_raft::testing::Dice;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const CONTAINER: &str = "expiring";
const EXPIRE_AFTER_MS: u64 = 2_000;
/// So many that a document is often rewritten just as it expires.
const DOCUMENTS: u64 = 4;
/// Longest time until a repaired cluster has deleted all of them.
const PATIENCE: Duration = Duration::from_secs(30);

impl Clients {
    pub(crate) async fn expirer(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ (7 << 57));
        loop {
            if let Some(api) = self.random_node(&mut dice)
                && api.create_container(CONTAINER, None).await.is_ok()
            {
                break;
            }
            self.pause(&mut dice).await;
        }
        let expiry = |period_ms| ContainerSettings { history_ms: None, expire_after_ms: Some(period_ms) };
        self.set_retention(CONTAINER, expiry(EXPIRE_AFTER_MS), &mut dice).await;
        let mut written: BTreeMap<String, Instant> = BTreeMap::new();
        let mut last_put = Instant::now();
        while !(self.stopped() && written.is_empty()) {
            sleep(Duration::from_millis(dice.between(100, 900))).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            if !self.stopped() {
                let name = format!("{}.xml", dice.between(1, DOCUMENTS));
                last_put = Instant::now();
                if api.put(put_request(CONTAINER, &name, "<v>1</v>")).await.is_ok() {
                    written.insert(name, last_put);
                }
            } else if last_put.elapsed() > PATIENCE {
                self.history.violation("expiry", format!("{:?} do not expire", written.keys()));
                break;
            }
            for (name, sent) in written.clone() {
                if api.get(CONTAINER, &name, None).await.is_ok_and(|found| found.is_none()) {
                    written.remove(&name);
                    if sent.elapsed() < Duration::from_millis(EXPIRE_AFTER_MS) {
                        self.history.violation("expiry", format!("{name} is gone after {:?}", sent.elapsed()));
                    }
                }
            }
        }
        // A late put must not be deleted while the replicas are compared.
        self.set_retention(CONTAINER, expiry(0), &mut dice).await;
    }
}
