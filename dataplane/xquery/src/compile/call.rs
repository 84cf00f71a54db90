//! Variables, calls, function references and inline functions.

use super::plan::{FunctionPlan, FunctionRef, Op, OpenArgs, Plan};
use super::{Compiler, builtins, types};
use crate::context::Dialect;
use crate::context::{DATABASE_NAMESPACE, FN_NAMESPACE, FULL_TEXT_NAMESPACE, StaticContext, XQUERY_NAMESPACE};
use crate::functions::fulltext::takes_options;
use crate::syntax::WITH_OPTIONS;
use crate::syntax::ast::{self, Argument, ArrowTarget, Expr, Span};
use crate::{foreign, marklogic};
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::error::{Cause, ERROR_NAMESPACE, Error, Result, fail};
use phoenixmldb_xdm::{AtomicType, QName, Sequence};
use std::collections::HashSet;
use std::sync::Arc;

impl Compiler {
    /// Compiles a reference to a variable. Error: XPST0008.
    pub(super) fn variable(&mut self, name: &ast::Name) -> Result<Op> {
        let resolved = types::resolve(name, "", &self.context)?;
        if let Some(slot) = self.scopes.find(&resolved) {
            return Ok(Op::Local(slot));
        }
        if self.context.is_basex
            && resolved.uri == ERROR_NAMESPACE
            && ["additional", "stack-trace"].contains(&&*resolved.local)
        {
            return Ok(Op::Const(Sequence::Empty));
        }
        let known = self.seen(self.variables.get(&resolved));
        known.map(Op::Global).ok_or_else(|| {
            fail("XPST0008", format!("variable ${name} is not declared"))
                .because(Cause::Undeclared(name.to_string().into()))
        })
    }

    pub(super) fn open_args(&mut self, args: &[Argument]) -> Result<OpenArgs> {
        args.iter()
            .map(|arg| match arg {
                Argument::Expr(expr) => Ok(Some(self.expr(expr)?)),
                Argument::Placeholder(_) => Ok(None),
            })
            .collect()
    }

    pub(super) fn call(&mut self, name: &ast::Name, args: &[Argument], tail: Option<usize>) -> Result<Op> {
        let args = self.open_args(args)?;
        self.call_with(name, args, tail)
    }

    pub(super) fn arrow(&mut self, input: &Expr, target: &ArrowTarget, args: &[Argument]) -> Result<Op> {
        let mut all = vec![Some(self.expr(input)?)];
        all.extend(self.open_args(args)?);
        match target {
            ArrowTarget::Name(name) => self.call_with(name, all, None),
            ArrowTarget::Expr(function) => Ok(Op::CallDynamic(self.boxed(function)?, all)),
        }
    }

    fn call_with(&mut self, name: &ast::Name, mut args: OpenArgs, tail: Option<usize>) -> Result<Op> {
        if let Some(op) = self.basex_call(name, &mut args)? {
            return Ok(op);
        }
        if args.iter().any(Option::is_none) {
            let function = Plan { op: Op::FunctionRef(self.function_ref(name, args.len())?), span: name.span };
            return Ok(Op::CallDynamic(Box::new(function), args));
        }
        let args: Vec<Plan> = args.into_iter().flatten().collect();
        let reference = match self.function_ref(name, args.len()) {
            // XSLT 1.0 guards calls of extension functions with `function-available`.
            Err(error)
                if self.context.dialect == Dialect::Xslt1
                    && name.prefix().is_some()
                    && error.code.local == "XPST0017" =>
            {
                return Ok(Op::Fail("XTDE1425", error.message));
            }
            reference => reference?,
        };
        self.updates |= match &reference {
            FunctionRef::Builtin(builtin, ..) => builtin.entry.updating,
            FunctionRef::User(index) => self.updating_functions[*index],
            FunctionRef::Constructor(..) | FunctionRef::ListConstructor(..) => false,
        };
        match reference {
            FunctionRef::Builtin(builtin, _, context) => {
                // These functions may stop before all of their argument is evaluated, which an argument with updates
                // does not allow.
                if builtin.entry.namespace == FN_NAMESPACE
                    && !self.updates
                    && let Some(op) = inlined(builtin.entry.local, &args)
                {
                    return Ok(op);
                }
                if builtin.entry.namespace == FULL_TEXT_NAMESPACE && takes_options(builtin.entry.local, args.len()) {
                    return Ok(joining_options(builtin.entry.local, args, context, name.span));
                }
                Ok(Op::CallBuiltin(builtin, args, context))
            }
            FunctionRef::User(index) if tail == Some(index) => Ok(Op::TailCall(args)),
            FunctionRef::User(index) => Ok(Op::CallUser(index, args)),
            FunctionRef::Constructor(target, context) => {
                let operand = Box::new(args.into_iter().next().expect("a constructor function has one argument"));
                Ok(Op::Cast(operand, target, true, context))
            }
            FunctionRef::ListConstructor(_, item) => {
                let operand = Box::new(args.into_iter().next().expect("a constructor function has one argument"));
                Ok(Op::CastList(operand, item, true, false))
            }
        }
    }

