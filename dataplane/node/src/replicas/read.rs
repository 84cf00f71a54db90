//! Reads from the replicas here: documents, names, whole containers, fragments of queries, and a replica's hash.
//!
//! ```text
//!  replica made ready for a timestamp ─► view of the database ─► check that the view has all versions of then ─► read
//! ```
//!
//! Any replica serves stale reads, at its resolved timestamp, and its own hash. The leader serves all other reads,
//! except as in `local_reads.rs`.
//! The crate `phoenixmldb-executor` checks views and runs fragments.

use super::Replicas;
use super::local_reads::position_of;
use crate::error::failed;
use crate::limits::BLOCKS_ANSWER_BYTES;
use crate::transactions::locks::LockScope;
use futures::{FutureExt, TryFutureExt, future};
use phoenixmldb_executor::{InstallGuard, Invocation, NameScope, ReadyReplica, StoredVersion, check_view, stored};
use phoenixmldb_protocol::transport::{
    BatchRead, BatchReadRequest, BlocksRequest, DocumentStream, FragmentRequest, FragmentStart, FragmentStream,
    PageRequest, Read, ReadRequest, Served, ShardPage, Stored, TransportError,
};
use phoenixmldb_raft::{GroupError, RaftGroup, blocking};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_shard::schema_fence;
use phoenixmldb_shard::{meta, retention, snapshot};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::mvcc::{self, VersionInfo};
use phoenixmldb_store::segments::{self, IndexKeys};
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_store::{EncodedDocument, KvError, Snapshot, content, posting, tally};
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, Digest, DocumentName, IndexKey, ShardId, Timestamp, Visibility};
use phoenixmldb_xdm::Tree;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

/// Where the results of a fragment go.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reader {
    /// To a coordinator in this process, which can share cached trees.
    Local,
    Remote,
}

/// A replica that is ready for a read.
pub(super) struct PreparedRead {
    at: Timestamp,
    served: Served,
    /// Check it after taking a view.
    pub(super) guard: InstallGuard,
}

impl Replicas {
    /// Makes the local state ready for a read. The order matters: first wait for writes in flight at or below the
    /// timestamp, then confirm leadership, then resolve locks. Only then may the caller take a view. Leadership is
    /// confirmed after the wait, because a write may also have left the in-flight table when this leader was deposed,
    /// and the next leader may commit it.
    pub(super) async fn prepare_read(
        &self,
        shard: ShardId,
        read: Read,
        scope: LockScope<'_>,
    ) -> Result<PreparedRead, TransportError> {
        let group = self.group(shard)?;
        let guard = self.state_changes(shard).guard();
        let at = match read {
            Read::Newest | Read::At(_) | Read::Snapshot(_) => {
                let at = read.timestamp().unwrap_or(Timestamp::MAX);
                let named = match scope {
                    LockScope::Document(container, name) => Some((container, std::slice::from_ref(name))),
                    LockScope::Documents(container, names) => Some((container, names)),
                    LockScope::Names(..) => None,
                };
                if let Some((container, names)) = named {
                    // Even without a timestamp: such a write may precede one that has been acknowledged elsewhere.
                    let in_flight = self.in_flight(shard);
                    self.while_committing(shard, &group, in_flight.wait_documents_decided(container, names, at))
                        .await?;
                } else if read != Read::Newest {
                    self.wait_decided(shard, &group, at).await?;
                }
                let confirm = async {
                    group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
                    match self.check_serving(shard) {
                        Err(TransportError::Sealed { .. }) if planted::on(Bug::ReadAfterSeal) => {}
                        checked => checked?,
                    }
                    super::serving::check_open(&*self.kv.latest(), shard)?;
                    self.resolve_locks_for_reader(shard, &group, scope, at).await
                };
                // Both steps may depend on an entry that followers with full disks do not accept.
                tokio::select! {
                    biased;
                    confirmed = confirm => confirmed?,
                    error = super::contact::wait_rejected(&group) => return Err(error),
                }
                at
            }
            Read::Stale => self.stale_ts(shard, &group)?,
            Read::StaleAt(at) if self.safe_time(shard)?.is_none() && self.has_snapshot(shard, at, scope)? => at,
            Read::StaleAt(at) => {
                let resolved = self.resolved_ts(shard)?;
                if at > resolved {
                    let behind_ms = at.ms_since(resolved);
                    let reason = format!("the replica is {behind_ms} ms behind the requested timestamp");
                    return Err(TransportError::Unreachable(reason));
                }
                at
            }
        };
        self.counters.record_shard_request(shard);
        self.foreground.note_request();
        Ok(PreparedRead { at, served: self.served(&group, at, read.is_stale()), guard })
    }

