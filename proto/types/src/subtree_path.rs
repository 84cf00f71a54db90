//! The path of the elements to which a description of a container is restricted, such as `/article/front` or `/*/tei:text`.

use crate::key_path::KeyStep;
use crate::limits::SUBTREE_PATH_BYTES_MAX;
use crate::rules::Namespaces;
use std::fmt;

/// Steps to elements, from the root down. Without any, it stands for whole documents.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SubtreePath(pub Vec<KeyStep>);

impl SubtreePath {
    /// A name without a prefix matches any namespace, as in an index. So does one with an unbound prefix, because a description
    /// also shows the prefixes of the documents. Error: the rule that the text breaks.
    pub fn parse(text: &str, bound: &Namespaces) -> Result<Self, &'static str> {
        if text.len() > SUBTREE_PATH_BYTES_MAX {
            return Err("it is longer than 1024 bytes");
        }
        Self::read(text, bound)
    }

    /// Reads what [`fmt::Display`] has written.
    pub fn from_standard(text: &str) -> Result<Self, &'static str> {
        Self::read(text, &Namespaces::new())
    }

    fn read(text: &str, bound: &Namespaces) -> Result<Self, &'static str> {
        let mut steps = Vec::new();
        let mut rest = text;
        while !rest.is_empty() {
            rest = rest.strip_prefix('/').ok_or("the path is relative; it must start with '/'")?;
            if rest.starts_with('@') {
                return Err("it must end in an element; its attributes are described with it");
            }
            if let Some(prefix) = KeyStep::prefix(rest).filter(|prefix| !bound.contains_key(*prefix)) {
                rest = &rest[prefix.len() + 1..];
            }
            let (step, end) = KeyStep::read(rest, 0, bound).map_err(|(_, rule)| rule)?;
            steps.push(match step {
                KeyStep::Name(name) if rest[..end] == name.local => KeyStep::Local(name.local),
                KeyStep::Name(name) if name.uri.contains(['{', '}']) => KeyStep::Local(name.local),
                KeyStep::Any | KeyStep::Local(_) | KeyStep::Name(_) => step,
            });
            rest = &rest[end..];
        }
        Ok(Self(steps))
    }
}

impl fmt::Display for SubtreePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|step| match step {
            KeyStep::Name(name) => write!(f, "/Q{{{}}}{}", name.uri, name.local),
            KeyStep::Any | KeyStep::Local(_) => write!(f, "/{step}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bound_prefix_or_a_uri_selects_a_namespace() {
        let bound = [("t".to_owned(), "urn:a/t".to_owned())].into();
        let path = SubtreePath::parse("/t:a/b/ns1:c/*/*:d/Q{}e", &bound).unwrap();
        assert_eq!(path.to_string(), "/Q{urn:a/t}a/*:b/*:c/*/*:d/Q{}e");
        assert_eq!(SubtreePath::from_standard(&path.to_string()), Ok(path));
        assert_eq!(SubtreePath::parse("", &bound), Ok(SubtreePath::default()));
        for text in ["a", "/", "//a", "/a/@b", "/a[1]", "/a/", &"/a".repeat(600)] {
            assert!(SubtreePath::parse(text, &bound).is_err(), "{text}");
        }
    }
}
