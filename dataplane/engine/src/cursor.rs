//! A cursor that lends the keys and values of a RocksDB iterator.

use crate::{Db, RocksEngine};
use phoenixmldb_store::KvError;
use phoenixmldb_store::kv::{Cursor, Entry};
use rocksdb::DBRawIteratorWithThreadMode;

pub(crate) struct RocksCursor<'a> {
    pub(crate) engine: &'a RocksEngine,
    pub(crate) erasures: u64,
    pub(crate) iterator: DBRawIteratorWithThreadMode<'a, Db>,
}

impl Cursor for RocksCursor<'_> {
    fn seek(&mut self, key: &[u8]) {
        self.iterator.seek(key);
    }

    fn advance(&mut self) {
        self.iterator.next();
    }

    fn entry(&self) -> Result<Option<Entry<'_>>, KvError> {
        match self.iterator.item() {
            Some(entry) => Ok(Some(entry)),
            None => self.iterator.status().map(|()| None).map_err(self.engine.failed_since(self.erasures, "scanning")),
        }
    }

    fn key(&self) -> Result<Option<&[u8]>, KvError> {
        self.iterator.key().map_or_else(|| self.entry().map(|_| None), |key| Ok(Some(key)))
    }
}
