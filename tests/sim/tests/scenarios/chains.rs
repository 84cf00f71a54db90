//! Writers of a hot document follow each other in the log of its shard, at that shard's leader.

use super::{LIMIT, coordinator, eventually, put, text};
use axum::extract::Request;
use axum::response::Response;
use futures::future::join_all;
use phoenixmldb_proto::v1::{BeginTransactionRequest, WriteId};
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_sim::api::{Api, put_request, write_id};
use phoenixmldb_sim::history::History;
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_sim::{ClusterConfig, in_simulated_time};
use phoenixmldb_types::{Code, GroupId, ShardId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INCREMENT: &str = "let $n := doc('sim/n')/n return replace value of node $n with $n + 1";
const ROUND_TRIP: Duration = Duration::from_millis(40);

/// Runs a test on three nodes with a counter at 0. It gets the place of the node that leads the counter's shard.
fn with_counter(shards: u32, test: impl AsyncFnOnce(&Arc<World>, usize)) {
    in_simulated_time(1, async {
        let cluster = ClusterConfig { shards, history_ms: 60_000, ..ClusterConfig::default() };
        let world = World::start(1, cluster, Arc::new(History::new(false))).await;
        let here = coordinator(&world, 1);
        eventually(|| async { here.put_document(put(CONTAINER, "n", "<n>0</n>", true), LIMIT).await.ok() }).await;
        // Until the preferred replicas lead.
        sleep(Duration::from_secs(10)).await;
        test(&world, leader_at(&world, GroupId::shard(super::shard_of(&here, "n")))).await;
    });
}

fn leader_at(world: &World, group: GroupId) -> usize {
    world.leader_of(group).unwrap().leader().unwrap().raft_id as usize - 1
}

fn delay(world: &World) {
    let one_way_ms = ROUND_TRIP.as_millis() as u64 / 2;
    world.network.set_weather(Weather { delay_ms: (one_way_ms, one_way_ms), ..Weather::default() });
}

fn entries(world: &World) -> u64 {
    (0..world.config.shards).map(|shard| world.leader_of(GroupId::shard(ShardId(shard))).unwrap().applied()).sum()
}

/// Runs an update for each of 16 clients at once, and returns the results.
async fn by_sixteen(api: &Api, query: &str, group: u128) -> Vec<String> {
    let update = async |client| {
        let (status, body) = api.within(4 * LIMIT).update(query, 100 * group + client, 1).await.unwrap();
        assert_eq!(status, 200, "{body}");
        body
    };
    join_all((1..=16).map(update)).await
}

async fn without_write_id(world: &World, at: usize, uri: &str, query: &str) -> Response {
    let request = Request::builder().method("POST").uri(uri).header("Content-Type", "application/xquery");
    world.http(at, request.body(query.to_owned().into()).unwrap()).await.unwrap()
}

async fn value(world: &World, name: &str) -> String {
    text(&coordinator(world, 1), CONTAINER, name).await.unwrap().unwrap()
}

#[test]
fn the_oracle_follows_the_leader_of_most_writes_or_of_the_only_shard() {
    for shards in [1, 3] {
        with_counter(shards, async |world, leader| {
            let is_at_leader = || leader_at(world, GroupId::ORACLE) == leader;
            if is_at_leader() {
                world.leader_of(GroupId::ORACLE).unwrap().transfer_leader((leader as u64 + 1) % 3 + 1).await.unwrap();
            }
            sleep(Duration::from_secs(10)).await;
            assert_eq!(is_at_leader(), shards == 1, "while the shards are idle");
            let (here, begun) = (coordinator(world, leader + 1), Instant::now());
            while world.leader_of(GroupId::ORACLE).is_none() || !is_at_leader() {
                assert!(begun.elapsed() < Duration::from_secs(6));
                here.put_document(put(CONTAINER, "n", "<n/>", true), LIMIT).await.unwrap();
                sleep(Duration::from_millis(10)).await;
            }
        });
    }
}

#[test]
fn sixteen_increments_take_sixteen_entries_and_three_round_trips() {
    with_counter(1, async |world, leader| {
        let api = Api::new(world, leader);
        by_sixteen(&api, INCREMENT, 1).await;
        delay(world);
        let (before, begun) = (entries(world), Instant::now());
        by_sixteen(&api, INCREMENT, 2).await;
        assert!(begun.elapsed() <= 3 * ROUND_TRIP, "{:?}", begun.elapsed());
        assert!((16..=17).contains(&(entries(world) - before)), "{} entries", entries(world) - before);
        assert_eq!(value(world, "n").await, "<n>32</n>");
    });
}

#[test]
fn another_node_adds_one_round_trip() {
    with_counter(1, async |world, leader| {
        let api = Api::new(world, (leader + 1) % 3);
        by_sixteen(&api, INCREMENT, 1).await;
        delay(world);
        let (before, begun) = (entries(world), Instant::now());
        assert_eq!(api.update(INCREMENT, 1, 2).await.unwrap().0, 200);
        assert!(begun.elapsed() < 3 * ROUND_TRIP, "{:?}", begun.elapsed());
        assert!((1..=2).contains(&(entries(world) - before)));
    });
}

#[test]
fn a_chain_does_not_wait_for_a_distant_oracle() {
    with_counter(3, async |world, leader| {
        let api = Api::new(world, leader);
        by_sixteen(&api, INCREMENT, 1).await;
        if leader_at(world, GroupId::ORACLE) == leader {
            world.leader_of(GroupId::ORACLE).unwrap().transfer_leader((leader as u64 + 1) % 3 + 1).await.unwrap();
        }
        by_sixteen(&api, INCREMENT, 2).await;
        delay(world);
        let begun = Instant::now();
        by_sixteen(&api, INCREMENT, 3).await;
        // Two for timestamps, three for write IDs that name no home, and one for the entry.
        assert!(begun.elapsed() <= 9 * ROUND_TRIP, "{:?}", begun.elapsed());
        assert_eq!(value(world, "n").await, "<n>48</n>");
    });
}

#[test]
fn a_write_id_that_names_its_home_takes_one_entry_and_commits_once() {
    with_counter(3, async |world, leader| {
        let put_once = async |at, sequence, home| {
            let write_id = Some(WriteId { home, ..write_id(7, sequence) });
            let api = Api::new(world, at);
            let begun = api.begin(BeginTransactionRequest { write_id, ..Default::default() }).await.unwrap();
            let Some(info) = begun.transaction else { return begun.earlier_commit.unwrap() };
            api.put_in(&info.transaction_id, "keyed", "a", &format!("<d key='k'>{sequence}</d>")).await.unwrap();
            api.commit(&info.transaction_id).await.unwrap()
        };
        let home = put_once(leader, 1, None).await.home;
        assert!(home.is_some());
        sleep(Duration::from_secs(5)).await;
        let before = entries(world);
        for sequence in 2..12 {
            let first = put_once(leader, sequence, home).await;
            let again = put_once((leader + 1) % 3, sequence, home).await;
            assert_eq!((again.replayed, again.commit_timestamp), (true, first.commit_timestamp));
        }
        assert!(entries(world) - before <= 11, "{} entries", entries(world) - before);
    });
}

#[test]
fn updates_see_the_metadata_and_the_versions_of_their_predecessors() {
    with_counter(1, async |world, leader| {
        let api = Api::new(world, leader);
        delay(world);
        let metadata = "let $seen := (dbxml:metadata(doc('sim/n'))?seen, 0)[1]";
        let count = format!("{metadata} return dbxml:set-metadata('sim/n', map {{ 'seen': string($seen + 1) }})");
        let versioned = format!("({INCREMENT}), exactly-one(dbxml:metadata(doc('sim/n'), 'dbxml:version'))");
        let (_, _, versions) =
            tokio::join!(by_sixteen(&api, &count, 1), by_sixteen(&api, INCREMENT, 2), by_sixteen(&api, &versioned, 3));
        assert_eq!(versions.iter().collect::<std::collections::BTreeSet<_>>().len(), 16, "{versions:?}");
        let found = api.get(CONTAINER, "n", None).await.unwrap().unwrap();
        assert_eq!((found.text.as_str(), found.metadata["seen"].as_str()), ("<n>32</n>", "16"));
    });
}

#[test]
fn a_put_and_a_reader_are_served_beside_an_endless_chain() {
    with_counter(1, async |world, leader| {
        let api = Api::new(world, leader).within(LIMIT);
        delay(world);
        let chain = join_all((1..=8).map(async |client| {
            for sequence in 1.. {
                assert_eq!(api.update(INCREMENT, client, sequence).await.unwrap().0, 200);
            }
        }));
        let others = async {
            sleep(5 * ROUND_TRIP).await;
            let begun = Instant::now();
            coordinator(world, leader + 1).put_document(put(CONTAINER, "n", "<n>1000</n>", true), LIMIT).await.unwrap();
            let found = api.query("xs:integer(collection('sim')/n)").await.unwrap();
            assert!(found[0].text.parse::<u64>().unwrap() >= 1_000);
            assert!(begun.elapsed() <= 12 * ROUND_TRIP, "{:?}", begun.elapsed());
        };
        tokio::select! { _ = chain => {}, () = others => {} }
    });
}

#[test]
fn a_replay_needs_an_announced_retry_and_no_read_version() {
    with_counter(1, async |world, leader| {
        let api = Api::new(world, leader);
        for (will_retry, gets) in [(false, false), (true, true)] {
            let begun = api.begin(BeginTransactionRequest { will_retry, ..Default::default() }).await.unwrap();
            let txn = begun.transaction.unwrap().transaction_id;
            if gets {
                api.get_in(&txn, CONTAINER, "n").await.unwrap();
            }
            api.query_in(&txn, INCREMENT).await.unwrap();
            coordinator(world, 1).put_document(put(CONTAINER, "n", "<n>0</n>", true), LIMIT).await.unwrap();
            assert_eq!(api.commit(&txn).await.unwrap_err().code, Code::TxnConflict);
        }
    });
}

#[test]
fn documents_are_created_under_a_shard_key_without_holding_the_hot_one() {
    with_counter(3, async |world, _| {
        let here = coordinator(world, 1);
        let hot = here.put_document(put("keyed", "hot", "<d key='k'>0</d>", true), LIMIT).await.unwrap();
        let api = Api::new(world, leader_at(world, GroupId::shard(hot.shard))).within(LIMIT);
        delay(world);
        let begun = Instant::now();
        let order = async |client| {
            let query = format!(
                "let $d := doc('keyed/hot')/d \
                 return (replace value of node $d with $d + 1, put(<d key='k'>{{string($d)}}</d>, 'keyed/order{client}'))"
            );
            assert_eq!(api.update(&query, client, 1).await.unwrap().0, 200);
        };
        join_all((1..=16).map(order)).await;
        // Holding the document for a prepare would take at least two for each.
        assert!(begun.elapsed() <= 16 * ROUND_TRIP, "{:?}", begun.elapsed());
        let numbers = "string-join(sort((1 to 16) ! xs:integer(doc('keyed/order' || .))), ' ')";
        assert_eq!(api.query(numbers).await.unwrap()[0].text, "0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15");
    });
}

#[test]
fn a_forwarded_update_is_applied_once_whenever_its_leader_falls_silent() {
    // The request, the entry, its acknowledgments or the answer are under way.
    for quarters in [1, 3, 5, 7] {
        with_counter(1, async |world, leader| {
            let at = (leader + 1) % 3;
            assert_eq!(without_write_id(world, at, "/v1/update", INCREMENT).await.status(), 200);
            delay(world);
            let silence = async {
                sleep(ROUND_TRIP * quarters / 4).await;
                world.network.isolate(&[leader as u64 + 1]);
            };
            let (response, ()) = tokio::join!(without_write_id(world, at, "/v1/update", INCREMENT), silence);
            let counter = text(&coordinator(world, at + 1), CONTAINER, "n").await.unwrap();
            assert_eq!((response.status().as_u16(), counter.as_deref()), (200, Some("<n>2</n>")), "{quarters}");
        });
    }
}

#[test]
fn the_write_id_of_a_forwarding_node_makes_no_update_skip_a_long_result() {
    with_counter(1, async |world, leader| {
        let query = format!("({INCREMENT}), string-join((1 to 7000) ! '0123456789')");
        for (at, expected) in [(leader, "<n>1</n>"), ((leader + 1) % 3, "<n>2</n>")] {
            let response = without_write_id(world, at, "/v1/update?replayable=true", &query).await;
            let is_omitted = response.headers().contains_key("Phoenixml-Result-Omitted");
            let counter = value(world, "n").await;
            assert_eq!((response.status().as_u16(), is_omitted, counter.as_str()), (200, false, expected));
        }
    });
}

#[test]
fn a_replay_brings_back_no_document_that_was_moved_or_deleted() {
    with_counter(3, async |world, _| {
        let here = coordinator(world, 1);
        let content = |key: u32, value: u32| format!(r#"<d key="k{key}">{value}</d>"#);
        let store = async |key: u32, value: u32| {
            here.put_document(put("keyed", "hot", &content(key, value), true), LIMIT).await.unwrap().shard
        };
        let home = store(0, 0).await;
        let mut other_key = 1;
        while store(other_key, 0).await == home {
            other_key += 1;
        }
        let api = Api::new(world, leader_at(world, GroupId::shard(home))).within(LIMIT);
        for (new_key, failure, expected) in [
            (Some(0), None, Some(content(0, 11))),
            (Some(other_key), Some(Code::TxnConflict), Some(content(other_key, 10))),
            (None, Some(Code::TxnConflict), None),
        ] {
            store(0, 0).await;
            let begun = api.begin(BeginTransactionRequest { will_retry: true, ..Default::default() }).await.unwrap();
            let txn = begun.transaction.unwrap().transaction_id;
            let increment = "let $d := doc('keyed/hot')/d return replace value of node $d with $d + 1";
            api.query_in(&txn, increment).await.unwrap();
            if let Some(key) = new_key {
                store(key, 10).await;
            } else {
                api.delete("keyed", "hot", None).await.unwrap();
            }
            assert_eq!(api.commit(&txn).await.err().map(|error| error.code), failure, "{new_key:?}");
            // Unlike a read by name, a scan would also find a copy without a directory entry.
            let found = api.query("collection('keyed')/d").await.unwrap();
            assert_eq!(Vec::from_iter(found.into_iter().map(|item| item.text)), Vec::from_iter(expected));
        }
    });
}

/// Each version shares most blocks with its predecessor, which a replay reads later than its own start.
#[test]
fn contended_updates_of_a_long_article_keep_all_changes_and_its_history() {
    with_counter(1, async |world, leader| {
        let article = |is_changed: bool| {
            let paragraph = |number: u32| match is_changed && number.is_multiple_of(125) {
                true => "<p>changed</p>".to_owned(),
                false => format!("<p>{number:0150}</p>"),
            };
            format!(r#"<a xmlns="urn:a">{}</a>"#, String::from_iter((1..=1_000).map(paragraph)))
        };
        let api = Api::new(world, leader).within(4 * LIMIT);
        let first = api.put(put_request(CONTAINER, "article", &article(false))).await.unwrap().version;
        delay(world);
        let change = async |client: u128| {
            let paragraph = format!("doc('sim/article')/*/Q{{urn:a}}p[{}]", 125 * client);
            let query = format!("replace value of node {paragraph} with 'changed'");
            let (status, body) = api.update(&query, client, 1).await.unwrap();
            assert_eq!(status, 200, "{body}");
        };
        join_all((1..=8).map(change)).await;
        for (at, is_changed) in [(None, true), (Some(first), false)] {
            assert_eq!(api.get(CONTAINER, "article", at).await.unwrap().unwrap().text, article(is_changed));
        }
    });
}
