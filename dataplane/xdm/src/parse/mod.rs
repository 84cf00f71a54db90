//! Parses XML 1.0 (fifth edition) with namespaces, from bytes to events.
//!
//! Written by hand rather than on a tokenizer crate: well-formedness, entities that span content, attribute
//! normalisation and positions in errors all need the raw text, which a tokenizer hides.
//!
//! Non-validating: reads the internal subset for entities, attribute defaults and ID types. Opens nothing outside of
//! the document; callers that want external entities pass a [`Loader`]. Iterative. Nesting, names, attributes and
//! expansion are bounded by [`limits`].

mod document_type;
mod long_values;
mod read_back;
mod start_tag;

#[cfg(test)]
mod parse_test;
#[cfg(test)]
mod well_formed_test;

pub use crate::cursor::ParseError;
pub use crate::dtd::{DtdFiles, Loader};
pub use document_type::DocumentType;

use crate::cursor::{Cursor, line_ends, predefined};
use crate::dtd::{Dtd, Entity, external_id};
use crate::error::quoted;
use crate::events::{EventSink, SinkError};
use crate::external_subset::ExternalSubset;
use crate::names::{QName, XML_NAMESPACE, is_name_char};
use crate::tree::Tree;
use crate::window::Window;
use crate::{Doctype, Str, TreeBuilder, limits};
use hashbrown::HashMap;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// Options of the XML parser.
#[derive(Clone, Debug)]
pub struct ParseOptions {
    /// The URI of the document, which becomes the tree's document URI.
    pub document_uri: Option<Str>,
    /// Whether text nodes of nothing but white space are dropped, unless `xml:space="preserve"` is in force.
    pub strip_whitespace: bool,
    /// Largest document accepted, in bytes.
    pub bytes_max: usize,
    /// Largest size of an XML document when it is serialized again, in bytes. Escapes, entities and attribute defaults
    /// can make that several times its text. `None`: it is not measured.
    pub serialized_bytes_max: Option<usize>,
    /// The text is that of a stored document, which is restored. The limits on nesting, attributes and single values,
    /// and the rules of well-formedness that a stored document may break, do not apply to it.
    pub is_restored: bool,
    /// The document type declaration is that of a stored document, so its unused attribute defaults are not checked.
    pub has_stored_doctype: bool,
}

impl Default for ParseOptions {
    fn default() -> Self {
        Self {
            document_uri: None,
            strip_whitespace: false,
            bytes_max: limits::XML_DOCUMENT_BYTES_MAX,
            serialized_bytes_max: None,
            is_restored: false,
            has_stored_doctype: false,
        }
    }
}

/// Parses a document into a tree.
pub fn parse_xml(bytes: &[u8], options: &ParseOptions) -> Result<Arc<Tree>, ParseError> {
    let mut builder = TreeBuilder::new(options.document_uri.clone());
    parse_into(bytes, options, &mut builder)?;
    Ok(builder.finish())
}

/// Parses a document into events. After an error the sink has received a part of them.
pub fn parse_into(bytes: &[u8], options: &ParseOptions, sink: &mut dyn EventSink) -> Result<(), ParseError> {
    parse_with(bytes, options, sink, &no_entities)
}

fn no_entities(_: &str) -> Result<String, String> {
    Err("external entities are not loaded".to_owned())
}

/// The same as [`parse_into`], with external entities that `loader` provides.
pub fn parse_with(
    bytes: &[u8],
    options: &ParseOptions,
    sink: &mut dyn EventSink,
    loader: Loader<'_>,
) -> Result<(), ParseError> {
    parse_whole(bytes, Parser::new(options, sink, loader))
}

/// The same as [`parse_with`], but `loader` also provides the external subset and external parameter entities. Its
/// arguments are relative to the document. Those that it fails to provide are treated as by [`parse_with`]. It has to
/// bound what it provides, because external entities do not count against the limit on expansion here.
pub fn parse_with_dtd(
    bytes: &[u8],
    options: &ParseOptions,
    sink: &mut dyn EventSink,
    loader: Loader<'_>,
) -> Result<(), ParseError> {
    parse_with_files(bytes, options, sink, DtdFiles { load: loader, locate: &|_| None })
}

