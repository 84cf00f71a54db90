//! Translates the patterns of an XML Schema with the query engine's parser.
//!
//! Without its backtracking engine, the library hands a pattern to the regex crate almost unchanged: `a|b` matches `ax`, and blocks
//! and subtractions do not work. It therefore gets patterns that are already in the syntax of that crate.

use super::long_patterns::{Split, split};
use crate::element::Element;
use crate::error::SchemaError;
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xquery::functions::regex::translate_facet;
use xsd_schema::regex_convert::validate_xml_pattern_syntax;

/// The translated value of an `xs:pattern`; `None` for other elements.
fn translated(element: &Element) -> Result<Option<String>, SchemaError> {
    let ("pattern", Some(value)) = (element.name_in(SCHEMA_NAMESPACE), element.attribute("value")) else {
        return Ok(None);
    };
    let translated = translate_facet(value).map_err(|error| element.error("pattern-valid", error))?;
    // Version 1.0 has stricter rules for hyphens.
    validate_xml_pattern_syntax(value).map_err(|reason| element.error("pattern-valid", reason))?;
    // The library would replace the short names of categories with their characters in Unicode 3.
    Ok(Some(format!("(?:{})", translated.replace(r"\p{", r"\p{gc=").replace(r"\P{", r"\P{gc="))))
}

/// The only pattern of a simple type's restriction, if it has to be split. Several patterns would be alternatives.
pub(super) fn split_pattern(restriction: &Element) -> Option<(Element, Split)> {
    let is = |element: &Element, name: &str| element.name_in(SCHEMA_NAMESPACE) == name;
    if !(is(restriction, "restriction") && is(&restriction.parent()?, "simpleType")) {
        return None;
    }
    restriction.attribute("base")?;
    let mut patterns = restriction.children().filter(|child| is(child, "pattern"));
    let only = patterns.next().filter(|_| patterns.next().is_none())?;
    let Split { shape, length } = split(&translated(&only).ok()??)?;
    // Different patterns can share a half. A mark that matches nothing lets a message quote the right original.
    let mark = hex::encode(only.attribute("value")?);
    let [shape, length] = [shape, length].map(|half| format!("(?:{half}(?:{mark}){{0}})"));
    Some((only, Split { shape, length }))
}

/// What the library gets as the value of an `xs:pattern`; `None` for other elements.
pub(super) fn pattern(element: &Element) -> Result<Option<String>, SchemaError> {
    let shape = || Some(split_pattern(&element.parent()?)?.1.shape);
    Ok(translated(element)?.map(|whole| shape().unwrap_or(whole)))
}
