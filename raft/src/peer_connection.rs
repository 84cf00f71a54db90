//! TCP connections between nodes. `dialer.rs` opens them, and `encryption.rs` decides which of them are encrypted.
//!
//! While a drill cuts the network, bytes neither come nor go, and nothing says so: as on a real network whose cable is out.

use crate::dialer::{DialError, Dialer, Network, Security, Stamp, Step};
use crate::drill_faults::{Direction, is_cut, is_link_cut};
use crate::encryption::{self, Attempt, VerifiedPeer};
use crate::limits::{CUT_POLL_MS, KEEP_ALIVE_MS, TCP_IDLE_MS, TCP_KEEP_ALIVES_MAX};
use hyper_util::rt::TokioIo;
use phoenixmldb_tls::{ClientStream, TlsError};
use phoenixmldb_types::boxed;
use socket2::{SockRef, TcpKeepalive};
use std::collections::BTreeSet;
use std::io::{ErrorKind, IoSlice, Result};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Sleep, sleep};
use tokio_util::either::Either;
use tonic::transport::{Channel, Endpoint, Uri};

/// The dialer of this process.
#[must_use]
pub fn dialer() -> &'static Dialer<Tcp> {
    static DIALER: LazyLock<Dialer<Tcp>> = LazyLock::new(|| Dialer::new(Tcp));
    &DIALER
}

/// Opens a connection to another node. The endpoint must have no connect timeout, because the dialer has its own.
#[boxed]
pub async fn connect(endpoint: &Endpoint) -> std::result::Result<Channel, String> {
    let channel = endpoint.connect_with_connector(tower::service_fn(|uri| open(uri, Security::ByRule))).await;
    channel.map_err(|error| {
        // The error itself says only "transport error".
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| (*error).source());
        causes.last().map(ToString::to_string).unwrap_or_default()
    })
}

/// Opens a connection when it is first used, and again after it has broken.
pub fn connect_lazily(endpoint: &Endpoint, security: Security) -> Channel {
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri| open(uri, security)))
}

type Opened = Either<Box<ClientStream<PeerStream>>, PeerStream>;

async fn open(uri: Uri, security: Security) -> std::result::Result<TokioIo<Opened>, DialError> {
    let address = uri.authority().map(ToString::to_string).unwrap_or_default();
    dialer().dial(&address, security).await.map(TokioIo::new)
}

/// The system's resolver, TCP and TLS.
pub struct Tcp;

#[boxed]
impl Network for Tcp {
    type Socket = PeerStream;
    type Connection = Opened;

    async fn look_up(&self, address: &str) -> Result<Vec<SocketAddr>> {
        Ok(tokio::net::lookup_host(address).await?.collect())
    }

    async fn connect(&self, address: &str, to: SocketAddr) -> Result<PeerStream> {
        if is_cut(Direction::Outgoing) || is_link_cut(address) {
            return std::future::pending().await;
        }
        let stream = TcpStream::connect(to).await?;
        stream.set_nodelay(true)?;
        // Only Raft pings its connections while they are idle.
        let keep_alive = TcpKeepalive::new()
            .with_time(Duration::from_millis(TCP_IDLE_MS))
            .with_interval(Duration::from_millis(KEEP_ALIVE_MS))
            .with_retries(TCP_KEEP_ALIVES_MAX);
        SockRef::from(&stream).set_tcp_keepalive(&keep_alive)?;
        let (address, stamp) = (address.to_owned(), Some(dialer().stamp(address)));
        Ok(PeerStream { address, stamp, ..PeerStream::new(stream, Some(Direction::Outgoing)) })
    }

    async fn handshake(
        &self,
        address: &str,
        socket: PeerStream,
        security: Security,
    ) -> std::result::Result<Opened, DialError> {
        let broken = |error| DialError::new(Step::Connect, error);
        let to = socket.stream.peer_addr().map_err(broken)?;
        let attempt = match security {
            Security::ByRule => encryption::encrypt(address, socket).await.map_err(|error| DialError {
                is_distrusted: matches!(error, TlsError::Distrusted(_)),
                ..DialError::new(Step::Handshake, error)
            })?,
            Security::Plain => Attempt::Plain(socket),
        };
        // The caller that gets the connection may run on another runtime than the one that began the attempt.
        let has_moved = Arc::new(AtomicBool::new(true));
        Ok(match attempt {
            Attempt::Encrypted(mut stream, peer) => {
                let socket = stream.get_mut().0;
                (socket.peer, socket.has_moved) = (Some(peer), has_moved);
                Either::Left(stream)
            }
            Attempt::Plain(stream) => Either::Right(stream.movable(has_moved)),
            // The other node has taken the first bytes for a broken request, and has closed the connection.
            Attempt::Again => Either::Right(self.connect(address, to).await.map_err(broken)?.movable(has_moved)),
        })
    }

    fn requires_tls(&self) -> bool {
        encryption::is_required()
    }

    fn generation(&self) -> u64 {
        *encryption::generation().borrow()
    }
}

/// Whether the node at this address has no TLS yet. A node that cannot be reached has no connection either.
async fn is_plain(address: &str) -> bool {
    matches!(dialer().dial(address, Security::ByRule).await, Ok(Either::Right(_)))
}

