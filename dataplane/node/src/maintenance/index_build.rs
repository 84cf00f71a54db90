//! Builds indexes of containers that had documents before. The leader of a shard looks at its documents page by page, and the log
//! carries the entries that it finds, so that every replica has them.
//!
//! The shard remembers the last document of each page. So a new leader, or a restarted one, goes on there.
//!
//! The leader also keeps the segments of text indexes up to date with the documents that are written.

use crate::error::failed;
use crate::limits::{
    INDEXED_PAGE_BYTES, INDEXED_PAGE_DOCUMENTS, INDEXED_PAGE_ENTRIES, YIELDING_PAGE_FACTOR, YIELDING_PAUSE_MS_MAX,
};
use crate::replicas::Replicas;
use crate::replicas::index_builds::{BuildFailure, IndexBuilds};
use crate::replicas::serving::served_outcome;
use bytes::Bytes;
use phoenixmldb_executor::{IndexingError, SegmentContents, SegmentSource, SegmentStep, postings_of};
use phoenixmldb_proto::internal::IndexBuildReport;
use phoenixmldb_protocol::indexing::indexer::Indexer;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_runtime::blocking::catch_panic_async;
use phoenixmldb_runtime::threads::Urgency;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::indexes::{IndexPage, IndexedDocument};
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_store::cursor::ReadAhead;
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::posting::Posting;
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::{Cf, Snapshot, index_state, keyspace, mvcc};
use phoenixmldb_types::{ContainerId, DeclaredIndex, IndexKey, MapContainer, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::Instant;

/// The next documents, with entries for those that lack some. `None`: nothing is left to build, or the shard does not know the
/// indexes of the map yet. `is_yielding`: short requests are arriving, which wait while a page is applied.
fn next_page(
    view: &dyn Snapshot,
    shard: ShardId,
    container: &MapContainer,
    is_yielding: bool,
) -> Result<Option<IndexPage>, IndexingError> {
    let divisor = if is_yielding { YIELDING_PAGE_FACTOR } else { 1 };
    let version = container.index_changes.version;
    let known = index_state::get(view, shard, container.id)?;
    let Some(known) = known.filter(|known| known.version == version && known.lacks_postings()) else { return Ok(None) };
    let is_new = |index: &DeclaredIndex| !index_state::is_built(&known, index.key);
    let mut of_new = Indexer::of_some(container, is_new);
    let mut of_all = Indexer::new(container);
    let after = known.after.as_ref().map(|name| name.as_str());
    let names = keyspace::name_range(shard, container.id, "", after);
    let mut versions = VisibleVersions::new(view, names, Timestamp::MAX, Caching::Keep);
    // A document's postings are stored behind its content and read before it, so each gets a cursor of its own.
    let ahead =
        |families: &[Cf]| ReadAhead::new(view, families, keyspace::container_range(shard, container.id), Caching::Keep);
    let listed = ahead(&[Cf::Block, Cf::Index]);
    let view = ahead(&[Cf::Block]);
    let mut page = IndexPage {
        container: container.id,
        version,
        documents: Vec::new(),
        additions: Vec::new(),
        looked_at: 0,
        last: None,
    };
    let mut bytes = 0;
    let mut entries = 0;
    while let Some((name, info)) = versions.next_document()? {
        if page.looked_at == (INDEXED_PAGE_DOCUMENTS / divisor) as u64
            || bytes >= INDEXED_PAGE_BYTES / divisor
            || entries >= INDEXED_PAGE_ENTRIES / divisor
        {
            return Ok(Some(page));
        }
        page.looked_at += 1;
        page.last = Some(name.clone());
        let document = keyspace::document(shard, container.id, &name);
        let present = mvcc::postings(&listed, &document, &info)?;
        if present.index_version >= version {
            continue;
        }
        // An entry that matches every condition stands in for values that its writer did not look for, and has to go.
        let adds = !present.entries.iter().any(Posting::is_any);
        let (postings, read_bytes) =
            match postings_of(&view, &document, &info, if adds { &mut of_new } else { &mut of_all }) {
                Ok(found) => found,
                Err(damaged) => return Err(IndexingError::Damaged(Box::new((name, info, damaged)))),
            };
        bytes += read_bytes;
        entries += postings.entries.len();
        let list = if adds { &mut page.additions } else { &mut page.documents };
        list.push(IndexedDocument { name, commit_ts: info.commit_ts, postings });
    }
    Ok(Some(IndexPage { last: None, ..page }))
}

/// The next log entry for the indexes of a container. `resting` has the text indexes that can wait for the next round.
fn next_command(
    view: &dyn Snapshot,
    shard: ShardId,
    container: &MapContainer,
    is_yielding: bool,
    resting: &mut Vec<IndexKey>,
) -> Result<Option<ShardCommand>, IndexingError> {
    let may_build = !container.index_changes.is_cancelled;
    for index in container.index_changes.added.iter().filter(|index| index.definition.has_segments()) {
        if resting.contains(&index.key) {
            continue;
        }
        let step = SegmentSource { view, shard, container: container.id, contents: SegmentContents::Index(index) }
            .next_step(may_build)?;
        if step.as_ref().is_none_or(|step| !step.has_sequel) {
            resting.push(index.key);
        }
        if let Some(SegmentStep { update, .. }) = step {
            return Ok(Some(ShardCommand::UpdateSegments(update)));
        }
    }
    // A split waits with the postings of older documents; the children continue where the parent has stopped.
    let may_build = may_build && SplitState::load(view, shard)?.is_none();
    let page = if may_build { next_page(view, shard, container, is_yielding)? } else { None };
    Ok(page.map(ShardCommand::IndexDocuments))
}

/// Why the build of a container stopped before it was complete.
#[derive(Debug)]
enum BuildError {
    /// The shard cannot commit now, so no other container can be built either.
    Interrupted(TransportError),
    /// It goes on by itself once this reason is gone.
    Paused(String),
    /// The cause may be specific to this container.
    Failed(TransportError),
}

/// Builds the containers in turn. A failure or a panic is recorded for `ops ls`, and does not hold up later containers.
async fn build_each<Fut>(
    builds: &IndexBuilds,
    shard: ShardId,
    wanted: Vec<MapContainer>,
    build: impl Fn(ContainerId) -> Fut,
) where
    Fut: Future<Output = Result<(), BuildError>>,
{
    for container in wanted {
        let earlier = builds.failure(shard, &container);
        if earlier.as_ref().is_some_and(|failure| failure.is_permanent) {
            continue;
        }
        let version = container.index_changes.version;
        let failure = match catch_panic_async("the index build failed", Box::pin(build(container.id))).await {
            Ok(Ok(())) => {
                builds.retain_failures(shard, |other| other != container.id);
                continue;
            }
            Ok(Err(BuildError::Interrupted(error))) => {
                tracing::debug!(%shard, %error, "index build interrupted; will resume in a later round");
                return;
            }
            Ok(Err(BuildError::Paused(reason))) => BuildFailure { version, reason, is_permanent: false },
            Ok(Err(BuildError::Failed(error))) => {
                let reason = format!("the index build failed and is retried automatically: {error}");
                BuildFailure { version, reason, is_permanent: false }
            }
            Err(panic) => {
                let retry = format!("phoenixmldb-cluster index rebuild {}", container.name);
                let reason = format!("{panic}; report this bug, then drop the index or retry with: {retry}");
                BuildFailure { version, reason, is_permanent: true }
            }
        };
        if earlier.as_ref() != Some(&failure) {
            tracing::warn!(%shard, container = %container.name, "{}", failure.reason);
        }
        builds.record_failure(shard, container.id, failure);
    }
}

impl Replicas {
    /// Builds what the map wants and the shard lacks, until nothing is left, the map changes, or another replica leads. Returns
    /// whether there was nothing to do.
    pub(crate) async fn build_indexes(&self, shard: ShardId, group: &RaftGroup, token: LeaderToken) -> bool {
        let wanted = self.containers_to_index(shard);
        self.index_builds().retain_failures(shard, |id| wanted.iter().any(|container| container.id == id));
        if wanted.is_empty() {
            return true;
        }
        let Some(claim) = self.jobs.claim("index builds", shard.0) else { return false };
        let Ok(_turn) = self.index_builds().turn.acquire().await else { return false };
        let build = |container: ContainerId| self.build_indexes_of(shard, container, group, token);
        build_each(self.index_builds(), shard, wanted, build).await;
        claim.record(!self.index_builds().has_failure(shard));
        false
    }

    async fn build_indexes_of(
        &self,
        shard: ShardId,
        container: ContainerId,
        group: &RaftGroup,
        token: LeaderToken,
    ) -> Result<(), BuildError> {
        let mut resting = Vec::new();
        // The present definitions: an operator may have changed them, or cancelled.
        while let Some(container) = self.container_to_index(container) {
            if group.is_disk_full() {
                return Err(BuildError::Failed(TransportError::ReadOnly("the disk is full".to_owned())));
            }
            if let Some(obstacle) = self.build_obstacle(&container).filter(|_| container.index_changes.is_building()) {
                return Err(BuildError::Paused(obstacle));
            }
            let guard = self.state_changes(shard).guard();
            let is_yielding = self.foreground.is_active();
            let read = || next_command(&*self.kv().snapshot(), shard, &container, is_yielding, &mut resting);
            // Without a build, the work is in the journals of text indexes, which every search reads.
            let urgency = if container.index_changes.is_building() { Urgency::Background } else { Urgency::Prompt };
            let command = urgency.run(read);
            guard.check().map_err(BuildError::Interrupted)?;
            let command = match command {
                Ok(Some(command)) => command,
                Ok(None) => return Ok(()),
                Err(IndexingError::Failed(error)) => return Err(BuildError::Failed(failed(&error))),
                Err(IndexingError::Damaged(found)) => {
                    let (name, info, damaged) = *found;
                    let document = keyspace::document(shard, container.id, &name);
                    let read = |view: &dyn Snapshot| {
                        blocking(|| postings_of(view, &document, &info, &mut Indexer::new(&container)))
                    };
                    let version = self.stored_version(&guard, (shard, container.id, &name), &info);
                    Box::pin(version.repair_for_job(damaged, read)).await.map_err(BuildError::Failed)?;
                    continue;
                }
            };
            let begun = Instant::now();
            let proposed = group.propose_as(token, Bytes::from(command.to_bytes())).await;
            let reply = proposed.map_err(|error| BuildError::Interrupted(self.group_error(group, &error)))?;
            served_outcome(&reply).map_err(BuildError::Interrupted)?;
            self.index_builds().retain_failures(shard, |other| other != container.id);
            // Pages are applied on the threads that serve other nodes, and must leave them time for short requests.
            if is_yielding {
                tokio::time::sleep(begun.elapsed().min(Duration::from_millis(YIELDING_PAUSE_MS_MAX))).await;
            }
        }
        Ok(())
    }

    /// The containers whose indexes the shard has to build.
    fn containers_to_index(&self, shard: ShardId) -> Vec<MapContainer> {
        let Some(map) = self.map() else { return Vec::new() };
        let view = self.kv().snapshot();
        let has_work = |container: &&MapContainer| {
            let known = index_state::get(&*view, shard, container.id).ok().flatten().unwrap_or_default();
            let has_journal =
                known.indexes.iter().any(|index| index.journal.is_some_and(|journal| journal.entries() > 0));
            has_journal || !known.is_complete() && !container.index_changes.is_cancelled
        };
        map.containers.iter().filter(|container| !container.index_changes.is_none()).filter(has_work).cloned().collect()
    }

    fn container_to_index(&self, id: ContainerId) -> Option<MapContainer> {
        self.map()?.containers.iter().find(|container| container.id == id).cloned()
    }

    /// How far a shard is with the indexes that the cluster waits for.
    pub(crate) fn index_reports(&self, shard: ShardId) -> Vec<IndexBuildReport> {
        let Some(map) = self.map() else { return Vec::new() };
        let building = map.containers.iter().filter(|container| container.index_changes.is_building());
        let report = |container: &MapContainer| {
            let known = index_state::get(&*self.kv().snapshot(), shard, container.id).ok().flatten()?;
            let (version, complete) = (known.version, known.is_complete());
            let failure =
                self.index_builds().failure(shard, container).map(|failure| failure.reason).unwrap_or_default();
            Some(IndexBuildReport { container: container.id.0, version, complete, documents: known.documents, failure })
        };
        building.filter_map(report).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicas::index_builds::listed;
    use phoenixmldb_shard::indexes::IndexList;
    use phoenixmldb_shard::{Change, Precondition, WriteOp, apply};
    use phoenixmldb_store::kv::Overlay;
    use phoenixmldb_store::{EncodedDocument, Kv, MemoryKv, posting};
    use phoenixmldb_types::{ContainerName, DocumentName, Epoch, IndexChanges, IndexDefinition};
    use phoenixmldb_xdm::{ParseOptions, ValueRange};

    const SHARD: ShardId = ShardId(2);

    fn carry_out(kv: &MemoryKv, command: &ShardCommand) {
        let view = kv.snapshot();
        let mut overlay = Overlay::new(&*view);
        apply(&mut overlay, SHARD, command).unwrap();
        let batch = overlay.into_batch();
        drop(view);
        kv.write(batch).unwrap();
    }

    #[test]
    fn a_shard_builds_page_by_page_and_is_complete_after_the_last_one() {
        let index = DeclaredIndex::new(IndexDefinition::parse("v").unwrap(), IndexKey(1), 1);
        let container = MapContainer {
            name: ContainerName::parse("c").unwrap(),
            id: ContainerId(1),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            index_changes: IndexChanges { version: 1, added: vec![index], ..IndexChanges::default() },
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
        let kv = MemoryKv::default();
        let documents = INDEXED_PAGE_DOCUMENTS as u64 * 2 + 1;
        for number in 0..documents {
            let text = format!("<v>{}</v>", number % 10);
            let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
            let name = DocumentName::parse(&format!("{number:06}")).unwrap();
            let put = WriteOp {
                name,
                precondition: Precondition::Any,
                change: Change::Put(document),
                actor: Default::default(),
            };
            let (epoch, container, commit_ts) = (Epoch(0), container.id, Timestamp(number + 1));
            carry_out(&kv, &ShardCommand::Write { epoch, container, commit_ts, session: None, ops: vec![put] });
        }
        let next = || next_page(&*kv.snapshot(), SHARD, &container, false).unwrap();
        assert_eq!(next(), None, "the shard does not know the index");
        let indexes = container.all_indexes().iter().map(listed).collect();
        let list = IndexList { container: container.id, version: 1, indexes, dropped: vec![] };
        carry_out(&kv, &ShardCommand::DefineIndexes(list));
        let is_usable = |at| {
            let state = index_state::get(&*kv.snapshot(), SHARD, container.id).unwrap();
            index_state::is_usable(state.as_ref(), IndexKey(1), 1, Timestamp(at))
        };
        let mut pages = 0;
        while let Some(page) = next() {
            assert!(!is_usable(u64::MAX));
            assert_eq!((page.documents.is_empty(), page.additions.is_empty()), (true, false));
            carry_out(&kv, &ShardCommand::IndexDocuments(page));
            pages += 1;
        }
        assert_eq!(pages, 3);
        assert!(is_usable(documents) && !is_usable(documents - 1), "readers of before do not use it");
        let wanted = ValueRange::Numbers(3.0, 3.0);
        let ranges = posting::ranges(&wanted, &keyspace::container(SHARD, container.id), IndexKey(1));
        let found: usize = ranges.into_iter().map(|range| kv.snapshot().scan(Cf::Index, range).count()).sum();
        assert_eq!(found, (0..documents).filter(|number| number % 10 == 3).count());
    }

    #[tokio::test]
    async fn a_failed_build_is_reported_and_holds_up_no_other_container() {
        let container = |id: u64, version: u64| MapContainer {
            name: ContainerName::parse(&format!("c{id}")).unwrap(),
            id: ContainerId(id),
            created_ms: 0,
            strip_whitespace: false,
            shard_key_path: None,
            indexes: [].into(),
            index_changes: IndexChanges { version, ..IndexChanges::default() },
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
        let builds = IndexBuilds::new(1);
        let attempts = std::cell::RefCell::new(Vec::new());
        let build = |id: ContainerId| {
            attempts.borrow_mut().push(id.0);
            async move {
                match id.0 {
                    1 => panic!("no stem"),
                    2 => Err(BuildError::Failed(TransportError::ReadOnly("the disk is full".to_owned()))),
                    _ => Ok(()),
                }
            }
        };
        let all = |version: u64| (1..=3).map(|id| container(id, version)).collect::<Vec<_>>();
        let reason = |id: u64| builds.failure(SHARD, &container(id, 1)).map(|failure| failure.reason);

        build_each(&builds, SHARD, all(1), &build).await;
        assert_eq!(attempts.take(), [1, 2, 3]);
        assert!(reason(1).is_some_and(|reason| reason.contains("no stem") && reason.contains("index rebuild c1")));
        assert!(reason(2).is_some_and(|reason| reason.contains("the disk is full")));
        assert_eq!(reason(3), None);

        build_each(&builds, SHARD, all(1), &build).await;
        assert_eq!(attempts.take(), [2, 3], "a panic is not repeated");
        build_each(&builds, SHARD, all(2), &build).await;
        assert_eq!(attempts.take(), [1, 2, 3], "a rebuild tries again");
    }
}
