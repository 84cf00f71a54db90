//! Checks the containers that a running query reads and writes against its default namespaces.

use crate::resolver::reader::{ClusterReader, Fetched};
use crate::updates::addresses::Address;
use phoenixmldb_access::Permission;
use phoenixmldb_types::{ContainerName, MapContainer};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::update::{PendingUpdates, Primitive, Update};
use phoenixmldb_xdm::{NodeKind, QName, Tree};
use phoenixmldb_xquery::context::{Dialect, NodeSource, StaticContext};
use std::collections::BTreeSet;

fn element_names(tree: &Tree, top: u32) -> Vec<&QName> {
    let elements = (top..=top + tree.size(top)).filter(|pre| tree.kind(*pre) == NodeKind::Element);
    elements.filter_map(|pre| tree.names().get(tree.name_id(pre))).collect()
}

/// The names of the elements that an update adds to a document.
fn added_names(Primitive { target, update }: &Primitive) -> Vec<&QName> {
    match update {
        Update::InsertBefore(content)
        | Update::InsertAfter(content)
        | Update::InsertInto(content)
        | Update::InsertIntoAsFirst(content)
        | Update::InsertIntoAsLast(content)
        | Update::ReplaceNode(content) => element_names(content.tree(), 0),
        Update::Put(_) if target.tree.facts().is_none() => element_names(&target.tree, target.pre),
        Update::Rename(name) if target.kind() == NodeKind::Element => vec![name],
        Update::Put(_)
        | Update::Rename(_)
        | Update::InsertAttributes(_)
        | Update::Delete
        | Update::ReplaceAttribute(_)
        | Update::ReplaceValue(_)
        | Update::ReplaceJsonValue(_)
        | Update::ReplaceElementContent { .. } => Vec::new(),
    }
}

impl ClusterReader {
    /// Blocks the thread. Errors are dropped, because reading the source reports them.
    pub(crate) fn record_source(&self, source: NodeSource<'_>, context: &StaticContext) {
        if context.dialect != Dialect::XQuery || !self.scope.namespaces.mentions.uses_defaults() {
            return;
        }
        let name = match source {
            NodeSource::Document(root) => root.tree.facts().map(|facts| facts.container.to_string()),
            NodeSource::Collection(uri) => self.container_of(uri).ok(),
        };
        if let Some(name) = name.filter(|name| !self.read_containers.lock().by(context.is_library).contains_key(name))
            && let Ok(name) = ContainerName::parse(&name)
            && let Ok(container) = self.runtime.block_on(self.find_container(&name))
        {
            self.record_container(&container, context.is_library);
        }
    }

    pub(crate) fn record_container(&self, container: &MapContainer, is_library: bool) {
        self.read_containers
            .lock()
            .by(is_library)
            .insert(container.name.to_string(), container.rules.namespaces.clone());
    }

    /// Runs after the evaluation, when all containers are known and the query cannot catch the error.
    pub(crate) fn check_read_namespaces(&self) -> Fetched<()> {
        let modules = self.scope.query.as_ref().map(|compiled| Vec::from_iter(compiled.planned.query().module_texts()));
        self.scope.namespaces.check_reads(&self.read_containers.lock(), modules.as_deref())
    }

    /// Blocks the thread. Error: an element would be stored where the name that it was given means something else.
    pub(crate) fn check_written_namespaces(&self, updates: &PendingUpdates) -> Result<()> {
        let defaults = &self.scope.namespaces;
        if !defaults.mentions.uses_defaults() {
            return Ok(());
        }
        for primitive in updates.primitives() {
            let names = added_names(primitive).into_iter().filter(|name| defaults.may_have_bound(name));
            let prefixes: BTreeSet<&str> = names.map(|name| name.prefix.as_str()).collect();
            let address = match &primitive.update {
                _ if prefixes.is_empty() => None,
                Update::Put(uri) => Some(self.address(uri, Permission::Put)?),
                _ => Address::of(&primitive.target.tree),
            };
            let Some(address) = address else { continue };
            let container = self.container_at(&address).map_err(|error| self.query_error(error))?;
            for prefix in prefixes {
                let checked = defaults.check_prefix(prefix, container.name.as_str(), &container.rules.namespaces);
                checked.map_err(|error| self.query_error(error))?;
            }
        }
        Ok(())
    }
}
