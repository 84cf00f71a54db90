//! The rules of one shard: what its log may contain, and what each entry does. Pure: no network, no disk, no clock.
//!
//! ```text
//!  request ─► leader: latch, timestamp ─► ShardCommand ─► Raft ─► apply(command, state) ─► Outcome ─► answer
//!                                          (log entry)            on every replica
//! ```
//!
//! | file | what is in it |
//! |---|---|
//! | [`command`], [`change`] | what the log contains |
//! | `actor` | checks the labels of a writer |
//! | [`entry`] | an encoded command that waits for its timestamp |
//! | [`apply`](mod@apply) | applies one command; start here |
//! | [`outcome`] | what a command did, or why it was refused |
//! | [`txn`] | transactions over several shards: two-phase commit |
//! | [`session`] | a repeated write is applied once |
//! | [`read`] | documents at a timestamp |
//! | [`uploads`] | the blocks of a large document arrive in many entries |
//! | [`safe_point`] | the oldest timestamp that can be read |
//! | [`retention`] | containers with a longer history, or with an expiry |
//! | [`purge`] | erases the history of deleted documents |
//! | [`columns`] | installs and removes the columns of a container |
//! | [`schema_fence`] | rejects puts that were validated against earlier schemas |
//! | [`value_directories`] | adds the entries of a build, and removes those of a dropped index |
//! | [`age`] | how old a version certainly is, whatever clocks have done |
//! | [`containers`] | a deleted container stays deleted |
//! | [`oracle`] | the oracle, which gives out timestamps |
//! | [`snapshot`] | copies a shard to another replica |
//! | [`split`] | hands a shard's state over to new, smaller shards |
//! | [`standby`] | copies a shard to another cluster, and hands the role of the primary over |
//! | [`meta`] | timestamps and hash range of the shard itself |
//! | `encoding` | fields that several encodings share |
//! | `migrations` | what the logs and records of earlier releases lack |
//! | [`limits`] | bounds |
//! | `erasure` | tracks purged data until it has left the files of every replica |
//! | `features` | which shard commands a replica of the previous release cannot apply |
//! | `indexes` | indexes that were declared after their container was created |
//! | `stored_result` | the label of a result that is stored for retries |
//!
//! The leader checks a command before it proposes it, which only saves work: [`apply()`] checks everything again, on
//! every replica. A request that breaks a rule gets an [`Outcome`]. A [`KvError`](phoenixmldb_store::KvError) means
//! that the state is damaged, and the replica has to stop.
#![allow(missing_docs)] // Only crates of this workspace import this one: a comment that repeats a name helps nobody.

mod actor;
pub mod age;
pub mod apply;
pub mod change;
pub mod columns;
pub mod command;
pub mod containers;
mod encoding;
pub mod entry;
pub mod erasure;
mod features;
pub mod indexes;
pub mod limits;
pub mod meta;
mod migrations;
pub mod oracle;
pub mod outcome;
pub mod purge;
pub mod read;
pub mod retention;
pub mod safe_point;
pub mod schema_fence;
pub mod session;
pub mod snapshot;
pub mod split;
pub mod standby;
pub mod stored_result;
pub mod txn;
pub mod uploads;
pub mod value_directories;

pub use apply::apply;
pub use change::{Change, Dates, Precondition, SessionStamp, WriteOp};
pub use command::ShardCommand;
pub use outcome::{Committed, Delegation, Outcome, Refusal, Written};
