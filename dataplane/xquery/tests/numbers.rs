//! `xs:integer` and `xs:decimal` of any length: literals, casts, operators, functions, keys, and the limits for them
//! (XQuery 3.1 §3.1.1, F&O 3.1 §4 and §19).

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{Limit, QueryBudget};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

/// Runs a query. Returns its result as text, or the code of its error.
fn run_within(query: &str, budget: QueryBudget) -> String {
    let mut context = DynamicContext::new(Moment { year: 2024, ..Moment::DEFAULT }, Arc::new(NoResolver));
    context.budget = Arc::new(budget);
    let result = Query::compile(query, &Options::default(), &NoResolver).and_then(|query| query.run(&context));
    match result {
        Ok(value) => {
            let parameters = Parameters { method: serialize::Method::Adaptive, ..Parameters::default() };
            serialize::sequence(&value, &parameters).unwrap().replace('\n', " ")
        }
        Err(error) => error.code.local.to_string(),
    }
}

fn check(cases: &[(&str, &str)]) {
    for (query, expected) in cases {
        assert_eq!(run_within(query, QueryBudget::default()), *expected, "{query}");
    }
}

#[test]
fn integers_have_no_bounds() {
    check(&[
        ("9223372036854775807 + 1", "9223372036854775808"),
        ("-9223372036854775808 - 1", "-9223372036854775809"),
        ("-(-9223372036854775808)", "9223372036854775808"),
        ("xs:long('-9223372036854775808') idiv -1", "9223372036854775808"),
        ("xs:long('-9223372036854775808') mod -1", "0"),
        (
            "fold-left(1 to 50, 1, function($a, $b) { $a * $b })",
            "30414093201713378043612608166064768844377641568960512000000000000",
        ),
        (
            "fold-left(1 to 50, 1, function($a, $b) { $a * $b }) idiv fold-left(1 to 49, 1, function($a, $b) { $a * $b })",
            "50",
        ),
        ("10000000000000000000000000000000000000001 mod -7", "5"),
        ("-10000000000000000000000000000000000000001 mod 7", "-5"),
        ("-10000000000000000000000000000000000000001 idiv 7", "-1428571428571428571428571428571428571428"),
        ("10000000000000000000000000000000000000000 idiv 0", "FOAR0001"),
        ("10000000000000000000000000000000000000001 - 10000000000000000000000000000000000000000", "1"),
        ("10000000000000000000000000000000000000001 > 10000000000000000000000000000000000000000", "true()"),
        ("10000000000000000000000000000000000000000 instance of xs:integer", "true()"),
        ("sum((9223372036854775807, 9223372036854775807, 1))", "18446744073709551615"),
        ("avg((9223372036854775807, 9223372036854775809))", "9223372036854775808"),
        (
            "max((1, 10000000000000000000000000000000000000001, 10000000000000000000000000000000000000000))",
            "10000000000000000000000000000000000000001",
        ),
    ]);
}

#[test]
fn derived_integers_have_their_ranges() {
    check(&[
        ("xs:unsignedLong('18446744073709551615')", "18446744073709551615"),
        ("xs:unsignedLong('18446744073709551616')", "FORG0001"),
        ("xs:long(9223372036854775807 + 1)", "FORG0001"),
        ("xs:positiveInteger('1' || string-join((1 to 60) ! '0')) instance of xs:positiveInteger", "true()"),
        ("xs:nonNegativeInteger('-1' || string-join((1 to 60) ! '0'))", "FORG0001"),
        ("xs:negativeInteger('-1' || string-join((1 to 60) ! '0')) lt 0", "true()"),
    ]);
}

#[test]
fn decimals_are_exact() {
    check(&[
        ("0.1 + 0.2 eq 0.3", "true()"),
        ("12345678901234567890.12345678901234567890 * 10000000000", "123456789012345678901234567890.123456789"),
        (
            "1.000000000000000000000000000000000000000000000001 - 1",
            "0.000000000000000000000000000000000000000000000001",
        ),
        ("1 div 1048576", "0.00000095367431640625"),
        ("1 div 3", "0.333333333333333333"),
        ("1.0 div 3.0 * 3.0 < 1.0, xs:decimal(1e-30) > 0", "true() true()"),
        ("100000000000000000000000000000000000000000.5 idiv 2", "50000000000000000000000000000000000000000"),
        ("100000000000000000000000000000000000000000.5 mod 2", "0.5"),
        ("fold-left(1 to 100, 1.0, function($a, $b) { $a * 1.1 }) instance of xs:decimal", "true()"),
        ("string-length(string(fold-left(1 to 100, 1.0, function($a, $b) { $a * 1.1 })))", "106"),
        ("xs:dayTimeDuration('PT1S') * 1000000000.000000001", "xs:duration(\"P11574DT1H46M40.000000001S\")"),
    ]);
}

