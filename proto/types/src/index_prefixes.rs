//! Namespace prefixes in the index definitions and shard key paths that users type and see. Stored ones have none.

use crate::name::NameError;
use crate::rules::Namespaces;
use crate::xml_names::leading_name;

/// The predeclared prefixes of XQuery whose namespaces occur in documents. The others, such as `math`, name function
/// libraries, and mean something else in a document.
const PREDECLARED: [(&str, &str); 4] = [
    ("xml", "http://www.w3.org/XML/1998/namespace"),
    ("xs", "http://www.w3.org/2001/XMLSchema"),
    ("xsi", "http://www.w3.org/2001/XMLSchema-instance"),
    ("fn", "http://www.w3.org/2005/xpath-functions"),
];

/// The namespace of a prefix in the name of an element or attribute.
pub(crate) fn resolve<'a>(prefix: &str, is_attribute: bool, bound: &'a Namespaces) -> Option<&'a str> {
    // These two namespaces have only attributes, so a path to an element in them would match nothing.
    let is_possible = is_attribute || !matches!(prefix, "xml" | "xsi");
    let predeclared = PREDECLARED.iter().find(|(known, _)| *known == prefix && is_possible);
    bound.get(prefix).map(String::as_str).or(predeclared.map(|(_, uri)| *uri))
}

/// Spells a stored index definition or shard key path with the prefixes of its container, where it has one for a namespace.
#[must_use]
pub fn with_prefixes(stored: &str, bound: &Namespaces) -> String {
    let prefixed = bound.iter().filter(|(prefix, _)| !prefix.is_empty());
    prefixed.fold(stored.to_owned(), |text, (prefix, uri)| text.replace(&format!("Q{{{uri}}}"), &format!("{prefix}:")))
}

/// Whether the first colon of a definition is that of a prefixed name, rather than the end of the index's name.
pub(crate) fn is_in_path(before: &str, behind: &str) -> bool {
    let is_prefix = matches!(leading_name(before.trim_start()), Some((_, "")));
    let is_local = leading_name(behind).is_some_and(|(_, rest)| !rest.starts_with(['{', '(']));
    is_local && (is_prefix || before.contains(['/', '@', '*', ',']))
}

/// Spells a path of `definition` without prefixes. Whatever is malformed is left for the parser of paths.
pub(crate) fn expand(path: &str, definition: &str, bound: &Namespaces) -> Result<String, NameError> {
    let mut expanded = String::new();
    let mut rest = path;
    while !rest.is_empty() {
        let step = rest.trim_start_matches(['/', '@']);
        expanded.push_str(&rest[..rest.len() - step.len()]);
        rest = step.strip_prefix("*:").filter(|local| leading_name(local).is_some()).unwrap_or(step);
        if let Some((prefix, behind)) = leading_name(rest)
            && let Some((local, _)) = behind.strip_prefix(':').and_then(leading_name)
        {
            let Some(uri) = resolve(prefix, expanded.ends_with('@'), bound) else {
                let text = definition.to_owned();
                return Err(NameError::IndexPrefix { text, prefix: prefix.to_owned(), local: local.to_owned() });
            };
            expanded.extend(["Q{", uri, "}"]);
            rest = &behind[1..];
        }
        // A namespace URI and a metadata key may contain slashes and colons.
        let from = match leading_name(rest) {
            Some((_, behind)) if behind.starts_with('{') => rest.find('}').unwrap_or(rest.len()),
            Some((_, behind)) if behind.starts_with('(') => rest.len(),
            Some(_) | None => 0,
        };
        let end = rest[from..].find('/').map_or(rest.len(), |length| from + length);
        expanded.push_str(&rest[..end]);
        rest = &rest[end..];
    }
    Ok(expanded)
}

#[cfg(test)]
mod tests {
    use crate::{IndexDefinition, NameError};

    #[test]
    fn an_unknown_prefix_is_never_taken_for_the_name_of_the_index() {
        for text in [
            "tei:persName",
            " tei:persName as text",
            "tei:persName/@ref",
            "/TEI/tei:persName",
            "title, tei:persName",
            "names: Q{urn:a/b}a/@tei:persName",
            "math:persName",
            "xml:persName",
        ] {
            let error = IndexDefinition::parse(text).unwrap_err();
            assert!(matches!(error, NameError::IndexPrefix { .. }), "{text}: {error}");
            assert!(error.to_string().contains("Q{uri}persName"), "{text}: {error}");
        }
    }

    #[test]
    fn predeclared_prefixes_and_unambiguous_index_names_are_accepted() {
        for (text, standard) in [
            ("@xml:lang", "@Q{http://www.w3.org/XML/1998/namespace}lang"),
            ("ids: p/@xml:id as xs:string", "ids: p/@Q{http://www.w3.org/XML/1998/namespace}id as string"),
            ("xs:element/@name", "Q{http://www.w3.org/2001/XMLSchema}element/@name"),
            ("/*:a/*:b", "/a/b"),
            ("prices:/order/total", "prices: /order/total"),
            ("prices:@price,total", "prices: @price, total"),
            ("prices :total", "prices: total"),
            ("2026:total", "2026: total"),
            ("prices:Q{http://a/b:c}total", "prices: Q{http://a/b:c}total"),
            ("prices:metadata(a:b)", "prices: metadata(a:b)"),
        ] {
            let parsed = IndexDefinition::parse(text).map(|definition| definition.to_string());
            assert_eq!(parsed.unwrap(), standard, "{text}");
        }
    }

    #[test]
    fn only_prefixed_names_take_the_namespaces_of_their_container() {
        let bound = [("t", "urn:a/t"), ("", "urn:d")].map(|(prefix, uri)| (prefix.to_owned(), uri.to_owned())).into();
        let parsed = IndexDefinition::parse_with("names: t:p/name/@t:ref", &bound).unwrap();
        assert_eq!(parsed.to_string(), "names: Q{urn:a/t}p/name/@Q{urn:a/t}ref");
        for text in ["names: t:p/Q{urn:d}name/@t:ref", "t:p", "(/*/t:a, t:b as date) unique"] {
            let stored = IndexDefinition::parse_with(text, &bound).unwrap().to_string();
            assert_eq!(super::with_prefixes(&stored, &bound), text);
        }
    }

    #[test]
    fn a_stored_definition_is_read_as_it_always_was() {
        let stored: IndexDefinition = serde_json::from_str(r#""prices:total""#).unwrap();
        assert_eq!(stored.to_string(), "prices: total");
    }
}
