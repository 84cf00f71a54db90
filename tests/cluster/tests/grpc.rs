//! What gRPC tools and clients in other languages rely on: reflection, health checks, errors with `google.rpc` details,
//! deadlines, and HTTP on the same port.

use phoenixmldb_client::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_client::v1::query_service_client::QueryServiceClient;
use phoenixmldb_client::v1::{
    ContainerOptions, DeleteDocumentRequest, ExecuteRequest, GetDocumentRequest, PutDocumentRequest, WriteId,
};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, cli, client, formed, http, ok, refused, single_with, turn};
use phoenixmldb_local::LocalCluster;
use tokio_stream::StreamExt;
use tonic::{Code, Request, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;
use tonic_reflection::pb::v1::{ServerReflectionRequest, ServerReflectionResponse};
use tonic_types::StatusExt;

const SERVICES: [&str; 5] = [
    "phoenixmldb.admin.v1.ClusterService",
    "phoenixmldb.v1.ContainerService",
    "phoenixmldb.v1.DocumentService",
    "phoenixmldb.v1.QueryService",
    "phoenixmldb.v1.TransactionService",
];

async fn reflected(channel: tonic::transport::Channel, ask: MessageRequest) -> Result<MessageResponse, Status> {
    let asked = ServerReflectionRequest { host: String::new(), message_request: Some(ask) };
    let mut client = ServerReflectionClient::new(channel);
    let mut answers = client.server_reflection_info(tokio_stream::once(asked)).await.unwrap().into_inner();
    let answer: ServerReflectionResponse = answers.next().await.unwrap()?;
    Ok(answer.message_response.unwrap())
}

/// The reason and one field of `google.rpc.ErrorInfo`.
fn info(status: &Status, field: &str) -> (String, String) {
    let info = status.get_details_error_info().unwrap();
    assert_eq!(info.domain, "phoenixmldb");
    (info.reason, info.metadata.get(field).cloned().unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_port_serves_grpc_reflection_health_and_http() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (mut node, ours) = single_with(folder.path(), &["--shards", "2"]).await;
    let at = node.client.clone();
    ours.create_container("c", ContainerOptions::default(), false).await.unwrap();
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{at}")).unwrap().connect().await.unwrap();

    // Reflection lists the public services, and hides the internal ones.
    let MessageResponse::ListServicesResponse(listed) =
        reflected(channel.clone(), MessageRequest::ListServices(String::new())).await.unwrap()
    else {
        panic!("a list of services")
    };
    let names: Vec<String> = listed.service.into_iter().map(|service| service.name).collect();
    assert!(SERVICES.iter().all(|name| names.iter().any(|known| known == name)), "{names:?}");
    assert!(names.iter().all(|name| !name.contains("internal")), "{names:?}");
    let symbol = |name: &str| MessageRequest::FileContainingSymbol(name.to_owned());
    for name in [SERVICES[2], "google.rpc.ErrorInfo", "google.rpc.RetryInfo"] {
        let described = reflected(channel.clone(), symbol(name)).await;
        assert!(matches!(described, Ok(MessageResponse::FileDescriptorResponse(_))), "{name}: {described:?}");
    }
    let described = reflected(channel.clone(), symbol("phoenixmldb.internal.v1.ShardService")).await;
    assert!(!matches!(described, Ok(MessageResponse::FileDescriptorResponse(_))), "{described:?}");

    // A strong read reports a timestamp at which it can be repeated.
    ours.put_document("c", "read.xml", "<first/>").await.unwrap();
    let get = async |at_timestamp: Option<u64>| {
        let asked =
            GetDocumentRequest { container: "c".into(), name: "read.xml".into(), at_timestamp, ..Default::default() };
        DocumentServiceClient::new(channel.clone()).get_document(asked).await.unwrap().into_inner()
    };
    let first = get(None).await;
    ours.put_document("c", "read.xml", "<second/>").await.unwrap();
    assert_eq!(get(Some(first.read.unwrap().read_timestamp)).await.document, first.document);
    ours.delete_document("c", "read.xml", false).await.unwrap();

    // The health of the node and of each service.
    for service in SERVICES.into_iter().chain([""]) {
        let asked = HealthCheckRequest { service: service.to_owned() };
        let answer = HealthClient::new(channel.clone()).check(asked).await.unwrap().into_inner();
        assert_eq!(answer.status(), ServingStatus::Serving, "{service:?}");
    }
    assert_eq!(ok(&cli(std::slice::from_ref(&at), &["ready"])), "ready\n");

    // An error has a canonical code, a stable reason, fields, and advice.
    let mut documents = DocumentServiceClient::new(channel.clone());
    let get = GetDocumentRequest { container: "c".into(), name: "none.xml".into(), ..GetDocumentRequest::default() };
    let status = documents.get_document(get).await.unwrap_err();
    assert_eq!(status.code(), Code::NotFound);
    assert_eq!(info(&status, "help"), ("DOCUMENT_NOT_FOUND".into(), "phoenixmldb-cluster ls c".into()));
    let put = |content: &'static str, sequence: u64| PutDocumentRequest {
        container: "c".into(),
        name: "a.xml".into(),
        content: content.into(),
        write_id: Some(WriteId { session: vec![7; 16].into(), sequence, acknowledged_below: 0, age_ms: 0, home: None }),
        ..PutDocumentRequest::default()
    };
    let status = documents.put_document(put("<a>\n<b></a>", 1)).await.unwrap_err();
    assert_eq!(
        (status.code(), info(&status, "line")),
        (Code::InvalidArgument, ("MALFORMED_DOCUMENT".into(), "2".into()))
    );

    // A client repeats a write whose answer was lost. The write happens once, and the client gets the first answer.
    let first = documents.put_document(put("<a/>", 2)).await.unwrap().into_inner().document.unwrap();
    let second = documents.put_document(put("<a/>", 3)).await.unwrap().into_inner().document.unwrap();
    assert!(second.version > first.version);
    let again = documents.put_document(put("<a/>", 2)).await.unwrap().into_inner().document.unwrap();
    assert_eq!(again.version, first.version);
    let delete = || DeleteDocumentRequest {
        container: "c".into(),
        name: "a.xml".into(),
        write_id: put("", 4).write_id,
        ..DeleteDocumentRequest::default()
    };
    let first = documents.delete_document(delete()).await.unwrap().into_inner();
    assert_eq!(documents.delete_document(delete()).await.unwrap().into_inner(), first);

    // A deadline that passes during the work is reported as such. The call has to be accepted before it, or the
    // channel reports a timeout of its own.
    let mut slow = Request::new(ExecuteRequest {
        query: "sum(for $i in 1 to 100000000000 return $i mod 7)".into(),
        ..ExecuteRequest::default()
    });
    slow.metadata_mut().insert("grpc-timeout", "2S".parse().unwrap());
    let mut answer = QueryServiceClient::new(channel.clone()).execute(slow).await.unwrap().into_inner();
    let status = answer.message().await.unwrap_err();
    assert_eq!((status.code(), info(&status, "").0.as_str()), (Code::DeadlineExceeded, "DEADLINE_EXCEEDED"));

    // Only a client that asks for it gets packed items.
    for accepts_packed in [false, true] {
        let request = ExecuteRequest { query: "1, 2, <a/>".into(), accepts_packed, ..ExecuteRequest::default() };
        let mut answer = QueryServiceClient::new(channel.clone()).execute(request).await.unwrap().into_inner();
        let first = answer.message().await.unwrap().unwrap();
        let items: Vec<_> = first.items.iter().map(|item| format!("{} {}", item.kind, item.text)).collect();
        let packed = first.packed.map(|packed| (packed.text, packed.lengths, packed.runs.len()));
        let expected = match accepts_packed {
            true => ("", Some(("12<a/>".into(), vec![1, 1, 4], 2))),
            false => ("xs:integer 1, xs:integer 2, element <a/>", None),
        };
        assert_eq!((items.join(", ").as_str(), packed), expected);
    }

    // A very long error arrives shortened, and the connection survives it.
    let query = "error(xs:QName('too-long'), string-join((1 to 50000) ! '<a b>'))".to_owned();
    let failing = ExecuteRequest { query, ..ExecuteRequest::default() };
    let status = match QueryServiceClient::new(channel.clone()).execute(failing).await {
        Ok(answer) => answer.into_inner().message().await.unwrap_err(),
        Err(status) => status,
    };
    assert_eq!(info(&status, "xquery_code"), ("QUERY_DYNAMIC".into(), "Q{}too-long".into()), "{status}");
    assert!(status.message().ends_with("(cut)"), "{status}");

    // Many open streams leave room for other calls on the same connection.
    let mut following = Vec::new();
    for _ in 0..500 {
        let asked = HealthCheckRequest::default();
        following.push(HealthClient::new(channel.clone()).watch(asked).await.unwrap());
    }
    let put = documents.put_document(put("<a/>", 9));
    tokio::time::timeout(std::time::Duration::from_secs(30), put).await.unwrap().unwrap();
    drop(following);

    // Plain HTTP on the same port.
    let page = http::get(&at, "/health").await;
    assert_eq!(page.headers["content-type"], "application/json");
    let health: serde_json::Value = serde_json::from_str(&page.body).unwrap();
    assert_eq!(health["status"], "healthy");
    assert!(health["version"].is_string() && health["uptime"].is_string(), "{health}");
    assert_eq!(http::get(&at, "/ready").await.status, 200);

    node.stop().unwrap();
    assert_eq!(refused(&cli(std::slice::from_ref(&at), &["ready", "--timeout", "1s"])).0, 6);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_redirects_document_calls_to_a_data_node() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::split(folder.path(), 1, 1, &[LONG_TIMEOUTS, &["--shards", "1"]].concat()).unwrap();
    formed(&mut cluster).await;
    let (controller, data) = (cluster.nodes[0].client.clone(), cluster.nodes[1].client.clone());
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{controller}")).unwrap().connect_lazy();
    let status = DocumentServiceClient::new(channel).get_document(GetDocumentRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::Unavailable);
    assert_eq!(info(&status, "leader_address"), ("NOT_LEADER".into(), data));

    let client = client(vec![controller]);
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    client.put_document("c", "a.xml", "<a/>").await.unwrap();
    assert_eq!(client.query("count(collection('c')/a)").await.unwrap().items[0].text, "1");
}
