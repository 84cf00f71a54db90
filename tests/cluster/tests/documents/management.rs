//! Folders as collections, and queries and commands that store, copy, move and delete documents.

use crate::shared::{Servers, step};
use phoenixmldb_client::transfer::{Transfer, TransferOptions};
use phoenixmldb_client::v1::{ContainerOptions, Isolation};
use phoenixmldb_client::{Client, ClusterClientOptions, Code, Credentials, TransactionOptions};
use phoenixmldb_cluster_tests::secrets::PASSWORD;
use phoenixmldb_cluster_tests::{cli, ok, refused, stored};

async fn texts(client: &Client, query: &str) -> String {
    crate::shared::texts(client, query).await.join(" ")
}

async fn names(client: &Client, collection: &str) -> String {
    texts(client, &format!("uri-collection('{collection}') ! substring-after(substring-after(., '///'), '/')")).await
}

async fn metadata(client: &Client, uri: &str) -> String {
    let pairs = "map:for-each(dbxml:metadata($d), function($k, $v) { $k || '=' || $v })";
    texts(client, &format!("let $d := doc('{uri}') return sort({pairs})")).await
}

async fn update(client: &Client, query: &str) {
    client.execute(query).await.unwrap_or_else(|error| panic!("{query}: {error}"));
}

async fn a_folder_is_a_collection(client: &Client) {
    update(client, "('2025/a', '2026/a', '2026/05/b', '20260/c', '2026') ! dbxml:put('f/' || ., <o n='{.}'/>)").await;
    for uri in ["f/2026", "f/2026/", "phoenixmldb:///f/2026/"] {
        assert_eq!(names(client, uri).await, "2026/05/b 2026/a", "{uri}");
        assert_eq!(texts(client, &format!("count(collection('{uri}')), count(collection('f'))")).await, "2 5");
    }
    let join = "for $a in collection('f/2026'), $b in collection('f') where $a/o/@n = $b/o/@n return string($b/o/@n)";
    assert_eq!(texts(client, join).await, "2026/05/b 2026/a");
    assert_eq!(texts(client, "count(collection('f/none'))").await, "0");
    assert!(client.query("collection('f/a//b')").await.is_err());

    for (other, conflicts) in [("2025/new", false), ("2026/new", true)] {
        let options = TransactionOptions { isolation: Isolation::Serializable, ..TransactionOptions::default() };
        let txn = client.begin(options).await.unwrap();
        txn.execute("dbxml:put('f/elsewhere', <o/>), dbxml:put('f/2026/05/b', <o n='own'/>)").await.unwrap();
        let seen =
            txn.execute("string-join(collection('f/2026')/o/@n, ' '), count(collection('f/2026'))").await.unwrap();
        assert_eq!(seen.items.iter().map(|item| item.text.as_str()).collect::<Vec<_>>(), ["own 2026/a", "2"]);
        client.put_document("f", other, "<o/>").await.unwrap();
        let code = txn.commit().await.err().and_then(|error| error.code());
        assert_eq!(code, conflicts.then_some(Code::TxnConflict), "{other}");
    }
}

