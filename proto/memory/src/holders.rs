//! The registry of memory that outlives requests. The governor shrinks every holder before it cancels a request.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// How much the holders may keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Allowance {
    /// The part of their full size, which falls while the node is short of memory.
    pub percent: u64,
    /// The memory limit of the process.
    pub limit_bytes: u64,
}

/// Something that keeps memory beyond the end of a request.
pub trait Holder: Send + Sync {
    /// An estimate of what it holds.
    fn bytes(&self) -> u64;

    /// Gives up what exceeds the allowance, or may grow again. The default suits memory that ends with another holder's.
    fn resize(&self, _allowance: Allowance) {}
}

struct Registration {
    name: &'static str,
    holder: Weak<dyn Holder>,
}

static HOLDERS: Mutex<Vec<Registration>> = Mutex::new(Vec::new());

/// Lists a holder for as long as it exists. Several may share a name.
pub fn register<T: Holder + 'static>(name: &'static str, holder: &Arc<T>) {
    let mut holders = HOLDERS.lock();
    holders.retain(|known| known.holder.strong_count() > 0);
    holders.push(Registration { name, holder: Arc::<T>::downgrade(holder) });
}

/// The lock is released before a holder is called, because dropping an entry may drop another holder.
fn all() -> Vec<(&'static str, Arc<dyn Holder>)> {
    HOLDERS.lock().iter().filter_map(|known| Some((known.name, known.holder.upgrade()?))).collect()
}

/// Tells every holder a new allowance.
pub fn resize(allowance: Allowance) {
    all().iter().for_each(|(_, holder)| holder.resize(allowance));
}

/// What the holders keep, by name.
#[must_use]
pub fn bytes_by_name() -> BTreeMap<&'static str, u64> {
    let mut sizes = BTreeMap::new();
    for (name, holder) in all() {
        *sizes.entry(name).or_default() += holder.bytes();
    }
    sizes
}
