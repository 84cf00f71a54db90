//! Updates are serializable by default: what conflicts, what does not, and what that costs.

use crate::operated::{Cluster, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, ask, put};
use futures::future::join_all;
use phoenixmldb_coordinator::{BeginRequest, Isolation, ReadConsistency};
use phoenixmldb_query::{BulkLimits, BulkRequest, QueryCoordinator};
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_types::{Code, ContainerOptions, GroupId, ShardId, ShardKeyPath, TxnHandle};
use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const SHARDS: u32 = 16;
const ORDERS: u64 = 16;

/// Runs a test with orders in the container `c`, and in `k`, which has a shard key.
fn with_orders(size: u64, test: impl AsyncFnOnce(&Cluster, &QueryCoordinator)) {
    let config = ClusterConfig { shards: SHARDS, copies: size.min(3) as usize, history_ms: 600_000, ..nodes(size) };
    operate(config, async |cluster| {
        cluster.stop_monitor();
        let here = cluster.through("node1");
        for (container, key) in [("c", None), ("k", Some("/o/@id"))] {
            let shard_key_path = key.map(|path| ShardKeyPath::parse(path).unwrap());
            let options = ContainerOptions { shard_key_path, ..ContainerOptions::default() };
            here.create_container(container, &options, false, None, LIMIT).await.unwrap();
            for number in 0..ORDERS {
                store(&here, container, &number.to_string(), &format!("<o id='o{number}' n='0'/>")).await;
            }
        }
        sleep(Duration::from_secs(5)).await;
        test(cluster, &here).await;
    });
}

async fn store(here: &QueryCoordinator, container: &str, name: &str, content: &str) {
    here.put_document(put(container, name, content, true), LIMIT).await.unwrap();
}

async fn value(here: &QueryCoordinator, text: &str) -> String {
    query(here, request(text, ReadConsistency::Strong)).await.unwrap().0
}

/// Sends a request that has to succeed, with a write id if `key` is given.
async fn send(cluster: &Cluster, at: u64, line: &str, key: Option<String>, body: String) {
    let (method, uri) = line.split_once(' ').unwrap();
    let request = axum::extract::Request::builder().method(method).uri(uri);
    let request = key.into_iter().fold(request, |request, key| request.header("Idempotency-Key", key));
    let request = request.header("Content-Type", "application/xquery").body(body.into()).unwrap();
    let response = cluster.world.http((at % cluster.world.config.nodes) as usize, request).await.unwrap();
    let status = response.status();
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
    assert!(status.is_success(), "{line}: {body:?}");
}

fn increment(order: &str) -> String {
    format!("for $o in {order} return replace value of node $o/@n with $o/@n + 1")
}

fn entries(cluster: &Cluster) -> u64 {
    (0..SHARDS).map(|shard| cluster.world.leader_of(GroupId::shard(ShardId(shard))).unwrap().applied()).sum()
}

async fn begin(here: &QueryCoordinator) -> TxnHandle {
    let request = BeginRequest { isolation: Isolation::Serializable, timeout: 10 * LIMIT, read_only: false };
    here.begin(request, LIMIT).await.unwrap().handle
}

async fn conflicts(here: &QueryCoordinator, txn: TxnHandle) -> bool {
    here.commit(txn, LIMIT).await.map_err(|error| assert_eq!(error.code(), Code::TxnConflict, "{error}")).is_err()
}

#[test]
fn an_uncontended_update_takes_no_additional_log_entry() {
    for size in [1, 3] {
        with_orders(size, async |cluster, _| {
            let serial = Cell::new(0);
            // The least of several attempts, because any may coincide with background work.
            let cost = async |line: &str, text: &str, has_write_id: bool| {
                let mut least = [u64::MAX; 2];
                for _ in 0..8 {
                    let counts = || [entries(cluster), cluster.world.shard_calls.load(Ordering::Relaxed)];
                    let (before, key) = (counts(), serial.replace(serial.get() + 1));
                    send(cluster, 0, line, has_write_id.then(|| key.to_string()), text.to_owned()).await;
                    sleep(Duration::from_millis(20)).await;
                    least = [0, 1].map(|kind| least[kind].min(counts()[kind] - before[kind]));
                }
                least
            };
            // A validation adds the confirmation, and one request to each other node.
            for (order, calls_max) in [
                ("doc('c/1')/o", 0),
                ("doc('k/1')/o", 0),
                ("collection('c')/o[@id = 'o1']", size),
                ("collection('k')/o[@id = 'o1']", 2),
                ("doc('c/1')/o[doc('c/2')/o/@n = 0]", 2),
            ] {
                for has_write_id in [false, true] {
                    let text = increment(order);
                    let snapshot = cost("POST /v1/update?isolation=snapshot", &text, has_write_id).await;
                    let default = cost("POST /v1/update", &text, has_write_id).await;
                    let case = format!("{order} on {size} nodes, write id {has_write_id}: {snapshot:?}, {default:?}");
                    // Where a write id hashes to decides whether it takes an entry and a call.
                    let slack = u64::from(has_write_id);
                    assert!(default[0] <= 1 + slack, "{case}");
                    assert!(default[1] <= snapshot[1] + calls_max + 2 * slack, "{case}");
                }
            }
        });
    }
}

