//! The calls that [`ShardTransport::call`](crate::shard_transport::ShardTransport::call) carries: one row for each, with its request
//! and its response. A request for a replica is paired with its shard.

use crate::query_info::QueryInfo;
use crate::query_totals::QueryTotals;
use crate::transport::{
    BatchRead, BatchReadRequest, BlocksRequest, OpenTransaction, Served, ShardChanges, ShardChangesRequest,
    ShardVersions, ShardVersionsRequest, Unfinished,
};
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_types::{ContainerId, Digest, IndexKey, ShardId, Timestamp, TxnId, Visibility};

/// A request that knows the type of its response.
pub trait Call: Into<Request> {
    type Response;

    /// `None`: the response belongs to another call.
    fn response(response: Response) -> Option<Self::Response>;
}

macro_rules! calls {
    ($($(#[$doc:meta])* $name:ident: $request:ty => $response:ty;)*) => {
        #[derive(Debug)]
        pub enum Request {
            $($(#[$doc])* $name($request),)*
        }

        #[derive(Debug)]
        pub enum Response {
            $($name($response),)*
        }

        $(impl From<$request> for Request {
            fn from(request: $request) -> Self {
                Self::$name(request)
            }
        }

        impl Call for $request {
            type Response = $response;

            fn response(response: Response) -> Option<$response> {
                if let Response::$name(response) = response { Some(response) } else { None }
            }
        })*
    };
}

calls! {
    GetMany: (ShardId, BatchReadRequest) => BatchRead;
    /// The first ones of the blocks, and at least one if any is asked for. A replica that lacks the version is `Unreachable`.
    Blocks: (ShardId, BlocksRequest) => Vec<Vec<u8>>;
    /// Answered by any replica.
    Changes: (ShardId, ShardChangesRequest) => ShardChanges;
    Versions: (ShardId, ShardVersionsRequest) => ShardVersions;
    /// The number of documents, and the bytes of their texts: the newest, counted by the leader.
    Count: (ShardId, CountDocuments) => (u64, u64);
    /// Answered by the leader.
    Digest: (ShardId, ComputeDigest) => Digest;
    /// Answered by the leader.
    Statistics: (ShardId, MeasureContainer) => ContainerStatistics;
    /// For each index, from the leader: how many documents have a value that is not of its type, and how many match every
    /// condition.
    IndexCounts: (ShardId, CountUnindexed) => Vec<(u64, u64)>;
    /// A number that changes with every write to the containers, from the leader.
    Revision: (ShardId, GetRevision) => u64;
    /// How the replica would serve a stale read now. `read_ts` is the timestamp that it has resolved.
    Resolved: (ShardId, GetResolved) => Served;
    /// The newest status of a transaction, and its participants where the shard knows them, from the leader.
    Transaction: (ShardId, TxnId) => (TxnStatus, Vec<ShardId>);
    /// The transactions that the node holds open, and the unfinished ones on the shards that it leads.
    Transactions: ListTransactions => (Vec<OpenTransaction>, Vec<Unfinished>);
    /// The running queries that the node coordinates.
    Queries: ListQueries => Vec<QueryInfo>;
    /// What the queries that the node has coordinated have cost.
    QueryTotals: SumQueries => QueryTotals;
    /// False: the node coordinates no such query.
    KillQuery: KillQuery => bool;
    /// Renews the pin of a snapshot on the node.
    Pin: PinSnapshot => ();
}

#[derive(Clone, Debug)]
pub struct CountDocuments {
    pub container: ContainerId,
    pub visible: Visibility,
    /// The container is deleted, and the shard retains it.
    pub is_deleted: bool,
}

#[derive(Clone, Debug)]
pub struct ComputeDigest {
    pub container: ContainerId,
    pub at: Timestamp,
}

#[derive(Clone, Debug)]
pub struct MeasureContainer(pub ContainerId);

#[derive(Clone, Debug)]
pub struct CountUnindexed {
    pub container: ContainerId,
    pub indexes: Vec<IndexKey>,
}

#[derive(Clone, Debug)]
pub struct GetRevision(pub Vec<ContainerId>);

#[derive(Clone, Debug)]
pub struct GetResolved;

#[derive(Clone, Debug)]
pub struct ListTransactions;

#[derive(Clone, Debug)]
pub struct ListQueries;

#[derive(Clone, Debug)]
pub struct SumQueries;

/// Holds the number of the query.
#[derive(Clone, Debug)]
pub struct KillQuery(pub u64);

#[derive(Clone, Debug)]
pub struct PinSnapshot(pub Timestamp);
