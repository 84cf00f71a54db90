//! Validates the queries of a serializable transaction by their conditions.
//!
//! A fragment finds nothing in a document that fails one of its conditions. Its result therefore still holds at the commit unless
//! a document has changed that satisfied all of them at the snapshot, or does so now.

use crate::cache::value_keys::{KeyCollector, Keys, ValueSource};
use crate::error::{Result, failed};
use crate::fragment::{ValueCondition, plan_of};
use crate::limits::VALIDATED_BYTES_MAX;
use crate::replica::reader::{DocumentVersion, ShardReader, View};
use phoenixmldb_protocol::blocking::run_blocking;
use phoenixmldb_protocol::transport::{RefreshRequest, TransportError};
use phoenixmldb_shard::Refusal;
use phoenixmldb_shard::txn::{ReadSet, lock, validation};
use phoenixmldb_store::mvcc::{self, Record};
use phoenixmldb_store::{keyspace, version_gc};
use phoenixmldb_types::DocumentName;
use phoenixmldb_types::planted::{self, Bug};
use std::collections::HashMap;

struct Selection<'a> {
    folder: &'a str,
    conditions: Vec<ValueCondition>,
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
            selections.push(Selection { folder: &fragment.folder, conditions });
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
        if !self.selections.iter().any(|one| name.as_str().starts_with(one.folder))
            || planted::on(Bug::SelectionIgnoresPurge)
        {
            return Ok(false);
        }
        let (shard, container) = self.reader.place();
        let document = keyspace::document(shard, container, name);
        version_gc::is_erased(&*self.view.snapshot, &document, self.reader.replica.read_ts).map_err(failed)
    }

    fn may_match(&mut self, version: &DocumentVersion) -> Result<bool> {
        let mut known: HashMap<&ValueSource, Keys> = HashMap::new();
        'selections: for selection in self.selections.iter().filter(|one| version.name.as_str().starts_with(one.folder))
        {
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
            return Ok(true);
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
