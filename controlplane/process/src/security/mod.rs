//! The certificates of a node: where they come from, who signs them, and which ports and connections use them.
//!
//! ```text
//!  cluster map: level, authorities ─┐
//!  folder tls/: own certificate ────┼─► NodeSecurity ─► client port, raft port, connections to other nodes
//!  --tls-cert, --tls-key ───────────┘        ▲
//!                                            │ certificate of a new key
//!  folder tls/: keys of the authorities ─► Signer, on controllers
//! ```

pub(crate) mod admission;
pub(crate) mod callers;
pub(crate) mod certificate_files;
pub(crate) mod follow;
pub(crate) mod given_users;
pub(crate) mod member_hosts;
pub mod node_security;
pub(crate) mod proposed_hosts;
pub(crate) mod provider_keys;
pub(crate) mod secure_with;
pub mod signer;
pub(crate) mod tls_folder;
pub(crate) mod user_reset;
