//! Shard key paths: where a document has the value that decides its shard.
//!
//! ```text
//!  /order/customerId        /order/@customer        /Q{urn:shop}order/Q{urn:shop}customerId
//! ```
//!
//! A path names one element after the other from the root down, and may end with an attribute. This is a small part of
//! XPath, on purpose: such a path can be followed while a document is parsed, it finds the same value in every release,
//! and it can be compared with the paths in a query.
//!
//! The coordinator finds the value in a document, and [`crate::shard_map::key_hash`] turns the value into a place.

use crate::limits::SHARD_KEY_PATH_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The help for a path that is not valid.
const HELP: &str = "use an absolute path of child steps, optionally ending in an attribute: /order/customerId, \
                    /order/@customer; for names in a namespace: /Q{urn:shop}order/Q{urn:shop}customerId";

/// Why a text is not a shard key path. The same text is never valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("shard key path {text:?} is not valid at character {at}: {rule}")]
pub struct KeyPathError {
    /// The text that was given.
    pub text: String,
    /// The character that breaks the rule, counted from 1.
    pub at: usize,
    /// The broken rule, in words.
    pub rule: &'static str,
}

impl KeyPathError {
    /// What the user can type instead.
    #[must_use]
    pub fn help(&self) -> String {
        let relative = !self.text.is_empty() && ShardKeyPath::parse(&format!("/{}", self.text)).is_ok();
        if relative { format!("use /{}", self.text) } else { HELP.to_owned() }
    }
}

/// Name of an element or attribute.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct KeyName {
    /// The URI of the namespace; empty for a name without one.
    pub uri: String,
    /// The name without namespace and prefix.
    pub local: String,
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.uri.is_empty() { f.write_str(&self.local) } else { write!(f, "Q{{{}}}{}", self.uri, self.local) }
    }
}

/// A valid path: one or more elements, and then perhaps an attribute.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize, Debug)]
#[serde(try_from = "String", into = "String")]
pub struct ShardKeyPath {
    elements: Vec<KeyName>,
    attribute: Option<KeyName>,
}

impl ShardKeyPath {
    /// Checks a path. Error: the first character that breaks a rule, and the rule. The same text is never valid.
    pub fn parse(text: &str) -> Result<Self, KeyPathError> {
        let refuse = |at: usize, rule| {
            let at = text.get(..at).map_or(0, |before| before.chars().count()) + 1;
            Err(KeyPathError { text: text.to_owned(), at, rule })
        };
        if text.len() > SHARD_KEY_PATH_BYTES_MAX {
            return refuse(0, "it is longer than 1024 bytes");
        }
        if !text.starts_with('/') {
            return refuse(0, "the path is relative; it must start with '/'");
        }
        let mut path = Self { elements: Vec::new(), attribute: None };
        let mut at = 0;
        while at < text.len() {
            // Every step begins with a slash.
            at += 1;
            if path.attribute.is_some() {
                return refuse(at - 1, "an attribute has no children, so it must be the last step");
            }
            let is_attribute = text[at..].starts_with('@');
            at += usize::from(is_attribute);
            let (name, end) = match step(text, at) {
                Ok(step) => step,
                Err((at, rule)) => return refuse(at, rule),
            };
            match is_attribute {
                true if path.elements.is_empty() => {
                    return refuse(at - 1, "a document node has no attributes; name an element first");
                }
                true => path.attribute = Some(name),
                false => path.elements.push(name),
            }
            at = end;
        }
        Ok(path)
    }

    /// The elements from the root down. There is at least one.
    #[must_use]
    pub fn elements(&self) -> &[KeyName] {
        &self.elements
    }

    /// The attribute of the last element that has the shard key. `None` when the text of the last element is the shard
    /// key.
    #[must_use]
    pub fn attribute(&self) -> Option<&KeyName> {
        self.attribute.as_ref()
    }
}

pub(crate) fn is_name_part(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '\u{B7}')
}

