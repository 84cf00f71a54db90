//! Decides whether a join runs on the shards, and fetches the joined documents for them.

use crate::coordinator::Coordinator;
use crate::error::{CoordinatorError, engine_error};
use crate::limits::JOINED_BYTES_MAX;
use crate::query::compiled::CompiledQuery;
use crate::query::filters::Filters;
use crate::query::request::QueryRequest;
use crate::query::resolver::{ClusterResolver, ReadScope};
use crate::shards::transport::{Read, ReadConsistency};
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xquery::Resolver;
use phoenixmldb_xquery::distribute::{Fragment, Plan};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// All documents of a container, in the order of their names.
pub struct JoinedDocuments {
    pub documents: Sequence,
    /// It holds their share of the memory of all queries.
    _resolver: ClusterResolver,
}

impl Coordinator {
    /// Fetches the documents of a container. Blocks the thread, which must belong to the runtime without being one of its workers.
    pub fn joined_documents(
        &self,
        container: &str,
        read: Read,
        deadline: Instant,
    ) -> Result<JoinedDocuments, CoordinatorError> {
        let (default_container, writes) = (String::new(), Arc::default());
        let (restriction, transaction, allow_partial, is_updating) = (None, None, false, false);
        let scope = ReadScope {
            default_container,
            read,
            deadline,
            restriction,
            allow_partial,
            transaction,
            writes,
            is_updating,
            parts: None,
            filters: Filters::default(),
        };
        let resolver = ClusterResolver::new(self.clone(), scope);
        match resolver.collection(Some(container)) {
            Ok(documents) => Ok(JoinedDocuments { documents, _resolver: resolver }),
            Err(error) => Err(resolver.failure().unwrap_or_else(|| engine_error(&error, "", None))),
        }
    }

    /// Takes the first of the query's joins whose joined containers are the smaller side. Otherwise the query stays on this node,
    /// where it also gets the error of a container that does not exist, or that the caller may not read.
    pub(crate) async fn choose_join(&self, compiled: &mut CompiledQuery, request: &QueryRequest, limit: Duration) {
        let joins = std::mem::take(&mut compiled.joins);
        if joins.is_empty() {
            return;
        }
        compiled.plan =
            if request.shard_key.is_some() || request.allow_partial || request.consistency == ReadConsistency::Stale {
                Plan::Here("a join is pushed down only when it reads all shards, each with a quorum")
            } else {
                match self.smaller_side(joins, limit).await {
                    Ok(Some(plan)) => plan,
                    Ok(None) => {
                        Plan::Here("the first collection is the smaller one, or the others are too large to broadcast")
                    }
                    Err(_) => Plan::Here("the container sizes are unknown"),
                }
            };
    }

    async fn smaller_side(&self, joins: Vec<Plan>, limit: Duration) -> Result<Option<Plan>, CoordinatorError> {
        // Without a quorum the query has to go on soon, perhaps as a stale one.
        let this = self.for_reads(ReadConsistency::Auto);
        let mut bytes = BTreeMap::new();
        for plan in joins {
            let Some(Fragment { container, joined, .. }) = plan.fragment() else { continue };
            if joined.contains(container) {
                return Ok(Some(plan));
            }
            for name in joined.iter().chain([container]) {
                if !bytes.contains_key(name) {
                    let (_, (_, text_bytes)) = this.container(name, limit).await?;
                    bytes.insert(name.clone(), text_bytes);
                }
            }
            if joined.iter().map(|name| bytes[name]).sum::<u64>() <= JOINED_BYTES_MAX.min(bytes[container]) {
                return Ok(Some(plan));
            }
        }
        Ok(None)
    }
}
