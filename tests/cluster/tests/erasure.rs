//! Purged data leaves every file of every replica, and an operation says when.

use crate::shared::{Servers, create, document, load, texts};
use phoenixmldb_cluster_tests::http::{Page, request};
use phoenixmldb_cluster_tests::{cli, healthy, ok, turn, until};
use std::path::{Path, PathBuf};

/// Words that compression leaves legible. The first sorts last, so that the manifest of a table file quotes its index entry.
const DOCUMENT: &str = "zwtgmlqucavltalsfyxaaoyj";
const CONTAINER: &str = "gvrcaatgcqibenehslimakke";
const NAME: &str = "hpqsdnvbwyreoixjtumclkag";
/// The row of a vector index spells this word.
const VECTOR: &str = "qjxbnwoehdkrzuymcvtgplsi";
const KEPT: &str = "fkaflmggflhavoqezwdissyk";

pub(crate) fn files_with(folder: &Path, word: &str) -> Vec<PathBuf> {
    // The first letters may be shared with a neighbor in a dictionary.
    let inside = &word.as_bytes()[2..word.len() - 2];
    let has_word =
        |path: &Path| std::fs::read(path).is_ok_and(|bytes| bytes.windows(inside.len()).any(|it| it == inside));
    let paths = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths
        .flat_map(
            |path| {
                if path.is_dir() { files_with(&path, word) } else { Vec::from_iter(has_word(&path).then_some(path)) }
            },
        )
        .collect()
}

/// An update that returns the text of a document, and is answered from its stored result when it is repeated.
async fn quote(address: &str, container: &str, key: &str) -> Page {
    let query = format!("insert node <seen/> into doc('{container}/a')/p, string(doc('{container}/a'))");
    request(address, "POST /v1/update").header("Idempotency-Key", key).body("application/xquery", query).send().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purged_text_leaves_all_files_even_of_a_node_that_was_down() {
    const KEYS: [&str; 2] = ["5d1f7c0e-93ab-4f6e-8a52-7b0c1d2e3f40", "6e2a8d1f-04bc-4a7f-9b63-8c1d2e3f4a51"];
    let _turn = turn().await;
    let mut servers = Servers::new(3, 1, &[]);
    servers.cluster.nodes.iter_mut().for_each(|node| node.set_variable("PHOENIXMLDB_SCALE_COLUMNS", "1"));
    servers.restart().await;
    let at = servers.endpoints()[..2].to_vec();
    let run = |args: &[&str]| tokio::task::block_in_place(|| cli(&at, args));
    for (container, word) in [("gone", CONTAINER), ("kept", KEPT), ("people", DOCUMENT)] {
        create(&servers.client, container, "", &["p as text", "values: p", "@v as vector(25)"]).await;
        let others = (0..20).map(|number| document(number.to_string(), format!("<p>number {number}</p>")));
        let vector: String =
            VECTOR.bytes().filter(|_| word == DOCUMENT).chain([127]).map(|code| format!("{code} ")).collect();
        load(&servers.client, container, others.chain([document("a", format!("<p v='{vector}'>{word}</p>"))])).await;
    }
    load(&servers.client, "gone", [document(NAME, "<p>number 1</p>")]).await;
    let failed = run(&["index", "create", "gone", "once: p", "--unique"]);
    assert!(String::from_utf8_lossy(&failed.stderr).contains(&format!("{NAME} has the same value as 1")), "{failed:?}");
    assert!(quote(&at[0], "people", KEYS[0]).await.body.contains(DOCUMENT));
    assert!(quote(&at[0], "kept", KEYS[1]).await.body.contains(KEPT));
    until("the columns are built", || async {
        let result = servers.client.query("count(collection('people')/p)").await.unwrap();
        result.summary.shards.iter().all(|shard| shard.found_by == "columns")
    })
    .await;
    until("the vector is indexed", || async { !files_with(servers.folder(), VECTOR).is_empty() }).await;
    // A node that stops cleanly writes its table files.
    servers.cluster.nodes[2].stop().unwrap();
    assert!(!files_with(servers.folder(), DOCUMENT).is_empty() && !files_with(servers.folder(), CONTAINER).is_empty());

    drop(ok(&run(&["rm", "people", "a", "--purge", "--yes"])));
    drop(ok(&run(&["container", "delete", "gone", "--purge", "--yes"])));
    until("the erasure waits for the node", || async { ok(&run(&["ops", "ls"])).contains("node3 is not running") })
        .await;
    servers.cluster.nodes[2].start().unwrap();
    assert_eq!(ok(&run(&["ops", "wait", "erase", "--timeout", "2m"])), "finished: no replica holds purged data\n");

    assert_eq!(files_with(servers.folder(), DOCUMENT), [] as [PathBuf; 0]);
    assert_eq!(files_with(servers.folder(), CONTAINER), [] as [PathBuf; 0]);
    assert_eq!(files_with(servers.folder(), VECTOR), [] as [PathBuf; 0]);
    assert_eq!(files_with(servers.folder(), NAME), [] as [PathBuf; 0]);
    assert!(!files_with(servers.folder(), KEPT).is_empty());
    let unbounded = files_with(servers.folder(), "  max_log_file_size=0\n  ");
    assert_eq!(unbounded, [] as [PathBuf; 0], "every erasure adds to the info logs of RocksDB");
    healthy(&servers.client).await;
    let replayed = quote(&at[0], "people", KEYS[0]).await;
    assert!(replayed.headers.contains_key("phoenixml-result-omitted") && !replayed.body.contains(DOCUMENT));
    assert!(quote(&at[0], "kept", KEYS[1]).await.body.contains(KEPT));
    assert_eq!(texts(&servers.client, "count(collection('people')/p[. contains text 'number'])").await, ["20"]);
}
