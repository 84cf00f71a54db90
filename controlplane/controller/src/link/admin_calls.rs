//! The calls to the control leader that convert their request or response. `service/handlers.rs` generates the others.

use super::client::{ControlClient, Timeouts, ask};
use crate::json;
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{
    BalanceView, ChangeSettingsRequest, ChangeSettingsResponse, ClusterSnapshot, FinalizeUpgradeResponse,
    ListEventsResponse, MarkRestoreRequest, RebalanceRequest, SecurityView, SetSecurityLevelRequest, SplitShardRequest,
    SplitShardResponse, TransferLeadershipRequest,
};
use phoenixmldb_proto::internal::{
    BalanceRequest, CertifyRequest, CertifyResponse, ChangeAccessRequest, ChangeAccessResponse,
    ControlChangeSettingsRequest, ControlFinalizeUpgradeRequest, ControlMarkRestoreRequest, GetSnapshotRequest,
    ReadEventsRequest, SecureRequest, ShareAuthoritiesRequest, SplitRequest, TransferControlRequest,
    TransferControlResponse,
};
use phoenixmldb_state::AccessChange;
use phoenixmldb_types::{Code, NodeName, RaftId, boxed};
use prost::Message;
use std::time::Duration;

fn decode<T: Message + Default>(what: &str, bytes: Bytes) -> Result<T, PublicError> {
    T::decode(bytes).map_err(|error| PublicError::new(Code::Internal, format!("reading {what}: {error}")))
}

/// The answer to a background refresh.
pub struct BackgroundView {
    pub cluster: ClusterSnapshot,
    pub shards_digest: u64,
    /// The shards are in the states that the caller knows.
    pub omits_shards: bool,
}

impl ControlClient {
    /// The cluster as the leader sees it.
    #[boxed]
    pub async fn snapshot(&self, limit: Duration) -> Result<ClusterSnapshot, PublicError> {
        decode(
            "a snapshot",
            ask!(
                self,
                get_snapshot(GetSnapshotRequest {
                    is_background: false,
                    known_shards_digest: 0,
                    joining_node: String::new()
                }),
                Timeouts::within(limit)
            )?
            .snapshot,
        )
    }

    /// As [`Self::snapshot`], but perhaps some seconds old.
    pub async fn background_snapshot(
        &self,
        known_shards_digest: u64,
        limit: Duration,
    ) -> Result<BackgroundView, PublicError> {
        let response = ask!(
            self,
            get_snapshot(GetSnapshotRequest { is_background: true, known_shards_digest, joining_node: String::new() }),
            Timeouts::within(limit)
        )?;
        let cluster = decode("a snapshot", response.snapshot)?;
        Ok(BackgroundView { cluster, shards_digest: response.shards_digest, omits_shards: response.omits_shards })
    }

    #[boxed]
    pub async fn events(&self, after_id: u64, limit: u32) -> Result<ListEventsResponse, PublicError> {
        decode("events", ask!(self, read_events(ReadEventsRequest { after_id, limit }))?.events)
    }

    /// Moves the leadership of the control group, or of shards.
    #[boxed]
    pub async fn transfer(&self, asked: TransferLeadershipRequest) -> Result<TransferControlResponse, PublicError> {
        let TransferLeadershipRequest { to, shards, all_shards, pin_ms } = asked;
        ask!(self, transfer_control(TransferControlRequest { to, shards, all_shards, pin_ms }))
    }

    /// Gets a certificate for the key of this node.
    #[boxed]
    pub async fn certify(
        &self,
        node: &NodeName,
        raft_id: RaftId,
        names: &[String],
        key: &[u8],
    ) -> Result<CertifyResponse, PublicError> {
        let node = node.to_string();
        let key = Bytes::copy_from_slice(key);
        ask!(self, certify(CertifyRequest { node, raft_id: raft_id.0, key, names: names.to_vec() }))
    }

    /// Gets the authorities for certificates from another controller.
    #[boxed]
    pub async fn share_authorities(&self) -> Result<Bytes, PublicError> {
        Ok(ask!(self, share_authorities(ShareAuthoritiesRequest {}))?.authorities)
    }

    /// Changes the security level or the authorities. The default request only reads them.
    #[boxed]
    pub async fn secure(&self, asked: &SetSecurityLevelRequest) -> Result<SecurityView, PublicError> {
        let SetSecurityLevelRequest { level, force, new_authority, chain, lower } = asked.clone();
        let response =
            ask!(self, secure(SecureRequest { level, force, new_authority, chain, lower }), Timeouts::PUBLICATION)?;
        decode("the security status", response.security)
    }

    /// Evens out the nodes, or says what would move.
    #[boxed]
    pub async fn rebalance(&self, asked: &RebalanceRequest) -> Result<BalanceView, PublicError> {
        let request = asked.encode_to_vec().into();
        decode("the balance report", ask!(self, balance(BalanceRequest { request }))?.balance)
    }

    /// Starts, plans or cancels splits.
    #[boxed]
    pub async fn split_shard(&self, asked: &SplitShardRequest) -> Result<SplitShardResponse, PublicError> {
        let request = asked.encode_to_vec().into();
        decode("the plan of a split", ask!(self, split(SplitRequest { request }))?.plan)
    }

    /// Changes settings of the cluster, and returns all of them.
    #[boxed]
    pub async fn change_settings(&self, asked: &ChangeSettingsRequest) -> Result<ChangeSettingsResponse, PublicError> {
        let request = asked.encode_to_vec().into();
        decode("settings", ask!(self, change_settings(ControlChangeSettingsRequest { request }))?.settings)
    }

    /// Marks the containers of a restore as unfinished, or removes the marks. `atomic` is the `restored_timestamp` of an
    /// atomic restore.
    #[boxed]
    pub async fn mark_restore(&self, mark: &MarkRestoreRequest, atomic: Option<u64>) -> Result<(), PublicError> {
        ask!(
            self,
            mark_restore(ControlMarkRestoreRequest {
                containers: mark.containers.clone(),
                backup: mark.backup.clone(),
                backup_time: mark.backup_time.clone(),
                finished: mark.finished,
                atomic: atomic.is_some(),
                restored_timestamp: atomic.unwrap_or_default()
            })
        )
        .map(drop)
    }

    /// Changes who may do what. `by` is who asks for it.
    #[boxed]
    pub async fn change_access(&self, change: &AccessChange, by: &str) -> Result<ChangeAccessResponse, PublicError> {
        let change = json::encode("a change", change)?;
        ask!(self, change_access(ChangeAccessRequest { change, by: by.to_owned() }))
    }

    #[boxed]
    pub async fn finalize_upgrade(&self) -> Result<FinalizeUpgradeResponse, PublicError> {
        let done = ask!(self, finalize_upgrade(ControlFinalizeUpgradeRequest {}), Timeouts::PUBLICATION)?;
        Ok(FinalizeUpgradeResponse { finalized: done.finalized, generation: done.generation })
    }
}
