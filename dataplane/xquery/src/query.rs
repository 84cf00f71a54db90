//! A compiled query: the entry point of the engine.

use crate::compile::plan::Program;
use crate::compile::{compile_program, explain};
use crate::context::{DynamicContext, Options, Resolver, StaticContext};
use crate::eval;
pub use crate::fault::ENGINE_FAULT;
use crate::fault::guarded;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{Item, Sequence};
use std::sync::Arc;

/// A compiled query. Immutable, and can be shared between threads.
#[derive(Clone, Debug)]
pub struct Query {
    program: Arc<Program>,
}

/// An item of a result, see [`Query::produce`].
#[derive(Debug)]
pub enum Produced<'a> {
    /// An item that is still to be serialized.
    Item(&'a Item),
    /// The serialized text of an item, which the receiver may take. Without an item it is an element that the query has constructed.
    Written(&'a mut String, Option<&'a Item>),
}

/// Gets the items of a result. It returns the bytes that it keeps for the item, which count as memory of the query. Its error ends the
/// query, and no `catch` sees it.
pub type Receiver<'a> = &'a mut dyn FnMut(Produced<'_>) -> Result<u64>;

impl Query {
    /// Compiles a main module together with the modules that it imports. The resolver finds those.
    ///
    /// Errors: the static errors of XQuery 3.1 (XPST…, XQST…), with line and column.
    pub fn compile(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Self> {
        guarded(|| Ok(Self { program: Arc::new(compile_program(text, options, resolver)?) }))
    }

    pub(crate) fn from_program(program: Program) -> Self {
        Self { program: Arc::new(program) }
    }

    pub(crate) const fn program(&self) -> &Arc<Program> {
        &self.program
    }

    /// Whether the query can ask for updates, because its body is an updating expression (Update Facility 3.0 §2.2).
    #[must_use]
    pub fn is_updating(&self) -> bool {
        self.program.updating
    }

    /// The texts of the main module and of the libraries that it imports.
    pub fn module_texts(&self) -> impl Iterator<Item = &str> {
        self.program.modules.iter().map(|(_, text)| text.as_str())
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
            return Err(fail("XUST0001", "updating queries are not allowed in this context"));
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

    /// Runs a query whose items are serialized one by one, with these parameters. Hands the items of [`Self::run`] to `receiver` as
    /// soon as they are known, and builds no trees for elements that are only written.
    ///
    /// Errors: those of [`Self::run`] and of the receiver. Some items may have been handed on before.
    pub fn produce(&self, context: &DynamicContext, parameters: &Parameters, receiver: Receiver<'_>) -> Result<()> {
        self.refuse_updates()?;
        guarded(|| eval::produce(&self.program, context, parameters, receiver))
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
    use phoenixmldb_xdm::json::parse_json;

    /// A resolver that panics.
    struct Faulty;

    impl Resolver for Faulty {
        fn document(&self, uri: &str) -> Result<Node> {
            panic!("no place for {uri}")
        }
    }

    /// The texts that a query hands on, with `?` for an item that is not serialized. The receiver refuses the tenth item.
    fn produced(text: &str, parameters: &Parameters) -> String {
        let (query, mut shown) = (Query::compile(text, &Options::default(), &Faulty).unwrap(), Vec::new());
        let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(Faulty));
        context.context_item = Some(Item::Node(Node::root_of(&parse_json(br#"{"a": "b"}"#, None).unwrap())));
        let ended = query.produce(&context, parameters, &mut |item| {
            shown.push(match item {
                Produced::Written(text, _) => text.clone(),
                Produced::Item(_) => "?".to_owned(),
            });
            if shown.len() < 10 { Ok(0) } else { Err(fail("FOER0000", "enough")) }
        });
        shown.extend(ended.err().map(|error| error.code.local.to_string()));
        shown.join("|")
    }

    #[test]
    fn items_are_produced_one_by_one_and_as_text_where_that_is_simple() {
        let query = "for $n in 1 to 2 return (<a n='{$n}'>&lt;</a>, text { '&amp;' }, $n, attribute b {})";
        let expected = r#"<a n="1">&lt;</a>|&amp;|1|?|<a n="2">&lt;</a>|&amp;|2|?"#;
        assert_eq!(produced(query, &Parameters::default()), expected);
        assert_eq!(produced(query, &Parameters { indent: true, ..Parameters::default() }), ["?"; 8].join("|"));
    }

    #[test]
    fn a_node_that_is_wanted_as_json_is_not_written_as_xml_first() {
        assert_eq!(produced("map/a, <c/>", &Parameters::default()), "<a>b</a>|<c/>");
        assert_eq!(produced("map/a, <c/>", &Parameters { json_nodes: true, ..Parameters::default() }), "?|<c/>");
    }

    #[test]
    fn items_come_before_an_error_and_the_receiver_can_end_a_query() {
        let plain = Parameters::default();
        assert_eq!(produced("for $n in (2, 1, 0) return 2 idiv $n", &plain), "1|2|FOAR0001");
        let endless = "for $n in 1 to 1000000000000 return try { $n } catch * { 0 }";
        assert_eq!(produced(endless, &plain), "1|2|3|4|5|6|7|8|9|10|FOER0000");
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
