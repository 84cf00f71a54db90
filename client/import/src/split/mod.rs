//! Splits one large file into documents: the elements, or the JSON objects and arrays, at a path. The file is read once
//! and never in memory as a whole.
//!
//! | file | what |
//! |---|---|
//! | [`path`] | which elements are documents |
//! | [`xml`], [`json`] | read a file, and give out its documents |
//! | [`prolog`], [`doctype`] | what stands before the root element of XML, and what each document needs of it |
//! | [`markup_end`] | where a comment, an instruction or a declaration ends |

pub(crate) mod doctype;
pub(crate) mod json;
pub(crate) mod markup_end;
pub(crate) mod path;
pub(crate) mod prolog;
pub(crate) mod xml;

use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use std::ops::ControlFlow;

/// Receives a document, or the reason why there is none.
pub(crate) type Take<'a> = dyn FnMut(Result<Vec<u8>, String>) -> ControlFlow<()> + 'a;

fn too_long() -> String {
    format!("it is longer than {DOCUMENT_BYTES_MAX} bytes")
}
