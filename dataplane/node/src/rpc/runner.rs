//! Runs the steps of one request in a transaction of their own: updates, endpoints, patches, batches and deployments.
//!
//! An update runs at the leader of its documents if they are known to be on one shard: from its write ID, from earlier updates of the same
//! kind, or from its own first conflict. It is forwarded once, as a whole and with a write ID, so it can run again here if that node fails.

use super::attempt::{Attempt, Plan, Source};
use super::context::RequestContext;
use super::endpoint_wire::{invocation_to_wire, may_forward};
use super::forwarding::{BEGIN, COMMIT, EXECUTE, ForwardingRpc, envelope, unpack};
use super::homes::RequestKind;
use super::transaction_id::TransactionId;
use super::transactions::TransactionRpc;
use super::wire::invalid;
use crate::transport::ForwardFailure;
use phoenixmldb_coordinator::ConflictBackoff;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{ForwardedCommit, ForwardedRequest, ForwardedUpdate};
use phoenixmldb_proto::local::{Caller, Committed, Output, Pending, Script, Step, Transactions, answered};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{BeginTransactionRequest, TransactionExecuteRequest, WriteId};
use phoenixmldb_types::{Code, Feature, MapNode};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;
use xxhash_rust::xxh3::xxh3_64;

/// Where an update should run: the leader, and a hash of its shard.
type Destination = (MapNode, u64);

enum Stopped {
    Failed(Problem),
    /// It has lost a conflict on a shard that another node leads.
    Moved(Destination),
}

fn begin_request(attempt: &Attempt) -> BeginTransactionRequest {
    let script = &attempt.script;
    BeginTransactionRequest {
        isolation: script.isolation.into(),
        timeout_ms: u64::try_from(script.timeout.as_millis()).ok(),
        request_digest: script.request_digest.clone(),
        write_id: attempt.write_id.clone(),
        will_retry: true,
        ..BeginTransactionRequest::default()
    }
}

/// Makes attempts on this node. After a conflict, the next one queues for the contended documents.
async fn attempts(mut attempt: Attempt, may_move: bool) -> Result<Committed, Stopped> {
    let mut begin = begin_request(&attempt);
    // An attempt that runs into the deadline would turn a clear conflict into an unknown outcome.
    let last_start = attempt.calls.deadline - attempt.script.timeout / 10;
    let mut backoff = ConflictBackoff::until(last_start);
    loop {
        let is_first = begin.retry_of.is_empty();
        let problem = match Box::pin(attempt.run(&mut begin)).await {
            Err(problem) if problem.error.code == Code::TooLarge && attempt.may_skip() => {
                attempt.plan = Plan::UseUpWriteId;
                continue;
            }
            Err(problem) if matches!(problem.error.code, Code::TxnConflict | Code::TxnAborted) => problem,
            outcome => return outcome.map_err(Stopped::Failed),
        };
        if problem.error.code == Code::TxnConflict && Instant::now() < last_start {
            let failed = TransactionId::parse(&begin.retry_of).ok().filter(|_| may_move);
            if let Some(destination) = failed.and_then(|it| attempt.calls.rpc.coordinator.leader_for_retry(it.handle)) {
                return Err(Stopped::Moved(destination));
            }
            // The first retry waits in the queue instead.
            if is_first && !begin.retry_of.is_empty() {
                continue;
            }
        }
        // Transaction IDs are unique, so they spread rivals like random numbers, and a simulation can replay them.
        if !backoff.pause_as(xxh3_64(begin.retry_of.as_bytes()) as u32).await {
            return Err(Stopped::Failed(problem));
        }
    }
}

async fn run_here(attempt: Attempt) -> Result<Committed, Problem> {
    attempts(attempt, false).await.map_err(|stopped| match stopped {
        Stopped::Failed(problem) => problem,
        Stopped::Moved(_) => unreachable!("it was not allowed to move"),
    })
}

impl TransactionRpc {
    /// Runs an update that another node has forwarded.
    pub(super) async fn run_forwarded(
        &self,
        context: RequestContext,
        request: TransactionExecuteRequest,
        ForwardedUpdate { begin, needs_replay }: ForwardedUpdate,
    ) -> Result<ForwardedCommit, Status> {
        let begin = BeginTransactionRequest::decode(begin).map_err(|error| invalid("begin", error))?;
        let script = Script {
            timeout: begin.timeout_ms.map_or(context.limit(), Duration::from_millis).min(context.limit()),
            needs_replay,
            request_digest: begin.request_digest.clone(),
            write_id: begin.write_id.clone(),
            ..Script::single(Step::Execute(request), begin.isolation())
        };
        let attempt = Attempt::new(self.clone(), Source::Peer(Box::new(context)), script);
        let Committed { commit, output, .. } = run_here(attempt).await.map_err(|problem| problem.error)?;
        let messages = if let Output::Messages(messages) = output { messages } else { Vec::new() };
        let messages = messages.iter().map(|message| message.encode_to_vec().into()).collect();
        Ok(ForwardedCommit { commit: commit.encode_to_vec().into(), messages })
    }
}

fn committed_from_wire(wire: ForwardedCommit) -> Result<Committed, Status> {
    let malformed = |error| PublicError::new(Code::Internal, format!("cannot decode a forwarded response: {error}"));
    let messages = wire.messages.into_iter().map(Message::decode).collect::<Result<Vec<_>, _>>().map_err(malformed)?;
    let output = if messages.is_empty() { Output::Omitted } else { Output::Messages(messages) };
    let warnings = super::attempt::warnings_of(&output).to_vec();
    Ok(Committed { commit: Message::decode(wire.commit).map_err(malformed)?, output, warnings })
}

