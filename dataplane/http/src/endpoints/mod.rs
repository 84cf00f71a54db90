//! Stored queries that are served under `/app`. They are documents of the container `xquery-endpoints`, so they are
//! replicated and backed up like other data, and the routes follow from that container's content.

pub(crate) mod catalog;
pub(crate) mod definition;
pub(crate) mod stored_source;
pub(crate) mod template;
