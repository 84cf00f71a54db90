//! Finds expressions that use only a range of positions of a sequence over a collection.
//!
//! ```text
//!  subsequence(for $o in collection('c')/o order by $o/@at return …, $start, 20)
//! ```
//!
//! The shards rank their tuples, and only the documents of the page are fetched. The expression that takes the range
//! stays in place, so its bounds only have to be conservative.
//!
//! Soundness: sorting is stable and the tuples distribute over the collection, so the first items of the result are among
//! the first items of each shard. The consumer must not look at items outside of the range, nor at their number.
//! Placeholders fill the positions before the range, and the query fails if the consumer selects one.

use super::delivery::with_sort_keys;
use super::ranking::has_search;
use super::shipment::Shipment;
use super::state::Planner;
use crate::compile::dependencies;
use crate::compile::expressions::{
    bound_slots, call, count_where, flwor, integer, is_call_of, is_streaming, local, reads_focus, simple_map, size,
    take, uses_focus,
};
use crate::compile::operators::{Last, Mode, Page, Remote};
use crate::compile::plan::{Builtin, Calling, Clause, Op, Plan, Predicate, Slot, SortKey};
use crate::functions::placeholders;
use crate::limits::LIST_SORT_KEYS_MAX;
use crate::stack::deeper;
use phoenixmldb_xdm::AtomicType;
use phoenixmldb_xdm::atomic::{arithmetic, compare};
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use std::sync::Arc;

#[derive(Clone, Default)]
struct Bounds {
    first: Option<Plan>,
    last: Option<Last>,
    /// Even if they are integers, the expression may give something else than the items between them.
    is_loose: bool,
}

impl Bounds {
    fn at(position: &Plan) -> Self {
        Self::new(Some(position), Some(Last::Position(position.clone())))
    }

    fn new(first: Option<&Plan>, last: Option<Last>) -> Self {
        Self { first: first.cloned(), last, is_loose: false }
    }

    fn loosened_if(self, is_loose: bool) -> Self {
        Self { is_loose: self.is_loose || is_loose, ..self }
    }

    /// A position at or behind the last one.
    fn end(self) -> Option<Plan> {
        Some(match self.last? {
            Last::Position(last) => last,
            Last::Length(length) => {
                Plan::from(Op::Arithmetic(arithmetic::Op::Add, Box::new(self.first?), Box::new(length)))
            }
        })
    }

    /// The bounds of a predicate without a comparison. Any value but a number counts as a condition, even an untyped
    /// one with digits. The bounds then raise an error, and the scan yields all items.
    fn of_predicate(value: &Plan) -> Self {
        let number = SequenceType::new(ItemType::Atomic(AtomicType::Numeric), Occurrence::One);
        Self::at(&Plan::from(Op::TreatAs(Box::new(value.clone()), number)))
    }

    /// The bounds that a condition puts on a position. `None`: it does anything else.
    fn of_condition(condition: &Plan, is_position: &dyn Fn(&Plan) -> bool) -> Option<Self> {
        use compare::Op::{Eq, Ge, Gt, Le, Lt, Ne};
        match &condition.op {
            Op::And(parts) => parts.iter().try_fold(Self::default(), |all, part| {
                let more = Self::of_condition(part, is_position)?;
                let is_repeated =
                    all.first.is_some() && more.first.is_some() || all.last.is_some() && more.last.is_some();
                let is_loose = all.is_loose || more.is_loose || is_repeated;
                Some(Self { first: all.first.or(more.first), last: all.last.or(more.last), is_loose })
            }),
            Op::GeneralCompare(op, left, right, _) | Op::ValueCompare(op, left, right, _) => {
                let is_left = is_position(left);
                let bound = if is_left { right } else { is_position(right).then_some(left)? };
                let bounds = match (op, is_left, &bound.op) {
                    // A value comparison with a range is an error.
                    (Eq, _, Op::Range(first, last)) => Self::new(Some(first), Some(Last::Position(Plan::clone(last))))
                        .loosened_if(matches!(condition.op, Op::ValueCompare(..))),
                    (Eq, ..) => Self::at(bound),
                    (Lt | Le, true, _) | (Gt | Ge, false, _) => {
                        Self::new(None, Some(Last::Position(Plan::clone(bound))))
                    }
                    (Gt | Ge, true, _) | (Lt | Le, false, _) => Self::new(Some(bound), None),
                    (Ne, ..) => return None,
                };
                Some(bounds.loosened_if(matches!(op, Lt | Gt)))
            }
            _ => None,
        }
    }

