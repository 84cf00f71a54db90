//! Sends the body of a response to a client, and takes it away from a client that has stopped reading.
//!
//! The body is produced and held on the account of its request. hyper asks for more only when the client has taken the earlier
//! part, so a body that is not being polled has a stalled reader. A task watches every large one.

use crate::limits::{
    RESPONSE_PIECE_BYTES, STALL_POLL_MS, STALLED_CONGESTED_MS_MAX, STALLED_MS_MAX, STALLED_WITH_TIMEOUT_MS_MAX,
    WATCHED_RESPONSE_BYTES_MIN,
};
use axum::body::{Body, Bytes};
use axum::http::{Request, Version};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use parking_lot::Mutex;
use phoenixmldb_memory::{Account, ledger};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

type Polled = Poll<Option<Result<Frame<Bytes>, axum::Error>>>;

static ABANDONED: AtomicU64 = AtomicU64::new(0);

/// The responses that this process has given up because their clients had stopped reading.
pub(crate) fn abandoned_total() -> u64 {
    ABANDONED.load(Ordering::Relaxed)
}

/// What happens to a response whose client stops reading.
#[derive(Clone)]
pub(super) struct Patience {
    stalled_max: Duration,
    /// Closes the connection, unless it has other streams. Then the response's own is reset when the client reads on.
    hang_up: Option<Arc<Notify>>,
}

impl Patience {
    pub(super) fn of<B>(request: &Request<B>, hang_up: &Arc<Notify>) -> Self {
        // A program that has chosen a long timeout may process a result slowly while it reads it.
        let mut parameters = request.uri().query().unwrap_or_default().split('&');
        let has_timeout = super::http::is_grpc(request) || parameters.any(|pair| pair.starts_with("timeout="));
        Self {
            stalled_max: Duration::from_millis(if has_timeout { STALLED_WITH_TIMEOUT_MS_MAX } else { STALLED_MS_MAX }),
            hang_up: (request.version() < Version::HTTP_2).then(|| hang_up.clone()),
        }
    }
}

struct Source {
    body: Body,
    /// The rest of a large frame.
    unsent: Bytes,
    account: Account,
    sent_bytes: u64,
    /// The last poll has found nothing to send, so it is not the client that is slow.
    is_idle: bool,
}

