//! A node for tests: it holds one document and one open transaction, and knows others that have ended in every possible
//! way.
//!
//! Its refusals are worded like those of real nodes, which tests with real clusters check.

#![allow(dead_code)] // each test uses a part of it

mod applications;
mod changes;
pub(crate) mod cluster;
pub(crate) mod indexes;
pub(crate) mod queries;
mod rules;

use phoenixmldb_proto::v1::*;
use phoenixmldb_proto::{ErrorClass, PublicError};
use phoenixmldb_types::Code;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::server::Router;
use tonic::{Request, Response, Status};

/// Variables of the scripts, and the transactions that they name.
pub(crate) const NAMED: [(&str, &str); 11] = [
    ("TXN", "65a1c0de4200001@node1"),
    ("READS", "65a1c0de4200002@node1"),
    ("LOST", "65a1c0de4200003@node1"),
    ("LATE", "65a1c0de4200004@node1"),
    ("FULL", "65a1c0de4200005@node1"),
    ("DONE", "65a1c0de4200006@node1"),
    ("OPEN_QUESTION", "65a1c0de4200007@node1"),
    ("GONE", "65a1c0de4200008@node2"),
    ("FORGOTTEN", "65a1c0de4200009@node1"),
    ("OVER", "65a1c0de420000a@node2"),
    ("ENDED", "65a1c0de420000b@node1"),
];

/// 2026-01-01T00:00:00Z, in milliseconds since 1970, and as timestamps have it.
const BEGUN_MS: u64 = 1_767_225_600_000;
const BEGUN: u64 = BEGUN_MS << 18;
const COMMITTED: u64 = BEGUN + (1_500 << 18) + 1;

/// The variable that names a transaction, whether the id has its node or not.
fn variable(transaction: &str) -> &'static str {
    let id = transaction.split('@').next();
    NAMED.iter().find(|(_, known)| known.split('@').next() == id).map_or("", |(name, _)| *name)
}

fn not_found(why: String, next: String) -> Status {
    PublicError::new(Code::TxnNotFound, why).help(next).into()
}

fn elsewhere(id: &str) -> PublicError {
    let error =
        PublicError::new(Code::NotLeader, format!("transaction {id} is coordinated by node2")).help("ask node2");
    error.with("leader_address", "127.0.0.1:1")
}

/// Ends the ID of a transaction that is not serializable.
const SNAPSHOT_SUFFIX: &str = "-snapshot";

/// Notified when the query `'forever'` has begun in a transaction. It never ends.
pub(crate) static STALLED: tokio::sync::Notify = tokio::sync::Notify::const_new();

/// A container without a quorum: only stale reads succeed.
const CUT_OFF: &str = "cut-off";

/// A container with document names that would lead out of a folder.
const HOSTILE: &str = "hostile";

/// The refusal of a call in a transaction that is not open.
fn here(transaction: &str) -> Result<(), Status> {
    let id = transaction.split('@').next().unwrap_or_default();
    let (code, why, next) = match variable(transaction) {
        "TXN" => return Ok(()),
        "GONE" | "OVER" => return Err(elsewhere(id).into()),
        "READS" => (Code::Refused, format!("transaction {id} is read-only"), "begin one that may write"),
        "LOST" => {
            let why = format!("orders/o1.xml was changed by transaction 65a1c0de4200006, committed at {COMMITTED}");
            (Code::TxnConflict, why, "begin the transaction again")
        }
        "ENDED" => {
            let why = format!("transaction {id} was rolled back: shard 3 has no leader");
            (Code::TxnAborted, why, "begin the transaction again")
        }
        "LATE" => {
            let why = format!("transaction {id} was rolled back: it was open for longer than 60000 ms");
            (Code::TxnTimeout, why, "begin the transaction again")
        }
        "FULL" => {
            let why = "the transaction would hold 67108865 bytes; 67108864 is the bound".to_owned();
            (Code::TooLarge, why, "commit what there is, and go on in another transaction")
        }
        "DONE" => {
            let why = format!("transaction {id} is over: it was committed at {COMMITTED}");
            (Code::Refused, why, "phoenixmldb-cluster txn list")
        }
        "OPEN_QUESTION" => (Code::ShardUnavailable, "shard 3 has no leader".to_owned(), "phoenixmldb-cluster shards 3"),
        _ => {
            let why = format!("transaction {id} is not open on node1");
            return Err(not_found(why, format!("phoenixmldb-cluster txn show {id}")));
        }
    };
    Err(PublicError::new(code, why).help(next).into())
}

