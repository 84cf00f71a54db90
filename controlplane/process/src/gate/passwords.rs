//! Hashes of passwords. They take time and memory on purpose, so that a stolen hash cannot be tried fast. So only a few
//! are computed at a time, and never on the threads that serve others.

use crate::limits::{HASH_WAIT_MS_MAX, HASHES_MAX, HASHES_WAITING_MAX};
use argon2::Argon2;
use argon2::password_hash::PasswordVerifier;
use argon2::password_hash::phc::PasswordHash;
use phoenixmldb_access::password;
use phoenixmldb_config::{HashKind, hash_kind};
use phoenixmldb_proto::PublicError;
use phoenixmldb_types::Code;
use phoenixmldb_types::access::Hidden;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::sync::Semaphore;

/// Computes hashes, a few at a time.
pub(crate) struct Hashing {
    at_work: Arc<Semaphore>,
    admitted: Semaphore,
}

/// Whether passwords can be compared with this text.
pub(crate) fn is_hash(text: &str) -> bool {
    hash_kind(text).is_some()
}

fn fits(password: &str, hash: &str) -> bool {
    match hash_kind(hash) {
        Some(HashKind::Argon2) => PasswordHash::new(hash)
            .is_ok_and(|hash| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok()),
        Some(HashKind::Bcrypt) => bcrypt::verify(password, hash).unwrap_or(false),
        None => false,
    }
}

/// Checked for users who do not exist, so that the time of a refusal does not tell that.
static NOBODY: LazyLock<String> = LazyLock::new(|| password::hash("nobody has this password").unwrap_or_default());

impl Default for Hashing {
    fn default() -> Self {
        Self { at_work: Arc::new(Semaphore::new(HASHES_MAX)), admitted: Semaphore::new(HASHES_WAITING_MAX) }
    }
}

impl Hashing {
    /// Runs `work` on a thread of its own when its turn comes. `known` is asked again before: what others have found out
    /// meanwhile spares the work. Error: too many are waiting.
    async fn run<T: Send + 'static>(
        &self,
        known: impl Fn() -> Option<T>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PublicError> {
        let busy =
            || PublicError::new(Code::Overloaded, "too many password checks are in progress").help("retry shortly");
        let _admitted = self.admitted.try_acquire().map_err(|_| busy())?;
        let turn = tokio::time::timeout(Duration::from_millis(HASH_WAIT_MS_MAX), self.at_work.clone().acquire_owned());
        let turn = turn.await.map_err(|_| busy())?.map_err(|_| busy())?;
        if let Some(known) = known() {
            return Ok(known);
        }
        // The turn ends with the work, also if the caller goes away before.
        let done = tokio::task::spawn_blocking(move || (work(), turn).0);
        done.await.map_err(|error| PublicError::new(Code::Internal, format!("checking a password: {error}")))
    }

    /// Whether a password fits a hash. Takes as long without a hash.
    pub(crate) async fn verify(
        &self,
        password: String,
        stored: Option<&Hidden>,
        known: impl Fn() -> Option<bool>,
    ) -> Result<bool, PublicError> {
        let stored = stored.map(|Hidden(hash)| hash.clone());
        self.run(known, move || match stored {
            Some(stored) => fits(&password, &stored),
            None => {
                std::hint::black_box(fits(&password, &NOBODY));
                false
            }
        })
        .await
    }

    /// The hash of a new password. Error: it is too short or too long.
    pub(crate) async fn hash(&self, password: String) -> Result<Hidden, PublicError> {
        let hashed = self.run(|| None, move || password::hash(&password)).await?;
        hashed.map(Hidden).map_err(|error| {
            PublicError::new(Code::InvalidArgument, error.to_string())
                .help("use a passphrase of three or four unrelated words")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_fit_hashes_of_both_products() {
        let own = password::hash("correct horse").unwrap();
        assert!(fits("correct horse", &own) && !fits("correct hors", &own));
        // A test vector of crypt_blowfish.
        let old = "$2b$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW";
        assert!(fits("U*U", old) && !fits("U*V", old));
        assert!(fits("U*U", &old.replace("$2b$", "$2a$")) && fits("U*U", &old.replace("$2b$", "$2y$")));
    }

    #[test]
    fn hashes_that_nobody_should_check_are_refused() {
        for wrong in [
            "",
            "secret",
            "$2b$31$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
            "$2b$05$short",
            "$1$abc$def",
            "$argon2id$v=19$m=4294967295,t=2,p=1$c2FsdHNhbHQ$x",
            &password::hash("correct horse").unwrap().replace("m=19456", "m=16000000"),
            &password::hash("correct horse").unwrap().replace("t=2", "t=4000000"),
        ] {
            assert!(hash_kind(wrong).is_none() && !fits("secret", wrong), "{wrong}");
        }
    }

    #[tokio::test]
    async fn a_password_that_was_found_right_meanwhile_is_not_hashed_again() {
        let hashing = Hashing::default();
        let stored = Hidden("no hash at all".into());
        assert!(hashing.verify("x".into(), Some(&stored), || Some(true)).await.unwrap());
        assert!(!hashing.verify("x".into(), Some(&stored), || None).await.unwrap());
        assert_eq!(hashing.hash("short".into()).await.unwrap_err().code, Code::InvalidArgument);
    }
}