/// §19.1.2.3, §19.1.2.4: the result is the numerically closest value. Without a limit for digits that is the value
/// itself.
#[test]
fn casts_from_floating_numbers_are_exact() {
    check(&[
        ("xs:integer(1e30)", "1000000000000000019884624838656"),
        ("string-length(string(xs:integer(1.7976931348623157e308)))", "309"),
        ("xs:integer(xs:float('1e20'))", "100000002004087734272"),
        ("xs:decimal(0.1e0)", "0.1000000000000000055511151231257827021181583404541015625"),
        ("xs:decimal(-2.5e0)", "-2.5"),
        ("xs:decimal(1e30) = 1e30", "true()"),
        ("xs:integer(xs:double('INF'))", "FOCA0002"),
        ("xs:decimal(xs:double('NaN'))", "FOCA0002"),
        ("xs:integer(true()), xs:decimal(false())", "1 0"),
        ("xs:double(1000000000000000019884624838656)", "1.0e30"),
        ("xs:float(xs:integer('1' || string-join((1 to 60) ! '0')))", "xs:float(\"INF\")"),
        ("1e30 idiv 1", "1000000000000000019884624838656"),
    ]);
}

#[test]
fn functions_take_numbers_of_any_length() {
    let ten_to_40 = "10000000000000000000000000000000000000000";
    check(&[
        (&format!("abs(-{ten_to_40})"), ten_to_40),
        (&format!("floor(-{ten_to_40}.5), ceiling(-{ten_to_40}.5)"), &format!("-{}1 -{ten_to_40}", &ten_to_40[..40])),
        (
            &format!("round({ten_to_40}.5), round-half-to-even({ten_to_40}.5)"),
            &format!("{}1 {ten_to_40}", &ten_to_40[..40]),
        ),
        (
            "round(12345678901234567890123, -20), round(150, -2), round-half-to-even(250, -2)",
            "12300000000000000000000 200 200",
        ),
        ("round(5, -100000000000000000000000000000000000000000)", "0"),
        // This double is a little less than its decimal notation.
        ("round(1.005e0, 2), round(2.5e0), round-half-to-even(2.5e0), round(-0.4e0, 0)", "1.0e0 3.0e0 2.0e0 -0.0e0"),
        (
            &format!("format-integer({ten_to_40}, '#,##0')"),
            "\"10,000,000,000,000,000,000,000,000,000,000,000,000,000\"",
        ),
        (&format!("format-integer({}2, '0;o')", &ten_to_40[..40]), &format!("\"{}2nd\"", &ten_to_40[..40])),
        (
            &format!("format-number({ten_to_40}.125, '#,##0.00')"),
            "\"10,000,000,000,000,000,000,000,000,000,000,000,000,000.12\"",
        ),
        (&format!("{ten_to_40} to {ten_to_40}"), ten_to_40),
        (&format!("count({ten_to_40} to {}5)", &ten_to_40[..40]), "6"),
        (&format!("count(1 to {ten_to_40})"), "FOAR0002"),
        (
            &format!("subsequence(1 to 5, 2, {ten_to_40}), (1 to 5)[{ten_to_40}], remove(1 to 2, {ten_to_40})"),
            "2 3 4 5 1 2",
        ),
        (&format!("codepoints-to-string({ten_to_40})"), "FOCH0001"),
        (&format!("[1]({ten_to_40})"), "FOAY0001"),
        (&format!("serialize({ten_to_40}, map {{ 'method': 'json' }})"), &format!("\"{ten_to_40}\"")),
    ]);
}

/// `op:same-key`, `eq` and the hash tables for groups and joins have to agree on equality.
#[test]
fn long_numbers_are_keys() {
    let (a, b) = ("10000000000000000000000000000000000000000", "10000000000000000000000000000000000000001");
    check(&[
        (&format!("map {{ {a}: 1, {b}: 2 }}({b})"), "2"),
        (&format!("map {{ {a}: 1 }}({a}.0)"), "1"),
        ("map { 1e30: 1 }(1000000000000000019884624838656)", "1"),
        ("map { 0.1e0: 1 }(0.1)", ""),
        ("map { 0.1e0: 1 }(0.1000000000000000055511151231257827021181583404541015625)", "1"),
        (&format!("count(distinct-values(({a}, {b}, {a}.0, {b})))"), "2"),
        (&format!("for $n in ({a}, {b}, {a}) group by $k := $n return count($n)"), "2 1"),
        (&format!("for $n in ({b}, {a}, 1) order by $n return $n mod 10"), "1 0 1"),
        (
            &format!(
                "for $i in 1 to 20, $j in (1 to 20) ! (. + {a}) where $j = $i + {a} return if ($i gt 19) then $j else ()"
            ),
            &format!("{}20", &a[..39]),
        ),
    ]);
}

