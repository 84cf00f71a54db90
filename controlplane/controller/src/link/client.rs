//! Calls to the control plane: finds the leader among the controllers, and repeats calls until it answers.

use crate::limits::{CALL_TIMEOUT_MS, LEADER_SEARCH_MS, MESSAGE_BYTES_MAX};
use crate::membership::Membership;
use crate::peers::{Dialer, PeerChannel};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{
    BalanceView, ChangeSettingsRequest, ChangeSettingsResponse, ClusterSnapshot, LastBackup, ListEventsResponse,
    MarkRestoreRequest, RebalanceRequest, SecurityView, SetSecurityLevelRequest, TransferLeadershipRequest,
};
use phoenixmldb_proto::admin::{SplitShardRequest, SplitShardResponse};
use phoenixmldb_proto::call_outcome::never_sent;
use phoenixmldb_proto::internal::control_service_client::ControlServiceClient;
use phoenixmldb_proto::internal::{
    BalanceRequest, CertifyRequest, CertifyUserRequest, ChangeAccessRequest, ChangeAccessResponse,
    ControlChangeIndexesRequest, ControlChangeSettingsRequest, ControlCreateContainerRequest,
    ControlDeleteContainerRequest, ControlMarkRestoreRequest, ControlPostponeRebuildRequest,
    ControlRenameContainerRequest, GetSnapshotRequest, HeartbeatRequest, HeartbeatResponse, InviteRequest,
    NodeDescription, ReadEventsRequest, RecordBackupRequest, RecordCheckRequest, RecordVerbRequest, RegisterRequest,
    RemoveRequest, RemoveResponse, ReplaceDiskRequest, ReplaceDiskResponse, SecureRequest, SetMaintenanceRequest,
    ShardFinding, ShareAuthoritiesRequest, TransferControlRequest, TransferControlResponse, WatchMapRequest,
    WatchMapResponse,
};
use phoenixmldb_proto::internal::{ControlUpdateContainerRequest, SplitRequest};
use phoenixmldb_state::AccessChange;
use phoenixmldb_types::{
    CallId, ClusterMap, Code, ContainerId, ContainerName, ContainerOptions, IndexChange, MapContainer, NodeName,
    RaftId, RetentionChange, boxed,
};
use prost::Message;
use std::error::Error as _;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Response, Status, Streaming};

type AnyAnswer = Box<dyn std::any::Any + Send>;
type AnyCall<'a> = dyn Fn(ControlServiceClient<PeerChannel>) -> BoxFuture<'a, Result<AnyAnswer, Status>> + Sync + 'a;

#[must_use]
pub fn unavailable(message: String) -> PublicError {
    PublicError::new(Code::ControlUnavailable, message).help("phoenixmldb-cluster status")
}

/// Whether to ask another controller after this error. A server that does not know the call at all gives no help text.
fn another_may_know(error: &PublicError) -> bool {
    matches!(
        error.code,
        Code::NotLeader
            | Code::NoQuorum
            | Code::ControlUnavailable
            | Code::ShardUnavailable
            | Code::DeadlineExceeded
            | Code::ShuttingDown
            | Code::NotInitialised
            | Code::Cancelled
            // A node of another cluster has this address now.
            | Code::WrongCluster
    ) || (error.code == Code::Unsupported && error.help.is_empty())
}

pub struct ClientConfig<'a> {
    pub membership: &'a Membership,
    pub own: RaftId,
    /// Addresses that are asked whatever the cluster map says, because the controllers may have moved since.
    pub given: Vec<String>,
    pub dialer: Arc<dyn Dialer>,
    /// Returns an id that no call has had.
    pub new_call_id: Box<dyn Fn() -> CallId + Send + Sync>,
}

pub struct ControlClient {
    cluster_id: String,
    incarnation: String,
    /// Addresses from the configuration.
    given: Vec<String>,
    /// Addresses of the controllers in the latest cluster map.
    addresses: Mutex<Vec<String>>,
    leader: Mutex<Option<String>>,
    last_answer: Mutex<Instant>,
    dialer: Arc<dyn Dialer>,
    new_call_id: Box<dyn Fn() -> CallId + Send + Sync>,
}

