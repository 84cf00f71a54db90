//! The media type of a binary document.
//!
//! Stored documents and backups pass this parser, and `mime` rejects valid types that they can have, such as `a/b ; c=d`.

use crate::limits::MEDIA_TYPE_BYTES_MAX;
use std::fmt;
use std::sync::Arc;

/// A media type such as `image/png` or `text/css; charset=utf-8` (RFC 9110, section 8.3.1). It is printable ASCII, and
/// therefore a valid value of an HTTP header.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MediaType(Arc<str>);

/// Why a text is not a media type.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MediaTypeError {
    /// The text is too long. The value is its length in bytes.
    #[error("the media type is {0} bytes, which exceeds the limit of {max}", max = MEDIA_TYPE_BYTES_MAX)]
    TooLong(usize),
    /// The text does not have the form `type/subtype`.
    #[error("{0:?} is not a media type; use the form type/subtype, such as image/png")]
    Malformed(String),
}

/// RFC 6838, section 4.2.
fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$&-^_.+".contains(&byte))
}

impl MediaType {
    /// The media type of content about which nothing is known.
    pub const UNKNOWN: &'static str = "application/octet-stream";

    /// Validates a media type, and converts its type and subtype to lower case. Parameters are kept as they are.
    pub fn parse(text: &str) -> Result<Self, MediaTypeError> {
        let text = text.trim_matches(' ');
        if text.len() > MEDIA_TYPE_BYTES_MAX {
            return Err(MediaTypeError::TooLong(text.len()));
        }
        let (essence, parameters) = text.split_at(text.find(';').unwrap_or(text.len()));
        let essence = essence.trim_end_matches(' ');
        let has_names = essence.split_once('/').is_some_and(|(kind, subtype)| is_name(kind) && is_name(subtype));
        if !has_names || !parameters.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            return Err(MediaTypeError::Malformed(text.to_owned()));
        }
        Ok(Self(format!("{}{parameters}", essence.to_ascii_lowercase()).into()))
    }

    /// As [`Self::parse`], for a field of a message in which the empty text stands for an XML or JSON document.
    pub fn parse_optional(text: &str) -> Result<Option<Self>, MediaTypeError> {
        (!text.is_empty()).then(|| Self::parse(text)).transpose()
    }

    /// The media type with its parameters.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The value of the `charset` parameter.
    #[must_use]
    pub fn charset(&self) -> Option<&str> {
        let mut parameters = self.0.split(';').skip(1).filter_map(|parameter| parameter.split_once('='));
        let (_, value) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
        Some(value.trim().trim_matches('"'))
    }
}

impl fmt::Display for MediaType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_media_type_keeps_its_parameters() {
        let parsed = MediaType::parse(" Text/CSS ; Charset=\"ISO-8859-1\"").unwrap();
        assert_eq!(parsed.as_str(), "text/css; Charset=\"ISO-8859-1\"");
        assert_eq!(parsed.charset(), Some("ISO-8859-1"));
        assert_eq!(MediaType::parse(parsed.as_str()), Ok(parsed));
        assert_eq!(MediaType::parse("image/svg+xml").unwrap().charset(), None);
        assert_eq!(MediaType::parse_optional(""), Ok(None));
    }

    #[test]
    fn text_that_is_unfit_for_a_header_is_not_a_media_type() {
        for text in ["", "png", "image/", "/png", "*/*", "a/b/c", "a/b,c/d", "a/b\n", "a/b; c=\r\nd: e", "a/b; c=é"] {
            assert!(matches!(MediaType::parse(text), Err(MediaTypeError::Malformed(_))), "{text:?}");
        }
        assert_eq!(MediaType::parse(&format!("a/{}", "b".repeat(254))), Err(MediaTypeError::TooLong(256)));
    }
}
