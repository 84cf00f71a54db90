//! Writes a document as text block by block, so that neither its blocks nor its text are ever in memory as a whole.

use crate::block::DecodeError;
use crate::doctype;
use crate::document::EncodedDocument;
use crate::encode::decode_block;
use phoenixmldb_xdm::EventSink;
use phoenixmldb_xdm::json::JsonWriter;
use phoenixmldb_xdm::serialize::xml::XmlWriter;

pub enum TextWriter {
    Xml(XmlWriter),
    Json(JsonWriter),
}

impl TextWriter {
    /// `document` needs only the blocks with its document type declaration.
    pub fn new(document: &EncodedDocument, as_json: bool) -> Result<Self, DecodeError> {
        if as_json {
            return Ok(Self::Json(JsonWriter::default()));
        }
        let mut writer = XmlWriter::default();
        if let Some(doctype) = doctype::decode(doctype::split(&document.blocks).1)? {
            writer.doctype(&doctype)?;
        }
        Ok(Self::Xml(writer))
    }

    /// Returns the text of the next blocks.
    pub fn write(&mut self, blocks: &[Vec<u8>]) -> Result<String, DecodeError> {
        match self {
            Self::Xml(writer) => {
                blocks.iter().try_for_each(|block| decode_block(block, writer))?;
                Ok(writer.take_text())
            }
            Self::Json(writer) => {
                blocks.iter().try_for_each(|block| decode_block(block, writer))?;
                Ok(writer.take_text()?)
            }
        }
    }
}
