//! Decodes only some elements and attributes of a document, together with their ancestors.
//!
//! ```text
//!  <order id="1"><note>…</note><total>7</total></order>   total, with content   <order><total>7</total></order>
//! ```
//!
//! All other events are skipped by their length, without validating or copying their text.

use crate::block::{self, DecodeError};
use crate::codec::Reader;
use crate::encode::Tag;
use crate::kv::KvError;
use crate::name_table::{Names, read_names};
use phoenixmldb_xdm::{EventSink, QName, SinkError, Str};
use std::sync::Arc;

/// What a reader keeps of the nodes with one name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent wishes")]
pub struct Kept {
    /// The elements, possibly without their content.
    pub place: bool,
    /// The elements with all their attributes and descendants.
    pub content: bool,
    /// The same, but only in JSON documents.
    pub json_content: bool,
    pub attribute: bool,
}

impl Kept {
    pub const PLACE: Self = Self { place: true, content: false, json_content: false, attribute: false };
    pub const CONTENT: Self = Self { place: true, content: true, json_content: false, attribute: false };
    pub const ATTRIBUTE: Self = Self { place: false, content: false, json_content: false, attribute: true };

    /// The value of an element or an attribute.
    #[must_use]
    pub const fn value(is_attribute: bool) -> Self {
        if is_attribute { Self::ATTRIBUTE } else { Self::CONTENT }
    }

    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self {
            place: self.place || other.place,
            content: self.content || other.content,
            json_content: self.json_content || other.json_content,
            attribute: self.attribute || other.attribute,
        }
    }
}

/// What is kept of the nodes with a local name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeptName {
    pub local: Str,
    pub kept: Kept,
}

/// What a list keeps of a name, which it may mention several times.
#[must_use]
pub fn kept_in(names: &[KeptName], name: &QName) -> Kept {
    names.iter().filter(|known| known.local == name.local).fold(Kept::default(), |all, known| all.union(known.kept))
}

/// A namespace declaration of an element that has not been sent yet.
struct Declaration {
    /// The number of open elements, including its own.
    depth: usize,
    prefix: String,
    uri: String,
}

/// Takes the blocks of one document after the other.
pub struct Projector<'a> {
    kept_of: Box<dyn Fn(&QName) -> Kept + Send + Sync + 'a>,
    /// The name table of the latest block, and what is kept of each name in it.
    names: Names,
    kept: Vec<Kept>,
    /// The open elements outside of kept content: those of earlier blocks, and then the name numbers of the others.
    carried: Vec<QName>,
    around: Vec<usize>,
    /// How many of these have been sent.
    sent: usize,
    /// How many elements are open inside of kept content, including the kept one.
    inside: u32,
    is_json: bool,
    /// `None`: declarations are dropped.
    declarations: Option<Vec<Declaration>>,
}

impl<'a> Projector<'a> {
    /// For a reader of values, which gets no namespace declarations.
    pub fn new(kept_of: impl Fn(&QName) -> Kept + Send + Sync + 'a) -> Self {
        Self {
            kept_of: Box::new(kept_of),
            names: Names::default(),
            kept: Vec::new(),
            carried: Vec::new(),
            around: Vec::new(),
            sent: 0,
            inside: 0,
            is_json: false,
            declarations: None,
        }
    }

    /// For a reader that copies or serializes nodes.
    #[must_use]
    pub fn with_namespaces(self) -> Self {
        Self { declarations: Some(Vec::new()), ..self }
    }

    /// The value of [`WantedNames::inside`](crate::outline::WantedNames::inside) for the next block.
    #[must_use]
    pub const fn inside(&self) -> u32 {
        self.inside
    }

    #[inline]
    const fn depth(&self) -> usize {
        self.carried.len() + self.around.len()
    }

    /// Sends the open elements that have not been sent yet.
    fn send_ancestors<S: EventSink + ?Sized>(&mut self, sink: &mut S) -> Result<(), SinkError> {
        while self.sent < self.depth() {
            match self.carried.get(self.sent) {
                Some(name) => sink.start_element(name)?,
                None => sink.start_element(&self.names[self.around[self.sent - self.carried.len()]].0)?,
            }
            self.sent += 1;
            let declarations = self.declarations.iter().flatten();
            let from = self.declarations.as_ref().map_or(0, |all| all.partition_point(|one| one.depth < self.sent));
            for declaration in declarations.skip(from).take_while(|declaration| declaration.depth == self.sent) {
                sink.namespace(&declaration.prefix, &declaration.uri)?;
            }
        }
        Ok(())
    }

    #[inline]
    fn start_element<S: EventSink + ?Sized>(&mut self, name: usize, sink: &mut S) -> Result<(), SinkError> {
        let kept = self.kept[name];
        if self.inside > 0 || kept.content || kept.json_content && self.is_json {
            self.send_ancestors(sink)?;
            self.inside += 1;
            return sink.start_element(&self.names[name].0);
        }
        self.around.push(name);
        if kept.place { self.send_ancestors(sink) } else { Ok(()) }
    }

