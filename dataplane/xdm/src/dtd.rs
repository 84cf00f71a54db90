//! The internal subset of a document type: entities, attribute defaults and ID types (XML 1.0 §3.2 to §4.7). The parser
//! does not validate against it.
//!
//! The external subset and external parameter entities are read only on request, by `external_dtd.rs`;
//! `document_types.rs` and `character_entities.rs` know what the usual ones declare. Declarations behind a reference to
//! an unread entity are ignored, because that entity may already declare the same (§5.1), unless the document is
//! standalone.

use crate::cursor::{Cursor, ParseError, line_ends, predefined};
use crate::declaration::{Declaration, Presence, plain_value};
use crate::document_types::AttributeType;
use crate::error::quoted;
use crate::names::is_name_char;
use crate::reference::{Identifier, join};
use crate::{Str, character_entities, document_types, limits};
use hashbrown::HashMap;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the text of the external entity with a system identifier, or the reason why it cannot.
pub type Loader<'a> = &'a dyn Fn(&str) -> Result<String, String>;

/// Provides the external parts of a DTD.
#[derive(Clone, Copy)]
pub struct DtdFiles<'a> {
    /// Its arguments are relative to the document.
    pub load: Loader<'a>,
    /// Returns where a file is, relative to the document, if its system identifier does not lead there.
    pub locate: &'a dyn Fn(Identifier<'_>) -> Option<String>,
}

/// Where a text with declarations comes from.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    /// `None`: nothing outside the document is read.
    pub(crate) loader: Option<DtdFiles<'a>>,
    /// The URI of the file, relative to the document. Empty for the document itself.
    pub(crate) base: &'a str,
    /// The number of parameter entities around the text.
    pub(crate) depth: usize,
}

impl Origin<'_> {
    pub(crate) fn deeper(self) -> Self {
        Self { depth: self.depth + 1, ..self }
    }
}

/// A declared general entity.
#[derive(Clone, Debug)]
pub(crate) enum Entity {
    /// The replacement text, in which character references are already replaced.
    Internal(String),
    /// An entity outside of the document, with its URI.
    External(String),
    /// An entity that is not XML, such as an image.
    Unparsed,
}

/// The declared attributes of an element.
#[derive(Clone, Debug, Default)]
pub(crate) struct AttributeList {
    types: HashMap<Str, AttributeType>,
    /// Name, type and default value of each attribute that has a default, in order of declaration. References in the
    /// values are not replaced yet.
    pub(crate) defaults: Vec<(Str, AttributeType, Str)>,
}

/// The declarations of a document type. The first declaration of a name wins.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dtd {
    pub(crate) entities: HashMap<String, Entity>,
    /// Parameter entities by name.
    parameters: HashMap<String, Parameter>,
    /// Declared attributes by the name of their element.
    pub(crate) attributes: HashMap<String, Arc<AttributeList>>,
    /// The declared entities that attribute defaults refer to directly.
    entities_of_defaults: BTreeSet<String>,
    /// Bytes that parameter entities have added so far.
    expanded_bytes: usize,
    /// Whether the document declares `standalone="yes"`, so that nothing outside of it matters.
    pub(crate) stands_alone: bool,
    /// Name and URI of the first external parameter entity that was not read. Declarations behind it may already be
    /// made there.
    cut_by: Option<(String, String)>,
    /// URI of the external subset, which is not read.
    external: Option<String>,
    public_id: Option<String>,
    /// Whether an unread part declares the entities for characters.
    has_characters: bool,
    /// Whether the external subset is a well-known one.
    is_known_type: bool,
    /// `None` unless the DTD is read for validation.
    recorded: Option<Vec<Declaration>>,
}

/// A declared parameter entity.
#[derive(Clone, Debug)]
pub(crate) enum Parameter {
    /// The replacement text.
    Internal(String),
    /// An entity outside of the document, with its URI.
    External(String),
    /// An external set that declares entities for characters.
    Characters,
}

/// An external identifier.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExternalId<'t> {
    /// The public identifier, which is the same everywhere.
    public: Option<&'t str>,
    /// The system identifier: a URI.
    system: &'t str,
}

impl Dtd {
    /// A DTD that also keeps the declarations that validation needs.
    pub(crate) fn recording() -> Self {
        Self { recorded: Some(Vec::new()), ..Self::default() }
    }

