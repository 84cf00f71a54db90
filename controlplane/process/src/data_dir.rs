//! The folder of a node. One process locks it, and it has the identity of its disk.
//!
//! | file | what |
//! |---|---|
//! | `LOCK` | locked while a process runs; has its pid |
//! | `node.json` | the node's name and its Raft identity, which is made once |
//! | `membership.json` | the cluster, with its incarnation, first voters and first settings |
//! | `map.json` | the latest cluster map, so that the node can serve without controllers |
//! | `bootstrap.json` | what `init` or `join` recorded for the first start |
//! | `control.state` | the state of the control group at its last snapshot |
//! | `corruption.json` | the first corrupt data that the node found, see `corruption.rs` |
//! | `scrub.json` | the progress of the scrub, and its recent repairs |
//! | `reserved-space` | disk space that is released when the disk is full, see `ballast.rs` |
//! | `raftdb/`, `datadb/` | Raft logs; documents |
//! | `raftdb.mark` | how long the write-ahead log of `raftdb` has to be |

use crate::error::StartError;
use crate::migrations::{MARKED_FORMAT, has_lost_intent};
use crate::predecessor::acquire_when_released;
use fs_err as fs;
use phoenixmldb_raft::durable_file::write_durably;
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FILE};
use phoenixmldb_types::{GENERATION, NodeName, RaftId};
use serde::{Deserialize, Serialize};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

const FORMAT: u32 = 1;

const IDENTITY_FILE: &str = "node.json";

/// The version of a file, if it has one.
#[derive(Deserialize)]
struct Format {
    format: Option<u32>,
}

/// The content of `node.json`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Identity {
    format: u32,
    /// The name of the first start. It stays.
    pub node_id: NodeName,
    /// Random. A wiped disk gets another one.
    pub raft_id: RaftId,
    /// Without it, release 0.6.0 serves public addresses too. It must survive a held upgrade, which can be rolled back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub answers_near_only: bool,
    /// The cluster generation that the node has seen. Its logs and data may use the features of that generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    generation: Option<u32>,
}

impl Identity {
    /// Whether the node is known to have received a cluster map.
    pub(crate) fn has_seen_map(&self) -> bool {
        self.generation.is_some()
    }
}

/// The folder, locked as long as this value lives.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    _lock: std::fs::File,
}

impl DataDir {
    /// What `init` or `join` has recorded.
    pub(crate) fn intent(&self) -> Result<Option<BootstrapIntent>, StartError> {
        if has_lost_intent(&self.path) { Ok(None) } else { self.read(INTENT_FILE) }
    }

