//! What the process puts into its heartbeats, and how its readiness follows its registration.

use crate::corruption::Corruption;
use crate::readiness::{Milestone, Readiness};
use crate::recent::Recent;
use crate::resources::ResourceProbe;
use crate::security::node_security::NodeSecurity;
use crate::security::proposed_hosts::ProposedHosts;
use crate::shortages::Shortages;
use parking_lot::Mutex;
use phoenixmldb_config::Given;
use phoenixmldb_controller::link::{NodeReport, Registration, Reporter};
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::{GroupReport, HeartbeatRequest};
use phoenixmldb_proto::v1::BackupReport;
use phoenixmldb_raft::{Groups, encryption};
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::{ClusterMap, Code, GENERATION, GroupId, boxed};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Longest wait for a new report, in milliseconds: half the time between two heartbeats.
const REPORT_WAIT_MS_MAX: u64 = 250;

/// What the data role adds to a heartbeat.
#[derive(Default)]
pub struct DataReport {
    pub load: NodeLoad,
    /// Reports on its groups beyond what Raft knows.
    pub groups: BTreeMap<GroupId, GroupReport>,
    /// Corrupt data that a read has found since the start.
    pub corruption: Option<String>,
    pub repair: RepairReport,
    /// How often the system has refused to start a thread.
    pub failed_thread_starts: u64,
    pub backups: Vec<BackupReport>,
}

/// What the scrub has found, and what it does about corruption.
#[derive(Default)]
pub struct RepairReport {
    /// Damage that the scrub keeps track of itself.
    pub finding: Option<String>,
    pub is_repairing: bool,
    /// Why the node cannot repair itself.
    pub obstacle: Option<String>,
    /// The damage that was repaired recently.
    pub repaired: Option<String>,
    /// How often this process has replaced the whole document database.
    pub replacements: u64,
    /// How often it has verified all table files after a finding, and found them intact.
    pub acquittals: u64,
}

pub type LoadProbe = Arc<dyn Fn() -> DataReport + Send + Sync>;

/// The probe of a node without the data role.
#[must_use]
pub fn no_load() -> LoadProbe {
    Arc::new(Default::default)
}

/// What a report is made from. Reading it may block on the disk.
pub(crate) struct ReportSources {
    pub(crate) groups: Arc<Groups>,
    pub(crate) load: LoadProbe,
    pub(crate) resources: ResourceProbe,
    pub(crate) shortages: Shortages,
    pub(crate) readiness: Readiness,
    pub(crate) security: Arc<NodeSecurity>,
    pub(crate) proposed_hosts: Arc<ProposedHosts>,
    pub(crate) corruption: Arc<Corruption>,
    pub(crate) given: Vec<Given>,
    pub(crate) holds_generation: bool,
    pub(crate) last: LastReport,
}

/// Kept so that only changes are logged.
#[derive(Default)]
pub(crate) struct LastReport {
    notes: Vec<String>,
    is_read_only: bool,
    acquittals: u64,
    replacements: u64,
}

impl ReportSources {
    fn log_changes(&self, load: &NodeLoad, notes: &[String]) {
        let free = load.disk_free_bytes >> 20;
        match (self.last.is_read_only, load.read_only) {
            (false, true) => {
                tracing::warn!("the disk is full, {free} MiB left: this node is read-only until space is freed")
            }
            (true, false) => tracing::info!("disk space is available again, {free} MiB free: this node accepts writes"),
            _ => {}
        }
        if notes != self.last.notes {
            notes.iter().for_each(|note| tracing::warn!("{note}"));
        }
    }

