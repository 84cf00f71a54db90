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
//! | file | what |
//! |---|---|
//! | `work` | begin, get, put, delete and roll back |
//! | `commit` | starts the commit |
//! | `plan` | which shard changes and checks what |
//! | `idempotent` | transactions with a write id, of which at most one commits |
//! | `attempt`, `reservations` | what a retry inherits, and how it queues for contended documents |
//! | `at_leader` | moves a retry to the leader of its shard |
//! | `outcome` | what became of a transaction, asked of the shards |
//! | `two_phase` | drives a commit to its end, even if its client has gone |
//! | `validation` | has the shards check the reads of a serializable commit, which the anchor may hold meanwhile |
//! | `steps` | single steps of a transaction on one shard |
//! | `table` | the open transactions of a node, and how the last ones ended |
//! | `active` | one transaction: its state and its lock |
//! | `buffer` | what a transaction has written and read so far |
//! | `write_index` | finds the writes that a query has to read |
//! | `containers` | what the names of containers stand for in a transaction |
//! | `calls` | makes the calls of a transaction idempotent |
//!
//! Until the commit a transaction holds no lock, and its reservations expire if its client or node has gone. Its
//! changes are only in the memory of this node. What a serializable transaction has read is remembered and checked at
//! the commit.

pub mod active;
pub(crate) mod at_leader;
pub(crate) mod attempt;
pub mod buffer;
pub(crate) mod calls;
pub(crate) mod commit;
pub(crate) mod containers;
pub(crate) mod idempotent;
pub(crate) mod outcome;
pub(crate) mod plan;
pub(crate) mod reservations;
pub(crate) mod steps;
pub(crate) mod table;
pub(crate) mod two_phase;
pub(crate) mod validation;
pub mod work;
pub mod write_index;
