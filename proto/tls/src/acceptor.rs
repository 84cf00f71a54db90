//! The side of a port: it shows its certificate, and reads who calls from that of the caller.

use crate::certificate::Certificate;
use crate::error::TlsError;
use crate::handshake::handshake;
use crate::pair::Pair;
use phoenixmldb_types::Identity;
use rustls::pki_types::CertificateDer;
use rustls::server::WebPkiClientVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{RootCertStore, ServerConfig};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

#[derive(Clone)]
pub struct Acceptor {
    config: Arc<ServerConfig>,
    asks_for_certificate: bool,
}

impl Acceptor {
    /// Shows the certificate of a pair. Callers may show one that an authority of `callers` has signed, and need not:
    /// what a caller without a name may do is decided for each request.
    pub fn new(shown: &Pair, callers: &[CertificateDer<'static>]) -> Result<Self, TlsError> {
        let malformed = |error: &dyn std::fmt::Display| TlsError::Malformed(error.to_string());
        let cryptography = crate::cryptography();
        let config = ServerConfig::builder_with_provider(cryptography.clone()).with_protocol_versions(&[&TLS13]);
        let config = config.map_err(|error| malformed(&error))?;
        let config = if callers.is_empty() {
            config.with_no_client_auth()
        } else {
            let mut roots = RootCertStore::empty();
            for authority in callers {
                roots.add(authority.clone()).map_err(|error| malformed(&error))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), cryptography);
            let verifier = verifier.allow_unauthenticated().build().map_err(|error| malformed(&error))?;
            config.with_client_cert_verifier(verifier)
        };
        let shown = SingleCertAndKey::from(shown.certified.clone());
        let mut config = config.with_cert_resolver(Arc::new(shown));
        config.alpn_protocols = crate::PROTOCOLS.map(<[u8]>::to_vec).to_vec();
        // Connections are kept. To take an earlier one up again would save little, and skip what has changed since.
        config.send_tls13_tickets = 0;
        Ok(Self { config: Arc::new(config), asks_for_certificate: !callers.is_empty() })
    }

    /// Whether callers are asked for a certificate. If not, one who has a certificate is taken for one who has none.
    #[must_use]
    pub fn asks_for_certificate(&self) -> bool {
        self.asks_for_certificate
    }

    /// Encrypts a connection. The name in the caller's certificate comes with it, if it has shown one of this cluster.
    pub async fn accept<S>(&self, stream: S) -> Result<(TlsStream<S>, Option<Identity>), TlsError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let accepted = TlsAcceptor::from(self.config.clone()).accept(stream).await;
        let stream = accepted.map_err(|error| handshake(&error))?;
        let shown = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
        let identity = match shown {
            Some(shown) => Certificate::read(shown)?.subject.map(|subject| subject.identity),
            None => None,
        };
        Ok((stream, identity))
    }
}
