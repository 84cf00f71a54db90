//! A query that is planned for a database, and the description of its operators.

use crate::compile::explain::{constructor, label};
use crate::compile::expressions::{each_plan, is_call_of, literal_argument};
use crate::compile::operators::{Access, Collection, Mode, Remote, Test};
use crate::compile::plan::{Clause, Op, Plan, Program, Slot};
use crate::compile::{Scope, children, clause_children, compile_program, dependencies, optimize};
use crate::context::{DynamicContext, Options, Resolver};
use crate::distribute::Sorting;
use crate::distribute::pragmas::is_without_indexes;
use crate::distribute::projection::{Parts, collection_parts, document_parts};
use crate::eval::{Env, Evaluator};
use crate::fault::guarded;
use crate::functions::placeholders;
use crate::functions::signature::Depends;
use crate::planner::declarations::{Declaration, Declarations, Reached, Traits};
use crate::query::Query;
use crate::shards::{Shape, ShardRequest};
use crate::stack::{deeper, for_tree};
use phoenixmldb_xdm::error::{Error, Result};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// How often a query can ask for documents that it does not have yet. A read that fails may be repeated at another
/// timestamp, but only while no item has been sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sources {
    /// No document at all.
    None,
    /// One document or one collection.
    One,
    /// More, or it is not known.
    Unknown,
}

/// A compiled query whose collections are read by operators.
#[derive(Clone, Debug)]
pub struct PlannedQuery {
    query: Query,
    sortings: HashMap<usize, Sorting>,
    sources: Sources,
    document_parts: Option<Arc<Parts>>,
    collection_parts: Option<Arc<Parts>>,
    traits: Traits,
}

/// A line of the operator tree.
#[derive(Clone, Debug)]
pub struct PlanLine {
    /// Its level in the tree.
    pub depth: usize,
    /// What happens there.
    pub text: String,
    /// Set if the line is an operator that reads a collection.
    pub operator: Option<OperatorLine>,
}

/// An operator that reads a collection.
#[derive(Clone, Debug)]
pub struct OperatorLine {
    /// As in [`ShardRequest::operator`].
    pub id: usize,
    /// Lines that show its fragments.
    pub details: Vec<String>,
    /// What it asks of the shards. `None`: that depends on values that are known only when the query runs.
    pub request: Option<ShardRequest>,
}

fn sources(program: &Program, declarations: &Declarations) -> Sources {
    let mut calls = HashSet::new();
    let mut collect = |plan: &Plan| {
        let reads = |entry: &crate::functions::signature::FunctionEntry| entry.depends_on(Depends::Documents);
        match &plan.op {
            Op::CallBuiltin(builtin, ..) if is_call_of(plan, "doc") || is_call_of(plan, "collection") => {
                calls.insert(literal_argument(plan).map(|name| (builtin.entry.local, name)));
            }
            Op::CallBuiltin(builtin, ..) | Op::FunctionRef(crate::compile::plan::FunctionRef::Builtin(builtin, ..))
                if reads(builtin.entry) =>
            {
                calls.insert(None);
            }
            _ => {}
        }
    };
    let context_item = program.context_item.iter().flat_map(|item| &item.value).map(|(value, _)| value);
    let mut reached = Reached::default();
    let mut bodies: Vec<&Plan> = context_item.chain([&program.body]).collect();
    while let Some(body) = bodies.pop() {
        each_plan(body, &mut collect);
        reached = declarations.reach(body, reached);
        bodies.extend(reached.pending.drain(..).filter_map(|declaration| declarations.body(declaration)));
    }
    match calls.len() {
        0 => Sources::None,
        1 if !calls.contains(&None) => Sources::One,
        _ => Sources::Unknown,
    }
}

impl PlannedQuery {
    /// Compiles and plans a main module. Errors: those of [`Query::compile`].
    pub fn compile(text: &str, options: &Options, resolver: &dyn Resolver) -> Result<Self> {
        guarded(|| {
            for_tree(|| {
                let mut program = compile_program(text, &Options { optimize: false, ..options.clone() }, resolver)?;
                let declarations = Declarations::of(&program);
                let without_indexes = !options.optimize || is_without_indexes(text);
                let document_parts = if without_indexes { None } else { document_parts(&program).map(Arc::new) };
                let sources = sources(&program, &declarations);
                let traits = declarations.traits(&program.body);
                let is_projected = traits.mentions_collections && !without_indexes;
                let collection_parts = is_projected.then(|| collection_parts(&program)).flatten().map(Arc::new);
                let mut orders = HashMap::new();
                if options.optimize {
                    orders = crate::planner::plan(&mut program, declarations, without_indexes);
                    optimize(&mut program);
                }
                let sortings =
                    orders.into_iter().map(|(operator, keys)| (operator, Sorting::without_places(keys))).collect();
                Ok(Self {
                    query: Query::from_program(program),
                    sortings,
                    sources,
                    document_parts,
                    collection_parts,
                    traits,
                })
            })
        })
    }