#[test]
fn a_number_that_grows_for_ever_ends_with_an_error() {
    check(&[
        ("fold-left(1 to 100, 2, function($a, $b) { $a * $a })", "FOAR0002"),
        ("try { fold-left(1 to 100, 2, function($a, $b) { $a * $a }) } catch err:FOAR0002 { 'caught' }", "\"caught\""),
        // Digits behind the point that exceed the limit are dropped, until nothing is left.
        ("fold-left(1 to 30, 0.1, function($a, $b) { $a * $a })", "0"),
        (
            "declare function local:f($n, $a) { if ($n = 0) then $a else local:f($n - 1, $a * $a) }; local:f(40, 3)",
            "FOAR0002",
        ),
    ]);
}

#[test]
fn long_numbers_count_for_memory_and_time() {
    let many =
        "let $big := fold-left(1 to 16, 3, function($a, $b) { $a * $a }) return count((1 to 10000) ! ($big + .))";
    assert_eq!(run_within(many, QueryBudget::default().with_memory(64 << 20)), Limit::Memory.code());
    let long = "let $big := fold-left(1 to 20, 3, function($a, $b) { $a * $a }) \
                return count((1 to 100000)[string-length(string($big)) = .])";
    assert_eq!(run_within(long, QueryBudget::new(50_000, None)), Limit::Fuel.code());
}

#[test]
fn converting_long_numbers_to_text_is_charged() {
    let texts = [
        "<a>{$all}</a>",
        "<a b='{$all}'/>",
        "text {$all}",
        "string-join($all)",
        "serialize($all)",
        "serialize(array {$all}, map {'method': 'json'})",
        "serialize($all, map {'method': 'adaptive'})",
    ];
    for text in texts {
        let query = format!(
            "let $big := fold-left(1 to 16, 3, function($a, $b) {{ $a * $a }}) let $all := (1 to 1000) ! $big \
             return string-length(string({text}))"
        );
        assert_eq!(run_within(&query, QueryBudget::new(50_000, None)), Limit::Fuel.code(), "{text}");
    }
}

#[test]
fn a_million_digits_are_read_and_written() {
    check(&[(
        "let $digits := string-join((1 to 1000000) ! '7') return string(xs:integer($digits)) = $digits",
        "true()",
    )]);
}

/// `lt` promotes each pair of numbers separately, so it is no order for numbers of several types. Sorting by it once
/// panicked.
#[test]
fn numbers_of_several_types_are_sorted() {
    let mixed = "let $all := (1 to 100) ! (xs:double('1.00000000001'), xs:float('1.0'), xs:decimal('1.00000000001'), \
                 xs:double('NaN')) return";
    let one = "xs:float(\"1\")";
    check(&[
        // Sorted by exact values: this double is a little more than its decimal notation.
        (
            &format!("{mixed} sort($all)[position() = (100, 101, 201, 301)]"),
            &format!("NaN {one} 1.00000000001 1.00000000001e0"),
        ),
        // Sorted as the widest type, in which the decimal and the double are equal.
        (
            &format!("{mixed} (for $n in $all order by $n return $n)[position() = (100, 101, 201, 202)]"),
            &format!("NaN {one} 1.00000000001e0 1.00000000001"),
        ),
        (&format!("{mixed} count(array:sort(array {{ $all }})?*)"), "400"),
        ("sort((0.1e0, 0.1, xs:decimal(0.1e0)))[1]", "0.1"),
        ("sort((xs:double('INF'), xs:integer('1' || string-join((1 to 400) ! '0')), 1))[3]", "INF"),
        ("distinct-values((0.1e0, 0.1, xs:float('0.1')))", "1.0e-1 xs:float(\"0.1\")"),
    ]);
}

#[test]
fn sorting_ends_with_the_error_of_a_comparison() {
    check(&[
        ("sort((1 to 100, 'a', 1 to 100))", "XPTY0004"),
        ("for $x in (1 to 100, 'a', reverse(1 to 100)) order by $x return $x", "XPTY0004"),
        ("for $x in (100 to 200, true(), 1 to 100) order by $x descending return $x", "XPTY0004"),
    ]);
    let budget = QueryBudget::new(50_000, None);
    assert_eq!(run_within("count(sort(reverse((1 to 20000) ! (. * 1.5))))", budget), "PXLM0001");
}
