//! The schemas and default namespaces of containers. Writes are validated in `documents/validation.rs`.

pub(crate) mod change;
mod preload;
pub(crate) mod scan;
mod sources;
mod stored_dtd;
