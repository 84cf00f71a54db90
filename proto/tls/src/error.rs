//! Why a certificate, a key or a connection cannot be used.

use std::path::PathBuf;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TlsError {
    /// A file is missing, or does not hold what it should.
    #[error("{}: {reason}", path.display())]
    File { path: PathBuf, reason: String },
    /// A join token is for another node, has ended, or is none.
    #[error("{}: {reason}", path.display())]
    JoinToken { path: PathBuf, reason: String },
    /// Other users of the machine can read a key.
    #[error("{}: this private key is readable by other users of this machine", path.display())]
    KeyIsReadable { path: PathBuf },
    /// A certificate and a key do not belong together.
    #[error("{}: this private key does not match the certificate", path.display())]
    OtherKey { path: PathBuf },
    /// A certificate or key that another node or client sent cannot be read, or cannot be signed.
    #[error("{0}")]
    Malformed(String),
    /// The other end speaks no TLS.
    #[error("this port does not use TLS: connect without TLS, or give the node a certificate")]
    Plain,
    /// The other end has a certificate that does not prove who it is.
    #[error("{0}")]
    Distrusted(String),
    /// The other end does not accept the certificate of this side, or wants one.
    #[error("the peer rejected the local certificate: {0}")]
    Refused(String),
    /// The connection broke before it was encrypted.
    #[error("{0}")]
    Broken(String),
}

impl TlsError {
    /// What to do next. Empty: it depends on who asks.
    #[must_use]
    pub fn help(&self) -> String {
        match self {
            Self::File { .. } => "check the path and its ownership; certificates and keys must be PEM files".to_owned(),
            Self::JoinToken { .. } => "on a member, run: phoenixmldb-cluster token --for NODE".to_owned(),
            Self::KeyIsReadable { path } => format!("chmod 600 {}", phoenixmldb_types::shell::path(path)),
            Self::OtherKey { .. } => "use the private key that belongs to the certificate".to_owned(),
            Self::Malformed(_) | Self::Plain | Self::Distrusted(_) | Self::Refused(_) | Self::Broken(_) => {
                String::new()
            }
        }
    }
}
