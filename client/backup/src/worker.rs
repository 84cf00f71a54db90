//! The side of a node: which tasks it accepts, and how it runs them.

use crate::job::containers::caller;
use crate::job::{Cause, JobError, snapshot};
use crate::restore::volume::{CheckVolume, StoreVolume};
use crate::storage::Storage;
use crate::storage::locations::address;
use crate::take::volume::{HashVolume, WriteVolume, foreign_task};
use crate::tasks::outcome::Failure;
use crate::tasks::{Context, VolumeTask};
use crate::volume::is_volume;
use phoenixmldb_access::Permission;
use phoenixmldb_bucket::Address;
use phoenixmldb_types::HashRange;
use serde::Deserialize;
use std::path::{Component, Path, PathBuf};

#[derive(Clone, Debug)]
enum Destination {
    Folder(PathBuf),
    Prefix(Address),
}

/// The directories and the prefixes in buckets below which a node reads and writes volumes.
#[derive(Clone, Debug, Default)]
pub struct Destinations(Vec<Destination>);

/// The path without links. The file itself need not exist.
fn resolved(path: &Path) -> Option<PathBuf> {
    let is_plain = path.is_absolute() && !path.components().any(|component| component == Component::ParentDir);
    let existing = path.ancestors().find(|ancestor| is_plain && ancestor.symlink_metadata().is_ok())?;
    Some(existing.canonicalize().ok()?.join(path.strip_prefix(existing).ok()?))
}

impl Destinations {
    /// Error: one is neither an absolute path nor an address in S3.
    pub fn parse(texts: &[String]) -> Result<Self, JobError> {
        let parse = |text: &String| match address(Path::new(text.trim()))? {
            Some(prefix) => Ok(Destination::Prefix(prefix)),
            None if Path::new(text.trim()).is_absolute() => Ok(Destination::Folder(text.trim().into())),
            None => Err(JobError::invalid(format!("{text:?} is neither an absolute path nor s3://BUCKET/PATH"))),
        };
        texts.iter().map(parse).collect::<Result<_, _>>().map(Self)
    }

