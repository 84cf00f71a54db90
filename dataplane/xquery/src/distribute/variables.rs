//! The variables through which a fragment receives documents.

pub use crate::fragment::FRAGMENT_NAMESPACE;
use phoenixmldb_xdm::QName;

/// What the local names of [`joined_variable`] begin with.
const JOINED: &str = "joined";

/// Name of the variable that a fragment reads its documents from.
#[must_use]
pub fn documents_variable() -> QName {
    QName::new("", FRAGMENT_NAMESPACE, "documents")
}

/// Name of the variable with the documents of a joined container; `place` counts from 0.
#[must_use]
pub fn joined_variable(place: usize) -> QName {
    QName::new("", FRAGMENT_NAMESPACE, format!("{JOINED}{}", place + 1))
}

/// Whether a variable holds stored documents: the fragment's own, or joined ones.
pub(super) fn holds_documents(name: &QName) -> bool {
    *name == documents_variable() || *name.uri == *FRAGMENT_NAMESPACE && name.local.starts_with(JOINED)
}
