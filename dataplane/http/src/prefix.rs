//! The path prefix below which a proxy serves this node, and the references in responses that have to include it.
//!
//! References stay absolute paths, because the client libraries use them without resolving them. The port removes the
//! header unless a trusted proxy has sent it.

use crate::limits::PREFIX_BYTES_MAX;
use axum::http::{HeaderMap, HeaderValue, header};
use phoenixmldb_proto::FORWARDED_PREFIX;
use phoenixmldb_proto::problem::Problem;

/// Empty, or a path without a final slash that needs no escaping in a header or a JSON string.
pub(crate) struct PathPrefix(String);

fn is_segment(segment: &str) -> bool {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    !matches!(segment, "" | "." | "..") && segment.bytes().all(is_unreserved)
}

impl PathPrefix {
    pub(crate) fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        let mut values = headers.get_all(FORWARDED_PREFIX).iter();
        let Some(value) = values.next() else { return Ok(Self(String::new())) };
        let text = value.to_str().ok().map(|text| text.strip_suffix('/').unwrap_or(text));
        let is_path =
            |text: &&str| text.is_empty() || text.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_segment));
        match text.filter(is_path) {
            Some(text) if text.len() <= PREFIX_BYTES_MAX && values.next().is_none() => Ok(Self(text.to_owned())),
            _ => Err(Problem::invalid("the header X-Forwarded-Prefix is not a single path such as /db").help(format!(
                "configure the proxy to set it once, to at most {PREFIX_BYTES_MAX} letters, digits, slashes and -._~"
            ))),
        }
    }

    /// Prefixes the absolute paths in `Location` and `Link`. A relative redirect is already right.
    pub(crate) fn add_to(&self, headers: &mut HeaderMap) {
        if self.0.is_empty() {
            return;
        }
        for (name, opening) in [(header::LOCATION, ""), (header::LINK, "<")] {
            let Some(value) = headers.get_mut(name) else { continue };
            let path = value
                .as_bytes()
                .strip_prefix(opening.as_bytes())
                .filter(|path| path.starts_with(b"/") && !path.starts_with(b"//"));
            let prefixed = path.map(|path| [opening.as_bytes(), self.0.as_bytes(), path].concat());
            if let Some(prefixed) = prefixed.and_then(|bytes| HeaderValue::try_from(bytes).ok()) {
                *value = prefixed;
            }
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Takes the prefix from the paths below `root`, which an endpoint has built with it, so that it is not added twice.
    pub(crate) fn remove_from(&self, headers: &mut HeaderMap, root: &str) {
        for (name, opening) in [(header::LOCATION, ""), (header::LINK, "<")] {
            let Some(value) = headers.get_mut(name) else { continue };
            if value.as_bytes().starts_with(format!("{opening}{root}/").as_bytes())
                && let Ok(shorter) = HeaderValue::try_from(
                    [opening.as_bytes(), &value.as_bytes()[opening.len() + self.0.len()..]].concat(),
                )
            {
                *value = shorter;
            }
        }
    }

    /// Makes the prefix the server URL of the OpenAPI document.
    pub(crate) fn in_openapi(&self, document: &str) -> String {
        let url = if self.0.is_empty() { "/" } else { &self.0 };
        document.replacen(r#""servers": [{"url": "/"}]"#, &format!(r#""servers": [{{"url": "{url}"}}]"#), 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::cluster::OPENAPI;

    fn prefix(values: &[&str]) -> Option<PathPrefix> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(FORWARDED_PREFIX, value.parse().unwrap());
        }
        PathPrefix::of(&headers).ok()
    }

    #[test]
    fn only_a_single_plain_path_is_a_prefix() {
        for (value, expected) in [("", ""), ("/", ""), ("/db/", "/db"), ("/a/x-1.b", "/a/x-1.b")] {
            assert_eq!(prefix(&[value]).unwrap().0, expected);
        }
        let long = "/a".repeat(PREFIX_BYTES_MAX);
        for invalid in ["db", "//other.example", "/\\x", "https://x", "/a/../b", "/a>", "/a\"", "/a?b", "/a,/b", &long]
        {
            assert!(prefix(&[invalid]).is_none(), "{invalid}");
        }
        assert!(prefix(&["/a", "/b"]).is_none());
    }

    #[test]
    fn absolute_references_get_the_prefix_and_relative_ones_do_not() {
        for (name, value, expected) in [
            (header::LOCATION, "/v1/transactions/7", "/db/v1/transactions/7"),
            (header::LOCATION, "ui/", "ui/"),
            (header::LINK, "</v1/a?after=b>; rel=\"next\"", "</db/v1/a?after=b>; rel=\"next\""),
        ] {
            let mut headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_static(value))]);
            prefix(&["/db"]).unwrap().add_to(&mut headers);
            assert_eq!(headers[name], expected);
        }
    }

    #[test]
    fn the_openapi_document_names_the_prefix_as_its_server() {
        assert_eq!(prefix(&[]).unwrap().in_openapi(OPENAPI), OPENAPI);
        let document: serde_json::Value = serde_json::from_str(&prefix(&["/db"]).unwrap().in_openapi(OPENAPI)).unwrap();
        assert_eq!(document["servers"][0]["url"], "/db");
    }
}
