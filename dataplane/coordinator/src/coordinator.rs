//! The coordinator of a node: what it holds, how it finds containers, and how it asks shards.
//!
//! The requests of clients are further methods of [`Coordinator`], in the folders `documents` and `transactions`.

use crate::change::{DocumentKey, Original, Write, permission_for};
use crate::control_plane::ControlPlane;
use crate::documents::coverage::Coverage;
use crate::limits::READ_QUORUM_WAIT_MS;
use crate::restores;
use crate::shards::remote_reads::RemoteReads;
use crate::shards::retry::{RequestKind, ask_any, ask_leader};
use crate::shards::router::Router;
use crate::snapshot_pins::SnapshotPins;
use crate::transactions::active::{ActiveTransaction, Replay};
use crate::transactions::attempt::RecentConflicts;
use crate::transactions::read_log::ReadLog;
use crate::transactions::table::TransactionTable;
use crate::value_directories::budget::EntryAdmission;
use phoenixmldb_access::{Call, Caller, Permission, Permissions};
use phoenixmldb_protocol::calls;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::shard_transport::ShardTransport;
use phoenixmldb_protocol::transport::{Read, TransportError};
use phoenixmldb_runtime::admission::{QueryAdmission, Slot};
use phoenixmldb_runtime::query_shape::QueryShape;
use phoenixmldb_runtime::shape_statistics::ShapeStatistics;
use phoenixmldb_schema::ValidatorCache;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::idempotency::IdempotencyKey;
use phoenixmldb_types::limits::{LEADER_WAIT_MS, TRANSACTION_BYTES_MAX};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{
    ClusterMap, Code, ContainerId, ContainerName, MapContainer, MapNode, ShardId, Timestamp, Visibility,
};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

type Departures = parking_lot::Mutex<std::collections::BTreeMap<ContainerId, phoenixmldb_types::Departed>>;

/// Serves the requests of clients on one node. Cloning is cheap, and each request works on a clone with its own options.
#[derive(Clone)]
pub struct Coordinator {
    shared: Arc<Shared>,
    /// Puts store their text as it is, because it is restored from a backup.
    is_verbatim: bool,
    /// What the put was in the cluster of its backup.
    original: Option<Original>,
    /// Takes the place of the caller's labels, for a read on behalf of another node's request.
    given_visibility: Option<Visibility>,
    /// What a query at a chosen timestamp has found out about the containers that it reads.
    departures: Option<Arc<Departures>>,
    /// The request may use a container that an atomic restore has not finished.
    sees_restores: bool,
    /// The container that the request means, whatever its name has stood for at other times.
    meant_container: Option<ContainerId>,
    /// The timestamp at which the client has asked to read.
    given_timestamp: Option<Timestamp>,
    /// The shard that has the uploaded blocks of the put. Its children do not.
    upload_shard: Option<ShardId>,
    /// The shards that a stale read may use.
    coverage: Option<Arc<Coverage>>,
    idempotency_key: Option<IdempotencyKey>,
    /// Takes the place of the transaction with the same handle.
    replay: Option<Replay>,
    /// That of the transaction for which documents are read.
    read_log: Option<Arc<ReadLog>>,
    /// The request that is served: who has sent it, and what it needs on the containers that it names.
    call: Call,
}

/// What all requests on a node share.
#[derive(Clone)]
struct Shared {
    router: Arc<Router>,
    transport: Arc<dyn ShardTransport>,
    control: Arc<dyn ControlPlane>,
    transactions: Arc<TransactionTable>,
    conflicts: Arc<RecentConflicts>,
    remote_reads: Arc<RemoteReads>,
    transaction_bytes_max: u64,
    queries: QueryAdmission,
    shape_statistics: Arc<ShapeStatistics>,
    snapshot_pins: Arc<SnapshotPins>,
    entry_admission: Arc<EntryAdmission>,
    validators: Arc<ValidatorCache>,
    bundle_loads: Arc<tokio::sync::Mutex<()>>,
    /// For Schematron rules that ask for the date.
    clock: Option<Arc<dyn Clock>>,
}

