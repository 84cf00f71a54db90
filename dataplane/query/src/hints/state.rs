//! What the walk knows about a query and its values, and how it notes their uses.

use crate::hints::finding::Finding;
use crate::hints::outline::{Nodes, Outline, Source};
use crate::hints::uses::Operand;
use crate::limits::HINTED_EXPRESSION_BYTES_MAX;
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::Span;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) type Outlines = BTreeMap<Source, Arc<Outline>>;

/// A query with what its request adds to it.
#[derive(Default)]
pub(super) struct Subject {
    pub(super) text: Arc<str>,
    pub(super) default_container: String,
    /// By prefix; the empty one is that of elements.
    pub(super) namespaces: Vec<(Str, Str)>,
    /// The external variables that are one string.
    pub(super) strings: Vec<(Str, Str)>,
    pub(super) has_collation: bool,
}

#[derive(Default)]
pub(super) struct Report {
    /// What the query reads, each with the place that names it.
    pub(super) sources: Vec<(Source, Span)>,
    /// Without a step, outlines would add nothing.
    pub(super) has_steps: bool,
    /// In the order of the text.
    pub(super) findings: Vec<Finding>,
}

#[derive(Clone, Default)]
pub(super) enum Value<'a> {
    #[default]
    Unknown,
    String(Str),
    /// Probably more than one item.
    Several,
    Nodes(Nodes<'a>),
}

impl<'a> Value<'a> {
    pub(super) fn with(mut self, change: impl FnOnce(&mut Nodes<'a>)) -> Self {
        if let Self::Nodes(nodes) = &mut self {
            change(nodes);
        }
        self
    }

    /// One of its items.
    pub(super) fn item(self) -> Self {
        if matches!(self, Self::Several) { Self::Unknown } else { self.with(|nodes| nodes.is_several = false) }
    }

    pub(super) fn atomized(self) -> Self {
        self.with(|nodes| nodes.is_atomized = true)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Use {
    Text,
    Number,
    Aggregated,
}

pub(super) struct Walk<'a> {
    pub(super) subject: &'a Subject,
    pub(super) outlines: &'a Outlines,
    /// The innermost last, as with the variables.
    pub(super) namespaces: Vec<(Str, Str)>,
    pub(super) variables: Vec<(String, Value<'a>)>,
    pub(super) has_collation: bool,
    pub(super) is_optional: bool,
    pub(super) depth: usize,
    pub(super) steps: usize,
    pub(super) report: Report,
}

impl<'a> Walk<'a> {
    pub(super) fn operand(&self, value: &Value<'a>, span: Span) -> Option<Operand<'a>> {
        let Value::Nodes(nodes) = value else { return None };
        let text = self.subject.text.get(span.start as usize..span.end as usize).map(str::trim_end).filter(|text| {
            // A span lacks the parentheses at its ends.
            let is_whole = text.matches('(').count() == text.matches(')').count();
            is_whole && text.len() <= HINTED_EXPRESSION_BYTES_MAX && !text.contains('\n')
        });
        Some(Operand { nodes: nodes.clone(), span, text: text.map_or_else(|| nodes.name(), str::to_owned) })
    }

    pub(super) fn sort(&mut self, key: &Operand<'a>, remedy: impl Fn(&str) -> String) {
        self.report.findings.extend(key.as_sort_key(remedy).filter(|_| !self.has_collation));
    }

    pub(super) fn note_use(&mut self, value: &Value<'a>, span: Span, how: Use, operation: Span) {
        let operand = self.operand(value, span).filter(|_| how != Use::Text);
        let finding = operand.and_then(|operand| operand.as_number(how == Use::Aggregated));
        self.report.findings.extend(finding.map(|finding| Finding { operation, ..finding }));
    }
}
