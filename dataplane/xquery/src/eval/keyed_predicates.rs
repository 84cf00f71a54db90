//! Answers `$items[key = $value]` from an index of the keys, once the same predicate filters the same items again.
//!
//! The index only rules out items for which the comparison is false and raises no error. The predicate is evaluated as
//! written on the others.

use super::Evaluator;
use super::context::Env;
use super::loop_invariants::fingerprint;
use super::search_indexes::{Recent, ValueIndex, has_room_for_index};
use crate::compile::dependencies;
use crate::compile::plan::{FocusUse, Op, Plan, Predicate};
use crate::limits::{HASHED_ITEMS_MIN, KEYED_PREDICATES_MAX, KEYS_PER_ITEM_MAX};
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Limit, Sequence, Tree};
use std::sync::Arc;

/// Identifies a comparison, and the items that it filters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Search {
    /// Its address and its place in the text, since a plan may be a temporary copy.
    comparison: (usize, u32, u32),
    items: Items,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Items {
    /// By fingerprint, so that items which are filtered once are not held.
    Sequence(u64),
    /// What a route reaches is determined by its first and last row and their number.
    Rows { tree: u64, first: u32, last: u32, count: usize },
}

pub(super) struct KeyIndex {
    /// The items of an [`Items::Sequence`].
    items: Option<Sequence>,
    keys: ValueIndex,
    /// The place of the item of each key.
    owners: Vec<usize>,
    is_key_left: bool,
}

pub(super) type KeyIndexes = Recent<Search, KeyIndex>;

/// The conditions that all have to hold, as far as the predicates do not count positions.
fn conjuncts(predicates: &[Predicate]) -> impl Iterator<Item = &Plan> {
    let conditions = predicates.iter().map_while(|predicate| match predicate {
        Predicate::Condition(plan) | Predicate::Lookup { condition: plan, .. } => Some(plan),
        Predicate::Position(_) | Predicate::Last | Predicate::General(_) => None,
    });
    conditions.flat_map(|plan| if let Op::And(parts) = &plan.op { &parts[..] } else { std::slice::from_ref(plan) })
}

fn is_literal(plan: &Plan) -> bool {
    match &plan.op {
        Op::Sequence(parts) => parts.iter().all(|part| matches!(part.op, Op::Const(_))),
        op => matches!(op, Op::Const(_)),
    }
}

/// The first test for equality in some predicates whose value may change.
#[derive(Clone, Copy)]
struct Equality<'p> {
    predicates: &'p [Predicate],
    plan: &'p Plan,
    left: &'p Plan,
    right: &'p Plan,
    is_general: bool,
}

impl<'p> Equality<'p> {
    fn of(predicates: &'p [Predicate]) -> Option<Self> {
        conjuncts(predicates).find_map(|plan| {
            let (Op::GeneralCompare(compare::Op::Eq, left, right, None)
            | Op::ValueCompare(compare::Op::Eq, left, right, None)) = &plan.op
            else {
                return None;
            };
            let varies = [left, right].iter().all(|side| !is_literal(side));
            varies.then_some(Self {
                predicates,
                plan,
                left,
                right,
                is_general: matches!(plan.op, Op::GeneralCompare(..)),
            })
        })
    }

    /// The conditions before it.
    fn guards(self) -> impl Iterator<Item = &'p Plan> {
        conjuncts(self.predicates).take_while(move |plan| !std::ptr::eq(*plan, self.plan))
    }

    /// Whether the left side is the key. `None` unless one side depends only on the item, and the other not on it.
    fn is_key_left(self) -> Option<bool> {
        let (left, right) = (dependencies(self.left), dependencies(self.right));
        let is_key_left = right.focus == FocusUse::No;
        let (key, probe) = if is_key_left { (&left, &right) } else { (&right, &left) };
        let is_repeatable = [key, probe].iter().all(|side| side.pure && !side.fixed);
        // Conditions that depend only on the item have raised their errors in the first search.
        let is_first = self.guards().map(dependencies).all(|found| found.free.is_empty() && found.pure && !found.fixed);
        (is_first && is_repeatable && key.free.is_empty() && probe.focus == FocusUse::No).then_some(is_key_left)
    }
}

/// `None` for an error that the predicate raises again if it is the query's.
fn unless_failed<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if Limit::of(&error).is_some() => Err(error),
        result => Ok(result.ok()),
    }
}

impl Evaluator {
    /// The items that may pass the predicates.
    pub(super) fn candidate_items(
        &mut self,
        items: Sequence,
        predicates: &[Predicate],
        env: &mut Env,
    ) -> Result<Sequence> {
        let is_long = items.len() >= HASHED_ITEMS_MIN && !matches!(items, Sequence::Range(..));
        let Some(equality) = is_long.then(|| Equality::of(predicates)).flatten() else { return Ok(items) };
        let index = self.key_index(equality, Items::Sequence(fingerprint(&items)), || items.clone(), env)?;
        let Some(index) = index.filter(|index| index.items.as_ref().is_some_and(|known| known.is_same(&items))) else {
            return Ok(items);
        };
        Ok(match self.matching_places(&index, equality, env)? {
            Some(places) => places.into_iter().filter_map(|place| items.get(place)).collect(),
            None => items,
        })
    }

