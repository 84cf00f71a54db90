//! The configuration of a node: flags over the environment over the JSON file over defaults. Both server programs share
//! it.
//!
//! | file | what |
//! |---|---|
//! | `flags`, `settings` | the flags of a node, and those of the cluster's settings |
//! | `file`, `section`, `addresses` | the JSON file: its keys, one object of it, and lists of other nodes |
//! | `json` | JSON with comments, and without conflicting keys |
//! | `dotnet` | the sections and variables of PhoenixmlDb for .NET |
//! | `log` | the level, format and destination of the log |
//! | `sources` | where each value comes from |
//! | `users`, `hashes` | users and roles in that file; which hashes of passwords are accepted |
//! | `http` | the host names and web origins that may use the HTTP API |
//! | `callers` | what a node asks of its callers beyond what the cluster asks |
//! | `proxies` | trusted proxies and the drain delay |
//! | `resources` | threads and caches |
//! | `tls_names` | the additional names of a node's certificate |
//! | `node`, `tls` | the result: what a node is started with |
//! | `show` | `config show` and `config validate` |
//! | `error`, [`limits`] | what is wrong with a value; bounds |

#![allow(missing_docs)] // only our own programs import this crate

mod addresses;
mod callers;
mod dotnet;
mod error;
mod file;
mod flags;
mod hashes;
mod http;
mod json;
pub mod limits;
mod log;
mod node;
mod proxies;
mod resources;
mod section;
mod settings;
mod show;
mod sources;
mod tls;
mod tls_names;
mod users;

pub use addresses::peers;
pub use callers::CallerRules;
pub use error::ConfigError;
pub use file::{FileConfig, NodeRole, slow_query_ms, txn_max_bytes};
pub use flags::NodeFlags;
pub use hashes::{HashKind, hash_kind};
pub use http::HttpRules;
pub use log::{LogConfig, LogFormat};
pub use node::ProcessConfig;
pub use resources::Resources;
pub use settings::check_settings;
pub use show::{ConfigVerb, add_recorded, run};
pub use sources::{Given, Origin, Row, Sources};
pub use tls::TlsConfig;
pub use tls_names::tls_names;
pub use users::GivenAccess;
