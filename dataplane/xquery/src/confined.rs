//! The surroundings of code that has not been [approved](crate::approval) for the role of its endpoint. It can work with the
//! values that it is given, and read nothing but its own text.

use crate::approval::{Provenance, unapproved};
use crate::context::{DynamicContext, NodeSource, Resolver, StaticContext};
use crate::web::Request;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence, Str};
use std::sync::Arc;

/// A module of a stylesheet.
#[derive(Clone, Debug)]
pub(crate) struct LoadedModule {
    pub(crate) provenance: Provenance,
    /// Set if the module is a whole document, which it may read with `document('')`.
    pub(crate) own_uri: Option<Str>,
}

/// A method that is not listed here finds nothing, so a new one is denied until it is added.
struct Confined {
    host: Arc<dyn Resolver>,
    objection: String,
    own_uris: Vec<Str>,
}

impl Confined {
    fn deny<T>(&self, verb: &str, object: &str) -> Result<T> {
        Err(unapproved(&format!("{verb} {object}"), &self.objection))
    }

    fn host_of(&self, uri: &str) -> Result<&dyn Resolver> {
        if self.own_uris.iter().any(|own| own.as_str() == uri) { Ok(&*self.host) } else { self.deny("read", uri) }
    }
}

impl Resolver for Confined {
    fn document(&self, uri: &str) -> Result<Node> {
        self.host_of(uri)?.document(uri)
    }

    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String> {
        self.host_of(uri)?.text(uri, encoding)
    }

    fn binary(&self, uri: &str) -> Result<Vec<u8>> {
        self.host_of(uri)?.binary(uri)
    }

    fn document_at(&self, uri: &str, _: &Atomic) -> Result<Node> {
        self.deny("read", uri)
    }

    fn collection(&self, uri: Option<&str>) -> Result<Sequence> {
        self.deny("read", uri.unwrap_or("the default collection"))
    }

    fn uri_collection(&self, uri: Option<&str>) -> Result<Vec<Str>> {
        self.deny("list", uri.unwrap_or("the default collection"))
    }

    fn containers(&self) -> Result<Vec<Str>> {
        self.deny("list", "the containers")
    }

    fn module(&self, namespace: &str, _: &[Str]) -> Result<Vec<(Option<Str>, String)>> {
        self.deny("load the module", namespace)
    }

    fn validate(&self, _: &Node, _: &Item, _: &[Str], _: &DynamicContext) -> Result<Sequence> {
        self.deny("call", "dbxml:validate()")
    }

    fn confinement(&self) -> Option<&str> {
        Some(&self.objection)
    }

    /// The functions that return what the caller has sent check [`Self::confinement`].
    fn request(&self) -> Option<&Request> {
        self.host.request()
    }

    fn uri_of_name(&self, name: &str) -> Option<String> {
        self.host.uri_of_name(name)
    }

    fn is_collection_name(&self, text: &str) -> bool {
        self.host.is_collection_name(text)
    }

    fn record_source(&self, source: NodeSource<'_>, context: &StaticContext) {
        self.host.record_source(source, context);
    }

    fn is_database(&self) -> bool {
        self.host.is_database()
    }

    fn user(&self) -> Option<&str> {
        self.host.user()
    }

    fn new_uuid(&self) -> Result<String> {
        self.host.new_uuid()
    }

    fn trace(&self, line: &dyn Fn() -> String) {
        self.host.trace(line);
    }
}

impl DynamicContext {
    fn confined(&self, objection: String, own_uris: Vec<Str>) -> Self {
        Self { resolver: Arc::new(Confined { host: self.resolver.clone(), objection, own_uris }), ..self.clone() }
    }

    /// The context of a stylesheet with these modules. `None`: it may use this one.
    pub(crate) fn for_modules(&self, modules: &[LoadedModule]) -> Option<Self> {
        let objection = self.resolver.role()?.objection(modules.iter().map(|module| &module.provenance))?;
        Some(self.confined(objection, modules.iter().filter_map(|module| module.own_uri.clone()).collect()))
    }

    /// The context of code that nobody can have approved. `None`: it may use this one.
    pub(crate) fn for_computed_code(&self) -> Option<Self> {
        Some(self.confined(self.resolver.role()?.objection_to_computed(), Vec::new()))
    }

    /// Error: the current code is confined. `attempt` is as in [`unapproved`].
    pub(crate) fn require_approved(&self, attempt: &str) -> Result<()> {
        self.resolver.confinement().map_or(Ok(()), |objection| Err(unapproved(attempt, objection)))
    }
}