    /// The bounds of a `where` clause on a counter. Only the last one is of use, because earlier tuples are counted.
    fn of_counter(clause: Option<&Clause>, counter: Slot, bound_here: &[Slot]) -> Option<Self> {
        let Clause::Where(condition) = clause? else { return None };
        let bounds = Self::of_condition(condition, &|plan| matches!(plan.op, Op::Local(slot) if slot == counter))?;
        let Last::Position(last) = bounds.last? else { return None };
        let is_known_before = dependencies(&last).free.iter().all(|slot| !bound_here.contains(slot));
        is_known_before.then_some(Self::up_to(last))
    }

    /// For an expression that does more than take these items.
    const fn up_to(last: Plan) -> Self {
        Self { first: None, last: Some(Last::Position(last)), is_loose: true }
    }
}

/// The sequence of which an expression takes a range.
fn sliced(plan: &mut Plan) -> Option<(&mut Plan, Bounds)> {
    let (is_head, is_subsequence) = (is_call_of(plan, "head"), is_call_of(plan, "subsequence"));
    match &mut plan.op {
        Op::CallBuiltin(_, arguments, _) => match &mut arguments[..] {
            [sequence, range @ ..] => match range {
                [] if is_head => Some((sequence, Bounds::at(&integer(1)))),
                [first, length] if is_subsequence => {
                    Some((sequence, Bounds::new(Some(first), Some(Last::Length(length.clone())))))
                }
                _ => None,
            },
            _ => None,
        },
        Op::Filter(sequence, predicates) => {
            let bounds = match predicates.first()? {
                Predicate::Position(position) => Bounds::at(&integer(*position)),
                Predicate::General(position) if !uses_focus(position) => Bounds::of_predicate(position),
                Predicate::General(condition) => {
                    let reads_focus = count_where(condition, &|plan| reads_focus(&plan.op));
                    let compares = count_where(condition, &|plan| matches!(plan.op, Op::Position));
                    Bounds::of_condition(condition, &|plan| matches!(plan.op, Op::Position))
                        .filter(|_| reads_focus == compares)?
                }
                _ => return None,
            };
            Some((sequence, bounds.loosened_if(predicates.len() > 1)))
        }
        Op::Flwor(clauses, _) => {
            let (Clause::For { slot, allowing_empty: false, position: Some(position), input, .. }, rest) =
                clauses.split_first_mut()?
            else {
                return None;
            };
            Some((input, Bounds::of_counter(rest.first(), *position, &[*slot, *position])?))
        }
        _ => None,
    }
}

impl Planner {
    pub(super) fn plan_page(&mut self, plan: &mut Plan, is_result: bool) -> bool {
        if self.plan_counted_page(plan) {
            return true;
        }
        let Some((sequence, bounds)) = sliced(plan) else { return false };
        let may_skip = bounds.first.is_some();
        if self.plan_range(sequence, bounds.loosened_if(!is_result)) && may_skip {
            self.check_page(plan);
        }
        // The scan has been planned, and the other operands are next.
        false
    }