    pub(crate) const fn is_recording(&self) -> bool {
        self.recorded.is_some()
    }

    /// Also drops the parameter entities, which no document can use.
    pub(crate) fn finish_recording(&mut self) -> Vec<Declaration> {
        self.parameters = HashMap::new();
        self.recorded.take().unwrap_or_default()
    }

    /// The URI of the first external parameter entity that was not available.
    pub(crate) fn unread_module(&self) -> Option<&str> {
        self.cut_by.as_ref().map(|(_, uri)| uri.as_str())
    }

    /// Takes a DTD that has already been read as the external subset, whichever one the document names.
    pub(crate) fn adopt(&mut self, subset: &Self) {
        self.external = None;
        self.has_characters |= subset.has_characters;
        for (name, entity) in &subset.entities {
            self.entities.entry_ref(name.as_str()).or_insert_with(|| entity.clone());
        }
        for (element, list) in &subset.attributes {
            let own = self.attributes.entry_ref(element.as_str()).or_insert_with(|| list.clone());
            if !Arc::ptr_eq(own, list) {
                let AttributeList { types, defaults } = Arc::make_mut(own);
                defaults.extend(list.defaults.iter().filter(|(name, ..)| !types.contains_key(name)).cloned());
                for (name, kind) in &list.types {
                    types.entry(name.clone()).or_insert(*kind);
                }
            }
        }
    }

    /// The entity with this name: declared here, or known to be declared by an unread part.
    pub(crate) fn entity_named(&self, name: &str) -> Option<Entity> {
        let characters = || character_entities::replacement(name).filter(|_| self.has_characters).map(Entity::Internal);
        self.entities.get(name).cloned().or_else(characters)
    }

    /// Remembers the external subset. Its declarations come after those of the internal one.
    pub(crate) fn external_subset(&mut self, id: ExternalId<'_>) {
        self.external = Some(id.system.to_owned());
        self.public_id = id.public.map(str::to_owned);
        self.is_known_type = document_types::is_known(id.public, id.system) && !self.stands_alone;
        let is_dita = document_types::is_dita(id.public, id.system) && !self.stands_alone;
        self.has_characters |= self.is_known_type || is_dita;
    }

    /// Reads the external subset, if there is one and the loader has it.
    pub(crate) fn read_external_subset(&mut self, cursor: &Cursor<'_>, loader: DtdFiles<'_>) -> Result<(), ParseError> {
        let Some(system) = self.external.clone() else { return Ok(()) };
        let system = (loader.locate)(Identifier { uri: &system, public: self.public_id.as_deref() }).unwrap_or(system);
        if self.read_file(cursor, &system, Origin { loader: Some(loader), base: "", depth: 0 })? {
            self.external = None;
        }
        Ok(())
    }

    /// Whether a parameter entity was not read, so that the following declarations are ignored.
    pub(crate) fn is_cut(&self) -> bool {
        self.cut_by.is_some()
    }

    /// Notes that the document type has no external subset. `<!DOCTYPE html>` stands for HTML all the same.
    pub(crate) fn without_external_subset(&mut self, name: &str) {
        self.is_known_type = name.eq_ignore_ascii_case("html") && !self.stands_alone;
        self.has_characters |= self.is_known_type;
    }

