//! An updating query in a form that can run over one batch of documents after another.
//!
//! ```text
//!  for $o in collection('orders')/order[@status = 'new'] return …
//!      selection: the filter of the scan over 'orders'
//!      batch:     for $o in $batch/order[@status = 'new'] return …
//! ```
//!
//! Soundness: the planner makes a scan only of an expression that distributes over its collection. If the operations
//! around that scan also handle each item on its own, the updates of the query are those of all batches together. The host
//! has to ensure that a batch changes only its own documents, and reads no others of their container.

use crate::compile::expressions::{each_plan, is_call_of, is_streaming};
use crate::compile::operators::{Access, Collection, Scan};
use crate::compile::plan::{Clause, Global, Op, Plan, Program, Step, Update};
use crate::compile::{compile_program, dependencies, optimize};
use crate::context::{DynamicContext, Options, Resolver};
use crate::distribute::pragmas::is_without_indexes;
use crate::eval::{Env, Evaluator};
use crate::fault::guarded;
use crate::fragment::FRAGMENT_NAMESPACE;
use crate::planner::declarations::{Declaration, Declarations, Reached};
use crate::query::Query;
use crate::shards::ShardRequest;
use crate::stack::for_tree;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::types::Occurrence;
use phoenixmldb_xdm::update::PendingUpdates;
use phoenixmldb_xdm::{QName, Sequence};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Why a query cannot run in batches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// It makes no updates.
    NotUpdating,
    /// It may call `fn:generate-id`, whose results are unique only within one batch.
    GeneratesIds,
    /// It calls `dbxml:uuid` outside its loop, where every batch would get another value.
    SharesUuid,
    /// It is not one loop that handles each document of a collection on its own.
    NotPerDocument,
}

/// Something that a batch reads besides its documents, as far as the text of the query tells.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OtherSource {
    /// The URI of a collection, or its beginning up to a slash. `None` for the default collection.
    Collection(Option<String>),
    /// The URI of a document, or its beginning up to a slash.
    Document(String),
}

/// A compiled updating query whose outermost loop goes through a collection.
#[derive(Debug)]
pub struct BulkQuery {
    /// Its body is a FLWOR expression of the bindings around the scan, which returns the scan.
    selection: Arc<Program>,
    batch: Query,
    other_sources: Vec<OtherSource>,
}

fn batch_variable() -> QName {
    QName::new("", FRAGMENT_NAMESPACE, "batch")
}

/// Whether a step leads from a node only to nodes of the same document.
fn stays_in_document(step: &Step) -> bool {
    let Step::Each(each) = step else { return true };
    match &each.op {
        Op::CallBuiltin(_, arguments, _) => {
            is_call_of(each, "root") && arguments.iter().all(|argument| matches!(argument.op, Op::ContextItem))
        }
        op => matches!(op, Op::Root | Op::ContextItem),
    }
}

/// Whether an expression is a path from the documents of a scan to their own nodes.
fn is_path_in_documents(mut plan: &Plan) -> bool {
    let mut documents = None;
    loop {
        plan = match &plan.op {
            Op::Scan(scan) if documents.replace(scan.slot).is_none() => &scan.body,
            Op::Path(Some(base), steps) if steps.iter().all(stays_in_document) => base,
            Op::Filter(base, _) if documents.is_some() => base,
            Op::Prefetch(prefetch) => &prefetch.input,
            Op::Local(slot) => return documents == Some(*slot),
            _ => return false,
        };
    }
}

/// The operand whose items an operation handles one by one, without their positions. A `let` is added to `bindings`.
fn looped_operand<'p>(plan: &'p mut Plan, bindings: &mut Vec<Clause>) -> Option<&'p mut Plan> {
    // A path removes duplicates, which it could not do across batches.
    if matches!(plan.op, Op::Path(..)) && !is_path_in_documents(plan) {
        return None;
    }
    match &mut plan.op {
        Op::Let(slot, _, value, body) => {
            bindings.push(Clause::Let { slot: *slot, declared_type: None, value: Plan::clone(value) });
            Some(&mut **body)
        }
        Op::Flwor(clauses, _) => {
            // Sorting keeps the relative order of the updates of one document, and no other order matters.
            let are_independent = clauses.iter().all(|it| is_streaming(it) || matches!(it, Clause::OrderBy { .. }));
            match clauses.first_mut()? {
                Clause::For { allowing_empty: false, position: None, input, .. } if are_independent => Some(input),
                _ => None,
            }
        }
        Op::Update(update, _) => match &mut **update {
            Update::Delete(targets) => Some(targets),
            _ => None,
        },
        Op::Convert(operand, declared) if matches!(declared.occurrence, Occurrence::Any | Occurrence::Empty) => {
            Some(&mut **operand)
        }
        Op::Path(base, _) => base.as_deref_mut(),
        Op::Prefetch(prefetch) => Some(&mut prefetch.input),
        _ => None,
    }
}

