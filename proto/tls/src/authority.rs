//! An authority signs certificates. What they say comes from the cluster: only the key is taken from who asks for one.

use crate::certificate::USER_SINCE;
use crate::error::TlsError;
use crate::names::Subject;
use phoenixmldb_types::{ClusterId, Identity};
use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod,
    KeyPair, KeyUsagePurpose, PublicKeyData, SanType, SubjectPublicKeyInfo,
};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use time::OffsetDateTime;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// How long an authority signs, in milliseconds: who has its certificate can verify nodes for that time.
const AUTHORITY_MS: u64 = 10 * 365 * DAY_MS;

/// How long certificates of nodes and users hold, in milliseconds. Nodes get new ones long before.
pub const CERTIFICATE_MS: u64 = 365 * DAY_MS;

/// How long before its issue a certificate becomes valid, in milliseconds, in case the signer's clock is ahead. Apple's
/// TLS clients reject server certificates that are valid for more than 825 days in total.
const BACKDATING_MS: u64 = 365 * DAY_MS;

/// When every CA certificate becomes valid, in milliseconds since 1970: on 1 January 2000. Replacing a CA that a wrong
/// clock has dated in the future would involve every client.
const AUTHORITY_BEGINS_MS: u64 = 946_684_800_000;

/// A time before this release, in milliseconds since 1970: 1 January 2026. A clock that shows less has not been set.
const SET_CLOCK_MS_MIN: u64 = 1_767_225_600_000;

/// Whose certificates an authority signs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signs {
    Nodes,
    Users,
}

pub struct Authority {
    certificate: String,
    /// The same key in a certificate of the authority before this one; empty if there was none. It stands behind each
    /// certificate that this one signs, so that who trusts only the one before accepts them too.
    link: String,
    issuer: Issuer<'static, KeyPair>,
}

impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.certificate)
    }
}

fn fault(error: rcgen::Error) -> TlsError {
    TlsError::Malformed(error.to_string())
}

fn holds(params: &mut CertificateParams, begins_ms: u64, ends_ms: u64) -> Result<(), TlsError> {
    let time = |ms: u64| {
        let seconds = i64::try_from(ms / 1_000).unwrap_or(i64::MAX);
        OffsetDateTime::from_unix_timestamp(seconds).map_err(|error| TlsError::Malformed(error.to_string()))
    };
    (params.not_before, params.not_after) = (time(begins_ms)?, time(ends_ms)?);
    Ok(())
}

/// A new key in PEM form, and the part of it that may be shown, for [`Authority::sign`].
pub fn new_key() -> Result<(String, Vec<u8>), TlsError> {
    let key = KeyPair::generate().map_err(fault)?;
    Ok((key.serialize_pem(), key.subject_public_key_info()))
}

/// What the certificate of the authority with this key says.
fn of_authority(cluster: &ClusterId, signs: Signs, key: &KeyPair, now_ms: u64) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::default();
    // Other authorities name a key in this way (RFC 5280, 4.2.1.2). With another name, OpenSSL would not see that what they
    // sign belongs to this authority. The name only helps to find a certificate, and proves nothing.
    let name = digest(&SHA1_FOR_LEGACY_USE_ONLY, key.der_bytes());
    params.key_identifier_method = KeyIdMethod::PreSpecified(name.as_ref().to_vec());
    params.distinguished_name = DistinguishedName::new();
    let whose = match signs {
        Signs::Nodes => "nodes",
        Signs::Users => "users",
    };
    params.distinguished_name.push(DnType::OrganizationName, "PhoenixmlDb Cluster");
    params.distinguished_name.push(DnType::CommonName, format!("{whose} of {cluster}"));
    // One more than itself: the authority after it.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    holds(&mut params, AUTHORITY_BEGINS_MS, now_ms.max(SET_CLOCK_MS_MIN) + AUTHORITY_MS)?;
    Ok(params)
}

impl Authority {
    /// A new authority of a cluster, with a new key.
    pub fn new(cluster: &ClusterId, signs: Signs, now_ms: u64) -> Result<Self, TlsError> {
        let key = KeyPair::generate().map_err(fault)?;
        let params = of_authority(cluster, signs, &key, now_ms)?;
        let certificate = params.self_signed(&key).map_err(fault)?.pem();
        Ok(Self { certificate, link: String::new(), issuer: Issuer::new(params, key) })
    }

