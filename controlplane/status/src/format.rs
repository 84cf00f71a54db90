//! Numbers, sizes and durations as short text. The dashboard needs at most five columns for a size, which `bytesize` exceeds,
//! and the forms of the manual, such as `2h05m`, which `jiff` does not print.

/// Stands for an unknown figure.
pub const UNKNOWN: &str = "-";

#[must_use]
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(' ');
        }
        text.push(digit);
    }
    text
}

/// `1 node`, `3 nodes`
#[must_use]
pub fn plural(count: usize, what: &str) -> String {
    phoenixmldb_types::units::counted(count as u64, what)
}

/// `999`, `1.2k`, `98k`, `4.0M`: at most five columns.
#[must_use]
pub fn short(number: u64) -> String {
    scaled(number as f64, 1000.0, &["", "k", "M", "G", "T", "P", "E"], true)
}

/// `999`, `1k`, `98k`, `4M`: at most four columns.
#[must_use]
pub fn shorter(number: u64) -> String {
    scaled(number as f64, 1000.0, &["", "k", "M", "G", "T", "P", "E"], false)
}

/// `512`, `6.1K`, `98M`: bytes by powers of 1024, at most five columns.
#[must_use]
pub fn bytes(number: u64) -> String {
    scaled(number as f64, 1024.0, &["B", "K", "M", "G", "T", "P", "E"], true)
}

fn scaled(mut value: f64, step: f64, units: &[&str], fraction: bool) -> String {
    let mut unit = 0;
    // 999.5 would be rounded to four digits.
    while value >= 999.5 && unit + 1 < units.len() {
        value /= step;
        unit += 1;
    }
    if fraction && unit > 0 && value < 9.95 {
        format!("{value:.1}{}", units[unit])
    } else {
        format!("{value:.0}{}", units[unit])
    }
}

/// A rate per second: `0.4`, `12`, `4 812`.
#[must_use]
pub fn rate(per_s: f64) -> String {
    match per_s {
        value if !value.is_finite() || value < 0.0 => UNKNOWN.to_owned(),
        0.0 => "0".to_owned(),
        value if value < 9.95 => format!("{value:.1}"),
        value => count(value.round() as u64),
    }
}

/// A latency: `0.4ms`, `14ms`, `2.9s`. Zero means that nothing was measured.
#[must_use]
pub fn latency(ms: f64) -> String {
    match ms {
        value if !value.is_finite() || value <= 0.0 => UNKNOWN.to_owned(),
        value if value < 9.95 => format!("{value:.1}ms"),
        value if value < 999.5 => format!("{value:.0}ms"),
        value => format!("{:.1}s", value / 1000.0),
    }
}

#[must_use]
pub fn percent(value: f64) -> String {
    if value.is_finite() && value >= 0.0 { format!("{value:.0}%") } else { UNKNOWN.to_owned() }
}

/// A duration in its two largest units: `42s`, `1m42s`, `2h05m`, `3d04h`.
#[must_use]
pub fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3600 => format!("{}m{:02}s", seconds / 60, seconds % 60),
        3600..86400 => format!("{}h{:02}m", seconds / 3600, seconds / 60 % 60),
        _ => format!("{}d{:02}h", seconds / 86400, seconds / 3600 % 24),
    }
}

/// The time of day in UTC, `21:04:10`. `ms` counts from 1970.
#[must_use]
pub fn time(ms: u64) -> String {
    let seconds = ms / 1000 % 86400;
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Whether a terminal obeys a character instead of showing it: control characters, and those that change the direction
/// of writing.
#[must_use]
pub fn is_obeyed(character: char) -> bool {
    let turns =
        matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    turns || (character.is_control() && !matches!(character, '\t' | '\n'))
}

/// Joins the first members of a list, and counts the others.
pub(crate) fn abridged(members: &[String], separator: &str) -> String {
    match members.split_at_checked(crate::limits::LISTED_NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(separator), rest.len()),
        _ => members.join(separator),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn numbers_are_short_and_have_units() {
        assert_eq!([0, 999, 4812, 1_204_551].map(count), ["0", "999", "4 812", "1 204 551"]);
        assert_eq!([0, 999, 1_000, 9_940, 98_014, 999_600].map(short), ["0", "999", "1.0k", "9.9k", "98k", "1.0M"]);
        assert_eq!([0, 512, 6_300, 1 << 30].map(bytes), ["0B", "512B", "6.2K", "1.0G"]);
        assert_eq!([0.0, 0.42, 12.3, 4811.7].map(rate), ["0", "0.4", "12", "4 812"]);
        assert_eq!([0.0, 1.23, 14.2, 2900.0, f64::NAN].map(latency), ["-", "1.2ms", "14ms", "2.9s", "-"]);
    }

    #[test]
    fn spans_name_their_two_largest_units() {
        let spans = [0, 42_000, 102_000, 7_500_000, 273_600_000].map(span);
        assert_eq!(spans, ["0s", "42s", "1m42s", "2h05m", "3d04h"]);
        assert_eq!(time(75_850_000), "21:04:10");
    }

    proptest! {
        #[test]
        fn short_numbers_take_five_columns(number: u64) {
            prop_assert!(short(number).len() <= 5 && bytes(number).len() <= 5);
        }
    }
}
