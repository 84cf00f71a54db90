//! `backup --repository`: takes the backup that is due, full or incremental, and deletes those that have expired.

use super::changes::{Untold, collect};
use super::overwrite::unfinished_restores;
use super::passes::{Base, Inputs, Method, Snapshot, Taken, Written, write};
use super::{Backup, Options, Retention, unfinished, volumes};
use crate::job::containers::known;
use crate::job::time_of_day::real_time_ms;
use crate::job::{Cause, JobError, Observer, extended};
use crate::repository::{Name, Policy, Record, Stored};
use crate::storage::is_dash;
use crate::storage::locations::{Storage, address};
use crate::storage::new_file::{NewFile, PARTIAL, create_folder};
use crate::storage::repository::Repository;
use crate::tasks::{Context, Workers};
use crate::volume::parse_plan;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_types::Timestamp;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// Time between full backups by default. A restore reads every incremental backup since the last one.
const FULL_EVERY_DEFAULT: Duration = Duration::from_secs(24 * 3_600);

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Lists the repository, and the plans in it. A directory is created, and relieved of what killed commands have left.
fn open<'a>(storage: &'a Storage, folder: &'a Path) -> Result<(Repository<'a>, Vec<String>), JobError> {
    let is_local = address(folder)?.is_none();
    if is_dash(folder) || is_local && folder.is_file() {
        let why = format!("{} is not a directory", folder.display());
        return Err(JobError::new(Cause::Failed, why).next("choose another location for --repository"));
    }
    if is_local {
        create_folder(folder)?;
    }
    let files = storage.list(&folder.join(""))?.unwrap_or_default();
    for file in files.iter().filter(|file| file.name.strip_suffix(PARTIAL).is_some_and(Name::is_of_repository)) {
        // This fails for a backup that is still running.
        drop(is_local.then(|| NewFile::remove_abandoned(&folder.join(&file.name))));
    }
    let is_plan = |file: &&String| parse_plan(file).is_some_and(|(archive, _)| Name::parse(archive).is_some());
    let plans = files.iter().map(|file| &file.name).filter(is_plan).cloned().collect();
    Ok((Repository::new(storage, folder, &files), plans))
}

/// A schedule keeps running after a disaster, against a new and empty cluster. Its backups must neither hide nor expire
/// those of the lost one. `earlier` is the newest readable record.
fn check_owner(earlier: &Record, cluster: &ClusterSnapshot, selection: &[String]) -> Result<(), JobError> {
    let why = if earlier.incarnation != cluster.incarnation {
        let which = if earlier.cluster_id == cluster.cluster_id { "another cluster named" } else { "cluster" };
        format!("the repository belongs to {which} {}", earlier.cluster_id)
    } else if earlier.selection != selection {
        let containers = match earlier.selection.is_empty() {
            true => "all containers".to_owned(),
            false => format!("only {}", earlier.selection.join(", ")),
        };
        format!("the repository has backups of {containers}")
    } else {
        return Ok(());
    };
    Err(JobError::new(Cause::Refused, why)
        .next("choose a new location for --repository, and keep this one for restores"))
}

struct Run<'a> {
    observer: &'a dyn Observer,
    repository: Repository<'a>,
    what: &'a Options,
    retention: &'a Retention,
    snapshot: Snapshot,
    /// Why the backup has to be a full one, whatever the repository holds.
    full_reason: Option<&'static str>,
}

/// The unfinished backups that the nodes of this cluster have begun. `plans` are the names of all plans in the repository.
async fn unfinished_runs(
    context: Context<'_>,
    repository: &Repository<'_>,
    mut plans: Vec<String>,
) -> Result<Vec<unfinished::Run>, JobError> {
    let Context { client, storage, .. } = context;
    let published: BTreeSet<Name> = repository.catalog.archives().map(|stored| stored.name).collect();
    let is_unfinished = |archive: &str| Name::parse(archive).is_some_and(|name| !published.contains(&name));
    let is_obsolete = |plan: &mut String| parse_plan(plan).is_some_and(|(archive, _)| !is_unfinished(archive));
    let obsolete = Vec::from_iter(plans.extract_if(.., is_obsolete));
    if !obsolete.is_empty() {
        // If they cannot be deleted, the backups that left them have said so.
        drop(storage.remove(repository.folder, &obsolete));
    }
    if plans.is_empty() {
        return Ok(Vec::new());
    }
    let incarnation = client.get_topology().await?.incarnation;
    let mut runs = unfinished::find(storage, repository.folder, is_unfinished)?;
    runs.retain(|run| run.plan.purpose.incarnation == incarnation);
    Ok(runs)
}

/// What retention has done.
enum Expiry {
    Deleted(usize),
    /// Nothing, because the newest full backup has this damage.
    Blocked(String),
}

