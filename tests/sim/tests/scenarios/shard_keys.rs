//! No result depends on the layout of shards, with the shard key option or with a condition on the key.

use crate::data_loss::{loss_of, unavailable};
use crate::operated::{Cluster, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, put};
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, Isolation, ReadConsistency};
use phoenixmldb_proto::admin::{MarkRestoreRequest, SplitShardRequest};
use phoenixmldb_query::{BulkLimits, BulkRequest, QueryCoordinator, QueryRequest, ResultPart};
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_types::placement::ContainerPlacement;
use phoenixmldb_types::{Code, ContainerName, ContainerOptions, ShardKeyPath};
use std::collections::HashMap;

const KEY: &str = "c1";
const CUSTOMERS: u32 = 6;
const SALES: u32 = 18;

/// `#` is the container. The orders of [`KEY`] are 1, 7 and 13.
const QUERIES: &[&str] = &[
    "count(collection('#'))",
    "collection('#')",
    "exists(collection('#')/o[c = 'c2'])",
    "sum(collection('#')//n), max(collection('#')/o/n)",
    "string-join(uri-collection('#') ! tokenize(., '/')[last()], ' ')",
    "(for $o in collection('#')/o order by number($o/n) descending return $o/n)[position() le 2]",
    "for $o in collection('#')/o group by $c := $o/c return $c || count($o)",
    "distinct-values(collection('#')/o/c)",
    "collection('#')[2]/o/n",
    "count(collection('#')/o[t contains text 'lamp'])",
    "let $found := collection('#')/o/t return sum(ft:score($found, 'lamp'))",
    "sum(for $o in collection('#')/o, $p in collection('people')/p where $o/c = $p/@id return $p/@rate)",
    "count(for $a in collection('#')/o, $b in collection('#')/o where $a/c = $b/c return 1)",
    "count(for $p in collection('people')/p return collection('#')/o[c = $p/@id])",
    "for $n in 0 to 7 return doc-available('#/' || $n)",
    "doc('#/7')/o/n, count(collection('people')), string(doc('people/4')/p/@id)",
    "declare default collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive';
     count(collection('#')/o)",
    // Only the orders of other customers have a `z`, which is no number.
    "sum(collection('#')/o/z ! xs:integer(.))",
];

async fn create(here: &QueryCoordinator, name: &str, key_path: Option<&str>, placement: ContainerPlacement) {
    let shard_key_path = key_path.map(|path| ShardKeyPath::parse(path).unwrap());
    let options = ContainerOptions { shard_key_path, placement, ..ContainerOptions::default() };
    here.create_container(name, &options, false, None, LIMIT).await.unwrap();
}

async fn store(here: &QueryCoordinator, container: &str, name: &str, content: &str) {
    here.put_document(put(container, name, content, true), LIMIT).await.unwrap();
}

fn plain(text: &str) -> QueryRequest {
    request(text, ReadConsistency::Strong)
}

fn by_key(text: &str) -> QueryRequest {
    QueryRequest { shard_key: Some(KEY.to_owned()), ..plain(text) }
}

async fn answer(here: &QueryCoordinator, request: QueryRequest) -> String {
    let text = request.text.clone();
    query(here, request).await.unwrap_or_else(|error| panic!("{text}: {error}")).0
}

/// Commits the requests together, and returns the items of the last one.
async fn transact(here: &QueryCoordinator, requests: Vec<QueryRequest>) -> Result<String, CoordinatorError> {
    let begin = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
    let txn = here.begin(begin, LIMIT).await?.handle;
    let mut found = String::new();
    for request in requests {
        found.clear();
        let mut parts = here.query_in(txn, request, None, LIMIT).await?;
        while let ResultPart::Items(items) = parts.recv().await.unwrap()? {
            found.push_str(&items.text);
        }
    }
    here.commit(txn, LIMIT).await.map(|_| found)
}

