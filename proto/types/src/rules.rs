//! The rules of a container: the schemas that its documents must satisfy, and its default namespaces.

use crate::ids::ContainerId;
use crate::limits::{NAMESPACE_BYTES_MAX, NAMESPACES_MAX};
use crate::timestamp::Timestamp;
use crate::xml_names::is_name_part;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Namespace URIs by prefix. The empty prefix stands for the default element namespace.
pub type Namespaces = BTreeMap<String, String>;

/// Prefixes that XML reserves, or on which the queries that clients generate rely.
const RESERVED_PREFIXES: [&str; 10] = ["xml", "xmlns", "xs", "xsi", "fn", "map", "array", "local", "dbxml", "ft"];

const RESERVED_URIS: [&str; 2] = ["http://www.w3.org/XML/1998/namespace", "http://www.w3.org/2000/xmlns/"];

/// What happens to a write that violates a schema.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ValidationMode {
    /// It is rejected.
    #[default]
    Strict,
    /// It is stored, and the writer gets the violations as warnings.
    Warn,
}

/// Describes a frozen bundle of schemas. The texts are too large for the cluster map, so the shards store them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Schemas {
    /// The URI that the XML Schema was read from.
    pub xml_schema: Option<String>,
    /// The URI that the JSON Schema was read from.
    pub json_schema: Option<String>,
    /// The URI that the Schematron schema was read from.
    pub schematron: Option<String>,
    /// The Schematron phase, unless it is the default one.
    pub phase: Option<String>,
    /// The names of the checks that are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_checks: Vec<String>,
    /// Applies to all three.
    pub mode: ValidationMode,
    /// Identifies the content of the bundle.
    pub digest: String,
    /// Names the stored bundle. Unlike a digest it is never used again, so a replaced bundle can be deleted safely.
    pub stored_as: Timestamp,
}

/// The rules as the cluster map has them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContainerRules {
    /// Counts all changes.
    pub revision: u64,
    /// Grows whenever the schemas are set. Every put carries it, and shards reject a lower one than they know.
    pub schema_revision: u64,
    /// `None`: documents are not validated.
    pub schemas: Option<Schemas>,
    /// They apply to queries and index definitions.
    pub namespaces: Namespaces,
}

impl ContainerRules {
    /// True if the rules were never changed.
    #[must_use]
    pub const fn is_unset(&self) -> bool {
        self.revision == 0
    }
}

/// Replaces the rules of a container, provided that it still has the preceding revision.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RulesUpdate {
    /// The container with which the bundle was stored. Its name may belong to another one by now.
    pub container: ContainerId,
    /// The new rules.
    pub rules: ContainerRules,
}

/// One place where a document does not satisfy a schema.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Violation {
    /// `container/name`.
    pub document: String,
    /// A path to a node, or a JSON Pointer.
    pub path: String,
    /// The line in the text that was sent, from 1.
    pub line: Option<u32>,
    /// The name of the rule in its schema language.
    pub code: String,
    /// What is wrong.
    pub reason: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{} (line {line}): {}", self.path, self.reason),
            None => write!(f, "{}: {}", self.path, self.reason),
        }
    }
}

/// The namespaces after a change, in which an empty URI removes its prefix. Error: the rule that the change breaks.
pub fn changed_namespaces(before: &Namespaces, change: &Namespaces) -> Result<Namespaces, String> {
    let mut after = before.clone();
    for (prefix, uri) in change {
        if uri.is_empty() {
            after.remove(prefix);
        } else {
            check_binding(prefix, uri)?;
            after.insert(prefix.clone(), uri.clone());
        }
    }
    if after.len() > NAMESPACES_MAX {
        return Err(format!("{} exceed the limit of {NAMESPACES_MAX}; declare the others in queries", after.len()));
    }
    Ok(after)
}

fn check_binding(prefix: &str, uri: &str) -> Result<(), String> {
    if prefix.len() + uri.len() > NAMESPACE_BYTES_MAX {
        return Err(format!("a prefix and its URI exceed {NAMESPACE_BYTES_MAX} bytes; declare them in queries"));
    }
    if prefix.starts_with(|c: char| !c.is_alphabetic() && c != '_') || !prefix.chars().all(is_name_part) {
        return Err(format!("{prefix:?} is not a valid prefix; use an XML name without a colon, such as tei"));
    }
    if RESERVED_PREFIXES.contains(&prefix) {
        return Err(format!("the prefix {prefix} is predeclared and cannot be changed; choose another one"));
    }
    if RESERVED_URIS.contains(&uri) {
        return Err(format!("XML reserves the namespace {uri}; omit it"));
    }
    if uri.contains(|c: char| c.is_whitespace() || c.is_control() || matches!(c, '{' | '}')) {
        return Err(format!("{uri:?} is not a namespace URI; remove whitespace, control characters and braces"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(pairs: &[(&str, &str)]) -> Namespaces {
        pairs.iter().map(|(prefix, uri)| ((*prefix).to_owned(), (*uri).to_owned())).collect()
    }

    #[test]
    fn a_change_keeps_the_prefixes_that_it_does_not_name() {
        let after = changed_namespaces(&of(&[("a", "urn:a"), ("b", "urn:b")]), &of(&[("a", ""), ("", "urn:d")]));
        assert_eq!(after, Ok(of(&[("", "urn:d"), ("b", "urn:b")])));
    }

    #[test]
    fn bindings_that_would_break_queries_are_rejected() {
        let long = "u".repeat(NAMESPACE_BYTES_MAX);
        for pair in [("1a", "u"), ("a:b", "u"), ("fn", "u"), ("a", "u}"), ("", RESERVED_URIS[0]), ("a", &long)] {
            assert!(changed_namespaces(&of(&[]), &of(&[pair])).is_err(), "{pair:?}");
        }
        let many = (0..=NAMESPACES_MAX).map(|number| (format!("p{number}"), "u".to_owned())).collect();
        assert!(changed_namespaces(&of(&[]), &many).is_err());
    }
}
