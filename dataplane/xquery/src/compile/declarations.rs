//! Compiles the functions, variables and context item of a prolog (XQuery 3.1 §4.14 to §4.18).

use super::modules::Source;
use super::plan::{ContextItem, FunctionPlan, Global, Plan, Program};
use super::{Compiler, Declared, types};
use crate::context::XQUERY_NAMESPACE;
use crate::syntax::ast::{self, DeclarationKind as D};
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::types::{ItemType, Occurrence, SequenceType};
use std::sync::Arc;

impl Compiler {
    pub(super) fn enter(&mut self, index: usize, source: &Source) {
        self.module = index;
        self.context = source.context.clone();
    }

    /// Checks the annotations of a declaration. Returns whether it is private.
    fn annotations(&self, annotations: &[ast::Annotation], twice: &'static str) -> Result<bool> {
        let mut visibility = None;
        for annotation in annotations {
            let name = types::resolve(&annotation.name, XQUERY_NAMESPACE, &self.context)?;
            if name.uri == XQUERY_NAMESPACE {
                match &*name.local {
                    "public" | "private" if visibility.is_some() => {
                        return Err(fail(twice, "a declaration may have at most one %public or %private annotation"));
                    }
                    "public" => visibility = Some(false),
                    "private" => visibility = Some(true),
                    "updating" | "simple" => {}
                    _ => return Err(fail("XQST0045", format!("unknown annotation %{}", annotation.name))),
                }
            } else if types::is_reserved(&name.uri) {
                return Err(fail("XQST0045", format!("%{} is in a reserved namespace", annotation.name)));
            }
        }
        Ok(visibility.unwrap_or(false))
    }

    /// Registers the functions and variables of a module, so that all bodies can refer to them.
    pub(super) fn declare(&mut self, source: &Source, functions: &mut usize, globals: &mut usize) -> Result<()> {
        source
            .module
            .prolog
            .iter()
            .try_for_each(|declaration| self.declare_one(declaration, source, functions, globals))
    }

    pub(super) fn declare_one(
        &mut self,
        declaration: &ast::Declaration,
        source: &Source,
        functions: &mut usize,
        globals: &mut usize,
    ) -> Result<()> {
        let at = |error: Box<Error>| error.at(declaration.span.start, declaration.span.end);
        match &declaration.kind {
            D::Function(function) => {
                let default = self.context.default_function_namespace.clone();
                let name = types::resolve(&function.name, &default, &self.context)?;
                if name.uri.is_empty() {
                    return Err(at(fail("XQST0060", format!("function {} must be in a namespace", function.name))));
                }
                if types::is_reserved(&name.uri) {
                    let message = format!("function {} is in a reserved namespace", function.name);
                    return Err(at(fail("XQST0045", message)));
                }
                if source.namespace.as_ref().is_some_and(|uri| *uri != name.uri) {
                    let message = format!(
                        "function {} is not in the module's target namespace; use the module's prefix",
                        function.name
                    );
                    self.tolerate(at(fail("XQST0048", message)))?;
                }
                let private = self.annotations(&function.annotations, "XQST0106").map_err(at)?;
                let updating = self.updating_annotation(&function.annotations).map_err(at)?.unwrap_or(false);
                let declared = Declared { index: *functions, module: self.module, private };
                self.updating_functions.push(updating);
                *functions += 1;
                let key = (name, function.params.len());
                if self.functions.get(&key).is_some_and(|others| self.collides(declared, others)) {
                    let message =
                        format!("function {}#{} is declared more than once", function.name, function.params.len());
                    return Err(at(fail("XQST0034", message)));
                }
                self.functions.entry(key).or_default().push(declared);
            }
            D::Variable(variable) => {
                let name = types::resolve(&variable.name, "", &self.context)?;
                if source.namespace.as_ref().is_some_and(|uri| *uri != name.uri) {
                    let message = format!(
                        "variable ${} is not in the module's target namespace; use the module's prefix",
                        variable.name
                    );
                    self.tolerate(at(fail("XQST0048", message)))?;
                }
                let private = self.annotations(&variable.annotations, "XQST0116").map_err(at)?;
                if self.updating_annotation(&variable.annotations).map_err(at)?.is_some() {
                    return Err(at(fail("XUST0032", "a variable must not be annotated %updating or %simple")));
                }
                let declared = Declared { index: *globals, module: self.module, private };
                *globals += 1;
                // A query may declare a variable that the host provides as well.
                let given = self.given;
                let others = self.variables.entry(name.clone()).or_default();
                others.retain(|other| other.index >= given);
                if self.collides(declared, &self.variables[&name]) {
                    return Err(at(fail(
                        "XQST0049",
                        format!("variable ${} is declared more than once", variable.name),
                    )));
                }
                self.variables.entry(name).or_default().push(declared);
            }
            _ => {}
        }
        Ok(())
    }

