//! Stored modules and endpoints.

use super::{Api, JSON, expect, json, problem};
use serde_json::json;

pub(super) async fn check(api: &Api) {
    assert_eq!(json(200, api.send("GET /v1/endpoints").await), json!({"endpoints": []}));
    modules_are_compiled_before_they_are_stored(api).await;
    parameters_are_bound_by_their_declared_types(api).await;
    an_updating_endpoint_answers_only_post(api).await;
    a_broken_endpoint_says_why(api).await;
}

async fn modules_are_compiled_before_they_are_stored(api: &Api) {
    let path = "/v1/modules/http%3A%2F%2Fexample.com%2Fm";
    let module = |body: &str| {
        format!("module namespace m = 'http://example.com/m';\r\ndeclare function m:twice($n) {{ {body} }};")
    };
    problem(400, "QUERY_STATIC", api.put(path, module("$unknown")).await);
    problem(400, "declares the namespace", api.put("/v1/modules/urn:other", module("1")).await);
    problem(400, "not a library module", api.put(path, "1").await);
    problem(404, "does not exist", api.send(&format!("GET {path}")).await);
    expect(201, api.put(path, module("$n * 2 (: <&> :)")).await);
    assert_eq!(api.send(&format!("GET {path}")).await.body, module("$n * 2 (: <&> :)"));
    assert_eq!(json(200, api.send("GET /v1/modules").await)["modules"][0]["namespace"], "http://example.com/m");
}

async fn parameters_are_bound_by_their_declared_types(api: &Api) {
    let source = "import module namespace m = 'http://example.com/m';
        declare option output:method 'json'; declare option rest:path '/numbers/{$n}';
        declare variable $n as xs:integer external; declare variable $tag as xs:string* external;
        if ($n = 0) then error(dbxml:http(410), 'zero is gone') else [m:twice($n), 6 idiv ($n - 1), array { $tag }]";
    let stored = json(201, api.put("/v1/endpoints/twice", source).await);
    assert_eq!(stored["parameters"][0], json!({"name": "n", "type": "xs:integer", "required": true}));
    let called = api.send("GET /app/numbers/2?tag=a%22&tag=b").await;
    assert_eq!(called.headers["content-type"], "application/json; charset=utf-8");
    assert_eq!(json(200, called), json!([4, 6, ["a\"", "b"]]));
    let csv = api.request("GET /app/numbers/2").header("Accept", "text/csv").send().await;
    assert_eq!((csv.headers["content-type"].as_str(), csv.body.as_str()), ("text/csv; charset=utf-8", "4,6,[]\n"));
    let form = api.request("POST /app/twice").body("application/x-www-form-urlencoded", "n=3").send().await;
    assert_eq!(json(200, form), json!([6, 3, []]));
    for (status, cause, target) in [
        (400, "n is missing", "twice"),
        (400, "$n", "twice?n=two"),
        (400, "more than once", "numbers/2?n=3"),
        (400, "did you mean \"tag\"", "twice?n=2&tags=a"),
        (404, "no endpoint matches", "numbers/2/3"),
        (410, "zero is gone", "numbers/0"),
        (500, "QUERY_DYNAMIC", "numbers/1"),
    ] {
        problem(status, cause, api.send(&format!("GET /app/{target}")).await);
    }

    let with_path =
        |path: &str| format!("declare option rest:path '{path}'; declare variable $x external := 0; 'other'");
    problem(409, "twice already serves", api.put("/v1/endpoints/other", with_path("/numbers/{$x}")).await);
    problem(400, "$y must be an external variable", api.put("/v1/endpoints/other", with_path("/{$y}")).await);
    expect(201, api.put("/v1/endpoints/other", with_path("/numbers/2")).await);
    assert_eq!(api.send("GET /app/numbers/2").await.body, "other\n");
    expect(200, api.put("/v1/endpoints/other", "rest:build-absolute-uri(('/a/b c', 1))").await);
    assert_eq!(api.send("GET /app/other").await.body, "/app/a/b%20c/1\n");
    expect(200, api.put("/v1/endpoints/other", "'replaced'").await);
    assert_eq!(api.send("GET /app/other").await.body, "replaced\n");
    assert_eq!(json(200, api.send("GET /app/numbers/2").await)[0], 4);
}

async fn an_updating_endpoint_answers_only_post(api: &Api) {
    let documents = api.container("guestbook").await;
    expect(201, api.put(&format!("{documents}/book.xml"), "<book/>").await);
    let source =
        "declare variable $body external; insert node <by>{$body?name}</by> into doc('guestbook/book.xml')/book";
    assert_eq!(json(201, api.put("/v1/endpoints/sign", source).await)["methods"], json!(["POST"]));
    assert_eq!(expect(405, api.send("GET /app/sign").await).headers["allow"], "POST");
    problem(400, "body is missing", api.send("POST /app/sign").await);
    problem(400, "$body", api.request("POST /app/sign").body(JSON, "{").send().await);
    for _ in 0..2 {
        let request = api.request("POST /app/sign").header("Idempotency-Key", "anna");
        expect(204, request.body(JSON, r#"{"name": "<anna>"}"#).send().await);
    }
    assert_eq!(api.send(&format!("GET {documents}/book.xml")).await.body, "<book><by>&lt;anna&gt;</by></book>");
}

async fn a_broken_endpoint_says_why(api: &Api) {
    expect(200, api.send("DELETE /v1/modules/http://example.com/m").await);
    problem(500, "http://example.com/m", api.send("GET /app/twice?n=2").await);
    expect(200, api.send("DELETE /v1/endpoints/twice").await);
    problem(404, "no endpoint matches", api.send("GET /app/twice?n=2").await);
}
