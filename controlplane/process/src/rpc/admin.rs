//! `ClusterService` on the client port of every node. Answers from the view of the cluster, and forwards commands to
//! the control leader.

use super::backups;
use super::caller::check_encrypted;
use super::node_metrics;
use super::verbs::Verb;
use crate::gate::denied;
use crate::limits::{
    CLUSTER_WATCHERS_MAX, SETTLING_MS_MAX, SETTLING_PAUSE_MS, TOPOLOGY_WATCHERS_MAX, WATCH_INTERVAL_MS_MIN,
};
use crate::view::View;
use futures::Stream;
use phoenixmldb_access::Call;
use phoenixmldb_controller::removal::{ELECTING, SILENT_MS, UNHEARD};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::cluster_service_server::ClusterService;
use phoenixmldb_proto::admin::{
    AcceptDataLossRequest, AcceptDataLossResponse, ChangeSettingsRequest, ChangeSettingsResponse, CheckShardsRequest,
    CheckShardsResponse, CreateJoinTokenRequest, CreateJoinTokenResponse, GetClusterRequest, GetClusterResponse,
    GetNodeMetricsRequest, GetNodeMetricsResponse, GetSecurityRequest, GetSecurityResponse, GetTopologyRequest,
    GetTopologyResponse, ListEventsRequest, ListEventsResponse, LocateRequest, LocateResponse,
    MarkAtomicRestoreRequest, MarkAtomicRestoreResponse, PostponeRebuildRequest, PostponeRebuildResponse,
    RebalanceRequest, RebalanceResponse, RebuildNodeRequest, RebuildNodeResponse, RecordBackupRequest,
    RecordBackupResponse, RemoveNodeRequest, RemoveNodeResponse, SetMaintenanceRequest, SetMaintenanceResponse,
    SetSecurityLevelRequest, SetSecurityLevelResponse, TransferLeadershipRequest, TransferLeadershipResponse,
    WatchClusterRequest, WatchClusterResponse, WatchTopologyRequest, WatchTopologyResponse,
};
use phoenixmldb_proto::admin::{
    FinalizeUpgradeRequest, FinalizeUpgradeResponse, RecoverQuorumRequest, RecoverQuorumResponse,
};
use phoenixmldb_proto::admin::{SplitShardRequest, SplitShardResponse};
use phoenixmldb_proto::internal::{RemoveResponse, ReplaceDiskResponse, TransferControlResponse};
use phoenixmldb_types::Partitioner;
use phoenixmldb_types::{ClusterMap, Code, ContainerName, DocumentName, ShardId};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

pub struct AdminRpc {
    view: View,
    cluster_watchers: Arc<Semaphore>,
    topology_watchers: Arc<Semaphore>,
    /// Allows one comparison of replicas at a time, because each of them reads all replicas.
    checks: Semaphore,
}

/// Admits one more stream, which keeps the permit until it ends. Error: `max` streams are open.
fn admit(permits: &Arc<Semaphore>, max: usize) -> Result<OwnedSemaphorePermit, Status> {
    permits.clone().try_acquire_owned().map_err(|_| {
        let message = format!("the limit of {max} clients watching the cluster through this node has been reached");
        PublicError::new(Code::Overloaded, message)
            .help("connect to another node, or close some of the watching clients")
            .into()
    })
}

impl AdminRpc {
    #[must_use]
    pub fn new(view: View) -> Self {
        let permits = |max| Arc::new(Semaphore::new(max));
        let (cluster_watchers, topology_watchers) = (permits(CLUSTER_WATCHERS_MAX), permits(TOPOLOGY_WATCHERS_MAX));
        Self { view, cluster_watchers, topology_watchers, checks: Semaphore::new(1) }
    }
}

/// Repeats a call about a node while it is refused for a reason that passes by itself: a node that has just stopped counts as
/// running for a while, and its groups have to elect other leaders.
async fn when_settled<T, F>(call: impl Fn() -> F) -> Result<T, PublicError>
where
    F: Future<Output = Result<T, PublicError>>,
{
    let mut waited_ms = 0;
    loop {
        match call().await {
            Err(refused) if is_transient(&refused, waited_ms) => {}
            result => return result,
        }
        tokio::time::sleep(Duration::from_millis(SETTLING_PAUSE_MS)).await;
        waited_ms += SETTLING_PAUSE_MS;
    }
}

