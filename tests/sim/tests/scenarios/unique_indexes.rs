//! A unique index gives the verdicts of a plain model, and follows every way in which a document can come and go.

use crate::operated::{nodes, operate};
use crate::{LIMIT, eventually, put, text};
use futures::future::join_all;
use phoenixmldb_coordinator::documents::DeleteRequest;
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, Isolation, Purged};
use phoenixmldb_proto::v1::{ContainerSettings, PutDocumentRequest};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_sim::api::{Api, put_request, write_id};
use phoenixmldb_sim::scenarios::value_directories::{change_index, create_index};
use phoenixmldb_types::{ClusterMap, Code, DirectoryState, IndexChange, IndexDefinition};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

async fn store(here: &QueryCoordinator, name: &str, content: &str) -> Result<(), Code> {
    here.put_document(put("sim", name, content, true), LIMIT).await.map(drop).map_err(|error| error.code())
}

/// A document without content is deleted.
async fn commit(
    here: &QueryCoordinator,
    container: &str,
    writes: &[(String, Option<String>)],
) -> Result<(), CoordinatorError> {
    let txn = here
        .begin(BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: false }, LIMIT)
        .await?
        .handle;
    for (name, content) in writes {
        let delete = DeleteRequest { container, name, if_version: None, if_exists: true, stamp: None };
        match content {
            Some(content) => drop(here.put_in(txn, put(container, name, content, true), LIMIT).await?),
            None => drop(here.delete_in(txn, delete, LIMIT).await?),
        }
    }
    here.commit(txn, LIMIT).await.map(drop)
}

#[test]
fn a_commit_succeeds_exactly_if_no_two_documents_would_share_a_value() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        let mut dice = Dice::new(1);
        for container in ["sim", "keyed"] {
            create_index(&cluster.world, container, "n as number unique").await;
            let mut model = BTreeMap::<String, BTreeSet<u64>>::new();
            let mut violations = 0;
            for _ in 0..100 {
                let mut after = model.clone();
                let mut writes = Vec::new();
                for _ in 0..dice.between(1, 3) {
                    let name = format!("d{}", dice.between(1, 5));
                    let values = Vec::from_iter((0..dice.between(0, 2)).map(|_| dice.between(1, 9)));
                    let spell =
                        |value: &u64| format!("<n>{value}{}</n>", ["", ".0", "e0"][dice.between(0, 2) as usize]);
                    let elements = String::from_iter(values.iter().map(spell));
                    let content =
                        (!dice.chance(150)).then(|| format!("<d key='{}'>{elements}</d>", dice.between(1, 9)));
                    after.insert(name.clone(), content.iter().flat_map(|_| values.clone()).collect());
                    writes.push((name, content));
                }
                let is_valid = BTreeSet::from_iter(after.values().flatten()).len() == after.values().flatten().count();
                let failure = commit(here, container, &writes).await.err().map(|error| error.code());
                assert_eq!(failure, (!is_valid).then_some(Code::UniqueViolation), "{writes:?} after {model:?}");
                violations += u32::from(!is_valid);
                if is_valid {
                    model = after;
                }
            }
            assert!((20..80).contains(&violations), "{violations}");
        }
    });
}

#[test]
fn one_of_many_concurrent_claims_wins() {
    operate(nodes(3), async |cluster| {
        create_index(&cluster.world, "sim", "@mail unique").await;
        let claim = async |number: usize| {
            let write_id = Some(write_id(number as u128 + 1, 1));
            let request = PutDocumentRequest { write_id, ..put_request("sim", &format!("u{number}"), "<u mail='m'/>") };
            Api::new(&cluster.world, number % 3).within(LIMIT).put(request).await.map(drop).map_err(|error| error.code)
        };
        let outcomes = join_all((0..12).map(claim)).await;
        let losers = outcomes.iter().filter(|outcome| **outcome == Err(Code::UniqueViolation)).count();
        assert!(losers == 11 && outcomes.contains(&Ok(())), "{outcomes:?}");

        let winner = outcomes.iter().position(Result::is_ok).unwrap();
        Api::new(&cluster.world, 0).delete("sim", &format!("u{winner}"), None).await.unwrap();
        assert_eq!(claim((winner + 1) % 12).await, Err(Code::TxnConflict), "a late copy of a rejected write");
    });
}

