//! The servers of a cluster that run on this machine, and the signals that drills send to them.
//!
//! A server is found by its data folder: the folder has the node's identity, and its file `LOCK` the id of the process. The
//! system may have given that id to another process since. So before every signal the process has to have exactly this file
//! open, and the signal goes to a descriptor of the process that was opened before.

use crate::command_line::CommandLine;
use crate::error::DrillError;
use crate::limits::{END_MS_MAX, FAULTS_MS, POLL_MS, SERVICE_MS_MAX};
use fs_err as fs;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_types::RaftId;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::drill::{DRILL_FILE, FaultRequest, Faults};
use phoenixmldb_types::files::replace_with;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// The identity in a node's folder.
const IDENTITY: &str = "node.json";

const PROGRAMS: [&str; 2] = ["phoenixmldb-server", "phoenixmldb-controller"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    node_id: String,
    raft_id: RaftId,
}

/// A node's folder, on which a server runs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Server {
    pub node: String,
    pub folder: PathBuf,
}

/// The folder itself if it is that of a node, or else those of nodes in it.
fn nodes_in(folder: &Path) -> Vec<PathBuf> {
    let is_node = |path: &PathBuf| path.join(IDENTITY).is_file();
    if is_node(&folder.to_owned()) {
        return vec![folder.to_owned()];
    }
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_node).collect();
    found.sort();
    found
}

/// The process that runs on a node's folder.
fn holder(folder: &Path) -> Option<u32> {
    let pid: u32 = fs::read_to_string(folder.join("LOCK")).ok()?.trim().parse().ok()?;
    holds(pid, folder).then_some(pid)
}

/// Whether a process is a server of ours, and has the lock of exactly this folder open.
fn holds(pid: u32, folder: &Path) -> bool {
    let same = |path: PathBuf| std::fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let program = line.split(|byte| *byte == 0).next().unwrap_or_default();
    let name = program.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    let lock = same(folder.join("LOCK"));
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    PROGRAMS.iter().any(|known| known.as_bytes() == name)
        && lock.is_some()
        && open.map(|entry| same(entry.path())).any(|found| found == lock)
}

/// The nodes of the cluster whose folders are given, or lie in the given ones, by name. An error says why a folder
/// cannot be used.
pub fn find(folders: &[PathBuf], cluster: &ClusterSnapshot) -> Vec<Result<Server, DrillError>> {
    let mut found = Vec::new();
    for folder in folders {
        let nodes = nodes_in(folder);
        if nodes.is_empty() {
            found.push(Err(DrillError::folder(folder, "not the data directory of a node")));
        }
        found.extend(nodes.into_iter().map(|folder| Server::of(folder, cluster)));
    }
    found
}

impl Server {
    fn of(folder: PathBuf, cluster: &ClusterSnapshot) -> Result<Self, DrillError> {
        let refuse = |why: String| Err(DrillError::folder(&folder, why));
        let text = fs::read(folder.join(IDENTITY)).map_err(DrillError::io("the node's data directory"))?;
        let Ok(Identity { node_id, raft_id }) = serde_json::from_slice(&text) else {
            return refuse(format!("{IDENTITY} cannot be read"));
        };
        let raft_id = raft_id.to_string();
        if !cluster.nodes.iter().any(|node| node.name == node_id && node.raft_id == raft_id) {
            return refuse(format!("its node {node_id} does not belong to cluster {}", cluster.cluster_id));
        }
        let Some(pid) = holder(&folder) else {
            return refuse(format!("{node_id} is not running on this directory as the current user"));
        };
        let owner = |path: String| std::fs::metadata(path).ok().map(|found| found.uid());
        if pid == 1 {
            return refuse(format!("{node_id} is PID 1 of this container and ignores signals"));
        }
        // Started again by another user, it would leave files that its own user cannot read.
        if owner(format!("/proc/{pid}")) != owner("/proc/self".to_owned()) {
            return refuse(format!("{node_id} runs as another user; run the drill as that user"));
        }
        Ok(Self { node: node_id, folder })
    }

    fn gone(&self) -> DrillError {
        DrillError::folder(&self.folder, format!("{} is no longer running on this directory", self.node))
    }

