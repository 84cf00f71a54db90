//! Validates the queries of a serializable transaction against the documents that have changed since its snapshot.
//!
//! The result of a fragment still holds at the commit if every changed document contributes the same to it as at the snapshot:
//! nothing, or the same values. Its conditions rule out most documents without a tree, and the fragment itself decides about the
//! others. No index is consulted.

use crate::cache::value_keys::{KeyCollector, Keys, ValueSource};
use crate::error::{Result, failed};
use crate::fragment::{ValueCondition, plan_of};
use crate::limits::{VALIDATED_BYTES_MAX, VALIDATED_STEPS_MAX, VALIDATED_TREE_BYTES_MAX};
use crate::replica::reader::{DocumentVersion, ShardReader, View};
use crate::tuples::run_over;
use phoenixmldb_protocol::transport::{FragmentRequest, Output, RefreshRequest, Stored, TransportError};
use phoenixmldb_protocol::trees;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_shard::txn::{Intent, ReadSet, basis, lock, validation};
use phoenixmldb_shard::{Change, Refusal};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{EncodedDocument, keyspace, version_gc};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{DocumentName, Label, Timestamp};
use phoenixmldb_xdm::{Function, Item, QueryBudget, Sequence, Tree};
use phoenixmldb_xquery::distribute::{FragmentPlan, Needs};
use phoenixmldb_xquery::{DynamicContext, NoResolver};
use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

struct Selection<'a> {
    request: &'a FragmentRequest,
    plan: Arc<FragmentPlan>,
    conditions: Vec<ValueCondition>,
    /// For all documents together.
    budget: Arc<QueryBudget>,
}

/// What one version of a document adds to the result of a fragment.
enum Contribution {
    Nothing,
    /// The coordinator has learned nothing else about the document.
    Items(Sequence),
    /// The whole document, an error, or something that could not be determined.
    Unknown,
}

impl Selection<'_> {
    fn covers(&self, name: &DocumentName) -> bool {
        name.as_str().starts_with(&self.request.folder)
    }

    fn evaluate(&self, tree: &Arc<Tree>) -> Contribution {
        let mut context = DynamicContext::new(self.request.current, Arc::new(NoResolver));
        let variables = self.request.variables.iter();
        context.variables = variables
            .map(|(name, values)| (name.clone(), values.iter().cloned().map(Item::Atomic).collect()))
            .collect();
        context.budget = self.budget.clone();
        let mut runner = self.plan.query.runner(&context);
        let Ok(found) = run_over(&mut runner, tree) else { return Contribution::Unknown };
        if found.is_empty() || runner.run(Sequence::Empty).is_ok_and(|neutral| are_identical(&found, &neutral)) {
            Contribution::Nothing
        } else if self.request.output == Output::Items && self.plan.text_search.is_none() {
            Contribution::Items(found)
        } else {
            Contribution::Unknown
        }
    }
}

/// False unless both consist of values or arrays of values.
fn are_identical(one: &Sequence, other: &Sequence) -> bool {
    let values = |items: &Sequence| -> Option<Vec<_>> {
        items.iter().map(|item| item.as_atomic().map(|value| value.identity())).collect()
    };
    let identities = |items: &Sequence| -> Option<Vec<_>> {
        let identity = |item: Item| match &item {
            Item::Atomic(value) => Some((Some(value.identity()), Vec::new())),
            Item::Function(Function::Array(array)) => Some((None, array.iter().map(values).collect::<Option<_>>()?)),
            Item::Function(_) | Item::Node(_) => None,
        };
        items.iter().map(identity).collect()
    };
    identities(one).is_some_and(|one| Some(one) == identities(other))
}

/// The content of an XML or JSON document.
enum Version<'a> {
    /// Committed, or staged under a lock.
    Stored(DocumentVersion),
    /// Part of a held commit.
    Held(&'a DocumentName, &'a EncodedDocument),
}

