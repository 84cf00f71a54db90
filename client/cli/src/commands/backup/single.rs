//! `backup --to`: writes one archive to a file, an object or standard output.

use super::changes::collect;
use super::containers::known;
use super::keys::recipients;
use super::new_file::NewFile;
use super::origin::open_file;
use super::overwrite::Existing;
use super::pipes::is_dash;
use super::storage::{Storage, address};
use super::take::{Base, Inputs, Method, Snapshot, Taken, Written, write};
use super::{What, refused};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_backup::repository::Record;
use phoenixmldb_backup::{Archive, Input};
use phoenixmldb_client::Client;
use std::path::Path;

/// The backup at `to`, if the command would replace one.
fn existing<'a>(storage: &Storage, to: &'a Path, what: &What) -> Result<Option<Existing<'a>>, CliError> {
    // Opening a pipe would block.
    if !what.overwrite || is_dash(to) || !storage.is_file(to)? {
        return Ok(None);
    }
    Existing::of(to, storage.input(to).map(|input| storage.archive(input)))
}

/// Error: the new backup must not replace the file. The file and the cluster are examined again, because another backup
/// or a restore may have started in the meantime.
async fn check_replacement(
    client: &Client,
    existing: Existing<'_>,
    what: &What,
    written: &Written,
) -> Result<(), CliError> {
    existing.check_cluster(&written.cluster)?;
    // A complete backup is not discarded merely because the cluster has just become unreachable.
    if let Ok(cluster) = known(client, what.stale).await {
        existing.check_cluster(&cluster)?;
    }
    if what.containers.is_empty() { existing.check_contents(&written.manifest) } else { Ok(()) }
}

/// Errors: the base has only changes itself, or the new backup would replace it.
pub(super) fn open_base(storage: &Storage, to: &Path, since: &Path) -> Result<Archive<Input>, CliError> {
    let base = open_file(storage, since)?;
    let target = address(to)?;
    if NewFile::would_destroy(to, since) || target.is_some() && target == address(since)? {
        let why = format!("this would destroy {}, the base that the incremental backup needs", since.display());
        let next = "choose another file name for --to, or omit --since to take a full backup";
        return Err(CliError::new(Exit::Failed, why).next(next));
    }
    base.complete().map_err(|error| refused(error).next("pass a full backup to --since"))?;
    Ok(base)
}

/// Errors: the base is newer than the snapshot, or from another cluster.
async fn based_on(archive: Archive<Input>, snapshot: &Snapshot, what: &What) -> Result<Base, CliError> {
    let record = Record::of(archive.manifest(), archive.sha256());
    if record.timestamp > snapshot.at {
        let why = format!("the --since backup is newer than the requested snapshot: {}", record.time);
        return Err(CliError::new(Exit::Failed, why).next("choose an earlier backup"));
    }
    let cluster = known(&snapshot.client, what.stale).await?;
    if record.incarnation != cluster.incarnation {
        let why = format!("the --since backup was not taken from cluster {}", cluster.cluster_id);
        return Err(CliError::new(Exit::Failed, why).next("omit --since"));
    }
    // Only a comparison can move to a later snapshot.
    let changes = match what.round {
        Some(_) => None,
        None => collect(&snapshot.client, &record, &what.containers, snapshot.at).await?.ok(),
    };
    Ok(Base { record, method: changes.map_or_else(|| Method::Comparison(Box::new(archive)), Method::Feed) })
}

pub(super) async fn run(
    global: &Global,
    storage: &Storage,
    to: &Path,
    base: Option<Archive<Input>>,
    what: &What,
) -> Result<Taken, CliError> {
    let client = global.client()?;
    let recipients = recipients(&what.encrypt_to)?;
    let mut destination = storage.create(to, what.overwrite)?;
    let replaced = existing(storage, to, what)?;
    let snapshot = Snapshot::choose(&client, what).await?;
    let base = match base {
        Some(archive) => Some(Box::pin(based_on(archive, &snapshot, what)).await?),
        None => None,
    };
    let inputs = Inputs { what, base, recipients: &recipients, existing: replaced };
    let written = Box::pin(write(&global.out()?, &snapshot, &mut destination, inputs)).await?;
    if let Some(replaced) = existing(storage, to, what)? {
        check_replacement(&client, replaced, what, &written).await?;
    }
    destination.publish(storage)?;
    Ok(Taken { path: to.to_owned(), written, expired: None, failure: None })
}
