//! Reads the documents of a container in one replica at a timestamp, through the caches. Binary documents are not part
//! of a collection, so they are left out here, and no access path or cache ever sees one. The same holds for the documents whose
//! labels the caller lacks.

use super::repair::StoredVersion;
use super::shared_snapshot::{OwnedSnapshot, SharedSnapshot};
use super::state::{InstallGuard, check_view};
use crate::cache::Caches;
use crate::cache::container::{CacheEntry, ContainerCache, HeapSize, Place};
use crate::cache::counts::{self, DocumentsAndBytes};
use crate::cache::dead_ranges::KeySpace;
use crate::cache::documents::{CachedDocument, DocumentRef};
use crate::error::{Result, failed};
use crate::limits::TREE_PER_TEXT_BYTES;
use crate::limits::{
    ANNOUNCED_PER_TEXT_BYTES, OUTLINED_BLOCKS_MIN, SCAN_PAGE_DOCUMENTS, SHARED_VIEWS_MAX, SOUGHT_DOCUMENTS_MAX,
    SWEPT_CACHED_DOCUMENTS_MAX, SWEPT_PAGE_DOCUMENTS,
};
use crate::metrics::increment;
use crate::scale::scaled;
use phoenixmldb_protocol::cluster_access::ClusterAccess;
use phoenixmldb_protocol::transport::{FragmentRequest, Stored};
use phoenixmldb_protocol::trees;
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_shard::{meta, read};
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::cursor::ReadAhead;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_store::kv::{Caching, Cursor};
use phoenixmldb_store::mask::Mask;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::outline::WantedByFormat;
use phoenixmldb_store::tally::Tally;
use phoenixmldb_store::visible::{VisibleVersions, seek_version};
use phoenixmldb_store::{Cf, EncodedDocument, Kv, KvError, Snapshot, keyspace, mvcc, tally};
use phoenixmldb_types::folders::Folders;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, Departed, DocumentName, Labels, ShardId, Timestamp, Visibility};
use phoenixmldb_xdm::{EventSink, Sequence, Tree};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[must_use]
pub fn stored(name: DocumentName, info: &VersionInfo) -> Stored {
    Stored {
        name,
        version: info.commit_ts,
        created: info.created_ts,
        bytes: info.text_bytes,
        nodes: info.nodes,
        content_hash: info.content_hash,
        placed_by: info.placed_by,
        media_type: info.media_type.clone(),
        label: info.label.clone(),
        author: info.author.clone(),
    }
}

/// A replica in which nothing can commit at or below `read_ts` any more.
pub struct ReadyReplica {
    pub kv: Arc<dyn Kv>,
    pub shard: ShardId,
    pub read_ts: Timestamp,
    /// Taken before the replica was made ready.
    pub guard: InstallGuard,
    /// Reaches other replicas and other containers; `None` while the node starts.
    pub coordinator: Option<Arc<dyn ClusterAccess>>,
}

/// The documents of a container in a [`ReadyReplica`].
pub struct ShardReader {
    pub(crate) replica: ReadyReplica,
    pub(crate) container: ContainerId,
    /// The reader sees only the names with this prefix.
    folder: String,
    /// Sorted names that the reader does not see, because its transaction has changed the documents.
    hidden: Arc<[DocumentName]>,
    visible: Visibility,
    /// After an error, no view can be taken.
    mask: std::sync::OnceLock<Result<Mask>>,
    snapshot: Arc<SharedSnapshot>,
    /// How many views it has taken.
    views: AtomicU64,
    pub(crate) caches: Arc<Caches>,
    /// For the largest document that has been read.
    announced_bytes: AtomicU64,
}

/// A view of the database that has every version the reader may see. Drop it soon: it keeps old files on the disk.
pub(crate) struct View<'a> {
    reader: &'a ShardReader,
    pub(crate) mask: &'a Mask,
    pub(crate) snapshot: Arc<OwnedSnapshot>,
}

pub(crate) struct DocumentVersion {
    pub(crate) name: DocumentName,
    pub(crate) info: VersionInfo,
}

/// A document whose tree has been built.
pub(crate) struct OpenedDocument {
    pub(crate) version: DocumentVersion,
    pub(crate) tree: Arc<Tree>,
    /// What the fragment finds in it, if that is known.
    pub(crate) results: Option<Sequence>,
}

