//! Remembers the updates whose documents the data model keeps on one shard, so that the next one can go to its leader.

use crate::limits::{HOME_ENTRY_BYTES, HOMES_BYTES_MAX};
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_proto::v1::TransactionExecuteRequest;
use phoenixmldb_xquery::web::Invocation;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Equal for requests that have the same home, if they have one. A collision costs a detour.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct RequestKind(u64);

impl RequestKind {
    pub(super) fn of(request: &TransactionExecuteRequest, invocation: Option<&Invocation>) -> Self {
        let options = request.options.as_ref();
        let parts = [
            request.query.as_bytes(),
            options.map_or("", |options| &options.default_container).as_bytes(),
            options.map_or("", |options| options.shard_key()).as_bytes(),
            invocation.map_or(&[][..], |invocation| &invocation.code.digest),
        ];
        Self(parts.into_iter().fold(0, |seed, part| xxh3_64_with_seed(part, seed)))
    }
}

pub(super) struct Homes(Cache<RequestKind, u64>);

impl Default for Homes {
    fn default() -> Self {
        Self(Cache::new("contention", HOMES_BYTES_MAX, HOME_ENTRY_BYTES))
    }
}

impl Homes {
    pub(super) fn get(&self, kind: RequestKind) -> Option<u64> {
        self.0.get(&kind)
    }

    pub(super) fn record(&self, kind: RequestKind, home: Option<u64>) {
        match home {
            _ if self.0.peek(&kind) == home => {}
            Some(home) => self.0.insert(kind, home, 0),
            None => self.0.remove(&kind),
        }
    }
}
