//! Lets the shards of one request read through one snapshot of the database.

use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_store::kv::{Caching, Cursor, Scan};
use phoenixmldb_store::{Cf, Kv, KvError, Snapshot};
use std::ops::Range;
use std::sync::Arc;

type Borrowed<'a> = Box<dyn Snapshot + 'a>;

self_cell::self_cell!(
    /// A snapshot together with its database.
    pub(crate) struct OwnedSnapshot {
        owner: Arc<dyn Kv>,
        #[covariant]
        dependent: Borrowed,
    }
);

#[derive(Default)]
pub(crate) struct SharedSnapshot(Mutex<Option<Arc<OwnedSnapshot>>>);

impl SharedSnapshot {
    /// A snapshot that was taken after the last call of [`Self::release`].
    pub(crate) fn get(&self, kv: &Arc<dyn Kv>) -> Arc<OwnedSnapshot> {
        let mut held = self.0.lock();
        held.take_if(|held| !Arc::ptr_eq(held.borrow_owner(), kv));
        held.get_or_insert_with(|| Arc::new(OwnedSnapshot::new(kv.clone(), |kv| kv.snapshot()))).clone()
    }

    pub(crate) fn release(&self) {
        drop(self.0.lock().take());
    }
}

impl Snapshot for OwnedSnapshot {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.borrow_dependent().get(cf, key)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.borrow_dependent().scan(cf, range)
    }

    fn get_uncached(&self, cf: Cf, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.borrow_dependent().get_uncached(cf, key)
    }

    fn cursor(&self, cf: Cf, range: Range<Vec<u8>>, caching: Caching) -> Box<dyn Cursor + '_> {
        self.borrow_dependent().cursor(cf, range, caching)
    }

    fn scan_backwards(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.borrow_dependent().scan_backwards(cf, range)
    }
}
