//! Depth: texts, values and documents that nest 100,000 levels end with a result or an error, but never overflow the
//! stack.
//!
//! The tests run on threads with 2 MiB of stack. An overflow would end the whole test program.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::Error;
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{Atomic, Item, QName, QueryBudget, Sequence};
use phoenixmldb_xquery::distribute::FragmentPlan;
use phoenixmldb_xquery::{DynamicContext, ENGINE_FAULT, NoResolver, Options, PlannedQuery, Query};
use std::sync::Arc;

const DEEP: usize = 100_000;

fn run(query: &str) -> Result<String, Box<Error>> {
    run_with(query, &[])
}

fn run_with(query: &str, variables: &[(&str, &str)]) -> Result<String, Box<Error>> {
    let query = Query::compile(query, &Options::default(), &NoResolver)?;
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(2_000_000_000, None));
    for (name, value) in variables {
        context.variables.insert(QName::new("", "", *name), Sequence::from(Atomic::string(*value)));
    }
    let result = query.run(&context).inspect_err(|error| assert!(!error.is(ENGINE_FAULT), "{error}"))?;
    serialize::sequence(&result, &Parameters::default())
}

/// Checks that a query gives a result or an error code. It does not matter which.
fn ends(query: &str) {
    if let Err(error) = run(query) {
        assert!(!error.code.local.is_empty());
    }
}

fn fails(query: &str, code: &str) {
    let shown: String = query.chars().take(60).collect();
    match run(query) {
        Err(error) => assert_eq!(error.code.local, code, "{shown}: {error}"),
        Ok(_) => panic!("{shown} should fail with {code}"),
    }
}

#[test]
fn nested_expressions_are_bounded() {
    let nested = |open: &str, inner: &str, close: &str| format!("{}{inner}{}", open.repeat(DEEP), close.repeat(DEEP));
    for (open, inner, close) in [
        ("(", "1", ")"),
        ("[", "1", "]"),
        ("array {", "1", "}"),
        ("map { 1: ", "1", "}"),
        ("<a>", "", "</a>"),
        ("<a>{", "1", "}</a>"),
        ("<a b='{", "1", "}'/>"),
        ("element a {", "1", "}"),
        ("document {", "1", "}"),
        ("not(", "1", ")"),
        ("(1)[", "1", "]"),
        ("if (1) then ", "1", " else 2"),
        ("if (", "1", ") then 1 else 2"),
        ("let $x := 1 return ", "1", ""),
        ("let $x := ", "1", " return 1"),
        ("for $x in ", "1", " return 1"),
        ("some $x in ", "1", " satisfies 1"),
        ("function($x) {", "1", "}"),
        ("try {", "1", "} catch * { 2 }"),
        ("switch (", "1", ") case 1 return 1 default return 2"),
        ("typeswitch (1) case xs:integer return ", "1", " default return 2"),
        ("``[`{", "1", "}`]``"),
        ("ordered {", "1", "}"),
        ("(# a:b #) {", "1", "}"),
        ("1 instance of map(xs:string, ", "item()", ")"),
        ("$x instance of function(", "item()", ") as item()"),
        ("-", "1", ""),
        ("validate {", "1", "}"),
        ("(:", "", ":)"),
        ("copy $c := ", "<a/>", " modify () return $c"),
        ("1 + (", "1", ")"),
        ("1, (", "1", ")"),
        ("a[", "b", "]"),
        ("a/(", "b", ")"),
        ("f#1(", "b", ")"),
        ("1 => f(", "b", ")"),
    ] {
        ends(&nested(open, inner, close));
        // Opened and never closed, and closed without being opened.
        ends(&nested(open, inner, ""));
        ends(&nested("", inner, close));
    }
    fails(&nested("(", "1", ")"), "XPST0003");
}

