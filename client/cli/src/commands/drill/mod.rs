//! `drill`: breaks something on a live cluster on purpose, proves that nothing is lost, and mends it. The drills
//! themselves are in `client/drill`.

mod ls;
mod reach;
mod reports;
mod run;

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::duration;
use clap::builder::PossibleValuesParser;
use phoenixmldb_drills::DRILLS;
use reach::Reach;
use reports::Reports;
use std::path::PathBuf;
use std::time::Duration;

/// Stands for all drills that can run.
const ALL: &str = "all";

/// Inject a fault and verify that the cluster recovers
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster drill ls
  phoenixmldb-cluster drill run failover
  phoenixmldb-cluster drill report")]
pub(crate) struct Drill {
    #[command(subcommand)]
    what: What,
}

#[derive(clap::Subcommand)]
enum What {
    /// List the drills, the fault each injects, and whether it can run here
    #[command(
        alias = "list",
        after_help = "\
Examples:
  phoenixmldb-cluster drill ls
  phoenixmldb-cluster drill ls --data /data/node1 /data/node2"
    )]
    Ls {
        #[command(flatten)]
        reach: Reach,
    },
    /// Run a drill
    ///
    /// Exits with status 0 only if no write was lost, no read was stale and the cluster is healthy again.
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster drill run failover --data /data/node1
  phoenixmldb-cluster drill run leadership --yes
  phoenixmldb-cluster drill run all --yes --reports reports")]
    Run {
        /// Drill name, or all to run every available drill in sequence
        #[arg(value_parser = PossibleValuesParser::new(DRILLS.iter().map(|row| row.name).chain([ALL])))]
        drill: String,
        #[command(flatten)]
        reach: Reach,
        #[command(flatten)]
        reports: Reports,
        /// Maximum duration of the fault; the drill then reverts it and exits
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
        limit: Duration,
    },
    /// Show the report of the last drill
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster drill report
  phoenixmldb-cluster drill report --json")]
    Report {
        /// Report file [default: the latest report]
        file: Option<PathBuf>,
        #[command(flatten)]
        reports: Reports,
    },
}

impl Command for Drill {
    fn aim(&self) -> String {
        match &self.what {
            What::Ls { .. } => "list the drills".to_owned(),
            What::Run { drill, .. } if drill == ALL => "run the drills".to_owned(),
            What::Run { drill, .. } => format!("run the drill {drill}"),
            What::Report { .. } => "show the report".to_owned(),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        match self.what {
            What::Ls { reach } => ls::run(&global, &reach).await,
            What::Run { drill, reach, reports, limit } => run::run(&global, &drill, &reach, &reports, limit).await,
            What::Report { file, reports } => reports.show(&global.out()?, file),
        }
    }
}
