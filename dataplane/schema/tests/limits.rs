//! Schemas and documents that would take unbounded time, memory or stack.

use crate::schematron::asserting;
use crate::support::{assert_like, compile, finds, rejected, report, sch, xsd};
use phoenixmldb_scale::is_long_run;
use phoenixmldb_schema::limits::{REASON_BYTES_MAX, VIOLATIONS_MAX};
use phoenixmldb_schema::{Bundle, Language, Roots};

/// Repeats a text, with consecutive numbers for `THIS` and `NEXT`.
fn chain(count: usize, link: &str) -> String {
    (0..count).map(|n| link.replace("THIS", &format!("n{n}")).replace("NEXT", &format!("n{}", n + 1))).collect()
}

fn nested(depth: usize, open: &str, inner: &str, close: &str) -> String {
    format!("{}{inner}{}", open.repeat(depth), close.repeat(depth))
}

fn model(particles: &str) -> String {
    xsd(&format!(
        "<xs:element name='a'><xs:complexType><xs:sequence>{particles}</xs:sequence></xs:complexType></xs:element>"
    ))
}

fn definitions(count: usize, link: &str, last: &str) -> String {
    let links = chain(count, &format!(r#""THIS": {},"#, link.replace("NEXT", r##"{"$ref": "#/$defs/NEXT"}"##)));
    format!(r##"{{"$ref": "#/$defs/n0", "$defs": {{{links} "n{count}": {last}}}}}"##)
}

#[test]
fn a_report_is_bounded() {
    let long = "é".repeat(1_000);
    for count in [VIOLATIONS_MAX, VIOLATIONS_MAX + 1] {
        let xml = format!("<a>{}</a>", format!("<b>{long}</b>").repeat(count));
        for (schema, document) in [
            (model("<xs:element name='b' type='xs:int' maxOccurs='unbounded'/>"), &xml),
            (asserting("xslt2", "b", ". > 0"), &xml),
            (r#"{"items": {"type": "number"}}"#.to_owned(), &format!("[{}1]", format!("\"{long}\",").repeat(count))),
        ] {
            let found = report(&compile(&schema, &[]).unwrap(), document).unwrap();
            assert_eq!((found.violations.len(), found.is_truncated), (VIOLATIONS_MAX, count > VIOLATIONS_MAX));
            assert!(found.violations[0].reason.len() <= REASON_BYTES_MAX);
        }
    }
    let strings = compile(r#"{"items": {"type": "string"}}"#, &[]).unwrap();
    finds(&strings, format!("[{}1]", "1,".repeat(110_000)), "/0 (line 1): *[type]");
}

#[test]
fn large_counts_are_exact() {
    for max in ["1000000", "4294967296", "99999999999999999999999"] {
        let validator =
            compile(&model(&format!("<xs:element name='b' minOccurs='1000' maxOccurs='{max}'/>")), &[]).unwrap();
        finds(&validator, format!("<a>{}</a>", "<b/>".repeat(1_000)), "");
        finds(&validator, format!("<a>{}</a>", "<b/>".repeat(999)), "*incomplete*");
    }
}

#[test]
fn exponential_and_deep_xml_schemas_are_rejected() {
    for schema in [
        model(&nested(12, "<xs:sequence maxOccurs='16'>", "<xs:element name='b'/>", "</xs:sequence>")),
        model(&nested(3, "<xs:sequence minOccurs='0' maxOccurs='9999'>", "<xs:element name='b'/>", "</xs:sequence>")),
        model(&nested(5_000, "<xs:sequence>", "", "</xs:sequence>")),
        xsd(&chain(
            40,
            "<xs:group name='THIS'><xs:sequence><xs:group ref='NEXT'/><xs:group ref='NEXT'/></xs:sequence></xs:group>",
        )),
        xsd(&chain(40, "<xs:simpleType name='THIS'><xs:union memberTypes='NEXT NEXT'/></xs:simpleType>")),
        xsd(&chain(5_000, "<xs:simpleType name='THIS'><xs:restriction base='NEXT'/></xs:simpleType>")),
    ] {
        rejected(&schema, &[], "main, line 1: *[schema-limit]");
    }
    let circular = "<xs:group name='g'><xs:sequence><xs:group ref='g'/><xs:group ref='g'/></xs:sequence></xs:group>";
    rejected(&xsd(circular), &[], "main*");
}

#[test]
fn large_counts_of_unicode_classes_are_exact() {
    for (pattern, min, max) in
        [(r"\w{1,255}", 1, 255), (r"\p{L}([\w\-]{2,3999})", 3, 4_000), (r"\w{300}é{2}", 302, 302)]
    {
        let schema = xsd(&format!(
            "<xs:element name='a' type='t'/><xs:simpleType name='t'><xs:restriction base='xs:string'><xs:annotation/>
             <xs:whiteSpace value='collapse'/><xs:pattern value='{pattern}'/></xs:restriction></xs:simpleType>"
        ));
        let validator = compile(&schema, &[]).unwrap();
        let mismatch = format!("*'{pattern}'*[cvc-pattern-valid]");
        for (length, expected) in
            [(min - 1, "*[cvc-pattern-valid]"), (min, ""), (max, ""), (max + 1, "*[cvc-pattern-valid]")]
        {
            finds(&validator, format!("<a> {} </a>", "é".repeat(length)), expected);
        }
        finds(&validator, format!("<a>{}</a>", "!".repeat(min)), "*[cvc-pattern-valid]");
        finds(&validator, "<a/>", &mismatch);
    }
}

#[test]
fn pathological_patterns_end() {
    let restricted = |pattern: &str| {
        let facet = format!("<xs:restriction base='xs:string'><xs:pattern value='{pattern}'/></xs:restriction>");
        xsd(&format!("<xs:element name='a'><xs:simpleType>{facet}</xs:simpleType></xs:element>"))
    };
    let text = "a".repeat(10_000);
    finds(&compile(&restricted("(a*)*b"), &[]).unwrap(), format!("<a>{text}</a>"), "*[cvc-pattern-valid]");
    rejected(&restricted("((a{1000}){1000}){1000}"), &[], "*maxLength [schema-limit]");
    rejected(&restricted(&nested(50_000, "(", "a", ")")), &[], "main*");
    rejected(r#"{"pattern": "((a{1000}){1000}){1000}"}"#, &[], "*maxLength [schema-limit]");
    for pattern in ["^(a*)*b", r"^(a*)*\\1b"] {
        let validator = compile(&format!(r#"{{"items": {{"pattern": "{pattern}"}}}}"#), &[]).unwrap();
        finds(&validator, format!("[\"{text}\"]"), "/0 *");
    }
}

#[test]
fn long_numbers_are_rejected_but_long_strings_are_not() {
    let digits = format!("<a>{}</a>", format!("{}<!---->", "9".repeat(5_000)).repeat(400));
    for (name, expected) in [("integer", "*digits [validation-limit]"), ("token", ""), ("hexBinary", "")] {
        finds(&compile(&xsd(&format!("<xs:element name='a' type='xs:{name}'/>")), &[]).unwrap(), &digits, expected);
    }
}

#[test]
fn deep_documents_do_not_overflow_the_stack() {
    let deep = nested(9_000, "<a>", "<b/>", "</a>");
    finds(&compile(&model("<xs:element ref='a' minOccurs='0'/>"), &[]).unwrap(), &deep, "/a/a*…*/a/b (line 1)*");
    finds(&compile(&asserting("xslt2", "b", "c"), &[]).unwrap(), &deep, "/a/a*…*/a/b (line 1)*");
    let arrays =
        compile(&definitions(100, r#"{"allOf": [NEXT]}"#, r##"{"type": "array", "items": {"$ref": "#"}}"##), &[])
            .unwrap();
    finds(&arrays, nested(256, "[", "1", "]"), "/0/0*[type]");
    finds(&arrays, nested(9_000, "[", "", "]"), "*[validation-limit]");
}

#[test]
fn loops_and_long_chains_of_references_end() {
    finds(&compile(r##"{"$ref": "#", "type": "object"}"##, &[]).unwrap(), "[]", "*[type]*");
    finds(&compile(&definitions(10_000, "NEXT", r#"{"type": "object"}"#), &[]).unwrap(), "[]", "*[type]");
    rejected(&nested(5_000, r#"{"not":"#, "{}", "}"), &[], "*[schema-limit]");
}

#[test]
fn exponential_references_end() {
    for link in [r#"{"allOf": [NEXT, NEXT]}"#, r#"{"anyOf": [NEXT, NEXT], "unevaluatedProperties": false}"#] {
        for last in ["false", r##"{"type": "array", "$ref": "#"}"##] {
            assert!(!report(&compile(&definitions(60, link, last), &[]).unwrap(), r#"{"a": 1}"#).unwrap().is_valid());
        }
    }
}

#[test]
fn endless_schematron_rules_end() {
    for test in [
        "every $n in 1 to 1000000000000 satisfies $n + count(*) > 0",
        "let $f := function($f) { 1 + $f($f) } return $f($f)",
    ] {
        let found = report(&compile(&asserting("xslt3", "a", test), &[]).unwrap(), "<a/>").unwrap();
        assert_like(&found.violations[0].to_string(), "/: validation did not finish*[validation-limit]");
    }
    let rules = chain(60, "<rule abstract='true' id='THIS'><extends rule='NEXT'/><extends rule='NEXT'/></rule>");
    let pattern = format!(
        "<pattern>{rules}<rule abstract='true' id='n60'/><rule context='a'><extends rule='n0'/></rule></pattern>"
    );
    rejected(&sch("xslt", &pattern), &[], "*[schema-limit]");
    rejected(&asserting("xslt", "a", &nested(50_000, "(", "1", ")")), &[], "*nested*");
}

#[test]
fn an_endless_series_of_documents_is_rejected() {
    // JSON Schemas are gathered level by level, so a tree reaches the limit much sooner than a chain.
    let json =
        if is_long_run() { r#"{"$ref": "NEXT"}"# } else { r#"{"allOf": [{"$ref": "NEXTa"}, {"$ref": "NEXTb"}]}"# };
    for (language, text) in [
        (Language::XmlSchema, xsd("<xs:include schemaLocation='NEXT'/>")),
        (Language::JsonSchema, json.to_owned()),
        (Language::Schematron, sch("xslt", "<include href='NEXT'/>")),
    ] {
        let mut names = 1_u32..;
        let mut load = |_: &str| Ok(text.replace("NEXT", &names.next().unwrap().to_string()).into_bytes());
        assert_eq!(
            Bundle::gather(Roots::default().with(language, "test:///0"), &mut load).unwrap_err().code,
            "schema-limit"
        );
    }
}
