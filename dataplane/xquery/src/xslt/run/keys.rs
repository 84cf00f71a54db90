//! The `key` function. The index of a tree is built when it is first needed.

use super::grouping::{KeyTable, keys_in};
use super::shared::KeyIndex;
use super::{Transformer, alone};
use crate::eval::Env;
use crate::xslt::plan::Key;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Node, QName, Sequence};
use std::sync::Arc;

fn normalize(key: &Key, values: &mut [Atomic]) {
    for value in values.iter_mut().filter(|value| key.compares_strings && value.as_text().is_none()) {
        *value = Atomic::string(value.to_str());
    }
}

impl Transformer<'_> {
    pub(in crate::xslt) fn key_named(&self, name: &QName) -> Result<usize> {
        let index = self.declared.key_names.get(name).copied();
        index.ok_or_else(|| fail("XTDE1260", format!("key {} is not declared; add an xsl:key", name.lexical())))
    }

    /// The nodes at or below `top` that have one of the values.
    pub(in crate::xslt) fn key(&mut self, index: usize, mut values: Vec<Atomic>, top: &Node) -> Result<Sequence> {
        let key = &self.declared.keys[index];
        let tree = &top.tree;
        if self.state().of_tree(tree).keys.try_insert(index, None).is_ok() {
            let shared = self.state().shared.clone();
            let mut build = || self.isolated(|this| this.build_index(key, top));
            let built = match shared.as_ref().and_then(|shared| shared.index(tree, index)) {
                Some(slot) => slot.get_or_compute(build),
                None => build(),
            };
            let keys = &mut self.state().of_tree(tree).keys;
            keys.remove(&index);
            keys.insert(index, Some(built?));
        }
        let Some(table) = &self.state().of_tree(tree).keys[&index] else {
            return Err(fail("XTDE0640", "the definition of a key depends on the key itself"));
        };
        normalize(key, &mut values);
        let mut found: Vec<&Arc<[u32]>> = keys_in(&values, key.is_composite).filter_map(|key| table.get(key)).collect();
        if let ([rows], 0) = (&found[..], top.pre) {
            return Ok(if rows.len() > 1 {
                Sequence::Nodes(tree.clone(), Arc::clone(rows))
            } else {
                Sequence::nodes(tree, rows)
            });
        }
        found.sort_unstable_by_key(|rows| rows.as_ptr());
        found.dedup_by_key(|rows| rows.as_ptr());
        let mut all = Vec::new();
        for rows in found {
            let rows = &rows[rows.partition_point(|pre| *pre < top.pre)..];
            all.extend_from_slice(&rows[..rows.partition_point(|pre| *pre <= top.pre + tree.size(top.pre))]);
        }
        all.sort_unstable();
        all.dedup();
        self.evaluator.charge(all.len())?;
        Ok(Sequence::nodes(tree, &all))
    }

    fn build_index(&mut self, key: &Key, node: &Node) -> Result<KeyIndex> {
        let held = self.budget().held_bytes();
        let mut table: KeyTable<Vec<u32>> = KeyTable::new(self.evaluator.comparison(&key.collation));
        let mut env = Env::new(key.definitions.iter().map(|definition| definition.slots).max().unwrap_or(0), None);
        for pre in 0..node.tree.len() {
            for definition in key.definitions.iter().map(|definition| &definition.code) {
                if !self.matches_row(&definition.pattern, &node.tree, pre, &mut env)? {
                    continue;
                }
                env.focus = alone(node.at(pre).into());
                let value = self.items(&definition.value, &mut env)?;
                if value.is_empty() && !key.is_composite {
                    continue;
                }
                let mut values = self.atomized(&value)?;
                normalize(key, &mut values);
                values.retain(|value| {
                    key.is_composite || value.as_text().is_some() || !value.to_double().is_some_and(f64::is_nan)
                });
                for value in keys_in(&values, key.is_composite) {
                    let rows = table.entry(value);
                    if rows.last() != Some(&pre) {
                        rows.push(pre);
                    }
                }
            }
        }
        let bytes = self.budget().held_bytes().saturating_sub(held);
        self.budget().shrink_to(held);
        self.retain(Some(&node.tree), bytes)?;
        Ok(Arc::new(table.map(Arc::from)))
    }
}
