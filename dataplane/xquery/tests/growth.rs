//! Work that does not change is done once: the steps of a query grow with its input, not with the square of it.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::{JsonWriter, parse_json};
use phoenixmldb_xdm::serialize::{self, Method, Parameters};
use phoenixmldb_xdm::{Item, Node, ParseOptions, QueryBudget, Sequence, parse_xml};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

const PROLOG: &str = "
    declare function local:mean($all) { avg($all) };
    declare function local:distance($x as xs:double, $all as xs:double*) { abs($x - avg($all)) };
    declare function local:checked($all) { if (empty($all)) then error() else max($all) };
    declare function local:summary($all) { <summary mean='{ avg($all) }'/> };
    declare function local:walk($i, $all, $sum) {
        if ($i = 0) then $sum else local:walk($i - 1, $all, $sum + $all[$i] div sum($all))
    };";

/// Binds `$r` to the readings of a site, and `$v` to their values.
const GROUPS: &str = "for $r in /all/reading let $v := number($r/value) group by $site := string($r/@site)";

fn context(root: Node) -> DynamicContext {
    let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    context.context_item = Some(Item::Node(root));
    context
}

fn readings(count: usize) -> Node {
    let reading =
        |n: usize| format!("<reading id='r{n}' site='s{}'><value>{}</value></reading>", n % 2, n * 7_919 % 10_007);
    let text = format!("<all>{}</all>", (0..count).map(reading).collect::<String>());
    Node::root_of(&parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap())
}

/// The result or the code of the error, and the steps that it took.
fn run(query: &str, optimize: bool, root: &Node) -> (String, u64) {
    let context = context(root.clone());
    let options = Options { optimize, ..Options::default() };
    let compiled = Query::compile(&format!("{PROLOG} {query}"), &options, &NoResolver).unwrap();
    let parameters = Parameters { method: Method::Adaptive, ..Parameters::default() };
    let result = compiled.run(&context).and_then(|value| serialize::sequence(&value, &parameters));
    (result.unwrap_or_else(|error| format!("error {}", error.code.local)), context.budget.spent())
}

#[test]
fn ten_times_the_input_takes_at_most_fifteen_times_the_steps() {
    let (small, large) = (readings(100), readings(1_000));
    let of_groups = [
        "return count($v[. > 2 * avg($v)]) + sum($v ! abs(. - min($v)))",
        "return $r[value > avg($r/value)]/@id/string()",
        "return $r/(value div sum($r/value))",
        "return $r[@id = $r/@id]/@site/string()",
        "return every $x in $v satisfies $x <= max($v)",
        "for $x in $v where $x > avg($v) return $x div sum($v)",
        "for $x in $v order by abs($x - avg($v)) return $x div sum($v)",
        "for $x in $r order by number($x/value) return count($r[value > 5])",
        "for $x in $v let $doubled := $v ! (2 * .) return $x + sum($doubled) + max($doubled)",
        "return $v ! (let $x := . return $x * $x - sum($v))",
        "return $v ! (. - sort($v)[count($v) idiv 2])",
        "return $v ! (. - fold-left($v, 0, function($sum, $x) { $sum + $x }))",
        "return $v ! (. - max(for-each($v, abs#1)))",
        "return $v ! (. - local:mean($v) - local:checked($v))",
        "return $v ! (. - number(local:summary($v)/@mean))",
        "return $v ! local:distance(., $v)",
        "return $r ! local:distance(value, $r/value)",
        "return local:walk(count($v), $v, 0)",
        "return filter($v, function($x) { $x > avg($v) })",
        "return filter($v, function($x) { $x > sort($v)[count($v) idiv 2] })",
        "return $v ! function($x, $all) { count($all[. > local:mean($all)]) + $x }(., $v)",
        "for $x in $v return local:summary(sort($v))[@mean > $x]",
        "return sort($v, (), function($x) { abs($x - avg($v)) })",
        "for $x in $v return <share all='{ count(distinct-values($v)) }'>{ $x div sum($v) }</share>",
        "for $pass in 1 to 2 return count($v[. > avg($v)])",
        "for $x in $v return count((1, 2)[. > $x + avg($v)])",
        "let $mean := avg($v ! xs:decimal(.)) return $v[. > avg($v ! abs(. - $mean))]",
        "let $by-id := map:merge($r ! map:entry(string(@id), number(value))) return $v ! (. div sum($by-id?*))",
        "let $next := $v ! (. + 1) return $v[. = $next]",
        "let $next := $v ! (. + 1) return $r[value = $next]/@id/string()",
        "let $sorted := sort($v) return $v ! index-of($sorted, .)",
        "for $x in $r return count($r[@id = $x/@id and value > 0])",
        "for $x in $v return $r[$x eq number(value)][1]/@id/string()",
        "for $x in distinct-values($v) return count($v[. = $x])",
        "for $x in $r return count($r[value > 0][@site = ('s0', 's1') and @id = $x/@id])",
        "for $i in 1 to count($v) return $v[. > 0][$i]",
        "let $w := reverse($v) return $v ! (local:distance(., $v) + local:distance(., $w))",
        "let $w := reverse($v) return for-each($v, function($x) { $x - local:mean($v) - local:mean($w) })",
        "return $v[. > sum(for $y in $v return if ($y < 0) then error() else $y)]",
        "for tumbling window $w in $v start $x when $x > avg($v) return count($w)",
    ];
    let others = [
        "let $all := //reading for $r in $all where $r/value > avg($all/value) return string($r/@id)",
        "for $all in /all for $r in $all/reading order by $r/@id return $r/value div sum($all/reading/value)",
        "for $r in //reading return count($r/value[. > $r/value - avg(//value)])",
        "for $r in //reading return count(/all/reading[value = number($r/value)])",
        "for $r in //reading return /all/*[upper-case(@id) = upper-case($r/@id)]/value/string()",
        "let $ids := //@id/string() return $ids ! index-of($ids, .)",
    ];
    for query in of_groups.map(|rest| format!("{GROUPS} {rest}")).iter().map(String::as_str).chain(others) {
        let (result, steps) = run(query, true, &small);
        assert!(!result.starts_with("error"), "{query}: {result}");
        assert_eq!(result, run(query, false, &small).0, "{query}");
        let (_, more_steps) = run(query, true, &large);
        assert!(more_steps <= 15 * steps, "{query}: {steps} and {more_steps} steps");
    }
}

