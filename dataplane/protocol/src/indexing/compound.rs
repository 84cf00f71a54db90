//! Chooses the compound index for a fragment, and the groups that it has to read.

use crate::indexing::groups::{groups, leading_indexes};
use crate::indexing::order::ordering_index;
use crate::indexing::values::indexed_conditions;
use crate::limits::COMPOUND_GROUPS_MAX;
use phoenixmldb_store::posting::{Group, Posting};
use phoenixmldb_types::DeclaredIndex;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::value_order::ValueOrder;
use std::collections::BTreeSet;
use std::slice::from_ref;

/// The entries of the values that a condition accepts. `None` unless the index answers it, and it is a test for equality.
pub(super) fn equal_values(index: &DeclaredIndex, condition: &Condition) -> Option<BTreeSet<Posting>> {
    let (_, ranges) = indexed_conditions(from_ref(index), from_ref(condition)).pop()?;
    let numbers = condition.equal_numbers.iter().flatten();
    let mut values = BTreeSet::from_iter(numbers.map(|number| Posting::number(index.key, *number)));
    for range in ranges {
        match range {
            ValueRange::Texts(Some(from), Some(to)) if from == to => values.extend([Posting::text(index.key, &from)]),
            ValueRange::Numbers(..) if condition.equal_numbers.is_some() => {}
            ValueRange::Texts(..) | ValueRange::Numbers(..) => return None,
        }
    }
    Some(values)
}

/// The groups of a compound index to which the conditions of a fragment confine it.
pub struct CompoundLookup {
    /// The index as it is within a group.
    pub index: DeclaredIndex,
    pub groups: Vec<Group>,
    /// The positions of the conditions that it answers.
    pub answered: BTreeSet<usize>,
    /// The only group, if it has the values in the order that the fragment wants.
    pub ordered_group: Option<Group>,
}

impl CompoundLookup {
    /// Prefers the index that gives the order, and then the one that answers the most conditions.
    #[must_use]
    pub fn best(indexes: &[DeclaredIndex], conditions: &[Condition], order: Option<&ValueOrder>) -> Option<Self> {
        let compound = indexes.iter().filter(|index| index.definition.is_compound());
        let usable = compound.filter_map(|index| Self::new(index, conditions, order));
        usable.max_by_key(|lookup| (lookup.ordered_group.is_some(), lookup.answered.len()))
    }

    fn new(compound: &DeclaredIndex, conditions: &[Condition], order: Option<&ValueOrder>) -> Option<Self> {
        let mut answered = BTreeSet::new();
        let mut leading = Vec::new();
        for index in leading_indexes(compound) {
            let equalities = conditions.iter().map(|condition| equal_values(&index, condition)).enumerate();
            let equalities = equalities.filter_map(|(position, values)| Some((position, values?)));
            let (position, values) = equalities.min_by_key(|(_, values)| values.len())?;
            answered.insert(position);
            leading.push(values);
        }
        let groups = groups(&leading, COMPOUND_GROUPS_MAX)?;
        let index = DeclaredIndex { definition: compound.definition.without_leading(), ..compound.clone() };
        let is_searched = |condition: &Condition| {
            groups.len().saturating_mul(condition.values.len()) <= COMPOUND_GROUPS_MAX
                && !indexed_conditions(from_ref(&index), from_ref(condition)).is_empty()
        };
        answered.extend((0..conditions.len()).filter(|position| is_searched(&conditions[*position])));
        let has_order = order.is_some_and(|order| ordering_index(from_ref(&index), order).is_some());
        let ordered_group = groups.first().copied().filter(|_| has_order && groups.len() == 1);
        Some(Self { index, groups, answered, ordered_group })
    }
}