fn info(transaction: &str, state: &str) -> TransactionInfo {
    let id = transaction.split('@').next().unwrap_or_default().to_owned();
    let base =
        TransactionInfo { transaction_id: id.clone(), id, state: state.to_owned(), ..TransactionInfo::default() };
    match state {
        "open" => TransactionInfo {
            transaction_id: transaction.to_owned(),
            node: "node1".into(),
            start_timestamp: BEGUN,
            isolation: Isolation::Snapshot.into(),
            timeout_ms: 60_000,
            deadline_timestamp: BEGUN + (60_000 << 18),
            age_ms: 1_500,
            writes: 2,
            ..base
        },
        "committed" => {
            TransactionInfo { start_timestamp: BEGUN, commit_timestamp: COMMITTED, shards: vec![3, 7], ..base }
        }
        _ => TransactionInfo { start_timestamp: BEGUN, ..base },
    }
}

fn missing(container: &str, name: &str) -> Status {
    let error = PublicError::new(Code::DocumentNotFound, format!("document {container}/{name} does not exist"));
    error.help(format!("phoenixmldb-cluster ls {container}")).into()
}

/// Every document but `none.xml` exists.
fn document(container: &str, name: &str) -> Result<DocumentInfo, Status> {
    if name == "none.xml" {
        return Err(missing(container, name));
    }
    let (container, name) = (container.to_owned(), name.to_owned());
    Ok(DocumentInfo { container, name, version: COMMITTED, bytes: 8, nodes: 2, shard: 3, ..DocumentInfo::default() })
}

/// Whether the documents existed at that timestamp.
fn was_there(at: Option<u64>) -> bool {
    at.is_none_or(|at| at >= COMMITTED)
}

fn read(container: &str, asked: Consistency) -> Result<Option<ReadInfo>, Status> {
    if container == CUT_OFF && asked == Consistency::Strong {
        let error = PublicError::new(Code::NoQuorum, "shard 3 has no quorum within reach of node1");
        let error = error.with("answering", "node1").with("silent", "node2,node3");
        return Err(error.help("ask node2, or read with --consistency stale").into());
    }
    let (consistency, age_ms) =
        if container == CUT_OFF { (Consistency::Stale, 41_200) } else { (Consistency::Strong, 0) };
    let (read_timestamp, consistency) = (COMMITTED, consistency.into());
    Ok(Some(ReadInfo { read_timestamp, consistency, age_ms, node: "node1".into(), ..ReadInfo::default() }))
}

fn metadata() -> Metadata {
    let values = [("billing:status", "open"), ("status", "new")];
    Metadata { values: values.map(|(key, value)| (key.to_owned(), value.to_owned())).into() }
}

/// The document that a put replaces. Error: the put demands another version.
fn replaceable(container: &str, name: &str, if_version: Option<u64>) -> Result<DocumentInfo, Status> {
    match if_version {
        Some(expected) if expected != COMMITTED => {
            let why = format!("document {container}/{name} has version {COMMITTED}, not {expected}");
            let error = PublicError::new(Code::VersionConflict, why);
            Err(error.help("read it again, and decide by what it is now").into())
        }
        _ => document(container, name),
    }
}

/// Serves documents, containers and transactions.
pub(crate) struct DocumentNode;

/// A free port of this machine: its address, and the connections to it.
pub(crate) async fn port() -> (String, TcpListenerStream) {
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    (listener.local_addr().unwrap().to_string(), TcpListenerStream::new(listener))
}

/// Serves in the background, and returns the address.
pub(crate) async fn serve(services: Router) -> String {
    let (address, connections) = port().await;
    tokio::spawn(services.serve_with_incoming(connections));
    address
}

type Answer<T> = Result<Response<T>, Status>;

impl DocumentNode {
    async fn put_each(&self, put: Request<PutDocumentsRequest>, overwrite: bool) -> Answer<PutDocumentsResponse> {
        let PutDocumentsRequest { container, documents, .. } = put.into_inner();
        let mut results = Vec::new();
        for NewDocument { name, content, .. } in documents {
            let put = PutDocumentRequest {
                container: container.clone(),
                name,
                content,
                overwrite: Some(overwrite),
                ..Default::default()
            };
            results.push(match self.put_document(Request::new(put)).await {
                Ok(put) => PutResult { document: put.into_inner().document, ..PutResult::default() },
                Err(status) => {
                    let PublicError { code, message, help, .. } = PublicError::from(&status);
                    PutResult { document: None, code: code.name().into(), message, help, violations: Vec::new() }
                }
            });
        }
        Ok(Response::new(PutDocumentsResponse { results }))
    }
}

