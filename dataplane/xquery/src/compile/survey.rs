//! Compiles one module without stopping at errors. Of its imports, only the declarations are read.

use super::Compiler;
use super::modules::{Source, module_context};
use crate::context::{Options, Resolver, StaticContext};
use crate::limits::SURVEY_FINDINGS_MAX;
use crate::syntax::ast::{DeclarationKind, Module};
use crate::syntax::parse_leniently;
use crate::{foreign, marklogic};
use phoenixmldb_xdm::error::{Cause, Error, Result};
use std::collections::HashSet;
use std::sync::Arc;

impl Compiler {
    /// Records an error in a survey, and otherwise fails with it.
    pub(super) fn tolerate(&mut self, error: Box<Error>) -> Result<()> {
        let Some(findings) = &mut self.findings else { return Err(error) };
        findings.extend((findings.len() < SURVEY_FINDINGS_MAX).then_some(*error));
        Ok(())
    }

    /// Records the calls of MarkLogic that were not compiled, because an expression around them has an error.
    fn add_hidden_calls(&mut self, module: &Module) -> Result<()> {
        let reported: HashSet<(u32, u32)> = self.findings.iter().flatten().filter_map(|error| error.span).collect();
        for (name, arity) in module.calls() {
            if !reported.contains(&(name.span.start, name.span.end))
                && marklogic::unknown_function(name, &self.context).is_some()
                && let Err(error) = self.function_ref(name, arity)
            {
                self.tolerate(error.at(name.span.start, name.span.end))?;
            }
        }
        Ok(())
    }
}

/// A module without the declarations and annotations that its static context cannot have.
fn read(text: &str, findings: &mut Vec<Error>) -> Result<Source> {
    let mut module = parse_leniently(text, findings)?;
    while findings.len() < SURVEY_FINDINGS_MAX
        && let Err(error) = module_context(&module, text, Options::default())
    {
        let offset = error.span.unwrap_or_default().0;
        let Some(faulty) = module.prolog.iter().rposition(|it| it.span.start <= offset) else { break };
        module.prolog.remove(faulty);
        findings.push(*error);
    }
    let mut source = Source::new(module, text, None, &Options::default())?;
    for declaration in &mut source.module.prolog {
        if let DeclarationKind::Function(function) = &mut declaration.kind {
            function.annotations.retain(|annotation| {
                let resolved = super::types::resolve(&annotation.name, "", &source.context);
                resolved.map_err(|error| findings.push(*error)).is_ok()
            });
        }
    }
    Ok(source)
}

/// Adds the static errors of a module to `findings`, and returns what could be parsed of it.
pub(crate) fn survey(
    text: &str,
    resolver: &dyn Resolver,
    findings: &mut Vec<Error>,
) -> Result<(Module, Arc<StaticContext>)> {
    let own = read(text, findings)?;
    let mut imported: Vec<Source> = Vec::new();
    // The uses of a missing module are no further obstacles, unless they have replacements.
    let mut missing = Vec::new();
    for (import, span) in own.module_imports() {
        let found = own.resolve(&import, resolver).map_err(|error| findings.push(*error.at(span.start, span.end)));
        missing.extend(import.prefix.clone().filter(|_| found.is_err() && foreign::prefix_of(&import.uri).is_none()));
        let others = found.unwrap_or_default().into_iter().filter(|(_, text)| !own.is(None, text));
        imported.extend(others.filter_map(|(_, text)| read(&text, &mut Vec::new()).ok()));
    }
    let mut visible = vec![Vec::new(); imported.len() + 1];
    visible[0].extend(1..=imported.len());
    let mut compiler = Compiler::new(own.context.clone(), visible, 0);
    let mut functions = 0;
    let mut globals = 0;
    let mut declared = Vec::new();
    for (module, source) in [&own].into_iter().chain(&imported).enumerate() {
        compiler.enter(module, source);
        compiler.findings = Some(Vec::new());
        for declaration in &source.module.prolog {
            let index = functions;
            let outcome = compiler.declare_one(declaration, source, &mut functions, &mut globals);
            declared.extend((module == 0).then(|| (declaration, outcome.map(|()| index))));
        }
        findings.extend(compiler.findings.take().into_iter().flatten().filter(|_| module == 0));
    }
    compiler.enter(0, &own);
    compiler.findings = Some(Vec::new());
    for (declaration, index) in declared {
        let compiled = index.and_then(|index| match &declaration.kind {
            DeclarationKind::Function(function) => compiler.function(function, index).map(drop),
            DeclarationKind::Variable(variable) => variable.value.iter().try_for_each(|value| {
                compiler.standalone(value)?;
                compiler.refuse_updates("the initializer of a variable")
            }),
            _ => Ok(()),
        });
        compiled.or_else(|error| compiler.tolerate(error.at(declaration.span.start, declaration.span.end)))?;
    }
    own.module.body().map(|body| compiler.standalone(body)).transpose()?;
    compiler.add_hidden_calls(&own.module)?;
    let uses_missing = |error: &Error| {
        let Some(Cause::Undeclared(name)) = &error.cause else { return false };
        name.split_once(':').is_some_and(|(prefix, _)| missing.iter().any(|it| it == prefix))
    };
    findings.extend(compiler.findings.into_iter().flatten().filter(|error| !uses_missing(error)));
    Ok((own.module, own.context))
}
