//! A document in its encoded form. The coordinator encodes it once; requests, log entries, storage and reads pass it
//! on.

use crate::block::DecodeError;
use crate::codec::{Reader, Writer};
use crate::doctype;
use crate::encode::{EncodedContent, Encoder, begins_json, decode_block};
use crate::keyspace::FORMAT;
use crate::kv::KvError;
use crate::metadata;
use crate::posting::{self, Posting, Postings};
use crate::projector::Projector;
use crate::references::{BlockReferences, BlockSource};
use crate::version::{parse_label, read_media_type};
use phoenixmldb_types::{Label, MediaType, Metadata, Timestamp};
use phoenixmldb_xdm::json::{JsonWriter, is_json, parse_json_into};
use phoenixmldb_xdm::parse::{ParseError, ParseOptions, parse_into};
use phoenixmldb_xdm::pieces::PieceParser;
use phoenixmldb_xdm::serialize::xml::XmlWriter;
use phoenixmldb_xdm::{EventSink, Node, SinkError, Str, Tree, TreeBuilder};
use std::sync::Arc;

/// Which shard holds a document whose container has a shard key path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    /// Hash of the container and the document's shard key, see [`phoenixmldb_types::shard_map::key_hash`].
    pub hash: u64,
    /// When the document's first version became visible. A write sets it for a document that moves here from another
    /// shard, and leaves it zero for a new one.
    pub created_ts: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedDocument {
    /// Size of the XML or JSON text as the user sent it, in bytes.
    pub text_bytes: u64,
    /// Attributes are nodes too.
    pub nodes: u64,
    /// Equal for equal content.
    pub content_hash: u64,
    /// A block that `references` has a place for may be empty.
    pub blocks: Vec<Vec<u8>>,
    /// Which of the blocks the shard has already.
    pub references: Option<BlockReferences>,
    /// `None` in a container without a shard key path: there, the document's name decides the shard.
    pub placement: Option<Placement>,
    /// `None` in a write: the metadata of the version before stays.
    pub metadata: Option<Metadata>,
    /// The entries that this version adds to the container's indexes. Only a write has them, a read leaves them empty.
    pub postings: Postings,
    /// Present exactly for a [binary](crate::binary) document.
    pub media_type: Option<MediaType>,
    /// The revision of the container's schemas under which a write was admitted. 0 in a read, and without schemas.
    pub schema_revision: u64,
    /// `None` in a write: the label of the version before stays. `None` in a read: the version has none.
    pub label: Option<Label>,
}

/// Marks a metadata block that stands before the document.
const WITH_METADATA: u8 = 2;
/// Marks a block with index entries that stands before the document.
const WITH_POSTINGS: u8 = 3;
/// Marks references to blocks, which stand before the document.
const WITH_REFERENCES: u8 = 4;
/// Marks the media type of a binary document, which stands before the document.
const WITH_MEDIA_TYPE: u8 = 20;
/// Marks the schema revision, which stands before the document.
const WITH_SCHEMA_REVISION: u8 = 21;
/// Marks the label, which stands before the document.
const WITH_LABEL: u8 = 22;

impl EncodedDocument {
    pub(crate) fn new(content: EncodedContent, text_bytes: u64) -> Self {
        let EncodedContent { nodes, content_hash, blocks } = content;
        let postings = Postings::default();
        Self {
            text_bytes,
            nodes,
            content_hash,
            blocks,
            references: None,
            placement: None,
            metadata: None,
            postings,
            media_type: None,
            schema_revision: 0,
            label: None,
        }
    }

    /// The label of the version that this write makes of one with the label `before`.
    #[must_use]
    pub fn label_after(&self, before: Option<&Label>) -> Label {
        self.label.as_ref().or(before).cloned().unwrap_or_default()
    }

    /// Moves a label from the metadata, where callers may give it, to its own field.
    #[must_use]
    pub fn with_label_from_metadata(mut self) -> Self {
        self.label = self.metadata.as_mut().and_then(Metadata::take_label).or(self.label);
        self
    }

