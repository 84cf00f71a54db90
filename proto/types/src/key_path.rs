//! Shard key paths: where a document has the value that decides its shard.
//!
//! ```text
//!  /order/customerId        /order/@customer        /Q{urn:shop}order/Q{urn:shop}customerId        /*/*:customerId
//! ```
//!
//! A path names one element after the other from the root down, and may end with an attribute. This is a small part of
//! XPath, on purpose: such a path can be followed while a document is parsed, it finds the same value in every release,
//! and it can be compared with the paths in a query. Prefixes are expanded when a path is read, so a later change of the
//! container's namespaces moves no document.
//!
//! The coordinator finds the value in a document, and [`crate::shard_map::key_hash`] turns the value into a place.

use crate::index_prefixes;
use crate::limits::SHARD_KEY_PATH_BYTES_MAX;
use crate::rules::Namespaces;
use crate::xml_names::{is_name_part, leading_name};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The help for a path that is not valid.
const HELP: &str = "use an absolute path of child steps, optionally ending in an attribute: /order/customerId, \
                    /order/@customer; for any root element: /*/customerId; for names in a namespace: /s:order/s:customerId \
                    with a prefix of the container, or /*:order/*:customerId";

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

impl KeyName {
    /// Stands for the root element in the path of an index, whatever its name.
    pub(crate) fn any_root() -> Self {
        Self { uri: String::new(), local: "*".to_owned() }
    }

    /// Whether it is the first step of an index path such as `/*/id`.
    #[must_use]
    pub fn is_any_root(&self) -> bool {
        self.local == "*"
    }
}

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.uri.is_empty() { f.write_str(&self.local) } else { write!(f, "Q{{{}}}{}", self.uri, self.local) }
    }
}

/// The names that one step of a path accepts.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum KeyStep {
    /// `*`
    Any,
    /// `*:local`
    Local(String),
    /// One name.
    Name(KeyName),
}

impl KeyStep {
    /// `None` for `*`.
    #[must_use]
    pub fn local(&self) -> Option<&str> {
        match self {
            Self::Any => None,
            Self::Local(local) | Self::Name(KeyName { local, .. }) => Some(local),
        }
    }

    /// `None` if any namespace will do.
    #[must_use]
    pub fn uri(&self) -> Option<&str> {
        match self {
            Self::Any | Self::Local(_) => None,
            Self::Name(name) => Some(&name.uri),
        }
    }

    /// Whether a node with this name passes the step.
    #[must_use]
    pub fn accepts(&self, uri: &str, local: &str) -> bool {
        self.local().is_none_or(|own| own == local) && self.uri().is_none_or(|own| own == uri)
    }

    /// Reads the step that begins at the byte `from`. The result and the error are those of [`step`].
    pub(crate) fn read(text: &str, from: usize, bound: &Namespaces) -> Result<(Self, usize), (usize, &'static str)> {
        let rest = &text[from..];
        if rest == "*" || rest.starts_with("*/") {
            return Ok((Self::Any, from + 1));
        }
        let Some(prefix) = Self::prefix(rest) else {
            return step(text, from).map(|(name, end)| (Self::Name(name), end));
        };
        let (KeyName { local, .. }, end) = step(text, from + prefix.len() + 1)?;
        if prefix == "*" {
            return Ok((Self::Local(local), end));
        }
        let unbound = "the prefix is not bound to a namespace; bind it with the container's namespaces, or write \
                       Q{namespace-uri}name, or *:name for any namespace";
        let uri = index_prefixes::resolve(prefix, text[..from].ends_with('@'), bound);
        Ok((Self::Name(KeyName { uri: uri.ok_or((from + prefix.len(), unbound))?.to_owned(), local }), end))
    }

    /// The prefix, or `*`, of the name that a text begins with.
    pub(crate) fn prefix(text: &str) -> Option<&str> {
        let (prefix, behind) = text.split_once(':')?;
        let is_prefix = prefix == "*" || matches!(leading_name(prefix), Some((_, "")));
        let is_local = leading_name(behind).is_some_and(|(_, rest)| !rest.starts_with('{'));
        (is_prefix && is_local).then_some(prefix)
    }
}

impl fmt::Display for KeyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("*"),
            Self::Local(local) => write!(f, "*:{local}"),
            Self::Name(name) => name.fmt(f),
        }
    }
}

/// A valid path: one or more elements, and then perhaps an attribute. Only the root element can be `*`.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize, Debug)]
#[serde(try_from = "String", into = "String")]
pub struct ShardKeyPath {
    elements: Vec<KeyStep>,
    attribute: Option<KeyStep>,
}

