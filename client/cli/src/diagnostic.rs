//! Errors of queries, with the line of the query and the wrong part underlined.
//!
//! Errors look the same whether the query ran on this machine or in a cluster. A terminal gets colours and box lines;
//! programs, and terminals with `NO_COLOR`, get ASCII.

use crate::output::shown;
use miette::{Diagnostic, GraphicalReportHandler, GraphicalTheme, LabeledSpan, NamedSource, SourceCode};
use phoenixmldb_client::ErrorClass;
use phoenixmldb_status::format::is_obeyed;
use phoenixmldb_xquery::syntax::locate;
use std::fmt;
use std::io::{IsTerminal, Write};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Look {
    Plain,
    /// Box lines and colours.
    Terminal,
}

impl Look {
    /// The look for the standard error stream.
    #[must_use]
    pub fn of_stderr() -> Self {
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
            || std::env::var_os("TERM").is_some_and(|value| value == "dumb")
            || !std::io::stderr().is_terminal();
        if plain { Self::Plain } else { Self::Terminal }
    }
}

/// An error of a query, with its place if it has one.
#[derive(Debug)]
pub struct Problem {
    code: String,
    message: String,
    help: Option<String>,
    source: Option<NamedSource<String>>,
    /// Offset and length in bytes.
    span: (usize, usize),
}

impl Problem {
    /// An error without a place.
    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        let message: String = message.into();
        let message = shown(&message).into_owned();
        let code: String = code.into();
        Self { code: shown(&code).into_owned(), message, help: None, source: None, span: (0, 0) }
    }

    /// Adds what to do next.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        let help: String = help.into();
        self.help = Some(shown(&help).into_owned()).filter(|help| !help.is_empty());
        self
    }

    /// Adds a place: byte offsets in `text`, the module called `name`. Of several lines only the first is underlined.
    #[must_use]
    pub fn within(mut self, name: &str, text: &str, start: usize, end: usize) -> Self {
        let start = (0..=start.min(text.len())).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0);
        let line_end = text[start..].find('\n').map_or(text.len(), |at| start + at);
        let end = (start..=end.clamp(start, line_end)).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(start);
        self.span = (start, text[start..end].trim_end().len());
        // Replaces control characters by others with as many bytes, so that the offsets stay right.
        let stand_in = |character: char| match character.len_utf8() {
            1 => '?',
            2 => '¿',
            _ => '\u{fffd}',
        };
        let safe = |(at, character): (usize, char)| match character {
            // On its own, a carriage return would let the rest of the line overwrite its beginning.
            '\r' if text[at..].starts_with("\r\n") => '\r',
            '\r' => '\n',
            _ if is_obeyed(character) => stand_in(character),
            _ => character,
        };
        self.source = Some(NamedSource::new(shown(name), text.char_indices().map(safe).collect::<String>()));
        self
    }

    /// Adds a place: line and column in characters, both from 1. The word or symbol there is underlined.
    #[must_use]
    pub fn at(self, name: &str, text: &str, line: usize, column: usize) -> Self {
        let line_start = match line {
            0 | 1 => 0,
            line => text.match_indices('\n').nth(line - 2).map_or(text.len(), |(at, _)| at + 1),
        };
        let rest = &text[line_start..];
        let start = rest.char_indices().nth(column.saturating_sub(1)).map_or(text.len(), |(at, _)| line_start + at);
        let word = |c: char| c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':' | '$');
        let length = text[start..].find(|c| !word(c)).unwrap_or(text.len() - start);
        let length = if length == 0 { text[start..].chars().next().map_or(0, char::len_utf8) } else { length };
        self.within(name, text, start, start + length)
    }

    /// The error as lines of text.
    #[must_use]
    pub fn render(&self, look: Look) -> String {
        let theme = match look {
            Look::Plain => GraphicalTheme::none(),
            Look::Terminal => GraphicalTheme::unicode(),
        };
        let handler = GraphicalReportHandler::new_themed(theme).with_links(false).with_wrap_lines(false);
        let mut report = String::new();
        if handler.render_report(&mut report, self).is_err() {
            return format!("{self}\n");
        }
        // Padding at the ends of lines would get in the way of whoever copies the text.
        let lines: Vec<&str> = report.lines().map(str::trim_end).collect();
        format!("{}\n", lines.join("\n").trim_matches('\n'))
    }

    /// Prints the error on stderr. Its parts are already escaped, so its colours are written as they are.
    pub fn report(&self) {
        // An error here could only be reported on stderr, too.
        drop(std::io::stderr().lock().write_all(self.render(Look::of_stderr()).as_bytes()));
    }

    /// Line and column of the place, both from 1.
    #[must_use]
    pub fn place(&self) -> Option<(u32, u32)> {
        let location = locate(self.source.as_ref()?.inner(), self.span.0, None);
        Some((location.line, location.column))
    }
}

/// What to type next after an error of a query, where the command line has a flag for it; otherwise empty.
#[must_use]
pub const fn hint(class: Option<ErrorClass>) -> &'static str {
    match class {
        Some(ErrorClass::MapNotSerializable) => "add -o json",
        _ => "",
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.code.is_empty() { f.write_str(&self.message) } else { write!(f, "{}: {}", self.code, self.message) }
    }
}

impl std::error::Error for Problem {}

impl Diagnostic for Problem {
    fn help<'a>(&'a self) -> Option<Box<dyn fmt::Display + 'a>> {
        self.help.as_ref().map(|help| Box::new(help) as Box<dyn fmt::Display>)
    }

    fn source_code(&self) -> Option<&dyn SourceCode> {
        self.source.as_ref().map(|source| source as &dyn SourceCode)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        self.source.as_ref()?;
        Some(Box::new(std::iter::once(LabeledSpan::new(None, self.span.0, self.span.1))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_part_of_an_error_has_control_characters() {
        let hostile = "a\u{9b}45m\u{202e}\rb";
        let text = Problem::new(hostile, hostile).help(hostile).within(hostile, hostile, 0, 1).render(Look::Plain);
        assert!(!text.contains(is_obeyed), "{text:?}");
    }

    #[test]
    fn offsets_and_columns_name_the_same_place() {
        let text = "for $x in 1\nreturn $nothing + é";
        let by_offsets = Problem::new("XPST0008", "").within("q", text, 19, 27);
        let by_place = Problem::new("XPST0008", "").at("q", text, 2, 8);
        assert_eq!((by_offsets.place(), by_offsets.span), (Some((2, 8)), (19, 8)));
        assert_eq!(by_offsets.span, by_place.span);
        // Places outside the text, and inside a character, do not panic.
        for (start, end) in [(1000, 2000), (text.len() - 1, text.len()), (5, 3)] {
            assert!(!Problem::new("X", "m").within("q", text, start, end).render(Look::Plain).is_empty());
        }
        for (line, column) in [(9, 9), (2, 99), (0, 0)] {
            assert!(!Problem::new("X", "m").at("q", text, line, column).render(Look::Plain).is_empty());
        }
    }
}
