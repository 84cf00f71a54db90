//! Carries the fragments of several shards over one call, with flow control for each shard.
//!
//! ```text
//!  coordinator ── start(shards) ──────────────────────── consumed(shard 3) ── cancel(shard 7) ─►
//!  node        ◄─ started(3) ─ started(7) ─ part(3) ─ part(7) ─ part(3) ─ … ─ ended(3) ───────────
//! ```
//!
//! The coordinator merges shards by document name, so it may leave one unread while it waits for another. The node
//! therefore sends only [`SHARD_WINDOW_BYTES`] of a shard ahead of its reader, and the coordinator can always accept
//! whatever arrives. A result that is complete when the call begins, and fits the window, needs no flow control.

use super::fragment_wire::{part_from_wire, part_to_wire};
use super::wire::{error_from_wire, error_to_wire, failure_from_wire, failure_to_wire};
use crate::limits::{PART_OVERHEAD_BYTES, SHARD_WINDOW_BYTES};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, Stream, StreamExt, TryFutureExt, TryStreamExt, future};
use phoenixmldb_memory::Account;
use phoenixmldb_proto::internal::fragments_request::Kind;
use phoenixmldb_proto::internal::fragments_response::Event;
use phoenixmldb_proto::internal::{
    FragmentResponse, FragmentsRequest, FragmentsResponse, FragmentsStart, ShardConsumed,
};
use phoenixmldb_protocol::transport::{FragmentStart, FragmentStream, TransportError};
use prost::Message;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

type Part = Result<FragmentResponse, TransportError>;

/// What a part takes of its shard's window.
fn window_bytes(part: &FragmentResponse) -> u64 {
    part.encoded_len() as u64 + PART_OVERHEAD_BYTES
}

fn failure(error: TransportError) -> Event {
    Event::Failure(failure_to_wire(&error_to_wire(error).into()))
}

/// The node's side: the responses for these shards, governed by the coordinator's further `requests`. They end when all
/// shards or the requests have.
///
/// Unread results stay on `account`. If it is canceled, they are dropped and every shard fails, even if nobody is reading.
pub(crate) fn respond(
    shards: impl Iterator<Item = (u32, FragmentStart)>,
    requests: impl Stream<Item = FragmentsRequest> + Send + 'static,
    account: Account,
) -> BoxStream<'static, FragmentsResponse> {
    let mut controls = BTreeMap::new();
    let mut responses = stream::SelectAll::new();
    let mut complete = Vec::new();
    let mut numbers: Vec<u32> = Vec::new();
    for (shard, start) in shards {
        numbers.push(shard);
        let mut start = start.map_ok(|parts| parts.map_ok(part_to_wire).fuse());
        let start = match (&mut start).now_or_never() {
            Some(Ok(mut parts)) => {
                let ready = ready_parts(&mut parts);
                if ready.last().is_some_and(is_last) {
                    complete.push((shard, ready));
                    continue;
                }
                future::ok(stream::iter(ready).chain(parts).boxed()).boxed()
            }
            Some(Err(error)) => future::err(error).boxed(),
            None => start.map_ok(StreamExt::boxed).boxed(),
        };
        let (consumed, window) = watch::channel(0);
        let (events, cancel) = stream::abortable(events(start, window));
        controls.insert(shard, (consumed, cancel));
        responses.push(events.map(move |event| FragmentsResponse { shard, event: Some(event) }));
    }
    let complete = stream::iter(complete).flat_map(|(shard, parts)| {
        let parts = stream::iter(parts).map(|part| part.map_or_else(failure, Event::Part));
        enclosed(parts).map(move |event| FragmentsResponse { shard, event: Some(event) })
    });
    let canceled = async move { account.canceled().await }.shared();
    let outcome = canceled.clone();
    let failures = future::lazy(move |_| {
        let shortage = outcome.now_or_never();
        let fail = move |shard| Some(FragmentsResponse { shard, event: Some(failure(shortage?.into())) });
        stream::iter(numbers.into_iter().filter_map(fail))
    });
    let control = requests.for_each(move |request| {
        match request.kind {
            Some(Kind::Consumed(ShardConsumed { shard, bytes })) => {
                controls.get(&shard).into_iter().for_each(|(consumed, _)| _ = consumed.send(bytes));
            }
            Some(Kind::Cancel(shard)) => controls.get(&shard).into_iter().for_each(|(_, cancel)| cancel.abort()),
            Some(Kind::Start(_)) | None => {}
        }
        future::ready(())
    });
    complete.chain(responses).take_until(canceled).chain(failures.flatten_stream()).take_until(control).boxed()
}

fn is_last(part: &Part) -> bool {
    part.as_ref().ok().is_none_or(|part| part.summary.is_some())
}

