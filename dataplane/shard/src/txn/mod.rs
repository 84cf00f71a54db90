//! Transactions over several shards: two-phase commit in the manner of Percolator.
//!
//! A transaction reads at its start timestamp. Its writes stay with the coordinator until the commit, which goes like
//! this:
//!
//! 1. **Prepare** (Percolator: prewrite). Every shard with writes checks for conflicts, locks the documents, and stores
//!    their new versions out of sight.
//! 2. **Take a commit timestamp** from the oracle, after all locks are replicated.
//! 3. **Refresh**, for a serializable transaction only. Every shard checks that what the transaction has read is still the
//!    same at the commit timestamp.
//! 4. **Decide** (Percolator: commit the primary). The transaction record becomes committed. This is the commit point, and
//!    the client gets its answer.
//! 5. **Resolve** (Percolator: commit the secondaries). On every shard, the locks become versions that readers see.
//!
//! Three things differ from Percolator:
//!
//! - **The decision is a record of its own**, on one of the shards, the *anchor*; in Percolator it is the primary lock.
//!   The record is pending, committed or aborted, and it changes by compare-and-set while the anchor applies its log.
//! - **Readers do not wait for locks.** A reader that meets the lock of a pending transaction *pushes* the record: the
//!   transaction can then commit only above the reader's timestamp, and the reader goes on as if there were no lock.
//!   A strong get first gives the transaction a moment to finish.
//! - **Nobody has to wait for a dead coordinator.** A record has a deadline. After it, whoever meets a lock may abort
//!   the transaction, and the leader of each shard looks for such locks by itself.
//!
//! A transaction that has touched one shard only needs none of these steps. It commits in one log entry
//! ([`CommitOnePhase`](TxnCommand::CommitOnePhase)). So does one that writes to one shard and has read others: the leader
//! [holds](reservation::ReservationCommand::Hold) that entry during the refresh.
//!
//! The commit timestamp is taken after the locks for a reason. It is larger than the timestamp of every reader that has
//! read a document before the document was locked. So what these readers saw stays true.
//!
//! Percolator: Peng and Dabek, OSDI 2010. The record, and readers that push it, are also in CockroachDB: Taft et al.,
//! SIGMOD 2020.

pub mod basis;
pub mod command;
pub mod coordinator;
pub mod lock;
pub mod participant;
pub mod proposal;
pub mod record;
pub mod recovery;
pub mod reservation;
pub mod status;
pub mod unfinished;
pub mod validation;

pub use basis::{Basis, Seen};
pub use command::{Intent, NameRange, ReadSet, Receipt, TxnCommand};
pub use coordinator::{Action, CommitProtocol, Event, Verdict};
pub use lock::{Lock, Promise};
pub use status::TxnStatus;
