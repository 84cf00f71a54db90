//! Translates variables, conditions and FLWOR expressions.

use super::expression::{DOCUMENT, Expression, Focus, Move, PlannedSearch};
use super::expression::{Direction, NodeTest};
use super::purity::has_only_pure_functions;
use crate::compile::dependencies;
use crate::compile::expressions::uses_position;
use crate::compile::plan::{Clause, FocusUse, Global, Op, Plan, SetOp, Slot};
use crate::distribute::document_query::Compiled;
use crate::limits::COLUMN_DEPTH_MAX;
use phoenixmldb_xdm::QName;
use phoenixmldb_xdm::json::ITEM;
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Sequence};
use std::collections::{HashMap, HashSet};

pub(super) struct Translator<'c> {
    pub(super) compiled: &'c Compiled,
    pub(super) moves: Vec<Move>,
    pub(super) calls: Vec<Plan>,
    pub(super) searches: Vec<PlannedSearch>,
    /// The variables that hold a score, or a result of arithmetic with one.
    pub(super) scores: HashSet<Slot>,
    pub(super) arguments_max: usize,
    /// Operands that are the same for all documents, and follow the fragment's own global variables.
    pub(super) constants: Vec<Global>,
    /// For each variable, whether it always holds one item.
    pub(super) variables: Vec<bool>,
    pub(super) slots: HashMap<Slot, usize>,
    focus: Option<usize>,
    /// Set if the position of the context item is known.
    numbered: Option<Focus>,
    pub(super) has_only_pure_functions: bool,
    /// See [`ColumnPlan::tuple_keys`](super::ColumnPlan::tuple_keys).
    pub(super) tuple_keys: usize,
    pub(super) depth: usize,
    pub(super) obstacle: Option<String>,
}

/// Translates what follows the clauses of a FLWOR expression.
pub(super) type Rest<'r, 'c> = &'r mut dyn FnMut(&mut Translator<'c>) -> Expression;

/// Whether an expression has the same value wherever and however often it is evaluated.
pub(super) fn is_constant(plan: &Plan) -> bool {
    let found = dependencies(plan);
    found.free.is_empty() && found.focus == FocusUse::No && found.pure
}

impl<'c> Translator<'c> {
    pub(super) fn new(compiled: &'c Compiled) -> Self {
        Self {
            compiled,
            moves: vec![Move {
                direction: Direction::Child,
                test: NodeTest::Element(NameTest::Name(QName::local(ITEM))),
            }],
            calls: Vec::new(),
            searches: Vec::new(),
            scores: HashSet::new(),
            arguments_max: 1,
            constants: Vec::new(),
            variables: vec![true],
            slots: HashMap::from([(compiled.documents, DOCUMENT)]),
            focus: None,
            numbered: None,
            has_only_pure_functions: has_only_pure_functions(&compiled.program),
            tuple_keys: 0,
            depth: 0,
            obstacle: None,
        }
    }

    pub(super) fn unknown(&mut self, obstacle: &str) -> Expression {
        self.obstacle.get_or_insert_with(|| obstacle.to_owned());
        Expression::Unknown
    }

    pub(super) fn variable(&mut self, is_single: bool) -> usize {
        self.variables.push(is_single);
        self.variables.len() - 1
    }

    pub(super) fn bind(&mut self, slot: Slot, is_single: bool) -> usize {
        let variable = self.variable(is_single);
        self.slots.insert(slot, variable);
        variable
    }

    /// The value of a `let`, and its variable.
    fn bind_value(&mut self, slot: Slot, declared: Option<&SequenceType>, value: &Plan) -> (Box<Expression>, usize) {
        if self.is_scored(value) {
            self.scores.insert(slot);
        }
        (self.typed(value, declared).into(), self.bind(slot, false))
    }

    pub(super) fn focus(&mut self) -> Expression {
        self.focus.map_or_else(|| self.unknown("the initial context item"), Expression::Variable)
    }

    pub(super) fn with_focus(&mut self, variable: usize, plan: &Plan) -> Expression {
        self.under(variable, None, plan)
    }

    pub(super) fn under(&mut self, item: usize, numbered: Option<Focus>, plan: &Plan) -> Expression {
        let outer = (self.focus.replace(item), std::mem::replace(&mut self.numbered, numbered));
        let translated = self.expression(plan);
        (self.focus, self.numbered) = outer;
        translated
    }

    /// Translates something whose result is nested by so many levels.
    pub(super) fn nested(&mut self, levels: usize, translate: impl FnOnce(&mut Self) -> Expression) -> Expression {
        self.depth += levels;
        let translated =
            if self.depth > COLUMN_DEPTH_MAX { self.unknown("deeply nested expressions") } else { translate(self) };
        self.depth -= levels;
        translated
    }

    pub(super) fn expression(&mut self, plan: &Plan) -> Expression {
        self.nested(1, |this| this.operation(plan))
    }

    pub(super) fn boxed(&mut self, plan: &Plan) -> Box<Expression> {
        Box::new(self.expression(plan))
    }

    pub(super) fn count(&mut self, plan: &Plan) -> Expression {
        match self.expression(plan) {
            Expression::Integer(_) => Expression::Integer(1),
            Expression::Variable(variable) if self.variables[variable] => Expression::Integer(1),
            items => Expression::Count(items.into()),
        }
    }

