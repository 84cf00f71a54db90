//! The link of a node, whatever its roles, to the control plane: it registers the node, follows the cluster map and
//! sends heartbeats.

use super::client::{ControlClient, decode_map};
use super::hand_over::{Maintained, hand_over_in_maintenance};
use super::map_keeper::{MapKeeper, MapStore};
use super::reporter::{Incoming, NodeReport, RUNS_AT, Registration, Reporter};
use crate::heartbeats::election_report;
use crate::limits::{CALL_TIMEOUT_MS, DOWN_AFTER_MS, HEARTBEAT_INTERVAL_MS, LAST_HEARTBEAT_MS_MAX};
use parking_lot::Mutex;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::{GroupReport, HeartbeatRequest, Incident, LinkFault, NodeDescription};
use phoenixmldb_raft::{ABANDONED, Addresses, Groups, Role};
use phoenixmldb_types::{ClusterMap, Code, ControlRequest, ControlResponse, MapNode, RaftId, boxed};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

pub struct LinkConfig {
    pub client: ControlClient,
    pub node: NodeDescription,
    /// The node has the controller role, and can get a vote in the control group.
    pub can_vote: bool,
    pub stored_map: Option<ClusterMap>,
    /// The map on the disk was lost, so only the control leader may supply the first one.
    pub has_lost_map: bool,
    pub store: MapStore,
    /// Where Raft looks up the other nodes.
    pub addresses: Addresses,
}

/// The link. Cheap to clone.
#[derive(Clone)]
pub struct Link {
    client: Arc<ControlClient>,
    node: NodeDescription,
    can_vote: bool,
    maps: Arc<MapKeeper>,
    /// The nodes in maintenance, as the control leader last said. After a start nobody is, until the first heartbeat.
    maintained: Arc<watch::Sender<Maintained>>,
    has_lost_map: bool,
    incoming: Arc<watch::Sender<Incoming>>,
    /// The heartbeat that was sent last.
    sent: Arc<Mutex<Option<HeartbeatRequest>>>,
    /// Ends the pause before the next heartbeat or registration.
    news: Arc<Notify>,
}

/// Whether only an operator can help a node that is refused like this.
fn is_final(code: Code) -> bool {
    matches!(code, Code::IdentityMismatch | Code::WrongCluster | Code::Refused | Code::TlsRequired)
}

impl Link {
    #[must_use]
    pub fn new(config: LinkConfig) -> Self {
        let LinkConfig { client, node, can_vote, stored_map, has_lost_map, store, addresses } = config;
        let (client, news) = (Arc::new(client), Arc::<Notify>::default());
        Self {
            maps: MapKeeper::new(RaftId(node.raft_id), stored_map, store, client.clone(), addresses, news.clone()),
            client,
            node,
            can_vote,
            maintained: Arc::default(),
            has_lost_map,
            incoming: Arc::default(),
            sent: Arc::default(),
            news,
        }
    }

    /// Whether this node has yet to receive replicas, as the control leader last said.
    #[must_use]
    pub fn incoming(&self) -> watch::Receiver<Incoming> {
        self.incoming.subscribe()
    }

    /// The latest cluster map that this node knows.
    #[must_use]
    pub fn map(&self) -> watch::Receiver<Option<Arc<ClusterMap>>> {
        self.maps.subscribe()
    }

    #[must_use]
    pub fn client(&self) -> &Arc<ControlClient> {
        &self.client
    }

    /// Has the node report to the control leader now, because the leader may be waiting for a change on this node.
    pub fn report_now(&self) {
        self.news.notify_one();
    }

    async fn pause_until(&self, due: tokio::time::Instant) {
        tokio::select! {
            biased;
            () = tokio::time::sleep_until(due) => {}
            () = self.news.notified() => {}
        }
    }

    /// Registers the node, and accepts the latest map.
    #[boxed]
    pub async fn register(&self) -> Result<(), PublicError> {
        self.maps.accept(self.client.register(&self.node).await?).await;
        Ok(())
    }

