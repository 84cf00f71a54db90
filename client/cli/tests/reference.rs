//! Generates `docs/reference/commands.md` from the clap definition, and checks that the committed page is current.
//!
//! After changing a command or its help, run the test with `PHOENIXMLDB_GOLDEN=write` and review the difference.

use clap::{Arg, Command};
use phoenixmldb_cli::args::{GROUPS, grammar};
use std::path::Path;

/// The manual's maximum line length for prose.
const LINE_WIDTH: usize = 132;

const INTRODUCTION: &str = "\
# Command reference

<!-- Generated from the CLI definition by client/cli/tests/reference.rs. Regenerate with PHOENIXMLDB_GOLDEN=write. -->

This page lists every command of `phoenixmldb-cluster` with its arguments and options. `phoenixmldb-cluster help COMMAND` prints
the same information. For exit codes and error codes, see [Errors](errors.md).";

/// Escapes the characters of help text that Markdown would interpret.
fn escaped(text: &str) -> String {
    text.replace('*', "\\*").replace('<', "\\<").replace('|', "\\|")
}

/// Formats help text as a Markdown paragraph.
fn paragraph(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in escaped(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + word.len() <= LINE_WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Formats help text as a sentence on one line.
fn sentence(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    format!("{}.", words.join(" ").trim_end_matches('.'))
}

fn code_block(language: &str, lines: &[&str]) -> String {
    let lines: Vec<&str> = lines.iter().map(|line| line.trim()).collect();
    format!("```{language}\n{}\n```", lines.join("\n"))
}

/// The table row of an argument or option: its syntax, description, possible values and default.
fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string);
    let mut parts = vec![sentence(&help.unwrap_or_else(|| panic!("{arg} has no help")))];
    if arg.get_action().takes_values() {
        let mut values = Vec::new();
        for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            let help = value.get_help().map(|help| format!(" ({help})")).unwrap_or_default();
            values.push(format!("`{}`{help}", value.get_name()));
        }
        if !values.is_empty() {
            parts.push(format!("Values: {}.", values.join(", ")));
        }
        let defaults = arg.get_default_values().iter().map(|value| value.to_string_lossy().into_owned());
        let default = defaults.collect::<Vec<String>>().join(",");
        if !default.is_empty() {
            parts.push(format!("Default: `{default}`."));
        }
    }
    if arg.is_required_set() && !arg.is_positional() {
        parts.push("Required.".to_owned());
    }
    format!("| `{short}{arg}` | {} |", escaped(&parts.join(" ")))
}

/// A table of the visible arguments among `args`, or `None` if there are none.
fn table<'a>(title: &str, args: impl Iterator<Item = &'a Arg>) -> Option<String> {
    let rows: Vec<String> = args.filter(|arg| !arg.is_hide_set()).map(row).collect();
    (!rows.is_empty()).then(|| format!("| {title} | Description |\n|---|---|\n{}", rows.join("\n")))
}

/// The code block language for a line of the text that follows the options in `--help`, or `None` for prose.
fn language(line: &str) -> Option<&'static str> {
    if line.starts_with("  ") {
        Some("sh")
    } else if line.starts_with(|first: char| first.is_ascii_digit()) {
        // A row in the table of exit codes.
        Some("text")
    } else {
        None
    }
}

/// The examples and notes that follow the options in `--help`.
fn notes(command: &Command) -> Vec<String> {
    let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let mut blocks = Vec::new();
    for part in text.split("\n\n") {
        let lines: Vec<&str> = part.lines().collect();
        for run in lines.chunk_by(|a, b| language(a) == language(b)) {
            blocks.push(match language(run[0]) {
                Some(language) => code_block(language, run),
                None => paragraph(&run.join(" ")),
            });
        }
    }
    blocks
}

/// Appends the sections of a command and its subcommands. `path` is the command as typed after the program name.
fn describe(command: &Command, path: &str, level: usize, blocks: &mut Vec<String>) {
    blocks.push(format!("{} {path}", "#".repeat(level)));
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
    let about = about.unwrap_or_else(|| panic!("{path} has no summary"));
    blocks.extend(about.split("\n\n").map(|part| paragraph(&sentence(part))));
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().collect();
    blocks.push(code_block("text", &usage));
    blocks.extend(table("Argument", command.get_positionals()));
    let is_own_option = |arg: &&Arg| !arg.is_positional() && !arg.is_global_set() && arg.get_long() != Some("help");
    blocks.extend(table("Option", command.get_arguments().filter(is_own_option)));
    blocks.extend(notes(command));
    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
            describe(subcommand, &format!("{path} {}", subcommand.get_name()), level + 1, blocks);
        }
    }
}

fn page() -> String {
    let mut grammar = grammar();
    grammar.build();
    let mut blocks = vec![INTRODUCTION.to_owned()];
    let mut overview = vec!["| Group | Commands |\n|---|---|".to_owned()];
    for (heading, names) in GROUPS {
        let links: Vec<String> = names.iter().map(|name| format!("[`{name}`](#{name})")).collect();
        overview.push(format!("| {heading} | {} |", links.join(", ")));
    }
    blocks.push(overview.join("\n"));
    blocks.push("## Global options".to_owned());
    blocks.push("Every command accepts these options, before or after the command name.".to_owned());
    blocks.extend(table("Option", grammar.get_arguments().filter(|arg| arg.is_global_set())));
    for (heading, names) in GROUPS {
        blocks.push(format!("## {heading} commands"));
        for name in *names {
            describe(grammar.find_subcommand(name).unwrap(), name, 3, &mut blocks);
        }
    }
    blocks.join("\n\n") + "\n"
}

#[test]
fn the_command_reference_is_current() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/commands.md");
    let generated = page();
    if std::env::var("PHOENIXMLDB_GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(&file, &generated).unwrap();
    }
    let committed = std::fs::read_to_string(&file).unwrap();
    let advice = "docs/reference/commands.md is out of date; run this test with PHOENIXMLDB_GOLDEN=write";
    for (committed, generated) in committed.lines().zip(generated.lines()) {
        assert_eq!(committed, generated, "{advice}");
    }
    assert!(committed == generated, "{advice}");
}
