//! `shards`: all shards, or one.

use crate::cluster::{current_snapshot, shard_table};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::admin_v1::ShardView;

/// List shards, or show one shard
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster shards
  phoenixmldb-cluster shards 7 --json")]
pub(crate) struct Shards {
    /// Shard number
    shard: Option<u32>,
}

impl Command for Shards {
    fn aim(&self) -> String {
        "list shards".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let cluster = current_snapshot(&client).await?;
        let is_shown = |shard: &&ShardView| self.shard.is_none_or(|only| only == shard.id);
        let shown: Vec<&ShardView> = cluster.shards.iter().filter(is_shown).collect();
        if let Some(only) = self.shard
            && shown.is_empty()
        {
            let what = match cluster.shards.iter().any(|shard| shard.id > only) {
                true => format!("shard {only} does not exist: its number belongs to a past or unfinished split"),
                false => format!("shard {only} does not exist; the shard count is {}", cluster.shards.len()),
            };
            return Err(CliError::usage(what).next("phoenixmldb-cluster shards"));
        }
        if out.json() {
            out.value("ShardList", &shown)?
        } else {
            out.text(&shard_table(&out, shown))?
        }
        Ok(Exit::Ok)
    }
}
