//! What queries return while shards are lost, idle or failing over.

use crate::data_loss::two_of_a_shard;
use crate::operated::{DOCUMENTS, nodes, operate};
use crate::{LIMIT, eventually, put, shard_of};
use phoenixmldb_coordinator::{CoordinatorError, ReadConsistency};
use phoenixmldb_proto::admin::{ClusterSnapshot, TransferLeadershipRequest};
use phoenixmldb_query::{QueryCoordinator, QueryRequest, ResultPart, Summary};
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::monitor::column_updates;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::{IndexChange, IndexDefinition, ShardId};
use std::time::Duration;
use tokio::time::sleep;

const COUNT: &str = "count(collection('sim')/o)";

pub(crate) fn request(text: &str, consistency: ReadConsistency) -> QueryRequest {
    QueryRequest { text: text.to_owned(), consistency, ..QueryRequest::default() }
}

/// The items of a query, joined to one text, and its summary.
pub(crate) async fn query(
    through: &QueryCoordinator,
    request: QueryRequest,
) -> Result<(String, Summary), CoordinatorError> {
    let (mut parts, mut found) = (through.query(request, LIMIT).await?, String::new());
    loop {
        match parts.recv().await.unwrap()? {
            ResultPart::Items(items) => found.push_str(&items.text),
            ResultPart::Summary(summary) => return Ok((found, summary)),
        }
    }
}

/// The shards that have replicas on both nodes, each with the node of its third replica.
fn shared_by(seen: &ClusterSnapshot, pair: &[String; 2]) -> Vec<(ShardId, String)> {
    let shared = seen.shards.iter().filter_map(|shard| {
        let others: Vec<_> = shard.replicas.iter().filter(|replica| !pair.contains(&replica.node)).collect();
        (others.len() == 1).then(|| (ShardId(shard.id), others[0].node.clone()))
    });
    shared.collect()
}

fn document_on(through: &QueryCoordinator, is_wanted: impl Fn(ShardId) -> bool) -> String {
    (0..DOCUMENTS).map(|number| format!("{number}.xml")).find(|name| is_wanted(shard_of(through, name))).unwrap()
}

#[test]
fn queries_over_lost_shards_fail_or_are_stale_or_marked_partial() {
    // The other shards have to keep the versions at which the lost ones stand still.
    operate(ClusterConfig { history_ms: 600_000, ..nodes(6) }, async |cluster| {
        let seen = cluster.view().await;
        let dead = two_of_a_shard(&seen);
        let (lost, last): (Vec<ShardId>, Vec<String>) = shared_by(&seen, &dead).into_iter().unzip();
        // The last replica of one shard leads it, and accepts a write that is never decided. No reader may wait for it.
        let transfer = TransferLeadershipRequest { to: last[0].clone(), shards: vec![lost[0].0], ..Default::default() };
        cluster.world.operator.transfer(transfer).await.unwrap();
        cluster.until("it leads", |seen| seen.shards[lost[0].0 as usize].leader == last[0]).await;
        sleep(Duration::from_secs(5)).await;
        cluster.kill(&dead[0]).await;
        cluster.kill(&dead[1]).await;
        let (leader, name) = (cluster.through(&last[0]), document_on(&cluster.through(&last[0]), |at| at == lost[0]));
        leader.put_document(put(CONTAINER, &name, "<never/>", true), LIMIT).await.unwrap_err();
        let seen = cluster.until_down(&dead[1]).await;
        let here = cluster.through(&seen.nodes.iter().find(|node| !dead.contains(&node.name)).unwrap().name);
        let refused = query(&here, request(COUNT, ReadConsistency::Strong)).await.unwrap_err();
        let (CoordinatorError::NoQuorum { shard, .. } | CoordinatorError::ShardUnavailable { shard, .. }) = &refused
        else {
            panic!("{refused}")
        };
        assert!(lost.contains(shard), "{refused}");
        let partial = QueryRequest { allow_partial: true, ..request(COUNT, ReadConsistency::Strong) };
        let (found, summary) = query(&here, partial).await.unwrap();
        assert_eq!((&summary.missing, summary.served.stale), (&lost, false));
        assert!(found.parse::<u32>().unwrap() < DOCUMENTS, "{found}");
        let (found, summary) = query(&here, request(COUNT, ReadConsistency::Stale)).await.unwrap();
        assert_eq!((found, summary.served.stale, summary.missing.len()), (DOCUMENTS.to_string(), true, 0));
    });
}

#[test]
fn a_query_of_one_shard_is_not_affected_by_the_loss_of_others() {
    operate(nodes(6), async |cluster| {
        let seen = cluster.view().await;
        let dead = two_of_a_shard(&seen);
        let (lost, last): (Vec<ShardId>, Vec<String>) = shared_by(&seen, &dead).into_iter().unzip();
        cluster.kill(&dead[0]).await;
        cluster.kill(&dead[1]).await;
        cluster.until_down(&dead[1]).await;
        let here = cluster.through(&last[0]);
        let name = document_on(&here, |shard| !lost.contains(&shard));
        let one = request(&format!("doc('sim/{name}')/o/string()"), ReadConsistency::Strong);
        let (found, summary) = query(&here, one).await.unwrap();
        assert_eq!((summary.shards_queried, summary.restricted_by), (1, "document"));
        assert!(found.contains('1'), "{found}");
    });
}

