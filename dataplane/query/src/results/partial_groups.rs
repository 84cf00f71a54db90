//! Folds partial groups that have identical keys, so that memory depends on the number of groups, not on the number of
//! shards and batches that send them.
//!
//! ```text
//!  ["a", 1]  ["b", 2]  ["a", 3]   ─►   ["a", 4]  ["b", 2]
//! ```
//!
//! Keys that are equal but spelled differently stay apart. The query groups them afterwards.

use crate::limits::COMBINED_VALUES_MIN;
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
pub(crate) struct Partial {
    pub(crate) document: String,
    /// Rises within a document.
    pub(crate) number: u64,
    pub(crate) columns: SortKeys,
}

/// Estimate of the memory that a tuple without items takes, in bytes.
pub(crate) fn size_of_tuple(keys: &SortKeys) -> u64 {
    size::places(2 + keys.len()) + keys.iter().map(|values| size_of_values(values)).sum::<u64>()
}

fn size_of_values(values: &[Atomic]) -> u64 {
    values.iter().map(|value| size::ITEM_BYTES + size::of_atomic(value)).sum()
}

impl Partial {
    fn position(&self) -> (&str, u64) {
        (&self.document, self.number)
    }

    pub(crate) fn bytes(&self) -> u64 {
        size_of_tuple(&self.columns) + self.document.len() as u64
    }
}

pub(crate) fn sort_by_document(partials: &mut [Partial]) {
    partials.sort_by(|one, other| one.position().cmp(&other.position()));
}

/// The identities of the keys; `None` if a key has several values, which the query has to reject.
fn identities(partial: &Partial, columns: &[PartialColumn]) -> Option<Vec<Option<Identity>>> {
    let keys = partial.columns.iter().zip(columns).filter(|(_, column)| column.is_key());
    keys.map(|(values, _)| (values.len() <= 1).then(|| values.first().map(Atomic::identity))).collect()
}

/// Replaces partial results with one. Those that cannot be combined stay, so that the query raises the error with its position.
fn combine(values: &mut Vec<Atomic>, column: PartialColumn, current: Moment) {
    if let PartialColumn::Combined(combine) = column
        && values.len() > 1
        && let Ok(combined) = combine.apply(values.clone(), current).and_then(|result| result.atomize())
    {
        *values = combined;
    }
}

fn listed_of<'a>(partial: &'a mut Partial, columns: &'a [PartialColumn]) -> impl Iterator<Item = &'a mut Vec<Atomic>> {
    partial
        .columns
        .iter_mut()
        .zip(columns)
        .filter(|(_, column)| **column == PartialColumn::Listed)
        .map(|(values, _)| values)
}

/// One partial group for each spelling of the keys.
pub(crate) struct FoldedGroups {
    columns: Vec<PartialColumn>,
    current: Moment,
    groups: Vec<Partial>,
    /// The listed values of each partial group, with the place of its group. They are appended in the order of their documents.
    listed: Vec<(usize, Partial)>,
    places: HashMap<Vec<Option<Identity>>, usize>,
    pub(crate) bytes: u64,
}

impl FoldedGroups {
    pub(crate) fn new(columns: &[PartialColumn], current: Moment) -> Self {
        Self {
            columns: columns.to_vec(),
            current,
            groups: Vec::new(),
            listed: Vec::new(),
            places: HashMap::new(),
            bytes: 0,
        }
    }

    pub(crate) fn add(&mut self, mut partial: Partial) {
        let next = self.groups.len();
        let place = identities(&partial, &self.columns).map_or(next, |keys| *self.places.entry(keys).or_insert(next));
        if self.columns.contains(&PartialColumn::Listed) {
            let columns = listed_of(&mut partial, &self.columns).map(std::mem::take).collect();
            let listed = Partial { document: partial.document.clone(), number: partial.number, columns };
            self.bytes += listed.bytes();
            self.listed.push((place, listed));
        }
        let Some(group) = self.groups.get_mut(place) else {
            self.bytes += partial.bytes();
            return self.groups.push(partial);
        };
        if partial.position() < group.position() {
            std::mem::swap(&mut group.document, &mut partial.document);
            group.number = partial.number;
        }
        let columns = group.columns.iter_mut().zip(partial.columns).zip(&self.columns);
        for ((all, more), column) in columns.filter(|(_, column)| !column.is_key()) {
            // Trying only when the list would grow keeps the cost linear if the values cannot be combined.
            if all.len() >= COMBINED_VALUES_MIN && all.len() + more.len() > all.capacity() {
                self.bytes -= size_of_values(all);
                combine(all, *column, self.current);
                self.bytes += size_of_values(all);
            }
            self.bytes += size_of_values(&more);
            all.extend(more);
        }
    }

    /// The groups in the order of their first documents.
    pub(crate) fn finish(mut self) -> Vec<Partial> {
        self.listed.sort_by(|(_, one), (_, other)| one.position().cmp(&other.position()));
        for (place, listed) in self.listed {
            listed_of(&mut self.groups[place], &self.columns)
                .zip(listed.columns)
                .for_each(|(all, more)| all.extend(more));
        }
        for (values, column) in self.groups.iter_mut().flat_map(|group| group.columns.iter_mut().zip(&self.columns)) {
            combine(values, *column, self.current);
        }
        sort_by_document(&mut self.groups);
        self.groups
    }
}

pub(crate) fn folded(partials: Vec<Partial>, columns: &[PartialColumn], current: Moment) -> Vec<Partial> {
    let mut groups = FoldedGroups::new(columns, current);
    partials.into_iter().for_each(|partial| groups.add(partial));
    groups.finish()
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
