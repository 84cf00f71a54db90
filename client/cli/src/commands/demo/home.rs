//! The folder of a demo, and the processes that run on it.
//!
//! Every start deletes what is in the folder. So it must hold a marker, belong to this user, and hold nothing that a
//! demo does not write. A process belongs to the demo if it was started with a folder in this one.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_drills::GUESTS;
use phoenixmldb_import::make_private;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// Marks a folder that a demo has made.
const MARKER: &str = "phoenixmldb-demo.txt";

const MARKER_TEXT: &str =
    "Created by phoenixmldb-cluster demo, which deletes the contents of this directory when it starts again.\n";

/// Ids of the processes that a demo left running, one a line.
const PIDS: &str = "pids";

/// What the clients of `demo --secure` need: the cluster's authority, and the password of its admin.
pub(super) const AUTHORITY: &str = "ca.crt";
pub(super) const PASSWORD: &str = "admin.password";

/// In the default folder: the path of the folder that was given to the last demo.
const ELSEWHERE: &str = "elsewhere";

/// Longest wait for processes that were asked to stop: longer than their default shutdown timeout.
const STOP_LIMIT: Duration = Duration::from_secs(45);

pub(super) struct Home(PathBuf);

/// Whether a demo writes a file or folder of this name: its own files, and the folders and logs of its nodes. A drill that was
/// killed may have left those of another node.
fn is_of_a_demo(name: &str) -> bool {
    let node = name.strip_suffix(".log").unwrap_or(name);
    let number = ["control", "node", GUESTS].into_iter().find_map(|start| node.strip_prefix(start));
    [AUTHORITY, PASSWORD, MARKER, PIDS, ELSEWHERE].contains(&name)
        || number.is_some_and(|n| !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit()))
}

impl Home {
    /// The given folder, or this user's folder below the temporary one. It need not exist.
    pub(super) fn new(given: Option<PathBuf>) -> Result<Self, CliError> {
        let own = || std::env::temp_dir().join(format!("phoenixmldb-demo-{}", geteuid().as_raw()));
        // An absolute path also finds the processes when a later command runs in another folder.
        let path = std::path::absolute(given.unwrap_or_else(own)).map_err(|error| CliError::io(&error))?;
        Ok(Self(path))
    }

