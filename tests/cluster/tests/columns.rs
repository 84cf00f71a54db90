//! A container gets columns without being asked, and the queries of an application then read only what they return.

use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::SplitShardRequest;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{cli, healthy, ok, single_with, turn, until};

const ORDERS: usize = 5_000;

/// Each with the most documents that the shards may read for it.
const QUERIES: [(&str, u64); 12] = [
    ("ALL/o[lower-case(@id) = 'k7']/t/string()", 1),
    ("avg(ALL/o[t >= 100]/t), count(ALL//*)", 0),
    ("sum(for $d in ALL return $d/*:o/*:t)", 0),
    (
        "for $o in ALL/o group by $s := $o/s return ($s, count($o), avg($o/t), max($o/@id/string()), count(distinct-values($o/@tags)))",
        0,
    ),
    ("distinct-values(ALL/o/tokenize(@tags))", 0),
    ("for $v in ALL//s/normalize-space() group by $k := $v return ($k, count($v))", 0),
    ("for $v in (data(ALL/o/@tags) ! tokenize(.))[. != 't3'] group by $k := $v return ($k, count($v))", 0),
    ("count(ALL//(s | t))", 0),
    (
        "let $hits := for $o in ALL/o[s = 's3'] order by number($o/t) descending return $o
         return (count($hits), subsequence($hits, 21, 3) ! string(@id))",
        0,
    ),
    ("for $tag in (0 to 19) ! (' t' || .) return count(ALL/o[contains-token(@tags, $tag)])", 0),
    ("for $s in distinct-values(ALL/o/s) let $hits := ALL/o[s = $s] return (count($hits), sum($hits/t))", 0),
    ("head((ALL/none, ALL/o, ALL/o/t))/name(), subsequence((1, ALL/o/t, 2), 2, 2) ! string()", 30),
];

/// The items of a query, how many documents it has read, and how many shards have used columns.
async fn run(client: &Client, query: &str) -> (Vec<String>, u64, u32) {
    let result = client.query(&query.replace("ALL", "collection('orders')")).await.unwrap();
    let read = result.summary.shards.iter().map(|shard| shard.documents).sum();
    let by_columns = result.summary.shards.iter().filter(|shard| shard.found_by == "columns").count();
    (result.items.into_iter().map(|item| item.text).collect(), read, by_columns as u32)
}

async fn until_columns_are_current(client: &Client, shards: u32) {
    let expected = (vec![ORDERS.to_string()], 0, shards);
    until("all shards have current columns", || async { run(client, "count(ALL/o/t)").await == expected }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn columns_answer_in_any_spelling_across_a_restart_and_a_split() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single_with(folder.path(), &["--shards", "1"]).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let order = |n: usize| NewDocument {
        name: format!("{n}.xml"),
        content: format!("<o id='K{n}' tags='t{} u'><s>s{}</s><t>{}</t></o>", n % 20, n % 11, n * 7 % 500).into(),
        metadata: None,
        label: None,
    };
    for first in (0..ORDERS).step_by(500) {
        let answers = client.put_documents("orders", (first..first + 500).map(order).collect()).await.unwrap();
        assert!(answers.iter().all(Result::is_ok));
    }
    until_columns_are_current(&client, 1).await;
    client.put_document("orders", "1.xml", "<o id='new' tags='t1'><s>s3</s><t>999</t></o>").await.unwrap();
    node.kill().unwrap();
    node.start().unwrap();
    healthy(&client).await;
    until_columns_are_current(&client, 1).await;
    let rebuild = |container| {
        tokio::task::block_in_place(|| cli(&[node.client.clone()], &["index", "rebuild", container, "--columns"]))
    };
    assert_eq!(ok(&rebuild("orders")), "the columns of orders are being rebuilt in the background\n");
    assert!(!rebuild("none").status.success());
    until_columns_are_current(&client, 1).await;
    client.split_shard(SplitShardRequest { total: Some(2), ..SplitShardRequest::default() }).await.unwrap();
    until_columns_are_current(&client, 2).await;

    for (query, read_max) in QUERIES {
        let (items, read, _) = run(&client, query).await;
        assert!(read <= read_max, "{query} has read {read} documents");
        // The planner does not see through `reverse`.
        let plain =
            format!("let $all := reverse(reverse(collection('orders'))) return ({})", query.replace("ALL", "$all"));
        assert_eq!(items, run(&client, &plain).await.0, "{query}");
    }
    let query = "count(collection('orders')/o/s[following-sibling::t])";
    let plan = client.explain(query, Vec::new(), Default::default()).await.unwrap();
    assert!(
        plan.contains("reads documents because columns cannot evaluate a step to preceding or following nodes"),
        "{plan}"
    );
}
