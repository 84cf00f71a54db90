//! Has the nodes write the documents of a backup, one volume for each shard, and writes the archive that lists them.

use super::changes::Untold;
use super::configuration;
use super::containers::{Containers, Wanted};
use super::pass::{End, renamed};
use super::passes::{Base, Inputs, Method, Snapshot, Written, source};
use super::pin::Pin;
use super::unfinished::{self, Plan, Purpose, Run, absolute, parent};
use super::volume::{HashVolume, Known, RECEIPT, Receipt, WriteVolume, Wrote};
use crate::job::containers::known;
use crate::job::random::random_name;
use crate::job::{Cause, JobError, NO_SPACE, Stage};
use crate::manifest::{History, SavedRules};
use crate::storage::Storage;
use crate::storage::locations::{Destination, address};
use crate::storage::new_file::{PARTIAL, create_folder};
use crate::tasks::{Attempt, Context, Tasks, Workers};
use crate::volume::{ENCRYPTED, Volume, folder_of, run_of};
use crate::{Container, Measured, Since, Source, Writer};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{Digest, HashRange, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The runs for one archive.
pub(super) fn runs_of(storage: &Storage, archive: &Path) -> Result<Vec<Run>, JobError> {
    unfinished::find(storage, &parent(archive)?, |name| archive.file_name().is_some_and(|own| own == name))
}

async fn begin(context: Context<'_>, archive: &Path, mut plan: Plan) -> Result<Run, JobError> {
    if plan.ranges.is_empty() {
        let shards = context.client.get_topology().await?.shards;
        plan.ranges.extend(shards.iter().map(|shard| HashRange { first: shard.hash_first, last: shard.hash_last }));
        plan.ranges.sort();
    }
    if plan.ranges.iter().map(|range| range.width()).sum::<u128>() != HashRange::ALL.width() {
        let why = "the shards of the cluster, or the volumes of the base, do not cover all documents";
        return Err(JobError::new(Cause::Failed, why).next("run the command again, for a full backup"));
    }
    let run = Run { archive: archive.to_owned(), name: random_name()?, plan };
    let text = serde_json::to_vec(&run.plan).expect("a plan has only text and numbers");
    context.storage.write(context.observer, &run.plan_path(), &text)?;
    if address(archive)?.is_none() {
        create_folder(&folder_of(archive))?;
    }
    Ok(run)
}

/// The volumes that the run has finished with all of these containers, by their ranges.
fn finished(storage: &Storage, run: &Run, wanted: &[Wanted]) -> Result<BTreeMap<HashRange, Receipt>, JobError> {
    let files = storage.volume_files(&run.archive)?;
    let own =
        files.iter().map(|file| &file.name).filter(|file| run_of(file) == Some(&run.name) && file.ends_with(RECEIPT));
    let parse = |text: &[u8]| serde_json::from_slice::<Receipt>(text).ok();
    let receipts = storage.read_each(&folder_of(&run.archive), &Vec::from_iter(own.cloned()), parse)?;
    let is_usable = |Receipt { volume, containers, .. }: &Receipt| {
        files.iter().any(|file| file.name == volume.file && file.bytes == volume.bytes)
            && run.plan.ranges.contains(&volume.range)
            && wanted.iter().all(|wanted| containers.iter().any(|totals| totals.id == wanted.container.id))
    };
    Ok(receipts.into_iter().flatten().filter(is_usable).map(|receipt| (receipt.volume.range, receipt)).collect())
}

/// What all tasks of a run are made from.
struct Order<'a> {
    run: &'a Run,
    /// Keeps the files of this command apart from those of an interrupted one, whose tasks may still be running.
    command: String,
    source: Source,
    containers: Vec<Container>,
    base: Option<&'a Base>,
}

