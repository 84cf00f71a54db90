//! What everyday requests cost, in counts that do not depend on the machine: with 16 shards on 1, 3 and 12 nodes.

use crate::operated::{Cluster, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, ask, put};
use phoenixmldb_coordinator::documents::{DeleteRequest, NewDocument};
use phoenixmldb_coordinator::{BeginRequest, Isolation, ReadConsistency};
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_query::{QueryCoordinator, QueryRequest, ResultPart, Summary};
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::scenarios::value_directories::create_index;
use phoenixmldb_types::{Code, GroupId, IndexChange, IndexDefinition, TxnHandle, exposition};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SHARDS: u32 = 16;
const ORDERS: u64 = 480;

/// Enough for the background work of the same time to disappear in the rounding.
const REPEATS: u64 = 20;

const TOP_TEN: &str =
    "subsequence(for $o in collection('c')/o order by xs:decimal($o/total) descending return $o/total, 1, 10)";

fn order(number: u64) -> String {
    let total = number * 7_919 % ORDERS;
    format!("<o id='o{number}' customer='c{}'><kind>k{}</kind><total>{total}</total></o>", total % 6, number % 4)
}

fn with_orders(size: u64, test: impl AsyncFnOnce(&Cluster, &QueryCoordinator)) {
    let copies = size.min(3) as usize;
    operate(
        ClusterConfig { shards: SHARDS, copies, history_ms: 600_000, column_documents_min: 1, ..nodes(size) },
        async |cluster| {
            cluster.stop_monitor();
            let here = cluster.through("node1");
            here.create_container("c", &Default::default(), false, None, LIMIT).await.unwrap();
            for index in ["@id", "o/total as number", "(@customer, o/total as number)"] {
                let definition = IndexDefinition::parse(index).unwrap();
                let create = IndexChange::Create { definition, if_not_exists: false, words_version: 0 };
                here.change_indexes("c", &create, None, LIMIT).await.unwrap();
            }
            let store = async |number: u64| {
                here.put_document(put("c", &format!("{number}.xml"), &order(number), true), LIMIT).await.unwrap();
            };
            futures::future::join_all((0..ORDERS).map(store)).await;
            sleep(Duration::from_secs(5)).await;
            test(cluster, &here).await;
        },
    );
}

async fn strong(here: &QueryCoordinator, text: &str) -> (String, Summary) {
    query(here, request(text, ReadConsistency::Strong)).await.unwrap()
}

fn documents(summary: &Summary, node: Option<&str>) -> u64 {
    let shards = summary.shards.iter().filter(|(_, shard)| node.is_none_or(|node| shard.node == node));
    shards.map(|(_, shard)| shard.documents).sum()
}

/// The snapshots, point reads and iterators of each node so far.
fn storage_reads(cluster: &Cluster) -> Vec<[u64; 3]> {
    let of_node = |at: u64| {
        let metrics = exposition::text(&cluster.world.running(at as usize).unwrap().node.metrics().families());
        ["snapshot", "point", "iterator"].map(|kind| {
            let sample = format!("phoenixmldb_storage_reads_total{{kind=\"{kind}\"}} ");
            metrics.lines().find_map(|line| line.strip_prefix(&sample)).unwrap().parse().unwrap()
        })
    };
    (0..cluster.world.config.nodes).map(of_node).collect()
}

/// The most storage reads of each kind that a node makes for one lookup.
async fn lookup_reads(cluster: &Cluster, here: &QueryCoordinator) -> [u64; 3] {
    let lookup = async |number: u64| {
        let (found, _) = strong(here, &format!("collection('c')/o[@id = 'o{number}']/@id/string()")).await;
        assert_eq!(found, format!("o{number}"));
    };
    // The second compiles the form for varying literals.
    lookup(0).await;
    lookup(1).await;
    let before = storage_reads(cluster);
    for number in 1..=REPEATS {
        lookup(number).await;
    }
    let after = storage_reads(cluster);
    [0, 1, 2].map(|kind| {
        after.iter().zip(&before).map(|(after, before)| (after[kind] - before[kind]) / REPEATS).max().unwrap()
    })
}

async fn begin(here: &QueryCoordinator, isolation: Isolation) -> TxnHandle {
    here.begin(BeginRequest { isolation, timeout: 10 * LIMIT, read_only: false }, LIMIT).await.unwrap().handle
}

