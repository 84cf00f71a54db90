//! What to do about a node or a group of voters. Pure.

use crate::quorum::controllers;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView, OperationView};
use phoenixmldb_proto::states::{NodeStatus, OperationKind};
use phoenixmldb_types::intent::{DISK_ABANDONED, IDENTITY_LOST};

/// A finding, and the next step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Advice {
    pub what: String,
    pub next: String,
}

/// The removal, rebuild or maintenance that a node is undergoing.
fn operation_on<'a>(cluster: &'a ClusterSnapshot, node: &NodeView) -> Option<&'a OperationView> {
    cluster.operations.iter().find(|operation| match operation.kind() {
        OperationKind::Remove | OperationKind::Maintenance => operation.node == node.name,
        // The lost disk of node3 is listed as node3-old, node3-old2 and so on.
        OperationKind::Rebuild => {
            node.name.trim_end_matches(char::is_numeric).strip_suffix("-old") == Some(operation.node.as_str())
        }
        _ => false,
    })
}

/// Advice for a node that is out of service because of an operator. Restarting it, or waiting for it, does not help.
pub(crate) fn out_of_service(cluster: &ClusterSnapshot, node: &NodeView) -> Option<Advice> {
    let operation = operation_on(cluster, node)?;
    let name = &node.name;
    let follow = format!("phoenixmldb-cluster ops wait {}", operation.id);
    let (what, next) = match (operation.kind(), node.state() == NodeStatus::Down) {
        (OperationKind::Rebuild, _) => (
            format!("{name} is the abandoned disk of {}", operation.node),
            format!("do not start a server on it; follow the rebuild: {follow}"),
        ),
        (OperationKind::Remove, true) => {
            (format!("{name} is down and is being removed"), format!("follow the removal: {follow}"))
        }
        (OperationKind::Remove, false) => (format!("{name} is being removed"), format!("follow the removal: {follow}")),
        (_, true) => (
            format!("{name} is down for maintenance"),
            format!("when the work is done, start the node, then run: phoenixmldb-cluster node resume {name}"),
        ),
        (_, false) => (
            format!("{name} is in maintenance"),
            format!("when the work is done: phoenixmldb-cluster node resume {name}"),
        ),
    };
    Some(Advice { what, next })
}

/// The next step for a node that is down because its disk was abandoned, or its server is running with an empty one.
pub(crate) fn after_identity_loss(node: &NodeView) -> Option<String> {
    if node.cause == DISK_ABANDONED {
        return Some(format!("phoenixmldb-cluster rebuild-node {} --no-wait", node.name));
    }
    node.cause
        .starts_with(IDENTITY_LOST)
        .then(|| format!("reattach its disk, or if that is lost: phoenixmldb-cluster rebuild-node {}", node.name))
}

/// The kind of problem of a node that has found corrupt data.
pub(crate) const CORRUPTION: &str = "corruption";

/// Whether a node has found corrupt data. Restarting it does not help, and the problem says what does.
pub(crate) fn is_corrupt(cluster: &ClusterSnapshot, node: &NodeView) -> bool {
    cluster.problems.iter().any(|problem| problem.kind == CORRUPTION && problem.subject == node.name)
}

/// The kind of problem of a node with faulty links.
pub(crate) const NETWORK: &str = "network";

/// Whether a node that counts as down is known to be running, behind a faulty network or on a disk that hangs.
pub(crate) fn is_stalled(cluster: &ClusterSnapshot, node: &NodeView) -> bool {
    let mut own = cluster.problems.iter().filter(|problem| problem.subject == node.name);
    own.any(|problem| [NETWORK, "disk"].contains(&problem.kind.as_str()))
}

/// Why an even number of voters is a poor choice. `None`: the number is odd, or unknown.
pub(crate) fn even_voters(voters: usize) -> Option<String> {
    match voters {
        0 => None,
        2 => Some("2 voters, and a quorum requires both".to_owned()),
        even if even.is_multiple_of(2) => Some(format!("{even} voters tolerate no more failures than {}", even - 1)),
        _ => None,
    }
}

/// How a control group with one voter or an even number reaches an odd number that tolerates a failure.
pub(crate) fn odd_voters_advice(voters: usize) -> String {
    let add = "use an odd number of voters: phoenixmldb-cluster join --as-controller --help";
    match voters {
        ..=2 => add.to_owned(),
        _ => format!("{add}; or remove a voter: phoenixmldb-cluster remove-node --help"),
    }
}

/// Advice for a control group with an even number of voters, unless a removal or a rebuild is changing that number.
pub(crate) fn even_control_group(cluster: &ClusterSnapshot) -> Option<Advice> {
    let is_changing =
        cluster.operations.iter().any(|one| matches!(one.kind(), OperationKind::Remove | OperationKind::Rebuild));
    let voters = controllers(cluster).count();
    let why = even_voters(voters).filter(|_| cluster.formed && !is_changing)?;
    Some(Advice { what: format!("control group: {why}"), next: odd_voters_advice(voters) })
}
