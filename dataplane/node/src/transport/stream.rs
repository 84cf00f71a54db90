//! The caller's end of a lasting stream to another node, which carries many calls. `rpc/shard_stream.rs` is the other end.
//!
//! ```text
//!  call 7 ─┐                                            ┌─► a task for each call
//!  call 8 ─┼─► frames ───────────────────────────────► ─┘          │
//!  call 9 ─┘ ◄─ matched by id ◄── 8 ── 7 ── 9 ── 7 ◄── pieces of the replies
//! ```
//!
//! A call costs one frame in each direction, and frames that are ready together share a packet. It uses a stream only if that is
//! already open. The error that says that nothing was sent therefore always comes from a call of its own, and a stream that
//! breaks leaves the outcome of its calls unknown.
//!
//! A stream is pinged only while a reply is overdue. HTTP/2's own pings would go on for as long as it is open.

use super::wire::failure_from_wire;
use crate::limits::{
    KEEP_ALIVE_MS, KEEP_ALIVE_TIMEOUT_MS, STREAM_FRAMES_QUEUED_MAX, STREAM_IDLE_MS_MAX, STREAM_REOPEN_MS,
};
use bytes::BytesMut;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{Stream, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use phoenixmldb_proto::internal::call_frame::Kind;
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::{
    CallFrame, FragmentsRequest, FragmentsResponse, Reply, ReplyFrame, RoundRequest, ShardRequest,
};
use phoenixmldb_raft::dialer::Stamp;
use prost::Message;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tonic::Status;

/// The stream of one lane to one node, as it is opened, used and closed.
#[derive(Default)]
pub(super) struct CallStream(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    #[default]
    Closed,
    Opening,
    /// It is not opened again before this time.
    Failed(Instant),
    /// The stream ends once its calls have dropped their senders too.
    Open(UnboundedSender<CallFrame>, Arc<Mutex<Inboxes>>),
}

/// Where the replies of one stream go.
#[derive(Default)]
struct Inboxes {
    last_id: u64,
    of_calls: BTreeMap<u64, Inbox>,
}

struct Inbox {
    /// Unbounded, because a call has one reply, or a window for each shard.
    replies: mpsc::UnboundedSender<ReplyFrame>,
    frames: UnboundedSender<CallFrame>,
}

/// A call in progress. Dropping it cancels the call.
pub(super) struct StreamedCall {
    id: u64,
    frames: UnboundedSender<CallFrame>,
    inboxes: Arc<Mutex<Inboxes>>,
    pieces: mpsc::UnboundedReceiver<ReplyFrame>,
    incomplete: BytesMut,
    has_ended: bool,
}

impl CallStream {
    /// A call that has sent nothing yet. `None` unless the stream is open, and its node keeps up with it.
    pub(super) fn call(&self) -> Option<StreamedCall> {
        let State::Open(frames, inboxes) = &*self.0.lock() else { return None };
        if frames.len() >= STREAM_FRAMES_QUEUED_MAX {
            return None;
        }
        let (replies, pieces) = mpsc::unbounded_channel();
        let mut all = inboxes.lock();
        all.last_id += 1;
        let id = all.last_id;
        all.of_calls.insert(id, Inbox { replies, frames: frames.clone() });
        Some(StreamedCall {
            id,
            frames: frames.clone(),
            inboxes: inboxes.clone(),
            pieces,
            incomplete: BytesMut::new(),
            has_ended: false,
        })
    }

    /// Opens the stream in the background, if it is closed. If it falls silent, that is reported to `stamp`.
    pub(super) fn open<Opening, Replies>(
        &self,
        stamp: Option<&Stamp>,
        connect: impl FnOnce(UnboundedReceiver<CallFrame>) -> Opening,
    ) where
        Opening: Future<Output = Result<Replies, Status>> + Send + 'static,
        Replies: Stream<Item = Result<ReplyFrame, Status>> + Send + Unpin + 'static,
    {
        let mut state = self.0.lock();
        match *state {
            State::Closed => {}
            State::Failed(until) if Instant::now() >= until => {}
            State::Failed(_) | State::Opening | State::Open(..) => return,
        }
        *state = State::Opening;
        let (frames, outgoing) = unbounded();
        tokio::spawn(run(Arc::downgrade(&self.0), frames, stamp.cloned(), connect(outgoing)));
    }
}

/// Decides from what has been sent and heard whether the other end is still there.
#[derive(Default)]
struct Liveness {
    has_heard: bool,
    /// The last call that had begun when something was heard.
    heard_id: u64,
    /// Checks since a ping that has no answer yet.
    checks_since_ping: Option<u64>,
    checked_id: u64,
    idle_checks: u64,
}

enum Verdict {
    Fine,
    Ping,
    Idle,
    Dead,
}

impl Liveness {
    fn hear(&mut self, inboxes: &Inboxes) {
        self.has_heard = true;
        self.heard_id = inboxes.last_id;
        self.checks_since_ping = None;
    }

    /// Call it every [`KEEP_ALIVE_MS`]. Counting checks instead of time keeps a pause of this process from breaking the stream.
    fn check(&mut self, inboxes: &Inboxes) -> Verdict {
        let has_new_call = std::mem::replace(&mut self.checked_id, inboxes.last_id) != inboxes.last_id;
        let has_calls = !inboxes.of_calls.is_empty();
        self.idle_checks = if has_new_call || has_calls { 0 } else { self.idle_checks + 1 };
        let has_heard = std::mem::take(&mut self.has_heard);
        if let Some(checks) = &mut self.checks_since_ping {
            *checks += 1;
            return if *checks * KEEP_ALIVE_MS >= KEEP_ALIVE_TIMEOUT_MS { Verdict::Dead } else { Verdict::Fine };
        }
        // A call that has given up counts too, or short time limits would hide a dead connection for ever.
        if !has_heard && (has_calls || self.heard_id != inboxes.last_id) {
            self.checks_since_ping = Some(0);
            return Verdict::Ping;
        }
        if self.idle_checks * KEEP_ALIVE_MS >= STREAM_IDLE_MS_MAX { Verdict::Idle } else { Verdict::Fine }
    }
}

/// A round without reads, under an id that no call has.
fn ping() -> CallFrame {
    CallFrame { id: 0, kind: Some(Kind::Request(ShardRequest { call: Some(Call::Round(RoundRequest::default())) })) }
}

/// Holds no sender, so that the stream ends with its last user.
async fn run<Replies>(
    state: Weak<Mutex<State>>,
    frames: UnboundedSender<CallFrame>,
    stamp: Option<Stamp>,
    opening: impl Future<Output = Result<Replies, Status>>,
) where
    Replies: Stream<Item = Result<ReplyFrame, Status>> + Unpin,
{
    let opened = tokio::time::timeout(Duration::from_millis(KEEP_ALIVE_MS + KEEP_ALIVE_TIMEOUT_MS), opening).await;
    let set = |new: State| {
        if let Some(state) = state.upgrade() {
            *state.lock() = new;
        }
    };
    let Ok(Ok(mut replies)) = opened else {
        return set(State::Failed(Instant::now() + Duration::from_millis(STREAM_REOPEN_MS)));
    };
    let inboxes = Arc::new(Mutex::new(Inboxes::default()));
    set(State::Open(frames, inboxes.clone()));
    let mut is_open = true;
    let mut close = || {
        if std::mem::take(&mut is_open) {
            set(State::Closed);
        }
    };
    let period = Duration::from_millis(KEEP_ALIVE_MS);
    let mut checks = interval_at(Instant::now() + period, period);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut liveness = Liveness::default();
    loop {
        tokio::select! {
            biased;
            frame = replies.next() => match frame {
                Some(Ok(ReplyFrame { is_closing: true, .. })) => close(),
                Some(Ok(frame)) => {
                    let inboxes = inboxes.lock();
                    liveness.hear(&inboxes);
                    // A call that has no inbox was canceled.
                    if let Some(inbox) = inboxes.of_calls.get(&frame.id) {
                        drop(inbox.replies.send(frame));
                    }
                }
                Some(Err(_)) | None => break,
            },
            _ = checks.tick() => {
                let verdict = liveness.check(&inboxes.lock());
                match verdict {
                    Verdict::Fine => {}
                    Verdict::Ping => sender(&state, &inboxes).into_iter().for_each(|frames| drop(frames.unbounded_send(ping()))),
                    Verdict::Idle => close(),
                    Verdict::Dead => {
                        stamp.iter().for_each(Stamp::report_loss);
                        break;
                    }
                }
            }
        }
    }
    close();
    inboxes.lock().of_calls.clear();
}

/// The sender of the stream that has these inboxes, for as long as it is open or has calls.
fn sender(state: &Weak<Mutex<State>>, inboxes: &Arc<Mutex<Inboxes>>) -> Option<UnboundedSender<CallFrame>> {
    let of_call = inboxes.lock().of_calls.values().next().map(|inbox| inbox.frames.clone());
    of_call.or_else(|| match &*state.upgrade()?.lock() {
        State::Open(frames, open) if Arc::ptr_eq(open, inboxes) => Some(frames.clone()),
        _ => None,
    })
}

impl StreamedCall {
    pub(super) fn send(&self, kind: Kind) {
        // If the stream has broken, the wait for the reply says so.
        drop(self.frames.unbounded_send(CallFrame { id: self.id, kind: Some(kind) }));
    }

    /// The next reply; `None` after the last. Cancel safe.
    pub(super) async fn reply(&mut self) -> Result<Option<Reply>, Status> {
        while !self.has_ended {
            let frame = self.pieces.recv().await.ok_or_else(|| Status::unknown("the connection was closed"))?;
            // The replica is on the account of the request, and does not keep the buffer of the stream alive.
            self.incomplete.extend_from_slice(&frame.piece);
            if frame.ends_reply {
                self.has_ended = frame.ends_call;
                let reply = Reply::decode(std::mem::take(&mut self.incomplete).freeze());
                let mut reply = reply.map_err(|error| Status::internal(error.to_string()))?;
                return reply.failure.take().map_or(Ok(Some(reply)), |failure| Err(failure_from_wire(failure)));
            }
        }
        Ok(None)
    }

    /// Stands in for a call of `Fragments` with these requests.
    pub(super) fn fragments(
        self,
        requests: impl Stream<Item = FragmentsRequest> + Unpin,
    ) -> impl Stream<Item = Result<FragmentsResponse, Status>> {
        let replies = stream::try_unfold((self, requests), |(mut call, mut requests)| async move {
            loop {
                tokio::select! {
                    biased;
                    reply = call.reply() => {
                        let responses = reply?.map(|reply| stream::iter(reply.fragments).map(Ok));
                        return Ok::<_, Status>(responses.map(|responses| (responses, (call, requests))));
                    }
                    request = requests.next() => match request {
                        Some(request) => call.send(Kind::Fragments(request)),
                        None => return Ok(None),
                    },
                }
            }
        });
        replies.try_flatten()
    }
}

impl Drop for StreamedCall {
    fn drop(&mut self) {
        self.inboxes.lock().of_calls.remove(&self.id);
        if !self.has_ended {
            self.send(Kind::Cancel(true));
        }
    }
}
