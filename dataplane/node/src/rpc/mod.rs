//! gRPC services of the data role. They turn messages into calls of the coordinator or the replicas, and answers into
//! messages.
//!
//! | file | service | port |
//! |---|---|---|
//! | `documents` | `DocumentService` | client |
//! | `document_batches` | the responses to its batch reads | |
//! | `document_streams` | the pieces of its streams | |
//! | `page_token` | tokens of its lists | |
//! | `admission` | memory for large requests, before they are received | client |
//! | `containers` | `ContainerService` | client |
//! | `deletions` | `DeletionService` | client |
//! | `rules` | `RuleService` | client |
//! | `changes` | `ChangeService` | client |
//! | `indexes` | `IndexService` | client |
//! | `query` | `QueryService` | client |
//! | `query_limits` | the configured timeout and result limit | |
//! | `query_statistics` | its ranking of query shapes | |
//! | `forwarding` | `TransactionService`: serves each call here or forwards it | client |
//! | `forwarded` | `ForwardService`: its calls from other nodes | peer |
//! | `endpoint_wire` | the endpoint that such a call belongs to | |
//! | `transactions` | the calls themselves | |
//! | `runner`, `attempt` | whole transactions for the HTTP API, with their retries | |
//! | `transaction_id` | its ids, and whom a transaction belongs to | |
//! | `restore` | `RestoreService` | client |
//! | `seed` | `SeedService` | peer |
//! | `shard` | `ShardService`, for other nodes; they call it with `transport/` | peer |
//! | `shard_calls`, `shard_stream` | its calls, and the lasting streams that carry them | |

mod admission;
mod attempt;
mod changes;
mod containers;
mod context;
mod deletions;
mod describe;
mod document_batches;
mod document_streams;
mod documents;
mod endpoint_wire;
mod forwarded;
mod forwarding;
mod indexes;
mod page_token;
mod query;
mod query_limits;
mod query_statistics;
mod restore;
mod rules;
mod runner;
mod seed;
mod shard;
pub(crate) mod shard_stream;
mod transaction_id;
mod transactions;
mod wire;

pub(crate) use admission::Admission;
pub(crate) use changes::ChangeRpc;
pub use containers::ContainerRpc;
pub(crate) use deletions::DeletionRpc;
pub use documents::DocumentRpc;
pub use endpoint_wire::MediaTypeOf;
pub(crate) use forwarded::ForwardedRpc;
pub(crate) use forwarding::ForwardingRpc;
pub use indexes::IndexRpc;
pub use query::QueryRpc;
pub use query_limits::QueryLimits;
pub use restore::RestoreRpc;
pub(crate) use rules::RuleRpc;
pub use seed::SeedRpc;
pub use shard::ShardRpc;
pub use transactions::TransactionRpc;
