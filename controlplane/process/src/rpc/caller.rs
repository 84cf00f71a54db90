//! Whether the connection of a caller may carry secrets.

use phoenixmldb_proto::PublicError;
use phoenixmldb_types::{Code, Connection};
use tonic::Request;

/// Error: a password, a key or a token would travel where others can read it.
pub(super) fn check_encrypted<T>(request: &Request<T>) -> Result<(), PublicError> {
    if request.extensions().get::<Connection>().is_some_and(Connection::is_private) {
        return Ok(());
    }
    let message = "passwords, API keys and tokens require an encrypted connection";
    Err(PublicError::new(Code::Refused, message).help("connect with TLS, or run the command on the node's host"))
}
