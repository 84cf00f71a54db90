//! What Tab offers: commands with their arguments, containers, and built-in functions.

use super::commands::ShellCommand;
use clap::CommandFactory;
use phoenixmldb_status::format::is_obeyed;
use phoenixmldb_xquery::functions::signature::FUNCTIONS;
use phoenixmldb_xquery::{Options, StaticContext};

#[derive(PartialEq, Eq, Debug)]
pub(super) struct Completions {
    /// The offset of the text that a candidate replaces.
    pub(super) start: usize,
    pub(super) candidates: Vec<String>,
}

/// Keywords with which the name of a function begins. A tab after one is taken for whitespace in pasted text.
const KEYWORDS: [&str; 8] = ["array", "element", "for", "function", "ge", "in", "map", "to"];

/// Whether the text ends inside quotes.
fn is_quoted(text: &str) -> bool {
    let after = |open: Option<char>, character| match open {
        None => Some(character).filter(|character| matches!(character, '"' | '\'')),
        Some(quote) => open.filter(|_| character != quote),
    };
    text.chars().fold(None, after).is_some()
}

/// The functions that a query can call without declaring a namespace, each with its opening parenthesis.
fn functions() -> Vec<String> {
    let context = StaticContext::new(&Options::default());
    let mut names = Vec::new();
    for function in FUNCTIONS.iter().copied().flatten() {
        if context.default_function_namespace.as_str() == function.namespace {
            names.push(format!("{}(", function.local));
        }
        let prefixes = context.namespaces.iter().filter(|(_, uri)| uri.as_str() == function.namespace);
        names.extend(prefixes.map(|(prefix, _)| format!("{prefix}:{}(", function.local)));
    }
    names
}

/// What can follow these words of a command.
fn arguments(words: &[&str], containers: &[String]) -> Vec<String> {
    let grammar = ShellCommand::command();
    let Some(name) = words.first() else {
        return grammar.get_subcommands().map(|command| format!("\\{}", command.get_name())).collect();
    };
    let Some(command) = grammar.find_subcommand(name.trim_start_matches('\\')) else { return Vec::new() };
    let flag = words.last().and_then(|word| word.strip_prefix("--"));
    let option = command.get_arguments().find(|arg| flag.is_some() && arg.get_long() == flag);
    match option
        .filter(|arg| arg.get_action().takes_values())
        .or_else(|| command.get_positionals().nth(words.len() - 1))
    {
        Some(arg) if arg.get_id() == "container" => containers.to_vec(),
        Some(arg) => arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect(),
        None => command.get_arguments().filter_map(clap::Arg::get_long).map(|long| format!("--{long}")).collect(),
    }
}

/// Completes the end of `typed`, which is the line up to the cursor.
pub(super) fn complete(typed: &str, containers: &[String]) -> Completions {
    let is_command = typed.trim_start().starts_with('\\');
    let is_in_word = |c: char| if is_command { !c.is_whitespace() } else { c.is_alphanumeric() || "-_.:".contains(c) };
    let before = typed.trim_end_matches(is_in_word);
    let word = &typed[before.len()..];
    let called = before.strip_suffix(['"', '\'']).and_then(|rest| rest.trim_end().strip_suffix('('));
    let mut candidates = match called {
        _ if is_command => arguments(&before.split_whitespace().collect::<Vec<_>>(), containers),
        Some(function) if function.ends_with("collection") => containers.to_vec(),
        Some(function) if function.ends_with("doc") => containers.iter().map(|name| format!("{name}/")).collect(),
        _ if word.is_empty() || before.ends_with(['$', '@', '<', '?']) => Vec::new(),
        _ if is_quoted(before) || KEYWORDS.contains(&word) => Vec::new(),
        _ => functions(),
    };
    // The editor prints candidates as they are, and the names of containers come from the network.
    candidates.retain(|candidate| candidate.starts_with(word) && !candidate.contains(is_obeyed));
    candidates.sort();
    candidates.dedup();
    // Without bracketed paste, a pasted tab arrives as the Tab key.
    if candidates.is_empty() && !is_command {
        return Completions { start: typed.len(), candidates: vec!["\t".to_owned()] };
    }
    Completions { start: before.len(), candidates }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines that the candidates give.
    fn completed(typed: &str) -> Vec<String> {
        let containers = ["orders", "old-orders", "o\u{1b}[2J", "books"].map(str::to_owned);
        let Completions { start, candidates } = complete(typed, &containers);
        candidates.iter().map(|candidate| format!("{}{candidate}", &typed[..start])).collect()
    }

    #[test]
    fn commands_and_their_arguments_are_completed() {
        assert_eq!(completed(r"\ro"), [r"\rollback"]);
        assert_eq!(completed(r"\use o"), [r"\use old-orders", r"\use orders"]);
        assert_eq!(completed(r"\output ta"), [r"\output table"]);
        assert_eq!(completed(r"\begin --read-only --i"), [r"\begin --read-only --isolation"]);
        assert_eq!(completed(r"\begin --isolation se"), [r"\begin --isolation serializable"]);
    }

    #[test]
    fn containers_and_functions_are_completed_in_queries() {
        assert_eq!(completed("'é', collection('old-"), ["'é', collection('old-orders"]);
        assert_eq!(completed("doc(\"b"), ["doc(\"books/"]);
        assert_eq!(completed("1 + string-jo"), ["1 + string-join("]);
        assert_eq!(completed("map:mer"), ["map:merge("]);
    }

    #[test]
    fn a_tab_that_completes_nothing_stays_in_a_query() {
        for typed in ["", "$cou", "@cou", "'cou", "\"it's a cou", "1 + ", "for $a in", "é"] {
            assert_eq!(completed(typed), [format!("{typed}\t")]);
        }
        for typed in [r"\nothing o", r"\ls orders o"] {
            assert_eq!(completed(typed), [""; 0], "{typed}");
        }
    }
}
