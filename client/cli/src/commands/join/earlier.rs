//! Finds an earlier `join` on the same folder. Asked for the same again, `join` succeeds, so that it can stand before
//! every start of a node in a script. Asked for something else, it is refused.

use phoenixmldb_client::Code;
use phoenixmldb_client::peer::{PeerError, greet};
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FILE};
use phoenixmldb_types::{ClusterId, NodeName};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::Path;

/// The part that matters here of `membership.json`, which a node writes when it has joined a cluster.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Membership {
    cluster_id: ClusterId,
    #[serde(default)]
    wants_vote: bool,
}

/// The part that matters here of `node.json`, which a node writes at its first start.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    node_id: NodeName,
}

fn read<T: DeserializeOwned>(folder: &Path, name: &str) -> Option<T> {
    serde_json::from_str(&fs_err::read_to_string(folder.join(name)).ok()?).ok()
}

pub(super) struct Earlier {
    pub(super) intent: BootstrapIntent,
    /// Whether the node has joined the cluster since.
    pub(super) is_member: bool,
}

/// Finds an earlier `join` that wanted the same, through the member at `address`. `None`: the folder is new, or was
/// used for something else.
///
/// Error: the member belongs to another cluster.
pub(super) async fn find(folder: &Path, wanted: &BootstrapIntent, address: &str) -> Result<Option<Earlier>, PeerError> {
    let recorded: Option<BootstrapIntent> = read(folder, INTENT_FILE);
    let membership: Option<Membership> = read(folder, "membership.json");
    // A server that waits for `init` or `join` has written `node.json` already, so that file alone proves no join.
    if recorded.is_none() && membership.is_none() {
        return Ok(None);
    }
    let identity: Option<Identity> = read(folder, "node.json");
    let owner = identity.map(|identity| identity.node_id).or_else(|| Some(recorded.as_ref()?.node_id.clone()));
    if owner.as_ref() != Some(&wanted.node_id) {
        return Ok(None);
    }
    let is_member = membership.is_some();
    let wants_vote = membership.as_ref().is_some_and(|known| known.wants_vote);
    let cluster_id = membership.map(|known| known.cluster_id).or_else(|| recorded.as_ref()?.cluster_id.clone());
    let intent = recorded.unwrap_or_else(|| BootstrapIntent { as_controller: wants_vote, ..wanted.clone() });
    let same_cluster = wanted.cluster_id.is_none() || cluster_id.is_none() || wanted.cluster_id == cluster_id;
    // A node that is a member joins no more, so that the peer does not matter.
    let same_peer = is_member || intent.bootstrap_peer.as_deref() == Some(address);
    let same_role = wanted.as_controller == intent.as_controller && wanted.zone == intent.zone;
    if !(same_cluster && same_peer && same_role && intent.bootstrap_peer.is_some()) {
        return Ok(None);
    }
    match greet(address, cluster_id.as_ref()).await {
        Err(PeerError::Refused(refusal)) if refusal.code == Code::WrongCluster => Err(PeerError::Refused(refusal)),
        // The peer need not run: everything is recorded.
        Ok(_) | Err(_) => Ok(Some(Earlier { intent: BootstrapIntent { cluster_id, ..intent }, is_member })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_folder_of_a_waiting_server_has_no_earlier_join() {
        let folder = tempfile::tempdir().unwrap();
        fs_err::write(folder.path().join("node.json"), r#"{"format":1,"nodeId":"node4","raftId":7}"#).unwrap();
        let address = "127.0.0.1:1";
        let wanted = BootstrapIntent {
            format: phoenixmldb_types::intent::INTENT_FORMAT,
            node_id: NodeName::parse("node4").unwrap(),
            cluster_id: None,
            peers: Vec::new(),
            bootstrap_peer: Some(address.to_owned()),
            as_controller: false,
            zone: String::new(),
            shard_count: None,
            replication_factor: None,
        };
        assert!(matches!(find(folder.path(), &wanted, address).await, Ok(None)));
    }
}
