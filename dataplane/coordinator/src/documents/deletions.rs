//! Undoes deletions, or makes them final.

use super::containers::check_renamable;
use crate::coordinator::Coordinator;
use crate::limits::FAN_OUT_MAX;
use phoenixmldb_access::holders;
use phoenixmldb_protocol::calls::CountDocuments;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{PageRequest, Read};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::erasure::{DROPPED_CONTAINERS, ErasureCommand};
use phoenixmldb_shard::purge::Purge;
use phoenixmldb_types::Visibility;
use phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX;
use phoenixmldb_types::{
    Code, ContainerId, ContainerName, ControlRequest, DeletedContainer, DocumentName, MapContainer, boxed,
};
use std::time::Duration;
use tokio::time::Instant;

/// The documents whose history is erased.
#[derive(Clone, Copy, Debug)]
pub enum Purged<'a> {
    Name(&'a str),
    Prefix(&'a str),
}

fn not_retained(id: ContainerId) -> CoordinatorError {
    CoordinatorError::Control {
        code: Code::ContainerNotFound,
        message: format!("no deleted container with the ID {} is retained", id.0),
        help: "phoenixmldb-cluster container ls --deleted".to_owned(),
    }
}

impl Coordinator {
    /// The deleted containers that the caller can see, oldest deletion first.
    #[boxed]
    pub async fn deleted_containers(&self) -> Result<Vec<DeletedContainer>, CoordinatorError> {
        self.control().refresh().await?;
        let mut deleted = self.router().map()?.deleted.containers.clone();
        let call = self.call();
        deleted.retain(|one| matches!(call.caller.check_container(one.container.name.as_str(), call.needed), Ok(true)));
        Ok(deleted)
    }

    /// When this returns, every shard serves the container again.
    #[boxed]
    pub async fn undelete_container(
        &self,
        id: ContainerId,
        name: &str,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let name = ContainerName::parse(name)?;
        self.call().note(name.as_str());
        self.call().caller.check_container_right(name.as_str(), self.call().needed)?;
        self.check_majority_side().await?;
        self.control().refresh().await?;
        let map = self.router().map()?;
        let stored =
            map.stored_containers().find(|container| container.id == id).map(|container| container.name.clone());
        if !stored.as_ref().map_or(Ok(false), |stored| self.call().sees(stored.as_str()))? {
            return Err(not_retained(id));
        }
        let deleted = map.deleted.containers.iter().find(|deleted| deleted.container.id == id);
        if deleted.is_some_and(|deleted| !holders::may_undelete(&map.access, &self.call().caller, deleted)) {
            return Err(CoordinatorError::Control {
                code: Code::PermissionDenied,
                message: format!("{} did not hold the container when it was deleted", self.call().caller.shown()),
                help: "ask an administrator, or a user who held it then, to undelete it".to_owned(),
            });
        }
        if stored.is_some_and(|stored| stored != name) {
            check_renamable("name", &name)?;
        }
        self.control().call(ControlRequest::Undelete { container: id, name }).await?;
        self.tell_shards_which_containers_exist(deadline).await
    }

    /// Erases the deleted containers of a name, and returns their number.
    #[boxed]
    pub async fn purge_container(&self, name: &str, limit: Duration) -> Result<usize, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let name = ContainerName::parse(name)?;
        if !self.call().sees(name.as_str())? {
            return Ok(0);
        }
        let deleted = self.deleted_containers().await?;
        let named = deleted.iter().filter(|one| one.container.name == name);
        let deletions: Vec<u64> = named
            .map(|one| self.check_all_labels(&one.container).map(|()| one.map_version))
            .collect::<Result<_, _>>()?;
        let purged = deletions.len();
        if purged > 0 {
            self.control().call(ControlRequest::Purge(deletions)).await?;
        }
        self.tell_shards_which_containers_exist(deadline).await?;
        // Also without a deletion, because an earlier attempt may have ended before this step.
        self.request_erasure(DROPPED_CONTAINERS, deadline).await.map(|()| purged)
    }

    /// Has all replicas remove what was purged from a container from their files, in the background.
    async fn request_erasure(&self, container: ContainerId, deadline: Instant) -> Result<(), CoordinatorError> {
        let at = self.now(deadline.saturating_duration_since(Instant::now())).await?;
        let command = &ShardCommand::Erasure(ErasureCommand::Request { container, at });
        self.ask_every_shard(FAN_OUT_MAX, |shard| self.send_idempotent(shard, command, deadline)).await.map(drop)
    }

    async fn deleted_container(&self, id: ContainerId) -> Result<Option<DeletedContainer>, CoordinatorError> {
        self.control().refresh().await?;
        let deleted = self.router().map()?.deleted.containers.iter().find(|one| one.container.id == id).cloned();
        let Some(deleted) = deleted else { return Ok(None) };
        if !self.call().sees(deleted.container.name.as_str())? {
            return Ok(None);
        }
        self.check_all_labels(&deleted.container).map(|()| Some(deleted))
    }

    /// The number of documents in a deleted container, and the bytes of their texts.
    #[boxed]
    pub async fn deleted_container_size(
        &self,
        id: ContainerId,
        limit: Duration,
    ) -> Result<(u64, u64), CoordinatorError> {
        let deadline = Instant::now() + limit;
        self.deleted_container(id).await?.ok_or_else(|| not_retained(id))?;
        let request = &CountDocuments { container: id, visible: Visibility::ALL, is_deleted: true };
        let count = |shard| self.call_leader(shard, request, deadline);
        let counts = self.ask_every_shard(FAN_OUT_MAX, count).await?;
        Ok(counts.iter().fold((0, 0), |total, (_, shard)| (total.0 + shard.0, total.1 + shard.1)))
    }

    /// Erases one deleted container. Returns whether it was still retained.
    #[boxed]
    pub async fn purge_deleted_container(&self, id: ContainerId, limit: Duration) -> Result<bool, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let deleted = self.deleted_container(id).await?;
        if let Some(deleted) = &deleted {
            self.control().call(ControlRequest::Purge(vec![deleted.map_version])).await?;
        }
        self.tell_shards_which_containers_exist(deadline).await?;
        self.request_erasure(DROPPED_CONTAINERS, deadline).await.map(|()| deleted.is_some())
    }

    /// Erases the earlier versions of deleted documents. A repeated call continues where the last one has stopped.
    #[boxed]
    pub async fn purge_history<'a>(
        &'a self,
        container: &'a str,
        documents: Purged<'a>,
        limit: Duration,
    ) -> Result<(), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let (names, prefix) = &match documents {
            Purged::Name(name) => {
                let name = DocumentName::parse(name)?;
                (name.in_normal_form().into_iter().chain([name]).collect(), None)
            }
            Purged::Prefix(prefix) if prefix.len() > DOCUMENT_NAME_BYTES_MAX => {
                let rule = format!("is longer than the {DOCUMENT_NAME_BYTES_MAX} bytes of the longest name");
                return Err(CoordinatorError::Field { field: "prefix", rule });
            }
            Purged::Prefix(prefix) => (Vec::new(), Some(prefix.to_owned())),
        };
        let purge = |container: MapContainer| async move {
            let until = self.now(limit).await?;
            // The directory comes first, so that no entry ever leads to a version that is gone.
            for id in container.is_keyed().then_some(container.id.directory()).into_iter().chain([container.id]) {
                let purge = Purge { container: id, until, names: names.clone(), prefix: prefix.clone() };
                self.check_deleted(&purge, deadline).await?;
                // Earlier shard keys may have placed a document anywhere.
                let command = &ShardCommand::Purge(purge);
                self.ask_every_shard(FAN_OUT_MAX, |shard| self.send_idempotent(shard, command, deadline)).await?;
            }
            self.request_erasure(container.id, deadline).await
        };
        self.with_container(&ContainerName::parse(container)?, purge).await
    }

    /// Reading also turns the locks of committed deletions into tombstones, which a purge needs.
    async fn check_deleted(&self, purge: &Purge, deadline: Instant) -> Result<(), CoordinatorError> {
        let prefixes: Vec<&str> = purge.names.iter().map(DocumentName::as_str).chain(purge.prefix.as_deref()).collect();
        for prefix in prefixes {
            let first = PageRequest {
                container: purge.container,
                visible: &Visibility::ALL,
                prefix,
                delimiter: "",
                after: None,
                count: 1,
                read: Read::At(purge.until),
                schema_revision: None,
            };
            let mut found = self.pages(first, deadline).await?.into_iter().flat_map(|(_, page)| page.documents);
            if found.any(|stored| purge.prefix.is_some() || stored.name.as_str() == prefix) {
                return Err(CoordinatorError::Control {
                    code: Code::Refused,
                    message: format!("a document exists at {prefix:?}, and only deleted ones can be purged"),
                    help: "delete and purge it: phoenixmldb-cluster rm --purge".to_owned(),
                });
            }
        }
        Ok(())
    }
}
