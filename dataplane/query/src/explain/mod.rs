//! The operator tree of a query, with estimates or with what has happened.

pub(crate) mod choice;
pub(crate) mod indexes;
pub(crate) mod scaling_advice;
pub(crate) mod spread_read;
pub(crate) mod statistics;
pub(crate) mod tree;
