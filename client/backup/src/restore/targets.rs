//! Which container of a backup becomes which container of the cluster, and whether there is room for it.

use super::dates::Dates;
use super::indexes::deferred;
use crate::job::containers::{confirmed, described};
use crate::job::{Cause, JobError};
use crate::{Archive, Container, Manifest};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ContainerView;
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_types::ContainerName;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::io::{Read, Seek};

/// A container to restore.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Target {
    /// Its place in the manifest.
    pub place: usize,
    /// Its name in the cluster.
    pub name: ContainerName,
    /// It is in the cluster already.
    pub exists: bool,
    /// Its number in the cluster, once it is there. The name may pass to another container during the restore.
    pub(super) id: Option<u64>,
    /// The cluster marks it as an unfinished restore of this backup.
    pub(super) is_marked: bool,
    /// Nothing but that restore has been able to use it.
    pub(super) is_hidden: bool,
    /// A node that has failed may have stored some of its documents during this restore.
    pub(super) is_repeated: bool,
    /// So many of its documents are in the cluster already.
    pub there: u64,
    /// The documents to replace, each only while it has this version.
    outdated: BTreeMap<String, u64>,
    /// An earlier run has gone on to the indexes, so it has stored all versions unless documents were rejected.
    #[serde(default)]
    pub(super) is_filled: bool,
    /// `None` if the cluster gives the documents new dates.
    #[serde(default)]
    pub(super) dates: Option<Dates>,
}

impl Target {
    /// A container that the cluster has, for the one at this place in the manifest.
    pub(crate) const fn existing(place: usize, name: ContainerName, id: Option<u64>) -> Self {
        Self {
            place,
            name,
            id,
            exists: true,
            is_marked: false,
            is_hidden: false,
            is_repeated: false,
            there: 0,
            outdated: BTreeMap::new(),
            is_filled: false,
            dates: None,
        }
    }

    pub(crate) fn replacing(self, outdated: BTreeMap<String, u64>) -> Self {
        Self { outdated, ..self }
    }

    pub(super) fn repeated(self) -> Self {
        Self { is_repeated: true, ..self }
    }

    pub(super) fn put_options(&self, name: &str, metadata: Option<BTreeMap<String, String>>) -> PutOptions {
        let if_version = self.outdated.get(name).copied();
        PutOptions { no_overwrite: if_version.is_none(), if_version, metadata, label: None }
    }

    /// A client that reaches only this container.
    pub(super) fn bind(&self, client: &Client) -> Client {
        self.id.map_or_else(|| client.clone(), |id| client.for_container_id(id))
    }

    /// Whether the cluster has the container with all documents of the backup.
    pub(super) fn is_complete(&self, manifest: &Manifest) -> bool {
        let saved = &manifest.containers[self.place];
        // The name directory is written after the documents, and is not counted.
        let may_lack_names = self.is_hidden && saved.shard_key_path.is_some();
        let is_count_enough = self.is_filled || !self.is_amid_history(manifest) && !may_lack_names;
        self.exists && is_count_enough && self.there == saved.documents
    }

    /// While a history is being restored, the number of documents says nothing about the progress.
    pub(super) fn is_amid_history(&self, manifest: &Manifest) -> bool {
        self.is_hidden && manifest.containers[self.place].history.is_some()
    }
}

/// The containers to restore: all, or one, which can get another name. Error: the backup has no such container.
pub(super) fn choose(
    manifest: &Manifest,
    only: Option<&ContainerName>,
    new_name: Option<&ContainerName>,
) -> Result<Vec<Target>, JobError> {
    let all = manifest.containers.iter().enumerate();
    let chosen = all.filter(|(_, container)| only.is_none_or(|only| *only == container.name));
    let target = |(place, container): (usize, &Container)| {
        let name = new_name.unwrap_or(&container.name).clone();
        Target { exists: false, ..Target::existing(place, name, None) }
    };
    let targets: Vec<Target> = chosen.map(target).collect();
    match only {
        Some(only) if targets.is_empty() => {
            let why = format!("the backup has no container {only}");
            Err(JobError::new(Cause::Failed, why).next("phoenixmldb-cluster backup ls FILE"))
        }
        _ => Ok(targets),
    }
}

