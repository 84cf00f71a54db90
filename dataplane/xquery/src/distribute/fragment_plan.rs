//! Compiles a fragment and runs all analyses on it.

use super::columnar::ColumnPlan;
use super::combine::Combine;
use super::document_query::{Compiled, DocumentQuery};
use super::index_predicates::{Condition, conditions, small_context};
use super::nearest::Nearest;
use super::needs::{Needs, needs};
use super::pragmas::is_without_indexes;
use super::projection::{Projected, projected};
use super::reduction::{Reduction, reduction};
use super::requirements::Requirements;
use super::suggestions::Suggestions;
use super::text_search::{TextSearch, text_search};
use super::value_order::{ValueOrder, value_order};
use crate::compile::expressions::each_builtin;
use crate::compile::plan::{Op, Program};
use crate::fault::guarded;
use crate::stack::for_tree;
use phoenixmldb_xdm::atomic::{Atomic, Moment};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{QName, ValueRange};

/// A compiled fragment, with everything that a shard needs to know to run it.
#[derive(Debug)]
pub struct FragmentPlan {
    /// The fragment itself.
    pub query: DocumentQuery,
    /// How partial results are combined. `None`: the fragment is not an aggregate.
    pub combine: Option<Combine>,
    /// What it reads of each document.
    pub needs: Needs,
    /// Which of its results the coordinator does not need.
    pub reduction: Reduction,
    /// How it runs on a projection. `None`: it needs whole documents, or no content at all.
    pub projected: Option<Projected>,
    /// How it runs on columns. `None`: it needs no content.
    pub columnar: Option<ColumnPlan>,
    /// The order of values on whose beginning the result depends.
    pub value_order: Option<ValueOrder>,
    /// How it runs on the positions of words.
    pub text_search: Option<TextSearch>,
    /// How it runs on the terms of a text index.
    pub suggestions: Option<Suggestions>,
    /// How it runs on a vector index.
    pub nearest: Option<Nearest>,
    /// Whether the text has the comment that turns indexes off. There are then no conditions, columns or order.
    pub without_indexes: bool,
    /// Whether the body is only the documents variable, so that it selects every document.
    pub selects_all: bool,
    /// Whether it can ask for the times or the metadata of a document.
    pub may_read_metadata: bool,
    requirements: Option<Requirements>,
}

fn may_read_metadata(program: &Program) -> bool {
    let mut found = false;
    each_builtin(program, &mut |entry, _| {
        found |= matches!(entry.local, "metadata" | "doc-metadata" | "label") || entry.can_call_any_function();
    });
    found
}

impl FragmentPlan {
    /// Compiles and analyses a fragment. Errors: the static errors of XQuery, and XUST0001 for an updating fragment.
    pub fn analyze(text: &str) -> Result<Self> {
        guarded(|| for_tree(|| Ok(Self::of(text, Compiled::new(text)?))))
    }

    fn of(text: &str, compiled: Compiled) -> Self {
        let body = &compiled.program.body;
        let without_indexes = is_without_indexes(text);
        let indexed = (!without_indexes).then_some(&compiled);
        let reduction = reduction(text, body);
        let combine = Combine::of(body).map(|(combine, _)| combine);
        let is_partial = combine.is_some() || matches!(reduction, Reduction::Merge);
        let needs = needs(&compiled);
        Self {
            combine,
            needs,
            projected: (needs == Needs::Content).then(|| projected(&compiled, &reduction)).flatten(),
            columnar: indexed.filter(|_| needs == Needs::Content).map(|compiled| ColumnPlan::of(compiled, &reduction)),
            value_order: indexed.and_then(|compiled| value_order(compiled, &reduction)),
            text_search: indexed.and_then(|compiled| text_search(compiled, &reduction)),
            suggestions: indexed.and_then(Suggestions::of),
            nearest: indexed.and_then(|compiled| Nearest::of(compiled, &reduction)),
            requirements: indexed.map(|compiled| Requirements::of(compiled, is_partial)),
            without_indexes,
            selects_all: matches!(body.op, Op::Local(slot) if slot == compiled.documents),
            may_read_metadata: may_read_metadata(&compiled.program),
            reduction,
            query: compiled.optimized(),
        }
    }

    /// The conditions that a document must satisfy, all of them, to contribute to the result. `variables` has the
    /// values of the external variables, and `current` is the time of the query.
    #[must_use]
    pub fn conditions(&self, variables: &[(QName, Vec<Atomic>)], current: Moment) -> Vec<Condition> {
        let requirements = self.requirements.as_ref();
        requirements.map(|all| conditions(all, &self.query, variables, current)).unwrap_or_default()
    }

    /// The fields of its search with all terms as their values, if the positions of these terms answer it.
    #[must_use]
    pub fn searched_terms(&self, variables: &[(QName, Vec<Atomic>)], current: Moment) -> Option<Condition> {
        let search = self.text_search.as_ref()?;
        let bound = search.bind(&small_context(variables, current))?;
        let only = |term: &str| ValueRange::Texts(Some(term.to_owned()), Some(term.to_owned()));
        Some(Condition {
            values: bound.words.terms().into_iter().map(only).collect(),
            ..search.field_condition(&bound)?
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;

    #[test]
    fn only_functions_read_metadata_not_names_or_strings() {
        for (fragment, expected) in [
            ("$D/a[metadata = 'function-lookup'] (: metadata :)", false),
            ("$D/a[dbxml:metadata('k') = 1]", true),
            ("$D ! doc-metadata(., 'k')", true),
            ("$D ! dbxml:metadata#2(., 'k')", true),
            ("$D ! function($d) { dbxml:metadata($d) }(.)", true),
            ("declare function local:f($d) { dbxml:metadata($d) }; $D ! local:f(.)", true),
            ("$D ! function-lookup(xs:QName(name(*)), 1)(.)", true),
            ("$D ! transform(map { 'source-node': ., 'stylesheet-node': . })?output", true),
        ] {
            assert_eq!(analyzed(fragment).may_read_metadata, expected, "{fragment}");
        }
    }
}
