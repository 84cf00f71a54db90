//! Encodes the events of a parsed document as blocks, and sends the events of a block to a receiver.
//!
//! ```text
//!  payload of a block = names | events
//!  names = count | (prefix, namespace, local part) …          only the names that this block uses
//!  event = tag (u8) | number of a name, or values
//! ```
//!
//! Every block has its own table of names, so a block can be read without the others. The table holds text and not
//! numbers of a shared dictionary: log entries carry blocks, and replicas must not depend on each other's dictionaries.
//!
//! An attribute that holds IDs of elements has an entry of its own in the table, and the last entry lists the numbers of
//! such names.

use crate::block::{self, DecodeError};
use crate::codec::{Reader, Writer};
use crate::doctype;
use crate::kv::KvError;
use crate::limits::{BLOCK_BYTES, DOCTYPE_BYTES_MAX};
use crate::name_table::{NameTableWriter, read_names, referring};
use phoenixmldb_xdm::names::{NameId, QName};
use phoenixmldb_xdm::{Doctype, EventSink, SinkError};
use xxhash_rust::xxh3::Xxh3;

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Tag {
    StartDocument = 1,
    EndDocument = 2,
    StartElement = 3,
    Namespace = 4,
    Attribute = 5,
    IdAttribute = 6,
    EndElement = 7,
    Text = 8,
    Comment = 9,
    ProcessingInstruction = 10,
    /// As `StartDocument`, for a document whose text is JSON.
    StartJson = 11,
    /// Content of a [binary](crate::binary) document.
    Bytes = 12,
}

impl Tag {
    #[inline]
    pub(crate) fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::StartDocument,
            2 => Self::EndDocument,
            3 => Self::StartElement,
            4 => Self::Namespace,
            5 => Self::Attribute,
            6 => Self::IdAttribute,
            7 => Self::EndElement,
            8 => Self::Text,
            9 => Self::Comment,
            10 => Self::ProcessingInstruction,
            11 => Self::StartJson,
            12 => Self::Bytes,
            _ => return None,
        })
    }
}

/// Reads an event without looking at its texts: its tag, the entry of its name in `names`, and all that follows the name's number.
pub(crate) fn read_event<'a, 'n, N>(
    reader: &mut Reader<'a>,
    names: &'n [N],
) -> Result<(Tag, Option<&'n N>, &'a [u8]), KvError> {
    let damaged = || KvError::damaged("block", "unknown event");
    let tag = Tag::from_byte(reader.u8()?).ok_or_else(damaged)?;
    let (has_name, texts) = match tag {
        Tag::StartDocument | Tag::StartJson | Tag::EndDocument | Tag::EndElement => (false, 0),
        Tag::StartElement => (true, 0),
        Tag::Attribute | Tag::IdAttribute => (true, 1),
        Tag::Text | Tag::Comment | Tag::Bytes => (false, 1),
        Tag::Namespace | Tag::ProcessingInstruction => (false, 2),
    };
    let name = if has_name { Some(names.get(reader.varint()? as usize).ok_or_else(damaged)?) } else { None };
    let from = reader.clone().rest();
    (0..texts).try_for_each(|_| reader.bytes().map(drop))?;
    Ok((tag, name, &from[..from.len() - reader.clone().rest().len()]))
}

/// What a document contains, without its placement, metadata and index entries.
#[derive(Default)]
pub struct EncodedContent {
    /// Attributes are nodes too.
    pub nodes: u64,
    /// Equal for equal content.
    pub content_hash: u64,
    pub blocks: Vec<Vec<u8>>,
}

/// Encodes the events of one document.
pub struct Encoder<'a> {
    names: NameTableWriter,
    events: Writer,
    blocks: Vec<Vec<u8>>,
    /// Gets the blocks in place of `blocks`.
    receiver: Option<&'a mut dyn FnMut(Vec<u8>)>,
    nodes: u64,
    hash: Xxh3,
    in_text: bool,
    is_json: bool,
    /// Of the last attribute: where its event and its value begin in `events`, and the number of its name.
    last_attribute: (usize, usize, NameId),
    doctype: Option<Doctype>,
}

impl Default for Encoder<'_> {
    fn default() -> Self {
        Self {
            names: NameTableWriter::default(),
            events: Writer::with_capacity(1 << 10),
            blocks: Vec::new(),
            receiver: None,
            nodes: 0,
            hash: Xxh3::default(),
            in_text: false,
            is_json: false,
            last_attribute: (0, 0, NameId::NONE),
            doctype: None,
        }
    }
}

impl<'a> Encoder<'a> {
    #[must_use]
    pub fn new(is_json: bool) -> Self {
        Self { is_json, ..Self::default() }
    }

