//! The files of certificates and keys that an operator gives to a node.

use std::path::PathBuf;

/// The certificate of the client port, whether clients have to use it, and a token to join with.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TlsConfig {
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// Clients without encryption are refused.
    pub is_required: bool,
    /// The file with a join token, or a directory of such files, for a node that has no certificate of its cluster yet.
    pub join_token: Option<PathBuf>,
    /// Additional DNS names and IP addresses for the certificate that the cluster issues to this node.
    pub names: Vec<String>,
}
