//! Compiles patterns (XSLT 3.0 §5.5). They are parsed as expressions, of which they are a subset.

use super::Compiler;
use super::element::Element;
use super::expressions::{in_expression, parsed};
use crate::compile::plan::{Op, Plan, Predicate, Step, StepTest};
use crate::compile::{dependencies, types};
use crate::context::FN_NAMESPACE;
use crate::limits::STYLESHEET_DEPTH_MAX;
use crate::syntax::ast::{self, Argument, AxisStep, BinaryOp, Expr, ExprKind, PathExpr};
use crate::xslt::lexical::recoded;
use crate::xslt::plan::{Matcher, Operation, Pattern, PatternStep, RelativePath};
use phoenixmldb_xdm::axes::Axis;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::types::{KindTest, NameTest};

const FORBIDDEN_CALLS: [(&str, &str); 4] = [
    ("current-group", "XTSE1060"),
    ("current-grouping-key", "XTSE1070"),
    ("current-merge-group", "XTSE3470"),
    ("current-merge-key", "XTSE3500"),
];

fn without_filters(mut expr: &Expr) -> &Expr {
    while let ExprKind::Filter { base, .. } = &expr.kind {
        expr = base;
    }
    expr
}

/// Whether an expression is a variable or one of the function calls with which a pattern may start.
fn is_root(expr: &Expr) -> bool {
    let is_simple = |arg: &Argument| {
        use ExprKind::{Decimal, Double, Integer, String, Variable};
        matches!(arg, Argument::Expr(Expr { kind: Variable(_) | String(_) | Integer(_) | Decimal(_) | Double(_), .. }))
    };
    match &without_filters(expr).kind {
        ExprKind::Variable(_) => true,
        ExprKind::Call { name, args } => {
            matches!(&*name.local, "doc" | "id" | "element-with-id" | "key" | "root") && args.iter().all(is_simple)
        }
        _ => false,
    }
}

/// Whether an expression has the syntax of a pattern that selects nodes.
#[must_use]
pub fn is_pattern(expr: &Expr) -> bool {
    use ast::Axis::{Attribute, Child, Descendant, DescendantOrSelf, Namespace, SelfAxis};
    match &without_filters(expr).kind {
        ExprKind::Step(step) => {
            matches!(step.axis, Child | Descendant | Attribute | SelfAxis | DescendantOrSelf | Namespace)
        }
        ExprKind::Union(parts) => parts.iter().all(is_pattern),
        ExprKind::Binary(BinaryOp::Intersect | BinaryOp::Except, left, right) => is_pattern(left) && is_pattern(right),
        ExprKind::Path(path) => path
            .steps
            .iter()
            .enumerate()
            .all(|(index, step)| is_pattern(&step.expr) && (index == 0 && !path.absolute || !is_root(&step.expr))),
        _ => is_root(expr),
    }
}

fn simple_step(expr: &Expr) -> Option<&AxisStep> {
    match &expr.kind {
        ExprKind::Step(step) if matches!(step.axis, ast::Axis::Child | ast::Axis::Attribute) => Some(step),
        _ => None,
    }
}