    /// Fetches the latest map. Error: no control leader has answered, or the map cannot be stored and is therefore not used.
    #[boxed]
    pub async fn fetch_map(&self) -> Result<(), PublicError> {
        let map = self.client.register(&self.node).await?;
        let version = map.version;
        drop(tokio::time::timeout(Duration::from_millis(DOWN_AFTER_MS), self.maps.accept(map)).await);
        if self.maps.current().is_some_and(|known| known.version >= version) {
            return Ok(());
        }
        let message = format!("{} cannot store the latest cluster map", self.node.name);
        Err(PublicError::new(Code::ReadOnly, message)
            .help("check whether the disk of that node is full or not responding"))
    }

    /// Has the control leader carry out a request, and fetches the map with its effect.
    #[boxed]
    pub async fn call(&self, request: ControlRequest) -> Result<ControlResponse, PublicError> {
        if !matches!(request, ControlRequest::Container(_)) {
            let response = self.client.call(request).await?;
            return self.fetch_map().await.map(|()| response);
        }
        // The response describes the change, so the map is optional. A refusal suggests that this node's map is outdated.
        let response = self.client.call(request).await;
        if let Err(error) = self.fetch_map().await {
            tracing::debug!(%error, "cannot fetch the latest cluster map");
        }
        response
    }

    /// Registers, then follows the map, sends heartbeats and does what their answers say. Never returns.
    #[boxed]
    pub async fn run(self, groups: Arc<Groups>, mut reporter: Box<dyn Reporter>) {
        let mut registered = self.try_to_register(&groups, &mut *reporter).await;
        if !registered && !self.has_lost_map {
            self.fetch_map_without_leader().await;
        }
        self.maps.settled().await;
        reporter.map_checked();
        // A node that has a map serves from it, and registers later, together with its heartbeats.
        while !registered && self.maps.current().is_none() {
            self.pause_until(tokio::time::Instant::now() + Duration::from_millis(HEARTBEAT_INTERVAL_MS)).await;
            registered = self.try_to_register(&groups, &mut *reporter).await;
            self.maps.settled().await;
        }
        tokio::join!(
            self.watch_map(),
            self.send_heartbeats(&groups, &mut *reporter, registered),
            hand_over_in_maintenance(&groups, RaftId(self.node.raft_id), self.maintained.subscribe(), self.map()),
        );
    }

    /// Tells the control leader that this process ends. Otherwise the node counts as healthy until heartbeats are missed, and a script
    /// that restarts one node after the other does not wait for it. Call it when [`Self::run`] has been dropped.
    #[boxed]
    pub async fn send_last_heartbeat(&self) {
        let Some(sent) = self.sent.lock().take() else { return };
        let last = self.client.heartbeat(HeartbeatRequest { is_last: true, ..sent });
        drop(tokio::time::timeout(Duration::from_millis(LAST_HEARTBEAT_MS_MAX), last).await);
    }

    /// Registers, and returns whether that has worked. If another process has the identity of this one, the groups of
    /// this process stop. Does not wait for the map to be stored.
    async fn try_to_register(&self, groups: &Groups, reporter: &mut dyn Reporter) -> bool {
        let Err(error) = self.client.register(&self.node).await.map(|map| self.maps.offer(map)) else {
            reporter.registered(Registration::Accepted);
            return true;
        };
        reporter.registered(if is_final(error.code) {
            Registration::Refused(&error)
        } else {
            Registration::Pending(&error)
        });
        if error.message == ABANDONED {
            groups.stop_as_abandoned();
        }
        if let Some(address) = error.get(RUNS_AT) {
            // The process ends anyway, even if the groups do not stop in time.
            drop(tokio::time::timeout(Duration::from_millis(CALL_TIMEOUT_MS), groups.shutdown()).await);
            reporter.registered(Registration::Replaced { address });
        }
        false
    }

    /// Accepts the map of every controller that responds. A controller without a quorum may still know of changes that
    /// this node missed while it was down.
    async fn fetch_map_without_leader(&self) {
        let addresses = self.client.addresses();
        let fetches = addresses.iter().map(|address| self.client.map_at(address));
        for map in futures::future::join_all(fetches).await.into_iter().flatten() {
            self.maps.accept(map).await;
        }
    }

