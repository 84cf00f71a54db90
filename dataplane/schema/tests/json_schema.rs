//! JSON Schema: reports, references and invalid schemas.

use crate::support::{ORDER_JSON, compile, context, finds, rejected};
use phoenixmldb_schema::Context;
use phoenixmldb_xdm::{ParseOptions, QueryBudget};

#[test]
fn a_violation_names_its_pointer_line_and_keyword() {
    let orders = compile(ORDER_JSON, &[]).unwrap();
    for (document, expected) in [
        (r#"{"id": 1.0, "items": [{"sku": "A-1", "price": 19.99, "a b": "\u0000"}]}"#, ""),
        ("{}", "/ (line 1): \"id\" is a required property [required]"),
        ("{\"id\": 1, \"items\": [{\"\\\":\": []},\n{\"sku\": \"X-1\"}]}", "/items/1/sku (line 2): *[pattern]"),
        (r#"{"id": {}}"#, "/id (line 1): the object is not of type \"integer\" [type]"),
        (r#"{"id": 1, "items": [1, 1]}"#, "/items (line 1): *[uniqueItems]"),
        (r#"{"id": "x", "id": 1}"#, "/id: the key occurs more than once [duplicate-key]"),
        (r#"{"id": 1e999}"#, "/id: *[validation-limit]"),
        ("<map/>", "/: the document is XML, but the schema requires JSON [document-format]"),
    ] {
        finds(&orders, document, expected);
    }
}

#[test]
fn references_resolve_to_stored_documents_whatever_the_id() {
    let others = [("types/a.json", r#"{"$defs": {"n": {"$ref": "../b.json"}}}"#), ("b.json", r#"{"type": "number"}"#)];
    for id in ["", r#""$id": "https://example.invalid/v1/main","#] {
        let main = format!(r#"{{{id} "items": {{"$ref": "types/a.json#/$defs/n"}}}}"#);
        finds(&compile(&main, &others).unwrap(), "[1, null]", "/1 (line 1): *[type]");
    }
}

#[test]
fn meta_schemas_are_built_in_and_older_drafts_assert_formats() {
    for (draft, of_format) in [
        ("http://json-schema.org/draft-04/schema#", "*[format]"),
        ("http://json-schema.org/draft-06/schema#", "*[format]"),
        ("http://json-schema.org/draft-07/schema#", "*[format]"),
        ("https://json-schema.org/draft/2019-09/schema", ""),
        ("https://json-schema.org/draft/2020-12/schema", ""),
    ] {
        let main = format!(r#"{{"$schema": "{draft}", "items": {{"format": "date-time"}}}}"#);
        finds(&compile(&main, &[]).unwrap(), r#"["soon"]"#, of_format);
        finds(&compile(&format!(r#"{{"$ref": "{draft}"}}"#), &[]).unwrap(), r#"{"title": 1}"#, "/title*");
    }
}

#[test]
fn an_invalid_schema_is_rejected_with_module_line_and_code() {
    for (member, expected) in [
        (r#""type": "text""#, "#/items/type: *[schema-invalid]"),
        (r#""pattern": "(""#, "*[schema-invalid]"),
        (r#""type": "#, "*[schema-malformed]"),
        (r##""$ref": "#/$defs/none""##, "*/$defs/none*[schema-invalid]"),
        (r#""$ref": "none.json""#, "cannot read none.json*[schema-unavailable]"),
        (r#""$ref": "https://example.invalid/a.json""#, "*store a copy*[schema-unavailable]"),
    ] {
        let schema = format!("{{\"items\": {{\n{member}}}}}");
        rejected(&schema, &[], &format!("main, line 2: {expected}"));
        rejected(r#"{"$ref": "part"}"#, &[("part", &schema)], &format!("part, line 2: {expected}"));
    }
}

#[test]
fn patterns_have_the_lenient_syntax_of_ecmascript() {
    for (pattern, matching, other) in [
        (r"^[\w-.]+$", "a-b.c", "a,b"),
        (r"^[+-\d]+$", "+-1", ","),
        (r"^[\\w-z]$", "x", "-"),
        (r"^\<a\>[\<]$", "<a><", "a<"),
        (r"^\é\_\@$", "é_@", "e"),
        (r"^{\p{Lu}{2}}$", "{AB}", "AB"),
    ] {
        for draft in ["http://json-schema.org/schema#", "http://json-schema.org/draft-07/schema#"] {
            let schema = serde_json::json!({
                "$schema": draft,
                "items": {"properties": {"enum": {"pattern": pattern}, "data": {"const": {"pattern": pattern}}}},
                "patternProperties": {pattern: {"type": "null"}},
            });
            let validator = compile(&schema.to_string(), &[]).unwrap();
            for (document, expected) in [
                (serde_json::json!([{"enum": matching, "data": {"pattern": pattern}}]), ""),
                (serde_json::json!([{"enum": other}]), "*[pattern]"),
                (serde_json::json!({matching: 1}), "*[type]"),
                (serde_json::json!({other: 1}), ""),
            ] {
                finds(&validator, document.to_string(), expected);
            }
        }
    }
}

#[test]
fn a_failed_choice_is_followed_by_the_violations_of_its_closest_branch() {
    let schema = r#"{"oneOf": [
        {"properties": {"kind": {"const": "visit"}}},
        {"properties": {"kind": {"enum": ["person"]}, "born": {"anyOf": [{"type": "null"}, {"pattern": "^1"}]}}}
    ]}"#;
    let validator = compile(schema, &[]).unwrap();
    finds(&validator, r#"{"kind": "person", "born": "May"}"#, "/ *[oneOf]\n/born *[anyOf]\n/born *[pattern]");
    finds(&validator, r#"{"kind": "other"}"#, "/ *[oneOf]");
}

#[test]
fn nested_choices_are_explained_without_entering_every_branch() {
    let kind = |n| {
        serde_json::json!({"allOf": [
            {"properties": {"kind": {"enum": [n]}}},
            {"properties": {"part": {"$ref": "main"}, "name": {"type": "string"}}},
        ]})
    };
    let kinds = serde_json::json!({"anyOf": Vec::from_iter((0..100).map(kind))}).to_string();
    let branches = Vec::from_iter((0..100).map(|n| serde_json::json!({"$ref": format!("kinds#/anyOf/{n}")})));
    for draft in ["http://json-schema.org/draft-04/schema#", "http://json-schema.org/schema#"] {
        let schema = serde_json::json!({"$schema": draft, "oneOf": branches}).to_string();
        let validator = compile(&schema, &[("kinds", &kinds)]).unwrap();
        let document = br#"{"kind": 1, "part": {"kind": 2, "part": {"kind": 3, "name": 4}}}"#;
        let context = Context { budget: Some(QueryBudget::new(50_000, None).into()), ..context() };
        let found = validator.validate_text(document, &ParseOptions::default(), &context).unwrap().violations;
        let found = Vec::from_iter(found.iter().map(|each| format!("{} {}", each.path, each.code)));
        assert_eq!(found, ["/ oneOf", "/part oneOf", "/part/part oneOf", "/part/part/name type"]);
    }
}
