//! Answers that come in pieces. Those that go on for ever end when their caller loses a right: a removed user watches the cluster no
//! longer. Transfers of documents and results end when their caller may no longer make them. Those of queries tell the audit log how they have ended.

use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
use axum::response::Response;
use futures::future::BoxFuture;
use hyper::body::{Frame, SizeHint};
use phoenixmldb_proto::PublicError;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

struct Watched {
    body: Body,
    /// Ready when the caller has lost a right. `None` after that.
    lost: Option<BoxFuture<'static, PublicError>>,
}

impl hyper::body::Body for Watched {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(lost) = &mut self.lost else { return Poll::Ready(None) };
        if let Poll::Ready(error) = lost.as_mut().poll(cx) {
            (self.lost, self.body) = (None, Body::empty());
            return Poll::Ready(Some(last_frame(error)));
        }
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Whether a call is answered for as long as both sides run.
pub(super) fn is_endless(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|method| method.starts_with("Watch"))
}

/// The same gRPC answer, which ends with the error of `lost` when that is ready.
pub(super) fn until(lost: impl Future<Output = PublicError> + Send + 'static, answer: Response) -> Response {
    answer.map(|body| Body::new(Watched { body, lost: Some(Box::pin(lost)) }))
}

/// Whether the request or the answer of a call is a document or a result that can take minutes to arrive.
pub(super) fn is_transfer(path: &str) -> bool {
    path.ends_with("DocumentStream") || path.ends_with("/ListChanges") || is_query(path)
}

/// A body that asks before each frame whether the call may continue.
struct Checked<F> {
    body: Body,
    /// Returns what replaces the rest of the body. `None` after that.
    interrupt: Option<F>,
}

type FrameResult = Result<Frame<Bytes>, axum::Error>;

impl<F: FnMut() -> Option<FrameResult> + Unpin> hyper::body::Body for Checked<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        let this = &mut *self;
        let Some(interrupt) = &mut this.interrupt else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(&mut this.body).poll_frame(cx));
        if matches!(&frame, Some(Ok(frame)) if frame.is_data())
            && let Some(last) = interrupt()
        {
            this.interrupt = None;
            this.body = Body::empty();
            return Poll::Ready(Some(last));
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// The trailers with which a gRPC answer ends in an error.
fn last_frame(error: PublicError) -> FrameResult {
    let mut trailers = HeaderMap::new();
    tonic::Status::from(error).add_header(&mut trailers).map(|()| Frame::trailers(trailers)).map_err(axum::Error::new)
}

/// The same request body, which fails as soon as `refusal` returns an error.
pub(super) fn checked_request(body: Body, refusal: impl Fn() -> Option<PublicError> + Send + Unpin + 'static) -> Body {
    let interrupt = move || refusal().map(|error| Err(axum::Error::new(tonic::Status::from(error))));
    Body::new(Checked { body, interrupt: Some(interrupt) })
}

/// The same gRPC answer, which ends with the error of `refusal` as soon as there is one.
pub(super) fn checked_answer(body: Body, refusal: impl Fn() -> Option<PublicError> + Send + Unpin + 'static) -> Body {
    let interrupt = move || refusal().map(last_frame);
    Body::new(Checked { body, interrupt: Some(interrupt) })
}

/// Whether a call answers with the result or the progress of a query.
pub(super) fn is_query(path: &str) -> bool {
    path.ends_with("/Execute") || path.ends_with("/TransactionExecute") || path.ends_with("/RunBulkUpdate")
}

/// A body that tells once how it has ended.
struct Observed<F: FnOnce(Option<&HeaderMap>)> {
    body: Body,
    tell: Option<F>,
}

impl<F: FnOnce(Option<&HeaderMap>) + Unpin> hyper::body::Body for Observed<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let Some(trailers) = frame.trailers_ref()
            && let Some(tell) = self.tell.take()
        {
            tell(Some(trailers));
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl<F: FnOnce(Option<&HeaderMap>)> Drop for Observed<F> {
    fn drop(&mut self) {
        if let Some(tell) = self.tell.take() {
            tell(None);
        }
    }
}

/// The same answer, which calls `tell` with its trailers, or without if its reader has left before them.
pub(super) fn at_end(answer: Response, tell: impl FnOnce(Option<&HeaderMap>) + Send + Unpin + 'static) -> Response {
    answer.map(|body| Body::new(Observed { body, tell: Some(tell) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::StreamExt;
    use http_body_util::BodyExt;

    #[tokio::test]
    async fn an_answer_ends_with_an_error_when_the_right_is_lost() {
        let (lose, lost) = tokio::sync::oneshot::channel::<()>();
        let endless =
            Body::from_stream(futures::stream::iter([Ok::<_, axum::Error>("one")]).chain(futures::stream::pending()));
        let answer = until(
            async { PublicError::new(phoenixmldb_types::Code::Unauthenticated, format!("{:?}", lost.await)) },
            Response::new(endless),
        );
        let mut body = answer.into_body();
        assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap(), "one");
        drop(lose);
        assert_eq!(body.collect().await.unwrap().trailers().unwrap()["grpc-status"], "16");
        assert!(is_endless("/phoenixmldb.admin.v1.ClusterService/WatchCluster") && !is_endless("/a/GetDocument"));
    }
}
