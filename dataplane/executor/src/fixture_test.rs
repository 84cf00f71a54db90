//! A replica in memory, and the little of a coordinator that tests need to compare results.

use crate::error::Result;
use crate::{Executor, Invocation, ReadyReplica, SegmentContents, SegmentSource, StateChanges};
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::transport::{
    FragmentPart, FragmentRequest, FragmentStream, FragmentSummary, Output, Read, TransportError,
};
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::indexes::{IndexList, ListedIndex};
use phoenixmldb_shard::{Change, Precondition, ShardCommand, WriteOp, apply};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv};
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{
    ContainerId, ContainerName, DeclaredIndex, DocumentName, Epoch, IndexChanges, IndexDefinition, IndexKey,
    MapContainer, ShardId, Timestamp,
};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Atomic, ParseOptions, Sequence};
use phoenixmldb_xquery::distribute::pragmas::NO_INDEX;
use phoenixmldb_xquery::distribute::{FRAGMENT_NAMESPACE, FragmentPlan, Reduction, SortKeys, documents_variable};
use phoenixmldb_xquery::{DynamicContext, NoResolver};
use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::Instant;

pub(crate) const PLACE: (ShardId, ContainerId) = (ShardId(1), ContainerId(1));

/// Provides the blocking threads.
pub(crate) static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Builder::new_current_thread().build().unwrap());

pub(crate) fn write(kv: &MemoryKv, changes: &StateChanges, name: &str, change: Change, commit_ts: u64) {
    let ops = vec![WriteOp {
        name: DocumentName::parse(name).unwrap(),
        change,
        precondition: Precondition::Any,
        actor: Default::default(),
    }];
    let commit_ts = Timestamp(commit_ts);
    let command = ShardCommand::Write { epoch: Epoch(0), container: PLACE.1, commit_ts, session: None, ops };
    carry_out(kv, changes, &command);
}

fn carry_out(kv: &MemoryKv, changes: &StateChanges, command: &ShardCommand) {
    let view = kv.snapshot();
    let mut overlay = Overlay::new(&*view);
    apply(&mut overlay, PLACE.0, command).unwrap();
    let batch = overlay.into_batch();
    drop(view);
    changes.record(&batch);
    kv.write(batch).unwrap();
}

/// A request for a fragment in which `$D` stands for the documents and `(# name` for a reduction pragma.
pub(crate) fn request(fragment: &str, output: Output) -> FragmentRequest {
    let query = fragment
        .replace("$D", &format!("${}", documents_variable()))
        .replace("(# ", &format!("(# Q{{{FRAGMENT_NAMESPACE}}}"));
    let plan = FragmentPlan::analyze(&query).unwrap_or_else(|error| panic!("{fragment}: {error}"));
    let sort_keys = match &plan.reduction {
        Reduction::First(_, sorting) => sorting.keys(),
        Reduction::Distinct => 1,
        // The groups of these tests have a key and one partial result.
        Reduction::Merge => 2,
        Reduction::None | Reduction::Stop(_) => 0,
    };
    FragmentRequest {
        visible: phoenixmldb_types::Visibility::ALL,
        joined_visible: Vec::new(),
        container: PLACE.1,
        container_name: "c".to_owned(),
        folder: String::new(),
        hidden: Arc::default(),
        is_join_local: false,
        read: Read::Newest,
        query,
        aggregate: plan.combine.is_some() && matches!(plan.reduction, Reduction::None),
        sort_keys,
        names_in_tuples: true,
        limit_spans_shards: false,
        output,
        joined: Vec::new(),
        variables: Vec::new(),
        style: Style::default(),
        current: Moment::DEFAULT,
    }
}

/// A fragment for the first items of a sorted result. Each key comes with its modifiers.
pub(crate) fn first(items: u32, clauses: &str, keys: &[(&str, &str)], result: &str) -> String {
    let order: Vec<String> = keys.iter().map(|(key, modifiers)| format!("{key} {modifiers}")).collect();
    let members: String = keys.iter().map(|(key, _)| format!("({key}), ")).collect();
    format!("(# first {items} #) {{ {clauses} order by {} return [{members}({result})] }}", order.join(", "))
}

pub(crate) fn without_indexes(request: &FragmentRequest) -> FragmentRequest {
    FragmentRequest { query: format!("{} {NO_INDEX}", request.query), ..request.clone() }
}

pub(crate) struct Replica {
    pub(crate) kv: Arc<MemoryKv>,
    pub(crate) changes: Arc<StateChanges>,
    pub(crate) executor: Arc<Executor>,
    container: MapContainer,
    pub(crate) now: u64,
    pub(crate) is_local: bool,
    pub(crate) limit: Duration,
}

