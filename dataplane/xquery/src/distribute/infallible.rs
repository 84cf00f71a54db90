//! Expressions that raise no error, whatever a document contains.
//!
//! ```text
//!  $o/customer, string($o/@id), $o[@status = 'paid']     never fail
//!  string($o/customer)                                   fails for two customers
//!  $o[total > 5]                                         fails for a total that is not a number
//! ```
//!
//! Soundness: an accepted expression cannot fail as long as the prolog variables in it hold strings. A comparison with a
//! variable of another type may fail in a document that is skipped, which XQuery 3.1 §2.3.4 permits.

use super::nodes::{is_position, name_test, standard_call};
use crate::compile::plan::{Construct, Naming, Op, Plan, Predicate, Slot, Step};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::types::NameTest;
use phoenixmldb_xdm::{Atomic, Item, Sequence};
use std::collections::HashMap;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    /// Nodes of the document.
    Nodes,
    /// Strings or untyped values.
    Texts,
    Booleans,
    /// Integers or doubles.
    Numbers,
    /// Any other items but functions.
    Others,
}

/// What an expression that cannot fail gives.
#[derive(Clone, Copy)]
pub(super) struct Gives {
    items: Type,
    /// At most one item.
    is_single: bool,
    may_be_attribute: bool,
}

impl Gives {
    const fn one(items: Type) -> Self {
        Self { items, is_single: true, may_be_attribute: false }
    }

    const fn many(items: Type) -> Self {
        Self { items, is_single: false, may_be_attribute: false }
    }

    /// Whether it is compared as text, which is never an error.
    const fn is_text(self) -> bool {
        matches!(self.items, Type::Nodes | Type::Texts)
    }
}

pub(super) struct Infallible {
    variables: HashMap<Slot, Gives>,
    focus: Option<Gives>,
    /// The addresses of comparisons whose errors the caller finds in another way.
    excused: Vec<usize>,
}

impl Infallible {
    pub(super) fn new(documents: Slot) -> Self {
        Self { variables: HashMap::from([(documents, Gives::many(Type::Nodes))]), focus: None, excused: Vec::new() }
    }

    pub(super) fn excuse(&mut self, comparison: &Plan) {
        self.excused.push(std::ptr::from_ref(comparison).addr());
    }

    pub(super) fn bind(&mut self, slot: Slot, value: &Plan) -> Option<()> {
        let gives = self.gives(value)?;
        self.variables.insert(slot, gives);
        Some(())
    }

    pub(super) fn bind_each(&mut self, slot: Slot, input: &Plan) -> Option<()> {
        let gives = self.gives(input)?;
        self.variables.insert(slot, Gives { is_single: true, ..gives });
        Some(())
    }

    /// Whether an expression is always true or false.
    pub(super) fn is_condition(&mut self, plan: &Plan) -> bool {
        self.gives(plan)
            .is_some_and(|gives| gives.items == Type::Nodes || gives.items == Type::Booleans && gives.is_single)
    }

    /// Whether tuples can always be sorted by an expression.
    pub(super) fn is_sort_key(&mut self, plan: &Plan) -> bool {
        self.gives(plan).is_some_and(|key| key.is_single && key.items != Type::Others)
    }

    /// `None`: the expression may fail.
    pub(super) fn gives(&mut self, plan: &Plan) -> Option<Gives> {
        let boolean = Gives::one(Type::Booleans);
        match &plan.op {
            _ if self.excused.contains(&std::ptr::from_ref(plan).addr()) => Some(boolean),
            Op::Const(Sequence::One(Item::Atomic(Atomic::String(..)))) => Some(Gives::one(Type::Texts)),
            Op::Const(Sequence::One(Item::Atomic(_)) | Sequence::Empty | Sequence::Null) => {
                Some(Gives::one(Type::Others))
            }
            Op::Global(_) => Some(Gives::one(Type::Texts)),
            Op::Local(slot) => self.variables.get(slot).copied(),
            Op::ContextItem => self.focus,
            Op::Path(base, steps) => self.path(base.as_deref(), steps),
            Op::Filter(base, predicates) => self.gives(base).and_then(|base| self.filtered(base, predicates)),
            Op::SimpleMap(input, each) => self.gives(input).and_then(|input| self.mapped(input, each)),
            Op::Sequence(parts) => {
                let parts = parts.iter().map(|part| self.gives(part)).collect::<Option<Vec<_>>>()?;
                let items = if parts.iter().all(|part| part.items == Type::Texts) { Type::Texts } else { Type::Others };
                Some(Gives { may_be_attribute: parts.iter().any(|part| part.may_be_attribute), ..Gives::many(items) })
            }
            Op::Concat(parts) => {
                let is_single = |part: &Plan| self.gives(part).is_some_and(|gives| gives.is_single);
                parts.iter().all(is_single).then_some(Gives::one(Type::Texts))
            }
            Op::Join(parts) => parts.iter().all(|part| self.gives(part).is_some()).then_some(Gives::one(Type::Texts)),
            Op::And(parts) | Op::Or(parts) => parts.iter().all(|part| self.is_condition(part)).then_some(boolean),
            Op::Not(operand) | Op::Boolean(operand) => self.is_condition(operand).then_some(boolean),
            Op::Exists(operand, _) => self.gives(operand).map(|_| boolean),
            Op::Count(operand) => self.gives(operand).map(|_| Gives::one(Type::Numbers)),
            Op::GeneralCompare(_, left, right, _) | Op::ValueCompare(_, left, right, _) => {
                let is_general = matches!(plan.op, Op::GeneralCompare(..));
                let is_comparable = |side: Gives| side.is_text() && (is_general || side.is_single);
                (is_comparable(self.gives(left)?) && is_comparable(self.gives(right)?)).then_some(boolean)
            }
            Op::Construct(construct, _) => self.construct(construct),
            _ => self.call(plan),
        }
    }

