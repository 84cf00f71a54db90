//! How a change feed tracks its position and survives failures, against nodes with scripted responses.

use crate::changes::{WatchOptions, WatchStart};
use crate::{Client, ClusterClientOptions, Code, LoadBalancing, PublicError, RetryPolicy};
use parking_lot::Mutex;
use phoenixmldb_proto::v1::ChangeServiceStub;
use phoenixmldb_proto::v1::change_service_server::ChangeServiceServer;
use phoenixmldb_proto::v1::{ChangeEvent, ListChangesRequest, ListChangesResponse};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

type Scripted = Result<ListChangesResponse, Code>;

/// A node that is idle once its responses are used up.
#[derive(Clone, Default)]
struct Node {
    responses: Arc<Mutex<VecDeque<Scripted>>>,
    requests: Arc<Mutex<Vec<ListChangesRequest>>>,
}

#[tonic::async_trait]
impl ChangeServiceStub for Node {
    async fn list_changes(&self, list: Request<ListChangesRequest>) -> Result<Response<ListChangesResponse>, Status> {
        let list = list.into_inner();
        self.requests.lock().push(list.clone());
        let next = self.responses.lock().pop_front();
        let Some(next) = next else {
            tokio::time::sleep(Duration::from_millis(list.wait_ms.into())).await;
            return Ok(Response::new(page(&[], "idle")));
        };
        next.map(Response::new).map_err(|code| PublicError::new(code, "why").into())
    }
}

fn page(events: &[&str], cursor: &str) -> ListChangesResponse {
    let events = events.iter().map(|&cursor| ChangeEvent { cursor: cursor.into(), ..ChangeEvent::default() }).collect();
    ListChangesResponse { events, cursor: cursor.into(), ..ListChangesResponse::default() }
}

async fn serve(responses: Vec<Scripted>) -> (Node, String) {
    let node = Node::default();
    node.responses.lock().extend(responses);
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let services = tonic::transport::Server::builder().add_service(ChangeServiceServer::new(node.clone()));
    tokio::spawn(services.serve_with_incoming(TcpListenerStream::new(listener)));
    (node, address)
}

/// Such a client neither retries nor changes nodes, so the feed has to do both.
fn options(nodes: Vec<String>) -> ClusterClientOptions {
    ClusterClientOptions {
        nodes,
        retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
        load_balancing: LoadBalancing::Leader,
        no_discovery: true,
        ..ClusterClientOptions::default()
    }
}

#[tokio::test]
async fn a_feed_resumes_on_another_node_until_a_permanent_error() {
    let script =
        vec![Ok(page(&[], "start")), Err(Code::NoQuorum), Err(Code::DeadlineExceeded), Err(Code::TimestampTooOld)];
    let (first, first_address) = serve(script).await;
    let (second, second_address) = serve(vec![Err(Code::ShardUnavailable), Ok(page(&["a"], "end"))]).await;
    let client = Client::new(options(vec![first_address, second_address])).unwrap();
    let retried = Arc::new(Mutex::new(Vec::new()));
    let observed = retried.clone();
    let feed = client.watch("c", WatchOptions::default()).await.unwrap();
    let mut feed = feed.on_retry(move |error| observed.lock().push(error.code().unwrap()));
    assert_eq!(feed.cursor(), Some("start"));
    assert_eq!(feed.next().await.unwrap().cursor, "a");
    assert_eq!(feed.next().await.unwrap_err().code(), Some(Code::TimestampTooOld));
    assert_eq!(*retried.lock(), [Code::NoQuorum, Code::ShardUnavailable, Code::DeadlineExceeded]);
    assert_eq!(first.requests.lock()[0].wait_ms, 0);
    assert!(second.requests.lock().iter().all(|request| request.after == "start"));
}

#[tokio::test]
async fn the_cursor_never_passes_an_event_that_was_not_returned() {
    let (node, address) = serve(vec![Ok(page(&["a", "b"], "first")), Ok(page(&["c"], "second"))]).await;
    let client = Client::new(options(vec![address])).unwrap();
    let since = WatchOptions { start: WatchStart::Since(7), ..WatchOptions::default() };
    let mut feed = client.watch("c", since).await.unwrap();
    assert_eq!(feed.cursor(), None);
    feed.next().await.unwrap();
    assert_eq!(feed.cursor(), Some("a"));
    assert_eq!(feed.next_page().await.unwrap(), page(&["b"], "first"));
    feed.next().await.unwrap();
    assert_eq!(feed.cursor(), Some("second"));
    let starts: Vec<_> = node.requests.lock().iter().map(|request| request.since_timestamp).collect();
    assert_eq!(starts, [Some(7), None]);
}

#[tokio::test]
async fn a_long_poll_may_outlast_the_request_timeout() {
    let (_, address) = serve(Vec::new()).await;
    let request_timeout = Duration::from_millis(500);
    let client = Client::new(ClusterClientOptions { request_timeout, ..options(vec![address]) }).unwrap();
    let request = ListChangesRequest { wait_ms: 1_000, ..ListChangesRequest::default() };
    assert_eq!(client.list_changes(request).await.unwrap().cursor, "idle");
}
