//! Puts the documents of a backup into an empty cluster, or one container into a running one.
//!
//! The caller runs the steps, because an interruption means something different in each. Their types enforce the order:
//! [`Selection`], [`Restore`], [`Checked`], [`Started`].
//!
//! Nothing in the cluster is ever replaced or deleted. So an interrupted restore is run again: what it has stored is
//! equal to the backup, and is left as it is. Only containers that carry the mark of this backup are resumed. The
//! marks hide the documents, so all containers appear at once when the marks are removed, which is after the import of the users.

mod check;
mod configuration;
mod dates;
mod indexes;
mod marks;
mod protection;
mod store;
pub(crate) mod targets;
mod versions;
pub(crate) mod volume;

use crate::job::configuration::parse_access;
use crate::job::containers::{apply_settings, define_labels, settings_of};
use crate::job::progress::{Progress, Stage};
use crate::job::{Cause, JobError, Observer, lacks_whole_backups, patient, rules};
use crate::storage::Storage;
use crate::tasks::{Context, Workers};
use crate::{Archive, Configuration, Input, Manifest};
use configuration::Changes;
use dates::Dates;
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerSettings;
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
    /// Leave the users, the protection and the settings of the cluster as they are, even if that exposes the containers.
    pub data_only: bool,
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
    changes: Changes,
}

/// A restore whose backup is intact and conflicts with nothing in the cluster.
pub struct Checked<'a>(Restore<'a>);

/// A restore that has begun to change the cluster.
pub struct Started<'a> {
    restore: Restore<'a>,
    /// False if an earlier run has finished all containers.
    has_marks: bool,
    /// False if it resumes a restore whose marks leave the containers visible.
    is_atomic: bool,
}

/// Examines the cluster without changing it. `users` are the decrypted secrets, if the backup has any.
#[phoenixmldb_types::boxed]
pub async fn prepare<'a>(
    context: Context<'a>,
    mut selection: Selection<'a>,
    users: Option<Vec<u8>>,
) -> Result<Restore<'a>, JobError> {
    let Context { client, storage, observer } = context;
    let client = patient(client).await?;
    let is_whole = selection.options.container.is_none();
    targets::find(&client, selection.archive, &mut selection.targets, is_whole).await?;
    let manifest = selection.archive.manifest();
    let decrypted = users.as_deref().map(parse_access).transpose()?;
    let decrypted = decrypted.map(|access| Configuration {
        has_users: !access.is_open(),
        access,
        ..manifest.configuration.clone().unwrap_or_default()
    });
    let changes = match decrypted.as_ref().or(manifest.configuration.as_ref()) {
        _ if selection.options.data_only => Changes::default(),
        Some(source) => Changes::plan(observer, &client, manifest, source, &selection.targets, is_whole).await?,
        None => {
            observer.note("an earlier release took this backup, so it does not record how the cluster was protected");
            Changes::default()
        }
    };
    Ok(Restore { observer, storage, client, selection, changes })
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
    if !incomplete.is_empty() {
        marks::begin(&restore.client, archive, &incomplete).await?;
    }
    let has_marks = !incomplete.is_empty() || targets.iter().any(|target| target.is_marked);
    let is_atomic = targets.iter().all(|target| target.is_hidden || !target.is_marked);
    Ok(Started { restore, has_marks, is_atomic })
}

impl Checked<'_> {
    /// The containers to restore, and how much of each the cluster has already.
    pub fn targets(&self) -> &[Target] {
        &self.0.selection.targets
    }

    /// Says what the restore would change beside the containers.
    pub fn tell_changes(&self) {
        self.0.changes.tell(self.0.observer);
    }
}

