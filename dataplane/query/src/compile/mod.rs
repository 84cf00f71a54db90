//! Compiles a query with the modules that are stored in the cluster, and caches the result.

pub(crate) mod cache;
pub(crate) mod compiled;
pub(crate) mod literals;
pub(crate) mod modules;
pub(crate) mod stylesheet_cache;
