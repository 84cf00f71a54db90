//! Which parts of its documents a query or fragment reads.
//!
//! ```text
//!  avg of $documents//order/total                       order: that it is there; total: with its content
//!  for $o in $documents//order group by $o/@country …   order: that it is there; @country
//! ```
//!
//! A shard can keep these parts of all documents side by side in one tree, a projection, and run the fragment on that
//! tree instead of on each document (Marian and Siméon, "Projecting XML Documents", VLDB 2003). A query that calls
//! `doc()` has parts in the same way, so that a large document need not be read whole. One that calls `collection()`
//! has them so that it can hold many documents.
//!
//! Soundness: the query reads only these parts (`usage.rs`). A fragment also gives only values, and never tells one
//! document node from another, because all documents of a projection share one root.

use super::combine::Combine;
use super::document_query::{Compiled, DocumentQuery};
use super::nodes::{Conversion, Scope, standard_call};
use super::pragmas::is_without_indexes;
pub use super::projected_trees::TreeProjector;
use super::reduction::Reduction;
pub use super::usage::Parts;
use super::usage::{Reading, Usage};
use crate::compile::plan::{Clause, Op, Plan, Program};
use crate::stack::for_tree;

/// How a fragment runs on a projection.
#[derive(Clone, Debug)]
pub struct Projected {
    /// What the projection must have.
    pub parts: Parts,
    /// What to run, and what its results are.
    pub run: Run,
}

/// What a shard runs on a projection, in place of the fragment on each document.
#[derive(Clone, Debug)]
pub enum Run {
    /// The fragment itself: an aggregate, or one with [`Reduction::Merge`].
    Fragment,
    /// For [`Reduction::Distinct`]: this query, which gives the nodes whose distinct values the fragment asks for.
    Nodes(DocumentQuery),
    /// For [`Reduction::First`]: this query, which gives the sorted tuples of the fragment. Each has one more member, a
    /// node of its document.
    Tuples(DocumentQuery),
}

/// `None`: the fragment may need other parts of the documents, or all.
pub(super) fn projected(compiled: &Compiled, reduction: &Reduction) -> Option<Projected> {
    let body = &compiled.program.body;
    let mut usage = Usage::new(&compiled.program, Reading::Fragment(compiled.documents));
    let mut scope = Scope::new(compiled.documents);
    let mut gives_nodes = |plan: &Plan| scope.items(plan).is_some_and(|items| items.conversion == Conversion::Node);
    let replaced = match (reduction, &body.op) {
        (Reduction::None, _) => Combine::of(body).and_then(|_| usage.read(body)).map(|()| None)?,
        (Reduction::Merge, _) => tuples(&mut usage, body).map(|()| None)?,
        (Reduction::Distinct, Op::SimpleMap(values, _)) => {
            let ("distinct-values", [nodes]) = standard_call(values)? else { return None };
            usage.read(nodes).filter(|()| gives_nodes(nodes))?;
            Some(nodes.clone())
        }
        (Reduction::First(..), Op::Flwor(clauses, result)) => {
            tuples(&mut usage, body)?;
            let node = clauses.iter().find_map(|clause| match clause {
                Clause::For { slot, input, .. } if gives_nodes(input) => Some(Plan::from(Op::Local(*slot))),
                _ => None,
            })?;
            let Op::SquareArray(members) = &result.op else { return None };
            let members = members.iter().cloned().chain([node]).collect();
            Some(Plan::from(Op::Flwor(clauses.clone(), Box::new(Plan::from(Op::SquareArray(members))))))
        }
        _ => return None,
    };
    if usage.tells_documents_apart {
        return None;
    }
    let run = match replaced.map(|body| compiled.with_body(body).optimized()) {
        None => Run::Fragment,
        Some(query) if matches!(reduction, Reduction::Distinct) => Run::Nodes(query),
        Some(query) => Run::Tuples(query),
    };
    Some(Projected { parts: usage.parts.in_order(), run })
}

