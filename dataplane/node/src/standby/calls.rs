//! The two calls that a node makes to the other cluster.

use crate::replicas::Replicas;
use phoenixmldb_proto::PublicError;
use phoenixmldb_shard::standby::ExportRequest;
use phoenixmldb_types::site::Remote;
use phoenixmldb_types::site_calls::{Checkpoint, PeerCall, PeerRequest};
use phoenixmldb_types::{ClusterMap, Code};

impl Replicas {
    /// `own` is how the other cluster can reach this one, as far as an operator has said so.
    pub(crate) async fn call_site(
        &self,
        map: &ClusterMap,
        remote: &Remote,
        own_addresses: &[String],
        call: PeerCall,
    ) -> Result<Checkpoint, PublicError> {
        // Two clusters whose certificates an outside CA issues usually have the same one.
        let from = Remote { addresses: own_addresses.to_vec(), ca: remote.ca.clone(), ..map.as_remote() };
        let unreadable = |error: serde_json::Error| {
            PublicError::new(Code::Unsupported, format!("the response of the other cluster cannot be read: {error}"))
                .help("upgrade this cluster to the release of the other one")
        };
        let body = serde_json::to_vec(&PeerRequest { from, call }).map_err(unreadable)?;
        serde_json::from_slice(&self.sites.call(map, remote, body, None).await?).map_err(unreadable)
    }

    pub(super) async fn ask_for_export(
        &self,
        map: &ClusterMap,
        shard: u32,
        request: &ExportRequest,
    ) -> Result<Vec<u8>, PublicError> {
        let not_standby = || PublicError::new(Code::Overloaded, "this node has not learned of its primary yet");
        let standby = map.site.standby.as_ref().ok_or_else(not_standby)?;
        self.sites.call(map, &standby.primary, request.to_bytes(), Some(shard)).await
    }
}
