//! Who this node is, as the control service tells and checks it: greetings, and the cluster that callers mean.

use crate::forming::decide::incarnation_conflict;
use crate::forming::duplicate::Claim;
use crate::forming::greeting::{Hello, describe, hello_from_wire, hello_to_wire};
use crate::forming::greeting_state::GreetingState;
use crate::security::member_hosts::MemberHosts;
use crate::security::signer::Signer;
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::Greeting;
use phoenixmldb_types::{ClusterMap, Code};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;
use tonic::Status;

/// Counts refused calls from other clusters. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Rejections(Arc<AtomicU64>);

impl Rejections {
    #[must_use]
    pub(crate) fn total(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts a call, and returns its error.
    fn refuse(&self, message: String) -> Status {
        self.0.fetch_add(1, Ordering::Relaxed);
        PublicError::new(Code::WrongCluster, message).into()
    }
}

pub(crate) struct NodeIdentity {
    pub(super) own: GreetingState,
    rejections: Rejections,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    /// `None` until the node belongs to a cluster.
    signer: Option<Signer>,
    pub(super) members: Arc<MemberHosts>,
    /// The last log line about a node that could not be reached: such nodes try to register again and again.
    pub(super) unreachable: Mutex<String>,
}

impl NodeIdentity {
    /// For a node without a cluster.
    #[must_use]
    pub(crate) fn forming(own: GreetingState, rejections: Rejections) -> Self {
        Self {
            own,
            rejections,
            map: watch::channel(None).1,
            signer: None,
            members: Arc::default(),
            unreachable: Mutex::default(),
        }
    }

    #[must_use]
    pub(crate) fn of_member(
        self,
        signer: Signer,
        members: Arc<MemberHosts>,
        map: watch::Receiver<Option<Arc<ClusterMap>>>,
    ) -> Self {
        Self { map, signer: Some(signer), members, ..self }
    }

    /// The authorities for certificates, of which a controller has the keys.
    pub(super) fn signer(&self) -> Result<&Signer, PublicError> {
        self.signer
            .as_ref()
            .ok_or_else(|| PublicError::new(Code::NotLeader, "this node does not belong to a cluster yet"))
    }

    /// The greeting of this node, with the settings and the addresses of voters that the cluster map has now.
    pub(super) fn own_greeting(&self) -> Hello {
        let mut own = self.own.lock().clone();
        if let Some(map) = self.map.borrow().as_ref() {
            own.settings = Some(map.settings.clone());
            // A first voter whose disk is gone may come back with another one.
            own.voters.retain(|voter| !map.is_replaced(&voter.name, voter.raft_id));
            for voter in &mut own.voters {
                if let Some(node) = map.nodes.iter().find(|node| node.raft_id == voter.raft_id) {
                    voter.peer_address.clone_from(&node.peer_address);
                }
            }
        }
        own
    }

    /// The answer to a node that greets. It has the addresses where the identity of that node was seen before.
    fn answer_node(&self, other: &Hello) -> Hello {
        let mut seen_at = self.own.remember(Claim::from(other));
        // Read the state only now: a process with the identity of this one has to learn whether this one runs.
        let mut own = self.own_greeting();
        if Claim::from(other).is_duplicate_of(&Claim::from(&own)) {
            let (name, address) = (&own.member.name, &other.member.peer_address);
            tracing::warn!(
                "another process at {address} has the identity of {name}: it was started from a copy of the data \
                 directory"
            );
        }
        let map = self.map.borrow();
        let known = map.iter().flat_map(|map| &map.nodes).find(|node| node.raft_id == other.member.raft_id);
        seen_at.extend(known.map(|node| node.peer_address.clone()).filter(|known| *known != other.member.peer_address));
        own.seen_at = seen_at;
        own
    }

    pub(super) fn check_own_cluster(&self, cluster_id: &str, incarnation: &str) -> Result<(), Status> {
        let (known, life) = {
            let own = self.own.lock();
            (own.cluster_id.as_ref().map(ToString::to_string).unwrap_or_default(), own.incarnation.clone())
        };
        let Some(life) = life else {
            return Err(PublicError::new(Code::NotLeader, "this node does not belong to a cluster yet").into());
        };
        if known != cluster_id {
            let message = format!("cluster id mismatch: the peer has {known:?}, the request has {cluster_id:?}");
            return Err(self.rejections.refuse(message));
        }
        if !incarnation.is_empty() && incarnation != life {
            let message = format!("two different incarnations ({life}, {incarnation})");
            return Err(self.rejections.refuse(message));
        }
        Ok(())
    }

    pub(super) fn answer_greeting(&self, mut greeting: Greeting) -> Result<Greeting, Status> {
        let is_node = greeting.sender.is_some();
        let own = self.own_greeting();
        // `join` asks before there is a node, so that its greeting has no sender.
        greeting.sender.get_or_insert_with(|| describe(&own.member, false));
        let other =
            hello_from_wire(&greeting).map_err(|error| PublicError::new(Code::InvalidArgument, error.to_string()))?;
        if let (Some(mine), Some(theirs)) = (&own.cluster_id, &other.cluster_id)
            && mine != theirs
        {
            let message =
                format!("cluster id mismatch: the peer has {:?}, the request has {:?}", mine.as_str(), theirs.as_str());
            return Err(self.rejections.refuse(message));
        }
        if let (Some(mine), Some(theirs)) = (&own.incarnation, &other.incarnation)
            && mine != theirs
        {
            let message = incarnation_conflict((&own.member.name, mine), (&other.member.name, theirs));
            return Err(self.rejections.refuse(message));
        }
        if is_node && self.map.borrow().as_ref().is_some_and(|map| map.shards.abandoned.contains(&other.member.raft_id))
        {
            return Err(PublicError::new(Code::IdentityMismatch, phoenixmldb_raft::ABANDONED).into());
        }
        let answer = if is_node { self.answer_node(&other) } else { own };
        let wanted_key = self.own.wanted_key().into();
        Ok(Greeting { wanted_key, ..hello_to_wire(&answer) })
    }
}
