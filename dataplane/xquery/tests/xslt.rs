//! XSLT through `fn:transform`: the main features, and what the W3C suite does not cover, which is the locations of
//! errors, limits and the cache of compiled stylesheets.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Limit, Node, ParseOptions, QueryBudget, Str, parse_xml};
use phoenixmldb_xquery::{DynamicContext, ENGINE_FAULT, Options, Query, Resolver};
use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const BASE: &str = "db:///c/";
const SOURCE: &str = r#"<r><i k="b" n="2">x</i><i k="a" n="10">y</i><i k="b" n="1">z</i></r>"#;

/// Documents in memory, with a cache of stylesheets.
#[derive(Default)]
pub(crate) struct Store {
    texts: Mutex<HashMap<String, String>>,
    cache: Mutex<HashMap<String, Arc<dyn Any + Send + Sync>>>,
    compilations: AtomicUsize,
}

impl Resolver for Store {
    fn document(&self, uri: &str) -> Result<Node> {
        let text = self.text(uri, None).map_err(|error| fail("FODC0002", error.to_string()))?;
        let options = ParseOptions { document_uri: Some(Str::from(uri)), ..ParseOptions::default() };
        let tree = parse_xml(text.as_bytes(), &options).map_err(|error| fail("FODC0002", error.to_string()))?;
        Ok(Node::root_of(&tree))
    }

    fn text(&self, uri: &str, _: Option<&str>) -> Result<String> {
        self.texts.lock().unwrap().get(uri).cloned().ok_or_else(|| fail("FOUT1170", format!("{uri} does not exist")))
    }

    fn uri_collection(&self, folder: Option<&str>) -> Result<Vec<Str>> {
        let texts = self.texts.lock().unwrap();
        Ok(texts.keys().filter(|uri| uri.starts_with(folder.unwrap_or(BASE))).map(Str::from).collect())
    }

    fn revision(&self, uri: &str) -> Option<String> {
        self.text(uri, None).ok()
    }

    fn cached_stylesheet(&self, key: &str) -> Option<Arc<dyn Any + Send + Sync>> {
        self.cache.lock().unwrap().get(key).cloned()
    }

    fn cache_stylesheet(&self, key: &str, stylesheet: Arc<dyn Any + Send + Sync>, _: usize) {
        self.compilations.fetch_add(1, Ordering::Relaxed);
        self.cache.lock().unwrap().insert(key.to_owned(), stylesheet);
    }
}

impl Store {
    /// A store whose `main.xsl` has these declarations.
    pub(crate) fn with(declarations: &str) -> Arc<Self> {
        let store = Arc::new(Self::default());
        store.put("source.xml", SOURCE);
        store.put("spaced.xml", "<d> <p> </p> </d>");
        store.put("library.xsl", &module("3.0", "<xsl:template match='i'>[{.}]</xsl:template>"));
        store.put("main.xsl", &module("3.0", declarations));
        store
    }

    pub(crate) fn put(&self, name: &str, text: &str) {
        self.texts.lock().unwrap().insert(format!("{BASE}{name}"), text.to_owned());
    }

    /// The items of a query, joined by spaces. Panics on a fault of the engine.
    fn query(self: &Arc<Self>, text: &str) -> Result<String> {
        self.query_within(text, 32 << 20)
    }

    fn query_within(self: &Arc<Self>, text: &str, memory_bytes: u64) -> Result<String> {
        let options = Options { base_uri: Some(Str::from(BASE)), ..Options::default() };
        let query = Query::compile(&format!("string-join(({text}), ' ')"), &options, &**self).unwrap();
        let mut context = DynamicContext::new(Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT }, self.clone());
        context.budget = Arc::new(QueryBudget::new(200_000, None).with_memory(memory_bytes).with_stack(32 << 20));
        let value = query.run(&context).inspect_err(|error| assert!(!error.is(ENGINE_FAULT), "{error}"))?;
        Ok(value.first().unwrap().string_value()?.to_string())
    }

    /// Applies `main.xsl` to `source.xml`.
    pub(crate) fn transform(self: &Arc<Self>) -> Result<String> {
        self.query(
            "transform(map { 'stylesheet-location': 'main.xsl', 'source-node': doc('source.xml'),
               'delivery-format': 'serialized', 'serialization-params': map { 'omit-xml-declaration': true() } })?*",
        )
    }
}