    /// What to append to an error about a function that another product may have.
    fn advice(&self, prefix: &str, local: &str) -> Option<String> {
        if self.findings.is_none() {
            return foreign::function_advice(prefix, local);
        }
        let dialect =
            crate::basex::provides(prefix, local).then(|| format!("; for BaseX code, {}", foreign::USE_DIALECT));
        let is_known = dialect.is_some() || foreign::module_advice(prefix).is_some();
        is_known.then(|| {
            format!("; for {prefix}:{local}, {}{}", foreign::replacement(prefix, local), dialect.unwrap_or_default())
        })
    }

    /// The error for a name that does not resolve, if MarkLogic has it.
    fn marklogic_error(&self, code: &'static str, name: &ast::Name) -> Option<Box<Error>> {
        let mut message = marklogic::unknown_function(name, &self.context)?;
        message.extend(self.findings.is_none().then(|| format!("; {}", marklogic::GUIDE)));
        Some(fail(code, message).at(name.span.start, name.span.end))
    }

    /// Finds the function with a name and arity. Error: XPST0017.
    pub(super) fn function_ref(&mut self, name: &ast::Name, arity: usize) -> Result<FunctionRef> {
        let context = self.context();
        if let ast::Qualifier::Prefix(prefix) = &name.qualifier
            && context.namespace(prefix).is_none()
        {
            if let Some(error) = self.marklogic_error("XPST0081", name) {
                return Err(error);
            }
            if let Some(advice) = self.advice(prefix, &name.local) {
                return Err(types::unbound(prefix, &advice).at(name.span.start, name.span.end));
            }
        }
        let resolved = types::resolve(name, &context.default_function_namespace, &context)?;
        if resolved.uri == FN_NAMESPACE && arity == 0 && matches!(&*resolved.local, "position" | "last") {
            self.positional = true;
        }
        if let Some(index) = self.seen(self.functions.get(&(resolved.clone(), arity))) {
            return Ok(FunctionRef::User(index));
        }
        if resolved.uri == SCHEMA_NAMESPACE && arity == 1 {
            if let Some(item) = types::list_type(&resolved) {
                return Ok(FunctionRef::ListConstructor(resolved, item));
            }
            let atomic = AtomicType::from_local_name(&resolved.local);
            let callable = |t: &AtomicType| !matches!(t, AtomicType::AnyAtomic | AtomicType::Notation);
            if let Some(target) = atomic.filter(callable) {
                return Ok(FunctionRef::Constructor(target, context));
            }
        }
        if let Some(builtin) = builtins::find_in(context.dialect, &resolved, arity) {
            return Ok(FunctionRef::Builtin(builtin, arity, context));
        }
        let known = builtins::exists(&resolved) || self.functions.keys().any(|(other, _)| *other == resolved);
        if !known && let Some(error) = self.marklogic_error("XPST0017", name) {
            return Err(error);
        }
        let what = if known {
            format!("does not accept {arity} argument{}", if arity == 1 { "" } else { "s" })
        } else {
            "is not declared".to_owned()
        };
        let advice = foreign::prefix_of(&resolved.uri).and_then(|prefix| self.advice(prefix, &resolved.local));
        let ours = QName { uri: DATABASE_NAMESPACE.into(), ..resolved.clone() };
        let lacks_prefix = !known && name.qualifier == ast::Qualifier::None && builtins::exists(&ours);
        let advice = advice.or_else(|| lacks_prefix.then(|| format!("; did you mean dbxml:{name}?")));
        Err(fail("XPST0017", format!("function {name} {what}{}", advice.unwrap_or_default()))
            .because(Cause::Undeclared(name.to_string().into())))
    }

