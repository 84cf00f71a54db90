//! Both ends of a lasting stream, without a network.

use super::stream::{CallStream, StreamedCall};
use super::wire::error_from_wire;
use crate::limits::{
    KEEP_ALIVE_MS, KEEP_ALIVE_TIMEOUT_MS, STREAM_CLOSE_MS_MAX, STREAM_IDLE_MS_MAX, STREAM_PIECE_BYTES_MAX,
    STREAM_REOPEN_MS,
};
use crate::rpc::shard_stream::{CallServer, serve};
use futures::future::{self, BoxFuture};
use futures::stream::{self, AbortHandle, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use phoenixmldb_proto::internal::call_frame::Kind;
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::shard_response::Answer;
use phoenixmldb_proto::internal::{
    FragmentsRequest, FragmentsResponse, FragmentsStart, ShardRequest, ShardResponse, ShardWriteRequest,
    ShardWriteResponse, fragments_request,
};
use phoenixmldb_protocol::transport::TransportError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tonic::Status;

/// Answers a write to shard N with N bytes, except that it never answers one to shard 0.
#[derive(Default)]
struct Echo {
    /// Each call in progress holds a clone.
    calls: Arc<()>,
}

impl CallServer for Echo {
    fn call(&self, request: ShardRequest) -> BoxFuture<'_, Result<ShardResponse, Status>> {
        Box::pin(async move {
            let _running = self.calls.clone();
            let Some(Call::Write(write)) = request.call else { return Err(Status::not_found("no such call")) };
            if write.shard == 0 {
                future::pending::<()>().await;
            }
            let outcome = Vec::from_iter((0..write.shard).map(|byte| byte as u8)).into();
            Ok(ShardResponse { answer: Some(Answer::Write(ShardWriteResponse { outcome })) })
        })
    }

    /// One response for each shard, and then one for the first cancellation.
    fn fragments(
        &self,
        start: FragmentsStart,
        controls: BoxStream<'static, FragmentsRequest>,
    ) -> BoxFuture<'_, Result<BoxStream<'static, FragmentsResponse>, Status>> {
        let canceled = controls.take(1).map(|control| match control.kind {
            Some(fragments_request::Kind::Cancel(shard)) => shard,
            other => panic!("{other:?}"),
        });
        let responses =
            stream::iter(start.shards).chain(canceled).map(|shard| FragmentsResponse { shard, event: None });
        future::ok(responses.boxed()).boxed()
    }
}

struct Link {
    stream: CallStream,
    server: Arc<Echo>,
    close: Option<oneshot::Sender<()>>,
    cable: AbortHandle,
}

/// Lets all tasks run until they wait.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

impl Link {
    async fn open() -> Self {
        let server = Arc::new(Echo::default());
        let (close, closing) = oneshot::channel::<()>();
        let (cable, registration) = AbortHandle::new_pair();
        let stream = CallStream::default();
        stream.open(None, |frames| {
            let replies = serve(server.clone(), frames.map(Ok).boxed(), closing.map(drop).boxed());
            future::ok(stream::Abortable::new(replies, registration).boxed())
        });
        settle().await;
        Self { stream, server, close: Some(close), cable }
    }

    fn write(&self, shard: usize) -> StreamedCall {
        let call = self.stream.call().unwrap();
        call.send(write(shard));
        call
    }

    fn running(&self) -> usize {
        Arc::strong_count(&self.server.calls) - 1
    }

    fn is_served(&self) -> bool {
        Arc::strong_count(&self.server) > 1
    }
}

fn write(shard: usize) -> Kind {
    let write = ShardWriteRequest { shard: shard as u32, ..ShardWriteRequest::default() };
    Kind::Request(ShardRequest { call: Some(Call::Write(write)) })
}

async fn outcome(mut call: StreamedCall) -> Result<usize, TransportError> {
    let reply = call.reply().await.map_err(|status| error_from_wire(&status))?;
    let Some(Answer::Write(ShardWriteResponse { outcome })) = reply.unwrap().response.unwrap().answer else {
        unreachable!()
    };
    assert!(outcome.iter().enumerate().all(|(place, byte)| place as u8 == *byte));
    Ok(outcome.len())
}

#[tokio::test(start_paused = true)]
async fn neither_a_slow_call_nor_a_large_reply_holds_up_another() {
    let link = Link::open().await;
    let large_bytes = 200 * STREAM_PIECE_BYTES_MAX + 1;
    let calls = [0, large_bytes, 7].map(|shard| outcome(link.write(shard)));
    let answered: Vec<_> = stream::FuturesUnordered::from_iter(calls).take(2).try_collect().await.unwrap();
    assert_eq!(answered, [7, large_bytes]);
}

