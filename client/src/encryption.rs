//! Opens connections to nodes, with or without encryption.

use crate::options::{OptionsError, Tls};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use phoenixmldb_tls::{Connector, Pair, TlsError, Trust, read_authorities};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{Service, ServiceExt};

/// Most doublings of the connect timeout: the default then allows four seconds.
const DOUBLINGS_MAX: u32 = 3;

/// The time for the TCP connection, and again for the handshake. It excludes the name lookup, which the resolver limits.
pub(crate) struct StepLimit {
    configured: Duration,
    /// One for each timeout, so that a distant node is reached by a retry. A prompt connection resets them.
    doublings: AtomicU32,
}

impl StepLimit {
    pub(crate) fn new(configured: Duration) -> Arc<Self> {
        Arc::new(Self { configured, doublings: AtomicU32::new(0) })
    }

    async fn open(&self, uri: Uri, connector: Option<Connector>) -> Result<Box<dyn Stream>, tower::BoxError> {
        let doublings = self.doublings.load(Ordering::Relaxed);
        let limit = self.configured.saturating_mul(1 << doublings);
        let double = || self.doublings.store(DOUBLINGS_MAX.min(doublings + 1), Ordering::Relaxed);
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(limit));
        let host = uri.host().unwrap_or_default().to_owned();
        let stream = tcp.ready().await?.call(uri).await.inspect_err(|error| {
            let cause = std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<std::io::Error>());
            if cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::TimedOut) {
                double();
            }
        });
        let stream = stream?.into_inner();
        let Some(connector) = connector else { return Ok(Box::new(stream)) };
        let Ok(encrypted) = tokio::time::timeout(limit, connector.connect(&host, stream)).await else {
            double();
            return Err(format!("TLS handshake failed: no response within {} ms", limit.as_millis()).into());
        };
        Ok(Box::new(encrypted?.0))
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// The error for a certificate or a key that cannot be used.
pub(crate) fn refuse(error: TlsError) -> OptionsError {
    OptionsError::Tls { rule: error.to_string(), help: error.help() }
}

/// Reads the files that the options name. Error: one of them cannot be used.
pub(crate) fn connector(tls: &Tls) -> Result<Connector, OptionsError> {
    let trust = match &tls.ca {
        _ if tls.skip_verify => Trust::Anybody,
        Some(ca) => Trust::Authorities(read_authorities(ca).map_err(refuse)?),
        None => Trust::System,
    };
    let own = match (&tls.certificate, &tls.key) {
        (None, None) => None,
        (Some(certificate), Some(key)) => Some(Pair::read(certificate, key).map_err(refuse)?),
        _ => {
            let rule = "a client certificate and its private key must be specified together".to_owned();
            return Err(OptionsError::Tls { rule, help: String::new() });
        }
    };
    Connector::new(trust, own.as_ref()).map_err(refuse)
}

/// A connection that opens when it is first used, and again after it has broken.
pub(crate) fn channel(endpoint: &Endpoint, connector: Option<&Connector>, limit: &Arc<StepLimit>) -> Channel {
    // Proxies compare the scheme of a request with its connection.
    let host = endpoint.uri().authority().map(ToString::to_string).unwrap_or_default();
    let origin = Uri::builder().scheme("https").authority(host).path_and_query("/").build();
    let endpoint = match origin {
        Ok(origin) if connector.is_some() => endpoint.clone().origin(origin),
        Ok(_) | Err(_) => endpoint.clone(),
    };
    let (connector, limit) = (connector.cloned(), limit.clone());
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
        let (connector, limit) = (connector.clone(), limit.clone());
        async move {
            let begun = tokio::time::Instant::now();
            let stream = limit.open(uri, connector).await?;
            if begun.elapsed() < limit.configured {
                limit.doublings.store(0, Ordering::Relaxed);
            }
            Ok::<_, tower::BoxError>(TokioIo::new(stream))
        }
    }))
}