/// Stores the documents `0` to `count - 1` in one batch, and returns how many of them are rejected.
async fn load(here: &QueryCoordinator, count: u64, content: impl Fn(u64) -> String) -> usize {
    let texts = Vec::from_iter((0..count).map(|number| (number.to_string(), content(number))));
    let documents = Vec::from_iter(texts.iter().map(|(name, text)| NewDocument {
        name,
        content: text.as_bytes(),
        media_type: None,
        metadata: None,
        label: None,
    }));
    here.put_documents("sim", &documents, None, LIMIT).await.unwrap().iter().filter(|result| result.is_err()).count()
}

#[test]
fn a_load_that_shifts_unique_values_reads_each_document_once() {
    operate(nodes(1), async |cluster| {
        const COUNT: u64 = 100;
        let here = &cluster.through("node1");
        create_index(&cluster.world, "sim", "n unique").await;
        assert_eq!(load(here, COUNT + 1, |number| format!("<n>{number}</n>")).await, 0);
        let before = storage_reads(cluster)[0][0];
        // The last document collides, and so keeps the value that the one before it wants.
        assert_eq!(load(here, COUNT, |number| format!("<n>{}</n>", number + 1)).await, COUNT as usize);
        let snapshots = storage_reads(cluster)[0][0] - before;
        assert!(snapshots <= 5 * COUNT, "{snapshots} snapshots");

        // The writes after the collision release their values, and are stored.
        let value = |number| match number {
            ..50 => number + 1,
            50 => COUNT,
            _ => number + COUNT,
        };
        assert_eq!(load(here, COUNT, |number| format!("<n>{}</n>", value(number))).await, 51);
        assert_eq!(
            strong(here, "string-join(sort(collection('sim')/n[. = (50, 51, 151)]/number()), ' ')").await.0,
            "50 151"
        );
    });
}

#[test]
fn a_lookup_by_a_unique_index_asks_two_shards_for_every_type() {
    operate(ClusterConfig { shards: SHARDS, copies: 1, ..nodes(1) }, async |cluster| {
        let here = &cluster.through("node1");
        for index in ["@n as number", "@d as date", "@t as dateTime", "(@a as number, @b as date)", "lower-case(@e)"] {
            create_index(&cluster.world, "sim", &format!("{index} unique")).await;
        }
        let content = |n| {
            format!(
                "<o n='{n}' d='19{n:02}-01-01' t='2026-01-01T00:00:00.0000000{n:02}Z' a='{n}' b='1900-01-01' e='E{n}'/>"
            )
        };
        assert_eq!(load(here, 40, content).await, 0);
        here.put_document(put("sim", "t", "<o n='99' t='2026-02-01T00:00:00Z'/>", true), LIMIT).await.unwrap();
        for (filter, expected) in [
            ("@n = 5", "5"),
            ("@d = xs:date('1905-01-01')", "5"),
            ("@t = xs:dateTime('2026-02-01T01:00:00+01:00')", "99"),
            ("@a = 5 and @b = xs:date('1900-01-01')", "5"),
            ("lower-case(@e) = 'e5'", "5"),
            ("@e = 'E5'", "5"),
            ("@e = 'e5'", ""),
        ] {
            let (found, summary) = strong(here, &format!("collection('sim')/o[{filter}]/@n/string()")).await;
            assert_eq!(found, expected, "{filter}");
            assert!(summary.shards.len() <= 2 && documents(&summary, None) <= 1, "{filter}: {summary:?}");
        }
    });
}

#[test]
fn a_lookup_and_a_page_cost_a_node_as_much_as_they_would_with_one_shard() {
    for size in [1, 3, 12] {
        with_orders(size, async |cluster, here| {
            let [snapshots, point_reads, iterators] = lookup_reads(cluster, here).await;
            assert!(
                snapshots <= 3 && point_reads <= 5,
                "{size} nodes: {snapshots} snapshots, {point_reads} point reads"
            );
            assert!(iterators <= 2, "{size} nodes: {iterators} iterators");

            let filtered = TOP_TEN.replace("/o order", "/o[kind = 'k1'] order");
            let bounded = TOP_TEN.replace("/o order", "/o[total < 100] order");
            let of_customer = TOP_TEN.replace("/o order", "/o[@customer = 'c1'] order");
            for (text, first, documents_max) in
                [(TOP_TEN, 479, 20), (&filtered, 479, 60), (&bounded, 99, 20), (&of_customer, 475, 20)]
            {
                let (found, summary) = strong(here, text).await;
                assert!(found.starts_with(&format!("<total>{first}</total>")), "{found}");
                assert_eq!(found, strong(here, &format!("(: pragma no-index :) {text}")).await.0);
                for node in (1..=size).map(|id| format!("node{id}")) {
                    let read = documents(&summary, Some(&node));
                    assert!(read <= documents_max, "{node} of {size} has read {read} documents for {text}");
                }
            }
        });
    }
}