/// `expected` has only the documents of the key, and no key path.
async fn load(here: &QueryCoordinator) {
    let beside = ContainerPlacement { name: Some(ContainerName::parse("people").unwrap()), is_compact: false };
    create(here, "people", None, ContainerPlacement::default()).await;
    create(here, "expected", None, ContainerPlacement::default()).await;
    create(here, "spread", Some("/o/c"), ContainerPlacement::default()).await;
    create(here, "compact", Some("/o/c"), ContainerPlacement { name: None, is_compact: true }).await;
    create(here, "beside", Some("/o/c"), beside).await;
    for number in 0..CUSTOMERS {
        store(here, "people", &number.to_string(), &format!("<p id='c{number}' rate='{}'/>", number + 1)).await;
    }
    for number in 0..SALES {
        let customer = if number == 0 { "C1".to_owned() } else { format!("c{}", number % CUSTOMERS) };
        let other = if customer == KEY { "" } else { "<z>x</z>" };
        let words = if number % 2 == 1 && number != 7 { "a red lamp" } else { "a pen" };
        let order = format!("<o><c>{customer}</c><n>{number}</n><t>{words}</t>{other}</o>");
        for container in ["spread", "compact", "beside"].into_iter().chain((customer == KEY).then_some("expected")) {
            store(here, container, &number.to_string(), &order).await;
        }
    }
}

async fn compare(here: &QueryCoordinator) {
    for text in QUERIES {
        let expected = answer(here, plain(&text.replace('#', "expected"))).await;
        for container in ["spread", "compact", "beside"] {
            let text = text.replace('#', container);
            let (found, summary) = query(here, by_key(&text)).await.unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(found, expected, "{text}");
            if !text.contains("people") {
                assert_eq!(summary.shards_queried, 1, "{text}");
            }
        }
    }
}

async fn split_all(cluster: &Cluster, total: u32) {
    cluster.world.operator.split_shard(&SplitShardRequest { total: Some(total), ..Default::default() }).await.unwrap();
    cluster
        .until("the shards are split", |seen| seen.shards.len() == total as usize && seen.operations.is_empty())
        .await;
}

async fn change(here: &QueryCoordinator, container: &str) {
    let text = |text: &str| text.replace('#', container);
    let others = text("count(collection('#')/o[c != 'c1'][not(@seen)])");

    let update = by_key(&text("for $o in collection('#')/o return insert node attribute seen { 1 } into $o"));
    let bulk = || BulkRequest {
        query: update.clone(),
        encoded_variables: Vec::new(),
        start_after: String::new(),
        has_snapshot_isolation: false,
    };
    let token = here.prepare_bulk_update(bulk(), LIMIT).await.unwrap().token;
    let limits = BulkLimits { batch_documents: 2, batch: LIMIT, selection: LIMIT };
    let mut progress = here.run_bulk_update(bulk(), token, limits).await.unwrap();
    while progress.recv().await.transpose().unwrap().is_some() {}
    assert_eq!(answer(here, plain(&text("count(collection('#')/o[@seen])"))).await, "3");

    // A transaction sees its own writes under the key that they have now.
    let moves = text("replace value of node doc('#/7')/o/c with 'c2', replace value of node doc('#/2')/o/c with 'c1'");
    let seen = text("string-join(collection('#')/o/n, ' ') || doc-available('#/7') || count(collection('#'))");
    assert_eq!(transact(here, vec![plain(&moves), by_key(&seen)]).await.unwrap(), "1 13 2false3");

    transact(here, vec![by_key(&text("dbxml:delete('#/3')"))]).await.ok();
    transact(here, vec![by_key(&text("delete nodes collection('#')"))]).await.unwrap();
    assert_eq!(answer(here, plain(&text("count(collection('#'))"))).await, "15");
    assert_eq!(answer(here, plain(&others)).await, "14");
}

#[test]
fn the_shard_key_option_selects_the_same_documents_on_any_layout() {
    for shards in [1, 4, 16] {
        operate(ClusterConfig { shards, ..nodes(3) }, async |cluster| {
            let here = &cluster.through("node1");
            load(here).await;
            compare(here).await;
            if shards == 1 {
                split_all(cluster, 2).await;
                compare(here).await;
            }
            for container in ["spread", "compact", "beside"] {
                change(here, container).await;
            }
        });
    }
}

#[test]
fn keys_with_equal_hashes_are_told_apart() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        create(here, "compact", Some("/o/@c"), ContainerPlacement { name: None, is_compact: true }).await;
        let map = cluster.world.map();
        let container = map.container(&ContainerName::parse("compact").unwrap()).unwrap();
        let mut seen = HashMap::new();
        let collides =
            |number: u32| Some((seen.insert(container.partitioner().hash(&number.to_string()), number)?, number));
        let (own, other) = (0..).find_map(collides).unwrap();
        store(here, "compact", "own", &format!("<o c='{own}'/>")).await;
        store(here, "compact", "other", &format!("<o c='{other}'/>")).await;
        let by_key = |text| QueryRequest { shard_key: Some(own.to_string()), ..plain(text) };
        let seen = "count(collection('compact')) || doc-available('compact/own') || doc-available('compact/other')";
        assert_eq!(answer(here, by_key(seen)).await, "1truefalse");
        transact(here, vec![by_key("dbxml:delete('compact/other')")]).await.ok();
        transact(here, vec![by_key("delete nodes collection('compact')")]).await.unwrap();
        assert_eq!(answer(here, plain("string-join(collection('compact')/o/@c)")).await, other.to_string());
    });
}

