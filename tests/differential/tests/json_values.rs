//! The planner and the optimizer keep the types of JSON values.

use phoenixmldb_differential::{Case, Model, Tally, Write};
use phoenixmldb_xdm::limits::SUMMARY_ROWS_MIN;

/// The values of the member `v` in one container. Each set has types that can be compared with each other.
const VALUES: [&[&str]; 4] = [
    &["4", "4.0", "45", "[4,5]", "[]", "[5]", "[[0],[9,null]]", "null", "0", "24.90", "1e2", "\"4.0\""],
    &["\"a\"", "\"ab\"", "[\"a\",\"b\"]", "[\"b\"]", "[]", "\"\"", "null", "true", "\"true\"", "false", "4"],
    &["true", "false", "null", "[true,false]", "[false]", "false", "[]"],
    &["{\"w\":false}", "{}", "[{\"w\":true},{\"w\":null}]", "false", "{\"w\":[1,2]}", "null"],
];

const CONDITIONS: [&str; 24] = [
    "v",
    "not(v)",
    "exists(v)",
    "v/w",
    "v/_",
    ".//w",
    "*[@type]",
    "v and id > 2",
    "v or id = 1",
    "v = 4",
    "v > 10",
    "v[. > 1 and . < 8]",
    "v = 'a'",
    "v = ('ab', 'true')",
    "v = true()",
    "v != false()",
    "v = xs:untypedAtomic('4')",
    "v = xs:untypedAtomic('24.9')",
    "v > xs:untypedAtomic('10')",
    "v = (1 to 70) ! xs:untypedAtomic(. || '.00')",
    "string(v) = '45'",
    "contains(string(v), 'ab')",
    "count(data(v)) = 2",
    "v = id",
];

/// `#` stands for a condition on the context item.
const FILTERS: [&str; 8] = [
    "$C/map[#]/id/string()",
    "count($C/map[#])",
    "for $m in $C/map where $m/(#) return <a v='{ $m/id }'/>",
    "$C/map/rows/_[#]/id/string()",
    "for $m in $C/map return count($m/rows/_[#])",
    "if ($C/map[id = 2]/(#)) then 'yes' else 'no'",
    "for $m in $C/map group by $odd := $m/id mod 2 order by $odd return if ($m/(#)[1]) then 1 else 0",
    "for $m in $C/map return serialize(copy $c := $m modify delete node $c[#]/rows return exists($c/rows))",
];

const QUERIES: [&str; 17] = [
    "sum($C/map/v), avg($C/map/v), max($C/map/v)",
    "distinct-values($C/map/v) ! serialize(., map { 'method': 'json' })",
    "for $id in 0 to 11 return boolean($C/map[id = $id]/v)",
    "(boolean($C/map[id = 1]/v), not($C/map[id = (1, 2)]/v), boolean(($C/map[id = 1]/v, $C/map[id = 2]/v)))",
    "for $m in $C/map group by $id := $m/id order by $id return if ($m/v) then 1 else 0",
    "for $m in $C/map group by $odd := $m/id mod 2 order by $odd return string-join(reverse($m/v), '|')",
    "for $m in $C/map group by $odd := $m/id mod 2 order by $odd return string-join(sort($m/v), '|')",
    "for $m in $C/map[not(v/_)] group by $v := $m/v return serialize([$v, count($m)], map { 'method': 'json' })",
    "for $m in $C/map[count(data(v)) <= 1] stable order by $m/v return string($m/id)",
    "for $a in $C/map, $b in $C/map where $a/v = $b/v return $a/id || '=' || $b/id",
    "for $m in $C/map[id = 0], $a in $m/rows/_, $b in $m/rows/_ where $a/v = $b/v return $a/id || '=' || $b/id",
    "for $m in $C/map[id = 0], $a in $m/rows/_ return count($m/rows/_[v = $a/v])",
    "let $x := <x>{ ('4', '4.00', '24.9', 'a', 'true', '5', '', '100') ! <k>{ . }</k> }</x> \
     for $k in $x/k, $m in $C/map where $m/v = $k return $k || '=' || $m/id",
    "let $x := <x>{ ('4', '4.00', '24.9', 'a', 'true', '5', '', '100') ! <k>{ . }</k> }</x> \
     for $m in $C/map, $k in $x/k where $m/v = $k return $k || '=' || $m/id",
    "for $r in $C/map[id = 0]/rows/_ return <a v='{ $r/v }'/>",
    "for $r in $C/map[id = 0]/rows/_ return try { contains($r/v, 'b') } catch * { local-name-from-QName($err:code) }",
    "for $r in $C/map[id = 0]/rows/_ return try { xs:double($r/v) } catch * { local-name-from-QName($err:code) }",
];

fn model_of(values: &[&str]) -> Model {
    let members = |id: usize| format!(r#""id":{id},"v":{}"#, values[id % values.len()]);
    let mut model = Model::default();
    for id in 0..values.len() {
        // The first document is large enough for a path summary.
        let count = if id == 0 { SUMMARY_ROWS_MIN as usize / 3 } else { 2 };
        let rows = Vec::from_iter((id..id + count).map(|id| format!("{{{}}}", members(id))));
        let text = format!(r#"{{{},"rows":[{}]}}"#, members(id), rows.join(","));
        model.apply(&Write { container: "readings", name: format!("{id:02}.json"), text: Some(text) });
    }
    model
}

#[test]
fn planned_queries_on_json_give_the_same_result_as_plain_evaluation() {
    let filters = FILTERS.iter().flat_map(|filter| CONDITIONS.map(|condition| filter.replace('#', condition)));
    let queries = Vec::from_iter(filters.chain(QUERIES.map(str::to_owned)));
    let mut tally = Tally::default();
    for values in VALUES {
        let mut model = model_of(values);
        for query in &queries {
            let case = Case::new(format!("(: {values:?} :) {}", query.replace("$C", "collection('readings')")));
            tally.compare(&case, &model.answer(&case), &model.planned_answer(&case).0);
        }
    }
    assert!(tally.differences.is_empty(), "{}", tally.differences.join("\n\n"));
    assert!(tally.errors * 2 < tally.queries, "{} of {} queries fail", tally.errors, tally.queries);
}
