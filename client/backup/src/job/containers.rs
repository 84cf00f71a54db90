//! Which containers there are now, for `backup` and `restore`: neither may miss one.

use super::cluster::snapshot_after;
use crate::job::{Cause, JobError, Observer, POLL, snapshot};
use crate::limits::CONTROL_LEADER_WAIT_MS;
use phoenixmldb_access::{Caller, Denied, Grant, Permission, Permissions, Rights};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ContainerView};
use phoenixmldb_client::documents::UpdateOptions;
use phoenixmldb_client::v1::{ContainerInfo, ContainerSettings};
use phoenixmldb_client::{Client, TransactionOptions};
use phoenixmldb_types::units::period_text;
use phoenixmldb_types::{ContainerName, Label};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// An old loss of the quorum is no election, and is reported at once.
fn may_be_electing(cluster: &ClusterSnapshot, waited: Duration) -> bool {
    let leaderless = waited.max(Duration::from_millis(cluster.leaderless_ms));
    cluster.formed && !cluster.quorum && leaderless < Duration::from_millis(CONTROL_LEADER_WAIT_MS)
}

/// The cluster as a majority of its controllers has it now: a minority may not have heard of a container.
pub(crate) async fn confirmed(client: &Client) -> Result<ClusterSnapshot, JobError> {
    let begun = Instant::now();
    let cluster = snapshot_after(client, |cluster| may_be_electing(cluster, begun.elapsed())).await?;
    if cluster.quorum && cluster.formed {
        return Ok(cluster);
    }
    let state =
        if cluster.formed { "the control group has no reachable quorum" } else { "the cluster is bootstrapping" };
    let why = format!("{state}, so the list of containers cannot be confirmed");
    Err(JobError::new(Cause::Unhealthy, why).next("phoenixmldb-cluster status"))
}

/// As [`confirmed`]; or what the nodes that are left know, for a backup of a cluster that has lost its majority.
pub(crate) async fn known(client: &Client, is_stale: bool) -> Result<ClusterSnapshot, JobError> {
    if !is_stale {
        return confirmed(client).await;
    }
    let mut cluster = snapshot(client).await?;
    // A node that has restarted without a quorum has no control state to show, but still has its cluster map.
    for ContainerInfo { name, id, .. } in client.list_containers(false).await? {
        if !cluster.containers.iter().any(|known| known.id == id) {
            cluster.containers.push(ContainerView { name, id, ..ContainerView::default() });
        }
    }
    Ok(cluster)
}

