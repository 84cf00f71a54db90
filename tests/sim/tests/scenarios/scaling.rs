//! A request that needs a few shards visits only these, however many the cluster has.

use crate::operated::{Cluster, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, ask, put};
use phoenixmldb_coordinator::documents::NewDocument;
use phoenixmldb_coordinator::{BeginRequest, Isolation, ListRequest, ReadConsistency};
use phoenixmldb_proto::admin::{ClusterSnapshot, ShardView, SplitShardRequest};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_scale::is_long_run;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::scenarios::value_directories::create_index;
use phoenixmldb_status::healthy;
use phoenixmldb_types::placement::ContainerPlacement;
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_types::{ContainerName, ContainerOptions, ShardKeyPath, exposition};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

const CUSTOMERS: u64 = 20;
const SALES_PER_CUSTOMER: u64 = 3;

/// The reads and writes of shards on all nodes so far.
fn visits(cluster: &Cluster) -> u64 {
    let nodes = (0..cluster.world.nodes.len()).filter_map(|at| cluster.world.running(at));
    let metrics = String::from_iter(nodes.map(|running| exposition::text(&running.node.metrics().families())));
    let samples = metrics.lines().filter(|line| line.starts_with("phoenixmldb_shard_requests_total"));
    samples.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
}

/// The mean number of visits of one request for each customer, after a round that fills the caches.
async fn visits_of(cluster: &Cluster, request: impl AsyncFn(u64)) -> u64 {
    let mut before = 0;
    for _ in 0..2 {
        before = visits(cluster);
        for customer in 0..CUSTOMERS {
            request(customer).await;
        }
    }
    (visits(cluster) - before) / CUSTOMERS
}

async fn create(here: &QueryCoordinator, name: &str, key_path: Option<&str>, placement: ContainerPlacement) {
    let shard_key_path = key_path.map(|path| ShardKeyPath::parse(path).unwrap());
    let options = ContainerOptions { shard_key_path, placement, ..ContainerOptions::default() };
    here.create_container(name, &options, false, None, LIMIT).await.unwrap();
}

async fn store(here: &QueryCoordinator, container: &str, number: u64, content: &str) {
    here.put_document(put(container, &number.to_string(), content, true), LIMIT).await.unwrap();
}

async fn strong(here: &QueryCoordinator, text: &str) -> String {
    query(here, request(text, ReadConsistency::Strong)).await.unwrap().0
}

