//! gRPC services of the data role. They turn messages into calls of the coordinator or the replicas, and answers into
//! messages.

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
mod homes;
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
mod statements;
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
