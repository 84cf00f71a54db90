//! Values of flags: times, versions, moments, pairs. Errors are the rule that the text breaks.

use phoenixmldb_types::Timestamp;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_xdm::atomic::Moment;
use std::time::Duration;

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().map_err(|_| "expected a number and a unit, such as 30s or 500ms".to_owned())?;
    let ms = match unit {
        "ms" => number,
        "s" => number.saturating_mul(1_000),
        "m" => number.saturating_mul(60_000),
        _ => return Err("the unit must be ms, s or m".to_owned()),
    };
    if ms == 0 { Err("the duration must be greater than 0".to_owned()) } else { Ok(Duration::from_millis(ms)) }
}

/// The version of a document, also in quotes, as `--json` prints it.
pub(crate) fn version(text: &str) -> Result<u64, String> {
    text.trim_matches('"').parse().map_err(|_| "the version must be an integer".to_owned())
}

/// The current time, in UTC, for queries.
#[must_use]
pub(crate) fn now() -> Moment {
    let now_ms = SystemClock.wall_ms();
    let (days, ms) = (now_ms / 86_400_000, now_ms % 86_400_000);
    let nanos = i64::try_from(ms).unwrap_or(0) * 1_000_000;
    Moment::from_day_number(i64::try_from(days).unwrap_or(0), nanos, Some(0)).unwrap_or(Moment::DEFAULT)
}

/// A point in the past as a timestamp: given as a version, or as a time with its zone.
pub(crate) fn moment(text: &str) -> Result<u64, String> {
    let time = |text: &str| text.parse::<jiff::Timestamp>().ok().and_then(|time| time.as_millisecond().try_into().ok());
    let found = version(text).ok().or_else(|| time(text).map(|ms| Timestamp::from_ms(ms).0));
    found.ok_or_else(|| "expected a version, or a time such as 2026-01-31T12:00:00Z".to_owned())
}

pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