#[test]
fn requests_by_key_or_by_a_global_index_visit_a_few_of_many_shards() {
    operate(ClusterConfig { shards: 24, history_ms: 600_000, ..nodes(12) }, async |cluster| {
        cluster.stop_monitor();
        let here = &cluster.through("node1");
        let beside_customers =
            ContainerPlacement { name: Some(ContainerName::parse("customers").unwrap()), is_compact: false };
        create(here, "customers", Some("/c/@id"), ContainerPlacement::default()).await;
        create(here, "sales", Some("/s/@customer"), beside_customers).await;
        create(here, "countries", None, ContainerPlacement { name: None, is_compact: true }).await;
        create(here, "users", None, ContainerPlacement::default()).await;
        for number in 0..CUSTOMERS {
            store(here, "customers", number, &format!("<c id='c{number}' rate='2'/>")).await;
            store(here, "countries", number, "<k/>").await;
            store(here, "users", number, &format!("<u mail='m{number}'/>")).await;
        }
        for number in 0..CUSTOMERS * SALES_PER_CUSTOMER {
            store(here, "sales", number, &format!("<s customer='c{}'/>", number % CUSTOMERS)).await;
        }
        create_index(&cluster.world, "users", "@mail unique").await;
        let written = here.now(LIMIT).await.unwrap();
        let is_resolved = |seen: &ClusterSnapshot| seen.shards.iter().all(|shard| shard.resolved_timestamp > written.0);
        cluster.until("stale reads see all documents", is_resolved).await;

        let by_key = "count(collection('sales')/s[@customer = 'c#'])";
        let join = "sum(for $s in collection('sales')/s[@customer = 'c#'], $c in collection('customers')/c
            where $s/@customer = $c/@id return xs:integer($c/@rate))";
        let whole_join = join.replace("[@customer = 'c#']", "");
        for (text, consistency, expected, visits_max) in [
            ("count(collection('users')/u[@mail = 'm#'])", ReadConsistency::Strong, "1", 2),
            ("count(collection('users')/u[@mail = 'unknown#'])", ReadConsistency::Strong, "0", 1),
            ("count(collection('countries')/k)", ReadConsistency::Strong, "20", 1),
            (by_key, ReadConsistency::Stale, "3", 2),
            (join, ReadConsistency::Strong, "6", 2),
            (&whole_join, ReadConsistency::Strong, "120", 2 * 24),
        ] {
            let run = async |customer: u64| {
                let found = query(here, request(&text.replace('#', &customer.to_string()), consistency)).await;
                assert_eq!(found.unwrap().0, expected, "{text}");
            };
            let visits = visits_of(cluster, run).await;
            assert!((1..=visits_max).contains(&visits), "{visits} visits for {text}");
        }

        let keep_value =
            async |number: u64| store(here, "users", number, &format!("<u mail='m{number}' seen='1'/>")).await;
        assert_eq!(visits_of(cluster, keep_value).await, 3, "its version, its old values and the commit");

        let serializable = async |customer: u64| {
            let begin = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
            let txn = here.begin(begin, LIMIT).await.unwrap().handle;
            ask(here, txn, &by_key.replace('#', &customer.to_string())).await.unwrap();
            here.put_in(txn, put("sim", "total", "<t/>", true), LIMIT).await.unwrap();
            here.commit(txn, LIMIT).await.unwrap();
        };
        let visits = visits_of(cluster, serializable).await;
        assert!(visits <= 6, "{visits} visits for a serializable transaction");
    });
}

/// The fewest calls of several attempts: the first may meet outdated leaders, and any may coincide with background calls.
async fn calls_of<Fut: Future<Output = ()> + Send + 'static>(
    cluster: &Cluster,
    request: impl Fn(QueryCoordinator) -> Fut,
) -> u64 {
    let mut calls = u64::MAX;
    for _ in 0..5 {
        let before = cluster.world.shard_calls.load(Ordering::Relaxed);
        tokio::spawn(request(cluster.through("node1"))).await.unwrap();
        calls = calls.min(cluster.world.shard_calls.load(Ordering::Relaxed) - before);
    }
    calls
}

#[test]
fn a_listing_and_a_count_send_one_request_to_each_node() {
    for size in [3, 12] {
        operate(ClusterConfig { shards: 48, ..nodes(size) }, async |cluster| {
            let list = |here: QueryCoordinator| async move {
                let request =
                    ListRequest { container: "sim", consistency: ReadConsistency::Strong, ..Default::default() };
                assert_eq!(here.list_documents(request, LIMIT).await.unwrap().documents.len(), 40);
            };
            let calls = calls_of(cluster, list).await;
            // The timestamp may take a call too.
            assert!((size - 1..=size).contains(&calls), "{calls} calls for a listing on {size} nodes");
            let count =
                |here: QueryCoordinator| async move { assert_eq!(here.container("sim", LIMIT).await.unwrap().1.0, 40) };
            assert_eq!(calls_of(cluster, count).await, size - 1);
        });
    }
}