    /// The query to run, with a resolver that has [`crate::shards::Shards`].
    #[must_use]
    pub const fn query(&self) -> &Query {
        &self.query
    }

    /// How to sort the result that an operator delivers; `None` if it is in document order.
    #[must_use]
    pub fn sorting(&self, operator: usize) -> Option<&Sorting> {
        self.sortings.get(&operator).filter(|sorting| sorting.keys() > 0)
    }

    /// What the query reads.
    #[must_use]
    pub const fn sources(&self) -> Sources {
        self.sources
    }

    /// What the query needs of the documents that it gets from `fn:doc`; `None`: perhaps all.
    #[must_use]
    pub const fn document_parts(&self) -> Option<&Arc<Parts>> {
        self.document_parts.as_ref()
    }

    /// What the query needs of the documents that it gets from `fn:collection`; `None`: perhaps all.
    #[must_use]
    pub const fn collection_parts(&self) -> Option<&Arc<Parts>> {
        self.collection_parts.as_ref()
    }

    /// Whether the query could tell that a document which it no longer holds has been loaded a second time.
    #[must_use]
    pub const fn generates_ids(&self) -> bool {
        self.traits.generates_ids
    }

    /// Whether the result can begin with a `rest:response` element that the query has constructed.
    #[must_use]
    pub const fn may_respond(&self) -> bool {
        self.traits.responds
    }

    /// Whether the query calls `fn:collection` anywhere, or runs a stylesheet that might.
    #[must_use]
    pub const fn mentions_collections(&self) -> bool {
        self.traits.mentions_collections || self.traits.transforms
    }

    /// Adds line and column to an error of a delivered fragment.
    #[must_use]
    pub fn locate(&self, error: Box<Error>) -> Box<Error> {
        self.query.program().locate(error, 0)
    }

    /// The operators of the query, with the expressions that connect them. Parameters are computed in `context`, whose
    /// resolver should find nothing, so that no document is read.
    pub fn operators(&self, context: &DynamicContext) -> Result<Vec<PlanLine>> {
        let program = self.query.program();
        guarded(|| {
            let evaluator = Evaluator::new(Arc::new(context.clone()), program.clone());
            let mut tree = OperatorTree {
                evaluator,
                env: Env::new(program.slots, None),
                known: HashSet::new(),
                lines: Vec::new(),
            };
            tree.plan(&program.body, 0);
            let declarations = Declarations::of(program);
            let mut reached = declarations.reach(&program.body, Reached::default());
            while let Some(declaration) = reached.pending.pop() {
                let Some(body) = declarations.body(declaration) else { continue };
                let (title, slots) = match declaration {
                    Declaration::Function(index) => {
                        let function = &program.functions[index];
                        let name = function.name.as_ref().map(phoenixmldb_xdm::QName::lexical).unwrap_or_default();
                        (format!("function {name}#{}", function.params.len()), function.slots)
                    }
                    Declaration::Variable(index) => {
                        let global = &program.globals[index];
                        (
                            format!("variable ${}", global.name.lexical()),
                            global.value.as_ref().map_or(0, |(_, slots)| *slots),
                        )
                    }
                };
                tree.in_frame(slots, |tree| tree.labelled(&title, body, 0));
                reached = declarations.reach(body, reached);
            }
            Ok(tree.lines)
        })
    }
}

fn has_operator(plan: &Plan) -> bool {
    let mut found = false;
    each_plan(plan, &mut |plan| found |= matches!(plan.op, Op::Scan(_)));
    found
}

struct OperatorTree {
    evaluator: Evaluator,
    env: Env,
    /// The slots whose values are known without running the query.
    known: HashSet<Slot>,
    lines: Vec<PlanLine>,
}

impl OperatorTree {
    fn line(&mut self, depth: usize, text: impl Into<String>) {
        self.lines.push(PlanLine { depth, text: text.into(), operator: None });
    }

    fn in_frame(&mut self, slots: usize, describe: impl FnOnce(&mut Self)) {
        let env = std::mem::replace(&mut self.env, Env::new(slots, None));
        let known = std::mem::take(&mut self.known);
        describe(self);
        (self.env, self.known) = (env, known);
    }

    fn labelled(&mut self, label: &str, plan: &Plan, depth: usize) {
        if has_operator(plan) {
            self.line(depth, label);
            self.plan(plan, depth + 1);
        }
    }

    fn is_known(&self, plan: &Plan) -> bool {
        dependencies(plan).free.iter().all(|slot| self.known.contains(slot))
    }

