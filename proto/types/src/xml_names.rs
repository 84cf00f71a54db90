//! Recognizes the XML names in paths and namespace prefixes.

pub(crate) fn is_name_part(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '\u{B7}')
}

/// The XML name that a text begins with, and the rest.
pub(crate) fn leading_name(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c| !is_name_part(c)).unwrap_or(text.len());
    text.starts_with(|c: char| c.is_alphabetic() || c == '_').then(|| text.split_at(end))
}