#[test]
fn a_short_query_is_one_message_and_one_reply_for_each_other_node() {
    for size in [3, 12] {
        with_orders(size, async |cluster, here| {
            let documents = TOP_TEN.replace("return $o/total", "return $o");
            for text in
                ["collection('c')/o[@id = 'o7']", "count(collection('c')/o[@customer = 'c1'])", TOP_TEN, &documents]
            {
                let (_, summary) = strong(here, text).await;
                let nodes = BTreeSet::from_iter(summary.shards.iter().map(|(_, shard)| shard.node.as_str()));
                let others = nodes.iter().filter(|node| **node != "node1").count() as u64;
                let mut messages = u64::MAX;
                // Any run may coincide with background calls.
                for _ in 0..5 {
                    let before = cluster.world.stream_messages.load(Ordering::Relaxed);
                    strong(here, text).await;
                    messages = messages.min(cluster.world.stream_messages.load(Ordering::Relaxed) - before);
                }
                // The timestamp may take a call too.
                assert!((2 * others..=2 * others + 2).contains(&messages), "{messages} for {others} nodes: {text}");
            }
        });
    }
}

#[test]
fn a_page_of_a_few_candidates_opens_two_iterators_on_a_node() {
    with_orders(1, async |cluster, here| {
        let ids = String::from_iter((0..50).map(|number| format!("'o{number}', ")));
        let of_ids =
            format!("subsequence(for $o in collection('c')/o[@id = ({ids}'')] order by $o/kind return $o, 1, 20)");
        // A walk merges the postings of all shards, so it has an iterator for each.
        let filtered = TOP_TEN.replace("/o order", "/o[kind = 'k1'] order");
        for (text, iterators_max) in [(of_ids, 2), (filtered, u64::from(SHARDS) + 2)] {
            strong(here, &text).await;
            let before = storage_reads(cluster)[0][2];
            for _ in 0..REPEATS {
                assert!(documents(&strong(here, &text).await.1, None) >= 20);
            }
            let iterators = (storage_reads(cluster)[0][2] - before) / REPEATS;
            assert!(iterators <= iterators_max, "{iterators} iterators for {text}");
        }
    });
}

#[test]
fn a_page_of_documents_is_the_same_from_blocks_and_from_trees() {
    with_orders(3, async |_, here| {
        let sorted = "for $o in collection('c')/o[@customer = 'c1'] order by xs:decimal($o/total) return $o";
        let items = async |text: String, method: &str| {
            let mut request = request(&text, ReadConsistency::Strong);
            request.style.method = method.to_owned();
            let (mut parts, mut items) = (here.query(request, LIMIT).await.unwrap(), Vec::new());
            while let ResultPart::Items(batch) = parts.recv().await.unwrap().unwrap() {
                items.extend(batch.items().map(|(text, run)| [text, &run.kind, &run.document].map(str::to_owned)));
            }
            items
        };
        for method in ["", "auto", "text", "json"] {
            let all = items(sorted.to_owned(), method).await;
            for _ in 0..2 {
                assert_eq!(items(format!("subsequence({sorted}, 3, 20)"), method).await, all[2..22], "{method}");
            }
        }
    });
}

#[test]
fn a_short_query_outlasts_a_silent_node_and_holds_up_no_other() {
    with_orders(3, async |cluster, here| {
        let (expected, _) = strong(here, TOP_TEN).await;
        let (_, summary) = strong(here, TOP_TEN).await;
        assert!(summary.shards.iter().any(|(_, shard)| shard.node == "node3"));
        cluster.world.network.isolate(&[3]);
        let meanwhile = async {
            sleep(Duration::from_millis(100)).await;
            let begun = Instant::now();
            assert_eq!((strong(here, "1 + 1").await.0, begun.elapsed()), ("2".to_owned(), Duration::ZERO));
        };
        let ((found, summary), ()) = tokio::join!(strong(here, TOP_TEN), meanwhile);
        assert_eq!(found, expected);
        assert!(summary.shards.iter().all(|(_, shard)| shard.node != "node3"));
    });
}

