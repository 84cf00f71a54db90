//! Turns the calls of `ControlService` into those of the controller.

use super::caller::{check_sender, invalid, proven};
use super::identities::Identities;
use super::restore_marks::mark_command;
use crate::cluster_view::events;
use crate::controller::Controller;
use crate::heartbeats::Heartbeat;
use crate::json;
use crate::limits::EVENTS_PAGE_MAX;
use crate::link::{Link, OwnController};
use crate::lost_groups::Acceptance;
use bytes::Bytes;
use futures::Stream;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_proto::admin::{ChangeSettingsRequest, ListEventsResponse, NodeLoad, RebalanceRequest, RefusedCall};
use phoenixmldb_proto::internal::LinkFault;
use phoenixmldb_proto::internal::control_service_server::{ControlService, ControlServiceServer};
use phoenixmldb_proto::internal::{
    AnnounceRequest, AnnounceResponse, BalanceRequest, BalanceResponse, CertifyRequest, CertifyResponse,
    CertifyUserRequest, CertifyUserResponse, ChangeAccessRequest, ChangeAccessResponse, ControlAcceptDataLossRequest,
    ControlAcceptDataLossResponse, ControlCallRequest, ControlCallResponse, ControlChangeSettingsRequest,
    ControlChangeSettingsResponse, ControlMarkRestoreRequest, ControlMarkRestoreResponse,
    ControlPostponeRebuildRequest, ControlPostponeRebuildResponse, GetSnapshotRequest, GetSnapshotResponse, Greeting,
    HeartbeatRequest, HeartbeatResponse, InviteRequest, InviteResponse, ReadEventsRequest, ReadEventsResponse,
    RecallRequest, RecallResponse, RecordBackupRequest, RecordBackupResponse, RecordCheckRequest, RecordCheckResponse,
    RecordVerbRequest, RecordVerbResponse, RegisterRequest, RegisterResponse, RemoveRequest, RemoveResponse,
    ReplaceDiskRequest, ReplaceDiskResponse, SecureRequest, SecureResponse, SetMaintenanceRequest,
    SetMaintenanceResponse, ShardFinding, ShareAuthoritiesRequest, ShareAuthoritiesResponse, TransferControlRequest,
    TransferControlResponse, WatchMapRequest, WatchMapResponse,
};
use phoenixmldb_proto::internal::{
    ControlFinalizeUpgradeRequest, ControlFinalizeUpgradeResponse, ControlRecoverQuorumRequest,
    ControlRecoverQuorumResponse, SurveyRequest, SurveyResponse,
};
use phoenixmldb_proto::internal::{SplitRequest, SplitResponse};
use phoenixmldb_raft::peer_connection::Closing;
use phoenixmldb_state::{Backup, ClusterState, Command, Finding};
use phoenixmldb_types::trusted_hosts::TRUSTED_HOSTS_MAX;
use phoenixmldb_types::{Code, Connection, Epoch, MapNode, NodeName, RaftId, SecurityLevel, ShardId};
use prost::Message;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::WatchStream;
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status};

pub struct ControlRpc {
    identities: Arc<dyn Identities>,
    /// `None` until the node belongs to a cluster. The link knows the addresses of the controllers.
    member: Option<(OwnController, Link)>,
}

impl ControlRpc {
    /// The service of a node without a cluster: it refuses everything but greetings.
    #[must_use]
    pub fn forming(identities: Arc<dyn Identities>) -> Self {
        Self { identities, member: None }
    }

    /// The service of a member. While the node has no controller, it refuses everything but greetings, with the address of
    /// a controller.
    #[must_use]
    pub fn new(identities: Arc<dyn Identities>, controller: OwnController, link: Link) -> Self {
        Self { identities, member: Some((controller, link)) }
    }

    pub fn add_to(self, routes: &mut RoutesBuilder) {
        routes.add_service(ControlServiceServer::new(self));
    }

    fn member(&self) -> Result<&(OwnController, Link), PublicError> {
        self.member.as_ref().ok_or_else(|| PublicError::new(Code::NotLeader, "this node is starting"))
    }

    /// The controller, if the caller means this cluster and this incarnation of it.
    fn controller(&self, cluster_id: &str, incarnation: &str) -> Result<Arc<Controller>, Status> {
        self.identities.check_cluster(cluster_id, incarnation)?;
        self.member.as_ref().and_then(|(controller, _)| controller.get()).ok_or_else(|| {
            let error = PublicError::new(Code::NotLeader, "this node is not a controller");
            let controllers = self.member.iter().flat_map(|(_, link)| link.client().addresses());
            controllers.take(1).fold(error, |error, address| error.with("leader_address", address)).into()
        })
    }

