//! Translates steps, predicates and the types of nodes.

use super::expression::{DOCUMENT, Direction, Expression, Move, NodeTest};
use super::positions::counts_positions;
use super::translate::Translator;
use crate::compile::expressions::{call, integer, simple_map};
use crate::compile::plan::{Op, Plan, Predicate, SetOp, Step, StepTest};
use crate::context::StaticContext;
use crate::distribute::nodes::name_test;
use phoenixmldb_xdm::atomic::compare;
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::names::XML_NAMESPACE;
use phoenixmldb_xdm::types::{ItemType, KindTest, NameTest, Occurrence, SequenceType};
use phoenixmldb_xdm::{AtomicType, QName};
use std::sync::Arc;

/// Whether a step is the one that `//` abbreviates.
fn is_double_slash(step: &Step) -> bool {
    matches!(step, Step::Axis { axis: Axis::DescendantOrSelf, test: StepTest::Kind(KindTest::Node), predicates } if predicates.is_empty())
}

/// The steps of each operand of a union such as `a | b/c`.
fn alternatives(step: &Step) -> Option<Vec<&[Step]>> {
    let Step::Each(Plan { op: Op::Set(SetOp::Union, parts), .. }) = step else { return None };
    parts
        .iter()
        .map(|part| match &part.op {
            Op::Path(None, steps) if steps.iter().all(|step| matches!(step, Step::Axis { .. })) => Some(&steps[..]),
            _ => None,
        })
        .collect()
}

fn movement(axis: Axis, test: &StepTest) -> Result<Move, &'static str> {
    let direction = match axis {
        Axis::SelfNode => Direction::Here,
        Axis::Child | Axis::Attribute => Direction::Child,
        Axis::Descendant => Direction::Descendant,
        Axis::DescendantOrSelf => Direction::DescendantOrSelf,
        Axis::Parent => Direction::Parent,
        Axis::Ancestor => Direction::Ancestor,
        Axis::AncestorOrSelf => Direction::AncestorOrSelf,
        _ => return Err("a step to preceding or following nodes"),
    };
    let descends = matches!(direction, Direction::Child | Direction::Descendant | Direction::DescendantOrSelf);
    let test = match name_test(axis, test) {
        Some(name) if axis == Axis::Attribute => NodeTest::Attribute(name.clone()),
        Some(name) => NodeTest::Element(name.clone()),
        None if matches!(test, StepTest::Kind(KindTest::Node)) && !descends => NodeTest::Any,
        None => return Err("a step to text nodes, comments or processing instructions"),
    };
    Ok(Move { direction, test })
}