    /// Sends a signal to the server. Error: it does not run any more. Then nothing gets the signal.
    fn signal(&self, signal: Signal) -> Result<(), DrillError> {
        let pid = holder(&self.folder).ok_or_else(|| self.gone())?;
        let raw = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or_else(|| self.gone())?;
        let io = |error: rustix::io::Errno| DrillError::io(format!("process {pid} of {}", self.node))(error.into());
        let process = pidfd_open(raw, PidfdFlags::empty()).map_err(io)?;
        // The descriptor stays with the process, whatever becomes of the number.
        if !holds(pid, &self.folder) {
            return Err(self.gone());
        }
        pidfd_send_signal(&process, signal).map_err(io)
    }

    /// Lets the server stand still, until the result is mended or dropped.
    pub(crate) fn pause(&self) -> Result<Broken, DrillError> {
        self.signal(Signal::STOP)?;
        Ok(Broken { server: self.clone(), how: How::Paused })
    }

    /// Kills the server. It is started again when the result is mended or dropped.
    pub(crate) fn kill(&self) -> Result<Broken, DrillError> {
        let pid = holder(&self.folder).ok_or_else(|| self.gone())?;
        let line = CommandLine::of(pid)?;
        self.signal(Signal::KILL)?;
        let is_service = line.is_of_a_service(pid);
        Ok(Broken { server: self.clone(), how: How::Killed { pid, line, is_service } })
    }

    /// Asks the server to break a part of itself, until the result is mended or dropped.
    pub(crate) fn disturb(&self, faults: Faults) -> Result<Broken, DrillError> {
        // No file for a folder that another process has now.
        holder(&self.folder).ok_or_else(|| self.gone())?;
        let asked = FaultRequest { until_ms: SystemClock.wall_ms() + FAULTS_MS, faults };
        let text = serde_json::to_vec(&asked).map_err(|error| DrillError::folder(&self.folder, error.to_string()))?;
        let (file, new) = (self.folder.join(DRILL_FILE), self.folder.join(format!("{DRILL_FILE}.new")));
        replace_with(&file, &new, false, |new| new.write_all(&text))
            .map_err(DrillError::io("the node's data directory"))?;
        Ok(Broken { server: self.clone(), how: How::Disturbed })
    }

    pub(crate) fn command_line(&self) -> Result<CommandLine, DrillError> {
        CommandLine::of(holder(&self.folder).ok_or_else(|| self.gone())?)
    }
}

#[derive(Debug)]
enum How {
    Paused,
    Disturbed,
    Killed { pid: u32, line: CommandLine, is_service: bool },
    Mended,
}

/// A server that a drill has stopped. However the drill ends, the server goes on.
#[derive(Debug)]
pub(crate) struct Broken {
    server: Server,
    how: How,
}

impl Broken {
    /// Lets the server go on. A killed one that systemd looks after is left to systemd, unless that takes too long.
    pub(crate) async fn mend(mut self) -> Result<(), DrillError> {
        if let How::Killed { is_service: true, .. } = &self.how {
            let deadline = Instant::now() + Duration::from_millis(SERVICE_MS_MAX);
            while !self.runs_again() && Instant::now() < deadline {
                tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
            }
        }
        self.mend_now()
    }

    /// Whether somebody else has started a killed server again.
    fn runs_again(&self) -> bool {
        match (&self.how, holder(&self.server.folder)) {
            (How::Killed { pid, .. }, Some(now)) => now != *pid,
            (How::Killed { .. }, None) | (How::Paused | How::Disturbed | How::Mended, _) => false,
        }
    }

    fn mend_now(&mut self) -> Result<(), DrillError> {
        if self.runs_again() {
            self.how = How::Mended;
        }
        match std::mem::replace(&mut self.how, How::Mended) {
            How::Paused => self.server.signal(Signal::CONT),
            How::Disturbed => match fs::remove_file(self.server.folder.join(DRILL_FILE)) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    Err(DrillError::io("the node's data directory")(error))
                }
                _ => Ok(()),
            },
            How::Killed { pid, line, .. } => {
                // Until the old process is gone, a new one finds the folder locked.
                for _ in 0..END_MS_MAX / POLL_MS {
                    if holder(&self.server.folder) != Some(pid) {
                        break;
                    }
                    std::thread::sleep(Duration::from_millis(POLL_MS));
                }
                line.start().map(drop)
            }
            How::Mended => Ok(()),
        }
    }
}

impl Drop for Broken {
    fn drop(&mut self) {
        // Whoever wants to know of an error has called `mend`.
        drop(self.mend_now());
    }
}