impl Version<'_> {
    fn of_record(name: &DocumentName, record: &Record) -> Option<Self> {
        let info = record.clone().into_put().filter(|info| info.media_type.is_none())?;
        Some(Self::Stored(DocumentVersion { name: name.clone(), info }))
    }

    const fn name(&self) -> &DocumentName {
        match self {
            Self::Stored(version) => &version.name,
            Self::Held(name, _) => name,
        }
    }

    const fn text_bytes(&self) -> u64 {
        match self {
            Self::Stored(version) => version.info.text_bytes,
            Self::Held(_, content) => content.text_bytes,
        }
    }

    fn is_committed(&self) -> bool {
        matches!(self, Self::Stored(version) if version.info.commit_ts != Timestamp::ZERO)
    }

    fn keys(&self, view: &View<'_>, source: &ValueSource) -> Result<Keys> {
        let mut collector = KeyCollector::new(source);
        match self {
            Self::Stored(version) => view.document(version).send(&mut collector)?,
            Self::Held(_, content) => content.replay(&mut collector).map_err(failed)?,
        }
        Ok(collector.take())
    }

    fn tree(&self, view: &View<'_>, container_name: &str) -> Result<Arc<Tree>> {
        match self {
            Self::Stored(version) => {
                let document = view.document(version);
                document.uncached_tree(container_name, document.open()?)
            }
            Self::Held(name, content) => {
                let stored = Stored::uncommitted(DocumentName::clone(name), content);
                trees::tree(container_name, &stored, content).map_err(failed)
            }
        }
    }
}

/// A version, with what the selections so far have read of it.
struct Examined<'a> {
    version: Version<'a>,
    label: Label,
    keys: HashMap<&'a ValueSource, Keys>,
    tree: Option<Arc<Tree>>,
}

impl<'a> Examined<'a> {
    /// `before` is the label that a held version keeps.
    fn new(version: Version<'a>, before: Option<&Label>) -> Self {
        let label = match &version {
            Version::Stored(version) => version.info.label.clone(),
            Version::Held(_, content) => content.label_after(before),
        };
        Self { version, label, keys: HashMap::new(), tree: None }
    }
}

struct Validator<'a> {
    reader: &'a ShardReader,
    view: &'a View<'a>,
    selections: Vec<Selection<'a>>,
    read_bytes: Cell<u64>,
}

impl<'a> Validator<'a> {
    fn new(reader: &'a ShardReader, view: &'a View<'a>, request: RefreshRequest<'a>) -> Result<Self> {
        let mut selections = Vec::new();
        for fragment in request.selections.iter().filter(|fragment| fragment.container == reader.container) {
            let plan = plan_of(fragment, reader.replica.coordinator.as_deref())?;
            let conditions =
                plan.conditions(&fragment.variables, fragment.current).iter().filter_map(ValueCondition::new).collect();
            let budget = Arc::new(QueryBudget::new(VALIDATED_STEPS_MAX, None));
            selections.push(Selection { request: fragment, plan, conditions, budget });
        }
        Ok(Self { reader, view, selections, read_bytes: Cell::new(0) })
    }

