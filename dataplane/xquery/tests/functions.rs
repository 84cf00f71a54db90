//! The table of built-in functions: it has every function of F&O 3.1 with exactly its arities, and says truly what each
//! function depends on. Also tests functions that need a host.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::serialize::{self, Method, Parameters};
use phoenixmldb_xdm::{Facts, Item, Node, ParseOptions, Sequence, Str, TreeBuilder, parse_into, parse_xml};
use phoenixmldb_xquery::functions::signature::{Depends, FUNCTIONS, FunctionEntry};
use phoenixmldb_xquery::{DynamicContext, Options, Query, Resolver};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// Names with arities, by namespace. `fn:concat` takes two or more.
const FN: &str = "abs 1, adjust-date-to-timezone 1 2, adjust-dateTime-to-timezone 1 2, adjust-time-to-timezone 1 2, \
    analyze-string 2 3, apply 2, available-environment-variables 0, avg 1, base-uri 0 1, boolean 1, ceiling 1, \
    codepoint-equal 2, codepoints-to-string 1, collation-key 1 2, collection 0 1, compare 2 3, concat 2 3 4 5 6 7, \
    contains 2 3, contains-token 2 3, count 1, current-date 0, current-dateTime 0, current-time 0, data 0 1, dateTime 2, \
    day-from-date 1, day-from-dateTime 1, days-from-duration 1, deep-equal 2 3, default-collation 0, default-language 0, \
    distinct-values 1 2, doc 1, doc-available 1, document-uri 0 1, element-with-id 1 2, empty 1, encode-for-uri 1, \
    ends-with 2 3, environment-variable 1, error 0 1 2 3, escape-html-uri 1, exactly-one 1, exists 1, false 0, filter 2, \
    floor 1, fold-left 3, fold-right 3, for-each 2, for-each-pair 3, format-date 2 5, format-dateTime 2 5, \
    format-integer 2 3, format-number 2 3, format-time 2 5, function-arity 1, function-lookup 2, function-name 1, \
    generate-id 0 1, has-children 0 1, head 1, hours-from-dateTime 1, hours-from-duration 1, hours-from-time 1, id 1 2, \
    idref 1 2, implicit-timezone 0, in-scope-prefixes 1, index-of 2 3, innermost 1, insert-before 3, iri-to-uri 1, \
    json-doc 1 2, json-to-xml 1 2, lang 1 2, last 0, load-xquery-module 1 2, local-name 0 1, local-name-from-QName 1, \
    lower-case 1, matches 2 3, max 1 2, min 1 2, minutes-from-dateTime 1, minutes-from-duration 1, minutes-from-time 1, \
    month-from-date 1, month-from-dateTime 1, months-from-duration 1, name 0 1, namespace-uri 0 1, \
    namespace-uri-for-prefix 2, namespace-uri-from-QName 1, nilled 0 1, node-name 0 1, normalize-space 0 1, \
    normalize-unicode 1 2, not 1, number 0 1, one-or-more 1, outermost 1, parse-ietf-date 1, parse-json 1 2, parse-xml 1, \
    parse-xml-fragment 1, path 0 1, position 0, prefix-from-QName 1, put 2 3, QName 2, random-number-generator 0 1, \
    remove 2, replace 3 4, resolve-QName 2, resolve-uri 1 2, reverse 1, root 0 1, round 1 2, round-half-to-even 1 2, \
    seconds-from-dateTime 1, seconds-from-duration 1, seconds-from-time 1, serialize 1 2, sort 1 2 3, starts-with 2 3, \
    static-base-uri 0, string 0 1, string-join 1 2, string-length 0 1, string-to-codepoints 1, subsequence 2 3, \
    substring 2 3, substring-after 2 3, substring-before 2 3, sum 1 2, tail 1, timezone-from-date 1, \
    timezone-from-dateTime 1, timezone-from-time 1, tokenize 1 2 3, trace 1 2, transform 1, translate 3, true 0, \
    unordered 1, unparsed-text 1 2, unparsed-text-available 1 2, unparsed-text-lines 1 2, upper-case 1, \
    uri-collection 0 1, xml-to-json 1 2, year-from-date 1, year-from-dateTime 1, years-from-duration 1, zero-or-one 1";
