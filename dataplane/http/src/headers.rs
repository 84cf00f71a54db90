//! Headers that change the meaning of a body or of a write. Each is either honored or rejected, never ignored.

use crate::media::unsupported;
use crate::parameters::quoted;
use axum::http::{HeaderMap, Method, StatusCode, header};
use phoenixmldb_proto::problem::Problem;

/// For a whole body, all of these cover the same bytes: those that were sent, before decompression.
pub(crate) const DIGEST_HEADERS: [&str; 4] = ["Content-Digest", "Repr-Digest", "Digest", CONTENT_MD5];

pub(crate) const CONTENT_MD5: &str = "Content-MD5";

const WHOLE_BODY: &str = "send the whole body in one request";
const OTHER_DIGEST: &str = "send Content-Digest with sha-256 or sha-512";
const REAL_METHOD: &str = "send the request with that method";

/// The headers that no write supports, each with its advice.
const UNSUPPORTED: [(&str, &str); 11] = [
    ("Range", WHOLE_BODY),
    ("If-Range", WHOLE_BODY),
    ("X-Update-Range", WHOLE_BODY),
    ("Upload-Offset", WHOLE_BODY),
    ("Upload-Complete", WHOLE_BODY),
    ("Upload-Incomplete", WHOLE_BODY),
    ("If", "use If-Match with an ETag"),
    ("Unencoded-Digest", OTHER_DIGEST),
    ("X-HTTP-Method-Override", REAL_METHOD),
    ("X-HTTP-Method", REAL_METHOD),
    ("X-Method-Override", REAL_METHOD),
];

/// The conditions that an endpoint may evaluate itself.
pub(crate) const CONDITIONS: [&str; 3] = ["If-Match", "If-None-Match", "If-Unmodified-Since"];

/// The headers that a write supports only if the OpenAPI document lists them for its operation.
const OPTIONAL: [&str; 4] = ["If-Match", "If-None-Match", "Phoenixml-Label", "Phoenixml-Metadata"];

/// The elements of a comma-separated header, from all of its lines (RFC 9110, section 5.3).
pub(crate) fn list(headers: &HeaderMap, name: &str) -> Vec<String> {
    let mut elements = Vec::new();
    for line in headers.get_all(name) {
        let line = String::from_utf8_lossy(line.as_bytes());
        elements.extend(line.split(',').map(str::trim).filter(|element| !element.is_empty()).map(str::to_owned));
    }
    elements
}

/// The codings that a header lists, in lower case and without `identity`.
fn codings(headers: &HeaderMap, name: &str) -> Vec<String> {
    list(headers, name).iter().map(|coding| coding.to_ascii_lowercase()).filter(|coding| coding != "identity").collect()
}

/// Whether a body is compressed with gzip. Error: it has a coding that this server does not undo.
pub(crate) fn is_gzipped(headers: &HeaderMap) -> Result<bool, Problem> {
    const HELP: &str = "send the body as it is, or compress it once and set Content-Encoding: gzip";
    let refusal = |name: &str| {
        unsupported(format!("the {name} {} is not supported", quoted(&list(headers, name).join(", ")))).help(HELP)
    };
    let transfer = codings(headers, "Transfer-Encoding");
    if !transfer.is_empty() && transfer != ["chunked"] {
        return Err(refusal("Transfer-Encoding").with_status(StatusCode::NOT_IMPLEMENTED));
    }
    if !codings(headers, "Content-Transfer-Encoding").iter().all(|it| matches!(it.as_str(), "7bit" | "8bit" | "binary"))
    {
        return Err(refusal("Content-Transfer-Encoding"));
    }
    match &codings(headers, "Content-Encoding")[..] {
        [] => Ok(false),
        [coding] if coding == "gzip" || coding == "x-gzip" => Ok(true),
        _ => Err(refusal("Content-Encoding")),
    }
}