    /// Hands each block on as soon as it is complete, and keeps none.
    #[must_use]
    pub fn with_receiver(self, receiver: &'a mut dyn FnMut(Vec<u8>)) -> Self {
        Self { receiver: Some(receiver), ..self }
    }

    /// Leaves the document type declaration out, for a document that was only read with one.
    #[must_use]
    pub fn without_doctype(self) -> Self {
        Self { doctype: None, ..self }
    }

    #[must_use]
    pub fn finish(mut self) -> EncodedContent {
        self.end_block();
        if let Some(doctype) = self.doctype.take() {
            doctype::payloads(&doctype).iter().for_each(|payload| self.push_block(payload));
        }
        EncodedContent { nodes: self.nodes, content_hash: self.hash.digest(), blocks: self.blocks }
    }

    /// Adds an event as another block has it. `name` is from [`read_names`], `values` is all that follows its number.
    pub(crate) fn copy_event(&mut self, tag: Tag, name: Option<&(QName, bool)>, values: &[u8]) {
        self.event(tag, |writer, names| match name {
            Some((name, false)) => writer.varint(u64::from(names.intern(name).0)).raw(values),
            Some((name, true)) => writer.varint(u64::from(names.intern(&referring(name)).0)).raw(values),
            None => writer.raw(values),
        });
    }

    /// Ends the present block, and returns all since the last call.
    pub(crate) fn take_blocks(&mut self) -> Vec<Vec<u8>> {
        self.end_block();
        std::mem::take(&mut self.blocks)
    }

    fn event(&mut self, tag: Tag, fill: impl FnOnce(Writer, &mut NameTableWriter) -> Writer) {
        if self.events.len() >= BLOCK_BYTES {
            self.end_block();
        }
        let events = std::mem::take(&mut self.events);
        self.events = fill(events.u8(tag as u8), &mut self.names);
        self.in_text = tag == Tag::Text;
    }

    fn end_block(&mut self) {
        let events = std::mem::take(&mut self.events).finish();
        let names = std::mem::take(&mut self.names);
        if events.is_empty() {
            return;
        }
        let payload = names.write(Writer::with_capacity(events.len() + 256));
        self.push_block(&payload.raw(&events).finish());
    }

    fn push_block(&mut self, payload: &[u8]) {
        self.hash.update(payload);
        match &mut self.receiver {
            Some(receiver) => receiver(block::encode(payload)),
            None => self.blocks.push(block::encode(payload)),
        }
    }
}

impl EventSink for Encoder<'_> {
    fn start_document(&mut self) -> Result<(), SinkError> {
        self.nodes += 1;
        self.event(if self.is_json { Tag::StartJson } else { Tag::StartDocument }, |writer, _| writer);
        Ok(())
    }

    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        let (bytes, max) = (doctype.text.len(), DOCTYPE_BYTES_MAX);
        if bytes > max {
            let next = "remove the declarations that the document does not use";
            return Err(SinkError::Other(format!(
                "the DOCTYPE is {bytes} bytes, which exceeds the limit of {max}: {next}"
            )));
        }
        self.doctype = Some(doctype.clone());
        Ok(())
    }

    fn end_document(&mut self) -> Result<(), SinkError> {
        self.event(Tag::EndDocument, |writer, _| writer);
        Ok(())
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.nodes += 1;
        self.event(Tag::StartElement, |writer, names| writer.varint(u64::from(names.intern(name).0)));
        Ok(())
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.event(Tag::Namespace, |writer, _| writer.bytes(prefix.as_bytes()).bytes(uri.as_bytes()));
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        self.nodes += 1;
        let tag = if is_id { Tag::IdAttribute } else { Tag::Attribute };
        let mut written = self.last_attribute;
        self.event(tag, |writer, names| {
            let (at, name) = (writer.len() - 1, names.intern(name));
            let writer = writer.varint(u64::from(name.0));
            written = (at, writer.len(), name);
            writer.bytes(value.as_bytes())
        });
        self.last_attribute = written;
        Ok(())
    }

    fn refers_to_ids(&mut self) -> Result<(), SinkError> {
        let (at, value_at, name) = self.last_attribute;
        let Some(name) = self.names.get(name).cloned() else { return Ok(()) };
        // The attribute is the last event. It is written again, under a name of its own.
        let name = self.names.intern(&referring(&name));
        let value = self.events.split_off(value_at);
        drop(self.events.split_off(at));
        let events = std::mem::take(&mut self.events).u8(Tag::Attribute as u8);
        self.events = events.varint(u64::from(name.0)).raw(&value);
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.event(Tag::EndElement, |writer, _| writer);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if !self.in_text && !text.is_empty() {
            self.nodes += 1;
        }
        // A long text becomes several events, so that a block can end between them. Readers join them into one node.
        for piece in block::pieces(text) {
            self.event(Tag::Text, |writer, _| writer.bytes(piece.as_bytes()));
        }
        Ok(())
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.nodes += 1;
        self.event(Tag::Comment, |writer, _| writer.bytes(text.as_bytes()));
        Ok(())
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.nodes += 1;
        self.event(Tag::ProcessingInstruction, |writer, _| writer.bytes(target.as_bytes()).bytes(data.as_bytes()));
        Ok(())
    }
}

