//! `check`: whether all copies of each shard hold the same.

use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;
use phoenixmldb_client::admin_v1::ShardCheck;

/// Verify that the replicas of each shard are identical
///
/// --timeout applies to each shard separately.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster check --shards
  phoenixmldb-cluster check 7 --timeout 5m --json")]
pub(crate) struct Check {
    /// Compare shard replicas; this is the default and the only check
    #[arg(long, default_value_t = true)]
    #[allow(dead_code)] // it is always true
    shards: bool,
    /// Shard numbers [default: all]
    #[arg(value_name = "SHARD")]
    only: Vec<u32>,
}

impl Command for Check {
    fn aim(&self) -> String {
        "compare the replicas".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let shards = match self.only.is_empty() {
            true => snapshot(&client).await?.shards.iter().map(|shard| shard.id).collect(),
            false => self.only,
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
        let differ = checked.iter().any(|shard| !shard.difference.is_empty());
        Ok(match checked.iter().all(|shard| shard.equal) {
            true => Exit::Ok,
            false if differ => Exit::Failed,
            // Some copies did not answer, and those that did are equal.
            false => Exit::Unhealthy,
        })
    }
}

fn row(shard: &ShardCheck) -> Vec<String> {
    let first = shard.replicas.first();
    let copies = shard.replicas.iter().map(|copy| match copy.problem.as_str() {
        "" => format!("{}: {} at {}", copy.node, copy.hash, copy.applied_index),
        problem => format!("{}: {problem}", copy.node),
    });
    vec![
        shard.shard.to_string(),
        match (shard.equal, shard.difference.is_empty()) {
            (true, _) => format!("{} equal", shard.replicas.len()),
            (false, false) => "DIFFERENT".to_owned(),
            (false, true) => "not compared".to_owned(),
        },
        shard.applied_index.to_string(),
        first.map_or(0, |copy| copy.keys).to_string(),
        if shard.equal {
            first.map(|copy| copy.hash.clone()).unwrap_or_default()
        } else {
            copies.collect::<Vec<_>>().join("; ")
        },
    ]
}
