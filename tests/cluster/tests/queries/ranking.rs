//! A ranking over the shards equals one over the same documents in one place, with and without an index.

use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::TransactionOptions;
use phoenixmldb_client::query::QueryResult;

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

pub(super) async fn scores_depend_only_on_the_documents_that_a_query_sees(servers: &Servers) {
    let client = &servers.client;
    let mut articles: Vec<String> = (10..50).map(|number| article(number, number % 4)).collect();
    let before = texts(client.query(&top_five(&format!("<r>{}</r>/a", articles.concat()))).await.unwrap());
    let stored = articles.clone();
    articles[2] = article(12, 9);
    articles.remove(0);
    let after = texts(client.query(&top_five(&format!("<r>{}</r>/a", articles.concat()))).await.unwrap());
    assert_eq!(before.len(), 5);
    assert_ne!(before, after);

    for (container, indexes) in [("plain", &[][..]), ("indexed", &["b as text"])] {
        create(client, container, "", indexes).await;
        load(
            client,
            container,
            (10..).zip(&stored).map(|(number, text)| document(format!("{number}.xml"), text.as_str())),
        )
        .await;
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