impl ControlClient {
    #[must_use]
    pub fn new(config: ClientConfig<'_>) -> Self {
        let ClientConfig { membership, own, mut given, dialer, new_call_id } = config;
        let others = membership.voters.iter().filter(|voter| voter.raft_id != own);
        let mut addresses: Vec<String> = others.map(|voter| voter.peer_address.clone()).collect();
        // A voter that was greeted while it opened its ports did not know its address yet. The cluster map has it later.
        [&mut given, &mut addresses].into_iter().for_each(|list| list.retain(|address| !address.is_empty()));
        Self {
            cluster_id: membership.cluster_id.to_string(),
            incarnation: membership.incarnation.clone(),
            given,
            addresses: Mutex::new(addresses),
            leader: Mutex::new(None),
            last_answer: Mutex::new(Instant::now()),
            dialer,
            new_call_id,
        }
    }

    pub(super) fn stub(&self, address: &str) -> Result<ControlServiceClient<PeerChannel>, PublicError> {
        Ok(ControlServiceClient::new(self.dialer.channel(address)?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    /// The id that all attempts of one call share: that of the caller, or a new one.
    pub(super) fn call_id_bytes(&self, call_id: Option<CallId>) -> Bytes {
        Bytes::copy_from_slice(&call_id.unwrap_or_else(&self.new_call_id).0.to_be_bytes())
    }

    /// Takes the addresses of the controllers from a new map.
    pub fn update(&self, map: &ClusterMap) {
        let known: Vec<String> =
            map.nodes.iter().filter(|node| node.controller).map(|node| node.peer_address.clone()).collect();
        if !known.is_empty() {
            *self.addresses.lock() = known;
        }
    }

    /// Time since the leader last answered, in milliseconds. Heartbeats ask it twice a second.
    #[must_use]
    pub fn silent_ms(&self) -> u64 {
        u64::try_from(self.last_answer.lock().elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The addresses of the controllers, the leader first if it is known.
    #[must_use]
    pub fn addresses(&self) -> Vec<String> {
        let leader = self.leader.lock().clone();
        let mut addresses = self.addresses.lock().clone();
        for given in &self.given {
            if !addresses.contains(given) {
                addresses.push(given.clone());
            }
        }
        addresses.sort_by_key(|address| Some(address) != leader.as_ref());
        addresses
    }

    /// Calls the leader, and looks for it for up to `limit`. The call may be sent more than once, so it has to be
    /// idempotent. Gives up at once if no controller accepts connections and the outage has already outlasted a search.
    async fn ask<T, F, Fut>(&self, limit: Duration, call: F) -> Result<T, PublicError>
    where
        T: Send + 'static,
        F: Fn(ControlServiceClient<PeerChannel>) -> Fut + Sync,
        Fut: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.ask_within(limit, Duration::from_millis(CALL_TIMEOUT_MS), call).await
    }

    /// As [`Self::ask`], where one controller may take `patience` to answer.
    pub(super) async fn ask_within<T, F, Fut>(
        &self,
        limit: Duration,
        patience: Duration,
        call: F,
    ) -> Result<T, PublicError>
    where
        T: Send + 'static,
        F: Fn(ControlServiceClient<PeerChannel>) -> Fut + Sync,
        Fut: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let erased = |stub| call(stub).map_ok(|answer| Box::new(answer.into_inner()) as AnyAnswer).boxed();
        let answer = self.ask_erased(limit, patience, &erased).await?;
        Ok(*answer.downcast().expect("the answer is the one that `call` returned"))
    }

    /// The types of the call are erased, so that this loop is compiled once.
    #[boxed]
    async fn ask_erased(
        &self,
        limit: Duration,
        patience: Duration,
        call: &AnyCall<'_>,
    ) -> Result<AnyAnswer, PublicError> {
        let deadline = Instant::now() + limit;
        loop {
            let mut tried: Vec<String> = Vec::new();
            let mut is_unreachable = true;
            let mut todo = self.addresses();
            todo.reverse();
            while let Some(address) = todo.pop() {
                let left = deadline.saturating_duration_since(Instant::now());
                let attempt = left.min(patience);
                let answer = tokio::time::timeout(attempt, call(self.stub(&address)?)).await;
                is_unreachable &= matches!(&answer, Ok(Err(status)) if never_sent(status));
                let error = match answer {
                    Ok(Ok(answer)) => {
                        *self.leader.lock() = Some(address);
                        *self.last_answer.lock() = Instant::now();
                        return Ok(answer);
                    }
                    Ok(Err(status)) => {
                        let error = PublicError::from(&status);
                        // A broken connection has various codes, and always a source.
                        if status.source().is_none() && !another_may_know(&error) {
                            return Err(error);
                        }
                        error
                    }
                    Err(_) => unavailable(format!("no response within {} ms", attempt.as_millis())),
                };
                if let Some(leader) = error.get("leader_address")
                    && tried.len() < 16
                {
                    todo.retain(|other| other != leader);
                    todo.push(leader.to_owned());
                }
                tried.push(format!("{address}: {}", error.message));
            }
            *self.leader.lock() = None;
            if Instant::now() + Duration::from_millis(50) >= deadline {
                return Err(unavailable(format!("the control group has no leader: {}", tried.join("; "))));
            }
            // The pause comes first, so that callers that retry in a loop do not spin.
            tokio::time::sleep(Duration::from_millis(50)).await;
            if is_unreachable && self.silent_ms() >= LEADER_SEARCH_MS {
                return Err(unavailable(format!("the control group has no leader: {}", tried.join("; "))));
            }
        }
    }

    /// The id and the incarnation of the cluster.
    pub(super) fn cluster(&self) -> (String, String) {
        (self.cluster_id.clone(), self.incarnation.clone())
    }

    fn search() -> Duration {
        Duration::from_millis(LEADER_SEARCH_MS)
    }

    /// Registers a node with the leader. Returns the latest cluster map, because a registration goes through the log.
    pub(super) async fn register(&self, node: &NodeDescription) -> Result<ClusterMap, PublicError> {
        let request = RegisterRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            node: Some(node.clone()),
        };
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = request.clone();
                async move { client.register(request).await }
            })
            .await?;
        decode_map(&answer.map)
    }

