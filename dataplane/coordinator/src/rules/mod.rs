//! The schemas and default namespaces of containers. Writes are validated in `documents/validation.rs`.
//!
//! | file | what |
//! |---|---|
//! | `change` | compiles new rules, and puts them into force |
//! | `sources` | reads the documents of a schema |
//! | `preload` | compiles schemas before writes need them |
//! | `stored_dtd` | completes a document that needs the entities of a stored DTD |
//! | `scan` | validates stored documents |

pub(crate) mod change;
mod preload;
pub(crate) mod scan;
mod sources;
mod stored_dtd;
