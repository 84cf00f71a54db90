//! The messages of a streaming call, which end when its caller loses the right to them.

use super::{Admission, Messages};
use crate::PublicError;
use phoenixmldb_types::Code;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use tonic::Status;
use tonic::codegen::tokio_stream::{Stream, StreamExt};

/// Tells the [`Admission`] of its call how the messages have ended.
pub struct AdmittedMessages<T> {
    /// `None` after the last message or the first error. The mutex is never locked: it makes references to this `Send`.
    messages: Mutex<Option<Messages<T>>>,
    admission: Arc<dyn Admission>,
}

impl<T> AdmittedMessages<T> {
    /// For the response to an admitted call.
    #[must_use]
    pub fn new(messages: Messages<T>, admission: Arc<dyn Admission>) -> Self {
        Self { messages: Some(messages).into(), admission }
    }

    /// The next message; `None` after the last.
    pub async fn message(&mut self) -> Result<Option<T>, Status> {
        self.next().await.transpose()
    }

    fn remaining(&mut self) -> &mut Option<Messages<T>> {
        self.messages.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    fn end(&mut self, error: Option<Code>) {
        if self.remaining().take().is_some() {
            self.admission.ended(error);
        }
    }
}

impl<T> Stream for AdmittedMessages<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(messages) = self.remaining() else { return Poll::Ready(None) };
        let next = ready!(messages.as_mut().poll_next(context));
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