    /// Makes a reader fail if a purge erases a version in its scope while it runs. A snapshot also fails if that has
    /// happened already.
    fn watch_purges(
        &self,
        ready: PreparedRead,
        read: Read,
        place: (ShardId, ContainerId),
        scope: NameScope,
    ) -> Result<PreparedRead, TransportError> {
        let guard = ready.guard.watching(scope);
        if matches!(read, Read::Snapshot(_)) && !planted::on(Bug::SnapshotIgnoresPurge) {
            guard.check_unpurged(&*self.kv, place, ready.at)?;
        }
        Ok(PreparedRead { guard, ..ready })
    }

    /// As [`Self::prepare_read`], for a reader of one view. Purges matter to it only if it reads a snapshot.
    async fn prepare_view(
        &self,
        shard: ShardId,
        read: Read,
        locks: LockScope<'_>,
        scope: impl FnOnce() -> NameScope,
    ) -> Result<PreparedRead, TransportError> {
        let ready = self.prepare_read(shard, read, locks).await?;
        let (LockScope::Document(container, _) | LockScope::Documents(container, _) | LockScope::Names(container, _)) =
            locks;
        if matches!(read, Read::Snapshot(_)) {
            self.watch_purges(ready, read, (shard, container), scope())
        } else {
            Ok(ready)
        }
    }

    /// Waits until no write in flight can commit at or below `at`. Error: the replica has lost its quorum, without which a write that it
    /// has proposed stays undecided.
    pub(crate) async fn wait_decided(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        at: Timestamp,
    ) -> Result<(), TransportError> {
        self.while_committing(shard, group, self.in_flight(shard).wait_decided(at)).await
    }

    /// Waits for `decided`, or fails once the replica can commit nothing.
    pub(crate) async fn while_committing(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        decided: impl Future<Output = ()>,
    ) -> Result<(), TransportError> {
        tokio::select! {
            biased;
            () = decided => Ok(()),
            error = super::contact::wait_rejected(group) => Err(error),
            () = self.wait_cut_off(shard) => Err(self.group_error(group, &GroupError::NoQuorum)),
        }
    }

    fn served(&self, group: &RaftGroup, read_ts: Timestamp, stale: bool) -> Served {
        let (applied_index, silent_ms) = (group.applied(), group.silent_ms());
        Served { read_ts, stale, applied_index, last_leader_contact_ms: silent_ms, node: self.own.to_string() }
    }

    /// The newest timestamp of which this replica knows that nothing will commit at or below it. Error: the replica
    /// knows none yet, or a snapshot is replacing it.
    pub(super) fn resolved_ts(&self, shard: ShardId) -> Result<Timestamp, TransportError> {
        self.check_trusted(shard)?;
        self.check_serving(shard)?;
        match self.newest_resolved(shard).map_err(|error| failed(&error))? {
            Timestamp::ZERO => Err(TransportError::Unreachable("the replica has no resolved timestamp yet".to_owned())),
            resolved => Ok(resolved),
        }
    }

    /// The timestamp of a stale read. A new replica would take it back to wherever it is in the log, so it leaves that to the voters.
    fn stale_ts(&self, shard: ShardId, group: &RaftGroup) -> Result<Timestamp, TransportError> {
        let resolved = self.resolved_ts(shard)?;
        if group.is_joining() {
            return Err(TransportError::Unreachable("the replica is new, and is catching up".to_owned()));
        }
        match self.safe_time(shard)? {
            Some(safe_time) if resolved < safe_time => {
                Err(TransportError::Unreachable("the replica has not reached the safe time yet".to_owned()))
            }
            safe_time => Ok(safe_time.unwrap_or(resolved)),
        }
    }

    /// How to read what is not asked for at a timestamp, such as a count.
    fn present(&self) -> Read {
        if self.map.borrow().as_ref().is_some_and(|map| map.site.standby.is_some()) {
            Read::Stale
        } else {
            Read::Newest
        }
    }

