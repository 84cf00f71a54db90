//! Random mutations of documents, queries, full-text searches and JSON: nothing panics, overflows the stack or hangs,
//! and what is parsed and serialized again stays the same. `tests/fuzz/README.md` explains how to run them for longer.

use phoenixmldb_fuzz::Target;
use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::xml::to_xml;
use phoenixmldb_xdm::{Atomic, Node, NodeKind, ParseOptions, QName, QueryBudget, Sequence, parse_xml};
use phoenixmldb_xquery::distribute::FragmentPlan;
use phoenixmldb_xquery::syntax::parse_module;
use phoenixmldb_xquery::{DynamicContext, ENGINE_FAULT, NoResolver, Options, Query};
use std::sync::Arc;

const XML: &[&str] = &[
    "<a b='1' c=\"&lt;&#10;\"><!-- c --><?p d?>t<b/>&amp;<![CDATA[x]]></a>",
    "<?xml version='1.0' encoding='UTF-8'?><!DOCTYPE a [<!ENTITY e 'x<b/>'><!ATTLIST a i ID #IMPLIED d CDATA 'v'>]><a i='k'>&e;</a>",
    "<p:a xmlns:p='u' xmlns='v'><b xmlns='' p:c='1' xml:space='preserve'> </b></p:a>",
    "<!DOCTYPE a PUBLIC 'p' 's' [<!ELEMENT a (b|c)*><!NOTATION n SYSTEM 'x'><!ENTITY % p 'q'>]><a>\r\n\t\u{e9}\u{1F600}</a>",
];

const JSON: &[&str] = &[
    "{\"a\":[1,2.5e-3,true,null,\"\\u0041\\n\\ud83d\\ude00\"],\"b\":{\"c\":{}}}",
    "[[],[[]],-0,1E400,\"\",{\"a\":1,\"a\":2}]",
];

const QUERIES: &[&str] = &[
    "for $x at $i in 1 to 5 let $y := $x * 2 where $y > 3 group by $k := $y mod 3 order by $k descending return ($k, count($x))",
    "let $d := <a><b n='1'>x</b><b n='2'/></a> return $d//b[@n > 1]/../b[1]/preceding-sibling::*/string()",
    "declare variable $v as xs:integer? external := 5; declare function local:f($n as xs:integer) as xs:integer { if ($n le 1) then 1 else $n * local:f($n - 1) }; local:f(10)",
    "map { 'a': [1, (2, 3)], 'b': map:merge((map { 1: 2 }, map { 1: 3 })) }?a?*",
    "try { error(QName('u', 'p:c'), 'm', 1) } catch *:c { $err:code, $err:description } catch * { 2 }",
    "typeswitch (<a/>) case $e as element(b) return 1 case document-node() | attribute() return 2 default $d return name($d)",
    "for tumbling window $w in (1 to 9) start $s at $p when $s mod 3 = 1 end $e next $n when $n > 7 return sum($w)",
    "replace('abcabc', '(a)(b)?', '$2$1'), tokenize('a,b;c', '[,;]'), matches('aa', '(.)\\1'), analyze-string('x1y', '\\d')",
    "format-number(1234.5, '#,##0.00'), format-date(current-date(), '[Y0001]-[M01]-[D01]'), format-integer(12, 'w')",
    "xs:date('2024-02-29') + xs:yearMonthDuration('P1Y'), xs:dateTime('2024-01-01T00:00:00Z') - xs:dayTimeDuration('PT1S')",
    "``[a`{1 + 1}`b]``, \"&lt;&#x41;\", 'it''s', 1e3, .5, 5., 0x",
    "fold-left(1 to 5, 0, function($a, $b) { $a + $b }), sort((3, 1, 2)), for-each-pair(1 to 2, 3 to 4, concat#2), (1, 2) ! (. + 1)",
    "element { 'a' } { attribute b { 1 }, text { 'x' }, comment { 'c' }, processing-instruction p { 'd' }, namespace q { 'u' } }",
    "parse-json('[1,{\"a\":null}]') => serialize(map { 'method': 'json' }), xml-to-json(json-to-xml('{\"a\":[true]}'))",
    "copy $c := <a><b/></a> modify (insert node <c/> into $c, delete node $c/b, rename node $c as 'd') return $c",
    "every $x in (1, 2), $y in ($x, 3) satisfies $x <= $y and not($x is $y) or $x << $y",
    "xquery version '3.1'; declare default element namespace 'u'; declare option output:method 'json'; declare boundary-space preserve; <a> {1} </a>",
    "serialize(<a>{1 to 3}</a>, map { 'indent': true() }), parse-xml('<a/>'), path(<a><b/></a>/b), deep-equal((1, <a/>), (1.0, <a/>))",
    "substring('abc', 2, 1) || upper-case('x') || string-join(('a', 'b'), '-') || normalize-unicode('é', 'NFD') || codepoints-to-string((65, 66))",
    "switch (5) case 1 case 2 return 'a' default return distinct-values((1, 1.0, 'a')) = index-of((1, 2), 2)",
];