/// Reads the name that begins at the byte `from`. Returns the name and where it ends, which is before a slash or at the
/// end of the text. Error: the byte that breaks a rule, and the rule.
pub(crate) fn step(text: &str, from: usize) -> Result<(KeyName, usize), (usize, &'static str)> {
    let rest = &text[from..];
    let (uri, name_at) = match rest.strip_prefix("Q{") {
        None => ("", from),
        Some(inner) => match inner.split_once('}') {
            Some((uri, _)) if !uri.contains('{') => (uri, from + 2 + uri.len() + 1),
            Some(_) | None => return Err((from, "Q{ begins the name of a namespace, which ends with }")),
        },
    };
    let name = &text[name_at..];
    let end = name.find(|c| !is_name_part(c)).map_or(text.len(), |length| name_at + length);
    let local = &text[name_at..end];
    let begins_well = local.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if begins_well && matches!(text[end..].chars().next(), None | Some('/')) {
        let name = KeyName { uri: uri.split_whitespace().collect::<Vec<_>>().join(" "), local: local.to_owned() };
        return Ok((name, end));
    }
    let culprit = if begins_well { end } else { name_at };
    Err((
        culprit,
        match text[culprit..].chars().next() {
            None => "a step is missing after the last '/'",
            Some('/') => "'//' is not allowed; name every element in the path",
            Some('[') => "predicates are not allowed; the path must identify a single node",
            Some('*') => "wildcards are not allowed; name the element",
            Some('.') => "'.' and '..' are not allowed; every step must select a child",
            Some('(') => "functions and kind tests are not allowed; name the element",
            Some(':') if text[culprit..].starts_with("::") => {
                "explicit axes are not allowed; every step selects a child"
            }
            Some(':') => "namespace prefixes are not supported; write Q{namespace-uri}name instead of prefix:name",
            Some('@') => "only the last step can be an attribute, written as /@name",
            Some(_) => {
                "expected an element or attribute name: letters, digits, '_', '-' and '.', not starting with a digit"
            }
        },
    ))
}

impl fmt::Display for ShardKeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.elements.iter().try_for_each(|name| write!(f, "/{name}"))?;
        self.attribute.iter().try_for_each(|name| write!(f, "/@{name}"))
    }
}

impl TryFrom<String> for ShardKeyPath {
    type Error = KeyPathError;
    fn try_from(text: String) -> Result<Self, KeyPathError> {
        Self::parse(&text)
    }
}

impl From<ShardKeyPath> for String {
    fn from(path: ShardKeyPath) -> Self {
        path.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_parsed_into_names() {
        for (text, elements, attribute) in [
            ("/order/customerId", vec!["order", "customerId"], None),
            ("/order/@customer", vec!["order"], Some("customer")),
            ("/order", vec!["order"], None),
            ("/Q{urn:shop}order/Q{}x", vec!["Q{urn:shop}order", "x"], None),
            ("/größe_1/é-.2/@ü", vec!["größe_1", "é-.2"], Some("ü")),
        ] {
            let path = ShardKeyPath::parse(text).unwrap();
            assert_eq!(path.elements().iter().map(ToString::to_string).collect::<Vec<_>>(), elements, "{text}");
            assert_eq!(path.attribute().map(ToString::to_string).as_deref(), attribute, "{text}");
            assert_eq!(ShardKeyPath::parse(&path.to_string()).unwrap(), path, "{text}");
        }
    }

    #[test]
    fn an_invalid_path_is_refused_at_the_wrong_character() {
        for (text, at, rule) in [
            ("", 1, "relative"),
            ("order/customerId", 1, "relative"),
            ("/", 2, "a step is missing"),
            ("/order/", 8, "a step is missing"),
            ("//order", 2, "'//' is not allowed"),
            ("/order//customerId", 8, "'//' is not allowed"),
            ("/order[1]/customerId", 7, "predicates"),
            ("/é[1]", 3, "predicates"),
            ("/*/customerId", 2, "wildcards"),
            ("/order/../x", 8, "'..'"),
            ("/order/text()", 12, "kind tests"),
            ("/child::order", 7, "axes"),
            ("/o:order/x", 3, "prefix"),
            ("/@id", 2, "a document node has no attributes"),
            ("/order/@id/x", 11, "last step"),
            ("/order/customer id", 16, "expected an element or attribute name"),
            ("/1order", 2, "expected an element or attribute name"),
            ("/Q{urn:x", 2, "ends with }"),
            ("/order/@", 9, "a step is missing"),
        ] {
            let error = ShardKeyPath::parse(text).unwrap_err();
            assert_eq!(error.at, at, "{error}");
            assert!(error.rule.contains(rule), "{error}");
        }
        assert!(ShardKeyPath::parse(&format!("/{}", "x".repeat(1024))).is_err());
    }

    #[test]
    fn the_help_for_a_relative_path_is_the_absolute_one() {
        assert_eq!(ShardKeyPath::parse("order/@id").unwrap_err().help(), "use /order/@id");
        assert!(ShardKeyPath::parse("/order[1]").unwrap_err().help().contains("/order/@customer"));
    }
}
