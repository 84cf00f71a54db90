//! Verifies the files that describe a node and its cluster, by reading them as the server does at startup.

use crate::data_dir::{DataDir, Identity};
use crate::error::StartError;
use phoenixmldb_controller::machine::ControlMachine;
use phoenixmldb_controller::membership::Membership;
use phoenixmldb_controller::state_file::{DiskFile, STATE_FILE};
use phoenixmldb_types::ClusterMap;
use phoenixmldb_types::intent::{BootstrapIntent, INTENT_FILE};
use serde::de::DeserializeOwned;
use std::sync::Arc;

pub const IDENTITY_FILE: &str = "node.json";
pub const MEMBERSHIP_FILE: &str = "membership.json";
pub const MAP_FILE: &str = "map.json";
pub const LOG_DATABASE: &str = "raftdb";
pub const DOCUMENT_DATABASE: &str = "datadb";

/// The verdict on one file or database.
pub struct FileReport {
    pub name: &'static str,
    /// `None` if it is intact.
    pub fault: Option<String>,
}

/// The files of a data directory, with the contents of those that could be read.
pub struct Files {
    pub identity: Option<Identity>,
    pub map: Option<ClusterMap>,
    /// One for each file that exists or should exist.
    pub reports: Vec<FileReport>,
}

/// Whether the server has ever been started in a directory, judging by what it creates there.
#[must_use]
pub fn is_data_directory(path: &std::path::Path) -> bool {
    [IDENTITY_FILE, MEMBERSHIP_FILE, MAP_FILE, LOG_DATABASE, DOCUMENT_DATABASE]
        .iter()
        .any(|name| path.join(name).exists())
}

/// Reads every file. Changes nothing.
#[must_use]
pub fn verify_files(dir: &DataDir) -> Files {
    let exists = |name: &str| dir.path().join(name).exists();
    let has_joined = [MAP_FILE, LOG_DATABASE, DOCUMENT_DATABASE].into_iter().any(exists);
    let mut reports = Vec::new();
    let identity = read::<Identity>(dir, IDENTITY_FILE, true, &mut reports);
    read::<BootstrapIntent>(dir, INTENT_FILE, false, &mut reports);
    read::<Membership>(dir, MEMBERSHIP_FILE, has_joined, &mut reports);
    let map = read::<ClusterMap>(dir, MAP_FILE, false, &mut reports);
    if exists(STATE_FILE) {
        let fault =
            ControlMachine::open(Arc::new(DiskFile::in_directory(dir.path()))).err().map(|fault| fault.to_string());
        reports.push(FileReport { name: STATE_FILE, fault });
    }
    Files { identity, map, reports }
}

fn read<T: DeserializeOwned>(
    dir: &DataDir,
    name: &'static str,
    is_required: bool,
    reports: &mut Vec<FileReport>,
) -> Option<T> {
    let (content, fault) = match dir.read::<T>(name) {
        Ok(Some(content)) => (Some(content), None),
        Ok(None) if is_required => (None, Some("it is missing".to_owned())),
        Ok(None) => return None,
        Err(StartError::DataDir { reason, .. } | StartError::Corrupt { reason, .. }) => (None, Some(reason)),
        Err(error) => (None, Some(error.to_string())),
    };
    reports.push(FileReport { name, fault });
    content
}
