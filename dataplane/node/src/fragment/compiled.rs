//! Compiles fragments, and keeps them: all shards of a query run the same fragment, and applications send the same
//! queries again and again.

use super::projection_plan::{OverProjection, Results};
use phoenixmldb_coordinator::KeptQueries;
use phoenixmldb_coordinator::transport::TransportError;
use phoenixmldb_xdm::{Atomic, QName};
use phoenixmldb_xquery::Query;
use phoenixmldb_xquery::distribute::index_predicates::{Condition, conditions};
use phoenixmldb_xquery::distribute::joins::{compile_fragment, for_each_document};
use phoenixmldb_xquery::distribute::leading_path::{LeadingPath, leading_path};
use phoenixmldb_xquery::distribute::projection::{Run, projected};
use phoenixmldb_xquery::distribute::value_order::{ValueOrder, value_order};
use phoenixmldb_xquery::distribute::{Combine, Needs, Reduction, combine, needs, reduction};
use std::borrow::Cow;
use std::sync::Arc;

/// An error of the query, for the coordinator.
pub(super) fn query_error(error: &phoenixmldb_xdm::Error) -> TransportError {
    let code = if error.code.uri == phoenixmldb_xdm::error::ERROR_NAMESPACE {
        error.code.local.to_string()
    } else {
        format!("Q{{{}}}{}", error.code.uri, error.code.local)
    };
    TransportError::Query { code, message: error.message.clone(), offset: error.span.map(|(start, _)| start) }
}

/// A fragment, with what its text says about how to run it.
pub(super) struct CompiledFragment {
    pub(super) query: Query,
    /// `None` if the fragment is no aggregate.
    pub(super) combine: Option<Combine>,
    pub(super) needs: Needs,
    pub(super) reduction: Reduction,
    /// How it runs over the parts of the documents that it needs; `None` if it may need all.
    pub(super) over_projection: Option<OverProjection>,
    pub(super) leading_path: Option<LeadingPath>,
    pub(super) value_order: Option<ValueOrder>,
    /// For a join: runs it for many documents at once, and tells what each has given.
    pub(super) for_each_document: Option<Query>,
    /// What has to hold for a document, as far as the text says without its external variables.
    conditions: Vec<Condition>,
}

impl CompiledFragment {
    /// What has to hold for a document, or the fragment finds nothing there.
    pub(super) fn conditions(&self, text: &str, variables: &[(QName, Vec<Atomic>)]) -> Cow<'_, [Condition]> {
        if variables.is_empty() { Cow::Borrowed(&self.conditions) } else { Cow::Owned(conditions(text, variables)) }
    }
}

/// How a fragment can run over a projection of its documents.
fn over_projection(text: &str, combine: Option<Combine>, reduction: &Reduction) -> Option<OverProjection> {
    let projected = projected(text)?;
    let (query, results) = match (projected.run, reduction) {
        (Run::Fragment, Reduction::None) => (None, Results::Aggregate(combine?)),
        (Run::Fragment, Reduction::Merge) => (None, Results::Merged),
        (Run::Nodes(query), Reduction::Distinct) => (Some(query), Results::Distinct),
        (Run::Tuples(query), Reduction::First(items, sorting)) => {
            (Some(query), Results::First(*items, sorting.clone()))
        }
        _ => return None,
    };
    let query = query.map(|text| compile_fragment(&text)).transpose().ok()?;
    Some(OverProjection { parts: projected.parts, query, results })
}

#[derive(Default)]
pub(crate) struct CompiledFragments(KeptQueries<(), Arc<CompiledFragment>>);

impl CompiledFragments {
    /// Error: the fragment does not compile.
    pub(super) fn get(&self, text: &str) -> Result<Arc<CompiledFragment>, TransportError> {
        if let Some(found) = self.0.get(text, &()) {
            return Ok(found);
        }
        let query = compile_fragment(text).map_err(|error| query_error(&error))?;
        let (combine, needs, reduction) = (combine(text), needs(text), reduction(text));
        let over_projection = match needs {
            Needs::Content => over_projection(text, combine, &reduction),
            Needs::Number(_) | Needs::Uri => None,
        };
        let conditions = conditions(text, &[]);
        let for_each_document = for_each_document(text).map(|text| compile_fragment(&text)).transpose();
        let (for_each_document, leading_path) =
            (for_each_document.map_err(|error| query_error(&error))?, leading_path(text));
        let compiled = Arc::new(CompiledFragment {
            query,
            combine,
            needs,
            reduction,
            over_projection,
            leading_path,
            value_order: value_order(text),
            for_each_document,
            conditions,
        });
        self.0.put(text, (), &compiled);
        Ok(compiled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments_are_compiled_once() {
        let fragments = CompiledFragments::default();
        assert!(Arc::ptr_eq(&fragments.get("1 + 1").unwrap(), &fragments.get("1 + 1").unwrap()));
        assert!(fragments.get("1 +").is_err());
    }
}