    /// The folders in which the demos of this user may run.
    pub(super) fn all() -> Vec<PathBuf> {
        let Ok(own) = Self::new(None) else { return Vec::new() };
        let other = own.pointed_to();
        let homes = [Some(own), other].into_iter().flatten();
        homes.filter(|home| matches!(home.entries(), Ok(Some(_)))).map(|home| home.0).collect()
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    fn refused(&self, why: &str) -> CliError {
        let why = format!("{} {why}", self.0.display());
        CliError::new(Exit::Refused, why).next("choose an empty directory: phoenixmldb-cluster demo --data DIR")
    }

    /// The names in the folder. `None`: it does not exist. Error: it is not a folder, or belongs to another user.
    fn entries(&self) -> Result<Option<Vec<String>>, CliError> {
        let io = |error: std::io::Error| CliError::io(&error);
        // Both the link and its target are checked, because other users can put a link into the temporary folder.
        let found = match fs_err::symlink_metadata(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            found => [found.map_err(io)?, fs_err::metadata(&self.0).map_err(io)?],
        };
        if !found[1].is_dir() {
            return Err(self.refused("is not a directory"));
        }
        if found.iter().any(|found| found.uid() != geteuid().as_raw()) {
            return Err(self.refused("belongs to another user"));
        }
        let entries = fs_err::read_dir(&self.0).map_err(io)?;
        let names = entries.map(|entry| Ok(entry.map_err(io)?.file_name().to_string_lossy().into_owned()));
        names.collect::<Result<_, _>>().map(Some)
    }

    /// Makes the folder ready for a new cluster: stops the processes of an earlier demo, and deletes its files.
    ///
    /// Error: the folder holds something else. Then nothing is touched.
    pub(super) async fn clear(&self) -> Result<(), CliError> {
        let io = |error: std::io::Error| CliError::io(&error);
        let mut entries = self.entries()?;
        if let Some(names) = &mut entries {
            names.sort();
            if let Some(other) = names.iter().find(|name| !is_of_a_demo(name)) {
                return Err(self.refused(&format!("contains {other:?}, which no demo created")));
            }
            if !names.is_empty() && !names.iter().any(|name| name == MARKER) {
                let why = format!("contains {:?} but no {MARKER}, so it may belong to a real cluster", names[0]);
                return Err(self.refused(&why));
            }
            self.stop().await?;
        }
        for name in entries.iter().flatten().filter(|name| *name != MARKER) {
            let path = self.0.join(name);
            let removed = match fs_err::symlink_metadata(&path) {
                Ok(found) if found.is_dir() => fs_err::remove_dir_all(&path),
                Ok(_) => fs_err::remove_file(&path),
                Err(error) => Err(error),
            };
            match removed {
                // `stop` has removed the list of processes.
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(io(error)),
                _ => {}
            }
        }
        make_private(&self.0).and_then(|()| fs_err::write(self.0.join(MARKER), MARKER_TEXT)).map_err(io)
    }

    /// Records processes that run on when this one ends, for `stop`.
    pub(super) fn remember(&self, pids: impl Iterator<Item = u32>) -> Result<(), CliError> {
        let lines: Vec<String> = pids.map(|pid| pid.to_string()).collect();
        fs_err::write(self.0.join(PIDS), lines.join("\n")).map_err(|error| CliError::io(&error))
    }

    /// Ids of the processes that run on folders of the demo: those that it has left running, and those that were started again
    /// since, which are in the lock files of their folders.
    fn pids(&self) -> Result<BTreeSet<u32>, CliError> {
        let lists = self.entries()?.into_iter().flatten().map(|name| self.0.join(name).join("LOCK"));
        let texts = lists.chain([self.0.join(PIDS)]).map(|list| fs_err::read_to_string(list).unwrap_or_default());
        let numbers = |text: String| text.lines().filter_map(|line| line.parse().ok()).collect::<Vec<u32>>();
        Ok(texts.flat_map(numbers).filter(|pid| self.runs(*pid)).collect())
    }

    /// Records in this folder that the last demo runs in another one.
    pub(super) async fn point_to(&self, other: &Self) -> Result<(), CliError> {
        if self.entries()?.is_none() {
            self.clear().await?;
        }
        let path = other.0.display().to_string();
        fs_err::write(self.0.join(ELSEWHERE), path).map_err(|error| CliError::io(&error))
    }

    /// The folder that [`Home::point_to`] has recorded.
    pub(super) fn pointed_to(&self) -> Option<Self> {
        self.entries().ok()??;
        Some(Self(fs_err::read_to_string(self.0.join(ELSEWHERE)).ok()?.into()))
    }

    /// Whether a process is one of our programs, on a folder in this one. The system may have given its id to another
    /// process.
    fn runs(&self, pid: u32) -> bool {
        let Ok(line) = std::fs::read_to_string(format!("/proc/{pid}/cmdline")) else { return false };
        let mut words = line.split('\0');
        let program = words.next().and_then(|program| Path::new(program).file_name()?.to_str());
        let data = words.skip_while(|word| *word != "--data").nth(1);
        let (Some(program), Some(data)) = (program, data) else { return false };
        let started_in = std::fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default();
        let folder = started_in.join(data).parent().and_then(|folder| folder.canonicalize().ok());
        program.starts_with("phoenixmldb-") && folder.is_some() && folder == self.0.canonicalize().ok()
    }

    /// Stops the processes that an earlier demo left running, and waits until they are gone. Returns how many there
    /// were.
    pub(super) async fn stop(&self) -> Result<usize, CliError> {
        let pids = self.pids()?;
        for pid in pids.iter().filter_map(|pid| Pid::from_raw(i32::try_from(*pid).ok()?)) {
            match kill_process(pid, Signal::TERM) {
                // The process may have exited in the meantime.
                Ok(()) | Err(Errno::SRCH) => {}
                Err(error) => return Err(CliError::io(&error.into())),
            }
        }
        let deadline = Instant::now() + STOP_LIMIT;
        while let Some(pid) = pids.iter().find(|pid| self.runs(**pid)) {
            if Instant::now() >= deadline {
                let why = format!("process {pid} is still running {} s after SIGTERM", STOP_LIMIT.as_secs());
                return Err(CliError::new(Exit::Timeout, why).next(format!("kill -9 {pid}")));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        match fs_err::remove_file(self.0.join(PIDS)) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(CliError::io(&error)),
            _ => Ok(pids.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(home: &Home) -> Vec<String> {
        let mut names = home.entries().unwrap().unwrap();
        names.sort();
        names
    }

    #[tokio::test]
    async fn only_files_of_a_demo_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let home = Home::new(Some(folder.path().join("demo"))).unwrap();
        home.clear().await.unwrap();
        assert_eq!(names(&home), [MARKER]);
        for made in ["control1", "node4/datadb"] {
            std::fs::create_dir_all(home.path().join(made)).unwrap();
        }
        for made in ["node4.log", "ca.crt", "admin.password"] {
            std::fs::write(home.path().join(made), "").unwrap();
        }
        home.clear().await.unwrap();
        assert_eq!(names(&home), [MARKER]);

        // One foreign file is enough for a refusal, also beside the marker.
        for strange in ["thesis.xml", "node", "control1.txt", "nodes"] {
            std::fs::write(home.path().join(strange), "mine").unwrap();
            let refused = home.clear().await.unwrap_err();
            assert_eq!(refused.exit, Exit::Refused);
            assert!(
                refused.why.contains(strange) && refused.next.starts_with("choose an empty directory"),
                "{refused:?}"
            );
            assert_eq!(std::fs::read(home.path().join(strange)).unwrap(), b"mine");
            std::fs::remove_file(home.path().join(strange)).unwrap();
        }
        // Without the marker, folders of nodes may belong to a cluster that is in use.
        std::fs::remove_file(home.path().join(MARKER)).unwrap();
        std::fs::create_dir_all(home.path().join("node1/datadb")).unwrap();
        assert_eq!(home.clear().await.unwrap_err().exit, Exit::Refused);
        assert!(home.path().join("node1/datadb").exists());
    }

    #[tokio::test]
    async fn only_processes_of_the_demo_are_stopped() {
        let folder = tempfile::tempdir().unwrap();
        let home = Home::new(Some(folder.path().to_owned())).unwrap();
        // This process runs on a folder of the demo, but is not one of our programs.
        let data = folder.path().join("node1");
        std::fs::create_dir(&data).unwrap();
        let data = data.display().to_string();
        let run = |program: &str, data: &str| {
            let mut command = std::process::Command::new(program);
            command.args(["-c", "read line", "--data", data]).current_dir(folder.path());
            let started = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
            // The system shows the command line a moment after the process has begun.
            let line = format!("/proc/{}/cmdline", started.id());
            while !std::fs::read_to_string(&line).unwrap().contains("--data") {
                std::thread::yield_now();
            }
            started
        };
        let other = run("sh", &data);
        // Two of our programs: one with a relative path into the demo, and one on another folder.
        let program = folder.path().join("phoenixmldb-server");
        std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
        let program = program.display().to_string();
        let (mut ours, elsewhere) = (run(&program, "node1"), run(&program, "/tmp/node1"));
        // A drill has started this one, so it is not in the list of the demo.
        let mut again = run(&program, "node1");
        std::fs::write(folder.path().join("node1/LOCK"), format!("{}\n", again.id())).unwrap();
        let pids = [other.id(), ours.id(), elsewhere.id()].map(|pid| pid.to_string()).join("\n");
        let lines = format!("-1\n0\n1\n../1\n 1\n\n{}\n{pids}", std::process::id());
        std::fs::write(folder.path().join(PIDS), lines).unwrap();
        let usual = Home::new(Some(folder.path().join("usual"))).unwrap();
        assert!(usual.pointed_to().is_none());
        usual.point_to(&home).await.unwrap();
        assert_eq!(usual.stop().await.unwrap(), 0);
        assert_eq!(usual.pointed_to().unwrap().stop().await.unwrap(), 2);
        assert!(!ours.wait().unwrap().success() && !again.wait().unwrap().success());
        for mut left in [other, elsewhere] {
            assert!(left.try_wait().unwrap().is_none(), "it was stopped");
            drop(left.stdin.take());
            left.wait().unwrap();
        }
    }
}