    fn binding(&mut self, slot: Slot, value: &Plan, depth: usize) {
        self.labelled("let", value, depth);
        if self.is_known(value)
            && let Ok(Some(value)) = self.evaluator.speculate(value, &mut self.env)
        {
            self.env.slots[slot] = value;
            self.known.insert(slot);
        }
    }

    fn plan(&mut self, plan: &Plan, depth: usize) {
        if !has_operator(plan) {
            return;
        }
        deeper(|| match &plan.op {
            Op::Let(slot, _, value, body) => {
                self.binding(*slot, value, depth);
                self.plan(body, depth);
            }
            Op::Flwor(clauses, result) | Op::Quantified(_, clauses, result) => {
                clauses.iter().for_each(|clause| self.clause(clause, depth));
                self.labelled("return", result, depth);
            }
            Op::Scan(scan) => {
                let (what, remote) = match &scan.mode {
                    Mode::Items if scan.access.keys.is_empty() => ("scan", None),
                    Mode::Items => ("lookup", None),
                    Mode::Partial(Shape::Distinct, remote) => ("distinct values", remote.as_ref()),
                    Mode::Partial(Shape::Values, remote) => ("values", remote.as_ref()),
                    Mode::Partial(Shape::Rows(_), remote) => ("rows", remote.as_ref()),
                    Mode::Partial(Shape::Columns(columns), remote)
                        if columns.len() > 1 || columns[0] != crate::shards::Column::Listed =>
                    {
                        ("partial groups", remote.as_ref())
                    }
                    Mode::Partial(_, remote) => ("partial aggregate", remote.as_ref()),
                    Mode::Page(page) => {
                        let remote = page.tuple_remote.as_ref().or(page.remote.as_ref());
                        (if page.order.is_empty() { "page" } else { "sorted page" }, remote)
                    }
                };
                self.operator(what, &scan.access, remote, depth);
                if remote.is_none_or(|remote| !remote.fragment.joined().is_empty())
                    || matches!(scan.mode, Mode::Page(_))
                {
                    self.plan(&scan.body, depth + 1);
                }
            }
            Op::Deliver(delivery) => {
                let what = if delivery.sort_keys == 0 { "merge in document name order" } else { "sort" };
                self.operator(what, &delivery.access, Some(&delivery.remote), depth);
                if !delivery.remote.fragment.joined().is_empty() {
                    self.labelled("if few documents match, or the broadcast is too large", &delivery.otherwise, depth);
                }
            }
            Op::Choose(choice) => match &choice.test {
                Test::Succeeds(_, partial) => {
                    self.plan(partial, depth);
                    self.line(depth, "combine the groups");
                    self.plan(&choice.then, depth);
                }
                Test::Few(_) | Test::Smaller(..) => {
                    let test = match &choice.test {
                        Test::Smaller(one, other) => format!("if {one} is smaller than {other}"),
                        _ => "if few documents match".to_owned(),
                    };
                    self.labelled(&test, &choice.then, depth);
                    self.labelled("otherwise", &choice.otherwise, depth);
                }
            },
            Op::Prefetch(prefetch) => self.plan(&prefetch.input, depth),
            Op::Closure(function, _) => {
                self.in_frame(function.slots, |tree| {
                    function.body.iter().for_each(|body| tree.labelled("inline function", body, depth))
                });
            }
            Op::CallBuiltin(builtin, arguments, _) if std::ptr::eq(builtin.entry, &raw const placeholders::CHECK) => {
                self.plan(&arguments[0], depth);
            }
            Op::Memo(.., operand) | Op::Convert(operand, _) => self.plan(operand, depth),
            op => {
                let text = match op {
                    Op::Construct(construct, _) => constructor(construct),
                    Op::Path(..) => "path".to_owned(),
                    Op::Filter(..) => "filter".to_owned(),
                    op => label(op),
                };
                self.line(depth, text);
                children(op, &mut |child, _| self.plan(child, depth + 1));
            }
        });
    }

    fn clause(&mut self, clause: &Clause, depth: usize) {
        let label = match clause {
            Clause::Let { slot, value, .. } => return self.binding(*slot, value, depth),
            Clause::Join(join) => return self.labelled("for each", &join.input, depth),
            Clause::For { .. } | Clause::Window(_) => "for each",
            Clause::Where(_) | Clause::Count(_) => "where",
            Clause::OrderBy { .. } => "order by",
            Clause::GroupBy { .. } => "group by",
        };
        if matches!(clause, Clause::OrderBy { .. } | Clause::GroupBy { .. }) {
            self.line(depth, format!("{label}, on the coordinator"));
        }
        clause_children(clause, Scope::Once, &mut |child, _| self.labelled(label, child, depth));
    }

