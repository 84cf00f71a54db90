//! Evaluates expressions that are not part of a compiled stylesheet: static ones, and those of `xsl:evaluate`.

use super::{Transformer, alone, checked};
use crate::compile::children;
use crate::compile::plan::{Op, Plan, Program};
use crate::compile::xpath::XPathCompiler;
use crate::context::{Dialect, DynamicContext, FN_NAMESPACE, StaticContext};
use crate::eval::{Env, Evaluator, Focus, convert};
use crate::functions::signature::Depends;
use crate::limits::{LOADED_BYTES_PER_TEXT_BYTE, PREPARED_EXPRESSIONS_MAX};
use crate::stack::for_tree;
use crate::syntax::ast::{Expr, Span};
use crate::syntax::parse_xpath;
use crate::xslt::lexical::recoded;
use crate::xslt::plan::{DynamicScope, Evaluate};
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use phoenixmldb_xdm::{Atomic, AtomicType, Function, Item, QName, Sequence, Str};
use std::collections::HashMap;
use std::sync::Arc;

/// A compiled expression whose variables are in the first slots.
pub(super) struct Prepared {
    plan: Plan,
    slots: usize,
    variables: Vec<QName>,
    context: Arc<StaticContext>,
}

impl Drop for Prepared {
    fn drop(&mut self) {
        let op = std::mem::replace(&mut self.plan.op, Op::Root);
        for_tree(|| drop(op));
    }
}

impl Prepared {
    fn new(expr: &Expr, context: Arc<StaticContext>, variables: Vec<QName>, program: &Program) -> Result<Self> {
        let mut compiler = XPathCompiler::new(&context);
        let sees_stylesheet = context.dialect != Dialect::XPath;
        for (index, global) in program.globals.iter().enumerate().filter(|_| sees_stylesheet) {
            compiler.declare_global(&global.name, Some(index));
        }
        for (index, function) in
            program.functions.iter().enumerate().rev().filter(|(_, function)| sees_stylesheet || !function.private)
        {
            compiler.declare_function(function.name.clone().unwrap_or_default(), function.params.len(), index);
        }
        compiler.scopes().push_frame();
        for name in &variables {
            compiler.scopes().bind(name.clone());
        }
        let plan = compiler.compile(expr, &context)?;
        Ok(Self { plan, slots: compiler.scopes().pop_frame().1, variables, context })
    }

    fn run(&self, evaluator: &mut Evaluator, mut slots: Vec<Sequence>, focus: Option<Focus>) -> Result<Sequence> {
        slots.resize(self.slots, Sequence::Empty);
        evaluator.eval(&self.plan, &mut Env { slots, focus })
    }
}

pub(in crate::xslt) struct Evaluated {
    pub(in crate::xslt) value: Sequence,
    /// Whether another query could get another value.
    pub(in crate::xslt) is_volatile: bool,
}

fn is_volatile(plan: &Plan) -> bool {
    let mut found = match &plan.op {
        Op::CallBuiltin(builtin, ..) => {
            let entry = builtin.entry;
            // String functions depend on the context only for their collation.
            let reads_host =
                entry.depends_on(Depends::Context) && (entry.namespace != FN_NAMESPACE || entry.params.len() < 2);
            reads_host || [Depends::Documents, Depends::Outside, Depends::Call].iter().any(|on| entry.depends_on(*on))
        }
        op => matches!(op, Op::FunctionRef(_) | Op::Closure(..)),
    };
    children(&plan.op, &mut |child, _| found |= is_volatile(child));
    found
}

/// Evaluates an expression without a stylesheet.
pub(in crate::xslt) fn evaluate_alone(
    expr: &Expr,
    context: StaticContext,
    variables: &HashMap<QName, Sequence>,
    dynamic: &Arc<DynamicContext>,
) -> Result<Evaluated> {
    dynamic.budget.charge(variables.len() as u64)?;
    let program = Arc::new(Program::empty(Arc::new(context)));
    let (names, values) = variables.clone().into_iter().unzip();
    let prepared = Prepared::new(expr, program.context.clone(), names, &program)?;
    let value = prepared.run(
        &mut Evaluator::new(dynamic.clone(), program),
        values,
        dynamic.context_item.clone().and_then(alone),
    )?;
    Ok(Evaluated { value, is_volatile: is_volatile(&prepared.plan) })
}

