//! The side of a port: it shows its certificate, and reads who calls from that of the caller.

use crate::certificate::Certificate;
use crate::error::TlsError;
use crate::handshake::handshake;
use crate::pair::Pair;
use crate::validity::ValidityClock;
use phoenixmldb_types::Identity;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, ServerConfig, SignatureScheme};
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
        Self::with_clock(shown, callers, ValidityClock::default())
    }

    /// Like [`Acceptor::new`], but checks validity periods against `clock`.
    pub fn with_clock(
        shown: &Pair,
        callers: &[CertificateDer<'static>],
        clock: ValidityClock,
    ) -> Result<Self, TlsError> {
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
            config.with_client_cert_verifier(Arc::new(CallerVerifier { verifier, clock }))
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

/// The standard verifier, with another source of time.
#[derive(Debug)]
struct CallerVerifier {
    verifier: Arc<dyn ClientCertVerifier>,
    clock: ValidityClock,
}

impl ClientCertVerifier for CallerVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.verifier.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        links: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.clock.check(shown, now, |at| self.verifier.verify_client_cert(shown, links, at))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
