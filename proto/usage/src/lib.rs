//! Reads command lines for all programs of the project, and prints errors and versions in the same form for all of
//! them.
//!
//! ```text
//! error: cannot run phoenixmldb-cluster status
//!   why:  --wacth is not known
//!   next: phoenixmldb-cluster status --watch
//! ```
//!
//! `clap` parses the command line. Its kinds of errors are kept, but its texts are replaced by these three lines.
#![allow(missing_docs)] // Only programs of this workspace import this crate: a comment that repeats a name helps nobody.

mod completion;
mod manual;
mod secret;

pub use completion::{Completion, Shell, completion_script};
pub use secret::read_secret;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Command};
use phoenixmldb_types::{PROTOCOL_VERSION, shell};
use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use std::sync::LazyLock;

/// Exit code of a program whose command line is wrong.
pub const EXIT_CODE: u8 = 2;

/// Commands and flags that remove or overwrite something, or turn off a safeguard. They are never suggested in place of
/// a mistyped word: somebody who types `restore-node` does not want to remove a node.
const DESTRUCTIVE: &[&str] = &[
    "abort",
    "delete",
    "drop",
    "kill",
    "rebuild-node",
    "remove",
    "remove-node",
    "reset",
    "rm",
    "rollback",
    "--accept-data-loss",
    "--all",
    "--allow-plain-passwords",
    "--forget",
    "--new-authority",
    "--overwrite",
    "--replace",
    "--tls-skip-verify",
    "--yes",
];

/// Most characters by which a typo differs from the intended word. Two cover a pair of swapped letters.
const TYPO_EDITS_MAX: usize = 2;

/// The text that `--version` prints after the program's name: `0.1.0 (commit 3d9b2bf0aa, protocol 1)`. The commit is
/// `unknown` in a build without git. Nodes and clients work together only if their protocols are the same.
#[must_use]
pub fn version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let (release, commit) = (env!("CARGO_PKG_VERSION"), env!("PHOENIXMLDB_COMMIT"));
        format!("{release} (commit {commit}, protocol {PROTOCOL_VERSION})")
    });
    &TEXT
}

/// The three lines of an error: what cannot be done, why, and what to type next.
#[must_use]
pub fn error_text(what: &str, why: &str, next: &str) -> String {
    format!("error: cannot {what}\n  why:  {why}\n  next: {next}\n")
}

/// Parses the command line of this process. It ends the process if there is nothing to run: with 0 after printing help
/// or a version, with [`EXIT_CODE`] after printing an error.
///
/// It also runs `manual DIRECTORY`, with which packagers generate the man pages. That command is not part of `grammar`,
/// because completion scripts would offer it even if it were hidden.
#[must_use]
pub fn parse_args(grammar: Command) -> ArgMatches {
    let line: Vec<OsString> = std::env::args_os().collect();
    if line.get(1).is_none_or(|word| word != manual::COMMAND) {
        return parse_or_exit(grammar, &line);
    }
    let matches = parse_or_exit(manual::grammar(&grammar), &line);
    if let Err(error) = manual::run(grammar, &matches) {
        let next = "specify a directory that you can write to";
        exit_with(&error_text("write the man pages", &error.to_string(), next), 1);
    }
    std::process::exit(0)
}

fn parse_or_exit(grammar: Command, line: &[OsString]) -> ArgMatches {
    parse_line(grammar, line).unwrap_or_else(|nothing_to_run| match nothing_to_run {
        NothingToRun::Help(error) => error.exit(),
        NothingToRun::Error(text) => exit_with(&text, EXIT_CODE),
    })
}

fn exit_with(error: &str, status: u8) -> ! {
    // If standard error cannot be written, there is nowhere to report that.
    drop(std::io::stderr().lock().write_all(error.as_bytes()));
    std::process::exit(i32::from(status))
}

