//! The built-in functions of F&O 3.1.
//!
//! `signature.rs` has the table of all functions. Each file beside it implements one chapter and contributes its rows.
//! The picture languages (`format`) and regular expressions (`regex`) are libraries that know nothing of the evaluator.

mod aggregates;
mod args;
mod arrays;
mod boolean;
pub(crate) mod collation;
pub(crate) mod crypto;
mod csv;
mod database;
mod dates;
pub mod deep_equal;
mod document_updates;
pub(crate) mod documents;
mod errors;
mod focus;
pub(crate) mod format;
pub(crate) mod fulltext;
pub(crate) mod higher_order;
mod highlight;
mod host;
mod json;
pub(crate) mod json_updates;
pub mod limits;
mod locale;
mod lookup;
mod maps;
pub(crate) mod matching;
mod modules;
pub(crate) mod nodes;
mod numeric;
pub mod parsing;
pub(crate) mod placeholders;
mod qnames;
mod random;
pub(crate) mod ranking;
pub mod regex;
mod sequences;
pub mod signature;
mod strings;
pub(crate) mod suggestions;
pub(crate) mod uri;
mod validation;
pub(crate) mod vectors;
mod web;
mod xinclude;
