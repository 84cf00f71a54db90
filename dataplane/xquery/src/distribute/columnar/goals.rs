//! Recognizes the aggregates, groups, distinct values and pages that the planner sends to shards.

use super::expression::{Aggregate, ColumnPlan, DOCUMENT, Direction, Expression, Goal, SearchUse};
use super::translate::{Translator, is_constant};
use crate::compile::dependencies;
use crate::compile::expressions::size;
use crate::compile::plan::{Clause, GroupKey, Op, Plan};
use crate::distribute::combine::Combine;
use crate::distribute::document_query::Compiled;
use crate::distribute::nodes::standard_call;
use crate::distribute::reduction::Reduction;
use crate::functions::ranking::{STATISTICS, arguments_of};
use crate::limits::COLUMN_OPERATIONS_MAX;

impl ColumnPlan {
    pub(in crate::distribute) fn of(compiled: &Compiled, reduction: &Reduction) -> Self {
        let mut translator = Translator::new(compiled);
        let program = &compiled.program;
        // A declared context item is evaluated even if nothing reads it, and it may fail.
        let is_translated = program.context_item.is_none() && size(&program.body) <= COLUMN_OPERATIONS_MAX;
        let translated = is_translated.then(|| translator.goal(&program.body, reduction)).flatten();
        let (body, goal) =
            translated.unwrap_or_else(|| (translator.unknown("a query of this form or size"), Goal::Select));
        let calls = translator.take_calls();
        let Translator { moves, searches, variables, obstacle, tuple_keys, .. } = translator;
        Self { body, goal, tuple_keys, calls, moves, searches, variables: variables.len(), obstacle }
    }
}

/// The variable that an expression takes item by item, so that it may be evaluated for each tuple of a group.
#[derive(Clone, Copy)]
enum Spine {
    /// The items are independent of each other.
    Items(usize),
    /// They are if they are disjoint nodes.
    Subtrees(usize),
    Other,
}

