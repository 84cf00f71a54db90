//! Adjusts requests and responses where the library has no option for it.

use crate::error::element;
use async_trait::async_trait;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use reqwest::header::{CONTENT_LENGTH, CONTENT_RANGE, HeaderValue, IF_NONE_MATCH, RANGE};
use reqwest::{Method, StatusCode};

#[derive(Debug, Default)]
pub(crate) struct Connector {
    /// A multipart upload is completed only if no object has its key.
    pub(crate) completes_conditionally: bool,
}

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    completes_conditionally: bool,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(Transport { client, completes_conditionally: self.completes_conditionally }))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if self.completes_conditionally && request.method() == Method::POST && has_parameter(&request, "uploadId") {
            // The header need not be signed.
            request.headers_mut().insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        }
        let is_listing = has_parameter(&request, "list-type");
        let range = request.headers().get(RANGE).cloned();
        let mut response = self.client.execute(request).await?;
        if response.status() != StatusCode::OK {
            return Ok(response);
        }
        if is_listing {
            let (head, body) = response.into_parts();
            let listing = usable_listing(&String::from_utf8_lossy(&body.bytes().await?));
            return Ok(HttpResponse::from_parts(head, listing.into()));
        }
        if let Some(served) = range.and_then(|range| served_range(&range, &response)) {
            // The library checks that this is the requested range.
            response.headers_mut().insert(CONTENT_RANGE, served);
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
        }
        Ok(response)
    }
}

fn has_parameter(request: &HttpRequest, name: &str) -> bool {
    request.uri().query().unwrap_or_default().split('&').any(|pair| pair.split('=').next() == Some(name))
}

/// The range in a response with status 200. rclone names it, and other servers send an object that fits it whole.
fn served_range(requested: &HeaderValue, response: &HttpResponse) -> Option<HeaderValue> {
    if let Some(named) = response.headers().get(CONTENT_RANGE) {
        return Some(named.clone());
    }
    let last_requested: u64 = requested.to_str().ok()?.strip_prefix("bytes=0-")?.parse().ok()?;
    let size: u64 = response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
    let last = size.checked_sub(1).filter(|last| *last <= last_requested)?;
    format!("bytes 0-{last}/{size}").parse().ok()
}

/// Removes the keys and prefixes that the library cannot represent, because it would reject the whole listing.
fn usable_listing(listing: &str) -> String {
    without_invalid_paths(&without_invalid_paths(listing, "Contents", "Key"), "CommonPrefixes", "Prefix")
}

fn without_invalid_paths(listing: &str, entry: &str, field: &str) -> String {
    let (start, end) = (format!("<{entry}>"), format!("</{entry}>"));
    let is_invalid = |path: &str| !quick_xml::escape::unescape(path).is_ok_and(|path| Path::parse(path).is_ok());
    let usable = listing.split_inclusive(&end).map(|text| match text.split_once(&start) {
        Some((before, fields)) if element(fields, field).is_some_and(is_invalid) => before,
        Some(_) | None => text,
    });
    usable.collect()
}
