//! Reads and writes the durations and sizes of every flag, setting and configuration file.
//!
//! | Kind | Examples |
//! |---|---|
//! | Duration | `500ms`, `30s`, `5m`, `5min`, `1h`, `7d`, `1.5s`, `1h30m`, `2 minutes` |
//! | Size | `4096`, `10kB`, `1.5 GB` (powers of 1000), `256MiB` (powers of 1024) |
//!
//! Errors state what was expected and leave it to the caller to name the flag or key and to quote its value. Values
//! too large for 64 bits saturate.
//!
//! Durations are parsed here because the manual allows fractions of every unit: `jiff` rejects `1.5d`, and `humantime` `0.001h`.

use bytesize::ByteSize;
use std::time::Duration;

/// A unit of time. Its discriminant is its length in milliseconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TimeUnit {
    /// Written as `ms` or `millisecond`.
    Millisecond = 1,
    /// Written as `s`, `sec` or `second`.
    Second = 1_000,
    /// Written as `m`, `min` or `minute`.
    Minute = 60_000,
    /// Written as `h`, `hr` or `hour`.
    Hour = 3_600_000,
    /// Written as `d` or `day`; always 24 hours.
    Day = 86_400_000,
}

impl TimeUnit {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "ms" | "millisecond" | "milliseconds" => Self::Millisecond,
            "s" | "sec" | "secs" | "second" | "seconds" => Self::Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Self::Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Self::Hour,
            "d" | "day" | "days" => Self::Day,
            _ => return None,
        })
    }
}

const EXPECTED_DURATION: &str = "expected a duration such as 500ms, 30s, 5m or 1h";

const EXPECTED_SIZE: &str = "expected a size such as 4096, 10MB or 1GiB";

/// Parses a duration. Every number except a lone `0` needs a unit.
pub fn duration(text: &str) -> Result<Duration, String> {
    let text = text.trim();
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut total_ms = 0_u64;
    loop {
        let (number, after_number) = split_while(rest, is_in_number);
        let (name, after_unit) = split_while(after_number.trim_start(), |character| character.is_ascii_alphabetic());
        let unit = TimeUnit::named(name).ok_or(EXPECTED_DURATION)?;
        total_ms = total_ms.saturating_add(scaled_ms(number, unit)?);
        rest = after_unit.trim_start();
        if rest.is_empty() {
            return Ok(Duration::from_millis(total_ms));
        }
    }
}

/// Parses a duration for a flag or key that also accepts a plain number of `unit`.
pub fn duration_in(text: &str, unit: TimeUnit) -> Result<Duration, String> {
    let text = text.trim();
    let number = text.strip_prefix('+').unwrap_or(text);
    if number.chars().all(is_in_number) { scaled_ms(number, unit).map(Duration::from_millis) } else { duration(text) }
}

/// Parses a duration into milliseconds, which is also the unit of a plain number.
pub fn duration_ms(text: &str) -> Result<u64, String> {
    duration_in(text, TimeUnit::Millisecond).map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

/// Parses the period of a container's history or expiry into milliseconds. `off` is 0.
pub fn period_ms(text: &str) -> Result<u64, String> {
    if text.trim().eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    let period = duration(text).map_err(|_| "expected a period such as 30m, 12h or 90d, or off")?;
    crate::retention::check_period(u64::try_from(period.as_millis()).unwrap_or(u64::MAX))
}

/// Writes a period in the largest unit that divides it, as [`period_ms`] reads it.
#[must_use]
pub fn period_text(period_ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    if period_ms == 0 { "off".to_owned() } else { in_largest_unit(period_ms, &units, "ms") }
}

/// Writes an amount exactly: in the first of `units` that divides it, or else in `base`.
#[must_use]
pub fn in_largest_unit(amount: u64, units: &[(u64, &str)], base: &str) -> String {
    let unit = units.iter().copied().find(|(size, _)| amount > 0 && amount.is_multiple_of(*size));
    let (size, name) = unit.unwrap_or((1, base));
    format!("{}{name}", amount / size)
}

/// A count with its noun, such as `1 node` or `3 nodes`.
#[must_use]
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Parses a size into bytes, which is also the unit of a plain number.
pub fn size_bytes(text: &str) -> Result<u64, String> {
    text.trim().parse::<ByteSize>().map(|size| size.as_u64()).map_err(|_| EXPECTED_SIZE.to_owned())
}

const fn is_in_number(character: char) -> bool {
    character.is_ascii_digit() || character == '.'
}

fn split_while(text: &str, belongs: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(|character| !belongs(character)).unwrap_or(text.len()))
}