/// A stylesheet module whose declarations begin in its first line.
pub(crate) fn module(version: &str, declarations: &str) -> String {
    format!(
        "<xsl:stylesheet version='{version}' xmlns:xsl='http://www.w3.org/1999/XSL/Transform' xmlns:f='urn:f' \
         xmlns:xs='http://www.w3.org/2001/XMLSchema' xmlns:exsl='http://exslt.org/common' expand-text='yes' \
         exclude-result-prefixes='#all'>{declarations}</xsl:stylesheet>"
    )
}

/// The declarations and the expected outcome of each case in `xslt_cases.txt`.
pub(crate) fn cases() -> Vec<(String, &'static str)> {
    let case = |block: &'static str| {
        let (text, expected) = block.rsplit_once("\n=> ").unwrap();
        let text = text.lines().filter(|line| !line.starts_with('#')).collect::<Vec<_>>().join("\n");
        let (declarations, body) = text.split_once("\n--\n").unwrap_or(("", text.as_str()));
        (format!("{declarations}<xsl:template match=\"/\">{body}</xsl:template>"), expected.trim_end())
    };
    include_str!("xslt_cases.txt").split("\n\n").skip(1).map(case).collect()
}

fn mismatch(input: &str, outcome: &Result<String>, expected: &str) -> Option<String> {
    let (is_expected, found) = match outcome {
        Ok(text) => (text == expected, text.clone()),
        Err(error) => (expected.strip_prefix("error ") == Some(error.code.local.as_str()), error.to_string()),
    };
    (!is_expected).then(|| format!("{input}\n  expected {expected}\n  got {found}\n\n"))
}