#[test]
fn long_chains_are_bounded_or_evaluated() {
    for (first, part) in [
        ("1", " + 1"),
        ("1", " * 1"),
        ("1", " idiv 1"),
        ("1", " or 0"),
        ("1", " and 1"),
        ("1", " || 1"),
        ("1", ", 1"),
        ("1", " ! 1"),
        ("1", " = 1"),
        ("1", " to 1"),
        ("<a/>", " | <a/>"),
        ("<a/>", " except <a/>"),
        ("<a/>", "/a"),
        ("<a/>", "//a"),
        ("<a/>", "/(a)"),
        ("<a/>", "/string()"),
        ("1", "[1]"),
        ("map { }", "?a"),
        ("1", " => abs()"),
        ("abs#1", "(1)"),
        ("1", " cast as xs:integer"),
        ("1", " instance of xs:integer"),
        ("1", " treat as xs:integer"),
        ("-1", " - -1"),
        ("<a/>", "<a/>"),
        ("1", " (: a :)"),
        ("1", "(:"),
    ] {
        ends(&format!("{first}{}", part.repeat(DEEP)));
    }
    let clauses = |clause: &str| format!("{} return 1", clause.repeat(DEEP));
    ends(&clauses("let $x := 1 "));
    ends(&clauses("for $x in 1 "));
    ends(&format!("for $x in 1 {} return 1", "where 1 ".repeat(DEEP)));
    ends(&format!("for $x in 1 {} return 1", "count $c ".repeat(DEEP)));
    ends(&format!("for $x in 1 {} return 1", "order by $x ".repeat(DEEP)));
    ends(&format!("{}1", "declare variable $v := 1;".repeat(DEEP)));
    ends(&format!("some {} $y in 1 satisfies 1", "$x in 1, ".repeat(DEEP)));
    ends(&format!("switch (1) {} default return 1", "case 2 return 2 ".repeat(DEEP)));
    ends(&format!("if (0) then 1 {} else 1", "else if (0) then 2 ".repeat(DEEP)));
    let chain: String = (1..20_000).map(|n| format!("declare variable $v{n} := $v{};", n - 1)).collect();
    ends(&format!("declare variable $v0 := 1; {chain} $v19999"));
    let calls: String =
        (1..20_000).map(|n| format!("declare function local:f{n}() {{ 1 + local:f{}() }};", n - 1)).collect();
    ends(&format!("declare function local:f0() {{ 1 }}; {calls} local:f19999()"));
}

/// Queries for nested values that are not nested themselves.
const NESTED: [&str; 4] = [
    "fold-left(1 to 100000, [], function($a, $n) { [$a] })",
    "fold-left(1 to 100000, 1, function($a, $n) { map { 1: $a } })",
    "fold-left(1 to 100000, 1, function($a, $n) { array { 1, $a, map { 'a': ($a, 2) } } })",
    "fold-left(1 to 100000, function() { 1 }, function($f, $n) { function() { $f } })",
];

#[test]
fn deeply_nested_values_are_usable() {
    // At either depth, a recursion over the value overflows a thread's stack.
    let depth = phoenixmldb_scale::drill_size(DEEP * 2 / 5, DEEP).to_string();
    for nested in NESTED.map(|nested| nested.replace("100000", &depth)) {
        for use_of in [
            "count($v)",
            "data($v)",
            "string($v)",
            "array:flatten($v)",
            "deep-equal($v, $v)",
            "deep-equal($v, $w)",
            "($v, $w) ! 1",
            "serialize($v, map { 'method': 'json' })",
            "serialize($v, map { 'method': 'adaptive' })",
            "serialize($v)",
            "$v",
            "<a>{ $v }</a>",
            "sort(($v, $w))",
            "distinct-values(($v, $w))",
            "array:size(array { $v })",
            "map:find($v, 2)",
            "boolean($v)",
            "$v = $w",
            "trace($v) ! 1",
            "$v instance of array(array(array(*)))",
            "error((), 'x', $v)",
        ] {
            ends(&format!("let $v := {nested} let $w := {nested} return {use_of}"));
        }
        // Shared values count in each place, so some of these exceed the bound for memory.
        match run(&format!("count({nested})")) {
            Ok(count) => assert_eq!(count, "1"),
            Err(error) => assert_eq!(error.code.local, "PXLM0004", "{error}"),
        }
    }
}

#[test]
fn ten_thousand_calls_can_nest() {
    let query = "declare function local:deep($n) { if ($n = 0) then 0 else 1 + local:deep($n - 1) }; local:deep(10000)";
    assert_eq!(run(query).unwrap(), "10000");
}

