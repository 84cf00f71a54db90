//! Metadata of a document in a database, which `dbxml:metadata` returns.

use crate::Str;
use crate::atomic::{Atomic, AtomicType, Moment};
use std::collections::BTreeMap;

/// What a database knows about a document besides its content.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Name of the document's container.
    pub container: Str,
    /// Name of the document within its container.
    pub name: Str,
    /// Whether the document was stored as JSON.
    pub is_json: bool,
    /// When the first version became visible to other transactions; `None` until it is committed.
    pub created: Option<Moment>,
    /// When this version became visible; `None` until it is committed.
    pub modified: Option<Moment>,
    /// The version that conditional writes compare; `None` until it is committed.
    pub version: Option<u64>,
    /// Size of the document's text, in bytes.
    pub bytes: u64,
    /// Number of nodes in the tree.
    pub nodes: u64,
    /// Who has written this version. Not every reader may know, so [`Self::get`] does not return it.
    pub author: Option<Str>,
    /// Metadata that users store with the document, by key, and its label.
    pub metadata: BTreeMap<Str, Str>,
}

impl Facts {
    /// The value of a metadata key. Keys that begin with `dbxml:` are those of the database. Times and the values of
    /// users are untyped, so that they can be compared with values of any type.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Atomic> {
        let Some(fact) = key.strip_prefix("dbxml:") else {
            return self.metadata.get(key).cloned().map(Atomic::Untyped);
        };
        let time = |moment: Moment| Atomic::Untyped(Atomic::DateTime(moment, AtomicType::DateTime).to_str());
        let number = |value: u64| Some(Atomic::integer(i64::try_from(value).unwrap_or(i64::MAX)));
        match fact {
            "name" => Some(Atomic::string(self.name.clone())),
            "content-type" => Some(Atomic::string(if self.is_json { "application/json" } else { "application/xml" })),
            "created" => self.created.map(time),
            "modified" => self.modified.map(time),
            "version" => self.version.and_then(number),
            "size" => number(self.bytes),
            "node-count" => number(self.nodes),
            "label" => self.metadata.get(key).cloned().map(Atomic::string),
            _ => None,
        }
    }
}
