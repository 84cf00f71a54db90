//! FLWOR and quantified expressions (XQuery 3.1 §3.12, §3.16).
//!
//! A tuple is the state of the frame. Each clause sets its slots and passes control to the next clause. `order by` and
//! `group by` collect tuples as copies of the slots that are bound so far (`tuple_store.rs`), and continue with those.

use super::Evaluator;
use super::context::Env;
use super::convert::mismatch;
use super::group_partitions::partitions_of;
use super::operators::small;
use super::scan::is_streamed;
use super::sorting::several_key_values;
use super::tuple_store::{StoredValue, TupleStore};
use crate::compile::plan::{Clause, GroupKey, Op, Plan, Slot, Window, WindowCondition};
use hashbrown::HashMap;
use phoenixmldb_xdm::atomic::{MapKey, compare};
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::types::{Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Sequence, size};

/// Receives each tuple after the last clause. Returning `false` ends the expression.
pub(super) type Sink<'s> = &'s mut dyn FnMut(&mut Evaluator, &mut Env) -> Result<bool>;

impl Evaluator {
    pub(super) fn flwor(&mut self, clauses: &[Clause], result: &Plan, env: &mut Env) -> Result<Sequence> {
        let mut items: Vec<Item> = Vec::new();
        let outer = std::mem::take(&mut self.kept_bytes);
        let done = self.tuples(clauses, env, &mut |this, env| {
            let held = this.dynamic.budget.held_bytes();
            let value = this.eval(result, env)?;
            this.hold(size::places(value.len()))?;
            let kept = this.dynamic.budget.held_bytes().saturating_sub(held);
            this.kept_bytes = this.kept_bytes.saturating_add(kept);
            match value {
                Sequence::One(item) => items.push(item),
                other => other.append_to(&mut items),
            }
            Ok(true)
        });
        self.kept_bytes = outer;
        done?;
        forget(clauses, env);
        Ok(Sequence::from(items))
    }

    /// Evaluates the argument of `fn:sum`. Integers are added up at once, so that no sequence of them is needed. From
    /// the first other value on everything is returned for the function to add, behind the sum so far.
    pub(super) fn summands(&mut self, clauses: &[Clause], result: &Plan, env: &mut Env) -> Result<Sequence> {
        let mut total: Option<i64> = None;
        let mut others: Vec<Item> = Vec::new();
        let outer = std::mem::take(&mut self.kept_bytes);
        let done = self.tuples(clauses, env, &mut |this, env| {
            if others.is_empty()
                && matches!(result.op, Op::Arithmetic(..))
                && let Some(sum) = small(result, env).and_then(|number| total.unwrap_or(0).checked_add(number))
            {
                total = Some(sum);
                return this.charge(1).map(|()| true);
            }
            let held = this.dynamic.budget.held_bytes();
            let value = match &result.op {
                Op::Arithmetic(..) => Sequence::from(this.optional_atomic(result, env)?),
                _ => this.eval(result, env)?,
            };
            if value.is_empty() {
                return Ok(true);
            }
            if others.is_empty()
                && let Sequence::One(Item::Atomic(Atomic::Integer(number, AtomicType::Integer))) = &value
                && let Some(sum) = number.to_i64().and_then(|number| total.unwrap_or(0).checked_add(number))
            {
                total = Some(sum);
                return Ok(true);
            }
            others.extend(total.take().map(Item::integer));
            this.hold(size::places(value.len()))?;
            let kept = this.dynamic.budget.held_bytes().saturating_sub(held);
            this.kept_bytes = this.kept_bytes.saturating_add(kept);
            value.append_to(&mut others);
            Ok(true)
        });
        self.kept_bytes = outer;
        done?;
        forget(clauses, env);
        Ok(total.map_or_else(|| Sequence::from(others), |total| Sequence::from(Item::integer(total))))
    }

    pub(super) fn quantified(
        &mut self,
        every: bool,
        clauses: &[Clause],
        condition: &Plan,
        env: &mut Env,
    ) -> Result<bool> {
        let mut result = every;
        let outer = std::mem::take(&mut self.kept_bytes);
        let done = self.tuples(clauses, env, &mut |this, env| {
            if this.truth(condition, env)? != every {
                result = !every;
            }
            Ok(result == every)
        });
        self.kept_bytes = outer;
        done?;
        Ok(result)
    }