impl Translator<'_> {
    fn add_move(&mut self, direction: Direction, test: NodeTest) -> usize {
        self.moves.push(Move { direction, test });
        self.moves.len() - 1
    }

    /// Requires nodes.
    pub(super) fn nodes(&mut self, items: Expression, occurrence: Occurrence) -> Expression {
        if matches!(items, Expression::Step(..) | Expression::Text(_)) && occurrence == Occurrence::Any {
            return items;
        }
        Expression::Checked(items.into(), occurrence, Some(self.add_move(Direction::Here, NodeTest::Any)))
    }

    pub(super) fn root(&mut self, node: Expression) -> Expression {
        Expression::Map(
            self.nodes(node, Occurrence::Optional).into(),
            self.variable(true),
            Expression::Variable(DOCUMENT).into(),
        )
    }

    /// `fn:id` with constant IDs. Others would make a join, for which the engine has a table.
    pub(super) fn elements_with_ids(
        &mut self,
        ids: &Plan,
        node: Expression,
        context: &Arc<StaticContext>,
    ) -> Expression {
        let item = || Plan::from(Op::ContextItem);
        let texts = Op::Convert(
            Box::new(ids.clone()),
            SequenceType::new(ItemType::Atomic(AtomicType::String), Occurrence::Any),
        );
        let tokens = simple_map(Plan::from(texts), call("tokenize", vec![item()], context));
        let is_name = Plan::from(Op::Castable(Box::new(item()), AtomicType::NcName, false, context.clone()));
        let names = self.expression(&Plan::from(Op::Filter(Box::new(tokens), vec![Predicate::Condition(is_name)])));
        let name = self.variable(true);
        let attribute = self.variable(true);
        let value = call("normalize-space", vec![self.parameter(0)], context);
        let is_equal = self.call(
            Plan::from(Op::ValueCompare(compare::Op::Eq, Box::new(value), Box::new(self.parameter(1)), None)),
            vec![Expression::Data(Expression::Variable(attribute).into()), Expression::Variable(name)],
        );
        let test = NodeTest::Attribute(NameTest::Name(QName::new("xml", XML_NAMESPACE, "id")));
        let all = Expression::Step(Expression::Variable(DOCUMENT).into(), self.add_move(Direction::Descendant, test));
        let first = Expression::Nth(Expression::Filter(all.into(), attribute, is_equal.into()).into(), 0);
        let attributes = Expression::Map(names.into(), name, first.into());
        let elements = Expression::Step(attributes.into(), self.add_move(Direction::Parent, NodeTest::Any));
        let found = Expression::Sequence(vec![Expression::NoDeclaredIds, elements]);
        Expression::Map(self.nodes(node, Occurrence::One).into(), self.variable(true), found.into())
    }

    /// An expression that has to match a type.
    pub(super) fn typed(&mut self, plan: &Plan, wanted: Option<&SequenceType>) -> Expression {
        let Some(wanted) = wanted else { return self.expression(plan) };
        let test = match &wanted.item {
            ItemType::Item => None,
            ItemType::Kind(KindTest::Node) => Some(NodeTest::Any),
            ItemType::Kind(KindTest::Element(name, None)) => Some(NodeTest::Element(name.clone())),
            ItemType::Kind(KindTest::Attribute(name, None)) => Some(NodeTest::Attribute(name.clone())),
            ItemType::Atomic(_) | ItemType::AnyMap | ItemType::AnyArray => {
                // A number from a JSON variable passes for a double, and is then bound as one.
                let checked = Plan::from(Op::TreatAs(Box::new(plan.clone()), wanted.clone()));
                return self.expression(&Plan::from(Op::Convert(Box::new(checked), wanted.clone())));
            }
            _ => return self.unknown("a type other than that of values, elements or attributes"),
        };
        Expression::Checked(self.boxed(plan), wanted.occurrence, test.map(|test| self.add_move(Direction::Here, test)))
    }

    /// Leaves undecided only the documents in which there are items.
    pub(super) fn unknown_for(&mut self, items: Expression, obstacle: &str) -> Expression {
        Expression::Map(items.into(), self.variable(true), self.unknown(obstacle).into())
    }

    pub(super) fn filtered(&mut self, items: Expression, predicates: &[Predicate], is_reverse: bool) -> Expression {
        predicates.iter().fold(items, |items, predicate| match (predicate, is_reverse) {
            (Predicate::Position(1), true) | (Predicate::Last, false) => Expression::Last(items.into()),
            (Predicate::Last, true) => Expression::Nth(items.into(), 0),
            (Predicate::Position(position @ 1..), false) => Expression::Nth(items.into(), *position as usize - 1),
            (Predicate::Condition(condition), _) => {
                let item = self.variable(true);
                Expression::Filter(items.into(), item, self.with_focus(item, condition).into())
            }
            (Predicate::General(condition), _) if counts_positions(predicate) => {
                self.filtered_by_position(items, condition, is_reverse)
            }
            (Predicate::Position(position), _) => self.filtered_by_position(items, &integer(*position), is_reverse),
            (Predicate::General(condition), _) => {
                let item = self.variable(true);
                let condition = Expression::NotPositional(self.with_focus(item, condition).into());
                Expression::Filter(items.into(), item, condition.into())
            }
            (Predicate::Lookup { .. }, _) => self.unknown_for(items, "this positional predicate"),
        })
    }

    pub(super) fn path(&mut self, base: Option<&Plan>, steps: &[Step]) -> Expression {
        self.steps(
            &|this| match base {
                Some(base) => this.expression(base),
                None => this.focus(),
            },
            steps,
        )
    }

    /// `a//(b | c)` as `a//b | a//c`, which does not visit every node.
    fn union_at_any_depth(&mut self, from: Expression, double_slash: &Step, parts: &[&[Step]]) -> Expression {
        let nodes = self.variable(false);
        let part = |steps: &&[Step]| {
            self.steps(&|_| Expression::Variable(nodes), &[std::slice::from_ref(double_slash), steps].concat())
        };
        let all = Expression::Sequence(parts.iter().map(part).collect());
        Expression::Let(from.into(), nodes, Expression::Ordered(all.into()).into())
    }

    fn steps(&mut self, start: &dyn Fn(&mut Self) -> Expression, mut steps: &[Step]) -> Expression {
        let levels = |step: &Step| if let Step::Axis { predicates, .. } = step { 1 + predicates.len() } else { 1 };
        self.nested(steps.iter().map(levels).sum(), |this| {
            let mut nodes = start(this);
            while let Some(step) = steps.split_off_first() {
                if let Some(parts) = steps.first().filter(|_| is_double_slash(step)).and_then(alternatives) {
                    steps = &steps[1..];
                    nodes = this.union_at_any_depth(nodes, step, &parts);
                    continue;
                }
                nodes = match (step, steps.first()) {
                    (_, Some(Step::Axis { axis: axis @ (Axis::Child | Axis::Attribute), test, predicates }))
                        if is_double_slash(step) =>
                    {
                        steps = &steps[1..];
                        this.step_at_any_depth(nodes, *axis, test, predicates)
                    }
                    (Step::Axis { axis, test, predicates }, _) => this.step(nodes, *axis, test, predicates),
                    (Step::Each(each), _) => {
                        let node = this.variable(true);
                        let nodes = this.nodes(nodes, Occurrence::Any);
                        Expression::Ordered(
                            Expression::Map(nodes.into(), node, this.with_focus(node, each).into()).into(),
                        )
                    }
                    (Step::Route(..), _) => Expression::Unknown,
                };
            }
            nodes
        })
    }

    fn step_at_any_depth(
        &mut self,
        from: Expression,
        axis: Axis,
        test: &StepTest,
        predicates: &[Predicate],
    ) -> Expression {
        let found = match movement(axis, test) {
            Ok(step) => Expression::Step(from.into(), self.add_move(Direction::Descendant, step.test)),
            Err(obstacle) => return self.unknown_for(from, obstacle),
        };
        if !predicates.iter().any(counts_positions) {
            return self.filtered(found, predicates, false);
        }
        let parents = Expression::Step(found.into(), self.add_move(Direction::Parent, NodeTest::Any));
        self.step(parents, axis, test, predicates)
    }

    fn step(&mut self, from: Expression, axis: Axis, test: &StepTest, predicates: &[Predicate]) -> Expression {
        // Positions count from each context node.
        if predicates.iter().any(counts_positions)
            && !matches!(from, Expression::Variable(variable) if self.variables[variable])
        {
            let node = self.variable(true);
            let each = self.step(Expression::Variable(node), axis, test, predicates);
            return Expression::Ordered(Expression::Map(from.into(), node, each.into()).into());
        }
        let found = match movement(axis, test) {
            Ok(step) => Expression::Step(from.into(), self.add_move(step.direction, step.test)),
            Err(_) if axis == Axis::Child && matches!(test, StepTest::Kind(KindTest::Text)) => {
                Expression::Text(from.into())
            }
            Err(obstacle) => return self.unknown_for(from, obstacle),
        };
        self.filtered(found, predicates, matches!(axis, Axis::Ancestor | Axis::AncestorOrSelf))
    }
}
