//! The side of a port: it shows its certificate, and reads who calls from that of the caller.

use crate::error::TlsError;
use crate::handshake::handshake;
use crate::pair::Pair;
use crate::presented::Presented;
use crate::validity::{ValidityClock, now};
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
    /// `None` if callers are not asked for a certificate.
    callers: Option<Arc<CallerVerifier>>,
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
        let callers = if callers.is_empty() {
            None
        } else {
            let mut roots = RootCertStore::empty();
            for authority in callers {
                roots.add(authority.clone()).map_err(|error| malformed(&error))?;
            }
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), cryptography);
            let verifier = verifier.allow_unauthenticated().build().map_err(|error| malformed(&error))?;
            Some(Arc::new(CallerVerifier { verifier, clock }))
        };
        let config = match &callers {
            Some(callers) => config.with_client_cert_verifier(callers.clone()),
            None => config.with_no_client_auth(),
        };
        let shown = SingleCertAndKey::from(shown.certified.clone());
        let mut config = config.with_cert_resolver(Arc::new(shown));
        config.alpn_protocols = crate::PROTOCOLS.map(<[u8]>::to_vec).to_vec();
        // Connections are kept. To take an earlier one up again would save little, and skip what has changed since.
        config.send_tls13_tickets = 0;
        Ok(Self { config: Arc::new(config), callers })
    }

    /// Whether callers are asked for a certificate. If not, one who has a certificate is taken for one who has none.
    #[must_use]
    pub fn asks_for_certificate(&self) -> bool {
        self.callers.is_some()
    }

    /// Whether a caller that presented these certificates would be accepted now.
    #[must_use]
    pub fn trusts(&self, presented: &Presented) -> bool {
        let verify = |callers: &CallerVerifier| callers.verify_client_cert(&presented.leaf, &presented.links, now());
        self.callers.as_deref().is_some_and(|callers| verify(callers).is_ok())
    }

    /// Encrypts a connection. Also returns the caller's certificates, if it has presented any.
    pub async fn accept<S>(&self, stream: S) -> Result<(TlsStream<S>, Option<Presented>), TlsError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let accepted = TlsAcceptor::from(self.config.clone()).accept(stream).await;
        let stream = accepted.map_err(|error| handshake(&error))?;
        let presented = Presented::by_peer(stream.get_ref().1)?;
        Ok((stream, presented))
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
