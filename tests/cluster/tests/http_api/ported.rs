//! Applications from elsewhere: the BaseX dialect, the migration report, other sites, and schemas in the manifest.

use super::{Api, JSON, expect, json, problem};
use phoenixmldb_cluster_tests::http::Page;
use serde_json::{Value, json};

const GUESTS: &str = r#"module namespace page = 'urn:page';
    declare %rest:GET %rest:path('/init') updating function page:init() as empty-sequence() {
        if (not(db:exists('guests'))) then db:create('guests', '../seed/first.xml'), update:output(web:redirect('/list'))
    };
    declare %updating %rest:POST('{$guest}') %rest:path('/add') function page:add($guest) {
        let $number := count(db:get('guests')) + 1
        return (db:add('guests', <guest>{ $guest/json/name/text() }</guest>, random:uuid()), update:output($number))
    };
    declare %rest:path('/list') function page:list() { xslt:transform-text(db:open('guests', 'first.xml'), 'page.xsl') };
    declare %rest:path('/file') %rest:query-param('path', '{$path}') function page:file($path) { file:read-text($path) };
    declare %rest:path('/fetch') function page:fetch() { http:send-request(()) };
    declare %updating %rest:path('/renew') function page:renew() { db:delete('guests', 'first.xml'), db:add('guests', <guest>Cy</guest>, 'first.xml') };"#;

const LOGIN: &str = r#"module namespace page = 'urn:page';
    declare %rest:path('/login') function page:login() { let $_ := session:set('user', map { 'id': 7 }) return 'in' };
    declare %rest:path('/who') %output:method('json') function page:who() {
        <json type='object'><id type='number'>{ session:get('user')?id ?: 0 }</id></json>
    };
    declare %rest:path('/reject') function page:reject() { session:close(), web:error(401, 'logged out') };
    declare %rest:path('/fail') function page:fail() { session:set('user', map { 'id': 8 }), error() };
    declare %rest:path('/switch') function page:switch() { session:close(), session:set('user', map { 'id': 9 }), session:id() };
    declare %updating %rest:path('/join') function page:join() { session:set('user', map { 'id': 5 }), update:output('in') };
    declare %rest:path('/logout') function page:logout() { let $user := session:get('user') return (session:close(), $user?id) };"#;

async fn deploy(api: &Api, target: &str, files: &[(&str, &str)]) -> Page {
    let files: Value = files.iter().map(|(path, text)| json!({"path": path, "text": text})).collect();
    api.request(&format!("PUT /v1/applications/{target}")).body(JSON, json!({"files": files}).to_string()).send().await
}

