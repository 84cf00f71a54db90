//! `/v1/containers/{container}/documents`: lists, reads, writes and deletes documents.

use super::{bulk, with_header};
use crate::body::RequestBody;
use crate::conditions::{EntityTags, check_read, exists_as_precondition, only_creates, required_version, set_etag};
use crate::context::Context;
use crate::document_text::DocumentText;
use crate::json::{self, without_nulls};
use crate::limits::{HELD_BACK_BYTES, METADATA_HEADER_BYTES_MAX, SMALL_BODY_BYTES_MAX};
use crate::media::{CSV, ContentType, JSON, NDJSON, XML, unsupported};
use crate::parameters::{encode, wrong_value};
use crate::{binary, views, write_id};
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use phoenixmldb_proto::local::AdmittedMessages;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    ByteRange, DeleteDocumentRequest, DocumentFormat, DocumentInfo, GetDocumentPiece, GetDocumentRequest,
    GetDocumentResponse, ListDocumentsRequest, Metadata, PutDocumentPiece, PutDocumentRequest, PutDocumentResponse,
    TransactionDeleteRequest, TransactionGetRequest, TransactionPutRequest,
};
use phoenixmldb_types::limits::{
    DOCUMENT_BYTES_MAX, REQUEST_DEADLINE_MS_DEFAULT, REQUEST_DEADLINE_MS_MAX, STREAMED_DOCUMENT_BYTES_MAX,
};
use phoenixmldb_types::{Code, content_type};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The default deadline of a streamed document, which includes the time that the client takes to send or read it.
const STREAM_TIMEOUT: Duration = Duration::from_millis(REQUEST_DEADLINE_MS_MAX);

pub(super) fn decode_page_token(token: &str) -> Result<String, Problem> {
    let decoded = URL_SAFE_NO_PAD.decode(token).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.ok_or_else(|| wrong_value("pageToken", token, "the nextPageToken of the previous page"))
}

/// The service's token contains a document name and a control character.
pub(super) fn encode_page_token(token: &str) -> String {
    URL_SAFE_NO_PAD.encode(token)
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let parameters = &context.parameters;
    let request = ListDocumentsRequest {
        container: context.container(),
        prefix: parameters.string("prefix").unwrap_or_default(),
        delimiter: parameters.string("delimiter").unwrap_or_default(),
        page_size: parameters.page_size()?,
        page_token: decode_page_token(parameters.text("pageToken").unwrap_or_default())?,
        consistency: parameters.consistency()?.into(),
        at_timestamp: parameters.number("at")?,
    };
    let page = context.services.list_documents(request).await?.into_inner();
    let next_token = encode_page_token(&page.next_page_token);
    let mut response = json::ok(&without_nulls(json!({
        "documents": page.documents.iter().map(views::document).collect::<Value>(),
        "prefixes": page.folders,
        "nextPageToken": views::non_empty(&next_token),
        "read": page.read.as_ref().map(views::read),
    })));
    views::set_read_headers(&mut response, page.read.as_ref());
    if next_token.is_empty() {
        return Ok(response);
    }
    let kept = parameters.iter().filter(|(name, _)| *name != "pageToken");
    let next = kept.chain([("pageToken", next_token.as_str())]);
    let query: Vec<String> = next.map(|(name, value)| format!("{name}={}", encode(value))).collect();
    Ok(with_header(response, header::LINK, &format!("<{}?{}>; rel=\"next\"", context.uri.path(), query.join("&"))))
}

/// A document whose text is `head.content`, followed by `rest`.
pub(super) struct Download {
    pub(super) head: GetDocumentResponse,
    rest: Option<AdmittedMessages<GetDocumentPiece>>,
}

impl Download {
    /// Starts to read the document that the request names.
    pub(super) async fn open(context: &Context, format: DocumentFormat) -> Result<Self, Problem> {
        Self::open_range(context, format, None).await
    }

