//! Joins that use the indexes that documents keep of their values.
//!
//! ```text
//!  probe `$person/@id` ─► its place ─► value ─┐   path_values::Values, from one path to the other, kept as well
//!  any other text ─────────────────────► value ─► places of keys ─► places of items
//! ```
//!
//! Possible when the items are all nodes on one path of a document and their keys are on one path, too. The index of
//! that path is then the table of the join, and every query can use it. Numbers have to be compared with untyped keys
//! as numbers, which the table of `joins.rs` does.

use super::Evaluator;
use super::context::Env;
use super::joins::Matches;
use super::path_summary::{MAPPED_VALUE_BYTES, worth_building};
use crate::compile::plan::{Join, Op, Step};
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::path_summary::PathId;
use phoenixmldb_xdm::path_values::{ValueMap, Values};
use phoenixmldb_xdm::{Atomic, Item, Sequence, Tree};
use std::sync::Arc;

/// The values of the path that probes come from, and how many probes were made without them.
#[derive(Clone, Default)]
pub(crate) struct Probes {
    values: Option<(PathId, Arc<Values>)>,
    missed: usize,
}

/// The keys of a join's items, as the document's index knows them.
pub(crate) struct KeptKeys {
    tree: Arc<Tree>,
    path: PathId,
    map: Arc<ValueMap>,
    /// For each key the place of its item; `None` when every item has exactly one key.
    owners: Option<Vec<u32>>,
}

impl KeptKeys {
    /// The places of the items with a key, ascending.
    pub(super) fn places(&self, value: u32) -> impl Iterator<Item = usize> + '_ {
        let mut last = None;
        let owner = |key: &u32| self.owners.as_ref().map_or(*key, |owners| owners[*key as usize]) as usize;
        // The keys of one item are neighbours.
        self.map.places(value).iter().map(owner).filter(move |place| last.replace(*place) != Some(*place))
    }

    pub(super) fn count(&self, value: u32) -> usize {
        if self.owners.is_none() { self.map.places(value).len() } else { self.places(value).count() }
    }
}

impl Evaluator {
    /// The keys of a join, if they are all nodes on one path of a document. With `only_known` only if their index is
    /// built already.
    pub(super) fn kept_keys(&mut self, join: &Join, input: &Sequence, only_known: bool) -> Option<KeptKeys> {
        let (Op::Path(Some(base), steps), Sequence::Nodes(tree, rows)) = (&join.key.op, input) else { return None };
        let (Op::Local(slot), [Step::Route(route, predicates)]) = (&base.op, &steps[..]) else { return None };
        if *slot != join.slot || !predicates.is_empty() || join.op != compare::Op::Eq {
            return None;
        }
        let summary = self.summary(tree)?;
        let from = summary.path_of(rows[0]);
        if !Arc::ptr_eq(summary.rows(from), rows) {
            return None;
        }
        let [path] = super::path_summary::targets(summary, tree, &[from], &route.steps)[..] else { return None };
        if only_known && summary.known_map(path).is_none() {
            return None;
        }
        let keys = summary.rows(path);
        if tree.has_json() && !keys.iter().all(|row| tree.is_identified_by_text(*row)) {
            return None;
        }
        let links = summary.links(from, &[path]);
        let mut owners = Vec::new();
        if keys.len() != rows.len() || (0..rows.len()).any(|item| links.below(item).len() != 1) {
            owners.reserve_exact(keys.len());
            for item in 0..rows.len() {
                let keys = links.below(item);
                // A value comparison raises an error for several keys.
                if keys.len() > 1 && !join.general {
                    return None;
                }
                owners.extend(keys.map(|_| u32::try_from(item).expect("an index of a row")));
            }
        }
        let bytes = MAPPED_VALUE_BYTES * keys.len() as u64 + size_of_val(&owners[..]) as u64;
        self.dynamic.budget.retain(bytes).ok()?;
        self.joins[join.id].retained_bytes += bytes;
        let map = summary.map(tree, path);
        let owners = Some(owners).filter(|owners| !owners.is_empty());
        Some(KeptKeys { tree: tree.clone(), path, map, owners })
    }

    /// The items that match the probe of the current tuple; `None` when the probe is not a single text.
    pub(super) fn find_kept(&mut self, keys: &Arc<KeptKeys>, join: &Join, env: &mut Env) -> Option<Matches> {
        let matches = |value: Option<u32>| match value {
            Some(value) => Matches::Kept(keys.clone(), value),
            None => Matches::Places(Vec::new()),
        };
        if let Some(node) = self.only_node(&join.probe, env) {
            // Only the keys of a tree with JSON have been checked for numbers with other spellings.
            let is_text = match keys.tree.has_json() {
                true => node.tree.is_identified_by_text(node.pre),
                false => node.tree.json_value(node.pre).is_none(),
            };
            if !is_text {
                return None;
            }
            if let Some((id, place)) = node.place
                && Arc::ptr_eq(node.tree, &keys.tree)
                && let Some(values) = self.probe_values(id, keys, join)
            {
                return Some(matches(values.get(place)));
            }
            return Some(matches(keys.map.value(&keys.tree, self.text_of(&node))));
        }
        let Op::Local(slot) = &join.probe.op else { return None };
        match &env.slots[*slot] {
            Sequence::One(Item::Atomic(value @ (Atomic::Untyped(_) | Atomic::String(..)))) => {
                let text = value.as_text().filter(|text| !keys.tree.has_json() || !json_number::is_respelled(text))?;
                Some(matches(keys.map.value(&keys.tree, text)))
            }
            _ => None,
        }
    }

    /// The values of the path that probes come from. They are read after enough probes, or used if the document has
    /// them already.
    fn probe_values(&mut self, id: usize, keys: &KeptKeys, join: &Join) -> Option<&Values> {
        let [path] = self.routes[id].paths[..] else { return None };
        let rows = self.routes[id].rows.len();
        let probes = &mut self.joins[join.id].probes;
        if probes.values.is_none() {
            probes.missed += 1;
            let is_worthwhile = probes.missed == worth_building(rows);
            let summary = self.summary(&keys.tree)?;
            let values = if is_worthwhile {
                let bytes = (size_of::<u32>() * rows) as u64;
                self.dynamic.budget.retain(bytes).ok()?;
                self.joins[join.id].retained_bytes += bytes;
                summary.values(&keys.tree, path, keys.path)
            } else if self.joins[join.id].probes.missed == 1 {
                summary.known_values(path, keys.path)?
            } else {
                return None;
            };
            self.joins[join.id].probes.values = Some((path, values));
        }
        let (from, values) = self.joins[join.id].probes.values.as_ref()?;
        (*from == path).then_some(&**values)
    }
}
