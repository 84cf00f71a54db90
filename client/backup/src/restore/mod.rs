//! Puts the documents of a backup into an empty cluster, or one container into a running one.
//!
//! The caller runs the steps, because an interruption means something different in each. Their types enforce the order:
//! [`Selection`], [`Restore`], [`Checked`], [`Started`].
//!
//! | file | what |
//! |---|---|
//! | `targets` | which container becomes which, and whether the cluster can take them |
//! | `check` | reads the whole backup, and compares what is in the cluster already |
//! | `marks` | marks the containers until the restore has finished |
//! | `store` | stores the documents |
//! | `indexes` | builds global and unique indexes after the documents |
//! | `volume` | checks and stores a backup that has volumes |
//!
//! Nothing in the cluster is ever replaced or deleted. So an interrupted restore is run again: what it has stored is
//! equal to the backup, and is left as it is. Only containers that carry the mark of this backup are resumed. The
//! marks hide the documents, so all containers appear at once when the marks are removed.

mod check;
mod indexes;
mod marks;
mod store;
pub(crate) mod targets;
pub(crate) mod volume;

use crate::job::containers::settings_of;
use crate::job::progress::{Progress, Stage};
use crate::job::{Cause, JobError, Observer, apply_settings, patient, rules};
use crate::storage::Storage;
use crate::tasks::{Context, Workers};
use crate::{Archive, Input, Manifest};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerSettings;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::xquery_module::ENDPOINTS_CONTAINER;

pub use store::Done;
pub use targets::Target;

/// What is restored, and how.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Restore only this container. Without it, the cluster must be empty.
    pub container: Option<ContainerName>,
    /// The name that `container` gets in the cluster; ignored without `container`.
    pub new_name: Option<ContainerName>,
    /// Finish even if the cluster rejects some documents.
    pub allow_partial: bool,
    /// Turn the expiry of the restored containers off.
    pub no_expiry: bool,
    /// Who reads the volumes, if the backup has any.
    pub workers: Workers,
}

/// The containers of a backup that are to be restored.
pub struct Selection<'a> {
    archive: &'a Archive<Input>,
    options: &'a Options,
    targets: Vec<Target>,
}

impl<'a> Selection<'a> {
    /// Fails if the backup lacks the requested container.
    pub fn new(archive: &'a Archive<Input>, options: &'a Options) -> Result<Self, JobError> {
        if options.workers == Workers::Nodes && archive.volumes().is_empty() {
            let why = "the backup was taken without --via-nodes, so it has no volumes for the nodes to read";
            return Err(JobError::new(Cause::Failed, why).next("omit --via-nodes"));
        }
        let only = options.container.as_ref();
        let targets = targets::choose(archive.manifest(), only, only.and(options.new_name.as_ref()))?;
        Ok(Self { archive, options, targets })
    }

    fn documents(&self) -> u64 {
        self.targets.iter().map(|target| self.archive.manifest().containers[target.place].documents).sum()
    }
}

/// A restore whose containers and users the cluster can accept.
pub struct Restore<'a> {
    observer: &'a dyn Observer,
    storage: &'a Storage,
    client: Client,
    selection: Selection<'a>,
    users: Option<Vec<u8>>,
}

/// A restore whose backup is intact and conflicts with nothing in the cluster.
pub struct Checked<'a>(Restore<'a>);

/// A restore that has begun to change the cluster.
pub struct Started<'a> {
    restore: Restore<'a>,
    is_marked: bool,
}

/// Examines the cluster without changing it. `users` are the decrypted secrets, if they are to be restored.
#[phoenixmldb_types::boxed]
pub async fn prepare<'a>(
    context: Context<'a>,
    mut selection: Selection<'a>,
    users: Option<Vec<u8>>,
) -> Result<Restore<'a>, JobError> {
    let Context { client, storage, observer } = context;
    let client = patient(client).await?;
    let is_whole = selection.options.container.is_none();
    if let Some(users) = &users {
        client.import_access(users, true).await?;
    } else if selection.archive.manifest().secrets.is_some() && is_whole {
        observer.note("the backup also contains users, roles and API keys; add --with-secrets to restore them");
    }
    targets::find(&client, selection.archive, &mut selection.targets, is_whole).await?;
    Ok(Restore { observer, storage, client, selection, users })
}

/// Reads the selected documents, and compares those that the cluster has already. Writes nothing.
#[phoenixmldb_types::boxed]
pub async fn check<'a>(mut restore: Restore<'a>) -> Result<Checked<'a>, JobError> {
    let Restore { observer, storage, ref client, ref mut selection, .. } = restore;
    let mut progress = Progress::new(observer, Stage::Checked, selection.documents());
    let Selection { archive, options, ref mut targets } = *selection;
    if archive.volumes().is_empty() {
        check::run(client, archive, targets, &mut progress).await?;
    } else {
        volume::check(Context { client, storage, observer }, options.workers, archive, targets).await?;
    }
    Ok(Checked(restore))
}

/// Has the nodes read all volumes of a backup. Error: something is damaged.
#[phoenixmldb_types::boxed]
pub async fn verify<'a>(context: Context<'a>, archive: &'a Archive<Input>) -> Result<(), JobError> {
    let options = Options { workers: Workers::Nodes, ..Options::default() };
    let mut selection = Selection::new(archive, &options)?;
    volume::check(context, options.workers, archive, &mut selection.targets).await
}

