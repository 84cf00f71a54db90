//! Conditional requests (RFC 9110, section 13). The entity tag of a document is its version, which is also the time of
//! its last modification.

use crate::context::Context;
use crate::headers;
use crate::parameters::wrong_value;
use crate::services::Services;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Consistency, DocumentExistsRequest, TransactionGetRequest};
use phoenixmldb_types::{Code, Timestamp};
use std::time::{Duration, UNIX_EPOCH};

/// When a version was written, in the resolution of HTTP dates.
fn modified_s(version: u64) -> u64 {
    Timestamp(version).ms() / 1_000
}

fn last_modified(version: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(modified_s(version)))
}

/// The date of a condition, in seconds since 1970. Anything but a single valid date must be ignored.
fn date_s(headers: &HeaderMap, name: HeaderName) -> Option<u64> {
    let mut values = headers.get_all(name).iter();
    let text = values.next().filter(|_| values.next().is_none())?.to_str().ok()?;
    Some(httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// Sets `ETag` and `Last-Modified`, except for version 0, which all uncommitted writes have. `suffix` names the representation.
pub(crate) fn set_etag(response: &mut Response, version: u64, suffix: &str) {
    if version != 0 {
        set_tag(response, version, suffix);
        let date = HeaderValue::try_from(last_modified(version)).ok();
        response.headers_mut().extend(date.map(|date| (header::LAST_MODIFIED, date)));
    }
}

fn set_tag(response: &mut Response, tag: u64, suffix: &str) {
    let value = HeaderValue::try_from(format!("\"{tag}{suffix}\"")).ok();
    response.headers_mut().extend(value.map(|value| (header::ETAG, value)));
}

/// The value of a header that is a list, and may therefore have several lines.
fn joined(context: &Context, name: &str) -> Option<String> {
    context.headers.contains_key(name).then(|| headers::list(&context.headers, name).join(", "))
}

/// The value of `If-Match` or `If-None-Match`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum EntityTags {
    Any,
    /// Tags that this server cannot have sent are left out, because they match nothing.
    Versions(Vec<u64>),
    /// The tags of all versions up to the end of this second, for which `If-Unmodified-Since` stands.
    Until {
        date_s: u64,
    },
}

impl EntityTags {
    fn parse(text: &str) -> Self {
        // Proxies weaken the tags of responses that they compress, and shells remove quotes.
        let version = |tag: &str| tag.trim().trim_start_matches("W/").trim_matches('"').split('-').next()?.parse().ok();
        // No document has the tag "0", and as the condition of a write it would require the document to be missing.
        let versions = text.split(',').filter_map(version).filter(|version| *version != 0);
        if text.trim() == "*" { Self::Any } else { Self::Versions(versions.collect()) }
    }

    pub(crate) fn of(context: &Context, name: &str) -> Option<Self> {
        joined(context, name).as_deref().map(Self::parse)
    }

    /// What a request requires of the current version. `If-Match` takes the place of `If-Unmodified-Since`.
    pub(crate) fn required(context: &Context) -> Option<Self> {
        let until = || date_s(&context.headers, header::IF_UNMODIFIED_SINCE).map(|date_s| Self::Until { date_s });
        Self::of(context, "If-Match").or_else(until)
    }

    fn contains(&self, version: u64) -> bool {
        match self {
            Self::Any => true,
            Self::Versions(versions) => versions.contains(&version),
            Self::Until { date_s } => modified_s(version) <= *date_s,
        }
    }

    /// Returns the current version if it matches. `None` stands for a missing document.
    pub(crate) fn require(&self, current: Option<u64>) -> Result<u64, Problem> {
        let is_date = matches!(self, Self::Until { .. });
        let message = match current {
            Some(version) if self.contains(version) => return Ok(version),
            // A missing document has no date to compare. Version 0 requires that it is still missing.
            None if is_date => return Ok(0),
            Some(version) if is_date => {
                format!("the document was modified on {}, after If-Unmodified-Since", last_modified(version))
            }
            Some(version) => format!("the document has version {version}, which If-Match does not list"),
            None => "If-Match requires the document to exist".to_owned(),
        };
        let help = match self {
            Self::Versions(versions) if versions.is_empty() => {
                "send the ETag of the document, or If-None-Match: * to create it; if a client library has sent \
                 If-Match: \"0\", upgrade it"
            }
            _ => "read the document again, and retry",
        };
        Err(Problem::new(Code::VersionConflict, message).help(help).with("actual_version", current.unwrap_or(0)))
    }
}

/// The version of a document, as the transaction sees it or else as it is now.
pub(crate) async fn current_version(
    services: &Services,
    transaction: Option<String>,
    container: String,
    name: String,
) -> Result<Option<u64>, Problem> {
    let Some(transaction_id) = transaction else {
        let consistency = Consistency::Strong.into();
        let request = DocumentExistsRequest { container, name, consistency, shard_key: None };
        return Ok(services.document_exists(request).await?.into_inner().document.map(|it| it.version));
    };
    let request = TransactionGetRequest { transaction_id, container, name, ..TransactionGetRequest::default() };
    match services.transaction_get(request).await.map_err(Problem::from) {
        Ok(found) => Ok(found.into_inner().document.map(|document| document.version)),
        Err(problem) if problem.error.code == Code::DocumentNotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// The `if_version` of a write with `If-Match` or `If-Unmodified-Since`.
pub(crate) async fn required_version(context: &Context, container: &str, name: &str) -> Result<Option<u64>, Problem> {
    let Some(tags) = EntityTags::required(context) else { return Ok(None) };
    let is_date = matches!(tags, EntityTags::Until { .. });
    if is_date && only_creates(context)? {
        return Ok(None);
    }
    if only_creates(context)? {
        let problem = Problem::new(Code::VersionConflict, "If-Match and If-None-Match: * cannot both hold");
        return Err(problem.help("send only one of them"));
    }
    if let EntityTags::Versions(versions) = &tags
        && let [version] = versions[..]
    {
        return Ok(Some(version));
    }
    // A repetition would read the version that the first attempt wrote, and so be a different write.
    let has_write_id = ["Idempotency-Key", "Phoenixml-Write-Id"].iter().any(|name| context.headers.contains_key(*name));
    if has_write_id && is_date {
        let problem = Problem::invalid("If-Unmodified-Since cannot be combined with a write id");
        return Err(problem.help("use If-Match with the ETag"));
    }
    if has_write_id && tags != EntityTags::Versions(Vec::new()) {
        return Err(Problem::invalid("with a write id, If-Match must have exactly one entity tag of this server"));
    }
    let current = current_version(&context.services, context.transaction()?, container.into(), name.into()).await?;
    let version = tags.require(current)?;
    // A document that the transaction has written has version 0, which as a condition would require it to be missing.
    Ok((current != Some(0)).then_some(version))
}

/// Whether a write has `If-None-Match: *`.
pub(crate) fn only_creates(context: &Context) -> Result<bool, Problem> {
    match joined(context, "If-None-Match") {
        Some(tags) if tags != "*" => Err(wrong_value("If-None-Match", &tags, "*")),
        tags => Ok(tags.is_some()),
    }
}

/// Reports an existing resource as a failed `If-None-Match`.
pub(crate) fn exists_as_precondition(problem: Problem) -> Problem {
    match problem.error.code {
        Code::DocumentExists | Code::ContainerExists => {
            problem.with_status(StatusCode::PRECONDITION_FAILED).help("omit If-None-Match to accept an existing one")
        }
        _ => problem,
    }
}

/// Marks a response whose content the client already has.
#[derive(Clone, Copy)]
struct Unmodified;

/// Evaluates the conditions of a read, and sets `ETag`. `suffix` names the representation.
pub(crate) fn check_read(
    context: &Context,
    response: &mut Response,
    version: u64,
    suffix: &str,
) -> Result<(), Problem> {
    if let Some(tags) = EntityTags::required(context) {
        tags.require(Some(version))?;
    }
    let since = || date_s(&context.headers, header::IF_MODIFIED_SINCE).map(|date_s| EntityTags::Until { date_s });
    if EntityTags::of(context, "If-None-Match")
        .or_else(since)
        .is_some_and(|tags| version != 0 && tags.contains(version))
    {
        response.extensions_mut().insert(Unmodified);
    }
    set_etag(response, version, suffix);
    Ok(())
}

/// As [`check_read`], for a tag that is not a commit timestamp. There is no `Last-Modified`, and dates are ignored.
pub(crate) fn check_read_by_tag(context: &Context, response: &mut Response, tag: u64) -> Result<(), Problem> {
    if let Some(tags) = EntityTags::of(context, "If-Match") {
        tags.require(Some(tag))?;
    }
    if EntityTags::of(context, "If-None-Match").is_some_and(|tags| tags.contains(tag)) {
        response.extensions_mut().insert(Unmodified);
    }
    set_tag(response, tag, "");
    Ok(())
}

/// As [`check_read_by_tag`], for the `ETag` that an endpoint sets, which can be any text.
pub(crate) fn check_read_by_own_tag(context: &Context, response: &mut Response, tag: &str) -> Result<(), Problem> {
    // Proxies weaken the tags of responses that they compress. A quoted tag may contain commas.
    let opaque = tag.trim_start_matches("W/").trim_matches('"');
    let is_in = |line: &str| {
        line.split('"').skip(1).step_by(2).any(|listed| listed == opaque) || ["*", opaque].contains(&line.trim())
    };
    let is_listed = |name: HeaderName| {
        context.headers.get_all(name).iter().any(|line| is_in(&String::from_utf8_lossy(line.as_bytes())))
    };
    if context.headers.contains_key(header::IF_MATCH) && !is_listed(header::IF_MATCH) {
        let message = format!("the resource has the entity tag {tag}, which If-Match does not list");
        return Err(Problem::new(Code::VersionConflict, message).help("read the resource again, and retry"));
    }
    if is_listed(header::IF_NONE_MATCH) {
        response.extensions_mut().insert(Unmodified);
    }
    Ok(())
}

/// Turns a response into 304 if [`check_read`] has found it unmodified. This comes last, because a 304 must have the
/// `ETag` and `Vary` of the full response, which depend on its compression (RFC 9110, section 15.4.5).
pub(crate) fn omit_unmodified(mut response: Response) -> Response {
    if response.extensions().get::<Unmodified>().is_none() {
        return response;
    }
    for name in [header::CONTENT_TYPE, header::CONTENT_LENGTH, header::CONTENT_ENCODING, header::CONTENT_RANGE] {
        response.headers_mut().remove(name);
    }
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    response.map(|_| Body::empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_have_a_resolution_of_one_second() {
        let parsed = |lines: &[&str]| {
            let lines = lines.iter().map(|line| (header::IF_MODIFIED_SINCE, HeaderValue::from_str(line).unwrap()));
            date_s(&lines.collect(), header::IF_MODIFIED_SINCE)
        };
        let date = "Sun, 06 Nov 1994 08:49:37 GMT";
        for text in [date, "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"] {
            assert_eq!(parsed(&[text]), Some(784_111_777), "{text}");
        }
        assert_eq!((parsed(&["yesterday"]), parsed(&[date, date])), (None, None));
        let version = |ms: u64| ms << 18;
        assert_eq!(last_modified(version(784_111_777_999)), date);
        let until = EntityTags::Until { date_s: 784_111_777 };
        assert!(until.require(Some(version(784_111_777_999))).is_ok());
        assert!(until.require(Some(version(784_111_778_000))).is_err());
        assert_eq!(until.require(None).ok(), Some(0));
    }

    #[test]
    fn every_representation_of_a_version_matches_it() {
        let tags = EntityTags::parse(r#""1", W/"2-gzip" ,"3-xml-gzip", 4, "0", "other", "99999999999999999999""#);
        assert_eq!(tags, EntityTags::Versions(vec![1, 2, 3, 4]));
        assert!(EntityTags::parse("*").require(None).is_err() && EntityTags::parse("").require(Some(1)).is_err());
    }
}
