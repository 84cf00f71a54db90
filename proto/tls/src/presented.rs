//! The certificates that the other end of a connection has presented. A handshake verifies them only once, so whoever
//! keeps the connection open verifies them again when the trusted CAs change, and when they expire.

use crate::authority::CERTIFICATE_MS;
use crate::certificate::Certificate;
use crate::error::TlsError;
use phoenixmldb_types::Identity;
use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use std::ops::RangeInclusive;

/// How much later than the issue of a certificate its user may seem to have been added, in milliseconds. Certificates
/// have whole seconds, and the clocks of controllers differ by up to one more.
const ISSUE_SLACK_MS: u64 = 2_000;

#[derive(Clone, Debug)]
pub struct Presented {
    pub certificate: Certificate,
    pub(crate) leaf: CertificateDer<'static>,
    pub(crate) links: Vec<CertificateDer<'static>>,
}

impl Presented {
    /// `None` if the other end has presented no certificate.
    pub(crate) fn by_peer(connection: &CommonState) -> Result<Option<Self>, TlsError> {
        let Some((leaf, links)) = connection.peer_certificates().and_then(<[_]>::split_first) else { return Ok(None) };
        Ok(Some(Self { certificate: Certificate::read(leaf)?, leaf: leaf.clone(), links: links.to_vec() }))
    }

    /// The node or user that the certificate names.
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        self.certificate.subject.as_ref().map(|subject| &subject.identity)
    }

    /// When a user must have been added for this to be their certificate, in milliseconds since 1970. If the certificate
    /// does not say, the user must have existed when it was issued.
    #[must_use]
    pub fn user_since_ms(&self) -> RangeInclusive<u64> {
        match self.certificate.user_since_ms {
            Some(since_ms) => since_ms..=since_ms,
            None => 0..=self.certificate.ends_ms.saturating_sub(CERTIFICATE_MS) + ISSUE_SLACK_MS,
        }
    }
}
