//! XML Schema: reports, imports and invalid schemas.

use crate::support::{ORDER, ORDER_XSD, compile, finds, rejected, report, xsd};

#[test]
fn a_violation_names_its_path_line_and_reason() {
    let orders = compile(ORDER_XSD, &[]).unwrap();
    for (from, to, expected) in [
        (">10<", ">1<!-- <a> --><![CDATA[0]]><", ""),
        (">10<", ">ten<", "/order/item[2]/quantity (line 6): *ten*]"),
        ("B-2", "b", "/order/item[2]/@sku (line 6): *[cvc-pattern-valid]"),
        ("B-2", "A-1", "/order/item[2] (line 6): *[cvc-identity*]"),
        (" id=\"o1\"", "", "/order (line 1): *'id'*]"),
        ("<name>Acme</name>", "", "/order/customer (line 2): Element 'customer' is incomplete; expected 'name' [*]"),
        (
            "<note ",
            "<memo/><note ",
            "/order/memo (line 4): Element 'memo' is not allowed here; expected 'item' or 'note' [*]",
        ),
        ("<note ", "<note xmlns='' ", "/order/note (line 4): *'note' in the namespace urn:orders [*"),
        (
            "urn:orders",
            "urn:other",
            "/order (line 1): Element 'order' is not declared in the namespace urn:other [cvc-elt.1]",
        ),
        ("</name>", "</name><name/>", "/order/customer/name[2] (line 2): Element 'name' is not allowed here [*]"),
        ("<placed>", "\u{a0}<placed>", "/order (line 1): *]"),
        ("\"company\"", "\"p:company\" xmlns:p='urn:orders'", ""),
        (" id=", " xsi:schemaLocation='urn:orders other.xsd' id=", ""),
    ] {
        finds(&orders, ORDER.replace(from, to), expected);
    }
    assert!(report(&orders, &ORDER[..200]).is_none());
    finds(&orders, "{}", "/: the document is JSON, but the schema requires XML [document-format]");
}

#[test]
fn xsi_type_does_not_make_an_undeclared_root_element_valid() {
    let any = "<a xmlns:xsi='http://www.w3.org/2001/XMLSchema-instance' xmlns:xs='http://www.w3.org/2001/XMLSchema' xsi:type='xs:anyType'/>";
    finds(&compile(ORDER_XSD, &[]).unwrap(), any, "/a (line 1): *[cvc-elt.1]");
}

#[test]
fn patterns_have_the_syntax_and_meaning_of_xml_schema() {
    for (pattern, good, bad) in [
        ("a|b", "b", "ax"),
        ("^a$", "^a$", "a"),
        ("[a-z-[aeiou]]", "b", "e"),
        (r"\p{IsBasicLatin}+", "a", "é"),
        (r"\i\c+", "éé", "1a"),
        (r"\p{Lu}\s", "ẞ ", "A\u{a0}"),
    ] {
        let facet = format!("<xs:restriction base='xs:string'><xs:pattern value='{pattern}'/></xs:restriction>");
        let validator =
            compile(&xsd(&format!("<xs:element name='a'><xs:simpleType>{facet}</xs:simpleType></xs:element>")), &[])
                .unwrap();
        finds(&validator, format!("<a>{good}</a>"), "");
        finds(&validator, format!("<a>{bad}</a>"), &format!("*'{pattern}' [cvc-pattern-valid]"));
    }
}

#[test]
fn entities_and_attribute_defaults_count_in_schemas_and_documents() {
    let element = "<xs:element name='a'><xs:complexType><xs:sequence><xs:element name='b' type='&t;'/></xs:sequence>\
        <xs:attribute name='c' use='required'/><xs:attribute name='r' type='xs:IDREF'/></xs:complexType></xs:element>";
    let validator = compile(&format!("<!DOCTYPE xs:schema [<!ENTITY t 'xs:int'>]>{}", xsd(element)), &[]).unwrap();
    let doctype =
        "<!DOCTYPE a [<!-- ' --><!ATTLIST a c CDATA 'x'><!ENTITY good '<b>1</b>'><!ENTITY bad '<b>x</b>'>]>\n";
    finds(&validator, format!("{doctype}<a>&good;</a>"), "");
    finds(&validator, format!("{doctype}<a>&bad;</a>"), "/a/b: *]");
    finds(&validator, format!("{doctype}<a r='x'>\n<b>1</b></a>"), "/a/@r (line 2): *[cvc-id.1]");
}