impl Started<'_> {
    /// Creates, fills, configures and protects the containers, and removes their marks unless a document was rejected.
    #[phoenixmldb_types::boxed]
    pub async fn store(&mut self) -> Result<Done, JobError> {
        let mut done = Done::default();
        let Restore { observer, ref client, ref mut changes, .. } = self.restore;
        done.missing.extend(changes.begin(observer, client).await?);
        let Selection { archive, ref targets, .. } = self.restore.selection;
        let has_documents = targets.iter().any(|target| !target.is_complete(archive.manifest()));
        if !self.is_atomic && has_documents {
            let imported = changes.import(observer, client, None).await?;
            done.missing_nodes.extend(imported.into_iter().flat_map(|imported| imported.missing_nodes));
        }
        Box::pin(self.fill(&mut done)).await?;
        let Restore { observer, ref selection, .. } = self.restore;
        if done.refused > 0 && !selection.options.allow_partial {
            observer.note("the restore stays unfinished; to do without the rejected documents, add --allow-partial");
            return Ok(done);
        }
        if selection.targets.iter().any(|target| target.name.as_str() == ENDPOINTS_CONTAINER) {
            observer.note("in another cluster, endpoints that run with a role answer 500 until you deploy them again: phoenixmldb-cluster deploy FOLDER");
        }
        Box::pin(self.finish(&mut done)).await?;
        Ok(done)
    }

    /// Creates the containers, and stores their histories and documents.
    async fn fill(&mut self, done: &mut Done) -> Result<(), JobError> {
        let Restore { observer, storage, ref client, ref mut selection, .. } = self.restore;
        let mut progress = Progress::new(observer, Stage::Restored, selection.documents());
        let Selection { archive, options, ref mut targets } = *selection;
        let manifest = archive.manifest();
        // A mark is visible only on a container that exists.
        for target in targets.iter_mut().filter(|target| !target.exists) {
            create(client, manifest, target).await?;
        }
        let dates = Dates::of(observer, client, manifest).await?;
        let mut in_volumes = Vec::new();
        let mut undated = Vec::new();
        for target in &mut *targets {
            if target.is_complete(manifest) {
                done.containers += 1;
                done.there += target.there;
                continue;
            }
            define_labels(client, target.name.as_str(), &manifest.containers[target.place].labels).await?;
            if target.is_marked {
                let saved = &manifest.containers[target.place].indexes;
                done.warnings
                    .extend(indexes::drop_constraints(&target.bind(client), target.name.as_str(), saved).await?);
            }
            if self.is_atomic && (target.is_hidden || !target.exists) {
                target.dates = prepare_dates(observer, client, manifest, options, target, dates).await?;
            }
            undated.extend(target.dates.is_none().then(|| target.name.to_string()));
            match target.dates {
                _ if !archive.volumes().is_empty() => in_volumes.push(target.clone()),
                Some(dates) => {
                    done.store_history(client, archive, target, &mut progress).await?;
                    done.store_dated(client, archive, target, dates, &mut progress).await?;
                }
                None => done.store(client, archive, target, |_, _| true, &mut progress).await?,
            }
        }
        if !in_volumes.is_empty() {
            done.containers += in_volumes.len();
            let stored =
                volume::store(Context { client, storage, observer }, options.workers, archive, &in_volumes).await?;
            stored.into_iter().for_each(|volume| done.add_all(volume));
        }
        if !undated.is_empty() {
            let containers = undated.join(", ");
            done.missing.push(format!(
                "the documents of {containers} have new dates and no history, because the cluster or the start of the restore \
                 predates the finalized upgrade to this release"
            ));
        }
        targets::check_present(client, targets).await
    }

    /// Applies what must not reject a document or a version, protects the containers, and lets them appear.
    async fn finish(&mut self, done: &mut Done) -> Result<(), JobError> {
        let Restore { observer, ref client, ref selection, ref mut changes, .. } = self.restore;
        let Selection { archive, options, ref targets } = *selection;
        // Before the marks end, so that a failure is resumed.
        for target in targets.iter().filter(|target| !target.exists || target.is_marked) {
            let (name, saved) = (target.name.as_str(), &archive.manifest().containers[target.place]);
            done.warnings.extend(indexes::build_deferred(observer, client, name, &saved.indexes).await?);
            done.missing.extend(rules::restore(client, name, &saved.rules).await?);
            if target.dates.is_none() {
                apply_settings(observer, client, name, settings(saved, options)).await?;
            }
        }
        targets::check_present(client, targets).await?;
        let ending = if self.has_marks { Some(marks::ending(client, archive, targets).await?) } else { None };
        if let Some(imported) = changes.import(observer, client, ending.clone()).await? {
            done.missing_nodes = imported.missing_nodes;
            let skipped = |name| format!("user {name} was not restored, because another one took that name meanwhile");
            done.missing.extend(imported.left_out.iter().map(skipped));
            if imported.finished {
                return Ok(());
            }
        }
        let Some(ending) = ending else { return Ok(()) };
        client.mark_atomic_restore(ending.mark.unwrap_or_default(), ending.restored_timestamp).await?;
        targets::check_present(client, targets).await
    }
}

fn settings(saved: &crate::Container, options: &Options) -> ContainerSettings {
    let saved = settings_of(saved);
    ContainerSettings { expire_after_ms: saved.expire_after_ms.filter(|_| !options.no_expiry), ..saved }
}

/// Readies a hidden container for versions with their dates. `None`: the cluster cannot store those yet.
async fn prepare_dates(
    observer: &dyn Observer,
    client: &Client,
    manifest: &Manifest,
    options: &Options,
    target: &Target,
    dates: Dates,
) -> Result<Option<Dates>, JobError> {
    let (name, saved) = (target.name.as_str(), &manifest.containers[target.place]);
    let client = &target.bind(client);
    match client.prepare_restore(name, None).await {
        Err(error) if lacks_whole_backups(client, &error).await => return Ok(None),
        prepared => prepared?,
    }
    // Before the versions, which would otherwise be collected. Nothing expires while the container is hidden.
    apply_settings(observer, client, name, settings(saved, options)).await?;
    let oldest = saved.history.as_ref().map(|history| history.oldest);
    if saved.keeps_history() {
        client.prepare_restore(name, Some(oldest.unwrap_or(u64::MAX).min(dates.kept))).await?;
    }
    Ok(Some(dates.with_history(oldest)))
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
