//! `restore`: puts a backup into an empty cluster, or one container into a running one.

use crate::command::Command;
use crate::commands::backup::interruption::unless_interrupted;
use crate::commands::backup::origin::OriginFlags;
use crate::commands::backup::secrets::SecretFlags;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use futures::TryFutureExt;
use phoenixmldb_backup::Manifest;
use phoenixmldb_backup::job::Observer;
use phoenixmldb_backup::restore::{self, Done, Options, Selection, Target};
use phoenixmldb_backup::storage::{check_one_input, shown};
use phoenixmldb_backup::tasks::{Context, Workers};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::ContainerName;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Restore a database, or one container, from a backup
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster restore --from backup.tar --dry-run
  phoenixmldb-cluster restore --from backup.tar
  phoenixmldb-cluster restore --from backup.tar --container orders --as orders-before")]
pub(crate) struct Restore {
    /// Backup file, S3 object or repository, or - for standard input
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Restore only this container; without this flag, the cluster must be empty
    #[arg(long, value_name = "NAME", value_parser = ContainerName::parse)]
    container: Option<ContainerName>,
    /// Restore the container under this name
    #[arg(long = "as", value_name = "NAME", requires = "container", value_parser = ContainerName::parse)]
    new_name: Option<ContainerName>,
    #[command(flatten)]
    origin: OriginFlags,
    /// Validate the backup and the cluster without writing anything
    #[arg(long)]
    dry_run: bool,
    /// Finish the restore even if the cluster rejects some documents
    #[arg(long)]
    allow_partial: bool,
    /// Turn the expiry of the restored containers off
    #[arg(long)]
    no_expiry: bool,
    /// Restore only containers, without the users, protection and settings of the backup; this can expose them
    #[arg(long, conflicts_with = "with_secrets")]
    data_only: bool,
    /// Have the nodes read the volumes of a backup that they have written, in parallel
    #[arg(long)]
    via_nodes: bool,
    #[command(flatten)]
    secrets: SecretFlags,
}

impl Command for Restore {
    fn aim(&self) -> String {
        match &self.container {
            Some(container) => format!("restore {container} from {}", shown(&self.from)),
            None => format!("restore {}", shown(&self.from)),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let begun = Instant::now();
        let origin = self.origin.origin();
        check_one_input(&[Some(self.from.as_path()), origin.base.as_deref(), self.secrets.passphrase_file()])?;
        let storage = self.origin.storage(&global)?;
        let archive = origin.open(&out, &storage, &self.from)?;
        let options = Options {
            container: self.container,
            new_name: self.new_name,
            allow_partial: self.allow_partial,
            no_expiry: self.no_expiry,
            data_only: self.data_only,
            workers: if self.via_nodes { Workers::Nodes } else { Workers::Here },
        };
        let selection = Selection::new(&archive, &options).map_err(|error| {
            match options.container.as_ref().and_then(|name| origin.last_with(&storage, &self.from, name)) {
                Some(time) => error.next(format!("the last backup that has it: --at {time}")),
                None => error,
            }
        })?;
        let users = if self.data_only {
            None
        } else {
            self.secrets.open(&global, archive.manifest(), options.container.is_none())?
        };
        let prepared =
            restore::prepare(Context { client: &client, storage: &storage, observer: &out }, selection, users).await?;
        let checked =
            unless_interrupted(restore::check(prepared).err_into()).await.map_err(|error| match error.exit {
                Exit::Interrupted => error.next("nothing was written; run the command again"),
                _ => error,
            })?;
        if self.dry_run {
            checked.tell_changes();
            return tell_plan(&out, archive.manifest(), checked.targets());
        }
        let mut started = restore::start(checked).await?;
        let done = unless_interrupted(started.store().err_into()).await.map_err(|error| {
            // Some of it is stored, whatever the reason was.
            let exit = if error.exit == Exit::Interrupted { Exit::Interrupted } else { Exit::Partial };
            CliError { exit, ..error }.next("run the command again; it resumes without overwriting anything")
        })?;
        let told = out.missing(&done.missing_nodes);
        tell(&out, done, begun.elapsed()).map(|exit| if exit == Exit::Ok { told } else { exit })
    }
}

/// What a restore would do.
fn tell_plan(out: &Out, manifest: &Manifest, targets: &[Target]) -> Result<Exit, CliError> {
    let mut rows = vec![["CONTAINER", "AS", "DOCUMENTS", "BYTES", "EXISTING"].map(str::to_owned).to_vec()];
    let mut values: Vec<Value> = Vec::new();
    for target in targets {
        let container = &manifest.containers[target.place];
        let (from, documents, bytes) = (container.name.to_string(), container.documents, container.bytes);
        values.push(json!({ "container": from, "as": target.name, "documents": documents, "bytes": bytes, "exists": target.exists, "there": target.there }));
        let counts = [documents, bytes, target.there].map(|count| count.to_string());
        rows.push([from, target.name.to_string()].into_iter().chain(counts).collect());
    }
    if out.json() {
        out.value("RestorePlan", &values)?;
    } else {
        out.text(&table(&rows))?;
        out.note("the backup is intact and can be restored to this cluster; nothing was written");
    }
    Ok(Exit::Ok)
}

fn tell(out: &Out, done: Done, took: Duration) -> Result<Exit, CliError> {
    let Done { containers, documents, bytes, there, refused, named, missing, warnings, .. } = done;
    if out.json() {
        let named: Vec<_> = named.iter().map(|(what, why)| json!({ "what": what, "why": why })).collect();
        out.value(
            "Restore",
            &json!({ "containers": containers, "documents": documents, "bytes": bytes, "there": there, "refused": refused, "named": named, "warnings": warnings }),
        )?;
    } else {
        named.iter().for_each(|(what, why)| out.note(&format!("rejected: {what}: {why}")));
        let before = if there > 0 { format!("; {there} already present") } else { String::new() };
        let lost = if refused > 0 { format!("; {refused} rejected") } else { String::new() };
        let (size, ms) = (bytesize::ByteSize(bytes), took.as_millis());
        let (documents, containers) = (plural(documents as usize, "document"), plural(containers, "container"));
        out.line(&format!("{documents} in {containers} restored, {size} in {ms} ms{before}{lost}"))?;
    }
    warnings.iter().for_each(|warning| out.warn(&format!("warning: {warning}")));
    if !missing.is_empty() {
        let why = format!("the documents were restored, but {}", missing.join("; "));
        return Err(CliError::new(Exit::Partial, why)
            .next("apply what is missing by hand, or delete the containers and restore them again"));
    }
    Ok(if refused == 0 { Exit::Ok } else { Exit::Partial })
}