/// The same as [`parse_with_dtd`], for files that may have to be located through a [catalog](crate::catalog).
pub fn parse_with_files(
    bytes: &[u8],
    options: &ParseOptions,
    sink: &mut dyn EventSink,
    files: DtdFiles<'_>,
) -> Result<(), ParseError> {
    parse_whole(bytes, Parser { dtd_files: Some(files), ..Parser::new(options, sink, files.load) })
}

/// The same as [`parse_into`], with `subset` in place of whichever external subset the document type declaration names.
pub fn parse_with_subset(
    bytes: &[u8],
    options: &ParseOptions,
    sink: &mut dyn EventSink,
    subset: &ExternalSubset,
) -> Result<(), ParseError> {
    parse_whole(bytes, Parser { subset: Some(subset), ..Parser::new(options, sink, &no_entities) })
}

fn parse_whole(bytes: &[u8], mut parser: Parser<'_>) -> Result<(), ParseError> {
    let options = parser.options;
    if bytes.len() > options.bytes_max {
        let message =
            format!("the document is {} bytes, which exceeds the limit of {}", bytes.len(), options.bytes_max);
        return Err(ParseError::of_the_whole(message));
    }
    let text = crate::input::decode(bytes)?;
    let mut cursor = Cursor::new(&text);
    parser.allow_entities_for(text.len());
    parser.begin(&mut cursor)?;
    parser.content(&mut cursor)?;
    parser.end(&mut cursor)
}

/// The same as [`parse_into`], for a text that comes in pieces.
pub(crate) fn parse_window(
    window: &mut Window<'_>,
    options: &ParseOptions,
    sink: &mut dyn EventSink,
) -> Result<(), ParseError> {
    /// Parses the text of the window up to `end`, or less.
    fn part(
        window: &mut Window<'_>,
        end: usize,
        parse: impl FnOnce(&mut Cursor<'_>) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        let mut cursor = Cursor { text: &window.text[..end.max(window.at)], at: window.at };
        parse(&mut cursor).map_err(|error| window.in_document(error))?;
        window.at = cursor.at;
        Ok(())
    }
    long_values::read_first_tag(window, options)?;
    let mut parser = Parser::new(options, sink, &no_entities);
    parser.text_bytes_max = window.bytes_max();
    parser.allow_entities_for(window.read_bytes);
    let end = window.text.len();
    part(window, end, |cursor| parser.begin(cursor))?;
    loop {
        parser.has_more = !window.is_last;
        // Tags, references and texts have no `<` in them. So those before the last one are complete.
        let end = if window.is_last { window.text.len() } else { window.text.rfind('<').unwrap_or(0) };
        part(window, end, |cursor| parser.content(cursor))?;
        // A long text is unescaped as it arrives, so that its limit does not depend on how it is written.
        let more = if window.has_long_rest() { long_values::complete_bytes(&window.text[window.at..]) } else { 0 };
        let end = window.at + more;
        part(window, end, |cursor| parser.content(cursor).and_then(|()| parser.check_text(cursor)))?;
        if parser.open.is_empty() {
            break;
        }
        window.read_more()?;
        parser.allow_entities_for(window.read_bytes);
        if parser.names.len() > limits::REMEMBERED_NAMES_MAX {
            parser.names.clear();
        }
    }
    while !window.is_last {
        window.read_more()?;
    }
    let end = window.text.len();
    part(window, end, |cursor| parser.end(cursor))
}

/// How markup that may contain a `<` begins and ends.
const DELIMITERS: [(&str, &str); 3] = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>")];

/// Whether a text begins with markup that may have a `<` in it, and lacks the end of that.
fn is_cut_short(text: &str) -> bool {
    DELIMITERS.iter().any(|(begin, end)| text.strip_prefix(begin).is_some_and(|rest| !rest.contains(end)))
}

/// An element whose end tag has not been read yet.
struct OpenElement {
    /// The name as written, to compare with the end tag.
    name: Str,
    /// Number of namespace bindings before the element, and the number that stands for those bindings.
    bindings: usize,
    scope: u64,
    preserve_space: bool,
}

/// The replacement text of an entity that is being read.
struct Source {
    entity: String,
    text: String,
    at: usize,
    /// Number of open elements at its beginning. The entity has to end with the same number.
    open: usize,
}

struct Parser<'a> {
    options: &'a ParseOptions,
    sink: &'a mut dyn EventSink,
    loader: Loader<'a>,
    /// `None`: the external parts of the DTD are not read.
    dtd_files: Option<DtdFiles<'a>>,
    subset: Option<&'a ExternalSubset>,
    /// Saves reading the DTD of a document that has the same declaration.
    known_type: Option<&'a DocumentType>,
    dtd: Cow<'a, Dtd>,
    /// Where the document type declaration is, behind its keyword.
    doctype_span: Option<Range<usize>>,
    open: Vec<OpenElement>,
    bindings: Vec<(Str, Str)>,
    /// A number for the current bindings, and the last number that was used.
    scope: u64,
    last_scope: u64,
    /// Character data that has not been sent yet.
    text: String,
    text_bytes_max: usize,
    /// Size of the document so far when it is serialized, if the options limit it.
    serialized_bytes: usize,
    /// Bytes that entity references have added, and how many they may add.
    expanded_bytes: usize,
    expanded_bytes_max: usize,
    /// Bytes that attribute defaults have added.
    defaults_bytes: usize,
    /// All names read so far, as written. Each is allocated once.
    names: HashMap<Str, Known>,
    /// The text goes on behind the end of the cursor.
    has_more: bool,
}