    fn allow(&self, path: &Path) -> bool {
        let Ok(object) = address(path) else { return false };
        self.0.iter().any(|destination| match (destination, &object) {
            (Destination::Prefix(prefix), Some(object)) => {
                prefix.bucket == object.bucket && Path::new(&object.key).starts_with(&prefix.key)
            }
            (Destination::Folder(folder), None) => {
                resolved(path).zip(folder.canonicalize().ok()).is_some_and(|(path, folder)| path.starts_with(folder))
            }
            (Destination::Prefix(_), None) | (Destination::Folder(_), Some(_)) => false,
        })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum Kind {
    Write(Box<WriteVolume>),
    Hash(HashVolume),
    Check(CheckVolume),
    Store(StoreVolume),
}

/// A task that a node has received.
pub struct Task(Kind);

async fn outcome(task: &impl VolumeTask, context: Context<'_>) -> String {
    let outcome = task.run(context).await.map_err(Failure::from);
    serde_json::to_string(&outcome).expect("an outcome has only text and numbers")
}

/// The outcome of a task that the node has ended, in JSON.
#[must_use]
pub fn aborted(error: JobError) -> String {
    serde_json::to_string(&Err::<(), Failure>(error.into())).expect("a failure has only text")
}

impl Task {
    /// Reads the task of a request.
    pub fn parse(text: &str) -> Result<Self, JobError> {
        serde_json::from_str(text).map(Self).map_err(|error| {
            JobError::invalid(format!("the task is malformed: {error}"))
                .next("use phoenixmldb-cluster from the release of the cluster")
        })
    }

    /// The client of the task must list only the documents with these hashes.
    #[must_use]
    pub fn range(&self) -> Option<HashRange> {
        match &self.0 {
            Kind::Write(task) => task.range(),
            Kind::Hash(_) | Kind::Check(_) | Kind::Store(_) => None,
        }
    }

    /// Blocks. Error: the caller may not use this node's storage in this way, or the node may not or cannot use the files.
    #[phoenixmldb_types::boxed]
    pub async fn admit<'a>(&'a self, destinations: &'a Destinations, context: Context<'a>) -> Result<(), JobError> {
        let caller = caller(context.client).await?;
        let has = |permission| caller.rights.grants().any(|grant| grant.permissions().has(permission));
        let (is_allowed, needed) = match &self.0 {
            Kind::Write(_) | Kind::Hash(_) => (has(Permission::Get), "get"),
            Kind::Check(_) => (has(Permission::Get) || has(Permission::Container), "get"),
            Kind::Store(_) => (has(Permission::Container), "container"),
        };
        if !is_allowed {
            let why = format!("permission denied: {} needs {needed}", caller.shown());
            return Err(
                JobError::new(Cause::Auth, why).next(format!("ask an administrator for a role that grants {needed}"))
            );
        }
        self.check_files(destinations, context.storage)?;
        match &self.0 {
            Kind::Write(task) => task.check_plan(context.storage, &snapshot(context.client).await?, &caller),
            Kind::Hash(_) | Kind::Check(_) | Kind::Store(_) => Ok(()),
        }
    }

    /// Names are checked before any file is touched, so the answer says nothing of files that are neither volumes nor plans.
    fn check_files(&self, destinations: &Destinations, storage: &Storage) -> Result<(), JobError> {
        let paths = match &self.0 {
            Kind::Write(task) => task.paths(),
            Kind::Hash(task) => task.paths(),
            Kind::Check(task) => task.paths(),
            Kind::Store(task) => task.paths(),
        };
        let volumes = match &self.0 {
            Kind::Write(task) => task.check_place().map(|()| task.volumes())?,
            Kind::Hash(_) | Kind::Check(_) | Kind::Store(_) => paths.clone(),
        };
        if !volumes.into_iter().all(is_volume) {
            return Err(foreign_task("it names a file that is not a volume"));
        }
        if let Some(path) = paths.iter().find(|path| !destinations.allow(path)) {
            let folder = crate::storage::shown(path.parent().unwrap_or(path));
            let why = format!("{folder} is not within the backup destinations of this node");
            let next = "add it to backup.destinations on each node and restart them, or omit --via-nodes";
            return Err(JobError::new(Cause::Refused, why).next(next));
        }
        let on_node =
            |error: JobError| JobError { next: format!("on the node, {}; then restart it", error.next), ..error };
        match paths.first() {
            Some(path) if !storage.is_file(path).map_err(on_node)? => {
                let why = format!("{} does not exist on this node, or it may not read it", path.display());
                let next = "mount the directory at the same path on all nodes, and run the command as their user, or give the \
                            directory mode 2770 and a group of both users; for a bucket, give them the same AWS_ENDPOINT_URL";
                Err(JobError::new(Cause::Refused, why).next(next))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the result or the failure, in JSON.
    pub async fn run(&self, context: Context<'_>) -> String {
        match &self.0 {
            Kind::Write(task) => outcome(&**task, context).await,
            Kind::Hash(task) => outcome(task, context).await,
            Kind::Check(task) => outcome(task, context).await,
            Kind::Store(task) => outcome(task, context).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_leads_out_of_the_destinations() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", root.path().display());
        ["allowed", "allowed2", "data"].iter().for_each(|name| std::fs::create_dir(path(name)).unwrap());
        for (target, link) in [("data", "allowed/out"), ("data/new", "allowed/dangling"), ("allowed", "in")] {
            std::os::unix::fs::symlink(path(target), path(link)).unwrap();
        }
        let destinations = Destinations::parse(&[path("allowed"), "s3://b/db/".to_owned()]).unwrap();
        for inside in [&path("allowed/a.volumes/1.tar"), &path("in/1.tar"), "s3://b/db/a/1.tar"] {
            assert!(destinations.allow(Path::new(inside)), "{inside}");
            assert!(!Destinations::default().allow(Path::new(inside)));
        }
        let local =
            ["allowed2/1.tar", "allowed/../data/1", "allowed/new/../../data/1", "allowed/out/1", "allowed/dangling"];
        let others =
            ["-", "", "allowed/1.tar", "s3://b/db2/1.tar", "s3://c/db/1.tar", "s3://b/db/../x", "http://b/db/1"];
        for outside in local.map(path).iter().map(String::as_str).chain(others) {
            assert!(!destinations.allow(Path::new(outside)), "{outside}");
        }
    }

    #[test]
    fn a_task_reaches_only_the_volumes_of_its_run() {
        static NEVER: std::sync::atomic::AtomicBool = std::sync::atomic::AtomicBool::new(false);
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/{name}", root.path().display());
        let (plan, volume) = ("a.tar.0123456789abcdef.plan", "a.tar.volumes/0123456789abcdef-0001-1.tar");
        [plan, "a.tar"].iter().for_each(|name| std::fs::write(path(name), "").unwrap());
        let destinations = Destinations::parse(&[path("")]).unwrap();
        let storage = Storage::new(Default::default(), std::time::Duration::from_secs(1), &NEVER);
        let check = |task: serde_json::Value| {
            Task::parse(&task.to_string()).unwrap().check_files(&destinations, &storage).map_err(|error| error.why)
        };
        let write = |plan: &str, file: &str| {
            let source = serde_json::json!({ "release": "", "clusterId": "", "incarnation": "", "timestamp": "1", "time": "", "nodes": [], "shards": [] });
            check(serde_json::json!({ "write": { "plan": path(plan), "path": path(file), "source": source,
                "range": { "first": 0, "last": 1 }, "containers": [], "recipients": [], "since": null, "known": "nothing" } }))
        };
        assert_eq!(write(plan, volume), Ok(()));
        for (plan, file) in [
            ("a.tar", volume),
            (plan, "20990101T000000.000Z-full.tar"),
            (plan, "b.tar.volumes/0123456789abcdef-0001-1.tar"),
            (plan, "a.tar.volumes/fedcba9876543210-0001-1.tar"),
            (plan, "a.tar.volumes/0123456789abcdef-0001-1.tar.json"),
        ] {
            assert!(write(plan, file).unwrap_err().starts_with("the task is not part of a backup"), "{plan} {file}");
        }
        let hash = |file: &str| check(serde_json::json!({ "hash": { "path": path(file), "sha256": "" } })).unwrap_err();
        assert_eq!(hash("a.tar"), hash("missing.tar"));
    }

    #[test]
    fn a_destination_is_an_absolute_path_or_a_prefix() {
        for text in ["", "backups", "-", "s3://", "gs://b/db", "s3://id:secret@b"] {
            assert!(
                Destinations::parse(&[text.to_owned()]).is_err_and(|error| !error.why.contains("secret")),
                "{text}"
            );
        }
    }
}
