//! Data directories and backups of released commits open with everything in them, and can be changed.
//!
//! `released/<commit>` has the data folders of three nodes as the programs of that commit left them, and the checksums
//! of their exported documents. One node was killed. The data of 9d9188e has XML with indexes, a container with a shard key, JSON,
//! metadata, a deleted container, and transactions that were open at the end. That of dd45701 adds typed and full-text
//! indexes, shared blocks, a stored module, a user, and a full and an incremental backup. That of bd79c76 adds a binary
//! document, imported CSV rows, a renamed container and a stored endpoint. That of ea7ccefd is a separate, smaller set with
//! a split shard, history, expiry, a schema, and the incomplete indexes that [`REPAIRED`] describes. That of 8a11daa7 is another
//! small set, with a RELAX NG schema, a purged document and a deleted container that is retained; its backups are of a larger set.
//! That of 39c1baf9 has JSON arrays, Booleans and objects in columns and under local, compound, global and unique indexes, also in a
//! deleted container.

use crate::shared::{Servers, step, texts};
use phoenixmldb_client::v1::Consistency;
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, client, formed, ok, turn, until, until_replicas_are_equal};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_types::Code;
use phoenixmldb_types::generation::{BASELINE_GENERATION, GENERATION};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// What a release has left, and the nodes that open it.
struct Release {
    files: PathBuf,
    /// Lines with a result, a tab, and its query.
    queries: String,
    cluster: LocalCluster,
    folder: TempDir,
}

impl Release {
    /// The nodes do not run yet. They will hold the upgrade, so nothing is rebuilt before it is finalized.
    fn unpack(commit: &str) -> Self {
        let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(commit);
        let folder = tempfile::tempdir().unwrap();
        let archive = files.join("data.tar.gz");
        drop(ok(&Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).output().unwrap()));
        let mut cluster = LocalCluster::combined(folder.path(), 3, LONG_TIMEOUTS).unwrap();
        for node in &mut cluster.nodes {
            node.set_arg("--cluster-id", "compat");
            node.set_variable("PHOENIXMLDB_HOLD_GENERATION", "true");
        }
        let queries = std::fs::read_to_string(files.join("queries.tsv")).unwrap();
        Self { files, queries, cluster, folder }
    }

    fn identity(&self, node: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(node).join("node.json")).unwrap()
    }

    /// Compares the results of queries with those of the release. Error: a query has failed.
    async fn check_queries(&self, client: &Client, when: &str) -> Result<(), ClientError> {
        for line in self.queries.lines() {
            let (expected, query) = line.split_once('\t').unwrap();
            let items = client.query(query).await?.items;
            assert_eq!(Vec::from_iter(items.into_iter().map(|item| item.text)).join(" "), expected, "{when}: {query}");
        }
        Ok(())
    }

    /// Starts the nodes that do not run yet, finalizes the upgrade, and kills a node as the rebuild begins. Compares the results of
    /// queries throughout.
    async fn check_rebuild(&mut self) -> Client {
        // A cluster that has no generation cannot be held, so a majority first takes it to the baseline.
        self.cluster.nodes[..2].iter_mut().filter(|node| node.pid().is_none()).for_each(|node| node.start().unwrap());
        until_baseline(&client(self.cluster.endpoints())).await;
        let all = formed(&mut self.cluster).await;
        let indexes = all.list_indexes("orders").await.unwrap();
        assert!(indexes.iter().any(|index| index.outdated), "{indexes:?}");
        self.check_queries(&all, "before the rebuild").await.unwrap();

        drop(ok(&cli(&self.cluster.endpoints(), &["finalize", "--yes"])));
        self.cluster.nodes[2].kill().unwrap();
        until("two nodes have begun the rebuild", || async {
            self.check_queries(&all, "without the third node").await.is_ok()
                && all.list_indexes("orders").await.is_ok_and(|indexes| indexes.iter().all(|index| !index.outdated))
        })
        .await;
        let all = formed(&mut self.cluster).await;
        until("the rebuild has ended", || async {
            self.check_queries(&all, "during the rebuild").await.unwrap();
            !is_migrating(&all).await
        })
        .await;
        let indexes = all.list_indexes("orders").await.unwrap();
        assert!(indexes.iter().all(|index| index.state == "complete" && !index.outdated), "{indexes:?}");
        all
    }

    /// Compares the documents and the results of queries with those of the release, and changes a document.
    async fn check_data(&self, client: &Client) {
        let at = self.cluster.endpoints();
        check_export(&at, &self.files, &self.folder.path().join("exported"));
        self.check_queries(client, "after the rebuild").await.unwrap();
        until("every data directory is marked as upgraded", || async {
            let marks = [r#""format": 2"#.to_owned(), format!(r#""generation": {GENERATION}"#)];
            self.cluster.nodes.iter().all(|node| marks.iter().all(|mark| self.identity(&node.name).contains(mark)))
        })
        .await;
        client.put_document("orders", "o0001.xml", "<order><total>1</total></order>").await.unwrap();
        until_replicas_are_equal(&at).await;
    }

    /// Restores the backups of the release into a new node, and compares the documents.
    async fn check_backups(self) -> Servers {
        drop(self.cluster);
        let fresh = Servers::start(1, 2, &[]).await;
        let [since, full] = ["since.tar", "full.tar"].map(|file| self.files.join(file).display().to_string());
        let restored = cli(&fresh.endpoints(), &["restore", "--from", &since, "--base", &full]);
        let said = String::from_utf8_lossy(&restored.stderr);
        // Release 0.6.0 overlooked a duplicate in a JSON array, so one unique index of its sample cannot be built.
        if self.files.ends_with("39c1baf9") {
            assert!(restored.status.success() && said.contains("index mails of people has failed"), "{said}");
        } else {
            drop(ok(&restored));
        }
        check_export(&fresh.endpoints(), &self.files, &fresh.folder().join("exported"));
        fresh
    }
}

