//! Ranges of integers may have any length. Whatever a query does with a range that is longer than memory, it ends with
//! a result or with an error code. Making a list of the integers would end the process.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Error, QueryBudget, Sequence};
use phoenixmldb_xquery::{DynamicContext, ENGINE_FAULT, NoResolver, Options, Query};
use std::sync::Arc;

/// As single values these would take some 32 TB.
const LONG: &str = "1 to 1000000000000";

fn context() -> DynamicContext {
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(10_000_000, None).with_memory(64 << 20));
    context
}

fn run(query: &str) -> Result<Sequence, Box<Error>> {
    Query::compile(query, &Options::default(), &NoResolver)?.run(&context())
}

fn code(query: &str) -> String {
    let result = run(query).inspect_err(|error| assert!(!error.is(ENGINE_FAULT), "{error}"));
    result.map_or_else(|error| error.code.local.to_string(), |value| format!("{} items", value.len()))
}

/// All ways to turn a range into a list, for the range itself and inside a map, an array or a closure.
#[test]
fn ranges_longer_than_memory_never_become_lists() {
    let ranges = [LONG.to_owned(), "-9223372036854775808 to 9223372036854775800".to_owned()];
    for range in &ranges {
        for query in [
            "upper-case($r)",
            "string-join($r)",
            "abs($r)",
            "data($r)",
            "reverse($r)",
            "sort($r)",
            "distinct-values($r)",
            "max($r)",
            "avg($r)",
            "deep-equal($r, $r)",
            "serialize($r)",
            "trace($r)",
            "random-number-generator()?permute($r)",
            "declare function local:f($x as xs:double*) { count($x) }; local:f($r)",
            "declare function local:f($x as xs:string*) { count($x) }; local:f($r)",
            "declare function local:f($x as (function(item()) as item())*) { count($x) }; local:f($r)",
            "declare function local:f($x) as xs:double* { $x }; local:f($r)",
            "$r cast as xs:integer",
            "$r castable as xs:integer",
            "xs:NMTOKENS($r)",
            "$r + 1",
            "$r = $r",
            "$r = 'a'",
            "(1 to 20) = $r",
            "-$r",
            "$r || 'a'",
            "$r | $r",
            "$r/a",
            "($r, $r)",
            "($r) ! 'a'",
            "($r)[. < 0]",
            "array { $r }",
            "array:flatten([$r])",
            "data([$r])",
            "array:size([$r])",
            "array:reverse([$r, 1])",
            "array:join(([$r], [$r]))",
            "string-join([$r])",
            "deep-equal([$r], [$r])",
            "serialize([$r])",
            "serialize([$r], map { 'method': 'adaptive' })",
            "serialize(map { 1: $r }, map { 'method': 'json' })",
            "map { 1: $r }?*",
            "map:find(map { 1: $r }, 1)",
            "map:merge((map { 1: $r }, map { 1: $r }), map { 'duplicates': 'combine' })",
            "map:for-each(map { 1: 1, 2: 2 }, function($k, $v) { $r })",
            "for-each((1, 2), function($k) { $r })",
            "fold-left((1, 2), (), function($a, $b) { ($a, $r) })",
            "function() { $r }()",
            "<a>{ $r }</a>",
            "<a b='{ $r }'/>",
            "text { $r }",
            "comment { $r }",
            "for $x in (1, 2) let $y := $r group by $z := 1 return count($y)",
            "for $x in (1, 2) let $y := $r order by $x return count($y)",
            "for $x in $r order by $x return $x",
            "for tumbling window $w in $r start when true() return 1",
            "for $a in 1 to 9, $x in $r where $x = $a return $x",
            "some $a in 1 to 9, $x in $r satisfies $x < $a - 10",
            "switch ($r) case 1 return 1 default return 2",
            "$r instance of xs:string*",
            "copy $c := <a/> modify insert node $r into $c return $c",
            "try { upper-case($r) } catch * { $err:code }",
        ] {
            let prolog = query.rfind("};").map_or(0, |at| at + 2);
            let query = format!("{} let $r := {range} return ({})", &query[..prolog], &query[prolog..]);
            // The code depends on the function. It only matters that there is an answer.
            assert!(!code(&query).is_empty(), "{query}");
        }
    }
    assert_eq!(code(&format!("upper-case({LONG})")), "XPTY0004");
    assert_eq!(code(&format!("[{LONG}]")), "PXLM0004");
    assert_eq!(code(&format!("({LONG}) + 1")), "XPTY0004");
}

#[test]
fn ranges_longer_than_memory_are_not_serialized() {
    let query = Query::compile(LONG, &Options::default(), &NoResolver).unwrap();
    let mut parameters = Parameters::default();
    for method in ["xml", "text", "adaptive"] {
        parameters.set("method", method).unwrap();
        let written = query.serialize(&context(), &parameters);
        assert_eq!(written.unwrap_err().code.local, "PXLM0004", "{method}");
    }
}

#[test]
fn ranges_answer_without_making_a_list() {
    for (query, items) in [
        ("count($r)", 1),
        ("sum($r)", 1),
        ("$r[5]", 1),
        ("$r[last()]", 1),
        ("subsequence($r, 7, 3)", 3),
        ("head(tail($r))", 1),
        ("exists($r), empty($r), boolean($r[1])", 3),
        ("(for $x in $r return $x)[3]", 1),
    ] {
        let query = format!("let $r := {LONG} return ({query})");
        let expected = if query.contains("for $x") { "PXLM" } else { "items" };
        let found = code(&query);
        assert!(
            found == format!("{items} items") || found.contains(expected) && expected == "PXLM",
            "{query}: {found}"
        );
    }
}