    /// A new authority that takes the place of this one. Who trusts only this one accepts the certificates of both.
    pub fn successor(&self, cluster: &ClusterId, signs: Signs, now_ms: u64) -> Result<Self, TlsError> {
        let next = Self::new(cluster, signs, now_ms)?;
        let mut params = of_authority(cluster, signs, next.issuer.key(), now_ms)?;
        // Both have the same name: without the key of the signer, OpenSSL takes the link for one that has signed itself.
        params.use_authority_key_identifier_extension = true;
        let link = params.signed_by(next.issuer.key(), &self.issuer).map_err(fault)?.pem();
        Ok(Self { link, ..next })
    }

    /// Asks another authority to sign this one: a certificate signing request in PEM form.
    pub fn signing_request(&self, cluster: &ClusterId, signs: Signs) -> Result<String, TlsError> {
        let params = of_authority(cluster, signs, self.issuer.key(), 0)?;
        params.serialize_request(self.issuer.key()).and_then(|request| request.pem()).map_err(fault)
    }

    /// Reads what [`certificate`](Self::certificate), [`link`](Self::link) and [`key`](Self::key) gave.
    pub fn from_text(certificate: &str, link: &str, key: &str) -> Result<Self, TlsError> {
        let key = KeyPair::from_pem(key).map_err(fault)?;
        let issuer = Issuer::from_ca_cert_pem(certificate, key).map_err(fault)?;
        Ok(Self { certificate: certificate.to_owned(), link: link.to_owned(), issuer })
    }

    /// What the authority before this one says of it, in PEM form; empty if there was none.
    #[must_use]
    pub fn link(&self) -> &str {
        &self.link
    }

    /// Its certificate in PEM form, by which others verify those that it signs.
    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Its key in PEM form. Whoever has it can be any node, or any user.
    #[must_use]
    pub fn key(&self) -> String {
        self.issuer.key().serialize_pem()
    }

    /// Signs a certificate for the owner of a key, and returns it in PEM form. It holds for a year. `hosts` are names and
    /// addresses by which others reach the subject.
    pub fn sign(&self, subject: &Subject, hosts: &[String], key: &[u8], now_ms: u64) -> Result<String, TlsError> {
        self.sign_for(CERTIFICATE_MS, subject, hosts, key, now_ms)
    }

    /// As [`sign`](Self::sign), for `length_ms` milliseconds.
    pub fn sign_for(
        &self,
        length_ms: u64,
        subject: &Subject,
        hosts: &[String],
        key: &[u8],
        now_ms: u64,
    ) -> Result<String, TlsError> {
        self.issue(CertificateParams::new(hosts).map_err(fault)?, length_ms, subject, key, now_ms)
    }

    /// Signs a certificate for the user who was added at `since_ms`, and for no later user with the same name.
    pub fn sign_user(&self, subject: &Subject, since_ms: u64, key: &[u8], now_ms: u64) -> Result<String, TlsError> {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::URI(format!("{USER_SINCE}{since_ms}").try_into().map_err(fault)?)];
        self.issue(params, CERTIFICATE_MS, subject, key, now_ms)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        length_ms: u64,
        subject: &Subject,
        key: &[u8],
        now_ms: u64,
    ) -> Result<String, TlsError> {
        let key = SubjectPublicKeyInfo::from_der(key).map_err(fault)?;
        let address = Ia5String::try_from(subject.to_string());
        let address =
            address.map_err(|_| TlsError::Malformed(format!("{subject}: names in a certificate must be ASCII")))?;
        params.subject_alt_names.push(SanType::URI(address));
        params.distinguished_name = DistinguishedName::new();
        let (name, uses) = match &subject.identity {
            Identity::Node { name, .. } => {
                (name.as_str(), vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth])
            }
            Identity::User(name) => (name.as_str(), vec![ExtendedKeyUsagePurpose::ClientAuth]),
        };
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = uses;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        holds(&mut params, now_ms.saturating_sub(BACKDATING_MS), now_ms + length_ms)?;
        Ok(params.signed_by(&key, &self.issuer).map_err(fault)?.pem() + &self.link)
    }
}
