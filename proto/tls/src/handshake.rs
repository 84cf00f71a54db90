//! Why a connection could not be encrypted, in words.

use crate::error::TlsError;
use rustls::{AlertDescription, CertificateError, Error};

/// Why a certificate does not prove who the other end is, in words.
fn distrust(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate was signed by an untrusted CA".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "its certificate has expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "its certificate is not yet valid: check the clocks on both machines".to_owned()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "its certificate was issued for a different host name".to_owned()
        }
        CertificateError::Other(other) => other.0.to_string(),
        other => other.to_string(),
    }
}

/// Says in words what has ended a handshake.
pub(crate) fn handshake(error: &std::io::Error) -> TlsError {
    let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() {
            // A port that speaks no TLS takes the first bytes for a broken request, and closes the connection.
            std::io::ErrorKind::UnexpectedEof | std::io::ErrorKind::ConnectionReset => TlsError::Plain,
            _ => TlsError::Broken(error.to_string()),
        };
    };
    match error {
        Error::InvalidMessage(_) => TlsError::Plain,
        Error::InvalidCertificate(error) => TlsError::Distrusted(distrust(error)),
        Error::AlertReceived(
            alert @ (AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnknownCA
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::DecryptError),
        ) => TlsError::Refused(format!("{alert:?}")),
        other => TlsError::Broken(other.to_string()),
    }
}
