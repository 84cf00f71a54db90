//! The link of a node, whatever its roles, to the control plane: it registers the node, follows the cluster map and
//! sends heartbeats.

use super::client::{ControlClient, decode_map};
use super::resources::ResourceProbe;
use crate::catch_up::Incoming;
use crate::config::Given;
use crate::corruption::Corruption;
use crate::data_dir::DataDir;
use crate::forming::duplicate::RUNS_AT;
use crate::hand_over::Maintained;
use crate::limits::LAST_HEARTBEAT_MS_MAX;
use crate::readiness::{Milestone, Readiness};
use crate::security::node_security::NodeSecurity;
use parking_lot::Mutex;
use phoenixmldb_controller::heartbeats::election_report;
use phoenixmldb_controller::limits::{CALL_TIMEOUT_MS, HEARTBEAT_INTERVAL_MS};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::{GroupReport, HeartbeatRequest, NodeDescription};
use phoenixmldb_raft::{Addresses, Groups, Role, encryption};
use phoenixmldb_types::{ClusterMap, Code, GroupId, MapNode, boxed};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// What the data role adds to a heartbeat.
#[derive(Default)]
pub struct DataReport {
    pub load: NodeLoad,
    /// Reports on its groups beyond what Raft knows.
    pub groups: BTreeMap<GroupId, GroupReport>,
    /// Corrupt data that a read has found since the start.
    pub corruption: Option<String>,
}

pub type LoadProbe = Arc<dyn Fn() -> DataReport + Send + Sync>;

/// The probe of a node without the data role.
#[must_use]
pub fn no_load() -> LoadProbe {
    Arc::new(Default::default)
}

/// The link. Cheap to clone.
#[derive(Clone)]
pub struct Link {
    client: Arc<ControlClient>,
    node: NodeDescription,
    /// The node has the controller role, and can get a vote in the control group.
    can_vote: bool,
    given: Arc<Vec<Given>>,
    map: Arc<watch::Sender<Option<Arc<ClusterMap>>>>,
    dir: Arc<DataDir>,
    addresses: Addresses,
    maintained: Arc<watch::Sender<Maintained>>,
    /// Locked while a map is accepted, so that an older one never replaces a newer one on the disk. Holds the version
    /// of the newest map received, including one that could not be stored.
    accepting: Arc<Mutex<u64>>,
    /// `None`: nothing is known of certificates.
    security: Option<Arc<NodeSecurity>>,
    corruption: Option<Arc<Corruption>>,
    /// The map on the disk was lost, so only the control leader may supply the first one.
    has_lost_map: bool,
    incoming: Arc<watch::Sender<Incoming>>,
    /// The heartbeat that was sent last.
    sent: Arc<Mutex<Option<HeartbeatRequest>>>,
}

/// Gives the addresses of a newer map to Raft. Unchanged ones are left out, because a greeting may have brought a newer
/// address since.
fn redirect(addresses: &Addresses, known: Option<&ClusterMap>, newer: &ClusterMap) {
    for node in &newer.nodes {
        let before = known.and_then(|known| known.node(&node.name));
        if before.is_none_or(|before| (before.raft_id, &before.peer_address) != (node.raft_id, &node.peer_address)) {
            addresses.learn(node.raft_id.0, &node.peer_address);
        }
    }
}

/// Whether only an operator can help a node that is refused like this.
fn is_final(code: Code) -> bool {
    matches!(code, Code::IdentityMismatch | Code::WrongCluster | Code::Refused | Code::TlsRequired)
}

impl Link {
    /// `known` is the cluster map on the disk, if there is one.
    #[must_use]
    pub fn new(
        client: Arc<ControlClient>,
        node: NodeDescription,
        can_vote: bool,
        given: Vec<Given>,
        dir: Arc<DataDir>,
        known: Option<ClusterMap>,
        addresses: Addresses,
    ) -> Self {
        if let Some(map) = &known {
            client.update(map);
            redirect(&addresses, None, map);
        }
        let given = Arc::new(given);
        Self {
            client,
            node,
            can_vote,
            given,
            map: Arc::new(watch::Sender::new(known.map(Arc::new))),
            dir,
            addresses,
            maintained: Arc::default(),
            accepting: Arc::default(),
            security: None,
            corruption: None,
            has_lost_map: false,
            incoming: Arc::default(),
            sent: Arc::default(),
        }
    }

    /// Heartbeats tell of the certificate of this node.
    #[must_use]
    pub fn with_security(self, security: Arc<NodeSecurity>) -> Self {
        Self { security: Some(security), ..self }
    }

