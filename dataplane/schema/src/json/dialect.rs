//! Rewrites forms that are common in published JSON Schemas, and that the library rejects or misreads.

use serde_json::Value;

const DEFAULT_DRAFT: &str = "https://json-schema.org/draft/2020-12/schema";

/// Rewrites a schema and its subschemas. Unknown keywords are included, because a `$ref` can point into them.
pub(super) fn normalize(schema: &mut Value) {
    if let Value::Array(schemas) = schema {
        return schemas.iter_mut().for_each(normalize);
    }
    for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), value) {
            ("const" | "enum" | "default" | "examples", _) => {}
            ("$schema", Value::String(uri)) if uri.trim_end_matches('#').ends_with("://json-schema.org/schema") => {
                DEFAULT_DRAFT.clone_into(uri);
            }
            ("pattern", Value::String(pattern)) => *pattern = strict_pattern(pattern),
            ("patternProperties", Value::Object(schemas)) => {
                for (pattern, mut schema) in std::mem::take(schemas) {
                    normalize(&mut schema);
                    let mut pattern = strict_pattern(&pattern);
                    // Two spellings of one pattern both apply.
                    while schemas.contains_key(&pattern) {
                        pattern.push_str(&format!("(?:{}){{0}}", schemas.len()));
                    }
                    schemas.insert(pattern, schema);
                }
            }
            ("properties" | "definitions" | "$defs" | "dependencies" | "dependentSchemas", Value::Object(schemas)) => {
                schemas.values_mut().for_each(normalize);
            }
            (_, other) => normalize(other),
        }
    }
}

/// Replaces the lenient syntax of ECMAScript's Annex B: needless escapes, a hyphen next to a class escape, and a brace that
/// is not part of a quantifier.
fn strict_pattern(pattern: &str) -> String {
    let mut out = String::new();
    let mut rest = pattern;
    let mut previous = "";
    let mut is_in_class = false;
    while !rest.is_empty() {
        let (token, after) = rest.split_at(token_bytes(rest));
        out.push_str(match token {
            "-" if is_in_class
                && !after.starts_with(']')
                && !matches!(previous, "[" | "[^")
                && (is_class_escape(previous) || is_class_escape(after)) =>
            {
                r"\-"
            }
            "{" if !is_in_class => r"\{",
            "}" if !is_in_class => r"\}",
            r"\<" => r"\x3C",
            r"\>" => ">",
            _ if token.is_ascii() => token,
            _ => token.trim_start_matches('\\'),
        });
        is_in_class = token.starts_with('[') || is_in_class && token != "]";
        previous = token;
        rest = after;
    }
    out
}

fn is_class_escape(text: &str) -> bool {
    text.strip_prefix('\\').is_some_and(|rest| rest.starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']))
}

/// The length of the escape, quantifier or character at the beginning of a pattern.
fn token_bytes(text: &str) -> usize {
    match text.as_bytes() {
        [b'\\', b'p' | b'P' | b'u' | b'x', b'{', ..] => text.find('}').map_or(text.len(), |end| end + 1),
        [b'\\', _, ..] | [b'[', b'^', ..] => text.ceil_char_boundary(2),
        [b'{', rest @ ..] => {
            let count_bytes = rest.iter().take_while(|byte| b"0123456789, ".contains(byte)).count();
            if count_bytes > 0 && rest.get(count_bytes) == Some(&b'}') { count_bytes + 2 } else { 1 }
        }
        _ => text.ceil_char_boundary(1),
    }
}
