//! `phoenixmldb-admin`: works on the data directory of a server that is not running.
//!
//! This is the second binary of the package in `dataplane/server`, which already has all the code that it needs.

mod accept_log_loss;
mod check;
mod failure;
mod restore;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use phoenixmldb_process::program::check_processor;
use std::io::Write;
use std::process::ExitCode;

const PROGRAM: &str = "phoenixmldb-admin";

/// Check or restore the data directory of a PhoenixmlDb server that is not running.
#[derive(Parser)]
#[command(
    name = PROGRAM,
    version = phoenixmldb_usage::version(),
    arg_required_else_help = true,
    after_help = "\
Examples:
  phoenixmldb-admin check ./data
  phoenixmldb-admin restore ./data --from backup.tar

Exit status:
  0    success
  1    failure
  2    invalid command line
  5    check found damage
  8    rejected before anything was changed
  130  interrupted"
)]
struct Program {
    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand)]
enum Verb {
    /// Verify the files, checksums and documents in a data directory
    Check(check::Check),
    /// Create the data directory of a single-node database from a backup
    Restore(restore::Restore),
    /// Continue without the writes of a deleted or truncated write-ahead log
    AcceptLogLoss(accept_log_loss::AcceptLogLoss),
    Completion(phoenixmldb_usage::Completion),
}

fn main() -> ExitCode {
    let matches = phoenixmldb_usage::parse_args(Program::command());
    let program = Program::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    check_processor(PROGRAM);
    let (aim, result) = match &program.verb {
        Verb::Check(check) => (format!("verify {}", check.data.display()), check.run(program.json)),
        Verb::Restore(restore) => (format!("restore {}", restore.data.display()), restore.run(program.json)),
        Verb::AcceptLogLoss(accept) => {
            (format!("accept the log loss in {}", accept.data.display()), accept.run(program.json))
        }
        Verb::Completion(completion) => return phoenixmldb_usage::print_completion(completion, Program::command()),
    };
    let Err(failure) = result else { return ExitCode::SUCCESS };
    let text = phoenixmldb_usage::error_text(&aim, &failure.why, &failure.next);
    // If standard error cannot be written, there is nowhere to report that.
    drop(std::io::stderr().lock().write_all(text.as_bytes()));
    ExitCode::from(failure.exit as u8)
}
