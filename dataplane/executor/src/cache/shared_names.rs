//! Lets decoded documents with the same names of elements and attributes share one table of them. In a container most do, and
//! the table of a small document takes more memory than the document.

use crate::limits::NAME_TABLES_MAX;
use parking_lot::Mutex;
use phoenixmldb_xdm::Tree;
use phoenixmldb_xdm::names::NameTable;
use std::collections::HashMap;
use std::sync::Arc;
use xxhash_rust::xxh3::Xxh3;

/// The tables by a hash of their names.
#[derive(Default)]
pub(crate) struct SharedNames(Mutex<HashMap<u64, Arc<NameTable>>>);

fn hash(table: &NameTable) -> u64 {
    let mut hasher = Xxh3::new();
    for name in table.all() {
        for part in [&name.prefix, &name.uri, &name.local] {
            hasher.update(part.as_bytes());
            // No name has this byte.
            hasher.update(&[0]);
        }
    }
    hasher.digest()
}

impl SharedNames {
    /// Gives a tree that nobody else has yet a shared table. Returns whether an earlier tree has the same one.
    pub(crate) fn share(&self, tree: &mut Arc<Tree>) -> bool {
        let Some(tree) = Arc::get_mut(tree) else { return false };
        let mut tables = self.0.lock();
        if tables.len() >= NAME_TABLES_MAX {
            tables.retain(|_, table| Arc::strong_count(table) > 1);
        }
        if tables.len() >= NAME_TABLES_MAX {
            return false;
        }
        let table = tables.entry(hash(tree.names())).or_insert_with(|| tree.name_table().clone());
        let is_first = Arc::ptr_eq(table, tree.name_table());
        tree.share_names(table);
        !is_first && Arc::ptr_eq(table, tree.name_table())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::{ParseOptions, parse_xml};

    #[test]
    fn documents_with_the_same_names_share_them() {
        let shared = SharedNames::default();
        let share = |text: &str| {
            let mut tree = parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
            let is_known = shared.share(&mut tree);
            (tree, is_known)
        };
        let (first, is_known) = share("<a b='1'><c/></a>");
        assert!(!is_known);
        let (second, is_known) = share("<a b='2'><c>3</c><c/></a>");
        assert!(is_known && Arc::ptr_eq(first.name_table(), second.name_table()));
        assert_eq!(second.string_value(0), "3");
        for other in ["<a><c/></a>", "<a xmlns='u' b='1'><c/></a>", "<c b='1'><a/></c>"] {
            assert!(!share(other).1, "{other}");
        }
    }
}