    /// As [`Self::open`], for a part of a binary document. In a transaction, the content is whole all the same.
    async fn open_range(context: &Context, format: DocumentFormat, range: Option<ByteRange>) -> Result<Self, Problem> {
        let container = context.container();
        let name = context.name();
        let for_update = context.parameters.flag("forUpdate")?;
        if let Some(transaction_id) = context.transaction()? {
            let request = TransactionGetRequest { transaction_id, container, name, format: format.into(), for_update };
            let found = context.services.transaction_get(request).await?.into_inner();
            let head = GetDocumentResponse {
                document: found.document,
                content: found.content,
                read: found.read,
                format: found.format,
                metadata: found.metadata,
            };
            return Ok(Self { head, rest: None });
        }
        let request = GetDocumentRequest {
            container,
            name,
            consistency: context.parameters.consistency()?.into(),
            at_timestamp: context.parameters.number("at")?,
            shard_key: context.parameters.string("shardKey"),
            format: format.into(),
            range,
        };
        let services = context.services.with_timeout(context.services.timeout().unwrap_or(STREAM_TIMEOUT));
        // The service enforces an explicit timeout. Without one, only the transfer gets the long deadline.
        let limit = match context.services.timeout() {
            Some(_) => Duration::MAX,
            None => Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT),
        };
        let opened = tokio::time::timeout(limit, services.get_pieces(request)).await;
        let late = |_| Problem::new(Code::DeadlineExceeded, format!("the read did not finish within {limit:?}"));
        let mut pieces = opened.map_err(late)??.into_inner();
        let first = pieces.message().await?.ok_or_else(incomplete)?;
        Ok(Self { head: first.head.ok_or_else(incomplete)?, rest: (!first.is_last).then_some(pieces) })
    }

    pub(super) fn version(&self) -> u64 {
        self.head.document.as_ref().map_or(0, |document| document.version)
    }

    /// Adds the headers that describe the document and the read.
    pub(super) fn describe(&self, response: &mut Response) {
        views::set_read_headers(response, self.head.read.as_ref());
        if let Some(info) = &self.head.document {
            let unnamed = DocumentInfo { container: String::new(), name: String::new(), ..info.clone() };
            response.headers_mut().insert("phoenixml-document", json::header_value(&views::document(&unnamed)));
            if let Some(label) = views::non_empty(info.label()).and_then(|label| HeaderValue::try_from(label).ok()) {
                response.headers_mut().insert("phoenixml-label", label);
            }
        }
    }

    /// The media type of an XML or JSON document.
    fn content_type(&self, context: &Context) -> String {
        let is_json = self.head.format() == DocumentFormat::Json;
        let stored = self.head.metadata.as_ref().and_then(|metadata| metadata.values.get(content_type::KEY));
        content_type::served(&context.name(), is_json, stored.map(String::as_str))
    }

    /// A short document gets a `Content-Length`; a long one is read as the client consumes it.
    async fn into_body(self) -> Result<Body, Problem> {
        let Some(mut pieces) = self.rest else { return Ok(self.head.content.into()) };
        let mut held_back = Vec::new();
        while held_back.len() < HELD_BACK_BYTES {
            match next_piece(&mut pieces).await? {
                Some(piece) => held_back.extend_from_slice(&piece),
                None => return Ok(held_back.into()),
            }
        }
        let rest = futures::stream::try_unfold(pieces, |mut pieces| async move {
            let piece = next_piece(&mut pieces).await.map_err(|problem| problem.error)?;
            Ok::<_, phoenixmldb_proto::PublicError>(piece.map(|piece| (piece, pieces)))
        });
        Ok(Body::from_stream(futures::stream::iter([Ok(held_back.into())]).chain(rest)))
    }
}

fn incomplete() -> Problem {
    Problem::new(Code::Internal, "the stream of the document ended early")
}

/// The node ends a download with an empty piece that has `is_last`.
async fn next_piece(pieces: &mut AdmittedMessages<GetDocumentPiece>) -> Result<Option<Bytes>, Problem> {
    let piece = pieces.message().await?.ok_or_else(incomplete)?;
    Ok(Some(piece.content).filter(|content| !(piece.is_last && content.is_empty())))
}

pub(super) async fn read(context: Context) -> Result<Response, Problem> {
    let (format, etag_suffix) = match context.parameters.text("format") {
        None => (DocumentFormat::Unspecified, ""),
        Some("xml") => (DocumentFormat::Xml, "-xml"),
        Some(other) => return Err(wrong_value("format", other, "xml")),
    };
    let mut range = binary::requested_range(&context);
    let mut download = Download::open_range(&context, format, range).await?;
    if range.is_some() && !binary::range_applies(&context.headers, download.version()) {
        range = None;
        download = Box::pin(Download::open(&context, format)).await?;
    }
    let mut response = Response::default();
    check_read(&context, &mut response, download.version(), etag_suffix)?;
    download.describe(&mut response);
    let headers = response.headers_mut();
    let media_type = download.content_type(&context);
    if ![JSON, XML].contains(&media_type.as_str()) {
        headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(binary::SANDBOX));
    }
    headers.insert(header::CONTENT_TYPE, HeaderValue::try_from(media_type).unwrap_or(HeaderValue::from_static(XML)));
    if let Some(metadata) = download.head.metadata.as_ref().filter(|metadata| !metadata.values.is_empty()) {
        match json::header_value(&json!(metadata.values)) {
            value if value.len() <= METADATA_HEADER_BYTES_MAX => headers.insert("phoenixml-metadata", value),
            _ => headers.insert("phoenixml-metadata-omitted", HeaderValue::from_static("true")),
        };
    }
    if let Some(info) = download.head.document.as_ref().filter(|info| !info.media_type.is_empty()) {
        let part = binary::describe(&mut response, info, range);
        if download.rest.is_none() {
            download.head.content = download.head.content.slice(part.start as usize..part.end as usize);
        }
    }
    *response.body_mut() = download.into_body().await?;
    Ok(response)
}

