//! Which declared index has the values of a key in order, and can name every document in which the key fails or has no value.

use crate::indexing::marks::OwnedNode;
use crate::indexing::values::indexed_conditions;
use phoenixmldb_store::posting::Mark;
use phoenixmldb_types::{DeclaredIndex, IndexType};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder, WantedValues};
use std::slice::from_ref;

/// Why no index can give this order, whatever its definition; `None`: one can.
pub fn why_no_index(order: &ValueOrder) -> Option<&'static str> {
    Some(match order.key_type {
        KeyType::Integer => "the index cannot tell which numbers are integers; use xs:decimal() or number() instead",
        KeyType::Double | KeyType::Decimal | KeyType::Date | KeyType::DateTime
            if order.wanted == WantedValues::Distinct =>
        {
            "the index provides distinct values only as strings"
        }
        KeyType::Text | KeyType::Double | KeyType::Decimal | KeyType::Date | KeyType::DateTime => return None,
    })
}

/// The marks of the documents that may come first, or raise an error, wherever their values are in the index.
#[must_use]
pub fn exceptional_marks(index: &DeclaredIndex, order: &ValueOrder) -> Vec<Mark> {
    // NaN is no number of an index. Only one without a type has it, as a text.
    let lacks_nan = order.nan_is_first && index.definition.value_type() != IndexType::Any;
    let marks = [
        (Mark::Several, order.several_fail),
        (Mark::NotDecimal, lacks_nan || order.key_type == KeyType::Decimal),
        (Mark::Missing, order.missing_is_first),
        (
            Mark::Array,
            order.nodes.may_be_json() && (order.is_converted || matches!(order.wanted, WantedValues::First(_))),
        ),
    ];
    marks.into_iter().filter_map(|(mark, is_needed)| is_needed.then_some(mark)).collect()
}

pub fn has_values(index: &DeclaredIndex, order: &ValueOrder) -> bool {
    !indexed_conditions(from_ref(index), from_ref(&order.nodes)).is_empty()
}

/// Why an index that has the values cannot give their order; `None`: it can.
pub fn why_not(index: &DeclaredIndex, order: &ValueOrder) -> Option<&'static str> {
    let marks_missing = || {
        let owned = OwnedNode::of(index).zip(order.owner.as_ref());
        owned.is_some_and(|(path, owner)| path.is_child(owner, &order.nodes.name, order.nodes.is_attribute))
    };
    (order.missing_is_first && !marks_missing())
        .then_some("documents without a value sort first, and only an index whose path names the parent finds them")
}

/// The first of these indexes that gives the order.
#[must_use]
pub fn ordering_index<'i>(indexes: &'i [DeclaredIndex], order: &ValueOrder) -> Option<&'i DeclaredIndex> {
    let found = indexes.iter().find(|index| has_values(index, order) && why_not(index, order).is_none());
    found.filter(|_| why_no_index(order).is_none())
}
