//! XSLT 3.0, as a second front end to the engine.
//!
//! ```text
//!  modules ─► compile ─► plan.rs: rules and instructions ─► run ─► results
//!                │                   │                       │
//!                └─ XPath ─► crate::compile ─► Plan ─► crate::eval
//! ```
//!
//! A stylesheet is a `Program` like a query, so both share functions, limits and the resolver. Expressions return
//! values, whereas instructions write to an output, so that nested templates build one tree without copying.

mod cache;
mod catalogs;
mod compile;
mod constants;
pub(crate) mod exslt;
pub(crate) mod file_patterns;
pub(crate) mod functions;
mod invocation;
mod lexical;
mod message_log;
pub(crate) mod numbers;
pub(crate) mod plan;
pub(crate) mod run;
pub mod schematron;
pub(crate) mod transform;

pub(crate) use cache::RecentStylesheets;
pub use compile::is_pattern;
pub use invocation::{CompileOptions, Delivery, Entry, InitialMode, Invocation, ResultDocument, Source, Transformed};

use crate::compile::plan::Program;
use crate::context::{Dialect, DynamicContext, Options, StaticContext};
use crate::eval::Evaluator;
use crate::fault::guarded;
use crate::stack::for_tree;
use crate::syntax::ast::Span;
use crate::syntax::parse_xpath;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Sequence, Tree};
use std::sync::Arc;

/// A compiled stylesheet. It is immutable, and can be shared between threads.
#[derive(Clone, Debug)]
pub struct Stylesheet {
    program: Arc<Program>,
    shared: Option<Arc<run::Shared>>,
}

impl Stylesheet {
    /// Compiles a module with those that it imports. The context provides the resolver and the budget.
    ///
    /// Errors: the static errors of XSLT and XPath, with module and line.
    pub fn compile(source: &Source, options: &CompileOptions, context: &DynamicContext) -> Result<Self> {
        let program = guarded(|| for_tree(|| compile::compile(source, None, options, context)))?.program;
        Ok(Self { program, shared: None })
    }

    /// Promises that every transformation gets no parameters, and can read exactly these documents. The keys and global
    /// variables that depend on nothing else are then computed once.
    #[must_use]
    pub fn with_fixed_documents<'a>(self, documents: impl Iterator<Item = &'a Tree>) -> Self {
        let declared = self.program.stylesheet.as_ref();
        let shared = declared.map(|declared| Arc::new(for_tree(|| run::Shared::new(declared, documents))));
        Self { shared, ..self }
    }

    /// Runs the stylesheet. Errors: dynamic errors and type errors, with module and line.
    pub fn transform(&self, invocation: &Invocation, context: &DynamicContext) -> Result<Transformed> {
        guarded(|| {
            let mut evaluator = Evaluator::new(Arc::new(context.clone()), self.program.clone());
            evaluator.xslt.get_or_insert_default().shared.clone_from(&self.shared);
            run::transform(&mut evaluator, invocation, None)
        })
    }
}

/// Evaluates an XPath 3.1 expression, in which all variables of the context are in scope.
pub fn evaluate_xpath(text: &str, options: &Options, context: &DynamicContext) -> Result<Sequence> {
    let static_context = StaticContext { dialect: Dialect::XPath, ..StaticContext::new(options) };
    let evaluate = || {
        run::evaluate_alone(
            &parse_xpath(text, Span::default())?,
            static_context,
            &context.variables,
            &Arc::new(context.clone()),
        )
    };
    Ok(guarded(|| for_tree(evaluate))?.value)
}
