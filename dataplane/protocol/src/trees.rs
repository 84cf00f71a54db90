//! Stored documents as the query engine sees them: a tree, with the facts that queries can ask about a document.

use crate::error::CoordinatorError;
use crate::time::utc;
use crate::transport::Stored;
use crate::uris::document_uri;
use phoenixmldb_store::DecodeError;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{DocumentName, Timestamp};
use phoenixmldb_xdm::{EventSink, Facts, Str, Tree, TreeBuilder};
use std::sync::Arc;

/// The tree of a document without its content, for queries that only ask for its URI.
#[must_use]
pub fn without_content(container: &str, name: &DocumentName) -> Arc<Tree> {
    let facts = Facts { container: Str::from(container), name: Str::from(name.as_str()), ..Facts::default() };
    let uri = Str::from(document_uri(container, name.as_str()));
    let mut builder = TreeBuilder::new(Some(uri)).with_facts(Arc::new(facts));
    let built = builder.start_document().and_then(|()| builder.end_document());
    built.expect("a single node fits into every tree");
    builder.finish()
}

/// The tree of a document. Its URI is `phoenixmldb:///container/name`. Error: the stored document is damaged.
pub fn tree(container: &str, stored: &Stored, content: &EncodedDocument) -> Result<Arc<Tree>, DecodeError> {
    content.to_tree_with(builder(container, stored, content)?.with_room_for(stored.nodes))
}

/// Whether a tree has this container name in its URI. A cached one does not after its container has been renamed.
#[must_use]
pub fn is_of_container(tree: &Tree, container: &str) -> bool {
    tree.facts().is_some_and(|facts| facts.container.as_str() == container)
}

/// The error of a query that cannot make the tree of a document.
pub fn unreadable(error: impl std::fmt::Display) -> CoordinatorError {
    CoordinatorError::Internal { what: "reading a stored document", reason: error.to_string() }
}

/// An empty tree with the facts of a document. Needs only the first block.
pub fn builder(container: &str, stored: &Stored, content: &EncodedDocument) -> Result<TreeBuilder, DecodeError> {
    // A document that an open transaction has written has no times yet.
    let time = |at: Timestamp| (at != Timestamp::ZERO).then(|| utc(at.ms()));
    let metadata = content.labeled_metadata().shown().into_iter();
    let facts = Facts {
        container: Str::from(container),
        name: Str::from(stored.name.as_str()),
        is_json: content.is_json()?,
        created: time(stored.created),
        modified: time(stored.version),
        version: Some(stored.version.0).filter(|version| *version != 0),
        bytes: stored.bytes,
        nodes: stored.nodes,
        author: stored.author.as_ref().map(|author| Str::from(author.id())),
        metadata: metadata.map(|(key, value)| (Str::from(key.as_str()), Str::from(value.as_str()))).collect(),
    };
    let uri = Str::from(document_uri(container, stored.name.as_str()));
    Ok(TreeBuilder::new(Some(uri)).with_facts(Arc::new(facts)))
}
