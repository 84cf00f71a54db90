//! Entity tags and conditional requests. The tag of a document is its version.

use crate::context::Context;
use crate::headers;
use crate::parameters::wrong_value;
use crate::services::Services;
use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{Consistency, DocumentExistsRequest, TransactionGetRequest};
use phoenixmldb_types::Code;

/// Sets `ETag`, except for version 0, which all uncommitted writes have. `suffix` names the representation.
pub(crate) fn set_etag(response: &mut Response, version: u64, suffix: &str) {
    if let Some(tag) = HeaderValue::try_from(format!("\"{version}{suffix}\"")).ok().filter(|_| version != 0) {
        response.headers_mut().insert(header::ETAG, tag);
    }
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
}

impl EntityTags {
    fn parse(text: &str) -> Self {
        // Proxies weaken the tags of responses that they compress, and shells remove quotes.
        let version = |tag: &str| tag.trim().trim_start_matches("W/").trim_matches('"').split('-').next()?.parse().ok();
        if text.trim() == "*" { Self::Any } else { Self::Versions(text.split(',').filter_map(version).collect()) }
    }

    pub(crate) fn of(context: &Context, name: &str) -> Option<Self> {
        let mut tags = Self::parse(&joined(context, name)?);
        // No document has the tag "0". Released client libraries, which all send a write id, use it for "must not exist".
        if let Self::Versions(versions) = &mut tags
            && !context.headers.contains_key("Phoenixml-Write-Id")
        {
            versions.retain(|version| *version != 0);
        }
        Some(tags)
    }

    fn contains(&self, version: u64) -> bool {
        match self {
            Self::Any => true,
            Self::Versions(versions) => versions.contains(&version),
        }
    }

    /// Returns the current version if it matches. `None` stands for a missing document.
    pub(crate) fn require(&self, current: Option<u64>) -> Result<u64, Problem> {
        let message = match current {
            Some(version) if self.contains(version) => return Ok(version),
            Some(version) => format!("the document has version {version}, which If-Match does not list"),
            None => "If-Match requires the document to exist".to_owned(),
        };
        let problem = Problem::new(Code::VersionConflict, message).help("read the document again, and retry");
        Err(problem.with("actual_version", current.unwrap_or(0)))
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
        return Ok(services.documents().document_exists(request).await?.into_inner().document.map(|it| it.version));
    };
    let request = TransactionGetRequest { transaction_id, container, name, ..TransactionGetRequest::default() };
    match services.transactions().transaction_get(request).await.map_err(Problem::from) {
        Ok(found) => Ok(found.into_inner().document.map(|document| document.version)),
        Err(problem) if problem.error.code == Code::DocumentNotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// The `if_version` of a write with `If-Match`.
pub(crate) async fn required_version(context: &Context, container: &str, name: &str) -> Result<Option<u64>, Problem> {
    let Some(tags) = EntityTags::of(context, "If-Match") else { return Ok(None) };
    if only_creates(context)? && tags != EntityTags::Versions(vec![0]) {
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
    if has_write_id && tags != EntityTags::Versions(Vec::new()) {
        return Err(Problem::invalid("with a write id, If-Match must have exactly one entity tag of this server"));
    }
    let current = current_version(&context.services, context.transaction()?, container.into(), name.into()).await?;
    tags.require(current).map(Some)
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
    if let Some(tags) = EntityTags::of(context, "If-Match") {
        tags.require(Some(version))?;
    }
    if EntityTags::of(context, "If-None-Match").is_some_and(|tags| version != 0 && tags.contains(version)) {
        response.extensions_mut().insert(Unmodified);
    }
    set_etag(response, version, suffix);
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
    fn every_representation_of_a_version_matches_it() {
        let tags = EntityTags::parse(r#""1", W/"2-gzip" ,"3-xml-gzip", 4, "other", "99999999999999999999""#);
        assert_eq!(tags, EntityTags::Versions(vec![1, 2, 3, 4]));
        assert!(EntityTags::parse("*").require(None).is_err() && EntityTags::parse("").require(Some(1)).is_err());
    }
}