/// Pieces of the languages that are inserted anywhere.
const PIECES: &[&str] = &[
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    "<",
    ">",
    "</",
    "/>",
    "<!--",
    "-->",
    "<![CDATA[",
    "]]>",
    "<?",
    "?>",
    "&",
    ";",
    "&#x",
    "\"",
    "'",
    "$x",
    "$",
    "@",
    "*",
    "//",
    "/",
    "..",
    ".",
    "::",
    ":",
    ":=",
    ",",
    "|",
    "||",
    "!",
    "=>",
    "?",
    "#",
    "1",
    "0",
    "-",
    "+",
    "9223372036854775807",
    "-9223372036854775808",
    "1e308",
    "INF",
    "NaN",
    "()",
    "[]",
    "map { }",
    "<a/>",
    "xs:",
    "fn:",
    "for ",
    "let ",
    "return ",
    "if ",
    "then ",
    "else ",
    "some ",
    "in ",
    "order by ",
    "group by ",
    "count ",
    "where ",
    "function(",
    "%",
    "as ",
    "instance of ",
    "cast as xs:integer",
    "treat as item()*",
    "to ",
    "div ",
    "idiv ",
    "mod ",
    "eq ",
    "is ",
    "union ",
    "declare ",
    "variable ",
    "external ",
    "import module ",
    "namespace ",
    "Q{u}",
    "(:",
    ":)",
    "(#",
    "#)",
    "``[",
    "]``",
    "`{",
    "}`",
    "\u{0}",
    "\u{fffe}",
    "\u{1F600}",
    "\r\n",
    "\t",
    "\\",
    "\\u0000",
    "\\ud800",
    "null",
    "true",
    "xmlns",
    "xml:",
    "xmlns:p=''",
    "<!DOCTYPE a [",
    "<!ENTITY e '&e;'>",
    "&e;",
    "%p;",
    "last()",
    "position()",
    "child::",
    "ancestor-or-self::",
    "text()",
    "node()",
    "array { ",
    "validate ",
    "try {",
    "} catch * {",
    "insert node ",
    "delete node ",
    "modify ",
    "copy $c := ",
];

const SEARCHES: &[&str] = &[
    "wireless AND NOT (wired OR \"noise canceling\") head*",
    "'wire.{2,5} h.+s .?' all words using wildcards ftand ftnot 'x' using case sensitive",
    "'the' ftor {('range', 'σπίτι')} any word using stemming using language 'el'",
    "('wireless' ftand 'the range' using stop words default) ordered window 9 words distance from 0 to 5 words",
    "('wireless' phrase using diacritics sensitive at start) ftor ('metres' at end) entire content",
];

const SEARCH_PIECES: &[&str] = &[
    "(",
    ")",
    "\"",
    "'",
    "{",
    "}",
    "*",
    ".",
    ".*",
    ".{0,9}",
    "\\",
    " ",
    "AND ",
    "OR ",
    "NOT ",
    " ftand ",
    " ftor ",
    " ftnot ",
    " any",
    " all words",
    " using wildcards",
    " using stemming",
    " using language 'tr'",
    " using stop words default",
    " ordered",
    " window 0 words",
    " distance at least 1 words",
    " entire content",
    "0",
    "18446744073709551615",
    "ετε",
    "İ",
    "\u{301}",
    "’",
    "日本",
];

/// Everything that a reader sees of a document.
fn shape(node: &Node) -> Vec<(NodeKind, u16, String, String)> {
    let tree = &node.tree;
    let row = |pre: u32| {
        let node = Node { tree: tree.clone(), pre };
        let name = node.name().map(|name| format!("{{{}}}{}", name.uri, name.local)).unwrap_or_default();
        (node.kind(), tree.level(pre), name, node.string_value().to_owned())
    };
    (0..tree.len()).map(row).collect()
}

fn check_xml(text: &str) {
    let Ok(tree) = parse_xml(text.as_bytes(), &ParseOptions::default()) else { return };
    let root = Node::root_of(&tree);
    let written = to_xml(&root);
    let again = parse_xml(written.as_bytes(), &ParseOptions::default());
    let again = again.unwrap_or_else(|error| panic!("{written:?} cannot be read again: {error}"));
    assert_eq!(shape(&root), shape(&Node::root_of(&again)), "{written:?}");
}

