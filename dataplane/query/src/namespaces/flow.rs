//! Finds the name tests of a main module that may be applied to nodes whose container the text does not name.
//!
//! Other tests mean the same whichever containers the query reads, so they must not make it fail. The analysis is a
//! graph of where nodes can go. It tells functions and variables apart by their local names, and so errs towards
//! finding too much.

use crate::namespaces::names::{constructed_prefix, named_container, tested_prefixes};
use phoenixmldb_xdm::Str;
use phoenixmldb_xquery::syntax::ast::{
    ArrowTarget, AxisStep, BinaryOp, ComputedName, DeclarationKind, Expr, ExprKind, Module, Name, NameTest, NodeTest,
    Param,
};
use std::collections::{BTreeSet, HashMap, HashSet};

/// The standard functions whose result can contain the nodes of their arguments, or other nodes of the same trees.
const PASS_NODES_ON: &str = "apply element-with-id exactly-one filter fold-left fold-right for-each for-each-pair head \
    id idref innermost insert-before one-or-more outermost remove reverse root sort subsequence tail trace transform \
    unordered zero-or-one";

/// Something that can hold nodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Holder<'a> {
    /// The containers in question.
    Source,
    Value(*const Expr),
    /// A variable within the declaration, or the query body, that has this root.
    Local(*const Expr, &'a str),
    Global(&'a str),
    Parameter(&'a str, usize),
    Result(&'a str),
    /// Whatever may be passed to a function item.
    Arguments,
    InitialContext,
}

fn value<'a>(expr: &Expr) -> Holder<'a> {
    Holder::Value(expr)
}

/// The modules whose calls of `collection` and `doc` are the source of the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    MainModule,
    Libraries,
}

struct Test<'a> {
    input: Holder<'a>,
    prefix: Str,
    local: Option<&'a str>,
}

#[derive(Default)]
struct Graph<'a> {
    /// Where the nodes of each holder go, and whether a constructor copies them on the way.
    edges: HashMap<Holder<'a>, Vec<(Holder<'a>, bool)>>,
    tests: Vec<Test<'a>>,
    /// The arity of each declared function; the largest if there are several.
    functions: HashMap<&'a str, usize>,
    /// Their names as written, because `local:get` must not hide `map:get`.
    function_names: HashSet<String>,
    /// The local names of element constructors.
    constructed: HashSet<&'a str>,
    /// The prefixes in casts to `xs:QName`, and the arguments of `node-name` that they may be compared with.
    qnames: Vec<Str>,
    named: Vec<Holder<'a>>,
}

/// Adds one declaration, or the query body, to the graph.
struct Walk<'g, 'a> {
    graph: &'g mut Graph<'a>,
    root: &'a Expr,
    is_main: bool,
    /// Whether reads through a computed name count, and whether the others do.
    counts_computed: bool,
    counts_literal: bool,
    /// Expressions with their focus.
    pending: Vec<(&'a Expr, Holder<'a>)>,
}

impl<'a> Graph<'a> {
    fn flow(&mut self, from: Holder<'a>, to: Holder<'a>) {
        self.edges.entry(from).or_default().push((to, false));
    }

    fn reached(&self, includes_copies: bool) -> HashSet<Holder<'a>> {
        let mut reached = HashSet::from([Holder::Source]);
        let mut pending = vec![Holder::Source];
        while let Some(from) = pending.pop() {
            let edges = self.edges.get(&from).into_iter().flatten().filter(|(_, is_copy)| includes_copies || !is_copy);
            pending.extend(edges.map(|(to, _)| *to).filter(|to| reached.insert(*to)));
        }
        reached
    }
}

