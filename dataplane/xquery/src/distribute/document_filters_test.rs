//! Which filters a query gets, and that it gives the same over the documents that they name.

use super::document_filters::{DocumentFilter, document_filters};
use super::joins::compile_fragment;
use super::{Source, documents, documents_variable};
use crate::syntax::parse_module;
use crate::{DynamicContext, NoResolver, Options, Query, Resolver};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::serialize::{Parameters, sequence};
use phoenixmldb_xdm::{Item, Sequence};
use proptest::prelude::*;
use std::sync::Arc;

/// `C` stands for the collection.
fn written(query: &str) -> String {
    query.replace('C', "collection('c')")
}

fn filters(query: &str) -> Vec<DocumentFilter> {
    let (text, default_container) = (&written(query), "");
    let module = parse_module(text, None).unwrap_or_else(|error| panic!("{text}: {error:?}"));
    document_filters(&Source { text, module: &module, default_container }, &|name| !name.contains('/'))
}

fn texts(query: &str) -> String {
    let short = |filter: &DocumentFilter| filter.fragment.text.replace(&documents(), "$D").replace(" return 1", "");
    filters(query).iter().map(short).collect::<Vec<_>>().join(" | ")
}

#[test]
fn conditions_go_to_the_shards_wherever_they_stand() {
    for (query, expected) in [
        ("<r>{C/a[b = 1]/c}</r>", "for $node in $D/a[b = 1]/c"),
        ("for $a in C/a where $a/@id = 'x' return delete node $a/b", "for $a in $D/a where ($a/@id = 'x')"),
        ("C[a/b = 1][2]/a[c]", "for $node in ($D)[a/b = 1]"),
        ("C/a[b = 1], C//c[@d], C/a[b = 1]", "for $node in $D/a[b = 1] | for $node in $D//c[@d]"),
        (
            "let $x := 1, $y := $x + 1, $z := 3 return C/a[b = $y]",
            "let $x := (1) let $y := ($x + 1) for $node in $D/a[b = $y]",
        ),
        ("for $x in (1, 2) return count(C/a[b = $x and c != $x + 1])", "let $x := (1, 2) for $node in $D/a[b = $x]"),
        ("for $x in doc('x')/x return C/a[b = $x][1][c = 2]", "for $node in $D/a[c = 2]"),
        ("let $all := C/a return ($all[b = 1], $all/c[d])", "for $node in ($D/a)[b = 1] | for $node in $D/a/c[d]"),
        ("some $a in C/a satisfies $a/b = 1", "for $a in $D/a where ($a/b = 1)"),
        (
            "for $a in C/a, $b in $a/b let $x := doc($b) where $x/y and $b > 1 count $n where $a/c return $n",
            "for $a in $D/a for $b in ($a/b) where ($b > 1)",
        ),
        (
            "declare namespace p = 'u'; declare variable $x external; declare variable $all := C; \
             declare function local:f($y) { $all/p:a[b = $x][c = $y] }; local:f(1)",
            "declare namespace p = 'u';declare variable $x external;for $node in $D/p:a[b = $x]",
        ),
        ("C/a[b = 1], collection('d')", "for $node in $D/a[b = 1]"),
    ] {
        assert_eq!(texts(query), expected, "{query}");
    }
}

#[test]
fn the_first_items_need_only_their_documents() {
    for (query, sort_keys) in [
        ("C[1]/a", 0),
        ("<r>{subsequence(C//a, 11, 10)}</r>", 0),
        ("<r>{(for $a in C/a order by $a/b descending, $a/c return <x>{$a/d}</x>)[position() le 5]}</r>", 2),
    ] {
        let found: Vec<_> = filters(query).iter().map(|filter| (filter.takes_first, filter.sort_keys)).collect();
        assert_eq!(found, [(true, sort_keys)], "{query}");
    }
}

#[test]
fn one_use_without_a_filter_needs_all_documents() {
    for query in [
        "<r>{C/a}</r>",
        "C/a[b = 1], count(C)",
        "C[last()]/a[b = 1]",
        "declare variable $n external; C[$n][a/b = 1]",
        "(C/a)[b = 1 and position() < 3]",
        "for $a at $p in C/a where $a/b = 1 return $p",
        "for $a allowing empty in C/a where empty($a/b) return 1",
        "for $a in C/a count $n where $a/b = 1 return $n",
        "every $a in C/a satisfies $a/b = 1",
        "for $x in (1, 2) return C/a[not(b = $x)]",
        "let $x := 1 for $y in (1, 2) group by $k := 1 return C/a[b = count($x)]",
        "let $x := 1 return function($x) { C/a[b = $x] }",
        "let $all := C return ($all[a], $all)",
        "let $all := C return ($all[a], $Q{}all[a])",
        "let $all := C return ($all[a], typeswitch ($all) case $all as node() return 1 default return 2)",
        "declare function local:f($a) { doc('x') = $a }; C/a[local:f(.)]",
        "C/a[b = 1], collection('c' || '')",
        "C/a[b = 1], collection('c/')",
        "C/a[b = 1], collection#1('c')",
        "C/a[b = 1], uri-collection('c')",
        "C/a[b = 1], function-lookup(xs:QName('fn:colle' || 'ction'), 1)('c')",
        "<r xmlns='u'>{C/a[b = 1]}</r>",
        "<r>{C/Q{u[}a[b = 1]}</r>",
        "(: pragma no-index :) <r>{C/a[b = 1]}</r>",
    ] {
        assert_eq!(texts(query), "", "{query}");
    }
}

