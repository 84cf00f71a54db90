//! Makes one partial group of those with the same keys, before the coordinator's query groups them.
//!
//! ```text
//!  ["a", 1]  ["b", 2]  ["a", 3]   ─►   ["a", (1, 3)]  ["b", 2]
//! ```
//!
//! The query sees the same values in the same order, in fewer arrays. With many small groups, each shard has a part of most of them, and
//! the arrays are most of the query's work.

use phoenixmldb_xdm::Atomic;
use std::collections::HashMap;

/// The columns of a partial group, each with its values.
type Columns = Vec<Vec<Atomic>>;

/// The text of a key, or `None` for an empty key. Error: it is something else, which may be equal to a key that looks different.
fn text_of(key: &[Atomic]) -> Result<Option<&str>, ()> {
    match key {
        [] => Ok(None),
        [Atomic::Untyped(text) | Atomic::String(text, _)] => Ok(Some(text)),
        _ => Err(()),
    }
}

/// The first `keys` columns are the keys. Unless all of them are texts or empty, the partial groups stay as they are.
pub(super) fn merged(partial: Vec<Columns>, keys: usize) -> Vec<Columns> {
    if keys == 0 || partial.iter().any(|columns| columns.len() < keys) {
        return partial;
    }
    let texts = partial.iter().flat_map(|columns| &columns[..keys]).map(|key| text_of(key));
    let Ok(texts) = texts.collect::<Result<Vec<_>, ()>>() else { return partial };
    let mut known = HashMap::new();
    let place_of = |texts| {
        let next = known.len();
        *known.entry(texts).or_insert(next)
    };
    let places: Vec<usize> = texts.chunks(keys).map(place_of).collect();
    let mut groups: Vec<Columns> = Vec::with_capacity(known.len());
    for (columns, place) in partial.into_iter().zip(places) {
        match groups.get_mut(place) {
            Some(group) => group.iter_mut().zip(columns).skip(keys).for_each(|(all, more)| all.extend(more)),
            None => groups.push(columns),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Merges partial groups with one key and one number, and writes them as `key:numbers`.
    fn shown(partial: &[(Option<Atomic>, i64)]) -> Vec<String> {
        let group = |(key, n): &(Option<Atomic>, i64)| vec![key.iter().cloned().collect(), vec![Atomic::integer(*n)]];
        let column = |values: &Vec<Atomic>| values.iter().map(|value| value.to_str().to_string()).collect::<String>();
        let groups = merged(partial.iter().map(group).collect(), 1);
        groups.iter().map(|columns| columns.iter().map(column).collect::<Vec<_>>().join(":")).collect()
    }

    #[test]
    fn groups_and_their_values_keep_their_order() {
        let (text, untyped) = (|text| Some(Atomic::string(text)), Some(Atomic::Untyped("b".into())));
        let partial = [(text("b"), 1), (None, 2), (text(""), 3), (untyped, 4), (None, 5), (text("B"), 6)];
        assert_eq!(shown(&partial), ["b:14", ":25", ":3", "B:6"]);
    }

    #[test]
    fn keys_that_are_no_texts_are_left_to_the_engine() {
        let (text, uri) = (Some(Atomic::string("a")), Some(Atomic::AnyUri("a".into())));
        assert_eq!(shown(&[(text.clone(), 1), (uri, 2), (text, 3)]), ["a:1", "a:2", "a:3"]);
    }
}
