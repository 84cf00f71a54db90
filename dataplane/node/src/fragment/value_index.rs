//! The values of one element or attribute in the documents of a container: which documents have a value.
//!
//! ```text
//!  customerId    "C7" ─► o1.xml, o9.xml    "C8" ─► o2.xml …
//! ```
//!
//! It chooses documents, and never decides a result: whoever searches has to look at the documents that it names.

use phoenixmldb_coordinator::limits::INDEXED_VALUES_MAX;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xdm::atomic::parse_double;
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_64;

/// A place in the list of documents.
type Place = u32;

/// The documents that have such a node, and its values there. `finish` puts the lists in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ValueIndex {
    documents: Vec<DocumentName>,
    /// Hashes of all texts.
    texts: Vec<(u64, Place)>,
    /// Texts that are numbers. NaN equals nothing, and is left out.
    numbers: Vec<(f64, Place)>,
    /// Documents with a text that is no number: comparing it with a number is an error, which the query has to raise.
    not_numbers: Vec<Place>,
    /// Documents with more values than are kept.
    with_any: Vec<Place>,
    /// Bytes of the names in `documents`.
    name_bytes: usize,
}

/// Whether a document with these values has to be looked at for those in a range. [`ValueIndex::find`] names the same documents.
pub(super) fn may_match(texts: &[&str], wanted: &ValueRange) -> bool {
    let matches = |text: &&str| match wanted {
        ValueRange::Numbers(from, to) => parse_double(text).is_none_or(|number| (*from..=*to).contains(&number)),
        ValueRange::Texts(Some(from), Some(to)) if from == to => from == text,
        ValueRange::Texts(..) => true,
    };
    texts.len() > INDEXED_VALUES_MAX || texts.iter().any(matches)
}

impl ValueIndex {
    /// Adds the values of a document that is not in the index.
    pub(super) fn add(&mut self, document: &DocumentName, texts: &[&str]) {
        if texts.is_empty() {
            return;
        }
        let place = self.push(document.clone());
        if texts.len() > INDEXED_VALUES_MAX {
            self.with_any.push(place);
            return;
        }
        for text in texts {
            self.texts.push((xxh3_64(text.as_bytes()), place));
            match parse_double(text) {
                Some(number) if number.is_nan() => {}
                // Adding zero turns -0.0 into 0.0, which is equal and has another place in the order.
                Some(number) => self.numbers.push((number + 0.0, place)),
                None => self.not_numbers.push(place),
            }
        }
    }

    fn push(&mut self, document: DocumentName) -> Place {
        self.name_bytes += document.as_str().len();
        self.documents.push(document);
        Place::try_from(self.documents.len() - 1).expect("a shard has fewer than 2^32 documents")
    }

    /// Puts everything in the order in which it is searched.
    pub(super) fn finish(mut self) -> Self {
        self.texts.sort_unstable();
        self.texts.dedup();
        self.numbers.sort_unstable_by(|(one, at), (other, there)| one.total_cmp(other).then(at.cmp(there)));
        self.numbers.dedup();
        self.not_numbers.dedup();
        self
    }

    /// The index after these documents have changed. `new` has the values of those that still exist.
    pub(super) fn updated(&self, changed: &BTreeSet<DocumentName>, new: Self) -> Self {
        let mut index = Self::default();
        let stays = |document: &DocumentName| !changed.contains(document);
        let old = self.documents.iter().map(|document| stays(document).then(|| index.push(document.clone())));
        let old: Vec<Option<Place>> = old.collect();
        let new_places: Vec<Option<Place>> =
            new.documents.iter().map(|document| Some(index.push(document.clone()))).collect();
        for (part, places) in [(self, &old), (&new, &new_places)] {
            let place = |at: Place| places[at as usize];
            index.texts.extend(part.texts.iter().filter_map(|(hash, at)| Some((*hash, place(*at)?))));
            index.numbers.extend(part.numbers.iter().filter_map(|(number, at)| Some((*number, place(*at)?))));
            index.not_numbers.extend(part.not_numbers.iter().filter_map(|at| place(*at)));
            index.with_any.extend(part.with_any.iter().filter_map(|at| place(*at)));
        }
        index.finish()
    }

