//! What a client behind a load balancer relies on: any node serves any call, write ids hold across nodes, and listings and
//! results need no post-processing. The calls are raw gRPC, because the client library would follow redirects.
//! The simulation tests what happens when a coordinator hangs or is killed.

use phoenixmldb_client::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_client::v1::query_service_client::QueryServiceClient;
use phoenixmldb_client::v1::transaction_service_client::TransactionServiceClient;
use phoenixmldb_client::v1::{
    BeginTransactionRequest, BeginTransactionResponse, CommitTransactionRequest, CommitTransactionResponse,
    CompileRequest, ContainerOptions, DeleteDocumentRequest, ExecuteRequest, GetTransactionRequest,
    ListDocumentsRequest, NewDocument, PutDocumentPiece, PutDocumentRequest, PutDocumentsRequest, QueryOptions,
    RollbackTransactionRequest, TransactionDeleteRequest, TransactionExecuteRequest, TransactionGetRequest,
    TransactionPutRequest, TypedValue, Variable, WriteId,
};
use phoenixmldb_client::{Client, Code};
use phoenixmldb_cluster_tests::http::request;
use phoenixmldb_cluster_tests::secrets::{PASSWORD, refusal, user};
use phoenixmldb_cluster_tests::{SMALL_CLUSTER, formed, stored, turn, until};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_proto::PublicError;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

const INCREMENT: &str = "let $n := doc('c/counter.xml')/n return replace value of node $n with $n + 1";

fn write_id(session: u8) -> Option<WriteId> {
    Some(WriteId { session: vec![session; 16].into(), sequence: 1, ..WriteId::default() })
}

fn error<T: std::fmt::Debug>(result: Result<T, Status>) -> PublicError {
    PublicError::from(&result.unwrap_err())
}

struct Node(Channel);

impl Node {
    fn documents(&self) -> DocumentServiceClient<Channel> {
        DocumentServiceClient::new(self.0.clone())
    }

    fn transactions(&self) -> TransactionServiceClient<Channel> {
        TransactionServiceClient::new(self.0.clone())
    }

    async fn begin_once(&self, session: u8, digest: &'static str) -> Result<BeginTransactionResponse, Status> {
        let request = BeginTransactionRequest {
            write_id: write_id(session),
            request_digest: digest.into(),
            ..Default::default()
        };
        Ok(self.transactions().begin_transaction(request).await?.into_inner())
    }

    async fn attempt(&self, session: u8) -> String {
        self.begin_once(session, "request").await.unwrap().transaction.unwrap().transaction_id
    }

    async fn begin(&self) -> String {
        let begun = self.transactions().begin_transaction(BeginTransactionRequest::default()).await.unwrap();
        begun.into_inner().transaction.unwrap().transaction_id
    }

    async fn put(&self, id: &str, name: &str, content: &'static str, write_id: Option<WriteId>) -> Result<(), Status> {
        let request = TransactionPutRequest {
            transaction_id: id.into(),
            container: "c".into(),
            name: name.into(),
            content: content.into(),
            write_id,
            ..Default::default()
        };
        self.transactions().transaction_put(request).await.map(drop)
    }

    async fn execute(&self, id: &str, query: &str) -> Result<Vec<String>, Status> {
        let request =
            TransactionExecuteRequest { transaction_id: id.into(), query: query.into(), ..Default::default() };
        let mut responses = self.transactions().transaction_execute(request).await?.into_inner();
        let mut texts = Vec::new();
        while let Some(response) = responses.message().await? {
            texts.extend(response.items.into_iter().map(|item| item.text));
        }
        Ok(texts)
    }

    async fn commit(&self, id: &str) -> Result<CommitTransactionResponse, Status> {
        let request = CommitTransactionRequest { transaction_id: id.into() };
        Ok(self.transactions().commit_transaction(request).await?.into_inner())
    }

    async fn state(&self, id: &str) -> String {
        let request = GetTransactionRequest { transaction_id: id.into(), settle: true };
        self.transactions().get_transaction(request).await.unwrap().into_inner().transaction.unwrap().state
    }

