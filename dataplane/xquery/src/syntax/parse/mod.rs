//! The grammar of XQuery 3.1 and the Update Facility 3.0, by recursive descent.
//!
//! ```text
//!  prolog.rs ─► expr.rs (operators) ─► path.rs (steps, postfix) ─► primary.rs ─► construct.rs
//!                   └─► flwor.rs (clauses, branches)      types.rs       update.rs
//! ```
//!
//! Errors are XPST0003 and the XQST codes that need no resolved names, each with line and column.

mod basex;
mod construct;
mod expr;
mod flwor;
mod fulltext;
mod marklogic;
mod path;
mod primary;
mod prolog;
mod recovery;
mod types;
mod update;
mod xpath;

pub use xpath::parse_extended_xpath;
pub(crate) use xpath::{parse_enclosed_xpath, parse_xpath};

pub(crate) use fulltext::{SELECT, SELECT_WITHOUT, WITH_OPTIONS, parse_selection};

use super::ast::{Module, SequenceType};
use super::cursor::{Cursor, locate};
use super::directive::Directive;
use crate::limits;
use crate::stack::for_tree;
use phoenixmldb_xdm::Str;
use phoenixmldb_xdm::error::{Error, Result, fail};
use std::borrow::Cow;

/// Parses a module. Errors name its `uri`, which is `None` for a main module.
pub fn parse_module(text: &str, uri: Option<&Str>) -> Result<Module> {
    parse(text, uri, &mut None)
}

/// Parses as much of a module as possible, and adds the errors in the rest to `findings`.
pub fn parse_leniently(text: &str, findings: &mut Vec<Error>) -> Result<Module> {
    let mut recorded = Some(Vec::new());
    let module = parse(text, None, &mut recorded);
    findings.extend(recorded.into_iter().flatten());
    module
}

fn parse(text: &str, uri: Option<&Str>, findings: &mut Option<Vec<Error>>) -> Result<Module> {
    let text = normalize_lines(text);
    if text.len() > limits::QUERY_BYTES_MAX {
        let max = limits::QUERY_BYTES_MAX;
        return Err(fail("XPST0003", format!("the module is {} bytes, which exceeds the limit of {max}", text.len())));
    }
    let mut cursor = Cursor::new(&text);
    cursor.is_basex = Directive::of(&text).is_some();
    cursor.findings = findings.take();
    let module = for_tree(|| cursor.module());
    *findings = cursor.findings;
    // The parser may have taken a shortage for a syntax error.
    phoenixmldb_xdm::budget::check_request_memory()?;
    module.map_err(|error| placed(error, &text, uri))
}

/// Where the body of a main module begins. The text must have normalized line ends.
pub(crate) fn body_offset(text: &str) -> Result<usize> {
    let mut cursor = Cursor::new(text);
    cursor.is_basex = Directive::of(text).is_some();
    for_tree(|| cursor.version().and_then(|_| cursor.prolog()))?;
    Ok(cursor.pos)
}

/// Parses a sequence type that stands alone.
pub fn parse_sequence_type(text: &str) -> Result<SequenceType> {
    let mut cursor = Cursor::new(text);
    let parsed = cursor.sequence_type().and_then(|parsed| {
        cursor.space()?;
        if cursor.at_end() { Ok(parsed) } else { Err(cursor.expected("the end of the type")) }
    });
    parsed.map_err(|error| placed(error, text, None))
}

fn placed(mut error: Box<Error>, text: &str, uri: Option<&Str>) -> Box<Error> {
    if let (Some((start, _)), None) = (error.span, &error.location) {
        error.location = Some(locate(text, start as usize, uri));
    }
    error
}

/// Normalises line ends as XML 1.0 §2.11 demands.
pub fn normalize_lines(text: &str) -> Cow<'_, str> {
    if text.contains('\r') { Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n")) } else { Cow::Borrowed(text) }
}
