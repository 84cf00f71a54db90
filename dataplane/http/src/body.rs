//! Reads the body of a request: decompressed, and within the limits on size, memory and time.

use crate::limits::{
    BODY_BYTES_PER_S_MIN, BODY_SILENCE_MS_MAX, BUFFERED_BYTES_MAX, DISCARD_MS_MAX, INFLATE_STEP_BYTES,
    REQUEST_BYTES_MAX, SMALL_BODY_BYTES_MAX,
};
use crate::media::{ContentType, unsupported};
use crate::parameters::quoted;
use crate::services::Services;
use axum::body::{Body, BodyDataStream, HttpBody};
use axum::http::{HeaderMap, StatusCode, header};
use bytes::Bytes;
use flate2::write::MultiGzDecoder;
use futures::StreamExt;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// The memory for large buffered bodies, shared by all requests of a node. One permit is one byte.
#[derive(Clone)]
pub(crate) struct MemoryBudget(Arc<Semaphore>);

impl MemoryBudget {
    pub(crate) fn new() -> Self {
        Self(Arc::new(Semaphore::new(BUFFERED_BYTES_MAX)))
    }
}

pub(crate) fn too_large(what: &str, bytes_max: usize) -> Problem {
    Problem::new(Code::TooLarge, format!("{what} exceeds the limit of {} MiB", bytes_max >> 20))
}

struct Inflater {
    decoder: MultiGzDecoder<Vec<u8>>,
    input: Bytes,
}

pub(crate) struct RequestBody {
    /// `None` after the end, and after a failure of the connection.
    source: Option<BodyDataStream>,
    inflater: Option<Box<Inflater>>,
    /// `Content-Length`, which is the compressed size of a compressed body.
    declared_bytes: Option<u64>,
    /// The client sends the body only after the first read, which makes hyper send `100 Continue`.
    awaits_continue: bool,
    silence_max: Duration,
    /// How much longer the server waits for the client in total. Received bytes add to it.
    patience: Duration,
    budget: MemoryBudget,
    reservation: Option<OwnedSemaphorePermit>,
}

impl RequestBody {
    pub(crate) fn new(body: Body, headers: &HeaderMap, budget: MemoryBudget) -> Result<Self, Problem> {
        let silence_max = Duration::from_millis(BODY_SILENCE_MS_MAX);
        let mut this = Self {
            declared_bytes: body.size_hint().exact(),
            source: (!body.is_end_stream()).then(|| body.into_data_stream()),
            inflater: None,
            awaits_continue: headers.contains_key(header::EXPECT),
            silence_max,
            patience: silence_max,
            budget,
            reservation: None,
        };
        let encoding = headers.get(header::CONTENT_ENCODING).map(|value| String::from_utf8_lossy(value.as_bytes()));
        match encoding.map(|encoding| encoding.trim().to_ascii_lowercase()).as_deref() {
            None | Some("" | "identity") => {}
            Some("gzip" | "x-gzip") => {
                this.inflater =
                    Some(Box::new(Inflater { decoder: MultiGzDecoder::new(Vec::new()), input: Bytes::new() }));
            }
            Some(other) => {
                let message = format!("the Content-Encoding {} is not supported", quoted(other));
                return Err(unsupported(message).help("send the body uncompressed, or compress it with gzip"));
            }
        }
        Ok(this)
    }

    /// A client with a short timeout does not want to wait longer for the news that its body has stalled.
    pub(crate) fn limit_silence(&mut self, timeout: Option<Duration>) {
        self.silence_max = timeout.map_or(self.silence_max, |timeout| timeout.min(self.silence_max));
    }

    /// Whether the caller's permissions should be checked before any of the body is read.
    pub(crate) fn is_large(&self) -> bool {
        self.declared_bytes.map_or(self.awaits_continue, |bytes| bytes > SMALL_BODY_BYTES_MAX as u64)
    }

    /// Whether the body is known to be small even after decompression.
    pub(crate) fn is_small(&self) -> bool {
        self.declared_bytes.is_some() && self.inflater.is_none() && !self.is_large()
    }