    /// The namespace of a prefix that the document does not declare; `None` if its type does not either.
    pub(crate) fn namespace_of(&self, prefix: &str) -> Option<&'static str> {
        document_types::namespace_of(prefix).filter(|_| self.is_known_type)
    }

    /// The declared type of an attribute; `CDATA` when there is no declaration.
    pub(crate) fn attribute_type(&self, element: &str, attribute: &str) -> AttributeType {
        let declared = self.attributes.get(element).and_then(|list| list.types.get(attribute));
        match declared {
            Some(declared) => *declared,
            None if self.is_known_type => document_types::attribute_type(attribute),
            None => AttributeType::Cdata,
        }
    }

    /// The error for something that the document does not declare: says where the declaration may be, and what to do
    /// about it.
    pub(crate) fn undeclared(&self, cursor: &Cursor<'_>, message: &str) -> ParseError {
        let elsewhere = match (&self.cut_by, &self.external) {
            (Some((name, system)), _) => {
                format!(
                    ", unless in %{name}; at {}, which is not loaded: declare it before that reference",
                    quoted(system)
                )
            }
            (None, Some(system)) => {
                format!(", unless in {}, which is not loaded: declare it in the document", quoted(system))
            }
            (None, None) => return cursor.error(message),
        };
        ParseError { needs_other_files: true, ..cursor.error(format!("{message}{elsewhere}")) }
    }

    /// The same for an entity.
    pub(crate) fn undeclared_entity(&self, cursor: &Cursor<'_>, name: &str) -> ParseError {
        let mut error = self.undeclared(cursor, &format!("entity &{name}; is not declared"));
        let or = if error.needs_other_files { ", or" } else { ":" };
        match character_entities::references(name) {
            Some(references) => error.message.push_str(&format!("{or} write {references} instead")),
            None if error.needs_other_files => {}
            None => error.message.push_str(": write a literal ampersand as \"&amp;\""),
        }
        error
    }

    /// Reads declarations up to the closing bracket, and leaves the bracket.
    pub(crate) fn parse_subset(
        &mut self,
        cursor: &mut Cursor<'_>,
        loader: Option<DtdFiles<'_>>,
    ) -> Result<(), ParseError> {
        self.declarations(cursor, true, Origin { loader, base: "", depth: 0 })
    }

    pub(crate) fn declarations(
        &mut self,
        cursor: &mut Cursor<'_>,
        inner: bool,
        origin: Origin<'_>,
    ) -> Result<(), ParseError> {
        loop {
            cursor.skip_space();
            if cursor.at_end() {
                return if inner { Err(cursor.error("the document type declaration is not closed")) } else { Ok(()) };
            }
            if inner && cursor.rest().starts_with(']') {
                return Ok(());
            }
            if cursor.eat("<!--") {
                cursor.comment()?;
            } else if cursor.eat("<?") {
                cursor.processing_instruction()?;
            } else if cursor.eat("<!ENTITY") {
                self.declare_entity(cursor, origin)?;
            } else if cursor.eat("<!ATTLIST") {
                self.attlist(cursor)?;
            } else if cursor.eat("<!ELEMENT") {
                cursor.require_space()?;
                let name = cursor.name()?;
                cursor.require_space()?;
                let begin = cursor.at;
                content_model(cursor)?;
                if let Some(recorded) = &mut self.recorded {
                    let model = cursor.text[begin..cursor.at].into();
                    recorded.push(Declaration::Element { name: name.into(), model });
                }
                end(cursor)?;
            } else if cursor.eat("<!NOTATION") {
                cursor.require_space()?;
                cursor.ncname("a notation name")?;
                cursor.require_space()?;
                if external_id(cursor, true)?.is_none() {
                    return Err(cursor.error("expected SYSTEM or PUBLIC"));
                }
                end(cursor)?;
            } else if cursor.eat("%") {
                let name = cursor.name()?.to_owned();
                cursor.require(";")?;
                self.parameter(cursor, &name, origin)?;
            } else {
                return Err(cursor.error("expected a declaration"));
            }
        }
    }

    pub(crate) fn parameter_named(&self, cursor: &Cursor<'_>, name: &str) -> Result<&Parameter, ParseError> {
        self.parameters.get(name).ok_or_else(|| ParseError {
            needs_other_files: self.is_cut(),
            ..cursor.error(format!("parameter entity %{name}; is not declared"))
        })
    }

    /// Counts the text that a parameter entity or a file adds. `what` names it in the error.
    pub(crate) fn count_expansion(
        &mut self,
        cursor: &Cursor<'_>,
        what: &str,
        text: &str,
        origin: Origin<'_>,
    ) -> Result<(), ParseError> {
        self.expanded_bytes += text.len();
        if origin.depth >= limits::XML_ENTITY_DEPTH_MAX || self.expanded_bytes > limits::XML_ENTITY_BYTES_MAX {
            return Err(cursor.error(format!("{what} exceeds the expansion limit")));
        }
        Ok(())
    }

    /// Handles a reference to a parameter entity between declarations: its replacement text contains more declarations.
    pub(crate) fn parameter(&mut self, cursor: &Cursor<'_>, name: &str, origin: Origin<'_>) -> Result<(), ParseError> {
        let text = match self.parameter_named(cursor, name)? {
            Parameter::Internal(text) => text.clone(),
            // Copying the URI for each further reference would take time that no limit counts.
            Parameter::External(_) if self.is_cut() || self.stands_alone => return Ok(()),
            Parameter::External(system) => {
                let system = system.clone();
                if !self.read_file(cursor, &system, origin)? {
                    self.cut_by = Some((name.to_owned(), system));
                }
                return Ok(());
            }
            Parameter::Characters => {
                self.has_characters = true;
                return Ok(());
            }
        };
        self.count_expansion(cursor, &format!("parameter entity %{name};"), &text, origin)?;
        if origin.base.is_empty() {
            return self.declarations(&mut Cursor::new(&text), false, origin.deeper());
        }
        self.external_declarations(&text, origin.deeper()).map_err(|error| cursor.error(error.message))
    }

    fn declare_entity(
        &mut self,
        cursor: &mut Cursor<'_>,
        Origin { loader, base, .. }: Origin<'_>,
    ) -> Result<(), ParseError> {
        cursor.require_space()?;
        let parameter = cursor.eat("%");
        if parameter {
            cursor.require_space()?;
        }
        let name = cursor.ncname("an entity name")?.to_owned();
        cursor.require_space()?;
        let (text, general) = if let Some(ExternalId { public, system }) = external_id(cursor, false)? {
            let is_spaced = cursor.skip_space();
            let is_unparsed = is_spaced && !parameter && cursor.eat("NDATA");
            if is_unparsed {
                cursor.require_space()?;
                cursor.ncname("a notation name")?;
            }
            let uri = if base.is_empty() { system.to_owned() } else { join(base, system) };
            let uri = loader.and_then(|files| (files.locate)(Identifier { uri: &uri, public })).unwrap_or(uri);
            let general = if is_unparsed { Entity::Unparsed } else { Entity::External(uri.clone()) };
            // Some files that are named like sets of characters declare more.
            let is_standard =
                public.is_some_and(|id| ["ISO ", "+//ISO", "-//W3C//"].iter().any(|owner| id.starts_with(owner)));
            let may_declare_more =
                self.is_recording() || public.is_some() && (!is_standard || system.ends_with(".mod"));
            let is_wanted = || may_declare_more && loader.is_some_and(|files| (files.load)(&uri).is_ok());
            let is_known = character_entities::is_character_set(public, system) && !is_wanted();
            (if is_known { Parameter::Characters } else { Parameter::External(uri) }, general)
        } else {
            let raw = cursor.quoted()?;
            let value = entity_value(cursor, &line_ends(raw))?;
            (Parameter::Internal(value.clone()), Entity::Internal(value))
        };
        end(cursor)?;
        if self.cut_by.is_some() {
            return Ok(());
        }
        if parameter {
            self.parameters.entry(name).or_insert(text);
        } else if !self.has_characters || !character_entities::is_common(&name) {
            self.entities.entry(name).or_insert(general);
        }
        Ok(())
    }

    fn attlist(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        cursor.require_space()?;
        let element = Str::from(cursor.name()?);
        loop {
            let is_spaced = cursor.skip_space();
            if cursor.eat(">") {
                return Ok(());
            }
            if !is_spaced {
                return Err(cursor.error("expected whitespace or \">\""));
            }
            let attribute = Str::from(cursor.name()?);
            cursor.require_space()?;
            let begin = cursor.at;
            let kind = attribute_type(cursor)?;
            let written_kind = &cursor.text[begin..cursor.at];
            cursor.require_space()?;
            let is_required = cursor.eat("#REQUIRED");
            let is_fixed = !is_required && cursor.eat("#FIXED");
            if is_fixed {
                cursor.require_space()?;
            }
            let default = if is_required || !is_fixed && cursor.eat("#IMPLIED") {
                None
            } else {
                let value = cursor.quoted()?;
                self.check_default(cursor, value)?;
                Some(Str::from(value))
            };
            if self.cut_by.is_some() {
                continue;
            }
            let declared = Arc::make_mut(self.attributes.entry_ref(element.as_str()).or_default());
            if declared.types.len() >= limits::XML_ATTRIBUTES_MAX {
                let max = limits::XML_ATTRIBUTES_MAX;
                return Err(cursor.error(format!("<{element}> is declared with more than {max} attributes")));
            }
            if !declared.types.contains_key(&attribute) {
                if let Some(recorded) = &mut self.recorded {
                    let presence = match &default {
                        Some(value) if is_fixed => Presence::Fixed(plain_value(value)),
                        None if is_required => Presence::Required,
                        _ => Presence::Optional,
                    };
                    recorded.push(Declaration::Attribute {
                        element: element.clone(),
                        name: attribute.clone(),
                        kind: written_kind.into(),
                        presence,
                    });
                }
                declared.defaults.extend(default.map(|value| (attribute.clone(), kind, value)));
                declared.types.insert(attribute, kind);
            }
        }
    }

    /// Checks that a default value is well-formed and only uses entities that are declared before it (§4.1). Needed
    /// even if the default is never used.
    fn check_default(&mut self, cursor: &Cursor<'_>, value: &str) -> Result<(), ParseError> {
        let inside = |error: ParseError| cursor.error(error.message);
        let mut inner = Cursor::new(value);
        while let Some(c) = inner.next_char() {
            match c {
                '<' => return Err(cursor.error("'<' is not allowed in an attribute value")),
                '&' if inner.eat("#") => {
                    inner.character_reference().map_err(inside)?;
                }
                '&' => {
                    let name = inner.entity_name().map_err(inside)?;
                    // `entity_named` would copy a declared entity, which no expansion limit counts here.
                    let is_declared = self.entities.contains_key(name) || self.entity_named(name).is_some();
                    if predefined(name).is_none() && !is_declared && self.cut_by.is_none() {
                        return Err(self.undeclared_entity(cursor, name));
                    }
                    if self.entities.contains_key(name) && !self.entities_of_defaults.contains(name) {
                        self.entities_of_defaults.insert(name.to_owned());
                    }
                }
                _ => {}
            }
        }
        cursor.check_chars(value)
    }

    /// Checks that no attribute default refers to an external entity, directly or through other entities (§3.1), even
    /// if the default is never used. Runs after the last declaration, because an entity may refer to a later one.
    pub(crate) fn check_entities_of_defaults(&self, cursor: &Cursor<'_>) -> Result<(), ParseError> {
        let mut waiting: Vec<&str> = self.entities_of_defaults.iter().map(String::as_str).collect();
        let mut seen: BTreeSet<&str> = waiting.iter().copied().collect();
        while let Some(name) = waiting.pop() {
            match self.entities.get(name).filter(|_| predefined(name).is_none()) {
                Some(Entity::Internal(text)) => {
                    for reference in text.split('&').skip(1) {
                        if let Some((inner, _)) = reference.split_once(';')
                            && self.entities.contains_key(inner)
                            && seen.insert(inner)
                        {
                            waiting.push(inner);
                        }
                    }
                }
                Some(Entity::External(_) | Entity::Unparsed) => {
                    return Err(cursor.error(format!(
                        "an attribute value must not refer to the external entity &{name};, as a default value in \
                         the document type declaration does"
                    )));
                }
                None => {}
            }
        }
        Ok(())
    }
}

