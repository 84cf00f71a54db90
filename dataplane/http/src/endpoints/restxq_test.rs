//! RESTXQ 1.0, section by section, and our extensions. `tests/cluster` runs such functions over HTTP.

use super::arguments::Arguments;
use super::input::{Input, cookies};
use super::routing::{ErrorName, Route, Target, error_page, route};
use super::source::{Source, SourceId};
use super::table::Table;
use crate::body::RequestBody;
use crate::media::{ContentType, preferences};
use crate::memory::MemoryBudget;
use crate::parameters::Parameters;
use axum::http::{HeaderMap, HeaderName, header};
use phoenixmldb_xquery::web::Request;
use std::sync::Arc;

/// A module whose prefix is `name`, in the namespace `urn:name`.
pub(crate) fn library(name: &str, prolog: &str) -> String {
    format!("module namespace {name} = 'urn:{name}'; {prolog}")
}

pub(crate) fn table_of(modules: &[(&str, &str)], endpoints: &[(&str, &str)]) -> Table {
    let modules = modules.iter().map(|(name, prolog)| (SourceId::Module(format!("urn:{name}")), library(name, prolog)));
    let endpoints = endpoints.iter().map(|(name, text)| (SourceId::Endpoint((*name).to_owned()), (*text).to_owned()));
    Table::build(
        modules.chain(endpoints).map(|(id, text)| (id, Arc::new(Source::new(&text)))).collect(),
        &Table::default(),
    )
}

/// One module with a function for each list of annotations, named `f0`, `f1` and so on.
fn functions(annotations: &[&str]) -> Table {
    let declare = |(number, annotations)| format!("declare {annotations} function m:f{number}($a, $b) {{ 1 }};");
    table_of(&[("m", &annotations.iter().enumerate().map(declare).collect::<String>())], &[])
}

/// `METHOD /path`, followed by a line for each header.
fn parse(request: &str) -> (Target, HeaderMap, &str) {
    let mut lines = request.lines();
    let (method, url) = lines.next().unwrap().split_once(' ').unwrap();
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let header = |line: &str| {
        line.split_once(": ").map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap()))
    };
    let headers: HeaderMap = lines.filter_map(header).collect();
    let target = Target {
        method: method.to_owned(),
        path: path[1..].split_terminator('/').map(|segment| crate::parameters::decode(segment).unwrap()).collect(),
        content_type: ContentType::of(&headers).essence,
        accepted: preferences(&headers, header::ACCEPT),
        is_preflight: false,
    };
    (target, headers, query)
}

/// The name of the endpoint without its module, or why there is none.
fn routed(table: &Table, request: &str) -> String {
    match route(table, &parse(request).0) {
        Route::Endpoint(found) if found.endpoint.definition.is_err() => "broken".to_owned(),
        Route::Endpoint(found) => found.endpoint.name.trim_start_matches("m.").to_owned(),
        Route::File(file) => file.file.clone(),
        Route::Refused(mismatch, _) => format!("{mismatch:?}"),
        Route::NotFound => "NotFound".to_owned(),
    }
}

fn assert_routes(table: &Table, expected: &[(&str, &str)]) {
    for (request, endpoint) in expected {
        assert_eq!(routed(table, request), *endpoint, "{request}");
    }
}

