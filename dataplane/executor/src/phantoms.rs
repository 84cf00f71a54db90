//! Validates the queries of a serializable transaction against the documents that have changed since its snapshot.
//!
//! The result of a fragment still holds at the commit unless a document has changed in which it found something at the snapshot, or
//! does so now. Its conditions rule out most documents without a tree, and the fragment itself decides about the others.

use crate::cache::value_keys::{KeyCollector, Keys, ValueSource};
use crate::error::{Result, failed};
use crate::fragment::{ValueCondition, plan_of};
use crate::limits::{VALIDATED_BYTES_MAX, VALIDATED_STEPS_MAX};
use crate::replica::reader::{DocumentVersion, ShardReader, View};
use crate::tuples::run_over;
use phoenixmldb_protocol::transport::{FragmentRequest, RefreshRequest, TransportError};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_shard::Refusal;
use phoenixmldb_shard::txn::{ReadSet, lock, validation};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{keyspace, version_gc};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{DocumentName, Timestamp};
use phoenixmldb_xdm::{Function, Item, QueryBudget, Sequence, Tree};
use phoenixmldb_xquery::distribute::FragmentPlan;
use phoenixmldb_xquery::{DynamicContext, NoResolver};
use std::collections::HashMap;
use std::sync::Arc;

struct Selection<'a> {
    request: &'a FragmentRequest,
    plan: Arc<FragmentPlan>,
    conditions: Vec<ValueCondition>,
    /// For all documents together.
    budget: Arc<QueryBudget>,
}

impl Selection<'_> {
    fn covers(&self, name: &DocumentName) -> bool {
        name.as_str().starts_with(&self.request.folder)
    }

    /// Whether the fragment fails on a document, or gives another result than for no document.
    fn finds_something(&self, tree: &Arc<Tree>) -> bool {
        let mut context = DynamicContext::new(self.request.current, Arc::new(NoResolver));
        let variables = self.request.variables.iter();
        context.variables = variables
            .map(|(name, values)| (name.clone(), values.iter().cloned().map(Item::Atomic).collect()))
            .collect();
        context.budget = self.budget.clone();
        let mut runner = self.plan.query.runner(&context);
        let Ok(found) = run_over(&mut runner, tree) else { return true };
        !found.is_empty() && !runner.run(Sequence::Empty).is_ok_and(|neutral| are_identical(&found, &neutral))
    }
}

/// For partial results, which are values or arrays of values.
fn are_identical(one: &Sequence, other: &Sequence) -> bool {
    let values = |items: &Sequence| -> Option<Vec<_>> {
        items.iter().map(|item| item.as_atomic().map(|value| value.identity())).collect()
    };
    let columns = |items: &Sequence| -> Option<Vec<_>> {
        match items.iter().collect::<Vec<_>>().as_slice() {
            [Item::Function(Function::Array(array))] => array.iter().map(values).collect(),
            _ => Some(vec![values(items)?]),
        }
    };
    columns(one).is_some_and(|one| Some(one) == columns(other))
}

struct Validator<'a> {
    reader: &'a ShardReader,
    view: &'a View<'a>,
    selections: Vec<Selection<'a>>,
    read_bytes: u64,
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
        Ok(Self { reader, view, selections, read_bytes: 0 })
    }

    /// Whether replacing the snapshot's version of a document by `new` may change a result.
    fn matters(&mut self, name: &DocumentName, new: &Record) -> Result<bool> {
        let old = self.view.version(name)?.filter(|_| !planted::on(Bug::SelectionIgnoresOld));
        // What a purge has erased may have matched.
        if old.is_none() && self.is_erased(name)? {
            return Ok(true);
        }
        let new =
            new.clone().into_put().filter(|info| info.media_type.is_none() && !planted::on(Bug::SelectionIgnoresNew));
        for version in old.into_iter().chain(new.map(|info| DocumentVersion { name: name.clone(), info })) {
            if self.may_match(&version)? {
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

    fn may_match(&mut self, version: &DocumentVersion) -> Result<bool> {
        let mut known: HashMap<&ValueSource, Keys> = HashMap::new();
        let mut tree = None;
        'selections: for selection in self.selections.iter().filter(|one| one.covers(&version.name)) {
            for ValueCondition { source, accepted, .. } in &selection.conditions {
                if !known.contains_key(source) {
                    self.read_bytes += version.info.text_bytes;
                    if self.read_bytes > VALIDATED_BYTES_MAX {
                        return Ok(true);
                    }
                    let mut collector = KeyCollector::new(source);
                    self.view.document(version).send(&mut collector)?;
                    known.insert(source, collector.take());
                }
                if !known[source].iter().any(|key| accepted.contains(key)) {
                    continue 'selections;
                }
            }
            self.read_bytes += version.info.text_bytes;
            // A query can ask for the time of a version, which a lock does not have yet.
            if self.read_bytes > VALIDATED_BYTES_MAX || version.info.commit_ts == Timestamp::ZERO {
                return Ok(true);
            }
            let tree = match &mut tree {
                Some(tree) => tree,
                none => {
                    let document = self.view.document(version);
                    none.insert(document.uncached_tree(&selection.request.container_name, document.open()?)?)
                }
            };
            if selection.finds_something(tree) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The first version or lock in the reader's container that may change the result of a selection. The reader is at the
/// transaction's snapshot, and the caller has waited for the writes in flight below the commit timestamp.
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
        let mut validator = Validator::new(reader, &view, request)?;
        for name in changed {
            let record = mvcc::record_at(snapshot, &keyspace::document(shard, container, &name), request.commit_ts)
                .map_err(failed)?;
            if let Some(record) = record.filter(|record| record.commit_ts() > request.txn.start_ts)
                && validator.matters(&name, &record)?
            {
                return Ok(Some(validation::conflict_with(container, name, &record)));
            }
        }
        for (_, name, lock) in locks {
            if validator.matters(&name, &lock.staged)? {
                return Ok(Some(Refusal::Locked { container, name, holder: lock.txn }));
            }
        }
        Ok(None)
    })
}
