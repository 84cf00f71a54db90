//! Queries over shards that the test imitates: their results end too early, are too large, or have to be sorted.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use futures::{FutureExt, StreamExt, TryStreamExt};
use phoenixmldb_allocator::TrackingAllocator;
use phoenixmldb_coordinator::{
    ControlPlane, Coordinator, CoordinatorError, Read, ReadConsistency, Router, ShardTransport, TransportError,
};
use phoenixmldb_memory::Account;
use phoenixmldb_protocol::calls::{Request, Response};
use phoenixmldb_protocol::items::ResultItem;
use phoenixmldb_protocol::shard_transport::Prober;
use phoenixmldb_protocol::transport::{
    DocumentContent, DocumentStream, FragmentPart, FragmentRequest, FragmentStart, FragmentStream, FragmentSummary,
    Output, PageRequest, ReadRequest, SelectedDocument, Served, ShardPage, Stored, Tuple,
};
use phoenixmldb_protocol::transport::{RefreshRequest, Validation};
use phoenixmldb_query::{QueryCoordinator, QueryRequest, ResultPart};
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::shard_map::{Epoch, HashRange, Replica, Shard, ShardMap};
use phoenixmldb_types::{
    ClusterId, ClusterMap, Code, ContainerId, ContainerName, ControlRequest, ControlResponse, DocumentName,
    MapContainer, MapNode, NodeName, RaftId, ShardId, Timestamp,
};
use phoenixmldb_xdm::ParseOptions;
use phoenixmldb_xdm::atomic::Atomic;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

#[global_allocator]
static ALLOCATOR: TrackingAllocator = TrackingAllocator;

const MIB: usize = 1 << 20;

/// How the shards behave. Each shard has one document, `<a><b>100</b></a>`, unless `large_bytes` is set.
#[derive(Default)]
struct Script {
    /// The stream of this shard ends before its last part.
    cut_off: Option<ShardId>,
    /// A request to this shard panics.
    panics: Option<ShardId>,
    /// Aggregates have no partial results.
    finds_nothing: bool,
    /// Each shard has a thousand documents, with so many further bytes of text.
    large_bytes: Option<usize>,
    /// Every read of a single document adds a mebibyte here, which nobody charges to the query.
    hoard: Option<Mutex<Vec<Vec<u8>>>>,
    /// Number of documents read.
    scanned: AtomicU64,
    /// The fragments that the shards were asked to run.
    fragments: Mutex<Vec<String>>,
}

fn gone<T>() -> Result<T, TransportError> {
    Err(TransportError::Unreachable("nobody is there".to_owned()))
}

struct Shards(Arc<Script>);

#[phoenixmldb_types::boxed]
impl Prober for Shards {
    fn lost_contact(&self, _: ShardId) -> Option<phoenixmldb_protocol::transport::LostContact> {
        None
    }

    fn hears(&self, _: &NodeName) -> bool {
        true
    }

    fn is_alive(&self, _: &NodeName) -> bool {
        true
    }

    async fn ping(&self, _: &MapNode, _: Duration) -> bool {
        true
    }

    async fn leads(&self, _: &MapNode, _: ShardId, _: Duration) -> bool {
        false
    }
}

#[phoenixmldb_types::boxed]
impl ShardTransport for Shards {
    async fn call(&self, _: &MapNode, _: Request, _: Duration) -> Result<Response, TransportError> {
        gone()
    }

    fn fragment_over(
        &self,
        _: Vec<(phoenixmldb_types::DocumentName, Arc<phoenixmldb_xdm::Tree>)>,
        _: &Arc<FragmentRequest>,
        _: Duration,
    ) -> phoenixmldb_protocol::transport::FragmentStream {
        Box::pin(futures::stream::iter([gone()]))
    }

    async fn write(&self, _: &MapNode, _: ShardId, _: &ShardCommand, _: Duration) -> Result<Outcome, TransportError> {
        gone()
    }

