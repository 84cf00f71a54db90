//! Parses queries: text to syntax tree. Resolves no names and evaluates nothing.
//!
//! ```text
//!  text ─► cursor (white space, names, literals) ─► parse/* (one file for each part of the grammar) ─► ast
//! ```

pub mod ast;
mod cursor;
mod directive;
mod parse;

pub use cursor::locate;
pub use directive::Directive;
pub use parse::parse_leniently;
pub(crate) use parse::{
    SELECT, SELECT_WITHOUT, WITH_OPTIONS, body_offset, parse_enclosed_xpath, parse_selection, parse_xpath,
};
pub use parse::{normalize_lines, parse_extended_xpath, parse_module, parse_sequence_type};

/// Writes a text as a string literal, with its quotes.
#[must_use]
pub fn string_literal(text: &str) -> String {
    format!("\"{}\"", text.replace('&', "&amp;").replace('"', "&quot;"))
}

#[cfg(test)]
mod parse_test;
