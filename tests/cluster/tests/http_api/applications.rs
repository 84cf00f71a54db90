//! Applications: deploying a folder, resource functions, and a public site on a secured cluster.

use super::{Api, JSON, expect, json, problem};
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use phoenixmldb_cluster_tests::drill_size;
use phoenixmldb_cluster_tests::http::{Page, Request};
use phoenixmldb_cluster_tests::secrets::PASSWORD;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};

const FORM: &str = "application/x-www-form-urlencoded";

const MANIFEST: &str =
    r#"{"path": "/site", "role": "site", "public": true, "containers": {"notes": {"indexes": ["@by"]}}}"#;

const PAGES: &str = r#"module namespace p = 'urn:pages'; import module namespace h = 'urn:helper';
    declare %rest:GET %rest:path('/') %output:method('text') function p:home() { 'VERSION', h:vVERSION() };
    declare %rest:GET %rest:path('/notes/{$id}.json') %output:method('json') function p:note($id as xs:integer) {
        let $note := collection('notes')/note[@id = $id]
        return if ($note) then map { 'text': string($note), 'by': $note/@by/string() } else web:error(404, 'no such note')
    };
    declare %updating %rest:POST %rest:path('/notes') %rest:form-param('id', '{$id}') %rest:form-param('text', '{$text}')
    function p:add($id as xs:integer, $text as xs:string) {
        dbxml:put('notes/' || $id || '.xml', <note id='{$id}' by='{dbxml:user()}'>{$text}</note>),
        web:redirect(rest:base-uri() || 'notes/' || $id || '.json', map { 'said': $text })
    };
    declare %rest:GET %rest:path('/each/{$id}') function p:each($id as xs:integer) {
        for $note in collection('notes')/note[@id = $id] return (
            web:response-header(map { 'method': 'text' }, map { 'X-Text': $note, 'Content-Security-Policy': 'img-src *' }, map { 'status': 203 }),
            $note)
    };
    declare %rest:GET %rest:path('/files/{$path=.+}') function p:file($path) { dbxml:binary-doc('notes/' || $path) };
    declare %rest:POST %rest:path('/upload') %rest:form-param('file', '{$files}') function p:upload($files) { $files?* };
    declare %rest:GET %rest:path('/request') %output:method('json') function p:request() {
        [request:method(), rest:uri(), request:parameter('a'), request:header('Authorization', 'hidden'), request:cookie('c')]
    };
    declare %rest:GET %rest:path('/secret') function p:secret() { collection('secret') };
    declare %rest:GET %rest:path('/fail') function p:fail() { 1 idiv count(collection('notes')/none) };
    declare %rest:GET %rest:path('/staff') %dbxml:public('false') function p:staff() { dbxml:user() };
    declare %rest:error('dbxml:HTTP404') %rest:error-param('description', '{$why}') %output:method('html')
    function p:missing($why) { <p>{$why}</p> };"#;

fn files(version: u32) -> Vec<Value> {
    let helper = format!("module namespace h = 'urn:helper'; declare function h:v{version}() {{ {version} }};");
    vec![
        json!({"path": "application.json", "text": MANIFEST}),
        json!({"path": "pages.xqm", "text": PAGES.replace("VERSION", &version.to_string())}),
        json!({"path": "lib/helper.xqm", "text": helper}),
        json!({"path": format!("only{version}.xq"), "text": "1"}),
        json!({"path": "static/site.css", "text": format!("p {{ order: {version} }}")}),
        json!({"path": "data/notes/1.xml", "text": "<note id='1'>first</note>"}),
        json!({"path": "data/notes/img/dot.gif", "text": "GIF89a"}),
    ]
}

fn deployment(api: &Api, parameters: &str, files: &[Value]) -> Request {
    api.request(&format!("PUT /v1/applications/site{parameters}")).body(JSON, json!({"files": files}).to_string())
}

fn changes(page: Page) -> Vec<String> {
    let text = |change: &Value| ["action", "kind", "name"].map(|member| change[member].as_str().unwrap()).join(" ");
    json(200, page)["changes"].as_array().unwrap().iter().map(text).collect()
}

