//! Which spellings give which index conditions.

use super::analyzed;
use super::index_predicates::Condition;
use super::typed_values::ComparedAs;
use crate::limits::CONDITION_VALUES_MAX;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{Atomic, QName, ValueRange};

#[test]
fn outside_of_utc_the_range_of_a_date_covers_every_time_zone() {
    let plan = analyzed("$D//a[b >= xs:date('1970-01-02')]");
    let conditions = plan.conditions(&[], Moment { zone: Some(60), ..Moment::DEFAULT });
    assert_eq!(conditions[0].values, [ValueRange::Numbers(35_999.0, f64::INFINITY)]);
}

/// Conditions as `name from..to`.
fn found(query: &str) -> Vec<String> {
    let bound = [("n", Atomic::integer(5)), ("s", Atomic::string("x"))];
    let bound = bound.map(|(name, value)| (QName::local(name), vec![value]));
    let list = (QName::local("list"), vec![Atomic::integer(1), Atomic::integer(2)]);
    let bound = [&bound[..], &[list]].concat();
    let shown = |condition: Condition| {
        let range = |range: ValueRange| match range {
            ValueRange::Numbers(from, to) => format!("{}..{}", from as f32, to as f32),
            ValueRange::Texts(from, to) => format!("{:?}..{:?}", from.unwrap_or_default(), to.unwrap_or_default()),
        };
        let values = condition.values.into_iter().map(range).collect::<Vec<_>>().join("|");
        let at = if condition.is_attribute { "@" } else { "" };
        let uri = if condition.name.uri.is_empty() { String::new() } else { format!("{}:", condition.name.uri) };
        let compared = match condition.compared_as {
            ComparedAs::Untyped => String::new(),
            typed => format!(" as {typed:?}"),
        };
        let at = if condition.is_metadata { "metadata " } else { at };
        let uri = if condition.any_namespace { "*:" } else { &uri };
        let text = if condition.is_text_node { "/text()" } else { "" };
        format!("{at}{uri}{}{text} {values}{compared}", condition.name.local)
    };
    analyzed(query).conditions(&bound, Moment::DEFAULT).into_iter().map(shown).collect()
}

#[test]
fn comparisons_become_index_conditions() {
    for (query, expected) in [
        ("$D//order[total > 1000]", "total 1000..inf"),
        ("$D/order[1000 >= total]/id", "total -inf..1000"),
        ("for $o in $D//order where $o/total = -2.5 return $o", "total -2.5..-2.5"),
        ("count($D//order[@status = 'new'])", "@status \"new\"..\"new\""),
        ("sum($D//order[.//price < 1e3]/total, ())", "price -inf..1000"),
        ("for $o in $D//order let $t := $o/total where $t > 5 order by $t return [($t), ($o)]", "total 5..inf"),
        ("for $o in $D//order, $i in $o/item[@n = 'a'] return $i", "@n \"a\"..\"a\""),
        ("$D//v[. >= '']", "v \"\"..\"\""),
        ("$D//v[. ge 'a' and @n eq 'x']", "v \"a\"..\"\", @n \"x\"..\"x\""),
        ("for $o in $D//order where 'x' eq $o/@n return $o", "@n \"x\"..\"x\""),
        ("$D//order[discount]", "discount \"\"..\"\""),
        ("$D//a[b > 1 and c = 'x'] ! string(.)", "b 1..inf, c \"x\"..\"x\""),
        ("declare variable $n external; $D//a[b = $n]", "b 5..5"),
        ("declare variable $s external; $D//a[b = $s]", "b \"x\"..\"x\""),
        ("declare default element namespace 'u'; $D//a[b = 1 and @c = 1]", "u:b 1..1, @c 1..1"),
        ("declare namespace p = 'u'; $D//a[p:b/@p:c = 1]", "@u:c 1..1"),
        ("$D//a[b = (1, 3)]", "b 1..1|3..3"),
        ("declare variable $list external; $D//a[b = $list]", "b 1..1|2..2"),
        ("$D//a[b = 1 and c = 2 or b > 5 or b = (2, 'x')]", "b 1..1|5..inf|2..2|\"x\"..\"x\""),
        ("declare variable $least := 7; $D//a[b >= $least]", "b 7..inf"),
        ("let $x := 2 for $a in $D//a where $a/b = -$x return $a", "b -2..-2"),
        ("for $x in (1, 2), $a in $D//a[b = $x] return $a", "b 1..1|2..2"),
        ("$D//a[b = true()]", "b 1..1 as Boolean"),
        ("$D//a[b >= xs:date('1970-01-02Z')]", "b 86399..inf as Date"),
        ("$D//a[xs:dateTime('1970-01-01T00:00:00Z') > b]", "b -inf..1 as DateTime"),
        (
            "$D//a[note contains text 'Big Red' ftand ftnot 'blue']",
            "note \"big\"..\"big\" as Word, note \"red\"..\"red\" as Word",
        ),
        (
            "declare variable $s external; $D//note[. contains text {$s} using stemming]",
            "note \"x\"..\"x\" as Stem(Language(\"en\"))",
        ),
        ("$D//a[ft:contains(note, 'wire* OR x')]", ""),
        ("$D//a[ft:contains(note, 'red')]", "note \"red\"..\"red\" as Word"),
        ("$D/a[dbxml:metadata('s') = 'x']", "metadata s \"x\"..\"x\""),
        ("$D/a[dbxml:metadata(., 's') = 5]", "metadata s 5..5"),
    ] {
        assert_eq!(found(query).join(", "), expected, "{query}");
    }
}

