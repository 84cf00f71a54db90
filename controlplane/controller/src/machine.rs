//! The replicated state of the control group behind Raft: in memory, and in a file.
//!
//! The file is written with every snapshot, when the cluster map changes, and when the process stops. After a restart the
//! log repeats what is missing in it, so that most entries need no disk write.

use crate::state_file::StateFile;
use bytes::Bytes;
use phoenixmldb_raft::{CommittedEntry, ReplicatedState, SnapshotReader, StateFault, blocking};
use phoenixmldb_state::{ClusterState, Command, apply};
use std::sync::Arc;
use tokio::sync::watch;

const FORMAT: u8 = 1;

pub struct ControlMachine {
    file: Arc<dyn StateFile>,
    state: ClusterState,
    position: Option<Bytes>,
    published: watch::Sender<Arc<ClusterState>>,
}

impl ControlMachine {
    /// Reads the state from the file, or begins with an empty one. The receiver gets every new state.
    pub fn open(file: Arc<dyn StateFile>) -> Result<(Self, watch::Receiver<Arc<ClusterState>>), StateFault> {
        let fault = |reason: String| StateFault::new(format!("reading {file}"), reason);
        let (state, position) = match file.read().map_err(|error| fault(error.to_string()))? {
            Some(bytes) => {
                let (position, state) =
                    split(&bytes).ok_or_else(|| fault("the file is corrupt".to_owned()).with_corruption(true))?;
                let state = ClusterState::from_bytes(state).map_err(|error| fault(error.to_string()))?;
                (state, Some(Bytes::copy_from_slice(position)))
            }
            None => (ClusterState::default(), None),
        };
        let (published, receiver) = watch::channel(Arc::new(state.clone()));
        Ok((Self { file, state, position, published }, receiver))
    }

    fn save(&self) -> Result<(), StateFault> {
        let Some(position) = &self.position else { return Ok(()) };
        let state = self.state.to_bytes();
        let mut bytes = vec![FORMAT];
        bytes.extend_from_slice(&(position.len() as u64).to_be_bytes());
        bytes.extend_from_slice(position);
        bytes.extend_from_slice(&state);
        bytes.extend_from_slice(&xxhash_rust::xxh3::xxh3_64(&bytes).to_be_bytes());
        self.file.write(&bytes).map_err(|error| StateFault::new(format!("writing {}", self.file), error))
    }

    fn publish(&self) {
        self.published.send_replace(Arc::new(self.state.clone()));
    }
}

/// Splits a file into log position and state. The file holds format, length of the position, position, state, checksum.
/// `None`: the file is damaged.
fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (body, digest) = bytes.split_last_chunk::<8>()?;
    let (format, rest) = body.split_first()?;
    if *format != FORMAT || xxhash_rust::xxh3::xxh3_64(body).to_be_bytes() != *digest {
        return None;
    }
    let (length, rest) = rest.split_first_chunk::<8>()?;
    rest.split_at_checked(usize::try_from(u64::from_be_bytes(*length)).ok()?)
}

impl ReplicatedState for ControlMachine {
    fn position(&mut self) -> Result<Option<Bytes>, StateFault> {
        Ok(self.position.clone())
    }

    fn apply(&mut self, entries: &[CommittedEntry], position: Bytes) -> Result<Vec<Bytes>, StateFault> {
        let mut replies = Vec::with_capacity(entries.len());
        let map_version = self.state.version;
        for entry in entries {
            let command = Command::from_bytes(&entry.command)
                .map_err(|error| StateFault::new(format!("applying control entry {}", entry.index), error))?;
            replies.push(Bytes::from(apply(&mut self.state, &command).to_bytes()));
        }
        self.position = Some(position);
        // Nodes act on a map for good, for example by deleting containers that it lacks. So the state must not fall behind
        // a published map, even if the write-ahead log is lost. After a failure the log still has the change.
        if self.state.version != map_version
            && let Err(error) = blocking(|| self.save())
        {
            tracing::warn!(%error, "failed to save the control plane's state");
        }
        if !entries.is_empty() {
            self.publish();
        }
        Ok(replies)
    }

    fn flush(&mut self) -> Result<(), StateFault> {
        self.save()
    }

