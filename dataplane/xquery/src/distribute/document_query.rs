//! A query that is evaluated many times, each time on other documents.

use super::root_elements::with_root_elements;
use super::variables::{documents_variable, joined_variable};
use crate::compile::plan::{Op, Plan, Program, Slot};
use crate::compile::{children_mut, compile_program, optimize};
use crate::context::{DynamicContext, NoResolver, Options};
use crate::eval::Runner;
use crate::limits::JOINED_CONTAINERS_MAX;
use crate::planner::plan_joined;
use crate::query::Query;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::types::SequenceType;

/// A compiled fragment before it is optimized.
#[derive(Clone)]
pub(super) struct Compiled {
    pub(super) program: Program,
    /// The slot of the body's frame that holds the documents. The optimizer caches values that depend only on global
    /// variables, so the documents must not be one.
    pub(super) documents: Slot,
}

impl Compiled {
    pub(super) fn new(text: &str) -> Result<Self> {
        let names = [documents_variable()].into_iter().chain((0..JOINED_CONTAINERS_MAX).map(joined_variable));
        let variables = names.map(|name| (name, SequenceType::ANY)).collect();
        let options = Options { variables, optimize: false, ..Options::default() };
        let mut program = compile_program(text, &options, &NoResolver)?;
        if program.updating {
            return Err(fail("XUST0001", "updating queries are not allowed in this context"));
        }
        let documents = program.slots;
        program.slots += 1;
        let name = documents_variable();
        let is_documents: Vec<bool> = program.globals.iter().map(|global| global.name == name).collect();
        read_from_slot(&mut program.body, &is_documents, documents);
        Ok(Self { program: with_root_elements(&program, documents).unwrap_or(program), documents })
    }

    /// The same prolog with another body, which uses the same frame.
    pub(super) fn with_body(&self, body: Plan) -> Self {
        let mut changed = self.clone();
        changed.program.body = body;
        changed
    }

    pub(super) fn optimized(mut self) -> DocumentQuery {
        plan_joined(&mut self.program);
        optimize(&mut self.program);
        DocumentQuery { query: Query::from_program(self.program), documents: self.documents }
    }
}

fn read_from_slot(plan: &mut Plan, is_documents: &[bool], slot: Slot) {
    if matches!(plan.op, Op::Global(index) if is_documents[index]) {
        plan.op = Op::Local(slot);
    }
    children_mut(&mut plan.op, &mut |child, _| read_from_slot(child, is_documents, slot));
}

/// A compiled query over documents. Immutable, and cheap to clone.
#[derive(Clone, Debug)]
pub struct DocumentQuery {
    query: Query,
    documents: Slot,
}

impl DocumentQuery {
    /// Starts an evaluation. `context` has the parameters of the fragment and its joined documents.
    #[must_use]
    pub fn runner(&self, context: &DynamicContext) -> Runner {
        Runner::new(self.query.program().clone(), self.documents, context)
    }

    /// The query, for its static context.
    #[must_use]
    pub const fn query(&self) -> &Query {
        &self.query
    }
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use crate::{DynamicContext, NoResolver};
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xdm::{Item, Sequence};
    use std::sync::Arc;

    /// The results of one runner for the inputs 1, 0 and 2.
    fn results(fragment: &str) -> Vec<String> {
        let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        let mut runner = analyzed(fragment).query.runner(&context);
        let run = |input: i64| match runner.run(Sequence::from(Item::integer(input))) {
            Ok(found) => found.iter().map(|item| item.string_value().unwrap().to_string()).collect(),
            Err(error) => error.code.local.to_string(),
        };
        [1, 0, 2].map(run).to_vec()
    }

    #[test]
    fn a_runner_evaluates_prolog_variables_once() {
        let identities = results("declare variable $node := <a/>; $D ! generate-id($node)");
        assert!(identities.iter().all(|identity| *identity == identities[0]), "{identities:?}");
    }

    #[test]
    fn loop_invariants_follow_the_documents_even_after_an_error() {
        assert_eq!(results("for $n in 1 to 2 return $D ! (4 idiv .)"), ["44", "FOAR0001", "22"]);
    }
}
