//! Documents that no single message holds, and blocks that a disk has damaged.

use crate::shared::{Servers, create};
use phoenixmldb_client::documents::{MetadataChange, PutOptions};
use phoenixmldb_client::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, PutDocumentPiece, PutDocumentRequest};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::metrics::scrape;
use phoenixmldb_cluster_tests::secrets::refusal;
use phoenixmldb_cluster_tests::{
    LONG_TIMEOUTS, cli, cli_command, client, drill_size, formed, healthy, ok, single_with, stored, turn, until,
};
use phoenixmldb_engine::RocksEngine;
use phoenixmldb_local::LocalCluster;
use phoenixmldb_store::{Batch, Cf, Kv, keyspace};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{GroupId, ShardId};
use std::fmt::Write;
use std::path::Path;
use std::process::Stdio;

/// A document of so many items of about 1 KB, as the server writes it.
fn catalog(items: u32) -> String {
    let mut text = "<catalog>".to_owned();
    (0..items).for_each(|n| write!(text, "<item id=\"{n}\"><v>{n}</v><t>{}</t></item>", "äb ".repeat(250)).unwrap());
    text + "</catalog>"
}

async fn answer(client: &Client, query: &str) -> String {
    client.query(query).await.unwrap().items.into_iter().map(|item| item.text).collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_beyond_one_message_goes_in_and_out_whole() {
    let _turn = turn().await;
    let servers = Servers::start(1, 1, &[]).await;
    let client = &servers.client;
    let text = catalog(65_000);
    assert!(text.len() > DOCUMENT_BYTES_MAX);
    let file = |name: &str| servers.folder().join(name).to_str().unwrap().to_owned();
    let command = |args: &[&str]| cli_command(&client.nodes(), &[args, &["--timeout", "5m"]].concat());
    let run = |args: &[&str]| ok(&tokio::task::block_in_place(|| command(args).output().unwrap()));
    for container in ["shop", "copies"] {
        create(client, container, "", &[]).await;
    }
    std::fs::write(file("big.xml"), &text).unwrap();
    run(&["put", "shop", "big.xml", &file("big.xml")]);
    set_author(client).await;
    run(&["query", "replace value of node doc('shop/big.xml')/catalog/item[@id = '40000']/v with 'new'"]);
    let changed = text.replace("<v>40000</v>", "<v>new</v>");
    run(&["export", "shop", &file("out")]);
    assert!(std::fs::read_to_string(file("out/big.xml")).unwrap().trim_end() == changed, "the export differs");

    run(&["backup", "--to", &file("backup")]);
    run(&["restore", "--from", &file("backup"), "--container", "shop", "--as", "restored"]);
    assert!(run(&["get", "restored", "big.xml"]).trim_end() == changed, "the restored document differs");
    assert_eq!(run(&["metadata", "get", "restored", "big.xml", "by"]), "ann\n");

    // These differ from the first put only in how the command reads its input. Spaces in tags cost little, and are not stored.
    let text = catalog(1_000);
    let padded = text.replace("<item ", &format!("<item {}", " ".repeat(DOCUMENT_BYTES_MAX / 1_000)));
    std::fs::write(file("imported.xml"), &padded).unwrap();
    run(&["import", "copies", &file("imported.xml")]);
    tokio::task::block_in_place(|| {
        let mut put = command(&["put", "copies", "piped.xml"]).stdin(Stdio::piped()).spawn().unwrap();
        std::io::copy(&mut padded.as_bytes(), &mut put.stdin.take().unwrap()).unwrap();
        assert!(put.wait().unwrap().success());
    });
    for name in ["imported.xml", "piped.xml"] {
        assert!(stored(client, "copies", name).await.as_ref() == Some(&text), "{name} differs");
    }
}

async fn set_author(client: &Client) {
    let set = [("by".to_owned(), "ann".to_owned())].into();
    client.set_metadata("shop", "big.xml", MetadataChange { set, ..MetadataChange::default() }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streamed_document_and_its_versions_outlive_their_leader() {
    let _turn = turn().await;
    let mut servers = Servers::start(3, 1, &[]).await;
    let client = &servers.client.clone();
    create(client, "shop", "", &[]).await;
    // Even the short one takes several log entries.
    let text = catalog(drill_size(7_000, 72_000).try_into().unwrap());
    client.put_document_from("shop", "big.xml", || Ok(text.as_bytes()), PutOptions::default()).await.unwrap();
    let first = client.get_document("shop", "big.xml", Consistency::Strong).await.unwrap();
    assert!(first.content == text, "the text differs");

    // Neither change writes the document again, and the version before stays readable.
    set_author(client).await;
    client.execute("replace value of node doc('shop/big.xml')/catalog/item[@id = '4000']/v with 'new'").await.unwrap();
    assert_eq!(answer(client, "count(collection('shop')//item[v = 'new'])").await, "1");
    let leader = client.locate("shop", "big.xml").await.unwrap().leader;
    servers.cluster.node(&leader).unwrap().kill().unwrap();
    let version = first.document.unwrap().version;
    let old = client.get_document_at("shop", "big.xml", version, Consistency::Strong).await.unwrap();
    assert!(old.content == text, "the old version differs");
    assert!(
        stored(client, "shop", "big.xml").await == Some(text.replace("<v>4000</v>", "<v>new</v>")),
        "the text differs"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_is_cut_off_or_malformed_stores_nothing() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, client) = single_with(folder.path(), &["--shards", "1"]).await;
    client.create_container("shop", ContainerOptions::default(), false).await.unwrap();
    let (before, text) = (catalog(200), catalog(20_000));
    client.put_document("shop", "a.xml", before.clone()).await.unwrap();

    let broken = text.replace("<v>19000</v>", "<v>19000</w>");
    let error =
        refusal(client.put_document_from("shop", "a.xml", || Ok(broken.as_bytes()), PutOptions::default()).await);
    assert!(error.code == Code::MalformedDocument && error.message.contains("</w>"), "{error:?}");
    let only_new = PutOptions { no_overwrite: true, ..PutOptions::default() };
    let error = refusal(client.put_document_from("shop", "a.xml", || Ok(text.as_bytes()), only_new).await);
    assert_eq!(error.code, Code::DocumentExists);
    // The text is complete, but nobody has said so.
    let mut put = Some(PutDocumentRequest { container: "shop".into(), name: "a.xml".into(), ..Default::default() });
    let piece = |content: &[u8]| PutDocumentPiece { put: put.take(), content: content.to_vec().into(), is_last: false };
    let pieces: Vec<_> = text.as_bytes().chunks(1 << 20).map(piece).collect();
    let mut documents = DocumentServiceClient::connect(format!("http://{}", node.client)).await.unwrap();
    for (pieces, why) in [(pieces, "nothing was stored"), (vec![PutDocumentPiece::default()], "put")] {
        let status = documents.put_document_stream(tokio_stream::iter(pieces)).await.unwrap_err();
        assert!(status.code() == tonic::Code::InvalidArgument && status.message().contains(why), "{status}");
    }
    assert!(stored(&client, "shop", "a.xml").await == Some(before));

    // The node keeps the tree of a document that queries read, and never answers from that of another version.
    let count = "count(doc('shop/a.xml')//item)";
    assert_eq!([answer(&client, count).await, answer(&client, count).await], ["200", "200"]);
    client.put_document_from("shop", "a.xml", || Ok(text.as_bytes()), PutOptions::default()).await.unwrap();
    assert_eq!([answer(&client, count).await, answer(&client, count).await], ["20000", "20000"]);
    ok(&tokio::task::block_in_place(|| cli(&client.nodes(), &["query", "delete node doc('shop/a.xml')//item[1]"])))
        .clear();
    assert_eq!(answer(&client, count).await, "19999");
}

/// Only one node has the document, so the others fetch its blocks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_reads_the_blocks_that_it_needs_of_a_document() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let args = [LONG_TIMEOUTS, &["--replicas", "1", "--shards", "3"]].concat();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &args).unwrap();
    let shop = formed(&mut cluster).await;
    shop.create_container("shop", ContainerOptions::default(), false).await.unwrap();
    let person =
        |n: u32| format!("<p:person n='{n}' xmlns:q='q{n}'><name>N{n}<!--c--><q:i/></name><age>{n}</age></p:person>");
    let people: String = (0..1_000).map(person).collect();
    let text =
        format!("<site xmlns:p='p'>{0}<people xmlns:r='r'>{people}</people>{0}<age>x</age></site>", catalog(3_000));
    shop.put_document("shop", "a.xml", text).await.unwrap();
    let at = cluster.endpoints();
    let skipped = async || {
        let scraped = futures::future::join_all(at.iter().map(|node| scrape(node, "/metrics"))).await;
        scraped.iter().map(|node| node.sum("phoenixmldb_skipped_blocks_total")).sum::<f64>() as u64
    };
    let queries = [
        "doc('shop/a.xml')//Q{p}person[@n = 700]/name",
        "<r>{doc('shop/a.xml')/site/people/Q{p}person[last()]}</r>",
        "count(doc('shop/a.xml')/site/catalog), count(doc('shop/a.xml')//none)",
        "sum(doc('shop/a.xml')//age)",
        "doc('shop/a.xml')/site/catalog[2]/item[7]/v",
    ];
    let ask = async |node: &String, query: &str| {
        let found = client(vec![node.clone()]).query(query).await;
        let items =
            found.map(|found| found.items.into_iter().map(|item| (item.text, item.document)).collect::<Vec<_>>());
        items.map_err(|error| error.to_string())
    };
    let mut results = Vec::new();
    for query in queries {
        let before = skipped().await;
        results.push([ask(&at[0], query).await, ask(&at[1], query).await]);
        // The document has some 380 blocks. The very first query reads all, and the last one needs nearly all.
        assert!(query.contains("item") || skipped().await > before + 350, "{query}");
    }
    for (query, found) in queries.into_iter().zip(results) {
        let whole = ask(&at[2], &format!("{query} (: pragma no-index :)")).await;
        assert_eq!(found, [whole.clone(), whole], "{query}");
    }
    // A tree with some parts serves no query that needs more.
    assert_eq!(ask(&at[0], "count(doc('shop/a.xml')//*)").await.unwrap()[0].0, "22005");

    // Versions share their outlines with their blocks.
    let run = |args: &[&str]| ok(&tokio::task::block_in_place(|| cli(&at, args)));
    run(&["query", "replace value of node doc('shop/a.xml')/site/age with 500"]);
    let before = skipped().await;
    assert_eq!(ask(&at[2], queries[3]).await.unwrap()[0].0, "500000");
    assert!(skipped().await > before + 350);
    assert!(
        run(&["query", "--explain", queries[3]]).contains("projection read from large documents: age with its content")
    );
}

/// Changes one byte in the fourth block that a stopped node has of a shard.
fn damage(data: &Path, shard: u32) {
    // An earlier finding would keep the cluster from becoming healthy.
    drop(std::fs::remove_file(data.join("corruption.json")));
    let engine = RocksEngine::open(&data.join("datadb")).unwrap();
    let (key, block) =
        engine.snapshot().scan(Cf::Block, keyspace::shard_range(ShardId(shard))).nth(3).unwrap().unwrap();
    let (mut block, mut batch) = (block.to_vec(), Batch::default());
    block[100] ^= 1;
    batch.put(Cf::Block, key.to_vec(), block);
    engine.write(batch).unwrap();
    engine.flush().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_block_is_repaired_from_another_replica_or_named() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::combined(folder.path(), 3, &[LONG_TIMEOUTS, &["--shards", "1"]].concat()).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("shop", ContainerOptions::default(), false).await.unwrap();
    let (text, at) = (catalog(200), cluster.endpoints());
    let shard = client.put_document("shop", "a.xml", text.clone()).await.unwrap().document.unwrap().shard;
    let run = |args: &[&str]| ok(&tokio::task::block_in_place(|| cli(&at, args)));
    // The comparison also waits until every replica has the document.
    assert_eq!(run(&["check", "--shards"]).matches("3 equal").count(), 1);

    let group = GroupId::shard(ShardId(shard)).to_string();
    for reader in ["get", "query", "index"] {
        cluster.nodes[2].stop().unwrap();
        damage(&folder.path().join("node3"), shard);
        cluster.nodes[2].start().unwrap();
        healthy(&client).await;
        run(&["transfer-leadership", "--to", "node3", "--shard", &shard.to_string()]);
        // The command goes by heartbeats, which may be half a second old. Only the node itself knows.
        let leads =
            || async { scrape(&at[2], "/metrics").await.value("phoenixmldb_raft_leader", &[("group", &group)]) };
        until("node3 leads", || async { leads().await.is_some_and(|leads| leads > 0.0) }).await;
        match reader {
            "get" => assert!(stored(&client, "shop", "a.xml").await.as_ref() == Some(&text)),
            "query" => assert_eq!(answer(&client, "sum(collection('shop')//v)").await, "19900"),
            _ => run(&["index", "create", "shop", "v"]).clear(),
        }
        let counted = scrape(&at[2], "/metrics").await;
        let counts =
            ["phoenixmldb_damaged_blocks_total", "phoenixmldb_repaired_blocks_total"].map(|name| counted.sum(name));
        assert_eq!(counts.map(|count| count as u64), [1, 1], "{reader}");
        assert_eq!(run(&["check", "--shards"]).matches("3 equal").count(), 1);
    }

    // The finding outlasts the repair, and a restart.
    let is_reported = || async {
        let cluster = client.get_cluster().await.unwrap();
        let is_running = cluster.nodes.iter().all(|node| node.state == "healthy");
        is_running && cluster.problems.iter().any(|found| found.next.ends_with("rebuild-node node3"))
    };
    until("the corruption is reported", is_reported).await;
    cluster.nodes[2].stop().unwrap();
    until("node3 is down", || async { run(&["status"]).contains("node3: down") }).await;
    assert!(!run(&["status"]).contains("restart the node"));
    cluster.nodes[2].start().unwrap();
    until("the corruption is reported again", is_reported).await;

    cluster.stop().unwrap();
    cluster.nodes.iter().for_each(|node| damage(&folder.path().join(&node.name), shard));
    cluster.start().unwrap();
    healthy(&client).await;
    let got = refusal(client.get_document("shop", "a.xml", Consistency::Strong).await);
    for error in [got, refusal(client.query("sum(collection('shop')//v)").await)] {
        assert!(error.message.contains(&format!("block 3 of shop/a.xml in shard {shard} cannot be read")), "{error:?}");
    }
    client.put_document("shop", "a.xml", text.clone()).await.unwrap();
    assert!(stored(&client, "shop", "a.xml").await == Some(text));
}
