//! Memory: everything that a query makes counts towards its bound, so that it ends with an error instead of growing.
//! That includes trees that are built, text that is written, tables of joins and remembered values.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Error, Limit, Node, ParseOptions, QName, QueryBudget, Sequence, parse_xml};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// A document with `count` elements `a`, each with its own key.
fn document(count: usize) -> Sequence {
    let items: String = (0..count).map(|n| format!("<a k='key-{n}' n='{n}'/>")).collect();
    let tree = parse_xml(format!("<r>{items}</r>").as_bytes(), &ParseOptions::default()).unwrap();
    Sequence::from(Node::root_of(&tree))
}

fn context(bytes_max: u64, document: &Sequence) -> DynamicContext {
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::default().with_memory(bytes_max));
    context.variables.insert(QName::local("d"), document.clone());
    context
}

fn compiled(query: &str) -> Query {
    Query::compile(&format!("declare variable $d external; {query}"), &Options::default(), &NoResolver).unwrap()
}

fn run(query: &str, bytes_max: u64, document: &Sequence) -> Result<Sequence, Box<Error>> {
    compiled(query).run(&context(bytes_max, document))
}

fn written(query: &str, bytes_max: u64) -> Result<String, Box<Error>> {
    let mut parameters = Parameters::default();
    parameters.set("omit-xml-declaration", "yes").unwrap();
    compiled(query).serialize(&context(bytes_max, &Sequence::Empty), &parameters)
}

fn is_over<T: std::fmt::Debug>(result: Result<T, Box<Error>>, query: &str) {
    let error = result.expect_err(query);
    assert_eq!(Limit::of(&error), Some(Limit::Memory), "{query}: {error}");
}

/// Elements, attributes and literal text, in trees and in output. No values take part.
const BUILT: [&str; 6] = [
    "<r>{ for $i in 1 to 1000000 return <a/> }</r>",
    "<r>{ for $i in 1 to 1000000 return <a b='literal'/> }</r>",
    "<r>{ for $i in 1 to 1000000 return <a b='{ $i }'>text</a> }</r>",
    "<r>{ for $i in 1 to 1000000 return (element { 'a' } { }, comment { 'c' }, text { 't' }) }</r>",
    "document { for $i in 1 to 1000000 return <a><b><c/></b></a> }",
    "for $i in 1 to 1000000 return <a/>",
];

#[test]
fn constructors_are_bounded() {
    for query in BUILT {
        is_over(run(query, MIB, &Sequence::Empty), query);
        is_over(written(query, MIB), query);
        let fewer = query.replace("1000000", "100");
        run(&fewer, MIB, &Sequence::Empty).unwrap();
        written(&fewer, MIB).unwrap();
    }
}

#[test]
fn dropped_trees_give_their_memory_back() {
    let query = "count(for $i in 1 to 5000 where <r>{ for $j in 1 to 20 return <a b='{ $j }'/> }</r>/a[3] return 1)";
    assert_eq!(run(query, MIB, &Sequence::Empty).unwrap().len(), 1);
}

#[test]
fn path_summaries_of_built_trees_count_towards_memory() {
    // Every element has a path of its own, so the path summary is several times as large as the tree.
    let query = "let $t := element r { for $i in 1 to 5000 return element { 'a' || $i } { } } \
                 return count($t/a7) + count($t/a4999) + count($t/b)";
    let peak = |query: &str, bytes_max: u64| {
        let context = context(bytes_max, &Sequence::Empty);
        let result = compiled(query).run(&context).unwrap();
        assert_eq!(result.single().unwrap().string_value().unwrap(), "2", "{query}");
        assert_eq!(context.budget.retained_bytes(), 0, "the tree is gone, and its summary with it");
        context.budget.peak_bytes()
    };
    let no_path = format!("{}return 1 + count($t)", query.split("return count").next().unwrap());
    let (alone, with_summary) = (peak(&no_path, 64 * MIB), peak(query, 64 * MIB));
    assert!(with_summary > alone + 5_000 * 6, "{alone} {with_summary}");
    assert!(peak(query, with_summary / 2) < with_summary / 2);
}

#[test]
fn content_to_insert_is_bounded() {
    for content in [
        "for $i in 1 to 1000000 return <a/>",
        "array { 1 to 1000000 }",
        "<b>{ for $i in 1 to 1000000 return <a/> }</b>",
    ] {
        let query = format!("copy $c := <r/> modify insert node {content} into $c return $c");
        is_over(run(&query, MIB, &Sequence::Empty), &query);
        run(&query.replace("1000000", "100"), MIB, &Sequence::Empty).unwrap();
    }
}