impl Coordinator {
    #[must_use]
    pub fn new(router: Arc<Router>, transport: Arc<dyn ShardTransport>, control: Arc<dyn ControlPlane>) -> Self {
        let shared = Shared {
            router,
            transport,
            control,
            transactions: Arc::default(),
            conflicts: Arc::default(),
            remote_reads: Arc::default(),
            transaction_bytes_max: TRANSACTION_BYTES_MAX,
            queries: QueryAdmission::default(),
            shape_statistics: Arc::default(),
            snapshot_pins: Arc::default(),
            entry_admission: Arc::default(),
            validators: Arc::default(),
            bundle_loads: Arc::default(),
            clock: None,
        };
        Self {
            shared: Arc::new(shared),
            is_verbatim: false,
            original: None,
            given_visibility: None,
            departures: None,
            sees_restores: false,
            meant_container: None,
            given_timestamp: None,
            upload_shard: None,
            coverage: None,
            idempotency_key: None,
            replay: None,
            read_log: None,
            call: Call::unrestricted(),
        }
    }

    fn configured(mut self, change: impl FnOnce(&mut Shared)) -> Self {
        change(Arc::make_mut(&mut self.shared));
        self
    }

    /// Sets another bound on the changes of one transaction, in bytes; at most [`TRANSACTION_BYTES_MAX`].
    #[must_use]
    pub fn with_transaction_bytes_max(self, bytes: u64) -> Self {
        self.configured(|shared| shared.transaction_bytes_max = bytes.min(TRANSACTION_BYTES_MAX))
    }

    /// Sets the limit on the buffered changes of all open transactions together, in bytes.
    #[must_use]
    pub fn with_buffered_bytes_max(self, bytes: u64) -> Self {
        self.configured(|shared| shared.transactions = Arc::new(TransactionTable::new(bytes)))
    }

    pub(crate) fn conflicts(&self) -> &RecentConflicts {
        &self.shared.conflicts
    }

    pub(crate) fn remote_reads(&self) -> &Arc<RemoteReads> {
        &self.shared.remote_reads
    }

    pub fn validators(&self) -> &ValidatorCache {
        &self.shared.validators
    }

    pub(crate) fn bundle_loads(&self) -> &tokio::sync::Mutex<()> {
        &self.shared.bundle_loads
    }

    #[must_use]
    pub fn with_clock(self, clock: Arc<dyn Clock>) -> Self {
        self.configured(|shared| shared.clock = Some(clock))
    }

    pub fn wall_ms(&self) -> u64 {
        self.shared.clock.as_ref().map_or(0, |clock| clock.wall_ms())
    }

    pub fn shape_statistics(&self) -> &Arc<ShapeStatistics> {
        &self.shared.shape_statistics
    }

    /// A clone that serves one request, and does only what its caller may do.
    #[must_use]
    pub fn for_call(&self, call: &Call) -> Self {
        Self { call: call.clone(), ..self.clone() }
    }

    /// A clone for the same caller, who needs something else on the containers that are looked up.
    pub fn needing(&self, needed: Permissions) -> Self {
        self.for_call(&self.call.needing(needed))
    }

    /// A clone for one put. A verbatim put bypasses the container's settings, so it needs the right to change them.
    #[must_use]
    pub fn verbatim_if(&self, is_verbatim: bool) -> Self {
        if !is_verbatim {
            return self.clone();
        }
        let needed = Permissions::of(&[Permission::Put, Permission::Container]);
        Self { is_verbatim, sees_restores: true, ..self.needing(needed) }
    }

    /// For one put that keeps the dates and the author of a backup, and is therefore verbatim.
    #[must_use]
    pub fn with_original(&self, original: Option<Original>) -> Self {
        let verbatim = self.verbatim_if(original.is_some());
        Self { original, ..verbatim }
    }

    pub(crate) fn original(&self) -> Option<&Original> {
        self.original.as_ref()
    }

    /// A clone whose reads see this, whatever its caller may see.
    #[must_use]
    pub fn seeing(&self, visible: Visibility) -> Self {
        Self { departures: visible.is_past.then(Arc::default), given_visibility: Some(visible), ..self.clone() }
    }

    pub(crate) fn departures(&self) -> Option<&Departures> {
        self.departures.as_deref()
    }

    pub(crate) fn given_visibility(&self) -> Option<&Visibility> {
        self.given_visibility.as_ref()
    }

    /// A clone that describes or repairs a container, even while an atomic restore hides its documents.
    pub(crate) fn seeing_restores(&self) -> Self {
        Self { sees_restores: true, ..self.clone() }
    }

