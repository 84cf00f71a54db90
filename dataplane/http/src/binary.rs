//! Binary documents over HTTP: which uploads are binary, and the ranges and headers of downloads.
//!
//! A range is passed on before the length of its document is known, which the `Range` of `headers` requires.

use crate::context::Context;
use crate::media::{ContentType, FORM, TEXT, unsupported};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ByteRange, DocumentInfo};
use phoenixmldb_types::MediaType;
use std::ops::Range;

/// Stored HTML and SVG must not run scripts with the console's credentials, whichever host serves them.
pub(crate) const SANDBOX: &str = "sandbox; default-src 'none'";

/// What the head of a PUT says about its body.
pub(crate) enum Upload {
    Parsed,
    Binary(MediaType),
    /// Tools also send `text/plain` with XML and JSON, so the body is binary only if it does not begin like those.
    BinaryUnlessMarkup(MediaType),
}

impl Upload {
    pub(crate) fn of(context: &Context) -> Result<Self, Problem> {
        let kind = ContentType::of(&context.headers);
        let named = || {
            let text = context.header("Content-Type")?.filter(|_| !["", FORM].contains(&kind.essence.as_str()));
            MediaType::parse(text.unwrap_or(MediaType::UNKNOWN))
                .map_err(|error| unsupported(format!("Content-Type: {error}")))
        };
        if context.parameters.flag("binary")? {
            return named().map(Self::Binary);
        }
        Ok(match kind.essence.as_str() {
            "multipart/form-data" => {
                let problem = unsupported("a document cannot be uploaded as multipart/form-data".to_owned());
                return Err(problem.help("send the file itself as the body, as curl -T does"));
            }
            // As bytes, such a document would escape its schema, and be missing from collections.
            _ if context.method == Method::PUT && has_markup_name(&context.name()) => Self::Parsed,
            TEXT => named().map_or(Self::Parsed, Self::BinaryUnlessMarkup),
            _ if kind.is_xml() || kind.is_json() || kind.is_unspecific() => Self::Parsed,
            _ => Self::Binary(named()?),
        })
    }
}

fn has_markup_name(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, own)| own.eq_ignore_ascii_case("xml") || own.eq_ignore_ascii_case("json"))
}

/// The member `mediaType` of `what` as a field of a message: empty for XML and JSON.
pub(crate) fn checked_media_type(member: Option<String>, what: &str) -> Result<String, Problem> {
    let Some(text) = member else { return Ok(String::new()) };
    let parsed = MediaType::parse(&text).map_err(|error| Problem::invalid(format!("mediaType of {what}: {error}")))?;
    Ok(parsed.to_string())
}

/// Whether content may be XML or JSON in some encoding, judging by its first bytes.
pub(crate) fn may_be_markup(head: &[u8]) -> bool {
    phoenixmldb_xdm::input::first_byte(head).is_none_or(|byte| b"<{[".contains(&byte))
}

/// A single range of bytes. RFC 9110, section 14.2, lets a server ignore all other values of `Range`.
fn parse_range(text: &str) -> Option<ByteRange> {
    let (unit, range) = text.split_once('=')?;
    let (first, last) = range.trim().split_once('-').filter(|_| unit.eq_ignore_ascii_case("bytes"))?;
    // A number that is too large is beyond the end of every document.
    let number = |digits: &str| {
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| digits.parse::<i64>().unwrap_or(i64::MAX))
    };
    if first.is_empty() {
        let length = number(last)?;
        return Some(ByteRange { offset: -length, length: Some(length.unsigned_abs()) });
    }
    let offset = number(first)?;
    let length = match last {
        "" => None,
        last => Some(u64::try_from(number(last)? - offset).ok()? + 1),
    };
    Some(ByteRange { offset, length })
}

/// The range that a request asks for.
pub(crate) fn requested_range(context: &Context) -> Option<ByteRange> {
    parse_range(context.headers.get(header::RANGE).filter(|_| context.method == Method::GET)?.to_str().ok()?)
}

/// Whether a range applies to this version: `If-Range` is absent, or is its strong entity tag.
pub(crate) fn range_applies(headers: &HeaderMap, version: u64) -> bool {
    headers
        .get(header::IF_RANGE)
        .is_none_or(|tag| version != 0 && tag.as_bytes() == format!("\"{version}\"").as_bytes())
}

/// Sets the status and the headers for a binary document, and returns the positions of the bytes to send.
pub(crate) fn describe(response: &mut Response, info: &DocumentInfo, range: Option<ByteRange>) -> Range<u64> {
    let part = range.unwrap_or_default().within(info.bytes);
    let unknown = HeaderValue::from_static(MediaType::UNKNOWN);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_str(&info.media_type).unwrap_or(unknown));
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(part.end - part.start));
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(SANDBOX));
    if range.is_none() {
        return part;
    }
    let (status, positions) = match part.is_empty() {
        true => (StatusCode::RANGE_NOT_SATISFIABLE, "*".to_owned()),
        false => (StatusCode::PARTIAL_CONTENT, format!("{}-{}", part.start, part.end - 1)),
    };
    if let Ok(value) = HeaderValue::try_from(format!("bytes {positions}/{}", info.bytes)) {
        headers.insert(header::CONTENT_RANGE, value);
    }
    *response.status_mut() = status;
    part
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_valid_range_is_served() {
        let within = |text: &str| parse_range(text).map(|range| range.within(10));
        for (text, expected) in [
            ("bytes=0-0", 0..1),
            ("Bytes=2-", 2..10),
            ("bytes=-3", 7..10),
            ("bytes=-30", 0..10),
            ("bytes=0-99999999999999999999999", 0..10),
            ("bytes=10-", 10..10),
            ("bytes=-0", 0..0),
        ] {
            assert_eq!(within(text), Some(expected), "{text}");
        }
        for ignored in ["", "bytes=", "bytes=-", "bytes=3-2", "bytes=0-1,4-5", "bytes=+1-2", "bytes=--1", "lines=1-2"] {
            assert_eq!(within(ignored), None, "{ignored}");
        }
    }

    #[test]
    fn xml_and_json_are_recognized_in_any_encoding() {
        let markup: [&[u8]; 5] = [b" <a", b"\xEF\xBB\xBF{", b"\xFF\xFE<\0", b"\0[\0]", b""];
        assert!(markup.into_iter().all(may_be_markup));
        let other: [&[u8]; 4] = [b"hello <a/>", b"\x89PNG", b"\xFF\xD8\xFF", b"\xEF\xBB\xBFa,b"];
        assert!(!other.into_iter().any(may_be_markup));
    }
}
