//! Sorts the updates that name documents by URI: resolves their URIs, checks permissions, and finds conflicts.
//!
//! The result does not depend on the order of the updates in the query.

use crate::resolver::reader::ClusterReader;
use crate::updates::addresses::Address;
use phoenixmldb_access::Permission;
use phoenixmldb_coordinator::documents::encode::{bounded_metadata, check_removed_keys};
use phoenixmldb_types::Metadata;
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::update::{DocumentAction, DocumentUpdate, PendingUpdates, Stored};
use std::collections::{BTreeMap, BTreeSet};

/// Where the content of a stored document comes from.
pub(crate) enum Source<'a> {
    Node(&'a Stored),
    Json(&'a str),
    Binary { bytes: &'a [u8], media_type: Option<&'a str> },
    Document { address: Address, overwrite: bool },
}

/// All changes that a query makes to the metadata of one document.
#[derive(Default)]
pub(crate) struct MetadataChange<'a> {
    pub(crate) replacement: Option<&'a [(Str, Str)]>,
    removed: BTreeSet<&'a str>,
    set: BTreeMap<&'a Str, &'a Str>,
}

fn checked<'a>(values: impl Iterator<Item = (&'a Str, &'a Str)>) -> Result<Metadata> {
    Metadata::new(values.map(|(key, value)| (key.to_string(), value.to_string())))
        .map_err(|error| fail("FORG0001", error.to_string()))
}

impl MetadataChange<'_> {
    /// Errors: FORG0001 for an invalid key or value; the result is too large.
    pub(crate) fn apply(&self, reader: &ClusterReader, before: Metadata) -> Result<Metadata> {
        let before = match self.replacement {
            Some(values) => checked(values.iter().map(|(key, value)| (key, value)))?,
            None => before,
        };
        let set = checked(self.set.iter().map(|(key, value)| (*key, *value)))?;
        check_removed_keys(self.removed.iter().copied()).map_err(|error| reader.query_error(error))?;
        bounded_metadata(before.changed(self.removed.iter().copied(), set)).map_err(|error| reader.query_error(error))
    }
}

#[derive(Default)]
pub(crate) struct DocumentUpdates<'a> {
    pub(crate) stored: BTreeMap<Address, Source<'a>>,
    /// With whether the document may be missing.
    pub(crate) deleted: BTreeMap<Address, bool>,
    pub(crate) metadata: BTreeMap<Address, MetadataChange<'a>>,
    pub(crate) required_versions: Vec<(Address, u64)>,
}

impl<'a> DocumentUpdates<'a> {
    /// `nodes` are those that the list stores. Errors: FOUP0002 for a URI; XUDY0031 if a document is stored twice;
    /// XUDY0017 if a metadata key is given two values.
    pub(crate) fn new(reader: &ClusterReader, updates: &'a PendingUpdates, nodes: &'a [Stored]) -> Result<Self> {
        let mut sorted = Self::default();
        for stored in nodes {
            sorted.store(reader.address(&stored.uri, Permission::Put)?, Source::Node(stored))?;
        }
        for update in updates.documents() {
            sorted.add(reader, update)?;
        }
        // A condition belongs to an update whose permission has been checked: on the document, or on reading it for a copy.
        for DocumentUpdate { uri, action } in updates.documents() {
            if let DocumentAction::RequireVersion(version) = action {
                sorted.required_versions.push((reader.visible_address(uri)?, *version));
            }
        }
        Ok(sorted)
    }

    fn add(&mut self, reader: &ClusterReader, update: &'a DocumentUpdate) -> Result<()> {
        let written = || reader.address(&update.uri, Permission::Put);
        match &update.action {
            DocumentAction::RequireVersion(_) => {}
            DocumentAction::StoreJson(text) => self.store(written()?, Source::Json(text.as_str()))?,
            DocumentAction::StoreBinary { bytes, media_type } => {
                self.store(written()?, Source::Binary { bytes, media_type: media_type.as_deref() })?;
            }
            DocumentAction::CopyFrom { source, overwrite } => {
                let address = reader.address(source, Permission::Query)?;
                self.store(written()?, Source::Document { address, overwrite: *overwrite })?;
            }
            DocumentAction::Delete { if_exists } => {
                *self.deleted.entry(reader.address(&update.uri, Permission::Delete)?).or_insert(true) &= *if_exists;
            }
            DocumentAction::ReplaceMetadata(values) => {
                self.metadata.entry(written()?).or_default().replacement = Some(values.as_slice());
            }
            DocumentAction::RemoveMetadata(keys) => {
                self.metadata.entry(written()?).or_default().removed.extend(keys.iter().map(Str::as_str));
            }
            DocumentAction::SetMetadata(values) => {
                let address = written()?;
                let change = self.metadata.entry(address.clone()).or_default();
                for (key, value) in values {
                    if change.set.insert(key, value).is_some_and(|other| other != value) {
                        let message = format!("the metadata key {} of {address} is assigned two values", quoted(key));
                        return Err(fail("XUDY0017", message));
                    }
                }
            }
        }
        Ok(())
    }

    fn store(&mut self, address: Address, source: Source<'a>) -> Result<()> {
        if self.stored.contains_key(&address) {
            return Err(fail("XUDY0031", format!("more than one document would be stored at {address}")));
        }
        self.stored.insert(address, source);
        Ok(())
    }
}
