//! The guards against cross-site requests, DNS rebinding and scripts in stored content.

use super::{Api, expect, problem};

pub(super) const FRIEND: &str = "https://app.example";

pub(super) const FLAGS: &[&str] =
    &["--http-hosts", "db.example", "--http-cors-origins", FRIEND, "--http-app-hosts", "pages.example"];

pub(super) async fn check(api: &Api) {
    let with = async |line: &str, name: &str, value: &str| api.request(line).header(name, value).send().await;
    problem(403, "http.corsOrigins", with("PUT /v1/containers/foreign", "Origin", "https://other.example").await);
    problem(403, "http.corsOrigins", with("PUT /v1/containers/foreign", "Sec-Fetch-Site", "cross-site").await);
    problem(403, "http.hosts", with("PUT /v1/containers/foreign", "Host", "other.example").await);
    expect(404, api.send("GET /v1/containers/foreign").await);
    expect(200, with("GET /v1/containers", "Origin", &format!("http://{}", api.0)).await);
    expect(200, with("GET /v1/containers", "Host", "db.example:80").await);
    expect(200, with("GET /metrics", "Host", "other.example").await);

    let grpc = api.request("POST /phoenixmldb.v1.ContainerService/ListContainers").body("application/grpc", [0; 5]);
    let grpc = grpc.header("Host", "other.example").header("Origin", "http://other.example").send().await;
    assert_eq!(grpc.headers["grpc-status"], "7", "{grpc:?}");

    let preflight = |origin| {
        api.request("OPTIONS /v1/query").header("Origin", origin).header("Access-Control-Request-Method", "POST")
    };
    let allowed = expect(204, preflight(FRIEND).send().await);
    assert_eq!(allowed.headers["access-control-allow-origin"], FRIEND);
    assert!(!allowed.headers.contains_key("access-control-allow-credentials"));
    assert!(
        !expect(403, preflight("https://other.example").send().await)
            .headers
            .contains_key("access-control-allow-origin")
    );
    assert!(expect(404, with("GET /v1/containers/foreign", "Origin", FRIEND).await).headers["access-control-expose-headers"].contains("ETag"));

    let documents = api.container("scripts").await;
    let page = "<script xmlns='http://www.w3.org/1999/xhtml'>alert(1)</script>";
    expect(201, api.put(&format!("{documents}/a.xml"), page).await);
    expect(201, api.put("/v1/endpoints/page", format!("declare option output:method 'html'; {page}")).await);
    for path in [format!("{documents}/a.xml").as_str(), "/app/page", "/v1/query?query=1", "/unknown"] {
        let headers = api.send(&format!("GET {path}")).await.headers;
        assert_eq!(headers["content-security-policy"], "sandbox; default-src 'none'", "{path}");
        assert_eq!(headers["x-content-type-options"], "nosniff", "{path}");
    }
    assert!(
        !expect(200, with("GET /app/page", "Host", "pages.example").await)
            .headers
            .contains_key("content-security-policy")
    );
    for path in ["/v1/containers", "/ui/", "/metrics"] {
        problem(404, "only the endpoints", with(&format!("GET {path}"), "Host", "pages.example").await);
    }

    assert_eq!(expect(307, api.send("GET /ui").await).headers["location"], "ui/");
    let console = expect(200, api.send("GET /ui/").await);
    assert!(console.headers["content-security-policy"].contains("require-trusted-types-for 'script'"));
    expect(304, with("GET /ui/", "If-None-Match", &console.headers["etag"]).await);
    expect(404, api.send("GET /ui/../Cargo.toml").await);
}
