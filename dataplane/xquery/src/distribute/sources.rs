//! How often a query can ask for documents that it does not have yet.
//!
//! A read that fails may be repeated at another timestamp, but only while no item has left. So a host sends items early only when the
//! query has read all that it ever will.

use super::Source;
use super::locality::reading_calls;
use crate::syntax::ast::DeclarationKind;

/// What a query reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sources {
    /// No document at all.
    None,
    /// One document or one collection, however often it asks.
    One,
    /// More, or its text does not tell.
    Unknown,
}

/// What a main module reads. Looks at words, so a name in a string or a comment makes the answer [`Sources::Unknown`] without need.
#[must_use]
pub fn sources(source: &Source<'_>) -> Sources {
    if source.module.prolog.iter().any(|declared| matches!(declared.kind, DeclarationKind::ImportModule(_))) {
        return Sources::Unknown;
    }
    let mut calls = reading_calls(source.text).map(|(name, after)| (name, literal(after)));
    match calls.next() {
        None => Sources::None,
        Some(first @ ("doc" | "collection", Some(_))) if calls.all(|call| call == first) => Sources::One,
        Some(_) => Sources::Unknown,
    }
}

/// The text of the only argument, if `arguments` begins with a string literal in parentheses.
fn literal(arguments: &str) -> Option<&str> {
    let inside = arguments.strip_prefix('(')?.trim_start();
    let quote = inside.chars().next().filter(|first| matches!(first, '"' | '\''))?;
    let (text, rest) = inside[1..].split_once(quote)?;
    rest.trim_start().starts_with(')').then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::syntax::parse_module;

    #[test]
    fn only_one_literal_name_counts_as_one_source() {
        for (text, expected) in [
            ("1 to 5", Sources::None),
            ("doc('c/a.xml')//b", Sources::One),
            ("for $n in 1 to 2 return (fn:doc( \"c/a.xml\" ), doc('c/a.xml'))", Sources::One),
            ("declare context item := collection('c')[1]; .", Sources::One),
            ("doc('c/a.xml'), doc('c/b.xml')", Sources::Unknown),
            ("doc('c'), collection('c')", Sources::Unknown),
            ("('a', 'b') ! doc('c/' || .)", Sources::Unknown),
            ("('c/a', 'c/b') ! doc(.)", Sources::Unknown),
            ("for-each(('c/a', 'c/b'), doc#1)", Sources::Unknown),
            ("doc (: which :) ('c/a')", Sources::Unknown),
            ("doc('c/a'), function-lookup(xs:QName('fn:doc'), 1)('c/b')", Sources::Unknown),
            ("json-doc('c/a')", Sources::Unknown),
            ("import module namespace m = 'urn:m'; m:all()", Sources::Unknown),
        ] {
            let module = parse_module(text, None).unwrap();
            assert_eq!(sources(&Source { text, module: &module, default_container: "" }), expected, "{text}");
        }
    }
}
