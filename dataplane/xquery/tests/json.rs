//! The values of JSON documents in queries and updates: numbers, Booleans, `null`, arrays, objects, and strings that XML
//! cannot hold.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::{JsonWriter, parse_json};
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Item, Node, Tree};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::sync::Arc;

fn prepare(json: &str, query: &str) -> (Arc<Tree>, Query, DynamicContext) {
    let tree = parse_json(json.as_bytes(), None).unwrap();
    let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    context.context_item = Some(Item::Node(Node::root_of(&tree)));
    let compiled = Query::compile(query, &Options::default(), &NoResolver);
    (tree, compiled.unwrap_or_else(|error| panic!("{query}: {error}")), context)
}

/// Compares the result of each query, serialized by a method, or the code of its error.
#[track_caller]
fn check(json: &str, method: &str, cases: &[(&str, &str)]) {
    let mut parameters = Parameters::default();
    parameters.set("method", method).unwrap();
    for (query, expected) in cases {
        let (_, compiled, context) = prepare(json, query);
        let found = compiled.serialize(&context, &parameters).unwrap_or_else(|error| error.code.local.to_string());
        assert_eq!(found, *expected, "{query}");
    }
}

fn updated(json: &str, query: &str) -> String {
    let (tree, compiled, context) = prepare(json, query);
    let applied = compiled.update(&context).unwrap().1.apply(true).unwrap();
    let mut writer = JsonWriter::default();
    Node::root_of(&applied.tree(&tree)).send(&mut writer).unwrap();
    writer.into_text().unwrap()
}

const ITEM: &str = r#"{"id":910000000000000001,"price":0.10,"n":2,"zero":0,"none":null,"all":[10,9,null,1.0,1,1e1]}"#;

#[test]
fn numbers_compare_and_compute_exactly() {
    let cases = [
        (
            "/map/id = 910000000000000001, /map/id = 910000000000000002, /map/id/text() = 910000000000000002",
            "true false false",
        ),
        (
            "/map/id + 1, -/map/id, /map/price * 3, abs(/map/id)",
            "910000000000000002 -910000000000000001 0.3 910000000000000001",
        ),
        ("/map/n eq 2, /map/price = 0.1e0, /map/all/_[1] > /map/all/_[2]", "true true true"),
        ("sum(/map/(id, n)), max(/map/(id, n))", "910000000000000003 910000000000000001"),
        ("/map/n div /map/zero", "INF"),
        ("for $v in /map/all/_[data()] order by $v return string($v)", "1.0 1 9 10 1e1"),
        ("for $v in (/map/all/_[position() le 2], '1') order by $v return string($v)", "9 10 1"),
        ("distinct-values(/map/all/_)", "10 9 1.0"),
        ("for $v in /map/all/_ group by $k := $v return count($v)", "2 1 1 2"),
    ];
    check(ITEM, "text", &cases);
}

#[test]
fn numbers_are_accepted_where_strings_are() {
    let cases = [
        ("/map/n = '2', /map/price eq '0.10', /map/price = '0.1', /map/n = <n>2</n>", "true true false true"),
        ("starts-with(/map/id, '91'), string-length(/map/price), /map/price || '!'", "true 4 0.10!"),
        ("map { '2': 'two' }(/map/n), map { /map/n : 'two' }('2'), ['a', 'b'](/map/n), 1 to /map/n", "two two b 1 2"),
    ];
    check(ITEM, "text", &cases);
}

#[test]
fn null_has_no_value() {
    let cases = [
        (
            "/map/none > 20, /map/none = '', /map/none != 1, empty(data(/map/none)), empty(/map/none + 1)",
            "false false false true true",
        ),
        ("sum(/map/all/_), avg(/map/(n, none))", "31 2"),
        (
            "string-length(/map/none), map:size(map { /map/none : 1 }), string-join((/map/n, /map/none, /map/n), ',')",
            "0 1 2,2",
        ),
    ];
    check(ITEM, "text", &cases);
}

const PEN: &str = r#"{"on":true,"off":false,"none":null,"zero":0,"price":24.90,"tags":["office","gift"],"r":[4,[5],null],
    "empty":[],"flags":[false,true],"maker":{"c":"DE"},"parts":[1,{}]}"#;

