//! Catalogs map the web addresses in every schema language to stored documents.

use crate::support::{HOME, ORDER, ORDER_XSD, catalog, compile, finds, gather, rejected, rng, sch, xsd};
use phoenixmldb_schema::{Bundle, Language, Roots};

const GRAMMAR: &str = "start = element a { empty }";

fn including() -> String {
    rng("<include href='http://w.invalid/v1/part'/>")
}

#[test]
fn every_language_finds_its_copy_or_shows_the_entry_to_add() {
    let address = "http://w.invalid/v1/part";
    let entry = format!("<uri name=\"{address}\" uri=\"part\"/>");
    let rules = sch("xslt2", "<pattern><rule context='b'><report test='.'/></rule></pattern>");
    for (main, part, document, expected) in [
        (including(), GRAMMAR, "<b/>", "*[unexpected-element]"),
        (xsd(&format!("<xs:import namespace='urn:orders' schemaLocation='{address}'/>")), ORDER_XSD, ORDER, ""),
        (xsd(&format!("<xs:include schemaLocation='{address}'/>")), &xsd("<xs:element name='a'/>"), "<a/>", ""),
        (sch("xslt2", &format!("<include href='{address}'/>")), &rules, "<b/>", "*[report]"),
        (format!("{{\"$ref\": \"{address}\"}}"), "{\"type\": \"array\"}", "{}", "*[type]"),
    ] {
        rejected(&main, &[("catalog.xml", "<products>")], &format!("*{entry}*[schema-unavailable]"));
        let catalog = catalog(&format!("<group xml:base='copies/'>{entry}</group>"));
        let others = [("catalog.xml", catalog.as_str()), ("copies/part", part)];
        finds(&compile(&main, &others).unwrap(), document, expected);
    }
}

#[test]
fn the_most_specific_entry_of_the_nearest_catalog_wins() {
    let wrong = "<rewriteURI uriStartString='http://' rewritePrefix='wrong/'/>";
    let further = catalog("<uriSuffix uriSuffix='/part' uri='../copies/part'/>");
    for entries in [
        format!("{wrong}<system systemId='http://w.invalid/v1/part' uri='../copies/part'/>"),
        format!("{wrong}<rewriteSystem systemIdStartString='http://w.invalid/v1/' rewritePrefix='/s/copies/'/>"),
        "<nextCatalog catalog='missing'/><other xmlns='urn:x'/><nextCatalog catalog='further'/>".to_owned(),
        "<delegateURI uriStartString='http://w' catalog='further'/>".to_owned(),
    ] {
        let others: [(&str, &str); 5] = [
            ("catalog.xml", &catalog(wrong)),
            ("in/catalog.xml", &catalog(&entries)),
            ("in/further", &further),
            ("in/deep/module", &including()),
            ("copies/part", GRAMMAR),
        ];
        finds(&compile(&rng("<include href='in/deep/module'/>"), &others).unwrap(), "<a/>", "");
    }
}

#[test]
fn a_bad_catalog_is_rejected_only_when_it_is_needed() {
    for (entries, expected) in [
        ("\n<uri", "catalog.xml, line 2: *"),
        ("\n<uri name='a'/>", "catalog.xml, line 2: <uri> needs the attribute uri*"),
        ("\n<rewriteUri/>", "catalog.xml, line 2: <rewriteUri> is not an entry*"),
        ("\n<nextCatalog catalog='./catalog.xml'/>", "catalog.xml, line 2: *circular*"),
        ("<nextCatalog catalog='http://w.invalid/catalog.xml'/>", "*outside the database*"),
        ("<uriSuffix uriSuffix='part' uri='file:///part'/>", "*outside the database*"),
    ] {
        let others: [(&str, &str); 1] = [("catalog.xml", &catalog(entries))];
        rejected(&including(), &others, expected);
        let bundle = gather(Roots::default(), ORDER_XSD.as_bytes(), &others).unwrap();
        assert!(bundle.sources().keys().eq([&format!("{HOME}main")]));
    }
}

#[test]
fn a_neighbor_replaces_the_built_in_schema_of_another_publisher() {
    let xlink = "http://www.w3.org/1999/xlink";
    let main = xsd(&format!(
        "<xs:import namespace='{xlink}' schemaLocation='http://w.invalid/xlink.xsd'/>\
         <xs:element name='a'><xs:complexType><xs:attributeGroup xmlns:l='{xlink}' ref='l:own'/></xs:complexType></xs:element>"
    ));
    let copy = xsd("<xs:attributeGroup name='own'/>");
    rejected(&main, &[("xlink.xsd", &copy)], "*[src-resolve]");
    let copy = copy.replacen('>', &format!(" targetNamespace='{xlink}'>"), 1);
    finds(&compile(&main, &[("xlink.xsd", &copy)]).unwrap(), "<a/>", "");
}

#[test]
fn a_relative_name_that_does_not_exist_is_looked_up_too() {
    let main = rng("<include href='base.rng'/>");
    let base = rng("<start><element name='a'><empty/></element></start>");
    let entries = catalog("<uri name='base.rng' uri='std/base.rng'/>");
    let others = [("catalog.xml", entries.as_str()), ("std/base.rng", &base)];
    finds(&compile(&main, &others).unwrap(), "<a/>", "");
}

#[test]
fn an_optional_reference_survives_any_catalog() {
    let xlink = xsd("<xs:import namespace='http://www.w3.org/1999/xlink' schemaLocation='http://w.invalid/x.xsd'/>");
    let test = "doc-available('http://w.invalid/a.xml')";
    let rules = sch("xslt2", &format!("<pattern><rule context='a'><report test=\"{test}\"/></rule></pattern>"));
    for unrelated in [catalog("<uri"), catalog(""), catalog(&" ".repeat(17 << 20))] {
        for main in [&xlink, &rules] {
            let bundle = gather(Roots::default(), main.as_bytes(), &[("catalog.xml", &unrelated)]).unwrap();
            assert_eq!(bundle.sources().len(), 1);
        }
    }
}

#[test]
fn catalogs_and_neighbors_are_fetched_once() {
    let main = xsd("<xs:include schemaLocation='urn:part'/>\
         <xs:import namespace='urn:orders' schemaLocation='http://w.invalid/order.xsd'/>");
    let mut unread = std::collections::HashMap::from([
        ("main", main),
        ("catalog.xml", catalog("<uri name='urn:part' uri='part'/>")),
        ("part", xsd("")),
        ("order.xsd", ORDER_XSD.to_owned()),
    ]);
    let mut load = |uri: &str| Ok(unread.remove(uri.trim_start_matches(HOME)).ok_or("already fetched")?.into_bytes());
    let roots = Roots::default().with(Language::XmlSchema, &format!("{HOME}main"));
    assert_eq!(Bundle::gather(roots, &mut load).unwrap().sources().len(), 4);
}
