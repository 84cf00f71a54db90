//! The documentation and the program agree: command lines are accepted, outputs are as shown, the status follows its
//! schema.

use crate::common;
use clap::error::ErrorKind;
use std::path::Path;

#[test]
fn the_status_follows_its_schema() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let schema = std::fs::read_to_string(root.join("docs/status.schema.json")).unwrap();
    let schema: serde_json::Value = serde_json::from_str(&schema).unwrap();
    let cluster = common::snapshot();
    let mut status = serde_json::to_value(phoenixmldb_status::Report::new(&cluster)).unwrap();
    status["apiVersion"] = "phoenixmldb.io/v1".into();
    status["kind"] = "ClusterStatus".into();
    assert_eq!(status["leader"], "node1");
    valid(&schema, &schema, &status, "$");
}

/// Checks a value against the part of JSON Schema that `docs/status.schema.json` uses.
fn valid(root: &serde_json::Value, schema: &serde_json::Value, value: &serde_json::Value, at: &str) {
    use serde_json::Value;
    if let Some(reference) = schema["$ref"].as_str() {
        return valid(root, root.pointer(reference.trim_start_matches('#')).unwrap(), value, at);
    }
    let is = |kind: &str| match kind {
        "object" => value.is_object(),
        "array" => value.is_array(),
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_u64() || value.is_i64(),
        "number" => value.is_number(),
        "null" => value.is_null(),
        other => panic!("{at}: the schema has a type {other}"),
    };
    match &schema["type"] {
        Value::String(kind) => assert!(is(kind), "{at}: {value} is no {kind}"),
        Value::Array(kinds) => assert!(kinds.iter().any(|kind| is(kind.as_str().unwrap())), "{at}: {value}"),
        other => panic!("{at}: the schema says no type: {other}"),
    }
    if let Some(allowed) = schema["enum"].as_array() {
        assert!(allowed.contains(value), "{at}: {value} is none of {allowed:?}");
    }
    if let (Some(object), Some(properties)) = (value.as_object(), schema["properties"].as_object()) {
        for name in schema["required"].as_array().into_iter().flatten() {
            assert!(object.contains_key(name.as_str().unwrap()), "{at}: {name} is missing");
        }
        for (name, value) in object {
            let known = properties.get(name).unwrap_or_else(|| panic!("{at}: {name} is not in the schema"));
            valid(root, known, value, &format!("{at}.{name}"));
        }
    }
    if let Some(items) = value.as_array() {
        items.iter().for_each(|item| valid(root, &schema["items"], item, &format!("{at}[]")));
    }
}

/// Panics unless the program accepts the line, or shows the help or version that it asks for.
fn assert_accepted(words: &[String], place: &str) {
    // A shell would expand this variable to a number.
    let expanded = words.iter().map(|word| word.replace("$VERSION", "1"));
    if let Err(error) = phoenixmldb_cli::args::grammar().try_get_matches_from(expanded) {
        let is_shown = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
        assert!(is_shown, "{place}: {words:?}: {error}");
    }
}

#[test]
fn commands_of_the_documentation_are_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let documented = phoenixmldb_script::documented(&root, "phoenixmldb-cluster");
    assert!(documented.len() >= 10, "the documentation shows commands");
    documented.iter().for_each(|line| assert_accepted(&line.words, &line.place));
}

#[test]
fn every_help_ends_with_examples_that_are_accepted() {
    common::examples(&phoenixmldb_cli::args::grammar()).iter().for_each(|words| assert_accepted(words, "examples"));
}

#[test]
fn outputs_in_the_documentation_are_current() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |name: &str| std::fs::read_to_string(root.join(name)).unwrap();
    let shown = format!("$ phoenixmldb-cluster status\n{}```", read("tests/golden/status.txt"));
    assert!(read("docs/operate/deployment.md").contains(&shown), "{shown}");
    let shown = format!("$ phoenixmldb-cluster exit-codes\n{}```", phoenixmldb_cli::exit::text());
    assert!(read("docs/reference/errors.md").contains(&shown), "{shown}");
}