/// Reads the end of a declaration.
fn end(cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
    cursor.skip_space();
    cursor.require(">")
}

/// Reads `SYSTEM` or `PUBLIC` with their identifiers; `None` when neither stands here. A notation may have a public
/// identifier alone, and then the URI is empty.
pub(crate) fn external_id<'t>(
    cursor: &mut Cursor<'t>,
    of_notation: bool,
) -> Result<Option<ExternalId<'t>>, ParseError> {
    let mut public = None;
    if cursor.eat("PUBLIC") {
        cursor.require_space()?;
        let name = cursor.quoted()?;
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || " \r\n-'()+,./:=?;!*#@$_%".contains(c);
        if !name.chars().all(is_allowed) {
            return Err(cursor.error(format!("{} is not a valid public identifier", quoted(name))));
        }
        public = Some(name);
        let is_spaced = cursor.skip_space();
        if of_notation && !cursor.rest().starts_with(['"', '\'']) {
            return Ok(Some(ExternalId { public, system: "" }));
        }
        if !is_spaced {
            return Err(cursor.error("expected whitespace"));
        }
    } else if cursor.eat("SYSTEM") {
        cursor.require_space()?;
    } else {
        return Ok(None);
    }
    let system = cursor.quoted()?;
    cursor.check_chars(system)?;
    Ok(Some(ExternalId { public, system }))
}

