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
    /// As it was typed, without comments.
    Command(String),
    /// A query that a command follows before any semicolon.
    Unterminated,
}

#[derive(Default)]
pub(super) struct Statements {
    pending: String,
    has_ended: bool,
    progress: Progress,
}

/// What is known about the pending text, so that a long query is not parsed again for each line with a semicolon.
#[derive(Default)]
struct Progress {
    /// The length of the complete declarations at its start.
    prolog_bytes: usize,
    /// Set if it was last found to end inside a string, a comment or the like.
    unclosed: Option<Unclosed>,
    #[cfg(test)]
    parsed_bytes: usize,
}

#[derive(Clone, Copy)]
struct Unclosed {
    /// The length of the text that does not close it.
    open_bytes: usize,
    /// What closes it if it is a string.
    quote: Option<char>,
}

/// What ends comments, CDATA sections, processing instructions and pragmas.
const CLOSING_MARKS: [&str; 5] = [":)", "-->", "]]>", "?>", "#)"];

impl Progress {
    /// The offset at which the text stops being XQuery; `None` if it is the beginning of a query. The text must extend
    /// that of the previous call by whole lines.
    fn end_of_xquery(&mut self, text: &str) -> Option<usize> {
        if let Some(Unclosed { open_bytes, quote }) = &mut self.unclosed {
            let added = &text[std::mem::replace(open_bytes, text.len())..];
            if !quote.is_some_and(|quote| added.contains(quote))
                && !CLOSING_MARKS.iter().any(|mark| added.contains(mark))
            {
                return None;
            }
        }
        let start = self.prolog_bytes;
        let end = self.end_after(text, start)?;
        // Only the whole text shows whether its declarations fit together.
        if start == 0 { Some(end) } else { self.end_after(text, 0) }
    }

    /// As [`Self::end_of_xquery`], for the text from `start` on.
    fn end_after(&mut self, text: &str, start: usize) -> Option<usize> {
        #[cfg(test)]
        {
            self.parsed_bytes += text.len() - start;
        }
        self.unclosed = None;
        let Err(error) = parse_module(&text[start..], None) else { return Some(text.len()) };
        let Some((offset, _)) = error.span else { return Some(text.len()) };
        let end = start + offset as usize;
        let rest = text.get(end..).unwrap_or_default();
        if error.cause == Some(Cause::Unclosed) {
            let quote = rest.chars().next().filter(|first| matches!(first, '"' | '\''));
            self.unclosed = Some(Unclosed { open_bytes: text.len(), quote });
            return None;
        }
        if !rest.trim().is_empty() {
            return Some(end);
        }
        // The semicolon may also be the content of an element, which no query body could follow.
        if let Some(semicolon) = final_semicolon(text).filter(|semicolon| *semicolon >= start)
            && parse_module(&format!("{} 1", &text[start..=semicolon]), None).is_ok()
        {
            self.prolog_bytes = semicolon + 1;
        }
        None
    }
}

/// The text after its leading whitespace and comments; `None` if one of them is not closed.
fn after_comments(text: &str) -> Option<&str> {
    let mut rest = text;
    let mut depth = 0_usize;
    loop {
        if let Some(inside) = rest.strip_prefix("(:") {
            (rest, depth) = (inside, depth + 1);
        } else if depth == 0 && !rest.starts_with(char::is_whitespace) {
            return Some(rest);
        } else if let Some(outside) = rest.strip_prefix(":)") {
            (rest, depth) = (outside, depth - 1);
        } else {
            rest = &rest[rest.chars().next()?.len_utf8()..];
        }
    }
}

/// The length of the command at the start of the text, with the semicolon that directly follows it.
fn command_length(text: &str) -> Option<usize> {
    if !text.starts_with('\\') {
        let rest = text.trim_start_matches(|character: char| character.is_ascii_alphabetic());
        let word = &text[..text.len() - rest.len()];
        let is_command = BARE_COMMANDS.iter().any(|bare| word.eq_ignore_ascii_case(bare))
            && after_comments(rest).is_some_and(|next| next.is_empty() || next.starts_with(';'));
        return is_command.then(|| word.len() + usize::from(rest.starts_with(';')));
    }
    let line = text.lines().next().unwrap_or_default();
    let mut quote = None;
    let mut characters = line.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        match (character, quote) {
            ('\\', None | Some('"')) => _ = characters.next(),
            ('\'' | '"', None) => quote = Some(character),
            (_, Some(open)) if open == character => quote = None,
            (';', None) => return Some(at + 1),
            ('(', None) if line[at..].starts_with("(:") => return Some(at),
            _ => {}
        }
    }
    Some(line.len())
}

/// Whether a semicolon in the line may end a query. Those of entity references do not, and a long XML literal would
/// otherwise be parsed once for each of its lines.
fn may_end_query(line: &str) -> bool {
    let is_in_reference = |character: char| character.is_ascii_alphanumeric() || character == '#';
    line.match_indices(';').any(|(at, _)| !line[..at].trim_end_matches(is_in_reference).ends_with('&'))
}