    /// The metadata as callers get it, with the label.
    #[must_use]
    pub fn labeled_metadata(&self) -> Metadata {
        self.metadata.clone().unwrap_or_default().with_label(&self.label_after(None))
    }

    /// Parses and encodes a document in one pass. Text that begins with an object or an array is JSON, all other is
    /// XML. Error: the text is not well-formed; line and column are given.
    pub fn from_text(text: &[u8], options: &ParseOptions) -> Result<Self, ParseError> {
        if !is_json(text) {
            return Self::from_xml(text, options);
        }
        let mut encoder = Encoder::new(true);
        parse_json_into(text, &mut encoder)?;
        Ok(Self::new(encoder.finish(), text.len() as u64))
    }

    /// As [`Self::from_text`], but holds at most `bytes_max` of blocks in memory. The inner error is the encoded size of
    /// a document that exceeds it.
    pub fn from_text_within(
        text: &[u8],
        options: &ParseOptions,
        bytes_max: usize,
    ) -> Result<Result<Self, usize>, ParseError> {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        let mut take = |block: Vec<u8>| {
            bytes += block.len();
            if bytes <= bytes_max {
                blocks.push(block);
            }
        };
        let mut encoder = Encoder::new(is_json(text)).with_receiver(&mut take);
        if is_json(text) {
            parse_json_into(text, &mut encoder)?;
        } else {
            parse_into(text, options, &mut encoder)?;
        }
        let document = Self::new(encoder.finish(), text.len() as u64);
        Ok(if bytes <= bytes_max { Ok(Self { blocks, ..document }) } else { Err(bytes) })
    }

    /// As [`Self::from_text`], for text that comes in pieces. `take` gets each block as soon as it is complete, and the result has
    /// none.
    pub fn from_pieces(parser: PieceParser<'_>, take: &mut dyn FnMut(Vec<u8>)) -> Result<Self, ParseError> {
        let mut encoder = Encoder::new(parser.is_json()).with_receiver(take);
        let text_bytes = parser.parse_into(&mut encoder)?;
        Ok(Self::new(encoder.finish(), text_bytes as u64))
    }

    /// As [`Self::from_text`], for text that has to be XML.
    pub fn from_xml(text: &[u8], options: &ParseOptions) -> Result<Self, ParseError> {
        let mut encoder = Encoder::default();
        parse_into(text, options, &mut encoder)?;
        Ok(Self::new(encoder.finish(), text.len() as u64))
    }

    /// As [`Self::from_xml`], with a document type declaration that is no part of the document.
    pub fn from_xml_declared(text: &str, doctype: &str) -> Result<Self, ParseError> {
        let mut encoder = Encoder::default();
        parse_into([doctype, text].concat().as_bytes(), &ParseOptions::default(), &mut encoder)?;
        Ok(Self::new(encoder.without_doctype().finish(), text.len() as u64))
    }

    /// Encodes a tree that has the form of a JSON document. Error: it does not have that form; the place is given.
    pub fn from_json_tree(node: &Node) -> Result<Self, SinkError> {
        let mut writer = JsonWriter::default();
        node.send(&mut writer)?;
        let text = writer.into_text()?;
        Self::from_text(text.as_bytes(), &ParseOptions::default()).map_err(|error| SinkError::Other(error.to_string()))
    }

    /// An entry of a container's name directory: it says where a document is, and has no content.
    #[must_use]
    pub fn directory_entry(placement: Placement) -> Self {
        let content = EncodedContent { content_hash: placement.hash, ..EncodedContent::default() };
        Self { placement: Some(placement), ..Self::new(content, 0) }
    }

