//! Going through values in order changes no result and no error, and spares most documents.

use crate::fixture_test::{Replica, first, request, without_indexes};
use phoenixmldb_protocol::transport::Output;
use proptest::prelude::*;

const INDEXES: [&str; 4] = ["v", "@k", "@d as date", "w as number"];

fn orders(items: u32, filter: &str, keys: &[(&str, &str)]) -> String {
    first(items, &format!("for $o in $D//o {filter}"), keys, "$o/v, string($o/@k)")
}

fn distinct(path: &str) -> String {
    format!("(# distinct #) {{ distinct-values($D{path}) ! [., ()] }}")
}

#[test]
fn an_index_names_the_few_documents_with_the_first_values() {
    // The values are 0 to 999 in no order, on ten days, with three keys.
    let mut replica = Replica::with_indexes(&INDEXES, false).with_documents(1_000, |number| {
        let value = number * 7_919 % 1_000;
        format!("<o k='k{}' d='2026-01-{}'><v>{value}</v><w>{value}</w></o>", number % 3, number % 10 + 10)
    });
    // The index still has its old value, which was the largest.
    replica.write(321, Some("<o><v>5</v></o>"));
    for (fragment, found_by, documents) in [
        ("max($D//v)".to_owned(), "the index v", 2),
        ("min($D/o/v)".to_owned(), "the index v", 1),
        ("max($D//@k/string())".to_owned(), "the index @k", 1),
        ("max($D//@d/xs:date(.))".to_owned(), "the index @d", 100),
        (distinct("//@k"), "the index @k", 3),
        (orders(10, "", &[("number($o/w[1])", "descending")]), "the index w", 6),
        (orders(2, "where $o/@k != 'k0'", &[("xs:double($o/v[1])", "empty greatest")]), "the index v", 2),
        (orders(2, "", &[("$o/@k", "descending")]), "full scan", 1_000),
        // NaN would be the result, and an index of numbers marks the documents that have it.
        ("max($D//w)".to_owned(), "the index w", 2),
        // An index whose path names no parent cannot find the orders without the key.
        (orders(2, "", &[("number($o/v)", "")]), "full scan", 1_000),
    ] {
        let found = replica.ask(&fragment);
        let expected = replica.answer(&without_indexes(&request(&fragment, Output::Items)), replica.now);
        assert_eq!(found.result, expected.result, "{fragment}");
        assert_eq!((found.summary.found_by.as_str(), found.summary.documents), (found_by, documents), "{fragment}");
    }
}

#[test]
fn an_index_hides_no_value_of_another_type_in_any_namespace() {
    let fragments = [
        "max($D/Q{u}o/Q{u}v)".to_owned(),
        "max($D/Q{u}o/number(Q{u}v))".to_owned(),
        "count($D/Q{u}o[Q{u}v > 97])".to_owned(),
        "count($D/Q{u}o[*:v > 97])".to_owned(),
        "count($D/Q{u}o[Q{u}v/text() > 97])".to_owned(),
        first(3, "for $o in $D/Q{u}o", &[("number($o/Q{u}v)", "")], "string($o)"),
        "count($D/*:o[*:v > 97])".to_owned(),
        "count($D/*:o[Q{u}v > 97])".to_owned(),
        "count($D/*:o[*:v > 97 or *:w/*:v > 97])".to_owned(),
    ];
    for definition in ["v", "o/v as number", "/o/v", "o/Q{u}v as number", "Q{u}v"] {
        for unusual in ["<v>1,250.00</v>", "<v xmlns='other'>many</v>", "<v>-<!---->5</v>", "<w><v>99</v></w>"] {
            let mut replica = Replica::with_indexes(&[definition], false)
                .with_documents(100, |number| format!("<o xmlns='u'><v>{number}</v></o>"));
            assert_eq!(replica.ask(&fragments[3]).result.unwrap(), "2");
            for fragment in [&fragments[3], &fragments[6]] {
                assert!(replica.ask(fragment).summary.found_by.contains("index"), "{definition}: {fragment}");
            }
            replica.write(50, Some(&format!("<o xmlns='u'>{unusual}</o>")));
            for fragment in &fragments {
                let expected = replica.answer(&without_indexes(&request(fragment, Output::Items)), replica.now);
                assert_eq!(replica.ask(fragment).result, expected.result, "{definition}: {unusual}: {fragment}");
            }
        }
    }
}

#[test]
fn a_missing_key_is_as_good_as_an_empty_string() {
    for mut replica in [Replica::with_indexes(&INDEXES, false), Replica::new()] {
        replica.write(0, Some("<o><v>1</v></o>"));
        replica.write(1, Some("<o k=''><v>2</v></o>"));
        let found = replica.ask(&orders(1, "", &[("string($o/@k)", "descending")]));
        assert_eq!(found.result.unwrap(), "<v>1</v> of 0000;");
    }
}

