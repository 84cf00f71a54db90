//! Which failures are retried, and for how long.
//!
//! The library's own retries are off. They count a stalled attempt against the time limit, reuse a signature that
//! expires, and omit `RequestTimeout`, most broken response bodies, and timeouts of deletions and conditional writes.

use crate::error::{cause, reason};
use crate::limits::{BACKOFF_MS_MIN, BACKOFF_S_MAX};
use object_store::RetryError;
use object_store::client::{HttpError, HttpErrorKind};
use reqwest::StatusCode;
use std::time::Duration;
use tokio::time::Instant;

/// Error codes that ask for a retry, whatever the status of their response.
const TRANSIENT_CODES: [&str; 7] = [
    "RequestTimeout",
    "IncompleteBody",
    "InternalError",
    "ServiceUnavailable",
    "SlowDown",
    "OperationAborted",
    "ConditionalRequestConflict",
];

/// Whether an error says nothing about the request. Some servers answer a header that they do not know with status 500, so
/// that alone is not enough.
pub(crate) fn is_overload(error: &object_store::Error) -> bool {
    let status = cause::<RetryError>(error).and_then(RetryError::status);
    let has_code = || TRANSIENT_CODES.iter().any(|code| reason(error).contains(code));
    is_transient(error) && (status != Some(StatusCode::INTERNAL_SERVER_ERROR) || has_code())
}

fn is_transient(error: &object_store::Error) -> bool {
    if let Some(error) = cause::<HttpError>(error) {
        return error.kind() != HttpErrorKind::InvalidRequest;
    }
    let is_busy = |status| match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => true,
        StatusCode::NOT_IMPLEMENTED => false,
        other => other.is_server_error(),
    };
    let reason = reason(error);
    cause::<RetryError>(error).and_then(RetryError::status).is_some_and(is_busy)
        || TRANSIENT_CODES.iter().any(|code| reason.contains(code))
}

/// The pauses between attempts. The longest attempt does not count against the patience, so one stall is survived.
pub(crate) struct Backoff {
    patience: Duration,
    begun: Instant,
    attempt_begun: Instant,
    longest_attempt: Duration,
    pause: Duration,
}

impl Backoff {
    pub(crate) fn new(patience: Duration) -> Self {
        let (begun, pause) = (Instant::now(), Duration::from_millis(BACKOFF_MS_MIN));
        Self { patience, begun, attempt_begun: begun, longest_attempt: Duration::ZERO, pause }
    }

    /// Pauses after a failed attempt. `false`: there is no time for another.
    pub(crate) async fn pause(&mut self) -> bool {
        let now = Instant::now();
        self.longest_attempt = self.longest_attempt.max(now - self.attempt_begun);
        if (now - self.begun).saturating_sub(self.longest_attempt) >= self.patience {
            return false;
        }
        // Requests that were throttled together must not return together.
        let pause = rand::random_range(self.pause / 2..=self.pause);
        tokio::time::sleep(pause).await;
        self.pause = (2 * self.pause).min(Duration::from_secs(BACKOFF_S_MAX));
        self.attempt_begun = Instant::now();
        true
    }
}

pub(crate) async fn retried<T, F: Future<Output = object_store::Result<T>>>(
    patience: Duration,
    mut attempt: impl FnMut() -> F,
) -> object_store::Result<T> {
    let mut backoff = Backoff::new(patience);
    loop {
        let error = match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        if !is_transient(&error) || !backoff.pause().await {
            return Err(error);
        }
    }
}
