//! Requests to a provider: only over HTTPS or loopback, without redirects, and bounded in time and size.

use crate::limits::{REQUEST_MS_MAX, RESPONSE_BYTES_MAX};
use crate::settings::{is_loopback, secure_url};
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Certificate, Client, StatusCode};
use serde_json::Value;
use std::error::Error;
use std::time::Duration;
use url::Url;

/// A provider cannot be reached, or its response is not usable.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct ProviderError(pub String);

fn root_cause(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error).to_string()
}

fn client(url: &Url, ca: &str) -> Result<Client, String> {
    // The HTTP client takes its cryptography from the process. An error means that it has been set before.
    #[allow(deprecated)] // As for the cluster's own TLS: the alternative needs cmake.
    drop(rustls::crypto::ring::default_provider().install_default());
    let mut builder =
        Client::builder().redirect(reqwest::redirect::Policy::none()).timeout(Duration::from_millis(REQUEST_MS_MAX));
    if is_loopback(url) {
        builder = builder.no_proxy();
    }
    let roots = Certificate::from_pem_bundle(ca.as_bytes()).unwrap_or_default();
    if roots.is_empty() && !ca.is_empty() {
        return Err("the CA has no certificate in PEM format".to_owned());
    }
    // A machine without CA certificates can still reach a provider on loopback.
    if !roots.is_empty() || url.scheme() == "http" {
        builder = builder.tls_certs_only(roots);
    }
    builder.build().map_err(|error| root_cause(&error))
}

/// Posts a form, or gets the URL if there is none. The value is null unless the response is JSON.
pub(crate) async fn request(
    url: &str,
    ca: &str,
    form: Option<&[(&str, &str)]>,
) -> Result<(StatusCode, Value), ProviderError> {
    let url = secure_url("the endpoint", url).map_err(ProviderError)?;
    let failed = |why: String| ProviderError(format!("the request to {url} failed: {why}"));
    let client = client(&url, ca).map_err(failed)?;
    let request = match form {
        Some(form) => {
            let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
            client.post(url.clone()).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(body)
        }
        None => client.get(url.clone()),
    };
    let mut response =
        request.header(ACCEPT, "application/json").send().await.map_err(|error| failed(root_cause(&error)))?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| failed(root_cause(&error)))? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(failed(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes")));
        }
        body.extend_from_slice(&chunk);
    }
    Ok((response.status(), serde_json::from_slice(&body).unwrap_or_default()))
}

/// The JSON object at a URL.
pub(crate) async fn get(url: &str, ca: &str) -> Result<Value, ProviderError> {
    match request(url, ca, None).await? {
        (StatusCode::OK, object @ Value::Object(_)) => Ok(object),
        (StatusCode::OK, _) => Err(ProviderError(format!("{url} did not return a JSON object"))),
        (status, _) if status.is_redirection() => {
            Err(ProviderError(format!("{url} returned a redirect, which is not followed")))
        }
        (status, _) => Err(ProviderError(format!("{url} returned {status}"))),
    }
}
