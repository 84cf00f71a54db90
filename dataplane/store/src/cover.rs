//! Covers: copies of the indexed nodes of a version, from which a query can run without reading the document.
//!
//! ```text
//!  cover = length of the list | list | one block with the nodes and their ancestors
//!  list  = (what is kept (u8), local name) …
//! ```
//!
//! The list says of which names the cover has *every* node of the document, in any namespace. A reader that needs other
//! names, or finds no cover, reads the document. A cover is stored under the commit timestamp of its version, so it
//! is never outdated.

use crate::block::{self, DecodeError};
use crate::codec::{Reader, Writer};
use crate::document::EncodedDocument;
use crate::encode::Encoder;
use crate::kv::KvError;
use crate::limits::{COVER_BYTES_MAX, COVER_NAMES_MAX, DOCUMENT_PER_COVER_BYTES_MIN};
use crate::name_table::read_names;
use crate::projector::{Kept, Projector};
use phoenixmldb_xdm::{EventSink, QName, SinkError, Str};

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

fn flags(kept: Kept) -> u8 {
    u8::from(kept.place) | u8::from(kept.content) << 1 | u8::from(kept.attribute) << 2
}

#[derive(Clone, Copy)]
pub struct Cover<'a> {
    /// Covers with equal lists have the same names.
    pub list: &'a [u8],
    pub block: &'a [u8],
}

impl<'a> Cover<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("cover", bytes);
        Ok(Self { list: reader.bytes()?, block: reader.rest() })
    }

    /// Whether the cover has all that a reader keeps of a name.
    pub fn has(&self, wanted: &KeptName) -> Result<bool, KvError> {
        let mut reader = Reader::new("cover", self.list);
        let mut missing = flags(wanted.kept);
        while !reader.is_empty() {
            let kept = reader.u8()?;
            if reader.bytes()? == wanted.local.as_bytes() {
                missing &= !kept;
            }
        }
        Ok(missing == 0)
    }
}

/// Estimates what each name would add to a cover, and collects the names of the ancestors.
struct Survey<'a> {
    names: &'a [KeptName],
    bytes: Vec<usize>,
    ancestors: Vec<Str>,
    /// The name whose content is being measured, and the number of open elements in it.
    owner: usize,
    inside: u32,
}

/// The tags, name number and length around a value, in bytes.
const NODE_BYTES: usize = 5;

impl<'a> Survey<'a> {
    fn of(document: &EncodedDocument, names: &'a [KeptName]) -> Result<Self, DecodeError> {
        let mut survey = Self { names, bytes: vec![0; names.len()], ancestors: Vec::new(), owner: 0, inside: 0 };
        document.project(&mut Projector::new(|name| kept_in(names, name)), &mut survey)?;
        Ok(survey)
    }

    fn find(&self, name: &QName, is_kind: impl Fn(Kept) -> bool) -> Option<usize> {
        self.names.iter().position(|known| known.local == name.local && is_kind(known.kept))
    }

    fn add_content(&mut self, bytes: usize) -> Result<(), SinkError> {
        self.bytes[self.owner] += bytes + NODE_BYTES;
        Ok(())
    }

    /// The smallest names that fit together.
    fn fitting(&self, bytes_max: usize) -> Vec<KeptName> {
        let mut by_size: Vec<usize> = (0..self.names.len()).collect();
        by_size.sort_by_key(|name| self.bytes[*name]);
        let mut total = 0;
        by_size.retain(|name| {
            total += self.bytes[*name];
            total <= bytes_max
        });
        by_size.sort_unstable();
        by_size.into_iter().map(|name| self.names[name].clone()).collect()
    }
}

impl EventSink for Survey<'_> {
    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        if self.inside == 0 {
            let Some(owner) = self.find(name, |kept| kept.content) else {
                match self.find(name, |kept| kept.place) {
                    Some(place) => self.bytes[place] += NODE_BYTES,
                    None if self.ancestors.len() == COVER_NAMES_MAX || self.ancestors.contains(&name.local) => {}
                    None => self.ancestors.push(name.local.clone()),
                }
                return Ok(());
            };
            self.owner = owner;
        }
        self.inside += 1;
        self.add_content(0)
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if self.inside == 0 {
            self.owner = self.find(name, |kept| kept.attribute).unwrap_or_default();
        }
        self.add_content(value.len())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.inside = self.inside.saturating_sub(1);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.add_content(text.len())
    }

    fn comment(&mut self, text: &str) -> Result<(), SinkError> {
        self.add_content(text.len())
    }

    fn processing_instruction(&mut self, target: &str, data: &str) -> Result<(), SinkError> {
        self.add_content(target.len() + data.len())
    }
}