#[test]
fn an_array_has_the_values_of_its_items() {
    let cases = [
        ("sum(/map/r), max(/map/r), count(data(/map/r)), count(/map/r)", "9 5 2 1"),
        ("/map/tags = 'gift', /map/tags = 'officegift', /map/r > 10, /map/empty = ''", "true false false false"),
        ("string-join(/map/tags, ','), <a b='{ /map/tags }'/>/@b/string()", "office,gift office gift"),
        ("/map/r + 1", "XPTY0004"),
        ("/map/r/number()", "XPTY0004"),
        ("xs:integer(/map/r)", "XPTY0004"),
        ("contains(/map/tags, 'eg')", "XPTY0004"),
        ("/map/tags || '!'", "XPTY0004"),
    ];
    check(PEN, "text", &cases);
    check("[1,2]", "text", &[("sum(.)", "3")]);
}

#[test]
fn the_error_for_an_array_as_one_value_shows_how_to_select_an_item() {
    for query in ["/map/r + 1", "contains(/map/tags, 'x')", "/map/r/number()", "for $m in map order by $m/r return 1"] {
        let (_, compiled, context) = prepare(PEN, query);
        let error = compiled.run(&context).unwrap_err();
        assert!(error.message.contains("/_"), "{query}: {error}");
    }
}

#[test]
fn a_sum_is_exact_in_any_order() {
    let cases = [("sum(/array), sum(reverse(/array/_)), avg(/array)", "10.5 10.5 2.625")];
    check("[89445001021983048201, 1e1, -89445001021983048201, 5e-1]", "text", &cases);
    check("[1e300, 1]", "text", &[("sum(/array)", "1.0E300")]);
}

#[test]
fn stored_values_are_compared_with_maps_and_arrays() {
    let json = r#"{"unit price":1.50,"all":["1",true,null,{"a":[]}]}"#;
    let cases = [
        ("deep-equal(., map { 'all': ['1', true(), (), map { 'a': [] }], 'unit price': 1.5 })", "true"),
        ("deep-equal(parse-json(serialize(., map { 'method': 'json' })), /map)", "true"),
        ("deep-equal(/map/all, [1, true(), (), map { 'a': [] }])", "false"),
        ("deep-equal(/map/all/_[4], map { 'a': map { } }), deep-equal(<a/>, map { })", "false false"),
    ];
    check(json, "text", &cases);
}

#[test]
fn an_object_cannot_be_atomized() {
    for query in ["/map/maker = 'DE'", "data(.)", "sum(/map/parts)", "contains(/map, 'DE')", "/map/maker || ''"] {
        check(PEN, "text", &[(query, "FOTY0012")]);
    }
    check(PEN, "text", &[("contains(string(/map), 'DE'), /map/maker contains text 'de'", "true true")]);
    check("{}", "text", &[("data(/map)", "FOTY0012")]);
}

#[test]
fn false_and_null_are_false_as_conditions() {
    let cases = [
        ("/map/*[boolean(.)] ! name()", "on zero price tags r empty flags maker parts"),
        ("count(/map[on]), count(/map[off]), count(/map[not(none)]), count(/map[exists(off)])", "1 0 1 1"),
        ("boolean(/map/flags/_), boolean(/map/(off, none)), boolean(/map/off/text())", "true false false"),
        ("boolean(data(/map/off)), boolean(data(/map/zero))", "false false"),
        ("boolean(<off type='boolean'>false</off>)", "true"),
    ];
    check(PEN, "text", &cases);
}

#[test]
fn a_boolean_stays_a_boolean_and_equals_its_text() {
    let cases = [
        ("data(/map/off) instance of xs:boolean, /map/off eq false(), xs:integer(/map/on)", "true true 1"),
        ("/map/off = 'false', /map/(on, tags) = 'gift', upper-case(/map/on)", "true true TRUE"),
        ("count(distinct-values((/map/off, false(), 'false'))), count(distinct-values((/map/zero, 0, '0')))", "2 2"),
    ];
    check(PEN, "text", &cases);
    check(PEN, "json", &[("array { for $f in /map/flags/_ group by $k := $f return $k }", "[false,true]")]);
}

#[test]
fn a_number_meets_an_untyped_number_as_a_number() {
    let cases = [
        (
            "/map/price > <n>100</n>, <n> 24.9 </n> = /map/price, /map/price lt xs:untypedAtomic('1e2')",
            "false true true",
        ),
        ("/map/zero = <id>00</id>, /map/price = <n>x</n>", "false false"),
        ("/map/price + <n>0.2</n>", "25.1"),
    ];
    check(PEN, "text", &cases);
}

