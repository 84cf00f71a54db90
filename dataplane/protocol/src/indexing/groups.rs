//! The entries of compound indexes. Each combination of leading values is a [`Group`], which has an ordinary index on the last path.
//!
//! ```text
//!  index (customer, total)    <order><customer>ada</customer><total>11.5</total></order>
//!  ─► postings                group of "ada": a member, "11.5" and 11.5
//! ```
//!
//! Like all conditions, those on the leading paths are about a whole document. A document with two customers is therefore in
//! both groups with all its totals.

use crate::limits::INDEXED_VALUES_MAX;
use phoenixmldb_store::posting::{Group, Posting};
use phoenixmldb_types::{DeclaredIndex, IndexKey};
use std::collections::BTreeSet;

/// An ordinary index for each leading path. They are never stored.
pub(super) fn leading_indexes(index: &DeclaredIndex) -> impl Iterator<Item = DeclaredIndex> {
    index.definition.leading().iter().map(|part| DeclaredIndex { definition: part.clone(), ..index.clone() })
}

/// Every combination of one value from each path. `None`: there are more than `most`.
pub(super) fn groups(paths: &[BTreeSet<Posting>], most: usize) -> Option<Vec<Group>> {
    let count = paths.iter().fold(1, |count: usize, values| count.saturating_mul(values.len()));
    let divide = |groups: Vec<Group>, values: &BTreeSet<Posting>| {
        Vec::from_iter(groups.iter().flat_map(|group| values.iter().map(|value| group.with(value))))
    };
    match count {
        0 => Some(Vec::new()),
        _ => (count <= most).then(|| paths.iter().fold(vec![Group::default()], divide)),
    }
}

/// The entries of a document, given those that ordinary indexes on the leading paths and on the last one would have.
pub(super) fn postings(key: IndexKey, leading: &[BTreeSet<Posting>], mut last: BTreeSet<Posting>) -> BTreeSet<Posting> {
    // A leading value of the wrong type must fail a comparison with any value.
    let is_regular = !leading.iter().flatten().any(Posting::is_exceptional) && !last.iter().any(Posting::is_any);
    last.insert(Posting::member(key));
    let Some(groups) = groups(leading, INDEXED_VALUES_MAX / last.len()).filter(|_| is_regular) else {
        return BTreeSet::from([Posting::any(key)]);
    };
    let grouped = groups.iter().flat_map(|group| last.iter().map(|posting| group.posting(posting)));
    // Nodes keep the exceptions of an index in memory. While it has none, a query need not look for those of its group.
    let exceptions = last.iter().filter(|posting| posting.is_exceptional() && !groups.is_empty());
    grouped.chain(exceptions.cloned()).collect()
}
