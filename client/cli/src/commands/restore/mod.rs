//! `restore`: puts the documents of a backup into an empty cluster, or one container into a running one.
//!
//! | file | what |
//! |---|---|
//! | `targets` | which container becomes which, and whether the cluster can take them |
//! | `check` | reads the whole backup, and compares what is in the cluster already |
//! | `marks` | marks the containers until the restore has finished |
//! | `store` | stores the documents |
//!
//! Nothing in the cluster is ever replaced or deleted. So an interrupted restore is run again: what it has stored is
//! equal to the backup, and is left as it is. Only containers that carry the mark of this backup are resumed. The
//! marks hide the documents, so all containers appear at once when the marks are removed.

mod check;
mod marks;
pub(crate) mod store;
pub(crate) mod targets;

use crate::command::Command;
use crate::commands::backup::containers::settings_of;
use crate::commands::backup::interruption::unless_interrupted;
use crate::commands::backup::origin::OriginFlags;
use crate::commands::backup::pipes::check_one_input;
use crate::commands::backup::progress::Progress;
use crate::commands::backup::secrets::SecretFlags;
use crate::commands::backup::storage::shown;
use crate::commands::container::apply_settings;
use crate::commands::import::patient;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::rules;
use crate::table::table;
use phoenixmldb_backup::{Archive, Input, Manifest};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerSettings;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::xquery_module::ENDPOINTS_CONTAINER;
use serde_json::{Value, json};
use std::path::PathBuf;
use store::Done;
use targets::Target;
use tokio::time::Instant;

/// Restore documents from a backup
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
        let (out, client, begun) = (global.out()?, global.client()?, Instant::now());
        check_one_input(&[Some(self.from.as_path()), self.origin.base.as_deref(), self.secrets.passphrase_file()])?;
        let archive = self.origin.open(&global, &self.from)?;
        let manifest = archive.manifest().clone();
        let chosen = targets::choose(&manifest, self.container.as_ref(), self.new_name.as_ref());
        let mut targets = chosen.map_err(|error| {
            match self.container.as_ref().and_then(|name| self.origin.last_with(&global, &self.from, name)) {
                Some(time) => error.next(format!("the last backup that has it: --at {time}")),
                None => error,
            }
        })?;
        let users = self.secrets.open(&global, &manifest)?;
        let client = &patient(&client).await?;
        if let Some(users) = &users {
            client.import_access(users, true).await?;
        } else if manifest.secrets.is_some() && self.container.is_none() {
            out.note("the backup also contains users, roles and API keys; add --with-secrets to restore them");
        }
        targets::find(client, &archive, &mut targets, self.container.is_none()).await?;
        let documents = targets.iter().map(|target| manifest.containers[target.place].documents).sum();
        let mut progress = Progress::new(&out, "checked", documents);
        let checked = check::run(client, &archive, &mut targets, &mut progress);
        unless_interrupted(Box::pin(checked)).await.map_err(|error| match error.exit {
            Exit::Interrupted => error.next("nothing was written; run the command again"),
            _ => error,
        })?;
        if self.dry_run {
            return tell_plan(&out, &manifest, &targets);
        }
        let mut progress = Progress::new(&out, "restored", documents);
        let incomplete: Vec<&Target> = targets.iter().filter(|target| !target.is_complete(&manifest)).collect();
        let is_marked = marks::begin(&out, client, &archive, &incomplete).await?;
        let is_marked = is_marked || targets.iter().any(|target| target.is_marked);
        let stored = store_all(client, &archive, &mut targets, is_marked, &self, &mut progress);
        let done = unless_interrupted(Box::pin(stored)).await.map_err(|error| {
            // Some of it is stored, whatever the reason was.
            let exit = if error.exit == Exit::Interrupted { Exit::Interrupted } else { Exit::Partial };
            CliError { exit, ..error }.next(if is_marked {
                "run the command again; it resumes without overwriting anything"
            } else {
                "delete the incomplete container, then run the command again"
            })
        })?;
        if is_marked && done.refused > 0 && !self.allow_partial {
            out.note("the restore stays unfinished; to do without the rejected documents, add --allow-partial");
        }
        if targets.iter().any(|target| target.name.as_str() == ENDPOINTS_CONTAINER) {
            out.note("in another cluster, endpoints that run with a role answer 500 until you deploy them again: phoenixmldb-cluster deploy FOLDER");
        }
        // Last of all: from then on the cluster may want a login that this command does not have.
        let told = match &users {
            Some(users) => restore_users(&out, client, users).await?,
            None => Exit::Ok,
        };
        done.tell(&out, begun.elapsed()).map(|exit| if exit == Exit::Ok { told } else { exit })
    }
}

/// Creates, fills and configures the containers, and removes their marks unless a document was rejected.
async fn store_all(
    client: &Client,
    archive: &Archive<Input>,
    targets: &mut [Target],
    is_marked: bool,
    flags: &Restore,
    progress: &mut Progress<'_>,
) -> Result<Done, CliError> {
    let manifest = archive.manifest();
    let create = async |target: &mut Target| {
        let options = targets::options(&manifest.containers[target.place]);
        let created = client.create_container(target.name.as_str(), options, true).await?;
        target.id = created.container.map(|container| container.id);
        Ok::<(), CliError>(())
    };
    // A mark is visible only on a container that exists. Without marks, an interruption should leave as few incomplete
    // containers as possible.
    if is_marked {
        for target in targets.iter_mut().filter(|target| !target.exists) {
            create(target).await?;
        }
    }
    let mut done = Done::default();
    for target in &mut *targets {
        if target.is_complete(manifest) {
            done.containers += 1;
            done.there += target.there;
            continue;
        }
        if !is_marked {
            create(target).await?;
        }
        done.store(client, archive, target, |_, _| true, progress).await?;
    }
    targets::check_present(client, targets).await?;
    // After the documents, so that none expires during the restore; before the marks end, so that a failure is resumed.
    for target in targets.iter().filter(|target| !target.exists || target.is_marked) {
        rules::restore(client, target.name.as_str(), &manifest.containers[target.place].rules).await?;
        let saved = settings_of(&manifest.containers[target.place]);
        let settings =
            ContainerSettings { expire_after_ms: saved.expire_after_ms.filter(|_| !flags.no_expiry), ..saved };
        apply_settings(client, target.name.as_str(), settings).await?;
    }
    if is_marked && (done.refused == 0 || flags.allow_partial) {
        marks::end(client, archive, targets).await?;
        targets::check_present(client, targets).await?;
    }
    Ok(done)
}

async fn restore_users(out: &Out, client: &Client, users: &[u8]) -> Result<Exit, CliError> {
    let done = client.import_access(users, false).await.map_err(|error| {
        let error = CliError::from(error);
        CliError {
            exit: Exit::Partial,
            why: format!("the documents were restored, but the users were not: {}", error.why),
            ..error
        }
    })?;
    out.note(&format!("{} restored, with roles and API keys", plural(done.users as usize, "user")));
    if !done.left_out.is_empty() {
        out.note(&format!(
            "skipped because the cluster has different users with these names: {}",
            done.left_out.join(", ")
        ));
    }
    Ok(out.missing(&done.missing_nodes))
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
