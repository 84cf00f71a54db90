//! Values of flags: times, versions, moments, pairs. Errors are the rule that the text breaks.

use phoenixmldb_types::Timestamp;
use phoenixmldb_types::clock::{Clock, SystemClock};
use phoenixmldb_types::units::{self, TimeUnit};
use phoenixmldb_xdm::atomic::Moment;
use std::time::Duration;

/// Longer durations are shortened to a century, because the gRPC timeout header cannot express every value.
const DURATION_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    positive(units::duration(text)?)
}

/// A duration in which a plain number means hours.
pub(crate) fn hours(text: &str) -> Result<Duration, String> {
    positive(units::duration_in(text, TimeUnit::Hour)?)
}

/// A duration in which a plain number means days.
pub(crate) fn days(text: &str) -> Result<Duration, String> {
    positive(units::duration_in(text, TimeUnit::Day)?)
}

fn positive(time: Duration) -> Result<Duration, String> {
    if time.is_zero() { Err("the duration must be greater than 0".to_owned()) } else { Ok(time.min(DURATION_MAX)) }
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
    let found = version(text).ok().or_else(|| time(text).map(|ms| Timestamp::end_of_ms(ms).0));
    found.ok_or_else(|| "expected a version, or a time such as 2026-01-31T12:00:00Z".to_owned())
}

pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}
/// A label, or `-` for none. The empty text is refused, because an unset variable in a script must not publish a document.
pub(crate) fn label(text: &str) -> Result<phoenixmldb_types::Label, String> {
    match text {
        "" => Err("a label cannot be empty; use - for none".to_owned()),
        "-" => Ok(phoenixmldb_types::Label::NONE),
        name => phoenixmldb_types::Label::parse(name).map_err(|error| error.to_string()),
    }
}

pub(crate) fn role_label(text: &str) -> Result<(String, phoenixmldb_types::Label), String> {
    let (role, name) = text.rsplit_once('=').filter(|(role, _)| !role.is_empty()).ok_or("expected ROLE=LABEL")?;
    Ok((role.to_owned(), label(name)?))
}
