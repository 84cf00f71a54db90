//! Binary documents beside XML and JSON: in queries, transactions, exports and backups.

use crate::shared::Servers;
use phoenixmldb_client::documents::{ListOptions, PutOptions, ReadOptions};
use phoenixmldb_client::v1::{ByteRange, Consistency, ContainerOptions};
use phoenixmldb_client::{Client, Code, TransactionOptions};
use phoenixmldb_cluster_tests::random::{self, Draw};
use phoenixmldb_cluster_tests::{cli, ok, refused};
use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};
use std::collections::BTreeMap;

/// The size of a stored block, around which lengths are drawn.
const BLOCK: usize = 16 * 1024;

#[derive(PartialEq, Eq, Debug)]
struct Stored {
    media_type: String,
    content: Vec<u8>,
    metadata: BTreeMap<String, String>,
}

async fn contents(client: &Client, container: &str) -> BTreeMap<String, Stored> {
    let mut all = BTreeMap::new();
    for info in client.list_documents_with(container, ListOptions::default()).await.unwrap().documents {
        let got = client.get_document(container, &info.name, Consistency::Strong).await.unwrap();
        let metadata = got.metadata.unwrap_or_default().values;
        all.insert(info.name, Stored { media_type: info.media_type, content: got.content.to_vec(), metadata });
    }
    all
}

/// Stores generated documents, every second one as a binary document, and returns the binary ones.
async fn fill(client: &Client, container: &str, seed: u64) -> BTreeMap<String, Stored> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let mut binary = BTreeMap::new();
    for (number, document) in Draw::new(seed).documents(48).into_iter().enumerate() {
        let options = PutOptions { metadata: Some(document.metadata), ..PutOptions::default() };
        if number % 2 == 0 {
            client.put_document_with(container, &document.name, document.text, options).await.unwrap();
            continue;
        }
        // The largest is uploaded in several log entries, and is a long line in a backup.
        let length = if number == 1 { 9 << 20 } else { [0, 1, BLOCK, BLOCK + 1, 3 * BLOCK - 1][number / 2 % 5] };
        let content: Vec<u8> = match number % 7 {
            2 => document.text.into_bytes(),
            3 => b"PK\x03\x04 is no archive".to_vec(),
            _ => {
                let mut noise = vec![0; length];
                rng.fill_bytes(&mut noise);
                noise
            }
        };
        let media_type = ["image/png", "application/json", "text/css; charset=latin1"][rng.random_range(0..3_usize)];
        let metadata = options.metadata.clone().unwrap();
        let open = || Ok(std::io::Cursor::new(content.clone()));
        client.put_binary_from(container, &document.name, media_type, open, options).await.unwrap();

        let from = rng.random_range(0..=content.len());
        let range = ByteRange { offset: from as i64, length: Some(2 * BLOCK as u64) };
        let part = client.read_range(container, &document.name, range, ReadOptions::default()).await.unwrap();
        assert!(part.whole().await.unwrap().content[..] == content[from..content.len().min(from + 2 * BLOCK)]);
        binary.insert(document.name, Stored { media_type: media_type.to_owned(), content, metadata });
    }
    binary
}

async fn check_queries(client: &Client) {
    let at = &client.nodes();
    let query = |text: &str| ok(&cli(at, &["query", text])).lines().collect::<Vec<_>>().join(" ");
    let options = ContainerOptions { indexes: vec!["a".into()], ..ContainerOptions::default() };
    client.create_container("site", options, false).await.unwrap();
    client.put_document("site", "a.xml", "<r><a>1</a></r>").await.unwrap();
    client.put_document("site", "b.css", "<r><a>1</a></r>").await.unwrap();
    client.put_document("site", "c.xml", "<r><a>2</a></r>").await.unwrap();
    let counts = ["count(collection('site'))", "count(collection('site')//a)", "count(collection('site')/r[a = '1'])"];
    assert_eq!(counts.map(query), ["3", "3", "2"]);

    let txn = client.begin(TransactionOptions::default()).await.unwrap();
    let css = "text/css; charset=iso-8859-1";
    txn.put_binary("site", "b.css", css, b"caf\xE9".to_vec(), PutOptions::default()).await.unwrap();
    assert_eq!(txn.get("site", "b.css").await.unwrap().content[..], b"caf\xE9"[..]);
    txn.commit().await.unwrap();

    assert_eq!(counts.map(query), ["2", "2", "1"]);
    assert_eq!(client.get_container("site").await.unwrap().documents, 3);
    assert_eq!(query("uri-collection('site') ! substring-after(., 'site/')"), "a.xml b.css c.xml");
    assert_eq!(query("unparsed-text('site/b.css')"), "café");
    assert_eq!(query("string(xs:hexBinary(dbxml:binary-doc('site/b.css')))"), "636166E9");
    assert_eq!(query("string(doc-available('site/b.css'))"), "false");
    let (_, error) = refused(&cli(at, &["query", "doc('site/b.css')"]));
    assert!(error.contains("FODC0002") && error.contains("binary-doc"), "{error}");
    assert_eq!(cli(at, &["get", "site", "b.css"]).stdout, b"caf\xE9");
    let unnamed = client.put_binary("site", "d", "", "<a/>", PutOptions::default()).await;
    assert_eq!(unnamed.unwrap_err().code(), Some(Code::InvalidArgument));
}

pub(super) async fn json_and_binary_documents_survive_export_and_backup(servers: &Servers) {
    let client = &servers.client;
    let seed = random::seed();
    let file = |name: &str| servers.folder().join(name).display().to_string();
    let at = &client.nodes();
    let mut expected = BTreeMap::new();
    for (container, shard_key_path) in [("plain", ""), ("keyed", "/map/k")] {
        let options = ContainerOptions { shard_key_path: shard_key_path.into(), ..ContainerOptions::default() };
        client.create_container(container, options, false).await.unwrap();
        let binary = Box::pin(fill(client, container, seed)).await;
        let stored = contents(client, container).await;
        assert_eq!(stored.len(), 48);
        for (name, document) in &binary {
            assert!(stored.get(name) == Some(document), "{name} in {:?}", stored.keys());
        }

        let copy = format!("{container}-copy");
        client.create_container(&copy, ContainerOptions::default(), false).await.unwrap();
        drop(ok(&cli(at, &["export", container, &file(&copy)])));
        drop(ok(&cli(at, &["import", &copy, &file(&copy)])));
        assert!(contents(client, &copy).await == stored, "{copy}");
        client.delete_container(&copy, false).await.unwrap();
        expected.insert(container, stored);
    }

    drop(ok(&cli(at, &["backup", "--to", &file("all.tar")])));
    for container in expected.keys() {
        client.delete_container(container, false).await.unwrap();
    }
    drop(ok(&cli(at, &["restore", "--from", &file("all.tar")])));
    for (container, stored) in &expected {
        assert!(contents(client, container).await == *stored, "{container}");
    }
    Box::pin(check_queries(client)).await;
}
