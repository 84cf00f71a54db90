//! Creates, changes, deletes and describes containers. The control plane keeps the list of containers; the shards have to be
//! told about deletions.

use crate::coordinator::Coordinator;
use crate::limits::{CONTAINERS_COUNTED_MAX, FAN_OUT_MAX, QUICK_FAN_OUT_MAX};
use crate::shards::retry::lost_quorum;
use crate::shards::splits::ask_successors;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::calls::{ComputeDigest, CountDocuments, CountUnindexed, GetRevision, MeasureContainer};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::containers::ContainerList;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_types::ValueDirectory;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, is_system_container};
use phoenixmldb_types::{
    CallId, ContainerChange, ContainerName, ContainerOptions, ContainerPlacement, ControlRequest, ControlResponse,
    Digest, Feature, IndexChange, IndexKey, IndexScope, MapContainer, ShardId, Timestamp, boxed,
};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;
use tokio::time::Instant;

/// Most shards that are scanned at once for statistics, in shards: each scan occupies a thread and reads from disk.
const STATISTICS_SCANS_MAX: usize = 4;

pub(super) fn check_renamable(field: &'static str, name: &ContainerName) -> Result<(), CoordinatorError> {
    if is_system_container(name.as_str()) {
        let rule = format!("{name} is a system container, whose name is fixed; copy the documents instead");
        return Err(CoordinatorError::Field { field, rule });
    }
    Ok(())
}

impl Coordinator {
    /// Creates a container. The second value is false if the container existed. When this returns, the map of this node
    /// lists the container, and no node confuses it with a deleted container of the same name. Attempts with the same
    /// `call_id` create one container and get the same answer.
    ///
    /// Errors: also if a shard could not be told that the earlier container of this name is deleted. The new container
    /// exists then, and another attempt tells the shard.
    #[boxed]
    pub async fn create_container(
        &self,
        name: &str,
        options: &ContainerOptions,
        if_not_exists: bool,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let (name, deadline) = (ContainerName::parse(name)?, Instant::now() + limit);
        self.call().note(name.as_str());
        self.call().caller.check_container_right(name.as_str(), self.call().needed)?;
        let create = async {
            self.check_majority_side().await?;
            let mut options = options.clone();
            if options.shard_key_path.as_ref().is_some_and(|path| path.has_wildcards()) {
                self.require(Feature::WildcardSteps)?;
            }
            if options.placement.is_default() && is_system_container(name.as_str()) {
                // Every node that serves endpoints lists both containers, and verifies the code of each call.
                options.placement =
                    ContainerPlacement { name: ContainerName::parse(MODULES_CONTAINER).ok(), is_compact: true };
            }
            let change = ContainerChange::Create { options, if_not_exists };
            let (container, created) = self.control().change_container(&name, change, call_id).await?;
            self.router().wait_for_container(container.id).await;
            self.tell_shards_which_containers_exist(deadline).await.map(|()| (container, created))
        };
        tokio::time::timeout(limit, create).await.map_err(|_| CoordinatorError::Deadline { limit })?
    }

    /// The placement for a container that is to be co-located with this one.
    #[boxed]
    pub async fn placement_beside(&self, other: &str) -> Result<ContainerPlacement, CoordinatorError> {
        let other = self.described_container(other).await?;
        Ok(ContainerPlacement { name: Some(other.placement_name().clone()), is_compact: other.placement.is_compact })
    }

