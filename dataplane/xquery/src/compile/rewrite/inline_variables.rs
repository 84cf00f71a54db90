//! Replaces variables that are read once by their value, and drops variables that are never read.
//!
//! `let $l := for … return $i return <n>{count($l)}</n>` becomes `<n>{count(for … return $i)}</n>`. The count then
//! needs no items and the constructor no sequence. Only done if the one read is evaluated at most once per binding,
//! under the same focus and outside of `try`.
//!
//! One walk counts the reads of all variables and a second one moves the values, so the time is linear even for a long
//! chain of bindings.

use super::Rewriter;
use super::dependencies::{dependencies, implicit_reads};
use super::visit::{Scope, children_mut, clause_children_mut};
use crate::compile::plan::{Clause, Op, Plan, Slot};
use crate::limits::INLINED_HEIGHT_MAX;
use crate::stack::deeper;
use hashbrown::{HashMap, HashSet};

impl Rewriter {
    pub(super) fn inline_variables(&mut self, plan: &mut Plan) {
        let mut inliner =
            Inliner { rewriter: self, reads: HashMap::new(), is_movable: HashMap::new(), moving: HashMap::new() };
        inliner.count(plan, 0);
        inliner.inline(plan);
        assert!(inliner.moving.is_empty(), "every inlined value has reached its read");
    }
}

/// How a variable is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reads {
    /// In one place, inside of this many loops, changes of focus and `try` expressions.
    Once(usize),
    /// In several places, or where no expression can replace the variable.
    Pinned,
}

struct Inliner<'r> {
    rewriter: &'r mut Rewriter,
    /// The reads whose bindings the first walk has not reached yet.
    reads: HashMap<Slot, Reads>,
    is_movable: HashMap<Slot, bool>,
    /// The values whose reads the second walk has not reached yet, with their heights.
    moving: HashMap<Slot, (Plan, usize)>,
}

fn take(plan: &mut Plan) -> Plan {
    std::mem::replace(plan, Plan::from(Op::Position))
}

/// Whether the clauses that follow may be evaluated for several tuples.
const fn repeats(clause: &Clause) -> bool {
    !matches!(clause, Clause::Let { .. } | Clause::Where(_))
}

/// Removes the `let` clauses of some slots from a FLWOR expression.
fn remove_bindings(plan: &mut Plan, removed: &HashSet<Slot>) {
    let Op::Flwor(clauses, result) = &mut plan.op else { return };
    clauses.retain(|clause| !matches!(clause, Clause::Let { slot, .. } if removed.contains(slot)));
    for clause in clauses.iter_mut() {
        if let Clause::OrderBy { bound, .. } = clause {
            bound.retain(|slot| !removed.contains(slot));
        }
    }
    if clauses.is_empty() {
        // The result keeps its own place in the text, so that errors show where they arise.
        *plan = take(result);
    }
}