#[tonic::async_trait]
impl DocumentServiceStub for DocumentNode {
    type GetDocumentStreamStream = tokio_stream::Empty<Result<GetDocumentPiece, Status>>;

    async fn put_document(&self, put: Request<PutDocumentRequest>) -> Answer<PutDocumentResponse> {
        let put = put.into_inner();
        if put.content.starts_with(b"<bad") {
            let why = format!("{}/{} is not well-formed XML: it ends too soon", put.container, put.name);
            return Err(PublicError::new(Code::MalformedDocument, why).into());
        }
        if put.content.starts_with(b"<invalid") {
            return rules::put_invalid(&put);
        }
        if put.overwrite == Some(false) && put.name == "o1.xml" {
            return Err(PublicError::new(Code::DocumentExists, "document orders/o1.xml exists").into());
        }
        let document = Some(replaceable(&put.container, &put.name, put.if_version)?);
        Ok(Response::new(PutDocumentResponse { document, created: false }))
    }

    async fn put_documents(&self, put: Request<PutDocumentsRequest>) -> Answer<PutDocumentsResponse> {
        self.put_each(put, true).await
    }

    async fn create_documents(&self, put: Request<PutDocumentsRequest>) -> Answer<PutDocumentsResponse> {
        self.put_each(put, false).await
    }

    /// Every batch is too large, so that documents are restored one by one.
    async fn restore_documents(&self, _: Request<PutDocumentsRequest>) -> Answer<PutDocumentsResponse> {
        Err(PublicError::new(Code::TooLarge, "the batch is too large").into())
    }

    /// Every document is too large for a batch.
    async fn get_documents(&self, get: Request<GetDocumentsRequest>) -> Answer<GetDocumentsResponse> {
        Ok(Response::new(GetDocumentsResponse { omitted: get.into_inner().names, ..GetDocumentsResponse::default() }))
    }

    async fn get_document(&self, get: Request<GetDocumentRequest>) -> Answer<GetDocumentResponse> {
        let get = get.get_ref();
        let read = read(&get.container, get.consistency())?.filter(|_| get.container == CUT_OFF);
        if !was_there(get.at_timestamp) {
            return Err(missing(&get.container, &get.name));
        }
        let document = Some(document(&get.container, &get.name)?);
        // A terminal would clear its screen, and write from the right.
        let content = if get.name == "obeyed.xml" { "<a>\u{9b}2J\u{202e}</a>" } else { "<order/>" };
        Ok(Response::new(GetDocumentResponse {
            document,
            content: content.into(),
            metadata: Some(metadata()),
            read,
            ..GetDocumentResponse::default()
        }))
    }

    async fn delete_document(&self, _: Request<DeleteDocumentRequest>) -> Answer<DeleteDocumentResponse> {
        Ok(Response::new(DeleteDocumentResponse { deleted: true, ..DeleteDocumentResponse::default() }))
    }

    async fn list_documents(&self, list: Request<ListDocumentsRequest>) -> Answer<ListDocumentsResponse> {
        let read = read(&list.get_ref().container, list.get_ref().consistency())?;
        if list.get_ref().container == HOSTILE {
            let named =
                |name: &str| DocumentInfo { container: HOSTILE.into(), name: name.into(), ..Default::default() };
            let documents =
                ["../escaped.xml", "/tmp/phoenixmldb-escaped.xml", "a/../../escaped.xml", "o1.xml", "linked/o2.xml"];
            let documents = documents.map(named).into();
            return Ok(Response::new(ListDocumentsResponse { documents, read, ..ListDocumentsResponse::default() }));
        }
        let there = was_there(list.get_ref().at_timestamp).then_some("o1.xml");
        let documents =
            there.into_iter().map(|name| document(&list.get_ref().container, name)).collect::<Result<_, _>>()?;
        Ok(Response::new(ListDocumentsResponse { documents, read, ..ListDocumentsResponse::default() }))
    }
}

#[tonic::async_trait]
impl ContainerServiceStub for DocumentNode {
    async fn create_container(&self, create: Request<CreateContainerRequest>) -> Answer<CreateContainerResponse> {
        let create = create.into_inner();
        // The one that there is has no index.
        if create.name == "plain" {
            return Err(
                PublicError::new(Code::ContainerExists, "container \"plain\" exists, with other options").into()
            );
        }
        let container = ContainerInfo { name: create.name, options: create.options, ..ContainerInfo::default() };
        Ok(Response::new(CreateContainerResponse { container: Some(container), created: true }))
    }

