//! How a port treats its connections: bounds, silence, changed rules, and its stop.

use super::super::port::Port;
use super::*;
use axum::routing::get;
use phoenixmldb_tls::{Acceptor, Authority, Connector, Pair, Signs, Subject, Trust, authorities_from_text, new_key};
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{ClusterId, Identity, NodeName, RaftId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";

async fn port(router: Router, connections_max: usize) -> (Port, String) {
    let here = tokio::runtime::Handle::current();
    let port = Port::open(Users::Clients, ("127.0.0.1", 0), router, connections_max, &here).await.unwrap();
    let address = port.address().to_string();
    (port, address)
}

/// Sends a request on a new connection. Returns the connection and the beginning of the answer, which is empty if
/// it was closed.
async fn ask(address: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    // A refused connection may already be closed.
    drop(stream.write_all(REQUEST).await);
    let mut answer = [0; 1_024];
    let length = stream.read(&mut answer).await.unwrap_or(0);
    (stream, String::from_utf8_lossy(&answer[..length]).into_owned())
}

#[tokio::test]
async fn connections_beyond_the_bound_are_refused() {
    let (_port, address) = port(Router::new().route("/", get(|| async { "here" })), 2).await;
    let (first, answer) = ask(&address).await;
    assert!(answer.ends_with("here"), "{answer}");
    let (_second, answer) = ask(&address).await;
    assert!(answer.ends_with("here"), "{answer}");
    assert_eq!(ask(&address).await.1, "");
    drop(first);
    while ask(&address).await.1.is_empty() {}
}

#[tokio::test]
async fn each_request_says_which_connection_it_came_by() {
    let shows = |axum::Extension(by): axum::Extension<Connection>| async move { format!("{by:?}") };
    let (_port, address) = port(Router::new().route("/", get(shows)), 8).await;
    let (stream, answer) = ask(&address).await;
    let by = Connection::plain(stream.local_addr().unwrap());
    assert!(answer.ends_with(&format!("{by:?}")), "{answer}");
}

#[tokio::test]
async fn long_headers_are_refused() {
    let (_port, address) = port(Router::new().route("/", get(|| async { "here" })), 8).await;
    for (length, status) in [(30_000, "200"), (70_000, "431")] {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        let request = format!("GET / HTTP/1.1\r\nhost: x\r\ncookie: {}\r\n\r\n", "a".repeat(length));
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = [0; 12];
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&answer), format!("HTTP/1.1 {status}"), "{length}");
    }
}

#[tokio::test(start_paused = true)]
async fn silent_connections_are_closed() {
    let (_port, address) = port(Router::new(), 8).await;
    for beginning in [&b""[..], b"PRI * HT", b"GET / HTTP/1.1\r\nhost"] {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream.write_all(beginning).await.unwrap();
        let begun = Instant::now();
        // The answer may be an error, or empty.
        drop(stream.read_to_end(&mut Vec::new()).await);
        assert!(begun.elapsed() >= ms(FIRST_BYTES_MS_MAX.min(IDLE_MS_MAX)), "{beginning:?}");
    }
}

/// The rules of a port that does not know the authority of its cluster yet, those of one that does, and a node that calls.
fn rules_and_caller() -> (Encryption, Encryption, Connector) {
    let (cluster, now_ms) = (ClusterId::parse("c").unwrap(), SystemClock.wall_ms());
    let authority = Authority::new(&cluster, Signs::Nodes, now_ms).unwrap();
    let identity = Identity::Node { name: NodeName::parse("node1").unwrap(), raft_id: RaftId(1) };
    let (key, public) = new_key().unwrap();
    let certificate = authority.sign(&Subject { cluster, identity }, &[], &public, now_ms).unwrap();
    let pair = Pair::from_text(&certificate, &key).unwrap();
    let trusted = authorities_from_text(&[authority.certificate().to_owned()]).unwrap();
    let unaware = Encryption { acceptor: Some(Acceptor::new(&pair, &[]).unwrap()), ..Encryption::default() };
    let aware = Encryption { acceptor: Some(Acceptor::new(&pair, &trusted).unwrap()), ..Encryption::default() };
    (unaware, aware, Connector::new(Trust::Anybody, Some(&pair)).unwrap())
}