/// A name with its meaning.
struct Known {
    /// The name in no namespace.
    local: QName,
    /// The name as that of an element, or with its prefix, resolved with the bindings that `scope` stands for.
    resolved: QName,
    scope: u64,
}

fn sink_error(cursor: &Cursor<'_>, error: &SinkError) -> ParseError {
    cursor.error(error.to_string())
}

/// Sends an event to the sink, and returns its error with the place of the cursor.
macro_rules! send {
    ($self:ident, $cursor:ident, $event:ident($($argument:expr),*)) => {
        $self.sink.$event($($argument),*).map_err(|error| $crate::parse::sink_error(&$cursor, &error))?
    };
}
use send;

impl<'a> Parser<'a> {
    fn new(options: &'a ParseOptions, sink: &'a mut dyn EventSink, loader: Loader<'a>) -> Self {
        Self {
            options,
            sink,
            loader,
            dtd_files: None,
            subset: None,
            known_type: None,
            dtd: Cow::Owned(Dtd::default()),
            doctype_span: None,
            open: Vec::new(),
            bindings: vec![(Str::from("xml"), Str::from(XML_NAMESPACE))],
            scope: 1,
            last_scope: 1,
            text: String::new(),
            text_bytes_max: usize::MAX,
            serialized_bytes: 0,
            expanded_bytes: 0,
            expanded_bytes_max: 0,
            defaults_bytes: 0,
            names: HashMap::new(),
            has_more: false,
        }
    }

    /// Entities may add as much as the document has itself.
    fn allow_entities_for(&mut self, text_bytes: usize) {
        self.expanded_bytes_max = text_bytes.max(limits::XML_ENTITY_BYTES_MAX);
    }

    /// Reads the document up to its first start tag.
    fn prolog(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        if cursor.rest().starts_with("<?xml") && !cursor.rest()[5..].starts_with(is_name_char) {
            let stands_alone = xml_declaration(cursor, self.options.is_restored)?;
            if stands_alone != self.dtd.stands_alone {
                self.dtd.to_mut().stands_alone = stands_alone;
            }
        }
        if let Some(error) = ParseError::of_no_document(cursor.text) {
            return Err(error);
        }
        send!(self, cursor, start_document());
        self.misc(cursor, true)
    }

    /// Reads the document up to the end of its first start tag.
    fn begin(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        self.prolog(cursor)?;
        if cursor.at_end() {
            return Err(cursor.error(
                "the input has no root element, only comments, processing instructions or a document type \
                 declaration",
            ));
        }
        if !cursor.rest().starts_with('<') {
            return Err(cursor.error("expected the root element"));
        }
        self.element_start(cursor)
    }

    /// Reads what follows the document's element.
    fn end(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        self.misc(cursor, false)?;
        if !cursor.at_end() {
            return Err(cursor.error("only comments and processing instructions may follow the root element"));
        }
        send!(self, cursor, end_document());
        Ok(())
    }

