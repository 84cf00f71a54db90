//! DTDs, validated as a stream (XML 1.0 §3).
//!
//! ```text
//!  files ─► the parser of the data model ─► declarations ─► model (automata) ─► run
//! ```
//!
//! A DTD compares names with their prefixes and knows no namespaces, which is why it is not translated into RELAX NG.

mod model;
mod run;

use crate::checks::IgnoredIds;
use crate::element::Element;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::sources::{Sources, outside, resolve};
use hashbrown::HashMap;
use model::Content;
use phoenixmldb_xdm::catalog::Identifier;
use phoenixmldb_xdm::external_subset::{Declaration, ExternalSubset, Presence};
use phoenixmldb_xdm::parse::DtdFiles;
use phoenixmldb_xdm::{EventSink, QueryBudget, Str};
use run::Run;
use std::cell::RefCell;

/// What a declaration takes besides its text, as an estimate.
const DECLARATION_BYTES: usize = 128;

/// A DTD has no mark by which its content could be recognized.
pub(crate) fn has_name(uri: &str) -> bool {
    uri.rsplit_once('.').is_some_and(|(_, extension)| extension.eq_ignore_ascii_case("dtd"))
}

/// Whether the main document of a schema for XML is a DTD. The APIs have always accepted an XML Schema under any name.
pub(crate) fn is_used_by(uri: &str, sources: &mut Sources<'_>) -> Result<bool, SchemaError> {
    Ok(has_name(uri) && Element::parse(uri, sources.text(uri)?.as_bytes()).is_err())
}

enum AttributeType {
    Text,
    Id,
    IdRef,
    IdRefs,
    Entity,
    Entities,
    Token,
    Tokens,
    /// An enumeration of tokens or of notations.
    OneOf(Vec<Str>),
}

impl AttributeType {
    fn parse(written: &str) -> Self {
        match written {
            "CDATA" => Self::Text,
            "ID" => Self::Id,
            "IDREF" => Self::IdRef,
            "IDREFS" => Self::IdRefs,
            "ENTITY" => Self::Entity,
            "ENTITIES" => Self::Entities,
            "NMTOKEN" => Self::Token,
            "NMTOKENS" => Self::Tokens,
            _ => {
                let list = written.split(['(', ')']).nth(1).unwrap_or_default();
                let mut values = Vec::from_iter(list.split('|').map(|value| Str::from(value.trim_ascii())));
                values.sort_unstable();
                Self::OneOf(values)
            }
        }
    }
}

struct Attribute {
    kind: AttributeType,
    presence: Presence,
}

#[derive(Default)]
struct ElementType {
    /// `None` if the name is only mentioned.
    content: Option<Content>,
    attributes: HashMap<Str, Attribute>,
    /// In the order of their declarations.
    required: Vec<Str>,
}

/// The element types, which content models refer to by number.
#[derive(Default)]
struct Vocabulary {
    numbers: HashMap<Str, u32>,
    names: Vec<Str>,
    types: Vec<ElementType>,
}

impl Vocabulary {
    fn number(&mut self, name: &str) -> u32 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        *self.numbers.entry(name.into()).or_insert_with_key(|name| {
            self.names.push(name.clone());
            self.types.push(ElementType::default());
            u32::try_from(self.names.len() - 1).expect("the size of a bundle is limited")
        })
    }

    fn type_named(&mut self, name: &str) -> &mut ElementType {
        let number = self.number(name);
        &mut self.types[number as usize]
    }
}

pub(crate) struct Dtd {
    pub(crate) subset: ExternalSubset,
    vocabulary: Vocabulary,
    bytes: usize,
}

/// Reads the files of a DTD, and adds them to the sources.
pub(crate) fn load(uri: &str, sources: &mut Sources<'_>) -> Result<(ExternalSubset, Vec<Declaration>), SchemaError> {
    let sources = RefCell::new(sources.of_schema(uri));
    // The parser learns only that a file is not available.
    let failure = RefCell::new(None);
    let load = |file: &str| {
        let mut sources = sources.borrow_mut();
        let text = match resolve(uri, file) {
            Some(stored) => sources.text(&stored).map(str::to_owned),
            None => Err(SchemaError::new(uri, None, SchemaError::UNAVAILABLE, outside(file))),
        };
        text.map_err(|error| failure.replace(Some(error)).map(|_| String::new()).unwrap_or_default())
    };
    let locate = |wanted: Identifier<'_>| {
        let mut sources = sources.borrow_mut();
        let is_stored = resolve(uri, wanted.uri).is_some_and(|stored| sources.peek(&stored).is_some());
        if is_stored { None } else { sources.mapped_by(uri, wanted).ok().flatten() }
    };
    let read = ExternalSubset::read(uri, DtdFiles { load: &load, locate: &locate });
    read.map_err(|error| match failure.take() {
        Some(failure) if error.needs_other_files || failure.code == SchemaError::LIMIT => failure,
        _ => SchemaError::new(uri, Some(error.line), SchemaError::MALFORMED, error.message),
    })
}

impl Dtd {
    pub(crate) fn compile(uri: &str, sources: &mut Sources<'_>) -> Result<Self, SchemaError> {
        let (subset, declarations) = load(uri, sources)?;
        let mut vocabulary = Vocabulary::default();
        let mut bytes = declarations.len() * DECLARATION_BYTES;
        for declaration in declarations {
            match declaration {
                Declaration::Element { name, model } => {
                    bytes += model.len();
                    let content = Content::parse(&model, &mut |child| vocabulary.number(child)).map_err(|reason| {
                        SchemaError::new(uri, None, SchemaError::LIMIT, format!("the content model of {name} {reason}"))
                    })?;
                    vocabulary.type_named(&name).content.get_or_insert(content);
                }
                Declaration::Attribute { element, name, kind, presence } => {
                    let declared = vocabulary.type_named(&element);
                    declared.required.extend((presence == Presence::Required).then(|| name.clone()));
                    declared.attributes.insert(name, Attribute { kind: AttributeType::parse(&kind), presence });
                }
            }
        }
        if vocabulary.types.iter().all(|declared| declared.content.is_none()) {
            let message = "the DTD declares no element, so it would reject every document; name its main file";
            return Err(SchemaError::new(uri, None, SchemaError::INVALID, message));
        }
        Ok(Self { subset, vocabulary, bytes })
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Validates the events that `send` produces.
    pub(crate) fn validate<T>(
        &self,
        budget: Option<&QueryBudget>,
        ignored: IgnoredIds,
        findings: &mut Findings,
        send: impl FnOnce(&mut dyn EventSink) -> T,
    ) -> T {
        let mut run = Run::new(self, budget, ignored, findings);
        let sent = send(&mut run);
        run.finish();
        sent
    }
}