impl Compiler<'_> {
    pub(super) fn optional_pattern(&mut self, element: &Element, attribute: &str) -> Result<Option<Pattern>> {
        element.has(attribute).then(|| self.pattern(element, attribute)).transpose()
    }

    pub(super) fn pattern(&mut self, element: &Element, attribute: &str) -> Result<Pattern> {
        let text = element.token(attribute).unwrap_or_default();
        self.pattern_of(element, text).map_err(|error| in_expression(error, element, text))
    }

    fn pattern_of(&mut self, element: &Element, text: &str) -> Result<Pattern> {
        let expr = parsed(element, text).map_err(|error| recoded(error, "XTSE0340"))?;
        for (local, code) in FORBIDDEN_CALLS {
            let is_it = |name: &ast::Name| {
                name.local == local
                    && types::resolve(name, FN_NAMESPACE, element.context()).is_ok_and(|name| name.uri == FN_NAMESPACE)
            };
            if expr.find(|expr| matches!(&expr.kind, ExprKind::Call { name, .. } if is_it(name))).is_some() {
                return Err(fail(code, format!("{local}() is not allowed in a pattern")));
            }
        }
        let is_parenthesized = text.starts_with('(') && !text.starts_with("(:");
        let is_item = without_filters(&expr).kind == ExprKind::ContextItem && !is_parenthesized;
        if !is_item && !is_pattern(&expr) {
            return Err(fail(
                "XTSE0340",
                "a pattern may contain only downward steps; move other conditions into a predicate",
            ));
        }
        let mark = self.xpath.scopes().mark();
        let current = self.xpath.bind_current(&expr);
        let whole = self.xpath.compile_part(&expr, element.context())?;
        let reads_locals = dependencies(&whole).free.iter().any(|slot| Some(*slot) != current);
        let mut alternatives = Vec::new();
        match whole.op {
            Op::Filter(_, predicates) if is_item => alternatives.push(Matcher::Item(predicates)),
            _ if is_item => alternatives.push(Matcher::Item(Vec::new())),
            _ => self.alternatives(element, &expr, &mut alternatives)?,
        }
        self.xpath.scopes().release(mark);
        Ok(Pattern { alternatives, current, reads_locals })
    }

    fn alternatives(&mut self, element: &Element, expr: &Expr, found: &mut Vec<Matcher>) -> Result<()> {
        if let ExprKind::Union(parts) = &expr.kind {
            return parts.iter().try_for_each(|part| self.alternatives(element, part, found));
        }
        found.push(self.matcher(element, expr)?);
        Ok(())
    }

    fn matcher(&mut self, element: &Element, expr: &Expr) -> Result<Matcher> {
        if let Some(step) = simple_step(expr) {
            return self.pattern_step(element, step, None, false);
        }
        match &expr.kind {
            ExprKind::Path(path) if path.steps.len() <= STYLESHEET_DEPTH_MAX => {
                return self.pattern_path(element, path);
            }
            ExprKind::Binary(op, left, right) if simple_step(left).and(simple_step(right)).is_some() => {
                let operands = Box::new([self.matcher(element, left)?, self.matcher(element, right)?]);
                return Ok(if *op == BinaryOp::Except {
                    Matcher::Except(operands)
                } else {
                    Matcher::Intersect(operands)
                });
            }
            _ => {}
        }
        let mut plan = self.xpath.compile_part(expr, element.context())?;
        if let Op::Path(None, steps) = &plan.op
            && let [Step::Each(Plan { op: Op::Xslt(Operation::Namespaces(test), _), .. })] = &steps[..]
        {
            return Ok(Matcher::Namespace(test.clone()));
        }
        if !is_root(expr) {
            return Ok(self.relative(plan, None));
        }
        self.xpath.optimize(&mut plan);
        Ok(Matcher::Rooted(plan))
    }

    fn relative(&mut self, plan: Plan, origin: Option<Matcher>) -> Matcher {
        let cache_id = dependencies(&plan).free.is_empty().then(|| self.new_cache_id());
        Matcher::Relative(Box::new(RelativePath { plan, origin, cache_id }))
    }

    fn pattern_path(&mut self, element: &Element, path: &PathExpr) -> Result<Matcher> {
        let (first, rest) = path.steps.split_at(usize::from(!path.absolute));
        let mut matcher = match first {
            [step] => self.matcher(element, &step.expr)?,
            _ => Matcher::Document,
        };
        for step in rest {
            matcher = if let Some(axis_step) = simple_step(&step.expr) {
                self.pattern_step(element, axis_step, Some(matcher), step.descend)?
            } else {
                let origin = ast::PathStep { descend: false, expr: Expr::new(ExprKind::ContextItem, element.span) };
                let path = ExprKind::Path(PathExpr { absolute: false, steps: vec![origin, step.clone()] });
                let plan = self.xpath.compile_part(&Expr::new(path, element.span), element.context())?;
                self.relative(plan, Some(matcher))
            };
        }
        Ok(matcher)
    }

    fn pattern_step(
        &mut self,
        element: &Element,
        step: &AxisStep,
        parent: Option<Matcher>,
        skips_levels: bool,
    ) -> Result<Matcher> {
        let Step::Axis { mut axis, test, mut predicates } = self.xpath.compile_step(step, element.context())? else {
            unreachable!("child and attribute steps compile to axis steps")
        };
        let mut is_closed = true;
        for predicate in &mut predicates {
            if let Predicate::Condition(plan) | Predicate::General(plan) = predicate {
                is_closed &= dependencies(plan).free.is_empty();
                crate::compile::xpath::only_existence(plan);
                self.xpath.optimize(plan);
            }
        }
        if axis == Axis::Child && matches!(test, StepTest::Kind(KindTest::Document(_))) {
            axis = Axis::SelfNode;
        }
        let cache_id = is_closed.then(|| self.new_cache_id());
        let is_positional = |expr: &Expr| matches!(&expr.kind, ExprKind::Call { name, .. } | ExprKind::FunctionRef { name, .. } if matches!(&*name.local, "position" | "last" | "function-lookup"));
        let reads_position = step.predicates.iter().any(|predicate| predicate.find(is_positional).is_some());
        Ok(Matcher::Step(Box::new(PatternStep {
            axis,
            reads_position,
            test,
            predicates,
            cache_id,
            parent,
            skips_levels,
        })))
    }
}

pub(super) const fn name_priority(test: &NameTest) -> f64 {
    match test {
        NameTest::Name(_) => 0.0,
        NameTest::Namespace(_) | NameTest::Local(_) => -0.25,
        NameTest::Any => -0.5,
    }
}

fn kind_priority(test: &KindTest) -> f64 {
    match test {
        KindTest::Document(Some(test)) => kind_priority(test),
        KindTest::Element(name, type_name) | KindTest::Attribute(name, type_name) => match (name, type_name) {
            (_, None) => name_priority(name),
            (NameTest::Any, Some(_)) => 0.0,
            (_, Some(_)) => 0.25,
        },
        KindTest::Pi(Some(_)) => 0.0,
        KindTest::Node
        | KindTest::Document(None)
        | KindTest::Pi(None)
        | KindTest::Comment
        | KindTest::Text
        | KindTest::NamespaceNode => -0.5,
    }
}

/// The priority of a rule without a `priority` attribute (XSLT 3.0 §6.5).
pub(super) fn default_priority(matcher: &Matcher) -> f64 {
    let of_test = |test: &StepTest| match test {
        StepTest::Name(test) => name_priority(test),
        StepTest::Kind(test) => kind_priority(test),
    };
    match matcher {
        Matcher::Item(predicates) if predicates.is_empty() => -1.0,
        Matcher::Item(_) => 1.0,
        Matcher::Document => -0.5,
        Matcher::Step(step) if step.parent.is_none() && step.predicates.is_empty() => of_test(&step.test),
        Matcher::Namespace(test) => of_test(test),
        Matcher::Intersect(operands) | Matcher::Except(operands) => default_priority(&operands[0]),
        Matcher::Relative(path) => match &path.plan.op {
            Op::Path(None, steps)
                if let [Step::Axis { test, predicates, .. }] = &steps[..]
                    && predicates.is_empty() =>
            {
                of_test(test)
            }
            _ => 0.5,
        },
        Matcher::Step(_) | Matcher::Rooted(_) => 0.5,
    }
}
