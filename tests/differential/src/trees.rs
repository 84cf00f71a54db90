//! The documents of the test, as the engine reads them.

use crate::schema::{CONTAINERS, MODULE};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Item, Node, Sequence, Str};
use phoenixmldb_xquery::Resolver;
use std::collections::BTreeMap;

/// A container and the name of a document in it.
pub(crate) type Address = (&'static str, String);

/// The parsed documents. Trees are ordered by their creation, so all are parsed again after a write.
pub(crate) struct Trees(pub(crate) BTreeMap<Address, Node>);

impl Trees {
    /// The names and roots of a container's documents, in the order of their names.
    pub(crate) fn documents(&self, uri: Option<&str>) -> Result<impl Iterator<Item = (&str, &Node)>> {
        let known = CONTAINERS.iter().find(|container| Some(container.name) == uri);
        let name = known.ok_or_else(|| fail("FODC0002", "no such container"))?.name;
        let documents = self.0.range((name, String::new())..).take_while(move |((container, _), _)| *container == name);
        Ok(documents.map(|((_, name), root)| (name.as_str(), root)))
    }
}

impl Resolver for Trees {
    fn is_collection_name(&self, text: &str) -> bool {
        CONTAINERS.iter().any(|container| container.name == text)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        Ok(self.documents(uri)?.map(|(_, root)| Item::Node(root.clone())).collect())
    }

    fn module(&self, _: &str, _: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        Ok(vec![(None, MODULE.to_owned())])
    }
}