pub(super) async fn run(backup: &Backup<'_>, folder: &Path, retention: &Retention) -> Result<Taken, JobError> {
    let Backup { storage, options: what, observer, .. } = *backup;
    let (repository, plans) = open(storage, folder)?;
    let all_runs = Box::pin(unfinished_runs(backup.context(), &repository, plans)).await?;
    let newest = repository.catalog.archives().next_back().map(|stored| stored.name.time_ms);
    let time_ms = |run: &unfinished::Run| Some(Name::parse(run.archive.file_name()?.to_str()?)?.time_ms);
    let is_full = |run: &unfinished::Run| run.plan.purpose.base.is_none();
    let mut runs = all_runs.clone();
    runs.retain(|run| time_ms(run) > newest && (is_full(run) || !retention.full));
    let snapshot = Box::pin(unfinished::snapshot(backup.context(), what, &runs)).await?;
    // In a directory, a running backup has begun its archive.
    let is_abandoned = |run: &unfinished::Run| {
        Ok(address(folder)?.is_none() && matches!(extended(&run.archive, PARTIAL).try_exists(), Ok(false)))
    };
    let is_published = |run: &unfinished::Run| storage.is_file(&run.archive);
    Box::pin(unfinished::remove_abandoned(backup.context(), what, &snapshot, &all_runs, is_abandoned, is_published))
        .await?;
    let resumes_full = runs.iter().any(|run| run.plan.purpose.timestamp == snapshot.at && is_full(run));
    let full_reason = (retention.full || what.stale).then_some("it was requested");
    let full_reason = full_reason.or(resumes_full.then_some("it was begun as one"));
    let mut run = Run { observer, repository, what, retention, snapshot, full_reason };
    let taken = Box::pin(run.take()).await?;
    let (taken, failure) = match run.expire(&taken.written).await {
        Ok(Expiry::Deleted(backups)) => return Ok(Taken { expired: Some(backups), ..taken }),
        // The backup that was just taken depends on the damaged one.
        Ok(Expiry::Blocked(damage)) => {
            run.snapshot = Snapshot::choose(backup.context(), what).await?;
            run.full_reason.get_or_insert("the last one is damaged");
            let why = format!("{damage}; a new full backup was taken, and nothing was deleted");
            let next = "check the storage; to find other damage, run backup verify with --all";
            (Box::pin(run.take()).await?, JobError::partial(why).next(next))
        }
        Err(error) => {
            let why = format!("the backup is complete, but expired backups were not deleted: {}", error.why);
            (taken, JobError { is_partial: true, why, ..error })
        }
    };
    Ok(Taken { expired: Some(0), failure: Some(failure), ..taken })
}