const MATH: &str =
    "acos 1, asin 1, atan 1, atan2 2, cos 1, exp 1, exp10 1, log 1, log10 1, pi 0, pow 2, sin 1, sqrt 1, tan 1";
const MAP: &str = "contains 2, entry 2, find 2, for-each 2, get 2, keys 1, merge 1 2, put 3, remove 2, size 1";
const ARRAY: &str = "append 2, filter 2, flatten 1, fold-left 3, fold-right 3, for-each 2, for-each-pair 3, get 2, head 1, \
    insert-before 3, join 1, put 3, remove 2, reverse 1, size 1, sort 1 2 3, subarray 2 3, tail 1";

/// From the F&O 4.0 draft.
const CSV: &str = "csv-doc 1 2, csv-to-arrays 1 2, csv-to-xml 1 2, parse-csv 1 2";
const HASH: &str = "hash 1 2 3";
const CRYPTO: &str = "hmac 2 3, uuid 0";

/// Functions that ask the database.
const DATABASE: &str = "metadata 1 2";
/// Functions that manage documents.
const MANAGEMENT: &str = "approve 2, author 1, binary-doc 1, containers 0, copy 2 3, delete 1 2, doc-at 2, label 1, move 2 3, put 2 3, \
                          remove-metadata 2, set-label 2, set-metadata 2 3, validate 2 3, xinclude 1";
/// Functions that update JSON values.
const JSON_UPDATES: &str = "json-append 2, json-merge 2, json-remove 1 2, json-set 2 3";
/// Functions for HTTP endpoints.
const ENDPOINTS: &str = "http 1, user 0";
const REST: &str = "base-uri 0, build-absolute-uri 1, uri 0";
const REQUEST: &str = "cookie 1 2, cookie-names 0, header 1 2, header-names 0, method 0, parameter 1 2, \
                       parameter-names 0, path 0, query 0";
const WEB: &str =
    "cookie 2 3, create-url 2 3, decode-url 1, encode-url 1, error 2, redirect 1 2 3, response-header 0 1 2 3";
const FULL_TEXT: &str = "contains 2 3, is-stop-word 1 2, mark 2 3 4, score 2 3, with-options 2, select 2 3 4 5 6 7, \
                         select-without 3 4 5 6 7, snippets 2 3 4, stem 1 2, tokenize 1, add-statistics 1, \
                         bm25 3 4 5 6 7, relevance 3 4 5 6 7, statistics 2 3 4 5 6 7, text-without 2, words 2 3, \
                         word-counts 2, add-word-counts 1, frequent-words 1 2";
const VECTORS: &str = "similarity 2 3, vector 1";
/// The same function, for queries that call it without a prefix.
const UNPREFIXED: &str = "doc-metadata 2";

/// Highest arity that is tested: one more than any function but `fn:concat` has.
const ARITY_MAX: usize = 7;