    async fn get(
        &self,
        _: &MapNode,
        _: ShardId,
        _: ReadRequest<'_>,
        _: Duration,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError> {
        if let Some(hoard) = &self.0.hoard {
            hoard.lock().unwrap().push(vec![1; MIB]);
            return Ok((None, Served::default()));
        }
        gone()
    }

    async fn list(
        &self,
        _: &MapNode,
        _: ShardId,
        _: PageRequest<'_>,
        _: Duration,
    ) -> Result<ShardPage, TransportError> {
        gone()
    }

    fn fragments(
        self: Arc<Self>,
        node: &MapNode,
        shards: &[ShardId],
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> Vec<FragmentStart> {
        shards.iter().map(|shard| self.clone().fragment(node.clone(), *shard, request.clone(), limit).boxed()).collect()
    }

    async fn scan(
        &self,
        _: &MapNode,
        shard: ShardId,
        _: (ContainerId, &phoenixmldb_types::Visibility),
        _: Option<&[DocumentName]>,
        _: Read,
        _: Duration,
    ) -> Result<DocumentStream, TransportError> {
        assert!(Some(shard) != self.0.panics, "nobody has foreseen this");
        let text = format!("<a><b>100</b>{}</a>", "x".repeat(self.0.large_bytes.unwrap_or(0)));
        let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
        let (text_bytes, count) = (document.text_bytes, if self.0.large_bytes.is_some() { 1_000 } else { 1 });
        let script = self.0.clone();
        let documents = futures::stream::iter(0..count).map(move |number| {
            script.scanned.fetch_add(1, Ordering::Relaxed);
            let stored = Stored {
                label: Default::default(),
                author: None,
                name: DocumentName::parse(&format!("{shard}-{number}.xml")).unwrap(),
                version: Timestamp(2),
                created: Timestamp(1),
                bytes: text_bytes,
                nodes: document.nodes,
                content_hash: document.content_hash,
                placed_by: None,
                media_type: None,
            };
            Ok(Some((stored, document.clone())))
        });
        let end = if Some(shard) == self.0.cut_off { None } else { Some(Ok(None)) };
        Ok(documents.chain(futures::stream::iter(end)).boxed())
    }

    async fn refresh(
        &self,
        _: &MapNode,
        _: ShardId,
        _: RefreshRequest<'_>,
        _: &[(ShardId, &phoenixmldb_shard::txn::ReadSet)],
        _: Duration,
    ) -> Result<Validation, TransportError> {
        gone()
    }

    async fn distorted_below(&self) -> Timestamp {
        Timestamp::ZERO
    }

    async fn timestamp(&self, _: Duration) -> Result<Timestamp, String> {
        Ok(Timestamp(1_000))
    }
}

impl Shards {
    async fn fragment(
        self: Arc<Self>,
        node: MapNode,
        shard: ShardId,
        request: Arc<FragmentRequest>,
        limit: Duration,
    ) -> Result<FragmentStream, TransportError> {
        assert!(Some(shard) != self.0.panics, "nobody has foreseen this");
        self.0.fragments.lock().unwrap().push(request.query.clone());
        let summary = FragmentSummary { documents: 1, ..FragmentSummary::default() };
        if matches!(request.output, Output::Documents { .. }) {
            let part = move |document: Option<(Stored, EncodedDocument)>| match document {
                Some((stored, content)) => {
                    let documents = vec![SelectedDocument { stored, content: DocumentContent::Encoded(content) }];
                    FragmentPart { documents, ..FragmentPart::default() }
                }
                None => FragmentPart { summary: Some(summary.clone()), ..FragmentPart::default() },
            };
            return Ok(self
                .scan(&node, shard, (request.container, &request.visible), None, request.read, limit)
                .await?
                .map_ok(part)
                .boxed());
        }
        let finds = request.aggregate && !self.0.finds_nothing;
        let value = if request.query.contains("exists") { Atomic::Boolean(true) } else { Atomic::integer(100) };
        let values = if finds { vec![value] } else { Vec::new() };
        let mut parts = vec![Ok(FragmentPart { values, summary: Some(summary), ..FragmentPart::default() })];
        if request.sort_keys > 0 {
            // Later names have smaller keys. Each tuple has two items, the second one in a part of its own.
            let item = |text: &str| vec![ResultItem { text: format!("{shard}{text}"), ..ResultItem::default() }];
            let keys = vec![vec![Atomic::integer(-i64::from(shard.0))]];
            let part = FragmentPart { document: format!("{shard}.xml"), items: item("a"), ..FragmentPart::default() };
            parts.insert(
                0,
                Ok(FragmentPart { tuples: vec![Tuple { first: 0, keys, ..Tuple::default() }], ..part.clone() }),
            );
            parts.insert(1, Ok(FragmentPart { items: item("b"), ..part }));
        }
        if Some(shard) == self.0.cut_off {
            parts.pop();
        }
        Ok(futures::stream::iter(parts).boxed())
    }
}

struct NoControl;

#[phoenixmldb_types::boxed]
impl ControlPlane for NoControl {
    async fn call(&self, _: ControlRequest) -> Result<ControlResponse, CoordinatorError> {
        unreachable!("queries do not call the control leader")
    }

    async fn refresh(&self) -> Result<(), CoordinatorError> {
        Ok(())
    }
}

fn map() -> ClusterMap {
    let node = NodeName::parse("node1").unwrap();
    let replica = Replica { node: node.clone(), raft_id: RaftId(1) };
    let shard =
        |(number, range)| Shard { id: ShardId(number), range, replicas: vec![replica.clone()], epoch: Epoch(1) };
    ClusterMap {
        cluster_id: ClusterId::parse("test").unwrap(),
        incarnation: "test".to_owned(),
        version: 1,
        shards: ShardMap {
            epoch: Epoch(1),
            shards: (0u32..).zip(HashRange::even(4)).map(shard).collect(),
            clock: vec![replica.clone()],
            ..ShardMap::default()
        },
        nodes: vec![MapNode {
            name: node,
            raft_id: RaftId(1),
            client_address: String::new(),
            peer_address: String::new(),
            controller: true,
            data: true,
            zone: String::new(),
        }],
        containers: vec![MapContainer {
            name: ContainerName::parse("bank").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: Default::default(),
            index_changes: Default::default(),
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        }],
        next_container: 2,
        removed: [].into(),
        settings: Default::default(),
        security: Default::default(),
        site: Default::default(),
        access: Arc::default(),
        restores: Default::default(),
        deleted: Default::default(),
        generation: phoenixmldb_types::GENERATION,
    }
}

fn coordinator(script: &Arc<Script>) -> QueryCoordinator {
    let router =
        Arc::new(Router::new(NodeName::parse("node1").unwrap(), watch::Sender::new(Some(Arc::new(map()))).subscribe()));
    QueryCoordinator::new(Coordinator::new(router, Arc::new(Shards(script.clone())), Arc::new(NoControl)))
}

/// Runs a query. Returns the texts of its items, and the number of shards that took part.
async fn ask(script: &Arc<Script>, text: &str) -> Result<(Vec<String>, u32), CoordinatorError> {
    ask_of(&coordinator(script), text).await
}

async fn ask_of(coordinator: &QueryCoordinator, text: &str) -> Result<(Vec<String>, u32), CoordinatorError> {
    let request = QueryRequest {
        text: text.to_owned(),
        default_container: "bank".to_owned(),
        consistency: ReadConsistency::Strong,
        ..QueryRequest::default()
    };
    let mut parts = coordinator.query(request, Duration::from_secs(30)).await?;
    let mut texts = Vec::new();
    loop {
        match parts.recv().await.expect("a summary or an error is the last piece")? {
            ResultPart::Summary(summary) => return Ok((texts, summary.shards_queried)),
            ResultPart::Items(items) => texts.extend(items.items().map(|(text, _)| text.to_owned())),
        }
    }
}

#[tokio::test]
async fn an_incomplete_result_is_an_error_in_every_plan() {
    for text in [
        "sum(collection('bank')/a/b)",
        "collection('bank')/a/b",
        "for $b in collection('bank')/a/b order by $b return $b",
        "let $c := collection('bank') return sum(for $a in $c order by document-uri($a) return $a/a/b)",
    ] {
        assert_eq!(ask(&Arc::default(), text).await.unwrap().1, 4, "{text}");
        for shard in 0..4 {
            let cut_off = Script { cut_off: Some(ShardId(shard)), ..Script::default() };
            let refused = ask(&Arc::new(cut_off), text).await.unwrap_err();
            let named = matches!(&refused, CoordinatorError::ReadInterrupted { shard: at, .. } if at.0 == shard);
            assert!(named, "{text}: {refused}");
        }
    }
}

#[tokio::test]
async fn a_panic_is_an_error_of_its_query() {
    for text in ["collection('bank')/a/b", "let $c := collection('bank') return count($c)"] {
        let panics = Script { panics: Some(ShardId(2)), ..Script::default() };
        let failed = ask(&Arc::new(panics), text).await.unwrap_err();
        assert_eq!(failed.code(), Code::Internal, "{text}: {failed}");
        assert!(failed.to_string().contains("nobody has foreseen this"), "{text}: {failed}");
    }
}

#[tokio::test]
async fn results_of_all_shards_are_sorted_by_their_keys() {
    let sorted = ask(&Arc::default(), "for $b in collection()/a/b order by -$b return ($b, $b)").await.unwrap().0;
    assert_eq!(sorted, ["3a", "3b", "2a", "2b", "1a", "1b", "0a", "0b"]);
}

#[tokio::test]
async fn an_invalid_name_is_reported_before_a_missing_container() {
    let coordinator = coordinator(&Arc::default());
    let refused = coordinator.delete_document("missing", "", None, false, None, Duration::from_secs(30)).await;
    assert!(matches!(refused, Err(CoordinatorError::Name(_))), "{refused:?}");
}

#[tokio::test]
async fn a_query_fetches_no_more_than_its_memory_holds() {
    let script = Arc::new(Script { large_bytes: Some(MIB), ..Script::default() });
    let query = ask(&script, "reverse(collection('bank'))");
    let refused = Account::with_limit(32 << 20).scope(query).await.unwrap_err();
    assert!(refused.code() == Code::QueryLimit && refused.to_string().contains("limit of 32 MiB"), "{refused}");
    let scanned = script.scanned.load(Ordering::Relaxed);
    assert!(scanned < 40, "{scanned} documents of a mebibyte were read");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_function_that_allocates_without_charging_ends_only_its_query() {
    let script = Arc::new(Script { hoard: Some(Mutex::default()), ..Script::default() });
    let coordinator = coordinator(&script);
    let greedy = "try { count((1 to 100000)[doc-available('bank/' || . || '.xml')]) } catch * { 0 }";
    let refused = Account::with_limit(32 << 20).scope(ask_of(&coordinator, greedy)).await.unwrap_err();
    assert!(refused.code() == Code::QueryLimit && refused.to_string().contains("limit of 32 MiB"), "{refused}");
    let calls = script.hoard.as_ref().unwrap().lock().unwrap().len();
    assert!((28..=33).contains(&calls), "{calls} calls");
    let next = Account::with_limit(32 << 20).scope(ask_of(&coordinator, "sum(collection('bank')/a/b)")).await;
    assert_eq!(next.unwrap().0, ["400"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_recursion_ends_at_half_of_the_memory_of_its_request() {
    let endless = "declare function local:f($n) { 1 + local:f($n + 1) }; local:f(0)";
    let refused = Account::with_limit(32 << 20).scope(ask(&Arc::default(), endless)).await.unwrap_err();
    assert!(refused.code() != Code::Overloaded && refused.to_string().contains("stack limit of 16 MiB"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_that_is_canceled_for_the_node_can_be_retried() {
    let account = Account::default();
    let endless = QueryRequest { text: "sum((1 to 10000000000) ! (. mod 7))".to_owned(), ..QueryRequest::default() };
    let coordinator = coordinator(&Arc::default());
    let mut parts = account.clone().scope(coordinator.query(endless, Duration::from_secs(600))).await.unwrap();
    account.cancel();
    let Some(Err(refused)) = parts.recv().await else { panic!("the query was not canceled") };
    assert!(refused.code() == Code::Overloaded && refused.to_string().contains("short of memory"), "{refused}");
}

#[tokio::test]
async fn line_ends_of_other_systems_do_not_shift_places() {
    let script = Arc::<Script>::default();
    ask(&script, "for $a in\r\n  collection('bank')/a\r\nreturn $a").await.unwrap();
    let fragments = script.fragments.lock().unwrap().clone();
    assert!(fragments.len() == 4 && fragments.iter().all(|text| !text.contains('\r')), "{fragments:?}");
    let refused = ask(&script, "1 +\r\n\r\n  $nothing").await.unwrap_err();
    assert!(matches!(refused, CoordinatorError::Query { place: Some((3, 3)), .. }), "{refused:?}");
}

#[tokio::test]
async fn an_aggregate_without_documents_is_what_the_query_says() {
    let nothing = Arc::new(Script { finds_nothing: true, ..Script::default() });
    for (query, found, without) in [
        ("sum(collection()/a/b)", "400", Some("0")),
        ("sum(collection()/a/b, xs:dayTimeDuration('PT0S'))", "400", Some("PT0S")),
        ("sum(collection()/a/b, ())", "400", None),
        ("max(collection()/a/b)", "100", None),
        ("empty(collection()/a/b)", "false", Some("true")),
    ] {
        let (all, none) = (ask(&Arc::default(), query).await.unwrap().0, ask(&nothing, query).await.unwrap().0);
        assert_eq!((all.concat().as_str(), none.first().map(String::as_str)), (found, without), "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn queries_whose_results_nobody_reads_keep_out_no_other() {
    let coordinator = coordinator(&Arc::default());
    // The result is longer than what is buffered for a slow reader, so the query stays open.
    let query = || {
        let request = QueryRequest { text: "1 to 10000".to_owned(), ..QueryRequest::default() };
        coordinator.query(request, Duration::from_secs(600))
    };
    let mut open = Vec::new();
    while coordinator.admission().status().waited_total.is_zero() {
        open.push(query().await.unwrap());
    }
    assert_eq!(coordinator.own_queries().len(), open.len());
    assert!(coordinator.admission().status().running < open.len());
}

#[tokio::test(start_paused = true)]
async fn a_query_that_is_not_admitted_is_counted_for_its_shape() {
    let coordinator = coordinator(&Arc::default());
    coordinator.admission().set_paused(true);
    let refused = ask_of(&coordinator, "1 to 10").await.unwrap_err();
    assert!(refused.code() == Code::Overloaded && refused.help().starts_with("retry in 1250 ms"), "{refused}");
    let shapes = coordinator.own_query_totals().shapes;
    let rejected = shapes.values().map(|it| (it.shape.as_str(), it.costs.overloaded, it.costs.calls, it.costs.errors));
    assert_eq!(Vec::from_iter(rejected), [("? to ?", 1, 0, 0)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_that_an_operator_ends_tells_its_caller_so() {
    let coordinator = coordinator(&Arc::default());
    for text in ["1 to 10000", "sum(for $i in 1 to 10000000000 return $i mod 7)"] {
        let request = QueryRequest { text: text.to_owned(), ..QueryRequest::default() };
        // Nobody reads the result of the first one, which waits for its reader.
        let mut parts = coordinator.query(request, Duration::from_secs(600)).await.unwrap();
        let (listed, silent) = coordinator.all_queries(Duration::from_secs(1)).await.unwrap();
        assert_eq!((listed.len(), listed[0].1.text.as_str(), silent), (1, text, Vec::new()));
        let id = listed[0].0.to_string();
        coordinator.kill_query(&id, Duration::from_secs(1)).await.unwrap();
        while !coordinator.own_queries().is_empty() {
            tokio::task::yield_now().await;
        }
        let last = loop {
            match parts.recv().await.expect("an error is the last piece") {
                Ok(ResultPart::Items(_)) => {}
                last => break last,
            }
        };
        assert!(matches!(last, Err(CoordinatorError::QueryKilled { documents_changed: 0 })), "{text}: {last:?}");
        assert!(parts.recv().await.is_none());
        coordinator.kill_query(&id, Duration::from_secs(1)).await.unwrap();
    }
    let unknown = coordinator.kill_query("ff@node1", Duration::from_secs(1)).await.unwrap_err();
    assert_eq!((unknown.code(), unknown.help().as_str()), (Code::QueryNotFound, "phoenixmldb-cluster queries"));
    assert_eq!(coordinator.kill_query("1", Duration::from_secs(1)).await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn items_leave_early_only_if_the_query_has_all_its_documents() {
    let coordinator = coordinator(&Arc::default());
    // The last item takes longer than the query may.
    let items = "1 to 2000, sum(for $i in 1 to 100000000000 return $i mod 7)";
    for (text, are_early) in [
        (items.to_owned(), true),
        (format!("let $all := collection('bank') return (count($all), {items})"), true),
        (format!("{items}, reverse(collection('bank'))"), false),
        (format!("reverse(collection('bank')), {items}, doc('bank/a.xml')"), false),
    ] {
        let limit = Duration::from_millis(if are_early { 60_000 } else { 300 });
        let mut parts =
            coordinator.query(QueryRequest { text: text.clone(), ..QueryRequest::default() }, limit).await.unwrap();
        let first = parts.recv().await.unwrap();
        assert_eq!(matches!(first, Ok(ResultPart::Items(_))), are_early, "{text}: {first:?}");
    }
}

#[tokio::test]
async fn a_query_ends_with_the_first_item_beyond_its_bound() {
    let coordinator = coordinator(&Arc::default());
    for (prolog, truncate) in [("", true), ("", false), ("declare option output:indent 'yes';", true)] {
        let text = format!(
            "declare namespace output = 'http://www.w3.org/2010/xslt-xquery-serialization'; {prolog} 1 to 1000000000000"
        );
        let request = QueryRequest { text, max_results: 1_500, truncate, ..QueryRequest::default() };
        let (mut parts, mut items) = (coordinator.query(request, Duration::from_secs(600)).await.unwrap(), 0);
        let last = loop {
            match parts.recv().await.unwrap() {
                Ok(ResultPart::Items(batch)) => items += batch.items().count(),
                last => break last,
            }
        };
        match last {
            Ok(ResultPart::Summary(summary)) => {
                assert!(truncate && summary.truncated && (items, summary.items) == (1_500, 1_500))
            }
            other => {
                assert!(!truncate && matches!(other, Err(CoordinatorError::TooManyResults { max: 1_500 })), "{other:?}")
            }
        }
    }
}