fn is_transient(refused: &PublicError, waited_ms: u64) -> bool {
    let silent_ms: Option<u64> = refused.get(SILENT_MS).and_then(|ms| ms.parse().ok());
    // A node that has sent a heartbeat during the last pause is running.
    let may_have_stopped =
        silent_ms.is_some_and(|ms| ms >= waited_ms.min(SETTLING_PAUSE_MS) || refused.get(UNHEARD).is_some());
    waited_ms < SETTLING_MS_MAX && (may_have_stopped || refused.get(ELECTING).is_some())
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[phoenixmldb_types::boxed]
impl ClusterService for AdminRpc {
    type WatchClusterStream = Answers<WatchClusterResponse>;
    type WatchTopologyStream = Answers<WatchTopologyResponse>;

    async fn get_cluster(&self, _: Request<GetClusterRequest>) -> Result<Response<GetClusterResponse>, Status> {
        Ok(Response::new(GetClusterResponse { cluster: Some(self.view.snapshot().await) }))
    }

    async fn watch_cluster(
        &self,
        request: Request<WatchClusterRequest>,
    ) -> Result<Response<Self::WatchClusterStream>, Status> {
        let permit = admit(&self.cluster_watchers, CLUSTER_WATCHERS_MAX)?;
        let interval = Duration::from_millis(u64::from(request.get_ref().interval_ms).max(WATCH_INTERVAL_MS_MIN));
        let mut pulse = tokio::time::interval(interval);
        pulse.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let state = (self.view.clone(), pulse, permit);
        let snapshots = futures::stream::unfold(state, |(view, mut pulse, permit)| async move {
            pulse.tick().await;
            let cluster = Some(view.recent().await);
            Some((Ok(WatchClusterResponse { cluster }), (view, pulse, permit)))
        });
        Ok(Response::new(Box::pin(snapshots)))
    }

    async fn get_topology(
        &self,
        request: Request<GetTopologyRequest>,
    ) -> Result<Response<GetTopologyResponse>, Status> {
        let map = self.view.known_map()?;
        let call = request.extensions().get::<Call>();
        let is_visible = |name: &str| call.is_some_and(|call| !call.caller.rights.on(name).is_empty());
        let visible = || map.containers.iter().filter(|container| is_visible(container.name.as_str()));
        let original_names = visible()
            .filter(|container| *container.placement_name() != container.name)
            .map(|container| (container.name.to_string(), container.placement_name().to_string()))
            .collect();
        let compact = visible().filter(|container| container.placement.is_compact);
        let compact_containers = compact.map(|container| container.name.to_string()).collect();
        Ok(Response::new(GetTopologyResponse {
            topology: Some(self.view.topology(&map)),
            original_names,
            compact_containers,
        }))
    }

    async fn watch_topology(
        &self,
        request: Request<WatchTopologyRequest>,
    ) -> Result<Response<Self::WatchTopologyStream>, Status> {
        let WatchTopologyRequest { after_epoch: after, incarnation } = request.into_inner();
        let (view, permit) = (self.view.clone(), admit(&self.topology_watchers, TOPOLOGY_WATCHERS_MAX)?);
        let maps = tokio_stream::StreamExt::filter_map(WatchStream::new(self.view.map.clone()), move |map| {
            let _kept_as_long_as_the_stream = &permit;
            let is_other = |map: &ClusterMap| !incarnation.is_empty() && map.incarnation != incarnation;
            let map = map.filter(|map| map.shards.epoch.0 > after || is_other(map))?;
            Some(Ok(WatchTopologyResponse { topology: Some(view.topology(&map)) }))
        });
        Ok(Response::new(Box::pin(maps)))
    }

    async fn locate(&self, request: Request<LocateRequest>) -> Result<Response<LocateResponse>, Status> {
        let call = request.extensions().get::<Call>().cloned();
        let request = request.into_inner();
        let invalid = |error: phoenixmldb_types::NameError| PublicError::new(Code::InvalidArgument, error.to_string());
        let container = ContainerName::parse(&request.container).map_err(invalid)?;
        let map = self.view.known_map()?;
        let sees = call.map_or(Ok(false), |call| call.sees(container.as_str())).map_err(|error| denied(&error))?;
        // Any name has a place, whether there is such a container or not.
        let known = map.container(&container).filter(|_| sees);
        let path = known.and_then(|known| known.shard_key_path.as_ref());
        let partitioner =
            known.map_or(Partitioner { name: &container, is_compact: false }, |known| known.partitioner());
        let hash = match request.hash {
            Some(hash) => hash,
            None if path.is_some() => partitioner.hash(&request.key),
            None => partitioner.hash(DocumentName::parse(&request.key).map_err(invalid)?.as_str()),
        };
        let shard = map.shards.locate(hash).ok_or_else(|| {
            PublicError::new(Code::Forming, "shards are not placed yet").help("phoenixmldb-cluster status")
        })?;
        let snapshot = self.view.recent().await;
        let leader = snapshot.shards.iter().find(|view| view.id == shard.id.0).map(|view| view.leader.clone());
        Ok(Response::new(LocateResponse {
            hash,
            shard: shard.id.0,
            leader: leader.unwrap_or_default(),
            replicas: shard.replicas.iter().map(|replica| replica.node.to_string()).collect(),
            epoch: map.shards.epoch.0,
            shard_key_path: path.map(ToString::to_string).unwrap_or_default(),
        }))
    }

    async fn list_events(&self, request: Request<ListEventsRequest>) -> Result<Response<ListEventsResponse>, Status> {
        let request = request.into_inner();
        Ok(Response::new(self.view.client.events(request.after_id, request.limit).await?))
    }

    async fn check_shards(
        &self,
        request: Request<CheckShardsRequest>,
    ) -> Result<Response<CheckShardsResponse>, Status> {
        // Shorter than the caller's own timeout, so that the answer can name a replica that hangs.
        let limit = phoenixmldb_proto::deadline::limit(&request) * 9 / 10;
        let deadline = tokio::time::Instant::now() + limit;
        let wanted = request.into_inner().shards;
        let map = self.view.known_map()?;
        if let Some(unknown) = wanted.iter().find(|id| map.shards.shard(ShardId(**id)).is_none()) {
            let message = map.shards.why_missing(ShardId(*unknown));
            return Err(PublicError::new(Code::InvalidArgument, message).into());
        }
        let permit = tokio::time::timeout_at(deadline, self.checks.acquire()).await;
        let _permit = permit.map_err(|_| {
            let message = "this node is already comparing replicas for another client";
            PublicError::new(Code::Overloaded, message)
                .help("retry when that check has finished, or connect to another node")
        })?;
        let mut shards = Vec::new();
        for shard in map.shards.shards.iter().filter(|shard| wanted.is_empty() || wanted.contains(&shard.id.0)) {
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            shards.push(self.view.check(&map, shard, left).await);
        }
        self.view.record_checks(&shards).await;
        Ok(Response::new(CheckShardsResponse { shards }))
    }

    async fn remove_node(&self, request: Request<RemoveNodeRequest>) -> Result<Response<RemoveNodeResponse>, Status> {
        let RemoveNodeRequest { node, cancel } = request.get_ref();
        let text = format!("remove-node {node}{}", if *cancel { " --cancel" } else { "" });
        let verb = Verb::new(&request, node, text);
        let removal = verb.carry_out(&self.view.client, when_settled(|| self.view.client.remove(node, *cancel)));
        let RemoveResponse { removed, copies_left } = removal.await?;
        Ok(Response::new(RemoveNodeResponse { removed, copies_left }))
    }

    async fn postpone_rebuild(
        &self,
        request: Request<PostponeRebuildRequest>,
    ) -> Result<Response<PostponeRebuildResponse>, Status> {
        let PostponeRebuildRequest { node, postpone_ms } = request.get_ref();
        self.view.client.postpone_rebuild(node, *postpone_ms).await?;
        Ok(Response::new(PostponeRebuildResponse {}))
    }

    async fn rebuild_node(
        &self,
        request: Request<RebuildNodeRequest>,
    ) -> Result<Response<RebuildNodeResponse>, Status> {
        let node = &request.get_ref().node;
        let verb = Verb::new(&request, node, format!("rebuild-node {node}"));
        let begun = verb.carry_out(&self.view.client, when_settled(|| self.view.client.replace_disk(node)));
        let ReplaceDiskResponse { former, copies } = begun.await?;
        Ok(Response::new(RebuildNodeResponse { former, copies }))
    }

    async fn accept_data_loss(
        &self,
        request: Request<AcceptDataLossRequest>,
    ) -> Result<Response<AcceptDataLossResponse>, Status> {
        let asked = request.get_ref();
        let client = &self.view.client;
        let shards = asked.shards.iter().map(|shard| format!("shard={shard}"));
        let names: Vec<String> = shards.chain(asked.oracle.then(|| "clock".to_owned())).collect();
        let verb = Verb::new(&request, "control", format!("--accept-data-loss {}", names.join(",")));
        Ok(Response::new(verb.carry_out(client, client.accept_data_loss(asked)).await?))
    }

    async fn recover_quorum(
        &self,
        request: Request<RecoverQuorumRequest>,
    ) -> Result<Response<RecoverQuorumResponse>, Status> {
        let asked = request.get_ref();
        let client = &self.view.client;
        let flag = if asked.accept_data_loss { " --accept-data-loss control" } else { "" };
        let verb = Verb::new(&request, "control", format!("recover-quorum {}{flag}", asked.lost_nodes.join(" ")));
        // After a refusal there is usually no leader that could record it.
        let response = client.recover_quorum(asked).await?;
        Ok(Response::new(verb.carry_out(client, std::future::ready(Ok(response))).await?))
    }

    async fn finalize_upgrade(
        &self,
        request: Request<FinalizeUpgradeRequest>,
    ) -> Result<Response<FinalizeUpgradeResponse>, Status> {
        let verb = Verb::new(&request, "control", "finalize".to_owned());
        Ok(Response::new(verb.carry_out(&self.view.client, self.view.client.finalize_upgrade()).await?))
    }

    async fn change_settings(
        &self,
        request: Request<ChangeSettingsRequest>,
    ) -> Result<Response<ChangeSettingsResponse>, Status> {
        let asked = request.get_ref();
        let change = self.view.client.change_settings(asked);
        if asked.changes.is_empty() {
            return Ok(Response::new(change.await?));
        }
        let mut pairs: Vec<String> = asked.changes.iter().map(|(key, value)| format!("{key}={value}")).collect();
        pairs.sort();
        let verb = Verb::new(&request, "control", format!("config set {}", pairs.join(" ")));
        Ok(Response::new(verb.carry_out(&self.view.client, change).await?))
    }

    async fn get_node_metrics(
        &self,
        request: Request<GetNodeMetricsRequest>,
    ) -> Result<Response<GetNodeMetricsResponse>, Status> {
        let map = self.view.known_map()?;
        let node = request.into_inner().node;
        Ok(Response::new(node_metrics::fetch(&map, &node).await?))
    }

    async fn get_security(&self, _: Request<GetSecurityRequest>) -> Result<Response<GetSecurityResponse>, Status> {
        Ok(Response::new(GetSecurityResponse {
            security: Some(self.view.client.secure(&SetSecurityLevelRequest::default()).await?),
        }))
    }

    async fn set_security_level(
        &self,
        request: Request<SetSecurityLevelRequest>,
    ) -> Result<Response<SetSecurityLevelResponse>, Status> {
        let (asked, client) = (request.get_ref(), &self.view.client);
        if asked.level.is_empty() && !asked.new_authority && asked.chain.is_none() {
            let message = "level is required: one of open, tls, peers, clients";
            return Err(PublicError::new(Code::InvalidArgument, message).into());
        }
        let text = match asked.chain {
            Some(_) => "secure --chain".to_owned(),
            None if asked.new_authority => "secure --new-authority".to_owned(),
            None if asked.lower => format!("secure --undo, to level {}", asked.level),
            None => format!("secure {}", asked.level),
        };
        let verb = Verb::new(&request, "security", text);
        let security = Some(verb.carry_out(client, client.secure(asked)).await?);
        Ok(Response::new(SetSecurityLevelResponse { security }))
    }

    async fn create_join_token(
        &self,
        request: Request<CreateJoinTokenRequest>,
    ) -> Result<Response<CreateJoinTokenResponse>, Status> {
        check_encrypted(&request)?;
        let (node, client) = (&request.get_ref().node, &self.view.client);
        let verb = Verb::new(&request, node, format!("token --for {node}"));
        Ok(Response::new(CreateJoinTokenResponse { token: verb.carry_out(client, client.invite(node)).await?.token }))
    }

    async fn rebalance(&self, request: Request<RebalanceRequest>) -> Result<Response<RebalanceResponse>, Status> {
        let asked = request.get_ref();
        let balance = self.view.client.rebalance(asked);
        let flag = match (asked.pause, asked.resume) {
            (true, _) => " --pause",
            (_, true) => " --resume",
            (false, false) => "",
        };
        let balance = if asked.dry_run {
            balance.await?
        } else {
            Verb::new(&request, "control", format!("rebalance{flag}")).carry_out(&self.view.client, balance).await?
        };
        Ok(Response::new(RebalanceResponse { balance: Some(balance) }))
    }

    async fn split_shard(&self, request: Request<SplitShardRequest>) -> Result<Response<SplitShardResponse>, Status> {
        let asked = request.get_ref();
        let plan = self.view.client.split_shard(asked);
        let text = match *asked {
            SplitShardRequest { cancel: true, .. } => "ops cancel split".to_owned(),
            SplitShardRequest { dry_run: true, .. } => return Ok(Response::new(plan.await?)),
            SplitShardRequest { shard: Some(shard), into, .. } => {
                format!("split-shard {shard} --into {}", into.unwrap_or(2))
            }
            SplitShardRequest { total, .. } => format!("split-shard --total {}", total.unwrap_or(0)),
        };
        Ok(Response::new(Verb::new(&request, "control", text).carry_out(&self.view.client, plan).await?))
    }

    async fn set_maintenance(
        &self,
        request: Request<SetMaintenanceRequest>,
    ) -> Result<Response<SetMaintenanceResponse>, Status> {
        let (SetMaintenanceRequest { nodes, begins }, client) = (request.get_ref(), &self.view.client);
        let word = if *begins { "drain" } else { "resume" };
        let verb = Verb::new(&request, &nodes.join(", "), format!("node {word} {}", nodes.join(" ")));
        verb.carry_out(client, client.set_maintenance(nodes, *begins)).await?;
        Ok(Response::new(SetMaintenanceResponse {}))
    }

    async fn mark_atomic_restore(
        &self,
        request: Request<MarkAtomicRestoreRequest>,
    ) -> Result<Response<MarkAtomicRestoreResponse>, Status> {
        let MarkAtomicRestoreRequest { mark, restored_timestamp } = request.get_ref().clone();
        let mark = mark.unwrap_or_default();
        backups::check_may_mark(backups::admitted(&request)?, &mark.containers)?;
        self.view.client.mark_restore(&mark, Some(restored_timestamp)).await?;
        Ok(Response::new(MarkAtomicRestoreResponse {}))
    }

    async fn record_backup(
        &self,
        request: Request<RecordBackupRequest>,
    ) -> Result<Response<RecordBackupResponse>, Status> {
        let map = self.view.known_map()?;
        let containers = map.containers.iter().map(|container| (container.name.as_str(), &*container.labels));
        backups::check_may_record(&backups::admitted(&request)?.caller, containers)?;
        let backup = request.into_inner().backup.unwrap_or_default();
        self.view.client.record_backup(backup.at_ms, backup.documents, backup.bytes).await?;
        Ok(Response::new(RecordBackupResponse {}))
    }

    async fn transfer_leadership(
        &self,
        request: Request<TransferLeadershipRequest>,
    ) -> Result<Response<TransferLeadershipResponse>, Status> {
        let (asked, client) = (request.get_ref(), &self.view.client);
        let shards: Vec<String> = asked.shards.iter().map(|shard| format!(" --shard {shard}")).collect();
        let all = if asked.all_shards { " --shards" } else { "" };
        let text = format!("transfer-leadership --to {}{}{all}", asked.to, shards.concat());
        let verb = Verb::new(&request, &asked.to, text);
        let TransferControlResponse { leader, shards } = verb.carry_out(client, client.transfer(asked.clone())).await?;
        Ok(Response::new(TransferLeadershipResponse { leader, shards }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_stream_too_many_is_refused() {
        let permits = Arc::new(Semaphore::new(2));
        let (first, _second) = (admit(&permits, 2).unwrap(), admit(&permits, 2).unwrap());
        let refused = PublicError::from(&admit(&permits, 2).unwrap_err());
        assert_eq!(refused.code, Code::Overloaded);
        assert_eq!(refused.message, "the limit of 2 clients watching the cluster through this node has been reached");
        drop(first);
        assert!(admit(&permits, 2).is_ok());
    }

    #[test]
    fn a_refusal_is_waited_out_only_while_its_reason_may_pass() {
        let refusal = || PublicError::new(Code::Refused, "refused");
        let silent = |ms: u64| refusal().with(SILENT_MS, ms);
        assert!(!is_transient(&refusal(), 0));
        assert!(is_transient(&silent(10), 0));
        assert!(!is_transient(&silent(10), SETTLING_PAUSE_MS));
        assert!(is_transient(&silent(SETTLING_PAUSE_MS), 3 * SETTLING_PAUSE_MS));
        assert!(is_transient(&silent(10).with(UNHEARD, true), SETTLING_PAUSE_MS));
        assert!(is_transient(&refusal().with(ELECTING, true), SETTLING_PAUSE_MS));
        assert!(!is_transient(&refusal().with(ELECTING, true), SETTLING_MS_MAX));
    }
}
