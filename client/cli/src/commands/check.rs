//! `check`: whether all replicas of each shard hold the same, and name directories agree with their documents.

use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::admin_v1::ShardCheck;
use phoenixmldb_client::v1::{CheckDirectoryRequest, RepairDirectoryRequest};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_types::{IndexDefinition, IndexScope};

/// Verify that the replicas of each shard are identical
///
/// Without shard numbers, it also compares global indexes, and the name directories of containers that have a shard key, with their documents.
/// --timeout applies to each shard separately.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster check --shards
  phoenixmldb-cluster check 7 --timeout 5m --json")]
pub(crate) struct Check {
    /// Compare shard replicas; this is the default
    #[arg(long, default_value_t = true)]
    #[allow(dead_code)] // it is always true
    shards: bool,
    /// Shard numbers [default: all]
    #[arg(value_name = "SHARD")]
    only: Vec<u32>,
    /// Repair the name directories and global indexes first
    #[arg(long, conflicts_with = "only")]
    repair: bool,
}

impl Command for Check {
    fn aim(&self) -> String {
        "compare the replicas".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let shards = match self.only.is_empty() {
            true => snapshot(&client).await?.shards.iter().map(|shard| shard.id).collect(),
            false => self.only.clone(),
        };
        let mut checked = Vec::new();
        // One call for each shard: a large shard does not use up the time of the next one.
        for shard in shards {
            checked.extend(client.check_shards(vec![shard]).await?);
        }
        if out.json() {
            out.value("ShardCheckList", &checked)?;
        } else {
            let head = ["SHARD", "REPLICAS", "INDEX", "KEYS", "HASH"].map(str::to_owned).to_vec();
            out.text(&table(&std::iter::once(head).chain(checked.iter().map(row)).collect::<Vec<_>>()))?;
        }
        let directories = match self.only.is_empty() {
            true => check_directories(&out, &client, self.repair).await,
            false => Exit::Ok,
        };
        let differ = checked.iter().any(|shard| !shard.difference.is_empty());
        Ok(match checked.iter().all(|shard| shard.equal) {
            true => directories,
            false if differ || directories == Exit::Failed => Exit::Failed,
            // Some replicas did not answer, and those that did are equal.
            false => Exit::Unhealthy,
        })
    }
}

async fn check_directories(out: &Out, client: &Client, repair: bool) -> Exit {
    let containers = match client.list_containers(false).await {
        Ok(containers) => containers,
        Err(error) => return unchecked(out, "the containers", &error, repair),
    };
    let mut exit = Exit::Ok;
    let is_global =
        |index: &String| IndexDefinition::parse(index).is_ok_and(|index| index.scope() != IndexScope::Local);
    for container in &containers {
        let Some(options) = &container.options else { continue };
        let subject = match (options.shard_key_path.is_empty(), options.indexes.iter().any(is_global)) {
            (true, false) => continue,
            (false, false) => "the name directory",
            (true, true) => "a global index",
            (false, true) => "the name directory or a global index",
        };
        match check_directory(out, client, &container.name, subject, repair).await {
            Ok(true) => {}
            Ok(false) => exit = Exit::Failed,
            Err(error) if exit == Exit::Ok => exit = unchecked(out, &container.name, &error, repair),
            Err(error) => _ = unchecked(out, &container.name, &error, repair),
        }
    }
    exit
}

/// Users who may not read a container can still compare replicas.
fn unchecked(out: &Out, what: &str, error: &ClientError, repair: bool) -> Exit {
    out.note(&format!("the directories of {what} were not checked: {error}"));
    match error.code() {
        Some(Code::PermissionDenied | Code::ContainerNotFound | Code::Standby) if !repair => Exit::Ok,
        _ => Exit::Unhealthy,
    }
}

/// Returns whether the directory agrees with the documents.
async fn check_directory(
    out: &Out,
    client: &Client,
    container: &str,
    subject: &str,
    repair: bool,
) -> Result<bool, ClientError> {
    let mut token = repair.then(String::new);
    while let Some(page_token) = token {
        let request = RepairDirectoryRequest { container: container.to_owned(), shards: Vec::new(), page_token };
        token = Some(client.repair_directory(request).await?.next_page_token).filter(|next| !next.is_empty());
    }
    let mut count = 0;
    let mut first = None;
    let mut token = Some(String::new());
    while let Some(page_token) = token {
        let page =
            client.check_directory(CheckDirectoryRequest { container: container.to_owned(), page_token }).await?;
        count += page.inconsistent_names.len();
        first = first.or(page.inconsistent_names.into_iter().next());
        token = Some(page.next_page_token).filter(|next| !next.is_empty());
    }
    if let Some(first) = first {
        let names = phoenixmldb_status::format::plural(count, "name");
        out.note(&format!(
            "{subject} of {container} disagrees with its documents in {names}, such as {first}; next: \
             phoenixmldb-cluster check --repair"
        ));
    }
    Ok(count == 0)
}

fn row(shard: &ShardCheck) -> Vec<String> {
    let first = shard.replicas.first();
    let replicas = shard.replicas.iter().map(|replica| match replica.problem.as_str() {
        "" => format!("{}: {} at {}", replica.node, replica.hash, replica.applied_index),
        problem => format!("{}: {problem}", replica.node),
    });
    vec![
        shard.shard.to_string(),
        match (shard.equal, shard.difference.is_empty()) {
            (true, _) => format!("{} equal", shard.replicas.len()),
            (false, false) => "DIFFERENT".to_owned(),
            (false, true) => "not compared".to_owned(),
        },
        shard.applied_index.to_string(),
        first.map_or(0, |replica| replica.keys).to_string(),
        if shard.equal {
            first.map(|replica| replica.hash.clone()).unwrap_or_default()
        } else {
            replicas.collect::<Vec<_>>().join("; ")
        },
    ]
}
