//! The change feed, the history of a document, and the settings of a container.

use super::{Api, expect, json, problem};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;

const CONTAINER: &str = "/v1/containers/feed";
const EVENT_STREAM: &str = "text/event-stream";

/// The stream is endless, so a missing event must not be awaited forever.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Server-sent events over HTTP/1.0, for which the node must not buffer them.
pub(super) struct Events(Lines<BufReader<TcpStream>>);

impl Events {
    pub(super) async fn open(api: &Api, target: &str, header: &str) -> Self {
        let mut stream = TcpStream::connect(&api.0).await.unwrap();
        let head = format!("GET {target} HTTP/1.0\r\nHost: localhost\r\nAccept: {EVENT_STREAM}\r\n{header}\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut events = Self(BufReader::new(stream).lines());
        let headers = events.fields().await;
        assert_eq!(headers["content-type"], EVENT_STREAM, "{headers:?}");
        assert_eq!(headers["x-accel-buffering"], "no");
        events
    }

    /// The lines up to the next empty one; none at the end of the stream.
    async fn fields(&mut self) -> BTreeMap<String, String> {
        let mut fields = BTreeMap::new();
        while let Some(line) = self.0.next_line().await.unwrap().filter(|line| !line.is_empty()) {
            fields.extend(line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        fields
    }

    /// The data of the next event other than progress, which must be of this kind.
    async fn receive(&mut self, kind: &str) -> Value {
        let received = async {
            loop {
                let fields = self.fields().await;
                let data: Value = serde_json::from_str(&fields["data"]).unwrap();
                assert_eq!(fields.get("id").map(String::as_str), data["cursor"].as_str());
                let found = fields.get("event").map_or("message", String::as_str);
                if found == kind {
                    return data;
                }
                assert_eq!(found, "progress", "{data}");
            }
        };
        tokio::time::timeout(EVENT_TIMEOUT, received).await.unwrap()
    }

    pub(super) async fn expect_end(mut self, code: &str) {
        assert_eq!(self.receive("error").await["code"], code);
        assert!(self.fields().await.is_empty());
    }
}

pub(super) async fn check(api: &Api) {
    let documents = api.container("feed").await;
    a_patch_changes_only_the_settings_that_it_names(api).await;
    an_invalid_request_gets_a_status_in_both_formats(api).await;

    let target = format!("{CONTAINER}/changes?since=now&content=true&wait=1s");
    let mut events = Events::open(api, &target, "Accept-Encoding: gzip").await;
    events.receive("progress").await;
    expect(201, api.put(&format!("{documents}/a/b.xml"), "<a>\n\n</a>").await);
    expect(200, api.send(&format!("DELETE {documents}/a/b.xml")).await);
    let put = events.receive("message").await;
    assert_eq!(put["content"], "<a>\n\n</a>");

    let cursor = put["cursor"].as_str().unwrap();
    let mut resumed = Events::open(api, &target, &format!("Last-Event-ID: {cursor}")).await;
    let delete = resumed.receive("message").await;
    assert_eq!(delete["type"], "delete");
    let page = json(200, api.send(&format!("GET {CONTAINER}/changes?after={cursor}&wait=30s")).await);
    assert_eq!(page["events"][0], delete);
    let head = api.request(&format!("HEAD {target}")).header("Accept", EVENT_STREAM).send_raw().await;
    assert_eq!((head.0.status, head.1.len()), (200, 0));

    let history = format!("GET {CONTAINER}/history/a/b.xml");
    assert_eq!(json(200, api.send(&format!("{history}?limit=1")).await)["more"], true);
    let older = json(200, api.send(&format!("{history}?before={}", delete["version"].as_str().unwrap())).await);
    assert_eq!(older["versions"][0]["version"], put["version"]);

    expect(200, api.send(&format!("DELETE {CONTAINER}")).await);
    resumed.expect_end("CONTAINER_NOT_FOUND").await;
}

async fn a_patch_changes_only_the_settings_that_it_names(api: &Api) {
    let patch = |body: &'static str| {
        api.request(&format!("PATCH {CONTAINER}")).body("application/merge-patch+json", body).send()
    };
    expect(200, patch(r#"{"historyMs": 3600000, "expireAfterMs": 7200000}"#).await);
    let container = json(200, patch(r#"{"expireAfterMs": null}"#).await);
    assert_eq!((container["historyMs"].as_u64(), container.get("expireAfterMs")), (Some(3_600_000), None));
    for body in ["", r#"{"history": 1000}"#, r#"{"historyMs": -1}"#, r#"{"expireAfterMs": 1}"#] {
        problem(400, "INVALID_ARGUMENT", patch(body).await);
    }

    // A setting that deletes a document is refused together with the rules beside it, until the request confirms it.
    expect(201, api.send("PUT /v1/containers/expiring").await);
    expect(
        201,
        api.request("PUT /v1/containers/expiring/documents/a.xml").body("application/xml", "<a/>").send().await,
    );
    let expire = |parameters: &str| {
        let body = r#"{"expireAfterMs": 60000, "namespaces": {"p": "urn:p"}}"#;
        api.request(&format!("PATCH /v1/containers/expiring{parameters}"))
            .body("application/merge-patch+json", body)
            .send()
    };
    problem(409, "REFUSED", expire("").await);
    let container = json(200, api.send("GET /v1/containers/expiring").await);
    assert_eq!((container.get("expireAfterMs"), container.get("namespaces")), (None, None));
    assert_eq!(json(200, expire("?confirm=true").await)["expireAfterMs"], 60_000);
    expect(200, api.send("DELETE /v1/containers/expiring").await);
}

async fn an_invalid_request_gets_a_status_in_both_formats(api: &Api) {
    for accept in [super::JSON, EVENT_STREAM] {
        for (parameters, cause) in [
            ("after=", "since=now"),
            ("after=nonsense", "cursor"),
            ("after=a&since=now", "not both"),
            ("since=yesterday", "a time such as"),
            ("wait=61s", "60s"),
            ("where=(", "QUERY_STATIC"),
        ] {
            let request = api.request(&format!("GET {CONTAINER}/changes?{parameters}")).header("Accept", accept);
            problem(400, cause, request.send().await);
        }
    }
}