    /// Of the rows that a route has reached, those that may pass the predicates.
    pub(super) fn candidate_rows(
        &mut self,
        tree: &Arc<Tree>,
        rows: &[u32],
        predicates: &[Predicate],
        env: &mut Env,
    ) -> Result<Vec<u32>> {
        if rows.len() >= HASHED_ITEMS_MIN
            && let ([first, .., last], Some(equality)) = (rows, Equality::of(predicates))
            && let items = (Items::Rows { tree: tree.serial(), first: *first, last: *last, count: rows.len() })
            && let Some(index) = self.key_index(equality, items, || Sequence::nodes(tree, rows), env)?
            && let Some(places) = self.matching_places(&index, equality, env)?
        {
            return Ok(places.into_iter().map(|place| rows[place]).collect());
        }
        Ok(rows.to_vec())
    }

    fn key_index(
        &mut self,
        equality: Equality<'_>,
        items: Items,
        all: impl FnOnce() -> Sequence,
        env: &mut Env,
    ) -> Result<Option<Arc<KeyIndex>>> {
        // The plans of other programs may be freed while the query runs.
        if self.home != 0 || self.program.stylesheet.is_some() {
            return Ok(None);
        }
        let Plan { span, .. } = equality.plan;
        let search = Search { comparison: (std::ptr::from_ref(equality.plan).addr(), span.start, span.end), items };
        let mut indexes = std::mem::take(&mut self.key_indexes);
        let mut failure = None;
        let build =
            || self.build_key_index(equality, items, all(), env).map_err(|error| failure = Some(error)).ok().flatten();
        let index = indexes.get(KEYED_PREDICATES_MAX, |known| *known == search, || search, build);
        self.key_indexes = indexes;
        failure.map_or(Ok(index), Err)
    }

    fn build_key_index(
        &mut self,
        equality: Equality<'_>,
        items: Items,
        all: Sequence,
        env: &mut Env,
    ) -> Result<Option<KeyIndex>> {
        let Some(is_key_left) = equality.is_key_left().filter(|_| has_room_for_index(&self.dynamic.budget, &all))
        else {
            return Ok(None);
        };
        let key = if is_key_left { equality.left } else { equality.right };
        let keys_max = all.len().saturating_mul(KEYS_PER_ITEM_MAX);
        let (mut keys, mut owners, mut place, mut is_too_large) = (Vec::new(), Vec::new(), 0, false);
        let held = self.dynamic.budget.held_bytes();
        let evaluated = self.for_each_focus(&all, env, |this, env| {
            if !is_too_large {
                // A guard may keep the key from being evaluated for an item on which that would fail or never end.
                let passes = equality
                    .guards()
                    .try_fold(true, |all, guard| if all { this.truth(guard, env) } else { Ok(false) })?;
                let value = if passes { this.eval(key, env)? } else { Sequence::Empty };
                // The length is checked first, because a range takes no memory until it is atomized.
                is_too_large = keys.len().saturating_add(value.len()) > keys_max;
                keys.extend(if is_too_large { Vec::new() } else { value.atomize()? });
                this.dynamic.budget.shrink_to(held);
                owners.resize(keys.len(), place);
                place += 1;
            }
            Ok(())
        });
        // A value comparison fails for an item with several keys.
        if unless_failed(evaluated)?.is_none()
            || is_too_large
            || !equality.is_general && owners.windows(2).any(|pair| pair[0] == pair[1])
        {
            return Ok(None);
        }
        let items = matches!(items, Items::Sequence(_)).then_some(all);
        Ok(ValueIndex::new(keys).map(|keys| KeyIndex { items, keys, owners, is_key_left }))
    }

    /// The ascending places of the items whose keys may equal the other side. `None`: all have to be compared.
    fn matching_places(
        &mut self,
        index: &KeyIndex,
        equality: Equality<'_>,
        env: &mut Env,
    ) -> Result<Option<Vec<usize>>> {
        let probe = if index.is_key_left { equality.right } else { equality.left };
        let probes = unless_failed(self.eval(probe, env))?.filter(|probes| !matches!(probes, Sequence::Range(..)));
        let Some(probes) = probes.and_then(|probes| probes.atomize().ok()) else { return Ok(None) };
        let mut places = Vec::new();
        for probe in &probes {
            let is_comparable = equality.is_general || probes.len() == 1 && index.keys.has_only_type_of(probe);
            let Some(candidates) = index.keys.candidates(probe).filter(|_| is_comparable) else { return Ok(None) };
            places.extend(candidates.map(|(key, _)| index.owners[key]));
            if places.len() > index.owners.len() {
                return Ok(None);
            }
        }
        self.charge(probes.len() + places.len())?;
        places.sort_unstable();
        places.dedup();
        Ok(Some(places))
    }
}
