//! Cluster administration: status, events, replica consistency checks, leadership and membership.

use crate::documents::ReadOptions;
use crate::leader_cache::{Placements, cluster, routes, topology};
use crate::{Client, ClientError};
use phoenixmldb_proto::admin::{
    AcceptDataLossRequest, AcceptDataLossResponse, BalanceView, ChangeSettingsRequest, CheckShardsRequest,
    ClusterSetting, ClusterSnapshot, CreateJoinTokenRequest, Event, GetClusterRequest, GetNodeMetricsRequest,
    GetNodeMetricsResponse, GetSecurityRequest, LastBackup, ListEventsRequest, LocateRequest, LocateResponse,
    RebalanceRequest, RebuildNodeRequest, RebuildNodeResponse, RecordBackupRequest, RemoveNodeRequest,
    RemoveNodeResponse, SecurityView, SetMaintenanceRequest, SetSecurityLevelRequest, ShardCheck, ShardLeft,
    SplitShardRequest, SplitShardResponse, Topology, TransferLeadershipRequest, WatchClusterRequest,
    WatchClusterResponse,
};
use phoenixmldb_proto::admin::{
    FinalizeUpgradeRequest, FinalizeUpgradeResponse, RecoverQuorumRequest, RecoverQuorumResponse,
};
use phoenixmldb_proto::v1::Consistency;
use phoenixmldb_proto::{OPERATOR, PublicError};
use phoenixmldb_types::{Code, ContainerName, NameError, Partitioner};
use std::sync::LazyLock;
use std::time::Duration;
use tonic::metadata::MetadataValue;
use tonic::{Request, Streaming};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// The name of the user of this process, in systems that list users in a file.
#[cfg(unix)]
fn user() -> Option<String> {
    use std::os::unix::fs::MetadataExt;
    let id = std::fs::metadata("/proc/self").ok()?.uid().to_string();
    let users = std::fs::read_to_string("/etc/passwd").ok()?;
    let mut all = users.lines().map(|line| line.split(':').collect::<Vec<_>>());
    all.find(|fields| fields.get(2) == Some(&id.as_str())).map(|fields| fields[0].to_owned())
}

#[cfg(not(unix))]
fn user() -> Option<String> {
    None
}

/// The user and the host of this process: `ann@laptop`. Parts that the system does not tell are left out.
fn who() -> &'static str {
    static WHO: LazyLock<String> = LazyLock::new(|| {
        let set = |names: &[&str]| names.iter().find_map(|name| std::env::var(name).ok()).unwrap_or_default();
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
        let host = host.unwrap_or_else(|_| set(&["HOSTNAME", "COMPUTERNAME"]));
        // Services and containers often have no such variable.
        let user = Some(set(&["USER", "LOGNAME", "USERNAME"])).filter(|user| !user.is_empty()).or_else(user);
        match (user.unwrap_or_default(), host.trim()) {
            (user, "") => user,
            (user, host) => format!("{user}@{host}"),
        }
    });
    &WHO
}

/// The result of [`Client::container_layout`].
#[derive(Clone, Debug)]
pub struct ContainerLayout {
    placement_name: ContainerName,
    is_compact: bool,
    /// The number of shards in the cluster.
    pub cluster_shards: usize,
}

impl ContainerLayout {
    /// Hashes names and shard keys. Adjacent hashes are on the same shard.
    #[must_use]
    pub const fn partitioner(&self) -> Partitioner<'_> {
        Partitioner { name: &self.placement_name, is_compact: self.is_compact }
    }
}

impl Client {
    /// A request that changes the cluster. It says who asks, for the list of events.
    pub(crate) fn signed<T>(&self, message: T) -> Request<T> {
        let mut request = self.request(message);
        request.metadata_mut().insert_bin(OPERATOR, MetadataValue::from_bytes(who().as_bytes()));
        request
    }

    /// Returns one node's view of the cluster. [`ClusterSnapshot::view_age_ms`] is the age of that view, and
    /// [`ClusterSnapshot::quorum`] is false if the node cannot reach a majority of the controllers. Use
    /// [`Client::get_confirmed_cluster`] to fall back to other nodes in that case.
    pub async fn get_cluster(&self) -> Result<ClusterSnapshot, ClientError> {
        self.run_report(|channel| {
            let request = self.request(GetClusterRequest {});
            async move { Ok(cluster(channel).get_cluster(request).await?.into_inner().cluster.unwrap_or_default()) }
        })
        .await
    }