    /// Counts are with the shards, and these have no leader.
    async fn list_containers(&self, list: Request<ListContainersRequest>) -> Answer<ListContainersResponse> {
        if list.get_ref().with_counts {
            let error = PublicError::new(Code::NoQuorum, "shard 3 has no quorum within reach of node1");
            return Err(error.help("ask node2, or read with --consistency stale").into());
        }
        let indexed = ContainerOptions { indexes: vec!["total".into()], ..ContainerOptions::default() };
        let container = |(id, name): (u64, &str)| ContainerInfo {
            name: name.into(),
            id,
            options: Some(if name == "orders" { indexed.clone() } else { ContainerOptions::default() }),
            ..ContainerInfo::default()
        };
        let containers = (1..).zip([CUT_OFF, HOSTILE, "orders"]).map(container).collect();
        Ok(Response::new(ListContainersResponse { containers }))
    }

    async fn update_container(&self, update: Request<UpdateContainerRequest>) -> Answer<UpdateContainerResponse> {
        let UpdateContainerRequest { name, settings, confirm, check, .. } = update.into_inner();
        if !confirm && settings.or(check).is_some_and(|new| new.expire_after_ms == Some(1_000)) {
            let consequence = format!("deletes 1 existing document of {name}");
            let error = PublicError::new(Code::Refused, format!("this setting {consequence}, and needs confirmation"));
            return Err(error.with("consequence", consequence).with_class(ErrorClass::ConfirmationRequired).into());
        }
        let is_on = |ms: &u64| *ms > 0;
        let settings = settings.map(|new| ContainerSettings {
            history_ms: new.history_ms.filter(is_on),
            expire_after_ms: new.expire_after_ms.filter(is_on),
        });
        let container = Some(ContainerInfo { name, settings, ..ContainerInfo::default() });
        Ok(Response::new(UpdateContainerResponse { container }))
    }

    async fn rename_container(&self, _: Request<RenameContainerRequest>) -> Answer<RenameContainerResponse> {
        Ok(Response::new(RenameContainerResponse::default()))
    }
}

#[tonic::async_trait]
impl TransactionServiceStub for DocumentNode {
    type TransactionExecuteStream = tokio_stream::Once<Result<TransactionExecuteResponse, Status>>;

    async fn begin_transaction(&self, begin: Request<BeginTransactionRequest>) -> Answer<BeginTransactionResponse> {
        let begin = begin.into_inner();
        if begin.timeout_ms.is_some_and(|ms| ms > 600_000) {
            let why = "timeout: 900000 ms is not between 1 ms and 10 minutes";
            return Err(PublicError::new(Code::InvalidArgument, why).into());
        }
        let timeout_ms = begin.timeout_ms.unwrap_or(60_000);
        let mut transaction = TransactionInfo {
            isolation: begin.isolation,
            read_only: begin.read_only,
            timeout_ms,
            deadline_timestamp: BEGUN + (timeout_ms << 18),
            age_ms: 0,
            writes: 0,
            // Scripts choose by the timeout whether the transaction will lose a conflict, or expire.
            ..info(NAMED[[3_000, 4_000].iter().position(|ms| *ms == timeout_ms).map_or(0, |at| at + 2)].1, "open")
        };
        // The query `isolation` finds the level there.
        if begin.isolation() != Isolation::Serializable {
            transaction.transaction_id.push_str(SNAPSHOT_SUFFIX);
        }
        Ok(Response::new(BeginTransactionResponse { transaction: Some(transaction), earlier_commit: None }))
    }

    async fn transaction_get(&self, get: Request<TransactionGetRequest>) -> Answer<TransactionGetResponse> {
        let TransactionGetRequest { transaction_id, container, name, .. } = get.into_inner();
        if variable(&transaction_id) != "READS" {
            here(&transaction_id)?;
        }
        let document = document(&container, &name)?;
        let version = if name == "own.xml" { 0 } else { document.version };
        let document = Some(DocumentInfo { version, ..document });
        let (content, metadata) = ("<order/>".into(), Some(metadata()));
        Ok(Response::new(TransactionGetResponse { document, content, metadata, ..TransactionGetResponse::default() }))
    }

    async fn transaction_put(&self, put: Request<TransactionPutRequest>) -> Answer<TransactionPutResponse> {
        let put = put.into_inner();
        here(&put.transaction_id)?;
        let document = Some(replaceable(&put.container, &put.name, put.if_version)?);
        Ok(Response::new(TransactionPutResponse { document }))
    }

