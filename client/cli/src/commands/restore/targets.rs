//! Which container of a backup becomes which container of the cluster, and whether there is room for it.

use crate::commands::backup::containers::{confirmed, described};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::quoted;
use phoenixmldb_backup::{Container, Manifest};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ContainerView;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_types::ContainerName;
use std::path::Path;

/// A container to restore.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Target {
    /// Its place in the manifest.
    pub(super) place: usize,
    /// Its name in the cluster.
    pub(super) name: ContainerName,
    /// It is in the cluster already: an earlier restore was interrupted.
    pub(super) exists: bool,
    /// So many of its documents are in the cluster already.
    pub(super) there: u64,
}

/// The containers to restore: all, or one, which can get another name. Error: the backup has no such container.
pub(super) fn choose(
    manifest: &Manifest,
    only: Option<&ContainerName>,
    new_name: Option<&ContainerName>,
) -> Result<Vec<Target>, CliError> {
    let all = manifest.containers.iter().enumerate();
    let chosen = all.filter(|(_, container)| only.is_none_or(|only| *only == container.name));
    let target = |(place, container): (usize, &Container)| {
        let name = new_name.unwrap_or(&container.name).clone();
        Target { place, name, exists: false, there: 0 }
    };
    let targets: Vec<Target> = chosen.map(target).collect();
    match only {
        Some(only) if targets.is_empty() => {
            let why = format!("the backup has no container {only}");
            Err(CliError::new(Exit::Failed, why).next("phoenixmldb-cluster backup ls FILE"))
        }
        _ => Ok(targets),
    }
}

/// The options that create such a container.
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

/// Finds the targets that are in the cluster already. Errors: one of them has other settings. With `has_to_be_empty`:
/// the cluster has another container.
pub(super) async fn find(
    client: &Client,
    manifest: &Manifest,
    targets: &mut [Target],
    has_to_be_empty: bool,
    file: &Path,
) -> Result<(), CliError> {
    let cluster = confirmed(client).await?;
    let is_target = |known: &&ContainerView| targets.iter().any(|target| target.name.as_str() == known.name);
    let (known, others): (Vec<_>, Vec<_>) = cluster.containers.iter().partition(is_target);
    if let (true, Some(other)) = (has_to_be_empty, others.first()) {
        let more = if others.len() > 1 { format!(" and {} more", others.len() - 1) } else { String::new() };
        let why = format!("the cluster is not empty: it has container {}{more}", other.name);
        let from = quoted(&file.display().to_string());
        let next =
            format!("restore one container at a time: phoenixmldb-cluster restore --from {from} --container NAME");
        return Err(CliError::new(Exit::Failed, why).next(next));
    }
    for found in described(client, &known).await? {
        let Some(target) = targets.iter_mut().find(|target| target.name.as_str() == found.name) else { continue };
        let expected = options(&manifest.containers[target.place]);
        if comparable(found.options.unwrap_or_default()) != comparable(expected) {
            return Err(occupied(&target.name, "with settings that differ from the backup"));
        }
        target.exists = true;
    }
    Ok(())
}

/// The error for a container in the cluster that is not what an interrupted restore has left.
pub(super) fn occupied(container: &ContainerName, how: &str) -> CliError {
    let why = format!("container {container} exists, {how}; restore never overwrites data");
    let next = format!("restore it under another name: --container NAME --as {container}-restored");
    CliError::new(Exit::Failed, why).next(next)
}
