//! Calls for operators: the state of the cluster, its events, checks of its copies, and changes of leadership and
//! membership.

use crate::documents::ReadOptions;
use crate::leader_cache::{cluster, topology};
use crate::{Client, ClientError};
use phoenixmldb_proto::admin::{
    AcceptDataLossRequest, BalanceView, ChangeSettingsRequest, CheckShardsRequest, ClusterSetting, ClusterSnapshot,
    CreateJoinTokenRequest, Event, GetClusterRequest, GetSecurityRequest, LastBackup, ListEventsRequest, LocateRequest,
    LocateResponse, RebalanceRequest, RebuildNodeRequest, RebuildNodeResponse, RecordBackupRequest, RemoveNodeRequest,
    RemoveNodeResponse, SecurityView, SetMaintenanceRequest, SetSecurityLevelRequest, ShardCheck, ShardLeft, Topology,
    TransferLeadershipRequest, WatchClusterRequest, WatchClusterResponse,
};
use phoenixmldb_proto::v1::Consistency;
use phoenixmldb_proto::{OPERATOR, PublicError};
use phoenixmldb_types::Code;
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

impl Client {
    /// A request that changes the cluster. It says who asks, for the list of events.
    pub(crate) fn signed<T>(&self, message: T) -> Request<T> {
        let mut request = self.request(message);
        request.metadata_mut().insert_bin(OPERATOR, MetadataValue::from_bytes(who().as_bytes()));
        request
    }