/// Reads what an element may contain (§3.2). Iterative, because groups may nest deeper than the stack allows.
fn content_model(cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
    if cursor.eat("EMPTY") || cursor.eat("ANY") {
        return Ok(());
    }
    cursor.require("(")?;
    cursor.skip_space();
    if cursor.eat("#PCDATA") {
        let mut has_names = false;
        cursor.skip_space();
        while cursor.eat("|") {
            cursor.skip_space();
            cursor.name()?;
            cursor.skip_space();
            has_names = true;
        }
        cursor.require(")")?;
        return if cursor.eat("*") || !has_names {
            Ok(())
        } else {
            Err(cursor.error("a mixed content declaration must end with \")*\""))
        };
    }
    // For each open group the separator between its parts.
    let mut groups: Vec<Option<&str>> = vec![None];
    loop {
        cursor.skip_space();
        if cursor.eat("(") {
            groups.push(None);
            continue;
        }
        cursor.name()?;
        occurrence(cursor);
        loop {
            cursor.skip_space();
            if cursor.eat(")") {
                occurrence(cursor);
                groups.pop();
                if groups.is_empty() {
                    return Ok(());
                }
                continue;
            }
            let separator = [",", "|"].into_iter().find(|separator| cursor.eat(separator));
            let group = groups.last_mut().expect("a group is open until it returns");
            if separator.is_none() || group.is_some() && *group != separator {
                return Err(cursor.error("a content model group must not mix the separators \",\" and \"|\""));
            }
            *group = separator;
            break;
        }
    }
}

