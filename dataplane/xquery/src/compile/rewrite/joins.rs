//! Finds joins: `for $x in E where P = K($x)` looks items up in a table of keys instead of comparing them one by one.
//!
//! That is possible when one side of the comparison reads nothing but `$x` and the other does not read it. The table is
//! built when the clause is reached for the second time with the same items, so that a single pass costs no more than
//! before. Values that a table cannot compare exactly go through the comparison as written. Comparisons of order use
//! sorted keys.

use super::dependencies::dependencies;
use super::{Rewriter, bottom_up};
use crate::compile::plan::{Clause, FocusUse, Join, Op, Plan, Slot, mirrored};
use phoenixmldb_xdm::atomic::compare;

impl Rewriter {
    pub(super) fn joins(&mut self, plan: &mut Plan) {
        bottom_up(plan, &mut |plan| match &mut plan.op {
            Op::Flwor(clauses, _) => self.join_clauses(clauses),
            Op::Quantified(false, clauses, condition) => {
                // `some $x in E satisfies C` equals `some $x in E where C satisfies true()`.
                let Some(Clause::For { slot, .. }) = clauses.last() else { return };
                if splits(condition, *slot).is_none() {
                    return;
                }
                clauses.push(Clause::Where(std::mem::replace(&mut **condition, Plan::from(Op::Const(true.into())))));
                self.join_clauses(clauses);
            }
            _ => {}
        });
    }

    fn join_clauses(&mut self, clauses: &mut Vec<Clause>) {
        let mut at = 0;
        while at + 1 < clauses.len() {
            if let Some((join, rest)) = self.join(&clauses[at], &clauses[at + 1]) {
                clauses[at] = Clause::Join(Box::new(join));
                match rest {
                    Some(rest) => clauses[at + 1] = Clause::Where(rest),
                    None => {
                        clauses.remove(at + 1);
                    }
                }
            }
            at += 1;
        }
    }

    /// Makes a join of a `for` clause and the `where` clause behind it. Also returns the rest of the condition.
    fn join(&mut self, clause: &Clause, condition: &Clause) -> Option<(Join, Option<Plan>)> {
        let (
            Clause::For { slot, declared_type: None, allowing_empty: false, position: None, input },
            Clause::Where(condition),
        ) = (clause, condition)
        else {
            return None;
        };
        // A join evaluates its whole input, but a scan yields one batch of documents at a time.
        if matches!(&input.op, Op::Scan(scan) if !scan.access.repeats || matches!(scan.body.op, Op::Prefetch(_))) {
            return None;
        }
        let (first, rest) = match &condition.op {
            Op::And(parts) => {
                let (first, rest) = parts.split_first()?;
                let rest = match rest {
                    [] => None,
                    [only] => Some(Plan { op: Op::Boolean(Box::new(only.clone())), span: only.span }),
                    several => Some(Plan { op: Op::And(several.to_vec()), span: condition.span }),
                };
                (first, rest)
            }
            _ => (condition, None),
        };
        let (probe, key, op, general) = splits(first, *slot)?;
        let id = self.done.joins;
        self.done.joins += 1;
        let how = if op == compare::Op::Eq { "a hash table" } else { "sorted keys" };
        self.note(format!("a loop with a comparison was rewritten as a join using {how}"));
        let (probe, key) = (probe.clone(), key.clone());
        Some((Join { id, slot: *slot, input: input.clone(), key, probe, op, general, condition: first.clone() }, rest))
    }
}

/// Splits a comparison: the side that does not read the variable, the side that does, how the first compares with the
/// second, and whether the comparison is general.
fn splits(condition: &Plan, slot: Slot) -> Option<(&Plan, &Plan, compare::Op, bool)> {
    let (op, left, right, general) = match &condition.op {
        Op::GeneralCompare(op, left, right, None) => (*op, left, right, true),
        Op::ValueCompare(op, left, right, None) => (*op, left, right, false),
        _ => return None,
    };
    if op == compare::Op::Ne {
        return None;
    }
    if is_key(right, slot) && is_probe(left, slot) {
        return Some((left, right, op, general));
    }
    if is_key(left, slot) && is_probe(right, slot) {
        return Some((right, left, mirrored(op), general));
    }
    None
}

fn is_key(plan: &Plan, slot: Slot) -> bool {
    let found = dependencies(plan);
    found.free.iter().eq([&slot]) && found.focus == FocusUse::No && !found.fixed
}

/// Whether an expression changes from one pass to the next. Otherwise a table would be used only once.
fn is_probe(plan: &Plan, slot: Slot) -> bool {
    let found = dependencies(plan);
    !found.free.contains(&slot) && !found.fixed && (!found.free.is_empty() || found.focus == FocusUse::Item)
}
