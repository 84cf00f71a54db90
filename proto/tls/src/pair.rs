//! Certificates and keys in files.

use crate::certificate::Certificate;
use crate::error::TlsError;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// A certificate with its key.
#[derive(Clone)]
pub struct Pair {
    pub(crate) certified: Arc<CertifiedKey>,
    certificate: Certificate,
}

impl std::fmt::Debug for Pair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.certificate.fmt(f)
    }
}

/// Other users of the machine must not read a key. A file of root may be readable for a group, as keys are that container
/// runtimes mount.
pub fn check_private(path: &Path) -> Result<(), TlsError> {
    let found = std::fs::metadata(path).map_err(|error| fault(path, &error))?;
    let open = if found.uid() == 0 { 0o027 } else { 0o077 };
    if found.mode() & open == 0 { Ok(()) } else { Err(TlsError::KeyIsReadable { path: path.to_owned() }) }
}

fn fault(path: &Path, reason: &dyn std::fmt::Display) -> TlsError {
    TlsError::File { path: path.to_owned(), reason: reason.to_string() }
}

/// The certificates in a text. Error: there is none, or one is damaged.
fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    let all = all.map_err(|error| fault(path, &error))?;
    if all.is_empty() { Err(fault(path, &"it contains no PEM certificate")) } else { Ok(all) }
}

/// The certificates of authorities in a file.
pub fn read_authorities(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    certificates(path, &std::fs::read(path).map_err(|error| fault(path, &error))?)
}

/// The certificates of authorities in texts, which may be none.
pub fn authorities_from_text(texts: &[String]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let lists = texts.iter().map(|text| certificates(Path::new("authority"), text.as_bytes()));
    Ok(lists.collect::<Result<Vec<_>, _>>()?.concat())
}

impl Pair {
    /// Reads a certificate, with those that link it to its authority behind it, and its key, both in PEM form. Errors: a
    /// file cannot be read, others can read the key, or the two do not belong together.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        check_private(key)?;
        let chain = read_authorities(certificate)?;
        let text = std::fs::read(key).map_err(|error| fault(key, &error))?;
        Self::new((certificate, chain), (key, &text))
    }

    /// The same from texts.
    pub fn from_text(certificate: &str, key: &str) -> Result<Self, TlsError> {
        let (certificate_name, key_name) = (Path::new("certificate"), Path::new("key"));
        let chain = certificates(certificate_name, certificate.as_bytes())?;
        Self::new((certificate_name, chain), (key_name, key.as_bytes()))
    }

    fn new(
        (path, chain): (&Path, Vec<CertificateDer<'static>>),
        (key_path, key): (&Path, &[u8]),
    ) -> Result<Self, TlsError> {
        let key = PrivateKeyDer::from_pem_slice(key);
        let key =
            key.map_err(|_| fault(key_path, &"it contains no PEM private key, or the key is password-protected"))?;
        let certificate = Certificate::read(&chain[0]).map_err(|error| fault(path, &error))?;
        match CertifiedKey::from_der(chain, key, &crate::cryptography()) {
            Ok(certified) => Ok(Self { certified: Arc::new(certified), certificate }),
            Err(rustls::Error::InconsistentKeys(_)) => Err(TlsError::OtherKey { path: key_path.to_owned() }),
            Err(error) => Err(fault(key_path, &error)),
        }
    }

    /// The same pair, which shows these certificates in PEM form behind its own ones.
    pub fn with_chain(&self, chain: &str) -> Result<Self, TlsError> {
        let mut certified = CertifiedKey::clone(&self.certified);
        if !chain.is_empty() {
            certified.cert.extend(certificates(Path::new("chain"), chain.as_bytes())?);
        }
        Ok(Self { certified: Arc::new(certified), certificate: self.certificate.clone() })
    }

    /// What the certificate says.
    #[must_use]
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Whether this authority, whose certificate is given in PEM form, has signed the certificate.
    #[must_use]
    pub fn is_signed_by(&self, authority: &str) -> bool {
        let mut roots = RootCertStore::empty();
        let Ok(authority) = CertificateDer::from_pem_slice(authority.as_bytes()) else { return false };
        let Ok(own) = ParsedCertificate::try_from(&self.certified.cert[0]) else { return false };
        let algorithms = crate::cryptography().signature_verification_algorithms.all;
        // When it holds is another question.
        let at = UnixTime::since_unix_epoch(Duration::from_millis(self.certificate.begins_ms));
        roots.add(authority).is_ok()
            && verify_server_cert_signed_by_trust_anchor(&own, &roots, &[], at, algorithms).is_ok()
    }

    /// Whether both are the same.
    #[must_use]
    pub fn same(&self, other: &Self) -> bool {
        self.certified.cert == other.certified.cert
    }
}
