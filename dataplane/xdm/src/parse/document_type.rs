//! A DTD that is read once for many documents: reading one such as that of JATS takes longer than parsing an article.

use super::{DtdFiles, ParseError, ParseOptions, Parser, parse_whole};
use crate::cursor::Cursor;
use crate::dtd::{Dtd, Entity};
use crate::events::{Discard, EventSink};
use std::borrow::Cow;

/// What a document type declaration declares, in its internal subset and in the files that it refers to.
#[derive(Debug)]
pub struct DocumentType {
    pub(super) dtd: Dtd,
    pub(super) declaration: String,
}

impl DocumentType {
    /// Reads the prolog of a document. `None`: it has no document type declaration.
    pub fn read(bytes: &[u8], files: DtdFiles<'_>) -> Result<Option<Self>, ParseError> {
        let text = crate::input::decode(bytes)?;
        let (options, mut sink) = (ParseOptions::default(), Discard);
        let mut parser = Parser { dtd_files: Some(files), ..Parser::new(&options, &mut sink, files.load) };
        parser.prolog(&mut Cursor::new(&text))?;
        let Parser { dtd, doctype_span, .. } = parser;
        Ok(doctype_span.map(|span| Self { dtd: dtd.into_owned(), declaration: text[span].to_owned() }))
    }

    /// The declaration as it is written, without `<!DOCTYPE`.
    #[must_use]
    pub fn declaration(&self) -> &str {
        &self.declaration
    }

    /// The same as [`super::parse_with_files`], but the DTD of a document with this declaration is not read again.
    pub fn parse(&self, bytes: &[u8], sink: &mut dyn EventSink, files: DtdFiles<'_>) -> Result<(), ParseError> {
        let options = ParseOptions::default();
        let parser = Parser::new(&options, sink, files.load);
        parse_whole(bytes, Parser { dtd_files: Some(files), known_type: Some(self), ..parser })
    }

    /// Parses an element that was cut out of a document of this type, and has no declaration of its own.
    pub fn parse_part(&self, bytes: &[u8], sink: &mut dyn EventSink, files: DtdFiles<'_>) -> Result<(), ParseError> {
        let options = ParseOptions::default();
        let parser = Parser::new(&options, sink, files.load);
        parse_whole(bytes, Parser { dtd_files: Some(files), dtd: Cow::Borrowed(&self.dtd), ..parser })
    }

    /// The names and default values of an element's attributes. References in the values are not replaced.
    pub fn attribute_defaults(&self, element: &str) -> impl Iterator<Item = (&str, &str)> {
        let defaults = self.dtd.attributes.get(element).into_iter().flat_map(|list| &list.defaults);
        defaults.map(|(name, _, value)| (name.as_str(), value.as_str()))
    }

    /// Whether the text of some general entity is in another file.
    #[must_use]
    pub fn has_external_entities(&self) -> bool {
        self.dtd.entities.values().any(|entity| matches!(entity, Entity::External(_)))
    }

    /// Whether a general entity is in another file, or its text has markup.
    #[must_use]
    pub fn may_have_elements(&self, entity: &str) -> bool {
        match self.dtd.entities.get(entity) {
            Some(Entity::Internal(text)) => text.contains('<'),
            Some(Entity::External(_)) => true,
            Some(Entity::Unparsed) | None => false,
        }
    }
}
