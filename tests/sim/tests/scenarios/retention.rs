//! Which changes of history and expiry need confirmation.

use crate::operated::{nodes, operate};
use crate::{LIMIT, put};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_types::{ContainerOptions, RetentionChange};
use std::time::Duration;
use tokio::time::sleep;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 1_440 * MINUTE_MS;

const fn expiry(period_ms: u64) -> RetentionChange {
    RetentionChange { history_ms: None, expire_after_ms: Some(period_ms) }
}

const fn history(period_ms: u64) -> RetentionChange {
    RetentionChange { history_ms: Some(period_ms), expire_after_ms: None }
}

/// What the change would delete; empty for nothing.
async fn losses(here: &QueryCoordinator, change: RetentionChange) -> String {
    match here.check_harmless("c", change, 4 * LIMIT).await {
        Ok(()) => String::new(),
        Err(CoordinatorError::Unconfirmed { consequence }) => consequence.split_once(" of c,").unwrap().0.to_owned(),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn only_a_setting_that_deletes_existing_data_needs_confirmation() {
    for count in [1, 3] {
        operate(phoenixmldb_sim::ClusterConfig { copies: count, ..nodes(count as u64) }, async |cluster| {
            let here = &cluster.through("node1");
            let set = async |change| here.update_container("c", change, None, LIMIT).await.unwrap();
            let store = async |name: &str| here.put_document(put("c", name, "<a/>", true), LIMIT).await.unwrap();
            here.create_container("c", &ContainerOptions::default(), false, None, LIMIT).await.unwrap();
            assert_eq!(losses(here, expiry(1_000)).await, "");
            set(history(DAY_MS)).await;
            for name in ["a", "b", "c"] {
                store(name).await;
            }
            assert_eq!(losses(here, expiry(1_000)).await, "deletes 3 existing documents");
            assert_eq!(losses(here, expiry(30 * MINUTE_MS)).await, "deletes 3 existing documents");
            for harmless in [expiry(DAY_MS), expiry(0), history(0)] {
                assert_eq!(losses(here, harmless).await, "", "{harmless:?}");
            }

            store("a").await;
            here.delete_document("c", "b", None, false, None, LIMIT).await.unwrap();
            assert_eq!(losses(here, history(0)).await, "deletes 2 earlier versions");
            let both = RetentionChange { history_ms: Some(1_000), expire_after_ms: Some(1_000) };
            assert_eq!(losses(here, both).await, "deletes 2 existing documents and deletes 2 earlier versions");
            for harmless in [history(DAY_MS), history(2 * DAY_MS), history(31 * MINUTE_MS)] {
                assert_eq!(losses(here, harmless).await, "", "{harmless:?}");
            }
            sleep(Duration::from_secs(65)).await;
            assert_eq!(losses(here, history(31 * MINUTE_MS)).await, "deletes 2 earlier versions");

            set(expiry(10 * MINUTE_MS)).await;
            assert_eq!(losses(here, expiry(10 * MINUTE_MS)).await, "");
            assert_eq!(losses(here, expiry(11 * MINUTE_MS)).await, "");
            assert_eq!(losses(here, expiry(9 * MINUTE_MS)).await, "deletes 2 existing documents");
        });
    }
}
