//! Lets the shards compute the statistics of BM25, after which a score is a function of one item, and the counts of words.
//!
//! ```text
//!  ft:statistics(E, …)  ─►  ft:add-statistics(scan(ft:statistics(E, …)))
//!  ft:words(E, $p, $n)  ─►  ft:frequent-words(scan(ft:word-counts(E, $p)), $n)
//!
//!  let $scores := ft:score($found, $q)               let $scores := ft:statistics($found, (), $q)
//!  for $item at $i in $found                    ─►   for $item in $found
//!  order by $scores[$i]                              order by ft:bm25($item, $scores, (), $q)
//! ```
//!
//! Soundness: statistics are sums of integers over the items of an operand that distributes over the collection. So are
//! the counts of words, if all nodes of a document are in one part. `ft:score` yields one score for each node, so a position identifies the same node in both sequences.

use super::distributive::{Yields, input_of};
use super::shipment::Shipment;
use super::state::Planner;
use super::static_types::is_nodes;
use crate::compile::expressions::{count_where, each_plan_mut, empty, local, size, take};
use crate::compile::operators::Mode;
use crate::compile::plan::{Clause, Op, Plan, Predicate, Slot};
use crate::compile::{builtins, children_mut, reads};
use crate::context::{DATABASE_NAMESPACE, FULL_TEXT_NAMESPACE, StaticContext};
use crate::functions::ranking::{ADD_STATISTICS, BM25, STATISTICS, arguments_of};
use crate::functions::suggestions::{FREQUENT_WORDS, WORD_COUNTS, WORDS};
use crate::functions::vectors::{self, SIMILARITY, VECTOR};
use crate::shards::Shape;
use crate::stack::deeper;
use crate::syntax::WITH_OPTIONS;
use crate::syntax::ast::Span;
use phoenixmldb_xdm::QName;
use std::sync::Arc;

fn full_text_call(name: &str, arguments: Vec<Plan>, context: &Arc<StaticContext>) -> Op {
    let builtin = builtins::find(&QName::new("", FULL_TEXT_NAMESPACE, name), arguments.len());
    Op::CallBuiltin(builtin.expect("the ranking functions exist"), arguments, context.clone())
}

/// Whether an expression has a full-text search, a score or a similarity, for which the coordinator would need every hit whole.
pub(super) fn has_search(plan: &Plan) -> bool {
    let is_search = |plan: &Plan| {
        matches!(&plan.op, Op::CallBuiltin(builtin, ..) if builtin.entry.namespace == FULL_TEXT_NAMESPACE)
            || vectors::arguments_of(plan, SIMILARITY).is_some()
    };
    count_where(plan, &is_search) > 0
}

/// `let $scores := ft:score($items, search)`.
struct Scores {
    slot: Slot,
    items: Slot,
    search: Plan,
}

impl Scores {
    fn of(slot: Slot, value: &Plan) -> Option<Self> {
        let [Plan { op: Op::Local(items), .. }, search] = arguments_of(value, "score")? else { return None };
        let is_cheap = |plan: &Plan| {
            matches!(plan.op, Op::Const(_) | Op::Local(_) | Op::Global(_) | Op::Map(_))
                || arguments_of(plan, WITH_OPTIONS).is_some()
        };
        (count_where(search, &is_cheap) == size(search)).then(|| Self { slot, items: *items, search: search.clone() })
    }

    /// Those that an operation itself binds.
    fn bound_by(op: &Op) -> Vec<Self> {
        let of_clause = |clause: &Clause| match clause {
            Clause::Let { slot, declared_type: None, value } => Self::of(*slot, value),
            _ => None,
        };
        match op {
            Op::Let(slot, None, value, _) => Vec::from_iter(Self::of(*slot, value)),
            Op::Flwor(clauses, _) => clauses.iter().filter_map(of_clause).collect(),
            _ => Vec::new(),
        }
    }

    /// The variable and the position of a clause that goes through the items.
    fn loop_of(&self, clause: &Clause) -> Option<(Slot, Slot)> {
        match clause {
            Clause::For { slot, allowing_empty: false, position: Some(position), input, .. } => {
                matches!(input.op, Op::Local(items) if items == self.items).then_some((*slot, *position))
            }
            _ => None,
        }
    }

    /// Whether an expression is `$scores[$position]`.
    fn is_read_at(&self, plan: &Plan, position: Slot) -> bool {
        let Op::Filter(base, predicates) = &plan.op else { return false };
        matches!(base.op, Op::Local(slot) if slot == self.slot)
            && matches!(&predicates[..], [Predicate::General(Plan { op: Op::Local(slot), .. })] if *slot == position)
    }
}

