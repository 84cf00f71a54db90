//! Which attempts are repeated, on which node, and which error the caller gets. The nodes refuse calls as each test
//! tells them.

use crate::documents::ReadOptions;
use crate::sign_in::Channel;
use crate::{Client, ClientError, ClusterClientOptions, Code, LoadBalancing, PublicError, RetryPolicy};
use parking_lot::Mutex;
use phoenixmldb_proto::admin::{Topology, TopologyNode, TopologyShard};
use phoenixmldb_proto::v1::ContainerServiceStub;
use phoenixmldb_proto::v1::DocumentServiceStub;
use phoenixmldb_proto::v1::QueryServiceStub;
use phoenixmldb_proto::v1::container_service_server::ContainerServiceServer;
use phoenixmldb_proto::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_proto::v1::document_service_server::DocumentServiceServer;
use phoenixmldb_proto::v1::query_service_server::QueryServiceServer;
use phoenixmldb_proto::v1::{
    BulkUpdateProgress, ContainerOptions, CreateContainerRequest, CreateContainerResponse, DeleteContainerRequest,
    DeleteContainerResponse, DocumentExistsRequest, DocumentExistsResponse, ExecuteRequest, ExecuteResponse,
    GetDocumentRequest, GetDocumentResponse, PutDocumentRequest, PutDocumentResponse, QuerySummary,
};
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

/// A call that a node has received.
#[derive(Clone, Debug)]
enum Asked {
    Put(PutDocumentRequest),
    Get,
    Create(CreateContainerRequest),
    Drop(DeleteContainerRequest),
    Query,
}

/// A node that refuses its first calls, and accepts all others.
#[derive(Clone, Default)]
struct Node {
    refusals: Arc<Mutex<VecDeque<PublicError>>>,
    asked: Arc<Mutex<Vec<Asked>>>,
}

