//! The values of one element or attribute in a segment of a projection, in order. The first query that wants this order makes it.

use crate::limits::SORTED_COLUMNS_MAX;
use parking_lot::Mutex;
use phoenixmldb_store::posting::Rank;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{NodeKind, QName, Tree};
use phoenixmldb_xquery::distribute::value_order::{KeyType, ValueOrder};
use std::collections::VecDeque;
use std::sync::Arc;

/// The place of a value among those of its type. `None`: it is NaN, or no value of the type.
pub(crate) fn rank(key_type: KeyType, text: &str) -> Option<Rank> {
    match key_type {
        KeyType::Text => Some(Rank::text(text)),
        _ => key_type.number(text).filter(|number| !number.is_nan()).map(Rank::number),
    }
}

/// What a column depends on. The direction of the order is not among it.
#[derive(PartialEq, Debug)]
struct ColumnKey {
    name: QName,
    is_attribute: bool,
    owner: Option<QName>,
    key_type: KeyType,
    is_converted: bool,
}

/// Rows of the segment's tree.
#[derive(Debug, Default)]
pub(crate) struct SortedColumn {
    /// The nodes that have a rank, the lowest first.
    pub(crate) ranked: Vec<u32>,
    /// The nodes whose value is NaN, or none of the type.
    unranked: Vec<u32>,
    /// Owners without such a node.
    missing: Vec<u32>,
    /// Owners with more than one.
    several: Vec<u32>,
}

impl SortedColumn {
    fn of(tree: &Tree, key: &ColumnKey) -> Self {
        let named = |name: &QName, kind: NodeKind| {
            let id = tree.names().find(name);
            (0..tree.len())
                .filter(move |row| tree.kind(*row) == kind && Some(tree.names().expanded(tree.name_id(*row))) == id)
        };
        let owners: Vec<u32> = key.owner.iter().flat_map(|owner| named(owner, NodeKind::Element)).collect();
        let (mut column, mut ranked, mut counts) = (Self::default(), Vec::new(), vec![0u8; owners.len()]);
        for row in named(&key.name, if key.is_attribute { NodeKind::Attribute } else { NodeKind::Element }) {
            if key.owner.is_some() {
                let Some(owner) = tree.parent(row).and_then(|parent| owners.binary_search(&parent).ok()) else {
                    continue;
                };
                counts[owner] = counts[owner].saturating_add(1);
            }
            // JSON numbers and `null` are not ordered by their text.
            let is_unordered = match tree.json_value(row) {
                Some(JsonValue::Number) => key.key_type == KeyType::Text && !key.is_converted,
                Some(JsonValue::Null) => true,
                None => false,
            };
            match rank(key.key_type, tree.string_value(row)).filter(|_| !is_unordered) {
                Some(rank) => ranked.push((rank, row)),
                None => column.unranked.push(row),
            }
        }
        for (owner, count) in owners.into_iter().zip(counts) {
            match count {
                0 => column.missing.push(owner),
                1 => {}
                _ => column.several.push(owner),
            }
        }
        ranked.sort_unstable();
        Self { ranked: ranked.iter().map(|(_, row)| *row).collect(), ..column }
    }

    /// The rows where the key may fail, or come first without a rank.
    pub(crate) fn exceptions(&self, order: &ValueOrder) -> impl Iterator<Item = u32> {
        let lists =
            [(&self.unranked, true), (&self.missing, order.missing_is_first), (&self.several, order.several_fail)];
        lists.into_iter().filter(|(_, counts)| *counts).flat_map(|(rows, _)| rows.iter().copied())
    }
}

/// The columns of one segment, the newest first.
#[derive(Debug, Default)]
pub(crate) struct SortedColumns(Mutex<VecDeque<(ColumnKey, Arc<SortedColumn>)>>);

impl SortedColumns {
    /// `tree` is that of the segment.
    pub(crate) fn get(&self, tree: &Tree, order: &ValueOrder) -> Arc<SortedColumn> {
        let (name, is_attribute, owner) = (order.nodes.name.clone(), order.nodes.is_attribute, order.owner.clone());
        let key = ColumnKey { name, is_attribute, owner, key_type: order.key_type, is_converted: order.is_converted };
        let mut kept = self.0.lock();
        if let Some((_, column)) = kept.iter().find(|(known, _)| *known == key) {
            return column.clone();
        }
        let column = Arc::new(SortedColumn::of(tree, &key));
        kept.truncate(SORTED_COLUMNS_MAX - 1);
        kept.push_front((key, column.clone()));
        column
    }
}
