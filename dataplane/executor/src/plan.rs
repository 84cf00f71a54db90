//! Chooses how a shard finds the documents of a fragment: each access path bids its cost or stays out, and the lowest bid wins.
//!
//! Every access path gives the same result, so a wrong choice only costs time. A path may also decline once it has
//! looked at the data; the others then bid again. `survey.rs` collects the bids.
//!
//! | path | cost grows with | exact |
//! |---|---|---|
//! | `Names` | the documents; nothing for a count | yes |
//! | `Words` | the occurrences of the terms | yes |
//! | `Vectors` | the vectors that pass the filter | no: the fragment runs over the nearest |
//! | `Postings` | the candidates | no: the fragment runs over them |
//! | `Columns` | the nodes on the paths that the fragment reads | yes, apart from undecided documents |
//! | `Blocks` | the bytes of the documents that are not cached | yes |

use crate::limits::{PROJECTED_PART_MIN, SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX};
use crate::scale::scaled;
use phoenixmldb_xquery::distribute::value_order::WantedValues;

/// Of two equal bids, that of the earlier path wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum AccessPath {
    /// Reads the names of the documents, or only their number.
    Names,
    /// Answers a full-text search from the positions of its words.
    Words(Words),
    /// Reads the documents whose vectors may be the nearest.
    Vectors,
    /// Reads the documents that indexes or cached values name.
    Postings(Postings),
    /// Evaluates the fragment on columns, and reads the documents that they select or cannot decide.
    Columns,
    /// Reads all documents of the container or folder.
    Blocks(Blocks),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Words {
    /// They are built first if necessary.
    Cached,
    Indexed,
    /// Only the terms of an index, for suggestions.
    Terms,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Postings {
    All,
    /// Until the first results are certain.
    InOrder,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Blocks {
    /// Only the parts that the fragment needs, as far as they are not cached.
    Projected,
    Whole,
}

/// The work of reading so many documents one by one, and evaluating the fragment on each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Cost(pub(crate) u64);

impl Cost {
    pub(crate) const NOTHING: Self = Self(0);

    /// That of all documents, which need not be counted to know that any other path costs less.
    pub(crate) const EVERYTHING: Self = Self(u64::MAX);

    /// What it costs a path to start, so that reading a few candidates is always preferred.
    pub(crate) fn least() -> Self {
        Self(scaled(SELECTED_DOCUMENTS_MIN) as u64)
    }

    /// How many candidates an index may name and still win against this cost.
    pub(crate) fn candidates_max(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }

    /// Of a walk along an ordered index. `None` if a filter may make it pass most documents.
    pub(crate) fn of_walk(wanted: WantedValues, is_filtered: bool) -> Option<Self> {
        match wanted {
            WantedValues::First(items) if items > SELECTED_DOCUMENTS_MIN as u64 => Some(Self(items)),
            WantedValues::Distinct if is_filtered => None,
            WantedValues::First(_) | WantedValues::Distinct | WantedValues::Extreme => Some(Self::least()),
        }
    }

    pub(crate) const fn of_cached_projection(documents: u64) -> Self {
        Self(documents.saturating_sub(1) / PROJECTED_PART_MIN)
    }

    /// Of a projection that has to be read, in comparison with many candidates.
    pub(crate) fn of_new_projection(shard: ShardSize, documents_read: u64) -> Self {
        let cost = if shard.may_build && documents_read * SELECTED_PART_MAX >= shard.documents {
            // A repeated query soon reads more candidates than it takes to read all documents once.
            Self::of_cached_projection(shard.documents)
        } else if shard.is_large {
            Self(shard.documents.saturating_sub(1) / SELECTED_PART_MAX)
        } else {
            Self::EVERYTHING
        };
        cost.max(Self::least())
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardSize {
    pub(crate) documents: u64,
    /// The container's trees do not fit into memory.
    pub(crate) is_large: bool,
    /// The run can afford to read all documents for the sake of later ones.
    pub(crate) may_build: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Bid {
    pub(crate) cost: Cost,
    pub(crate) path: AccessPath,
}

/// Reading whole documents is always possible.
const LAST_RESORT: Bid = Bid { cost: Cost::EVERYTHING, path: AccessPath::Blocks(Blocks::Whole) };

#[derive(Default, Debug)]
pub(crate) struct Bids(Vec<Bid>);

impl Bids {
    pub(crate) fn place(&mut self, path: AccessPath, cost: Cost) {
        self.0.push(Bid { cost, path });
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Bid> {
        self.0.iter().copied().chain([LAST_RESORT])
    }

    pub(crate) fn cost_of(&self, path: AccessPath) -> Option<Cost> {
        self.all().find(|bid| bid.path == path).map(|bid| bid.cost)
    }

    pub(crate) fn lowest(&self) -> Bid {
        self.0.iter().copied().fold(LAST_RESORT, Bid::min)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum ProjectionState {
    /// The fragment needs whole documents, or is faster over their cached trees.
    #[default]
    Unusable,
    /// The cache has none, or only that of the first documents. Earlier runs have read this many instead of building it.
    Missing {
        documents_read: u64,
    },
    Cached,
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOKUP: AccessPath = AccessPath::Postings(Postings::All);
    const WALK: AccessPath = AccessPath::Postings(Postings::InOrder);
    const PROJECTION: AccessPath = AccessPath::Blocks(Blocks::Projected);
    const SMALL: ShardSize = ShardSize { documents: 10_000, is_large: false, may_build: true };
    const LARGE: ShardSize = ShardSize { documents: 10_000, is_large: true, may_build: false };

    fn winner(all: &[(AccessPath, Cost)]) -> AccessPath {
        let mut bids = Bids::default();
        all.iter().for_each(|(path, cost)| bids.place(*path, *cost));
        bids.lowest().path
    }

    #[test]
    fn a_projection_wins_against_many_candidates_once_it_has_paid_off() {
        for (projection, candidates, expected) in [
            (Cost::of_cached_projection(10_000), 99, LOOKUP),
            (Cost::of_cached_projection(10_000), 100, PROJECTION),
            (Cost::of_new_projection(SMALL, 0), 9_000, LOOKUP),
            (Cost::of_new_projection(SMALL, 2_000), 1_000, LOOKUP),
            (Cost::of_new_projection(SMALL, 3_000), 1_000, PROJECTION),
            (Cost::of_new_projection(SMALL, 9_000), 99, LOOKUP),
            (Cost::of_new_projection(LARGE, 9_000), 1_000, LOOKUP),
            (Cost::of_new_projection(LARGE, 0), 3_000, PROJECTION),
        ] {
            let bids = [(PROJECTION, projection), (LOOKUP, Cost(candidates))];
            assert_eq!(winner(&bids), expected, "{bids:?}");
        }
    }

    #[test]
    fn a_walk_wins_unless_its_page_is_deeper_than_another_path_is_dear() {
        let page = |items| (WALK, Cost::of_walk(WantedValues::First(items), true).unwrap());
        assert_eq!(winner(&[page(10), (LOOKUP, Cost(64))]), LOOKUP);
        assert_eq!(winner(&[page(10), (LOOKUP, Cost(65)), (AccessPath::Columns, Cost::least())]), WALK);
        assert_eq!(winner(&[page(1_000), (LOOKUP, Cost(200))]), LOOKUP);
        assert_eq!(winner(&[page(1_000), (AccessPath::Columns, Cost(200))]), AccessPath::Columns);
        assert_eq!(winner(&[page(1_000), (PROJECTION, Cost::EVERYTHING)]), WALK);
    }

    #[test]
    fn whole_documents_are_read_only_if_nothing_else_bids() {
        assert_eq!(winner(&[]), AccessPath::Blocks(Blocks::Whole));
        assert_eq!(winner(&[(PROJECTION, Cost::EVERYTHING)]), PROJECTION);
    }
}