#[test]
fn a_batch_with_a_shard_key_visits_each_shard_a_few_times() {
    const SHARDS: u64 = 4;
    operate(ClusterConfig { shards: SHARDS as u32, ..nodes(3) }, async |cluster| {
        cluster.stop_monitor();
        let here = &cluster.through("node1");
        create(here, "sales", Some("/s/@customer"), ContainerPlacement::default()).await;
        // The second round replaces half of the documents, and moves most of those.
        for (first, customers) in [(0, 7), (100, 11)] {
            let texts = Vec::from_iter(
                (first..first + 200)
                    .map(|number| (number.to_string(), format!("<s customer='{}'/>", number % customers))),
            );
            let documents = Vec::from_iter(texts.iter().map(|(name, text)| NewDocument {
                name,
                content: text.as_bytes(),
                media_type: None,
                metadata: Some(Default::default()),
                label: None,
            }));
            let before = visits(cluster);
            let stored = here.put_documents("sales", &documents, None, LIMIT).await.unwrap();
            assert!(stored.iter().all(Result::is_ok));
            let visits = visits(cluster) - before;
            assert!(visits <= 4 * SHARDS, "{visits} visits");
        }
        assert_eq!(strong(here, "count(collection('sales'))").await, "300");
    });
}

/// The body of a successful response, or the status of another.
async fn send(cluster: &Cluster, at: u64, method: &str, uri: &str, body: String) -> String {
    let request = axum::extract::Request::builder().method(method).uri(uri).body(body.into()).unwrap();
    let response = cluster.world.http(at as usize, request).await.unwrap();
    if !response.status().is_success() {
        return response.status().as_str().to_owned();
    }
    let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
    String::from_utf8_lossy(&bytes).trim().to_owned()
}

fn module(number: u64, value: u64) -> String {
    format!("module namespace m = 'urn:m{number}'; declare function m:f() {{ {value} }};")
}

/// Stores the endpoint `sum`, which adds up what eight modules return.
async fn store_code(cluster: &Cluster) {
    for number in 0..8 {
        send(cluster, 0, "PUT", &format!("/v1/modules/urn:m{number}"), module(number, 1)).await;
    }
    let imports =
        String::from_iter((0..8).map(|number| format!("import module namespace m{number} = 'urn:m{number}';")));
    let calls = String::from_iter((0..8).map(|number| format!(" + m{number}:f()")));
    send(cluster, 0, "PUT", "/v1/endpoints/sum", format!("{imports} 0{calls}")).await;
}

#[test]
fn one_shared_read_verifies_all_stored_code() {
    operate(ClusterConfig { shards: 24, ..nodes(12) }, async |cluster| {
        cluster.stop_monitor();
        store_code(cluster).await;
        let call = async |at| assert_eq!(send(cluster, at % 12, "GET", "/app/sum", String::new()).await, "8");
        assert!(visits_of(cluster, call).await <= 1);
        let miss = async |at| assert_eq!(send(cluster, at % 12, "GET", "/app/other", String::new()).await, "404");
        assert!(visits_of(cluster, miss).await <= 1);
        let crowd = async |at| drop(futures::future::join_all((0..30).map(|_| call(at))).await);
        let visits = visits_of(cluster, crowd).await;
        assert!(visits <= 2, "{visits} visits for 30 calls");
    });
}