impl Order<'_> {
    fn task(&self, Attempt { volume, number }: Attempt) -> WriteVolume {
        let Run { archive, name, plan } = self.run;
        let recipients = plan.purpose.recipients.clone();
        let suffix = if recipients.is_empty() { "" } else { ENCRYPTED };
        let file = format!("{name}-{:04}-{}{number}.tar{suffix}", volume + 1, self.command);
        let since = |Base { record, .. }: &Base| Since {
            time: record.time.clone(),
            sha256: record.volumes[volume].manifest_sha256.clone(),
        };
        let known = match self.base {
            None => Known::Nothing,
            Some(Base { method: Method::Comparison(base), .. }) => {
                Known::Stored(base.volumes().get(volume).cloned().unwrap_or_default())
            }
            Some(Base { record, .. }) => Known::Listed {
                timestamp: record.timestamp,
                containers: record.containers.iter().map(|totals| totals.id).collect(),
            },
        };
        WriteVolume {
            plan: self.run.plan_path(),
            path: folder_of(archive).join(file),
            range: plan.ranges[volume],
            source: self.source.clone(),
            containers: self.containers.clone(),
            recipients,
            since: self.base.map(since),
            known,
            base_timestamp: self.base.map_or(0, |base| base.record.timestamp),
            base_histories: self.base.map(Base::histories).unwrap_or_default(),
        }
    }

    /// Adds the missing receipts. The inner error says why the base cannot be used in this way.
    async fn complete(
        &self,
        context: Context<'_>,
        receipts: &mut BTreeMap<HashRange, Receipt>,
    ) -> Result<Result<(), Untold>, JobError> {
        let Plan { purpose, ranges, .. } = &self.run.plan;
        let listed_base = self.base.filter(|_| purpose.lists_base).map(|base| &base.record);
        let _pin = listed_base.map(|record| Pin::hold(context.client, record.timestamp, context.storage.activity()));
        let volumes = (0..ranges.len()).filter(|volume| !receipts.contains_key(&ranges[*volume])).collect();
        let tasks = Tasks { stage: Stage::Read, documents: 0, volumes, task: |attempt| self.task(attempt) };
        for wrote in Workers::Nodes.run(context, tasks).await? {
            match wrote {
                Wrote::Whole(receipt) => receipts.insert(receipt.volume.range, receipt),
                Wrote::Unlisted(why) => return Ok(Err(Untold::Unknown(why))),
            };
        }
        for totals in listed_base.iter().flat_map(|record| &record.containers) {
            let digests = receipts.values().filter_map(|receipt| receipt.base_digests.get(&totals.id));
            let digest = digests.fold(Digest::default(), |all, one| all.with(Digest(*one)));
            if let Some(container) = self.containers.iter().find(|container| container.id == totals.id)
                && totals.digest != Some(digest.0)
            {
                return Ok(Err(Untold::Diverged(container.name.to_string())));
            }
        }
        Ok(Ok(()))
    }
}

/// A container in all volumes together.
fn end_of(container: &Container, receipts: &BTreeMap<HashRange, Receipt>) -> End {
    let mut documents = 0u64;
    let mut bytes = 0u64;
    let mut digest = Digest::default();
    for receipt in receipts.values() {
        let Some(totals) = receipt.containers.iter().find(|totals| totals.id == container.id) else {
            return End::Deleted;
        };
        documents = documents.saturating_add(totals.documents);
        bytes = bytes.saturating_add(totals.bytes);
        digest = digest.with(Digest(totals.digest.unwrap_or(0)));
    }
    End::Whole { documents, bytes, digest: Some(digest.0) }
}

/// The history of a container in all volumes together, which have its files. `None` if one of them lacks it.
fn history_of(container: &Container, receipts: &BTreeMap<HashRange, Receipt>) -> Option<History> {
    let oldest = receipts.values().try_fold(0, |oldest: u64, receipt| {
        Some(oldest.max(receipt.containers.iter().find(|totals| totals.id == container.id)?.history_oldest?))
    });
    Some(History { oldest: oldest?, ..History::default() })
}

