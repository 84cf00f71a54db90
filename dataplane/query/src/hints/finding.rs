//! What the analysis finds, and which finding explains an error.

use phoenixmldb_protocol::error::line_and_column;
use phoenixmldb_xdm::error::Cause;
use phoenixmldb_xquery::syntax::ast::Span;

/// A probable mistake in a query that has succeeded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hint {
    /// The kind, for programs.
    pub code: &'static str,
    pub message: String,
    pub help: String,
    pub line: u32,
    pub column: u32,
    /// The default element namespace that would make the path match; otherwise empty.
    pub namespace: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// `is_routine`: one document lacks a name that resembles no other, as with any optional element.
    NoMatch {
        is_routine: bool,
    },
    /// With the default element namespace that would help, if any.
    Namespace(String),
    PositionZero,
    JsonCounted,
    StringOrder,
    /// Only explains an error. With a query for the URI of a document that has such a value.
    NotNumeric(String),
    /// Only explains an error.
    SequenceInMap,
}

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) kind: Kind,
    pub(super) span: Span,
    /// The expression that uses the one at `span`.
    pub(super) operation: Span,
    pub(super) message: String,
    pub(super) help: String,
}

impl Finding {
    pub(super) const fn new(kind: Kind, span: Span, message: String, help: String) -> Self {
        Self { kind, span, operation: span, message, help }
    }

    /// Whether a single new document can make it wrong.
    pub(super) const fn claims_absence(&self) -> bool {
        matches!(self.kind, Kind::NoMatch { .. } | Kind::Namespace(_))
    }

    pub(super) fn into_hint(self, query: &str) -> Option<Hint> {
        let code = match self.kind {
            Kind::NoMatch { .. } | Kind::PositionZero => "NO_MATCH",
            Kind::Namespace(_) => "NAMESPACE",
            Kind::JsonCounted => "JSON_COUNTED",
            Kind::StringOrder => "STRING_ORDER",
            Kind::NotNumeric(_) | Kind::SequenceInMap => return None,
        };
        let namespace = if let Kind::Namespace(uri) = self.kind { uri } else { String::new() };
        let (line, column) = line_and_column(query, self.span.start);
        Some(Hint { code, message: self.message, help: self.help, line, column, namespace })
    }

    fn may_cause(&self, code: &str, cause: Option<&Cause>) -> bool {
        match self.kind {
            Kind::NoMatch { .. } | Kind::Namespace(_) | Kind::PositionZero => code == "XUDY0027",
            Kind::NotNumeric(_) => code == "FORG0001" && cause == Some(&Cause::NotANumber),
            Kind::SequenceInMap => code == "SERE0023" || cause == Some(&Cause::UnserializableMap),
            Kind::JsonCounted | Kind::StringOrder => false,
        }
    }
}

/// The finding that explains an error at `offset`: that of the innermost operation there, or else the only candidate.
pub(super) fn explanation(
    findings: Vec<Finding>,
    code: &str,
    cause: Option<&Cause>,
    offset: Option<u32>,
) -> Option<Finding> {
    let mut candidates = Vec::from_iter(findings.into_iter().filter(|finding| finding.may_cause(code, cause)));
    if candidates.len() > 1 && candidates[0].kind != Kind::SequenceInMap {
        candidates.retain(|it| offset.is_some_and(|offset| (it.operation.start..it.operation.end).contains(&offset)));
        candidates.sort_by_key(|finding| finding.operation.end.saturating_sub(finding.operation.start));
    }
    candidates.into_iter().next()
}
