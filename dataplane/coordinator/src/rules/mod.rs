//! The schemas and default namespaces of containers. Writes are validated in `documents/validation.rs`.
//!
//! | file | what |
//! |---|---|
//! | `change` | compiles new rules, and puts them into force |
//! | `sources` | reads the documents of a schema |
//! | `preload` | compiles schemas before writes need them |
//! | `scan` | validates stored documents |

pub(crate) mod change;
mod preload;
pub(crate) mod scan;
mod sources;