    #[inline]
    fn end_element<S: EventSink + ?Sized>(&mut self, sink: &mut S) -> Result<(), SinkError> {
        if self.inside > 0 {
            self.inside -= 1;
            return sink.end_element();
        }
        if self.around.pop().is_none() {
            self.carried.pop();
        }
        let depth = self.depth();
        if let Some(waiting) = &mut self.declarations {
            waiting.truncate(waiting.partition_point(|declaration| declaration.depth <= depth));
        }
        if self.sent <= depth {
            return Ok(());
        }
        self.sent = depth;
        sink.end_element()
    }

    fn namespace<S: EventSink + ?Sized>(&mut self, prefix: &str, uri: &str, sink: &mut S) -> Result<(), SinkError> {
        let depth = self.depth();
        match &mut self.declarations {
            Some(_) if self.sent == depth => return sink.namespace(prefix, uri),
            Some(waiting) => waiting.push(Declaration { depth, prefix: prefix.to_owned(), uri: uri.to_owned() }),
            None => {}
        }
        Ok(())
    }

    /// Forgets the open elements of a document that was not read to its end.
    fn begin_document(&mut self, is_json: bool) {
        self.is_json = is_json;
        self.carried.clear();
        self.around.clear();
        self.declarations.iter_mut().for_each(Vec::clear);
        self.sent = 0;
        self.inside = 0;
    }

    /// Sends the kept events of the next block, and the start and the end of the document.
    pub fn block<S: EventSink + ?Sized>(&mut self, encoded: &[u8], sink: &mut S) -> Result<(), DecodeError> {
        self.events(block::decode(encoded)?, sink)
    }

    /// As [`Self::block`], for a block whose checksum has just been verified.
    pub fn verified_block<S: EventSink + ?Sized>(&mut self, encoded: &[u8], sink: &mut S) -> Result<(), DecodeError> {
        self.events(Reader::new("block", block::payload(encoded).unwrap_or_default()), sink)
    }

    fn events<S: EventSink + ?Sized>(&mut self, mut reader: Reader<'_>, sink: &mut S) -> Result<(), DecodeError> {
        let names = read_names(&mut reader)?;
        self.carried.extend(self.around.drain(..).map(|name| self.names[name].0.clone()));
        if !Arc::ptr_eq(&names, &self.names) {
            self.kept.clear();
            self.kept.extend(names.iter().map(|(name, _)| (self.kept_of)(name)));
            self.names = names;
        }
        let count = self.kept.len();
        let number = |number: u64| {
            let found = usize::try_from(number).ok().filter(|number| *number < count);
            found.ok_or_else(|| KvError::damaged("block", "a name is missing from the name table"))
        };
        while !reader.is_empty() {
            let byte = reader.u8()?;
            match Tag::from_byte(byte).ok_or_else(|| KvError::damaged("block", format!("unknown event {byte}")))? {
                Tag::StartElement => self.start_element(number(reader.varint()?)?, sink)?,
                Tag::EndElement => self.end_element(sink)?,
                Tag::Text if self.inside > 0 => sink.text(reader.text()?)?,
                Tag::Comment if self.inside > 0 => sink.comment(reader.text()?)?,
                Tag::Text | Tag::Comment | Tag::Bytes => reader.bytes().map(drop)?,
                tag @ (Tag::Attribute | Tag::IdAttribute) => {
                    let name = number(reader.varint()?)?;
                    if self.inside > 0 || self.kept[name].attribute {
                        self.send_ancestors(sink)?;
                        sink.attribute(&self.names[name].0, reader.text()?, tag == Tag::IdAttribute)?;
                    } else {
                        reader.bytes()?;
                    }
                }
                Tag::Namespace if self.declarations.is_some() => {
                    self.namespace(reader.text()?, reader.text()?, sink)?;
                }
                Tag::ProcessingInstruction if self.inside > 0 => {
                    sink.processing_instruction(reader.text()?, reader.text()?)?;
                }
                Tag::Namespace | Tag::ProcessingInstruction => (0..2).try_for_each(|_| reader.bytes().map(drop))?,
                Tag::StartDocument => {
                    self.begin_document(false);
                    sink.start_document()?;
                }
                Tag::StartJson => {
                    self.begin_document(true);
                    sink.start_json()?;
                }
                Tag::EndDocument => sink.end_document()?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EncodedDocument;
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::serialize::xml::XmlWriter;

    #[test]
    fn kept_nodes_come_with_their_ancestors_across_blocks_and_documents() {
        let mut projector = Projector::new(|name| match name.local.as_str() {
            "v" => Kept::CONTENT,
            "p" => Kept::PLACE,
            "k" => Kept::ATTRIBUTE,
            _ => Kept::default(),
        });
        let filler = "<x y='1'>text</x>".repeat(3_000);
        for (text, expected) in [
            (
                "<r>a<s><v u='1'>7<!--c--><b/></v>b</s><t/></r>".to_owned(),
                r#"<r><s><v u="1">7<!--c--><b/></v></s></r>"#,
            ),
            ("<r><p j='1'>text<q k='2'>text</q></p></r>".to_owned(), r#"<r><p><q k="2"/></p></r>"#),
            (format!("<r><s>{filler}<v>1</v></s>{filler}<p/></r>"), "<r><s><v>1</v></s><p/></r>"),
            ("<r><?pi data?><k>an element</k></r>".to_owned(), ""),
        ] {
            let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
            let mut writer = XmlWriter::default();
            document.project(&mut projector, &mut writer).unwrap();
            assert_eq!(writer.into_text(), expected);
        }
    }
}
