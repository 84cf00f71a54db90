//! Works out which shard changes and checks what in a commit. A commit that meets a split is planned again.

use crate::change::{DocumentKey, Home, ShardChange, Write, Writes, shard_changes};
use crate::coordinator::Coordinator;
use crate::transactions::active::ActiveTransaction;
use crate::transactions::attempt::{Mode, PlacedDocument};
use crate::transactions::buffer::Reads;
use crate::value_directories::entry::EntryChange;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::indexer::inherit_metadata;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest};
use phoenixmldb_shard::Change;
use phoenixmldb_shard::txn::reservation::whole_container;
use phoenixmldb_shard::txn::{Basis, ReadSet};
use phoenixmldb_store::Placement;
use phoenixmldb_types::{ContainerId, Feature, Label, Labels, MapContainer, ShardId, Timestamp, Visibility};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// What each shard changes.
pub(crate) type ChangesByShard = BTreeMap<ShardId, Vec<ShardChange>>;

/// What a commit touches, in terms that do not depend on the shard map.
pub(crate) struct Footprint {
    pub(crate) start_ts: Timestamp,
    pub(crate) writes: Arc<Writes>,
    /// Its changes come first on their shards, and the first of those is the anchor unless `anchor_hash` is set.
    pub(crate) first_written: Option<DocumentKey>,
    pub(crate) anchor_hash: Option<u64>,
    /// What the directories said at the start. Has no key for a document whose container has no directory.
    pub(crate) entries: BTreeMap<DocumentKey, Option<Placement>>,
    /// What must not have changed; empty unless the transaction is serializable.
    pub(crate) reads: Reads,
    pub(crate) value_entries: Vec<EntryChange>,
    /// The share of the node's memory that those entries take.
    pub(crate) admitted: parking_lot::Mutex<Option<tokio::sync::OwnedSemaphorePermit>>,
}

/// What makes a commit a chained one.
#[derive(Clone)]
pub(crate) struct Chain {
    pub(super) shard: ShardId,
    /// One of the hashes of that shard.
    pub(super) hash: u64,
    pub(super) bases: Vec<Basis>,
    pub(super) transaction: Arc<ActiveTransaction>,
}

/// A footprint on the shards of one map.
#[derive(Clone)]
pub(crate) struct ShardPlan {
    pub(crate) anchor: ShardId,
    pub(crate) writes: Arc<Writes>,
    /// What each shard changes of `writes`.
    pub(crate) changes: ChangesByShard,
    pub(crate) reads: BTreeMap<ShardId, ReadSet>,
}

impl ShardPlan {
    /// The documents and directory entries that the commit changes or checks by name, sorted. Whoever wins a unique value keeps it, so
    /// nobody queues for the entries of value directories.
    pub(crate) fn documents(&self) -> Vec<(PlacedDocument, Mode)> {
        let mut all = Vec::new();
        for (&shard, changes) in &self.changes {
            let keys = changes.iter().filter_map(ShardChange::key);
            all.extend(keys.map(|key| (PlacedDocument { shard, key }, Mode::Exclusive)));
        }
        for (&shard, reads) in &self.reads {
            let keys = reads.documents.iter().cloned().map(|(container, name)| DocumentKey { container, name });
            all.extend(keys.map(|key| (PlacedDocument { shard, key }, Mode::Shared)));
        }
        all.sort_unstable();
        all
    }

    /// The keys that reserve the containers which queries have read, on the shards that validate them.
    pub(crate) fn scanned_containers(&self, reads: &Reads) -> Vec<PlacedDocument> {
        let selected = reads.selections.iter().map(|selection| selection.container);
        let folders = reads.folders.iter().map(|folder| folder.container);
        let mut all = Vec::new();
        for scanned in BTreeSet::from_iter(selected.chain(folders).chain(reads.containers.iter().copied())) {
            let (container, name) = whole_container(scanned);
            let key = DocumentKey { container, name };
            all.extend(self.reads.keys().map(|&shard| PlacedDocument { shard, key: key.clone() }));
        }
        all
    }
}

