//! RELAX NG in both syntaxes: violations, composition, errors in schemas, and limits.

use crate::support::{
    HOME, PLAY, PLAY_RNC, assert_like, compile, compile_compact, context, finds, gather, rejected, report, rng, sch,
};
use phoenixmldb_schema::{Context, Language, Roots, Validator};
use phoenixmldb_xdm::{ParseOptions, QueryBudget};

#[track_caller]
fn refused(compact: &str, expected: &str) {
    let error = compile_compact(compact, &[("part", "a = empty")])
        .err()
        .map_or("accepted".to_owned(), |error| error.to_string());
    assert_like(&error.replace(HOME, ""), expected);
}

#[test]
fn each_mistake_is_reported_once_with_what_was_expected() {
    let validator = compile_compact(PLAY_RNC, &[]).unwrap();
    finds(&validator, PLAY, "");
    for (from, to, expected) in [
        ("urn:plays", "urn:other", "/play (line 1): *expected 'play' in the namespace urn:plays [unexpected-element]"),
        (
            "title>",
            "titel>",
            "/play/titel (line 3): Element 'titel' is not allowed here; expected 'title' [unexpected-element]",
        ),
        (
            "comedy",
            "farce",
            "/play/genre (line 2): The value \"farce\" is invalid; expected 'comedy' or 'tragedy' [invalid-value]",
        ),
        ("Twelfth Night", " ", "/play/title (line 3): *of type token with minLength 1 [incomplete-element]"),
        (" n=\"2\"", "", "/play/act[2] (line 8): Element 'act' lacks an attribute; expected 'n' [missing-attribute]"),
        (" n=\"1\"", " n='1' m=''", "/play/act/@m (line 5): *expected 'lost' [unexpected-attribute]"),
        ("7 8", "7 x", "/play/act[2]/@lost (line 8): *expected a list with a value of type int [invalid-value]"),
        (
            " lost=\"7 8\"",
            "",
            "/play/act[2] (line 8): Element 'act' is incomplete; expected 'speech' [incomplete-element]",
        ),
        ("</act>", "x</act>", "/play/act (line 5): *expected 'speech' or the end of 'act' [unexpected-text]"),
        (
            "who=\"duke",
            "who=\"duke fool",
            "/play/act/speech/@who (line 6): No element has the ID \"fool\"; * [missing-id]",
        ),
        ("</role>", "</role><role xml:id='duke'/>", "/play/role[2]/@id (line 4): *[duplicate-id]"),
        ("n=\"2\"", "n='6'", "/play/act[2] (line 8): There is no act 6. [long]"),
    ] {
        finds(&validator, PLAY.replace(from, to), expected);
    }
    finds(&validator, "{}", "*requires XML [document-format]");
}

#[test]
fn patterns_accept_exactly_their_content() {
    for (content, valid, invalid) in [
        (
            "(element a { '1' }, element b { empty }) | (element a { text }, element c { empty })",
            "<a>1</a><c/>",
            "<a>2</a><b/>",
        ),
        ("(element a { empty }, element b { empty }) & element c { empty }", "<a/><c/><b/>", "<b/><c/><a/>"),
        ("element * - (p:* - p:a) { empty }*", "<b/><a xmlns='urn:p'/>", "<b/><b xmlns='urn:p'/>"),
        ("element a { attribute * - id { text }+ }", "<a b='' c=''/>", "<a id=''/>"),
        ("element a { attribute v { xsd:QName 'p:x' } }", "<a v='q:x' xmlns:q='urn:p'/>", "<a v='x'/>"),
        ("empty", " <!--c--> ", "\u{A0}"),
        (r"string 'a\x{A}' ~ 'b'", "a\n<!---->b", "a b"),
        ("xsd:int - (xsd:int '0' | '13')", " 12 ", "-0"),
        ("xsd:decimal { totalDigits = '3' fractionDigits = '1' }", "012.50", "1.25"),
        ("xsd:gYear { minInclusive = '1600' }", "1600", "1599"),
        ("xsd:duration { maxExclusive = 'P1Y' }", "P364D", "P365D"),
        ("xsd:duration { minExclusive = 'P5M' }", "P154D", "P153D"),
        ("xsd:date", "-0044-03-15", "0000-01-01"),
        ("xsd:NMTOKENS { length = '2' }", " a  b ", "ab"),
        (r"xsd:string { pattern = '\w{1,4000}' pattern = 'a.|b' }", "aé", "bx"),
        ("xsd:anyURI", "a b#c", "100%"),
    ] {
        let validator = compile_compact(&format!("namespace p = 'urn:p' element r {{ {content} }}"), &[]).unwrap();
        let verdicts = [valid, invalid].map(|text| report(&validator, format!("<r>{text}</r>")).unwrap().is_valid());
        assert_eq!(verdicts, [true, false], "{content}");
    }
}

#[test]
fn an_entity_attribute_needs_a_declaration() {
    let validator = compile_compact("element r { attribute image { xsd:ENTITY } }", &[]).unwrap();
    finds(&validator, "<r image='e'/>", "*unparsed entity [invalid-value]");
    finds(&validator, "<!DOCTYPE r [<!ENTITY e SYSTEM 'e.png' NDATA png>]><r image='e'/>", "");
}

#[test]
fn an_inclusion_overrides_and_combines_across_syntaxes() {
    let main = rng(
        "<include href='base' xml:base='parts/' ns='urn:x'><define name='a'><element name='new'><empty/></element></define></include>\
         <define name='b' combine='choice'><text/></define>",
    );
    let base = "\u{FEFF}start = element r { a, grammar { start = parent b } } # A comment\ra = undefined\r\ndiv { b = notAllowed }";
    finds(&compile(&main, &[("parts/base", base)]).unwrap(), "<r xmlns='urn:x'><new/>text</r>", "");
    assert_eq!(Language::of("a.RNC", b"[ note [] ] element a { empty }"), Ok(Language::RelaxNg));
}

