//! `shell`: runs queries and transactions that are typed at a terminal or piped in.
//!
//! ```text
//!  terminal (input, history, completion)  ─┐
//!                                          ├─► statements ─► session ─► query::remote
//!  script (standard input) ────────────────┘
//! ```

mod commands;
mod completion;
mod history;
mod input;
mod limits;
mod script;
mod session;
mod statements;
mod terminal;
mod transaction;

use crate::command::Command;
use crate::commands::txn::Isolation;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::printable;
use session::{Session, Settings};
use std::io::IsTerminal;

/// Run queries and transactions interactively, or from standard input
#[derive(clap::Parser)]
#[command(after_help = "\
End a query with a semicolon. Type \\help for the commands of the shell.
--timeout applies to each statement. Piped input stops at its first error.

Examples:
  phoenixmldb-cluster shell
  phoenixmldb-cluster shell --container orders -o table
  echo 'count(//order);' | phoenixmldb-cluster shell --container orders")]
pub(crate) struct Shell {
    /// Default container for collection() without an argument, and for paths that begin with /
    #[arg(long, default_value = "", value_parser = printable)]
    container: String,
    /// Indent the output
    #[arg(long)]
    indent: bool,
    /// Maximum number of result items [default: 10000]
    #[arg(long, value_name = "ITEMS", value_parser = clap::value_parser!(u64).range(1..))]
    max_results: Option<u64>,
    /// Print the elapsed time of each query and commit to stderr
    #[arg(long)]
    timing: bool,
    /// Isolation level of updates and transactions
    #[arg(long, value_enum, default_value = "serializable")]
    isolation: Isolation,
    /// Do not read or write the history file
    #[arg(long)]
    no_history: bool,
}

impl Command for Shell {
    fn aim(&self) -> String {
        "run the shell".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let Self { container, indent, max_results, timing, isolation, no_history } = self;
        let settings = Settings { container, output: global.output(), indent, max_results, timing, isolation };
        let mut session = Session::new(global.out_of_query()?, global.client()?, settings);
        if std::io::stdin().is_terminal() {
            let ended = Box::pin(terminal::run(&mut session, !no_history)).await;
            session.close().await;
            return ended;
        }
        let ended = Box::pin(script::run(&mut session)).await;
        if session.close().await && ended == Ok(Exit::Ok) {
            let error = CliError::new(Exit::Failed, "the input ended inside a transaction");
            return Err(error.next("end the transaction with \\commit or \\rollback"));
        }
        ended
    }
}