    /// Sends every tuple of the clauses to the sink. If there is sorting or grouping, the tuples before it are
    /// collected.
    pub(super) fn tuples(&mut self, clauses: &[Clause], env: &mut Env, sink: Sink<'_>) -> Result<bool> {
        let blocks = |clause: &Clause| matches!(clause, Clause::OrderBy { .. } | Clause::GroupBy { .. });
        let Some(at) = clauses.iter().rposition(blocks) else {
            return self.clauses(clauses, &mut vec![0; clauses.len()], env, sink);
        };
        let (before, after) = (&clauses[..at], &clauses[at + 1..]);
        match &clauses[at] {
            Clause::OrderBy { keys, bound } => {
                let mut tuples = self.unsorted_tuples(keys, bound);
                self.add_tuples(&mut tuples, before, env)?;
                return self.each_sorted(tuples, after, env, sink);
            }
            Clause::GroupBy { keys, others } => {
                let mut grouping = Grouping { before, keys, others, after, counts: vec![0; after.len()] };
                let Some((slot, partitions)) = partitions_of(before, env) else {
                    let groups = self.grouped(before, keys, others, env)?;
                    return self.each_group(&mut grouping, groups, env, sink);
                };
                for partition in partitions {
                    if !self.each_group_of_partition(&mut grouping, slot, partition, env, sink)? {
                        return Ok(false);
                    }
                }
            }
            _ => unreachable!("found as one of the two"),
        }
        Ok(true)
    }

    fn each_group(
        &mut self,
        grouping: &mut Grouping<'_>,
        Groups { groups, mut store }: Groups,
        env: &mut Env,
        sink: Sink<'_>,
    ) -> Result<bool> {
        let mut groups = groups.into_iter();
        while let Some(group) = groups.next() {
            let (held, kept) = (self.dynamic.budget.held_bytes(), self.kept_bytes);
            let remaining = std::iter::once(&group).chain(groups.as_slice());
            store.advance(remaining.map(|group| group.others.iter().flatten()))?;
            for (slot, parts) in grouping.others.iter().zip(group.others) {
                env.slots[*slot] = self.concat(parts.into_iter().map(|part| store.restore(part)).collect())?;
            }
            for (key, value) in grouping.keys.iter().zip(group.keys) {
                env.slots[key.slot] = value;
            }
            if !self.clauses(grouping.after, &mut grouping.counts, env, sink)? {
                return Ok(false);
            }
            self.end_tuple(held, kept);
        }
        Ok(true)
    }

    /// Loads a partition into `slot`, passes its groups on, and releases it.
    fn each_group_of_partition(
        &mut self,
        grouping: &mut Grouping<'_>,
        slot: Slot,
        partition: usize,
        env: &mut Env,
        sink: Sink<'_>,
    ) -> Result<bool> {
        let budget = self.dynamic.budget.clone();
        let (held, kept) = (budget.held_bytes(), self.kept_bytes);
        env.slots[slot] = self.load_partition(partition)?;
        let groups = self.grouped(grouping.before, grouping.keys, grouping.others, env)?;
        env.slots[slot] = Sequence::Empty;
        let all = groups.groups.len() as u64;
        let group_bytes = budget.held_bytes().saturating_sub(held) / all.max(1);
        let mut passed: u64 = 0;
        let goes_on = self.each_group(grouping, groups, env, &mut |this, env| {
            passed += 1;
            sink(this, env)
        })?;
        if self.kept_bytes == u64::MAX {
            // A later `order by` keeps only the groups that have reached it.
            budget.shrink_to(budget.held_bytes().saturating_sub(group_bytes * all.saturating_sub(passed)));
        }
        self.end_tuple(held, kept);
        Ok(goes_on)
    }

    /// Gives back the memory of a tuple, except for the part that is in the result.
    pub(super) fn end_tuple(&self, held: u64, kept: u64) {
        if self.kept_bytes != u64::MAX {
            self.dynamic.budget.shrink_to(held.saturating_add(self.kept_bytes - kept));
        }
    }