impl Node {
    /// Serves on a free port. Returns the address, too.
    async fn start(refusals: impl IntoIterator<Item = PublicError>) -> (String, Self) {
        let node = Self { refusals: Arc::new(Mutex::new(refusals.into_iter().collect())), ..Self::default() };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = tonic::transport::Server::builder()
            .add_service(DocumentServiceServer::new(node.clone()))
            .add_service(ContainerServiceServer::new(node.clone()))
            .add_service(QueryServiceServer::new(node.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (address, node)
    }

    fn hear<T: Default>(&self, asked: Asked) -> Result<Response<T>, Status> {
        self.asked.lock().push(asked);
        self.refusals.lock().pop_front().map_or_else(|| Ok(Response::new(T::default())), |error| Err(error.into()))
    }

    fn asked(&self) -> Vec<Asked> {
        self.asked.lock().clone()
    }
}

#[tonic::async_trait]
impl DocumentServiceStub for Node {
    type GetDocumentStreamStream = tokio_stream::Empty<Result<crate::v1::GetDocumentPiece, Status>>;

    async fn put_document(&self, put: Request<PutDocumentRequest>) -> Result<Response<PutDocumentResponse>, Status> {
        self.hear(Asked::Put(put.into_inner()))
    }

    async fn get_document(&self, _: Request<GetDocumentRequest>) -> Result<Response<GetDocumentResponse>, Status> {
        self.hear(Asked::Get)
    }

    async fn document_exists(
        &self,
        _: Request<DocumentExistsRequest>,
    ) -> Result<Response<DocumentExistsResponse>, Status> {
        self.hear(Asked::Get)
    }
}

#[tonic::async_trait]
impl ContainerServiceStub for Node {
    async fn create_container(
        &self,
        create: Request<CreateContainerRequest>,
    ) -> Result<Response<CreateContainerResponse>, Status> {
        self.hear(Asked::Create(create.into_inner()))
    }

    async fn delete_container(
        &self,
        delete: Request<DeleteContainerRequest>,
    ) -> Result<Response<DeleteContainerResponse>, Status> {
        self.hear(Asked::Drop(delete.into_inner()))
    }
}

#[tonic::async_trait]
impl QueryServiceStub for Node {
    type RunBulkUpdateStream = futures::stream::Empty<Result<BulkUpdateProgress, Status>>;
    type ExecuteStream = tokio_stream::Once<Result<ExecuteResponse, Status>>;

    async fn execute(&self, _: Request<ExecuteRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        self.hear::<()>(Asked::Query)?;
        let summary = Some(QuerySummary::default());
        Ok(Response::new(tokio_stream::once(Ok(ExecuteResponse { summary, ..ExecuteResponse::default() }))))
    }
}

/// A client of these nodes that waits 50 ms between attempts.
fn client(nodes: &[&str], load_balancing: LoadBalancing) -> Client {
    let retry_policy =
        RetryPolicy { max_retries: 3, retry_delay: Duration::from_millis(50), exponential_backoff: false };
    let nodes = nodes.iter().map(|&node| node.to_owned()).collect();
    Client::new(ClusterClientOptions { nodes, load_balancing, retry_policy, ..Default::default() }).unwrap()
}

fn refusal(code: Code) -> PublicError {
    PublicError::new(code, "why")
}

/// A connection that breaks after the request was sent.
fn broken() -> Status {
    Status::from_error(Box::new(std::io::Error::from(ErrorKind::ConnectionReset)))
}

/// The error of a write, or of a read, whose attempts get these answers.
async fn ends(is_write: bool, answers: &[Status]) -> ClientError {
    let (client, left) = (client(&["127.0.0.1:1"], LoadBalancing::RoundRobin), Mutex::new(answers.iter().cloned()));
    let next = || std::future::ready(Err::<(), _>(left.lock().next().expect("no attempt after the last answer")));
    let ended = if is_write { client.run_write(None, |_| next()).await } else { client.run(None, |_| next()).await };
    ended.unwrap_err()
}

#[tokio::test(start_paused = true)]
async fn a_lost_answer_is_never_reported_as_a_refusal() {
    let no_quorum = || Status::from(refusal(Code::NoQuorum));
    let lost_first = [broken(), no_quorum(), no_quorum(), no_quorum()];
    let error = ends(true, &lost_first).await;
    assert_eq!((error.code(), error.leaves_open()), (Some(Code::OutcomeUnknown), true), "{error}");
    assert_eq!(ends(false, &lost_first).await.code(), Some(Code::NoQuorum), "a read has no outcome");
    // The shard has kept the outcome of the first attempt.
    let error = ends(true, &[broken(), refusal(Code::DocumentExists).into()]).await;
    assert_eq!((error.code(), error.leaves_open()), (Some(Code::DocumentExists), false));
    // The second node has not heard of the container yet. The first attempt may have been applied.
    let error = ends(true, &[broken(), refusal(Code::ContainerNotFound).into()]).await;
    assert_eq!(error.code(), Some(Code::OutcomeUnknown));
    let error = ends(true, &[no_quorum(), no_quorum(), no_quorum(), no_quorum()]).await;
    assert_eq!((error.code(), error.leaves_open()), (Some(Code::NoQuorum), false));
}

#[tokio::test]
async fn a_lost_quorum_is_told_although_the_last_node_is_down() {
    let not_listening = tokio::net::TcpSocket::new_v4().unwrap();
    not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let down = not_listening.local_addr().unwrap().to_string();
    for down_first in [false, true] {
        let (up, _) = Node::start(vec![refusal(Code::NoQuorum); 8]).await;
        let nodes = if down_first { [down.as_str(), &up] } else { [up.as_str(), &down] };
        let error = client(&nodes, LoadBalancing::RoundRobin).put_document("c", "d", "<a/>").await.unwrap_err();
        assert_eq!((error.code(), error.leaves_open()), (Some(Code::NoQuorum), false), "{error}");
    }
    // The write may have reached a node that can still commit it.
    let no_quorum = || Status::from(refusal(Code::NoQuorum));
    assert!(ends(true, &[no_quorum(), no_quorum(), no_quorum(), broken()]).await.leaves_open());
}

#[tokio::test]
async fn every_attempt_sends_the_age_of_the_write() {
    let (address, node) = Node::start([refusal(Code::NoQuorum)]).await;
    client(&[&address], LoadBalancing::RoundRobin).put_document("c", "d", "<a/>").await.unwrap();
    let ids = node.asked().into_iter().map(|asked| match asked {
        Asked::Put(put) => put.write_id.unwrap(),
        other => panic!("{other:?}"),
    });
    let ids: Vec<_> = ids.collect();
    assert_eq!((ids.len(), ids[0].sequence), (2, ids[1].sequence));
    assert!(ids[1].age_ms >= ids[0].age_ms + 40, "{ids:?}");
}

#[tokio::test]
async fn all_attempts_of_a_container_call_have_one_id() {
    let (address, node) = Node::start([refusal(Code::ControlUnavailable)]).await;
    let of = client(&[&address], LoadBalancing::RoundRobin);
    assert!(!of.create_container("c", ContainerOptions::default(), false).await.unwrap().created);
    node.refusals.lock().push_back(refusal(Code::ShardUnavailable));
    assert!(!of.delete_container("c", false).await.unwrap());
    node.refusals.lock().extend([refusal(Code::ShardUnavailable), refusal(Code::ContainerNotFound)]);
    assert_eq!(of.delete_container("c", false).await.unwrap_err().code(), Some(Code::ContainerNotFound));
    let calls = node.asked().into_iter().map(|asked| match asked {
        Asked::Create(CreateContainerRequest { call_id, if_not_exists: false, .. }) => call_id.unwrap(),
        Asked::Drop(DeleteContainerRequest { call_id, if_exists: false, .. }) => call_id.unwrap(),
        other => panic!("{other:?}"),
    });
    let calls: Vec<_> = calls.collect();
    assert!(calls.iter().all(|id| id.len() == 16), "{calls:?}");
    let [first, second, third] = [0, 2, 4].map(|attempt| &calls[attempt]);
    assert_eq!(calls.iter().collect::<Vec<_>>(), [first, first, second, second, third, third]);
    assert!(first != second && second != third, "{calls:?}");
}

#[tokio::test]
async fn with_leader_balancing_reads_go_to_the_leader() {
    let ((first, not_asked), (second, leader)) = (Node::start([]).await, Node::start([]).await);
    let of = client(&[&first, &second], LoadBalancing::Leader);
    let node = TopologyNode { name: "b".into(), client_address: second.clone(), ..TopologyNode::default() };
    let shard = TopologyShard { hash_last: u64::MAX, leader: "b".into(), ..TopologyShard::default() };
    let topology = Some(Topology { nodes: vec![node], shards: vec![shard], ..Topology::default() });
    of.inner.leaders.learn(phoenixmldb_proto::admin::GetTopologyResponse { topology, ..Default::default() });
    of.get_document_with("c", "d", ReadOptions::default()).await.unwrap();
    of.document_exists("c", "d").await.unwrap();
    of.put_document("c", "d", "<a/>").await.unwrap();
    assert_eq!((not_asked.asked().len(), leader.asked().len()), (0, 3));
}

#[tokio::test(start_paused = true)]
async fn a_remembered_leader_that_has_gone_costs_no_wait() {
    let (gone, other) = ("127.0.0.1:1", "127.0.0.1:2");
    let waited = async |leader, max_retries| {
        let options = client(&[gone, other], LoadBalancing::RoundRobin).options().clone();
        let retry_policy = RetryPolicy { max_retries, ..options.retry_policy };
        let of = Client::new(ClusterClientOptions { retry_policy, ..options }).unwrap();
        of.inner.pool.succeeded(gone);
        of.inner.pool.succeeded(other);
        let (begun, attempts) = (tokio::time::Instant::now(), Mutex::new(Vec::new()));
        let attempt = |_| {
            attempts.lock().push(begun.elapsed() > Duration::ZERO);
            std::future::ready(Err::<(), _>(broken()))
        };
        of.run_write(leader, attempt).await.unwrap_err();
        attempts.into_inner()
    };
    assert_eq!(waited(Some(gone), 1).await, [false, false, true]);
    assert_eq!(waited(None, 1).await, [false, true], "other failures follow the policy");
    assert_eq!(waited(Some(gone), 0).await, [false], "a call is one attempt");
}

#[tokio::test]
async fn a_named_leader_is_called_without_using_up_a_retry() {
    let (data, asked) = Node::start([]).await;
    let elsewhere = refusal(Code::NotLeader).with("leader_address", &data);
    let (controller, _) = Node::start(vec![elsewhere; 3]).await;
    let of = || {
        let options = client(&[&controller], LoadBalancing::RoundRobin).options().clone();
        let retry_policy = RetryPolicy { max_retries: 0, ..options.retry_policy };
        Client::new(ClusterClientOptions { retry_policy, ..options }).unwrap()
    };
    of().get_document_with("c", "d", ReadOptions::default()).await.unwrap();
    of().put_document("c", "d", "<a/>").await.unwrap();
    of().query("1").await.unwrap();
    assert!(matches!(asked.asked()[..], [Asked::Get, Asked::Put(_), Asked::Query]), "{:?}", asked.asked());
}

/// A port that accepts connections and never answers, like that of a process that hangs.
async fn mute() -> (String, tokio::net::TcpListener) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    (listener.local_addr().unwrap().to_string(), listener)
}

#[tokio::test(start_paused = true)]
async fn no_call_returns_before_the_first_discovery_has_ended() {
    let (hangs, _listener) = mute().await;
    let of = client(&[&hangs], LoadBalancing::RoundRobin);
    let answered = || Box::pin(of.run(None, |_| std::future::ready(Ok(()))));
    let mut discovering = answered();
    assert!(futures::poll!(&mut discovering).is_pending());
    let mut concurrent = answered();
    assert!(futures::poll!(&mut concurrent).is_pending());
    drop(discovering);
    assert!(futures::poll!(&mut concurrent).is_pending(), "it takes over from the cancelled call");
    concurrent.await.unwrap();
    assert!(futures::poll!(answered()).is_ready(), "a discovery that failed delays no later call");
}

#[tokio::test]
async fn a_write_that_a_silent_node_may_have_received_is_not_rejected() {
    let (hangs, _listener) = mute().await;
    let (rejects, _) = Node::start([refusal(Code::NoQuorum)]).await;
    let options = client(&[&hangs, &rejects], LoadBalancing::RoundRobin).options().clone();
    let retry_policy = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
    let of = Client::new(ClusterClientOptions { retry_policy, ..options }).unwrap();
    of.inner.pool.succeeded(&hangs);
    let error = of.run_write(Some(&hangs), put).await.unwrap_err();
    assert_eq!(error.code(), Some(Code::OutcomeUnknown), "{error}");
}

async fn put(channel: Channel) -> Result<(), Status> {
    DocumentServiceClient::new(channel).put_document(PutDocumentRequest::default()).await.map(drop)
}

fn cut_off(node: &str, silent: &str) -> PublicError {
    refusal(Code::NoQuorum).with("answering", node).with("silent", silent)
}

#[tokio::test]
async fn a_write_that_a_minority_has_refused_is_not_handed_to_frozen_nodes() {
    let (frozen, _listener) = mute().await;
    for (is_seed, is_first) in [(false, false), (true, false), (true, true)] {
        for (gives_up, attempts) in [(true, 1), (false, 4)] {
            let (address, node) = Node::start(vec![cut_off("a", "b,c"); 9]).await;
            let mut seeds = vec![address.as_str()];
            if is_seed {
                seeds.insert(usize::from(!is_first), &frozen);
            }
            let of = client(&seeds, LoadBalancing::RoundRobin);
            let of = if gives_up { of.without_quorum_retries() } else { of };
            of.inner.pool.learn(std::iter::once(frozen.clone()));
            let error = of.run_write(None, put).await.unwrap_err();
            assert_eq!((error.code(), node.asked().len()), (Some(Code::NoQuorum), attempts), "{error}");
        }
    }
}

#[tokio::test]
async fn a_write_that_a_minority_has_refused_reaches_the_majority() {
    let (frozen, _listener) = mute().await;
    let (minority, _) = Node::start(vec![cut_off("a", "b,c"); 9]).await;
    let (majority, node) = Node::start([]).await;
    let of = client(&[&minority, &frozen], LoadBalancing::Leader).without_quorum_retries();
    of.inner.pool.learn(std::iter::once(majority));
    of.run_write(None, put).await.unwrap();
    assert_eq!(node.asked().len(), 1);
}

#[tokio::test]
async fn nodes_that_make_a_majority_together_are_given_time_to_find_each_other() {
    let (first, _) = Node::start([cut_off("a", "b,c")]).await;
    let (second, _) = Node::start([cut_off("b", "a,c")]).await;
    client(&[&first, &second], LoadBalancing::Leader).without_quorum_retries().run_write(None, put).await.unwrap();
}

#[tokio::test]
async fn a_starting_node_is_waited_for_while_another_is_down() {
    let (down, listener) = mute().await;
    drop(listener);
    let starting = [refusal(Code::Forming), refusal(Code::Forming), cut_off("a", "b,c"), refusal(Code::Forming)];
    let (address, node) = Node::start(starting).await;
    let retry_policy = RetryPolicy { max_retries: 1, retry_delay: Duration::ZERO, exponential_backoff: false };
    let of = client(&[&address, &down], LoadBalancing::Leader).with_retry_policy(retry_policy).without_quorum_retries();
    of.run_write(None, put).await.unwrap();
    assert_eq!(node.asked().len(), 5);
    node.refusals.lock().extend(vec![refusal(Code::Forming); 9]);
    let of = client(&[&address], LoadBalancing::Leader);
    assert_eq!(of.run_report(put).await.unwrap_err().code(), Some(Code::Forming), "a report does not wait");
}

#[tokio::test]
async fn a_connection_that_times_out_has_sent_nothing() {
    type Stream = hyper_util::rt::TokioIo<tokio::net::TcpStream>;
    let never = tower::service_fn(|_: tonic::transport::Uri| std::future::pending::<std::io::Result<Stream>>());
    let endpoint = tonic::transport::Endpoint::from_static("http://127.0.0.1:1");
    let channel = endpoint.connect_timeout(Duration::from_millis(10)).connect_with_connector_lazy(never);
    let status = HealthClient::new(channel).check(HealthCheckRequest::default()).await.unwrap_err();
    assert!(phoenixmldb_proto::call_outcome::never_sent(&status), "{status:?}");
}

#[tokio::test(start_paused = true)]
async fn a_rejection_is_reported_when_the_deadline_ends_the_retries() {
    for code in [Code::NoQuorum, Code::ReadOnly] {
        let options = client(&["127.0.0.1:1"], LoadBalancing::RoundRobin).options().clone();
        let retry_policy = RetryPolicy { max_retries: u32::MAX, ..RetryPolicy::default() };
        let of = Client::new(ClusterClientOptions { retry_policy, ..options }).unwrap();
        let rejected = |_| std::future::ready(Err::<(), _>(Status::from(refusal(code))));
        let error = of.run_write(None, rejected).await.unwrap_err();
        assert_eq!((error.code(), error.leaves_open()), (Some(code), false), "{error}");
    }
}

#[tokio::test]
async fn a_node_that_hangs_does_not_delay_the_call() {
    let (hangs, _listener) = mute().await;
    let (serves, node) = Node::start([]).await;
    // Shorter than the time until the connection counts as broken.
    let request_timeout = Duration::from_millis(3_500);
    let options = client(&[&hangs, &serves], LoadBalancing::RoundRobin).options().clone();
    let options = ClusterClientOptions { request_timeout, no_discovery: true, ..options };
    let of = Client::new(options.clone()).unwrap();
    of.get_document_with("c", "d", ReadOptions::default()).await.unwrap();
    of.put_document("c", "d", "<a/>").await.unwrap();
    of.create_container("c", ContainerOptions::default(), false).await.unwrap();
    assert_eq!(node.asked().len(), 3);
    // A call that must not be applied twice waits for its node.
    let of = Client::new(options).unwrap();
    let once = of.run_once(Some(&hangs), |channel| async move {
        HealthClient::new(channel).check(HealthCheckRequest::default()).await.map(drop)
    });
    assert!(matches!(once.await.unwrap_err(), ClientError::Timeout { .. }));
}

#[tokio::test]
async fn a_node_that_stands_still_after_an_answer_is_noticed() {
    let (hangs, _listener) = mute().await;
    let of = client(&[&hangs], LoadBalancing::RoundRobin);
    let pool = &of.inner.pool;
    let node = pool.pick(None, &[]);
    let silence = pool.silence(&node);
    // Another call is answered while this one waits.
    let answer = async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        pool.succeeded(&hangs);
    };
    let noticed = async { tokio::join!(silence, answer) };
    tokio::time::timeout(Duration::from_secs(10), noticed).await.unwrap();
}