#[test]
fn stylesheets_give_the_specified_results() {
    let wrong: String = cases()
        .iter()
        .filter_map(|(text, expected)| mismatch(text, &Store::with(text).transform(), expected))
        .collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn options_select_the_stylesheet_the_entry_and_the_delivery() {
    let store = Store::with(
        "<xsl:param name='g' select='0'/><xsl:param name='s' static='yes' select='0'/>
         <xsl:template name='xsl:initial-template'><o>{$g}{$s}</o></xsl:template>
         <xsl:template name='t' match='.' mode='m'>
           <xsl:param name='p'/><xsl:param name='q' tunnel='yes'/>{.}{$p}{$q}</xsl:template>
         <xsl:template name='two'><a/><xsl:result-document href='b'><b>second</b></xsl:result-document></xsl:template>
         <xsl:function name='f:f' visibility='public'>
           <xsl:param name='n'/><xsl:sequence select='$n, $n + 1'/></xsl:function>",
    );
    // MAIN and START abbreviate the usual stylesheet and entry point.
    let table = [
        ("MAIN, START", "?output/o", "00"),
        ("'stylesheet-node': doc('main.xsl'), START", "?output/o", "00"),
        ("'stylesheet-text': unparsed-text('main.xsl'), START", "?output/o", "00"),
        ("MAIN, START, 'stylesheet-params': map { xs:QName('g'): 1 }", "?output", "10"),
        ("MAIN, START, 'static-params': map { xs:QName('s'): 2 }", "?output", "02"),
        ("MAIN, START, 'static-params': map { xs:QName('s'): 3 }", "?output", "03"),
        ("MAIN, START, 'delivery-format': 'raw'", "?output instance of element(o)", "true"),
        ("MAIN, START, 'post-process': function($key, $result) { name($result/*) }", "?output", "o"),
        ("MAIN, 'initial-mode': xs:QName('m'), 'initial-match-selection': 1 to 3", "?output", "123"),
        (
            "MAIN, 'initial-template': xs:QName('t'), 'global-context-item': 1,
             'template-params': map { xs:QName('p'): 2 }, 'tunnel-params': map { xs:QName('q'): 3 }",
            "?output",
            "123",
        ),
        (
            "MAIN, 'initial-function': QName('urn:f', 'f'), 'function-params': [4], 'delivery-format': 'raw'",
            "?output[2]",
            "5",
        ),
        ("MAIN, 'initial-template': xs:QName('two'), 'base-output-uri': 'db:///o/a'", "('db:///o/b')", "second"),
        ("MAIN, 'initial-template': xs:QName('absent')", "?output", "error XTDE0040"),
        ("START", "?output", "error FOXT0002"),
        ("MAIN, START, 'stylesheet-node': doc('main.xsl')", "?output", "error FOXT0002"),
    ];
    let mut wrong = Vec::new();
    for (options, lookup, expected) in table {
        let options = options
            .replace("MAIN", "'stylesheet-location': 'main.xsl'")
            .replace("START", "'initial-template': QName('http://www.w3.org/1999/XSL/Transform', 'initial-template')");
        let query = format!("transform(map {{ {options} }}){lookup}");
        wrong.extend(mismatch(&query, &store.query(&query), expected));
    }
    assert!(wrong.is_empty(), "{}", wrong.concat());
}

#[test]
fn messages_are_returned_on_request_up_to_a_limit() {
    let messages = |body: &str| {
        let store = Store::with(&format!(
            "<xsl:template name='xsl:initial-template'>{body}</xsl:template>
             <xsl:template name='inner'><xsl:message>inner</xsl:message></xsl:template>"
        ));
        store.query(
            "let $key := xs:QName('dbxml:messages')
             return transform(map { 'stylesheet-location': 'main.xsl', 'vendor-options': map { $key: true() } })($key)",
        )
    };
    let inner = "{transform(map { 'stylesheet-location': 'main.xsl', 'initial-template': xs:QName('inner') })?output}";
    assert_eq!(messages(&format!("<xsl:message>outer</xsl:message>{inner}")).unwrap(), "outer inner");
    let many = messages("<xsl:for-each select='1 to 1002'><xsl:message select='.'/></xsl:for-each>").unwrap();
    assert!(many.ends_with(" 1000 further messages omitted: 2"), "{many}");
    assert_eq!(messages(&format!("<xsl:message>{}</xsl:message>", "é".repeat(1001))).unwrap(), "é".repeat(1000) + "…");
    let error = messages("<xsl:message>why</xsl:message><xsl:message terminate='yes'>stop</xsl:message>").unwrap_err();
    assert_eq!(error.message, "stop (earlier messages: why)");
}

#[test]
fn a_literal_result_element_is_a_stylesheet() {
    let store = Store::with("");
    store.put("main.xsl", "<a xsl:version='1.0' xmlns:xsl='http://www.w3.org/1999/XSL/Transform' b='{//i}'/>");
    assert_eq!(store.transform().unwrap(), r#"<a b="x"/>"#);
}

#[test]
fn a_stylesheet_error_has_a_module_a_line_and_a_code() {
    for (instruction, code) in [
        ("<xsl:unknown/>", "XTSE0010"),
        ("<xsl:text unknown='1'/>", "XTSE0090"),
        ("<xsl:call-template name='absent'/>", "XTSE0650"),
        ("<xsl:value-of select='1 +'/>", "XPST0003"),
        ("<a b='{$absent}'/>", "XPST0008"),
        ("<xsl:value-of select='1 idiv count(none)'/>", "FOAR0001"),
        ("<xsl:element name='{count(*)}'/>", "XTDE0820"),
    ] {
        let store = Store::with("<xsl:import href='library.xsl'/>");
        store
            .put("library.xsl", &module("3.0", &format!("\n<xsl:template match='/'>\n{instruction}\n</xsl:template>")));
        let error = store.transform().unwrap_err();
        assert_eq!(error.code.local.as_str(), code, "{error}");
        let location = error.location.as_ref().map(|at| (at.module.as_deref(), at.line));
        assert_eq!(location, Some((Some("db:///c/library.xsl"), 3)), "{error}");
    }
}

#[test]
fn endless_recursion_in_a_stylesheet_ends_at_a_limit() {
    for body in [
        "<xsl:call-template name='t'/>",
        "<xsl:apply-templates select='.'/>",
        "<a><xsl:apply-templates select='.'/></a>",
        "<xsl:sequence select='f:f(1)'/>",
        "<xsl:try><xsl:call-template name='t'/><xsl:catch/></xsl:try>",
        "<xsl:call-template name='t'><xsl:with-param name='p' select='$p || $p'/></xsl:call-template>",
        "<xsl:sequence select=\"transform(map { 'stylesheet-location': 'main.xsl', 'source-node': . })?output\"/>",
    ] {
        let store = Store::with(&format!(
            "<xsl:function name='f:f'><xsl:param name='n'/><xsl:sequence select='1 + f:f($n + 1)'/></xsl:function>
             <xsl:template match='/' name='t'><xsl:param name='p' select='1'/>{body}</xsl:template>"
        ));
        let error = store.transform().expect_err(body);
        let is_too_deep = error.message.contains("nesting depth");
        assert!(Limit::of(&error).is_some() || is_too_deep, "{body}: {error}");
    }
}

#[test]
fn circular_imports_and_inclusions_are_static_errors() {
    for (declaration, code) in [("import", "XTSE0210"), ("include", "XTSE0180")] {
        let store = Store::with(&format!("<xsl:{declaration} href='library.xsl'/>"));
        store.put("library.xsl", &module("3.0", &format!("<xsl:{declaration} href='./main.xsl'/>")));
        let error = store.transform().unwrap_err();
        assert_eq!(error.code.local.as_str(), code, "{error}");
    }
}

#[test]
fn an_exponential_import_graph_is_rejected() {
    // A billion paths, through a graph that is too shallow for a limit on depth alone.
    const LEVELS: usize = 9;
    for declaration in ["import", "include"] {
        let references = |level: usize| format!("<xsl:{declaration} href='{level}.xsl'/>").repeat(10);
        let store = Store::with(&references(1));
        for level in 1..LEVELS {
            store.put(&format!("{level}.xsl"), &module("3.0", &references(level + 1)));
        }
        store.put(&format!("{LEVELS}.xsl"), &module("3.0", "<xsl:template match='i'/>"));
        store.transform().expect_err(declaration);
    }
}

#[test]
fn only_declared_static_parameters_select_a_compiled_stylesheet() {
    let store = Store::with(
        "<xsl:param name='a' static='yes'/><xsl:param name='b' static='yes' use-when='$a = 2'/>
         <xsl:template name='xsl:initial-template'>{$a}<xsl:value-of select='$b' use-when='$a = 2'/></xsl:template>",
    );
    let call = |a: u32, b: u32| {
        let params = format!("map {{ xs:QName('a'): {a}, xs:QName('b'): {b} }}");
        format!("transform(map {{ 'stylesheet-location': 'main.xsl', 'static-params': {params} }})?output")
    };
    let query = [call(1, 1), call(1, 2), call(2, 1), call(2, 2), call(1, 3), call(2, 1)].join(", ");
    for _ in 0..2 {
        assert_eq!(store.query(&query).unwrap(), "1 1 21 22 1 21");
        assert_eq!(store.compilations.load(Ordering::Relaxed), 3);
    }
}

#[test]
fn a_stylesheet_is_compiled_again_only_when_a_module_changes() {
    let store = Store::with("<xsl:import href='library.xsl'/>");
    let check = |output: &str, compilations: usize| {
        assert_eq!(store.transform().unwrap(), output);
        assert_eq!(store.compilations.load(Ordering::Relaxed), compilations);
    };
    check("[x][y][z]", 1);
    store.put("source.xml", "<i>a</i>");
    check("[a]", 1);
    let library = "<xsl:variable name='g' select='string(/)'/><xsl:template match='i'>({$g})</xsl:template>";
    store.put("library.xsl", &module("3.0", library));
    check("(a)", 2);
    // The values of global variables belong to a run, and not to the cached stylesheet.
    store.put("source.xml", "<i>b</i>");
    check("(b)", 2);
    // A caller who cannot read a module must not get it from the cache.
    store.texts.lock().unwrap().remove("db:///c/library.xsl");
    assert_eq!(store.transform().unwrap_err().code.local.as_str(), "XTSE0165");
}

/// The budget of a test has steps for a few passes over the siblings, but not for one pass for each.
#[test]
fn common_idioms_take_a_linear_number_of_steps() {
    let items: String = (1..=2_000).map(|n| format!("<i xml:id='i{n}' n='{n}'/>")).collect();
    for body in [
        "{following-sibling::i[position() &lt; 3]}",
        "{(following-sibling::i)[1]}",
        "{preceding-sibling::i[@n][1]}",
        "{$all[xs:integer(current()/@n)]}",
        "{$all[last() - number(current()/@n)]}",
        "{$all[@n != current()/@n][1]}",
        "<xsl:number level='any'/>",
        "<xsl:apply-templates select='.'/>",
    ] {
        let store = Store::with(&format!(
            "<xsl:variable name='all' select='//i'/>
             <xsl:function name='f:is'><xsl:param name='i'/><xsl:sequence select='$i/@n = 7'/></xsl:function>
             <xsl:template match='i[f:is(current())] | i[last()]'/>
             <xsl:template match='/'><xsl:for-each select='$all'>{body}</xsl:for-each></xsl:template>"
        ));
        store.put("source.xml", &format!("<r>{items}</r>"));
        store.transform().unwrap_or_else(|error| panic!("{body}: {error}"));
    }
}

#[test]
fn a_temporary_tree_counts_as_memory_while_a_node_of_it_is_in_use() {
    let run = |kept: &str| {
        let store = Store::with(&format!(
            "<xsl:template match='/'><xsl:variable name='r' select='r'/><xsl:variable name='all' as='item()*'>
               <xsl:for-each select='1 to 20'><xsl:variable name='v'><xsl:copy-of select='$r'/></xsl:variable>
                 <xsl:sequence select='{kept}'/></xsl:for-each>
             </xsl:variable>{{count($all)}}</xsl:template>"
        ));
        store.put("source.xml", &format!("<r>{}</r>", "x".repeat(100_000)));
        store.query_within(
            "transform(map { 'stylesheet-location': 'main.xsl', 'source-node': doc('source.xml') })?*",
            1 << 20,
        )
    };
    assert_eq!(run("name($v/r)").unwrap(), "20");
    for kept in ["$v", "$v/r"] {
        assert_eq!(Limit::of(&run(kept).unwrap_err()), Some(Limit::Memory), "{kept}");
    }
}

#[test]
fn generated_ids_are_the_same_in_every_run() {
    let run = || {
        Store::with("<xsl:template match='i'>{generate-id()} {generate-id(copy-of())} </xsl:template>")
            .transform()
            .unwrap()
    };
    assert_eq!(run(), run());
    assert_eq!(run().split_whitespace().collect::<std::collections::HashSet<_>>().len(), 6);
}

#[test]
fn stripping_whitespace_preserves_the_order_of_documents() {
    let store = Store::with(
        "<xsl:strip-space elements='*'/><xsl:param name='all'/>\
         <xsl:template match='/'>{(. | $all)/*/name()}</xsl:template>",
    );
    let query = "let $all := ('<a> </a>', '<b> </b>', '<c/>') ! parse-xml(.)
                 return transform(map { 'stylesheet-location': 'main.xsl', 'source-node': $all[2],
                   'stylesheet-params': map { QName('', 'all'): $all[position() != 2] } })?*";
    assert_eq!(store.query(query).unwrap(), "a b c");
}

#[test]
fn a_collection_can_have_a_file_pattern() {
    for (uri, expected) in [
        ("d/?select=*.xml", "0 1"),
        ("d?select=*.(xml|svg);on-error=ignore", "0 1 2"),
        ("d/?recurse=yes;select=a.xml", "0 3"),
        ("d/?select=b c.*", "1"),
    ] {
        let store = Store::with(&format!(
            "<xsl:template match='/'><xsl:value-of select=\"sort(collection('{uri}'))\"/></xsl:template>"
        ));
        for (number, name) in ["d/a.xml", "d/b%20c.xml", "d/c.svg", "d/e/a.xml"].iter().enumerate() {
            store.put(name, &format!("<n>{number}</n>"));
        }
        assert_eq!(store.transform().unwrap(), expected, "{uri}");
    }
}
