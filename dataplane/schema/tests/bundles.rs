//! Bundles: their stored form, encodings and cache.

use crate::support::{HOME, ORDER, ORDER_JSON, ORDER_SCH, ORDER_XSD, finds, gather, rejected};
use phoenixmldb_schema::{Bundle, Language, Roots, Validator, ValidatorCache};
use std::sync::Arc;

/// A text as editors save it.
fn variants(text: &str) -> Vec<Vec<u8>> {
    let utf16 = |text: String, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    let mut all = vec![
        format!("\u{feff}{text}").into_bytes(),
        text.replace('\n', "\r\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        utf16(format!("\u{feff}{text}"), u16::to_le_bytes),
    ];
    if text.starts_with('<') {
        let declared = |encoding| format!("<?xml version='1.0' encoding = '{encoding}'?>{text}");
        all.push(utf16(declared("UTF-16"), u16::to_be_bytes));
        all.push(declared("ISO-8859-1").chars().map(|c| u8::try_from(c).unwrap()).collect());
    }
    all
}

#[test]
fn encodings_and_line_endings_change_neither_verdicts_nor_lines() {
    let repeated = ORDER.replace("B-2", "A-1");
    for (schema, document, expected) in [
        (ORDER_XSD, repeated.as_str(), "/order/item[2] (line 6): *"),
        (ORDER_SCH, &repeated, "/order/item[2]/@sku (line 6): répété [unique]"),
        (ORDER_JSON, "{\"status\": \"payé\",\n\"id\": null}", "/id (line 2): *[type]"),
    ] {
        for schema in variants(schema) {
            let validator = Validator::compile(&gather(Roots::default(), &schema, &[]).unwrap()).unwrap();
            variants(document).iter().for_each(|document| finds(&validator, document, expected));
        }
    }
}

#[test]
fn the_stored_form_and_the_digest_are_stable() {
    let stored = r#"{"roots":{"xml_schema":null,"json_schema":"phoenixmldb:///s/main","schematron":null,"phase":null},"sources":{"phoenixmldb:///s/main":"{}"}}"#;
    let bundle: Bundle = serde_json::from_str(stored).unwrap();
    assert_eq!(bundle, gather(Roots::default(), b"{}", &[]).unwrap());
    assert_eq!(bundle.digest(), "5cee05777ec5c8b421eaab41e449c72e61571b35d2d815c45ed9c60c1f03774d");
    let cache = ValidatorCache::default();
    assert!(Arc::ptr_eq(&cache.compile(&bundle).unwrap(), &cache.get(&bundle.digest()).unwrap()));
}

#[test]
fn one_bundle_combines_all_languages() {
    let roots = Roots::default()
        .with(Language::JsonSchema, &format!("{HOME}j"))
        .with(Language::Schematron, &format!("{HOME}r"));
    let bundle = gather(roots, ORDER_XSD.as_bytes(), &[("j", ORDER_JSON), ("r", ORDER_SCH)]).unwrap();
    let validator = Validator::compile(&bundle).unwrap();
    finds(&validator, ORDER.replace("B-2", "A-1"), "*[cvc-identity*\n*[unique]");
    finds(&validator, "{}", "*[required]");
}

#[test]
fn other_documents_are_not_schemas() {
    rejected("", &[], "*empty [schema-malformed]");
    rejected(ORDER, &[], "*<order> is not in the namespace*");
    rejected("[]", &[], "*[schema-invalid]");
}
