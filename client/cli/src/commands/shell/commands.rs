//! The backslash commands of the shell: their grammar and their help.

use crate::commands::container::describe::DescribeFlags;
use crate::commands::txn::Isolation;
use crate::error::CliError;
use crate::output::{Output, printable};
use crate::values::duration;
use clap::{CommandFactory, Parser};
use std::time::Duration;

pub(super) const HELP: &str = r"End a query with a semicolon. Tab completes, and Ctrl-C cancels.

\use [CONTAINER]          Set the default container, for collection() and paths such as //order
\ls [CONTAINER [PREFIX]]  List containers or documents
\describe [CONTAINER]     List its paths or element names; takes --path, --view, --prefix and --depth
\output [FORMAT]          Print results as table, json, csv, text, xml, html, xhtml or adaptive
\timing [on|off]          Print the elapsed time of each query and commit
\explain                  Show the plan of the last query
\begin [OPTIONS]          Begin a transaction: --isolation snapshot, --read-only, --open-for 10m
\commit                   Commit the transaction
\rollback                 Discard the changes of the transaction
\help                     Show this help
\quit                     Exit, and roll back an open transaction; also Ctrl-D
";

#[derive(clap::Parser)]
#[command(no_binary_name = true, disable_help_subcommand = true, disable_help_flag = true)]
pub(super) enum ShellCommand {
    Use {
        #[arg(value_parser = printable)]
        container: Option<String>,
    },
    Ls {
        container: Option<String>,
        #[arg(default_value = "")]
        prefix: String,
    },
    Describe {
        container: Option<String>,
        #[command(flatten)]
        flags: DescribeFlags,
    },
    Output {
        format: Option<Output>,
    },
    Timing {
        state: Option<Switch>,
    },
    Explain,
    Begin(Begin),
    Commit,
    Rollback,
    #[command(aliases = ["?", "h"])]
    Help,
    #[command(aliases = ["q", "exit"])]
    Quit,
}

#[derive(clap::Args)]
pub(super) struct Begin {
    #[arg(long, value_enum)]
    pub(super) isolation: Option<Isolation>,
    // The longest that a cluster allows, because people type slowly. An open transaction holds no locks.
    #[arg(long, value_parser = duration, default_value = "10m")]
    pub(super) open_for: Duration,
    #[arg(long)]
    pub(super) read_only: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Switch {
    On,
    Off,
}

impl ShellCommand {
    pub(super) fn read(line: &str) -> Result<Self, CliError> {
        let wrong = |why: String| CliError::usage(why).next("\\help lists the commands");
        let line = line.trim().trim_end_matches(';');
        let words = shlex::split(line.strip_prefix('\\').unwrap_or(line));
        let mut words = words.ok_or_else(|| wrong("a quote is not closed".to_owned()))?;
        let name = words.first_mut().ok_or_else(|| wrong("a command must follow the backslash".to_owned()))?;
        name.make_ascii_lowercase();
        if Self::command().find_subcommand(name.as_str()).is_none() {
            return Err(wrong(format!("unknown command \\{name}")));
        }
        Self::try_parse_from(words).map_err(|error| {
            // The first paragraph is the reason. The usage after it is that of a program.
            let text = error.to_string();
            let reason = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
            wrong(reason.split_whitespace().collect::<Vec<_>>().join(" "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_lists_every_command_and_option() {
        ShellCommand::command().debug_assert();
        for command in ShellCommand::command().get_subcommands() {
            assert!(HELP.contains(&format!("\n\\{} ", command.get_name())), "{}", command.get_name());
            for long in command.get_arguments().filter_map(clap::Arg::get_long) {
                assert!(HELP.contains(&format!("--{long}")), "{long}");
            }
        }
    }
}
