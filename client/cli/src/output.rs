//! Where text goes: results to stdout as text or JSON, notes and errors to stderr.
//!
//! A program that reads the output gets every byte. A terminal would obey control characters, and documents and names
//! may hold some that an attacker has put there: on a terminal they are escaped, as in `\u{1b}`.

use crate::error::CliError;
use crate::exit::Exit;
use phoenixmldb_backup::job::{Observer, Stage, Tally};
use phoenixmldb_status::format::is_obeyed;
use serde_json::{Value, json};
use std::borrow::Cow;
use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

/// Version of the JSON format.
const API_VERSION: &str = "phoenixmldb.io/v1";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
pub enum Output {
    /// Human-readable text
    #[default]
    Text,
    /// Human-readable table
    Table,
    /// Table with all columns
    Wide,
    /// JSON, which is also valid YAML
    Json,
    /// XML; query only
    Xml,
    /// HTML; query only
    Html,
    /// XHTML; query only
    Xhtml,
    /// Any item, in XQuery syntax; query only
    Adaptive,
    /// CSV, with one row per item; query only
    Csv,
}

impl Output {
    pub(crate) fn is_table(self) -> bool {
        matches!(self, Self::Table | Self::Wide)
    }

    /// The serialization method of a query with this output. A table is made from the rows of CSV.
    pub(crate) fn method(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
            Self::Xml => "xml",
            Self::Html => "html",
            Self::Xhtml => "xhtml",
            Self::Adaptive => "adaptive",
            Self::Csv | Self::Table | Self::Wide => "csv",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Color {
    /// On a terminal, unless `NO_COLOR` is set
    Auto,
    /// Always
    Always,
    /// Never
    Never,
}

/// Set once the reader of standard output has closed its end of the pipe.
static IS_READER_GONE: AtomicBool = AtomicBool::new(false);

/// Standard output that discards what is written after its reader has gone. The command then still finishes its work
/// and ends with its own exit status.
pub(crate) struct Stdout;

impl Stdout {
    /// Whether anybody still reads the output. A command that does nothing but print may stop otherwise.
    pub(crate) fn has_reader() -> bool {
        !IS_READER_GONE.load(Ordering::Relaxed)
    }

    fn unless_closed(write: impl FnOnce(&mut std::io::Stdout) -> std::io::Result<()>) -> std::io::Result<()> {
        if !Self::has_reader() {
            return Ok(());
        }
        match write(&mut std::io::stdout()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => IS_READER_GONE.store(true, Ordering::Relaxed),
            other => other?,
        }
        Ok(())
    }

    /// Writes at once, without escaping.
    pub(crate) fn print(bytes: &[u8]) -> Result<(), CliError> {
        Self.write_all(bytes).and_then(|()| Self.flush()).map_err(|error| CliError::io(&error))
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        Self::unless_closed(|out| out.write_all(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Self::unless_closed(Write::flush)
    }
}

/// Writes results and notes.
pub struct Out {
    kind: Output,
    quiet: bool,
    color: bool,
    is_terminal: bool,
}

impl Out {
    /// Without a `kind` results are text. `quiet` leaves notes out. Error: `kind` is an output method, which only
    /// queries have.
    pub fn new(kind: Option<Output>, quiet: bool, color: Color) -> Result<Self, CliError> {
        let kind = kind.unwrap_or_default();
        if matches!(kind, Output::Xml | Output::Html | Output::Xhtml | Output::Adaptive | Output::Csv) {
            return Err(CliError::usage("only the query command supports xml, html, xhtml, adaptive and csv output")
                .next("use -o text or -o json"));
        }
        let is_terminal = std::io::stdout().is_terminal();
        let color = match color {
            Color::Always => true,
            Color::Never => false,
            Color::Auto => is_terminal && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty()),
        };
        Ok(Self { kind, quiet, color, is_terminal })
    }

    /// Whether results are JSON, for programs.
    #[must_use]
    pub fn json(&self) -> bool {
        self.kind == Output::Json
    }

    /// Whether only results and errors are wanted.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// Whether tables show all columns.
    #[must_use]
    pub fn wide(&self) -> bool {
        self.kind == Output::Wide
    }

    /// Whether `status` is to be a table and not its usual text.
    #[must_use]
    pub fn tabular(&self) -> bool {
        self.kind.is_table()
    }

    /// Prints a result, with control characters escaped on a terminal.
    pub fn text(&self, text: &str) -> Result<(), CliError> {
        Self::write(&self.shown(text))
    }

    /// Prints a binary document unchanged. A terminal gets it as text, with control characters escaped.
    pub fn bytes(&self, bytes: &[u8]) -> Result<(), CliError> {
        if self.is_terminal { self.text(&String::from_utf8_lossy(bytes)) } else { Stdout::print(bytes) }
    }

    fn shown<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.is_terminal { shown_result(text) } else { Cow::from(text) }
    }

    fn write(text: &str) -> Result<(), CliError> {
        Stdout::print(text.as_bytes())
    }

    pub fn line(&self, line: &str) -> Result<(), CliError> {
        self.text(&format!("{line}\n"))
    }

    /// Prints a status text; its states have colours where colours are allowed.
    pub fn states(&self, text: &str) -> Result<(), CliError> {
        if self.color { Self::write(&painted(&self.shown(text))) } else { self.text(text) }
    }

    /// Prints on stderr what is not a result; nothing with `--quiet`.
    pub fn note(&self, text: &str) {
        if !self.quiet {
            complain(&format!("{text}\n"));
        }
    }

    /// Names the nodes that still go by what held before a change. Returns how the command ends then.
    pub fn missing(&self, nodes: &[String]) -> Exit {
        if nodes.is_empty() {
            return Exit::Ok;
        }
        self.note(&format!("the change has not reached {} yet; it will be applied on reconnection", nodes.join(", ")));
        Exit::Partial
    }

    /// Clears the terminal, so that the next text replaces the last one. Output to a program or a file goes on instead.
    pub fn restart(&self) -> Result<(), CliError> {
        if self.is_terminal { Self::write("\u{1b}[H\u{1b}[2J") } else { Ok(()) }
    }

    /// Prints a value as one line of JSON.
    pub fn value(&self, kind: &str, value: &impl serde::Serialize) -> Result<(), CliError> {
        self.line(&document(kind, value)?.to_string())
    }
}

impl Observer for Out {
    fn note(&self, text: &str) {
        Self::note(self, text);
    }

    fn warn(&self, text: &str) {
        report(text);
    }

    fn progress(&self, tally: Tally) {
        let Tally { stage, documents, total, bytes } = tally;
        let done = match stage {
            Stage::Read => "read",
            Stage::Checked => "checked",
            Stage::Restored => "restored",
            Stage::Processed => "processed",
            Stage::Sent => "sent",
        };
        let of = if total > 0 { format!(" of {total}") } else { String::new() };
        let noun = if documents.max(total) == 1 { "document" } else { "documents" };
        self.note(&format!("{documents}{of} {noun} {done}, {}", bytesize::ByteSize(bytes)));
    }
}

/// A value as programs get it: its fields beside `apiVersion` and `kind`. A list becomes the field `items`.
pub(crate) fn document(kind: &str, value: &impl serde::Serialize) -> Result<Value, CliError> {
    let value = serde_json::to_value(value).map_err(|error| CliError::new(Exit::Failed, error.to_string()))?;
    let mut whole = json!({ "apiVersion": API_VERSION, "kind": kind });
    match (whole.as_object_mut(), value) {
        (Some(whole), Value::Object(fields)) => whole.extend(fields),
        (Some(whole), value) => drop(whole.insert("items".to_owned(), value)),
        (None, _) => {}
    }
    Ok(whole)
}

/// Prints on stderr, with control characters escaped on a terminal.
pub fn complain(text: &str) {
    let text = if std::io::stderr().is_terminal() { shown(text) } else { Cow::from(text) };
    // An error here could only be reported on stderr, too.
    drop(std::io::stderr().lock().write_all(text.as_bytes()));
}

/// Prints a line on stderr even with `--quiet`, with control characters escaped on a terminal.
pub(crate) fn report(text: &str) {
    complain(&format!("{text}\n"));
}

/// Like [`shown`], except that JSON remains valid and keeps its value.
pub(crate) fn shown_result(text: &str) -> Cow<'_, str> {
    if !text.contains(is_obeyed) || serde_json::from_str::<serde::de::IgnoredAny>(text).is_err() {
        return shown(text);
    }
    let mut all = String::with_capacity(text.len() + 8);
    // In valid JSON, a carriage return can only be whitespace, and the other characters can only be within strings.
    for character in text.chars().filter(|character| *character != '\r') {
        if is_obeyed(character) { all += &format!("\\u{:04x}", u32::from(character)) } else { all.push(character) }
    }
    Cow::from(all)
}

/// Parses an argument that the cluster stores and shows to others, such as an index definition.
pub(crate) fn printable(text: &str) -> Result<String, String> {
    match text.chars().find(|character| is_obeyed(*character)) {
        Some(character) => Err(format!("it contains the control character {}", character.escape_unicode())),
        None => Ok(text.to_owned()),
    }
}

/// The text with the characters escaped that a terminal would obey.
#[must_use]
pub fn shown(text: &str) -> Cow<'_, str> {
    if !text.contains(is_obeyed) {
        return Cow::from(text);
    }
    let mut all = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        if is_obeyed(character) { all.extend(character.escape_unicode()) } else { all.push(character) }
    }
    Cow::from(all)
}

