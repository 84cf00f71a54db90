//! Every malformed request gets a 4xx that names the cause, and stores nothing.

use super::{Api, JSON, NDJSON, XQUERY, expect, gzip, json, problem};
use serde_json::json;

const DOCUMENT: &str = "PUT /v1/containers/c/documents/a.xml";
const LOAD: &str = "POST /v1/containers/c/documents";

pub(super) async fn check(api: &Api) {
    let documents = api.container("c").await;
    malformed_bodies_and_parameters(api).await;
    malformed_headers(api).await;
    oversized_and_stalled_bodies(api).await;
    assert_eq!(json(200, api.send(&format!("GET {documents}")).await)["documents"], json!([]));
    assert_eq!(json(200, api.send("GET /v1/transactions").await)["transactions"], json!([]));

    let put = async |content| api.request(DOCUMENT).header("Idempotency-Key", "k").body("", content).send().await;
    assert_eq!(json(201, put("<first/>").await), json(201, put("<first/>").await));
    problem(422, "WRITE_ID_REUSED", put("<second/>").await);
    assert_eq!(api.send(&format!("GET {documents}/a.xml")).await.body, "<first/>");
}

async fn malformed_bodies_and_parameters(api: &Api) {
    let good_put = json!({"op": "put", "container": "c", "name": "a.xml", "content": "<a/>"});
    let batch = |second| json!({"operations": [good_put, second]}).to_string();
    let unclosed = format!("<a>{}", "<b>some text of an element</b>".repeat(100_000));
    let nested = format!(r#"{{"query": "1", "variables": {{"v": {}}}}}"#, "[".repeat(100_000) + &"]".repeat(100_000));
    let many_values = json!({"query": "1", "variables": {"v": vec![0; 300_000]}}).to_string();
    for (status, cause, line, content_type, body) in [
        (413, "250000 values", "POST /v1/query", JSON, many_values.as_str()),
        (422, "MALFORMED_DOCUMENT", DOCUMENT, "", "<a>"),
        (422, "MALFORMED_DOCUMENT", DOCUMENT, "", ""),
        (422, "MALFORMED_DOCUMENT", DOCUMENT, "", &unclosed),
        (422, "the document is JSON", DOCUMENT, "application/xml", "{}"),
        (422, "does not begin with an object", DOCUMENT, JSON, "<a/>"),
        (422, "does not begin with an object", DOCUMENT, JSON, &unclosed),
        (415, "not a media type", "PUT /v1/containers/c/documents/a", "png", "<a/>"),
        (415, "multipart/form-data", DOCUMENT, "multipart/form-data; boundary=a", "<a/>"),
        (415, "unknown charset", DOCUMENT, "text/xml; charset=klingon", "<a/>"),
        (400, "document name", "PUT /v1/containers/c/documents/a/../b", "", "<a/>"),
        (400, "UTF-8", "PUT /v1/containers/c/documents/%FF", "", "<a/>"),
        (400, "did you mean \"transaction\"", "PUT /v1/containers/c/documents/a?transation=1", "", "<a/>"),
        (400, "a duration", "PUT /v1/containers/c/documents/a?timeout=soon", "", "<a/>"),
        (400, "did you mean \"shardKeyPath\"", "PUT /v1/containers/d", JSON, r#"{"shardkey": "/a"}"#),
        (400, "must be a JSON object", "PUT /v1/containers/d", JSON, "[]"),
        (415, XQUERY, "POST /v1/update", "text/plain", "put(<a/>, 'c/a.xml')"),
        (415, XQUERY, "POST /v1/update", "application/x-www-form-urlencoded", "put(<a/>, 'c/a.xml')"),
        (400, "line 1 column", "POST /v1/query", JSON, r#"{"query": "#),
        (400, "must be a string", "POST /v1/query", JSON, &nested),
        (400, "\"type\": \"json\"", "POST /v1/query", JSON, r#"{"query": "1", "variables": {"v": {"a": 1}}}"#),
        (400, "positive integer", "POST /v1/query?limit=0", XQUERY, "1"),
        (415, NDJSON, LOAD, "text/plain", "{}"),
        (400, "line 2", LOAD, NDJSON, "{\"name\": \"a\", \"content\": \"<a/>\"}\n{\"name\": \"b\"}"),
        (400, "1 to 10000 operations", "POST /v1/batch", JSON, r#"{"operations": []}"#),
        (400, "put, delete or update", "POST /v1/batch", JSON, &batch(json!({"op": "move"}))),
        (400, "did you mean \"ifExists\"", "POST /v1/batch", JSON, &batch(json!({"op": "delete", "ifExist": true}))),
        (
            404,
            "DOCUMENT_NOT_FOUND",
            "POST /v1/batch",
            JSON,
            &batch(json!({"op": "delete", "container": "c", "name": "x"})),
        ),
    ] {
        let request = api.request(line).body(content_type, body);
        problem(status, cause, request.send().await);
    }
}

async fn malformed_headers(api: &Api) {
    for (status, cause, name, value) in [
        (400, "Phoenixml-Metadata", "Phoenixml-Metadata", "{\"a\": 1}"),
        (400, "32 hexadecimal digits", "Phoenixml-Write-Id", "1.2.3"),
        (400, "1 to 255 bytes", "Idempotency-Key", &"k".repeat(256)),
        (400, "expected *", "If-None-Match", "\"1\""),
        (400, "not valid gzip", "Content-Encoding", "gzip"),
        (415, "Content-Encoding: gzip", "Content-Encoding", "br"),
    ] {
        problem(status, cause, api.request(DOCUMENT).header(name, value).body("", "<a>uncompressed</a>").send().await);
    }
    problem(400, "If-Match", api.request("DELETE /v1/containers/c").header("If-Match", "\"1\"").send().await);
    let compressed = gzip(b"<a/>");
    let truncated =
        api.request(DOCUMENT).header("Content-Encoding", "gzip").body("", &compressed[..compressed.len() - 4]);
    problem(400, "not valid gzip", truncated.send().await);
}

async fn oversized_and_stalled_bodies(api: &Api) {
    // No body is sent, and a `100 Continue` would show up as the status.
    let announce = |line: &str, content_type: &str, bytes: u64| {
        api.request(line)
            .body(content_type, "")
            .header("Expect", "100-continue")
            .header("Content-Length", &bytes.to_string())
    };
    problem(413, "1024 MiB", announce(DOCUMENT, "", 2 << 30).send().await);
    problem(413, "64 MiB", announce("POST /v1/batch", JSON, 65 << 20).send().await);
    problem(404, "CONTAINER_NOT_FOUND", announce("PUT /v1/containers/missing/documents/a", "", 5 << 20).send().await);
    problem(
        404,
        "CONTAINER_NOT_FOUND",
        announce("POST /v1/containers/missing/documents", NDJSON, 5 << 20).send().await,
    );

    let expanding = gzip(&[b' '; 1 << 20]).repeat(100);
    for (line, content_type, limit) in [("POST /v1/query", XQUERY, "4 MiB"), ("POST /v1/batch", JSON, "64 MiB")] {
        let request = api.request(line).header("Content-Encoding", "gzip").body(content_type, expanding.clone());
        problem(413, limit, request.send().await);
    }

    for announced_bytes in ["100", "5000000"] {
        let request =
            api.request(&format!("{DOCUMENT}?timeout=1s")).body("", "<a/>").header("Content-Length", announced_bytes);
        problem(408, "stalled", request.send().await);
    }
    expect(200, api.request(LOAD).body(NDJSON, "").send().await);
}
