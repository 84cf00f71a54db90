//! Names the common factor of the faulty links that nodes report: one node, or single links. Pure.

use phoenixmldb_proto::internal::{DialFailure, DialStep, LinkFault};
use phoenixmldb_types::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// Faulty links from which their common node is the culprit, in links: two faults at once are rarer than one.
const CULPRIT_LINKS_MIN: usize = 2;

/// Most findings, in findings: a failed switch can break hundreds of links.
const FINDINGS_MAX: usize = 8;

/// The worst fault that is reported for each pair of nodes, and why connections from one node to another do not open.
#[derive(Default)]
pub(crate) struct LinkFaults<'a>(BTreeMap<[&'a NodeName; 2], LinkFault>, BTreeMap<[&'a NodeName; 2], &'a DialFailure>);

/// Says which step of the connections from `from` to `to` fails, and what to check. The reason may be empty.
pub(crate) fn explain_dial(from: &str, to: &str, failure: &DialFailure) -> (String, String) {
    let (step, check) = match failure.step() {
        DialStep::Lookup => ("name lookup", format!("the name servers of {from}, and the host name of {to}")),
        DialStep::Handshake => ("TLS handshake", format!("the clocks, certificates and load of {from} and {to}")),
        DialStep::Connect | DialStep::Unspecified => {
            ("TCP connect", format!("the routes and firewalls between {from} and {to}"))
        }
    };
    let separator = if failure.reason.is_empty() { "" } else { ": " };
    (format!("{step} failed{separator}{}", failure.reason), format!("check {check}"))
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Finding<'a> {
    pub(crate) subject: &'a NodeName,
    pub(crate) text: String,
    pub(crate) next: String,
}

impl<'a> LinkFaults<'a> {
    pub(crate) fn add(&mut self, reporter: &'a NodeName, peer: &'a NodeName, fault: LinkFault) {
        let worst = self.0.entry([reporter.min(peer), reporter.max(peer)]).or_insert(fault);
        *worst = fault.max(*worst);
    }

    pub(crate) fn add_dial_failure(&mut self, from: &'a NodeName, to: &'a NodeName, failure: &'a DialFailure) {
        self.1.insert([from, to], failure);
    }

    /// Explains the links with as few findings as it can, beginning with the node that has most of them. A node whose
    /// heartbeats are missing comes first, because it would otherwise appear to have stopped.
    pub(crate) fn findings(mut self, is_silent: impl Fn(&NodeName) -> bool) -> Vec<Finding<'a>> {
        let mut findings = Vec::new();
        while findings.len() < FINDINGS_MAX {
            let nodes: BTreeSet<&NodeName> = self.0.keys().flatten().copied().collect();
            let links_of = |node: &&NodeName| self.0.keys().filter(|ends| ends.contains(node)).count();
            let Some(subject) = nodes.into_iter().rev().max_by_key(|node| (is_silent(node), links_of(node))) else {
                break;
            };
            let own: Vec<_> = self.0.extract_if(.., |ends, _| ends.contains(&subject)).collect();
            let peers: Vec<&str> =
                own.iter().flat_map(|(ends, _)| ends).filter(|end| **end != subject).map(|end| end.as_str()).collect();
            let fault = own.iter().map(|(_, fault)| *fault).min().unwrap_or_default();
            let mut finding = describe(subject, &peers, fault);
            let is_own = |[from, to]: [&NodeName; 2]| own.iter().any(|(ends, _)| *ends == [from.min(to), from.max(to)]);
            let failures = self.1.iter().filter(|(ends, _)| fault == LinkFault::Unreachable && is_own(**ends));
            if let Some(([from, to], failure)) = failures.min_by_key(|(_, one)| one.step() == DialStep::Connect) {
                let (why, check) = explain_dial(from.as_str(), to.as_str(), failure);
                finding.text = format!("{} ({from} to {to}: {why})", finding.text);
                if failure.step() != DialStep::Connect {
                    finding.next = format!("{check}; no restart is needed");
                }
            }
            findings.push(finding);
        }
        findings
    }
}

fn describe<'a>(subject: &'a NodeName, peers: &[&str], fault: LinkFault) -> Finding<'a> {
    let named = match peers {
        [] | [_] | [_, _] => peers.join(" and "),
        more => format!("{} other nodes", more.len()),
    };
    let place = if peers.len() >= CULPRIT_LINKS_MIN {
        format!("of {subject}")
    } else {
        format!("between {subject} and {named}")
    };
    let (text, check) = match fault {
        LinkFault::LosesLargePackets => (format!("loses large packets to or from {named}"), "the MTU on the network"),
        LinkFault::Unreachable => {
            (format!("cannot reach {named}, or be reached from there"), "the routes and firewalls")
        }
        LinkFault::Slow | LinkFault::Unspecified => {
            (format!("responds slowly or loses packets on its links to {named}"), "the load and the network")
        }
    };
    Finding { subject, text, next: format!("check {check} {place}; no restart is needed") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::name;

    fn explained(links: &[(usize, usize, LinkFault)], silent: &[usize]) -> Vec<String> {
        let names = Vec::from_iter((0..6).map(name));
        let mut faults = LinkFaults::default();
        links.iter().for_each(|(from, to, fault)| faults.add(&names[*from], &names[*to], *fault));
        let findings = faults.findings(|node| silent.iter().any(|at| names[*at] == *node));
        findings.iter().map(|one| format!("{}: {}. {}", one.subject, one.text, one.next)).collect()
    }

    #[test]
    fn a_node_with_several_faulty_links_is_named_once() {
        use LinkFault::{LosesLargePackets, Unreachable};
        assert_eq!(
            explained(
                &[(1, 3, LosesLargePackets), (2, 3, LosesLargePackets), (3, 1, LosesLargePackets), (5, 4, Unreachable)],
                &[]
            ),
            [
                "node3: loses large packets to or from node1 and node2. \
                 check the MTU on the network of node3; no restart is needed",
                "node4: cannot reach node5, or be reached from there. \
                 check the routes and firewalls between node4 and node5; no restart is needed",
            ]
        );
        assert_eq!(explained(&[], &[]), [""; 0]);
    }

    #[test]
    fn the_step_that_fails_is_named() {
        let names = Vec::from_iter((0..4).map(name));
        for (step, text, next) in [
            (DialStep::Lookup, "name lookup failed: why)", "check the name servers of node1,"),
            (DialStep::Connect, "TCP connect failed: why)", "check the routes and firewalls"),
            (DialStep::Handshake, "TLS handshake failed: why)", "check the clocks, certificates"),
        ] {
            let failure = DialFailure { step: step.into(), reason: "why".to_owned() };
            let mut faults = LinkFaults::default();
            faults.add(&names[3], &names[1], LinkFault::Unreachable);
            faults.add_dial_failure(&names[1], &names[3], &failure);
            let finding = faults.findings(|_| false).remove(0);
            assert!(finding.text.ends_with(&format!("(node1 to node3: {text}")), "{finding:?}");
            assert!(finding.next.starts_with(next), "{finding:?}");
        }
    }

    #[test]
    fn the_silent_end_of_a_link_is_named() {
        assert!(explained(&[(1, 2, LinkFault::Unreachable)], &[2])[0].starts_with("node2: cannot reach node1"));
    }
}
