//! Modules that a query loads while it runs (F&O 3.1 §16.2.1).
//!
//! A loaded module is a program of its own, with its own variables. A function item remembers its program, and a call
//! switches the evaluator to that program and back.

use super::context::Instance;
use super::{Evaluator, Focus};
use crate::approval::is_unapproved;
use crate::compile::compile_program;
use crate::compile::plan::FunctionRef;
use crate::compile::plan::Program;
use crate::context::{DynamicContext, Options};
use crate::limits::LOADED_BYTES_PER_TEXT_BYTE;
use crate::syntax::string_literal;
use phoenixmldb_xdm::error::{Error, Result, fail};
use phoenixmldb_xdm::function::Map;
use phoenixmldb_xdm::{Atomic, ErrorCode, Function, Item, QName, Sequence, Str};
use std::collections::{BTreeMap, HashMap};
use std::fmt::Write;
use std::sync::Arc;

/// The arguments of `fn:load-xquery-module`.
pub(crate) struct ModuleRequest {
    /// Target namespace of the module; not empty.
    pub(crate) uri: Str,
    /// Locations where the module may be.
    pub(crate) hints: Vec<Str>,
    /// Context item for the variables and functions of the module.
    pub(crate) context_item: Option<Item>,
    /// Values for the external variables of the module.
    pub(crate) variables: HashMap<QName, Sequence>,
    /// Base URI of the caller.
    pub(crate) base_uri: Option<Str>,
}

impl Evaluator {
    /// Runs `f` while another program is the current one.
    pub(crate) fn at_home<T>(&mut self, home: usize, f: impl FnOnce(&mut Self) -> T) -> T {
        let back = self.home;
        if back == home {
            return f(self);
        }
        self.switch(home);
        let result = f(self);
        self.switch(back);
        result
    }

    /// Runs `f` without the role of the endpoint, if there is one.
    pub(crate) fn without_role<T>(&mut self, f: impl FnOnce(&mut Self) -> T) -> T {
        let Some(confined) = self.dynamic.for_computed_code() else { return f(self) };
        let own = std::mem::replace(&mut self.dynamic, Arc::new(confined));
        let result = f(self);
        self.dynamic = own;
        result
    }

    /// Prepares another program for evaluation, and returns its index.
    pub(crate) fn add_program(&mut self, dynamic: DynamicContext, program: Arc<Program>) -> Result<usize> {
        let instance = Instance::new(Arc::new(dynamic), program);
        self.dynamic.budget.retain(instance.initial_bytes())?;
        self.parked.push(Some(instance));
        Ok(self.parked.len() - 1)
    }

    /// Frees the program that was added last, to which no function item may refer. An earlier one stays, because the
    /// later ones may have captured its functions.
    pub(crate) fn remove_program(&mut self, home: usize) {
        if home + 1 == self.parked.len()
            && let Some(Some(instance)) = self.parked.pop()
        {
            let routes: u64 = instance.routes.iter().map(|route| route.retained_bytes()).sum();
            let memos: u64 = instance.memos.iter().map(|memo| memo.retained_bytes()).sum();
            self.dynamic.budget.release(instance.initial_bytes() + routes + memos);
        }
    }

    fn switch(&mut self, home: usize) {
        let next = self.parked[home].take().expect("only the program being evaluated is not parked");
        let current = Instance {
            dynamic: std::mem::replace(&mut self.dynamic, next.dynamic),
            program: std::mem::replace(&mut self.program, next.program),
            globals: std::mem::replace(&mut self.globals, next.globals),
            initial: std::mem::replace(&mut self.initial, next.initial),
            routes: std::mem::replace(&mut self.routes, next.routes),
            joins: std::mem::replace(&mut self.joins, next.joins),
            memos: std::mem::replace(&mut self.memos, next.memos),
            xslt: std::mem::replace(&mut self.xslt, next.xslt),
        };
        self.parked[self.home] = Some(current);
        self.home = home;
    }