    /// Returns whether the sequence itself has become a page. No member of a concatenation is needed beyond the end of the range.
    fn plan_range(&mut self, sequence: &mut Plan, bounds: Bounds) -> bool {
        if let Op::Sequence(members) = &mut sequence.op {
            if let Some(end) = bounds.end().filter(|end| self.afford(members.len().saturating_mul(size(end)))) {
                let prefix = Bounds::up_to(end);
                for member in members {
                    deeper(|| self.plan_range(member, prefix.clone()));
                }
            }
            return false;
        }
        if self.plan_union_page(sequence, &bounds, false) {
            return false;
        }
        let sorted_at = if let Op::Flwor(clauses, _) = &sequence.op { self.blocking_clause(clauses) } else { None };
        let is_sorted = |at: usize| {
            matches!(&sequence.op, Op::Flwor(clauses, _) if matches!(clauses[at], Clause::OrderBy { .. })
                && clauses[at + 1..].iter().all(|clause| matches!(clause, Clause::Let { .. })))
        };
        if !sorted_at.map_or_else(|| self.is_driven(sequence), is_sorted) {
            return false;
        }
        self.page_of(sequence, bounds, sorted_at, false)
    }

    /// Returns whether the sequence is a sorted loop over a union, whose members have become pages.
    fn plan_union_page(&mut self, sequence: &mut Plan, bounds: &Bounds, counts_tuples: bool) -> bool {
        let Some(end) = bounds.clone().end() else { return false };
        let Some(members) = self.sort_members(sequence, counts_tuples) else { return false };
        for member in members {
            deeper(|| self.plan_range(member, Bounds::up_to(end.clone())));
        }
        true
    }

    /// Checks the items that an expression takes from a page, before any further predicate sees them.
    fn check_page(&self, mut plan: &mut Plan) {
        let span = plan.span;
        if matches!(&plan.op, Op::Filter(_, predicates) if predicates.len() > 1) {
            let Op::Filter(page, predicates) = &mut plan.op else { unreachable!("matched above") };
            **page = Plan { span, op: Op::Filter(Box::new(take(page)), vec![predicates.remove(0)]) };
            plan = &mut **page;
        }
        let check = Builtin {
            entry: &placeholders::CHECK,
            params: vec![SequenceType::ANY],
            result: SequenceType::ANY,
            calling: Calling::InOrder,
        };
        plan.op = Op::CallBuiltin(Arc::new(check), vec![take(plan)], self.declarations.context.clone());
        plan.span = span;
    }

    /// `for … order by … count $n where $n le 10 return …` is a page of its own tuples.
    fn plan_counted_page(&mut self, plan: &mut Plan) -> bool {
        let bound_here = match &plan.op {
            Op::Flwor(clauses, _) if clauses.iter().any(|clause| matches!(clause, Clause::Count(_))) => {
                bound_slots(plan)
            }
            _ => return false,
        };
        let Op::Flwor(clauses, _) = &plan.op else { return false };
        let Some(at) = clauses.iter().position(|clause| !is_streaming(clause)) else { return false };
        let [Clause::OrderBy { .. }, Clause::Count(counter), rest @ ..] = &clauses[at..] else { return false };
        let Some(bounds) = Bounds::of_counter(rest.first(), *counter, &bound_here) else { return false };
        if self.blocking_clause(clauses).is_some() {
            return self.page_of(plan, bounds, Some(at), true);
        }
        self.plan_union_page(plan, &bounds, true);
        false
    }

    /// Replaces a sort key that is a list with a key for each value that it is likely to have. The last takes all further values,
    /// which is an error. Returns the new index of the `order by`, or `None` if its keys are single values already.
    fn split_list_key(&mut self, plan: &mut Plan, at: usize) -> Option<usize> {
        let Op::Flwor(clauses, _) = &mut plan.op else { return None };
        let Clause::OrderBy { keys, bound } = &mut clauses[at] else { return None };
        let mut list = keys.pop_if(|key| key.is_list)?;
        list.is_list = false;
        let Op::Sequence(parts) = &list.key.op else {
            keys.push(list);
            return Some(at);
        };
        let count = parts.len().clamp(1, LIST_SORT_KEYS_MAX) as i64;
        let slot = self.new_slot();
        let context = &self.declarations.context;
        let value = call("data", vec![take(&mut list.key)], context);
        let nth = |position| Plan::from(Op::Filter(Box::new(local(slot)), vec![Predicate::Position(position)]));
        let values = (1..count).map(nth).chain([call("subsequence", vec![local(slot), integer(count)], context)]);
        keys.extend(values.map(|key| SortKey { key, ..list.clone() }));
        bound.push(slot);
        clauses.insert(at, Clause::Let { slot, declared_type: None, value });
        Some(at + 1)
    }

