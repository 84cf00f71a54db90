//! `index`: adds indexes to a container, and lists, rebuilds and removes them.

use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::{CliError, with_index_advice};
use crate::exit::Exit;
use crate::global::Global;
use crate::hints::tell_empty_indexes;
use crate::output::{Out, printable};
use crate::table::table;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, OperationView};
use phoenixmldb_client::v1::IndexInfo;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_status::operations::line;
use phoenixmldb_types::IndexScope;
use phoenixmldb_types::declared_index::BUILD_CANCELED;
use phoenixmldb_types::migrations::OUTDATED;
use phoenixmldb_types::{
    ContainerName, IndexDefinition, IndexPath, KeyName, NameError, Namespaces, shell, with_prefixes,
};
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// Create, list, rebuild or drop indexes
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster index create orders total
  phoenixmldb-cluster index ls orders")]
pub(crate) enum Index {
    /// Create an index online and wait for the build to finish
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster index create orders total
  phoenixmldb-cluster index create orders 'recent: (customer, date as dateTime)'
  phoenixmldb-cluster index create chunks 'embedding as vector(384)'
  phoenixmldb-cluster index create users /map/email --unique")]
    Create {
        /// Container name
        container: String,
        /// Index definition: element names (total), attribute names (@status) or metadata(KEY); see
        /// docs/develop/indexes.md for the full syntax
        #[arg(value_parser = printable)]
        definition: String,
        /// Also keep a directory of the values, so that a lookup asks only the shards that have its value
        #[arg(long)]
        global: bool,
        /// Reject a document that has the same value as another; implies --global
        #[arg(long)]
        unique: bool,
        /// Succeed if an index with the same definition already exists
        #[arg(long)]
        if_not_exists: bool,
        /// Do not wait for the build to finish
        #[arg(long)]
        no_wait: bool,
    },
    /// Drop an index
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster index drop orders total
  phoenixmldb-cluster index drop orders total --if-exists")]
    Drop {
        /// Container name
        container: String,
        /// Index name, as shown by `index ls`
        name: String,
        /// Succeed if the index does not exist
        #[arg(long)]
        if_exists: bool,
    },
    /// List the indexes of a container
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster index ls orders
  phoenixmldb-cluster index ls orders --json")]
    Ls {
        /// Container name
        container: String,
    },
    /// Rebuild one or all indexes of a container, or resume a canceled build
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster index rebuild orders
  phoenixmldb-cluster index rebuild orders total --no-wait")]
    Rebuild {
        /// Container name
        container: String,
        /// Index name, as shown by `index ls` [default: all indexes of the container]
        name: Option<String>,
        /// Rebuild the columns of the container instead, in the background
        #[arg(long, conflicts_with = "name")]
        columns: bool,
        /// Do not wait for the build to finish
        #[arg(long)]
        no_wait: bool,
    },
}

