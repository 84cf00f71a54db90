//! What a short query costs in changes of threads and in compilations, through each interface.

use crate::shared::{Servers, create, document, load, step, texts};
use phoenixmldb_client::v1::QueryOrder;
use phoenixmldb_client::{ClientError, TransactionOptions};
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::http::request;
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::{client_without_retries, turn};

const ORDERS: u64 = 200;

/// Enough for the background work of the same time to disappear in the rounding.
const REPEATS: u64 = 30;

/// Servers whose attempts end only at a wait, so that no count depends on the speed of the machine.
async fn with_orders(nodes: usize) -> Servers {
    let mut servers = Servers::steady_or_single(nodes, 6, &["--no-auto-index"]);
    servers.cluster.nodes.iter_mut().for_each(|node| node.set_variable("PHOENIXMLDB_SCALE_INLINE", "unlimited"));
    servers.restart().await;
    create(&servers.client, "c", "", &["@id", "@customer"]).await;
    let order = |n| document(format!("{n:03}.xml"), format!("<o id='o{n}' customer='c{}'><n>{n}</n></o>", n % 5));
    load(&servers.client, "c", (0..ORDERS).map(order)).await;
    servers
}

/// The sums over all nodes of some counters.
async fn counts<const N: usize>(servers: &Servers, names: [&str; N]) -> [u64; N] {
    let mut sums = [0; N];
    for address in servers.endpoints() {
        let page = scrape(&address, "/metrics").await;
        for (sum, name) in sums.iter_mut().zip(names) {
            *sum += page.value(&format!("phoenixmldb_{name}_total"), &[]).unwrap() as u64;
        }
    }
    sums
}

/// The pool jobs, tasks and interruptions of one call.
async fn hand_offs(servers: &Servers, call: impl AsyncFn()) -> [u64; 3] {
    const NAMES: [&str; 3] = ["pool_jobs", "query_tasks", "inline_interruptions"];
    call().await;
    let before = counts(servers, NAMES).await;
    for _ in 0..REPEATS {
        call().await;
    }
    let after = counts(servers, NAMES).await;
    [0, 1, 2].map(|at| (after[at] - before[at] + REPEATS / 2) / REPEATS)
}

const SHORT_QUERIES: [(&str, &str); 6] = [
    ("1 + 1", "2"),
    ("collection('c')/o[@id = 'o7']/string(n)", "7"),
    ("string(<r>{ collection('c')/o[@id = 'o7']/n }</r>)", "7"),
    ("count(collection('c')/o[@customer = 'c1'])", "40"),
    ("for $o in collection('c')/o[@id = ('o3', 'o20', 'o100')] order by number($o/n) return string($o/n)", "3 20 100"),
    (
        "subsequence(for $o in collection('c')/o[@customer = 'c1'] order by number($o/n) descending return string($o/n), 1, 3)",
        "196 191 186",
    ),
];

