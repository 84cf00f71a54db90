//! Passwords, and clients that sign in with them.

use crate::without_retries;
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Credentials, PublicError};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The password of all users in the tests.
pub const PASSWORD: &str = "correct horse battery staple";

/// Writes a file that only its owner can read, and returns its path.
pub fn write_private(file: &Path, text: &str) -> String {
    std::fs::write(file, text).unwrap();
    std::fs::set_permissions(file, std::fs::Permissions::from_mode(0o600)).unwrap();
    file.display().to_string()
}

/// A client that signs in, without encryption and without retries.
#[must_use]
pub fn signed_in(nodes: Vec<String>, credentials: Credentials) -> Client {
    Client::new(ClusterClientOptions { credentials: Some(credentials), ..without_retries(nodes) }).unwrap()
}

/// The same for a user with [`PASSWORD`].
#[must_use]
pub fn user(nodes: &[String], name: &str) -> Client {
    signed_in(nodes.to_vec(), Credentials::Password { user: name.into(), password: PASSWORD.into() })
}

/// The refusal of a call that has to be refused.
#[track_caller]
pub fn refusal<T: std::fmt::Debug>(answer: Result<T, ClientError>) -> PublicError {
    match answer {
        Err(ClientError::Refused { error, .. }) => *error,
        other => panic!("it should have been refused: {other:?}"),
    }
}