/// Takes the parts that are there already, up to the size of the window.
fn ready_parts(parts: &mut (impl Stream<Item = Part> + Unpin)) -> Vec<Part> {
    let (mut ready, mut bytes) = (Vec::new(), 0);
    while bytes < SHARD_WINDOW_BYTES
        && !ready.last().is_some_and(is_last)
        && let Some(Some(part)) = parts.next().now_or_never()
    {
        bytes += part.as_ref().map_or(0, window_bytes);
        ready.push(part);
    }
    ready
}

fn enclosed(parts: impl Stream<Item = Event>) -> impl Stream<Item = Event> {
    stream::iter([Event::Started(true)]).chain(parts).chain(stream::iter([Event::Ended(true)]))
}

fn events(
    start: BoxFuture<'static, Result<BoxStream<'static, Part>, TransportError>>,
    consumed: watch::Receiver<u64>,
) -> BoxStream<'static, Event> {
    let parts = move |parts: BoxStream<'static, Part>| {
        stream::unfold((parts, consumed, 0), move |(mut parts, mut consumed, sent)| async move {
            consumed.wait_for(|consumed| sent < consumed.saturating_add(SHARD_WINDOW_BYTES)).await.map(drop).ok()?;
            Some(match parts.next().await? {
                // Nothing follows the summary, so the end can share its packet.
                Ok(part) if part.summary.is_some() => (Event::Part(part), (stream::empty().boxed(), consumed, 0)),
                Ok(part) => {
                    let sent = sent + window_bytes(&part);
                    (Event::Part(part), (parts, consumed, sent))
                }
                Err(error) => (failure(error), (parts, consumed, sent)),
            })
        })
    };
    let events = start.map(move |started| match started {
        Ok(started) => enclosed(parts(started)).boxed(),
        Err(error) => stream::iter([failure(error)]).boxed(),
    });
    events.flatten_stream().boxed()
}

/// The coordinator's side: makes the call in a task of its own, and returns one future for each shard of `start`.
pub(super) fn request<Call, Responses>(
    start: FragmentsStart,
    call: impl FnOnce(UnboundedReceiverStream<FragmentsRequest>) -> Call,
) -> Vec<FragmentStart>
where
    Call: Future<Output = Result<Responses, Status>> + Send + 'static,
    Responses: Stream<Item = Result<FragmentsResponse, Status>> + Send + Unpin + 'static,
{
    let (requests, outgoing) = mpsc::unbounded_channel();
    let mut inboxes = BTreeMap::new();
    let mut starts = Vec::new();
    for &shard in &start.shards {
        let (inbox, events) = mpsc::unbounded_channel();
        inboxes.insert(shard, inbox);
        let receiver =
            ShardReceiver { shard, events, requests: requests.clone(), consumed: 0, reported: 0, is_complete: false };
        starts.push(receiver.started().boxed());
    }
    drop(requests.send(FragmentsRequest { kind: Some(Kind::Start(start)) }));
    let call = call(UnboundedReceiverStream::new(outgoing));
    tokio::spawn(phoenixmldb_memory::inherit(async move {
        let delivered = async {
            let mut responses = call.await?;
            while let Some(FragmentsResponse { shard, event }) = responses.next().await.transpose()? {
                inboxes.get(&shard).zip(event).into_iter().for_each(|(inbox, event)| drop(inbox.send(Ok(event))));
            }
            Ok::<(), Status>(())
        };
        if let Err(status) = delivered.await {
            inboxes.values().for_each(|inbox| drop(inbox.send(Err(error_from_wire(&status)))));
        }
    }));
    starts
}

/// The coordinator's end of one shard. The call ends when all of them have been dropped.
struct ShardReceiver {
    shard: u32,
    events: mpsc::UnboundedReceiver<Result<Event, TransportError>>,
    requests: mpsc::UnboundedSender<FragmentsRequest>,
    consumed: u64,
    reported: u64,
    is_complete: bool,
}

impl ShardReceiver {
    fn send(&self, kind: Kind) {
        drop(self.requests.send(FragmentsRequest { kind: Some(kind) }));
    }

    async fn next_event(&mut self) -> Result<Event, TransportError> {
        let lost = || TransportError::Lost("the response ended prematurely".to_owned());
        let event = self.events.recv().await.unwrap_or_else(|| Err(lost()));
        match event? {
            Event::Failure(failure) => Err(error_from_wire(&failure_from_wire(failure))),
            event => Ok(event),
        }
    }

