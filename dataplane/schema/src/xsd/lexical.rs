//! Narrows the built-in types for which the library accepts more than XML Schema and `cast as` do.
//!
//! The restrictions are facets of the built-in types, so they also apply to derived types, list items and union members.

use crate::findings::Finding;
use xsd_schema::SchemaSet;
use xsd_schema::schema::model::{RegexCompat, XsdVersion};
use xsd_schema::types::facets::PatternFacet;

/// The library's parser for unbounded integers skips underscores.
const INTEGER: &str = r"[+\-]?[0-9]+";
/// Escapes are complete, and there is at most one fragment.
const URI_CHARACTERS: &str = "([^%#]|%[0-9A-Fa-f]{2})*(#([^%#]|%[0-9A-Fa-f]{2})*)?";
/// The scheme is not empty.
const URI_START: &str = r"(([^:]|::)[^\n]*)?";

pub(super) fn restrict_built_in_types(set: &mut SchemaSet) {
    let types = set.builtin_types();
    let integers = [
        types.integer,
        types.non_negative_integer,
        types.positive_integer,
        types.non_positive_integer,
        types.negative_integer,
    ];
    let uris = [types.any_uri];
    for (pattern, keys) in [(INTEGER, &integers[..]), (URI_CHARACTERS, &uris[..]), (URI_START, &uris[..])] {
        let facet = PatternFacet::new(pattern.to_owned(), None, XsdVersion::V1_0, RegexCompat::LenientMs)
            .expect("the pattern is a valid constant");
        for key in keys {
            set.arenas.entries_mut().simple_types[*key].facets.patterns.push(vec![facet.clone()]);
        }
    }
}

/// Names the type instead of a pattern that is not in the user's schema.
pub(super) fn reworded(mut finding: Finding) -> Finding {
    for (pattern, name) in [(INTEGER, "integer"), (URI_CHARACTERS, "anyURI"), (URI_START, "anyURI")] {
        if let Some(start) = finding.reason.strip_suffix(&format!(" does not match pattern '{pattern}'")) {
            finding.reason = start.replacen("pattern constraint violation:", &format!("Invalid {name}"), 1);
            "cvc-datatype-valid".clone_into(&mut finding.code);
        }
    }
    finding
}
