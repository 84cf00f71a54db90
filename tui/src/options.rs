//! The flags of the dashboard, and what the terminal and the environment allow.

use crate::limits::{COLUMNS_DEFAULT, COLUMNS_MAX, COLUMNS_MIN, INTERVAL_MS_DEFAULT, INTERVAL_MS_MAX, INTERVAL_MS_MIN};
use crate::model::Screen;
use crate::theme::Palette;
use std::path::PathBuf;

#[derive(clap::Args, Clone, Debug)]
pub struct Options {
    /// Print one frame as text and exit (the default without a terminal)
    #[arg(long)]
    pub once: bool,
    /// Width of the printed frame, in columns
    #[arg(long, default_value_t = COLUMNS_DEFAULT, value_parser = clap::value_parser!(u16).range(i64::from(COLUMNS_MIN)..=i64::from(COLUMNS_MAX)))]
    pub width: u16,
    /// Write the frame to a file as an SVG image
    #[arg(long, value_name = "FILE", requires = "once")]
    pub svg: Option<PathBuf>,
    /// Print the cluster state as one JSON object and exit
    #[arg(long, conflicts_with_all = ["once", "svg"])]
    pub json: bool,
    /// With --json, print one line per snapshot until interrupted
    #[arg(long, requires = "json")]
    pub watch: bool,
    /// Record every snapshot to a file, one line of JSON each
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    /// Replay a recording instead of connecting to a cluster
    #[arg(long, value_name = "FILE", conflicts_with = "record")]
    pub replay: Option<PathBuf>,
    /// Screen to show at startup
    #[arg(long, value_enum, default_value = "overview")]
    pub screen: Screen,
    /// Refresh interval, such as 1s or 500ms
    #[arg(long, default_value_t = Interval(INTERVAL_MS_DEFAULT), value_parser = Interval::parse)]
    pub interval: Interval,
    /// Color palette; NO_COLOR disables colors
    #[arg(long, value_enum)]
    pub palette: Option<Palette>,
    /// Use ASCII characters only (the default if the locale is not UTF-8)
    #[arg(long)]
    pub ascii: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Interval(pub u32);

impl Interval {
    fn parse(text: &str) -> Result<Self, String> {
        let rule = || format!("expected a number and a unit, from {INTERVAL_MS_MIN}ms to {}s", INTERVAL_MS_MAX / 1000);
        let time = phoenixmldb_types::units::duration(text).map_err(|_| rule())?;
        let ms = u32::try_from(time.as_millis()).map_err(|_| rule())?;
        if (INTERVAL_MS_MIN..=INTERVAL_MS_MAX).contains(&ms) { Ok(Self(ms)) } else { Err(rule()) }
    }
}

impl std::fmt::Display for Interval {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0.is_multiple_of(1000) { write!(f, "{}s", self.0 / 1000) } else { write!(f, "{}ms", self.0) }
    }
}

/// What the terminal and the environment allow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Surroundings {
    /// Whether frames can be drawn and keys read.
    pub terminal: bool,
    pub colors: bool,
    pub utf8: bool,
}

impl Surroundings {
    /// The surroundings of this process.
    #[must_use]
    pub fn detect() -> Self {
        use std::io::IsTerminal;
        let terminal = std::io::stdout().is_terminal() && std::io::stdin().is_terminal();
        Self::of(terminal, |name| std::env::var(name).ok())
    }

    /// The surroundings that an environment describes. A terminal with `TERM=dumb` cannot draw. `NO_COLOR` with any
    /// value forbids colours. The first of `LC_ALL`, `LC_CTYPE` and `LANG` with a value names the encoding.
    #[must_use]
    pub fn of(terminal: bool, variable: impl Fn(&str) -> Option<String>) -> Self {
        let set = |name: &str| variable(name).filter(|value| !value.is_empty());
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(set).unwrap_or_default().to_ascii_lowercase();
        Self {
            terminal: terminal && set("TERM").is_some_and(|term| term != "dumb"),
            colors: set("NO_COLOR").is_none(),
            utf8: locale.contains("utf-8") || locale.contains("utf8"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn around(terminal: bool, variables: &[(&str, &str)]) -> Surroundings {
        Surroundings::of(terminal, |name| {
            variables.iter().find(|(other, _)| *other == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn a_dumb_terminal_cannot_draw() {
        assert!(around(true, &[("TERM", "xterm")]).terminal);
        assert!(!around(true, &[("TERM", "dumb")]).terminal);
        assert!(!around(false, &[("TERM", "xterm")]).terminal);
    }

    #[test]
    fn the_first_locale_with_a_value_counts() {
        assert!(around(true, &[("LC_ALL", ""), ("LANG", "de_DE.UTF-8")]).utf8);
        assert!(!around(true, &[("LC_ALL", "C"), ("LANG", "de_DE.UTF-8")]).utf8);
        assert!(!around(true, &[]).utf8);
    }

    #[test]
    fn no_color_forbids_colours_with_any_value() {
        assert!(!around(true, &[("NO_COLOR", "1")]).colors);
        assert!(around(true, &[("NO_COLOR", "")]).colors);
    }

    #[test]
    fn intervals_have_bounds() {
        assert_eq!(Interval::parse("500ms"), Ok(Interval(500)));
        assert_eq!(Interval::parse("2s"), Ok(Interval(2_000)));
        assert_eq!(Interval::parse("0.5min"), Ok(Interval(30_000)));
        assert!(Interval::parse("5ms").is_err() && Interval::parse("2h").is_err() && Interval::parse("s").is_err());
    }
}
