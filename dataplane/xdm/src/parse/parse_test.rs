//! Compares the parser with another implementation, and tests its bounds.

use crate::parse::{ParseOptions, parse_xml};
use crate::tree::{NodeKind, Tree};
use proptest::prelude::*;
use std::fmt::Write as _;

fn refusal(document: &str) -> String {
    parse_xml(document.as_bytes(), &ParseOptions::default()).expect_err("it is refused").message
}

#[test]
fn a_text_without_an_element_is_refused_with_what_it_is() {
    for (text, why, is_no_document) in [
        ("", "the input is empty", true),
        ("\u{FEFF}", "the input is empty", true),
        (" \r\n\t", "only whitespace", true),
        ("<?xml version='1.0'?><!-- a --><!DOCTYPE a>", "has no root element", false),
        ("\n```xml\n<a/>\n```", "the input begins with \"```xml\"", true),
        ("<!-- a -->b", "expected the root element", false),
    ] {
        let error = parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap_err();
        assert!(error.message.contains(why) && error.is_no_document == is_no_document, "{text:?}: {error}");
    }
}

/// An element for random documents. It may bind prefixes.
#[derive(Clone, Debug)]
struct Element {
    declared: Vec<(u8, u8)>,
    prefix: u8,
    attribute: Option<u8>,
    content: Vec<Element>,
}

fn element() -> impl Strategy<Value = Element> {
    let declared = prop::collection::vec((0_u8..4, 1_u8..4), 0..3);
    let own = (declared, 0_u8..4, prop::option::of(0_u8..4)).boxed();
    let leaf = own.clone().prop_map(|(declared, prefix, attribute)| Element {
        declared,
        prefix,
        attribute,
        content: Vec::new(),
    });
    leaf.prop_recursive(6, 60, 5, move |inner| {
        (own.clone(), prop::collection::vec(inner, 0..5)).prop_map(|((declared, prefix, attribute), content)| Element {
            declared,
            prefix,
            attribute,
            content,
        })
    })
}

/// A name with one of a few prefixes; 0 stands for none.
fn prefixed(prefix: u8, local: &str) -> String {
    if prefix == 0 { local.to_owned() } else { format!("p{prefix}:{local}") }
}

fn write(element: &Element, out: &mut String) {
    let name = prefixed(element.prefix, "e");
    write!(out, "<{name}").unwrap();
    for (at, (prefix, uri)) in element.declared.iter().enumerate() {
        if element.declared[..at].iter().all(|(other, _)| other != prefix) {
            let declared = if *prefix == 0 { "xmlns".to_owned() } else { format!("xmlns:p{prefix}") };
            write!(out, " {declared}='u{uri}'").unwrap();
        }
    }
    if let Some(prefix) = element.attribute {
        write!(out, " {}='v'", prefixed(prefix, "a")).unwrap();
    }
    out.push('>');
    element.content.iter().for_each(|inner| write(inner, out));
    write!(out, "</{name}>").unwrap();
}

/// Namespace and local part of every element and attribute, in document order.
fn names(tree: &Tree) -> Vec<(String, String)> {
    let named = (0..tree.len()).filter(|row| matches!(tree.kind(*row), NodeKind::Element | NodeKind::Attribute));
    named
        .map(|row| tree.names().get(tree.name_id(row)).unwrap())
        .map(|name| (name.uri.to_string(), name.local.to_string()))
        .collect()
}

fn names_by_another_parser(document: &str) -> Vec<(String, String)> {
    let document = roxmltree::Document::parse(document).unwrap();
    let mut found = Vec::new();
    for node in document.descendants().filter(roxmltree::Node::is_element) {
        let name = node.tag_name();
        found.push((name.namespace().unwrap_or_default().to_owned(), name.name().to_owned()));
        for attribute in node.attributes() {
            found.push((attribute.namespace().unwrap_or_default().to_owned(), attribute.name().to_owned()));
        }
    }
    found
}

proptest! {
    #[test]
    fn names_are_resolved_as_by_another_parser(element in element()) {
        let mut text = String::new();
        write(&element, &mut text);
        let document = format!("<r xmlns:p1='u1' xmlns:p2='u2' xmlns:p3='u3'>{text}{text}</r>");
        let tree = parse_xml(document.as_bytes(), &ParseOptions::default()).unwrap();
        prop_assert_eq!(names(&tree), names_by_another_parser(&document));
    }
}

#[test]
fn duplicate_attributes_are_found_among_few_and_many() {
    for count in [0, 14, 15, 16, 17, 3_000] {
        let attributes: String = (0..count).map(|n| format!(" a{n}=''")).collect();
        let document = |more: &str| format!("<e xmlns:p='u' xmlns:q='u' b=''{attributes}{more}/>");
        parse_xml(document(" p:b='' q:c=''").as_bytes(), &ParseOptions::default()).unwrap();
        assert_eq!(refusal(&document(" b=''")), "duplicate attribute b in <e>", "{count}");
        assert_eq!(refusal(&document(" p:b='' q:b=''")), "duplicate attribute Q{u}b in <e>", "{count}");
        let prefixed: String = (0..count).map(|n| format!(" p:a{n}=''")).collect();
        let document = format!("<e xmlns:p='u' xmlns:q='u' p:b=''{prefixed} q:b=''/>");
        assert_eq!(refusal(&document), "duplicate attribute Q{u}b in <e>", "{count}");
    }
}

#[test]
fn attribute_defaults_are_added_where_missing() {
    for count in [1, 15, 16, 2_000] {
        let declared: String = (0..count).map(|n| format!(" a{n} CDATA '{n}'")).collect();
        let written: String = (0..count).step_by(2).map(|n| format!(" a{n}='w'")).collect();
        let document = format!("<!DOCTYPE e [<!ATTLIST e{declared}>]><e{written}/>");
        let tree = parse_xml(document.as_bytes(), &ParseOptions::default()).unwrap();
        let attributes = (0..tree.len()).filter(|row| tree.kind(*row) == NodeKind::Attribute);
        let values: Vec<&str> = attributes.map(|row| tree.string_value(row)).collect();
        assert_eq!(values.len(), count);
        assert_eq!(values.iter().filter(|value| **value == "w").count(), count.div_ceil(2));
    }
}

/// No feature of XML may take time that grows with the square of its repetitions.
#[test]
fn wide_documents_are_read_or_refused_at_once() {
    let declarations: String = (0..999).map(|n| format!(" xmlns:p{n}='u{n}'")).collect();
    let inner = "<p0:a/>".repeat(100_000);
    let document = format!("<e{declarations}>{inner}</e>");
    assert_eq!(parse_xml(document.as_bytes(), &ParseOptions::default()).unwrap().len(), 100_002);
    let document = format!("<e{declarations}><f xmlns:q='u'/></e>");
    assert_eq!(refusal(&document), "more than 1000 namespace declarations are in scope for <f>");
    let attributes: String = (0..10_001).map(|n| format!(" a{n}=''")).collect();
    assert_eq!(refusal(&format!("<e{attributes}/>")), "<e> has more than 10000 attributes");
    // Ontologies write each URI with an entity.
    let uri = "http://www.w3.org/2002/07/owl#";
    let uris = "<a r='&owl;Class'/>".repeat(100_000);
    let document = format!("<!DOCTYPE e [<!ENTITY owl '{uri}'>]><e>{uris}</e>");
    parse_xml(document.as_bytes(), &ParseOptions::default()).unwrap();
}