pub(super) async fn check(nodes: &[Api]) {
    Box::pin(a_folder_is_deployed_whole_or_not_at_all(&nodes[0])).await;
    Box::pin(resource_functions_control_their_responses(&nodes[1])).await;
    Box::pin(redeploying_fails_no_request_and_mixes_no_versions(nodes)).await;
    Box::pin(a_visitor_reaches_the_public_site_and_nothing_else(&nodes[2])).await;
}

async fn a_folder_is_deployed_whole_or_not_at_all(api: &Api) {
    let planned = changes(deployment(api, "?dryRun=true", &files(1)).send().await);
    assert!(
        planned.contains(&"add module urn:pages".to_owned()) && planned.contains(&"add container notes".to_owned())
    );
    let mut hashed = files(1);
    hashed[4] = json!({"path": "static/site.css", "sha256": "0".repeat(64)});
    assert_eq!(json(200, deployment(api, "", &hashed).send().await)["missingFiles"], json!(["static/site.css"]));
    expect(404, api.send("GET /v1/containers/notes").await);
    expect(404, api.send("GET /app/site/").await);
    assert_eq!(changes(deployment(api, "", &files(1)).send().await), planned);
    assert_eq!(changes(deployment(api, "", &files(1)).send().await), [""; 0]);

    let mut faulty = files(2);
    faulty[2] = files(3).swap_remove(2);
    let fault = problem(400, "h:v2", deployment(api, "", &faulty).send().await);
    assert_eq!((&fault["metadata"]["file"], &fault["metadata"]["line"]), (&json!("pages.xqm"), &json!("2")));
    expect(201, api.put("/v1/endpoints/user", "import module namespace h = 'urn:helper'; h:v1()").await);
    problem(409, "would break the endpoint user", deployment(api, "", &files(2)).send().await);
    expect(200, api.send("DELETE /v1/endpoints/user").await);
    assert_eq!(api.send("GET /app/site").await.body, "1\n1");
    assert_eq!(api.send("GET /app/site/static/site.css").await.body, "p { order: 1 }");

    let described = json(200, api.send("GET /v1/endpoints/openapi.json").await);
    assert_eq!(described["paths"]["/site/notes/{id}.json"]["get"]["parameters"][0]["schema"]["type"], "integer");
    assert_eq!(api.send("GET /v1/endpoints/site.home").await.body, PAGES.replace("VERSION", "1"));
}