#[test]
fn a_page_after_a_key_reads_as_few_documents_as_the_first() {
    with_orders(1, async |_, here| {
        let after = "xs:decimal($o/total) lt 200.0 or xs:decimal($o/total) eq 200.0 and $o/kind gt 'k'";
        for (filter, first) in [
            ("", 479),
            ("where $o/total < 200", 199),
            ("where $o/total < 200 or $o/total = 200 and $o/kind > 'k9'", 199),
            (&format!("where {after}"), 200),
            (&format!("where $o/@customer = 'c1' and ({after})"), 199),
        ] {
            let text = format!(
                "subsequence(for $o in collection('c')/o {filter} order by xs:decimal($o/total) descending, $o/kind \
                 return $o/total, 1, 10)"
            );
            let (found, summary) = strong(here, &text).await;
            assert!(found.starts_with(&format!("<total>{first}</total>")), "{text}: {found}");
            assert_eq!(found, strong(here, &format!("(: pragma no-index :) {text}")).await.0);
            assert!(summary.shards.iter().all(|(_, shard)| shard.found_by.starts_with("the index")), "{text}");
            assert!(documents(&summary, None) <= 20, "{} documents for {text}", documents(&summary, None));
        }
    });
}

#[test]
fn requests_open_no_calls_between_nodes() {
    for size in [3, 12] {
        with_orders(size, async |cluster, here| {
            let requests = async || {
                for number in 0..5 * u64::from(SHARDS) {
                    here.put_document(put("c", &format!("{number}.xml"), &order(number), true), LIMIT).await.unwrap();
                }
                lookup_reads(cluster, here).await;
                strong(here, TOP_TEN).await;
                cluster.world.opened_calls("ShardService")
            };
            let first = requests().await;
            assert_eq!(requests().await - first, 0, "on {size} nodes");
        });
    }
}

#[test]
fn a_query_on_columns_finds_each_recent_write_only_once() {
    with_orders(1, async |cluster, here| {
        let queries = ["count(collection('c')/o[kind = 'new'])", "collection('c')/o[kind = 'new']/string(total)"];
        for text in queries {
            strong(here, text).await;
        }
        let store = async |number: u64| {
            let text = if number == 0 { "<o><kind>new</kind><total>1</total></o>".to_owned() } else { order(number) };
            here.put_document(put("c", &format!("{number}.xml"), &text, true), LIMIT).await.unwrap();
        };
        futures::future::join_all((0..ORDERS / 2).map(store)).await;
        let mut iterators = Vec::new();
        // A query that has been short would find the writes with one iterator, so these are new.
        for text in [
            "count(collection('c')/o[kind eq 'new'])",
            "sum(collection('c')/o[kind = 'new']/total)",
            "collection('c')/o[kind eq 'new']/string(total)",
        ] {
            let before = storage_reads(cluster)[0][2];
            let (found, summary) = strong(here, text).await;
            assert_eq!((&*found, documents(&summary, None)), ("1", ORDERS / 2), "{text}");
            iterators.push(storage_reads(cluster)[0][2] - before);
        }
        // Two for the segments and the journal of each shard, and one for the document of the result.
        assert!(iterators[0] > ORDERS / 2, "{iterators:?}");
        assert!(iterators[1..].iter().all(|later| *later <= 2 * u64::from(SHARDS) + 1), "{iterators:?}");
    });
}