/// Walks an expression that gives arrays of keys or partial results. The last member of each only identifies the
/// document, or its items are counted.
fn tuples(usage: &mut Usage<'_>, plan: &Plan) -> Option<()> {
    match &plan.op {
        Op::Let(slot, declared, value, body) => {
            usage.bind(*slot, declared.as_ref(), value)?;
            tuples(usage, body)
        }
        Op::Flwor(clauses, result) => {
            usage.clauses(clauses)?;
            tuples(usage, result)
        }
        Op::SquareArray(members) => {
            let (last, values) = members.split_last()?;
            values.iter().try_for_each(|value| usage.read(value))?;
            usage.walk(last).map(drop)
        }
        _ => None,
    }
}

/// What a main module reads of the documents that it gets from `doc()`. The program must not be optimized. `None`: it
/// may need all of them, reads nothing in them, reads documents in another way too, or has the comment that turns
/// indexes off.
pub(crate) fn document_parts(program: &Program) -> Option<Parts> {
    if program.context_item.is_some() || program.modules.iter().any(|(_, text)| is_without_indexes(text)) {
        return None;
    }
    let mut usage = Usage::new(program, Reading::Doc);
    for_tree(|| usage.read(&program.body))?;
    (!usage.parts.is_empty()).then(|| usage.parts.in_order())
}

/// What a main module reads of the documents that it gets from `collection()`. The program must not be optimized. `None`:
/// it may need all of them, or reads documents in another way too.
pub(crate) fn collection_parts(program: &Program) -> Option<Parts> {
    if program.context_item.is_some() || program.updating {
        return None;
    }
    let mut usage = Usage::new(program, Reading::Collections);
    for_tree(|| usage.read(&program.body))?;
    Some(usage.parts.in_order())
}

#[cfg(test)]
mod tests {
    use super::super::analyzed;
    use super::*;
    use crate::compile::compile_program;
    use crate::{DynamicContext, NoResolver, Options};
    use phoenixmldb_xdm::atomic::Moment;
    use phoenixmldb_xdm::{Node, ParseOptions, QName, Sequence, parse_xml};
    use std::sync::Arc;

    /// Parts as `places; contents; attributes`.
    fn shown(Parts { places, contents, attributes, .. }: &Parts) -> String {
        let list = |names: &[QName]| names.iter().map(QName::to_string).collect::<Vec<_>>().join(" ");
        format!("{}; {}; {}", list(places), list(contents), list(attributes))
    }

    fn of(fragment: &str) -> Option<String> {
        analyzed(fragment).projected.map(|projected| shown(&projected.parts))
    }

    #[test]
    fn fragments_name_the_parts_that_they_need() {
        for (fragment, parts) in [
            ("count($D//order)", "order; ; "),
            ("(#merge #) { [(let $v := data($D//order/total) return (count($v), sum($v))), ()] }", "order; total; "),
            ("count($D//order[total > 1000])", "order; total; "),
            ("count($D/order[item[2]/@n = 'x'])", "item order; ; n"),
            ("max($D//order/total/text())", "order; total; "),
            ("sum($D//order/xs:decimal(total), ())", "order; total; "),
            ("(#distinct #) { distinct-values($D//order/customerId) ! [., ()] }", "order; customerId; "),
            ("declare namespace p = 'u'; exists($D/p:a[@p:b])", "Q{u}a; ; Q{u}b"),
            ("declare default element namespace 'u'; exists($D/a[@b])", "Q{u}a; ; b"),
            (
                "(#merge #) { for $o in $D//order group by $c := string($o/to/@country) return [$c, count($o), head($o)] }",
                "order to; ; country",
            ),
            (
                "(#merge #) { for $o in $D//order let $t := $o/total/number() where $o/@id group by $c := $o/customer \
                 return [$c, sum($t), count($o/item), head($o)] }",
                "item order; customer total; id",
            ),
            (
                "(#first 1 #) { for $o in $D//order order by xs:decimal($o/total), $o/@id \
                 return [xs:decimal($o/total), $o/@id, ($o/to, string($o/@n))] }",
                "order to; total; id n",
            ),
            ("sum($D/*/total, ())", "; total; "),
            ("sum($D/*/*:line[@kind = 'a']/*//price, ())", "; price; kind"),
            ("count($D//*[@id = 'x'])", "; ; id"),
            ("count($D/*[local-name() = 'a']/b[1])", "b; ; "),
            ("sum($D/order/*[@k = 'x'], ())", "; order; k"),
            ("count($D/order/*)", "; order; "),
            ("count($D/order/*[2]/b)", "; order; "),
            ("count($D/order[note contains text 'red'])", "order; note; "),
            ("count($D/order[@c = $J/c[../x]/@id])", "order; ; c"),
            ("declare function local:f($o) as xs:double { $o/total }; max($D/order/local:f(.))", "order; total; "),
            ("count($D//a/ancestor::b)", "a; ; "),
            ("max($D//a/parent::b)", "a; b; "),
            ("max($D//a/ancestor::*[2]/@n)", "a; ; n"),
            ("count($D//a/root())", "a; ; "),
            ("count($D//a[root(parse-xml(@xml))/b])", "a; ; xml"),
            ("count($D//a[/b])", "a b; ; "),
            ("sum($D//a/root(.)//b, ())", "a; b; "),
            ("count($D//a[root()/*:r/@k = 1])", "a; ; k"),
            (
                "declare function local:id($n as node()) { root($n)/r/id }; \
                 (#first 1 #) { for $a in $D//a order by local:id($a) return [local:id($a), 1] }",
                "a r; id; ",
            ),
        ] {
            assert_eq!(of(fragment).as_deref(), Some(parts), "{fragment}");
        }
    }

