//! Reserves memory for a large request before it is received.
//!
//! tonic buffers a whole message before a handler sees it, so many large requests at once could exhaust the memory
//! before any of them is rejected. The length prefix of the message announces its size in time.

use crate::limits::{ADMITTED_MESSAGE_BYTES_MIN, MESSAGE_BYTES_MAX};
use crate::metrics::counters::NodeCounters;
use bytes::Bytes;
use hyper::Request;
use hyper::body::{Body as HttpBody, Frame};
use phoenixmldb_runtime::memory_pool::MemoryReservation;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::NamedService;

/// Length of the prefix of a gRPC message, in bytes: a compression flag and a big-endian length.
const PREFIX_BYTES: usize = 5;

/// A gRPC service whose requests count against the memory for puts while their first message is received.
#[derive(Clone)]
pub(crate) struct Admission<S> {
    service: S,
    counters: Arc<NodeCounters>,
}

impl<S> Admission<S> {
    pub(crate) fn new(counters: Arc<NodeCounters>, service: S) -> Self {
        Self { service, counters }
    }
}

impl<S: NamedService> NamedService for Admission<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for Admission<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let counters = self.counters.clone();
        self.service.call(request.map(|body| Body::new(AdmittedBody::new(body, counters))))
    }
}

struct AdmittedBody {
    body: Body,
    counters: Arc<NodeCounters>,
    /// The prefix may arrive in several frames.
    prefix: Vec<u8>,
    /// Released with the body, which a unary call drops before its handler runs.
    reservation: Option<MemoryReservation>,
}

impl AdmittedBody {
    fn new(body: Body, counters: Arc<NodeCounters>) -> Self {
        Self { body, counters, prefix: Vec::new(), reservation: None }
    }

    fn admit(&mut self, data: &[u8]) -> Result<(), Status> {
        self.prefix.extend(data.iter().take(PREFIX_BYTES - self.prefix.len()));
        let Some(length) = self.prefix.get(1..).and_then(|length| <[u8; 4]>::try_from(length).ok()) else {
            return Ok(());
        };
        let bytes = u64::from(u32::from_be_bytes(length));
        // tonic rejects a message above the limit with an error of its own.
        if self.reservation.is_none() && (ADMITTED_MESSAGE_BYTES_MIN..=MESSAGE_BYTES_MAX as u64).contains(&bytes) {
            self.reservation = Some(self.counters.reserve_put_memory(bytes)?);
        }
        Ok(())
    }
}

impl HttpBody for AdmittedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let next = ready!(Pin::new(&mut this.body).poll_frame(context));
        if let Some(Ok(frame)) = &next
            && let Some(data) = frame.data_ref()
            && let Err(refusal) = this.admit(data)
        {
            return Poll::Ready(Some(Err(refusal)));
        }
        Poll::Ready(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::puts_bytes_max;

    #[test]
    fn a_message_that_does_not_fit_is_rejected_by_its_prefix() {
        let counters = Arc::new(NodeCounters::default());
        let _other_puts = counters.reserve_put_memory(puts_bytes_max() - (20 << 20)).unwrap();
        let body = || AdmittedBody::new(Body::empty(), counters.clone());
        let prefix_of_16_mib = [0, 1, 0, 0, 0];
        let mut first = body();
        first.admit(&prefix_of_16_mib[..2]).unwrap();
        first.admit(&prefix_of_16_mib[2..]).unwrap();
        first.admit(b"content").unwrap();
        let refusal = body().admit(&prefix_of_16_mib).unwrap_err();
        assert!(refusal.message().contains("the puts on this node would use"), "{refusal}");
        drop(first);
        body().admit(&prefix_of_16_mib).unwrap();
    }
}
