//! Keeps web pages from using a visitor's browser to reach the client port.
//!
//! | threat | guard |
//! |---|---|
//! | cross-site requests | `Origin` and `Sec-Fetch-Site` must show the same origin, or one in `http.corsOrigins` |
//! | DNS rebinding | without TLS or verified credentials, `Host` must be an IP address or a known name |
//! | scripts in stored content | responses are sandboxed, except for the console and on `http.appHosts` |

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use phoenixmldb_config::HttpRules;
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Access, Code, Connection};
use std::net::IpAddr;

const EXPOSED_HEADERS: &str = "Accept-Ranges, Content-Range, ETag, Last-Modified, Link, Location, Retry-After, Phoenixml-Cluster, Phoenixml-Document, \
                               Phoenixml-Label, Phoenixml-Metadata, Phoenixml-Metadata-Omitted, Phoenixml-Read-Timestamp, Phoenixml-Replayed, \
                               Phoenixml-Result-Omitted, Phoenixml-Schema-Warnings, Phoenixml-Stale-Ms, Phoenixml-Transform-Warnings";

const ALLOWED_HEADERS: &str = "Accept, Authorization, Content-Digest, Content-Encoding, Content-Type, Idempotency-Key, If-Match, \
                               If-Modified-Since, If-Unmodified-Since, Prefer, \
                               If-None-Match, Last-Event-ID, If-Range, Range, Phoenixml-Cluster, Phoenixml-Label, Phoenixml-Metadata, \
                               Phoenixml-Write-Id";

fn text<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    // A value that is not ASCII must not count as absent.
    request.headers().get(name).map(|value| value.to_str().unwrap_or("?"))
}

/// The host and port that the client addressed.
fn authority(request: &Request) -> Option<&str> {
    request.uri().authority().map(|authority| authority.as_str()).or_else(|| text(request, "host"))
}

/// The lower-case host of `host:port` or `[address]:port`.
pub(crate) fn host_of(authority: &str) -> String {
    let host = match authority.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => authority.split(':').next(),
    };
    host.unwrap_or_default().trim_end_matches('.').to_ascii_lowercase()
}

fn is_listed(patterns: &[String], host: &str) -> bool {
    patterns.iter().any(|pattern| pattern.strip_prefix('*').map_or(pattern == host, |suffix| host.ends_with(suffix)))
}

pub(super) fn is_preflight(request: &Request) -> bool {
    request.method() == Method::OPTIONS && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
}

fn is_same_origin(request: &Request) -> bool {
    match (text(request, "sec-fetch-site"), text(request, "origin")) {
        // The browser knows best: a proxy may have rewritten `Host`.
        (Some("same-origin" | "none"), _) | (None, None) => true,
        (Some(_), _) => false,
        (None, Some(origin)) => {
            let origin = origin.split_once("://").map(|(_, authority)| authority);
            origin.zip(authority(request)).is_some_and(|(origin, own)| origin.eq_ignore_ascii_case(own))
        }
    }
}

/// Following a link is harmless, because such a GET never writes and the linking page cannot read the response.
fn follows_link(request: &Request) -> bool {
    request.method() == Method::GET
        && text(request, "sec-fetch-mode") == Some("navigate")
        && text(request, "sec-fetch-dest") == Some("document")
}

pub(crate) struct BrowserGuard {
    rules: HttpRules,
    /// The lower-case names of this node and its machine.
    own_names: Vec<String>,
    /// The node rejects anonymous callers, whatever the cluster says.
    requires_auth: bool,
}

impl BrowserGuard {
    pub(crate) fn new(rules: HttpRules, own_names: Vec<String>, requires_auth: bool) -> Self {
        Self { rules, own_names, requires_auth }
    }

    pub(super) fn is_app_host(&self, request: &Request) -> bool {
        let hosts = &self.rules.http_app_hosts;
        !hosts.is_empty() && authority(request).is_some_and(|authority| is_listed(hosts, &host_of(authority)))
    }

    /// The request's origin, if the operator allows it.
    pub(super) fn allowed_origin(&self, request: &Request, access: &Access) -> Option<HeaderValue> {
        let origin = request.headers().get(header::ORIGIN)?;
        // A browser adds remembered passwords and certificates to any request, but never an API key.
        let has_key = text(request, "authorization").is_some_and(|it| it.to_ascii_lowercase().starts_with("bearer "));
        let allows_any = !access.is_open() && (has_key || is_preflight(request));
        let mut allowed = self.rules.http_cors_origins.iter();
        allowed.any(|allowed| if allowed == "*" { allows_any } else { origin == allowed }).then(|| origin.clone())
    }

    pub(super) fn check_host(&self, request: &Request, access: &Access) -> Result<(), PublicError> {
        // A cluster without users ignores credentials, so a page could make some up.
        let is_verified = !access.is_open()
            && (access.requires_login || self.requires_auth || request.headers().contains_key(header::AUTHORIZATION));
        // No certificate of this node is valid for an attacker's name.
        let is_tls = request.extensions().get::<Connection>().is_some_and(|connection| connection.is_tls);
        let Some(host) = authority(request).filter(|_| !is_verified && !is_tls).map(host_of) else { return Ok(()) };
        let is_known = host.parse::<IpAddr>().is_ok()
            || host == "localhost"
            || host.ends_with(".localhost")
            || self.own_names.contains(&host)
            || is_listed(&self.rules.http_hosts, &host)
            || is_listed(&self.rules.http_app_hosts, &host);
        if is_known {
            return Ok(());
        }
        let message = format!("this node does not accept unauthenticated requests for the host name {host:?}");
        Err(PublicError::new(Code::PermissionDenied, message)
            .help("use the node's IP address, or add the name to http.hosts (--http-hosts)"))
    }

