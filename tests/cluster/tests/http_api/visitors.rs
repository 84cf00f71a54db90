//! What anonymous visitors receive from the public endpoints of a secured cluster.

use super::{Api, XQUERY, expect, problem};
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use phoenixmldb_cluster_tests::secrets::PASSWORD;

async fn secure<'a>(api: &'a Api, open: &Client) -> Site<'a> {
    api.container("shop").await;
    open.add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let credentials = Some(Credentials::Password { user: "root".into(), password: PASSWORD.into() });
    let admin =
        Client::new(ClusterClientOptions { nodes: vec![api.0.clone()], credentials, ..Default::default() }).unwrap();
    admin.require_login(true).await.unwrap();
    admin.set_role("site", vec!["query,put:shop".to_owned()]).await.unwrap();
    Site { api, login: format!("Bearer {}", admin.create_key("root", None).await.unwrap().key), admin }
}

pub(super) async fn check(api: &Api, open: &Client) {
    let site = secure(api, open).await;
    Box::pin(a_late_error_is_hidden_and_gets_the_error_page(&site)).await;
    Box::pin(a_key_replays_only_for_the_visitor_who_used_it(&site)).await;
    Box::pin(a_stored_result_is_not_repeated_for_another_user(&site)).await;
    Box::pin(the_items_of_a_result_form_one_body(&site)).await;
    Box::pin(an_endpoint_keeps_its_own_entity_tag(&site)).await;
    Box::pin(asking_for_csv_reveals_nothing_that_the_output_omits(&site)).await;
    Box::pin(super::approvals::check(api, &site.admin)).await;
}

/// The retries run at the leader, which has not seen their requests.
pub(super) async fn check_contention(nodes: &[Api], open: &Client) {
    const VISITORS: usize = 24;
    expect(201, nodes[0].put(&format!("{}/n.xml", nodes[0].container("hidden").await), "<n/>").await);
    let site = secure(&nodes[0], open).await;
    let next = "declare %updating %rest:POST %rest:path('/next') function m:next() {
        let $n := doc('shop/n.xml')/n return (replace value of node $n with $n + 1,
        string-join(($n + 1, request:header('X-Visitor'), doc-available('hidden/n.xml')), ' ')) };";
    site.publish("next", next).await;
    let counter = site.api.request("PUT /v1/containers/shop/documents/n.xml").header("Authorization", &site.login);
    expect(201, counter.body("", "<n>0</n>").send().await);
    let visit = async |visitor: usize| {
        let request = nodes[visitor % nodes.len()].request("POST /app/next").header("X-Visitor", &visitor.to_string());
        let body = expect(200, request.send().await).body;
        let number = body.trim().strip_suffix(&format!(" {visitor} false")).unwrap_or_else(|| panic!("{body}"));
        number.parse::<usize>().unwrap()
    };
    let mut numbers = futures::future::join_all((0..VISITORS).map(visit)).await;
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(1..=VISITORS));
}

/// Stores code as an administrator.
struct Site<'a> {
    api: &'a Api,
    login: String,
    admin: Client,
}

impl Site<'_> {
    /// Stores a module with the prefix `m`, and makes all its functions public.
    async fn publish(&self, name: &str, functions: &str) {
        let functions = functions.replace("declare ", "declare %dbxml:public %dbxml:role('site') ");
        let request = self.api.request(&format!("PUT /v1/modules/urn:{name}")).header("Authorization", &self.login);
        expect(201, request.body("", format!("module namespace m = 'urn:{name}'; {functions}")).send().await);
    }
}

async fn a_late_error_is_hidden_and_gets_the_error_page(site: &Site<'_>) {
    let functions = "declare %rest:path('/late/{$grade}') function m:late($grade as xs:string) {
            for $n in 1 to 3000 return <p n='{ if ($n < 3000) then $n else 1 idiv xs:integer($grade) }'>{ 1 to 300 }</p>
        };
        declare %rest:error('err:FOAR0001') %rest:error-param('description', '{$why}') function m:page($why) { <e>{$why}</e> };";
    site.publish("late", functions).await;
    let get = |grade: &str| site.api.request(&format!("GET /app/late/{grade}")).over_http_1_0().send();
    let hidden = problem(500, "could not answer", get("secret").await).to_string();
    assert!(!hidden.contains("secret") && !hidden.contains("urn:late"), "{hidden}");
    assert_eq!(expect(500, get("0").await).body, "<e>the server could not answer this request</e>");
    assert_eq!(expect(200, get("1").await).body.lines().count(), 3000);
}

async fn a_key_replays_only_for_the_visitor_who_used_it(site: &Site<'_>) {
    const UUID: &str = "5e0c1f0a-7c1b-4b53-9d5e-3f6f1c2a9b47";
    let order = "declare %updating %rest:POST %rest:path('/order') function m:order() {
        dbxml:put('shop/' || dbxml:uuid(), <order/>), dbxml:uuid() || request:header('X-Token') };";
    site.publish("order", order).await;
    let cart = "declare %updating %rest:POST %rest:path('/cart') function m:cart() {
        dbxml:put('shop/' || dbxml:uuid(), <cart/>), web:response-header((), map { 'Set-Cookie': 's=' || dbxml:uuid() }) };";
    site.publish("cart", cart).await;
    for (path, key, header, second, is_replayed) in [
        ("order", "1", "X-Token", "v=a", true),
        ("order", "2", "X-Token", "v=b", false),
        ("order", "3", "X-Attempt", "v=a", false),
        ("order", UUID, "X-Attempt", "v=b", true),
        ("cart", "4", "Cookie", "v=a", false),
        ("cart", UUID, "Cookie", "v=a", true),
        ("cart", UUID, "Cookie", "v=b", false),
    ] {
        let post = |value| {
            site.api.request(&format!("POST /app/{path}")).header("Idempotency-Key", key).header(header, value).send()
        };
        let first = expect(200, post("v=a").await);
        let again = post(second).await;
        if is_replayed {
            assert_eq!(again.headers.get("set-cookie"), first.headers.get("set-cookie"));
            assert_eq!(expect(200, again).body, first.body);
        } else {
            problem(422, "WRITE_ID_REUSED", again);
        }
    }
}