/// Reads an optional occurrence indicator.
fn occurrence(cursor: &mut Cursor<'_>) {
    let _ = cursor.eat("?") || cursor.eat("*") || cursor.eat("+");
}

fn attribute_type(cursor: &mut Cursor<'_>) -> Result<AttributeType, ParseError> {
    const TYPES: [(&str, AttributeType); 8] = [
        ("CDATA", AttributeType::Cdata),
        ("IDREFS", AttributeType::IdRefs),
        ("IDREF", AttributeType::IdRefs),
        ("ID", AttributeType::Id),
        ("ENTITY", AttributeType::Tokens),
        ("ENTITIES", AttributeType::Tokens),
        ("NMTOKENS", AttributeType::Tokens),
        ("NMTOKEN", AttributeType::Tokens),
    ];
    if let Some((_, kind)) = TYPES.into_iter().find(|(name, _)| cursor.eat(name)) {
        return Ok(kind);
    }
    let is_notation = cursor.eat("NOTATION");
    if is_notation {
        cursor.require_space()?;
    }
    cursor.require("(")?;
    loop {
        cursor.skip_space();
        if is_notation {
            cursor.ncname("a notation name")?;
        } else {
            let rest = cursor.rest();
            let token = rest.find(|c| !(c == ':' || is_name_char(c))).unwrap_or(rest.len());
            if token == 0 {
                return Err(cursor.error("expected an attribute value"));
            }
            cursor.advance(token);
        }
        cursor.skip_space();
        if cursor.eat(")") {
            return Ok(AttributeType::Tokens);
        }
        cursor.require("|")?;
    }
}

/// Replaces character references in an entity value. General references stay, parameter references are not allowed.
fn entity_value(cursor: &Cursor<'_>, raw: &str) -> Result<String, ParseError> {
    cursor.check_chars(raw)?;
    let mut value = String::with_capacity(raw.len());
    let mut inner = Cursor::new(raw);
    while let Some(c) = inner.next_char() {
        if c == '%' {
            return Err(cursor.error("a parameter entity reference is not allowed inside a declaration here"));
        }
        if c != '&' {
            value.push(c);
        } else if inner.eat("#") {
            value.push(inner.character_reference().map_err(|error| cursor.error(error.message))?);
        } else {
            let name = inner.entity_name().map_err(|error| cursor.error(error.message))?;
            value.extend(["&", name, ";"]);
        }
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use crate::{ParseOptions, parse_xml};

    /// Copying the declaration for each reference would move terabytes.
    #[test]
    fn references_that_are_not_expanded_do_not_copy_their_entity() {
        let long = "x".repeat(4 << 20);
        for subset in [
            format!("<!ENTITY e '{long}'><!ATTLIST unused a CDATA '{}'>", "&e;".repeat(1 << 20)),
            format!("<!ENTITY % p SYSTEM '{long}'>{}", "%p;".repeat(1 << 20)),
        ] {
            parse_xml(format!("<!DOCTYPE a [{subset}]><a/>").as_bytes(), &ParseOptions::default()).unwrap();
        }
    }
}
