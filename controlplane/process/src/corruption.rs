//! Remembers that the node has found corrupt data on its disk, until the scrub or an operator replaces the data.
//!
//! A corrupt block can be repaired from another replica, but the damaged file remains. The node stops when a compaction or
//! a snapshot reads that file, so operators have to hear of the first finding, also after a restart.

use crate::data_dir::DataDir;
use crate::error::REPLACE_DATA;
use crate::limits::CORRUPTION_REPORT_MS_MAX;
use crate::verify::LOG_DATABASE;
use parking_lot::{Condvar, Mutex};
use phoenixmldb_raft::Fatal;
use phoenixmldb_types::ROCKSDB_CORRUPTION;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const CORRUPTION_FILE: &str = "corruption.json";

const UNLESS_REPAIRED: &str = "unless the scrub repairs it";

/// The content of [`CORRUPTION_FILE`].
#[derive(Serialize, Deserialize)]
struct Finding {
    reason: String,
}

#[derive(Default)]
struct State {
    reason: Option<String>,
    is_stored: bool,
}

/// The first corruption that was found in a data directory.
pub struct Corruption {
    dir: Arc<DataDir>,
    state: Mutex<State>,
    /// The control leader has received the finding. It has a lock of its own, because `state` is held while the disk is written.
    is_reported: Mutex<bool>,
    reported: Condvar,
}

/// Whether corrupt data has stopped a replica.
pub(crate) fn is_corruption(fatal: &Fatal) -> bool {
    fatal.is_corruption || fatal.reason.contains(ROCKSDB_CORRUPTION)
}

impl Corruption {
    pub(crate) fn load(dir: Arc<DataDir>) -> Self {
        let reason = match dir.read::<Finding>(CORRUPTION_FILE) {
            Ok(finding) => finding.map(|finding| finding.reason),
            Err(error) => Some(error.to_string()),
        };
        if let Some(reason) = &reason {
            tracing::error!("this node has found corrupt data before: {reason}; {UNLESS_REPAIRED}, {REPLACE_DATA}");
        }
        let state = State { is_stored: reason.is_some(), reason };
        Self { dir, state: Mutex::new(state), is_reported: Mutex::new(false), reported: Condvar::new() }
    }

    /// Records a finding, unless there is an earlier one.
    pub(crate) fn record(&self, reason: &str) {
        let mut state = self.state.lock();
        if state.is_stored {
            return;
        }
        if state.reason.is_none() {
            tracing::error!("found corrupt data on this node's disk: {reason}; {UNLESS_REPAIRED}, {REPLACE_DATA}");
        }
        let finding = Finding { reason: state.reason.get_or_insert_with(|| reason.to_owned()).clone() };
        // On a full or failing disk, the next call tries again.
        state.is_stored = self.dir.write(CORRUPTION_FILE, &finding).is_ok();
    }

    /// Forgets the finding after the document database was replaced, unless it concerns the Raft log.
    pub(crate) fn forget_replaced(&self) {
        let mut state = self.state.lock();
        if state.reason.as_ref().is_none_or(|reason| reason.contains(&format!("{LOG_DATABASE}/"))) {
            return;
        }
        match std::fs::remove_file(self.dir.path().join(CORRUPTION_FILE)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot remove {CORRUPTION_FILE} after a repair; stop the node and delete it");
            }
            Ok(()) | Err(_) => (*state, *self.is_reported.lock()) = (State::default(), false),
        }
    }

    /// Forgets a finding of RocksDB after all table files of the document database have passed a verification. Other findings
    /// concern what the checksums of those files cannot show.
    pub(crate) fn forget_unconfirmed(&self) {
        if self.reason().is_some_and(|reason| reason.contains(ROCKSDB_CORRUPTION) && reason.contains("checksum")) {
            self.forget_replaced();
        }
    }

    #[must_use]
    pub fn reason(&self) -> Option<String> {
        self.state.lock().reason.clone()
    }

    pub(crate) fn set_reported(&self) {
        *self.is_reported.lock() = true;
        self.reported.notify_all();
    }

    /// Blocks until a heartbeat has delivered the finding, or for [`CORRUPTION_REPORT_MS_MAX`].
    pub(crate) fn wait_until_reported(&self) {
        let limit = Duration::from_millis(CORRUPTION_REPORT_MS_MAX);
        self.reported.wait_while_for(&mut self.is_reported.lock(), |is_reported| !*is_reported, limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacing_the_documents_clears_all_findings_but_those_in_the_log() {
        for (reason, is_kept) in [("mismatch in /d/datadb/7.sst", false), ("mismatch in /d/raftdb/7.sst", true)] {
            let folder = tempfile::tempdir().unwrap();
            let dir = Arc::new(DataDir::open(folder.path()).unwrap());
            let corruption = Corruption::load(dir.clone());
            corruption.record(reason);
            corruption.forget_replaced();
            assert_eq!([corruption.reason().is_some(), Corruption::load(dir).reason().is_some()], [is_kept; 2]);
        }
    }

    #[test]
    fn a_name_in_a_message_does_not_make_a_failure_corruption() {
        let fault = phoenixmldb_raft::StateFault::new("writing /srv/corrupt copies/datadb", "No space left on device");
        assert!(!is_corruption(&fault.clone().into()));
        assert!(is_corruption(&fault.with_corruption(true).into()));
    }

    #[test]
    fn the_first_finding_survives_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let dir = Arc::new(DataDir::open(folder.path()).unwrap());
        let corruption = Corruption::load(dir.clone());
        assert_eq!(corruption.reason(), None);
        corruption.record("checksum mismatch");
        corruption.record("another one");
        assert_eq!(Corruption::load(dir).reason().as_deref(), Some("checksum mismatch"));
    }
}
