//! Many documents in one call. Each is stored or refused by itself, and a repeated call changes nothing. A read returns
//! what single reads would, as far as it fits.

use crate::shared::{Servers, document};
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_client::v1::{self, Consistency, ContainerOptions, PutDocumentsRequest, WriteId};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::secrets::refusal;

async fn count(client: &Client, container: &str) -> String {
    client.query(&format!("count(collection('{container}'))")).await.unwrap().items[0].text.clone()
}

/// `address` is that of any node.
async fn check_keyed_batches(client: &Client, address: &str) {
    let keyed = ContainerOptions { shard_key_path: "/a/@k".into(), ..ContainerOptions::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    let mut all: Vec<NewDocument> =
        (0..40).map(|number| document(number.to_string(), format!("<a k='{number}'/>"))).collect();
    all[7].metadata = Some([("status".to_owned(), "new".to_owned())].into());
    all.insert(0, document("no-key", "<a/>"));
    let results = client.put_documents("keyed", all).await.unwrap();
    assert!(results[0].as_ref().is_err_and(|error| error.code.concerns_one_document()), "{:?}", results[0]);
    let created: Vec<_> = results[1..].iter().map(|result| result.as_ref().unwrap()).collect();
    assert!(created.iter().all(|info| info.version == created[0].version), "the batch commits once");

    // Odd documents get another key and move, even ones stay, and the last twenty are new.
    let content = |number: usize| format!("<a k=\"{}\">second</a>", number + number % 2 * 100);
    let documents = (0..60_usize).map(|number| v1::NewDocument {
        name: number.to_string(),
        content: content(number).into(),
        ..v1::NewDocument::default()
    });
    let write_id = Some(WriteId { session: vec![8; 16].into(), sequence: 1, ..WriteId::default() });
    let call = PutDocumentsRequest { container: "keyed".into(), documents: documents.collect(), write_id };
    let mut node = DocumentServiceClient::connect(format!("http://{address}")).await.unwrap();
    let first = node.put_documents(call.clone()).await.unwrap().into_inner();
    for (number, result) in first.results.iter().enumerate() {
        let read = client.get_document("keyed", &number.to_string(), Consistency::Strong).await.unwrap();
        assert_eq!(&read.content[..], content(number).as_bytes());
        assert_eq!(read.document, result.document);
        assert_eq!(read.metadata.unwrap_or_default().values.len(), usize::from(number == 7));
    }
    assert_eq!(count(client, "keyed").await, "60", "no document remains on its old shard");

    client.put_document("keyed", "3", "<a k='3'>later</a>").await.unwrap();
    client.delete_document("keyed", "0", false).await.unwrap();
    assert_eq!(node.put_documents(call).await.unwrap().into_inner(), first);
    let read = client.get_document("keyed", "3", Consistency::Strong).await.unwrap();
    assert!(read.content.ends_with(b"later</a>"));
    assert_eq!(count(client, "keyed").await, "59");
}

/// Reads `names` in one call, compares the result with single reads, and returns the omitted names.
async fn read_together(client: &Client, container: &str, names: Vec<String>, at: Option<u64>) -> Vec<String> {
    let batch = client.get_documents(container, names.clone(), Consistency::Strong, at).await.unwrap();
    let at = batch.read.unwrap().read_timestamp;
    let mut expected = Vec::new();
    for name in names.iter().filter(|name| !batch.omitted.contains(name)) {
        match client.get_document_at(container, name, at, Consistency::Strong).await {
            Ok(single) => expected.push(v1::GetDocumentResponse { read: None, ..single }),
            Err(error) => assert_eq!(error.code(), Some(Code::DocumentNotFound)),
        }
    }
    assert!(!expected.is_empty() && batch.documents == expected);
    batch.omitted
}

async fn check_batch_reads(client: &Client) {
    let numbered = |suffix: &str| (0..100).rev().map(|number| format!("{number}{suffix}")).collect::<Vec<_>>();
    assert_eq!(read_together(client, "keyed", numbered(""), None).await, [""; 0]);
    let before = client.put_document("c", "large.xml", format!("<a>{}</a>", "x".repeat(9 << 20))).await.unwrap();
    client.delete_document("c", "5.xml", false).await.unwrap();
    let names = [numbered(".xml"), ["large.xml", "j.json", "none.xml"].map(String::from).into()].concat();
    for at in [None, Some(before.document.unwrap().version)] {
        assert_eq!(read_together(client, "c", names.clone(), at).await, ["large.xml"]);
    }
    let read = async |container, names: Vec<String>, at| {
        client.get_documents(container, names, Consistency::Strong, at).await.map(|batch| batch.documents.len())
    };
    assert_eq!(read("c", Vec::new(), None).await.unwrap(), 0);
    assert_eq!(refusal(read("none", numbered(""), None).await).code, Code::ContainerNotFound);
    let too_many = (0..1_001).map(|number| number.to_string()).collect();
    for (names, at, reason) in [
        (too_many, None, "exceed the limit of 1000"),
        (vec!["a".to_owned(); 2], None, "more than once"),
        (vec!["a?b".to_owned()], None, "a?b"),
        (numbered(".xml"), Some(u64::MAX), "in the future"),
    ] {
        let refused = refusal(read("c", names, at).await);
        assert!(refused.code == Code::InvalidArgument && refused.message.contains(reason), "{refused:?}");
    }
}

pub(super) async fn many_documents_are_put_and_read_in_one_call(servers: &Servers) {
    let client = &servers.client;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let mut all: Vec<NewDocument> = (0..500).map(|number| document(format!("{number}.xml"), "<a/>")).collect();
    all[7].metadata = Some([("status".to_owned(), "new".to_owned())].into());
    all.extend([
        document("bad.xml", "<a>"),
        document("a?b", "<a/>"),
        document("7.xml", "<b/>"),
        document("j.json", "{\"a\":1}"),
    ]);
    let results = client.put_documents("c", all).await.unwrap();
    assert_eq!(results.len(), 504);
    let code = |at: usize| results[at].as_ref().map(|_| ()).map_err(|error| error.code);
    assert_eq!([code(0), code(499), code(503)], [Ok(()); 3]);
    let invalid = Err(Code::InvalidArgument);
    assert_eq!([code(500), code(501), code(502)], [Err(Code::MalformedDocument), invalid, invalid]);
    assert_eq!(count(client, "c").await, "501");
    let read = client.get_document("c", "7.xml", Consistency::Strong).await.unwrap();
    assert_eq!((&read.content[..], read.metadata.unwrap().values["status"].as_str()), (&b"<a/>"[..], "new"));
    assert_eq!(read.document.unwrap().version, results[7].as_ref().unwrap().version);

    // The answer to a call was lost, and it comes again after a later write.
    let mut node = DocumentServiceClient::connect(format!("http://{}", servers.cluster.nodes[1].client)).await.unwrap();
    let documents = (0..40).map(|number| v1::NewDocument {
        name: format!("{number}.xml"),
        content: "<first/>".into(),
        ..v1::NewDocument::default()
    });
    let write_id = Some(WriteId { session: vec![7; 16].into(), sequence: 1, ..WriteId::default() });
    let call = PutDocumentsRequest { container: "c".into(), documents: documents.collect(), write_id };
    let first = node.put_documents(call.clone()).await.unwrap().into_inner();
    client.put_document("c", "3.xml", "<later/>").await.unwrap();
    assert_eq!(node.put_documents(call).await.unwrap().into_inner(), first);
    let read = client.get_document("c", "3.xml", Consistency::Strong).await.unwrap();
    assert_eq!(&read.content[..], b"<later/>");

    Box::pin(check_keyed_batches(client, &servers.cluster.nodes[1].client)).await;

    assert_eq!(
        client.put_documents("none", vec![document("a", "<a/>")]).await.unwrap_err().code(),
        Some(Code::ContainerNotFound)
    );
    let many = (0..1_001).map(|number| document(number.to_string(), "<a/>")).collect();
    let too_many = refusal(client.put_documents("c", many).await);
    assert!(too_many.code == Code::TooLarge && too_many.message.contains("1001 documents"), "{too_many:?}");
    // 12 KB of text that expand to 7 MB.
    let expanding = format!("<!DOCTYPE a [<!ENTITY e '{}'>]><a>{}</a>", "x".repeat(10_000), "&e;".repeat(700));
    let expanding = (0..50).map(|number| document(number.to_string(), expanding.as_str())).collect();
    let too_large = refusal(client.put_documents("c", expanding).await);
    assert!(too_large.code == Code::TooLarge && too_large.message.contains("the encoded batch"), "{too_large:?}");
    assert_eq!(count(client, "c").await, "501");
    Box::pin(check_batch_reads(client)).await;
    Box::pin(check_bulk_loads(client)).await;
}

async fn check_bulk_loads(client: &Client) {
    client.create_container("many", ContainerOptions::default(), false).await.unwrap();
    let good = (0..1_100).map(|number| document(number.to_string(), "<a/>"));
    let all = [document("bad", "<a>")].into_iter().chain(good).chain([document("1099", "<last/>")]);
    let error = client.put_many("many", all).await.unwrap_err();
    let rejected: Vec<_> = error.rejected.iter().map(|it| (it.name.as_str(), it.error.code)).collect();
    assert_eq!((error.stored, rejected), (1_101, vec![("bad", Code::MalformedDocument)]), "{error}");
    assert_eq!(&client.get_document("many", "1099", Consistency::Strong).await.unwrap().content[..], b"<last/>");
    assert_eq!(client.put_many("many", [document("bad", "<a/>")]).await.unwrap(), 1);
    let error = client.put_many("none", [document("a", "<a/>")]).await.unwrap_err();
    assert_eq!(error.interruption.unwrap().code(), Some(Code::ContainerNotFound));
}