struct Collection(Sequence);

impl Resolver for Collection {
    fn collection(&self, _: Option<&str>) -> Result<Sequence> {
        Ok(self.0.clone())
    }
}

fn run(query: &str, collection: Sequence) -> Result<Sequence> {
    let context = DynamicContext::new(Moment::DEFAULT, Arc::new(Collection(collection)));
    Query::compile(&written(query), &Options::default(), &NoResolver).unwrap().run(&context)
}

/// The documents that the filters of a query name. Those for first items name all in which they find something.
fn named(query: &str, all: &Sequence) -> Sequence {
    let filters: Vec<_> =
        filters(query).iter().map(|filter| compile_fragment(&filter.fragment.text).unwrap()).collect();
    let is_named = |document: &Item| {
        let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        context.variables.insert(documents_variable(), Sequence::from(vec![document.clone()]));
        filters.is_empty() || filters.iter().any(|filter| !filter.run(&context).is_ok_and(|found| found.is_empty()))
    };
    all.iter().filter(is_named).collect()
}

fn predicates() -> impl Strategy<Value = String> {
    let all = [
        "[2]",
        "[$k]",
        "[$u]",
        "[last()]",
        "[position() < 3]",
        "[@n = 1]",
        "[@n = $k]",
        "[@n = $i]",
        "[@n != $i]",
        "[@n = $u]",
        "[b]",
        "[not(@n = $i)]",
        "[@n = $u and b]",
        "[2 and @n = $u]",
        "[@n > 0 and position() = 1]",
        "[@n = 0 or @n = $i]",
        "[count(b)]",
        "[.//b/@n = 2]",
        "[@n = $all/*/@n[. = 2]]",
    ];
    let some = prop::collection::vec(prop::sample::select(all.to_vec()), 1..4).prop_map(|chosen| chosen.concat());
    // Many predicates in one path would leave nothing.
    prop::option::weighted(0.3, some).prop_map(Option::unwrap_or_default)
}

fn path() -> impl Strategy<Value = String> {
    let shapes =
        ["R1/a2/b3", "(R/a1)2//b3", "R//b1/..2/self::*3", "(R1//b)2/..3", "R/a1/(b2)3", "R//*1/(., b)2/self::b3"];
    let root = prop::sample::select(vec!["C", "$all"]);
    (prop::sample::select(shapes.to_vec()), root, [predicates(), predicates(), predicates()]).prop_map(
        |(shape, root, with)| {
            let part = |c: char| c.to_digit(10).map_or_else(|| c.to_string(), |at| with[at as usize - 1].clone());
            shape.replace('R', root).chars().map(part).collect()
        },
    )
}

fn query() -> impl Strategy<Value = String> {
    let shapes = [
        "P",
        "for $x in P where $x/@n = $i return $x",
        "for $x at $p in P where $x/@n = 1 return $p",
        "for $x allowing empty in P where not($x/@n = 1) return 'found'",
        "for $x in P count $p where $x/@n = 1 return $p",
        "for $x in P, $y allowing empty in $x/b where empty($y) return $x",
        "for $x in P, $y at $k in $x/b where $y/@n = $k return $x",
        "for $x in P let $k := $u where $x/@n = $k return $x",
        "for $x in P, $k in (0, 2) let $y := $x/@n where $y = $k order by $y count $p return $p",
        "for $x in P group by $g := $x/@n where count($x) > 1 return $g",
        "some $x in P satisfies $x/@n = $k",
        "every $x in P satisfies $x/@n = $k",
        "let $y := P return ($y[@n = 2], $y[b][1])",
        "head(P)",
    ];
    let part = (prop::sample::select(shapes.to_vec()), path()).prop_map(|(shape, path)| shape.replace('P', &path));
    // Filters have `$k`, all values of `$i`, and nothing of `$u`.
    prop::collection::vec(part, 1..3).prop_map(|parts| {
        format!("let $all := C, $k := 1 for $i in (0, 2), $u in 1 to 2 return <r>{{({})}}</r>", parts.join("), ("))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn a_query_gives_the_same_over_the_documents_that_its_filters_name(
        query in query(),
        values in prop::collection::vec((0..3, prop::collection::vec(0..3, 0..5)), 0..8),
    ) {
        let document = |(id, (n, inside)): (usize, &(i32, Vec<i32>))| {
            let inside: String = inside.iter().map(|n| format!("<b n='{n}' in='{id}'/>")).collect();
            format!("document {{ <a n='{n}' id='{id}'>{inside}</a> }}")
        };
        let all = format!("({})", values.iter().enumerate().map(document).collect::<Vec<_>>().join(", "));
        let all = run(&all, Sequence::Empty).unwrap();
        let text = |collection| sequence(&run(&query, collection).unwrap(), &Parameters::default()).unwrap();
        prop_assert_eq!(text(named(&query, &all)), text(all), "{}", texts(&query));
    }
}