/// Returns the receipts of all volumes. A run that has produced nothing of use leaves nothing behind.
async fn write_volumes(
    context: Context<'_>,
    run: &Run,
    cluster: &ClusterSnapshot,
    wanted: &[Wanted],
    base: Option<&Base>,
) -> Result<Result<BTreeMap<HashRange, Receipt>, Untold>, JobError> {
    let mut receipts = finished(context.storage, run, wanted)?;
    if !receipts.is_empty() {
        let all = plural(run.plan.ranges.len(), "volume");
        context.observer.note(&format!("{} of {all} were finished before", receipts.len()));
    }
    // Settings are stored once, in the archive.
    let bare =
        |wanted: &Wanted| Container { rules: SavedRules::default(), indexes: Vec::new(), ..wanted.container.clone() };
    let order = Order {
        run,
        command: random_name()?.split_off(10),
        source: Source { nodes: Vec::new(), shards: Vec::new(), ..source(cluster, run.plan.purpose.timestamp) },
        containers: wanted.iter().map(bare).collect(),
        base,
    };
    let completed = order.complete(context, &mut receipts).await;
    let is_useless = match &completed {
        Ok(completed) => completed.is_err(),
        // Other backups need the space.
        Err(error) if error.next == NO_SPACE => true,
        Err(_) => finished(context.storage, run, wanted).is_ok_and(|receipts| receipts.is_empty()),
    };
    if is_useless && let Err(error) = run.discard(context.storage) {
        context.observer.warn(&format!("warning: unfinished volumes were not removed: {}", error.why));
    }
    Ok(completed?.map(|()| receipts))
}

/// Writes the backup whose archive will be published at `path`. The inner error says why the base cannot be used in this way.
pub(super) async fn write(
    context: Context<'_>,
    snapshot: &Snapshot,
    path: &Path,
    destination: &mut Destination,
    Inputs { what, base, existing }: Inputs<'_>,
) -> Result<Result<Written, Untold>, JobError> {
    let context = Context { client: &snapshot.client, ..context };
    let Context { client, storage, observer } = context;
    let archive = absolute(path)?;
    let cluster = known(client, false).await?;
    if let Some(existing) = &existing {
        existing.check_cluster(&cluster)?;
    }
    let mut containers = Containers::new(observer, client, what, snapshot.at);
    let mut wanted = containers.wanted(&cluster).await?;
    let purpose = Purpose {
        incarnation: cluster.incarnation.clone(),
        timestamp: snapshot.at,
        selection: what.selection(),
        recipients: what.recipients.keys().to_vec(),
        base: base.as_ref().map(|base| base.record.manifest_sha256.clone()),
        lists_base: matches!(base, Some(Base { method: Method::Listings, .. })),
    };
    let ranges = Vec::from_iter(base.iter().flat_map(|base| &base.record.volumes).map(|volume| volume.range));
    let earlier = if what.resume { runs_of(storage, &archive)? } else { Vec::new() };
    let is_same = |run: &Run| run.plan.purpose == purpose && (base.is_none() || run.plan.ranges == ranges);
    let run = match earlier.into_iter().find(is_same) {
        Some(run) => run,
        None => {
            let containers = wanted.iter().map(|wanted| wanted.container.id).collect();
            begin(context, &archive, Plan { purpose, ranges, containers }).await?
        }
    };
    wanted.retain(|wanted| run.plan.containers.contains(&wanted.container.id));
    let receipts = match write_volumes(context, &run, &cluster, &wanted, base.as_ref()).await? {
        Ok(receipts) => receipts,
        Err(untold) => return Ok(Err(untold)),
    };
    for wanted in wanted {
        let end = end_of(&wanted.container, &receipts);
        if matches!(end, End::Deleted)
            && known(client, false).await?.containers.iter().any(|now| now.id == wanted.container.id)
        {
            return Err(renamed(&wanted.container));
        }
        containers.add(wanted, end).await;
    }
    let (mut containers, mut missing) = containers.finish()?;
    for container in containers.iter_mut().filter(|container| container.keeps_history()) {
        container.history = history_of(container, &receipts);
        if container.history.is_none() {
            let why = "the upgrade of the cluster is not finalized, or the container was changed meanwhile";
            missing.push(format!("the history of {} is left out: {why}", container.name));
        }
    }
    let configuration = Box::pin(configuration::saved(observer, client, what, &mut missing)).await?;
    let volumes = Vec::from_iter(receipts.into_values().map(|receipt| receipt.volume));
    if let Some(why) = storage.lacking_volume(&archive, &volumes)? {
        return Err(JobError::new(Cause::Storage, why).next("let only one command write this backup, and run it again"));
    }
    let output = what.recipients.wrap(Measured::new(destination))?;
    let writer = Writer::new(output, Timestamp(snapshot.at).ms() / 1_000)
        .with_volumes(volumes)
        .with_configuration(Some(configuration))
        .with_secrets(what.sealed_secrets.clone());
    let since = base.map(|base| base.record.as_base());
    let (output, manifest) = writer.finish(source(&cluster, snapshot.at), since, containers)?;
    let stored = output.finish()?;
    Ok(Ok(Written { manifest, cluster, file_bytes: stored.bytes(), file_sha256: stored.sha256(), missing }))
}