async fn short_queries_change_no_thread(nodes: usize) -> Servers {
    let servers = with_orders(nodes).await;
    let address = &servers.endpoints()[0];
    let client = phoenixmldb_cluster_tests::client(vec![address.clone()]);
    for (query, expected) in SHORT_QUERIES {
        let over_grpc = async || assert_eq!(texts(&client, query).await.join(" "), expected);
        let over_http = async || {
            let page = request(address, "POST /v1/query").body("application/xquery", query).send().await;
            assert_eq!(page.body.trim_end().replace('\n', " "), expected);
        };
        let in_transaction = async || {
            let transaction = client.begin(TransactionOptions::default()).await.unwrap();
            assert_eq!(Query::new(query).ask_in(&transaction).await.texts().unwrap().join(" "), expected);
            transaction.rollback().await.unwrap();
        };
        // The client's other nodes compile the query too.
        for _ in 0..nodes {
            over_grpc().await;
        }
        assert_eq!(hand_offs(&servers, over_grpc).await, [0; 3], "gRPC: {query}");
        assert_eq!(hand_offs(&servers, over_http).await, [0; 3], "HTTP: {query}");
        assert_eq!(hand_offs(&servers, in_transaction).await, [0; 3], "transaction: {query}");
    }
    servers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_query_takes_no_job_and_no_task_on_three_nodes() {
    let _turn = turn().await;
    let servers = short_queries_change_no_thread(3).await;
    step(the_coordinator_writes_a_document_of_a_page_without_its_tree(&servers)).await;
}

async fn the_coordinator_writes_a_document_of_a_page_without_its_tree(servers: &Servers) {
    const PAIRS: usize = 100_000;
    // A node takes 23 bytes, so the tree is nine times as large as the text.
    const TREE_BYTES: u64 = 2 * 23 * PAIRS as u64;
    let content = format!(r#"<o n="1">{}</o>"#, "<a/>b".repeat(PAIRS));
    create(&servers.client, "dense", "", &[]).await;
    servers.client.put_document("dense", "a.xml", content.clone()).await.unwrap();
    // The leader builds a tree for the sort key.
    let leader = servers.client.locate("dense", "a.xml").await.unwrap().leader;
    let follower = servers.cluster.nodes.iter().find(|node| node.name != leader).unwrap();
    let client = client_without_retries(vec![follower.client.clone()]);
    let page = "subsequence(for $o in collection('dense')/o order by number($o/@n) return $o, 1, 3)";
    let mut peaks = Vec::new();
    for (query, beginning) in [(page.to_owned(), "subsequence"), (format!("reverse({page})"), "reverse")] {
        assert_eq!(texts(&client, &query).await, [content.as_str()]);
        let shapes = client.list_query_statistics(QueryOrder::Memory, 100).await.unwrap().shapes;
        let own = shapes.iter().find(|one| one.shape.starts_with(beginning) && one.shape.contains("'dense'"));
        peaks.push(own.unwrap().peak_memory_bytes);
    }
    assert!(peaks[0] < TREE_BYTES && TREE_BYTES <= peaks[1], "{peaks:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_query_takes_no_job_and_no_task_on_one_node() {
    let _turn = turn().await;
    let servers = short_queries_change_no_thread(1).await;
    servers.client.put_document("c", "large.xml", format!("<o id='large'>{}</o>", "x".repeat(200_000))).await.unwrap();
    for (query, cost) in [
        ("string-length(doc('c/007.xml'))", [0, 0, 0]),
        ("string-length(doc('c/large.xml'))", [1, 0, 1]),
        ("collection('c')/o[@id = 'large']/string-length()", [1, 0, 1]),
    ] {
        let length = if query.contains("large") { "200000" } else { "1" };
        let call = async || assert_eq!(texts(&servers.client, query).await, [length]);
        assert_eq!(hand_offs(&servers, call).await, cost, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_endpoint_and_the_reads_of_a_short_update_take_no_job() {
    let _turn = turn().await;
    let servers = with_orders(1).await;
    let address = &servers.endpoints()[0];
    let code = "declare variable $id external; <r>{ string(collection('c')/o[@id = $id]/n) }</r>";
    let stored = request(address, "PUT /v1/endpoints/number").body("application/xquery", code).send().await;
    assert!(stored.status < 300, "{}", stored.body);
    let number = async || request(address, "GET /app/number?id=o7").send().await.body;
    let endpoint = async || assert_eq!(number().await.trim_end(), "<r>7</r>");
    assert_eq!(hand_offs(&servers, endpoint).await, [0; 3]);

    let increment = "for $n in collection('c')/o[@id = 'o7']/n return replace value of node $n with $n + 1";
    let update = async || drop(servers.client.execute(increment).await.unwrap());
    let [jobs, _, interruptions] = hand_offs(&servers, update).await;
    assert_eq!((jobs, interruptions), (0, 0));
    assert_eq!(number().await.trim_end(), format!("<r>{}</r>", 7 + REPEATS + 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn varying_literals_compile_nothing_and_move_no_error() {
    let _turn = turn().await;
    let servers = with_orders(1).await;
    let lookup = async |n: u64| {
        let found = texts(&servers.client, &format!("collection('c')/o[@id = 'o{n}'][n < {}]/string(n)", n + 1)).await;
        assert_eq!(found, Vec::from_iter((n < ORDERS).then(|| n.to_string())));
    };
    lookup(0).await;
    lookup(1).await;
    let before = counts(&servers, ["compilations"]).await;
    for n in 2..1_000 {
        lookup(n).await;
    }
    assert_eq!(counts(&servers, ["compilations"]).await, before);

    for id in ["o1", "o2", "o100"] {
        for text in
            [format!("collection('c')/o[@id = '{id}']/(n div 'x')"), format!("(<o id='x'/>[@id = '{id}'], error())")]
        {
            // Hints quote the query, so it is compiled as it is written.
            let mut written = Query::new(&text);
            written.options.hints = true;
            let place =
                async |query: &Query| match servers.client.query_with(&text, Vec::new(), query.options.clone()).await {
                    Err(ClientError::Refused { error, .. }) => {
                        ["xquery_code", "line", "column"].map(|key| error.get(key).unwrap().to_owned())
                    }
                    other => panic!("{other:?}"),
                };
            assert_eq!(place(&Query::new(&text)).await, place(&written).await, "{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_without_data_reports_and_accepts_the_timestamp_zero() {
    let _turn = turn().await;
    let servers = with_orders(1).await;
    let numbers = Query::new("1 to 2");
    assert_eq!(numbers.ask(&servers.client).await.timestamp(), 0);
    assert_eq!(numbers.at(Some(0)).ask(&servers.client).await.texts().unwrap(), ["1", "2"]);
    for text in ["count(collection('c'))", "function-lookup(xs:QName('fn:doc'), 1)('c/001.xml')"] {
        assert_ne!(Query::new(text).ask(&servers.client).await.timestamp(), 0, "{text}");
        assert!(Query::new(text).at(Some(0)).ask(&servers.client).await.texts().is_err(), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_summary_has_no_entries_for_the_shards() {
    let _turn = turn().await;
    let servers = with_orders(1).await;
    for (preference, entries) in [("value-types", 6), ("value-types, Short-Summary", 0), ("short-summary ; a=b", 0)] {
        let request = request(&servers.endpoints()[0], "POST /v1/query").header("Accept", "application/json");
        let page = request.header("Prefer", preference).body("application/xquery", SHORT_QUERIES[1].0).send().await;
        let summary = &serde_json::from_str::<serde_json::Value>(&page.body).unwrap()["summary"];
        assert_eq!(
            (summary["shards"].as_array().unwrap().len(), summary["shardsQueried"].as_u64()),
            (entries, Some(6))
        );
    }
}
