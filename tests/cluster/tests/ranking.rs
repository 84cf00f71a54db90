//! A ranking over the shards equals one over the same documents in one place, with and without an index.

use phoenixmldb_client::TransactionOptions;
use phoenixmldb_client::query::QueryResult;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, single, turn, until};
use phoenixmldb_local::LocalCluster;

fn texts(result: QueryResult) -> Vec<String> {
    result.items.into_iter().map(|item| item.text).collect()
}

fn article(number: usize, repeats: usize) -> String {
    format!("<a><t>{number}</t><b>{}{}</b></a>", "red ".repeat(repeats), "pen ".repeat(number % 7))
}

fn top_five(articles: &str) -> String {
    format!(
        "subsequence(for $a score $s in {articles}[b contains text 'red'] order by $s descending \
         return $a/t || ' ' || $s, 1, 5)"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scores_depend_only_on_the_documents_that_a_query_sees() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single(folder.path()).await;
    let mut articles: Vec<String> = (10..50).map(|number| article(number, number % 4)).collect();
    let before = texts(client.query(&top_five(&format!("<r>{}</r>/a", articles.concat()))).await.unwrap());
    let stored = articles.clone();
    articles[2] = article(12, 9);
    articles.remove(0);
    let after = texts(client.query(&top_five(&format!("<r>{}</r>/a", articles.concat()))).await.unwrap());
    assert_eq!(before.len(), 5);
    assert_ne!(before, after);

    for (container, indexes) in [("plain", Vec::new()), ("indexed", vec!["b as text".to_owned()])] {
        let options = ContainerOptions { indexes, ..ContainerOptions::default() };
        client.create_container(container, options, false).await.unwrap();
        for (number, text) in (10..).zip(&stored) {
            client.put_document(container, &format!("{number}.xml"), text.clone()).await.unwrap();
        }
        let query = top_five(&format!("collection('{container}')/a"));
        assert_eq!(texts(client.query(&query).await.unwrap()), before, "{container}");

        let reader = client.begin(TransactionOptions::default()).await.unwrap();
        assert_eq!(texts(reader.execute(&query).await.unwrap()), before, "{container}");
        let writer = client.begin(TransactionOptions::default()).await.unwrap();
        writer.put(container, "12.xml", article(12, 9)).await.unwrap();
        writer.delete(container, "10.xml", false).await.unwrap();
        assert_eq!(texts(writer.execute(&query).await.unwrap()), after, "{container}: its own writes");
        writer.commit().await.unwrap();

        assert_eq!(texts(client.query(&query).await.unwrap()), after, "{container}");
        assert_eq!(texts(reader.execute(&query).await.unwrap()), before, "{container}: an earlier snapshot");
        reader.rollback().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_index_answers_alone_after_writes_and_a_failover() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let put = async |numbers: std::ops::Range<usize>, repeats: usize| {
        for number in numbers {
            client.put_document("c", &format!("{number}.xml"), article(number, repeats)).await.unwrap();
        }
    };
    let answers_alone = async |expected: usize| {
        until("a search reads no document", || async {
            let result = client.query("count(collection('c')/a[b contains text 'red red'])").await.unwrap();
            let is_alone =
                result.summary.shards.iter().all(|shard| (&*shard.found_by, shard.documents) == ("the index b", 0));
            assert_eq!(texts(result), [expected.to_string()]);
            is_alone
        })
        .await;
    };
    put(0..40, 2).await;
    client.create_index("c", "b as text", false).await.unwrap();
    answers_alone(40).await;

    put(30..50, 1).await;
    client.delete_document("c", "0.xml", false).await.unwrap();
    cluster.node("node2").unwrap().stop().unwrap();
    answers_alone(29).await;
    put(45..60, 3).await;
    answers_alone(44).await;
}
