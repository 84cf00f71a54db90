//! Folds partial groups that have identical keys, so that memory depends on the number of groups, not on the number of
//! shards and batches that send them.
//!
//! ```text
//!  ["a", 1]  ["b", 2]  ["a", 3]   ─►   ["a", 4]  ["b", 2]
//! ```
//!
//! Keys that are equal but spelled differently stay apart. The query groups them afterwards.

use phoenixmldb_xdm::atomic::{Identity, Moment};
use phoenixmldb_xdm::{Atomic, size};
use phoenixmldb_xquery::distribute::{Combine, SortKeys};
use std::collections::HashMap;

/// How the values of a column are folded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PartialColumn {
    /// Part of the group's key.
    Key,
    /// Part of the group's key, with a collation.
    CollatedKey,
    /// Partial results of an aggregate.
    Combined(Combine),
    /// The values are concatenated.
    Listed,
}

impl PartialColumn {
    fn is_key(self) -> bool {
        matches!(self, Self::Key | Self::CollatedKey)
    }
}

/// A partial result, and its place in the order of documents.
pub(super) struct Partial {
    pub(super) document: String,
    /// Rises within a document.
    pub(super) number: u64,
    pub(super) columns: SortKeys,
}

/// Estimate of the memory that a tuple without items takes, in bytes.
pub(super) fn size_of_tuple(keys: &SortKeys) -> u64 {
    let size = |value| size::ITEM_BYTES + size::of_atomic(value);
    size::places(2 + keys.len()) + keys.iter().flatten().map(size).sum::<u64>()
}

impl Partial {
    pub(super) fn bytes(&self) -> u64 {
        size_of_tuple(&self.columns) + self.document.len() as u64
    }
}

pub(super) fn sort_by_document(partials: &mut [Partial]) {
    partials.sort_by(|one, other| (&one.document, one.number).cmp(&(&other.document, other.number)));
}

/// The identities of the keys; `None` if a key has several values, which the query has to reject.
fn identities(partial: &Partial, columns: &[PartialColumn]) -> Option<Vec<Option<Identity>>> {
    let keys = partial.columns.iter().zip(columns).filter(|(_, column)| column.is_key());
    keys.map(|(values, _)| (values.len() <= 1).then(|| values.first().map(Atomic::identity))).collect()
}

/// One partial group for each spelling of the keys, in the order of their first documents.
pub(super) fn folded(mut partials: Vec<Partial>, columns: &[PartialColumn], current: Moment) -> Vec<Partial> {
    sort_by_document(&mut partials);
    let mut groups: Vec<Partial> = Vec::new();
    let mut places = HashMap::new();
    for partial in partials {
        let next = groups.len();
        let place = identities(&partial, columns).map_or(next, |keys| *places.entry(keys).or_insert(next));
        let Some(group) = groups.get_mut(place) else {
            groups.push(partial);
            continue;
        };
        for ((all, more), column) in group.columns.iter_mut().zip(partial.columns).zip(columns) {
            if !column.is_key() {
                all.extend(more);
            }
        }
    }
    for (values, column) in groups.iter_mut().flat_map(|group| group.columns.iter_mut().zip(columns)) {
        // Values that cannot be combined stay, so that the query raises the error with its position.
        if let PartialColumn::Combined(combine) = column
            && values.len() > 1
            && let Ok(combined) = combine.apply(values.clone(), current).and_then(|result| result.atomize())
        {
            *values = combined;
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::time::utc;

    #[test]
    fn groups_with_identical_keys_are_folded_in_document_order() {
        let partial = |document: &str, key: Option<Atomic>, value: Atomic| Partial {
            document: document.to_owned(),
            number: 0,
            columns: vec![Vec::from_iter(key), vec![value.clone()], vec![value]],
        };
        let partials = vec![
            partial("c", Some(Atomic::string("1")), Atomic::integer(1)),
            partial("a", Some(Atomic::string("1")), Atomic::integer(2)),
            partial("b", Some(Atomic::integer(1)), Atomic::integer(4)),
            partial("d", None, Atomic::integer(5)),
            partial("e", None, Atomic::string("x")),
        ];
        let columns = [PartialColumn::Key, PartialColumn::Combined(Combine::Sum), PartialColumn::Listed];
        let column = |values: &Vec<Atomic>| values.iter().map(|value| value.to_str().to_string()).collect::<String>();
        let shown = |group: &Partial| group.columns.iter().map(column).collect::<Vec<_>>().join(":");
        let groups: Vec<String> = folded(partials, &columns, utc(0)).iter().map(shown).collect();
        assert_eq!(groups, ["1:3:21", "1:4:4", ":5x:5x"]);
    }
}
