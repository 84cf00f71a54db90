//! Makes a shard a copy of a part of another cluster, and hands the role of the primary over. [`phoenixmldb_types::site`] has the
//! roles of the clusters.
//!
//! ```text
//!  Open ─► Fenced ─► Reverting ─► Following ─► Open
//!                        ▲            │
//!                        └────────────┘  a promotion, or a new start
//! ```
//!
//! A following shard imports the versions of one shard of its primary, with their timestamps. Its resolved timestamp is its
//! position: it has all versions up to that.

mod command;
mod export;
mod page;
mod role;
mod steps;

pub use command::{Report, StandbyCommand};
pub use export::{Export, ExportRequest, Tombstone, purged, tombstones};
pub use page::{Floors, Page, Pass, PassKind, Pull, Purged};
pub use role::{Duty, Progress, Role};
pub(crate) use steps::{apply, refuses};