impl ForwardingRpc {
    /// Has the leader run an update. Its three calls are admitted, audited and counted here. The outer error means that it has not
    /// answered.
    async fn forward_update(
        &self,
        attempt: &Attempt,
        request: &TransactionExecuteRequest,
        leader: &MapNode,
    ) -> Result<Result<Committed, Status>, ForwardFailure> {
        let calls = &attempt.calls;
        let admit = async { Ok([calls.admit(BEGIN).await?, calls.admit(EXECUTE).await?, calls.admit(COMMIT).await?]) };
        let [(_, begin), (context, execute), (_, commit)] = match admit.await {
            Ok(admitted) => admitted,
            Err(status) => return Ok(Err(status)),
        };
        let update = ForwardedUpdate {
            begin: begin_request(attempt).encode_to_vec().into(),
            // The leader cannot tell a write ID of this node from one of the client.
            needs_replay: attempt.may_skip(),
        };
        let invocation = context.invocation.as_deref().map(invocation_to_wire);
        let forwarded = ForwardedRequest { update: Some(update), invocation, ..envelope(&context, EXECUTE, request) };
        let mut failure = None;
        let call = async {
            let response = self.forwarder.call(leader, forwarded).await;
            let response = response.map_err(|error| failure = Some(error)).map_err(|()| Status::cancelled(""))?;
            committed_from_wire(unpack(response, context.coordinator.call())?)
        };
        let answer = calls.count(EXECUTE, Box::pin(call)).await.map(tonic::Response::into_inner);
        let audited = async {
            answered(&*begin, Ok(())).await?;
            let committed = answered(&*execute, answer).await?;
            execute.ended(None);
            let committed = calls.count(COMMIT, Box::pin(async { Ok(committed) })).await?.into_inner();
            answered(&*commit, Ok(committed)).await
        };
        let audited = audited.await;
        failure.map_or(Ok(audited), Err)
    }

    /// Runs an update at a leader, or here if that node fails.
    async fn run_at(
        &self,
        mut attempt: Attempt,
        request: &TransactionExecuteRequest,
        (leader, home): Destination,
    ) -> Result<Committed, Problem> {
        let has_write_id = attempt.write_id.is_some();
        attempt.write_id.get_or_insert_with(|| WriteId {
            session: self.new_session(),
            sequence: 1,
            home: Some(home),
            ..WriteId::default()
        });
        let mut committed = match Box::pin(self.forward_update(&attempt, request, &leader)).await {
            Ok(Err(status)) if PublicError::from(&status).code == Code::ShuttingDown => run_here(attempt).await?,
            Ok(answer) => answer?,
            Err(ForwardFailure::Unreachable) => run_here(attempt).await?,
            // No failure here rules out that the other node commits.
            Err(ForwardFailure::Lost(reason)) => run_here(attempt).await.map_err(|problem| {
                let (node, here) = (&leader.name, problem.error.message);
                let message =
                    format!("the update may have committed on {node} ({reason}), and has failed here: {here}");
                let help = "repeat it with the same Idempotency-Key or write ID; without one, read the documents first";
                Problem::new(Code::OutcomeUnknown, message).help(help)
            })?,
        };
        committed.commit.replayed &= has_write_id;
        Ok(committed)
    }

    async fn run_update(&self, attempt: Attempt, request: &TransactionExecuteRequest) -> Result<Committed, Problem> {
        let invocation = attempt.calls.invocation();
        let coordinator = self.coordinator();
        let may_move =
            invocation.as_deref().is_none_or(may_forward) && coordinator.require(Feature::ChainedCommits).is_ok();
        let kind = RequestKind::of(request, invocation.as_deref());
        let only_shard = || coordinator.router().shards().is_ok_and(|shards| shards.len() == 1).then_some(0);
        let home =
            attempt.write_id.as_ref().and_then(|id| id.home).or_else(only_shard).or_else(|| self.homes.get(kind));
        let destination = home.filter(|_| may_move).and_then(|home| Some((coordinator.other_leader(home)?, home)));
        let here = match destination {
            Some(destination) => Err(Stopped::Moved(destination)),
            None => attempts(attempt.clone(), may_move).await,
        };
        let mut committed = match here {
            Ok(committed) => committed,
            Err(Stopped::Moved(destination)) => self.run_at(attempt, request, destination).await?,
            Err(Stopped::Failed(problem)) => return Err(problem),
        };
        if committed.commit.documents > 0 && !committed.commit.replayed {
            self.homes.record(kind, committed.commit.home);
        }
        if let Output::Messages(messages) = &mut committed.output
            && let Some(summary) = messages.last_mut().and_then(|last| last.summary.as_mut())
            && committed.commit.documents > 0
        {
            summary.home = committed.commit.home;
        }
        Ok(committed)
    }
}

impl Transactions for ForwardingRpc {
    fn run(self: Arc<Self>, caller: Arc<dyn Caller>, script: Script) -> Pending<'static, Result<Committed, Problem>> {
        Box::pin(async move {
            let attempt = Attempt::new(self.local.clone(), Source::Gate(caller), script);
            match attempt.script.clone().query() {
                Some(request) => self.run_update(attempt, request).await,
                // The clients send a patch to its leader, and a batch is usually spread.
                None => run_here(attempt).await,
            }
        })
    }
}