#[test]
fn equivalent_spellings_give_the_same_condition() {
    let text = [
        "[b eq 'x']",
        "[string(b) = 'x']",
        "[data(b) = 'x']",
        "[xs:string(b) eq 'x']",
        "[b cast as xs:string? = 'x']",
        "[b/string() = 'x']",
        "[(function($value as xs:string*) { $value })(b) = 'x']",
        "[b ! string(.) = 'x']",
        "[b[1] = 'x']",
        "[(b)[last()] = 'x']",
        "[head(b) = 'x']",
        "[exactly-one(b) = 'x']",
        "[element(b) = 'x']",
        "[*/b = 'x']",
        "[(c | d)/b = 'x']",
        "[(c/b, d/b) = 'x']",
        "[let $b := string(b) return $b = 'x']",
        "[let $matches := b = 'x' return $matches]",
        "[some $b in b satisfies $b = 'x']",
        "[boolean(b = 'x')]",
        "[not(not(b = 'x'))]",
        "[b/(. = 'x')]",
        "/b[. = 'x']",
        "/b[string() = 'x']/..",
        "[b = normalize-space(' x ')]",
        "[b = map { 'id': $s }?id]",
        "[b = local:lower('X')]",
        "[b = <key>x</key>]",
        "[map:contains(map { $s: 1 }, b)]",
        "[$s = '' or b = $s]",
        "[b = () or b = 'x']",
        "[if ($s) then b = $s else true()]",
        " ! (if (b = 'x') then . else ())",
        " ! (if (not(b = 'x')) then () else .)",
    ];
    let numbers =
        ["[number(b) = 5]", "[xs:decimal(b) eq 5.0]", "[b/xs:integer(.) = $n]", "[xs:double(string(b)) = <n>5</n>]"];
    let prolog = "declare variable $s external; declare variable $n external; \
                  declare function local:lower($s) { lower-case($s) };";
    for (spellings, expected) in [(&text[..], r#"b "x".."x""#), (&numbers[..], "b 5..5")] {
        for spelling in spellings {
            assert_eq!(found(&format!("{prolog} $D/a{spelling}")), [expected], "{spelling}");
        }
    }
}

#[test]
fn ranges_on_one_node_are_intersected() {
    for (predicates, expected) in [
        ("[@b > 1 and @b < 5]", "@b 1..5"),
        ("[@b > 1][5 > @b]", "@b 1..5"),
        ("/b[. > 1][. < 5]", "b 1..5"),
        ("[b ge 'a' and b lt 'c']", r#"b "a".."c""#),
        ("[number(b) > 1 and xs:decimal(b) < 5]", "b 1..5"),
        ("[b[1] > 1 and b[1] < 5]", "b 1..5"),
        ("[@b > 1 and @b < 5 or @b > 7 and @b < 9]", "@b 1..5|7..9"),
        // Different nodes can satisfy the two comparisons.
        ("[b > 1 and b < 5]", "b 1..inf, b -inf..5"),
        ("[b[1] > 1 and b[2] < 5]", "b 1..inf, b -inf..5"),
        ("[b/@c > 1 and b/@c < 5]", "@c 1..inf, @c -inf..5"),
        ("[@*:b > 1 and @*:b < 5]", "@*:b 1..inf, @*:b -inf..5"),
        ("[@b > 1]/../a[@b < 5]", "@b 1..inf, @b -inf..5"),
    ] {
        assert_eq!(found(&format!("$D/a{predicates}")).join(", "), expected, "{predicates}");
    }
}

#[test]
fn prefixes_text_nodes_and_nested_predicates_give_conditions() {
    for (query, expected) in [
        ("$D/a[starts-with(@b, 'xy')]", r#"@b "xy".."xz""#),
        ("$D/a[substring(b, 1, 2) = 'xy']", r#"b "xy".."xz""#),
        ("$D/a[substring-before(b, '-') >= 'xy']", r#"b "xy".."""#),
        ("$D/a[b/text() = 1]", "b/text() 1..1"),
        ("$D/a[b/text()]", "b \"\"..\"\""),
        ("$D/a[*:b = 1]", "*:b 1..1"),
        ("$D//a[@xml:id = 'x']", r#"@http://www.w3.org/XML/1998/namespace:id "x".."x""#),
        ("$D/a[b/string() = '']", "b \"\"..\"\""),
        ("$D[a/b = 1]", "b 1..1"),
        ("$D/a[b[@k = 1]/c = 2]", "@k 1..1, c 2..2"),
        ("$D/a[exists(b[. = 1])]", "b 1..1, b \"\"..\"\""),
        ("$D/a[not(empty(b))]", "b \"\"..\"\""),
        ("$D/a[count(b) > 0]", "b \"\"..\"\""),
        ("$D/a[b > (3, 1, 2)]", "b 1..inf"),
        ("$D/a[b = (1, xs:double('NaN'))]", "b 1..1"),
        ("$D/a[b = ()]", ""),
        ("$D/a[b = (1, 2)[. > 2]]", "b \"\\u{ffff}\"..\"\\u{ffff}\""),
        ("$D/a[xs:date(@b) ge xs:date('1970-01-01Z') + xs:dayTimeDuration('P1D')]", "@b 86399..inf as Date"),
        ("for $x in 1 to 2 let $y := $x * 2 for $a in $D/a where $a/b = $y return $a", "b 2..2|4..4"),
        ("for $a in $D//a let $b := $a/b where $b/@c eq 'x' return $a", r#"@c "x".."x""#),
        ("$D/a[b = 1] ! <r xmlns='u'>{ . }</r>", "b 1..1"),
        ("(#merge #) { [(let $v := data($D/a[b = 1]/c) return (count($v), sum($v))), ()] }", "b 1..1"),
        (
            "$D/a[note contains text { ('red', lower-case('BIG')) } all]",
            r#"note "red".."red" as Word, note "big".."big" as Word"#,
        ),
        ("$D/a[ft:contains(note, 'r' || 'ed')]", r#"note "red".."red" as Word"#),
    ] {
        assert_eq!(found(query).join(", "), expected, "{query}");
    }
}

#[test]
fn ids_tokens_and_text_nodes_give_conditions() {
    let id = "@http://www.w3.org/XML/1998/namespace:id";
    for (query, expected) in [
        ("$D/id(' x  y')", format!(r#"{id} "x".."x"|"y".."y" as Id"#).as_str()),
        ("$D/id('x')[@b = 1]", format!(r#"{id} "x".."x" as Id, @b 1..1"#).as_str()),
        ("for $d in $D return element-with-id('x', $d)", format!(r#"{id} "x".."x" as Id"#).as_str()),
        ("$D/a[id('x') and id('y')]", format!(r#"{id} "x".."x" as Id, {id} "y".."y" as Id"#).as_str()),
        (r"$D/a[tokenize(@b, '\s+') = ('x', 'y')]", r#"@b "x".."x"|"y".."y" as Token"#),
        ("$D/a[tokenize(normalize-space(b), ' ') = 'x']", r#"b "x".."x" as Token"#),
        ("$D/a[some $t in @b ! tokenize(.) satisfies $t eq 'x']", r#"@b "x".."x" as Token"#),
        ("$D/a[normalize-space(b) = 'x yz']", r#"b "yz".."yz" as Token"#),
        (
            "$D/a[contains-token(@b, ' x ') and contains-token(@b, 'y')]",
            r#"@b "x".."x" as Token, @b "y".."y" as Token"#,
        ),
        ("$D/a[.//text() contains text 'Red']", r#"a "red".."red" as TextNodeWord(None)"#),
        ("$D//*[text() contains text 'Red']", r#"*:* "red".."red" as TextNodeWord(None)"#),
    ] {
        assert_eq!(found(query).join(", "), expected, "{query}");
    }
}

#[test]
fn a_list_of_values_has_a_condition_up_to_the_limit() {
    let plan = analyzed("declare variable $keys external; $D/a[@id = $keys ! concat('k', .)]");
    let ranges = |count: usize| {
        let keys = (QName::local("keys"), (0..count).map(Atomic::count).collect());
        plan.conditions(&[keys], Moment::DEFAULT).first().map(|condition| condition.values.len())
    };
    assert_eq!(ranges(CONDITION_VALUES_MAX), Some(CONDITION_VALUES_MAX));
    assert_eq!(ranges(CONDITION_VALUES_MAX + 1), None);
}

/// The elements around the node of the first condition, the outermost first.
#[test]
fn a_condition_knows_where_its_node_is() {
    for (query, expected) in [
        ("$D/order/line[price > 1]", "/order/line/price"),
        ("$D//line[price > 1]", "line/price"),
        ("$D/order[.//line/price > 1]", "line/price"),
        ("$D/order[line//price > 1]", "price"),
        ("$D/order/*[price > 1]", "price"),
        ("for $o in $D/order, $l in $o/line where $l/@no = 1 return $l", "/order/line/no"),
        ("$D//order[/order/id = 1]", "/order/id"),
        ("$D//line[root(.)/order/id = 1]", "/order/id"),
        ("$D//b[../c = 1]", "c"),
        ("$D/*:order/line[price > 1]", "line/price"),
        ("$D/order[(buy/line | sell/line)/price > 1]", "line/price"),
    ] {
        let first = analyzed(query).conditions(&[], Moment::DEFAULT).into_iter().next().unwrap();
        let names = first.parents.iter().rev().chain([&first.name]).map(|name| name.local.to_string());
        let path = names.collect::<Vec<_>>().join("/");
        assert_eq!(if first.is_rooted { format!("/{path}") } else { path }, expected, "{query}");
    }
}

#[test]
fn a_comment_turns_indexes_off() {
    for comment in ["(: pragma no-index :)", "(:pragma\n no-index:)"] {
        assert_eq!(found(&format!("{comment} $D//a[b = 1]")), Vec::<String>::new());
    }
    assert_eq!(found("(: no pragma no-index :) $D//a[b = 1]"), ["b 1..1"]);
}

#[test]
fn optional_nodes_are_no_index_condition() {
    for query in [
        "$D//a[not(b = 1)]",
        "$D//a[b = 1 or c]",
        "$D//a[b = 1 or c/b = 1]",
        "$D//a[b = (1, c)]",
        "$D//a[b = (1, true())]",
        "$D//a[@b eq ('x', 'y')]",
        "let $x := 1 for $a in $D//a let $x := $a/c return $a[b = $x]",
        "declare variable $x := 1; for $a in $D//a, $x in $a/@* where $a/b = $x return $a",
        "$D//a[b != 1]",
        "$D//a[@b eq 1]",
        "$D//a/(if (b = 1) then 1 else 2)",
        "for $a in $D//a return $a/b = 1",
        "for $a in $D//a, $b allowing empty in $a/b[c = 1] return $a",
        "for $a in $D//a let $x := <b>1</b> where $x = 1 return $a",
        "for $a in $D//a let $a := <a><b>1</b></a> where $a/b = 1 return $a",
        "declare variable $x := <a><b>1</b></a>; $D//a[$x/b = 1]",
        "declare default collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'; $D//a[b = 'x']",
        "for $a in $D//a return <c xmlns='u'>{ $a[b = 1] }</c>",
        "count($D)",
        "$D//a[2]",
        // A missing node reads as the empty string.
        "$D//a[string(b) = '']",
        "$D//a[string(b) < 'x']",
        "$D//a[string(b[c = 1]) = ('x', '')]",
        "$D//a[starts-with(b, '')]",
        "$D//a[starts-with(b, ())]",
        "$D//a[substring(b, 1, 2) = '']",
        "$D//a[exists(number(b))]",
        "for $a in $D//a, $b allowing empty in $a/b where string($b) = '' return 1",
        // The compared value is not that of the node.
        "$D//a[tokenize(@b, ',') = 'x']",
        "$D//a[tokenize(@b, ' ', 'x') = 'x']",
        "$D//a[tokenize(@b, ' ') = ('x', '')]",
        "$D//a[tokenize(@b) > 'x']",
        "$D//a[tokenize(substring(@b, 1, 3)) = 'x']",
        "$D//a[normalize-space(b) = '']",
        "$D//a[starts-with(normalize-space(b), 'x')]",
        "$D//a[contains-token(@b, 'x', 'http://www.w3.org/2013/collation/UCA')]",
        "$D//a[.//text()]",
        "$D//a[string(.//text()) contains text 'x']",
        "$D//a/id(@ref)",
        "$D/id(1)",
        "$D//a[id('x', $J)]",
        "$D//a[not(id('x'))]",
        "$D//a[id('x') or .//@xml:id = 'y']",
        "$D//a[substring(b, 2, 1) = 'x']",
        "$D//a[substring(b, 1, 1) <= 'x']",
        "$D//a[xs:integer(number(b)) = 1]",
        "$D//a[string(number(b)) = '1']",
        "$D//a[xs:float(b) = 1]",
        "$D//a[xs:token(b) = 'x']",
        "$D//a[b = xs:anyURI('x')]",
        "$D//a[(b, 1) = 1]",
        "$D//a[.//text() = 'x']",
        // Other documents can match.
        "$D//a[every $b in b satisfies $b = 1]",
        "$D//a[empty(b[c = 1])]",
        "$D//a[count(b) < 2]",
        "$D//a[1 = 1 or b = 1]",
        "for $x in (1, 2), $a in $D//a where $x = 2 or $a/b = 1 return $a",
        "for $a in $D//a return if ($a/b = 1) then 1 else error()",
        "for $a in $D//a group by $k := $a/@k where $a/b = 1 return $k",
        "(#merge #) { [count($D//a[b = 1]), count($D//a), ()] }",
        "$D//a[$J/b = 1]",
        // The value is not known beforehand.
        "$D//a[b = $J//c]",
        "$D//a[b = (try { $J//c } catch * { 1 })]",
        "$D//a[b = (try { dbxml:metadata('k') } catch * { 1 })]",
        "declare function local:f() { try { $J//c } catch * { 1 } }; $D//a[b = local:f()]",
        "$D//a[b = position()]",
        "$D//a[b = 1 idiv 0]",
        "$D//a[b = (1 to 100000000000)]",
        "declare function local:f($n) { local:f($n + 1) }; $D//a[b = local:f(0)]",
        "$D//a[dbxml:metadata('dbxml:size') > 5]",
        "$D//a[dbxml:metadata('s')/b = 5]",
        "$D//a[b = xs:date(c)]",
    ] {
        assert_eq!(found(query), Vec::<String>::new(), "{query}");
    }
}

#[test]
fn a_variable_is_not_copied_without_limit() {
    let query = |references: usize| {
        let all = vec!["$v"; references].join(", ");
        format!("declare variable $v := '{}'; $D/a[b = ({all})]", "x".repeat(100_000))
    };
    let has_value = |references: usize| found(&query(references)).iter().any(|condition| condition.contains("xxx"));
    assert!(has_value(2) && !has_value(900));
}
