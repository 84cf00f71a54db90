//! The side that calls: it checks that it has reached a node of its cluster, or the host that it meant.

use crate::certificate::Certificate;
use crate::error::TlsError;
use crate::handshake::handshake;
use crate::pair::Pair;
use crate::presented::Presented;
use crate::validity::{ValidityClock, now};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme,
};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Whom a caller takes for the other end that it meant.
#[derive(Clone, Debug)]
pub enum Trust {
    /// Nodes with certificates of these authorities, whatever their host names are. A certificate of another kind needs the
    /// host name that was called.
    Authorities(Vec<CertificateDer<'static>>),
    /// As [`Trust::Authorities`], but only nodes.
    Nodes(Vec<CertificateDer<'static>>),
    /// Certificates that the system trusts, for the host name that was called.
    System,
    /// Everybody. Who stands between the two ends can read and change everything.
    Anybody,
}

#[derive(Clone)]
pub struct Connector {
    config: Arc<ClientConfig>,
    verifier: Arc<Verifier>,
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

impl Connector {
    /// `own` is the certificate that this side shows if the other one asks for it.
    pub fn new(trust: Trust, own: Option<&Pair>) -> Result<Self, TlsError> {
        Self::with_clock(trust, own, ValidityClock::default())
    }

    /// Like [`Connector::new`], but checks validity periods against `clock`.
    pub fn with_clock(trust: Trust, own: Option<&Pair>, clock: ValidityClock) -> Result<Self, TlsError> {
        let malformed = |error: &dyn std::fmt::Display| TlsError::Malformed(error.to_string());
        let cryptography = crate::cryptography();
        let mut roots = RootCertStore::empty();
        let accepts = match trust {
            Trust::Authorities(authorities) | Trust::Nodes(authorities) if authorities.is_empty() => {
                return Err(TlsError::Malformed("no trusted CA is configured".to_owned()));
            }
            Trust::Authorities(ref authorities) | Trust::Nodes(ref authorities) => {
                for authority in authorities {
                    roots.add(authority.clone()).map_err(|error| malformed(&error))?;
                }
                if matches!(trust, Trust::Nodes(_)) { Accepts::Nodes } else { Accepts::NodesAndHosts }
            }
            Trust::System => {
                let found = rustls_native_certs::load_native_certs();
                if roots.add_parsable_certificates(found.certs).0 == 0 {
                    return Err(TlsError::Malformed("this machine has no CA trust store".to_owned()));
                }
                Accepts::Hosts
            }
            Trust::Anybody => Accepts::Everybody,
        };
        let algorithms = cryptography.signature_verification_algorithms;
        let config = ClientConfig::builder_with_provider(cryptography).with_protocol_versions(&[&TLS13]);
        let config = config.map_err(|error| malformed(&error))?.dangerous();
        let verifier = Arc::new(Verifier { accepts, roots, algorithms, clock });
        let config = config.with_custom_certificate_verifier(verifier.clone());
        let mut config = match own {
            Some(own) => {
                let own: Arc<dyn ResolvesClientCert> = Arc::new(SingleCertAndKey::from(own.certified.clone()));
                config.with_client_cert_resolver(own)
            }
            None => config.with_no_client_auth(),
        };
        config.alpn_protocols = vec![crate::PROTOCOLS[0].to_vec()];
        config.resumption = Resumption::disabled();
        Ok(Self { config: Arc::new(config), verifier })
    }

    /// Whether a host that presented these certificates would be accepted now.
    #[must_use]
    pub fn trusts(&self, host: &str, presented: &Presented) -> bool {
        let Presented { leaf, links, .. } = presented;
        server_name(host).is_ok_and(|name| self.verifier.verify_server_cert(leaf, links, &name, &[], now()).is_ok())
    }

    /// Encrypts a connection to a host, which is a name or an address. Returns it with the certificates of the other end.
    pub async fn connect<S>(&self, host: &str, stream: S) -> Result<(TlsStream<S>, Presented), TlsError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connected = TlsConnector::from(self.config.clone()).connect(server_name(host)?, stream).await;
        let stream = connected.map_err(|error| handshake(&error))?;
        let presented = Presented::by_peer(stream.get_ref().1)?;
        Ok((stream, presented.ok_or_else(|| TlsError::Distrusted("it presented no certificate".to_owned()))?))
    }
}

fn server_name(host: &str) -> Result<ServerName<'static>, TlsError> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(host.to_owned()).map_err(|_| TlsError::Malformed(format!("{host:?} is not a valid host name")))
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Accepts {
    Nodes,
    NodesAndHosts,
    Hosts,
    Everybody,
}

#[derive(Debug)]
struct Verifier {
    accepts: Accepts,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
    clock: ValidityClock,
}

fn other(why: String) -> Error {
    /// A text as an error.
    #[derive(Debug)]
    struct Text(String);
    impl std::fmt::Display for Text {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(&self.0)
        }
    }
    impl std::error::Error for Text {}
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(Text(why)))))
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        links: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.accepts == Accepts::Everybody {
            return Ok(ServerCertVerified::assertion());
        }
        let certificate = ParsedCertificate::try_from(shown)?;
        let subject = Certificate::read(shown).ok().and_then(|certificate| certificate.subject);
        let signed = self.clock.check(shown, now, |at| {
            verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, links, at, self.algorithms.all)
        });
        match (&signed, &subject) {
            (
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)),
                Some(of),
            ) => {
                return Err(other(format!(
                    "its certificate belongs to cluster {} and was not issued by a trusted CA",
                    of.cluster
                )));
            }
            _ => signed?,
        }
        // A join token is no proof that a node was let in.
        let is_node = subject.is_some_and(|subject| subject.identity.disk().is_some());
        match self.accepts {
            Accepts::Nodes | Accepts::NodesAndHosts if is_node => {}
            Accepts::Nodes => return Err(other("its certificate is not a node certificate".to_owned())),
            Accepts::NodesAndHosts | Accepts::Hosts | Accepts::Everybody => verify_server_name(&certificate, host)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
