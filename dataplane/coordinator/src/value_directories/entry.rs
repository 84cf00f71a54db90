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
use phoenixmldb_types::{DocumentName, MapContainer, MediaType, Metadata, Timestamp, ValueDirectory};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use std::sync::Arc;

/// The key of the holder in the metadata of an entry.
const HOLDER: &str = "holder";

/// What precedes the holder in the media type of an entry. Metadata takes a block of its own, which doubles the keys that a
/// directory writes and compacts, so it serves only outdated directories and names that are too long for a media type.
const HOLDER_TYPE: &str = "x/entry;holder=";

/// What the names of all entries of a directory begin with.
pub(super) fn directory_prefix(directory: &ValueDirectory) -> String {
    entry_prefix(directory.number)
}

pub fn bucket_prefix(directory: &ValueDirectory, bucket: Group) -> String {
    format!("{:x}/{:016x}/", directory.number, bucket.hash())
}

/// The hash that places the entries with this name or bucket prefix.
pub fn hash_of(container: &MapContainer, entry: &str) -> u64 {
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
fn seal(value: &ValueKey, holder: &DocumentName) -> Option<String> {
    let mut text = holder.as_str().as_bytes().to_vec();
    let nonce: [u8; NONCE_LEN] = *short_hash(&[&value.digest[..], &text].concat()).first_chunk()?;
    cipher(value).seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text).ok()?;
    Some(BASE64_STANDARD.encode([&nonce[..], &text].concat()))
}

fn with_holder(entry: EncodedDocument, sealed: String, is_current: bool) -> EncodedDocument {
    match is_current.then(|| MediaType::parse(&[HOLDER_TYPE, &sealed].concat())) {
        Some(Ok(media_type)) => EncodedDocument { media_type: Some(media_type), ..entry },
        Some(Err(_)) | None => EncodedDocument { metadata: Metadata::new([(HOLDER.to_owned(), sealed)]).ok(), ..entry },
    }
}

/// The document that an entry of a unique index names.
pub(super) fn holder_of(value: &ValueKey, entry: &EncodedDocument) -> Option<DocumentName> {
    // The metadata may be that of an earlier version.
    let text = match &entry.media_type {
        Some(media_type) => media_type.as_str().strip_prefix(HOLDER_TYPE)?,
        None => entry.metadata.as_ref()?.values().get(HOLDER)?.as_str(),
    };
    let mut sealed = BASE64_STANDARD.decode(text).ok()?;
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
        let change = Change::Put(match self.value.is_exclusive.then(|| seal(&self.value, &self.document)).flatten() {
            Some(sealed) => with_holder(entry, sealed, self.directory.is_current()),
            None => entry,
        });
        EntryChange { change, ..EntryChange::deletion(self.container, name) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_value_reveals_the_holder() {
        let value = |byte| ValueKey { bucket: Group::default(), digest: [byte; 32], is_exclusive: true };
        let longest = phoenixmldb_types::limits::DOCUMENT_NAME_BYTES_MAX / 2;
        for (letters, is_current, has_metadata) in [(9, true, false), (9, false, true), (longest, true, true)] {
            let holder = DocumentName::parse(&"ü".repeat(letters)).unwrap();
            let entry = EncodedDocument::directory_entry(Placement { hash: 1, created_ts: Timestamp::ZERO });
            let entry = with_holder(entry, seal(&value(1), &holder).unwrap(), is_current);
            assert_eq!(entry.metadata.is_some(), has_metadata);
            assert_eq!([1, 2].map(|byte| holder_of(&value(byte), &entry)), [Some(holder), None]);
        }
    }
}
