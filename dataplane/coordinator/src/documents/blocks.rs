//! Fetches the blocks that a document only refers to: those of a large one, and those that an update has left as they are. Also finds
//! out whether all nodes understand such documents, which those of older releases do not.

use crate::blocking::run_blocking;
use crate::coordinator::Coordinator;
use crate::documents::index_values::{ValueCollector, unreadable};
use crate::documents::request::DocumentInfo;
use crate::error::CoordinatorError;
use crate::limits::{BLOCKS_PER_REQUEST_MAX, BLOCKS_WAIT_MS_MAX, NAME_PROBE_MS_MAX};
use crate::shards::retry::ask_any;
use crate::shards::transport::{BlocksRequest, TransportError};
use futures::future::join_all;
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::references::BlockSource;
use phoenixmldb_store::{EncodedDocument, content};
use phoenixmldb_types::{ContainerId, DocumentName, MapContainer, MapNode, NodeName, ShardId, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

/// What the other data nodes have said when they were asked for blocks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum BlockSupport {
    All,
    /// Some have not answered. Such a node is either of this release, or down and about to be upgraded.
    AllThatAnswer,
    /// Its replicas would stop at an entry of the log with an upload or with references.
    Older(NodeName),
}

impl Coordinator {
    pub(crate) async fn block_support(&self, name: &DocumentName) -> Result<BlockSupport, CoordinatorError> {
        let (map, asked) = (self.router().map()?, self.nodes_asked_for_blocks());
        let others = || map.nodes.iter().filter(|node| node.data && node.name != *self.router().own());
        let open: Vec<&MapNode> = others().filter(|node| asked.is_open(node.raft_id)).collect();
        let (container, name, version) = (ContainerId(0), name.clone(), Timestamp::ZERO);
        let nothing = &BlocksRequest { container, name, version, places: Vec::new(), is_repair: false, wanted: None };
        let limit = Duration::from_millis(NAME_PROBE_MS_MAX);
        let answers = join_all(open.iter().map(|node| self.transport().blocks(node, ShardId(0), nothing, limit))).await;
        for (node, answer) in open.into_iter().zip(&answers) {
            if !asked.record(node.raft_id, answer) {
                return Ok(BlockSupport::Older(node.name.clone()));
            }
        }
        let have_answered = others().all(|node| asked.has_answered(node.raft_id));
        Ok(if have_answered { BlockSupport::All } else { BlockSupport::AllThatAnswer })
    }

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
        let (container, name) = (self.router().container(&info.container)?.id, info.stored.name.clone());
        let request = BlocksRequest { container, name, version, places, is_repair: false, wanted: None };
        self.ask_for_blocks(info.shard, &request, deadline).await
    }

    /// The first ones of the blocks, and at least one.
    pub(crate) async fn ask_for_blocks(
        &self,
        shard: ShardId,
        request: &BlocksRequest,
        deadline: Instant,
    ) -> Result<Vec<Vec<u8>>, CoordinatorError> {
        ask_any(self.router(), shard, deadline, |node, left| async move {
            let left = left.min(Duration::from_millis(BLOCKS_WAIT_MS_MAX));
            match self.transport().blocks(&node, shard, request, left).await? {
                blocks if (1..=request.places.len()).contains(&blocks.len()) => Ok(blocks),
                _ => Err(TransportError::Failed("a replica returned blocks other than those requested".to_owned())),
            }
        })
        .await
    }

    /// The document with all of its blocks.
    pub(crate) async fn whole(
        &self,
        info: &DocumentInfo,
        mut document: EncodedDocument,
        deadline: Instant,
    ) -> Result<EncodedDocument, CoordinatorError> {
        let mut from = 0;
        while let Some(missing) = document.blocks[from..].iter().position(Vec::is_empty) {
            from += missing;
            for block in self.blocks_from(info, &document, from, deadline).await? {
                document.blocks[from] = block;
                from += 1;
            }
        }
        Ok(document)
    }

    /// Adds the postings for the indexes of the container to a document that may lack blocks.
    pub(crate) async fn with_fetched_postings(
        &self,
        container: &MapContainer,
        info: &DocumentInfo,
        document: EncodedDocument,
        deadline: Instant,
    ) -> Result<EncodedDocument, CoordinatorError> {
        let (mut values, mut from) = (ValueCollector::new(container, document.metadata.as_ref()), 0);
        while values.has_indexes() && from < document.blocks.len() {
            let blocks = self.blocks_from(info, &document, from, deadline).await?;
            from += blocks.len();
            let bytes = blocks.iter().map(Vec::len).sum();
            run_blocking(bytes, || blocks.iter().try_for_each(|block| decode_block(block, &mut values)))
                .map_err(unreadable)?;
        }
        Ok(EncodedDocument { postings: values.finish(), ..document })
    }

    /// Whether a write of this document had better refer to the blocks that the shard has already.
    pub(crate) async fn may_refer_to_blocks(
        &self,
        name: &DocumentName,
        document: &EncodedDocument,
    ) -> Result<bool, CoordinatorError> {
        if document.blocks.len() < phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN {
            return Ok(false);
        }
        Ok(match self.block_support(name).await? {
            BlockSupport::All => true,
            // No risk is taken for what can be written as a whole.
            BlockSupport::AllThatAnswer => document.encoded_bytes() as u64 >= self.transaction_bytes_max(),
            BlockSupport::Older(_) => false,
        })
    }

    /// An intact block from a replica on another node. Error: what each of them has answered.
    #[boxed]
    pub async fn block_of_another_copy(&self, shard: ShardId, request: &BlocksRequest) -> Result<Vec<u8>, String> {
        let mut tried = Vec::new();
        for node in self.router().candidates(shard).into_iter().filter(|node| node.name != *self.router().own()) {
            let answer =
                self.transport().blocks(&node, shard, request, Duration::from_millis(BLOCKS_WAIT_MS_MAX)).await;
            match answer.map(|blocks| blocks.into_iter().next().filter(|block| content::check(block).is_ok())) {
                Ok(Some(block)) => return Ok(block),
                Ok(None) => tried.push(format!("{}: the returned data is corrupt", node.name)),
                Err(error) => tried.push(format!("{}: {error}", node.name)),
            }
        }
        Err(if tried.is_empty() { "the shard has no other replica".to_owned() } else { tried.join("; ") })
    }
}