#[tokio::test]
async fn a_silent_node_is_a_timeout_and_not_unreachable() {
    let (hangs, _listener) = mute().await;
    let options = client(&[&hangs], LoadBalancing::RoundRobin).options().clone();
    let retry_policy = RetryPolicy { max_retries: 0, ..options.retry_policy.clone() };
    let of = Client::new(ClusterClientOptions { retry_policy, ..options }).unwrap();
    let error = of.is_ready().await.unwrap_err();
    assert!(matches!(error, ClientError::Timeout { .. }), "{error}");
    let error = client(&["127.0.0.1:1"], LoadBalancing::RoundRobin).is_ready().await.unwrap_err();
    assert!(matches!(error, ClientError::Unreachable { .. }), "{error}");
}

#[tokio::test]
async fn a_slow_node_is_waited_for_when_others_refer_to_it() {
    // The first node answers late, as the node of a transaction may. The second one names the first as leader.
    let (slow, listener) = mute().await;
    let (other, asked) = Node::start(vec![refusal(Code::NotLeader).with("leader_address", &slow); 9]).await;
    let of = client(&[&slow, &other], LoadBalancing::RoundRobin);
    let node = Node::default();
    let serves = async {
        while asked.asked().is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let server = tonic::transport::Server::builder().add_service(DocumentServiceServer::new(node.clone()));
        server.serve_with_incoming(TcpListenerStream::new(listener)).await.unwrap();
    };
    tokio::select! {
        answer = of.get_document_with("c", "d", ReadOptions::default()) => drop(answer.unwrap()),
        () = serves => unreachable!("it serves for ever"),
    }
    assert_eq!((asked.asked().len(), node.asked().len()), (1, 1));
}

