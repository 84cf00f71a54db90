//! Serves the calls that another node sends over a lasting stream. `transport/stream.rs` is the other end.

use crate::limits::{STREAM_CLOSE_MS_MAX, STREAM_PIECE_BYTES_MAX, STREAM_PIECES_QUEUED_MAX};
use crate::transport::{error_to_wire, failure_to_wire};
use bytes::Bytes;
use futures::future::BoxFuture;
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

/// The way back to the caller of one call.
struct Replies {
    id: u64,
    frames: mpsc::Sender<ReplyFrame>,
}

impl Replies {
    /// The queue is short and fair, so the pieces of other calls get between those of a large reply.
    async fn send(&self, reply: Reply, is_last: bool) {
        let mut rest = Bytes::from(reply.encode_to_vec());
        drop(reply);
        loop {
            let piece = rest.split_to(rest.len().min(STREAM_PIECE_BYTES_MAX));
            let ends_reply = rest.is_empty();
            let frame =
                ReplyFrame { id: self.id, piece, ends_reply, ends_call: ends_reply && is_last, is_closing: false };
            if self.frames.send(frame).await.is_err() || ends_reply {
                return;
            }
        }
    }

    async fn fail(&self, status: &Status) {
        self.send(Reply { failure: Some(failure_to_wire(status)), ..Reply::default() }, true).await;
    }

    /// Responses that are ready together share a reply.
    async fn send_fragments(&self, mut responses: BoxStream<'static, FragmentsResponse>) {
        loop {
            let mut reply = Reply::default();
            let mut bytes = 0;
            let mut next = Some(responses.next().await);
            while let Some(Some(response)) = next {
                bytes += response.encoded_len();
                reply.fragments.push(response);
                next = (bytes < STREAM_PIECE_BYTES_MAX).then(|| responses.next().now_or_never()).flatten();
            }
            let is_last = next.is_some();
            self.send(reply, is_last).await;
            if is_last {
                return;
            }
        }
    }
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
        let replies = Replies { id, frames: self.sender.clone() };
        let server = self.server.clone();
        let mut controls = None;
        let call = match kind {
            Some(Kind::Cancel(_)) => return self.running.remove(&id).into_iter().for_each(|call| call.task.abort()),
            Some(Kind::Fragments(control)) if !matches!(control.kind, Some(fragments_request::Kind::Start(_))) => {
                if let Some(controls) = self.running.get(&id).and_then(|call| call.controls.as_ref()) {
                    drop(controls.send(control));
                }
                return;
            }
            Some(Kind::Request(request)) if !self.is_closed() => async move {
                match server.call(request).await {
                    Ok(response) => replies.send(Reply { response: Some(response), ..Reply::default() }, true).await,
                    Err(status) => replies.fail(&status).await,
                }
            }
            .boxed(),
            Some(Kind::Fragments(FragmentsRequest { kind: Some(fragments_request::Kind::Start(start)) }))
                if !self.is_closed() =>
            {
                let (sender, receiver) = mpsc::unbounded_channel();
                controls = Some(sender);
                async move {
                    match server.fragments(start, UnboundedReceiverStream::new(receiver).boxed()).await {
                        Ok(responses) => replies.send_fragments(responses).await,
                        Err(status) => replies.fail(&status).await,
                    }
                }
                .boxed()
            }
            Some(Kind::Request(_) | Kind::Fragments(_)) | None => {
                let reason = if self.is_closed() { "the connection is closing" } else { "the call is unknown" };
                let refusal = Status::from(error_to_wire(TransportError::Unreachable(reason.to_owned())));
                async move { replies.fail(&refusal).await }.boxed()
            }
        };
        while self.tasks.try_join_next().is_some() {}
        self.running.insert(id, RunningCall { task: self.tasks.spawn(call), controls });
    }

    async fn next_frame(&mut self) -> Option<ReplyFrame> {
        loop {
            let is_closed = self.is_closed();
            if self.running.is_empty() && (self.requests.is_none() || is_closed) {
                return None;
            }
            let Self { requests, closing, closed_at, replies, .. } = self;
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
                        self.running.values_mut().for_each(|call| call.controls = None);
                    }
                },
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
        running: BTreeMap::new(),
        tasks: JoinSet::new(),
        sender,
        replies,
    };
    stream::unfold(session, |mut session| async move { Some((Ok(session.next_frame().await?), session)) })
}