/// Like [`shown`], for a cell of a table, where a line break or a tab could forge a row or a column.
pub(crate) fn one_line(text: &str) -> String {
    shown(text).replace('\n', r"\n").replace('\t', r"\t")
}

/// Colours the first state of each line: green for healthy, yellow for impaired, red for missing.
fn painted(text: &str) -> String {
    let paint =
        [("healthy", 32), ("(balanced)", 32), ("down", 31), ("unavailable", 31), ("inconsistent", 31), ("none", 31)];
    let warn =
        ["lagging", "suspect", "joining", "draining", "under-replicated", "unbalanced", "rebalancing", "forming"];
    let paint = paint.into_iter().chain(warn.map(|word| (word, 33)));
    let paint: Vec<(&str, u8)> = paint.collect();
    let line = |line: &str| {
        let found = paint.iter().filter_map(|(word, color)| Some((line.find(word)?, *word, *color)));
        match found.min() {
            Some((at, word, color)) => {
                format!("{}\u{1b}[{color}m{word}\u{1b}[0m{}\n", &line[..at], &line[at + word.len()..])
            }
            None => format!("{line}\n"),
        }
    };
    text.lines().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(shown("a\tb\nö\u{feff}"), "a\tb\nö\u{feff}");
        assert_eq!(
            shown("\u{9b}2J \u{1b}]0;x\u{7} \r\u{7f} abc\u{202e}gpj"),
            r"\u{9b}2J \u{1b}]0;x\u{7} \u{d}\u{7f} abc\u{202e}gpj"
        );
    }

    #[test]
    fn escaped_json_keeps_its_value() {
        assert_eq!(shown_result("{\"a\":\r\n\"\u{9b}\u{202e}\"}\n"), "{\"a\":\n\"\\u009b\\u202e\"}\n");
        assert_eq!(shown_result("<a>\u{202e}</a>"), r"<a>\u{202e}</a>");
    }

    #[test]
    fn stored_arguments_have_no_control_characters() {
        assert_eq!(printable("Q{urn:größe}a").as_deref(), Ok("Q{urn:größe}a"));
        assert_eq!(printable("Q{\u{1b}}a").unwrap_err(), r"it contains the control character \u{1b}");
    }

    #[test]
    fn the_first_state_of_a_line_is_coloured() {
        let text = painted("Leader: node1\n  node1: healthy (leader)\n  node3: down 4s (follower)\n");
        assert_eq!(
            text,
            "Leader: node1\n  node1: \u{1b}[32mhealthy\u{1b}[0m (leader)\n  node3: \u{1b}[31mdown\u{1b}[0m 4s (follower)\n"
        );
    }
}