/// The offset of the semicolon in the last line that only whitespace and comments follow.
fn final_semicolon(text: &str) -> Option<usize> {
    let start = text.trim_end().rfind('\n').unwrap_or(0);
    let mut semicolons = text[start..].match_indices(';').map(|(at, _)| start + at);
    semicolons.find(|at| after_comments(&text[at + 1..]) == Some(""))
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
        self.take(self.pending.len());
    }

    /// Removes the beginning of the pending text.
    fn take(&mut self, bytes: usize) -> String {
        (self.progress.prolog_bytes, self.progress.unclosed) = (0, None);
        self.pending.drain(..bytes).collect()
    }

    pub(super) fn is_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether more than whitespace and comments is pending.
    pub(super) fn has_text(&self) -> bool {
        after_comments(&self.pending) != Some("")
    }

    /// Removes and returns the first statement, if it is complete.
    pub(super) fn pop(&mut self) -> Option<Statement> {
        while let Some(text) = after_comments(&self.pending) {
            let start = self.pending.len() - text.len();
            if text.is_empty() {
                self.clear();
                return None;
            }
            if text.starts_with(';') {
                self.take(start + 1);
            } else if let Some(length) = command_length(text) {
                // A leading space keeps the command out of the history file.
                let space = if self.pending.starts_with(' ') { " " } else { "" };
                let command = format!("{space}{}", text[..length].trim_end());
                self.take(start + length);
                return Some(Statement::Command(command));
            } else {
                break;
            }
        }
        self.pop_query()
    }

    fn pop_query(&mut self) -> Option<Statement> {
        let last_line = self.pending.lines().next_back().unwrap_or_default();
        let meets_command = after_comments(last_line).is_some_and(|text| text.starts_with('\\'));
        if !(may_end_query(last_line) || meets_command || self.has_ended) {
            return None;
        }
        let end = self.progress.end_of_xquery(&self.pending).or(self.has_ended.then_some(self.pending.len()))?;
        if self.pending[end..].starts_with(';') {
            let text = self.take(end);
            self.take(1);
            return Some(Statement::Query(text));
        }
        if meets_command {
            self.clear();
            return Some(Statement::Unterminated);
        }
        // The query is invalid, or the input has ended.
        let end = final_semicolon(&self.pending).or(self.has_ended.then(|| self.pending.trim_end().len()))?;
        let text = self.take(end);
        self.clear();
        Some(Statement::Query(text))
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
    fn comments_do_not_hide_a_command_or_a_final_semicolon() {
        assert_eq!(
            typed(
                "(: a (: nested\n:) one :)\nbegin;\n1; (: b; :)\n(: c :)commit (: d :) ;\n\\use a (: e\n:)\nquit (: f :)"
            ),
            [command("begin;"), query("1"), command("commit"), command("\\use a"), command("quit")]
        );
        assert_eq!(typed("1 2; (: note :)\n3;"), [query("1 2"), query("3")]);
        assert_eq!(typed("(: begin;\n\\commit\n1;"), []);
        assert_eq!(typed("delete nodes //a\n(: now :) \\commit"), [Statement::Unterminated]);
    }

    #[test]
    fn a_line_may_have_several_statements() {
        assert_eq!(typed("begin;1;commit;"), [command("begin;"), query("1"), command("commit;")]);
        assert_eq!(typed("\\begin; 1; \\commit"), [command("\\begin;"), query(" 1"), command(" \\commit")]);
        assert_eq!(typed("\\ls a 'b;(:' \\;;2;"), [command("\\ls a 'b;(:' \\;;"), query("2")]);
        assert_eq!(typed("1; delete nodes //a\n[@old]"), [query("1")]);
        assert_eq!(typed("1; 'a\n'; begin-date; begin/a;"), ["1", " 'a\n'", " begin-date", " begin/a"].map(query));
    }

    #[test]
    fn the_end_of_the_input_ends_the_last_query() {
        for (line, expected) in [
            ("1; 2", vec![query("1"), query(" 2")]),
            ("<a>", vec![query("<a>")]),
            ("1; (: done :)", vec![query("1")]),
            ("(: open", vec![query("(: open")]),
            ("", vec![]),
        ] {
            let mut statements = Statements::default();
            statements.push(line).unwrap();
            statements.end();
            assert_eq!(std::iter::from_fn(|| statements.pop()).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn a_long_query_is_parsed_a_constant_number_of_times() {
        for (before, line, after) in [
            ("declare namespace p = 'urn:p';", "declare variable $p:vN := <p:a>N;</p:a>; (: N :)", "1"),
            ("", "declare function local:fN() {\n'a;\n' };", "1"),
            ("\"", "let n = 'N';", "\""),
            ("<a><![CDATA[", "let n = 'N';", "]]></a>"),
            ("1 (:", "N;", ":)"),
        ] {
            let lines = Vec::from_iter((0..200).map(|n| line.replace('N', &n.to_string())));
            let text = format!("{before}{}\n{after}", lines.join("\n"));
            let (mut statements, mut found) = (Statements::default(), Vec::new());
            for line in format!("{text};\n2;").lines() {
                statements.push(line).unwrap();
                found.extend(std::iter::from_fn(|| statements.pop()));
            }
            assert_eq!(found, [query(&text), query("2")]);
            assert!(statements.progress.parsed_bytes <= 4 * text.len(), "{line}: {}", statements.progress.parsed_bytes);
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
