//! Fetches the blocks that a document only refers to: those of a large one, and those that an update has left as they are.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentInfo;
use crate::limits::{BLOCKS_PER_REQUEST_MAX, BLOCKS_WAIT_MS_MAX};
use crate::shards::retry::ask_any;
use crate::shards::splits::follow_splits;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::values::{ValueCollector, unreadable};
use phoenixmldb_protocol::transport::{BlocksRequest, TransportError};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::posting::Postings;
use phoenixmldb_store::references::BlockSource;
use phoenixmldb_store::{EncodedDocument, content};
use phoenixmldb_types::{MapContainer, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

/// Whether a write of this document had better refer to the blocks that the shard has already.
pub fn may_refer_to_blocks(document: &EncodedDocument) -> bool {
    document.blocks.len() >= phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN
}

impl Coordinator {
    /// The next blocks of a document from the place `from` on, at least one: some megabytes at most, unless one is larger.
    #[boxed]
    pub async fn blocks_from(
        &self,
        info: &DocumentInfo,
        document: &EncodedDocument,
        from: usize,
        deadline: Instant,
    ) -> Result<Vec<Vec<u8>>, CoordinatorError> {
        let next = document.blocks.iter().zip(0..).skip(from).take(BLOCKS_PER_REQUEST_MAX);
        let places = next.clone().map_while(|(block, at)| document.referred_place(at).filter(|_| block.is_empty()));
        let places: Vec<u32> = places.collect();
        let source = document.references.as_ref().map(|references| references.source);
        let (Some(BlockSource::Version(version)), false) = (source, places.is_empty()) else {
            let here = next.take_while(|(block, at)| *at == from || !block.is_empty());
            return Ok(here.map(|(block, _)| block.clone()).collect());
        };
        let container = info.container_id;
        let name = info.stored.name.clone();
        let request = BlocksRequest { container, name, version, places, is_repair: false, wanted: None };
        self.ask_for_blocks(info, &request, deadline).await
    }

    /// The first ones of the blocks, and at least one.
    pub async fn ask_for_blocks(
        &self,
        info: &DocumentInfo,
        request: &BlocksRequest,
        deadline: Instant,
    ) -> Result<Vec<Vec<u8>>, CoordinatorError> {
        let router = self.router();
        follow_splits(|| async {
            let shard = match info.stored.placed_by {
                _ if !router.is_retired(info.shard) => info.shard,
                Some(hash) => router.locate_hash(hash)?.id,
                None => router.locate_by_id(info.container_id, &info.stored.name, &info.container)?.id,
            };
            ask_any(router, shard, deadline, |node, left| async move {
                let left = left.min(Duration::from_millis(BLOCKS_WAIT_MS_MAX));
                match self.transport().ask(&node, (shard, request.clone()), left).await? {
                    blocks if (1..=request.places.len()).contains(&blocks.len()) => Ok(blocks),
                    _ => Err(TransportError::Failed("a replica returned blocks other than those requested".to_owned())),
                }
            })
            .await
        })
        .await
    }

    /// The document with all of its blocks.
    pub async fn whole(
        &self,
        info: &DocumentInfo,
        mut document: EncodedDocument,
        deadline: Instant,
    ) -> Result<EncodedDocument, CoordinatorError> {
        let mut from = 0;
        while let Some(missing) = document.blocks[from..].iter().position(Vec::is_empty) {
            phoenixmldb_memory::check()?;
            from += missing;
            for block in self.blocks_from(info, &document, from, deadline).await? {
                document.blocks[from] = block;
                from += 1;
            }
        }
        Ok(document)
    }

    /// Adds the postings for the indexes of the container to unchanged content, which may lack blocks.
    pub async fn with_fetched_postings(
        &self,
        container: &MapContainer,
        info: &DocumentInfo,
        document: EncodedDocument,
        deadline: Instant,
    ) -> Result<EncodedDocument, CoordinatorError> {
        let document = document.with_label_from_metadata();
        let values = ValueCollector::new(container, document.metadata.as_ref());
        let postings = self.fetched_postings(values, info, &document, deadline).await?;
        // Stored content is not validated again. Uncommitted content keeps the revision that it was validated under.
        let is_stored = info.stored.version != Timestamp::ZERO;
        let schema_revision = if is_stored { container.rules.schema_revision } else { document.schema_revision };
        Ok(EncodedDocument { postings, schema_revision, ..document })
    }

    /// Passes a document through a collector, some blocks at a time.
    pub(crate) async fn fetched_postings(
        &self,
        mut values: ValueCollector,
        info: &DocumentInfo,
        document: &EncodedDocument,
        deadline: Instant,
    ) -> Result<Postings, CoordinatorError> {
        let mut from = 0;
        while values.has_indexes() && document.media_type.is_none() && from < document.blocks.len() {
            let blocks = self.blocks_from(info, document, from, deadline).await?;
            from += blocks.len();
            let bytes = blocks.iter().map(Vec::len).sum();
            run_blocking(bytes, || blocks.iter().try_for_each(|block| decode_block(block, &mut values)))
                .map_err(unreadable)?;
        }
        Ok(values.finish())
    }

    /// An intact block from a replica on another node. Error: what each of them has answered.
    pub async fn block_of_another_replica(&self, shard: ShardId, request: &BlocksRequest) -> Result<Vec<u8>, String> {
        let mut tried = Vec::new();
        for node in self.router().candidates(shard).into_iter().filter(|node| node.name != *self.router().own()) {
            let answer =
                self.transport().ask(&node, (shard, request.clone()), Duration::from_millis(BLOCKS_WAIT_MS_MAX)).await;
            match answer.map(|blocks| blocks.into_iter().next().filter(|block| content::check(block).is_ok())) {
                Ok(Some(block)) => return Ok(block),
                Ok(None) => tried.push(format!("{}: the returned data is corrupt", node.name)),
                Err(error) => tried.push(format!("{}: {error}", node.name)),
            }
        }
        Err(if tried.is_empty() { "the shard has no other replica".to_owned() } else { tried.join("; ") })
    }
}
