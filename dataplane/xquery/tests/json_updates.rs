//! The updating functions for JSON: `dbxml:json-set`, `json-append`, `json-remove` and `json-merge`.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::json::{JsonWriter, parse_json};
use phoenixmldb_xdm::limits::XML_DEPTH_MAX;
use phoenixmldb_xdm::{Array, Function, Item, Map, Node, QName, QueryBudget, Sequence};
use phoenixmldb_xquery::bulk_query::BulkQuery;
use phoenixmldb_xquery::limits::MERGE_PATCH_LEVELS_MAX;
use phoenixmldb_xquery::merge_patch::MergePatch;
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use proptest::prelude::*;
use proptest::sample::Index;
use serde_json::Value;
use std::sync::Arc;

fn document(json: &str) -> Node {
    Node::root_of(&parse_json(json.as_bytes(), Some("c/d.json".into())).unwrap())
}

fn text_of(document: &Node) -> String {
    let mut writer = JsonWriter::default();
    document.send(&mut writer).unwrap();
    writer.into_text().unwrap()
}

/// Runs a query in which `$m` is the root of the document, `$v` is `value`, and `~` stands for `dbxml:json-`. Returns
/// the string value of its result, or the updated document if it has no result.
fn run(json: &str, query: &str, value: Sequence) -> Result<String> {
    let root = document(json);
    let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(u64::MAX, None).with_memory(32 << 20));
    context.context_item = Some(Item::Node(root.clone()));
    context.variables.insert(QName::local("v"), value);
    let query =
        format!("declare variable $v external; declare variable $m := /*; {}", query.replace('~', "dbxml:json-"));
    let (result, pending) = Query::compile(&query, &Options::default(), &NoResolver)?.update(&context)?;
    match result.first() {
        Some(item) => Ok(item.string_value()?.to_string()),
        None => Ok(text_of(&Node::root_of(&pending.apply(true)?.tree(&root.tree)))),
    }
}

