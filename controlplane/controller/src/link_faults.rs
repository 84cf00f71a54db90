//! Names the common factor of the faulty links that nodes report: one node, or single links. Pure.

use phoenixmldb_proto::internal::LinkFault;
use phoenixmldb_types::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// Faulty links from which their common node is the culprit, in links: two faults at once are rarer than one.
const CULPRIT_LINKS_MIN: usize = 2;

/// Most findings, in findings: a failed switch can break hundreds of links.
const FINDINGS_MAX: usize = 8;

/// The worst fault that is reported for each pair of nodes.
#[derive(Default)]
pub(crate) struct LinkFaults<'a>(BTreeMap<[&'a NodeName; 2], LinkFault>);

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
            findings.push(describe(subject, &peers, fault));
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
    fn the_silent_end_of_a_link_is_named() {
        assert!(explained(&[(1, 2, LinkFault::Unreachable)], &[2])[0].starts_with("node2: cannot reach node1"));
    }
}
