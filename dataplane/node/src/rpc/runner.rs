//! Runs the steps of one request in a transaction of their own: updates, endpoints, patches, batches and deployments.
//!
//! It owns the attempts. After a conflict, the next one queues for the contended documents, at their leader if that saves round
//! trips. After a failure of another node, it finds out whether the transaction has committed.

use super::attempt::{Attempt, Calls, Plan};
use super::forwarding::ForwardingRpc;
use phoenixmldb_coordinator::ConflictBackoff;
use phoenixmldb_proto::local::{Caller, Committed, Pending, Script, Transactions};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::BeginTransactionRequest;
use phoenixmldb_types::Code;
use std::sync::Arc;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

impl Transactions for ForwardingRpc {
    fn run(self: Arc<Self>, caller: Arc<dyn Caller>, script: Script) -> Pending<'static, Result<Committed, Problem>> {
        Box::pin(async move {
            let deadline = Instant::now() + script.timeout;
            let calls = Calls { rpc: self, caller, timeout: script.timeout, deadline };
            let mut attempt = Attempt { calls, script: &script, plan: Plan::AllSteps };
            let mut begin = BeginTransactionRequest {
                isolation: script.isolation.into(),
                timeout_ms: u64::try_from(script.timeout.as_millis()).ok(),
                read_only: false,
                request_digest: script.request_digest.clone(),
                write_id: script.write_id.clone(),
                will_retry: true,
                retry_of: String::new(),
                // Any other script makes several calls, each of which would be forwarded.
                at_leader: attempt.has_result(),
            };
            // An attempt that runs into the deadline would turn a clear conflict into an unknown outcome.
            let mut backoff = ConflictBackoff::until(deadline - script.timeout / 10);
            loop {
                let problem = match Box::pin(attempt.run(&mut begin)).await {
                    Err(problem) if problem.error.code == Code::TooLarge && attempt.may_skip() => {
                        attempt.plan = Plan::UseUpWriteId;
                        continue;
                    }
                    Err(problem) if matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted) => problem,
                    outcome => return outcome,
                };
                // Transaction IDs are unique, so they spread rivals like random numbers, and a simulation can replay them.
                if !backoff.pause_as(xxh3_64(begin.retry_of.as_bytes()) as u32).await {
                    return Err(problem);
                }
            }
        })
    }
}
