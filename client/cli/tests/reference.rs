//! Generates `docs/reference/commands.md` from the clap definition, and checks that the committed page is current.
//!
//! After changing a command or its help, run the test with `PHOENIXMLDB_GOLDEN=write` and review the difference.

use clap::{Arg, Command};
use phoenixmldb_cli::args::{GROUPS, grammar};
use std::collections::BTreeMap;
use std::path::Path;

/// The manual's maximum line length for prose.
const LINE_WIDTH: usize = 132;

/// The most words of a description that only repeats the name of its argument, such as "Container name".
const OBVIOUS_WORDS: usize = 2;

/// The most words of a description that is repeated rather than linked when several commands share the option.
const REPEATED_WORDS: usize = 5;

const INTRODUCTION: &str = "\
# Command reference

<!-- Generated from the CLI definition by client/cli/tests/reference.rs. Regenerate with PHOENIXMLDB_GOLDEN=write. -->

This page lists every command of `phoenixmldb-cluster` with its arguments and options. `phoenixmldb-cluster help COMMAND` also
shows examples and notes. For exit codes and error codes, see [Errors](errors.md).";

/// Escapes the characters of help text that Markdown would interpret.
fn escaped(text: &str) -> String {
    text.replace('*', "\\*").replace('<', "\\<")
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

fn code_block(lines: &[&str]) -> String {
    let lines: Vec<&str> = lines.iter().map(|line| line.trim()).collect();
    format!("```text\n{}\n```", lines.join("\n"))
}

fn syntax(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    format!("`{short}{arg}`")
}

/// The help of an argument or option, with its possible values and default.
fn description(arg: &Arg) -> String {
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
    escaped(&parts.join(" "))
}

/// For the list item of each option, the first command that has it.
type FirstUses = BTreeMap<String, String>;

/// Lists the visible arguments of the command `path`. Options that an earlier command has described link to it.
fn list<'a>(args: impl Iterator<Item = &'a Arg>, path: &str, first_uses: &mut FirstUses) -> Option<String> {
    let mut items = Vec::new();
    let mut shared: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for arg in args.filter(|arg| !arg.is_hide_set()) {
        let text = description(arg);
        let words = text.split_whitespace().count();
        let item = format!("- {}: {text}", syntax(arg));
        if let Some(long) = arg.get_long() {
            let first = first_uses.entry(item.clone()).or_insert_with(|| path.to_owned());
            if first.as_str() == path || words <= REPEATED_WORDS {
                items.push(item);
            } else {
                shared.entry(first.clone()).or_default().push(format!("`--{long}`"));
            }
        } else if words > OBVIOUS_WORDS {
            items.push(item);
        }
    }
    for (first, options) in shared {
        items.push(format!("- {}: As for [`{first}`](#{}).", options.join(", "), first.replace(' ', "-")));
    }
    (!items.is_empty()).then(|| items.join("\n"))
}

/// Appends the sections of a command and its subcommands. `path` is the command as typed after the program name.
fn describe(command: &Command, path: &str, level: usize, first_uses: &mut FirstUses, blocks: &mut Vec<String>) {
    blocks.push(format!("{} {path}", "#".repeat(level)));
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
    let about = about.unwrap_or_else(|| panic!("{path} has no summary"));
    blocks.extend(about.split("\n\n").map(|part| paragraph(&sentence(part))));
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage.trim_start_matches("Usage:").lines().collect();
    blocks.push(code_block(&usage));
    let is_own_option = |arg: &&Arg| !arg.is_positional() && !arg.is_global_set() && arg.get_long() != Some("help");
    let args = command.get_positionals().chain(command.get_arguments().filter(is_own_option));
    blocks.extend(list(args, path, first_uses));
    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() && subcommand.get_name() != "help" {
            describe(subcommand, &format!("{path} {}", subcommand.get_name()), level + 1, first_uses, blocks);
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
    let mut first_uses = FirstUses::new();
    blocks.extend(list(grammar.get_arguments().filter(|arg| arg.is_global_set()), "global options", &mut first_uses));
    for (heading, names) in GROUPS {
        blocks.push(format!("## {heading} commands"));
        for name in *names {
            describe(grammar.find_subcommand(name).unwrap(), name, 3, &mut first_uses, &mut blocks);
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