    /// Checks which page has sent a request to the HTTP API or the console.
    pub(super) fn check_site(&self, request: &Request, access: &Access) -> Result<(), PublicError> {
        if is_same_origin(request) || follows_link(request) || self.allowed_origin(request, access).is_some() {
            return Ok(());
        }
        Err(cross_site(request))
    }

    /// Only browsers send `Origin`, and they cannot speak gRPC unless a proxy translates for an allowed origin.
    pub(super) fn check_grpc(&self, request: &Request, access: &Access) -> Result<(), PublicError> {
        if self.allowed_origin(request, access).is_some() { Ok(()) } else { Err(cross_site(request)) }
    }
}

fn cross_site(request: &Request) -> PublicError {
    let origin = text(request, "origin").map_or_else(|| "another site".to_owned(), |origin| format!("{origin:?}"));
    PublicError::new(Code::PermissionDenied, format!("requests from web pages of {origin} are not allowed"))
        .help("add the page's origin to http.corsOrigins (--http-cors-origins)")
}

pub(super) fn preflight_response() -> Response {
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, POST, PUT, PATCH, DELETE"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, ALLOWED_HEADERS),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

/// Lets a page of `origin` read the response. Credentials mode is never allowed.
pub(super) fn share_with(headers: &mut HeaderMap, origin: HeaderValue) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    headers.append(header::VARY, HeaderValue::from_static("Origin"));
}

/// Keeps a browser from guessing the type of a response and, if `is_sandboxed`, from running or loading anything in it.
/// The console sets a policy of its own.
pub(super) fn protect(headers: &mut HeaderMap, is_sandboxed: bool) {
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    if is_sandboxed {
        headers
            .entry(header::CONTENT_SECURITY_POLICY)
            .or_insert(HeaderValue::from_static("sandbox; default-src 'none'"));
        // Older browsers, and all browsers on plain HTTP, do not say that a script or an image is for another site.
        headers
            .insert(HeaderName::from_static("cross-origin-resource-policy"), HeaderValue::from_static("same-origin"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::access::User;

    fn passes(origins: &[&str], has_users: bool, method: &str, headers: &[(&str, &str)]) -> bool {
        let rules = HttpRules {
            http_hosts: vec!["*.db.example".to_owned()],
            http_cors_origins: origins.iter().map(|origin| (*origin).to_owned()).collect(),
            ..HttpRules::default()
        };
        let users = has_users.then(|| ("anna".to_owned(), User::default())).into_iter().collect();
        let request =
            headers.iter().fold(Request::builder().method(method), |it, (name, value)| it.header(*name, *value));
        let request = request.body(axum::body::Body::empty()).unwrap();
        let guard = BrowserGuard::new(rules, vec!["node1".to_owned()], false);
        let access = Access { users, ..Access::default() };
        guard.check_host(&request, &access).and(guard.check_site(&request, &access)).is_ok()
    }

    #[test]
    fn an_unknown_host_needs_credentials_that_the_cluster_verifies() {
        for known in ["10.0.0.1:5432", "[::1]:5432", "LOCALHOST", "a.localhost:1", "node1.:5432", "a.db.example"] {
            assert!(passes(&[], false, "GET", &[("host", known)]), "{known}");
        }
        for unknown in ["other.example", "localhost.example", "10.0.0.1.example", "xdb.example", ""] {
            assert!(!passes(&[], true, "GET", &[("host", unknown)]), "{unknown}");
        }
        let with_key = [("host", "other.example"), ("authorization", "Bearer key")];
        assert!(passes(&[], true, "GET", &with_key) && !passes(&[], false, "GET", &with_key));
    }

    #[test]
    fn only_the_own_and_the_listed_origins_pass() {
        let host = ("host", "node1:5432");
        let foreign = ("origin", "https://app.example");
        assert!(passes(&[], false, "POST", &[host, ("origin", "http://node1:5432")]));
        for origin in ["http://node1:8080", "null", "https://app.example"] {
            assert!(!passes(&[], false, "POST", &[host, ("origin", origin)]), "{origin}");
        }
        assert!(!passes(&[], false, "GET", &[host, ("sec-fetch-site", "same-site")]));
        let link =
            [host, ("sec-fetch-site", "cross-site"), ("sec-fetch-mode", "navigate"), ("sec-fetch-dest", "document")];
        assert!(passes(&[], false, "GET", &link) && !passes(&[], false, "POST", &link));
        assert!(passes(&["https://app.example"], false, "POST", &[host, foreign]));
        let with_key = [host, foreign, ("authorization", "Bearer key")];
        assert!(passes(&["*"], true, "POST", &with_key) && !passes(&["*"], false, "POST", &with_key));
        assert!(!passes(&["*"], true, "POST", &[host, foreign, ("authorization", "Basic YTpi")]));
    }
}
