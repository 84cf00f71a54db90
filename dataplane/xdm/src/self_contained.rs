//! The text of a document that was parsed with its external files, in a form that no longer needs them.

use crate::events::Discard;
use crate::serialize::xml::{document_to_xml, to_xml};
use crate::{Node, ParseOptions, parse_into};

/// Keeps the document type declaration, unless its internal subset uses parameter entities that only another file declares.
#[must_use]
pub fn self_contained(root: &Node) -> Vec<u8> {
    let text = document_to_xml(root).into_bytes();
    let stands_alone = parse_into(&text, &ParseOptions::default(), &mut Discard).is_ok();
    if stands_alone { text } else { to_xml(root).into_bytes() }
}
