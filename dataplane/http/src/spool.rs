//! Gives responses to HTTP/1.0 requests a `Content-Length`.
//!
//! Without chunks, the end of the connection is the end of the body, so a client cannot tell a failure from a complete
//! response. nginx uses HTTP/1.0 by default, and passes such a body on as complete. The body is therefore produced in
//! full before the response begins, and a failure becomes an error status.

use crate::limits::SPOOL_STEP_BYTES;
use axum::body::{Body, HttpBody};
use axum::http::header;
use axum::response::Response;
use futures::StreamExt;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use std::error::Error;
use std::io;
use std::sync::Arc;

/// A file that disappears when it is dropped. Its methods block.
pub trait TemporaryFile: Send {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()>;
}

pub type CreateFile = Arc<dyn Fn() -> io::Result<Box<dyn TemporaryFile>> + Send + Sync>;

/// Marks a response whose content says whether it is complete, so that it can be streamed to any client.
#[derive(Clone, Copy)]
pub(crate) struct SelfDelimiting;

/// The error with which a body was aborted, however many layers have wrapped it.
fn cause(error: &axum::Error) -> Problem {
    let mut chain = std::iter::successors(Some(error as &(dyn Error + 'static)), |&error| error.source());
    match chain.find_map(|error| error.downcast_ref::<PublicError>()) {
        Some(error) => error.clone().into(),
        None => Problem::new(Code::Internal, format!("the response is incomplete: {error}")),
    }
}

#[allow(clippy::disallowed_methods, reason = "it waits for the disk")]
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

async fn append(
    file: Option<Box<dyn TemporaryFile>>,
    bytes: Vec<u8>,
    create_file: &CreateFile,
) -> Result<Box<dyn TemporaryFile>, Problem> {
    let create_file = create_file.clone();
    let appended = blocking(move || {
        let mut file = file.map_or_else(|| create_file(), Ok)?;
        file.append(&bytes)?;
        Ok(file)
    });
    appended.await.map_err(|error| {
        Problem::new(Code::TooLarge, format!("a response over HTTP/1.0 must be buffered, but {error}"))
            .help("use HTTP/1.1; in nginx, set proxy_http_version 1.1")
    })
}

fn read_back(file: Box<dyn TemporaryFile>, length: u64) -> Body {
    Body::from_stream(futures::stream::try_unfold((file, 0), move |(file, offset)| {
        blocking(move || {
            let mut bytes = vec![0; (length - offset).min(SPOOL_STEP_BYTES as u64) as usize];
            file.read(offset, &mut bytes)?;
            let next = offset + bytes.len() as u64;
            Ok((next > offset).then_some((bytes, (file, next))))
        })
    }))
}

/// Reads a body of unknown length to its end. Without `create_file`, all of it stays in memory.
pub(crate) async fn with_length(response: Response, create_file: Option<&CreateFile>) -> Result<Response, Problem> {
    if response.body().size_hint().exact().is_some()
        || response.headers().contains_key(header::CONTENT_LENGTH)
        || response.extensions().get::<SelfDelimiting>().is_some()
    {
        return Ok(response);
    }
    let (mut head, body) = response.into_parts();
    let mut chunks = body.into_data_stream();
    let mut buffer = Vec::new();
    let mut file = None;
    let mut length = 0;
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| cause(&error))?;
        length += chunk.len() as u64;
        buffer.extend_from_slice(&chunk);
        if let Some(create_file) = create_file.filter(|_| buffer.len() >= SPOOL_STEP_BYTES) {
            file = Some(append(file, std::mem::take(&mut buffer), create_file).await?);
        }
    }
    head.headers.insert(header::CONTENT_LENGTH, length.into());
    let body = match create_file.filter(|_| file.is_some()) {
        Some(create_file) => read_back(append(file, buffer, create_file).await?, length),
        None => buffer.into(),
    };
    Ok(Response::from_parts(head, body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;

    impl TemporaryFile for Vec<u8> {
        fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
            self.extend_from_slice(bytes);
            Ok(())
        }

        fn read(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
            bytes.copy_from_slice(&self[offset as usize..][..bytes.len()]);
            Ok(())
        }
    }

    fn streamed(end: Result<Vec<u8>, PublicError>) -> Response {
        Response::new(Body::from_stream(futures::stream::iter([Ok(vec![1; 2 * SPOOL_STEP_BYTES + 1]), end])))
    }

    #[tokio::test]
    async fn a_streamed_body_gets_its_length_or_becomes_an_error() {
        let disk: CreateFile = Arc::new(|| Ok(Box::new(Vec::new())));
        let whole = with_length(streamed(Ok(vec![2])), Some(&disk)).await.unwrap();
        assert_eq!(whole.headers()[header::CONTENT_LENGTH], (2 * SPOOL_STEP_BYTES + 2).to_string());
        let bytes = axum::body::to_bytes(whole.into_body(), usize::MAX).await.unwrap();
        assert_eq!((bytes.len(), bytes.last()), (2 * SPOOL_STEP_BYTES + 2, Some(&2)));

        let failing = crate::gzip::encode(streamed(Err(PublicError::new(Code::QueryDynamic, "late"))), true);
        assert_eq!(with_length(failing, Some(&disk)).await.unwrap_err().status, StatusCode::UNPROCESSABLE_ENTITY);

        let full: CreateFile = Arc::new(|| Err(io::Error::other("the disk is full")));
        let refusal = with_length(streamed(Ok(vec![2])), Some(&full)).await.unwrap_err();
        assert!(refusal.error.help.contains("proxy_http_version"));
    }
}
