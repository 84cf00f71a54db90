//! The host names that an external CA permits in the certificates below it (RFC 5280, section 4.2.1.10).
//!
//! Clients reject a certificate if any one of its names violates a constraint, even a name that they did not call.

use std::net::IpAddr;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};

fn is_in_domain(host: &str, domain: &str) -> bool {
    let domain = domain.to_ascii_lowercase();
    // A leading dot stands for subdomains only, and an empty domain for every name.
    let is_whole_suffix = |rest: &str| rest.is_empty() || rest.ends_with('.') || domain.starts_with('.');
    domain.is_empty() || host.to_ascii_lowercase().strip_suffix(domain.as_str()).is_some_and(is_whole_suffix)
}

/// `network` is an address followed by its mask.
fn is_in_network(address: IpAddr, network: &[u8]) -> bool {
    let address = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let (base, mask) = network.split_at(network.len() / 2);
    network.len() == 2 * address.len()
        && address.iter().zip(base).zip(mask).all(|((address, base), mask)| (address & mask) == (base & mask))
}

/// Whether any of the subtrees contains the host. `None`: none of them restricts this kind of name.
fn contains(subtrees: Option<&[GeneralSubtree<'_>]>, host: &str) -> Option<bool> {
    let address = host.parse::<IpAddr>().ok();
    let verdicts = subtrees?.iter().filter_map(|subtree| match (&subtree.base, address) {
        (GeneralName::DNSName(domain), None) => Some(is_in_domain(host, domain)),
        (GeneralName::IPAddress(network), Some(address)) => Some(is_in_network(address, network)),
        _ => None,
    });
    verdicts.max()
}

/// Whether a certificate may contain this DNS name or IP address.
pub(crate) fn permits(constraints: &NameConstraints<'_>, host: &str) -> bool {
    contains(constraints.permitted_subtrees.as_deref(), host) != Some(false)
        && contains(constraints.excluded_subtrees.as_deref(), host) != Some(true)
}

/// Whether the constraints restrict the subject or the URI that identifies a node. Neither can be omitted.
pub(crate) fn restrict_identity(constraints: &NameConstraints<'_>) -> bool {
    let mut permitted = constraints.permitted_subtrees.iter().flatten();
    permitted.any(|subtree| matches!(subtree.base, GeneralName::URI(_) | GeneralName::DirectoryName(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_name_is_restricted_by_its_own_subtrees() {
        let domain = |name| GeneralSubtree { base: GeneralName::DNSName(name) };
        let loopback = GeneralSubtree { base: GeneralName::IPAddress(&[127, 0, 0, 0, 255, 0, 0, 0]) };
        let both = NameConstraints {
            permitted_subtrees: Some(vec![domain("Example.com"), domain(".internal"), loopback]),
            excluded_subtrees: Some(vec![domain("test.example.com")]),
        };
        for host in ["example.com", "db.EXAMPLE.com", "db.internal", "127.0.0.1"] {
            assert!(permits(&both, host), "{host}");
        }
        for host in ["localhost", "badexample.com", "internal", "db.test.example.com", "10.0.0.1", "::1"] {
            assert!(!permits(&both, host), "{host}");
        }
        let names = NameConstraints { permitted_subtrees: Some(vec![domain("example.com")]), excluded_subtrees: None };
        assert!(permits(&names, "::1") && !restrict_identity(&names));
        let uri = GeneralSubtree { base: GeneralName::URI(".example.com") };
        assert!(restrict_identity(&NameConstraints { permitted_subtrees: Some(vec![uri]), excluded_subtrees: None }));
    }
}
