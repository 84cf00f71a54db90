//! Two servers differ only in their hidden documents, and give a restricted caller the same answer to every call.

use futures::StreamExt;
use phoenixmldb_access::Need;
use phoenixmldb_access::calls::CALLS;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::{Client, admin_v1, v1};
use phoenixmldb_cluster_tests::secrets::{PASSWORD, user};
use phoenixmldb_cluster_tests::{http, small_single, turn};
use phoenixmldb_proto::PublicError;
use regex::Regex;
use std::collections::BTreeSet;
use std::fmt::Debug;
use tonic::transport::Channel;
use tonic::{Response, Status};

/// Calls whose answers come from the cluster map or the node, and those that carry other calls.
const WITHOUT_DOCUMENTS: [&str; 11] = [
    "GetTopology",
    "WatchTopology",
    "WhoAmI",
    "ChangePassword",
    "GetAuthorities",
    "GetSignIn",
    "GetAgeCutoff",
    "Multiplex",
    "Check",
    "Watch",
    "ServerReflectionInfo",
];

const QUERIES: [&str; 16] = [
    "collection('c')",
    "count(collection('c')), count(collection('c')//*), sum(collection('c')/a/n), uri-collection('c')",
    "doc('c/secret/1')",
    "doc-available('c/secret/1'), doc-available('c/withdrawn')",
    "collection('c')/a[id = 's1'], collection('c')/a[n > 3]/id",
    "distinct-values(collection('c')/a/id)",
    "subsequence(for $a in collection('c')/a order by number($a/n) descending return $a, 1, 2)",
    "for $a score $s in collection('c')/a[note contains text 'red'] order by $s, $a/id return $s",
    "ft:words(collection('c')/a/note, 'r') ! (?word, ?documents)",
    "subsequence(for $a in collection('c')/a order by dbxml:similarity($a/v, [0, 1]) descending, $a/id return $a/id, 1, 2)",
    "for $a in collection('c')/a, $b in collection('c')/a where $a/n = $b/n order by $a/id, $b/id return $b/id",
    "collection('c')/a/secrets",
    "collection('c')/a/secret",
    "sum(collection('c')/a/xs:integer(secret))",
    "unparsed-text-available('c/secret/logo'), unparsed-text('c/secret/logo')",
    "collection('c/secret/')",
];

async fn put(admin: &Client, name: &str, text: String, label: &str) {
    let options = PutOptions { label: Some(label.to_owned()), ..PutOptions::default() };
    admin.put_document_with("c", name, text, options).await.unwrap();
}

/// Returns the timestamp before the documents. The anonymous role covers only unlabeled ones.
async fn fill(open: &Client, shard_key_path: &str, has_hidden: bool) -> u64 {
    let indexes = ["id global", "n", "note as text", "v as vector(2)"].map(str::to_owned).to_vec();
    let options = v1::ContainerOptions { indexes, shard_key_path: shard_key_path.to_owned(), ..Default::default() };
    open.create_container("c", options, false).await.unwrap();
    open.add_labels("c", vec!["embargo".to_owned()]).await.unwrap();
    open.set_role("anonymous", vec!["get,put,delete,query,container".to_owned()]).await.unwrap();
    open.add_user("root", Some(PASSWORD), vec!["admin".to_owned()]).await.unwrap();
    let admin = user(&open.nodes(), "root");
    let start = admin.list_documents_with("c", Default::default()).await.unwrap().read.unwrap().read_timestamp;
    let hidden =
        |n: usize| format!("<a><id>s{n}</id><n>{n}</n><note>red red rumor</note><v>0 1</v><secret>x</secret></a>");
    for n in 0..6 {
        if has_hidden {
            put(&admin, &format!("secret/{n}"), hidden(n), "embargo").await;
            put(&admin, &format!("secret/{n}"), hidden(n + 1), "embargo").await;
        }
        put(
            &admin,
            &format!("open/{n}"),
            format!("<a><id>o{n}</id><n>{n}</n><note>red rose</note><v>1 {n}</v></a>"),
            "",
        )
        .await;
    }
    if has_hidden {
        admin.delete_document("c", "secret/5", false).await.unwrap();
        if shard_key_path.is_empty() {
            let options = PutOptions { label: Some("embargo".to_owned()), ..PutOptions::default() };
            admin.put_binary("c", "secret/logo", "text/plain", "logo", options).await.unwrap();
        }
    }
    for query in QUERIES {
        drop(admin.query_with(query, Vec::new(), Default::default()).await);
    }
    start
}

