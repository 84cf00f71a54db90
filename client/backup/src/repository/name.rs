//! The names of the files in a repository.

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use std::fmt;

/// Sorts by time, and has no character that a file system or a URL treats specially.
const STAMP: &str = "%Y%m%dT%H%M%S%.3fZ";

/// The name of an archive. Times are those at which backups began, in milliseconds since 1970.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Name {
    pub time_ms: u64,
    /// `None` for a full backup.
    pub base_ms: Option<u64>,
    pub is_encrypted: bool,
}

fn stamp(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(jiff::Timestamp::MAX).strftime(STAMP).to_string()
}

/// Accepts only what [`stamp`] writes, so that no other file is ever taken for part of a repository.
fn parse_stamp(text: &str) -> Option<u64> {
    let time = TimeZone::UTC.to_timestamp(DateTime::strptime("%Y%m%dT%H%M%S%.fZ", text).ok()?).ok()?;
    u64::try_from(time.as_millisecond()).ok().filter(|time_ms| stamp(*time_ms) == text)
}

/// The time in the name of a record.
pub(super) fn parse_record(file: &str) -> Option<u64> {
    parse_stamp(file.strip_suffix(".json")?)
}

pub(super) fn record_file(time_ms: u64) -> String {
    format!("{}.json", stamp(time_ms))
}

impl Name {
    #[must_use]
    pub fn parse(file: &str) -> Option<Self> {
        let plain = file.strip_suffix(".age");
        let (time, kind) = plain.unwrap_or(file).strip_suffix(".tar")?.split_once('-')?;
        let time_ms = parse_stamp(time)?;
        let base_ms = match kind {
            "full" => None,
            // A base is older, so a chain has no cycle.
            _ => Some(parse_stamp(kind.strip_prefix("since-")?).filter(|base_ms| *base_ms < time_ms)?),
        };
        Some(Self { time_ms, base_ms, is_encrypted: plain.is_some() })
    }

    #[must_use]
    pub fn record_file(&self) -> String {
        record_file(self.time_ms)
    }

    /// Whether a repository has files of this name.
    #[must_use]
    pub fn is_of_repository(file: &str) -> bool {
        Self::parse(file).is_some() || parse_record(file).is_some()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.base_ms.map_or_else(|| "full".to_owned(), |base_ms| format!("since-{}", stamp(base_ms)));
        write!(formatter, "{}-{kind}.tar{}", stamp(self.time_ms), if self.is_encrypted { ".age" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_the_time_and_the_base() {
        let full = Name { time_ms: 1_769_824_800_000, base_ms: None, is_encrypted: false };
        let next = Name { time_ms: full.time_ms + 60_007, base_ms: Some(full.time_ms), is_encrypted: true };
        for (name, file) in
            [(full, "20260131T020000.000Z-full.tar"), (next, "20260131T020100.007Z-since-20260131T020000.000Z.tar.age")]
        {
            assert_eq!((name.to_string().as_str(), Name::parse(file)), (file, Some(name)));
            assert_eq!(parse_record(&name.record_file()), Some(name.time_ms));
        }
    }

    #[test]
    fn other_files_do_not_belong_to_a_repository() {
        for file in [
            "daily.tar",
            "20260131T020000Z-full.tar",
            "20260131T020000.000Z-full (copy).tar",
            "20260131T020000.000Z-full.tar.partial",
            "20260231T020000.000Z-full.tar",
            "20260131T020000.000Z-since-20260131T020000.000Z.tar",
            "notes.json",
            "é-",
        ] {
            assert!(!Name::is_of_repository(file), "{file}");
        }
    }
}