/// Makes the outermost scan of a program read [`batch_variable`]. Returns the body of the selection.
fn detach_scan(program: &mut Program) -> Option<Plan> {
    let mut bindings = Vec::new();
    let mut plan = &mut program.body;
    while !matches!(plan.op, Op::Scan(_)) {
        plan = looped_operand(plan, &mut bindings)?;
    }
    let Op::Scan(mut scan) = std::mem::replace(&mut plan.op, Op::Root) else { return None };
    scan.mode.yields_items().then_some(())?;
    let body = std::mem::replace(&mut scan.body, Plan::from(Op::Const(Sequence::Empty)));
    plan.op = Op::Let(scan.slot, None, Box::new(Plan::from(Op::Global(program.globals.len()))), Box::new(body));
    let name = batch_variable();
    program.globals.push(Global { name, declared_type: None, external: true, value: None, module: 0, private: true });
    Some(Plan::from(Op::Flwor(bindings, Box::new(Plan::from(Op::Scan(scan))))))
}

/// The value of a literal, or of one that begins a concatenation and has the form `name/`.
fn known_uri(plan: &Plan) -> Option<String> {
    match &plan.op {
        Op::Const(value) => Some(value.atomize().ok()?.first()?.as_text()?.to_string()),
        Op::Concat(parts) => known_uri(parts.first()?).filter(|uri| uri.ends_with('/') && !uri.contains(':')),
        _ => None,
    }
}

fn other_source(plan: &Plan) -> Option<OtherSource> {
    let collection = |argument: Option<&Plan>| match argument {
        Some(argument) => Some(OtherSource::Collection(Some(known_uri(argument)?))),
        None => Some(OtherSource::Collection(None)),
    };
    let calls = |names: &[&str]| names.iter().any(|name| is_call_of(plan, name));
    match &plan.op {
        Op::Scan(scan) => match &scan.access.collection {
            Collection::Call(argument, _) => collection(argument.as_ref()),
            Collection::Variable(_) => None,
        },
        Op::CallBuiltin(_, arguments, _) if calls(&["collection", "uri-collection"]) => collection(arguments.first()),
        Op::CallBuiltin(_, arguments, _) if calls(&["doc", "doc-available", "json-doc"]) => {
            known_uri(arguments.first()?).map(OtherSource::Document)
        }
        _ => None,
    }
}

/// Visits the body of a program and the declarations that it uses.
fn each_reached_plan(program: &Program, declarations: &Declarations, visit: &mut dyn FnMut(&Plan)) {
    let mut reached = Reached::default();
    let mut bodies = vec![&program.body];
    while let Some(body) = bodies.pop() {
        each_plan(body, visit);
        reached = declarations.reach(body, reached);
        bodies.extend(reached.pending.drain(..).filter_map(|declaration| declarations.body(declaration)));
    }
}

/// Whether a value that an ordinary update computes once, but each batch computes again, may contain a new UUID.
fn shares_uuid(batch: &Program, selection: &Plan, declarations: &Declarations) -> bool {
    let Op::Flwor(bindings, result) = &selection.op else { unreachable!("built by detach_scan") };
    let Op::Scan(scan) = &result.op else { unreachable!("built by detach_scan") };
    let mut globals = BTreeSet::new();
    each_reached_plan(batch, declarations, &mut |plan| {
        if let Op::Global(index) = plan.op {
            globals.insert(index);
        }
    });
    let mut shared =
        Vec::from_iter(globals.into_iter().filter_map(|index| declarations.body(Declaration::Variable(index))));
    shared.extend(batch.context_item.iter().flat_map(|item| &item.value).map(|(value, _)| value));
    shared.extend(bindings.iter().filter_map(|it| if let Clause::Let { value, .. } = it { Some(value) } else { None }));
    if let Collection::Call(argument, _) = &scan.access.collection {
        shared.extend(argument.as_ref());
    }
    // A function item generates nothing until it is called, which another shared value may do.
    let (functions, values): (Vec<&Plan>, Vec<&Plan>) =
        shared.into_iter().partition(|value| matches!(value.op, Op::Closure(..) | Op::FunctionRef(_)));
    let generates = |value: &Plan| declarations.traits(value).generates_uuids;
    let has_generator = functions.into_iter().any(generates);
    values.into_iter().any(|value| generates(value) || has_generator && !dependencies(value).free.is_empty())
}

