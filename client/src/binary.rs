//! Binary documents: images, stylesheets and other content that is stored byte for byte with a media type.
//!
//! They are read, listed and deleted like any other document. [`media_type`](crate::v1::DocumentInfo::media_type) identifies them.
//!
//! ```no_run
//! # async fn example(client: phoenixmldb_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use phoenixmldb_client::documents::{PutOptions, ReadOptions};
//! use phoenixmldb_client::v1::ByteRange;
//!
//! client.put_binary("site", "logo.png", "image/png", std::fs::read("logo.png")?, PutOptions::default()).await?;
//!
//! let signature = ByteRange { offset: 0, length: Some(8) };
//! let part = client.read_range("site", "logo.png", signature, ReadOptions::default()).await?.whole().await?;
//! assert!(part.content.starts_with(b"\x89PNG"));
//! # Ok(()) }
//! ```

use crate::documents::{PutOptions, ReadOptions, within_bound};
use crate::streams::{DocumentReader, get_request};
use crate::{Client, ClientError};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{ByteRange, GetDocumentRequest, PutDocumentRequest, PutDocumentResponse};
use phoenixmldb_types::limits::STREAMED_DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{Code, MediaType};
use std::io;
use tokio::io::AsyncRead;

pub(crate) fn refusal(error: PublicError) -> ClientError {
    ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 0 }
}

/// Checked here, because a node takes an empty media type for a request to parse the content.
pub(crate) fn checked_media_type(text: &str) -> Result<String, ClientError> {
    match MediaType::parse(text) {
        Ok(media_type) => Ok(media_type.to_string()),
        Err(error) => Err(refusal(PublicError::new(Code::InvalidArgument, error.to_string()))),
    }
}

pub(crate) fn with_media_type(put: PutDocumentRequest, media_type: &str) -> Result<PutDocumentRequest, ClientError> {
    Ok(PutDocumentRequest { media_type: checked_media_type(media_type)?, ..put })
}

impl Client {
    /// Like [`Client::put_document_with`], but stores the content byte for byte, with a media type such as `image/png`.
    ///
    /// Additional errors: `INVALID_ARGUMENT` for an invalid media type.
    pub async fn put_binary(
        &self,
        container: &str,
        name: &str,
        media_type: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let content = within_bound(content, STREAMED_DOCUMENT_BYTES_MAX)?;
        let put = with_media_type(options.request(container, name), media_type)?;
        Box::pin(self.put_content(put, content)).await
    }

    /// Like [`Client::put_binary`], but streams the content as in [`Client::put_document_from`].
    pub async fn put_binary_from<R: AsyncRead + Unpin>(
        &self,
        container: &str,
        name: &str,
        media_type: &str,
        open: impl Fn() -> io::Result<R>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let put = with_media_type(options.request(container, name), media_type)?;
        Box::pin(self.put_stream(put, open)).await
    }

    /// Like [`Client::stream_document`], but reads only a part of a binary document. An XML or JSON document is returned
    /// whole.
    pub async fn read_range(
        &self,
        container: &str,
        name: &str,
        range: ByteRange,
        options: ReadOptions,
    ) -> Result<DocumentReader, ClientError> {
        self.open_stream(GetDocumentRequest { range: Some(range), ..get_request(container, name, options) }).await
    }
}
