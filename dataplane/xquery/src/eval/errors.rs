//! Errors at run time: adds their place, and evaluates `try … catch` (XQuery 3.1 §3.17).

use super::Evaluator;
use super::context::Env;
use crate::compile::plan::{Catch, Op, Plan};
use crate::functions::json_updates::check_conflicts;
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::{Atomic, Item, Limit, Sequence};

/// Adds the document that the context item is in to an error.
pub(super) fn about_focus(error: Box<Error>, env: &Env) -> Box<Error> {
    match &env.focus {
        Some(focus) => error.about(&focus.item),
        None => error,
    }
}

/// Finishes the error of a whole query: its message names the document. Errors about a limit concern all documents.
pub(super) fn with_document_in_message(mut error: Box<Error>) -> Box<Error> {
    if let (Some(document), None) = (error.document.take(), Limit::of(&error)) {
        error.message = format!("{} (in {document})", error.message);
    }
    error
}

/// Adds the place of an expression to an error that has none yet.
///
/// When the stack is exhausted only calls get a place, because it is chance which expression of a function needs the
/// last bytes.
pub(super) fn at_plan(error: Box<Error>, plan: &Plan) -> Box<Error> {
    let is_call = matches!(plan.op, Op::CallUser(..) | Op::CallDynamic(..) | Op::CallBuiltin(..));
    if plan.span.end == 0 || !is_call && Limit::of(&error) == Some(Limit::Stack) {
        return error;
    }
    error.at(plan.span.start, plan.span.end)
}

impl Evaluator {
    /// Adds line and column to an error that has none yet.
    pub(crate) fn placed(&self, error: Box<Error>, module: usize) -> Box<Error> {
        self.program.locate(error, module)
    }

    pub(super) fn try_catch(&mut self, body: &Plan, catches: &[Catch], env: &mut Env) -> Result<Sequence> {
        let (held, focus, pending) = (self.dynamic.budget.held_bytes(), env.focus.clone(), self.pending.len());
        let primitives = self.pending.primitives().len();
        self.open_tries += 1;
        let result = self.eval(body, env).and_then(|value| {
            check_conflicts(&self.pending.primitives()[primitives..])?;
            self.pending.check(pending).map(|()| value)
        });
        self.open_tries -= 1;
        let error = match result {
            Ok(value) => return Ok(value),
            Err(error) => error,
        };
        self.pending.truncate(pending);
        self.dynamic.budget.shrink_to(held);
        env.focus = focus;
        // A query must not catch the limits that its host has set.
        let caught = catches.iter().find(|clause| clause.errors.iter().any(|test| test.accepts(&error.code)));
        let Some(clause) = caught.filter(|_| Limit::of(&error).is_none()) else {
            return Err(error);
        };
        let error = self.placed(error, 0);
        let text = |text: &str| if text.is_empty() { Sequence::Empty } else { Sequence::string(text) };
        let at = error.location.as_ref();
        let number = |value: Option<u32>| Sequence::from(value.map(|v| Item::integer(i64::from(v))));
        let values = [
            Sequence::from(Atomic::from(error.code.clone())),
            text(&error.message),
            error.value.clone().unwrap_or_default(),
            at.and_then(|at| at.module.clone()).map_or(Sequence::Empty, Sequence::string),
            number(at.map(|at| at.line)),
            number(at.map(|at| at.column)),
            Sequence::Empty,
        ];
        for (slot, value) in clause.variables.iter().zip(values) {
            env.slots[*slot] = value;
        }
        self.eval(&clause.body, env)
    }
}
