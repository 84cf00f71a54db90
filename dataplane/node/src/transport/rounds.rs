//! Joins the quick reads that one request sends to several shards of a node into one call, and serves such a call.
//!
//! A round only saves messages. A read that it leaves unanswered becomes a call of its own, which reports what is wrong.

use crate::limits::{ROUND_BYTES_MAX, ROUND_MS_MAX, ROUND_READS_MAX};
use futures::channel::oneshot;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::shard_response::Answer;
use phoenixmldb_proto::internal::{RoundRequest, RoundResponse, ShardRequest, ShardResponse};
use prost::Message;
use std::collections::HashMap;
use std::task::Poll;
use std::time::Duration;
use tokio::task;
use tonic::Status;

/// Whether a call is cheap, may be repeated, and usually goes to all shards at once.
pub(super) const fn is_quick_read(call: &Call) -> bool {
    match call {
        Call::Changes(request) => request.limit == 0,
        call => matches!(
            call,
            Call::List(_) | Call::Resolved(_) | Call::Count(_) | Call::IndexCounts(_) | Call::Revision(_)
        ),
    }
}

struct WaitingRead {
    call: Call,
    answer: oneshot::Sender<Answer>,
}

/// The rounds that are being collected for one node. Each task has its own, so that no request waits for another.
#[derive(Default)]
pub(super) struct Rounds(Mutex<HashMap<task::Id, Vec<WaitingRead>>>);

/// Ends the collection of a round if one of its reads is dropped.
struct Collecting<'a>(&'a Rounds, task::Id);

impl Collecting<'_> {
    fn take(&self) -> Vec<WaitingRead> {
        self.0.0.lock().remove(&self.1).unwrap_or_default()
    }
}

impl Drop for Collecting<'_> {
    fn drop(&mut self) {
        self.take();
    }
}

/// Lets the other futures of this task run first. Unlike `yield_now`, it does not wait for other tasks.
async fn after_siblings() {
    let mut has_waited = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

impl Rounds {
    /// `None` if the read has to be sent on its own. Whichever read resumes first sends all of them.
    pub(super) async fn join<Fut>(&self, call: &Call, send: impl Fn(Call) -> Fut) -> Option<Answer>
    where
        Fut: Future<Output = Result<Option<Answer>, Status>>,
    {
        let task = task::try_id()?;
        let (answer, answered) = oneshot::channel();
        self.0.lock().entry(task).or_default().push(WaitingRead { call: call.clone(), answer });
        let collecting = Collecting(self, task);
        after_siblings().await;
        let mut reads = collecting.take();
        drop(collecting);
        if reads.len() == 1 {
            reads.clear();
        }
        let sent = FuturesUnordered::new();
        while !reads.is_empty() {
            sent.push(deliver(reads.split_off(reads.len().saturating_sub(ROUND_READS_MAX)), &send));
        }
        sent.collect::<()>().await;
        answered.await.ok()
    }
}

async fn deliver<Fut>(reads: Vec<WaitingRead>, send: &impl Fn(Call) -> Fut)
where
    Fut: Future<Output = Result<Option<Answer>, Status>>,
{
    let (requests, answers): (Vec<_>, Vec<_>) =
        reads.into_iter().map(|read| (ShardRequest { call: Some(read.call) }, read.answer)).unzip();
    let Ok(Some(Answer::Round(mut round))) = send(Call::Round(RoundRequest { requests })).await else { return };
    for (position, sender) in (0..).zip(answers) {
        if let Some(answer) = round.responses.remove(&position).and_then(|response| response.answer) {
            drop(sender.send(answer));
        }
    }
}

/// Answers the reads of a round that succeed within its limits.
pub(crate) async fn serve<Fut>(round: RoundRequest, call: impl Fn(ShardRequest) -> Fut) -> RoundResponse
where
    Fut: Future<Output = Result<ShardResponse, Status>>,
{
    let requests = (0..).zip(round.requests).take(ROUND_READS_MAX);
    let requests = requests.filter(|(_, request)| request.call.as_ref().is_some_and(is_quick_read));
    let reads = requests.map(|(position, request)| call(request).map(move |response| (position, response)));
    let reads = FuturesUnordered::from_iter(reads).take_until(tokio::time::sleep(Duration::from_millis(ROUND_MS_MAX)));
    let mut reads = std::pin::pin!(reads);
    let mut answered = RoundResponse::default();
    let mut bytes = 0;
    while bytes < ROUND_BYTES_MAX
        && let Some((position, response)) = reads.next().await
    {
        if let Ok(response) = response {
            bytes += response.encoded_len();
            answered.responses.insert(position, response);
        }
    }
    answered
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::internal::{ShardResolvedRequest, ShardResolvedResponse};
    use std::sync::atomic::{AtomicUsize, Ordering};

    const FAILING: u32 = 1;
    const STUCK: u32 = 2;

    async fn answer(request: ShardRequest) -> Result<ShardResponse, Status> {
        match request.call {
            Some(Call::Resolved(ShardResolvedRequest { shard: FAILING, .. })) => Err(Status::unavailable("no replica")),
            Some(Call::Resolved(ShardResolvedRequest { shard: STUCK, .. })) => std::future::pending().await,
            _ => Ok(ShardResponse { answer: Some(Answer::Resolved(ShardResolvedResponse::default())) }),
        }
    }

    /// The number of calls, and the shards that remain unanswered.
    async fn ask(shards: u32) -> (usize, Vec<u32>) {
        let (rounds, calls) = (&Rounds::default(), &AtomicUsize::new(0));
        let send = |call| async move {
            let Call::Round(round) = call else { unreachable!() };
            calls.fetch_add(1, Ordering::Relaxed);
            Ok(Some(Answer::Round(serve(round, answer).await)))
        };
        let read = |shard| async move {
            let call = Call::Resolved(ShardResolvedRequest { shard, context: None });
            rounds.join(&call, send).await.is_none().then_some(shard)
        };
        let unanswered: Vec<_> = FuturesUnordered::from_iter((0..shards).map(read)).collect().await;
        assert!(rounds.0.lock().is_empty());
        let mut unanswered = Vec::from_iter(unanswered.into_iter().flatten());
        unanswered.sort();
        (calls.load(Ordering::Relaxed), unanswered)
    }

    #[tokio::test(start_paused = true)]
    async fn a_round_leaves_out_only_the_reads_that_fail_or_wait() {
        for (shards, expected) in
            [(1, (0, vec![0])), (100, (1, vec![FAILING, STUCK])), (1_000, (4, vec![FAILING, STUCK]))]
        {
            assert_eq!(tokio::spawn(ask(shards)).await.unwrap(), expected, "{shards} shards");
        }
    }
}
