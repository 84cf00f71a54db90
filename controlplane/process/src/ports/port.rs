//! A port of a node. Ports open before everything else, so that others can ask why the node is not ready yet.
//!
//! A port serves the router that it was given last. `connections.rs` has how it serves each connection.

use super::connections::{self, Follows};
use super::encryption::Encryption;
pub use super::encryption::Users;
use super::proxies::TrustedProxies;
use crate::error::StartError;
use crate::limits::WAITING_CONNECTIONS_MAX;
use crate::predecessor::acquire_when_released;
use axum::Router;
use axum::http::HeaderValue;
use socket2::{Domain, Socket, Type};
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use tokio::net::TcpListener;
use tokio::sync::watch;

pub struct Port {
    address: SocketAddr,
    router: watch::Sender<Router>,
    encryption: Arc<watch::Sender<Encryption>>,
    incarnation: watch::Sender<Option<HeaderValue>>,
    proxies: watch::Sender<TrustedProxies>,
    drain: watch::Sender<bool>,
    stop: watch::Sender<bool>,
    connections_max: Arc<AtomicUsize>,
    task: tokio::task::JoinHandle<()>,
}

/// Whether an address stands for all addresses of the machine, as `::` does.
pub(super) fn is_any(bind: &str) -> bool {
    bind.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Listens on all IPv6 and IPv4 addresses of the machine, whatever the system's default for such sockets is.
fn listen_everywhere(port: u16) -> Result<std::net::TcpListener, Error> {
    let socket = Socket::new(Domain::IPV6, Type::STREAM, None)?;
    socket.set_only_v6(false)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).into())?;
    socket.listen(WAITING_CONNECTIONS_MAX)?;
    Ok(socket.into())
}

async fn listen(host: &str, port: u16) -> Result<std::net::TcpListener, Error> {
    let host = if host.contains(':') && is_any(host) {
        match listen_everywhere(port) {
            Err(error) if !matches!(error.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied) => {
                // The machine has no IPv6.
                Ipv4Addr::UNSPECIFIED.to_string()
            }
            listening => return listening,
        }
    } else {
        host.to_owned()
    };
    TcpListener::bind((host, port)).await?.into_std()
}

impl Port {
    /// Opens a port on a host, where `::` stands for all addresses, and serves `router` there. Port 0 takes a free one.
    /// Connections run on `runtime`, except that the caller's serves those on which other nodes pass on requests.
    ///
    /// Errors: the port stays in use, or is not allowed.
    pub async fn open(
        users: Users,
        (host, port): (&str, u16),
        router: Router,
        connections_max: usize,
        runtime: &tokio::runtime::Handle,
    ) -> Result<Self, StartError> {
        let fault = |error: Error| {
            let reason = match error.kind() {
                ErrorKind::AddrInUse => "is already in use".to_owned(),
                _ => format!("on {host}: {error}"),
            };
            // A name that cannot be resolved is not an error of the operating system.
            if error.kind() == ErrorKind::AddrNotAvailable || error.raw_os_error().is_none() {
                return StartError::Bind { port, reason };
            }
            StartError::Port { port, reason }
        };
        let is_taken = |error: &Error| error.kind() == ErrorKind::AddrInUse;
        let listener = acquire_when_released(|| listen(host, port), is_taken).await.map_err(fault)?;
        let address = listener.local_addr().map_err(fault)?;
        let router = watch::Sender::new(router);
        let (encryption, stop) = (Arc::new(watch::Sender::default()), watch::Sender::new(false));
        let incarnation = watch::Sender::new(None);
        let proxies = watch::Sender::default();
        let drain = watch::Sender::new(false);
        let follows = Follows {
            requests: tokio::runtime::Handle::current(),
            router: router.subscribe(),
            encryption: encryption.subscribe(),
            incarnation: incarnation.subscribe(),
            proxies: proxies.subscribe(),
            draining: drain.subscribe(),
            stopping: stop.subscribe(),
        };
        let connections_max = Arc::new(AtomicUsize::new(connections_max));
        let limit = connections_max.clone();
        let task = runtime.spawn(async move {
            match TcpListener::from_std(listener) {
                Ok(listener) => connections::serve(listener, users, limit, follows).await,
                Err(error) => tracing::error!(%error, "cannot serve a port"),
            }
        });
        Ok(Self { address, router, encryption, incarnation, proxies, drain, stop, connections_max, task })
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The limit on connections, which may be changed while the port is open.
    pub(crate) fn connections_max(&self) -> Arc<AtomicUsize> {
        self.connections_max.clone()
    }

    pub fn serve(&self, router: Router) {
        drop(self.router.send_replace(router));
    }

    /// From now on, responses name this incarnation of the cluster, and requests for another one are refused.
    pub(crate) fn set_incarnation(&self, incarnation: &str) {
        drop(self.incarnation.send_replace(HeaderValue::from_str(incarnation).ok()));
    }

    /// Which certificate the port shows, and whether callers need encryption. New connections and requests follow a change.
    #[must_use]
    pub fn encryption(&self) -> Arc<watch::Sender<Encryption>> {
        self.encryption.clone()
    }

    pub(crate) fn trust(&self, proxies: TrustedProxies) {
        drop(self.proxies.send_replace(proxies));
    }

    /// Keeps serving, but asks clients to close their connections, so that they choose a node again.
    pub(crate) fn drain(&self) {
        self.drain.send_replace(true);
    }

    /// Accepts no new connections, and waits for the open calls, which are cancelled at `deadline`.
    pub async fn stop(self, deadline: tokio::time::Instant) {
        self.stop.send_replace(true);
        let mut task = self.task;
        if tokio::time::timeout_at(deadline, &mut task).await.is_err() {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::get;

    async fn answers(address: &str) -> bool {
        let Ok(mut stream) = tokio::net::TcpStream::connect(address).await else { return false };
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        stream.write_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await.unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text.starts_with("HTTP/1.1 200")
    }

    #[tokio::test]
    async fn a_port_on_all_addresses_answers_over_ipv4_and_ipv6() {
        let router = || Router::new().route("/", get(|| async { "here" }));
        let here = tokio::runtime::Handle::current();
        let port = Port::open(Users::Clients, ("::", 0), router(), 8, &here).await.unwrap();
        let number = port.address().port();
        assert!(answers(&format!("127.0.0.1:{number}")).await);
        if std::net::TcpListener::bind("[::1]:0").is_ok() {
            assert!(answers(&format!("[::1]:{number}")).await);
        }
        tokio::time::pause();
        for host in ["::", "0.0.0.0", "127.0.0.1"] {
            let taken = Port::open(Users::Clients, (host, number), router(), 8, &here).await.err().unwrap();
            assert_eq!(taken.to_string(), format!("port {number} is already in use"), "{host}");
        }
        port.stop(tokio::time::Instant::now()).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_port_that_is_about_to_be_released_is_waited_for() {
        let predecessor = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = predecessor.local_addr().unwrap();
        let here = tokio::runtime::Handle::current();
        let mut opening = Box::pin(Port::open(Users::Clients, ("127.0.0.1", address.port()), Router::new(), 8, &here));
        assert!(futures::poll!(&mut opening).is_pending());
        drop(predecessor);
        assert_eq!(opening.await.unwrap().address(), address);
    }
}
