//! Hashes of write requests, which distinguish a retry from a different write with the same write id.
//!
//! Attempts of one write can reach nodes of different releases, so the hash covers only what the client sent, and its
//! layout must not change. It guards against mistakes, not attacks: a client can only mislead itself.

use phoenixmldb_shard::SessionStamp;
use phoenixmldb_types::{Label, Metadata};
use xxhash_rust::xxh3::Xxh3;

#[derive(Clone)]
pub struct Fingerprint(Xxh3);

impl Fingerprint {
    /// `operation` keeps the fingerprints of different kinds of request apart.
    pub fn of(operation: &str) -> Self {
        let mut fingerprint = Self(Xxh3::new());
        fingerprint.field(operation);
        fingerprint
    }

    pub fn field(&mut self, value: impl AsRef<[u8]>) -> &mut Self {
        let value = value.as_ref();
        self.0.update(&(value.len() as u64).to_be_bytes());
        self.0.update(value);
        self
    }

    pub(crate) fn flag(&mut self, value: bool) -> &mut Self {
        self.field([u8::from(value)])
    }

    pub fn number(&mut self, value: Option<u64>) -> &mut Self {
        self.flag(value.is_some()).field(value.unwrap_or(0).to_be_bytes())
    }

    pub fn metadata(&mut self, metadata: Option<&Metadata>) -> &mut Self {
        self.number(metadata.map(|metadata| metadata.values().len() as u64));
        for (key, value) in metadata.into_iter().flat_map(Metadata::values) {
            self.field(key).field(value);
        }
        self
    }

    /// Adds nothing without a label, as in releases that had none.
    pub(crate) fn label(&mut self, label: Option<&Label>) -> &mut Self {
        match label {
            Some(label) => self.field("label").field(label.as_str()),
            None => self,
        }
    }

    /// Appends to the last field, which has no length so that it can arrive in pieces of any size.
    pub(crate) fn content(&mut self, piece: &[u8]) -> &mut Self {
        self.0.update(piece);
        self
    }

    pub fn finish(&self) -> u64 {
        self.0.digest()
    }
}

/// Adds the fingerprint to a stamp. It is computed only if there is a stamp.
pub(crate) fn stamped(stamp: Option<SessionStamp>, fingerprint: impl FnOnce() -> u64) -> Option<SessionStamp> {
    stamp.map(|stamp| SessionStamp { fingerprint: Some(fingerprint()), ..stamp })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_boundaries_count_and_piece_boundaries_do_not() {
        let put = || Fingerprint::of("put");
        assert_ne!(put().field("ab").field("c").finish(), put().field("a").field("bc").finish());
        assert_eq!(put().content(b"ab").content(b"c").finish(), put().content(b"abc").finish());
        assert_ne!(put().metadata(None).finish(), put().metadata(Some(&Metadata::default())).finish());
        assert_ne!(put().number(None).finish(), put().number(Some(0)).finish());
    }
}
