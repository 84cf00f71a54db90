//! Fuzzes schemas and the documents that they validate; see `tests/fuzz/README.md`.

use crate::support::{
    ORDER, ORDER_JSON, ORDER_SCH, ORDER_XSD, PLAY, PLAY_RNC, catalog, compile, compile_compact, context, rng, xsd,
};
use phoenixmldb_fuzz::Target;
use phoenixmldb_schema::{Context, SchemaError, Validator};
use phoenixmldb_xdm::{ParseOptions, QueryBudget};
use phoenixmldb_xquery::ENGINE_FAULT;
use std::sync::Arc;

const JSON_ORDER: &str = r#"{"id": 1, "status": "open", "items": [{"sku": "A-1", "price": 9.5}, [null, true]]}"#;

/// The crate turns panics into errors, which are failures here.
fn check_code(code: &str) {
    assert!(code != SchemaError::FAULT && code != ENGINE_FAULT.0);
}

fn check_document(validator: &Validator, document: &str) {
    let context = Context { budget: Some(Arc::new(QueryBudget::new(1_000_000, None))), ..context() };
    let report = validator.validate_text(document.as_bytes(), &ParseOptions::default(), &context).unwrap_or_default();
    report.violations.iter().for_each(|violation| check_code(&violation.code));
}

fn check_schema(schema: &str, document: &str) {
    match compile(schema, &[("part", schema)]) {
        Ok(validator) => check_document(&validator, document),
        Err(error) => check_code(&error.code),
    }
}

/// Most mutations of a whole schema are not well-formed, so an input that is not markup becomes the value of an attribute.
fn embedded(input: &str, schema: &str, value: &str) -> String {
    let escaped = input.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
    if input.starts_with('<') { input.to_owned() } else { schema.replace(value, &escaped) }
}

#[test]
fn xml_schemas_survive_mutation() {
    let pieces = [
        " maxOccurs='99999'",
        " minOccurs='0'",
        " fixed='1'",
        "<xs:any/>",
        "<xs:include schemaLocation='part'/>",
        "<xs:group ref='o:g'/>",
        r"\p{L}",
        "{2,}",
        "-[a]",
        "|",
        "é",
    ];
    Target {
        kind: "xsd",
        seeds: &[ORDER_XSD, r"([\i-[:]]\c*|\p{IsGreek}{1,3})[^a-z\-]?", ".//o:item|child::*/o:*"],
        pieces: &pieces,
    }
    .fuzz(|input| {
        check_schema(
            &embedded(input, ORDER_XSD, if input.starts_with('.') { "@sku" } else { r"[A-Z]-\d{1,3}" }),
            ORDER,
        );
    });
}

#[test]
fn json_schemas_survive_mutation() {
    let pieces = [
        r##""$ref": "#","##,
        r#""$ref": "part","#,
        r#""$id": "a:b","#,
        r#""not": {},"#,
        "1e308",
        "~1",
        "%",
        "../",
        "é",
    ];
    Target { kind: "json-schema", seeds: &[ORDER_JSON], pieces: &pieces }.fuzz(|input| check_schema(input, JSON_ORDER));
}

#[test]
fn schematron_survives_mutation() {
    let pieces = [
        "current()",
        "(:",
        ":)",
        "Q{",
        "$",
        "''",
        " div ",
        "1e-",
        "*:",
        "é",
        "<include href='part#items'/>",
        "<extends rule='unique'/>",
    ];
    Target {
        kind: "schematron",
        seeds: &[ORDER_SCH, "key('sku', @sku)[-1 < . * 2] | document('')//*[name() != 'a']"],
        pieces: &pieces,
    }
    .fuzz(|input| {
        let schema = embedded(input, ORDER_SCH, "o:customer");
        check_schema(&if input.len().is_multiple_of(2) { schema } else { schema.replace("xslt2", "xslt") }, ORDER);
    });
}

#[test]
fn validated_documents_survive_mutation() {
    let any = xsd("<xs:element name='r'/>");
    let validators = [&any, ORDER_XSD, ORDER_JSON, ORDER_SCH].map(|schema| compile(schema, &[]).unwrap());
    let pieces = [
        " xsi:nil='1'",
        " xsi:type='item'",
        " xmlns=''",
        "<item/>",
        "<!--<-->",
        "99999999999999999999",
        "-",
        "\r",
        "é",
    ];
    Target { kind: "validated", seeds: &[ORDER, JSON_ORDER], pieces: &pieces }
        .fuzz(|input| validators.iter().for_each(|validator| check_document(validator, input)));
}

#[test]
fn relax_ng_survives_mutation() {
    let pieces = [
        "?",
        "*",
        " | ",
        " & ",
        " - ",
        " >> a []",
        "\\x{",
        "é",
        " notAllowed ",
        " inline ",
        " external 'main.rnc' ",
        "<text/>",
        "<ref name='a'/>",
    ];
    let intact = compile_compact(PLAY_RNC, &[]).unwrap();
    Target { kind: "relax-ng", seeds: &[PLAY_RNC, PLAY], pieces: &pieces }.fuzz(|input| {
        check_document(&intact, input);
        match compile_compact(input, &[]) {
            Ok(validator) => check_document(&validator, PLAY),
            Err(error) => check_code(&error.code),
        }
    });
}

#[test]
fn catalogs_survive_mutation() {
    let main = rng("<include href='http://w.invalid/é/part'/>");
    let seed = catalog("<rewriteURI uriStartString='http://w.invalid/é' rewritePrefix='.'/>");
    Target {
        kind: "catalog",
        seeds: &[seed.as_str()],
        pieces: &["../", "é", " xml:base='a/'", "<nextCatalog catalog='next'/>", "<group/>"],
    }
    .fuzz(|input| {
        if let Err(error) = compile(&main, &[("catalog.xml", input), ("next", input)]) {
            check_code(&error.code);
        }
    });
}
