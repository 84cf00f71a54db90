//! Calls on a multiplexed stream get the same answers, permission checks and audit entries as unary calls.

use futures::StreamExt;
use futures::channel::mpsc;
use phoenixmldb_client::v1::multiplex_response::Result as Outcome;
use phoenixmldb_client::v1::multiplex_service_client::MultiplexServiceClient;
use phoenixmldb_client::v1::{
    Consistency, ContainerOptions, GetDocumentRequest, GetDocumentResponse, MultiplexRequest, MultiplexResponse,
    MultiplexedMethod,
};
use phoenixmldb_client::{Code, PublicError};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, user};
use phoenixmldb_cluster_tests::{drill_size, single_with, turn, until};
use prost::Message;
use tonic::{Status, Streaming};

struct Stream {
    requests: mpsc::UnboundedSender<MultiplexRequest>,
    responses: Streaming<MultiplexResponse>,
}

impl Stream {
    async fn open(address: &str) -> Self {
        let (requests, calls) = mpsc::unbounded();
        let mut client = MultiplexServiceClient::connect(format!("http://{address}")).await.unwrap();
        Self { requests, responses: client.multiplex(calls).await.unwrap().into_inner() }
    }

    async fn call(&mut self, method: i32, message: Vec<u8>) -> Outcome {
        let request = MultiplexRequest { id: 7, method, message: message.into(), timeout: "10S".to_owned() };
        self.requests.unbounded_send(request).unwrap();
        let response = self.responses.next().await.unwrap().unwrap();
        assert_eq!(response.id, 7);
        response.result.unwrap()
    }

    async fn get(&mut self, name: &str) -> Outcome {
        let get = GetDocumentRequest { container: "orders".into(), name: name.into(), ..Default::default() };
        self.call(MultiplexedMethod::GetDocument.into(), get.encode_to_vec()).await
    }
}

fn code(outcome: Outcome) -> Option<Code> {
    let Outcome::Failure(status) = outcome else { return None };
    Some(PublicError::from(&Status::with_details(status.code.into(), status.message, status.details)).code)
}

fn large() -> String {
    format!("<a>{}</a>", "x".repeat(100_000))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bad_call_fails_alone_and_a_stopping_node_closes_the_stream() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single_with(folder.path(), &["--shards", "2"]).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    client.put_document("orders", "a.xml", "<a/>").await.unwrap();
    client.put_document("orders", "large.xml", large()).await.unwrap();

    let mut stream = Stream::open(&node.client).await;
    assert_eq!(code(stream.get("missing.xml").await), Some(Code::DocumentNotFound));
    assert_eq!(code(stream.call(99, Vec::new()).await), Some(Code::InvalidArgument));
    assert!(code(stream.call(MultiplexedMethod::PutDocument.into(), vec![0xff; 9]).await).is_some());
    assert_eq!(stream.get("large.xml").await, Outcome::TooLarge(true));
    let Outcome::Message(found) = stream.get("a.xml").await else { panic!("the stream has not survived") };
    assert_eq!(GetDocumentResponse::decode(found).unwrap().content, "<a/>");

    let mut oversized = Stream::open(&node.client).await;
    let request = MultiplexRequest { message: large().into(), ..MultiplexRequest::default() };
    oversized.requests.unbounded_send(request).unwrap();
    let error = PublicError::from(&oversized.responses.next().await.unwrap().unwrap_err());
    assert!(error.code == Code::InvalidArgument && error.help.contains("unary"), "{error:?}");

    let stopping = tokio::task::spawn_blocking(move || node.stop().unwrap());
    assert_eq!(stream.responses.next().await.unwrap().unwrap().result, Some(Outcome::Closing(true)));
    stream.requests.close_channel();
    assert!(stream.responses.next().await.is_none());
    stopping.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_on_a_stream_is_authorized_and_audited() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (node, open) = single_with(folder.path(), &["--shards", "1", "--audit-reads"]).await;
    open.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    open.put_document("orders", "a.xml", "<a/>").await.unwrap();
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = user(std::slice::from_ref(&node.client), "anna");

    let mut stream = Stream::open(&node.client).await;
    assert_eq!(code(stream.get("a.xml").await), None);
    anna.set_role("anonymous", vec!["put".into()]).await.unwrap();
    assert_eq!(code(stream.get("a.xml").await), Some(Code::PermissionDenied));

    let outcomes = || {
        let log = std::fs::read_to_string(folder.path().join("local/audit.log")).unwrap();
        let lines = log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        let gets = lines.filter(|line| line["call"] == "phoenixmldb.v1.DocumentService/GetDocument");
        gets.map(|line| line["outcome"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    until("both calls are in the audit log", || async { outcomes() == ["OK", "PERMISSION_DENIED"] }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_busy_client_mixes_sizes_and_errors_across_a_restart() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, client) = single_with(folder.path(), &["--shards", "2"]).await;
    client.create_container("orders", ContainerOptions::default(), false).await.unwrap();
    for _ in 0..2 {
        let calls = futures::stream::iter(0..drill_size(100, 300)).map(async |number| {
            let name = format!("{number}.xml");
            let text = if number % 50 == 49 { large() } else { format!("<n>{number}</n>") };
            client.put_document("orders", &name, text.clone()).await.unwrap();
            assert_eq!(client.get_document("orders", &name, Consistency::Strong).await.unwrap().content, text);
            let malformed = client.put_document("orders", &name, "<n>").await.unwrap_err();
            assert_eq!(malformed.code(), Some(Code::MalformedDocument));
        });
        calls.buffer_unordered(16).count().await;
        node.kill().unwrap();
        node.start().unwrap();
        until("the node serves", || async { client.document_exists("orders", "0.xml").await.is_ok() }).await;
    }
}
