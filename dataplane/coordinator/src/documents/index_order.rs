//! Which declared index has the values of a key in order, and can name every document in which the key fails or has no value.

use crate::documents::index_values::indexed_conditions;
use phoenixmldb_types::{DeclaredIndex, IndexType};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder, WantedValues};
use std::slice::from_ref;

/// Why no index can give this order, whatever its definition; `None`: one can.
pub(crate) fn why_no_index(order: &ValueOrder) -> Option<&'static str> {
    Some(match order.key_type {
        KeyType::Decimal | KeyType::Integer => {
            "the index cannot tell which numbers are decimals or integers; use number() instead"
        }
        _ if order.several_fail => {
            "the index cannot detect documents with several values, which are an error; use [1] to select the first"
        }
        _ if order.missing_is_first => "the index cannot find documents without a value, which sort first",
        KeyType::Double | KeyType::Date | KeyType::DateTime if order.wanted == WantedValues::Distinct => {
            "the index provides distinct values only as strings"
        }
        KeyType::Text | KeyType::Double | KeyType::Date | KeyType::DateTime => return None,
    })
}

/// The first of these indexes that gives the order.
#[must_use]
pub fn ordering_index<'i>(indexes: &'i [DeclaredIndex], order: &ValueOrder) -> Option<&'i DeclaredIndex> {
    // NaN is no number of an index. Only one without a type has it, as a text.
    let has_nan = |index: &DeclaredIndex| index.definition.value_type() == IndexType::Any;
    let has_values = |index: &DeclaredIndex| !indexed_conditions(from_ref(index), from_ref(&order.nodes)).is_empty();
    let found = indexes.iter().find(|index| has_values(index) && (!order.nan_is_first || has_nan(index)));
    found.filter(|_| why_no_index(order).is_none())
}
