//! Rules of well-formedness that apply to new documents, but not to stored ones.

use crate::parse::{ParseOptions, parse_xml};

const EXTERNAL: &str = "<!ENTITY x SYSTEM 'x.ent'>";

fn document(subset: &str, root: &str) -> String {
    format!("<!DOCTYPE a [{subset}]>{root}")
}

#[track_caller]
fn assert_only_restored(text: &str, why: &str) {
    let error = parse_xml(text.as_bytes(), &ParseOptions::default()).expect_err(text);
    assert!(error.message.contains(why), "{text}: {error}");
    let restored = ParseOptions { is_restored: true, ..ParseOptions::default() };
    assert!(parse_xml(text.as_bytes(), &restored).is_ok(), "{text}");
}

fn is_accepted(text: &str) -> bool {
    parse_xml(text.as_bytes(), &ParseOptions::default()).is_ok()
}

#[test]
fn an_entity_closes_exactly_the_elements_that_it_opens() {
    for subset in
        ["<!ENTITY e '</b><b>'>", "<!ENTITY e '<c/>t</b><b><c></c>'>", "<!ENTITY e '<c>&f;</c>'><!ENTITY f '</c><c>'>"]
    {
        assert_only_restored(&document(subset, "<a><b>&e;</b></a>"), "did not open");
    }
    assert!(!is_accepted(&document("<!ENTITY e '<b>'>", "<a>&e;</b></a>")));
    assert!(!is_accepted(&document("<!ENTITY e '<b>&f;'><!ENTITY f 't'>", "<a>&e;</b></a>")));
    assert!(!is_accepted(&document("<!ENTITY e '</a>'>", "<a>&e;")));
    assert!(is_accepted(&document("<!ENTITY e '<b>&f;</b><b/>'><!ENTITY f '<c>t</c>'>", "<a>&e;&e;</a>")));
}

#[test]
fn an_encoding_name_follows_the_grammar() {
    let declared = |name: &str| format!("<?xml version='1.0' encoding='{name}'?><a/>");
    assert_only_restored(&declared(" UTF-8"), "not a valid encoding name");
    for name in ["UTF-8 ", "\tutf-8", "", "866", "iso_8859-1:1987", "utf/8"] {
        assert!(!is_accepted(&declared(name)), "{name:?}");
    }
    for name in ["UTF-8", "ISO_8859-1", "windows-1252"] {
        assert!(is_accepted(&declared(name)), "{name:?}");
    }
}

#[test]
fn an_unused_attribute_default_must_not_refer_to_an_external_entity() {
    for subset in [
        format!("{EXTERNAL}<!ATTLIST b c CDATA '&x;'>"),
        format!("{EXTERNAL}<!ENTITY e 't&x;'><!ATTLIST b c CDATA #FIXED '&e;'>"),
        format!("<!ENTITY e '&f;'><!ATTLIST b c CDATA '&e;'><!ENTITY f '&#38;x;'>{EXTERNAL}"),
        format!("{EXTERNAL}<!ATTLIST a c CDATA 'first' c CDATA '&x;'>"),
        "<!ENTITY x SYSTEM 'x.png' NDATA png><!ATTLIST b c CDATA '&x;'>".to_owned(),
    ] {
        let text = document(&subset, "<a/>");
        assert_only_restored(&text, "external entity &x;");
        let updated = ParseOptions { has_stored_doctype: true, ..ParseOptions::default() };
        assert!(parse_xml(text.as_bytes(), &updated).is_ok(), "{text}");
    }
    assert!(is_accepted(&document(&format!("{EXTERNAL}<!ENTITY e '&amp;x;'><!ATTLIST a c CDATA '&e;'>"), "<a/>")));
}