impl<'a> Walk<'_, 'a> {
    fn bind(&mut self, from: Holder<'a>, variable: &'a Name) {
        self.graph.flow(from, Holder::Local(self.root, &variable.local));
    }

    fn gather(&mut self, operands: impl IntoIterator<Item = &'a Expr>, to: Holder<'a>) {
        operands.into_iter().for_each(|operand| self.graph.flow(value(operand), to));
    }

    fn test(&mut self, input: Holder<'a>, prefixes: impl IntoIterator<Item = Str>, local: Option<&'a str>) {
        if self.is_main {
            self.graph.tests.extend(prefixes.into_iter().map(|prefix| Test { input, prefix, local }));
        }
    }

    /// Each step is the focus of the next one. Returns the last.
    fn chain(&mut self, steps: Vec<&'a Expr>, mut focus: Holder<'a>) -> Holder<'a> {
        for step in steps {
            self.pending.push((step, focus));
            focus = value(step);
        }
        focus
    }

    /// `arguments` is `None` for a reference to the function.
    fn call(&mut self, expr: &'a Expr, name: &'a Name, arguments: Option<&[&'a Expr]>, focus: Holder<'a>) {
        let (own, local) = (value(expr), name.local.as_str());
        let given = arguments.unwrap_or_default();
        if let Some(arity) = self.graph.functions.get(local).copied() {
            self.graph.flow(Holder::Result(local), own);
            for position in 0..arity {
                // A placeholder shifts the positions, and lets a dynamic call supply the argument.
                let parameter = Holder::Parameter(local, position);
                if given.len() == arity {
                    self.graph.flow(value(given[position]), parameter);
                } else {
                    self.graph.flow(Holder::Arguments, parameter);
                }
            }
        }
        match local {
            "collection" | "doc" | "doc-at" => {
                let is_literal = |uri: &&Expr| {
                    matches!(uri.kind, ExprKind::String(_)) || named_container(uri, local == "collection").is_some()
                };
                let is_default = matches!(&expr.kind, ExprKind::Call { args, .. } if args.is_empty());
                let is_named = is_default || given.first().is_some_and(is_literal);
                if self.counts_literal || self.counts_computed && !is_named {
                    self.graph.flow(Holder::Source, own);
                }
            }
            "function-lookup" | "load-xquery-module" => self.graph.flow(Holder::Source, own),
            "node-name" if self.is_main => self.graph.named.push(given.first().map_or(focus, |node| value(node))),
            "deep-equal" if given.len() >= 2 => {
                self.test(value(given[0]), constructed_prefix(given[1]), None);
                self.test(value(given[1]), constructed_prefix(given[0]), None);
            }
            "root" | "id" | "idref" | "element-with-id" => self.graph.flow(focus, own),
            _ => {}
        }
        let is_standard = name.prefix().is_none_or(|prefix| matches!(prefix.as_str(), "fn" | "xs"));
        let is_declared = self.graph.function_names.contains(&name.to_string());
        if is_declared || !is_standard || PASS_NODES_ON.split(' ').any(|it| it == local) {
            self.gather(given.iter().copied(), Holder::Arguments);
            if !is_declared {
                self.gather(given.iter().copied(), own);
            }
        }
    }

    fn construct(&mut self, expr: &'a Expr, name: Option<&'a Name>) {
        self.graph.constructed.extend(name.map(|name| name.local.as_str()));
        for operand in expr.operands() {
            self.graph.edges.entry(value(operand)).or_default().push((value(expr), true));
        }
    }

    fn visit(&mut self, expr: &'a Expr, focus: Holder<'a>) {
        let (own, operands) = (value(expr), expr.operands());
        let mut inner_focus = focus;
        match &expr.kind {
            ExprKind::Path(_) | ExprKind::SimpleMap(_) => {
                let last = self.chain(operands, focus);
                return self.graph.flow(last, own);
            }
            ExprKind::Filter { base, .. } | ExprKind::TransformWith { input: base, .. } => {
                self.graph.flow(value(base), own);
                self.pending.push((base, focus));
                return self.pending.extend(operands[1..].iter().map(|operand| (*operand, own)));
            }
            ExprKind::Step(AxisStep { test, .. }) => {
                let local = if let NodeTest::Name(NameTest::Name(name)) = test { Some(&*name.local) } else { None };
                self.test(focus, tested_prefixes(expr), local);
                self.graph.flow(focus, own);
                inner_focus = own;
            }
            ExprKind::ContextItem | ExprKind::UnaryLookup(_) => self.graph.flow(focus, own),
            ExprKind::Variable(name) => {
                self.graph.flow(Holder::Local(self.root, &name.local), own);
                self.graph.flow(Holder::Global(&name.local), own);
            }
            ExprKind::Call { name, .. } | ExprKind::Arrow { target: ArrowTarget::Name(name), .. } => {
                self.graph.qnames.extend(constructed_prefix(expr).filter(|_| self.is_main));
                self.call(expr, name, Some(&operands), focus);
            }
            ExprKind::FunctionRef { name, .. } => self.call(expr, name, None, focus),
            ExprKind::DynamicCall { .. } | ExprKind::InvokeUpdating { .. } | ExprKind::Arrow { .. } => {
                self.gather(operands.iter().copied(), Holder::Arguments);
                self.gather(operands.iter().copied(), own);
            }
            ExprKind::InlineFunction(function) => {
                function.params.iter().for_each(|parameter| self.bind(Holder::Arguments, &parameter.name));
                self.graph.flow(value(&function.body), own);
            }
            ExprKind::Flwor { clauses, result } => {
                for clause in clauses {
                    for (input, variable) in clause.operands().first().into_iter().cycle().zip(clause.variables()) {
                        self.bind(value(input), variable);
                    }
                }
                self.graph.flow(value(result), own);
            }
            ExprKind::Quantified { bindings, .. } => {
                bindings.iter().for_each(|binding| self.bind(value(&binding.input), &binding.variable));
            }
            ExprKind::CopyModify { bindings, result, .. } => {
                bindings.iter().for_each(|(variable, original)| self.bind(value(original), variable));
                self.graph.flow(value(result), own);
            }
            ExprKind::Typeswitch { operand, .. } => {
                self.test(value(operand), tested_prefixes(expr), None);
                expr.variables().into_iter().for_each(|variable| self.bind(value(operand), variable));
                self.gather(operands[1..].iter().copied(), own);
            }
            ExprKind::InstanceOf(operand, _) => self.test(value(operand), tested_prefixes(expr), None),
            ExprKind::If { .. } | ExprKind::Switch { .. } => self.gather(operands[1..].iter().copied(), own),
            ExprKind::DirectElement(element) => self.construct(expr, Some(&element.name)),
            ExprKind::ComputedElement { name: ComputedName::Name(name), .. } => self.construct(expr, Some(name)),
            ExprKind::ComputedElement { .. } | ExprKind::ComputedDocument(_) => self.construct(expr, None),
            ExprKind::CastAs(..) => self.graph.qnames.extend(constructed_prefix(expr).filter(|_| self.is_main)),
            ExprKind::Binary(operator, ..) if !matches!(operator, BinaryOp::Intersect | BinaryOp::Except) => {}
            ExprKind::And(_) | ExprKind::Or(_) | ExprKind::Concat(_) | ExprKind::StringConstructor(_) => {}
            _ => self.gather(operands.iter().copied(), own),
        }
        self.pending.extend(operands.into_iter().map(|operand| (operand, inner_focus)));
    }
}