#[test]
fn circular_inclusions_are_read_once() {
    let main = xsd("<xs:include schemaLocation='my parts\\t.xsd'/><xs:element name='a' type='t'/>");
    let part = xsd(
        "<xs:include schemaLocation='../main'/><xs:simpleType name='t'><xs:list itemType='xs:int'/></xs:simpleType>",
    );
    finds(&compile(&main, &[("my%20parts/t.xsd", &part)]).unwrap(), "<a>1 x</a>", "/a (line 1): *]");
}

#[test]
fn an_import_from_the_web_needs_a_stored_or_built_in_schema() {
    let web = "\n<xs:import namespace='urn:orders' schemaLocation='http://example.invalid/order.xsd'/>";
    rejected(
        &xsd(web),
        &[],
        "main, line 2: http://example.invalid/order.xsd is outside*store a copy*[schema-unavailable]",
    );
    let main = xsd("<xs:include schemaLocation='vendor'/><xs:import namespace='urn:orders' schemaLocation='copy'/>");
    finds(&compile(&main, &[("vendor", &xsd(web)), ("copy", ORDER_XSD)]).unwrap(), ORDER, "");
    for location in ["", "schemaLocation='xml.xsd'", "schemaLocation='http://example.invalid/xml.xsd'"] {
        let main = xsd(&format!(
            "<xs:import namespace='http://www.w3.org/XML/1998/namespace' {location}/>\
             <xs:import namespace='http://www.w3.org/1999/xlink'/>\
             <xs:element name='a'><xs:complexType><xs:attribute ref='xml:lang'/></xs:complexType></xs:element>"
        ));
        finds(&compile(&main, &[]).unwrap(), "<a xml:lang='en-GB'/>", "");
    }
}

#[test]
fn a_schema_cannot_read_a_file() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/order.xsd");
    for location in [path.to_owned(), format!("file://{path}")] {
        rejected(
            &xsd(&format!("<xs:import namespace='urn:orders' schemaLocation='{location}'/>")),
            &[],
            "*[schema-unavailable]",
        );
    }
}

#[test]
fn an_invalid_schema_is_rejected_with_module_line_and_code() {
    let main = xsd("<xs:include schemaLocation='part'/>");
    rejected(&main, &[], "main, line 1: cannot read part: it does not exist [schema-unavailable]");
    for (part, expected) in [
        ("<xs:element name='a' type='missing'/>", "*missing*[src-resolve]"),
        ("<xs:element name='a'>", "*[schema-malformed]"),
        ("<xs:elemnt name='a'/>", "*elemnt*"),
        ("<xs:complexType name='t'><xs:assert test='a'/></xs:complexType>", "*Schematron*[schema-unsupported]"),
        (
            "<xs:simpleType name='t'><xs:restriction base='xs:string'><xs:pattern value='('/></xs:restriction></xs:simpleType>",
            "*pattern*",
        ),
    ] {
        rejected(&main, &[("part", &xsd(&format!("\n\n\n{part}")))], &format!("part, line 4: {expected}"));
    }
}

#[test]
fn threads_share_a_validator() {
    let orders = compile(ORDER_XSD, &[]).unwrap();
    for _ in 0..2 {
        std::thread::scope(|scope| (0..8).for_each(|_| drop(scope.spawn(|| finds(&orders, ORDER, "")))));
    }
}

#[test]
fn a_restriction_that_the_library_cannot_prove_is_accepted_and_enforced() {
    let schema = |attribute: &str| {
        xsd(&format!(
            "<xs:element name='r'/><xs:complexType name='base'><xs:sequence><xs:element ref='r' minOccurs='0'/>\
             <xs:element name='n' type='xs:int'/><xs:element name='d' type='xs:date'/></xs:sequence>\
             <xs:attribute name='id'/></xs:complexType>\
             <xs:element name='a'><xs:complexType><xs:complexContent><xs:restriction base='base'><xs:sequence>\
             <xs:element name='n' type='xs:byte'/><xs:element name='d' type='xs:date'/></xs:sequence>\
             {attribute}</xs:restriction></xs:complexContent></xs:complexType></xs:element>"
        ))
    };
    let validator = compile(&schema(""), &[]).unwrap();
    finds(&validator, "<a id='1'><n>1</n><d>2026-01-01</d></a>", "");
    finds(&validator, "<a><n>300</n><d>2026-01-01</d></a>", "/a/n *");
    finds(&validator, "<a><r/><n>1</n><d>2026-01-01</d></a>", "/a/r *");
    rejected(&schema("<xs:attribute name='added'/>"), &[], "*added*[derivation-ok-restriction]");
}