    async fn started(mut self) -> Result<FragmentStream, TransportError> {
        self.next_event().await?;
        let parts = stream::try_unfold(self, |mut receiver| async move {
            if receiver.is_complete {
                return Ok(None);
            }
            let Event::Part(part) = receiver.next_event().await? else { return Ok(None) };
            receiver.is_complete = part.summary.is_some();
            receiver.consumed += window_bytes(&part);
            if receiver.consumed - receiver.reported >= SHARD_WINDOW_BYTES / 2 {
                receiver.reported = receiver.consumed;
                receiver.send(Kind::Consumed(ShardConsumed { shard: receiver.shard, bytes: receiver.consumed }));
            }
            Ok(Some((part_from_wire(part)?, receiver)))
        });
        Ok(parts.fuse().boxed())
    }
}

impl Drop for ShardReceiver {
    fn drop(&mut self) {
        if !self.is_complete {
            self.send(Kind::Cancel(self.shard));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::transport::{FragmentPart, FragmentSummary};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    const PART_BYTES: u64 = 10_000;

    /// Connects both sides without a network.
    fn connected(node: Vec<FragmentStart>, account: Account) -> Vec<FragmentStart> {
        let start = FragmentsStart { shards: (0..).take(node.len()).collect(), ..FragmentsStart::default() };
        request(start, |requests| future::ok(respond((0..).zip(node), requests, account).map(Ok)))
    }

    fn part() -> FragmentPart {
        FragmentPart { document: "x".repeat(PART_BYTES as usize), ..FragmentPart::default() }
    }

    #[tokio::test]
    async fn an_unread_shard_holds_up_no_other_and_stops_when_dropped() {
        let produced = Arc::new(AtomicU64::new(0));
        let (is_alive, mut is_dropped) = mpsc::channel::<()>(1);
        let counter = produced.clone();
        let endless = stream::repeat_with(move || {
            let _ = &is_alive;
            counter.fetch_add(1, Ordering::Relaxed);
            Ok(part())
        });
        let last = FragmentPart { summary: Some(FragmentSummary::default()), ..FragmentPart::default() };
        let long = stream::iter(std::iter::repeat_n(part(), 500).chain([last]).map(Ok));
        let refused = future::err(TransportError::NotLeader { leader: None });
        let node = vec![
            future::pending().boxed(),
            future::ok(endless.boxed()).boxed(),
            future::ok(long.boxed()).boxed(),
            refused.boxed(),
        ];
        let Ok([_never_started, unread, long, refused]) = <[_; 4]>::try_from(connected(node, Account::default()))
        else {
            unreachable!()
        };
        let unread = unread.await.unwrap();
        assert!(matches!(refused.await, Err(TransportError::NotLeader { leader: None })));
        assert_eq!(long.await.unwrap().try_collect::<Vec<_>>().await.unwrap().len(), 501);
        assert!(produced.load(Ordering::Relaxed) <= SHARD_WINDOW_BYTES / PART_BYTES + 1);
        drop(unread);
        assert_eq!(is_dropped.recv().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_complete_result_is_sent_only_as_far_as_the_window() {
        let last = FragmentPart { summary: Some(FragmentSummary::default()), ..FragmentPart::default() };
        let complete = stream::iter(std::iter::repeat_n(part(), 100).chain([last]).map(Ok));
        let shards = [(0, future::ok(complete.boxed()).boxed())].into_iter();
        let sent = respond(shards, stream::pending(), Account::default())
            .take_until(tokio::time::sleep(std::time::Duration::from_secs(1)))
            .filter(|response| future::ready(matches!(response.event, Some(Event::Part(_)))));
        assert_eq!(sent.count().await as u64, SHARD_WINDOW_BYTES.div_ceil(window_bytes(&part_to_wire(part()))));
    }

    #[tokio::test]
    async fn a_broken_call_fails_every_shard() {
        let start = FragmentsStart { shards: vec![1, 2], ..FragmentsStart::default() };
        let started = FragmentsResponse { shard: 1, event: Some(Event::Started(true)) };
        let mut starts = request(start, |_| future::ok(stream::iter([Ok(started), Err(Status::unknown("reset"))])));
        assert!(matches!(starts.remove(0).await.unwrap().next().await, Some(Err(TransportError::Lost(_)))));
        assert!(matches!(starts.remove(0).await, Err(TransportError::Lost(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn a_canceled_request_frees_results_that_nobody_reads() {
        let (is_alive, mut is_dropped) = mpsc::channel::<()>(1);
        let endless = stream::repeat_with(move || {
            let _ = &is_alive;
            Ok(part())
        });
        let account = Account::default();
        let unread = connected(vec![future::ok(endless.boxed()).boxed()], account.clone()).remove(0).await.unwrap();
        account.cancel();
        assert_eq!(tokio::time::timeout(std::time::Duration::from_secs(1), is_dropped.recv()).await, Ok(None));
        assert!(matches!(unread.try_collect::<Vec<_>>().await, Err(TransportError::Overloaded(_))));
    }
}
