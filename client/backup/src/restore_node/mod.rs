//! The steps that rebuild a node, or shards that have lost data, from a backup of the same cluster.

mod in_place;
mod missing;
mod refill;
mod stage;

pub use in_place::{is_running, replace_replicas};
pub use missing::{check_survivors, hidden_container};
pub use refill::Refill;
pub use stage::{POSTPONEMENT, stage};
