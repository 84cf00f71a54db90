//! `phoenixmldb-tui`: the dashboard as a program of its own; `phoenixmldb-cluster dashboard` is the same with contexts.

use clap::{CommandFactory, FromArgMatches, Parser};
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_tui::{Options, Start, Surroundings, TuiError};
use phoenixmldb_types::clock::SystemClock;
use phoenixmldb_types::shell;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

/// Terminal dashboard for a PhoenixmlDb cluster.
#[derive(Parser, Debug)]
#[command(name = "phoenixmldb-tui", version = phoenixmldb_usage::version())]
struct Cli {
    /// Client addresses of one or more nodes, as host:port
    #[arg(short, long, value_delimiter = ',', env = "PHOENIXMLDB_ENDPOINTS", default_value = "127.0.0.1:5432")]
    endpoint: Vec<String>,
    /// A connection string, for a cluster that wants encryption or a login. Only a variable: other users of the machine can read
    /// the command line.
    #[arg(long = "connection-variable", hide = true, env = "PHOENIXMLDB_CONNECTION", hide_env_values = true)]
    connection: Option<ClusterClientOptions>,
    #[command(flatten)]
    options: Options,
}

async fn run(cli: Cli) -> Result<(), TuiError> {
    let open = || ClusterClientOptions { nodes: cli.endpoint.clone(), ..ClusterClientOptions::default() };
    let options = cli.connection.unwrap_or_else(open);
    let program = format!("phoenixmldb-cluster {}", shell::option("--endpoint", options.nodes.join(",")));
    let client = Client::new(options)?;
    let surroundings = Surroundings::detect();
    let start = Start { client, options: cli.options, surroundings, program, clock: Arc::new(SystemClock) };
    phoenixmldb_tui::run(start, &mut std::io::stdout()).await
}

fn main() -> ExitCode {
    let matches = phoenixmldb_usage::parse_args(Cli::command());
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let done =
        tokio::runtime::Runtime::new().map_err(TuiError::Terminal).and_then(|runtime| runtime.block_on(run(cli)));
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let text = phoenixmldb_usage::error_text("show the dashboard", &error.to_string(), error.next());
            // If standard error cannot be written, there is nowhere to report that.
            drop(std::io::stderr().lock().write_all(text.as_bytes()));
            ExitCode::FAILURE
        }
    }
}
