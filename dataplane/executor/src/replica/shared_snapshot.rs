//! Lets the shards of one request read through one snapshot of the database and, if the request is short, through one cursor
//! for each family.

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

type BorrowedCursor<'a> = Box<dyn Cursor + 'a>;

self_cell::self_cell!(
    struct OwnedCursor {
        owner: Arc<OwnedSnapshot>,
        #[covariant]
        dependent: BorrowedCursor,
    }
);

#[derive(Default)]
pub(crate) struct SharedSnapshot {
    held: Mutex<Option<Arc<OwnedSnapshot>>>,
    /// Those that are not in use. `None` unless they are shared.
    cursors: Mutex<Option<Vec<(Cf, OwnedCursor)>>>,
}

/// Closes the shared cursors when it is dropped.
pub(crate) struct CursorSharing<'a>(&'a SharedSnapshot);

impl Drop for CursorSharing<'_> {
    fn drop(&mut self) {
        drop(self.0.cursors.lock().take());
    }
}

impl SharedSnapshot {
    /// A snapshot that was taken after the last call of [`Self::release`].
    pub(crate) fn get(&self, kv: &Arc<dyn Kv>) -> Arc<OwnedSnapshot> {
        let mut held = self.held.lock();
        held.take_if(|held| !Arc::ptr_eq(held.borrow_owner(), kv));
        held.get_or_insert_with(|| Arc::new(OwnedSnapshot::new(kv.clone(), |kv| kv.snapshot()))).clone()
    }

    pub(crate) fn release(&self) {
        drop(self.held.lock().take());
    }

    /// Cursors keep the database's write buffers in memory, so the caller must not wait for a client meanwhile.
    pub(crate) fn share_cursors(&self) -> CursorSharing<'_> {
        *self.cursors.lock() = Some(Vec::new());
        CursorSharing(self)
    }

    pub(crate) fn shares_cursors(&self) -> bool {
        self.cursors.lock().is_some()
    }

    /// Reads through the [shared cursor](Snapshot::unbounded_cursor) of a family. `None` if there is none or it has failed; the caller
    /// then opens its own.
    pub(crate) fn with_cursor<T>(
        &self,
        snapshot: &Arc<OwnedSnapshot>,
        cf: Cf,
        read: impl FnOnce(&mut dyn Cursor) -> Result<T, KvError>,
    ) -> Option<T> {
        let kept = self.cursors.lock().as_mut()?.extract_if(.., |(family, _)| *family == cf).next();
        let mut cursor = match kept {
            Some((_, cursor)) if Arc::ptr_eq(cursor.borrow_owner(), snapshot) => cursor,
            Some(_) | None => OwnedCursor::new(snapshot.clone(), |snapshot| snapshot.unbounded_cursor(cf)),
        };
        let found = cursor.with_dependent_mut(|_, cursor| read(&mut **cursor));
        if let Some(cursors) = &mut *self.cursors.lock() {
            cursors.push((cf, cursor));
        }
        found.ok()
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

    fn unbounded_cursor(&self, cf: Cf) -> Box<dyn Cursor + '_> {
        self.borrow_dependent().unbounded_cursor(cf)
    }

    fn scan_backwards(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        self.borrow_dependent().scan_backwards(cf, range)
    }
}
