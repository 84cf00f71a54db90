//! Checks at startup that the data directory has not lost files, and decides whether a lost cluster map may be fetched
//! again.

use crate::data_dir::{DataDir, Identity};
use crate::error::StartError;
use crate::security::tls_folder::TlsFolder;
use crate::verify::{DOCUMENT_DATABASE, IDENTITY_FILE, LOG_DATABASE, MAP_FILE, MEMBERSHIP_FILE};
use phoenixmldb_types::ClusterMap;
use std::path::Path;

/// The cluster map that the data directory had when the process started.
pub(crate) enum SavedMap {
    /// The node has never received one.
    Absent,
    Intact(Box<ClusterMap>),
    /// It is corrupt or was deleted. An outdated map would make the node delete replicas, so only the control leader may
    /// replace it.
    Lost,
}

impl SavedMap {
    /// Error: the map is lost, and so is the CA certificate that would authenticate the nodes that could send another.
    pub(crate) fn read(dir: &DataDir, identity: &Identity) -> Result<Self, StartError> {
        let reason = match dir.read::<ClusterMap>(MAP_FILE) {
            Ok(Some(map)) => return Ok(Self::Intact(Box::new(map))),
            Ok(None) if !identity.has_seen_map() => return Ok(Self::Absent),
            Ok(None) => "the file is missing".to_owned(),
            Err(StartError::Corrupt { reason, .. }) => reason,
            Err(error) => return Err(error),
        };
        let path = dir.path().join(MAP_FILE);
        let tls = TlsFolder::of(dir.path());
        if tls.has_own() && tls.certificates().is_none() {
            let reason = format!("{reason}; without it and tls/ca.crt, this node cannot tell whom to trust");
            return Err(StartError::Corrupt { path, reason });
        }
        tracing::warn!(
            "{}: {reason}; this node serves no documents until the control leader has sent the cluster map again. \
             Check this node's disk",
            path.display()
        );
        Ok(Self::Lost)
    }

    pub(crate) fn get(&self) -> Option<&ClusterMap> {
        match self {
            Self::Intact(map) => Some(map),
            Self::Absent | Self::Lost => None,
        }
    }

    pub(crate) fn is_lost(&self) -> bool {
        matches!(self, Self::Lost)
    }
}

fn has_tables(database: &Path) -> bool {
    let mut files = std::fs::read_dir(database).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "sst"))
}

/// Error: a file is missing that the node would otherwise create again, as if the remaining data did not exist.
pub(crate) fn check_complete(data: &Path) -> Result<(), StartError> {
    let has_joined = [MAP_FILE, LOG_DATABASE, DOCUMENT_DATABASE].iter().any(|name| data.join(name).exists());
    let descriptions = [IDENTITY_FILE, MEMBERSHIP_FILE].into_iter().filter(|_| has_joined).map(|name| data.join(name));
    // Without this file, RocksDB starts an empty database and deletes the tables.
    let databases = [LOG_DATABASE, DOCUMENT_DATABASE].into_iter().map(|name| data.join(name));
    let roots = databases.filter(|database| has_tables(database)).map(|database| database.join("CURRENT"));
    match descriptions.chain(roots).find(|path| matches!(path.try_exists(), Ok(false))) {
        Some(path) => Err(StartError::Corrupt { path, reason: "the file is missing".to_owned() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{GENERATION, NodeName};

    #[test]
    fn a_missing_file_is_not_silently_created_again() {
        let files = ["node.json", "membership.json", "datadb/CURRENT", "raftdb/CURRENT"];
        for missing in files {
            let folder = tempfile::tempdir().unwrap();
            check_complete(folder.path()).unwrap();
            for file in files.into_iter().chain(["datadb/7.sst", "raftdb/7.sst"]) {
                let path = folder.path().join(file);
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "").unwrap();
            }
            check_complete(folder.path()).unwrap();
            std::fs::remove_file(folder.path().join(missing)).unwrap();
            let error = check_complete(folder.path()).unwrap_err();
            assert!(error.to_string().contains(missing) && error.help().contains("rebuild-node"), "{error}");
        }
    }

    #[test]
    fn a_lost_map_is_fetched_again_unless_the_node_uses_tls() {
        let folder = tempfile::tempdir().unwrap();
        let dir = DataDir::open(folder.path()).unwrap();
        let read = || SavedMap::read(&dir, &dir.identity(&NodeName::parse("node1").unwrap()).unwrap());
        assert!(!read().unwrap().is_lost());
        dir.mark_generation(GENERATION).unwrap();
        assert!(read().unwrap().is_lost());
        std::fs::write(folder.path().join(MAP_FILE), "").unwrap();
        assert!(read().unwrap().is_lost());
        std::fs::create_dir(folder.path().join("tls")).unwrap();
        std::fs::write(folder.path().join("tls/node.pem"), "").unwrap();
        assert!(read().err().unwrap().help().contains("rebuild-node"));
    }
}
