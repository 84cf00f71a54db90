//! Groups partial results that the host keeps on disk, one partition at a time.
//!
//! The planner turns a grouping into `for $part in $all group by …`. If the partial groups do not fit into memory, `$all`
//! holds a single item that refers to their partitions. No group spans two partitions, so each is grouped by itself.

use super::Evaluator;
use super::context::Env;
use crate::compile::plan::{Clause, Op, Slot};
use crate::shards::{Partitions, Row};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::function::{Array, Callable, Signature};
use phoenixmldb_xdm::types::SequenceType;
use phoenixmldb_xdm::{Atomic, Function, Item, QName, Sequence, size};
use std::any::Any;
use std::sync::Arc;

/// A function item only so that a slot can hold it. Queries cannot name that slot.
#[derive(Debug)]
struct PartitionsItem(Partitions);

impl Callable for PartitionsItem {
    fn name(&self) -> Option<&QName> {
        None
    }

    fn arity(&self) -> usize {
        0
    }

    fn signature(&self) -> Signature {
        Signature { params: Vec::new(), result: SequenceType::ANY }
    }

    fn call(&self, _: Vec<Sequence>, _: &mut dyn Any) -> Result<Sequence> {
        Err(fail("XPTY0004", "partial groups on disk can only be grouped"))
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

pub(super) fn partitions_value(partitions: Partitions) -> Sequence {
    Sequence::One(Item::Function(Function::Callable(Arc::new(PartitionsItem(partitions)))))
}

/// The partitions over which the clauses before a `group by` loop, and the slot that refers to them.
pub(super) fn partitions_of(before: &[Clause], env: &Env) -> Option<(Slot, Partitions)> {
    let [Clause::For { input, .. }] = before else { return None };
    // A prefetch yields its input unchanged, and then runs once for each partition.
    let input = if let Op::Prefetch(prefetch) = &input.op { &prefetch.input } else { input };
    let Op::Local(slot) = &input.op else { return None };
    let Sequence::One(Item::Function(Function::Callable(item))) = &env.slots[*slot] else { return None };
    item.as_any().downcast_ref::<PartitionsItem>().map(|item| (*slot, item.0.clone()))
}

impl Evaluator {
    /// Charges the budget for partial results.
    pub(super) fn hold_rows(&mut self, rows: &[Row]) -> Result<()> {
        self.charge(rows.len())?;
        self.hold(rows.iter().flatten().flatten().map(|value| size::ITEM_BYTES + size::of_atomic(value)).sum())
    }

    /// The partial groups of one partition, in the form that the body of their scan would give them.
    pub(super) fn load_partition(&mut self, partition: usize) -> Result<Sequence> {
        let resolver = self.dynamic.resolver.clone();
        let rows = resolver.shards().expect("only shards have partitions").partition(partition)?;
        self.hold_rows(&rows)?;
        Ok(rows_as_arrays(rows))
    }
}

pub(super) fn rows_as_arrays(rows: Vec<Row>) -> Sequence {
    let sequence = |values: Vec<Atomic>| values.into_iter().map(Item::Atomic).collect::<Sequence>();
    let array = |row: Row| Item::Function(Array::new(row.into_iter().map(sequence).collect()).into());
    rows.into_iter().map(array).collect()
}