    /// Also returns whether the report names the finding of `corruption`.
    fn report(&mut self, known_map: Option<Arc<ClusterMap>>) -> (NodeReport, bool) {
        let map = known_map.as_deref();
        let DataReport { mut load, groups, corruption: found, repair, failed_thread_starts, backups } = (self.load)();
        self.shortages.check(&self.groups, map, failed_thread_starts);
        if repair.replacements != self.last.replacements {
            self.corruption.forget_replaced();
        }
        if repair.acquittals != self.last.acquittals {
            self.corruption.forget_unconfirmed();
        }
        if let Some(reason) = found {
            self.corruption.record(&reason);
        }
        let corruption = self.corruption.reason();
        let has_corruption = corruption.is_some();
        self.resources.fill(&mut load);
        load.read_only = self.groups.is_disk_full();
        let notes = map.map(|map| Given::ignored(&self.given, &map.settings)).unwrap_or_default();
        self.log_changes(&load, &notes);
        self.last = LastReport {
            notes: notes.clone(),
            is_read_only: load.read_only,
            replacements: repair.replacements,
            acquittals: repair.acquittals,
        };
        let callers = &self.security.callers;
        let now_ms = self.readiness.now_ms();
        let heartbeat = HeartbeatRequest {
            uptime_s: self.readiness.uptime_s(),
            command_generation: GENERATION,
            holds_generation: self.holds_generation,
            certificate_ends_ms: map.and_then(|map| self.security.certificate_ends_ms(map)).unwrap_or(0),
            plain_clients: callers.plain.recent(now_ms),
            anonymous_clients: callers.anonymous.recent(now_ms),
            proposed_hosts: self.proposed_hosts.report(map),
            refusals: callers.refusals(now_ms).iter().map(|refused| refused.encode_to_vec().into()).collect(),
            backups: backups.iter().map(|backup| backup.encode_to_vec().into()).collect(),
            plain_peers: u32::try_from(encryption::plain_peers()).unwrap_or(u32::MAX),
            load: load.encode_to_vec().into(),
            notes,
            corruption: corruption.or(repair.finding).unwrap_or_default(),
            is_repairing: repair.is_repairing,
            repair_obstacle: repair.obstacle.unwrap_or_default(),
            repaired: repair.repaired.unwrap_or_default(),
            is_catching_up: self.readiness.is_pending(Milestone::CaughtUp),
            ..HeartbeatRequest::default()
        };
        (NodeReport { heartbeat, groups, map: known_map }, has_corruption)
    }
}

/// Makes reports on another thread, so that heartbeats never wait for a disk.
pub(crate) struct ProcessReporter {
    readiness: Readiness,
    security: Arc<NodeSecurity>,
    corruption: Arc<Corruption>,
    sources: Arc<Mutex<ReportSources>>,
    recent: Recent<(NodeReport, bool)>,
    /// The last report names the finding of `corruption`.
    has_corruption: bool,
}

impl ProcessReporter {
    pub(crate) fn new(sources: ReportSources) -> Self {
        Self {
            readiness: sources.readiness.clone(),
            security: sources.security.clone(),
            corruption: sources.corruption.clone(),
            sources: Arc::new(Mutex::new(sources)),
            recent: Recent::default(),
            has_corruption: false,
        }
    }
}

#[boxed]
impl Reporter for ProcessReporter {
    async fn report(&mut self, map: Option<Arc<ClusterMap>>) -> NodeReport {
        let sources = self.sources.clone();
        let made = self.recent.get(Duration::from_millis(REPORT_WAIT_MS_MAX), move || sources.lock().report(map));
        let (mut report, has_corruption) = made.await;
        self.has_corruption = has_corruption;
        // The report may be old, and the receiver compares this time with its own clock.
        let load = NodeLoad::decode(report.heartbeat.load.clone()).unwrap_or_default();
        report.heartbeat.load = NodeLoad { wall_ms: SystemClock.wall_ms(), ..load }.encode_to_vec().into();
        report
    }

    fn delivered(&mut self) {
        if self.has_corruption {
            self.corruption.set_reported();
        }
    }

    fn registered(&mut self, outcome: Registration<'_>) {
        match outcome {
            Registration::Accepted => self.readiness.clear_refused(),
            Registration::Pending(error) => self.readiness.update_waiting(&error.message),
            // The task that requests the certificate reports a refusal.
            Registration::Refused(error) if error.code == Code::TlsRequired && self.security.request_admission() => {
                self.readiness.update_waiting("requesting a certificate");
            }
            Registration::Refused(error) => self.readiness.set_refused(format!("{}; {}", error.message, error.help)),
            Registration::Replaced { address } => self.readiness.set_replaced(address),
        }
    }

    fn map_checked(&mut self) {
        self.security.is_access_refreshed.send_replace(true);
    }
}