    /// Heartbeats report corrupt data, and a lost map is not replaced with one that may be outdated.
    #[must_use]
    pub(crate) fn with_disk_state(self, corruption: Arc<Corruption>, has_lost_map: bool) -> Self {
        Self { corruption: Some(corruption), has_lost_map, ..self }
    }

    /// Whether this node has yet to receive replicas, as the control leader last said.
    pub(crate) fn incoming(&self) -> watch::Receiver<Incoming> {
        self.incoming.subscribe()
    }

    /// The latest cluster map that this node knows.
    #[must_use]
    pub fn map(&self) -> watch::Receiver<Option<Arc<ClusterMap>>> {
        self.map.subscribe()
    }

    /// The nodes in maintenance, as the control leader last said. After a start nobody is, until the first heartbeat.
    pub(crate) fn maintained(&self) -> watch::Receiver<Maintained> {
        self.maintained.subscribe()
    }

    #[must_use]
    pub fn client(&self) -> &Arc<ControlClient> {
        &self.client
    }

    /// Accepts a map if it is newer than the known one: first stores it, then publishes it.
    fn accept_map(&self, map: ClusterMap) {
        let mut newest_version = self.accepting.lock();
        let known = self.map.borrow().clone();
        if !map.is_newer_than(known.as_deref()) || map.version < *newest_version {
            return;
        }
        *newest_version = map.version;
        if let Err(error) = self.dir.mark_generation(map.generation).and_then(|()| self.dir.write("map.json", &map)) {
            // Without it on the disk, this node would have an older map after a restart, and delete copies that it got
            // since. The next heartbeat fetches the map again.
            tracing::warn!(%error, "cannot store the cluster map; continuing with the current map");
            // Revoked credentials must stop working even on a full disk.
            if let Some(known) = known.filter(|known| known.access != map.access) {
                let access = map.access.clone();
                self.map.send_replace(Some(Arc::new(ClusterMap { access, ..ClusterMap::clone(&known) })));
            }
            return;
        }
        self.client.update(&map);
        redirect(&self.addresses, known.as_deref(), &map);
        self.map.send_replace(Some(Arc::new(map)));
    }

    /// Registers the node, and accepts the latest map.
    #[boxed]
    pub async fn register(&self) -> Result<(), PublicError> {
        self.accept_map(self.client.register(&self.node).await?);
        Ok(())
    }

    /// Registers, then follows the map and sends heartbeats. Never returns. `readiness` shows what keeps the node from
    /// registering.
    #[boxed]
    pub async fn run(self, groups: Arc<Groups>, load: LoadProbe, readiness: Readiness) {
        let mut registered = self.try_to_register(&groups, &readiness).await;
        if !registered && !self.has_lost_map {
            self.fetch_map_without_leader().await;
        }
        if let Some(security) = &self.security {
            security.is_access_refreshed.send_replace(true);
        }
        // A node that has a map serves from it, and registers later, together with its heartbeats.
        while !registered && self.map.borrow().is_none() {
            tokio::time::sleep(Duration::from_millis(HEARTBEAT_INTERVAL_MS)).await;
            registered = self.try_to_register(&groups, &readiness).await;
        }
        let watching = self.clone();
        tokio::join!(watching.watch_map(), self.send_heartbeats(groups, load, readiness, registered));
    }

    /// Tells the control leader that this process ends. Otherwise the node counts as healthy until heartbeats are missed, and a script
    /// that restarts one node after the other does not wait for it. Call it when [`Self::run`] has been dropped.
    #[boxed]
    pub async fn send_last_heartbeat(&self) {
        let Some(sent) = self.sent.lock().take() else { return };
        let last = self.client.heartbeat(HeartbeatRequest { is_last: true, ..sent });
        drop(tokio::time::timeout(Duration::from_millis(LAST_HEARTBEAT_MS_MAX), last).await);
    }

    /// Registers, and returns whether that has worked; `readiness` shows why not. If another process has the identity
    /// of this one, the groups of this process stop.
    async fn try_to_register(&self, groups: &Groups, readiness: &Readiness) -> bool {
        match self.register().await {
            Ok(()) => {
                readiness.clear_refused();
                true
            }
            Err(error) if error.get(RUNS_AT).is_some() => {
                readiness.set_refused(format!("{}; {}", error.message, error.help));
                // The process ends anyway, even if the groups do not stop in time.
                drop(tokio::time::timeout(Duration::from_millis(CALL_TIMEOUT_MS), groups.shutdown()).await);
                readiness.set_replaced(error.get(RUNS_AT).unwrap_or_default());
                false
            }
            Err(error) if is_final(error.code) => {
                readiness.set_refused(format!("{}; {}", error.message, error.help));
                false
            }
            Err(error) => {
                readiness.update_waiting(&error.message);
                false
            }
        }
    }

