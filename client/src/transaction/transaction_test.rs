//! Which transactions begin again, how often, and which error the caller gets. The node refuses commits as each test
//! tells it.

use super::*;
use crate::{ClusterClientOptions, RetryPolicy};
use parking_lot::Mutex;
use phoenixmldb_proto::v1::transaction_service_server::TransactionServiceServer;
use phoenixmldb_proto::v1::*;
use std::collections::VecDeque;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

fn refused(code: Code) -> ClientError {
    let error = Box::new(PublicError::new(code, ""));
    ClientError::Refused { error, node: String::new(), attempts: 1 }
}

#[test]
fn conflicts_begin_again_and_faults_do_not() {
    for code in [Code::TxnConflict, Code::TxnAborted, Code::NotLeader, Code::TxnNotFound] {
        assert!(begins_again(&refused(code)), "{code:?}");
    }
    for code in [Code::MalformedDocument, Code::OutcomeUnknown, Code::QueryDynamic, Code::Refused] {
        assert!(!begins_again(&refused(code)), "{code:?}");
    }
}

#[test]
fn only_a_lost_answer_leaves_a_commit_open() {
    for code in [Code::TxnConflict, Code::TxnAborted, Code::TxnTimeout, Code::Refused] {
        assert!(!is_open_question(&refused(code)), "{code:?}");
    }
    assert!(is_open_question(&ClientError::Unreachable { tried: Vec::new() }));
    assert!(is_open_question(&refused(Code::OutcomeUnknown)));
}

#[test]
fn the_default_isolation_is_sent_as_serializable() {
    let sent = |isolation| begin_request(&TransactionOptions { isolation, ..Default::default() }).isolation();
    assert_eq!(sent(TransactionOptions::default().isolation), Isolation::Serializable);
    assert_eq!(sent(Isolation::Snapshot), Isolation::Snapshot);
}

/// A node that refuses its first commits, and says that every transaction is in the same state.
#[derive(Clone, Default)]
struct Node {
    refusals: Arc<Mutex<VecDeque<Code>>>,
    state: &'static str,
    /// The names of all calls.
    asked: Arc<Mutex<Vec<&'static str>>>,
}