impl BulkQuery {
    /// Compiles a main module. The outer errors are those of [`Query::compile`].
    pub fn compile(
        text: &str,
        options: &Options,
        resolver: &dyn Resolver,
    ) -> Result<std::result::Result<Self, Obstacle>> {
        guarded(|| {
            for_tree(|| {
                let mut program = compile_program(text, &Options { optimize: false, ..options.clone() }, resolver)?;
                if !program.updating {
                    return Ok(Err(Obstacle::NotUpdating));
                }
                let declarations = Declarations::of(&program);
                if declarations.traits(&program.body).generates_ids {
                    return Ok(Err(Obstacle::GeneratesIds));
                }
                crate::planner::plan(&mut program, declarations, is_without_indexes(text));
                let Some(body) = detach_scan(&mut program) else { return Ok(Err(Obstacle::NotPerDocument)) };
                let declarations = Declarations::of(&program);
                if shares_uuid(&program, &body, &declarations) {
                    return Ok(Err(Obstacle::SharesUuid));
                }
                let mut selection = program.clone();
                selection.body = body;
                let mut other_sources = Vec::new();
                each_reached_plan(&program, &declarations, &mut |plan| other_sources.extend(other_source(plan)));
                optimize(&mut program);
                Ok(Ok(Self { selection: Arc::new(selection), batch: Query::from_program(program), other_sources }))
            })
        })
    }

    /// The sources whose names are computed are missing.
    #[must_use]
    pub fn other_sources(&self) -> &[OtherSource] {
        &self.other_sources
    }

    /// As the second half of [`crate::StaticContext::copy_namespaces`], for applying the updates.
    #[must_use]
    pub fn inherits_namespaces(&self) -> bool {
        self.batch.static_context().copy_namespaces.1
    }

    /// The URI of the collection that the query goes through; `None` for the default collection.
    pub fn collection(&self, context: &DynamicContext) -> Result<Option<String>> {
        let is_computed = |scan: &Scan| match &scan.access.collection {
            Collection::Call(Some(argument), _) => !dependencies(argument).free.is_empty(),
            Collection::Call(None, _) | Collection::Variable(_) => false,
        };
        self.at_scan(context, is_computed, Evaluator::collection_of)
    }

    /// The request for at least the documents from which the query makes updates.
    pub fn selection(&self, context: &DynamicContext) -> Result<ShardRequest> {
        self.at_scan(context, |_| true, Evaluator::filter_request)
    }

    /// Evaluates a part of the scan. The variables around it may be costly, and are bound only if `needs_bindings`.
    fn at_scan<T>(
        &self,
        context: &DynamicContext,
        needs_bindings: impl FnOnce(&Scan) -> bool,
        part: impl FnOnce(&mut Evaluator, &Access, &mut Env) -> Result<T>,
    ) -> Result<T> {
        let program = &self.selection;
        let Op::Flwor(bindings, result) = &program.body.op else { unreachable!("built by detach_scan") };
        let Op::Scan(scan) = &result.op else { unreachable!("built by detach_scan") };
        let evaluated = guarded(|| {
            let mut evaluator = Evaluator::new(Arc::new(context.clone()), program.clone());
            evaluator.set_context_item(program)?;
            let mut env = Env::new(program.slots, evaluator.initial.clone());
            for binding in if needs_bindings(scan) { &bindings[..] } else { &[] } {
                if let Clause::Let { slot, value, .. } = binding {
                    env.slots[*slot] = evaluator.eval(value, &mut env)?;
                }
            }
            part(&mut evaluator, &scan.access, &mut env)
        });
        evaluated.map_err(|error| program.locate(error, 0))
    }

    /// The updates for some documents of the collection. The value of the query is discarded.
    ///
    /// Errors: those of [`Query::update`].
    pub fn update(&self, mut context: DynamicContext, documents: Sequence) -> Result<PendingUpdates> {
        context.variables.insert(batch_variable(), documents);
        Ok(self.batch.update(&context)?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::NoResolver;
    use phoenixmldb_xdm::atomic::Moment;

    fn compile(text: &str) -> std::result::Result<BulkQuery, Obstacle> {
        BulkQuery::compile(text, &Options::default(), &NoResolver).unwrap()
    }

    fn context() -> DynamicContext {
        DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))
    }

