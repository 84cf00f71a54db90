//! The advice for code that was written for MarkLogic, in surveys and in the errors of queries.

use phoenixmldb_xquery::survey::Survey;
use phoenixmldb_xquery::{NoResolver, Options, Query};

/// Has most of the syntax that MarkLogic adds, and calls in places where another error hides them from the compiler.
pub(crate) const LIBRARY: &str = "xquery version '1.0-ml';
    module namespace m = 'http://marklogic.com/rest-api/resource/articles';
    import module namespace s = 'http://marklogic.com/appservices/search' at '/MarkLogic/appservices/search/search.xqy';
    declare option xdmp:mapping 'false';
    declare private function m:find(
        $options as map:map) as
        object-node() {
        try { cts:search(
            collection('news'),
            cts:element-word-query(xs:QName('title'), 'a')) }
        catch ($error) { $error,
            xdmp:rethrow() },
        map:put($options, 'a', 1),
        <unbound:a>
            &nbsp;{
            s:search('a') }</unbound:a>,
        object-node { 'a':
            1 => xdmp:log() },
        $options/property::a,
        $options/binary(),
        xdmp:no-such-function#0
    };";

#[track_caller]
fn assert_findings(module: &str, expected: &[(u32, &str)]) {
    let findings = Survey::of(module, &NoResolver).findings;
    assert_eq!(findings.len(), expected.len(), "{findings:#?}");
    for (finding, (line, advice)) in findings.iter().zip(expected) {
        assert!(finding.location.line == *line && finding.message.contains(advice), "{finding:?}");
    }
}

#[test]
fn a_survey_names_the_counterpart_of_every_marklogic_call_once() {
    let expected = [
        (1, "write xquery version \"3.1\""),
        (2, "%rest:path"),
        (3, "this is a module of MarkLogic"),
        (4, "xdmp:mapping is an option of MarkLogic"),
        (5, "%private"),
        (6, "map(*)"),
        (7, "use a map"),
        (8, "cts:search is a function of MarkLogic; use collection('container')[ft:contains(., $search)]"),
        (9, "collection differs from MarkLogic"),
        (10, "contains text"),
        (11, "catch *"),
        (12, "error($err:code"),
        (13, "returns a new map"),
        (14, "\"unbound\""),
        (15, "&nbsp;"),
        (16, "ft:snippets()"),
        (17, "use a map"),
        (18, "trace()"),
        (19, "dbxml:metadata()"),
        (20, "xs:base64Binary"),
        (21, "there is no equivalent"),
    ];
    assert_findings(LIBRARY, &expected);
}

#[test]
fn a_survey_reads_every_statement_of_a_marklogic_script() {
    let script = "declare namespace a = 'urn:a'; xdmp:document-delete('/a.xml')
        ;
        declare namespace a = 'urn:a'; declare variable $b := json:to-array(1);
        xdmp:node-delete($b/a:c)
        ;";
    let expected = [(1, "dbxml:delete"), (2, "semicolon"), (3, "array {"), (4, "delete nodes"), (5, "semicolon")];
    assert_findings(script, &expected);
}

#[test]
fn standard_code_gets_no_advice_about_marklogic() {
    let module = "declare namespace cts = 'urn:mine'; declare function cts:search($binary) { $binary/binary };
        cts:search(collection('c')), map:put(map { }, 1, doc('c/a.xml'))";
    assert_findings(module, &[]);
    for query in ["search:mine()", "declare namespace cts = 'urn:mine'; cts:search()", "map:sise(1)", "<cts:a/>", "1;"]
    {
        assert!(!error(query).contains("MarkLogic"), "{query}");
    }
}

fn error(query: &str) -> String {
    let error = Query::compile(query, &Options::default(), &NoResolver).err().unwrap();
    format!("{} {}", error.code.local, error.message)
}

#[test]
fn the_error_of_a_marklogic_query_names_the_counterpart() {
    for (query, code, advice) in [
        ("cts:search(/a, 'word')", "XPST0081", "ft:contains"),
        ("cts:search(/a, cts:word-query('word'))", "XPST0081", "contains text"),
        ("xdmp:document-add-collections('/a.xml', 'b')", "XPST0081", "dbxml:set-metadata"),
        ("xdmp:http-get('a')", "XPST0081", "other systems"),
        ("search:search('word')", "XPST0081", "ft:snippets"),
        ("json:object()", "XPST0081", "map { }"),
        ("map:count(map { })", "XPST0017", "map:size"),
        ("Q{http://marklogic.com/xdmp/security}anything()", "XPST0017", "phoenixmldb-cluster role"),
        ("import module 'urn:a' at '/MarkLogic/a.xqy'; 1", "XQST0059", "no equivalent"),
        ("xquery version '1.0-ml'; 1", "XQST0031", "3.1"),
        ("xquery version '0.9-ml'; 1", "XQST0031", "1.0-ml"),
        ("try { 1 } catch ($e) { 2 }", "XPST0003", "catch *"),
    ] {
        let error = error(query);
        assert!(error.starts_with(code) && error.contains(advice) && error.contains("MarkLogic"), "{query}: {error}");
    }
}
