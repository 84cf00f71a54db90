//! Flattens paths, predicates, quantifiers and FLWOR expressions into one chain of bindings and conditions.
//!
//! ```text
//!  $D/order[line[@sku = $s]]/@id    ─►  for $a in $D/order  for $b in $a/line  where $b/@sku = $s  for $c in $a/@id
//! ```
//!
//! Soundness: if the expression yields an item or an update, the chain has a solution. The converse need not hold, so
//! whatever is hard to express is left out: a positional predicate is ignored, and a variable whose value is not known
//! is marked as such. Order and duplicates do not matter.

use super::state::Planner;
use super::static_types::is_nodes;
use super::static_types::may_be_json;
use crate::compile::expressions::{
    bind_focus, call, id_arguments, is_call_of, is_empty, is_streaming, local, omits_node_argument, reads_focus, take,
    tokens_of, uses_position, with_step,
};
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot, Step};
use crate::context::CODEPOINT_COLLATION;
use crate::stack::deeper;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::types::{Occurrence, SequenceType};
use std::collections::{HashMap, HashSet};

pub(super) enum Link {
    For(Slot, Plan),
    Let(Slot, Plan),
    Where(Plan),
    Unknown(Slot),
}

struct Chain<'p> {
    planner: &'p mut Planner,
    links: Vec<Link>,
    /// The variables that hold one item.
    loops: HashSet<Slot>,
    /// The variables that stand for a lookup in a collection. A condition on one is a join.
    lookups: HashMap<Slot, Plan>,
}

impl Planner {
    /// The chain of an expression, which has to be a copy.
    pub(super) fn chain(&mut self, plan: Plan) -> Vec<Link> {
        let mut chain = Chain { planner: self, links: Vec::new(), loops: HashSet::new(), lookups: HashMap::new() };
        chain.produces(plan);
        chain.links
    }
}

/// Whether every tuple that reaches the end of the clauses is one of the first clause.
fn keeps_tuples(clause: &Clause) -> bool {
    is_streaming(clause) || matches!(clause, Clause::OrderBy { .. })
}

/// Whether an operation such as `string()` can only read a variable through `!`, so that it cannot be taken apart.
fn keeps_focus(plan: &Plan) -> bool {
    reads_focus(&plan.op) && !matches!(plan.op, Op::ContextItem | Op::Path(..)) && !omits_node_argument(&plan.op)
}

/// An equality that holds if a call of `contains-token` is true. Unlike the call, it can be the key of a lookup.
pub(super) fn token_equality(condition: &Plan) -> Option<Plan> {
    let Op::CallBuiltin(_, arguments, context) = &condition.op else { return None };
    let [lists, token] = &arguments[..] else { return None };
    if !is_call_of(condition, "contains-token") || context.default_collation != CODEPOINT_COLLATION {
        return None;
    }
    let tokens = Box::new(tokens_of(lists.clone(), context));
    let wanted = Box::new(call("normalize-space", vec![token.clone()], context));
    Some(Plan { op: Op::GeneralCompare(compare::Op::Eq, tokens, wanted, None), span: condition.span })
}

