//! XML Schema accepts the same values of the built-in types as `cast as`.

use crate::support::{compile, finds, report, xsd};
use phoenixmldb_xdm::{Atomic, AtomicType};
use std::collections::BTreeSet;

/// Types, and values from which the tested ones are derived.
const SAMPLES: [(&str, &str); 16] = [
    ("string normalizedString token language Name NCName NMTOKEN ID ENTITY", "en-US a:b é1"),
    ("QName", "a1"),
    ("boolean", "true false 1"),
    ("decimal float double", "-1.5 1e10 INF NaN Infinity 0x1F"),
    ("integer nonNegativeInteger positiveInteger nonPositiveInteger negativeInteger", "0 10 -10"),
    ("long int short byte", "127 -128 32767 2147483647 9223372036854775807"),
    ("unsignedLong unsignedInt unsignedShort unsignedByte", "0 255 65535 4294967295 18446744073709551615"),
    ("duration", "P1Y2M3D -PT1H2M3.5S"),
    ("dateTime", "2024-02-29T23:59:59.5Z 2023-12-31T24:00:00-14:00"),
    ("date", "2024-02-29 2023-04-30+01:00"),
    ("time", "24:00:00 12:30:59.5Z"),
    ("gYear gYearMonth", "2024 2024-12Z"),
    ("gMonth gMonthDay gDay", "--12 --02-29 ---31Z"),
    ("hexBinary", "0aFF"),
    ("base64Binary", "YWJjZA== YWJ+/2U= YWJj"),
    ("anyURI", "a:/b%20c#d"),
];

/// The samples with one character inserted, replaced or removed.
fn variations(samples: &str) -> BTreeSet<String> {
    let mut values = BTreeSet::from([String::new()]);
    for sample in samples.split(' ') {
        for at in (0..=sample.len()).filter(|at| sample.is_char_boundary(*at)) {
            let (before, after) = sample.split_at(at);
            let rest: String = after.chars().skip(1).collect();
            for edit in ["", " ", "\n", "\u{a0}", "_", "+", "-", ".", ",", ":", "=", "%", "#", "0", "9", "٣", "e", "Z"]
            {
                values.extend([format!("{before}{edit}{after}"), format!("{before}{edit}{rest}")]);
            }
        }
    }
    values
}

#[test]
fn a_value_is_valid_exactly_if_it_can_be_cast() {
    let mut differences = Vec::new();
    for (names, samples) in SAMPLES {
        for name in names.split(' ') {
            let schema = xsd(&format!(
                "<xs:element name='plain' type='xs:{name}'/>
                 <xs:simpleType name='derived'><xs:restriction base='xs:{name}'/></xs:simpleType>
                 <xs:element name='union'><xs:simpleType><xs:union memberTypes='derived'/></xs:simpleType></xs:element>
                 <xs:element name='content'><xs:complexType>
                   <xs:simpleContent><xs:extension base='derived'/></xs:simpleContent>
                 </xs:complexType></xs:element>
                 <xs:element name='e'><xs:complexType><xs:attribute name='a' type='derived'/></xs:complexType></xs:element>"
            ));
            let validator = compile(&schema, &[]).unwrap();
            let target = AtomicType::from_local_name(name).unwrap();
            for (number, value) in variations(samples).into_iter().enumerate() {
                // Casts follow XML Schema 1.1, which has added this form.
                let expected = value != "+INF"
                    && Atomic::string(value.as_str())
                        .castable_as(target, &|prefix| prefix.is_empty().then(|| "".into()));
                let elements = ["plain", "union", "content"].map(|tag| format!("<{tag}>{value}</{tag}>"));
                let documents = elements.into_iter().chain([format!("<e a='{value}'/>")]);
                // An ordinary run tries each value in one of the four places, in turn.
                for document in documents.cycle().skip(number % 4).take(phoenixmldb_scale::drill_size(1, 4)) {
                    if report(&validator, &document).unwrap().is_valid() != expected {
                        differences.push(format!("{name}: {document:?}, castable: {expected}"));
                    }
                }
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn whitespace_is_ignored_only_within_base64() {
    let schema = xsd(
        "<xs:simpleType name='three'><xs:restriction base='xs:base64Binary'><xs:length value='3'/></xs:restriction></xs:simpleType>
         <xs:attribute name='global' type='three'/>
         <xs:attributeGroup name='g'><xs:attribute name='grouped' type='three'/><xs:attribute ref='global'/></xs:attributeGroup>
         <xs:complexType name='base'><xs:simpleContent>
           <xs:extension base='three'><xs:attributeGroup ref='g'/></xs:extension>
         </xs:simpleContent></xs:complexType>
         <xs:element name='a'><xs:complexType><xs:simpleContent><xs:extension base='base'/></xs:simpleContent></xs:complexType></xs:element>
         <xs:element name='list'><xs:simpleType><xs:list itemType='three'/></xs:simpleType></xs:element>
         <xs:element name='union'><xs:simpleType><xs:union memberTypes='xs:int three'/></xs:simpleType></xs:element>",
    );
    let validator = compile(&schema, &[]).unwrap();
    for (document, expected) in [
        ("<a grouped='YW Jj' global='YW&#10;Jj'>YW<!---->&#13;\n<!---->Jj</a>", ""),
        ("<a>YWJj\nYWJj</a>", "*[cvc-length-valid]"),
        ("<list>YWJj YWJj</list>", ""),
        ("<list>YW Jj</list>", "/list*"),
        ("<union>YW Jj</union>", ""),
        ("<union>1 2</union>", "/union*"),
    ] {
        finds(&validator, document, expected);
    }
}

#[test]
fn a_malformed_list_item_is_reported_with_its_type() {
    let schema =
        xsd("<xs:element name='a'><xs:simpleType><xs:list itemType='xs:integer'/></xs:simpleType></xs:element>");
    finds(&compile(&schema, &[]).unwrap(), "<a>1 1_000</a>", "*Invalid integer value '1_000' [cvc-datatype-valid]");
}

#[test]
fn schema_locations_in_a_document_are_ignored() {
    let validator = compile(&xsd("<xs:element name='a'/>"), &[]).unwrap();
    for hint in ["i:schemaLocation='a.xsd'", "i:schemaLocation='urn:a 100%'", "i:noNamespaceSchemaLocation='100%'"] {
        for rest in [format!("{hint}/>"), format!("><a {hint}/></a>")] {
            finds(&validator, format!("<a xmlns:i='http://www.w3.org/2001/XMLSchema-instance' {rest}"), "");
        }
    }
}