async fn resource_functions_control_their_responses(api: &Api) {
    let posted = api.request("POST /app/site/notes").body(FORM, "id=2&text=a%0D%0AX:+%3Cb%3E&send=").send().await;
    assert_eq!(expect(303, posted).headers["location"], "/app/site/notes/2.json?said=a%0D%0AX%3A%20%3Cb%3E");
    assert_eq!(json(200, api.send("GET /app/site/notes/2.json?utm_source=x").await)["text"], "a\r\nX: <b>");
    let each = expect(203, api.send("GET /app/site/each/2").await);
    assert_eq!((&*each.headers["x-text"], &*each.headers["content-type"]), ("a  X: <b>", "text/plain; charset=utf-8"));
    assert_eq!(each.headers["content-security-policy"], "sandbox; default-src 'none'");

    let image = expect(200, api.send("GET /app/site/files/img/dot.gif").await);
    assert_eq!((&*image.body, &*image.headers["content-type"]), ("GIF89a", "image/gif"));
    assert!(!image.headers.contains_key("last-modified"), "the tag is a hash, not a time");
    let dated = api.request("GET /app/site/files/img/dot.gif");
    expect(200, dated.header("If-Unmodified-Since", "Thu, 01 Jan 1970 00:00:00 GMT").send().await);
    for (path, tag) in [
        ("files/img/dot.gif", image.headers["etag"].clone()),
        ("static/site.css", api.send("GET /app/site/static/site.css").await.headers["etag"].clone()),
    ] {
        let with = |name, value| api.request(&format!("GET /app/site/{path}")).header(name, value).send();
        expect(304, with("If-None-Match", &tag).await);
        assert_eq!(expect(206, with("Range", "bytes=1-2").await).body.len(), 2);
    }
    let upload = format!(
        "--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\n{}\r\n--B--\r\n",
        "x".repeat(2 << 20)
    );
    let echoed = api.request("POST /app/site/upload").body("multipart/form-data; boundary=B", upload).send().await;
    assert_eq!(expect(200, echoed).body.len(), 2 << 20);
    let request = api.request("GET /app/site/request?a=1").header("Cookie", "c=2").header("Authorization", "Bearer x");
    assert_eq!(json(200, request.send().await), json!(["GET", "/app/site/request", "1", "hidden", "2"]));

    assert!(expect(404, api.send("GET /app/site/notes/9.json").await).body.contains("<p>no such note</p>"));
    assert!(expect(404, api.send("GET /app/site/%3Cb%3E").await).body.contains("<p>no endpoint matches"));
    problem(400, "variable $id", api.send("GET /app/site/notes/x.json").await);
    assert_eq!(expect(405, api.send("GET /app/site/notes").await).headers["allow"], "POST");

    let json_items = "declare option output:method 'json'; declare variable $n as xs:integer external; 1 to $n";
    expect(201, api.put("/v1/endpoints/items", json_items).await);
    assert_eq!(api.send("GET /app/items?n=0").await.body, "null\n");
    assert_eq!(api.send("GET /app/items?n=2").await.body, "1\n2\n");
    let function = "declare %rest:path('/pair/f') %output:method('json') function local:f() { 1, 2 }; ()";
    expect(201, api.put("/v1/endpoints/pair", function).await);
    problem(500, "must be a single item", api.send("GET /app/pair/f").await);
}

/// After the first version, each node deploys at least one.
fn last_version() -> u32 {
    1 + u32::try_from(drill_size(3, 6)).unwrap()
}

async fn redeploying_fails_no_request_and_mixes_no_versions(nodes: &[Api]) {
    let is_done = AtomicBool::new(false);
    let visit = async |api: &Api| {
        while !is_done.load(Ordering::Relaxed) {
            let page = expect(200, api.send("GET /app/site/").await).body;
            assert!(page.split_once('\n').is_some_and(|(page, helper)| page == helper), "{page}");
            expect(200, api.send("GET /app/site/static/site.css").await);
        }
    };
    let redeploy = async {
        for version in 2..=last_version() {
            expect(200, deployment(&nodes[version as usize % nodes.len()], "", &files(version)).send().await);
            for api in nodes {
                assert_eq!(api.send("GET /app/site/").await.body, format!("{version}\n{version}"));
                assert_eq!(api.send("GET /app/site/static/site.css").await.body, format!("p {{ order: {version} }}"));
                expect(404, api.send(&format!("GET /app/site/only{}", version - 1)).await);
            }
        }
        is_done.store(true, Ordering::Relaxed);
    };
    tokio::join!(redeploy, futures::future::join_all(nodes.iter().map(&visit)));
}

fn client(api: &Api, credentials: Option<Credentials>) -> Client {
    Client::new(ClusterClientOptions { nodes: vec![api.0.clone()], credentials, ..Default::default() }).unwrap()
}

