//! Counts the access paths that the shards report, so that agreement cannot come from full scans alone.

use phoenixmldb_cluster_tests::answers::Reply;
use std::collections::{BTreeMap, BTreeSet};

/// The paths that are recognized by the start of their description.
const DESCRIBED: &[&str] = &[
    "full scan",
    "folder scan",
    "document names only",
    "columns",
    "cached values",
    "partly cached values",
    "cached projection",
    "partly cached projection",
    "cached word positions",
];

// These are all described as "the index NAME".
const INDEX_LOOKUP: &str = "index lookup";
const INDEX_ORDER: &str = "index order";
const METADATA_INDEX: &str = "metadata index";
const TEXT_INDEX: &str = "text index";
const VECTOR_INDEX: &str = "vector index";
const AUTOMATIC_INDEX: &str = "automatic index";

/// Chooses the shards, which then take one of the other paths.
const GLOBAL_INDEX: &str = "global_index";

/// The number of queries that took each path on at least one shard.
#[derive(Debug)]
pub(super) struct AccessPaths(BTreeMap<&'static str, u64>);

impl Default for AccessPaths {
    fn default() -> Self {
        let indexed =
            [INDEX_LOOKUP, INDEX_ORDER, METADATA_INDEX, TEXT_INDEX, VECTOR_INDEX, AUTOMATIC_INDEX, GLOBAL_INDEX];
        Self(DESCRIBED.iter().chain(&indexed).map(|path| (*path, 0)).collect())
    }
}

impl AccessPaths {
    pub(super) fn record(&mut self, query: &str, reply: &Reply) {
        let described = reply.shards().iter().filter(|shard| !shard.found_by.is_empty());
        let paths: BTreeSet<&str> = described.map(|shard| classify(query, &shard.found_by)).collect();
        for path in paths.into_iter().chain((reply.restricted_by() == GLOBAL_INDEX).then_some(GLOBAL_INDEX)) {
            *self.0.entry(path).or_default() += 1;
        }
    }

    pub(super) fn never_taken(&self) -> Vec<&'static str> {
        self.0.iter().filter(|(_, count)| **count == 0).map(|(path, _)| *path).collect()
    }
}

fn classify(query: &str, found_by: &str) -> &'static str {
    match found_by.strip_prefix("the index ") {
        // Columns may have evaluated the filter, and are then named first.
        _ if found_by.contains("the index vector-") => VECTOR_INDEX,
        Some(name) if name.starts_with("text-note") => TEXT_INDEX,
        // Without a predicate, there is nothing to look up.
        Some(_) if !query.contains('[') => INDEX_ORDER,
        Some(name) if name.starts_with("value-review") => METADATA_INDEX,
        Some(name) if name.starts_with("value-") || name.starts_with("text-") => INDEX_LOOKUP,
        Some(_) => AUTOMATIC_INDEX,
        None => {
            let known = DESCRIBED.iter().copied().find(|path| found_by.starts_with(path));
            known.unwrap_or_else(|| panic!("add the access path \"{found_by}\" to DESCRIBED"))
        }
    }
}