    /// Accepts the map of every controller that responds. A controller without a quorum may still know of changes that
    /// this node missed while it was down.
    async fn fetch_map_without_leader(&self) {
        let fetches = self.client.addresses().into_iter().map(|address| async move {
            let fetch = async {
                // With the known version, a controller that has nothing newer would not respond.
                let mut stream = self.client.watch(&address, 0).await.ok()?;
                decode_map(&stream.message().await.ok()??.map).ok()
            };
            tokio::time::timeout(Duration::from_millis(CALL_TIMEOUT_MS), fetch).await.ok().flatten()
        });
        for map in futures::future::join_all(fetches).await.into_iter().flatten() {
            self.accept_map(map);
        }
    }

    /// Follows the map through one controller after another.
    async fn watch_map(&self) {
        loop {
            for address in self.client.addresses() {
                let known = self.map.borrow().as_ref().map_or(0, |map| map.version);
                let Ok(mut stream) = self.client.watch(&address, known).await else { continue };
                while let Ok(Some(message)) = stream.message().await {
                    match decode_map(&message.map) {
                        Ok(map) => self.accept_map(map),
                        Err(error) => tracing::warn!(%error, %address, "cannot decode a cluster map"),
                    }
                }
            }
            tokio::time::sleep(Duration::from_millis(HEARTBEAT_INTERVAL_MS)).await;
        }
    }

    async fn send_heartbeats(&self, groups: Arc<Groups>, load: LoadProbe, readiness: Readiness, mut registered: bool) {
        let (mut logged, mut was_full) = (Vec::new(), false);
        let mut pulse = tokio::time::interval(Duration::from_millis(HEARTBEAT_INTERVAL_MS));
        pulse.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let system = ResourceProbe::new(self.dir.path());
        loop {
            pulse.tick().await;
            let DataReport { mut load, groups: mut reports, corruption: found } = load();
            if let Some((corruption, reason)) = self.corruption.as_ref().zip(found) {
                corruption.record(&reason);
            }
            let corruption = self.corruption.as_ref().and_then(|corruption| corruption.reason());
            system.fill(&mut load);
            let is_full = groups.is_disk_full();
            load.read_only = is_full;
            if is_full != was_full {
                let free = load.disk_free_bytes >> 20;
                match is_full {
                    true => {
                        tracing::warn!("the disk is full, {free} MiB left: this node is read-only until space is freed")
                    }
                    false => tracing::info!("disk space is available again, {free} MiB free: this node accepts writes"),
                }
                was_full = is_full;
            }
            let map = self.map.borrow().clone();
            let known = map.as_ref().map_or(0, |map| map.version);
            let notes = map.as_ref().map(|map| Given::ignored(&self.given, &map.settings)).unwrap_or_default();
            if notes != logged {
                notes.iter().for_each(|note| tracing::warn!("{note}"));
                logged.clone_from(&notes);
            }
            let (callers, now_ms) = (self.security.as_ref().map(|own| &own.callers), readiness.now_ms());
            let refusals = callers.map(|callers| callers.refusals(now_ms)).unwrap_or_default();
            let request = HeartbeatRequest {
                node: self.node.name.clone(),
                raft_id: self.node.raft_id,
                uptime_s: readiness.uptime_s(),
                map_version: known,
                epoch: map.as_ref().map_or(0, |map| map.shards.epoch.0),
                boot_id: self.node.boot_id,
                command_generation: phoenixmldb_state::GENERATION,
                can_vote: self.can_vote,
                certificate_ends_ms: self
                    .security
                    .as_ref()
                    .and_then(|own| own.certificate_ends_ms(map.as_ref()?))
                    .unwrap_or(0),
                plain_clients: callers.map(|callers| callers.plain.recent(now_ms)).unwrap_or_default(),
                anonymous_clients: callers.map(|callers| callers.anonymous.recent(now_ms)).unwrap_or_default(),
                refusals: refusals.iter().map(|refused| refused.encode_to_vec().into()).collect(),
                plain_peers: u32::try_from(encryption::plain_peers()).unwrap_or(u32::MAX),
                load: load.encode_to_vec().into(),
                round_trips_ms: groups
                    .round_trips()
                    .into_iter()
                    .map(|(peer, time)| (peer, time.as_secs_f64() * 1e3))
                    .collect(),
                groups: groups.all().iter().map(|group| report(group, reports.remove(&group.id()))).collect(),
                notes,
                corruption: corruption.clone().unwrap_or_default(),
                is_catching_up: readiness.is_pending(Milestone::CaughtUp),
                ..HeartbeatRequest::default()
            };
            // If the map has another address for this identity, the control leader took another process for this node. If the
            // identity is missing there, the node was removed: registering again tells it so.
            let is_here =
                |node: &MapNode| node.raft_id.0 == self.node.raft_id && node.peer_address == self.node.peer_address;
            registered &= map.is_none_or(|map| map.nodes.iter().any(is_here));
            *self.sent.lock() = Some(request.clone());
            match self.client.heartbeat(request).await {
                Ok(answer) => {
                    if let Some(reported) = self.corruption.as_ref().filter(|_| corruption.is_some()) {
                        reported.set_reported();
                    }
                    self.incoming.send_replace(Incoming::from_answer(&answer));
                    self.maintained.send_replace(Arc::new(answer.maintenance.into_iter().collect()));
                    // The watch may be connected to a controller that has lost its quorum.
                    if answer.map_version > known || !registered {
                        registered = self.try_to_register(&groups, &readiness).await;
                    }
                }
                // Another disk has the name of this node now, or it has no certificate. Registering shows that to operators.
                Err(error) if matches!(error.code, Code::IdentityMismatch | Code::TlsRequired) => {
                    registered = self.try_to_register(&groups, &readiness).await
                }
                Err(error) => {
                    tracing::debug!(%error, "a heartbeat did not reach a control leader");
                    // A node that has started without a control plane does not wait for it.
                    if !registered && matches!(*self.incoming.borrow(), Incoming::Pending) {
                        self.incoming.send_replace(Incoming::Unknown);
                    }
                }
            }
        }
    }
}

