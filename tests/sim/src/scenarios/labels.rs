//! A hidden document exists in no place where labels are enforced. An administrator always asks first, to fill the caches.

use super::steps::{LIMIT, coordinator, eventually, put};
use crate::world::World;
use futures::StreamExt;
use phoenixmldb_access::{Call, Caller, Grant, Permission, Permissions, Rights};
use phoenixmldb_coordinator::PutRequest;
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_query::{QueryCoordinator, QueryRequest, ResultPart};
use phoenixmldb_types::{Code, ContainerOptions, IndexChange, IndexDefinition, Label};
use std::sync::Arc;

const DOCUMENTS: usize = 24;

fn restricted(admin: &QueryCoordinator, needed: Permission) -> QueryCoordinator {
    let rights = Rights::of([Grant::parse("get,put,query").unwrap()]);
    let caller = Arc::new(Caller { user: Some("reader".to_owned()), token: None, rights });
    admin.for_call(&Call { caller, needed: Permissions::of(&[needed]), about: None })
}

async fn store(admin: &QueryCoordinator, number: usize, label: &str) -> u64 {
    let (name, content) = (number.to_string(), format!("<o><t>{number}</t><note>red</note></o>"));
    let request = || PutRequest { label: Some(Label::parse(label).unwrap()), ..put("c", &name, &content, true) };
    eventually(|| async { admin.put_document(request(), LIMIT).await.ok() }).await.stored.version.0
}

/// Fills a container in which the documents with odd numbers are hidden.
async fn administrator(world: &World) -> QueryCoordinator {
    let (admin, options) = (coordinator(world, 1), ContainerOptions::default());
    for name in ["c", "outer"] {
        eventually(|| async { admin.create_container(name, &options, true, None, LIMIT).await.ok() }).await;
    }
    admin.add_labels("c", &["hidden".to_owned()], LIMIT).await.unwrap();
    for number in 0..DOCUMENTS {
        store(&admin, number, ["", "hidden"][number % 2]).await;
    }
    admin
}

/// The result, and how the shards have found it.
async fn answer(here: &QueryCoordinator, query: &str) -> (String, Vec<String>) {
    let request = QueryRequest { text: query.to_owned(), ..QueryRequest::default() };
    let (mut parts, mut found) = (here.query(request, LIMIT).await.unwrap(), String::new());
    loop {
        match parts.recv().await.unwrap().unwrap() {
            ResultPart::Items(items) => found.push_str(&items.text),
            ResultPart::Summary(summary) => {
                return (found, summary.shards.iter().map(|(_, it)| it.found_by.to_string()).collect());
            }
        }
    }
}

async fn assert_answers(admin: &QueryCoordinator, query: &str, whole: &str, visible: &str) {
    for _ in 0..2 {
        assert_eq!(answer(admin, query).await.0, whole, "{query}");
        assert_eq!(answer(&restricted(admin, Permission::Query), query).await.0, visible, "{query}");
    }
}

pub(super) async fn a_hidden_document_is_neither_read_nor_replaced(world: Arc<World>) {
    let admin = administrator(&world).await;
    let reader = restricted(&admin, Permission::Get);
    let sees = async |name: &str, at: Option<u64>| {
        reader.get_document("c", name, ReadConsistency::Strong, at, true, LIMIT).await.unwrap().document.is_some()
    };
    assert_eq!([sees("0", None).await, sees("1", None).await], [true, false]);
    let replaced = restricted(&admin, Permission::Put).put_document(put("c", "1", "<o/>", true), LIMIT).await;
    assert_eq!(replaced.err().map(|error| error.code()), Some(Code::PermissionDenied));

    let published = store(&admin, 0, "").await;
    assert!(sees("0", Some(published)).await);
    let withdrawn = store(&admin, 0, "hidden").await;
    assert!(!sees("0", Some(published)).await, "a withdrawn document is still readable");
    store(&admin, 0, "").await;
    assert!(!sees("0", Some(withdrawn)).await, "publishing has revealed a draft");
}

pub(super) async fn a_cache_keeps_callers_apart(world: Arc<World>) {
    let admin = administrator(&world).await;
    assert_answers(&admin, "sum(collection('c')/o/t)", "276", "132").await;
    assert_answers(&admin, "count(collection('c')//t)", "24", "12").await;
}

pub(super) async fn a_join_reads_with_the_labels_of_its_caller(world: Arc<World>) {
    let admin = administrator(&world).await;
    // With up to 1,000 documents on this side, the coordinator would look their partners up instead.
    let store_outer = async |number: usize| {
        let (name, content) = (number.to_string(), format!("<a t='{}'/>", number % DOCUMENTS));
        admin.put_document(put("outer", &name, &content, true), LIMIT).await.unwrap();
    };
    futures::stream::iter(0..50 * DOCUMENTS).for_each_concurrent(50, store_outer).await;
    let query =
        "sum(for $a in collection('outer')/a, $o in collection('c')/o where $a/@t = $o/t return xs:integer($o/t))";
    assert_answers(&admin, query, &(50 * 276).to_string(), &(50 * 132).to_string()).await;
}

pub(super) async fn an_index_counts_only_visible_documents(world: Arc<World>) {
    const QUERY: &str = "count(collection('c')/o[note contains text 'red'])";
    let admin = administrator(&world).await;
    let definition = IndexDefinition::parse("note as text").unwrap();
    let create = IndexChange::Create { definition, if_not_exists: false, words_version: 4 };
    admin.change_indexes("c", &create, None, LIMIT).await.unwrap();
    eventually(|| async {
        answer(&admin, QUERY).await.1.iter().all(|path| path.starts_with("the index")).then_some(())
    })
    .await;
    assert_answers(&admin, QUERY, "24", "12").await;
    assert_answers(&admin, "ft:words(collection('c')/o/note, 'r')?documents", "24", "12").await;
}