/// The expressions at the top of a module, each with its parameters and with where its value goes.
fn roots(module: &Module) -> impl Iterator<Item = (&Expr, &[Param], Holder<'_>)> {
    let declared = module.prolog.iter().filter_map(|declaration| match &declaration.kind {
        DeclarationKind::Variable(it) => Some((it.value.as_ref()?, &[][..], Holder::Global(&it.name.local))),
        DeclarationKind::Function(it) => Some((it.body.as_ref()?, &it.params[..], Holder::Result(&it.name.local))),
        DeclarationKind::ContextItem(it) => Some((it.value.as_ref()?, &[][..], Holder::InitialContext)),
        _ => None,
    });
    declared.chain(module.body().map(|body| (body, &[][..], value(body))))
}

/// The prefixes with which the main module, which is among `modules`, may test the nodes that `reader` gets.
pub(super) fn exposed_prefixes(modules: &[Module], reader: Reader) -> BTreeSet<Str> {
    let mut graph = Graph::default();
    for declaration in modules.iter().flat_map(|module| &module.prolog) {
        if let DeclarationKind::Function(function) = &declaration.kind {
            let arity = graph.functions.entry(&function.name.local).or_default();
            *arity = function.params.len().max(*arity);
            graph.function_names.insert(function.name.to_string());
        }
    }
    for module in modules {
        let is_main = module.body().is_some();
        let counts_computed = is_main == (reader == Reader::MainModule);
        // With another base URI, a literal does not name the container that it seems to.
        let has_base = module.prolog.iter().any(|it| matches!(it.kind, DeclarationKind::BaseUri(_)));
        let counts_literal = counts_computed && (has_base || !is_main);
        for (root, parameters, holder) in roots(module) {
            graph.flow(value(root), holder);
            let pending = vec![(root, Holder::InitialContext)];
            let mut walk = Walk { graph: &mut graph, root, is_main, counts_computed, counts_literal, pending };
            if let Holder::Result(name) = holder {
                for (position, parameter) in parameters.iter().enumerate() {
                    walk.bind(Holder::Parameter(name, position), &parameter.name);
                }
            }
            while let Some((expr, focus)) = walk.pending.pop() {
                walk.visit(expr, focus);
            }
        }
    }
    let (stored, copied) = (graph.reached(false), graph.reached(true));
    // Among copies, a name that the query constructs is taken to mean its own element.
    let is_exposed = |test: &&Test<'_>| {
        stored.contains(&test.input)
            || copied.contains(&test.input) && !test.local.is_some_and(|local| graph.constructed.contains(local))
    };
    let compares_names = graph.named.iter().any(|node| stored.contains(node));
    let compared = graph.qnames.iter().filter(|_| compares_names);
    graph.tests.iter().filter(is_exposed).map(|test| &test.prefix).chain(compared).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xquery::syntax::parse_module;

    fn is_exposed(texts: &[&str], reader: Reader) -> bool {
        let modules = Vec::from_iter(texts.iter().map(|text| parse_module(text, None).unwrap()));
        exposed_prefixes(&modules, reader).contains("")
    }

    #[test]
    fn a_name_test_is_found_wherever_the_nodes_go() {
        for query in [
            "collection($c)[not(x)]",
            "doc($c)/*[/x]",
            "($c => collection() => head() => root()) ! x",
            "for $d at $n in collection($c) let $e := $d/* group by $k := 1 return $e//x",
            "for tumbling window $w in collection($c) start $s when $s/x return 1",
            "some $d in (if (1) then collection($c) else ()) satisfies $d/x",
            "copy $d := doc($c) modify delete node $d/x return $d",
            "doc($c) transform with { delete node x }",
            "typeswitch (doc($c)/*) case element(x) return 1 default return 2",
            "typeswitch (doc($c)) case $d as node() return $d/x default return 2",
            "doc($c)/* instance of element(x)",
            "doc($c)/*[node-name() = xs:QName('x')]",
            "deep-equal(doc($c)/*, <x/>)",
            "<all>{ collection($c) }</all>/x",
            "map { 1: [collection($c)] }?1?*/x",
            "filter(collection($c), function($d) { $d/x })",
            "collection#1('a')/x, 1",
            "collection(?)('a')/x",
            "declare variable $all := collection($c); declare function local:f() { $all/x }; 1",
            "declare function local:f($n, $d) { $d/x }; local:f(1, doc($c))",
            "declare function local:f($n, $d) { $d/x }; for-each(doc($c), local:f(1, ?))",
            "declare function local:f($d) { $d }; local:f(doc($c))/x",
            "declare function local:get() { 1 }; map:get(map { 1: doc($c) }, 1)/x",
            "declare context item := doc($c); x",
            "declare base-uri 'phoenixmldb:///b/'; doc('a/1.xml')/x",
            "m:first(collection($c))/x",
        ] {
            assert!(is_exposed(&[query], Reader::MainModule), "{query}");
        }
    }

    #[test]
    fn a_name_test_on_other_nodes_is_harmless() {
        for query in [
            "<r>{ count(collection($c)) }</r>",
            "for $c in doc('settings/all.xml')//name return count(collection($c))",
            "collection('a')/x[@id = collection($c)/*/@ref]/y",
            "collection()/x, doc('a/' || $n)/x, doc($c)/*:x",
            "let $rows := collection($c) ! <row><n>1</n>{ *:title }</row> return $rows[n > 0]",
            "parse-xml($text)/x, collection($c)",
            "if (collection($c)) then error(xs:QName('full')) else ()",
            "<same>{ deep-equal(doc($c), doc($d)) }</same>",
            "declare function local:f($s, $d) { $s/x, count($d) }; local:f(doc('a/1.xml'), doc($c))",
        ] {
            assert!(!is_exposed(&[query], Reader::MainModule), "{query}");
        }
    }

    #[test]
    fn a_library_exposes_only_the_stored_nodes_that_it_returns() {
        let library = "module namespace m = 'urn:m'; declare variable $m:all := collection('a');
            declare function m:all() { $m:all };
            declare function m:count() { count($m:all/x) };
            declare function m:report() { <report>{ for $d in m:all() return <row>{ $d/* }</row> }</report> };";
        for (query, expected) in [
            ("m:all()/x", true),
            ("$m:all/x", true),
            ("m:report()/row/x", true),
            ("m:report()/row", false),
            ("for $d in collection('b') return $d/x[. = m:count()]", false),
        ] {
            assert_eq!(is_exposed(&[query, library], Reader::Libraries), expected, "{query}");
        }
    }
}