    /// Collects tuples. They keep all their values.
    pub(super) fn collect(&mut self, before: &[Clause], env: &mut Env, sink: Sink<'_>) -> Result<()> {
        let kept = std::mem::replace(&mut self.kept_bytes, u64::MAX);
        let done = self.on_stack(|this| this.tuples(before, env, sink));
        self.kept_bytes = kept;
        done.map(|_| ())
    }

    /// Sends every tuple that the clauses make of the current one to the sink. `counts` has the state of `count`
    /// clauses.
    pub(super) fn clauses(
        &mut self,
        clauses: &[Clause],
        counts: &mut [i64],
        env: &mut Env,
        sink: Sink<'_>,
    ) -> Result<bool> {
        if clauses.is_empty() {
            return sink(self, env);
        }
        self.on_stack(|this| this.first_clause(clauses, counts, env, sink))
    }

    fn first_clause(&mut self, clauses: &[Clause], counts: &mut [i64], env: &mut Env, sink: Sink<'_>) -> Result<bool> {
        let Some((clause, rest)) = clauses.split_first() else { return sink(self, env) };
        match clause {
            Clause::For { slot, declared_type, allowing_empty, position, input } => {
                let later = &mut counts[1..];
                let mut bind_each = |this: &mut Self, env: &mut Env, input: &Sequence, before: usize| {
                    for (index, item) in input.iter().enumerate() {
                        this.charge(1)?;
                        let (held, kept) = (this.dynamic.budget.held_bytes(), this.kept_bytes);
                        if let Some(wanted) = declared_type {
                            check_item(&item, wanted)?;
                        }
                        env.slots[*slot] = Sequence::One(item);
                        if let Some(position) = position {
                            env.slots[*position] = Sequence::from(Atomic::count(before + index + 1));
                        }
                        let goes_on = this.clauses(rest, later, env, sink);
                        if !goes_on.map_err(|error| about(error, &env.slots[*slot]))? {
                            return Ok(false);
                        }
                        this.end_tuple(held, kept);
                    }
                    Result::Ok(true)
                };
                if is_streamed(input) && !*allowing_empty {
                    let mut before = 0;
                    return self.each_part(input, env, &mut |this, env, part| {
                        let goes_on = bind_each(this, env, &part, before)?;
                        before += part.len();
                        Ok(goes_on)
                    });
                }
                let input = self.eval(input, env)?;
                if !input.is_empty() || !*allowing_empty {
                    return bind_each(self, env, &input, 0);
                }
                if let Some(wanted) = declared_type
                    && !wanted.occurrence.accepts_none()
                {
                    return Err(mismatch(&input, wanted));
                }
                env.slots[*slot] = Sequence::Empty;
                if let Some(position) = position {
                    env.slots[*position] = Sequence::from(Item::integer(0));
                }
                self.clauses(rest, &mut counts[1..], env, sink)
            }
            Clause::Let { slot, declared_type, value } => {
                let value = self.eval(value, env)?;
                env.slots[*slot] = self.bound(value, declared_type.as_ref())?;
                let later = &mut counts[1..];
                self.clauses(rest, later, env, sink)
            }
            Clause::Where(condition) => {
                if !self.truth(condition, env)? {
                    return Ok(true);
                }
                let later = &mut counts[1..];
                self.clauses(rest, later, env, sink)
            }
            Clause::Count(slot) => {
                counts[0] += 1;
                env.slots[*slot] = Sequence::from(Item::integer(counts[0]));
                self.clauses(rest, &mut counts[1..], env, sink)
            }
            Clause::Window(window) => self.window(window, rest, &mut counts[1..], env, sink),
            Clause::Join(join) => {
                let (input, matches) = self.join_matches(join, env)?;
                let later = &mut counts[1..];
                let Some(matches) = matches else {
                    self.charge(input.len())?;
                    for item in input.iter() {
                        let (held, kept) = (self.dynamic.budget.held_bytes(), self.kept_bytes);
                        env.slots[join.slot] = Sequence::One(item);
                        let holds = self.truth(&join.condition, env);
                        let goes_on = holds.and_then(|holds| Ok(!holds || self.clauses(rest, later, env, sink)?));
                        if !goes_on.map_err(|error| about(error, &env.slots[join.slot]))? {
                            return Ok(false);
                        }
                        self.end_tuple(held, kept);
                    }
                    return Ok(true);
                };
                let matches = matches.in_order();
                for place in matches.places() {
                    let (held, kept) = (self.dynamic.budget.held_bytes(), self.kept_bytes);
                    env.slots[join.slot] = Sequence::from(input.get(place));
                    let goes_on = self.clauses(rest, later, env, sink);
                    if !goes_on.map_err(|error| about(error, &env.slots[join.slot]))? {
                        return Ok(false);
                    }
                    self.end_tuple(held, kept);
                }
                Ok(true)
            }
            Clause::OrderBy { .. } | Clause::GroupBy { .. } => {
                unreachable!("clauses that need all tuples are taken apart before")
            }
        }
    }
}

