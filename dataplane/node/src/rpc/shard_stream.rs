//! Serves the calls that another node sends over a lasting stream. `transport/stream.rs` is the other end.

use crate::limits::{STREAM_CLOSE_MS_MAX, STREAM_PIECE_BYTES_MAX, STREAM_PIECES_QUEUED_MAX};
use crate::transport::{error_to_wire, failure_to_wire};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, Stream, StreamExt};
use phoenixmldb_proto::internal::call_frame::Kind;
use phoenixmldb_proto::internal::{
    CallFrame, FragmentsRequest, FragmentsResponse, FragmentsStart, Reply, ReplyFrame, ShardRequest, ShardResponse,
    fragments_request,
};
use phoenixmldb_protocol::transport::TransportError;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

/// What answers the calls.
pub(crate) trait CallServer: Send + Sync + 'static {
    fn call(&self, request: ShardRequest) -> BoxFuture<'_, Result<ShardResponse, Status>>;

    /// The responses end when all shards have.
    fn fragments(
        &self,
        start: FragmentsStart,
        controls: BoxStream<'static, FragmentsRequest>,
    ) -> BoxFuture<'_, Result<BoxStream<'static, FragmentsResponse>, Status>>;
}

type Frames = BoxStream<'static, ReplyFrame>;

/// The frames of the replies to one call. Each reply comes with whether it is the last.
fn frames(id: u64, replies: impl Stream<Item = (Reply, bool)> + Send + 'static) -> Frames {
    let pieces = move |(reply, is_last): (Reply, bool)| {
        let mut rest = Some(Bytes::from(reply.encode_to_vec()));
        stream::iter(std::iter::from_fn(move || {
            let mut piece = rest.take()?;
            rest = (piece.len() > STREAM_PIECE_BYTES_MAX).then(|| piece.split_off(STREAM_PIECE_BYTES_MAX));
            let ends_reply = rest.is_none();
            Some(ReplyFrame { id, piece, ends_reply, ends_call: ends_reply && is_last, is_closing: false })
        }))
    };
    replies.flat_map(pieces).boxed()
}

fn failure(status: &Status) -> (Reply, bool) {
    (Reply { failure: Some(failure_to_wire(status)), ..Reply::default() }, true)
}

/// Responses that are ready together share a reply.
fn fragment_replies(responses: BoxStream<'static, FragmentsResponse>) -> impl Stream<Item = (Reply, bool)> {
    stream::unfold(Some(responses), |responses| async move {
        let mut responses = responses?;
        let mut reply = Reply::default();
        let mut bytes = 0;
        let mut next = Some(responses.next().await);
        while let Some(Some(response)) = next {
            bytes += response.encoded_len();
            reply.fragments.push(response);
            next = (bytes < STREAM_PIECE_BYTES_MAX).then(|| responses.next().now_or_never()).flatten();
        }
        let is_last = next.is_some();
        Some(((reply, is_last), (!is_last).then_some(responses)))
    })
}

/// A call that has not begun.
struct NewCall {
    id: u64,
    frames: Frames,
    controls: Option<mpsc::UnboundedSender<FragmentsRequest>>,
}

struct RunningCall {
    task: AbortHandle,
    /// Only fragments have any.
    controls: Option<mpsc::UnboundedSender<FragmentsRequest>>,
}

/// The calls of one stream. Dropping it cancels them.
struct Session {
    server: Arc<dyn CallServer>,
    /// `None` once the caller has sent its last frame.
    requests: Option<BoxStream<'static, Result<CallFrame, Status>>>,
    /// `None` once the caller has been told that the connection is closing.
    closing: Option<BoxFuture<'static, ()>>,
    /// From then on, calls are refused.
    closed_at: Option<Instant>,
    /// The call of the last frame, if it is for fragments. Unless more frames have arrived, the stream's own task begins it, and a
    /// short one so needs no other.
    newest: Option<NewCall>,
    running: BTreeMap<u64, RunningCall>,
    tasks: JoinSet<()>,
    sender: mpsc::Sender<ReplyFrame>,
    replies: mpsc::Receiver<ReplyFrame>,
}

impl Session {
    fn is_closed(&self) -> bool {
        self.closed_at.is_some_and(|at| Instant::now() >= at)
    }

