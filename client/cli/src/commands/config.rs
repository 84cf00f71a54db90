//! `config`: the settings of the running cluster.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;
use phoenixmldb_client::admin_v1::ClusterSetting;

/// Show or change cluster settings
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster config show
  phoenixmldb-cluster config set sharding.repairAfter=10min sharding.rebalanceThreshold=20%")]
pub(crate) enum Config {
    /// Show all settings, using the keys of the configuration file
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster config show
  phoenixmldb-cluster config show --json")]
    Show,
    /// Change one or more settings atomically
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster config set sharding.repairAfter=10min sharding.rebalanceThreshold=20%
  phoenixmldb-cluster config set raft.electionTimeout=1-2s raft.heartbeatInterval=200ms

No restart is needed. Changes to the raft section take effect on all nodes
after five seconds.")]
    Set {
        /// Settings to change, using the keys of the configuration file
        #[arg(required = true, value_name = "KEY=VALUE", value_parser = key_and_value)]
        changes: Vec<(String, String)>,
    },
}

fn key_and_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// When the changed settings take effect, if that is not immediately.
fn when_effective(settings: &[ClusterSetting]) -> Option<&'static str> {
    settings
        .iter()
        .filter(|setting| !setting.before.is_empty())
        .any(|setting| setting.key.starts_with("raft."))
        .then_some("changes to the raft section take effect after about five seconds; no restart is needed")
}

impl Command for Config {
    fn aim(&self) -> String {
        match self {
            Self::Show => "show the cluster settings".to_owned(),
            Self::Set { .. } => "change the cluster settings".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let (changes, is_shown) = match self {
            Self::Show => (Vec::new(), true),
            Self::Set { changes } => (changes, false),
        };
        let settings = client.change_settings(changes).await?;
        if out.json() {
            out.value("ClusterSettings", &settings)?;
            return Ok(Exit::Ok);
        }
        let is_told = |one: &&ClusterSetting| is_shown || !one.before.is_empty();
        let row = |one: &ClusterSetting| match one.before.as_str() {
            "" => vec![one.key.clone(), one.value.clone()],
            before => vec![one.key.clone(), format!("{before} -> {}", one.value)],
        };
        let rows: Vec<Vec<String>> = settings.iter().filter(is_told).map(row).collect();
        if rows.is_empty() {
            out.line("no changes")?;
        } else {
            out.text(&table(&rows))?;
        }
        if let Some(note) = when_effective(&settings) {
            out.note(note);
        }
        Ok(Exit::Ok)
    }
}