#[test]
fn a_schematron_schema_replaces_the_embedded_rules() {
    let main = rng("<include href='play'/>");
    let broken = PLAY_RNC.replace("@n > 5", "@n >");
    rejected(&main, &[("play", &broken)], "play, line 10: *[XPST0003]");
    let rules = sch("xslt2", "<pattern><rule context='/*'><assert test='@year = 1600'/></rule></pattern>");
    let roots = Roots::default().with(Language::Schematron, &format!("{HOME}rules"));
    let bundle = gather(roots, main.as_bytes(), &[("play", &broken), ("rules", &rules)]).unwrap();
    finds(&Validator::compile(&bundle).unwrap(), PLAY, "/play (line 1): @year = 1600 is false [assert]");
}

#[test]
fn an_invalid_schema_is_rejected_with_its_file_and_line() {
    for (rest, expected) in [
        ("c = a, b | c", "',' and '|' have no precedence*[schema-malformed]"),
        ("c = 'open", "a string lacks its closing*"),
        (r"c = '\x{0}'", "an escape needs*"),
        ("c = element p:a { empty }", "the prefix p is not declared*"),
        ("c = element a {", "expected a pattern, but found the end of the file*"),
        ("c = d", "the pattern d is not defined [schema-invalid]"),
        ("c = empty c = text", "the pattern c is defined twice*"),
        ("c = d? d = c", "the pattern c is circular*"),
        ("include 'main.rnc'", "the inclusion of main.rnc is circular*"),
        ("include 'part' { c = empty }", "the pattern c replaces nothing*"),
        ("include 'none'", "cannot read none*[schema-unavailable]"),
        ("c = xsd:integr", "XML Schema 1.0 has no datatype integr*"),
        ("c = xsd:int { length = '1' }", "the parameter length does not apply*"),
        ("c = xsd:int, text", "a value cannot be combined*"),
        ("c = attribute a { text }, attribute * { text }*", "the same attribute is allowed twice: 'a'*"),
        ("c = element a { text } & element a { empty }", "two operands of an interleave*"),
    ] {
        refused(&format!("start = element r {{ c }}\n{rest}"), &format!("main.rnc, line 2: {expected}"));
    }
    rejected(&rng(""), &[], "main, line 1: the start of the grammar is not defined*");
    rejected(
        &rng("<start>\n<elment/></start>"),
        &[],
        "main, line 2: <elment> is not allowed here; expected a pattern*",
    );
}

#[test]
fn an_explosive_schema_ends_at_a_limit() {
    refused(&"(".repeat(10_000), "*levels deep [schema-limit]");
    let chain = |length: usize, link: &str| {
        let links =
            (0..length).map(|number| format!("p{number} = {}\n", link.replace('N', &format!("p{}", number + 1))));
        format!("start = element r {{ p0 }}\n{} p{length} = element a {{ empty }}", String::from_iter(links))
    };
    refused(&chain(5_000, "N"), "*levels deep [schema-limit]");
    finds(&compile_compact(&chain(100, "N, N"), &[]).unwrap(), "<r><a/></r>", "*[incomplete-element]");
    let text = |number: usize| {
        if number == 30 {
            "empty".to_owned()
        } else {
            format!("external '{0}', external '{0}' #{1}", number + 1, " ".repeat(9_999))
        }
    };
    let files = Vec::from_iter((0..=30).map(|number| (number.to_string(), text(number))));
    let files = Vec::from_iter(files.iter().map(|(name, text)| (name.as_str(), text.as_str())));
    rejected(&rng("<start><externalRef href='0'/></start>"), &files, "*expands to more than*[schema-limit]");
    let ambiguous = compile_compact(&chain(100, "N?, N?"), &[]).unwrap();
    // Without a budget it ends at the limit on states, which takes an unoptimized build much longer.
    let budget = (!phoenixmldb_scale::is_long_run()).then(|| QueryBudget::new(500_000, None).into());
    let document = format!("<r>{}</r>", "<a/>".repeat(5_000));
    let found =
        ambiguous.validate_text(document.as_bytes(), &ParseOptions::default(), &Context { budget, ..context() });
    assert_eq!(found.unwrap().violations[0].code, "validation-limit");
    let long = "u".repeat(5_000);
    refused(&format!("namespace p = '{long}'"), "*[schema-limit]");
    rejected(&rng(&format!("<div ns='{long}'/>")), &[], "*[schema-limit]");
}

#[test]
fn a_document_may_reach_more_states_than_are_remembered() {
    const FIELDS: usize = 101;
    let fields = Vec::from_iter((0..FIELDS).map(|field| format!("element f{field} {{ empty }}")));
    let validator = compile_compact(&format!("element r {{ element o {{ {} }}* }}", fields.join(" & ")), &[]).unwrap();
    let record = |number: usize| {
        let fields =
            (0..FIELDS).map(|place| format!("<f{}/>", (number + place * (1 + number % (FIELDS - 1))) % FIELDS));
        format!("<o>{}</o>", String::from_iter(fields))
    };
    let document = format!("<r>{}{}</r>", String::from_iter((0..150).map(record)), record(0).replace("<f7/>", ""));
    finds(&validator, document, "/r/o[151] (line 1): Element 'o' is incomplete; expected 'f7' [incomplete-element]");
}
