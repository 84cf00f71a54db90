//! The table of the calls of `ControlService`: what the controller does for each, and how other nodes send the plain ones.

use super::caller::{check_sender, invalid, proven};
use super::identities::Identities;
use super::restore_marks::mark_command;
use crate::cluster_view::events;
use crate::controller::Controller;
use crate::heartbeats::Heartbeat;
use crate::json;
use crate::limits::EVENTS_PAGE_MAX;
use crate::link::client::ask;
use crate::link::{ControlClient, Link, OwnController};
use crate::lost_groups::Acceptance;
use bytes::Bytes;
use futures::Stream;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_proto::admin::{ChangeSettingsRequest, ListEventsResponse, NodeLoad, RebalanceRequest, RefusedCall};
use phoenixmldb_proto::internal::control_service_server::{ControlService, ControlServiceServer};
use phoenixmldb_proto::internal::{
    self, Greeting, HeartbeatRequest, HeartbeatResponse, LinkFault, RecallRequest, RecallResponse, RegisterRequest,
    RegisterResponse, ShardFinding, SurveyRequest, SurveyResponse, WatchMapRequest, WatchMapResponse,
};
use phoenixmldb_raft::peer_connection::Closing;
use phoenixmldb_state::{Backup, ClusterState, Command, Finding};
use phoenixmldb_types::trusted_hosts::TRUSTED_HOSTS_MAX;
use phoenixmldb_types::{Code, Connection, Epoch, MapNode, NodeName, RaftId, SecurityLevel, ShardId, boxed};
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

fn node_name(name: &str) -> Result<NodeName, Status> {
    NodeName::parse(name).map_err(invalid)
}

fn node_names<T: FromIterator<NodeName>>(names: &[String]) -> Result<T, Status> {
    names.iter().map(|name| node_name(name)).collect()
}

/// Implements the service from a table. The block of a row computes the response, once the call has proved to be for this
/// cluster and the node to be a controller. A row that lists the fields of its request also gives [`ControlClient`] a method
/// with those parameters. The calls after `@others` check differently, or stream, and are written out.
macro_rules! control_calls {
    (
        |$rpc:ident, $controller:ident, $by:ident, $request:ident|
        $($name:ident($Request:ident $({ $($field:ident: $type:ty),* })?) -> $Response:ident $body:block)*
        @others $($others:tt)*
    ) => {
        #[boxed]
        impl ControlService for ControlRpc {
            $($others)*

            $(async fn $name(&self, call: Request<internal::$Request>) -> Result<Response<internal::$Response>, Status> {
                #[allow(unused_imports)] // most blocks name their response
                use internal::$Response;
                let ($rpc, (_, extensions, $request)) = (self, call.into_parts());
                #[allow(unused_variables)] // few blocks ask who is calling
                let $by = extensions.get::<Connection>();
                let $controller = $rpc.controller(&$request.cluster_id, &$request.incarnation)?;
                Ok(Response::new($body))
            })*
        }

        impl ControlClient {
            $($(#[boxed]
            pub async fn $name(&self, $($field: $type),*) -> Result<internal::$Response, PublicError> {
                use internal::$Request;
                ask!(self, $name($Request { $($field: $field.into()),* }))
            })?)*
        }
    };
}