#[test]
fn the_function_table_is_complete() {
    let mut expected: BTreeMap<(&str, &str), Vec<usize>> = BTreeMap::new();
    for (namespace, list) in [
        (phoenixmldb_xquery::context::FN_NAMESPACE, FN),
        (phoenixmldb_xquery::context::FN_NAMESPACE, CSV),
        (phoenixmldb_xquery::context::FN_NAMESPACE, HASH),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, CRYPTO),
        (phoenixmldb_xquery::context::FN_NAMESPACE, UNPREFIXED),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, DATABASE),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, MANAGEMENT),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, JSON_UPDATES),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, ENDPOINTS),
        (phoenixmldb_xquery::context::DATABASE_NAMESPACE, VECTORS),
        (phoenixmldb_xquery::context::REST_NAMESPACE, REST),
        (phoenixmldb_xquery::web::REQUEST_NAMESPACE, REQUEST),
        (phoenixmldb_xquery::web::WEB_NAMESPACE, WEB),
        (phoenixmldb_xquery::context::SLEEPYCAT_NAMESPACE, DATABASE),
        (phoenixmldb_xquery::context::FULL_TEXT_NAMESPACE, FULL_TEXT),
        (phoenixmldb_xquery::context::MATH_NAMESPACE, MATH),
        (phoenixmldb_xquery::context::MAP_NAMESPACE, MAP),
        (phoenixmldb_xquery::context::ARRAY_NAMESPACE, ARRAY),
        (
            "urn:phoenixmldb:host",
            "begin-session 1, close-session 0, decode 2, edit-session 3, files 1, media-type 1, request 1, set-state 2, \
             state 1, utf-8 1",
        ),
    ] {
        for entry in list.split(", ") {
            let (name, arities) = entry.split_once(' ').unwrap();
            expected.insert((namespace, name), arities.split(' ').map(|arity| arity.parse().unwrap()).collect());
        }
    }
    let mut found: BTreeMap<(&str, &str), Vec<usize>> = BTreeMap::new();
    for entry in FUNCTIONS.iter().flat_map(|file| file.iter()) {
        let arities = found.entry((entry.namespace, entry.local)).or_default();
        arities.extend((0..=ARITY_MAX).filter(|arity| entry.accepts(*arity)));
        arities.sort_unstable();
    }
    for (name, arities) in &expected {
        assert_eq!(found.get(name), Some(arities), "{name:?}");
    }
    let more: Vec<_> = found.keys().filter(|name| !expected.contains_key(*name)).collect();
    assert!(more.is_empty(), "functions that the specification does not have: {more:?}");
}

#[test]
fn metadata_of_stored_documents_can_be_queried() {
    let metadata = [("status", "paid"), ("billing:rank", "7")].map(|(key, value)| (key.into(), value.into())).into();
    let facts = Facts { name: "o1.xml".into(), created: Some(Moment::DEFAULT), bytes: 9, metadata, ..Facts::default() };
    let mut builder = TreeBuilder::new(None).with_facts(Arc::new(facts));
    parse_into(b"<order><total/></order>", &ParseOptions::default(), &mut builder).unwrap();
    let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(phoenixmldb_xquery::NoResolver));
    context.context_item = Some(Item::Node(Node::root_of(&builder.finish())));
    for (query, expected) in [
        ("order[dbxml:metadata('status') = 'paid']/name()", "order"),
        ("dbxml:metadata(order/total, 'billing:rank') > 6.5", "true"),
        ("doc-metadata(., 'status')", "paid"),
        ("declare namespace bdb = 'http://www.sleepycat.com/2002/dbxml'; bdb:metadata(., 'dbxml:size') + 1", "10"),
        ("map:keys(dbxml:metadata(.)) => sort() => string-join(' ')", "billing:rank status"),
        ("dbxml:metadata('dbxml:created') = xs:dateTime('1972-12-31T00:00:00')", "true"),
        ("empty((dbxml:metadata('none'), dbxml:metadata('dbxml:none'), dbxml:metadata(<a/>, 'status')))", "true"),
        ("map:size(dbxml:metadata(<a/>))", "0"),
        ("dbxml:metadata(., 'dbxml:name') || dbxml:metadata('dbxml:content-type')", "o1.xmlapplication/xml"),
    ] {
        let found = Query::compile(query, &Options::default(), &phoenixmldb_xquery::NoResolver);
        let found = found.and_then(|query| query.run(&context)).and_then(|found| found.atomize());
        let texts: Vec<String> = found.unwrap().iter().map(|value| value.to_str().to_string()).collect();
        assert_eq!(texts, [expected], "{query}");
    }
}

/// Collects the lines of `fn:trace`.
#[derive(Default)]
struct Lines(Mutex<Vec<String>>);

impl Resolver for Lines {
    fn trace(&self, line: &dyn Fn() -> String) {
        self.0.lock().unwrap().push(line());
    }
}

