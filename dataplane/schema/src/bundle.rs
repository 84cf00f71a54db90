//! The frozen texts of a container's schemas.

use crate::checks::Check;
use crate::element::Element;
use crate::error::SchemaError;
use crate::guard::compiling;
use crate::sources::{Loader, Sources};
use crate::{dtd, json, relax_ng, schematron, xsd};
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::json::is_json;
use ring::digest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A bundle has at most one schema in each of these languages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// Version 1.0; the constructs of 1.1 are rejected.
    XmlSchema,
    /// In XML or compact syntax. It takes the place of the XML Schema.
    RelaxNg,
    /// An external subset. It takes the place of the XML Schema.
    Dtd,
    /// JSON Schema, drafts 4 to 2020-12.
    JsonSchema,
    /// The ISO standard, with an XPath or XSLT query binding.
    Schematron,
}

impl Language {
    /// Recognizes the language of the schema document at `uri` by its content.
    pub fn of(uri: &str, bytes: &[u8]) -> Result<Self, SchemaError> {
        if dtd::has_name(uri) {
            return Ok(Self::Dtd);
        }
        // The compact syntax may begin with a bracket, like JSON.
        if relax_ng::has_compact_name(uri) {
            return Ok(Self::RelaxNg);
        }
        if is_json(bytes) {
            return Ok(Self::JsonSchema);
        }
        let root = Element::parse(uri, bytes)?;
        match root.name().uri.as_str() {
            SCHEMA_NAMESPACE => Ok(Self::XmlSchema),
            relax_ng::NAMESPACE => Ok(Self::RelaxNg),
            namespace if schematron::NAMESPACES.contains(&namespace) => Ok(Self::Schematron),
            _ => Err(root.invalid(format!(
                "<{}> is not in the namespace of XML Schema, RELAX NG or Schematron",
                root.name().lexical()
            ))),
        }
    }
}

/// The absolute URIs of the main schema documents, such as `phoenixmldb:///schemas/order.xsd`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roots {
    /// The XML Schema, RELAX NG schema or DTD, for XML documents.
    pub xml_schema: Option<String>,
    /// The JSON Schema, for JSON documents.
    pub json_schema: Option<String>,
    /// The Schematron schema, for XML documents and the trees of JSON documents.
    pub schematron: Option<String>,
    /// The Schematron phase; `None` for the schema's default phase.
    pub phase: Option<String>,
    /// The checks that are left out.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ignored: BTreeSet<Check>,
}

impl Roots {
    fn load(&self, sources: &mut Sources<'_>) -> Result<(), SchemaError> {
        match &self.xml_schema {
            Some(uri) if dtd::is_used_by(uri, sources)? => drop(dtd::load(uri, sources)?),
            Some(uri) if relax_ng::is_used_by(uri, sources)? => compiling(uri, || {
                let syntax = relax_ng::Syntax::load(uri, sources.of_schema(uri))?;
                // Compiling reports the errors of these rules, unless a Schematron schema replaces them.
                if !self.ignored.contains(&Check::EmbeddedRules)
                    && let Ok(Some(rules)) = schematron::Outline::embedded(&syntax.roots, sources)
                {
                    drop(schematron::translation(&rules, None, sources, false));
                }
                Ok(())
            })?,
            Some(uri) => drop(xsd::Modules::load(uri, sources.of_schema(uri))?),
            None => {}
        }
        if let Some(uri) = &self.json_schema {
            compiling(uri, || json::Modules::load(uri, sources.of_schema(uri)))?;
        }
        if let Some(uri) = &self.schematron {
            compiling(uri, || schematron::translate(uri, self.phase.as_deref(), sources))?;
        }
        Ok(())
    }

    /// Sets the schema of one language.
    #[must_use]
    pub fn with(mut self, language: Language, uri: &str) -> Self {
        *match language {
            Language::XmlSchema | Language::RelaxNg | Language::Dtd => &mut self.xml_schema,
            Language::JsonSchema => &mut self.json_schema,
            Language::Schematron => &mut self.schematron,
        } = Some(uri.to_owned());
        self
    }
}

/// Schemas with every document that they refer to. Later edits of the sources do not affect it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Bundle {
    roots: Roots,
    sources: BTreeMap<String, String>,
}

impl Bundle {
    /// Loads the roots and everything that they import, include or reference. Only
    /// [`Validator::compile`](crate::Validator::compile) finds all errors of a schema.
    pub fn gather(roots: Roots, loader: Loader<'_>) -> Result<Self, SchemaError> {
        let mut sources = Sources::new(loader);
        roots.load(&mut sources)?;
        Ok(Self { roots, sources: sources.into_texts() })
    }

    /// Rejects Schematron rules that compute the name of a document that cannot be in the bundle, and so would fail for every
    /// document that reaches them. This is not part of compiling, because stored bundles may have such rules.
    pub fn check_computed_references(&self) -> Result<(), SchemaError> {
        let Some(uri) = &self.roots.schematron else { return Ok(()) };
        let mut frozen = |uri: &str| self.read(uri);
        let sources = &mut Sources::new(&mut frozen);
        let translation = compiling(uri, || schematron::translate(uri, self.roots.phase.as_deref(), sources))?;
        translation.futile_reference.map_or(Ok(()), Err)
    }

    pub(crate) fn read(&self, uri: &str) -> Result<Vec<u8>, String> {
        self.sources.get(uri).map(|text| text.clone().into_bytes()).ok_or_else(|| "it is not in the bundle".to_owned())
    }

    /// The main schema documents.
    #[must_use]
    pub fn roots(&self) -> &Roots {
        &self.roots
    }

    /// The text of every document, by URI. A [`Loader`] may return these to keep a part of the bundle frozen.
    #[must_use]
    pub fn sources(&self) -> &BTreeMap<String, String> {
        &self.sources
    }

    /// The size of all texts.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.sources.values().map(String::len).sum()
    }

    /// The SHA-256 of the roots and texts, in hexadecimal. It is stored, so its definition must not change.
    #[must_use]
    pub fn digest(&self) -> String {
        let Roots { xml_schema, json_schema, schematron, phase, ignored } = &self.roots;
        let roots = [xml_schema, json_schema, schematron, phase].map(|root| root.as_deref().unwrap_or_default());
        let sources = self.sources.iter().flat_map(|(uri, text)| [uri.as_str(), text.as_str()]);
        let mut hash = digest::Context::new(&digest::SHA256);
        for part in roots.into_iter().chain(sources).chain(ignored.iter().map(|check| check.name())) {
            hash.update(&(part.len() as u64).to_be_bytes());
            hash.update(part.as_bytes());
        }
        hex::encode(hash.finish())
    }
}
