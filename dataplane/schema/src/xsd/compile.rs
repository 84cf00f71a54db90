//! Hands the documents of an XML Schema to the library, and translates its errors.
//!
//! The library gets rewritten documents: entities are expanded, documentation is dropped, and locations are numbers in a private
//! scheme, so that it resolves no path itself. Each start tag begins a line, so that a line identifies an element.

use super::facets;
use super::lexical::restrict_built_in_types;
use super::modules::{Modules, location};
use super::restrictions::{UNPROVEN, compile_unproven, defeats_proof};
use crate::element::{Content, Element};
use crate::error::SchemaError;
use crate::patterns::ADVICE;
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use std::sync::Arc;
use xsd_schema::error::SchemaError as LibraryError;
use xsd_schema::parser::frames::ComplexContentResult;
use xsd_schema::parser::location::SourceLocation;
use xsd_schema::parser::resolver::{EmbeddedLoader, SchemaLoader};
use xsd_schema::schema::model::{RegexCompat, XsdVersion};
use xsd_schema::{SchemaSet, SchemaSetBuilder};

const SCHEME: &str = "bundle:/";

#[derive(Debug)]
struct Document {
    uri: Str,
    text: String,
    /// The original line for each line of `text`.
    lines: Vec<Option<u32>>,
    /// Each pattern as the library quotes it, and as it was written.
    patterns: Vec<(String, String)>,
}

#[derive(Clone, Debug)]
pub(super) struct Documents {
    all: Arc<[Document]>,
    are_restrictions_proven: bool,
}

impl SchemaLoader for Documents {
    fn load(&self, location: &str) -> Result<String, LibraryError> {
        self.get(location).map_or_else(|| EmbeddedLoader.load(location), |document| Ok(document.text.clone()))
    }

    fn can_load(&self, _: &str) -> bool {
        true
    }
}

impl Documents {
    /// The documents of a correct schema, and the result of compiling them once.
    pub(super) fn checked(modules: &Modules) -> Result<(Self, SchemaSet), SchemaError> {
        let rewritten = |root: &Element| {
            let mut document =
                Document { uri: root.uri().clone(), text: String::new(), lines: Vec::new(), patterns: Vec::new() };
            document.element(root, modules);
            document
        };
        let mut documents = Self { all: modules.0.iter().map(rewritten).collect(), are_restrictions_proven: true };
        let set = match documents.compile() {
            Err(error) if error.code == UNPROVEN && modules.0.iter().any(defeats_proof) => {
                documents.are_restrictions_proven = false;
                documents.compile()?
            }
            compiled => compiled?,
        };
        Ok((documents, set))
    }

    pub(super) fn uri(&self) -> &str {
        &self.all[0].uri
    }

    fn get(&self, location: &str) -> Option<&Document> {
        self.all.get(location.strip_prefix(SCHEME)?.parse::<usize>().ok()?)
    }

    pub(super) fn compile(&self) -> Result<SchemaSet, SchemaError> {
        let (loader, main) = (Box::new(self.clone()), format!("{SCHEME}0"));
        let compiled = if self.are_restrictions_proven {
            let mut builder = SchemaSetBuilder::with_loader(loader);
            // The patterns are already checked and translated.
            builder.set_regex_compatibility(RegexCompat::LenientMs);
            builder.add("", &main).and_then(SchemaSetBuilder::compile).map(|compiled| compiled.into_schema_set())
        } else {
            compile_unproven(loader, &main)
        };
        let mut set = compiled.map_err(|error| self.translate(&error))?;
        // The library would report a misspelled type only when a document uses it.
        let of_elements = set.arenas.elements.values().map(|element| &element.deferred_type_error);
        let of_lists = set.arenas.simple_types.values().map(|list| &list.deferred_item_type_error);
        if let Some(missing) = of_elements.chain(of_lists).flatten().next() {
            return Err(self.error(set.locate(missing.source.as_ref()).as_ref(), "src-resolve", &missing.message));
        }
        self.compile_content_patterns(&mut set)?;
        restrict_built_in_types(&mut set);
        Ok(set)
    }

    /// The library would compile the patterns of complex types with simple content again for every value.
    fn compile_content_patterns(&self, set: &mut SchemaSet) -> Result<(), SchemaError> {
        let failure = set.arenas.entries_mut().complex_types.values_mut().find_map(|each| {
            let ComplexContentResult::Simple(content) = &mut each.content else { return None };
            let error = content.facets.compile_patterns(XsdVersion::V1_0, RegexCompat::LenientMs).err()?;
            Some((error.to_string(), each.source.clone()))
        });
        failure.map_or(Ok(()), |(message, source)| {
            Err(self.translate(&LibraryError::structural("pattern-valid", message, set.locate(source.as_ref()))))
        })
    }

    pub(super) fn with_original_patterns(&self, message: &str) -> String {
        let quoted = message.rfind("'(?:").map_or("", |at| &message[at..]);
        let mut patterns = self.all.iter().flat_map(|document| &document.patterns);
        let found = patterns.find(|(translated, _)| quoted.starts_with(translated));
        found.map_or_else(|| message.to_owned(), |(translated, original)| message.replace(translated, original))
    }

