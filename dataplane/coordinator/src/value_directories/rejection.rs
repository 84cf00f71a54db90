//! Why an index rejects a document, and the examples that describe a failed build.

use phoenixmldb_types::DocumentName;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) enum Rejection {
    /// The entry of one of its values names another document.
    Duplicate { entry: DocumentName, holder: DocumentName },
    /// It breaks a rule by itself. The text follows its name in a message.
    Fault(String),
}

/// Describes rejected documents in the order of their names. Shards are built in parallel, so any member of a group of
/// duplicates may hold its entry. The member with the first name is therefore presented as the original.
pub(super) fn describe(rejected: Vec<(DocumentName, Rejection)>) -> Vec<String> {
    let mut groups: BTreeMap<DocumentName, BTreeSet<DocumentName>> = BTreeMap::new();
    let mut reasons = Vec::new();
    for (name, rejection) in rejected {
        match rejection {
            Rejection::Duplicate { entry, holder } => groups.entry(entry).or_default().extend([name, holder]),
            Rejection::Fault(fault) => reasons.push((name, fault)),
        }
    }
    for mut group in groups.into_values() {
        let Some(first) = group.pop_first() else { continue };
        reasons.extend(group.into_iter().map(|name| (name, format!("has the same value as {first}"))));
    }
    reasons.sort();
    reasons.into_iter().map(|(name, reason)| format!("{name} {reason}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_do_not_depend_on_which_duplicate_was_entered_first() {
        let name = |text: &str| DocumentName::parse(text).unwrap();
        let group = |entry: &'static str, members: &'static [&'static str], holder: &'static str| {
            let rejection = move || Rejection::Duplicate { entry: name(entry), holder: name(holder) };
            members.iter().filter(move |member| **member != holder).map(move |member| (name(member), rejection()))
        };
        for (one, other) in [("a", "b"), ("c", "e"), ("f", "b")] {
            let mut rejected = vec![(name("d"), Rejection::Fault("is unfit".to_owned()))];
            rejected.extend(group("2", &["a", "c", "f"], one).chain(group("1", &["b", "e"], other)));
            assert_eq!(
                describe(rejected),
                ["c has the same value as a", "d is unfit", "e has the same value as b", "f has the same value as a"]
            );
        }
    }
}
