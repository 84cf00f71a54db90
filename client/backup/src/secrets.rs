//! Users, roles and keys in a backup, encrypted with a passphrase: argon2id makes a key of it, for ChaCha20-Poly1305.

use crate::error::BackupError;
use crate::limits::{SECRETS_KIB_DEFAULT, SECRETS_KIB_MAX, SECRETS_PASSES_DEFAULT, SECRETS_PASSES_MAX};
use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};

const METHOD: &str = "argon2id-chacha20-poly1305";

/// A field of the manifest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Secrets {
    method: String,
    /// The costs of argon2id, with one lane.
    memory_kib: u32,
    passes: u32,
    /// In base64, as the content.
    salt: String,
    content: String,
}

fn damaged(why: impl ToString) -> BackupError {
    BackupError::damaged("secrets", why)
}

/// Each salt makes another key, and each key encrypts one text. So the nonce can always be the same.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

impl Secrets {
    /// Encrypts a text. The salt has to be random.
    pub fn encrypt(text: &[u8], passphrase: &str, salt: [u8; 16]) -> Result<Self, BackupError> {
        let (memory_kib, passes, salt) = (SECRETS_KIB_DEFAULT, SECRETS_PASSES_DEFAULT, BASE64_STANDARD.encode(salt));
        let secrets = Self { method: METHOD.to_owned(), memory_kib, passes, salt, content: String::new() };
        let mut content = text.to_vec();
        secrets.key(passphrase)?.seal_in_place_append_tag(nonce(), Aad::empty(), &mut content).map_err(damaged)?;
        Ok(Self { content: BASE64_STANDARD.encode(content), ..secrets })
    }

    /// Errors: the passphrase is another one, or no writer has made this.
    pub fn decrypt(&self, passphrase: &str) -> Result<Vec<u8>, BackupError> {
        let mut content = BASE64_STANDARD.decode(&self.content).map_err(damaged)?;
        let text = self.key(passphrase)?.open_in_place(nonce(), Aad::empty(), &mut content);
        text.map(|text| text.to_vec()).map_err(|_| BackupError::Passphrase)
    }

    fn key(&self, passphrase: &str) -> Result<LessSafeKey, BackupError> {
        if self.method != METHOD {
            return Err(damaged(format!("unsupported encryption method {:?}", self.method)));
        }
        if self.memory_kib > SECRETS_KIB_MAX || self.passes > SECRETS_PASSES_MAX {
            let why = format!("key derivation requires more than {SECRETS_KIB_MAX} KiB or {SECRETS_PASSES_MAX} passes");
            return Err(BackupError::foreign("secrets", why));
        }
        let (salt, mut key) = (BASE64_STANDARD.decode(&self.salt).map_err(damaged)?, [0; 32]);
        let costs = Params::new(self.memory_kib, self.passes, 1, None).map_err(damaged)?;
        let hashing = Argon2::new(Algorithm::Argon2id, Version::V0x13, costs);
        hashing.hash_password_into(passphrase.as_bytes(), &salt, &mut key).map_err(damaged)?;
        Ok(LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key).map_err(damaged)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the first release with secrets wrote. Later ones have to read it.
    const WRITTEN: &str = r#"{"method":"argon2id-chacha20-poly1305","memoryKib":65536,"passes":3,"salt":"BwcHBwcHBwcHBwcHBwcHBw==","content":"dxqZpQUeuYW9LJk5nHrLskb/dM4VLHMZig=="}"#;

    #[test]
    fn only_the_passphrase_opens_the_secrets() {
        let secrets = Secrets::encrypt(b"the users", "correct horse battery", [7; 16]).unwrap();
        assert_eq!(serde_json::to_string(&secrets).unwrap(), WRITTEN);
        assert_eq!(secrets.decrypt("correct horse battery").unwrap(), b"the users");
        assert!(matches!(secrets.decrypt("correct horse battery "), Err(BackupError::Passphrase)));
    }

    #[test]
    fn secrets_that_no_writer_makes_are_refused_at_once() {
        for (from, to, why) in [
            ("65536", "4000000000", "key derivation requires more than"),
            ("\"passes\":3", "\"passes\":4000000000", "key derivation requires more than"),
            ("\"passes\":3", "\"passes\":0", "secrets is corrupt"),
            ("argon2id-", "other-", "unsupported encryption method"),
            ("\"salt\":\"", "\"salt\":\"!", "secrets is corrupt"),
        ] {
            let secrets: Secrets = serde_json::from_str(&WRITTEN.replace(from, to)).unwrap();
            let refused = secrets.decrypt("correct horse battery").unwrap_err().to_string();
            assert!(refused.contains(why), "{refused}");
        }
    }
}
