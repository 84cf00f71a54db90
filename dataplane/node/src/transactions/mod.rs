//! Transactions on the shards led here.

mod chain;
mod contention;
pub(crate) mod held;
pub(crate) mod locks;
mod records;
mod steps;
mod validation;
