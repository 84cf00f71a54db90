//! Decides whether `--overwrite` may replace an existing backup.
//!
//! A schedule keeps running after a disaster, against a cluster that is new, emptied or half restored. At that point the
//! file that it would replace may be the only copy of the data.

use crate::job::{Cause, JobError};
use crate::volume::Volume;
use crate::{Archive, BackupError, Input, Manifest};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::format::plural;
use std::path::Path;

const KEEP_IT: &str = "move the file away if you no longer need it there, or choose another name for --to";

/// A backup that is about to be replaced.
pub(super) struct Existing<'a> {
    path: &'a Path,
    manifest: Manifest,
}

/// The containers that the cluster reports as not completely restored, as a list for people.
pub(super) fn unfinished_restores(cluster: &ClusterSnapshot) -> Option<String> {
    let restores = cluster.problems.iter().filter(|problem| problem.kind == "restore");
    let containers: Vec<&str> = restores.map(|problem| problem.subject.as_str()).collect();
    (!containers.is_empty()).then(|| containers.join(", "))
}

impl<'a> Existing<'a> {
    /// `None`: the path holds nothing that could be restored. Error: it may hold a backup, but cannot be examined.
    pub(super) fn of(
        path: &'a Path,
        opened: Result<Result<Archive<Input>, BackupError>, JobError>,
    ) -> Result<Option<Self>, JobError> {
        let unchecked = |why: &str, next: &str| {
            let why = format!("{} is not replaced, because its origin cannot be checked: {why}", path.display());
            JobError::new(Cause::Refused, why).next(next)
        };
        match opened.map_err(|error| unchecked(&error.why, KEEP_IT))? {
            Ok(archive) => Ok(Some(Self { path, manifest: archive.manifest().clone() })),
            // Such as the file that mktemp has made for the backup.
            Err(BackupError::CutShort(why)) if why == crate::EMPTY_FILE => Ok(None),
            Err(
                error @ (BackupError::Io(_)
                | BackupError::Newer { .. }
                | BackupError::Armored
                | BackupError::CutShort(_)
                | BackupError::Damaged { .. }),
            ) => Err(unchecked(&error.to_string(), KEEP_IT)),
            Err(error @ (BackupError::Encrypted | BackupError::WrongKey)) => {
                Err(unchecked(&error.to_string(), "pass its key with --identity FILE, or use --repository"))
            }
            Err(
                BackupError::NotBackup(_)
                | BackupError::Compressed(_)
                | BackupError::Base { .. }
                | BackupError::Order { .. }
                | BackupError::Passphrase
                | BackupError::PublicKey(_)
                | BackupError::SecretKey
                | BackupError::Foreign { .. },
            ) => Ok(None),
        }
    }

    pub(super) fn volumes(&self) -> Vec<Volume> {
        self.manifest.volumes.clone()
    }

    pub(super) const fn timestamp(&self) -> u64 {
        self.manifest.source.timestamp
    }

    fn refusal(&self, reason: &str) -> JobError {
        let documents = plural(self.manifest.documents() as usize, "document");
        let time = &self.manifest.source.time;
        let why = format!("{} ({documents}, as of {time}) is not replaced: {reason}", self.path.display());
        JobError::new(Cause::Refused, why)
    }

    /// Error: a backup of this cluster, in its present state, must not take the place of the file.
    pub(super) fn check_cluster(&self, cluster: &ClusterSnapshot) -> Result<(), JobError> {
        if let Some(containers) = unfinished_restores(cluster) {
            let next = "finish the restore by repeating its command, or choose another name for --to";
            return Err(self.refusal(&format!("the restore of {containers} is unfinished")).next(next));
        }
        let source = &self.manifest.source;
        if source.incarnation != cluster.incarnation {
            let which = if source.cluster_id == cluster.cluster_id { "another cluster named" } else { "cluster" };
            return Err(self.refusal(&format!("it is a backup of {which} {}", source.cluster_id)).next(KEEP_IT));
        }
        Ok(())
    }

    /// Error: the new backup of all containers is empty, and the file is not.
    pub(super) fn check_contents(&self, new: &Manifest) -> Result<(), JobError> {
        if new.documents() == 0 && self.manifest.documents() > 0 {
            return Err(self.refusal("the cluster has no documents").next(KEEP_IT));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::Problem;

    fn read(path: &Path) -> Result<Option<Existing<'_>>, JobError> {
        Existing::of(path, Ok(Archive::open(Input::new(fs_err::File::open(path).unwrap()))))
    }

    #[test]
    fn only_a_complete_state_of_the_same_cluster_replaces_a_backup() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/format-1.tar");
        let existing = read(&path).unwrap().unwrap();
        let source = &existing.manifest.source;
        let same = ClusterSnapshot {
            cluster_id: source.cluster_id.clone(),
            incarnation: source.incarnation.clone(),
            ..ClusterSnapshot::default()
        };
        existing.check_cluster(&same).unwrap();
        existing.check_contents(&existing.manifest).unwrap();

        let reinstalled = ClusterSnapshot { incarnation: "new".into(), ..same.clone() };
        assert!(existing.check_cluster(&reinstalled).unwrap_err().why.contains("another cluster named"));
        let restore = Problem { kind: "restore".into(), subject: "orders".into(), ..Problem::default() };
        let restoring = ClusterSnapshot { problems: vec![restore], ..same };
        assert!(existing.check_cluster(&restoring).unwrap_err().why.ends_with("the restore of orders is unfinished"));
        let emptied = Manifest { containers: Vec::new(), ..existing.manifest.clone() };
        assert!(existing.check_contents(&emptied).unwrap_err().why.ends_with("the cluster has no documents"));
    }

    #[test]
    fn a_truncated_archive_is_protected_and_other_files_are_not() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("daily.tar");
        let whole = std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/format-1.tar")).unwrap();
        std::fs::write(&path, &whole[..700]).unwrap();
        assert!(read(&path).is_err_and(|error| matches!(error.cause, Cause::Refused)));
        for content in [&b""[..], b"text"] {
            std::fs::write(&path, content).unwrap();
            assert!(read(&path).unwrap().is_none(), "{} bytes", content.len());
        }
    }
}
