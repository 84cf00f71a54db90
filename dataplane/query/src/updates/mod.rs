//! Turns the updates of a query into writes of its transaction.

pub(crate) mod addresses;
pub(crate) mod batch_scope;
pub(crate) mod documents;
pub(crate) mod size;
pub(crate) mod writes;
