//! From syntax tree to plan: names resolved, variables in slots, static errors raised.
//!
//! ```text
//!  modules.rs ─► static_context.rs, declarations.rs ─► expr.rs ─┬─ path.rs  flwor.rs  construct.rs  call.rs  update.rs
//!                                                               └─ types.rs  scope.rs  score.rs  hits.rs  builtins.rs
//!                                                                        │
//!                                                                        ▼
//!                                                                     plan.rs ─► rewrite ─► plan.rs ─► explain.rs
//! ```

mod basex;
pub(crate) mod builtins;
mod call;
mod construct;
mod declarations;
pub(crate) mod explain;
#[cfg(test)]
mod explain_test;
mod expr;
pub(crate) mod expressions;
mod flwor;
mod hits;
mod modules;
pub(crate) mod operators;
mod path;
pub(crate) mod plan;
mod rewrite;
mod scope;
mod score;
mod static_context;
mod survey;
pub(crate) mod types;
mod update;
pub(crate) mod xpath;

pub(crate) use construct::check_attribute_name;
pub(crate) use explain::explain;
pub(crate) use hits::move_to_frame;
pub(crate) use modules::{compile_program, module_context};
pub(crate) use path::is_condition;
pub(crate) use rewrite::{
    Scope, access_children_mut, children, children_mut, clause_children, clause_children_mut, dependencies, optimize,
    prune_groups, reads,
};
pub(crate) use score::SearchCall;
pub(crate) use survey::survey;

use crate::context::StaticContext;
use crate::functions::collation;
use phoenixmldb_xdm::error::{Error, Result};
use phoenixmldb_xdm::{QName, Str};
use plan::SharedCollation;
use scope::Scopes;
use std::collections::HashMap;
use std::sync::Arc;

/// What is known about a declared function or variable before its body is compiled.
#[derive(Clone, Copy)]
struct Declared {
    index: usize,
    module: usize,
    private: bool,
}

/// Compiles the expressions of one module after the other.
pub(crate) struct Compiler {
    /// Declared functions by name and arity. Several modules may declare the same one if they do not see each other.
    functions: HashMap<(QName, usize), Vec<Declared>>,
    variables: HashMap<QName, Vec<Declared>>,
    /// Index of the module that is being compiled.
    module: usize,
    /// For each module the modules whose declarations it sees.
    visible: Vec<Vec<usize>>,
    /// The static context at the current place. Direct constructors change it for their content.
    context: Arc<StaticContext>,
    scopes: Scopes,
    hit_sources: hits::Sources,
    /// Set by `position()` and `last()`, so that a predicate knows whether it depends on the position.
    positional: bool,
    /// The declared function whose tail position is being compiled.
    tail_of: Option<usize>,
    /// Whether anything compiled since the surrounding expression began can give pending updates.
    updates: bool,
    /// Namespace declarations of the surrounding direct constructors.
    direct_namespaces: Vec<(Str, Str)>,
    /// For each declared function whether it is updating.
    updating_functions: Vec<bool>,
    /// Number of variables that the host provides. A query may declare them again.
    given: usize,
    /// Operations that have been copied for score variables.
    scored_operations: usize,
    /// If set, an expression that does not compile is recorded here, and replaced by the empty sequence.
    findings: Option<Vec<Error>>,
}

impl Compiler {
    fn new(context: Arc<StaticContext>, visible: Vec<Vec<usize>>, given: usize) -> Self {
        Self {
            functions: HashMap::new(),
            variables: HashMap::new(),
            module: 0,
            visible,
            context,
            scopes: Scopes::default(),
            hit_sources: hits::Sources::default(),
            positional: false,
            tail_of: None,
            updates: false,
            updating_functions: Vec::new(),
            direct_namespaces: Vec::new(),
            given,
            scored_operations: 0,
            findings: None,
        }
    }

    fn sees(&self, module: usize, declared: Declared) -> bool {
        declared.module == module || !declared.private && self.visible[module].contains(&declared.module)
    }

    /// The index of the declaration that the current module sees, among all declarations of a name.
    fn seen(&self, declared: Option<&Vec<Declared>>) -> Option<usize> {
        declared?.iter().rev().find(|declared| self.sees(self.module, **declared)).map(|declared| declared.index)
    }

    /// Whether any module sees both a new declaration of a name and an existing one.
    fn collides(&self, new: Declared, others: &[Declared]) -> bool {
        let sees_both = |other: &Declared| {
            (0..self.visible.len()).any(|module| self.sees(module, new) && self.sees(module, *other))
        };
        others.iter().any(sees_both)
    }

    /// Finds a collation by its URI, which may be relative to the base URI. Error: `code`.
    fn collation(&self, uri: &str, code: &'static str) -> Result<SharedCollation> {
        collation::find(self.context.collation_uri(uri), self.context.base_uri.as_deref(), code)
    }

    /// The default collation. Its declaration has been checked.
    fn default_collation(&self) -> SharedCollation {
        self.collation(&self.context.default_collation, "XQST0038").ok().flatten()
    }

    fn context(&self) -> Arc<StaticContext> {
        self.context.clone()
    }

    fn with_namespaces<T>(&mut self, declared: &[(Str, Str)], f: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if declared.is_empty() {
            return f(self);
        }
        let outer = self.context.clone();
        let mut inner = StaticContext::clone(&outer);
        let around = self.direct_namespaces.len();
        self.direct_namespaces.extend_from_slice(declared);
        for (prefix, uri) in declared {
            if prefix.is_empty() {
                inner.default_element_namespace = uri.clone();
            } else {
                inner.namespaces.insert(prefix.clone(), uri.clone());
            }
        }
        self.context = Arc::new(inner);
        let result = f(self);
        self.context = outer;
        self.direct_namespaces.truncate(around);
        result
    }
}