#[tokio::test]
async fn a_caller_who_was_not_asked_for_its_certificate_has_to_connect_again() {
    for (users, is_required) in [(Users::Nodes, true), (Users::Nodes, false), (Users::Clients, false)] {
        let (unaware, aware, caller) = rules_and_caller();
        let here = tokio::runtime::Handle::current();
        let port = Port::open(users, ("127.0.0.1", 0), Router::new(), 8, &here).await.unwrap();
        port.encryption().send_replace(unaware);
        let mut wire = TcpStream::connect(port.address()).await.unwrap();
        let (near, mut far) = tokio::io::duplex(1 << 16);
        let calling = tokio::spawn(async move {
            let mut stream = caller.connect("localhost", near).await.unwrap().0;
            stream.write_all(&[HTTP2, &frame(4, 0, 0, &[])].concat()).await.unwrap();
            // Until the port says GOAWAY, or closes. A ping of the port comes only to a connection that it keeps.
            let mut head = [0; 9];
            while stream.read_exact(&mut head).await.is_ok() && head[3] != 7 {
                assert_ne!((head[3], head[4]), (6, 0), "{users:?} {is_required}: the connection is kept");
                let mut body = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
                stream.read_exact(&mut body).await.unwrap();
            }
        });
        // The rules change after the port has answered the greeting, and before the handshake ends.
        let mut greeting = vec![0; 1 << 16];
        let length = far.read(&mut greeting).await.unwrap();
        wire.write_all(&greeting[..length]).await.unwrap();
        wire.peek(&mut [0]).await.unwrap();
        port.encryption().send_replace(Encryption { is_required, ..aware });
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut far, &mut wire).await });
        tokio::time::timeout(ms(60_000), calling).await.expect("the connection is kept").unwrap();
    }
}

#[tokio::test]
async fn a_connection_that_is_silent_after_its_handshake_is_closed() {
    let (_, rules, caller) = rules_and_caller();
    let (port, address) = port(Router::new(), 8).await;
    port.encryption().send_replace(rules);
    let mut stream = caller.connect("localhost", TcpStream::connect(&address).await.unwrap()).await.unwrap().0;
    tokio::time::pause();
    let closed = tokio::time::timeout(ms(100 * FIRST_BYTES_MS_MAX), stream.read_to_end(&mut Vec::new())).await;
    assert!(closed.is_ok(), "it holds a place of the port for ever");
}

/// A frame of HTTP/2.
fn frame(kind: u8, flags: u8, stream: u32, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), body].concat()
}

#[tokio::test]
async fn cancelling_many_calls_does_not_close_the_connection() {
    let (_port, address) = port(Router::new(), 8).await;
    let mut stream = TcpStream::connect(&address).await.unwrap();
    let mut sent = [HTTP2, &frame(4, 0, 0, &[])].concat();
    // GET http://…/ in numbers of the static table, then a reset. All of this arrives before the server reads the
    // first call.
    for call in (1..1_000).step_by(2) {
        sent.extend(frame(1, 5, call, &[0x82, 0x86, 0x84]));
        sent.extend(frame(3, 0, call, &8u32.to_be_bytes()));
    }
    sent.extend(frame(6, 0, 0, b"are you?"));
    stream.write_all(&sent).await.unwrap();
    let mut calls_max = 0;
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        let mut body = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        stream.read_exact(&mut body).await.unwrap();
        match (head[3], head[4]) {
            (4, 0) => {
                let most = body.chunks(6).find(|setting| setting[..2] == [0, 3]).expect("it tells how many");
                calls_max = u32::from_be_bytes(most[2..].try_into().unwrap());
            }
            (6, 1) => break,
            (7, _) => panic!("the connection is closed: {:?}", String::from_utf8_lossy(&body[8..])),
            _ => {}
        }
    }
    assert_eq!(calls_max, STREAMS_MAX);
}