/// Marks the incomplete containers, which is the first change to the cluster.
#[phoenixmldb_types::boxed]
pub async fn start<'a>(checked: Checked<'a>) -> Result<Started<'a>, JobError> {
    let Checked(restore) = checked;
    let Selection { archive, ref targets, .. } = restore.selection;
    let incomplete: Vec<&Target> = targets.iter().filter(|target| !target.is_complete(archive.manifest())).collect();
    let is_marked = marks::begin(restore.observer, &restore.client, archive, &incomplete).await?;
    let is_marked = is_marked || targets.iter().any(|target| target.is_marked);
    Ok(Started { restore, is_marked })
}

impl Checked<'_> {
    /// The containers to restore, and how much of each the cluster has already.
    pub fn targets(&self) -> &[Target] {
        &self.0.selection.targets
    }
}

impl Started<'_> {
    /// Whether another restore can continue this one. Clusters of earlier releases cannot keep the marks for that.
    pub fn is_resumable(&self) -> bool {
        self.is_marked
    }

    /// Creates, fills and configures the containers, and removes their marks unless a document was rejected.
    #[phoenixmldb_types::boxed]
    pub async fn store(&mut self) -> Result<Done, JobError> {
        let is_marked = self.is_marked;
        let Restore { observer, storage, ref client, ref mut selection, .. } = self.restore;
        let mut progress = Progress::new(observer, Stage::Restored, selection.documents());
        let Selection { archive, options, ref mut targets } = *selection;
        let manifest = archive.manifest();
        // A mark is visible only on a container that exists. Without marks, an interruption should leave as few incomplete
        // containers as possible.
        if is_marked {
            for target in targets.iter_mut().filter(|target| !target.exists) {
                create(client, manifest, target).await?;
            }
        }
        let mut done = Done::default();
        let mut in_volumes = Vec::new();
        for target in &mut *targets {
            if target.is_complete(manifest) {
                done.containers += 1;
                done.there += target.there;
                continue;
            }
            if !is_marked {
                create(client, manifest, target).await?;
            }
            if archive.volumes().is_empty() {
                done.store(client, archive, target, |_, _| true, &mut progress).await?;
            } else {
                in_volumes.push(target.clone());
            }
        }
        if !in_volumes.is_empty() {
            done.containers += in_volumes.len();
            let stored =
                volume::store(Context { client, storage, observer }, options.workers, archive, &in_volumes).await?;
            stored.into_iter().for_each(|volume| done.add_all(volume));
        }
        targets::check_present(client, targets).await?;
        // After the documents, so that none expires during the restore; before the marks end, so that a failure is resumed.
        for target in targets.iter().filter(|target| !target.exists || target.is_marked) {
            indexes::build_deferred(observer, client, target.name.as_str(), &manifest.containers[target.place].indexes)
                .await?;
            rules::restore(observer, client, target.name.as_str(), &manifest.containers[target.place].rules).await?;
            let saved = settings_of(&manifest.containers[target.place]);
            let settings =
                ContainerSettings { expire_after_ms: saved.expire_after_ms.filter(|_| !options.no_expiry), ..saved };
            apply_settings(observer, client, target.name.as_str(), settings).await?;
        }
        if is_marked && (done.refused == 0 || options.allow_partial) {
            marks::end(client, archive, targets).await?;
            targets::check_present(client, targets).await?;
        }
        if is_marked && done.refused > 0 && !options.allow_partial {
            observer.note("the restore stays unfinished; to do without the rejected documents, add --allow-partial");
        }
        if targets.iter().any(|target| target.name.as_str() == ENDPOINTS_CONTAINER) {
            observer.note("in another cluster, endpoints that run with a role answer 500 until you deploy them again: phoenixmldb-cluster deploy FOLDER");
        }
        Ok(done)
    }

    /// Restores the users, if any were given, and returns the nodes that the change has not reached. Call it last:
    /// afterwards the cluster may require a login that the client does not have.
    #[phoenixmldb_types::boxed]
    pub async fn restore_users(&self) -> Result<Vec<String>, JobError> {
        let Restore { observer, client, users: Some(users), .. } = &self.restore else { return Ok(Vec::new()) };
        let done = client.import_access(users, false).await.map_err(|error| {
            let error = JobError::from(error);
            JobError {
                is_partial: true,
                why: format!("the documents were restored, but the users were not: {}", error.why),
                ..error
            }
        })?;
        observer.note(&format!("{} restored, with roles and API keys", plural(done.users as usize, "user")));
        if !done.left_out.is_empty() {
            observer.note(&format!(
                "skipped because the cluster has different users with these names: {}",
                done.left_out.join(", ")
            ));
        }
        Ok(done.missing_nodes)
    }
}

async fn create(client: &Client, manifest: &Manifest, target: &mut Target) -> Result<(), JobError> {
    let container = &manifest.containers[target.place];
    let placement = phoenixmldb_client::v1::ContainerPlacement {
        compact: container.compact,
        group: container.placement_group.clone(),
        ..Default::default()
    };
    let (name, mut options) = (target.name.as_str(), targets::options(container));
    options.indexes.truncate(container.indexes.len() - indexes::deferred(&container.indexes).len());
    let created = client.create_placed_container(name, options, Some(placement), Default::default(), true).await?;
    target.id = created.container.map(|container| container.id);
    Ok(())
}
