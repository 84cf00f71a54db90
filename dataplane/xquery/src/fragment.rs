//! Fragments: the parts of a query that shards evaluate.
//!
//! A fragment is XQuery text, printed from the plan, so that nodes of different releases can run each other's fragments.

use crate::syntax::ast::Span;
use phoenixmldb_xdm::error::{Cause, ERROR_NAMESPACE, Error};
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{QName, Str};
use std::borrow::Cow;

/// Namespace of the variables that a fragment is given, and of its pragmas.
pub const FRAGMENT_NAMESPACE: &str = "urn:phoenixmldb:fragment";

/// How a fragment refers to its documents.
pub(crate) const DOCUMENTS_REFERENCE: &str = "$Q{urn:phoenixmldb:fragment}documents";

/// Stands for the number in a `first` pragma. It has room for any limit, so that filling it in moves no offset.
pub(crate) const LIMIT_PLACEHOLDER: &str = "00000000000000000000";

/// A path of child steps from the root of a document, which may end in an attribute.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct KeyPath {
    /// The first step is that of the root element.
    pub steps: Vec<NameTest>,
    /// Whether the last step selects an attribute.
    pub is_attribute: bool,
}

impl KeyPath {
    /// The path as a relative expression that needs no prolog.
    #[must_use]
    pub fn expression(&self) -> String {
        let braced = |uri: &str| format!("Q{{{}}}", uri.replace('&', "&amp;"));
        let mut steps = Vec::from_iter(self.steps.iter().map(|test| match test {
            NameTest::Any => "*".to_owned(),
            NameTest::Name(name) => format!("{}{}", braced(&name.uri), name.local),
            NameTest::Namespace(uri) => format!("{}*", braced(uri)),
            NameTest::Local(local) => format!("*:{local}"),
        }));
        if let Some(last) = steps.last_mut().filter(|_| self.is_attribute) {
            last.insert(0, '@');
        }
        steps.join("/")
    }

    /// Whether every node that some steps from the root select is on this path.
    #[must_use]
    pub fn covers(&self, steps: &[NameTest], is_attribute: bool) -> bool {
        let covers = |(own, other): (&NameTest, &NameTest)| match other {
            NameTest::Name(name) => own.accepts(name),
            NameTest::Any | NameTest::Namespace(_) | NameTest::Local(_) => *own == NameTest::Any || own == other,
        };
        (self.steps.len(), self.is_attribute) == (steps.len(), is_attribute) && self.steps.iter().zip(steps).all(covers)
    }
}

/// Name of the variable with the key of a [restricted](Fragment::restricted_to_key) fragment.
#[must_use]
pub fn key_variable() -> QName {
    QName::new("", FRAGMENT_NAMESPACE, "key")
}

/// An error whose code is written as `FORG0001` or `Q{uri}local`.
#[must_use]
pub fn error_with_code(code: &str, message: String, cause: Option<Cause>) -> Box<Error> {
    let code = match code.strip_prefix("Q{").and_then(|rest| rest.rsplit_once('}')) {
        Some((uri, local)) => QName::new("", uri, local),
        None => QName::new("err", ERROR_NAMESPACE, code),
    };
    let mut error = Error::named(code, message);
    error.cause = cause;
    Box::new(error)
}

/// The text of a fragment, and the way back from positions in it to the query.
#[derive(Debug)]
pub struct Fragment {
    pub(crate) text: String,
    /// Offset of the body, behind the prolog.
    pub(crate) body_offset: usize,
    /// Offset of the [`LIMIT_PLACEHOLDER`], if there is one.
    pub(crate) limit_offset: Option<usize>,
    /// Names of the external variables.
    pub(crate) parameters: Vec<Str>,
    pub(crate) joined: Vec<String>,
    /// The offset of each expression in ascending order, with its place in the query.
    pub(crate) origins: Vec<(usize, Span)>,
    /// The offset behind each [`DOCUMENTS_REFERENCE`], in ascending order.
    pub(crate) documents_ends: Vec<usize>,
    /// The default collation is not that of codepoints.
    pub(crate) has_collation: bool,
}

impl Fragment {
    /// The fragment that yields its documents.
    #[must_use]
    pub fn of_all_documents() -> Self {
        Self {
            text: DOCUMENTS_REFERENCE.to_owned(),
            body_offset: 0,
            limit_offset: None,
            parameters: Vec::new(),
            joined: Vec::new(),
            origins: Vec::new(),
            documents_ends: vec![DOCUMENTS_REFERENCE.len()],
            has_collation: false,
        }
    }

    /// The same fragment over only those documents whose text at `path` is the value of [`key_variable`]. The condition is
    /// ordinary XQuery, so shards run it with their indexes and columns.
    #[must_use]
    pub fn restricted_to_key(&self, path: &KeyPath) -> Self {
        let value = format!("string({})", path.expression());
        let key = key_variable();
        let predicate = match self.has_collation {
            true => format!("[codepoint-equal({value}, ${key})]"),
            false => format!("[{value} = ${key}]"),
        };
        let declaration = format!("declare variable ${key} external; ");
        let mut text = self.text.clone();
        self.documents_ends.iter().rev().for_each(|end| text.insert_str(*end, &predicate));
        text.insert_str(self.body_offset, &declaration);
        let moved = |offset: usize| match offset < self.body_offset {
            true => offset,
            false => {
                offset + declaration.len() + predicate.len() * self.documents_ends.partition_point(|end| *end <= offset)
            }
        };
        Self {
            text,
            body_offset: moved(self.body_offset),
            limit_offset: self.limit_offset.map(moved),
            parameters: self.parameters.clone(),
            joined: self.joined.clone(),
            origins: self.origins.iter().map(|(offset, span)| (moved(*offset), *span)).collect(),
            documents_ends: self.documents_ends.iter().copied().map(moved).collect(),
            has_collation: self.has_collation,
        }
    }

    /// The text to send. `limit` is the number of items that a page needs from each shard.
    #[must_use]
    pub fn text(&self, limit: Option<u64>) -> Cow<'_, str> {
        let (Some(limit), Some(offset)) = (limit, self.limit_offset) else { return Cow::Borrowed(&self.text) };
        let width = LIMIT_PLACEHOLDER.len();
        Cow::Owned(format!("{}{limit:<width$}{}", &self.text[..offset], &self.text[offset + width..]))
    }

    /// The other containers that the fragment reads, in the order of their variables. Its own container stands for the
    /// documents of the same shard.
    #[must_use]
    pub fn joined(&self) -> &[String] {
        &self.joined
    }

    /// The error of the query for one that a shard reports at an offset in the fragment.
    #[must_use]
    pub fn error(&self, code: &str, message: String, cause: Option<Cause>, offset: Option<u32>) -> Box<Error> {
        let error = error_with_code(code, message, cause);
        let origin = offset.and_then(|offset| self.origins.iter().find(|(start, _)| *start >= offset as usize));
        match origin {
            Some((_, span)) => error.at(span.start, span.end),
            None => error,
        }
    }

    /// The body without the prolog and with short names, for people.
    pub(crate) fn summary(&self) -> String {
        let body = self.text[self.body_offset..].replacen(LIMIT_PLACEHOLDER, "N", 1);
        body.replace(&format!("Q{{{FRAGMENT_NAMESPACE}}}"), "")
    }
}