    #[test]
    fn a_query_names_what_it_needs_of_a_document() {
        for (query, expected) in [
            ("count(doc('c/a')//item)", Some("item; ; ")),
            ("doc('c/a')/r/item[last()][@id = 7]/name", Some("item r; name; id")),
            ("declare variable $d := doc('c/a'); for $p in $d//p return <n>{$p/name/text()}</n>", Some("p; name; ")),
            ("let $d := doc('c/a') return subsequence($d//a, $d//n, 2)/@k", Some("a; n; k")),
            ("doc(doc('c/a')//link/@to)//title", Some("link; title; to")),
            ("doc('c/a')", None),
            ("string(doc('c/a'))", None),
            ("<r>{doc('c/a')}</r>", None),
            ("count(doc('c/a')/*)", None),
            ("doc('c/a')//a/..", None),
            ("doc('c/a')//a/root()", None),
            ("doc('c/a')//a, collection('c')//a", None),
            ("doc('c/a')//a, unparsed-text('c/a')", None),
            ("declare variable $a := $d//a; declare variable $d := doc('c/a'); $d//b, string($a)", Some("; a b; ")),
            ("declare function local:f($k) { doc('c/a')/*/a[@k = $k] }; local:f(1)/b", Some("a; b; k")),
            ("declare function local:f($a) { $a/a ! local:f(.), 1 }; local:f(doc('c/a'))", None),
            ("for-each(doc('c/a')//a, function($a) { $a/.. })", None),
            ("delete node doc('c/a')//a", None),
            ("declare function local:f() { doc('c/a')//a/.. }; doc('c/a')//a, local:f()", None),
            ("declare context item := doc('c/a'); doc('c/a')//a, .", None),
            ("count(doc('c/a')//item) (: pragma no-index :)", None),
            ("1 + 1", None),
        ] {
            let options = Options { optimize: false, ..Options::default() };
            let parts = document_parts(&compile_program(query, &options, &NoResolver).unwrap());
            assert_eq!(parts.as_ref().map(shown).as_deref(), expected, "{query}");
        }
    }

