//! Expressions that raise no error, whatever is in a document. Only for these it makes no difference that a document is left out.
//!
//! ```text
//!  $o/customer, string($o/@id), $o[@status = 'paid']     never fail
//!  string($o/customer)                                   fails for two customers
//!  $o[total > 5]                                         fails for a total that is no number
//! ```

use super::locality::inner;
use super::{Source, is_documents};
use crate::context::FN_NAMESPACE;
use crate::syntax::ast::{
    Argument, AttributePart, Axis, AxisStep, BinaryOp, ContentPart, DirectElement, Expr, ExprKind, Name, NameTest,
    NodeTest, PathExpr, Qualifier,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Items {
    /// Nodes of the document.
    Nodes,
    /// Strings, or values without a type.
    Texts,
    Booleans,
    /// Anything else but functions.
    Others,
}

/// What an expression gives that cannot fail.
#[derive(Clone, Copy)]
pub(super) struct Gives {
    pub(super) items: Items,
    /// One item at most.
    pub(super) is_single: bool,
    may_be_attribute: bool,
}

impl Gives {
    const fn one(items: Items) -> Self {
        Self { items, is_single: true, may_be_attribute: false }
    }

    /// Whether it is compared as text, which is never an error.
    pub(super) const fn is_text(self) -> bool {
        matches!(self.items, Items::Nodes | Items::Texts)
    }
}

/// The nodes that an expression can refer to.
#[derive(Clone, Copy)]
pub(super) struct Infallible<'a> {
    pub(super) source: &'a Source<'a>,
    /// A variable, and the nodes of which it has one.
    pub(super) variable: Option<(&'a Name, Gives)>,
    /// The nodes of which the context item is one.
    pub(super) context: Option<Gives>,
}

impl Infallible<'_> {
    /// `None`: the expression is not known to be without errors.
    pub(super) fn gives(&self, expr: &Expr) -> Option<Gives> {
        let one_of = |nodes: Gives| Gives { is_single: true, ..nodes };
        match &inner(expr).kind {
            ExprKind::String(_) => Some(Gives::one(Items::Texts)),
            ExprKind::Integer(_) | ExprKind::Decimal(_) | ExprKind::Double(_) => Some(Gives::one(Items::Others)),
            ExprKind::Variable(name) if is_documents(name) => {
                Some(Gives { is_single: false, ..Gives::one(Items::Nodes) })
            }
            ExprKind::Variable(name) => {
                self.variable.filter(|(bound, _)| *bound == name).map(|(_, nodes)| one_of(nodes))
            }
            ExprKind::ContextItem => self.context.map(one_of),
            ExprKind::Step(step) => self.step(self.context.map(one_of)?, step),
            ExprKind::Path(path) => self.path(path),
            ExprKind::Sequence(parts) => {
                let may_be_attribute = self.any_attribute(parts)?;
                Some(Gives { items: Items::Others, is_single: false, may_be_attribute })
            }
            ExprKind::Concat(parts) => {
                let is_single = |part: &Expr| self.gives(part).is_some_and(|gives| gives.is_single);
                parts.iter().all(is_single).then_some(Gives::one(Items::Texts))
            }
            ExprKind::And(parts) | ExprKind::Or(parts) => {
                parts.iter().all(|part| self.is_condition(part)).then_some(Gives::one(Items::Booleans))
            }
            ExprKind::Binary(op, left, right) => {
                use BinaryOp::{GeneralEq, GeneralGe, GeneralGt, GeneralLe, GeneralLt, GeneralNe};
                let compares = matches!(op, GeneralEq | GeneralNe | GeneralLt | GeneralLe | GeneralGt | GeneralGe);
                (compares && self.gives(left)?.is_text() && self.gives(right)?.is_text())
                    .then_some(Gives::one(Items::Booleans))
            }
            ExprKind::Call { name, args } => self.call(name, args),
            ExprKind::DirectElement(element) => self.element(element),
            _ => None,
        }
    }

    /// Whether an expression is true or false, and never an error.
    pub(super) fn is_condition(&self, expr: &Expr) -> bool {
        self.gives(expr).is_some_and(|gives| matches!(gives.items, Items::Nodes | Items::Booleans))
    }

    /// Whether one of the expressions may give an attribute. `None`: one may fail.
    fn any_attribute<'e>(&self, parts: impl IntoIterator<Item = &'e Expr>) -> Option<bool> {
        parts.into_iter().try_fold(false, |any, part| Some(self.gives(part)?.may_be_attribute || any))
    }

    fn path(&self, PathExpr { absolute, steps }: &PathExpr) -> Option<Gives> {
        let (first, rest) = steps.split_first().filter(|_| !absolute)?;
        rest.iter().try_fold(self.gives(&first.expr)?, |from, step| {
            let from = Gives { is_single: from.is_single && !step.descend, ..from };
            let found =
                Self { context: Some(from), ..*self }.gives(&step.expr).filter(|_| from.items == Items::Nodes)?;
            // A path must not give nodes and values together.
            let is_mixed = found.items == Items::Others && !found.is_single;
            (!is_mixed).then_some(Gives { is_single: from.is_single && found.is_single, ..found })
        })
    }

    fn step(&self, from: Gives, step: &AxisStep) -> Option<Gives> {
        let is_position = |predicate: &Expr| matches!(predicate.kind, ExprKind::Integer(_));
        let may_be_attribute = step.axis == Axis::Attribute;
        let is_one_attribute = may_be_attribute && matches!(step.test, NodeTest::Name(NameTest::Name(_)));
        let is_single = is_one_attribute || step.predicates.iter().any(is_position);
        let found = Gives { items: Items::Nodes, is_single, may_be_attribute };
        let inside = Self { context: Some(found), ..*self };
        let goes_down =
            from.items == Items::Nodes && matches!(step.axis, Axis::Child | Axis::Descendant | Axis::Attribute);
        let holds = |predicate: &Expr| is_position(predicate) || inside.is_condition(predicate);
        (goes_down && step.predicates.iter().all(holds)).then_some(found)
    }

    fn call(&self, name: &Name, args: &[Argument]) -> Option<Gives> {
        let name = self.source.function(name).filter(|name| *name.uri == *FN_NAMESPACE)?;
        let operand = match args {
            [] => Gives { is_single: true, ..self.context? },
            [Argument::Expr(operand)] if name.local == "not" => {
                return self.is_condition(operand).then_some(Gives::one(Items::Booleans));
            }
            [Argument::Expr(operand)] => self.gives(operand)?,
            _ => return None,
        };
        match &*name.local {
            "string" if operand.is_single => Some(Gives::one(Items::Texts)),
            "normalize-space" if operand.is_single && operand.is_text() => Some(Gives::one(Items::Texts)),
            "number" if operand.is_single => Some(Gives::one(Items::Others)),
            "data" if operand.is_text() => Some(Gives { is_single: operand.is_single, ..Gives::one(Items::Texts) }),
            "count" => Some(Gives::one(Items::Others)),
            "exists" | "empty" => Some(Gives::one(Items::Booleans)),
            _ => None,
        }
    }

    /// An attribute in the content may come behind a child, or a second time. `xml:space` takes only some values.
    fn element(&self, element: &DirectElement) -> Option<Gives> {
        let values = element.attributes.iter().flat_map(|attribute| &attribute.value);
        self.any_attribute(values.filter_map(|part| match part {
            AttributePart::Expr(expr) => Some(expr),
            AttributePart::Text(_) => None,
        }))?;
        let has_attributes = self.any_attribute(element.content.iter().filter_map(|part| match part {
            ContentPart::Enclosed(expr) | ContentPart::Direct(expr) => Some(expr),
            ContentPart::Text { .. } => None,
        }))?;
        let is_plain = element.attributes.iter().all(|attribute| attribute.name.qualifier == Qualifier::None);
        (is_plain && !has_attributes).then_some(Gives::one(Items::Others))
    }
}
