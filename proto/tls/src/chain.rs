//! What another authority, such as that of a company, says of the cluster's one. Nodes show it behind their own certificates, so
//! that clients which trust that authority accept them. Nodes trust nobody because of it.

use crate::certificate::Certificate;
use crate::error::TlsError;
use crate::name_constraints::{permits, restrict_identity};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{NameConstraints, ParsedExtension};

/// Most certificates of a chain, in certificates: clients follow no more than six between a node and a root.
const CERTIFICATES_MAX: usize = 5;

/// Longest chain, in bytes: every handshake has it, and the cluster map.
const CHAIN_BYTES_MAX: usize = 32 << 10;

const BEGINS: &str = "-----BEGIN CERTIFICATE-----";
const ENDS: &str = "-----END CERTIFICATE-----";

/// The certificates in a text, each in PEM form, without blanks around their lines.
pub(crate) fn certificates(text: &str) -> Vec<String> {
    let blocks = text.split(BEGINS).skip(1).filter_map(|rest| rest.split_once(ENDS));
    let lines = |block: &str| block.split_whitespace().flat_map(|line| [line, "\n"]).collect::<String>();
    blocks.map(|(block, _)| format!("{BEGINS}\n{}{ENDS}\n", lines(block))).collect()
}

/// Certificates that lead from an authority of the cluster towards a root.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Chain {
    /// In PEM form, that of the cluster's authority first, and nothing else: the file may have had a key too.
    pub text: String,
    /// The name of the authority that has signed that of the cluster.
    pub signed_by: String,
}

fn wrong(why: impl Into<String>) -> TlsError {
    TlsError::Malformed(why.into())
}

fn binary(text: &str) -> Result<CertificateDer<'static>, TlsError> {
    CertificateDer::from_pem_slice(text.as_bytes()).map_err(|error| wrong(format!("a certificate is corrupt: {error}")))
}

fn parse<'a>(binary: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, TlsError> {
    let parsed = x509_parser::parse_x509_certificate(binary);
    parsed.map(|(_, certificate)| certificate).map_err(|error| wrong(format!("a certificate is corrupt: {error}")))
}

fn key_identifier<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a [u8]> {
    certificate.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(identifier) => Some(identifier.0),
        _ => None,
    })
}

/// Error: clients would not take `signed` for a certificate of the authority `own`.
fn check(signed: &X509Certificate<'_>, own: &X509Certificate<'_>, now_ms: u64) -> Result<(), TlsError> {
    if signed.subject().as_raw() != own.subject().as_raw() {
        return Err(wrong(format!(
            "it was issued for {:?}, but must be issued for {:?}",
            signed.subject().to_string(),
            own.subject().to_string()
        )));
    }
    if signed.issuer().as_raw() == signed.subject().as_raw() {
        return Err(wrong("it is the cluster's own certificate, and has not been signed by another CA"));
    }
    if !signed.is_ca() {
        return Err(wrong("it is not a CA certificate: it lacks CA:TRUE"));
    }
    if key_identifier(signed).is_some_and(|identifier| Some(identifier) != key_identifier(own)) {
        return Err(wrong(
            "its key identifier differs from that of the cluster CA (for a new CA, the SHA-1 hash of its key)",
        ));
    }
    if signed.validity().not_after.timestamp() <= i64::try_from(now_ms / 1_000).unwrap_or(i64::MAX) {
        return Err(wrong("it has expired"));
    }
    Ok(())
}

/// Whether the name constraints of every certificate in a PEM text pass a test.
fn all_constraints(text: &str, test: impl Fn(&NameConstraints<'_>) -> bool) -> bool {
    certificates(text).iter().filter_map(|text| binary(text).ok()).all(|binary| {
        let Ok(certificate) = parse(&binary) else { return true };
        let constraints = certificate.name_constraints().ok().flatten();
        constraints.is_none_or(|constraints| test(constraints.value))
    })
}

impl Chain {
    /// Whether the chain in a PEM text permits a DNS name or IP address in node certificates. An empty text permits all.
    #[must_use]
    pub fn permits(text: &str, host: &str) -> bool {
        all_constraints(text, |constraints| permits(constraints, host))
    }

    /// When the first certificate in a PEM text expires, in milliseconds since 1970. `None`: the text has none.
    #[must_use]
    pub fn ends_ms(text: &str) -> Option<u64> {
        certificates(text).iter().filter_map(|text| Some(Certificate::from_text(text).ok()?.ends_ms)).min()
    }

    /// Reads the certificates in a text, in any order. `authority` is the certificate of the cluster's authority, in PEM form.
    ///
    /// Error: none of them is one that another authority has made for that one.
    pub fn read(text: &str, authority: &str, now_ms: u64) -> Result<Self, TlsError> {
        let mut all = certificates(text);
        if all.is_empty() {
            return Err(wrong("it contains no PEM certificate"));
        }
        if all.len() > CERTIFICATES_MAX || all.concat().len() > CHAIN_BYTES_MAX {
            return Err(wrong(format!(
                "it exceeds the limit of {CERTIFICATES_MAX} certificates or {CHAIN_BYTES_MAX} bytes"
            )));
        }
        let (own, binaries) = (binary(authority)?, all.iter().map(|text| binary(text)).collect::<Result<Vec<_>, _>>()?);
        let (own, parsed) = (parse(&own)?, binaries.iter().map(parse).collect::<Result<Vec<_>, _>>()?);
        let first = parsed.iter().position(|certificate| certificate.public_key().raw == own.public_key().raw);
        let first = first.ok_or_else(|| wrong("none of its certificates matches the key of the newest cluster CA"))?;
        check(&parsed[first], &own, now_ms)?;
        if !all_constraints(text, |constraints| !restrict_identity(constraints)) {
            return Err(wrong(
                "its name constraints restrict URIs or directory names, which node certificates cannot satisfy; \
                 restrict only DNS names and IP addresses",
            ));
        }
        all[..=first].rotate_right(1);
        Ok(Self { text: all.concat(), signed_by: parsed[first].issuer().to_string() })
    }
}
