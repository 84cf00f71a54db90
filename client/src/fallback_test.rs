//! When a read falls back to a stale one, and what the client sends in place of its defaults.

use crate::documents::{ListOptions, PutOptions, ReadOptions};
use crate::{Client, ClientError, ClusterClientOptions, Code, LoadBalancing, PublicError, RetryPolicy};
use parking_lot::Mutex;
use phoenixmldb_proto::v1::document_service_server::DocumentServiceServer;
use phoenixmldb_proto::v1::query_service_server::QueryServiceServer;
use phoenixmldb_proto::v1::*;
use std::sync::Arc;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, Streaming};

type Answer<T> = Result<Response<T>, Status>;

#[derive(Clone, Default)]
struct Node {
    /// The answer to a strong read. `NOT_LEADER` also answers a stale one.
    refusal: Option<PublicError>,
    reads: Arc<Mutex<Vec<Consistency>>>,
    write_numbers: Arc<Mutex<Vec<u64>>>,
}

impl Node {
    async fn start(refusal: Option<PublicError>) -> (String, Self) {
        let node = Self { refusal, ..Self::default() };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder()
            .add_service(DocumentServiceServer::new(node.clone()))
            .add_service(QueryServiceServer::new(node.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (address, node)
    }

    async fn cut_off(name: &str, silent: &str) -> (String, Self) {
        let refusal = PublicError::new(Code::NoQuorum, "cut off").with("answering", name).with("silent", silent);
        Self::start(Some(refusal)).await
    }

    /// Like release 0.6.0, it falls back by itself if the consistency is unspecified.
    fn read(&self, asked: Consistency) -> Result<Option<ReadInfo>, Status> {
        self.reads.lock().push(asked);
        let served = match &self.refusal {
            Some(refusal) if asked == Consistency::Strong || refusal.code == Code::NotLeader => {
                return Err(refusal.clone().into());
            }
            Some(_) => Consistency::Stale,
            None => Consistency::Strong,
        };
        Ok(Some(ReadInfo { consistency: served.into(), ..ReadInfo::default() }))
    }
}

#[tonic::async_trait]
impl DocumentServiceStub for Node {
    type GetDocumentStreamStream = tokio_stream::Once<Result<GetDocumentPiece, Status>>;

    async fn get_document(&self, get: Request<GetDocumentRequest>) -> Answer<GetDocumentResponse> {
        let read = self.read(get.get_ref().consistency())?;
        if get.get_ref().name == "new" {
            return Err(PublicError::new(Code::DocumentNotFound, "it does not exist").into());
        }
        Ok(Response::new(GetDocumentResponse { read, ..Default::default() }))
    }

    async fn get_document_stream(&self, get: Request<GetDocumentRequest>) -> Answer<Self::GetDocumentStreamStream> {
        let head = Some(self.get_document(get).await?.into_inner());
        Ok(Response::new(tokio_stream::once(Ok(GetDocumentPiece { head, ..Default::default() }))))
    }

    async fn get_documents(&self, get: Request<GetDocumentsRequest>) -> Answer<GetDocumentsResponse> {
        Ok(Response::new(GetDocumentsResponse { read: self.read(get.get_ref().consistency())?, ..Default::default() }))
    }

    async fn document_exists(&self, get: Request<DocumentExistsRequest>) -> Answer<DocumentExistsResponse> {
        let read = self.read(get.get_ref().consistency())?;
        Ok(Response::new(DocumentExistsResponse { read, ..Default::default() }))
    }

    async fn list_documents(&self, list: Request<ListDocumentsRequest>) -> Answer<ListDocumentsResponse> {
        let read = self.read(list.get_ref().consistency())?;
        Ok(Response::new(ListDocumentsResponse { read, ..Default::default() }))
    }

    async fn put_document(&self, put: Request<PutDocumentRequest>) -> Answer<PutDocumentResponse> {
        self.write_numbers.lock().push(put.into_inner().write_id.unwrap().sequence);
        Err(PublicError::new(Code::TooLarge, "it needs a stream").into())
    }

    async fn put_document_stream(&self, pieces: Request<Streaming<PutDocumentPiece>>) -> Answer<PutDocumentResponse> {
        let put = pieces.into_inner().message().await?.unwrap().put.unwrap();
        self.write_numbers.lock().push(put.write_id.unwrap().sequence);
        Ok(Response::new(PutDocumentResponse::default()))
    }
}

#[tonic::async_trait]
impl QueryServiceStub for Node {
    type RunBulkUpdateStream = tokio_stream::Empty<Result<BulkUpdateProgress, Status>>;
    type ExecuteStream = tokio_stream::Once<Result<ExecuteResponse, Status>>;

    /// Like a real node, it reports a lost quorum within the stream.
    async fn execute(&self, query: Request<ExecuteRequest>) -> Answer<Self::ExecuteStream> {
        let answer = self.read(query.into_inner().options.unwrap().consistency()).map(|read| ExecuteResponse {
            items: vec![ResultItem::default()],
            summary: Some(QuerySummary { read, ..Default::default() }),
            ..Default::default()
        });
        Ok(Response::new(tokio_stream::once(answer)))
    }
}

/// A client that begins each call at the first node.
fn client(nodes: &[&str], max_retries: u32) -> Client {
    Client::new(ClusterClientOptions {
        nodes: nodes.iter().map(|&node| node.to_owned()).collect(),
        load_balancing: LoadBalancing::Leader,
        retry_policy: RetryPolicy { max_retries, ..RetryPolicy::default() },
        ..ClusterClientOptions::default()
    })
    .unwrap()
}

/// How each kind of read is served.
async fn served(client: &Client, consistency: Consistency) -> [Result<Consistency, Option<Code>>; 7] {
    let read = || ReadOptions { consistency, ..ReadOptions::default() };
    let query = || QueryOptions { consistency: consistency.into(), ..QueryOptions::default() };
    let streamed = async {
        let mut stream = client.query_stream("1", Vec::new(), query()).await?;
        assert!(stream.next().await?.is_some() && stream.next().await?.is_none());
        Ok::<_, ClientError>(stream.summary().unwrap().read.clone())
    };
    let list = ListOptions { consistency, ..ListOptions::default() };
    [
        Box::pin(client.get_document_with("c", "d", read())).await.map(|found| found.read),
        Box::pin(client.stream_document("c", "d", read())).await.map(|found| found.head().read),
        client.get_documents("c", Vec::new(), consistency, None).await.map(|found| found.read),
        client.document_exists_with("c", "d", consistency).await.map(|found| found.read),
        client.list_documents_with("c", list).await.map(|found| found.read),
        client.query_with("1", Vec::new(), query()).await.map(|found| found.summary.read),
        Box::pin(streamed).await,
    ]
    .map(|read| read.map(|read| read.unwrap().consistency()).map_err(|error| error.code()))
}

#[tokio::test]
async fn a_read_is_strong_while_any_reachable_node_has_a_quorum() {
    let (minority, cut_off) = Node::cut_off("a", "b,c").await;
    let (majority, _) = Node::start(None).await;
    for max_retries in [0, 3] {
        let client = client(&[&minority, &majority], max_retries);
        assert_eq!(served(&client, Consistency::Unspecified).await, [Ok(Consistency::Strong); 7]);
    }
    assert!(cut_off.reads.lock().iter().all(|asked| *asked == Consistency::Strong));
}

#[tokio::test]
async fn a_minority_serves_marked_reads_without_waiting_for_retries() {
    let (first, asked_first) = Node::cut_off("a,b", "c,d,e").await;
    let (second, asked_second) = Node::cut_off("a,b", "c,d,e").await;
    let (controller, _) = Node::start(Some(PublicError::new(Code::NotLeader, "").with("leader_address", &first))).await;
    let not_listening = tokio::net::TcpSocket::new_v4().unwrap();
    not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let down = not_listening.local_addr().unwrap().to_string();
    for max_retries in [0, u32::MAX] {
        let client = client(&[&first, &down, &controller, &second], max_retries);
        assert_eq!(served(&client, Consistency::Unspecified).await, [Ok(Consistency::Stale); 7]);
    }
    asked_first.reads.lock().clear();
    asked_second.reads.lock().clear();
    client(&[&first, &second], u32::MAX).query("1").await.unwrap();
    assert_eq!(*asked_first.reads.lock(), [Consistency::Strong, Consistency::Stale]);
    assert_eq!(*asked_second.reads.lock(), [Consistency::Strong]);
}

#[tokio::test]
async fn nodes_that_do_not_find_each_other_serve_marked_reads() {
    let (first, _) = Node::cut_off("a", "b,c").await;
    let (second, _) = Node::cut_off("b", "a,c").await;
    let read = client(&[&first, &second], u32::MAX).query("1").await.unwrap().summary.read;
    assert_eq!(read.unwrap().consistency(), Consistency::Stale);
}

#[tokio::test]
async fn a_lost_timestamp_oracle_is_given_time_for_an_election() {
    let (minority, _) = Node::cut_off("a", "b,c").await;
    let (electing, asked) = Node::start(Some(PublicError::new(Code::ClockUnavailable, "no leader"))).await;
    let read = client(&[&minority, &electing], 3).query("1").await.unwrap().summary.read;
    assert_eq!(read.unwrap().consistency(), Consistency::Stale);
    assert!(asked.reads.lock().starts_with(&[Consistency::Strong; 2]));
}

#[tokio::test]
async fn an_answer_that_cannot_be_marked_is_never_stale() {
    let (minority, _) = Node::cut_off("a", "b,c").await;
    let client = client(&[&minority], 3).without_quorum_retries();
    assert_eq!(served(&client, Consistency::Strong).await, [Err(Some(Code::NoQuorum)); 7]);
    assert_eq!(client.document_exists("c", "d").await.unwrap_err().code(), Some(Code::NoQuorum));
    let missing = async |consistency| client.get_document("c", "new", consistency).await.unwrap_err().code();
    assert_eq!(missing(Consistency::Unspecified).await, Some(Code::NoQuorum));
    assert_eq!(missing(Consistency::Stale).await, Some(Code::DocumentNotFound));
}

#[tokio::test]
async fn a_put_keeps_its_write_id_when_it_falls_back_to_a_stream() {
    let (address, node) = Node::start(None).await;
    let client = client(&[&address], 3);
    client.put_document("c", "d", "<a/>").await.unwrap();
    let repeating = client.for_one_put();
    for _ in 0..2 {
        repeating.put_document_with("c", "d", "<a/>", PutOptions::default()).await.unwrap();
    }
    assert_eq!(*node.write_numbers.lock(), [1, 1, 2, 2, 2, 2]);
}