#[test]
fn a_contended_endpoint_moves_to_its_leader_and_outlives_it() {
    const CALLS: u64 = 90;
    operate(nodes(3), async |cluster| {
        let send = async |at: u64, method: &str, uri: &str, key: Option<u64>, body: &'static str| {
            let request = axum::extract::Request::builder().method(method).uri(uri);
            let request = key.into_iter().fold(request, |request, key| request.header("Idempotency-Key", key));
            let response = cluster.world.http((at % 3) as usize, request.body(body.into()).unwrap()).await;
            response.is_ok_and(|response| response.status().is_success())
        };
        let module =
            "module namespace m = 'urn:m'; declare %updating %rest:POST %rest:path('/next') function m:next() {
            let $n := doc('sim/n.xml')/n return replace value of node $n with $n + 1 };";
        assert!(send(0, "PUT", "/v1/modules/urn:m", None, module).await);
        assert!(send(0, "PUT", "/v1/containers/sim/documents/n.xml", None, "<n>0</n>").await);
        let here = cluster.through("node1");
        let shard = strong(&here, "collection('sim')/n").await.1.shards.into_iter().find(|(_, done)| done.items > 0);
        let leader: usize = shard.unwrap().1.node.trim_start_matches("node").parse().unwrap();
        let client = async |first: u64| {
            for key in (first..CALLS).step_by(9) {
                let mut nodes = key..key + 100;
                while !send(nodes.next().expect("some node serves it"), "POST", "/app/next", Some(key), "").await {
                    sleep(Duration::from_millis(200)).await;
                }
            }
        };
        let kill = async {
            let moved = async {
                while cluster.world.opened_calls("ForwardService/Call") < 10 {
                    sleep(Duration::from_millis(1)).await;
                }
            };
            tokio::time::timeout(LIMIT, moved).await.expect("updates move to the leader");
            cluster.world.crash(leader - 1).await;
        };
        futures::join!(futures::future::join_all((0..9).map(client)), kill);
        let survivor = cluster.through(&format!("node{}", leader % 3 + 1));
        assert_eq!(strong(&survivor, "string(doc('sim/n.xml'))").await.0, CALLS.to_string());
    });
}

#[test]
fn a_plan_names_the_compound_index_that_is_being_built() {
    with_orders(1, async |_, here| {
        let definition = IndexDefinition::parse("later: (kind, o/day as date)").unwrap();
        let create = IndexChange::Create { definition, if_not_exists: false, words_version: 0 };
        here.change_indexes("c", &create, None, LIMIT).await.unwrap();
        let text = "head(for $o in collection('c')/o[kind = 'k1'] order by xs:date($o/day) descending return $o)";
        let plan = here.explain(request(text, ReadConsistency::Strong)).await.unwrap().plan;
        assert_eq!(plan.matches("cannot use index later, which is being built").count(), 2, "{plan}");
    });
}

#[test]
fn a_compound_index_survives_a_split() {
    with_orders(3, async |cluster, here| {
        let request = SplitShardRequest { shard: Some(0), ..SplitShardRequest::default() };
        cluster.world.operator.split_shard(&request).await.unwrap();
        for number in 0..ORDERS / 4 {
            here.put_document(put("c", &format!("{number}.xml"), &order(number + 1), true), LIMIT).await.unwrap();
        }
        cluster.until("the shard is split", |seen| seen.shards.iter().all(|shard| shard.id != 0)).await;
        for customer in 0..6 {
            let text = format!("collection('c')/o[@customer = 'c{customer}' and total < 60]/string(@id)");
            let (found, summary) = strong(here, &text).await;
            assert_eq!(found, strong(here, &format!("(: pragma no-index :) {text}")).await.0);
            assert!(summary.shards.iter().all(|(_, shard)| shard.found_by == "the index @customer+o/total"));
        }
    });
}

#[test]
fn finished_transactions_do_not_make_lookups_dearer() {
    with_orders(3, async |cluster, here| {
        let before = lookup_reads(cluster, here).await;
        for first in (100..200).step_by(5) {
            let txn = begin(here, Isolation::Snapshot).await;
            for number in first..first + 5 {
                here.put_in(txn, put("c", &format!("{number}.xml"), &order(number), true), LIMIT).await.unwrap();
            }
            here.commit(txn, LIMIT).await.unwrap();
        }
        sleep(Duration::from_secs(5)).await;
        let after = lookup_reads(cluster, here).await;
        assert!(after.iter().zip(before).all(|(after, before)| *after <= before), "{before:?} and then {after:?}");
    });
}