    pub(super) fn inline_function(&mut self, function: &ast::InlineFunction) -> Result<Op> {
        let declared = self.updating_annotation(&function.annotations)?;
        for annotation in &function.annotations {
            let name = types::resolve(&annotation.name, XQUERY_NAMESPACE, &self.context)?;
            if name.uri == XQUERY_NAMESPACE && matches!(&*name.local, "public" | "private") {
                return Err(fail("XQST0125", "an inline function must not be annotated %public or %private"));
            }
            let is_category = name.uri == XQUERY_NAMESPACE && matches!(&*name.local, "updating" | "simple");
            if types::is_reserved(&name.uri) && !is_category {
                return Err(fail("XQST0045", format!("annotation %{} is in a reserved namespace", annotation.name)));
            }
        }
        self.scopes.push_frame();
        let positional = self.positional;
        let compiled = self.function_body(&function.params, function.result.as_ref(), Some(&function.body));
        self.positional = positional;
        let (captures, slots) = self.scopes.pop_frame();
        let (params, result, body) = compiled?;
        // An inline function updates nothing until it is called.
        let updates = std::mem::take(&mut self.updates);
        if updates && declared == Some(false) {
            return Err(fail("XUST0001", "the body of a %simple function must not be an updating expression"));
        }
        let (updating, module) = (declared.unwrap_or(updates), self.module);
        let plan = FunctionPlan { name: None, params, result, body, slots, module, updating, private: false };
        Ok(Op::Closure(Arc::new(plan), captures))
    }

    /// Compiles parameters, result type and body of a function. Its frame has been begun by the caller.
    #[allow(clippy::type_complexity, reason = "the parts of one plan")]
    pub(super) fn function_body(
        &mut self,
        params: &[ast::Param],
        result: Option<&ast::SequenceType>,
        body: Option<&Expr>,
    ) -> Result<(
        Vec<Option<phoenixmldb_xdm::types::SequenceType>>,
        Option<phoenixmldb_xdm::types::SequenceType>,
        Option<Plan>,
    )> {
        let mut declared = Vec::with_capacity(params.len());
        let mut names: HashSet<QName> = HashSet::new();
        for param in params {
            let name = types::resolve(&param.name, "", &self.context)?;
            if !names.insert(name.clone()) {
                return Err(fail("XQST0039", format!("duplicate parameter name ${}", param.name)));
            }
            self.scopes.bind(name);
            let context = self.context();
            declared.push(param.declared_type.as_ref().map(|t| types::sequence_type(t, &context)).transpose()?);
        }
        let result = result.map(|t| types::sequence_type(t, &self.context)).transpose()?;
        let body = match body {
            Some(body) => Some(self.tail(body)?),
            None => None,
        };
        Ok((declared, result, body))
    }
}

/// Turns `f($items, $search, …, $options)` into `f($items, ft:with-options($search, $options), …)`, the only form
/// that the later stages have to know.
fn joining_options(local: &str, mut args: Vec<Plan>, context: Arc<StaticContext>, span: Span) -> Op {
    let find = |local: &str, arity: usize| {
        builtins::find(&QName::new("", FULL_TEXT_NAMESPACE, local), arity).expect("the search functions exist")
    };
    let options = args.pop().expect("the caller has counted the arguments");
    let search = args.remove(1);
    args.insert(1, Plan { op: Op::CallBuiltin(find(WITH_OPTIONS, 2), vec![search, options], context.clone()), span });
    Op::CallBuiltin(find(local, args.len()), args, context)
}

/// Operations for functions that are used so often that the evaluator implements them itself, without converting
/// arguments.
fn inlined(local: &str, args: &[Plan]) -> Option<Op> {
    let only = || Box::new(args[0].clone());
    Some(match (local, args.len()) {
        ("position", 0) => Op::Position,
        ("last", 0) => Op::Last,
        ("true", 0) => Op::Const(true.into()),
        ("false", 0) => Op::Const(false.into()),
        ("not", 1) => Op::Not(only()),
        ("boolean", 1) => Op::Boolean(only()),
        ("exists", 1) => Op::Exists(only(), true),
        ("empty", 1) => Op::Exists(only(), false),
        ("count", 1) => Op::Count(only()),
        _ => return None,
    })
}

impl From<Op> for Plan {
    /// A plan without a place in the query's text.
    fn from(op: Op) -> Self {
        Self { op, span: Span::default() }
    }
}