    #[test]
    fn a_loop_over_a_collection_runs_in_batches_and_keeps_its_filter() {
        for text in [
            "for $o in collection('c')/o[@a = 1] return replace value of node $o/@n with $o/@n + 1",
            "for $o in collection('c')/o where $o/@a = 1 order by $o/@n return delete node root($o)",
            "for $o in collection('c')/o[@a = 1] for $l at $i in $o/l return insert node attribute i { $i } into $l",
            "delete nodes collection('c')/o[@a = 1]/l[1]",
            "delete nodes collection('c')/o[@a = 1]/root()",
            "collection('c')[o/@a = 1] ! dbxml:delete(.)",
            "let $name := 'c' let $a := 1 let $old := collection($name)/o[@a = $a] return delete nodes $old",
            "declare variable $all := collection('c')/o; declare updating function local:f($o) { delete node $o/l }; \
             for $o in $all[@a = 1] return local:f($o)",
        ] {
            let query = compile(text).unwrap_or_else(|obstacle| panic!("{text}: {obstacle:?}"));
            assert_eq!(query.collection(&context()).unwrap().as_deref(), Some("c"), "{text}");
            let filter = query.selection(&context()).unwrap().fragment.unwrap_or_else(|| panic!("{text}"));
            assert!(filter.text(None).contains("= "), "{text}");
            assert_eq!(query.other_sources(), [], "{text}");
            assert!(query.update(context(), Sequence::Empty).unwrap().is_empty(), "{text}");
        }
    }

    #[test]
    fn a_query_that_depends_on_several_documents_is_rejected() {
        for text in [
            "delete node (collection('c')/o)[1]",
            "delete nodes subsequence(collection('c'), 1, 10)",
            "for $o at $i in collection('c')/o return replace value of node $o/@n with $i",
            "for $o in collection('c')/o count $i where $i < 5 return delete node $o/l",
            "for $o in collection('c')/o group by $a := $o/@a return delete nodes tail($o)/l",
            "for $o allowing empty in collection('c')/o return delete node $o/l",
            "let $all := collection('c')/o[@a = 1] for $o in $all return replace value of node $o/@n with count($all)",
            "insert node <n/> into doc('c/a.xml')/o",
            "delete nodes collection('c')/o/l, delete nodes collection('d')/o/l",
        ] {
            assert_eq!(compile(text).err(), Some(Obstacle::NotPerDocument), "{text}");
        }
        assert_eq!(compile("count(collection('c'))").err(), Some(Obstacle::NotUpdating));
        let numbering = "for $o in collection('c')/o return replace value of node $o/@id with generate-id($o)";
        assert_eq!(compile(numbering).err(), Some(Obstacle::GeneratesIds));
    }

    #[test]
    fn a_uuid_can_be_generated_only_inside_the_loop() {
        for (before, value, is_shared) in [
            ("let $run := dbxml:uuid()", "$run", true),
            ("let $run := random-number-generator(dbxml:uuid()) return", "$run?number", true),
            ("declare variable $run := dbxml:uuid(); declare function local:f() { $run };", "local:f()", true),
            ("declare function local:f() { dbxml:uuid() }; let $run := local:f()", "$run", true),
            ("declare context item := dbxml:uuid();", ".", true),
            ("let $new := dbxml:uuid#0 let $run := $new()", "$run", true),
            ("let $prefix := 'a'", "$prefix || dbxml:uuid()", false),
            ("let $new := dbxml:uuid#0", "$new()", false),
            ("declare function local:f() { dbxml:uuid() };", "local:f()", false),
        ] {
            let text = format!("{before} for $o in collection('c')/o return replace value of node $o/@id with {value}");
            assert_eq!(compile(&text).err(), is_shared.then_some(Obstacle::SharesUuid), "{text}");
        }
    }

    #[test]
    fn other_sources_are_found_in_loops_and_declarations() {
        let text = "declare variable $mean := avg(collection('c')/o/@n); \
                    for $o in collection('c')/o[@n > $mean] return insert node doc('d/' || $o/@ref)/* into $o";
        let expected = [OtherSource::Document("d/".to_owned()), OtherSource::Collection(Some("c".to_owned()))];
        let query = compile(text).unwrap();
        assert!(expected.iter().all(|source| query.other_sources().contains(source)), "{:?}", query.other_sources());
    }
}
