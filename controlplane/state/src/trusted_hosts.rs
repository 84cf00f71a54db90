//! Commands about the hosts from which requests need no credentials.

use crate::access_change::{AccessRefusal, HostChange};
use crate::refusal::Refusal;
use phoenixmldb_types::trusted_hosts::TRUSTED_HOSTS_MAX;
use phoenixmldb_types::{Network, TrustedHosts};
use std::collections::BTreeSet;

fn listed(networks: &BTreeSet<Network>) -> String {
    Vec::from_iter(networks.iter().map(ToString::to_string)).join(", ")
}

/// Adds entries to the list. That ends the adoption, because an operator has now said who may connect.
pub(crate) fn allow(hosts: &mut TrustedHosts, networks: &BTreeSet<Network>) -> Result<(), Refusal> {
    hosts.networks.extend(networks);
    hosts.is_adopting = false;
    check_size(hosts)
}

fn check_size(hosts: &TrustedHosts) -> Result<(), Refusal> {
    if hosts.networks.len() > TRUSTED_HOSTS_MAX {
        return Err(Refusal::TooMany { what: "trusted hosts and networks".to_owned(), max: TRUSTED_HOSTS_MAX });
    }
    Ok(())
}

/// Removes every entry within these networks. Fails if a wider entry would keep one of them trusted.
fn disallow(hosts: &mut TrustedHosts, networks: &BTreeSet<Network>) -> Result<(), Refusal> {
    hosts.networks.retain(|entry| !networks.iter().any(|network| network.covers(entry)));
    hosts.is_adopting = false;
    for host in networks {
        if let Some(network) = hosts.networks.iter().find(|entry| entry.covers(host)) {
            return Err(Refusal::Access(AccessRefusal::HostIsCovered { host: *host, network: *network }));
        }
    }
    Ok(())
}

/// Carries out a change, and returns the text of its event.
pub(crate) fn change(hosts: &mut Option<TrustedHosts>, change: &HostChange) -> Result<String, Refusal> {
    match (change, hosts) {
        (HostChange::Begin(first), hosts) => {
            let hosts = hosts.get_or_insert_with(|| first.clone());
            check_size(hosts)?;
            Ok(match (hosts.is_adopting, hosts.networks.is_empty()) {
                (true, _) => {
                    "until the first document is stored, a private host that writes becomes trusted".to_owned()
                }
                (false, true) => "only loopback addresses and members are trusted".to_owned(),
                (false, false) => format!("trusted hosts: {}", listed(&hosts.networks)),
            })
        }
        (_, None) => Err(Refusal::Access(AccessRefusal::NoTrustedHosts)),
        (HostChange::Allow(networks), Some(hosts)) => {
            allow(hosts, networks).map(|()| format!("now trusted: {}", listed(networks)))
        }
        (HostChange::Disallow(networks), Some(hosts)) => {
            disallow(hosts, networks).map(|()| format!("no longer trusted: {}", listed(networks)))
        }
        (HostChange::Adopt { host, is_last }, Some(hosts)) => {
            let mut parts = Vec::new();
            if let Some(host) = host.filter(|host| !hosts.contains(*host)) {
                if !hosts.is_adopting {
                    return Err(Refusal::Access(AccessRefusal::UntrustedHost(host)));
                }
                hosts.networks.insert(host.into());
                check_size(hosts)?;
                parts.push(format!("{host} is now trusted, because it wrote to the empty cluster"));
            }
            if *is_last && std::mem::take(&mut hosts.is_adopting) {
                parts.push("further hosts must be allowed by an operator".to_owned());
            }
            Ok(parts.join("; "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn networks(texts: &[&str]) -> BTreeSet<Network> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn adopt(host: &str, is_last: bool) -> HostChange {
        HostChange::Adopt { host: host.parse().ok(), is_last }
    }

    fn adopting() -> Option<TrustedHosts> {
        Some(TrustedHosts { networks: BTreeSet::new(), is_adopting: true })
    }

    #[test]
    fn hosts_are_adopted_until_a_document_or_an_operator_ends_that() {
        for last in [adopt("", true), HostChange::Allow(networks(&[])), HostChange::Disallow(networks(&["10.9.9.9"]))] {
            let mut hosts = adopting();
            change(&mut hosts, &adopt("10.0.0.7", false)).unwrap();
            change(&mut hosts, &last).unwrap();
            change(&mut hosts, &HostChange::Begin(adopting().unwrap())).unwrap();
            assert_eq!(hosts, Some(TrustedHosts { networks: networks(&["10.0.0.7"]), is_adopting: false }));
            assert!(change(&mut hosts, &adopt("10.0.0.7", true)).is_ok(), "a retry succeeds");
            let refusal = change(&mut hosts, &adopt("10.0.0.8", false)).unwrap_err();
            assert_eq!(refusal.help(), "on a node, run: phoenixmldb-cluster allow 10.0.0.8");
        }
    }

    #[test]
    fn a_disallowed_host_is_never_left_trusted() {
        let mut hosts = adopting();
        change(&mut hosts, &HostChange::Allow(networks(&["10.0.0.0/24", "10.1.0.7", "10.1.0.8"]))).unwrap();
        let refusal = change(&mut hosts.clone(), &HostChange::Disallow(networks(&["10.0.0.7"]))).unwrap_err();
        assert_eq!(refusal.to_string(), "10.0.0.7 would remain trusted as part of 10.0.0.0/24");
        change(&mut hosts, &HostChange::Disallow(networks(&["10.1.0.0/16"]))).unwrap();
        assert_eq!(hosts.unwrap().networks, networks(&["10.0.0.0/24"]));
    }

    #[test]
    fn the_list_is_bounded() {
        let many = (0..=TRUSTED_HOSTS_MAX).map(|n| format!("10.0.{}.{}", n / 256, n % 256).parse().unwrap());
        let refusal = change(&mut adopting(), &HostChange::Allow(many.collect())).unwrap_err();
        assert!(matches!(refusal, Refusal::TooMany { .. }), "{refusal}");
    }
}