impl Node {
    /// Serves on a free port. The client repeats a transaction only after conflicts.
    async fn start(refusals: impl IntoIterator<Item = Code>, state: &'static str) -> (Client, Self) {
        let node = Self { refusals: Arc::new(Mutex::new(refusals.into_iter().collect())), state, ..Self::default() };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let nodes = vec![listener.local_addr().unwrap().to_string()];
        let server = tonic::transport::Server::builder().add_service(TransactionServiceServer::new(node.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let retry_policy = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
        let options = ClusterClientOptions { nodes, retry_policy, no_discovery: true, ..Default::default() };
        (Client::new(options).unwrap(), node)
    }

    fn hear<T>(&self, call: &'static str, answer: T) -> Result<Response<T>, Status> {
        self.asked.lock().push(call);
        Ok(Response::new(answer))
    }

    fn times(&self, call: &str) -> usize {
        self.asked.lock().iter().filter(|asked| **asked == call).count()
    }
}

#[tonic::async_trait]
impl TransactionServiceStub for Node {
    type TransactionExecuteStream = tokio_stream::Empty<Result<TransactionExecuteResponse, Status>>;

    async fn begin_transaction(
        &self,
        _: Request<BeginTransactionRequest>,
    ) -> Result<Response<BeginTransactionResponse>, Status> {
        let info = TransactionInfo { id: "7".into(), transaction_id: "7@node1".into(), ..TransactionInfo::default() };
        self.hear("begin", BeginTransactionResponse { transaction: Some(info), earlier_commit: None })
    }

    async fn commit_transaction(
        &self,
        _: Request<CommitTransactionRequest>,
    ) -> Result<Response<CommitTransactionResponse>, Status> {
        let answer = self.hear("commit", CommitTransactionResponse::default());
        let refusal = self.refusals.lock().pop_front();
        refusal.map_or(answer, |code| Err(PublicError::new(code, "why").into()))
    }

    async fn rollback_transaction(
        &self,
        _: Request<RollbackTransactionRequest>,
    ) -> Result<Response<RollbackTransactionResponse>, Status> {
        self.hear("rollback", RollbackTransactionResponse { rolled_back: true, earlier_commit: None })
    }

    async fn get_transaction(
        &self,
        _: Request<GetTransactionRequest>,
    ) -> Result<Response<GetTransactionResponse>, Status> {
        if self.state == FORGOTTEN {
            return Err(PublicError::new(Code::TxnNotFound, "why").into());
        }
        let info = TransactionInfo { state: self.state.to_owned(), ..TransactionInfo::default() };
        self.hear("get", GetTransactionResponse { transaction: Some(info) })
    }
}

#[derive(Debug, PartialEq, thiserror::Error)]
#[error("{0} is sold out")]
struct SoldOut(&'static str);

#[tokio::test]
async fn a_reason_of_the_caller_rolls_back_and_is_returned() {
    let (client, node) = Node::start([], "").await;
    let error = client.transaction(|_| async { Err::<(), _>(ClientError::custom(SoldOut("i1"))) }).await.unwrap_err();
    assert_eq!((error.to_string().as_str(), error.code(), error.is_retryable()), ("i1 is sold out", None, false));
    let ClientError::Custom(why) = error else { panic!("{error}") };
    assert_eq!(why.downcast_ref::<SoldOut>(), Some(&SoldOut("i1")));
    while node.times("rollback") == 0 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!((node.times("begin"), node.times("commit")), (1, 0));
}

#[tokio::test]
async fn conflicts_have_retries_of_their_own() {
    let (client, node) = Node::start([Code::TxnConflict; 6], "").await;
    client.transaction(|_| async { Ok(()) }).await.unwrap();
    assert_eq!(
        node.times("begin"),
        7,
        "more often than the client's retry policy, which is for what cannot be reached"
    );

    node.refusals.lock().extend([Code::TxnConflict; 6]);
    let options = TransactionOptions { max_retries: Some(2), ..TransactionOptions::default() };
    let error = client.transaction_with(options, |_| async { Ok(()) }).await.unwrap_err();
    assert_eq!((error.code(), node.times("begin")), (Some(Code::TxnConflict), 7 + 3));
}

/// Stands for a transaction whose outcome the cluster has forgotten.
const FORGOTTEN: &str = "forgotten";

#[tokio::test]
async fn a_transaction_with_a_forgotten_outcome_is_not_repeated() {
    let (client, node) = Node::start([Code::ShardUnavailable], FORGOTTEN).await;
    let error = client.transaction(|_| async { Ok(()) }).await.unwrap_err();
    assert_eq!((error.code(), node.times("begin")), (Some(Code::TxnNotFound), 1), "it may have been committed");
}

#[tokio::test]
async fn a_refusal_of_a_repeated_commit_does_not_run_the_work_again() {
    // A proxy has delivered the commit twice, and passes on the answer of the second node.
    for code in [Code::NoQuorum, Code::Overloaded, Code::Forming, Code::ShuttingDown, Code::DeadlineExceeded] {
        let (client, node) = Node::start([code], "committed").await;
        client.transaction(|_| async { Ok(()) }).await.unwrap();
        assert_eq!(node.times("begin"), 1, "{code:?}");
    }
}

/// Code, message and next step for a commit whose answer was lost.
async fn lost(answer: Code, state: &'static str) -> (Code, String, String) {
    let (client, _) = Node::start([answer], state).await;
    match client.begin(TransactionOptions::default()).await.unwrap().commit().await.unwrap_err() {
        ClientError::Refused { error, .. } => (error.code, error.message, error.help),
        other => panic!("{other}"),
    }
}

#[tokio::test]
async fn a_commit_without_an_answer_says_what_to_do_next() {
    let (code, _, next) = lost(Code::ShardUnavailable, "pending").await;
    assert_eq!((code, next.as_str()), (Code::OutcomeUnknown, "phoenixmldb-cluster txn show 7"));
    let (code, why, next) = lost(Code::TxnNotFound, "aborted").await;
    assert_eq!((code, next.as_str()), (Code::TxnAborted, "retry the transaction"));
    assert!(why.ends_with("rolled back: its node is unreachable or no longer knows the transaction"), "{why}");
}

#[tokio::test]
async fn failed_work_is_rolled_back_before_the_call_returns() {
    let (client, node) = Node::start([], "active").await;
    let result: Result<(), ClientError> = client.transaction(|_| async { Err(refused(Code::QueryDynamic)) }).await;
    assert_eq!((result.unwrap_err().code(), node.times("rollback")), (Some(Code::QueryDynamic), 1));
}
