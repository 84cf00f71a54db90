//! Answers that come in pieces. Those that go on for ever end when their caller loses a right: a removed user watches the cluster no
//! longer. Transfers of documents and results end when their caller may no longer make them. Those of queries tell the audit log how they have ended.

use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
use axum::response::Response;
use futures::future::BoxFuture;
use hyper::body::{Frame, SizeHint};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

struct Watched {
    body: Body,
    /// Ready when the caller has lost a right.
    lost: BoxFuture<'static, ()>,
}

impl hyper::body::Body for Watched {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.lost.as_mut().poll(cx).is_ready() {
            let error = PublicError::new(Code::Unauthenticated, "the caller's permissions have changed");
            return Poll::Ready(Some(Err(axum::Error::new(tonic::Status::from(error)))));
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

/// The same answer, which breaks off when `lost` is ready.
pub(super) fn until(lost: impl Future<Output = ()> + Send + 'static, answer: Response) -> Response {
    answer.map(|body| Body::new(Watched { body, lost: Box::pin(lost) }))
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

/// The same request body, which fails as soon as `refusal` returns an error.
pub(super) fn checked_request(body: Body, refusal: impl Fn() -> Option<PublicError> + Send + Unpin + 'static) -> Body {
    let interrupt = move || refusal().map(|error| Err(axum::Error::new(tonic::Status::from(error))));
    Body::new(Checked { body, interrupt: Some(interrupt) })
}

/// The same gRPC answer, which ends with the error of `refusal` as soon as there is one.
pub(super) fn checked_answer(body: Body, refusal: impl Fn() -> Option<PublicError> + Send + Unpin + 'static) -> Body {
    let interrupt = move || {
        let status = tonic::Status::from(refusal()?);
        let mut trailers = HeaderMap::new();
        Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers)).map_err(axum::Error::new))
    };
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

    #[tokio::test]
    async fn an_answer_breaks_off_when_the_right_is_lost() {
        let (lose, lost) = tokio::sync::oneshot::channel::<()>();
        let endless =
            Body::from_stream(futures::stream::iter([Ok::<_, axum::Error>("one")]).chain(futures::stream::pending()));
        let answer = until(async { drop(lost.await) }, Response::new(endless));
        let mut data = answer.into_body().into_data_stream();
        assert_eq!(data.next().await.unwrap().unwrap(), "one");
        drop(lose);
        assert!(data.next().await.unwrap().is_err());
        assert!(is_endless("/phoenixmldb.admin.v1.ClusterService/WatchCluster") && !is_endless("/a/GetDocument"));
    }
}
