//! How this node greets others at the moment, and which processes have greeted it.

use super::duplicate::{Claim, SeenProcesses};
use super::greeting::Hello;
use super::recall::Recalled;
use parking_lot::{Mutex, MutexGuard};
use phoenixmldb_proto::internal::{RecallRequest, RecallResponse};
use std::sync::Arc;

/// The greeting of this node, and the processes that have greeted it. Cheap to clone.
#[derive(Clone)]
pub struct GreetingState {
    own: Arc<Mutex<Hello>>,
    seen: Arc<Mutex<SeenProcesses>>,
    /// The key for which this node wants a certificate.
    wanted_key: Arc<Mutex<Vec<u8>>>,
    recalls: Arc<Mutex<Recalls>>,
}

#[derive(Default)]
struct Recalls {
    latest: Option<Recalled>,
    needs_join: bool,
}

impl GreetingState {
    #[must_use]
    pub fn new(own: Hello) -> Self {
        let own = Arc::new(Mutex::new(own));
        Self { own, seen: Arc::default(), wanted_key: Arc::default(), recalls: Arc::default() }
    }

    /// Answers a control leader that is looking for a silent member.
    #[must_use]
    pub fn recall(&self, request: RecallRequest) -> RecallResponse {
        let needs_token = request.needs_token;
        let recalled = Recalled::read(&self.own.lock(), request);
        if recalled.is_none() {
            return RecallResponse::default();
        }
        let mut recalls = self.recalls.lock();
        recalls.latest = recalled;
        RecallResponse {
            has_lost_identity: true,
            needs_join: needs_token || recalls.needs_join,
            ..RecallResponse::default()
        }
    }

    /// Returns the recall that has arrived since the last call, for a node that knows of no cluster.
    #[must_use]
    pub fn take_recall(&self) -> Option<Recalled> {
        self.recalls.lock().latest.take()
    }

    /// Sets whether the node would need `join` even in a cluster that requires no token.
    pub fn set_needs_join(&self, needs_join: bool) {
        self.recalls.lock().needs_join = needs_join;
    }

    /// Locks the greeting of this node.
    pub fn lock(&self) -> MutexGuard<'_, Hello> {
        self.own.lock()
    }

    /// From now on, answers to greetings have this key: so the signer of certificates knows that the node has asked for one,
    /// and not somebody else in its name.
    pub fn want_certificate(&self, key: &[u8]) {
        *self.wanted_key.lock() = key.to_vec();
    }

    /// The key for which this node wants a certificate; empty if it wants none.
    #[must_use]
    pub fn wanted_key(&self) -> Vec<u8> {
        self.wanted_key.lock().clone()
    }

    /// Remembers a process that greets. Returns the addresses of other processes with the same identity.
    pub fn remember(&self, who: Claim) -> Vec<String> {
        let mut seen = self.seen.lock();
        let others = seen.duplicates_of(&who).map(|other| other.address.clone()).collect();
        seen.remember(who);
        others
    }

    /// Other processes with the identity of this node that have greeted it.
    #[must_use]
    pub fn duplicates(&self) -> Vec<Claim> {
        let own = Claim::from(&*self.own.lock());
        self.seen.lock().duplicates_of(&own).cloned().collect()
    }

    /// Announces that this process takes part in Raft, and returns whether it may. It may not if another process with
    /// its identity has greeted it, except for those in `looked_at`.
    pub fn try_to_run(&self, looked_at: &[Claim]) -> bool {
        // The order matters: a process that greets in between learns that this one runs.
        self.own.lock().running = true;
        let alone = self.duplicates() == looked_at;
        self.own.lock().running = alone;
        alone
    }
}

#[cfg(test)]
mod tests {
    use super::super::greeting::{hello_from_wire, hello_to_wire};
    use super::*;
    use phoenixmldb_controller::membership::Member;
    use phoenixmldb_types::{ClusterId, NodeName, RaftId, Settings};
    use std::collections::BTreeSet;

