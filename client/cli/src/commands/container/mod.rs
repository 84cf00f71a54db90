//! `container`: creates, lists, shows, configures, validates, renames and deletes containers.

mod cells;
pub(super) mod describe;
mod element_names;
mod limits;
mod local_schema;
mod mistakes;
mod purge;
mod rule_flags;
mod summary;
mod validate;

use crate::command::Command;
use crate::commands::ls::list_containers;
use crate::consistency::Reads;
use crate::error::{CliError, with_index_advice};
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use describe::DescribeFlags;
use local_schema::with_upload_advice;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::UpdateOptions;
use phoenixmldb_client::v1::ContainerPlacement;
use phoenixmldb_client::v1::{
    ContainerInfo, ContainerOptions, ContainerRules, ContainerSettings, ContainerShard, ContainerStatistics,
    GetContainerResponse, RulesChange, ValidationMode,
};
use phoenixmldb_types::units::{period_ms, period_text};
use phoenixmldb_types::with_prefixes;
use rule_flags::{RemovalFlags, RuleFlags};
use serde_json::json;

/// Create, list, inspect, configure, validate, rename or delete containers
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster container create orders
  phoenixmldb-cluster container ls")]
pub(crate) enum Container {
    /// Create a container
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container create orders --index total --index @status
  phoenixmldb-cluster container create countries --compact
  phoenixmldb-cluster container create orders --shard-key-path /order/customerId --colocate-with customers
  phoenixmldb-cluster container create orders --schema schemas/order.xsd")]
    Create {
        /// Container name
        name: String,
        /// Succeed if the container already exists with the same options
        #[arg(long)]
        if_not_exists: bool,
        /// Discard whitespace-only text nodes when parsing
        #[arg(long)]
        strip_whitespace: bool,
        /// Shard by the value at this path, such as /order/customerId, /order/@customer or /*/b:Buyer, instead of by document name
        #[arg(long, default_value = "", value_name = "PATH", value_parser = crate::output::printable)]
        shard_key_path: String,
        /// Index the values of an element (total) or attribute (@status); repeatable
        #[arg(long = "index", value_name = "NAME", value_parser = crate::output::printable)]
        indexes: Vec<String>,
        /// Start on one shard, and spread only as the container grows
        #[arg(long)]
        compact: bool,
        /// Keep each shard key on the same shard as in this container
        #[arg(long, value_name = "CONTAINER", value_parser = crate::output::printable)]
        colocate_with: Option<String>,
        #[command(flatten)]
        rules: RuleFlags,
    },
    /// List containers
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container ls
  phoenixmldb-cluster container ls -o wide")]
    Ls {
        /// List the deleted containers that can be brought back
        #[arg(long)]
        deleted: bool,
    },
    /// Show a container's size, options and settings
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container info orders
  phoenixmldb-cluster container info orders --shards
  phoenixmldb-cluster container info orders --json")]
    Info {
        /// Container name
        name: String,
        /// Include the figures of each shard
        #[arg(long)]
        shards: bool,
    },
    /// List the paths or element names in a container's documents, with their counts, types and values
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container describe orders
  phoenixmldb-cluster container describe orders -o wide
  phoenixmldb-cluster container describe articles --path /article/front --view paths
  phoenixmldb-cluster container describe orders --prefix 2026/ --json")]
    Describe {
        /// Container name
        name: String,
        #[command(flatten)]
        flags: DescribeFlags,
    },
    /// Change a container's schemas, default namespaces, labels, history or expiry
    #[command(after_help = "\
A setting that deletes existing documents or versions needs confirmation, or --yes.

Examples:
  phoenixmldb-cluster container set orders --schema schemas/order.xsd --warn
  phoenixmldb-cluster container set letters --namespace tei=http://www.tei-c.org/ns/1.0
  phoenixmldb-cluster container set articles --history 90d --add-label embargo
  phoenixmldb-cluster container set sessions --expire-after 30d --history off")]
    Set {
        /// Container name
        name: String,
        /// Retain replaced and deleted versions for this long, such as 90d; off retains them for 20 minutes
        #[arg(long, value_name = "PERIOD", value_parser = period_ms)]
        history: Option<u64>,
        /// Delete documents, including existing ones, that have not changed for this long, such as 30d; off keeps them
        #[arg(long, value_name = "PERIOD", value_parser = period_ms)]
        expire_after: Option<u64>,
        /// Allow documents to have this label, which restricts them to the roles that name it; repeatable, and permanent
        #[arg(long, value_name = "LABEL", value_parser = phoenixmldb_types::Label::parse)]
        add_label: Vec<phoenixmldb_types::Label>,
        #[command(flatten)]
        rules: RuleFlags,
        #[command(flatten)]
        removal: RemovalFlags,
    },
    /// Check the stored documents against the container's schemas; exit with status 1 if any is invalid
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container validate orders
  phoenixmldb-cluster container validate orders --summary
  phoenixmldb-cluster container validate orders --prefix 2026/ --json")]
    Validate {
        /// Container name
        name: String,
        /// Check only documents whose names begin with this
        #[arg(long)]
        prefix: Option<String>,
        /// Continue after this document
        #[arg(long, value_name = "NAME")]
        start_after: Option<String>,
        /// Count the violations of each rule instead of listing them
        #[arg(long)]
        summary: bool,
    },
    /// Rename a container without moving its documents
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container rename orders orders-2025
  phoenixmldb-cluster container rename orders orders-2025 --json")]
    Rename {
        /// Current container name
        name: String,
        /// New container name, which must not be in use
        new_name: String,
    },
    /// Delete a container; it can be undeleted for as long as its history, or 20 minutes
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container delete orders
  phoenixmldb-cluster container delete orders --if-exists --yes")]
    Delete {
        /// Container name
        name: String,
        /// Succeed if the container does not exist
        #[arg(long)]
        if_exists: bool,
        /// Erase it for good, together with deleted containers of that name
        #[arg(long)]
        purge: bool,
        /// With --purge, erase only the container with this ID
        #[arg(long, requires = "purge")]
        id: Option<u64>,
    },
    /// Bring a deleted container back
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster container undelete orders
  phoenixmldb-cluster container undelete orders --as orders-before")]
    Undelete {
        /// The name that it had
        name: String,
        /// Give it this name
        #[arg(long = "as", value_name = "NAME")]
        new_name: Option<String>,
        /// Choose among deleted containers of that name [default: the last one deleted]
        #[arg(long)]
        id: Option<u64>,
    },
}

