//! What clients ask of a query, and what they get.

use crate::explain::spread_read::SpreadRead;
use crate::hints::finding::Hint;
use crate::results::batch::ItemBatch;
use phoenixmldb_access::EndpointCall;
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::transport::{FragmentSummary, ReadConsistency, Served};
use phoenixmldb_types::{ShardId, Violation};
use phoenixmldb_xdm::atomic::Atomic;
use phoenixmldb_xdm::{QName, Sequence};
use phoenixmldb_xquery::web::Invocation;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct QueryRequest {
    pub text: String,
    /// Values of the query's external variables.
    pub variables: Vec<(QName, Vec<Atomic>)>,
    /// The external variables that contain nodes, maps or arrays, or are null. They take precedence, and are not sent to shards.
    pub structured_variables: Vec<(QName, Sequence)>,
    /// The size of all variables as the client has sent them.
    pub variable_bytes: usize,
    /// The container that `collection()` stands for; empty for none.
    pub default_container: String,
    /// Longest result, in items; 0 for the default.
    pub max_results: u64,
    /// Cut a longer result off, instead of failing.
    pub truncate: bool,
    /// Read at this timestamp, instead of now.
    pub at: Option<u64>,
    pub consistency: ReadConsistency,
    /// Ask only the shard of this shard key. In a container without a shard key path: only the shard of a document with
    /// this name.
    pub shard_key: Option<String>,
    /// Leave out shards that are out of reach, and name them in the summary.
    pub allow_partial: bool,
    /// The URI of the default collation, unless it is the standard one.
    pub collation: Option<String>,
    /// Evaluate the query as it is written, on this node.
    pub skips_optimizer: bool,
    pub style: Style,
    /// Describe the operators and what they have done in the summary.
    pub profile: bool,
    /// Reject an updating query even in a transaction.
    pub is_read_only: bool,
    /// Add hints to the summary, and advice to an error.
    pub hints: bool,
    /// Wall clock, in milliseconds since 1970.
    pub now_ms: u64,
    /// Address from which the query came, for operators; empty if it is not known.
    pub peer_address: String,
    /// Set if the query runs as an HTTP endpoint.
    pub invocation: Option<Arc<Invocation>>,
    /// The HTTP endpoint under which statistics count the query.
    pub endpoint: Option<Arc<EndpointCall>>,
}

/// How a query would run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Explanation {
    pub plan: String,
    pub is_updating: bool,
}

/// How a query ran.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Summary {
    /// Items of the result.
    pub items: u64,
    /// Number of shards that took part.
    pub shards_queried: u32,
    /// Number of shards in the cluster.
    pub shards_total: u32,
    /// Why not all shards took part: `shard_key`, `global_index`, or `document` if the query names its documents; otherwise empty.
    pub restricted_by: &'static str,
    /// The first read that nothing has restricted.
    pub spread_read: Option<Arc<SpreadRead>>,
    /// Shards that are missing in the result.
    pub missing: Vec<ShardId>,
    /// Where the query ran: `document` (on the shards, document by document), `aggregate` (on the shards, results
    /// combined here) or `here` (on this node, over fetched documents).
    pub kind: &'static str,
    pub served: Served,
    /// Number of documents changed. The changes are visible after the commit of the transaction.
    pub documents_changed: u64,
    /// The hash of the query's [home](phoenixmldb_coordinator::Home), if it has one.
    pub home: Option<u64>,
    /// The first schema warnings about them.
    pub warnings: Vec<Violation>,
    pub hints: Vec<Hint>,
    /// The result was cut off.
    pub truncated: bool,
    pub elapsed_us: u64,
    pub shards: Vec<(ShardId, FragmentSummary)>,
    /// The caller lacks a label of a container that was read.
    pub is_restricted: bool,
    /// The operator tree with actual rows and times, if the request asks for it.
    pub plan: String,
}

/// A piece of a result.
#[derive(Clone, PartialEq, Debug)]
pub enum ResultPart {
    /// Items, in result order.
    Items(ItemBatch),
    /// The last piece. Without it the result is not complete.
    Summary(Summary),
}

impl Summary {
    /// Leaves out what depends on hidden documents: which shards an index has named, and how they have found theirs.
    #[must_use]
    pub fn for_caller(self) -> Self {
        if !self.is_restricted {
            return self;
        }
        Self { shards_queried: self.shards_total, restricted_by: "", spread_read: None, shards: Vec::new(), ..self }
    }
}