/// The result of a fragment as the coordinator would see it, or the code of its error; and what the shard has done.
pub(crate) struct Answer {
    pub(crate) result: std::result::Result<String, String>,
    pub(crate) summary: FragmentSummary,
}

impl Replica {
    pub(crate) fn new() -> Self {
        Self::with_indexes(&[], true)
    }

    pub(crate) fn with_indexes(definitions: &[&str], auto_index: bool) -> Self {
        let declared =
            |(key, text): (u32, &&str)| DeclaredIndex::new(IndexDefinition::parse(text).unwrap(), IndexKey(key), 0);
        let added: Vec<_> = (1..).zip(definitions).map(declared).collect();
        let listed = |DeclaredIndex { key, definition, .. }: &DeclaredIndex| ListedIndex {
            key: *key,
            since: 0,
            of_metadata: definition.is_of_metadata(),
            is_segmented: definition.has_segments(),
        };
        let indexes = added.iter().map(listed).collect();
        let list = IndexList { container: PLACE.1, version: 0, indexes, dropped: Vec::new() };
        let container = MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: PLACE.1,
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: BTreeSet::new(),
            index_changes: IndexChanges { added, ..IndexChanges::default() },
            placement: Default::default(),
            original_name: None,
            restored_at: None,
            name_vacated_at: None,
            name_held_during: None,
            has_scalar_keys: false,
            labels: Default::default(),
            retention: Default::default(),
            rules: Default::default(),
        };
        let executor = Executor::new(1 << 30, auto_index);
        let limit = Duration::from_secs(600);
        let replica =
            Self { kv: Arc::default(), changes: Arc::default(), executor, container, now: 0, is_local: true, limit };
        replica.apply(&[ShardCommand::DefineIndexes(list), ShardCommand::StartTallies]);
        replica
    }

    /// The next update of each text index, as the leader would propose it.
    pub(crate) fn segment_updates(&self) -> Vec<ShardCommand> {
        let view = self.kv.snapshot();
        let step = |index| {
            SegmentSource { view: &*view, shard: PLACE.0, container: PLACE.1, contents: SegmentContents::Index(index) }
                .next_step(true)
                .unwrap()
        };
        let steps = self.container.index_changes.added.iter().filter_map(step);
        steps.map(|step| ShardCommand::UpdateSegments(step.update)).collect()
    }

    pub(crate) fn apply(&self, commands: &[ShardCommand]) {
        commands.iter().for_each(|command| carry_out(&self.kv, &self.changes, command));
    }

    /// Brings the text indexes up to date, and returns the number of updates.
    pub(crate) fn update_segments(&self) -> usize {
        std::iter::repeat_with(|| self.segment_updates())
            .take_while(|all| !all.is_empty())
            .map(|all| self.apply(&all))
            .count()
    }

    /// The next update of the columns, as the leader would propose it.
    pub(crate) fn column_update(&self) -> Option<ShardCommand> {
        self.column_update_as(ColumnFormat::CURRENT)
    }

    pub(crate) fn column_update_as(&self, format: ColumnFormat) -> Option<ShardCommand> {
        let view = self.kv.snapshot();
        let source = SegmentSource {
            view: &*view,
            shard: PLACE.0,
            container: PLACE.1,
            contents: SegmentContents::Columns(format),
        };
        source.next_step(true).unwrap().map(|step| ShardCommand::Columns(ColumnCommand::Update(step.update)))
    }

    pub(crate) fn update_columns(&self) {
        std::iter::from_fn(|| self.column_update()).for_each(|update| self.apply(&[update]));
    }

    pub(crate) fn with_columns(self) -> Self {
        self.apply(&[ShardCommand::Columns(ColumnCommand::Build(PLACE.1))]);
        self.update_columns();
        self
    }

    pub(crate) fn with_cache_bytes(mut self, decoded_bytes: u64) -> Self {
        self.executor = Executor::new(decoded_bytes, self.executor.auto_index());
        self
    }

    pub(crate) fn with_documents(mut self, count: usize, text: impl Fn(usize) -> String) -> Self {
        (0..count).for_each(|number| self.write(number, Some(&text(number))));
        self.update_segments();
        self
    }

    /// `None` deletes the document.
    pub(crate) fn write(&mut self, number: usize, text: Option<&str>) {
        self.now += 1;
        let encode = |text: &str| {
            let document = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
            Change::Put(EncodedDocument {
                postings: Indexer::new(&self.container).postings(&document).unwrap(),
                ..document
            })
        };
        write(&self.kv, &self.changes, &format!("{number:04}"), text.map_or(Change::Delete, encode), self.now);
    }

    pub(crate) fn ready(&self, at: u64) -> ReadyReplica {
        let guard = self.changes.guard();
        ReadyReplica { kv: self.kv.clone(), shard: PLACE.0, read_ts: Timestamp(at), guard, coordinator: None }
    }

    fn prepare(&self, request: &FragmentRequest) -> crate::executor::Execution {
        self.executor.prepare(Invocation {
            request: Arc::new(request.clone()),
            node: "node1".to_owned(),
            indexes: self.container.usable_indexes(true),
            deadline: Instant::now() + self.limit,
            is_local: self.is_local,
        })
    }

    /// Runs one request on so many equal shards, each after the previous one has ended.
    pub(crate) fn parts_in_turn(&self, request: &FragmentRequest, shards: usize) -> Vec<FragmentPart> {
        let _runtime = RUNTIME.enter();
        let execution = self.prepare(request);
        (0..shards)
            .flat_map(|_| futures::executor::block_on_stream(execution.add(vec![self.ready(self.now)]).remove(0)))
            .map(Result::unwrap)
            .collect()
    }

    /// Starts one request on all of these replicas.
    pub(crate) fn start(&self, request: &FragmentRequest, replicas: Vec<ReadyReplica>) -> Vec<FragmentStream> {
        let _runtime = Handle::try_current().is_err().then(|| RUNTIME.enter());
        self.prepare(request).add(replicas)
    }

    pub(crate) fn parts(&self, request: &FragmentRequest, at: u64) -> Result<Vec<FragmentPart>> {
        futures::executor::block_on_stream(self.start(request, vec![self.ready(at)]).remove(0)).collect()
    }

    /// Runs a fragment for its items, at the newest timestamp.
    pub(crate) fn ask(&self, fragment: &str) -> Answer {
        self.answer(&request(fragment, Output::Items), self.now)
    }

    pub(crate) fn answer(&self, request: &FragmentRequest, at: u64) -> Answer {
        match self.parts(request, at) {
            Ok(parts) => {
                let summary = parts.last().and_then(|part| part.summary.clone()).unwrap();
                Answer { result: merged(request, &parts).map_err(|error| error.code.local.to_string()), summary }
            }
            Err(TransportError::Query { code, .. }) => {
                Answer { result: Err(code), summary: FragmentSummary::default() }
            }
            Err(error) => panic!("{}: {error}", request.query),
        }
    }
}