impl Transformer<'_> {
    /// `id` identifies the instruction, and is the start of its span.
    #[inline(never)]
    pub(super) fn evaluate(&mut self, evaluate: &Evaluate, id: u32, env: &mut Env) -> Result<Sequence> {
        let text = convert(
            self.eval(&evaluate.xpath, env)?,
            &SequenceType::new(ItemType::Atomic(AtomicType::String), Occurrence::One),
        )?;
        let text = crate::xslt::functions::text(&text)?;
        let context = self.evaluation_context(evaluate, env)?;
        let (names, values): (Vec<_>, Vec<_>) = self.evaluation_params(evaluate, env)?.into_iter().unzip();
        let item = evaluate.context_item.as_ref().map(|plan| self.eval(plan, env)).transpose()?.unwrap_or_default();
        if item.len() > 1 {
            return Err(fail("XTTE3210", "context-item must select at most one item"));
        }
        let prepared = self.prepare(id, &text, Arc::new(context), names)?;
        // The text may come from any document, so the approval of the stylesheet does not cover it.
        let focus = item.first().and_then(alone);
        let value = self.evaluator.without_role(|evaluator| prepared.run(evaluator, values, focus))?;
        checked(value, evaluate.check.as_ref(), self.budget())
    }

    /// `dyn:evaluate`, which sees all variables, and returns nothing for an invalid expression.
    pub(super) fn evaluate_in_scope(
        &mut self,
        scope: &DynamicScope,
        operands: &[Plan],
        env: &mut Env,
    ) -> Result<Sequence> {
        let text = crate::xslt::functions::text(&self.eval(&operands[0], env)?)?;
        let values = operands[2..].iter().map(|variable| self.eval(variable, env)).collect::<Result<_>>()?;
        match self.prepare(operands[0].span.start, &text, scope.context.clone(), scope.variables.clone()) {
            Ok(prepared) => self.evaluator.without_role(|evaluator| prepared.run(evaluator, values, env.focus.clone())),
            Err(error) if self.is_recoverable(&error) => self.warn(error.message).map(|()| Sequence::Empty),
            Err(error) => Err(error),
        }
    }

    fn prepare(
        &mut self,
        id: u32,
        text: &Str,
        context: Arc<StaticContext>,
        names: Vec<QName>,
    ) -> Result<Arc<Prepared>> {
        let key = (id, text.clone());
        let is_usable = |known: &&Arc<Prepared>| {
            known.variables == names
                && known.context.namespaces == context.namespaces
                && known.context.base_uri == context.base_uri
        };
        if let Some(known) = self.state().prepared.get(&key).filter(is_usable) {
            return Ok(known.clone());
        }
        let bytes = text.len() as u64 * LOADED_BYTES_PER_TEXT_BYTE;
        self.evaluator.hold_written(bytes)?;
        self.budget().probe()?;
        let compile =
            || Prepared::new(&parse_xpath(text, Span::new(id, id + 1))?, context, names, &self.evaluator.program);
        let prepared = Arc::new(for_tree(compile).map_err(|mut error| {
            error.message = format!("{}, in {}", error.message, quoted(text));
            error.span = None;
            recoded(error, "XTDE3160")
        })?);
        let cache = &self.state().prepared;
        if cache.len() < PREPARED_EXPRESSIONS_MAX && !cache.contains_key(&key) {
            self.retain(None, bytes)?;
            self.state().prepared.insert(key, prepared.clone());
        }
        Ok(prepared)
    }

    fn evaluation_context(&mut self, evaluate: &Evaluate, env: &mut Env) -> Result<StaticContext> {
        let mut context = StaticContext { dialect: Dialect::XPath, ..StaticContext::clone(&evaluate.context) };
        context.base_uri = self.optional_string(&evaluate.base_uri, env)?.or(context.base_uri);
        if let Some(plan) = &evaluate.namespace_context {
            let Some(Item::Node(node)) = self.eval(plan, env)?.single() else {
                return Err(fail("XTTE3170", "namespace-context must select a single node"));
            };
            context.namespaces.retain(|prefix, _| prefix == "xml");
            context.namespaces.extend(node.tree.namespaces_in_scope(node.pre));
            context.default_element_namespace = context.namespaces.get("").cloned().unwrap_or_default();
        }
        Ok(context)
    }

    fn evaluation_params(&mut self, evaluate: &Evaluate, env: &mut Env) -> Result<Vec<(QName, Sequence)>> {
        let mut params = evaluate
            .params
            .iter()
            .map(|(name, value)| Ok((name.clone(), self.value(value, env)?)))
            .collect::<Result<Vec<_>>>()?;
        if let Some(plan) = &evaluate.with_params {
            let invalid = || fail("XTTE3165", "with-params must be a map whose keys are of type xs:QName");
            let Some(Item::Function(Function::Map(map))) = self.eval(plan, env)?.single() else {
                return Err(invalid());
            };
            for (key, value) in map.iter() {
                let Atomic::QName(name) = key else { return Err(invalid()) };
                params.push((QName::clone(name), value.clone()));
            }
        }
        Ok(params)
    }
}