    async fn transaction_set_metadata(
        &self,
        set: Request<TransactionSetMetadataRequest>,
    ) -> Answer<TransactionSetMetadataResponse> {
        let set = set.into_inner();
        here(&set.transaction_id)?;
        document(&set.container, &set.name)?;
        let mut metadata = if set.replace { Metadata::default() } else { metadata() };
        metadata.values.retain(|key, _| !set.remove.contains(key));
        metadata.values.extend(set.set.unwrap_or_default().values);
        Ok(Response::new(TransactionSetMetadataResponse { metadata: Some(metadata) }))
    }

    async fn transaction_delete(&self, delete: Request<TransactionDeleteRequest>) -> Answer<TransactionDeleteResponse> {
        let delete = delete.into_inner();
        here(&delete.transaction_id)?;
        Ok(Response::new(TransactionDeleteResponse { deleted: delete.name != "none.xml" }))
    }

    async fn transaction_execute(
        &self,
        execute: Request<TransactionExecuteRequest>,
    ) -> Answer<Self::TransactionExecuteStream> {
        let execute = execute.into_inner();
        here(&execute.transaction_id)?;
        if execute.query == "'forever'" {
            STALLED.notify_one();
            std::future::pending::<()>().await;
        }
        let updates = execute.query.starts_with("delete node");
        let text = match execute.query.trim() {
            "isolation" if execute.transaction_id.ends_with(SNAPSHOT_SUFFIX) => "snapshot",
            "isolation" => "serializable",
            _ => "12",
        };
        let item = ResultItem { text: text.into(), kind: "xs:integer".into(), ..ResultItem::default() };
        let summary = Some(QuerySummary { documents_changed: u64::from(updates), ..QuerySummary::default() });
        let items = if updates { Vec::new() } else { vec![item] };
        Ok(Response::new(tokio_stream::once(Ok(TransactionExecuteResponse { items, summary, read: None }))))
    }

    async fn commit_transaction(&self, commit: Request<CommitTransactionRequest>) -> Answer<CommitTransactionResponse> {
        here(&commit.into_inner().transaction_id)?;
        Ok(Response::new(CommitTransactionResponse {
            commit_timestamp: COMMITTED,
            documents: 2,
            shards: 2,
            replayed: false,
            home: None,
        }))
    }

    async fn rollback_transaction(
        &self,
        rollback: Request<RollbackTransactionRequest>,
    ) -> Answer<RollbackTransactionResponse> {
        let transaction = rollback.into_inner().transaction_id;
        let had_ended = ["LOST", "LATE", "ENDED"].contains(&variable(&transaction));
        if !had_ended {
            here(&transaction)?;
        }
        Ok(Response::new(RollbackTransactionResponse { rolled_back: !had_ended, earlier_commit: None }))
    }

    async fn get_transaction(&self, get: Request<GetTransactionRequest>) -> Answer<GetTransactionResponse> {
        let GetTransactionRequest { transaction_id, settle } = get.into_inner();
        let id = transaction_id.split('@').next().unwrap_or_default();
        let state = match variable(&transaction_id) {
            "GONE" | "OVER" if transaction_id.contains('@') => return Err(elsewhere(id).into()),
            "TXN" | "READS" | "FULL" => "open",
            "DONE" | "OVER" => "committed",
            "OPEN_QUESTION" => "pending",
            "LOST" | "LATE" | "ENDED" => "aborted",
            "GONE" | "FORGOTTEN" if settle => "aborted",
            "GONE" | "FORGOTTEN" => {
                let why = format!("transaction {id} has not been committed, and nobody holds it open");
                return Err(not_found(why, format!("phoenixmldb-cluster txn abort {id}")));
            }
            _ => {
                let why = format!("transaction {id} does not exist, or is older than a day");
                return Err(not_found(why, "phoenixmldb-cluster txn list".to_owned()));
            }
        };
        Ok(Response::new(GetTransactionResponse { transaction: Some(info(&transaction_id, state)) }))
    }

    async fn list_transactions(&self, list: Request<ListTransactionsRequest>) -> Answer<ListTransactionsResponse> {
        let stuck =
            TransactionInfo { shards: vec![3], locks: 2, stuck: true, age_ms: 9_000, ..info(NAMED[6].1, "pending") };
        let mut transactions = vec![info(NAMED[0].1, "open"), stuck];
        transactions.retain(|info| info.stuck || !list.get_ref().stuck);
        Ok(Response::new(ListTransactionsResponse { transactions, missing_nodes: vec!["node2".into()] }))
    }
}
