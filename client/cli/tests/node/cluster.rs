//! The cluster service of a node, with fixed answers.

use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::*;
use phoenixmldb_proto::admin::{SplitShardRequest, SplitShardResponse, SplitStep};
use phoenixmldb_types::Code;
use std::pin::Pin;
use tokio_stream::Stream;
use tonic::{Request, Response, Status};

/// How the copies of shard 1 differ.
pub(crate) const DIFFERENCE: &str =
    "000000000000000a (7 keys) on node1, node2; 00000000000000ff (7 keys) on node3 at position 40";

pub(crate) fn check(shard: u32) -> ShardCheck {
    let copy = |n: u32| ReplicaCheck {
        node: format!("node{n}"),
        applied_index: 40,
        hash: if (shard, n) == (1, 3) { "00000000000000ff" } else { "000000000000000a" }.into(),
        keys: 7,
        problem: String::new(),
    };
    let difference = if shard == 1 { DIFFERENCE.to_owned() } else { String::new() };
    ShardCheck { shard, equal: shard != 1, applied_index: 40, replicas: (1..=3).map(copy).collect(), difference }
}

/// The comparison of a shard when node3 does not answer.
pub(crate) fn unanswered(shard: u32) -> ShardCheck {
    let mut check = ShardCheck { equal: false, difference: String::new(), ..check(shard) };
    check.replicas[2] =
        ReplicaCheck { node: "node3".into(), problem: "connection refused".into(), ..check.replicas[2].clone() };
    check
}

/// A cluster whose nodes have certificates.
fn security(level: &str) -> SecurityView {
    let node = NodeCertificate { node: "node1".into(), ends_ms: 1_798_761_600_000, ..NodeCertificate::default() };
    let authorities = "-----BEGIN CERTIFICATE-----\n".to_owned();
    SecurityView {
        level: level.into(),
        nodes: vec![node],
        authorities,
        authority_ends_ms: 2_082_758_400_000,
        ..SecurityView::default()
    }
}