/// A put without its content, with the conditions and the write id of the request.
pub(super) async fn put_request(
    context: &Context,
    container: String,
    name: String,
) -> Result<PutDocumentRequest, Problem> {
    Ok(PutDocumentRequest {
        overwrite: Some(!only_creates(context)?),
        write_id: write_id::of(context).await?,
        if_version: required_version(context, &container, &name).await?,
        container,
        name,
        ..PutDocumentRequest::default()
    })
}

/// Never reports a creation: finding out would cost a read, which a serializable transaction would then depend on.
async fn put_in_transaction(
    context: &Context,
    transaction_id: String,
    put: PutDocumentRequest,
    mut text: DocumentText,
) -> Result<PutDocumentResponse, Problem> {
    const WHAT: &str = "a document in a transaction";
    text.body.check_buffered_size(WHAT, text.body.declared_bytes().unwrap_or(0), DOCUMENT_BYTES_MAX)?;
    let mut content = Vec::new();
    while let Some(chunk) = text.next().await? {
        text.body.check_buffered_size(WHAT, (content.len() + chunk.len()) as u64, DOCUMENT_BYTES_MAX)?;
        text.body.reserve(content.len() + chunk.len())?;
        content.extend_from_slice(&chunk);
    }
    let PutDocumentRequest {
        container,
        name,
        overwrite,
        if_version,
        write_id,
        metadata,
        media_type,
        content_type,
        label,
        ..
    } = put;
    let content = content.into();
    let request = TransactionPutRequest {
        transaction_id,
        container,
        name,
        content,
        overwrite,
        if_version,
        write_id,
        metadata,
        media_type,
        content_type,
        label,
    };
    let outcome = context.services.transaction_put(request).await?.into_inner();
    Ok(PutDocumentResponse { document: outcome.document, created: false })
}

/// Streams `received` and the rest of `text`. A stream that ends without its last piece stores nothing.
async fn put_streamed(
    context: &Context,
    put: PutDocumentRequest,
    received: Bytes,
    text: DocumentText,
) -> Result<PutDocumentResponse, Problem> {
    let failure = Arc::new(Mutex::new(None));
    let reported = failure.clone();
    let first = PutDocumentPiece { put: Some(put), content: received, is_last: false };
    let rest = futures::stream::unfold(Some((text, reported)), |state| async move {
        let (mut text, failure) = state?;
        match text.next().await {
            Ok(Some(content)) => {
                Some((PutDocumentPiece { content, ..PutDocumentPiece::default() }, Some((text, failure))))
            }
            Ok(None) => Some((PutDocumentPiece { is_last: true, ..PutDocumentPiece::default() }, None)),
            Err(problem) => {
                *failure.lock() = Some(problem);
                None
            }
        }
    });
    let pieces = futures::stream::iter([first]).chain(rest);
    let services = context.services.with_timeout(context.services.timeout().unwrap_or(STREAM_TIMEOUT));
    let outcome = services.put_document_stream(pieces).boxed().await;
    outcome.map(tonic::Response::into_inner).map_err(|status| failure.lock().take().unwrap_or_else(|| status.into()))
}

async fn put_directly(
    context: &Context,
    put: PutDocumentRequest,
    mut text: DocumentText,
) -> Result<PutDocumentResponse, Problem> {
    text.body.check_declared_size("the document", STREAMED_DOCUMENT_BYTES_MAX)?;
    let mut content = Vec::new();
    if !text.body.is_large() {
        while content.len() <= SMALL_BODY_BYTES_MAX {
            let Some(chunk) = text.next().await? else {
                let request = PutDocumentRequest { content: content.into(), ..put };
                return Ok(context.services.put_document(request).await?.into_inner());
            };
            text.body.reserve(content.len() + chunk.len())?;
            content.extend_from_slice(&chunk);
        }
    }
    Box::pin(put_streamed(context, put, content.into(), text)).await
}