/// The containers with their options. A node may hear of a new container a moment later than the controllers.
/// Error: the user may not read one of them.
pub(crate) async fn described(client: &Client, wanted: &[&ContainerView]) -> Result<Vec<ContainerInfo>, JobError> {
    let deadline = Instant::now() + client.options().request_timeout;
    loop {
        let known = client.list_containers(false).await?;
        let unknown = wanted.iter().find(|wanted| !known.iter().any(|known| known.id == wanted.id));
        let Some(unknown) = unknown else {
            return Ok(known.into_iter().filter(|known| wanted.iter().any(|wanted| wanted.id == known.id)).collect());
        };
        if let Some(denied) = denied_read(client, &unknown.name).await {
            return Err(JobError::new(Cause::Auth, denied.to_string()).next(denied.help()));
        }
        if Instant::now() >= deadline {
            let why = format!("container {} was just deleted, or is not yet known to any node", unknown.name);
            return Err(JobError::new(Cause::Failed, why).next("retry the command"));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// A new timestamp. The start of a transaction sees everything that was acknowledged before.
pub(crate) async fn new_timestamp(client: &Client) -> Result<u64, JobError> {
    let txn = client.begin(TransactionOptions { read_only: true, ..TransactionOptions::default() }).await?;
    let timestamp = txn.info().start_timestamp;
    // The transaction holds no locks, and expires if the rollback fails.
    drop(txn.rollback().await);
    Ok(timestamp)
}

/// The containers of a backup, sorted by name.
pub(crate) struct Chosen {
    pub(crate) containers: Vec<ContainerInfo>,
    /// Left out, because an atomic restore hid them at the timestamp.
    pub(crate) restoring: Vec<String>,
}

/// Returns the containers to back up at a timestamp. Fails if a requested one does not exist or is being restored.
pub(crate) async fn chosen(
    client: &Client,
    cluster: &ClusterSnapshot,
    wanted: &[ContainerName],
    at: u64,
) -> Result<Chosen, JobError> {
    let exists = |name: &&ContainerName| cluster.containers.iter().any(|known| known.name == name.as_str());
    if let Some(name) = wanted.iter().find(|name| !exists(name)) {
        let why = format!("container {name} does not exist");
        return Err(JobError::new(Cause::Failed, why).next("phoenixmldb-cluster container ls"));
    }
    let is_wanted = |known: &&ContainerView| wanted.is_empty() || wanted.iter().any(|name| name.as_str() == known.name);
    let chosen: Vec<&ContainerView> = cluster.containers.iter().filter(is_wanted).collect();
    let mut found = described(client, &chosen).await?;
    found.sort_by(|a, b| a.name.cmp(&b.name));
    let is_hidden = |info: &ContainerInfo| {
        info.restored_timestamp > at || info.unfinished_restore.as_ref().is_some_and(|restore| restore.atomic)
    };
    let (hidden, containers): (Vec<_>, Vec<_>) = found.into_iter().partition(is_hidden);
    if let Some(info) = hidden.first().filter(|_| !wanted.is_empty()) {
        let why = format!("the restore of container {} had not finished at the time of the backup", info.name);
        return Err(JobError::new(Cause::Failed, why).next("back it up after its restore has finished"));
    }
    Ok(Chosen { containers, restoring: hidden.into_iter().map(|info| info.name).collect() })
}

/// The history and expiry that a container had when it was backed up.
pub fn settings_of(container: &crate::Container) -> ContainerSettings {
    ContainerSettings { history_ms: container.history_ms, expire_after_ms: container.expire_after_ms }
}

/// Why the user may not read a container. Nodes answer as if a container without any grant did not exist, so only the
/// user's grants tell. `None`: the user may read it, or the grants are unknown.
async fn denied_read(client: &Client, container: &str) -> Option<Denied> {
    caller(client).await.ok()?.check_container_right(container, Permissions::of(&[Permission::Get])).err()
}

/// Refuses a backup that would silently lack the documents with some label.
pub(crate) async fn check_labels(client: &Client, container: &crate::Container) -> Result<(), JobError> {
    if container.labels.is_empty() {
        return Ok(());
    }
    let checked = caller(client).await?.check_labels(
        container.name.as_str(),
        &container.labels,
        Permissions::of(&[Permission::Get]),
    );
    checked.map_err(|denied| JobError::new(Cause::Auth, denied.to_string()).next(denied.help()))
}

/// Gives a container those labels of an export or backup that it lacks, before any document needs them.
#[phoenixmldb_types::boxed]
pub async fn define_labels(client: &Client, name: &str, labels: &BTreeSet<Label>) -> Result<(), JobError> {
    if labels.is_empty() {
        return Ok(());
    }
    let known =
        client.list_containers(false).await?.into_iter().find(|known| known.name == name).unwrap_or_default().labels;
    let missing = Vec::from_iter(labels.iter().map(ToString::to_string).filter(|label| !known.contains(label)));
    if !missing.is_empty() {
        let what = format!("container {name} needs the labels {}", missing.join(", "));
        let added = client.add_labels(name, missing).await.map_err(JobError::from);
        added.map_err(|error| JobError { why: format!("{what}: {}", error.why), ..error })?;
    }
    Ok(())
}

/// The user of a client, with those grants that this release knows.
pub(crate) async fn caller(client: &Client) -> Result<Caller, JobError> {
    let me = client.who_am_i().await?;
    let rights = Rights::of(me.grants.iter().filter_map(|grant| Grant::parse(grant).ok()));
    Ok(Caller { user: Some(me.user).filter(|user| !user.is_empty()), token: None, rights })
}

/// Gives a new container the settings of an export or backup.
#[phoenixmldb_types::boxed]
pub async fn apply_settings(
    observer: &dyn Observer,
    client: &Client,
    name: &str,
    settings: ContainerSettings,
) -> Result<(), JobError> {
    let flags: Vec<String> = [("--history", settings.history_ms), ("--expire-after", settings.expire_after_ms)]
        .into_iter()
        .filter_map(|(flag, ms)| ms.filter(|ms| *ms > 0).map(|ms| format!("{flag} {}", period_text(ms))))
        .collect();
    if flags.is_empty() {
        return Ok(());
    }
    // The container holds only what this job has copied, so the settings cannot delete data that was there before.
    let Err(error) = client.update_container_with(name, settings, UpdateOptions { confirm: true }).await else {
        if let Some(ms) = settings.expire_after_ms.filter(|ms| *ms > 0) {
            observer.warn(&format!("note: as in the source, documents of {name} expire after {}", period_text(ms)));
        }
        return Ok(());
    };
    let command = format!("phoenixmldb-cluster container set {name} {}", flags.join(" "));
    let why = format!("container {name} was created, but its settings were not applied: {error}");
    Err(JobError { why, ..error.into() }.next(format!("{command}, then run this command again")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recent_loss_of_the_leader_is_waited_out() {
        let waits = |(formed, quorum, leaderless_ms, waited_ms)| {
            let cluster = ClusterSnapshot { formed, quorum, leaderless_ms, ..ClusterSnapshot::default() };
            may_be_electing(&cluster, Duration::from_millis(waited_ms))
        };
        assert!(waits((true, false, 500, 9_000)));
        let others = [(true, true, 0, 0), (false, false, 0, 0), (true, false, 60_000, 0), (true, false, 0, 10_000)];
        assert_eq!(others.map(waits), [false; 4]);
    }
}
