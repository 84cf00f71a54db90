//! `check`: verifies a data directory. It takes the directory's lock and changes nothing else.

use crate::failure::{Exit, Failure, print};
use phoenixmldb_node::verify::{Fault, ShardReport, verify_checksums, verify_documents};
use phoenixmldb_process::data_dir::DataDir;
use phoenixmldb_process::verify::{
    DOCUMENT_DATABASE, FileReport, Files, LOG_DATABASE, is_data_directory, verify_files,
};
use phoenixmldb_types::{ContainerId, ShardId};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct Check {
    /// Data directory, as given to phoenixmldb-server with --data
    pub(crate) data: PathBuf,
}

impl Check {
    pub(crate) fn run(&self, as_json: bool) -> Result<(), Failure> {
        if !is_data_directory(&self.data) {
            let why = format!("{} is not the data directory of a server", self.data.display());
            return Err(Failure::new(Exit::Failed, why, "specify the directory that the server was given with --data"));
        }
        let dir = DataDir::open(&self.data).map_err(Failure::locking)?;
        let report = Report::of(&dir);
        let text = if as_json { report.json().to_string() } else { report.text() };
        print(format!("{text}\n").as_bytes())?;
        match report.fault_count() {
            0 => Ok(()),
            1 => Err(Failure::new(Exit::Damaged, "the data directory is damaged: 1 fault", report.remedy())),
            count => {
                let why = format!("the data directory is damaged: {count} faults");
                Err(Failure::new(Exit::Damaged, why, report.remedy()))
            }
        }
    }
}

fn lost_log(dir: &DataDir) -> Option<String> {
    match phoenixmldb_process::log_database::is_lost(dir) {
        Ok(is_lost) => is_lost.then(|| "its write-ahead log (*.log) was deleted, cut short or damaged".to_owned()),
        Err(error) => Some(error.to_string()),
    }
}

struct Report {
    files: Files,
    shards: BTreeMap<ShardId, ShardReport>,
}

impl Report {
    fn of(dir: &DataDir) -> Self {
        let mut files = verify_files(dir);
        let disk = files.identity.as_ref().map(|identity| identity.raft_id);
        let placed = files.map.iter().flat_map(|map| &map.shards.shards);
        let expected: Vec<ShardId> = placed
            .filter(|shard| shard.replicas.iter().any(|replica| Some(replica.raft_id) == disk))
            .map(|shard| shard.id)
            .collect();
        for (name, is_required) in [(LOG_DATABASE, files.map.is_some()), (DOCUMENT_DATABASE, !expected.is_empty())] {
            let path = dir.path().join(name);
            if path.exists() {
                let fault = verify_checksums(&path).err().map(|error| error.to_string());
                let fault = if name == LOG_DATABASE { fault.or_else(|| lost_log(dir)) } else { fault };
                files.reports.push(FileReport { name, fault });
            } else if is_required {
                files.reports.push(FileReport { name, fault: Some("it is missing".to_owned()) });
            }
        }
        // A database that cannot be opened has been reported above, and has no shards to report on.
        let documents = dir.path().join(DOCUMENT_DATABASE);
        let shards = if documents.exists() { verify_documents(&documents, &expected).ok() } else { None };
        Self { files, shards: shards.unwrap_or_default() }
    }

    fn fault_count(&self) -> u64 {
        let files = self.files.reports.iter().filter(|file| file.fault.is_some()).count() as u64;
        files + self.shards.values().map(|shard| shard.fault_count).sum::<u64>()
    }

    fn remedy(&self) -> String {
        let node = self.files.identity.as_ref().map_or("NODE", |identity| identity.node_id.as_str());
        let restore =
            "restore a backup into a new directory: phoenixmldb-admin restore NEW-DIRECTORY --from backup.tar";
        let rebuild =
            format!("move the directory aside, start the server, and run: phoenixmldb-cluster rebuild-node {node}");
        match self.files.map.as_ref().map(|map| map.nodes.len()) {
            Some(0 | 1) => restore.to_owned(),
            Some(_) => format!("if other nodes have replicas of its shards, {rebuild}"),
            None => format!("in a cluster, {rebuild}; otherwise {restore}"),
        }
    }

    /// The name of a container, or its number if the cluster map does not have it.
    fn container(&self, id: ContainerId) -> String {
        let mut containers = self.files.map.iter().flat_map(|map| &map.containers);
        containers.find(|known| known.id == id).map_or_else(|| format!("#{id}"), |known| known.name.to_string())
    }

    fn text(&self) -> String {
        let mut lines = Vec::new();
        for FileReport { name, fault } in &self.files.reports {
            lines.push(match fault {
                Some(fault) => format!("{name}: damaged: {fault}"),
                None => format!("{name}: ok"),
            });
        }
        for (id, shard) in &self.shards {
            let verdict = if shard.fault_count == 0 { "ok" } else { "damaged" };
            lines.push(format!("shard {id}: {verdict} (versions: {}, blocks: {})", shard.versions, shard.blocks));
            for Fault { version, reason } in &shard.faults {
                lines.push(match version {
                    Some((container, name, version)) => {
                        format!(
                            "  {}, {:?}, version {}: {reason}",
                            self.container(*container),
                            name.as_str(),
                            version.0
                        )
                    }
                    None => format!("  {reason}"),
                });
            }
            let unlisted = shard.fault_count - shard.faults.len() as u64;
            if unlisted > 0 {
                lines.push(format!("  and {unlisted} more"));
            }
        }
        if self.fault_count() == 0 {
            lines.push("no damage found".to_owned());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let file = |file: &FileReport| json!({ "name": file.name, "ok": file.fault.is_none(), "fault": file.fault });
        let fault = |fault: &Fault| {
            let version = fault.version.as_ref();
            json!({
                "container": version.map(|(container, ..)| self.container(*container)),
                "document": version.map(|(_, name, _)| name.as_str()),
                // A string, because a version number does not fit into the numbers of JavaScript.
                "version": version.map(|(.., version)| version.0.to_string()),
                "reason": fault.reason,
            })
        };
        let shard = |(id, shard): (&ShardId, &ShardReport)| {
            json!({
                "shard": id.0,
                "ok": shard.fault_count == 0,
                "versions": shard.versions,
                "blocks": shard.blocks,
                "faultCount": shard.fault_count,
                "faults": shard.faults.iter().map(fault).collect::<Vec<_>>(),
            })
        };
        json!({
            "apiVersion": "phoenixmldb.io/v1",
            "kind": "DataCheck",
            "node": self.files.identity.as_ref().map(|identity| identity.node_id.as_str()),
            "ok": self.fault_count() == 0,
            "files": self.files.reports.iter().map(file).collect::<Vec<_>>(),
            "shards": self.shards.iter().map(shard).collect::<Vec<_>>(),
        })
    }
}
