//! A part of a result or of a document never passes for the whole.

use super::{Api, XQUERY, expect, problem};
use serde_json::Value;

const CSV_LINES: &str = "application/vnd.phoenixmldb.csv+ndjson";

/// More rows than decide the header; the last row has a column that the header lacks.
const LATE_COLUMN: &str =
    "for $i in 1 to 12000 return map { (if ($i lt 12000) then 'note' else 'late'): string-join((1 to 100) ! 'x') }";

pub(super) async fn check(api: &Api) {
    a_late_error_reaches_every_client(api).await;
    a_partial_or_damaged_upload_changes_nothing(api).await;
    conditions_follow_the_standard(api).await;
}

async fn a_late_error_reaches_every_client(api: &Api) {
    let csv =
        |parameters: &str| api.request(&format!("POST /v1/query?method=csv{parameters}")).body(XQUERY, LATE_COLUMN);
    problem(422, "QUERY_DYNAMIC", csv("&limit=12000").over_http_1_0().send().await);
    let whole = expect(200, csv("&limit=11999").over_http_1_0().send().await);
    assert_eq!(whole.headers["content-length"], whole.body.len().to_string());
    assert_eq!(whole.body.lines().count(), 12000);
    assert!(whole.headers.contains_key("phoenixml-read-timestamp"));

    let lines = async |parameters: &str| {
        let page = expect(200, csv(parameters).header("Accept", &format!("{CSV_LINES}, text/csv")).send().await);
        assert_eq!(page.headers["content-type"], CSV_LINES);
        page.body.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<Value>>()
    };
    assert_eq!(lines("&limit=12000").await.last().unwrap()["error"]["code"], "QUERY_DYNAMIC");
    let fragments = lines("&limit=11999").await;
    assert_eq!(fragments.last().unwrap()["summary"]["items"], 11999);
    assert!(fragments.iter().filter_map(|line| line["text"].as_str()).collect::<String>() == whole.body);
}

async fn a_partial_or_damaged_upload_changes_nothing(api: &Api) {
    let path = format!("{}/a.pdf", api.container("uploads").await);
    let put = |name: &str, value: &str, body: Vec<u8>| {
        api.request(&format!("PUT {path}")).header(name, value).body("application/pdf", body).send()
    };
    let digest_of_abc = "sha-256=:ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=:";
    expect(201, put("Content-Digest", digest_of_abc, b"abc".into()).await);
    problem(400, "Content-Range", put("Content-Range", "bytes 2-2/3", b"c".into()).await);
    for bytes in [3, 3 << 20] {
        problem(400, "does not match its digest", put("Content-Digest", digest_of_abc, vec![b'x'; bytes]).await);
    }
    assert_eq!(api.send(&format!("GET {path}")).await.body, "abc");
    problem(400, "If-Match", api.request("POST /app/any").header("If-Match", "*").send().await);
}

async fn conditions_follow_the_standard(api: &Api) {
    let put =
        || api.request("PUT /v1/containers/uploads/documents/a.xml").body("", format!("<a>{}</a>", "x".repeat(2_000)));
    let write = |sequence: u8| put().header("Phoenixml-Write-Id", &format!("{}.{sequence}.1.0", "7".repeat(32)));
    for request in [put(), write(1)] {
        problem(412, "If-None-Match: * to create it", request.header("If-Match", "\"0\"").send().await);
    }
    let create = |sequence| write(sequence).header("If-None-Match", "*").send();
    let created = expect(201, create(2).await);
    assert_eq!(expect(201, create(2).await).headers["etag"], created.headers["etag"]);
    problem(412, "DOCUMENT_EXISTS", create(3).await);

    let get = || api.request("GET /v1/containers/uploads/documents/a.xml").header("Accept-Encoding", "gzip");
    let (full, ..) = get().send_raw().await;
    let unmodified = expect(304, get().header("If-None-Match", &full.headers["etag"]).send().await);
    for name in ["etag", "vary"] {
        assert_eq!(unmodified.headers[name], full.headers[name]);
    }
}
