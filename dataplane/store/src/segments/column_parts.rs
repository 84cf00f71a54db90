//! Stores the parts of a segment with columns, whose contents are opaque here. Small neighbors are bundled under one key.

use super::keys::{IndexKeys, Part};
use super::writer::{EncodedPart, document_parts};
use crate::block;
use crate::codec::Writer;
use crate::kv::{Cf, KvError, Snapshot};
use crate::limits::{BUNDLE_PARTS_MAX, BUNDLED_PART_BYTES_MAX};
use bytes::Bytes;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeMap;

/// The kind of a part, and the number of its path.
pub type PartKey = [u8; 3];

const fn bundle_of([kind, high, low]: PartKey) -> PartKey {
    [kind, high, low - low % BUNDLE_PARTS_MAX]
}

/// The keys and values of a segment with the columns of these documents.
#[must_use]
pub fn encode(documents: Vec<DocumentName>, columns: BTreeMap<PartKey, Vec<u8>>) -> Vec<EncodedPart> {
    let mut parts = document_parts(&Vec::from_iter(documents.into_iter().map(|name| (name, Writer::new()))));
    let mut bundles: BTreeMap<PartKey, Writer> = BTreeMap::new();
    for (key, content) in columns {
        if content.len() > BUNDLED_PART_BYTES_MAX {
            parts.push((Part::Column.key(&key), block::encode(&content)));
        } else {
            let bundle = bundles.entry(bundle_of(key)).or_default();
            *bundle = std::mem::take(bundle).u8(key[2]).bytes(&content);
        }
    }
    parts.extend(bundles.iter().map(|(key, bundle)| (Part::Bundle.key(key), block::encode(bundle.as_bytes()))));
    parts
}

/// The verified content of a part.
pub fn get(snapshot: &dyn Snapshot, keys: &IndexKeys, segment: u64, key: PartKey) -> Result<Bytes, KvError> {
    if let Some(stored) = snapshot.get(Cf::Index, &keys.part(segment, &Part::Column.key(&key)))? {
        return Ok(stored.slice_ref(block::decode(&stored)?.rest()));
    }
    if let Some(stored) = snapshot.get(Cf::Index, &keys.part(segment, &Part::Bundle.key(&bundle_of(key))))? {
        let mut bundle = block::decode(&stored)?;
        while !bundle.is_empty() {
            let is_wanted = bundle.u8()? == key[2];
            let content = bundle.bytes()?;
            if is_wanted {
                return Ok(stored.slice_ref(content));
            }
        }
    }
    Err(KvError::damaged("column", "a part of a segment is missing"))
}