impl Command for Index {
    fn aim(&self) -> String {
        match self {
            Self::Create { container, definition, .. } => format!("create index {definition} on {container}"),
            Self::Drop { container, name, .. } => format!("drop index {name} on {container}"),
            Self::Ls { container } => format!("list the indexes of {container}"),
            Self::Rebuild { container, columns: true, .. } => format!("rebuild the columns of {container}"),
            Self::Rebuild { container, name, .. } => match name {
                Some(name) => format!("rebuild index {name} on {container}"),
                None => format!("rebuild the indexes of {container}"),
            },
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self {
            Self::Create { container, definition, global: is_global, unique, if_not_exists, no_wait } => {
                let scope = match (unique, is_global) {
                    (true, _) => IndexScope::Unique,
                    (false, true) => IndexScope::Global,
                    (false, false) => IndexScope::Local,
                };
                let (values, written_scope) = IndexScope::split_off(&definition);
                let definition = format!("{values}{}", scope.max(written_scope).suffix());
                let named = Box::pin(as_named_index(&client, &container, &definition)).await;
                let definition = named.unwrap_or(definition);
                let answer = client.create_index(&container, &definition, if_not_exists).await;
                let answer = answer.map_err(|error| with_index_advice(error, &[definition]))?;
                let index = Vec::from_iter(answer.index);
                let exit = finish(&out, &client, &container, index.clone(), no_wait, global.timeout).await?;
                Box::pin(tell_empty_indexes(&out, &client, &container, &index)).await;
                Ok(exit)
            }
            Self::Drop { container, name, if_exists } => {
                let name = stored_name(&client, &container, name).await;
                let dropped = client.drop_index(&container, &name, if_exists).await?;
                if out.json() {
                    out.value("Index", &json!({ "container": container, "name": name, "dropped": dropped }))?;
                }
                Ok(Exit::Ok)
            }
            Self::Ls { container } => {
                let indexes = match client.list_all_indexes(&container, true).await {
                    Err(error) if error.code() == Some(Code::NoQuorum) => {
                        return list(&out, &client, &container, &client.list_all_indexes(&container, false).await?)
                            .await;
                    }
                    counted => counted?,
                };
                let exit = list(&out, &client, &container, &indexes).await?;
                Box::pin(tell_empty_indexes(&out, &client, &container, &indexes)).await;
                Ok(exit)
            }
            Self::Rebuild { container, columns: true, .. } => {
                client.rebuild_columns(&container).await?;
                if out.json() {
                    out.value("Columns", &json!({ "container": container, "state": "building" }))?;
                } else {
                    out.line(&format!("the columns of {container} are being rebuilt in the background"))?;
                }
                Ok(Exit::Ok)
            }
            Self::Rebuild { container, name, no_wait, .. } => {
                let name = match name {
                    Some(name) => Some(stored_name(&client, &container, name).await),
                    None => None,
                };
                let indexes = client.rebuild_indexes(&container, name.as_deref()).await?;
                finish(&out, &client, &container, indexes, no_wait, global.timeout).await
            }
        }
    }
}

/// The prefixes of a container. Without them, paths are only longer, so a failure is ignored.
async fn namespaces(client: &Client, container: &str) -> Namespaces {
    let containers = client.list_containers(false).await.unwrap_or_default();
    let rules = containers.into_iter().find(|known| known.name == container).and_then(|known| known.rules);
    rules.unwrap_or_default().namespaces
}

/// The prefixes with which to show some indexes.
async fn namespaces_for(client: &Client, container: &str, indexes: &[IndexInfo]) -> Namespaces {
    let has_uris = indexes.iter().any(|index| index.definition.contains("Q{"));
    if has_uris { namespaces(client, container).await } else { Namespaces::new() }
}

/// An index that is named after its paths has namespace URIs in its name, but `index ls` shows prefixes. The server expands those
/// of a single path, but not those of a compound index, such as `a:x+a:y`.
async fn stored_name(client: &Client, container: &str, shown: String) -> String {
    if !(shown.contains(':') && shown.contains('+')) {
        return shown;
    }
    let indexes = client.list_all_indexes(container, false).await.unwrap_or_default();
    let bound = namespaces_for(client, container, &indexes).await;
    indexes.into_iter().map(|index| index.name).find(|name| with_prefixes(name, &bound) == shown).unwrap_or(shown)
}

/// `prices:total` may be the index `prices` on `total`, or a prefixed name, which needs a bound prefix. Returns the
/// former in its standard spelling if the container shows that it is meant: it has that index already, or has such
/// elements and none of them is in a namespace.
async fn as_named_index(client: &Client, container: &str, text: &str) -> Option<String> {
    let Err(NameError::IndexPrefix { prefix, .. }) = IndexDefinition::parse(text) else { return None };
    let named = IndexDefinition::parse(&text.replacen(':', ": ", 1)).ok().filter(|named| named.name() == prefix)?;
    if namespaces(client, container).await.contains_key(&prefix) {
        return None;
    }
    let standard = named.to_string();
    if client.list_indexes(container).await.ok()?.iter().any(|index| index.definition == standard) {
        return Some(standard);
    }
    let IndexPath::Nodes { parents, node, .. } = named.paths().first()? else { return None };
    let KeyName { local, .. } = parents.first().unwrap_or(&node.name);
    // None of these names can contain a quote.
    let container = ContainerName::parse(container).ok()?;
    let query = format!(
        "exists(collection('{container}')//{local}) and \
         empty(collection('{container}')//*:{local}[namespace-uri() != ''])"
    );
    let found = client.query(&query).await.ok()?;
    found.items.first().is_some_and(|item| item.text == "true").then_some(standard)
}

fn value(index: &IndexInfo) -> serde_json::Value {
    let IndexInfo { name, definition, state, version, unfit, unspecific, automatic, failure, outdated, enforced } =
        index;
    let mut value = json!({ "name": name, "definition": definition, "state": state, "version": version });
    for (key, flag) in [("automatic", automatic), ("outdated", outdated), ("enforced", enforced)] {
        if *flag {
            value[key] = json!(true);
        }
    }
    if !failure.is_empty() {
        value["failure"] = json!(failure);
    }
    for (key, count) in [("unfit", unfit), ("unspecific", unspecific)] {
        if let (Some(count), Some(fields)) = (count, value.as_object_mut()) {
            fields.insert(key.to_owned(), json!(count));
        }
    }
    value
}

async fn list(out: &Out, client: &Client, container: &str, indexes: &[IndexInfo]) -> Result<Exit, CliError> {
    if out.json() {
        out.value("IndexList", &indexes.iter().map(value).collect::<Vec<_>>())?;
    } else if indexes.is_empty() {
        out.line("no indexes")?;
    } else {
        let bound = namespaces_for(client, container, indexes).await;
        let head = ["NAME", "STATE", "UNFIT", "DEFINITION"].map(str::to_owned).to_vec();
        let count = |count: Option<u64>| count.map_or_else(|| "-".to_owned(), |count| count.to_string());
        let row = |index: &IndexInfo| {
            let paths = index.definition.strip_prefix(&format!("{}: ", index.name)).unwrap_or(&index.definition);
            let mark = if index.automatic { " (automatic)" } else { "" };
            let state = if index.outdated && index.state == "complete" { "outdated" } else { &index.state };
            let [name, paths] = [index.name.as_str(), paths].map(|stored| with_prefixes(stored, &bound));
            vec![name, state.to_owned(), count(index.unfit), format!("{paths}{mark}")]
        };
        out.text(&table(&[head].into_iter().chain(indexes.iter().map(row)).collect::<Vec<_>>()))?;
        for IndexInfo { name, failure, enforced, .. } in indexes.iter().filter(|index| !index.failure.is_empty()) {
            let status = if *enforced { "still rejects new duplicates" } else { "is only a local index" };
            out.note(&format!("note: {name} has failed, and {status}: {failure}"));
            out.note(&correct_and_rebuild(container, name));
        }
        for IndexInfo { name, .. } in indexes.iter().filter(|index| index.outdated) {
            out.note(&format!("note: queries do not use {name}, which is {OUTDATED}"));
        }
    }
    Ok(Exit::Ok)
}

fn correct_and_rebuild(container: &str, index: &str) -> String {
    format!("correct the documents, and run: phoenixmldb-cluster index rebuild {}", shell::operands([container, index]))
}

/// `None` unless the build of the index has failed or was canceled.
pub(super) fn build_error(container: &str, index: &IndexInfo) -> Option<CliError> {
    match index.state.as_str() {
        "cancelled" => {
            let next = format!("phoenixmldb-cluster index rebuild {container}");
            Some(CliError::new(Exit::Failed, "the index build was canceled").next(next))
        }
        "failed" => {
            let remains = if index.enforced { "still rejects new duplicates" } else { "remains as a local one" };
            let next = format!("the index {remains}; {}", correct_and_rebuild(container, &index.name));
            Some(CliError::new(Exit::Failed, index.failure.clone()).next(next))
        }
        _ => None,
    }
}

/// Waits for indexes unless `no_wait` is set, and tells how they are.
async fn finish(
    out: &Out,
    client: &Client,
    container: &str,
    mut indexes: Vec<IndexInfo>,
    no_wait: bool,
    limit: Duration,
) -> Result<Exit, CliError> {
    if !no_wait {
        wait(out, client, container, &mut indexes, limit).await?;
    }
    if out.json() {
        out.value("IndexList", &indexes.iter().map(value).collect::<Vec<_>>())?;
        return Ok(Exit::Ok);
    }
    let bound = namespaces_for(client, container, &indexes).await;
    for IndexInfo { name, state, .. } in &indexes {
        let name = with_prefixes(name, &bound);
        match state.as_str() {
            "complete" => out.line(&format!("index {name} of {container} is complete"))?,
            _ => out.line(&format!("index {name} of {container} is {state}; see: phoenixmldb-cluster ops ls"))?,
        }
    }
    Ok(Exit::Ok)
}

/// Returns when all these indexes are complete. Error: one was dropped or cancelled or has failed, or nothing has changed for as long as
/// `limit`.
async fn wait(
    out: &Out,
    client: &Client,
    container: &str,
    indexes: &mut [IndexInfo],
    limit: Duration,
) -> Result<(), CliError> {
    let id = format!("index-{container}");
    let (mut deadline, mut last) = (Instant::now() + limit, String::new());
    while let Some(open) = indexes.iter_mut().find(|index| index.state != "complete") {
        let cluster = snapshot(client).await.ok();
        // Automatic indexes have no operation.
        let is_resumed = !open.automatic && cluster.as_ref().is_some_and(|cluster| denies_cancellation(cluster, &id));
        let operation = cluster.and_then(|cluster| cluster.operations.into_iter().find(|one| one.id == id));
        // Without its age, which always changes.
        let text = operation.map(|one| line(&OperationView { since_ms: 0, ..one }, 0));
        if let Some(text) = text.filter(|text| *text != last) {
            out.note(&text);
            (deadline, last) = (Instant::now() + limit, text);
        }
        let known = client.list_all_indexes(container, false).await?;
        // A node whose map is older lists what there was before.
        if let Some(known) = known.into_iter().find(|known| known.name == open.name && known.version >= open.version) {
            if let Some(error) = build_error(container, &known).filter(|_| known.state == "failed" || !is_resumed) {
                return Err(error);
            }
            open.clone_from(&known);
        }
        if open.state == "complete" {
            continue;
        }
        if Instant::now() + POLL >= deadline {
            let why = format!("no progress for {} s; {last}", limit.as_secs());
            let next = format!("the build continues in the background: phoenixmldb-cluster ops wait {id}");
            return Err(CliError::new(Exit::Timeout, why).next(next));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Whether the control leader knows that the build is not canceled. A resumed build keeps its version, so the listing of
/// a node with an older map cannot be told from a new cancellation.
fn denies_cancellation(cluster: &ClusterSnapshot, id: &str) -> bool {
    cluster.quorum && !cluster.operations.iter().any(|one| one.id == id && one.waits_for.starts_with(BUILD_CANCELED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_control_leader_can_overrule_a_listed_cancellation() {
        let denies = |quorum, id: &str, waits_for: &str| {
            let operation = OperationView { id: id.into(), waits_for: waits_for.into(), ..OperationView::default() };
            let cluster = ClusterSnapshot { quorum, operations: vec![operation], ..ClusterSnapshot::default() };
            denies_cancellation(&cluster, "index-orders")
        };
        assert!(denies(true, "index-orders", ""));
        assert!(denies(true, "index-other", BUILD_CANCELED));
        assert!(!denies(true, "index-orders", BUILD_CANCELED));
        assert!(!denies(false, "index-orders", ""));
    }
}
