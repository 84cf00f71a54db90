//! Updates that address a stored document by its URI instead of a node. Only a database can apply them.

use crate::Str;
use std::sync::Arc;

/// An entry of a pending update list that concerns a whole document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DocumentUpdate {
    /// The document that is checked or changed.
    pub uri: Str,
    /// What happens to it.
    pub action: DocumentAction,
}

/// What a [`DocumentUpdate`] does. A move is a copy and a deletion, and a node is stored by [`super::Update::Put`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DocumentAction {
    /// Fails unless the document had this version before the query; 0 stands for no document.
    RequireVersion(u64),
    /// Stores the text of a JSON object or array.
    StoreJson(Str),
    /// Stores a binary document.
    StoreBinary {
        /// The content.
        bytes: Arc<[u8]>,
        /// `None` leaves the choice to the database.
        media_type: Option<Str>,
    },
    /// Stores the content and metadata of another document, as the other updates leave them.
    CopyFrom {
        /// The URI of that document.
        source: Str,
        /// Whether an existing document may be replaced.
        overwrite: bool,
    },
    /// Deletes the document.
    Delete {
        /// Whether the document may be missing.
        if_exists: bool,
    },
    /// Replaces all metadata.
    ReplaceMetadata(Vec<(Str, Str)>),
    /// Removes metadata keys, after any replacement.
    RemoveMetadata(Vec<Str>),
    /// Sets metadata values, after any replacement and removal.
    SetMetadata(Vec<(Str, Str)>),
}