/// Which documents a reader visits.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// In name order, those behind this one, or all.
    After(Option<&'a DocumentName>),
    /// Those of these names that exist. Sorted names are found fastest.
    Named(&'a [DocumentName]),
}

impl<'a> Selection<'a> {
    /// The named documents, or all.
    pub(crate) fn of(names: Option<&'a [DocumentName]>) -> Self {
        names.map_or(Self::After(None), Self::Named)
    }
}

/// What is left of a selection: these names or, without any, the documents behind `after`.
struct Remaining<'a> {
    names: Option<&'a [DocumentName]>,
    after: Option<DocumentName>,
}

impl<'a> Remaining<'a> {
    fn new(selection: Selection<'a>) -> Self {
        match selection {
            Selection::After(after) => Self { names: None, after: after.cloned() },
            Selection::Named(names) => Self { names: Some(names), after: None },
        }
    }

    fn is_empty(&self) -> bool {
        self.names.is_some_and(<[_]>::is_empty)
    }
}

/// A document that has been located, but not read yet.
pub(crate) struct Document<'a> {
    reader: &'a ShardReader,
    source: &'a dyn Snapshot,
    /// Whether the summary of the run, and the metrics of the node, have counted it.
    pub(crate) is_examined: Cell<bool>,
    is_read: Cell<bool>,
    pub(crate) name: &'a DocumentName,
    pub(crate) info: &'a VersionInfo,
}

/// A whole document in memory.
#[allow(clippy::large_enum_variant, reason = "a box would cost each document an allocation")]
pub(crate) enum Content {
    Tree(Arc<Tree>),
    Blocks(EncodedDocument),
}

impl ShardReader {
    #[must_use]
    pub fn new(replica: ReadyReplica, container: ContainerId, visible: &Visibility, caches: Arc<Caches>) -> Self {
        Self {
            visible: visible.clone(),
            mask: Default::default(),
            replica,
            container,
            folder: String::new(),
            hidden: Arc::default(),
            snapshot: Arc::default(),
            views: AtomicU64::new(0),
            caches,
            announced_bytes: AtomicU64::new(0),
        }
    }

    /// For a fragment, whose shards share a snapshot.
    pub(crate) fn for_fragment(self, request: &FragmentRequest, snapshot: Arc<SharedSnapshot>) -> Self {
        // An earlier snapshot may lack what this replica has waited for.
        snapshot.release();
        Self { hidden: request.hidden.clone(), snapshot, ..self.in_folder(&request.folder) }
    }

    /// Restricts the reader to the names with a prefix.
    pub(crate) fn in_folder(self, folder: &str) -> Self {
        Self { folder: folder.to_owned(), ..self }
    }

    pub(crate) fn has_folder(&self) -> bool {
        !self.folder.is_empty()
    }

    /// The prefix of the names that the reader sees.
    pub(crate) fn folder(&self) -> &str {
        &self.folder
    }

    pub(crate) fn is_in_folder(&self, name: &DocumentName) -> bool {
        name.as_str().starts_with(self.folder.as_str())
    }

    pub(crate) fn sees(&self, name: &DocumentName) -> bool {
        self.is_in_folder(name) && self.hidden.binary_search(name).is_err()
    }

    pub(crate) fn place(&self) -> (ShardId, ContainerId) {
        (self.replica.shard, self.container)
    }

