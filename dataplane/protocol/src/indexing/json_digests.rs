//! Identifies JSON objects by their members, in any order, for the claims of value directories.

use phoenixmldb_xdm::atomic::json_number;
use phoenixmldb_xdm::json_values::JsonValue;
use sha2::{Digest, Sha256};

/// No UTF-8 text begins with this byte, so an object never has the digest of a string.
const NOT_TEXT: u8 = 0xFF;

/// Follows the elements of a JSON document that are claimed, and those within them.
#[derive(Default)]
pub(super) struct JsonDigests {
    open: Vec<Open>,
}

struct Open {
    text_from: usize,
    /// The digests of its members or items, each with its name.
    children: Vec<[u8; 32]>,
}

impl JsonDigests {
    pub(super) fn start_element(&mut self, is_claimed: bool, text_from: usize) {
        if is_claimed || !self.open.is_empty() {
            self.open.push(Open { text_from, children: Vec::new() });
        }
    }

    /// Where the text of the innermost element begins, if that element is followed.
    pub(super) fn text_from(&self) -> Option<usize> {
        self.open.last().map(|open| open.text_from)
    }

    /// Returns the digest of the element that ends, if it is an object.
    pub(super) fn end_element(&mut self, name: &str, value: Option<JsonValue>, text: &str) -> Option<[u8; 32]> {
        let mut children = self.open.pop()?.children;
        let is_object = value == Some(JsonValue::Object);
        if is_object {
            children.sort_unstable();
        } else if self.open.is_empty() {
            return None;
        }
        let of =
            |kind: u8, content: &[u8]| Sha256::new().chain_update([NOT_TEXT, kind]).chain_update(content).finalize();
        let digest = match value {
            None => of(0, text.as_bytes()),
            Some(JsonValue::Number) => of(1, json_number::canonical(&text.into()).as_bytes()),
            Some(JsonValue::Boolean(_) | JsonValue::Null) => of(2, text.as_bytes()),
            Some(JsonValue::Array) => of(3, children.as_flattened()),
            Some(JsonValue::Object) => of(4, children.as_flattened()),
        };
        if let Some(parent) = self.open.last_mut() {
            parent.children.push(Sha256::new().chain_update(digest).chain_update(name).finalize().into());
        }
        is_object.then(|| digest.into())
    }
}