    /// The cluster as one node sees it. [`ClusterSnapshot::view_age_ms`] is the age of that view, and
    /// [`ClusterSnapshot::quorum`] is false when the node cannot reach a majority of the controllers.
    /// [`Client::get_confirmed_cluster`] also asks other nodes then.
    pub async fn get_cluster(&self) -> Result<ClusterSnapshot, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetClusterRequest {});
            async move { Ok(cluster(channel).get_cluster(request).await?.into_inner().cluster.unwrap_or_default()) }
        })
        .await
    }

    /// Streams the cluster as one node sees it: a snapshot at once, and one after every change, at most one in
    /// `interval_ms` milliseconds. The stream has no deadline. When it ends or fails, call again: another node takes
    /// over.
    pub async fn watch_cluster(&self, interval_ms: u32) -> Result<Streaming<WatchClusterResponse>, ClientError> {
        self.run(None, |channel| {
            let request = tonic::Request::new(WatchClusterRequest { interval_ms });
            async move { Ok(cluster(channel).watch_cluster(request).await?.into_inner()) }
        })
        .await
    }

    /// Whether a node is ready to serve documents, as its `/ready` page says. To ask one certain node, use a client
    /// with this node alone and with [`crate::ClusterClientOptions::no_discovery`].
    pub async fn is_ready(&self) -> Result<bool, ClientError> {
        let status = self.run(None, |channel| {
            let request = self.request(HealthCheckRequest::default());
            async move { Ok(HealthClient::new(channel).check(request).await?.into_inner().status()) }
        });
        Ok(status.await? == ServingStatus::Serving)
    }

    /// The nodes of the cluster, its shards, and who leads them. Unless [`crate::ClusterClientOptions::no_discovery`]
    /// is set, the client calls these nodes from now on, too.
    pub async fn get_topology(&self) -> Result<Topology, ClientError> {
        let topology = self.run(None, topology).await?;
        if !self.options().no_discovery {
            self.learn(&topology);
        }
        Ok(topology)
    }

    /// The shard of a document, and the nodes that hold the shard. In a container without a shard key path the document
    /// need not exist.
    ///
    /// Refusals: `INVALID_ARGUMENT` for an invalid name; `DOCUMENT_NOT_FOUND` in a container with a shard key path.
    pub async fn locate(&self, container: &str, name: &str) -> Result<LocateResponse, ClientError> {
        let located = self.locate_key(container, name).await?;
        if located.shard_key_path.is_empty() {
            return Ok(located);
        }
        let read = ReadOptions { consistency: Consistency::Unspecified, ..ReadOptions::default() };
        let found = self.document_exists_with_options(container, name, read).await?;
        match found.document.and_then(|document| document.placed_by) {
            Some(hash) => self.locate_any(container, "", Some(hash)).await,
            None => {
                let path = located.shard_key_path;
                let message =
                    format!("document {container}/{name} does not exist: its value at {path} decides its shard");
                let error = PublicError::new(Code::DocumentNotFound, message);
                let error = error.help(format!("phoenixmldb-cluster locate {container} --shard-key KEY"));
                let node = found.read.unwrap_or_default().node;
                Err(ClientError::Refused { error: Box::new(error), node, attempts: 1 })
            }
        }
    }

    /// The shard of the documents with this shard key, and the nodes that hold the shard. In a container without a
    /// shard key path, `key` is the name of a document. Refusal: `INVALID_ARGUMENT` for an invalid name.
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

    /// Events with ids above `after_id`, oldest first. `limit` is the largest number of events, up to 1,000; 0 stands
    /// for 1,000.
    pub async fn list_events(&self, after_id: u64, limit: u32) -> Result<Vec<Event>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListEventsRequest { after_id, limit });
            async move { Ok(cluster(channel).list_events(request).await?.into_inner().events) }
        })
        .await
    }

    /// Compares the content of all copies of these shards, or of all shards when the list is empty. Copies of a large
    /// shard take long to read: one call for each shard gives each of them the whole
    /// [`crate::ClusterClientOptions::request_timeout`].
    pub async fn check_shards(&self, shards: Vec<u32>) -> Result<Vec<ShardCheck>, ClientError> {
        let message = CheckShardsRequest { shards };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(cluster(channel).check_shards(request).await?.into_inner().shards) }
        })
        .await
    }

    /// How closed the cluster is, and which nodes have certificates.
    pub async fn get_security(&self) -> Result<SecurityView, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetSecurityRequest {});
            async move { Ok(cluster(channel).get_security(request).await?.into_inner().security.unwrap_or_default()) }
        })
        .await
    }

    /// Closes the cluster or opens it again: `open`, `tls`, `peers` or `clients`. At `tls` nodes get certificates by themselves, which
    /// takes a moment after the answer.
    ///
    /// Refusal: `REFUSED`, with the nodes or clients that would be shut out.
    pub async fn set_security_level(&self, level: &str) -> Result<SecurityView, ClientError> {
        self.close(level, false).await
    }

    /// Refuses clients without encryption from now on, also those that have called lately. [`Client::set_security_level`] with
    /// `clients` does not shut out anybody who has called within the last hour.
    ///
    /// Refusal: `REFUSED`, with the nodes that would be shut out.
    pub async fn shut_out_plain_clients(&self) -> Result<SecurityView, ClientError> {
        self.close("clients", true).await
    }

    /// Makes new authorities for certificates, in place of the present ones. Nodes get new certificates by themselves. Who
    /// trusts only the authority before the new one accepts them; after a second change it has to learn the new one.
    ///
    /// Refusal: `REFUSED`, when the cluster has none.
    pub async fn replace_authorities(&self) -> Result<SecurityView, ClientError> {
        self.secure(SetSecurityLevelRequest { new_authority: true, ..SetSecurityLevelRequest::default() }).await
    }

    /// Has nodes show clients what another authority, such as that of a company, has made of [`SecurityView::signing_request`],
    /// with the certificates that lead towards its root, in PEM form. An empty text takes them away.
    ///
    /// Refusals: `INVALID_ARGUMENT`, when clients could not follow it; `REFUSED`, when the cluster has no authority.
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

    /// Makes a token with which one node can join a cluster at level `peers`, within an hour. Who has the text can join under
    /// that name, so it is only sent over an encrypted connection, or to the node's own machine.
    ///
    /// Refusal: `REFUSED`, when nodes need no token.
    pub async fn create_join_token(&self, node: &str) -> Result<String, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(CreateJoinTokenRequest { node: node.to_owned() });
            async move { Ok(cluster(channel).create_join_token(request).await?.into_inner().token) }
        })
        .await
    }

    /// Removes a node from the cluster. First its copies of shards move to other nodes:
    /// [`RemoveNodeResponse::copies_left`] says how many are left. When the node is out, [`Client::get_cluster`] does
    /// not list it any more.
    ///
    /// Refusals: `NODE_NOT_FOUND`; `REFUSED`, when the other nodes have no room for the copies, or while the node has a
    /// vote in the control group.
    pub async fn remove_node(&self, node: &str) -> Result<RemoveNodeResponse, ClientError> {
        self.ask_to_remove(RemoveNodeRequest { node: node.to_owned(), cancel: false }).await
    }

    /// Cancels [`Client::remove_node`] while the node still has copies. Copies that have moved do not come back by this
    /// call.
    pub async fn keep_node(&self, node: &str) -> Result<(), ClientError> {
        self.ask_to_remove(RemoveNodeRequest { node: node.to_owned(), cancel: true }).await.map(drop)
    }

    /// Gives up the disk of a node, which is lost or damaged. Its copies are made again from the others, and the node may come
    /// back under its name with an empty folder. Until all copies are made, [`Client::get_cluster`] lists the lost disk as
    /// the node [`RebuildNodeResponse::former`].
    ///
    /// Refusals: `NODE_NOT_FOUND`; `REFUSED`, while the node runs, or when a shard has no quorum without it.
    pub async fn rebuild_node(&self, node: &str) -> Result<RebuildNodeResponse, ClientError> {
        let message = RebuildNodeRequest { node: node.to_owned() };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).rebuild_node(request).await?.into_inner()) }
        })
        .await
    }

    /// Lets shards go on whose majority is lost for good. Each goes on with one copy, and what only the others had is lost; one
    /// without any copy begins again without documents. Returns where each of them is now.
    ///
    /// Refusals: `INVALID_ARGUMENT`, when there is no such shard; `REFUSED`, when a shard has a majority, or may get it back.
    pub async fn accept_data_loss(&self, shards: Vec<u32>) -> Result<Vec<ShardLeft>, ClientError> {
        let message = AcceptDataLossRequest { shards };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).accept_data_loss(request).await?.into_inner().shards) }
        })
        .await
    }

    /// Changes settings of the running cluster, all of them or none, and returns all settings. Keys and values are written as
    /// in the configuration file: `sharding.repairAfter` and `10min`. Without changes it only returns them.
    ///
    /// Refusals: `INVALID_ARGUMENT`, for an unknown key or a value that breaks a rule.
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

    /// Moves copies and leaderships until the nodes are even. Returns at once what is left to do;
    /// [`ClusterSnapshot::balance`] shows when it has ended. The request can also ask for the plan alone, or pause and
    /// resume balancing.
    ///
    /// Refusals: `REFUSED`, while it is paused, a copy is missing, or a node is being removed.
    pub async fn rebalance(&self, request: RebalanceRequest) -> Result<BalanceView, ClientError> {
        self.run(None, |channel| {
            let request = self.signed(request);
            async move { Ok(cluster(channel).rebalance(request).await?.into_inner().balance.unwrap_or_default()) }
        })
        .await
    }

    /// Makes a node the leader of the control group. Returns the name of the leader when the node is seen to lead.
    ///
    /// Refusals: `NODE_NOT_FOUND`; `UNSUPPORTED`, when the node has no vote.
    pub async fn transfer_leadership(&self, to: &str) -> Result<String, ClientError> {
        let message = TransferLeadershipRequest { to: to.to_owned(), ..TransferLeadershipRequest::default() };
        self.run(None, |channel| {
            let request = self.signed(message.clone());
            async move { Ok(cluster(channel).transfer_leadership(request).await?.into_inner().leader) }
        })
        .await
    }

    /// Makes a node the leader of these shards, or of all shards with a copy on the node when the list is empty.
    /// Returns the numbers of the shards at once. Each shard follows when its copy there is complete:
    /// [`Client::get_cluster`] shows who leads. For ten minutes balancing leaves these shards there.
    pub async fn transfer_shards(&self, to: &str, shards: Vec<u32>) -> Result<Vec<u32>, ClientError> {
        self.ask_to_lead(to, shards, None).await
    }

    /// The same as [`Client::transfer_shards`], but balancing leaves the shards there for `pin`.
    pub async fn transfer_shards_for(
        &self,
        to: &str,
        shards: Vec<u32>,
        pin: Duration,
    ) -> Result<Vec<u32>, ClientError> {
        self.ask_to_lead(to, shards, Some(pin)).await
    }

    /// Takes nodes out of service for a while. Others lead what they led; they go on following, and may be stopped and started.
    /// Returns at once: an operation in [`ClusterSnapshot::operations`] is `ready` when a node leads nothing any more.
    /// [`Client::end_maintenance`] ends it.
    ///
    /// Refusals: `NODE_NOT_FOUND`; `REFUSED`, when nobody else could lead a shard, the clock group or the control group.
    pub async fn begin_maintenance(&self, nodes: Vec<String>) -> Result<(), ClientError> {
        self.set_maintenance(SetMaintenanceRequest { nodes, begins: true }).await
    }

    /// Ends [`Client::begin_maintenance`]. The nodes get their share of leaderships again.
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

    /// Tells the cluster that a backup of all its containers is whole. [`ClusterSnapshot::last_backup`] is the newest one.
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
