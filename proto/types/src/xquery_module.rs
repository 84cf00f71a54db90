//! Library modules of XQuery that are stored in a cluster, so that queries can import them by their namespaces.
//!
//! A module is a document like any other, `<module namespace="urn:m">its text</module>`. So it is replicated, exported
//! and backed up with the others.

use crate::escapes::unescaped;
use crate::name::{DocumentName, NameError};
use std::fmt::Write;

/// The container with all modules. It is created with the first one.
pub const MODULES_CONTAINER: &str = "xquery-modules";

/// The container with the modules that define HTTP endpoints.
pub const ENDPOINTS_CONTAINER: &str = "xquery-endpoints";

/// Whether the container of this name holds stored code.
#[must_use]
pub fn is_system_container(name: &str) -> bool {
    [MODULES_CONTAINER, ENDPOINTS_CONTAINER].contains(&name)
}

/// The container with the files of applications. Their names are `APPLICATION/SHA256`, so a document never changes.
pub const STATIC_CONTAINER: &str = "xquery-static";

/// What the names of the documents end with.
const ENDING: &str = ".xqm";

/// The name of the document with the module of a namespace. Error: the namespace is too long.
pub fn document_of(namespace: &str) -> Result<DocumentName, NameError> {
    let mut name = String::new();
    for byte in namespace.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.') {
            name.push(char::from(byte));
        } else {
            // Cannot fail: it writes to memory.
            let _ = write!(name, "_{byte:02X}");
        }
    }
    DocumentName::parse(&(name + ENDING))
}

/// The namespace of the module in a document. `None`: no module has this name.
#[must_use]
pub fn namespace_of(document: &str) -> Option<String> {
    unescaped(document.strip_suffix(ENDING)?, '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_namespace_has_a_document_of_its_own() {
        for (namespace, document) in [
            ("urn:shop", "urn_3Ashop.xqm"),
            ("http://example.com/a_b", "http_3A_2F_2Fexample.com_2Fa_5Fb.xqm"),
            ("größe", "gr_C3_B6_C3_9Fe.xqm"),
            (".", "..xqm"),
        ] {
            assert_eq!(document_of(namespace).unwrap().as_str(), document);
            assert_eq!(namespace_of(document).as_deref(), Some(namespace));
        }
        assert!(document_of(&":".repeat(400)).is_err());
        for other in ["a.xml", "_3.xqm", "_é.xqm", "_zz.xqm", "_+3.xqm"] {
            assert_eq!(namespace_of(other), None, "{other}");
        }
    }
}