    fn misc(&mut self, cursor: &mut Cursor<'_>, mut doctype_allowed: bool) -> Result<(), ParseError> {
        let mut nodes = 0;
        loop {
            cursor.skip_space();
            let begin = cursor.at;
            if cursor.eat("<!--") {
                let text = cursor.comment()?;
                send!(self, cursor, comment(&line_ends(text)));
            } else if cursor.eat("<?") {
                let (target, data) = cursor.processing_instruction()?;
                send!(self, cursor, processing_instruction(target, &line_ends(data)));
            } else if doctype_allowed && cursor.eat("<!DOCTYPE") {
                doctype_allowed = false;
                let from = cursor.at;
                self.read_doctype(cursor)?;
                self.doctype_span = Some(from..cursor.at);
                let text = Str::from(&*line_ends(&cursor.text[begin..cursor.at]));
                let doctype = Doctype { text, nodes_before: nodes, stands_alone: self.dtd.stands_alone };
                send!(self, cursor, doctype(&doctype));
                self.count_serialized(cursor, doctype.text.len())?;
                continue;
            } else {
                return Ok(());
            }
            self.count_serialized(cursor, cursor.at - begin)?;
            nodes += 1;
        }
    }

    fn read_doctype(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        if let Some(known) = self.known_type
            && known.dtd.stands_alone == self.dtd.stands_alone
            && cursor.eat(&known.declaration)
        {
            self.dtd = Cow::Borrowed(&known.dtd);
            return Ok(());
        }
        let dtd = self.dtd.to_mut();
        cursor.require_space()?;
        let name = cursor.name()?;
        cursor.skip_space();
        let external = external_id(cursor, false)?;
        cursor.skip_space();
        if cursor.eat("[") {
            dtd.parse_subset(cursor, self.dtd_files)?;
            if !self.options.is_restored && !self.options.has_stored_doctype {
                dtd.check_entities_of_defaults(cursor)?;
            }
            cursor.require("]")?;
            cursor.skip_space();
        }
        match external {
            Some(id) => dtd.external_subset(id),
            None => dtd.without_external_subset(name),
        }
        if let Some(files) = self.dtd_files {
            dtd.read_external_subset(cursor, files)?;
        }
        if let Some(ExternalSubset(subset)) = self.subset {
            dtd.adopt(subset);
        }
        cursor.require(">")
    }

    /// Reads content until the document element ends, or more text is needed. Entities are read as separate sources,
    /// because an element that begins in an entity has to end in it.
    fn content(&mut self, outer: &mut Cursor<'_>) -> Result<(), ParseError> {
        let mut sources: Vec<Source> = Vec::new();
        while !self.open.is_empty() {
            let Some(source) = sources.last() else {
                if let Some(next) = self.run(outer, &sources)? {
                    sources.push(next);
                } else if self.has_more {
                    return Ok(());
                } else if outer.at_end() && !self.open.is_empty() {
                    let name = self.open.last().map_or("", |open| &open.name);
                    return Err(outer.error(format!("<{name}> is not closed")));
                }
                continue;
            };
            let mut cursor = Cursor { text: &source.text, at: source.at };
            let inside = |error: ParseError| ParseError {
                needs_other_files: error.needs_other_files,
                ..outer.error(format!("in entity &{};: {}", source.entity, error.message))
            };
            let next = self.run(&mut cursor, &sources).map_err(inside)?;
            let (at, ended) = (cursor.at, cursor.at_end());
            let balanced = self.open.len() == source.open;
            let entity = source.entity.clone();
            if self.open.len() < source.open || (ended && next.is_none() && !balanced) {
                return Err(outer.error(format!("elements are not properly nested in entity &{entity};")));
            }
            if let Some(source) = sources.last_mut() {
                source.at = at;
            }
            match next {
                Some(next) => sources.push(next),
                None if ended => drop(sources.pop()),
                None => {}
            }
        }
        if sources.is_empty() { Ok(()) } else { Err(outer.error("the root element ends inside an entity")) }
    }

