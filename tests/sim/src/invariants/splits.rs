//! A split hands every document over exactly once.
//!
//! 1. At most one shard serves a hash: a sealed parent no longer changes, and a canceled one can no longer be sealed.
//! 2. At every readable timestamp, an open child has exactly its part of the sealed parent, also after garbage collection.
//!    Only a purge and the drop of a global index remove more.
//! 3. A child commits nothing at or below a timestamp that its parent has resolved, and resolves none before it is open.
//!
//! The final checks add that every split and every transaction ends.

use crate::clients::custodian::PURGED;
use crate::world::{Running, World};
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::{containers, meta, safe_point};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::mvcc::{self, Record, VersionInfo};
use phoenixmldb_store::{Cf, KvError, Snapshot, version_gc};
use phoenixmldb_types::value_directory::{entry_prefix, placing_part};
use phoenixmldb_types::{ClusterMap, ContainerId, DocumentName, Epoch, GroupId, Shard, ShardId, Split, Timestamp};
use std::collections::BTreeMap;

/// The versions of each document, by commit timestamp.
type Versions = BTreeMap<(ContainerId, DocumentName), BTreeMap<Timestamp, Record>>;

struct Watched {
    split: Split,
    /// The newest timestamp that a replica of the parent has resolved.
    resolved: Timestamp,
    /// The versions and the last commit of the sealed parent.
    sealed: Option<(Versions, Timestamp)>,
}

/// All splits so far, by the epoch in which they began.
#[derive(Default)]
pub struct Splits(BTreeMap<Epoch, Watched>);

fn versions(view: &dyn Snapshot, shard: ShardId) -> Result<Versions, KvError> {
    let mut all = Versions::new();
    for pair in view.scan(Cf::Write, keyspace::shard_range(shard)) {
        let (key, value) = pair?;
        let (container, name, commit_ts) = keyspace::parse_version(&key)?;
        all.entry((container, name)).or_default().insert(commit_ts, Record::decode(&value, commit_ts)?);
    }
    Ok(all)
}

fn visible(history: Option<&BTreeMap<Timestamp, Record>>, at: Timestamp) -> Option<VersionInfo> {
    history?.range(..=at).next_back()?.1.clone().into_put()
}

fn watermark(running: &Running, shard: ShardId) -> Timestamp {
    Timestamp(running.groups.get(GroupId::shard(shard)).map_or(0, |group| group.watermark()))
}

impl Splits {
    /// Looks at the parents and children on all nodes. Compares their contents only if `is_thorough`.
    pub fn check(&mut self, world: &World, is_thorough: bool) -> Result<(), String> {
        let map = world.map();
        for split in &map.shards.splits {
            let new = || Watched { split: split.clone(), resolved: Timestamp::ZERO, sealed: None };
            self.0.entry(split.epoch).or_insert_with(new);
        }
        let is_running = |epoch: Epoch| map.shards.splits.iter().any(|split| split.epoch == epoch);
        for watched in self.0.values_mut().filter(|watched| is_thorough || is_running(watched.split.epoch)) {
            for running in (0..world.nodes.len()).filter_map(|at| world.running(at)) {
                let broken = watched.broken_rule(&running, &map, is_thorough).map_err(|error| error.to_string());
                if let Some(how) = broken.unwrap_or_else(Some) {
                    return Err(format!("the split of shard {}: {how}", watched.split.parent));
                }
            }
        }
        Ok(())
    }
}

impl Watched {
    fn broken_rule(
        &mut self,
        running: &Running,
        map: &ClusterMap,
        is_thorough: bool,
    ) -> Result<Option<String>, KvError> {
        let view = &*running.replicas.kv().snapshot();
        let parent = self.split.parent;
        let configured = meta::configuration(view, parent)?.map_or(Epoch(0), |(epoch, _)| epoch);
        let state = SplitState::load(view, parent)?.filter(|state| state.progress_of(self.split.epoch).is_some());
        if state.is_some() && configured > self.split.epoch {
            return Ok(Some("it goes on although the parent has applied the epoch that cancels it".to_owned()));
        }
        self.resolved = self.resolved.max(watermark(running, parent));
        if matches!(state, Some(SplitState::Sealed { .. })) && (is_thorough || self.sealed.is_none()) {
            let now = (versions(view, parent)?, meta::timestamp(view, parent, MetaTag::LastCommit)?);
            if *self.sealed.get_or_insert_with(|| now.clone()) != now {
                return Ok(Some("the parent has changed after its seal".to_owned()));
            }
        }
        for child in &self.split.children {
            let is_open = meta::configuration(view, child.id)?.is_some();
            let is_planned = map.shards.splits.iter().any(|split| split.has_child(child.id));
            if is_planned && !is_open && watermark(running, child.id) > Timestamp::ZERO {
                return Ok(Some(format!("shard {} has resolved a timestamp before it is open", child.id)));
            }
            if is_open && map.shards.range_of(child.id).is_none() {
                return Ok(Some(format!("shard {} was opened, but the map has dropped it", child.id)));
            }
            if is_open
                && is_thorough
                && let Some(how) = self.difference(view, child, map)?
            {
                return Ok(Some(format!("shard {} {how}", child.id)));
            }
        }
        Ok(None)
    }

    fn difference(&self, view: &dyn Snapshot, child: &Shard, map: &ClusterMap) -> Result<Option<String>, KvError> {
        let Some((inherited, last_commit)) = &self.sealed else { return Ok(None) };
        let own = versions(view, child.id)?;
        let safe_point = safe_point::get(view, child.id)?;
        for key @ (container, name) in inherited.keys().chain(own.keys()) {
            let Some(known) = map.containers.iter().find(|known| known.id == container.base()) else { continue };
            if containers::is_dropped(view, child.id, *container)? {
                continue;
            }
            let mut listed = known.index_changes.directories.iter().filter(|directory| directory.is_listed());
            if container.holds_values()
                && !listed.any(|directory| name.as_str().starts_with(&entry_prefix(directory.number)))
            {
                continue;
            }
            let belongs_here = |info: &VersionInfo| {
                let placed_by = info.placed_by.filter(|_| !container.is_directory());
                let key = if container.holds_values() { placing_part(name.as_str()) } else { name.as_str() };
                child.range.contains(placed_by.unwrap_or_else(|| known.partitioner().hash(key)))
            };
            let commits = inherited.get(key).into_iter().chain(own.get(key)).flat_map(BTreeMap::keys).copied();
            for at in commits.chain([safe_point]).filter(|at| (safe_point..=*last_commit).contains(at)) {
                // An index build adds a block to a version.
                let identity = |info: VersionInfo| (info.commit_ts, info.created_ts, info.content_hash);
                let expected = visible(inherited.get(key), at).filter(belongs_here).map(identity);
                let found = visible(own.get(key), at).map(identity);
                let is_purged = known.name.as_str() == PURGED
                    && version_gc::is_erased(view, &keyspace::document(child.id, *container, name), at)?;
                if found != expected && !is_purged {
                    return Ok(Some(format!("has {found:?} of {name} at {at}, and its parent had {expected:?}")));
                }
            }
            for (commit_ts, record) in own.get(key).into_iter().flatten() {
                if commit_ts > last_commit && *commit_ts <= self.resolved {
                    return Ok(Some(format!("has committed {name} at {commit_ts}, which its parent has resolved")));
                }
                if let Record::Put(info) = record {
                    mvcc::load(view, &keyspace::document(child.id, *container, name), info)?;
                }
            }
        }
        Ok(None)
    }
}