fn report(group: &phoenixmldb_raft::RaftGroup, known: Option<GroupReport>) -> GroupReport {
    let status = group.status();
    let leads = status.role == Role::Leader;
    let joint = leads && status.is_changing_voters();
    GroupReport {
        group: group.id().0,
        term: status.term,
        role: status.role.name().to_owned(),
        leader: status.leader.map(|peer| peer.name).unwrap_or_default(),
        last_index: status.last_index,
        committed: status.committed,
        applied: status.applied,
        matched: status.matched.into_iter().collect(),
        quorum_age_ms: status.quorum_age_ms,
        joint,
        voters: if leads { status.agreed_voters.into_iter().collect() } else { Vec::new() },
        election: group.election().filter(|_| leads).map(|election| election_report(&election)),
        ..known.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::shard_map::ShardMap;
    use phoenixmldb_types::{ClusterId, Settings};

    fn map(version: u64) -> ClusterMap {
        ClusterMap {
            cluster_id: ClusterId::parse("c").unwrap(),
            incarnation: "i".to_owned(),
            version,
            shards: ShardMap::default(),
            nodes: Vec::new(),
            containers: Vec::new(),
            next_container: 1,
            removed: [].into(),
            settings: Settings::default(),
            security: Default::default(),
            access: Arc::default(),
            restores: Default::default(),
            generation: phoenixmldb_types::GENERATION,
        }
    }

    #[test]
    fn access_rules_apply_even_if_the_map_cannot_be_stored() {
        let folder = tempfile::tempdir().unwrap();
        let dir = Arc::new(DataDir::open(folder.path()).unwrap());
        // A file cannot replace a directory.
        std::fs::create_dir(dir.path().join("map.json")).unwrap();
        let client = Arc::new(ControlClient::new(String::new(), String::new(), Vec::new(), Vec::new()));
        let node = NodeDescription::default();
        let link = Link::new(client, node, false, Vec::new(), dir, Some(map(2)), Addresses::default());
        let access = Arc::new(phoenixmldb_types::Access { requires_login: true, ..Default::default() });
        link.accept_map(ClusterMap { access, ..map(4) });
        link.accept_map(map(3));
        let published = link.map().borrow().clone().unwrap();
        assert_eq!((published.version, published.access.requires_login), (2, true));
    }

    #[test]
    fn only_newer_maps_are_accepted_and_stored() {
        let folder = tempfile::tempdir().unwrap();
        let dir = Arc::new(DataDir::open(folder.path()).unwrap());
        let client = Arc::new(ControlClient::new(String::new(), String::new(), Vec::new(), Vec::new()));
        let node = NodeDescription::default();
        let link = Link::new(client, node, false, Vec::new(), dir.clone(), Some(map(2)), Addresses::default());
        for (version, known) in [(1, 2), (3, 3), (2, 3)] {
            link.accept_map(map(version));
            assert_eq!(link.map().borrow().as_ref().unwrap().version, known);
        }
        assert_eq!(dir.read::<ClusterMap>("map.json").unwrap().unwrap(), map(3));
    }
}
