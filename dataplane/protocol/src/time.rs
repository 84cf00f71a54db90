//! Wall clock time in the query engine's type for dates.

use phoenixmldb_xdm::atomic::Moment;

/// UTC, from milliseconds since 1970.
pub fn utc(ms_since_1970: u64) -> Moment {
    let (days, ms) = (ms_since_1970 / 86_400_000, ms_since_1970 % 86_400_000);
    let nanos = i64::try_from(ms).unwrap_or(0) * 1_000_000;
    Moment::from_day_number(i64::try_from(days).unwrap_or(0), nanos, Some(0)).unwrap_or(Moment::DEFAULT)
}
