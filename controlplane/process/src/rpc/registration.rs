//! The control leader checks a node that registers: other nodes have to reach it at its address, and no other process
//! may have the identity of its disk.
//!
//! ```text
//!  greet the new address of the node, and the one in the cluster map
//!    ├─ another process answers with this identity ─────────────────► refused: the node ends
//!    ├─ the old address hangs, and has lately sent heartbeats ──────► the node tries again
//!    ├─ the first connection to the new address is still opening ───► the node tries again
//!    ├─ another node answers at the new address, or none ───────────► refused: the node waits for its operator
//!    └─ the node itself answers, and its earlier process is gone ───► accepted
//! ```
//!
//! The caller learns nothing about other hosts: only the log of this node has the reason, and every refusal takes
//! equally long.

use super::identities::NodeIdentity;
use crate::error::StartError;
use crate::forming::greeting::hello_to_wire;
use crate::greet::{Unanswered, hello_within};
use crate::limits::REACH_BACK_MS_MAX;
use phoenixmldb_controller::Controller;
use phoenixmldb_controller::link::RUNS_AT;
use phoenixmldb_controller::peers::{TcpDialer, failure_to_wire};
use phoenixmldb_controller::service::{CertificateAuthority, Identities};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{Greeting, NodeDescription, RecallRequest, RecallResponse};
use phoenixmldb_raft::peer_connection::dialer;
use phoenixmldb_state::{Command, Level};
use phoenixmldb_types::{Code, RaftId};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// What is at an address.
#[derive(Clone, Debug)]
enum Occupant {
    Process {
        name: String,
        raft_id: u64,
        boot_id: u64,
    },
    Nobody(String),
    /// Something accepts connections and does not answer.
    NoAnswer(String),
}

/// Why a process cannot register.
#[derive(PartialEq, Eq, Debug)]
enum Obstacle {
    /// Another process at this address has its identity.
    Duplicate(String),
    /// An earlier process of the node may still run.
    MayStillRun,
    /// Other nodes could not reach it, for this reason.
    Unreachable(String),
}

/// `here` is what was found at the new address of the node, `before` its address in the cluster map with what was found
/// there. `sent_heartbeat`: another process with its identity has lately sent a heartbeat.
fn check(
    node: &NodeDescription,
    here: &Occupant,
    before: Option<(&str, &Occupant)>,
    sent_heartbeat: bool,
) -> Result<(), Obstacle> {
    let is_other = |occupant: &Occupant| match occupant {
        Occupant::Process { raft_id, boot_id, .. } => *raft_id == node.raft_id && *boot_id != node.boot_id,
        Occupant::Nobody(_) | Occupant::NoAnswer(_) => false,
    };
    let mut places = [(node.peer_address.as_str(), here)].into_iter().chain(before);
    if let Some((address, _)) = places.find(|(_, occupant)| is_other(occupant)) {
        return Err(Obstacle::Duplicate(address.to_owned()));
    }
    if sent_heartbeat && matches!(before, Some((_, Occupant::NoAnswer(_)))) {
        return Err(Obstacle::MayStillRun);
    }
    match here {
        Occupant::Process { raft_id, .. } if *raft_id == node.raft_id => Ok(()),
        Occupant::Process { name, .. } => Err(Obstacle::Unreachable(format!("that address belongs to {name}"))),
        Occupant::Nobody(reason) | Occupant::NoAnswer(reason) => Err(Obstacle::Unreachable(reason.clone())),
    }
}

async fn who_is_at(address: &str, greeting: Greeting) -> Occupant {
    match hello_within(&TcpDialer::default(), address, greeting, REACH_BACK_MS_MAX).await {
        Ok(answer) => {
            let sender = answer.sender.unwrap_or_default();
            Occupant::Process { name: sender.name, raft_id: sender.raft_id, boot_id: sender.boot_id }
        }
        Err(Unanswered { is_reachable: false, error }) => Occupant::Nobody(error.message),
        Err(Unanswered { is_reachable: true, error }) => Occupant::NoAnswer(error.message),
    }
}

#[phoenixmldb_types::boxed]
impl Identities for NodeIdentity {
    fn check_cluster(&self, cluster_id: &str, incarnation: &str) -> Result<(), Status> {
        self.check_own_cluster(cluster_id, incarnation)
    }

    fn starting_disk(&self) -> Option<u64> {
        Some(self.own.lock().member.raft_id.0)
    }

    fn hello(&self, greeting: Greeting) -> Result<Greeting, Status> {
        self.answer_greeting(greeting)
    }

    fn recall(&self, request: RecallRequest) -> RecallResponse {
        // The call is not authenticated, so it learns only the step.
        let is_running = self.own.lock().member.raft_id.0 == request.raft_id;
        let failure = dialer().failure(&request.leader_address).filter(|_| is_running);
        let failed_step = failure.map(failure_to_wire).unwrap_or_default().step;
        RecallResponse { is_running, failed_step, ..self.own.recall(request) }
    }

    fn authority(&self) -> Result<&dyn CertificateAuthority, PublicError> {
        Ok(self)
    }