    /// Tells at which timestamp this replica would serve a stale read now.
    pub fn resolved(&self, shard: ShardId) -> Result<Served, TransportError> {
        let group = self.group(shard)?;
        Ok(self.served(&group, self.stale_ts(shard, &group)?, true))
    }

    pub async fn get(
        &self,
        shard: ShardId,
        request: ReadRequest<'_>,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError> {
        let ReadRequest { container, visible, name, read: how, content: wanted } = request;
        let scope = || NameScope::Names([name.clone()].into());
        let PreparedRead { at, mut served, guard } =
            self.prepare_view(shard, how, LockScope::Document(container, name), scope).await?;
        let document = keyspace::document(shard, container, name);
        let bytes_max = wanted.bytes_max();
        let load = |view: &dyn Snapshot, info: &VersionInfo| {
            bytes_max.map(|bytes_max| content::load(view, &document, info, bytes_max)).transpose()
        };
        let (info, content) = {
            let announced = self.announced_resolved(shard);
            let view = self.kv.snapshot();
            match check_view(&*view, &guard, (shard, container), at) {
                Err(TransportError::TooOld { safe_point })
                    if retention::is_unchanged(&*view, &document, at, safe_point) == Ok(true) => {}
                checked => checked?,
            }
            let record = mvcc::record_at(&*view, &document, at).map_err(|error| failed(&error))?;
            let mask = Mask::new(&*view, (shard, container), visible).map_err(|error| failed(&error))?;
            let is_visible = record.as_ref().map_or(Ok(false), |record| mask.admits_record(&*view, &document, record));
            let record = is_visible.map_err(|error| failed(&error))?.then_some(record).flatten();
            if at == Timestamp::MAX {
                // Report a timestamp at which a later read finds the same version: nothing can commit at or below the
                // resolved timestamp, and no write to this document can commit below its newest record.
                let resolved = meta::timestamp(&*view, shard, MetaTag::Resolved).map_err(|error| failed(&error))?;
                let resolved = resolved.max(announced);
                served.read_ts = record.as_ref().map_or(resolved, |record| record.commit_ts().max(resolved));
            }
            let Some(info) = record.and_then(|record| record.into_put()) else { return Ok((None, served)) };
            let content = load(&*view, &info);
            (info, content)
        };
        let content = match content {
            Ok(content) => content,
            Err(damaged) => {
                let version = self.stored_version(&guard, (shard, container, name), &info);
                Box::pin(version.repair_and_read(damaged, |view| load(view, &info))).await?
            }
        };
        Ok((Some((stored(name.clone(), &info), content)), served))
    }

    /// Reads several documents from one view. A damaged one is returned without content, and repaired when it is read alone.
    pub async fn get_many(&self, shard: ShardId, request: &BatchReadRequest) -> Result<BatchRead, TransportError> {
        let &BatchReadRequest { container, ref visible, ref names, read, bytes_max } = request;
        let scope = || NameScope::Names(names.as_slice().into());
        let PreparedRead { at, guard, .. } =
            self.prepare_view(shard, read, LockScope::Documents(container, names), scope).await?;
        let view = self.kv.snapshot();
        check_view(&*view, &guard, (shard, container), at)?;
        let mask = Mask::new(&*view, (shard, container), visible).map_err(|error| failed(&error))?;
        let mut versions = Vec::with_capacity(names.len());
        let documents = Vec::from_iter(names.iter().map(|name| keyspace::document(shard, container, name)));
        let records = mvcc::records_at(&*view, &documents, at).map_err(|error| failed(&error))?;
        for ((name, document), record) in names.iter().zip(documents).zip(records) {
            let info = mask.filter(&*view, &document, record.and_then(|record| record.into_put()));
            versions.extend(info.map_err(|error| failed(&error))?.map(|info| (name, document, info)));
        }
        let mut bytes_left = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let text_bytes: u64 = versions.iter().map(|(_, _, info)| info.text_bytes).sum();
        let expected_bytes = bytes_left.min(usize::try_from(text_bytes).unwrap_or(usize::MAX));
        let load = |(name, document, info): (&DocumentName, Vec<u8>, VersionInfo)| {
            let may_fit = info.text_bytes <= bytes_left as u64;
            let content = may_fit.then(|| content::load(&*view, &document, &info, bytes_left).ok()).flatten();
            let content = content.filter(|content| content.is_whole() && content.encoded_bytes() <= bytes_left);
            bytes_left -= content.as_ref().map_or(0, EncodedDocument::encoded_bytes);
            (stored(name.clone(), &info), content)
        };
        Ok(run_blocking(expected_bytes, || versions.into_iter().map(load).collect()))
    }