    /// See [`Page::tuple_remote`]. Columns count the nodes of a path, but not the results of most calls and constructors.
    fn tuple_remote(&mut self, sorted: &Plan, sorted_at: usize, documents: Slot) -> Option<Remote> {
        let Op::Flwor(clauses, result) = &sorted.op else { return None };
        let is_call = |plan: &Plan| {
            matches!(plan.op, Op::CallBuiltin(..) | Op::CallUser(..) | Op::CallDynamic(..) | Op::Construct(..))
        };
        let mut tuples = flwor(clauses[..=sorted_at].to_vec(), integer(1));
        let is_wanted = self.type_of(result).occurrence != Occurrence::One
            && (clauses.len() > sorted_at + 1 || count_where(result, &is_call) > 0)
            && has_search(&tuples)
            && !self.declarations.traits(sorted).has_effects;
        is_wanted.then(|| with_sort_keys(&mut tuples, sorted_at, |one| one))??;
        self.remote(&tuples, Shipment::computing(documents, Some("first")))
    }

    /// Replaces a sequence with the scan of a page. `counts_tuples` says that the positions are those of its tuples.
    fn page_of(&mut self, sequence: &mut Plan, bounds: Bounds, sorted_at: Option<usize>, counts_tuples: bool) -> bool {
        let Bounds { mut first, last: Some(mut last), is_loose } = bounds else { return false };
        let (Last::Position(last_bound) | Last::Length(last_bound)) = &mut last;
        let mut plans: Vec<&mut Plan> = first.iter_mut().chain([last_bound]).collect();
        let updates = |plan: &Plan| self.declarations.traits(plan).updates;
        if plans.iter().any(|bound| uses_focus(bound) || updates(bound)) || updates(sequence) && !counts_tuples {
            return false;
        }
        for bound in &mut plans {
            **bound = self.renamed(take(bound));
            self.scans(bound, false);
        }
        let detached = self.detach(take(sequence), None);
        let mut shipped = detached.body.clone();
        let split_at = sorted_at.and_then(|at| self.split_list_key(&mut shipped, at));
        let sorts_lists = split_at.is_some();
        let sorted_at = split_at.or(sorted_at);
        let tuple_remote =
            sorted_at.filter(|_| !counts_tuples).and_then(|at| self.tuple_remote(&shipped, at, detached.documents));
        let ones = |items: Plan| match counts_tuples || self.type_of(&items).occurrence == Occurrence::One {
            true => integer(1),
            false => simple_map(items, integer(1)),
        };
        let order = match (sorted_at, &mut shipped.op) {
            (Some(at), Op::Flwor(clauses, result)) => {
                if counts_tuples || self.type_of(result).occurrence == Occurrence::One {
                    clauses.truncate(at + 1);
                }
                with_sort_keys(&mut shipped, at, ones).expect("only let clauses follow the sorting")
            }
            (None, Op::Flwor(_, result)) => {
                **result = ones(take(result));
                Vec::new()
            }
            _ => {
                shipped = simple_map(shipped, integer(1));
                Vec::new()
            }
        };
        let remote = self.remote(&shipped, Shipment::computing(detached.documents, Some("first")));
        let page = Page { first, last, order, sorts_lists, is_result: !is_loose, remote, tuple_remote };
        *sequence = self.scan(detached, Mode::Page(Box::new(page)));
        true
    }
}
