//! What clients ask of single documents, and what they get.

use crate::change::DocumentKey;
use crate::fingerprint::Fingerprint;
use phoenixmldb_protocol::transport::{ReadConsistency, Served, Stored};
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{
    ContainerId, ContainerName, DocumentName, Label, MapContainer, MediaType, Metadata, ShardId, Violation,
    content_type,
};

#[derive(Clone, Debug)]
pub struct PutRequest<'a> {
    /// Name of the container.
    pub container: &'a str,
    /// Name of the document.
    pub name: &'a str,
    /// The document's text, XML or JSON, or the bytes of a binary document.
    pub content: &'a [u8],
    /// Makes it a binary document.
    pub media_type: Option<MediaType>,
    /// The type with which an XML or JSON document is to be served. `None` keeps it.
    pub content_type: Option<MediaType>,
    /// The document may exist, and is replaced then.
    pub overwrite: bool,
    /// The version that the document must have; 0: the document must not exist.
    pub if_version: Option<u64>,
    /// `None` keeps the document's metadata.
    pub metadata: Option<Metadata>,
    /// `None` keeps its label, unless the metadata has one.
    pub label: Option<Label>,
    /// Makes the write idempotent.
    pub stamp: Option<SessionStamp>,
}

impl PutRequest<'_> {
    /// The fingerprint of everything but the content, which the caller appends.
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        let mut fingerprint = Fingerprint::of(if self.media_type.is_some() { "put binary" } else { "put" });
        if let Some(media_type) = &self.media_type {
            fingerprint.field(media_type.as_str());
        }
        fingerprint.field(self.container).field(self.name).flag(self.overwrite).number(self.if_version);
        fingerprint.metadata(self.metadata.as_ref()).label(self.label.as_ref());
        fingerprint
    }

    /// Whether [`Self::metadata_to_write`] needs the metadata that the document has now.
    pub(crate) fn needs_stored_metadata(&self) -> bool {
        let may_replace = self.if_version.map_or(self.overwrite, |version| version != 0);
        self.content_type.is_some() && self.metadata.is_none() && may_replace
    }

    /// The metadata of the new version, with its content type. `None` keeps the stored metadata.
    pub(crate) fn metadata_to_write(&self, stored: Option<&Metadata>) -> Option<Metadata> {
        let empty = Metadata::default();
        let before = self.metadata.as_ref().or(stored).unwrap_or(&empty);
        let typed = self.content_type.as_ref().and_then(|declared| content_type::declared(before, self.name, declared));
        typed.or_else(|| self.metadata.clone())
    }
}

#[derive(Clone, Copy, Debug)]
pub struct DeleteRequest<'a> {
    /// Name of the container.
    pub container: &'a str,
    /// Name of the document.
    pub name: &'a str,
    /// The version that the document must have; 0: the document must not exist.
    pub if_version: Option<u64>,
    /// Succeed also if there is no such document.
    pub if_exists: bool,
    /// Makes the write idempotent.
    pub stamp: Option<SessionStamp>,
}

impl DeleteRequest<'_> {
    pub(crate) fn fingerprint(&self) -> u64 {
        let mut fingerprint = Fingerprint::of("delete");
        fingerprint.field(self.container).field(self.name).flag(self.if_exists).number(self.if_version).finish()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct GetRequest<'a> {
    /// Name of the container.
    pub container: &'a str,
    /// Name of the document.
    pub name: &'a str,
    /// The document's shard key, if the caller knows it. Saves the lookup of the name in the container's directory.
    pub shard_key: Option<&'a str>,
    pub consistency: ReadConsistency,
    /// Read the version that is visible at this timestamp, instead of the newest.
    pub at: Option<u64>,
    /// False: only the facts about the document.
    pub with_content: bool,
}

/// The facts about a document, and where it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DocumentInfo {
    pub container: ContainerName,
    /// Further blocks are fetched by this number, because the container may be renamed during a download.
    pub container_id: ContainerId,
    pub stored: Stored,
    pub shard: ShardId,
    /// After a put: what the schemas have found without rejecting the document.
    pub warnings: Vec<Violation>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReadAnswer {
    /// `None`: there is no such document. The content is there if it was asked for.
    pub document: Option<(DocumentInfo, Option<EncodedDocument>)>,
    pub served: Served,
}

/// A document in a container of the present map.
#[derive(Clone, Copy)]
pub struct DocumentRef<'a> {
    pub container: &'a MapContainer,
    pub name: &'a DocumentName,
}

impl DocumentRef<'_> {
    pub fn key(&self) -> DocumentKey {
        DocumentKey { container: self.container.id, name: self.name.clone() }
    }

    /// The hash that decides the shard of the document, or of its directory entry if the container has a shard key
    /// path.
    pub(crate) fn name_hash(&self) -> u64 {
        self.container.partitioner().hash(self.name.as_str())
    }

    /// Container and name, as error messages have them.
    pub fn names(&self) -> (String, String) {
        (self.container.name.to_string(), self.name.to_string())
    }
}
