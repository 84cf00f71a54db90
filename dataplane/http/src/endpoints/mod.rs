//! The code that is served under `/app`. It is stored as documents, so it is replicated and backed up like other data,
//! and the routes follow from those documents alone.

pub(crate) mod annotations;
pub(crate) mod application;
mod approval;
pub(crate) mod arguments;
mod basex;
pub(crate) mod catalog;
pub(crate) mod definition;
mod disposition;
pub(crate) mod input;
pub(crate) mod openapi;
pub(crate) mod output;
pub(crate) mod routing;
pub(crate) mod source;
pub(crate) mod table;
pub(crate) mod template;
pub(crate) mod unit;
pub(crate) mod views;

#[cfg(test)]
pub(crate) mod restxq_test;