async fn deploy_guests(api: &Api, greeting: &str) -> Value {
    let stylesheet = format!(
        "<stylesheet xmlns='http://www.w3.org/1999/XSL/Transform' version='1.0'><output method='text'/>\
         <template match='/'>{greeting} &amp; <value-of select='.'/></template></stylesheet>"
    );
    let files = [
        ("application.json", r#"{"path": "/guests", "dialect": "basex", "exclude": ["old/"]}"#),
        ("code/guests.xqm", GUESTS),
        ("code/login.xqm", LOGIN),
        ("code/page.xsl", &stylesheet),
        ("seed/first.xml", "<guest>Ada</guest>"),
        ("drop.xq", "db:drop('guests')"),
        ("old/broken.xqm", "module"),
    ];
    json(200, deploy(api, "guests", &files).await)
}

pub(super) async fn check(nodes: &[Api]) {
    Box::pin(an_application_for_basex_runs_unchanged(nodes)).await;
    Box::pin(a_session_follows_its_visitor_to_any_node(nodes)).await;
    Box::pin(the_report_has_every_obstacle(&nodes[0])).await;
    Box::pin(an_application_chooses_which_sites_may_call_it(&nodes[1])).await;
    Box::pin(a_manifest_sets_and_removes_schemas(&nodes[2])).await;
    expect(200, nodes[0].send("GET /app/guests/login").await);
    for name in ["guests", "open", "typed"] {
        expect(200, nodes[0].send(&format!("DELETE /v1/applications/{name}")).await);
    }
    assert_eq!(json(200, nodes[0].send("GET /v1/containers/xquery-sessions/documents").await)["documents"], json!([]));
}

async fn an_application_for_basex_runs_unchanged(nodes: &[Api]) {
    let api = &nodes[0];
    let warnings = deploy_guests(api, "Hello").await["warnings"].to_string();
    assert!(warnings.contains("code/guests.xqm:11: http:send-request#1 is not supported"), "{warnings}");
    problem(500, "cannot reach other systems", api.send("GET /app/guests/fetch").await);
    let link = api.request("GET /app/guests/init").header("Sec-Fetch-Site", "cross-site");
    problem(
        403,
        "another site",
        link.header("Sec-Fetch-Mode", "navigate").header("Sec-Fetch-Dest", "document").send().await,
    );
    assert_eq!(expect(302, api.send("GET /app/guests/init").await).headers["location"], "/app/guests/list");
    assert_eq!(nodes[1].send("GET /app/guests/list").await.body, "Hello & Ada");
    deploy_guests(api, "Welcome").await;
    assert_eq!(nodes[1].send("GET /app/guests/list").await.body, "Welcome & Ada");

    expect(200, api.send("POST /app/guests/renew").await);
    assert_eq!(api.send("GET /app/guests/list").await.body, "Welcome & Cy");

    let adds = nodes.iter().map(|node| node.request("POST /app/guests/add").body(JSON, r#"{"name": "Bo"}"#).send());
    let mut numbers = Vec::from_iter(futures::future::join_all(adds).await.into_iter().map(|page| page.body));
    numbers.sort();
    assert_eq!(numbers, ["2", "3", "4"], "updates are serializable");

    assert_eq!(api.send("GET /app/guests/file?path=seed/first.xml").await.body, "<guest>Ada</guest>");
    let of_the_machine = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    problem(500, "has no file", api.send(&format!("GET /app/guests/file?path={of_the_machine}")).await);
    for unpublished in ["GET /app/guests/seed/first.xml", "POST /app/guests/drop"] {
        expect(404, api.send(unpublished).await);
    }
}

async fn a_session_follows_its_visitor_to_any_node(nodes: &[Api]) {
    let visit = async |node: usize, page: &str, cookie: &str| {
        expect(200, nodes[node].request(&format!("GET /app/guests/{page}")).header("Cookie", cookie).send().await)
    };
    let planted = "JSESSIONID=planted";
    let login = visit(0, "login", planted).await;
    let (cookie, attributes) = login.headers["set-cookie"].split_once("; ").unwrap();
    assert_eq!(attributes, "Path=/app/guests; SameSite=Lax; HttpOnly");
    assert_eq!(visit(1, "who", cookie).await.body, r#"{"id":7}"#);
    let stranger = visit(1, "who", planted).await;
    assert_eq!((stranger.body.as_str(), stranger.headers.get("set-cookie")), (r#"{"id":0}"#, None));
    assert_eq!(visit(2, "logout", cookie).await.body, "7");
    assert_eq!(visit(0, "who", cookie).await.body, r#"{"id":0}"#);

    let cookie_of = |page: &Page| page.headers["set-cookie"].split_once(';').unwrap().0.to_owned();
    let failed = cookie_of(&expect(500, nodes[0].send("GET /app/guests/fail").await));
    assert_eq!(visit(1, "who", &format!("{planted}; {failed}")).await.body, r#"{"id":8}"#);
    let switched = visit(2, "switch", &failed).await;
    let cookie = cookie_of(&switched);
    assert_eq!(cookie, format!("JSESSIONID={}", switched.body));
    expect(401, nodes[0].request("GET /app/guests/reject").header("Cookie", &cookie).send().await);
    for closed in [failed, cookie] {
        assert_eq!(visit(1, "who", &closed).await.body, r#"{"id":0}"#);
    }
    for node in &nodes[..2] {
        let join =
            node.request("POST /app/guests/join").header("Idempotency-Key", "5d1f7c0e-93ab-4f6e-8a52-7b0c1d2e3f40");
        assert_eq!(visit(2, "who", &cookie_of(&expect(200, join.send().await))).await.body, r#"{"id":5}"#);
    }
}

async fn the_report_has_every_obstacle(api: &Api) {
    let pages = "module namespace p = 'urn:p';\ndeclare %rest:path('/{$a}') function p:f() {\nutil:uuid() };";
    let files = [("a.xqm", pages), ("b.xqm", "module namespace p = 'urn:p';"), ("c.xq", "1,\nupdate delete <a/>")];
    let report = json(200, deploy(api, "faulty?listObstacles=true", &files).await);
    let place = |it: &Value| format!("{}:{}", it["file"].as_str().unwrap(), it["line"]);
    let places = Vec::from_iter(report["obstacles"].as_array().unwrap().iter().map(place));
    assert_eq!(places, ["a.xqm:2", "a.xqm:3", "b.xqm:0", "c.xq:2"], "{report}");
    let twice = [("application.json", r#"{"dialect": "basex"}"#), ("a.xqm", LOGIN), ("b.xqm", LOGIN)];
    let report = json(200, deploy(api, "faulty?listObstacles=true", &twice).await);
    assert!(report["obstacles"][2]["message"].as_str().unwrap().contains("a.xqm:6 answers the same"), "{report}");
    let guard = "module namespace g = 'urn:guard'; declare %perm:check('/') function g:f() { () };";
    let guarded = [("application.json", r#"{"dialect": "basex"}"#), ("a.xqm", LOGIN), ("guard.xqm", guard)];
    problem(400, "is not supported", deploy(api, "faulty", &guarded).await);
    problem(400, "dialekt", deploy(api, "faulty", &[("application.json", r#"{"dialekt": "basex"}"#)]).await);
    problem(
        400,
        "corsOrigins",
        deploy(api, "faulty", &[("application.json", r#"{"corsOrigins": ["a.example"]}"#)]).await,
    );
}

async fn an_application_chooses_which_sites_may_call_it(api: &Api) {
    let module = "module namespace o = 'urn:open';
        declare function o:any() { web:response-header((), map { 'Access-Control-Allow-Origin': '*' }) };
        declare %rest:path('/shared') %dbxml:public function o:shared() { o:any(), request:cookie('c', 'no cookie') };
        declare %rest:path('/public') %dbxml:public function o:public() { 1 };
        declare %rest:path('/private') function o:private() { o:any() };
        declare %updating %rest:path('/update') %dbxml:public function o:update() { o:any() };";
    let from = |origin: &str, line: &str| api.request(line).header("Origin", origin).header("Cookie", "c=1");
    for (origins, statuses) in [
        (json!(["https://other.example"]), [200, 403, 403, 403]),
        (json!(["*"]), [200, 200, 403, 200]),
        (json!(["https://MAP.example/"]), [200; 4]),
    ] {
        let manifest = json!({"path": "/open", "corsOrigins": origins}).to_string();
        expect(200, deploy(api, "open", &[("application.json", &manifest), ("open.xqm", module)]).await);
        for (page, status) in ["shared", "public", "private", "update"].into_iter().zip(statuses) {
            let answer = expect(status, from("https://map.example", &format!("POST /app/open/{page}")).send().await);
            assert_eq!(answer.headers.contains_key("access-control-allow-origin"), status == 200);
        }
    }
    assert_eq!(from("https://any.example", "GET /app/open/shared").send().await.body, "no cookie");
    let preflight =
        from("https://map.example", "OPTIONS /app/open/update").header("Access-Control-Request-Method", "PUT");
    assert_eq!(expect(204, preflight.send().await).headers["access-control-allow-methods"], "PUT");
    expect(403, from("https://map.example", "GET /v1/containers").send().await);
}

async fn a_manifest_sets_and_removes_schemas(api: &Api) {
    let with = async |settings: Value, schema: &str, first: &str| {
        let manifest = json!({"containers": {"typed": settings}}).to_string();
        let files =
            [("application.json", &*manifest), ("data/grammars/a.rnc", schema), ("data/typed/first.xml", first)];
        deploy(api, "typed", &files).await
    };
    let schema = || json!({"xmlSchema": "grammars/a.rnc"});
    let put = async |text: &str| api.put("/v1/containers/typed/documents/first.xml", text).await;
    problem(400, "grammars/a.rnc", with(schema(), "element a {", "<a/>").await);
    expect(422, with(schema(), "element a { empty }", "<b/>").await);
    expect(200, with(schema(), "element a { empty }", "<a/>").await);
    assert_eq!(json(200, with(schema(), "element a { empty }", "<a/>").await)["changes"], json!([]));
    expect(422, put("<b/>").await);
    expect(200, with(schema(), "element a | b { empty }", "<a/>").await);
    expect(200, put("<b/>").await);
    expect(200, with(json!({}), "element a { empty }", "<a/>").await);
    expect(200, put("<c/>").await);

    // In the dialect, a changed file of a schema is also uploaded as a file. One more request must be enough.
    let manifest = json!({"dialect": "basex", "containers": {"typed": schema()}}).to_string();
    let files = json!({"files": [
        {"path": "application.json", "text": manifest},
        {"path": "data/grammars/a.rnc", "sha256": "0".repeat(64)},
        {"path": "data/grammars/b.rnc", "text": "b = empty"},
    ]});
    let answer = json(200, api.request("PUT /v1/applications/typed").body(JSON, files.to_string()).send().await);
    assert_eq!(answer["missingFiles"], json!(["data/grammars/a.rnc", "data/grammars/b.rnc"]));
}