impl Coordinator {
    pub(crate) async fn plan(&self, footprint: &Footprint, deadline: Instant) -> Result<ShardPlan, CoordinatorError> {
        // A plan with both a parent and its child would let the child prepare only a part of its documents.
        let mut plan = loop {
            let map = self.router().map()?;
            let plan = self.place(footprint)?;
            if Arc::ptr_eq(&map, &self.router().map()?) {
                break plan;
            }
        };
        let entry = |key: &DocumentKey| footprint.entries.get(key).copied().flatten();
        plan.writes = self.with_kept_metadata(&plan.writes, &plan.changes, entry, footprint.start_ts, deadline).await?;
        Ok(plan)
    }

    /// The home of the documents of a container, or of those whose shard key has the hash `key_hash`. `None` if they may be on
    /// several shards, or if clients have no use for it.
    #[must_use]
    pub fn home_in(&self, container: &MapContainer, key_hash: Option<u64>) -> Option<Home> {
        let map =
            self.router().map().ok().filter(|map| map.nodes.len() > 1 && map.supports(Feature::ChainedCommits))?;
        let range = container.partitioner().range();
        if map.shards.overlapping(range).nth(1).is_none() {
            return Some(Home { hash: range.first, is_by_key: false });
        }
        key_hash.map(|hash| Home { hash, is_by_key: true })
    }

    /// `None` unless both exist, and are on one shard.
    #[must_use]
    pub fn common_home(&self, one: Option<Home>, other: Option<Home>) -> Option<Home> {
        let (one, other) = one.zip(other)?;
        let shard = |home: Home| self.router().locate_hash(home.hash).ok().map(|shard| shard.id);
        (one.hash == other.hash || shard(one) == shard(other)).then_some(if other.is_by_key { other } else { one })
    }

    pub(super) fn home_of(&self, writes: &Writes) -> Option<Home> {
        let map = self.router().map().ok()?;
        let mut homes = writes.iter().map(|(key, write)| {
            let placement = if let Change::Put(content) = &write.change { content.placement } else { None };
            self.home_in(map.containers.iter().find(|known| known.id == key.container)?, placement.map(|it| it.hash))
        });
        let first = homes.next()??;
        homes.try_fold(first, |all, one| self.common_home(Some(all), one))
    }

    pub(super) fn place(&self, footprint: &Footprint) -> Result<ShardPlan, CoordinatorError> {
        let Footprint { writes, first_written, entries, .. } = footprint;
        let first = first_written.as_ref().and_then(|key| writes.get_key_value(key));
        let others = writes.iter().filter(|(key, _)| Some(*key) != first_written.as_ref());
        let mut changes = ChangesByShard::new();
        let mut anchor = footprint.anchor_hash.map(|hash| self.router().locate_hash(hash)).transpose()?.map(|it| it.id);
        for (key, write) in first.into_iter().chain(others) {
            let parts = match entries.get(key) {
                Some(entry) => shard_changes(self.router(), key, write, *entry)?,
                None => {
                    let shard = self.router().locate_by_id(key.container, &key.name, &write.container)?.id;
                    vec![(shard, ShardChange::Document(key.clone()))]
                }
            };
            for (shard, change) in parts {
                anchor.get_or_insert(shard);
                changes.entry(shard).or_default().push(change);
            }
        }
        for (position, entry) in footprint.value_entries.iter().enumerate() {
            let shard = self.router().locate_hash(entry.hash)?.id;
            anchor.get_or_insert(shard);
            changes.entry(shard).or_default().push(ShardChange::ValueEntry(position));
        }
        let anchor = anchor.expect("a commit has a write or a write id");
        let reads = self.reads_by_shard(&footprint.reads, writes, entries)?;
        Ok(ShardPlan { anchor, writes: writes.clone(), changes, reads })
    }