impl ShardKeyPath {
    /// Checks a path. Error: the first character that breaks a rule, and the rule. The same text is never valid.
    pub fn parse(text: &str) -> Result<Self, KeyPathError> {
        Self::parse_with(text, &Namespaces::new())
    }

    /// As [`Self::parse`], with the prefixes of a container.
    pub fn parse_with(text: &str, bound: &Namespaces) -> Result<Self, KeyPathError> {
        let path = Self::read(text, bound)?;
        // The cluster stores and replicates the standard spelling, so every node must be able to read that back.
        let standard = path.to_string();
        let rule = match Self::read(&standard, &Namespaces::new()) {
            Ok(again) if again == path => return Ok(path),
            _ if standard.len() > SHARD_KEY_PATH_BYTES_MAX => "it is longer than 1024 bytes with its namespace URIs",
            _ => "a namespace URI has braces or irregular whitespace; write *:name instead",
        };
        Err(KeyPathError { text: text.to_owned(), at: 1, rule })
    }

    fn read(text: &str, bound: &Namespaces) -> Result<Self, KeyPathError> {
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
            let (name, end) = match KeyStep::read(text, at, bound) {
                Ok(step) => step,
                Err((at, rule)) => return refuse(at, rule),
            };
            match is_attribute {
                true if path.elements.is_empty() => {
                    return refuse(at - 1, "a document node has no attributes; name an element first");
                }
                _ if name == KeyStep::Any && !path.elements.is_empty() => {
                    return refuse(at, "only the root element can be '*'; name this step");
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
    pub fn elements(&self) -> &[KeyStep] {
        &self.elements
    }

    /// The attribute of the last element that has the shard key. `None` when the text of the last element is the shard
    /// key.
    #[must_use]
    pub fn attribute(&self) -> Option<&KeyStep> {
        self.attribute.as_ref()
    }

    /// Whether it needs [`Feature::WildcardSteps`](crate::Feature::WildcardSteps).
    #[must_use]
    pub fn has_wildcards(&self) -> bool {
        self.elements.iter().chain(&self.attribute).any(|step| step.uri().is_none())
    }

    /// Whether the key can be a value of a JSON document.
    #[must_use]
    pub fn may_be_json(&self) -> bool {
        self.attribute.is_none()
            && self.elements[0].local().is_none_or(|root| matches!(root, "map" | "array"))
            && self.elements.iter().all(|step| step.uri().is_none_or(str::is_empty))
    }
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
            Some('*') => "a wildcard must be a whole step, or stand for a namespace as in *:name",
            Some('.') => "'.' and '..' are not allowed; every step must select a child",
            Some('(') => "functions and kind tests are not allowed; name the element",
            Some(':') if text[culprit..].starts_with("::") => {
                "explicit axes are not allowed; every step selects a child"
            }
            Some(':') => "a colon must stand between a prefix and a name",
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
            ("/*/*:a/@xml:id", vec!["*", "*:a"], Some("Q{http://www.w3.org/XML/1998/namespace}id")),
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
            ("/order/*/customerId", 8, "only the root element"),
            ("/order/@*", 9, "only the root element"),
            ("/*order", 2, "a wildcard must be a whole step"),
            ("/xs:Q{u}a", 4, "a colon"),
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
    fn only_prefixed_names_take_the_namespaces_of_their_container() {
        let long = "u".repeat(600);
        let bound = [("b", "urn:a/b"), ("", "urn:d"), ("long", &long), ("odd", "urn:}/x")];
        let bound = bound.map(|(prefix, uri)| (prefix.to_owned(), uri.to_owned())).into();
        let parsed = |text| ShardKeyPath::parse_with(text, &bound);
        let path = parsed("/b:order/line/@b:id").unwrap();
        assert_eq!(path.to_string(), "/Q{urn:a/b}order/line/@Q{urn:a/b}id");
        assert!(!path.has_wildcards() && parsed("/b:order/@*:id").unwrap().has_wildcards());
        assert!(parsed("/long:a/long:b").unwrap_err().rule.contains("1024 bytes"));
        assert!(parsed("/odd:a").unwrap_err().rule.contains("braces"));
        let may_be_json =
            ["/*/id", "/map/*:id", "/*/b:id", "/*/@id", "/a/id"].map(|it| parsed(it).unwrap().may_be_json());
        assert_eq!(may_be_json, [true, true, false, false, false]);
    }

    #[test]
    fn the_help_for_a_relative_path_is_the_absolute_one() {
        assert_eq!(ShardKeyPath::parse("order/@id").unwrap_err().help(), "use /order/@id");
        assert!(ShardKeyPath::parse("/order[1]").unwrap_err().help().contains("/order/@customer"));
    }
}
