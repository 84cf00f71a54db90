//! Encrypted connections of nodes and clients: what certificates say, who signs them, and who accepts which.
//!
//! ```text
//!  files ──► Pair ──► Acceptor   the side of a port: shows a certificate, reads the caller's name from another one
//!              └────► Connector  the side that calls: checks that it has reached a node of its cluster
//!  Authority ──► signs the certificates of nodes, and another one those of users
//!            └─► JoinToken: lets a node in that has no certificate yet
//! ```
//!
//! A cluster has two authorities, so that no certificate of a user is ever taken for one of a node. Who somebody is stands
//! in an address of the form `phoenixmldb://CLUSTER/node/NAME/IDENTITY-OF-ITS-DISK` or `phoenixmldb://CLUSTER/user/NAME`
//! within the certificate: see `names.rs`. All connections are TLS 1.3.

#![allow(missing_docs)] // only our own crates import this one

mod acceptor;
mod authority;
mod certificate;
mod chain;
mod connector;
mod error;
mod handshake;
mod join_token;
mod name_constraints;
mod names;
mod pair;
mod presented;
mod validity;

pub use acceptor::Acceptor;
pub use authority::{Authority, CERTIFICATE_MS, Signs, new_key};
pub use certificate::{Certificate, fingerprint};
pub use chain::Chain;
pub use connector::{Connector, Trust};
pub use error::TlsError;
pub use join_token::JoinToken;
pub use names::Subject;
pub use pair::{Pair, authorities_from_text, check_private, read_authorities};
pub use presented::Presented;
pub use tokio_rustls::client::TlsStream as ClientStream;
pub use validity::{CheckTimes, ValidityClock};

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// The protocols that ports speak above TLS, as both sides name them to each other.
const PROTOCOLS: [&[u8]; 2] = [b"h2", b"http/1.1"];

// The library recommends aws-lc-rs for keys that withstand quantum computers. That needs cmake, and minutes to compile.
#[allow(deprecated)]
fn cryptography() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