/// Exports the containers that a release has exported, and compares the files.
fn check_export(at: &[String], released: &Path, into: &Path) {
    let sums = released.join("exported.sha256");
    let listed = std::fs::read_to_string(&sums).unwrap();
    for container in listed.lines().map(|line| line.split('/').nth(1).unwrap()).collect::<BTreeSet<_>>() {
        drop(ok(&cli(at, &["export", container, into.join(container).to_str().unwrap()])));
    }
    let compare = ["--check", "--strict", "--quiet"];
    drop(ok(&Command::new("sha256sum").args(compare).arg(sums).current_dir(into).output().unwrap()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_the_first_release_opens_whole() {
    let _turn = turn().await;
    let mut release = Release::unpack("9d9188e");
    let client = release.check_rebuild().await;
    let at = release.cluster.endpoints();
    let metadata = ok(&cli(&at, &["metadata", "get", "orders", "o0001.xml"]));
    assert!(metadata.contains("billing:who") && metadata.contains("anna"), "{metadata}");
    assert!(metadata.contains("status") && metadata.contains("paid"), "{metadata}");

    release.check_data(&client).await;
    let changed = client.get_document("orders", "o0001.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&changed.content[..], b"<order><total>1</total></order>");
    let checked = ok(&cli(&at, &["check", "--shards"]));
    assert_eq!(checked.matches("3 equal").count(), 16, "{checked}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_and_backups_of_the_second_release_open_whole() {
    let _turn = turn().await;
    let mut release = Release::unpack("dd45701");
    release.cluster.nodes[..2].iter_mut().for_each(|node| node.start().unwrap());
    step(old_data_is_served_by_a_majority_and_closed_to_its_release(&release)).await;
    step(an_old_text_index_is_rebuilt(&mut release)).await;
    release.check_data(&client(release.cluster.endpoints())).await;
    release.check_backups().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_and_backups_of_the_third_release_open_whole() {
    let _turn = turn().await;
    let mut release = Release::unpack("bd79c76");
    let client = release.check_rebuild().await;
    release.check_data(&client).await;
    release.check_backups().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_and_backups_of_the_fourth_release_open_whole() {
    let _turn = turn().await;
    let mut release = Release::unpack("ea7ccefd");
    step(incomplete_indexes_are_unused_until_the_upgrade_has_rebuilt_them(&mut release)).await;
    let client = client(release.cluster.endpoints());
    release.check_data(&client).await;
    let restored = release.check_backups().await;
    until("the restored indexes are used", || is_repaired(&restored.client)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_and_backups_of_the_fifth_release_open_whole() {
    let _turn = turn().await;
    let mut release = Release::unpack("8a11daa7");
    let client = release.check_rebuild().await;
    release.check_data(&client).await;
    let rejected = client.put_document("grammar", "two.xml", "<other/>").await.unwrap_err();
    assert_eq!(rejected.code(), Some(Code::SchemaViolation), "{rejected}");
    // The checksums of the backups omit the largest containers.
    release.files.push("backups");
    let restored = release.check_backups().await;
    let counted = texts(&restored.client, "('customers', 'orders', 'rows') ! count(collection(.))").await;
    assert_eq!(counted, ["300", "298", "40000"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_the_sixth_release_is_right_throughout_its_rebuild() {
    let _turn = turn().await;
    let mut release = Release::unpack("39c1baf9");
    let client = formed(&mut release.cluster).await;
    let at = release.cluster.endpoints();
    step(outdated_indexes_and_columns_are_unused_and_say_so(&client, &at)).await;
    step(a_rebuild_outlasts_the_restart_of_every_node(&client, &mut release.cluster)).await;
    client.create_container("orders", Default::default(), false).await.unwrap();
    release.check_data(&client).await;
    step(a_violated_unique_index_hides_nothing_and_stays_enforced(&client, &at)).await;
    step(an_undeleted_container_is_rebuilt(&client, &at)).await;
    let restored = release.check_backups().await;
    check_json(&restored.client, "after a restore").await;
    let indexes = restored.client.list_indexes("items").await.unwrap();
    assert!(indexes.iter().all(|index| index.state == "complete" && !index.outdated), "{indexes:?}");
}

/// Queries on the data of 39c1baf9, each with its result and with what answers it after the rebuild.
const JSON_QUERIES: &[(&str, &str, &str)] = &[
    ("collection('items')/map[id = 7]/string(kind)", "k1", "the index id"),
    ("sum(collection('items')/map/id)", "820", "columns"),
    ("collection('items')/map[tags = 'office']/string(id)", "1", "the index tags"),
    ("collection('items')/map[codes = 'b7']/string(id)", "7", "the index codes"),
    ("collection('items')/map[sizes = 45]/string(id)", "", "the index sizes"),
    ("collection('items')/map[kind = 'k1'][tags = 'gift']/string(id)", "1", "the index"),
    ("sum(collection('items')/map[id = 1]/sizes)", "9", ""),
    ("sum(collection('items')/map/sizes)", "828", ""),
    ("count(collection('items')/map[active])", "10", ""),
    ("count(collection('people')/map[mails = 'shared@x'])", "2", ""),
];

/// Checks the results of [`JSON_QUERIES`] and the unique indexes. Returns the access paths of each query.
async fn check_json(client: &Client, when: &str) -> Vec<String> {
    for duplicate in [r#"{"id": 7}"#, r#"{"codes": ["a7", "b7"]}"#] {
        let rejected = client.put_document("items", "new.json", duplicate).await.unwrap_err();
        assert_eq!(rejected.code(), Some(Code::UniqueViolation), "{when}: {duplicate}: {rejected}");
    }
    let mut paths = Vec::new();
    for (query, expected, _) in JSON_QUERIES {
        let result = client.query(query).await.unwrap_or_else(|error| panic!("{when}: {query}: {error}"));
        let texts = Vec::from_iter(result.items.iter().map(|item| item.text.as_str()));
        assert_eq!(texts.join(" "), *expected, "{when}: {query}");
        paths.push(String::from_iter(result.summary.shards.iter().map(|shard| shard.found_by.as_str())));
    }
    paths
}

async fn outdated_indexes_and_columns_are_unused_and_say_so(client: &Client, at: &[String]) {
    let paths = check_json(client, "before the rebuild").await;
    assert!(paths.iter().all(|path| !path.contains("index") && !path.contains("columns")), "{paths:?}");
    let indexes = client.list_indexes("items").await.unwrap();
    let current = Vec::from_iter(indexes.iter().filter(|index| !index.outdated).map(|index| index.name.as_str()));
    assert_eq!(current, ["metadata(owner)"]);
    assert_eq!(ok(&cli(at, &["index", "ls", "items"])).matches(" outdated ").count(), 8);
    let plan = ok(&cli(at, &["query", "--explain", "sum(collection('items')/map[id > 7]/id)"]));
    assert!(plan.contains("index id, which is outdated") && plan.contains("the columns are outdated"), "{plan}");

    // An outdated directory releases and claims the entries of its own format.
    let seventh = client.get_document("items", "7.json", Consistency::Strong).await.unwrap().content;
    client.delete_document("items", "7.json", false).await.unwrap();
    client.put_document("items", "other.json", r#"{"codes": ["a7", "b7"]}"#).await.unwrap();
    let rejected = client.put_document("items", "7.json", seventh.to_vec()).await.unwrap_err();
    assert_eq!(rejected.code(), Some(Code::UniqueViolation), "{rejected}");
    client.delete_document("items", "other.json", false).await.unwrap();
    client.put_document("items", "7.json", seventh.to_vec()).await.unwrap();
    check_json(client, "after a write").await;
}

async fn is_migrating(client: &Client) -> bool {
    let seen = client.get_cluster().await;
    !seen.is_ok_and(|seen| seen.quorum && seen.operations.iter().all(|operation| operation.id != "migrate"))
}

async fn a_rebuild_outlasts_the_restart_of_every_node(client: &Client, cluster: &mut LocalCluster) {
    drop(ok(&cli(&cluster.endpoints(), &["finalize", "--yes"])));
    until("the rebuild has begun", || async {
        client.list_indexes("items").await.unwrap().iter().all(|index| !index.outdated)
    })
    .await;
    cluster.nodes.iter_mut().for_each(|node| node.kill().unwrap());
    cluster.start().unwrap();
    until("a write succeeds", || async { client.delete_document("items", "new.json", true).await.is_ok() }).await;
    until("the rebuild has ended", || async {
        check_json(client, "during the rebuild").await;
        !is_migrating(client).await
    })
    .await;
    until("queries use the indexes and columns", || async {
        let paths = check_json(client, "after the rebuild").await;
        paths.iter().zip(JSON_QUERIES).all(|(path, (_, _, wanted))| path.contains(wanted))
    })
    .await;
}

/// Two documents of `people` have different arrays with one item in common.
async fn a_violated_unique_index_hides_nothing_and_stays_enforced(client: &Client, at: &[String]) {
    let index = client.list_indexes("people").await.unwrap().remove(0);
    assert!(index.enforced && index.failure.contains("2.json has the same value as 1.json"), "{index:?}");
    let listed = cli(at, &["index", "ls", "people"]);
    assert!(String::from_utf8_lossy(&listed.stderr).contains("index rebuild people mails"), "{listed:?}");
    for duplicate in [r#"{"mails": "bob@x"}"#, r#"{"mails": ["new@x", "shared@x"]}"#] {
        let rejected = client.put_document("people", "new.json", duplicate).await.unwrap_err();
        assert_eq!(rejected.code(), Some(Code::UniqueViolation), "{duplicate}: {rejected}");
    }
    client.put_document("people", "2.json", r#"{"mails": ["bob@x"]}"#).await.unwrap();
    assert!(ok(&cli(at, &["index", "rebuild", "people", "mails"])).contains("is complete"));
}

async fn an_undeleted_container_is_rebuilt(client: &Client, at: &[String]) {
    drop(ok(&cli(at, &["container", "undelete", "retired"])));
    until("its index is used", || async {
        let result = client.query("collection('retired')/map[tags = 'home']/string(id)").await.unwrap();
        assert_eq!(result.items[0].text, "2");
        result.summary.shards.iter().any(|shard| shard.found_by.contains("the index tags"))
    })
    .await;
    drop(ok(&cli(at, &["ops", "wait", "migrate"])));
}

async fn old_data_is_served_by_a_majority_and_closed_to_its_release(release: &Release) {
    let client = client(release.cluster.endpoints());
    until("a write succeeds", || async { client.put_document("orders", "new order.xml", "<order/>").await.is_ok() })
        .await;
    client.delete_document("orders", "new order.xml", false).await.unwrap();
    let identity = release.identity("node1");
    assert!(identity.contains(&format!(r#""generation": {BASELINE_GENERATION}"#)), "{identity}");
}

async fn until_baseline(client: &Client) {
    until("the cluster reaches the baseline", || async {
        client
            .get_cluster()
            .await
            .is_ok_and(|seen| seen.upgrade.is_some_and(|upgrade| upgrade.generation == BASELINE_GENERATION))
    })
    .await;
}

/// Queries that ea7ccefd answers wrongly from the indexes in its data, each with the right result.
const REPAIRED: [(&str, &str); 5] = [
    // These letters have changed their shard key.
    ("count(collection('letters')/letter[dbxml:metadata('review') = 'due'])", "8"),
    // One transaction has written this letter twice.
    ("count(collection('letters')/letter[dbxml:metadata('review') = 'late'])", "1"),
    // One total is `1,250.00`, and the index names no namespace.
    ("max(collection('shop')/Q{urn:shop}order/number(Q{urn:shop}total))", "NaN"),
    // The texts have an expanded abbreviation, and full-width digits.
    ("count(collection('texts')/p[. contains text 'professor'])", "1"),
    ("count(collection('texts')/p[. contains text '12.5'])", "1"),
];

/// Checks the results of [`REPAIRED`], and returns how many of the queries have used an index.
async fn check_repaired(client: &Client) -> usize {
    let mut indexed = 0;
    for (query, expected) in REPAIRED {
        let result = client.query(query).await.unwrap();
        assert_eq!(result.items[0].text, expected, "{query}");
        indexed += usize::from(result.summary.shards.iter().any(|shard| shard.found_by.contains("the index")));
    }
    indexed
}

/// Whether all indexes are complete and in use. A cached projection may answer `max` instead, so its index is judged by its counts.
async fn is_repaired(client: &Client) -> bool {
    let totals = client.list_indexes_with_counts("shop").await.unwrap().remove(0);
    check_repaired(client).await >= REPAIRED.len() - 1 && totals.state == "complete" && totals.unfit == Some(1)
}

async fn incomplete_indexes_are_unused_until_the_upgrade_has_rebuilt_them(release: &mut Release) {
    // A minority answers queries, but cannot rebuild anything.
    release.cluster.nodes[0].start().unwrap();
    let minority = client(release.cluster.endpoints()[..1].to_vec());
    until("one node answers queries", || async { minority.query(REPAIRED[0].0).await.is_ok() }).await;
    assert_eq!(check_repaired(&minority).await, 0);
    let plan = ok(&cli(&minority.nodes(), &["query", "--explain", REPAIRED[0].0]));
    assert!(plan.contains("outdated, and will be rebuilt in the background"), "{plan}");

    release.queries.extend(REPAIRED.map(|(query, expected)| format!("{expected}\t{query}\n")));
    let all = release.check_rebuild().await;
    until("the rebuilt indexes are used", || is_repaired(&all)).await;
}

/// Searches `books/large.xml`, which takes dozens of blocks. Its 12,000 paragraphs read "The runner number N was running
/// home.", except for number 7000, "A changed paragraph."
async fn check_searches(client: &Client, when: &str) {
    for (query, expected) in [
        ("count(collection('books')//p[. contains text 'run' using stemming])", "11999"),
        ("collection('books')//p[. contains text 'changed paragraph']/string(@n)", "7000"),
        ("collection('books')//p[ft:contains(., 'runner 11999')]/string(@n)", "11999"),
        ("count(collection('books')//p[. contains text 'number 7000'])", "0"),
        ("count(collection('books')/book[. contains text 'home the runner number 11999'])", "1"),
        (
            "subsequence(for $p score $s in collection('books')//p[. contains text 'changed' ftor '42'] \
             order by $s descending return string($p/@n), 1, 5)",
            "7000 42",
        ),
        (
            "ft:mark(doc('books/large.xml')/book/p[. contains text '11999'], 'home')",
            r#"<p n="11999">The runner number 11999 was running <mark>home</mark>.</p>"#,
        ),
    ] {
        let result = client.query(query).await.unwrap_or_else(|error| panic!("{when}: {query}: {error}"));
        let texts: Vec<String> = result.items.into_iter().map(|item| item.text).collect();
        assert_eq!(texts.join(" "), expected, "{when}: {query}");
    }
}

async fn an_old_text_index_is_rebuilt(release: &mut Release) {
    let index = async |client: &Client| client.list_indexes("books").await.unwrap().remove(0);

    let majority = client(release.cluster.endpoints()[..2].to_vec());
    until("two nodes answer queries", || async { majority.query("count(collection('books'))").await.is_ok() }).await;
    check_searches(&majority, "without the third node").await;

    let all = release.check_rebuild().await;
    until("searches use the index", || async {
        let result = all.query("collection('books')//p[. contains text 'changed']/string(@n)").await.unwrap();
        assert_eq!(Vec::from_iter(result.items.iter().map(|item| item.text.as_str())), ["7000"]);
        result.summary.shards.iter().any(|shard| shard.found_by.contains("the index p"))
    })
    .await;
    until("the index is listed as rebuilt", || async {
        let rebuilt = index(&all).await;
        rebuilt.definition == "p as text in en" && rebuilt.version > 1 && rebuilt.state == "complete"
    })
    .await;
    check_searches(&all, "after the rebuild").await;
}
