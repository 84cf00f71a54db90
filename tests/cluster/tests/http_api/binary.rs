//! Binary documents: chosen by media type, served unchanged and in ranges, and never run.

use super::{Api, expect, json, problem};

pub(super) async fn check(api: &Api) {
    let documents = api.container("assets").await;
    let put = async |name: &str, media_type: &str, body: &str| {
        api.request(&format!("PUT {documents}/{name}")).body(media_type, body).send().await
    };
    let page = "<script>alert(1)</script><br>";
    assert_eq!(
        json(201, put("a.html", "Text/HTML; charset=latin1", page).await)["mediaType"],
        "text/html; charset=latin1"
    );
    assert_eq!(json(201, put("a.txt", "text/plain", "hello").await)["mediaType"], "text/plain");
    assert_eq!(json(201, put("a.svg?binary=true", "image/svg+xml", "<svg").await)["mediaType"], "image/svg+xml");
    for (name, media_type) in [("b.svg", "image/svg+xml"), ("b.txt", "text/plain"), ("b", "application/octet-stream")] {
        problem(422, "not well-formed", put(name, media_type, "<svg").await);
        assert!(json(201, put(name, media_type, "<svg/>").await)["mediaType"].is_null());
    }
    for (name, media_type, body) in [("d.xml", "application/x-xml", "<d/>"), ("d.JSON", "text/x-json", "{}")] {
        assert!(json(201, put(name, media_type, body).await)["mediaType"].is_null());
        problem(422, "binary=true", put(name, "text/plain", "hello").await);
        assert_eq!(json(200, put(&format!("{name}?binary=true"), media_type, body).await)["mediaType"], media_type);
    }
    problem(422, "binary=true", put("c", "application/octet-stream", "hello").await);

    let get = |name: &str| api.request(&format!("GET {documents}/{name}"));
    let whole = expect(200, get("a.html").header("Accept-Encoding", "gzip").send().await);
    assert_eq!(whole.body, page);
    assert_eq!(whole.headers["content-type"], "text/html; charset=latin1");
    assert_eq!(whole.headers["content-security-policy"], "sandbox; default-src 'none'");
    assert_eq!(whole.headers["x-content-type-options"], "nosniff");
    problem(400, "is binary", get("a.html?format=xml").send().await);

    for (range, status, content_range, body) in [
        ("bytes=1-3", 206, "bytes 1-3/5", "ell"),
        ("bytes=-2", 206, "bytes 3-4/5", "lo"),
        ("bytes=4-99", 206, "bytes 4-4/5", "o"),
        ("bytes=5-", 416, "bytes */5", ""),
    ] {
        let part = expect(status, get("a.txt").header("Range", range).send().await);
        assert_eq!((part.headers["content-range"].as_str(), part.body.as_str()), (content_range, body));
    }
    let first_byte = |name: &str| get(name).header("Range", "bytes=0-0");
    assert_eq!(expect(206, first_byte("a.html").header("If-Range", &whole.headers["etag"]).send().await).body, "<");
    assert_eq!(expect(200, first_byte("a.html").header("If-Range", "\"1\"").send().await).body, page);
    assert_eq!(expect(200, first_byte("b.svg").send().await).body, "<svg/>");
}