#[test]
fn objects_are_equal_in_any_order_of_their_members() {
    for (one, other, expected) in [
        (r#"{"a":1,"b":{"c":[1,2],"d":null}}"#, r#"{"b":{"d":null,"c":[1.0,2]},"a":1}"#, "true"),
        (r#"{"a":[1,2]}"#, r#"{"a":[2,1]}"#, "false"),
        (r#"{"a":1}"#, r#"{"a":"1"}"#, "false"),
        (r#"{"a":1}"#, r#"{"b":1}"#, "false"),
        (r#"{"a":{}}"#, r#"{"a":[]}"#, "false"),
        (r#"{"a":1}"#, r#"{"a":1,"b":null}"#, "false"),
    ] {
        check(&format!("[{one},{other}]"), "text", &[("deep-equal(/array/_[1], /array/_[2])", expected)]);
    }
}

#[test]
fn parsed_json_loses_neither_digits_nor_in_an_update_characters() {
    let cases = [("parse-json('[89445001021983048201, 0.1, 1e3]')", "[89445001021983048201,0.1,1000]")];
    check("{}", "json", &cases);
    check("{}", "text", &[(r#"string-to-codepoints(parse-json('"\u001d"'))"#, "65533")]);
    assert_eq!(updated("{}", r#"dbxml:json-set(., 'a', parse-json('"\u001d"'))"#), r#"{"a":"\u001d"}"#);
}

#[test]
fn lookups_and_joins_in_a_large_document_agree_with_comparisons() {
    let keys = ["1", "1.0", "\"1\"", "null", "\"\"", "910000000000000001", "910000000000000002"];
    let json = format!("[{}]", keys.map(|key| vec![format!("{{\"k\":{key}}}"); 100].join(",")).join(","));
    let each = |result: &str| format!("for $i in 0 to 6 let $a := /array/_[$i * 100 + 1] return count({result})");
    let expected = "300 300 300 0 100 100 100";
    let (lookup, join) = (each("/array/_[k = $a/k]"), each("for $b in /array/_ where $b/k = $a/k return $b"));
    check(&json, "text", &[(lookup.as_str(), expected), (join.as_str(), expected)]);
}

const LOG: &str = r#"{"msg":"\u001b\\"}"#;

#[test]
fn strings_are_seen_without_escapes_and_never_become_invalid_xml() {
    let cases = [
        ("string-to-codepoints(/map/msg)", "27 92"),
        ("/map/msg", r#"<msg escaped="true">\u001B\\</msg>"#),
        ("<r>{ /map/msg }</r>", r#"<r><msg escaped="true">\u001B\\</msg></r>"#),
        ("<r>{ string(/map/msg) }</r>", "SERE0006"),
        ("<r a='{ /map/msg }'/>", "SERE0006"),
        ("serialize(string(/map/msg))", "SERE0006"),
        ("string-length((. transform with { insert node ./map/msg into ./map })/map/msg[2])", "2"),
    ];
    check(LOG, "xml", &cases);
}

#[test]
fn the_json_method_writes_stored_json_as_json() {
    let cases = [
        (".", ITEM),
        ("/map/all", "[10,9,null,1.0,1,1e1]"),
        ("[/map/price, data(/map/id), /map/none, string(/map/n)]", r#"[0.10,910000000000000001,null,"2"]"#),
    ];
    check(ITEM, "json", &cases);
    let cases = [
        (
            "serialize(/map/a, map { 'method': 'json', 'json-node-output-method': 'xml' })",
            r#""<a><_>x<\/_><_ type=\"map\"\/><\/a>""#,
        ),
        ("serialize(., map { 'method': 'json', 'indent': true() })", "{\n  \"a\":[\n    \"x\",\n    {}\n  ]\n}"),
    ];
    check(r#"{"a":["x",{}]}"#, "text", &cases);
}

/// Strings as [`JsonWriter`] writes them.
const STRING: &str = r#""(a|é|<| |u0041|\\\\|\\"|\\n|\\r|\\u0000|\\u0007){0,6}""#;

fn any_value() -> impl Strategy<Value = String> {
    let number = "-?(0|[1-9][0-9]{0,20})(\\.[0-9]{1,20})?([eE][-+]?[0-9]{1,3})?";
    prop_oneof![STRING, number, "true|false|null"].prop_recursive(3, 32, 4, |value| {
        let member = (STRING, value.clone()).prop_map(|(key, value)| format!("{key}:{value}"));
        prop_oneof![
            prop::collection::vec(value, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
            prop::collection::vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(","))),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(35), ..ProptestConfig::default() })]

    #[test]
    fn an_update_changes_nothing_but_its_target(before in any_value(), text in STRING, after in any_value()) {
        let document = |middle: &str| format!(r#"{{"before":[{before}],{middle}"after":[{after}]}}"#);
        let json = document(&format!(r#""s":{text},"#));
        let longer = format!("{}!\"", &text[..text.len() - 1]);
        for (query, middle) in [
            ("replace value of node /map/s with /map/s || '!'", format!(r#""s":{longer},"#)),
            ("replace node /map/s with <t>{ string(/map/s) }</t>", format!(r#""t":{text},"#)),
            ("rename node /map/s as 't'", format!(r#""t":{text},"#)),
            ("delete node /map/s", String::new()),
            ("replace node /map/s with <s>{ /map/before/_, /map/after/_ }</s>", format!(r#""s":[{before},{after}],"#)),
        ] {
            prop_assert_eq!(updated(&json, query), document(&middle), "{}", query);
        }
    }
}

#[test]
fn searches_see_strings_with_their_escapes_resolved() {
    let cases = [
        (r#"/map/m/(., text()) ! (. contains text "a red x")"#, "true true"),
        (r#"string(ft:snippets(/map/m, "x"))"#, r"a red x C:\tmp"),
        (r#"for $m score $s in /map/m[. contains text "x" without content none] return $s > 0"#, "true"),
    ];
    check(r#"{"m":"a\u001bred\u0000x C:\\tmp"}"#, "text", &cases);
}

#[test]
fn highlighted_strings_can_be_written_as_xml() {
    let cases = [
        ("ft:mark(/map/m, 'red')", "<m>a <mark>red</mark> x</m>"),
        ("ft:mark(/map/m, 'red x' phrase)", "<m>a <mark>red x</mark></m>"),
    ];
    check(r#"{"m":"a\u001bred\u0000x"}"#, "xml", &cases);
}

#[test]
fn a_number_is_accepted_as_a_csv_delimiter() {
    check(r#"{"d":0}"#, "text", &[("csv-to-arrays('a0b', map { 'field-delimiter': /map/d })?*", "a b")]);
}

const EXACT: &str = "declare function local:json($text) { parse-json($text, map { 'number-format': 'adaptive' }) };";

#[test]
fn exact_numbers_are_written_with_their_digits() {
    let kept = "[89445001021983048201,2500000,19.90,1.0,0.000,-0.10,0.1000000000000000055511151231257827,-0]";
    let cases = [
        (kept, kept),
        ("[1e3,1.5e-7,0e0]", "[1000,1.5E-7,0]"),
        ("[1.2345678901234567890123e+22,12345678901234567891e-20]", "[12345678901234567890123,0.12345678901234567891]"),
    ];
    for (json, expected) in cases {
        check("{}", "json", &[(&format!("{EXACT} local:json('{json}')"), expected)]);
    }
}

#[test]
fn exact_numbers_are_accepted_wherever_doubles_are() {
    for (query, expected) in [
        ("$n?1 * 3, $n?2 + 1, $n?1 eq 0.1, <p>{ $n?1 }</p>/string()", "0.3 3 true 0.1"),
        ("$n instance of array(xs:double), $n?1 instance of xs:decimal, $n?2 instance of xs:integer", "true true true"),
        ("xs:decimal($n?1) instance of xs:double, xs:integer($n?2) instance of xs:double", "false false"),
        ("let $d as xs:double := $n?1 return $d * 3", "0.30000000000000004"),
        ("function($d as xs:double) { $d instance of xs:decimal }($n?2)", "false"),
        ("$n?1 div $n?3, 1 div $n?3, $n?3 mod 0", "INF INF NaN"),
        ("('a', 'b')[$n?2], if ($n?3) then 'yes' else 'no', <p>10</p> > $n?2", "b no true"),
    ] {
        check("{}", "text", &[(&format!("{EXACT} let $n := local:json('[0.10, 2, 0]') return ({query})"), expected)]);
    }
}