/// Nested calls whose innermost one fails. The error has to pass through all of them.
#[test]
fn errors_pass_through_calls_that_nest() {
    // A call takes several frames, so even the smaller depth needs many times a thread's stack.
    let deep_calls = phoenixmldb_scale::drill_size(DEEP / 8, DEEP);
    let codes = |query: &str, codes: &[&str]| match run(query) {
        Err(error) => assert!(codes.contains(&error.code.local.as_str()), "{query}: {error}"),
        Ok(result) => panic!("{query}: {}", &result[..result.len().min(60)]),
    };
    for step in [
        "1 + local:f($n - 1)",
        "(1, local:f($n - 1))",
        "[local:f($n - 1)]",
        "map { 1: local:f($n - 1) }",
        "<a>{ local:f($n - 1) }</a>",
        "<a b='{ local:f($n - 1) }'/>",
        "element { local:f($n - 1) } { }",
        "string-join((local:f($n - 1), 'x'))",
        "(1 to 3)[local:f($n - 1)]",
        "(1, 2) ! local:f($n - 1)",
        "<a><b/></a>/b/local:f($n - 1)",
        "for $x in local:f($n - 1) order by $x return $x",
        "for $x in 1 to 2 where local:f($n - 1) return $x",
        "some $x in (1, 2) satisfies local:f($n - 1)",
        "if (local:f($n - 1)) then 1 else 2",
        "switch (local:f($n - 1)) case 1 return 1 default return 2",
        "typeswitch (local:f($n - 1)) case xs:integer return 1 default return 2",
        "function($x) { 1 + $x }(local:f($n - 1))",
        "for-each((1, 2), function($x) { local:f($n - 1) })",
        "fold-left((1, 2), 0, function($x, $y) { local:f($n - 1) })",
        "sort((2, 1), (), function($x) { local:f($n - 1) })",
        "local:f#1($n - 1) + 1",
        "(local:f(?))($n - 1) + 1",
        "xs:integer(local:f($n - 1))",
        "1 + (local:f($n - 1) treat as xs:integer)",
        "copy $c := <a/> modify insert node local:f($n - 1) into $c return $c",
    ] {
        let calls = |fails: &str, depth: usize| {
            format!("declare function local:f($n) {{ if ($n <= 0) then {fails} else {step} }}; local:f({depth})")
        };
        for (fails, code) in
            [("error(xs:QName('my'), 'x', 1 to 3)", "my"), ("1 div 0", "FOAR0001"), ("'a' + 1", "XPTY0004")]
        {
            codes(&calls(fails, 500), &[code]);
        }
        // The error itself, or that of the bound for stack or memory, if the calls exceed it first.
        codes(&calls("error(xs:QName('my'), 'x', 1 to 3)", deep_calls), &["my", "PXLM0005", "PXLM0004"]);
        // Every level catches the error and raises it again.
        let again =
            step.replace("local:f($n - 1)", "(try { local:f($n - 1) } catch * { error($err:code, $err:description) })");
        let query = calls("1 div 0", deep_calls).replace(step, &again);
        codes(&query, &["FOAR0001", "PXLM0005", "PXLM0004", "XPTY0004"]);
    }
    let calls = "declare function local:f($n) { if ($n <= 0) then 1 div 0 else 1 + local:f($n - 1) };";
    ends(&format!("{calls} try {{ local:f({DEEP}) }} catch * {{ 2 }}"));
}

#[test]
fn json_that_nests_is_read_and_written() {
    let array = format!("{}{}", "[".repeat(DEEP), "]".repeat(DEEP));
    let object = format!("{}1{}", "{\"a\":".repeat(DEEP), "}".repeat(DEEP));
    for text in [&array, &object, &array[..DEEP + 5].to_owned(), &object[..DEEP].to_owned()] {
        for use_of in [
            "count(parse-json($t))",
            "serialize(parse-json($t), map { 'method': 'json' })",
            "serialize(parse-json($t), map { 'method': 'adaptive' })",
            "deep-equal(parse-json($t), parse-json($t))",
            "count(json-to-xml($t)//*)",
            "xml-to-json(json-to-xml($t))",
        ] {
            drop(run_with(&format!("declare variable $t external; {use_of}"), &[("t", text.as_str())]));
        }
    }
}