/// Looks whether nodes that were reached without encryption speak TLS by now. Connections to those are opened anew. `members`
/// has the addresses of all nodes.
#[boxed]
pub async fn encrypt_the_rest(members: &BTreeSet<String>) {
    let known = encryption::plain_among(members);
    let found = futures::future::join_all(known.iter().map(|address| is_plain(address))).await;
    let changed: Vec<String> =
        known.into_iter().zip(found).filter(|(_, is_plain)| !is_plain).map(|(address, _)| address).collect();
    encryption::forget(&changed);
}

/// An extension of each request to the peer port, by which a lasting stream learns that its connection is closing.
#[derive(Clone)]
pub struct Closing(pub watch::Receiver<bool>);

impl Closing {
    /// Waits until the connection of a request begins to close.
    pub fn of(extensions: &tonic::Extensions) -> impl Future<Output = ()> + use<> {
        let closing = extensions.get::<Self>().cloned();
        async move {
            let Some(Self(mut is_closing)) = closing else { return std::future::pending().await };
            drop(is_closing.wait_for(|is_closing| *is_closing).await);
        }
    }
}

/// The user agent of connections that carry the reads and writes of clients. The peer port serves them apart from replication.
pub const REQUESTS_AGENT: &str = "phoenixmldb-requests";

/// A connection to or from another node, or a client.
pub struct PeerStream {
    stream: TcpStream,
    direction: Option<Direction>,
    /// Empty unless this node has opened the connection.
    address: String,
    stamp: Option<Stamp>,
    /// Until it is looked again whether the network is still cut.
    pause: Option<Pin<Box<Sleep>>>,
    has_moved: Arc<AtomicBool>,
    /// Set if this node has opened the connection and encrypted it.
    peer: Option<Box<VerifiedPeer>>,
}

impl PeerStream {
    /// Without a direction it is never cut.
    #[must_use]
    pub fn new(stream: TcpStream, direction: Option<Direction>) -> Self {
        Self {
            stream,
            direction,
            address: String::new(),
            stamp: None,
            pause: None,
            has_moved: Arc::default(),
            peer: None,
        }
    }

    /// Once `has_moved` is set, the runtime that next uses the connection takes over its events.
    #[must_use]
    pub fn movable(self, has_moved: Arc<AtomicBool>) -> Self {
        Self { has_moved, ..self }
    }

    /// The socket, unless the network is cut. Fails if the peer is no longer trusted.
    fn poll_socket(&mut self, cx: &mut Context<'_>) -> Poll<Result<Pin<&mut TcpStream>>> {
        if let Some(peer) = &mut self.peer {
            peer.check().map_err(|error| std::io::Error::new(ErrorKind::ConnectionAborted, error))?;
        }
        // Without a spare descriptor, the events keep coming through the first runtime.
        if self.has_moved.load(Ordering::Relaxed)
            && self.has_moved.swap(false, Ordering::Relaxed)
            && let Ok(moved) =
                self.stream.as_fd().try_clone_to_owned().and_then(|socket| TcpStream::from_std(socket.into()))
        {
            self.stream = moved;
        }
        if self.is_cut(cx) { Poll::Pending } else { Poll::Ready(Ok(Pin::new(&mut self.stream))) }
    }

    fn is_cut(&mut self, cx: &mut Context<'_>) -> bool {
        while self.direction.is_some_and(is_cut) || is_link_cut(&self.address) {
            let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(Duration::from_millis(CUT_POLL_MS))));
            if pause.as_mut().poll(cx).is_pending() {
                return true;
            }
            self.pause = None;
        }
        false
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let read = ready!(ready!(self.poll_socket(cx))?.poll_read(cx, buffer));
        if let (Err(error), Some(stamp)) = (&read, &self.stamp)
            && error.kind() == ErrorKind::TimedOut
        {
            stamp.report_loss();
        }
        Poll::Ready(read)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        ready!(self.poll_socket(cx))?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, all: &[IoSlice<'_>]) -> Poll<Result<usize>> {
        ready!(self.poll_socket(cx))?.poll_write_vectored(cx, all)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill_faults;
    use crate::limits::CONNECT_WAIT_MS;
    use phoenixmldb_types::drill::Faults;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    #[tokio::test]
    async fn a_handshake_may_take_longer_than_a_connection() {
        let (connector, acceptor) = encryption::tests::endpoints();
        encryption::set(encryption::Rule { connector: Some(connector), is_required: true, ..Default::default() }, true);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let slow_peer = async {
            let (stream, _) = listener.accept().await.unwrap();
            sleep(Duration::from_millis(2 * CONNECT_WAIT_MS)).await;
            acceptor.accept(stream).await
        };
        let (opened, _accepted) = tokio::join!(open(uri, Security::ByRule), slow_peer);
        assert!(matches!(opened.unwrap().inner(), Either::Left(_)));
        encryption::set(encryption::Rule::default(), false);
    }

    #[tokio::test]
    async fn nothing_passes_while_the_network_is_cut() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (own, other) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (mut own, mut other) = (PeerStream::new(own.unwrap(), Some(Direction::Outgoing)), other.unwrap().0);
        drill_faults::set(Faults { cuts_outgoing: true, ..Faults::default() });
        other.write_all(b"a").await.unwrap();
        let soon = Duration::from_millis(3 * CUT_POLL_MS);
        assert!(timeout(soon, own.read_u8()).await.is_err() && timeout(soon, own.write_all(b"b")).await.is_err());
        drill_faults::set(Faults::default());
        assert_eq!(own.read_u8().await.unwrap(), b'a', "nothing is lost when the network is back");
    }
}