    /// Locks the folder, and creates it if it is missing. Errors: it is in use, or cannot be written.
    pub fn open(path: &Path) -> Result<Self, StartError> {
        let io = |error: std::io::Error| StartError::DataDir { path: path.to_owned(), reason: error.to_string() };
        if !path.exists() {
            fs::create_dir_all(path).map_err(io)?;
            #[cfg(unix)]
            {
                use std::os::unix::fs::PermissionsExt;
                fs::set_permissions(path, std::fs::Permissions::from_mode(0o700)).map_err(io)?;
            }
        }
        let name = path.join("LOCK");
        let mut lock =
            std::fs::OpenOptions::new().create(true).truncate(false).read(true).write(true).open(&name).map_err(io)?;
        if lock.try_lock().is_err() {
            let mut pid = String::new();
            drop(lock.read_to_string(&mut pid));
            return Err(StartError::InUse { path: path.to_owned(), pid: pid.trim().to_owned() });
        }
        lock.set_len(0).map_err(io)?;
        lock.write_all(format!("{}\n", std::process::id()).as_bytes()).map_err(io)?;
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Like [`DataDir::open`], but waits briefly for a process that still holds the lock.
    pub(crate) async fn open_when_released(path: &Path) -> Result<Self, StartError> {
        let is_locked = |error: &StartError| matches!(error, StartError::InUse { .. });
        acquire_when_released(|| std::future::ready(Self::open(path)), is_locked).await
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether every user of the machine can read the folder.
    #[must_use]
    pub fn is_open_to_all(&self) -> bool {
        use std::os::unix::fs::PermissionsExt;
        self.path.metadata().is_ok_and(|folder| folder.permissions().mode() & 0o007 != 0)
    }

    /// The identity of the disk, which gets one if it has none. Error: the disk belongs to a node of another name.
    pub fn identity(&self, name: &NodeName) -> Result<Identity, StartError> {
        if let Some(identity) = self.read::<Identity>(IDENTITY_FILE)? {
            if let Some(generation) = identity.generation.filter(|generation| *generation > GENERATION) {
                let reason = format!(
                    "the cluster has been upgraded to generation {generation}, and this version has generation \
                     {GENERATION}; use the version that wrote it"
                );
                return Err(StartError::DataDir { path: self.path.join(IDENTITY_FILE), reason });
            }
            if identity.node_id != *name {
                return Err(StartError::OtherNode {
                    path: self.path.clone(),
                    owner: identity.node_id,
                    given: name.clone(),
                });
            }
            return Ok(identity);
        }
        let identity = Identity {
            format: FORMAT,
            node_id: name.clone(),
            raft_id: RaftId(random()),
            answers_near_only: true,
            generation: None,
        };
        self.write(IDENTITY_FILE, &identity)?;
        Ok(identity)
    }

    /// Records the cluster's generation, so that an earlier release refuses to start on this directory. Call it before
    /// anything uses that generation.
    pub fn mark_generation(&self, generation: u32) -> Result<(), StartError> {
        if generation == 0 {
            return Ok(());
        }
        match self.read::<Identity>(IDENTITY_FILE)? {
            Some(identity) if identity.generation < Some(generation) => {
                self.write(IDENTITY_FILE, &Identity { format: MARKED_FORMAT, generation: Some(generation), ..identity })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Reads a file of the folder. `None`: there is no such file. Error: it is damaged, or has another format.
    pub fn read<T: for<'a> Deserialize<'a>>(&self, name: &str) -> Result<Option<T>, StartError> {
        let path = self.path.join(name);
        let fault = |reason: String| StartError::DataDir { path: path.clone(), reason };
        let newest_format = if name == IDENTITY_FILE { MARKED_FORMAT } else { FORMAT };
        match fs::read(&path) {
            Ok(bytes) => match serde_json::from_slice(&bytes) {
                Ok(Format { format: Some(format) }) if !(FORMAT..=newest_format).contains(&format) => {
                    let expected = if newest_format > FORMAT { "at most " } else { "" };
                    Err(fault(format!(
                        "unsupported format {format}, expected {expected}{newest_format}; use the version that wrote it"
                    )))
                }
                _ => serde_json::from_slice(&bytes).map(Some).map_err(|error| StartError::Corrupt {
                    path: path.clone(),
                    reason: format!("the file is corrupt: {error}"),
                }),
            },
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(fault(error.to_string())),
        }
    }

    /// Replaces a file of the folder. The new content is durable when this returns.
    pub fn write<T: Serialize>(&self, name: &str, value: &T) -> Result<(), StartError> {
        let path = self.path.join(name);
        let fault = |reason: String| StartError::DataDir { path: path.clone(), reason };
        let bytes = serde_json::to_vec_pretty(value).map_err(|error| fault(error.to_string()))?;
        write_durably(&path, &bytes).map_err(|error| fault(error.to_string()))
    }
}

fn random() -> u64 {
    let (high, low) = uuid::Uuid::new_v4().as_u64_pair();
    high ^ low
}

/// A random number for this process, because a copied disk gives two processes one identity.
#[must_use]
pub fn new_boot_id() -> u64 {
    random()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NodeName {
        NodeName::parse(text).unwrap()
    }

    #[test]
    fn a_folder_belongs_to_one_process_and_one_name() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/data");
        let open = DataDir::open(&path).unwrap();
        let message = DataDir::open(&path).unwrap_err().to_string();
        assert!(message.contains(&format!("in use by pid {}", std::process::id())), "{message}");
        let first = open.identity(&name("node1")).unwrap();
        assert_eq!(open.identity(&name("node1")).unwrap(), first, "an identity is made once");
        let message = open.identity(&name("node2")).unwrap_err().to_string();
        assert!(message.contains("belongs to node1"), "{message}");
        drop(open);
        assert_eq!(DataDir::open(&path).unwrap().identity(&name("node1")).unwrap(), first);
        assert!(first.answers_near_only, "a rollback must not open the node");
    }

    /// Earlier releases call `flock`, which the standard library does not guarantee to keep using.
    #[test]
    fn the_lock_of_an_earlier_release_is_respected() {
        let folder = tempfile::tempdir().unwrap();
        let earlier = std::fs::File::create(folder.path().join("LOCK")).unwrap();
        rustix::fs::flock(&earlier, rustix::fs::FlockOperation::NonBlockingLockExclusive).unwrap();
        assert!(matches!(DataDir::open(folder.path()), Err(StartError::InUse { .. })));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lock_that_is_about_to_be_released_is_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let predecessor = DataDir::open(folder.path()).unwrap();
        assert!(matches!(DataDir::open_when_released(folder.path()).await, Err(StartError::InUse { .. })));
        let mut opening = Box::pin(DataDir::open_when_released(folder.path()));
        assert!(futures::poll!(&mut opening).is_pending());
        drop(predecessor);
        opening.await.unwrap();
    }

    #[test]
    fn a_file_of_another_format_is_refused_by_its_number() {
        let folder = tempfile::tempdir().unwrap();
        let open = DataDir::open(folder.path()).unwrap();
        for (file, text) in [
            ("node.json", r#"{"format":3,"nodeId":"node1","raftId":7}"#),
            ("bootstrap.json", r#"{"format":3,"whatever":true}"#),
        ] {
            std::fs::write(folder.path().join(file), text).unwrap();
            let message = open.read::<Identity>(file).unwrap_err().to_string();
            assert!(message.contains(file) && message.contains("unsupported format 3, expected"), "{message}");
        }
    }

    #[test]
    fn a_directory_is_marked_against_earlier_releases() {
        let folder = tempfile::tempdir().unwrap();
        let open = DataDir::open(folder.path()).unwrap();
        let disk = open.identity(&name("node1")).unwrap().raft_id;
        let format_after = |generation| {
            open.mark_generation(generation).unwrap();
            open.identity(&name("node1")).map(|identity| (identity.format, identity.raft_id))
        };
        assert_eq!(format_after(0).unwrap(), (1, disk), "the cluster has no generation yet");
        assert_eq!(format_after(GENERATION).unwrap(), (2, disk));
        assert_eq!(format_after(GENERATION - 1).unwrap(), (2, disk));
        assert!(format_after(GENERATION + 1).unwrap_err().to_string().contains("has been upgraded to generation"));
    }

    #[test]
    fn a_damaged_file_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let open = DataDir::open(folder.path()).unwrap();
        std::fs::write(folder.path().join("node.json"), "{").unwrap();
        let error = open.identity(&name("node1")).unwrap_err();
        assert!(error.to_string().contains("node.json") && error.help().contains("rebuild-node"), "{error}");
    }

    #[test]
    fn errors_name_a_folder_that_cannot_be_created() {
        let message = DataDir::open(Path::new("/proc/nowhere/data")).unwrap_err().to_string();
        assert!(message.contains("/proc/nowhere/data"), "{message}");
    }
}
