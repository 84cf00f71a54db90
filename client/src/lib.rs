//! The Rust client: connects to any node, learns the other nodes, and repeats failed calls safely.
//!
//! ```no_run
//! # async fn example() -> Result<(), phoenixmldb_client::ClientError> {
//! use phoenixmldb_client::{Client, ClusterClientOptions, LoadBalancing, RetryPolicy};
//! use std::time::Duration;
//!
//! let client = Client::new(ClusterClientOptions {
//!     nodes: vec!["node1:5432".into(), "node2:5432".into(), "node3:5432".into()],
//!     load_balancing: LoadBalancing::RoundRobin,
//!     retry_policy: RetryPolicy { max_retries: 3, retry_delay: Duration::from_millis(100), exponential_backoff: true },
//!     ..ClusterClientOptions::default()
//! })?;
//! client.put_document("orders", "o1.xml", "<order><total>12</total></order>").await?;
//! let results = client.query("count(collection('orders')//order)").await?;
//! println!("{}", results.items[0].text);
//! # Ok(()) }
//! ```
//!
//! A write carries a session and a number, and the shard remembers its outcome: repeated after a lost answer, the write
//! is applied once. Reads are repeated freely. A refusal that no repetition can change is returned at once.
//!
//! | file | what |
//! |---|---|
//! | [`documents`], [`indexes`], [`query`], [`admin`], [`access`] | the calls |
//! | [`transaction`] | several documents, all or nothing |
//! | [`streams`] | documents of up to 1 GiB, in little memory |
//! | [`options`], `connection_string` | what a caller can choose, also as one text |
//! | [`error`] | why a call has failed |
//! | `client` | the client, and how a call becomes attempts |
//! | `attempt` | one attempt, which also asks another node while the first one is silent |
//! | [`retry`] | which failures are repeated, and after how long |
//! | `encryption` | encrypted connections |
//! | `packed_items` | items of a result whose texts travel side by side |
//! | `pool` | a connection for each node, and which node is next |
//! | `leader_cache` | which node leads the shard of a document |
//! | `session` | numbers for writes |
//! | `sign_in` | who the client is |
//! | `confirmed` | the cluster as its majority has it, when some nodes are cut off |
//! | [`peer`] | calls to the raft port, before a node joins |
//!
//! `docs/from-csharp.md` lists the names of the C# client beside those of this one.

pub mod access;
pub mod admin;
mod attempt;
mod client;
mod confirmed;
mod connection_string;
pub mod documents;
mod encryption;
pub mod error;
pub mod indexes;
mod leader_cache;
mod limits;
pub mod options;
mod packed_items;
pub mod peer;
mod pool;
pub mod query;
pub mod retry;
mod session;
mod sign_in;
pub mod streams;
pub mod transaction;

#[cfg(test)]
mod attempts_test;

pub use client::Client;
pub use error::ClientError;
pub use options::{ClusterClientOptions, LoadBalancing, RetryPolicy, Tls};
pub use phoenixmldb_proto::{PublicError, admin as admin_v1, v1};
pub use phoenixmldb_types::{Code, Retry};
pub use sign_in::Credentials;
pub use transaction::{Transaction, TransactionOptions};

// Compiles the Rust code of these pages.
#[cfg(doctest)]
#[doc = include_str!("../../docs/from-csharp.md")]
struct FromCsharp;

#[cfg(doctest)]
#[doc = include_str!("../../docs/transactions.md")]
struct OfTransactions;
