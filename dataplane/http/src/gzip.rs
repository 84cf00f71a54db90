//! Compresses responses.

use crate::limits::COMPRESSED_BYTES_MIN;
use crate::media::{EVENT_STREAM, preferences};
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::StreamExt;
use std::io::Write;

/// Marks a response whose `ETag` an endpoint has chosen. Its code compares that tag, so compression must not change it.
#[derive(Clone, Copy)]
pub(crate) struct OwnTag;

pub(crate) fn is_accepted(headers: &HeaderMap) -> bool {
    preferences(headers, header::ACCEPT_ENCODING).iter().any(|(coding, weight)| coding == "gzip" && *weight > 0.0)
}

/// Compresses a successful response that is long enough. Each chunk is flushed, so a streamed result is not delayed.
pub(crate) fn encode(mut response: Response, is_accepted: bool) -> Response {
    let is_short = response.body().size_hint().upper().is_some_and(|bytes| bytes < COMPRESSED_BYTES_MIN);
    // Ranges refer to the bytes as they are sent, and most binary documents are compressed already.
    let has_ranges = response.headers().contains_key(header::ACCEPT_RANGES);
    // Proxies and clients tend to buffer what is compressed.
    let is_live = response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == EVENT_STREAM);
    if response.status() != StatusCode::OK
        || is_short
        || has_ranges
        || is_live
        || response.headers().contains_key(header::CONTENT_ENCODING)
    {
        return response;
    }
    let has_own_tag = response.extensions().get::<OwnTag>().is_some();
    let headers = response.headers_mut();
    headers.append(header::VARY, HeaderValue::from_static("Accept-Encoding"));
    if !is_accepted {
        return response;
    }
    headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    let tag = headers.get(header::ETAG).filter(|_| !has_own_tag).and_then(|tag| tag.to_str().ok()?.strip_suffix('"'));
    if let Some(tag) = tag.and_then(|tag| HeaderValue::try_from(format!("{tag}-gzip\"")).ok()) {
        headers.insert(header::ETAG, tag);
    }
    response.map(|body| {
        let start = Some((body.into_data_stream(), GzEncoder::new(Vec::new(), Compression::fast()), None));
        Body::from_stream(futures::stream::try_unfold(start, |state| async move {
            let Some((mut chunks, mut encoder, previous)) = state else { return Ok(None) };
            // A chunk may hold a reservation of memory, which has to last until the connection asks for more.
            drop(previous);
            let Some(chunk) = chunks.next().await else { return Ok(Some((encoder.finish()?, None))) };
            let chunk = chunk?;
            encoder.write_all(&chunk)?;
            encoder.flush()?;
            Ok::<_, axum::BoxError>(Some((std::mem::take(encoder.get_mut()), Some((chunks, encoder, Some(chunk))))))
        }))
    })
}
