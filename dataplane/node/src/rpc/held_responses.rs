//! Keeps the memory of a response reserved until its bytes have left the node, however slowly the client reads.
//!
//! A handler puts the reservation into the extensions of its response.

use bytes::Bytes;
use futures::TryFutureExt;
use futures::future::MapOk;
use http_body_util::BodyExt;
use hyper::{Request, Response};
use phoenixmldb_protocol::memory_pool::MemoryReservation;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::server::NamedService;

#[derive(Clone)]
pub(crate) struct HeldResponses<S>(pub(crate) S);

struct HeldBytes {
    bytes: Bytes,
    _memory: Arc<MemoryReservation>,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn hold(response: Response<Body>) -> Response<Body> {
    let Some(memory) = response.extensions().get::<Arc<MemoryReservation>>().cloned() else { return response };
    let held = move |bytes| Bytes::from_owner(HeldBytes { bytes, _memory: memory.clone() });
    response.map(|body| Body::new(body.map_frame(move |frame| frame.map_data(&held))))
}

impl<S: NamedService> NamedService for HeldResponses<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>, Response = Response<Body>>> Service<Request<Body>> for HeldResponses<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = MapOk<S::Future, fn(Response<Body>) -> Response<Body>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request).map_ok(hold as fn(_) -> _)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::memory_pool::MemoryPool;

    #[tokio::test]
    async fn memory_is_released_with_the_last_unsent_byte() {
        let pool = MemoryPool::new("pages", 10);
        let memory = pool.reservation();
        memory.resize(4).unwrap();
        let mut response = Response::new(Body::new("page".to_owned()));
        response.extensions_mut().insert(Arc::new(memory));
        let unsent = hold(response).into_body().frame().await.unwrap().unwrap().into_data().unwrap().slice(3..);
        assert_eq!(pool.bytes(), 4);
        drop(unsent);
        assert_eq!(pool.bytes(), 0);
    }
}
