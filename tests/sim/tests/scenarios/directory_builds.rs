//! The build of a value directory as an operation: it is bounded, resumed, skipped and canceled, and fails no write.

use crate::operated::{nodes, operate};
use crate::{LIMIT, put};
use futures::future::join_all;
use phoenixmldb_coordinator::{DirectoryDuties, DirectoryJob};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::scenarios::value_directories::{change_index, create_index, pause_builds, states_at_rest};
use phoenixmldb_types::{Code, DirectoryState, IndexChange, IndexDefinition, MapContainer, ShardId};

async fn store(here: &QueryCoordinator, container: &str, name: &str, content: &str) -> Result<(), Code> {
    here.put_document(put(container, name, content, true), LIMIT).await.map(drop).map_err(|error| error.code())
}

/// Returns the container as the control plane has it afterwards.
async fn begin_build(here: &QueryCoordinator, container: &str, definition: &str) -> MapContainer {
    let create = IndexChange::create(IndexDefinition::parse(definition).unwrap(), false);
    here.change_indexes(container, &create, None, LIMIT).await.unwrap();
    here.confirmed_container(container).await.unwrap()
}

#[test]
fn a_page_is_bounded_by_entries_and_another_node_resumes_after_it() {
    operate(ClusterConfig { shards: 1, ..nodes(3) }, async |cluster| {
        let here = &cluster.through("node1");
        for document in 0..11 {
            let values = String::from_iter((0..900).map(|value| format!("<w>{document}-{value}</w>")));
            store(here, "keyed", &format!("d{document:02}"), &format!("<d key='1'>{values}</d>")).await.unwrap();
        }
        pause_builds(&cluster.world, true);
        begin_build(here, "keyed", "w global").await;
        let duties = DirectoryDuties { leads_oracle: false, shards: &[ShardId(0)].into(), obstacle: None };
        // The second node first lists the names to find its place.
        for (node, steps, documents_done) in [("node1", 1, 5), ("node2", 2, 10)] {
            let (builder, job) = (cluster.through(node), &mut DirectoryJob::default());
            let container = builder.confirmed_container("keyed").await.unwrap();
            for _ in 0..steps {
                let directory = container.directory_of("w").unwrap();
                builder.advance_directory(&container, directory, job, duties, LIMIT).await.unwrap();
            }
            let container = builder.confirmed_container("keyed").await.unwrap();
            assert_eq!(container.directory_of("w").unwrap().documents_done, documents_done);
        }
    });
}

#[test]
fn an_empty_container_needs_no_build() {
    operate(nodes(3), async |cluster| {
        let container = begin_build(&cluster.through("node1"), "keyed", "@mail unique").await;
        assert!(matches!(container.directory_of("@mail").unwrap().state, DirectoryState::Complete(_)));
    });
}

#[test]
fn a_build_waits_for_disk_space_and_rejects_nothing_once_canceled() {
    operate(nodes(3), async |cluster| {
        const USER: &str = "<u mail='m'/>";
        let here = &cluster.through("node1");
        pause_builds(&cluster.world, true);
        begin_build(here, "sim", "@mail unique").await;
        cluster
            .until("the build names the disk", |seen| seen.operations.iter().any(|one| one.waits_for.contains("disk")))
            .await;
        store(here, "sim", "a", USER).await.unwrap();
        assert_eq!(store(here, "sim", "b", USER).await, Err(Code::UniqueViolation));
        here.change_indexes("sim", &IndexChange::Cancel, None, LIMIT).await.unwrap();
        store(here, "sim", "b", USER).await.unwrap();

        pause_builds(&cluster.world, false);
        begin_build(here, "sim", "other").await;
        assert_eq!(states_at_rest(&cluster.world, "sim").await, [DirectoryState::Canceled]);
        assert!(cluster.view().await.problems.iter().any(|problem| problem.text.contains("@mail was canceled")));
        let rebuilt = change_index(&cluster.world, "sim", IndexChange::rebuild(None)).await;
        assert!(matches!(&rebuilt[..], [DirectoryState::Failed(failure)] if failure.documents == 1), "{rebuilt:?}");
    });
}

#[test]
fn a_write_that_a_fence_aborts_is_repeated() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        create_index(&cluster.world, "keyed", "@mail unique").await;
        let container = here.confirmed_container("keyed").await.unwrap();
        let writer = async |writer: u32| {
            for round in 0..10 {
                let content = format!("<d key='{round}' mail='{writer}-{round}'/>");
                assert_eq!(store(here, "keyed", &format!("d{writer}"), &content).await, Ok(()));
            }
        };
        let fences = async {
            for _ in 0..10 {
                here.fence_shards(&container, LIMIT).await.unwrap();
            }
        };
        futures::join!(join_all((0..8).map(writer)), fences);
    });
}
