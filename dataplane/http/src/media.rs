//! Media types: `Content-Type` and `Accept`.
//!
//! The splitter for `Accept-Encoding`, which `mime` cannot parse, serves these headers too.

use crate::parameters::quoted;
use axum::http::{HeaderMap, HeaderName, Method, StatusCode, header};
use phoenixmldb_proto::problem::Problem;

pub(crate) const JSON: &str = "application/json";
pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";
pub(crate) const EVENT_STREAM: &str = "text/event-stream";
pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const XML: &str = "application/xml";
pub(crate) const XQUERY: &str = "application/xquery";
pub(crate) const TEXT: &str = "text/plain";
pub(crate) const CSV: &str = "text/csv";
pub(crate) const CSV_LINES: &str = "application/vnd.phoenixmldb.csv+ndjson";
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";

pub(crate) fn unsupported(message: String) -> Problem {
    Problem::invalid(message).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)
}

/// Splits `text/plain; charset=utf-8` into the lower-case value and one of its parameters.
fn value_and_parameter<'a>(text: &'a str, wanted: &str) -> (String, Option<&'a str>) {
    let mut parts = text.split(';');
    let value = parts.next().unwrap_or_default().trim().to_ascii_lowercase();
    let parameter =
        parts.filter_map(|part| part.split_once('=')).find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted));
    (value, parameter.map(|(_, value)| value.trim().trim_matches('"')))
}

/// The entries of `Accept` or `Accept-Encoding` with their weights.
pub(crate) fn preferences(headers: &HeaderMap, name: HeaderName) -> Vec<(String, f32)> {
    let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    let weighted = values.flat_map(|value| value.split(',')).map(|entry| value_and_parameter(entry, "q"));
    weighted.map(|(value, weight)| (value, weight.and_then(|weight| weight.parse().ok()).unwrap_or(1.0))).collect()
}

/// Chooses among `available` by `Accept`. The first available type is the default.
pub(crate) fn negotiate(headers: &HeaderMap, available: &[&'static str]) -> Result<&'static str, Problem> {
    let mut ranges = preferences(headers, header::ACCEPT);
    ranges.retain(|(range, _)| range.contains('/'));
    if ranges.is_empty() {
        ranges.push(("*/*".to_owned(), 1.0));
    }
    let mut best = None;
    for &candidate in available {
        let family = format!("{}/*", candidate.split('/').next().unwrap_or_default());
        // The most specific range gives the weight. Among equal weights, a named type wins, and then the earlier one.
        let rank = [candidate, &family, "*/*"].iter().enumerate().find_map(|(vagueness, pattern)| {
            let position = ranges.iter().position(|(range, _)| range == pattern)?;
            Some((-ranges[position].1, vagueness, position))
        });
        if let Some(rank) = rank.filter(|rank| rank.0 < 0.0 && best.is_none_or(|(best, _)| *rank < best)) {
            best = Some((rank, candidate));
        }
    }
    best.map(|(_, chosen)| chosen).ok_or_else(|| {
        Problem::invalid("the Accept header lists no available media type")
            .help(format!("accept one of: {}", available.join(", ")))
            .with_status(StatusCode::NOT_ACCEPTABLE)
    })
}

/// The `Content-Type` of a request.
pub(crate) struct ContentType {
    /// In lower case and without parameters; empty without the header.
    pub(crate) essence: String,
    pub(crate) charset: Option<String>,
}

impl ContentType {
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let text = headers.get(header::CONTENT_TYPE).map(|value| String::from_utf8_lossy(value.as_bytes()));
        let (essence, charset) = value_and_parameter(text.as_deref().unwrap_or_default(), "charset");
        Self { essence, charset: charset.map(str::to_owned) }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.essence == JSON || self.essence == "text/json" || self.essence.ends_with("+json")
    }

    pub(crate) fn is_xml(&self) -> bool {
        self.essence == XML || self.essence == "text/xml" || self.essence.ends_with("+xml")
    }

    /// Whether this is what tools send when the user has not chosen a type.
    pub(crate) fn is_unspecific(&self) -> bool {
        ["", "application/octet-stream", TEXT, FORM].contains(&self.essence.as_str())
    }

    /// A POST must name its type, because a web page can send the unspecific ones to any origin without a preflight.
    pub(crate) fn require(&self, method: &Method, accepted: &[&str]) -> Result<(), Problem> {
        if accepted.contains(&self.essence.as_str()) || (method != Method::POST && self.is_unspecific()) {
            return Ok(());
        }
        let message = match self.essence.as_str() {
            "" => "the request has no Content-Type".to_owned(),
            other => format!("the Content-Type {} is not accepted here", quoted(other)),
        };
        Err(unsupported(message).help(format!("send Content-Type: {}", accepted.join(" or "))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_selects_the_best_available_type() {
        for (accept, expected) in [
            ("", Some(TEXT)),
            ("*/*", Some(TEXT)),
            ("nonsense", Some(TEXT)),
            ("Application/JSON", Some(JSON)),
            ("application/json, text/plain, */*", Some(JSON)),
            ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", Some(XML)),
            ("text/html, image/gif, *; q=.2, */*; q=.2", Some(TEXT)),
            ("text/plain;q=0, */*", Some(JSON)),
            ("image/png", None),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(negotiate(&headers, &[TEXT, JSON, XML]).ok(), expected, "{accept}");
        }
    }
}
