//! Finds the cluster of a node: that of its folder, or the one that its peers belong to or form together with it.
//!
//! The node greets its peers again and again, and `forming/decide.rs` decides from their answers. A node that has no
//! peers waits for `init`, for `join`, or for a control leader to recall it (`forming/recall.rs`).

use crate::error::StartError;
use crate::forming::decide::{PeerAnswers, Peers, Step, decide, enter};
use crate::forming::duplicate::Claim;
use crate::forming::greeting::{Hello, hello_from_wire, hello_to_wire};
use crate::forming::recall::Recalled;
use crate::greet::{Unanswered, hello, hello_each};
use crate::limits::{FORMING_STEADY_MS, HELLO_INTERVAL_MS, RECALL_VALID_MS, SHARED_NAME_VOTES_MAX};
use crate::process::{Process, apply_intent};
use crate::readiness::NOT_INITIALISED;
use phoenixmldb_controller::membership::Membership;
use phoenixmldb_proto::internal::Greeting;
use phoenixmldb_raft::peer_connection::dialer;
use phoenixmldb_types::intent::INTENT_FILE;
use phoenixmldb_types::{ClusterId, Code, boxed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::Instant;

/// What is kept from one round of greetings to the next.
struct Search {
    /// Why peers do not answer, by address, as it was logged.
    silent: BTreeMap<String, String>,
    /// The addresses behind the list of peers, and when they last changed.
    peers: Vec<String>,
    since: Instant,
    /// An entry of the list stands for several nodes.
    shares_name: bool,
    /// The last recall by a control leader, and when it arrived.
    recalled: Option<(Recalled, Instant)>,
}

/// All addresses of a peer's name if it has several IPv4 or several IPv6 addresses, because it may stand for several
/// nodes. Otherwise the name itself.
async fn addresses_of(peer: &str) -> Vec<String> {
    let found: BTreeSet<SocketAddr> = dialer().resolve(peer).await.into_iter().collect();
    let ipv4 = found.iter().filter(|address| address.is_ipv4()).count();
    if ipv4 > 1 || found.len() - ipv4 > 1 {
        found.iter().map(ToString::to_string).collect()
    } else {
        vec![peer.to_owned()]
    }
}

/// Greets all addresses of a peer.
async fn greet(peer: &str, greeting: &Greeting) -> Vec<(String, Result<Greeting, Unanswered>)> {
    let addresses = addresses_of(peer).await;
    let answers = hello_each(&addresses, greeting).await;
    addresses.into_iter().zip(answers).collect()
}

impl Process {
    /// Returns the cluster of this folder, or greets the peers until there is one. Errors: the node and its peers can
    /// never form a cluster; another process has the identity of this disk.
    #[boxed]
    pub async fn find_cluster(&mut self) -> Result<Membership, StartError> {
        if let Some(known) = self.dir.read::<Membership>("membership.json")? {
            if let Some(given) = &self.config.cluster_id
                && *given != known.cluster_id
            {
                let text = format!(
                    "this data directory belongs to cluster {:?}, not {:?}",
                    known.cluster_id.as_str(),
                    given.as_str()
                );
                return Err(StartError::WrongCluster(text));
            }
            self.publish_membership(&known);
            self.resolve_shared_names().await;
            self.ensure_unique_identity(&known).await?;
            self.check_upgrade_window(&known).await?;
            return Ok(known);
        }
        let mut search = Search {
            silent: BTreeMap::new(),
            peers: Vec::new(),
            since: Instant::now(),
            shares_name: false,
            recalled: None,
        };
        loop {
            // Somebody may run `init` or `join` while the node waits.
            self.adopt_intent()?;
            self.greeting_state.set_needs_join(!self.prepared && self.has_credentials());
            let step =
                if self.prepared { self.next_step(&mut search).await? } else { self.await_recall(&mut search).await? };
            match step {
                Step::Vote(mut membership) | Step::Join(mut membership) => {
                    // A node that shares a name with the first voters was meant to be one of them, and was only found
                    // too late.
                    let is_late = search.shares_name && membership.voters.len() < SHARED_NAME_VOTES_MAX;
                    membership.wants_vote = !membership.is_first_voter(self.own.raft_id)
                        && (self.wants_vote()? || (is_late && self.config.controller));
                    self.dir.write("membership.json", &membership)?;
                    self.publish_membership(&membership);
                    tracing::info!(
                        cluster = %membership.cluster_id,
                        "member of cluster {}, incarnation {}",
                        membership.cluster_id,
                        membership.incarnation
                    );
                    self.resolve_shared_names().await;
                    self.ensure_unique_identity(&membership).await?;
                    self.check_upgrade_window(&membership).await?;
                    return Ok(membership);
                }
                Step::Wait(reason) => self.readiness.set_waiting(reason),
                // The process stays up and shows the reason, because only an operator can help.
                Step::IdentityLost(reason) => self.readiness.set_refused(reason),
                Step::WrongCluster(reason) => return Err(StartError::WrongCluster(reason)),
            }
            tokio::time::sleep(Duration::from_millis(HELLO_INTERVAL_MS)).await;
        }
    }

    /// Applies what `init` or `join` has recorded, if the node knows of no cluster yet.
    fn adopt_intent(&mut self) -> Result<(), StartError> {
        if self.prepared || !apply_intent(&mut self.config, &self.dir)? {
            return Ok(());
        }
        self.prepared = true;
        self.security.members.add(self.config.peers.iter().chain(&self.config.bootstrap));
        self.readiness.clear_refused();
        let mut own = self.greeting_state.lock();
        own.cluster_id.clone_from(&self.config.cluster_id);
        own.peers.clone_from(&self.config.peers);
        own.settings = Some(self.config.settings.clone());
        self.readiness.set_cluster_id(own.cluster_id.as_ref().map(ToString::to_string));
        Ok(())
    }

    /// Whether joining the wrong cluster would hand it users, or a certificate that clients trust.
    fn has_credentials(&self) -> bool {
        self.config.access.is_some() || self.config.tls.certificate.is_some()
    }

    /// The step of a node that knows of no cluster. If a control leader has invited it and confirms that in a greeting,
    /// the node records the same intent as `join` would.
    async fn await_recall(&mut self, search: &mut Search) -> Result<Step, StartError> {
        if let Some(recalled) = self.greeting_state.take_recall() {
            search.recalled = Some((recalled, Instant::now()));
        }
        let valid = search.recalled.as_ref().filter(|(_, at)| at.elapsed() < Duration::from_millis(RECALL_VALID_MS));
        let Some((recalled, _)) = valid else {
            self.readiness.clear_refused();
            return Ok(Step::Wait(NOT_INITIALISED.to_owned()));
        };
        if let Some(obstacle) = recalled.obstacle(self.has_credentials()) {
            return Ok(Step::IdentityLost(obstacle));
        }
        self.readiness.clear_refused();
        let waiting = Step::Wait(format!("rejoining through {}", recalled.leader_address));
        let own = self.greeting_state.lock().clone();
        let answer = hello(&recalled.leader_address, hello_to_wire(&own)).await;
        let Some(leader) = answer.ok().and_then(|answer| hello_from_wire(&answer).ok()) else { return Ok(waiting) };
        let is_caller = leader.cluster_id == recalled.intent.cluster_id
            && leader.incarnation.as_ref() == Some(&recalled.incarnation);
        let step = enter(&own, &leader);
        // An operator may have run `init` or `join` during the greeting, and that takes precedence.
        if !is_caller || !matches!(step, Step::Join(_)) || self.dir.path().join(INTENT_FILE).exists() {
            return Ok(waiting);
        }
        self.dir.write(INTENT_FILE, &recalled.intent)?;
        self.adopt_intent()?;
        Ok(step)
    }

    /// Whether a node that joins is to get a vote in the control group: it joined with `--as-controller`, or has no
    /// other role. Error: it joined with `--as-controller` and is started without the controller role.
    fn wants_vote(&self) -> Result<bool, StartError> {
        let joined_as_one = self.dir.intent()?.is_some_and(|intent| intent.as_controller);
        if joined_as_one && !self.config.controller {
            return Err(StartError::NoController);
        }
        Ok(joined_as_one || (self.config.controller && !self.config.data_role))
    }

    /// Adds the cluster to the greeting of this node and to its responses to clients, so that others learn of it.
    fn publish_membership(&self, membership: &Membership) {
        self.client_port.set_incarnation(&membership.incarnation);
        if !self.has_formed() {
            self.security.members.add(membership.voters.iter().map(|voter| &voter.peer_address));
        }
        let mut own = self.greeting_state.lock();
        own.cluster_id = Some(membership.cluster_id.clone());
        own.incarnation = Some(membership.incarnation.clone());
        own.voters.clone_from(&membership.voters);
        if membership.settings.is_some() {
            own.settings.clone_from(&membership.settings);
        }
    }

    /// Greets all peers once, and decides. Error: the node and its peers can never form a cluster.
    async fn next_step(&self, search: &mut Search) -> Result<Step, StartError> {
        let mut peers = self.greet_peers(&self.config.peers, &mut search.silent).await?;
        let members = self.greet_peers(&self.config.bootstrap, &mut search.silent).await?;
        if let Some(itself) = members.only_self.first() {
            return Err(StartError::WrongCluster(format!(
                "{itself} is this node itself; join through an existing member"
            )));
        }
        if search.peers != peers.addresses {
            (search.peers, search.since) = (peers.addresses.clone(), Instant::now());
        }
        search.shares_name = peers.shares_name;
        let own = {
            let mut own = self.greeting_state.lock();
            own.peers.clone_from(&peers.addresses);
            own.clone()
        };
        if self.config.bootstrap.is_empty()
            && let Some(step) = peers.nobody_else()
        {
            return Ok(step);
        }
        peers.heard.extend(members.heard);
        let default = ClusterId::parse("default").expect("a checked name");
        let step = decide(&own, &self.config.bootstrap, &peers.heard, &default);
        let is_settled = !peers.shares_name || search.since.elapsed() >= Duration::from_millis(FORMING_STEADY_MS);
        Ok(match step {
            Step::Vote(membership) if membership.founder && !is_settled => Step::Wait(format!(
                "forming: the name in --peers resolves to {} nodes; waiting briefly for more",
                membership.voters.len()
            )),
            step => step,
        })
    }

    /// Greets all nodes behind a list at the same time. Errors: one refuses for good, or has another name than the
    /// configuration says.
    async fn greet_peers(&self, given: &[String], silent: &mut BTreeMap<String, String>) -> Result<Peers, StartError> {
        let greeting = hello_to_wire(&self.greeting_state.lock());
        let answers = futures::future::join_all(given.iter().map(|peer| greet(peer, &greeting))).await;
        let mut asked: Vec<PeerAnswers> = Vec::new();
        for (peer, answers) in given.iter().zip(answers) {
            let mut heard = Vec::new();
            for (address, answer) in answers {
                let answer = self.read_answer(&address, answer, silent)?;
                heard.push((address, answer));
            }
            asked.push((peer.clone(), heard));
        }
        let peers = Peers::from_answers(asked, self.own.raft_id);
        for (address, other) in &peers.heard {
            self.check_name(address, other)?;
        }
        Ok(peers)
    }

    /// Reads the answer of a peer. `None`: it has not answered, and `silent` remembers why. Errors: the peer refuses
    /// for good, or is another process with the identity of this one and the better claim.
    fn read_answer(
        &self,
        address: &str,
        answer: Result<Greeting, Unanswered>,
        silent: &mut BTreeMap<String, String>,
    ) -> Result<Option<Hello>, StartError> {
        let error = match answer.as_ref().map(hello_from_wire) {
            Ok(Ok(other)) => {
                let (own, claim) = (Claim::from(&*self.greeting_state.lock()), Claim::from(&other));
                if own.yields_to(&claim) {
                    return Err(self.duplicate(claim));
                }
                // A duplicate with the worse claim ends as soon as it notices this process.
                return Ok((!own.is_duplicate_of(&claim)).then_some(other));
            }
            Ok(Err(rule)) => {
                tracing::warn!(%address, %rule, "cannot decode a greeting");
                return Ok(None);
            }
            Err(unanswered) => &unanswered.error,
        };
        if error.code == Code::WrongCluster {
            return Err(StartError::WrongCluster(error.message.clone()));
        }
        if matches!(error.code, Code::Unsupported | Code::Forming | Code::NotInitialised) {
            let text = format!("{address} is a client port; use the Raft port (5433)");
            return Err(StartError::WrongCluster(text));
        }
        if error.code == Code::TlsRequired {
            // Only an operator can give this node a token.
            self.readiness.set_refused(format!("{}; {}", error.message, error.help));
        }
        if silent.get(address) != Some(&error.message) {
            tracing::info!("{address} is not responding: {}", error.message);
            silent.insert(address.to_owned(), error.message.clone());
        }
        Ok(None)
    }

    /// Adds the addresses behind names that stand for several nodes, because each of them may be needed to find the
    /// other nodes later.
    async fn resolve_shared_names(&mut self) {
        let found = futures::future::join_all(self.config.peers.iter().map(|peer| addresses_of(peer))).await;
        let more = found.into_iter().filter(|addresses| addresses.len() > 1).flatten();
        self.config.peers.extend(more.collect::<BTreeSet<String>>());
    }

    /// Checks that a peer has the name that the configuration gives for its address.
    fn check_name(&self, address: &str, other: &Hello) -> Result<(), StartError> {
        match self.config.peer_ids.get(address) {
            Some(expected) if *expected != other.member.name => {
                let found = &other.member.name;
                Err(StartError::WrongCluster(format!(
                    "{address} identifies itself as {found}, but the configuration expects {expected}"
                )))
            }
            _ => Ok(()),
        }
    }
}
