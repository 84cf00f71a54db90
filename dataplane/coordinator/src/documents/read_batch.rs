//! Reads many documents from one snapshot, with one request to each shard that has any of them.

use crate::coordinator::Coordinator;
use crate::documents::request::{DocumentInfo, DocumentRef};
use crate::limits::FAN_OUT_MAX;
use crate::shards::splits::follow_splits;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{BatchReadRequest, Read, ReadConsistency, Served, Stored};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::{BATCH_BYTES_MAX, BATCH_DOCUMENTS_MAX};
use phoenixmldb_types::{ContainerId, ContainerName, DocumentName, MapContainer, ShardId, Visibility, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
pub struct GetManyRequest<'a> {
    pub container: &'a str,
    pub names: &'a [String],
    pub consistency: ReadConsistency,
    /// Read the versions that are visible at this timestamp, instead of the newest.
    pub at: Option<u64>,
}

/// What a batch has found under one name.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "most names are found, and a box would cost each an allocation")]
pub enum BatchEntry {
    Found(DocumentInfo, EncodedDocument),
    /// The document has to be read on its own.
    Omitted,
    Missing,
}

/// What a shard stores under a name.
pub(crate) struct Located {
    pub(crate) shard: ShardId,
    pub(crate) stored: Stored,
    pub(crate) content: Option<EncodedDocument>,
}

fn parse_names(names: &[String]) -> Result<Vec<DocumentName>, CoordinatorError> {
    let refused = |rule: String| Err(CoordinatorError::Field { field: "names", rule });
    if names.len() > BATCH_DOCUMENTS_MAX {
        return refused(format!("{} names exceed the limit of {BATCH_DOCUMENTS_MAX}; send several calls", names.len()));
    }
    let mut seen = BTreeSet::new();
    if let Some(repeated) = names.iter().find(|name| !seen.insert(name.as_str())) {
        return refused(format!("{repeated:?} occurs more than once; send each name once"));
    }
    names.iter().map(|name| Ok(DocumentName::parse(name)?)).collect()
}

impl Coordinator {
    /// Returns an entry for each name, in their order.
    #[boxed]
    pub async fn get_documents<'a>(
        &'a self,
        request: GetManyRequest<'a>,
        limit: Duration,
    ) -> Result<(Vec<BatchEntry>, Served), CoordinatorError> {
        let GetManyRequest { consistency, at, .. } = request;
        let deadline = Instant::now() + limit;
        let this = &self.clone().with_given_timestamp(at);
        let container = &ContainerName::parse(request.container)?;
        let names = &parse_names(request.names)?;
        if let Some(at) = at {
            this.check_given_timestamp(at, consistency, limit).await?;
        }
        let read = |container: MapContainer| async move {
            let point = this.container_point(container.id, consistency, at, deadline).await?;
            this.check_snapshot(&container, point.read, None)?;
            let entries = follow_splits(|| this.read_entries(&container, names, point.read, deadline)).await?;
            Ok::<_, CoordinatorError>((entries, point.served))
        };
        match at {
            // A deleted container took its old versions with it, so another container of the same name is no substitute.
            Some(_) => read(self.find_container(container).await?).await,
            None => self.with_container(container, read).await,
        }
    }

    async fn read_entries(
        &self,
        container: &MapContainer,
        names: &[DocumentName],
        read: Read,
        deadline: Instant,
    ) -> Result<Vec<BatchEntry>, CoordinatorError> {
        let name_hash = |name: &DocumentName| (name.clone(), DocumentRef { container, name }.name_hash());
        let mut hashes: Vec<(DocumentName, u64)> = names.iter().map(name_hash).collect();
        let mut directory = BTreeMap::new();
        if container.is_keyed() {
            directory = self
                .read_by_hash((container.id.directory(), &Visibility::ALL), hashes, BATCH_BYTES_MAX, read, deadline)
                .await?;
            let key_hash = |entry: &Located| Some((entry.stored.name.clone(), entry.content.as_ref()?.placement?.hash));
            hashes = directory.values().filter_map(key_hash).collect();
        }
        let visible = &self.visibility(container);
        let mut unread =
            if super::departures::needs_clearing(container, visible) { hashes.clone() } else { Vec::new() };
        let mut found = self.read_by_hash((container.id, visible), hashes, BATCH_BYTES_MAX, read, deadline).await?;
        unread.retain(|(name, _)| !found.contains_key(name));
        if !unread.is_empty() {
            let names = unread.iter().map(|(name, _)| name.clone()).collect();
            let cleared = &self.clearing(container, visible, names, deadline).await?;
            // Without their content, which the caller then reads alone.
            found.append(&mut Box::pin(self.read_by_hash((container.id, cleared), unread, 0, read, deadline)).await?);
        }
        let entry = |name: &DocumentName| match found.remove(name) {
            Some(Located { shard, stored, content: Some(content) }) => {
                let info = DocumentInfo {
                    container: container.name.clone(),
                    container_id: container.id,
                    stored,
                    shard,
                    warnings: Vec::new(),
                };
                BatchEntry::Found(info, content)
            }
            Some(_) => BatchEntry::Omitted,
            // A single read explains an entry without a document, and also tries the composed form of a name.
            None if directory.contains_key(name) && !visible.is_restricted || name.in_normal_form().is_some() => {
                BatchEntry::Omitted
            }
            None => BatchEntry::Missing,
        };
        Ok(names.iter().map(entry).collect())
    }

    /// Reads each name on the shard of its hash. Contents beyond a share of `bytes_max` are omitted.
    pub(crate) async fn read_by_hash(
        &self,
        (container, visible): (ContainerId, &Visibility),
        hashes: Vec<(DocumentName, u64)>,
        bytes_max: usize,
        read: Read,
        deadline: Instant,
    ) -> Result<BTreeMap<DocumentName, Located>, CoordinatorError> {
        let bytes_per_name = (bytes_max / hashes.len().max(1)) as u64;
        let mut by_shard: BTreeMap<ShardId, Vec<DocumentName>> = BTreeMap::new();
        for (name, hash) in hashes {
            by_shard.entry(self.router().locate_hash(hash)?.id).or_default().push(name);
        }
        let transport = self.transport();
        let reads = futures::stream::iter(by_shard).map(|(shard, names)| async move {
            let bytes_max = bytes_per_name * names.len() as u64;
            let request = &BatchReadRequest { container, visible: visible.clone(), names, read, bytes_max };
            let documents = self.ask_reader(shard, deadline, read, |node, left| async move {
                transport.ask(&node, (shard, request.clone()), left).await
            });
            let located = |(stored, content): (Stored, _)| (stored.name.clone(), Located { shard, stored, content });
            Ok::<Vec<_>, CoordinatorError>(documents.await?.into_iter().map(located).collect())
        });
        let found: Vec<_> = reads.buffer_unordered(FAN_OUT_MAX).try_concat().await?;
        Ok(found.into_iter().collect())
    }
}