/// The options that such a container has once it is restored.
pub(super) fn options(container: &Container) -> ContainerOptions {
    ContainerOptions {
        shard_key_path: container.shard_key_path.clone().unwrap_or_default(),
        preserve_whitespace: Some(!container.strip_whitespace),
        indexes: container.indexes.clone(),
    }
}

/// Options of equal containers are equal: indexes have no order, and white space is kept unless the options say no.
fn comparable(options: ContainerOptions) -> (String, bool, Vec<String>) {
    let mut indexes = options.indexes;
    indexes.sort();
    (options.shard_key_path, options.preserve_whitespace.unwrap_or(true), indexes)
}

/// Finds the targets that are in the cluster already. Errors: one of them has other settings, or is being restored from
/// another backup. With `has_to_be_empty`: the cluster has another container.
pub(super) async fn find<R: Read + Seek>(
    client: &Client,
    archive: &Archive<R>,
    targets: &mut [Target],
    has_to_be_empty: bool,
) -> Result<(), JobError> {
    let cluster = confirmed(client).await?;
    let is_target = |known: &&ContainerView| targets.iter().any(|target| target.name.as_str() == known.name);
    let (known, others): (Vec<_>, Vec<_>) = cluster.containers.iter().partition(is_target);
    if let (true, Some(other)) = (has_to_be_empty, others.first()) {
        let more = if others.len() > 1 { format!(" and {} more", others.len() - 1) } else { String::new() };
        let why = format!("the cluster is not empty: it has container {}{more}", other.name);
        let next = "restore one container at a time: add --container NAME to the command";
        return Err(JobError::new(Cause::Failed, why).next(next));
    }
    for found in described(client, &known).await? {
        let Some(target) = targets.iter_mut().find(|target| target.name.as_str() == found.name) else { continue };
        let expected = options(&archive.manifest().containers[target.place]);
        let mut options = found.options.unwrap_or_default();
        if found.unfinished_restore.is_some() {
            target.is_filled = deferred(&expected.indexes).iter().any(|index| options.indexes.contains(index));
            // Its indexes may not exist yet, or may have failed or been dropped.
            options.indexes.clone_from(&expected.indexes);
        }
        if comparable(options) != comparable(expected) {
            return Err(occupied(&target.name, "with settings that differ from the backup"));
        }
        if let Some(other) = found.unfinished_restore.as_ref().filter(|restore| restore.backup != archive.sha256()) {
            let how = format!("with an unfinished restore of another backup, that of {}", other.backup_time);
            let next = format!(
                "resume from that backup (in a repository: --at {}), or delete the container",
                other.backup_time
            );
            return Err(occupied(&target.name, &how).next(next));
        }
        target.exists = true;
        target.id = Some(found.id);
        target.is_hidden = found.unfinished_restore.as_ref().is_some_and(|restore| restore.atomic);
        target.is_filled &= target.is_hidden;
        target.is_marked = found.unfinished_restore.is_some();
    }
    Ok(())
}

/// Error: a container of the restore has been deleted or replaced.
pub(super) async fn check_present(client: &Client, targets: &[Target]) -> Result<(), JobError> {
    let cluster = confirmed(client).await?;
    let present: HashSet<u64> = cluster.containers.iter().map(|container| container.id).collect();
    match targets.iter().find(|target| target.id.is_some_and(|id| !present.contains(&id))) {
        Some(gone) => {
            Err(JobError::new(Cause::Failed, format!("container {} was deleted during the restore", gone.name)))
        }
        None => Ok(()),
    }
}

/// The error for a container in the cluster that is not what an interrupted restore has left.
pub(super) fn occupied(container: &ContainerName, how: &str) -> JobError {
    let why = format!("container {container} exists, {how}; restore never overwrites data");
    let next = format!("restore it under another name: --container NAME --as {container}-restored");
    JobError::new(Cause::Failed, why).next(next)
}

/// The error for a container that lacks documents of the backup, which may have been deleted on purpose.
pub(super) fn in_use(container: &ContainerName) -> JobError {
    let why = format!("container {container} exists, and is not marked as an unfinished restore of this backup");
    let next = format!(
        "delete the container if you no longer need it, or restore it under another name: --container NAME --as \
         {container}-restored"
    );
    JobError::new(Cause::Failed, why).next(next)
}