    fn accept(&mut self, CallFrame { id, kind }: CallFrame) {
        self.newest.take().into_iter().for_each(|call| self.spawn(call));
        let server = self.server.clone();
        let reply = match kind {
            Some(Kind::Cancel(_)) => return self.running.remove(&id).into_iter().for_each(|call| call.task.abort()),
            Some(Kind::Fragments(control)) if !matches!(control.kind, Some(fragments_request::Kind::Start(_))) => {
                if let Some(controls) = self.running.get(&id).and_then(|call| call.controls.as_ref()) {
                    drop(controls.send(control));
                }
                return;
            }
            Some(Kind::Request(request)) if !self.is_closed() => async move {
                match server.call(request).await {
                    Ok(response) => (Reply { response: Some(response), ..Reply::default() }, true),
                    Err(status) => failure(&status),
                }
            }
            .boxed(),
            Some(Kind::Fragments(FragmentsRequest { kind: Some(fragments_request::Kind::Start(start)) }))
                if !self.is_closed() =>
            {
                let (sender, receiver) = mpsc::unbounded_channel();
                let replies = async move {
                    match server.fragments(start, UnboundedReceiverStream::new(receiver).boxed()).await {
                        Ok(responses) => fragment_replies(responses).left_stream(),
                        Err(status) => stream::iter([failure(&status)]).right_stream(),
                    }
                };
                self.newest =
                    Some(NewCall { id, frames: frames(id, replies.flatten_stream()), controls: Some(sender) });
                return;
            }
            Some(Kind::Request(_) | Kind::Fragments(_)) | None => {
                let reason = if self.is_closed() { "the connection is closing" } else { "the call is unknown" };
                let refusal = Status::from(error_to_wire(TransportError::Unreachable(reason.to_owned())));
                future::ready(failure(&refusal)).boxed()
            }
        };
        self.spawn(NewCall { id, frames: frames(id, reply.into_stream()), controls: None });
    }

    /// The queue is short and fair, so the pieces of other calls get between those of a large reply.
    fn spawn(&mut self, NewCall { id, mut frames, controls }: NewCall) {
        let sender = self.sender.clone();
        let task = self.tasks.spawn(async move {
            while let Some(frame) = frames.next().await
                && sender.send(frame).await.is_ok()
            {}
        });
        while self.tasks.try_join_next().is_some() {}
        self.running.insert(id, RunningCall { task, controls });
    }

    /// Begins the newest call, and returns its first frame if that is ready.
    fn begin_newest(&mut self) -> Option<ReplyFrame> {
        let mut call = self.newest.take()?;
        let first = tokio::task::unconstrained(call.frames.next()).now_or_never().flatten();
        if !first.as_ref().is_some_and(|frame| frame.ends_call) {
            self.spawn(call);
        }
        first
    }

    async fn next_frame(&mut self) -> Option<ReplyFrame> {
        loop {
            let is_closed = self.is_closed();
            if self.running.is_empty() && self.newest.is_none() && (self.requests.is_none() || is_closed) {
                return None;
            }
            let Self { requests, closing, closed_at, newest, replies, .. } = self;
            tokio::select! {
                biased;
                Some(()) = async { closing.as_mut()?.await; Some(()) } => {
                    self.closing = None;
                    self.closed_at = Some(Instant::now() + Duration::from_millis(STREAM_CLOSE_MS_MAX));
                    return Some(ReplyFrame { is_closing: true, ..ReplyFrame::default() });
                }
                // Before the replies, which may never run out.
                Some(request) = async { Some(requests.as_mut()?.next().await) } => match request {
                    Some(Ok(frame)) => self.accept(frame),
                    Some(Err(_)) => return None,
                    None => {
                        self.requests = None;
                        self.newest.take().into_iter().for_each(|call| self.spawn(call));
                        self.running.values_mut().for_each(|call| call.controls = None);
                    }
                },
                () = future::ready(()), if newest.is_some() => {
                    if let Some(frame) = self.begin_newest() {
                        return Some(frame);
                    }
                }
                Some(frame) = replies.recv() => {
                    if frame.ends_call {
                        self.running.remove(&frame.id);
                    }
                    return Some(frame);
                }
                Some(()) = async { tokio::time::sleep_until((*closed_at)?).await; Some(()) }, if !is_closed => {}
            }
        }
    }
}

/// The replies to the calls of a stream. `closing` is ready when the connection begins to close.
pub(crate) fn serve(
    server: Arc<dyn CallServer>,
    requests: BoxStream<'static, Result<CallFrame, Status>>,
    closing: BoxFuture<'static, ()>,
) -> impl Stream<Item = Result<ReplyFrame, Status>> + Send {
    let (sender, replies) = mpsc::channel(STREAM_PIECES_QUEUED_MAX);
    let session = Session {
        server,
        requests: Some(requests),
        closing: Some(closing),
        closed_at: None,
        newest: None,
        running: BTreeMap::new(),
        tasks: JoinSet::new(),
        sender,
        replies,
    };
    stream::unfold(session, |mut session| async move { Some((Ok(session.next_frame().await?), session)) })
}