    /// Reads content until the source ends, the document element ends, or an entity begins. Returns that entity.
    fn run(&mut self, cursor: &mut Cursor<'_>, sources: &[Source]) -> Result<Option<Source>, ParseError> {
        // Entity texts have normalised line ends already. A carriage return in them comes from a character reference
        // and stays.
        let ends = |text| if sources.is_empty() { line_ends(text) } else { Cow::Borrowed(text) };
        while !self.open.is_empty() && !cursor.at_end() {
            let rest = cursor.rest();
            let run = memchr::memchr2(b'<', b'&', rest.as_bytes()).unwrap_or(rest.len());
            if run > 0 {
                let text = &rest[..run];
                let bracket = memchr::memchr(b']', text.as_bytes());
                if bracket.is_some_and(|at| text[at..].contains("]]>")) {
                    return Err(cursor.error("\"]]>\" is not allowed in character data"));
                }
                cursor.check_chars(text)?;
                self.text.push_str(&ends(text));
                cursor.advance(run);
                continue;
            }
            if self.has_more && sources.is_empty() && is_cut_short(rest) {
                return Ok(None);
            }
            if cursor.eat("&#") {
                let c = cursor.character_reference()?;
                self.text.push(c);
            } else if cursor.eat("&") {
                let name = cursor.entity_name()?.to_owned();
                if let Some(c) = predefined(&name) {
                    self.text.push(c);
                    continue;
                }
                let text = self.expand(cursor, &name, false, sources.len(), |entity| {
                    sources.iter().any(|source| source.entity == entity)
                })?;
                return Ok(Some(Source { entity: name, text, at: 0, open: self.open.len() }));
            } else if cursor.eat("<![CDATA[") {
                let text = cursor.until("]]>")?;
                cursor.check_chars(text)?;
                self.text.push_str(&ends(text));
            } else if sources.last().is_some_and(|source| self.open.len() <= source.open)
                && rest.starts_with("</")
                && !self.options.is_restored
            {
                return Err(cursor.error("elements are not properly nested: it closes an element that it did not open"));
            } else {
                self.markup(cursor)?;
            }
        }
        Ok(None)
    }

    fn markup(&mut self, cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
        self.flush_text(cursor)?;
        let begin = cursor.at;
        if cursor.eat("</") {
            let name = cursor.name()?;
            let element = self.open.pop().expect("content is read while an element is open");
            if name != element.name {
                return Err(cursor.error(format!("</{name}> closes <{}>", element.name)));
            }
            cursor.skip_space();
            cursor.require(">")?;
            self.unbind(&element);
            send!(self, cursor, end_element());
        } else if cursor.eat("<!--") {
            let text = cursor.comment()?;
            send!(self, cursor, comment(&line_ends(text)));
        } else if cursor.eat("<?") {
            let (target, data) = cursor.processing_instruction()?;
            send!(self, cursor, processing_instruction(target, &line_ends(data)));
        } else {
            return self.element_start(cursor);
        }
        self.count_serialized(cursor, cursor.at - begin)
    }

    fn flush_text(&mut self, cursor: &Cursor<'_>) -> Result<(), ParseError> {
        if self.text.is_empty() {
            return Ok(());
        }
        self.check_text(cursor)?;
        let blank = || self.text.bytes().all(|b| matches!(b, b' ' | b'\t' | b'\n' | b'\r'));
        let preserve = self.open.last().is_some_and(|open| open.preserve_space);
        if !self.options.strip_whitespace || preserve || !blank() {
            self.count_text(cursor)?;
            send!(self, cursor, text(&self.text));
        }
        self.text.clear();
        Ok(())
    }