async fn a_stored_result_is_not_repeated_for_another_user(site: &Site<'_>) {
    site.admin.add_user("watcher", None, vec!["monitor".into()]).await.unwrap();
    let watcher = format!("Bearer {}", site.admin.create_key("watcher", None).await.unwrap().key);
    let update = |login: &str| {
        let request = site.api.request("POST /v1/update").header("Authorization", login);
        let request = request.header("Phoenixml-Write-Id", "0123456789abcdef0123456789abcdef.1.0.0");
        request.body(XQUERY, "dbxml:put('shop/once.xml', <a/>), dbxml:uuid()").send()
    };
    let first = expect(200, update(&site.login).await);
    problem(422, "WRITE_ID_REUSED", update(&watcher).await);
    assert_eq!(expect(200, update(&site.login).await).body, first.body);
}

async fn the_items_of_a_result_form_one_body(site: &Site<'_>) {
    const DECLARED: &str = "%output:omit-xml-declaration('no')";
    let cases = [
        (DECLARED, "<?p?>, <a/>", "<?xml version=\"1.0\" encoding=\"UTF-8\"?><?p?>\n<a/>"),
        ("%output:doctype-system('d')", "<?p?>, <a/>", "<?p?><!DOCTYPE a SYSTEM \"d\"><a/>"),
        (
            "%output:method('html') %output:doctype-system('d')",
            "<p/>, <p/>",
            "<!DOCTYPE html SYSTEM \"d\"><p></p>\n<p></p>",
        ),
        ("", "text { 'a' }, text { 'b' }, <c/>, <d/>", "ab<c/>\n<d/>"),
        ("%output:item-separator('|')", "text { 'a' }, text { 'b' }", "a|b"),
        ("%output:media-type('text/turtle') %output:method('basex')", "'<a>&amp;lt;&#13;'", "<a>&lt;\r"),
        ("%rest:produces('application/json')", "'\"<\"'", "\"<\""),
        ("", "web:response-header((), map { 'Content-Type': 'text/css' }), 'a > b'", "a > b"),
        ("%output:media-type('text/html')", "'<a>'", "&lt;a&gt;"),
        ("%output:media-type('text/plain') %output:method('xml')", "'<a>'", "&lt;a&gt;"),
    ];
    for (number, (annotations, result, expected)) in cases.into_iter().enumerate() {
        let name = format!("body{number}");
        site.publish(
            &name,
            &format!("declare %rest:path('/{name}') {annotations} function m:{name}() {{ {result} }};"),
        )
        .await;
        assert_eq!(site.api.send(&format!("GET /app/{name}")).await.body, expected, "{annotations} {result}");
    }
}

async fn an_endpoint_keeps_its_own_entity_tag(site: &Site<'_>) {
    let function = r#"declare %rest:path('/tagged/{$kind}') function m:tagged($kind) {
        web:response-header((), map { 'ETag': '"v,1"' }), if ($kind = 'text') then <a>{ 1 to 2000 }</a> else xs:hexBinary('4142') };"#;
    site.publish("tagged", function).await;
    let (text, ..) = site.api.request("GET /app/tagged/text").header("Accept-Encoding", "gzip").send_raw().await;
    assert_eq!((&*text.headers["etag"], &*text.headers["content-encoding"]), ("\"v,1\"", "gzip"));
    for (header, statuses) in [("If-Match", [206, 412]), ("If-None-Match", [304, 206]), ("If-Range", [206, 200])] {
        for (tag, status) in ["\"v,1\"", "\"v\""].into_iter().zip(statuses) {
            let request = site.api.request("GET /app/tagged/bytes").header("Range", "bytes=1-");
            expect(status, request.header(header, tag).send().await);
        }
    }
}

async fn asking_for_csv_reveals_nothing_that_the_output_omits(site: &Site<'_>) {
    let cases = [
        ("%output:method('text')", ""),
        ("%output:method('json') %output:json-node-output-method('text')", ""),
        ("", "web:response-header(map { 'method': 'text' }),"),
    ];
    for (number, (annotations, head)) in cases.into_iter().enumerate() {
        let name = format!("omits{number}");
        let body = format!("{head} <user hash='secret'>Anna</user>");
        site.publish(&name, &format!("declare %rest:path('/{name}') {annotations} function m:f() {{ {body} }};")).await;
        let page = expect(200, site.api.request(&format!("GET /app/{name}")).header("Accept", "text/csv").send().await);
        assert_eq!(page.body.trim().trim_matches('"'), "Anna", "{annotations} {head}");
    }
}
