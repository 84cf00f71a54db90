//! DTDs.

use crate::support::{HOME, assert_like, catalog, finds};
use phoenixmldb_schema::{Bundle, Language, Roots, SchemaError, Validator};

const ARTICLE_DTD: &str = include_str!("data/article.dtd");
const ARTICLE: &str = include_str!("data/article.xml");

fn compile(dtd: &str, others: &[(&str, &str)]) -> Result<Validator, SchemaError> {
    let uri = format!("{HOME}main.dtd");
    let roots = Roots::default().with(Language::of(&uri, dtd.as_bytes())?, &uri);
    let files = [&[("main.dtd", dtd)], others].concat();
    let bundle = Bundle::gather(roots, &mut |wanted| {
        let file = files.iter().find(|(name, _)| wanted.strip_prefix(HOME) == Some(name));
        Ok(file.ok_or("it does not exist")?.1.into())
    })?;
    Validator::compile(&bundle)
}

#[test]
fn each_mistake_is_reported_once_with_its_place_and_the_alternatives() {
    let validator = compile(ARTICLE_DTD, &[]).unwrap();
    finds(&validator, ARTICLE, "");
    for (old, new, expected) in [
        (
            "<author>First",
            "<editor/><author>First",
            "/article/author*Element 'author' is not allowed here; expected 'back', 'sec' or the end of 'article'*",
        ),
        ("<p>None.</p>", "", "/article/sec/sec*Element 'sec' is incomplete; expected 'graphic' or 'p'*"),
        ("<p>None.</p>", "<para/>", "/article/sec/sec/para*Element 'para' is not declared; expected 'p' or 'graphic'*"),
        ("<p>None.</p>", "<p/>text", "*Text is not allowed here*"),
        ("a\"/>", "a\"><!----></xref>", "*A comment is not allowed here; expected the end of 'xref'*"),
        (" status=\"final\"", "", "*lacks an attribute; expected 'status'*"),
        ("\"final\"", "' Final '", "/article/@status*expected 'final' or 'draft'*"),
        ("1.0", "1", "/article/@version*expected \"1.0\"*"),
        ("id=\"s2\"", "id='s1'", "*An earlier element has the ID \"s1\"*"),
        ("s2 a", "s3", "*No element has the ID \"s3\"; *ignore the check missing-id*"),
        ("format=", "entity='other' format=", "*expected a declared unparsed entity*"),
        ("<back>", "<back xmlns='urn:x'>", "*Attribute 'xmlns' is not allowed here*"),
        ("<back>", "<back xmlns:unused='urn:x'>", "*Attribute 'xmlns:unused' is not allowed here*"),
    ] {
        assert!(ARTICLE.contains(old), "{old}");
        finds(&validator, ARTICLE.replacen(old, new, 1), expected);
    }
    finds(&validator, ARTICLE.replace("format=", "entity='logo' format=").replace("\"final\"", "' final '"), "");
}

#[test]
fn modules_are_found_by_their_path_or_through_a_catalog() {
    let main = "<!ENTITY % a SYSTEM 'parts/a.mod'>%a;<!ENTITY % b PUBLIC '-//X//B' 'elsewhere/b.mod'>%b;";
    let entries = catalog("<public publicId='-//X//B' uri='parts/b.mod'/>");
    let files = [("parts/a.mod", "<!ELEMENT a (b)>"), ("parts/b.mod", "<!ELEMENT b EMPTY>"), ("catalog.xml", &entries)];
    finds(&compile(main, &files).unwrap(), "<a><b/></a>", "");
    assert_like(
        &compile(main, &files[..2]).err().unwrap().to_string(),
        "*elsewhere/b.mod: it does not exist [schema-unavailable]",
    );
}

#[test]
fn a_faulty_or_excessive_dtd_is_rejected_with_the_cause() {
    let level = |n: usize| format!("<!ENTITY % e{} '{}'>", n + 1, format!("%e{n};").repeat(10));
    for (dtd, expected) in [
        ("\n<!ELEMENT a (b, c | d)>".to_owned(), "*main.dtd, line 2: *must not mix*[schema-malformed]"),
        ("<!ENTITY e 'x'>".to_owned(), "*declares no element*"),
        ("<!ENTITY % m SYSTEM 'http://w.invalid/m'>%m;".to_owned(), "*outside the database*[schema-unavailable]"),
        (format!("<!ELEMENT a {}b{}>", "(".repeat(100_000), ")".repeat(100_000)), "*nested more than*[schema-limit]"),
        (format!("<!ELEMENT a (b{})>", ", b?".repeat(100_000)), "*more than 5000 parts*[schema-limit]"),
        (format!("<!ENTITY % e0 'xxxxxxxxxx'>{}", (0..12).map(level).collect::<String>()), "*expansion limit*"),
    ] {
        assert_like(&compile(&dtd, &[]).err().unwrap().to_string(), expected);
    }
}

#[test]
fn a_document_gets_the_entities_of_the_dtd_whichever_one_it_names() {
    let validator = compile(ARTICLE_DTD, &[]).unwrap();
    let applied =
        |text: &str| validator.with_dtd_applied(text.as_bytes()).unwrap().map(|it| String::from_utf8(it).unwrap());
    assert_like(&applied("<!DOCTYPE p SYSTEM '/opt/a.dtd'><p>&product;</p>").unwrap(), "<!DOCTYPE*<p>Kettle 3</p>*");
    assert_like(&applied("<!DOCTYPE p SYSTEM 'a' [<!ENTITY product 'own'>]><p>&product;</p>").unwrap(), "*<p>own</p>*");
    assert!(applied("<!DOCTYPE p SYSTEM 'a' [<!ENTITY e SYSTEM 'main.dtd'>]><p>&e;</p>").is_err());
}
