//! What the shards have done for a query, by operator.

use crate::explain::spread_read::SpreadRead;
use crate::request::Summary;
use phoenixmldb_protocol::transport::FragmentSummary;
use phoenixmldb_types::ShardId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Where most of the work of a query was done. Later variants take precedence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Work {
    PerDocument,
    Aggregate,
    QueryCoordinator,
}

#[derive(Clone, Default)]
pub(crate) struct OperatorStatistics {
    /// Each goes to all shards that the operator reads.
    pub(crate) requests: u64,
    /// Documents, tuples or items that the shards have returned.
    pub(crate) rows: u64,
    /// Documents of a page that were read after the shards had ranked them.
    pub(crate) fetched: u64,
    /// Time spent waiting for the shards.
    pub(crate) waited: Duration,
    pub(crate) shards: BTreeMap<ShardId, FragmentSummary>,
}

impl OperatorStatistics {
    pub(crate) fn add(&mut self, shard: ShardId, summary: FragmentSummary) {
        let before = self.shards.remove(&shard).unwrap_or_default();
        let expected_documents = summary.expected_documents.map(|more| more + before.expected_documents.unwrap_or(0));
        let total = FragmentSummary {
            documents: before.documents + summary.documents,
            items: before.items + summary.items,
            elapsed_us: before.elapsed_us + summary.elapsed_us,
            bytes: before.bytes + summary.bytes,
            expected_documents,
            ..summary
        };
        self.shards.insert(shard, total);
    }
}

#[derive(Clone, Default)]
pub(crate) struct QueryStatistics {
    pub(crate) operators: BTreeMap<usize, OperatorStatistics>,
    /// The shards that were asked for collections, and for single documents or entries of directories.
    pub(crate) collection_shards: BTreeSet<ShardId>,
    pub(crate) document_shards: BTreeSet<ShardId>,
    /// Shards that were out of reach.
    pub(crate) missing: BTreeSet<ShardId>,
    /// Whether a collection was read without a restriction to the shards of its keys.
    pub(crate) has_read_all_shards: bool,
    pub(crate) has_used_global_index: bool,
    pub(crate) spread_read: Option<Arc<SpreadRead>>,
    pub(crate) work: Option<Work>,
    /// The caller lacks a label of a container that was read.
    pub(crate) is_restricted: bool,
}

impl QueryStatistics {
    pub(crate) fn operator(&mut self, operator: usize) -> &mut OperatorStatistics {
        self.operators.entry(operator).or_default()
    }

    pub(crate) fn report(&self, summary: &mut Summary) {
        summary.shards_queried = self.collection_shards.union(&self.document_shards).count() as u32;
        summary.is_restricted = self.is_restricted;
        summary.spread_read.clone_from(&self.spread_read);
        summary.missing = self.missing.iter().copied().collect();
        let by_shard = self.operators.values().flat_map(|operator| &operator.shards);
        summary.shards = by_shard.map(|(shard, summary)| (*shard, summary.clone())).collect();
        summary.kind = match self.work {
            Some(Work::PerDocument) => "document",
            Some(Work::Aggregate) => "aggregate",
            Some(Work::QueryCoordinator) | None => "here",
        };
        if !self.has_read_all_shards {
            if self.has_used_global_index {
                summary.restricted_by = "global_index";
            } else if !self.collection_shards.is_empty() {
                summary.restricted_by = "shard_key";
            } else if !self.document_shards.is_empty() {
                summary.restricted_by = "document";
            }
        }
    }
}