impl Translator<'_> {
    fn goal(&mut self, body: &Plan, reduction: &Reduction) -> Option<(Expression, Goal)> {
        match (reduction, &body.op) {
            (Reduction::None, _) if Combine::of(body).is_some() => self.single_group(std::slice::from_ref(body)),
            (Reduction::None, _) => Some((self.tuples(body).unwrap_or_else(|| self.expression(body)), Goal::Select)),
            (Reduction::Stop(_), _) => Some((self.expression(body), Goal::Select)),
            (Reduction::Merge, Op::SquareArray(members)) => self.single_group(members.split_last()?.1),
            (Reduction::Merge, Op::Flwor(clauses, result)) => {
                if let [Clause::For { slot, declared_type: None, position: None, input, .. }] = &clauses[..]
                    && matches!(input.op, Op::Local(all) if all == self.compiled.documents)
                    && matches!(&result.op, Op::Flwor(clauses, _) if clauses.len() > 1)
                {
                    self.slots.insert(*slot, DOCUMENT);
                    let (rows, mut goal) = self.goal(result, reduction)?;
                    if let Goal::Group { is_ordered, .. } = &mut goal {
                        *is_ordered = true;
                    }
                    return Some((rows, goal));
                }
                let (Clause::GroupBy { keys, .. }, before) = clauses.split_last()? else { return None };
                let Op::SquareArray(members) = &result.op else { return None };
                let (listed, aggregates) = members.split_last()?.1.split_at_checked(keys.len())?;
                let is_plain = |(key, member): (&GroupKey, &Plan)| {
                    !key.shadowed
                        && key.declared_type.is_none()
                        && matches!(member.op, Op::Local(slot) if slot == key.slot)
                };
                keys.iter().zip(listed).all(is_plain).then_some(())?;
                let mut goal = Goal::Select;
                let rows = self.clauses(before, &mut |this| {
                    this.nested(keys.len(), |this| this.group_row(keys, aggregates, &mut goal))
                });
                Some((rows, goal))
            }
            (Reduction::Distinct, Op::SimpleMap(values, _)) => {
                let ("distinct-values", [values]) = standard_call(values)? else { return None };
                let value = self.variable(true);
                let rows = Expression::Map(
                    Expression::Data(self.boxed(values)).into(),
                    value,
                    Expression::row([Expression::Variable(value)]).into(),
                );
                Some((rows, Goal::Group { keys: 1, guards: 0, aggregates: Vec::new(), is_ordered: false }))
            }
            (Reduction::First(_, sorting), Op::Flwor(clauses, result)) => {
                let Op::SquareArray(members) = &result.op else { return None };
                let (keys, [items]) = members.split_at_checked(sorting.keys())? else { return None };
                let rows = self.clauses(clauses.split_last()?.1, &mut |this| {
                    let keys: Vec<Expression> = keys.iter().map(|key| Expression::Key(this.boxed(key))).collect();
                    Expression::row(keys.into_iter().chain([this.count(items)]))
                });
                Some((rows, Goal::Rank))
            }
            _ => None,
        }
    }

    fn aggregates(&mut self, members: &[Plan]) -> Option<(Vec<Aggregate>, Vec<Expression>)> {
        members.iter().map(|member| self.aggregate(member)).collect()
    }

    fn single_group(&mut self, members: &[Plan]) -> Option<(Expression, Goal)> {
        let (aggregates, operands) = self.aggregates(members)?;
        Some((Expression::row(operands), Goal::Group { keys: 0, guards: 0, aggregates, is_ordered: false }))
    }

    fn group_row(&mut self, keys: &[GroupKey], members: &[Plan], goal: &mut Goal) -> Expression {
        let bound: Vec<(Expression, usize)> =
            keys.iter().map(|key| (Expression::Key(self.boxed(&key.value)), self.bind(key.slot, false))).collect();
        let reads_key = |member: &Plan| keys.iter().any(|key| dependencies(member).free.contains(&key.slot));
        let Some((aggregates, operands)) = self.aggregates(members).filter(|_| !members.iter().any(reads_key)) else {
            return self.unknown("this aggregate of a group");
        };
        let spine = |aggregate: &Aggregate, operand: &Expression| match (aggregate, operand) {
            (Aggregate::First | Aggregate::Last, Expression::Map(picked, ..)) => match &**picked {
                Expression::Nth(items, _) | Expression::Last(items) => self.spine(items),
                _ => Spine::Other,
            },
            _ => self.spine(operand),
        };
        let guard = |(aggregate, operand): (&Aggregate, &Expression)| match spine(aggregate, operand) {
            Spine::Items(_) => None,
            Spine::Subtrees(variable) => Some(variable),
            // This admits one tuple per document.
            Spine::Other => Some(DOCUMENT),
        };
        let guards: Vec<usize> = aggregates.iter().zip(&operands).filter_map(guard).collect();
        *goal = Goal::Group { keys: keys.len(), guards: guards.len(), aggregates, is_ordered: false };
        let variables = bound.iter().map(|(_, variable)| *variable).chain(guards);
        let row = Expression::row(variables.map(Expression::Variable).chain(operands));
        bound.into_iter().rfold(row, |body, (value, variable)| Expression::Let(value.into(), variable, body.into()))
    }

    fn spine(&self, expression: &Expression) -> Spine {
        let below = |input: &Expression| match self.spine(input) {
            Spine::Items(variable) | Spine::Subtrees(variable) if self.stays_below(input, variable) => {
                Spine::Subtrees(variable)
            }
            _ => Spine::Other,
        };
        match expression {
            Expression::Integer(_) => Spine::Items(DOCUMENT),
            Expression::Variable(variable) => Spine::Items(*variable),
            Expression::Count(input)
            | Expression::Data(input)
            | Expression::Summands(input)
            | Expression::Checked(input, ..)
            | Expression::Filter(input, ..)
            | Expression::Map(input, ..) => self.spine(input),
            Expression::Step(input, step) if self.descends(*step) => below(input),
            Expression::Text(input) | Expression::Ordered(input) => below(input),
            _ => Spine::Other,
        }
    }

    fn descends(&self, step: usize) -> bool {
        !matches!(self.moves[step].direction, Direction::Parent | Direction::Ancestor | Direction::AncestorOrSelf)
    }

    /// Whether an expression yields only values, and nodes at or below those of a variable.
    fn stays_below(&self, expression: &Expression, variable: usize) -> bool {
        match expression {
            Expression::Variable(own) => *own == variable,
            Expression::Step(input, step) => self.descends(*step) && self.stays_below(input, variable),
            Expression::Map(input, item, each) => self.stays_below(input, variable) && self.stays_below(each, *item),
            Expression::Text(input)
            | Expression::Ordered(input)
            | Expression::Nth(input, _)
            | Expression::Last(input)
            | Expression::Filter(input, ..)
            | Expression::Checked(input, ..) => self.stays_below(input, variable),
            other => matches!(
                other,
                Expression::Call(..)
                    | Expression::Count(_)
                    | Expression::Data(_)
                    | Expression::Name(..)
                    | Expression::String(_)
                    | Expression::Number(_)
            ),
        }
    }

    /// `for $item in head(…) return …`, or the same for the last item.
    fn pick(&mut self, plan: &Plan) -> Option<(Aggregate, Expression)> {
        let Op::Flwor(clauses, result) = &plan.op else { return None };
        let (Clause::For { slot, declared_type: None, allowing_empty: false, position: None, input }, later) =
            clauses.split_first()?
        else {
            return None;
        };
        let picked = self.expression(input);
        let aggregate = match picked {
            Expression::Nth(_, 0) => Aggregate::First,
            Expression::Last(_) => Aggregate::Last,
            _ => return None,
        };
        let item = self.bind(*slot, true);
        let values = Expression::Data(self.clauses(later, &mut |this| this.expression(result)).into());
        let marked = Expression::Sequence(vec![Expression::Integer(0), values]);
        Some((aggregate, Expression::Map(picked.into(), item, marked.into())))
    }

    /// A partial aggregate, and what each tuple contributes to it.
    fn aggregate(&mut self, plan: &Plan) -> Option<(Aggregate, Expression)> {
        if let Some([_, search @ ..]) = arguments_of(plan, STATISTICS) {
            return Some((Aggregate::Statistics, self.indexed_call(plan, search, SearchUse::Statistics)));
        }
        let mut call = plan.clone();
        let (operand, is_numeric) = match (&mut call.op, standard_call(plan)) {
            (Op::Count(operand), _) => return Some((Aggregate::Count, self.count(operand))),
            (Op::Flwor(..), _) => return self.pick(plan),
            (Op::Exists(operand, exists), _) => return Some((Aggregate::Exists(*exists), self.count(operand))),
            (
                Op::CallBuiltin(_, arguments, _),
                Some((name @ ("sum" | "min" | "max" | "distinct-values" | "data"), [_, rest @ ..])),
            ) if rest.iter().all(is_constant) => (&mut arguments[0], matches!(name, "sum" | "min" | "max")),
            (Op::Let(slot, None, values, pair), _) => {
                let is_bound = |plan: &Plan| matches!(plan.op, Op::Local(read) if read == *slot);
                let Op::Sequence(pair) = &pair.op else { return None };
                let [Plan { op: Op::Count(counted), .. }, sum] = &pair[..] else { return None };
                let is_average = is_bound(counted)
                    && matches!(standard_call(sum), Some(("sum", [added])) if is_bound(added))
                    && matches!(standard_call(values), Some(("data", [_])));
                is_average.then_some((&mut **values, true))?
            }
            _ => return None,
        };
        let values = self.boxed(&std::mem::replace(operand, self.parameter(0)));
        let values = if is_numeric { Expression::Summands(values) } else { Expression::Data(values) };
        Some((Aggregate::Call(self.add_call(call)), values))
    }
}
