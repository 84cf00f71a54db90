//! Finishes the tuples of a page that the shards have ranked, without evaluating their conditions and keys again.
//!
//! ```text
//!  for $o in collection('c')/order[…] where … order by … return RESULT   ─►   RESULT, with $o bound to each winner's element
//! ```
//!
//! Soundness: the loop is over documents or their elements, so a document has at most one tuple, whose node is known. The shards have
//! found that it satisfies the conditions, at the same timestamp.

use super::Evaluator;
use super::context::Env;
use crate::compile::dependencies;
use crate::compile::operators::Scan;
use crate::compile::plan::{Clause, Op, Plan, Slot, Step, StepTest};

use crate::shards::{RankedTuple, TopNode};
use hashbrown::HashMap;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Item, Node, Sequence, size};
use std::collections::BTreeSet;
use std::slice::from_ref;

/// The body of a scan in which each document has at most one tuple.
pub(super) struct TuplePerDocument<'p> {
    pub(super) node: TopNode,
    /// `None` if the items of a tuple are just its node.
    rest: Option<Rest<'p>>,
}

/// What follows the `for` clause.
struct Rest<'p> {
    slot: Slot,
    /// Of the clauses that the shards have evaluated, those whose variables are still needed.
    bindings: Vec<&'p Clause>,
    after: &'p [Clause],
    result: &'p Plan,
}

/// The one node that an expression may select in each of the documents in a slot.
fn selected_node(mut plan: &Plan, documents: Slot) -> Option<TopNode> {
    let mut node = TopNode::Document;
    loop {
        plan = match &plan.op {
            Op::Local(slot) => return (*slot == documents).then_some(node),
            Op::Filter(base, _) => base,
            Op::Path(Some(base), steps) if node == TopNode::Document => {
                match &steps[..] {
                    [Step::Axis { axis: Axis::Child, test: StepTest::Name(_), .. }] => {}
                    [Step::Route(route, _)] if matches!(route.steps[..], [(Axis::Child, StepTest::Name(_))]) => {}
                    _ => return None,
                }
                node = TopNode::Element;
                base
            }
            _ => return None,
        };
    }
}

/// The `let` clauses among `ranked` on which the clauses `after` them and the result depend.
fn needed_bindings<'p>(ranked: &'p [Clause], after: &[Clause], result: &Plan) -> Vec<&'p Clause> {
    let mut bindings = Vec::from_iter(ranked.iter().filter(|clause| matches!(clause, Clause::Let { .. })));
    if bindings.is_empty() {
        return bindings;
    }
    let operands = after.iter().filter_map(|clause| match clause {
        Clause::Let { value: operand, .. } | Clause::Where(operand) => Some(operand),
        _ => None,
    });
    let mut needed = BTreeSet::from_iter(operands.chain([result]).flat_map(|plan| dependencies(plan).free));
    bindings.reverse();
    bindings.retain(|clause| {
        let Clause::Let { slot, value, .. } = clause else { return false };
        let is_needed = needed.contains(slot);
        if is_needed {
            needed.extend(dependencies(value).free);
        }
        is_needed
    });
    bindings.reverse();
    bindings
}

impl<'p> TuplePerDocument<'p> {
    pub(super) fn of(scan: &'p Scan) -> Option<Self> {
        let Op::Flwor(clauses, result) = &scan.body.op else {
            return Some(Self { node: selected_node(&scan.body, scan.slot)?, rest: None });
        };
        let [Clause::For { slot, allowing_empty: false, position: None, input, .. }, rest @ ..] = &clauses[..] else {
            return None;
        };
        let node = selected_node(input, scan.slot)?;
        let is_simple = |clause: &Clause| matches!(clause, Clause::Let { .. } | Clause::Where(_));
        let (ranked, after) = match rest.split_at(rest.iter().take_while(|clause| is_simple(clause)).count()) {
            (ranked, [Clause::OrderBy { .. }, after @ ..] | after @ []) => (ranked, after),
            _ => return None,
        };
        if !after.iter().all(|clause| is_simple(clause) || matches!(clause, Clause::Count(_))) {
            return None;
        }
        let is_node = after.is_empty() && matches!(result.op, Op::Local(returned) if returned == *slot);
        let rest = || Rest { slot: *slot, bindings: needed_bindings(ranked, after, result), after, result };
        Some(Self { node, rest: (!is_node).then(rest) })
    }

    pub(super) const fn returns_node(&self) -> bool {
        self.rest.is_none()
    }

    /// The node of each tuple, among the roots of their documents in name order. `None` if one is missing.
    pub(super) fn nodes(&self, tuples: &[&RankedTuple], roots: &[Node]) -> Option<Vec<Node>> {
        let names = BTreeSet::from_iter(tuples.iter().map(|tuple| tuple.document.as_str()));
        if names.len() != roots.len() {
            return None;
        }
        let mut named: HashMap<&str, &Node> = names.into_iter().zip(roots).collect();
        tuples.iter().map(|tuple| self.node.of(named.remove(tuple.document.as_str())?)).collect()
    }
}

impl Evaluator {
    /// The items of the tuples with these nodes.
    pub(super) fn items_of_winners(
        &mut self,
        body: &TuplePerDocument<'_>,
        nodes: Vec<Node>,
        env: &mut Env,
    ) -> Result<Sequence> {
        self.charge(nodes.len())?;
        let Some(Rest { slot, ref bindings, after, result }) = body.rest else {
            self.hold(size::places(nodes.len()))?;
            return Ok(nodes.into_iter().map(Item::Node).collect());
        };
        let mut items = Vec::new();
        let mut counts = vec![0; after.len()];
        // The items of the page outlive their tuples.
        let kept = std::mem::replace(&mut self.kept_bytes, u64::MAX);
        let done = nodes.into_iter().map(Item::Node).try_for_each(|node| {
            env.slots[slot] = Sequence::One(node.clone());
            bindings
                .iter()
                .try_for_each(|&binding| self.clauses(from_ref(binding), &mut [0], env, &mut |_, _| Ok(true)).map(drop))
                .map_err(|error| error.about(&node))?;
            let finished = self.clauses(after, &mut counts, env, &mut |this, env| {
                let found = this.eval(result, env)?;
                this.hold(size::places(found.len()))?;
                found.append_to(&mut items);
                Ok(true)
            });
            finished.map(drop).map_err(|error| error.about(&node))
        });
        self.kept_bytes = kept;
        env.slots[slot] = Sequence::Empty;
        done.map(|()| Sequence::from(items))
    }
}
