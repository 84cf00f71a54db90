//! `phoenixmldb-cluster`: reads the command line, runs its command, and ends with the command's exit code.

use phoenixmldb_cli::args;
use phoenixmldb_cli::output::complain;
use std::process::ExitCode;

fn main() -> ExitCode {
    let matches = phoenixmldb_usage::parse_args(args::grammar());
    let (global, command) = args::read(&matches).unwrap_or_else(|error| error.exit());
    let aim = command.aim.clone();
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => {
            let why = format!("failed to start the runtime threads: {error}");
            complain(&phoenixmldb_usage::error_text(&aim, &why, "phoenixmldb-cluster --help"));
            return ExitCode::FAILURE;
        }
    };
    let ended = runtime.block_on(command.run(global));
    // Does not wait for the threads that still look up the address of a host.
    runtime.shutdown_background();
    match ended {
        Ok(exit) => ExitCode::from(exit as u8),
        Err(error) => {
            complain(&error.lines(&aim));
            ExitCode::from(error.exit as u8)
        }
    }
}