/// Creates a container with the key `/map/k` as a restore does, with this many documents whose key is an array.
async fn restore(cluster: &Cluster, container: &str, arrays: u32) {
    let here = &cluster.through("node1");
    let mark = async |finished| {
        let (backup, backup_time) = ("0".repeat(64), "2026-01-31T12:00:00Z".to_owned());
        let mark = MarkRestoreRequest { containers: vec![container.to_owned()], backup, backup_time, finished };
        cluster.world.operator.mark_restore(&mark, None).await.unwrap();
    };
    mark(false).await;
    create(here, container, Some("/map/k"), ContainerPlacement::default()).await;
    store_arrays(here, container, arrays).await;
    mark(true).await;
    here.control().refresh().await.unwrap();
}

async fn store_arrays(here: &QueryCoordinator, container: &str, count: u32) {
    for number in 0..count {
        let content = format!(r#"{{"k": ["a", "{number}"]}}"#);
        store(&here.with(here.verbatim_if(true)), container, &number.to_string(), &content).await;
    }
}

/// How many documents have the key `a`, and how many shards were asked for them.
async fn count_by_key(here: &QueryCoordinator, container: &str) -> (String, u32) {
    let (found, summary) = query(here, plain(&format!("count(collection('{container}')/map[k = 'a'])"))).await.unwrap();
    (found, summary.shards_queried)
}

#[test]
fn a_condition_on_a_json_key_finds_the_arrays_that_a_refill_has_brought() {
    operate(ClusterConfig { copies: 1, ..nodes(5) }, async |cluster| {
        let here = &cluster.through("node1");
        restore(cluster, "restored", 0).await;
        create(here, "scalars", Some("/map/k"), ContainerPlacement::default()).await;
        let clock_nodes = cluster.view().await.clock_nodes;
        let dead = ["node4", "node5"].into_iter().find(|name| !clock_nodes.iter().any(|it| it == name)).unwrap();
        cluster.stop_monitor();
        cluster.kill(dead).await;
        let shards = unavailable(&cluster.until_down(dead).await);
        cluster.world.operator.accept_data_loss(&loss_of(&shards)).await.unwrap();
        cluster.write().await;

        assert_eq!(count_by_key(here, "restored").await.0, "0");
        store_arrays(here, "restored", 8).await;
        assert_eq!(count_by_key(here, "restored").await.0, "8");
        assert_eq!(count_by_key(here, "scalars").await, ("0".to_owned(), 1));
    });
}

#[test]
fn a_condition_on_a_json_key_finds_the_arrays_that_a_backup_has_brought() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        create(here, "created", Some("/map/k"), ContainerPlacement::default()).await;
        restore(cluster, "scalars", 0).await;
        restore(cluster, "restored", 8).await;
        for container in ["created", "scalars", "restored"] {
            store(here, container, "a", r#"{"k": "a"}"#).await;
        }
        for content in [r#"{"k": ["a", "b"]}"#, r#"{"k": {"id": "a"}}"#] {
            for (writer, container) in [(here, "scalars"), (&here.with(here.verbatim_if(true)), "created")] {
                let error = writer.put_document(put(container, "new", content, true), LIMIT).await.unwrap_err();
                assert_eq!(error.code(), Code::ShardKeyAmbiguous, "{error}");
                assert!(error.to_string().contains("an array or an object"), "{error}");
            }
        }
        for (container, expected, shards) in [("created", "1", 1), ("scalars", "1", 1), ("restored", "9", 8)].repeat(2)
        {
            assert_eq!(count_by_key(here, container).await, (expected.to_owned(), shards), "{container}");
        }
        // Such a document has the key that has placed it.
        let by_key = QueryRequest { shard_key: Some("a3".to_owned()), ..plain("count(collection('restored'))") };
        assert_eq!(answer(here, by_key).await, "1");
    });
}
