//! `dashboard`: the terminal dashboard, of the cluster that the other commands talk to.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_tui::{Options, Start, Surroundings, TuiError};
use phoenixmldb_types::clock::SystemClock;
use phoenixmldb_types::shell;
use std::sync::Arc;

/// Open the live terminal dashboard
///
/// The dashboard shows nodes, shards, load and events. Alias: top.
#[derive(clap::Parser)]
#[command(
    alias = "top",
    after_help = "\
Examples:
  phoenixmldb-cluster dashboard
  phoenixmldb-cluster top --screen shards --interval 5s
  phoenixmldb-cluster dashboard --once --width 100
  phoenixmldb-cluster dashboard --json --watch"
)]
pub(crate) struct Dashboard {
    #[command(flatten)]
    options: Options,
}

impl Command for Dashboard {
    fn aim(&self) -> String {
        "show the dashboard".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let mut options = self.options;
        options.json |= out.json() && !options.once;
        // The dashboard names commands to type. They have to reach the same cluster.
        let program = if global.endpoint.is_empty() {
            format!("phoenixmldb-cluster{}", global.tls.words())
        } else {
            format!(
                "phoenixmldb-cluster {}{}",
                shell::option("--endpoint", global.endpoint.join(",")),
                global.tls.words()
            )
        };
        let (surroundings, clock) = (Surroundings::detect(), Arc::new(SystemClock));
        let start = Start { client, options, surroundings, program, clock };
        match phoenixmldb_tui::run(start, &mut std::io::stdout()).await {
            Ok(()) => Ok(Exit::Ok),
            Err(TuiError::Client(error)) => Err(error.into()),
            Err(error) => Err(CliError::new(Exit::Failed, error.to_string()).next(error.next())),
        }
    }
}
