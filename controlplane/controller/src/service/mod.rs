//! `ControlService`, which every node serves on its peer port.

mod caller;
mod handlers;
mod identities;
mod restore_marks;

pub use caller::proven;
pub use handlers::ControlRpc;
pub use identities::{CertificateAuthority, Identities};
