//! Asks the control leader to finalize an upgrade.

use super::client::ControlClient;
use crate::limits::LEADER_SEARCH_MS;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::FinalizeUpgradeResponse;
use phoenixmldb_proto::internal::{ControlFinalizeUpgradeRequest, ControlFinalizeUpgradeResponse};
use phoenixmldb_types::boxed;
use std::time::Duration;

impl ControlClient {
    #[boxed]
    pub async fn finalize_upgrade(&self) -> Result<FinalizeUpgradeResponse, PublicError> {
        let (cluster_id, incarnation) = self.cluster();
        let request = &ControlFinalizeUpgradeRequest { cluster_id, incarnation };
        // The leader waits until every node has the new map, which takes longer than other calls.
        let limit = Duration::from_millis(LEADER_SEARCH_MS);
        let answer = self
            .ask_within(2 * limit, limit, |mut client| async move { client.finalize_upgrade(request.clone()).await });
        let ControlFinalizeUpgradeResponse { finalized, generation } = answer.await?;
        Ok(FinalizeUpgradeResponse { finalized, generation })
    }
}