    /// The documents that have to be looked at for values in a range; `None` when there may be more than `most`, or when
    /// the index does not help.
    pub(super) fn find(&self, wanted: &ValueRange, most: usize) -> Option<BTreeSet<DocumentName>> {
        let (texts, numbers, others) = match wanted {
            ValueRange::Numbers(from, to) => {
                let end = self.numbers.partition_point(|(number, _)| number <= to);
                let first = self.numbers.partition_point(|(number, _)| number < from).min(end);
                (&[][..], &self.numbers[first..end], &self.not_numbers[..])
            }
            ValueRange::Texts(Some(from), Some(to)) if from == to => {
                let hash = xxh3_64(from.as_bytes());
                let first = self.texts.partition_point(|(known, _)| *known < hash);
                let end = self.texts.partition_point(|(known, _)| *known <= hash);
                (&self.texts[first..end], &[][..], &[][..])
            }
            ValueRange::Texts(None, None) => {
                return (self.documents.len() <= most).then(|| self.documents.iter().cloned().collect());
            }
            // Hashes have no order.
            ValueRange::Texts(..) => return None,
        };
        if texts.len() + numbers.len() + others.len() + self.with_any.len() > most {
            return None;
        }
        let found = texts.iter().map(|(_, at)| at).chain(numbers.iter().map(|(_, at)| at));
        let found = found.chain(others).chain(&self.with_any);
        Some(found.map(|at| self.documents[*at as usize].clone()).collect())
    }

    /// Memory that the index takes, in bytes.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.documents[..])
            + self.name_bytes
            + size_of_val(&self.texts[..])
            + size_of_val(&self.numbers[..])
            + size_of_val(&self.not_numbers[..])
            + size_of_val(&self.with_any[..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn name(number: usize) -> DocumentName {
        DocumentName::parse(&format!("{number:02}.xml")).unwrap()
    }

    fn texts(values: &[String]) -> Vec<&str> {
        values.iter().map(String::as_str).collect()
    }

    fn index(documents: &[(usize, Vec<String>)]) -> ValueIndex {
        let mut index = ValueIndex::default();
        documents.iter().for_each(|(number, values)| index.add(&name(*number), &texts(values)));
        index.finish()
    }

    #[test]
    fn what_the_index_cannot_tell_is_looked_at() {
        let many: Vec<String> = (0..=INDEXED_VALUES_MAX).map(|number| number.to_string()).collect();
        let all = [(0, vec!["7".to_owned()]), (1, vec!["x".into()]), (2, many), (3, vec![]), (4, vec!["NaN".into()])];
        let index = index(&all);
        let found = |wanted: ValueRange, most| {
            let found = index.find(&wanted, most);
            found.map(|found| found.iter().map(|name| name.as_str()[..2].parse::<usize>().unwrap()).collect::<Vec<_>>())
        };
        let text = |text: &str| ValueRange::Texts(Some(text.into()), Some(text.into()));
        assert_eq!(found(text("x"), 9), Some(vec![1, 2]));
        assert_eq!(found(ValueRange::Numbers(7.0, 7.0), 9), Some(vec![0, 1, 2]), "x is no number");
        assert_eq!(found(ValueRange::Numbers(7.0, 7.0), 2), None, "too many");
        assert_eq!(found(ValueRange::Numbers(9.0, 8.0), 9), Some(vec![1, 2]), "an empty range");
        assert_eq!(found(ValueRange::Texts(None, None), 9), Some(vec![0, 1, 2, 4]));
        assert_eq!(found(ValueRange::Texts(Some("a".into()), None), 9), None);
        assert!(may_match(&texts(&all[2].1), &text("x")), "more values than are kept");
    }

    proptest! {
        /// Every document with a wanted value is found, after changes as well, and an updated index equals a new one.
        #[test]
        fn an_updated_index_finds_what_a_new_one_finds(
            before in prop::collection::btree_map(0usize..12, prop::collection::vec("[0-3ax.-]{0,2}", 0..4), 0..12),
            after in prop::collection::btree_map(0usize..12, prop::collection::vec("[0-3ax.-]{0,2}", 0..4), 0..6),
            deleted in prop::collection::btree_set(0usize..12, 0..3),
            wanted in "[0-3ax.-]{0,2}",
        ) {
            let mut now = before.clone();
            now.extend(after.clone());
            now.retain(|number, _| after.contains_key(number) || !deleted.contains(number));
            let changed = after.keys().chain(&deleted).map(|number| name(*number)).collect();
            let list = |documents: &std::collections::BTreeMap<usize, Vec<String>>| -> Vec<(usize, Vec<String>)> {
                documents.clone().into_iter().collect()
            };
            let updated = index(&list(&before)).updated(&changed, index(&list(&after)));
            let new = index(&list(&now));
            let number = parse_double(&wanted).filter(|number| !number.is_nan()).unwrap_or(1.0);
            for range in [ValueRange::Texts(Some(wanted.clone()), Some(wanted.clone())), ValueRange::Numbers(number, number)] {
                let found = updated.find(&range, 99).unwrap();
                prop_assert_eq!(&found, &new.find(&range, 99).unwrap());
                for (document, values) in &now {
                    let has = values.iter().any(|value| match range {
                        ValueRange::Texts(..) => *value == wanted,
                        ValueRange::Numbers(..) => parse_double(value).is_none_or(|value| value == number),
                    });
                    prop_assert_eq!(found.contains(&name(*document)), has, "{} in {:?}", document, values);
                    prop_assert_eq!(may_match(&texts(values), &range), has, "{} in {:?}", document, values);
                }
            }
        }
    }
}