/// Adds the document that a variable's value is in to an error.
fn about(error: Box<Error>, variable: &Sequence) -> Box<Error> {
    match variable {
        Sequence::One(item) => error.about(item),
        _ => error,
    }
}

/// Drops the values of variables that are out of scope, so that they do not live until the function returns.
fn forget(clauses: &[Clause], env: &mut Env) {
    for clause in clauses {
        if let Clause::For { slot, .. } | Clause::Let { slot, .. } = clause {
            env.slots[*slot] = Sequence::Empty;
        }
    }
}

/// A `group by` clause among its neighbours.
struct Grouping<'p> {
    before: &'p [Clause],
    keys: &'p [GroupKey],
    others: &'p [Slot],
    after: &'p [Clause],
    /// The state of the `count` clauses in `after`.
    counts: Vec<i64>,
}

/// The tuples with one grouping key.
struct Group {
    keys: Vec<Sequence>,
    /// For each slot the values of all tuples.
    others: Vec<Vec<StoredValue>>,
    /// Index of another group whose keys have the same hash key.
    alike: Option<usize>,
}

struct Groups {
    groups: Vec<Group>,
    store: TupleStore,
}

impl Evaluator {
    /// Groups the tuples of the clauses. Groups are in the order in which their keys first appear.
    fn grouped(&mut self, before: &[Clause], keys: &[GroupKey], others: &[Slot], env: &mut Env) -> Result<Groups> {
        let mut store = self.tuple_store();
        let mut groups: Vec<Group> = Vec::new();
        let mut index: HashMap<Vec<Option<MapKey>>, usize> = HashMap::new();
        let how: Vec<compare::Comparison> = keys.iter().map(|key| self.comparison(&key.collation)).collect();
        self.collect(before, env, &mut |this, env| {
            let mut values = Vec::with_capacity(keys.len());
            let mut place = Vec::with_capacity(keys.len());
            for (key, how) in keys.iter().zip(&how) {
                let value = this.key_value(&key.value, env, |_, _| several_key_values("group by"))?;
                if let (Some(wanted), Some(value)) = (&key.declared_type, &value) {
                    check_item(&Item::Atomic(value.clone()), wanted)?;
                }
                let value = match value {
                    Some(Atomic::Untyped(text)) => Some(Atomic::string(text)),
                    value => value,
                };
                if !key.shadowed {
                    place.push(value.as_ref().map(|value| compare::grouping_key(value, how)));
                }
                if value.is_none() {
                    this.bound(Sequence::Empty, key.declared_type.as_ref())?;
                }
                let value = Sequence::from(value);
                // Later keys may use this variable.
                env.slots[key.slot] = value.clone();
                values.push(value);
            }
            let mut grown = 0;
            let mut alike = std::iter::successors(index.get(&place).copied(), |at| groups[*at].alike);
            let found = alike.find(|at| {
                let mut pairs = keys.iter().zip(groups[*at].keys.iter().zip(&values));
                pairs.all(|(key, (known, value))| key.shadowed || same_exact_numbers(known, value))
            });
            let at = found.unwrap_or_else(|| {
                grown = size::places(2 * keys.len() + 4);
                let alike = index.insert(place, groups.len());
                groups.push(Group { keys: values, others: vec![Vec::new(); others.len()], alike });
                groups.len() - 1
            });
            this.hold(grown + size::places(others.len()))?;
            for (parts, slot) in groups[at].others.iter_mut().zip(others) {
                parts.push(store.store(*slot, &env.slots[*slot]));
            }
            Ok(true)
        })?;
        Ok(Groups { groups, store })
    }
}

