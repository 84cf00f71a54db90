//! Takes a lasting stream between two nodes apart, so that each of its calls is delayed, lost or repeated on its own.
//!
//! That is more than a real stream can do to them. The caller sees one stream, and the server one for each call.

use super::connection::{reset, until_ended};
use bytes::Bytes;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::{AbortHandle, BoxFuture};
use futures::stream::{self, BoxStream, SelectAll};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, future};
use http_body_util::{BodyExt, Full, StreamBody};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::call_frame::Kind;
use phoenixmldb_proto::internal::{CallFrame, FragmentsRequest, Reply, ReplyFrame, ShardFailure, fragments_request};
use phoenixmldb_proto::multiplex::{PREFIX_BYTES, with_prefix};
use phoenixmldb_types::Code;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::Response;

/// Whether the request of a call is one frame, or stays open for the frames that control it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Requests {
    One,
    Several,
}

/// Carries one call over the network.
pub(super) type Carrier = Box<dyn Fn(Body, Requests) -> BoxFuture<'static, Result<Response<Body>, Status>> + Send>;

/// The messages of a body. tonic never splits one between two frames.
fn messages<T: Message + Default + 'static>(body: Body) -> BoxStream<'static, Result<T, Status>> {
    let decode = |mut data: Bytes| {
        stream::iter(std::iter::from_fn(move || {
            let [_, length @ ..] = *data.first_chunk::<PREFIX_BYTES>()?;
            let message = data.split_to(PREFIX_BYTES + u32::from_be_bytes(length) as usize).split_off(PREFIX_BYTES);
            Some(Ok::<T, Status>(T::decode(message).expect("nodes send valid messages")))
        }))
    };
    body.into_data_stream().map_ok(decode).try_flatten().boxed()
}

fn body_of(messages: impl futures::Stream<Item = Result<Bytes, Status>> + Send + 'static) -> Body {
    Body::new(StreamBody::new(messages.map_ok(hyper::body::Frame::data)))
}

fn encoded(message: &impl Message) -> Bytes {
    with_prefix(&message.encode_to_vec())
}

/// Ends a call with the error that a call of its own would have had.
fn failure(id: u64, status: Status) -> ReplyFrame {
    let is_refused = never_sent(&status);
    let status = if is_refused { PublicError::new(Code::ShardUnavailable, status.message()).into() } else { status };
    let details = Bytes::copy_from_slice(status.details());
    let failure = ShardFailure { code: status.code().into(), message: status.message().to_owned(), details };
    let piece = Reply { failure: Some(failure), ..Reply::default() }.encode_to_vec().into();
    ReplyFrame { id, piece, ends_reply: true, ends_call: true, is_closing: false }
}

struct CarriedCall {
    controls: UnboundedSender<Result<Bytes, Status>>,
    replies: AbortHandle,
}

struct Splitter {
    carrier: Carrier,
    frames: BoxStream<'static, Result<CallFrame, Status>>,
    calls: BTreeMap<u64, CarriedCall>,
    replies: SelectAll<BoxStream<'static, ReplyFrame>>,
    messages: Arc<AtomicU64>,
}

impl Splitter {
    fn accept(&mut self, frame: CallFrame) {
        self.messages.fetch_add(1, Ordering::Relaxed);
        let id = frame.id;
        let (controls, later) = unbounded();
        let call = match &frame.kind {
            Some(Kind::Request(_)) => (self.carrier)(Body::new(Full::new(encoded(&frame))), Requests::One),
            Some(Kind::Fragments(FragmentsRequest { kind: Some(fragments_request::Kind::Start(_)) })) => {
                (self.carrier)(body_of(stream::iter([Ok(encoded(&frame))]).chain(later)), Requests::Several)
            }
            Some(Kind::Fragments(_)) => {
                if let Some(call) = self.calls.get(&id) {
                    drop(call.controls.unbounded_send(Ok(encoded(&frame))));
                }
                return;
            }
            Some(Kind::Cancel(_)) | None => {
                return self.calls.remove(&id).into_iter().for_each(|call| call.replies.abort());
            }
        };
        let replies = call.map_ok(|response| messages::<ReplyFrame>(response.into_body())).try_flatten_stream();
        let mut pieces = Vec::new();
        // A reply is passed on whole, because a failure may take its place.
        let whole = move |frame: Result<ReplyFrame, Status>| {
            future::ready(frame.map_or_else(
                |status| Some(failure(id, status)),
                |frame| {
                    pieces.extend_from_slice(&frame.piece);
                    frame.ends_reply.then(|| ReplyFrame { piece: std::mem::take(&mut pieces).into(), ..frame })
                },
            ))
        };
        let (replies, handle) = stream::abortable(replies.chain(future::err(reset()).into_stream()).filter_map(whole));
        self.calls.insert(id, CarriedCall { controls, replies: handle });
        self.replies.push(replies.boxed());
    }

    async fn next_reply(&mut self) -> Option<ReplyFrame> {
        loop {
            tokio::select! {
                biased;
                frame = self.frames.next() => self.accept(frame?.ok()?),
                Some(reply) = self.replies.next() => {
                    self.messages.fetch_add(1, Ordering::Relaxed);
                    if reply.ends_call {
                        self.calls.remove(&reply.id).into_iter().for_each(|call| call.replies.abort());
                    }
                    return Some(reply);
                }
            }
        }
    }
}

/// The response to a request that opens a stream. It breaks when the server's process ends.
pub(super) fn split(
    frames: Body,
    carrier: Carrier,
    server_ended: watch::Receiver<bool>,
    counter: Arc<AtomicU64>,
) -> Response<Body> {
    let splitter = Splitter {
        carrier,
        frames: messages(frames),
        calls: BTreeMap::new(),
        replies: SelectAll::new(),
        messages: counter,
    };
    let replies =
        stream::unfold(
            splitter,
            |mut splitter| async move { Some((Ok(encoded(&splitter.next_reply().await?)), splitter)) },
        );
    Response::new(body_of(replies.take_until(until_ended(server_ended)).chain(future::err(reset()).into_stream())))
}