#[tokio::test]
async fn an_election_is_waited_for_and_a_lost_quorum_is_not() {
    let electing = || {
        let quorum = refusal(Code::NoQuorum).with("answering", "a,b,c").with("silent", "");
        [refusal(Code::ShardUnavailable), refusal(Code::ClockUnavailable), refusal(Code::Overloaded), quorum]
    };
    // More refusals than the policy has retries.
    let (address, node) = Node::start(electing().into_iter().chain(electing())).await;
    client(&[&address], LoadBalancing::RoundRobin).put_document("c", "d", "<a/>").await.unwrap();
    assert_eq!(node.asked().len(), 9);
    let lost = || refusal(Code::NoQuorum).with("answering", "a").with("silent", "b,c");
    let (address, node) = Node::start(std::iter::repeat_with(lost).take(9)).await;
    let error = client(&[&address], LoadBalancing::RoundRobin).put_document("c", "d", "<a/>").await.unwrap_err();
    assert_eq!((error.code(), node.asked().len()), (Some(Code::NoQuorum), 4));
}

/// The error of a read whose every attempt gets this refusal, and the times between the attempts.
async fn gaps(client: &Client, error: PublicError) -> (ClientError, Vec<Duration>) {
    let times = Mutex::new(Vec::new());
    let refuse = |_| {
        times.lock().push(tokio::time::Instant::now());
        std::future::ready(Err::<(), _>(Status::from(error.clone())))
    };
    let ended = client.run(None, refuse).await.unwrap_err();
    (ended, times.into_inner().windows(2).map(|pair| pair[1] - pair[0]).collect())
}