#[derive(Default)]
struct Answers(Vec<(&'static str, String)>);

impl Answers {
    fn add<T: Debug + Clone>(&mut self, method: &'static str, answer: Result<Response<T>, Status>) -> Option<T> {
        let answer = answer.map(Response::into_inner).map_err(|status| PublicError::from(&status));
        self.0.push((method, format!("{answer:?}")));
        answer.ok()
    }

    async fn add_all<T: Debug + Clone>(
        &mut self,
        method: &'static str,
        answer: Result<Response<tonic::Streaming<T>>, Status>,
    ) {
        let messages: Vec<Result<T, Status>> = match answer {
            Ok(messages) => messages.into_inner().collect().await,
            Err(status) => vec![Err(status)],
        };
        messages.into_iter().for_each(|message| drop(self.add(method, message.map(Response::new))));
    }
}

#[allow(clippy::needless_update, clippy::too_many_lines)] // one row for each call
async fn ask_everything(address: &str, start: u64) -> Answers {
    use admin_v1::cluster_service_client::ClusterServiceClient as Cluster;
    use v1::{
        application_service_client::ApplicationServiceClient as Applications,
        change_service_client::ChangeServiceClient as Changes,
        container_service_client::ContainerServiceClient as Containers,
        deletion_service_client::DeletionServiceClient as Deletions,
        document_service_client::DocumentServiceClient as Documents,
        index_service_client::IndexServiceClient as Indexes, query_service_client::QueryServiceClient as Queries,
        restore_service_client::RestoreServiceClient as Restores, rule_service_client::RuleServiceClient as Rules,
        transaction_service_client::TransactionServiceClient as Transactions,
    };
    let channel = Channel::from_shared(format!("http://{address}")).unwrap().connect().await.unwrap();
    let mut answers = Answers::default();
    macro_rules! send {
        ($client:ident . $method:ident, $($request:ident)::+ { $($field:ident : $value:expr),* }) => {
            Box::pin($client::new(channel.clone()).$method($($request)::+ { $($field: $value.into(),)* ..Default::default() })).await
        };
    }
    macro_rules! call {
        ($client:ident . $method:ident $($request:tt)*) => { answers.add(stringify!($method), send!($client.$method $($request)*)) };
    }
    macro_rules! stream {
        ($client:ident . $method:ident $($request:tt)*) => { answers.add_all(stringify!($method), send!($client.$method $($request)*)).await };
    }

    call!(Containers.get_container, v1::GetContainerRequest { name: "c" });
    call!(Containers.get_container, v1::GetContainerRequest { name: "c", with_statistics: true, per_shard: true });
    call!(Containers.list_containers, v1::ListContainersRequest { with_counts: true });
    call!(Indexes.list_indexes, v1::ListIndexesRequest { container: "c" });
    call!(Indexes.list_indexes, v1::ListIndexesRequest { container: "c", with_counts: true, with_automatic: true });
    for delimiter in ["", "/"] {
        call!(
            Documents.list_documents,
            v1::ListDocumentsRequest { container: "c", delimiter: delimiter, page_size: 6_u32 }
        );
    }
    for name in ["open/1", "secret/1", "secret/5", "secret/logo"] {
        call!(Documents.get_document, v1::GetDocumentRequest { container: "c", name: name });
        call!(Documents.get_documents, v1::GetDocumentsRequest { container: "c", names: [name.to_owned()] });
        stream!(Documents.get_document_stream, v1::GetDocumentRequest { container: "c", name: name });
        call!(Documents.document_exists, v1::DocumentExistsRequest { container: "c", name: name });
        call!(Changes.list_versions, v1::ListVersionsRequest { container: "c", name: name });
        call!(Cluster.locate, admin_v1::LocateRequest { container: "c", key: name });
    }
    for filter in ["", "xs:integer(a/secret) > 0"] {
        call!(
            Changes.list_changes,
            v1::ListChangesRequest { container: "c", since_timestamp: start, with_content: true, filter: filter }
        );
    }
    for query in QUERIES {
        stream!(Queries.execute, v1::ExecuteRequest { query: query, profile: true });
        call!(Queries.explain, v1::ExplainRequest { query: query });
    }
    call!(Queries.compile, v1::CompileRequest { module: "collection('c')/a/secrets" });
    call!(Queries.describe_container, v1::DescribeContainerRequest { container: "c" });
    call!(Rules.get_rules, v1::GetRulesRequest { container: "c" });
    call!(Rules.validate_documents, v1::ValidateDocumentsRequest { container: "c" });
    call!(Restores.check_directory, v1::CheckDirectoryRequest { container: "c" });
    call!(Restores.repair_directory, v1::RepairDirectoryRequest { container: "c" });
    call!(Restores.digest_container, v1::DigestContainerRequest { container: "c", at_timestamp: start });
    call!(Restores.list_history, v1::ListHistoryRequest { container: "c", at_timestamp: start });
    call!(Restores.prepare_restore, v1::PrepareRestoreRequest { container: "c" });
    call!(Restores.restore_versions, v1::RestoreVersionsRequest { container: "c" });
    call!(Cluster.record_backup, admin_v1::RecordBackupRequest {});
    call!(Cluster.mark_atomic_restore, admin_v1::MarkAtomicRestoreRequest {});

    // A put to the name of a hidden document is refused, as documented.
    let text = "<a><id>s1</id><n>1</n><v>1 1</v></a>";
    let new = |name: &str| [v1::NewDocument { name: name.to_owned(), content: text.into(), ..Default::default() }];
    call!(Documents.put_document, v1::PutDocumentRequest { container: "c", name: "new/1", content: text });
    call!(
        Documents.put_document,
        v1::PutDocumentRequest { container: "c", name: "new/1", content: text, label: "embargo".to_owned() }
    );
    call!(Documents.put_documents, v1::PutDocumentsRequest { container: "c", documents: new("new/2") });
    call!(Documents.create_documents, v1::PutDocumentsRequest { container: "c", documents: new("new/3") });
    call!(Documents.restore_documents, v1::PutDocumentsRequest { container: "c", documents: new("new/4") });
    let put = Some(v1::PutDocumentRequest { container: "c".into(), name: "new/5".into(), ..Default::default() });
    let pieces = futures::stream::iter([v1::PutDocumentPiece { put, content: text.into(), is_last: true }]);
    answers.add("put_document_stream", Documents::new(channel.clone()).put_document_stream(pieces).await);
    for (if_exists, if_version) in [(false, None), (true, None), (false, Some(7))] {
        call!(
            Documents.delete_document,
            v1::DeleteDocumentRequest {
                container: "c",
                name: "secret/2",
                if_exists: if_exists,
                if_version: if_version
            }
        );
    }
    let query = "for $a in collection('c')/a return replace value of node $a/n with 9";
    let update = v1::BulkUpdate { query: query.to_owned(), ..Default::default() };
    let prepared = call!(Queries.prepare_bulk_update, v1::PrepareBulkUpdateRequest { update: update.clone() }).unwrap();
    stream!(Queries.run_bulk_update, v1::RunBulkUpdateRequest { update: update, token: prepared.token });

    for commits in [false, true] {
        let id = &call!(Transactions.begin_transaction, v1::BeginTransactionRequest {})
            .unwrap()
            .transaction
            .unwrap()
            .transaction_id;
        call!(
            Transactions.transaction_get,
            v1::TransactionGetRequest { transaction_id: id, container: "c", name: "secret/3", for_update: true }
        );
        call!(
            Transactions.transaction_set_metadata,
            v1::TransactionSetMetadataRequest { transaction_id: id, container: "c", name: "secret/3" }
        );
        call!(
            Transactions.transaction_delete,
            v1::TransactionDeleteRequest { transaction_id: id, container: "c", name: "secret/3", if_exists: true }
        );
        call!(
            Transactions.transaction_put,
            v1::TransactionPutRequest { transaction_id: id, container: "c", name: "new/6", content: text }
        );
        stream!(Transactions.transaction_execute, v1::TransactionExecuteRequest { transaction_id: id, query: query });
        call!(Transactions.get_transaction, v1::GetTransactionRequest { transaction_id: id });
        call!(Transactions.list_transactions, v1::ListTransactionsRequest {});
        if commits {
            call!(Transactions.commit_transaction, v1::CommitTransactionRequest { transaction_id: id });
        } else {
            call!(Transactions.rollback_transaction, v1::RollbackTransactionRequest { transaction_id: id });
        }
    }

    let module = "module namespace m = 'urn:m'; declare function m:all() { collection('c')/a/secrets };";
    call!(Applications.put_module, v1::PutModuleRequest { source: module });
    call!(Applications.put_endpoint, v1::PutEndpointRequest { name: "all", source: "collection('c')/a/id" });
    answers.0.push(("get_endpoint", http::get(address, "/app/all").await.body));
    call!(Applications.get_endpoint, v1::GetEndpointRequest { name: "all" });
    call!(Applications.list_endpoints, v1::ListEndpointsRequest {});
    call!(Applications.delete_endpoint, v1::DeleteEndpointRequest { name: "all" });
    call!(Applications.delete_module, v1::DeleteModuleRequest { namespace: "urn:m" });
    call!(Applications.deploy, v1::DeployRequest { name: "app", dry_run: true });
    call!(Applications.undeploy, v1::UndeployRequest { name: "app" });
    call!(Applications.list_applications, v1::ListApplicationsRequest {});

    let before = answers.0.len();
    let expiry = v1::ContainerSettings { expire_after_ms: Some(1_000), history_ms: None };
    call!(Containers.update_container, v1::UpdateContainerRequest { name: "c", settings: expiry });
    call!(Containers.update_container, v1::UpdateContainerRequest { name: "c", add_labels: ["more".to_owned()] });
    call!(Rules.set_rules, v1::SetRulesRequest { container: "c", change: v1::RulesChange::default() });
    call!(Indexes.create_index, v1::CreateIndexRequest { container: "c", definition: "secret unique" });
    call!(Indexes.drop_index, v1::DropIndexRequest { container: "c", name: "n" });
    call!(Indexes.rebuild_indexes, v1::RebuildIndexesRequest { container: "c" });
    call!(Indexes.cancel_index_build, v1::CancelIndexBuildRequest { container: "c" });
    let documents = v1::purge_history_request::Documents::Prefix("secret/".to_owned());
    call!(Deletions.purge_history, v1::PurgeHistoryRequest { container: "c", documents: documents });
    call!(Containers.rename_container, v1::RenameContainerRequest { name: "c", new_name: "d" });
    call!(Containers.delete_container, v1::DeleteContainerRequest { name: "c" });
    for (method, answer) in &answers.0[before..] {
        assert!(answer.contains("PermissionDenied") && answer.contains(":c@*"), "{method} needs all labels: {answer}");
    }
    call!(Containers.create_container, v1::CreateContainerRequest { name: "c", if_not_exists: true });

    user(&[address.to_owned()], "root").delete_container("c", false).await.unwrap();
    let id = user(&[address.to_owned()], "root").list_deleted_containers().await.unwrap()[0].id;
    call!(Deletions.list_deleted_containers, v1::ListDeletedContainersRequest {});
    assert!(call!(Deletions.purge_container, v1::PurgeContainerRequest { name: "c" }).is_none());
    assert!(call!(Deletions.get_deleted_container_size, v1::GetDeletedContainerSizeRequest { id: id }).is_none());
    assert!(call!(Deletions.undelete_container, v1::UndeleteContainerRequest { id: id, name: "d" }).is_none());
    assert!(call!(Deletions.purge_deleted_container, v1::PurgeDeletedContainerRequest { id: id }).is_none());
    answers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_reveals_a_hidden_document() {
    let _turn = turn().await;
    // Times and log positions, and texts that are random or made of times.
    let varying = Regex::new(r#"\d{13,}|((elapsed|age|lag|idle|remaining)_[um]s|read_timestamp|applied_index): \d+|(cursor|token|transaction_id|Info \{ id): "[^"]*"|127\.0\.0\.1:\d+"#).unwrap();
    for shard_key_path in ["", "/a/id"] {
        let run = async |has_hidden: bool| {
            let folder = tempfile::tempdir().unwrap();
            let (node, open) = small_single(folder.path()).await;
            let start = fill(&open, shard_key_path, has_hidden).await;
            let answers = Box::pin(ask_everything(&node.client, start)).await.0;
            Vec::from_iter(
                answers.into_iter().map(|(method, answer)| (method, varying.replace_all(&answer, "…").into_owned())),
            )
        };
        let (without, with) = tokio::join!(run(false), run(true));
        let different = Vec::from_iter(without.iter().zip(&with).filter(|(one, other)| one != other));
        assert!(different.is_empty() && without.len() == with.len(), "shard key {shard_key_path:?}: {different:#?}");

        let asked = BTreeSet::from_iter(with.iter().map(|(method, _)| method.replace('_', "")));
        // The gate refuses a call that needs a permission on the cluster before it looks at anything.
        let calls = CALLS.iter().filter(|(service, _)| !service.is_empty()).flat_map(|(_, methods)| *methods);
        let open =
            calls.filter(|(method, need)| !matches!(need, Need::Cluster(_)) && !WITHOUT_DOCUMENTS.contains(method));
        let missing = Vec::from_iter(open.filter(|(method, _)| !asked.contains(&method.to_lowercase())));
        assert!(missing.is_empty(), "these calls have no case: {missing:?}");
    }
}
