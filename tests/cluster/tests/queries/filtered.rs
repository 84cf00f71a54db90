//! A query that runs on the node that was asked fetches only the documents that it needs, also when it updates, and in a transaction.

use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::query::QueryResult;
use phoenixmldb_client::v1::{Isolation, QueryOptions, TypedValue, Variable};
use phoenixmldb_client::{Code, TransactionOptions};

/// The items in one text, and the number of documents that the shards have looked at.
fn told(result: QueryResult) -> (String, u64) {
    let items: Vec<_> = result.items.into_iter().map(|item| item.text).collect();
    (items.join(" "), result.summary.shards.iter().map(|shard| shard.documents).sum())
}

fn order(number: u32, customer: u32) -> String {
    format!("<o n='{number}'><customer>C{customer}</customer></o>")
}

pub(super) async fn the_shards_send_only_the_documents_that_a_query_needs(servers: &Servers) {
    let client = &servers.client;
    for (container, shard_key_path) in [("plain", ""), ("keyed", "/o/@n")] {
        create(client, container, shard_key_path, &["customer"]).await;
        let by_anna = |number: u32| NewDocument {
            metadata: Some([("by".to_owned(), "anna".to_owned())].into()),
            ..document(format!("{number}.xml"), order(number, number % 20))
        };
        load(client, container, (10..50).map(by_anna)).await;
        let query = |text: &str| text.replace("ALL", &format!("collection('{container}')"));

        let changed =
            client.execute(&query("for $o in ALL/o where $o/customer = 'C7' return insert node <paid/> into $o")).await;
        let changed = changed.unwrap();
        assert_eq!((changed.summary.documents_changed, told(changed).1), (2, 2));
        assert_eq!(told(client.query(&query("ALL/o[paid]/@n/string()")).await.unwrap()).0, "27 47");

        let values = ["C1", "C2"].map(|text| TypedValue { r#type: "xs:string".to_owned(), value: text.to_owned() });
        let wanted = vec![Variable { name: "wanted".to_owned(), values: values.to_vec() }];
        let each = query("declare variable $wanted external; for $c in $wanted return sum(ALL/o[customer = $c]/@n)");
        assert_eq!(
            told(client.query_with(&each, wanted, QueryOptions::default()).await.unwrap()),
            ("62 64".to_owned(), 4)
        );

        // The coordinator reads what a transaction has written, and the shards leave that out.
        let txn = client.begin(TransactionOptions::default()).await.unwrap();
        txn.put(container, "11.xml", order(11, 7)).await.unwrap();
        txn.put(container, "27.xml", order(27, 8)).await.unwrap();
        for number in (10..45).filter(|number| ![11, 27].contains(number)) {
            txn.delete(container, &format!("{number}.xml"), false).await.unwrap();
        }
        let found = txn.execute(&query("ALL/o[customer = 'C7'] ! (@n || dbxml:metadata('by'))")).await;
        assert_eq!(told(found.unwrap()), ("11anna 47anna".to_owned(), 2));
        for (text, expected) in
            [("<r>{ALL[3]/o/@n}</r>", "<r n=\"45\"/>"), ("count(ALL), max(ALL//@n)", "7 49"), ("count(uri-ALL)", "7")]
        {
            assert_eq!(told(txn.execute(&query(text)).await.unwrap()).0, expected, "{text}");
        }
        txn.rollback().await.unwrap();
    }

    // What a serializable transaction has not got, it has read all the same.
    for (number, text) in (50..).zip([
        "<r>{collection('plain')/o[customer = 'C99']}</r>",
        "count(uri-collection('plain'))",
        "count(collection('keyed')), count(collection('plain'))",
    ]) {
        let options = TransactionOptions { isolation: Isolation::Serializable, ..TransactionOptions::default() };
        let txn = client.begin(options).await.unwrap();
        txn.execute(text).await.unwrap();
        client.put_document("plain", &format!("{number}.xml"), order(number, 99)).await.unwrap();
        txn.put("keyed", "9.xml", order(9, 9)).await.unwrap();
        assert_eq!(txn.commit().await.unwrap_err().code(), Some(Code::TxnConflict), "{text}");
    }
}
