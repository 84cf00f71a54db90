//! Transactions of clients: opened, read and written in on one node, committed on all shards that they touch.
//!
//! ```text
//!  begin ────────► a start timestamp, and an empty buffer on this node
//!  put, delete ──► the buffer
//!  get, query ───► the buffer first, then the shards at the start timestamp
//!  commit ─┬─ one shard ───────► one entry of that shard's log
//!          └─ several shards ──► two-phase commit, decided on the shard of the first write
//! ```
//!
//! Until the commit a transaction holds no lock, and its reservations expire if its client or node has gone. Its
//! changes are only in the memory of this node. What a serializable transaction has read is remembered and checked at
//! the commit.

pub mod active;
pub(crate) mod at_leader;
pub(crate) mod attempt;
pub mod buffer;
pub(crate) mod calls;
pub(crate) mod chain;
pub(crate) mod commit;
pub(crate) mod containers;
pub(crate) mod idempotent;
pub(crate) mod outcome;
pub(crate) mod plan;
pub mod read_log;
pub(crate) mod replay;
pub(crate) mod reservations;
pub(crate) mod steps;
pub(crate) mod table;
pub(crate) mod two_phase;
pub(crate) mod validation;
pub mod work;
pub mod write_index;