/// Returns false for exact numbers that differ. The index of groups compares only their doubles.
fn same_exact_numbers(a: &Sequence, b: &Sequence) -> bool {
    let (Sequence::One(Item::Atomic(a)), Sequence::One(Item::Atomic(b))) = (a, b) else { return true };
    match (a, b) {
        (Atomic::Integer(a, _), Atomic::Integer(b, _)) => a == b,
        (Atomic::JsonNumber(a), Atomic::JsonNumber(b)) if a == b => true,
        (
            Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::JsonNumber(_),
            Atomic::Integer(..) | Atomic::Decimal(_) | Atomic::JsonNumber(_),
        ) => compare::deep_equal(a, b, &compare::Comparison::default()),
        _ => true,
    }
}

impl Evaluator {
    fn window(
        &mut self,
        window: &Window,
        rest: &[Clause],
        counts: &mut [i64],
        env: &mut Env,
        sink: Sink<'_>,
    ) -> Result<bool> {
        let input = self.eval(&window.input, env)?;
        self.hold(size::places(input.len()))?;
        let input: Vec<Item> = input.iter().collect();
        let mut start = 0;
        while start < input.len() {
            self.charge(1)?;
            if !self.window_holds(&window.start, &input, start, env)? {
                start += 1;
                continue;
            }
            let mut end = None;
            let mut at = start;
            match &window.end {
                Some(condition) => {
                    while at < input.len() {
                        self.charge(1)?;
                        // The end condition can use the variables of the start condition.
                        bind_window(&window.start, &input, start, env);
                        if self.window_holds(condition, &input, at, env)? {
                            end = Some(at);
                            break;
                        }
                        at += 1;
                    }
                }
                // Without an end condition, a window ends before the next start.
                None => {
                    at = start + 1;
                    while at < input.len() && !self.window_holds(&window.start, &input, at, env)? {
                        at += 1;
                    }
                    end = Some(at - 1);
                }
            }
            let last = end.unwrap_or(input.len() - 1);
            if end.is_some() || !window.only_end {
                bind_window(&window.start, &input, start, env);
                if let Some(condition) = &window.end {
                    bind_window(condition, &input, last, env);
                }
                let value = Sequence::from(input[start..=last].to_vec());
                env.slots[window.slot] = self.bound(value, window.declared_type.as_ref())?;
                if !self.clauses(rest, counts, env, sink)? {
                    return Ok(false);
                }
            }
            start = if window.sliding { start + 1 } else { last + 1 };
        }
        Ok(true)
    }

    fn window_holds(&mut self, condition: &WindowCondition, input: &[Item], at: usize, env: &mut Env) -> Result<bool> {
        bind_window(condition, input, at, env);
        self.truth(&condition.when, env)
    }
}

fn bind_window(condition: &WindowCondition, input: &[Item], at: usize, env: &mut Env) {
    let item = |index: Option<usize>| Sequence::from(index.and_then(|index| input.get(index)).cloned());
    let mut set = |slot: Option<Slot>, value: Sequence| {
        if let Some(slot) = slot {
            env.slots[slot] = value;
        }
    };
    set(condition.current, item(Some(at)));
    set(condition.position, Sequence::from(Atomic::count(at + 1)));
    set(condition.previous, item(at.checked_sub(1)));
    set(condition.next, item(Some(at + 1)));
}

/// Checks the declared type of a variable. Error: XPTY0004.
fn check_item(item: &Item, wanted: &SequenceType) -> Result<()> {
    if wanted.occurrence != Occurrence::Empty && wanted.item.accepts(item) {
        return Ok(());
    }
    Err(mismatch(&Sequence::One(item.clone()), wanted))
}