/// Error: the directory of volumes belongs to an archive that has been moved without it.
pub(super) fn check_folder(storage: &Storage, archive: &Path, replaced: &[Volume]) -> Result<(), JobError> {
    let planned = runs_of(storage, archive)?;
    let finished = replaced.iter().filter_map(|volume| run_of(&volume.file));
    let known: BTreeSet<&str> = planned.iter().map(|run| run.name.as_str()).chain(finished).collect();
    let is_working_file = |file: &str| file.ends_with(PARTIAL) || file.ends_with(RECEIPT);
    let is_foreign = |file: &str| !is_working_file(file) && run_of(file).is_some_and(|run| !known.contains(run));
    if !storage.volume_files(archive)?.iter().any(|file| is_foreign(&file.name)) {
        return Ok(());
    }
    let why = format!("{} has the volumes of another backup", folder_of(archive).display());
    let next =
        "if its archive was moved, move the directory likewise; otherwise delete it, or choose another name for --to";
    Err(JobError::new(Cause::Refused, why).next(next))
}

/// Removes what a published archive has made obsolete: receipts, plans, and the volumes of failed attempts and of its predecessor.
/// Other runs may still be going on.
pub(super) fn tidy(context: Context<'_>, archive: &Path, volumes: &[Volume], replaced: &[Volume]) {
    let Context { storage, observer, .. } = context;
    let listed = BTreeSet::from_iter(volumes.iter().map(|volume| volume.file.as_str()));
    let known: BTreeSet<&str> = volumes.iter().chain(replaced).filter_map(|volume| run_of(&volume.file)).collect();
    let remove = || {
        let mut runs = runs_of(storage, archive)?;
        runs.retain(|run| known.contains(run.name.as_str()));
        let is_obsolete = |file: &str| !listed.contains(file) && run_of(file).is_some_and(|run| known.contains(run));
        storage.remove_volumes(archive, is_obsolete)?;
        runs.iter().try_for_each(|run| run.remove_plan(storage))
    };
    if let Err(JobError { why, .. }) = remove() {
        observer.warn(&format!("warning: the backup is complete, but its working files were not removed: {why}"));
    }
}

/// Reads the volumes of an archive as they are stored. Returns what is wrong with them.
pub(super) async fn damage(
    context: Context<'_>,
    workers: Workers,
    archive: &Path,
    volumes: &[Volume],
) -> Result<Option<String>, JobError> {
    let archive = absolute(archive)?;
    if let Some(lacking) = context.storage.lacking_volume(&archive, volumes)? {
        return Ok(Some(lacking));
    }
    let task = |Attempt { volume, .. }| HashVolume {
        path: folder_of(&archive).join(&volumes[volume].file),
        sha256: volumes[volume].sha256.clone(),
    };
    let tasks = Tasks { stage: Stage::Checked, documents: 0, volumes: (0..volumes.len()).collect(), task };
    Ok(workers.run(context, tasks).await?.into_iter().flatten().next())
}
