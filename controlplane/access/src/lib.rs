//! Who may do what, as pure rules.
//!
//! ```text
//!  users and their roles (types::access) ─► Rights ─┬─ what the whole cluster is asked for: Rights::has
//!  a call ─► calls::need ─► Need ───────────────────┴─ what a container is asked for:      Rights::on
//! ```
//!
//! | file | what |
//! |---|---|
//! | [`permission`] | the eight permissions, and sets of them |
//! | [`grant`] | `put,query:orders*`: what a role allows, and where |
//! | [`roles`] | the roles that every cluster has |
//! | [`rights`] | what all grants of a caller together allow |
//! | [`caller`] | who calls, with which rights |
//! | [`calls`] | one row for each call and each page: what it needs |
//! | [`holders`] | who may undelete a container |
//! | [`endpoint`] | who may call an endpoint, and with which rights it runs |
//! | [`names`] | which names users and roles may have |
//! | [`password`] | hashes of new passwords |
//! | [`audit`] | the lines of the audit log, and whether one is missing |
//! | [`error`] | why a role, a grant or a name is refused |
//!
//! What is hidden from a caller has to answer like what does not exist. So every decision here depends on the name of a
//! container and on the caller's grants, and never on whether there is such a container.

#![allow(missing_docs)] // only our own crates import this one

pub mod audit;
pub mod caller;
pub mod calls;
pub mod endpoint;
pub mod error;
pub mod grant;
pub mod holders;
pub mod names;
pub mod password;
pub mod permission;
pub mod rights;
pub mod roles;

pub use caller::{Call, Caller, Token};
pub use calls::{Need, need};
pub use endpoint::EndpointCall;
pub use error::{AccessError, Denied};
pub use grant::Grant;
pub use permission::{Permission, Permissions};
pub use rights::{Rights, Verdict};