#[test]
fn tables_of_joins_are_bounded() {
    let large = document(20_000);
    for condition in ["$y/@k = $x/@k", "$y/@n < $x/@n and $y/@n + 1 > $x/@n", "$x/@n = $y/@n + 0"] {
        let query = format!("count(for $x in $d//a for $y in $d//a where {condition} return $y)");
        is_over(run(&query, 64 * KIB, &large), &query);
    }
    let query = "count(for $x in $d//a for $y in $d//a where $y/@k = $x/@k return $y)";
    assert_eq!(run(query, 64 * MIB, &large).unwrap().single().unwrap().string_value().unwrap(), "20000");
}

#[test]
fn joins_release_the_table_of_the_previous_input() {
    // Every tuple of the first clause has another input for the join, so each needs a table.
    let query = "count(for $i in 1 to 300 let $s := (for $n in 1 to 400 return <a k='{ $i }-{ $n }'/>) \
                 for $x in 1 to 3 for $y in $s where $y/@k = $i || '-' || $x return $y)";
    let result = run(query, 2 * MIB, &Sequence::Empty).unwrap();
    assert_eq!(result.single().unwrap().string_value().unwrap(), "900");
}

#[test]
fn documents_that_are_only_read_cost_no_memory() {
    let large = document(20_000);
    let Some(root) = large.single() else { panic!("one document") };
    assert!(root.as_node().unwrap().tree.bytes() as u64 > MIB);
    for query in
        ["count($d//a[@n > 5])", "count(for $x in 1 to 9 where exists($d//a[@k = 'key-' || $x]) return $x)", "$d"]
    {
        run(query, 512 * KIB, &large).unwrap();
    }
}

#[test]
fn repeated_output_is_bounded() {
    let document = document(10_000);
    for query in ["(1 to 100000) ! $d", "(1 to 100000) ! $d/r"] {
        is_over(compiled(query).serialize(&context(64 * MIB, &document), &Parameters::default()), query);
    }
    let long = "let $long := string-join((1 to 100000) ! 'xxxxxxxxxx')";
    let mapped = "'use-character-maps': map { 'k': $long }";
    for query in [
        "serialize((1 to 100000) ! $d/r, map { 'method': 'xml' })",
        "serialize((1 to 100000) ! $d/r, map { 'method': 'html' })",
        "serialize((1 to 100000) ! $d/r, map { 'method': 'adaptive' })",
        "serialize(array { (1 to 100000) ! $d/r }, map { 'method': 'json' })",
        &format!("{long} return serialize($d, map {{ 'method': 'xml', {mapped} }})"),
        &format!("{long} return serialize(string-join((1 to 9999) ! 'k'), map {{ 'method': 'text', {mapped} }})"),
        &format!("{long} return serialize(string-join((1 to 9999) ! 'k'), map {{ 'method': 'json', {mapped} }})"),
        &format!("{long} return serialize(string-join((1 to 9999) ! 'k'), map {{ 'method': 'adaptive', {mapped} }})"),
    ] {
        is_over(run(query, 64 * MIB, &document), query);
    }
}

#[test]
fn parsed_documents_count_towards_memory() {
    let list = format!("[{}0]", "[0],".repeat(1_000_000));
    let elements = format!("<a>{}</a>", "<b/>".repeat(1_000_000));
    let small = format!("<a>{}</a>", "<b/>".repeat(1_000));
    for (query, text) in [
        ("array:size(parse-json($d))", &list),
        ("count(json-to-xml($d)//*)", &list),
        ("count(parse-xml($d)//b)", &elements),
        ("count(parse-xml-fragment($d)//b)", &elements),
        // Each value is small, but all together are not.
        ("count(((1 to 100000) ! parse-xml($d))//b)", &small),
    ] {
        is_over(run(query, 20 * MIB, &Sequence::string(text.as_str())), query);
    }
}

#[test]
fn text_that_expands_is_refused_before_it_is_built() {
    let words = "a ".repeat(500_000);
    let escapes = r"\w".repeat(5_000);
    let ligatures = "\u{FDFA}".repeat(300_000);
    for (query, text) in [
        ("$d contains text 'b'", words.as_str()),
        ("ft:contains('b', $d)", words.as_str()),
        ("'b' contains text { 1 to 10000000000 } any", ""),
        ("count(ft:score(1 to 10000000000, 'a'))", ""),
        ("count(ft:tokenize($d))", words.as_str()),
        ("count(tokenize($d))", words.as_str()),
        ("string-length(replace($d, '.+', string-join((1 to 20000) ! '$0')))", words.as_str()),
        ("matches('a', $d)", escapes.as_str()),
        ("string-length(normalize-unicode($d, 'NFKD'))", ligatures.as_str()),
    ] {
        is_over(run(query, 8 * MIB, &Sequence::string(text)), query);
    }
}