#[test]
fn json_values_give_the_same_results_with_and_without_an_index() {
    let big = "910000000000000001";
    let bigger = "910000000000000002";
    let values = ["100", "9", bigger, big, "null", "2.50", "2.5", "\"2.50\"", "\"1a\"", "\"\\u0001\"", "\"A\"", "1e1"];
    let mut fragments = vec![distinct("//v"), "max($D//v)".to_owned(), "min($D//v)".to_owned()];
    for modifiers in ["", "descending", "empty greatest", "descending empty greatest"] {
        fragments.push(first(2, "for $v in $D//v", &[("$v", modifiers)], "string($v)"));
        fragments.push(first(2, "for $m in $D/map", &[("$m/v[1]", modifiers)], "count($m/v)"));
    }
    for condition in [format!("= {big}"), "> 20".to_owned(), "= ''".to_owned(), "< '0'".to_owned()] {
        fragments.push(format!("count($D/map[v {condition}])"));
    }
    for count in 1..=values.len() {
        let with_parent = Replica::with_indexes(&["map/v", "v"], false);
        for replica in [Replica::with_indexes(&INDEXES, false), with_parent, Replica::new()] {
            let mut replica = replica.with_documents(count, |number| format!("{{\"v\":{}}}", values[number]));
            if count == 5 {
                assert_eq!(replica.ask("max($D//v)").result.unwrap(), bigger);
                assert_eq!(replica.ask("sum($D//v)").result.unwrap(), "1820000000000000112");
                assert_eq!(replica.ask(&format!("count($D/map[v = {big}])")).result.unwrap(), "1");
            }
            if count % 2 == 0 {
                replica.write(count, Some("<map><v type='number'>30</v></map>"));
            }
            for fragment in &fragments {
                let expected = replica.answer(&without_indexes(&request(fragment, Output::Items)), replica.now);
                assert_eq!(replica.ask(fragment).result, expected.result, "{count} documents: {fragment}");
            }
        }
    }
}

pub(crate) fn fragments() -> Vec<String> {
    let mut fragments = Vec::new();
    for path in ["//v", "/o/v", "//o/w", "//o[@k = 'a']/v", "//@k"] {
        for converted in ["", "/string()", "/number()", "/xs:decimal(.)"] {
            fragments.extend(["min", "max"].map(|aggregate| format!("{aggregate}($D{path}{converted})")));
        }
        fragments.push(distinct(path));
        fragments.push(first(1, &format!("for $v in $D{path}"), &[("$v", "")], "string($v)"));
    }
    for key in ["number(v)", "string(v)", "xs:integer(v)", "xs:date(@d)"] {
        fragments.extend(["min", "max"].map(|aggregate| format!("{aggregate}($D//o/{key})")));
    }
    let keys =
        ["$o/v", "$o/@k", "string($o/@k)", "number($o/v[1])", "number($o/w[1])", "xs:decimal($o/v)", "xs:date($o/@d)"];
    for key in keys {
        for modifiers in ["", "descending", "empty greatest", "descending empty greatest"] {
            fragments.push(orders(3, "", &[(key, modifiers)]));
        }
        fragments.push(orders(3, "", &[(key, "descending"), ("$o/@k", "")]));
        fragments.push(orders(1, "where $o/@k = 'a'", &[(key, "descending")]));
        for bounds in ["$o/v < 50", "$o/w >= 20 and $o/w < 70", "$o/@k >= '2'", "$o/@d < xs:date('2026-01-03')"] {
            fragments.extend(["", "descending"].map(|order| orders(2, &format!("where {bounds}"), &[(key, order)])));
        }
    }
    fragments
}

/// Mostly values that fit, so that many queries have a result and not an error.
pub(crate) fn document() -> impl Strategy<Value = String> {
    let odd = prop::sample::select(vec!["NaN", " NaN ", "x", "", "-0", "1e1", "INF", "2.50", " 7 "]);
    let value = prop_oneof![30 => "[0-9]{1,2}", 1 => odd.prop_map(str::to_owned)];
    let values = prop_oneof![30 => Just(1), 1 => Just(0), 1 => Just(2)]
        .prop_flat_map(move |count| prop::collection::vec(value.clone(), count));
    let key = prop_oneof![8 => " k='[ab1-3]'", 2 => " k='y{63}[zé]a?'", 1 => " k=''", 1 => ""];
    let day = prop_oneof![30 => " d='2026-01-0[1-4](Z|-12:00|\\+12:00|)'", 1 => " d='soon'", 2 => ""];
    let order = (key, day, values).prop_map(|(key, day, values)| {
        let values: String = values.iter().map(|value| format!("<v>{value}</v><w>{value}</w>")).collect();
        format!("<o{key}{day}>{values}</o>")
    });
    prop::collection::vec(order, 1..3).prop_map(|orders| match orders.as_slice() {
        [only] => only.clone(),
        _ => format!("<r>{}</r>", orders.concat()),
    })
}

proptest! {
    // Each case asks hundreds of queries.
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::cases(4, 64)))]

    /// Documents are replaced and deleted, so that indexes have values which the reader does not see.
    #[test]
    fn values_in_order_change_no_result_and_no_error(
        writes in prop::collection::vec((0usize..14, prop::option::weighted(0.9, document())), 4..24),
        back in 0u64..4,
    ) {
        let with_parents = ["o/v", "o/@k", "o/@d as date", "o/w as number"];
        let indexed = |indexes: &[&str]| Replica::with_indexes(indexes, false);
        for mut replica in [indexed(&INDEXES), indexed(&with_parents), Replica::new()] {
            writes.iter().for_each(|(number, text)| replica.write(*number, text.as_deref()));
            for fragment in fragments() {
                let request = request(&fragment, Output::Items);
                let expected = replica.answer(&without_indexes(&request), replica.now - back).result;
                prop_assert_eq!(replica.answer(&request, replica.now - back).result, expected, "{}", fragment);
            }
        }
    }
}