    /// Follows the map through one controller after another.
    async fn watch_map(&self) {
        loop {
            for address in self.client.addresses() {
                let known = self.maps.current().map_or(0, |map| map.version);
                let Ok(mut stream) = self.client.watch(&address, known).await else { continue };
                while let Ok(Some(message)) = stream.message().await {
                    match decode_map(&message.map) {
                        Ok(map) => self.maps.offer(map),
                        Err(error) => tracing::warn!(%error, %address, "cannot decode a cluster map"),
                    }
                }
            }
            tokio::time::sleep(Duration::from_millis(HEARTBEAT_INTERVAL_MS)).await;
        }
    }

    fn heartbeat(&self, groups: &Groups, made: NodeReport) -> HeartbeatRequest {
        let NodeReport { heartbeat, groups: mut reports, map } = made;
        let map = map.as_deref();
        let round_trips = groups.round_trips().into_iter();
        let progress = groups.progress();
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let incidents = groups.exclusion_notice().into_iter().chain(groups.incidents().recent());
        HeartbeatRequest {
            node: self.node.name.clone(),
            raft_id: self.node.raft_id,
            map_version: map.map_or(0, |map| map.version),
            epoch: map.map_or(0, |map| map.shards.epoch.0),
            boot_id: self.node.boot_id,
            can_vote: self.can_vote,
            round_trips_ms: round_trips.map(|(peer, time)| (peer, time.as_secs_f64() * 1e3)).collect(),
            disk_stalled_ms: ms(progress.disk_stalled_for),
            isolated_ms: ms(progress.isolated_for),
            link_faults: progress.link_faults.into_iter().map(|(peer, fault)| (peer, to_wire(fault).into())).collect(),
            missed_peers: progress
                .missed_peers
                .into_iter()
                .map(|(peer, fault)| (peer, to_wire(fault).into()))
                .collect(),
            dial_failures: self.client.dial_failures(map).collect(),
            incidents: incidents.map(|one| Incident { what: one.what, next: one.next }).collect(),
            groups: groups.all().iter().map(|group| report(group, reports.remove(&group.id()))).collect(),
            ..heartbeat
        }
    }

    async fn send_heartbeats(&self, groups: &Groups, reporter: &mut dyn Reporter, mut registered: bool) {
        let mut due = tokio::time::Instant::now();
        loop {
            self.pause_until(due).await;
            due = groups.ticker().next(HEARTBEAT_INTERVAL_MS);
            let map = self.maps.current();
            let request = self.heartbeat(groups, reporter.report(map.clone()).await);
            let known = map.as_ref().map_or(0, |map| map.version);
            // If the map has another address for this identity, the control leader took another process for this node. If the
            // identity is missing there, the node was removed: registering again tells it so.
            let is_here =
                |node: &MapNode| node.raft_id.0 == self.node.raft_id && node.peer_address == self.node.peer_address;
            registered &= map.is_none_or(|map| map.nodes.iter().any(is_here));
            *self.sent.lock() = Some(request.clone());
            match self.client.heartbeat(request).await {
                Ok(answer) => {
                    reporter.delivered();
                    self.incoming.send_replace(Incoming::from_answer(&answer));
                    self.maintained.send_replace(Arc::new(answer.maintenance.into_iter().collect()));
                    // The watch may be connected to a controller that has lost its quorum.
                    if answer.map_version > known || !registered {
                        registered = self.try_to_register(groups, reporter).await;
                    }
                }
                // Another disk has the name of this node now, or it has no certificate. Registering shows that to operators.
                Err(error) if matches!(error.code, Code::IdentityMismatch | Code::TlsRequired) => {
                    registered = self.try_to_register(groups, reporter).await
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

fn to_wire(fault: phoenixmldb_raft::LinkFault) -> LinkFault {
    match fault {
        phoenixmldb_raft::LinkFault::Slow => LinkFault::Slow,
        phoenixmldb_raft::LinkFault::LosesLargePackets => LinkFault::LosesLargePackets,
        phoenixmldb_raft::LinkFault::Unreachable => LinkFault::Unreachable,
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
        has_lost_log: group.has_lost_log(),
        joint,
        voters: if leads { status.agreed_voters.into_iter().collect() } else { Vec::new() },
        election: group.election().filter(|_| leads).map(|election| election_report(&election)),
        ..known.unwrap_or_default()
    }
}