    /// Compiles functions, variables and body of a module, in the order in which [`Self::declare`] numbered them.
    pub(super) fn bodies(&mut self, source: &Source, program: &mut Program) -> Result<()> {
        for declaration in &source.module.prolog {
            let at = |error: Box<Error>| error.at(declaration.span.start, declaration.span.end);
            match &declaration.kind {
                D::Function(function) => {
                    program.functions.push(self.function(function, program.functions.len()).map_err(at)?)
                }
                D::Variable(variable) => {
                    let name = types::resolve(&variable.name, "", &self.context)?;
                    let context = self.context();
                    let declared_type = variable.declared_type.as_ref();
                    let declared_type = declared_type.map(|t| types::sequence_type(t, &context)).transpose()?;
                    let value = variable.value.as_ref().map(|value| self.standalone(value)).transpose()?;
                    self.refuse_updates("the initializer of a variable").map_err(at)?;
                    let (external, module) = (variable.external, self.module);
                    let private = self.annotations(&variable.annotations, "XQST0116")?;
                    program.globals.push(Global { name, declared_type, external, value, module, private });
                }
                D::ContextItem(item) => {
                    let context = self.context();
                    let item_type = match &item.item_type {
                        Some(written) => types::item_type(written, &context).map_err(at)?,
                        None => ItemType::Item,
                    };
                    let value = item.value.as_ref().map(|value| self.standalone(value)).transpose()?;
                    self.refuse_updates("the context item").map_err(at)?;
                    let item_type = SequenceType::new(item_type, Occurrence::One);
                    let declared = program.context_item.get_or_insert_with(ContextItem::default);
                    declared.item_types.push(item_type);
                    if source.namespace.is_none() {
                        (declared.external, declared.value) = (item.external, value);
                    }
                }
                _ => {}
            }
        }
        if let Some(body) = source.module.body() {
            (program.body, program.slots) = self.standalone(body)?;
            program.updating = std::mem::take(&mut self.updates);
        }
        Ok(())
    }

    /// Compiles an expression that has a frame of its own. Returns the number of its slots as well.
    pub(super) fn standalone(&mut self, expr: &ast::Expr) -> Result<(Plan, usize)> {
        self.scopes.push_frame();
        let plan = self.expr(expr);
        let (_, slots) = self.scopes.pop_frame();
        Ok((plan?, slots))
    }

    pub(super) fn function(&mut self, function: &ast::FunctionDecl, index: usize) -> Result<Arc<FunctionPlan>> {
        let default = self.context.default_function_namespace.clone();
        let name = types::resolve(&function.name, &default, &self.context)?;
        let private = self.annotations(&function.annotations, "XQST0106")?;
        let updating = self.updating_functions[index];
        self.scopes.push_frame();
        self.tail_of = Some(index);
        // In BaseX, the values of `update:output` are not part of the result, whose type is usually empty.
        let result = function.result.as_ref().filter(|_| !(updating && self.context.is_basex));
        let compiled = self.function_body(&function.params, result, function.body.as_ref());
        self.tail_of = None;
        let (_, slots) = self.scopes.pop_frame();
        let (params, result, body) = compiled?;
        if std::mem::take(&mut self.updates) && !updating {
            return Err(fail(
                "XUST0001",
                format!("function {} contains an updating expression but is not declared %updating", function.name),
            ));
        }
        let module = self.module;
        Ok(Arc::new(FunctionPlan { name: Some(name), params, result, body, slots, module, updating, private }))
    }
}