    /// Streams one node's view of the cluster: an initial snapshot, then one after every change, at most once per
    /// `interval_ms` milliseconds. The stream has no deadline. If it ends or fails, call this method again to fail over
    /// to another node.
    pub async fn watch_cluster(&self, interval_ms: u32) -> Result<Streaming<WatchClusterResponse>, ClientError> {
        self.run_report(|channel| {
            let request = tonic::Request::new(WatchClusterRequest { interval_ms });
            async move { Ok(cluster(channel).watch_cluster(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns whether a node is ready to serve documents, like its `/ready` endpoint. To check a specific node, use a
    /// client configured with only that node and [`crate::ClusterClientOptions::no_discovery`].
    pub async fn is_ready(&self) -> Result<bool, ClientError> {
        let status = self.run_report(|channel| {
            let request = self.request(HealthCheckRequest::default());
            async move { Ok(HealthClient::new(channel).check(request).await?.into_inner().status()) }
        });
        Ok(status.await? == ServingStatus::Serving)
    }

    /// Returns the cluster's nodes, shards and shard leaders. Unless [`crate::ClusterClientOptions::no_discovery`] is
    /// set, the client also adds these nodes to its connection pool.
    pub async fn get_topology(&self) -> Result<Topology, ClientError> {
        let (topology, address) = self.run_on(topology).await?;
        if let Some(node) = self.inner.pool.connection(&address).filter(|_| !self.options().no_discovery) {
            self.inner.pool.learn_topology(&node, &topology).await;
        }
        Ok(topology)
    }

    /// Returns how the documents of a container are spread over the shards. The container need not exist.
    pub async fn container_layout(&self, name: &str) -> Result<ContainerLayout, ClientError> {
        let response = self.run(None, routes).await?;
        let cluster_shards = response.topology.as_ref().map_or(0, |topology| topology.shards.len());
        let placements = Placements::of(response);
        let invalid =
            |error: NameError| crate::binary::refusal(PublicError::new(Code::InvalidArgument, error.to_string()));
        Ok(ContainerLayout {
            placement_name: ContainerName::parse(placements.name(name)).map_err(invalid)?,
            is_compact: placements.is_compact(name),
            cluster_shards,
        })
    }

    /// Returns the name that a container was created with. Its documents are hashed with that name even after a
    /// rename. For a co-located container, it is the name of its group.
    pub async fn original_container_name(&self, name: &str) -> Result<String, ClientError> {
        Ok(Placements::of(self.run(None, routes).await?).name(name).to_owned())
    }

    /// Returns a document's shard and the nodes that hold its replicas. In a container without a shard key path, the
    /// document need not exist.
    ///
    /// Errors: `INVALID_ARGUMENT` for an invalid name; `DOCUMENT_NOT_FOUND` in a container with a shard key path.
    pub async fn locate(&self, container: &str, name: &str) -> Result<LocateResponse, ClientError> {
        let located = self.locate_key(container, name).await?;
        if located.shard_key_path.is_empty() {
            return Ok(located);
        }
        let read = ReadOptions { consistency: Consistency::Strong, ..ReadOptions::default() };
        let found = self.document_exists_with_options(container, name, read).await?;
        match found.document.and_then(|document| document.placed_by) {
            Some(hash) => self.locate_any(container, "", Some(hash)).await,
            None => {
                let path = located.shard_key_path;
                let message =
                    format!("document {container}/{name} does not exist, and its shard depends on its value at {path}");
                let error = PublicError::new(Code::DocumentNotFound, message);
                let error = error.help(format!("phoenixmldb-cluster locate {container} --shard-key KEY"));
                let node = found.read.unwrap_or_default().node;
                Err(ClientError::Refused { error: Box::new(error), node, attempts: 1 })
            }
        }
    }

    /// Returns the shard for a shard key and the nodes that hold its replicas. In a container without a shard key path,
    /// `key` is a document name.
    ///
    /// Errors: `INVALID_ARGUMENT` for an invalid name.
    pub async fn locate_key(&self, container: &str, key: &str) -> Result<LocateResponse, ClientError> {
        self.locate_any(container, key, None).await
    }

    async fn locate_any(&self, container: &str, key: &str, hash: Option<u64>) -> Result<LocateResponse, ClientError> {
        let message = LocateRequest { container: container.to_owned(), key: key.to_owned(), hash };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(cluster(channel).locate(request).await?.into_inner()) }
        })
        .await
    }

    /// Lists events with IDs greater than `after_id`, oldest first. `limit` is the maximum number of events, up to
    /// 1,000; 0 means 1,000.
    pub async fn list_events(&self, after_id: u64, limit: u32) -> Result<Vec<Event>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListEventsRequest { after_id, limit });
            async move { Ok(cluster(channel).list_events(request).await?.into_inner().events) }
        })
        .await
    }

    /// Compares the content of all replicas of the given shards, or of every shard if the list is empty. Large shards
    /// take a long time to read; check one shard per call to give each the full
    /// [`crate::ClusterClientOptions::request_timeout`].
    pub async fn check_shards(&self, shards: Vec<u32>) -> Result<Vec<ShardCheck>, ClientError> {
        let message = CheckShardsRequest { shards };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(cluster(channel).check_shards(request).await?.into_inner().shards) }
        })
        .await
    }

    /// Returns the metrics of a member in the Prometheus text format. Any node relays them, so the member need not be
    /// reachable from the client.
    ///
    /// Errors: `REFUSED` if the member does not respond.
    pub async fn get_node_metrics(&self, node: &str) -> Result<String, ClientError> {
        Ok(self.get_node_diagnostics(node).await?.text)
    }

    /// Like [`Client::get_node_metrics`], but also returns the member's configuration and version.
    pub async fn get_node_diagnostics(&self, node: &str) -> Result<GetNodeMetricsResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetNodeMetricsRequest { node: node.to_owned() });
            async move { Ok(cluster(channel).get_node_metrics(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns the cluster's security level and the certificate status of its nodes.
    pub async fn get_security(&self) -> Result<SecurityView, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetSecurityRequest {});
            async move { Ok(cluster(channel).get_security(request).await?.into_inner().security.unwrap_or_default()) }
        })
        .await
    }

    /// Raises the security level. At `peers`, every new node needs a join token; at `clients`, clients must use TLS too.
    /// A level below the current one changes nothing.
    ///
    /// Errors: `REFUSED`, listing the nodes or clients that would be locked out.
    pub async fn set_security_level(&self, level: &str) -> Result<SecurityView, ClientError> {
        self.close(level, false).await
    }

    /// Lowers the security level. At `peers`, clients may connect without TLS again. Nodes keep their mutual TLS, so
    /// `tls` only lets named nodes join without a token again.
    ///
    /// Errors: `REFUSED` for `open`, and for `tls` if the cluster has users.
    pub async fn lower_security_level(&self, level: &str) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { level: level.to_owned(), lower: true, ..Default::default() }).await
    }

    /// Rejects unencrypted clients from now on, including recently active ones. In contrast,
    /// [`Client::set_security_level`] with `clients` does not lock out a client that was active within the last hour.
    ///
    /// Errors: `REFUSED`, listing the nodes that would be locked out.
    pub async fn shut_out_plain_clients(&self) -> Result<SecurityView, ClientError> {
        self.close("clients", true).await
    }

    /// Rotates the cluster's certificate authorities. Nodes obtain new certificates automatically. Clients that trust
    /// only the previous CA accept the new certificates, but must be given the new CA before a second rotation.
    ///
    /// Errors: `REFUSED` if the cluster has no CA.
    pub async fn replace_authorities(&self) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { new_authority: true, ..SetSecurityLevelRequest::default() }).await
    }

    /// Like [`Client::replace_authorities`], but also succeeds if the key of the current CA is lost. Clients then need the
    /// new CA certificate.
    pub async fn force_new_authorities(&self) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { new_authority: true, force: true, ..Default::default() }).await
    }

    /// Installs a certificate chain for nodes to present to clients. `chain` contains, in PEM format, the certificate
    /// that an external CA issued for [`SecurityView::signing_request`] and the intermediates up to its root. An empty
    /// string removes the chain.
    ///
    /// Errors: `INVALID_ARGUMENT` if clients could not verify the chain; `REFUSED` if the cluster has no CA.
    pub async fn set_chain(&self, chain: &str) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { chain: Some(chain.to_owned()), ..SetSecurityLevelRequest::default() })
            .await
    }

    async fn close(&self, level: &str, force: bool) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { level: level.to_owned(), force, ..SetSecurityLevelRequest::default() })
            .await
    }

    async fn secure(&self, message: SetSecurityLevelRequest) -> Result<SecurityView, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move {
                let answer = cluster(channel).set_security_level(request).await?;
                Ok(answer.into_inner().security.unwrap_or_default())
            }
        })
        .await
    }

    /// Creates a token that lets one node join the cluster. The token is valid for one hour. Anyone who
    /// holds it can join under that node name, so it is sent only over an encrypted or local connection.
    pub async fn create_join_token(&self, node: &str) -> Result<String, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(CreateJoinTokenRequest { node: node.to_owned() });
            async move { Ok(cluster(channel).create_join_token(request).await?.into_inner().token) }
        })
        .await
    }

    /// Decommissions a node. Its replicas first move to other nodes; [`RemoveNodeResponse::copies_left`] is the number
    /// remaining. Removal is complete when [`Client::get_cluster`] no longer lists the node.
    ///
    /// Errors: `NODE_NOT_FOUND`; `REFUSED` if the other nodes cannot take the replicas, or while the node is a voter in
    /// the control group.
    pub async fn remove_node(&self, node: &str) -> Result<RemoveNodeResponse, ClientError> {
        self.ask_to_remove(RemoveNodeRequest { node: node.to_owned(), cancel: false }).await
    }

    /// Cancels [`Client::remove_node`] while the node still holds replicas. This call does not move replicas back.
    pub async fn keep_node(&self, node: &str) -> Result<(), ClientError> {
        self.ask_to_remove(RemoveNodeRequest { node: node.to_owned(), cancel: true }).await.map(drop)
    }

    /// Declares a node's disk lost or corrupt. Its replicas are rebuilt from the surviving ones, and the node can
    /// rejoin under the same name with an empty data directory. Until re-replication completes, [`Client::get_cluster`]
    /// lists the lost disk as the node [`RebuildNodeResponse::former`].
    ///
    /// Errors: `NODE_NOT_FOUND`; `REFUSED` while the node is running, or if a shard has no quorum without it.
    pub async fn rebuild_node(&self, node: &str) -> Result<RebuildNodeResponse, ClientError> {
        let message = RebuildNodeRequest { node: node.to_owned() };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).rebuild_node(request).await?.into_inner()) }
        })
        .await
    }

    /// Recovers shards that have permanently lost their quorum. Each shard restarts from one surviving replica, and
    /// writes that reached only the other replicas are lost. A shard with no surviving replica restarts empty. Returns
    /// the new location of each shard.
    ///
    /// Errors: `INVALID_ARGUMENT` if a shard does not exist; `REFUSED` if a shard has a quorum or may regain it.
    pub async fn accept_data_loss(&self, shards: Vec<u32>) -> Result<Vec<ShardLeft>, ClientError> {
        Ok(self
            .accept_data_loss_with(AcceptDataLossRequest { shards, ..AcceptDataLossRequest::default() })
            .await?
            .shards)
    }

    /// As [`Self::accept_data_loss`], with the timestamp oracle and the nodes that are given up.
    pub async fn accept_data_loss_with(
        &self,
        message: AcceptDataLossRequest,
    ) -> Result<AcceptDataLossResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).accept_data_loss(request).await?.into_inner()) }
        })
        .await
    }

    /// Restarts a control group that has permanently lost its quorum from the most up-to-date surviving controller.
    /// Changes that reached only the lost nodes are discarded, and their disks can never rejoin. The call is idempotent.
    ///
    /// Errors: `NODE_NOT_FOUND`; `REFUSED` if the request does not accept the loss, a quorum exists, a named node is
    /// running, another member is not, or no controller has survived.
    pub async fn recover_quorum(&self, request: RecoverQuorumRequest) -> Result<RecoverQuorumResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(request.clone());
            async move { Ok(cluster(channel).recover_quorum(request).await?.into_inner()) }
        })
        .await
    }

    /// Finalizes an upgrade that nodes are holding, which enables the new features and rules out a rollback.
    ///
    /// Errors: `REFUSED` unless every member is running the new version.
    pub async fn finalize_upgrade(&self) -> Result<FinalizeUpgradeResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(FinalizeUpgradeRequest {});
            async move { Ok(cluster(channel).finalize_upgrade(request).await?.into_inner()) }
        })
        .await
    }

    /// Atomically changes settings of the running cluster and returns all settings. Keys and values use the syntax of
    /// the configuration file, such as `sharding.repairAfter` and `10min`. With no changes, it only returns the
    /// settings.
    ///
    /// Errors: `INVALID_ARGUMENT` for an unknown key or an invalid value.
    pub async fn change_settings(
        &self,
        changes: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Vec<ClusterSetting>, ClientError> {
        let message = ChangeSettingsRequest { changes: changes.into_iter().collect() };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).change_settings(request).await?.into_inner().settings) }
        })
        .await
    }

    async fn ask_to_remove(&self, message: RemoveNodeRequest) -> Result<RemoveNodeResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).remove_node(request).await?.into_inner()) }
        })
        .await
    }

    /// Starts rebalancing replicas and leaders across nodes, and returns the remaining work immediately.
    /// [`ClusterSnapshot::balance`] reports completion. The request can instead ask for the plan only, or pause or
    /// resume rebalancing.
    ///
    /// Errors: `REFUSED` while rebalancing is paused, a replica is missing, or a node is being removed.
    pub async fn rebalance(&self, request: RebalanceRequest) -> Result<BalanceView, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(request);
            async move { Ok(cluster(channel).rebalance(request).await?.into_inner().balance.unwrap_or_default()) }
        })
        .await
    }

    /// Starts splitting shards, and returns the plan immediately. The operation `split` in
    /// [`ClusterSnapshot::operations`] reports progress. The request can instead ask for the plan only, or cancel.
    ///
    /// Errors: `INVALID_ARGUMENT` for an unknown shard or an invalid count; `REFUSED` while another split is running,
    /// replicas are down or moving, disk space is short, or an upgrade is unfinished.
    pub async fn split_shard(&self, request: SplitShardRequest) -> Result<SplitShardResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(request);
            async move { Ok(cluster(channel).split_shard(request).await?.into_inner()) }
        })
        .await
    }

    /// Transfers leadership of the control group to a node. Returns the leader's name once the transfer is confirmed.
    ///
    /// Errors: `NODE_NOT_FOUND`; `UNSUPPORTED` if the node is not a voter.
    pub async fn transfer_leadership(&self, to: &str) -> Result<String, ClientError> {
        let message = TransferLeadershipRequest { to: to.to_owned(), ..TransferLeadershipRequest::default() };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).transfer_leadership(request).await?.into_inner().leader) }
        })
        .await
    }

    /// Transfers leadership of the given shards to a node, or of all shards with a replica on that node if the list is
    /// empty. Returns the shard IDs immediately. Each transfer happens once the node's replica has caught up;
    /// [`Client::get_cluster`] shows the current leaders. Rebalancing leaves these leaders in place for ten minutes.
    pub async fn transfer_shards(&self, to: &str, shards: Vec<u32>) -> Result<Vec<u32>, ClientError> {
        self.ask_to_lead(to, shards, None).await
    }

    /// Like [`Client::transfer_shards`], but pins the leaders for the duration `pin`.
    pub async fn transfer_shards_for(
        &self,
        to: &str,
        shards: Vec<u32>,
        pin: Duration,
    ) -> Result<Vec<u32>, ClientError> {
        self.ask_to_lead(to, shards, Some(pin)).await
    }

    /// Puts nodes into maintenance. They hand over leadership, continue as followers, and can be stopped and restarted.
    /// Returns immediately; a node's entry in [`ClusterSnapshot::operations`] becomes `ready` when it no longer leads
    /// any group. Call [`Client::end_maintenance`] afterwards.
    ///
    /// Errors: `NODE_NOT_FOUND`; `REFUSED` if no other node could lead a shard, the timestamp oracle or the control
    /// group.
    pub async fn begin_maintenance(&self, nodes: Vec<String>) -> Result<(), ClientError> {
        self.set_maintenance(SetMaintenanceRequest { nodes, begins: true }).await
    }

    /// Ends maintenance started by [`Client::begin_maintenance`]. Leaders are rebalanced onto the nodes.
    pub async fn end_maintenance(&self, nodes: Vec<String>) -> Result<(), ClientError> {
        self.set_maintenance(SetMaintenanceRequest { nodes, begins: false }).await
    }

    async fn set_maintenance(&self, message: SetMaintenanceRequest) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { cluster(channel).set_maintenance(request).await.map(drop) }
        })
        .await
    }

    /// Records a completed backup of all containers. [`ClusterSnapshot::last_backup`] reports the most recent one.
    pub async fn record_backup(&self, backup: LastBackup) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(RecordBackupRequest { backup: Some(backup) });
            async move { cluster(channel).record_backup(request).await.map(drop) }
        })
        .await
    }

    async fn ask_to_lead(&self, to: &str, shards: Vec<u32>, pin: Option<Duration>) -> Result<Vec<u32>, ClientError> {
        let pin_ms = pin.map(|pin| u64::try_from(pin.as_millis()).unwrap_or(u64::MAX));
        let (to, all_shards) = (to.to_owned(), shards.is_empty());
        let message = TransferLeadershipRequest { to, all_shards, shards, pin_ms };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).transfer_leadership(request).await?.into_inner().shards) }
        })
        .await
    }
}
