//! Hands the state of a shard, the *parent*, over to new shards, its *children*.
//!
//! ```text
//!  parent    serving ─► Frozen: serves, and is copied ─► Sealed: refuses everything
//!                          └── a newer epoch cancels
//!  child     new ─────► Closed: accepts only imports ───────────────────────────────► open: an ordinary shard
//! ```
//!
//! Children are opened only after the seal is committed, so at most one shard serves a hash.

mod command;
mod dirty_keys;
mod export;
mod state;
mod steps;

pub use command::{Import, Inheritance, Item, SplitCommand};
pub use dirty_keys::{DirtyKeys, KeySet};
pub use export::{ExportError, Page, Pass, erasure_item, inheritance, shared_items};
pub(crate) use export::{name_hash, placing_hash};
pub use state::{Fence, Progress, SplitState};
pub use steps::is_drained;
pub(crate) use steps::{apply, thaw};
