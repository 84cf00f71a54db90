//! Keys for programs: `pxk_ID_SECRET`. The cluster knows the id and a hash of the secret.
//!
//! The secret has 256 random bits, so that nobody can try them all, and a fast hash is enough.

use sha2::{Digest, Sha256};

/// What every key begins with, so that people and scanners of source code recognise one.
const BEGINNING: &str = "pxk_";

/// Random bytes of the operating system, as hexadecimal digits.
pub(crate) fn random<const BYTES: usize>() -> String {
    // Each uuid of version 4 has 122 random bits from there; hashing several of them leaves no pattern.
    let mut hash = Sha256::new();
    for _ in 0..4 {
        hash.update(uuid::Uuid::new_v4().as_bytes());
    }
    hex::encode(&hash.finalize()[..BYTES])
}

/// The hash of a secret, as the cluster stores it.
pub(crate) fn hash(secret: &str) -> String {
    hex::encode(Sha256::digest(secret.as_bytes()))
}

/// A new key: its id, and the whole key, which only its user gets.
pub(crate) fn new_key() -> (String, String, String) {
    let (id, secret) = (random::<6>(), random::<32>());
    let key = format!("{BEGINNING}{id}_{secret}");
    (id, hash(&secret), key)
}

/// Whether a bearer value is meant as an API key, as opposed to a token.
pub(super) fn is_key(value: &str) -> bool {
    value.starts_with(BEGINNING)
}

/// The id and the secret of a key. `None`: the text is no key.
pub(super) fn split(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix(BEGINNING)?.split_once('_')
}

/// Whether two hashes are equal, in a time that does not tell how much of them is.
pub(super) fn is_equal(one: &str, other: &str) -> bool {
    let differences = one.bytes().zip(other.bytes()).fold(0, |all, (a, b)| all | (a ^ b));
    one.len() == other.len() && std::hint::black_box(differences) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_its_id_and_a_secret_that_fits_the_hash() {
        let (id, stored, key) = new_key();
        let (read, secret) = split(&key).unwrap();
        assert_eq!((read, secret.len()), (id.as_str(), 64));
        assert!(is_equal(&hash(secret), &stored) && !is_equal(&hash(&id), &stored) && !is_equal("", &stored));
        assert_ne!(new_key().2, key);
        assert!(split("pxk_").is_none() && split("abc_def").is_none());
    }
}