#[test]
fn stale_queries_on_one_node_do_not_fall_behind_idle_shards() {
    operate(ClusterConfig { copies: 1, ..nodes(1) }, async |cluster| {
        let here = cluster.through("node1");
        sleep(Duration::from_secs(10)).await;
        here.put_document(put(CONTAINER, "new.xml", "<new/>", true), LIMIT).await.unwrap();
        let (found, _) = query(&here, request("count(collection('sim')/new)", ReadConsistency::Stale)).await.unwrap();
        assert_eq!(found, "1");
    });
}

#[test]
fn a_text_index_answers_alone_after_writes_and_a_failover() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        here.create_container("c", &Default::default(), false, None, LIMIT).await.unwrap();
        let write = async |numbers: std::ops::Range<usize>, repeats: usize| {
            for number in numbers {
                let article = format!("<a><b>{}{}</b></a>", "red ".repeat(repeats), "pen ".repeat(number % 7));
                here.put_document(put("c", &format!("{number}.xml"), &article, true), LIMIT).await.unwrap();
            }
        };
        write(0..40, 2).await;
        // This must be the current version of the tokenizer, because simulated nodes do not upgrade indexes.
        let definition = IndexDefinition::parse("b as text").unwrap();
        let create = IndexChange::Create { definition, if_not_exists: false, words_version: 4 };
        here.change_indexes("c", &create, None, LIMIT).await.unwrap();
        until_the_index_answers_alone(&here, "40").await;
        write(30..50, 1).await;
        here.delete_document("c", "0.xml", None, false, None, LIMIT).await.unwrap();
        cluster.stop("node2").await;
        until_the_index_answers_alone(&here, "29").await;
        write(45..60, 3).await;
        until_the_index_answers_alone(&here, "44").await;
    });
}

/// Repeats a search until it reads no document. Every attempt has to return the expected count.
async fn until_the_index_answers_alone(through: &QueryCoordinator, expected: &str) {
    eventually(|| async {
        let search = request("count(collection('c')/a[b contains text 'red red'])", ReadConsistency::Strong);
        let (found, summary) = query(through, search).await.unwrap();
        assert_eq!(found, expected);
        summary.shards.iter().all(|(_, shard)| shard.found_by == "the index b" && shard.documents == 0).then_some(())
    })
    .await;
}

#[test]
fn a_vector_index_stays_exact_after_writes_and_a_failover() {
    const NEAREST: &str = "string-join(subsequence(for $p in collection('c')/p \
                           order by dbxml:similarity($p/v, [1, 0]) descending return $p/@n, 1, 3), ' ')";
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        here.create_container("c", &Default::default(), false, None, LIMIT).await.unwrap();
        // Each write is nearer to the searched vector than all before it.
        let mut distance = 100;
        let mut write = async |numbers: std::ops::Range<usize>| {
            for number in numbers {
                distance -= 1;
                let passage = format!("<p n='{number}'><v>20 {distance}</v></p>");
                here.put_document(put("c", &format!("{number}.xml"), &passage, true), LIMIT).await.unwrap();
            }
        };
        let until_few_are_read = async |expected: &str| {
            eventually(|| async {
                let (found, summary) = query(&here, request(NEAREST, ReadConsistency::Strong)).await.unwrap();
                assert_eq!(found, expected);
                let is_indexed = summary.shards.iter().all(|(_, shard)| shard.found_by == "the index v");
                (is_indexed && summary.shards.iter().map(|(_, shard)| shard.documents).sum::<u64>() < 30).then_some(())
            })
            .await;
        };
        write(0..60).await;
        let definition = IndexDefinition::parse("v as vector(2)").unwrap();
        let create = IndexChange::Create { definition, if_not_exists: false, words_version: 4 };
        here.change_indexes("c", &create, None, LIMIT).await.unwrap();
        until_few_are_read("59 58 57").await;
        write(10..20).await;
        here.delete_document("c", "18.xml", None, false, None, LIMIT).await.unwrap();
        cluster.stop("node2").await;
        until_few_are_read("19 17 16").await;
        write(55..65).await;
        until_few_are_read("64 63 62").await;
    });
}

#[test]
fn a_rebuild_replaces_the_columns_of_every_shard() {
    operate(ClusterConfig { column_documents_min: 1, ..nodes(3) }, async |cluster| {
        sleep(Duration::from_secs(10)).await;
        let before = column_updates(&cluster.world);
        cluster.through("node1").rebuild_columns(CONTAINER, LIMIT).await.unwrap();
        sleep(Duration::from_secs(10)).await;
        // One update discards the segments, and one stores the new one.
        assert_eq!(column_updates(&cluster.world) - before, 2 * u64::from(cluster.world.config.shards));
    });
}