    /// Guards the calls that `join` makes, which the port also passes on from callers without a certificate.
    async fn check_joining(
        &self,
        controller: &Controller,
        by: Option<&Connection>,
        node: &str,
    ) -> Result<(), PublicError> {
        let needs_certificate = controller.state().borrow().security.level >= SecurityLevel::Peers;
        match by.filter(|_| needs_certificate && proven(by).is_none()) {
            Some(by) => self.identities.authority()?.check_named(controller, by, node).await,
            None => Ok(()),
        }
    }
}

/// Leaves out the kinds of fault that a later release has added.
fn known_faults(faults: impl IntoIterator<Item = (u64, i32)>) -> BTreeMap<RaftId, LinkFault> {
    faults.into_iter().filter_map(|(peer, fault)| Some((RaftId(peer), fault.try_into().ok()?))).collect()
}

fn map_bytes(state: &ClusterState) -> Result<Bytes, Status> {
    let map = state.map().ok_or_else(|| PublicError::new(Code::Forming, "the cluster is bootstrapping"))?;
    Ok(json::encode("the cluster map", &map)?)
}

#[phoenixmldb_types::boxed]
impl ControlService for ControlRpc {
    type WatchMapStream = Pin<Box<dyn Stream<Item = Result<WatchMapResponse, Status>> + Send>>;

    async fn hello(&self, request: Request<Greeting>) -> Result<Response<Greeting>, Status> {
        self.identities.hello(request.into_inner()).map(Response::new)
    }

    async fn recall(&self, request: Request<RecallRequest>) -> Result<Response<RecallResponse>, Status> {
        Ok(Response::new(self.identities.recall(request.into_inner())))
    }

    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<RegisterResponse>, Status> {
        let about = request.get_ref().node.as_ref().map_or(0, |node| node.raft_id);
        check_sender(request.extensions().get(), about)?;
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        if request.incarnation.is_empty() {
            // The control leader calls the address of the node, and does so only for members of this cluster.
            return Err(invalid("a registration must include the cluster incarnation"));
        }
        let node = request.node.unwrap_or_default();
        let name = NodeName::parse(&node.name).map_err(invalid)?;
        self.identities.check_registration(&controller, &node).await?;
        // Operators and the control leader decide who votes. Only a new node says what it wants.
        let known = controller.state().borrow().by_raft_id(RaftId(node.raft_id)).map(|known| known.controller);
        let member = MapNode {
            name,
            raft_id: RaftId(node.raft_id),
            client_address: node.client_address,
            peer_address: node.peer_address,
            controller: known.unwrap_or(node.controller),
            data: node.data,
            zone: node.zone,
        };
        controller.register(member, node.version, node.boot_id).await?;
        let map = map_bytes(&controller.state().borrow().clone())?;
        Ok(Response::new(RegisterResponse { map }))
    }

    async fn heartbeat(&self, request: Request<HeartbeatRequest>) -> Result<Response<HeartbeatResponse>, Status> {
        check_sender(request.extensions().get(), request.get_ref().raft_id)?;
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let heartbeat = Heartbeat {
            uptime_s: request.uptime_s,
            round_trips_ms: request.round_trips_ms.into_iter().collect(),
            load: NodeLoad::decode(request.load).map_err(invalid)?,
            groups: request.groups.into_iter().map(|group| (group.group, group)).collect(),
            notes: request.notes,
            disk_stalled_ms: request.disk_stalled_ms,
            isolated_ms: request.isolated_ms,
            link_faults: known_faults(request.link_faults),
            missed_peers: known_faults(request.missed_peers),
            dial_failures: request.dial_failures.into_iter().map(|(peer, failure)| (RaftId(peer), failure)).collect(),
            incidents: request.incidents,
            backups: request.backups.into_iter().flat_map(phoenixmldb_proto::v1::BackupReport::decode).collect(),
            corruption: request.corruption,
            is_repairing: request.is_repairing,
            repair_obstacle: request.repair_obstacle,
            repaired: request.repaired,
            epoch: Epoch(request.epoch),
            boot_id: request.boot_id,
            map_version: request.map_version,
            command_generation: request.command_generation,
            holds_generation: request.holds_generation,
            can_vote: request.can_vote,
            is_last: request.is_last,
            certificate_ends_ms: Some(request.certificate_ends_ms).filter(|ends_ms| *ends_ms > 0),
            plain_peers: request.plain_peers,
            plain_clients: request.plain_clients,
            anonymous_clients: request.anonymous_clients,
            proposed_hosts: request
                .proposed_hosts
                .iter()
                .flat_map(|text| text.parse())
                .take(TRUSTED_HOSTS_MAX)
                .collect(),
            refusals: request
                .refusals
                .into_iter()
                .map(RefusedCall::decode)
                .collect::<Result<_, _>>()
                .map_err(invalid)?,
            ..Heartbeat::default()
        };
        let node = NodeName::parse(&request.node).map_err(invalid)?;
        let map_version = controller.heartbeat(node.clone(), RaftId(request.raft_id), heartbeat)?;
        let incoming_replicas = request.is_catching_up.then(|| controller.incoming_replicas(&node).unwrap_or_default());
        // The node has to know every replica that the answer takes for granted.
        let map_version = map_version.max(controller.state().borrow().version);
        Ok(Response::new(HeartbeatResponse { map_version, maintenance: controller.maintained(), incoming_replicas }))
    }

