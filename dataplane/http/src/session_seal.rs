//! Encrypts and authenticates stored sessions, so that permissions on documents neither reveal nor forge them.
//!
//! The key depends on the cookie, which the database does not store, and on a secret of the cluster, which no caller has.

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

const FORMAT: u8 = 1;

pub(crate) struct Seal(LessSafeKey);

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unsealed {
    pub(crate) text: String,
    /// A copy of an old document cannot pass for a recent one.
    pub(crate) written_ms: u64,
}

impl Seal {
    pub(crate) fn new(cluster_secret: &str, document: &str, cookie: &str) -> Self {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, cluster_secret.as_bytes());
        let key = hmac::sign(&secret, format!("session\0{document}\0{cookie}").as_bytes());
        Self(LessSafeKey::new(
            UnboundKey::new(&CHACHA20_POLY1305, key.as_ref()).expect("the digest has the size of a key"),
        ))
    }

    pub(crate) fn close(&self, text: &str, now_ms: u64, nonce: [u8; NONCE_LEN]) -> Vec<u8> {
        let mut sealed = [&now_ms.to_be_bytes(), text.as_bytes()].concat();
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
            .expect("a session is far below the limit of the cipher");
        [&[FORMAT][..], &nonce, &sealed].concat()
    }

    /// `None`: the bytes were not sealed with this key.
    pub(crate) fn open(&self, stored: &[u8]) -> Option<Unsealed> {
        let (nonce, sealed) = stored.strip_prefix(&[FORMAT])?.split_first_chunk()?;
        let mut sealed = sealed.to_vec();
        let plain = self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut sealed).ok()?;
        let (written_ms, text) = plain.split_first_chunk()?;
        Some(Unsealed { text: String::from_utf8(text.to_vec()).ok()?, written_ms: u64::from_be_bytes(*written_ms) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_opens_only_unchanged_and_with_its_own_key() {
        let seal = Seal::new("secret", "shop/1", "cookie");
        let stored = seal.close("<session>editor</session>", 7, [3; NONCE_LEN]);
        assert_eq!(seal.open(&stored), Some(Unsealed { text: "<session>editor</session>".into(), written_ms: 7 }));
        assert!(!stored.windows(6).any(|bytes| bytes == b"editor"));
        for (secret, document, cookie) in
            [("", "shop/1", "cookie"), ("secret", "blog/1", "cookie"), ("secret", "shop/1", "")]
        {
            assert_eq!(Seal::new(secret, document, cookie).open(&stored), None);
        }
        for at in 0..stored.len() {
            let mut changed = stored.clone();
            changed[at] ^= 1;
            assert_eq!((seal.open(&changed), seal.open(&stored[..at])), (None, None));
        }
    }
}
