//! The messages of a streaming call, which end when its caller loses the right to them.

use futures::{Stream, StreamExt};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::local::{Admission, Messages};
use phoenixmldb_types::Code;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::Status;

pub(crate) struct AdmittedMessages<T> {
    /// `None` after the last message or the first error. The mutex is never locked: it makes references to this `Send`.
    messages: parking_lot::Mutex<Option<Messages<T>>>,
    admission: Arc<dyn Admission>,
}

impl<T> AdmittedMessages<T> {
    pub(crate) fn new(messages: Messages<T>, admission: Arc<dyn Admission>) -> Self {
        Self { messages: Some(messages).into(), admission }
    }

    pub(crate) async fn message(&mut self) -> Result<Option<T>, Status> {
        self.next().await.transpose()
    }

    fn end(&mut self, error: Option<Code>) {
        if self.messages.get_mut().take().is_some() {
            self.admission.ended(error);
        }
    }
}

impl<T> Stream for AdmittedMessages<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(messages) = self.messages.get_mut() else { return Poll::Ready(None) };
        let next = ready!(messages.poll_next_unpin(context));
        let next = next.map(|next| next.and_then(|message| self.admission.revocation().map_or(Ok(message), Err)));
        match &next {
            Some(Ok(_)) => {}
            Some(Err(status)) => self.end(Some(PublicError::from(status).code)),
            None => self.end(None),
        }
        Poll::Ready(next)
    }
}

impl<T> Drop for AdmittedMessages<T> {
    fn drop(&mut self) {
        self.end(Some(Code::Cancelled));
    }
}
