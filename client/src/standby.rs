//! Sets up a standby cluster, and moves the role of the primary. `ClusterSnapshot::standby` reports the result.

use crate::{Client, ClientError};
use phoenixmldb_proto::v1::standby_service_client::StandbyServiceClient;
use phoenixmldb_proto::v1::{
    FollowPrimaryRequest, FollowPrimaryResponse, PromoteStandbyRequest, RemoveStandbyRequest, SwitchOverRequest,
};

impl Client {
    /// Makes this cluster the standby of another. Errors: `REFUSED` if the two do not fit; nothing has changed then.
    pub async fn follow_primary(&self, request: FollowPrimaryRequest) -> Result<FollowPrimaryResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(request.clone());
            async move { Ok(StandbyServiceClient::new(channel).follow_primary(request).await?.into_inner()) }
        })
        .await
    }

    /// Begins to swap the roles of this cluster and the other one, without loss.
    pub async fn switch_over(&self) -> Result<(), ClientError> {
        // A repetition that arrives after the switchover would reverse it.
        self.run_once(None, |channel| {
            let request = self.signed(SwitchOverRequest {});
            async move { StandbyServiceClient::new(channel).switch_over(request).await.map(drop) }
        })
        .await
    }

    /// Begins to make this standby a primary, and returns the timestamp above which the former primary's commits are lost.
    pub async fn promote_standby(&self) -> Result<u64, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(PromoteStandbyRequest { accept_data_loss: true });
            async move { Ok(StandbyServiceClient::new(channel).promote_standby(request).await?.into_inner().timestamp) }
        })
        .await
    }

    /// Has this primary give up its standby.
    pub async fn remove_standby(&self) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.signed(RemoveStandbyRequest {});
            async move { StandbyServiceClient::new(channel).remove_standby(request).await.map(drop) }
        })
        .await
    }
}