/// Whether `Content-Range` is absent, or says that a body of this length is the whole content.
fn is_whole(headers: &HeaderMap, body_bytes: Option<u64>) -> bool {
    headers.get_all(header::CONTENT_RANGE).iter().all(|range| {
        let whole = body_bytes.filter(|bytes| *bytes > 0).map(|bytes| format!("bytes 0-{}/{bytes}", bytes - 1));
        whole.is_some_and(|whole| range.as_bytes().eq_ignore_ascii_case(whole.as_bytes()))
    })
}

/// Rejects the headers that a write would otherwise ignore. `supported` has those that its operation declares.
pub(crate) fn check_write(
    method: &Method,
    headers: &HeaderMap,
    body_bytes: Option<u64>,
    supported: &[String],
) -> Result<(), Problem> {
    if method.is_safe() {
        return Ok(());
    }
    let refusal = |name: &str| Problem::invalid(format!("this operation does not support the header {name}"));
    if let Some((name, help)) = UNSUPPORTED.iter().find(|(name, _)| headers.contains_key(*name)) {
        return Err(refusal(name).help(*help));
    }
    let is_ignored = |name: &&str| headers.contains_key(*name) && !supported.iter().any(|known| known == name);
    if let Some(name) = OPTIONAL.into_iter().find(is_ignored) {
        return Err(refusal(name).help("remove the header; /v1/openapi.json lists those of each operation"));
    }
    if !is_whole(headers, body_bytes) {
        return Err(Problem::invalid("partial uploads with Content-Range are not supported").help(WHOLE_BODY));
    }
    // If-Match takes its place (RFC 9110, section 13.1.4).
    if is_ignored(&"If-Unmodified-Since") && !headers.contains_key(header::IF_MATCH) {
        return Err(
            refusal("If-Unmodified-Since").help("remove the header; /v1/openapi.json lists those of each operation")
        );
    }
    let is_checksum = |name: &String| DIGEST_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name));
    if list(headers, "Trailer").iter().any(is_checksum) {
        return Err(Problem::invalid("a digest in a trailer is not supported").help("send it as a header"));
    }
    let mut types = headers.get_all(header::CONTENT_TYPE).iter();
    if types.next().is_some_and(|first| types.any(|other| other != first)) {
        return Err(Problem::invalid("the header Content-Type is given more than once").help("send only one"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;

    /// The status of a PUT of ten bytes that supports `If-Match`.
    fn status(lines: &str) -> u16 {
        let lines = lines.lines().filter_map(|line| line.split_once(": "));
        let request = lines.fold(Request::put("/"), |request, (name, value)| request.header(name, value));
        let (head, ()) = request.body(()).unwrap().into_parts();
        let checked = is_gzipped(&head.headers)
            .and_then(|_| check_write(&head.method, &head.headers, Some(10), &["If-Match".to_owned()]));
        checked.map_or_else(|problem| problem.status.as_u16(), |()| 200)
    }

    #[test]
    fn a_header_that_changes_a_write_is_honored_or_rejected() {
        for (lines, expected) in [
            ("Content-Range: bytes 0-9/10", 200),
            ("Content-Range: bytes 0-9/20", 400),
            ("Content-Range: bytes 10-19/20", 400),
            ("Content-Range: bytes 0-9/*", 400),
            ("Content-Range: bytes 0-9/10\nContent-Range: bytes 10-19/20", 400),
            ("Content-Encoding: identity\nContent-Encoding: GZip ,", 200),
            ("Content-Encoding: gzip\nContent-Encoding: gzip", 415),
            ("Content-Encoding: identity\nContent-Encoding: br", 415),
            ("Content-Transfer-Encoding: base64", 415),
            ("Transfer-Encoding: Chunked", 200),
            ("Transfer-Encoding: gzip\nTransfer-Encoding: chunked", 501),
            ("Transfer-Encoding: chunked, chunked", 501),
            ("If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT", 400),
            ("If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT\nIf-Match: *", 200),
            ("If-None-Match: *", 400),
            ("Unencoded-Digest: sha-256=:AAAA:", 400),
            ("Trailer: content-digest", 400),
            ("X-HTTP-Method-Override: PATCH", 400),
            ("Content-Type: image/png\nContent-Type: application/xml", 400),
        ] {
            assert_eq!(status(lines), expected, "{lines}");
        }
    }
}