#[test]
fn deeply_nested_documents_are_usable_or_refused() {
    let document = |depth: usize| format!("{}{}", "<a>".repeat(depth), "</a>".repeat(depth));
    let parse = |use_of: &str, depth: usize| {
        run_with(
            &format!("declare variable $t external; let $d := parse-xml($t) return {use_of}"),
            &[("t", document(depth).as_str())],
        )
    };
    assert_eq!(parse("count($d//a)", 9_999).unwrap(), "9999");
    assert_eq!(parse("1", DEEP).unwrap_err().code.local, "FODC0006");
    for use_of in [
        "deep-equal($d, parse-xml($t))",
        "string-length(serialize($d))",
        "string-length(serialize($d, map { 'indent': true() }))",
        "string-length(serialize($d, map { 'method': 'html' }))",
        "string-length(serialize($d, map { 'method': 'xhtml', 'indent': true() }))",
        "string-length(serialize($d, map { 'method': 'json' }))",
        "string-length(path(($d//a)[last()]))",
        "count(<b>{ $d }</b>//a)",
        "count(<b>{ <c>{ $d }</c> }</b>//a)",
        "count(($d//a)[last()]/ancestor::a)",
        "generate-id(($d//a)[last()])",
        "count(in-scope-prefixes(($d//a)[last()]))",
        "$d",
    ] {
        parse(use_of, 9_000).unwrap();
    }
    fails(
        "declare function local:f($n) { if ($n = 0) then () else <a>{ local:f($n - 1) }</a> }; local:f(12000)",
        "XQDY0901",
    );
    ends("count(fold-left(1 to 3000, <a/>, function($a, $n) { <a>{ $a }</a> })//a)");
    // An attack by entity expansion.
    let bomb = format!(
        "<!DOCTYPE a [<!ENTITY e0 'xxxxxxxxxx'>{}]><a>&e9;</a>",
        (1..10).map(|n| format!("<!ENTITY e{n} '{}'>", format!("&e{};", n - 1).repeat(10))).collect::<String>()
    );
    let exploded = run_with("declare variable $t external; parse-xml($t)", &[("t", bomb.as_str())]);
    assert_eq!(exploded.unwrap_err().code.local, "FODC0006");
}

#[test]
fn nested_arrays_are_serialized_without_recursion() {
    let query = format!("{}, 2", NESTED[0].replace("[], function", "[1], function"));
    let query = Query::compile(&query, &Options::default(), &NoResolver).unwrap();
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(2_000_000_000, None).with_memory(1 << 40));
    assert_eq!(query.serialize(&context, &Parameters::default()).unwrap(), "1 2");
}

#[test]
fn regular_expressions_that_nest_or_repeat_are_bounded() {
    for pattern in [
        format!("{}a{}", "(".repeat(DEEP), ")".repeat(DEEP)),
        format!("{}a{}", "(a|".repeat(DEEP), ")".repeat(DEEP)),
        format!("a{}", "{1,9}".repeat(DEEP)),
        format!("{}a{}", "(".repeat(1_000), "{2}){2}".repeat(1_000)),
        "(((a{1000}){1000}){1000}){1000}".to_owned(),
        format!("{}a{}", "[a-[".repeat(DEEP), "]]".repeat(DEEP)),
        format!("(a){}", r"\1".repeat(DEEP)),
        "a|".repeat(DEEP),
        format!("(.){}", r"\1?".repeat(1_000)),
        r"(.*)\1$".to_owned(),
        r"((a*)*b\2)*$".to_owned(),
    ] {
        let subject = "a".repeat(50_000);
        let variables = [("p", pattern.as_str()), ("s", subject.as_str())];
        for call in ["matches('aaaa', $p)", "replace('aaaa', $p, 'b')", "tokenize('aaaa', $p)"] {
            drop(run_with(&format!("declare variable $p external; declare variable $s external; {call}"), &variables));
        }
    }
}

#[test]
fn numbers_without_end_are_read() {
    let digits = "9".repeat(DEEP);
    for query in [
        digits.clone(),
        format!("{digits}.{digits}"),
        format!("1e{digits}"),
        format!("xs:integer('{digits}')"),
        format!("xs:decimal('0.{digits}')"),
        format!("xs:double('{digits}')"),
        format!("'&#{digits};'"),
        format!("(1)[{digits}]"),
        format!("xs:duration('P{digits}Y')"),
        format!("xs:date('{digits}-01-01')"),
        format!("format-number({digits}, '0')"),
        format!("format-integer(1, '{}')", "0".repeat(DEEP)),
        format!("format-number(1, '{}')", "0".repeat(DEEP)),
        "math:pow(10, 1000000000000)".to_owned(),
        "round(1.5, 1000000000000)".to_owned(),
        "round(1.5, -1000000000000)".to_owned(),
        "format-number(1e300, '#,##0.00')".to_owned(),
        "substring('abc', -1e300, 1e308)".to_owned(),
        "subsequence(1 to 10, xs:double('-INF'), xs:double('INF'))".to_owned(),
        "remove(1 to 10, 9223372036854775807)".to_owned(),
        "insert-before(1 to 10, -9223372036854775808, 1)".to_owned(),
        "count(-9223372036854775808 to 9223372036854775807)".to_owned(),
        "(-9223372036854775808 to 9223372036854775807)[last()]".to_owned(),
        "sum(-9223372036854775808 to 9223372036854775807)".to_owned(),
        "(9223372036854775800 to 9223372036854775807) ! (. + 1)".to_owned(),
        "array:subarray([1, 2], 9223372036854775807, 9223372036854775807)".to_owned(),
        "codepoints-to-string(-1), codepoints-to-string(1114112)".to_owned(),
        "xs:yearMonthDuration('P9223372036854775807M') * 9e300".to_owned(),
        "xs:date('2024-01-01') + xs:yearMonthDuration('P999999999Y')".to_owned(),
        "-9223372036854775808 idiv -1, -9223372036854775808 mod -1".to_owned(),
        "170141183460469231731687303715884105727 + 1".to_owned(),
        "-170141183460469231731687303715884105728 idiv -1".to_owned(),
        "abs(-170141183460469231731687303715884105728)".to_owned(),
        "99999999999999999999999999999 * 99999999999999999999999999999".to_owned(),
    ] {
        ends(&query);
    }
}

