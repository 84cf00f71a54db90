//! Groups tuples by the cells of their keys. Equal keys in different cells stay apart until the coordinator groups them.

use super::batch::{Batch, Collector, ResultRow};
use super::cells::{Address, Cell, Cells, members, take_member, take_members};
use super::searches::statistics_of;
use crate::limits::BATCH_GROUPS_MAX;
use hashbrown::{DefaultHashBuilder, HashTable};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xquery::distribute::columnar::Aggregate;
use std::hash::BuildHasher;

#[derive(Clone, Default)]
struct Operand {
    count: i64,
    values: Vec<Cell>,
}

struct Group {
    document: u32,
    keys: Box<[Cell]>,
    operands: Vec<Operand>,
}

pub(super) struct Groups<'p> {
    keys: usize,
    /// The last node of each guard.
    guards: Vec<Option<Address>>,
    aggregates: &'p [Aggregate],
    is_ordered: bool,
    /// In the order of their first tuples.
    groups: Vec<Group>,
    numbers: HashTable<usize>,
    hasher: DefaultHashBuilder,
}

impl<'p> Groups<'p> {
    pub(super) fn new(keys: usize, guards: usize, aggregates: &'p [Aggregate], is_ordered: bool) -> Self {
        Self {
            keys,
            guards: vec![None; guards],
            aggregates,
            is_ordered,
            groups: Vec::new(),
            numbers: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
        }
    }

    fn check_guards(&mut self, mut rows: &[Cell]) -> Option<()> {
        self.guards.fill(None);
        while !rows.is_empty() {
            take_members(&mut rows, self.keys);
            for last in &mut self.guards {
                for item in take_member(&mut rows) {
                    let Cell::Node(node) = *item else { return None };
                    last.replace(node).is_none_or(|last| last.precedes(node)).then_some(())?;
                }
            }
            take_members(&mut rows, self.aggregates.len());
        }
        Some(())
    }
}

impl Collector for Groups<'_> {
    fn add(&mut self, document: u32, mut rows: &[Cell], _: &Cells<'_>) -> Option<()> {
        if !self.guards.is_empty() {
            self.check_guards(rows)?;
        }
        let Self { groups, numbers, hasher, aggregates, is_ordered, .. } = self;
        while !rows.is_empty() {
            let keys = take_members(&mut rows, self.keys);
            let hash = hasher.hash_one(keys);
            let known = match is_ordered {
                true => groups
                    .last()
                    .filter(|last| last.document == document && *last.keys == *keys)
                    .map(|_| groups.len() - 1),
                false => numbers.find(hash, |number| *groups[*number].keys == *keys).copied(),
            };
            let number = known.unwrap_or(groups.len());
            if number == groups.len() {
                groups.push(Group {
                    document,
                    keys: keys.into(),
                    operands: vec![Operand::default(); aggregates.len()],
                });
                if !*is_ordered {
                    numbers.insert_unique(hash, number, |number| hasher.hash_one(&*groups[*number].keys));
                }
            }
            take_members(&mut rows, self.guards.len());
            for (operand, aggregate) in groups[number].operands.iter_mut().zip(*aggregates) {
                match (aggregate, take_member(&mut rows)) {
                    (Aggregate::Count | Aggregate::Exists(_), [Cell::Integer(count)]) => operand.count += count,
                    (Aggregate::First, _) if !operand.values.is_empty() => {}
                    (Aggregate::Last, values @ [_, ..]) => values.clone_into(&mut operand.values),
                    (_, values) => operand.values.extend_from_slice(values),
                }
            }
        }
        Some(())
    }

    fn is_full(&self) -> bool {
        self.groups.len() >= BATCH_GROUPS_MAX
    }

    fn finish(self, cells: &mut Cells<'_>) -> Option<Batch> {
        let mut rows = Vec::with_capacity(self.groups.len());
        for Group { document, keys, operands } in self.groups {
            let mut columns = Vec::with_capacity(self.keys + operands.len());
            for key in members(&keys) {
                columns.push(cells.values(key)?);
            }
            for (operand, aggregate) in operands.iter().zip(self.aggregates) {
                columns.push(match *aggregate {
                    Aggregate::Count => vec![Atomic::integer(operand.count)],
                    Aggregate::Exists(exists) => vec![Atomic::Boolean((operand.count > 0) == exists)],
                    Aggregate::Statistics => vec![statistics_of(&operand.values)],
                    Aggregate::Call(call) => cells.aggregate(call, &operand.values)?,
                    Aggregate::First | Aggregate::Last => cells.values(operand.values.get(1..).unwrap_or_default())?,
                });
            }
            rows.push(ResultRow { document, keys: columns, items: 1, is_plain: false });
        }
        Some(Batch { rows, ..Batch::default() })
    }
}
