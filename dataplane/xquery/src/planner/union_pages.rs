//! Plans a page of search results from several collections, so that each sends only its own first items.
//!
//! ```text
//!  (for $a in (A | B) order by K return R)[position() le 10]
//!  ─►  the same loop over (first 10 of (for $a in A order by K return $a) | first 10 of (for $a in B …))
//! ```
//!
//! Soundness: each item of the union has at most one tuple, and sorting is stable. An item with a tuple that yields one of the first
//! results is therefore among the first such items of its member. The loop itself stays in place, so surplus items do no harm.

use super::state::Planner;
use crate::compile::expressions::{empty, flwor, for_clause, local, size, take};
use crate::compile::plan::{Clause, Op, Plan, SetOp};
use phoenixmldb_xdm::types::Occurrence;

impl Planner {
    /// Makes each member of the union over which a sorted loop goes a sorted loop of its own, and returns those. `counts_tuples`
    /// says that the positions of the page are those of the tuples.
    pub(super) fn sort_members<'p>(
        &mut self,
        sequence: &'p mut Plan,
        counts_tuples: bool,
    ) -> Option<Vec<&'p mut Plan>> {
        let traits = self.declarations.traits(sequence);
        (super::ranking::has_search(sequence) && !traits.updates && !traits.has_effects).then_some(())?;
        let copied = size(sequence);
        let Op::Flwor(clauses, result) = &mut sequence.op else { return None };
        let (Clause::For { slot, declared_type: None, allowing_empty: false, position: None, input }, later) =
            clauses.split_first_mut()?
        else {
            return None;
        };
        let sorted_at = later.iter().position(|clause| !matches!(clause, Clause::Let { .. } | Clause::Where(_)))?;
        let is_let = |clause: &Clause| matches!(clause, Clause::Let { .. });
        (matches!(later[sorted_at], Clause::OrderBy { .. })
            && (counts_tuples || later[sorted_at + 1..].iter().all(is_let)))
        .then_some(())?;
        let (Op::Sequence(members) | Op::Set(SetOp::Union, members)) = &mut input.op else { return None };
        let has_items =
            counts_tuples || matches!(self.type_of(result).occurrence, Occurrence::One | Occurrence::AtLeastOne);
        let (later, item) = match has_items {
            true => (&later[..=sorted_at], local(*slot)),
            false => {
                let exists = Plan::from(Op::Exists(result.clone(), true));
                (&later[..], Plan::from(Op::If(Box::new(exists), Box::new(local(*slot)), Box::new(empty()))))
            }
        };
        let mut members = Vec::from_iter(
            members.iter_mut().filter(|member| self.yields_stored_nodes(member) && self.is_driven(member)),
        );
        self.afford(members.len().saturating_mul(copied)).then_some(())?;
        for member in &mut members {
            let clauses = std::iter::once(for_clause(*slot, take(member))).chain(later.iter().cloned()).collect();
            **member = self.renamed(flwor(clauses, item.clone()));
        }
        Some(members)
    }
}