impl Command for Container {
    fn aim(&self) -> String {
        match self {
            Self::Create { name, .. } => format!("create container {name}"),
            Self::Undelete { name, .. } => format!("undelete container {name}"),
            Self::Ls { .. } => "list containers".to_owned(),
            Self::Info { name, .. } => format!("show container {name}"),
            Self::Describe { name, .. } => format!("describe container {name}"),
            Self::Set { name, .. } => format!("change the settings of container {name}"),
            Self::Validate { name, .. } => format!("validate container {name}"),
            Self::Rename { name, new_name } => format!("rename container {name} to {new_name}"),
            Self::Delete { name, .. } => format!("delete container {name}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self {
            Self::Create {
                name,
                if_not_exists,
                strip_whitespace,
                shard_key_path,
                indexes,
                compact,
                colocate_with,
                rules,
            } => {
                let options =
                    ContainerOptions { shard_key_path, preserve_whitespace: Some(!strip_whitespace), indexes };
                let rules = rules.into_change(&RemovalFlags::default());
                let placement = ContainerPlacement {
                    compact,
                    colocate_with: colocate_with.unwrap_or_default(),
                    group: String::new(),
                };
                let schemas = rules.schemas.clone();
                let answer =
                    client.create_placed_container(&name, options.clone(), Some(placement), rules, if_not_exists).await;
                let answer = answer.map_err(|error| with_index_advice(error, &options.indexes));
                let answer = with_upload_advice(answer, &client, &schemas).await?;
                if out.json() {
                    out.value("Container", &json!({ "name": name, "created": answer.created }))?;
                }
            }
            Self::Undelete { name, new_name, id } => {
                mistakes::undelete(&out, &client, &name, new_name.as_deref().unwrap_or(&name), id).await?
            }
            Self::Ls { deleted: true } => mistakes::list_deleted(&out, &client).await?,
            Self::Ls { deleted: false } => return list_containers(&out, &client, Reads::Auto).await,
            Self::Info { name, shards } => info(&out, &client, &name, shards).await?,
            Self::Describe { name, flags } => describe::run(&out, &client, name, flags).await?,
            Self::Validate { name, prefix, start_after, summary } => {
                let (prefix, after) = (prefix.unwrap_or_default(), start_after.unwrap_or_default());
                return validate::run(&out, &client, &name, &prefix, after, summary.then(Default::default)).await;
            }
            Self::Set { name, history, expire_after, add_label, rules, removal } => {
                let settings = ContainerSettings { history_ms: history, expire_after_ms: expire_after };
                let updated = set(&global, &client, &name, rules.into_change(&removal), settings, &add_label).await?;
                if out.json() {
                    let mut value = json!({ "name": name });
                    add_labels(&mut value, &updated.labels);
                    add_settings(&mut value, updated.settings.unwrap_or_default());
                    updated.rules.unwrap_or_default().add_to(&mut value);
                    out.value("Container", &value)?;
                }
            }
            Self::Rename { name, new_name } => {
                client.rename_container(&name, &new_name).await?;
                if out.json() {
                    out.value("Container", &json!({ "name": new_name, "renamedFrom": name }))?;
                }
            }
            Self::Delete { name, if_exists, purge: true, id } => {
                purge::run(&global, &client, &name, id, if_exists).await?;
            }
            Self::Delete { name, if_exists, .. } => {
                global.confirm("container", &name, "deletes the container and all its documents")?;
                let deleted = client.delete_container(&name, if_exists).await?;
                if out.json() {
                    out.value("Container", &json!({ "name": name, "deleted": deleted }))?;
                }
            }
        }
        Ok(Exit::Ok)
    }
}

async fn set(
    global: &Global,
    client: &Client,
    name: &str,
    change: RulesChange,
    settings: ContainerSettings,
    labels: &[phoenixmldb_types::Label],
) -> Result<ContainerInfo, CliError> {
    let mut updated = None;
    let mut confirm = global.yes;
    let has_settings = settings != ContainerSettings::default();
    // The rules come first, because only they can still turn out to be invalid.
    if change != RulesChange::default() {
        // A refusal of the settings must leave the rules unchanged too.
        if has_settings && !confirm {
            let checked = client.check_container_settings(name, settings).await;
            confirm = mistakes::confirm_refused(global, name, &checked)?;
            if !confirm {
                checked?;
            }
        }
        let schemas = change.schemas.clone();
        let answer = client.set_rules(name, change).await.map_err(CliError::from);
        updated = Some(with_upload_advice(answer, client, &schemas).await?);
    }
    if has_settings {
        let mut answer = client.update_container_with(name, settings, UpdateOptions { confirm }).await;
        if mistakes::confirm_refused(global, name, &answer)? {
            answer = client.update_container_with(name, settings, UpdateOptions { confirm: true }).await;
        }
        updated = Some(answer?);
    }
    // Last, because a label cannot be taken back.
    if !labels.is_empty() {
        updated = Some(client.add_labels(name, labels.iter().map(ToString::to_string).collect()).await?);
    }
    updated.ok_or_else(|| CliError::usage("no setting was given").next("phoenixmldb-cluster container set --help"))
}

fn print_rules(out: &Out, rules: &ContainerRules) -> Result<(), CliError> {
    let mode = match rules.validation_mode() {
        ValidationMode::Unspecified => None,
        ValidationMode::Strict => Some("strict"),
        ValidationMode::Warn => Some("warn"),
    };
    let ignored = rules.ignored_checks.as_ref().map(|checks| checks.names.join(", "));
    let is_dtd = rules.xml_schema.as_ref().is_some_and(|uri| uri.to_ascii_lowercase().ends_with(".dtd"));
    for (label, value) in [
        (if is_dtd { "DTD" } else { "XML Schema" }, rules.xml_schema.as_deref()),
        ("JSON Schema", rules.json_schema.as_deref()),
        ("Schematron", rules.schematron.as_deref()),
        ("Schematron phase", rules.schematron_phase.as_deref()),
        ("Ignored checks", ignored.as_deref()),
        ("Validation", mode),
    ] {
        value.map_or(Ok(()), |value| out.line(&format!("{label}: {value}")))?;
    }
    rules.namespaces.iter().try_for_each(|(prefix, uri)| out.line(&format!("Namespace: {prefix}={uri}")))
}

/// The statistics of a container. They take a scan, which can time out where counting does not, so their absence is
/// only noted.
async fn statistics(out: &Out, client: &Client, name: &str, per_shard: bool) -> GetContainerResponse {
    client.get_container_statistics(name, per_shard).await.unwrap_or_else(|error| {
        let is_denied = error.code() == Some(phoenixmldb_client::Code::PermissionDenied);
        let advice = if is_denied { "" } else { "; a large container needs a longer --timeout" };
        out.note(&format!("note: statistics are unavailable: {error}{advice}"));
        GetContainerResponse::default()
    })
}

async fn info(out: &Out, client: &Client, name: &str, per_shard: bool) -> Result<(), CliError> {
    let found = client.get_container(name).await?;
    let GetContainerResponse { statistics: total, shards, .. } = statistics(out, client, name, per_shard).await;
    let options = found.options.unwrap_or_default();
    let settings = found.settings.unwrap_or_default();
    let rules = found.rules.unwrap_or_default();
    let is_hidden = found.unfinished_restore.as_ref().is_some_and(|restore| restore.atomic);
    let restore = found.unfinished_restore.map(|restore| restore.backup_time);
    let strip = options.preserve_whitespace == Some(false);
    let path = Some(options.shard_key_path.clone()).filter(|path| !path.is_empty());
    let is_compact = found.placement.is_some_and(|placement| placement.compact);
    if out.json() {
        let mut value = json!({
            "name": found.name,
            "id": found.id,
            "documents": found.documents,
            "bytes": found.bytes,
            "createdMs": found.created_ms,
            "stripWhitespace": strip,
            "shardKeyPath": path,
            "indexes": options.indexes,
            "unfinishedRestore": restore,
        });
        if is_compact {
            value["compact"] = json!(true);
        }
        if !found.colocated.is_empty() {
            value["colocated"] = json!(found.colocated);
        }
        add_labels(&mut value, &found.labels);
        add_settings(&mut value, settings);
        rules.add_to(&mut value);
        if let Some(total) = &total {
            add_figures(&mut value, total);
            if per_shard {
                value["shards"] = shards.iter().map(shard_json).collect();
            }
        }
        return out.value("Container", &value);
    }
    out.text(&format!(
        "Container: {}\nDocuments: {}\nBytes: {}\nWhitespace: {}\nShard key: {}\nIndexes: {}\nCreated: {}\n",
        found.name,
        found.documents,
        found.bytes,
        if strip { "stripped" } else { "preserved" },
        path.map_or_else(|| "none, sharded by name".to_owned(), |path| with_prefixes(&path, &rules.namespaces)),
        if options.indexes.is_empty() {
            "none".to_owned()
        } else {
            with_prefixes(&options.indexes.join(", "), &rules.namespaces)
        },
        time(found.created_ms),
    ))?;
    if is_compact {
        out.line("Placement: compact")?;
    }
    if !found.colocated.is_empty() {
        out.line(&format!("Co-located with: {}", found.colocated.join(", ")))?;
    }
    if !found.labels.is_empty() {
        out.line(&format!("Labels: {}", found.labels.join(", ")))?;
    }
    if let Some(ms) = settings.history_ms {
        out.line(&format!("History: {}", period_text(ms)))?;
    }
    if let Some(ms) = settings.expire_after_ms {
        out.line(&format!("Expire after: {}", period_text(ms)))?;
    }
    print_rules(out, &rules)?;
    if let Some(backup_time) = restore {
        let consequence = if is_hidden { "documents are not available yet" } else { "documents may be missing" };
        out.line(&format!("Restore: unfinished, from the backup of {backup_time}; {consequence}"))?;
    }
    let Some(total) = total else { return Ok(()) };
    out.text(&format!(
        "Modified: {}\nNodes: {}\nStorage bytes: {}\nIndex bytes: {}\nAverage document bytes: {}\n",
        time(total.modified_ms),
        total.nodes,
        total.storage_bytes,
        total.index_bytes,
        total.average_document_bytes,
    ))?;
    if per_shard {
        out.text(&format!("\n{}", shard_table(&shards)))?;
    }
    Ok(())
}

/// RFC 3339 in UTC.
fn time(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| "unknown".to_owned(), |time| format!("{time:.0}"))
}

