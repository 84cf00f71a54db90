//! Answers the requests of a node's scrub. See [`crate::scrub`].

use super::Replicas;
use crate::error::failed;
use crate::limits::SCRUB_CALL_MS_MAX;
use bytes::Bytes;
use phoenixmldb_proto::internal::{ScrubRequest, ScrubResponse, ScrubStep};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::RaftGroup;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_types::GroupId;
use std::time::Duration;

impl Replicas {
    pub(crate) async fn scrub_step(&self, request: &ScrubRequest) -> Result<ScrubResponse, TransportError> {
        let group = self.groups.get(GroupId(request.group)).ok_or(TransportError::NoReplica)?;
        let shard = || group.id().as_shard().ok_or_else(|| failed(&"only shards are compared"));
        let mut response = ScrubResponse::default();
        match request.step() {
            ScrubStep::Mark => {
                shard()?;
                response.index = self.mark_comparison(&group).await?;
            }
            ScrubStep::Digest => {
                self.wait_for_entry(&group, request.index).await?;
                let rate = self.map().filter(|_| !request.is_urgent).map_or(0, |map| map.settings.scrub_bytes_per_s);
                let digest = self.scrub.views.digest(shard()?, request.index, self.scrub.throttle.pace(rate)).await;
                let digest = digest.map_err(TransportError::Failed)?;
                response.hash = digest.hash;
                response.keys = digest.keys;
            }
            ScrubStep::Vouch => self.vouch(&group, request.index).await?,
            ScrubStep::Suspect => {
                self.scrub.suspects.lock().insert(shard()?.0);
            }
            ScrubStep::Unspecified => return Err(failed(&"unknown step of the scrub")),
        }
        Ok(response)
    }

    async fn mark_comparison(&self, group: &RaftGroup) -> Result<u64, TransportError> {
        let token = group.leadership().ok_or(TransportError::NotLeader { leader: None })?;
        let reply = group.propose_as(token, Bytes::from(ShardCommand::Compare.to_bytes())).await;
        let reply = reply.map_err(|error| self.group_error(group, &error))?;
        reply.as_ref().try_into().map(u64::from_be_bytes).map_err(|error| failed(&error))
    }

    async fn wait_for_entry(&self, group: &RaftGroup, index: u64) -> Result<(), TransportError> {
        let applied = group.wait_applied(index, Duration::from_millis(SCRUB_CALL_MS_MAX)).await;
        applied.map_err(|error| self.group_error(group, &error))
    }

    /// Succeeds if another node can count on this replica while it rebuilds its own.
    async fn vouch(&self, group: &RaftGroup, index: u64) -> Result<(), TransportError> {
        self.wait_for_entry(group, index).await?;
        // A node is in doubt until its damaged replicas are closed, so the order of these checks leaves no gap.
        if self.scrub.is_in_doubt(group.id()) {
            return Err(failed(&"it may be corrupt too"));
        }
        if !self.is_voting(group.id()) {
            return Err(failed(&"it is catching up, or cannot reach its leader"));
        }
        if self.is_disk_full() {
            return Err(failed(&"its disk is full"));
        }
        Ok(())
    }
}