/// Runs the `completion` command of a binary that has no output layer of its own.
pub fn print_completion(completion: &Completion, grammar: Command) -> ExitCode {
    match std::io::stdout().lock().write_all(completion_script(completion.shell, grammar).as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            let next = "check the file that standard output is redirected to";
            exit_with(&error_text("print a completion script", &error.to_string(), next), 1)
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Why a command line gives no command to run.
#[derive(Debug)]
pub enum NothingToRun {
    /// The user has asked for help or the version, or has typed nothing at all. `clap` prints what is needed.
    Help(clap::Error),
    /// The command line is wrong. This is the text of [`error_text`].
    Error(String),
}

/// Makes the grammar ignore environment variables that are empty: Docker Compose sets an unset variable to an empty
/// text.
fn without_empty_variables(grammar: Command) -> Command {
    let is_empty = |arg: &Arg| arg.get_env().and_then(std::env::var_os).is_some_and(|value| value.is_empty());
    let unset = |arg: Arg| if is_empty(&arg) { arg.env(None::<&'static str>) } else { arg };
    grammar.mut_args(unset).mut_subcommands(without_empty_variables)
}

/// Parses a command line. Its first word is the name of the program.
pub fn parse_line(grammar: Command, line: &[OsString]) -> Result<ArgMatches, NothingToRun> {
    let mut grammar = without_empty_variables(grammar);
    // Building every subcommand takes far longer than parsing, and only help and errors need it.
    if let Ok(matches) = grammar.clone().try_get_matches_from(line) {
        return Ok(matches);
    }
    grammar.build();
    let error = match grammar.clone().try_get_matches_from(line) {
        Ok(matches) => return Ok(matches),
        Err(error) => error,
    };
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            Err(NothingToRun::Help(error))
        }
        _ => Err(NothingToRun::Error(explain(&grammar, line, &error))),
    }
}

/// True when a word of the command line is this argument: `--name`, `--name=value` or `-n`.
fn is_arg(arg: &Arg, word: &str) -> bool {
    let long = word.strip_prefix("--").map(|rest| rest.split('=').next().unwrap_or_default());
    long.is_some_and(|long| arg.get_long() == Some(long))
        || word.strip_prefix('-').is_some_and(|rest| arg.get_short().is_some_and(|short| rest == short.to_string()))
}

/// The subcommand that the line calls, and its full name, such as `phoenixmldb-cluster container create`. The words after
/// an `unknown` command are its arguments, even if they are also names of commands.
fn called_command<'a>(grammar: &'a Command, line: &[String], unknown: Option<&String>) -> (&'a Command, String) {
    let (mut command, mut path) = (grammar, grammar.get_name().to_owned());
    let mut words = line.iter().skip(1);
    while let Some(word) = words.next() {
        if let Some(verb) = command.find_subcommand(word) {
            path = format!("{path} {}", verb.get_name());
            command = verb;
        } else if Some(word) == unknown {
            break;
        } else if let Some(arg) = command.get_arguments().find(|arg| is_arg(arg, word))
            && arg.get_action().takes_values()
            && arg.get_num_args().is_none_or(|range| range.min_values() > 0)
            && !word.contains('=')
        {
            // The next word is the value of this argument, even if it is also the name of a command.
            words.next();
        }
    }
    (command, path)
}

/// What `clap` says about one aspect of an error, such as the valid values.
fn context(error: &clap::Error, kind: ContextKind) -> Vec<String> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => vec![text.clone()],
        Some(ContextValue::Strings(texts)) => texts.clone(),
        Some(ContextValue::StyledStr(text)) => vec![text.to_string()],
        _ => Vec::new(),
    }
}

/// The name of an argument as `clap` shows it: `--node-id` of `--node-id <NODE_ID>`, and `<SHELL>` of `<SHELL>`.
fn arg_name(arg: &str) -> String {
    // A placeholder may contain spaces.
    let ends = if arg.starts_with('<') { &['.'][..] } else { &[' ', '='][..] };
    arg.split(ends).next().unwrap_or_default().trim_end_matches('[').to_owned()
}

/// Where the user has set an argument: its name, or the environment variable if the argument is not on the command
/// line.
fn source_of(command: &Command, line: &[String], shown: &str) -> String {
    let name = arg_name(shown);
    let arg = command.get_arguments().find(|arg| is_arg(arg, &name));
    let typed = arg.is_some_and(|arg| line.iter().any(|word| is_arg(arg, word)));
    let variable = arg.and_then(Arg::get_env).filter(|name| !typed && std::env::var_os(name).is_some());
    variable.map_or(name, |variable| variable.to_string_lossy().into_owned())
}

/// The command line with one word replaced, quoted for a shell. `None` when the line does not have that word.
fn with_word_replaced(line: &[String], wrong: &str, right: &str) -> Option<String> {
    let at = line.iter().skip(1).position(|word| word == wrong)? + 1;
    let mut words = line.to_vec();
    right.clone_into(&mut words[at]);
    words[0] = words[0].rsplit('/').next().unwrap_or_default().to_owned();
    Some(Vec::from_iter(words.iter().map(shell::word)).join(" "))
}