#[tokio::test(start_paused = true)]
async fn overload_is_retried_no_sooner_than_the_server_asks() {
    let options = ClusterClientOptions { nodes: vec!["127.0.0.1:1".into()], no_discovery: true, ..Default::default() };
    let client = Client::new(options).unwrap();
    let busy = |ms: u64| refusal(Code::Overloaded).with("retry_after_ms", ms);

    let begun = tokio::time::Instant::now();
    let (error, waits) = gaps(&client, busy(2_000)).await;
    assert!(error.code() == Some(Code::Overloaded) && begun.elapsed() < client.options().request_timeout, "{error}");
    assert!(waits.len() >= 9 && waits.iter().all(|wait| (2_000..=3_001).contains(&wait.as_millis())), "{waits:?}");
    assert!(waits.iter().any(|wait| *wait != waits[0]), "no jitter: {waits:?}");

    let once = client.with_retry_policy(RetryPolicy { max_retries: 0, ..RetryPolicy::default() });
    let never_fits = refusal(Code::QueryLimit).with("retry_after_ms", 100);
    for (client, refused) in [(&once, busy(100)), (&client, busy(40_000)), (&client, never_fits)] {
        let (error, waits) = gaps(client, refused.clone()).await;
        assert_eq!((error.code(), waits.len()), (Some(refused.code), 0), "{refused:?}");
    }
}
