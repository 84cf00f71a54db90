//! OpenID Connect, for nodes and for the command line.
//!
//! | file | what |
//! |---|---|
//! | [`settings`] | which settings a provider may have; pure |
//! | [`verify`], [`rejection`], `signature` | whom a token identifies, or why it is rejected; pure |
//! | `http`, [`discovery`] | requests to a provider; its endpoints and keys |
//! | [`login`] | the code flow, the device flow, and refreshing a token |

#![allow(missing_docs)] // only our own crates import this one

pub mod discovery;
mod http;
pub mod limits;
pub mod login;
pub mod rejection;
pub mod settings;
mod signature;
pub mod verify;

pub use http::ProviderError;
