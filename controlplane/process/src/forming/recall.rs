//! What a node does when a control leader says that it has the name of a member, but not that member's disk. Pure.
//!
//! The call is not authenticated, so it moves only a node that has nothing to lose: one that belongs to no cluster,
//! was given neither peers nor `init` or `join`, and has no users or certificate in its configuration. The leader must
//! name it correctly, and must match its `--cluster-id` if it has one.

use super::greeting::Hello;
use phoenixmldb_proto::internal::RecallRequest;
use phoenixmldb_types::ClusterId;
use phoenixmldb_types::intent::{
    BootstrapIntent, IDENTITY_LOST, INTENT_FORMAT, PEER_PORT_DEFAULT, join_command, peer_address, token_steps,
};
use phoenixmldb_types::limits::IDENTIFIER_BYTES_MAX;

/// A valid recall that is meant for this node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Recalled {
    /// What `join` would record for this node.
    pub intent: BootstrapIntent,
    pub incarnation: String,
    pub leader_address: String,
    cluster_id: ClusterId,
    is_replaced: bool,
    needs_token: bool,
}

/// Why a node cannot be the member whose name it has, and what to do about it.
#[must_use]
pub fn identity_lost(name: &str, cluster: &ClusterId) -> String {
    format!(
        "{IDENTITY_LOST}; {name} is a member of cluster {cluster} with a different disk; if that disk is lost: \
         phoenixmldb-cluster rebuild-node {name}; otherwise reattach it, or give this node another --node-id"
    )
}

impl Recalled {
    /// Returns `None` if the request is malformed or meant for another node, or if this node still has its disk.
    #[must_use]
    pub fn read(own: &Hello, request: RecallRequest) -> Option<Self> {
        let cluster_id = ClusterId::parse(&request.cluster_id).ok()?;
        let (leader_address, _) = peer_address(&request.leader_address, PEER_PORT_DEFAULT).ok()?;
        let is_meant = own.member.name.as_str() == request.node
            && own.cluster_id.as_ref().is_none_or(|known| *known == cluster_id)
            && own.incarnation.as_ref().is_none_or(|known| *known == request.incarnation);
        if !is_meant || own.member.raft_id.0 == request.raft_id || request.zone.len() > IDENTIFIER_BYTES_MAX {
            return None;
        }
        let intent = BootstrapIntent {
            format: INTENT_FORMAT,
            node_id: own.member.name.clone(),
            cluster_id: Some(cluster_id.clone()),
            peers: Vec::new(),
            bootstrap_peer: Some(leader_address.clone()),
            as_controller: false,
            zone: request.zone,
            shard_count: None,
            replication_factor: None,
        };
        Some(Self {
            intent,
            incarnation: request.incarnation,
            leader_address,
            cluster_id,
            is_replaced: request.is_replaced,
            needs_token: request.needs_token,
        })
    }

    /// What an operator has to do before the node can join. `None`: it may join now.
    #[must_use]
    pub fn obstacle(&self, has_credentials: bool) -> Option<String> {
        let name = self.intent.node_id.as_str();
        let join = if self.needs_token {
            Some(token_steps(name, &self.leader_address))
        } else if has_credentials {
            Some(format!("on this host: {}", join_command(name, &self.leader_address)))
        } else {
            None
        };
        match (self.is_replaced, join) {
            (false, None) => Some(identity_lost(name, &self.cluster_id)),
            (false, Some(join)) => {
                Some(format!("{}. After rebuild-node, {join}", identity_lost(name, &self.cluster_id)))
            }
            (true, join) => {
                join.map(|join| format!("cluster {} is waiting to rebuild {name}; {join}", self.cluster_id))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_controller::membership::Member;
    use phoenixmldb_types::{NodeName, RaftId};

    fn emptied() -> Hello {
        let name = NodeName::parse("node3").unwrap();
        Hello {
            member: Member { name, raft_id: RaftId(33), peer_address: "node3:5433".into(), data: true },
            boot_id: 1,
            controller: true,
            cluster_id: None,
            incarnation: None,
            peers: Vec::new(),
            voters: Vec::new(),
            settings: None,
            running: false,
            moved: false,
            seen_at: Vec::new(),
        }
    }

    fn request() -> RecallRequest {
        RecallRequest {
            cluster_id: "c".into(),
            incarnation: "life".into(),
            node: "node3".into(),
            raft_id: 3,
            zone: "b".into(),
            leader_address: "node1:5433".into(),
            is_replaced: true,
            needs_token: false,
        }
    }

    #[test]
    fn a_recall_for_another_node_or_cluster_is_ignored() {
        let recalled = Recalled::read(&emptied(), request()).unwrap();
        assert_eq!(recalled.intent.zone, "b", "the node keeps the zone that was recorded on its lost disk");
        for other in [
            RecallRequest { node: "node4".into(), ..request() },
            RecallRequest { raft_id: 33, ..request() },
            RecallRequest { cluster_id: String::new(), ..request() },
            RecallRequest { leader_address: "a b".into(), ..request() },
            RecallRequest { zone: "z".repeat(IDENTIFIER_BYTES_MAX + 1), ..request() },
        ] {
            assert_eq!(Recalled::read(&emptied(), other), None);
        }
        for stranger in [
            Hello { cluster_id: Some(ClusterId::parse("other").unwrap()), ..emptied() },
            Hello { incarnation: Some("another life".into()), ..emptied() },
        ] {
            assert_eq!(Recalled::read(&stranger, request()), None);
        }
    }

    #[test]
    fn a_recalled_node_names_every_step_that_is_left() {
        let steps = ["identity lost: run rebuild-node", "token --for node3", "join --node-id node3"];
        for (is_replaced, needs_token, has_credentials, expected) in [
            (false, false, false, [true, false, false]),
            (false, true, false, [true, true, true]),
            (false, false, true, [true, false, true]),
            (true, true, false, [false, true, true]),
            (true, false, true, [false, false, true]),
        ] {
            let recalled = Recalled::read(&emptied(), RecallRequest { is_replaced, needs_token, ..request() }).unwrap();
            let text = recalled.obstacle(has_credentials).unwrap();
            assert_eq!(steps.map(|step| text.contains(step)), expected, "{text}");
        }
        assert_eq!(Recalled::read(&emptied(), request()).unwrap().obstacle(false), None);
    }
}