fn add_labels(value: &mut serde_json::Value, labels: &[String]) {
    if !labels.is_empty() {
        value["labels"] = json!(labels);
    }
}

/// Adds the settings that are on to the JSON form of a container.
pub(crate) fn add_settings(value: &mut serde_json::Value, settings: ContainerSettings) {
    if let Some(ms) = settings.history_ms {
        value["historyMs"] = ms.into();
    }
    if let Some(ms) = settings.expire_after_ms {
        value["expireAfterMs"] = ms.into();
    }
}

fn add_figures(value: &mut serde_json::Value, figures: &ContainerStatistics) {
    value["modifiedMs"] = figures.modified_ms.into();
    value["nodes"] = figures.nodes.into();
    value["storageBytes"] = figures.storage_bytes.into();
    value["indexBytes"] = figures.index_bytes.into();
    value["averageDocumentBytes"] = figures.average_document_bytes.into();
}

fn shard_json(shard: &ContainerShard) -> serde_json::Value {
    let figures = shard.statistics.unwrap_or_default();
    let mut value = json!({ "shard": shard.shard, "documents": figures.documents, "bytes": figures.bytes });
    add_figures(&mut value, &figures);
    value
}

fn shard_table(shards: &[ContainerShard]) -> String {
    let header = ["SHARD", "DOCUMENTS", "BYTES", "NODES", "STORAGE", "INDEX", "AVERAGE", "MODIFIED"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    for shard in shards {
        let figures = shard.statistics.unwrap_or_default();
        let numbers = [
            u64::from(shard.shard),
            figures.documents,
            figures.bytes,
            figures.nodes,
            figures.storage_bytes,
            figures.index_bytes,
            figures.average_document_bytes,
        ];
        rows.push(numbers.iter().map(u64::to_string).chain([time(figures.modified_ms)]).collect());
    }
    table(&rows)
}
