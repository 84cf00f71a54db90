//! The documents that updates name by URI, and their state before the query. These methods block the query's thread.

use crate::resolver::held_documents::Origin;
use crate::resolver::reader::{ClusterReader, Fetched, ReadScope};
use futures::FutureExt;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_coordinator::change::DocumentKey;
use phoenixmldb_coordinator::documents::prefetch::ReadOptions;
use phoenixmldb_coordinator::documents::request::{DocumentInfo, DocumentRef};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::ContentWanted;
use phoenixmldb_protocol::trees::{tree, unreadable};
use phoenixmldb_protocol::uris::require_internal;
use phoenixmldb_shard::Change;
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{ContainerName, MapContainer};
use phoenixmldb_xdm::Tree;
use phoenixmldb_xdm::error::{Result, fail};
use std::fmt;
use std::iter::Peekable;

/// Identifies a document however its URI is spelled.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Address {
    pub(crate) key: DocumentKey,
    pub(crate) container: ContainerName,
}

impl Address {
    /// `None` for a tree that the query has constructed.
    pub(crate) fn of(tree: &Tree) -> Option<Self> {
        Origin::of(tree).map(|origin| Self { key: origin.key.clone(), container: origin.container.clone() })
    }

    pub(crate) fn not_found(&self) -> CoordinatorError {
        CoordinatorError::DocumentNotFound {
            container: self.container.to_string(),
            document: self.key.name.to_string(),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.container, self.key.name)
    }
}

/// A document that exists. Its content may refer to blocks, and is missing if none was asked for.
pub(crate) type Existing = (DocumentInfo, Option<EncodedDocument>);

impl ClusterReader {
    /// The document at a URI, for a caller who needs a permission on its container. Error: FOUP0002.
    pub(crate) fn address(&self, uri: &str, needed: Permission) -> Result<Address> {
        let attempt = match needed {
            Permission::Put => "store a document at",
            Permission::Delete => "delete",
            _ => "read",
        };
        self.resolve(uri, Permissions::of(&[needed]), attempt)
    }

    /// As [`Self::address`], in any container that the caller sees.
    pub(crate) fn visible_address(&self, uri: &str) -> Result<Address> {
        self.resolve(uri, Permissions::of(&[]), "check the version of")
    }

    fn resolve(&self, uri: &str, needed: Permissions, attempt: &str) -> Result<Address> {
        require_internal(uri, "FOUP0002")?;
        let invalid = |error: &dyn fmt::Display| fail("FOUP0002", format!("cannot {attempt} {uri}: {error}"));
        let place = self.runtime.block_on(self.place(uri)).map_err(|error| invalid(&error))?;
        let (container, name) = place.ok_or_else(|| invalid(&"the URI is not of the form container/name"))?;
        let container = ContainerName::parse(&container).map_err(|error| invalid(&error))?;
        let found = self.runtime.block_on(async {
            let coordinator = self.coordinator.needing(needed);
            let known = coordinator.find_container_in(self.scope.transaction.as_deref(), &container).await?;
            let name = self.coordinator.meant_name(&known, &name, self.scope.deadline).await?;
            Ok::<_, CoordinatorError>(DocumentKey { container: known.id, name })
        });
        let key = match found {
            Err(error @ CoordinatorError::Denied(_)) => return Err(self.query_error(error)),
            found => found.map_err(|error| invalid(&error))?,
        };
        if let Some(batch) = self.batch_scope.get() {
            batch.check_change(&container, &key).map_err(|error| self.query_error(error))?;
        }
        Ok(Address { key, container })
    }

    /// Error: the container has been deleted or renamed since the query found the document.
    pub(crate) fn container_at(&self, address: &Address) -> Fetched<MapContainer> {
        address.key.present_container(self.coordinator.router(), &address.container)
    }

    /// Putting or deleting a document needs no permission to query it. Content is read without that permission only to be written back,
    /// because the source of a copy has been checked for it.
    fn looking_up(&self, address: &Address, wanted: ContentWanted) -> crate::coordinator::QueryCoordinator {
        let may_query = || self.coordinator.caller().rights.on(address.container.as_str()).has(Permission::Query);
        let needed = if wanted != ContentWanted::Nothing && may_query() {
            self.coordinator.call().needed
        } else {
            Permissions::NONE
        };
        self.coordinator.needing(needed)
    }

    /// A document as the query's transaction sees it, on whichever shard it is.
    pub(crate) fn existing(&self, address: &Address, wanted: ContentWanted) -> Fetched<Option<Existing>> {
        let ReadScope { read, deadline, .. } = self.scope;
        let container = self.container_at(address)?;
        let document = DocumentRef { container: &container, name: &address.key.name };
        match self.scope.writes.get(&address.key).map(|write| &write.change) {
            Some(Change::Delete | Change::Expire) => Ok(None),
            Some(Change::Put(written)) => {
                let mut content = (wanted != ContentWanted::Nothing).then(|| written.clone());
                if let Some(content) = &mut content {
                    self.runtime.block_on(self.coordinator.add_kept(document, content, read, deadline))?;
                }
                Ok(Some((self.coordinator.uncommitted_info(document, written)?, content)))
            }
            None => {
                self.reads.lock().documents.insert(address.key.clone(), address.container.clone());
                Ok(self
                    .runtime
                    .block_on(self.prefetcher.read(
                        &self.looking_up(address, wanted),
                        document,
                        ReadOptions { content: wanted, ..self.read_options() },
                    ))?
                    .document)
            }
        }
    }

    /// Starts the lookups that [`Self::existing`] is about to make without content, as far as there is room.
    pub(crate) fn look_ahead<'a>(&self, addresses: &mut Peekable<impl Iterator<Item = &'a Address>>) {
        let request = |address: &&Address| {
            let Ok(container) = self.container_at(address) else { return true };
            self.scope.writes.contains_key(&address.key)
                || self
                    .prefetcher
                    .request(
                        &self.looking_up(address, ContentWanted::Nothing),
                        container,
                        address.key.name.clone(),
                        self.read_options(),
                    )
                    .now_or_never()
                    .flatten()
                    .is_some()
        };
        while addresses.next_if(request).is_some() {}
    }

    /// As [`Self::existing`], but like `fn:doc` it finds no document with another key than the query.
    pub(crate) fn visible(&self, address: &Address, wanted: ContentWanted) -> Fetched<Option<Existing>> {
        let container = self.container_at(address)?;
        let found = self.existing(address, wanted)?.filter(|(info, _)| self.may_see(&container, &info.stored));
        let has_tree = found.as_ref().is_some_and(|(info, _)| info.stored.media_type.is_none());
        if self.key_in(&container).is_none() || !has_tree || self.held.get(&address.key).is_some() {
            return Ok(found);
        }
        let Some((info, Some(content))) = self.existing(address, ContentWanted::Whole)? else { return Ok(None) };
        let content = self.runtime.block_on(self.coordinator.whole(&info, content, self.scope.deadline))?;
        phoenixmldb_memory::expect(info.stored.bytes)?;
        let whole = tree(container.name.as_str(), &info.stored, &content).map_err(unreadable)?;
        Ok(found.filter(|_| self.sees(&container, &whole)))
    }

    /// A visible document with its content. Error: [`CoordinatorError::DocumentNotFound`].
    pub(crate) fn required(
        &self,
        address: &Address,
        wanted: ContentWanted,
    ) -> Fetched<(DocumentInfo, EncodedDocument)> {
        self.visible(address, wanted)?
            .and_then(|(info, content)| Some((info, content?)))
            .ok_or_else(|| address.not_found())
    }
}
