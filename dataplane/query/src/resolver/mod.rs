//! What the engine reads while it runs on this node: documents, collections, modules and stylesheets.

pub(crate) mod application_files;
pub(crate) mod binary;
pub(crate) mod document_parts;
pub(crate) mod held_documents;
pub(crate) mod history;
pub(crate) mod key_scope;
pub(crate) mod module_folders;
pub(crate) mod module_lookup;
pub(crate) mod reader;
pub(crate) mod reloading;
pub(crate) mod remote_waits;
pub(crate) mod running_scout;
pub(crate) mod scout;
pub(crate) mod stylesheets;
pub(crate) mod uris;