    async fn call(&self, request: Request<ControlCallRequest>) -> Result<Response<ControlCallResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let response = controller.execute(serde_json::from_slice(&request.request).map_err(invalid)?).await?;
        Ok(Response::new(ControlCallResponse { response: json::encode("a response", &response)? }))
    }

    async fn get_snapshot(
        &self,
        request: Request<GetSnapshotRequest>,
    ) -> Result<Response<GetSnapshotResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        self.check_joining(&controller, extensions.get(), &request.joining_node).await?;
        Ok(Response::new(controller.shared_view(request.is_background).await?.response(request.known_shards_digest)))
    }

    async fn read_events(&self, request: Request<ReadEventsRequest>) -> Result<Response<ReadEventsResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        controller.confirm_leader().await?;
        let count = if request.limit == 0 { EVENTS_PAGE_MAX } else { (request.limit as usize).min(EVENTS_PAGE_MAX) };
        let events = ListEventsResponse { events: events(&controller.state().borrow(), request.after_id, count) };
        Ok(Response::new(ReadEventsResponse { events: events.encode_to_vec().into() }))
    }

    async fn transfer_control(
        &self,
        request: Request<TransferControlRequest>,
    ) -> Result<Response<TransferControlResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let to = NodeName::parse(&request.to).map_err(invalid)?;
        let shards = if request.all_shards || !request.shards.is_empty() {
            let wanted: Vec<ShardId> = request.shards.into_iter().map(ShardId).collect();
            controller.transfer_shards(&to, &wanted, request.pin_ms).await?
        } else {
            controller.transfer_control(&to).await?;
            Vec::new()
        };
        let shards = shards.into_iter().map(|shard| shard.0).collect();
        Ok(Response::new(TransferControlResponse { leader: to.to_string(), shards }))
    }

    async fn announce(&self, request: Request<AnnounceRequest>) -> Result<Response<AnnounceResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let node = NodeName::parse(&request.node).map_err(invalid)?;
        self.check_joining(&controller, extensions.get(), node.as_str()).await?;
        controller.propose(&Command::Announce { node, now_ms: controller.now_ms() }).await?;
        Ok(Response::new(AnnounceResponse {}))
    }

    async fn record_check(
        &self,
        request: Request<RecordCheckRequest>,
    ) -> Result<Response<RecordCheckResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let finding = |found: ShardFinding| Finding { shard: ShardId(found.shard), difference: found.difference };
        controller.record_check(request.findings.into_iter().map(finding).collect()).await?;
        Ok(Response::new(RecordCheckResponse {}))
    }

    async fn remove(&self, request: Request<RemoveRequest>) -> Result<Response<RemoveResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let node = NodeName::parse(&request.node).map_err(invalid)?;
        if request.cancel {
            controller.cancel_removal(node).await?;
            return Ok(Response::new(RemoveResponse::default()));
        }
        let (removed, copies_left) = controller.remove(node).await?;
        let copies_left = u32::try_from(copies_left).unwrap_or(u32::MAX);
        Ok(Response::new(RemoveResponse { removed, copies_left }))
    }

    async fn set_maintenance(
        &self,
        request: Request<SetMaintenanceRequest>,
    ) -> Result<Response<SetMaintenanceResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let nodes = request.nodes.iter().map(|name| NodeName::parse(name)).collect::<Result<Vec<_>, _>>();
        controller.set_maintenance(nodes.map_err(invalid)?, request.begins).await?;
        Ok(Response::new(SetMaintenanceResponse {}))
    }

    async fn accept_data_loss(
        &self,
        request: Request<ControlAcceptDataLossRequest>,
    ) -> Result<Response<ControlAcceptDataLossResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let parse = |names: &[String]| {
            names.iter().map(|name| NodeName::parse(name)).collect::<Result<_, _>>().map_err(invalid)
        };
        let accepted = Acceptance {
            shards: request.shards.into_iter().map(ShardId).collect(),
            oracle: request.oracle,
            removed: parse(&request.removed_nodes)?,
            rebuilt: parse(&request.rebuilt_nodes)?,
        };
        let response = controller.accept_data_loss(&accepted).await?.encode_to_vec().into();
        Ok(Response::new(ControlAcceptDataLossResponse { response }))
    }

    async fn survey(&self, request: Request<SurveyRequest>) -> Result<Response<SurveyResponse>, Status> {
        // Silence would let an operator give up a disk that is about to return.
        if let Some(raft_id) = self.identities.starting_disk().filter(|_| self.member.is_none()) {
            return Ok(Response::new(SurveyResponse { raft_id, is_starting: true, ..SurveyResponse::default() }));
        }
        self.identities.check_cluster(&request.get_ref().cluster_id, &request.get_ref().incarnation)?;
        let (own, link) = self.member()?;
        let stored = link.map().borrow().clone();
        Ok(Response::new(own.describe(stored.as_deref()).await?))
    }

    async fn recover_quorum(
        &self,
        request: Request<ControlRecoverQuorumRequest>,
    ) -> Result<Response<ControlRecoverQuorumResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let lost: Result<Vec<NodeName>, _> = request.lost_nodes.iter().map(|name| NodeName::parse(name)).collect();
        let lost = lost.map_err(invalid)?;
        if lost.is_empty() {
            return Err(invalid("lost_nodes: name every node that is permanently lost"));
        }
        let (own, _) = self.member()?;
        let response = own.recover_quorum(&controller, &lost, request.accept_data_loss).await?;
        Ok(Response::new(ControlRecoverQuorumResponse { response: response.encode_to_vec().into() }))
    }

    async fn finalize_upgrade(
        &self,
        request: Request<ControlFinalizeUpgradeRequest>,
    ) -> Result<Response<ControlFinalizeUpgradeResponse>, Status> {
        let controller = self.controller(&request.get_ref().cluster_id, &request.get_ref().incarnation)?;
        let finalized = controller.finalize_upgrade().await?;
        let generation = controller.state().borrow().cluster_generation();
        Ok(Response::new(ControlFinalizeUpgradeResponse { finalized, generation }))
    }

    async fn mark_restore(
        &self,
        request: Request<ControlMarkRestoreRequest>,
    ) -> Result<Response<ControlMarkRestoreResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        controller.propose(&mark_command(request, controller.now_ms())?).await?;
        Ok(Response::new(ControlMarkRestoreResponse {}))
    }

    async fn record_backup(
        &self,
        request: Request<RecordBackupRequest>,
    ) -> Result<Response<RecordBackupResponse>, Status> {
        let RecordBackupRequest { cluster_id, incarnation, at_ms, documents, bytes } = request.into_inner();
        let controller = self.controller(&cluster_id, &incarnation)?;
        let now_ms = controller.now_ms();
        // `at_ms` is the time of the database, which may be ahead of the clocks that the backup's age is measured with.
        let backup = Backup { at_ms: at_ms.min(now_ms), documents, bytes };
        controller.propose(&Command::RecordBackup { backup, now_ms }).await?;
        Ok(Response::new(RecordBackupResponse {}))
    }

    async fn record_verb(&self, request: Request<RecordVerbRequest>) -> Result<Response<RecordVerbResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        controller.record_verb(&request).await?;
        Ok(Response::new(RecordVerbResponse {}))
    }

    async fn postpone_rebuild(
        &self,
        request: Request<ControlPostponeRebuildRequest>,
    ) -> Result<Response<ControlPostponeRebuildResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        controller.postpone_rebuild(NodeName::parse(&request.node).map_err(invalid)?, request.postpone_ms).await?;
        Ok(Response::new(ControlPostponeRebuildResponse {}))
    }

    async fn replace_disk(
        &self,
        request: Request<ReplaceDiskRequest>,
    ) -> Result<Response<ReplaceDiskResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let (former, copies) = controller.replace_disk(NodeName::parse(&request.node).map_err(invalid)?).await?;
        let copies = u32::try_from(copies).unwrap_or(u32::MAX);
        Ok(Response::new(ReplaceDiskResponse { former: former.to_string(), copies }))
    }

    async fn change_settings(
        &self,
        request: Request<ControlChangeSettingsRequest>,
    ) -> Result<Response<ControlChangeSettingsResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let asked = ChangeSettingsRequest::decode(request.request).map_err(invalid)?;
        let settings = controller.change_settings(&asked).await?.encode_to_vec().into();
        Ok(Response::new(ControlChangeSettingsResponse { settings }))
    }

    async fn change_access(
        &self,
        request: Request<ChangeAccessRequest>,
    ) -> Result<Response<ChangeAccessResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let change = serde_json::from_slice(&request.change).map_err(invalid)?;
        let (map_version, missing) = controller.change_access(change, request.by).await?;
        let missing_nodes = missing.iter().map(ToString::to_string).collect();
        Ok(Response::new(ChangeAccessResponse { map_version, missing_nodes }))
    }

    async fn split(&self, request: Request<SplitRequest>) -> Result<Response<SplitResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let asked = SplitShardRequest::decode(request.request).map_err(invalid)?;
        let plan = controller.split_shard(&asked).await?;
        Ok(Response::new(SplitResponse { plan: plan.encode_to_vec().into() }))
    }

    async fn balance(&self, request: Request<BalanceRequest>) -> Result<Response<BalanceResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let asked = RebalanceRequest::decode(request.request).map_err(invalid)?;
        let balance = controller.rebalance(&asked).await?;
        Ok(Response::new(BalanceResponse { balance: balance.encode_to_vec().into() }))
    }

    async fn certify(&self, request: Request<CertifyRequest>) -> Result<Response<CertifyResponse>, Status> {
        let controller = self.controller(&request.get_ref().cluster_id, &request.get_ref().incarnation)?;
        let certificate = self
            .identities
            .authority()?
            .certify_member(&controller, request.extensions().get(), request.get_ref())
            .await?;
        let authorities = controller.state().borrow().security.node_authorities.clone();
        Ok(Response::new(CertifyResponse { certificate, authorities }))
    }

    async fn certify_user(
        &self,
        request: Request<CertifyUserRequest>,
    ) -> Result<Response<CertifyUserResponse>, Status> {
        let CertifyUserRequest { cluster_id, incarnation, user, key } = request.get_ref();
        let controller = self.controller(cluster_id, incarnation)?;
        let certificate = self.identities.authority()?.sign_user(&controller, request.extensions().get(), user, key)?;
        Ok(Response::new(CertifyUserResponse { certificate }))
    }

    async fn invite(&self, request: Request<InviteRequest>) -> Result<Response<InviteResponse>, Status> {
        let InviteRequest { cluster_id, incarnation, node } = request.get_ref();
        let controller = self.controller(cluster_id, incarnation)?;
        let token = self.identities.authority()?.invite_node(&controller, request.extensions().get(), node)?;
        Ok(Response::new(InviteResponse { token }))
    }

    async fn share_authorities(
        &self,
        request: Request<ShareAuthoritiesRequest>,
    ) -> Result<Response<ShareAuthoritiesResponse>, Status> {
        let controller = self.controller(&request.get_ref().cluster_id, &request.get_ref().incarnation)?;
        let authorities = self.identities.authority()?.share(&controller, request.extensions().get())?.into();
        Ok(Response::new(ShareAuthoritiesResponse { authorities }))
    }

    async fn secure(&self, request: Request<SecureRequest>) -> Result<Response<SecureResponse>, Status> {
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let security = self.identities.authority()?.secure(&controller, &request).await?;
        Ok(Response::new(SecureResponse { security: security.encode_to_vec().into() }))
    }

    async fn watch_map(&self, request: Request<WatchMapRequest>) -> Result<Response<Self::WatchMapStream>, Status> {
        // A connection from before the nodes had certificates must not go on carrying maps, which have password hashes.
        let closing = Closing::of(request.extensions());
        let request = request.into_inner();
        let controller = self.controller(&request.cluster_id, &request.incarnation)?;
        let known = request.known_version;
        let maps = WatchStream::new(controller.state()).filter_map(move |state| {
            (state.identity.is_some() && state.version > known)
                .then(|| map_bytes(&state).map(|map| WatchMapResponse { map }))
        });
        Ok(Response::new(Box::pin(futures::StreamExt::take_until(maps, closing))))
    }
}