#[test]
fn remembered_values_change_neither_identities_nor_errors() {
    let root = readings(40);
    for (query, expected) in [
        ("count((for $x in $v return local:summary($v))/.)", "40"),
        ("count(($v ! [local:summary($v)])?*/.)", "40"),
        ("count(($v ! for-each($v[1], function($x) { <a/> }))/.)", "40"),
        ("count(($v ! parse-xml('<a n=\"' || sum($v) || '\"/>'))/.)", "40"),
        ("count(distinct-values($v ! generate-id(local:summary($v))))", "40"),
        ("count(for $x in $v let $new := local:summary($v) return ($new | $new)/@mean)", "40"),
        ("let $f := function($x) { reverse(local:summary($v)) } return count(for-each($v, $f)/.)", "40"),
        ("count($v[. < 0][avg(($v, 'a'))])", "0"),
        ("count($v[if (. < 0) then local:checked($v[. < 0]) else true()])", "40"),
        ("count($v[exists(for $x in $v return local:checked($x[. = $v[1]]))])", "40"),
        ("count($v ! (try { local:checked($v[. < 0]) } catch * { 1 }))", "40"),
        ("$v[. > avg(($v, 'a'))]", "error FORG0006"),
        ("sum(for $n in 1 to 3, $x in $v return count($v[position() <= $n]))", "240"),
        ("count(($v ! string(), 1)[. = $v ! string()])", "error XPTY0004"),
        ("count(for $x in (0, 7919, 0e0, '0') return $v[. = $x])", "error XPTY0004"),
        ("let $r := //reading for $x in ('0', '0', '0', 0) return $r[value eq $x]", "error XPTY0004"),
        ("let $r := //reading for $x in (1, 1, 1, 2) return $r[@id eq ('a', 'b')[position() <= $x]]", "error XPTY0004"),
        ("let $r := //reading return count(for $x in ('s0', 'r1', 's1', 'x') return $r[@* = ($x, 'r0')])", "44"),
        ("let $r := //reading return count(for $x in ('0', '00', 0, '0', -0e0) return $r[value = $x])", "4"),
        ("count(for $n in 1 to 3 return $v[$n = (xs:integer(.) to 10000000000000)])", "3"),
        (
            "fold-left(1 to 40, 0, function($all, $x) { \
             let $last := sum(for $k in 1 to 2 return subsequence($all, count($all))) return ($all, $last idiv 2 + 1) })[41]",
            "40",
        ),
        ("count((1, 2, 3, 'a')[. = $v])", "error XPTY0004"),
        ("count((-0e0, 0, 0.0, xs:untypedAtomic(' 0 '), xs:float(0), 0.5, xs:double('NaN'))[. = $v])", "5"),
        ("count((0, 0e0, '0', xs:untypedAtomic('0'), 0.0) ! index-of($v, .))", "3"),
    ] {
        let query = format!("let $v := //value/number() return {query}");
        assert_eq!(run(&query, true, &root).0, expected, "{query}");
        assert_eq!(run(&query, false, &root).0, expected, "{query}");
    }
}