impl Planner {
    /// Calls of a function for parts of some items, whose results add up to that for all. `None`, with nothing changed, unless the
    /// items come from collections.
    fn partial_calls(
        &mut self,
        name: &str,
        arguments: &mut [Plan],
        context: &Arc<StaticContext>,
        span: Span,
    ) -> Option<Plan> {
        let (items, others) = arguments.split_first_mut()?;
        let mut partial = |this: &mut Self, items: Plan| {
            let call = |this: &mut Self, items: Plan| {
                let copies = others.iter().map(|other| this.renamed(other.clone()));
                Plan { op: full_text_call(name, std::iter::once(items).chain(copies).collect(), context), span }
            };
            if !this.is_driven(&items) {
                return call(this, items);
            }
            let mut detached = this.detach(items, None);
            detached.body = call(this, detached.body);
            let remote = this.remote(&detached.body, Shipment::computing(detached.documents, None));
            this.scan(detached, Mode::Partial(Shape::Aggregate, remote))
        };
        if self.is_driven(items) {
            return Some(partial(self, take(items)));
        }
        let has_many_members = self.is_union(input_of(items));
        let copies_per_member = others.iter().map(size).sum();
        (has_many_members && self.afford(copies_per_member)).then(|| self.split_union(items, &mut partial))?
    }

    /// Plans `ft:statistics` and `ft:words`.
    pub(super) fn plan_statistics(&mut self, plan: &mut Plan) -> bool {
        let is_words = arguments_of(plan, WORDS).is_some_and(|arguments| {
            let items = &arguments[0];
            self.distributes(items, &self.collection_input()) == Some(Yields::OwnNodes)
                || self.has_disjoint_members(items)
        });
        if !is_words && arguments_of(plan, STATISTICS).is_none() || self.declarations.traits(plan).updates {
            return false;
        }
        let span = plan.span;
        let Op::CallBuiltin(_, arguments, context) = &mut plan.op else { return false };
        let (partial, combining, taken) =
            if is_words { (WORD_COUNTS, FREQUENT_WORDS, 2) } else { (STATISTICS, ADD_STATISTICS, arguments.len()) };
        let Some(parts) = self.partial_calls(partial, &mut arguments[..taken], context, span) else { return false };
        let mut limit = arguments.split_off(taken);
        limit.iter_mut().for_each(|limit| self.scans(limit, false));
        plan.op = full_text_call(combining, std::iter::once(parts).chain(limit).collect(), context);
        true
    }

    /// Converts the arguments of `dbxml:similarity` to atomic values, which unlike arrays can be sent to the shards.
    pub(super) fn convert_vectors(plan: &mut Plan) {
        let is_similarity = vectors::arguments_of(plan, SIMILARITY).is_some();
        let Op::CallBuiltin(_, arguments, context) = &mut plan.op else { return };
        for argument in arguments.iter_mut().take(2).filter(|_| is_similarity) {
            if vectors::arguments_of(argument, VECTOR).is_none() {
                let convert =
                    builtins::find(&QName::new("", DATABASE_NAMESPACE, VECTOR), 1).expect("dbxml:vector exists");
                *argument =
                    Plan { span: argument.span, op: Op::CallBuiltin(convert, vec![take(argument)], context.clone()) };
            }
        }
    }

    /// Replaces the scores that a loop reads by position with scores of its items. The types must be known.
    pub(super) fn score_items(&mut self, plan: &mut Plan) {
        for scores in Scores::bound_by(&plan.op) {
            if is_nodes(&self.type_of(&local(scores.items))) {
                self.replace_positions(plan, &scores);
            }
        }
        children_mut(&mut plan.op, &mut |child, _| deeper(|| self.score_items(child)));
    }

    fn replace_positions(&self, plan: &mut Plan, scores: &Scores) {
        let mut found = None;
        let mut has_groups = false;
        each_plan_mut(plan, &mut |plan| {
            if let Op::Flwor(clauses, _) = &plan.op {
                found = found.or_else(|| clauses.iter().find_map(|clause| scores.loop_of(clause)));
                has_groups |= clauses.iter().any(|clause| matches!(clause, Clause::GroupBy { .. }));
            }
        });
        let Some((item, position)) = found else { return };
        let uses = count_where(plan, &|plan| scores.is_read_at(plan, position));
        // An inline function has slots of its own, which the count above could mistake for these.
        let has_closures = count_where(plan, &|plan| matches!(plan.op, Op::Closure(..))) > 0;
        if has_groups || has_closures || reads(plan, scores.slot).0 != uses || reads(plan, position).0 != uses {
            return;
        }
        let context = &self.declarations.context;
        let statistics =
            || full_text_call(STATISTICS, vec![local(scores.items), empty(), scores.search.clone()], context);
        each_plan_mut(plan, &mut |plan| {
            if scores.is_read_at(plan, position) {
                let arguments = vec![local(item), local(scores.slot), empty(), scores.search.clone()];
                plan.op = full_text_call(BM25, arguments, context);
            }
            match &mut plan.op {
                Op::Let(slot, _, value, _) if *slot == scores.slot => value.op = statistics(),
                Op::Flwor(clauses, _) => {
                    for clause in clauses {
                        match clause {
                            Clause::Let { slot, value, .. } if *slot == scores.slot => value.op = statistics(),
                            Clause::For { slot, position: counter, .. } if *slot == item => *counter = None,
                            Clause::OrderBy { bound, .. } => bound.retain(|slot| *slot != position),
                            _ => {}
                        }
                    }
                }
                _ => {}
            }
        });
    }
}