/// The first name in a document's first block is that of its root element.
fn root_name(document: &EncodedDocument) -> Result<Option<Str>, KvError> {
    let Some(first) = document.blocks.first() else { return Ok(None) };
    Ok(read_names(&mut block::decode(first)?)?.first().map(|(name, _)| name.local.clone()))
}

/// The cover of a document, with as many of these names as fit. `None` if it would not be much smaller than the document.
pub fn encode(document: &EncodedDocument, wanted: &[KeptName]) -> Result<Option<Vec<u8>>, DecodeError> {
    let document_bytes: usize = document.blocks.iter().map(Vec::len).sum();
    let bytes_max = COVER_BYTES_MAX.min(document_bytes / DOCUMENT_PER_COVER_BYTES_MIN);
    let survey = Survey::of(document, wanted)?;
    // The other half is for the names and the ancestors.
    let values_bytes_max = bytes_max / 2;
    let mut names = survey.fitting(values_bytes_max);
    if !names.iter().any(|name| name.kept.content || name.kept.attribute) {
        return Ok(None);
    }
    let ancestors = if names.len() == wanted.len() {
        survey.ancestors
    } else {
        // A name may have been measured as the content of one that is left out.
        let smaller = Survey::of(document, &names)?;
        if smaller.bytes.iter().sum::<usize>() > values_bytes_max {
            return Ok(None);
        }
        smaller.ancestors
    };
    // Queries step through the ancestors by name, so they need all elements with those names.
    let root = root_name(document)?.filter(|root| !ancestors.contains(root));
    names.extend(ancestors.into_iter().chain(root).map(|local| KeptName { local, kept: Kept::PLACE }));
    let mut encoder = Encoder::new(document.is_json()?);
    document.project(&mut Projector::new(|name| kept_in(&names, name)), &mut encoder)?;
    let Ok([block]) = <[Vec<u8>; 1]>::try_from(encoder.take_blocks()) else { return Ok(None) };
    let write = |list: Writer, name: &KeptName| list.u8(flags(name.kept)).bytes(name.local.as_bytes());
    let list = names.iter().fold(Writer::with_capacity(bytes_max), write).finish();
    let cover = Writer::with_capacity(list.len() + block.len() + 2).bytes(&list).raw(&block).finish();
    Ok(Some(cover).filter(|cover| cover.len() <= bytes_max))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encode::decode_block;
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::serialize::xml::XmlWriter;

    fn name(local: &str, kept: Kept) -> KeptName {
        KeptName { local: local.into(), kept }
    }

    /// The cover of a document with this content and a long note, for the elements `v` and `w` and the attribute `k`.
    fn cover_of(content: &str) -> Option<Vec<u8>> {
        let text = format!("<r>{content}<note>{}</note></r>", "n".repeat(4_000));
        let document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
        encode(&document, &[name("v", Kept::CONTENT), name("w", Kept::CONTENT), name("k", Kept::ATTRIBUTE)]).unwrap()
    }

    fn xml(cover: Cover<'_>) -> String {
        let mut writer = XmlWriter::default();
        decode_block(cover.block, &mut writer).unwrap();
        writer.into_text()
    }

    #[test]
    fn a_cover_has_all_nodes_of_the_names_that_it_lists() {
        let bytes = cover_of("<o k='1'><v>7</v><x/></o><o/>").unwrap();
        let cover = Cover::decode(&bytes).unwrap();
        assert_eq!(xml(cover), r#"<r><o k="1"><v>7</v></o><o/></r>"#);
        let has = |local, kept| cover.has(&name(local, kept)).unwrap();
        assert!(has("v", Kept::CONTENT) && has("v", Kept::PLACE) && has("o", Kept::PLACE) && has("r", Kept::PLACE));
        assert!(has("w", Kept::CONTENT), "it knows that there is none");
        assert!(!has("o", Kept::CONTENT) && !has("x", Kept::PLACE) && !has("v", Kept::ATTRIBUTE));
    }

    #[test]
    fn a_large_value_is_left_out_and_the_others_stay() {
        let bytes = cover_of(&format!("<v>7</v><w>{}</w>", "w".repeat(COVER_BYTES_MAX))).unwrap();
        let cover = Cover::decode(&bytes).unwrap();
        assert_eq!(xml(cover), "<r><v>7</v></r>");
        assert!(!cover.has(&name("w", Kept::CONTENT)).unwrap() && !cover.has(&name("w", Kept::PLACE)).unwrap());
    }

    #[test]
    fn there_is_no_cover_that_saves_little() {
        assert_eq!(cover_of(&format!("<o><v>1</v></o>{}", "<o/>".repeat(COVER_BYTES_MAX))), None);
        let small = EncodedDocument::from_xml(b"<r><v>1</v></r>", &ParseOptions::default()).unwrap();
        assert_eq!(encode(&small, &[name("v", Kept::CONTENT)]).unwrap(), None);
    }
}