control_calls! {
    |rpc, controller, by, request|

    call(ControlCallRequest) -> ControlCallResponse {
        let response = controller.execute(serde_json::from_slice(&request.request).map_err(invalid)?).await?;
        ControlCallResponse { response: json::encode("a response", &response)? }
    }

    get_snapshot(GetSnapshotRequest) -> GetSnapshotResponse {
        rpc.check_joining(&controller, by, &request.joining_node).await?;
        controller.shared_view(request.is_background).await?.response(request.known_shards_digest)
    }

    read_events(ReadEventsRequest) -> ReadEventsResponse {
        controller.confirm_leader().await?;
        let count = if request.limit == 0 { EVENTS_PAGE_MAX } else { (request.limit as usize).min(EVENTS_PAGE_MAX) };
        let events = ListEventsResponse { events: events(&controller.state().borrow(), request.after_id, count) };
        ReadEventsResponse { events: events.encode_to_vec().into() }
    }

    transfer_control(TransferControlRequest) -> TransferControlResponse {
        let to = node_name(&request.to)?;
        let shards = if request.all_shards || !request.shards.is_empty() {
            let wanted: Vec<ShardId> = request.shards.into_iter().map(ShardId).collect();
            controller.transfer_shards(&to, &wanted, request.pin_ms).await?
        } else {
            controller.transfer_control(&to).await?;
            Vec::new()
        };
        TransferControlResponse { leader: to.to_string(), shards: shards.into_iter().map(|shard| shard.0).collect() }
    }

    announce(AnnounceRequest) -> AnnounceResponse {
        let node = node_name(&request.node)?;
        rpc.check_joining(&controller, by, node.as_str()).await?;
        controller.propose(&Command::Announce { node, now_ms: controller.now_ms() }).await?;
        AnnounceResponse {}
    }

    record_check(RecordCheckRequest { findings: &[ShardFinding] }) -> RecordCheckResponse {
        let finding = |found: ShardFinding| Finding { shard: ShardId(found.shard), difference: found.difference };
        controller.record_check(request.findings.into_iter().map(finding).collect()).await?;
        RecordCheckResponse {}
    }

    remove(RemoveRequest { node: &str, cancel: bool }) -> RemoveResponse {
        let node = node_name(&request.node)?;
        if request.cancel {
            controller.cancel_removal(node).await?;
            RemoveResponse::default()
        } else {
            let (removed, copies_left) = controller.remove(node).await?;
            RemoveResponse { removed, copies_left: u32::try_from(copies_left).unwrap_or(u32::MAX) }
        }
    }

    set_maintenance(SetMaintenanceRequest { nodes: &[String], begins: bool }) -> SetMaintenanceResponse {
        controller.set_maintenance(node_names(&request.nodes)?, request.begins).await?;
        SetMaintenanceResponse {}
    }

    accept_data_loss(ControlAcceptDataLossRequest) -> ControlAcceptDataLossResponse {
        let accepted = Acceptance {
            shards: request.shards.into_iter().map(ShardId).collect(),
            oracle: request.oracle,
            removed: node_names(&request.removed_nodes)?,
            rebuilt: node_names(&request.rebuilt_nodes)?,
        };
        ControlAcceptDataLossResponse { response: controller.accept_data_loss(&accepted).await?.encode_to_vec().into() }
    }

    recover_quorum(ControlRecoverQuorumRequest) -> ControlRecoverQuorumResponse {
        let lost: Vec<NodeName> = node_names(&request.lost_nodes)?;
        if lost.is_empty() {
            return Err(invalid("lost_nodes: name every node that is permanently lost"));
        }
        let (own, _) = rpc.member()?;
        let response = own.recover_quorum(&controller, &lost, request.accept_data_loss).await?;
        ControlRecoverQuorumResponse { response: response.encode_to_vec().into() }
    }

    finalize_upgrade(ControlFinalizeUpgradeRequest) -> ControlFinalizeUpgradeResponse {
        let finalized = controller.finalize_upgrade().await?;
        let generation = controller.state().borrow().cluster_generation();
        ControlFinalizeUpgradeResponse { finalized, generation }
    }

    mark_restore(ControlMarkRestoreRequest) -> ControlMarkRestoreResponse {
        controller.propose(&mark_command(request, controller.now_ms())?).await?;
        ControlMarkRestoreResponse {}
    }

    record_backup(RecordBackupRequest { at_ms: u64, documents: u64, bytes: u64 }) -> RecordBackupResponse {
        let now_ms = controller.now_ms();
        // `at_ms` is the time of the database, which may be ahead of the clocks that the backup's age is measured with.
        let backup = Backup { at_ms: request.at_ms.min(now_ms), documents: request.documents, bytes: request.bytes };
        controller.propose(&Command::RecordBackup { backup, now_ms }).await?;
        RecordBackupResponse {}
    }

    record_verb(
        RecordVerbRequest { subject: &str, verb: &str, who: &str, verified: bool, refusal: &str }
    ) -> RecordVerbResponse {
        controller.record_verb(&request).await?;
        RecordVerbResponse {}
    }

    postpone_rebuild(ControlPostponeRebuildRequest { node: &str, postpone_ms: u64 }) -> ControlPostponeRebuildResponse {
        controller.postpone_rebuild(node_name(&request.node)?, request.postpone_ms).await?;
        ControlPostponeRebuildResponse {}
    }

    replace_disk(ReplaceDiskRequest { node: &str }) -> ReplaceDiskResponse {
        let (former, copies) = controller.replace_disk(node_name(&request.node)?).await?;
        ReplaceDiskResponse { former: former.to_string(), copies: u32::try_from(copies).unwrap_or(u32::MAX) }
    }

    change_settings(ControlChangeSettingsRequest) -> ControlChangeSettingsResponse {
        let asked = ChangeSettingsRequest::decode(request.request).map_err(invalid)?;
        ControlChangeSettingsResponse { settings: controller.change_settings(&asked).await?.encode_to_vec().into() }
    }

    change_access(ChangeAccessRequest) -> ChangeAccessResponse {
        let change = serde_json::from_slice(&request.change).map_err(invalid)?;
        let (map_version, missing) = controller.change_access(change, request.by).await?;
        ChangeAccessResponse { map_version, missing_nodes: missing.iter().map(ToString::to_string).collect() }
    }

    split(SplitRequest) -> SplitResponse {
        let asked = SplitShardRequest::decode(request.request).map_err(invalid)?;
        SplitResponse { plan: controller.split_shard(&asked).await?.encode_to_vec().into() }
    }

    balance(BalanceRequest) -> BalanceResponse {
        let asked = RebalanceRequest::decode(request.request).map_err(invalid)?;
        BalanceResponse { balance: controller.rebalance(&asked).await?.encode_to_vec().into() }
    }

    certify(CertifyRequest) -> CertifyResponse {
        let certificate = rpc.identities.authority()?.certify_member(&controller, by, &request).await?;
        let authorities = controller.state().borrow().security.node_authorities.clone();
        CertifyResponse { certificate, authorities }
    }

    certify_user(CertifyUserRequest { user: &str, key: Bytes }) -> CertifyUserResponse {
        let certificate = rpc.identities.authority()?.sign_user(&controller, by, &request.user, &request.key)?;
        CertifyUserResponse { certificate }
    }

    invite(InviteRequest { node: &str }) -> InviteResponse {
        InviteResponse { token: rpc.identities.authority()?.invite_node(&controller, by, &request.node)? }
    }

    share_authorities(ShareAuthoritiesRequest) -> ShareAuthoritiesResponse {
        ShareAuthoritiesResponse { authorities: rpc.identities.authority()?.share(&controller, by)?.into() }
    }

    secure(SecureRequest) -> SecureResponse {
        let security = rpc.identities.authority()?.secure(&controller, &request).await?;
        SecureResponse { security: security.encode_to_vec().into() }
    }

    @others

    type WatchMapStream = Pin<Box<dyn Stream<Item = Result<WatchMapResponse, Status>> + Send>>;

    async fn hello(&self, request: Request<Greeting>) -> Result<Response<Greeting>, Status> {
        self.identities.hello(request.into_inner()).map(Response::new)
    }

    async fn recall(&self, request: Request<RecallRequest>) -> Result<Response<RecallResponse>, Status> {
        Ok(Response::new(self.identities.recall(request.into_inner())))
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
        let name = node_name(&node.name)?;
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
        let node = node_name(&request.node)?;
        let map_version = controller.heartbeat(node.clone(), RaftId(request.raft_id), heartbeat)?;
        let incoming_replicas = request.is_catching_up.then(|| controller.incoming_replicas(&node).unwrap_or_default());
        // The node has to know every replica that the answer takes for granted.
        let map_version = map_version.max(controller.state().borrow().version);
        Ok(Response::new(HeartbeatResponse { map_version, maintenance: controller.maintained(), incoming_replicas }))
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