    fn operator(&mut self, what: &str, access: &Access, remote: Option<&Remote>, depth: usize) {
        let argument = if let Collection::Call(argument, _) = &access.collection { argument.as_ref() } else { None };
        let is_named = argument.is_none_or(|argument| self.is_known(argument));
        let name = match is_named.then(|| self.evaluator.collection_of(access, &mut self.env).ok()).flatten() {
            Some(Some(name)) => name,
            Some(None) => "the default container".to_owned(),
            None => "a computed collection".to_owned(),
        };
        let mut details = Vec::new();
        match (remote, &access.filter) {
            (Some(remote), _) => {
                details.push(format!("on the shards: {}", remote.fragment.summary()));
                let keyed = remote.keyed.iter().filter(|_| access.keys.len() == 1);
                details.extend(keyed.map(|keyed| format!("for many keys at once: {}", keyed.fragment.summary())));
                for (index, joined) in remote.fragment.joined().iter().enumerate() {
                    let how = if *joined == name {
                        "the documents of the same shard, if it is joined on its shard key"
                    } else {
                        "broadcast to each node, unless it is co-located or too large"
                    };
                    details.push(format!("joined{}: {joined}, {how}", index + 1));
                }
            }
            (None, Some(filter)) => details.push(format!("filter on the shards: {}", filter.fragment.summary())),
            (None, None) => details.push("no filter: all documents are streamed to the coordinator".to_owned()),
        }
        if let (None, Some(semi_join)) = (remote, &access.semi_join) {
            details.push(format!("semi-join, if the other input is smaller: {}", semi_join.fragment.summary()));
        }
        let sent = remote.or(access.filter.as_ref());
        let parameters = sent.iter().flat_map(|remote| &remote.parameters).map(|parameter| &parameter.value);
        let probes = access.keys.iter().map(|key| &key.probe).filter(|_| remote.is_none());
        let is_known =
            is_named && parameters.clone().chain(probes).all(|plan| self.is_known(plan) && !has_operator(plan));
        let request = match remote {
            _ if !is_known => None,
            Some(remote) => self.evaluator.request(access, remote, &mut self.env).ok().flatten(),
            None => self.evaluator.filter_request(access, &mut self.env).ok(),
        };
        let operator = Some(OperatorLine { id: access.id, details, request });
        self.lines.push(PlanLine { depth, text: format!("{name}: {what}"), operator });
        parameters.for_each(|parameter| self.labelled("parameter", parameter, depth + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::NoResolver;
    use phoenixmldb_xdm::atomic::Moment;

    /// The operators of a query, with their fragments.
    fn described(query: &str, options: &Options) -> String {
        let planned = PlannedQuery::compile(query, options, &NoResolver).unwrap();
        let lines = planned.operators(&DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))).unwrap();
        let details = lines.iter().filter_map(|line| line.operator.as_ref()).map(|line| line.details.join("\n"));
        details.map(|details| format!("operator: {details}\n")).collect::<Vec<_>>().concat()
    }

    #[test]
    fn without_the_optimizer_a_query_has_no_operators() {
        let query = "count(collection('c')/p[@n = 1])";
        assert_ne!(described(query, &Options::default()), "");
        assert_eq!(described(query, &Options { optimize: false, ..Options::default() }), "");
    }

    #[test]
    fn a_search_with_options_in_variables_runs_on_the_shards() {
        let query = "declare variable $q external; declare variable $options external; \
                     declare function local:find($q as xs:string?, $options as map(*)) { \
                         for $p score $s in collection('c')/p[ft:contains(., $q, $options)] \
                         order by $s descending return string($p) }; \
                     subsequence(local:find($q, $options), 1, 10)";
        let plan = described(query, &Options::default());
        assert!(plan.contains("statistics(") && plan.contains("relevance("), "{plan}");
    }

    #[test]
    fn a_uuid_is_not_computed_once_for_all_documents() {
        for call in ["dbxml:uuid()", "local:id()"] {
            let query = format!(
                "declare function local:id() as xs:string {{ dbxml:uuid() }}; \
                 for $p in collection('c')/p return concat($p, 'marker', {call})"
            );
            let plan = described(&query, &Options::default());
            assert!(!plan.contains("marker"), "{plan}");
        }
    }

    #[test]
    fn shards_evaluate_full_text_conditions() {
        let query = "count(collection('c')/p[. contains text 'word'])";
        let planned = PlannedQuery::compile(query, &Options::default(), &NoResolver).unwrap();
        let lines = planned.operators(&DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))).unwrap();
        let mut details = lines.iter().filter_map(|line| line.operator.as_ref()).flat_map(|line| &line.details);
        assert!(details.any(|detail| detail.contains("select(")), "{lines:?}");
    }
}
