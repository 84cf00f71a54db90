//! Makes sure that no other process has the identity of this disk: before this process takes part in Raft, and as long
//! as it runs.
//!
//! `forming/duplicate.rs` decides which of two such processes has to end.

use crate::error::StartError;
use crate::forming::decide::incarnation_conflict;
use crate::forming::duplicate::{Claim, GreetingRound};
use crate::forming::greeting::{hello_from_wire, hello_to_wire};
use crate::greet::{Unanswered, hello_each, hello_with};
use crate::limits::{HELLO_INTERVAL_MS, SEEN_ADDRESSES_MAX};
use crate::process::Process;
use phoenixmldb_controller::membership::{Member, Membership};
use phoenixmldb_controller::peers::PlainDialer;
use phoenixmldb_raft::ABANDONED;
use phoenixmldb_types::{Code, RaftId, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

impl Process {
    /// Greets the controllers, and every address where this identity was seen, until no other process can have it. From
    /// then on this process may take part in Raft. Error: another process has the identity and the better claim.
    pub(crate) async fn ensure_unique_identity(&self, membership: &Membership) -> Result<(), StartError> {
        let own_id = self.own.raft_id;
        let map = self.saved_map.get().cloned();
        let is_there = |voter: &&Member| !map.as_ref().is_some_and(|map| map.is_replaced(&voter.name, voter.raft_id));
        let voters = membership.voters.iter().filter(is_there).map(|voter| (voter.raft_id, voter.peer_address.clone()));
        let mut members: BTreeMap<RaftId, String> = voters.collect();
        if let Some(map) = map {
            let nodes = map.nodes.into_iter().filter(|node| node.controller || node.raft_id == own_id);
            members.extend(nodes.map(|node| (node.raft_id, node.peer_address)));
        }
        let home = members.remove(&own_id);
        let moved = home.as_ref().is_some_and(|home| *home != self.own.peer_address);
        self.greeting_state.lock().moved = moved;
        // The other process may answer at the address of this one.
        let given = self.config.peers.iter().chain(&self.config.bootstrap).chain([&self.own.peer_address]);
        let mut addresses: BTreeSet<String> = members.values().chain(&home).chain(given).cloned().collect();
        let members: BTreeSet<RaftId> = members.into_keys().collect();
        let begun = Instant::now();
        loop {
            let greeted_by = self.greeting_state.duplicates();
            addresses.extend(greeted_by.iter().map(|other| other.address.clone()));
            let (round, seen_at) = self.greet_all(&addresses).await?;
            let known = addresses.len();
            addresses.extend(seen_at.into_iter().take(SEEN_ADDRESSES_MAX));
            if addresses.len() > known {
                continue;
            }
            let waited_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
            if round.is_enough(&members, moved, waited_ms) && self.greeting_state.try_to_run(&greeted_by) {
                return Ok(());
            }
            self.readiness.set_waiting("looking for the other controllers");
            tokio::time::sleep(Duration::from_millis(HELLO_INTERVAL_MS)).await;
        }
    }

    /// Greets all addresses once. Returns also the addresses where others have seen this identity. Error: another
    /// process has it, and the better claim.
    async fn greet_all(&self, addresses: &BTreeSet<String>) -> Result<(GreetingRound, BTreeSet<String>), StartError> {
        let own = self.greeting_state.lock().clone();
        let greeting = hello_to_wire(&own);
        let (mut round, mut seen_at) = (GreetingRound::default(), BTreeSet::new());
        for answer in hello_each(addresses, &greeting).await {
            match answer.as_ref().map(hello_from_wire) {
                Ok(Ok(other)) if Claim::from(&own).yields_to(&Claim::from(&other)) => {
                    return Err(self.duplicate(Claim::from(&other)));
                }
                // This process itself, or a duplicate that has to end.
                Ok(Ok(other)) if other.member.raft_id == own.member.raft_id => {}
                Ok(Ok(other)) => {
                    round.answered.insert(other.member.raft_id);
                    round.one_runs |= other.running;
                    seen_at.extend(other.seen_at);
                }
                // A node of another cluster has the former address of a member now.
                Ok(Err(_)) => {}
                Err(unanswered) if unanswered.error.message == ABANDONED => {
                    return Err(StartError::Abandoned { name: self.own.name.clone() });
                }
                Err(unanswered) => {
                    round.one_hangs |= unanswered.is_reachable && unanswered.error.code == Code::ControlUnavailable;
                }
            }
        }
        Ok((round, seen_at))
    }

    pub(crate) fn duplicate(&self, other: Claim) -> StartError {
        StartError::Duplicate { name: self.own.name.to_string(), address: other.address }
    }

    /// Returns when this process has to end: a peer is too old or belongs to another incarnation of the cluster, or
    /// another process has its identity.
    #[boxed]
    pub async fn until_conflict(&self, membership: &Membership) -> StartError {
        tokio::select! {
            error = self.until_other_incarnation(membership) => error,
            error = self.until_outdated_peer(membership) => error,
            address = self.readiness.until_replaced() => {
                StartError::Duplicate { name: self.own.name.to_string(), address }
            }
        }
    }

    /// Returns when one of the configured peers belongs to another incarnation of this cluster: two nodes were
    /// initialised by mistake, and no restart changes that. Each peer is greeted until it has answered once.
    async fn until_other_incarnation(&self, membership: &Membership) -> StartError {
        let mut left: Vec<String> = self.config.peers.iter().chain(&self.config.bootstrap).cloned().collect();
        while !left.is_empty() {
            let greeting = hello_to_wire(&self.greeting_state.lock());
            let answers = hello_each(&left, &greeting).await;
            let mut silent = Vec::new();
            for (address, mut answer) in left.into_iter().zip(answers) {
                // Another incarnation has another CA. Only a cluster that admits nodes without a token believes it anyway.
                let is_distrusted = answer.as_ref().is_err_and(|unanswered| unanswered.error.code == Code::TlsRequired);
                if is_distrusted && self.saved_map.get().is_some_and(|map| map.security.admits_named_nodes) {
                    answer = hello_with(&PlainDialer, &address, greeting.clone()).await;
                }
                match answer.as_ref().map(hello_from_wire) {
                    Ok(Ok(other)) => {
                        if let Some(life) = other.incarnation.filter(|life| *life != membership.incarnation) {
                            return StartError::WrongCluster(incarnation_conflict(
                                (&self.own.name, &membership.incarnation),
                                (&other.member.name, &life),
                            ));
                        }
                        // The peer may have moved since the last cluster map.
                        if !is_distrusted {
                            self.addresses.learn(other.member.raft_id.0, &other.member.peer_address);
                        }
                    }
                    Err(Unanswered { error, .. }) if error.code == Code::WrongCluster => {
                        return StartError::WrongCluster(error.message.clone());
                    }
                    Ok(Err(_)) | Err(_) => silent.push(address),
                }
            }
            left = silent;
            tokio::time::sleep(Duration::from_millis(HELLO_INTERVAL_MS * 5)).await;
        }
        std::future::pending().await
    }
}
