//! Reads JSON with comments, and refuses an object that has one key twice with different values: the second value would win
//! unnoticed.

use crate::error::{ConfigError, wrong};
use jsonc_parser::{CollectOptions, ParseOptions, ast, common::Ranged, parse_to_ast};
use serde_json::Value;
use std::collections::HashMap;

const ONLY_COMMENTS: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_loose_object_property_names: false,
    allow_trailing_commas: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

/// Reads the text of the file `name`. Errors have a line and a column.
pub(crate) fn parse(text: &str, name: &str) -> Result<Value, ConfigError> {
    let at = |offset: usize, rule: String| {
        let lines = text[..text.floor_char_boundary(offset)].split('\n');
        let (line, column) = lines.fold((0, 0), |(number, _), line| (number + 1, line.chars().count() + 1));
        wrong(format!("{name}:{line}:{column}"), rule)
    };
    let parsed = parse_to_ast(text, &CollectOptions::default(), &ONLY_COMMENTS)
        .map_err(|error| at(error.range().start, error.kind().to_string().to_lowercase()))?;
    let value = parsed.value.ok_or_else(|| at(text.len(), "expected a JSON object".to_owned()))?;
    match conflicting_key(&value) {
        Some(key) => Err(at(key.start(), format!("duplicate key {:?} with different values", key.as_str()))),
        None => Ok(value.into()),
    }
}

fn conflicting_key<'a>(value: &'a ast::Value<'a>) -> Option<&'a ast::ObjectPropName<'a>> {
    if let ast::Value::Array(array) = value {
        return array.elements.iter().find_map(conflicting_key);
    }
    let mut seen = HashMap::new();
    value.as_object()?.properties.iter().find_map(|ast::ObjectProp { name, value }| {
        let differs = |earlier: &ast::Value<'_>| Value::from(earlier.clone()) != Value::from(value.clone());
        if seen.insert(name.as_str(), value).is_some_and(differs) { Some(name) } else { conflicting_key(value) }
    })
}
