//! Why a request failed and what to do next. No error contains a credential.

use crate::limits::REASON_CHARACTERS_MAX;
use std::error::Error;
use std::io;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct BucketError {
    pub why: String,
    pub next: String,
}

const CHECK_CREDENTIALS: &str = "check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN";

/// The advice for a failure, by a part of its reason. The first match counts.
const ADVICE: &[(&[&str], &str)] = &[
    (&["NoSuchBucket"], "create the bucket, or correct its name or AWS_ENDPOINT_URL"),
    (&["InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken"], CHECK_CREDENTIALS),
    (&["RequestTimeTooSkewed"], "correct the clock of this machine"),
    (
        &["AuthorizationHeaderMalformed", "PermanentRedirect", "redirect without LOCATION"],
        "set AWS_REGION to the region of the bucket",
    ),
    (
        &["AccessDenied", "403 Forbidden"],
        "grant s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload, or use other \
         credentials",
    ),
    (&["certificate"], "set AWS_CA_BUNDLE to a file with the certificate of the server's CA"),
    (&["PreconditionFailed", "NoSuchKey"], "the object was replaced or deleted meanwhile; run the command again"),
    (&["StorageFull", "Quota", "quota"], "free space in the bucket, and run the command again"),
    (&["InvalidObjectState"], "restore the object from its archival storage class first"),
    (&["non-partial response"], "use a server, and any proxy in front of it, that supports HTTP range requests"),
];

const CHECK_SERVER: &str = "check AWS_ENDPOINT_URL, AWS_REGION and the network, and run the command again";

/// The text of an element in the XML with which S3 describes an error.
pub(crate) fn element<'a>(response: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = response.split_once(&format!("<{name}>"))?;
    rest.split_once('<').map(|(text, _)| text)
}

/// The server's own words if it has answered, and otherwise the root cause.
pub(crate) fn reason(error: &(dyn Error + 'static)) -> String {
    let whole = error.to_string();
    if let Some(code) = element(&whole, "Code") {
        // The other elements may repeat the request with its credentials.
        return format!("{code}: {}", element(&whole, "Message").unwrap_or("the server gave no reason"));
    }
    std::iter::successors(Some(error), |error| (*error).source()).last().map_or(whole, ToString::to_string)
}

/// The first error of this type among an error and its causes.
pub(crate) fn cause<'a, T: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a T> {
    std::iter::successors(Some(error), |error| (*error).source()).find_map(|error| error.downcast_ref())
}

pub(crate) fn is_denied(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. })
        || reason(error).contains("InvalidObjectState")
}

/// A bucket with Object Lock rejects an upload without a checksum. There is no error code for that.
pub(crate) fn demands_checksum(error: &object_store::Error) -> bool {
    let reason = reason(error).to_ascii_lowercase();
    ["md5", "checksum", "object lock"].iter().any(|part| reason.contains(part))
}

impl BucketError {
    pub(crate) fn new(why: impl Into<String>, next: &str) -> Self {
        Self { why: why.into(), next: next.to_owned() }
    }

    /// `attempt` is what was to be done, and `secrets` are removed from the reason.
    pub(crate) fn failed(attempt: &str, reason: &str, secrets: &[String]) -> Self {
        let advice = ADVICE.iter().find(|(parts, _)| parts.iter().any(|part| reason.contains(part)));
        let reason = secrets.iter().fold(reason.to_owned(), |reason, secret| reason.replace(secret, "[hidden]"));
        let printable = reason.chars().map(|character| if character.is_control() { ' ' } else { character });
        let reason: String = printable.take(REASON_CHARACTERS_MAX).collect();
        Self::new(format!("failed to {attempt}: {}", reason.trim()), advice.map_or(CHECK_SERVER, |(_, next)| next))
    }

    /// The error of a bucket that has caused this one, if any has.
    #[must_use]
    pub fn behind<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        // `source` skips the payload of an I/O error.
        let cause = |error: &&'a (dyn Error + 'static)| match error.downcast_ref::<io::Error>() {
            Some(error) => error.get_ref().map(|payload| payload as &(dyn Error + 'static)),
            None => (*error).source(),
        };
        std::iter::successors(Some(error), cause).find_map(|error| error.downcast_ref())
    }
}

impl From<BucketError> for io::Error {
    fn from(error: BucketError) -> Self {
        Self::other(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_servers_reason_and_no_credential() {
        let response = "403: <Error><Code>InvalidAccessKeyId</Code><Message>No key AKIA1\x1b[2J</Message>\
                        <CanonicalRequest>x-amz-security-token:unknown</CanonicalRequest></Error>";
        let error = BucketError::failed("read x", &reason(&io::Error::other(response)), &["AKIA1".to_owned()]);
        assert_eq!(error.why, "failed to read x: InvalidAccessKeyId: No key [hidden] [2J");
        assert_eq!(error.next, CHECK_CREDENTIALS);
        assert_eq!(BucketError::behind(&io::Error::other(io::Error::from(error.clone()))), Some(&error));
    }

    #[test]
    fn a_page_from_a_proxy_is_cut_short() {
        let error = BucketError::failed("read x", &"<html>é".repeat(10_000), &[]);
        assert!(error.why.chars().count() < 2 * REASON_CHARACTERS_MAX && error.next == CHECK_SERVER);
    }
}