/// Servers by the names of their nodes.
pub type Servers = BTreeMap<String, Server>;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use std::process::{Child, Command, Stdio};

    /// A shell that is called like the server, and runs on the folder `node{n}` until its standard input ends.
    fn run(folder: &Path, n: u64, program: &str) -> (PathBuf, Child) {
        let (data, called) = (folder.join(format!("node{n}")), folder.join(program));
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join(IDENTITY), format!(r#"{{"format":1,"nodeId":"node{n}","raftId":{n}}}"#)).unwrap();
        if !called.exists() {
            std::os::unix::fs::symlink("/bin/sh", &called).unwrap();
        }
        // The pid is written last, when the file is open.
        let script = "exec 9>>LOCK; echo $$ > pid; mv pid LOCK.pid; cat LOCK.pid > LOCK; read -r line";
        let child =
            Command::new(&called).args(["-c", script]).current_dir(&data).stdin(Stdio::piped()).spawn().unwrap();
        while std::fs::read_to_string(data.join("LOCK")).unwrap_or_default().trim() != child.id().to_string() {
            std::thread::yield_now();
        }
        (data, child)
    }

    fn state(pid: u32) -> String {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        stat.rsplit(") ").next().and_then(|rest| rest.split(' ').next()).unwrap_or_default().to_owned()
    }

    fn until(condition: impl Fn() -> bool) {
        while !condition() {
            std::thread::yield_now();
        }
    }

    #[tokio::test]
    async fn a_stopped_server_goes_on_however_the_drill_ends() {
        let folder = tempfile::tempdir().unwrap();
        let (data, mut child) = run(folder.path(), 1, "phoenixmldb-server");
        let server = Server::of(data.clone(), &cluster()).unwrap();
        assert_eq!(server.node, "node1");
        let paused = server.pause().unwrap();
        until(|| state(child.id()) == "T");
        drop(paused);
        until(|| state(child.id()) == "S");

        let killed = server.kill().unwrap();
        assert!(!child.wait().unwrap().success());
        assert_eq!(holder(&data), None);
        killed.mend().await.unwrap();
        // Its standard input is empty now, so it has run and ended again.
        let first = child.id().to_string();
        until(|| std::fs::read_to_string(data.join("LOCK")).unwrap().trim() != first);
    }

    #[test]
    fn only_the_server_of_exactly_that_folder_gets_a_signal() {
        let folder = tempfile::tempdir().unwrap();
        let (first, mut one) = run(folder.path(), 1, "phoenixmldb-server");
        let (second, mut other) = run(folder.path(), 2, "phoenixmldb-server");
        let (third, mut stranger) = run(folder.path(), 3, "vi");
        let server = Server::of(first.clone(), &cluster()).unwrap();
        // The number belongs to the server of another folder now.
        std::fs::copy(second.join("LOCK"), first.join("LOCK")).unwrap();
        for attempt in [server.pause(), server.kill()] {
            assert!(attempt.unwrap_err().to_string().contains("node1 is no longer running on this directory"));
        }
        let error = Server::of(third, &cluster()).unwrap_err().to_string();
        assert!(error.ends_with("node3 is not running on this directory as the current user"), "{error}");
        for child in [&mut one, &mut other, &mut stranger] {
            // The shell may still be on its way to `read`. A signal would leave it stopped or dead instead.
            let settled = std::iter::repeat_with(|| state(child.id())).find(|now| now != "R" && now != "D");
            assert_eq!(settled.as_deref(), Some("S"), "it runs on");
            drop(child.stdin.take());
            child.wait().unwrap();
        }
    }

    #[test]
    fn folders_of_other_clusters_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (_, mut child) = run(folder.path(), 1, "phoenixmldb-server");
        let mut seen = cluster();
        let found = find(&[folder.path().to_owned()], &seen);
        assert!(matches!(&found[..], [Ok(server)] if server.node == "node1"), "{found:?}");
        // A cluster with the same names has other disks.
        seen.nodes[0].raft_id = "00000000000000ff".into();
        let error = find(&[folder.path().join("node1")], &seen).remove(0).unwrap_err().to_string();
        assert!(error.ends_with("node1: its node node1 does not belong to cluster my-cluster"), "{error}");
        let nothing = folder.path().join("nothing");
        let error = find(&[nothing], &seen).remove(0).unwrap_err().to_string();
        assert!(error.ends_with("nothing: not the data directory of a node"), "{error}");
        drop(child.stdin.take());
        child.wait().unwrap();
    }
}