fn run(query: &str, text: Option<&str>) -> Result<Sequence, Box<phoenixmldb_xdm::Error>> {
    evaluate(query, text).inspect_err(|error| assert!(!error.is(ENGINE_FAULT), "{error}"))
}

fn evaluate(query: &str, text: Option<&str>) -> Result<Sequence, Box<phoenixmldb_xdm::Error>> {
    let query = Query::compile(query, &Options::default(), &NoResolver)?;
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(100_000, None).with_memory(32 << 20).with_stack(32 << 20));
    if let Some(text) = text {
        context.variables.insert(QName::new("", "", "t"), Sequence::from(Atomic::string(text)));
    }
    query.run(&context)
}

fn check_query(text: &str) {
    if parse_module(text, None).is_ok()
        && let Ok(result) = run(text, None)
    {
        for method in ["xml", "adaptive", "json"] {
            let mut parameters = phoenixmldb_xdm::serialize::Parameters::default();
            parameters.set("method", method).unwrap();
            if result.len() < 10_000 {
                drop(phoenixmldb_xdm::serialize::sequence(&result, &parameters));
            }
        }
    }
}

fn check_json(text: &str) {
    let prolog =
        "declare variable $t external; declare variable $o := map { 'duplicates': 'use-last', 'escape': true() };";
    let again =
        "let $v := parse-json($t, $o) return deep-equal($v, parse-json(serialize($v, map { 'method': 'json' })))";
    drop(run(&format!("{prolog} {again}"), Some(text)));
    drop(run(&format!("{prolog} xml-to-json(json-to-xml($t))"), Some(text)));
}

/// Tries the text as a search string, as a selection, as a word with wildcards, and as the text that is searched.
fn check_search(text: &str) {
    let searched = "('Wireless headphones: the range is ten metres. Εσείς παγαίνετε στο σπίτι', $t)";
    for search in [
        format!("ft:contains({searched}, $t), ft:score({searched}, $t)"),
        format!("{searched} contains text {text}"),
        format!("{searched} contains text {{$t}} using wildcards"),
        format!("ft:select({searched}, $t, 'the', $t)"),
    ] {
        drop(run(&format!("declare variable $t external; {search}"), Some(text)));
    }
    let fragment = format!("$Q{{urn:phoenixmldb:fragment}}documents/a[b contains text {text}]");
    match FragmentPlan::analyze(&fragment) {
        Ok(plan) => drop(plan.conditions(&[], Moment::DEFAULT)),
        Err(error) => assert!(!error.is(ENGINE_FAULT), "{fragment}: {error}"),
    }
}

fn fuzz(kind: &str, seeds: &[&str], pieces: &[&str], check: fn(&str)) {
    let target: Target<'_, str> = Target { kind, seeds, pieces };
    target.fuzz(check);
}

#[test]
fn documents_survive_mutation() {
    fuzz("xml", XML, PIECES, check_xml);
}

#[test]
fn queries_survive_mutation() {
    fuzz("query", QUERIES, PIECES, check_query);
}

#[test]
fn json_survives_mutation() {
    fuzz("json", JSON, PIECES, check_json);
}

#[test]
fn full_text_searches_survive_mutation() {
    fuzz("search", SEARCHES, SEARCH_PIECES, check_search);
}

#[test]
fn the_basex_dialect_and_surveys_survive_mutation() {
    let module = "module namespace m = 'urn:m';\nimport module 'urn:n';\ndeclare variable $m:v { 1 };\n\
                  declare %a:b updating function m:f($a) { update insert <a/> into $a };\ndeclare option a:b 'c';";
    let seeds: Vec<&str> =
        crate::basex::cases().map(|(query, _)| query).chain([module, crate::marklogic::LIBRARY].repeat(20)).collect();
    let pieces =
        ["?:", "??", "!!", " update ", " otherwise ", "`", "{", "}", "fn", "\ndeclare ", ";", "(:", "é", "#1", "?"];
    fuzz("basex", &seeds, &pieces, |text| {
        let ported = crate::basex::in_dialect(text);
        check_query(&ported);
        for text in [text, &ported] {
            let findings = phoenixmldb_xquery::survey::Survey::of(text, &NoResolver).findings;
            assert!(!findings.iter().any(|finding| finding.message.contains("internal error")), "{findings:?}");
        }
    });
}