#[test]
fn every_node_runs_the_latest_code_however_it_was_changed() {
    operate(nodes(5), async |cluster| {
        // A node orders requests and checks by its clock, so a write has to take some time.
        cluster.world.network.set_weather(Weather { delay_ms: (1, 2), ..Weather::default() });
        let expect = async |expected: &str| {
            for at in 0..5 {
                assert_eq!(send(cluster, at, "GET", "/app/sum", String::new()).await, expected, "node {at}");
            }
        };
        let here = &cluster.through("node1");
        let name = "urn_3Am0.xqm";
        let document = |value| format!("<module namespace='urn:m0'>{}</module>", module(0, value));
        store_code(cluster).await;
        expect("8").await;

        let stored = here.put_document(put(MODULES_CONTAINER, name, &document(2), true), LIMIT).await.unwrap();
        expect("9").await;

        let begin = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: false };
        let txn = here.begin(begin, LIMIT).await.unwrap().handle;
        for number in 0..10 {
            here.put_in(txn, put("sim", &format!("beside{number}"), "<b/>", true), LIMIT).await.unwrap();
        }
        here.put_in(txn, put(MODULES_CONTAINER, name, &document(3), true), LIMIT).await.unwrap();
        here.commit(txn, LIMIT).await.unwrap();
        expect("10").await;

        // The replicas forget what they have counted.
        here.put_document(put(MODULES_CONTAINER, name, &document(4), true), LIMIT).await.unwrap();
        for name in ["node2", "node3", "node4", "node5"] {
            cluster.kill(name).await;
            cluster.start(name).await;
            cluster.until("the node is back", healthy).await;
        }
        expect("11").await;

        cluster.settled().await;
        let parent = stored.shard.0;
        let split = SplitShardRequest { shard: Some(parent), ..Default::default() };
        cluster.world.operator.split_shard(&split).await.unwrap();
        cluster.until("the shard is split", |seen| seen.shards.iter().all(|shard| shard.id != parent)).await;
        expect("11").await;
        here.put_document(put(MODULES_CONTAINER, name, &document(5), true), LIMIT).await.unwrap();
        expect("12").await;

        here.delete_container(ENDPOINTS_CONTAINER, false, None, LIMIT).await.unwrap();
        expect("404").await;
        store_code(cluster).await;
        expect("8").await;
    });
}

#[test]
fn a_split_divides_a_compact_container_and_keeps_its_partner_beside_it() {
    operate(nodes(3), async |cluster| {
        let here = &cluster.through("node1");
        let group = Some(ContainerName::parse("customers").unwrap());
        create(here, "customers", Some("/c/@id"), ContainerPlacement { name: None, is_compact: true }).await;
        create(here, "sales", Some("/s/@customer"), ContainerPlacement { name: group, is_compact: true }).await;
        let shard_of = async |container: &str, number: u64| {
            let found =
                here.get_document(container, &number.to_string(), ReadConsistency::Strong, None, false, LIMIT).await;
            found.unwrap().document.unwrap().0.shard
        };
        for number in 0..CUSTOMERS {
            store(here, "customers", number, &format!("<c id='c{number}'>{}</c>", "text ".repeat(500))).await;
            store(here, "sales", number, &format!("<s customer='c{number}'/>")).await;
        }
        let parent = shard_of("customers", 0).await;
        let is_measured = |shard: &ShardView| shard.id == parent.0 && shard.documents >= 2 * CUSTOMERS;
        cluster.until("the leader has reported its documents", |seen| seen.shards.iter().any(is_measured)).await;
        cluster
            .world
            .operator
            .split_shard(&SplitShardRequest { shard: Some(parent.0), ..Default::default() })
            .await
            .unwrap();
        cluster.until("the shard is split", |seen| seen.shards.iter().all(|shard| shard.id != parent.0)).await;
        let mut children = BTreeSet::new();
        for number in 0..CUSTOMERS {
            let shard = shard_of("customers", number).await;
            assert_eq!(shard_of("sales", number).await, shard);
            children.insert(shard);
        }
        assert_eq!(children.len(), 2);
        let join = "count(for $s in collection('sales')/s, $c in collection('customers')/c where $s/@customer = $c/@id return 1)";
        assert_eq!(strong(here, join).await, CUSTOMERS.to_string());
    });
}

#[test]
fn a_large_cluster_forms_and_survives_the_loss_of_a_zone() {
    let size = if is_long_run() { 100 } else { 15 };
    operate(ClusterConfig { shards: size as u32, zones: &["a", "b", "c"], ..nodes(size) }, async |cluster| {
        let count = async || strong(&cluster.through("node1"), "count(collection('sim')/o)").await;
        assert_eq!(count().await, "40");
        let zone = Vec::from_iter((3..=size).step_by(3).map(|id| format!("node{id}")));
        for name in &zone {
            cluster.kill(name).await;
        }
        cluster.write().await;
        cluster.check().await;
        assert_eq!(count().await, "40");
        for name in &zone {
            cluster.start(name).await;
        }
        cluster.until("the zone is back", healthy).await;
        cluster.check().await;
    });
}