    fn hello(boot_id: u64) -> Hello {
        Hello {
            member: Member {
                name: NodeName::parse("node3").unwrap(),
                raft_id: RaftId(3),
                peer_address: format!("host{boot_id}:5433"),
                data: true,
            },
            boot_id,
            controller: true,
            cluster_id: Some(ClusterId::parse("c").unwrap()),
            incarnation: Some("life".to_owned()),
            peers: vec!["node1:5433".to_owned()],
            voters: Vec::new(),
            settings: Some(Settings::default()),
            running: false,
            moved: true,
            seen_at: vec!["host9:5433".to_owned()],
        }
    }

    #[test]
    fn a_greeting_is_read_as_it_was_sent() {
        assert_eq!(hello_from_wire(&hello_to_wire(&hello(7))), Ok(hello(7)));
    }

    #[test]
    fn a_process_does_not_run_before_it_knows_its_duplicates() {
        let own = GreetingState::new(hello(1));
        let other = Claim::from(&hello(2));
        assert_eq!(own.remember(other.clone()), [] as [String; 0]);
        assert!(!own.try_to_run(&[]) && !own.lock().running);
        let seen = own.duplicates();
        assert_eq!(seen, [other]);
        assert!(own.try_to_run(&seen) && own.lock().running);
        assert_eq!(own.remember(Claim::from(&hello(4))), ["host2:5433"], "a third process learns of the second");
    }

    /// A process that starts, step by step as in `duplicate_check.rs`.
    struct Start {
        own: GreetingState,
        /// The addresses that it greets: a member, its own address in the cluster map, and wherever its identity was
        /// seen.
        known: BTreeSet<String>,
        left: Vec<String>,
        greeted_by: Vec<Claim>,
        begun: bool,
        ended: bool,
    }

    impl Start {
        fn new(boot_id: u64, moved: bool) -> Self {
            let own = GreetingState::new(Hello { moved, ..hello(boot_id) });
            let known = ["host1:5433", "member"].map(str::to_owned).into();
            Self { own, known, left: Vec::new(), greeted_by: Vec::new(), begun: false, ended: false }
        }

        fn runs(&self) -> bool {
            self.own.lock().running
        }

        /// Greets the next address. After the last one the process runs, or begins again.
        fn step(&mut self, other: &Self, member: &GreetingState) {
            if self.ended || self.runs() {
                return;
            }
            self.begun = true;
            let Some(address) = self.left.pop() else {
                self.greeted_by = self.own.duplicates();
                self.known.extend(self.greeted_by.iter().map(|seen| seen.address.clone()));
                self.left = self.known.iter().cloned().collect();
                return;
            };
            let claim = Claim::from(&*self.own.lock());
            let is_other = other.own.lock().member.peer_address == address && other.begun && !other.ended;
            if is_other {
                other.own.remember(claim.clone());
                self.ended = claim.yields_to(&Claim::from(&*other.own.lock()));
            } else if address == "member" {
                let (before, seen) = (self.known.len(), member.remember(claim));
                self.known.extend(seen);
                if self.known.len() > before {
                    self.left.clear();
                    return;
                }
            }
            if !self.ended && self.left.is_empty() {
                self.own.try_to_run(&self.greeted_by);
            }
        }
    }

    #[test]
    fn of_two_processes_with_one_identity_exactly_one_runs() {
        for moved in [true, false] {
            for order in 0_u32..1 << 14 {
                let (member, mut one, mut other) =
                    (GreetingState::new(hello(9)), Start::new(1, false), Start::new(2, moved));
                member.lock().member.raft_id = RaftId(9);
                // First this order of steps, and then both processes to their ends.
                for turn in (0..14).map(|bit| (order >> bit) & 1 == 0).chain((0..60).map(|turn| turn % 30 < 15)) {
                    if turn {
                        one.step(&other, &member)
                    } else {
                        other.step(&one, &member)
                    }
                    assert!(!(one.runs() && other.runs()), "{order:b}");
                }
                assert!(one.runs() != other.runs() && (one.ended || other.ended), "{order:b}");
            }
        }
    }
}
