//! What a node says of itself when it greets another one, and how that is sent.

use bytes::Bytes;
use phoenixmldb_controller::membership::Member;
use phoenixmldb_proto::internal::{Greeting, NodeDescription};
use phoenixmldb_types::{ClusterId, GENERATION, NodeName, RaftId, Settings};

#[derive(Clone, PartialEq, Debug)]
pub struct Hello {
    pub member: Member,
    /// A random number of the process, because two processes may have the identity of one disk.
    pub boot_id: u64,
    /// The node has the controller role.
    pub controller: bool,
    /// The cluster that the node belongs to, or wants to join.
    pub cluster_id: Option<ClusterId>,
    /// The incarnation of its cluster; `None` as long as it belongs to none.
    pub incarnation: Option<String>,
    /// The peers that the node was started with, without itself. Empty if it joins a cluster.
    pub peers: Vec<String>,
    /// The first voters of its cluster, once they are known.
    pub voters: Vec<Member>,
    /// The settings of its cluster, or those that it was started with as long as there is none. `None` from `join`.
    pub settings: Option<Settings>,
    /// The process takes part in Raft.
    pub running: bool,
    /// Its cluster last knew the node at another address.
    pub moved: bool,
    /// Only in an answer: addresses of other processes that have the identity of the node which greets.
    pub seen_at: Vec<String>,
}

#[must_use]
pub fn describe(member: &Member, controller: bool) -> NodeDescription {
    NodeDescription {
        name: member.name.to_string(),
        raft_id: member.raft_id.0,
        peer_address: member.peer_address.clone(),
        controller,
        data: member.data,
        ..NodeDescription::default()
    }
}

fn member(node: &NodeDescription) -> Result<Member, String> {
    Ok(Member {
        name: NodeName::parse(&node.name).map_err(|error| error.to_string())?,
        raft_id: RaftId(node.raft_id),
        peer_address: node.peer_address.clone(),
        data: node.data,
    })
}

#[must_use]
pub fn hello_to_wire(hello: &Hello) -> Greeting {
    Greeting {
        cluster_id: hello.cluster_id.as_ref().map(ToString::to_string).unwrap_or_default(),
        incarnation: hello.incarnation.clone().unwrap_or_default(),
        sender: Some(NodeDescription {
            boot_id: hello.boot_id,
            generation: GENERATION,
            ..describe(&hello.member, hello.controller)
        }),
        peers: hello.peers.clone(),
        voters: hello.voters.iter().map(|voter| describe(voter, true)).collect(),
        settings: hello.settings.as_ref().map(settings_to_wire).unwrap_or_default(),
        running: hello.running,
        moved: hello.moved,
        seen_at: hello.seen_at.clone(),
        ..Greeting::default()
    }
}

/// Settings are plain numbers, so that writing them cannot fail.
fn settings_to_wire(settings: &Settings) -> Bytes {
    serde_json::to_vec(settings).unwrap_or_default().into()
}

/// Reads a greeting. Error: the part that breaks its rule.
pub fn hello_from_wire(greeting: &Greeting) -> Result<Hello, String> {
    let sender = greeting.sender.as_ref().ok_or_else(|| "a greeting without a sender".to_owned())?;
    let cluster_id = if greeting.cluster_id.is_empty() {
        None
    } else {
        Some(ClusterId::parse(&greeting.cluster_id).map_err(|error| error.to_string())?)
    };
    Ok(Hello {
        member: member(sender)?,
        boot_id: sender.boot_id,
        controller: sender.controller,
        cluster_id,
        incarnation: Some(greeting.incarnation.clone()).filter(|life| !life.is_empty()),
        peers: greeting.peers.clone(),
        voters: greeting.voters.iter().map(member).collect::<Result<_, _>>()?,
        settings: match &greeting.settings[..] {
            [] => None,
            json => Some(serde_json::from_slice(json).map_err(|error| format!("settings: {error}"))?),
        },
        running: greeting.running,
        moved: greeting.moved,
        seen_at: greeting.seen_at.clone(),
    })
}