    /// The replacement text of an entity. Error: the entity may not be used here.
    fn expand(
        &mut self,
        cursor: &Cursor<'_>,
        name: &str,
        in_attribute: bool,
        depth: usize,
        open: impl Fn(&str) -> bool,
    ) -> Result<String, ParseError> {
        let text = match self.dtd.entity_named(name) {
            Some(Entity::Internal(text)) => text,
            Some(Entity::External(_)) if in_attribute => {
                return Err(cursor.error(format!("an attribute value must not refer to the external entity &{name};")));
            }
            Some(Entity::External(system)) => {
                let text = (self.loader)(&system);
                if self.dtd_files.is_some() {
                    self.expanded_bytes_max += text.as_ref().map_or(0, String::len);
                }
                let text = text.and_then(|text| external_text(&text).map_err(|error| error.message));
                text.map_err(|reason| ParseError {
                    needs_other_files: true,
                    ..cursor.error(format!("entity &{name}; at {}: {reason}", quoted(&system)))
                })?
            }
            Some(Entity::Unparsed) => return Err(cursor.error(format!("entity &{name}; is an unparsed entity"))),
            None => return Err(self.dtd.undeclared_entity(cursor, name)),
        };
        if open(name) {
            return Err(cursor.error(format!("entity &{name}; refers to itself")));
        }
        if depth >= limits::XML_ENTITY_DEPTH_MAX {
            let max = limits::XML_ENTITY_DEPTH_MAX;
            return Err(cursor.error(format!("entity references are nested more than {max} levels deep")));
        }
        // An entity that is no longer than the reference to it adds nothing, however often it is used.
        self.expanded_bytes += text.len().saturating_sub(name.len() + "&;".len());
        if self.expanded_bytes > self.expanded_bytes_max {
            let max = self.expanded_bytes_max;
            return Err(cursor.error(format!("entity expansion exceeds the limit of {max} bytes")));
        }
        Ok(text)
    }
}

/// Removes the text declaration from an external entity (XML 1.0 §4.3.1).
fn external_text(text: &str) -> Result<String, ParseError> {
    let text = line_ends(text.strip_prefix('\u{FEFF}').unwrap_or(text));
    if !text.starts_with("<?xml") || text[5..].starts_with(is_name_char) {
        return Ok(text.into_owned());
    }
    let mut cursor = Cursor { text: &text, at: 0 };
    let declared = cursor.until("?>")?;
    // Unlike a document, an entity may leave the version out, but not the encoding, and has no `standalone`.
    let version = if declared.contains("version") { "" } else { " version=\"1.0\"" };
    let declaration = format!("<?xml{version}{}?>", &declared[5..]);
    if !declared.contains("encoding") || declared.contains("standalone") {
        return Err(
            cursor.error("the text declaration of an entity must specify an encoding and must not specify standalone")
        );
    }
    xml_declaration(&mut Cursor { text: &declaration, at: 0 }, false)?;
    Ok(cursor.rest().to_owned())
}

/// The production `EncName` (XML 1.0 §4.3.3).
fn is_encoding_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))
}

/// Reads `<?xml … ?>`. Returns whether the document is standalone.
fn xml_declaration(cursor: &mut Cursor<'_>, is_restored: bool) -> Result<bool, ParseError> {
    cursor.require("<?xml")?;
    let value = |cursor: &mut Cursor<'_>, name: &str, needed: bool| -> Result<Option<String>, ParseError> {
        let start = cursor.at;
        let spaced = cursor.skip_space();
        if !spaced || !cursor.eat(name) {
            cursor.at = start;
            return if needed {
                Err(cursor.error(format!("expected {name} in the XML declaration")))
            } else {
                Ok(None)
            };
        }
        cursor.skip_space();
        cursor.require("=")?;
        cursor.skip_space();
        Ok(Some(cursor.quoted()?.to_owned()))
    };
    let version = value(cursor, "version", true)?.unwrap_or_default();
    let minor =
        version.strip_prefix("1.").is_some_and(|minor| !minor.is_empty() && minor.bytes().all(|b| b.is_ascii_digit()));
    if !minor {
        return Err(cursor.error(format!("unsupported XML version {version:?}")));
    }
    if let Some(name) = value(cursor, "encoding", false)?.filter(|name| !is_restored && !is_encoding_name(name)) {
        return Err(cursor.error(format!(
            "{} is not a valid encoding name: it must start with a letter and contain only letters, digits, '.', \
             '_' and '-'",
            quoted(&name)
        )));
    }
    let standalone = value(cursor, "standalone", false)?;
    if !matches!(standalone.as_deref(), None | Some("yes" | "no")) {
        return Err(cursor.error("standalone must be \"yes\" or \"no\""));
    }
    cursor.skip_space();
    cursor.require("?>")?;
    Ok(standalone.as_deref() == Some("yes"))
}
