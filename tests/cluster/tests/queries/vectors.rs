//! Vector searches and suggestions see a transaction's snapshot and writes, and survive a rename and a restore.

use crate::shared::{Servers, create, document, load, texts};
use phoenixmldb_client::TransactionOptions;
use phoenixmldb_cluster_tests::{cli, ok, until};

const SHAPES: [(&str, &str); 2] = [("*/*:v", "*/*:t"), ("map/v", "map/t")];

/// Later passages are farther from (1, 0).
fn passage(is_json: bool, number: usize, word: &str) -> String {
    match is_json {
        true => format!(r#"{{"t": "{word}", "v": [100, {number}], "x": null}}"#),
        false => format!("<p xmlns='urn:p'><t>{word}</t><v>100 {number}</v></p>"),
    }
}

/// The names of the two nearest passages, and the most frequent word.
fn search(container: &str, (vector, text): (&str, &str)) -> String {
    format!(
        "subsequence(for $d in collection('{container}') order by dbxml:similarity($d/{vector}, [1, 0]) descending
           return dbxml:metadata($d, 'dbxml:name'), 1, 2),
         ft:words(collection('{container}')/{text}, 'he', 1) ! (?word || ' ' || ?documents)"
    )
}

pub(super) async fn searches_by_meaning_follow_snapshots_renames_and_restores(servers: &Servers) {
    let client = &servers.client;
    let run = |args: &[&str]| tokio::task::block_in_place(|| drop(ok(&cli(&servers.endpoints(), args))));
    for (shape, is_json) in SHAPES.into_iter().zip([false, true]) {
        let [name, renamed, restored] = ["passages", "renamed", "restored"].map(|name| format!("{name}-{is_json}"));
        create(client, &name, "", &["v as vector(2)", "t as text"]).await;
        let word = |number: usize| if number < 21 { "heron" } else { "herb" };
        let stored = (0..41).map(|number| document(format!("it's {number}"), passage(is_json, number, word(number))));
        load(client, &name, stored).await;
        let (before, after) = (["it's 0", "it's 1", "heron 21"], ["it's 40", "it's 1", "herb 20"]);

        let reader = client.begin(TransactionOptions::default()).await.unwrap();
        let writer = client.begin(TransactionOptions::default()).await.unwrap();
        let query = search(&name, shape);
        let found = async |transaction: &phoenixmldb_client::Transaction| {
            Vec::from_iter(transaction.execute(&query).await.unwrap().items.into_iter().map(|item| item.text))
        };
        assert_eq!(found(&reader).await, before);
        writer.delete(&name, "it's 0", false).await.unwrap();
        writer.put(&name, "it's 40", passage(is_json, 0, "herb")).await.unwrap();
        assert_eq!(found(&writer).await, after, "its own writes");
        writer.commit().await.unwrap();
        assert_eq!(found(&reader).await, before, "an earlier snapshot");
        reader.rollback().await.unwrap();

        let file = servers.folder().join(format!("{name}.tar")).display().to_string();
        run(&["backup", "--to", &file, "--container", &name]);
        run(&["restore", "--from", &file, "--container", &name, "--as", &restored]);
        run(&["container", "rename", &name, &renamed]);
        for container in [renamed, restored] {
            let query = search(&container, shape);
            until("the indexes answer", || async {
                let shards = client.query(&query).await.unwrap().summary.shards;
                shards.iter().map(|shard| shard.documents).sum::<u64>() < 20
            })
            .await;
            assert_eq!(texts(client, &query).await, after, "{container}");
        }
    }
}