    /// `fn:load-xquery-module`: returns a map of the public variables and functions.
    ///
    /// Errors: FOQM0002 when there is no such module, FOQM0003 for its static errors, FOQM0005 for a given value that
    /// has not the type that the module declares, and the errors of its variables.
    pub(crate) fn load_module(&mut self, request: ModuleRequest) -> Result<Sequence> {
        let resolver = self.dynamic.resolver.clone();
        let found = resolver.module(&request.uri, &request.hints);
        match found {
            Ok(found) if !found.is_empty() => {}
            Err(error) if is_unapproved(&error) => return Err(error),
            _ => return Err(fail("FOQM0002", format!("no module found for namespace {}", request.uri))),
        }
        let mut text = format!("import module {}", string_literal(&request.uri));
        for (index, hint) in request.hints.iter().enumerate() {
            let _ = write!(text, " {} {}", if index == 0 { "at" } else { "," }, string_literal(hint));
        }
        text.push_str("; ()");
        let options = Options { base_uri: request.base_uri.clone(), ..Options::default() };
        let program = compile_program(&text, &options, &*resolver);
        let program = Arc::new(program.map_err(|error| fail("FOQM0003", format!("the module is invalid: {error}")))?);
        // The program stays until the query ends, because function items refer to it.
        let text_bytes: usize = program.modules.iter().map(|(_, text)| text.len()).sum();
        self.dynamic.budget.retain(text_bytes as u64 * LOADED_BYTES_PER_TEXT_BYTE)?;
        let dynamic = DynamicContext {
            context_item: request.context_item,
            variables: request.variables,
            ..DynamicContext::clone(&self.dynamic)
        };
        let home = self.add_program(dynamic, program)?;
        self.at_home(home, |evaluator| evaluator.exports(&request.uri))
    }

    /// The public variables and functions of the current program in a namespace.
    fn exports(&mut self, uri: &str) -> Result<Sequence> {
        let program = self.program.clone();
        self.set_context_item(&program).map_err(wrong_type)?;
        let mut variables = Map::new();
        for (index, global) in program.globals.iter().enumerate() {
            if let (true, Some(given), Some(wanted)) =
                (global.external, self.dynamic.variables.get(&global.name), &global.declared_type)
                && !wanted.matches(given)
            {
                let message = format!("the value supplied for ${} does not match the type {wanted}", global.name);
                return Err(fail("FOQM0005", message));
            }
            if !global.private && global.name.uri == uri {
                variables.put(Atomic::from(global.name.clone()), self.global(index)?);
            }
        }
        let mut functions: BTreeMap<(Str, usize), (QName, Function)> = BTreeMap::new();
        let none: Option<&Focus> = None;
        for (index, plan) in program.functions.iter().enumerate() {
            if let Some(name) = plan.name.as_ref().filter(|name| !plan.private && name.uri == uri) {
                let function = self.function_value(&FunctionRef::User(index), none);
                functions.insert((name.local.clone(), plan.params.len()), (name.clone(), function));
            }
        }
        let mut by_name = Map::new();
        for ((_, arity), (name, function)) in functions {
            let name = Atomic::from(name);
            let mut by_arity = match by_name.get(&name).and_then(Sequence::first) {
                Some(Item::Function(Function::Map(map))) => Map::clone(&map),
                _ => Map::new(),
            };
            by_arity.put(Atomic::count(arity), Sequence::from(Item::Function(function)));
            by_name.put(name, Sequence::from(Item::Function(by_arity.into())));
        }
        let mut result = Map::new();
        result.put(Atomic::string("variables"), Sequence::from(Item::Function(variables.into())));
        result.put(Atomic::string("functions"), Sequence::from(Item::Function(by_name.into())));
        Ok(Sequence::from(Item::Function(result.into())))
    }
}

fn wrong_type(error: Box<Error>) -> Box<Error> {
    if error.is(ErrorCode("XPTY0004")) { fail("FOQM0005", error.message) } else { error }
}
