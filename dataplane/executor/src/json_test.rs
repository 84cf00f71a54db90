//! Indexes, columns, cached values and projections keep the types of JSON values.

use crate::columns_test::{asking, distinct, groups, outcome};
use crate::fixture_test::{Replica, first, without_indexes};
use proptest::prelude::*;
use proptest::sample::select;

/// Each set has types that can be compared with each other, so that most queries succeed.
const VALUES: [&[&str]; 4] = [
    &["4", "4.0", "45", "[4,5]", "[]", "[5]", "[[0],[9,null]]", "null", "0", "24.90", "[24.90,1e2]", "\"4.0\""],
    &["\"a\"", "\"ab\"", "[\"a\",\"b\"]", "[\"b\"]", "[]", "\"\"", "null", "true", "\"true\"", "4", "\"4\""],
    &["true", "false", "null", "[true,false]", "[false]", "[]"],
    &["{\"w\":false}", "{}", "[{\"w\":true},\"a\"]", "false", "{\"w\":[1,2]}", "\"a\""],
];

const CONDITIONS: [&str; 24] = [
    "v",
    "not(v)",
    "exists(v)",
    "v/w",
    "v/_",
    "*[@type]",
    "v = 4",
    "v > 10",
    "v > 1 and v < 8",
    "v[. > 1 and . < 8]",
    "v = 'a'",
    "v = '24.90'",
    "v >= 'ab'",
    "v = true()",
    "v = false()",
    "v = xs:untypedAtomic('4')",
    "v = xs:untypedAtomic('24.9')",
    "v > xs:untypedAtomic('10')",
    "string(v) = '45'",
    "string(v) = 'ab' or v = 'b'",
    "contains-token(v, 'b')",
    "v/_ = 'b'",
    "k = 'k1' and v = 5",
    "v = 'a' and k = 'k0'",
];

const INDEXES: [&[&str]; 6] =
    [&[], &["map/v"], &["v as string", "_"], &["v as number"], &["v as boolean"], &["(k, v)", "(v, k)"]];

fn fragments() -> Vec<String> {
    let mut all = Vec::from_iter(CONDITIONS.map(|condition| format!("count($D/map[{condition}])")));
    all.extend(CONDITIONS.map(|condition| format!("$D/map[{condition}]/k")));
    all.extend(["sum($D/map/v)", "max($D/map/v)", "min($D//v)", "max($D/map/v/string())"].map(str::to_owned));
    all.push(distinct("$D/map/v"));
    all.push(groups("$D/map[not(v/_)]", "$o/v", "count($o)"));
    all.push(groups("$D/map", "$o/k", "sum($o/v)"));
    for key in ["$m/v", "$m/v[1]", "string($m/v)", "number($m/v)", "xs:decimal($m/v)"] {
        for modifiers in ["", "descending", "empty greatest"] {
            all.push(first(2, "for $m in $D/map", &[(key, modifiers)], "string($m/k)"));
        }
    }
    all
}

fn replica(indexes: &[&str], values: &[&str]) -> Replica {
    let document = |number: usize| format!(r#"{{"k":"k{}","v":{}}}"#, number % 2, values[number]);
    Replica::with_indexes(indexes, true).with_documents(values.len(), document)
}

#[test]
fn every_access_path_finds_the_items_of_arrays_and_the_values_of_booleans() {
    let cases: [(&[&str], &str, Result<&str, &str>); 15] = [
        (&["[4,5]", "[]", "1"], "sum($D/map/v)", Ok("10")),
        (&["[1,2]", "[11]", "9"], "count($D/map[v > 10])", Ok("1")),
        (&["[0,9]", "3", "[9]"], "count($D/map/v[. > 1 and . < 8])", Ok("2")),
        (&[r#"["a","b"]"#, r#"["b"]"#, r#""ab""#], "count($D/map[v = 'b'])", Ok("2")),
        (&["true", "false", "null", "0"], "count($D/map[v])", Ok("2")),
        (&["true", "false", "null", "0"], "count($D/map[exists(v)])", Ok("4")),
        (&["24.90", "150"], "count($D/map[v > xs:untypedAtomic('100')])", Ok("1")),
        (&["24.90", "150"], "count($D/map[v = xs:untypedAtomic('24.9')])", Ok("1")),
        (&[r#"{"w":"a"}"#, r#""b""#], "count($D/map[v = 'b'])", Err("FOTY0012")),
        (&["1e1", "10.0", "9", "11e-1"], "count($D/map[xs:decimal(v) = 10])", Ok("2")),
        (&["1e1", "10.0", "9"], "count($D/map[xs:integer(v) > 9])", Ok("2")),
        (&["1e-400", "1e400", "0e9"], "count($D/map[xs:decimal(v) > 0])", Ok("2")),
        (&["1e-1", "2e-1", "1"], "sum($D/map/xs:decimal(v))", Ok("1.3")),
        (&["2", "1e1", "9"], "max($D/map/xs:decimal(v))", Ok("10")),
        (&["2", "\"1e1\""], "sum($D/map/xs:decimal(v))", Err("FORG0001")),
    ];
    for (values, fragment, expected) in cases {
        let expected = expected.map(str::to_owned).map_err(str::to_owned);
        for indexes in INDEXES {
            for replica in [replica(indexes, values), replica(indexes, values).with_columns()] {
                // The second run uses what the first has cached.
                for _ in 0..2 {
                    assert_eq!(replica.ask(fragment).result, expected, "{fragment} on {values:?} with {indexes:?}");
                }
            }
        }
    }
}

#[test]
fn arrays_and_booleans_need_no_documents_beside_an_index_or_columns() {
    let documents = |indexes: &[&str]| {
        let text = |number: usize| format!(r#"{{"tags":["all","t{number}"],"r":[1,{number}],"on":{}}}"#, number < 10);
        Replica::with_indexes(indexes, true).with_cache_bytes(100_000).with_documents(1_000, text)
    };
    let found = documents(&["tags"]).ask("count($D/map[tags = 't7'])");
    assert_eq!((found.result.as_deref(), found.summary.documents), (Ok("1"), 1));
    let replica = documents(&[]).with_columns();
    for (fragment, expected) in
        [("count($D/map[tags = 'all'])", "1000"), ("sum($D/map/r)", "500500"), ("count($D/map[on])", "10")]
    {
        let found = replica.ask(fragment);
        assert_eq!((found.result.as_deref(), found.summary.documents), (Ok(expected), 0), "{fragment}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(phoenixmldb_scale::drill_size(24, 400) as u32))]

    #[test]
    fn a_query_on_json_has_one_result_with_any_indexes_and_columns(
        values in select(&VALUES[..]).prop_flat_map(|all| prop::collection::vec(select(all), 1..90)),
        indexes in select(&INDEXES[..]),
        has_columns: bool,
    ) {
        let plain = replica(&[], &values);
        let mut indexed = replica(indexes, &values).with_cache_bytes(if has_columns { 1_000 } else { 1 << 30 });
        if has_columns {
            indexed = indexed.with_columns();
        }
        for fragment in fragments() {
            let request = asking(&fragment);
            let expected = outcome(&plain, &without_indexes(&request), plain.now);
            // A document that one condition rules out need not raise the error of another (XQuery 3.1 §2.3.4).
            if expected.is_ok() || !fragment.contains(" and ") && !fragment.contains("/_") {
                let found = outcome(&indexed, &request, indexed.now);
                prop_assert_eq!(found.ok(), expected.ok(), "{}", fragment);
            }
        }
    }
}