    /// Whether replacing the snapshot's version of a document by `new` may change a result.
    fn matters(&self, name: &DocumentName, new: Option<Version<'_>>) -> Result<bool> {
        let old = self.view.version(name)?.filter(|_| !planted::on(Bug::SelectionIgnoresOld));
        // What a purge has erased may have matched.
        if old.is_none() && self.is_erased(name)? {
            return Ok(true);
        }
        let label = old.as_ref().map(|old| old.info.label.clone());
        let examined = |version| Examined::new(version, label.as_ref());
        let mut old = old.map(Version::Stored).map(examined);
        let mut new = new.filter(|_| !planted::on(Bug::SelectionIgnoresNew)).map(examined);
        for selection in self.selections.iter().filter(|one| one.covers(name)) {
            let is_same = match self.contribution(selection, old.as_mut())? {
                Contribution::Nothing => matches!(self.contribution(selection, new.as_mut())?, Contribution::Nothing),
                Contribution::Items(before) => matches!(
                    self.contribution(selection, new.as_mut())?,
                    Contribution::Items(after) if are_identical(&before, &after)
                ),
                Contribution::Unknown => false,
            };
            if !is_same {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_erased(&self, name: &DocumentName) -> Result<bool> {
        if !self.selections.iter().any(|one| one.covers(name)) || planted::on(Bug::SelectionIgnoresPurge) {
            return Ok(false);
        }
        let (shard, container) = self.reader.place();
        let document = keyspace::document(shard, container, name);
        version_gc::is_erased(&*self.view.snapshot, &document, self.reader.replica.read_ts).map_err(failed)
    }

    /// Counts one pass over a version. Returns false if that exceeds the limit.
    fn may_read(&self, version: &Version<'_>) -> bool {
        self.read_bytes.set(self.read_bytes.get() + version.text_bytes());
        self.read_bytes.get() <= VALIDATED_BYTES_MAX
    }

    fn contribution<'s>(
        &self,
        selection: &'s Selection<'_>,
        examined: Option<&mut Examined<'s>>,
    ) -> Result<Contribution> {
        let examined = examined.filter(|examined| selection.request.visible.labels.covers(&examined.label));
        let Some(Examined { version, keys, tree, .. }) = examined else { return Ok(Contribution::Nothing) };
        let container_name = &selection.request.container_name;
        if selection.plan.needs != Needs::Content {
            return Ok(selection.evaluate(&trees::without_content(container_name, version.name())));
        }
        for ValueCondition { source, accepted, .. } in &selection.conditions {
            if !keys.contains_key(source) {
                if !self.may_read(version) {
                    return Ok(Contribution::Unknown);
                }
                keys.insert(source, version.keys(self.view, source)?);
            }
            if !keys[source].iter().any(|key| accepted.contains(key)) {
                return Ok(Contribution::Nothing);
            }
        }
        // The times and the metadata of a version are not final before its commit.
        if !version.is_committed() && selection.plan.may_read_metadata {
            return Ok(Contribution::Unknown);
        }
        let tree = match tree {
            Some(tree) => tree,
            None if version.text_bytes() > VALIDATED_TREE_BYTES_MAX || !self.may_read(version) => {
                return Ok(Contribution::Unknown);
            }
            None => tree.insert(version.tree(self.view, container_name)?),
        };
        Ok(selection.evaluate(tree))
    }
}

/// Whether a held commit may change the result of a selection in the reader's container. The reader is at `request.since`.
pub fn may_select(reader: &ShardReader, request: RefreshRequest<'_>, intents: &[Intent]) -> Result<bool> {
    let view = reader.view()?;
    run_blocking(usize::MAX, || {
        let validator = Validator::new(reader, &view, request)?;
        for Intent { name, change, .. } in intents.iter().filter(|intent| intent.container == reader.container) {
            let new = match change {
                Change::Put(content) if content.media_type.is_some() => None,
                Change::Put(content) if content.is_whole() => Some(Version::Held(name, content)),
                Change::Put(_) => return Ok(true),
                Change::Delete | Change::Expire => None,
            };
            if validator.matters(name, new)? {
                return Ok(true);
            }
        }
        Ok(false)
    })
}

/// The first version or lock in the reader's container that may change the result of a selection. The reader is at
/// `request.since`, and the caller has waited for the writes in flight below the commit timestamp.
pub fn first_phantom(reader: &ShardReader, request: RefreshRequest<'_>) -> Result<Option<Refusal>> {
    let (shard, container) = reader.place();
    let view = match reader.view() {
        Err(TransportError::TooOld { .. }) => return Ok(Some(Refusal::Expired)),
        Err(TransportError::ContainerDropped(container)) => return Ok(Some(Refusal::ContainerDropped(container))),
        view => view?,
    };
    let snapshot = &*view.snapshot;
    let mut locks = lock::in_container(snapshot, shard, container, "").map_err(failed)?;
    locks.retain(|(.., lock)| {
        lock.txn.start_ts != request.txn.start_ts
            && lock.txn.start_ts < request.commit_ts
            && !planted::on(Bug::SelectionIgnoresLocks)
    });
    let changes = || view.changes_until(request.commit_ts);
    let changed = if view.has_recent_changes()? { changes()? } else { run_blocking(usize::MAX, changes)? };
    reader.replica.guard.check()?;
    let Some(changed) = changed else {
        // Too many changes to examine, or their history has expired.
        let whole = ReadSet { containers: vec![container], ..ReadSet::default() };
        return run_blocking(usize::MAX, || {
            validation::refresh(snapshot, shard, request.txn, &whole, request.commit_ts)
        })
        .map_err(failed);
    };
    if changed.is_empty() && locks.is_empty() {
        return Ok(None);
    }
    run_blocking(usize::MAX, || {
        let validator = Validator::new(reader, &view, request)?;
        for name in changed {
            let record = mvcc::record_at(snapshot, &keyspace::document(shard, container, &name), request.commit_ts)
                .map_err(failed)?;
            if let Some(record) = record.filter(|record| record.commit_ts() > request.since)
                && validator.matters(&name, Version::of_record(&name, &record))?
            {
                return Ok(Some(basis::conflict_with(container, name, &record)));
            }
        }
        for (_, name, lock) in locks {
            if validator.matters(&name, Version::of_record(&name, &lock.staged))? {
                return Ok(Some(Refusal::Locked { container, name, holder: lock.txn }));
            }
        }
        Ok(None)
    })
}
