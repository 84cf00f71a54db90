//! Compiles schemas from texts and files, and shows their verdicts.

use phoenixmldb_schema::{Bundle, Context, Language, Report, Roots, SchemaError, Validator};
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::{Node, ParseOptions};
use std::io::Write;
use std::path::Path;

pub(crate) const HOME: &str = "phoenixmldb:///s/";
pub(crate) const ORDER: &str = include_str!("data/order.xml");
pub(crate) const ORDER_XSD: &str = include_str!("data/order.xsd");
pub(crate) const ORDER_JSON: &str = include_str!("data/order.json");
pub(crate) const ORDER_SCH: &str = include_str!("data/order.sch");
pub(crate) const PLAY: &str = include_str!("data/play.xml");
pub(crate) const PLAY_RNC: &str = include_str!("data/play.rnc");

pub(crate) fn rng(content: &str) -> String {
    format!("<grammar xmlns='http://relaxng.org/ns/structure/1.0'>{content}</grammar>")
}

pub(crate) fn catalog(entries: &str) -> String {
    format!("<catalog xmlns='urn:oasis:names:tc:entity:xmlns:xml:catalog'>{entries}</catalog>")
}

pub(crate) fn xsd(content: &str) -> String {
    format!("<xs:schema xmlns:xs='http://www.w3.org/2001/XMLSchema'>{content}</xs:schema>")
}

pub(crate) fn sch(binding: &str, content: &str) -> String {
    format!("<schema xmlns='http://purl.oclc.org/dsdl/schematron' queryBinding='{binding}'>{content}</schema>")
}

/// Adds `main` to the roots. `others` are the documents beside it, by name.
pub(crate) fn gather(roots: Roots, main: &[u8], others: &[(&str, &str)]) -> Result<Bundle, SchemaError> {
    let uri = format!("{HOME}main");
    Bundle::gather(roots.with(Language::of(&uri, main)?, &uri), &mut |wanted| {
        assert!(wanted.starts_with("phoenixmldb:"), "{wanted}");
        let other =
            others.iter().find(|(name, _)| wanted.strip_prefix(HOME) == Some(name)).map(|(_, text)| text.as_bytes());
        Ok(if wanted == uri { main } else { other.ok_or("it does not exist")? }.to_vec())
    })
}

pub(crate) fn compile(main: &str, others: &[(&str, &str)]) -> Result<Validator, SchemaError> {
    Validator::compile(&gather(Roots::default(), main.as_bytes(), others)?)
}

/// Errors name the text as `main.rnc`.
pub(crate) fn compile_compact(main: &str, others: &[(&str, &str)]) -> Result<Validator, SchemaError> {
    compile(&rng("<start><externalRef href='main.rnc'/></start>"), &[&[("main.rnc", main)], others].concat())
}

pub(crate) fn compile_file(path: &Path) -> Result<Validator, SchemaError> {
    let roots = Roots::default().with(Language::XmlSchema, &format!("test://{}", path.display()));
    let mut read =
        |uri: &str| std::fs::read(uri["test://".len()..].replace("%20", " ")).map_err(|error| error.to_string());
    Validator::compile(&Bundle::gather(roots, &mut read)?)
}

/// Asserts that a schema is rejected. `*` in `expected` stands for any text.
#[track_caller]
pub(crate) fn rejected(main: &str, others: &[(&str, &str)], expected: &str) {
    let error = compile(main, others).err().map_or("accepted".to_owned(), |error| error.to_string());
    assert_like(&error.replace(HOME, ""), expected);
}

#[track_caller]
pub(crate) fn assert_like(text: &str, expected: &str) {
    let mut parts = expected.split('*');
    let rest = text.strip_prefix(parts.next().unwrap());
    let rest = rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)));
    assert!(
        rest.is_some_and(|rest| rest.is_empty() || expected.ends_with('*')),
        "\n   found: {text}\nexpected: {expected}"
    );
}

pub(crate) fn context() -> Context {
    Context::at(Moment::DEFAULT)
}

/// `None` if the document is not well-formed.
pub(crate) fn report(validator: &Validator, document: impl AsRef<[u8]>) -> Option<Report> {
    validator.validate_text(document.as_ref(), &ParseOptions::default(), &context()).ok()
}

/// Asserts the violations of a document, one a line, and that its tree has the same.
#[track_caller]
pub(crate) fn finds(validator: &Validator, document: impl AsRef<[u8]>, expected: &str) {
    let mut found = report(validator, &document).unwrap().violations;
    assert_like(&found.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"), expected);
    found.iter_mut().for_each(|violation| violation.line = None);
    let tree = parse_document(document.as_ref(), &ParseOptions::default()).unwrap();
    assert_eq!(validator.validate_node(&Node::root_of(&tree), &context()).violations, found);
}

/// Writes directly to the terminal, because the test harness hides the output of tests that pass.
pub(crate) fn loud(text: &str) {
    std::io::stderr().write_all(format!("\n{text}\n").as_bytes()).unwrap();
}
