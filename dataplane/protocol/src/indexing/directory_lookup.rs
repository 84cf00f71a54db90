//! The values that a fragment looks up in a value directory.

use crate::indexing::claims::{may_have_wildcards, part_indexes};
use crate::indexing::compound::equal_values;
use crate::indexing::groups::groups;
use crate::indexing::identity::ANY_INDEX;
use crate::limits::DIRECTORY_BUCKETS_MAX;
use phoenixmldb_store::posting::{Group, Posting};
use phoenixmldb_types::{DeclaredIndex, ValueDirectory};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::BTreeSet;

/// A condition on the values that documents claim. `None`: it may hold for a value that is not claimed.
fn as_claimed(condition: &Condition) -> Option<Condition> {
    if condition.is_text_node || condition.any_namespace || condition.json.by_string_value {
        return None;
    }
    // A JSON number claims only its canonical spelling, but equals a string that has its own.
    let canonical = |range: &ValueRange| match range {
        ValueRange::Texts(Some(text), _) if condition.may_be_json() && json_number::is_valid(text) => {
            let canonical = json_number::canonical(&text.into()).to_string();
            Some(ValueRange::Texts(Some(canonical.clone()), Some(canonical)))
        }
        ValueRange::Texts(..) | ValueRange::Numbers(..) => None,
    };
    let mut claimed = condition.clone();
    claimed.values.extend(condition.values.iter().filter_map(canonical));
    Some(claimed)
}

/// The buckets that have every document which meets the conditions. `None` unless they test each path for equality.
#[must_use]
pub fn buckets(directory: &ValueDirectory, conditions: &[Condition]) -> Option<Vec<Group>> {
    // A query can turn a JSON null into the empty string.
    let has_no_null = |values: &BTreeSet<Posting>| !values.contains(&Posting::text(ANY_INDEX, ""));
    let values_of = |index: DeclaredIndex| {
        let named = conditions.iter().filter_map(as_claimed);
        let equalities = named.filter_map(|condition| {
            let is_below_root = condition.is_rooted && condition.parents.len() == 1;
            Some((equal_values(&index, &condition).filter(has_no_null)?, is_below_root))
        });
        equalities.min_by_key(|(values, _)| values.len())
    };
    let (values, is_below_root): (Vec<_>, Vec<_>) = part_indexes(directory).map(values_of).collect::<Option<_>>()?;
    let mut buckets = groups(&values, DIRECTORY_BUCKETS_MAX)?;
    if may_have_wildcards(&directory.definition) && is_below_root.contains(&false) {
        buckets.push(Group::default());
    }
    Some(buckets)
}
