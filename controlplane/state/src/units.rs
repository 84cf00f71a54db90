//! Durations, rates and shares as people write them: `50ms`, `150-300ms`, `5min`, `50MB/s`, `10%`.

use phoenixmldb_types::units::{self, in_largest_unit};

/// Reads the duration of a setting, in which a plain number means milliseconds.
pub(crate) fn duration_ms(text: &str) -> Result<u64, String> {
    units::duration_ms(text).map_err(|rule| format!("{text:?}: {rule}"))
}

/// Reads a duration, or `off`, which is 0.
pub(crate) fn duration_or_off(text: &str) -> Result<u64, String> {
    if text.trim().eq_ignore_ascii_case("off") { Ok(0) } else { duration_ms(text) }
}

/// Reads a range of durations: `150-300ms` or `150ms-300ms`. A single duration stands for the range up to its double.
pub(crate) fn duration_range_ms(text: &str) -> Result<(u64, u64), String> {
    let Some((low, high)) = text.split_once('-') else {
        let low = duration_ms(text)?;
        return Ok((low, low.saturating_mul(2)));
    };
    let high_ms = duration_ms(high)?;
    let unit: String =
        high.chars().skip_while(|c| !c.is_ascii_alphabetic()).take_while(char::is_ascii_alphabetic).collect();
    let low_ms = if low.trim().ends_with(|c: char| c.is_ascii_digit()) {
        duration_ms(&format!("{low}{unit}"))?
    } else {
        duration_ms(low)?
    };
    if low_ms >= high_ms {
        return Err(format!("{text:?}: the second value must be larger than the first"));
    }
    Ok((low_ms, high_ms))
}

/// Writes a duration in the largest unit that it is a multiple of.
pub(crate) fn duration(ms: u64) -> String {
    in_largest_unit(ms, &[(60_000, "min"), (1_000, "s")], "ms")
}

/// Reads a rate in bytes per second: `50MB/s`, `50MB`, or `unlimited`, which is 0.
pub(crate) fn byte_rate(text: &str) -> Result<u64, String> {
    let (text, wrong) = (text.trim(), || format!("{text:?} is not a rate such as 50MB/s, or unlimited"));
    if text.eq_ignore_ascii_case("unlimited") {
        return Ok(0);
    }
    units::size_bytes(text.strip_suffix("/s").unwrap_or(text)).ok().filter(|bytes| *bytes > 0).ok_or_else(wrong)
}

/// Writes a rate in the largest unit that it is a multiple of.
pub(crate) fn shown_rate(bytes_per_s: u64) -> String {
    let units = [(1_000_000, "MB/s"), (1_000, "kB/s")];
    if bytes_per_s == 0 { "unlimited".to_owned() } else { in_largest_unit(bytes_per_s, &units, "B/s") }
}

/// Reads a size in bytes: `4GB`, `500MiB`, or `off`, which is 0.
pub(crate) fn size_or_off(text: &str) -> Result<u64, String> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("off") {
        return Ok(0);
    }
    units::size_bytes(text).map_err(|_| format!("{text:?} is not a size such as 4GB, or off"))
}

/// Writes a size in the largest unit that it is a multiple of.
pub(crate) fn shown_size(bytes: u64) -> String {
    let units = [(1_000_000_000, "GB"), (1 << 30, "GiB"), (1_000_000, "MB"), (1 << 20, "MiB")];
    if bytes == 0 { "off".to_owned() } else { in_largest_unit(bytes, &units, "B") }
}

/// Reads a share: `10%` or `0.1`, above 0 and at most 1.
pub(crate) fn share(text: &str) -> Result<f64, String> {
    let (number, scale) = text.strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let value = number
        .trim()
        .parse::<f64>()
        .map_err(|_| format!("{text:?} is not a percentage or fraction such as 10% or 0.1"))?
        / scale;
    if value > 0.0 && value <= 1.0 {
        Ok(value)
    } else {
        Err(format!("{text:?} must be greater than 0% and at most 100%"))
    }
}

/// Writes a share as a percentage. Ten digits hide what is lost between the two.
pub(crate) fn percentage(share: f64) -> String {
    format!("{}%", (share * 100.0 * 1e8).round() / 1e8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_shares_take_the_documented_forms() {
        assert_eq!(duration_range_ms("150-300ms"), Ok((150, 300)));
        assert_eq!(duration_range_ms("150ms-300ms"), Ok((150, 300)));
        assert_eq!(duration_range_ms("1-2s"), Ok((1000, 2000)));
        assert_eq!(duration_range_ms("150ms"), Ok((150, 300)));
        assert_eq!(duration_range_ms("1-1m30s"), Ok((60_000, 90_000)));
        assert_eq!(["5min", "5m", "1h", "50"].map(duration_ms), [300_000, 300_000, 3_600_000, 50].map(Ok));
        assert_eq!(share("10%"), Ok(0.1));
        assert_eq!(share("0.1"), Ok(0.1));
        assert!(duration_ms("fast").is_err());
        assert_eq!([0, 90_000, 1_500, 3_600_000].map(duration), ["0ms", "90s", "1500ms", "60min"]);
        assert_eq!(["50MB/s", "1.5 MB", "8000", "Unlimited"].map(byte_rate), [50_000_000, 1_500_000, 8_000, 0].map(Ok));
        assert!(byte_rate("0").is_err() && byte_rate("fast").is_err() && byte_rate("5min").is_err());
        assert_eq!([0, 50_000_000, 1_500_000, 12].map(shown_rate), ["unlimited", "50MB/s", "1500kB/s", "12B/s"]);
    }
}
