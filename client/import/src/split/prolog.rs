//! What stands before the root element of a large XML file, and how each record becomes a document with it.

use crate::neighbors::{LoadedType, Neighbors};
use crate::position::{Origin, Position};
use crate::record::{Halt, Record};
use crate::scanner::{Scanner, too_long};
use crate::source::malformed;
use crate::split::doctype::Doctype;
use crate::split::markup_end::End;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::input::decode_text;
use std::borrow::Cow;

/// What each document of the file may need.
pub(crate) struct Prolog<'a> {
    neighbors: &'a Neighbors,
    /// `<?xml … ?>`, which names the encoding.
    declaration: Vec<u8>,
    doctype: Option<(Doctype, LoadedType)>,
}

/// Moves behind the comment, instruction or declaration with which the current record begins, and returns it.
fn read_markup(scanner: &mut Scanner<'_>) -> Result<Vec<u8>, Halt> {
    let mut end = End::default();
    while scanner.find(|bytes| memchr::memchr(b'>', bytes)).is_some() {
        scanner.advance();
        let Some(text) = scanner.text() else { break };
        if end.of(text).is_some() {
            return Ok(text.to_vec());
        }
    }
    Err(scanner.stop("the markup that begins there is not closed"))
}

impl<'a> Prolog<'a> {
    pub(crate) const fn new(neighbors: &'a Neighbors) -> Self {
        Self { neighbors, declaration: Vec::new(), doctype: None }
    }

    /// Reads on to the next root element, and returns whether there is one. Logs have one prolog for many of them, so only
    /// an XML declaration or a document type replaces this one. `is_decoded`: the text is in UTF-8, whatever it declares.
    pub(crate) fn read(&mut self, scanner: &mut Scanner<'_>, is_decoded: bool) -> Result<bool, Halt> {
        let mut has_declaration = false;
        loop {
            let next = scanner.find(|bytes| memchr::memchr(b'<', bytes));
            let start = scanner.begin();
            if !scanner.eat(b"<!") && !scanner.eat(b"<?") {
                return Ok(next.is_some());
            }
            let text = read_markup(scanner)?;
            if text.starts_with(b"<?xml") && text.get(5).is_some_and(u8::is_ascii_whitespace) {
                (self.declaration, self.doctype) = (if is_decoded { Vec::new() } else { text }, None);
                has_declaration = true;
            } else if text.starts_with(b"<!DOCTYPE") {
                if !has_declaration {
                    self.declaration.clear();
                }
                self.doctype = self.load(&text, start).map_err(|why| scanner.stop(&why))?;
            }
        }
    }

    fn load(&self, doctype: &[u8], start: Position) -> Result<Option<(Doctype, LoadedType)>, String> {
        let prolog = [&self.declaration, doctype].concat();
        let origin = Origin { start, added_bytes: self.declaration.len() };
        let describe = |error| format!("its document type is not valid: {}", origin.describe(&prolog, &error));
        Ok(self.neighbors.load_type(&prolog).map_err(describe)?.map(|loaded| (Doctype::new(doctype), loaded)))
    }

    /// Makes a document of an element. The cluster opens no files, so a DTD that needs them is applied here.
    pub(crate) fn document(&self, element: &[u8], origin: Origin) -> Record {
        let (declarations, with_files) = match &self.doctype {
            Some((_, loaded)) if loaded.needs_files => (Vec::new(), Some(loaded)),
            Some((doctype, _)) => (doctype.of(element), None),
            None => (Vec::new(), None),
        };
        let text = [&self.declaration, &declarations, element].concat();
        let origin = Origin { added_bytes: origin.added_bytes + text.len() - element.len(), ..origin };
        let text = match with_files {
            Some(loaded) => self.neighbors.apply(loaded, &text).map_err(|error| malformed(&text, Some(origin), &error)),
            None => Ok(text),
        };
        Record {
            origin,
            text: text.and_then(|text| if text.len() <= DOCUMENT_BYTES_MAX { Ok(text) } else { Err(too_long()) }),
        }
    }

    /// The names and default values of an element's attributes.
    pub(crate) fn attribute_defaults(&self, element: &[u8]) -> Vec<(&str, &str)> {
        let Some((_, loaded)) = &self.doctype else { return Vec::new() };
        loaded.declared.attribute_defaults(&self.decoded(element)).collect()
    }

    pub(crate) fn may_have_elements(&self, entity: &str) -> bool {
        self.doctype.as_ref().is_some_and(|(_, loaded)| loaded.declared.may_have_elements(entity))
    }

    /// Decodes a name from the declared encoding, so that it can be compared with a path.
    pub(crate) fn decoded<'n>(&self, name: &'n [u8]) -> Cow<'n, str> {
        if !name.is_ascii()
            && let Ok(text) = decode_text(&[self.declaration.as_slice(), name].concat(), None)
            && let Some(decoded) = text.get(self.declaration.len()..)
        {
            return Cow::Owned(decoded.to_owned());
        }
        String::from_utf8_lossy(name)
    }
}