#[test]
fn concurrent_updates_give_each_invoice_its_own_number() {
    const CLIENTS: u64 = 24;
    const NEXT: &str = "dbxml:put('c/' || dbxml:uuid(), \
                        <i n='{ max((0, collection('c')/i/xs:integer(@n))) + 1 }'/>)";
    with_orders(3, async |cluster, here| {
        cluster.world.network.set_weather(Weather { delay_ms: (1, 2), ..Weather::default() });
        send(cluster, 0, "PUT /v1/endpoints/next", None, NEXT.to_owned()).await;
        let client = async |client: u64| {
            for round in 0..3 {
                // Names that a seed can reproduce.
                let text = NEXT.replace("dbxml:uuid()", &format!("'i{client}-{round}'"));
                let key = client.is_multiple_of(2).then(|| format!("{client} {round}"));
                match (client, round) {
                    (1, 0) => send(cluster, client, "POST /app/next", None, String::new()).await,
                    _ => send(cluster, client, "POST /v1/update", key, text).await,
                }
            }
        };
        join_all((0..CLIENTS).map(client)).await;
        assert_eq!(value(here, "count(distinct-values(collection('c')/i/@n))").await, (3 * CLIENTS).to_string());
    });
}

#[test]
fn of_commits_that_invalidate_each_other_exactly_one_succeeds() {
    with_orders(3, async |cluster, here| {
        cluster.world.network.set_weather(Weather { delay_ms: (1, 5), ..Weather::default() });
        let by_name = "every $at in 0 to 5 satisfies doc('c/' || $at)/o/@n != #";
        for (round, check) in (1..).zip(["empty(collection('c')/o[@n = #])", by_name, "max(collection('c')/o/@n) < #"])
        {
            let mut open = Vec::new();
            for number in 0..6 {
                let through = cluster.through(&format!("node{}", number % 3 + 1));
                let txn = begin(&through).await;
                let text = format!("if ({check}) then replace value of node doc('c/{number}')/o/@n with # else ()");
                ask(&through, txn, &text.replace('#', &round.to_string())).await.unwrap();
                open.push((through, txn));
            }
            join_all(open.iter().map(|(through, txn)| conflicts(through, *txn))).await;
            assert_eq!(value(here, &format!("count(collection('c')/o[@n = {round}])")).await, "1", "{check}");
        }
    });
}

#[test]
fn simultaneous_updates_of_different_documents_neither_fail_nor_queue() {
    with_orders(3, async |cluster, here| {
        cluster.world.network.set_weather(Weather { delay_ms: (5, 5), ..Weather::default() });
        // The second updates two documents, and so takes locks. No index could serve its condition.
        for (filter, step) in [("@id = 'o#'", 1), ("xs:integer(substring(@id, 2)) idiv 2 * 2 = #", 2)] {
            let mut took = Vec::new();
            for count in [1, ORDERS] {
                let mut open = Vec::new();
                for number in (0..count).step_by(step) {
                    let txn = begin(here).await;
                    let order = format!("collection('c')/o[{}]", filter.replace('#', &number.to_string()));
                    ask(here, txn, &increment(&order)).await.unwrap();
                    open.push(txn);
                }
                let begun = Instant::now();
                assert!(!join_all(open.iter().map(|txn| conflicts(here, *txn))).await.contains(&true), "{filter}");
                took.push(begun.elapsed());
            }
            assert!(took[1] < 4 * took[0], "{filter}: {took:?}");
        }
    });
}

#[test]
fn a_change_conflicts_only_if_it_alters_what_was_read() {
    with_orders(3, async |_, here| {
        let large = format!("<o id='o3' n='0'>{}</o>", "<line>unrelated</line>".repeat(100_000));
        for (read, name, content, expected) in [
            ("count(collection('c'))", "3", "<o id='o3' n='7'/>", false),
            ("count(collection('c'))", "new", "<p/>", true),
            ("max(collection('c')/o/@n)", "3", "<o id='o3' n='0' note='x'/>", false),
            ("max(collection('c')/o/@n)", "3", "<o id='o3' n='9'/>", true),
            ("collection('c')/o/string(@id)", "3", "<o id='o3' n='9'/>", false),
            ("collection('c')/o/string(@id)", "3", "<o id='x' n='0'/>", true),
            ("collection('c')/o[@id = 'o3']", "3", "<o id='o3' n='9'/>", true),
            ("collection('c')/o[@id = 'o4'][@n = 0][upper-case(@id) = 'O4']", "3", &large, false),
            ("collection('k')/o[@id = ()]", "3", "<o id='o3' n='9'/>", false),
            ("let $none := doc('c/result')/none return collection('k')/o[@id = $none]", "3", "<p/>", false),
        ] {
            store(here, "c", "result", "<r/>").await;
            store(here, "c", "3", if content == large { &large } else { "<o id='o3' n='0'/>" }).await;
            let txn = begin(here).await;
            ask(here, txn, read).await.unwrap();
            store(here, "c", name, content).await;
            here.put_in(txn, put("c", "result", "<r/>", true), LIMIT).await.unwrap();
            assert_eq!(conflicts(here, txn).await, expected, "{read} after a write to {name}");
        }
    });
}

