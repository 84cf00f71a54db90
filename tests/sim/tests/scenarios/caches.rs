//! Cached query results, after garbage collection has removed the versions that they were computed from.

use super::{LIMIT, ask, coordinator, eventually, put, with_cluster};
use phoenixmldb_coordinator::{BeginRequest, Isolation};
use phoenixmldb_types::ContainerOptions;
use std::time::Duration;

/// Each query uses another cache: a projection, the path summary, and the values of an element.
#[test]
fn a_deleted_document_leaves_cached_aggregates_after_collection() {
    for (query, before, after) in [
        ("sum(collection('c')/o/t)", "101", "1"),
        ("count(collection('c')//t)", "2", "1"),
        ("collection('c')/o[t = 100]/t/string()", "100", ""),
    ] {
        with_cluster(|world| async move {
            let here = coordinator(&world, 1);
            let options = ContainerOptions::default();
            eventually(|| async { here.create_container("c", &options, true, None, LIMIT).await.ok() }).await;
            for (name, content) in [("a.xml", "<o><t>1</t></o>"), ("b.xml", "<o><t>100</t></o>")] {
                eventually(|| async { here.put_document(put("c", name, content, true), LIMIT).await.ok() }).await;
            }
            let answer = || async {
                let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: true };
                let txn = here.begin(request, LIMIT).await.ok()?.handle;
                ask(&here, txn, query).await.ok()
            };
            assert_eq!(eventually(answer).await, before, "{query}");
            here.delete_document("c", "b.xml", None, false, None, LIMIT).await.unwrap();
            // Simulated time: long enough for the tombstone to be collected.
            tokio::time::sleep(Duration::from_millis(5 * world.config.history_ms)).await;
            assert_eq!(eventually(answer).await, after, "{query}");
        });
    }
}