/// Converts a decimal number of `unit` to milliseconds. Integer arithmetic keeps `1.1s` exact.
fn scaled_ms(number: &str, unit: TimeUnit) -> Result<u64, String> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().map_err(|_| EXPECTED_DURATION)?;
    let divisor = u32::try_from(fraction.len()).ok().and_then(|places| 10_u128.checked_pow(places));
    let scaled = digits.saturating_mul(unit as u128);
    match divisor {
        Some(divisor) if scaled.is_multiple_of(divisor) => Ok(u64::try_from(scaled / divisor).unwrap_or(u64::MAX)),
        // Rounding could yield 0, which switches some features off.
        _ => Err("expected a whole number of milliseconds".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_period_is_written_as_it_is_read_and_needs_a_unit() {
        for text in ["off", "90d", "36h", "90s", "1500ms"] {
            assert_eq!(period_text(period_ms(text).unwrap()), text);
        }
        for text in ["", "30", "-1d", "999ms", "99999d", "1 month"] {
            assert!(period_ms(text).is_err(), "{text}");
        }
    }

    #[test]
    fn every_spelling_of_a_duration_is_accepted() {
        for (text, ms) in [
            ("0", 0),
            ("500ms", 500),
            ("30s", 30_000),
            ("5m", 300_000),
            ("5min", 300_000),
            (" 5 minutes ", 300_000),
            ("1h", 3_600_000),
            ("7d", 604_800_000),
            ("1.1s", 1_100),
            ("1.5d", 129_600_000),
            ("0.001h", 3_600),
            ("+2s", 2_000),
            ("1h30m", 5_400_000),
            ("1m 5s", 65_000),
            ("18446744073709551615m", u64::MAX),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
            assert_eq!(duration_ms(text), Ok(ms), "{text}");
        }
    }

    #[test]
    fn malformed_durations_are_rejected() {
        for text in ["", "s", ".s", "soon", "-5s", "5x", "5M", "1h30", "1.2.3s", "5s!", "5µs", "0.5ms"] {
            assert!(duration(text).is_err() && duration_ms(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_plain_number_needs_an_implied_unit() {
        assert!(duration("30").is_err());
        assert_eq!(duration_ms("30"), Ok(30));
        assert_eq!(duration_in("0.5", TimeUnit::Second), Ok(Duration::from_millis(500)));
        assert_eq!(duration_in("2", TimeUnit::Day), duration_in("48h", TimeUnit::Day));
    }

    #[test]
    fn sizes_have_decimal_and_binary_units() {
        assert_eq!(["4096", " 10kB", "1.5 MB", "64MiB"].map(size_bytes), [4_096, 10_000, 1_500_000, 64 << 20].map(Ok));
        assert!(["", "-1", "big", "5min"].iter().all(|text| size_bytes(text).is_err()));
    }

    proptest! {
        #[test]
        fn a_compound_duration_is_the_sum_of_its_parts(hours in 0..1_000_u64, minutes in 0..99_u64, ms in 0..9_999_u64) {
            let text = format!("{hours}h{minutes}m{ms}ms");
            prop_assert_eq!(duration_ms(&text), Ok(hours * 3_600_000 + minutes * 60_000 + ms));
        }
    }
}
