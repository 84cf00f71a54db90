//! Finds the documents of an XML Schema.

use crate::element::Element;
use crate::error::SchemaError;
use crate::sources::{Sources, outside, resolve};
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use std::collections::{HashMap, VecDeque};
use xsd_schema::embedded::has_embedded_schema;

/// The root elements of all documents, beginning with the main one, and the number of the document that each directive names.
pub(crate) struct Modules(pub(super) Vec<Element>, HashMap<(Str, u32), usize>);

/// The location in an import, include or redefine.
pub(super) fn location(directive: &Element) -> Option<&str> {
    let is_directive = matches!(directive.name_in(SCHEMA_NAMESPACE), "import" | "include" | "redefine");
    directive.attribute("schemaLocation").filter(|_| is_directive)?.split('#').next()
}

const VERSIONING_NAMESPACE: &str = "http://www.w3.org/2007/XMLSchema-versioning";

/// The library's own errors for these constructs lack either the line or the reason.
fn reject_version_1_1(parent: &Element) -> Result<(), SchemaError> {
    const ELEMENTS: [&str; 7] =
        ["assert", "assertion", "alternative", "openContent", "defaultOpenContent", "override", "explicitTimezone"];
    const ATTRIBUTES: [&str; 4] = ["notQName", "notNamespace", "inheritable", "defaultAttributes"];
    let name = parent.name_in(SCHEMA_NAMESPACE);
    let attribute = || ATTRIBUTES.into_iter().find(|attribute| parent.attribute(attribute).is_some());
    if let Some(feature) = ELEMENTS.contains(&name).then_some(name).or_else(attribute) {
        let message = format!("{feature} requires XML Schema 1.1; use version 1.0, with Schematron for assertions");
        return Err(parent.error(SchemaError::UNSUPPORTED, message));
    }
    let is_skipped = |child: &Element| {
        child.name().local == "annotation" || child.attributes().any(|(name, _)| name.uri == VERSIONING_NAMESPACE)
    };
    parent.children().filter(|child| !is_skipped(child)).try_for_each(|child| reject_version_1_1(&child))
}

/// The stored copy of a schema that is imported from the web: the one in a catalog, or a neighbor with its name and namespace.
fn copy_of(import: &Element, sources: &mut Sources<'_>) -> Result<Option<Element>, SchemaError> {
    let address = location(import).unwrap_or_default();
    let namespace = import.attribute("namespace");
    let is_built_in = namespace.is_some_and(has_embedded_schema);
    // Other publishers have different schemas for the namespace of XLink.
    if namespace == Some(XML_NAMESPACE) || is_built_in && address.contains("://www.w3.org/") {
        return Ok(None);
    }
    let mut catalog_error = None;
    for key in std::iter::once(address).chain(namespace) {
        match sources.mapped(import.uri(), key) {
            Ok(Some(uri)) => return sources.referenced(import, &uri).map(Some),
            Ok(None) => {}
            Err(error) if error.code == SchemaError::UNAVAILABLE => catalog_error = Some(error),
            Err(error) => return Err(error),
        }
    }
    if let Some(uri) = resolve(import.uri(), address.rsplit('/').next().unwrap_or_default())
        && let Some(content) = sources.peek(&uri)
        && Element::parse(&uri, content).is_ok_and(|root| root.attribute("targetNamespace") == namespace)
    {
        return sources.xml(&uri).map(Some);
    }
    if is_built_in {
        Ok(None)
    } else {
        Err(catalog_error.unwrap_or_else(|| import.error(SchemaError::UNAVAILABLE, outside(address))))
    }
}

impl Modules {
    /// The specification lets a processor ignore a location that it cannot read. Here that is an error, because a schema that
    /// lacks a part may accept documents that it should not.
    pub(crate) fn load(uri: &str, sources: &mut Sources<'_>) -> Result<Self, SchemaError> {
        let mut modules = Self(vec![sources.xml(uri)?], HashMap::new());
        // These come last, because another import may have a stored document for their namespace.
        let mut external = VecDeque::new();
        let mut next = 0;
        loop {
            while let Some(root) = modules.0.get(next).cloned() {
                next += 1;
                external.extend(modules.add_stored(&root, sources)?);
            }
            let Some(import) = external.pop_front() else { return Ok(modules) };
            if modules.0.iter().all(|root| root.attribute("targetNamespace") != import.attribute("namespace"))
                && let Some(copy) = copy_of(&import, sources)?
            {
                modules.add(&import, copy);
            }
        }
    }

    fn add(&mut self, directive: &Element, root: Element) {
        let known = self.0.iter().position(|known| known.node == root.node);
        self.1.insert((directive.uri().clone(), directive.node.pre), known.unwrap_or(self.0.len()));
        self.0.extend(known.is_none().then_some(root));
    }

    /// Adds the documents that one refers to, except for its imports from the web, which it returns.
    fn add_stored(&mut self, root: &Element, sources: &mut Sources<'_>) -> Result<Vec<Element>, SchemaError> {
        if root.name_in(SCHEMA_NAMESPACE) != "schema" {
            return Err(root.invalid(format!("the root element must be schema in the namespace {SCHEMA_NAMESPACE}")));
        }
        reject_version_1_1(root)?;
        let mut external = Vec::new();
        for directive in root.children() {
            let Some(location) = location(&directive) else { continue };
            if directive.name().local == "import" && resolve(root.uri(), location).is_none() {
                external.push(directive);
                continue;
            }
            let is_built_in = directive.attribute("namespace") == Some(XML_NAMESPACE);
            match sources.referenced(&directive, location) {
                Ok(found) => self.add(&directive, found),
                Err(error) if is_built_in && error.code == SchemaError::UNAVAILABLE => {}
                Err(error) => return Err(error),
            }
        }
        Ok(external)
    }

    /// The number of the document that a directive names.
    pub(super) fn target(&self, directive: &Element) -> Option<usize> {
        self.1.get(&(directive.uri().clone(), directive.node.pre)).copied()
    }
}