impl Source {
    fn poll(&mut self, context: &mut Context<'_>) -> Polled {
        if self.unsent.is_empty() {
            self.is_idle = true;
            let frame = ready!(self.account.enter(|| Pin::new(&mut self.body).poll_frame(context)));
            self.is_idle = false;
            let bytes = frame.iter().flatten().find_map(Frame::data_ref).map_or(0, Bytes::len);
            match frame {
                Some(Ok(frame)) if bytes > RESPONSE_PIECE_BYTES => self.unsent = frame.into_data().unwrap_or_default(),
                frame => {
                    self.sent_bytes += bytes as u64;
                    return Poll::Ready(frame);
                }
            }
        }
        // A copy, because hyper's buffer would keep the whole frame alive after the response has been given up.
        let piece = Bytes::copy_from_slice(&self.unsent.split_to(self.unsent.len().min(RESPONSE_PIECE_BYTES)));
        self.sent_bytes += piece.len() as u64;
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_large(&self) -> bool {
        self.sent_bytes.max(self.account.bytes()) >= WATCHED_RESPONSE_BYTES_MIN
    }

    fn is_end_stream(&self) -> bool {
        self.unsent.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (rest, unsent) = (self.body.size_hint(), self.unsent.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(rest.lower() + unsent);
        rest.upper().inspect(|upper| hint.set_upper(upper + unsent));
        hint
    }
}

/// The body of a response on the client port.
pub(super) struct ResponseBody {
    /// `None` once it is watched.
    small: Option<Source>,
    /// Empty once the response has been given up.
    watched: Option<Arc<Mutex<Option<Source>>>>,
    patience: Patience,
}

impl ResponseBody {
    pub(super) fn new(body: Body, account: Account, patience: Patience) -> Self {
        let source = Source { body, unsent: Bytes::new(), account, sent_bytes: 0, is_idle: false };
        let mut this = Self { small: Some(source), watched: None, patience };
        this.watch_if_large();
        this
    }

    fn watch_if_large(&mut self) {
        if let Some(source) = self.small.take_if(|source| source.is_large() && !source.is_end_stream()) {
            let watched = self.watched.insert(Arc::new(Mutex::new(Some(source))));
            tokio::spawn(watch(Arc::downgrade(watched), self.patience.clone(), ledger::is_congested));
        }
    }

    fn read<T>(&self, read: impl Fn(&Source) -> T) -> Option<T> {
        self.small.as_ref().map(&read).or_else(|| self.watched.as_ref()?.lock().as_ref().map(&read))
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        if let Some(source) = &mut self.small {
            let polled = source.poll(context);
            self.watch_if_large();
            return polled;
        }
        let polled = self.watched.as_ref().and_then(|watched| Some(watched.lock().as_mut()?.poll(context)));
        polled.unwrap_or_else(|| Poll::Ready(Some(Err(axum::Error::new("the client stopped reading the response")))))
    }

    fn is_end_stream(&self) -> bool {
        self.read(Source::is_end_stream).unwrap_or(false)
    }

    fn size_hint(&self) -> SizeHint {
        self.read(Source::size_hint).unwrap_or_default()
    }
}

async fn watch(response: Weak<Mutex<Option<Source>>>, patience: Patience, is_congested: impl Fn() -> bool) {
    let mut progress = (0, Instant::now());
    loop {
        tokio::time::sleep(Duration::from_millis(STALL_POLL_MS)).await;
        let Some(response) = response.upgrade() else { return };
        let abandoned = response.lock().take_if(|source| {
            if source.is_idle || source.sent_bytes != progress.0 {
                progress = (source.sent_bytes, Instant::now());
                return false;
            }
            let stalled = progress.1.elapsed();
            let is_needed = is_congested() && source.account.bytes() >= WATCHED_RESPONSE_BYTES_MIN;
            stalled >= patience.stalled_max
                || is_needed && stalled >= Duration::from_millis(STALLED_CONGESTED_MS_MAX)
                || is_needed && source.account.cancellation().is_some()
        });
        if let Some(source) = abandoned {
            ABANDONED.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(sent_bytes = source.sent_bytes, "giving up a response that its client does not read");
            patience.hang_up.inspect(|hang_up| hang_up.notify_one());
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{FutureExt, StreamExt};
    use http_body_util::BodyExt;
    use tokio::time::sleep;

    const LIMIT: Duration = Duration::from_millis(STALLED_MS_MAX);

    fn response(target: &str, body: Body) -> (ResponseBody, Arc<Notify>) {
        let hang_up = Arc::new(Notify::new());
        let patience = Patience::of(&Request::get(target).body(()).unwrap(), &hang_up);
        (ResponseBody::new(body, Account::default(), patience), hang_up)
    }

    fn large() -> Vec<u8> {
        (0..10 * RESPONSE_PIECE_BYTES + 7).map(|at| (at % 251) as u8).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_client_gets_the_whole_body_with_its_length() {
        let (mut body, hang_up) = response("/", Body::from(large()));
        let mut received = Vec::new();
        while let Some(frame) = body.frame().await {
            received.extend(frame.unwrap().into_data().unwrap());
            assert_eq!(body.size_hint().exact(), Some((large().len() - received.len()) as u64));
            sleep(LIMIT / 2).await;
        }
        assert!(received == large() && hang_up.notified().now_or_never().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_client_loses_its_response_and_its_connection() {
        for (target, limit_ms) in [("/?a=1", STALLED_MS_MAX), ("/?a=1&timeout=1h", STALLED_WITH_TIMEOUT_MS_MAX)] {
            let (mut body, hang_up) = response(target, Body::from(large()));
            body.frame().await.unwrap().unwrap();
            let begun = Instant::now();
            hang_up.notified().await;
            assert_eq!(begun.elapsed().as_secs(), limit_ms / 1_000);
            assert!(!body.is_end_stream() && body.frame().await.unwrap().is_err());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_stream_with_nothing_to_send_is_not_stalled() {
        let events = futures::stream::iter([Ok::<_, !>(large())]).chain(futures::stream::pending());
        let (body, hang_up) = response("/", Body::from_stream(events));
        assert!(tokio::time::timeout(10 * LIMIT, body.collect()).await.is_err());
        assert!(hang_up.notified().now_or_never().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_congested_node_gives_up_a_stalled_response_quickly() {
        let account = Account::default();
        account.add(10 << 20);
        let source = Source { body: Body::from("x"), unsent: Bytes::new(), account, sent_bytes: 0, is_idle: false };
        let response = Arc::new(Mutex::new(Some(source)));
        let begun = Instant::now();
        watch(Arc::downgrade(&response), Patience { stalled_max: LIMIT, hang_up: None }, || true).await;
        assert_eq!(begun.elapsed(), Duration::from_millis(STALLED_CONGESTED_MS_MAX));
        assert!(response.lock().is_none());
    }
}