    fn snapshot(&mut self) -> Result<Box<dyn SnapshotReader>, StateFault> {
        Ok(Box::new(vec![Bytes::from(self.state.to_bytes())].into_iter()))
    }

    fn install(&mut self, mut chunks: Box<dyn SnapshotReader>, position: Bytes) -> Result<(), StateFault> {
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.next_chunk()? {
            bytes.extend_from_slice(&chunk);
        }
        self.state = ClusterState::from_bytes(&bytes)
            .map_err(|error| StateFault::new("installing a control snapshot", error))?;
        self.position = Some(position);
        self.save()?;
        self.publish();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_file::DiskFile;
    use phoenixmldb_raft::limits::{LOG_BYTES_MAX, PURGE_MARGIN_ENTRIES};
    use phoenixmldb_raft::{Addresses, Groups, GroupsConfig, MemoryLog, Peer, Tuning, rpc};
    use phoenixmldb_types::{ClusterId, GroupId, Settings};

    fn form() -> Command {
        let (cluster_id, settings) = (ClusterId::parse("c").unwrap(), Settings::default());
        Command::Form { cluster_id, incarnation: "life".into(), settings, now_ms: 7 }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn stopping_writes_the_state_to_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = Arc::new(DiskFile::in_directory(folder.path()));
        let (runtime, own) = (tokio::runtime::Handle::current(), Peer { raft_id: 1, ..Peer::default() });
        let config = GroupsConfig {
            allows_leases: true,
            lease_clock: Arc::new(phoenixmldb_raft::host::boot_time),
            ticker: phoenixmldb_raft::Ticker::start(),
            own: own.clone(),
            cluster_id: "c".to_owned(),
            tuning: Tuning::default(),
            purge_margin_entries: PURGE_MARGIN_ENTRIES,
            log_bytes_max: LOG_BYTES_MAX,
            runtime: runtime.clone(),
            on_fatal: Arc::new(|group, reason| panic!("group {group} stopped: {reason}")),
        };
        let transport = rpc::GrpcTransport::new("c".to_owned(), 1, Addresses::default(), runtime);
        let groups = Groups::new(config, Arc::new(MemoryLog::default()), transport);
        let (machine, _) = ControlMachine::open(file.clone()).unwrap();
        let group = groups.open(GroupId::CONTROL, Box::new(machine)).await.unwrap();
        group.initialize([(1, own)].into()).await.unwrap();
        group.wait_leader(std::time::Duration::from_secs(30)).await.unwrap();
        group.propose(form().to_bytes().into()).await.unwrap();
        let saved = || ControlMachine::open(file.clone()).unwrap().0.state;
        assert_eq!(saved().identity.unwrap().1, "life", "a change of the map is saved at once");
        let event = Command::Record {
            level: phoenixmldb_state::Level::Warn,
            subject: "node1".to_owned(),
            text: "an event".to_owned(),
            by: "control".to_owned(),
            now_ms: 2,
        };
        group.propose(event.to_bytes().into()).await.unwrap();
        let has_event = || saved().events.iter().any(|event| event.text == "an event");
        assert!(!has_event(), "no snapshot is due");
        groups.shutdown().await;
        assert!(has_event());
    }

    #[test]
    fn a_flushed_state_is_read_again_and_damage_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let file = Arc::new(DiskFile::in_directory(folder.path()));
        let (mut machine, _) = ControlMachine::open(file.clone()).unwrap();
        let entry = CommittedEntry { index: 1, term: 1, command: form().to_bytes().into() };
        machine.apply(&[entry], Bytes::from_static(b"position")).unwrap();
        machine.flush().unwrap();
        let (mut again, published) = ControlMachine::open(file.clone()).unwrap();
        assert_eq!(again.position().unwrap().unwrap(), "position");
        assert_eq!(published.borrow().identity.as_ref().unwrap().1, "life");

        let mut bytes = file.read().unwrap().unwrap();
        bytes[20] ^= 1;
        file.write(&bytes).unwrap();
        let message = ControlMachine::open(file).err().unwrap().to_string();
        assert!(message.contains("control.state") && message.contains("corrupt"), "{message}");
    }
}
