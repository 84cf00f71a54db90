//! `completion`: prints a script with which a shell completes commands and flags.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;

/// Print a shell completion script
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster completion bash > ~/.local/share/bash-completion/completions/phoenixmldb-cluster
  phoenixmldb-cluster completion zsh")]
pub(crate) struct Completion {
    /// Target shell
    shell: phoenixmldb_usage::Shell,
}

impl Command for Completion {
    fn aim(&self) -> String {
        "print a completion script".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        global.out()?.text(&phoenixmldb_usage::completion_script(self.shell, (global.grammar)()))?;
        Ok(Exit::Ok)
    }
}