    /// For a request that must fail if the name that it uses has passed to another container.
    #[must_use]
    pub fn meaning_container(self, meant_container: Option<ContainerId>) -> Self {
        Self { meant_container, ..self }
    }

    pub(crate) fn meant_container(&self) -> Option<ContainerId> {
        self.meant_container
    }

    pub fn with_given_timestamp(self, at: Option<u64>) -> Self {
        Self { given_timestamp: at.map(Timestamp), departures: at.map(|_| Arc::default()), ..self }
    }

    pub fn given_timestamp(&self) -> Option<Timestamp> {
        self.given_timestamp
    }

    /// For a call that repeats a statement.
    #[must_use]
    pub fn in_replay(self, replay: &Replay) -> Self {
        Self { replay: Some(replay.clone()), ..self }
    }

    pub(crate) const fn replay(&self) -> Option<&Replay> {
        self.replay.as_ref()
    }

    /// A clone whose reads by name are those of a transaction, and may therefore leave its snapshot. What they return must not be
    /// cached, unless [`Self::keep_snapshot`] allows it.
    #[must_use]
    pub fn reading_for(&self, transaction: Option<&ActiveTransaction>) -> Self {
        Self { read_log: transaction.and_then(|it| it.read_log.get().cloned()), ..self.clone() }
    }

    pub(crate) fn read_log(&self, read: Read) -> Option<&ReadLog> {
        self.read_log.as_deref().filter(|log| log.covers(read))
    }

    /// Keeps the transaction to its snapshot. False if it has left that already, and so cannot commit.
    pub fn keep_snapshot(&self) -> bool {
        self.read_log.as_ref().is_none_or(|log| log.keep_snapshot())
    }

    /// For a request whose write id stands for an idempotency key.
    #[must_use]
    pub fn with_idempotency_key(self, idempotency_key: Option<IdempotencyKey>) -> Self {
        Self { idempotency_key, ..self }
    }

    pub(crate) fn idempotency_key(&self) -> Option<IdempotencyKey> {
        self.idempotency_key
    }

    pub(crate) fn is_verbatim(&self) -> bool {
        self.is_verbatim
    }

    /// The request that is served.
    #[must_use]
    pub fn call(&self) -> &Call {
        &self.call
    }

    #[must_use]
    pub fn caller(&self) -> &Caller {
        &self.call.caller
    }

