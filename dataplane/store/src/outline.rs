//! Outlines of blocks, by which a reader leaves out those that have nothing for it.
//!
//! ```text
//!  block       …</b></a><a><b>2</b></a><a><b>3      names: a, b
//!  stand-in    </b></a><a><b>                       leaves the same elements open
//! ```
//!
//! A stand-in is a block too. So whoever keeps only some elements of a document gets the same from either, and need not know which
//! it was given.

use crate::block;
use crate::encode::{Encoder, Tag, read_event};
use crate::kv::KvError;
use crate::name_table::read_names;
use phoenixmldb_xdm::QName;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Stands for a name in outlines and between nodes. Two names with the same hash only cost a block that was not needed.
#[must_use]
pub fn name_hash(name: &QName) -> u64 {
    xxh3_64_with_seed(name.local.as_bytes(), xxh3_64(name.uri.as_bytes()))
}

#[derive(Debug)]
pub struct Outline {
    /// Of the elements and attributes that begin in the block.
    names: Vec<u64>,
    /// How many elements of earlier blocks end in it.
    ended: u32,
    /// The elements that it leaves open, the outermost first.
    begun: Vec<u64>,
    /// A JSON document begins in the block.
    begins_json: bool,
    /// `None`: it would be no shorter than the block.
    stand_in: Option<Vec<u8>>,
}

impl Outline {
    /// Error: the block is damaged.
    pub fn of(block: &[u8]) -> Result<Self, KvError> {
        let mut reader = block::decode(block)?;
        let names = read_names(&mut reader)?;
        // The events of the stand-in, and where those of each open element begin.
        let (mut events, mut open, mut ended) = (Vec::new(), Vec::new(), 0);
        while !reader.is_empty() {
            let event @ (tag, ..) = read_event(&mut reader, &names)?;
            match tag {
                Tag::StartElement => open.push(events.len()),
                Tag::EndElement => match open.pop() {
                    Some(begun) => {
                        events.truncate(begun);
                        continue;
                    }
                    None => ended += 1,
                },
                Tag::StartDocument | Tag::StartJson | Tag::EndDocument | Tag::Namespace => {}
                Tag::Attribute | Tag::IdAttribute | Tag::Text | Tag::Comment | Tag::ProcessingInstruction => continue,
                Tag::Bytes => continue,
            }
            events.push(event);
        }
        let mut encoder = Encoder::default();
        events.iter().for_each(|(tag, name, values)| encoder.copy_event(*tag, *name, values));
        let mut blocks = encoder.take_blocks();
        // Without any event: a table of no names.
        let stand_in = blocks.pop().unwrap_or_else(|| block::encode(&[0]));
        Ok(Self {
            names: names.iter().map(|(name, _)| name_hash(name)).collect(),
            ended,
            begun: open.iter().filter_map(|at| events[*at].1).map(|(name, _)| name_hash(name)).collect(),
            begins_json: events.iter().any(|(tag, ..)| matches!(tag, Tag::StartJson)),
            stand_in: Some(stand_in).filter(|stand_in| blocks.is_empty() && stand_in.len() < block.len()),
        })
    }

    /// Memory that the outline takes, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let stand_in = self.stand_in.as_ref().map_or(0, Vec::capacity);
        size_of::<Self>() + size_of_val(&self.names[..]) + size_of_val(&self.begun[..]) + stand_in
    }
}

/// What a reader keeps of a document, and where in the document it is. Names are given by [`name_hash`].
#[derive(Clone, Debug, Default)]
pub struct WantedNames {
    /// All elements and attributes that it keeps.
    pub names: Vec<u64>,
    /// Those of the elements that it keeps with their content.
    pub contents: Vec<u64>,
    /// How many elements are open in such content, the kept one included.
    pub inside: u32,
}

/// What a reader keeps of documents whose format it learns only from their first block.
#[derive(Debug)]
pub struct WantedByFormat {
    pub xml: WantedNames,
    /// It includes all that is kept of XML.
    pub json: WantedNames,
}

impl WantedByFormat {
    /// What is wanted of the document that begins with this block.
    #[must_use]
    pub const fn of(&self, first: &Outline) -> &WantedNames {
        if first.begins_json { &self.json } else { &self.xml }
    }
}

impl WantedNames {
    /// What can take the place of the next block; `None`: the reader needs the block.
    #[must_use]
    pub fn stand_in<'o>(&self, outline: &'o Outline) -> Option<&'o [u8]> {
        let is_needed = self.inside > 0 || outline.names.iter().any(|name| self.names.contains(name));
        outline.stand_in.as_deref().filter(|_| !is_needed)
    }

    /// Goes on to the block behind this one.
    pub fn pass(&mut self, outline: &Outline) {
        self.inside = self.inside.saturating_sub(outline.ended);
        for name in &outline.begun {
            self.inside = self.inside.saturating_add(u32::from(self.inside > 0 || self.contents.contains(name)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EncodedDocument;
    use phoenixmldb_xdm::ParseOptions;

    /// The text that a reader of `w` with its content gets, and how many blocks that takes.
    fn read(text: &str) -> (String, usize) {
        let mut document = EncodedDocument::from_xml(text.as_bytes(), &ParseOptions::default()).unwrap();
        let names = vec![name_hash(&QName::local("w"))];
        let (mut wanted, mut needed) = (WantedNames { contents: names.clone(), names, inside: 0 }, 0);
        for block in &mut document.blocks {
            let outline = Outline::of(block).unwrap();
            match wanted.stand_in(&outline) {
                Some(stand_in) => *block = stand_in.to_vec(),
                None => needed += 1,
            }
            wanted.pass(&outline);
        }
        (document.to_xml().unwrap(), needed)
    }

    #[test]
    fn only_blocks_with_wanted_names_or_content_are_needed() {
        let (others, long) = ("<a k='1'><b>some text</b></a>".repeat(10_000), "x".repeat(100_000));
        let (text, needed) = read(&format!("<r>{others}<p:n xmlns:p='u'>{others}<w>1</w>{long}</p:n>{others}</r>"));
        assert_eq!(needed, 1);
        let (before, behind) = text.split_once("<w>1</w>").unwrap();
        assert!(before.contains("<p:n xmlns:p=\"u\">") && behind.contains("</p:n>") && behind.ends_with("</r>"));

        let content = format!("<w>{others}<w/>{long}</w>").replace('\'', "\"");
        let (text, _) = read(&format!("<r>{others}{content}{others}</r>"));
        assert!(text.contains(&content) && text.len() < content.len() + others.len());
    }

    #[test]
    fn the_first_block_decides_what_is_wanted() {
        let json = WantedNames { contents: vec![1], ..WantedNames::default() };
        let wanted = WantedByFormat { xml: WantedNames::default(), json };
        for (text, contents) in [("<a/>", 0), (r#"{"a": 1}"#, 1)] {
            let document = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
            assert_eq!(wanted.of(&Outline::of(&document.blocks[0]).unwrap()).contents.len(), contents, "{text}");
        }
    }

    #[test]
    fn a_damaged_block_has_no_outline() {
        assert!(Outline::of(&block::encode(&[0, 99])).is_err(), "an event that is not known");
        assert!(Outline::of(&block::encode(&[0, Tag::StartElement as u8, 0])).is_err(), "a name that is not there");
    }
}
