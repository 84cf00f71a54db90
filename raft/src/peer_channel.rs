//! The channel beneath the gRPC clients that call other nodes. The simulation supplies its own, and so runs the real clients.

use futures::FutureExt;
use futures::future::BoxFuture;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::transport::Channel;
use tower::{Service, ServiceExt};

pub type PeerCall = BoxFuture<'static, Result<Response<Body>, Status>>;

/// Carries gRPC calls to one address. Cheap to clone.
#[derive(Clone)]
pub struct PeerChannel(Arc<dyn Fn(Request<Body>) -> PeerCall + Send + Sync>);

impl PeerChannel {
    pub fn new(call: impl Fn(Request<Body>) -> PeerCall + Send + Sync + 'static) -> Self {
        Self(Arc::new(call))
    }
}

impl From<Channel> for PeerChannel {
    fn from(channel: Channel) -> Self {
        Self::new(move |request| {
            channel
                .clone()
                .oneshot(request)
                .map(|answer| answer.map_err(|error| Status::from_error(error.into())))
                .boxed()
        })
    }
}

impl Service<Request<Body>> for PeerChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = PeerCall;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> PeerCall {
        (self.0)(request)
    }
}
