//! The two ports of a node, and what every node serves on them.

pub mod advertise;
pub(crate) mod browsers;
mod cluster_header;
mod connections;
pub mod dispatch;
pub mod encryption;
pub mod health;
pub mod http;
pub(crate) mod multiplex;
pub(crate) mod oversized;
pub mod port;
pub(crate) mod proxies;
mod relocation;
mod repoll;
pub(crate) mod responses;
