//! Blocks with the document type declaration of a document. They come behind those with its content.
//!
//! ```text
//!  payload of such a block = 1 | empty prefix, namespace, a piece of the text          one name, and no events
//!  text = nodes before the declaration | "standalone" if the document declares it | <!DOCTYPE …>
//! ```

use crate::block;
use crate::codec::{Reader, Writer};
use crate::kv::KvError;
use phoenixmldb_xdm::{Doctype, Str};

const NAMESPACE: &str = "urn:phoenixmldb:doctype";

/// What the payload begins with: the number of names, an empty prefix, and [`NAMESPACE`] with its length.
const BEGINNING: &[u8] = b"\x01\x00\x17urn:phoenixmldb:doctype";

const STANDALONE: &str = "standalone";

/// The payloads of the blocks with a declaration.
pub(crate) fn payloads(doctype: &Doctype) -> Vec<Vec<u8>> {
    let standalone = if doctype.stands_alone { STANDALONE } else { "" };
    let text = format!("{} {standalone}{}", doctype.nodes_before, doctype.text);
    let payload = |piece: &str| {
        let writer = Writer::new().varint(1).bytes(b"").bytes(NAMESPACE.as_bytes());
        writer.bytes(piece.as_bytes()).finish()
    };
    block::pieces(&text).map(payload).collect()
}

/// Whether a block has a piece of a declaration. Blocks with content have events behind their names.
pub(crate) fn has_piece(block: &[u8]) -> bool {
    let Some(behind) = block::payload(block).and_then(|payload| payload.strip_prefix(BEGINNING)) else { return false };
    let mut reader = Reader::new("block", behind);
    reader.bytes().is_ok() && reader.is_empty()
}

/// Splits the blocks of a document into those with its content, and those with its declaration.
pub(crate) fn split(blocks: &[Vec<u8>]) -> (&[Vec<u8>], &[Vec<u8>]) {
    let last = blocks.iter().rposition(|block| !has_piece(block));
    blocks.split_at(last.map_or(0, |last| last + 1))
}

/// Reads the declaration from its blocks; `None` without any.
pub(crate) fn decode(blocks: &[Vec<u8>]) -> Result<Option<Doctype>, KvError> {
    if blocks.is_empty() {
        return Ok(None);
    }
    let mut text = String::new();
    for block in blocks {
        let mut reader = block::decode(block)?;
        reader.length()?;
        let (_prefix, _namespace) = (reader.text()?, reader.text()?);
        text.push_str(reader.text()?);
    }
    let damaged = || KvError::damaged("document type declaration", "invalid start of declaration");
    let (before, declaration) = text.split_at(text.find('<').ok_or_else(damaged)?);
    let (nodes_before, standalone) = before.split_once(' ').ok_or_else(damaged)?;
    Ok(Some(Doctype {
        text: Str::from(declaration),
        nodes_before: nodes_before.parse().map_err(|_| damaged())?,
        stands_alone: standalone == STANDALONE,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EncodedDocument;
    use crate::encode::decode_block;
    use crate::limits::DOCTYPE_BYTES_MAX;
    use phoenixmldb_xdm::serialize::xml::XmlWriter;
    use phoenixmldb_xdm::{ParseOptions, parse_xml};

    fn encode(text: &str) -> EncodedDocument {
        EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap()
    }

    #[test]
    fn a_document_keeps_its_doctype() {
        let long: String = (0..5_000).map(|n| format!("<!ENTITY größe{n} '{n}'>\n")).collect();
        let texts = [
            "<!DOCTYPE html><html/>".to_owned(),
            "<!--1--><!DOCTYPE a PUBLIC \"p\" 's' [<!ATTLIST a i ID #IMPLIED>]><!--2--><a i=\"x\"/>".to_owned(),
            "<?xml version=\"1.0\" standalone=\"yes\"?><!DOCTYPE a><a/>".to_owned(),
            format!("<!DOCTYPE a [{long}]><a/>"),
            // Content that looks like a declaration in its first bytes.
            "<x xmlns=\"urn:phoenixmldb:doctype\"/>".to_owned(),
        ];
        for text in texts {
            let document = encode(&text);
            assert_eq!(document.to_xml().unwrap(), text);
            assert_eq!(document.to_text().unwrap(), text);
            assert_eq!(EncodedDocument::from_bytes(&document.to_bytes()).unwrap(), document);
            let (tree, parsed) =
                (document.to_tree(None).unwrap(), parse_xml(text.as_bytes(), &ParseOptions::default()));
            assert_eq!(tree.doctype(), parsed.unwrap().doctype());
            assert_eq!(u64::from(tree.len()), document.nodes);
            assert!(document.blocks.iter().all(|block| block.len() <= 2 * crate::limits::BLOCK_BYTES));
        }
    }

    #[test]
    fn a_doctype_is_a_part_of_the_content_and_changes_no_other_part() {
        let (plain, declared) = (encode("<a/>"), encode("<!DOCTYPE a><a/>"));
        assert_ne!(plain.content_hash, declared.content_hash);
        assert_ne!(declared.content_hash, encode("<!DOCTYPE a SYSTEM 'a'><a/>").content_hash);
        assert_eq!(declared.content_hash, encode("<!DOCTYPE a><a></a>").content_hash);
        assert_eq!((split(&declared.blocks).0, plain.nodes), (&plain.blocks[..], declared.nodes));
        let text = "<!DOCTYPE ids [<!ATTLIST a i ID #IMPLIED>]>";
        let apart = EncodedDocument::from_xml_declared("<a i=\"x\"/>", text).unwrap();
        assert_eq!((apart.to_xml().unwrap().as_str(), apart.text_bytes), ("<a i=\"x\"/>", 10));
        assert!(apart.to_tree(None).unwrap().is_id(2));
    }

    #[test]
    fn a_block_with_a_doctype_has_no_events() {
        let document = encode("<!DOCTYPE a [<!ENTITY e 'x'>]><a>&e;</a>");
        let mut writer = XmlWriter::default();
        document.blocks.iter().for_each(|block| decode_block(block, &mut writer).unwrap());
        assert_eq!(writer.into_text(), "<a>x</a>");
    }

    #[test]
    fn damage_to_a_doctype_is_detected() {
        let document = encode("<!DOCTYPE a><a/>");
        let last = document.blocks.len() - 1;
        for bit in 0..document.blocks[last].len() * 8 {
            let mut damaged = document.clone();
            damaged.blocks[last][bit / 8] ^= 1 << (bit % 8);
            assert!(damaged.to_xml().is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_doctype_beyond_the_bound_is_refused() {
        let document = |bytes: usize| {
            let text = format!("<!DOCTYPE a [<!--{}-->]><a/>", " ".repeat(bytes - "<!DOCTYPE a [<!---->]>".len()));
            EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default())
        };
        assert!(document(DOCTYPE_BYTES_MAX).is_ok());
        let refused = document(DOCTYPE_BYTES_MAX + 1).unwrap_err().message;
        assert!(refused.contains("8388609 bytes, which exceeds the limit of 8388608"), "{refused}");
    }
}