#[tokio::test(start_paused = true)]
async fn a_call_stops_when_its_caller_gives_up() {
    let link = Link::open().await;
    let call = link.write(0);
    settle().await;
    assert_eq!(link.running(), 1);
    drop(call);
    settle().await;
    assert_eq!(link.running(), 0);
    assert_eq!(outcome(link.write(3)).await.unwrap(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_broken_stream_leaves_the_outcome_of_its_calls_unknown() {
    let link = Link::open().await;
    let call = link.write(0);
    settle().await;
    link.cable.abort();
    assert!(matches!(outcome(call).await, Err(TransportError::Lost(_))));
    settle().await;
    assert!(link.stream.call().is_none() && link.running() == 0);
}

#[tokio::test(start_paused = true)]
async fn a_closing_stream_finishes_its_calls_and_refuses_late_ones() {
    let mut link = Link::open().await;
    let slow = link.write(0);
    let [prompt, late] = [(); 2].map(|()| link.stream.call().unwrap());
    drop(link.close.take());
    settle().await;
    assert!(link.stream.call().is_none());
    prompt.send(write(5));
    assert_eq!(outcome(prompt).await.unwrap(), 5);
    sleep(Duration::from_millis(STREAM_CLOSE_MS_MAX)).await;
    late.send(write(5));
    assert!(matches!(outcome(late).await, Err(TransportError::Unreachable(_))));
    assert_eq!(link.running(), 1);
    drop(slow);
    settle().await;
    assert!(!link.is_served());
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_closed_only_while_it_is_idle() {
    let link = Link::open().await;
    for _ in 0..5 {
        assert_eq!(outcome(link.write(1)).await.unwrap(), 1);
        sleep(Duration::from_millis(STREAM_IDLE_MS_MAX - KEEP_ALIVE_MS)).await;
    }
    sleep(Duration::from_millis(2 * STREAM_IDLE_MS_MAX)).await;
    assert!(link.stream.call().is_none() && !link.is_served());
}

#[tokio::test(start_paused = true)]
async fn a_slow_call_keeps_its_stream_for_as_long_as_pings_are_answered() {
    let link = Link::open().await;
    let slow = tokio::time::timeout(Duration::from_millis(2 * STREAM_IDLE_MS_MAX), outcome(link.write(0)));
    slow.await.unwrap_err();
    assert_eq!(outcome(link.write(1)).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_silent_stream_sends_nothing_until_a_call_and_then_breaks() {
    for gives_up in [false, true] {
        let calls = CallStream::default();
        let mut sent = None;
        calls.open(None, |frames| {
            sent = Some(frames);
            future::ok(stream::pending())
        });
        sleep(Duration::from_millis(STREAM_IDLE_MS_MAX / 2)).await;
        assert!(sent.as_mut().unwrap().next().now_or_never().is_none());
        let call = calls.call().unwrap();
        call.send(write(1));
        let waiting = (!gives_up).then_some(call);
        sleep(Duration::from_millis(KEEP_ALIVE_MS + KEEP_ALIVE_TIMEOUT_MS + 1)).await;
        assert!(calls.call().is_none());
        if let Some(call) = waiting {
            assert!(matches!(outcome(call).await, Err(TransportError::Lost(_))));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_cannot_be_opened_is_tried_again_after_a_pause() {
    let stream = CallStream::default();
    let mut attempts = 0;
    for pause_ms in [1, 1, STREAM_REOPEN_MS, 1] {
        stream.open(None, |_| {
            attempts += 1;
            future::err::<stream::Empty<_>, _>(Status::unimplemented(""))
        });
        sleep(Duration::from_millis(pause_ms)).await;
    }
    assert_eq!(attempts, 2);
}

#[tokio::test(start_paused = true)]
async fn fragments_get_their_controls_and_end_with_their_responses() {
    let link = Link::open().await;
    let start = fragments_request::Kind::Start(FragmentsStart { shards: vec![1, 2], ..FragmentsStart::default() });
    let requests = [start, fragments_request::Kind::Cancel(9)].map(|kind| FragmentsRequest { kind: Some(kind) });
    let responses = link.stream.call().unwrap().fragments(stream::iter(requests).chain(stream::pending()));
    assert_eq!(responses.map_ok(|response| response.shard).try_collect::<Vec<_>>().await.unwrap(), [1, 2, 9]);
}