/// Stores a body, and describes the document. The status is 201 if the put reports that it created the document.
async fn store(context: &Context, put: PutDocumentRequest, text: DocumentText) -> Result<Response, Problem> {
    let media_type = text.media_type.as_ref().map(ToString::to_string).unwrap_or_default();
    let metadata = context.header("Phoenixml-Metadata")?.map(|text| json::parse(text, "the header Phoenixml-Metadata"));
    let metadata = metadata.transpose()?.map(|values| Metadata { values });
    // Clients and proxies drop empty headers, and a script with an unset variable must not publish a document.
    let label = match context.header("Phoenixml-Label")? {
        Some("") => {
            return Err(Problem::invalid("the header Phoenixml-Label is empty").help("send a label, or - for none"));
        }
        label => label.map(|label| if label == "-" { "" } else { label }.to_owned()),
    };
    let put = PutDocumentRequest { label, metadata, media_type, content_type: text.content_type(), ..put };
    let outcome = match context.transaction()? {
        Some(transaction_id) => Box::pin(put_in_transaction(context, transaction_id, put, text)).await?,
        None => put_directly(context, put, text).await?,
    };
    let info = outcome.document.unwrap_or_default();
    let mut response = json::ok(&views::document(&info));
    set_etag(&mut response, info.version, "");
    if outcome.created {
        *response.status_mut() = StatusCode::CREATED;
    }
    Ok(response)
}

pub(crate) async fn put(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let text = Box::pin(DocumentText::open(&context, body)).await?;
    let put = put_request(&context, context.container(), context.name()).await?;
    let response = store(&context, put, text).await.map_err(exists_as_precondition)?;
    let is_new = response.status() == StatusCode::CREATED;
    Ok(if is_new { with_header(response, header::LOCATION, context.uri.path()) } else { response })
}

/// Loads the documents of an NDJSON body, or stores any other body as one document with a generated name.
pub(crate) async fn post(context: Context, body: RequestBody) -> Result<Response, Problem> {
    let kind = ContentType::of(&context.headers);
    if bulk::MEDIA_TYPES.contains(&kind.essence.as_str()) {
        return Box::pin(bulk::load(context, body)).await;
    }
    // A web page can send the unspecific types to any origin without a preflight.
    if kind.is_unspecific() {
        kind.require(&context.method, &[XML, JSON, NDJSON])?;
    }
    if kind.essence == CSV && !context.parameters.flag("binary")? {
        let problem = unsupported("the rows of a CSV file cannot be loaded over HTTP".to_owned());
        return Err(problem.help("use phoenixmldb-cluster import --csv, or add binary=true to store the file as it is"));
    }
    let text = Box::pin(DocumentText::open(&context, body)).await?;
    let write_id = write_id::of(&context).await?;
    // A retry must choose the same name, so that it is the same write.
    let id = match &write_id {
        Some(id) => hex::encode(write_id::derived(id, b"name").session),
        None => hex::encode(rand::random::<[u8; 16]>()),
    };
    let extension = match text.media_type {
        Some(_) => "",
        None if kind.is_json() => ".json",
        None => ".xml",
    };
    let name = format!("{id}{extension}");
    let location = format!("{}/{name}", context.uri.path());
    let container = context.container();
    let put = PutDocumentRequest { container, name, write_id, overwrite: Some(false), ..PutDocumentRequest::default() };
    let mut response = store(&context, put, text).await?;
    *response.status_mut() = StatusCode::CREATED;
    Ok(with_header(response, header::LOCATION, &location))
}

/// Deletes a document with the conditions and the write id of the request.
pub(super) async fn delete_named(context: &Context, container: String, name: String) -> Result<Value, Problem> {
    let if_exists = context.parameters.flag("ifExists")?;
    let write_id = write_id::of(context).await?;
    let if_version = required_version(context, &container, &name).await?;
    // Under a date, version 0 means that there is no document, which the deletion would count as a success.
    let is_date = matches!(EntityTags::required(context), Some(EntityTags::Until { .. }));
    if is_date && if_version == Some(0) && !if_exists {
        let message = format!("document {name} does not exist in container {container}");
        let problem = Problem::new(Code::DocumentNotFound, message);
        return Err(problem.help("add ifExists=true to accept a missing document"));
    }
    if let Some(transaction_id) = context.transaction()? {
        let request = TransactionDeleteRequest { transaction_id, container, name, if_exists, write_id, if_version };
        let outcome = context.services.transaction_delete(request).await?.into_inner();
        return Ok(json!({ "deleted": outcome.deleted }));
    }
    let request = DeleteDocumentRequest { container, name, if_version, if_exists, write_id };
    let outcome = context.services.delete_document(request).await?.into_inner();
    let version = outcome.deleted.then(|| outcome.version.to_string());
    Ok(without_nulls(json!({ "deleted": outcome.deleted, "version": version })))
}