/// Whether a command or flag may be suggested for the one that was typed. `clap` also offers names that merely share a
/// word, such as `--election-timeout` for `--shutdown-timeout`, and those mean something else.
fn is_safe_correction(typed: &str, near: &str) -> bool {
    !DESTRUCTIVE.contains(&near) && (near.starts_with(typed) || strsim::levenshtein(typed, near) <= TYPO_EDITS_MAX)
}

/// Whether a message already shows a value, and not just a word that contains it.
fn names_value(message: &str, value: &str) -> bool {
    message.match_indices(value).any(|(at, _)| {
        !message[..at].ends_with(char::is_alphanumeric)
            && !message[at + value.len()..].starts_with(char::is_alphanumeric)
    })
}

/// The text for a command line that `clap` has refused.
fn explain(grammar: &Command, line: &[OsString], error: &clap::Error) -> String {
    let line: Vec<String> = line.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let (command, path) = called_command(grammar, &line, context(error, ContextKind::InvalidSubcommand).first());
    let first = |kind| context(error, kind).into_iter().next().unwrap_or_default();
    let arg = match first(ContextKind::InvalidArg) {
        // `clap` reports some unknown words as commands, because a command could stand in their place.
        none if none.is_empty() => first(ContextKind::InvalidSubcommand),
        shown => source_of(command, &line, &shown),
    };
    let value = first(ContextKind::InvalidValue);
    let mut next = format!("{path} --help");
    let why = match error.kind() {
        ErrorKind::InvalidValue if value.is_empty() => format!("{arg} requires a value"),
        ErrorKind::InvalidValue => {
            let valid = context(error, ContextKind::ValidValue);
            let valid =
                if valid.is_empty() { String::new() } else { format!("; possible values: {}", valid.join(", ")) };
            let near = first(ContextKind::SuggestedValue);
            if !near.is_empty() {
                next = with_word_replaced(&line, &value, &near).unwrap_or(next);
            }
            format!("{arg}: invalid value {value:?}{valid}")
        }
        ErrorKind::ValueValidation => {
            let rule = std::error::Error::source(error).map(ToString::to_string).unwrap_or_default();
            // The standard library's text for a number with wrong characters.
            let rule = rule.replace("invalid digit found in string", "expected an integer");
            if names_value(&rule, &value) { format!("{arg}: {rule}") } else { format!("{arg}: {value:?}: {rule}") }
        }
        ErrorKind::UnknownArgument => {
            let near = arg_name(&first(ContextKind::SuggestedArg));
            if !near.is_empty() && is_safe_correction(&arg, &near) {
                next = with_word_replaced(&line, &arg, &near).unwrap_or(next);
            }
            format!("unknown argument {arg}")
        }
        ErrorKind::InvalidSubcommand => {
            let verb = first(ContextKind::InvalidSubcommand);
            // `clap` lists the most similar command last.
            let near = context(error, ContextKind::SuggestedSubcommand).pop();
            if let Some(near) = near.filter(|near| is_safe_correction(&verb, near)) {
                next = with_word_replaced(&line, &verb, &near).unwrap_or(next);
            }
            format!("unknown command {verb:?}")
        }
        ErrorKind::MissingRequiredArgument => {
            let missing: Vec<String> =
                context(error, ContextKind::InvalidArg).iter().map(|arg| arg_name(arg)).collect();
            format!("{} {} missing", missing.join(" and "), if missing.len() == 1 { "is" } else { "are" })
        }
        ErrorKind::MissingSubcommand => "a command is missing".to_owned(),
        ErrorKind::ArgumentConflict => {
            let others: Vec<String> = context(error, ContextKind::PriorArg).iter().map(|arg| arg_name(arg)).collect();
            if others.is_empty() || others == [arg.clone()] {
                format!("{arg} is given more than once")
            } else {
                format!("{arg} cannot be used with {}", others.join(", "))
            }
        }
        ErrorKind::NoEquals => format!("{arg} requires an equals sign before its value: {arg}=value"),
        ErrorKind::TooManyValues => format!("{arg}: unexpected extra value {value:?}"),
        ErrorKind::TooFewValues | ErrorKind::WrongNumberOfValues => format!("wrong number of values for {arg}"),
        ErrorKind::InvalidUtf8 => "an argument is not valid UTF-8".to_owned(),
        // A kind of error from a later release of `clap`: take the first line of its text.
        _ => {
            let text = error.to_string();
            text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
        }
    };
    error_text(&format!("run {path}"), &why, &next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grammar() -> Command {
        let status = Command::new("status")
            .arg(Arg::new("watch").long("watch").num_args(0..=1))
            .arg(Arg::new("wait").long("wait").value_parser(["healthy", "balanced"]).conflicts_with("watch"));
        let init = Command::new("init")
            .arg(Arg::new("node").long("node-id").required(true))
            .arg(Arg::new("port").long("port").value_parser(clap::value_parser!(u16)));
        let port = Arg::new("context").long("context").short('c').global(true);
        let flags = ["accept-data-loss", "election-timeout"].map(|name| Arg::new(name).long(name));
        let remove = [Command::new("remove-node").args(flags), Command::new("rm")];
        Command::new("px").subcommand_required(true).arg(port).subcommand(status).subcommand(init).subcommands(remove)
    }

    /// The lines `why` and `next` of an error.
    fn explained(line: &str) -> (String, String) {
        let line: Vec<OsString> = shlex::split(line).unwrap().into_iter().map(OsString::from).collect();
        let Err(NothingToRun::Error(text)) = parse_line(grammar(), &line) else { panic!("{line:?} is valid") };
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.len() == 3 && lines[0].starts_with("error: cannot run px"), "{text}");
        let part = |line: usize, name: &str| lines[line].strip_prefix(name).unwrap().to_owned();
        (part(1, "  why:  "), part(2, "  next: "))
    }

    #[test]
    fn every_error_says_why_and_what_to_type_next() {
        for (line, why, next) in [
            ("px statsu", "unknown command \"statsu\"", "px status"),
            ("/bin/px -c 'a b' statsu", "unknown command \"statsu\"", "px -c 'a b' status"),
            ("px xyz", "unknown command \"xyz\"", "px --help"),
            ("px xyz status", "unknown command \"xyz\"", "px --help"),
            ("px restore-node node3", "unknown command \"restore-node\"", "px --help"),
            ("px rmm", "unknown command \"rmm\"", "px --help"),
            ("px status --wacth 2s", "unknown argument --wacth", "px status --watch 2s"),
            ("px status --xyz", "unknown argument --xyz", "px status --help"),
            ("px status more", "unknown argument more", "px status --help"),
            (
                "px status --wait perfect",
                "--wait: invalid value \"perfect\"; possible values: healthy, balanced",
                "px status --help",
            ),
            (
                "px status --wait balance",
                "--wait: invalid value \"balance\"; possible values: healthy, balanced",
                "px status --wait balanced",
            ),
            ("px status --wait", "--wait requires a value", "px status --help"),
            ("px status --wait healthy --watch", "--wait cannot be used with --watch", "px status --help"),
            ("px init", "--node-id is missing", "px init --help"),
            ("px init --node-id a --node-id b", "--node-id is given more than once", "px init --help"),
            ("px init --node-id a --port 99999", "--port: 99999 is not in 0..=65535", "px init --help"),
            ("px init --node-id a --port x", "--port: \"x\": expected an integer", "px init --help"),
            ("px --context status init", "--node-id is missing", "px init --help"),
        ] {
            assert_eq!(explained(line), (why.to_owned(), next.to_owned()), "{line}");
        }
    }

    #[test]
    fn a_destructive_or_unrelated_flag_is_never_suggested() {
        for flag in ["--accept-rf", "--accept-data-los", "--shutdown-timeout"] {
            assert_eq!(explained(&format!("px remove-node {flag} 2")).1, "px remove-node --help", "{flag}");
        }
        for flag in ["--election-timeuot", "--election"] {
            assert_eq!(explained(&format!("px remove-node {flag} 2")).1, "px remove-node --election-timeout 2");
        }
    }

    #[test]
    fn a_valid_line_is_parsed_and_help_is_shown() {
        let line = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        assert!(parse_line(grammar(), &line("px status --watch")).is_ok());
        assert!(matches!(parse_line(grammar(), &line("px --help")), Err(NothingToRun::Help(_))));
    }

    #[test]
    fn a_version_names_release_commit_and_protocol() {
        let (release, rest) = version().split_once(" (commit ").unwrap();
        assert_eq!(release, env!("CARGO_PKG_VERSION"));
        assert!(rest.ends_with(&format!(", protocol {PROTOCOL_VERSION})")), "{rest}");
    }
}
