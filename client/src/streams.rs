//! Streaming reads and writes for documents of up to 1 GiB. Content is transferred in chunks to limit memory use.
//!
//! ```no_run
//! # async fn example(client: phoenixmldb_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use phoenixmldb_client::documents::{PutOptions, ReadOptions};
//! use std::io::Write;
//!
//! let open = || std::fs::File::open("catalog.xml").map(tokio::fs::File::from_std);
//! client.put_document_from("shop", "catalog.xml", open, PutOptions::default()).await?;
//!
//! let mut document = client.read_document("shop", "catalog.xml", ReadOptions::default()).await?;
//! while let Some(piece) = document.next().await? {
//!     std::io::stdout().write_all(&piece)?;
//! }
//! # Ok(()) }
//! ```
//!
//! A stream times out after ten minutes, regardless of
//! [`request_timeout`](crate::ClusterClientOptions::request_timeout).

use crate::documents::{PutOptions, ReadOptions, documents_client};
use crate::error::is_transport;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::{Client, ClientError};
use bytes::{Bytes, BytesMut};
use futures::SinkExt;
use futures::channel::mpsc;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{
    GetDocumentPiece, GetDocumentRequest, GetDocumentResponse, PutDocumentPiece, PutDocumentRequest,
    PutDocumentResponse,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::PIECE_BYTES;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tonic::{Request, Status, Streaming};

/// A streaming reader for one version of a document. Dropping it cancels the request.
pub struct DocumentReader {
    /// Its content is the first piece.
    head: GetDocumentResponse,
    /// `None` after the last piece.
    rest: Option<Streaming<GetDocumentPiece>>,
    node: String,
    /// Longest wait for a piece.
    timeout: Duration,
}

impl DocumentReader {
    /// Returns the document's version, format and metadata, and how it was read. Use [`Self::next`] for the content.
    #[must_use]
    pub fn head(&self) -> GetDocumentResponse {
        GetDocumentResponse { content: Bytes::new(), ..self.head.clone() }
    }

    /// Returns the next chunk of content, or `None` at the end. Each chunk of an XML or JSON document is valid UTF-8.
    ///
    /// An error means that the content returned so far is incomplete. To read the same content again, pass the
    /// document's version as the timestamp.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        let mut piece = std::mem::take(&mut self.head.content);
        while piece.is_empty() {
            let Some(rest) = &mut self.rest else { return Ok(None) };
            let cut = |why: &str| vec![(self.node.clone(), why.to_owned())];
            let next = match tokio::time::timeout(self.timeout, rest.message()).await {
                Ok(Ok(Some(next))) => next,
                Ok(Ok(None)) => {
                    return Err(ClientError::Unreachable {
                        tried: cut("the document stream ended before its last chunk"),
                    });
                }
                Ok(Err(status)) if is_transport(&status) => {
                    return Err(ClientError::Unreachable { tried: cut(status.message()) });
                }
                Ok(Err(status)) => {
                    return Err(ClientError::Refused {
                        error: Box::new(status.into()),
                        node: self.node.clone(),
                        attempts: 1,
                    });
                }
                Err(_) => {
                    return Err(ClientError::Timeout {
                        after: self.timeout,
                        tried: cut("timed out waiting for the next chunk of the document"),
                    });
                }
            };
            if next.is_last {
                self.rest = None;
            }
            piece = next.content;
        }
        Ok(Some(piece))
    }

    /// Returns the document with all content not yet returned by [`Self::next`].
    ///
    /// Errors: as for [`Self::next`].
    pub async fn whole(mut self) -> Result<GetDocumentResponse, ClientError> {
        if self.rest.is_some() {
            let mut text = BytesMut::new();
            while let Some(piece) = self.next().await? {
                text.extend_from_slice(&piece);
            }
            self.head.content = text.freeze();
        }
        Ok(self.head)
    }
}

pub(crate) fn get_request(container: &str, name: &str, options: ReadOptions) -> GetDocumentRequest {
    GetDocumentRequest {
        container: container.to_owned(),
        name: name.to_owned(),
        consistency: options.consistency.into(),
        at_timestamp: options.at_timestamp,
        shard_key: options.shard_key,
        format: options.format.into(),
        range: None,
    }
}

fn long_request<T>(client: &Client, message: T) -> Request<T> {
    let mut request = client.request(message);
    request.set_timeout(Client::stream_timeout());
    request
}

/// Sends the text behind the put that it belongs to. Ends early if the call has.
async fn send_pieces(
    put: PutDocumentRequest,
    text: io::Result<impl AsyncRead + Unpin>,
    mut sender: mpsc::Sender<PutDocumentPiece>,
) -> io::Result<()> {
    let (mut put, mut text) = (Some(put), text?);
    loop {
        let mut content = Vec::with_capacity(PIECE_BYTES);
        let is_last = (&mut text).take(PIECE_BYTES as u64).read_to_end(&mut content).await? < PIECE_BYTES;
        if sender.send(PutDocumentPiece { put: put.take(), content: content.into(), is_last }).await.is_err() || is_last
        {
            return Ok(());
        }
    }
}

