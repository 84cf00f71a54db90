//! Divides input into queries and commands.
//!
//! XQuery has semicolons of its own, in prologs, strings, comments and XML. Only its parser can tell them from the one
//! that ends a query, which is the first that it rejects.

use super::limits::STATEMENT_BYTES_MAX;
use crate::error::CliError;
use phoenixmldb_xdm::error::Cause;
use phoenixmldb_xquery::syntax::{normalize_lines, parse_module};

/// Commands that need no backslash, because users of other shells type them. Alone, none is a query that could succeed.
const BARE_COMMANDS: [&str; 6] = ["begin", "commit", "rollback", "help", "quit", "exit"];

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Statement {
    /// Its text lacks the final semicolon.
    Query(String),
    /// The whole line, as it was typed.
    Command(String),
    /// A query that a command follows before any semicolon.
    Unterminated,
}

#[derive(Default)]
pub(super) struct Statements {
    pending: String,
    has_ended: bool,
}

/// The offset at which the text stops being XQuery; `None` if it is the beginning of a query.
fn end_of_xquery(text: &str) -> Option<usize> {
    let Err(error) = parse_module(text, None) else { return Some(text.len()) };
    let Some((start, _)) = error.span else { return Some(text.len()) };
    let is_unclosed = error.cause == Some(Cause::Unclosed);
    Some(start as usize).filter(|start| !is_unclosed && text.get(*start..).is_some_and(|rest| !rest.trim().is_empty()))
}

/// Whether the text has only whitespace and comments.
fn is_blank(text: &str) -> bool {
    parse_module(text, None).is_err_and(|error| error.cause == Some(Cause::EmptyQuery))
}

fn is_command(line: &str) -> bool {
    let word = line.trim().trim_end_matches(';');
    word.starts_with('\\') || BARE_COMMANDS.iter().any(|bare| word.eq_ignore_ascii_case(bare))
}

pub(super) fn too_long() -> CliError {
    CliError::usage(format!("the statement exceeds {STATEMENT_BYTES_MAX} bytes"))
        .next("end each query with a semicolon, and store large documents with put or import")
}

impl Statements {
    /// Adds a line without its line end. Error: the statement is too long, and has been discarded.
    pub(super) fn push(&mut self, line: &str) -> Result<(), CliError> {
        if self.pending.len() + line.len() > STATEMENT_BYTES_MAX {
            self.clear();
            return Err(too_long());
        }
        self.pending.push_str(&normalize_lines(line));
        self.pending.push('\n');
        Ok(())
    }

    /// No more lines follow, so the last query needs no semicolon.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
    }

    pub(super) fn clear(&mut self) {
        self.pending.clear();
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Removes the text before `end`, and the one-byte separator there.
    fn split(&mut self, end: usize) -> String {
        let mut text: String = self.pending.drain(..=end).collect();
        text.pop();
        text
    }

    /// Removes and returns the first statement, if it is complete.
    pub(super) fn pop(&mut self) -> Option<Statement> {
        loop {
            let line_end = self.pending.find('\n')?;
            if self.pending[..line_end].trim().is_empty() {
                self.split(line_end);
                continue;
            }
            if is_command(&self.pending[..line_end]) {
                return Some(Statement::Command(self.split(line_end)));
            }
            let last_line = self.pending.lines().next_back().unwrap_or_default().trim();
            let meets_command = last_line.starts_with('\\');
            if !(last_line.ends_with(';') || meets_command || self.has_ended) {
                return None;
            }
            let end = end_of_xquery(&self.pending).or(self.has_ended.then_some(self.pending.len()))?;
            let (before, rest) = self.pending.split_at(end);
            let text = if rest.starts_with(';') {
                self.split(end)
            } else if rest.starts_with('\\') && is_blank(before) {
                self.pending.drain(..end);
                continue;
            } else if meets_command {
                self.clear();
                return Some(Statement::Unterminated);
            } else {
                let whole = std::mem::take(&mut self.pending);
                whole.trim_end().strip_suffix(';').unwrap_or(whole.trim_end()).to_owned()
            };
            if !is_blank(&text) {
                return Some(Statement::Query(text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> Statement {
        Statement::Query(text.to_owned())
    }

    fn command(text: &str) -> Statement {
        Statement::Command(text.to_owned())
    }

    /// The statements that are complete without the end of the input.
    fn typed(input: &str) -> Vec<Statement> {
        let mut statements = Statements::default();
        let mut found = Vec::new();
        for line in input.lines() {
            statements.push(line).unwrap();
            found.extend(std::iter::from_fn(|| statements.pop()));
        }
        found
    }

    #[test]
    fn a_query_does_not_run_before_its_semicolon() {
        assert_eq!(typed("delete nodes //a\n\n"), []);
        assert_eq!(typed("delete nodes //a\n  [@old];"), [query("delete nodes //a\n  [@old]")]);
        assert_eq!(typed("'é';2;\n;\n3 ; "), [query("'é'"), query("2"), query("3 ")]);
    }

    #[test]
    fn the_semicolons_of_xquery_do_not_end_a_query() {
        for text in [
            "xquery version '3.1';\ndeclare variable $a := 1;\ndeclare function local:f() { 1 };\n$a",
            "'a;\n\\quit\nb'",
            "count((1, \"a;\nb\"))",
            "1 (: a;\n:) + 2",
            "(: a;\n:) 2",
            "for (: a;\n:) $a in 1 return $a",
            "<a b='c;\n'>&amp;\nquit\n<![CDATA[;\n]]><!-- ;\n--><?p ;\n?></a>",
            "``[a;\nb]``",
            "(# local:a ;\n#) { 1 }",
        ] {
            assert_eq!(typed(&format!("{text};")), [query(text)]);
        }
    }

    #[test]
    fn an_invalid_query_ends_at_its_semicolon_too() {
        assert_eq!(typed("1 +;\ncount(1;\n1 2\n3;"), [query("1 +"), query("count(1"), query("1 2\n3")]);
    }

    #[test]
    fn a_command_is_one_line_between_queries() {
        assert_eq!(
            typed("(: start :)\n\\begin --read-only\n1;\nCOMMIT;\nquit"),
            [command("\\begin --read-only"), query("1"), command("COMMIT;"), command("quit")]
        );
        assert_eq!(typed("delete nodes //a\n\\commit\n1;"), [Statement::Unterminated, query("1")]);
    }

    #[test]
    fn the_end_of_the_input_ends_the_last_query() {
        for (line, expected) in [
            ("1; 2", vec![query("1"), query(" 2")]),
            ("<a>", vec![query("<a>")]),
            ("1; (: done :)", vec![query("1")]),
            ("", vec![]),
        ] {
            let mut statements = Statements::default();
            statements.push(line).unwrap();
            statements.end();
            assert_eq!(std::iter::from_fn(|| statements.pop()).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn a_statement_cannot_grow_without_limit() {
        let mut statements = Statements::default();
        statements.push(&"1".repeat(STATEMENT_BYTES_MAX)).unwrap();
        assert!(statements.push("1").is_err());
        assert!(!statements.is_pending());
    }
}