#[test]
fn an_error_value_keeps_what_it_was_given() {
    let error = run("error((), 'x', (1, [2]))").unwrap_err();
    assert!(matches!(error.value.unwrap().get(1), Some(Item::Function(_))));
}

/// Runs a check on a stack that any recursion over a thousand levels overflows, unless it grows the stack.
fn on_small_stack(check: impl FnOnce() + Send + 'static) {
    #[allow(clippy::disallowed_methods, reason = "the test needs a small stack")]
    std::thread::Builder::new().stack_size(192 << 10).spawn(check).unwrap().join().unwrap();
}

#[test]
fn nested_types_are_refused() {
    fails(&format!("1 instance of {}", "document-node(".repeat(10 * DEEP)), "XPST0003");
    let arrays = |levels: usize| format!("[] instance of {}item(){}", "array(".repeat(levels), ")".repeat(levels));
    assert_eq!(run(&arrays(60)).unwrap(), "true");
    fails(&arrays(1_000), "XPST0003");
}

#[test]
fn nested_full_text_selections_are_evaluated_or_refused() {
    on_small_stack(|| {
        for (open, close) in
            [("('a' ftand ", ")"), ("('x' ftor ", ") using stemming"), ("ftnot (", ")"), ("(", " ordered)")]
        {
            let query = format!("'a b' contains text {}'b'{}", open.repeat(1_900), close.repeat(1_900));
            assert_eq!(run(&query).unwrap(), "true", "{open}");
        }
        fails(&format!("ft:select('a', '{}')", "(".repeat(DEEP)), "XPST0003");
        fails(&format!("ft:select('a', '{{1{}}}')", " + 1".repeat(3_900)), "XPST0003");
    });
}

#[test]
fn the_highest_queries_are_planned_and_explained() {
    on_small_stack(|| {
        let nested = |open: &str, inner: &str, close: &str| format!("{}{inner}{}", open.repeat(900), close.repeat(900));
        for body in [
            format!("count(D/a[b{} > 1])", " + 1".repeat(3_900)),
            format!("D/a[{}]", nested("b = 1 and (", "c = 1", ")")),
            format!("D/{}", nested("a[", "b = 1", "]")),
            format!("for $d in D return {}", nested("<a>{", "$d/b", "}</a>")),
        ] {
            let query = body.replace('D', "collection('c')");
            let planned = PlannedQuery::compile(&query, &Options::default(), &NoResolver).unwrap();
            assert!(
                !planned.operators(&DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))).unwrap().is_empty()
            );
            let plan = FragmentPlan::analyze(&body.replace('D', "$Q{urn:phoenixmldb:fragment}documents")).unwrap();
            std::hint::black_box(plan.conditions(&[], Moment::DEFAULT));
        }
        let query = Query::compile(&format!(".{}", " + 1".repeat(500)), &Options::default(), &NoResolver).unwrap();
        assert!(query.explain().lines().all(|line| line.len() < 300));
    });
}

#[test]
fn nested_conditions_and_groups_are_evaluated_on_any_stack() {
    on_small_stack(|| {
        let condition = format!("{}b{}", "not(c or ".repeat(900), ")".repeat(900));
        let query = format!("count(<r>{{ (1 to 200) ! <a><b/></a> }}</r>/a[{condition}])");
        assert_eq!(run(&query).unwrap(), "200");
        let groups = format!("{}a{}", "(".repeat(100), ")".repeat(100));
        assert_eq!(run(&format!("count(analyze-string('a', '{groups}')//*:group)")).unwrap(), "100");
    });
}