fn text(values: &[Atomic]) -> String {
    values.iter().map(|value| value.to_str().to_string()).collect::<Vec<_>>().join(",")
}

/// A tuple: its document, its keys, and a description of each item.
pub(crate) type Row = (String, SortKeys, Vec<String>);

pub(crate) fn rows(parts: &[FragmentPart]) -> Vec<Row> {
    let mut rows = Vec::new();
    for part in parts {
        for (number, tuple) in part.tuples.iter().enumerate() {
            let end = part.tuples.get(number + 1).map_or(part.items.len(), |next| next.first);
            let counted = (0..tuple.items).map(|item| format!("#{item}"));
            let items = part.items[tuple.first..end].iter().map(|item| item.text.clone()).chain(counted);
            let document = if tuple.document.is_empty() { &part.document } else { &tuple.document };
            rows.push((document.clone(), tuple.keys.clone(), items.collect()));
        }
    }
    rows
}

fn merged(request: &FragmentRequest, parts: &[FragmentPart]) -> phoenixmldb_xdm::error::Result<String> {
    let plan = FragmentPlan::analyze(&request.query)?;
    if request.aggregate {
        let values = &parts[parts.len() - 1].values;
        if !values.is_empty() {
            return Ok(text(values));
        }
        let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        return Ok(text(&plan.query.runner(&context).run(Sequence::Empty)?.atomize()?));
    }
    let mut rows = rows(parts);
    if let Reduction::First(items, sorting) = &plan.reduction {
        assert!(rows.is_sorted_by_key(|(document, ..)| document), "{}: {rows:?}", request.query);
        let order = sorting.order(rows.iter().map(|(_, keys, _)| keys.clone()).collect(), Moment::DEFAULT)?;
        let sorted = order.into_iter().map(|row| &rows[row]);
        let found =
            sorted.flat_map(|(document, _, items)| items.iter().map(move |item| format!("{item} of {document};")));
        return Ok(found.take(*items as usize).collect());
    }
    rows.sort_by(|one, other| one.0.cmp(&other.0));
    let rows =
        rows.iter().map(|(document, keys, items)| format!("{}{} of {document};", text(&keys.concat()), items.concat()));
    let items = parts.iter().flat_map(|part| &part.items).map(|item| format!("{};", item.text));
    let documents = parts.iter().flat_map(|part| &part.documents).map(|found| format!("{};", found.stored.name));
    Ok(rows.chain(items).chain(documents).collect())
}