#[test]
fn a_value_without_room_to_be_remembered_is_computed_again() {
    let query = "let $v := (1 to 2000) ! (2 * .) return sum(for $i in 1 to 3 return reverse($v)[$i])";
    let compiled = Query::compile(query, &Options::default(), &NoResolver).unwrap();
    let plain = Query::compile(query, &Options { optimize: false, ..Options::default() }, &NoResolver).unwrap();
    let mut context = context(readings(1));
    plain.run(&context).unwrap();
    context.budget = Arc::new(QueryBudget::default().with_memory(context.budget.peak_bytes()));
    assert_eq!(compiled.run(&context).unwrap().single().unwrap().string_value().unwrap(), "11994");
}

#[test]
fn an_index_of_keys_leaves_out_the_items_that_a_guard_excludes() {
    let query = "let $sizes := (1 to 40, 1000000) ! . return
        sum(for $n in /all/reading/count(preceding-sibling::*) return $sizes[. lt 100][sum((1 to .) ! (. mod 2)) = $n])";
    let (sum, steps) = run(query, true, &readings(4));
    assert_eq!(sum, "21");
    assert!(steps < 100_000, "{steps}");
}

#[test]
fn paths_and_references_are_the_same_with_an_index() {
    let items: String = (0..50).map(|n| format!("<a id='a{n}' to='a{} a7'/>t<b/><!--c-->", n / 2)).collect();
    let text = format!("<!DOCTYPE r [<!ATTLIST a id ID #IMPLIED to IDREFS #IMPLIED>]><r>{items}</r>");
    let root = Node::root_of(&parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap());
    let paths = "string-join((/r/a[3], /r/b[50], /r/text()[2], /r/comment()[9], /r/a[4]/@to) ! path(), ' ')";
    let expected = "/Q{}r[1]/Q{}a[3] /Q{}r[1]/Q{}b[50] /Q{}r[1]/text()[2] /Q{}r[1]/comment()[9] /Q{}r[1]/Q{}a[4]/@to";
    assert_eq!(run(paths, true, &root).0, format!("\"{expected}\""));
    let references = "string-join(for $id in ('a1', 'a7', 'a2', 'a49') return count(idref(($id, 'a3'))), ' ')";
    assert_eq!(run(references, true, &root).0, "\"4 50 4 2\"");
}

/// The document after an update of its root `$m`, and the steps that the update took.
fn updated(json: &str, update: &str) -> (String, u64) {
    let root = Node::root_of(&parse_json(json.as_bytes(), None).unwrap());
    let context = context(root.clone());
    let query = Query::compile(&format!("let $m := /map return {update}"), &Options::default(), &NoResolver).unwrap();
    let (Sequence::Empty, pending) = query.update(&context).unwrap() else { panic!("an update has no result") };
    let mut writer = JsonWriter::default();
    Node::root_of(&pending.apply(true).unwrap().tree(&root.tree)).send(&mut writer).unwrap();
    (writer.into_text().unwrap(), context.budget.spent())
}

#[test]
fn an_update_by_key_does_not_walk_a_wide_object_each_time() {
    let object = |count: usize, value: &dyn Fn(usize) -> String| {
        format!("{{{}}}", Vec::from_iter((1..=count).map(|n| format!("\"k {n}\":{}", value(n)))).join(","))
    };
    for (update, value) in [
        ("dbxml:json-set($m, 'k ' || $n, -$n)", Some("-N")),
        ("dbxml:json-merge($m, map { 'k ' || $n: [$n] })", Some("[N]")),
        ("dbxml:json-remove($m, ('k ' || $n, 'missing'))", None),
    ] {
        let steps = [100, 1_000].map(|count| {
            let (after, steps) =
                updated(&object(count, &|_| "0".to_owned()), &format!("for $n in 1 to {count} return {update}"));
            let expected = value.map(|value| object(count, &|n| value.replace('N', &n.to_string())));
            assert_eq!(after, expected.as_deref().unwrap_or("{}"), "{update}");
            steps
        });
        assert!(steps[1] <= 15 * steps[0], "{update}: {steps:?}");
    }
    let padding = object(50, &|_| "0".to_owned());
    let sets = "for $key in ('b', 'c', 'a') return dbxml:json-set($m, $key, 3)";
    let (after, _) = updated(&format!(r#"{{"a":1,"p":{padding},"a":2}}"#), sets);
    assert_eq!(after, format!(r#"{{"a":3,"p":{padding},"b":3,"c":3}}"#));
}
