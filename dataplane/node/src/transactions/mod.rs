//! Transactions on the shards led here.
//!
//! | file | what |
//! |---|---|
//! | `steps` | takes the steps of a transaction through the shard's log |
//! | `held` | keeps a commit in memory while its reads are validated |
//! | `validation` | checks that what a serializable transaction has read is unchanged |
//! | `locks` | resolves locks of other transactions that are in the way |
//! | `records` | reads what a shard knows of a transaction |

mod contention;
pub(crate) mod held;
pub(crate) mod locks;
mod records;
mod steps;
mod validation;
