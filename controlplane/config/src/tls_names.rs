//! Validates the additional names of a node's certificate, both in the configuration and on the controller that signs it.

use crate::limits::TLS_NAMES_MAX;
use std::net::IpAddr;

/// The limits of RFC 1035.
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// Returns a DNS name or an IP address as it is read back from a certificate. Wildcards are rejected, because they can
/// cover a name that the constraints of a corporate CA exclude, and clients would then reject the certificate.
pub(crate) fn tls_name(text: &str) -> Result<String, String> {
    if let Ok(address) = text.trim().trim_matches(['[', ']']).parse::<IpAddr>() {
        return Ok(address.to_string());
    }
    let name = text.trim().trim_end_matches('.').to_ascii_lowercase();
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    if name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label) {
        return Ok(name);
    }
    Err("expected a DNS name or an IP address without a port or wildcard, such as db.example.com".to_owned())
}

pub fn tls_names(texts: &[String]) -> Result<Vec<String>, String> {
    if texts.len() > TLS_NAMES_MAX {
        return Err(format!("{} names are too many; specify at most {TLS_NAMES_MAX}", texts.len()));
    }
    texts.iter().map(|text| tls_name(text).map_err(|rule| format!("{text:?}: {rule}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_normalized_or_rejected() {
        let given = ["DB.Example.com.", "[2001:DB8:0::1]", "10.0.0.1"].map(str::to_owned);
        assert_eq!(tls_names(&given).unwrap(), ["db.example.com", "2001:db8::1", "10.0.0.1"]);
        for invalid in ["", "*.example.com", "db:5432", "https://db", "a..b", "-db", "b\u{fc}cher", &"a".repeat(64)] {
            assert!(tls_name(invalid).is_err(), "{invalid}");
        }
        assert!(tls_names(&vec!["db".to_owned(); TLS_NAMES_MAX + 1]).unwrap_err().contains("too many"));
    }
}