impl Chain<'_> {
    /// Adds what it takes for an expression to yield an item or an update.
    fn produces(&mut self, plan: Plan) {
        deeper(|| match plan.op {
            Op::Flwor(clauses, result) => {
                let reaches_result = self.clauses(clauses);
                if reaches_result {
                    self.produces(*result);
                }
            }
            Op::If(condition, then, otherwise) if is_empty(&otherwise) => {
                self.require(*condition);
                self.produces(*then);
            }
            Op::If(condition, then, otherwise) if is_empty(&then) => {
                self.links.push(Link::Where(Plan::from(Op::Not(condition))));
                self.produces(*otherwise);
            }
            Op::Let(slot, _, value, body) => {
                self.define(slot, *value);
                self.produces(*body);
            }
            Op::SimpleMap(first, mut each) => {
                let slot = self.bind_each(*first);
                if !uses_position(&each) && !keeps_focus(&each) {
                    bind_focus(&mut each, slot);
                    self.produces(*each);
                }
            }
            Op::Path(..) | Op::Filter(..) | Op::Convert(..) | Op::CallBuiltin(..)
                if !self.planner.declarations.traits(&plan).updates =>
            {
                let is_sequence = !matches!(plan.op, Op::CallBuiltin(..))
                    || is_call_of(&plan, "data")
                    || id_arguments(&plan).is_some();
                if is_sequence {
                    self.bind_each(plan);
                }
            }
            _ => {}
        });
    }

    /// Adds clauses, up to the first that depends on other tuples. Returns whether that was all of them.
    fn clauses(&mut self, clauses: Vec<Clause>) -> bool {
        for clause in clauses {
            match clause {
                Clause::For { slot, allowing_empty, position, input, .. } => {
                    if allowing_empty {
                        self.links.push(Link::Unknown(slot));
                    } else {
                        let items = self.items(input);
                        self.add_loop(slot, items);
                    }
                    self.links.extend(position.map(Link::Unknown));
                }
                Clause::Let { slot, value, .. } => self.define(slot, value),
                Clause::Where(condition) => self.require(condition),
                Clause::OrderBy { .. } => {}
                Clause::Count(_) | Clause::GroupBy { .. } | Clause::Window(_) | Clause::Join(_) => return false,
            }
        }
        true
    }

    fn define(&mut self, slot: Slot, value: Plan) {
        if self.planner.is_driven(&value) {
            self.lookups.insert(slot, value.clone());
        }
        self.links.push(Link::Let(slot, value));
    }

    fn add_loop(&mut self, slot: Slot, items: Plan) {
        self.loops.insert(slot);
        self.planner.record_type(slot, SequenceType::new(self.planner.type_of(&items).item, Occurrence::One));
        self.links.push(Link::For(slot, items));
    }

    fn bind_each(&mut self, plan: Plan) -> Slot {
        let items = self.items(plan);
        self.bind(items)
    }

    /// A variable that goes through some items.
    fn bind(&mut self, items: Plan) -> Slot {
        if let Op::Local(slot) = items.op
            && self.loops.contains(&slot)
        {
            return slot;
        }
        let slot = self.planner.new_slot();
        self.add_loop(slot, items);
        slot
    }

    /// Adds the conditions that each item of an expression meets. Returns an expression without them, which includes
    /// that item in some solution of the chain.
    fn items(&mut self, mut plan: Plan) -> Plan {
        let is_data = is_call_of(&plan, "data");
        if id_arguments(&plan).is_some() {
            let exists = |elements: Plan| Link::Where(Plan::from(Op::Exists(Box::new(elements), true)));
            self.links.extend(self.planner.copy(&plan).map(exists));
            return plan;
        }
        deeper(|| match plan.op {
            Op::Local(slot) => match self.lookups.get(&slot).and_then(|lookup| self.planner.copy(lookup)) {
                Some(lookup) => self.items(lookup),
                None => plan,
            },
            Op::Path(Some(base), steps)
                if !steps.iter().any(|step| matches!(step, Step::Each(each) if uses_position(each))) =>
            {
                let mut items = self.items(*base);
                for step in steps {
                    items = match step {
                        Step::Axis { axis, test, predicates } => self
                            .filtered(with_step(items, Step::Axis { axis, test, predicates: Vec::new() }), predicates),
                        Step::Each(each) => self.mapped(items, each),
                        route @ Step::Route(..) => with_step(items, route),
                    };
                }
                items
            }
            Op::Filter(base, predicates) => {
                let items = self.items(*base);
                self.filtered(items, predicates)
            }
            Op::SimpleMap(first, each) if !uses_position(&each) => {
                let items = self.items(*first);
                self.mapped(items, *each)
            }
            Op::Flwor(clauses, result) if clauses.iter().all(keeps_tuples) => {
                self.clauses(clauses);
                self.items(*result)
            }
            Op::If(condition, then, otherwise) if is_empty(&otherwise) => {
                self.require(*condition);
                self.items(*then)
            }
            Op::Let(slot, _, value, body) => {
                self.define(slot, *value);
                self.items(*body)
            }
            Op::Convert(operand, declared) if is_nodes(&declared) => self.items(*operand),
            Op::CallBuiltin(_, ref mut arguments, _) if is_data && arguments.len() == 1 => {
                arguments[0] = self.items(take(&mut arguments[0]));
                plan
            }
            _ => plan,
        })
    }

    fn mapped(&mut self, items: Plan, mut each: Plan) -> Plan {
        let is_opaque = keeps_focus(&each);
        bind_focus(&mut each, self.bind(items));
        if is_opaque { each } else { self.items(each) }
    }

    fn filtered(&mut self, mut items: Plan, predicates: Vec<Predicate>) -> Plan {
        for predicate in predicates {
            if let Predicate::Condition(mut condition) = predicate
                && !uses_position(&condition)
            {
                let slot = self.bind(items);
                bind_focus(&mut condition, slot);
                self.require(condition);
                items = local(slot);
            }
        }
        items
    }

    /// Adds what it takes for a condition to hold.
    fn require(&mut self, condition: Plan) {
        let condition = token_equality(&condition).unwrap_or(condition);
        let is_nodes = is_nodes(&self.planner.type_of(&condition));
        let span = condition.span;
        deeper(|| match condition.op {
            Op::And(parts) => parts.into_iter().for_each(|part| self.require(part)),
            Op::Boolean(operand) => self.require(*operand),
            Op::Exists(operand, true) => self.exists(*operand, false),
            Op::Not(mut operand) if matches!(operand.op, Op::Exists(_, false)) => {
                let Op::Exists(items, _) = &mut operand.op else { unreachable!("matched above") };
                self.exists(take(items), false);
            }
            Op::Quantified(false, clauses, satisfies) => {
                self.clauses(clauses);
                self.require(*satisfies);
            }
            Op::Let(slot, _, value, body) => {
                self.define(slot, *value);
                self.require(*body);
            }
            // A general comparison holds if it holds for some pair of items.
            Op::GeneralCompare(op, left, right, collation) => {
                let left = Box::new(self.items(*left));
                let right = Box::new(self.items(*right));
                self.links.push(Link::Where(Plan { op: Op::GeneralCompare(op, left, right, collation), span }));
            }
            _ if is_nodes => self.exists(condition, true),
            _ => self.links.push(Link::Where(condition)),
        });
    }

    /// With `is_condition`, a JSON `false` or `null` does not count.
    fn exists(&mut self, plan: Plan, is_condition: bool) {
        let items = self.items(plan);
        let is_implied =
            matches!(items.op, Op::Local(slot) if self.loops.contains(&slot)) || id_arguments(&items).is_some();
        if !is_implied {
            let has_value = is_condition && may_be_json(&self.planner.type_of(&items));
            let test = if has_value { Op::Boolean(Box::new(items)) } else { Op::Exists(Box::new(items), true) };
            self.links.push(Link::Where(Plan::from(test)));
        }
    }
}