impl Client {
    /// Like [`Client::put_document_with`], but streams the content from a reader. `open` is called for each attempt and
    /// must return the same content from the start. The write is atomic.
    ///
    /// Additional errors: `INVALID_ARGUMENT` if the content cannot be read; `TOO_LARGE` if the shard key is beyond the first
    /// 64 MiB; `MALFORMED_DOCUMENT` if a single text node, comment or tag exceeds 64 MiB.
    pub async fn put_document_from<R: AsyncRead + Unpin>(
        &self,
        container: &str,
        name: &str,
        open: impl Fn() -> io::Result<R>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_stream(options.request(container, name), open).await
    }

    pub(crate) async fn put_stream<R: AsyncRead + Unpin>(
        &self,
        put: PutDocumentRequest,
        open: impl Fn() -> io::Result<R>,
    ) -> Result<PutDocumentResponse, ClientError> {
        let ticket = self.put_ticket();
        let leader = self.leader_of(&put.container, &put.name);
        self.run_upload(leader.as_deref(), |channel| {
            let (sender, pieces) = mpsc::channel(0);
            let sent = send_pieces(PutDocumentRequest { write_id: Some(ticket.write_id()), ..put.clone() }, open(), sender);
            async move {
                let mut client = documents_client(channel);
                let mut call = std::pin::pin!(client.put_document_stream(long_request(self, pieces)));
                let answer = tokio::select! {
                    answer = &mut call => answer,
                    sent = sent => match sent {
                        Ok(()) => call.await,
                        Err(error) => Err(PublicError::new(Code::InvalidArgument, format!("reading the document: {error}")).into()),
                    },
                };
                answer.map(tonic::Response::into_inner)
            }
        })
        .await
    }

    /// Like [`Client::get_document_with`], but streams the content in chunks. A document of up to 64 MiB is a single
    /// chunk.
    pub async fn read_document(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
    ) -> Result<DocumentReader, ClientError> {
        let Some(head) = self.get_document_within(container, name, options.clone(), MESSAGE_BYTES_MAX).await? else {
            return self.stream_document(container, name, options).await;
        };
        Ok(DocumentReader { head, rest: None, node: String::new(), timeout: self.options().request_timeout })
    }

    /// Like [`Client::get_document_with`], but returns `None` instead of receiving a response of more than `bytes_max`,
    /// including metadata, or one that does not fit into a single message.
    pub async fn get_document_within(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
        bytes_max: usize,
    ) -> Result<Option<GetDocumentResponse>, ClientError> {
        let message = get_request(container, name, options);
        let leader = self.reader_of(container, name, message.consistency());
        let read = self.run_read(leader.as_deref(), message.consistency(), |channel, consistency| {
            let request = self.request(GetDocumentRequest { consistency: consistency.into(), ..message.clone() });
            async move {
                match documents_client(channel).max_decoding_message_size(bytes_max).get_document(request).await {
                    Ok(answer) => Ok(Some(answer.into_inner())),
                    Err(status) if is_too_large(&status) => Ok(None),
                    Err(status) => Err(status),
                }
            }
        });
        Ok(read.await?.0)
    }

    /// Like [`Client::read_document`], but no chunk exceeds 1 MiB, whatever the size of the document.
    pub async fn stream_document(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
    ) -> Result<DocumentReader, ClientError> {
        self.open_stream(get_request(container, name, options)).await
    }

    pub(crate) async fn open_stream(&self, message: GetDocumentRequest) -> Result<DocumentReader, ClientError> {
        let timeout = self.options().request_timeout;
        let begun = self.run_read(None, message.consistency(), |channel, consistency| {
            let request = long_request(self, GetDocumentRequest { consistency: consistency.into(), ..message.clone() });
            async move {
                let mut client = documents_client(channel);
                let mut rest = client.get_document_stream(request).await?.into_inner();
                let head = rest.message().await?.and_then(|first| first.head);
                Ok((head.ok_or_else(|| Status::unavailable("the document stream ended before its first chunk"))?, rest))
            }
        });
        let ((head, rest), node) = Box::pin(begun).await?;
        Ok(DocumentReader { head, rest: Some(rest), node, timeout })
    }
}

/// Whether a node has refused to send a document in one message, or has made one that is too long: text can be much longer than
/// what is stored of it.
fn is_too_large(status: &Status) -> bool {
    status.code() == tonic::Code::OutOfRange && status.details().is_empty()
        || PublicError::from(status).code == Code::TooLarge
}