    #[test]
    fn a_query_names_what_it_needs_of_its_collections() {
        for (query, expected) in [
            ("reverse(C/r[@k = 1])/name", Some("r; name; k")),
            ("C//a/ancestor::r/string(@k)", Some("a; ; k")),
            ("sort(C/r, (), function($r) { $r/key })[last()]/name", Some("r; key name; ")),
            ("count(sort(C/r/key, 'urn:collation'))", Some("r; key; ")),
            ("let $k := C/r/key return for-each(C/r, function($r) { $r[@k = $k]/name })", Some("r; key name; k")),
            ("declare function local:f($r) { exists($r/a) }; filter(C/r, local:f#1)/name", Some("a r; name; ")),
            ("map:get(map:merge(C/r ! map:entry(@k, .)), 'x')/name", Some("r; name; k")),
            ("try { C/r/name } catch * { C/r/other }", Some("r; name other; ")),
            ("C/r ! document-uri(/)", None),
            ("C ! document-uri(.)", Some("; ; ")),
            ("C", None),
            ("C//a/..", None),
            ("C/r/name, doc('c/a')/r/name", None),
            ("C/r/name, function-lookup(xs:QName('fn:collection'), 1)", None),
            ("C/r/name, for-each('c', collection#1)", None),
            ("fold-left(C/r, 0, function($n, $r) { $n + $r/.. })", None),
            ("delete node C/r/name", None),
        ] {
            let options = Options { optimize: false, ..Options::default() };
            let program = compile_program(&query.replace('C', "collection('c')"), &options, &NoResolver).unwrap();
            assert_eq!(collection_parts(&program).as_ref().map(shown).as_deref(), expected, "{query}");
        }
    }

    #[test]
    fn the_query_on_a_projection_identifies_the_documents() {
        let run = |fragment: &str| {
            let (Run::Nodes(query) | Run::Tuples(query)) = analyzed(fragment).projected.unwrap().run else { panic!() };
            let tree = parse_xml("<r><a k='2'>x</a><a k='1'>y</a></r>".as_bytes(), &ParseOptions::default()).unwrap();
            let mut runner = query.runner(&DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver)));
            let found = runner.run(Sequence::from(Node::root_of(&tree))).unwrap();
            found.atomize().unwrap().iter().map(|value| value.to_str().to_string()).collect::<String>()
        };
        assert_eq!(run("declare variable $n := 1; (#distinct #) { distinct-values($D//a[@k = $n]) ! [., ()] }"), "y");
        assert_eq!(run("(#first 1 #) { for $a in $D//a order by $a/@k return [$a/@k, 0] }"), "10y20x");
    }

    #[test]
    fn fragments_that_may_need_more_run_on_documents() {
        for fragment in [
            // Positions among the children of a document.
            "count($D/a[1])",
            "count($D//a[1])",
            "count($D//a[position() < 3])",
            "count($D//a[b/number()])",
            // Other directions, and what is not in the tree.
            "count($D//a[../b])",
            "count($D//a/ancestor::node())",
            "max($D//a/ancestor::*)",
            "count($D/ancestor-or-self::*/a)",
            "count($D//a[following-sibling::a])",
            "count($D[root()/b])",
            "count($D//a ! root())",
            "count($D//a[root()/node()])",
            "count($D//a[root()//b[1]])",
            "count($D//a[root(<b>{.}</b>)/b])",
            "count($D//a[root($J[1])/b = root()/b])",
            "max($D//a/base-uri())",
            "max($D//a/document-uri(/))",
            "count($D//a[lang('en')])",
            "count($D//a[id('x')])",
            "max($D//a ! string(dbxml:metadata(., 'dbxml:name')))",
            // All children of a document.
            "count($D/*)",
            "count($D/*[1]/a)",
            "count($D//*[not(@id)])",
            "count($D//*[@id = 'x' or . = 'y'])",
            "max($D//*[@id = 'x'])",
            "count($D/descendant-or-self::node()[a]/b)",
            "count($D//text())",
            "sum($D ! count(.//a))",
            "max($D ! string())",
            "max(for $d in $D return count($d//a))",
            // Functions that are declared, or that call others.
            "declare function local:f($a) { $a/.. }; max($D//a/string(local:f(.)))",
            "max($D//a ! string(fold-left((1, 2), ., function($x, $y) { $x })))",
            "max($D//a/string-length(serialize(<copy>{b}</copy>)))",
            "(#distinct #) { distinct-values($D//a/string()) ! [., ()] }",
            "(#first 1 #) { for $a in $D//a ! (b, 'none')[1] order by $a return [$a, 1] }",
            "$D//a",
            "for $a in $D//a order by $a/b return [$a/b, $a]",
        ] {
            assert_eq!(of(fragment), None, "{fragment}");
        }
    }
}
