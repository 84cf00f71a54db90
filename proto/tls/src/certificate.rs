//! What a certificate says: whose it is, and until when it holds.

use crate::error::TlsError;
use crate::names::Subject;
use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::net::IpAddr;
use x509_parser::extensions::GeneralName;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The node or user of a cluster. `None`: it was made for something else, such as a web server.
    pub subject: Option<Subject>,
    /// In milliseconds since 1970.
    pub begins_ms: u64,
    /// In milliseconds since 1970.
    pub ends_ms: u64,
    /// Its DNS names and IP addresses, sorted.
    pub hosts: Vec<String>,
    /// When its user was added, in milliseconds since 1970. Certificates that the previous release has issued do not say.
    pub user_since_ms: Option<u64>,
}

/// Begins the alternative name that holds [`Certificate::user_since_ms`].
pub(crate) const USER_SINCE: &str = "urn:phoenixmldb:user-since:";

fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let short = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = short.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}

impl Certificate {
    /// Whether it names a node with its disk. A join token does not.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.subject.as_ref().is_some_and(|subject| subject.identity.disk().is_some())
    }

    /// Reads the first certificate of a text in PEM form.
    pub fn from_text(text: &str) -> Result<Self, TlsError> {
        let der = CertificateDer::from_pem_slice(text.as_bytes());
        Self::read(&der.map_err(|error| TlsError::Malformed(format!("invalid certificate: {error}")))?)
    }

    /// Reads the binary form of a certificate. It says nothing about who signed it.
    pub fn read(der: &[u8]) -> Result<Self, TlsError> {
        let malformed = |error: &dyn std::fmt::Display| TlsError::Malformed(format!("invalid certificate: {error}"));
        let (_, certificate) = x509_parser::parse_x509_certificate(der).map_err(|error| malformed(&error))?;
        let names = certificate.subject_alternative_name().map_err(|error| malformed(&error))?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let mut hosts: Vec<String> = names.clone().filter_map(host).collect();
        hosts.sort();
        let uris = names.filter_map(|name| match name {
            GeneralName::URI(uri) => Some(*uri),
            _ => None,
        });
        let user_since_ms = uris.clone().find_map(|uri| uri.strip_prefix(USER_SINCE)?.parse().ok());
        let mut subjects = uris.filter_map(Subject::parse);
        // Nobody signs two for us. Whoever does, means neither.
        let subject = subjects.next().filter(|_| subjects.next().is_none());
        let ms = |time: i64| u64::try_from(time).unwrap_or(0).saturating_mul(1_000);
        let validity = certificate.validity();
        let (begins_ms, ends_ms) = (ms(validity.not_before.timestamp()), ms(validity.not_after.timestamp()));
        Ok(Self { subject, begins_ms, ends_ms, hosts, user_since_ms })
    }
}

/// The SHA-256 of the first certificate of a text in PEM form, in hexadecimal digits.
pub fn fingerprint(text: &str) -> Result<String, TlsError> {
    let der = CertificateDer::from_pem_slice(text.as_bytes());
    let der = der.map_err(|error| TlsError::Malformed(format!("invalid certificate: {error}")))?;
    Ok(hex::encode(digest(&SHA256, &der)))
}