#[test]
fn a_transaction_that_changes_nothing_never_conflicts() {
    with_orders(3, async |_, here| {
        let txn = begin(here).await;
        ask(here, txn, "doc('c/1'), doc('k/1'), collection('c')").await.unwrap();
        ask(here, txn, "delete node collection('c')/o[@n = 1]").await.unwrap();
        for container in ["c", "k"] {
            store(here, container, "1", "<o id='o1' n='1'/>").await;
        }
        assert!(!conflicts(here, txn).await);
    });
}

#[test]
fn a_stream_of_matching_inserts_cannot_starve_an_update() {
    with_orders(3, async |cluster, here| {
        cluster.world.network.set_weather(Weather { delay_ms: (2, 2), ..Weather::default() });
        let is_done = Cell::new(false);
        let insert = async |writer: u64| {
            for number in (0..).take_while(|_| !is_done.get()) {
                store(here, "c", &format!("j{writer}-{number}"), "<j n='0'/>").await;
            }
        };
        let update = async {
            sleep(Duration::from_millis(20)).await;
            let text = "dbxml:put('c/total', <t>{ count(collection('c')/j) }</t>)".to_owned();
            let sent = tokio::time::timeout(Duration::from_secs(2), send(cluster, 1, "POST /v1/update", None, text));
            sent.await.expect("the update commits after a few attempts");
            is_done.set(true);
        };
        futures::join!(join_all((0..4).map(insert)), update);
    });
}

#[test]
fn a_commit_whose_hold_expires_takes_locks_instead() {
    with_orders(3, async |cluster, here| {
        let mut open = Vec::new();
        for number in 0..6 {
            let txn = begin(here).await;
            ask(here, txn, &increment(&format!("collection('c')/o[@id = 'o{number}']"))).await.unwrap();
            open.push(txn);
        }
        cluster.world.network.set_weather(Weather { delay_ms: (70, 70), ..Weather::default() });
        let mut most_entries = 0;
        for txn in open {
            let before = entries(cluster);
            assert!(!conflicts(here, txn).await);
            sleep(Duration::from_millis(300)).await;
            most_entries = most_entries.max(entries(cluster) - before);
        }
        assert!(most_entries >= 3, "no commit has prepared");
        assert_eq!(value(here, "sum(collection('c')/o/@n)").await, "6");
    });
}

#[test]
fn a_bulk_update_validates_what_it_reads_in_other_containers() {
    const COPY: &str =
        "for $o in collection('c')/o[@id = 'o1'] return replace value of node $o/@n with doc('k/1')/o/@n";
    with_orders(3, async |cluster, here| {
        cluster.world.network.set_weather(Weather { delay_ms: (2, 2), ..Weather::default() });
        let mut outdated = [0, 0];
        for round in 1..=60_u64 {
            let has_snapshot_isolation = round % 2 == 0;
            let query = request(COPY, ReadConsistency::Strong);
            let update = BulkRequest { query, has_snapshot_isolation, ..BulkRequest::default() };
            let token = here.prepare_bulk_update(update.clone(), LIMIT).await.unwrap().token;
            let limits = BulkLimits { batch_documents: 0, batch: LIMIT, selection: LIMIT };
            let run = async {
                let mut progress = here.run_bulk_update(update, token, limits).await.unwrap();
                while progress.recv().await.transpose().unwrap().is_some() {}
            };
            let change = async {
                sleep(Duration::from_millis(round)).await;
                store(here, "k", "1", &format!("<o id='o1' n='{round}'/>")).await;
            };
            futures::join!(run, change);
            let is_outdated = "let $copy := doc('c/1'), $source := doc('k/1') return $copy/o/@n != $source/o/@n \
                               and dbxml:metadata($copy, 'dbxml:version') > dbxml:metadata($source, 'dbxml:version')";
            outdated[usize::from(has_snapshot_isolation)] += u32::from(value(here, is_outdated).await == "true");
        }
        assert!(outdated[0] == 0 && outdated[1] > 0, "{outdated:?}");
    });
}