    /// The user who has sent the request; `None` for a caller without a login.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.call.caller.user.as_deref()
    }

    /// Whether the caller has a permission on the whole cluster.
    #[must_use]
    pub fn may(&self, permission: Permission) -> bool {
        self.call.caller.rights.has(Permissions::of(&[permission]))
    }

    #[must_use]
    pub fn router(&self) -> &Arc<Router> {
        &self.shared.router
    }

    pub fn transport(&self) -> &Arc<dyn ShardTransport> {
        &self.shared.transport
    }

    #[must_use]
    pub fn control(&self) -> &Arc<dyn ControlPlane> {
        &self.shared.control
    }

    /// The transactions that clients opened on this node.
    pub fn transactions(&self) -> &Arc<TransactionTable> {
        &self.shared.transactions
    }

    pub fn transaction_bytes_max(&self) -> u64 {
        self.shared.transaction_bytes_max
    }

    pub(crate) fn entry_admission(&self) -> &EntryAdmission {
        &self.shared.entry_admission
    }

    #[must_use]
    pub fn snapshot_pins(&self) -> &SnapshotPins {
        &self.shared.snapshot_pins
    }

    #[must_use]
    pub fn admission(&self) -> &QueryAdmission {
        &self.shared.queries
    }

    /// Waits for a place for the caller's query with this text. Error: it has waited for too much of `limit`.
    pub async fn admit(&self, text: &str, limit: Duration) -> Result<Slot, CoordinatorError> {
        self.shared.queries.admit(self.user(), QueryShape::of(text).hash, limit).await
    }

    /// The container with this name. If the map of this node does not list the container, it may just have been created
    /// through another node, so a new map is fetched.
    ///
    /// Errors: the caller lacks a permission on it; or may do nothing with it, and then it does not exist for the caller.
    pub async fn find_container(&self, name: &ContainerName) -> Result<MapContainer, CoordinatorError> {
        self.check_container(name)?;
        let map = self.shared.router.map()?;
        if let Ok(container) = self.usable_container(&map, name) {
            return Ok(container);
        }
        self.safe_time()?;
        let confirmed = self.confirm_map(name).await;
        // Even after a failure, the container may have arrived with a map from elsewhere.
        self.usable_container(&*self.shared.router.map()?, name).map_err(|missing| confirmed.err().unwrap_or(missing))
    }

    fn usable_container(&self, map: &ClusterMap, name: &ContainerName) -> Result<MapContainer, CoordinatorError> {
        let container =
            map.container(name).ok_or_else(|| CoordinatorError::ContainerNotFound { name: name.to_string() })?;
        if self.meant_container.is_some_and(|meant| meant != container.id) {
            return Err(CoordinatorError::Control {
                code: Code::ContainerNotFound,
                message: format!("container {name} was deleted or renamed meanwhile, and another one has its name"),
                help: "phoenixmldb-cluster events".to_owned(),
            });
        }
        match map.atomic_restore(name) {
            Some(restore) if !self.sees_restores => Err(restores::unfinished(name, restore)),
            Some(_) | None => Ok(container.clone()),
        }
    }

    /// Fetches the newest map before this node says that a container does not exist. From an outdated map, that would be a
    /// stale answer to a strong read.
    pub(crate) async fn confirm_map(&self, container: &ContainerName) -> Result<(), CoordinatorError> {
        match self.shared.control.refresh().await {
            Ok(()) => Ok(()),
            Err(_) if planted::on(Bug::MissingWithoutMap) => Ok(()),
            Err(error) => Err(CoordinatorError::Control {
                code: Code::NoQuorum,
                message: format!(
                    "{} cannot confirm whether the container {container} exists: {error}",
                    self.shared.router.own()
                ),
                help:
                    "check the name, start the controllers, or retry on another node; see: phoenixmldb-cluster status"
                        .to_owned(),
            }),
        }
    }

    /// Checks what the request needs on a container, whether there is such a container or not.
    pub fn check_container(&self, name: &ContainerName) -> Result<(), CoordinatorError> {
        // First, because a standby may not know the container yet.
        if [Permission::Put, Permission::Delete, Permission::Container].iter().any(|it| self.call.needed.has(*it)) {
            self.check_primary()?;
        }
        match self.call.sees(name.as_str())? {
            // Changing a container affects documents of every label.
            true if self.call.needed.has(Permission::Container) => {
                let map = self.shared.router.map().ok();
                map.as_ref().and_then(|map| map.container(name)).map_or(Ok(()), |known| self.check_all_labels(known))
            }
            true => Ok(()),
            // As for a container that does not exist, the state of the cluster comes first.
            false => {
                self.shared.router.map()?;
                Err(CoordinatorError::ContainerNotFound { name: name.to_string() })
            }
        }
    }

    /// Checks that the caller may put and delete what these changes put and delete.
    pub fn check_changes<'a>(
        &self,
        changes: impl IntoIterator<Item = (&'a DocumentKey, &'a Write)>,
    ) -> Result<(), CoordinatorError> {
        if self.call.caller.rights.has(Permissions::of(&[Permission::Put, Permission::Delete])) {
            return Ok(());
        }
        changes.into_iter().try_for_each(|(_, write)| {
            self.needing(Permissions::of(&[permission_for(&write.change)])).check_container(&write.container)
        })
    }

    /// The present map, without the containers that the request may not use. Never ask it which containers still exist:
    /// those that it lacks would be taken for deleted ones.
    pub fn visible_map(&self) -> Result<Arc<ClusterMap>, CoordinatorError> {
        let map = self.shared.router.map()?;
        // Not `Call::sees`, which would name every container in the audit log.
        let is_visible = |container: &MapContainer| {
            matches!(self.call.caller.check_container(container.name.as_str(), self.call.needed), Ok(true))
        };
        let rights = &self.call.caller.rights;
        if (rights.sees_all_containers() && rights.has(self.call.needed)) || map.containers.iter().all(is_visible) {
            return Ok(map);
        }
        let mut visible = (*map).clone();
        visible.containers.retain(is_visible);
        Ok(Arc::new(visible))
    }

    /// Works on the container with this name. If the shards say that the container was deleted, works once more on the
    /// container that has the name now: this node may hear of both changes later than its clients.
    /// Likewise if its schemas have changed.
    pub(crate) async fn with_container<T, Fut>(
        &self,
        name: &ContainerName,
        work: impl Fn(MapContainer) -> Fut,
    ) -> Result<T, CoordinatorError>
    where
        Fut: Future<Output = Result<T, CoordinatorError>>,
    {
        let container = self.find_container(name).await?;
        let id = container.id;
        let deleted = match work(container).await {
            Err(CoordinatorError::ContainerDropped { .. }) => Some(id),
            Err(CoordinatorError::SchemaChanged) => None,
            result => return result,
        };
        self.confirm_map(name).await?;
        let container = self.usable_container(&*self.shared.router.map()?, name)?;
        if Some(container.id) == deleted {
            return Err(CoordinatorError::ContainerNotFound { name: name.to_string() });
        }
        work(container).await
    }

    pub fn with_coverage(&self, coverage: Option<Arc<Coverage>>) -> Self {
        Self { coverage, ..self.clone() }
    }

    pub(crate) fn coverage(&self) -> Option<&Coverage> {
        self.coverage.as_deref()
    }

    pub(crate) fn with_upload_shard(&self, upload_shard: Option<ShardId>) -> Self {
        Self { upload_shard, ..self.clone() }
    }

    pub(crate) fn upload_shard(&self) -> Option<ShardId> {
        self.upload_shard
    }

    /// The name of a container, or of the container that a directory belongs to, for error messages.
    pub fn container_name(&self, id: ContainerId) -> String {
        let map = self.shared.router.map().ok();
        let id = id.base();
        let known = map.and_then(|map| Some(map.containers.iter().find(|c| c.id == id)?.name.to_string()));
        known.unwrap_or_else(|| format!("container {}", id.0))
    }

    /// Asks the replicas of a shard until one answers as the shard's leader.
    pub(crate) async fn ask_leader<T, F, Fut>(
        &self,
        shard: ShardId,
        deadline: Instant,
        kind: RequestKind,
        ask: F,
    ) -> Result<T, CoordinatorError>
    where
        F: Fn(MapNode, Duration) -> Fut,
        Fut: Future<Output = Result<T, TransportError>>,
    {
        let quorum_wait =
            Duration::from_millis(if kind == RequestKind::Read { READ_QUORUM_WAIT_MS } else { LEADER_WAIT_MS });
        ask_leader(&self.shared.router, shard, deadline, kind, quorum_wait, &*self.shared.transport, ask).await
    }

    /// Makes a call that changes nothing on the leader of a shard.
    pub(crate) async fn call_leader<R: Clone>(
        &self,
        shard: ShardId,
        request: &R,
        deadline: Instant,
    ) -> Result<<(ShardId, R) as calls::Call>::Response, CoordinatorError>
    where
        (ShardId, R): calls::Call,
    {
        let ask = |node, left| async move { self.transport().ask(&node, (shard, request.clone()), left).await };
        self.ask_leader(shard, deadline, RequestKind::Read, ask).await
    }

    /// Asks a replica that may serve this kind of read: the leader, or any replica.
    pub async fn ask_reader<T, F, Fut>(
        &self,
        shard: ShardId,
        deadline: Instant,
        read: Read,
        ask: F,
    ) -> Result<T, CoordinatorError>
    where
        F: Fn(MapNode, Duration) -> Fut,
        Fut: Future<Output = Result<T, TransportError>>,
    {
        if read.is_stale() {
            self.check_coverage(&[shard], read)?;
            ask_any(&self.shared.router, shard, deadline, ask).await
        } else {
            self.ask_leader(shard, deadline, RequestKind::Read, ask).await
        }
    }

    /// Sends a command that changes no stored data, and so is retried and reported like a read.
    pub(crate) async fn send_as_read(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let transport = &self.shared.transport;
        self.ask_leader(shard, deadline, RequestKind::Read, |node, left| async move {
            transport.write(&node, shard, command, left).await
        })
        .await
    }

    /// Has a shard apply a command that may be applied twice.
    pub(crate) async fn send_idempotent(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        self.check_generation(command)?;
        let transport = &self.shared.transport;
        self.ask_leader(shard, deadline, RequestKind::IdempotentWrite, |node, left| async move {
            transport.write(&node, shard, command, left).await
        })
        .await
    }
}
