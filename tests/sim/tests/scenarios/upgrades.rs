//! A node that starts on the data of an old release.

use super::{coordinator, eventually, text, with_cluster};
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::Code;
use phoenixmldb_types::generation::BASELINE_GENERATION;
use std::sync::Arc;

#[test]
fn a_node_serves_only_once_its_map_has_reached_the_baseline() {
    with_cluster(|world| async move {
        let (here, replicas) = (coordinator(&world, 1), world.running(0).unwrap().replicas.clone());
        let serves = async || replicas.not_ready_reason().is_none() && text(&here, CONTAINER, "a.xml").await.is_ok();
        let reach = |generation| {
            world.nodes[0].map.send_modify(|map| Arc::make_mut(map.as_mut().unwrap()).generation = generation);
        };
        eventually(|| async { serves().await.then_some(()) }).await;
        reach(BASELINE_GENERATION - 1);
        assert_eq!(text(&here, CONTAINER, "a.xml").await.unwrap_err().code(), Code::Forming);
        assert!(replicas.not_ready_reason().unwrap().contains("upgrade"));
        reach(BASELINE_GENERATION);
        assert!(serves().await);
    });
}
