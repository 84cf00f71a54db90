//! The keys and global values that all transformations of a stylesheet share, because its documents never change.

use super::grouping::KeyTable;
use crate::xslt::constants::Constants;
use crate::xslt::plan::Declarations;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Sequence, Tree};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

/// The rows for each value of a key.
pub(super) type KeyIndex = Arc<KeyTable<Arc<[u32]>>>;

/// A value that the first transformation to need it computes, while the others wait.
pub(super) struct Lazy<T>(Mutex<Option<T>>);

impl<T: Clone> Lazy<T> {
    const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// An error is not kept, because it may be the limit of one request.
    pub(super) fn get_or_compute(&self, compute: impl FnOnce() -> Result<T>) -> Result<T> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*slot {
            Some(value) => Ok(value.clone()),
            None => Ok(slot.insert(compute()?).clone()),
        }
    }
}

pub(in crate::xslt) struct Shared {
    /// By index; `None` for a variable that varies.
    globals: Vec<Option<Lazy<Sequence>>>,
    /// By the serial number of a document and the index of a constant key.
    indexes: HashMap<u64, Vec<Option<Lazy<KeyIndex>>>>,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "the constants of {} documents", self.indexes.len())
    }
}

fn slots<T: Clone>(are_constant: &[bool]) -> Vec<Option<Lazy<T>>> {
    are_constant.iter().map(|is_constant| is_constant.then(Lazy::new)).collect()
}

impl Shared {
    pub(in crate::xslt) fn new<'a>(declared: &Declarations, documents: impl Iterator<Item = &'a Tree>) -> Self {
        let Constants { globals, keys } = Constants::of(declared);
        Self { globals: slots(&globals), indexes: documents.map(|tree| (tree.serial(), slots(&keys))).collect() }
    }

    pub(super) fn global(&self, index: usize) -> Option<&Lazy<Sequence>> {
        self.globals[index].as_ref()
    }

    pub(super) fn index(&self, tree: &Tree, key: usize) -> Option<&Lazy<KeyIndex>> {
        self.indexes.get(&tree.serial())?[key].as_ref()
    }
}