    /// Each item as `kind text`, with `$v` bound to the given types and texts.
    async fn auto(&self, query: &str, values: &[(&str, &str)]) -> Result<Vec<String>, Status> {
        let values = values.iter().map(|(kind, text)| TypedValue { r#type: (*kind).into(), value: (*text).into() });
        let request = ExecuteRequest {
            query: query.into(),
            variables: vec![Variable { name: "v".into(), values: values.collect() }],
            options: Some(QueryOptions { method: "auto".into(), ..Default::default() }),
            ..Default::default()
        };
        let mut responses = QueryServiceClient::new(self.0.clone()).execute(request).await?.into_inner();
        let mut items = Vec::new();
        while let Some(response) = responses.message().await? {
            items.extend(response.items.into_iter().map(|item| format!("{} {}", item.kind, item.text)));
        }
        Ok(items)
    }
}

async fn start(folder: &std::path::Path) -> (LocalCluster, Client, [Node; 3]) {
    let mut cluster = LocalCluster::combined(folder, 3, SMALL_CLUSTER).unwrap();
    let client = formed(&mut cluster).await;
    client.create_container("c", ContainerOptions::default(), false).await.unwrap();
    client.put_document("c", "counter.xml", "<n>0</n>").await.unwrap();
    let connect = |at: usize| Endpoint::from_shared(format!("http://{}", cluster.nodes[at].client)).unwrap();
    let nodes = [0, 1, 2].map(|at| Node(connect(at).connect_lazy()));
    for node in &nodes {
        until("the node has the cluster map", || async { node.begin_once(0, "").await.is_ok() }).await;
    }
    (cluster, client, nodes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_serves_any_call() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().unwrap();
    let (cluster, client, nodes) = start(folder.path()).await;
    reused_write_ids_are_rejected(&client, &nodes).await;
    listings_group_names_into_folders(&client, &nodes[0]).await;
    results_and_variables_keep_their_types(&client, &nodes[0]).await;
    modules_are_described(&nodes[0]).await;
    a_retry_gets_its_reservations_through_any_node(&client, &nodes).await;
    a_retry_on_one_shard_moves_to_its_leader(&client, &nodes).await;
    transaction_calls_are_forwarded(&client, &nodes).await;
    one_attempt_commits(&client, &nodes).await;
    forwarded_calls_have_the_rights_of_their_user(&client, &cluster).await;
    forwarded_updates_have_the_rights_of_their_user(&cluster.endpoints()).await;
}

async fn reused_write_ids_are_rejected(client: &Client, [first, second, _]: &[Node; 3]) {
    let keyed = ContainerOptions { shard_key_path: "/a/@k".into(), ..Default::default() };
    client.create_container("keyed", keyed, false).await.unwrap();
    for (container, session) in [("c", 1), ("keyed", 2)] {
        let put = |content: &'static str| PutDocumentRequest {
            container: container.into(),
            name: "a.xml".into(),
            content: content.into(),
            write_id: write_id(session),
            ..Default::default()
        };
        let created = first.documents().put_document(put("<a k='1'/>")).await.unwrap().into_inner();
        assert!(created.created);
        let stream = |end: &'static str| {
            let head = PutDocumentPiece { put: Some(put("")), content: "<a k=".into(), is_last: false };
            tokio_stream::iter([head, PutDocumentPiece { put: None, content: end.into(), is_last: true }])
        };
        let retried = second.documents().put_document_stream(stream("'1'/>")).await.unwrap().into_inner();
        assert_eq!((retried.created, retried.document.unwrap().version), (true, created.document.unwrap().version));
        let other = error(second.documents().put_document(put("<a k='1'>other</a>")).await);
        assert_eq!(other.code, Code::WriteIdReused, "{container}");
        let other = error(second.documents().put_document_stream(stream("'1'>other</a>")).await);
        assert_eq!(other.code, Code::WriteIdReused, "{container}");
        assert_eq!(stored(client, container, "a.xml").await.unwrap(), r#"<a k="1"/>"#);
        let replace = PutDocumentRequest { write_id: None, ..put("<a k='2'/>") };
        assert!(!first.documents().put_document(replace).await.unwrap().into_inner().created);
    }
    let delete = DeleteDocumentRequest {
        container: "c".into(),
        name: "a.xml".into(),
        write_id: write_id(1),
        ..Default::default()
    };
    assert_eq!(error(first.documents().delete_document(delete).await).code, Code::WriteIdReused);
    let documents = vec![NewDocument { name: "a.xml".into(), content: "<b/>".into(), ..Default::default() }];
    let batch = PutDocumentsRequest { container: "c".into(), documents, write_id: write_id(1) };
    assert_eq!(first.documents().put_documents(batch).await.unwrap().into_inner().results[0].code, "WRITE_ID_REUSED");
}

async fn a_retry_gets_its_reservations_through_any_node(client: &Client, nodes: &[Node; 3]) {
    let lost = client.begin(Default::default()).await.unwrap();
    client.put_document("c", "wanted.xml", "<a/>").await.unwrap();
    assert_eq!(lost.get_for_update("c", "wanted.xml").await.unwrap_err().code(), Some(Code::TxnConflict));
    let coordinator = lost.transaction_id().split_once('@').unwrap().1;
    let retry_of = |id: &str| BeginTransactionRequest { retry_of: id.to_owned(), ..Default::default() };
    for node in nodes {
        let retry = node
            .transactions()
            .begin_transaction(retry_of(lost.transaction_id()))
            .await
            .unwrap()
            .into_inner()
            .transaction
            .unwrap();
        assert_eq!(retry.node, coordinator);
        let retry = client.resume(&retry.transaction_id);
        assert_eq!(retry.get_for_update("c", "wanted.xml").await.unwrap().content, "<a/>");
        retry.rollback().await.unwrap();
    }
    assert_eq!(error(nodes[0].transactions().begin_transaction(retry_of("no id")).await).code, Code::InvalidArgument);
}

async fn a_retry_on_one_shard_moves_to_its_leader(client: &Client, nodes: &[Node; 3]) {
    let mut moves = 0;
    for node in nodes {
        let lost = node.begin().await;
        node.put(&lost, "hot.xml", "<lost/>", None).await.unwrap();
        client.put_document("c", "hot.xml", "<a/>").await.unwrap();
        assert_eq!(error(node.commit(&lost).await).code, Code::TxnConflict);
        let request = BeginTransactionRequest { retry_of: lost.clone(), at_leader: true, ..Default::default() };
        let retry = node.transactions().begin_transaction(request).await.unwrap().into_inner().transaction.unwrap();
        moves += usize::from(!lost.ends_with(&retry.node));
        let rival = client.begin(Default::default()).await.unwrap();
        assert_eq!(
            rival.get_for_update("c", "hot.xml").await.unwrap_err().code(),
            Some(Code::TxnConflict),
            "it is reserved"
        );
        node.put(&retry.transaction_id, "hot.xml", "<won/>", None).await.unwrap();
        node.commit(&retry.transaction_id).await.unwrap();
        assert_eq!(stored(client, "c", "hot.xml").await.unwrap(), "<won/>");
    }
    assert!(moves > 0);
}

async fn listings_group_names_into_folders(client: &Client, node: &Node) {
    client.create_container("tree", ContainerOptions::default(), false).await.unwrap();
    let names = (0..60)
        .map(|number| format!("b/{}/{number}", number % 2))
        .chain(["a", "b.x", "b/z", "b0", "c/é"].map(String::from));
    let documents = names.map(|name| NewDocument { name, content: "<a/>".into(), ..Default::default() }).collect();
    node.documents()
        .put_documents(PutDocumentsRequest { container: "tree".into(), documents, write_id: None })
        .await
        .unwrap();
    for (prefix, expected) in [("", &["a", "b.x", "b/", "b0", "c/"][..]), ("b/", &["b/0/", "b/1/", "b/z"])] {
        for page_size in [1, 2, 1_000] {
            let mut request = ListDocumentsRequest {
                container: "tree".into(),
                prefix: prefix.into(),
                delimiter: "/".into(),
                page_size,
                ..Default::default()
            };
            let mut pages = Vec::new();
            while pages.is_empty() || !request.page_token.is_empty() {
                let page = node.documents().list_documents(request.clone()).await.unwrap().into_inner();
                let mut entries: Vec<String> =
                    page.documents.into_iter().map(|info| info.name).chain(page.folders).collect();
                entries.sort();
                pages.push(entries);
                request.page_token = page.next_page_token;
            }
            assert_eq!(pages, expected.chunks(page_size as usize).collect::<Vec<_>>());
        }
    }
}

async fn results_and_variables_keep_their_types(client: &Client, node: &Node) {
    client.create_container("typed", ContainerOptions::default(), false).await.unwrap();
    client.put_document("typed", "a.xml", "<a id='1&lt;2'>x&amp;y</a>").await.unwrap();
    let items = "($a, $a/@id, $a/text(), string($a), 1.50, map { 'id': $a/@id }, [(1, 2), ()])";
    let expected = [
        r#"element <a id="1&lt;2">x&amp;y</a>"#,
        "attribute 1<2",
        "text x&y",
        "xs:string x&y",
        "xs:decimal 1.5",
        r#"map {"id":"1<2"}"#,
        "array [[1,2],null]",
    ];
    for source in ["collection('typed')/a", "<a id='1&lt;2'>x&amp;y</a>"] {
        assert_eq!(node.auto(&format!("for $a in {source} return {items}"), &[]).await.unwrap(), expected, "{source}");
    }
    let kinds = node
        .auto(
            "declare variable $v external; $v",
            &[("json", "[1]"), ("document-node()", "<d/>"), ("element()", "<e/>")],
        )
        .await;
    assert_eq!(kinds.unwrap(), ["array [1]", "document-node <d/>", "element <e/>"]);
    let filtered = "declare variable $v external := map { 'id': 'none' }; count(collection('typed')/a[@id = $v?id])";
    assert_eq!(node.auto(filtered, &[("json", r#"{"id": "1<2"}"#)]).await.unwrap(), ["xs:integer 1"]);
    for malformed in [("json", "{"), ("document-node()", "<d>")] {
        assert_eq!(error(node.auto("1", &[malformed]).await).code, Code::InvalidArgument);
    }
    let raised = error(node.auto("collection('typed')/a ! error(dbxml:http(404), 'no such order')", &[]).await);
    assert_eq!((raised.code, raised.get("http_status")), (Code::QueryDynamic, Some("404")));
}

async fn modules_are_described(node: &Node) {
    let compile = async |module: &str| {
        QueryServiceClient::new(node.0.clone()).compile(CompileRequest { module: module.into() }).await
    };
    let endpoint = "declare option rest:path '/o/{$id}'; declare variable $id as xs:integer? external; $id";
    let described = compile(endpoint).await.unwrap().into_inner();
    assert_eq!((&*described.variables[0].item_type, &*described.variables[0].occurrence), ("xs:integer", "?"));
    assert_eq!(described.rest_paths, ["/o/{$id}"]);
    let wrong = error(compile("module namespace m = 'urn:m';\r\ndeclare variable $m:a := $b;").await);
    assert_eq!((wrong.code, wrong.get("line"), wrong.get("column")), (Code::QueryStatic, Some("2"), Some("26")));
}

async fn transaction_calls_are_forwarded(client: &Client, [first, second, third]: &[Node; 3]) {
    let id = first.begin().await;
    second.put(&id, "forwarded.xml", "<f/>", write_id(3)).await.unwrap();
    assert_eq!(error(third.put(&id, "forwarded.xml", "<g/>", write_id(3)).await).code, Code::WriteIdReused);
    let (container, name) = ("c".to_owned(), "forwarded.xml".to_owned());
    let get =
        TransactionGetRequest { transaction_id: id.clone(), container: container.clone(), name, ..Default::default() };
    assert_eq!(third.transactions().transaction_get(get).await.unwrap().into_inner().content, "<f/>");
    let name = "counter.xml".to_owned();
    let delete = TransactionDeleteRequest {
        transaction_id: id.clone(),
        container,
        name,
        if_version: Some(1),
        ..Default::default()
    };
    assert_eq!(error(second.transactions().transaction_delete(delete).await).code, Code::VersionConflict);
    assert_eq!(second.execute(&id, "doc('c/forwarded.xml')/f").await.unwrap(), ["<f/>"]);
    assert_eq!(error(second.execute(&id, "1 +").await).get("xquery_code"), Some("XPST0003"));
    assert_eq!(error(second.execute(&id, "1 idiv 0").await).get("xquery_code"), Some("FOAR0001"));
    assert_eq!(third.state(&id).await, "open");
    let commit = third.commit(&id).await.unwrap();
    assert_eq!(second.commit(&id).await.unwrap(), commit);
    assert_eq!(stored(client, "c", "forwarded.xml").await.unwrap(), "<f/>");
}

async fn one_attempt_commits(client: &Client, [first, second, third]: &[Node; 3]) {
    let winner = first.attempt(4).await;
    let conflicting = second.attempt(4).await;
    let disjoint = third.attempt(4).await;
    let empty = third.attempt(4).await;
    let failing = third.attempt(4).await;
    first.execute(&winner, INCREMENT).await.unwrap();
    second.execute(&conflicting, INCREMENT).await.unwrap();
    third.put(&disjoint, "disjoint.xml", "<d/>", None).await.unwrap();
    let commit = first.commit(&winner).await.unwrap();
    assert_eq!((commit.documents, commit.replayed), (1, false));
    let replayed = Some(CommitTransactionResponse { replayed: true, home: None, ..commit });
    for loser in [conflicting, disjoint, empty] {
        assert_eq!(second.commit(&loser).await.ok(), replayed);
    }
    let rolled_back =
        first.transactions().rollback_transaction(RollbackTransactionRequest { transaction_id: failing }).await;
    assert_eq!(rolled_back.unwrap().into_inner().earlier_commit, replayed);
    assert_eq!(third.begin_once(4, "request").await.unwrap().earlier_commit, replayed);
    assert_eq!(error(third.begin_once(4, "another request").await).code, Code::WriteIdReused);
    assert_eq!(stored(client, "c", "counter.xml").await.unwrap(), "<n>1</n>");
    assert_eq!(stored(client, "c", "disjoint.xml").await, None);

    let unchanged = first.commit(&first.attempt(5).await).await.unwrap();
    let recorded = second.begin_once(5, "request").await.unwrap().earlier_commit.unwrap();
    assert_eq!((recorded.commit_timestamp, recorded.documents), (unchanged.commit_timestamp, 0));
}

async fn forwarded_calls_have_the_rights_of_their_user(open: &Client, cluster: &LocalCluster) {
    let at = |node: usize, name: &str| user(&[cluster.nodes[node].client.clone()], name);
    open.add_user("anna", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let anna = at(0, "anna");
    anna.add_user("rita", Some(PASSWORD), vec!["reader".into()]).await.unwrap();
    for node in 0..3 {
        until("the node knows the user", || async { at(node, "rita").list_transactions(false).await.is_ok() }).await;
    }
    let transaction = at(0, "rita").begin(Default::default()).await.unwrap();
    for node in 0..3 {
        let resumed = at(node, "rita").resume(transaction.transaction_id());
        assert_eq!(resumed.get("c", "counter.xml").await.unwrap().content, "<n>1</n>");
        assert_eq!(refusal(resumed.put("c", "r.xml", "<r/>").await).message, "permission denied: rita needs put:c");
        let foreign = at(node, "anna").resume(transaction.transaction_id());
        assert_eq!(refusal(foreign.get("c", "counter.xml").await).code, Code::TxnNotFound);
    }
}

async fn forwarded_updates_have_the_rights_of_their_user(nodes: &[String]) {
    let anna = user(nodes, "anna");
    anna.create_container("hidden", ContainerOptions::default(), false).await.unwrap();
    anna.put_document("hidden", "a.xml", "<a/>").await.unwrap();
    anna.set_role("clerk", ["query:c", "put:c", "query:keyed"].map(String::from).into()).await.unwrap();
    anna.add_user("carl", None, vec!["clerk".into()]).await.unwrap();
    let bearer = format!("Bearer {}", anna.create_key("carl", None).await.unwrap().key);
    let as_carl = |node: &str, line: &str| request(node, line).header("Authorization", &bearer);
    for node in nodes {
        until("the node knows the key", || async { as_carl(node, "GET /v1/whoami").send().await.status == 200 }).await;
    }
    for (sequence, node) in (1_u64..).zip(nodes) {
        // The write ID names a home, so two of the nodes forward the update.
        let update = async |session: u8, addition: &str| {
            let write_id = format!("{session:032x}.{sequence}.{sequence}.0.0");
            let post = as_carl(node, "POST /v1/update").header("Phoenixml-Write-Id", &write_id);
            post.body("application/xquery", format!("({INCREMENT}), {addition}")).send().await
        };
        let allowed = update(1, "doc-available('hidden/a.xml')").await;
        assert_eq!((allowed.status, allowed.body.trim_end()), (200, "false"));
        let denied = update(2, "put(<a k='1'/>, 'keyed/denied.xml')").await;
        assert!(denied.status == 403 && denied.body.contains("carl needs put:keyed"), "{denied:?}");
    }
    assert_eq!(stored(&anna, "c", "counter.xml").await.unwrap(), "<n>4</n>");
}