    /// Deletes a container, which is retained for an undelete; false if there was none. When this returns, no shard serves the documents
    /// or accepts a write for them, even from a node that has not heard of the deletion. Attempts with the same
    /// `call_id` delete one container and get the same answer.
    ///
    /// Errors: also if a shard could not be told. Another attempt tells the shard.
    #[boxed]
    pub async fn delete_container(
        &self,
        name: &str,
        if_exists: bool,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<bool, CoordinatorError> {
        let (name, deadline) = (ContainerName::parse(name)?, Instant::now() + limit);
        match self.check_container(&name) {
            Err(CoordinatorError::ContainerNotFound { .. }) if if_exists => return Ok(false),
            checked => checked?,
        }
        let delete = async {
            self.check_majority_side().await?;
            let request = ControlRequest::container(&name, ContainerChange::Delete { if_exists }, call_id);
            let deleted = self.control().call(request).await;
            if let Ok(ControlResponse::Deleted(id)) = deleted {
                self.router().wait_for_deletion(id).await;
            }
            // Even if there was no container: an earlier attempt may have deleted it, and failed before all shards were
            // told.
            self.tell_shards_which_containers_exist(deadline).await?;
            deleted.map(|response| matches!(response, ControlResponse::Deleted(_)))
        };
        tokio::time::timeout(limit, delete).await.map_err(|_| CoordinatorError::Deadline { limit })?
    }

    /// Gives a container another name. No document moves. Attempts with the same `call_id` rename it once and get the
    /// same answer.
    #[boxed]
    pub async fn rename_container(
        &self,
        name: &str,
        new_name: &str,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<MapContainer, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let name = ContainerName::parse(name)?;
        let new_name = ContainerName::parse(new_name)?;
        self.check_container(&name)?;
        self.call().note(new_name.as_str());
        self.call().caller.check_container_right(new_name.as_str(), self.call().needed)?;
        check_renamable("name", &name)?;
        check_renamable("new_name", &new_name)?;
        let rename = async {
            self.check_majority_side().await?;
            let (container, _) =
                self.control().change_container(&name, ContainerChange::Rename(new_name), call_id).await?;
            // The new name may be that of a deleted container, which a node with an outdated map must not serve.
            self.tell_shards_which_containers_exist(deadline).await.map(|()| container)
        };
        tokio::time::timeout(limit, rename).await.map_err(|_| CoordinatorError::Deadline { limit })?
    }

    /// Changes the indexes of a container. The second value is false if nothing was left to change. Returns as soon as the
    /// cluster knows the change; the leaders of the shards build what is new. Attempts with the same `call_id` change it once.
    #[boxed]
    pub async fn change_indexes(
        &self,
        name: &str,
        change: &IndexChange,
        call_id: Option<CallId>,
        limit: Duration,
    ) -> Result<(MapContainer, bool), CoordinatorError> {
        let name = ContainerName::parse(name)?;
        self.check_container(&name)?;
        self.check_majority_side().await?;
        if matches!(change, IndexChange::Create { definition, .. } if definition.has_comparison_options()) {
            self.require(Feature::ExactConstraints)?;
        }
        if matches!(change, IndexChange::Create { definition, .. } if definition.has_wildcards()) {
            self.require(Feature::WildcardSteps)?;
        }
        let is_global =
            matches!(change, IndexChange::Create { definition, .. } if definition.scope() != IndexScope::Local);
        let change = async {
            let change = ContainerChange::Indexes(change.clone());
            let (container, is_changed) = self.control().change_container(&name, change, call_id).await?;
            // The background job would do this too, but the caller's next write must see the change on any node.
            let is_due = |known: &&ValueDirectory| known.is_pending() && (is_global || !known.is_listed());
            let due = Vec::from_iter(container.maintained_directories().filter(is_due));
            if is_global || !due.is_empty() {
                self.fence_shards(&container, limit).await?;
            }
            for directory in due {
                self.step_after_fence(&container, directory, limit).await?;
            }
            Ok((container, is_changed))
        };
        tokio::time::timeout(limit, change).await.map_err(|_| CoordinatorError::Deadline { limit })?
    }

    /// Has every shard discard the columns of a container, and build them again in the background.
    pub async fn rebuild_columns(&self, container: &str, limit: Duration) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let rebuild = |container: MapContainer| async move {
            let command = &ShardCommand::Columns(ColumnCommand::Build(container.id));
            self.ask_every_shard(FAN_OUT_MAX, |shard| self.send_idempotent(shard, command, deadline)).await.map(drop)
        };
        self.with_container(&ContainerName::parse(container)?, rebuild).await
    }

    /// The container as the map describes it.
    #[boxed]
    pub async fn described_container(&self, name: &str) -> Result<MapContainer, CoordinatorError> {
        self.seeing_restores().find_container(&ContainerName::parse(name)?).await
    }