/// A node that always answers with the same view of the cluster, the same comparison of its copies, and the same metrics: how many
/// milliseconds each node waits for a quorum. Further nodes do not respond.
pub(crate) struct Cluster(pub(crate) ClusterSnapshot, pub(crate) Vec<ShardCheck>, pub(crate) &'static [u32]);

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl ClusterServiceStub for Cluster {
    type WatchClusterStream = Answers<WatchClusterResponse>;
    type WatchTopologyStream = Answers<WatchTopologyResponse>;

    async fn get_cluster(&self, _: Request<GetClusterRequest>) -> Result<Response<GetClusterResponse>, Status> {
        Ok(Response::new(GetClusterResponse { cluster: Some(self.0.clone()) }))
    }

    async fn locate(&self, _: Request<LocateRequest>) -> Result<Response<LocateResponse>, Status> {
        let replicas = (1..=3).map(|n| format!("node{n}")).collect();
        Ok(Response::new(LocateResponse {
            hash: 0x3f,
            shard: 0,
            leader: "node1".into(),
            replicas,
            epoch: 1,
            ..Default::default()
        }))
    }

    async fn list_events(&self, _: Request<ListEventsRequest>) -> Result<Response<ListEventsResponse>, Status> {
        let event = Event {
            id: 7,
            time_ms: 1_767_225_600_123,
            level: "warn".into(),
            subject: "node3".into(),
            text: "is down".into(),
            by: "control".into(),
        };
        Ok(Response::new(ListEventsResponse { events: vec![event] }))
    }

    async fn check_shards(
        &self,
        request: Request<CheckShardsRequest>,
    ) -> Result<Response<CheckShardsResponse>, Status> {
        let wanted = request.into_inner().shards;
        let shards = self.1.iter().filter(|check| wanted.contains(&check.shard)).cloned().collect();
        Ok(Response::new(CheckShardsResponse { shards }))
    }

    async fn set_maintenance(
        &self,
        _: Request<SetMaintenanceRequest>,
    ) -> Result<Response<SetMaintenanceResponse>, Status> {
        Ok(Response::new(SetMaintenanceResponse {}))
    }

    async fn accept_data_loss(
        &self,
        request: Request<AcceptDataLossRequest>,
    ) -> Result<Response<AcceptDataLossResponse>, Status> {
        let left = |shard| ShardLeft { shard, node: "node2".into(), has_documents: shard != 9 };
        let shards = request.into_inner().shards.into_iter().map(left).collect();
        Ok(Response::new(AcceptDataLossResponse { shards, ..Default::default() }))
    }

    async fn recover_quorum(
        &self,
        request: Request<RecoverQuorumRequest>,
    ) -> Result<Response<RecoverQuorumResponse>, Status> {
        if !request.get_ref().accept_data_loss {
            return Err(PublicError::new(Code::Refused, "the control group would continue from node3 alone").into());
        }
        Ok(Response::new(RecoverQuorumResponse { recovered: true, controller: "node3".into(), ..Default::default() }))
    }

    async fn finalize_upgrade(
        &self,
        _: Request<FinalizeUpgradeRequest>,
    ) -> Result<Response<FinalizeUpgradeResponse>, Status> {
        Ok(Response::new(FinalizeUpgradeResponse { finalized: true, generation: 12 }))
    }

    async fn get_node_metrics(
        &self,
        request: Request<GetNodeMetricsRequest>,
    ) -> Result<Response<GetNodeMetricsResponse>, Status> {
        let name = request.into_inner().node;
        let Some((_, ms)) = self.0.nodes.iter().zip(self.2).find(|(node, _)| node.name == name) else {
            return Err(PublicError::new(Code::Refused, format!("{name} does not respond")).into());
        };
        let text = format!(
            "phoenixmldb_raft_leader{{group=\"shard-0\"}} 1\nphoenixmldb_raft_contact_age_seconds{{group=\"shard-0\"}} {}\n",
            f64::from(*ms) / 1e3
        );
        Ok(Response::new(GetNodeMetricsResponse { text, ..GetNodeMetricsResponse::default() }))
    }

    async fn get_security(&self, _: Request<GetSecurityRequest>) -> Result<Response<GetSecurityResponse>, Status> {
        Ok(Response::new(GetSecurityResponse { security: Some(security("tls")) }))
    }

    async fn set_security_level(
        &self,
        request: Request<SetSecurityLevelRequest>,
    ) -> Result<Response<SetSecurityLevelResponse>, Status> {
        Ok(Response::new(SetSecurityLevelResponse { security: Some(security(&request.get_ref().level)) }))
    }

    async fn create_join_token(
        &self,
        request: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        let node = &request.get_ref().node;
        let token = format!("{node} may join cluster c with this\n-----BEGIN CERTIFICATE-----\n");
        Ok(Response::new(CreateJoinTokenResponse { token }))
    }

    async fn mark_atomic_restore(
        &self,
        _: Request<MarkAtomicRestoreRequest>,
    ) -> Result<Response<MarkAtomicRestoreResponse>, Status> {
        Ok(Response::new(MarkAtomicRestoreResponse {}))
    }

    async fn record_backup(&self, _: Request<RecordBackupRequest>) -> Result<Response<RecordBackupResponse>, Status> {
        Ok(Response::new(RecordBackupResponse {}))
    }

    async fn transfer_leadership(
        &self,
        request: Request<TransferLeadershipRequest>,
    ) -> Result<Response<TransferLeadershipResponse>, Status> {
        let TransferLeadershipRequest { to: leader, shards, .. } = request.into_inner();
        Ok(Response::new(TransferLeadershipResponse { leader, shards }))
    }

    /// Plans one split, and never carries it out.
    async fn split_shard(&self, request: Request<SplitShardRequest>) -> Result<Response<SplitShardResponse>, Status> {
        let SplitShardRequest { shard, into, .. } = request.into_inner();
        let step = |shard| SplitStep { shard, into: into.unwrap_or(2), bytes: 3 << 30 };
        let steps: Vec<SplitStep> = shard.map(step).into_iter().collect();
        let shards_after = 16 + steps.iter().map(|step| step.into - 1).sum::<u32>();
        Ok(Response::new(SplitShardResponse { steps, shards_before: 16, shards_after, estimated_ms: 324_000 }))
    }

    /// One copy is to move, and has moved as soon as somebody looks.
    async fn rebalance(&self, request: Request<RebalanceRequest>) -> Result<Response<RebalanceResponse>, Status> {
        let RebalanceRequest { dry_run, pause, resume, .. } = request.into_inner();
        let step = BalanceStep {
            shard: 7,
            kind: "copy".into(),
            from: "node1".into(),
            to: "node4".into(),
            bytes: 12 << 20,
            reason: "one node has 16 copies, another one 0".into(),
        };
        let is_done = dry_run || pause || resume;
        let balance = BalanceView {
            balanced: is_done,
            state: if is_done { "automatic" } else { "running" }.into(),
            threshold_percent: 10.0,
            steps: if is_done { Vec::new() } else { vec![step] },
            ..BalanceView::default()
        };
        Ok(Response::new(RebalanceResponse { balance: Some(balance) }))
    }

    async fn change_settings(
        &self,
        request: Request<ChangeSettingsRequest>,
    ) -> Result<Response<ChangeSettingsResponse>, Status> {
        let changes = request.into_inner().changes;
        let known = [("sharding.repairAfter", "5min"), ("raft.heartbeatInterval", "50ms")];
        if let Some(key) = changes.keys().find(|key| !known.iter().any(|(known, ..)| known == key)) {
            let refusal = PublicError::new(Code::InvalidArgument, format!("there is no setting {key:?}"));
            return Err(refusal.help("phoenixmldb-cluster config show").into());
        }
        let setting = |(key, value): (&str, &str)| ClusterSetting {
            key: key.into(),
            value: changes.get(key).map_or(value, String::as_str).into(),
            before: changes.get(key).map_or("", |_| value).into(),
            on_restart: false,
        };
        Ok(Response::new(ChangeSettingsResponse { settings: known.map(setting).to_vec() }))
    }

    async fn postpone_rebuild(
        &self,
        _: Request<phoenixmldb_proto::admin::PostponeRebuildRequest>,
    ) -> Result<Response<phoenixmldb_proto::admin::PostponeRebuildResponse>, Status> {
        Ok(Response::new(Default::default()))
    }

    async fn rebuild_node(
        &self,
        request: Request<RebuildNodeRequest>,
    ) -> Result<Response<RebuildNodeResponse>, Status> {
        let node = request.into_inner().node;
        if node == "node3" {
            return Ok(Response::new(RebuildNodeResponse { former: "node3-old".into(), copies: 17 }));
        }
        let refusal = PublicError::new(Code::Refused, format!("{node} runs with its disk: it was heard of 0 s ago"));
        Err(refusal.help(format!("stop {node}, empty its data directory, and try again")).into())
    }

    async fn remove_node(&self, request: Request<RemoveNodeRequest>) -> Result<Response<RemoveNodeResponse>, Status> {
        let refusal = match request.into_inner().node.as_str() {
            "node4" => return Ok(Response::new(RemoveNodeResponse { removed: true, copies_left: 0 })),
            "node7" => {
                PublicError::new(Code::NodeNotFound, "there is no node \"node7\"; there are node1, node2, node3")
                    .help("phoenixmldb-cluster members")
            }
            _ => PublicError::new(Code::Refused, "node \"node3\" holds 16 copies").help("leave it in"),
        };
        Err(refusal.into())
    }
}

/// It has no users.
#[tonic::async_trait]
impl AccessServiceStub for Cluster {
    async fn who_am_i(&self, _: Request<WhoAmIRequest>) -> Result<Response<WhoAmIResponse>, Status> {
        Ok(Response::new(WhoAmIResponse { open: true, grants: vec!["*".into()], ..WhoAmIResponse::default() }))
    }

    async fn export_access(&self, _: Request<ExportAccessRequest>) -> Result<Response<ExportAccessResponse>, Status> {
        let settings =
            vec![ClusterSetting { key: "sharding.repairAfter".into(), value: "5min".into(), ..Default::default() }];
        Ok(Response::new(ExportAccessResponse { access: "{}".into(), settings, tls_required: false }))
    }
}
