//! A minimal S3 server on loopback with one object. A rule decides what happens to each request.

use md5::{Digest, Md5};
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// The ports that are tried: below the ephemeral ones, and enough for several runs at once.
const PORTS: Range<u16> = 26_500..27_000;

pub(super) struct Request {
    /// The request line and the headers.
    head: String,
    body: Vec<u8>,
}

pub(super) enum Reply {
    /// The status, header lines and the body.
    Whole(u16, String, Vec<u8>),
    /// Closes the connection within the body.
    Cut,
    /// Closes the connection without a response.
    Lost,
    /// Sends nothing until the client gives up.
    Stalled,
}

#[derive(Default)]
pub(super) struct Store {
    pub(super) object: Option<Vec<u8>>,
    /// The parts of an unfinished upload.
    pub(super) parts: Option<BTreeMap<usize, Vec<u8>>>,
    has_checksums: bool,
}

impl Request {
    pub(super) fn has(&self, text: &str) -> bool {
        self.head.contains(text)
    }

    /// Whether the request makes the object appear.
    pub(super) fn commits(&self) -> bool {
        self.has("PUT /b/k ") || self.has("POST /b/k?uploadId")
    }

    fn number_after(&self, text: &str) -> Option<usize> {
        self.head.split_once(text)?.1.split(|next: char| !next.is_ascii_digit()).next()?.parse().ok()
    }

    fn read(connection: &TcpStream) -> io::Result<Self> {
        let mut input = BufReader::new(connection);
        let mut request = Self { head: String::new(), body: Vec::new() };
        while !request.head.ends_with("\r\n\r\n") {
            if input.read_line(&mut request.head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        request.body = vec![0; request.number_after("content-length: ").unwrap_or(0)];
        input.read_exact(&mut request.body)?;
        Ok(request)
    }
}

pub(super) fn ok(elements: &str) -> Reply {
    Reply::Whole(200, "etag: \"1\"\r\n".to_owned(), format!("<Result>{elements}</Result>").into())
}

pub(super) fn error(status: u16, code: &str) -> Reply {
    Reply::Whole(status, String::new(), format!("<Error><Code>{code}</Code></Error>").into())
}

pub(super) fn entry(key: &str, content: &[u8]) -> String {
    format!(
        "<Contents><Key>{key}</Key><Size>{}</Size><ETag>\"{}\"</ETag>\
         <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
        content.len(),
        hex::encode(Md5::digest(content))
    )
}

impl Store {
    pub(super) fn serve(&mut self, request: &Request) -> Reply {
        if request.has("list-type") {
            return ok(&self.object.as_ref().map(|object| entry("k", object)).unwrap_or_default());
        }
        if let Some(first) = request.number_after("range: bytes=") {
            let Some(object) = &self.object else { return error(404, "NoSuchKey") };
            let last = request.number_after(&format!("bytes={first}-")).unwrap().min(object.len() - 1);
            let range = format!("content-range: bytes {first}-{last}/{}\r\n", object.len());
            return Reply::Whole(206, range, object[first..=last].to_vec());
        }
        if request.has("?delete") {
            self.object = None;
            return ok("<Deleted><Key>k</Key></Deleted>");
        }
        if request.has("?uploads") {
            (self.parts, self.has_checksums) = (Some(BTreeMap::new()), request.has("x-amz-checksum-algorithm"));
            return ok("<UploadId>1</UploadId>");
        }
        if request.has("uploadId") && self.parts.is_none() {
            return error(404, "NoSuchUpload");
        }
        if request.has("if-none-match: *") && self.object.is_some() {
            return error(412, "PreconditionFailed");
        }
        if let Some(number) = request.number_after("partNumber=") {
            assert_eq!(request.has("x-amz-checksum-sha256"), self.has_checksums);
            self.parts.as_mut().unwrap().insert(number, request.body.clone());
        } else if request.commits() {
            let parts = self.parts.take().map(|parts| Vec::from_iter(parts.into_values()).concat());
            self.object = parts.or_else(|| Some(request.body.clone()));
        } else {
            self.parts = None;
        }
        ok("<ETag>1</ETag>")
    }
}

impl Reply {
    fn send(self, mut connection: TcpStream) -> io::Result<()> {
        match self {
            Self::Whole(status, headers, body) => {
                let bytes = body.len();
                write!(connection, "HTTP/1.1 {status} \r\nconnection: close\r\n")?;
                write!(connection, "{headers}content-length: {bytes}\r\n\r\n")?;
                connection.write_all(&body)
            }
            Self::Cut => connection.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n<"),
            Self::Lost => Ok(()),
            Self::Stalled => io::copy(&mut connection, &mut io::sink()).map(drop),
        }
    }
}

pub(super) trait Rule: FnMut(&mut Store, &Request) -> Reply + Send + 'static {}

impl<T: FnMut(&mut Store, &Request) -> Reply + Send + 'static> Rule for T {}

/// Returns the endpoint and the contents of a new server.
pub(super) fn start(mut rule: impl Rule) -> (String, Arc<Mutex<Store>>) {
    let listener = PORTS.into_iter().find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).unwrap();
    let store = Arc::<Mutex<Store>>::default();
    let started = (format!("http://{}", listener.local_addr().unwrap()), store.clone());
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let Ok(request) = Request::read(&connection) else { continue };
            let reply = rule(&mut store.lock().unwrap(), &request);
            drop(reply.send(connection));
        }
    });
    started
}