    pub(super) fn path(&mut self, base: Option<&Plan>, steps: &[Step]) -> Option<Gives> {
        let start = match base {
            Some(base) => self.gives(base)?,
            None => self.focus?,
        };
        steps.iter().try_fold(start, |from, step| match step {
            _ if from.items != Type::Nodes => None,
            Step::Axis {
                axis: axis @ (Axis::Child | Axis::Descendant | Axis::DescendantOrSelf | Axis::Attribute),
                test,
                predicates,
            } => {
                let is_attribute = *axis == Axis::Attribute;
                let is_single = is_attribute && matches!(name_test(*axis, test), Some(NameTest::Name(_)));
                let may_be_attribute = is_attribute || *axis == Axis::DescendantOrSelf && from.may_be_attribute;
                let found = self.filtered(Gives { items: Type::Nodes, is_single, may_be_attribute }, predicates)?;
                Some(Gives { is_single: from.is_single && found.is_single, ..found })
            }
            // A path must not give both nodes and values.
            Step::Each(each) => self.mapped(from, each).filter(|found| found.items != Type::Others || found.is_single),
            _ => None,
        })
    }

    fn mapped(&mut self, input: Gives, each: &Plan) -> Option<Gives> {
        let outer = self.focus.replace(Gives { is_single: true, ..input });
        let found = self.gives(each);
        self.focus = outer;
        found.map(|found| Gives { is_single: input.is_single && found.is_single, ..found })
    }

    fn filtered(&mut self, input: Gives, predicates: &[Predicate]) -> Option<Gives> {
        let outer = self.focus.replace(Gives { is_single: true, ..input });
        let cannot_fail = predicates.iter().all(|predicate| match predicate {
            Predicate::Condition(condition) => self.is_condition(condition),
            other => is_position(other),
        });
        self.focus = outer;
        cannot_fail.then_some(Gives { is_single: input.is_single || predicates.iter().any(is_position), ..input })
    }

    fn call(&mut self, plan: &Plan) -> Option<Gives> {
        let (name, args) = standard_call(plan)?;
        let operands = match args {
            [] => vec![self.focus?],
            _ => args.iter().map(|arg| self.gives(arg)).collect::<Option<Vec<_>>>()?,
        };
        let are_single = operands.iter().all(|operand| operand.is_single);
        let are_strings = are_single && operands.iter().all(|operand| operand.is_text());
        match (name, operands.as_slice()) {
            ("string" | "concat", _) if are_single => Some(Gives::one(Type::Texts)),
            ("number", _) if are_single => Some(Gives::one(Type::Numbers)),
            ("normalize-space" | "upper-case" | "lower-case", _) if are_strings => Some(Gives::one(Type::Texts)),
            ("starts-with" | "ends-with" | "contains", [_, _]) if are_strings => Some(Gives::one(Type::Booleans)),
            ("data", [operand]) if operand.is_text() => {
                Some(Gives { is_single: are_single, ..Gives::one(Type::Texts) })
            }
            _ => None,
        }
    }

    /// An attribute in the content may follow a child, or be a duplicate. `xml:space` takes only some values.
    fn construct(&mut self, construct: &Construct) -> Option<Gives> {
        let cannot_fail = match construct {
            Construct::Literal(_) => true,
            Construct::Element { name: Naming::Fixed(_), attributes, content, .. } => {
                attributes.iter().all(|(name, value)| name.uri.is_empty() && self.gives(value).is_some())
                    && content.iter().all(|part| self.gives(part).is_some_and(|gives| !gives.may_be_attribute))
            }
            _ => false,
        };
        cannot_fail.then_some(Gives::one(Type::Others))
    }
}
