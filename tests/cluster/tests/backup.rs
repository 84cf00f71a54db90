//! Backups of clusters that serve: consistent, whole or not there, and restored into clusters of any size.

use crate::shared::{Servers, document, load};
use phoenixmldb_client::admin_v1::MarkRestoreRequest;
use phoenixmldb_client::documents::{ListOptions, NewDocument, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{Consistency, ContainerOptions, GetDocumentResponse};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_cluster_tests::random::{self, Draw};
use phoenixmldb_cluster_tests::{
    cli, cli_command, left_to_long, ok, refused, signal, single, single_with, stored, turn, until,
};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const ACCOUNTS: u64 = 40;
const BALANCE: u64 = 100;

/// The text and the metadata of each document.
pub(crate) type Documents = BTreeMap<String, (String, BTreeMap<String, String>)>;

/// The documents of a container that has no more than one call can read.
pub(crate) async fn documents(client: &Client, container: &str, at_timestamp: Option<u64>) -> Documents {
    let options = ListOptions { page_size: 10_000, at_timestamp, ..ListOptions::default() };
    let listed = client.list_documents_with(container, options).await.unwrap().documents;
    let names = listed.iter().map(|info| info.name.clone()).collect();
    let mut batch = client.get_documents(container, names, Consistency::Strong, at_timestamp).await.unwrap();
    for name in &batch.omitted {
        let options = ReadOptions { at_timestamp, ..ReadOptions::default() };
        batch.documents.push(client.get_document_with(container, name, options).await.unwrap());
    }
    assert_eq!(batch.documents.len(), listed.len(), "{container}");
    let entry = |got: GetDocumentResponse| {
        let text = String::from_utf8(got.content.to_vec()).unwrap();
        (got.document.unwrap().name, (text, got.metadata.unwrap_or_default().values))
    };
    batch.documents.into_iter().map(entry).collect()
}

/// Everything that a user can store in the containers: settings, and text and metadata of each document; now, or as it
/// was at a timestamp.
pub(crate) async fn contents(
    client: &Client,
    at_timestamp: Option<u64>,
) -> BTreeMap<String, (ContainerOptions, Documents)> {
    let mut all = BTreeMap::new();
    for container in client.list_containers(false).await.unwrap() {
        let documents = documents(client, &container.name, at_timestamp).await;
        all.insert(container.name, (container.options.unwrap(), documents));
    }
    all
}

pub(crate) async fn put(client: &Client, container: &str, name: &str, text: &str, metadata: &[(&str, &str)]) {
    let metadata = metadata.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let options = PutOptions { metadata: Some(metadata), ..PutOptions::default() };
    client.put_document_with(container, name, text.to_owned(), options).await.unwrap();
}

/// Containers of every kind, and accounts whose sum is constant.
pub(crate) async fn fill(client: &Client) {
    let keyed = ContainerOptions {
        shard_key_path: "/order/@customer".into(),
        indexes: vec!["total".into(), "@status".into()],
        preserve_whitespace: Some(false),
    };
    client.create_container("orders", keyed, false).await.unwrap();
    let order = |number: u32| {
        let text = format!("<order customer='C{}'> <total>{number}</total> </order>", number % 7);
        let metadata = [("status", "paid"), ("billing:note", "é\n\"")].map(|(key, value)| (key.into(), value.into()));
        NewDocument { metadata: Some(metadata.into()), ..document(format!("2026/{number}.xml"), text) }
    };
    load(client, "orders", (0..30).map(order)).await;
    for name in ["accounts", "empty", "notes"] {
        client.create_container(name, ContainerOptions::default(), false).await.unwrap();
    }
    put(client, "notes", "größe.json", r#"{"a": [1.50, "\u0000", {}], "b c": null}"#, &[]).await;
    let doctype = "<?p i?><!DOCTYPE a [<!ENTITY e \"é\n\"><!ATTLIST a c ID #IMPLIED>]>";
    let odd = format!("{doctype}<a b='&#10;&quot;' c='x'>{}&#13;&amp;&e;<!--c--></a>", '\u{85}');
    put(client, "notes", "odd.xml", &odd, &[("empty", "")]).await;
    assert!(stored(client, "notes", "odd.xml").await.unwrap().starts_with(doctype));
    let account = |number| document(format!("a{number}"), format!("<account>{BALANCE}</account>"));
    load(client, "accounts", (0..ACCOUNTS).map(account)).await;
}

/// Moves 1 from one account to another.
async fn transfer(client: &Client, from: u64, to: u64) -> Result<(), ClientError> {
    client
        .transaction(|txn| async move {
            for (account, is_paid) in [(from, false), (to, true)] {
                let name = format!("a{account}");
                let content = txn.get("accounts", &name).await?.content;
                let balance: i64 = std::str::from_utf8(&content[9..content.len() - 10]).unwrap().parse().unwrap();
                let balance = if is_paid { balance + 1 } else { balance - 1 };
                txn.put("accounts", &name, format!("<account>{balance}</account>")).await?;
            }
            Ok(())
        })
        .await
}

async fn total(client: &Client) -> String {
    client.query("sum(collection('accounts')/account)").await.unwrap().items[0].text.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_under_load_is_restored_into_clusters_of_any_size() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup.tar").display().to_string();
    let servers = Servers::steady(4, &[]).await;
    let client = servers.client.clone();
    fill(&client).await;

    let (ends, committed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let transfers: Vec<_> = (0..4)
        .map(|first| {
            let (client, ends, committed) = (client.clone(), ends.clone(), committed.clone());
            tokio::spawn(async move {
                for step in 0.. {
                    if ends.load(Ordering::Relaxed) {
                        break;
                    }
                    let (from, to) = ((first + step * 7) % ACCOUNTS, (first * 11 + step * 3 + 1) % ACCOUNTS);
                    if from != to && transfer(&client, from, to).await.is_ok() {
                        committed.fetch_add(1, Ordering::Relaxed);
                    }
                }
            })
        })
        .collect();
    let passed = async |more: u64| {
        let before = committed.load(Ordering::Relaxed);
        until("transfers go on", || async { committed.load(Ordering::Relaxed) >= before + more }).await;
    };
    // A query that fetches the accounts also sees each transfer whole.
    let fetched =
        "let $c := collection('accounts') return sum(for $a in $c order by document-uri($a) return $a/account)";
    for _ in 0..10 {
        passed(2).await;
        assert_eq!(client.query(fetched).await.unwrap().items[0].text, (ACCOUNTS * BALANCE).to_string());
    }
    let taken = tokio::task::spawn_blocking({
        let (at, file) = (servers.endpoints(), file.clone());
        move || ok(&cli(&at, &["backup", "--to", &file, "--json"]))
    });
    let taken: serde_json::Value = serde_json::from_str(&taken.await.unwrap()).unwrap();
    passed(20).await;
    ends.store(true, Ordering::Relaxed);
    for transfer in transfers {
        transfer.await.unwrap();
    }
    assert_eq!((&taken["containers"], &taken["documents"]), (&4.into(), &(30 + 2 + ACCOUNTS).into()));
    let timestamp = taken["timestamp"].as_str().unwrap().parse().unwrap();
    let expected = contents(&client, Some(timestamp)).await;
    assert_ne!(contents(&client, None).await, expected, "transfers went on after the backup");
    drop(servers);
    drop(ok(&cli(&[], &["backup", "verify", &file])));

    for (nodes, shards) in [(1, 5), (3, 2)] {
        let servers = Servers::start(nodes, shards, &[]).await;
        let client = servers.client.clone();
        let said = ok(&cli(&client.nodes(), &["restore", "--from", &file]));
        assert!(said.starts_with("72 documents in 4 containers restored"), "{said}");
        assert_eq!(contents(&client, None).await, expected, "{nodes} nodes");
        assert_eq!(total(&client).await, (ACCOUNTS * BALANCE).to_string());
    }
}

/// The request with which a restore of this file marks its containers.
pub(crate) fn mark_of(file: &str, containers: Vec<String>) -> MarkRestoreRequest {
    let sum = ok(&Command::new("tar").args(["-xOf", file, "manifest.json.sha256"]).output().unwrap());
    let listed: serde_json::Value = serde_json::from_str(&ok(&cli(&[], &["backup", "ls", file, "--json"]))).unwrap();
    let backup_time = listed["time"].as_str().unwrap().to_owned();
    MarkRestoreRequest { containers, backup: sum[..64].to_owned(), backup_time, finished: false }
}

/// Pipes a backup into another command, and returns what that prints.
fn pipe_backup(at: &[String], flags: &[&str], into: &[&str]) -> String {
    let mut backup = cli_command(at, &[&["backup", "--to", "-"], flags].concat());
    let mut backup = backup.stdout(Stdio::piped()).spawn().unwrap();
    let output = cli_command(at, into).stdin(backup.stdout.take().unwrap()).output().unwrap();
    assert!(backup.wait().unwrap().success());
    ok(&output)
}

/// Restores a container under another name, through a pipe, and compares the two. Also puts what a get returns.
async fn assert_survives(client: &Client, container: &str) {
    let copy = format!("{container}-restored");
    let restore = ["restore", "--from", "-", "--container", container, "--as", &copy];
    tokio::task::block_in_place(|| pipe_backup(&client.nodes(), &["--container", container], &restore));
    let all = contents(client, None).await;
    assert!(all[&copy] == all[container], "{container} differs from its restored copy");
    // Finding everything in place, a second run compares the documents itself.
    tokio::task::block_in_place(|| pipe_backup(&client.nodes(), &["--container", container], &restore));
    for (name, (text, _)) in &all[container].1 {
        client.put_document(&copy, name, text.clone()).await.unwrap();
    }
    for name in [container, &copy] {
        client.delete_container(name, false).await.unwrap();
    }
}

/// Updates of the collection `D`. Most leave whitespace that a put into some containers would strip.
const UPDATES: [&str; 5] = [
    "for $e in D/map[@xml]/v/* return insert node text {' '} after $e",
    "for $e in D/map[@xml]/v//*[not(*)][@a] return replace value of node $e with '&#10; &#13;'",
    "for $m in D/map[@xml] return insert node <n a='&quot;&#9;'>{' '}<!--c-->{']]>'}</n> into $m",
    "for $e in D/map[@xml]/v/*[1] return rename node $e as QName('urn:new', 'new:name')",
    "for $m in D/map[not(@xml)] return insert node <added>{' '}</added> into $m",
];

async fn whatever_was_put_or_updated_survives_backup_and_restore(client: &Client) {
    let mut draw = Draw::new(random::seed());
    for (container, preserves, key) in [("plain", true, ""), ("stripped", false, ""), ("keyed", false, "/*/*:k")] {
        let options = ContainerOptions {
            shard_key_path: key.to_owned(),
            preserve_whitespace: Some(preserves),
            indexes: vec!["total".into()],
        };
        client.create_container(container, options, false).await.unwrap();
        let drawn = draw.documents(30).into_iter();
        load(
            client,
            container,
            drawn.map(|it| NewDocument { metadata: Some(it.metadata), ..document(it.name, it.text) }),
        )
        .await;
        for update in UPDATES {
            client.execute(&update.replace('D', &format!("collection('{container}')"))).await.unwrap();
        }
        assert_survives(client, container).await;
    }

    // Only a restore may store what an earlier release accepted, although no query can read it.
    let nested = |depth: usize| format!("{}x{}", "<a>".repeat(depth), "</a>".repeat(depth));
    client.create_container("deep", ContainerOptions::default(), false).await.unwrap();
    client.put_document("deep", "limit", nested(10_000)).await.unwrap();
    assert_eq!(client.query("count(doc('deep/limit')//*)").await.unwrap().items[0].text, "10000");
    client.execute("insert node <b/> into (doc('deep/limit')//*)[last()]").await.unwrap_err();
    let error = client.put_document("deep", "beyond", nested(10_001)).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::MalformedDocument));
    client.restore_document("deep", "beyond", nested(10_001), PutOptions::default()).await.unwrap();
    let at = client.nodes();
    let verified = pipe_backup(&at, &[], &["backup", "verify", "-"]);
    assert!(verified.contains("is intact: 2 documents"), "{verified}");
    pipe_backup(&at, &[], &["restore", "--from", "-", "--container", "deep", "--as", "again"]);
    assert!(stored(client, "again", "beyond").await == Some(nested(10_001)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn documents_that_outgrow_a_message_survive_backup_and_restore() {
    if left_to_long("storage") {
        return;
    }
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (_node, client) = single(folder.path()).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    // The first exceeds 64 MiB once escaped, the second in its stored form.
    put(&client, "c", "cdata", &format!("<a><![CDATA[{}]]></a>", "&".repeat(13 << 20)), &[("content", "x")]).await;
    put(&client, "c", "numbers", &format!("[{}1]", "1,".repeat(4_600_000)), &[]).await;
    let error = client.query("<r>{doc('c/cdata'), doc('c/cdata')}</r>").await.unwrap_err();
    assert!(error.code() == Some(Code::QueryLimit) && error.to_string().contains("a result item has"), "{error}");
    let error = client.create_container(&"c".repeat(5 << 20), ContainerOptions::default(), false).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::TooLarge), "{error}");
    assert_survives(&client, "c").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_goes_on_and_replaces_nothing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("backup.tar").display().to_string();
    let (here, there) = (folder.path().join("first"), folder.path().join("second"));
    for folder in [&here, &there] {
        std::fs::create_dir(folder).unwrap();
    }
    let (first, client) = single_with(&here, &["--shards", "3"]).await;
    fill(&client).await;
    drop(ok(&cli(std::slice::from_ref(&first.client), &["backup", "--to", &file])));
    let expected = contents(&client, None).await;
    let page = client.list_documents("orders", "", 5, "").await.unwrap();

    let (second, client) = single_with(&there, &["--shards", "3"]).await;
    let at = std::slice::from_ref(&second.client);
    let restore = |more: &[&str]| cli(at, &[&["restore", "--from", &file], more].concat());
    // What an interrupted restore leaves: marks, some containers, and some of their documents.
    client.mark_atomic_restore(mark_of(&file, expected.keys().cloned().collect()), 0).await.unwrap();
    for (container, (options, documents)) in expected.iter().take(3) {
        client.create_container(container, options.clone(), false).await.unwrap();
        for (name, (text, metadata)) in documents.iter().take(10) {
            let options = PutOptions { metadata: Some(metadata.clone()), ..PutOptions::default() };
            client.restore_document(container, name, text.clone(), options).await.unwrap();
        }
    }
    let info = ok(&cli(at, &["container", "info", "accounts"]));
    assert!(info.contains("Restore: unfinished"), "{info}");
    let is_reported = || String::from_utf8_lossy(&cli(at, &["status"]).stdout).contains("is unfinished");
    until("status reports the restore", || async { is_reported() }).await;
    let plan = ok(&restore(&["--dry-run"]));
    assert!(plan.contains("EXISTING") && plan.contains("accounts"), "{plan}");
    assert_eq!(client.get_container("accounts").await.unwrap().documents, 10, "a dry run writes nothing");

    client.create_container("other", ContainerOptions::default(), false).await.unwrap();
    let (code, why) = refused(&restore(&[]));
    assert!(code == 1 && why.contains("the cluster is not empty: it has container other"), "{why}");
    client.delete_container("other", false).await.unwrap();

    let said = ok(&restore(&[]));
    assert!(said.contains("already present"), "{said}");
    assert_eq!(contents(&client, None).await, expected);
    until("the marks are gone", || async {
        !is_reported() && client.get_container("accounts").await.unwrap().unfinished_restore.is_none()
    })
    .await;
    // There was nothing at the time of the old list: its next page would be empty.
    let error = client.list_documents("orders", "", 5, &page.next_page_token).await.unwrap_err();
    assert!(error.to_string().contains("predates a restore"), "{error}");

    // A finished container is never written to: a document that was deleted since stays deleted.
    assert!(ok(&restore(&[])).starts_with("0 documents in 4 containers restored"));
    put(&client, "accounts", "new.xml", "<a/>", &[]).await;
    let (code, why) = refused(&restore(&[]));
    assert!(code == 1 && why.contains("with 1 document not in the backup"), "{why}");
    put(&client, "accounts", "a1", "<account>7</account>", &[]).await;
    let (code, why) = refused(&restore(&[]));
    assert!(
        code == 1 && why.contains("container accounts exists, and its document a1 differs from the backup"),
        "{why}"
    );
    client.delete_document("accounts", "a1", false).await.unwrap();
    let (code, why) = refused(&restore(&["--container", "accounts"]));
    assert!(code == 1 && why.contains("is not marked as an unfinished restore"), "{why}");
    assert_eq!(stored(&client, "accounts", "a1").await, None);

    // One container goes into a cluster with others, under another name.
    drop(ok(&restore(&["--container", "orders", "--as", "orders-before"])));
    assert_eq!(contents(&client, None).await["orders-before"], expected["orders"]);
    let (code, why) = refused(&restore(&["--container", "orders", "--as", "notes"]));
    assert!(code == 1 && why.contains("container notes exists, with settings that differ"), "{why}");
    let (code, why) = refused(&restore(&["--container", "none"]));
    assert!(code == 1 && why.contains("the backup has no container none"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_many_moments_shows_the_last_one() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single(folder.path()).await;
    let at = [node.client.clone()];
    let path = |name: &str| folder.path().join(name).display().to_string();
    for name in ["a", "b"] {
        client.create_container(name, ContainerOptions::default(), false).await.unwrap();
        load(&client, name, (0..200).map(|number| document(format!("d{number}"), format!("<a>{number}</a>")))).await;
    }
    // The timestamp is replaced far more often than an archive may have layers.
    let (full, changes) = (path("full.tar"), path("changes.tar"));
    drop(ok(&cli(&at, &["backup", "--to", &full, "--round", "1ms"])));
    let before = contents(&client, None).await;

    put(&client, "a", "d1", "<a>changed</a>", &[]).await;
    put(&client, "a", "new", "<a>new</a>", &[]).await;
    client.delete_document("a", "d3", false).await.unwrap();
    client.delete_container("b", false).await.unwrap();
    client.create_container("b", ContainerOptions::default(), false).await.unwrap();
    put(&client, "b", "d2", "<a>2</a>", &[]).await;
    drop(ok(&cli(&at, &["backup", "--to", &changes, "--since", &full, "--round", "1ms"])));
    let after = contents(&client, None).await;
    let listed = ok(&cli(&at, &["backup", "ls", &folder.path().display().to_string()]));
    assert!(listed.contains("full.tar") && listed.contains("changes.tar"), "{listed}");
    assert!(listed.contains("  full  ") && listed.contains("  incremental  "), "{listed}");

    let (code, why) = refused(&cli(&at, &["backup", "--to", &full, "--since", &full, "--overwrite"]));
    assert!(code == 1 && why.contains("the base that the incremental backup needs"), "{why}");
    let (code, why) = refused(&cli(&at, &["backup", "--to", &path("x.tar"), "--since", &changes]));
    assert!(code == 1 && why.contains("pass a full backup"), "{why}");
    let (code, why) = refused(&cli(&at, &["restore", "--from", &changes]));
    assert!(code == 1 && why.contains("--base FILE"), "{why}");
    for (args, expected) in [(&["--from", &full][..], before), (&["--from", &changes, "--base", &full], after)] {
        for name in ["a", "b"] {
            client.delete_container(name, false).await.unwrap();
        }
        drop(ok(&cli(&at, &[&["restore"], args].concat())));
        assert_eq!(contents(&client, None).await, expected);
    }
}

fn files(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap());
    let names = entries.filter(|entry| entry.file_type().unwrap().is_file()).map(|entry| entry.file_name());
    names.map(|name| name.into_string().unwrap()).collect()
}

async fn a_unique_index_rejects_no_document_of_an_earlier_snapshot(servers: &Servers) {
    let (client, at) = (&servers.client, servers.endpoints());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("before.tar").display().to_string();
    client.create_container("users", ContainerOptions::default(), false).await.unwrap();
    let user = |(name, email): (&str, &str)| document(name, format!("<user><email>{email}</email></user>"));
    load(client, "users", [("a", "x"), ("b", "x"), ("c", "y")].map(user)).await;
    let expected = documents(client, "users", None).await;
    let before = client.list_documents("users", "", 1, "").await.unwrap().read.unwrap().read_timestamp.to_string();
    client.delete_document("users", "b", false).await.unwrap();
    drop(ok(&cli(&at, &["index", "create", "users", "/user/email", "--unique"])));
    drop(ok(&cli(&at, &["backup", "--to", &file, "--container", "users", "--at", &before])));

    // Release 0.6.0 created the index first, and left such a restore unfinished.
    let options = client.get_container("users").await.unwrap().options.unwrap();
    client.mark_atomic_restore(mark_of(&file, vec!["stuck".into()]), 0).await.unwrap();
    client.create_container("stuck", options, false).await.unwrap();
    client.restore_document("stuck", "a", expected["a"].0.clone(), PutOptions::default()).await.unwrap();
    for name in ["fresh", "stuck"] {
        let restored = cli(&at, &["restore", "--from", &file, "--container", "users", "--as", name]);
        let said = String::from_utf8_lossy(&restored.stderr);
        assert!(restored.status.success() && said.contains(&format!("of {name} has failed")), "{said}");
        assert_eq!(documents(client, name, None).await, expected, "{name}");
    }
}

async fn a_running_backup_is_listed_as_an_operation(servers: &Servers) {
    let client = &servers.client;
    client.create_container("noise", ContainerOptions::default(), false).await.unwrap();
    // More than a pipe holds, even after compression.
    let noise = String::from_iter(
        (1..20_000u64).map(|n| format!("{:x}", n.wrapping_pow(7).wrapping_mul(0x9e37_79b9_7f4a_7c15))),
    );
    put(client, "noise", "n.xml", &format!("<n>{noise}</n>"), &[]).await;
    let listed = || async {
        let operations = client.get_cluster().await.unwrap().operations;
        operations.into_iter().find(|operation| operation.kind == "backup" && operation.done == 1)
    };
    let backup = cli_command(&servers.endpoints(), &["backup", "--to", "-"]).stdout(Stdio::piped()).spawn().unwrap();
    until("the backup is listed with its caller", || async {
        listed().await.is_some_and(|operation| operation.warning.ends_with("at 127.0.0.1"))
    })
    .await;
    assert!(backup.wait_with_output().unwrap().status.success());
    until("the backup is no longer listed", || async { listed().await.is_none() }).await;
}

async fn a_backup_that_fails_leaves_no_file(servers: &Servers) {
    let client = &servers.client;
    let folder = tempfile::tempdir().unwrap();
    let node = &servers.cluster.nodes[0];
    fill(client).await;
    let (at, file) = ([node.client.clone()], folder.path().join("backup.tar"));
    let path = file.display().to_string();
    let program = phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap();

    // Ctrl-C, while the node does not answer.
    signal("STOP", &[node.pid().unwrap()]);
    let mut backup = Command::new(&program);
    backup.args(["--endpoint", &node.client, "backup", "--to", &path]).stderr(Stdio::piped());
    let backup = backup.spawn().unwrap();
    until("the file is begun", || async { files(folder.path()) == ["backup.tar.partial"] }).await;
    // The program has begun to listen for the signal once it waits for the node.
    until("it asks the node", || async { listens_for_interrupt(backup.id()) }).await;
    signal("INT", &[backup.id()]);
    let (code, why) = refused(&backup.wait_with_output().unwrap());
    assert!(code == 130 && why.contains("the partial backup was removed"), "{code}: {why}");
    assert_eq!(files(folder.path()), [""; 0]);
    signal("CONT", &[node.pid().unwrap()]);

    // A full disk: the system refuses to let the file grow.
    let line = format!("ulimit -f 1; trap '' XFSZ; exec {} -e {} backup --to {path}", program.display(), node.client);
    let (code, why) = refused(&Command::new("sh").args(["-c", &line]).output().unwrap());
    assert!(code == 1 && why.contains("backup.tar.partial") && why.contains("space on its disk"), "{code}: {why}");
    assert_eq!(files(folder.path()), [""; 0]);

    let (code, why) = refused(&cli(&at, &["backup", "--to", &path, "--container", "none"]));
    assert!(code == 1 && why.contains("container none does not exist"), "{why}");
    assert_eq!(files(folder.path()), [""; 0]);

    let (code, why) = refused(&cli(&at, &["backup", "--to", &path, "--at", "2026-01-31T12:00:00Z"]));
    assert!(code == 1 && why.contains("no container existed at 2026-01-31T12:00:00Z"), "{why}");
    assert_eq!(files(folder.path()), [""; 0]);

    // An existing file is replaced on demand only, and a damaged one is refused before anything is written.
    drop(ok(&cli(&at, &["backup", "--to", &path, "--container", "orders"])));
    let (code, why) = refused(&cli(&at, &["backup", "--to", &path]));
    assert!(code == 1 && why.contains("backup.tar exists"), "{why}");
    drop(ok(&cli(&at, &["backup", "--to", &path, "--overwrite"])));
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[600] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    for name in ["accounts", "empty", "notes", "orders"] {
        client.delete_container(name, false).await.unwrap();
    }
    for command in [&["backup", "verify", &path][..], &["restore", "--from", &path]] {
        let (code, why) = refused(&cli(&at, command));
        assert!(code == 1 && why.contains("documents-00000001.ndjson.zst is corrupt"), "{why}");
    }
    assert!(client.list_containers(false).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_never_replaces_the_only_good_backup() {
    let _turn = turn().await;
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (node, client) = single_with(folders[0].path(), &["--shards", "3"]).await;
    let (reinstalled, _) = single_with(folders[1].path(), &["--shards", "3"]).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    client.put_document("orders", "a.xml", "<a/>").await.unwrap();
    let path = |name: &str| folders[0].path().join(name).display().to_string();
    let nightly =
        |at: &String, name: &str| cli(std::slice::from_ref(at), &["backup", "--to", &path(name), "--overwrite"]);
    ok(&nightly(&node.client, "daily.tar")).clear();
    let good = std::fs::read(path("daily.tar")).unwrap();
    let is_kept = |at: &String, reason: &str| {
        let (code, why) = refused(&nightly(at, "daily.tar"));
        assert!(code == 8 && why.contains(reason), "{why}");
        assert!(std::fs::read(path("daily.tar")).unwrap() == good);
    };
    is_kept(&reinstalled.client, "another cluster");

    client.delete_container("orders", false).await.unwrap();
    is_kept(&node.client, "no documents");

    let mark = MarkRestoreRequest {
        containers: vec!["orders".into()],
        backup: "0".repeat(64),
        backup_time: "2026-01-31T12:00:00Z".into(),
        finished: false,
    };
    client.mark_atomic_restore(mark.clone(), 0).await.unwrap();
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    let stored = client.restore_document("orders", "b.xml", "<b/>", PutOptions::default()).await.unwrap();
    is_kept(&node.client, "the restore of orders is unfinished");
    let partial = nightly(&node.client, "other.tar");
    assert!(partial.status.success() && String::from_utf8_lossy(&partial.stderr).contains("may lack documents"));

    client
        .mark_atomic_restore(MarkRestoreRequest { finished: true, ..mark }, stored.document.unwrap().version + 1)
        .await
        .unwrap();
    ok(&nightly(&node.client, "daily.tar")).clear();
}

async fn a_backup_under_nohup_outlives_its_terminal(servers: &Servers) {
    let folder = tempfile::tempdir().unwrap();
    let node = &servers.cluster.nodes[0];
    let path = folder.path().join("backup.tar").display().to_string();
    // The backup cannot finish before the signal arrives.
    signal("STOP", &[node.pid().unwrap()]);
    let mut backup = Command::new("nohup");
    backup.arg(phoenixmldb_local::sibling("phoenixmldb-cluster").unwrap());
    backup.args(["--endpoint", &node.client, "backup", "--to", &path]);
    let backup = backup.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("it asks the node", || async { listens_for_interrupt(backup.id()) }).await;
    signal("HUP", &[backup.id()]);
    signal("CONT", &[node.pid().unwrap()]);
    drop(ok(&backup.wait_with_output().unwrap()));
    assert_eq!(files(folder.path()), ["backup.tar"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_is_whole_or_leaves_no_file() {
    let _turn = turn().await;
    let servers = &Servers::start(1, 3, &[]).await;
    servers.step(a_backup_under_nohup_outlives_its_terminal(servers)).await;
    servers.step(a_unique_index_rejects_no_document_of_an_earlier_snapshot(servers)).await;
    servers.step(a_running_backup_is_listed_as_an_operation(servers)).await;
    servers.step(a_backup_that_fails_leaves_no_file(servers)).await;
    servers.step(whatever_was_put_or_updated_survives_backup_and_restore(&servers.client)).await;
}

/// Whether a process has a handler for SIGINT, number 2.
fn listens_for_interrupt(pid: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap().trim().to_owned();
    u64::from_str_radix(&caught, 16).unwrap() & 0b10 != 0
}