#[test]
fn traces_are_shown_to_the_host() {
    let lines = Arc::new(Lines::default());
    let query = Query::compile("trace((1, 'a'), 'both'), trace(<b/>)", &Options::default(), &*lines).unwrap();
    let value = query.run(&DynamicContext::new(Moment::DEFAULT, lines.clone())).unwrap();
    assert_eq!(value.len(), 3);
    assert_eq!(*lines.0.lock().unwrap(), ["both: 1\n\"a\"", "<b/>"]);
}

/// A host that has everything, and remembers whether a query asked for it. Hosts with different numbers differ in
/// everything that a query can find out without reading documents.
#[derive(Default)]
struct Host {
    number: i16,
    was_asked: AtomicBool,
}

impl Host {
    fn answer<T>(&self, answer: T) -> phoenixmldb_xdm::error::Result<T> {
        self.was_asked.store(true, Ordering::Relaxed);
        Ok(answer)
    }
}

impl Resolver for Host {
    fn document(&self, _: &str) -> phoenixmldb_xdm::error::Result<Node> {
        self.answer(Node::root_of(&parse_xml(b"<a/>", &ParseOptions::default()).unwrap()))
    }
    fn collection(&self, _: Option<&str>) -> phoenixmldb_xdm::error::Result<Sequence> {
        self.answer(Sequence::Empty)
    }
    fn uri_collection(&self, _: Option<&str>) -> phoenixmldb_xdm::error::Result<Vec<Str>> {
        self.answer(Vec::new())
    }
    fn module(&self, _: &str, _: &[Str]) -> phoenixmldb_xdm::error::Result<Vec<(Option<Str>, String)>> {
        self.answer(vec![(None, "module namespace m = 'urn:m'; declare variable $m:one := 1;".to_owned())])
    }
    fn accepts_put(&self, _: &str) -> phoenixmldb_xdm::error::Result<()> {
        self.answer(())
    }
    fn text(&self, _: &str, _: Option<&str>) -> phoenixmldb_xdm::error::Result<String> {
        self.answer("[]".to_owned())
    }
    fn binary(&self, _: &str) -> phoenixmldb_xdm::error::Result<Vec<u8>> {
        self.answer(vec![0])
    }
    fn environment(&self, _: &str) -> Option<String> {
        Some(self.number.to_string())
    }
    fn environment_names(&self) -> Vec<String> {
        vec![self.number.to_string()]
    }
}

/// Arguments for a parameter type of the function table: several for texts, because functions want very different ones.
fn arguments(wanted: &str) -> &'static [&'static str] {
    match wanted.trim_end_matches(['?', '*', '+']) {
        "xs:string" => &["'urn:m'", "'B'", "'<a/>'", "'[1]'", "'[D] [ZN]'", "'Wed, 06 Jun 1994 07:29:35 GMT'", "''"],
        "xs:QName" => &["xs:QName('fn:doc')"],
        "xs:date" => &["xs:date('2024-02-29')"],
        "xs:time" => &["xs:time('12:00:00')"],
        "xs:dateTime" => &["xs:dateTime('2024-02-29T12:00:00')"],
        "xs:dayTimeDuration" => &["xs:dayTimeDuration('PT1H')"],
        "xs:duration" => &["xs:duration('P1DT1H')"],
        "xs:integer" | "xs:double" | "xs:numeric" | "xs:decimal" => &["1"],
        "node()" | "element()" => &["$node"],
        "map(*)" => &["map { }"],
        "array(*)" => &["['b', 'A']"],
        "function(*)" => &["true#0"],
        "item()" | "xs:anyAtomicType" => &["('b', 'A')", "'b'", "xs:dateTime('2024-02-29T12:00:00')", "'urn:m'"],
        wanted if wanted.starts_with("function(") => match wanted.split(") as").next().unwrap().matches(',').count() {
            0 => &["function($a) { true() }"],
            _ => &["function($a, $b) { $b }"],
        },
        _ => &["()"],
    }
}