/// The arguments that a request binds, or the error.
async fn bound(table: &Table, request: &str, body: &[u8]) -> String {
    let (target, headers, query) = parse(request);
    let Route::Endpoint(found) = route(table, &target) else { panic!("no endpoint for {request}") };
    let mut reader =
        RequestBody::new(body.to_vec().into(), &headers, MemoryBudget::new(1 << 30).reservation()).unwrap();
    let mut input = Input::read(&headers, &mut reader).await.unwrap();
    let definition = found.endpoint.definition.as_ref().unwrap();
    if !definition.takes(super::definition::Origin::Body)
        && let Err(problem) = input.parse_fields(&headers, &mut reader).await
    {
        return problem.error.message;
    }
    let request = Request {
        method: target.method.clone(),
        parameters: Parameters::parse(query).unwrap().iter().map(|(a, b)| (a.to_owned(), b.to_owned())).collect(),
        headers: headers.iter().map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned())).collect(),
        cookies: cookies(&headers),
        ..Request::default()
    };
    match (Arguments { bindings: &found.bindings, request: &request, input: &input, is_strict: true }).bind(definition)
    {
        Ok(variables) => {
            let values = variables.iter().flat_map(|variable| &variable.values);
            values
                .map(|it| format!("{}({})", it.r#type.trim_start_matches("xs:"), it.value))
                .collect::<Vec<_>>()
                .join(" ")
        }
        Err(problem) => problem.error.message,
    }
}

fn function(annotations: &str, parameters: &str) -> Table {
    table_of(&[("m", &format!("declare {annotations} function m:f({parameters}) {{ 1 }};"))], &[])
}

#[test]
fn parameters_are_mapped_by_name_and_may_stay_unmapped() {
    let table = function("%rest:path('/{$b}/{$a}') %output:method('json')", "$a as xs:int, $unmapped as node()?, $b");
    let definition = table.endpoints[0].definition.as_ref().unwrap();
    let call = definition.body.rsplit("Q{urn:m}").next().unwrap().replace(super::annotations::ARGUMENTS, "");
    assert_eq!(call, "f($a, (), $b)");
    let caller = [(SourceId::Endpoint("caller".to_owned()), Arc::new(Source::new(&definition.query())))];
    let both = Table::build(table.sources.clone().into_iter().chain(caller).collect(), &table);
    assert_eq!(both.endpoints[0].definition.as_ref().unwrap().serialization.content_type(), "application/json");
}

#[test]
fn invalid_annotations_are_errors_that_name_the_function() {
    for (annotations, parameters, cause) in [
        ("%rest:GET", "", "needs either %rest:path or %rest:error"),
        ("%rest:path", "", "takes one value"),
        ("%rest:path('/a', '/b')", "", "takes one value"),
        ("%rest:path('/a') %rest:path('/b')", "", "more than once"),
        ("%rest:path('/{a}')", "$a", "a variable is written {$name}"),
        ("%rest:path('/{$a}')", "", "$a, which is not a parameter"),
        ("%rest:path('/{$a}')", "$a as element()", "atomic type"),
        ("%rest:path('/{$a}')", "$a as empty-sequence()", "atomic type"),
        ("%rest:path('/a')", "$a as xs:string", "no annotation maps $a"),
        ("%rest:path('/a') %rest:GET %rest:GET", "", "more than once"),
        ("%rest:path('/a') %rest:GET('{$a}')", "$a", "cannot have a request body"),
        ("%rest:path('/a') %rest:POST('a')", "$a", "where {$name} is expected"),
        ("%rest:path('/a') %rest:PUT('{$a}', '{$a}')", "$a", "at most one"),
        ("%rest:path('/a') %rest:PUT('{$a}')", "$a as empty-sequence()", "atomic type"),
        ("%rest:path('/a') %rest:TRACE", "", "not a RESTXQ annotation"),
        ("%rest:path('/a') %rest:consumes('xml')", "", "takes media types"),
        ("%rest:path('/a') %rest:produces", "", "takes media types"),
        ("%rest:path('/a') %rest:query-param('a')", "$a", "takes a name"),
        ("%rest:path('/a') %rest:query-param('a', '{$b}')", "$a", "not a parameter"),
        ("%rest:path('/a') %rest:header-param('a', '{$a}')", "$a as node()*", "atomic type"),
        ("%rest:path('/a') %rest:cookie-param('a', '{$a}', 1, 2)", "$a as xs:int?", "several defaults"),
        ("%rest:path('/a') %rest:form-param('a', '{$a}', 'x')", "$a as xs:int", "invalid default"),
        ("%rest:path('/{$a}') %rest:query-param('a', '{$a}')", "$a", "another annotation names too"),
        ("%rest:path('/a') %output:method('nonsense')", "", "output:method"),
        ("%rest:path('/a') %output:color('red')", "", "output:color"),
        ("%rest:path('/a') %private", "", "%private"),
        ("%rest:path('/a') %rest:GET %updating", "", "cannot answer GET"),
        ("%rest:path('/a') %dbxml:pubic", "", "%dbxml:pubic"),
        ("%rest:path('/a') %dbxml:role('a b')", "", "not a valid user or role name"),
        ("%rest:path('/a') %Q{http://basex.org/modules/perm}allow('admin')", "", "not supported"),
        ("%rest:path('/a') %rest:error-param('code', '{$a}')", "$a", "needs %rest:error"),
        ("%Q{http://basex.org/modules/perm}check('/a')", "", "not supported"),
        ("%rest:error('x:y')", "", "not bound"),
    ] {
        let table = function(annotations, parameters);
        let fault = table.endpoints[0].definition.as_ref().err().unwrap_or_else(|| panic!("{annotations}"));
        let message = fault.to_problem().error.message;
        assert!(message.starts_with("function m:f: ") && message.contains(cause), "{annotations}: {message}");
        assert!(message.ends_with("(line 1, column 31 of the module urn:m)"), "{message}");
    }
}

#[test]
fn methods_constrain_a_function_and_none_means_all() {
    let table = functions(&[
        "%rest:path('/all')",
        "%rest:path('/a') %rest:GET %rest:DELETE",
        "%rest:path('/a') %rest:PUT('{$a}') %rest:POST('{$a}') %rest:PATCH %rest:OPTIONS %rest:method('report')",
        "%rest:path('/b') %rest:GET",
        "%rest:path('/b') %rest:HEAD",
        "%rest:path('/update') %updating",
    ]);
    assert_routes(
        &table,
        &[
            ("GET /all", "f0"),
            ("PROPFIND /all", "f0"),
            ("DELETE /a", "f1"),
            ("HEAD /a", "f1"),
            ("POST /a", "f2"),
            ("OPTIONS /a", "f2"),
            ("REPORT /a", "f2"),
            ("LOCK /a", "Method"),
            ("HEAD /b", "f4"),
            ("GET /b", "f3"),
            ("POST /update", "f5"),
            ("GET /update", "Method"),
            ("GET /c", "NotFound"),
        ],
    );
}

#[test]
fn more_constraints_win_before_a_more_specific_path() {
    let all = [
        "%rest:path('/{$a}') %rest:POST %rest:consumes('text/plain')",
        "%rest:path('/{$a}') %rest:POST",
        "%rest:path('/{$a}') %rest:produces('text/plain')",
        "%rest:path('/a')",
    ];
    for best in 0..all.len() {
        assert_routes(&functions(&all[best..]), &[("POST /a\nContent-Type: text/plain", "f0")]);
    }
}

#[test]
fn paths_are_preferred_from_left_to_right_and_wildcards_last() {
    let all = [
        "%rest:path('/person/elisabeth')",
        "%rest:path('/person/{$a=e.[a-z]+}')",
        "%rest:path('/person/{$a}')",
        "%rest:path('/{$a}/elisabeth')",
        "%rest:path('/{$a}/{$b}')",
        "%rest:path('/person/{$a=.+}') %rest:GET",
        "%rest:path('/{$a=.*}') %rest:GET",
    ];
    for best in 0..all.len() {
        let reversed: Vec<&str> = all[best..].iter().rev().copied().collect();
        assert_routes(&functions(&reversed), &[("GET /person/elisabeth/", &format!("f{}", reversed.len() - 1))]);
    }
    let table = functions(&["%rest:path('')", "%rest:path('/files/{$a=.+}')", "%rest:path('/one/{$a}')"]);
    assert_routes(&table, &[("GET /", "f0"), ("GET /files/a/../b", "NotFound"), ("GET /one/..%2Fb", "NotFound")]);
}

#[test]
fn absolute_media_types_win_over_ranges() {
    let table = functions(&[
        "%rest:path('/in') %rest:consumes('application/*')",
        "%rest:path('/in') %rest:consumes('application/xml', 'text/xml')",
        "%rest:path('/out') %rest:produces('text/*')",
        "%rest:path('/out') %rest:produces('text/html')",
        "%rest:path('/out') %rest:produces('application/json')",
    ]);
    assert_routes(
        &table,
        &[
            ("POST /in\nContent-Type: Application/XML; charset=utf-8", "f1"),
            ("POST /in\nContent-Type: application/json", "f0"),
            ("POST /in\nContent-Type: text/plain", "ContentType"),
            ("GET /out\nAccept: text/html", "f3"),
            ("GET /out\nAccept: text/plain", "f2"),
            ("GET /out\nAccept: text/html;q=0.5, application/json", "f4"),
            ("GET /out\nAccept: */*, text/html;q=0, text/*;q=0.1", "f4"),
            ("GET /out", "f3"),
            ("GET /out\nAccept: image/png", "Accept"),
        ],
    );
}

#[test]
fn a_main_module_owns_its_paths_and_shares_them_by_method() {
    let update = |path: &str| format!("declare option rest:path '{path}'; dbxml:put('c/a', <a/>)");
    let table = table_of(
        &[("m", "declare %rest:GET %rest:produces('*/*') %rest:path('/{$a}') function m:f($a) { 1 };")],
        &[
            ("list", "declare option rest:path '/items'; 1"),
            ("add", &update("/items")),
            ("purge", &update("/items/purge")),
            ("item", "declare option rest:path '/items/{$id}'; declare variable $id external; 1"),
            ("own", "declare %rest:path('/own/f') function local:f() { 1 }; ()"),
        ],
    );
    assert_routes(
        &table,
        &[
            ("GET /items", "list"),
            ("POST /items", "add"),
            ("POST /list", "list"),
            ("GET /add", "Method"),
            ("GET /items/purge", "Method"),
            ("POST /items/1", "item"),
            ("GET /other", "f"),
            ("GET /own/f", "own.f"),
        ],
    );
}

#[test]
fn a_broken_endpoint_never_hands_its_path_to_another() {
    let healthy = ("item", "declare option rest:path '/items/{$id}'; declare variable $id external; 1");
    for text in [
        "import module 'urn:gone'; declare option rest:path '/items/purge'; 1",
        "declare option rest:path\n\"/items/purge\"; (",
    ] {
        assert_routes(
            &table_of(&[], &[healthy, ("purge", text)]),
            &[("POST /items/purge", "broken"), ("GET /items/1", "item")],
        );
    }
    for prolog in [
        "declare %rest:path( '/items/purge') function m:f() { $x };",
        "declare %rest:path('/items/purge') %rest:GOT function m:f() { 1 };",
    ] {
        assert_routes(&table_of(&[("m", prolog)], &[healthy]), &[("GET /items/purge", "broken")]);
    }
}

#[tokio::test]
async fn parameters_come_from_the_url_forms_headers_and_cookies() {
    const FORM: &str = "POST /\nContent-Type: application/x-www-form-urlencoded";
    for (annotation, declared, request, body, expected) in [
        ("query-param('x', '{$a}')", "xs:int*", "GET /?x=1&y=3&x=2", "", "int(1) int(2)"),
        ("query-param('x', '{$a}', 7, '8')", "xs:int*", "GET /?x=", "", "int(7) int(8)"),
        ("query-param('x', '{$a}', 7)", "item()*", "GET /", "", "integer(7)"),
        ("query-param('x', '{$a}', 'd')", "xs:string", "GET /?x=", "", "string()"),
        ("query-param('x', '{$a}')", "xs:int", "GET /", "", "the parameter x is missing"),
        ("query-param('x', '{$a}')", "xs:int?", "GET /?x=1&x=2", "", "the parameter x is given more than once"),
        ("query-param('x', '{$a}')", "xs:string?", FORM, "x=1", ""),
        ("form-param('x', '{$a}')", "xs:string?", FORM, "x=a+%C3%A4", "string(a ä)"),
        ("form-param('x', '{$a}')", "xs:string?", FORM, "x=%E4&_charset_=windows-1252", "string(ä)"),
        ("form-param('x', '{$a}')", "xs:string?", &format!("{FORM}; charset=iso-8859-1"), "x=%E4", "string(ä)"),
        ("form-param('x', '{$a}')", "xs:string?", FORM, "x=%E4", "\"%E4\" is not percent-encoded UTF-8"),
        ("form-param('x', '{$a}')", "xs:string?", FORM, "x=a%0Bb%1D", "string(a\nb\u{1D})"),
        (
            "form-param('x', '{$a}')",
            "xs:string?",
            "POST /\nContent-Type: application/json",
            r#"{"x":"a\fb"}"#,
            "string(a\u{C}b)",
        ),
        ("form-param('x', '{$a}')", "xs:boolean", "GET /?x=on", "", "boolean(true)"),
        ("form-param('x', '{$a}')", "xs:time*", FORM, "x=10:30&x=10:30:05", "time(10:30:00) time(10:30:05)"),
        ("form-param('x', '{$a}')", "xs:dateTime", FORM, "x=2026-01-02T10:30", "dateTime(2026-01-02T10:30:00)"),
        (
            "form-param('x', '{$a}')",
            "xs:long*",
            "POST /\nContent-Type: application/json",
            r#"{"x": [12345678901234567, "2", null]}"#,
            "long(12345678901234567) long(2)",
        ),
        ("header-param('X-A', '{$a}')", "xs:string*", "GET /\nX-a: b, c\nx-a: d", "", "string(b) string(c) string(d)"),
        ("header-param('Date', '{$a}')", "xs:string?", "GET /\nDate: Tue, 1 Dec", "", "string(Tue, 1 Dec)"),
        ("cookie-param('x', '{$a}')", "xs:string?", "GET /\nCookie: y=1; x=a%3Bb; x=c", "", "string(a;b)"),
        ("cookie-param('x', '{$a}', 'd')", "xs:string?", "GET /\nCookie: X=1", "", "string(d)"),
    ] {
        let table = function(&format!("%rest:path('/') %rest:{annotation}"), &format!("$a as {declared}"));
        assert_eq!(bound(&table, request, body.as_bytes()).await, expected, "{annotation} {request} {body}");
    }
}

#[tokio::test]
async fn the_media_type_of_a_body_decides_its_type() {
    let table = function("%rest:path('/') %rest:PUT('{$a}')", "$a");
    let cases: [(&str, &[u8], &str); 6] = [
        ("text/plain", b"<a/>", "string(<a/>)"),
        ("text/xml", b"<a/>", "document-node()(<a/>)"),
        (
            "application/tei+xml",
            b"<?xml version='1.0' encoding='ISO-8859-1'?><a>\xE4</a>",
            "document-node()(<?xml version='1.0' encoding='ISO-8859-1'?><a>ä</a>)",
        ),
        ("application/json", b"[1]", "json([1])"),
        ("image/png", b"\xFF\x00", "base64Binary(/wA=)"),
        ("image/png", b"", ""),
    ];
    for (media_type, body, expected) in cases {
        assert_eq!(bound(&table, &format!("PUT /\nContent-Type: {media_type}"), body).await, expected);
    }
}

#[tokio::test]
async fn every_uploaded_file_is_bound_or_the_form_is_rejected() {
    let table = function("%rest:path('/') %rest:form-param('f', '{$a}')", "$a");
    let upload = async |dispositions: &[&str]| {
        let part = |parameters: &&str| format!("--B\r\nContent-Disposition: form-data; {parameters}\r\n\r\n\r\n");
        let form = dispositions.iter().map(part).collect::<String>() + "--B--\r\n";
        bound(&table, "POST /\nContent-Type: multipart/form-data; boundary=B", form.as_bytes()).await
    };
    for (disposition, name) in [
        (r#"filename="my name; name=g.txt"; name="f""#, "my name; name=g.txt"),
        (r#"Name=f; filename="a"; filename*=utf-8''%C3%A4.txt"#, "ä.txt"),
        ("name = f ; filename*=iso-8859-1'de'%E4", "ä"),
        (r#"name="f"; filename="C:\dir\a \"b\".txt""#, "a \"b\".txt"),
    ] {
        assert_eq!(upload(&[disposition]).await, format!("files([[{name:?},\"\"]])"));
    }
    let alike = ["name=f; filename=1/a.b", "name=f; filename=2/a.b", "name=f; filename=a-2.b"];
    assert_eq!(upload(&alike).await, r#"files([["a.b",""],["a-3.b",""],["a-2.b",""]])"#);
    for malformed in ["filename=a", "name=f; filename=\"a"] {
        assert!(upload(&[malformed]).await.contains("Content-Disposition"), "{malformed}");
    }
}

#[tokio::test]
async fn an_upload_binds_by_the_declared_type() {
    const REQUEST: &str = "POST /\nContent-Type: multipart/form-data; boundary=B";
    let part = |name: &str, content: &str| {
        format!("--B\r\nContent-Disposition: form-data; name=\"f\"; filename=\"{name}\"\r\n\r\n{content}\r\n")
    };
    let form = format!("{}{}--B--\r\n", part("../a.xml", "<a/>"), part("", ""));
    for (declared, expected) in [
        ("map(*)", r#"files([["a.xml","PGEvPg=="]])"#),
        ("xs:base64Binary", "base64Binary(PGEvPg==)"),
        ("document-node()", "document-node()(<a/>)"),
        ("xs:string", "string(<a/>)"),
    ] {
        let table = function("%rest:path('/') %rest:form-param('f', '{$a}')", &format!("$a as {declared}"));
        assert_eq!(bound(&table, REQUEST, form.as_bytes()).await, expected);
        assert!(bound(&table, REQUEST, &form.as_bytes()[..70]).await.contains("multipart form is malformed"));
    }
}

#[tokio::test]
async fn a_binary_body_has_its_bytes_whatever_the_media_type() {
    let table = table_of(&[], &[("e", "declare variable $body as xs:base64Binary external; 1")]);
    assert_eq!(bound(&table, "POST /e\nContent-Type: text/plain", b"QQ==").await, "base64Binary(UVE9PQ==)");
}

#[tokio::test]
async fn a_main_module_ignores_only_what_browsers_add() {
    let table = table_of(&[], &[("e", "declare variable $year as xs:int? external; 1")]);
    assert_eq!(bound(&table, "GET /e?year=&utm_source=a&fbclid=b&_=1", b"").await, "");
    assert_eq!(bound(&table, "GET /e?yaer=1", b"").await, "unknown parameter \"yaer\"");
    let form = "POST /e\nContent-Type: application/x-www-form-urlencoded";
    assert_eq!(bound(&table, form, b"year=1&go=Search&year-button=").await, "int(1)");
    assert_eq!(bound(&table, form, b"go=Search&yaer=1").await, "unknown parameter \"yaer\"");
    assert_eq!(bound(&table, "GET /e?year=1&submit=Search", b"").await, "int(1)");
}

#[test]
fn the_most_specific_error_page_of_the_module_is_shown() {
    let table = functions(&[
        "%rest:error('*')",
        "%rest:error('err:*')",
        "%rest:error('*:FOAR0001', 'dbxml:HTTP404')",
        "%rest:path('/a')",
    ]);
    let page = |failed, namespace: &str, local: &str| {
        let code = ErrorName { namespace: namespace.to_owned(), local: local.to_owned() };
        error_page(&table, &parse("GET /b").0, failed, &[code]).map(|page| page.name.as_str())
    };
    let (standard, ours) = (phoenixmldb_xdm::error::ERROR_NAMESPACE, phoenixmldb_xquery::context::DATABASE_NAMESPACE);
    let failed = table.endpoints.last();
    assert_eq!(page(failed, standard, "FOAR0001"), Some("m.f2"));
    assert_eq!(page(failed, standard, "FORG0001"), Some("m.f1"));
    assert_eq!(page(failed, "urn:other", "E"), Some("m.f0"));
    assert_eq!(page(None, ours, "HTTP404"), Some("m.f2"));
    assert_eq!(page(None, ours, "HTTP400"), None);
    assert_eq!(page(table_of(&[], &[("e", "1")]).endpoints.first(), standard, "FOAR0001"), None);
}

#[test]
fn a_path_may_be_written_as_in_a_url() {
    let table = functions(&["%rest:path('/old%20news')", "%rest:path('/100%')", "%rest:path('/%C3%A4{$a}')"]);
    assert_routes(&table, &[("GET /old%20news", "f0"), ("GET /100%25", "f1"), ("GET /%C3%A4x", "f2")]);
}

#[test]
fn the_keyword_updating_may_stand_among_the_annotations() {
    let table = function("%rest:path('/a') updating %rest:POST", "");
    assert!(table.endpoints[0].definition.as_ref().unwrap().is_updating);
}
