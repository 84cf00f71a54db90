//! Finds what the rules are about in the texts of source files and documents.

use std::collections::BTreeSet;
use std::path::Path;

/// The paths that a document names in backticks. Code blocks, globs, placeholders and command lines are left out.
pub fn quoted_paths(document: &str) -> impl Iterator<Item = &str> {
    let is_path = |text: &&str| {
        let is_name = text.contains('.') && !text.starts_with('.');
        text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c)) && (text.contains('/') || is_name)
    };
    // Every second part is between two fences, and every second part of a line between two backticks.
    let lines = document.split("```").step_by(2).flat_map(str::lines);
    lines.flat_map(|line| line.split('`').skip(1).step_by(2)).filter(is_path)
}

/// The lines before a file's tests that have a command with a formatted value in quotes, or that quote with another library.
pub fn handwritten_quotes(source: &str) -> impl Iterator<Item = &str> {
    const COMMANDS: [&str; 8] = [
        "phoenixmldb-cluster ",
        "phoenixmldb-server ",
        "phoenixmldb-admin ",
        "index create ",
        "index drop ",
        "index rebuild ",
        "chmod ",
        " --",
    ];
    let is_quoted_value = |word: &str| {
        let inside = word.strip_prefix("'{").or(word.strip_prefix("\\\"{")).and_then(|rest| rest.split_once('}'));
        inside.is_some_and(|(name, _)| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
    };
    let quotes_a_value = move |line: &str| {
        let mut commands = COMMANDS.iter().filter_map(|command| line.split_once(command)?.1.split([';', ',']).next());
        commands.any(|command| command.split(' ').any(is_quoted_value))
    };
    let product = source.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
    let code = product.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    code.filter(move |line| quotes_a_value(line) || line.contains("shlex::try_"))
}

/// Whether a path exists below `root`. It may leave out the folders at its beginning.
///
/// Paths that cannot belong to the source tree count as existing: those without an ending of our source files whose first
/// folder is not at the root either.
#[must_use]
pub fn exists(root: &Path, files: &BTreeSet<String>, path: &str) -> bool {
    let path = path.trim_start_matches("./").trim_end_matches('/');
    let is_source = [".rs", ".md", ".sh", ".proto", ".toml", ".yml"].iter().any(|ending| path.ends_with(ending));
    let first = path.split_once('/').map(|(first, _)| first).filter(|first| !first.is_empty());
    if !is_source && first.is_none_or(|first| !root.join(first).is_dir()) {
        return true;
    }
    root.join(path).exists() || files.iter().any(|file| file.ends_with(&format!("/{path}")))
}

/// The doc comments with at most this many words, each with its line number. Comments in types that clap reads are left
/// out, because they are the help texts of flags.
#[must_use]
pub fn short_doc_comments(source: &str, words_max: usize) -> Vec<(usize, String)> {
    let (mut found, mut comment, mut in_clap_type) = (Vec::new(), Vec::new(), false);
    for (number, line) in (1..).zip(source.lines()) {
        let is_clap = |part: &str| {
            ["Parser", "Args", "Subcommand", "ValueEnum"].contains(&part.trim().trim_start_matches("clap::"))
        };
        if line.starts_with("#[derive(") && line.split(['(', ',', ')']).any(is_clap) {
            in_clap_type = true;
        } else if line == "}" {
            in_clap_type = false;
        }
        if let Some(text) = line.trim_start().strip_prefix("///") {
            comment.extend(text.split_whitespace());
        } else {
            if (1..=words_max).contains(&comment.len()) && !in_clap_type {
                found.push((number - 1, comment.join(" ")));
            }
            comment.clear();
        }
    }
    found
}

/// The remote calls that a `.proto` file defines, as `package.Service/Method`.
#[must_use]
pub fn remote_calls(proto: &str) -> Vec<String> {
    let (mut package, mut service, mut calls) = ("", "", Vec::new());
    for line in proto.lines() {
        let mut words = line.split([' ', '(', ';']).filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            (Some("package"), Some(name)) => package = name,
            (Some("service"), Some(name)) => service = name,
            (Some("rpc"), Some(name)) => calls.push(format!("{package}.{service}/{name}")),
            _ => {}
        }
    }
    calls
}

/// The names of all tests in a source file.
pub fn test_names(source: &str) -> impl Iterator<Item = &str> {
    let is_test = |line: &&str| ["#[test]", "#[tokio::test"].iter().any(|start| line.trim_start().starts_with(start));
    let mut lines = source.lines();
    std::iter::from_fn(move || {
        lines.find(is_test)?;
        lines.find_map(|line| line.trim_start().trim_start_matches("async ").strip_prefix("fn ")?.split('(').next())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_in_backticks_are_checked() {
        let text = "See `a/b.rs` and a/c.rs, `a/*.rs`, `a/<name>.rs`, `run a/b`.\n```\n`x/y.rs`\n```\nAlso `lib.rs` or `word`.";
        assert_eq!(quoted_paths(text).collect::<Vec<_>>(), ["a/b.rs", "lib.rs"]);
    }

    #[test]
    fn paths_may_begin_anywhere_and_foreign_ones_are_left_out() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
        let files = BTreeSet::from(["src/texts.rs".to_owned()]);
        for (path, expected) in
            [("src/texts.rs", true), ("texts.rs", true), ("src", true), ("/etc/hosts", true), ("orders/a.xml", true)]
        {
            assert_eq!(exists(folder, &files, path), expected, "{path}");
        }
        for path in ["src/gone.rs", "gone.rs", "src/gone", "old/texts.rs"] {
            assert!(!exists(folder, &files, path), "{path}");
        }
    }

    #[test]
    fn quotes_are_found_only_around_the_values_of_commands() {
        let source =
            "f(\"index create {name} '{index}'\")\nf(\"the index '{index}'\")\nf(\"add --all; see '{page}'\")\n";
        assert_eq!(Vec::from_iter(handwritten_quotes(source)), [source.lines().next().unwrap()]);
    }

    #[test]
    fn calls_are_found_in_their_services() {
        let proto = "package a.v1;\nservice One {\n  // rpc Old(x)\n  rpc Get(GetRequest) returns (stream GetResponse);\n}\n\
                     message Two {}\nservice Two {\n  rpc Put(P) returns (Q);\n}\n";
        assert_eq!(remote_calls(proto), ["a.v1.One/Get", "a.v1.Two/Put"]);
    }

    #[test]
    fn short_comments_are_found_unless_they_are_help_texts() {
        let source = "/// Its name.\nname: A,\n/// Four words are enough.\nb: B,\n#[derive(Parser, Debug)]\nstruct Args {\n    \
                      /// Data nodes\n    nodes: u64,\n}\n/// When.\nat: u64,\n";
        assert_eq!(short_doc_comments(source, 3), [(1, "Its name.".to_owned()), (10, "When.".to_owned())]);
    }

    #[test]
    fn tests_are_found_with_other_attributes_between() {
        let source =
            "#[test]\nfn one() {}\nfn no_test() {}\n    #[tokio::test(start)]\n    #[ignore]\n    async fn two() {}\n";
        assert_eq!(test_names(source).collect::<Vec<_>>(), ["one", "two"]);
    }
}
