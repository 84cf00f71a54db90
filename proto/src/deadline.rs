//! How long a caller waits. Clients send this in the header `grpc-timeout`.

use phoenixmldb_types::limits::{REQUEST_DEADLINE_MS_DEFAULT, REQUEST_DEADLINE_MS_MAX};
use std::time::Duration;
use tonic::Request;

/// How long the caller will wait: the value of `grpc-timeout` or a default, and never more than
/// [`REQUEST_DEADLINE_MS_MAX`].
#[must_use]
pub fn limit<T>(request: &Request<T>) -> Duration {
    limit_of(request.metadata().get("grpc-timeout").and_then(|value| value.to_str().ok()).unwrap_or_default())
}

/// As [`limit`], for the value of the header.
#[must_use]
pub fn limit_of(header: &str) -> Duration {
    let default = Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT);
    grpc_timeout(header).unwrap_or(default).min(Duration::from_millis(REQUEST_DEADLINE_MS_MAX))
}

/// Reads a timeout in the form of the gRPC protocol: a number and a unit, such as `100m` for 100 milliseconds.
fn grpc_timeout(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = number.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number.saturating_mul(3600)),
        "M" => Duration::from_secs(number.saturating_mul(60)),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_in_all_units() {
        assert_eq!(grpc_timeout("100m"), Some(Duration::from_millis(100)));
        assert_eq!(grpc_timeout("30S"), Some(Duration::from_secs(30)));
        assert_eq!(grpc_timeout("1H"), Some(Duration::from_secs(3600)));
        for bad in ["", "m", "5", "x5m", "5y", "ä"] {
            assert_eq!(grpc_timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_deadline_has_a_default_and_a_bound() {
        let mut request = Request::new(());
        assert_eq!(limit(&request), Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT));
        request.metadata_mut().insert("grpc-timeout", "99999H".parse().unwrap());
        assert_eq!(limit(&request), Duration::from_millis(REQUEST_DEADLINE_MS_MAX));
    }
}
