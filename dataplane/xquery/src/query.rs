//! A compiled query: the entry point of the engine.

use crate::compile::plan::Program;
use crate::compile::{compile_program, explain};
use crate::context::{DynamicContext, Options, Resolver, StaticContext};
use crate::eval;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xdm::error::{Error, ErrorCode, Result, fail};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::update::PendingUpdates;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Code of errors that are faults of the engine and not of the query. They should be reported.
pub const ENGINE_FAULT: ErrorCode = ErrorCode("PXIE0001");

/// Runs a part of the engine. A panic in it ends this query with [`ENGINE_FAULT`], but neither the thread nor other
/// queries on it.
fn guarded<T>(part: impl FnOnce() -> Result<T>) -> Result<T> {
    // Unwinding is safe here: values are immutable, and the state of the evaluation is dropped.
    catch_unwind(AssertUnwindSafe(part)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let reason = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no reason is known");
        let message = format!("a fault of the query engine, not of the query; please report it: {reason}");
        Err(Box::new(Error::new(ENGINE_FAULT, message)))
    })
}

/// A compiled query. Immutable, and can be shared between threads.
#[derive(Clone, Debug)]
pub struct Query {
    program: Arc<Program>,
}

/// A part of a result, see [`Query::produce`].
#[derive(Clone, Debug)]
pub enum Produced {
    /// Items that are still to be serialized.
    Items(Sequence),
    /// The serialized text of an element that the query has constructed.
    Element(String),
}

impl Query {
    /// Compiles a main module together with the modules that it imports. The resolver finds those.
    ///
    /// Errors: the static errors of XQuery 3.1 (XPST…, XQST…), with line and column.
    pub fn compile(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Self> {
        guarded(|| Ok(Self { program: Arc::new(compile_program(text, options, resolver)?) }))
    }

    /// Whether the query can ask for updates, because its body is an updating expression (Update Facility 3.0 §2.2).
    #[must_use]
    pub fn is_updating(&self) -> bool {
        self.program.updating
    }

    /// Runs a query that makes no updates.
    ///
    /// Errors: dynamic errors and type errors, with the line and column of the innermost expression; XUST0001 for an
    /// updating query, whose updates would be lost (see [`Self::update`]).
    pub fn run(&self, context: &DynamicContext) -> Result<Sequence> {
        self.refuse_updates()?;
        Ok(self.update(context)?.0)
    }

    /// Checks that the query makes no updates. Error: XUST0001.
    fn refuse_updates(&self) -> Result<()> {
        if self.program.updating {
            return Err(fail("XUST0001", "the query updates, and updates cannot be applied here"));
        }
        Ok(())
    }

    /// Runs a query. Returns its value and the updates that it asks for; none of them is applied yet.
    ///
    /// The updates are compatible with each other (`upd:compatibilityCheck`). Their targets are nodes of trees that the
    /// resolver and the context provided, or of trees that the query made and nobody else sees. The caller either
    /// applies them with [`PendingUpdates::apply`] and keeps the new trees, or turns them into writes of its own;
    /// `inherit` is the second half of [`StaticContext::copy_namespaces`]. Trees are compared by identity, so a
    /// resolver has to return the same tree for a document throughout one query.
    ///
    /// Errors: those of [`Self::run`] except XUST0001, and those of the Update Facility (XUTY…, XUDY…).
    pub fn update(&self, context: &DynamicContext) -> Result<(Sequence, PendingUpdates)> {
        guarded(|| eval::run(&self.program, context))
    }

    /// Runs a query and serializes its result. Gives the same text as [`Self::run`] with
    /// [`phoenixmldb_xdm::serialize::sequence`], but does not build trees that are only written.
    ///
    /// Errors: those of both.
    pub fn serialize(&self, context: &DynamicContext, parameters: &Parameters) -> Result<String> {
        self.refuse_updates()?;
        guarded(|| eval::serialize(&self.program, context, parameters))
    }

    /// Runs a query whose items the caller serializes one by one, with these parameters. Gives the items of [`Self::run`] in their
    /// order, but builds no trees for elements that are only written.
    ///
    /// Errors: those of [`Self::run`].
    pub fn produce(&self, context: &DynamicContext, parameters: &Parameters) -> Result<Vec<Produced>> {
        self.refuse_updates()?;
        guarded(|| eval::produce(&self.program, context, parameters))
    }

    /// Describes the plan as an indented tree, with the rewrites that were applied.
    #[must_use]
    pub fn explain(&self) -> String {
        explain(&self.program)
    }

    /// The static context of the main module, which includes its serialization parameters.
    #[must_use]
    pub fn static_context(&self) -> &Arc<StaticContext> {
        &self.program.context
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::Node;
    use phoenixmldb_xdm::atomic::Moment;

    /// A resolver that panics.
    struct Faulty;

    impl Resolver for Faulty {
        fn document(&self, uri: &str) -> Result<Node> {
            panic!("no place for {uri}")
        }
    }

    #[test]
    fn constructed_elements_are_produced_as_text_and_all_else_as_items() {
        let produced = |text: &str, parameters: &Parameters| {
            let query = Query::compile(text, &Options::default(), &Faulty).unwrap();
            let parts = query.produce(&DynamicContext::new(Moment::DEFAULT, Arc::new(Faulty)), parameters).unwrap();
            let shown = |part| match part {
                Produced::Element(text) => text,
                Produced::Items(items) => items.len().to_string(),
            };
            parts.into_iter().map(shown).collect::<Vec<_>>().join(" ")
        };
        let query = "for $n in 1 to 2 return (<a n='{$n}'>&lt;</a>, text { $n }, 1 to $n * 2)";
        assert_eq!(produced(query, &Parameters::default()), r#"<a n="1">&lt;</a> 1 2 <a n="2">&lt;</a> 1 4"#);
        assert_eq!(produced(query, &Parameters { indent: true, ..Parameters::default() }), "10");
    }

    #[test]
    fn a_panic_is_an_error_of_its_query() {
        let query = Query::compile("doc('urn:a')", &Options::default(), &Faulty).unwrap();
        let context = DynamicContext::new(Moment::DEFAULT, Arc::new(Faulty));
        for error in [
            query.run(&context).unwrap_err(),
            query.update(&context).map(drop).unwrap_err(),
            query.serialize(&context, &Parameters::default()).unwrap_err(),
        ] {
            assert!(error.is(ENGINE_FAULT) && error.message.ends_with("no place for urn:a"), "{error}");
        }
        // A query cannot catch the fault.
        let query = Query::compile("try { doc('urn:a') } catch * { 1 }", &Options::default(), &Faulty).unwrap();
        assert!(query.run(&context).unwrap_err().is(ENGINE_FAULT));
    }
}
