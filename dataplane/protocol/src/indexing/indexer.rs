//! Computes the postings of documents that are completely in memory, decoding only their indexed nodes.

use crate::error::CoordinatorError;
use crate::indexing::claims::part_indexes;
use crate::indexing::values::{ValueCollector, posted_indexes, unreadable};
use phoenixmldb_store::posting::{Posting, Postings};
use phoenixmldb_store::projector::{Kept, Projector};
use phoenixmldb_store::projector::{KeptName, kept_in};
use phoenixmldb_store::{DecodeError, EncodedDocument};
use phoenixmldb_types::{DeclaredIndex, IndexDefinition, IndexPath, MapContainer, Metadata};
use phoenixmldb_xquery::distribute::index_predicates::Condition;

/// Adds the postings for the indexes of the container.
pub fn with_postings(container: &MapContainer, document: EncodedDocument) -> Result<EncodedDocument, CoordinatorError> {
    let document = document.with_label_from_metadata();
    let postings = Indexer::new(container).postings(&document).map_err(unreadable)?;
    Ok(EncodedDocument { postings, ..document })
}

/// Gives metadata to a document whose postings were computed without any, and adds the postings of that metadata. The shard
/// carries them over only for a version that arrives without metadata. `container` is `None` if it has been deleted.
pub fn inherit_metadata(container: Option<&MapContainer>, document: &mut EncodedDocument, metadata: Metadata) {
    if let Some(container) = container {
        let postings = &mut document.postings;
        // The indexes may have changed since the content was read, and all entries must belong to one index version.
        for index in posted_indexes(container) {
            if index.since > postings.index_version && !index.definition.is_of_metadata() {
                postings.entries.insert(Posting::any(index.key));
            }
        }
        let inherited = ValueCollector::new(container, Some(&metadata)).finish();
        postings.entries.extend(inherited.entries);
        postings.index_version = inherited.index_version;
    }
    document.metadata = Some(metadata);
}

/// The nodes that indexes read, and their parents.
fn indexed_names<'a>(indexes: impl IntoIterator<Item = &'a DeclaredIndex>) -> Vec<KeptName> {
    let mut names: Vec<KeptName> = Vec::new();
    let definitions =
        indexes.into_iter().flat_map(|index| index.definition.leading().iter().chain([&index.definition]));
    for path in definitions.flat_map(IndexDefinition::paths) {
        let IndexPath::Nodes { parents, node, .. } = path else { continue };
        let parent = parents.last().filter(|parent| !parent.is_any_root()).map(|parent| (parent, Kept::PLACE));
        for (name, kept) in parent.into_iter().chain([(&node.name, Kept::value(node.is_attribute))]) {
            if !names.iter().any(|known| *known.local == *name.local && known.kept == kept) {
                names.push(KeptName { local: name.local.as_str().into(), kept });
            }
        }
    }
    names
}

/// The nodes that a condition compares.
#[must_use]
pub fn compared_name(condition: &Condition) -> KeptName {
    KeptName { local: condition.name.local.clone(), kept: Kept::value(condition.is_attribute) }
}

/// Takes any number of documents of one container.
pub struct Indexer {
    values: ValueCollector,
    projector: Projector<'static>,
}

impl Indexer {
    #[must_use]
    pub fn new(container: &MapContainer) -> Self {
        let indexes = posted_indexes(container);
        let parts = Vec::from_iter(container.maintained_directories().flat_map(part_indexes));
        let read = indexed_names(indexes.iter().chain(&parts));
        let mut values = ValueCollector::of_indexes(indexes, container.index_changes.version);
        values.add_directories(container);
        Self { values, projector: Projector::new(move |name| kept_in(&read, name)) }
    }

    /// Computes the entries of only some indexes.
    pub fn of_some(container: &MapContainer, is_wanted: impl Fn(&DeclaredIndex) -> bool) -> Self {
        let mut indexes = posted_indexes(container);
        indexes.retain(is_wanted);
        Self::of_indexes(indexes, container.index_changes.version)
    }

    /// Computes the postings of one index. Those of a text index are its terms, without positions.
    #[must_use]
    pub fn of_one(index: &DeclaredIndex) -> Self {
        Self::of_indexes(vec![index.clone()], 0)
    }

    fn of_indexes(indexes: Vec<DeclaredIndex>, index_version: u64) -> Self {
        let read = indexed_names(&indexes);
        let values = ValueCollector::of_indexes(indexes, index_version);
        Self { values, projector: Projector::new(move |name| kept_in(&read, name)) }
    }

    /// Error: a block is damaged. The indexer must not be used again then.
    pub fn postings(&mut self, document: &EncodedDocument) -> Result<Postings, DecodeError> {
        self.values.add_metadata(document.metadata.as_ref());
        // A binary document has entries for its metadata, because an XML document that replaces it inherits them.
        if !self.values.has_indexes() || document.media_type.is_some() {
            return Ok(self.values.take());
        }
        document.project(&mut self.projector, &mut self.values)?;
        Ok(self.values.take())
    }

    /// For the events of a document that is read block by block.
    pub const fn collector(&mut self) -> &mut ValueCollector {
        &mut self.values
    }
}
