//! `ls`: lists the documents of a container, or all containers.

use crate::command::Command;
use crate::commands::get::with_media_type;
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, Stdout};
use crate::table::table;
use crate::values::moment;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::{Client, ClientError, Code};
use serde_json::json;

/// List documents or containers
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster ls
  phoenixmldb-cluster ls orders
  phoenixmldb-cluster ls orders 2026/ --json")]
pub(crate) struct Ls {
    /// Container name; omit it to list all containers
    container: Option<String>,
    /// List only documents whose names start with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// Read consistency
    #[arg(long, value_enum, default_value = "auto")]
    consistency: Reads,
    /// List as of a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment, requires = "container")]
    at: Option<u64>,
}

impl Command for Ls {
    fn aim(&self) -> String {
        match &self.container {
            Some(container) => format!("list {container}"),
            None => "list containers".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let Some(container) = self.container else { return list_containers(&out, &client, self.consistency).await };
        check_clocks(&client, self.at).await?;
        let (prefix, consistency, at_timestamp) = (self.prefix, self.consistency.into(), self.at);
        let options = ListOptions { prefix, consistency, at_timestamp, ..ListOptions::default() };
        list_documents(&out, &client, &container, options).await
    }
}

/// Prints each page as it arrives, a line for each document. With `--json` a line is an object.
pub(crate) async fn list_documents(
    out: &Out,
    client: &Client,
    container: &str,
    mut options: ListOptions,
) -> Result<Exit, CliError> {
    loop {
        let page = client.list_documents_with(container, options.clone()).await?;
        for info in &page.documents {
            if out.json() {
                out.value(
                    "Document",
                    &with_media_type(json!({ "container": info.container, "name": info.name, "version": info.version.to_string(), "shard": info.shard, "bytes": info.bytes }), info),
                )?;
            } else {
                out.line(&info.name)?;
            }
        }
        if options.page_token.is_empty() {
            tell_age(&page.read.unwrap_or_default());
        }
        if page.next_page_token.is_empty() || !Stdout::has_reader() {
            return Ok(Exit::Ok);
        }
        options.page_token = page.next_page_token;
    }
}

/// Prints all containers. Only leaders of shards can count documents: without a quorum there are names and no counts.
pub(crate) async fn list_containers(out: &Out, client: &Client, consistency: Reads) -> Result<Exit, CliError> {
    let counted = if consistency == Reads::Stale { None } else { Some(client.list_containers(true).await) };
    let (containers, is_counted) = match counted {
        Some(Err(error)) if consistency == Reads::Auto && lacks_quorum(&error) => {
            out.note(&format!("counts are unavailable: {error}"));
            (client.list_containers(false).await?, false)
        }
        Some(counted) => (counted?, true),
        None => (client.list_containers(false).await?, false),
    };
    let mut head = vec!["CONTAINER", "DOCUMENTS", "BYTES"];
    if out.wide() {
        head.push("ID");
    }
    let mut rows = vec![head.into_iter().map(str::to_owned).collect::<Vec<_>>()];
    let mut values = Vec::new();
    for c in containers {
        let (documents, bytes) = (is_counted.then_some(c.documents), is_counted.then_some(c.bytes));
        values.push(json!({ "name": c.name, "id": c.id, "documents": documents, "bytes": bytes }));
        let shown = |count: Option<u64>| count.map_or_else(|| "-".to_owned(), |count| count.to_string());
        let mut row = vec![c.name, shown(documents), shown(bytes)];
        if out.wide() {
            row.push(c.id.to_string());
        }
        rows.push(row);
    }
    if out.json() {
        out.value("ContainerList", &values)?
    } else {
        out.text(&table(&rows))?
    }
    Ok(Exit::Ok)
}

/// Whether the leaders of shards cannot be reached.
fn lacks_quorum(error: &ClientError) -> bool {
    matches!(error.code(), Some(Code::NoQuorum | Code::ShardUnavailable | Code::ClockUnavailable))
}