#[track_caller]
fn becomes(json: &str, cases: &[(&str, &str)]) {
    let other = document(r#"{"id":89445001021983048201,"p":{"x":1.50,"gone":null},"s":"\u0007\\","e":[]}"#);
    for (query, expected) in cases {
        let found = run(json, query, other.clone().into()).unwrap_or_else(|error| error.to_string());
        assert_eq!(found, *expected, "{query}");
    }
}

/// Each case has a query, the code of its error, and a part of the message.
#[track_caller]
fn fails(json: &str, cases: &[(&str, &str, &str)]) {
    for (query, code, part) in cases {
        let error = run(json, query, Sequence::Empty).expect_err(query);
        assert!(error.code.local == *code && error.message.contains(part), "{query}: {error}");
    }
}

#[test]
fn a_value_is_stored_with_its_own_type_whatever_it_replaces() {
    for (value, expected) in [
        ("'7'", r#""7""#),
        ("''", r#""""#),
        ("'<a>/&amp;\"\\'", r#""<a>/&\"\\""#),
        ("89445001021983048201", "89445001021983048201"),
        ("-0.25", "-0.25"),
        ("2.5e6", "2500000"),
        ("false()", "false"),
        ("()", "null"),
        ("xs:date('2026-01-31')", r#""2026-01-31""#),
        ("[]", "[]"),
        ("map { }", "{}"),
        ("['x', (), [1], map { 'a b': (), '_': '' }]", r#"["x",null,[1],{"a b":null,"_":""}]"#),
        ("$v/map/id", "89445001021983048201"),
        ("$v/map/p", r#"{"x":1.50,"gone":null}"#),
        ("$v/map/p/gone", "null"),
        ("[$v/map/s, $v/map/e, $v/map/p/x/text()]", r#"["\u0007\\",[],1.50]"#),
    ] {
        let after = format!(r#"{{"a":{expected},"z":0}}"#);
        for old in ["1", "true", "null", r#""s""#, r#""\u0001""#, "[]", "[1]", "{}", r#"{"b":1}"#] {
            let by_key = format!("~set($m, 'a', {value})");
            let by_node = format!("~set($m/a, {value})");
            becomes(&format!(r#"{{"a":{old},"z":0}}"#), &[(&by_key, &after), (&by_node, &after)]);
        }
        becomes("{}", &[(&format!("~set(., 'a', {value})"), &format!(r#"{{"a":{expected}}}"#))]);
        becomes("[]", &[(&format!("~append(., {value})"), &format!("[{expected}]"))]);
    }
}

#[test]
fn replacing_a_value_stores_arrays_objects_and_booleans_as_such() {
    for (value, expected) in [
        ("['x', 'y']", r#"["x","y"]"#),
        ("[]", "[]"),
        ("map { 'k': 1 }", r#"{"k":1}"#),
        ("$v/map/p", r#"{"x":1.50,"gone":null}"#),
        ("$v/map/p/gone", "null"),
        ("data($m/z)", "false"),
    ] {
        for old in ["1", "null", r#""s""#, "[1]", r#"{"b":1}"#] {
            let query = format!("replace value of node $m/a with {value}, rename node $m/a as 'b'");
            becomes(&format!(r#"{{"a":{old},"z":false}}"#), &[(&query, &format!(r#"{{"b":{expected},"z":false}}"#))]);
        }
    }
    becomes("{}", &[("replace value of node $m with [1]", "[1]")]);
    fails(
        r#"{"s":"x","t":["a","b"]}"#,
        &[
            ("replace value of node $m/s with $m/t/_", "SERE0023", "has 2 items"),
            ("replace value of node $m/s/text() with ('a', 'b')", "SERE0023", "has 2 items"),
            ("replace value of node $m/s with [1], replace value of node $m/s with 'y'", "XUDY0017", "more than once"),
        ],
    );
}

#[test]
fn only_a_null_that_was_asked_for_is_stored() {
    let json = r#"{"a":1,"t":[]}"#;
    for value in ["$m/b", "$m/b + 1", "map { 'k': 1 }?b", "(let $b := $m/b return $b)", "$v"] {
        for update in [
            "~set($m, 'a', #)",
            "~set($m/a, [#])",
            "~append($m/t, #)",
            "~merge($m, map { 'a': # })",
            "let $patch := map:entry('a', #) return ~merge($m, $patch)",
            "replace value of node $m/a with #",
        ] {
            fails(json, &[(&update.replace('#', value), "XPTY0004", "is an empty result")]);
        }
    }
    for value in ["if ($m/b) then $m/b else ()", "parse-json('{\"k\":null}')?k", "function($x) { $x }(())", "$v"] {
        let stored = run(json, &format!("~set($m, 'a', {value})"), Sequence::Null).unwrap();
        assert_eq!(stored, r#"{"a":null,"t":[]}"#, "{value}");
    }
}

#[test]
fn the_rest_of_the_document_stays_exact() {
    let rest = r#""z":89445001021983048201,"a b":1.50,"":1e400,"_":"\u0001\\","escaped":{},"z":[],"_x0020_":-0"#;
    becomes(
        &format!(r#"{{"t":[0.10],{rest}}}"#),
        &[
            ("~set($m, 'new key', 1)", &format!(r#"{{"t":[0.10],{rest},"new key":1}}"#)),
            ("~append($m/t, 2)", &format!(r#"{{"t":[0.10,2],{rest}}}"#)),
            ("~remove($m, 't')", &format!("{{{rest}}}")),
            ("~merge($m, map { 't': 1, ' ': 2 })", &format!(r#"{{"t":1,{rest}," ":2}}"#)),
        ],
    );
}

#[test]
fn keys_are_given_as_json_has_them() {
    becomes(
        r#"{"a b":1,"":2,"_":3,"7":4,"a b":5}"#,
        &[
            ("~set($m, 'a b', 0)", r#"{"a b":0,"":2,"_":3,"7":4}"#),
            ("~set($m, 7, 0), ~set($m, '', 0), ~set($m, '_', 0)", r#"{"a b":1,"":0,"_":0,"7":0,"a b":5}"#),
            ("~remove($m, ('a b', '', 7, 'missing', 'a_x0020_b'))", r#"{"_":3}"#),
        ],
    );
}

#[test]
fn changes_to_one_document_combine_and_read_the_old_values() {
    becomes(
        r#"{"a":1,"b":2,"t":["x","y"],"o":{"k":1}}"#,
        &[
            ("~set($m, 'a', $m/b), ~set($m, 'b', $m/a)", r#"{"a":2,"b":1,"t":["x","y"],"o":{"k":1}}"#),
            (
                "(1, 2) ! ~append($m/t, .), ~remove($m/t/_[1]), ~set($m/t/_[2], [])",
                r#"{"a":1,"b":2,"t":[[],1,2],"o":{"k":1}}"#,
            ),
            (
                "~merge($m, map { 'o': map { 'l': 2 } }), ~set($m/o, 'k', 0), ~merge($m, map { 'a': () }), \
                 rename node $m/b as 'c', insert node <_>z</_> as first into $m/t",
                r#"{"c":2,"t":["z","x","y"],"o":{"k":0,"l":2}}"#,
            ),
            ("~remove($m/t/_), ~remove($m/o, 'k'), ~remove($m/none, 'k')", r#"{"a":1,"b":2,"t":[],"o":{}}"#),
            ("~remove($m/*)", "{}"),
            ("~remove($m/*), ~set($m, 'a', 0), ~set($m, 'n', 0), ~append($m/t, 0)", r#"{"a":0,"n":0}"#),
            ("~set(., [$m/a])", "[1]"),
            ("~set($m, map { })", "{}"),
        ],
    );
}

#[test]
fn a_merge_follows_the_rules_of_a_merge_patch() {
    becomes(
        r#"{"p":{"gone":1,"y":2},"l":[1]}"#,
        &[
            ("~merge(., $v)", r#"{"p":{"y":2,"x":1.50},"l":[1],"id":89445001021983048201,"s":"\u0007\\","e":[]}"#),
            ("~merge($m, map { 'l': $v/map/p, 'p': [()] })", r#"{"p":[null],"l":{"x":1.50}}"#),
            ("~merge($m, map { 'p': (), 'a': map { 'b': map { 'c': () } } })", r#"{"l":[1],"a":{"b":{}}}"#),
        ],
    );
}

#[test]
fn setting_a_value_twice_is_a_conflict_whether_or_not_it_exists() {
    fails(
        r#"{"a":1,"t":[1]}"#,
        &[
            ("~set($m, 'a', 2), ~set($m/a, 2)", "XUDY0017", "/map/a is set more than once"),
            ("~set($m, 'n', 1), ~merge($m, map { 'n': map { } })", "XUDY0017", "/map/n is set more than once"),
            ("(1, 2) ! ~set($m/t/_, .)", "XUDY0017", "(in c/d.json)"),
            ("copy $c := $m modify (1, 2) ! ~set($c, 'n', .) return $c", "XUDY0017", "map/n is set"),
            ("~set($m, 'a', 2), replace node $m/a with <a/>", "XUDY0016", "replaced more than once"),
        ],
    );
    becomes(
        "{}",
        &[
            ("try { ~set($m, 'n', 1), ~set($m, 'n', 2) } catch err:XUDY0017 { ~set($m, 'n', 3) }", r#"{"n":3}"#),
            ("copy $c := $m modify (1, 2) ! (insert node $v/map/id into $c) return count($c/id)", "2"),
        ],
    );
}

#[test]
fn a_copy_is_changed_and_its_original_is_not() {
    let json = |copy: &str| format!("serialize([{copy}, $m], map {{ 'method': 'json' }})");
    becomes(
        r#"{"t":[]}"#,
        &[
            (&json("copy $c := . modify ~set($c, 'n', 1) return $c"), r#"[{"t":[],"n":1},{"t":[]}]"#),
            (&json("($m/t transform with { ~append(., 1) }) transform with { ~append(., 2) }"), r#"[[1,2],{"t":[]}]"#),
            (&json("($m transform with { ~remove(t) }) transform with { ~set(., 'n', 1) }"), r#"[{"n":1},{"t":[]}]"#),
        ],
    );
    fails(
        r#"{"t":[]}"#,
        &[
            ("copy $c := $m modify ~set($m, 'n', 1) return $c", "XUDY0014", "not created by the copy clause"),
            ("copy $c := $m/t modify ~set($c, 1) return $c", "XUDY0009", "copy its parent"),
            ("count(~append($m/t, 1)) + 1", "XUST0001", "updating"),
        ],
    );
}

#[test]
fn a_wrong_target_is_rejected_with_advice() {
    fails(
        r#"{"s":"","n":null,"t":[1,2],"o":{}}"#,
        &[
            ("~set(<map/>, 'a', 1)", "XUTY0008", "XML, not JSON; change XML with insert node"),
            ("~remove(<a><b/></a>/b)", "XUTY0008", "XML, not JSON"),
            ("~merge(map { }, map { })", "XUTY0008", "doc() rather than json-doc()"),
            ("~set('c/d.json', 'a', 1)", "XUTY0008", "such as doc($uri)"),
            ("~set($m/n/@type, 1)", "XUTY0008", "select the element"),
            ("~set($m/t/_, 1)", "XUTY0008", "found 2; update each in a for expression"),
            ("~set($m/t, 1, 'x')", "XUTY0008", "/map/t is an array, not an object; to replace"),
            ("~set($m/s, 'a', 1)", "XUTY0008", "is a string, not an object"),
            ("~append($m/o, 1)", "XUTY0008", "is an object, not an array; to create an array"),
            ("~merge($m/n, map { })", "XUTY0008", "is null, not an object"),
            ("~remove($m/t, 1)", "XUTY0008", "json-remove($array/_[1]) (in c/d.json)"),
            ("~remove(.)", "XUTY0008", "dbxml:delete"),
            ("~set($m, 1)", "XUTY0008", "must be an object or an array"),
            ("~set($m/none, 1)", "XUDY0027", "json-set($object, $key, $value)"),
            ("~append($m/none, 1)", "XUDY0027", "to create an array"),
        ],
    );
}

#[test]
fn appending_to_the_items_of_an_array_names_the_step_to_remove() {
    for document in [r#"{"a":[1]}"#, r#"{"a":[1,2]}"#] {
        fails(document, &[("~append($m/a/_, 3)", "XUTY0008", "remove the step /_")]);
    }
}

#[test]
fn a_value_that_json_cannot_represent_is_rejected_with_advice() {
    fails(
        "{}",
        &[
            ("~set($m, 'a', number('x'))", "SERE0020", "is NaN, which JSON cannot represent; pass () for null"),
            ("~merge($m, map { 'k': [xs:float('-INF')] })", "SERE0020", r#"for the key "k" is -INF"#),
            ("~set($m, 'a', [true#0])", "SERE0021", "is a function"),
            ("~set($m, 'a', map { 1: 1, '1': 2 })", "SERE0022", r#"duplicate key "1""#),
            ("~set($m, 'a', (1, 2))", "SERE0023", "has 2 items instead of one; put array { }"),
            ("~set($m, 'a', map { 'k': <b>1</b> })", "XPTY0004", "is an XML node; convert it with string()"),
            ("~set($m, 'a', <b c='1'/>/@c)", "XPTY0004", "is an XML node"),
            ("~merge($m, '{}')", "XPTY0004", "parse-json()"),
            ("~merge($m, [1])", "XPTY0004", "must be a map or a JSON object"),
        ],
    );
}

#[test]
fn nesting_keys_and_memory_are_limited() {
    let arrays = |levels: usize| format!("fold-left(2 to {levels}, [], function($inner, $n) {{ [$inner] }})");
    let maps = |levels: usize| format!("fold-left(1 to {levels}, 1, function($inner, $n) {{ map {{ 'a': $inner }} }})");
    let json = r#"{"a":{},"t":[]}"#;
    for query in [
        format!("~append($m/t, {})", arrays(XML_DEPTH_MAX - 2)),
        format!("~merge($m, {})", maps(MERGE_PATCH_LEVELS_MAX)),
    ] {
        document(&run(json, &query, Sequence::Empty).unwrap());
    }
    fails(
        json,
        &[
            (&format!("~append($m/t, {})", arrays(XML_DEPTH_MAX - 1)), "XQDY0901", "more than 10000 levels"),
            (&format!("~set($m, {})", arrays(2 * XML_DEPTH_MAX)), "XQDY0901", "more than 10000 levels"),
            (&format!("~merge($m, {})", maps(MERGE_PATCH_LEVELS_MAX + 1)), "XQDY0901", "more than 32 levels"),
            ("~set($m, string-join((1 to 5000) ! 'k'), 1)", "XQDY0901", "a key is longer"),
            ("~set($m, fold-left(1 to 19, 0, function($half, $n) { [$half, $half] }))", "PXLM0004", "memory"),
        ],
    );
}

#[test]
fn a_loop_of_json_updates_can_run_as_a_bulk_update() {
    let text = "for $m in collection('c')/map[n = 1] return (dbxml:json-set($m, 'n', [$m/n]), dbxml:json-remove($m/x))";
    let query = BulkQuery::compile(text, &Options::default(), &NoResolver).unwrap().unwrap();
    let root = document(r#"{"n":1,"x":2}"#);
    let context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
    let applied = query.update(context, root.clone().into()).unwrap().apply(true).unwrap();
    assert_eq!(text_of(&Node::root_of(&applied.tree(&root.tree))), r#"{"n":[1]}"#);
}

/// Few keys, so that patches meet existing members.
fn any_key() -> impl Strategy<Value = String> {
    prop::sample::select(vec!["a", "b", "type", "escaped", "map", "", "_", "_x0061_", "a b", "1", "\"\u{1}\u{e9}"])
        .prop_map(str::to_owned)
}

fn object_of(value: impl Strategy<Value = Value>) -> impl Strategy<Value = Value> {
    prop::collection::vec((any_key(), value), 0..5).prop_map(|members| Value::Object(members.into_iter().collect()))
}

fn any_value() -> impl Strategy<Value = Value> {
    let single = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        "[ 1u<{/\"\\\\\r\u{0}\u{FFFE}\u{1F600}]{0,3}".prop_map(Value::from),
    ];
    single.prop_recursive(3, 24, 4, |value| {
        prop_oneof![1 => prop::collection::vec(value.clone(), 0..4).prop_map(Value::Array), 2 => object_of(value)]
    })
}

/// The value as maps, arrays and atomic values.
fn items_of(value: &Value) -> Sequence {
    Sequence::from(match value {
        Value::Null => return Sequence::Null,
        Value::Bool(value) => Item::from(*value),
        Value::Number(number) => Item::integer(number.as_i64().unwrap()),
        Value::String(text) => Item::string(text.as_str()),
        Value::Array(items) => {
            Item::Function(Function::Array(Arc::new(Array::new(items.iter().map(items_of).collect()))))
        }
        Value::Object(members) => {
            let mut map = Map::new();
            for (key, member) in members {
                map.put(phoenixmldb_xdm::Atomic::string(key.as_str()), items_of(member));
            }
            Item::Function(Function::Map(Arc::new(map)))
        }
    })
}

/// The JSON pointers of a value and of everything in it, in document order. No key needs an escape.
fn pointers(value: &Value, at: &str) -> Vec<String> {
    let inner: Vec<String> = match value {
        Value::Array(items) => {
            items.iter().zip(0..).flat_map(|(item, n)| pointers(item, &format!("{at}/{n}"))).collect()
        }
        Value::Object(members) => members.iter().flat_map(|(key, it)| pointers(it, &format!("{at}/{key}"))).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    };
    [vec![at.to_owned()], inner].concat()
}

/// The pseudocode of RFC 7396, section 2.
fn merge_patch(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else { return target.clone_from(patch) };
    if !target.is_object() {
        *target = Value::Object(serde_json::Map::new());
    }
    let members = target.as_object_mut().unwrap();
    for (key, change) in changes {
        if change.is_null() {
            members.shift_remove(key);
        } else {
            merge_patch(members.entry(key.as_str()).or_insert(Value::Null), change);
        }
    }
}

/// Makes one of the changes that suit the target, and returns the call that does the same to `$t`.
fn change(target: &mut Value, choice: Index, key: &str, value: &Value) -> &'static str {
    match (&mut *target, choice.index(4)) {
        (Value::Object(members), 0) => {
            members.shift_remove(key);
            "~remove($t, $key)"
        }
        (Value::Object(members), 1 | 2) => {
            members.insert(key.to_owned(), value.clone());
            "~set($t, $key, $value)"
        }
        (Value::Array(items), 0) if !items.is_empty() => {
            items.remove(0);
            "~remove($t/_[1])"
        }
        (Value::Array(items), 1 | 2) => {
            items.push(value.clone());
            "~append($t, $value)"
        }
        _ => {
            target.clone_from(value);
            "~set($t, $value)"
        }
    }
}

/// Runs a call on the element at a position, once with the value as items and once as a node of another document.
fn results(before: &Value, position: usize, call: &str, arguments: &Value) -> [String; 2] {
    let bound = |source: &str| format!("let $t := (//*)[{}] {source} return {call}", position + 1);
    [
        (bound("let $key := $v(1) let $value := $v(2)"), items_of(arguments)),
        (bound("let $key := $v/*/_[1] let $value := $v/*/_[2]"), document(&arguments.to_string()).into()),
    ]
    .map(|(query, value)| normalized(&run(&before.to_string(), &query, value).unwrap()))
}

/// Equal values may differ in the order of their members, so texts are compared.
fn normalized(json: &str) -> String {
    serde_json::from_str::<Value>(json).unwrap().to_string()
}

proptest! {
    #[test]
    fn updates_agree_with_those_of_serde_json(
        root in object_of(any_value()),
        key in any_key(),
        value in any_value(),
        place in any::<Index>(),
        choice in any::<Index>(),
    ) {
        // The outer array lets any value replace the object.
        let before = Value::Array(vec![root]);
        let places = pointers(&before, "");
        let position = 1 + place.index(places.len() - 1);
        let mut after = before.clone();
        let call = change(after.pointer_mut(&places[position]).unwrap(), choice, &key, &value);
        for found in results(&before, position, call, &Value::Array(vec![key.into(), value])) {
            prop_assert_eq!(found, after.to_string(), "{}", call);
        }
    }

    #[test]
    fn the_function_and_patch_agree_with_rfc_7396(before in object_of(any_value()), patch in object_of(any_value())) {
        let mut after = before.clone();
        merge_patch(&mut after, &patch);
        let patched = MergePatch::parse(&patch.to_string()).unwrap().apply(&before.to_string()).unwrap();
        prop_assert_eq!(patched, after.to_string());
        for found in results(&before, 0, "~merge($t, $value)", &Value::Array(vec![Value::Null, patch])) {
            prop_assert_eq!(found, after.to_string());
        }
    }
}