    pub(crate) fn check_declared_size(&self, what: &str, bytes_max: usize) -> Result<(), Problem> {
        match self.declared_bytes {
            Some(bytes) if bytes > bytes_max as u64 => Err(too_large(what, bytes_max)),
            _ => Ok(()),
        }
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, Problem> {
        let Some(source) = &mut self.source else { return Ok(None) };
        self.awaits_continue = false;
        let began = Instant::now();
        let received = tokio::time::timeout(self.silence_max.min(self.patience), source.next()).await;
        if let Ok(Some(Ok(chunk))) = received {
            let earned = Duration::from_micros(chunk.len() as u64 * 1_000_000 / BODY_BYTES_PER_S_MIN);
            self.patience = self.patience.saturating_sub(began.elapsed()).saturating_add(earned);
            return Ok(Some(chunk));
        }
        self.source = None;
        let message = match received {
            Ok(Some(Err(error))) => return Err(Problem::invalid(format!("the request body is incomplete: {error}"))),
            Ok(_) => return Ok(None),
            Err(_) if self.patience < self.silence_max && began.elapsed() < self.silence_max.mul_f32(0.9) => {
                format!("the request body arrived at less than {BODY_BYTES_PER_S_MIN} bytes per second")
            }
            Err(_) => format!("the request body stalled for {:?}", self.silence_max),
        };
        Err(Problem::invalid(message).with_status(StatusCode::REQUEST_TIMEOUT))
    }

    /// The next decompressed chunk, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Problem> {
        let Some(mut inflater) = self.inflater.take() else { return self.receive().await };
        let damaged = |error: std::io::Error| Problem::invalid(format!("the request body is not valid gzip: {error}"));
        while inflater.decoder.get_ref().is_empty() {
            if inflater.input.is_empty() {
                match self.receive().await? {
                    Some(chunk) => inflater.input = chunk,
                    None => return Ok(Some(inflater.decoder.finish().map_err(damaged)?.into())),
                }
            }
            let step = inflater.input.split_to(inflater.input.len().min(INFLATE_STEP_BYTES));
            inflater.decoder.write_all(&step).map_err(damaged)?;
            tokio::task::coop::consume_budget().await;
        }
        let chunk = std::mem::take(inflater.decoder.get_mut());
        self.inflater = Some(inflater);
        Ok(Some(chunk.into()))
    }

    /// Accounts for `bytes` of buffered body in total, until this value is dropped. Only an authenticated caller can
    /// reserve memory.
    pub(crate) async fn reserve(&mut self, bytes: usize, services: &Services) -> Result<(), Problem> {
        let reserved = self.reservation.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        if bytes <= reserved.max(SMALL_BODY_BYTES_MAX) {
            return Ok(());
        }
        if reserved == 0 {
            services.authenticate().await?;
        }
        let missing = u32::try_from(bytes - reserved).unwrap_or(u32::MAX);
        let permit = self.budget.0.clone().try_acquire_many_owned(missing).map_err(|_| {
            let message = format!("this node is already buffering {} MiB of request bodies", BUFFERED_BYTES_MAX >> 20);
            Problem::new(Code::Overloaded, message).help("retry shortly, or send fewer large requests at once")
        })?;
        match &mut self.reservation {
            Some(reservation) => reservation.merge(permit),
            None => self.reservation = Some(permit),
        }
        Ok(())
    }

    pub(crate) async fn read_all(&mut self, bytes_max: usize, services: &Services) -> Result<Vec<u8>, Problem> {
        const WHAT: &str = "the request body";
        self.check_declared_size(WHAT, bytes_max)?;
        if self.is_large() {
            services.authenticate().await?;
        }
        let mut bytes = Vec::new();
        while let Some(chunk) = self.next().await? {
            if bytes.len() + chunk.len() > bytes_max {
                return Err(too_large(WHAT, bytes_max));
            }
            self.reserve(bytes.len() + chunk.len(), services).await?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// Reads a body of ordinary size as text.
    pub(crate) async fn read_text(&mut self, kind: &ContentType, services: &Services) -> Result<String, Problem> {
        decode_text(self.read_all(REQUEST_BYTES_MAX, services).await?, kind)
    }
}

/// Decodes a body by its byte order mark, otherwise by its `charset`, otherwise as UTF-8.
pub(crate) fn decode_text(bytes: Vec<u8>, kind: &ContentType) -> Result<String, Problem> {
    phoenixmldb_xdm::input::decode_text(&bytes, kind.charset.as_deref()).map_err(|error| {
        Problem::invalid(format!("cannot decode the request body: {}", error.message))
            .help("send UTF-8, or name the encoding in the charset parameter of Content-Type")
    })
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let Some(mut source) = self.source.take().filter(|_| !self.awaits_continue) else { return };
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                let discard = async { while let Some(Ok(_)) = source.next().await {} };
                drop(tokio::time::timeout(Duration::from_millis(DISCARD_MS_MAX), discard).await);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a body that sends `chunk_bytes` after each pause, a hundred times.
    async fn read_paced(pause: Duration, chunk_bytes: usize) -> Result<(), Problem> {
        let chunks = futures::stream::iter(0..100).then(move |_| async move {
            tokio::time::sleep(pause).await;
            Ok::<_, axum::Error>(vec![b' '; chunk_bytes])
        });
        let mut body = RequestBody::new(Body::from_stream(chunks), &HeaderMap::new(), MemoryBudget::new())?;
        while body.next().await?.is_some() {}
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_or_trickling_body_is_rejected_but_a_slow_one_is_read() {
        let seconds = Duration::from_secs;
        read_paced(seconds(10), 20_000).await.unwrap();
        let stalled = read_paced(seconds(31), 1 << 20).await.unwrap_err();
        assert_eq!(
            (stalled.status.as_u16(), stalled.error.message.as_str()),
            (408, "the request body stalled for 30s")
        );
        assert!(
            read_paced(seconds(10), 1).await.unwrap_err().error.message.contains("less than 1024 bytes per second")
        );
    }
}
