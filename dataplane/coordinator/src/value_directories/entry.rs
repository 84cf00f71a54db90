//! An entry of a value directory.
//!
//! ```text
//!  shared value      DIRECTORY/BUCKET/hash of the document's name
//!  exclusive value   DIRECTORY/BUCKET/hash of the whole value     two claims write the same entry, and so conflict
//! ```
//!
//! A purge cannot find the entries of a document's earlier values, so an entry shows neither the value nor the name. That of a
//! unique index has the name encrypted with a hash of the value, which whoever claims the value knows.

use crate::change::DocumentKey;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use phoenixmldb_shard::Change;
use phoenixmldb_store::posting::{ClaimSource, Group, ValueKey};
use phoenixmldb_store::{EncodedDocument, Placement};
use phoenixmldb_types::value_directory::{entry_prefix, placing_part};
use phoenixmldb_types::{DocumentName, MapContainer, Metadata, Timestamp, ValueDirectory};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use std::sync::Arc;

const HOLDER: &str = "holder";

/// What the names of all entries of a directory begin with.
pub(super) fn directory_prefix(directory: &ValueDirectory) -> String {
    entry_prefix(directory.number)
}

pub(super) fn bucket_prefix(directory: &ValueDirectory, bucket: Group) -> String {
    format!("{:x}/{:016x}/", directory.number, bucket.hash())
}

/// The hash that places the entries with this name or bucket prefix.
pub(super) fn hash_of(container: &MapContainer, entry: &str) -> u64 {
    container.partitioner().hash(placing_part(entry))
}

pub(super) fn short_hash(bytes: &[u8]) -> [u8; 16] {
    *digest(&SHA256, bytes).as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}

pub(super) fn name_of(directory: &ValueDirectory, value: &ValueKey, document: &DocumentName) -> DocumentName {
    let last = short_hash(if value.is_exclusive { &value.digest } else { document.as_str().as_bytes() });
    DocumentName::nearest(&format!("{}{:032x}", bucket_prefix(directory, value.bucket), u128::from_be_bytes(last)))
}

fn cipher(value: &ValueKey) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &value.digest).expect("the key has 32 bytes"))
}

/// The nonce follows from the text, so it repeats only with it.
fn seal(value: &ValueKey, holder: &DocumentName) -> Option<Metadata> {
    let mut text = holder.as_str().as_bytes().to_vec();
    let nonce: [u8; NONCE_LEN] = *short_hash(&[&value.digest[..], &text].concat()).first_chunk()?;
    cipher(value).seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text).ok()?;
    Metadata::new([(HOLDER.to_owned(), BASE64_STANDARD.encode([&nonce[..], &text].concat()))]).ok()
}

/// The document that an entry of a unique index names.
pub(super) fn holder_of(value: &ValueKey, entry: &EncodedDocument) -> Option<DocumentName> {
    let mut sealed = BASE64_STANDARD.decode(entry.metadata.as_ref()?.values().get(HOLDER)?).ok()?;
    let (nonce, text) = sealed.split_first_chunk_mut()?;
    let name = cipher(value).open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), text).ok()?;
    DocumentName::parse(str::from_utf8(name).ok()?).ok()
}

/// A write of one entry.
#[derive(Clone, Debug)]
pub(crate) struct EntryChange {
    pub(crate) key: DocumentKey,
    /// The hash of its bucket, which decides its shard.
    pub(crate) hash: u64,
    pub(crate) change: Change,
}

impl EntryChange {
    pub(super) fn deletion(container: &MapContainer, name: DocumentName) -> Self {
        let hash = hash_of(container, name.as_str());
        Self { key: DocumentKey { container: container.id.value_directories(), name }, hash, change: Change::Delete }
    }
}

/// A value that a document has, or is about to get.
#[derive(Clone)]
pub(super) struct Wanted<'a> {
    pub(super) container: &'a MapContainer,
    pub(super) directory: &'a ValueDirectory,
    pub(super) value: ValueKey,
    pub(super) source: Option<Arc<ClaimSource>>,
    pub(super) document: DocumentName,
    pub(super) document_hash: u64,
}

impl Wanted<'_> {
    pub(super) fn name(&self) -> DocumentName {
        name_of(self.directory, &self.value, &self.document)
    }

    /// `name` is that of its entry.
    pub(super) fn put_as(&self, name: DocumentName) -> EntryChange {
        let entry =
            EncodedDocument::directory_entry(Placement { hash: self.document_hash, created_ts: Timestamp::ZERO });
        let metadata = self.value.is_exclusive.then(|| seal(&self.value, &self.document)).flatten();
        let change = Change::Put(EncodedDocument { metadata, ..entry });
        EntryChange { change, ..EntryChange::deletion(self.container, name) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_reveals_the_holder() {
        let value = |byte| ValueKey { bucket: Group::default(), digest: [byte; 32], is_exclusive: true };
        let holder = DocumentName::parse(&"ü".repeat(phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX / 2)).unwrap();
        let entry = EncodedDocument::directory_entry(Placement { hash: 1, created_ts: Timestamp::ZERO });
        let entry = EncodedDocument { metadata: seal(&value(1), &holder), ..entry };
        assert_eq!([1, 2].map(|byte| holder_of(&value(byte), &entry)), [Some(holder), None]);
    }
}
