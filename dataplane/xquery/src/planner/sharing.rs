//! Plans a variable that holds a selection of documents and is used in several places.
//!
//! ```text
//!  let $hits := collection('texts')/text[…] return (count($hits), subsequence($hits, 1, 10))
//! ```
//!
//! A small selection is fetched once. A large one is not fetched at all: each use gets its own operator. Which it is
//! turns out at run time.
//!
//! Soundness: as for the substitution in `normalize`. An expression that constructs nodes is evaluated several times
//! only if all but one of its uses just count them, or if it yields none of them.

use super::state::Planner;
use crate::compile::expressions::{count_where, first_scan, take};
use crate::compile::operators::{Access, Choice, Test};
use crate::compile::plan::{Op, Plan};
use crate::compile::{dependencies, reads};

impl Planner {
    pub(super) fn plan_sharing(&mut self, plan: &mut Plan, is_result: bool) -> bool {
        let Op::Let(slot, None, value, body) = &mut plan.op else { return false };
        let slot = *slot;
        if !self.is_planned_sequence(value) || !self.is_movable(slot, value, body) || self.varies(value, &|_| false) {
            return false;
        }
        let is_counted = |plan: &Plan| matches!(&plan.op, Op::Count(operand) | Op::Exists(operand, _) if matches!(operand.op, Op::Local(read) if read == slot));
        let (uses, is_once) = reads(body, slot);
        if uses < 2 || !(self.is_reproducible(value) || is_once && uses <= count_where(body, &is_counted) + 1) {
            return false;
        }
        let Some(mut otherwise) = self.copy(body) else { return false };
        if !self.substitute(&mut otherwise, slot, value) {
            return false;
        }
        self.plan_binding(slot, value);
        self.scans(body, is_result);
        // With an aggregate or a page in between, the documents are not what the variable holds.
        let first = first_scan(value).filter(|scan| scan.mode.yields_items());
        let Some(access) = first.and_then(|scan| self.copy_access(scan.access)) else { return true };
        self.normalize(&mut otherwise);
        self.infer_types(&otherwise);
        self.scans(&mut otherwise, is_result);
        plan.op = Op::Choose(Box::new(Choice { test: Test::Few(access), then: take(plan), otherwise }));
        true
    }

    /// Whether an expression without effects gives the same items each time.
    fn is_reproducible(&self, value: &Plan) -> bool {
        // The traits do not know what a function item does.
        let is_unknown = |plan: &Plan| matches!(plan.op, Op::CallDynamic(..));
        dependencies(value).pure
            || self.yields_stored_nodes(value)
                && !self.declarations.generates_ids
                && count_where(value, &is_unknown) == 0
    }

    /// A copy of an access that has its own slots and shares the run-time state.
    pub(super) fn copy_access(&mut self, access: Access) -> Option<Access> {
        let empty = || Plan::from(Op::Sequence(Vec::new()));
        let holder =
            Plan::from(Op::Choose(Box::new(Choice { test: Test::Few(access), then: empty(), otherwise: empty() })));
        let Op::Choose(choice) = self.copy(&holder)?.op else { unreachable!("built above") };
        let Test::Few(access) = choice.test else { unreachable!("built above") };
        Some(access)
    }
}
