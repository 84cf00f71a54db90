//! Brings a response into the form in which it is sent: compressed, without a body, or with a length.

use crate::spool::{self, CreateFile};
use crate::{conditions, gzip};
use axum::body::HttpBody;
use axum::http::request::Parts;
use axum::http::{Method, Version};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;

/// What the client of a request can receive.
pub(crate) struct Delivery {
    accepts_gzip: bool,
    needs_length: bool,
    create_file: CreateFile,
}

impl Delivery {
    pub(crate) fn new(head: &Parts, create_file: CreateFile) -> Self {
        let needs_length = head.version < Version::HTTP_11 && head.method != Method::HEAD;
        Self { accepts_gzip: gzip::is_accepted(&head.headers), needs_length, create_file }
    }

    /// Errors: those of a streamed body that has to be read to its end.
    pub(crate) async fn finish(&self, response: Response) -> Result<Response, Problem> {
        // Such a response may report a write that has committed, so it must not fail for lack of disk space.
        let is_in_memory = response.body().size_hint().exact().is_some();
        let response = conditions::omit_unmodified(gzip::encode(response, self.accepts_gzip));
        if !self.needs_length {
            return Ok(response);
        }
        spool::with_length(response, (!is_in_memory).then_some(&self.create_file)).await
    }
}