impl Inliner<'_> {
    /// Counts reads and drops unused bindings. A body comes before its binding, so reads in dropped values do not count.
    fn count(&mut self, plan: &mut Plan, level: usize) {
        implicit_reads(&plan.op, &mut |slot| {
            self.reads.insert(slot, Reads::Pinned);
        });
        deeper(|| match &mut plan.op {
            Op::Local(slot) => {
                self.reads.entry(*slot).and_modify(|reads| *reads = Reads::Pinned).or_insert(Reads::Once(level));
            }
            Op::Take(slot) => {
                self.reads.insert(*slot, Reads::Pinned);
            }
            Op::Let(slot, None, value, body) => {
                self.count(body, level);
                if !self.keeps_binding(*slot, value, level) {
                    *plan = take(body);
                }
            }
            Op::Flwor(clauses, result) => {
                let mut level = level + clauses.iter().filter(|clause| repeats(clause)).count();
                self.count(result, level);
                let mut unused = HashSet::new();
                for clause in clauses.iter_mut().rev() {
                    level -= usize::from(repeats(clause));
                    if let Clause::Let { slot, declared_type: None, value } = clause {
                        unused.extend((!self.keeps_binding(*slot, value, level)).then_some(*slot));
                    } else {
                        clause_children_mut(clause, Scope::Once, &mut |child, scope| self.operand(child, scope, level));
                    }
                }
                remove_bindings(plan, &unused);
            }
            op => children_mut(op, &mut |child, scope| self.operand(child, scope, level)),
        });
    }

    fn operand(&mut self, plan: &mut Plan, scope: Scope, level: usize) {
        self.count(plan, level + usize::from(scope != Scope::Once));
    }

    /// Decides about a binding whose reads have all been counted.
    fn keeps_binding(&mut self, slot: Slot, value: &mut Plan, level: usize) -> bool {
        let reads = self.reads.remove(&slot);
        let found = dependencies(value);
        if reads.is_none() && found.pure && !found.fixed {
            self.rewriter.note("an unused variable was removed");
            return false;
        }
        // Copies of an expression can bind the same slot.
        *self.is_movable.entry(slot).or_insert(true) &= reads == Some(Reads::Once(level)) && !found.fixed;
        self.count(value, level);
        true
    }

    /// Moves values to their reads. Returns the height of the plan.
    fn inline(&mut self, plan: &mut Plan) -> usize {
        deeper(|| match &mut plan.op {
            Op::Local(slot) => {
                let Some((value, height)) = self.moving.remove(&*slot) else { return 1 };
                *plan = value;
                height
            }
            Op::Let(slot, None, value, body) => {
                let kept = self.inline_binding(*slot, value);
                let height = self.inline(body);
                if kept.is_none() {
                    *plan = take(body);
                }
                kept.map_or(height, |kept| kept.max(height) + 1)
            }
            Op::Flwor(clauses, result) => {
                let mut moved = HashSet::new();
                let mut height = 0;
                for clause in clauses {
                    if let Clause::Let { slot, declared_type: None, value } = clause {
                        let kept = self.inline_binding(*slot, value);
                        moved.extend(kept.is_none().then_some(*slot));
                        height = height.max(kept.unwrap_or(0));
                    } else {
                        clause_children_mut(clause, Scope::Once, &mut |child, _| {
                            height = height.max(self.inline(child))
                        });
                    }
                }
                height = height.max(self.inline(result));
                remove_bindings(plan, &moved);
                height + 1
            }
            op => {
                let mut height = 0;
                children_mut(op, &mut |child, _| height = height.max(self.inline(child)));
                height + 1
            }
        })
    }

    /// Takes a value out of its binding if it can be inlined. Otherwise returns its height.
    fn inline_binding(&mut self, slot: Slot, value: &mut Plan) -> Option<usize> {
        let height = self.inline(value);
        if height > INLINED_HEIGHT_MAX || self.is_movable.get(&slot) != Some(&true) {
            return Some(height);
        }
        self.moving.insert(slot, (take(value), height));
        self.rewriter.note("a variable that is used once was inlined");
        None
    }
}

#[cfg(test)]
mod tests {
    use super::super::visit::children;
    use super::*;
    use crate::compile::compile_program;
    use crate::context::{NoResolver, Options};

    fn height(plan: &Plan) -> usize {
        let mut highest = 0;
        children(&plan.op, &mut |child, _| highest = highest.max(deeper(|| height(child))));
        highest + 1
    }

    #[test]
    fn inlining_does_not_add_up_heights_without_limit() {
        let chain = " + 1".repeat(INLINED_HEIGHT_MAX * 3 / 4);
        let clauses: String = (1..=20).map(|n| format!("let $v{n} := $v{}{chain} ", n - 1)).collect();
        let query = format!("declare variable $v0 external; {clauses} return $v20");
        let program = compile_program(&query, &Options::default(), &NoResolver).unwrap();
        assert!((INLINED_HEIGHT_MAX..2 * INLINED_HEIGHT_MAX).contains(&height(&program.body)));
    }

    #[test]
    fn a_chain_of_unused_variables_is_removed_as_a_whole() {
        let query = "declare variable $v external; let $a := $v + 1 let $b := $a + $a let $c := $b where $v return 1";
        let program = compile_program(query, &Options::default(), &NoResolver).unwrap();
        assert!(matches!(&program.body.op, Op::Flwor(clauses, _) if clauses.len() == 1));
    }
}
