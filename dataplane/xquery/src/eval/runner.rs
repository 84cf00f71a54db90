//! Evaluates one program on many documents with a single evaluator, so that prolog variables, regular expressions and
//! join tables are computed once.

use super::context::{Env, Evaluator};
use super::errors::with_document_in_message;
use crate::compile::plan::{Op, Plan, Program, Slot};
use crate::context::DynamicContext;
use crate::fault::guarded;
use crate::stack::deeper;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Sequence, Tree, size};
use std::sync::Arc;

/// An evaluation of a [`crate::distribute::DocumentQuery`] in progress.
pub struct Runner {
    evaluator: Evaluator,
    documents: Slot,
    has_context_item: bool,
}

/// A `let` or `for` clause around an expression that is evaluated on its own.
pub(crate) struct Binding<'a> {
    pub(crate) slot: Slot,
    pub(crate) is_loop: bool,
    pub(crate) value: &'a Plan,
}

impl Runner {
    pub(crate) fn new(program: Arc<Program>, documents: Slot, context: &DynamicContext) -> Self {
        Self { evaluator: Evaluator::new(Arc::new(context.clone()), program), documents, has_context_item: false }
    }

    /// Evaluates the query on these documents. The memory of earlier results is returned to the budget, which must
    /// not be shared with another evaluation. After an error the runner can continue with other documents.
    ///
    /// Errors: those of [`crate::Query::run`].
    pub fn run(&mut self, documents: Sequence) -> Result<Sequence> {
        self.evaluator.dynamic.budget.shrink_to(0);
        // Trees that the caller has built since the last run are stored documents, not nodes of this query.
        self.evaluator.first_serial = Tree::next_serial();
        let program = self.evaluator.program.clone();
        let result = guarded(|| {
            let mut env = self.frame(&program)?;
            env.slots[self.documents] = documents;
            let value = self.evaluator.eval(&program.body, &mut env)?;
            self.evaluator.flush()?;
            Ok(value)
        });
        result.map_err(|error| with_document_in_message(self.evaluator.placed(error, 0)))
    }

    /// Evaluates one of the [calls](crate::distribute::columnar::ColumnPlan::calls) of a plan for columns.
    pub fn call(&mut self, call: usize, arguments: impl IntoIterator<Item = Sequence>) -> Result<Sequence> {
        self.evaluator.dynamic.budget.shrink_to(0);
        let program = self.evaluator.program.clone();
        guarded(|| {
            let Op::SquareArray(calls) = &program.body.op else {
                unreachable!("the calls are the members of an array")
            };
            let mut env = self.frame(&program)?;
            env.slots[self.documents..].iter_mut().zip(arguments).for_each(|(slot, value)| *slot = value);
            self.evaluator.eval(&calls[call], &mut env)
        })
    }

    /// The memory that the last run or call holds.
    #[must_use]
    pub fn held_bytes(&self) -> u64 {
        self.evaluator.dynamic.budget.held_bytes()
    }

    /// Evaluates a part of the body that does not read the documents, once for each tuple of the bindings.
    pub(crate) fn evaluate(&mut self, bindings: &[Binding<'_>], plan: &Plan) -> Result<Vec<Sequence>> {
        let program = self.evaluator.program.clone();
        guarded(|| {
            let mut env = self.frame(&program)?;
            let mut results = Vec::new();
            self.each_tuple(bindings, plan, &mut env, &mut results)?;
            Ok(results)
        })
    }

    fn frame(&mut self, program: &Program) -> Result<Env> {
        if !self.has_context_item {
            self.evaluator.set_context_item(program)?;
            self.has_context_item = true;
        }
        Ok(Env::new(program.slots, self.evaluator.initial.clone()))
    }

    fn each_tuple(
        &mut self,
        bindings: &[Binding<'_>],
        plan: &Plan,
        env: &mut Env,
        results: &mut Vec<Sequence>,
    ) -> Result<()> {
        self.evaluator.charge(1)?;
        let Some((binding, rest)) = bindings.split_first() else {
            self.evaluator.hold(size::ITEM_BYTES)?;
            results.push(self.evaluator.eval(plan, env)?);
            return Ok(());
        };
        let value = self.evaluator.eval(binding.value, env)?;
        let mut bind = |value: Sequence| {
            env.slots[binding.slot] = value;
            deeper(|| self.each_tuple(rest, plan, env, results))
        };
        if binding.is_loop { value.iter().try_for_each(|item| bind(Sequence::One(item))) } else { bind(value) }
    }
}