    fn operation(&mut self, plan: &Plan) -> Expression {
        if let Op::Const(Sequence::One(Item::Atomic(Atomic::Integer(number, AtomicType::Integer)))) = &plan.op
            && let Some(number) = number.to_i64()
        {
            return Expression::Integer(number);
        }
        match &plan.op {
            Op::Const(Sequence::Empty | Sequence::Null) => Expression::EMPTY,
            _ if is_constant(plan) => Expression::Call(self.constant_call(plan), Vec::new()),
            Op::Local(slot) => self.slots.get(slot).map_or(Expression::Unknown, |known| Expression::Variable(*known)),
            Op::ContextItem => self.focus(),
            Op::Position | Op::Last => match self.numbered {
                Some(focus) if matches!(plan.op, Op::Last) => Expression::Variable(focus.size),
                Some(focus) => Expression::Variable(focus.position),
                None => self.unknown("this use of position() or last()"),
            },
            Op::Root => {
                let node = self.focus();
                self.root(node)
            }
            Op::Sequence(parts) => Expression::Sequence(parts.iter().map(|part| self.expression(part)).collect()),
            Op::Set(SetOp::Union, parts) => {
                let all = Expression::Sequence(parts.iter().map(|part| self.expression(part)).collect());
                Expression::Ordered(self.nodes(all, Occurrence::Any).into())
            }
            Op::Path(base, steps) => self.path(base.as_deref(), steps),
            Op::Filter(base, predicates) => self.nested(predicates.len(), |this| {
                let items = this.expression(base);
                this.filtered(items, predicates, false)
            }),
            Op::SimpleMap(input, each) if uses_position(each) => {
                let focus = self.new_focus();
                let items = self.boxed(input);
                Expression::Numbered {
                    items,
                    focus,
                    is_reverse: false,
                    each: self.under(focus.item, Some(focus), each).into(),
                }
            }
            Op::SimpleMap(input, each) => {
                let item = self.variable(true);
                Expression::Map(self.boxed(input), item, self.with_focus(item, each).into())
            }
            Op::Let(slot, declared, value, body) => {
                let (value, variable) = self.bind_value(*slot, declared.as_ref(), value);
                Expression::Let(value, variable, self.boxed(body))
            }
            Op::Flwor(clauses, result) => self.clauses(clauses, &mut |this| this.expression(result)),
            Op::Quantified(every, clauses, condition) => {
                let mut decisive = |this: &mut Self| {
                    this.expression(condition).is(!every).choose(Expression::Integer(1), Expression::EMPTY)
                };
                Expression::Count(self.clauses(clauses, &mut decisive).into()).is(!every)
            }
            Op::If(condition, then, otherwise) => {
                self.expression(condition).choose(self.expression(then), self.expression(otherwise))
            }
            Op::Switch(operand, cases, default, collation) => {
                self.nested(cases.len(), |this| this.switch(operand, cases, default, collation))
            }
            // Without an error, which leaves the document undecided, no catch clause matters.
            Op::Try(body, _) if !self.is_computation(plan) => self.expression(body),
            Op::And(parts) => self.connective(parts, true),
            Op::Or(parts) => self.connective(parts, false),
            Op::Not(operand) => self.expression(operand).is(false),
            Op::Boolean(operand) => self.expression(operand).is(true),
            Op::Exists(operand, exists) => self.count(operand).is(*exists),
            Op::Count(operand) => self.count(operand),
            Op::TreatAs(operand, wanted) | Op::Convert(operand, wanted)
                if matches!(wanted.item, ItemType::Item | ItemType::Kind(_)) =>
            {
                self.typed(operand, Some(wanted))
            }
            _ => self.computation(plan),
        }
    }

    fn connective(&mut self, parts: &[Plan], is_and: bool) -> Expression {
        let Some((first, rest)) = parts.split_first() else { return Expression::Boolean(is_and) };
        let first = self.expression(first);
        let rest = self.nested(1, |this| this.connective(rest, is_and));
        if is_and {
            first.choose(rest, Expression::Boolean(false))
        } else {
            first.choose(Expression::Boolean(true), rest)
        }
    }

    /// A clause that no tuple reaches yields none, so the clauses before an unknown one still rule out documents.
    pub(super) fn clauses(&mut self, clauses: &[Clause], rest: Rest<'_, 'c>) -> Expression {
        let Some((clause, later)) = clauses.split_first() else { return rest(self) };
        self.nested(1, |this| match clause {
            Clause::For { slot, declared_type, allowing_empty: false, position, input }
                if declared_type.as_ref().is_none_or(|declared| declared.occurrence.accepts(1)) =>
            {
                let all = declared_type.as_ref().map(|each| SequenceType::new(each.item.clone(), Occurrence::Any));
                let items = this.typed(input, all.as_ref()).into();
                let Some(position) = position else {
                    return Expression::Map(items, this.bind(*slot, true), this.clauses(later, rest).into());
                };
                let focus = this.new_focus();
                this.slots.extend([(*slot, focus.item), (*position, focus.position)]);
                Expression::Numbered { items, focus, is_reverse: false, each: this.clauses(later, rest).into() }
            }
            Clause::Let { slot, declared_type, value } => {
                let (value, variable) = this.bind_value(*slot, declared_type.as_ref(), value);
                Expression::Let(value, variable, this.clauses(later, rest).into())
            }
            Clause::Where(condition) => this.expression(condition).choose(this.clauses(later, rest), Expression::EMPTY),
            Clause::For { .. } => this.unknown("a for clause with allowing empty"),
            Clause::OrderBy { .. } => this.unknown("an order by clause outside of a page"),
            Clause::GroupBy { .. } => this.unknown("this form of grouping"),
            Clause::Count(_) | Clause::Window(_) | Clause::Join(_) => this.unknown("a count or window clause"),
        })
    }
}
