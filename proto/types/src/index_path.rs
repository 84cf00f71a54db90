//! Paths of declared indexes: where documents have the values.
//!
//! ```text
//!  total                 elements with this name, at any depth      @status             attributes with this name
//!  line/price            elements price right inside elements line  /order/@id          from the root of the document on
//!  metadata(status)      the value that is kept beside the document under this key
//!  /*/id                 below the root element, whatever its name
//! ```

use crate::index::Index;
use crate::key_path::{KeyName, step};
use crate::metadata;
use crate::name::NameError;
use std::fmt;

/// Where the values of an index are.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum IndexPath {
    /// Elements or attributes.
    Nodes {
        /// Whether the path begins at the root of the document.
        is_rooted: bool,
        /// The elements around the node, the outermost first.
        parents: Vec<KeyName>,
        /// The name of the nodes themselves.
        node: Index,
    },
    /// The metadata of documents under this key.
    Metadata(String),
}

impl IndexPath {
    /// Reads a path in one of the forms above. Error: [`NameError::Index`], or [`NameError::MetadataKey`]. The same text is never
    /// valid.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        if let Some(key) = text.strip_prefix("metadata(").and_then(|rest| rest.strip_suffix(')')) {
            let key = key.trim_matches(['\'', '"']);
            metadata::check(key)?;
            return Ok(Self::Metadata(key.to_owned()));
        }
        let wrong = || NameError::Index { text: text.to_owned() };
        // At any depth is what a path without a beginning means, too.
        let relative = text.strip_prefix("//").unwrap_or(text);
        let is_rooted = relative.starts_with('/');
        let mut rest = relative.strip_prefix('/').unwrap_or(relative);
        let mut parents = Vec::new();
        if let Some(inner) = rest.strip_prefix("*/").filter(|_| is_rooted) {
            parents.push(KeyName::any_root());
            rest = inner;
        }
        while !rest.starts_with('@') {
            let (name, end) = step(rest, 0).map_err(|_| wrong())?;
            match rest[end..].strip_prefix('/') {
                Some(inner) => rest = inner,
                None => return Ok(Self::Nodes { is_rooted, parents, node: Index { is_attribute: false, name } }),
            }
            parents.push(name);
        }
        Ok(Self::Nodes { is_rooted, parents, node: Index::parse(rest).map_err(|_| wrong())? })
    }

    /// Whether every value at the other path is also at this one.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Nodes { is_rooted: false, parents, node }, Self::Nodes { parents: around, node: wanted, .. }) => {
                node == wanted && around.ends_with(parents)
            }
            _ => self == other,
        }
    }

    /// The name, if the path is nothing but that.
    #[must_use]
    pub fn only_name(&self) -> Option<&Index> {
        match self {
            Self::Nodes { is_rooted: false, parents, node } if parents.is_empty() => Some(node),
            Self::Nodes { .. } | Self::Metadata(_) => None,
        }
    }
}

impl From<Index> for IndexPath {
    fn from(node: Index) -> Self {
        Self::Nodes { is_rooted: false, parents: Vec::new(), node }
    }
}

impl fmt::Display for IndexPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Metadata(key) => write!(f, "metadata({key})"),
            Self::Nodes { is_rooted, parents, node } => {
                f.write_str(if *is_rooted { "/" } else { "" })?;
                parents.iter().try_for_each(|parent| write!(f, "{parent}/"))?;
                write!(f, "{node}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_written_as_it_is_read() {
        for text in [
            "total",
            "@status",
            "line/price",
            "/order/@id",
            "/order",
            "/*/a/@b",
            "Q{urn:a/b}a/@Q{u}b",
            "metadata(billing:status)",
        ] {
            assert_eq!(IndexPath::parse(text).unwrap().to_string(), text);
        }
        assert_eq!(IndexPath::parse("//line/price").unwrap().to_string(), "line/price");
        assert_eq!(IndexPath::parse("metadata('status')").unwrap().to_string(), "metadata(status)");
        for text in [
            "",
            "/",
            "a/",
            "a//b",
            "@a/b",
            "a/*",
            "/*",
            "*/a",
            "/a/*/b",
            "a[1]",
            "/@a/b",
            "metadata()",
            "metadata(dbxml:size)",
        ] {
            assert!(IndexPath::parse(text).is_err(), "{text:?}");
        }
    }
}
