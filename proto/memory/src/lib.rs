//! Attributes real allocations to the requests that make them.
//!
//! ```text
//!  allocator ─► samples ─► the Account of the request on this thread ─► the node's ledger ─► wakes the memory governor
//!                                        └─► over its limit, or canceled: the request's next check fails
//! ```
//!
//! A block is charged to the request that allocated it until it is freed, on whichever thread, or until the request ends. So
//! code that allocates declares nothing. It only has to let the request stop: evaluation does so with every step, and other
//! long loops call [`check`].
//!
//! | file | what |
//! |---|---|
//! | `account`, `scope` | the memory of one request; which request a thread or a future works for |
//! | [`samples`] | which request owns which block |
//! | [`ledger`] | the total of all requests, and the limits that the node has set |
//! | [`holders`], [`cache`] | the memory that outlives requests; the cache that most of it is in |
//! | `shortage` | why a request cannot have more memory |
//! | `balance` | the counters of one request |
//!
//! Programs without the tracking allocator, such as the CLI, have no accounts, and every check succeeds.

mod account;
mod balance;
pub mod cache;
pub mod holders;
pub mod ledger;
pub mod limits;
pub mod samples;
mod scope;
mod shortage;

pub use account::{Account, Exemption};
pub use balance::Meter;
pub use scope::{Scoped, cancellation, check, check_finally, current, expect, inherit, request_bytes_max};
pub use shortage::Shortage;