impl Run<'_> {
    fn context(&self) -> Context<'_> {
        Context { client: &self.snapshot.client, storage: self.repository.storage, observer: self.observer }
    }

    /// The time in the name of the new backup. A backup of the present is the newest, whatever the clocks say.
    fn time_ms(&self) -> u64 {
        let now_ms = real_time_ms(self.snapshot.at);
        if self.what.at.is_some() || self.what.stale { now_ms } else { self.repository.catalog.next_time_ms(now_ms) }
    }

    /// The time before which backups have expired. A backup must be old by this machine's clock and by the time that the
    /// cluster has measured, so that no wrong clock deletes it early.
    async fn cutoff_ms(&self, keep_ms: u64) -> Result<u64, JobError> {
        let now_ms = real_time_ms(self.snapshot.at);
        let names = || self.repository.catalog.archives().map(|stored| stored.name);
        // A name in the future stems from a wrong clock, and says nothing about age.
        let may_be_old = |name: &Name| !(now_ms.saturating_sub(keep_ms)..=now_ms).contains(&name.time_ms);
        let candidates: Vec<Name> = names().take_while(may_be_old).collect();
        if candidates.is_empty() {
            return Ok(0);
        }
        let unmeasured = Timestamp::from_ms(Timestamp(self.snapshot.at).ms().saturating_sub(keep_ms)).0;
        let cutoff = match self.snapshot.client.age_cutoff(keep_ms).await {
            Ok(measured) => measured.min(unmeasured),
            // A stale backup works without the timestamp oracle.
            Err(_) if self.what.stale => return Ok(0),
            Err(error) => return Err(error.into()),
        };
        let records = self.repository.storage.records(self.repository.folder, &candidates)?;
        let is_old = |(name, record): &(Name, Option<Record>)| {
            record.as_ref().map_or(name.time_ms < now_ms, |record| record.timestamp <= cutoff)
        };
        let old = candidates.into_iter().zip(records).take_while(is_old).count();
        Ok(names().nth(old).map_or(u64::MAX, |recent| recent.time_ms.saturating_sub(1)))
    }

    async fn take(&mut self) -> Result<Taken, JobError> {
        // Each failure rules out one way to use the base, and a full backup needs none.
        let mut untold = None;
        loop {
            match self.try_take(untold).await? {
                Ok(taken) => return Ok(taken),
                Err(reason) => untold = Some(reason),
            }
        }
    }

    /// `untold` is why the nodes could not list the base.
    async fn try_take(&mut self, untold: Option<Untold>) -> Result<Result<Taken, Untold>, JobError> {
        let selection = self.what.selection();
        let cluster = known(&self.snapshot.client, self.what.stale).await?;
        let newest = self.check_repository(&cluster, &selection)?;
        let base = self.base(newest.as_ref(), untold).await?;
        let base = base.inspect_err(|why| self.observer.note(&format!("taking a full backup: {why}"))).ok();
        let extended = newest.filter(|_| base.is_some());
        let name = Name {
            time_ms: self.time_ms(),
            base_ms: extended.as_ref().map(|(name, _)| name.time_ms),
            is_encrypted: !self.what.recipients.keys().is_empty(),
        };
        let storage = self.repository.storage;
        let path = self.repository.path(name);
        let mut destination = storage.create(&path, false)?;
        let inputs = Inputs { what: self.what, base, existing: None };
        let written = match self.what.workers {
            Workers::Here => Ok(Box::pin(write(self.observer, &self.snapshot, &mut destination, inputs)).await?),
            Workers::Nodes => {
                Box::pin(volumes::write(self.context(), &self.snapshot, &path, &mut destination, inputs)).await?
            }
        };
        let written = match written {
            Ok(written) => written,
            Err(untold) => return Ok(Err(untold)),
        };
        let earlier = extended.map(|(_, record)| record).unwrap_or_default();
        let volume_bytes = written.manifest.volume_bytes();
        let record = Record {
            selection,
            recipients: self.what.recipients.keys().to_vec(),
            file_sha256: written.file_sha256.clone(),
            chain_bytes: earlier.chain_bytes + written.file_bytes + volume_bytes,
            chain_volume_bytes: (volume_bytes > 0).then(|| earlier.chain_volume_bytes.unwrap_or(0) + volume_bytes),
            ..Record::of(&written.manifest, &written.manifest.sha256())
        };
        // The record comes first, because it means nothing without its archive.
        let publish = || {
            storage.write(self.observer, &self.repository.folder.join(name.record_file()), &record.to_bytes())?;
            // Without its record, no backup builds on an archive that could not be read back.
            destination
                .publish(self.observer, storage)
                .inspect_err(|_| drop(storage.remove(self.repository.folder, &[name.record_file()])))
        };
        publish().map_err(|error| JobError { why: format!("the backup failed: {}", error.why), ..error })?;
        self.repository.catalog.add(&name.to_string(), written.file_bytes);
        if !record.volumes.is_empty() {
            volumes::tidy(self.context(), &path, &record.volumes, &[]);
        }
        Ok(Ok(Taken { path, failure: written.failure(), written, expired: None }))
    }

    /// Returns the newest backup if its record is readable. Error: the new backup does not belong in this repository.
    fn check_repository(
        &self,
        cluster: &ClusterSnapshot,
        selection: &[String],
    ) -> Result<Option<(Name, Record)>, JobError> {
        let refusal = |why: &str, next: &str| Err(JobError::new(Cause::Refused, why).next(next));
        let Some(newest) = self.repository.catalog.archives().next_back().map(|stored| stored.name) else {
            return Ok(None);
        };
        if newest.is_encrypted && self.what.recipients.keys().is_empty() && !self.retention.full {
            let next = "add --encrypt-to KEY; to stop encrypting, take one backup with --full";
            return refusal("the backups in this repository are encrypted, and this one would not be", next);
        }
        for Stored { name, .. } in self.repository.catalog.archives().rev() {
            if let Some(record) = self.repository.record(*name)? {
                check_owner(&record, cluster, selection)?;
                return Ok((*name == newest).then_some((newest, record)));
            }
        }
        // Somebody has copied the archives without their records.
        let Ok(archive) = self.repository.open(newest) else {
            let why = "the repository has no records, and its last backup cannot be opened to see whose it is";
            return refusal(why, "pass its key with --identity FILE, or choose a new location for --repository");
        };
        let record = Record { selection: selection.to_vec(), ..Record::of(archive.manifest(), archive.sha256()) };
        check_owner(&record, cluster, selection).map(|()| None)
    }

    /// What the backup builds on. The inner error says why it has to be a full one.
    async fn base(
        &self,
        newest: Option<&(Name, Record)>,
        untold: Option<Untold>,
    ) -> Result<Result<Base, String>, JobError> {
        if let Some(reason) = self.full_reason {
            return Ok(Err(reason.to_owned()));
        }
        let full_every_ms = milliseconds(self.retention.full_every.unwrap_or(FULL_EVERY_DEFAULT));
        let policy = Policy { full_every_ms, recipients: self.what.recipients.keys() };
        let record = newest.map(|(_, record)| record);
        let planned = self.repository.catalog.base(record, policy, self.time_ms());
        let (Ok(chain), Some((name, record))) = (&planned, newest) else {
            return Ok(Err(planned.err().unwrap_or_default().to_owned()));
        };
        if record.timestamp > self.snapshot.at {
            return Ok(Err("the last backup is not older than this one".to_owned()));
        }
        // After a wrong clock, names advance by one millisecond per backup.
        if name.time_ms > real_time_ms(self.snapshot.at)
            && let Some(full) = self.repository.record(chain[0].name)?
            && Timestamp(self.snapshot.at).ms_since(Timestamp(full.timestamp)) >= full_every_ms
        {
            return Ok(Err("a full backup is due".to_owned()));
        }
        let found = match (self.what.workers, record.volumes.is_empty()) {
            (Workers::Here, true) => {
                collect(&self.snapshot.client, record, &self.what.containers, self.snapshot.at, &self.snapshot.activity)
                    .await?
                    .map(Method::Feed)
            }
            (Workers::Nodes, false) => {
                // The backups in between were examined when they were the last one.
                for name in [chain[0].name, *name] {
                    let volumes = self.repository.record(name)?.unwrap_or_default().volumes;
                    if let Some(why) = self.repository.storage.lacking_volume(&self.repository.path(name), &volumes)? {
                        return Ok(Err(why));
                    }
                }
                untold.map_or(Ok(Method::Listings), Err)
            }
            (Workers::Here, false) => return Ok(Err("the last one was written by the nodes".to_owned())),
            (Workers::Nodes, true) => return Ok(Err("the last one was not written by the nodes".to_owned())),
        };
        let method = match found {
            Ok(method) => method,
            Err(Untold::Diverged(container)) => {
                return Ok(Err(format!(
                    "the last backup has versions in {container} that the cluster has lost or purged"
                )));
            }
            Err(Untold::Unknown(why)) if name.is_encrypted && !self.repository.storage.can_decrypt() => {
                return Ok(Err(why));
            }
            Err(Untold::Unknown(why)) => match self.repository.open_chain(*name) {
                Ok(archive) => {
                    self.observer.note(&format!("comparing all documents with the last backup: {why}"));
                    Method::Comparison(Box::new(archive))
                }
                Err(error) => return Ok(Err(error.why)),
            },
        };
        Ok(Ok(Base { record: record.clone(), method }))
    }

    async fn damage(&self, name: Name) -> Result<Option<String>, JobError> {
        let damage = self.repository.damage(name)?;
        let listed = self.repository.record(name)?.unwrap_or_default().volumes;
        if damage.is_some() || listed.is_empty() {
            return Ok(damage);
        }
        volumes::damage(self.context(), self.what.workers, &self.repository.path(name), &listed).await
    }

    /// Deletes expired backups, after reading back the newest full one, which outlives them.
    async fn expire(&self, written: &Written) -> Result<Expiry, JobError> {
        let Some(keep) = self.retention.keep else { return Ok(Expiry::Deleted(0)) };
        let files = self.repository.catalog.expired(self.cutoff_ms(milliseconds(keep)).await?);
        let backups = files.iter().filter(|file| Name::parse(file).is_some()).count();
        if backups > 0 {
            if written.manifest.documents() == 0 || unfinished_restores(&written.cluster).is_some() {
                self.observer.note("expired backups are kept while the cluster is empty or a restore is unfinished");
                return Ok(Expiry::Deleted(0));
            }
            // They may have what this one lacks.
            if !written.missing.is_empty() {
                self.observer.note("expired backups are kept until a backup is complete");
                return Ok(Expiry::Deleted(0));
            }
            let is_full = |stored: &&Stored| stored.name.base_ms.is_none();
            let full = self.repository.catalog.archives().rfind(is_full);
            if let Some(full) = full
                && let Some(damage) = Box::pin(self.damage(full.name)).await?
            {
                return Ok(Expiry::Blocked(damage));
            }
        }
        // The volumes go first, because only their archive leads to them.
        let names = Vec::from_iter(files.iter().filter_map(|file| Name::parse(file)));
        for (name, record) in names.iter().zip(self.repository.storage.records(self.repository.folder, &names)?) {
            if record.is_none_or(|record| !record.volumes.is_empty()) {
                self.repository.storage.remove_volumes(&self.repository.path(*name), |_| true)?;
            }
        }
        self.repository.storage.remove(self.repository.folder, &files)?;
        Ok(Expiry::Deleted(backups))
    }
}
