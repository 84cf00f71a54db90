//! `locate`: the shard of a document or of a shard key, and the nodes that hold it.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use serde_json::json;

/// Show which shard holds a document or shard key
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster locate orders o1.xml
  phoenixmldb-cluster locate orders --shard-key C123
  phoenixmldb-cluster locate orders o1.xml --json")]
pub(crate) struct Locate {
    /// Container name
    container: String,
    /// Document name
    #[arg(required_unless_present = "shard_key")]
    name: Option<String>,
    /// Shard key, if the container has a shard key path
    #[arg(long, conflicts_with = "name")]
    shard_key: Option<String>,
}

impl Command for Locate {
    fn aim(&self) -> String {
        let what = self.name.as_ref().or(self.shard_key.as_ref());
        format!("locate {}/{}", self.container, what.map_or("", String::as_str))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        global.in_time(self.locate(&global)).await
    }
}

impl Locate {
    async fn locate(&self, global: &Global) -> Result<Exit, CliError> {
        let Self { container, name, shard_key } = self;
        let (out, client) = (global.out()?, global.client()?);
        let found = match (name, shard_key) {
            (Some(name), _) => client.locate(container, name).await?,
            (None, key) => client.locate_key(container, key.as_deref().unwrap_or_default()).await?,
        };
        if found.shard_key_path.is_empty() && shard_key.is_some() {
            let why = format!("container {container} has no shard key path; it is sharded by document name");
            return Err(CliError::usage(why).next(format!("phoenixmldb-cluster locate {container} NAME")));
        }
        // Written like the ranges of shards, so that both can be compared.
        let hash = format!("{:016x}", found.hash);
        if out.json() {
            out.value("Location", &json!({ "hash": hash, "shard": found.shard, "leader": found.leader, "replicas": found.replicas, "epoch": found.epoch, "shardKeyPath": found.shard_key_path }))?;
        } else {
            let leader = if found.leader.is_empty() { "-" } else { &found.leader };
            let replicas = found.replicas.join(", ");
            out.text(&format!(
                "Hash: {hash}\nShard: {}\nLeader: {leader}\nReplicas: {replicas}\nEpoch: {}\n",
                found.shard, found.epoch
            ))?;
        }
        Ok(Exit::Ok)
    }
}
