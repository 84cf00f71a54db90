//! Errors of queries: a code of the specifications, a message, and where the error happened.
//!
//! F&O 3.1 appendix C, XQuery 3.1 appendix F. [`Result`] boxes the error, so that results without one stay small.

use crate::item::Item;
use crate::limits::{MESSAGE_BYTES_MAX, QUOTED_CHARS_MAX};
use crate::names::QName;
use crate::sequence::Sequence;
use std::fmt;

/// Namespace of the codes, usually bound to `err`.
pub const ERROR_NAMESPACE: &str = "http://www.w3.org/2005/xqt-errors";

/// Most rows below a node that are searched for a wrong text. Bounded because a query may catch an error for every
/// document.
const SEARCHED_ROWS_MAX: usize = 10_000;

/// A code of the specifications, such as `XPTY0004`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct ErrorCode(pub &'static str);

/// The place of an error in a query, for people.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Location {
    /// URI of the module; `None` for the main module.
    pub module: Option<crate::Str>,
    /// Line, from 1.
    pub line: u32,
    /// Column in characters, from 1.
    pub column: u32,
}

/// What callers need to know about an error, beyond its code.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// The text has only whitespace and comments.
    EmptyQuery,
    /// The text ends inside a comment, a literal or a similar construct, at whose start the error is reported.
    Unclosed,
    /// No variable, or no function of that arity, has this name, which is given as it was written.
    Undeclared(crate::Str),
    /// An expression needs the context item, and there is none.
    AbsentContextItem,
    /// The output method cannot serialize a map.
    UnserializableMap,
    /// A text that is not a number was cast to a numeric type.
    NotANumber,
    /// No document has this address, in the form `container/name`.
    MissingDocument(crate::Str),
    /// No container has this name.
    MissingContainer(crate::Str),
}

/// The error that ends a query or that `try … catch` handles.
#[derive(Clone, Debug)]
pub struct Error {
    /// The code as a name: in [`ERROR_NAMESPACE`] for errors of the specifications, anything for `fn:error`.
    pub code: QName,
    /// What is wrong, in words.
    pub message: String,
    /// The error object of `fn:error`.
    pub value: Option<Sequence>,
    /// Byte offsets of the expression in the text of its module. The engine sets it at the innermost expression.
    pub span: Option<(u32, u32)>,
    /// Line and column of `span`. Set by the engine.
    pub location: Option<Location>,
    /// Name of the document that the query was looking at, or that contains the wrong value. Set by the engine.
    pub document: Option<crate::Str>,
    /// The text that is no value of the wanted type. [`Self::about`] finds the document that contains it.
    pub(crate) text: Option<crate::Str>,
    concerns_documents: bool,
    /// Set where the code alone is too general for a caller to act on.
    pub cause: Option<Cause>,
}

/// The result of evaluation.
pub type Result<T> = std::result::Result<T, Box<Error>>;

impl Error {
    /// An error with a code of the specifications. A long message is cut in its middle. Quote values in the message
    /// with [`quoted`].
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self::named(QName::new("err", ERROR_NAMESPACE, code.0), bounded(message.into()))
    }

    /// An error with a code and a message that the query chose itself. The message is not shortened.
    pub fn named(code: QName, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            value: None,
            span: None,
            location: None,
            document: None,
            text: None,
            concerns_documents: true,
            cause: None,
        }
    }

    /// Whether the error has this code of the specifications.
    #[must_use]
    pub fn is(&self, code: ErrorCode) -> bool {
        self.code.uri == ERROR_NAMESPACE && self.code.local == code.0
    }

    /// Adds the name of the document that the item is in. Called for the innermost item that the query was looking at,
    /// and then outwards. Several documents can be involved in an error, so if a text is wrong, the document has to
    /// contain it.
    #[must_use]
    pub fn about(mut self: Box<Self>, item: &Item) -> Box<Self> {
        if let (None, Item::Node(node), true) = (&self.document, item, self.concerns_documents) {
            let (tree, first) = (&node.tree, node.pre);
            let mut rows = (first..=first + tree.size(first)).take(SEARCHED_ROWS_MAX);
            if self.text.as_ref().is_none_or(|text| rows.any(|row| tree.string_value(row) == text)) {
                self.document = tree.document_name();
            }
        }
        self
    }

    /// Keeps [`Self::about`] from naming a document, for an error that no document has caused.
    #[must_use]
    pub fn about_no_document(mut self: Box<Self>) -> Box<Self> {
        self.concerns_documents = false;
        self
    }

    /// Sets the [`Cause`].
    #[must_use]
    pub fn because(mut self: Box<Self>, cause: Cause) -> Box<Self> {
        self.cause = Some(cause);
        self
    }

    /// Adds the place of an expression, unless the error has one already.
    #[must_use]
    pub fn at(mut self: Box<Self>, start: u32, end: u32) -> Box<Self> {
        self.span.get_or_insert((start, end));
        self
    }
}

/// Quotes a value in a message. Of a long value only the beginning is quoted, with the length of the whole.
#[must_use]
pub fn quoted(value: &str) -> String {
    match value.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("{:?} ({} bytes)", format!("{}\u{2026}", &value[..end]), value.len()),
        None => format!("{value:?}"),
    }
}

/// Shortens a message to [`MESSAGE_BYTES_MAX`]: keeps the beginning and the end, because the reason is often at the
/// end.
pub(crate) fn bounded(message: String) -> String {
    if message.len() <= MESSAGE_BYTES_MAX {
        return message;
    }
    let head = message.floor_char_boundary(MESSAGE_BYTES_MAX * 3 / 4);
    let tail = message.ceil_char_boundary(message.len() - MESSAGE_BYTES_MAX / 5);
    format!("{}\u{2026}{}", &message[..head], &message[tail..])
}

/// Makes a boxed error with a code of the specifications: `return Err(fail("FORG0001", …))`.
pub fn fail(code: &'static str, message: impl Into<String>) -> Box<Error> {
    Box::new(Error::new(ErrorCode(code), message))
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.lexical(), self.message)?;
        if let Some(at) = &self.location {
            write!(f, " (line {}, column {}", at.line, at.column)?;
            if let Some(module) = &at.module {
                write!(f, " of {module}")?;
            }
            f.write_str(")")?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_short_whatever_they_quote() {
        assert_eq!(quoted("a\"b"), r#""a\"b""#);
        let long = "\u{e9}".repeat(100_000);
        assert_eq!(quoted(&long), format!("\"{}\u{2026}\" (200000 bytes)", &long[..200]));
        let error = fail("FORG0001", format!("element {long} has no value"));
        assert!(error.message.len() <= MESSAGE_BYTES_MAX && error.message.ends_with("\u{e9} has no value"));
        // Messages of `fn:error` are the query's own and are not shortened.
        assert_eq!(Error::named(QName::local("mine"), long.clone()).message, long);
    }
}