    /// What each shard has to check for a serializable transaction. `entries` has the directory entries of the
    /// documents read.
    fn reads_by_shard(
        &self,
        reads: &Reads,
        writes: &Writes,
        entries: &BTreeMap<DocumentKey, Option<Placement>>,
    ) -> Result<BTreeMap<ShardId, ReadSet>, CoordinatorError> {
        let mut by_shard: BTreeMap<ShardId, ReadSet> = BTreeMap::new();
        for (key, container_name) in &reads.documents {
            let name_shard = self.router().locate_by_id(key.container, &key.name, container_name)?.id;
            let mut add = |shard: ShardId, container: ContainerId| {
                by_shard.entry(shard).or_default().documents.push((container, key.name.clone()));
            };
            match entries.get(key) {
                // The check for write conflicts covers this read. Whoever moves a document also writes to its former shard,
                // and whoever creates one writes its directory entry.
                _ if writes.contains_key(key) => {}
                None => add(name_shard, key.container),
                Some(entry) => {
                    add(name_shard, key.container.directory());
                    if let Some(placement) = entry {
                        add(self.router().locate_hash(placement.hash)?.id, key.container);
                    }
                }
            }
        }
        if reads.has_collections() {
            let map = self.router().map()?;
            let shards = reads.ranges.iter().flat_map(|range| map.shards.overlapping(*range)).map(|shard| shard.id);
            for shard in BTreeSet::from_iter(shards) {
                let checked = by_shard.entry(shard).or_default();
                checked.containers.extend(&reads.containers);
                let folders = reads.folders.iter().filter(|folder| !reads.containers.contains(&folder.container));
                checked.folders.extend(folders.cloned());
            }
        }
        Ok(by_shard)
    }

    /// Adds the metadata and the labels of documents that move to another shard. A put without them keeps those of the document,
    /// but the new shard does not have them.
    async fn with_kept_metadata(
        &self,
        writes: &Arc<Writes>,
        changes: &ChangesByShard,
        entry: impl Fn(&DocumentKey) -> Option<Placement>,
        at: Timestamp,
        deadline: Instant,
    ) -> Result<Arc<Writes>, CoordinatorError> {
        let mut writes = writes.clone();
        for change in changes.values().flatten() {
            let ShardChange::MoveIn(key, _) = change else { continue };
            let Change::Put(written) = &writes[key].change else { continue };
            let Some(from) = entry(key).filter(|_| written.metadata.is_none() || written.label.is_none()) else {
                continue;
            };
            if written.metadata.is_some()
                && self.router().map()?.containers.iter().any(|it| it.id == key.container && it.labels.is_empty())
            {
                // If the map is out of date, the former shard refuses the move instead of losing a label.
                if let Some(write) =
                    Arc::make_mut(&mut writes).get_mut(key).filter(|it| it.actor.labels.covers(&Label::NONE))
                {
                    write.actor.labels = Labels::Unlabeled;
                }
                continue;
            }
            let (container, name, read) = (key.container, &key.name, Read::At(at));
            // The former shard refuses the commit if the writer lacks the label.
            let request =
                ReadRequest { container, visible: &Visibility::ALL, name, read, content: ContentWanted::Beginning };
            if let (Some((_, Some(stored))), ..) = self.read_stored(from.hash, request, deadline).await?
                && (stored.metadata.is_some() || stored.label.is_some())
                && let Some(Write { change: Change::Put(document), .. }) = Arc::make_mut(&mut writes).get_mut(key)
            {
                document.label = document.label.take().or(stored.label);
                if let Some(metadata) = stored.metadata.filter(|_| document.metadata.is_none()) {
                    let map = self.router().map()?;
                    inherit_metadata(map.containers.iter().find(|known| known.id == container), document, metadata);
                }
            }
        }
        Ok(writes)
    }
}