    pub(crate) fn stored_version<'a>(
        &'a self,
        guard: &'a InstallGuard,
        (shard, container, name): (ShardId, ContainerId, &'a DocumentName),
        info: &'a VersionInfo,
    ) -> StoredVersion<'a> {
        let (kv, counters) = (&*self.kv, &self.executor.caches().counters);
        let coordinator = self.coordinator.get().map(|coordinator| &**coordinator as _);
        StoredVersion { kv, guard, counters, coordinator, shard, container, name, info }
    }

    /// Reads the first ones of some blocks of a version. A version never changes, so this needs no leader and no timestamp.
    pub async fn blocks(&self, shard: ShardId, request: &BlocksRequest) -> Result<Vec<Vec<u8>>, TransportError> {
        let BlocksRequest { container, name, version, places, is_repair, wanted } = request;
        if places.is_empty() {
            return Ok(Vec::new());
        }
        self.group(shard)?;
        // A sealed shard still has its versions, and a split may need them for a repair.
        if let Err(opening @ TransportError::Opening) = self.check_serving(shard) {
            return Err(opening);
        }
        let (guard, document) = (self.state_changes(shard).guard(), keyspace::document(shard, *container, name));
        let info = mvcc::version(&*self.kv.snapshot(), &document, *version).map_err(|error| failed(&error))?;
        let info = info.filter(|info| places.iter().all(|place| (*place as usize) < info.blocks.len()));
        let info =
            info.ok_or_else(|| TransportError::Unreachable(format!("the replica lacks the version {version}")))?;
        let read = |view: &dyn Snapshot| {
            let (mut blocks, mut bytes, mut wanted) = (Vec::new(), 0, wanted.clone());
            for place in places.iter().map(|place| *place as usize) {
                let block = match &mut wanted {
                    Some(wanted) => {
                        let caches = self.executor.caches();
                        let found = caches.outlines.block(view, (&document, &info, place), wanted, &caches.counters)?;
                        wanted.pass(&found.outline);
                        bytes += found.read_bytes.saturating_sub(found.block.len());
                        found.block
                    }
                    None => content::block(view, &document, &info, place)?,
                };
                bytes += block.len();
                blocks.push(block);
                if bytes >= BLOCKS_ANSWER_BYTES {
                    break;
                }
            }
            Ok(blocks)
        };
        let damaged = match blocking(|| read(&*self.kv.snapshot())) {
            Ok(blocks) => return Ok(blocks),
            Err(damaged) => damaged,
        };
        let version = self.stored_version(&guard, (shard, *container, name), &info);
        let version = StoredVersion { coordinator: version.coordinator.filter(|_| !is_repair), ..version };
        Box::pin(version.repair_and_read(damaged, read)).await
    }

    /// Lists one page of documents, in name order.
    pub async fn list(&self, shard: ShardId, request: PageRequest<'_>) -> Result<ShardPage, TransportError> {
        let PageRequest { container, visible, prefix, delimiter, after, count, read, schema_revision } = request;
        let scope = || NameScope::Prefix(prefix.into());
        let PreparedRead { at, served, guard } =
            self.prepare_view(shard, read, LockScope::Names(container, prefix), scope).await?;
        if let Some(revision) = schema_revision
            && schema_fence::is_above(&*self.kv().latest(), shard, container.base(), revision) != Ok(false)
        {
            return Err(TransportError::Failed("the indexes of the container have changed".to_owned()));
        }
        let reader = self.executor.reader(self.replica_at(shard, at, guard), container, visible);
        let (found, more) = reader.list(Folders { prefix, delimiter }, after, count as usize)?;
        let documents = found.into_iter().map(|(name, info)| stored(name, &info)).collect();
        Ok(ShardPage { documents, more, served })
    }

    /// Runs a fragment of a query on several shards. Each future resolves when its replica is ready, whatever happens to
    /// the others.
    #[must_use]
    pub fn fragments(
        self: &Arc<Self>,
        shards: &[ShardId],
        request: Arc<FragmentRequest>,
        limit: Duration,
        reader: Reader,
    ) -> Vec<FragmentStart> {
        let FragmentRequest { container, read, .. } = *request;
        let folder: Arc<str> = request.folder.as_str().into();
        let map = self.map();
        let known = map.iter().flat_map(|map| &map.containers).find(|known| known.id == container);
        let execution = self.executor.prepare(Invocation {
            request,
            node: self.own.to_string(),
            indexes: known.map(|known| known.usable_indexes(self.executor.auto_index())).unwrap_or_default(),
            deadline: tokio::time::Instant::now() + limit,
            is_local: reader == Reader::Local,
        });
        let mut ready = Vec::with_capacity(shards.len());
        // `None` stands for the next of the replicas that need not wait. They start together, so that one thread can serve them all.
        let start = |&shard: &ShardId| {
            let (replicas, folder) = (self.clone(), folder.clone());
            let mut replica = Box::pin(async move {
                let ready = replicas.prepare_read(shard, read, LockScope::Names(container, &folder)).await?;
                let ready = replicas.watch_purges(ready, read, (shard, container), NameScope::Prefix(folder))?;
                Ok(replicas.ready_replica(shard, ready))
            });
            match (&mut replica).now_or_never() {
                Some(Ok(replica)) => {
                    ready.push(replica);
                    None
                }
                Some(Err(error)) => Some(future::err(error).boxed()),
                None => {
                    let execution = execution.clone();
                    Some(replica.map_ok(move |replica| execution.add(vec![replica]).remove(0)).boxed())
                }
            }
        };
        let starts: Vec<Option<FragmentStart>> = shards.iter().map(start).collect();
        let mut started = execution.add(ready).into_iter().map(|parts| future::ok(parts).boxed());
        starts.into_iter().filter_map(|start| start.or_else(|| started.next())).collect()
    }

    /// Runs a fragment over documents that a transaction of this node has written.
    pub(crate) fn fragment_over(
        &self,
        trees: Vec<(DocumentName, Arc<Tree>)>,
        request: Arc<FragmentRequest>,
        limit: Duration,
    ) -> FragmentStream {
        let execution = self.executor.prepare(Invocation {
            request,
            node: self.own.to_string(),
            indexes: Vec::new(),
            deadline: tokio::time::Instant::now() + limit,
            is_local: true,
        });
        execution.add_trees(trees, self.coordinator.get().map(|coordinator| coordinator.clone() as _))
    }

    /// Reads all documents of a container, in name order.
    pub async fn scan(
        &self,
        shard: ShardId,
        container: ContainerId,
        visible: &Visibility,
        names: Option<Vec<DocumentName>>,
        read: Read,
    ) -> Result<DocumentStream, TransportError> {
        let ready = self.prepare_read(shard, read, LockScope::Names(container, "")).await?;
        let scope =
            names.as_deref().map_or_else(|| NameScope::Prefix("".into()), |names| NameScope::Names(names.into()));
        let ready = self.watch_purges(ready, read, (shard, container), scope)?;
        Ok(self.executor.scan(self.executor.reader(self.ready_replica(shard, ready), container, visible), names))
    }

    fn ready_replica(&self, shard: ShardId, ready: PreparedRead) -> ReadyReplica {
        self.replica_at(shard, ready.at, ready.guard)
    }

    /// The caller has made sure that nothing can commit at or below `read_ts` any more.
    pub(crate) fn replica_at(&self, shard: ShardId, read_ts: Timestamp, guard: InstallGuard) -> ReadyReplica {
        let coordinator = self.coordinator.get().map(|coordinator| coordinator.clone() as _);
        ReadyReplica { kv: self.kv.clone(), shard, read_ts, guard, coordinator }
    }

    /// Counts the documents of a container in the shard, and the bytes of their texts.
    pub async fn count(
        &self,
        shard: ShardId,
        container: ContainerId,
        visible: &Visibility,
    ) -> Result<(u64, u64), TransportError> {
        let ready = self.prepare_read(shard, self.present(), LockScope::Names(container, "")).await?;
        let reader = self.executor.reader(self.ready_replica(shard, ready), container, visible);
        // May read all keys of the container.
        blocking(|| reader.count_all())
    }

    /// A number that changes with every write to these containers on the shard, and with its leader.
    pub async fn revision(&self, shard: ShardId, containers: &[ContainerId]) -> Result<u64, TransportError> {
        let Some((first, others)) = containers.split_first() else { return Ok(0) };
        let ready = self.prepare_read(shard, self.present(), LockScope::Names(*first, "")).await?;
        let group = self.group(shard)?;
        for container in others {
            self.resolve_locks_for_reader(shard, &group, LockScope::Names(*container, ""), Timestamp::MAX).await?;
        }
        let mut hasher = DefaultHasher::new();
        // On a standby, a write becomes visible with a safe time, and not when it arrives.
        (&self.own, ready.at).hash(&mut hasher);
        for container in containers {
            self.state_changes(shard).revision(*container, group.applied()).hash(&mut hasher);
            check_view(&*self.kv.latest(), &ready.guard, (shard, *container), Timestamp::MAX)?;
        }
        Ok(hasher.finish())
    }

    /// As [`Self::count`], for a deleted container.
    pub(crate) async fn count_deleted(
        &self,
        shard: ShardId,
        container: ContainerId,
    ) -> Result<(u64, u64), TransportError> {
        let ready = self.prepare_read(shard, self.present(), LockScope::Names(container, "")).await?;
        let view = self.kv.snapshot();
        ready.guard.check()?;
        let count = || match tally::newest(&*view, shard, container)? {
            Some(stored) => Ok(stored.all),
            None => mvcc::count(&*view, shard, container, Timestamp::MAX),
        };
        blocking(count).map_err(|error| failed(&error))
    }

    /// Reads the record of every version in the container.
    pub async fn digest(
        &self,
        shard: ShardId,
        container: ContainerId,
        at: Timestamp,
    ) -> Result<Digest, TransportError> {
        let read = if self.present().is_stale() { Read::StaleAt(at) } else { Read::At(at) };
        let ready = self.prepare_read(shard, read, LockScope::Names(container, "")).await?;
        let view = self.kv.snapshot();
        check_view(&*view, &ready.guard, (shard, container), at)?;
        run_in_background(|| phoenixmldb_store::statistics::digest(&*view, shard, container, at))
            .map_err(|error| failed(&error))
    }

    /// Scans a container for its sizes. The scan ends after `limit`, because a timeout cannot cancel blocking work.
    pub async fn statistics(
        &self,
        shard: ShardId,
        container: ContainerId,
        limit: Duration,
    ) -> Result<ContainerStatistics, TransportError> {
        let begun = tokio::time::Instant::now();
        let ready = self.prepare_read(shard, self.present(), LockScope::Names(container, "")).await?;
        let view = self.kv.snapshot();
        check_view(&*view, &ready.guard, (shard, container), ready.at)?;
        let scanned = blocking(|| ContainerStatistics::scan(&*view, shard, container, &|| begun.elapsed() < limit));
        let late = || TransportError::Lost("the deadline was exceeded while scanning the container".to_owned());
        scanned.map_err(|error| failed(&error))?.ok_or_else(late)
    }

    /// For each index: how many documents in the shard have a value that is none of its type, and how many match every condition.
    pub async fn index_counts(
        &self,
        shard: ShardId,
        container: ContainerId,
        indexes: &[IndexKey],
    ) -> Result<Vec<(u64, u64)>, TransportError> {
        self.prepare_read(shard, self.present(), LockScope::Names(container, "")).await?;
        let view = self.kv.snapshot();
        let count = |index: &IndexKey| {
            let (unfit, unspecific) = posting::unfit(&*view, &keyspace::container(shard, container), *index)?;
            Ok((unfit, unspecific + segments::reader::unspecific(&*view, &IndexKeys::new(shard, container, *index))?))
        };
        blocking(|| indexes.iter().map(count).collect::<Result<_, KvError>>()).map_err(|error| failed(&error))
    }

    /// Waits until the replica here has applied `index`. Returns its hash, its number of pairs, and the log index they
    /// belong to.
    pub async fn hash(&self, shard: ShardId, index: u64, limit: Duration) -> Result<(u64, u64, u64), TransportError> {
        let group = self.group(shard)?;
        group.wait_applied(index, limit).await.map_err(|error| self.group_error(&group, &error))?;
        let view = self.kv.snapshot();
        let mut hasher = xxhash_rust::xxh3::Xxh3::new();
        // Reads the whole shard.
        let keys = blocking(|| snapshot::content_hash(&*view, shard, &mut hasher)).map_err(|error| failed(&error))?;
        Ok((hasher.digest(), keys, position_of(&*view, shard)?))
    }
}