    /// Whether all blocks are here, and none has to be fetched from the shard.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.references.is_none() || self.blocks.iter().all(|block| !block.is_empty())
    }

    /// The place of a block in the source of the references; `None` if only this document has the block.
    #[must_use]
    pub fn referred_place(&self, block: usize) -> Option<u32> {
        *self.references.as_ref()?.places.get(block)?
    }

    /// The content of a stored version, which says of each block where the shard has it.
    #[must_use]
    pub fn referring_to(self, version: Timestamp) -> Self {
        let places = (0u32..).take(self.blocks.len()).map(|place| Some(place).filter(|place| *place > 0)).collect();
        Self { references: Some(BlockReferences { source: BlockSource::Version(version), places }), ..self }
    }

    /// Drops the blocks that the shard has.
    #[must_use]
    pub fn without_referred_blocks(mut self) -> Self {
        for place in 0..self.blocks.len() {
            if self.referred_place(place).is_some() {
                self.blocks[place] = Vec::new();
            }
        }
        self
    }

    fn check_readable(&self) -> Result<(), DecodeError> {
        if let Some(media_type) = &self.media_type {
            return Err(SinkError::Other(format!("the document is binary ({media_type}), not XML or JSON")).into());
        }
        if !self.is_whole() {
            return Err(SinkError::Other("the document is too large to be read at once".to_owned()).into());
        }
        Ok(())
    }

    /// As [`Self::replay`], with only the events that the projector keeps.
    pub fn project<S: EventSink + ?Sized>(
        &self,
        projector: &mut Projector<'_>,
        sink: &mut S,
    ) -> Result<(), DecodeError> {
        self.check_readable()?;
        doctype::split(&self.blocks).0.iter().try_for_each(|block| projector.block(block, sink))
    }

    pub fn replay(&self, sink: &mut dyn EventSink) -> Result<(), DecodeError> {
        self.check_readable()?;
        let (content, doctype) = doctype::split(&self.blocks);
        if let Some(doctype) = doctype::decode(doctype)? {
            sink.doctype(&doctype)?;
        }
        content.iter().try_for_each(|block| decode_block(block, sink))
    }

    pub fn to_tree(&self, document_uri: Option<Str>) -> Result<Arc<Tree>, DecodeError> {
        self.to_tree_with(TreeBuilder::new(document_uri))
    }

    /// As [`Self::to_tree`], with a builder that the caller has prepared.
    pub fn to_tree_with(&self, mut builder: TreeBuilder) -> Result<Arc<Tree>, DecodeError> {
        self.replay(&mut builder)?;
        Ok(builder.finish())
    }

    /// True when the document was put as JSON, false when it was put as XML.
    pub fn is_json(&self) -> Result<bool, DecodeError> {
        Ok(self.blocks.first().map(|block| begins_json(block)).transpose()?.unwrap_or(false))
    }

    /// The document as text, in the format in which it was put.
    pub fn to_text(&self) -> Result<String, DecodeError> {
        if !self.is_json()? {
            return self.to_xml();
        }
        let mut writer = JsonWriter::default();
        self.replay(&mut writer)?;
        Ok(writer.into_text()?)
    }

    /// The document as XML, also when it was put as JSON.
    pub fn to_xml(&self) -> Result<String, DecodeError> {
        let mut writer = XmlWriter::default();
        self.replay(&mut writer)?;
        Ok(writer.into_text())
    }

    /// Size of content and metadata in their encoded form, in bytes.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.blocks.iter().map(Vec::len).sum::<usize>() + self.metadata.as_ref().map_or(0, Metadata::bytes)
    }

    /// Size of the index entries, in bytes. They are stored beside the content.
    #[must_use]
    pub fn posting_bytes(&self) -> usize {
        self.postings.entries.iter().map(Posting::bytes).sum::<usize>()
            + self.postings.cover.as_ref().map_or(0, Vec::len)
            + self.postings.claims.len() * crate::posting::CLAIM_BYTES
    }

    /// The form in which requests and log entries carry the document.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut writer = Writer::new();
        if let Some(metadata) = &self.metadata {
            writer = writer.u8(WITH_METADATA).bytes(&metadata::encode(metadata));
        }
        if !self.postings.is_empty() {
            writer = writer.u8(WITH_POSTINGS).bytes(&posting::encode(&self.postings));
        }
        if let Some(references) = &self.references {
            writer = references.write(writer.u8(WITH_REFERENCES));
        }
        if let Some(media_type) = &self.media_type {
            writer = writer.u8(WITH_MEDIA_TYPE).bytes(media_type.as_str().as_bytes());
        }
        if let Some(label) = &self.label {
            writer = writer.u8(WITH_LABEL).bytes(label.as_str().as_bytes());
        }
        if self.schema_revision > 0 {
            writer = writer.u8(WITH_SCHEMA_REVISION).u64(self.schema_revision);
        }
        let mut writer = writer
            .u8(FORMAT)
            .varint(self.text_bytes)
            .varint(self.nodes)
            .u64(self.content_hash)
            .varint(self.blocks.len() as u64);
        for (place, block) in self.blocks.iter().enumerate() {
            writer = writer.bytes(if self.referred_place(place).is_some() { &[] } else { block });
        }
        if let Some(Placement { hash, created_ts }) = self.placement {
            writer = writer.u64(hash).u64(created_ts.0);
        }
        writer.finish()
    }

    /// Reads what [`Self::to_bytes`] wrote. The checksums of blocks are checked later, when somebody decodes them.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("encoded document", bytes);
        let (mut metadata, mut postings, mut references) = (None, Postings::default(), None);
        let (mut media_type, mut schema_revision, mut label) = (None, 0, None);
        loop {
            match reader.u8()? {
                FORMAT => break,
                WITH_METADATA => metadata = Some(metadata::decode(reader.bytes()?)?),
                WITH_POSTINGS => postings = posting::decode(reader.bytes()?)?,
                WITH_REFERENCES => references = Some(BlockReferences::read(&mut reader)?),
                WITH_MEDIA_TYPE => media_type = Some(read_media_type(&mut reader)?),
                WITH_LABEL => label = Some(parse_label(reader.text()?)?),
                WITH_SCHEMA_REVISION => schema_revision = reader.u64()?,
                other => return Err(KvError::damaged("encoded document", format!("unknown format {other}"))),
            }
        }
        let (text_bytes, nodes, content_hash) = (reader.varint()?, reader.varint()?, reader.u64()?);
        let count = reader.length()?;
        let mut blocks = Vec::with_capacity(count.min(4096));
        for _ in 0..count {
            blocks.push(reader.bytes()?.to_vec());
        }
        let placement = match reader.is_empty() {
            true => None,
            false => Some(Placement { hash: reader.u64()?, created_ts: Timestamp(reader.u64()?) }),
        };
        if !reader.is_empty() {
            return Err(KvError::damaged("encoded document", "unexpected trailing bytes after the placement"));
        }
        if references.as_ref().is_some_and(|references| references.places.len() != blocks.len()) {
            return Err(KvError::damaged("encoded document", "the block references do not match the blocks"));
        }
        Ok(Self {
            text_bytes,
            nodes,
            content_hash,
            blocks,
            references,
            placement,
            metadata,
            postings,
            media_type,
            schema_revision,
            label,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::{parse_xml, serialize::xml::to_xml};

    fn encode(xml: &str) -> EncodedDocument {
        EncodedDocument::from_xml(xml.as_bytes(), &ParseOptions::default()).unwrap()
    }

    #[test]
    fn a_document_is_read_back_as_text_and_as_tree() {
        let documents = [
            "<a/>",
            "<a xmlns=\"u\" xmlns:p=\"v\" p:i=\"1 &lt; 2\"><p:b/>text<!--c--><?t d?></a>",
            "<a><b xmlns=\"x\"><c xmlns=\"\"/></b>é日本𝄞</a>",
        ];
        for xml in documents {
            let document = encode(xml);
            assert_eq!(document.to_xml().unwrap(), xml);
            let tree = document.to_tree(None).unwrap();
            assert_eq!(to_xml(&Node::root_of(&tree)), xml);
            assert_eq!(u64::from(tree.len()), document.nodes, "{xml}");
            assert_eq!(EncodedDocument::from_bytes(&document.to_bytes()).unwrap(), document);
        }
    }

    #[test]
    fn json_is_read_back_as_json_and_queried_as_a_tree() {
        let text = r#"{"id":7.0,"tags":["a",{}],"seen":null}"#;
        let document = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
        assert!(document.is_json().unwrap());
        assert_eq!(document.to_text().unwrap(), text);
        let xml = document.to_xml().unwrap();
        assert!(xml.starts_with("<map><id type=\"number\">7.0</id>"), "{xml}");
        let again = encode(&xml);
        assert!(!again.is_json().unwrap());
        assert_eq!(again.to_text().unwrap(), xml, "XML of this form is XML");
        assert_ne!(again.content_hash, document.content_hash);
        let tree = again.to_tree(None).unwrap();
        assert_eq!(EncodedDocument::from_json_tree(&Node::root_of(&tree)).unwrap(), document);
        let tree = encode("<a/>").to_tree(None).unwrap();
        assert!(EncodedDocument::from_json_tree(&Node::root_of(&tree)).is_err());
    }

    #[test]
    fn a_placement_is_encoded_with_and_without_content() {
        let placement = Placement { hash: 7, created_ts: Timestamp(9) };
        for document in [
            EncodedDocument { placement: Some(placement), ..encode("<a>b</a>") },
            EncodedDocument::directory_entry(Placement { hash: u64::MAX, created_ts: Timestamp::ZERO }),
        ] {
            let mut bytes = document.to_bytes();
            assert_eq!(EncodedDocument::from_bytes(&bytes).unwrap(), document);
            bytes.pop();
            assert!(EncodedDocument::from_bytes(&bytes).is_err(), "cut short");
            bytes.extend([0, 0]);
            assert!(EncodedDocument::from_bytes(&bytes).is_err(), "too long");
        }
    }

    #[test]
    fn metadata_is_encoded_with_the_document() {
        let values = [("status", "paid"), ("billing:status", "")].map(|(key, value)| (key.into(), value.into()));
        for metadata in [Metadata::default(), Metadata::new(values).unwrap()] {
            let document = EncodedDocument { metadata: Some(metadata), ..encode("<a>b</a>") };
            let mut bytes = document.to_bytes();
            assert_eq!(EncodedDocument::from_bytes(&bytes).unwrap(), document);
            bytes[8] ^= 1;
            assert!(EncodedDocument::from_bytes(&bytes).is_err(), "damaged");
        }
    }

    #[test]
    fn a_long_document_is_cut_into_blocks_of_bounded_size() {
        let long = "ä".repeat(100_000);
        let items = (0..5_000).map(|i| format!("<item n=\"{i}\">{i}</item>")).collect::<String>();
        let xml = format!("<r><long>{long}</long>{items}</r>");
        let document = encode(&xml);
        assert!(document.blocks.len() > 10);
        assert!(document.blocks.iter().all(|block| block.len() <= 2 * crate::limits::BLOCK_BYTES + 64));
        assert_eq!(document.to_xml().unwrap(), xml);
        let tree = document.to_tree(None).unwrap();
        assert_eq!(tree.len(), parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap().len());
    }

    #[test]
    fn equal_content_has_equal_hashes() {
        assert_eq!(encode("<a b='1'/>").content_hash, encode("<a  b=\"1\" ></a>").content_hash);
        assert_ne!(encode("<a b='1'/>").content_hash, encode("<a b='2'/>").content_hash);
    }

    #[test]
    fn every_flipped_bit_of_a_block_is_detected() {
        let document = encode("<a xmlns:p=\"v\"><p:b i='x'>text</p:b></a>");
        let block = &document.blocks[0];
        for bit in 0..block.len() * 8 {
            let mut damaged = block.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let mut sink = XmlWriter::default();
            assert!(decode_block(&damaged, &mut sink).is_err(), "bit {bit}");
        }
    }
}
