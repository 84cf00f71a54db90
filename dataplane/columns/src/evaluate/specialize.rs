//! Simplifies a plan for one segment. Where every document has exactly one node of a path, the row of that node is the number
//! of the document, so neither the steps that lead to it nor the loops over it have to run. Its predicates become conditions around
//! whatever follows them.

use super::steps::Steps;
use crate::paths::ROOT;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, DOCUMENT, Expression};

pub(super) struct SpecializedPlan {
    pub(super) body: Expression,
    /// How many variables the body binds itself. Those that follow hold the only node of each of `singletons`.
    pub(super) variables: usize,
    pub(super) singletons: Vec<u32>,
}

impl SpecializedPlan {
    pub(super) fn new(plan: &ColumnPlan, steps: &mut Steps<'_>) -> Self {
        let mut specializer = Specializer { steps, bindings: vec![None; plan.variables], singletons: Vec::new() };
        specializer.bindings[DOCUMENT] = Some(ROOT);
        let mut body = plan.body.clone();
        specializer.rewrite(&mut body);
        Self { body, variables: plan.variables, singletons: specializer.singletons }
    }
}

struct Specializer<'a, 's> {
    steps: &'a mut Steps<'s>,
    /// For each variable of the plan, the path whose only node it holds.
    bindings: Vec<Option<u32>>,
    singletons: Vec<u32>,
}

fn take(expression: &mut Expression) -> Expression {
    std::mem::replace(expression, Expression::Unknown)
}

impl Specializer<'_, '_> {
    fn node(&mut self, path: u32) -> Expression {
        let index = self.singletons.iter().position(|known| *known == path).unwrap_or_else(|| {
            self.singletons.push(path);
            self.singletons.len() - 1
        });
        Expression::Variable(self.bindings.len() + index)
    }

    fn rewrite(&mut self, expression: &mut Expression) {
        if let Some(path) = self.singleton(expression) {
            *expression = self.node(path);
        }
    }

    /// Like [`Self::singleton`], but the node may have predicates, which are removed and returned from the first to the last.
    fn filtered_singleton(&mut self, expression: &mut Expression) -> Option<(u32, Vec<Expression>)> {
        if let Some(path) = self.singleton(expression) {
            return Some((path, Vec::new()));
        }
        let mut inner = &*expression;
        while let Expression::If(_, then, otherwise) = inner
            && matches!(&**otherwise, Expression::Sequence(none) if none.is_empty())
        {
            inner = then;
        }
        let Expression::Variable(variable) = inner else { return None };
        let path = self.singletons[variable.checked_sub(self.bindings.len())?];
        let mut conditions = Vec::new();
        while let Expression::If(condition, then, _) = take(expression) {
            conditions.push(*condition);
            *expression = *then;
        }
        Some((path, conditions))
    }

    /// Makes an expression that has been rewritten, or that yields the only node of `path`, depend on conditions.
    fn guard(&mut self, expression: &mut Expression, path: Option<u32>, conditions: Vec<Expression>) -> Option<u32> {
        if conditions.is_empty() {
            return path;
        }
        let then = path.map_or_else(|| take(expression), |path| self.node(path));
        let only_if = |then: Expression, condition: Expression| {
            Expression::If(condition.into(), then.into(), Expression::Sequence(Vec::new()).into())
        };
        *expression = conditions.into_iter().rfold(then, only_if);
        None
    }

    /// The path whose only node an expression yields, which the caller has to substitute. Otherwise rewrites the expression.
    fn singleton(&mut self, expression: &mut Expression) -> Option<u32> {
        match expression {
            Expression::Unknown
            | Expression::NoDeclaredIds
            | Expression::End
            | Expression::Integer(_)
            | Expression::Boolean(_) => {}
            Expression::Variable(variable) => return self.bindings[*variable],
            Expression::Ordered(input) | Expression::Last(input) | Expression::Nth(input, 0) => {
                let (path, conditions) = self.filtered_singleton(input)?;
                return self.guard(expression, Some(path), conditions);
            }
            Expression::Step(input, step) => {
                let (from, conditions) = self.filtered_singleton(input)?;
                let target = self.steps.one_to_one(*step, from);
                if target.is_none() {
                    **input = self.node(from);
                }
                return self.guard(expression, target, conditions);
            }
            Expression::Checked(input, occurrence, test) => {
                let path = self.singleton(input)?;
                let passes = |step| self.steps.one_to_one(step, path).is_some();
                if occurrence.accepts(1) && test.is_none_or(passes) {
                    return Some(path);
                }
                **input = self.node(path);
            }
            Expression::Count(input) => *expression = self.singleton(input).map(|_| Expression::Integer(1))?,
            Expression::Let(input, variable, body) => {
                self.bindings[*variable] = self.singleton(input);
                if self.bindings[*variable].is_some() {
                    *expression = take(body);
                    return self.singleton(expression);
                }
                self.rewrite(body);
            }
            Expression::Map(input, variable, body) => {
                let found = self.filtered_singleton(input);
                self.bindings[*variable] = found.as_ref().map(|(path, _)| *path);
                if let Some((_, conditions)) = found {
                    *expression = take(body);
                    let path = self.singleton(expression);
                    return self.guard(expression, path, conditions);
                }
                self.rewrite(body);
            }
            Expression::Filter(input, variable, condition) => {
                let found = self.filtered_singleton(input);
                self.bindings[*variable] = found.as_ref().map(|(path, _)| *path);
                self.rewrite(condition);
                let (path, mut conditions) = found?;
                conditions.push(take(condition));
                return self.guard(expression, Some(path), conditions);
            }
            Expression::Numbered { items, each, .. } => [items, each].into_iter().for_each(|part| self.rewrite(part)),
            Expression::Arithmetic(_, left, right) => [left, right].into_iter().for_each(|part| self.rewrite(part)),
            Expression::Sequence(parts) | Expression::Call(_, parts) => {
                parts.iter_mut().for_each(|part| self.rewrite(part))
            }
            Expression::If(condition, then, otherwise) => {
                [condition, then, otherwise].into_iter().for_each(|part| self.rewrite(part));
            }
            Expression::Text(input)
            | Expression::Nth(input, _)
            | Expression::NotPositional(input)
            | Expression::Data(input)
            | Expression::String(input)
            | Expression::Number(input)
            | Expression::Summands(input)
            | Expression::Key(input)
            | Expression::Name(input, _)
            | Expression::DocumentName(input)
            | Expression::Search { items: input, .. }
            | Expression::Compare { values: input, .. } => self.rewrite(input),
        }
        None
    }
}
