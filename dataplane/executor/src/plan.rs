//! Chooses how a shard finds the documents of a fragment.
//!
//! Every access path gives the same result, so a wrong choice only costs time. A path may also decline once it has
//! looked at the data; the choice is then made again without it.
//!
//! | source | paths | cost grows with | exact |
//! |---|---|---|---|
//! | names | `KeysOnly` | the documents; nothing for a count | yes |
//! | postings | `Lookup`, `IndexOrder` | the candidates | no: the fragment runs over them |
//! | columns | `Columns` | the nodes on the paths that the fragment reads | yes, apart from undecided documents |
//! | word positions | `TextIndex`, `WordPositions` | the occurrences of the terms | yes |
//! | blocks | `Projection`, `FullScan` | the bytes of the documents that are not cached | yes |

use crate::limits::{PROJECTED_PART_MIN, SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX};
use crate::scale::scaled;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AccessPath {
    /// Reads the names of the documents, or only their number.
    KeysOnly,
    /// Evaluates the fragment on columns, and reads the documents that they select or cannot decide.
    Columns,
    /// Runs over the parts of all documents: the cached ones, and then those that it reads.
    Projection,
    /// Reads the documents that indexes or cached values name.
    Lookup,
    /// Follows an index in order until the first results are certain.
    IndexOrder,
    FullScan,
    /// Answers a full-text search from the cached positions of words, and builds them first if necessary.
    WordPositions,
    /// Answers a full-text search from the positions in a text index.
    TextIndex,
}

/// What is known about a fragment and a shard before any document is read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Situation {
    /// The fragment needs no more than the names of documents.
    pub(crate) ignores_content: bool,
    /// The positions of words can answer the search, and are cached or worth building.
    pub(crate) has_positions: bool,
    /// A text index has all fields and terms of the search.
    pub(crate) has_text_index: bool,
    /// The columns are complete. There are then candidates only if an index names few.
    pub(crate) has_columns: bool,
    pub(crate) projection: ProjectionState,
    /// How many documents may satisfy the conditions of the fragment.
    pub(crate) candidates: Option<u64>,
    /// An index has the values in the order that the fragment wants.
    pub(crate) has_ordering_index: bool,
    /// The number of documents in the shard. It is not counted just for the first run of a query.
    pub(crate) documents: Option<u64>,
    /// The container's trees do not fit into memory. Like the next one, it is known only if there are many candidates.
    pub(crate) is_large: bool,
    /// The run can afford to read all documents for the sake of later ones.
    pub(crate) may_build: bool,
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

pub(crate) fn choose(situation: &Situation) -> AccessPath {
    let Situation {
        ignores_content,
        has_positions,
        has_columns,
        projection,
        candidates,
        has_ordering_index,
        documents,
        has_text_index,
        is_large,
        may_build,
    } = *situation;
    if ignores_content {
        return AccessPath::KeysOnly;
    }
    if has_positions {
        return AccessPath::WordPositions;
    }
    if has_text_index && candidates.is_none_or(|named| named > scaled(SELECTED_DOCUMENTS_MIN) as u64) {
        return AccessPath::TextIndex;
    }
    if has_columns && candidates.is_none() {
        return if has_ordering_index { AccessPath::IndexOrder } else { AccessPath::Columns };
    }
    let Some(named) = candidates else {
        return match projection {
            ProjectionState::Cached => AccessPath::Projection,
            _ if has_ordering_index => AccessPath::IndexOrder,
            ProjectionState::Missing { .. } => AccessPath::Projection,
            ProjectionState::Unusable => AccessPath::FullScan,
        };
    };
    let projection_is_faster = documents.is_some_and(|all| named * PROJECTED_PART_MIN >= all);
    match projection {
        ProjectionState::Cached if projection_is_faster => AccessPath::Projection,
        ProjectionState::Cached => AccessPath::Lookup,
        _ if named <= scaled(SELECTED_DOCUMENTS_MIN) as u64 => AccessPath::Lookup,
        _ if has_ordering_index => AccessPath::IndexOrder,
        ProjectionState::Missing { .. }
            if is_large && documents.is_some_and(|all| named * SELECTED_PART_MAX >= all) =>
        {
            AccessPath::Projection
        }
        // A repeated query soon reads more candidates than it takes to read all documents once.
        ProjectionState::Missing { documents_read }
            if may_build
                && projection_is_faster
                && documents.is_some_and(|all| documents_read * SELECTED_PART_MAX >= all) =>
        {
            AccessPath::Projection
        }
        ProjectionState::Missing { .. } | ProjectionState::Unusable => AccessPath::Lookup,
    }
}

#[cfg(test)]
mod tests {
    use super::AccessPath::*;
    use super::ProjectionState::{Cached, Missing, Unusable};
    use super::*;

    #[test]
    fn the_cheapest_access_path_is_chosen() {
        let new = Missing { documents_read: 0 };
        // The shard has 10,000 documents.
        for (projection, candidates, has_ordering_index, expected) in [
            (Unusable, None, false, FullScan),
            (Unusable, None, true, IndexOrder),
            (Unusable, Some(1), true, Lookup),
            (Unusable, Some(0), false, Lookup),
            (Unusable, Some(5_000), false, Lookup),
            (Unusable, Some(5_000), true, IndexOrder),
            (new, None, false, Projection),
            (new, None, true, IndexOrder),
            (new, Some(1_000), false, Lookup),
            (Missing { documents_read: 2_000 }, Some(1_000), false, Lookup),
            (Missing { documents_read: 3_000 }, Some(1_000), false, Projection),
            (Missing { documents_read: 9_000 }, Some(99), false, Lookup),
            (Cached, None, true, Projection),
            (Cached, Some(99), false, Lookup),
            (Cached, Some(100), false, Projection),
        ] {
            let documents = Some(10_000);
            let situation = Situation {
                projection,
                candidates,
                has_ordering_index,
                documents,
                may_build: true,
                ..Situation::default()
            };
            assert_eq!(choose(&situation), expected, "{situation:?}");
            let with_columns = choose(&Situation { has_columns: true, ..situation });
            assert_eq!(with_columns == Columns, candidates.is_none() && !has_ordering_index);
            assert_eq!(choose(&Situation { has_positions: true, ..situation }), WordPositions);
            let is_few = candidates.is_some_and(|named| named < 2);
            assert_eq!(
                choose(&Situation { has_text_index: true, ..situation }),
                if is_few { expected } else { TextIndex }
            );
            assert_eq!(choose(&Situation { ignores_content: true, ..situation }), KeysOnly);
        }
    }

    #[test]
    fn a_large_container_is_scanned_only_if_that_is_faster_at_once() {
        for (named, expected) in [(1_000, Lookup), (3_000, Projection)] {
            let situation = Situation {
                projection: Missing { documents_read: 9_000 },
                candidates: Some(named),
                documents: Some(10_000),
                is_large: true,
                ..Situation::default()
            };
            assert_eq!(choose(&situation), expected, "{situation:?}");
        }
    }
}
