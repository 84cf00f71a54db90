//! Identifies elements that consist of elements, for the claims of unique indexes. Their text alone would not tell
//! `<shop>1</shop><no>23</no>` from `<shop>12</shop><no>3</no>`.

use phoenixmldb_xdm::QName;
use sha2::{Digest, Sha256};

/// No UTF-8 text begins with this byte, and no digest of a JSON object.
const NOT_TEXT: u8 = 0xFE;

/// Follows the elements of an XML document that are claimed, and those within them.
#[derive(Default)]
pub(super) struct XmlDigests {
    open: Vec<Open>,
}

#[derive(Default)]
struct Open {
    /// Covers its text and child elements so far. An outermost element needs none, and most have no children.
    content: Sha256,
    /// It has a text child other than whitespace.
    has_text: bool,
    attributes: Vec<[u8; 32]>,
    /// Covers its child elements so far. `None`: it has none.
    children: Option<Sha256>,
}

fn named(name: &QName) -> Sha256 {
    Sha256::new().chain_update(&*name.uri).chain_update([0]).chain_update(&*name.local).chain_update([0])
}

impl XmlDigests {
    pub(super) fn start_element(&mut self, is_claimed: bool) {
        if is_claimed || !self.open.is_empty() {
            self.open.push(Open::default());
        }
    }

    pub(super) fn attribute(&mut self, name: &QName, value: &str) {
        // An element's own attributes are no part of its value.
        if let [_, .., open] = self.open.as_mut_slice() {
            open.attributes.push(named(name).chain_update(value).finalize().into());
        }
    }

    pub(super) fn text(&mut self, text: &str) {
        if let [ancestors @ .., open] = self.open.as_mut_slice() {
            open.has_text |= !text.trim_ascii().is_empty();
            if !ancestors.is_empty() {
                open.content.update(text);
            }
        }
    }

    /// Returns the digest of the element that ends, if it has child elements and no text of its own.
    pub(super) fn end_element(&mut self, name: &QName) -> Option<[u8; 32]> {
        let Open { content, has_text, mut attributes, children } = self.open.pop()?;
        let structure: Option<[u8; 32]> = children.filter(|_| !has_text).map(|children| children.finalize().into());
        if let Some(parent) = self.open.last_mut() {
            attributes.sort_unstable();
            let digest = named(name)
                .chain_update(Sha256::digest(attributes.as_flattened()))
                .chain_update(structure.unwrap_or_else(|| content.finalize().into()))
                .finalize();
            parent.content.update([0]);
            parent.content.update(digest);
            parent.children.get_or_insert_with(|| Sha256::new_with_prefix([NOT_TEXT])).update(digest);
        }
        structure
    }
}
