//! A replica as queries read it.
//!
//! | file | what |
//! |---|---|
//! | `reader` | reads the documents of a container at a timestamp, through the caches |
//! | `shared_snapshot` | one snapshot of the database for all shards of a request |
//! | `state` | detects that a snapshot has replaced the replica's state, or that versions have been removed |
//! | `recent_commits` | which documents have changed since a timestamp |
//! | `dead_keys` | shares the ranges of dead keys between readers |
//! | `feed` | the versions of a container in commit order |
//! | `repair` | replaces a damaged block with that of another replica |

pub(crate) mod dead_keys;
pub(crate) mod erasures;
pub(crate) mod feed;
pub(crate) mod reader;
pub(crate) mod recent_commits;
pub(crate) mod repair;
mod revisions;
pub(crate) mod shared_snapshot;
pub(crate) mod state;