async fn documents_take_their_metadata_and_format_along(client: &Client) {
    update(client, "dbxml:put('c/a', <o k='1'/>, map { 'metadata': map { 'by': 'ann', 'n': 1 }, 'if-version': 0 })")
        .await;
    update(client, "let $d := doc('c/a') return (put($d, 'c/b'), delete node $d)").await;
    assert_eq!(metadata(client, "c/b").await, "by=ann n=1");
    update(
        client,
        "dbxml:move('c/b', 'keyed/b'), replace value of node doc('c/b')/o/@k with 2, \
         dbxml:remove-metadata('keyed/b', 'n'), dbxml:set-metadata('keyed/b', 'state', 'done'), dbxml:put('c/b', <new/>)",
    )
    .await;
    assert_eq!(metadata(client, "keyed/b").await, "by=ann state=done");
    assert_eq!(metadata(client, "c/b").await, "", "the new document at the old name inherits nothing");
    update(client, "dbxml:put('keyed/c', <o k='3'/>)").await;
    update(client, "dbxml:move('keyed/b', 'keyed/c'), dbxml:move('keyed/c', 'keyed/b')").await;
    update(client, "dbxml:set-metadata(collection('keyed')[o/@k = '3'], map { 'state': 'new' })").await;
    let by_key = "('2', '3') ! (let $k := . return collection('keyed')[o/@k = $k] ! dbxml:metadata('dbxml:name'))";
    assert_eq!(texts(client, by_key).await, "c b");
    assert_eq!(metadata(client, "keyed/b").await, "state=new");

    update(client, "dbxml:put('c/j', map { 'a': [1, ()] }), put(document { <map><b>x</b></map> }, 'c/k.json')").await;
    update(client, "dbxml:copy('c/j', 'c/j2'), put(<array><_>y</_></array>, 'c/j')").await;
    for (name, text) in [("j2", r#"{"a":[1,null]}"#), ("k.json", r#"{"b":"x"}"#), ("j", r#"["y"]"#)] {
        assert_eq!(stored(client, "c", name).await.as_deref(), Some(text));
    }
    update(client, "dbxml:put('c/t', xs:hexBinary('3C3C'), map { 'media-type': 'text/plain' })").await;
    update(client, "dbxml:move('c/t', 'keyed/files/t')").await;
    assert_eq!(stored(client, "keyed", "files/t").await.as_deref(), Some("<<"));
    assert_eq!(names(client, "keyed/files").await, "files/t");
}

async fn a_refused_update_changes_nothing(client: &Client) {
    let version = texts(client, "dbxml:metadata(doc('c/b'), 'dbxml:version')").await;
    for (query, code, words) in [
        ("dbxml:copy('c/b', 'c/j')", Code::DocumentExists, "c/j"),
        ("dbxml:move('c/none', 'c/x')", Code::DocumentNotFound, "c/none"),
        ("dbxml:delete('c/none')", Code::DocumentNotFound, "c/none"),
        ("dbxml:set-metadata('c/none', 'k', 1)", Code::DocumentNotFound, "c/none"),
        ("dbxml:put('c/b', <a/>, map { 'if-version': 0 })", Code::VersionConflict, "c/b"),
        ("dbxml:copy('c/b', 'keyed/x')", Code::ShardKeyMissing, "keyed/x"),
        ("put(<a/>, 'c/my file'), dbxml:copy('c/b', 'c/my%20file')", Code::QueryDynamic, "more than one"),
        ("dbxml:set-metadata('c/b', 'k', 1), dbxml:set-metadata('/c/b', 'k', 2)", Code::QueryDynamic, "two values"),
        ("dbxml:set-metadata('c/b', 'dbxml:name', 1)", Code::QueryDynamic, "reserved"),
    ] {
        let error = client.execute(&format!("dbxml:put('c/witness', <a/>), {query}")).await.unwrap_err();
        assert_eq!(error.code(), Some(code), "{query}: {error}");
        assert!(error.to_string().contains(words), "{query}: {error}");
    }
    update(client, &format!("dbxml:delete('c/b', map {{ 'if-version': {version} }})")).await;
    update(client, "dbxml:delete('c/b', map { 'if-exists': true() })").await;
    assert_eq!(names(client, "c").await, "j j2 k.json");
}

async fn commands_never_overwrite_silently(client: &Client, at: &[String]) {
    for name in ["in/it's {$x}.xml", "in/z.xml", "out/z.xml"] {
        client.put_document("m", name, "<a/>").await.unwrap();
    }
    let (_, error) = refused(&cli(at, &["mv", "m", "in/", "out/", "--prefix"]));
    assert!(error.contains("m/out/z.xml already exists") && error.contains("--overwrite"), "{error}");
    assert_eq!(names(client, "m/out").await, "out/z.xml");
    assert_eq!(ok(&cli(at, &["mv", "m", "in/", "out/", "--prefix", "--overwrite"])), "2 documents moved\n");
    assert_eq!(names(client, "m/in").await, "");
    ok(&cli(at, &["cp", "m", "out/it's {$x}.xml", "copies/", "--to-container", "c"])).clear();
    assert!(stored(client, "c", "copies/it's {$x}.xml").await.is_some());
    let (_, error) = refused(&cli(at, &["mv", "m", "out/", "out/2/", "--prefix", "--overwrite", "--batch-size", "1"]));
    assert!(error.contains("one prefix contains the other"), "{error}");
}

async fn each_update_needs_its_permissions(open: &Client, at: &[String]) {
    let signed_in = |credentials| {
        Client::new(ClusterClientOptions { nodes: at.to_vec(), credentials: Some(credentials), ..Default::default() })
            .unwrap()
    };
    open.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let admin = signed_in(Credentials::Password { user: "root".into(), password: PASSWORD.into() });
    admin.require_login(true).await.unwrap();
    let grants = vec!["query:c".into(), "query,put:m".into(), "put,delete:f".into()];
    admin.set_role("clerk", grants).await.unwrap();
    admin.add_user("clerk", None, vec!["clerk".into()]).await.unwrap();
    let clerk = signed_in(Credentials::Key(admin.create_key("clerk", None).await.unwrap().key));

    assert_eq!(texts(&clerk, "dbxml:containers()").await, "c f m");
    assert_eq!(texts(&admin, "dbxml:containers()").await, "c f keyed m");
    for query in [
        "dbxml:put('c/x', map { })",
        "dbxml:copy('m/out/z.xml', 'c/x')",
        "dbxml:copy('f/2026/a', 'm/x')",
        "dbxml:move('c/j', 'm/x')",
        "dbxml:move('m/out/z.xml', 'm/x'), dbxml:put('m/out/z.xml', <a/>)",
        "dbxml:delete('m/none', map { 'if-exists': true() })",
        "dbxml:set-metadata('c/j', 'k', 1)",
        "dbxml:remove-metadata('c/j', 'k')",
        "count(collection('f/2026'))",
    ] {
        assert_eq!(clerk.execute(query).await.unwrap_err().code(), Some(Code::PermissionDenied), "{query}");
    }
    let hidden = clerk.execute("dbxml:copy('keyed/b', 'm/x')").await.unwrap_err().to_string();
    let missing = clerk.execute("dbxml:copy('other/b', 'm/x')").await.unwrap_err().to_string();
    assert_eq!(hidden.replace("keyed", "other"), missing);
    update(&clerk, "dbxml:set-metadata('f/2026/a', 'k', 1)").await;
    update(&clerk, "dbxml:copy('c/j', 'm/x'), dbxml:delete('f/2026/a')").await;
    let transfers = [Transfer::within("m", "x", "y")];
    clerk.copy_documents(&transfers, TransferOptions::default()).await.unwrap();
    let error = clerk.move_documents(&transfers, TransferOptions { overwrite: true }).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::PermissionDenied));
}

/// Leaves the server secured.
pub(super) async fn queries_and_commands_manage_documents(servers: &Servers) {
    let client = &servers.client;
    let at = &servers.endpoints();
    for name in ["c", "f", "m"] {
        client.create_container(name, ContainerOptions::default(), false).await.unwrap();
    }
    let keyed = ContainerOptions { shard_key_path: "/o/@k".into(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    step(a_folder_is_a_collection(client)).await;
    step(documents_take_their_metadata_and_format_along(client)).await;
    step(a_refused_update_changes_nothing(client)).await;
    step(commands_never_overwrite_silently(client, at)).await;
    step(each_update_needs_its_permissions(client, at)).await;
}
