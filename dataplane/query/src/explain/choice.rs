//! What the estimates of the shards say about the access path that a fragment will take.

use crate::limits::ADVISED_COLUMN_COST_MIN;
use phoenixmldb_protocol::transport::FragmentSummary;

const COLUMNS: &str = "columns";

/// The estimates of all shards; none if they are not available.
#[derive(Clone, Copy)]
pub(crate) struct Choice<'a> {
    pub(crate) shards: &'a [FragmentSummary],
    /// Columns count the matches of a fragment that selects, but not of one that aggregates.
    pub(crate) counts_matches: bool,
}

/// Whether columns, an index or cached values have found matching documents on more than half of the shards.
pub(crate) fn matches_on_most_shards(shards: &[FragmentSummary]) -> bool {
    let is_listed = |shard: &FragmentSummary| {
        ["the index ", "cached values"].iter().any(|path| shard.found_by.starts_with(path))
            && shard.expected_documents > Some(0)
    };
    shards.iter().filter(|shard| shard.items > 0 || is_listed(shard)).count() * 2 > shards.len()
}

impl Choice<'_> {
    fn any_uses(self, mechanism: &str) -> bool {
        self.shards.iter().any(|shard| shard.found_by.contains(mechanism))
    }

    /// A shard without columns is a small one, and does not decide how long the query takes.
    pub(crate) fn is_by_columns(self) -> bool {
        self.shards.iter().any(|shard| shard.found_by.starts_with(COLUMNS))
    }

    pub(crate) fn uses_projection(self) -> bool {
        self.any_uses("projection")
    }

    pub(crate) fn uses_cached_values(self) -> bool {
        self.any_uses("cached values")
    }

    /// Whether the shards have chosen columns over every index.
    pub(crate) fn prefers_columns(self) -> bool {
        self.is_by_columns() && !self.any_uses("the index ")
    }

    /// The documents that are known to match.
    pub(crate) fn matches(self) -> u64 {
        self.shards.iter().map(|shard| shard.items).sum()
    }

    /// What scanning the columns costs, in documents read; `None` if that is too little to be worth an index.
    fn noticeable_column_cost(self) -> Option<u64> {
        let costs = self.shards.iter().flat_map(|shard| &shard.costs).filter(|cost| cost.path == COLUMNS);
        let costs = Vec::from_iter(costs.map(|cost| cost.documents));
        costs.iter().any(|cost| *cost >= ADVISED_COLUMN_COST_MIN).then(|| costs.iter().sum())
    }

    /// Whether an index on a condition would make the fragment faster.
    pub(crate) fn gains_from_lookup(self) -> bool {
        let read: u64 = self.shards.iter().filter_map(|shard| shard.expected_documents).sum();
        let undecided = read.saturating_sub(self.matches());
        !self.is_by_columns()
            || undecided >= ADVISED_COLUMN_COST_MIN * self.shards.len() as u64
            || self.counts_matches && self.noticeable_column_cost().is_some_and(|cost| self.matches() < cost)
    }

    /// Whether an index on the sort key would.
    pub(crate) fn gains_from_order(self) -> bool {
        !self.is_by_columns() || self.noticeable_column_cost().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::transport::PathCost;

    #[test]
    fn a_value_is_frequent_if_most_shards_are_known_to_have_it() {
        let shard = |found_by: &str, items, expected| FragmentSummary {
            found_by: found_by.to_owned(),
            items,
            expected_documents: Some(expected),
            ..FragmentSummary::default()
        };
        let (scanned, absent) = (shard("full scan", 0, 90), shard("the index id", 0, 0));
        assert!(matches_on_most_shards(&[shard("columns", 20, 0), shard("the index id", 0, 9), absent.clone()]));
        assert!(matches_on_most_shards(&[shard("cached values of id", 0, 50)]));
        assert!(!matches_on_most_shards(&[shard("columns", 900, 0), scanned, absent]));
    }

    #[test]
    fn an_index_is_advised_only_where_it_would_beat_the_chosen_path() {
        for (found_by, cost, matches, read, is_advised) in [
            ("full scan", 64, 0, 40, true),
            ("columns", 64, 1, 1, false),
            ("columns", 2_000, 1, 1, true),
            ("columns", 2_000, 50_000, 50_000, false),
            ("columns", 64, 0, 900, true),
        ] {
            let shard = FragmentSummary {
                found_by: found_by.to_owned(),
                items: matches,
                expected_documents: Some(read),
                costs: vec![PathCost { path: COLUMNS.to_owned(), documents: cost }],
                ..FragmentSummary::default()
            };
            let choice = Choice { shards: &[shard], counts_matches: true };
            assert_eq!(choice.gains_from_lookup(), is_advised, "{found_by} {cost} {matches} {read}");
        }
    }
}
