//! Collects the tuples of an `order by` clause, and passes them on in their order (XQuery 3.1 §3.12.8).

use super::context::Env;
use super::flwor::Sink;
use super::tuple_store::{StoredValue, TupleStore};
use super::{Evaluator, merge_sort, sorting};
use crate::compile::plan::{Clause, Plan, Slot, SortKey};
use crate::functions::higher_order::compare_keys;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, size};

pub(super) struct UnsortedTuples<'p> {
    keys: &'p [SortKey],
    bound: &'p [Slot],
    /// One for each key.
    columns: Vec<Vec<Option<Atomic>>>,
    /// In place of the columns, for a key with [`SortKey::is_list`].
    lists: Vec<Vec<Atomic>>,
    /// The values of all bound slots, tuple after tuple.
    values: Vec<StoredValue>,
    store: TupleStore,
    passed_max: usize,
}

impl UnsortedTuples<'_> {
    /// Passes on only this many of the sorted tuples.
    pub(super) fn keep_first(&mut self, tuples: u64) {
        self.passed_max = usize::try_from(tuples).unwrap_or(usize::MAX);
    }
}

impl Evaluator {
    pub(super) fn unsorted_tuples<'p>(&self, keys: &'p [SortKey], bound: &'p [Slot]) -> UnsortedTuples<'p> {
        UnsortedTuples {
            keys,
            bound,
            columns: vec![Vec::new(); keys.len()],
            lists: Vec::new(),
            values: Vec::new(),
            store: self.tuple_store(),
            passed_max: usize::MAX,
        }
    }

    /// Adds the tuples of the clauses that precede the `order by`.
    pub(super) fn add_tuples(
        &mut self,
        tuples: &mut UnsortedTuples<'_>,
        before: &[Clause],
        env: &mut Env,
    ) -> Result<()> {
        let UnsortedTuples { keys, bound, columns, lists, values, store, .. } = tuples;
        self.collect(before, env, &mut |this, env| {
            for (key, column) in keys.iter().zip(&mut *columns) {
                if key.is_list {
                    lists.push(this.eval(&key.key, env)?.atomize()?);
                } else {
                    column.push(this.sort_key(&key.key, env)?);
                }
            }
            this.hold(size::places(2 + keys.len() + bound.len()))?;
            values.extend(bound.iter().map(|slot| store.store(*slot, &env.slots[*slot])));
            Ok(true)
        })
    }

    /// Sends the sorted tuples through the clauses that follow the `order by`, none of which may sort or group.
    pub(super) fn each_sorted(
        &mut self,
        tuples: UnsortedTuples<'_>,
        after: &[Clause],
        env: &mut Env,
        sink: Sink<'_>,
    ) -> Result<bool> {
        let UnsortedTuples { keys, bound, columns, lists, mut values, mut store, passed_max } = tuples;
        let mut order = match keys {
            [key] if key.is_list => {
                let how = self.comparison(&key.collation);
                merge_sort(lists.len(), |a, b| self.charge(1).and_then(|()| compare_keys(&lists[a], &lists[b], &how)))?
            }
            _ => sorting::sorted_order(columns, keys, self.dynamic.implicit_zone(), &|steps| self.charge(steps))?,
        };
        drop(lists);
        order.truncate(passed_max);
        let places = |tuple: usize| tuple * bound.len()..(tuple + 1) * bound.len();
        let mut counts = vec![0; after.len()];
        self.with_sorted_memos(!store.has_released(), |this| {
            for (done, tuple) in order.iter().enumerate() {
                let held = this.dynamic.budget.held_bytes();
                let kept = this.kept_bytes;
                store.advance(order[done..].iter().map(|tuple| &values[places(*tuple)]))?;
                for (slot, value) in bound.iter().zip(&mut values[places(*tuple)]) {
                    env.slots[*slot] = store.restore(std::mem::take(value));
                }
                if !this.clauses(after, &mut counts, env, sink)? {
                    return Ok(false);
                }
                this.end_tuple(held, kept);
            }
            Ok(true)
        })
    }

    /// Evaluates a sort key. Untyped values become strings. Error: XPTY0004 for several values.
    fn sort_key(&mut self, plan: &Plan, env: &mut Env) -> Result<Option<Atomic>> {
        if let Some(node) = self.only_node(plan, env)
            && node.tree.json_value(node.pre).is_none()
        {
            return Ok(Some(Atomic::string(self.text_of(&node))));
        }
        Ok(match self.key_value(plan, env, |_, _| sorting::several_key_values("order by"))? {
            Some(Atomic::Untyped(text)) => Some(Atomic::string(text)),
            value => value,
        })
    }
}
