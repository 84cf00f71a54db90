//! The BaseX dialect, and the survey of code that was written for another product.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xquery::survey::Survey;
use phoenixmldb_xquery::syntax::Directive;
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, PlannedQuery, Query};
use std::sync::Arc;

pub(crate) fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("basex_cases.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.rsplit_once(" ==> ").unwrap())
}

pub(crate) fn in_dialect(text: &str) -> String {
    format!("{text}{}", Directive::default())
}

fn context() -> DynamicContext {
    DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver))
}

fn outcome(text: &str) -> String {
    let parameters = Parameters { item_separator: Some("|".into()), ..Parameters::default() };
    let query = Query::compile(text, &Options::default(), &NoResolver);
    query
        .and_then(|query| query.serialize(&context(), &parameters))
        .unwrap_or_else(|error| error.code.local.to_string())
}

#[test]
fn the_dialect_has_the_syntax_and_the_functions_of_basex() {
    let outcomes = cases().map(|(query, expected)| (query, expected, outcome(&in_dialect(query))));
    assert_eq!(Vec::from_iter(outcomes.filter(|(_, expected, actual)| expected != actual)), []);
}

#[test]
fn standard_modules_have_neither() {
    for query in ["if (1) then 2", "() ?: 1", "<a/> update { }", "{ }", "`a`"] {
        assert_eq!(outcome(query), "XPST0003", "{query}");
    }
    assert_eq!(outcome("json:parse('1')"), "XPST0081");
}

#[test]
fn every_library_compiles() {
    let files = std::fs::read_dir("src/basex").unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    for name in files.filter_map(|file| file.strip_suffix(".xqm").map(str::to_owned)) {
        assert_eq!(outcome(&format!("import module 'urn:phoenixmldb:basex:{name}'; 1")), "1", "{name}");
    }
}

#[test]
fn conditions_on_a_database_reach_the_shards() {
    for source in ["db:get('c')", "db:open('c', 'folder')", "collection('c')", "$all"] {
        let query = in_dialect(&format!("declare variable $all := db:open('c'); {source}/order[@id = 'wanted']"));
        let lines =
            PlannedQuery::compile(&query, &Options::default(), &NoResolver).unwrap().operators(&context()).unwrap();
        let mut details = lines.iter().filter_map(|line| line.operator.as_ref()).flat_map(|line| &line.details);
        assert!(details.any(|detail| detail.contains("wanted")), "{source}: {lines:?}");
    }
}

#[test]
fn a_directive_survives_any_file_name() {
    let imports = [("urn:a=b :)".to_owned(), "file:///(: é%20\n".to_owned())].into();
    let directive = Directive { location: Some("file:///a b:)".to_owned()), imports };
    assert_eq!(outcome(&format!("1{directive}")), "1");
    assert_eq!(Directive::of(&format!("1{directive}")), Some(directive));
}

#[test]
fn a_survey_lists_every_obstacle_once_with_its_line() {
    let module = "module namespace m = 'urn:m';
        import module namespace kwic = 'http://exist-db.org/xquery/kwic';
        declare option exist:serialize 'indent=no';
        declare function m:broken() { 1 + + };
        declare function m:store($a) {
            update value $a with m:broken(),
            xmldb:store(
                '/db/c',
                request:get-parameter('a', ()),
                $missing),
            if ($a) then 1, 2,
            db:get('c')
        };";
    let expected = [
        (2, "ft:snippets"),
        (3, "output:"),
        (4, "expected an expression"),
        (6, "replace value of node"),
        (7, "dbxml:put"),
        (8, "without /db/"),
        (9, "request:parameter()"),
        (10, "$missing"),
        (11, "else ()"),
        (12, "collection("),
    ];
    let findings = Survey::of(module, &NoResolver).findings;
    assert_eq!(findings.len(), expected.len(), "{findings:#?}");
    for (finding, (line, advice)) in findings.iter().zip(expected) {
        assert!(finding.location.line == line && finding.message.contains(advice), "{finding:?}");
        assert_eq!(finding.is_warning, line == 8);
    }
    // Only code that is not for eXist-db is referred to the dialect.
    assert!(findings.iter().all(|finding| !finding.message.contains("for BaseX code")));
    assert!(Survey::of("db:get('c')", &NoResolver).findings[0].message.contains("\"dialect\""));
}

#[test]
fn a_survey_does_not_report_the_uses_of_a_faulty_declaration() {
    let module = "module namespace m = 'urn:m'; import module namespace lost = 'urn:lost';
        declare function local:f() { lost:f($lost:v) };
        declare function m:g($a as map()) { local:f() };
        declare function m:h() { m:g(1) };";
    let findings = Survey::of(module, &NoResolver).findings;
    assert!(findings.iter().map(|finding| finding.location.line).eq([1, 2, 3]), "{findings:#?}");
}
