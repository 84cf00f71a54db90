//! Collects what the validators of one document find.

use crate::limits::{EXPECTED_NAMES_MAX, VIOLATIONS_MAX};
use crate::report::{Report, Violation};
use crate::text::{Lines, one_line};
use phoenixmldb_xdm::{Error, Limit};

pub(crate) const ONE_ROOT: &str = "a document must have exactly one root element, and no text outside it";

/// A violation whose line is not known yet. Lines are only computed for documents that have findings.
pub(crate) struct Finding {
    pub(crate) path: String,
    /// The number of the element or JSON value in document order, from 0.
    pub(crate) element: Option<usize>,
    pub(crate) code: String,
    pub(crate) reason: String,
}

#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) violations: Vec<Finding>,
    pub(crate) warnings: Vec<Finding>,
    pub(crate) is_truncated: bool,
    /// The number of elements or JSON values in the document.
    pub(crate) elements: usize,
    /// The limit of the budget that ended the validation.
    pub(crate) exceeded: Option<Box<Error>>,
}

impl Findings {
    pub(crate) fn add(&mut self, finding: Finding) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(finding);
        } else {
            self.is_truncated = true;
        }
    }

    /// Adds a violation of the document as a whole.
    pub(crate) fn reject(&mut self, code: &str, reason: impl ToString) {
        self.add(Finding { path: "/".to_owned(), element: None, code: code.to_owned(), reason: reason.to_string() });
    }

    /// Records the error that ended a validation early.
    pub(crate) fn abort(&mut self, error: Box<Error>) {
        let reason = format!("validation did not finish: {}", error.message.replace("the query", "it"));
        if Limit::of(&error).is_some() {
            self.reject(Violation::LIMIT, reason);
            self.exceeded = Some(error);
        } else {
            self.reject(&error.code.local, reason);
        }
    }

    pub(crate) fn into_report(self, text: Option<&[u8]>) -> Report {
        let has_findings = !self.violations.is_empty() || !self.warnings.is_empty();
        let lines = text.filter(|_| has_findings).map(|text| Lines::of(text, self.elements)).unwrap_or_default();
        let located = |finding: Finding| Violation {
            path: one_line(&finding.path),
            line: finding.element.and_then(|element| lines.get(element)),
            code: one_line(&finding.code),
            reason: one_line(&finding.reason),
        };
        Report {
            violations: self.violations.into_iter().map(located).collect(),
            is_truncated: self.is_truncated,
            warnings: self.warnings.into_iter().map(located).collect(),
        }
    }
}

/// One step of a path. The position is omitted for the first element of a name.
pub(crate) fn step(name: &str, position: usize) -> String {
    if position > 1 { format!("/{name}[{position}]") } else { format!("/{name}") }
}

pub(crate) fn in_namespace(uri: &str) -> String {
    if uri.is_empty() { "without a namespace".to_owned() } else { format!("in the namespace {uri}") }
}

/// The end of a reason, which lists the first alternatives.
pub(crate) fn expectation(mut names: Vec<String>) -> String {
    if names.len() > EXPECTED_NAMES_MAX {
        let others = names.split_off(EXPECTED_NAMES_MAX - 1).len();
        names.push(format!("one of {others} others"));
    }
    match names.as_slice() {
        [] => String::new(),
        [only] => format!("; expected {only}"),
        [first @ .., last] => format!("; expected {} or {last}", first.join(", ")),
    }
}