    /// For each index of a container, in the order of [`MapContainer::all_indexes`]: how many documents have a value that is none of
    /// its type, and how many match every condition.
    #[boxed]
    pub async fn index_counts(
        &self,
        container: &MapContainer,
        limit: Duration,
    ) -> Result<Vec<(u64, u64)>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        self.check_all_labels(container)?;
        let id = container.id;
        let indexes: &Vec<IndexKey> = &container.all_indexes().iter().map(|index| index.key).collect();
        let request = &CountUnindexed { container: id, indexes: indexes.clone() };
        let count = |shard| self.call_leader(shard, request, deadline);
        let counts = self.ask_shards_of(id, QUICK_FAN_OUT_MAX, count).await?;
        let of_index = |at: usize| {
            let shards = counts.iter().filter_map(|(_, shard)| shard.get(at));
            shards.fold((0, 0), |(unfit, unspecific), (more, others)| (unfit + more, unspecific + others))
        };
        Ok((0..indexes.len()).map(of_index).collect())
    }

    /// The sizes of a container on each shard, in shard order.
    #[boxed]
    pub async fn statistics(
        &self,
        container: &MapContainer,
        limit: Duration,
    ) -> Result<Vec<(ShardId, ContainerStatistics)>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        self.check_all_labels(container)?;
        let request = &MeasureContainer(container.id);
        let scan = |shard| self.call_leader(shard, request, deadline);
        self.ask_every_shard(STATISTICS_SCANS_MAX, scan).await
    }

    /// The digest of a container's documents at a timestamp. The shard leaders read the record of every version for it.
    #[boxed]
    pub async fn digest(&self, name: &str, at: Timestamp, limit: Duration) -> Result<Digest, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = self.find_container(&ContainerName::parse(name)?).await?;
        self.check_all_labels(&container)?;
        self.check_given_timestamp(at.0, self.default_consistency(), limit).await?;
        self.clone().with_given_timestamp(Some(at.0)).check_snapshot(&container, Read::At(at), None)?;
        let id = container.id;
        let request = &ComputeDigest { container: id, at };
        let scan = |shard| self.call_leader(shard, request, deadline);
        let digests = self.ask_shards_of(id, STATISTICS_SCANS_MAX, scan).await?;
        Ok(digests.into_iter().fold(Digest::default(), |all, (_, one)| all.with(one)))
    }

    /// A number that stays the same only for as long as the documents of these containers do. It may also change without them.
    /// Containers that the map of this node lacks are left out.
    #[boxed]
    pub async fn revision(&self, names: &[&str], limit: Duration) -> Result<u64, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let map = self.router().map()?;
        let named = map.containers.iter().filter(|container| names.contains(&container.name.as_str()));
        let ids = &Vec::from_iter(named.map(|container| container.id));
        let mut shards = BTreeSet::new();
        for id in ids {
            shards.extend(self.router().shards_of(*id)?);
        }
        let request = &GetRevision(ids.clone());
        let ask = |shard| self.call_leader(shard, request, deadline);
        let revisions = self.ask_shards(Vec::from_iter(shards), QUICK_FAN_OUT_MAX, ask).await?;
        Ok(BuildHasherDefault::<DefaultHasher>::default().hash_one((ids, revisions)))
    }

    /// Error: this node is on the minority side of a partition. Clients would otherwise wait for a control leader until their
    /// deadline, as they do during an election.
    pub(super) async fn check_majority_side(&self) -> Result<(), CoordinatorError> {
        match lost_quorum(self.router(), &**self.transport()).await {
            Some(minority) if self.control().refresh().await.is_err() => Err(minority),
            Some(_) | None => Ok(()),
        }
    }

    /// Tells every shard which containers exist. The shards then drop the documents of all other containers.
    ///
    /// Error: [`CoordinatorError::ShardUnavailable`] for any failure, because the list of containers has changed all
    /// the same.
    pub(super) async fn tell_shards_which_containers_exist(&self, deadline: Instant) -> Result<(), CoordinatorError> {
        // No map yet: no shard is placed.
        let Ok(list) = self.router().map().map(|map| ContainerList::of(&map)) else { return Ok(()) };
        if list.revision == 0 && list.stored.len() as u64 + 1 == list.below.0 {
            // Containers are numbered from 1, so none was ever deleted.
            return Ok(());
        }
        let command = &ShardCommand::of_containers(list);
        let tell = &|shard| self.send_idempotent(shard, command, deadline);
        let told =
            futures::stream::iter(self.router().shards()?).map(|shard| ask_successors(self.router(), shard, tell));
        // Waits for all shards, even after one has failed.
        let told: Vec<(ShardId, Result<Outcome, _>)> = told.buffer_unordered(FAN_OUT_MAX).concat().await;
        told.into_iter().try_for_each(|(shard, told)| {
            told.map(drop).map_err(|error| {
                let tried = format!("{error}; the shard has not received the updated container list yet");
                CoordinatorError::ShardUnavailable { shard, tried }
            })
        })
    }

    /// A container, the number of its documents, and the bytes of their texts.
    #[boxed]
    pub async fn container(&self, name: &str, limit: Duration) -> Result<(MapContainer, (u64, u64)), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let count = |container: MapContainer| async move {
            let id = container.id;
            let request = &CountDocuments { container: id, visible: self.visibility(&container), is_deleted: false };
            let count = |shard| self.call_leader(shard, request, deadline);
            let counts = self.ask_shards_of(id, QUICK_FAN_OUT_MAX, count).await?;
            let total = counts.iter().fold((0, 0), |(documents, bytes), (_, (d, b))| (documents + d, bytes + b));
            Ok((container, total))
        };
        self.seeing_restores().with_container(&ContainerName::parse(name)?, count).await
    }

    /// All containers of this node's map, as [`Coordinator::container`]; `limit` is for all of them together. Leaves
    /// out a container that is deleted meanwhile.
    #[boxed]
    pub async fn containers(&self, limit: Duration) -> Result<Vec<(MapContainer, (u64, u64))>, CoordinatorError> {
        let counted = futures::stream::iter(self.router().map()?.containers.clone())
            .map(|container| async move {
                match self.container(container.name.as_str(), limit).await {
                    Err(CoordinatorError::ContainerNotFound { .. }) => Ok(None),
                    counted => counted.map(Some),
                }
            })
            .buffer_unordered(CONTAINERS_COUNTED_MAX)
            .try_filter_map(|counted| std::future::ready(Ok(counted)))
            .try_collect();
        tokio::time::timeout(limit, counted).await.map_err(|_| CoordinatorError::Deadline { limit })?
    }
}