    /// Sends a heartbeat. Returns the version of the latest cluster map, and which nodes are in maintenance.
    pub(super) async fn heartbeat(&self, mut request: HeartbeatRequest) -> Result<HeartbeatResponse, PublicError> {
        request.cluster_id = self.cluster_id.clone();
        request.incarnation = self.incarnation.clone();
        self.ask(Duration::from_millis(CALL_TIMEOUT_MS), |mut client| {
            let request = request.clone();
            async move { client.heartbeat(request).await }
        })
        .await
    }

    /// Creates a container, and returns whether this call did so. Calls with the same `call_id` take effect once.
    #[boxed]
    pub async fn create_container(
        &self,
        name: &ContainerName,
        options: &ContainerOptions,
        if_not_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), PublicError> {
        let request = ControlCreateContainerRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            name: name.to_string(),
            strip_whitespace: options.strip_whitespace,
            shard_key_path: options.shard_key_path.as_ref().map(ToString::to_string).unwrap_or_default(),
            indexes: options.indexes.iter().map(ToString::to_string).collect(),
            if_not_exists,
            call_id: Some(self.call_id_bytes(call_id)),
        };
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = request.clone();
                async move { client.create_container(request).await }
            })
            .await?;
        Ok((decode_container(&answer.container)?, answer.created))
    }

    /// Changes the indexes of a container, and returns whether anything was left to change. Calls with the same `call_id`
    /// take effect once.
    #[boxed]
    pub async fn change_indexes(
        &self,
        name: &ContainerName,
        change: &IndexChange,
        call_id: Option<CallId>,
    ) -> Result<(MapContainer, bool), PublicError> {
        let change = serde_json::to_vec(change)
            .map_err(|error| PublicError::new(Code::Internal, format!("encoding an index change: {error}")))?;
        let request = ControlChangeIndexesRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            container: name.to_string(),
            change: change.into(),
            call_id: Some(self.call_id_bytes(call_id)),
        };
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = request.clone();
                async move { client.change_indexes(request).await }
            })
            .await?;
        Ok((decode_container(&answer.container)?, answer.changed))
    }

    /// Deletes a container, and returns its id. Calls with the same `call_id` take effect once.
    #[boxed]
    pub async fn delete_container(
        &self,
        name: &ContainerName,
        if_exists: bool,
        call_id: Option<CallId>,
    ) -> Result<Option<ContainerId>, PublicError> {
        let request = ControlDeleteContainerRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            name: name.to_string(),
            if_exists,
            call_id: Some(self.call_id_bytes(call_id)),
        };
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = request.clone();
                async move { client.delete_container(request).await }
            })
            .await?;
        Ok(answer.deleted.then_some(ContainerId(answer.container)))
    }

    /// Renames a container. Calls with the same `call_id` take effect once.
    #[boxed]
    pub async fn rename_container(
        &self,
        name: &ContainerName,
        new_name: &ContainerName,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, PublicError> {
        let request = ControlRenameContainerRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            name: name.to_string(),
            new_name: new_name.to_string(),
            call_id: Some(self.call_id_bytes(call_id)),
        };
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = request.clone();
                async move { client.rename_container(request).await }
            })
            .await?;
        decode_container(&answer.container)
    }

    /// Changes the settings of a container. Calls with the same `call_id` take effect once.
    #[boxed]
    pub async fn update_container(
        &self,
        name: &ContainerName,
        change: RetentionChange,
        call_id: Option<CallId>,
    ) -> Result<MapContainer, PublicError> {
        let request = &ControlUpdateContainerRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            name: name.to_string(),
            history_ms: change.history_ms,
            expire_after_ms: change.expire_after_ms,
            call_id: Some(self.call_id_bytes(call_id)),
        };
        let answer =
            self.ask(Self::search(), |mut client| async move { client.update_container(request.clone()).await });
        decode_container(&answer.await?.container)
    }

    /// The cluster as the leader sees it.
    #[boxed]
    pub async fn snapshot(&self, limit: Duration) -> Result<ClusterSnapshot, PublicError> {
        let answer = self
            .ask(limit, |mut client| {
                let request =
                    GetSnapshotRequest { cluster_id: self.cluster_id.clone(), incarnation: self.incarnation.clone() };
                async move { client.get_snapshot(request).await }
            })
            .await?;
        ClusterSnapshot::decode(answer.snapshot)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading a snapshot: {error}")))
    }

    #[boxed]
    pub async fn events(&self, after_id: u64, limit: u32) -> Result<ListEventsResponse, PublicError> {
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = ReadEventsRequest {
                    cluster_id: self.cluster_id.clone(),
                    incarnation: self.incarnation.clone(),
                    after_id,
                    limit,
                };
                async move { client.read_events(request).await }
            })
            .await?;
        ListEventsResponse::decode(answer.events)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading events: {error}")))
    }

    /// Moves the leadership of the control group, or of shards.
    #[boxed]
    pub async fn transfer(&self, asked: TransferLeadershipRequest) -> Result<TransferControlResponse, PublicError> {
        let TransferLeadershipRequest { to, shards, all_shards, pin_ms } = asked;
        let request = TransferControlRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            to,
            shards,
            all_shards,
            pin_ms,
        };
        self.ask(Self::search(), |mut client| {
            let request = request.clone();
            async move { client.transfer_control(request).await }
        })
        .await
    }

    /// Gets a certificate for the key of this node.
    #[boxed]
    pub async fn certify(
        &self,
        node: &NodeName,
        raft_id: RaftId,
        names: &[String],
        key: &[u8],
    ) -> Result<String, PublicError> {
        let request = CertifyRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            node: node.to_string(),
            raft_id: raft_id.0,
            key: Bytes::copy_from_slice(key),
            names: names.to_vec(),
        };
        let answer = self.ask(Self::search(), |mut client| {
            let request = request.clone();
            async move { client.certify(request).await }
        });
        Ok(answer.await?.certificate)
    }

    /// Gets a certificate for the key of a user.
    #[boxed]
    pub async fn certify_user(&self, user: &str, key: &[u8]) -> Result<String, PublicError> {
        let answer = self.ask(Self::search(), |mut client| {
            let (cluster_id, incarnation) = (self.cluster_id.clone(), self.incarnation.clone());
            let (user, key) = (user.to_owned(), Bytes::copy_from_slice(key));
            async move { client.certify_user(CertifyUserRequest { cluster_id, incarnation, user, key }).await }
        });
        Ok(answer.await?.certificate)
    }

    /// Makes a token with which a node of this name can join.
    #[boxed]
    pub async fn invite(&self, node: &str) -> Result<String, PublicError> {
        let answer = self.ask(Self::search(), |mut client| {
            let (cluster_id, incarnation) = (self.cluster_id.clone(), self.incarnation.clone());
            let request = InviteRequest { cluster_id, incarnation, node: node.to_owned() };
            async move { client.invite(request).await }
        });
        Ok(answer.await?.token)
    }

    /// Gets the authorities for certificates from another controller.
    #[boxed]
    pub async fn share_authorities(&self) -> Result<Bytes, PublicError> {
        let answer = self.ask(Self::search(), |mut client| {
            let (cluster_id, incarnation) = (self.cluster_id.clone(), self.incarnation.clone());
            async move { client.share_authorities(ShareAuthoritiesRequest { cluster_id, incarnation }).await }
        });
        Ok(answer.await?.authorities)
    }

    /// Closes the cluster or opens it again, or makes new authorities. By default it only asks how closed the cluster is.
    #[boxed]
    pub async fn secure(&self, asked: &SetSecurityLevelRequest) -> Result<SecurityView, PublicError> {
        let SetSecurityLevelRequest { level, force, new_authority, chain } = asked;
        let answer = self.ask(Self::search(), |mut client| {
            let (cluster_id, incarnation) = (self.cluster_id.clone(), self.incarnation.clone());
            let request = SecureRequest {
                cluster_id,
                incarnation,
                level: level.clone(),
                force: *force,
                new_authority: *new_authority,
                chain: chain.clone(),
            };
            async move { client.secure(request).await }
        });
        SecurityView::decode(answer.await?.security)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading the security status: {error}")))
    }

    /// Evens out the nodes, or says what would move.
    #[boxed]
    pub async fn rebalance(&self, asked: &RebalanceRequest) -> Result<BalanceView, PublicError> {
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = BalanceRequest {
                    cluster_id: self.cluster_id.clone(),
                    incarnation: self.incarnation.clone(),
                    request: asked.encode_to_vec().into(),
                };
                async move { client.balance(request).await }
            })
            .await?;
        BalanceView::decode(answer.balance)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading the balance report: {error}")))
    }

    /// Starts, plans or cancels splits.
    #[boxed]
    pub async fn split_shard(&self, asked: &SplitShardRequest) -> Result<SplitShardResponse, PublicError> {
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = SplitRequest {
                    cluster_id: self.cluster_id.clone(),
                    incarnation: self.incarnation.clone(),
                    request: asked.encode_to_vec().into(),
                };
                async move { client.split(request).await }
            })
            .await?;
        SplitShardResponse::decode(answer.plan)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading the plan of a split: {error}")))
    }

    /// Changes settings of the cluster, and returns all of them.
    #[boxed]
    pub async fn change_settings(&self, asked: &ChangeSettingsRequest) -> Result<ChangeSettingsResponse, PublicError> {
        let answer = self
            .ask(Self::search(), |mut client| {
                let request = ControlChangeSettingsRequest {
                    cluster_id: self.cluster_id.clone(),
                    incarnation: self.incarnation.clone(),
                    request: asked.encode_to_vec().into(),
                };
                async move { client.change_settings(request).await }
            })
            .await?;
        ChangeSettingsResponse::decode(answer.settings)
            .map_err(|error| PublicError::new(Code::Internal, format!("reading settings: {error}")))
    }

    /// Records the results of comparing copies.
    #[boxed]
    pub async fn record_check(&self, findings: &[ShardFinding]) -> Result<(), PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = RecordCheckRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                findings: findings.to_vec(),
            };
            async move { client.record_check(request).await }
        })
        .await?;
        Ok(())
    }

    /// Begins or ends the maintenance of these nodes.
    #[boxed]
    pub async fn set_maintenance(&self, nodes: &[String], begins: bool) -> Result<(), PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = SetMaintenanceRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                nodes: nodes.to_vec(),
                begins,
            };
            async move { client.set_maintenance(request).await }
        })
        .await
        .map(drop)
    }

    /// Marks the containers of a restore as unfinished, or removes the marks. `atomic` is the `restored_timestamp` of an
    /// atomic restore.
    #[boxed]
    pub async fn mark_restore(&self, mark: &MarkRestoreRequest, atomic: Option<u64>) -> Result<(), PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = ControlMarkRestoreRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                containers: mark.containers.clone(),
                backup: mark.backup.clone(),
                backup_time: mark.backup_time.clone(),
                finished: mark.finished,
                atomic: atomic.is_some(),
                restored_timestamp: atomic.unwrap_or_default(),
            };
            async move { client.mark_restore(request).await }
        })
        .await
        .map(drop)
    }

    /// Records a backup of all containers.
    #[boxed]
    pub async fn record_backup(&self, LastBackup { at_ms, documents, bytes }: LastBackup) -> Result<(), PublicError> {
        self.ask(Self::search(), |mut client| {
            let (cluster_id, incarnation) = (self.cluster_id.clone(), self.incarnation.clone());
            let request = RecordBackupRequest { cluster_id, incarnation, at_ms, documents, bytes };
            async move { client.record_backup(request).await }
        })
        .await
        .map(drop)
    }

    /// Records what an operator has asked for, and why it was refused if it was.
    #[boxed]
    pub async fn record_verb(
        &self,
        subject: &str,
        verb: &str,
        (who, verified): (&str, bool),
        refusal: &str,
    ) -> Result<(), PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = RecordVerbRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                subject: subject.to_owned(),
                verb: verb.to_owned(),
                who: who.to_owned(),
                refusal: refusal.to_owned(),
                verified,
            };
            async move { client.record_verb(request).await }
        })
        .await
        .map(drop)
    }

    /// Changes who may do what. `by` is who asks for it.
    #[boxed]
    pub async fn change_access(&self, change: &AccessChange, by: &str) -> Result<ChangeAccessResponse, PublicError> {
        let change = serde_json::to_vec(change)
            .map_err(|error| PublicError::new(Code::Internal, format!("writing a change: {error}")))?;
        self.ask(Self::search(), |mut client| {
            let request = ChangeAccessRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                change: change.clone().into(),
                by: by.to_owned(),
            };
            async move { client.change_access(request).await }
        })
        .await
    }

    /// Begins to remove a node, or cancels that.
    #[boxed]
    pub async fn remove(&self, node: &str, cancel: bool) -> Result<RemoveResponse, PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = RemoveRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                node: node.to_owned(),
                cancel,
            };
            async move { client.remove(request).await }
        })
        .await
    }

    /// Postpones the re-replication of a node's lost disk; 0 ends the postponement.
    #[boxed]
    pub async fn postpone_rebuild(&self, node: &str, postpone_ms: u64) -> Result<(), PublicError> {
        let asked = self.ask(Self::search(), |mut client| {
            let request = ControlPostponeRebuildRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                node: node.to_owned(),
                postpone_ms,
            };
            async move { client.postpone_rebuild(request).await }
        });
        asked.await.map(drop)
    }

    /// Gives up the disk of a node. Its name is free for another disk then.
    #[boxed]
    pub async fn replace_disk(&self, node: &str) -> Result<ReplaceDiskResponse, PublicError> {
        self.ask(Self::search(), |mut client| {
            let request = ReplaceDiskRequest {
                cluster_id: self.cluster_id.clone(),
                incarnation: self.incarnation.clone(),
                node: node.to_owned(),
            };
            async move { client.replace_disk(request).await }
        })
        .await
    }

    /// Watches the cluster map through the controller at one address.
    pub(super) async fn watch(
        &self,
        address: &str,
        known_version: u64,
    ) -> Result<Streaming<WatchMapResponse>, PublicError> {
        let mut client = self.stub(address)?;
        let request = WatchMapRequest {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation.clone(),
            known_version,
        };
        let limit = Duration::from_millis(CALL_TIMEOUT_MS);
        match tokio::time::timeout(limit, client.watch_map(request)).await {
            Ok(answer) => Ok(answer.map_err(|status| PublicError::from(&status))?.into_inner()),
            Err(_) => Err(unavailable(format!("{address}: no response within {} ms", limit.as_millis()))),
        }
    }
}

pub(super) fn decode_map(bytes: &[u8]) -> Result<ClusterMap, PublicError> {
    serde_json::from_slice(bytes)
        .map_err(|error| PublicError::new(Code::Internal, format!("reading a cluster map: {error}")))
}

pub(super) fn decode_container(bytes: &[u8]) -> Result<MapContainer, PublicError> {
    serde_json::from_slice(bytes)
        .map_err(|error| PublicError::new(Code::Internal, format!("reading a container: {error}")))
}

#[cfg(test)]
#[path = "client_test.rs"]
pub(super) mod tests;
