//! The checks that can be left out.

use crate::support::{HOME, assert_like, finds, rng, xsd};
use phoenixmldb_schema::{Bundle, Check, Language, Roots, SchemaError, Validator};

fn gather(name: &str, text: &str, ignored: &[&str]) -> Bundle {
    let uri = format!("{HOME}{name}");
    let roots = Roots { ignored: Check::named(ignored.iter().copied()).unwrap(), ..Roots::default() };
    Bundle::gather(roots.with(Language::XmlSchema, &uri), &mut |_| Ok(text.into())).unwrap()
}

fn compile(name: &str, text: &str, ignored: &[&str]) -> Result<Validator, SchemaError> {
    Validator::compile(&gather(name, text, ignored))
}

#[test]
fn the_checks_of_ids_can_be_ignored_in_every_language() {
    let attributes = "<xs:attribute name='id' type='xs:ID'/><xs:attribute name='to' type='xs:IDREF'/>";
    let children = "<xs:sequence><xs:element ref='a' minOccurs='0' maxOccurs='unbounded'/></xs:sequence>";
    for (name, text) in [
        ("a.dtd", "<!ELEMENT a (a*)><!ATTLIST a id ID #IMPLIED to IDREF #IMPLIED>".to_owned()),
        ("a.rnc", "start = a  a = element a { attribute id { xsd:ID }?, attribute to { xsd:IDREF }?, a* }".to_owned()),
        (
            "a.xsd",
            xsd(&format!("<xs:element name='a'><xs:complexType>{children}{attributes}</xs:complexType></xs:element>")),
        ),
    ] {
        // More than a report holds, so that ignored violations cannot hide the last one.
        let repeated = format!("<a>{}<a other=''/></a>", "<a id='x'/>".repeat(30));
        finds(&compile(name, &text, &[]).unwrap(), "<a to='x'/>", "*ignore the check missing-id*");
        finds(&compile(name, &text, &["missing-id"]).unwrap(), "<a to='x'/>", "");
        finds(&compile(name, &text, &["missing-id"]).unwrap(), "<a id='x'><a id='x'/></a>", "/a/a*");
        finds(&compile(name, &text, &["duplicate-id"]).unwrap(), &repeated, "/a/a[31]*other*");
        assert_ne!(gather(name, &text, &[]).digest(), gather(name, &text, &["missing-id"]).digest());
    }
}

#[test]
fn a_grammar_with_a_broken_rule_says_how_to_use_it() {
    let rule =
        "<pattern xmlns='http://purl.oclc.org/dsdl/schematron'><rule context='a'><assert test='('/></rule></pattern>";
    let grammar = rng(&format!("<start><element name='a'><empty/>{rule}</element></start>"));
    assert_like(&compile("g.rng", &grammar, &[]).err().unwrap().to_string(), "*ignore the check embedded-rules*");
    finds(&compile("g.rng", &grammar, &["embedded-rules"]).unwrap(), "<a/>", "");
    assert_like(&Check::named(["ids"]).unwrap_err(), "\"ids\" is not a check*duplicate-id, embedded-rules, missing-id");
}
