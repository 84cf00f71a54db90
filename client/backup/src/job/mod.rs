//! What backups, restores, imports and exports share: errors, progress reports, and bulk access to a cluster.

pub(crate) mod activity;
pub(crate) mod batches;
pub(crate) mod calls;
mod cluster;
pub(crate) mod configuration;
pub(crate) mod containers;
pub(crate) mod download;
mod error;
mod paths;
pub(crate) mod progress;
pub(crate) mod random;
pub mod rules;
mod shard_batches;
pub(crate) mod time_of_day;

pub use activity::Activity;
pub use batches::{Batch, BatchResponse, RESPONSE_BYTES_MAX};
pub use calls::{Calls, READS_MAX};
pub(crate) use cluster::lacks_whole_backups;
pub use cluster::{POLL, current_snapshot, patient, snapshot};
pub use containers::{apply_settings, define_labels, settings_of};
pub(crate) use error::NO_SPACE;
pub use error::{Cause, JobError, further_places, reason};
pub use paths::extended;
pub use progress::{Observer, Stage, Tally};
pub use shard_batches::ShardBatches;
pub use time_of_day::check_clocks;