/// Whether the text of a document is JSON. The first block says so.
pub(crate) fn begins_json(first_block: &[u8]) -> Result<bool, KvError> {
    let mut reader = block::decode(first_block)?;
    // Three texts for each name stand before the first event.
    for _ in 0..reader.length()? * 3 {
        reader.bytes()?;
    }
    Ok(Tag::from_byte(reader.u8()?) == Some(Tag::StartJson))
}

/// Sends the events of one block to a sink.
pub fn decode_block(encoded: &[u8], sink: &mut dyn EventSink) -> Result<(), DecodeError> {
    let mut reader = block::decode(encoded)?;
    let names = read_names(&mut reader)?;
    let name = |index: u64| {
        let found = usize::try_from(index).ok().and_then(|index| names.get(index));
        found.ok_or_else(|| KvError::damaged("block", "a name is missing from the name table"))
    };
    while !reader.is_empty() {
        let tag = reader.u8()?;
        match Tag::from_byte(tag).ok_or_else(|| KvError::damaged("block", format!("unknown event {tag}")))? {
            Tag::StartDocument => sink.start_document()?,
            Tag::StartJson => sink.start_json()?,
            Tag::EndDocument => sink.end_document()?,
            Tag::StartElement => sink.start_element(&name(reader.varint()?)?.0)?,
            Tag::Namespace => sink.namespace(reader.text()?, reader.text()?)?,
            Tag::Attribute => {
                let (name, refers) = name(reader.varint()?)?;
                sink.attribute(name, reader.text()?, false)?;
                if *refers {
                    sink.refers_to_ids()?;
                }
            }
            Tag::IdAttribute => sink.attribute(&name(reader.varint()?)?.0, reader.text()?, true)?,
            Tag::EndElement => sink.end_element()?,
            Tag::Text => sink.text(reader.text()?)?,
            Tag::Bytes => reader.bytes().map(drop)?,
            Tag::Comment => sink.comment(reader.text()?)?,
            Tag::ProcessingInstruction => sink.processing_instruction(reader.text()?, reader.text()?)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::EncodedDocument;
    use phoenixmldb_xdm::{ParseOptions, TreeBuilder, parse_xml};

    /// Blocks that are stored are read for ever, and equal documents have to stay equal.
    #[test]
    fn blocks_are_encoded_as_they_were_released() {
        for line in include_str!("../golden/blocks.tsv").lines().filter(|line| !line.starts_with('#')) {
            let columns: Vec<&str> = line.split('\t').collect();
            let document = EncodedDocument::from_text(columns[0].as_bytes(), &ParseOptions::default()).unwrap();
            let (content, doctype) = crate::doctype::split(&document.blocks);
            assert_eq!(hex::encode(content.concat()), columns[1], "{line}");
            // Only some lines list the blocks of the declaration.
            if let Some(bytes) = columns.get(2) {
                assert_eq!(hex::encode(doctype.concat()), *bytes, "{line}");
            }
        }
    }

    #[test]
    fn declared_ids_and_references_are_read_back() {
        let declared = "<!ATTLIST boat hull ID #REQUIRED mate IDREF #IMPLIED>";
        let boats: String = (1..3_000).map(|n| format!("<boat hull='h{n}' mate='h{}'/>", n - 1)).collect();
        let text = format!("<!DOCTYPE f [{declared}]><f xmlns='urn:phoenixmldb:idrefs'><port mate='h1'/>{boats}</f>");
        let parsed = parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
        let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
        assert!(document.blocks.len() > 2);
        let stored = document.to_tree_with(TreeBuilder::default()).unwrap();
        assert_eq!((stored.idrefs(), stored.len()), (parsed.idrefs(), parsed.len()));
        assert_eq!(stored.idrefs().len(), 2_999);
        assert!((0..stored.len()).all(|row| stored.is_id(row) == parsed.is_id(row)));
        assert!((0..stored.len()).all(|row| stored.string_value(row) == parsed.string_value(row)));
    }
}
