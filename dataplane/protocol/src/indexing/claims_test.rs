//! Which documents a unique index rejects, and which ones its lookups find.

use super::*;
use crate::indexing::directory_lookup::buckets;
use crate::indexing::values::ValueCollector;
use crate::indexing::values::tests::{conditions, container};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::posting::ValueKey;
use phoenixmldb_types::migrations::IndexFormat;
use phoenixmldb_xdm::ParseOptions;

fn directory(definition: &str) -> ValueDirectory {
    ValueDirectory::new(IndexDefinition::parse(&format!("{definition} unique")).unwrap(), 1)
}

fn claims_in(directory: &ValueDirectory, text: &str) -> BTreeSet<Claim> {
    let mut container = container(1, Vec::new());
    container.index_changes.directories.push(directory.clone());
    let text = text.replace("<r>", r#"<r xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">"#);
    let document = EncodedDocument::from_text(text.as_bytes(), &ParseOptions::default()).unwrap();
    let mut collector = ValueCollector::of_indexes(Vec::new(), 1);
    collector.add_directories(&container);
    document.replay(&mut collector).unwrap();
    collector.finish().claims
}

fn keys(directory: &ValueDirectory, text: &str) -> BTreeSet<ValueKey> {
    let key = |claim: Claim| match claim.value {
        ClaimedValue::Known(key) => key,
        fault => panic!("{fault:?}: {text}"),
    };
    claims_in(directory, text).into_iter().map(key).collect()
}

fn collide(directory: &ValueDirectory, one: &str, other: &str) -> bool {
    keys(directory, one).intersection(&keys(directory, other)).any(|key| key.is_exclusive)
}

fn assert_collisions(cases: &[(&str, &str, &str, bool)]) {
    for (definition, one, other, is_rejected) in cases {
        assert_eq!(collide(&directory(definition), one, other), *is_rejected, "{definition}: {one} and {other}");
    }
}

fn stock(items: usize) -> String {
    let items = Vec::from_iter((0..items).map(|item| format!(r#"{{"size":"s{item}","color":"c{item}"}}"#)));
    format!(r#"{{"stock":[{}]}}"#, items.join(","))
}

#[test]
fn json_values_collide_only_if_they_are_equal() {
    for (one, other, is_shared) in [
        (r#"["a","b"]"#, r#""b""#, true),
        (r#"["a","b"]"#, r#""ab""#, false),
        ("1.0", "1", true),
        (r#"{"a":"1","b":[2.0,null]}"#, r#"{"b":[2,null],"a":"1"}"#, true),
        (r#"[{"a":1},{"a":2}]"#, r#"{"a":2}"#, true),
        (r#"{"a":"1","b":"23"}"#, r#"{"a":"12","b":"3"}"#, false),
        (r#"{"a":[1,2]}"#, r#"{"a":[2,1]}"#, false),
        (r#"{"a":1}"#, r#"{"b":1}"#, false),
        (r#"{"a":1}"#, r#"{"a":"1"}"#, false),
        (r#"{"a":1}"#, "1", false),
        ("{}", r#""""#, false),
    ] {
        assert_collisions(&[("e", &format!(r#"{{"e":{one}}}"#), &format!(r#"{{"e":{other}}}"#), is_shared)]);
    }
}

#[test]
fn elements_collide_by_their_structure_and_never_when_nilled() {
    let (key, nil) = ("<r><k><a>1</a><b>23</b></k></r>", r#"<r><k xsi:nil="true"/></r>"#);
    assert_collisions(&[
        ("k", key, "<r><k><a>12</a><b>3</b></k></r>", false),
        ("k", key, "<r><k x='y'>\n  <a>1</a>\n  <b>23</b>\n</k></r>", true),
        ("k", "<r><k><a n='1'/></k></r>", "<r><k><a n='2'/></k></r>", false),
        ("k", "<r><k><p>a<b>c</b></p></k></r>", "<r><k><p><b>c</b>a</p></k></r>", false),
        ("k", "<r><k>Ada <b>L</b></k></r>", "<r><k>Ada L</k></r>", true),
        ("k", "<r><k/></r>", "<r><k xsi:nil='false'/></r>", true),
        ("k", nil, nil, false),
        ("k as date", nil, nil, false),
        ("(k, k as number)", "<r><k xsi:nil='1'> </k></r>", "<r><k xsi:nil='1'> </k></r>", false),
    ]);
}

#[test]
fn a_name_is_constrained_where_it_is_nearest_to_the_root() {
    let post = |id, author| format!(r#"{{"author":{{"id":{author}}},"id":{id}}}"#);
    assert_collisions(&[
        ("id", &post(1, 7), &post(2, 7), false),
        ("id", &post(1, 7), &post(7, 1), false),
        ("id", &post(1, 7), &post(1, 8), true),
        ("id", &post(1, 7), r#"{"post":{"id":[1]}}"#, true),
        ("id", r#"{"id":null,"author":{"id":7}}"#, r#"{"id":[],"author":{"id":7}}"#, false),
        ("//id", &post(1, 7), &post(2, 7), true),
        ("ids: id, author/id", &post(1, 7), &post(2, 7), true),
        ("@id", "<a id='1'><b id='7'/></a>", "<a id='2'><b id='7'/></a>", false),
    ]);
}

#[test]
fn a_path_with_any_root_constrains_and_finds_documents_of_several_types() {
    assert_collisions(&[
        ("/*/id", "<invoice><id>1</id></invoice>", "<credit xmlns='urn:c'><id>1</id></credit>", true),
        ("/*/id", "<invoice><id>1</id></invoice>", "<credit><line><id>1</id></line></credit>", false),
        ("(/*/by/@k, /*/id)", "<a><by k='x'/><id>1</id></a>", "<b><id>1</id><by k='x'/></b>", true),
        ("(/*/by/@k, /*/id)", "<a><by k='x'/><id>1</id></a>", "<b><id>1</id><by k='y'/></b>", false),
    ]);
    for (path, is_served) in [
        ("/*[by/id = 'a']", true),
        ("/(a | b)[by/id = 'a']", true),
        ("/a/by[id = 'a']", true),
        ("//by[id = 'a']", false),
        ("/*/*[id = 'a']", false),
        ("/*/x[by/id = 'a']", false),
    ] {
        assert_eq!(buckets(&directory("/*/by/id"), &conditions(&format!("$D{path}"))).is_some(), is_served, "{path}");
    }
}

#[test]
fn values_of_a_compound_index_pair_up_under_their_common_ancestor() {
    let two = r#"{"shop":1,"stock":[{"size":"S","color":"red"},{"size":"M","color":"blue"}]}"#;
    let one = |shop, size| format!(r#"{{"stock":[{{"color":"blue","size":"{size}"}}],"shop":{shop}}}"#);
    let halves = r#"{"stock":[{"size":"S"},{"color":"blue"}]}"#;
    let addresses = "<r><home><a>1</a><b>2</b></home><work><a>3</a><b>4</b></work></r>";
    let prices = "<r><p c='EUR'>1</p><p c='USD'>2</p></r>";
    assert_collisions(&[
        ("(stock/_/size, stock/_/color)", two, &one(1, "S"), false),
        ("(stock/_/size, stock/_/color)", two, &one(1, "M"), true),
        ("(size, color)", two, &one(1, "S"), false),
        ("(size, color)", halves, halves, false),
        ("(size, shop, color)", two, &one(1, "S"), false),
        ("(size, shop, color)", two, &one(2, "M"), false),
        ("(size, shop, color)", two, &one(1, "M"), true),
        ("(a, b)", r#"{"a":[1,2],"b":[3,4]}"#, r#"{"a":1,"b":4}"#, true),
        ("(a, b)", addresses, "<r><a>1</a><b>4</b></r>", false),
        ("(a, b)", addresses, "<r><a>3</a><b>4</b></r>", true),
        ("(p/@c, p)", prices, "<r><p c='EUR'>2</p></r>", false),
        ("(p/@c, p)", prices, "<r><p c='USD'>2</p></r>", true),
        ("(size, color)", &stock(1_000), r#"{"size":"s999","color":"c999"}"#, true),
        ("(size, color)", &stock(1_000), r#"{"size":"s999","color":"c0"}"#, false),
    ]);
    let too_many = claims_in(&directory("(size, color)"), &stock(INDEXED_VALUES_MAX + 1));
    assert_eq!(Vec::from_iter(too_many.into_iter().map(|claim| claim.value)), [ClaimedValue::TooMany]);
}

#[test]
fn a_lookup_reads_one_bucket_and_finds_unconstrained_values_too() {
    let typed = r#"{"n":0.1,"d":"1905-01-01","t":"2026-01-01T01:00:00.0000001+01:00","e":"Ann@X","o":{"n":7}}"#;
    let across = "[stock/_/size = 's0' and stock/_/color = 'c1']";
    for (definition, document, filter, count) in [
        ("n as number", typed, "[n = 0.1]", 1),
        ("n as number", typed, "[xs:decimal(n) eq 1e-1]", 1),
        ("n as number", typed, "[n = (0.1, 2, 3)]", 3),
        ("n as number", typed, "[n = 5 or n = 0.1]", 2),
        ("n as number", typed, "[o/n = 7]", 1),
        ("d as date", typed, "[d = xs:date('1905-01-01Z')]", 1),
        ("t as dateTime", typed, "[t = xs:dateTime('2026-01-01T00:00:00.0000001')]", 1),
        ("(n as number, d as date)", typed, "[n = 0.1 and d = xs:date('1905-01-01')]", 1),
        ("(/map/o/n as number, /map/e)", typed, "[o/n = 7 and e = 'Ann@X']", 1),
        ("lower-case(e)", typed, "[lower-case(e) = 'ann@x']", 1),
        ("lower-case(e)", typed, "[e = 'Ann@X']", 1),
        ("k", "<map><k><a>1</a><b>23</b></k></map>", "[k = '123']", 1),
        ("(size, color)", &stock(2), across, 2),
        ("(size, color)", &stock(100), across, 2),
    ] {
        let directory = directory(definition);
        let read = buckets(&directory, &conditions(&format!("$D/map{filter}"))).expect(filter);
        assert_eq!(read.len(), count, "{filter}");
        assert!(keys(&directory, document).iter().any(|key| read.contains(&key.bucket)), "{filter}");
    }
    for (definition, filter) in
        [("e", "[lower-case(e) = 'a']"), ("lower-case(e)", "[e > 'a']"), ("n as number", "[n > 1]")]
    {
        assert_eq!(buckets(&directory(definition), &conditions(&format!("$D/map{filter}"))), None, "{filter}");
    }
}

#[test]
fn a_claim_tells_its_path_and_the_beginning_of_its_value() {
    let source = |definition, text: &str| {
        let source = claims_in(&directory(definition), text).into_iter().find_map(|claim| claim.source).unwrap();
        format!("{} {}", source.path, source.value)
    };
    assert_eq!(source("(@c, p)", "<r><p c='EUR'>1\n</p></r>"), r#"(/r/p/@c, /r/p) ("EUR", "1\n")"#);
    assert_eq!(source("@xml:id", "<p xml:id='a'/>"), r#"/p/@xml:id "a""#);
    assert_eq!(source("k", r#"{"k":{"a":1,"b":2}}"#), "/map/k an equal object");
    let long = "ü".repeat(SHOWN_VALUE_CHARS_MAX);
    assert_eq!(source("p", &format!("<p>{long}x</p>")), format!("/p \"{long}\"…"));
}

#[test]
fn an_outdated_directory_keeps_the_claims_of_its_release() {
    for (definition, one, other) in [
        ("e", r#"{"e":["a","b"]}"#, r#"{"e":"ab"}"#),
        ("id", r#"{"id":1,"a":{"id":7}}"#, r#"{"id":7}"#),
        ("(size, color)", &stock(2), r#"{"size":"s0","color":"c1"}"#),
        ("t as dateTime", "<t>2026-01-01T00:00:00.000000001Z</t>", "<t>2026-01-01T00:00:00Z</t>"),
    ] {
        let outdated = ValueDirectory { format: IndexFormat::default(), ..directory(definition) };
        assert!(collide(&outdated, one, other) && !collide(&directory(definition), one, other), "{definition}");
    }
}