    /// Only the control leader checks. Errors: see [`Obstacle`].
    async fn check_registration(&self, controller: &Controller, node: &NodeDescription) -> Result<(), Status> {
        let own = self.own_greeting();
        if controller.group().leadership().is_none() {
            return Ok(());
        }
        if !controller.state().borrow().admits_generation(node.generation) {
            let message = format!("{} runs an earlier version than the cluster has been upgraded to", node.name);
            let help = format!("install version {} on it", env!("CARGO_PKG_VERSION"));
            return Err(PublicError::new(Code::Refused, message).help(help).into());
        }
        if own.member.raft_id.0 == node.raft_id {
            let is_itself = own.boot_id == node.boot_id;
            return if is_itself { Ok(()) } else { Err(duplicate(controller, node, &own.member.peer_address).await) };
        }
        let known = controller.state().borrow().by_raft_id(RaftId(node.raft_id)).map(|node| node.peer_address.clone());
        let (has_known_address, sent_heartbeat) =
            (known.as_ref() == Some(&node.peer_address), controller.has_other_process(node));
        if has_known_address && !sent_heartbeat {
            return Ok(());
        }
        let (begun, greeting) = (Instant::now(), hello_to_wire(&own));
        let before = known.filter(|_| !has_known_address);
        let occupant = async {
            match &before {
                Some(address) => Some(who_is_at(address, greeting.clone()).await),
                None => None,
            }
        };
        let (here, occupant) = tokio::join!(who_is_at(&node.peer_address, greeting.clone()), occupant);
        match check(node, &here, before.as_deref().zip(occupant.as_ref()), sent_heartbeat) {
            Ok(()) => Ok(()),
            Err(Obstacle::Duplicate(address)) => Err(duplicate(controller, node, &address).await),
            // The node was reached at this address before, and will be again.
            Err(Obstacle::Unreachable(_)) if has_known_address => Ok(()),
            Err(Obstacle::MayStillRun) => {
                let message = format!("{} was recently seen at its previous address", node.name);
                Err(PublicError::new(Code::ControlUnavailable, message).into())
            }
            Err(Obstacle::Unreachable(_)) if dialer().is_opening(&node.peer_address) => {
                tokio::time::sleep_until(begun + Duration::from_millis(REACH_BACK_MS_MAX)).await;
                let message = format!("{} is still connecting to {}", own.member.name, node.peer_address);
                Err(PublicError::new(Code::ControlUnavailable, message).into())
            }
            Err(Obstacle::Unreachable(why)) => {
                let why = format!("cannot reach {} at its advertised address {}: {why}", node.name, node.peer_address);
                if *self.unreachable.lock() != why {
                    tracing::warn!("{why}");
                    *self.unreachable.lock() = why;
                }
                tokio::time::sleep_until(begun + Duration::from_millis(REACH_BACK_MS_MAX)).await;
                let message = format!("{} cannot reach {} at {}", own.member.name, node.name, node.peer_address);
                let help =
                    "specify an address that other nodes can reach: --advertise HOST, or --advertise-raft HOST:PORT";
                Err(PublicError::new(Code::Refused, message).help(help).into())
            }
        }
    }
}

/// The error for a process whose identity another one has. It is also an event, because the other process may be the
/// copy.
async fn duplicate(controller: &Controller, node: &NodeDescription, address: &str) -> Status {
    let refused_at = &node.peer_address;
    let text = format!(
        "another process with this node's identity was rejected at {refused_at}: it was started from a copy of \
             the data directory"
    );
    tracing::warn!("{} is running at {address}; {text}", node.name);
    let (level, subject, by, now_ms) = (Level::Warn, node.name.clone(), "control".to_owned(), controller.now_ms());
    if let Err(error) = controller.propose(&Command::Record { level, subject, text, by, now_ms }).await {
        tracing::debug!(%error, "cannot record a rejected registration as an event");
    }
    let refusal = StartError::Duplicate { name: node.name.clone(), address: address.to_owned() };
    PublicError::new(Code::IdentityMismatch, refusal.to_string()).help(refusal.help()).with(RUNS_AT, address).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_moves_only_after_its_earlier_process_is_gone() {
        let node =
            NodeDescription { raft_id: 3, boot_id: 8, peer_address: "new:5433".into(), ..NodeDescription::default() };
        let process = |raft_id, boot_id| Occupant::Process { name: "other".into(), raft_id, boot_id };
        let (nobody, silence) = (Occupant::Nobody("refused".into()), Occupant::NoAnswer("no answer".into()));
        let check = |here: &Occupant, before: &Occupant, sent_heartbeat| {
            check(&node, here, Some(("old:5433", before)), sent_heartbeat)
        };
        let duplicate = |at: &str| Err(Obstacle::Duplicate(at.to_owned()));
        let unreachable = |why: &str| Err(Obstacle::Unreachable(why.to_owned()));
        let itself = process(3, 8);
        for (here, before, sent_heartbeat, verdict) in [
            (&itself, &nobody, true, Ok(())),
            (&itself, &process(4, 9), true, Ok(())),
            (&itself, &itself, true, Ok(())),
            (&itself, &silence, false, Ok(())),
            (&itself, &silence, true, Err(Obstacle::MayStillRun)),
            (&itself, &process(3, 7), false, duplicate("old:5433")),
            (&process(3, 7), &nobody, false, duplicate("new:5433")),
            (&nobody, &process(3, 7), false, duplicate("old:5433")),
            (&process(4, 9), &nobody, false, unreachable("that address belongs to other")),
            (&nobody, &nobody, false, unreachable("refused")),
        ] {
            assert_eq!(check(here, before, sent_heartbeat), verdict, "{here:?} {before:?} {sent_heartbeat}");
        }
    }
}
