//! Hashes of new passwords. They take time and memory on purpose, so that a stolen hash cannot be tried fast.

use crate::error::AccessError;
use argon2::Argon2;
use argon2::password_hash::PasswordHasher;

/// Shortest password, in bytes: shorter ones are guessed from a stolen hash.
pub const PASSWORD_BYTES_MIN: usize = 12;

/// Longest password, in bytes: longer than any that people or programs make.
pub const PASSWORD_BYTES_MAX: usize = 1_024;

/// The hash of a new password, which takes some 20 ms. Error: it is too short or too long.
pub fn hash(password: &str) -> Result<String, AccessError> {
    if !(PASSWORD_BYTES_MIN..=PASSWORD_BYTES_MAX).contains(&password.len()) {
        let (min, max) = (PASSWORD_BYTES_MIN, PASSWORD_BYTES_MAX);
        return Err(AccessError::PasswordLength { bytes: password.len(), min, max });
    }
    // The defaults of the crate: argon2id with 19 MiB, 2 passes, 1 lane, and a random salt.
    let hash = Argon2::default().hash_password(password.as_bytes());
    hash.map(|hash| hash.to_string()).map_err(|error| AccessError::Hash(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_is_found_by_trying_gets_no_hash() {
        assert_eq!(
            hash("secret").unwrap_err().to_string(),
            "the password is 6 bytes long; it must be 12 to 1024 bytes"
        );
        assert!(hash(&"x".repeat(PASSWORD_BYTES_MAX + 1)).is_err());
        let hashes = [(); 2].map(|()| hash("correct horse").unwrap());
        assert!(hashes[0].starts_with("$argon2id$v=19$m=19456,t=2,p=1$") && hashes[0] != hashes[1], "{hashes:?}");
    }
}