#[test]
fn a_build_reports_duplicates_and_succeeds_once_they_are_gone() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        for (name, content) in [("a", "<u><n>1</n></u>"), ("b", "<u><n>1.0</n></u>"), ("c", "<u><n>one</n></u>")] {
            store(here, name, content).await.unwrap();
        }
        let definition = IndexDefinition::parse("n as number unique").unwrap();
        let create = IndexChange::Create { definition, if_not_exists: false, words_version: 0 };
        let [DirectoryState::Failed(failure)] = &change_index(&cluster.world, "sim", create).await[..] else {
            panic!()
        };
        assert_eq!(failure.documents, 2);
        let examples = async || {
            let container = here.described_container("sim").await.unwrap();
            here.rejected_examples(&container, "n", LIMIT).await.unwrap()
        };
        assert_eq!(
            examples().await,
            "b has the same value as a; c has a value that is not of the type of the index 'n as number unique'"
        );

        store(here, "b", "<u><n>2</n></u>").await.unwrap();
        store(here, "c", "<u/>").await.unwrap();
        assert_eq!(examples().await, "none was found again, so a rebuild may succeed");
        let rebuild = IndexChange::Rebuild { name: Some("n".to_owned()), words_version: 0, converts: None };
        assert!(matches!(change_index(&cluster.world, "sim", rebuild).await[..], [DirectoryState::Complete(_)]));
        assert_eq!(store(here, "c", "<u><n>2</n></u>").await, Err(Code::UniqueViolation));
        assert_eq!(store(here, "c", "<u><n>one</n></u>").await, Err(Code::SchemaViolation));

        change_index(&cluster.world, "sim", IndexChange::Drop { name: "n".to_owned(), if_exists: false }).await;
        store(here, "c", "<u><n>2</n></u>").await.unwrap();
    });
}

#[test]
fn a_retiring_directory_hides_no_violation_in_another() {
    operate(nodes(3), async |cluster| {
        const USER: &str = "<u mail='m' name='n'/>";
        let here = &cluster.through("node1");
        create_index(&cluster.world, "sim", "@mail unique").await;
        create_index(&cluster.world, "sim", "@name unique").await;
        store(here, "a", USER).await.unwrap();
        let duplicate = async {
            let is_retiring = |map: &Option<Arc<ClusterMap>>| {
                let containers = map.iter().flat_map(|map| &map.containers);
                containers.flat_map(|it| &it.index_changes.directories).any(|it| it.state == DirectoryState::Retiring)
            };
            let mut maps = cluster.world.nodes[0].map.subscribe();
            drop(tokio::time::timeout(LIMIT, maps.wait_for(is_retiring)).await.unwrap().unwrap());
            // Unlike a put, a commit is not repeated with a newer map.
            commit(here, "sim", &[("b".to_owned(), Some(USER.to_owned()))]).await
        };
        let dropped = IndexChange::Drop { name: "@mail".to_owned(), if_exists: false };
        let (_, committed) = tokio::join!(change_index(&cluster.world, "sim", dropped), duplicate);
        assert_eq!(committed.unwrap_err().code(), Code::UniqueViolation);
    });
}

#[test]
fn a_value_is_free_again_after_a_purge_and_after_expiry() {
    operate(nodes(3), async |cluster| {
        const USER: &str = "<u mail='m'/>";
        let here = &cluster.through("node1");
        create_index(&cluster.world, "sim", "@mail unique").await;
        store(here, "a", USER).await.unwrap();
        assert_eq!(store(here, "b", USER).await, Err(Code::UniqueViolation));
        here.delete_document("sim", "a", None, false, None, LIMIT).await.unwrap();
        here.purge_history("sim", Purged::Name("a"), LIMIT).await.unwrap();
        store(here, "b", USER).await.unwrap();

        let expiry = ContainerSettings { history_ms: None, expire_after_ms: Some(2_000) };
        Api::new(&cluster.world, 0).update_container("sim", expiry, 1).await.unwrap();
        eventually(|| async { text(here, "sim", "b").await.unwrap().is_none().then_some(()) }).await;
        store(here, "c", USER).await.unwrap();
    });
}