    fn translate(&self, error: &LibraryError) -> SchemaError {
        let (code, message) = match error {
            LibraryError::StructuralError { message, .. } if message.contains("exceeds size limit") => {
                (SchemaError::LIMIT, format!("{}; {ADVICE}", message.trim_end_matches('.')))
            }
            LibraryError::StructuralError { constraint, message, .. } => (*constraint, message.clone()),
            LibraryError::XmlError { message, .. } | LibraryError::NamespaceError { message, .. } => {
                (SchemaError::INVALID, message.clone())
            }
            LibraryError::FeatureError { message, .. } => (SchemaError::UNSUPPORTED, message.clone()),
            LibraryError::LimitExceeded { message, max, .. } => {
                (SchemaError::LIMIT, format!("{message}; the limit is {max}"))
            }
            other => (SchemaError::INVALID, other.to_string()),
        };
        self.error(error.location(), code, &message)
    }

    pub(super) fn error(&self, at: Option<&SourceLocation>, code: &str, message: &str) -> SchemaError {
        let place = at.and_then(|at| self.get(&at.base_uri).map(|found| (found.uri.as_str(), found.line(at.line))));
        let (module, line) = place.unwrap_or((self.uri(), None));
        SchemaError::new(module, line, code, self.with_original_places(&self.with_original_patterns(message)))
    }

    /// Replaces each `bundle:/DOCUMENT:LINE:COLUMN` in a message.
    fn with_original_places(&self, message: &str) -> String {
        let mut parts = message.split(SCHEME);
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let rest = part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ':');
            let mut numbers =
                part[..part.len() - rest.len()].split(':').map_while(|number| number.parse::<usize>().ok());
            if let Some(document) = numbers.next().and_then(|number| self.all.get(number)) {
                out.push_str(&document.uri);
                out.extend(numbers.next().and_then(|line| document.line(line)).map(|line| format!(", line {line}")));
            }
            out.push_str(rest);
        }
        out
    }
}

impl Document {
    fn line(&self, rewritten: usize) -> Option<u32> {
        *self.lines.get(rewritten.checked_sub(1)?)?
    }

    fn element(&mut self, element: &Element, modules: &Modules) {
        let tag = element.name().lexical();
        self.text.extend([if self.lines.is_empty() { "<" } else { "\n<" }, &tag]);
        self.lines.push(element.line());
        for (prefix, uri) in element.node.tree.declarations(element.node.pre) {
            self.attribute(format!("xmlns:{prefix}").trim_end_matches(':'), uri);
        }
        let mut split = facets::split_pattern(element);
        for (name, value) in element.attributes() {
            let name = name.lexical();
            if name == "base" && split.is_some() {
                continue;
            }
            if name == "value"
                && let Ok(Some(pattern)) = facets::pattern(element)
            {
                self.attribute(&name, &pattern);
                self.patterns.push((format!("'{pattern}'"), format!("'{value}'")));
            } else if name != "schemaLocation" || location(element).is_none() {
                // `xml:base` would make the library resolve locations differently.
                if name != "xml:base" {
                    self.attribute(&name, value);
                }
            } else if let Some(target) = modules.target(element) {
                self.attribute(&name, &format!("{SCHEME}{target}"));
            }
        }
        self.text.push('>');
        if !matches!(element.name_in(SCHEMA_NAMESPACE), "documentation" | "appinfo") {
            for content in element.content() {
                match content {
                    Content::Element(child) => {
                        if let Some((pattern, split)) =
                            split.take_if(|_| child.name_in(SCHEMA_NAMESPACE) != "annotation")
                        {
                            self.base_with_length(element, &pattern, &split.length);
                        }
                        self.element(&child, modules);
                    }
                    Content::Text(text) => self.escaped(text.trim_ascii()),
                }
            }
        }
        self.text.extend(["</", &tag, ">"]);
    }

    /// Writes the base of a restriction as an anonymous type, because only patterns of different types must all match.
    fn base_with_length(&mut self, restriction: &Element, pattern: &Element, length: &str) {
        let tag = restriction.name().lexical();
        let prefix = tag.strip_suffix("restriction").unwrap_or_default();
        self.text.extend(["<", prefix, "simpleType><", &tag]);
        self.attribute("base", restriction.attribute("base").unwrap_or_default());
        self.text.extend(["><", prefix, "pattern"]);
        self.attribute("value", length);
        self.text.extend(["/></", &tag, "></", prefix, "simpleType>"]);
        self.patterns.push((format!("'{length}'"), format!("'{}'", pattern.attribute("value").unwrap_or_default())));
    }

    fn attribute(&mut self, name: &str, value: &str) {
        self.text.extend([" ", name, "=\""]);
        self.escaped(value);
        self.text.push('"');
    }

    fn escaped(&mut self, text: &str) {
        for c in text.chars() {
            match c {
                '<' | '>' | '&' | '"' | '\t' | '\n' | '\r' => self.text.push_str(&format!("&#{};", u32::from(c))),
                _ => self.text.push(c),
            }
        }
    }
}
