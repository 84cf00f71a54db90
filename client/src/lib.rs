//! The Rust client for PhoenixmlDb Cluster. It connects to any node, discovers the others, and retries failed requests
//! safely.
//!
//! ```no_run
//! # async fn example() -> Result<(), phoenixmldb_client::ClientError> {
//! use phoenixmldb_client::{Client, ClusterClientOptions, LoadBalancing, RetryPolicy};
//! use std::time::Duration;
//!
//! let client = Client::new(ClusterClientOptions {
//!     nodes: vec!["node1:5432".into(), "node2:5432".into(), "node3:5432".into()],
//!     load_balancing: LoadBalancing::Auto,
//!     retry_policy: RetryPolicy { max_retries: 3, retry_delay: Duration::from_millis(100), exponential_backoff: true },
//!     ..ClusterClientOptions::default()
//! })?;
//! client.put_document("orders", "o1.xml", "<order><total>12</total></order>").await?;
//! let results = client.query("count(collection('orders')//order)").await?;
//! println!("{}", results.items[0].text);
//! # Ok(()) }
//! ```
//!
//! Writes are idempotent: each carries a session ID and a sequence number, and the shard records its outcome, so a
//! write that is retried after a lost response is applied only once. Reads are retried freely. Non-retryable errors are
//! returned immediately.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`documents`], [`indexes`], [`query`], [`admin`], [`access`] | requests, by topic |
//! | [`transaction`] | atomic changes to multiple documents |
//! | [`applications`] | deployment of applications, endpoints and modules |
//! | [`load`] | storing any number of documents |
//! | [`bulk`] | updates of any number of documents, in resumable batches |
//! | [`changes`], [`versions`] | the change feed of a container, and the history of a document |
//! | [`rules`] | the schemas and default namespaces of a container |
//! | [`streams`] | streaming for documents of up to 1 GiB |
//! | [`options`], `connection_string` | configuration and connection strings |
//! | [`error`] | error types |
//! | `client` | the client and its retry loop |
//! | `attempt` | a single attempt, hedged to another node if the first is unresponsive |
//! | `history` | the failed attempts of a call, and the error that results |
//! | `fallback` | the fallback to a stale read when no node has a quorum |
//! | `read_calls` | the consistency that each attempt of a read sends |
//! | [`retry`] | retry classification and backoff |
//! | `encryption` | TLS connections |
//! | `packed_items` | decoding of packed result items |
//! | `pool` | the connection pool and load balancing |
//! | `probe` | asks a silent node whether it is still running |
//! | `connection` | the connection to one address, and the check of who answers there |
//! | `discovery` | learning the other nodes |
//! | `incarnation` | the header that restricts requests to the seeds' cluster |
//! | `kinship`, `sites`, `standby` | finding the primary of two clusters, and changing their roles |
//! | `deletions` | undeletes and purges |
//! | `multiplex` | the stream that small calls share |
//! | `leader_cache` | the cache of shard leaders |
//! | `session` | sequence numbers for idempotent writes |
//! | [`restore`] | storing the documents of a backup |
//! | `sign_in` | authentication |
//! | `confirmed` | the majority's view of the cluster during a partition |
//! | [`peer`] | requests to the Raft port before a node joins |
//! | `binary` | binary documents |
//! | `node_restore` | the calls behind `phoenixmldb-cluster restore-node`, those that verify backups and name directories, and the tasks of backups that the nodes write |
//! | `statistics` | size figures of a container |
//! | `transfer` | copying and moving documents inside the cluster, with their metadata |
//!
//! See `docs/develop/rust-client.md` for a guide, and `docs/develop/from-dotnet.md` for the equivalents of the .NET
//! client API.

pub mod access;
pub mod admin;
pub mod applications;
mod attempt;
pub mod binary;
pub mod bulk;
pub mod changes;
mod client;
mod confirmed;
mod connection;
mod connection_string;
mod deletions;
mod discovery;
pub mod documents;
mod encryption;
pub mod error;
mod fallback;
mod history;
mod incarnation;
pub mod indexes;
mod kinship;
mod leader_cache;
mod limits;
pub mod load;
mod multiplex;
mod node_restore;
pub mod options;
mod packed_items;
pub mod peer;
mod pool;
mod probe;
pub mod query;
mod read_calls;
pub mod restore;
pub mod retry;
pub mod rules;
mod session;
mod sign_in;
mod sites;
mod standby;
mod statistics;
pub mod streams;
pub mod transaction;
pub mod transfer;
pub mod versions;

#[cfg(test)]
mod attempts_test;
#[cfg(test)]
mod changes_test;
#[cfg(test)]
mod discovery_test;
#[cfg(test)]
mod fallback_test;

pub use admin::ContainerLayout;
pub use client::Client;
#[doc(hidden)]
pub use connection::site_channel;
pub use error::ClientError;
#[doc(hidden)]
pub use incarnation::LocalCalls;
pub use options::{ClusterClientOptions, LoadBalancing, RetryPolicy, Tls};
pub use phoenixmldb_proto::transform;
pub use phoenixmldb_proto::{ErrorClass, PublicError, admin as admin_v1, v1};
pub use phoenixmldb_proto::{states, violations};
pub use phoenixmldb_types::{Code, Retry};
pub use sign_in::{Credentials, TokenCallback};
pub use transaction::{Transaction, TransactionOptions};

// Compiles the Rust code of these pages.
#[cfg(doctest)]
#[doc = include_str!("../../docs/develop/from-dotnet.md")]
struct FromDotnet;

#[cfg(doctest)]
#[doc = include_str!("../../docs/develop/transactions.md")]
struct OfTransactions;

#[cfg(doctest)]
#[doc = include_str!("../../docs/develop/rust-client.md")]
struct RustClient;
