//! The address of an object or a prefix.

use crate::error::BucketError;
use crate::limits::KEY_BYTES_MAX;
use object_store::path::Path;

const SCHEME: &str = "s3://";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    pub bucket: String,
    /// Without a slash at either end; empty for the whole bucket.
    pub key: String,
    /// The address cannot name an object, because it ends with a slash or with the bucket.
    pub is_prefix: bool,
}

impl Address {
    /// Whether the text is meant as an address, valid or not.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        text.get(..SCHEME.len()).is_some_and(|scheme| scheme.eq_ignore_ascii_case(SCHEME))
    }

    /// The error does not repeat the text, in which somebody may have put credentials.
    pub fn parse(text: &str) -> Result<Self, BucketError> {
        let invalid =
            |why: &str| BucketError::new(format!("invalid S3 address: {why}"), "write it as s3://BUCKET/PATH");
        let rest = text.get(SCHEME.len()..).filter(|_| Self::is_meant(text));
        let rest = rest.ok_or_else(|| invalid("it does not begin with s3://"))?;
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        if bucket.contains([':', '@']) {
            let next = "write s3://BUCKET/PATH, and set AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            return Err(BucketError::new("an S3 address contains neither a server nor credentials", next));
        }
        let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-._".contains(character);
        if !bucket.starts_with(|first: char| first.is_ascii_alphanumeric()) || !bucket.chars().all(is_allowed) {
            return Err(invalid("the name of a bucket consists of letters, digits, dots and hyphens"));
        }
        if key.len() > KEY_BYTES_MAX {
            return Err(invalid(&format!("the path exceeds {KEY_BYTES_MAX} bytes")));
        }
        let path = Path::parse(key).ok().filter(|_| !key.starts_with('/'));
        let path = path.ok_or_else(|| invalid("the path contains //, a segment . or .., or a control character"))?;
        Ok(Self { bucket: bucket.to_owned(), key: path.into(), is_prefix: key.is_empty() || key.ends_with('/') })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_bucket_and_a_key() {
        for (text, key, is_prefix) in [
            ("s3://b", "", true),
            ("S3://b/", "", true),
            ("s3://b/db/prod/", "db/prod", true),
            ("s3://b/größe 1+1%.tar", "größe 1+1%.tar", false),
        ] {
            assert_eq!(Address::parse(text).unwrap(), Address { bucket: "b".into(), key: key.into(), is_prefix });
        }
    }

    #[test]
    fn an_invalid_address_is_rejected_without_being_repeated() {
        let long = format!("s3://b/{}", "hunter2".repeat(200));
        for text in
            ["s3://", "s3:///x", "s3://b//x", "s3://b/../x", "s3://b/\n", "s3://me:hunter2@b", "s3://a b", "é", &long]
        {
            assert!(!Address::parse(text).unwrap_err().why.contains("hunter2"), "{text}");
        }
    }
}