#[test]
fn a_patch_takes_one_log_entry() {
    for size in [3, 12] {
        operate(ClusterConfig { shards: SHARDS, ..nodes(size) }, async |cluster| {
            let send = async |method: &str, media_type: &str, number: u64| {
                let request = axum::extract::Request::builder()
                    .method(method)
                    .uri("/v1/containers/sim/documents/a.json")
                    .header("Content-Type", media_type)
                    .header("Idempotency-Key", number);
                let request = request.body(format!("{{\"n\":{number}}}").into()).unwrap();
                let response = cluster.world.http((number % size) as usize, request).await.unwrap();
                assert!(response.status().is_success(), "{response:?}");
            };
            let entries = || -> u64 {
                let groups = (0..SHARDS).map(|shard| GroupId::shard(phoenixmldb_types::ShardId(shard)));
                groups.map(|group| cluster.world.leader_of(group).unwrap().applied()).sum()
            };
            send("PUT", "application/json", 0).await;
            sleep(Duration::from_secs(5)).await;
            let before = entries();
            for number in 1..=REPEATS {
                send("PATCH", "application/merge-patch+json", number).await;
            }
            assert_eq!((entries() - before) / REPEATS, 1, "on {size} nodes");
        });
    }
}

#[test]
fn queries_use_indexes_after_their_transaction_has_written() {
    with_orders(3, async |_, here| {
        let txn = begin(here, Isolation::Snapshot).await;
        here.put_in(txn, put("c", "new.xml", "<o id='o1'><total>1000</total></o>", true), LIMIT).await.unwrap();
        here.put_in(txn, put("c", "1.xml", "<o id='moved'><total>2000</total></o>", true), LIMIT).await.unwrap();
        let delete = DeleteRequest { container: "c", name: "2.xml", if_version: None, if_exists: false, stamp: None };
        here.delete_in(txn, delete, LIMIT).await.unwrap();
        assert_eq!(ask(here, txn, "count(collection('c'))").await.unwrap(), "480");
        let top_three = TOP_TEN.replace("$o/total, 1, 10", "string($o/total), 1, 3");
        for (text, expected) in [
            ("collection('c')/o[@id = 'o1']/string(total)", "1000"),
            ("count(collection('c')/o[@id = ('o2', 'o3', 'moved')])", "2"),
            ("count(collection('c')/o[total > 475])", "5"),
            ("max(collection('c')/o/xs:decimal(total))", "2000"),
            (&top_three, "20001000479"),
        ] {
            let request = QueryRequest { text: text.to_owned(), ..QueryRequest::default() };
            let mut parts = here.query_in(txn, request, None, LIMIT).await.unwrap();
            let mut found = String::new();
            let summary = loop {
                match parts.recv().await.unwrap().unwrap() {
                    ResultPart::Items(items) => found.push_str(&items.text),
                    ResultPart::Summary(summary) => break summary,
                }
            };
            assert_eq!(found, expected, "{text}");
            assert!(documents(&summary, None) <= 40, "{text} has read {} documents", documents(&summary, None));
        }
    });
}

#[test]
fn a_serializable_query_conflicts_only_with_documents_that_it_selects() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        for (predicate, other, conflicts) in [
            ("upper-case(code) = 'Z'", "<b><code>a</code></b>", false),
            ("upper-case(code) = 'Z'", "<b><code>z</code></b>", true),
            ("lower-case(code) = 'z'", "<b><code>A</code></b>", false),
            ("lower-case(code) = 'z'", "<b><code>Z</code></b>", true),
            ("code = 'z' or room = '2'", "<b><room>1</room></b>", false),
            ("code = 'z' or room = '2'", "<b><room>2</room></b>", true),
            ("xs:integer(room) mod 2 = 0", "<b><room>1</room></b>", false),
            // The query would now fail.
            ("xs:integer(room) mod 2 = 0", "<b><room>x</room></b>", true),
        ] {
            for function in ["exists", "count"] {
                here.put_document(put("sim", "other.xml", "<b/>", true), LIMIT).await.unwrap();
                let txn = begin(&here, Isolation::Serializable).await;
                ask(&here, txn, &format!("{function}(collection('sim')/b[{predicate}])")).await.unwrap();
                here.put_document(put("sim", "other.xml", other, true), LIMIT).await.unwrap();
                here.put_in(txn, put("sim", "own.xml", "<b/>", true), LIMIT).await.unwrap();
                let failure = here.commit(txn, LIMIT).await.err().map(|error| error.code());
                assert_eq!(failure, conflicts.then_some(Code::TxnConflict), "{function}, {predicate}: {other}");
            }
        }
    });
}
