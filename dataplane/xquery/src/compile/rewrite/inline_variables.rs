//! Replaces variables that are read once by their value, and drops variables that are never read.
//!
//! `let $l := for … return $i return <n>{count($l)}</n>` becomes `<n>{count(for … return $i)}</n>`. The count then
//! needs no items and the constructor no sequence. Only done if the one read is evaluated at most once per binding,
//! under the same focus and outside of `try`.

use super::dependencies::{dependencies, reads};
use super::{Rewriter, bottom_up, visit};
use crate::compile::plan::{Clause, Op, Plan, Slot};
use crate::limits::INLINED_HEIGHT_MAX;
use crate::stack::deeper;

impl Rewriter {
    pub(super) fn inline_variables(&mut self, plan: &mut Plan) {
        bottom_up(plan, &mut |plan| {
            let take = |plan: &mut Plan| std::mem::replace(plan, Plan::from(Op::Position));
            let replacement = match &mut plan.op {
                Op::Let(slot, None, value, body) => self.inlined(*slot, value, body).then(|| take(body)),
                Op::Flwor(clauses, result) => {
                    self.let_clauses(clauses, result);
                    clauses.is_empty().then(|| take(result))
                }
                _ => None,
            };
            // The replacement keeps its own place in the text, so that errors show where they arise.
            if let Some(replacement) = replacement {
                *plan = replacement;
            }
        });
    }

    /// Goes from the last clause to the first, so that chains of bindings collapse.
    fn let_clauses(&mut self, clauses: &mut Vec<Clause>, result: &mut Box<Plan>) {
        for at in (0..clauses.len()).rev() {
            let Clause::Let { slot, declared_type: None, .. } = &clauses[at] else { continue };
            let slot = *slot;
            // Treats the following clauses with the result as an expression.
            let behind = clauses.split_off(at + 1);
            let last = std::mem::replace(result, Box::new(Plan::from(Op::Position)));
            let mut rest = Plan::from(Op::Flwor(behind, last));
            let inlined = match &mut clauses[at] {
                Clause::Let { value, .. } => self.inlined(slot, value, &mut rest),
                _ => false,
            };
            if inlined {
                clauses.pop();
            }
            let Op::Flwor(behind, last) = rest.op else { unreachable!("built above") };
            *result = last;
            clauses.extend(behind.into_iter().map(|clause| match clause {
                Clause::OrderBy { keys, mut bound } if inlined => {
                    bound.retain(|other| *other != slot);
                    Clause::OrderBy { keys, bound }
                }
                clause => clause,
            }));
        }
    }

    /// Moves the value to the place where the slot is read, or drops it. Returns whether the binding is gone.
    fn inlined(&mut self, slot: Slot, value: &mut Plan, body: &mut Plan) -> bool {
        let found = dependencies(value);
        if found.fixed {
            return false;
        }
        match reads(body, slot) {
            (0, _) if found.pure => {
                self.note("an unused variable was removed");
                true
            }
            (1, true) if height(value) + height(body) <= INLINED_HEIGHT_MAX => {
                let mut value = Some(std::mem::replace(value, Plan::from(Op::Position)));
                replace(body, slot, &mut value);
                self.note("a variable that is used once was inlined");
                true
            }
            _ => false,
        }
    }
}

fn height(plan: &Plan) -> usize {
    let mut highest = 0;
    visit::children(&plan.op, &mut |child, _| highest = highest.max(deeper(|| height(child))));
    highest + 1
}

fn replace(plan: &mut Plan, slot: Slot, value: &mut Option<Plan>) {
    if matches!(plan.op, Op::Local(at) if at == slot) {
        if let Some(value) = value.take() {
            *plan = value;
        }
        return;
    }
    visit::children_mut(&mut plan.op, &mut |child, _| {
        if value.is_some() {
            replace(child, slot, value);
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compile::compile_program;
    use crate::context::{NoResolver, Options};

    #[test]
    fn inlining_does_not_add_up_heights_without_limit() {
        let chain = " + 1".repeat(500);
        let clauses: String = (1..=20).map(|n| format!("let $v{n} := $v{}{chain} ", n - 1)).collect();
        let query = format!("declare variable $v0 external; {clauses} return $v20");
        let program = compile_program(&query, &Options::default(), &NoResolver).unwrap();
        assert!((1_000..2 * INLINED_HEIGHT_MAX).contains(&height(&program.body)));
    }
}
