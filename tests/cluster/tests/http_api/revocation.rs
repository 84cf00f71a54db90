//! A transfer needs its credentials from before its first byte until its last.

use super::changes::Events;
use super::{Api, XQUERY, expect, problem};
use phoenixmldb_client::Client;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const DOCUMENT: &str = "/v1/containers/orders/documents/large.pdf";

/// More than the buffers between the node and its client hold.
const DOCUMENT_BYTES: usize = 32 << 20;

async fn bearer(admin: &Client, user: &str) -> String {
    admin.add_user(user, None, vec!["writer".into()]).await.unwrap();
    format!("Bearer {}", admin.create_key(user, None).await.unwrap().key)
}

/// Sends the head of a request, and waits for the status `expected`.
async fn begin(api: &Api, method: &str, headers: &str, expected: &str) -> TcpStream {
    let mut stream = TcpStream::connect(&api.0).await.unwrap();
    let head = format!("{method} {DOCUMENT} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    expect_head(&mut stream, expected).await;
    stream
}

async fn expect_head(stream: &mut TcpStream, status: &str) {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    assert!(head.starts_with(&format!("HTTP/1.1 {status}")), "{head}");
}

pub(super) async fn check(api: &Api, admin: &Client) {
    let unsent = api.request("POST /v1/query").header("Content-Type", XQUERY).header("Content-Length", "100");
    problem(401, "UNAUTHENTICATED", unsent.header("Expect", "100-continue").send().await);

    let uploader = bearer(admin, "uploader").await;
    let downloader = bearer(admin, "downloader").await;
    let bytes = 2 << 20;
    let headers = format!(
        "Authorization: {uploader}\r\nContent-Type: application/pdf\r\nContent-Length: {bytes}\r\nExpect: 100-continue"
    );
    let mut upload = begin(api, "PUT", &headers, "100").await;
    admin.remove_user("uploader").await.unwrap();
    upload.write_all(&vec![b'x'; bytes]).await.unwrap();
    expect_head(&mut upload, "401").await;

    let put = api.request(&format!("PUT {DOCUMENT}")).header("Authorization", &downloader);
    expect(201, put.body("application/pdf", vec![b'x'; DOCUMENT_BYTES]).send().await);
    let mut download = begin(api, "GET", &format!("Authorization: {downloader}"), "200").await;
    let feed = "/v1/containers/orders/changes?prefix=none&wait=1s";
    let events = Events::open(api, feed, &format!("Authorization: {downloader}")).await;
    admin.remove_user("downloader").await.unwrap();
    events.expect_end("UNAUTHENTICATED").await;
    let mut received = Vec::new();
    // The connection may end with a reset.
    drop(download.read_to_end(&mut received).await);
    assert!(received.len() < DOCUMENT_BYTES);
}
