//! Sends further appends to a distant follower before the earlier ones are answered.

use crate::limits::{APPENDS_IN_FLIGHT_MAX, OVERLAPPED_BYTES_MAX};
use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt, Stream, StreamExt};
use std::task::Poll;

/// An append that is sent when `answer` is first polled.
pub(crate) struct Append<F> {
    pub(crate) bytes: usize,
    pub(crate) answer: F,
}

/// The answers, in order. The first append goes alone, because it finds out where the follower's log ends.
pub(crate) fn overlapped<F: Future>(
    appends: impl Stream<Item = Append<F>> + Unpin,
    may_overlap: impl Fn() -> bool,
) -> impl Stream<Item = F::Output> + Unpin {
    let mut appends = appends.fuse();
    let mut unanswered = FuturesOrdered::new();
    let mut unanswered_bytes = 0;
    let mut has_answered = false;
    stream::poll_fn(move |context| {
        while unanswered.is_empty()
            || has_answered
                && unanswered.len() < APPENDS_IN_FLIGHT_MAX
                && unanswered_bytes < OVERLAPPED_BYTES_MAX
                && may_overlap()
        {
            let Poll::Ready(Some(Append { bytes, answer })) = appends.poll_next_unpin(context) else { break };
            unanswered_bytes += bytes;
            unanswered.push_back(answer.map(move |answer| (bytes, answer)));
        }
        match std::task::ready!(unanswered.poll_next_unpin(context)) {
            Some((bytes, answer)) => {
                unanswered_bytes -= bytes;
                has_answered = true;
                Poll::Ready(Some(answer))
            }
            None if appends.is_done() => Poll::Ready(None),
            None => Poll::Pending,
        }
    })
}
