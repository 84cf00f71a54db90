//! How a coordinator reaches replicas and other nodes. The data node implements it.

use crate::calls::{Call, Request, Response};
use crate::transport::{
    DocumentStream, FragmentRequest, FragmentStart, FragmentStream, LostContact, PageRequest, Proposed, Read,
    ReadRequest, RefreshRequest, Served, ShardPage, Stored, TransportError, Validation,
};
use async_trait::async_trait;
use phoenixmldb_shard::txn::ReadSet;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerId, DocumentName, MapNode, NodeName, ShardId, Timestamp, Visibility};
use phoenixmldb_xdm::Tree;
use std::sync::Arc;
use std::time::Duration;

/// What a waiting request can find out about other nodes. Probes do not share a connection with documents.
#[async_trait]
pub trait Prober: Sync {
    /// Local evidence that this node may be partitioned from a shard. Sends nothing.
    fn lost_contact(&self, shard: ShardId) -> Option<LostContact>;

    /// Whether the heartbeats of another node arrive here, for any group. Sends nothing.
    fn hears(&self, node: &NodeName) -> bool;

    /// Whether another node has answered one of the last probes of its link. Sends nothing.
    fn is_alive(&self, node: &NodeName) -> bool;

    /// Whether another node responds within `limit`, however busy it is with requests.
    async fn ping(&self, node: &MapNode, limit: Duration) -> bool;

    /// Whether the node's replica confirms that it leads the shard.
    async fn leads(&self, node: &MapNode, shard: ShardId, limit: Duration) -> bool;
}

/// Reaches replicas in this process or on other nodes. Each call is one attempt; `retry.rs` repeats it.
#[async_trait]
pub trait ShardTransport: Prober + Send + 'static {
    /// Makes one of the calls that [`calls`](crate::calls) lists. Callers use `ask`, which knows the type of the response.
    async fn call(&self, node: &MapNode, request: Request, limit: Duration) -> Result<Response, TransportError>;

    /// Replicates a write. The leader fills in the commit timestamp. Dropping the future does not cancel the write.
    async fn write(
        &self,
        node: &MapNode,
        shard: ShardId,
        command: &ShardCommand,
        limit: Duration,
    ) -> Result<Outcome, TransportError>;

    async fn get(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: ReadRequest<'_>,
        limit: Duration,
    ) -> Result<(Option<(Stored, Option<EncodedDocument>)>, Served), TransportError>;

    /// Reads one page of documents, without their content.
    async fn list(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: PageRequest<'_>,
        limit: Duration,
    ) -> Result<ShardPage, TransportError>;

    /// Starts a fragment on several shards of one node. Returns one future for each shard.
    /// The shards are independent: none waits for another to start, or for its reader.
    fn fragments(
        self: Arc<Self>,
        node: &MapNode,
        shards: &[ShardId],
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> Vec<FragmentStart>;

    /// Runs a fragment on this node, over documents that are sorted by name.
    fn fragment_over(
        &self,
        trees: Vec<(DocumentName, Arc<Tree>)>,
        request: &Arc<FragmentRequest>,
        limit: Duration,
    ) -> FragmentStream;

    /// Reads all documents of a container, or those with these `names`, which are in their order.
    async fn scan(
        &self,
        node: &MapNode,
        shard: ShardId,
        container: (ContainerId, &Visibility),
        names: Option<&[DocumentName]>,
        read: Read,
        limit: Duration,
    ) -> Result<DocumentStream, TransportError>;

    /// Asks the leader of some shards what the followers on this node need for a snapshot, and waits briefly until they have it.
    async fn prepare_local_reads(
        &self,
        _node: &MapNode,
        _shards: &[ShardId],
        _at: Timestamp,
        _limit: Duration,
    ) -> Result<(), TransportError> {
        Ok(())
    }

    /// Whether the follower on this node is prepared to serve [`Read::StaleAt`] this timestamp. It still declines locked documents.
    fn may_read_locally(&self, _shard: ShardId, _at: Timestamp) -> bool {
        false
    }

    /// The round trip to the farthest node, without the delays that load causes.
    fn distance(&self) -> Duration {
        Duration::ZERO
    }

    /// The size of a container's documents in this node's replica of a shard, if that is known without a scan.
    fn local_bytes(&self, _shard: ShardId, _container: ContainerId) -> Option<u64> {
        None
    }

    /// Checks that a transaction would read the same on a shard at `commit_ts` as it has read. Answered by the
    /// leader, which also checks as many of the `others` as it can.
    async fn refresh(
        &self,
        node: &MapNode,
        shard: ShardId,
        request: RefreshRequest<'_>,
        others: &[(ShardId, &ReadSet)],
        limit: Duration,
    ) -> Result<Validation, TransportError>;

    /// Smaller timestamps may not match the time of day at which they were issued, because a clock was wrong.
    async fn distorted_below(&self) -> Timestamp;

    /// A timestamp that is larger than every timestamp given out before the call.
    async fn timestamp(&self, limit: Duration) -> Result<Timestamp, String>;

    /// The newest undecided change of a document, if this node leads its shard and a transaction can build on that change.
    fn proposed(&self, _shard: ShardId, _container: ContainerId, _name: &DocumentName) -> Option<Proposed> {
        None
    }
}

impl dyn ShardTransport {
    pub async fn ask<C: Call>(&self, node: &MapNode, call: C, limit: Duration) -> Result<C::Response, TransportError> {
        let response = C::response(self.call(node, call.into(), limit).await?);
        response.ok_or_else(|| TransportError::Failed("the response belongs to another kind of request".to_owned()))
    }
}
