//! `finalize`: ends an upgrade that nodes are holding.

use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;

/// Finalize a held upgrade, which enables new features and rules out a rollback
///
/// Needed only if nodes run with PHOENIXMLDB_HOLD_GENERATION=true. No restart is necessary, and the next upgrade is held
/// again.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster finalize
  phoenixmldb-cluster finalize --yes")]
pub(crate) struct Finalize {}

impl Command for Finalize {
    fn aim(&self) -> String {
        "finalize the upgrade".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let client = global.client()?;
        let cluster = snapshot(&client).await?;
        if !cluster.quorum {
            let error = CliError::new(Exit::Unhealthy, "no control leader is reachable");
            return Err(error.next("phoenixmldb-cluster status"));
        }
        if cluster.upgrade.is_some_and(|upgrade| upgrade.generation < upgrade.target_generation) {
            global.confirm("cluster", &cluster.cluster_id, "rules out a rollback to the previous version")?;
        }
        let result = client.finalize_upgrade().await?;
        if out.json() {
            out.value("UpgradeFinalization", &result)?;
        } else if result.finalized {
            out.line(&format!("the upgrade is finalized at generation {}", result.generation))?;
        } else {
            out.line(&format!("nothing to finalize: the cluster is at generation {}", result.generation))?;
        }
        Ok(Exit::Ok)
    }
}
