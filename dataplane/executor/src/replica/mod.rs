//! A replica as queries read it.

pub(crate) mod dead_keys;
pub(crate) mod erasures;
pub(crate) mod feed;
pub(crate) mod reader;
pub(crate) mod recent_commits;
pub(crate) mod repair;
mod revisions;
pub(crate) mod shared_snapshot;
pub(crate) mod state;