#[tokio::test]
async fn a_stopping_port_waits_for_calls_but_not_for_watches() {
    let (begun, go_on) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let (begins, goes_on) = (begun.clone(), go_on.clone());
    let slow = move || {
        begins.notify_one();
        let goes_on = goes_on.clone();
        async move {
            goes_on.notified().await;
            "whole"
        }
    };
    let endless = || async { std::future::pending::<()>().await };
    let (port, address) = port(Router::new().route("/", get(slow)).route("/a/WatchAll", get(endless)), 8).await;
    let mut watching = TcpStream::connect(&address).await.unwrap();
    watching.write_all(b"GET /a/WatchAll HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
    let at = address.clone();
    let asked = tokio::spawn(async move { ask(&at).await.1 });
    begun.notified().await;
    let stopping = tokio::spawn(port.stop(Instant::now() + ms(60_000)));
    while TcpStream::connect(&address).await.is_ok() {}
    assert!(!stopping.is_finished(), "a call is open");
    go_on.notify_one();
    assert!(asked.await.unwrap().ends_with("whole"));
    tokio::time::timeout(ms(30_000), stopping).await.unwrap().unwrap();
    assert_eq!(watching.read(&mut [0; 8]).await.unwrap_or(0), 0, "the watch is closed");
}

#[test]
fn watches_do_not_end_by_themselves() {
    for path in [
        "/phoenixmldb.internal.v1.RaftService/Exchange",
        "/phoenixmldb.internal.v1.ControlService/WatchMap",
        "/phoenixmldb.admin.v1.ClusterService/WatchCluster",
        "/grpc.health.v1.Health/Watch",
    ] {
        assert!(!ends_by_itself(path), "{path}");
    }
    assert!(ends_by_itself("/phoenixmldb.v1.DocumentService/PutDocument") && ends_by_itself("/metrics"));
    assert!(ends_by_itself("/v1/containers/films/documents/Watchlist.xml"));
}

#[tokio::test]
async fn a_draining_port_answers_and_then_closes_each_connection() {
    let (port, address) = port(Router::new().route("/", get(|| async { "here" })), 8).await;
    let (mut kept, answer) = ask(&address).await;
    assert!(!answer.contains("connection: close"), "{answer}");
    port.drain();
    assert!(ask(&address).await.1.contains("connection: close"));
    kept.write_all(REQUEST).await.unwrap();
    let mut last = String::new();
    kept.read_to_string(&mut last).await.unwrap();
    assert!(last.contains("connection: close") && last.ends_with("here"), "{last}");
}

#[tokio::test]
async fn a_draining_port_sends_goaway_on_http2_connections() {
    const DATA: u8 = 0;
    const GOAWAY: u8 = 7;
    const EMPTY_SETTINGS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];
    const GET_ROOT: &[u8] = &[0, 0, 6, 1, 5, 0, 0, 0, 1, 0x82, 0x86, 0x84, 0x01, 1, b'x'];
    async fn until_frame(stream: &mut TcpStream, kind: u8) {
        loop {
            let mut head = [0; 9];
            stream.read_exact(&mut head).await.unwrap();
            let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            stream.read_exact(&mut payload).await.unwrap();
            if head[3] == kind {
                return;
            }
        }
    }
    let (port, address) = port(Router::new().route("/", get(|| async { "here" })), 8).await;
    let request = async || {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream.write_all(&[HTTP2, EMPTY_SETTINGS, GET_ROOT].concat()).await.unwrap();
        until_frame(&mut stream, DATA).await;
        stream
    };
    let mut earlier = request().await;
    port.drain();
    // An unanswered ping would cause a GOAWAY too.
    tokio::time::timeout(ms(PING_INTERVAL_MS), until_frame(&mut earlier, GOAWAY)).await.unwrap();
    request().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_other_nodes_are_served_while_replication_is_blocked() {
    let raft = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let echo = axum::routing::post(|request: Request<Body>| async { request.into_body() });
    let port =
        Port::open(Users::Nodes, ("127.0.0.1", 0), Router::new().route("/", echo), 8, raft.handle()).await.unwrap();
    let uri = format!("http://{}/", port.address());
    let endpoint = tonic::transport::Endpoint::from_shared(uri.clone()).unwrap().user_agent(REQUESTS_AGENT).unwrap();
    // Like a lasting stream, this is the first and only request of its connection.
    let (frames, sent) = futures::channel::mpsc::unbounded::<Result<Bytes, !>>();
    let request = Request::post(uri).body(tonic::body::Body::new(Body::from_stream(sent))).unwrap();
    let response = endpoint.connect().await.unwrap().oneshot(request).await.unwrap();
    let mut replies = Body::new(response.into_body()).into_data_stream();
    let mut ask = async || {
        frames.unbounded_send(Ok(Bytes::from("here"))).unwrap();
        assert_eq!(futures::StreamExt::next(&mut replies).await.unwrap().unwrap(), "here");
    };
    // The second round trip proves that the connection has moved.
    ask().await;
    ask().await;
    let (release, blocked) = std::sync::mpsc::channel::<()>();
    let (blocks, is_blocked) = tokio::sync::oneshot::channel();
    raft.spawn(async move { blocks.send(()).map(|()| blocked.recv()) });
    is_blocked.await.unwrap();
    let answered = tokio::time::timeout(Duration::from_secs(60), ask()).await;
    drop(release);
    raft.shutdown_background();
    answered.unwrap();
}
