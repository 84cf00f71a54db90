//! Containers, documents, metadata, indexes and bulk loads.

use super::{Api, JSON, NDJSON, expect, gzip, json, problem};
use serde_json::json;
use std::io::Read;

pub(super) async fn check(api: &Api) {
    containers_and_indexes_are_created_once(api).await;
    writes_and_reads_honor_entity_tags(api).await;
    metadata_travels_in_a_header_and_is_patched(api).await;
    Box::pin(dates_are_conditions_unless_there_are_entity_tags(api)).await;
    Box::pin(a_media_type_survives_updates_and_moves(api)).await;
    Box::pin(a_posted_document_is_created_once_and_patched(api)).await;
    Box::pin(names_with_colons_and_percent_signs_are_included(api)).await;
    every_encoding_stores_the_same_text(api).await;
    a_large_document_is_streamed_and_compressed(api).await;
    a_bulk_load_reports_rejections_and_can_be_repeated(api).await;
}

async fn containers_and_indexes_are_created_once(api: &Api) {
    let options = r#"{"shardKeyPath": "/order/customer"}"#;
    expect(201, api.put("/v1/containers/keyed", options).await);
    assert_eq!(json(200, api.put("/v1/containers/keyed", options).await)["shardKeyPath"], "/order/customer");
    problem(409, "CONTAINER_EXISTS", api.send("PUT /v1/containers/keyed").await);
    problem(412, "CONTAINER_EXISTS", api.request("PUT /v1/containers/keyed").header("If-None-Match", "*").send().await);
    problem(422, "SHARD_KEY_MISSING", api.put("/v1/containers/keyed/documents/a.xml", "<order/>").await);

    expect(202, api.send("PUT /v1/containers/keyed/indexes/total").await);
    expect(200, api.send("PUT /v1/containers/keyed/indexes/total").await);
    let index =
        json(202, api.put("/v1/containers/keyed/indexes/prices", r#"{"definition": "line/price as number"}"#).await);
    assert_eq!(index["name"], "prices");
    assert_eq!(json(200, api.send("DELETE /v1/containers/keyed/indexes/prices").await), json!({"deleted": true}));
    assert_eq!(json(200, api.send("GET /v1/containers/keyed/indexes").await)["indexes"].as_array().unwrap().len(), 1);

    for _ in 0..2 {
        let repeated = api.request("DELETE /v1/containers/keyed").header("Idempotency-Key", "once").send().await;
        assert_eq!(json(200, repeated), json!({"deleted": true}));
    }
    problem(404, "CONTAINER_NOT_FOUND", api.send("GET /v1/containers/keyed").await);
}

async fn writes_and_reads_honor_entity_tags(api: &Api) {
    let path = format!("{}/2026/a%20b.xml", api.container("tagged").await);
    let put =
        async |name, tags: &str| api.request(&format!("PUT {path}")).header(name, tags).body("", "<b/>").send().await;
    let get = async |name, tags: &str| api.request(&format!("GET {path}")).header(name, tags).send().await;
    problem(412, "VERSION_CONFLICT", put("If-Match", "*").await);
    let created = expect(201, api.put(&path, "<a/>").await);
    let first = created.headers["etag"].clone();
    assert_eq!(created.headers["location"], path);
    let created = json(201, created);
    assert_eq!((&created["name"], &created["version"].to_string()), (&json!("2026/a b.xml"), &first));

    expect(304, get("If-None-Match", &first).await);
    problem(412, "DOCUMENT_EXISTS", put("If-None-Match", "*").await);
    expect(200, put("If-Match", &format!("\"1\", {first}")).await);
    problem(412, "VERSION_CONFLICT", put("If-Match", &first).await);
    problem(412, "VERSION_CONFLICT", put("If-Match", "\"foreign\"").await);
    problem(412, "VERSION_CONFLICT", get("If-Match", &first).await);
    assert_eq!(expect(200, get("If-None-Match", &first).await).body, "<b/>");
    assert_eq!(api.send(&format!("GET {path}?at={}", first.trim_matches('"'))).await.body, "<a/>");
    let head = expect(200, api.send(&format!("HEAD {path}")).await);
    assert_eq!((head.headers["content-length"].as_str(), head.body.as_str()), ("4", ""));

    problem(412, "VERSION_CONFLICT", api.request(&format!("DELETE {path}")).header("If-Match", &first).send().await);
    assert_eq!(json(200, api.send(&format!("DELETE {path}")).await)["deleted"], true);
    problem(404, "DOCUMENT_NOT_FOUND", api.send(&format!("DELETE {path}")).await);
    assert_eq!(json(200, api.send(&format!("DELETE {path}?ifExists=true")).await), json!({"deleted": false}));
}

async fn dates_are_conditions_unless_there_are_entity_tags(api: &Api) {
    const PAST: &str = "Sat, 01 Jan 2000 00:00:00 GMT";
    let path = format!("{}/a.xml", api.container("dated").await);
    let get = || api.request(&format!("GET {path}"));
    let put = |date: &str| api.request(&format!("PUT {path}")).header("If-Unmodified-Since", date).body("", "<a/>");
    expect(201, put(PAST).send().await);
    let date = expect(200, get().header("If-Modified-Since", PAST).send().await).headers["last-modified"].clone();
    expect(304, get().header("If-Modified-Since", &date).send().await);
    expect(200, get().header("If-Modified-Since", &date).header("If-None-Match", "\"1\"").send().await);
    problem(412, "If-Unmodified-Since", put(PAST).send().await);
    let delete = api.request(&format!("DELETE {path}")).header("If-Unmodified-Since", PAST);
    problem(412, "If-Unmodified-Since", delete.send().await);
    expect(200, put(&date).send().await);
    expect(200, put(PAST).header("If-Match", "*").send().await);

    let delete = |rest: &str| api.request(&format!("DELETE {path}{rest}")).header("If-Unmodified-Since", PAST);
    problem(404, "DOCUMENT_NOT_FOUND", delete(".missing").send().await);
    assert_eq!(json(200, delete(".missing?ifExists=true").send().await), json!({"deleted": false}));
}

async fn a_media_type_survives_updates_and_moves(api: &Api) {
    const TEI: &str = "application/tei+xml";
    let documents = api.container("typed").await;
    let put = |name: &str, kind: &str, text: &str| api.request(&format!("PUT {documents}/{name}")).body(kind, text);
    let get = |name: &str| api.request(&format!("GET {documents}/{name}"));
    expect(201, put("logo.svg", "", "<svg/>").send().await);
    expect(201, put("a.xml", "", "<TEI/>").header("Phoenixml-Metadata", r#"{"by":"me"}"#).send().await);
    expect(200, put("a.xml", TEI, "<TEI/>").send().await);
    expect(200, put("a.xml", "application/xml", "<TEI/>").send().await);
    let update = "insert node <text/> into doc('typed/a.xml')/TEI, dbxml:move('typed/logo.svg', 'typed/logo')";
    expect(200, api.xquery("/v1/update", update).await);
    let letter = get("a.xml").send().await;
    assert_eq!(letter.headers["content-type"], TEI);
    assert!(letter.headers["phoenixml-metadata"].contains(r#""by":"me""#), "{letter:?}");
    let logo = get("logo").send().await;
    assert_eq!(logo.headers["content-type"], "image/svg+xml");
    assert!(logo.headers["content-security-policy"].contains("sandbox"));

    expect(201, put("map", "application/geo+json", "{}").send().await);
    let map = get("map").header("User-Agent", "phoenixmldb-python").send().await;
    assert_eq!(map.headers["content-type"], "application/geo+json");
}

async fn a_posted_document_is_created_once_and_patched(api: &Api) {
    let documents = api.container("posted").await;
    let post = || api.request(&format!("POST {documents}")).body(JSON, r#"{"z":1.50,"a":{"b":1}}"#);
    let first = expect(201, post().header("Idempotency-Key", "1").send().await);
    let path = &first.headers["location"];
    assert_eq!(&expect(201, post().header("Idempotency-Key", "1").send().await).headers["location"], path);
    assert_ne!(&expect(201, post().send().await).headers["location"], path);

    let patch = |key: &str| {
        let request = api.request(&format!("PATCH {path}")).header("If-Match", &first.headers["etag"]);
        request.header("Idempotency-Key", key).body("application/merge-patch+json", r#"{"n":0.10,"a":{"b":null}}"#)
    };
    let tag = expect(204, patch("1").send().await).headers["etag"].clone();
    assert_eq!(expect(204, patch("1").send().await).headers["etag"], tag);
    problem(412, "VERSION_CONFLICT", patch("2").send().await);
    let operations = api.request(&format!("PATCH {path}")).body(JSON, r#" [{"op": "remove", "path": "/z"}]"#);
    problem(415, "JSON Patch is not supported", operations.send().await);
    let read = api.send(&format!("GET {path}")).await;
    assert_eq!((read.body.as_str(), &read.headers["etag"]), (r#"{"z":1.50,"a":{},"n":0.10}"#, &tag));

    // The shards write the first result, and the coordinator the second.
    for query in ["collection('posted')/map[n]/z", "reverse(collection('posted')/map[n]/z)"] {
        let body = json!({"query": query, "jsonNodes": true}).to_string();
        let item = json(200, api.request("POST /v1/query").body(JSON, body).send().await)["items"][0].clone();
        assert_eq!((&item["kind"], &item["text"]), (&json!("json"), &json!("1.50")), "{query}");
    }
}

async fn names_with_colons_and_percent_signs_are_included(api: &Api) {
    let documents = api.container("included").await;
    let book = "<book><include xmlns='http://www.w3.org/2001/XInclude' href='a%2520b.xml'/></book>";
    expect(201, api.put(&format!("{documents}/urn:1/book.xml"), book).await);
    expect(201, api.put(&format!("{documents}/urn:1/a%20b.xml"), "<chapter>Other</chapter>").await);
    let part = json(201, api.put(&format!("{documents}/urn%3A1/a%2520b.xml"), "<chapter>One</chapter>").await);
    assert_eq!(part["name"], "urn:1/a%20b.xml");
    let query = "dbxml:xinclude(doc('included/urn:1/book.xml'))//chapter/string(),
        every $uri in uri-collection('included/urn:1') satisfies document-uri(doc($uri)) = $uri";
    assert_eq!(expect(200, api.xquery("/v1/query", query).await).body, "One\ntrue\n");
}

async fn metadata_travels_in_a_header_and_is_patched(api: &Api) {
    let document = format!("{}/a.json", api.container("described").await);
    let metadata = document.replace("/documents/", "/metadata/");
    let put = api.request(&format!("PUT {document}")).header("Phoenixml-Metadata", r#"{"größe": "1", "old": "x"}"#);
    let first = expect(201, put.body(JSON, r#"{"a":1}"#).send().await).headers["etag"].clone();
    let read = api.send(&format!("GET {document}")).await;
    assert_eq!(read.headers["phoenixml-metadata"], r#"{"gr\u00f6\u00dfe":"1","old":"x"}"#);
    assert_eq!((read.headers["content-type"].as_str(), read.body.as_str()), (JSON, r#"{"a":1}"#));
    let view = api.send(&format!("GET {document}?format=xml")).await;
    assert!(view.body.starts_with("<map") && view.headers["etag"].ends_with("-xml\""), "{view:?}");

    let patch = async |key| {
        let request =
            api.request(&format!("PATCH {metadata}")).header("If-Match", &first).header("Idempotency-Key", key);
        request.body("application/merge-patch+json", r#"{"old": null, "new": "y"}"#).send().await
    };
    for _ in 0..2 {
        let patched = patch("one").await;
        assert_eq!(patched.headers.get("etag"), api.send(&format!("GET {metadata}")).await.headers.get("etag"));
        assert_eq!(json(200, patched), json!({"größe": "1", "new": "y"}));
    }
    problem(412, "VERSION_CONFLICT", patch("another").await);

    let large = json!({"long": "x".repeat(9_000)});
    assert_eq!(json(200, api.put(&metadata, large.to_string()).await), large);
    assert_eq!(api.send(&format!("GET {document}")).await.headers["phoenixml-metadata-omitted"], "true");
    assert_eq!(json(200, api.send(&format!("GET {metadata}")).await), large);
}

async fn every_encoding_stores_the_same_text(api: &Api) {
    let documents = api.container("encoded").await;
    let declared = |encoding: &str| format!("<?xml version='1.0' encoding='{encoding}'?><a>ä</a>");
    let latin1 = |text: &str| text.chars().map(|character| character as u8).collect::<Vec<u8>>();
    let utf16 = |text: &str| format!("\u{FEFF}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    for (index, (content_type, body)) in [
        ("", latin1(&declared("ISO-8859-1"))),
        ("application/xml", utf16(&declared("UTF-16"))),
        ("application/xml; charset=utf-16", utf16(&declared("UTF-16"))),
        ("text/xml; charset=\"ISO-8859-1\"", latin1("<a>ä</a>")),
        ("Application/XML; charset=UTF-8", declared("UTF-16").into_bytes()),
        ("application/x-www-form-urlencoded", "\u{FEFF}<a>ä</a>".into()),
    ]
    .into_iter()
    .enumerate()
    {
        expect(201, api.request(&format!("PUT {documents}/{index}")).body(content_type, body).send().await);
        assert_eq!(api.send(&format!("GET {documents}/{index}")).await.body, "<a>ä</a>", "{content_type}");
    }
    for query in [utf16("'ä'"), "\u{FEFF}'ä'\r\n".into()] {
        assert_eq!(api.request("POST /v1/query").body(super::XQUERY, query).send().await.body, "ä\n");
    }
}

async fn a_large_document_is_streamed_and_compressed(api: &Api) {
    let path = format!("{}/a.xml", api.container("large").await);
    let text = format!("<a>{}</a>", "<b>some text of an element</b>".repeat(100_000));
    expect(201, api.put(&path, text.as_str()).await);
    assert!(api.send(&format!("GET {path}")).await.body == text);
    let compressed =
        api.request(&format!("PUT {path}")).header("Content-Encoding", "gzip").body("", gzip(text.as_bytes()));
    assert_eq!(json(200, compressed.send().await)["bytes"], text.len());

    let (head, body, is_complete) =
        api.request(&format!("GET {path}")).header("Accept-Encoding", "gzip").send_raw().await;
    assert!(is_complete && head.headers["etag"].ends_with("-gzip\"") && body.len() < text.len() / 10, "{head:?}");
    let mut inflated = String::new();
    flate2::read::GzDecoder::new(&body[..]).read_to_string(&mut inflated).unwrap();
    assert!(inflated == text);
    expect(304, api.request(&format!("GET {path}")).header("If-None-Match", &head.headers["etag"]).send().await);
}

async fn a_bulk_load_reports_rejections_and_can_be_repeated(api: &Api) {
    let documents = api.container("loaded").await;
    let mut lines: Vec<_> =
        (0..1_200).map(|n| json!({"name": format!("{}/{n}.xml", n % 2), "content": "<a/>"})).collect();
    lines.insert(1, json!({"name": "broken.xml", "content": "<a>"}));
    lines.push(json!({"name": "twice.xml", "content": "<first/>"}));
    lines.push(json!({"name": "twice.xml", "contentBase64": "PHNlY29uZC8+", "metadata": {"k": "v"}}));
    lines.push(json!({"name": "reserved.xml", "content": "<a/>", "metadata": {"dbxml:name": "x"}}));
    let body: String = lines.iter().map(|line| format!("{line}\r\n")).collect();
    let mut tags = Vec::new();
    for _ in 0..2 {
        let load = api.request(&format!("POST {documents}")).header("Idempotency-Key", "load");
        let outcome = problem(422, "DOCUMENTS_REJECTED", load.body(NDJSON, body.as_str()).send().await);
        assert_eq!((&outcome["stored"], &outcome["failed"]), (&json!(1_202), &json!(2)), "{outcome}");
        assert_eq!(
            (&outcome["errors"][0]["line"], &outcome["errors"][0]["code"]),
            (&json!(2), &json!("MALFORMED_DOCUMENT"))
        );
        let twice = api.send(&format!("GET {documents}/twice.xml")).await;
        assert_eq!(twice.body, "<second/>");
        tags.push(twice.headers["etag"].clone());
    }
    assert_eq!(tags[0], tags[1], "the repetition wrote nothing");

    let top = json(200, api.send(&format!("GET {documents}?delimiter=/")).await);
    assert_eq!((&top["prefixes"], &top["documents"][0]["name"]), (&json!(["0/", "1/"]), &json!("twice.xml")));
    let mut next = Some(format!("{documents}?prefix=1/&limit=250"));
    let mut sizes = Vec::new();
    while let Some(target) = next {
        let page = api.send(&format!("GET {target}")).await;
        next = page.headers.get("link").map(|link| link[1..link.find('>').unwrap()].to_owned());
        sizes.push(json(200, page)["documents"].as_array().unwrap().len());
    }
    assert_eq!(sizes, [250, 250, 100]);
}
