//! Reads pages over HTTP/1.1 with a plain socket.

use std::collections::BTreeMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Clone, Debug)]
pub struct Page {
    pub status: u16,
    /// The names are in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// A request that is built step by step, and sent on a connection of its own.
pub struct Request {
    address: String,
    line: String,
    version: &'static str,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

/// Starts a request whose `line` is a method and a target, such as `GET /v1/whoami`.
#[must_use]
pub fn request(address: &str, line: &str) -> Request {
    let request = Request {
        address: address.to_owned(),
        line: line.to_owned(),
        version: "HTTP/1.1",
        headers: BTreeMap::new(),
        body: Vec::new(),
    };
    request.header("Host", address).header("Connection", "close")
}

impl Request {
    /// Sends the request as nginx does by default.
    #[must_use]
    pub fn over_http_1_0(self) -> Self {
        Self { version: "HTTP/1.0", ..self }
    }

    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Also sets `Content-Length`, and `Content-Type` unless it is empty.
    #[must_use]
    pub fn body(mut self, content_type: &str, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        let length = self.body.len().to_string();
        if content_type.is_empty() { self } else { self.header("Content-Type", content_type) }
            .header("Content-Length", &length)
    }

    /// The response head, and the body as bytes. The last value is false if a chunked body was cut off.
    pub async fn send_raw(self) -> (Page, Vec<u8>, bool) {
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let message = [format!("{} {}\r\n{headers}\r\n", self.line, self.version).into_bytes(), self.body].concat();
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream.write_all(&message).await.unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.unwrap();
        let end = answer.windows(4).position(|window| window == b"\r\n\r\n").expect("a response head");
        let page = parse_head(std::str::from_utf8(&answer[..end]).unwrap());
        let body = &answer[end + 4..];
        let (body, is_complete) =
            if page.headers.contains_key("transfer-encoding") { dechunk(body) } else { (body.to_vec(), true) };
        (page, body, is_complete)
    }

    pub async fn send(self) -> Page {
        let (page, body, is_complete) = self.send_raw().await;
        assert!(is_complete, "the response was cut off: {page:?}");
        Page { body: String::from_utf8(body).unwrap(), ..page }
    }
}

fn dechunk(mut chunked: &[u8]) -> (Vec<u8>, bool) {
    let mut body = Vec::new();
    while let Some(end) = chunked.windows(2).position(|window| window == b"\r\n") {
        let size = usize::from_str_radix(std::str::from_utf8(&chunked[..end]).unwrap(), 16).unwrap();
        if size == 0 {
            return (body, true);
        }
        let Some((chunk, rest)) = chunked[end + 2..].split_at_checked(size + 2) else { break };
        body.extend(&chunk[..size]);
        chunked = rest;
    }
    (body, false)
}

pub async fn get(address: &str, path: &str) -> Page {
    ask(address, &format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")).await
}

/// Makes a gRPC call with an empty message, and without any header that says who calls. Only useful where it is refused before
/// the message is read: an answer has its end in a frame that HTTP/1.1 does not have.
pub async fn call(address: &str, path: &str) -> Page {
    let kind = "Content-Type: application/grpc\r\nTE: trailers\r\nContent-Length: 5";
    let request = format!("POST {path} HTTP/1.1\r\nHost: {address}\r\n{kind}\r\nConnection: close\r\n\r\n\0\0\0\0\0");
    ask(address, &request).await
}

async fn ask(address: &str, request: &str) -> Page {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let page = parse_head(head);
    assert!(!page.headers.contains_key("transfer-encoding"), "the body has a length: {page:?}");
    Page { body: body.to_owned(), ..page }
}

fn parse_head(head: &str) -> Page {
    let mut lines = head.lines();
    let status = lines.next().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
    let header = |line: &str| {
        let (name, value) = line.split_once(':').unwrap();
        (name.to_ascii_lowercase(), value.trim().to_owned())
    };
    Page { status, headers: lines.map(header).collect(), body: String::new() }
}

/// Waits until a node that is starting listens, and answers `path` with 200.
pub async fn until_ok(address: &str, path: &str) {
    crate::until(&format!("a 200 for {address}{path}"), || async {
        TcpStream::connect(address).await.is_ok() && get(address, path).await.status == 200
    })
    .await;
}