/// Calls of a function that reach what it does: texts of all kinds, with every number of arguments.
fn calls(entry: &FunctionEntry) -> Vec<String> {
    let arities = (0..=entry.params.len()).filter(|arity| entry.accepts(*arity));
    let texts = arguments("xs:string").len();
    let call = |arity: usize, choice: usize| {
        let argument = |wanted: &&str| arguments(wanted)[choice % arguments(wanted).len()];
        let arguments: Vec<&str> = entry.params[..arity].iter().map(argument).collect();
        format!("Q{{{}}}{}({})", entry.namespace, entry.local, arguments.join(", "))
    };
    arities
        .flat_map(|arity| (0..texts).map(move |choice| (arity, choice)))
        .map(|(arity, choice)| call(arity, choice))
        .collect()
}

/// Evaluates a call twice in one query. Returns both results, or the code of the error, and whether the host was asked.
fn called_twice(call: &str, number: i16, context_item: &Node) -> (Result<Sequence, String>, bool) {
    const IGNORING_CASE: &str = "http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive";
    let options = Options {
        base_uri: Some(format!("urn:base:{number}").into()),
        default_collation: (number > 0).then(|| IGNORING_CASE.into()),
        optimize: false,
        ..Options::default()
    };
    let host = Arc::new(Host { number, ..Host::default() });
    let mut context = DynamicContext::new(Moment { zone: Some(60 * number), ..Moment::DEFAULT }, host.clone());
    context.context_item = Some(Item::Node(context_item.clone()));
    let query = format!("declare variable $node := <n xml:lang='en' xml:id='B'>b</n>; {call}, {call}");
    let found = Query::compile(&query, &options, &*host).and_then(|query| query.update(&context));
    (
        found.map(|(found, _)| found).map_err(|error| error.code.local.to_string()),
        host.was_asked.load(Ordering::Relaxed),
    )
}

fn shown(found: &Result<Sequence, String>) -> String {
    let adaptive = Parameters { method: Method::Adaptive, ..Parameters::default() };
    match found {
        Ok(found) => serialize::sequence(found, &adaptive).unwrap(),
        Err(code) => code.clone(),
    }
}

/// Calls every function on hosts and context items that differ, and looks what the results depend on.
#[test]
fn the_table_says_what_results_depend_on() {
    let item = |xml: &str| Node::root_of(&parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap());
    let (one, other) = (item("<a xml:lang='en'>1</a>"), item("<b xml:lang='de'><c xml:id='B'>2</c></b>"));
    let mut readers = BTreeSet::new();
    for entry in FUNCTIONS.iter().flat_map(|chapter| chapter.iter()) {
        let requires = |on: Depends, call: &str| {
            let name = entry.local;
            assert!(entry.depends_on(on), "the row of {name} lacks .depends(Depends::{on:?}), which shows in {call}");
        };
        let runs_functions = entry.params.iter().any(|param| param.starts_with("function(") && *param != "function(*)");
        if runs_functions {
            requires(Depends::Call, "its parameters");
        }
        for call in calls(entry) {
            let (found, was_asked) = called_twice(&call, 0, &one);
            if was_asked {
                requires(Depends::Documents, &call);
                readers.insert(entry.local);
            }
            if entry.depends_on(Depends::Documents) || entry.depends_on(Depends::Outside) {
                continue;
            }
            if shown(&called_twice(&call, 0, &other).0) != shown(&found) {
                requires(Depends::Focus, &call);
            }
            if shown(&called_twice(&call, 1, &one).0) != shown(&found) {
                requires(Depends::Context, &call);
            }
            // A single node from each call.
            if let Ok(found) = &found
                && let (2, Some(Item::Node(first)), Some(Item::Node(second))) =
                    (found.len(), found.get(0), found.get(1))
                && first != second
            {
                requires(Depends::Call, &call);
            }
        }
    }
    // The calls above reach the host in all functions that have one to ask.
    let reached: Vec<&str> = readers.into_iter().collect();
    assert_eq!(
        reached.join(" "),
        "binary-doc collection copy csv-doc doc doc-available json-doc load-xquery-module move put unparsed-text \
         unparsed-text-available unparsed-text-lines uri-collection"
    );
}