async fn a_visitor_reaches_the_public_site_and_nothing_else(api: &Api) {
    api.container("secret").await;
    client(api, None).add_user("root", Some(PASSWORD), vec!["admin".into()]).await.unwrap();
    let admin = client(api, Some(Credentials::Password { user: "root".into(), password: PASSWORD.into() }));
    admin.require_login(true).await.unwrap();
    let key = async |user: &str, grants: &[&str], roles: &[&str]| {
        admin.set_role(user, grants.iter().map(|grant| (*grant).to_owned()).collect()).await.unwrap();
        admin.add_user(user, None, roles.iter().chain([&user]).map(|role| (*role).to_owned()).collect()).await.unwrap();
        format!("Bearer {}", admin.create_key(user, None).await.unwrap().key)
    };
    let member = key("site", &["query,put:notes"], &[]).await;
    let staff = key("staff", &["call:site.staff"], &[]).await;
    let coder = key("coder", &["*:xquery-*", "query:notes"], &[]).await;
    let deployer = key("deployer", &[], &["coder", "site"]).await;
    let send = async |key: &str, request: Request| request.header("Authorization", key).send().await;

    // Whoever deployed it on the open cluster has not shown that they hold the role.
    problem(500, "could not answer", api.send("GET /app/site/").await);
    problem(500, "has not been approved", send(&member, api.request("GET /app/site/")).await);
    problem(403, "needs the role site", send(&coder, deployment(api, "", &files(last_version()))).await);
    assert_eq!(changes(send(&deployer, deployment(api, "", &files(last_version()))).await), ["change settings site"]);

    assert_eq!(expect(200, api.send("GET /app/site/").await).body, format!("{0}\n{0}", last_version()));
    expect(200, api.send("GET /app/site/static/site.css").await);
    expect(404, api.send("GET /app/site/missing").await);
    assert_eq!(api.send("GET /app/site/files/img/dot.gif").await.body, "GIF89a");
    expect(303, api.request("POST /app/site/notes").body(FORM, "id=3&text=a").send().await);
    expect(303, send(&staff, api.request("POST /app/site/notes").body(FORM, "id=4&text=a")).await);
    assert_eq!(json(200, api.send("GET /app/site/notes/4.json").await)["by"], "staff");
    for path in ["secret", "fail"] {
        let hidden = problem(500, "could not answer", api.send(&format!("GET /app/site/{path}")).await);
        assert_eq!(hidden["metadata"], json!({}));
    }
    expect(404, api.send("GET /app/site/files/..%2Fsecret%2Fa.xml").await);

    expect(401, api.send("GET /app/site/staff").await);
    problem(403, "needs call:site.staff", send(&member, api.request("GET /app/site/staff")).await);
    assert_eq!(send(&staff, api.request("GET /app/site/staff")).await.body, "staff");
    problem(403, "staff needs query", send(&staff, api.request("GET /v1/query?query=1")).await);
    let import = "GET /v1/query?query=import%20module%20'urn:helper';1";
    problem(403, "needs query:xquery-modules", send(&member, api.request(import)).await);

    let described = json(200, api.send("GET /v1/openapi.json").await);
    for (template, operations) in described["paths"]
        .as_object()
        .unwrap()
        .iter()
        .filter(|it| !["/v1/openapi.json", "/v1/sign-in"].contains(&it.0.as_str()))
    {
        let path = template.replace("{container}", "notes").replace(['{', '}'], "");
        for method in operations.as_object().unwrap().keys().map(|method| method.to_uppercase()) {
            let request = api.request(&format!("{method} {path}"));
            let request = if method.starts_with('P') { request.body(JSON, "{}") } else { request };
            let page = request.send().await;
            // A query without its text is refused before it makes any call.
            assert!(page.status == 401 || page.status == 400 && path == "/v1/query", "{method} {path}: {page:?}");
        }
    }
    for path in ["/app/items?n=1", "/app/unknown", "/app/", "/metrics", "/v1/query?query=1"] {
        expect(401, api.send(&format!("GET {path}")).await);
    }

    let other = "module namespace h = 'urn:helper'; declare function h:v7() { dbxml:user() };";
    problem(403, "needs the role site", send(&coder, api.request("PUT /v1/modules/urn:helper").body("", other)).await);
    problem(403, "needs the role site", send(&coder, api.request("DELETE /v1/modules/urn:helper")).await);
    let raw = api.request("PUT /v1/containers/xquery-modules/documents/urn_3Ahelper.xqm");
    expect(200, send(&coder, raw.body("", format!("<module>{other}</module>"))).await);
    expect(500, api.send("GET /app/site/").await);

    expect(200, send(&deployer, api.request("DELETE /v1/applications/site")).await);
    expect(401, api.send("GET /app/site/").await);
    let left = send(&deployer, api.request("GET /v1/containers/xquery-static/documents")).await;
    assert_eq!(json(200, left)["documents"], json!([]));
}