    pub(crate) fn view(&self) -> Result<View<'_>> {
        // A long scan must not keep old files.
        if self.views.fetch_add(1, Ordering::Relaxed) >= SHARED_VIEWS_MAX {
            self.snapshot.release();
        }
        let snapshot = self.snapshot.get(&self.replica.kv);
        check_view(&*snapshot, &self.replica.guard, self.place(), self.replica.read_ts)?;
        Ok(View { reader: self, mask: self.mask().map_err(Clone::clone)?, snapshot })
    }

    /// Whether the reader may use and fill the caches of containers. A read of the newest versions may not, because it
    /// cannot tell which commits it has missed. Nor may one that leaves out documents: the entries describe whole containers.
    pub(crate) fn may_cache(&self) -> bool {
        self.caches.auto_index
            && self.replica.read_ts != Timestamp::MAX
            && !self.has_folder()
            && self.hidden.is_empty()
            && self.mask().is_ok_and(|mask| !mask.checks_current())
    }

    fn mask(&self) -> std::result::Result<&Mask, &phoenixmldb_protocol::transport::TransportError> {
        self.mask
            .get_or_init(|| Mask::new(&*self.replica.kv.latest(), self.place(), &self.visible).map_err(failed))
            .as_ref()
    }

    /// Where the reader's entries are cached.
    fn cache_place(&self) -> Place {
        let hidden = self.mask().ok().and_then(Mask::hidden).filter(|_| !planted::on(Bug::CacheIgnoresLabels));
        Place { hidden: hidden.cloned(), ..self.place().into() }
    }

    /// An entry for this container, which may be outdated; see [`View::changes_since`].
    pub(crate) fn cached<K, T>(&self, cache: &ContainerCache<K, T>, key: &K) -> Option<CacheEntry<T>>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        self.may_cache().then(|| cache.get(self.cache_place(), key, self.replica.guard.state(self.container)))?
    }

    /// Caches a value that describes the container as this reader sees it.
    pub(crate) fn store<K, T>(&self, cache: &ContainerCache<K, T>, key: &K, value: impl Into<Arc<T>>) -> Arc<T>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        let value = value.into();
        let ReadyReplica { guard, read_ts, .. } = &self.replica;
        if self.may_cache() && guard.is_intact() {
            cache.put(
                self.cache_place(),
                key,
                CacheEntry { state: guard.state(self.container), at: *read_ts, value: value.clone() },
            );
        }
        value
    }

    /// Counts the documents, and the bytes of their texts, without reading them.
    pub fn count(&self) -> Result<DocumentsAndBytes> {
        self.view()?.count()
    }

    /// As [`Self::count`], for estimates: it takes no read for each document that the reader's transaction has changed.
    pub(crate) fn count_with_hidden(&self) -> Result<DocumentsAndBytes> {
        self.view()?.count_without(std::iter::empty())
    }

    /// See [`VisibleVersions::list`]. It includes binary documents.
    pub fn list(
        self,
        folders: Folders<'_>,
        after: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<(DocumentName, VersionInfo)>, bool)> {
        let reader = self.in_folder(folders.prefix);
        let view = reader.view()?;
        if let Some(departed) = view.recently_departed(after)?.filter(|departed| departed.len() <= limit) {
            return Ok((departed, false));
        }
        let mut dead = reader.dead_keys(&view, KeySpace::Versions);
        let range = keyspace::name_range(reader.replica.shard, reader.container, folders.prefix, after);
        let versions = VisibleVersions::new(&*view.snapshot, range, reader.replica.read_ts, Caching::Keep);
        versions.masked(view.mask).skipping(dead.ranges.get_mut()).list(folders, limit).map_err(failed)
    }

    /// As [`Self::count`], including binary documents.
    pub fn count_all(&self) -> Result<DocumentsAndBytes> {
        Ok(self.view()?.tally()?.all)
    }

    /// A count of the whole container that costs nothing, and may be of another timestamp.
    pub(crate) fn approximate_count(&self) -> Result<Option<DocumentsAndBytes>> {
        if self.has_folder() {
            return Ok(None);
        }
        let stored = tally::newest(&*self.replica.kv.latest(), self.replica.shard, self.container).map_err(failed)?;
        Ok(stored.or_else(|| self.caches.counts.latest(&self.replica.guard, self.place())).map(|tally| tally.parsed))
    }

    /// The memory that has been announced for the largest document so far.
    pub(crate) fn reserved_bytes(&self) -> usize {
        usize::try_from(self.announced_bytes.load(Ordering::Relaxed)).unwrap_or(usize::MAX)
    }

    /// Calls `visit` with the selected documents until it returns false, and returns whether all were visited. `visit` may
    /// wait as long as it likes.
    pub(crate) fn for_each(
        &self,
        selection: Selection<'_>,
        mut visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let mut remaining = Remaining::new(selection);
        // Versions at a timestamp never change, so pages from different views fit together.
        while !remaining.is_empty() {
            let view = self.view()?;
            let mut page = Vec::new();
            view.each_version(&mut remaining, scaled(SCAN_PAGE_DOCUMENTS), Caching::Keep, |version| {
                page.push(version);
                Ok(true)
            })?;
            for version in &page {
                if !visit(&view.document(version))? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// As [`Self::for_each`], and several times faster, because it reads through cursors. These keep the database's write
    /// buffers in memory, so `visit` must not wait for a client.
    pub(crate) fn sweep(
        &self,
        selection: Selection<'_>,
        mut visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let families: &[Cf] = match selection {
            Selection::After(_) => &[Cf::Block],
            Selection::Named(_) => &[],
        };
        let (shard, container) = self.place();
        let mut remaining = Remaining::new(selection);
        // The first page also brings the indexes of the table files into the cache.
        let mut documents_max = scaled(SWEPT_CACHED_DOCUMENTS_MAX);
        let mut caching = Caching::Keep;
        while !remaining.is_empty() {
            let view = self.view()?;
            let ahead = ReadAhead::new(&*view.snapshot, families, keyspace::container_range(shard, container), caching);
            let visit = |version: DocumentVersion| visit(&Document { source: &ahead, ..view.document(&version) });
            if !view.each_version(&mut remaining, documents_max, caching, visit)? {
                return Ok(false);
            }
            documents_max = scaled(SWEPT_PAGE_DOCUMENTS);
            if matches!(selection, Selection::After(_)) {
                caching = Caching::Bypass;
            }
        }
        Ok(true)
    }

    /// Visits documents that a run has examined before.
    pub(crate) fn revisit(
        &self,
        versions: &[DocumentVersion],
        mut visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let view = self.view()?;
        for version in versions {
            if !visit(&view.revisited(version))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl<'a> View<'a> {
    /// The documents that have changed since an entry was cached. `None` if the entry is of no use to this reader.
    pub(crate) fn changes_since<K, T>(
        &self,
        cache: &ContainerCache<K, T>,
        key: &K,
        entry: &CacheEntry<T>,
    ) -> Result<Option<BTreeSet<DocumentName>>>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        let ReadyReplica { shard, read_ts, guard, .. } = &self.reader.replica;
        let last_commit_in = |view: &dyn Snapshot| meta::timestamp(view, *shard, MetaTag::LastCommit).map_err(failed);
        // An entry from after the reader's timestamp is valid only if nothing was committed in between. This view cannot
        // tell, because the entry can be more recent.
        if entry.at > *read_ts && (last_commit_in(&*self.reader.replica.kv.latest())? > *read_ts || !guard.is_intact())
        {
            return Ok(None);
        }
        let last_commit = last_commit_in(&*self.snapshot)?;
        let changed = guard.commits().between(&*self.snapshot, last_commit, self.reader.place(), (entry.at, *read_ts));
        let changed = changed.map_err(failed)?;
        if last_commit > entry.at && changed.as_ref().is_some_and(BTreeSet::is_empty) {
            // The commits were to other containers, and later readers need not look through them again.
            self.reader.store(cache, key, entry.value.clone());
        }
        Ok(changed)
    }

    /// The documents that have changed after the reader's timestamp, up to a later one. `None` if they are unknown.
    pub(crate) fn changes_until(&self, until: Timestamp) -> Result<Option<BTreeSet<DocumentName>>> {
        let ReadyReplica { read_ts, guard, .. } = &self.reader.replica;
        if until <= *read_ts {
            return Ok(Some(BTreeSet::new()));
        }
        let last_commit =
            meta::timestamp(&*self.snapshot, self.reader.replica.shard, MetaTag::LastCommit).map_err(failed)?;
        guard.commits().between(&*self.snapshot, last_commit, self.reader.place(), (*read_ts, until)).map_err(failed)
    }

    /// Whether [`Self::changes_until`] can do without a scan of all keys.
    pub(crate) fn has_recent_changes(&self) -> Result<bool> {
        let ReadyReplica { shard, read_ts, guard, .. } = &self.reader.replica;
        let last_commit = meta::timestamp(&*self.snapshot, *shard, MetaTag::LastCommit).map_err(failed)?;
        Ok(guard.commits().listed(last_commit, self.reader.place(), (*read_ts, *read_ts)).map_err(failed)?.is_some())
    }

    pub(crate) fn count(&self) -> Result<DocumentsAndBytes> {
        self.count_without(self.hidden())
    }

    fn count_without<'n>(&self, left_out: impl Iterator<Item = &'n DocumentName>) -> Result<DocumentsAndBytes> {
        let mut tally = self.tally()?;
        for name in left_out {
            let info =
                read::masked_info(&*self.snapshot, self.reader.place(), name, self.reader.replica.read_ts, self.mask);
            tally.replace(info.map_err(failed)?.as_ref(), None);
        }
        Ok(tally.parsed)
    }

    /// Whether the reader may lack the label of a document. Labels can appear during a read of the newest versions.
    pub(crate) fn is_masked(&self) -> bool {
        let may_gain_labels = self.reader.replica.read_ts == Timestamp::MAX && *self.mask.labels() != Labels::All;
        self.mask.hidden().is_some() || self.mask.checks_current() || may_gain_labels
    }

    /// The answer to a listing of [`Departed::Only`], if the recent commits have it. Every page of a listing asks for it.
    fn recently_departed(&self, after: Option<&str>) -> Result<Option<Vec<(DocumentName, VersionInfo)>>> {
        let ShardReader { replica, visible, folder, .. } = self.reader;
        if visible.departed != Departed::Only {
            return Ok(None);
        }
        let (snapshot, place) = (&*self.snapshot, self.reader.place());
        let last_commit = phoenixmldb_shard::meta::timestamp(snapshot, place.0, MetaTag::LastCommit).map_err(failed)?;
        let changed =
            replica.guard.commits().listed(last_commit, place, (replica.read_ts, Timestamp::MAX)).map_err(failed)?;
        let Some(changed) = changed else { return Ok(None) };
        let mut departed = Vec::new();
        for name in
            changed.into_iter().filter(|name| name.as_str().starts_with(&**folder) && after < Some(name.as_str()))
        {
            let info = read::masked_info(snapshot, place, &name, replica.read_ts, self.mask).map_err(failed)?;
            departed.extend(info.map(|info| (name, info)));
        }
        Ok(Some(departed))
    }

    fn tally(&self) -> Result<Tally> {
        let ShardReader { replica, container, folder, caches, .. } = self.reader;
        let (snapshot, place) = (&*self.snapshot, self.reader.place());
        let tally = match (self.is_masked(), self.reader.has_folder()) {
            (true, _) => counts::masked(snapshot, &replica.guard, place, folder, replica.read_ts, self.mask),
            (false, true) => mvcc::tally_with_prefix(snapshot, replica.shard, *container, folder, replica.read_ts),
            (false, false) => caches.counts.tally(snapshot, &replica.guard, place, replica.read_ts),
        };
        tally.map_err(failed)
    }

    /// The names in the reader's folder that it does not see.
    pub(crate) fn hidden(&self) -> impl Iterator<Item = &'a DocumentName> + use<'a> {
        let reader = self.reader;
        reader.hidden.iter().filter(move |name| reader.is_in_folder(name))
    }

    pub(crate) fn with_cursor<T>(
        &self,
        cf: Cf,
        read: impl FnOnce(&mut dyn Cursor) -> std::result::Result<T, KvError>,
    ) -> Option<T> {
        self.reader.snapshot.with_cursor(&self.snapshot, cf, read)
    }

    /// The version that the reader sees; `None` if the document does not exist.
    pub(crate) fn version(&self, name: &DocumentName) -> Result<Option<DocumentVersion>> {
        if !self.reader.sees(name) {
            return Ok(None);
        }
        let (shard, container) = self.reader.place();
        let at = self.reader.replica.read_ts;
        let document = keyspace::document(shard, container, name);
        let sought = self.with_cursor(Cf::Write, |cursor| seek_version(cursor, &document, at));
        let info =
            sought.map_or_else(|| read::info(&*self.snapshot, shard, container, name, at), Ok).map_err(failed)?;
        let info = info.filter(|info| info.media_type.is_none());
        let info = self.mask.filter(&*self.snapshot, &document, info).map_err(failed)?;
        Ok(info.map(|info| DocumentVersion { name: name.clone(), info }))
    }

    /// Takes at most `documents_max` of the remaining documents, and visits those that the reader sees until `visit` returns
    /// false.
    fn each_version(
        &self,
        remaining: &mut Remaining<'_>,
        documents_max: usize,
        caching: Caching,
        mut visit: impl FnMut(DocumentVersion) -> Result<bool>,
    ) -> Result<bool> {
        if let Some(names) = &mut remaining.names
            && names.len() <= SOUGHT_DOCUMENTS_MAX.min(documents_max)
            && self.reader.snapshot.shares_cursors()
        {
            while let Some(name) = names.split_off_first() {
                if self.version(name)?.map(&mut visit).transpose()? == Some(false) {
                    return Ok(false);
                }
            }
            return Ok(true);
        }
        let (shard, container) = self.reader.place();
        let after = remaining.after.as_ref().map(DocumentName::as_str);
        let range = keyspace::name_range(shard, container, &self.reader.folder, after);
        let mut dead = remaining.names.is_none().then(|| self.reader.dead_keys(self, KeySpace::Versions));
        let mut versions =
            VisibleVersions::new(&*self.snapshot, range, self.reader.replica.read_ts, caching).masked(self.mask);
        if let Some(dead) = &mut dead {
            versions = versions.skipping(dead.ranges.get_mut());
        }
        for taken in 1..=documents_max {
            let found = match &mut remaining.names {
                Some(names) => {
                    let Some(name) = names.split_off_first() else { break };
                    if !self.reader.sees(name) {
                        continue;
                    }
                    let info = versions.find(&keyspace::document(shard, container, name)).map_err(failed)?;
                    info.map(|info| (name.clone(), info))
                }
                None => {
                    let Some((name, info)) = versions.next_document().map_err(failed)? else {
                        remaining.names = Some(&[]);
                        break;
                    };
                    if taken == documents_max {
                        remaining.after = Some(name.clone());
                    }
                    self.reader.sees(&name).then_some((name, info))
                }
            };
            if let Some((name, info)) = found.filter(|(_, info)| info.media_type.is_none())
                && !visit(DocumentVersion { name, info })?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// A document that has been counted before.
    pub(crate) fn revisited(&'a self, version: &'a DocumentVersion) -> Document<'a> {
        Document { is_examined: Cell::new(true), is_read: Cell::new(true), ..self.document(version) }
    }

    pub(crate) fn document(&'a self, version: &'a DocumentVersion) -> Document<'a> {
        Document {
            reader: self.reader,
            source: &*self.snapshot,
            name: &version.name,
            info: &version.info,
            is_examined: Cell::new(false),
            is_read: Cell::new(false),
        }
    }
}

impl Document<'_> {
    pub(crate) fn stored(&self) -> Stored {
        stored(self.name.clone(), self.info)
    }

    /// Reads blocks, and has damaged ones repaired. `read` gets a view and the prefix of the document's keys.
    fn read<T>(&self, read: impl Fn(&dyn Snapshot, &[u8]) -> std::result::Result<T, DamagedBlock>) -> Result<T> {
        let ShardReader { replica, container, caches, .. } = self.reader;
        let document = keyspace::document(replica.shard, *container, self.name);
        read(self.source, &document).or_else(|damaged| {
            let version = StoredVersion {
                kv: &*replica.kv,
                guard: &replica.guard,
                counters: &caches.counters,
                coordinator: replica.coordinator.as_deref(),
                shard: replica.shard,
                container: *container,
                name: self.name,
                info: self.info,
            };
            // This thread belongs to the runtime, whose workers carry out the calls.
            phoenixmldb_runtime::threads::block_on(version.repair_and_read(damaged, |view| read(view, &document)))
        })
    }

    pub(crate) fn version(&self) -> DocumentVersion {
        DocumentVersion { name: self.name.clone(), info: self.info.clone() }
    }

    fn count_read(&self) {
        inline::expect_bytes(self.info.text_bytes);
        if !self.is_read.replace(true) {
            increment(&self.reader.caches.counters.fragment_documents);
        }
    }

    /// Reads the encoded content. Beyond `bytes_max` it only refers to most of its blocks.
    pub(crate) fn encoded(&self, bytes_max: usize) -> Result<EncodedDocument> {
        self.count_read();
        self.read(|view, document| content::load(view, document, self.info, bytes_max))
    }

    /// Sends the events of the document, with one block in memory at a time and without a tree.
    pub(crate) fn send(&self, sink: &mut dyn EventSink) -> Result<()> {
        self.each_block(None, |block| decode_block(block, sink).map_err(failed))
    }

    /// Visits the blocks with the content. A large one that is known to have none of the `wanted` names is replaced by its
    /// stand-in.
    pub(crate) fn each_block(
        &self,
        wanted: Option<&WantedByFormat>,
        mut visit: impl FnMut(&[u8]) -> Result<()>,
    ) -> Result<()> {
        self.count_read();
        let caches = &self.reader.caches;
        let blocks = self.info.content_blocks();
        let by_format = wanted.filter(|_| blocks >= scaled(OUTLINED_BLOCKS_MIN));
        let mut wanted = by_format.map(|by_format| (by_format, by_format.json.clone()));
        (0..blocks).try_for_each(|place| {
            let Some((by_format, wanted)) = &mut wanted else {
                return visit(&self.read(|view, document| content::block(view, document, self.info, place))?);
            };
            let found = self.read(|view, document| {
                caches.outlines.block(view, (document, self.info, place), wanted, &caches.counters)
            })?;
            if place == 0 {
                wanted.clone_from(by_format.of(&found.outline));
            }
            wanted.pass(&found.outline);
            visit(&found.block)
        })
    }

    /// Announces the memory for a large document or its parts. Error: the request or the node does not have that much left.
    pub(crate) fn reserve_memory(&self) -> Result<()> {
        if self.info.text_bytes <= DOCUMENT_BYTES_MAX as u64 {
            return Ok(());
        }
        let bytes = self.info.text_bytes * ANNOUNCED_PER_TEXT_BYTES;
        phoenixmldb_memory::expect(bytes)?;
        self.reader.announced_bytes.fetch_max(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn cache_key(&self) -> DocumentRef<'_> {
        let (shard, container) = self.reader.place();
        DocumentRef { shard, container, name: self.name }
    }

    /// The cached tree of the document, or else its blocks.
    pub(crate) fn open(&self) -> Result<Content> {
        let ShardReader { replica, caches, .. } = self.reader;
        if let Some(cached) = caches.documents.get(self.cache_key())
            && (cached.state, cached.commit_ts) == (replica.guard.state(self.reader.container), self.info.commit_ts)
        {
            increment(&caches.counters.decoded_hits);
            self.count_read();
            return Ok(Content::Tree(cached.tree));
        }
        self.reserve_memory()?;
        phoenixmldb_memory::expect(self.info.text_bytes * TREE_PER_TEXT_BYTES)?;
        self.encoded(usize::MAX).map(Content::Blocks)
    }

    /// The tree of what [`Self::open`] has returned. It is cached for later queries.
    pub(crate) fn tree(&self, container_name: &str, content: Content) -> Result<Arc<Tree>> {
        if let Content::Tree(tree) = &content
            && trees::is_of_container(tree, container_name)
        {
            return Ok(tree.clone());
        }
        let mut tree = self.uncached_tree(container_name, content)?;
        let ShardReader { replica, caches, .. } = self.reader;
        let has_own_names = !caches.names.share(&mut tree);
        let cached =
            CachedDocument::new(replica.guard.state(self.reader.container), self.info.commit_ts, tree.clone(), None);
        caches.documents.put(self.cache_key(), cached, has_own_names);
        Ok(tree)
    }

    /// As [`Self::tree`], without adding it to the cache.
    pub(crate) fn uncached_tree(&self, container_name: &str, content: Content) -> Result<Arc<Tree>> {
        let blocks = match content {
            Content::Tree(tree) if trees::is_of_container(&tree, container_name) => return Ok(tree),
            Content::Tree(_) => self.reserve_memory().and_then(|()| self.encoded(usize::MAX))?,
            Content::Blocks(blocks) => blocks,
        };
        increment(&self.reader.caches.counters.decoded_misses);
        trees::tree(container_name, &self.stored(), &blocks).map_err(failed)
    }
}
